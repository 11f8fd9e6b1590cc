/* Finds the next call that a tab's session needs, and marks the tab as due:
 *
 *   an unknown session   SESSION, to learn whose it is (hub_owner.h)
 *   wanted, none held    OPEN, or ATTACH to its former session
 *   wanted, reconnected  ATTACH, though we hold it
 *   wanted, held         UPDATE or FEATURES if something changed
 *   not wanted, unsure   OPEN again, to learn what there is to close
 *   not wanted, held     CLOSE
 *   said goodbye         ATTACH to its former session, to close it
 */
#include <string.h>

#include "relay/hub/hub_inner.h"

/* True while a tab that left has the same name and its session isn't closed
 * yet. */
static bool must_wait(const struct tab *t)
{
    if (t->device->left_n == 0) {
        return false;
    }
    for (const struct tab *o = t->device->tabs; o != NULL; o = o->device_next) {
        if (o != t && !tab_is_open(&o->state) &&
            strcmp(o->name, t->name) == 0) {
            return true;
        }
    }
    return false;
}

/* After a relay was paused or cut off for longer than its lease, its
 * connections may be dead without its knowledge, and other relays may have
 * their sessions. So it asks for a session only after a new sign of life from
 * the tab, one that can't have waited in a buffer. The same holds for retries
 * after the cluster was away. */
static bool is_here(const struct hub *h, const struct tab *t)
{
    return t->liveness.alive_ms != 0 &&
           t->liveness.alive_ms >=
               max_u64(h->sessions.doubt_ms, t->liveness.doubt_ms);
}

void hub_session_ping_if_needed(struct hub *h, const struct tab *t)
{
    struct browser_conn *c = t->conn;
    const uint64_t doubt_ms =
        max_u64(h->sessions.doubt_ms, t->liveness.doubt_ms);
    if (c != NULL &&
        (!tab_is_attached(&t->state) || t->attachment.since == 0) &&
        !is_here(h, t) &&
        (t->liveness.unanswered_ms == 0 ||
         c->ping_ms[c->pings % HUB_PINGS] < doubt_ms)) {
        c->next_ping_ms =
            min_u64(c->next_ping_ms, max_u64(h->now_ms, doubt_ms));
        hub_conn_schedule(h, c);
    }
}

static enum hub_call_type call_to_attach(const struct tab *t)
{
    return tab_is_unchecked(&t->state) ? HUB_SESSION : HUB_ATTACH;
}

/* Picks the call that ends the session of a tab without a client. The session
 * may be unknown, ours, or another relay's. */
static bool next_to_end(const struct hub *h, const struct tab *t,
                        enum hub_call_type *out)
{
    if (tab_may_be_attached(&t->state)) {
        *out = HUB_CLOSE;
        return true;
    }
    *out = tab_is_in_doubt(&t->state) ? HUB_OPEN : call_to_attach(t);
    return tab_is_in_doubt(&t->state) ||
           (tab_said_goodbye(&t->state) && t->state.session != 0 &&
            is_here(h, t));
}

/* True if a tab of the connection has a session, so its contenders may, too. */
static bool admits_contenders(const struct browser_conn *c)
{
    const struct tab *t = c->tabs;
    while (t != NULL && (t->is_contender || !tab_is_attached(&t->state))) {
        t = t->conn_next;
    }
    return t != NULL;
}

bool hub_session_next(const struct hub *h, const struct tab *t,
                      enum hub_call_type *out)
{
    if (t->call.tag != 0) {
        return false;
    }
    if (!tab_is_open(&t->state)) {
        return t->timer == 0 && next_to_end(h, t, out);
    }
    if (tab_is_attached(&t->state) && t->attachment.since == 0 &&
        t->conn != NULL && is_here(h, t)) {
        *out = HUB_ATTACH;
        return true;
    }
    if (tab_is_attached(&t->state)) {
        *out = t->capabilities.changed != 0 ? HUB_UPDATE : HUB_FEATURES;
        return t->capabilities.changed != 0 ||
               (t->capabilities.features_changed && !t->capabilities.withheld);
    }
    *out = t->state.session != 0 ? call_to_attach(t) : HUB_OPEN;
    /* A disconnected client may be at another relay by now. */
    return t->conn != NULL && is_here(h, t) && !must_wait(t) &&
           (!t->is_contender || admits_contenders(t->conn));
}

void hub_correlate(const struct hub *h, struct tab *t)
{
    if (h->correlation.known) {
        t->call.correlation = h->correlation;
    }
}

void hub_session_schedule(struct hub *h, struct tab *t)
{
    enum hub_call_type type;
    hub_correlate(h, t);
    if (t->call.queued) {
        return;
    }
    if (!hub_session_next(h, t, &type)) {
        hub_session_ping_if_needed(h, t);
        /* The frame led to no call, unless one is still pending. */
        t->call.correlation.known =
            t->call.correlation.known &&
            (t->call.tag != 0 || !tab_is_attached(&t->state));
        return;
    }
    t->call.queued = true;
    const struct pending_call c = {
        .class = CALLS_SESSIONS, .tab = t, .group = t->user};
    (void)hub_call(h, &c);
}

void hub_slots_admit(struct hub *h, const struct browser_conn *c)
{
    for (struct tab *t = c->tabs; c->slots_n > 0 && t != NULL;
         t = t->conn_next) {
        if (t->is_contender && !tab_is_attached(&t->state)) {
            hub_session_schedule(h, t);
        }
    }
}
