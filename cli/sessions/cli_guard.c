#include "cli/sessions/cli_guard.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/cli_signals.h"
#include "client/events.h"
#include "client/system.h"

#define YIELD_MARGIN_MS 2000u
#define DAY_MS          86400000u
/* How long children may outlive a successful COMMAND by default. A script that
 * leaves a daemon behind keeps the lock this much longer. */
#define CHILDREN_MS 10000u
/* After a failure or an interruption, a successor should start soon. This is
 * enough for a filter to write COMMAND's last output. */
#define CHILDREN_FLUSH_MS 1000u

enum order_kind {
    ORDER_START = 1,
    ORDER_EXTEND,
    ORDER_STOP,
    ORDER_SIGNAL,
    ORDER_SLOT,
    ORDER_JOB,
};

struct order {
    enum order_kind kind;
    int signo;
    enum guard_cause cause;
    uint64_t epoch;
    struct guard_until until;
    int slot;
    uint32_t attempt;
    char name[SCOPE_BYTES]; /* the slot's scope, or the run's key */
};

struct report {
    enum guard_news news;
    struct guard_end end;
};

/* The guard's state. */
struct ward {
    int fd;
    int timer_fd;
    char scope[SCOPE_BYTES];
    int slot;                         /* -1: none */
    struct guard_partition partition; /* of_n 0: none */
    struct state_files *files;        /* NULL: none */
    /* NULL: none, or COMMAND has begun */
    const struct candidacy *candidacy;
    char **command;
    pid_t elect;
    pid_t job;    /* COMMAND's process group; 0: its own */
    pid_t child;  /* COMMAND; 0: neither it nor its children run */
    bool stopped; /* elect knows, and has stopped too */
    /* why we sent it SIGTERM */
    enum guard_cause cause;
    struct guard_until until;
    uint64_t stop_ms; /* time of SIGKILL, even if the right lasts; 0: none */
    bool signalled;   /* elect got a signal that asks COMMAND to end */
    bool killed;      /* we sent SIGKILL to all */
    uint32_t children_ms;
    bool exited; /* COMMAND is reaped and `end` is set, but children may run */
    struct guard_end end;
};

/* --- the guard ------------------------------------------------------------ */

[[noreturn]] static void child_exec(const struct ward *w, uint64_t epoch,
                                    pid_t guard)
{
    ASSERT(w->command != NULL && w->command[0] != NULL);
    char text[32];
    (void)snprintf(text, sizeof text, "%llu", (unsigned long long)epoch);
    (void)setpgid(0, w->job);
    /* If the guard is killed as well, COMMAND ends with it. */
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != guard) {
        _exit(128 + SIGKILL);
    }
    (void)setenv("BATON_EPOCH", text, 1);
    (void)setenv("BATON_SCOPE", w->scope, 1);
    (void)unsetenv("BATON_SLOT"); /* that of an elect around us */
    if (w->slot >= 0) {
        (void)snprintf(text, sizeof text, "%d", w->slot);
        (void)setenv("BATON_SLOT", text, 1);
    }
    if (w->partition.of_n != 0) {
        (void)snprintf(text, sizeof text, "%u", w->partition.number);
        (void)setenv("BATON_PARTITION", text, 1);
        (void)snprintf(text, sizeof text, "%u", w->partition.of_n);
        (void)setenv("BATON_PARTITIONS", text, 1);
        (void)setenv("BATON_STATE_FILE", w->partition.state_file, 1);
        (void)setrlimit(RLIMIT_NOFILE, &w->partition.files);
    }
    (void)signal(SIGPIPE, SIG_DFL);
    sigset_t none;
    (void)sigemptyset(&none);
    (void)sigprocmask(SIG_SETMASK, &none, NULL);
    (void)execvp(w->command[0], w->command);
    int error = errno;
    (void)fprintf(stderr, "baton: %s: %s\n", w->command[0], strerror(error));
    _exit(error == ENOENT ? 127 : 126);
}

