/* Lets watches catch up together. A catch-up batch is a set of watches with one
 * position in the history. It finds the receivers of each revision's events by
 * their chains, as a new event does.
 *
 *    waiting --a pass begins at the oldest of them--> members --present--> LIVE
 *
 * A pass never goes back, so each watch waits for two passes at most. */
#include <string.h>

#include "node/events/watch_state.h"
#include "proto/codec.h"

/* A resumed watch joins if it lacks between so many revisions. With fewer, it
 * is faster alone. With more, the others would wait too long for it. */
#define LACKS_MIN 16u
#define LACKS_MAX (4 * (uint64_t)WATCH_QUIET_MAX)
/* A watch catches up alone if it is this many times closer to the newest
 * revision than to the catch-up batch, which would take longer to reach it. */
#define FAR_TIMES 16u
/* Each watch of a crowd gets so many batches of events, and then continues
 * alone: their messages would hold up the catch-up batch. */
#define CROWD_TOLD_MAX 16u

static uint32_t slot_of(const struct watches *ws, struct list_node *node)
{
    return (uint32_t)(LIST_OWNER(node, struct watch, in_catchup_batch) -
                      ws->slots);
}

static bool is_passing(struct catchup_batch *c)
{
    return list_first(&c->members) != NULL;
}

/* --- joining and leaving -------------------------------------------------- */

bool catchup_batch_join(struct watches *ws, const struct watch_env *env,
                        uint32_t slot)
{
    struct watch *w = &ws->slots[slot];
    if (w->next_revision <= w->alone_to || w->next_revision < env->horizon ||
        w->next_revision > env->applied ||
        env->applied - w->next_revision < LACKS_MIN ||
        env->applied - w->next_revision > LACKS_MAX) {
        return false;
    }
    w->catchup_batch = w->kind == WATCH_LEASE ? CATCHUP_LEASES : CATCHUP_OTHERS;
    struct catchup_batch *c = &ws->catchup_batches[w->catchup_batch];
    const bool in_time = is_passing(c) && w->next_revision >= c->from;
    if (in_time && w->next_revision >= history_from(env->history) &&
        (w->next_revision - c->from) / FAR_TIMES >
            env->applied - w->next_revision) {
        return false;
    }
    watch_phase_set(ws, slot, in_time ? WATCH_BATCHED : WATCH_WAITING);
    return true;
}

static void begin_pass(struct watches *ws, struct catchup_batch *c)
{
    c->from = UINT64_MAX;
    while (list_first(&c->waiting) != NULL) {
        const uint32_t slot = slot_of(ws, list_first(&c->waiting));
        c->from = min_u64(c->from, ws->slots[slot].next_revision);
        watch_phase_set(ws, slot, WATCH_BATCHED);
    }
}

/* Lagging members may join again when they are past the catch-up batch's
 * position. */
static void end_pass(struct watches *ws, struct catchup_batch *c,
                     enum watch_phase phase)
{
    while (is_passing(c)) {
        const uint32_t slot = slot_of(ws, list_first(&c->members));
        struct watch *w = &ws->slots[slot];
        w->next_revision = max_u64(w->next_revision, c->from);
        w->alone_to = max_u64(w->alone_to, c->from);
        watch_phase_set(ws, slot, phase);
    }
}

/* --- one batch ------------------------------------------------------------ */

/* The event has lost the name by which a chain is found. */
static void find_forgotten(struct watches *ws, struct catchup_batch *c,
                           uint32_t i, const struct event *e,
                           const Pb__EventBatch *batch)
{
    const char *digest = batch->events[i]->text;
    for (struct list_node *node = list_first(&c->members); node != NULL;
         node = list_after(&c->members, node)) {
        const struct watch *w = &ws->slots[slot_of(ws, node)];
        ws->looked_n++;
        if (w->kind == WATCH_GROUP &&
            strncmp(w->digest, digest, sizeof w->digest) == 0) {
            watch_hit_one(ws, slot_of(ws, node), i, e, batch);
        }
    }
}

static void find_receivers(struct watches *ws, struct catchup_batch *c,
                           const Pb__EventBatch *batch)
{
    ws->hits_n = 0;
    ws->looked_n = 0;
    for (uint32_t i = 0; i < batch->n_events; i++) {
        const Pb__Event *m = batch->events[i];
        const struct event e = {.namespace_name = codec_text(m->namespace_),
                                .group = codec_text(m->group),
                                .lease = m->lease,
                                .previous_lease = m->previous_lease,
                                .backup_lease = m->backup_lease};
        watch_hit(ws, c->heads, i, &e, batch);
        if (m->kind == PB__EVENT_KIND__GROUP_FORGOTTEN &&
            c != &ws->catchup_batches[CATCHUP_LEASES]) {
            find_forgotten(ws, c, i, &e, batch);
        }
    }
}

