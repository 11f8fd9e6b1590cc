/* Takes the cluster's answers and events about a tab's session, and moves the
 * tab to its next state (tab_state.h). hub_session_call.c then chooses the next
 * call. Events about batons go on to hub_lead.c.
 *
 * An answer can be lost, and a session's events can arrive before the answer
 * that names the session. So either may be the first news that a session is
 * attached. hub_sessions.h tells the whole story, with the rules for late
 * frames.
 *
 * A tab is *in doubt* while the hub doesn't know whether its OPEN or ATTACH had
 * an effect. The cluster numbers a session's *attachments*, and an ATTACH must
 * name the number that it replaces. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "domain/long_right.h"
#include "domain/retry.h"
#include "relay/hub/hub_inner.h"
#include "relay/hub/sessions/hub_reserve.h"

/* For this long after a lost answer, the hub searches for the tab of an event
 * whose session it doesn't know. The limit spares that search in normal
 * operation. */
#define LOST_ANSWER_MS 60000

/* --- attaching and detaching ---------------------------------------------- */

/* Sets the attachment that the next ATTACH replaces. A newer connection may
 * have made that attachment, so the ATTACH waits for the echo of a new ping. A
 * ping of this millisecond doesn't count: it may have left before the cluster's
 * answer came. */
static void require_echo(const struct hub *h, struct tab *t,
                         uint32_t attachment)
{
    t->attachment.number = attachment;
    t->liveness.doubt_ms = h->now_ms + 1;
}

static void detach_session(struct hub *h, struct tab *t)
{
    if (tab_is_attached(&t->state)) {
        tab_state_detach(&t->state);
        (void)map_take(&h->sessions.by_id, t->state.session, t);
    }
}

/* Records that `session` is on this relay's lease and belongs to `t`. A session
 * has one tab, so any other tab loses it. */
static void attach_session(struct hub *h, struct tab *t, uint64_t session)
{
    detach_session(h, t);
    struct tab *other = map_get(&h->sessions.by_id, session);
    if (other != NULL) {
        /* Both tabs have the session's secret, so they are for the same
         * page. */
        hub_lead_drop(h, other, "another tab took over the session",
                      END_REASON(REPLACED));
        detach_session(h, other);
        tab_state_forget_session(&other->state);
        if (tab_is_open(&other->state)) {
            hub_tab_end(h, other, END_REASON(REPLACED), BATON_CONFLICT,
                        "another connection took over the tab's session");
        }
    }
    tab_state_attach(&t->state, session);
    map_put(&h->sessions.by_id, session, t);
}

/* Sends the client its session, and then passes on the client's messages that
 * have waited for a session. */
static void announce_session(struct hub *h, struct tab *t)
{
    hub_tab_send_state(h, t);
    if (t->conn != NULL) {
        hub_deferred_send(h, t->conn);
    }
}

/* --- answers -------------------------------------------------------------- */

/* A temporary failure says nothing about earlier calls, so a doubt stays. */
static void update_doubt(struct tab *t, enum baton_status status)
{
    if (status == BATON_UNKNOWN) {
        tab_state_doubt(&t->state);
    } else if (!status_is_temporary(status)) {
        tab_state_resolve(&t->state);
    }
}

/* An OPEN has found a session under the tab's name; r->detail is its id.
 *
 *   the tab is open, but may not lead   refuse: the session may hold a baton
 *   the tab is open                     try an ATTACH with the tab's secret
 *   it has left, and the id is unused   close the session
 *   otherwise                           give up
 *
 * The session may be the result of the tab's own earlier OPEN. The first two
 * cases leave that question open, so a doubt stays. */
static void open_conflicted(struct hub *h, struct tab *t,
                            const struct baton_reply *r,
                            struct hub_refusal *out)
{
    const uint64_t existing = r->detail > 0 ? (uint64_t)r->detail : 0;
    if (tab_is_open(&t->state) && t->restricted) {
        out->status = BATON_CONFLICT;
        out->message = hub_name_in_use;
    } else if (tab_is_open(&t->state) && existing != 0) {
        tab_state_begin_conflict(&t->state, existing);
        require_echo(h, t, HUB_FIRST_ATTACHMENT);
    } else if (existing != 0 && map_get(&h->sessions.by_id, existing) == NULL) {
        /* The tab has left, so a CLOSE follows. That is safe even for another
         * relay's session, because the cluster then refuses the CLOSE. */
        attach_session(h, t, existing);
    } else {
        tab_state_resolve(&t->state);
        out->status = r->status;
        out->message = r->message;
    }
}

