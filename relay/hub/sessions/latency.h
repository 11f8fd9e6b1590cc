/* latency.h - tells a slow connection from a dead one.
 *
 * The relay's usual timeouts fit round trips of a few hundred milliseconds. On
 * a slower link, a leader's right would expire before the next ping renews it.
 * So, like TCP's retransmission timer (RFC 6298), timeouts and rights grow with
 * the measured round-trip time. That delays failover, so a single stall, such
 * as a page that was frozen, changes nothing:
 *
 *   PROMPT --a late echo--> SUSPECT --another, in a later round--> SLOW
 *      ^-----------------------'--- prompt echoes for a while ------'
 *
 * After a stall, the echoes of several pings arrive at once. They form one
 * *round*, because they are evidence of only one delay.
 *
 * The timeouts can only grow once late echoes have arrived. So if the round
 * trip suddenly exceeds about 3 seconds, an ordinary failover happens first.
 *
 * Nothing here affects safety. hub_right.c limits each right to the time that
 * the cluster will wait for. */
#ifndef RELAY_HUB_SESSIONS_LATENCY_H
#define RELAY_HUB_SESSIONS_LATENCY_H

#include "util/base.h"

/* Longer round trips count as this one. The HTTP fallback can need three of the
 * network's round trips for an echo, so this covers a link with 5 s. */
#define LATENCY_MAX_MS 16000u

enum latency_state {
    LATENCY_PROMPT,
    LATENCY_SUSPECT,
    LATENCY_SLOW
};

/* The round trips of a connection or tab. Zeroed memory is a valid start. */
struct round_trips {
    uint32_t round_at_ms; /* the low bits of the time when the round began */
    /* The shortest round trip of the current round, and of the previous one. */
    uint16_t current_ms;
    uint16_t previous_ms;
};

/* A connection's latency. Zeroed memory means a prompt connection. */
struct latency {
    uint64_t late_at_ms; /* when the last late echo arrived; 0: none has */
    struct round_trips trips;
    uint16_t peak_ms; /* the longest recent round trip; it decays slowly */
    uint8_t state;    /* an enum latency_state */
};

struct latency_sample {
    uint64_t now_ms;
    uint64_t rtt_ms;
    uint32_t round_ms;  /* echoes within this time form a round */
    uint32_t late_ms;   /* an echo is late from this round trip on */
    uint32_t memory_ms; /* a late echo is forgotten after this time */
};

/* Records a round trip. Returns true if it begins a new round. */
bool round_trips_add(struct round_trips *t, const struct latency_sample *s);
/* Returns the round trip that has lasted for two rounds, which a single stall
 * can't raise. */
uint32_t round_trips_sustained_ms(const struct round_trips *t);

/* Takes the time that a new connection has needed for its hello. If that was
 * late, the connection counts as slow until its first prompt echo. An echo may
 * take echo_trips times as long as the hello. */
void latency_begin(struct latency *l, const struct latency_sample *s,
                   uint32_t echo_trips);
/* Takes the first echo of a ping. */
void latency_add(struct latency *l, const struct latency_sample *s);
/* Returns the time to allow for a round trip on top of the usual timeouts. It
 * is 0 unless the connection is slow. */
uint32_t latency_allowance_ms(const struct latency *l);

#endif
