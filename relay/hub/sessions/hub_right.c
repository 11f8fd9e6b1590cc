/* Computes how long a tab may lead, and sets the timers of pings and silence.
 *
 * Only an echo by a tab's own JavaScript counts as a sign of life: the browser
 * answers WebSocket pings even while the page is frozen or hangs.
 *
 *   relay  ping 1 -------------- ping 2 --- (timeout) --- (grace) --- closes
 *      \      echo 1         /       \ right_ms                  the session
 *   tab '-------*-----------'         '-> leads until here
 *               counted from here, before the relay gets the echo
 *
 * Another tab can lead only after the session is closed, the lease has ended,
 * or hub_stop.c has confirmed the end of the right. */
#include "relay/hub/hub_inner.h"

/* how much slower than ours a browser's clock may run, in thousandths */
#define DRIFT_PERMILLE 10
/* Browsers run the timers of a hidden page once a second. A tab without other
 * timers stops leading this much earlier, so its right must be longer. To keep
 * that right within the usual bounds, the tab is pinged more often. */
#define LATE_MS      1500
#define LATE_PING_MS 1000
/* Other devices see within 10 s that one is cut off. That takes the time to its
 * next ping, the timeout and the grace. */
#define WATCHED_PING_MS 6000
/* margin for a busy machine in the times that clients rely on */
#define BUSY_MS 1000

bool hub_leads(const struct tab *t)
{
    return t->lead[HUB_DEVICE].announced || t->lead[HUB_GROUP].announced;
}

bool hub_leads_under(const struct tab *t, enum hub_level level, uint64_t epoch)
{
    const struct holder now = group_holder(
        t->device->group->cached, level == HUB_GROUP ? NULL : t->device->name);
    const struct lead *l = &t->lead[level];
    ASSERT(tab_is_attached(&t->state));
    if (l->epoch == epoch && !l->given_up && now.epoch <= epoch) {
        return true;
    }
    /* The tab may have led at another relay before, and its grant may be on the
     * way to us. The view of the group may also be behind. */
    return now.epoch == epoch && now.session == t->state.session &&
           l->epoch == 0 && l->lost_epoch < epoch;
}

/* The interval of pings while the tab leads or is next. */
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

uint32_t hub_silence_ms(const struct hub *h)
{
    return (uint32_t)(h->o.idle_ping_ms + hub_right_max_ms(h) + h->grace_ms) +
           BUSY_MS;
}

uint32_t hub_right_extend(struct hub *h, struct tab *t)
{
    uint64_t asked_ms =
        t->liveness.unanswered_ms != 0 ? t->liveness.unanswered_ms : h->now_ms;
    uint64_t until_ms = min_u64(h->right_until_ms, asked_ms + timeout_ms(h, t));
    t->right.until_ms = max_u64(t->right.until_ms, until_ms);
    if (until_ms <= t->liveness.heard_ms) {
        return 0;
    }
    uint64_t right_ms = until_ms - t->liveness.heard_ms;
    return (uint32_t)min_u64(right_ms - right_ms * DRIFT_PERMILLE / 1000,
                             UINT32_MAX);
}

uint64_t hub_rights_end_ms(const struct tab *t)
{
    return max_u64(t->right.until_ms, t->right.inherited_until_ms);
}

uint64_t hub_silent_at(const struct hub *h, const struct tab *t)
{
    return t->liveness.unanswered_ms == 0
               ? UINT64_MAX
               : max_u64(t->liveness.unanswered_ms + timeout_ms(h, t),
                         hub_rights_end_ms(t)) +
                     h->grace_ms;
}

uint32_t hub_ping_period_ms(const struct hub *h, const struct browser_conn *c)
{
    uint32_t ms = h->o.idle_ping_ms;
    const uint32_t own_n = (uint32_t)(c->tabs_n - c->slots_n);
    if (own_n > 0 && group_tabs_n(c->group->cached) > own_n) {
        ms = (uint32_t)min_u64(ms, WATCHED_PING_MS);
    }
    for (const struct tab *t = c->tabs; t != NULL; t = t->conn_next) {
        if (hub_leads(t) || t->lead[HUB_GROUP].role == BATON_ROLE_BACKUP) {
            ms = (uint32_t)min_u64(ms, ping_ms(h, t));
        }
    }
    return ms;
}

bool hub_needs_ping(const struct hub *h, const struct browser_conn *c,
                    const struct tab *t)
{
    uint64_t most_ms = timeout_ms(h, t);
    uint64_t could_ms = min_u64(h->right_until_ms, h->now_ms + most_ms);
    uint64_t slack_ms = (most_ms - min_u64(most_ms, ping_ms(h, t))) / 2;
    return hub_leads(t) && t->right.until_ms < c->next_ping_ms + slack_ms &&
           could_ms > t->right.until_ms + h->o.ping_ms / 4;
}

void hub_conn_schedule(struct hub *h, struct browser_conn *c)
{
    if (c->closing != PB__CLOSE_CODE__CLOSE_NONE || c->group == NULL) {
        return;
    }
    uint64_t next_ms = h->now_ms + hub_ping_period_ms(h, c);
    c->next_ping_ms = min_u64(c->next_ping_ms, next_ms);
    uint64_t at_ms = min_u64(c->next_ping_ms, c->token_until_ms);
    for (const struct tab *t = c->tabs; t != NULL; t = t->conn_next) {
        at_ms = min_u64(at_ms, hub_silent_at(h, t));
    }
    heap_put(&h->timers, (struct heap_item){at_ms, HUB_TIMER_CONN, &c->timer});
}

void hub_tab_shorten_parking(struct hub *h, struct tab *t)
{
    const struct lead *device = &t->lead[HUB_DEVICE];
    const struct lead *group = &t->lead[HUB_GROUP];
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