/* Takes the answer to an OPEN, and sets *out if the tab must end. EXPIRED is
 * about the relay's lease, so the call is retried on the next lease. */
static void open_done(struct hub *h, struct tab *t, const struct baton_reply *r,
                      struct hub_refusal *out)
{
    /* An earlier OPEN has succeeded, and the session's events have arrived
     * before this answer. The failure of a retry says nothing about that
     * session; if it has ended, an event follows. */
    if (tab_is_attached(&t->state) && r->status != BATON_OK) {
        update_doubt(t, r->status);
        return;
    }
    if (r->status == BATON_CONFLICT) {
        open_conflicted(h, t, r, out);
        return;
    }
    update_doubt(t, r->status);
    if (r->status == BATON_OK) {
        h->counts.opened++;
        t->resumed = false;
        attach_session(h, t, r->id);
        announce_session(h, t);
    } else if (!status_is_temporary(r->status) && r->status != BATON_EXPIRED) {
        out->status = r->status;
        out->message = r->message;
    }
}

/* The session that the tab has asked for is attached now. */
static void resume(struct hub *h, struct tab *t)
{
    attach_session(h, t, t->state.session);
    t->resumed = true;
    tab_state_end_conflict(&t->state);
    hub_capabilities_resend(t);
    h->counts.resumed++;
    announce_session(h, t);
}

/* Takes the answer to an ATTACH, and sets *out if the tab must end. */
static void attach_done(struct hub *h, struct tab *t,
                        const struct baton_reply *r, struct hub_refusal *out)
{
    if (r->status == BATON_CONFLICT && r->reason == REASON_ATTACHMENT) {
        /* The ATTACH named an outdated attachment; `detail` is the current
         * one. */
        require_echo(h, t, (uint32_t)r->detail);
        return;
    }
    if (r->status == BATON_NOT_ALLOWED && r->reason == REASON_LONG_RIGHT) {
        /* The tab's link was slow at another relay. The next ATTACH names the
         * right in `detail`. */
        hub_long_right_adopt(h, t, (uint32_t)r->detail);
        hub_rtt_replace(t);
        return;
    }
    /* The tab is attached already if the session's events came first, or if the
     * call was only for a new connection. */
    if (tab_is_attached(&t->state) && r->status != BATON_OK) {
        t->liveness.alive_ms = 0; /* the next sign of life repeats the call */
    } else if (tab_is_attached(&t->state) && t->liveness.doubt_ms != 0) {
        /* Another relay may have had the session meanwhile. */
        hub_capabilities_resend(t);
    }
    if (tab_is_attached(&t->state)) {
        return;
    }
    update_doubt(t, r->status);
    if (r->status == BATON_OK && t->state.session == 0) {
        /* The tab has lost its session and ended while this call was under way.
         * The call has brought the session back to this relay's lease, so a
         * CLOSE must follow, unless another tab has the session by now. */
        if (map_get(&h->sessions.by_id, r->id) == NULL) {
            attach_session(h, t, r->id);
        }
    } else if (r->status == BATON_OK) {
        resume(h, t);
    } else if (status_is_temporary(r->status) || r->status == BATON_EXPIRED) {
        /* An open tab may move to another relay, so its retry waits for a new
         * sign of life. A tab that has left can give none, and needs none. */
        t->liveness.alive_ms =
            tab_is_open(&t->state) ? 0 : t->liveness.alive_ms;
    } else if (tab_is_found_by_name(&t->state) &&
               r->status == BATON_NOT_ALLOWED) {
        /* The secret is wrong, so the name is another tab's. */
        out->status = BATON_CONFLICT;
        out->message = hub_name_in_use;
    } else {
        /* The session is gone or was never ours: open a new one. */
        tab_state_forget_session(&t->state);
        tab_state_end_conflict(&t->state);
        hub_lead_forget_epochs(t);
    }
}

/* Ends a tab that has brought another user's session. The connection is closed,
 * too, unless one of its tabs is attached and thus belongs to the token's
 * user. */
