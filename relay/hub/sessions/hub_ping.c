/* Pings a connection's tabs, takes their echoes, and ends the tabs that stay
 * silent. One Ping serves all tabs of a connection, and a TabEcho lists the
 * tabs that have answered.
 *
 * A Ping also extends the right of the tabs that lead; hub_right.c computes
 * those times. An echo proves that the client has read all earlier control
 * frames, so several kinds of work wait for one. hub_sessions.h tells the whole
 * story.
 *
 * A *right* is the time for which a tab may lead without further news. A
 * *contender* is an extra tab that a page opens only to compete for a baton
 * that the app names. */
#include "relay/hub/hub_inner.h"

/* A connection is closed after this many idle ping periods without any echo. */
#define SILENT_PINGS 3
/* A user's other devices must see within 10 s that a device is cut off. This is
 * that time, less a margin. */
#define OFFLINE_SHOWN_MS 9500

/* Returns the last measured round trip; 0: it is unknown, or the client
 * doesn't know Ping.rtt_ms, which is part of FEATURE_MARKS. */
static uint32_t last_rtt_ms(const struct browser_conn *c)
{
    const bool known =
        conn_has_feature(c, PB__FEATURE__FEATURE_MARKS) && c->echoes > 0;
    return known ? (uint32_t)max_u64(c->latency.trips.current_ms, 1) : 0;
}

void hub_ping(struct hub *h, struct browser_conn *c)
{
    const uint32_t rtt_ms = last_rtt_ms(c);
    c->pings++;
    /* The echo will also show that the connection's writes aren't outdated
     * (state/hub_order.h). */
    hub_order_ping(h, c);
    c->ping_times[c->pings % HUB_PINGS] = (uint32_t)h->now_ms;
    const uint32_t period_ms = hub_ping_period_ms(h, c);
    c->next_ping_ms = hub_next_ping_ms(h, c, period_ms);
    for (struct tab *t = c->tabs; t != NULL; t = t->conn_next) {
        if (t->liveness.unanswered_ms == 0) {
            t->liveness.unanswered_ms = h->now_ms;
        }
    }
    Pb__Ping ping = PB__PING__INIT;
    ping.seq = c->pings;
    ping.echoes = c->echoes;
    ping.rtt_ms = rtt_ms;
    ping.right_ms = hub_rights_extend(h, c);
    ping.next_ms = period_ms;
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.body_case = PB__RELAY_FRAME__BODY_PING;
    frame.ping = &ping;
    /* A healthy lease has two thirds of its time left. No right outlasts it. */
    if (h->right_until_ms < h->now_ms + h->o.ttl_ms / 2) {
        frame.why = hub_conn_why(c, END_REASON(RELAY_LOST));
    }
    (void)hub_send(h, c, HUB_CONTROL, &frame);
    hub_conn_schedule(h, c);
}

/* Handles one tab's echo of ping `seq`. */
static void echoed(struct hub *h, struct tab *t, uint32_t seq,
                   const struct latency_sample *sample)
{
    const struct browser_conn *c = t->conn;
    t->liveness.awaits_echo = false;
    /* The echo shows that the tab was alive when the ping left. */
    t->liveness.alive_ms =
        max_u64(t->liveness.alive_ms, hub_ping_sent_ms(h, c, seq));
    if (!tab_is_attached(&t->state) || t->attachment.since == 0 ||
        t->call.throttled) {
        /* The session isn't attached for this connection yet, or a quota has
         * refused its last call. In both cases the next call may have waited
         * for this echo. */
        t->call.throttled = false;
        hub_session_schedule(h, t);
    }
    /* Echoes also pace the retry of values that an older cluster has
     * refused. */
    hub_capabilities_retry(h, t);
    /* If the ping followed a Revoke, the echo proves that the tab has stopped
     * leading. */
    hub_stop_echoed(h, t, seq);
    hub_long_right_review(h, t);
    if (hub_rtt_tab_echoed(h, t, sample)) {
        hub_session_schedule(h, t);
    }
    if (seq == c->pings) {
        t->liveness.unanswered_ms = 0;
    } else if (t->liveness.unanswered_ms != 0) {
        t->liveness.unanswered_ms = max_u64(t->liveness.unanswered_ms,
                                            hub_ping_sent_by_ms(h, c, seq + 1));
    }
}

