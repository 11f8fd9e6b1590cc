#include "sim/library/library.h"

#include <stdio.h>

static bool has_jobs(const struct library *l)
{
    return l->holder.process->world->options.jobs;
}

static uint32_t sessions_n(const struct library *l)
{
    return has_jobs(l) ? LIBRARY_JOBS_N : LIBRARY_LOCK;
}

void library_init(struct library *l, struct sim_process *p, uint32_t number)
{
    const struct relay_route route = {.process = p,
                                      .relay = p->number + number};
    l->holder = (struct worker_holder){.process = p};
    (void)snprintf(l->holder.name, sizeof l->holder.name, "s%u-%u", p->number,
                   number);
    shared_renewals_init(&l->renewals, &route);
    const bool shares = has_jobs(l) && (p->number + number) % 2 == 1;
    for (enum library_job job = 0; job < sessions_n(l); job++) {
        library_session_init(&l->sessions[job], &l->holder, job, &route);
        if (shares && job != LIBRARY_PARTITIONS) {
            l->sessions[job].renewals = &l->renewals;
        }
    }
    watcher_init(&l->watcher, l->holder.name, &route);
    l->once = (struct once_caller){.route = route, .holder = &l->holder};
    l->saver = (struct library_saver){.route = route, .sessions = l->sessions};
}

void library_fini(struct library *l)
{
    watcher_fini(&l->watcher);
}

void library_take(struct library *l, const struct process_input *in)
{
    for (size_t i = 0; i < sessions_n(l); i++) {
        library_session_take(&l->sessions[i], in);
    }
    shared_renewals_take(&l->renewals, in);
    watcher_take(&l->watcher, in);
    once_caller_take(&l->once, in);
    saver_take(&l->saver, in);
}

uint64_t library_turn(struct library *l)
{
    uint64_t next_ms = watcher_turn(&l->watcher);
    if (has_jobs(l)) {
        next_ms = min_u64(next_ms, once_caller_turn(&l->once));
        next_ms = min_u64(next_ms, saver_turn(&l->saver));
    }
    for (size_t i = 0; i < sessions_n(l); i++) {
        next_ms = min_u64(next_ms, library_session_turn(&l->sessions[i]));
    }
    return min_u64(next_ms, shared_renewals_turn(&l->renewals));
}

bool library_has_left(const struct library *l)
{
    bool left = true;
    for (size_t i = 0; i < sessions_n(l); i++) {
        left = left && l->sessions[i].phase == LIBRARY_CLOSED;
    }
    return left;
}
