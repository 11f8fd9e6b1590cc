/* Brings a tab's session in the cluster to the state that its client wants, by
 * one call at a time. hub_session_call.c chooses the call, and this file takes
 * the answers and the session's events.
 *
 * A hello or an ATTACH can be late, and must not take the session from a later
 * connection. So each connection attaches the session, and names the attachment
 * that it replaces. If that's wrong, the answer has the right one. We use it
 * only after the tab has answered another ping, so it was still here then.
 *
 * A goodbye can be late, too, and closes its session without a wait for the
 * tab's right. By then, the tab may have *reopened* that session by its name
 * and secret alone. The cluster marks such a session before the tab gets a
 * grant. From then on, a goodbye closes it only if it comes over the connection
 * that is known to be the tab's newest. Otherwise the tab's silence ends the
 * session. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "relay/hub/hub_inner.h"
#include "relay/hub/sessions/hub_reserve.h"

/* after a lost answer, events may be for an unknown session for this long */
#define UNSURE_MS 60000

/* --- holding -------------------------------------------------------------- */

/* Pings of this millisecond may have left before the cluster's answer came. */
static void doubt_tab(const struct hub *h, struct tab *t, uint32_t attachment)
{
    t->attachment.number = attachment;
    t->liveness.doubt_ms = h->now_ms + 1;
}

static void let_go(struct hub *h, struct tab *t)
{
    if (tab_is_attached(&t->state)) {
        tab_state_detach(&t->state);
        (void)map_take(&h->sessions.by_id, t->state.session, t);
    }
}

static void hold(struct hub *h, struct tab *t, uint64_t session)
{
    let_go(h, t);
    struct tab *other = map_get(&h->sessions.by_id, session);
    if (other != NULL) {
        /* It had our secret, so both are the same tab. */
        hub_lead_drop(h, other, "another tab took over the session");
        let_go(h, other);
        tab_state_forget_session(&other->state);
        if (tab_is_open(&other->state)) {
            hub_tab_end(h, other, BATON_CONFLICT,
                        "another connection took over the tab's session");
        }
    }
    tab_state_attach(&t->state, session);
    map_put(&h->sessions.by_id, session, t);
}

/* Tells the client about its session, then sends the messages that waited for
 * it. */
static void tell_held(struct hub *h, struct tab *t)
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

/* An OPEN has found another session under the tab's name. If the tab is in
 * doubt, that session may be the result of its own earlier OPEN. So the doubt
 * stays in the two branches that leave this question open. */
static void open_conflicted(struct hub *h, struct tab *t,
                            const struct baton_reply *r,
                            struct hub_refusal *out)
{
    const uint64_t existing = r->detail > 0 ? (uint64_t)r->detail : 0;
    if (tab_is_attached(&t->state) && existing == t->state.session) {
        /* The session's events have arrived before this answer. */
        tab_state_resolve(&t->state);
    } else if (tab_is_open(&t->state) && t->restricted) {
        out->status = BATON_CONFLICT;
        out->message = hub_name_in_use;
    } else if (tab_is_open(&t->state) && existing != 0) {
        tab_state_begin_conflict(&t->state, existing);
        doubt_tab(h, t, HUB_FIRST_ATTACHMENT);
    } else if (existing != 0 && map_get(&h->sessions.by_id, existing) == NULL) {
        /* The tab has left, so a CLOSE follows. That is safe even for another
         * relay's session, because the cluster then refuses the CLOSE. */
        hold(h, t, existing);
    } else {
        tab_state_resolve(&t->state);
        out->status = r->status;
        out->message = r->message;
    }
}

/* Takes the answer to an OPEN, and sets *out if the tab must end. EXPIRED is
 * about the relay's lease, so the call is retried on the next lease. */
static void opened(struct hub *h, struct tab *t, const struct baton_reply *r,
                   struct hub_refusal *out)
{
    if (r->status == BATON_CONFLICT) {
        open_conflicted(h, t, r, out);
        return;
    }
    update_doubt(t, r->status);
    if (r->status == BATON_OK) {
        h->counts.opened++;
        t->resumed = false;
        hold(h, t, r->id);
        tell_held(h, t);
    } else if (!status_is_temporary(r->status) && r->status != BATON_EXPIRED) {
        out->status = r->status;
        out->message = r->message;
    }
}

static void resume(struct hub *h, struct tab *t)
{
    hold(h, t, t->state.session);
    t->resumed = true;
    tab_state_end_conflict(&t->state);
    hub_capabilities_resend(t);
    h->counts.resumed++;
    tell_held(h, t);
}

