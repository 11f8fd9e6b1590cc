/* cli_term_state.h - carries the state of a baton or slot from the predecessor
 * into COMMAND's BATON_STATE_FILE, and from there to the successor. Its calls
 * wait, so use them only while COMMAND doesn't run. cli_worker.c does the same
 * for partitions without waiting. */
#ifndef CLI_SESSIONS_CLI_TERM_STATE_H
#define CLI_SESSIONS_CLI_TERM_STATE_H

#include "cli/cli.h"
#include "cli/sessions/cli_state_files.h"

struct term_state {
    bool open; /* false: COMMAND gets no file from us */
    struct state_files files;
    const char *key;  /* of the job's run whose state the file has; or NULL */
    uint64_t offered; /* the last epoch that came with a state */
    bool filed;       /* the file has a state that we must hand on */
};

/* Makes the folder and sets the variable, if it can. Call it before forking. */
void term_state_open(struct term_state *s);
void term_state_close(struct term_state *s);

/* Fills the file after a grant. Reports a state that is lost. False: the right
 * to lead has ended meanwhile. */
MUST_USE bool term_state_fetch(struct term_state *s, const struct cli *c,
                               const struct baton_handover *held,
                               uint32_t state_bytes);
/* A run has begun: the file keeps only the state of its key, which must outlive
 * `s`. */
void term_state_select(struct term_state *s, const struct cli *c,
                       const char *key);
/* Yields with the file's content, or without it if that is refused. Reports a
 * failure. */
void term_state_yield(struct term_state *s, const struct cli *c,
                      struct baton_handover h);
/* If the file has content, closes the holder's session with it. */
void term_state_leave(struct term_state *s, const struct cli *c,
                      const struct baton_handover *held);

#endif
