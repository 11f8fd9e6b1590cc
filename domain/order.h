/* order.h - what all senders of a WriteOrder (command.proto) do alike. */
#ifndef DOMAIN_ORDER_H
#define DOMAIN_ORDER_H

#include "domain/status.h"
#include "util/base.h"

/* Longer than a retry takes, and shorter than a writer waits before it gives up
 * and writes elsewhere. */
#define ORDER_CONTEND_MS 250

/* Returns a writer's number for a text within `parent`, which may be 0 or an
 * earlier result (FNV-1a). Never 0. All releases must compute the same. */
static inline uint64_t order_name(uint64_t parent, const char *text)
{
    uint64_t name = parent ^ 0xcbf29ce484222325u;
    do {
        name = (name ^ (uint8_t)*text) * 0x100000001b3u;
    } while (*text++ != '\0');
    return max_u64(name, 1);
}

/* How one write has fared. Zeroed at first. */
struct order_lateness {
    uint32_t late_n;
    uint64_t contend_until_ms; /* for the next attempt */
};

/* The write got WRITE_LATE with this Reply.detail. One such answer only shows
 * that `since` was old. More show that another source writes all the time; the
 * time to pass it then grows until it covers even a slow retry. */
static inline void order_note_late(struct order_lateness *l, int64_t detail)
{
    l->contend_until_ms =
        l->late_n == 0
            ? 0
            : (uint64_t)detail + (uint64_t)l->late_n * ORDER_CONTEND_MS;
    l->late_n++;
}

/* True if the next write of a pipeline may follow a write with this answer.
 * After any other answer, the write may be sent again and succeed. */
static inline bool order_advances(enum baton_status status, uint32_t reason)
{
    return status == BATON_OK || reason == REASON_KEY_REVISION ||
           reason == REASON_SUPERSEDED;
}

/* In a burst, a message counts as at least this many bytes. So one number
 * covers both limits of kept messages. */
#define ORDER_MESSAGE_BYTES_MIN 1024u

/* Returns the bytes of a group's messages that a sender should have in flight
 * at most; never 0. Receivers read up to two round trips later, so a larger
 * burst could evict messages that they still lack. */
static inline uint64_t order_burst_bytes(uint64_t messages_kept,
                                         uint64_t message_bytes_kept)
{
    const uint64_t by_count = messages_kept * ORDER_MESSAGE_BYTES_MIN;
    return max_u64(min_u64(by_count, message_bytes_kept) / 4, 1);
}

#endif
