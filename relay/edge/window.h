/* window.h - limits the bytes that are under way to a client, so that little
 * waits in the buffers of kernels, proxies and routers, where nothing can
 * overtake it.
 *
 *   relay  --M--bytes--M--bytes--M--bytes--|  full: the rest waits in the hub
 *             \         \
 *   client     '- M ->   '- M ->              each answer makes room
 *
 * A round begins with a mark that has nothing before it, and so measures the
 * link's own round trip. Later marks take longer by the time that the bytes
 * before them need. The window keeps that extra time near the round trip plus
 * WINDOW_DELAY_MS. Routes change, so a round lasts about WINDOW_ROUND_MS.
 *
 * Pure; owns no memory. A zeroed window is ready for use. web/src/host/pace.ts
 * does much the same for the other direction. */
#ifndef RELAY_EDGE_WINDOW_H
#define RELAY_EDGE_WINDOW_H

#include "proto/base.h"

#define WINDOW_BYTES_MIN   4096
#define WINDOW_BYTES_FIRST 16384
#define WINDOW_BYTES_MAX   (1u << 20)
#define WINDOW_DELAY_MS    100
#define WINDOW_ROUND_MS    10000
#define WINDOW_MARKS       8

struct window_mark {
    uint64_t sent_ms;
    uint64_t bytes; /* since the previous mark */
    uint64_t ahead; /* all that were under way */
};

struct send_window {
    struct window_mark marks[WINDOW_MARKS]; /* unanswered, oldest first */
    uint64_t flying;   /* bytes that no answer has confirmed */
    uint64_t unmarked; /* those of them behind the last mark */
    uint64_t round_until_ms;
    uint64_t answered_ms;
    uint32_t marks_n;
    uint32_t size;
    uint32_t base_ms; /* the round's shortest round trip */
    uint32_t told;    /* the owner's: waiting_bytes of the last mark */
    bool drains;      /* it is full until all marks are answered */
};

/* True if the round is over, and no mark is under way. */
bool window_is_idle(const struct send_window *w, uint64_t now_ms);
/* Begins a round in an idle window. A mark must follow at once. */
void window_begin(struct send_window *w, uint64_t now_ms);
bool window_is_full(const struct send_window *w);
void window_sent(struct send_window *w, size_t bytes);
bool window_can_mark(const struct send_window *w);
bool window_wants_mark(const struct send_window *w);
void window_mark(struct send_window *w, uint64_t now_ms);
/* Takes the answer to the oldest mark. False: there is none. */
MUST_USE bool window_answered(struct send_window *w, uint64_t now_ms);

#endif
