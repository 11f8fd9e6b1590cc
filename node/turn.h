/* turn.h - one pass of a node's loop, as the node's other files see it. node.h
 * has the functions that the loop calls.
 *
 * Owner of `struct turn`. */
#ifndef NODE_TURN_H
#define NODE_TURN_H

#include "node/node.h"
#include "node/work.h"

struct turn {
    uint64_t left;    /* of the running task's budget */
    uint64_t prepaid; /* the unused part of the current item's WORK_FRAME */
    bool has_input;   /* this turn took one */
    /* A bit for each client with an input. Some connections share one. */
    uint64_t clients[16];
    bool watches_more; /* some watches can continue at once */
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
/* True if this node stops, keeps out of the cluster, or has lost its disk. */
bool turn_is_leaving(const struct node *n);
/* Begins a task of the turn, with one of the budgets of work.h. */
void turn_allow(struct node *n, uint64_t budget);
/* Begins an input or a waiting request. It costs WORK_FRAME, or the sum of the
 * charges that follow if that is more. */
void turn_takes(struct node *n);
/* Takes work from the running task's budget. */
void turn_charge(struct node *n, enum work_price price, uint64_t count);
uint64_t turn_left(const struct node *n);

#endif
