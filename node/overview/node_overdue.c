#include "node/overview/node_overdue.h"

#include "node/node_state.h"

/* A pass takes two minutes for a million groups. Decoding a job's record costs
 * about as much as looking at 16 other groups. */
#define LOOK_MS      250u
#define LOOK_SLOTS_N 2048u
#define JOB_SLOTS_N  16u

void node_overdue_tick(struct node *n)
{
    struct overdue_survey *s = &n->overdue;
    if (n->now_ms < s->look_ms) {
        return;
    }
    s->look_ms = n->now_ms + LOOK_MS;
    const uint32_t end = registry_job_index_max(n->registry);
    for (uint32_t cost = 0; cost < LOOK_SLOTS_N && s->after < end; cost++) {
        struct job_view job;
        if (!registry_job_at(n->registry, ++s->after, n->wall_ms, &job)) {
            continue;
        }
        cost += JOB_SLOTS_N;
        if (job.overdue_ms != 0 && s->finding.n < OVERDUE_NAMED_MAX) {
            s->finding.slots[s->finding.n] = s->after;
        }
        s->finding.n += job.overdue_ms != 0;
    }
    if (s->after >= end) {
        s->found = s->finding;
        s->finding.n = 0;
        s->after = 0;
    }
}

uint32_t node_overdue_count(const struct node *n)
{
    return n->overdue.found.n;
}

uint32_t node_overdue(const struct node *n,
                      struct job_view out[OVERDUE_NAMED_MAX])
{
    const struct overdue_jobs *found = &n->overdue.found;
    uint32_t count = 0;
    for (uint32_t i = 0; i < min_u64(found->n, OVERDUE_NAMED_MAX); i++) {
        if (registry_job_at(n->registry, found->slots[i], n->wall_ms,
                            &out[count]) &&
            out[count].overdue_ms != 0) {
            count++;
        }
    }
    return count;
}
