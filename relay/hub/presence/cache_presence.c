/* Decides the presence of each device in the group cache: whether Views show it
 * as ACTIVE, AWAY, FROZEN or OFFLINE, and with which activity.
 *
 * Three inputs count: the device's sessions (device_update_presence), the time
 * (group_cache_tick), and the reports of relays (group_presence). Reports may
 * come late, twice or out of order. struct presence in group_cache.h has the
 * rule by which all relays still agree.
 *
 * An *ending* is a report that this cache wants sent to all relays: a freeze or
 * activity is over, or another relay needs a correction. A *tombstone* is the
 * entry of an OFFLINE device without sessions. hub_presence.c explains an
 * activity's *order* and *stamp* with an example. */
#include <stdlib.h>
#include <string.h>

#include "relay/hub/presence/cache_state.h"

static const char *activity_of(const struct device_status *status)
{
    return status->activity != NULL ? status->activity : "";
}

/* --- ends ----------------------------------------------------------------- */

/* Keeps the status in the cache's list exactly while it has endings. */
static void set_endings(struct device_status *status, uint32_t endings)
{
    if (endings != 0 && status->endings == 0) {
        list_append(&status->device->group->ns->cache->endings,
                    &status->in_endings);
    } else if (endings == 0 && status->endings != 0) {
        list_remove(&status->in_endings);
    }
    status->endings = (uint8_t)endings;
}

/* Queues the end of the device's freeze or activity, if it has any. The hub
 * fetches the end, shares it, and passes it back to group_presence(). */
static void presence_end(struct cached_device *d, enum ending what)
{
    struct device_status *status = d->status;
    ASSERT(what != ENDING_CORRECTION);
    if (what == ENDING_FREEZE ? status->frozen : status->activity != NULL) {
        set_endings(status, status->endings | what);
    }
}

/* An activity can arrive before its device's first session. This ends an
 * activity that has waited a whole grace period in vain. */
static void presence_expire(struct cached_device *d, uint64_t now_ms)
{
    if (d->status->absence == ABSENCE_TOMBSTONE &&
        d->status->until_ms <= now_ms) {
        presence_end(d, ENDING_ACTIVITY);
    }
}

/* Returns what this relay knows of the device, with its queued endings applied.
 * The activity is NULL if none was ever reported, empty if its end is queued,
 * and otherwise the stored text. */
static struct presence presence_of(const struct device_status *status)
{
    const bool ends = (status->endings & ENDING_ACTIVITY) != 0;
    return (struct presence){
        .device = status->device->name,
        .number = status->number,
        .frozen = status->frozen && (status->endings & ENDING_FREEZE) == 0,
        .activity = status->activity_order.number == 0 ? NULL
                    : ends                             ? ""
                                                       : activity_of(status),
        .activity_order = status->activity_order,
        .activity_stamp = status->activity_stamp,
    };
}

bool group_cache_next_ending(struct group_cache *cache,
                             struct cached_group **out_group,
                             struct presence *out)
{
    struct list_node *first = list_first(&cache->endings);
    if (first == NULL) {
        return false;
    }
    struct device_status *status =
        LIST_OWNER(first, struct device_status, in_endings);
    *out_group = status->device->group;
    *out = presence_of(status);
    set_endings(status, 0);
    return true;
}

/* The cursor is the address of the device that the last call returned. */
bool group_next_presence(const struct cached_group *g, uint64_t *cursor,
                         struct presence *out)
{
    const struct cached_device *d =
        (const struct cached_device *)(uintptr_t)*cursor;
    d = d == NULL ? g->devices : d->next;
    while (d != NULL && (d->status == NULL || d->status->number == 0)) {
        d = d->next;
    }
    if (d == NULL) {
        return false;
    }
    *cursor = (uint64_t)(uintptr_t)d;
    *out = presence_of(d->status);
    return true;
}

/* --- the state that Views show -------------------------------------------- */

/* Clients have dropped an OFFLINE device, so they need all its fields when it
 * returns. Here and in device_changed(), revision 0 means that the change isn't
 * from the cluster's log. */
