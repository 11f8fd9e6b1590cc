/* Computes a tab's *right*: how long its client may act as a leader without
 * further news. The deadlines for pings and silence follow from the right, so
 * they are set here, too. hub_sessions.h tells the whole story.
 *
 * Only an echo by a tab's own JavaScript counts as a sign of life: the browser
 * answers WebSocket pings even while the page is frozen or hangs.
 *
 *   relay  ping 1 ---------- ping 2 --- timeout ---+--- grace --- CLOSE
 *             |        ^        | right_ms         :
 *             v        |        v                  :
 *   tab       '---- echo 1 ======================| the right has ended
 *
 * The tab counts its right from when it sent the echo, and the relay from when
 * the echo arrived. So the right ends earlier for the tab, however slow the
 * network is. Another tab can lead only after the session is closed, the lease
 * has ended, or the hub has confirmed that this tab has stopped.
 *
 * With a *long right* (domain/long_right.h), the timeout is half of the tab's
 * failover, and the time between pings a little less.
 *
 * On a slow connection (latency.h), a right must also cover a round trip: the
 * echo's way to the relay, and the next ping's way back. The timeout covers
 * two, because it counts from the oldest of the pings that are under way.
 *
 * A *parked* tab has lost its connection, and waits for a reconnect. */
#include "relay/hub/hub_inner.h"

/* A browser's clock may run this many thousandths slower than the relay's, so
 * each right is shortened by as much. */
#define DRIFT_PERMILLE 10
/* Browsers run the timers of a hidden page only once a second. A tab that
 * depends on such late timers stops leading LATE_MS before its right ends, so
 * its right must be longer. To keep that right within the usual bounds, the tab
 * is pinged every LATE_PING_MS. */
#define LATE_MS      1500
#define LATE_PING_MS 1000
/* The part of LATE_MS that is left for the round trip. */
#define LATE_ECHO_MS 300
/* A user's other devices must see within 10 s that a device is cut off. That
 * takes this ping period, plus the timeout and the grace. */
#define WATCHED_PING_MS 6000
/* A busy relay handles its timers late, so the time that it promises to clients
 * has this margin. */
#define BUSY_MS 1000
/* So many pings take about a millisecond. */
#define STEP_PINGS 100
/* A prime that spreads consecutive connections over any period. */
#define PHASE_MS 7919

/* --- rights --------------------------------------------------------------- */

bool hub_leads(const struct tab *t)
{
    return t->lead[HUB_DEVICE].announced || t->lead[HUB_GROUP].announced;
}

bool hub_leads_under(const struct tab *t, enum hub_level level, uint64_t epoch)
{
    const struct holder cached_holder = group_holder(
        t->device->group->cached, level == HUB_GROUP ? NULL : t->device->name);
    const struct lead *l = &t->lead[level];
    ASSERT(tab_is_attached(&t->state));
    if (l->epoch == epoch && !l->given_up && cached_holder.epoch <= epoch) {
        return true;
    }
    /* The tab may have got this epoch at another relay, while the grant's event
     * is still on its way here. Then the group cache decides, unless the hub
     * has seen the tab lose the epoch: the cache can be behind, too. */
    return cached_holder.epoch == epoch &&
           cached_holder.session == t->state.session && l->epoch == 0 &&
           l->lost_epoch < epoch;
}

/* The interval of pings while the tab leads or is a backup. */
static uint32_t ping_ms(const struct hub *h, const struct tab *t)
{
    return t->liveness.late_timers
               ? (uint32_t)min_u64(h->o.ping_ms, LATE_PING_MS)
               : h->o.ping_ms;
}

/* How long the tab may take to answer a ping. */
static uint64_t timeout_ms(const struct hub *h, const struct tab *t)
{
    return t->liveness.late_timers
               ? max_u64(h->o.timeout_ms, ping_ms(h, t) + LATE_MS)
               : h->o.timeout_ms;
}

