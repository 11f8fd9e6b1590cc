/* redial.h - when a node dials a peer again.
 *
 *    lost or failed --> wait 20 ms, 40 ms ... 1 s --> dial
 *    the peer dialled us --> dial at once, if ours seems to hang
 *
 * Pure, because the simulator's transport decides by it, too. */
#ifndef TRANSPORT_REDIAL_H
#define TRANSPORT_REDIAL_H

#include "transport/stream/pulse.h"
#include "util/backoff.h"

#define REDIAL_WAITS ((struct backoff){20, 1000})
/* A stream that lasted this long makes the waits short again. One that is
 * refused at once doesn't. */
#define REDIAL_STEADY_MS 2000

struct redial {
    uint64_t dialed_ms; /* when the last dial began */
    uint64_t up_ms;     /* since when the stream is open; 0: it isn't */
    uint32_t failures;  /* in a row */
    bool unreachable;   /* the last dial failed */
};

/* Records that the dial or the stream ended. */
static inline void redial_ended(struct redial *r, uint64_t now_ms)
{
    if (r->up_ms != 0 && now_ms >= r->up_ms + REDIAL_STEADY_MS) {
        r->failures = 0;
    }
    r->up_ms = 0;
    r->failures++;
}

/* The peer just connected to us, so it is reachable. Returns true if a new dial
 * is faster than the current one or its stream: an earlier SYN or frame would
 * wait for the kernel's next retry. `waits`: for an answer to the dial. */
static inline bool redial_is_faster(const struct redial *r, bool waits,
                                    const struct pulse *pulse,
                                    uint32_t answer_ms, uint64_t now_ms)
{
    if (r->up_ms != 0) {
        return pulse_is_faint(pulse);
    }
    return waits ? now_ms >= r->dialed_ms + answer_ms / PULSE_ANSWERS
                 : r->unreachable;
}

#endif
