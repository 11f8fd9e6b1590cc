/* Turns the cluster's events about a tab's batons into Offer, Grant and Revoke
 * frames for its client, and takes the answers to calls about batons.
 * hub_lead.h shows the steps of a hand-off.
 *
 * The two scopes nest: a tab that holds both batons starts to lead its device
 * first, and stops leading its group first. The cluster reports each scope in
 * an event of its own, so this file delays or adds frames to keep that
 * order.
 *
 * A Grant carries a *right*: the time for which the client may lead without
 * further news. A *parked* tab has no connection, and waits for a reconnect.
 * Levels count from 1 on the wire, so a level's entry is t->lead[level - 1]. */
#include "relay/hub/sessions/hub_lead.h"

#include <stdlib.h>
#include <string.h>

#include "domain/retry.h"
#include "relay/hub/hub_inner.h"

/* The cluster keeps a predecessor's state for this long, so a later fetch is
 * useless. */
#define STATE_KEPT_MS 60000
/* One log entry can change both scopes. The hub expects its second event within
 * this time of the first. */
#define SETTLING_MS 500
/* This long after a hand-off's deadline, the cluster has had ample time to act
 * on it. */
#define OVERDUE_MS 1000

static Pb__Level level_of(const struct baton_event *e)
{
    return e->group_scope ? PB__LEVEL__LEVEL_GROUP : PB__LEVEL__LEVEL_DEVICE;
}

/* --- offers --------------------------------------------------------------- */

/* Sends the pending offer, if there is one. A parked tab gets the offer when it
 * reconnects before the deadline, because an unanswered offer costs the tab a
 * cooldown, in which the cluster passes it over. */
static void send_offer(struct hub *h, const struct tab *t, Pb__Level level)
{
    const struct lead *l = &t->lead[level - 1];
    if (t->conn == NULL || l->offer == 0 || h->now_ms >= l->offer_until_ms) {
        return;
    }
    Pb__Offer offer = PB__OFFER__INIT;
    offer.tab = t->number;
    offer.level = level;
    offer.offer = l->offer;
    offer.deadline_ms =
        (uint32_t)min_u64(l->offer_until_ms - h->now_ms, UINT32_MAX);
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.body_case = PB__RELAY_FRAME__BODY_OFFER;
    frame.offer = &offer;
    (void)hub_send(h, t->conn, HUB_CONTROL, &frame);
}

static void offered(struct hub *h, struct tab *t, Pb__Level level,
                    const struct baton_event *e)
{
    struct lead *l = hub_lead_of(t, level);
    l->offer = e->epoch;
    l->offer_until_ms = h->now_ms + e->deadline_ms;
    send_offer(h, t, level);
}

static void resend_offers(struct hub *h, const struct tab *t)
{
    send_offer(h, t, PB__LEVEL__LEVEL_DEVICE);
    send_offer(h, t, PB__LEVEL__LEVEL_GROUP);
}

/* --- grants --------------------------------------------------------------- */

/* True if the order of the scopes allows a Grant at `level` now. The group's
 * Grant depends on the device's baton:
 *
 *   the tab holds it   its Grant must be sent, and no successor may wait
 *   the tab doesn't    the wait for its event must be over; see settle() */
static bool may_announce(const struct hub *h, const struct tab *t,
                         Pb__Level level)
{
    const struct lead *device = &t->lead[HUB_DEVICE];
    if (level == PB__LEVEL__LEVEL_DEVICE) {
        return true;
    }
    return device->epoch == 0 ? h->now_ms >= t->settling_ms
                              : device->announced && device->yield_ms == 0;
}

static void grant_if_due(struct hub *h, struct tab *t, Pb__Level level);
static void ask_to_yield(struct hub *h, struct tab *t, Pb__Level level);

/* Sends a Grant with a fresh right, and then the frame that had to wait for it.
 * A tab that is *reopening* has returned without its session's id. It gets
 * nothing yet, because its previous page's goodbye could still close the
 * session (hub_sessions.h). */
