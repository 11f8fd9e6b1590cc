/* A device's freeze and activity, which relays report outside of the log.
 * views.h has the rule by which they agree. */
#include <stdlib.h>
#include <string.h>

#include "relay/hub/presence/cache_state.h"

static const char *activity_of(const struct away *a)
{
    return a->activity != NULL ? a->activity : "";
}

/* --- ends ----------------------------------------------------------------- */

static void set_endings(struct away *a, uint32_t endings)
{
    if (endings != 0 && a->endings == 0) {
        list_append(&a->device->group->ns->views->endings, &a->in_endings);
    } else if (endings == 0 && a->endings != 0) {
        list_remove(&a->in_endings);
    }
    a->endings = (uint8_t)endings;
}

void presence_end(struct cached_device *d, enum ending what)
{
    struct away *a = d->away;
    ASSERT(what != ENDING_KNOWN);
    if (what == ENDING_FREEZE ? a->frozen : a->activity != NULL) {
        set_endings(a, a->endings | what);
    }
}

void presence_expire(struct cached_device *d, uint64_t now_ms)
{
    if (d->away->list == AWAY_GONE && d->away->until_ms <= now_ms) {
        presence_end(d, ENDING_ACTIVITY);
    }
}

static struct presence known_of(const struct away *a)
{
    const bool ends = (a->endings & ENDING_ACTIVITY) != 0;
    return (struct presence){
        .device = a->device->name,
        .number = a->number,
        .frozen = a->frozen && (a->endings & ENDING_FREEZE) == 0,
        .activity = a->activity_order.number == 0 ? NULL
                    : ends                        ? ""
                                                  : activity_of(a),
        .activity_order = a->activity_order,
        .activity_stamp = a->activity_stamp,
    };
}

bool group_cache_next_ending(struct group_cache *v,
                             struct cached_group **out_group,
                             struct presence *out)
{
    struct list_node *first = list_first(&v->endings);
    if (first == NULL) {
        return false;
    }
    struct away *a = LIST_OWNER(first, struct away, in_endings);
    *out_group = a->device->group;
    *out = known_of(a);
    set_endings(a, 0);
    return true;
}

bool group_next_presence(const struct cached_group *g, uint64_t *cursor,
                         struct presence *out)
{
    const struct cached_device *d =
        (const struct cached_device *)(uintptr_t)*cursor;
    d = d == NULL ? g->devices : d->next;
    while (d != NULL && (d->away == NULL || d->away->number == 0)) {
        d = d->next;
    }
    if (d == NULL) {
        return false;
    }
    *cursor = (uint64_t)(uintptr_t)d;
    *out = known_of(d->away);
    return true;
}

/* --- presences that arrive ------------------------------------------------ */

static void set_activity(struct cached_device *d, const char *activity)
{
    struct away *a = d->away;
    if (strcmp(activity_of(a), activity) == 0) {
        return;
    }
    free(a->activity);
    a->activity = NULL;
    size_t n = strlen(activity) + 1;
    if (n > 1) {
        a->activity = group_cache_alloc(n);
        memcpy(a->activity, activity, n);
    }
    device_changed(d, PB__DEVICE_FIELD__DEVICE_ACTIVITY, 0);
}

/* Marks the device's sessions at the reporting relay as lost, or as found. */
static void set_lost(struct cached_device *d, const struct presence *p)
{
    for (struct cached_session *s = d->sessions; s != NULL; s = s->next) {
        if (s->caps.attached && s->lease == p->lease) {
            session_tally(s, -1);
            s->lost = p->gone;
            session_tally(s, 1);
        }
    }
}

/* An activity has its own order, because a relay also repeats it with each
 * later presence. One from an older relay has only the presence's number. */
static struct activity_order order_of(const struct away *a,
                                      const struct presence *p)
{
    const struct activity_order known = a->activity_order;
    if (p->activity_order.number != 0 || p->number < a->number) {
        return p->activity_order;
    }
    return p->number == a->number && known.number != 0
               ? known
               : (struct activity_order){known.since,
                                         max_u64(known.number + 1, p->number)};
}

static bool stamps_decide(const struct away *a, const struct presence *p)
{
    const struct activity_stamp told = p->activity_stamp;
    return told.writer != 0 && told.writer == a->activity_stamp.writer &&
           told.sequence != a->activity_stamp.sequence;
}