static void set_presence(struct cached_device *d, Pb__Presence presence,
                         uint64_t revision)
{
    if (d->presence == presence) {
        return;
    }
    bool unknown = d->presence == PB__PRESENCE__PRESENCE_OFFLINE;
    d->presence = (uint8_t)presence;
    device_changed(d, unknown ? DEVICE_ALL : PB__DEVICE_FIELD__DEVICE_PRESENCE,
                   revision);
}

/* Removes a device without attached sessions from the Views. */
static void device_offline(struct cached_device *d, uint64_t now_ms)
{
    ASSERT(d->attached_n == 0);
    struct device_status *status = device_status_get(d);
    presence_end(d, ENDING_FREEZE);
    status->frozen = false;
    if (d->presence != PB__PRESENCE__PRESENCE_OFFLINE) {
        presence_end(d, ENDING_ACTIVITY);
    }
    set_presence(d, PB__PRESENCE__PRESENCE_OFFLINE, 0);
    if (d->sessions_n == 0) {
        absence_begin(d, ABSENCE_TOMBSTONE, now_ms);
    } else {
        absence_end(d);
    }
}

/* Chooses the kind of absence for a device without attached sessions. A grace
 * period that has begun isn't restarted. */
static void update_absent(struct cached_device *d, uint64_t revision,
                          uint64_t now_ms)
{
    struct device_status *status = device_status_get(d);
    /* A group at its limit takes no further frozen device. */
    if (status->absence != ABSENCE_FROZEN &&
        d->group->frozen_n >= d->group->ns->cache->options.frozen_max) {
        presence_end(d, ENDING_FREEZE);
        status->frozen = false;
    }
    if (status->frozen) {
        set_presence(d, PB__PRESENCE__PRESENCE_FROZEN, revision);
        absence_begin(d, ABSENCE_FROZEN, now_ms);
    } else if (d->presence == PB__PRESENCE__PRESENCE_OFFLINE) {
        device_offline(d, now_ms);
    } else {
        if (d->presence == PB__PRESENCE__PRESENCE_FROZEN) {
            set_presence(d, PB__PRESENCE__PRESENCE_AWAY, revision);
        }
        if (status->absence != ABSENCE_DETACHED &&
            status->absence != ABSENCE_CLOSED) {
            absence_begin(
                d, d->sessions_n == 0 ? ABSENCE_CLOSED : ABSENCE_DETACHED,
                now_ms);
        }
    }
}

void device_attached(struct cached_device *d, uint64_t now_ms)
{
    if (d->status != NULL) {
        presence_end(d, ENDING_FREEZE);
        presence_expire(d, now_ms);
    }
}

void group_end_freeze(struct cached_group *g, const char *device)
{
    struct cached_device *d = device_find(g, device);
    if (d != NULL && d->status != NULL) {
        presence_end(d, ENDING_FREEZE);
    }
}

void device_update_presence(struct cached_device *d, uint64_t revision,
                            uint64_t now_ms)
{
    if (d->attached_n == 0) {
        update_absent(d, revision, now_ms);
        return;
    }
    set_presence(d,
                 d->active_n > 0 ? PB__PRESENCE__PRESENCE_ACTIVE
                                 : PB__PRESENCE__PRESENCE_AWAY,
                 revision);
    absence_end(d);
    struct device_status *status = d->status;
    if (status != NULL && status->number == 0 && status->activity == NULL &&
        status->endings == 0) {
        free(status);
        d->status = NULL;
    }
}

void tombstones_trim(struct group_cache *cache, uint64_t now_ms)
{
    struct absence_queue *tombstones = &cache->absent[ABSENCE_TOMBSTONE];
    while (tombstones->first != NULL && tombstones->first->until_ms <= now_ms) {
        struct cached_device *d = tombstones->first->device;
        presence_expire(d, now_ms);
        if (d->mask != 0 || d->status->endings != 0 ||
            tombstones->n <= cache->options.gone_max) {
            return; /* its removal isn't sent yet, or the limit allows it */
        }
        /* Without the tombstone, only the group's whole state tells a returning
         * client that the device is gone. */
        whole_only_begin(d->group, now_ms);
        device_drop(d);
    }
}

