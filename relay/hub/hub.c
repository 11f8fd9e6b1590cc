/* Opens and closes the hub, and routes its inputs to the files that handle
 * them: frames from browsers, events from the cluster, mail from other relays,
 * and timers. It also sends clients away when the relay stops or has lost the
 * cluster. hub.h has the contracts, and a map of the other files. */
#include "relay/hub/hub.h"

#include <stdlib.h>
#include <string.h>

#include "relay/hub/hub_inner.h"
#include "relay/hub/messages/hub_upcall.h"

/* The first size of the memory for decoding; hub_unpack() enlarges it on
 * demand. */
#define ARENA_BYTES (64u << 10)
/* A relay without the cluster asks its clients to move within a window of time,
 * so that they don't reach the other relays all at once. */
#define ELSEWHERE_MIN_MS 2000u
#define ELSEWHERE_MAX_MS 60000u
/* If no relay has the cluster, the moves repeat in vain. So the window grows
 * with the outage: up to ELSEWHERE_FEW_MS, or to ELSEWHERE_EACH_MS for each
 * connection if that is more. */
#define ELSEWHERE_FEW_MS  5000u
#define ELSEWHERE_EACH_MS 4u
/* One tick handles at most this many timers, so that sockets are served in
 * between. A connection's timer counts once more for each tab, and CLOSE_WORK
 * more if it closes the connection. */
#define TICK_WORK_MAX 128u
#define CLOSE_WORK    8u
/* Returns the object whose field `timer` a heap item points to. */
#define OF_TIMER(type, item)                                                   \
    ((type *)(void *)((char *)(item).place - offsetof(type, timer)))

static void take_default(uint32_t *field, uint32_t value)
{
    *field = *field == 0 ? value : *field;
}

static struct hub_options with_defaults(const struct hub_options *options)
{
    struct hub_options o = *options;
    take_default(&o.connections_max, 65536);
    take_default(&o.tabs_per_connection, 64);
    take_default(&o.queue_bytes, 262144);
    take_default(&o.hello_ms, 10000);
    take_default(&o.ping_ms, 1500);
    take_default(&o.idle_ping_ms, 10000);
    take_default(&o.timeout_ms, 2500);
    take_default(&o.drain_window_ms, 5000);
    take_default(&o.messages_per_second, 100);
    take_default(&o.user_messages_per_second, 1000);
    take_default(&o.user_connections_max, 64);
    take_default(&o.memberships_max, 262144);
    take_default(&o.room_connections_max, 2000);
    take_default(&o.room_messages_per_second, 5000);
    take_default(&o.leave_grace_ms, 12000);
    take_default(&o.close_grace_ms, 2500);
    take_default(&o.ttl_ms, 5000);
    take_default(&o.upcall_wait_ms, 10000);
    take_default(&o.message_bytes, HUB_DATA_BYTES_MAX);
    o.message_bytes = (uint32_t)min_u64(o.message_bytes, HUB_DATA_BYTES_MAX);
    o.close_grace_ms = (uint32_t)min_u64(o.close_grace_ms, o.leave_grace_ms);
    /* A right to lead must outlast the next ping, with a margin. */
    o.timeout_ms = (uint32_t)max_u64(o.timeout_ms, (uint64_t)o.ping_ms * 3 / 2);
    return o;
}

struct hub *hub_open(const struct hub_options *options)
{
    struct hub *h = hub_alloc(sizeof *h);
    h->o = with_defaults(options);
    h->label = strdup(options->label == NULL ? "" : options->label);
    ASSERT(h->label != NULL);
    h->grace_ms = h->o.timeout_ms / 4;
    const struct group_cache_options cache = {
        .leave_grace_ms = h->o.leave_grace_ms,
        .close_grace_ms = h->o.close_grace_ms,
        .frozen_max = h->o.user_connections_max,
        .seed = h->o.seed};
    h->cache = group_cache_open(&cache);
    ASSERT(h->cache != NULL);
    /* The entries for memberships cost no physical memory until they are
     * used. */
    resource_init(&h->rooms.memberships,
                  share_among_namespaces(h->o.memberships_max));
    const uint64_t members_max = share_capacity(h->rooms.memberships.limits);
    h->conns =
        hub_alloc((h->o.connections_max + members_max + 1) * sizeof *h->conns);
    h->rooms.member_ids = hub_alloc(members_max * sizeof *h->rooms.member_ids);
    h->ids_n = h->o.connections_max;
    h->free_ids = hub_alloc(h->o.connections_max * sizeof *h->free_ids);
    for (uint32_t id = h->o.connections_max; id > 0; id--) {
        h->free_ids[h->free_n] = id;
        h->free_n++;
    }
    h->arena_memory = hub_alloc(ARENA_BYTES);
    arena_init(&h->arena, h->arena_memory, ARENA_BYTES);
    hub_queues_init(h);
    hub_writes_init(h);
    hub_upcalls_init(h);
    return h;
}