static void refuse_foreign(struct hub *h, struct tab *t)
{
    struct browser_conn *c = t->conn;
    const struct tab *other = c == NULL ? NULL : c->tabs;
    while (other != NULL && !tab_is_attached(&other->state)) {
        other = other->conn_next;
    }
    /* The new user's page may only be delivering the last user's goodbye, and
     * must then keep its connection. */
    if (c != NULL && other == NULL) {
        hub_owner_abandon(h, c);
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_FORBIDDEN, hub_other_user);
    }
    hub_tab_end(h, t, END_REASON(REFUSED), BATON_NOT_ALLOWED, hub_other_user);
    if (c != NULL) {
        hub_op_buffered(h, c);
    }
}

/* Takes the answer to HUB_SESSION, which says whose session the tab has brought
 * (hub_owner.h). */
static void check_done(struct hub *h, struct tab *t,
                       const struct baton_reply *r)
{
    const bool foreign =
        hub_owner_learn(t, r) && !hub_owner_outlived_cluster(h, t->conn);
    if (!tab_is_open(&t->state)) {
        hub_tab_free_if_idle(h, t);
    } else if (foreign) {
        refuse_foreign(h, t);
    } else {
        hub_session_schedule(h, t);
        if (t->conn != NULL) {
            /* The page's messages and writes may have waited for this check. */
            hub_op_buffered(h, t->conn);
        }
    }
}

/* Records the attachment that a successful OPEN or ATTACH has made. If the tab
 * has reconnected during the call, `since` stays 0, so that the new connection
 * gets an ATTACH of its own. */
static void note_attachment(struct hub *h, struct tab *t,
                            const struct pending_call *call,
                            const struct baton_reply *r)
{
    t->attachment.number = (uint32_t)r->detail;
    const bool was_reopening = tab_is_reopening(&t->state);
    if (was_reopening && call->type == HUB_ATTACH && !call->reopens) {
        return; /* the call is older than the reopening, so another follows */
    }
    /* A tab *reopens* its session if it returns without the session's id. The
     * cluster then marks the session, to protect it from the previous page's
     * goodbye. */
    tab_state_end_reopening(&t->state,
                            call->type == HUB_ATTACH &&
                                (r->epoch & SESSION_IS_REOPENED) != 0);
    if (call->serial == t->attachment.conn_serial) {
        t->attachment.since = r->revision;
    }
    if (was_reopening && tab_is_attached(&t->state)) {
        hub_lead_begin(h, t);
    }
    if (t->conn != NULL) {
        /* The revision also orders the device's activity, a text in its
         * presence, against reports from other connections. */
        hub_activity_since(h, t->conn, t->attachment.since);
    }
    /* A goodbye attaches the session, too, but shows no tab that is awake. */
    if (t->conn != NULL && !t->conn->only_leaves) {
        group_end_freeze(t->device->group->cached, t->device->name);
    }
}

/* True if access control has refused a call while an earlier one may have put a
 * session on this relay's lease. If the permission returns in time, that
 * session would hold its batons without a tab. Otherwise the cluster stops
 * renewing the lease, so the doubt need not last. */
static bool is_denied_in_doubt(const struct hub *h, const struct tab *t,
                               const struct baton_reply *r)
{
    return r->reason == REASON_VERB && t->state.phase == TAB_PHASE_IN_DOUBT &&
           h->now_ms < h->sessions.lost_answer_until_ms;
}

/* The namespace's quota or access control has refused the call. The call had no
 * effect, and says nothing about earlier calls. The retry waits for an echo or
 * a timer, because in a queue it would hold up the tab's CLOSE. */
static void call_not_judged(struct hub *h, struct tab *t,
                            const struct pending_call *call,
                            const struct baton_reply *r)
{
    /* As after a temporary failure, the values that the call carried must be
     * sent again. */
    static const struct baton_reply busy = {.status = BATON_BUSY};
    (void)hub_capabilities_done(h, call, &busy);
    t->capabilities.changed = t->capabilities.known;
    if (tab_is_open(&t->state) && r->reason == REASON_VERB) {
        hub_tab_end(h, t, END_REASON(REFUSED), r->status, r->message);
    } else if (tab_is_open(&t->state) && call->type == HUB_OPEN &&
               !tab_is_attached(&t->state)) {
        hub_tab_end(h, t, END_REASON(RATE_LIMITED), r->status, r->message);
    } else if (tab_is_open(&t->state)) {
        t->call.throttled = true;
    } else if (call->type == HUB_OPEN && tab_is_in_doubt(&t->state) &&
               t->timer == 0) {
        heap_put(&h->timers, (struct heap_item){h->now_ms + HUB_AGAIN_MS,
                                                HUB_TIMER_TAB, &t->timer});
    } else {
        hub_tab_free_if_idle(h, t);
    }
}

