#include "sim/sweep/work_meter.h"

#include "sim/relay/page_notes.h"
#include "sim/relay/server.h"

#define LOOK_US (50 * SIM_MS)

struct work_right {
    uint32_t candidate;
    uint64_t epoch; /* 0: nobody leads */
    uint64_t left_ms;
};

static struct work_right right_of_pages(const struct sim_world *w,
                                        enum right_scope scope)
{
    struct right_seen all[RIGHTS_MAX];
    const uint32_t n = page_oracle_all_rights(w->relays->oracle, all);
    for (uint32_t i = 0; i < n; i++) {
        if (all[i].scope == scope && all[i].tab != 0) {
            return (struct work_right){all[i].host - SIM_HOST_OF_PAGE(0),
                                       all[i].epoch, all[i].left_ms};
        }
    }
    return (struct work_right){0};
}

static struct work_right right_of_holder(const struct worker_holder *h,
                                         uint32_t scope)
{
    const struct sim_process *p = h->process;
    const struct worker_task *t = &h->tasks[scope];
    const uint64_t now_ms = sim_clock_ms(&p->client->clock, p->world->now_us);
    if (!p->client->up || !t->leads || t->until_ms <= now_ms) {
        return (struct work_right){0};
    }
    return (struct work_right){p->number, t->epoch, t->until_ms - now_ms};
}

static struct work_right current_right(const struct work_meter *m)
{
    const struct sim_world *w = m->world;
    struct work_right r = {0};
    switch (m->plan.scope) {
    case WORK_OF_PAGES:
        return right_of_pages(w, RIGHT_OF_GROUP);
    case WORK_OF_ROLE:
        return right_of_pages(w, RIGHT_OF_ROLE);
    case WORK_OF_LIBRARIES:
        for (uint32_t i = 0; r.epoch == 0 && i < server_libraries_n(w); i++) {
            r = right_of_holder(&server_library(w, i)->holder, WORKER_BATON);
        }
        break;
    case WORK_OF_WORKERS:
        for (uint32_t i = 0; r.epoch == 0 && i < w->options.workers_n; i++) {
            r = right_of_holder(&worker_at(w, i)->holder, 0);
        }
        break;
    case WORK_NONE:
        break;
    }
    return r;
}

static void begin_term(struct work_meter *m, uint32_t candidate)
{
    const uint64_t now_us = m->world->now_us;
    struct work_done *done = m->done;
    done->moves_n += done->terms_n > 0 && candidate != m->candidate;
    done->terms_n++;
    if (candidate != 0) {
        done->takeover_us =
            min_u64(done->takeover_us, now_us - m->plan.terms_from_us);
    }
    m->candidate = candidate;
    m->task_ends_us = max_u64(now_us, m->plan.tasks_from_us) + WORK_TASK_US;
}

static void look(void *arg, uint64_t a, uint64_t b)
{
    struct work_meter *m = arg;
    const struct work_right r = current_right(m);
    const uint64_t now_us = m->world->now_us;
    uint64_t next_us = LOOK_US;
    (void)a;
    (void)b;
    if (r.epoch != 0) {
        if (r.epoch != m->epoch) {
            begin_term(m, r.candidate);
        } else if (now_us >= m->task_ends_us) {
            m->done->tasks_n++;
            m->task_ends_us += WORK_TASK_US;
        }
        /* Looking at the moment of expiry finds even the shortest gap. */
        next_us = min_u64(next_us, r.left_ms * SIM_MS);
        next_us = min_u64(next_us, m->task_ends_us - now_us);
    }
    m->epoch = r.epoch;
    sim_world_later(m->world, next_us,
                    &(struct sim_event){.happen = look, .arg = m});
}

void work_meter_start(struct work_meter *m, struct sim_world *w,
                      const struct work_plan *plan, struct work_done *out)
{
    *m = (struct work_meter){.world = w, .plan = *plan, .done = out};
    *out = (struct work_done){.takeover_us = UINT64_MAX};
    if (plan->scope != WORK_NONE) {
        sim_world_later(w, plan->terms_from_us - w->now_us,
                        &(struct sim_event){.happen = look, .arg = m});
    }
}
