/* Shares the work of a turn among the watches that aren't LIVE. */
#include "node/events/watch_state.h"

static void tell_some_quiet(struct watches *ws, const struct watch_env *env)
{
    for (uint32_t told_n = 0; ws->quiet_n > 0 && told_n < WATCH_QUIET_A_PUMP;) {
        struct watch *w = &ws->slots[ws->quiet_n--];
        if (w->phase != WATCH_LIVE ||
            env->applied < w->next_revision + WATCH_QUIET_MAX) {
            continue;
        }
        Pb__EventBatch nothing_new = PB__EVENT_BATCH__INIT;
        Pb__EventBatch *batches[] = {&nothing_new};
        Pb__WatchPart part = PB__WATCH_PART__INIT;
        nothing_new.revision = env->applied;
        part.batches = batches;
        part.n_batches = 1;
        told_n++;
        /* If there is no room, it is sent later: nothing is missing. */
        if (watch_send(env, w, &part, env->applied)) {
            w->next_revision = env->applied + 1;
        }
    }
}

void watches_tell_quiet(struct watches *ws, const struct watch_env *env)
{
    ws->quiet_n = ws->quiet_n != 0 ? ws->quiet_n : ws->high;
    tell_some_quiet(ws, env);
}

/* Most new watches need only a few steps, and shouldn't wait for those that
 * have much to catch up. They get up to half of the pump's steps. */
static void advance_fresh(struct watches *ws, const struct watch_env *env)
{
    uint32_t used = 0;
    while (used < WATCH_STEPS_A_PUMP / 2 && list_first(&ws->fresh) != NULL) {
        struct watch *w =
            LIST_OWNER(list_first(&ws->fresh), struct watch, in_fresh);
        list_remove(&w->in_fresh);
        ws->steps = WATCH_FIRST_STEPS;
        ws->idle_n = 0;
        (void)watch_advance(ws, env, (uint32_t)(w - ws->slots));
        used += WATCH_STEPS_A_PUMP / WATCH_LOOKS_A_PUMP + WATCH_FIRST_STEPS -
                ws->steps;
    }
    ws->steps = WATCH_STEPS_A_PUMP - used;
}

/* Returns true if some could continue at once. */
static bool advance_alone(struct watches *ws, const struct watch_env *env)
{
    advance_fresh(ws, env);
    for (uint32_t i = 0; i < WATCH_LOOKS_A_PUMP && ws->idle_n < ws->active_n;
         i++) {
        if (ws->steps == 0) {
            return true;
        }
        ws->pump_at %= ws->active_n;
        uint32_t slot = ws->active[ws->pump_at];
        bool more = watch_advance(ws, env, slot);
        if (ws->slots[slot].active_at == 0) {
            /* it is LIVE or in a convoy, and another watch has its place */
            ws->idle_n = 0;
            continue;
        }
        ws->idle_n = more ? 0 : ws->idle_n + 1;
        ws->pump_at++;
    }
    if (ws->idle_n < ws->active_n) {
        return true;
    }
    ws->idle_n = 0; /* none can continue until something changes */
    return list_first(&ws->fresh) != NULL;
}

bool watches_pump(struct watches *ws, const struct watch_env *env)
{
    tell_some_quiet(ws, env);
    if (!env->behind) {
        watch_forget_spent(ws);
    }
    bool more = advance_alone(ws, env) || ws->quiet_n > 0;
    for (int kind = 0; kind < CONVOYS_N; kind++) {
        const uint32_t alone_n = ws->active_n;
        ws->steps = CONVOY_STEPS;
        more = convoy_advance(ws, env, (enum convoy_kind)kind) || more ||
               ws->active_n > alone_n;
    }
    return more;
}
