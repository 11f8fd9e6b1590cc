/* losses.h - tells on_lost of each lost baton, on a thread of its own, because
 * on_lost may block. Then tells the cluster that the program has stopped
 * leading, if a successor waits for that (session/election/former.h).
 *
 *    BATON_LOST fetched --the next baton_poll()--.
 *                                                +--> the command Stopped
 *    on_lost called ------it has returned -------'
 *
 * The event and the call of on_lost each hold the stop. losses_run() and
 * losses_end() take the client's lock; the other functions need it. */
#ifndef CLIENT_SESSIONS_LOSSES_H
#define CLIENT_SESSIONS_LOSSES_H

#include <pthread.h>

#include "client/baton.h"
#include "util/list.h"

struct event_node;
struct own_session;
struct stop;

/* Losses that on_lost still has to hear of, oldest first. */
struct losses {
    struct list waiting;
    pthread_cond_t any;
    bool complete; /* no more will come */
};

/* Makes the stop of a baton that the session has lost, with one holder. */
struct stop *stop_make(const struct baton *b, const struct own_session *m,
                       bool group, uint64_t epoch);
/* The cluster won't hear of it from the library. Accepts NULL. */
void stop_cancel(struct stop *s);
/* One holder is done. The last one sends the command and frees the stop.
 * Accepts NULL; `b` may be NULL if the stop was cancelled. */
void stop_drop(struct baton *b, struct stop *s);

/* `lost` is the loss's BATON_LOST. */
void losses_add(struct baton *b, const struct event_node *lost);
/* A thread's function: calls on_lost until losses_end() was called and every
 * loss is reported. */
void *losses_run(void *baton);
void losses_end(struct baton *b);

#endif
