/* Takes the events of the namespaces' watches, and shows a group to its
 * connections once its state is known. */
#include <string.h>

#include "relay/hub/hub_inner.h"
#include "relay/hub/hub_reserve.h"
#include "relay/hub/visits/hub_visit.h"

#define WATCH_RETRY_MS 1000
/* first Views of one step, with the messages that waited for them */
#define SHOWS_MAX 32

/* Goes on with the connections that waited for the cluster's id. */
static void show_more(struct hub *h)
{
    for (uint32_t n = 0; n < SHOWS_MAX && h->unshown != 0;) {
        struct browser_conn *c = h->conns[h->unshown];
        h->unshown = h->unshown < h->ids_n ? h->unshown + 1 : 0;
        if (c != NULL && c->room != NULL && group_ready(c->room->group) &&
            !c->viewed) {
            n += 1 + hub_early_count(c);
            hub_show_room(h, c);
            hub_room_greet(h, c->room);
        }
    }
}

void hub_cluster_done(struct hub *h, const struct pending_call *call,
                      const struct baton_reply *r, const ProtobufCMessage *raw)
{
    const Pb__ClientMessage *m = (const Pb__ClientMessage *)raw;
    if (call->tag != h->cluster_call) {
        return; /* a newer request is pending */
    }
    if (r->status != BATON_OK || m == NULL ||
        m->result_case != PB__CLIENT_MESSAGE__RESULT_STATUS_RESULT) {
        h->cluster_call = hub_call_again(h, call)->tag;
        return;
    }
    const bool other = h->cluster != m->status_result->cluster;
    h->cluster = m->status_result->cluster;
    h->cluster_call = 0;
    views_set_stream(h->views, h->cluster);
    for (hub_conn i = 1; other && i <= h->ids_n; i++) {
        if (h->conns[i] != NULL) {
            h->conns[i]->viewed = false;
        }
    }
    h->unshown = 1;
    show_more(h);
}

/* Events may be missed from now on. When the state is known again, each client
 * gets its group from its own cursor. */
static void hide(struct hub *h, struct hub_room *r)
{
    r->greeted = false;
    for (struct browser_conn *c = r->conns; c != NULL; c = c->room_next) {
        c->viewed = false;
        hub_early_send(h, c);
    }
}

static void hide_all(struct hub *h, struct hub_namespace *s)
{
    s->synced = false;
    for (struct list_node *n = list_first(&s->rooms); n != NULL;
         n = list_after(&s->rooms, n)) {
        hide(h, LIST_OWNER(n, struct hub_room, in_namespace));
    }
}

/* The group's state begins, or is complete. */
static void take_mark(struct hub *h, const struct hub_namespace *s,
                      const Pb__GroupMark *mark)
{
    struct hub_room *r = hub_room_find(h, s->name, mark->group);
    if (r == NULL || group_number(r->group) != mark->number) {
        return;
    }
    if (!group_ready(r->group)) {
        hide(h, r);
        return;
    }
    r->kept_at = group_revision(r->group);
    for (struct browser_conn *c = r->conns; c != NULL; c = c->room_next) {
        hub_show_room(h, c);
        hub_room_greet(h, r);
    }
    hub_admission_changed(h, r, NULL);
}

/* The tabs end, so that none opens a new session under the erased name. */
static void erase(struct hub *h, struct hub_room *r)
{
    hub_room_hold(r);
    for (struct browser_conn *c = r->conns; c != NULL; c = c->room_next) {
        for (struct membership *m = hub_first_member(c); m != NULL;
             m = m->next) {
            hub_admission_expel(h, m->inner, PB__CLOSE_CODE__CLOSE_FORGOTTEN,
                                "the user was erased");
        }
        hub_queue_clear(c);
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_FORGOTTEN,
                       r->shared ? "the room was erased"
                                 : "the user was erased");
        while (c->tabs != NULL) {
            hub_tab_leave(h, c->tabs, (struct bytes){0});
        }
    }
    hub_writes_forget(h, r);
    hub_room_drop(h, r);
}

/* In a shared room, a session also ends with the Forget of its user, which must
 * not end the other members. */
