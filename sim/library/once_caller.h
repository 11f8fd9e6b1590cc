/* once_caller.h - a library's requests to /v1/jobs. They are the work under its
 * lock, which library_session.h takes again and again.
 *
 *   IDLE --> BEGINS --> WORKS --> FINISHES --> IDLE, and the lock is released
 *              '----- not due ------------------^
 *
 * Without the lock, it sometimes asks for a key's status. Some keys are old,
 * and some runs fail. Unlike a library, it repeats its requests after its right
 * has ended, asks again during a backoff, and sometimes releases the lock
 * before `finish`. */
#ifndef SIM_LIBRARY_ONCE_CALLER_H
#define SIM_LIBRARY_ONCE_CALLER_H

#include "sim/library/relay_route.h"
#include "sim/workers/once_oracle.h"

enum once_phase {
    ONCE_IDLE,
    ONCE_BEGINS,
    ONCE_WORKS,
    ONCE_FINISHES,
};

/* It begins with only `route` and `holder`. */
struct once_caller {
    struct relay_route route;
    struct worker_holder *holder;
    enum once_phase phase;
    struct once_run run;
};

/* Takes any input of the process. */
void once_caller_take(struct once_caller *c, const struct process_input *in);
/* Returns the time of the next turn. */
uint64_t once_caller_turn(struct once_caller *c);

#endif
