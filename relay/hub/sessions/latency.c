#include "relay/hub/sessions/latency.h"

/* The peak moves this fraction of the way towards each shorter round trip. With
 * jitter, it must last until the next long round trip. */
#define PEAK_DECAY 32

static uint16_t capped_ms(const struct latency_sample *s)
{
    return (uint16_t)min_u64(s->rtt_ms, LATENCY_MAX_MS);
}

bool round_trips_add(struct round_trips *t, const struct latency_sample *s)
{
    if ((uint32_t)s->now_ms - t->round_at_ms < s->round_ms) {
        t->current_ms = (uint16_t)min_u64(t->current_ms, s->rtt_ms);
        return false;
    }
    *t = (struct round_trips){.round_at_ms = (uint32_t)s->now_ms,
                              .current_ms = capped_ms(s),
                              .previous_ms = t->current_ms};
    return true;
}

uint32_t round_trips_sustained_ms(const struct round_trips *t)
{
    return (uint32_t)min_u64(t->current_ms, t->previous_ms);
}

void latency_begin(struct latency *l, const struct latency_sample *s,
                   uint32_t echo_trips)
{
    ASSERT(l->late_at_ms == 0);
    (void)round_trips_add(&l->trips, s);
    if (s->rtt_ms >= s->late_ms) {
        l->state = LATENCY_SLOW;
        l->peak_ms = (uint16_t)min_u64(s->rtt_ms * echo_trips, LATENCY_MAX_MS);
    }
}

void latency_add(struct latency *l, const struct latency_sample *s)
{
    const bool new_round = round_trips_add(&l->trips, s);
    const uint16_t rtt_ms = capped_ms(s);
    const uint64_t peak_ms = max_u64(l->peak_ms, rtt_ms);
    l->peak_ms = (uint16_t)(peak_ms - (peak_ms - rtt_ms) / PEAK_DECAY);
    if (rtt_ms >= s->late_ms) {
        l->late_at_ms = s->now_ms;
        if (l->state == LATENCY_PROMPT) {
            l->state = LATENCY_SUSPECT;
        } else if (new_round) {
            l->state = LATENCY_SLOW;
        }
    } else if (l->late_at_ms == 0 ||
               s->now_ms >= l->late_at_ms + s->memory_ms) {
        l->state = LATENCY_PROMPT;
        l->peak_ms = rtt_ms;
    }
}

uint32_t latency_allowance_ms(const struct latency *l)
{
    /* The next round trip may be somewhat longer than any so far. */
    return l->state == LATENCY_SLOW ? l->peak_ms + l->peak_ms / 4u : 0;
}
