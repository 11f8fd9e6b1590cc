/* saver.h - the requests that a library's work sends beside its session's: it
 * saves progress, or writes a key under its term's epoch.
 *
 * It picks a term, and sends the request a while later, even if the term has
 * ended by then (W11). It repeats none, so that an unanswered one can arrive
 * after its successors. Only some scopes save, because saved progress would
 * hide the loss of a state that was handed over. */
#ifndef SIM_LIBRARY_SAVER_H
#define SIM_LIBRARY_SAVER_H

#include "sim/library/library_session.h"

/* It begins with only `route` and `sessions`. */
struct library_saver {
    struct relay_route route;
    struct library_session *sessions; /* the library's, by their jobs */
    struct worker_term term;
    uint32_t step; /* 0: the request is a fenced write */
    bool is_ready; /* the route has a request that wasn't sent yet */
    bool is_late;  /* the log had a later grant when it was sent */
};

/* Takes any input of the process. */
void saver_take(struct library_saver *s, const struct process_input *in);
/* Returns the time of the next turn. */
uint64_t saver_turn(struct library_saver *s);

#endif
