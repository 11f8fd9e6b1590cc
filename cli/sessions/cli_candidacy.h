/* cli_candidacy.h - the sessions with which elect waits, in memory that it
 * shares with its guard.
 *
 * A killed elect's sessions would get batons until its lease ends, and lose
 * their states. If COMMAND never began, the guard closes them instead. A
 * session whose open had no answer yet ends with the lease.
 *
 * Only elect writes, and the guard reads only after elect's end.
 *
 * If the whole machine crashes, its waiting sessions can still be elected until
 * --ttl expires, and a state that is handed to them is lost. --max-run and
 * --wait aren't available with --partitions. */
#ifndef CLI_SESSIONS_CLI_CANDIDACY_H
#define CLI_SESSIONS_CLI_CANDIDACY_H

#include "cli/cli.h"

struct candidacy;

/* Call it before the guard's fork, and before `c` connects. NULL: failed, see
 * errno. */
MUST_USE struct candidacy *candidacy_new(struct cli *c, uint32_t ttl_ms);
/* elect ends in order, so the guard has nothing to close. */
void candidacy_free(struct candidacy *y);
/* Returns the secret with which elect must open all its sessions. */
const uint8_t *candidacy_secret(const struct candidacy *y);
/* Records elect's session in the group (0: none), and its slots' contenders. */
void candidacy_note(struct candidacy *y, uint64_t session, int slots_n);
/* elect exits or backs off before COMMAND has begun: closes the sessions, and
 * their states pass on. The lease's close would drop them. True: all are gone.
 */
bool candidacy_close(const struct candidacy *y);
/* The guard's last act: closes the sessions, and their states pass on. It ends
 * the process if that takes longer than the lease's TTL. */
void candidacy_withdraw(const struct candidacy *y);

#endif
