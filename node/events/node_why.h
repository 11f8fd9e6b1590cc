/* node_why.h - answers GET /v1/why with a group's story (health/why/), from
 * this node's registry and history.
 *
 * A search reads one page of events at a time, and each waits in the queue of
 * reads like a client's. Its time and memory are limited; beyond that, the
 * answer has only the newest part, and says so.
 *
 * Owner of `struct why_reads`. */
#ifndef NODE_EVENTS_NODE_WHY_H
#define NODE_EVENTS_NODE_WHY_H

#include "node/events/node_past.h"
#include "node/reads/node_read.h"

#define WHY_READS_MAX 4

struct why_reads {
    struct why_read *all[WHY_READS_MAX]; /* NULL: free */
    uint64_t serial;                     /* of the last one */
};

/* read->since: how many ms the story goes back; 0: an hour. */
void node_why_request(struct node *n, const struct read *read,
                      const Pb__Path *path);
/* Takes the result of a history_read with `for_why`. `page` counts only with
 * OK. */
void node_why_page(struct node *n, const struct history_read *h,
                   enum baton_status status, const Pb__EventsResult *page);
/* Answers those past their deadline. */
void node_why_tick(struct node *n);
void node_why_fini(struct node *n);

#endif
