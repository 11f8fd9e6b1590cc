/* Opens, parks and ends tabs, as their clients' frames and timers demand. This
 * file owns a tab's memory and its links to device and connection. It leaves
 * the calls about the tab's session to hub_session_call.c. hub_sessions.h tells
 * the whole story.
 *
 * A *parked* tab has lost its connection, and waits for a reconnect. A *last
 * will* is the state that a tab leaves to its successor. A *contender* is an
 * extra tab that a page opens only to compete for a *slot*, a baton that the
 * app names.
 *
 * c->only_leaves marks a connection that only carries a goodbye. A *right* is
 * the time for which a tab may lead without further news. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "domain/long_right.h"
#include "relay/hub/hub_inner.h"

/* A page sends its last will when it expects to close. If the page stays
 * connected for this long, it has gone on working and that state is
 * outdated. */
#define LAST_WILL_MS 15000
/* The relay's own times already give about this failover. */
#define FAILOVER_MIN_MS 5000

const char hub_name_in_use[] =
    "another tab of this device has that name: open it under another one";

/* --- ending --------------------------------------------------------------- */

/* Takes the tab off its connection. If the hub is still checking whose session
 * the tab has brought (hub_owner.h), the connection's user stays unknown, so
 * the buffered frames are refused. */
static void leave_conn(struct hub *h, struct tab *t)
{
    struct browser_conn *c = t->conn;
    if (c == NULL) {
        return;
    }
    if (tab_is_unchecked(&t->state)) {
        hub_owner_abandon(h, c);
    }
    struct tab **at = &c->tabs;
    while (*at != t) {
        at = &(*at)->conn_next;
    }
    *at = t->conn_next;
    c->tabs_n--;
    c->contenders_n -= tab_is_contender(t);
    t->conn = NULL;
    t->conn_next = NULL;
    t->re = 0;
    h->counts.tabs--;
}

void hub_tab_free_if_idle(struct hub *h, struct tab *t)
{
    enum hub_call_type type;
    if (tab_is_open(&t->state) || t->call.tag != 0 || t->call.queued ||
        t->timer != 0) {
        return;
    }
    if (hub_close_at(h, t) > h->now_ms) {
        heap_put(&h->timers, (struct heap_item){hub_close_at(h, t),
                                                HUB_TIMER_TAB, &t->timer});
        return;
    }
    if (hub_session_next(h, t, &type)) {
        hub_session_schedule(h, t);
        return;
    }
    struct hub_device *d = t->device;
    struct tab **at = &d->tabs;
    while (*at != t) {
        at = &(*at)->device_next;
    }
    *at = t->device_next;
    d->left_n--;
    /* A new tab with this name has waited until the cluster freed the name. */
    for (struct tab *o = d->tabs; o != NULL; o = o->device_next) {
        if (tab_is_open(&o->state) && strcmp(o->name, t->name) == 0) {
            hub_session_schedule(h, o);
        }
    }
    free((void *)(uintptr_t)t->last_will.state.data);
    free(t->capabilities.features);
    free(t->contender);
    hub_group_drop(h, t->conn_group);
    free(t);
    hub_device_trim(h, d);
}

/* Copies before it frees, because `state` may be the tab's current last
 * will. */
static void set_last_will(struct tab *t, struct bytes state)
{
    const struct bytes old = t->last_will.state;
    t->last_will.state = hub_copy(state);
    free((void *)(uintptr_t)old.data);
}

/* Starts to end the tab's session. May free the tab. */
static void leave(struct hub *h, struct tab *t, enum tab_intent intent,
                  struct bytes state)
{
    hub_correlate(h, t);
    leave_conn(h, t);
    heap_drop(&h->timers, &t->timer);
    hub_lead_forget(t);
    tab_state_leave(&t->state, intent);
    t->device->left_n++;
    set_last_will(t, state);
    hub_tab_free_if_idle(h, t);
}

void hub_tab_leave(struct hub *h, struct tab *t, Pb__EndReason reason,
                   struct bytes state)
{
    t->end_reason = (uint8_t)reason;
    leave(h, t, TAB_INTENT_DROPPED, state);
}