/* hub_call_free() expects a call that hub_call_take() has returned. So delayed
 * calls first enter their queues, and queued calls are taken. */
static void free_calls(struct hub *h)
{
    for (uint32_t i = h->timers.n; i > 0; i--) {
        const struct heap_item timer = h->timers.items[i];
        if (timer.id == HUB_TIMER_CALL) {
            heap_drop(&h->timers, timer.place);
            hub_call_due(h, OF_TIMER(struct pending_call, timer));
            i = h->timers.n + 1; /* start again: removal moved the others */
        }
    }
    for (uint32_t i = 0; i < h->calls.size; i++) {
        struct pending_call *c = h->calls.entries[i].value;
        if (c != NULL) {
            hub_call_free(h, c);
        }
    }
    map_fini(&h->calls);
    if (h->one_way_call != NULL) {
        hub_call_free(h, h->one_way_call);
    }
    h->failures = 0; /* so that no call waits for a probe */
    for (struct pending_call *c; (c = hub_call_take(h)) != NULL;) {
        hub_call_free(h, c);
    }
    for (int i = 0; i < CALL_CLASSES; i++) {
        free(h->classes[i].users.members.items);
    }
}

/* All tabs must have lost their connections before. */
static void free_tabs(struct hub *h)
{
    while (h->devices.n > 0) {
        uint32_t i = 0;
        while (h->devices.entries[i].value == NULL) {
            i++;
        }
        struct hub_device *d = h->devices.entries[i].value;
        while (d->tabs != NULL) {
            struct tab *t = d->tabs;
            d->tabs = t->device_next;
            heap_drop(&h->timers, &t->timer);
            hub_lead_forget(t);
            free((void *)(uintptr_t)t->last_will.state.data);
            free(t->capabilities.features);
            free(t->contender);
            hub_group_drop(h, t->conn_group);
            free(t);
        }
        hub_device_trim(h, d);
    }
}

/* By now all groups are idle, and no other object has a timer. */
static void free_groups(struct hub *h)
{
    struct heap_item timer;
    while (heap_take(&h->timers, UINT64_MAX, &timer)) {
        ASSERT(timer.id == HUB_TIMER_GROUP);
        hub_group_free(h, OF_TIMER(struct hub_group, timer));
    }
}

void hub_close(struct hub *h)
{
    if (h == NULL) {
        return;
    }
    for (struct hub_namespace *ns = h->namespaces; ns != NULL; ns = ns->next) {
        ns->watch = 0; /* so that freed groups make no calls */
    }
    for (hub_conn id = 1; id <= h->o.connections_max; id++) {
        hub_disconnect(h, id, h->now_ms);
    }
    hub_writes_fini(h);
    free_calls(h);
    hub_reports_fini(h);
    hub_upcalls_fini(h);
    hub_mail_fini(h);
    free_tabs(h);
    hub_reservations_fini(h);
    free_groups(h);
    while (h->namespaces != NULL) {
        struct hub_namespace *ns = h->namespaces;
        h->namespaces = ns->next;
        free(ns);
    }
    if (h->packet != NULL) {
        hub_packet_drop(h->packet);
    }
    free(h->messages.steps.list);
    free(h->messages.receivers);
    group_cache_close(h->cache);
    resource_fini(&h->rooms.memberships);
    resource_fini(&h->direct_bytes);
    map_fini(&h->devices);
    map_fini(&h->sessions.by_id);
    map_fini(&h->sessions.give_ups);
    map_fini(&h->watches);
    map_fini(&h->device_keys);
    map_fini(&h->messages.subscriptions);
    free(h->timers.items);
    free(h->ready.ids);
    free(h->can_wait.ids);
    free(h->conns);
    free(h->free_ids);
    free(h->rooms.member_ids);
    free(h->arena_memory);
    free(h->label);
    free(h);
}

/* --- inputs --------------------------------------------------------------- */

void hub_frame(struct hub *h, hub_conn id, const Pb__TabFrame *frame,
               const struct token_grant *token, uint64_t now_ms)
{
    h->now_ms = now_ms;
    struct browser_conn *c = hub_conn_of(h, id);
    if (c == NULL || conn_is_closing(c)) {
        return;
    }
    h->counts.frames_in++;
    /* A connection has a group once its hello was accepted. */
    if (frame->op_case == PB__TAB_FRAME__OP_ROOM && c->group != NULL) {
        hub_member_frame(h, c, frame->room);
    } else {
        hub_conn_frame(h, c, frame, token);
    }
}

