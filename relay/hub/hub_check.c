/* Asserts the invariants of the hub's objects (hub_state.h). hub_check() walks
 * all connections, devices, tabs and calls, and compares what it finds with the
 * stored counts. That is slow, and meant for tests and the simulator. */
#include <string.h>

#include "relay/hub/hub_inner.h"

/* `l` is the tab's state as leader of its device or group (sessions/hub_tab.h).
 * Epoch 0 means that the tab doesn't lead there. */
static void check_lead(const struct tab *t, const struct lead *l)
{
    ASSERT_IMPLIES(l->announced, l->epoch != 0);
    ASSERT_IMPLIES(l->yield_ms != 0, l->epoch != 0);
    ASSERT_IMPLIES(l->epoch != 0,
                   tab_is_attached(&t->state) && tab_is_open(&t->state));
    ASSERT_IMPLIES(l->resign.epoch != 0, l->epoch == 0);
    ASSERT_IMPLIES(l->resign.state.n > 0, l->resign.epoch != 0);
}

static void check_tab(const struct hub *h, const struct tab *t)
{
    for (int i = 0; i < HUB_LEVELS; i++) {
        check_lead(t, &t->lead[i]);
    }
    /* A contender, the session by which a page competes for a slot, leads only
     * at the device's level. */
    ASSERT_IMPLIES(tab_is_contender(t), t->lead[HUB_GROUP].epoch == 0);
    /* A tab that gives up its device has stopped leading its group. */
    ASSERT_IMPLIES(t->lead[HUB_DEVICE].given_up, !t->lead[HUB_GROUP].announced);
    ASSERT_IMPLIES(tab_is_attached(&t->state), t->state.session != 0);
    ASSERT_IMPLIES(tab_is_attached(&t->state),
                   map_get(&h->sessions.by_id, t->state.session) == t);
    ASSERT_IMPLIES(t->conn != NULL, tab_is_open(&t->state));
    /* A tab that has left may have a timer, too: the end of its right to
     * lead. */
    ASSERT_IMPLIES(tab_is_open(&t->state),
                   (t->timer != 0) == (t->conn == NULL));
    /* No call that the session needs is forgotten. */
    enum hub_call_type type;
    ASSERT_IMPLIES(hub_session_next(h, t, &type),
                   t->call.queued || t->call.throttled);
    const struct user_calls *session_calls =
        &t->conn_group->calls[CALLS_SESSIONS - 1];
    /* A user with a queued call waits for a turn, or is at the limit. */
    ASSERT_IMPLIES(t->call.queued && !t->call.delayed,
                   session_calls->position != 0 ||
                       session_calls->out == USER_JOBS_OUT_MAX);
    if (t->call.tag != 0) {
        const struct pending_call *c = map_get(&h->calls, t->call.tag);
        ASSERT(c != NULL && c->tab == t);
    }
    /* A tab that left stays only while its session needs a call. */
    ASSERT(tab_is_open(&t->state) || t->call.queued || t->call.tag != 0 ||
           t->timer != 0);
}

/* Returns the number of the device's tabs that have a connection. */
static uint32_t check_device(const struct hub *h, const struct hub_device *d)
{
    uint32_t n = 0;
    uint32_t left_n = 0;
    for (const struct tab *t = d->tabs; t != NULL; t = t->device_next) {
        ASSERT(t->device == d);
        check_tab(h, t);
        n += t->conn != NULL;
        left_n += !tab_is_open(&t->state);
    }
    ASSERT(left_n == d->left_n);
    ASSERT(d->tabs != NULL || d->conns_n > 0);
    return n;
}

