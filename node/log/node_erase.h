/* node_erase.h - erases the names of forgotten groups from this node's stored
 * events and timeline.
 *
 *   GROUP_FORGOTTEN --> the list --> checkpoint, with --> a pass over --> off
 *                                    the list as a note   the events      the
 *                                                                         list
 * Readers of the history apply the list meanwhile (node/events/erasures.h).
 * After a restart, the note brings back the groups before the checkpoint, and
 * the log those behind it. The checkpoint comes early, which also takes the
 * group's rows off the disk. One pass serves all groups that waited for it.
 *
 * Owner of `struct erasing`. */
#ifndef NODE_LOG_NODE_ERASE_H
#define NODE_LOG_NODE_ERASE_H

#include "node/events/erasures.h"
#include "node/node.h"

struct erasing {
    struct erasures list;
    bool unsaved;     /* a group was added since the last checkpoint */
    bool reading;     /* the pass waits for the disk */
    bool checked;     /* no release up to 0.3.0 can open the last checkpoint */
    raft_index from;  /* where the pass continues in the events */
    bool in_timeline; /* it has finished those */
    uint64_t key;     /* where it continues there */
    bool repeats;     /* it has passed records that a new group concerns */
    bool missed;      /* the note lacks a group of node_erase_missed() */
    raft_index finished; /* see node_erase_finished() */
    raft_index to;       /* its last revision; 0: there is no pass */
    uint64_t began_ms;   /* of the pass */
    uint64_t step_ms;    /* its next read isn't earlier */
    uint64_t rest_ms; /* the next pass isn't earlier, unless many groups wait */
    /* As leader: commands that will add to the list, and the last one. */
    uint32_t proposed_n;
    raft_index proposed_index;
};

void node_erase_init(struct node *n, const struct store_boot *found);
const struct erasures *node_erasures(const struct node *n);
/* Returns a revision behind which the list has every applied Forget. */
raft_index node_erase_finished(const struct node *n);

/* True for a client's command that will add to the list. */
bool node_erase_is_asked(const Pb__Command *command);
/* False: the passes can't keep up, so a Forget has to wait. */
bool node_erase_has_space(const struct node *n);
void node_erase_proposed(struct node *n, raft_index index);
/* The entry that was just applied has this record. */
void node_erase_group(struct node *n, const Pb__Event *event);
/* Adds a Forget that a snapshot has skipped, from erasures_encode(). False: the
 * list has no space now. */
MUST_USE bool node_erase_missed(struct node *n, struct bytes encoded);
/* Stores the note if it lacks such a Forget. No log would bring that back. */
void node_erase_save_missed(struct node *n);
/* Adds the note to the batch of a checkpoint. */
void node_erase_save(struct node *n);

/* After what is committed was applied. */
void node_erase_step(struct node *n);
void node_erase_read(struct node *n, const struct store_event *event);
/* Returns when a pass can continue; UINT64_MAX: none waits for the time. */
uint64_t node_erase_deadline_ms(const struct node *n);

#endif