void hub_echo(struct hub *h, struct browser_conn *c, const Pb__TabEcho *echo)
{
    if (echo->seq == 0 || echo->seq > c->pings) {
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_PROTOCOL,
                       "an echo of a ping that wasn't sent");
        return;
    }
    c->echoes++;
    const struct latency_sample sample = hub_rtt_conn_echoed(h, c, echo->seq);
    /* The connection's queue of writes may wait for an echo (hub_order.h). */
    if (hub_order_echo(c, echo->seq)) {
        hub_writes_resume(h, c->writes);
    }
    /* The echo also shows that this connection is still in use, which helps
     * decide whose activity text the device's presence shows. */
    hub_activity_echo(h, c, echo->seq);
    c->heard_ms = h->now_ms;
    for (size_t i = 0; i < echo->n_tabs; i++) {
        struct tab *t = hub_tab_of(c, echo->tabs[i]);
        if (t == NULL) {
            continue;
        }
        /* The client counts the tab's next right from this echo, so the hub
         * must do the same, whatever else it makes of the echo. */
        t->liveness.heard_ms = h->now_ms;
        /* Contenders need an ordinary tab beside them (hub_slot.h). Without
         * one, their pings stay unanswered, so they end as silent. */
        if (conn_ordinary_tabs(c) > 0) {
            echoed(h, t, echo->seq, &sample);
            /* Two kinds of Grant have no timer, so each echo checks whether
             * they are due: for a tab that has kept its baton after a failed
             * hand-off, and for a tab that holds the group's baton without the
             * device's. */
            hub_handoff_lapsed(h, t);
            hub_grant_group_alone(h, t);
        }
    }
    if (hub_needs_ping(h, c)) {
        hub_ping(h, c);
    } else {
        hub_conn_schedule(h, c);
    }
}

/* A tab with a long right has its own deadline. When that tab leaves, the last
 * echo may be old, so a ping must have gone unanswered, too. A tab that has
 * opened since that ping hasn't been asked yet. */
static bool is_silent(const struct hub *h, const struct browser_conn *c)
{
    const uint64_t asked_ms = hub_ping_sent_ms(h, c, c->pings);
    bool silent =
        h->now_ms > c->heard_ms + (uint64_t)SILENT_PINGS * h->o.idle_ping_ms +
                        latency_allowance_ms(&c->latency) &&
        asked_ms > c->heard_ms && h->now_ms >= asked_ms + h->o.ping_ms;
    for (const struct tab *t = c->tabs; silent && t != NULL; t = t->conn_next) {
        silent = t->right.asked_ms == 0 && t->liveness.heard_ms < asked_ms;
    }
    return silent;
}

void hub_check_silence(struct hub *h, struct browser_conn *c)
{
    if (h->now_ms < h->caught_up_ms) {
        return;
    }
    if (is_silent(h, c)) {
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_SILENT,
                       "no tab has answered for long");
        return;
    }
    const bool had_tabs = conn_ordinary_tabs(c) > 0;
    struct tab *next = NULL;
    for (struct tab *t = c->tabs; t != NULL; t = next) {
        next = t->conn_next;
        if (h->now_ms >= hub_silent_at(h, t)) {
            h->counts.silent++;
            hub_tab_end(
                h, t, END_REASON(SILENT), BATON_EXPIRED,
                "the tab didn't answer pings, so its session was closed: "
                "open it again");
        }
    }
    /* The device's last tab has just ended. Presence would show the device for
     * a grace period more, unless that takes longer than OFFLINE_SHOWN_MS
     * allows. */
    if (had_tabs && !hub_device_has_tab_here(c->device) &&
        h->now_ms + h->o.close_grace_ms > c->heard_ms + OFFLINE_SHOWN_MS) {
        hub_device_gone(h, c->device);
    }
}
