/* Measures round-trip times by pings and their echoes. A connection's round
 * trip lengthens its timeouts and rights (latency.h). A tab's round trip also
 * includes the delays of its own JavaScript, and goes to the cluster as a
 * capability, for elections. */
#include "relay/hub/hub_inner.h"

/* The cluster assumes this round trip for a tab that has reported none. */
#define RTT_NEUTRAL_MS 256
/* No page that is merely busy loading needs this long for its hello. */
#define SLOW_HELLO_MS 5000
/* A leader's connection remembers a late echo for this long. */
#define LEADER_MEMORY_MS 30000
/* The index of the round trip among a tab's capabilities, whose keys count from
 * 1, and its bit in their masks. */
#define RTT_AT  (BATON_RTT_MS - 1)
#define RTT_BIT (1u << RTT_AT)

uint64_t hub_ping_sent_ms(const struct hub *h, const struct browser_conn *c,
                          uint32_t seq)
{
    ASSERT(seq <= c->pings);
    if (seq == 0 || seq + HUB_PINGS <= c->pings) {
        return 0;
    }
    const uint32_t age_ms =
        (uint32_t)h->now_ms - c->ping_times[seq % HUB_PINGS];
    return h->now_ms - age_ms;
}

uint64_t hub_ping_sent_by_ms(const struct hub *h, const struct browser_conn *c,
                             uint32_t seq)
{
    const bool known = seq + HUB_PINGS > c->pings;
    return hub_ping_sent_ms(h, c, known ? seq : c->pings - HUB_PINGS + 1);
}

static bool has_working_leader(const struct browser_conn *c)
{
    for (const struct tab *t = c->tabs; t != NULL; t = t->conn_next) {
        for (int i = 0; i < HUB_LEVELS; i++) {
            if (t->lead[i].announced && !t->lead[i].epoch_is_idle) {
                return true;
            }
        }
    }
    return false;
}

/* Describes a round trip that began at sent_ms and ends now.
 *
 * A leader's own work may stall the link each time it starts, as an upload
 * does, so its connection has a long memory. If another device has taken over,
 * it is more useful to return to a fast failover. */
static struct latency_sample sample_since(const struct hub *h,
                                          const struct browser_conn *c,
                                          uint64_t sent_ms)
{
    return (struct latency_sample){.now_ms = h->now_ms,
                                   .rtt_ms = h->now_ms - sent_ms,
                                   .round_ms = h->o.ping_ms / 2,
                                   .late_ms = hub_late_echo_ms(h, c),
                                   .memory_ms = has_working_leader(c)
                                                    ? LEADER_MEMORY_MS
                                                    : h->o.timeout_ms};
}

/* The same without the relay's own stall, for which no tab may be demoted. */
static struct latency_sample client_sample_since(const struct hub *h,
                                                 const struct browser_conn *c,
                                                 uint64_t sent_ms)
{
    return sample_since(h, c, sent_ms + hub_stalled_ms(h, sent_ms));
}

/* A client sends its hello when it learns that the connection is open, so the
 * hello takes a round trip. */
void hub_rtt_hello(const struct hub *h, struct browser_conn *c)
{
    if (c->is_member) {
        c->latency = c->member->outer->latency;
        return;
    }
    const struct latency_sample s = client_sample_since(h, c, c->heard_ms);
    /* By HTTP, a ping may wait for the next read, and its echo for the answer
     * to the previous write. */
    const bool by_http = c->transport == PB__TRANSPORT__TRANSPORT_HTTP;
    latency_begin(&c->latency, &s, by_http ? 3 : 1);
}

/* Takes the first echo of ping `seq`. If several pings arrive together, a
 * client may answer only the last, so the time counts from the oldest. */
static void measure_conn(struct hub *h, struct browser_conn *c, uint32_t seq)
{
    const struct latency_sample s =
        sample_since(h, c, hub_ping_sent_by_ms(h, c, c->echoed + 1));
    c->echoed = seq;
    latency_add(&c->latency, &s);
    if (c->latency.state == LATENCY_SUSPECT && s.rtt_ms >= s.late_ms) {
        /* Idle connections are pinged too seldom to tell a stall from a slow
         * link before their tabs time out again. */
        const uint64_t soon_ms =
            hub_ping_sent_ms(h, c, c->pings) + h->o.ping_ms;
        c->next_ping_ms = min_u64(c->next_ping_ms, max_u64(soon_ms, h->now_ms));
    }
}