uint64_t group_cache_tick(struct group_cache *cache, uint64_t now_ms)
{
    uint64_t next_ms = UINT64_MAX;
    for (int absence = ABSENCE_DETACHED; absence <= ABSENCE_FROZEN; absence++) {
        struct absence_queue *q = &cache->absent[absence];
        while (q->first != NULL && q->first->until_ms <= now_ms) {
            device_offline(q->first->device, now_ms);
        }
        if (q->first != NULL) {
            next_ms = min_u64(next_ms, q->first->until_ms);
        }
    }
    tombstones_trim(cache, now_ms);
    return next_ms;
}

/* --- presences that arrive ------------------------------------------------ */

static void set_activity(struct cached_device *d, const char *activity)
{
    struct device_status *status = d->status;
    if (strcmp(activity_of(status), activity) == 0) {
        return;
    }
    free(status->activity);
    status->activity = NULL;
    size_t n = strlen(activity) + 1;
    if (n > 1) {
        status->activity = group_cache_alloc(n);
        memcpy(status->activity, activity, n);
    }
    device_changed(d, PB__DEVICE_FIELD__DEVICE_ACTIVITY, 0);
}

/* A relay speaks only for its own sessions: the device may have moved to
 * another relay. */
static void mark_sessions_gone(struct cached_device *d,
                               const struct presence *p)
{
    for (struct cached_session *s = d->sessions; s != NULL; s = s->next) {
        if (s->caps.attached && s->lease == p->lease) {
            session_tally(s, -1);
            s->reported_gone = p->gone;
            session_tally(s, 1);
        }
    }
}

/* Returns the order of the reported activity. An activity has its own order,
 * because a relay repeats the activity with each later presence. A relay of an
 * older release sends no order, so one is derived from the presence's number.
 * An older presence keeps order 0 and loses, a repeated presence gets the known
 * order, and a newer presence gets a higher order. */
static struct activity_order order_of(const struct device_status *status,
                                      const struct presence *p)
{
    const struct activity_order known = status->activity_order;
    if (p->activity_order.number != 0 || p->number < status->number) {
        return p->activity_order;
    }
    return p->number == status->number && known.number != 0
               ? known
               : (struct activity_order){known.since,
                                         max_u64(known.number + 1, p->number)};
}

/* True if the known and the reported activity come from different frames of one
 * client, which has numbered them itself. */
static bool stamps_decide(const struct device_status *status,
                          const struct presence *p)
{
    const struct activity_stamp reported = p->activity_stamp;
    return reported.writer != 0 &&
           reported.writer == status->activity_stamp.writer &&
           reported.sequence != status->activity_stamp.sequence;
}

/* True if the reported activity wins against the known activity. */
static bool replaces(const struct device_status *status,
                     struct activity_order reported, const struct presence *p)
{
    const struct activity_order known = status->activity_order;
    if (stamps_decide(status, p)) {
        return p->activity_stamp.sequence > status->activity_stamp.sequence;
    }
    if (reported.since != known.since || reported.number != known.number) {
        return activity_is_before(known, reported);
    }
    /* The texts break a tie alike at all relays. The empty text, which ends an
     * activity, wins against any other. */
    return strcmp(p->activity, activity_of(status)) < 0;
}

/* Raises the order of an activity that won by its stamp above the loser's
 * order. So orders never fall, and relays also agree about the activities of
 * other clients. For example, a winner with (10, 7) against a loser with (12,
 * 5) gets (12, 6). Returns true if the order has changed. */
static bool lift(struct activity_order *winner, struct activity_order loser)
{
    if (activity_is_before(loser, *winner)) {
        return false;
    }
    *winner = (struct activity_order){loser.since, loser.number + 1};
    return true;
}

/* Merges the reported activity. Returns false if the sender needs a correction,
 * because it lacks the winning activity or its order. */
