#include "sim/library/library.h"

#include <stdio.h>

void library_init(struct library *l, struct sim_process *p, uint32_t number)
{
    const struct relay_route route = {.process = p,
                                      .relay = p->number + number};
    l->holder = (struct worker_holder){.process = p};
    (void)snprintf(l->holder.name, sizeof l->holder.name, "s%u-%u", p->number,
                   number);
    for (enum library_job job = 0; job < LIBRARY_JOBS_N; job++) {
        library_session_init(&l->sessions[job], &l->holder, job, &route);
    }
    watcher_init(&l->watcher, l->holder.name, &route);
}

void library_fini(struct library *l)
{
    watcher_fini(&l->watcher);
}

void library_take(struct library *l, const struct process_input *in)
{
    for (size_t i = 0; i < countof(l->sessions); i++) {
        library_session_take(&l->sessions[i], in);
    }
    watcher_take(&l->watcher, in);
}

uint64_t library_turn(struct library *l)
{
    uint64_t next_ms = watcher_turn(&l->watcher);
    for (size_t i = 0; i < countof(l->sessions); i++) {
        next_ms = min_u64(next_ms, library_session_turn(&l->sessions[i]));
    }
    return next_ms;
}

bool library_has_left(const struct library *l)
{
    bool left = true;
    for (size_t i = 0; i < countof(l->sessions); i++) {
        left = left && l->sessions[i].phase == LIBRARY_CLOSED;
    }
    return left;
}
