/* pulse.h - tells whether the remote end of a stream still answers.
 *
 *    sender  ---- frames; a pulse if there is nothing to send ---->  receiver
 *            <--- "so many bytes have arrived", several times a limit ---
 *
 * A successful write proves nothing: the kernel takes the bytes, and after a
 * cut it retries at growing intervals. So the sender gives up the stream if the
 * number of arrived bytes doesn't change for the limit. Any progress counts, so
 * slow receivers and narrow links stay connected.
 *
 * Pure: counts and times are arguments. Both ends count every byte from the
 * stream's first one. */
#ifndef TRANSPORT_STREAM_PULSE_H
#define TRANSPORT_STREAM_PULSE_H

#include "util/base.h"

/* The receiver answers this often within a limit. */
#define PULSE_ANSWERS 4u

/* How long a peer may stay silent. After two election timeouts, a follower that
 * doesn't hear the leader has given it up anyway. A busy machine needs a
 * second. */
static inline uint32_t pulse_limit_ms(uint64_t election_ms)
{
    return (uint32_t)max_u64(2 * election_ms, 1000);
}

/* The sender's side. Zeroed: the receiver doesn't answer, and the stream is
 * never lost. */
struct pulse {
    uint32_t limit_ms;
    uint32_t silent_ms; /* without progress, or since it became idle */
    uint64_t looked_ms;
    uint64_t arrived; /* bytes, as reported by the receiver */
    bool owed;        /* sent bytes haven't arrived yet */
};

enum pulse_state {
    PULSE_BEATS,
    PULSE_ASK,  /* idle for half of the limit: send a pulse */
    PULSE_LOST, /* no progress for the limit */
};

void pulse_begin(struct pulse *p, uint32_t limit_ms, uint64_t now_ms);
/* The receiver reported that `arrived` of the `sent` bytes arrived. Returns
 * false if that is impossible. */
MUST_USE bool pulse_arrived(struct pulse *p, uint64_t arrived, uint64_t sent);
/* Call it several times in each limit. A longer pause between calls counts
 * little, because this process may not have read answers that arrived
 * meanwhile. */
MUST_USE enum pulse_state pulse_look(struct pulse *p, uint64_t sent,
                                     uint64_t now_ms);
/* True if it was silent for longer than an answer takes. */
bool pulse_is_faint(const struct pulse *p);

/* The receiver's side. Zeroed: the sender wants no answers. */
struct pulse_answers {
    uint32_t every_ms;
    uint64_t told_ms;
    uint64_t told; /* bytes */
};

/* Returns true if it is time to report `received` bytes, and assumes that you
 * do. */
MUST_USE bool pulse_answer(struct pulse_answers *a, uint64_t received,
                           uint64_t now_ms);

#endif
