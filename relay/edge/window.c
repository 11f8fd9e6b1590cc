#include "relay/edge/window.h"

#include <string.h>

/* After such a pause, the link may be slower than it was. */
#define PAUSE_MS 1000
/* Several marks in a window keep the link busy while one is answered. */
#define MARKS_A_WINDOW 4

bool window_is_idle(const struct send_window *w, uint64_t now_ms)
{
    return w->marks_n == 0 && now_ms >= w->round_until_ms;
}

void window_begin(struct send_window *w, uint64_t now_ms)
{
    ASSERT(window_is_idle(w, now_ms));
    if (w->size == 0 || now_ms > w->answered_ms + PAUSE_MS) {
        w->size = WINDOW_BYTES_FIRST;
        w->flying = w->unmarked = 0;
    }
    w->round_until_ms = now_ms + WINDOW_ROUND_MS;
    w->base_ms = UINT32_MAX;
}

bool window_is_full(const struct send_window *w)
{
    /* Without a mark under way, no answer would open it again. */
    return w->marks_n > 0 && (w->drains || w->flying >= w->size);
}

void window_sent(struct send_window *w, size_t bytes)
{
    w->flying += bytes;
    w->unmarked += bytes;
}

bool window_can_mark(const struct send_window *w)
{
    return w->marks_n < WINDOW_MARKS;
}

bool window_wants_mark(const struct send_window *w)
{
    return window_can_mark(w) && w->unmarked > 0 &&
           w->unmarked >= w->size / MARKS_A_WINDOW;
}

void window_mark(struct send_window *w, uint64_t now_ms)
{
    ASSERT(window_can_mark(w));
    ASSERT(w->unmarked <= w->flying);
    w->marks[w->marks_n++] =
        (struct window_mark){now_ms, w->unmarked, w->flying};
    w->unmarked = 0;
}

/* Like TCP's, the window at most doubles in a round trip, and grows only while
 * it is in use. */
static uint32_t next_size(const struct send_window *w,
                          const struct window_mark *m, uint64_t took_ms)
{
    const uint64_t goal_ms = 2 * (uint64_t)w->base_ms + WINDOW_DELAY_MS;
    const uint64_t fits = m->ahead * goal_ms / took_ms;
    uint64_t size = w->size;
    if (took_ms > goal_ms) {
        size = min_u64(size, max_u64(fits, size / 2));
    } else if (w->flying >= size / 2) {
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
    ASSERT(m.bytes <= w->flying);
    w->marks_n--;
    memmove(w->marks, w->marks + 1, w->marks_n * sizeof *w->marks);
    w->base_ms = (uint32_t)min_u64(w->base_ms, took_ms);
    w->drains =
        w->marks_n > 0 &&
        (w->drains || (now_ms >= w->round_until_ms && w->flying >= w->size));
    w->size = next_size(w, &m, took_ms);
    w->flying -= m.bytes;
    w->answered_ms = now_ms;
    return true;
}