static void attached(struct hub *h, struct tab *t, const struct baton_reply *r,
                     struct hub_refusal *out)
{
    if (r->status == BATON_CONFLICT && r->reason == REASON_ATTACHMENT) {
        doubt_tab(h, t, (uint32_t)r->detail);
        return;
    }
    /* Its events came first, or it only has a new connection. */
    if (tab_is_attached(&t->state) && r->status != BATON_OK) {
        t->liveness.alive_ms = 0; /* the next sign of life repeats the call */
    } else if (tab_is_attached(&t->state) && t->liveness.doubt_ms != 0) {
        hub_capabilities_resend(
            t); /* another relay may have had it meanwhile */
    }
    if (tab_is_attached(&t->state)) {
        return;
    }
    update_doubt(t, r->status);
    if (r->status == BATON_OK) {
        resume(h, t);
    } else if (status_is_temporary(r->status) || r->status == BATON_EXPIRED) {
        /* After a goodbye, close the session wherever it is; otherwise wait for
         * a new sign of life. */
        t->liveness.alive_ms =
            tab_is_open(&t->state) ? 0 : t->liveness.alive_ms;
    } else if (tab_is_found_by_name(&t->state) &&
               r->status == BATON_NOT_ALLOWED) {
        out->status = BATON_CONFLICT;
        out->message = hub_name_in_use;
    } else {
        /* The session is gone or was never ours: open a new one. */
        tab_state_forget_session(&t->state);
        tab_state_end_conflict(&t->state);
    }
}

/* Ends a tab that has brought another user's session, and its connection unless
 * that serves the token's user. */
static void refuse_foreign(struct hub *h, struct tab *t)
{
    struct browser_conn *c = t->conn;
    const struct tab *other = c == NULL ? NULL : c->tabs;
    while (other != NULL && !tab_is_attached(&other->state)) {
        other = other->conn_next;
    }
    /* A later page may only want to say the last user's goodbye. */
    if (c != NULL && other == NULL) {
        hub_owner_abandon(h, c);
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_FORBIDDEN, hub_other_user);
    }
    hub_tab_end(h, t, BATON_NOT_ALLOWED, hub_other_user);
    if (c != NULL) {
        hub_op_buffered(h, c);
    }
}

static void checked(struct hub *h, struct tab *t, const struct baton_reply *r)
{
    const bool foreign = hub_owner_learn(t, r);
    if (!tab_is_open(&t->state)) {
        hub_tab_free_if_idle(h, t);
    } else if (foreign) {
        refuse_foreign(h, t);
    } else {
        hub_session_schedule(h, t);
        if (t->conn != NULL) {
            hub_op_buffered(h, t->conn);
        }
    }
}

/* An open or attach has succeeded. The tab may have reconnected meanwhile. */
static void note_attachment(struct hub *h, struct tab *t,
                            const struct pending_call *call,
                            const struct baton_reply *r)
{
    t->attachment.number = (uint32_t)r->detail;
    const bool was_reopening = tab_is_reopening(&t->state);
    if (was_reopening && call->type == HUB_ATTACH && !call->reopens) {
        return; /* the call is older than the reopening, so another follows */
    }
    /* The answer to an ATTACH reports the session's mark in `epoch`. */
    tab_state_end_reopening(&t->state,
                            call->type == HUB_ATTACH && r->epoch != 0);
    if (call->serial == t->attachment.conn_serial) {
        t->attachment.since = r->revision;
    }
    if (was_reopening && tab_is_attached(&t->state)) {
        hub_lead_begin(h, t);
    }
    if (t->conn != NULL) {
        hub_activity_since(h, t->conn, t->attachment.since);
    }
}

/* The namespace is throttled, and the call had no effect. It says nothing about
 * earlier calls. No retry waits in a queue, where it would hold up the tab's
 * CLOSE. */
