/* Chooses the next call to the cluster that a tab's session needs, and queues
 * the tab for it. The choice follows from the tab's state (tab_state.h):
 *
 *   An open tab
 *     UNCHECKED           SESSION, to learn whose the session is
 *     DETACHED, IN_DOUBT  ATTACH if the session's id is known, else OPEN
 *     ATTACHED            ATTACH after a reconnect, else LONG_RIGHT, UPDATE or
 *                         FEATURES if something has changed
 *   A tab that has left
 *     ATTACHED            CLOSE
 *     IN_DOUBT            CLOSE if the id is known, else OPEN to learn it
 *   Only after a goodbye, also
 *     UNCHECKED           SESSION
 *     DETACHED            ATTACH if the id is known, so that a CLOSE works
 *
 * hub_dispatch.c asks again when the tab leaves the queue, so one call covers
 * all that happened during the wait. hub_session_result.c takes the answer.
 * hub_sessions.h tells the whole story. */
#include <string.h>

#include "relay/hub/hub_inner.h"

/* True while a tab that has left still has a session under this tab's name. The
 * cluster allows a name only once on a device. */
static bool name_is_closing(const struct tab *t)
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

/* True if the tab has shown, by an echo or its TabOpen, that it was on this
 * connection after the last time when it may have moved away (doubt_ms).
 *
 * After a relay was paused or cut off for longer than its lease, its
 * connections may be dead without its knowledge, and other relays may have
 * their sessions. An ATTACH would take such a session back. So the hub first
 * wants the echo of a new ping, which can't have waited in a buffer. */
static bool has_sign_of_life(const struct hub *h, const struct tab *t)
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
    const bool needs_attach =
        !tab_is_attached(&t->state) || t->attachment.since == 0;
    if (c == NULL || !needs_attach || has_sign_of_life(h, t)) {
        return;
    }
    /* A ping that is under way will do, unless it left before doubt_ms. */
    const bool ping_under_way = t->liveness.unanswered_ms != 0 &&
                                hub_ping_sent_ms(h, c, c->pings) >= doubt_ms;
    if (!ping_under_way) {
        c->next_ping_ms =
            min_u64(c->next_ping_ms, max_u64(h->now_ms, doubt_ms));
        hub_conn_schedule(h, c);
    }
}

static enum hub_call_type call_to_attach(const struct tab *t)
{
    return tab_is_unchecked(&t->state) ? HUB_SESSION : HUB_ATTACH;
}

/* Chooses the next call towards closing the session of a tab that has left.
 * False: this relay has nothing to close, or not yet. */
static bool next_to_end(const struct hub *h, const struct tab *t,
                        enum hub_call_type *out)
{
    if (tab_may_be_attached(&t->state)) {
        *out = HUB_CLOSE;
        return h->now_ms >= hub_close_at(h, t);
    }
    /* A tab in doubt repeats its OPEN to learn the session's id. Any other
     * session isn't on this relay's lease, and only a goodbye justifies
     * attaching it for the CLOSE. */
    *out = tab_is_in_doubt(&t->state) ? HUB_OPEN : call_to_attach(t);
    return tab_is_in_doubt(&t->state) ||
           (tab_said_goodbye(&t->state) && t->state.session != 0 &&
            has_sign_of_life(h, t));
}

/* True if an ordinary tab of the connection has a session. That shows that the
 * policy's limits admit the device, so its contenders may get sessions, too. A
 * *contender* is an extra tab that a page opens only to compete for a *slot*, a
 * baton that the app names. */
static bool admits_contenders(const struct browser_conn *c)
{
    const struct tab *t = c->tabs;
    while (t != NULL && (tab_is_contender(t) || !tab_is_attached(&t->state))) {
        t = t->conn_next;
    }
    return t != NULL;
}

bool hub_session_next(const struct hub *h, const struct tab *t,
                      enum hub_call_type *out)
{
    if (t->call.tag != 0) {
        return false; /* the previous call has no answer yet */
    }
    if (!tab_is_open(&t->state)) {
        /* The timer runs while the client may still lead, or delays a retry. */
        return t->timer == 0 && next_to_end(h, t, out);
    }
    /* `since` is 0 until the session is attached for the present connection. */
    if (tab_is_attached(&t->state) && t->attachment.since == 0 &&
        t->conn != NULL && has_sign_of_life(h, t)) {
        *out = HUB_ATTACH;
        return true;
    }
    if (tab_is_attached(&t->state) && t->right.change_due && t->conn != NULL &&
        t->attachment.since != 0) {
        *out = HUB_LONG_RIGHT;
        return true;
    }
    if (tab_is_attached(&t->state)) {
        *out = t->capabilities.changed != 0 ? HUB_UPDATE : HUB_FEATURES;
        return t->capabilities.changed != 0 ||
               (t->capabilities.features_changed && !t->capabilities.withheld);
    }
    *out = t->state.session != 0 ? call_to_attach(t) : HUB_OPEN;
    /* A disconnected client may be at another relay by now. */
    return t->conn != NULL && has_sign_of_life(h, t) && !name_is_closing(t) &&
           (!tab_is_contender(t) || admits_contenders(t->conn));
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
        /* The correlation id links a client's frame to its call in the logs.
         * Keep the id only if a call may still follow from that frame. */
        t->call.correlation.known =
            t->call.correlation.known &&
            (t->call.tag != 0 || !tab_is_attached(&t->state));
        return;
    }
    t->call.queued = true;
    const struct pending_call c = {
        .class = CALLS_SESSIONS, .tab = t, .group = t->conn_group};
    (void)hub_call(h, &c);
}

void hub_slots_admit(struct hub *h, const struct browser_conn *c)
{
    for (struct tab *t = c->tabs; c->contenders_n > 0 && t != NULL;
         t = t->conn_next) {
        if (tab_is_contender(t) && !tab_is_attached(&t->state)) {
            hub_session_schedule(h, t);
        }
    }
}
