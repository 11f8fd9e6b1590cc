/* disk_space.h - metrics of the free space on the disk of a directory.
 *
 *    a thread: statvfs() every two seconds --> the last answer --> metrics
 *
 * statvfs() blocks on a hung disk or network file system, so the caller never
 * waits for it. The age of the last answer shows such a hang. The thread runs
 * until the process ends. */
#ifndef HOST_DISK_SPACE_H
#define HOST_DISK_SPACE_H

#include <pthread.h>

#include "util/text/exposition.h"

struct disk_answer {
    uint64_t free_bytes;
    uint64_t size_bytes;  /* 0: no answer yet */
    uint32_t file_system; /* f_type of statfs() */
    uint64_t age_ms;
};

struct disk_space {
    const char *path;
    pthread_mutex_t lock; /* for the fields below; never held during a call */
    struct disk_answer last;
    uint64_t answered_ms; /* at first, the time of the start */
};

/* `d` and `path` must stay valid until the process ends. False: no thread;
 * the metrics then show a disk that never answers. */
MUST_USE bool disk_space_start(struct disk_space *d, const char *path);
struct disk_answer disk_space_last(struct disk_space *d);
void disk_space_metrics(struct disk_space *d, struct exposition *x);

#endif