static void report(const struct ward *w, enum guard_news news,
                   struct guard_end end)
{
    struct report r = {.news = news, .end = end};
    (void)send(w->fd, &r, sizeof r, MSG_NOSIGNAL);
}

static struct guard_end end_of(const struct ward *w, int state)
{
    const int signo = WIFSIGNALED(state) ? WTERMSIG(state) : 0;
    return (struct guard_end){.code =
                                  signo != 0 ? 128 + signo : WEXITSTATUS(state),
                              .signo = signo,
                              .cause = w->cause};
}

static void start(struct ward *w, uint64_t epoch)
{
    pid_t guard = getpid();
    if (client_now_ms() >= w->until.kill_ms) {
        /* The baton is lost already. */
        w->cause = GUARD_UNRENEWED;
        report(w, GUARD_ENDED, end_of(w, SIGKILL));
        return;
    }
    pid_t pid = fork();
    if (pid == 0) {
        child_exec(w, epoch, guard);
    }
    if (pid < 0) {
        report(w, GUARD_ENDED, (struct guard_end){.error = errno});
        return;
    }
    /* The child does the same; the order doesn't matter. */
    (void)setpgid(pid, w->job != 0 ? w->job : pid);
    w->child = pid;
    w->candidacy = NULL;
    /* COMMAND has the terminal now. If the guard stayed in this session, the
     * kernel would treat it as a shell that can resume the job. */
    (void)setsid();
}

/* Signals COMMAND's process group. A shell as COMMAND may create another group,
 * also in a terminal. Children that outlive COMMAND get no signal but SIGKILL,
 * so that an exit before then means that they have finished. */
static void signal_command(const struct ward *w, int signo)
{
    if (w->child == 0 || w->exited) {
        return;
    }
    if (w->job == 0) {
        (void)kill(-w->child, signo);
    } else {
        descendants_signal(
            &(struct hit){.signo = signo, .groups = {w->job, w->child}});
    }
}

/* Kills COMMAND's own process group, which works even without /proc. The id
 * can't have been reused while one of our children is in that group. */
static void kill_group(const struct ward *w)
{
    siginfo_t info;
    if (w->child != 0 && w->job == 0 &&
        waitid(P_PGID, (id_t)w->child, &info, WEXITED | WNOHANG | WNOWAIT) ==
            0) {
        (void)kill(-w->child, SIGKILL);
    }
}

static void kill_by(struct ward *w, uint64_t at_ms)
{
    w->stop_ms = w->stop_ms == 0 ? at_ms : min_u64(w->stop_ms, at_ms);
}

static bool has_asked(const struct ward *w)
{
    return w->cause != GUARD_NO_CAUSE;
}

static void ask_to_end(struct ward *w, enum guard_cause cause)
{
    ASSERT(cause != GUARD_NO_CAUSE);
    if (w->child != 0 && !has_asked(w)) {
        signal_command(w, SIGTERM);
        /* a stopped process couldn't handle SIGTERM */
        signal_command(w, SIGCONT);
        w->cause = cause;
    }
}

/* COMMAND inherits the guard's variables. */
static void set_job(const struct order *o)
{
    char text[16];
    (void)snprintf(text, sizeof text, "%u", o->attempt);
    (void)setenv("BATON_JOB_ATTEMPT", text, 1);
    (void)setenv("BATON_JOB_KEY", o->name, 1);
}

static void obey(struct ward *w, const struct order *o)
{
    switch (o->kind) {
    case ORDER_START:
        w->until = o->until;
        start(w, o->epoch);
        break;
    case ORDER_EXTEND:
        w->until = o->until;
        break;
    case ORDER_STOP:
        ask_to_end(w, o->cause);
        kill_by(w, o->until.kill_ms);
        break;
    case ORDER_SIGNAL:
        w->signalled = w->signalled || cli_signal_interrupts(o->signo);
        signal_command(w, o->signo);
        break;
    case ORDER_JOB:
        set_job(o);
        break;
    case ORDER_SLOT:
        w->slot = o->slot;
        memcpy(w->scope, o->name, sizeof w->scope);
        break;
    }
}

