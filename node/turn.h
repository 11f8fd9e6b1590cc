/* turn.h - one pass of a node's loop, as the node's other files see it. node.h
 * has the functions that the loop calls.
 *
 * Owner of `struct turn`. */
#ifndef NODE_TURN_H
#define NODE_TURN_H

#include "node/node.h"

/* The cost of this turn's inputs or reads. */
struct turn_work {
    uint32_t n;
    uint64_t bytes_n; /* bytes received, sent or searched */
    /* A bit for each client with an input. Some connections share one. */
    uint64_t clients[16];
    uint32_t clients_n; /* bits that are set */
};

struct turn {
    struct turn_work work;
    bool watches_more; /* some watches can continue at once */
    bool alone;        /* we hear no leader, and told the watches here: */
    uint64_t alone_told_ms;
    /* Stopping, by request or because the store failed. */
    bool transfer_sent;
    uint64_t stop_ms;
    char failure[512]; /* why the store failed */
    uint64_t failed_ms;
};

uint64_t node_cluster_ms(const struct node *n);
/* Records a stamp: cluster time isn't earlier. */
void node_clock_observe(struct node *n, uint64_t cluster_ms);
struct raft_in node_raft_in(struct node *n);
void node_log(struct node *n, int level, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void node_die(struct node *n, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
void node_quarantine(struct node *n, const char *reason);
/* True while we hear no leader and have told our watches. */
bool turn_is_alone(const struct node *n);
/* Starts to count the cost of inputs, or of reads; takes one of them. */
void turn_work_begin(struct node *n);
void turn_takes(struct node *n);
/* Adds to the turn's cost. Costs are counted, not timed, so that the same
 * inputs give the same turns. */
void turn_worked(struct node *n, uint64_t bytes_n);
uint64_t turn_work_bytes(const struct node *n);

#endif
