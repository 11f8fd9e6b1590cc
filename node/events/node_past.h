/* node_past.h - clients' questions for past events (GetEvents), answered from
 * memory (history.h), from the disk, or from the timeline (node/timeline/).
 *
 * Owner of `struct past_reads`. */
#ifndef NODE_EVENTS_NODE_PAST_H
#define NODE_EVENTS_NODE_PAST_H

#include "node/clients/node_access.h"
#include "node/node.h"
#include "proto/codec.h"

enum history_wish {
    HISTORY_EVENTS,
    HISTORY_STORY, /* see GetEvents.timeline */
    HISTORY_PAGE,  /* a page of the timeline, for a snapshot */
};

/* A read of old events that waits for its turn, or for the disk. */
#define HISTORY_READS_MAX 64
struct history_read {
    bool used;
    bool for_why; /* the result goes to node_why_page(), not to `conn` */
    enum history_wish wish;
    bool from_timeline; /* that is what the disk was asked for */
    /* identifies the slot's current owner in answers of the store */
    uint64_t serial;
    uint64_t conn;
    uint64_t id;
    uint64_t deadline_ms;
    raft_index from;
    raft_index to;
    uint64_t page_next;    /* as in TimelinePage */
    uint64_t from_wall_ms; /* see EventsResult */
    struct viewer viewer;
    uint32_t limit;
    char namespace_name[NAME_BYTES_MAX + 1];
    char group[NAME_BYTES_MAX + 1];
};

struct past_reads {
    struct history_read all[HISTORY_READS_MAX];
    uint64_t serial; /* of the last one */
};

/* Takes a GetEvents, or a GetSnapshot with `events`. */
void node_history_request(struct node *n, uint64_t conn,
                          const Pb__ClientRequest *request);
/* Returns the oldest revision from which such a read is answered now. */
raft_index node_history_from(const struct node *n, enum history_wish wish);
/* Continues a read whose turn has come (node/clients/node_queue.h). */
void node_history_continue(struct node *n, struct history_read *h);
void node_history_read(struct node *n, const struct store_event *event);
/* Answers those past their deadline. */
void node_history_tick(struct node *n);

#endif
