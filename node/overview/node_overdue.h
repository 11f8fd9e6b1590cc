/* node_overdue.h - finds the periodic jobs that are overdue.
 *
 * A survey passes over all groups with shared data, a part at each look. It
 * needs only the jobs' records, so it works without any caller, and after a
 * restart. Owner of `struct overdue_survey`.
 *
 * A survey of a million groups takes up to two minutes. */
#ifndef NODE_OVERVIEW_NODE_OVERDUE_H
#define NODE_OVERVIEW_NODE_OVERDUE_H

#include "session/shared/jobs.h"

#define OVERDUE_NAMED_MAX 32u

struct node;

/* It keeps slots instead of names, so that a forgotten job leaves no name. */
struct overdue_jobs {
    uint32_t n;
    uint32_t slots[OVERDUE_NAMED_MAX]; /* of the first ones */
};

struct overdue_survey {
    uint64_t look_ms;
    uint32_t after; /* the last slot that this pass has seen */
    struct overdue_jobs finding;
    struct overdue_jobs found; /* by the last whole pass */
};

void node_overdue_tick(struct node *n);
/* Returns the number of overdue jobs at the last pass. */
uint32_t node_overdue_count(const struct node *n);
/* Gets some of them that are still overdue, and returns how many. */
uint32_t node_overdue(const struct node *n,
                      struct job_view out[OVERDUE_NAMED_MAX]);

#endif
