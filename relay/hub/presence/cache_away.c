#include <stdlib.h>

#include "relay/hub/presence/cache_state.h"

struct away *device_away(struct cached_device *d)
{
    if (d->away == NULL) {
        d->away = group_cache_alloc(sizeof *d->away);
        d->away->device = d;
    }
    return d->away;
}

void away_leave(struct cached_device *d)
{
    struct away *a = d->away;
    if (a == NULL || a->list == AWAY_NONE) {
        return;
    }
    struct away_queue *q = &d->group->ns->views->away[a->list];
    d->group->frozen_n -= a->list == AWAY_FROZEN;
    *(a->before != NULL ? &a->before->next : &q->first) = a->next;
    *(a->next != NULL ? &a->next->before : &q->last) = a->before;
    a->next = NULL;
    a->before = NULL;
    a->list = AWAY_NONE;
    ASSERT(q->n > 0);
    q->n--;
}

/* Appends the device: all entries of a list have the same duration, so the
 * newest is due last. */
static void enter(struct cached_device *d, enum away_list list, uint64_t now_ms)
{
    struct group_cache *v = d->group->ns->views;
    struct away *a = device_away(d);
    if (a->list == list) {
        return;
    }
    away_leave(d);
    struct away_queue *q = &v->away[list];
    d->group->frozen_n += list == AWAY_FROZEN;
    a->list = (uint8_t)list;
    const uint32_t grace_ms = list == AWAY_CLOSED ? v->options.close_grace_ms
                                                  : v->options.leave_grace_ms;
    a->until_ms =
        now_ms + (list == AWAY_FROZEN ? v->options.frozen_ms : grace_ms);
    a->before = q->last;
    *(q->last != NULL ? &q->last->next : &q->first) = a;
    q->last = a;
    q->n++;
}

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

void device_offline(struct cached_device *d, uint64_t now_ms)
{
    ASSERT(d->attached_n == 0);
    struct away *a = device_away(d);
    presence_end(d, ENDING_FREEZE);
    a->frozen = false;
    if (d->presence != PB__PRESENCE__PRESENCE_OFFLINE) {
        presence_end(d, ENDING_ACTIVITY);
    }
    set_presence(d, PB__PRESENCE__PRESENCE_OFFLINE, 0);
    if (d->sessions_n == 0) {
        enter(d, AWAY_GONE, now_ms);
    } else {
        away_leave(d);
    }
}

static void place_away(struct cached_device *d, uint64_t revision,
                       uint64_t now_ms)
{
    struct away *a = device_away(d);
    if (a->list != AWAY_FROZEN &&
        d->group->frozen_n >= d->group->ns->views->options.frozen_max) {
        presence_end(d, ENDING_FREEZE);
        a->frozen = false;
    }
    if (a->frozen) {
        set_presence(d, PB__PRESENCE__PRESENCE_FROZEN, revision);
        enter(d, AWAY_FROZEN, now_ms);
    } else if (d->presence == PB__PRESENCE__PRESENCE_OFFLINE) {
        device_offline(d, now_ms);
    } else {
        if (d->presence == PB__PRESENCE__PRESENCE_FROZEN) {
            set_presence(d, PB__PRESENCE__PRESENCE_AWAY, revision);
        }
        if (a->list != AWAY_LEAVING && a->list != AWAY_CLOSED) {
            enter(d, d->sessions_n == 0 ? AWAY_CLOSED : AWAY_LEAVING, now_ms);
        }
    }
}

void away_wake(struct cached_device *d, uint64_t now_ms)
{
    if (d->away != NULL) {
        presence_end(d, ENDING_FREEZE);
        presence_expire(d, now_ms);
    }
}

void device_place(struct cached_device *d, uint64_t revision, uint64_t now_ms)
{
    if (d->attached_n == 0) {
        place_away(d, revision, now_ms);
        return;
    }
    set_presence(d,
                 d->active_n > 0 ? PB__PRESENCE__PRESENCE_ACTIVE
                                 : PB__PRESENCE__PRESENCE_AWAY,
                 revision);
    away_leave(d);
    struct away *a = d->away;
    if (a != NULL && a->number == 0 && a->activity == NULL && a->endings == 0) {
        free(a);
        d->away = NULL;
    }
}

void away_forget(struct group_cache *v, uint64_t now_ms)
{
    struct away_queue *gone = &v->away[AWAY_GONE];
    while (gone->first != NULL && gone->first->until_ms <= now_ms) {
        struct cached_device *d = gone->first->device;
        presence_expire(d, now_ms);
        if (d->mask != 0 || d->away->endings != 0 ||
            gone->n <= v->options.gone_max) {
            return; /* not sent yet, or still needed */
        }
        group_doubt(d->group, now_ms);
        device_drop(d);
    }
}

void group_erase(struct cached_group *g, uint64_t revision)
{
    struct cached_device *next = NULL;
    for (struct cached_device *d = g->devices; d != NULL; d = next) {
        next = d->next;
        if (d->sessions_n == 0) {
            device_drop(d);
        }
    }
    past_clear(g);
    g->since = revision;
    g->lost = revision;
    if (!g->unsent.leader && g->unsent.devices_n == 0) {
        group_unqueue(g);
    }
}

void group_cache_erase(struct group_cache *v, const char *namespace_name,
                       uint64_t revision)
{
    struct list *groups = &namespace_need(v, namespace_name)->groups;
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(groups); n != NULL; n = next) {
        next = list_after(groups, n);
        group_erase(LIST_OWNER(n, struct cached_group, in_namespace), revision);
    }
}

uint64_t away_tick(struct group_cache *v, uint64_t now_ms)
{
    uint64_t next_ms = UINT64_MAX;
    for (int list = AWAY_LEAVING; list <= AWAY_FROZEN; list++) {
        struct away_queue *q = &v->away[list];
        while (q->first != NULL && q->first->until_ms <= now_ms) {
            device_offline(q->first->device, now_ms);
        }
        if (q->first != NULL) {
            next_ms = min_u64(next_ms, q->first->until_ms);
        }
    }
    away_forget(v, now_ms);
    return next_ms;
}
