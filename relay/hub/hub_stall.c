/* Notices when the relay itself was paused or overloaded, so that no tab is
 * ended as silent or demoted as slow for that time. */
#include "relay/hub/hub_inner.h"

/* A tick that is this late shows a stall. The relay then reads its sockets for
 * CATCH_UP_MS before it ends silent tabs. */
#define STALL_MS    500
#define CATCH_UP_MS 100

/* True if the next tick is so late that the relay has stalled until now. */
static bool is_stalled(const struct hub *h)
{
    return h->next_tick_ms != 0 && h->now_ms > h->next_tick_ms + STALL_MS;
}

void hub_stall_note(struct hub *h)
{
    if (is_stalled(h)) {
        h->stall.from_ms = h->next_tick_ms;
        h->stall.to_ms = h->now_ms;
    }
    /* Under lasting overload, silent tabs must still end in between. */
    if (h->now_ms > max_u64(h->next_tick_ms, h->caught_up_ms) + STALL_MS) {
        h->caught_up_ms = h->now_ms + CATCH_UP_MS;
    }
}

uint64_t hub_stalled_ms(const struct hub *h, uint64_t since_ms)
{
    /* Frames may be read before the tick that notes the stall. */
    const uint64_t from_ms = is_stalled(h) ? h->next_tick_ms : h->stall.from_ms;
    const uint64_t to_ms = is_stalled(h) ? h->now_ms : h->stall.to_ms;
    return to_ms - min_u64(to_ms, max_u64(from_ms, since_ms));
}