/* False: elect is gone. */
static bool take_orders(struct ward *w)
{
    for (;;) {
        struct order o;
        ssize_t n = read(w->fd, &o, sizeof o);
        if (n == (ssize_t)sizeof o) {
            obey(w, &o);
        } else {
            return n < 0 && (errno == EAGAIN || errno == EINTR);
        }
    }
}

/* Elect stopped together with COMMAND, to give the shell its terminal back. */
static void wake_elect(struct ward *w)
{
    if (w->stopped && getppid() == w->elect) {
        (void)kill(w->elect, SIGCONT);
    }
    w->stopped = false;
}

static void look_whether_stopped(struct ward *w)
{
    siginfo_t info = {0};
    while (w->child != 0 && w->job != 0 &&
           waitid(P_PID, (id_t)w->child, &info,
                  WSTOPPED | WCONTINUED | WNOHANG) == 0 &&
           info.si_pid != 0) {
        if (info.si_code == CLD_CONTINUED) {
            wake_elect(w);
        } else {
            w->stopped = true;
            report(w, GUARD_STOPPED, (struct guard_end){0});
        }
        info.si_pid = 0;
    }
}

/* Reaps orphans and COMMAND. */
static void reap(struct ward *w)
{
    int state = 0;
    while (w->child != 0 && !w->exited) {
        const pid_t pid = waitpid(-1, &state, WNOHANG);
        if (pid <= 0) {
            return;
        }
        if (pid == w->child) {
            w->exited = true;
            w->end = end_of(w, state);
        }
    }
}

/* After COMMAND's exit, reports the end as soon as its children have finished
 * or their time is over. */
static void look_at_children(struct ward *w)
{
    if (w->child == 0 || !w->exited) {
        return;
    }
    const uint64_t now_ms = client_now_ms();
    kill_by(w, now_ms + (w->children_ms != 0 ? w->children_ms : CHILDREN_MS));
    if (w->end.code != 0 || has_asked(w) || w->signalled) {
        kill_by(w, now_ms + CHILDREN_FLUSH_MS);
    }
    if (!w->killed && descendants_remain()) {
        return;
    }
    kill_group(w);
    descendants_sweep();
    w->child = 0;
    report(w, GUARD_ENDED, w->end);
    wake_elect(w);
}

/* Kills everything once without waiting; look_at_children() does the rest. */
static void kill_all(struct ward *w)
{
    if (w->exited) {
        descendants_name(w->end.killed_child);
    }
    w->killed = true;
    kill_group(w);
    descendants_signal(&(struct hit){.signo = SIGKILL});
}

static void look_at_clock(struct ward *w)
{
    uint64_t now_ms = client_now_ms();
    uint64_t kill_ms = w->stop_ms == 0 ? w->until.kill_ms
                                       : min_u64(w->stop_ms, w->until.kill_ms);
    if (w->child == 0) {
        return;
    }
    if (now_ms >= w->until.term_ms) {
        ask_to_end(w, GUARD_UNRENEWED);
    }
    if (now_ms >= kill_ms) {
        kill_all(w);
        /* again, for processes forked in the meantime */
        kill_ms = now_ms + DESCENDANTS_SWEEP_MS;
    }
    uint64_t at_ms =
        has_asked(w) ? kill_ms : min_u64(kill_ms, w->until.term_ms);
    /* client_now_ms() has the same clock, which runs while the machine
     * sleeps. */
    struct itimerspec at = {
        .it_value = {.tv_sec = (time_t)(at_ms / 1000),
                     .tv_nsec = (long)(at_ms % 1000) * 1000000}};
    (void)timerfd_settime(w->timer_fd, TFD_TIMER_ABSTIME, &at, NULL);
}