/* Sends a TabState without a session, which means that the tab isn't open. */
static void send_ended(struct hub *h, struct browser_conn *c, uint32_t number,
                       const struct hub_refusal *r, Pb__EndReason reason)
{
    Pb__TabState state = PB__TAB_STATE__INIT;
    state.tab = number;
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.re = r->re;
    frame.status = (Pb__Status)r->status;
    frame.message = (char *)r->message;
    frame.why = hub_conn_why(c, reason);
    frame.body_case = PB__RELAY_FRAME__BODY_STATE;
    frame.state = &state;
    (void)hub_send(h, c, HUB_CONTROL, &frame);
}

void hub_tab_end(struct hub *h, struct tab *t, Pb__EndReason reason,
                 enum baton_status status, const char *message)
{
    if (t->conn != NULL) {
        const struct hub_refusal r = {t->re, status, message};
        send_ended(h, t->conn, t->number, &r, reason);
    }
    hub_tab_leave(h, t, reason, (struct bytes){0});
}

/* --- disconnected --------------------------------------------------------- */

void hub_tab_park(struct hub *h, struct tab *t, Pb__EndReason reason)
{
    leave_conn(h, t);
    t->end_reason = (uint8_t)reason;
    t->parked_ms = h->now_ms;
    /* A long right keeps the session anyway, so the tab may return to it. */
    const uint64_t until_ms =
        max_u64(h->now_ms + h->o.idle_ping_ms,
                t->right.long_ms != 0 ? hub_rights_end_ms(t) : 0);
    heap_put(&h->timers,
             (struct heap_item){until_ms, HUB_TIMER_TAB, &t->timer});
    hub_tab_shorten_parking(h, t);
}

void hub_tab_goodbye(struct hub *h, struct tab *t, Pb__EndReason reason,
                     struct bytes state)
{
    if (!t->liveness.awaits_echo) {
        t->end_reason = (uint8_t)reason;
        leave(h, t, TAB_INTENT_SAID_GOODBYE, state);
        return;
    }
    /* The goodbye may be an earlier page's. A later page with the same name and
     * secret may still have a right, and may reconnect. */
    set_last_will(t, state);
    t->last_will.set_ms = h->now_ms;
    hub_tab_park(h, t, reason);
}

struct bytes hub_tab_last_will(const struct tab *t, uint64_t ended_ms)
{
    const bool fresh = ended_ms <= t->last_will.set_ms + LAST_WILL_MS;
    return fresh ? t->last_will.state : (struct bytes){0};
}

void hub_tab_due(struct hub *h, struct tab *t)
{
    ASSERT(t->conn == NULL);
    if (!tab_is_open(&t->state)) {
        hub_tab_free_if_idle(h, t);
        return;
    }
    hub_tab_leave(h, t, (Pb__EndReason)t->end_reason,
                  hub_tab_last_will(t, t->parked_ms));
}

/* --- opening -------------------------------------------------------------- */

static bool is_restricted(const struct browser_conn *c)
{
    return (c->scopes & TOKEN_SCOPE_LEAD) == 0;
}

/* A tab whose token doesn't allow leading stays an observer, whatever its
 * client asks for. */
static void set_observer(struct tab *t, bool observer)
{
    observer = observer || t->restricted;
    if (observer != t->capabilities.observer) {
        t->capabilities.observer = observer;
        t->capabilities.changed |= HUB_OBSERVER;
    }
}

static void set_failing(struct tab *t, bool failing)
{
    if (failing != t->capabilities.failing) {
        t->capabilities.failing = failing;
        t->capabilities.known |= HUB_FAILING;
        t->capabilities.changed |= HUB_FAILING;
    }
}

/* Puts the tab on a connection. The TabOpen counts as a sign of life. On a new
 * connection `since` becomes 0, which causes an ATTACH. */