static bool gets_erased(const struct watch *w, const Pb__EventBatch *batch)
{
    for (size_t i = 0; i < batch->n_events; i++) {
        if (((w->hits[i / 64] >> (i % 64)) & 1) != 0 &&
            erasures_is_erased(batch->events[i])) {
            return true;
        }
    }
    return false;
}

/* The rest of the connection's space is for its answers. */
static bool keeps_up(const struct watches *ws, const struct watch_env *env,
                     struct watch *w)
{
    if (w->catchup_batch == CATCHUP_OTHERS && w->set == NULL &&
        ws->lengths[w->chain] >= WATCH_CROWD_N &&
        w->told_n++ == CROWD_TOLD_MAX) {
        return false;
    }
    return transport_room(env->transport, w->conn) >= env->space_bytes;
}

/* Returns false if the budget didn't suffice for all that get the batch. */
static bool tell(struct watches *ws, const struct watch_env *env,
                 const Pb__EventBatch *batch)
{
    struct bytes encoded = {NULL, 0};
    bool all = true;
    for (uint32_t h = 0; h < ws->hits_n; h++) {
        struct watch *w = &ws->slots[ws->hits[h]];
        w->hit = false;
        all = all && ws->left > 0;
        if (all && w->has_state && gets_erased(w, batch)) {
            watch_begin_state(ws, ws->hits[h], true);
        } else if (all && !keeps_up(ws, env, w)) {
            watch_lag(ws, ws->hits[h], batch);
        } else if (all) {
            watch_tell(ws, env, ws->hits[h], batch, &encoded);
            (void)work_spend(&ws->left, WORK_STEP, 1);
            (void)work_spend(&ws->left, WORK_ROW, batch->n_events);
        }
    }
    return all;
}

/* Returns true if the catch-up batch is past that revision now. */
static bool pass(struct watches *ws, const struct watch_env *env,
                 struct catchup_batch *c, uint64_t revision,
                 struct bytes encoded)
{
    arena_reset(env->arena);
    Pb__EventBatch *batch = codec_decode_event_batch(encoded, env->arena);
    ASSERT(batch != NULL);
    (void)erasures_apply(env->erasures, batch);
    find_receivers(ws, c, batch);
    const bool all = tell(ws, env, batch);
    (void)work_spend(&ws->left, WORK_STEP, 1);
    (void)work_spend(&ws->left, WORK_REPLAYED, encoded.n);
    (void)work_spend(&ws->left, WORK_MATCH, ws->looked_n);
    c->from = all ? revision + 1 : c->from;
    return all;
}

/* --- a pass --------------------------------------------------------------- */

static void ask_disk(struct watches *ws, const struct watch_env *env,
                     enum catchup_batch_kind kind)
{
    struct catchup_batch *c = &ws->catchup_batches[kind];
    if (c->from < env->horizon) {
        end_pass(ws, c, WATCH_LAGGING);
        return;
    }
    /* Beyond WATCH_READS_MAX, so that it doesn't wait for single watches. */
    c->asked_to = env->applied;
    store_read_events(env->store, env->read_tag | (uint64_t)kind << 24, c->from,
                      c->asked_to, history_read_bytes(0));
}

void catchup_batch_read(struct watches *ws, const struct watch_env *env,
                        enum catchup_batch_kind kind,
                        const struct store_event *event)
{
    ASSERT(kind < CATCHUP_BATCHES_N);
    struct catchup_batch *c = &ws->catchup_batches[kind];
    const uint64_t asked_to = c->asked_to;
    c->asked_to = 0;
    if (event->gone) {
        end_pass(ws, c, WATCH_LAGGING);
        return;
    }
    ws->left = BUDGET_CATCHUP;
    for (uint32_t i = 0; i < event->records_n; i++) {
        if (ws->left == 0 || !is_passing(c) ||
            !pass(ws, env, c, event->records[i].index,
                  event->records[i].value)) {
            return;
        }
    }
    if (event->end) {
        /* Memory may begin behind that by now. */
        c->from = max_u64(c->from, asked_to + 1);
    }
}

bool catchup_batch_advance(struct watches *ws, const struct watch_env *env,
                           enum catchup_batch_kind kind)
{
    struct catchup_batch *c = &ws->catchup_batches[kind];
    while (c->n > 0 && c->asked_to == 0 && ws->left > 0) {
        uint64_t revision = 0;
        struct bytes encoded;
        if (!is_passing(c)) {
            begin_pass(ws, c);
        }
        if (c->from < history_from(env->history)) {
            ask_disk(ws, env, kind);
        } else if (history_get(env->history, c->from, &revision, &encoded)) {
            (void)pass(ws, env, c, revision, encoded);
        } else {
            c->from = env->applied + 1;
            end_pass(ws, c, WATCH_LIVE);
        }
    }
    return c->n > 0 && c->asked_to == 0;
}
