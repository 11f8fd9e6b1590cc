/* Handles what the cluster reports through the watch of each namespace
 * (hub_group.h). hub_watch_event() first gives each event to the group cache,
 * and then acts on the group's connections:
 *
 *   the group's state is complete   its clients catch up with Views
 *   the watch restarts or fails     Views stop until the state is back
 *   a key or kept message is new    a catch-up read fetches it
 *   an admission to a room changes  the membership's rights are read again
 *   a user or room is erased        its connections close
 */
#include <string.h>

#include "domain/bootstrap.h"
#include "relay/hub/hub_inner.h"
#include "relay/hub/messages/hub_subscription.h"
#include "relay/hub/sessions/hub_reserve.h"

/* A failed watch waits this long, so that a lasting refusal causes no busy
 * loop. */
#define WATCH_RETRY_MS 1000
/* Limits the work of one catch_up_some(), so that pings and sockets are served
 * in between. A connection counts 1, and so does each message that it has sent
 * while waiting for a View (the frame that shows its group). */
#define CATCH_UPS_MAX 32

/* Sends Views to the next few connections that waited for the cluster's id. */
static void catch_up_some(struct hub *h)
{
    for (uint32_t n = 0; n < CATCH_UPS_MAX && h->catch_up_next != 0;) {
        struct browser_conn *c = h->conns[h->catch_up_next];
        h->catch_up_next =
            h->catch_up_next < h->ids_n ? h->catch_up_next + 1 : 0;
        if (c != NULL && c->group != NULL && group_ready(c->group->cached) &&
            !c->has_view) {
            n += 1 + hub_deferred_count(c);
            hub_view_catch_up(h, c);
            hub_presence_exchange_once(h, c->group);
        }
    }
}

/* These revisions otherwise only rise, but a recreated cluster counts from the
 * beginning. The cluster would refuse the connection's writes as late, and
 * early copies would wait for revisions that are far away. */
static void forget_revisions(struct browser_conn *c)
{
    c->order.since = 0;
    c->order.ping_since = 0;
    if (c->group != NULL) {
        hub_copies_forget_group(c->group);
    }
    if (c->device != NULL) {
        c->device->confirmed_revision = 0;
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
        m->result_case != PB__CLIENT_MESSAGE__RESULT_STATUS_RESULT ||
        m->status_result->bootstrap_pending) {
        h->cluster_call = hub_call_again(h, call)->tag;
        return;
    }
    const bool revisions_continue =
        h->cluster == 0 ||
        generation_follows(m->status_result->cluster, h->cluster_id);
    h->cluster_id = m->status_result->cluster;
    h->bootstrap_id = m->status_result->bootstrap_id;
    const uint64_t stream = bootstrap_stream(h->cluster_id, h->bootstrap_id);
    const bool other_cluster = h->cluster != stream;
    h->cluster = stream;
    h->cluster_call = 0;
    group_cache_set_stream(h->cache, h->cluster);
    for (hub_conn i = 1; other_cluster && i <= h->ids_n; i++) {
        if (h->conns[i] != NULL) {
            h->conns[i]->has_view = false;
            if (!revisions_continue) {
                forget_revisions(h->conns[i]);
            }
        }
    }
    h->catch_up_next = 1;
    catch_up_some(h);
}

/* Events may be missed from now on. When the group's state is known again, each
 * client catches up from the revision of its own last View. */
static void stop_views(struct hub *h, struct hub_group *g)
{
    g->presence_exchanged = false;
    hub_posted_forget(h, g);
    for (struct browser_conn *c = g->conns; c != NULL; c = c->group_next) {
        c->has_view = false;
        /* Losing the View can also end the wait of messages that the client has
         * sent (messages/hub_deferred.c). */
        hub_deferred_send(h, c);
    }
}

static void stop_all_views(struct hub *h, struct hub_namespace *ns)
{
    ns->synced = false;
    for (struct list_node *n = list_first(&ns->groups); n != NULL;
         n = list_after(&ns->groups, n)) {
        stop_views(h, LIST_OWNER(n, struct hub_group, in_namespace));
    }
}

/* The watch sends a GroupMark before and after a group's state. The cache has
 * seen the mark already, so the group is ready only after the second. A mark
 * with another number belongs to an earlier addition of the group to the
 * watch. */
static void take_mark(struct hub *h, const struct hub_namespace *ns,
                      const Pb__GroupMark *mark)
{
    struct hub_group *g = hub_group_find(h, ns->name, mark->group);
    if (g == NULL || group_number(g->cached) != mark->number) {
        return;
    }
    if (!group_ready(g->cached)) {
        stop_views(h, g);
        return;
    }
    g->newest_kept = group_revision(g->cached);
    for (struct browser_conn *c = g->conns; c != NULL; c = c->group_next) {
        hub_view_catch_up(h, c);
        hub_presence_exchange_once(h, g);
    }
    /* The watch may have missed changes of the user's rights in rooms. NULL
     * reads the rights for all rooms again. */
    hub_admission_changed(h, g, NULL);
}

/* Closes the connections of an erased user or room. Their tabs and waiting
 * writes end as well, so that nothing brings the erased name back into the
 * cluster. */