static void join_conn(struct hub *h, struct browser_conn *c, struct tab *t,
                      uint32_t number)
{
    t->conn = c;
    t->transport = c->transport;
    t->conn_next = c->tabs;
    c->tabs = t;
    c->tabs_n++;
    c->contenders_n += tab_is_contender(t);
    t->number = number;
    t->attachment.since =
        t->attachment.conn_serial == c->serial ? t->attachment.since : 0;
    t->attachment.conn_serial = c->serial;
    t->liveness.heard_ms = h->now_ms;
    t->liveness.alive_ms = h->now_ms;
    t->liveness.unanswered_ms = 0;
    /* Presence must no longer report the device as gone. */
    hub_device_back(h, t->device);
    h->counts.tabs++;
    heap_drop(&h->timers, &t->timer);
}

static struct tab *make_tab(const struct browser_conn *c, struct hub_device *d,
                            const char *name, const Pb__TabOpen *open)
{
    size_t n = strlen(name) + 1;
    struct tab *t = hub_alloc(sizeof *t + n);
    memcpy(t->name, name, n);
    memcpy(t->secret, open->secret.data, sizeof t->secret);
    t->device = d;
    t->conn_group = c->group;
    hub_group_hold(t->conn_group);
    t->device_next = d->tabs;
    d->tabs = t;
    t->contender = d == c->device ? NULL : hub_contender_names(c, open);
    t->restricted = is_restricted(c);
    /* A restricted tab won't use its session, but the check must still reveal
     * a client of another user. */
    const bool needs_check = hub_owner_unknown(t, open->session);
    tab_state_init(&t->state, t->restricted && !needs_check ? 0 : open->session,
                   needs_check);
    t->attachment.number = HUB_FIRST_ATTACHMENT;
    t->capabilities.known = HUB_OBSERVER;
    return t;
}

/* True if `open` certainly comes from the page that uses the session now.
 * Otherwise `open`, and a goodbye behind it, may be late frames of an earlier
 * page with the same name and secret. */
static bool is_current_page(const struct tab *t, const Pb__TabOpen *open)
{
    return open->session == t->state.session && t->attachment.since != 0 &&
           !tab_is_reopened(&t->state);
}

/* A goodbye by HTTP arrives as a connection of its own, which opens the tab
 * only to close it. True if that goodbye may be an earlier page's, and must
 * leave the tab alone. */
static bool outlasts_goodbye(const struct tab *t, const Pb__TabOpen *open)
{
    return open->session != t->state.session ||
           (t->conn != NULL && !is_current_page(t, open));
}

/* Moves an existing tab to `c`, whose client has opened it with the same name
 * and secret. The tab keeps its session, roles and epochs. */
static void take_over(struct hub *h, struct browser_conn *c, struct tab *t,
                      const Pb__TabOpen *open)
{
    struct browser_conn *old = t->conn;
    if (old != c) {
        t->liveness.awaits_echo = !is_current_page(t, open);
    }
    if (old == c) {
        leave_conn(h, t); /* the page woke up and starts again */
    } else if (old != NULL) {
        const struct hub_refusal r = {0, BATON_CONFLICT,
                                      "the tab moved to another connection"};
        send_ended(h, old, t->number, &r, END_REASON(REPLACED));
        leave_conn(h, t);
        if (old->tabs == NULL && !c->only_leaves) {
            hub_conn_close(h, old, PB__CLOSE_CODE__CLOSE_REPLACED,
                           "the device connected again");
        }
    }
    /* This saves attachment.since, which join_conn() may clear. The revision
     * keeps the tab's messages in order while the cluster is unreachable. */
    hub_copies_tab_reconnected(c, t);
    join_conn(h, c, t, open->tab);
    /* The client doesn't know the session's id, as after a reload. An ATTACH
     * must protect the session from the previous page's goodbye. */
    if (t->state.session != 0 && open->session != t->state.session) {
        tab_state_begin_reopening(&t->state);
        t->attachment.since = 0;
    }
    t->restricted = is_restricted(c);
    t->resumed = true;
    h->counts.resumed++;
}

static const char number_in_use[] =
    "a tab's number must not be 0 or in use on its connection";

/* Checks a TabOpen's fields and the token's permission. Returns NULL, or the
 * refusal's message with its *status. */
