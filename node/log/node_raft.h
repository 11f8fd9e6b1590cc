/* node_raft.h - carries out the core's output: messages, and the open batch of
 * the store.
 *
 *   node_append_entry --> open batch --> node_commit_batch --> the disk
 *   votes, acknowledgements --> held --> node_release_held <------'
 *
 * Owner of `struct held_messages` and `struct batches`. */
#ifndef NODE_LOG_NODE_RAFT_H
#define NODE_LOG_NODE_RAFT_H

#include "node/node.h"
#include "proto/codec.h"

#define HELD_MAX    4096 /* messages that wait for the disk */
#define BATCHES_MAX 1024 /* batches in flight to the disk */

/* A message that must wait until batch `after` is on disk. */
struct held {
    struct raft_message message;
    uint64_t after;
};

struct held_messages {
    struct held all[HELD_MAX];
    uint32_t head;
    uint32_t n;
    bool overflowed; /* and logged, since the last message left */
};

struct batches {
    bool urgent; /* messages or reads wait for the open batch */
    bool dirty;  /* the open batch isn't empty */
    uint64_t since_ms;
    uint64_t stored;                   /* number of the last one on disk */
    struct raft_pos stored_last;       /* last entry on disk */
    struct raft_pos last[BATCHES_MAX]; /* of each one in flight, by number */
};

/* The open batch has data that can wait, or data that something waits for. */
void node_batch_changed(struct node *n);
void node_batch_urgent(struct node *n);
bool node_batch_is_open(const struct node *n);
/* The log on disk at the start ends here. */
void node_batches_init(struct node *n, struct raft_pos last);
/* That batch is on disk. Returns its last entry. */
struct raft_pos node_batch_stored(struct node *n, uint64_t number);
/* Returns the number of the last batch on disk. */
uint64_t node_stored_batch(const struct node *n);
raft_index node_stored_index(const struct node *n);
/* True while a closed batch is on its way to the disk. */
bool node_is_writing(const struct node *n);
uint32_t node_held_n(const struct node *n);
void node_act(struct node *n);
void node_commit_batch(struct node *n);
void node_release_held(struct node *n);
void node_send_peer(struct node *n, raft_id to, Pb__PeerFrame *frame);
/* Proposes an entry, copying its data. OK, NOT_LEADER or BUSY. */
MUST_USE enum baton_status node_propose(struct node *n, enum raft_kind kind,
                                        struct bytes data,
                                        raft_index *out_index);
MUST_USE enum baton_status node_propose_command(struct node *n,
                                                const Pb__Command *command,
                                                raft_index *out_index);
/* Adds an accepted entry's data to memory and to the open batch. */
void node_append_entry(struct node *n, const struct store_entry *entry);
void node_put_config(struct node *n, const struct raft_config *config,
                     raft_index index);

#endif