uint64_t hub_right_max_ms(const struct hub *h)
{
    const struct tab longest = {.liveness.late_timers = true};
    return timeout_ms(h, &longest);
}

/* A right outlasts the next ping by timeout_ms - ping_ms. The network may use
 * half of that, and less if late timers need their share. */
uint32_t hub_late_echo_ms(const struct hub *h, const struct browser_conn *c)
{
    uint64_t ms =
        min_u64((h->o.timeout_ms - h->o.ping_ms) / 2, h->o.ping_ms * 3 / 4);
    for (const struct tab *t = c->tabs; t != NULL; t = t->conn_next) {
        ms = t->liveness.late_timers ? min_u64(ms, LATE_ECHO_MS) : ms;
    }
    return (uint32_t)ms;
}

uint32_t hub_silence_ms(const struct hub *h)
{
    return (uint32_t)(h->o.idle_ping_ms + hub_right_max_ms(h) + h->grace_ms) +
           BUSY_MS;
}

/* Returns the long right that the hub may rely on now. Until the session is
 * attached for this connection, a late ATTACH could move it to a relay that
 * wouldn't wait for a right given here. */
static uint32_t confirmed_ms(const struct tab *t)
{
    return t->long_right_confirmed && t->attachment.since != 0
               ? t->right.long_ms
               : 0;
}

/* Returns the long right for the tab's `failover` if it applies now, else 0. */
static uint32_t long_right_ms(const struct tab *t)
{
    return (uint32_t)min_u64(t->right.asked_ms, confirmed_ms(t));
}

static uint64_t allowance_ms(const struct tab *t)
{
    return latency_allowance_ms(&t->conn->latency);
}

/* A long right outlasts the next ping by this time. The client counts it from
 * the previous echo, so the drift applies to two periods. */
static uint64_t long_reserve_ms(const struct hub *h, const struct tab *t)
{
    return hub_right_max_ms(h) + 2 * allowance_ms(t) +
           2 * (uint64_t)long_right_ms(t) * DRIFT_PERMILLE / 1000;
}

/* When a ping that left at asked_ms times out. */
static uint64_t answer_due_ms(const struct hub *h, const struct tab *t,
                              uint64_t asked_ms)
{
    return asked_ms +
           max_u64(timeout_ms(h, t) + 2 * allowance_ms(t), long_right_ms(t));
}

/* Returns as much of the session's long right as the tab needs now. */
static uint64_t used_long_ms(const struct hub *h, const struct tab *t)
{
    const uint64_t slow_ms =
        allowance_ms(t) == 0 ? 0 : timeout_ms(h, t) + allowance_ms(t);
    return min_u64(max_u64(slow_ms, t->right.asked_ms), confirmed_ms(t));
}

/* Returns the right that the tab may get now, counted from its last echo. It
 * ends when the oldest unanswered ping times out, or with the relay's lease
 * (h->right_until_ms) if that is earlier. For example, with the last echo at 10
 * s, a ping at 11 s and a timeout of 3 s, the right ends at 14 s, and is 4 s
 * long. */
static uint64_t possible_ms(const struct hub *h, const struct tab *t)
{
    const uint64_t asked_ms =
        t->liveness.unanswered_ms != 0 ? t->liveness.unanswered_ms : h->now_ms;
    const uint64_t long_ms = used_long_ms(h, t);
    /* If the tab moves to another relay, that relay waits only this long. */
    const uint64_t latest_ms = h->now_ms + max_u64(timeout_ms(h, t), long_ms);
    /* The end of a lease that has run out moves along with the clock. */
    const uint64_t beyond_ms = h->right_until_ms > h->now_ms ? long_ms : 0;
    const uint64_t until_ms =
        min_u64(h->right_until_ms + beyond_ms,
                min_u64(latest_ms, answer_due_ms(h, t, asked_ms)));
    return until_ms - min_u64(until_ms, t->liveness.heard_ms);
}