static const char *request_error(struct hub *h, const struct browser_conn *c,
                                 const Pb__TabOpen *open,
                                 enum baton_status *status)
{
    *status = BATON_INVALID;
    if (open->tab == 0) {
        return number_in_use;
    }
    const char *error = hub_name_error(h, "tab", open->name);
    if (error != NULL) {
        return error;
    }
    if (open->secret.len != BATON_SECRET_BYTES) {
        return "a tab's secret has 16 bytes";
    }
    if (open->failover_ms != 0 && (open->failover_ms < FAILOVER_MIN_MS ||
                                   open->failover_ms > 2 * LONG_RIGHT_MAX_MS)) {
        return "a tab's failover must be from 5000 to 120000 ms";
    }
    error = hub_capabilities_error(h, open->capabilities, open->n_capabilities);
    if (error == NULL) {
        error = hub_features_error(open->features, open->n_features);
    }
    if (error == NULL) {
        error = hub_slot_error(c, open, status);
    }
    if (error != NULL) {
        return error;
    }
    *status = BATON_NOT_ALLOWED;
    if ((c->scopes & TOKEN_SCOPE_SESSION) == 0) {
        return "the token doesn't allow sessions: its scope lacks the word "
               "session (for a login service's own scope, set the relay's "
               "ignore-scope)";
    }
    return NULL;
}

/* Returns the device's open tab with that name, or NULL. */
static struct tab *find_by_name(const struct hub_device *d, const char *name)
{
    struct tab *t = d->tabs;
    while (t != NULL &&
           (!tab_is_open(&t->state) || strcmp(t->name, name) != 0)) {
        t = t->device_next;
    }
    return t;
}

/* Returns the ordinary tab of a contender's page; NULL: there is none. */
static const struct tab *page_of(const struct browser_conn *c,
                                 const struct tab *t)
{
    return tab_is_contender(t) ? find_by_name(c->device, t->contender->real.tab)
                               : NULL;
}

/* Taking over a tab needs its secret. A token that forbids leading must not get
 * a tab that may lead, and a late goodbye must not get the tab at all. */
static bool may_take_over(const struct browser_conn *c, const struct tab *t,
                          const Pb__TabOpen *open)
{
    const bool has_secret =
        memcmp(t->secret, open->secret.data, sizeof t->secret) == 0;
    const bool exceeds_token = !t->restricted && is_restricted(c);
    const bool is_late_goodbye = c->only_leaves && outlasts_goodbye(t, open);
    return has_secret && !exceeds_token && !is_late_goodbye;
}

/* Checks a TabOpen against the existing tabs and the connection's limits. `t`
 * is the open tab that has the name already, or NULL. Returns NULL, or the
 * refusal's message with its *status. */
static const char *admission_error(const struct hub *h,
                                   const struct browser_conn *c,
                                   const struct tab *t, const Pb__TabOpen *open,
                                   enum baton_status *status)
{
    const struct tab *same = hub_tab_of(c, open->tab);
    *status = BATON_INVALID;
    if (same != NULL && same != t) {
        return number_in_use;
    }
    *status = BATON_CONFLICT;
    if (t != NULL && !may_take_over(c, t, open)) {
        return hub_name_in_use;
    }
    *status = BATON_LIMIT;
    if (t != NULL && t->conn == c) {
        return NULL;
    }
    if (open->slot[0] != '\0') {
        return hub_slot_limit(c, open);
    }
    return conn_ordinary_tabs(c) >= h->o.tabs_per_connection
               ? "too many tabs on one connection"
               : NULL;
}

static void take_settings(struct tab *t, const Pb__TabOpen *open)
{
    hub_capabilities_set(t, open->capabilities, open->n_capabilities);
    set_observer(t, open->observer || open->idle);
    set_failing(t, open->failing);
    hub_idle_set(t, open->idle_device, open->idle_group);
    hub_features_set(t, open->features, open->n_features);
    t->liveness.late_timers = open->late;
}

/* Serials count up and may wrap, so the signed difference says which connection
 * is older. */