static void send_grant(struct hub *h, struct tab *t, Pb__Level level,
                       struct bytes state)
{
    struct lead *l = hub_lead_of(t, level);
    struct browser_conn *c = t->conn;
    if (c == NULL || l->epoch == 0 || tab_is_reopening(&t->state)) {
        return;
    }
    l->announced = true;
    l->stopped = false;
    Pb__Grant grant = PB__GRANT__INIT;
    grant.tab = t->number;
    grant.level = level;
    grant.epoch = l->epoch;
    grant.idle = l->epoch_is_idle;
    grant.right_ms = hub_right_extend(h, t);
    if (l->yield_ms != 0) {
        /* The right must end before the successor begins at yield_ms. The
         * client counts from its last echo, and a quarter of the time is a
         * margin. */
        const uint64_t left_ms =
            l->yield_ms - min_u64(l->yield_ms, t->liveness.heard_ms);
        grant.right_ms =
            (uint32_t)min_u64(grant.right_ms, left_ms - left_ms / 4);
    }
    grant.echoes = c->echoes;
    grant.state = codec_binary(state);
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.body_case = PB__RELAY_FRAME__BODY_GRANT;
    frame.grant = &grant;
    (void)hub_send(h, c, HUB_CONTROL, &frame);
    if (t->right.until_ms < h->now_ms + h->o.ping_ms) {
        c->next_ping_ms = h->now_ms; /* a ping can extend the right soon */
    }
    hub_conn_schedule(h, c);
    if (l->yield_ms != 0) {
        ask_to_yield(h, t, level); /* the first request came before the grant */
    } else if (level == PB__LEVEL__LEVEL_DEVICE) {
        grant_if_due(h, t, PB__LEVEL__LEVEL_GROUP);
    }
}

/* Sends the Grant for `level` if one is due, or first fetches the predecessor's
 * state for it. Callers try again whenever an obstacle may have gone. */
static void grant_if_due(struct hub *h, struct tab *t, Pb__Level level)
{
    struct lead *l = hub_lead_of(t, level);
    if (t->conn == NULL || l->epoch == 0 || l->announced || l->given_up ||
        !may_announce(h, t, level)) {
        return;
    }
    if (l->fetching) {
        return; /* hub_lead_done() sends the Grant */
    }
    if (h->now_ms < l->state_until_ms) {
        l->fetching = true;
        const struct pending_call c = hub_lead_call(t, HUB_STATE, level);
        (void)hub_call(h, &c);
    } else {
        send_grant(h, t, level, (struct bytes){0});
    }
}

void hub_grant_group_alone(struct hub *h, struct tab *t)
{
    if (t->lead[HUB_DEVICE].epoch == 0) {
        grant_if_due(h, t, PB__LEVEL__LEVEL_GROUP);
    }
}

void hub_lead_begin(struct hub *h, struct tab *t)
{
    grant_if_due(h, t, PB__LEVEL__LEVEL_DEVICE);
    hub_grant_group_alone(h, t);
}

/* True if idle scopes explain why the tab holds the group without its device:
 * this tab has no work for the device, or another of the device's tabs has none
 * for the group. */
static bool may_be_apart(const struct tab *t)
{
    const struct tab *o = t->device->tabs;
    while (o != NULL && (o == t || !o->capabilities.idle_now[HUB_GROUP])) {
        o = o->device_next;
    }
    return t->capabilities.idle_now[HUB_DEVICE] || o != NULL;
}

/* Delays the Grant for a tab that holds the group without its device, because
 * the next event may change either. If no event comes, the echo of a ping at
 * the end of the delay causes the Grant. */
static void settle(struct hub *h, struct tab *t)
{
    t->settling_ms = h->now_ms + SETTLING_MS;
    if (t->conn != NULL) {
        t->conn->next_ping_ms = min_u64(t->conn->next_ping_ms, t->settling_ms);
        hub_conn_schedule(h, t->conn);
    }
}

static void send_revoke(struct hub *h, const struct tab *t, Pb__Revoke *revoke,
                        Pb__EndReason reason)
{
    if (t->conn == NULL) {
        return;
    }
    revoke->tab = t->number;
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.body_case = PB__RELAY_FRAME__BODY_REVOKE;
    frame.revoke = revoke;
    frame.why = hub_conn_why(t->conn, reason);
    (void)hub_send(h, t->conn, HUB_CONTROL, &frame);
}

/* Makes the client stop leading the group, because the tab is giving up its
 * device. The epoch stays until the cluster reports the group's loss. */
