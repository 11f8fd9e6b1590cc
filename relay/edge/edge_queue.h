/* edge_queue.h - copies of a connection's messages that wait, oldest first. A
 * zeroed queue is empty. */
#ifndef RELAY_EDGE_EDGE_QUEUE_H
#define RELAY_EDGE_EDGE_QUEUE_H

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"

struct edge_arrival {
    uint64_t mark; /* token_source_fetches() at that time */
    /* Not 0: no message, but a Pb__CloseCode. The data is the reason, with its
     * NUL. */
    uint16_t refusal;
    bool again;  /* the message has waited for its key before */
    bool proven; /* its client has answered the challenge for its token */
};

struct edge_waiting {
    struct edge_waiting *next;
    struct edge_arrival arrival;
    uint32_t n;
    uint8_t data[];
};

struct edge_queue {
    struct edge_waiting *first;
    struct edge_waiting *last;
    uint32_t n;
};

static inline void edge_queue_put(struct edge_queue *q, struct bytes in,
                                  struct edge_arrival arrival)
{
    struct edge_waiting *m = malloc(sizeof *m + in.n);
    ASSERT(m != NULL);
    *m = (struct edge_waiting){.arrival = arrival, .n = (uint32_t)in.n};
    if (in.n > 0) {
        memcpy(m->data, in.data, in.n);
    }
    *(q->first == NULL ? &q->first : &q->last->next) = m;
    q->last = m;
    q->n++;
}

/* The caller frees the message. NULL: none is left. */
static inline struct edge_waiting *edge_queue_take(struct edge_queue *q)
{
    struct edge_waiting *m = q->first;
    if (m != NULL) {
        q->first = m->next;
        q->n--;
    }
    return m;
}

#endif
