/* store_read.h - executes reads on a simulated disk. */
#ifndef SIM_DISK_STORE_READ_H
#define SIM_DISK_STORE_READ_H

#include "sim/disk/disk.h"
#include "store/store.h"

enum read_type {
    SIM_READ_LOG,
    SIM_READ_EVENTS,
    SIM_READ_ROWS,
    SIM_READ_INCOMING,
    SIM_READ_TIMELINE,
};

struct store_read {
    enum read_type type;
    uint64_t tag;
    raft_index from;
    raft_index to;
    struct timeline_range range;
    struct bytes key; /* owned */
    uint64_t bytes_max;
    uint64_t after; /* a batch that must be stored first */
    struct store_read *next;
};

/* A future event of store_next(). Owns the bytes of its records and the
 * checkpoint's configuration. */
struct store_news {
    struct store_event event;
    struct store_record *records;
    struct store_news *next;
};

void read_answer(const struct sim_disk *d, const struct store_read *r,
                 struct store_news *n);
void news_free(struct store_news *n);

#endif