static void stop_group(struct hub *h, struct tab *t, Pb__EndReason reason)
{
    struct lead *group = hub_lead_of(t, PB__LEVEL__LEVEL_GROUP);
    if (group->announced) {
        Pb__Revoke over = PB__REVOKE__INIT;
        over.level = PB__LEVEL__LEVEL_GROUP;
        over.epoch = group->epoch;
        over.reason = (char *)"the tab doesn't lead its device any more";
        send_revoke(h, t, &over, reason);
        group->announced = false;
    }
}

/* Ends the tab's epoch at `level`, and revokes the Grant if the client has
 * one. */
static void lose(struct hub *h, struct tab *t, Pb__Level level, const char *why,
                 Pb__EndReason reason)
{
    struct lead *l = hub_lead_of(t, level);
    /* Losing the device ends the work for the group, too. The exception is a
     * tab that loses the device only because it has no work for it, without
     * having resigned or been asked to yield. */
    const bool ends_group =
        level == PB__LEVEL__LEVEL_DEVICE && l->epoch != 0 &&
        (!l->epoch_is_idle || l->given_up || l->yield_ms != 0);
    if (ends_group && t->lead[HUB_GROUP].epoch != 0) {
        stop_group(h, t, reason);
        settle(h, t);
        t->lead[HUB_GROUP].stopped = l->given_up;
    }
    if (l->announced) {
        Pb__Revoke over = PB__REVOKE__INIT;
        over.level = level;
        over.epoch = l->epoch;
        over.reason = (char *)why;
        send_revoke(h, t, &over, reason);
    }
    *l = (struct lead){.resign = l->resign,
                       .lost_epoch = max_u64(l->lost_epoch, l->epoch)};
}

void hub_lead_drop(struct hub *h, struct tab *t, const char *why,
                   Pb__EndReason reason)
{
    lose(h, t, PB__LEVEL__LEVEL_GROUP, why, reason);
    lose(h, t, PB__LEVEL__LEVEL_DEVICE, why, reason);
}

void hub_lead_forget_epochs(struct tab *t)
{
    for (int i = 0; i < HUB_LEVELS; i++) {
        t->lead[i].lost_epoch = 0;
        t->lead[i].stop_ping = 0;
    }
}

/* --- events of the cluster ------------------------------------------------ */

/* True if a call from before the tab lost the baton may still give it up. */
static bool is_being_given_up(const struct hub *h, const struct tab *t,
                              Pb__Level level)
{
    const struct map *calls = &h->sessions.give_ups;
    const struct pending_call *c = map_get(calls, t->state.session);
    while (c != NULL &&
           (c->level != level || c->epoch != t->lead[level - 1].epoch)) {
        c = map_next(calls, t->state.session, c);
    }
    return c != NULL;
}

/* Handles BATON_GRANTED. If the client has resigned this epoch already, the
 * baton goes straight back to the cluster. */
static void granted(struct hub *h, struct tab *t, const struct baton_event *e)
{
    const Pb__Level level = level_of(e);
    struct lead *l = hub_lead_of(t, level);
    /* After each ATTACH, libbaton repeats the session's grants, because the hub
     * ignores them if they come before it knows the session's id. */
    if (e->epoch <= max_u64(l->epoch, l->lost_epoch) && e->message != NULL &&
        strcmp(e->message, GRANT_REPEATED) == 0) {
        return;
    }
    if (l->given_up && l->epoch == e->epoch) {
        l->role = BATON_ROLE_LEADER;
        return; /* a repeated event; the resignation is already on its way */
    }
    const struct resignation resigned = l->resign;
    *l = (struct lead){
        .epoch = e->epoch,
        .lost_epoch = l->lost_epoch,
        .role = BATON_ROLE_LEADER,
        .epoch_is_idle = t->capabilities.idle_now[level - 1] ||
                         t->capabilities.idle_unconfirmed[level - 1] ||
                         (e->kind != NULL && strcmp(e->kind, "IDLE") == 0),
        .state_until_ms = e->state_bytes > 0 ? h->now_ms + STATE_KEPT_MS : 0};
    if (level == PB__LEVEL__LEVEL_GROUP) {
        t->settling_ms = 0;
        if (t->lead[HUB_DEVICE].epoch == 0 && !may_be_apart(t)) {
            settle(h, t);
        }
    }
    if (resigned.epoch == e->epoch) {
        hub_give_up(h, t, level);
        struct pending_call c = hub_lead_call(t, HUB_RESIGN, level);
        c.state = resigned.state;
        (void)hub_call(h, &c);
    } else if (is_being_given_up(h, t, level)) {
        hub_give_up(h, t, level);
    } else {
        grant_if_due(h, t, level);
        /* A parked tab can't do the work, so it must not keep the baton
         * long. */
        hub_tab_shorten_parking(h, t);
    }
    free((void *)(uintptr_t)resigned.state.data);
}

