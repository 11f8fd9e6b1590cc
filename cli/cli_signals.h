/* cli_signals.h - signals, and the end of the parent process, as input for a
 * verb's loop.
 *
 * The loop calls poll() with cli_signal_fd() and then reads the signal, so no
 * step is interrupted. A SIGHUP that was ignored at the start stays ignored,
 * for nohup. */
#ifndef CLI_CLI_SIGNALS_H
#define CLI_CLI_SIGNALS_H

#include "util/base.h"

/* Reads SIGINT, SIGTERM and SIGHUP by cli_signalled() from now on. */
void cli_signals(void);
/* Adds SIGQUIT. */
void cli_signals_quit(void);
/* Adds SIGQUIT, SIGTSTP, SIGTTIN and SIGTTOU. A terminal sends them to the
 * whole job, and COMMAND decides about the job. */
void cli_signals_of_job(void);
/* Adds SIGQUIT, SIGTSTP and SIGWINCH, for a verb that has taken the screen. */
void cli_signals_of_screen(void);
/* Treats the end of our parent process as SIGHUP. Not if this process is meant
 * to outlive it: SIGHUP is ignored (nohup), or we lead our own session (setsid,
 * systemd, a container). */
void cli_signals_of_parent(void);

/* Readable if a new signal came. */
int cli_signal_fd(void);
/* Returns the last signal; 0: none yet. */
int cli_signalled(void);
/* True if the parent has ended, after cli_signals_of_parent(). */
bool cli_parent_ended(void);
/* True if the last signal came from a terminal, so that the whole job got
 * it. */
bool cli_signalled_by_terminal(void);
/* Reads all new signals. True if a terminal has sent this one since the
 * start. */
bool cli_terminal_sent(int signo);
/* False for the signals that only suspend or resume a job. */
bool cli_signal_interrupts(int signo);

/* Stops like after Ctrl-Z, and returns when resumed. Returns at once if no
 * shell could resume us. */
void cli_stop(void);
/* Ends the process by this signal, so that the shell sees it. Returns if the
 * signal doesn't end processes. */
void cli_end_by(int signo);

#endif
