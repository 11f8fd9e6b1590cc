/* outage.h - decides when to log that a peer is still unreachable.
 *
 *    since the first line:  0   1 s   3 s   7 s   15 s   31 s  ...  each hour
 *
 * An attempt to reach the peer fails about once a second. One line for each
 * would bury the rest of the log, and without any line the outage would go
 * unnoticed.
 *
 * Pure: times are arguments. */
#ifndef HOST_LOG_OUTAGE_H
#define HOST_LOG_OUTAGE_H

#include "util/base.h"

#define OUTAGE_PAUSE_MIN_MS 1000u
#define OUTAGE_PAUSE_MAX_MS 3600000u

/* Zeroed memory means no outage. */
struct outage {
    uint64_t since_ms;
    /* earliest time of the next line; remains after the outage */
    uint64_t next_ms;
    uint32_t pause_ms; /* last pause; 0: none since this cause began */
    uint32_t cause;
    uint32_t untold; /* failures since the last line */
    bool told;
};

/* Records a failed attempt. Returns true if it should be logged. With a new
 * cause, the pauses are short again. */
MUST_USE bool outage_tell(struct outage *o, uint32_t cause, uint64_t now_ms);
/* Records a successful attempt. Returns true if the outage was logged, so that
 * its end should be logged, too. */
MUST_USE bool outage_end(struct outage *o, uint64_t now_ms,
                         uint64_t *out_lasted_ms);

#endif
