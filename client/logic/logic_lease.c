#include "client/logic/logic_lease.h"

void lease_init(struct client_lease *l, uint32_t ttl_ms,
                uint32_t drift_permille)
{
    ASSERT(l != NULL);
    ASSERT(drift_permille < 1000);
    *l = (struct client_lease){
        .phase = LEASE_NONE,
        .ttl_ms = ttl_ms,
        .drift_permille = drift_permille,
    };
}

uint64_t lease_usable_ms(uint32_t ttl_ms, uint32_t drift_permille)
{
    ASSERT(drift_permille < 1000);
    /* Round down, to end early rather than late. */
    return (uint64_t)ttl_ms * (1000 - drift_permille) / (1000 + drift_permille);
}

void lease_opening(struct client_lease *l, uint64_t now_ms)
{
    if (l->phase == LEASE_OPENING) {
        return;
    }
    ASSERT(l->phase == LEASE_NONE || l->phase == LEASE_ENDED);
    l->phase = LEASE_OPENING;
    l->opening_ms = now_ms;
}

void lease_opened(struct client_lease *l, uint64_t id, uint64_t now_ms)
{
    ASSERT(l->phase == LEASE_OPENING);
    ASSERT(id != 0);
    ASSERT(now_ms >= l->opening_ms);
    l->phase = LEASE_LIVE;
    l->id = id;
    l->proven_ms = l->opening_ms;
    l->deadline_ms =
        l->opening_ms + lease_usable_ms(l->ttl_ms, l->drift_permille);
    /* Renew at once: the answer has the cluster's renewal interval. */
    l->next_ms = now_ms;
    l->number = 0;
    for (uint32_t i = 0; i < LEASE_SENT_MAX; i++) {
        l->sent[i] = (struct lease_sent){0};
    }
}

bool lease_renew_due(const struct client_lease *l, uint64_t now_ms)
{
    return l->phase == LEASE_LIVE && now_ms >= l->next_ms;
}

uint64_t lease_renew_sent(struct client_lease *l, uint64_t now_ms)
{
    ASSERT(l->phase == LEASE_LIVE);
    l->number++;
    l->sent[l->number % LEASE_SENT_MAX] =
        (struct lease_sent){.number = l->number, .sent_ms = now_ms};
    /* Retry interval without an answer: several tries fit into the rest of the
     * TTL, without causing load. */
    uint64_t again = l->ttl_ms / 10;
    l->next_ms = now_ms + max_u64(again, 50);
    return l->number;
}

bool lease_renew_acked(struct client_lease *l, const struct client_ack *ack,
                       uint64_t now_ms, uint32_t random)
{
    const struct lease_sent *s = &l->sent[ack->number % LEASE_SENT_MAX];
    if (l->phase != LEASE_LIVE || ack->number == 0 ||
        s->number != ack->number) {
        return false;
    }
    ASSERT(s->sent_ms <= now_ms);
    if (s->sent_ms < l->proven_ms) {
        return true; /* an answer to a newer renewal came first */
    }
    if (ack->ttl_ms != 0) {
        l->ttl_ms = ack->ttl_ms;
    }
    l->proven_ms = s->sent_ms;
    if (!ack->deaf) {
        l->deadline_ms =
            s->sent_ms + lease_usable_ms(l->ttl_ms, l->drift_permille);
    }
    const uint64_t took_ms = now_ms - s->sent_ms;
    const bool late =
        2 * took_ms > lease_usable_ms(l->ttl_ms, l->drift_permille);
    l->late_n = late ? l->late_n + 1 : 0;
    /* A slow link uses up much of each right, so renewals keep the pace of the
     * retries. */
    if (took_ms > l->ttl_ms / 5) {
        return true;
    }
    /* Also counted from the sending time, and up to a tenth earlier, so that
     * leases opened together drift apart. At most half the TTL, so that one
     * lost message doesn't end the lease. */
    uint64_t gap = min_u64(ack->next_ms != 0 ? ack->next_ms : l->ttl_ms / 3u,
                           l->ttl_ms / 2u);
    gap -= random % (gap / 10 + 1);
    l->next_ms = max_u64(s->sent_ms + gap, now_ms + 1);
    return true;
}

void lease_ended(struct client_lease *l)
{
    ASSERT(l != NULL);
    l->phase = LEASE_ENDED;
    l->id = 0;
    l->deadline_ms = 0;
}

bool lease_leads(const struct client_lease *l, uint64_t now_ms)
{
    return l->phase == LEASE_LIVE && now_ms < l->deadline_ms;
}

bool lease_is_too_slow(const struct client_lease *l, uint64_t now_ms)
{
    /* A single pause or outage can delay up to LEASE_SENT_MAX answers. */
    return l->late_n > LEASE_SENT_MAX && !lease_leads(l, now_ms);
}

uint64_t lease_wake_ms(const struct client_lease *l)
{
    return l->phase == LEASE_LIVE ? l->next_ms : UINT64_MAX;
}
