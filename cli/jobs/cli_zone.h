/* cli_zone.h - reads the wall clock in a named time zone. */
#ifndef CLI_JOBS_CLI_ZONE_H
#define CLI_JOBS_CLI_ZONE_H

#include "domain/period.h"

/* `zone` is a name such as "Europe/London", or NULL for the local zone. False:
 * this machine doesn't know the name. Call it before starting threads, because
 * it changes TZ for a moment. */
MUST_USE bool zone_read_clock(const char *zone, struct period_clock *out);

#endif
