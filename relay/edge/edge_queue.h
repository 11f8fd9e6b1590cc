/* edge_queue.h - a queue with copies of one connection's incoming messages,
 * oldest first. Messages wait in it for a later turn (edge_backlog.c), or until
 * their token can be checked (edge_message.c). A zeroed queue is empty. */
#ifndef RELAY_EDGE_EDGE_QUEUE_H
#define RELAY_EDGE_EDGE_QUEUE_H

#include <stdlib.h>
#include <string.h>

#include "util/base.h"

/* The facts that accompany a message to edge_message(). */
struct edge_arrival {
    /* How many downloads of the login service's keys had begun when the message
     * arrived (token_source_fetches()). Only a fetch that began later proves
     * that its token's key doesn't exist. */
    uint64_t key_fetches;
    /* If this isn't 0, the entry is no message. It closes the connection with
     * this Pb__CloseCode, after the messages before it. Its data is the reason,
     * with a NUL. */
    uint16_t refusal;
    bool has_waited; /* the message has already been in a token wait */
    bool proven;     /* its client has signed with the token's device key */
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