[[noreturn]] static void guard_run(struct ward *w)
{
    sigset_t all;
    (void)sigfillset(&all);
    (void)sigprocmask(SIG_SETMASK, &all, NULL);
    (void)signal(SIGCHLD, SIG_DFL);
    /* so that `killall baton` doesn't hit it */
    (void)prctl(PR_SET_NAME, "elect-guard");
    (void)prctl(PR_SET_CHILD_SUBREAPER, 1);
    sigset_t children;
    (void)sigemptyset(&children);
    (void)sigaddset(&children, SIGCHLD);
    int child_fd = signalfd(-1, &children, SFD_CLOEXEC | SFD_NONBLOCK);
    w->timer_fd = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK);
    ASSERT(child_fd >= 0 && w->timer_fd >= 0);
    bool there = true;
    while (there) {
        struct pollfd fds[] = {{.fd = w->fd, .events = POLLIN},
                               {.fd = child_fd, .events = POLLIN},
                               {.fd = w->timer_fd, .events = POLLIN}};
        (void)poll(fds, countof(fds), -1);
        struct signalfd_siginfo info;
        uint64_t times = 0;
        while (read(child_fd, &info, sizeof info) > 0) {
        }
        (void)!read(w->timer_fd, &times, sizeof times);
        look_whether_stopped(w);
        /* An order to stop doesn't interrupt a COMMAND that has exited. */
        reap(w);
        there = take_orders(w);
        look_at_children(w);
        look_at_clock(w);
    }
    kill_group(w);
    descendants_sweep();
    if (w->files != NULL) {
        state_files_close(w->files);
    }
    if (w->candidacy != NULL) {
        candidacy_withdraw(w->candidacy);
    }
    if (w->child != 0) {
        /* This comes last, because stderr may block. */
        (void)fprintf(stderr,
                      "baton: the command of %s was killed because its baton "
                      "process has ended\n",
                      w->scope);
    }
    _exit(0);
}

/* --- elect's side --------------------------------------------------------- */

static bool has_terminal(void)
{
    int fd = open("/dev/tty", O_RDONLY | O_NOCTTY | O_CLOEXEC | O_NONBLOCK);
    if (fd >= 0) {
        (void)close(fd);
    }
    return fd >= 0;
}

/* A guard that kept elect's other sockets open would hide elect's end from the
 * other guards. Descriptors that COMMAND inherits stay. */
static void close_elects_own(int keep)
{
    DIR *dir = opendir("/proc/self/fd");
    ASSERT(dir != NULL);
    for (struct dirent *e = readdir(dir); e != NULL; e = readdir(dir)) {
        const int fd = (int)strtol(e->d_name, NULL, 10);
        if (fd > STDERR_FILENO && fd != keep && fd != dirfd(dir) &&
            (fcntl(fd, F_GETFD) & FD_CLOEXEC) != 0) {
            (void)close(fd);
        }
    }
    (void)closedir(dir);
}

static bool fork_guard(struct guard *g, const char *scope, struct ward *w)
{
    int fds[2];
    *g = (struct guard){.fd = -1};
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0,
                   fds) != 0) {
        return false;
    }
    (void)fflush(stdout);
    w->fd = fds[1];
    w->slot = -1;
    w->elect = getpid();
    (void)snprintf(w->scope, sizeof w->scope, "%s", scope);
    pid_t pid = fork();
    if (pid == 0) {
        (void)close(fds[0]);
        if (w->partition.of_n != 0) {
            close_elects_own(w->fd);
        }
        guard_run(w);
    }
    int error = errno;
    (void)close(fds[1]);
    if (pid < 0) {
        (void)close(fds[0]);
        errno = error;
        return false;
    }
    *g = (struct guard){.pid = pid, .fd = fds[0], .in_job = w->job != 0};
    return true;
}

bool guard_open(struct guard *g, const char *scope, char **command,
                struct guard_leftovers left)
{
    struct ward w = {.files = left.files,
                     .candidacy = left.candidacy,
                     .children_ms = left.children_ms,
                     .command = command,
                     .job = has_terminal() ? getpgrp() : 0};
    /* If the guard is killed, COMMAND's processes become our children. */
    const bool alone = descendants_adopt();
    const bool forked = fork_guard(g, scope, &w);
    g->alone = alone;
    return forked;
}

