#include "relay/hub/presence/cache_state.h"

static void check_device(const struct group_cache *v,
                         const struct cached_device *d)
{
    uint32_t sessions_n = 0;
    uint32_t attached_n = 0;
    uint32_t active_n = 0;
    const struct cached_session *before = NULL;
    for (const struct cached_session *s = d->sessions; s != NULL; s = s->next) {
        ASSERT(s->device == d);
        ASSERT(s->before == before);
        ASSERT(session_find(v, s->id) == s);
        bool hidden =
            (s->caps.known & (1u << BATON_VISIBLE)) != 0 && !s->caps.visible;
        sessions_n++;
        attached_n += s->caps.attached && !s->lost;
        active_n += s->caps.attached && !s->lost && !hidden;
        before = s;
    }
    ASSERT(sessions_n == d->sessions_n);
    ASSERT(attached_n == d->attached_n);
    ASSERT(active_n == d->active_n);
    ASSERT(device_find(d->group, d->name) == d);
    ASSERT_IMPLIES(d->attached_n > 0,
                   d->away == NULL || d->away->list == AWAY_NONE);
    ASSERT_IMPLIES(d->attached_n > 0,
                   d->presence == (active_n > 0 ? PB__PRESENCE__PRESENCE_ACTIVE
                                                : PB__PRESENCE__PRESENCE_AWAY));
    bool offline = d->presence == PB__PRESENCE__PRESENCE_OFFLINE;
    if (d->away != NULL) {
        ASSERT(d->away->device == d);
        ASSERT(list_is_in(&d->away->in_endings) == (d->away->endings != 0));
        ASSERT((d->away->list == AWAY_GONE) == (offline && sessions_n == 0));
        ASSERT((d->away->list == AWAY_FROZEN) ==
               (d->presence == PB__PRESENCE__PRESENCE_FROZEN));
    }
}

/* The state may name a device before its sessions arrive. */
static bool is_expected(const struct cached_device *d)
{
    return !group_ready(d->group) && d->sessions_n == 0 && d->away == NULL;
}

static void check_group(const struct group_cache *v,
                        const struct cached_group *g)
{
    uint32_t sessions_n = 0;
    uint32_t masks_n = 0;
    uint32_t frozen_n = 0;
    const struct cached_device *before = NULL;
    for (const struct cached_device *d = g->devices; d != NULL; d = d->next) {
        ASSERT(d->group == g);
        ASSERT(d->before == before);
        if (!is_expected(d)) {
            check_device(v, d);
        }
        sessions_n += d->sessions_n;
        masks_n += d->mask != 0;
        frozen_n += d->away != NULL && d->away->list == AWAY_FROZEN;
        before = d;
    }
    ASSERT(sessions_n == g->sessions_n);
    ASSERT(frozen_n == g->frozen_n && frozen_n <= v->options.frozen_max);
    ASSERT(masks_n == g->unsent.devices_n);
    ASSERT(group_find(g->ns, g->name) == g);
    const struct unsent *u = &g->unsent;
    const bool queued = list_is_in(&u->in_changed);
    ASSERT(g->holds > 0);
    ASSERT_IMPLIES(queued, group_ready(g));
    ASSERT_IMPLIES(queued, u->leader || u->devices_n > 0);
    ASSERT_IMPLIES(u->leader, queued);
    ASSERT_IMPLIES(u->devices_n > 0, queued || u->paused);
    if (group_ready(g) && !g->ns->open) {
        ASSERT_IMPLIES(g->holder.session != 0,
                       session_find(v, g->holder.session) != NULL);
    }
}

static void check_past(const struct cached_group *g)
{
    for (const struct past *p = g->past; p != NULL; p = p->before) {
        ASSERT(p->group == g);
        ASSERT_IMPLIES(p->before != NULL, p->before->epoch < p->epoch);
        ASSERT(list_is_in(&p->in_past));
    }
}

static void check_away(const struct group_cache *v)
{
    for (int list = AWAY_LEAVING; list < AWAY_LISTS; list++) {
        uint32_t n = 0;
        uint64_t until_ms = 0;
        for (const struct away *a = v->away[list].first; a != NULL;
             a = a->next) {
            ASSERT(a->list == list);
            ASSERT(a->device->attached_n == 0);
            ASSERT(a->until_ms >= until_ms);
            until_ms = a->until_ms;
            n++;
        }
        ASSERT(n == v->away[list].n);
    }
}

void group_cache_check(const struct group_cache *v)
{
    uint32_t groups_n = 0;
    uint64_t sessions_n = 0;
    for (struct namespace_view *ns = v->namespaces; ns != NULL; ns = ns->next) {
        for (struct list_node *n = list_first(&ns->groups); n != NULL;
             n = list_after(&ns->groups, n)) {
            const struct cached_group *g =
                LIST_OWNER(n, struct cached_group, in_namespace);
            ASSERT(g->ns == ns);
            check_group(v, g);
            check_past(g);
            sessions_n += g->sessions_n;
            groups_n++;
        }
    }
    ASSERT(groups_n == rows_in(v->groups));
    ASSERT(sessions_n == rows_in(v->sessions));
    ASSERT(v->features_n == rows_in(v->features));
    uint32_t past_n = 0;
    for (const struct list_node *n = v->past.head.next; n != &v->past.head;
         n = n->next) {
        past_n++;
    }
    ASSERT(past_n == v->past_n && past_n <= v->options.past_max);
    check_away(v);
}