static void erase_member(struct hub *h, const struct hub_room *r,
                         const char *device)
{
    const struct hub_device *d = hub_device_find(h, r, device);
    for (struct browser_conn *c = d == NULL ? NULL : r->conns; c != NULL;
         c = c->room_next) {
        if (c->device == d) {
            hub_admission_expel(h, c, PB__CLOSE_CODE__CLOSE_FORGOTTEN,
                                "the user or the room was erased");
        }
    }
}

/* A group without sessions and data got no event of its own. */
static void erase_namespace(struct hub *h, const struct hub_namespace *s,
                            uint64_t revision)
{
    views_erase(h->views, s->name, revision);
    for (hub_conn i = 1; i <= h->ids_n; i++) {
        const struct browser_conn *c = h->conns[i];
        if (c != NULL && c->room != NULL && c->room->ns == s &&
            c->room->conns == c) {
            erase(h, c->room);
        }
    }
}

/* Disconnected tabs of an erased group make no calls, and end by their timers
 * unless their client returns. */
static void take_event(struct hub *h, const struct hub_namespace *s,
                       const Pb__Event *e)
{
    const bool erased = e->kind == PB__EVENT_KIND__GROUP_FORGOTTEN ||
                        (e->kind == PB__EVENT_KIND__SESSION_CLOSED &&
                         e->cause == PB__CAUSE__CAUSE_FORGOTTEN);
    const bool shared = e->kind == PB__EVENT_KIND__KEY_SET ||
                        e->kind == PB__EVENT_KIND__KEY_DELETED ||
                        e->kind == PB__EVENT_KIND__MESSAGE_KEPT;
    struct hub_room *r =
        erased || shared ? hub_room_find(h, s->name, e->group) : NULL;
    if (e->kind == PB__EVENT_KIND__GROUP_FORGOTTEN) {
        hub_reservations_forget(h, s->name, e->group);
    } else if (e->kind == PB__EVENT_KIND__NAMESPACE_FORGOTTEN) {
        erase_namespace(h, s, e->revision);
    }
    if (r == NULL) {
        return;
    }
    if (r->shared && e->kind == PB__EVENT_KIND__SESSION_CLOSED) {
        erase_member(h, r, e->device);
    } else if (erased) {
        erase(h, r);
    } else if (strncmp(e->text, ROOM_ADMISSION_PREFIX,
                       strlen(ROOM_ADMISSION_PREFIX)) == 0) {
        hub_admission_changed(h, r, e->text);
    } else {
        hub_feed_event(h, r, e);
    }
}

void hub_watch_event(struct hub *h, const struct baton_event *e,
                     const ProtobufCMessage *raw)
{
    struct hub_namespace *s = map_get(&h->watches, e->tag);
    if (s == NULL) {
        return;
    }
    views_event(h->views, s->name, e, raw, h->now_ms);
    if (e->type == BATON_WATCH_EVENT) {
        hub_meet(h, s, (const Pb__Event *)raw);
        take_event(h, s, (const Pb__Event *)raw);
    } else if (raw != NULL && raw->descriptor == &pb__group_mark__descriptor) {
        take_mark(h, s, (const Pb__GroupMark *)raw);
    } else if (e->type == BATON_WATCH_SYNCED) {
        s->synced = true;
    } else if (e->type == BATON_WATCH_RESET) {
        hub_ask_cluster(h);
        hide_all(h, s);
    } else if (e->type == BATON_WATCH_FAILED) {
        hub_ask_cluster(h);
        (void)map_take(&h->watches, e->tag, s);
        s->watch = 0;
        s->retry_ms = h->now_ms + WATCH_RETRY_MS;
        hide_all(h, s);
        if (e->status == BATON_NOT_ALLOWED) {
            hub_visits_refused(h, s, e->message);
        }
    }
}

uint64_t hub_rooms_tick(struct hub *h)
{
    uint64_t next_ms = hub_namespaces_trim(h);
    next_ms = min_u64(next_ms, views_tick(h->views, h->now_ms));
    hub_presence_endings(h);
    for (struct hub_namespace *s = h->namespaces; s != NULL; s = s->next) {
        if (s->watch == 0 && h->now_ms >= s->retry_ms) {
            hub_namespace_watch(h, s);
        } else if (s->watch == 0) {
            next_ms = min_u64(next_ms, s->retry_ms);
        }
    }
    show_more(h);
    return h->unshown != 0 ? h->now_ms : next_ms;
}
