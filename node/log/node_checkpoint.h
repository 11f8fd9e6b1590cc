/* node_checkpoint.h - the registry's rows on disk, as of one index, and what
 * the disk keeps from before: log for slow peers, and past events.
 *
 *   node_checkpoint --> open batch --> node_checkpoint_stored --> old log goes
 *
 * Owner of `struct checkpoints` and `struct kept_events`.
 *
 * A checkpoint stores the rows that changed since the last one. Then the older
 * log goes, except for the last log-keep-entries. If a log holds thousands of
 * terms, the checkpoint comes early, and nothing before it is kept.
 *
 * A snapshot reads one checkpoint for a long time. Before the next one is made,
 * the node pins it in the store, until no snapshot is left. All snapshots share
 * that pin. A store without layers can't pin, so checkpoints are delayed. */
#ifndef NODE_LOG_NODE_CHECKPOINT_H
#define NODE_LOG_NODE_CHECKPOINT_H

#include "node/log/node_wire.h"
#include "node/node.h"

#define HASHES_MAX 64

struct state_hash {
    raft_index index;
    uint64_t hash;
};

struct checkpoints {
    struct store_checkpoint last;
    uint8_t config[CONFIG_BYTES_MAX]; /* of the last one */
    uint64_t batch;                   /* batch that contains it; 0: on disk */
    raft_index stored;                /* index of the last one on disk */
    raft_index unwanted;              /* no log is kept up to this index */
    struct state_hash hashes[HASHES_MAX]; /* oldest first */
    uint64_t tail_bytes; /* of the entries applied since the last one */
    uint32_t hashes_n;
    uint32_t rows_n; /* of the last one that was made */
    bool log_kept;   /* a peer or a pin has delayed the log's trim */
    bool layered;    /* the store has format 4 */
    struct store_checkpoint pinned; /* index 0: none */
    uint8_t pinned_config[CONFIG_BYTES_MAX];
};

struct kept_events {
    bool age_reading;   /* the disk is reading the oldest ones */
    uint64_t age_ms;    /* they aren't read again before this time */
    uint64_t cut_bytes; /* their size at a cut that the disk doesn't show yet */
    raft_index last;    /* last revision given to the store */
    raft_index from;    /* oldest revision on disk; 0: none */
};

/* Call it for each applied entry. */
void node_checkpoint_count(struct node *n, const struct store_entry *entry);
/* True if it is time for a checkpoint after this entry. `at_mark`: its index is
 * a multiple of checkpoint-entries. */
bool node_checkpoint_wanted(const struct node *n, bool at_mark);
/* The core must know the configuration at this entry. */
void node_checkpoint(struct node *n, const struct store_entry *entry);
/* True while changed rows and deleted objects pile up in the registry. */
bool node_checkpoint_delayed(const struct node *n);
/* Releases the pin, or makes up for a delayed trim, when it's time. */
void node_checkpoint_step(struct node *n);
/* Returns how many rows a checkpoint at the applied index has written. */
uint32_t node_checkpoint_rows(const struct node *n);
/* Takes one at the applied index, unless something is in the way, such as
 * another one that isn't stored yet. */
void node_checkpoint_early(struct node *n);
/* Works towards a log that begins after this entry; call it until it does. A
 * removed node's number is free once no member's log has the removal: a node
 * that replayed it would take the number's new owner for one that lost data. */
void node_checkpoint_drop_log(struct node *n, raft_index through);
void node_checkpoint_stored(struct node *n);
/* The disk has this one, from before our start or from a snapshot. */
void node_checkpoint_set(struct node *n, const struct store_checkpoint *c);
/* The last one that the store was given. */
const struct store_checkpoint *node_checkpoint_last(const struct node *n);
/* The one that snapshots read: the pinned one, else the last. */
const struct store_checkpoint *node_checkpoint_offered(const struct node *n);
/* Returns the index of the last one on disk. */
raft_index node_checkpoint_index(const struct node *n);
/* The state hash of the last checkpoint, or of the one at `index`; NULL:
 * unknown. */
const struct state_hash *node_hash_last(const struct node *n);
const struct state_hash *node_hash_at(const struct node *n, raft_index index);

/* The disk has events of these revisions. */
void node_events_reset(struct node *n, raft_index from, raft_index last);
/* Stores the events of the entry that was just applied. */
void node_events_put(struct node *n, struct bytes encoded);
/* Returns the oldest revision on disk; 0: none. */
raft_index node_events_from(const struct node *n);
/* Drops the events before `first`. */
void node_events_trim(struct node *n, raft_index first);
/* Drops the oldest events if they are too old. */
void node_events_aged(struct node *n, const struct store_event *event);

#endif