static void close_done(struct hub *h, struct tab *t, enum baton_status status)
{
    if (status_is_temporary(status)) {
        return;
    }
    if (status != BATON_OK && t->last_will.state.n > 0) {
        /* The state may exceed the policy's limit. The next CLOSE omits it. */
        free((void *)(uintptr_t)t->last_will.state.data);
        t->last_will.state = (struct bytes){0};
        return;
    }
    detach_session(h, t);
    tab_state_forget_session(&t->state);
    tab_state_resolve(&t->state);
}

/* Moves the tab to its next state, and sets *out if the tab must end. */
static void apply_answer(struct hub *h, struct tab *t,
                         const struct pending_call *call,
                         const struct baton_reply *r, struct hub_refusal *out)
{
    switch (call->type) {
    case HUB_FEATURES:
        break; /* hub_capabilities_done() has handled it */
    case HUB_OPEN:
        open_done(h, t, r, out);
        break;
    case HUB_ATTACH:
        attach_done(h, t, r, out);
        break;
    case HUB_UPDATE:
        /* A refused update isn't repeated. If the session is gone, an event
         * reports that. */
        if (status_is_temporary(r->status)) {
            t->capabilities.changed = t->capabilities.known;
        }
        break;
    case HUB_LONG_RIGHT:
        hub_long_right_changed(h, call, r);
        break;
    case HUB_CLOSE:
        close_done(h, t, r->status);
        break;
    default:
        ASSERT(!"a call that no tab waits for");
    }
}

void hub_session_done(struct hub *h, struct tab *t,
                      const struct pending_call *call,
                      const struct baton_reply *r)
{
    if (call->type == HUB_SESSION) {
        check_done(h, t, r);
        return;
    }
    if ((r->status == BATON_LIMIT && reason_is_throttle(r->reason)) ||
        (call->type != HUB_CLOSE && is_denied_in_doubt(h, t, r))) {
        call_not_judged(h, t, call, r);
        return;
    }
    if (r->status == BATON_UNKNOWN) {
        h->sessions.lost_answer_until_ms = h->now_ms + LOST_ANSWER_MS;
    }
    if (r->status == BATON_OK &&
        (call->type == HUB_OPEN || call->type == HUB_ATTACH)) {
        if (!hub_long_right_attached(t, r)) {
            hub_tab_send_state(h, t);
        }
        note_attachment(h, t, call, r);
    }
    struct hub_refusal refusal = {.re = t->re, .status = BATON_OK};
    const bool cluster_too_old = hub_capabilities_done(h, call, r);
    if (!cluster_too_old) {
        apply_answer(h, t, call, r, &refusal);
    }
    if (refusal.status != BATON_OK) {
        tab_state_forget_session(&t->state);
    }
    if (!tab_is_open(&t->state)) {
        hub_tab_free_if_idle(h, t);
    } else if (refusal.status != BATON_OK) {
        hub_tab_end(h, t, END_REASON(REFUSED), refusal.status, refusal.message);
    } else {
        hub_session_schedule(h, t);
    }
}

/* --- events --------------------------------------------------------------- */

/* True if the session of `e` can be the result of the tab's unanswered call:
 * the tab is in doubt, or its ATTACH of that session is under way. */
static bool awaits_session(const struct tab *t, const struct baton_event *e)
{
    if (tab_is_attached(&t->state) || tab_is_unchecked(&t->state) ||
        strcmp(t->name, e->tab) != 0) {
        return false;
    }
    return tab_is_in_doubt(&t->state) ||
           (t->call.tag != 0 && t->state.session == e->session);
}