static bool has_newer_conn(const struct tab *t, const struct browser_conn *c)
{
    return (int32_t)(c->serial - t->attachment.conn_serial) < 0;
}

bool hub_tab_open(struct hub *h, struct browser_conn *c,
                  const Pb__TabOpen *open, uint32_t re)
{
    struct hub_refusal r = {.re = re};
    r.message = request_error(h, c, open, &r.status);
    if (r.message != NULL) {
        send_ended(h, c, open->tab, &r, END_REASON(NONE));
        return false;
    }
    char hash[NAME_BYTES_MAX + 1];
    const char *name = open->name;
    struct hub_device *d = c->device;
    if (open->slot[0] != '\0') {
        d = hub_slot_device(h, c, open, hash);
        name = hash;
    }
    struct tab *t = find_by_name(d, name);
    r.message = admission_error(h, c, t, open, &r.status);
    if (r.message != NULL) {
        send_ended(h, c, open->tab, &r, END_REASON(NONE));
        hub_device_trim(h, d);
        return false;
    }
    if (t != NULL && has_newer_conn(t, c)) {
        /* The tab has moved on to a newer connection, so this frame may be
         * late. If the client does still use this connection, the close makes
         * it reconnect. */
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_REPLACED,
                       "the device connected again");
        return false;
    }
    if (t != NULL) {
        take_over(h, c, t, open);
    } else {
        t = make_tab(c, d, name, open);
        hub_rtt_inherit(t, c, page_of(c, t));
        join_conn(h, c, t, open->tab);
        hub_long_right_init(h, t, open->failover_ms);
    }
    /* A returning tab may still lead by a right from its last connection. */
    hub_right_inherit(h, t, open->session != 0 || t->resumed);
    t->re = re;
    take_settings(t, open);
    if (tab_is_attached(&t->state)) {
        hub_tab_send_state(h, t);
    }
    hub_session_schedule(h, t);
    return true;
}

const char *hub_tab_update(struct hub *h, struct tab *t,
                           const Pb__TabUpdate *update)
{
    const char *error =
        hub_capabilities_error(h, update->capabilities, update->n_capabilities);
    if (error == NULL) {
        hub_capabilities_set(t, update->capabilities, update->n_capabilities);
    }
    if (update->set_features) {
        const char *features_error =
            hub_features_error(update->features, update->n_features);
        if (features_error == NULL) {
            hub_features_set(t, update->features, update->n_features);
        }
        error = error != NULL ? error : features_error;
    }
    if (update->set_idle) {
        hub_idle_set(t, update->idle_device, update->idle_group);
    }
    if (update->set_failing) {
        set_failing(t, update->failing);
    }
    if (update->set_observer) {
        set_observer(t, update->observer);
    }
    if (update->state.len > 0 &&
        (t->lead[HUB_DEVICE].epoch != 0 || t->lead[HUB_GROUP].epoch != 0)) {
        set_last_will(t, codec_bytes(update->state));
        t->last_will.set_ms = h->now_ms;
    }
    t->liveness.late_timers =
        update->set_late ? update->late : t->liveness.late_timers;
    hub_session_schedule(h, t);
    return error;
}

void hub_tab_send_state(struct hub *h, struct tab *t)
{
    if (t->conn == NULL || !tab_is_attached(&t->state)) {
        return;
    }
    Pb__TabState state = PB__TAB_STATE__INIT;
    state.tab = t->number;
    state.session = t->state.session;
    state.device_role = (Pb__Role)t->lead[HUB_DEVICE].role;
    state.group_role = (Pb__Role)t->lead[HUB_GROUP].role;
    state.resumed = t->resumed;
    state.slot = tab_is_contender(t);
    state.has_failover = t->right.asked_ms != 0;
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.re = t->re;
    frame.body_case = PB__RELAY_FRAME__BODY_STATE;
    frame.state = &state;
    t->re = 0;
    if (!tab_is_contender(t)) {
        /* Contenders get their sessions only once an ordinary tab has one. */
        hub_slots_admit(h, t->conn);
    }
    (void)hub_send(h, t->conn, HUB_CONTROL, &frame);
}