/* A Ping has one right for all tabs, so the shortest counts. */
static uint64_t possible_for_all_ms(const struct hub *h,
                                    const struct browser_conn *c)
{
    uint64_t ms = UINT64_MAX;
    for (const struct tab *t = c->tabs; t != NULL; t = t->conn_next) {
        ms = hub_leads(t) ? min_u64(ms, possible_ms(h, t)) : ms;
    }
    return ms == UINT64_MAX ? 0 : ms;
}

static void record_right(struct tab *t, uint64_t right_ms)
{
    t->right.until_ms =
        max_u64(t->right.until_ms, t->liveness.heard_ms + right_ms);
    if (allowance_ms(t) != 0) {
        t->right.stretched_until_ms = t->right.until_ms;
    }
}

static uint32_t less_drift(uint64_t right_ms)
{
    return (uint32_t)min_u64(right_ms - right_ms * DRIFT_PERMILLE / 1000,
                             UINT32_MAX);
}

uint32_t hub_right_extend(struct hub *h, struct tab *t)
{
    const uint64_t right_ms = possible_ms(h, t);
    record_right(t, right_ms);
    return less_drift(right_ms);
}

uint32_t hub_rights_extend(struct hub *h, const struct browser_conn *c)
{
    const uint64_t right_ms = possible_for_all_ms(h, c);
    for (struct tab *t = c->tabs; t != NULL; t = t->conn_next) {
        if (hub_leads(t)) {
            record_right(t, right_ms);
        }
    }
    return less_drift(right_ms);
}

uint64_t hub_rights_end_ms(const struct tab *t)
{
    return max_u64(t->right.until_ms, t->right.inherited_until_ms);
}

void hub_right_inherit(struct hub *h, struct tab *t, bool resumes)
{
    /* The hub assumes that another relay grants no longer rights than this
     * one. */
    const uint64_t longest_ms = max_u64(hub_right_max_ms(h), t->right.long_ms);
    const uint64_t foreign_ms = resumes ? h->now_ms + longest_ms : 0;
    t->right.inherited_until_ms = max_u64(hub_rights_end_ms(t), foreign_ms);
    /* An echo on this connection says nothing about an earlier Revoke. */
    for (int i = 0; i < HUB_LEVELS; i++) {
        t->lead[i].stop_ping = 0;
    }
}

/* --- deadlines ------------------------------------------------------------ */

/* A CLOSE lets the successor begin at once. Without a goodbye the client may
 * still be working, so the CLOSE waits until its right has run out. */
uint64_t hub_close_at(const struct hub *h, const struct tab *t)
{
    const bool may_lead = tab_may_be_attached(&t->state) &&
                          !tab_said_goodbye(&t->state) &&
                          hub_rights_end_ms(t) != 0;
    return may_lead ? hub_rights_end_ms(t) + h->grace_ms : 0;
}

uint64_t hub_silent_at(const struct hub *h, const struct tab *t)
{
    return t->liveness.unanswered_ms == 0
               ? UINT64_MAX
               : max_u64(answer_due_ms(h, t, t->liveness.unanswered_ms),
                         hub_rights_end_ms(t)) +
                     h->grace_ms;
}

/* True if the tab is next in line for its group, or for a named role. */
static bool is_backup(const struct tab *t)
{
    const bool for_role = tab_is_contender(t) && t->contender->real.is_role;
    return t->lead[for_role ? HUB_DEVICE : HUB_GROUP].role == BATON_ROLE_BACKUP;
}

/* Returns the time between pings that the tab's long right allows. 0: it has
 * none, or the hub has work that only an echo continues. */
static uint64_t long_period_ms(const struct hub *h, const struct tab *t)
{
    if (long_right_ms(t) == 0 || h->right_until_ms <= h->now_ms ||
        t->call.throttled || t->lead[HUB_DEVICE].yield_ms != 0 ||
        t->lead[HUB_GROUP].yield_ms != 0 || h->now_ms < t->settling_ms) {
        return 0;
    }
    return long_right_ms(t) - min_u64(long_right_ms(t), long_reserve_ms(h, t));
}