bool guard_open_for(struct guard *g, const char *scope, char **command,
                    struct guard_partition partition)
{
    struct ward w = {.command = command,
                     .partition = partition,
                     .children_ms = partition.children_ms};
    return fork_guard(g, scope, &w);
}

/* Doesn't wait for a stuck guard, which knows how long COMMAND may run. */
static void tell(const struct guard *g, const struct order *o)
{
    (void)send(g->fd, o, sizeof *o, MSG_NOSIGNAL);
}

void guard_start(const struct guard *g, uint64_t epoch, struct guard_until u)
{
    const struct order o = {.kind = ORDER_START, .epoch = epoch, .until = u};
    /* the guard stops with our job until COMMAND runs */
    (void)kill(g->pid, SIGCONT);
    tell(g, &o);
}

void guard_slot(const struct guard *g, int slot, const char *scope)
{
    struct order o = {.kind = ORDER_SLOT, .slot = slot};
    (void)snprintf(o.name, sizeof o.name, "%s", scope);
    tell(g, &o);
}

void guard_job(const struct guard *g, uint32_t attempt, const char *key)
{
    struct order o = {.kind = ORDER_JOB, .attempt = attempt};
    (void)snprintf(o.name, sizeof o.name, "%s", key);
    tell(g, &o);
}

void guard_extend(const struct guard *g, struct guard_until u)
{
    const struct order o = {.kind = ORDER_EXTEND, .until = u};
    tell(g, &o);
}

void guard_stop(const struct guard *g, uint64_t kill_ms, enum guard_cause cause)
{
    const struct order o = {
        .kind = ORDER_STOP, .cause = cause, .until = {.kill_ms = kill_ms}};
    tell(g, &o);
}

void guard_signal(const struct guard *g, int signo)
{
    const struct order o = {.kind = ORDER_SIGNAL, .signo = signo};
    tell(g, &o);
}

const char *guard_end_text(struct guard_end end)
{
    static char text[32];
    (void)snprintf(text, sizeof text, "%s %d",
                   end.signo != 0 ? "signal" : "exit code",
                   end.signo != 0 ? end.signo : end.code);
    return end.error != 0 ? strerror(end.error) : text;
}

enum guard_news guard_hear(struct guard *g, struct guard_end *out)
{
    struct report r;
    ssize_t n = read(g->fd, &r, sizeof r);
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
        return GUARD_SILENT;
    }
    if (n != (ssize_t)sizeof r) {
        guard_close(g);
        r = (struct report){
            .news = GUARD_ENDED,
            .end = {.code = 128 + SIGKILL, .cause = GUARD_DIED}};
    }
    *out = r.end;
    return r.news;
}

void guard_close(struct guard *g)
{
    if (g->pid == 0) {
        return;
    }
    /* The closed socket tells the guard to end. If it was killed, we clean
     * up. */
    bool alone = g->alone;
    (void)close(g->fd);
    (void)kill(g->pid, SIGCONT);
    (void)waitpid(g->pid, NULL, 0);
    *g = (struct guard){.fd = -1};
    if (alone) {
        descendants_sweep();
    }
}

/* --- the time to stop ----------------------------------------------------- */

uint32_t guard_session_stop_ms(uint32_t timeout_ms)
{
    return timeout_ms == 0
               ? 0
               : (uint32_t)min_u64(timeout_ms + YIELD_MARGIN_MS, DAY_MS);
}

/* Nodes that don't know stop_ms give only the policy's time. */
uint64_t guard_yield_ms(uint64_t deadline_ms, uint32_t timeout_ms)
{
    const uint64_t quarter_ms = deadline_ms / 4;
    return deadline_ms - (timeout_ms == 0
                              ? quarter_ms
                              : min_u64(quarter_ms, YIELD_MARGIN_MS));
}
