/* cli_guard.h - a process between elect and COMMAND. It makes sure that nothing
 * started by COMMAND outlives the right to lead.
 *
 *   elect --orders--> guard --fork--> COMMAND --fork--> its processes
 *     '<---reports-----' '---SIGKILL---^------------------^
 *
 * The guard is forked before elect has threads, and doesn't follow the
 * lease: elect tells it how long COMMAND may run. It ends COMMAND at that time,
 * and also when elect is gone (their socket closes). As the reaper of all
 * descendants (PR_SET_CHILD_SUBREAPER), it finds those with a process group or
 * session of their own, too. Its own session and blocked signals protect it
 * from signals to elect's group. If the guard is killed, elect takes over its
 * work. The guard calls the cluster only if elect is killed before COMMAND has
 * begun (cli_candidacy.h).
 *
 * A shell doesn't wait for background jobs or for filters such as >(gzip). So
 * after COMMAND has exited, the guard gives its children a limited time to
 * finish. It reports the end only when they are gone.
 *
 * In a terminal, COMMAND belongs to elect's process group, the job that the
 * shell knows. So it reads from the terminal and gets Ctrl-C and Ctrl-Z as it
 * would without elect. Elsewhere it has its own process group. */
#ifndef CLI_SESSIONS_CLI_GUARD_H
#define CLI_SESSIONS_CLI_GUARD_H

#include <sys/resource.h>
#include <sys/types.h>

#include "cli/sessions/cli_candidacy.h"
#include "cli/sessions/cli_descendants.h"
#include "cli/sessions/cli_state_files.h"

struct guard {
    pid_t pid;   /* 0: none */
    int fd;      /* readable if guard_hear() has news */
    bool alone;  /* the guard is our only child */
    bool in_job; /* COMMAND belongs to our process group */
};

/* Times of client_now_ms(). */
struct guard_until {
    uint64_t term_ms; /* when to send SIGTERM */
    uint64_t kill_ms; /* when to send SIGKILL to all */
};

/* Forks the guard; call it before starting threads. `scope` and `command` are
 * for COMMAND. The guard removes `left` at its end, in case elect was killed.
 * False: failed, see errno. */
struct guard_leftovers {
    struct state_files *files;         /* NULL: none */
    const struct candidacy *candidacy; /* likewise */
    /* How long children may outlive a successful COMMAND; 0: the default. */
    uint32_t children_ms;
};
MUST_USE bool guard_open(struct guard *g, const char *scope, char **command,
                         struct guard_leftovers left);
/* The same for one of many partitions, at any time. COMMAND has its own process
 * group, also in a terminal. If this guard is killed, the caller must end
 * COMMAND's processes (cli_descendants.h). */
struct guard_partition {
    uint32_t number;
    uint32_t of_n;
    struct rlimit files; /* COMMAND's RLIMIT_NOFILE */
    const char *state_file;
    uint32_t children_ms; /* as in guard_leftovers */
};
MUST_USE bool guard_open_for(struct guard *g, const char *scope, char **command,
                             struct guard_partition partition);
/* Starts COMMAND; call it once. */
void guard_start(const struct guard *g, uint64_t epoch, struct guard_until u);
/* Gives COMMAND a slot, whose scope replaces that of guard_open(). Call it
 * before guard_start(). */
void guard_slot(const struct guard *g, int slot, const char *scope);
/* The same for the run of a job. */
void guard_job(const struct guard *g, uint32_t attempt, const char *key);
/* Replaces the times until which COMMAND may run. */
void guard_extend(const struct guard *g, struct guard_until u);
/* Why Baton itself has stopped COMMAND. */
enum guard_cause {
    GUARD_NO_CAUSE,  /* it hasn't */
    GUARD_UNRENEWED, /* the right to lead was about to run out */
    GUARD_LOST,
    GUARD_HANDOFF,
    GUARD_OVERRUN,
    GUARD_LEAVING, /* its worker exits */
    GUARD_DIED,    /* the guard was killed, and COMMAND with it */
};
/* Sends SIGTERM now, and SIGKILL by kill_ms, regardless of guard_extend(). */
void guard_stop(const struct guard *g, uint64_t kill_ms,
                enum guard_cause cause);
/* Signals COMMAND's process group; if that's ours, only COMMAND's processes in
 * it. With 0, it only notes that the terminal has interrupted COMMAND. */
void guard_signal(const struct guard *g, int signo);
enum guard_news {
    GUARD_SILENT,
    /* in_job: COMMAND has stopped and waits for `fg`; the guard wakes us when
     * it continues or ends */
    GUARD_STOPPED,
    /* COMMAND has ended, with all its processes that we may kill */
    GUARD_ENDED,
};
struct guard_end {
    int code;  /* COMMAND's exit code, or 128 + signal */
    int signo; /* the signal that ended it; 0: it exited */
    int error; /* errno if it couldn't be started */
    /* The first cause, if one arose before COMMAND exited. */
    enum guard_cause cause;
    /* A child that outlived COMMAND and had to be killed; empty: none. */
    char killed_child[DESCENDANTS_NAME_BYTES];
};
/* Follows the name of a COMMAND that was asked to stop, and ended by SIGKILL.
 */
#define GUARD_KILLED_TEXT                                                      \
    "was killed before it had stopped: --stop-timeout gives it more time"
/* Returns a text such as "exit code 1"; static. */
const char *guard_end_text(struct guard_end end);
/* Returns the next report; GUARD_ENDED sets *out. */
MUST_USE enum guard_news guard_hear(struct guard *g, struct guard_end *out);
/* Ends the guard, and COMMAND if it runs. Accepts a closed one. */
void guard_close(struct guard *g);

/* --- the time to stop ----------------------------------------------------- */
/* Returns OpenSession.stop_ms for a --stop-timeout; 0 for none. It adds time
 * for SIGKILL and the yield. */
uint32_t guard_session_stop_ms(uint32_t timeout_ms);
/* Returns the time from SIGTERM to SIGKILL, for a yield within deadline_ms. */
uint64_t guard_yield_ms(uint64_t deadline_ms, uint32_t timeout_ms);

#endif