uint32_t hub_ping_period_ms(const struct hub *h, const struct browser_conn *c)
{
    uint64_t idle_ms = h->o.idle_ping_ms;
    /* If the group has more tabs than this connection, others watch this
     * device. */
    const uint32_t own_n = conn_ordinary_tabs(c);
    if (own_n > 0 && group_tabs_n(c->group->cached) > own_n) {
        idle_ms = min_u64(idle_ms, WATCHED_PING_MS);
    }
    uint64_t ms = c->tabs == NULL ? idle_ms : UINT32_MAX;
    for (const struct tab *t = c->tabs; t != NULL; t = t->conn_next) {
        const uint64_t ordinary_ms = hub_leads(t) || is_backup(t)
                                         ? min_u64(idle_ms, ping_ms(h, t))
                                         : idle_ms;
        ms = min_u64(ms, max_u64(ordinary_ms, long_period_ms(h, t)));
    }
    /* The hub must still know a ping's time when its echo arrives. */
    return (uint32_t)max_u64(ms, latency_allowance_ms(&c->latency) / HUB_PINGS);
}

/* Waking up costs more than a ping, at both ends. So pings leave on a grid.
 *
 * With long rights, the grid is the device's: its rooms share one burst, and
 * its radio sleeps in between. Otherwise the grid is the relay's. It gets finer
 * with more connections, so that a step's pings delay other frames little. */
uint64_t hub_next_ping_ms(const struct hub *h, const struct browser_conn *c,
                          uint32_t period_ms)
{
    ASSERT(period_ms > 0);
    const uint64_t latest_ms = h->now_ms + period_ms;
    if (c->tabs != NULL && long_period_ms(h, c->tabs) >= period_ms) {
        const struct browser_conn *outer = c->is_member ? c->member->outer : c;
        return latest_ms -
               (latest_ms + (uint64_t)outer->serial * PHASE_MS) % period_ms;
    }
    const uint64_t conns_n = (uint64_t)h->conns_n + h->rooms.members_n;
    const uint64_t step_ms = min_u64(
        h->o.ping_step_ms, (uint64_t)h->o.ping_ms * STEP_PINGS / conns_n);
    return step_ms == 0 ? latest_ms : latest_ms - latest_ms % step_ms;
}

/* The time by which a full right outlasts the next regular ping. */
static uint64_t reserve_ms(const struct hub *h, const struct tab *t)
{
    if (long_right_ms(t) != 0 &&
        t->conn->next_ping_ms > h->now_ms + h->o.ping_ms) {
        return long_reserve_ms(h, t);
    }
    return timeout_ms(h, t) - min_u64(timeout_ms(h, t), ping_ms(h, t));
}

/* An extra ping is due if less than half of a leader's reserve is left. The
 * lease may have cut the right short, or a tab that has opened since the last
 * ping. The ping must also gain a quarter of a period, or pings and echoes
 * would chase each other for tiny gains. */
bool hub_needs_ping(const struct hub *h, const struct browser_conn *c)
{
    const uint64_t right_ms = possible_for_all_ms(h, c);
    for (const struct tab *t = c->tabs; t != NULL; t = t->conn_next) {
        if (hub_leads(t) && t->liveness.heard_ms == h->now_ms &&
            t->right.until_ms < c->next_ping_ms + reserve_ms(h, t) / 2 &&
            h->now_ms + right_ms > t->right.until_ms + h->o.ping_ms / 4) {
            return true;
        }
    }
    return false;
}

