/* cli_run_state.h - keeps the state of a job's run with its key, so that
 * tomorrow's run doesn't begin with today's progress. The libraries use the
 * same forms:
 *
 *     {"key": KEY, "state": JSON}     {"key": KEY, "state_base64": TEXT}
 *
 * Both functions take up to BATON_STATE_BYTES_MAX + 1 bytes. Their results are
 * valid until the next call. */
#ifndef CLI_JOBS_CLI_RUN_STATE_H
#define CLI_JOBS_CLI_RUN_STATE_H

#include "util/base.h"

/* Returns the stored form. Without a key or a state, that is the state. */
struct bytes run_state_wrap(const char *key, struct bytes state);
/* Returns no bytes unless `stored` has a state for this key. */
struct bytes run_state_unwrap(const char *key, struct bytes stored);

#endif