/* Finds the tab for an event of an unknown session; NULL: there is none. */
static struct tab *find_waiting(struct hub *h, const struct baton_event *e)
{
    char name[2 * NAME_BYTES_MAX + 2];
    /* The scope is "NAMESPACE/GROUP" or "NAMESPACE/GROUP/DEVICE". */
    const char *slash = strchr(e->scope, '/');
    const char *end = slash == NULL ? NULL : strchrnul(slash + 1, '/');
    if (slash == NULL || (size_t)(end - e->scope) >= sizeof name) {
        return NULL;
    }
    memcpy(name, e->scope, (size_t)(end - e->scope));
    name[end - e->scope] = '\0';
    name[slash - e->scope] = '\0';
    const struct hub_group *group =
        hub_group_find(h, name, name + (slash - e->scope) + 1);
    const struct hub_device *d =
        group == NULL ? NULL : hub_device_find(h, group, e->device);
    struct tab *t = d == NULL ? NULL : d->tabs;
    while (t != NULL && !awaits_session(t, e)) {
        t = t->device_next;
    }
    return t;
}

/* Only sessions on this relay's lease have events here, so an event proves what
 * the missing answer would have said. Returns the tab that is attached now, or
 * NULL. */
static struct tab *attach_by_event(struct hub *h, const struct baton_event *e)
{
    struct tab *t = find_waiting(h, e);
    if (t == NULL) {
        return NULL;
    }
    if (t->state.session == e->session) {
        resume(h, t);
    } else {
        attach_session(h, t, e->session);
        announce_session(h, t);
    }
    hub_session_schedule(h, t);
    return t;
}

/* The session was closed, or has left this relay's lease. May free the tab. */
static void session_ended(struct hub *h, struct tab *t,
                          const struct baton_event *e)
{
    detach_session(h, t);
    t->long_right_confirmed = false;
    if (!tab_is_open(&t->state)) {
        tab_state_resolve(&t->state);
        heap_drop(&h->timers, &t->timer);
        hub_tab_free_if_idle(h, t);
        return;
    }
    hub_lead_drop(h, t, "the session has ended", end_reason_find(e->message));
    if (e->type == BATON_SESSION_TAKEN && t->conn != NULL &&
        (t->attachment.since == 0 || t->attachment.since > e->revision)) {
        /* The tab may have moved from relay A to this relay, and A's delayed
         * ATTACH has taken the session at e->revision. If this connection's
         * ATTACH is still to come (`since` is 0), it takes the session back. If
         * it has succeeded after A's, the session is back already: the doubt
         * lets attach_by_event() accept the grants that follow. */
        if (t->attachment.since != 0) {
            tab_state_doubt(&t->state);
            h->sessions.lost_answer_until_ms = h->now_ms + LOST_ANSWER_MS;
        }
        require_echo(h, t, t->attachment.number);
        hub_session_schedule(h, t);
        return;
    }
    if (e->type == BATON_SESSION_TAKEN) {
        tab_state_forget_session(&t->state);
        hub_tab_end(h, t, END_REASON(REPLACED), BATON_CONFLICT,
                    "the tab moved to another relay");
        return;
    }
    /* If the relay's lease has ended, the session is only detached: the tab can
     * attach it again and keep its roles. If the session is gone, that ATTACH
     * fails and an OPEN follows. */
    h->sessions.doubt_ms = h->now_ms;
    hub_session_schedule(h, t);
}

void hub_session_event(struct hub *h, const struct baton_event *e)
{
    struct tab *t = map_get(&h->sessions.by_id, e->session);
    const bool ends =
        e->type == BATON_SESSION_CLOSED || e->type == BATON_SESSION_TAKEN;
    /* An unknown session can be a tab's only while an answer is pending, or was
     * lost recently. */
    if (t == NULL && !ends &&
        (h->classes[CALLS_SESSIONS].out > 0 ||
         h->now_ms < h->sessions.lost_answer_until_ms)) {
        t = attach_by_event(h, e);
    }
    if (t == NULL) {
        if (e->type == BATON_SESSION_CLOSED) {
            /* A session without a tab may be a reserved key's
             * (hub_reserve.h). */
            hub_reservation_closed(h, e);
        }
        return;
    }
    if (ends) {
        session_ended(h, t, e);
    } else if (hub_lead_event(h, t, e)) {
        hub_tab_send_state(h, t);
    }
}