void hub_conn_schedule(struct hub *h, struct browser_conn *c)
{
    if (conn_is_closing(c) || c->group == NULL) {
        return;
    }
    uint64_t next_ms = h->now_ms + hub_ping_period_ms(h, c);
    c->next_ping_ms = min_u64(c->next_ping_ms, next_ms);
    uint64_t at_ms = min_u64(c->next_ping_ms, c->token_until_ms);
    for (const struct tab *t = c->tabs; t != NULL; t = t->conn_next) {
        at_ms = min_u64(at_ms, max_u64(hub_silent_at(h, t), h->caught_up_ms));
    }
    heap_put(&h->timers, (struct heap_item){at_ms, HUB_TIMER_CONN, &c->timer});
}

void hub_tab_shorten_parking(struct hub *h, struct tab *t)
{
    const struct lead *device = &t->lead[HUB_DEVICE];
    const struct lead *group = &t->lead[HUB_GROUP];
    /* The device's baton decides if the tab holds it, else the group's. */
    const struct lead *first = device->epoch != 0 ? device : group;
    if (t->conn != NULL || first->epoch == 0 || first->given_up) {
        return;
    }
    const uint64_t at_ms =
        max_u64(t->parked_ms + h->o.timeout_ms, hub_rights_end_ms(t)) +
        h->grace_ms;
    heap_put(&h->timers,
             (struct heap_item){min_u64(heap_at(&h->timers, t->timer), at_ms),
                                HUB_TIMER_TAB, &t->timer});
}

/* --- confirming that a tab has stopped ------------------------------------ */

/* The cluster can take a baton away while its tab still has a right. The
 * successor then waits until the hub confirms that the tab has stopped
 * (docs/internals/design/elections.md).
 *
 * The hub pings right after the Revoke. A client handles frames in order,
 * so the echo of that ping proves the stop. Without an echo, the hub waits
 * until the right has run out. */

/* Reports to the cluster that the tab has stopped, once a right that ends at
 * end_ms is over for certain. 0: no right is left to wait for. */
static void confirm_stop(struct hub *h, const struct tab *t, Pb__Level level,
                         uint64_t end_ms)
{
    const uint64_t at_ms = end_ms == 0 ? 0 : end_ms + h->grace_ms;
    struct pending_call call = hub_lead_call(t, HUB_STOPPED, level);
    /* Levels count from 1 on the wire, and t->lead from 0. */
    call.epoch = t->lead[level - 1].lost_epoch;
    if (at_ms > h->now_ms) {
        (void)hub_call_later(h, &call, (uint32_t)(at_ms - h->now_ms));
    } else {
        (void)hub_call(h, &call);
    }
}

void hub_stop_awaited(struct hub *h, struct tab *t, const struct baton_event *e,
                      bool stopped)
{
    const Pb__Level level =
        e->group_scope ? PB__LEVEL__LEVEL_GROUP : PB__LEVEL__LEVEL_DEVICE;
    struct lead *l = hub_lead_of(t, level);
    struct browser_conn *c = t->conn;
    const uint64_t end_ms = stopped ? 0 : hub_rights_end_ms(t);
    l->lost_epoch = max_u64(l->lost_epoch, e->epoch);
    /* The echo may never come, so a confirmation for the end of the right is
     * scheduled in any case. A second confirmation has no effect. */
    confirm_stop(h, t, level, end_ms);
    if (c != NULL && end_ms > h->now_ms) {
        l->stop_ping = c->pings + 1;
        c->next_ping_ms = h->now_ms;
        hub_conn_schedule(h, c);
    }
}

void hub_stop_echoed(struct hub *h, struct tab *t, uint32_t seq)
{
    for (int i = HUB_LEVELS - 1; i >= 0; i--) {
        struct lead *l = &t->lead[i];
        if (l->stop_ping != 0 && seq >= l->stop_ping) {
            /* A right from an earlier connection may be for another epoch than
             * the Revoke, which then doesn't end it. So that right must run
             * out. */
            confirm_stop(h, t, (Pb__Level)(i + 1), t->right.inherited_until_ms);
            l->stop_ping = 0;
        }
    }
}
