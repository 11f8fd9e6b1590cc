/* process_use.h - metrics of this process: memory, processor time, descriptors.
 *
 * They come from /proc and /sys, which no disk can block. A metric is left out
 * if the system doesn't tell its value. Allocates nothing. */
#ifndef HOST_PROCESS_USE_H
#define HOST_PROCESS_USE_H

#include "util/text/exposition.h"

/* Notes the time of the process's start. Call it first in main(). */
void process_use_start(void);
void process_use_metrics(struct exposition *x);

/* Returns the memory in use that the system can't drop; 0: unknown. */
uint64_t process_use_memory(void);
/* Returns the memory of the machine, or a lower limit of this process's control
 * group, in bytes; 0: unknown. */
uint64_t process_use_memory_limit(void);
/* Returns the lowest memory limit of a control group and the groups above it,
 * in bytes; UINT64_MAX: none. `root` is /sys/fs/cgroup, and `groups` the text
 * of /proc/self/cgroup. */
uint64_t process_use_group_limit(const char *root, const char *groups);

#endif
