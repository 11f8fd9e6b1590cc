/* disk.h - the content of a simulated disk, shared by store.c (batches, reads),
 * disk.c (operations) and store_text.c. */
#ifndef SIM_DISK_DISK_H
#define SIM_DISK_DISK_H

#include "sim/disk/store.h"

/* A value with its key or index. Owns its bytes. */
struct sim_item {
    raft_index index;
    struct bytes key;
    struct bytes value;
    raft_term term;
    uint64_t time_ms;
    uint64_t chain;
    enum raft_kind kind;
};

struct sim_items {
    struct sim_item *at;
    uint32_t n;
    uint32_t capacity;
};

struct sim_disk {
    uint64_t incarnation;
    uint64_t boot;
    struct lineage lineage;
    /* makes a copied disk draw other numbers than the original */
    uint64_t salt;
    bool initialised;
    bool compact; /* see struct store_checkpoint */
    bool layered; /* likewise */
    raft_term term;
    raft_id vote;
    uint64_t promise_ms;
    struct raft_pos base; /* the entry before the log's first */
    uint64_t base_chain;
    struct sim_items log;
    struct sim_items rows; /* sorted by key */
    struct sim_items incoming_rows;
    bool incoming;
    struct store_checkpoint incoming_checkpoint; /* owns its config */
    struct store_checkpoint checkpoint;
    raft_index pinned;            /* that checkpoint's index; 0: none */
    struct sim_items pinned_rows; /* a plain copy, instead of layers */
    struct sim_items events;
    raft_index events_base;
    struct bytes erasures;     /* owned */
    struct sim_items timeline; /* sorted by `index`, which is the key */
    struct timeline_extent extent;
    uint64_t timeline_bytes;
};

enum sim_op_type {
    SIM_HARD_STATE,
    SIM_TRUNCATE,
    SIM_APPEND,
    SIM_PUT_ROW,
    SIM_DELETE_ROW,
    SIM_CHECKPOINT,
    SIM_EVENT,
    SIM_TRIM_LOG,
    SIM_TRIM_EVENTS,
    SIM_INCOMING_BEGIN,
    SIM_INCOMING_ROW,
    SIM_INCOMING_INSTALL,
    SIM_PROMISE,
    SIM_REPLACE_EVENT,
    SIM_ERASURES,
    SIM_PIN,
    SIM_TIMELINE,
    SIM_EXTENT, /* the value is the struct */
};

struct disk_op {
    enum sim_op_type type;
    struct sim_item item; /* owned */
    raft_id vote;
    struct store_checkpoint checkpoint; /* owns its config */
};

/* Gets the operations of the oldest waiting batch; false: none waits. */
bool sim_store_oldest(const struct store *s, const struct disk_op **out_ops,
                      uint32_t *out_n);

void *sim_alloc(size_t n);
struct bytes sim_copy(struct bytes b);
void sim_drop(struct bytes *b);
struct sim_item *sim_items_add(struct sim_items *items);
void sim_items_clear(struct sim_items *items);
/* Returns the index of the first item whose key isn't less than `key`. */
uint32_t sim_items_find(const struct sim_items *items, struct bytes key);

/* The same for items that are sorted by `index`. */
uint32_t sim_items_from(const struct sim_items *items, uint64_t index);

struct raft_pos sim_disk_tail(const struct sim_disk *d, uint64_t *out_chain);
/* Returns the rows of the checkpoint at `index`; NULL: they are gone. */
const struct sim_items *sim_disk_rows(const struct sim_disk *d,
                                      raft_index index);
void sim_disk_apply(struct sim_disk *d, const struct disk_op *op);

#endif
