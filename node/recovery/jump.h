/* jump.h - chooses the generation of a recovered cluster. Pure.
 *
 * The generation follows from the wall clock (domain/generation.h), so the
 * choice refuses a clock that the old state contradicts. Then only the operator
 * can tell how high epochs were. */
#ifndef NODE_RECOVERY_JUMP_H
#define NODE_RECOVERY_JUMP_H

#include "domain/generation.h"

/* Clocks of different machines may differ by this much. */
#define JUMP_SKEW_MS 60000u

struct jump_from {
    uint64_t index;   /* the old state's last */
    uint64_t wall_ms; /* of that entry; 0: unknown */
    uint64_t span;    /* registry_recovery_span() */
    uint64_t now_ms;  /* wall clock */
    uint64_t above;   /* no epoch was higher, says the operator; 0: not given */
    uint64_t earlier; /* generation of an earlier recovery; 0: none is known */
};

enum jump_result {
    JUMP_OK,
    JUMP_CLOCK_BEHIND, /* it's before the old state's time */
    JUMP_STATE_AHEAD,  /* an earlier recovery is ahead of the clock */
    JUMP_TOO_HIGH,     /* epochs would reach 2^53 */
};

MUST_USE enum jump_result jump_choose(const struct jump_from *from,
                                      uint64_t *out_generation);

#endif
