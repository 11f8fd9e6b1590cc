/* logic_lease.h - renewals of a client's lease, and the end of its right to
 * lead.
 *
 * Times are in ms of a clock that includes the machine's sleep
 * (CLOCK_BOOTTIME), because the right to lead also runs out in that time. Owns
 * no memory. */
#ifndef CLIENT_LOGIC_LOGIC_LEASE_H
#define CLIENT_LOGIC_LOGIC_LEASE_H

#include "util/base.h"

#define LEASE_SENT_MAX 16
/* 1 %: the largest drift between the clocks of client and cluster */
#define LEASE_DRIFT_PERMILLE 10

enum lease_phase {
    LEASE_NONE,
    LEASE_OPENING,
    LEASE_LIVE,
    LEASE_ENDED
};

struct lease_sent {
    uint64_t number;
    uint64_t sent_ms;
};

/* The right to lead counts from the sending time of a renewal. An
 * acknowledgement proves only that the cluster got it later, and the cluster
 * counts the TTL from then. With clocks that drift by up to rho, T * (1 - rho)
 * / (1 + rho) on our clock passes before T on the cluster's. */
struct client_lease {
    enum lease_phase phase;
    uint64_t id;
    uint32_t ttl_ms;
    uint32_t drift_permille;
    uint64_t opening_ms;  /* when OpenLease was first sent */
    uint64_t proven_ms;   /* sending time of the newest acknowledged renewal */
    uint64_t deadline_ms; /* end of the right to lead */
    uint64_t next_ms;     /* time of the next renewal */
    uint64_t number;      /* of the last renewal */
    /* acknowledgements in a row that took more than half of the usable TTL */
    uint32_t late_n;
    struct lease_sent sent[LEASE_SENT_MAX];
};

void lease_init(struct client_lease *l, uint32_t ttl_ms,
                uint32_t drift_permille);
/* Returns the part of a TTL that is safe to use. */
uint64_t lease_usable_ms(uint32_t ttl_ms, uint32_t drift_permille);
/* OpenLease is sent, perhaps again. The first time counts, as that one may have
 * arrived. */
void lease_opening(struct client_lease *l, uint64_t now_ms);
void lease_opened(struct client_lease *l, uint64_t id, uint64_t now_ms);
bool lease_renew_due(const struct client_lease *l, uint64_t now_ms);
/* A renewal is sent now. Returns its number. Without an acknowledgement, the
 * next one follows soon. */
MUST_USE uint64_t lease_renew_sent(struct client_lease *l, uint64_t now_ms);
/* The answer to a renewal. */
struct client_ack {
    uint64_t number;
    uint32_t ttl_ms;  /* 0: unchanged */
    uint32_t next_ms; /* requested time until the next one; 0: none */
    /* The answering node may know of role changes that we haven't got: this
     * extends the lease, but not the right to lead. */
    bool deaf;
};
/* An acknowledgement came, in any order. False: not for one of ours, or its
 * sending time is forgotten. */
bool lease_renew_acked(struct client_lease *l, const struct client_ack *ack,
                       uint64_t now_ms, uint32_t random);
/* The cluster reported that the lease has ended. */
void lease_ended(struct client_lease *l);
/* True if the lease's sessions may act as holders now. */
bool lease_leads(const struct client_lease *l, uint64_t now_ms);
/* True if the right has ended, and the link is too slow to regain it for long.
 * That takes two round trips, because the roles must be read again. */
bool lease_is_too_slow(const struct client_lease *l, uint64_t now_ms);
/* Returns when the next renewal is due; UINT64_MAX: no lease. */
uint64_t lease_wake_ms(const struct client_lease *l);

#endif
