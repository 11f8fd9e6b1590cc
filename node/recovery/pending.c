#include "node/recovery/pending.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "node/recovery/old_members.h"
#include "raft/config.h"

bool pending_exists(int dir_fd)
{
    return faccessat(dir_fd, STORE_FILE_PENDING, F_OK, 0) == 0;
}

struct raft_nodes pending_founders(int dir_fd)
{
    char text[RAFT_NODES_MAX * 16] = "";
    struct raft_nodes founders = {.n = 0};
    const int fd = openat(dir_fd, STORE_FILE_PENDING, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return founders;
    }
    const bool good = read(fd, text, sizeof text - 1) >= 0 &&
                      old_members_read_ids(text, &founders);
    (void)close(fd);
    return good ? founders : (struct raft_nodes){.n = 0};
}

/* It only appends, so a crash loses no founder of an earlier attempt. */
int pending_write(int dir_fd, const struct raft_nodes *founders)
{
    const struct raft_nodes earlier = pending_founders(dir_fd);
    const int fd = openat(dir_fd, STORE_FILE_PENDING,
                          O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (fd < 0) {
        return errno;
    }
    bool good = true;
    for (uint32_t i = 0; good && i < founders->n; i++) {
        good = nodes_has(&earlier, founders->ids[i]) ||
               dprintf(fd, "%u,", founders->ids[i]) > 0;
    }
    const int rc = good && fsync(fd) == 0 && fsync(dir_fd) == 0 ? 0 : errno;
    (void)close(fd);
    return rc;
}

int pending_remove(int dir_fd)
{
    if (unlinkat(dir_fd, STORE_FILE_PENDING, 0) != 0) {
        return errno == ENOENT ? 0 : errno;
    }
    return fsync(dir_fd) == 0 ? 0 : errno;
}