/* Asks the client to hand over. A tab that is asked for its device hands over
 * the group with it. */
static void ask_to_yield(struct hub *h, struct tab *t, Pb__Level level)
{
    const struct lead *l = &t->lead[level - 1];
    const uint64_t left_ms =
        l->yield_ms > h->now_ms ? l->yield_ms - h->now_ms : 0;
    Pb__Revoke ask = PB__REVOKE__INIT;
    ask.level = level;
    ask.epoch = l->epoch;
    /* A quarter of the time is reserved for the network. */
    ask.deadline_ms =
        (uint32_t)min_u64(max_u64(left_ms - left_ms / 4, 1), UINT32_MAX);
    ask.reason = (char *)"the next one is ready";
    send_revoke(h, t, &ask, (Pb__EndReason)l->yield_reason);
    if (level == PB__LEVEL__LEVEL_DEVICE) {
        stop_group(h, t, (Pb__EndReason)l->yield_reason);
    }
}

/* Sends the frames for both scopes again, for a client that may have missed or
 * ignored them. */
static void resend_grants(struct hub *h, struct tab *t)
{
    struct lead *device = &t->lead[HUB_DEVICE];
    struct lead *group = &t->lead[HUB_GROUP];
    if (!tab_is_attached(&t->state)) {
        return;
    }
    /* A client that was asked to hand over must not get a new grant. */
    if (device->announced && device->yield_ms != 0) {
        /* The client may have missed the group's Revoke, too. */
        group->announced = group->epoch != 0;
        ask_to_yield(h, t, PB__LEVEL__LEVEL_DEVICE);
        return;
    }
    /* Clearing `announced` makes hub_lead_begin() send a Grant again. A group
     * that is being handed over keeps the flag, and gets the request to yield
     * again instead. */
    const bool asked = group->announced && group->yield_ms != 0;
    device->announced = false;
    group->announced = asked;
    hub_lead_begin(h, t);
    /* If the device's Grant is delayed, the group's frames must wait, too. */
    group->announced =
        group->announced && (device->announced || device->epoch == 0);
    if (asked && group->announced) {
        ask_to_yield(h, t, PB__LEVEL__LEVEL_GROUP);
    }
}

void hub_lead_resend(struct hub *h, const struct browser_conn *c,
                     uint32_t number)
{
    struct tab *t = hub_tab_of(c, number);
    if (t != NULL) {
        resend_grants(h, t);
        resend_offers(h, t);
    }
}

void hub_level_resend(struct hub *h, struct tab *t, Pb__Level level)
{
    const struct lead *device = &t->lead[HUB_DEVICE];
    struct lead *group = &t->lead[HUB_GROUP];
    if (level == PB__LEVEL__LEVEL_DEVICE || !device->announced ||
        device->yield_ms != 0) {
        resend_grants(h, t);
    } else if (group->announced && group->yield_ms != 0) {
        ask_to_yield(h, t, level);
    } else {
        group->announced = false;
        grant_if_due(h, t, level);
    }
}

void hub_handoff_lapsed(struct hub *h, struct tab *t)
{
    for (int i = 0; i < HUB_LEVELS; i++) {
        struct lead *l = &t->lead[i];
        /* The answer to a lease's renewal follows all earlier events of its
         * sessions. So a renewal that was sent well after the deadline proves
         * that the tab has kept the baton. The last answered renewal was sent
         * at about right_until_ms - ttl_ms. */
        if (l->epoch != 0 && l->yield_ms != 0 && !l->given_up &&
            h->right_until_ms > l->yield_ms + OVERDUE_MS + h->o.ttl_ms) {
            l->yield_ms = 0;
            hub_level_resend(h, t, (Pb__Level)(i + 1));
        }
    }
}

