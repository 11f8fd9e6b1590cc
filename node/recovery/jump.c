#include "node/recovery/jump.h"

/* Leaves the new cluster at least 10^14 entries. */
#define GENERATION_LAST (GENERATION_MAX - (1ull << 35))
/* An operator knows only the epochs that reached storage, and later ones may
 * have been granted. This allows for 68 billion more entries. */
#define ABOVE_MARGIN (1ull << 24)

static uint64_t generation_at(uint64_t wall_ms)
{
    return wall_ms - min_u64(wall_ms, GENERATION_ZERO_MS);
}

static enum jump_result check_clock(const struct jump_from *from)
{
    const uint64_t reached = from->index / GENERATION_INDEXES;
    if (generation_at(from->now_ms) == 0 ||
        from->now_ms + JUMP_SKEW_MS < from->wall_ms) {
        return JUMP_CLOCK_BEHIND;
    }
    /* A cluster that was ahead of its own time may have passed any floor that
     * the clock gives. */
    if (max_u64(reached, from->earlier) > generation_at(from->now_ms) ||
        (from->wall_ms != 0 &&
         reached > generation_at(from->wall_ms) + JUMP_SKEW_MS)) {
        return JUMP_STATE_AHEAD;
    }
    return JUMP_OK;
}

enum jump_result jump_choose(const struct jump_from *from,
                             uint64_t *out_generation)
{
    const enum jump_result clock = check_clock(from);
    if (clock != JUMP_OK && from->above == 0) {
        return clock;
    }
    const uint64_t known = max_u64(max_u64(from->index, from->above),
                                   generation_floor(from->earlier));
    const uint64_t reached =
        max_u64(generation_at(from->now_ms), known / GENERATION_INDEXES);
    /* One for each division's remainder. */
    const uint64_t generation = reached + from->span / GENERATION_INDEXES + 2 +
                                (clock == JUMP_OK ? 0 : ABOVE_MARGIN);
    if (generation > GENERATION_LAST) {
        return JUMP_TOO_HIGH;
    }
    ASSERT(generation_floor(generation) > known + from->span);
    *out_generation = generation;
    return JUMP_OK;
}
