#include "host/descriptors.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

#include "util/base.h"

void descriptors_reserve(uint64_t n)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0) {
        return;
    }
    const struct rlimit raised = {limit.rlim_max, limit.rlim_max};
    if (setrlimit(RLIMIT_NOFILE, &raised) == 0) {
        limit = raised;
    }
    const uint64_t highest = min_u64(n, limit.rlim_cur) - 1;
    const int fd = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, (int)highest);
    if (fd >= 0) {
        (void)close(fd);
    }
}