static bool take_activity(struct cached_device *d, const struct presence *p)
{
    struct device_status *status = d->status;
    struct activity_order reported = order_of(status, p);
    const bool by_stamp = stamps_decide(status, p);
    if (!replaces(status, reported, p)) {
        const bool lifted = by_stamp && lift(&status->activity_order, reported);
        return !lifted && (p->activity[0] == '\0' ||
                           strcmp(p->activity, activity_of(status)) == 0);
    }
    const bool lifted = by_stamp && lift(&reported, status->activity_order);
    if (status->activity_order.number == 0 &&
        d->presence != PB__PRESENCE__PRESENCE_OFFLINE) {
        /* Send even an empty activity: a client may still show an earlier
         * activity from another relay. */
        device_changed(d, PB__DEVICE_FIELD__DEVICE_ACTIVITY, 0);
    }
    status->activity_order = reported;
    status->activity_stamp = p->activity_stamp;
    if (p->activity[0] != '\0') {
        set_endings(status, status->endings & ~(uint32_t)ENDING_ACTIVITY);
    }
    /* The device has no session yet: keep its activity for one grace period.
     * group_presence() makes it a tombstone again, with a new deadline. */
    if (status->absence == ABSENCE_TOMBSTONE && p->activity[0] != '\0') {
        absence_end(d);
    }
    set_activity(d, p->activity);
    return !lifted;
}

/* Merges the reported number and freeze. Returns false if the sender needs a
 * correction, because it reports a freeze that is over. */
static bool take_freeze(struct device_status *status, const struct presence *p)
{
    const bool frozen = p->frozen && !p->gone;
    if (p->number > status->number) {
        status->number = p->number;
        status->frozen = frozen;
        set_endings(status, status->endings & ~(uint32_t)ENDING_FREEZE);
    } else if (p->number == status->number) {
        status->frozen = status->frozen && frozen;
    }
    return !frozen || status->frozen;
}

void group_presence(struct group_cache *cache, struct cached_group *g,
                    const struct presence *p, uint64_t now_ms)
{
    (void)cache;
    struct cached_device *d = device_ensure(g, p->device);
    struct device_status *status = device_status_get(d);
    presence_expire(d, now_ms);
    const bool activity_agrees = p->activity == NULL || take_activity(d, p);
    const bool freeze_agrees = take_freeze(status, p);
    if (!activity_agrees || !freeze_agrees) {
        /* The correction goes to all relays. The outdated report may also have
         * reached a relay that has dropped this row, and so believes it. */
        set_endings(status, status->endings | ENDING_CORRECTION);
    }
    /* take_freeze() has stored the highest number, so this skips only an
     * outdated report. */
    if (p->number == status->number) {
        mark_sessions_gone(d, p);
        if (p->gone && d->attached_n == 0) {
            /* Send OFFLINE even if this cache never showed the device: clients
             * that came from other relays may show it. */
            device_changed(d, PB__DEVICE_FIELD__DEVICE_PRESENCE, 0);
            device_offline(d, now_ms);
        }
    }
    device_update_presence(d, 0, now_ms);
}

void group_missed_presence(struct cached_group *g, uint64_t now_ms)
{
    whole_only_begin(g, now_ms);
}

/* --- queries -------------------------------------------------------------- */

uint64_t group_presence_number(const struct cached_group *g, const char *device)
{
    const struct cached_device *d = device_find(g, device);
    return d == NULL || d->status == NULL ? 0 : d->status->number;
}

struct activity_order group_activity_order(const struct cached_group *g,
                                           const char *device)
{
    const struct cached_device *d = device_find(g, device);
    return d == NULL || d->status == NULL ? (struct activity_order){0}
                                          : d->status->activity_order;
}

bool group_activity_has(const struct cached_group *g, const char *device,
                        struct activity_stamp stamp)
{
    const struct cached_device *d = device_find(g, device);
    return stamp.writer != 0 && d != NULL && d->status != NULL &&
           d->status->activity_stamp.writer == stamp.writer &&
           d->status->activity_stamp.sequence == stamp.sequence;
}
