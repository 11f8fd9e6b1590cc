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
/* The cluster assumes this round trip for a tab that has reported none. */
#define RTT_NEUTRAL_MS 256
/* A user's other devices must see within 10 s that a device is cut off. This is
 * that time, less a margin. */
#define OFFLINE_SHOWN_MS 9500

/* Returns the round trip of the last ping; 0: it is unknown, or the client
 * doesn't know Ping.rtt_ms, which is part of FEATURE_MARKS. */
static uint32_t last_rtt_ms(const struct browser_conn *c)
{
    const uint64_t sent_ms = c->ping_sent_ms[c->pings % HUB_PINGS];
    const bool known = conn_has_feature(c, PB__FEATURE__FEATURE_MARKS) &&
                       c->echoes > 0 && c->heard_ms >= sent_ms;
    return known ? (uint32_t)max_u64(c->heard_ms - sent_ms, 1) : 0;
}

void hub_ping(struct hub *h, struct browser_conn *c)
{
    const uint32_t rtt_ms = last_rtt_ms(c);
    c->pings++;
    /* The echo will also show that the connection's writes aren't outdated
     * (state/hub_order.h). */
    hub_order_ping(c);
    c->ping_sent_ms[c->pings % HUB_PINGS] = h->now_ms;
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

/* Adds a round trip to the metrics' histogram, and to the tab's moving average.
 * Bucket n is for times up to 2^n ms, and the last bucket also takes all longer
 * times. The average caps the new time at ten minutes, and gives it a weight of
 * one eighth. */
static void count_echo(struct hub *h, struct tab *t, uint64_t took_ms)
{
    uint32_t bucket = 0;
    while (bucket + 1 < countof(h->counts.echo_ms_le) &&
           took_ms > (1ull << bucket)) {
        bucket++;
    }
    h->counts.echo_ms_le[bucket]++;
    h->counts.echo_ms += took_ms;
    /* A long right forgives a pause, which few pings would average out
     * slowly. */
    const uint64_t most_ms =
        t->liveness.long_right_ms != 0 ? hub_right_max_ms(h) : 600000;
    uint32_t rtt_ms = (uint32_t)min_u64(took_ms, most_ms);
    t->liveness.rtt_ms = t->liveness.rtt_ms == 0
                             ? rtt_ms
                             : (t->liveness.rtt_ms * 7 + rtt_ms) / 8;
}

/* Reports the tab's round trip as a capability, so that elections prefer
 * well-connected tabs. Each report costs an entry in the cluster's log. So the
 * value is a power of two from RTT_NEUTRAL_MS up, and changes only when the
 * average is well outside its step. For example, 512 stands for 512 to 1023 ms,
 * but stays while the average is between 384 (3/4) and 1280 (5/2). */
static void report_rtt(struct hub *h, struct tab *t)
{
    /* BATON_RTT_MS is a capability's key, not a time. Keys count from 1, so
     * `at` is the capability's index in `values` and its bit in the masks. */
    const uint32_t at = BATON_RTT_MS - 1;
    const bool known = (t->capabilities.known & (1u << at)) != 0;
    const uint32_t reported_ms =
        known ? (uint32_t)t->capabilities.values[at] : RTT_NEUTRAL_MS;
    if (t->liveness.rtt_ms < reported_ms * 5 / 2 &&
        t->liveness.rtt_ms * 4 > reported_ms * 3) {
        return;
    }
    uint32_t step = RTT_NEUTRAL_MS;
    while (step * 2 <= t->liveness.rtt_ms) {
        step *= 2;
    }
    if (step != reported_ms) {
        t->capabilities.values[at] = (int32_t)step;
        t->capabilities.known |= (uint16_t)(1u << at);
        t->capabilities.changed |= (uint16_t)(1u << at);
        hub_session_schedule(h, t);
    }
}

/* Handles one tab's echo of ping `seq`. */
static void echoed(struct hub *h, const struct browser_conn *c, struct tab *t,
                   uint32_t seq)
{
    t->liveness.heard_ms = h->now_ms;
    t->liveness.awaits_echo = false;
    /* The echo shows that the tab was alive when the ping left. The connection
     * remembers that time only for its last HUB_PINGS pings. */
    const bool send_time_known = seq + HUB_PINGS > c->pings;
    if (send_time_known) {
        t->liveness.alive_ms =
            max_u64(t->liveness.alive_ms, c->ping_sent_ms[seq % HUB_PINGS]);
    }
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
    if (seq == c->pings) {
        count_echo(h, t, h->now_ms - c->ping_sent_ms[seq % HUB_PINGS]);
        report_rtt(h, t);
        t->liveness.unanswered_ms = 0;
    } else if (t->liveness.unanswered_ms != 0) {
        /* Later pings are still unanswered. The hub knows the send times of
         * only the last two, so it may give the tab more time, but never
         * less. */
        uint32_t next = seq + 1 == c->pings ? c->pings : c->pings - 1;
        t->liveness.unanswered_ms = max_u64(t->liveness.unanswered_ms,
                                            c->ping_sent_ms[next % HUB_PINGS]);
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
    /* The connection's queue of writes may wait for an echo (hub_order.h). */
    if (hub_order_echo(c, echo->seq)) {
        hub_writes_resume(h, c->writes, c->order.since);
    }
    /* The echo also shows that this connection is still in use, which helps
     * decide whose activity text the device's presence shows. */
    hub_activity_echo(h, c, echo->seq);
    c->heard_ms = h->now_ms;
    /* Contenders need an ordinary tab beside them (hub_slot.h). If the
     * connection has only contenders, the loop ignores their echoes, so they
     * end as silent. */
    for (size_t i = 0; conn_ordinary_tabs(c) > 0 && i < echo->n_tabs; i++) {
        struct tab *t = hub_tab_of(c, echo->tabs[i]);
        if (t != NULL) {
            echoed(h, c, t, echo->seq);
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
 * echo may be old, so a ping must have gone unanswered, too. */
static bool is_silent(const struct hub *h, const struct browser_conn *c)
{
    const uint64_t asked_ms = c->ping_sent_ms[c->pings % HUB_PINGS];
    bool silent =
        h->now_ms > c->heard_ms + (uint64_t)SILENT_PINGS * h->o.idle_ping_ms &&
        asked_ms > c->heard_ms && h->now_ms >= asked_ms + h->o.ping_ms;
    for (const struct tab *t = c->tabs; silent && t != NULL; t = t->conn_next) {
        silent = t->liveness.long_right_ms == 0;
    }
    return silent;
}

void hub_check_silence(struct hub *h, struct browser_conn *c)
{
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
