/* Shares the work of a turn among the watches that aren't LIVE. */
#include "node/events/watch_state.h"

/* A set gets few of its namespace's events, so it learns its position this
 * often. Its client's own readers resume from there. */
#define SET_QUIET_MS 1000u
/* A disk that answers no read for this long hangs. A merely busy one must not
 * cost a watch its place in the history. */
#define DISK_HANGS_MS 10000u

static void tell_some_quiet(struct watches *ws, const struct watch_env *env)
{
    for (uint64_t left = BUDGET_BACKGROUND; ws->quiet_n > 0 && left > 0;) {
        struct watch *w = &ws->slots[ws->quiet_n--];
        const uint64_t quiet_max = w->set != NULL ? 0 : WATCH_QUIET_MAX;
        if (w->phase != WATCH_LIVE ||
            env->applied < w->next_revision + quiet_max) {
            continue;
        }
        Pb__EventBatch nothing_new = PB__EVENT_BATCH__INIT;
        Pb__EventBatch *batches[] = {&nothing_new};
        Pb__WatchPart part = PB__WATCH_PART__INIT;
        nothing_new.revision = env->applied;
        part.batches = batches;
        part.n_batches = 1;
        (void)work_spend(&left, WORK_SOCKET, 1);
        /* If there is no space, it is sent later: nothing is missing. */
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

/* Returns true if some could continue at once.
 *
 * Most new watches need only a few steps, and shouldn't wait for those that
 * have much to catch up. So each gets a short visit first, from the first half
 * of the budget. */
static bool advance_alone(struct watches *ws, const struct watch_env *env)
{
    uint64_t left = BUDGET_BACKGROUND;
    ws->idle_n = list_first(&ws->fresh) != NULL ? 0 : ws->idle_n;
    while (ws->idle_n < ws->active_n && work_spend(&left, WORK_FRAME, 1)) {
        const bool fresh =
            list_first(&ws->fresh) != NULL &&
            (left > BUDGET_BACKGROUND / 2 || list_first(&ws->active) == NULL);
        struct watch *w =
            LIST_OWNER(list_first(fresh ? &ws->fresh : &ws->active),
                       struct watch, in_turns);
        list_remove(&w->in_turns);
        list_append(&ws->active, &w->in_turns);
        ws->left = fresh ? min_u64(left, BUDGET_VISIT) : left;
        left -= ws->left;
        const bool more = watch_advance(ws, env, (uint32_t)(w - ws->slots));
        left += ws->left;
        const bool idles = !more && !fresh && list_is_in(&w->in_turns);
        ws->idle_n = idles ? ws->idle_n + 1 : 0;
    }
    if (ws->idle_n < ws->active_n) {
        return true;
    }
    ws->idle_n = 0; /* none can continue until something changes */
    return list_first(&ws->fresh) != NULL;
}

bool watch_waits_for_disk(const struct watches *ws, const struct watch_env *env,
                          const struct watch *w)
{
    if (w->phase == WATCH_BATCHED || w->phase == WATCH_WAITING) {
        return ws->catchup_batches[w->catchup_batch].asked_to != 0;
    }
    return w->phase == WATCH_READING ||
           (w->phase == WATCH_LAGGING &&
            w->next_revision < history_from(env->history));
}

/* The state needs no disk. Before a client accepts the reset, it asks other
 * nodes for the events. */
static void reset_if_disk_hangs(struct watches *ws, const struct watch_env *env)
{
    if (ws->reads_n == 0 && ws->catchup_batches[CATCHUP_LEASES].asked_to == 0 &&
        ws->catchup_batches[CATCHUP_OTHERS].asked_to == 0) {
        return;
    }
    if (ws->unanswered_ms == 0) {
        ws->unanswered_ms = env->now_ms;
    }
    if (env->now_ms < ws->unanswered_ms + DISK_HANGS_MS) {
        return;
    }
    ws->unanswered_ms = env->now_ms;
    for (uint32_t slot = 1; slot <= ws->high; slot++) {
        if (watch_waits_for_disk(ws, env, &ws->slots[slot])) {
            watch_begin_state(ws, slot, true);
        }
    }
}

bool watches_pump(struct watches *ws, const struct watch_env *env)
{
    reset_if_disk_hangs(ws, env);
    if (ws->sets.n > 0 && ws->quiet_n == 0 &&
        env->cluster_ms / SET_QUIET_MS != ws->quiet_period) {
        ws->quiet_period = env->cluster_ms / SET_QUIET_MS;
        ws->quiet_n = ws->high;
    }
    tell_some_quiet(ws, env);
    bool more = sets_trim(&ws->sets, BUDGET_BACKGROUND / WORK_STEP);
    more = advance_alone(ws, env) || ws->quiet_n > 0 || more;
    for (int kind = 0; kind < CATCHUP_BATCHES_N; kind++) {
        const uint32_t alone_n = ws->active_n;
        ws->left = BUDGET_CATCHUP;
        more = catchup_batch_advance(ws, env, (enum catchup_batch_kind)kind) ||
               more || ws->active_n > alone_n;
    }
    return more;
}