static bool replaces(const struct away *a, struct activity_order told,
                     const struct presence *p)
{
    const struct activity_order known = a->activity_order;
    if (stamps_decide(a, p)) {
        return p->activity_stamp.sequence > a->activity_stamp.sequence;
    }
    if (told.since != known.since || told.number != known.number) {
        return activity_is_before(known, told);
    }
    /* The empty text, which is the end, comes first. */
    return strcmp(p->activity, activity_of(a)) < 0;
}

/* An activity that wins by its stamp moves above the loser. So orders never
 * fall, and relays agree also about the activities of other writers. Returns
 * true if it moved. */
static bool lift(struct activity_order *winner, struct activity_order loser)
{
    if (activity_is_before(loser, *winner)) {
        return false;
    }
    *winner = (struct activity_order){loser.since, loser.number + 1};
    return true;
}

/* False: the sender lacks the device's activity, or its order. */
static bool take_activity(struct cached_device *d, const struct presence *p)
{
    struct away *a = d->away;
    struct activity_order told = order_of(a, p);
    const bool by_stamp = stamps_decide(a, p);
    if (!replaces(a, told, p)) {
        const bool lifted = by_stamp && lift(&a->activity_order, told);
        return !lifted && (p->activity[0] == '\0' ||
                           strcmp(p->activity, activity_of(a)) == 0);
    }
    const bool lifted = by_stamp && lift(&told, a->activity_order);
    if (a->activity_order.number == 0 &&
        d->presence != PB__PRESENCE__PRESENCE_OFFLINE) {
        /* A client may have brought an earlier one from another relay. */
        device_changed(d, PB__DEVICE_FIELD__DEVICE_ACTIVITY, 0);
    }
    a->activity_order = told;
    a->activity_stamp = p->activity_stamp;
    if (p->activity[0] != '\0') {
        set_endings(a, a->endings & ~(uint32_t)ENDING_ACTIVITY);
    }
    /* The device has no session yet: keep its activity for one grace period. */
    if (a->list == AWAY_GONE && p->activity[0] != '\0') {
        away_leave(d);
    }
    set_activity(d, p->activity);
    return !lifted;
}

/* False: it reports a freeze that is over. */
static bool take_freeze(struct away *a, const struct presence *p)
{
    const bool frozen = p->frozen && !p->gone;
    if (p->number > a->number) {
        a->number = p->number;
        a->frozen = frozen;
        set_endings(a, a->endings & ~(uint32_t)ENDING_FREEZE);
    } else if (p->number == a->number) {
        a->frozen = a->frozen && frozen;
    }
    return !frozen || a->frozen;
}

void group_presence(struct group_cache *v, struct cached_group *g,
                    const struct presence *p, uint64_t now_ms)
{
    (void)v;
    struct cached_device *d = device_need(g, p->device);
    struct away *a = device_away(d);
    presence_expire(d, now_ms);
    const bool activity_holds = p->activity == NULL || take_activity(d, p);
    const bool freeze_holds = take_freeze(a, p);
    if (!activity_holds || !freeze_holds) {
        /* The sender may also have told a relay that has dropped this row. */
        set_endings(a, a->endings | ENDING_KNOWN);
    }
    if (p->number == a->number) {
        set_lost(d, p);
        if (p->gone && d->attached_n == 0) {
            /* Report it even if we didn't know the device: clients from other
             * relays may. */
            device_changed(d, PB__DEVICE_FIELD__DEVICE_PRESENCE, 0);
            device_offline(d, now_ms);
        }
    }
    device_place(d, 0, now_ms);
}

uint64_t group_presence_number(const struct cached_group *g, const char *device)
{
    const struct cached_device *d = device_find(g, device);
    return d == NULL || d->away == NULL ? 0 : d->away->number;
}

struct activity_order group_activity_order(const struct cached_group *g,
                                           const char *device)
{
    const struct cached_device *d = device_find(g, device);
    return d == NULL || d->away == NULL ? (struct activity_order){0}
                                        : d->away->activity_order;
}

bool group_activity_has(const struct cached_group *g, const char *device,
                        struct activity_stamp stamp)
{
    const struct cached_device *d = device_find(g, device);
    return stamp.writer != 0 && d != NULL && d->away != NULL &&
           d->away->activity_stamp.writer == stamp.writer &&
           d->away->activity_stamp.sequence == stamp.sequence;
}
