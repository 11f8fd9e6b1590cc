/* Judges the relay's contact with the cluster. The hub is *stale* if no
 * majority has answered for some seconds, or if its watches (streams of the
 * cluster's events) lag. It is *slow* if the cluster answers, but keeps
 * renewing the relay's lease too late for tabs to lead without gaps.
 *
 * Clients get a Cluster frame whenever `stale` changes. In both conditions,
 * hub_send_elsewhere() (hub.h) asks them to try another relay. */
#include "relay/hub/hub_inner.h"

/* A shorter silence may be just an election in the cluster. */
#define STALE_MS 4000
/* libbaton needs about half of this to move a watch to a better node. */
#define WATCH_STALE_MS 10000
/* Late renewals for this long are more than an election or two explain. */
#define SLOW_MS 10000

void hub_answered(struct hub *h)
{
    h->answered_ms = h->now_ms;
}

/* Returns how long the cluster may be silent before the hub is stale. Unless a
 * call has failed, a long TTL extends that time, because an idle relay sees the
 * cluster only through lease renewals. A renewal is sent each third of the TTL;
 * if it's lost, the next follows a tenth of the TTL later. */
static uint64_t silence_ms(const struct hub *h)
{
    return h->failed_ms > h->answered_ms ? STALE_MS
                                         : max_u64(STALE_MS, h->o.ttl_ms / 2);
}

/* A *probe* is a read that only tests the cluster. It is due after half of
 * STALE_MS, so that the answer can come before the hub turns stale. */
bool hub_wants_probe(const struct hub *h)
{
    return h->now_ms >= h->answered_ms + STALE_MS / 2;
}

void hub_probed(struct hub *h, bool answered, uint64_t now_ms)
{
    h->now_ms = now_ms;
    if (answered) {
        hub_answered(h);
    } else {
        h->failed_ms = now_ms;
    }
}

void hub_watch_age(struct hub *h, uint64_t age_ms)
{
    h->watch_age_ms = age_ms;
}

void hub_check_stale(struct hub *h)
{
    /* The cluster should be heard from if the relay probes it, has sessions
     * whose lease is renewed, or has calls that are sent or waiting. */
    bool expects_answers =
        h->o.probes || h->sessions.by_id.n > 0 || h->calls.n > 0 ||
        h->classes[CALLS_SESSIONS].users.members.n > 0 ||
        h->cluster_call != 0 ||
        /* A failed call is retried once its tab answers a ping. */
        (h->failures > 0 && h->counts.tabs > 0);
    if (!expects_answers || h->answered_ms == 0) {
        hub_answered(h); /* nothing was asked: silence proves nothing */
    }
    const bool lags = h->watch_age_ms > WATCH_STALE_MS;
    bool stale = lags || h->now_ms > h->answered_ms + silence_ms(h);
    if (stale == h->stale) {
        return;
    }
    h->stale = stale;
    /* hub_send_elsewhere() may now act at once. */
    h->elsewhere_ms = h->now_ms;
    Pb__Cluster cluster = PB__CLUSTER__INIT;
    cluster.stale = stale;
    cluster.age_ms = lags ? h->watch_age_ms : h->now_ms - h->answered_ms;
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.body_case = PB__RELAY_FRAME__BODY_CLUSTER;
    frame.cluster = &cluster;
    hub_broadcast(h, &frame);
}

bool hub_is_stale(const struct hub *h)
{
    return h->stale;
}

/* Tracks a series of late renewals, from short_first_ms to short_last_ms. A
 * whole TTL without a late renewal ends the series, and so does becoming
 * stale. */
void hub_check_right(struct hub *h)
{
    if (h->stale || h->now_ms > h->short_last_ms + h->o.ttl_ms) {
        h->short_first_ms = 0;
        h->short_last_ms = 0;
    }
    /* A tab's right to lead ends with the lease, and must last until the next
     * ping extends it. Timely renewals always leave more than a third of the
     * TTL. */
    const uint64_t needed_ms = min_u64(h->o.ping_ms, h->o.ttl_ms / 3);
    if (h->lease != 0 && h->right_until_ms < h->now_ms + needed_ms) {
        h->short_first_ms =
            h->short_first_ms == 0 ? h->now_ms : h->short_first_ms;
        h->short_last_ms = h->now_ms;
    }
}

bool hub_is_slow(const struct hub *h)
{
    return h->short_last_ms >= h->short_first_ms + SLOW_MS;
}