static void erase_group(struct hub *h, struct hub_group *g)
{
    hub_group_hold(g);
    for (struct browser_conn *c = g->conns; c != NULL; c = c->group_next) {
        for (struct membership *m = hub_first_member(c); m != NULL;
             m = m->next) {
            hub_admission_expel(h, m->inner, PB__CLOSE_CODE__CLOSE_FORGOTTEN,
                                "the user was erased");
        }
        hub_queue_clear(h, c);
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_FORGOTTEN,
                       g->is_room ? "the room was erased"
                                  : "the user was erased");
        while (c->tabs != NULL) {
            hub_tab_leave(h, c->tabs, hub_conn_end_reason(h, c),
                          (struct bytes){0});
        }
    }
    hub_writes_forget_group(h, g);
    hub_posted_forget(h, g);
    hub_group_drop(h, g);
}

/* In a room, a session also ends when its user is erased. That must close only
 * this device, and not the other members. */
static void erase_member(struct hub *h, const struct hub_group *g,
                         const char *device)
{
    const struct hub_device *d = hub_device_find(h, g, device);
    for (struct browser_conn *c = d == NULL ? NULL : g->conns; c != NULL;
         c = c->group_next) {
        if (c->device == d) {
            hub_admission_expel(h, c, PB__CLOSE_CODE__CLOSE_FORGOTTEN,
                                "the user or the room was erased");
        }
    }
}

/* A group without sessions and data got no event of its own. So this erases
 * each group of the namespace, when the loop meets the group's first
 * connection. */
static void erase_namespace(struct hub *h, const struct hub_namespace *ns,
                            uint64_t revision)
{
    group_cache_erase(h->cache, ns->name, revision);
    for (hub_conn i = 1; i <= h->ids_n; i++) {
        const struct browser_conn *c = h->conns[i];
        if (c != NULL && c->group != NULL && c->group->ns == ns &&
            c->group->conns == c) {
            erase_group(h, c->group);
        }
    }
}

/* Handles erasures (FORGOTTEN in the protocol) and changes of shared data.
 * Disconnected tabs of an erased group make no calls, and end by their timers
 * unless their client returns. */
static void take_event(struct hub *h, const struct hub_namespace *ns,
                       const Pb__Event *e)
{
    const bool erased = e->kind == PB__EVENT_KIND__GROUP_FORGOTTEN ||
                        (e->kind == PB__EVENT_KIND__SESSION_CLOSED &&
                         e->cause == PB__CAUSE__CAUSE_FORGOTTEN);
    const bool shared = e->kind == PB__EVENT_KIND__KEY_SET ||
                        e->kind == PB__EVENT_KIND__KEY_DELETED ||
                        e->kind == PB__EVENT_KIND__MESSAGE_KEPT;
    struct hub_group *g =
        erased || shared ? hub_group_find(h, ns->name, e->group) : NULL;
    if (e->kind == PB__EVENT_KIND__GROUP_FORGOTTEN) {
        hub_reservations_forget(h, ns->name, e->group);
    } else if (e->kind == PB__EVENT_KIND__NAMESPACE_FORGOTTEN) {
        erase_namespace(h, ns, e->revision);
    }
    if (g == NULL) {
        return;
    }
    /* Only erasures and changes of shared data get here. In an event about a
     * key, e->text is the key's name. */
    if (g->is_room && e->kind == PB__EVENT_KIND__SESSION_CLOSED) {
        erase_member(h, g, e->device);
    } else if (erased) {
        erase_group(h, g);
    } else if (strncmp(e->text, ROOM_ADMISSION_PREFIX,
                       strlen(ROOM_ADMISSION_PREFIX)) == 0) {
        hub_admission_changed(h, g, e->text);
    } else {
        hub_catchup_event(h, g, e);
    }
}

void hub_watch_event(struct hub *h, const struct baton_event *e,
                     const ProtobufCMessage *raw)
{
    struct hub_namespace *ns = map_get(&h->watches, e->tag);
    if (ns == NULL) {
        return;
    }
    group_cache_event(h->cache, ns->name, e, raw, h->now_ms);
    if (e->type == BATON_WATCH_EVENT) {
        hub_presence_note_relay(h, ns, (const Pb__Event *)raw);
        take_event(h, ns, (const Pb__Event *)raw);
    } else if (raw != NULL && raw->descriptor == &pb__group_mark__descriptor) {
        take_mark(h, ns, (const Pb__GroupMark *)raw);
    } else if (e->type == BATON_WATCH_SYNCED) {
        ns->synced = true;
    } else if (e->type == BATON_WATCH_RESET) {
        hub_ask_cluster(h);
        stop_all_views(h, ns);
    } else if (e->type == BATON_WATCH_FAILED) {
        hub_ask_cluster(h);
        (void)map_take(&h->watches, e->tag, ns);
        ns->watch = 0;
        ns->retry_ms = h->now_ms + WATCH_RETRY_MS;
        stop_all_views(h, ns);
        if (e->status == BATON_NOT_ALLOWED) {
            hub_subscriptions_refused(h, ns, e->message);
        }
    }
}

uint64_t hub_groups_tick(struct hub *h)
{
    uint64_t next_ms = hub_namespaces_trim(h);
    next_ms = min_u64(next_ms, group_cache_tick(h->cache, h->now_ms));
    /* Other relays must learn of the freezes and activities that have ended. */
    hub_presence_endings(h);
    for (struct hub_namespace *ns = h->namespaces; ns != NULL; ns = ns->next) {
        if (ns->watch == 0 && h->now_ms >= ns->retry_ms) {
            hub_namespace_watch(h, ns);
        } else if (ns->watch == 0) {
            next_ms = min_u64(next_ms, ns->retry_ms);
        }
    }
    catch_up_some(h);
    return h->catch_up_next != 0 ? h->now_ms : next_ms;
}
