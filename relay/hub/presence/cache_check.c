/* Asserts the invariants of the group cache (cache_state.h), for tests. It
 * walks all *rows* (the structs for groups, devices and sessions), recomputes
 * each stored count, and checks that the maps and lists agree with the rows. */
#include "relay/hub/presence/cache_state.h"

static void check_device(const struct group_cache *cache,
                         const struct cached_device *d)
{
    uint32_t sessions_n = 0;
    uint32_t attached_n = 0;
    uint32_t active_n = 0;
    const struct cached_session *prev = NULL;
    for (const struct cached_session *s = d->sessions; s != NULL; s = s->next) {
        ASSERT(s->device == d);
        ASSERT(s->prev == prev);
        ASSERT(session_find(cache, s->id) == s);
        bool hidden =
            (s->caps.known & (1u << BATON_VISIBLE)) != 0 && !s->caps.visible;
        sessions_n++;
        attached_n += s->caps.attached && !s->reported_gone;
        active_n += s->caps.attached && !s->reported_gone && !hidden;
        prev = s;
    }
    ASSERT(sessions_n == d->sessions_n);
    ASSERT(attached_n == d->attached_n);
    ASSERT(active_n == d->active_n);
    ASSERT(device_find(d->group, d->name) == d);
    ASSERT_IMPLIES(d->attached_n > 0,
                   d->status == NULL || d->status->absence == ABSENCE_NONE);
    ASSERT_IMPLIES(d->attached_n > 0,
                   d->presence == (active_n > 0 ? PB__PRESENCE__PRESENCE_ACTIVE
                                                : PB__PRESENCE__PRESENCE_AWAY));
    bool offline = d->presence == PB__PRESENCE__PRESENCE_OFFLINE;
    if (d->status != NULL) {
        ASSERT(d->status->device == d);
        ASSERT(list_is_in(&d->status->in_endings) == (d->status->endings != 0));
        ASSERT((d->status->absence == ABSENCE_TOMBSTONE) ==
               (offline && sessions_n == 0));
        ASSERT((d->status->absence == ABSENCE_FROZEN) ==
               (d->presence == PB__PRESENCE__PRESENCE_FROZEN));
    }
}

/* While a group loads, the watch may name a device's holder before the device's
 * sessions arrive. Returns true for such a device, whose sessions are still
 * expected. The invariants don't hold for it yet. */
static bool is_expected(const struct cached_device *d)
{
    return !group_ready(d->group) && d->sessions_n == 0 && d->status == NULL;
}

static void check_group(const struct group_cache *cache,
                        const struct cached_group *g)
{
    uint32_t sessions_n = 0;
    uint32_t masks_n = 0;
    uint32_t frozen_n = 0;
    const struct cached_device *prev = NULL;
    for (const struct cached_device *d = g->devices; d != NULL; d = d->next) {
        ASSERT(d->group == g);
        ASSERT(d->prev == prev);
        if (!is_expected(d)) {
            check_device(cache, d);
        }
        sessions_n += d->sessions_n;
        masks_n += d->mask != 0;
        frozen_n += d->status != NULL && d->status->absence == ABSENCE_FROZEN;
        prev = d;
    }
    ASSERT(sessions_n == g->sessions_n);
    ASSERT(frozen_n == g->frozen_n && frozen_n <= cache->options.frozen_max);
    /* A device's mask names its changed fields that clients haven't got yet. */
    ASSERT(masks_n == g->unsent.devices_n);
    ASSERT(group_find(g->ns, g->name) == g);
    const struct unsent *u = &g->unsent;
    const bool queued = list_is_in(&u->in_changed);
    ASSERT(g->refs > 0);
    ASSERT_IMPLIES(queued, group_ready(g));
    ASSERT_IMPLIES(queued, u->leader || u->devices_n > 0 ||
                               roles_first_unsent(g) != NULL);
    ASSERT_IMPLIES(roles_first_unsent(g) != NULL, queued);
    ASSERT_IMPLIES(u->leader, queued);
    ASSERT_IMPLIES(u->devices_n > 0, queued || u->paused);
    if (group_ready(g) && !g->ns->mid_revision) {
        ASSERT_IMPLIES(g->holder.session != 0,
                       session_find(cache, g->holder.session) != NULL);
    }
}

/* The group's former leaders are listed newest first. */
static void check_past(const struct cached_group *g)
{
    for (const struct past_holder *p = g->past; p != NULL; p = p->older) {
        ASSERT(p->group == g);
        ASSERT_IMPLIES(p->older != NULL, p->older->epoch < p->epoch);
        ASSERT_IMPLIES(!g->unsent.leader &&
                           p->epoch <= g->unsent.holders_sent_to,
                       list_is_in(&p->in_past));
    }
}

static void check_absences(const struct group_cache *cache)
{
    for (int absence = ABSENCE_DETACHED; absence < ABSENCE_KINDS; absence++) {
        uint32_t n = 0;
        uint64_t until_ms = 0;
        for (const struct device_status *status = cache->absent[absence].first;
             status != NULL; status = status->next) {
            ASSERT(status->absence == absence);
            ASSERT(status->device->attached_n == 0);
            ASSERT(status->until_ms >= until_ms);
            until_ms = status->until_ms;
            n++;
        }
        ASSERT(n == cache->absent[absence].n);
    }
}

void group_cache_check(const struct group_cache *cache)
{
    uint32_t groups_n = 0;
    uint64_t sessions_n = 0;
    for (struct cached_namespace *ns = cache->namespaces; ns != NULL;
         ns = ns->next) {
        for (struct list_node *n = list_first(&ns->groups); n != NULL;
             n = list_after(&ns->groups, n)) {
            const struct cached_group *g =
                LIST_OWNER(n, struct cached_group, in_namespace);
            ASSERT(g->ns == ns);
            check_group(cache, g);
            check_past(g);
            sessions_n += g->sessions_n;
            groups_n++;
        }
    }
    ASSERT(groups_n == rows_in(cache->groups));
    ASSERT(sessions_n == rows_in(cache->sessions));
    ASSERT(cache->features_n == rows_in(cache->features));
    uint32_t past_n = 0;
    for (const struct list_node *n = cache->past.head.next;
         n != &cache->past.head; n = n->next) {
        past_n++;
    }
    ASSERT(past_n == cache->past_n && past_n <= cache->options.past_max);
    check_absences(cache);
}
