/* window.h - limits the bytes in flight to a client, for edge_pace.c. Then
 * little output waits in the buffers of kernels, proxies and routers, where an
 * urgent frame can't overtake it.
 *
 *   relay  --M--bytes--M--bytes--M--bytes--|  full: the rest waits in the hub
 *             \         \
 *   client     '- M ->   '- M ->              each answer frees space
 *
 * A mark (M) is a small frame that the client answers when it reads it. The
 * answer confirms all bytes before the mark.
 *
 * A round begins with a mark that has nothing before it, and so measures the
 * network's own round trip. Later marks take longer by the time that the bytes
 * before them need. The window keeps that extra time near the round trip plus
 * WINDOW_DELAY_MS. Routes change, so a new round begins after about
 * WINDOW_ROUND_MS.
 *
 * Pure; owns no memory. A zeroed window is ready for use. web/src/host/pace.ts
 * does much the same for the other direction. */
#ifndef RELAY_EDGE_WINDOW_H
#define RELAY_EDGE_WINDOW_H

#include "util/base.h"

#define WINDOW_BYTES_MIN   4096
#define WINDOW_BYTES_FIRST 16384
#define WINDOW_BYTES_MAX   (1u << 20)
#define WINDOW_DELAY_MS    100
#define WINDOW_ROUND_MS    10000
#define WINDOW_MARKS       8

struct window_mark {
    uint64_t sent_ms;
    uint64_t bytes; /* since the previous mark */
    uint64_t ahead; /* all bytes in flight when the mark was sent */
};

struct send_window {
    struct window_mark marks[WINDOW_MARKS]; /* unanswered, oldest first */
    uint64_t in_flight; /* bytes that no answer has confirmed */
    uint64_t unmarked;  /* bytes sent since the last mark */
    uint64_t round_until_ms;
    uint64_t answered_ms;
    uint32_t marks_n;
    uint32_t size;    /* the limit for `in_flight` */
    uint32_t base_ms; /* the round's shortest round trip */
    /* How many bytes waited in the hub, as the last mark told the client. Only
     * the caller uses this. */
    uint32_t reported_waiting;
    /* The round is over, but the connection is busy. The window counts as full
     * until all marks are answered, so that the next round begins with little
     * in flight. */
    bool draining;
};

/* True if the round is over, and no mark is under way. */
bool window_is_idle(const struct send_window *w, uint64_t now_ms);
/* Begins a round in an idle window. A mark must follow at once. */
void window_begin(struct send_window *w, uint64_t now_ms);
/* True if further output should wait for the answer to a mark. */
bool window_is_full(const struct send_window *w);
/* Records output. */
void window_sent(struct send_window *w, size_t bytes);
/* True if the window can track another mark. */
bool window_can_mark(const struct send_window *w);
/* True if enough output has been sent that another mark is due. */
bool window_wants_mark(const struct send_window *w);
/* Records that the caller has sent a mark. */
void window_mark(struct send_window *w, uint64_t now_ms);
/* Records the answer to the oldest mark, and adapts the size. Returns false if
 * no mark awaits an answer. */
MUST_USE bool window_answered(struct send_window *w, uint64_t now_ms);

#endif
