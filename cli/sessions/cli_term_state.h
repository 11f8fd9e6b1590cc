/* cli_term_state.h - carries the state of a baton or slot from the predecessor
 * into COMMAND's BATON_STATE_FILE, and from there to the successor. Its calls
 * wait, so use them only while COMMAND doesn't run. cli_worker.c does the same
 * for partitions without waiting. */
#ifndef CLI_SESSIONS_CLI_TERM_STATE_H
#define CLI_SESSIONS_CLI_TERM_STATE_H

#include "cli/cli.h"
#include "cli/sessions/cli_state_files.h"
#include "proto/codec.h"

struct term_state {
    bool open; /* false: COMMAND gets no file from us */
    struct state_files files;
    const char *key;  /* of the job's run whose state the file has; or NULL */
    uint64_t offered; /* the last epoch that came with a state */
    bool of_role;     /* see domain/role_state.h */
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
 * failure, after which term_state_leave() still has the content. */
void term_state_yield(struct term_state *s, const struct cli *c,
                      const struct baton_handover *held,
                      struct baton_handover h);
/* If the file has content, closes the holder's session with it. Like a
 * yield, it erases the saved progress if COMMAND has emptied the file. */
void term_state_leave(struct term_state *s, const struct cli *c,
                      const struct baton_handover *held);

/* Returns the stored form of a file's content; static. `key` is that of a job's
 * run, or NULL. */
struct bytes term_state_stored(const char *key, bool of_role,
                               struct bytes content);
/* Saves `h->state` as the term's progress; an empty one erases it. `call` and
 * `out` are as in the library's calls. */
enum baton_status term_state_save(struct baton *b,
                                  const struct baton_call *call,
                                  const struct baton_handover *h,
                                  struct baton_reply *out);
/* Sends a close that has no state of its own, just before our exit, and reports
 * the states that it loses. True: the session is gone, or detached. */
bool term_state_pass_on(const struct cli *c, Pb__CloseSession *op);
/* True if a limit has refused the state of a call. */
bool term_state_exceeds(const struct baton_reply *r);

#endif
