#include "sim/library/saver.h"

#include "sim/relay/relay_world.h"
#include "sim/workers/handover_oracle.h"
#include "sim/workers/worker_oracle.h"

#define PAUSE_MEAN_MS  400u
#define WRITE_PERMILLE 200u

static void prepare_write(struct library_saver *s)
{
    const uint32_t scope = s->term.scope;
    json_t *body = json_pack("{s:s, s:s, s:s, s:i, s:I}", "op", "set", "user",
                             WORKER_GROUP, "key", "fenced", "value", (int)scope,
                             "epoch", (json_int_t)s->term.epoch);
    if (scope < WORKER_SLOT(0)) {
        relay_route_put(body, "partition", json_integer(scope));
    } else if (scope < WORKER_BATON) {
        relay_route_put(body, "slot", json_integer(scope - WORKER_SLOT(0)));
    }
    s->step = 0;
    relay_route_write(&s->route, "/v1/state", body);
}

static void prepare_save(struct library_saver *s, struct library_session *of)
{
    json_t *body = library_session_save(of, s->term.scope);
    s->step = of->sequence;
    relay_route_put(
        body, "state",
        json_integer((json_int_t)worker_progress(s->term, s->step)));
    relay_route_write(&s->route, "/v1/sessions", body);
}

/* Returns false if the drawn session has no work. */
static bool prepare(struct library_saver *s)
{
    struct sim_process *p = s->route.process;
    struct sim_random *random = &p->client->random;
    struct library_session *of = &s->sessions[sim_below(random, LIBRARY_LOCK)];
    uint32_t terms_n = 0;
    for (uint32_t scope = of->first; scope < of->end; scope++) {
        const struct worker_task *t = &of->holder->tasks[scope];
        if (t->leads && sim_below(random, ++terms_n) == 0) {
            s->term = (struct worker_term){scope, t->epoch};
        }
    }
    if (terms_n == 0) {
        return false;
    }
    if (worker_scope_saves(p->world, s->term.scope) &&
        !sim_chance(random, WRITE_PERMILLE)) {
        prepare_save(s, of);
    } else {
        prepare_write(s);
    }
    return true;
}

void saver_take(struct library_saver *s, const struct process_input *in)
{
    struct sim_world *w = s->route.process->world;
    struct route_answer answer;
    if (!relay_route_take_answer(&s->route, in, &answer)) {
        return;
    }
    json_decref(answer.json);
    if (answer.status != ROUTE_OK) {
        w->coverage.terms_fenced += s->is_late;
    } else if (s->is_late) {
        sim_world_fail(
            w, SIM_UNSAFE, "W11",
            "a %s under epoch %llu of %s succeeds after a later grant",
            s->step != 0 ? "save" : "write", (unsigned long long)s->term.epoch,
            worker_scope_name(s->term.scope).text);
    } else if (s->step != 0) {
        handover_oracle_saved(w->relays->handovers, s->term, s->step);
    }
}

uint64_t saver_turn(struct library_saver *s)
{
    struct sim_process *p = s->route.process;
    if (!relay_route_is_due(&s->route)) {
        return s->route.due_ms;
    }
    if (s->is_ready) {
        s->is_ready = false;
        s->is_late =
            handover_oracle_is_over(p->world->relays->handovers, s->term);
        relay_route_ask(&s->route, ROUTE_PATIENCE_MS);
    } else {
        s->is_ready = process_has_load(p) && prepare(s);
        s->route.due_ms = process_sometime_ms(p, PAUSE_MEAN_MS);
    }
    return s->route.due_ms;
}
