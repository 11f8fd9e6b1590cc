#include "host/process_use.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "host/system_clock.h"

#define TEXT_BYTES 4096
#define PATH_BYTES 1024

static uint64_t started_us;

void process_use_start(void)
{
    started_us = system_clock_us(CLOCK_REALTIME);
}

/* Reads the start of a file. The text is empty if that fails. */
static void read_text(const char *path, char out[TEXT_BYTES])
{
    ssize_t n = 0;
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd >= 0) {
        n = read(fd, out, TEXT_BYTES - 1);
        (void)close(fd);
    }
    out[n > 0 ? n : 0] = '\0';
}

/* Returns the bytes in a line such as "VmRSS:  120 kB"; 0: there is none. */
static uint64_t bytes_after(const char *text, const char *name)
{
    const char *at = strstr(text, name);
    return at == NULL ? 0 : strtoull(at + strlen(name), NULL, 10) * 1024;
}

/* --- the limit for memory ------------------------------------------------- */

/* `path` is a group's folder, whose first root_n bytes are the folder of the
 * top group. A container may see only the top one. Shortens `path`. */
static uint64_t lowest_upwards(char *path, size_t root_n,
                               const char *const *files)
{
    uint64_t lowest = UINT64_MAX;
    for (;;) {
        for (const char *const *file = files; *file != NULL; file++) {
            char name[PATH_BYTES + 32];
            char text[TEXT_BYTES];
            (void)snprintf(name, sizeof name, "%s/%s", path, *file);
            read_text(name, text);
            const uint64_t limit = strtoull(text, NULL, 10); /* 0 for "max" */
            lowest = limit == 0 ? lowest : min_u64(lowest, limit);
        }
        char *slash = strrchr(path + root_n, '/');
        if (slash == NULL) {
            return lowest;
        }
        *slash = '\0';
    }
}

uint64_t process_use_group_limit(const char *root, const char *groups)
{
    /* Version 1 comes first: a machine with both limits memory there. Above
     * memory.high, the kernel throttles a process almost to a halt. */
    static const struct {
        const char *mark;
        const char *folder;
        const char *files[3];
    } versions[] = {{":memory:", "/memory", {"memory.limit_in_bytes"}},
                    {"0::", "", {"memory.max", "memory.high"}}};
    for (size_t i = 0; i < countof(versions); i++) {
        const char *group = strstr(groups, versions[i].mark);
        if (group == NULL) {
            continue;
        }
        group += strlen(versions[i].mark);
        char path[PATH_BYTES];
        const int n =
            snprintf(path, sizeof path, "%s%s%.*s", root, versions[i].folder,
                     (int)strcspn(group, "\n"), group);
        if (n > 0 && (size_t)n < sizeof path) {
            return lowest_upwards(path,
                                  strlen(root) + strlen(versions[i].folder),
                                  versions[i].files);
        }
    }
    return UINT64_MAX;
}

uint64_t process_use_memory_limit(void)
{
    char text[TEXT_BYTES];
    read_text("/proc/meminfo", text);
    const uint64_t machine = bytes_after(text, "MemTotal:");
    read_text("/proc/self/cgroup", text);
    return min_u64(machine, process_use_group_limit("/sys/fs/cgroup", text));
}

/* --- the metrics ---------------------------------------------------------- */

/* Linux tells the number since version 6.2. Listing the folder instead would
 * stop the loop for as long as it has connections. */
static uint64_t open_descriptors(void)
{
    struct stat folder;
    return stat("/proc/self/fd", &folder) == 0 ? (uint64_t)folder.st_size : 0;
}

static uint64_t descriptors_max(void)
{
    struct rlimit limit;
    return getrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur : 0;
}

uint64_t process_use_memory(void)
{
    char status[TEXT_BYTES];
    read_text("/proc/self/status", status);
    return bytes_after(status, "\nRssAnon:");
}

void process_use_metrics(struct exposition *x)
{
    char status[TEXT_BYTES];
    read_text("/proc/self/status", status);
    const struct metric sizes[] = {
        {"process_resident_memory_bytes",
         "Memory in use, with pages of files that the system can drop.",
         bytes_after(status, "\nVmRSS:")},
        {"process_anonymous_memory_bytes",
         "Memory in use that the system can't drop.",
         bytes_after(status, "\nRssAnon:")},
        {"process_virtual_memory_bytes", "Reserved address space.",
         bytes_after(status, "\nVmSize:")},
        {"process_memory_limit_bytes",
         "The limit of the control group, or the machine's memory.",
         process_use_memory_limit()},
        {"process_open_fds", "Open descriptors.", open_descriptors()},
        {"process_max_fds", "The limit for descriptors.", descriptors_max()},
    };
    for (size_t i = 0; i < countof(sizes); i++) {
        if (sizes[i].value != 0) {
            exposition_put_all(x, &sizes[i], 1);
        }
    }
    const struct metric times[] = {
        {"process_cpu_seconds_total", "Processor time of all threads.",
         system_clock_us(CLOCK_PROCESS_CPUTIME_ID)},
        {"process_start_time_seconds",
         "When the process started, in seconds since 1970.", started_us},
    };
    for (size_t i = 0; i < countof(times); i++) {
        exposition_put_us(x, &times[i]);
    }
}