/* Adds a round trip to the metrics' histogram. Bucket n is for times up to 2^n
 * ms, and the last bucket also takes all longer times. */
static void count_echo(struct hub *h, uint64_t took_ms)
{
    uint32_t bucket = 0;
    while (bucket + 1 < countof(h->counts.echo_ms_le) &&
           took_ms > (1ull << bucket)) {
        bucket++;
    }
    h->counts.echo_ms_le[bucket]++;
    h->counts.echo_ms += took_ms;
}

/* The tab's round trip rises at once, so that a slow leader is replaced soon.
 * It falls gradually, so that the role doesn't return at each lull. */
static void measure_tab(struct tab *t, const struct latency_sample *s)
{
    struct tab_liveness *l = &t->liveness;
    (void)round_trips_add(&l->trips, s);
    const uint32_t ms = round_trips_sustained_ms(&l->trips);
    const bool replaces_hello = t->conn->echoed == 1;
    l->rtt_ms =
        ms >= l->rtt_ms || replaces_hello ? ms : (l->rtt_ms * 3 + ms) / 4;
}

static uint32_t reported_rtt_ms(const struct tab *t)
{
    return (t->capabilities.known & RTT_BIT) != 0
               ? (uint32_t)t->capabilities.values[RTT_AT]
               : RTT_NEUTRAL_MS;
}

static void set_rtt(struct tab *t, uint32_t ms)
{
    t->capabilities.values[RTT_AT] = (int32_t)ms;
    t->capabilities.known |= RTT_BIT;
    t->capabilities.changed |= RTT_BIT;
}

/* Elections prefer well-connected tabs, and demote slow ones. Each report costs
 * an entry in the cluster's log, so the value is a power of two from
 * RTT_NEUTRAL_MS up. A second counts as 1,024 ms, because policies use round
 * numbers: 2,048 is reported from 2 s on, and stays down to 3/4 of it. */
static bool report(struct tab *t)
{
    const uint32_t reported_ms = reported_rtt_ms(t);
    const uint32_t rtt_ms = t->liveness.rtt_ms * 1024 / 1000;
    uint32_t step = RTT_NEUTRAL_MS;
    while (step * 2 <= rtt_ms) {
        step *= 2;
    }
    const bool changes = step > reported_ms ||
                         (step < reported_ms && rtt_ms * 4 <= reported_ms * 3);
    if (changes) {
        set_rtt(t, step);
    }
    return changes;
}

void hub_rtt_replace(struct tab *t)
{
    /* The hello may be the only measurement so far. */
    t->liveness.rtt_ms = t->liveness.trips.current_ms;
    (void)report(t);
    set_rtt(t, reported_rtt_ms(t));
}

void hub_rtt_inherit(struct tab *t, const struct browser_conn *c,
                     const struct tab *page)
{
    struct tab_liveness *l = &t->liveness;
    l->trips = page != NULL ? page->liveness.trips : c->latency.trips;
    l->rtt_ms = page != NULL ? page->liveness.rtt_ms
                             : round_trips_sustained_ms(&l->trips);
    /* Waiting for a second measurement would keep a healthy device waiting. */
    if (c->echoes == 0 && l->trips.current_ms >= SLOW_HELLO_MS) {
        l->rtt_ms = l->trips.current_ms;
    }
    (void)report(t);
}

struct latency_sample hub_rtt_conn_echoed(struct hub *h, struct browser_conn *c,
                                          uint32_t seq)
{
    /* A further echo of a ping comes from a busy tab, and says nothing about
     * the link. */
    if (seq > c->echoed) {
        measure_conn(h, c, seq);
    }
    return client_sample_since(h, c, hub_ping_sent_by_ms(h, c, seq));
}

bool hub_rtt_tab_echoed(struct hub *h, struct tab *t,
                        const struct latency_sample *s)
{
    count_echo(h, s->rtt_ms);
    measure_tab(t, s);
    return report(t);
}