/* Returns the number of the connection's tabs. */
static uint32_t check_conn(const struct hub *h, const struct browser_conn *c)
{
    uint32_t n = 0;
    uint32_t contenders_n = 0;
    for (const struct tab *t = c->tabs; t != NULL; t = t->conn_next) {
        /* Only a contender belongs to another device than its connection. */
        ASSERT(t->conn == c &&
               (t->device == c->device) == !tab_is_contender(t));
        contenders_n += tab_is_contender(t);
        n++;
    }
    ASSERT(n == c->tabs_n);
    ASSERT(contenders_n == c->contenders_n);
    ASSERT(h->conns[c->id] == c);
    uint32_t frames_n = 0;
    for (int i = 0; c->out != NULL && i < HUB_CLASSES; i++) {
        ASSERT((c->out->lists[i].first != 0) == (c->out->lists[i].n > 0));
        frames_n += c->out->lists[i].n;
    }
    ASSERT_IMPLIES(c->out != NULL, c->out->frames_n == frames_n);
    ASSERT((c->out != NULL) == (frames_n > 0));
    /* A connection takes part in a read of stored messages only while its group
     * has such a read pending. */
    ASSERT_IMPLIES(c->kept.at.in_read, c->group->reading[CATCHUP_KEPT]);
    /* Each connection has a next deadline, unless it's being closed. */
    ASSERT((c->timer != 0) == (!conn_is_closing(c)));
    return n;
}

/* Returns the number of the connection's memberships in rooms. */
static uint32_t check_members(const struct hub *h, const struct browser_conn *c)
{
    uint32_t n = 0;
    ASSERT(c->is_member == (c->id > h->o.connections_max));
    for (const struct membership *m = hub_first_member(c); m != NULL;
         m = m->next) {
        ASSERT(m->outer == c && m->inner->member == m);
        ASSERT_IMPLIES(m->inner->group != NULL, (m->rights & ROOM_READ) != 0);
        ASSERT_IMPLIES(conn_is_closing(c), conn_is_closing(m->inner));
        /* Only hub_next_ready() ends a closing membership, so the inner
         * connection must be in that function's queue. */
        ASSERT_IMPLIES(conn_is_closing(m->inner), m->inner->ready);
        n++;
    }
    ASSERT_IMPLIES(n > 0, n == c->rooms->n && n <= ROOMS_PER_DEVICE_MAX);
    return n;
}

void hub_check(const struct hub *h)
{
    uint32_t on_conns = 0;
    uint32_t on_devices = 0;
    uint64_t direct_bytes = 0;
    uint64_t kept_bytes = 0;
    uint32_t conns_n = 0;
    uint32_t members_n = 0;
    for (hub_conn id = 1; id <= h->ids_n; id++) {
        if (h->conns[id] != NULL) {
            const struct outbox *o = h->conns[id]->out;
            direct_bytes += hub_queue_direct_bytes(o);
            kept_bytes += o == NULL ? 0 : o->lists[HUB_KEPT].bytes;
            on_conns += check_conn(h, h->conns[id]);
            members_n += check_members(h, h->conns[id]);
            conns_n++;
        }
    }
    ASSERT(members_n == h->rooms.members_n);
    ASSERT(members_n == h->rooms.memberships.held);
    ASSERT(conns_n == h->conns_n + members_n);
    ASSERT(h->conns_n + h->free_n == h->o.connections_max);
    for (uint32_t i = 0; i < h->devices.size; i++) {
        const struct hub_device *d = h->devices.entries[i].value;
        on_devices += d == NULL ? 0 : check_device(h, d);
    }
    ASSERT(direct_bytes == h->direct_bytes.held);
    ASSERT(kept_bytes == h->queued_kept_bytes);
    ASSERT(on_conns == on_devices);
    ASSERT(on_conns == h->counts.tabs);
    /* Exactly the calls for sessions have a tab. `out` counts those that were
     * sent and await their answers. */
    uint32_t out = 0;
    for (uint32_t i = 0; i < h->calls.size; i++) {
        const struct pending_call *c = h->calls.entries[i].value;
        out += c != NULL && c->tab != NULL;
        ASSERT_IMPLIES(c != NULL && c->tab != NULL, c->tab->call.tag == c->tag);
    }
    ASSERT(out == h->classes[CALLS_SESSIONS].out);
}
