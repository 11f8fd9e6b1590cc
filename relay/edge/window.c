/* window.c - the arithmetic of a client's send window: it adapts the limit for
 * bytes in flight to how fast the client answers marks. A mark is a small frame
 * that the client answers when it reads it. A round is a period with one
 * measurement of the network's round trip. window.h tells the story. */
#include "relay/edge/window.h"

#include <string.h>

/* After this long without an answer, a new round starts from the initial size,
 * because the network may have become slower. */
#define PAUSE_MS 1000
/* Several marks in a window keep the link busy while one is answered. */
#define MARKS_PER_WINDOW 4
/* A client that has answered all marks keeps up, and each mark costs both ends
 * a system call. So its next mark comes later, but below the half at which a
 * window counts as in use. */
#define FIRST_MARK_SIXTEENTHS 7

bool window_is_idle(const struct send_window *w, uint64_t now_ms)
{
    return w->marks_n == 0 && now_ms >= w->round_until_ms;
}

void window_begin(struct send_window *w, uint64_t now_ms)
{
    ASSERT(window_is_idle(w, now_ms));
    if (w->size == 0 || now_ms > w->answered_ms + PAUSE_MS) {
        w->size = WINDOW_BYTES_FIRST;
        w->in_flight = w->unmarked = 0;
    }
    w->round_until_ms = now_ms + WINDOW_ROUND_MS;
    w->base_ms = UINT32_MAX;
}

bool window_is_full(const struct send_window *w)
{
    /* Without a mark under way, no answer would open it again. */
    return w->marks_n > 0 && (w->draining || w->in_flight >= w->size);
}

void window_sent(struct send_window *w, size_t bytes)
{
    w->in_flight += bytes;
    w->unmarked += bytes;
}

bool window_can_mark(const struct send_window *w)
{
    return w->marks_n < WINDOW_MARKS;
}

bool window_wants_mark(const struct send_window *w)
{
    const uint32_t due = w->marks_n == 0 ? w->size / 16 * FIRST_MARK_SIXTEENTHS
                                         : w->size / MARKS_PER_WINDOW;
    return window_can_mark(w) && w->unmarked > 0 && w->unmarked >= due;
}

void window_mark(struct send_window *w, uint64_t now_ms)
{
    ASSERT(window_can_mark(w));
    ASSERT(w->unmarked <= w->in_flight);
    w->marks[w->marks_n++] =
        (struct window_mark){now_ms, w->unmarked, w->in_flight};
    w->unmarked = 0;
}

/* Returns the size after the mark `m` was answered in took_ms. The target is
 * the number of bytes that the network, at this speed, carries within goal_ms.
 * One answer at most halves the window. Like TCP's, the window at most doubles
 * in a round trip, and grows only while it is in use.
 *
 * For example, a round trip of 50 ms gives a goal of 200 ms. If a mark behind
 * 60 KB took 300 ms, then 40 KB fit. */
static uint32_t next_size(const struct send_window *w,
                          const struct window_mark *m, uint64_t took_ms)
{
    const uint64_t goal_ms = 2 * (uint64_t)w->base_ms + WINDOW_DELAY_MS;
    const uint64_t fits = m->ahead * goal_ms / took_ms;
    uint64_t size = w->size;
    if (took_ms > goal_ms) {
        size = min_u64(size, max_u64(fits, size / 2));
    } else if (w->in_flight >= size / 2) {
        size = max_u64(size, min_u64(fits, size + m->bytes));
    }
    return (uint32_t)min_u64(max_u64(size, WINDOW_BYTES_MIN), WINDOW_BYTES_MAX);
}

bool window_answered(struct send_window *w, uint64_t now_ms)
{
    if (w->marks_n == 0) {
        return false;
    }
    const struct window_mark m = w->marks[0];
    const uint64_t took_ms = max_u64(now_ms - m.sent_ms, 1);
    ASSERT(m.bytes <= w->in_flight);
    w->marks_n--;
    memmove(w->marks, w->marks + 1, w->marks_n * sizeof *w->marks);
    w->base_ms = (uint32_t)min_u64(w->base_ms, took_ms);
    /* Draining begins if the round is over while the window is full, and ends
     * with the last mark's answer. Without it, a busy connection would never be
     * idle, and so never measure its round trip again. */
    w->draining = w->marks_n > 0 &&
                  (w->draining ||
                   (now_ms >= w->round_until_ms && w->in_flight >= w->size));
    w->size = next_size(w, &m, took_ms);
    w->in_flight -= m.bytes;
    w->answered_ms = now_ms;
    return true;
}
