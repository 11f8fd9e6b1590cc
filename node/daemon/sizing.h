/* sizing.h - fits a node into the memory and address space that it may use.
 *
 *   memory:         | the kernel's share | buffers | registry |
 *   address space:  | reservations | buffers | the database's map |
 *
 * Lowers the defaults of buffers, `map-mb` and `capacity-percent`, but never a
 * setting that was given. Owns no memory.
 *
 * Under `ulimit -v`, the map gets the remaining address space. The log and the
 * history may each use an eighth of that space (node/log/node_checkpoint.c). */
#ifndef NODE_DAEMON_SIZING_H
#define NODE_DAEMON_SIZING_H

#include "node/daemon/config.h"

/* In bytes; UINT64_MAX: no limit. */
struct sizing_limits {
    uint64_t memory;  /* of the control group or the machine */
    uint64_t address; /* ulimit -v */
    uint64_t data;    /* ulimit -d, which doesn't count the map */
};

struct sizing {
    uint64_t memory_bytes;
    /* See struct node_options. */
    uint64_t registry_bytes_max;
    uint64_t database_bytes_max;
};

/* Returns the limits of this process. */
struct sizing_limits sizing_limits(void);
struct sizing sizing_fit(struct config *c, struct sizing_limits limits);

#endif