/* Handles BATON_YIELD: a successor is ready. */
static void asked_to_yield(struct hub *h, struct tab *t,
                           const struct baton_event *e)
{
    const Pb__Level level = level_of(e);
    struct lead *l = hub_lead_of(t, level);
    if (l->epoch == 0) {
        return; /* an answer has overtaken this event, and shown the loss */
    }
    l->yield_ms = h->now_ms + e->deadline_ms;
    l->yield_reason = (uint8_t)end_reason_find(e->message);
    if (t->conn == NULL) {
        /* A parked tab can't yield. Its session closes as soon as its right has
         * run out, which passes the baton on. */
        uint64_t at_ms = max_u64(hub_rights_end_ms(t), h->now_ms) + h->grace_ms;
        heap_put(&h->timers, (struct heap_item){
                                 min_u64(heap_at(&h->timers, t->timer), at_ms),
                                 HUB_TIMER_TAB, &t->timer});
        return;
    }
    ask_to_yield(h, t, level);
    hub_conn_schedule(h, t->conn); /* for hub_handoff_lapsed() */
}

/* Ends the epoch for the event's reason. An event without a role means that the
 * right of the relay's lease has run out, or else that the session has left
 * this relay. The lease's end tells the two apart; RIGHT_STEP_MS allows for
 * rounding. */
static void lose_by_event(struct hub *h, struct tab *t,
                          const struct baton_event *e)
{
    const Pb__EndReason reason = end_reason_find(e->message);
    if (e->role != BATON_ROLE_NONE) {
        lose(h, t, level_of(e), "somebody else leads", reason);
    } else if (h->now_ms + RIGHT_STEP_MS < h->right_until_ms) {
        lose(h, t, level_of(e), "the tab's session has left this relay",
             reason);
    } else {
        lose(h, t, level_of(e), "the relay hasn't reached the cluster in time",
             END_REASON(RELAY_LOST));
    }
}

/* True if a successor waits until the hub confirms that the tab has stopped
 * (hub_right.c). */
static bool is_awaited(const struct baton_event *e)
{
    return e->kind != NULL && strcmp(e->kind, "AWAITED") == 0;
}

/* Handles BATON_LOST, also for a tab that has left: a successor may wait for
 * it. */
static void lost(struct hub *h, struct tab *t, const struct baton_event *e)
{
    struct lead *l = hub_lead_of(t, level_of(e));
    const bool awaited = is_awaited(e);
    const bool stopped = tab_said_goodbye(&t->state) || l->given_up ||
                         l->stopped || t->lead[HUB_DEVICE].given_up;
    /* The client may still have an earlier Grant of this epoch. With
     * `announced`, lose() sends a Revoke for it. */
    l->announced = l->announced || (awaited && !stopped && l->epoch != 0);
    /* If only the lease's right has run out, the same epoch may be granted
     * again. So a baton that the client has given up stays on record. */
    if (l->epoch != 0 && (!l->given_up || e->role != BATON_ROLE_NONE)) {
        lose_by_event(h, t, e);
    }
    l->role = (uint8_t)e->role;
    if (awaited) {
        hub_stop_awaited(h, t, e, stopped);
    }
}

bool hub_lead_event(struct hub *h, struct tab *t, const struct baton_event *e)
{
    /* A contender competes for an app's named baton, which is a device's baton
     * in a hidden group (hub_slot.h). The cluster also elects a leader for that
     * group. No client learns of this, so there is never any work to stop. */
    if (tab_is_contender(t) && e->group_scope) {
        if (e->type == BATON_LOST && is_awaited(e)) {
            hub_stop_awaited(h, t, e, true);
        }
        return false;
    }
    if (!tab_is_open(&t->state) && e->type != BATON_LOST) {
        return false;
    }
    struct lead *l = hub_lead_of(t, level_of(e));
    switch (e->type) {
    case BATON_GRANTED:
        granted(h, t, e);
        break;
    case BATON_LOST:
        lost(h, t, e);
        break;
    case BATON_OFFERED:
        offered(h, t, level_of(e), e);
        break;
    case BATON_YIELD:
        asked_to_yield(h, t, e);
        break;
    case BATON_ROLE:
        if (l->epoch != 0) {
            /* The baton has moved without a BATON_LOST for this relay. */
            lose(h, t, level_of(e), "somebody else leads", END_REASON(NONE));
        }
        l->role = (uint8_t)e->role;
        return true;
    default:
        break; /* doesn't affect leadership */
    }
    return false;
}