void hub_disconnect(struct hub *h, hub_conn id, uint64_t now_ms)
{
    h->now_ms = now_ms;
    struct browser_conn *c = hub_conn_of(h, id);
    if (c != NULL) {
        ASSERT(!c->is_member);
        hub_members_end(h, c);
        hub_conn_end(h, c);
    }
}

void hub_event(struct hub *h, const struct baton_event *e,
               const ProtobufCMessage *raw, uint64_t now_ms)
{
    h->now_ms = now_ms;
    switch (e->type) {
    case BATON_DONE:
        hub_call_done(h, e, raw);
        break;
    case BATON_ROLE:
    case BATON_GRANTED:
    case BATON_OFFERED:
    case BATON_YIELD:
    case BATON_LOST:
    case BATON_SESSION_CLOSED:
    case BATON_SESSION_TAKEN:
        hub_session_event(h, e);
        break;
    case BATON_WATCH_SESSION:
    case BATON_WATCH_SCOPE:
    case BATON_WATCH_ROLE:
    case BATON_WATCH_SYNCED:
    case BATON_WATCH_RESET:
    case BATON_WATCH_EVENT:
    case BATON_WATCH_FAILED:
        hub_watch_event(h, e, raw);
        break;
    case BATON_LEASE_OPENED:
        h->lease = e->session;
        hub_answered(h);
        break;
    case BATON_LEASE_ENDED:
        h->lease = 0;
        h->right_until_ms = now_ms;
        /* Clients may now move to other relays, so their earlier signs of life
         * no longer count. */
        h->sessions.doubt_ms = now_ms;
        break;
    /* Pings already tell tabs how long they may lead. */
    case BATON_ENDING:
        break;
    }
}

void hub_link_changed(struct hub *h, uint64_t lease, bool open, uint64_t now_ms)
{
    h->now_ms = now_ms;
    hub_mail_link_result(h, lease, open ? BATON_OK : BATON_UNAVAILABLE);
    if (open) {
        /* Presence reports sent while the link was down may be lost. */
        hub_presence_resend(h, lease);
    }
}

void hub_relay_found(struct hub *h, uint64_t lease, uint64_t now_ms)
{
    h->now_ms = now_ms;
    hub_presence_resend(h, lease);
}

/* 0 is an unknown id. */
static bool ids_differ(uint64_t a, uint64_t b)
{
    return a != 0 && b != 0 && a != b;
}

void hub_mail(struct hub *h, const Pb__RelayMail *mail, uint64_t now_ms)
{
    h->now_ms = now_ms;
    const struct hub_group *g =
        hub_group_find(h, mail->namespace_, mail->group);
    const bool other_cluster = ids_differ(mail->cluster, h->cluster_id) ||
                               ids_differ(mail->bootstrap_id, h->bootstrap_id);
    if (g == NULL || other_cluster) {
        return; /* this relay has no client that the mail is for */
    }
    switch (mail->mail_case) {
    case PB__RELAY_MAIL__MAIL_DELIVERY:
        if (mail->delivery->delivery != NULL) {
            hub_delivery_receive(h, g, mail);
        }
        break;
    case PB__RELAY_MAIL__MAIL_COPY:
        hub_copies_receive(h, g, mail);
        break;
    case PB__RELAY_MAIL__MAIL_PRESENCE:
        hub_presence_take(h, g, mail->presence, mail->from);
        break;
    case PB__RELAY_MAIL__MAIL_ASK:
        hub_presence_send_known(h, g, mail->from);
        break;
    default:
        break; /* from a newer relay */
    }
}

void hub_right(struct hub *h, uint64_t right_ms, uint64_t now_ms)
{
    h->now_ms = now_ms;
    const uint64_t until_ms = now_ms + right_ms;
    /* If the lease's end has moved by more than rounding, the cluster has
     * renewed the lease, which is a sign of life. With right_ms 0 the end only
     * moves along with the clock. */
    if (right_ms > 0 && until_ms > h->right_until_ms + RIGHT_STEP_MS) {
        hub_answered(h);
    }
    h->right_until_ms = until_ms;
    hub_check_right(h);
}

void hub_wall(struct hub *h, int64_t unix_ms, uint64_t now_ms)
{
    h->wall_known = true;
    h->wall_offset_ms = unix_ms - (int64_t)now_ms;
}

/* --- time ----------------------------------------------------------------- */

/* Handles a connection's timer, and returns its extra work for
 * TICK_WORK_MAX. */
static uint32_t serve_conn(struct hub *h, struct browser_conn *c)
{
    const uint32_t tabs_n = c->tabs_n;
    hub_conn_due(h, c);
    return tabs_n + (conn_is_closing(c) ? CLOSE_WORK : 0);
}

