/* A group's first state, or a new one after its watch has missed events.
 *
 *   state_begin()  gives the state a number; rows of earlier states stay
 *   its rows       give their sessions that number
 *   state_end()    removes the other sessions */
#include "relay/hub/presence/cache_state.h"

void state_lose(struct cached_group *g)
{
    g->phase = GROUP_UNKNOWN;
    g->state_at = 0;
    group_unqueue(g);
}

void state_begin(struct cached_group *g)
{
    state_lose(g);
    g->phase = GROUP_LOADS;
    g->load++;
    past_clear(g);
    g->lost = 0;
}

/* Removes the device's sessions of earlier states. If its holder isn't among
 * the others, it has no holder any more. */
static void sweep_device(struct cached_device *d, uint64_t now_ms)
{
    struct cached_group *g = d->group;
    bool holder_stays = false;
    struct cached_session *next = NULL;
    for (struct cached_session *s = d->sessions; s != NULL; s = next) {
        next = s->next;
        if (s->load != g->load) {
            session_remove(s, g->state_at, now_ms);
        } else {
            holder_stays = holder_stays || s->id == d->holder.session;
        }
    }
    if (d->holder.session != 0 && !holder_stays) {
        scope_put(g, d->name, (struct holder){0}, g->state_at);
    }
    if (d->sessions_n == 0) {
        device_place(d, g->state_at, now_ms);
    }
}

void state_end(struct cached_group *g, const Pb__GroupMark *mark,
               uint64_t revision, uint64_t now_ms)
{
    ASSERT(g->phase == GROUP_LOADS);
    g->state_at = revision;
    for (struct cached_device *d = g->devices; d != NULL; d = d->next) {
        sweep_device(d, now_ms);
    }
    struct group_tab holder;
    if (g->holder.session != 0 &&
        !group_find_tab(g, g->holder.session, &holder)) {
        scope_put(g, "", (struct holder){0}, revision);
    }
    past_begin(g, mark);
    g->unsent.led = revision;
    g->since = revision;
    g->phase = GROUP_READY;
    group_doubt(g, now_ms);
}

/* --- devices that only other relays show ---------------------------------- */

void group_doubt(struct cached_group *g, uint64_t now_ms)
{
    g->doubted_until_ms =
        now_ms + 2 * (uint64_t)g->ns->views->options.leave_grace_ms;
    list_remove(&g->in_doubted);
    list_append(&g->ns->doubted, &g->in_doubted);
}

void doubts_end(struct namespace_view *ns, uint64_t revision, uint64_t now_ms)
{
    for (struct list_node *n; (n = list_first(&ns->doubted)) != NULL;) {
        struct cached_group *g = LIST_OWNER(n, struct cached_group, in_doubted);
        if (g->doubted_until_ms > now_ms) {
            return;
        }
        g->since = max_u64(g->since, revision);
        list_remove(n);
    }
}