/* --- answers of the cluster ----------------------------------------------- */

/* Passes the cluster's answer on to the client, unless its connection has
 * ended. */
static void answer_client(struct hub *h, const struct pending_call *call,
                          const struct baton_reply *r)
{
    struct browser_conn *c = hub_conn_of(h, call->conn);
    if (c == NULL || c->serial != call->serial) {
        return;
    }
    if (hub_reply_is_too_long(r)) {
        hub_answer_too_long(h, c, call->re, r->status, r->message);
    } else {
        hub_answer(h, c, call->re, r->status, r->message);
    }
}

/* The cluster has refused a YIELD or RESIGN, but the client has stopped
 * already. Decides whether the tab loses the baton, tries again, or leads
 * on. */
static void give_up_refused(struct hub *h, struct tab *t,
                            const struct pending_call *call,
                            enum baton_status why)
{
    struct lead *l = hub_lead_of(t, call->level);
    if (why == BATON_STALE_EPOCH || why == BATON_NOT_FOUND ||
        l->role != BATON_ROLE_LEADER) {
        /* The tab doesn't lead any more. The event can arrive after this answer
         * if the library watches through another node. */
        lose(h, t, call->level, "somebody else leads", END_REASON(NONE));
        return;
    }
    if (l->yield_ms != 0 && call->state.n > 0 && why != BATON_CONFLICT) {
        /* A successor waits, and gets the baton by the deadline. Hand over
         * without the state, which the cluster can't keep. */
        struct pending_call bare = *call;
        bare.state = (struct bytes){0};
        bare.re = 0;
        (void)hub_call(h, &bare);
        return;
    }
    /* The successor is gone, or the state was refused: the tab leads on, with
     * its own state. */
    l->yield_ms = 0;
    l->given_up = false;
    if (may_announce(h, t, call->level)) {
        send_grant(h, t, call->level, call->state);
    }
}

/* True if the tab still holds the baton under the call's epoch. `t` is NULL if
 * the tab is gone. */
static bool holds_epoch_of(struct tab *t, const struct pending_call *call)
{
    if (t == NULL || !tab_is_open(&t->state)) {
        return false;
    }
    const struct lead *l = hub_lead_of(t, call->level);
    return l != NULL && l->epoch != 0 && l->epoch == call->epoch;
}

/* Sends the Grant that has waited for the predecessor's state. If the cluster
 * has refused the fetch, the tab begins without a state. */
static void state_fetched(struct hub *h, struct tab *t, Pb__Level level,
                          const struct baton_reply *r)
{
    struct lead *l = hub_lead_of(t, level);
    l->fetching = false;
    if (!l->given_up && !l->announced && may_announce(h, t, level)) {
        send_grant(h, t, level,
                   r->status == BATON_OK ? (struct bytes){r->state, r->state_n}
                                         : (struct bytes){0});
    }
}

void hub_lead_done(struct hub *h, const struct pending_call *call,
                   const struct baton_reply *r)
{
    struct tab *t = map_get(&h->sessions.by_id, call->session);
    const bool current = holds_epoch_of(t, call);
    const bool gives_up = hub_call_gives_up(call);
    if (current && status_is_temporary(r->status) &&
        (gives_up || call->type == HUB_STATE)) {
        (void)hub_call_again(h, call); /* retry until the result is certain */
        return;
    }
    /* Answer first: a client ignores grants of a scope that it gave up until it
     * knows that this was refused. */
    if (call->re != 0) {
        answer_client(h, call, r);
    }
    if (current && call->type == HUB_STATE) {
        state_fetched(h, t, call->level, r);
    } else if (current && gives_up && r->status != BATON_OK) {
        give_up_refused(h, t, call, r->status);
    } else if (!current && gives_up && t != NULL && t->conn != NULL) {
        /* The client may have ignored a newer Grant while it waited for this
         * answer. */
        hub_level_resend(h, t, call->level);
    }
}

/* --- requests of clients -------------------------------------------------- */

void hub_give_up(struct hub *h, struct tab *t, Pb__Level level)
{
    if (level == PB__LEVEL__LEVEL_DEVICE) {
        stop_group(h, t, END_REASON(RESIGNED));
    }
    t->lead[level - 1].announced = false;
    t->lead[level - 1].given_up = true;
}