static void throttled(struct hub *h, struct tab *t,
                      const struct pending_call *call,
                      const struct baton_reply *r)
{
    static const struct baton_reply busy = {.status = BATON_BUSY};
    (void)hub_capabilities_done(h, call, &busy);
    t->capabilities.changed = t->capabilities.known;
    if (tab_is_open(&t->state) && call->type == HUB_OPEN &&
        !tab_is_attached(&t->state)) {
        hub_tab_end(h, t, r->status, r->message);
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

void hub_session_done(struct hub *h, struct tab *t,
                      const struct pending_call *call,
                      const struct baton_reply *r)
{
    if (call->type == HUB_SESSION) {
        checked(h, t, r);
        return;
    }
    if (r->status == BATON_LIMIT && reason_is_throttle(r->reason)) {
        throttled(h, t, call, r);
        return;
    }
    if (r->status == BATON_UNKNOWN) {
        h->sessions.lost_answer_until_ms = h->now_ms + UNSURE_MS;
    }
    if (r->status == BATON_OK &&
        (call->type == HUB_OPEN || call->type == HUB_ATTACH)) {
        note_attachment(h, t, call, r);
    }
    struct hub_refusal refusal = {.re = t->re, .status = BATON_OK};
    const bool away = status_is_temporary(r->status);
    /* Nothing happened if an older cluster refused the call. */
    switch (hub_capabilities_done(h, call, r) ? HUB_FEATURES : call->type) {
    case HUB_FEATURES:
        break;
    case HUB_OPEN:
        opened(h, t, r, &refusal);
        break;
    case HUB_ATTACH:
        attached(h, t, r, &refusal);
        break;
    case HUB_UPDATE:
        /* Don't repeat a refused update. If the session is gone, an event
         * reports that. */
        t->capabilities.changed =
            away ? t->capabilities.known : t->capabilities.changed;
        break;
    case HUB_CLOSE:
        if (t->last_will.state.n > 0 && !away && r->status != BATON_OK) {
            /* The state may exceed the policy's limit. Close the session
             * without it. */
            free((void *)(uintptr_t)t->last_will.state.data);
            t->last_will.state = (struct bytes){0};
        } else if (!away) {
            let_go(h, t);
            tab_state_forget_session(&t->state);
            tab_state_resolve(&t->state);
        }
        break;
    default:
        ASSERT(!"a call that no tab waits for");
    }
    if (refusal.status != BATON_OK) {
        tab_state_forget_session(&t->state);
    }
    if (!tab_is_open(&t->state)) {
        hub_tab_free_if_idle(h, t);
    } else if (refusal.status != BATON_OK) {
        hub_tab_end(h, t, refusal.status, refusal.message);
    } else {
        hub_session_schedule(h, t);
    }
}

/* Finds the tab of a session whose answer was lost or is still to come. NULL:
 * none waits for it. */
static struct tab *find_waiting(struct hub *h, const struct baton_event *e)
{
    char name[2 * NAME_BYTES_MAX + 2];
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
    while (t != NULL &&
           (tab_is_attached(&t->state) || tab_is_unchecked(&t->state) ||
            strcmp(t->name, e->tab) != 0 ||
            (!tab_is_in_doubt(&t->state) &&
             (t->call.tag == 0 || t->state.session != e->session)))) {
        t = t->device_next;
    }
    return t;
}

static struct tab *hold_early(struct hub *h, const struct baton_event *e)
{
    struct tab *t = find_waiting(h, e);
    if (t == NULL) {
        return NULL;
    }
    if (t->state.session == e->session) {
        resume(h, t);
    } else {
        hold(h, t, e->session);
        tell_held(h, t);
    }
    hub_session_schedule(h, t);
    return t;
}

void hub_session_event(struct hub *h, const struct baton_event *e)
{
    struct tab *t = map_get(&h->sessions.by_id, e->session);
    const bool ends =
        e->type == BATON_SESSION_CLOSED || e->type == BATON_SESSION_TAKEN;
    if (t == NULL && !ends &&
        (h->classes[CALLS_SESSIONS].out > 0 ||
         h->now_ms < h->sessions.lost_answer_until_ms)) {
        t = hold_early(h, e);
    }
    if (t == NULL) {
        if (e->type == BATON_SESSION_CLOSED) {
            hub_reservation_closed(h, e);
        }
        return;
    }
    if (!ends) {
        if (hub_lead_event(h, t, e)) {
            hub_tab_send_state(h, t);
        }
        return;
    }
    let_go(h, t);
    if (!tab_is_open(&t->state)) {
        tab_state_resolve(&t->state);
        heap_drop(&h->timers, &t->timer);
        hub_tab_free_if_idle(h, t);
        return;
    }
    hub_lead_drop(h, t, "the session has ended");
    if (e->type == BATON_SESSION_TAKEN && t->conn != NULL &&
        (t->attachment.since == 0 || t->attachment.since > e->revision)) {
        /* An earlier connection's attach may have come just before ours. If
         * ours has succeeded, the session's grants follow without another call.
         */
        if (t->attachment.since != 0) {
            tab_state_doubt(&t->state);
            h->sessions.lost_answer_until_ms = h->now_ms + UNSURE_MS;
        }
        doubt_tab(h, t, t->attachment.number);
        hub_session_schedule(h, t);
        return;
    }
    if (e->type == BATON_SESSION_TAKEN) {
        tab_state_forget_session(&t->state);
        hub_tab_end(h, t, BATON_CONFLICT, "the tab moved to another relay");
        return;
    }
    /* The lease's end only detached the session; the tab can attach it again
     * and keep its roles. */
    h->sessions.doubt_ms = h->now_ms;
    hub_session_schedule(h, t);
}
