/* cli_name.h - opens a session under a name that may still be in use, by a
 * running process or one that was just killed. */
#ifndef CLI_SESSIONS_CLI_NAME_H
#define CLI_SESSIONS_CLI_NAME_H

#include "cli/cli.h"
#include "client/calls/calls.h"

/* Like baton_session_replace(). If the name is in use, prints to
 * stderr which session has it and for how long, and waits until it's free, even
 * while the cluster is away. CONFLICT: a signal came; see cli_signalled(). */
enum baton_status cli_open_session(struct cli *c,
                                   const struct baton_session_options *o,
                                   struct baton_reply *out);
/* The same with further fields, and a limit for the wait (UINT64_MAX: none).
 * CONFLICT can have other reasons then. */
enum baton_status cli_open_with(struct cli *c,
                                const struct baton_session_options *o,
                                struct ops_opening more, uint64_t until_ms,
                                struct baton_reply *out);
/* True if the failure is temporary: the cluster is unreachable, or our lease or
 * session has just ended. */
bool cli_may_pass(enum baton_status status);

#endif