uint64_t hub_tick(struct hub *h, uint64_t now_ms)
{
    h->now_ms = now_ms;
    hub_stall_note(h);
    struct heap_item timer;
    for (uint32_t work = 0;
         work < TICK_WORK_MAX && heap_take(&h->timers, now_ms, &timer);
         work++) {
        switch ((enum hub_timer)timer.id) {
        case HUB_TIMER_CONN:
            work += serve_conn(h, OF_TIMER(struct browser_conn, timer));
            break;
        case HUB_TIMER_TAB:
            hub_tab_due(h, OF_TIMER(struct tab, timer));
            break;
        case HUB_TIMER_RESERVATION:
            hub_reservation_due(h, timer.place);
            break;
        case HUB_TIMER_CALL:
            hub_call_due(h, OF_TIMER(struct pending_call, timer));
            break;
        case HUB_TIMER_GROUP:
            hub_group_due(h, OF_TIMER(struct hub_group, timer));
            break;
        case HUB_TIMER_DEVICE:
            hub_device_gone(h, OF_TIMER(struct hub_device, timer));
            break;
        }
    }
    const bool was_stale = h->stale;
    hub_check_stale(h);
    if (was_stale && !h->stale) {
        /* The backend may have removed users from rooms during the outage, and
         * the hub can't see when the watch has caught up with that. */
        hub_admission_ask_all(h);
    }
    uint64_t next_ms = hub_upcalls_tick(h);
    next_ms = min_u64(next_ms, hub_groups_tick(h));
    /* Position 1 of the heap is the earliest timer. */
    next_ms = min_u64(next_ms, heap_at(&h->timers, 1));
    if (h->classes[CALLS_SESSIONS].users.members.n > 0 && h->failures > 0) {
        /* Calls for sessions wait after a failure, and have no timer. */
        next_ms = min_u64(next_ms, max_u64(h->probe_ms, now_ms + 1));
    }
    h->next_tick_ms = min_u64(next_ms, now_ms + 1000);
    return h->next_tick_ms;
}

bool hub_wants_turn(struct hub *h)
{
    const bool wants_turn = h->wants_turn;
    h->wants_turn = false;
    return wants_turn;
}

static void send_go_away(struct hub *h, uint32_t window_ms, const char *reason)
{
    Pb__GoAway go = PB__GO_AWAY__INIT;
    go.window_ms = window_ms;
    go.reason = (char *)reason;
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.body_case = PB__RELAY_FRAME__BODY_GO_AWAY;
    frame.go_away = &go;
    hub_broadcast(h, &frame);
}

void hub_drain(struct hub *h, uint64_t now_ms)
{
    h->now_ms = now_ms;
    if (h->drain_ms != 0) {
        return;
    }
    h->drain_ms = now_ms + h->o.drain_window_ms;
    send_go_away(h, h->o.drain_window_ms, "this relay stops");
}

void hub_send_elsewhere(struct hub *h)
{
    if ((!h->stale && !hub_is_slow(h)) || h->drain_ms != 0 ||
        h->now_ms < h->elsewhere_ms) {
        return;
    }
    const uint64_t longest_ms = min_u64(
        max_u64((uint64_t)h->conns_n * ELSEWHERE_EACH_MS, ELSEWHERE_FEW_MS),
        ELSEWHERE_MAX_MS);
    /* A stale hub's outage is the cluster's silence or the watches' lag. A slow
     * hub's outage began with the first late renewal of its lease. */
    const uint64_t outage_ms =
        h->stale ? max_u64(h->now_ms - h->answered_ms, h->watch_age_ms)
                 : h->now_ms - h->short_first_ms;
    const uint64_t window_ms =
        min_u64(max_u64(outage_ms / 2, ELSEWHERE_MIN_MS), longest_ms);
    h->elsewhere_ms = h->now_ms + 2 * window_ms;
    send_go_away(h, (uint32_t)window_ms,
                 h->stale ? "this relay has lost the cluster"
                          : "the cluster answers this relay too slowly");
}

static uint64_t count_leaders(const struct hub *h)
{
    uint64_t n = 0;
    for (hub_conn id = 1; id <= h->ids_n; id++) {
        const struct browser_conn *c = h->conns[id];
        for (const struct tab *t = c == NULL ? NULL : c->tabs; t != NULL;
             t = t->conn_next) {
            n += hub_leads(t);
        }
    }
    return n;
}

struct hub_counts hub_count(const struct hub *h)
{
    struct hub_counts counts = h->counts;
    counts.leaders = count_leaders(h);
    counts.connections = h->conns_n;
    counts.memberships = h->rooms.members_n;
    counts.sessions = h->sessions.by_id.n;
    counts.stale = h->stale;
    return counts;
}
