/* work.h - the unit in which a node counts its work, the prices, and a turn's
 * budgets. docs/internals/pacing.md explains them, and adds them up.
 *
 * One unit is the work for one byte of a frame. Work is counted and not timed,
 * so that the same inputs give the same turns. A task begins its next item
 * while any of its budget is left, so the last item may exceed the budget. */
#ifndef NODE_WORK_H
#define NODE_WORK_H

#include "util/base.h"

enum work_price {
    WORK_BYTE = 1,     /* received, sent or searched; two applied */
    WORK_REPLAYED = 2, /* a byte of past events, decoded for watches */
    WORK_MATCH = 4,    /* a catch-up batch compares a watch with an event */
    WORK_LOOK = 16,    /* any other comparison, or a slot that a search skips */
    WORK_ROW = 64,     /* a session is listed, or an event copied */
    WORK_CHANGE = 128, /* an entry's event, or a checkpoint's row */
    WORK_STEP = 256,   /* an entry, or a row or batch that a watch lacks */
    WORK_FRAME = 1024, /* the least for a request, or for a watch's turn */
    WORK_SEARCH = 4096, /* among a group's shared data */
    WORK_SOCKET = 8192, /* the system calls to read or write another client */
};

/* Heartbeats leave at the end of a turn, so all budgets together must be short
 * compared with an election timeout. Each task has a budget of its own, so that
 * none can starve another. */

/* Inputs; again for queued commands, and for each pass of confirmed reads. */
#define BUDGET_URGENT ((uint64_t)1024 * WORK_FRAME)
#define BUDGET_APPLY  ((uint64_t)4096 * WORK_STEP)
/* Costly reads; again for lagging watches, and for quiet ones. */
#define BUDGET_BACKGROUND ((uint64_t)4096 * WORK_STEP)
/* Each catch-up batch must catch up while the node applies at its full
 * speed. */
#define BUDGET_CATCHUP (2 * BUDGET_APPLY)

/* The work for one connection's queue in a row, or for a new watch. It is
 * enough for dozens of small answers, which then share a write. */
#define BUDGET_VISIT ((uint64_t)64 * WORK_FRAME)

/* Takes the work from a budget. Returns true if some of the budget is left. */
static inline bool work_spend(uint64_t *left, enum work_price price,
                              uint64_t count)
{
    *left -= min_u64(*left, (uint64_t)price * count);
    return *left > 0;
}

#endif
