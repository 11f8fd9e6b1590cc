#include "cli/cli_signals.h"

#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/pidfd.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <unistd.h>

static int any_fd = -1; /* readable if one of the next two is */
static int signal_fd = -1;
static int parent_fd = -1;
static sigset_t taken;
static int seen;
static bool seen_by_terminal;
static uint64_t terminal_sent; /* a bit for each signal */
static bool parent_ended;

static void listen_to(int fd)
{
    struct epoll_event event = {.events = EPOLLIN};
    int rc = epoll_ctl(any_fd, EPOLL_CTL_ADD, fd, &event);
    ASSERT(fd >= 0 && rc == 0);
}

static bool is_ignored(int signo)
{
    struct sigaction now = {0};
    return sigaction(signo, NULL, &now) == 0 && now.sa_handler == SIG_IGN;
}

static void take(const int *signals, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        (void)sigaddset(&taken, signals[i]);
    }
    (void)sigprocmask(SIG_BLOCK, &taken, NULL);
    int fd = signalfd(signal_fd, &taken, SFD_CLOEXEC | SFD_NONBLOCK);
    ASSERT(fd >= 0 && (signal_fd < 0 || fd == signal_fd));
    signal_fd = fd;
}

void cli_signals(void)
{
    if (any_fd >= 0) {
        return;
    }
    const int ends[] = {SIGINT, SIGTERM, SIGHUP};
    (void)sigemptyset(&taken);
    take(ends, is_ignored(SIGHUP) ? 2 : 3);
    any_fd = epoll_create1(EPOLL_CLOEXEC);
    listen_to(signal_fd);
}

void cli_signals_quit(void)
{
    const int quit[] = {SIGQUIT};
    cli_signals();
    take(quit, countof(quit));
}

void cli_signals_of_job(void)
{
    const int stops[] = {SIGTSTP, SIGTTIN, SIGTTOU};
    cli_signals_quit();
    take(stops, countof(stops));
}

void cli_signals_of_screen(void)
{
    const int more[] = {SIGTSTP, SIGWINCH};
    cli_signals_quit();
    take(more, countof(more));
}

/* True if our parent ended before we could check, and a process like init, with
 * another session, adopted us. Children of a guard of `baton elect` also have a
 * parent in another session; BATON_EPOCH identifies them. */
static bool is_adopted(pid_t parent)
{
    return getsid(parent) != getsid(0) && getenv("BATON_EPOCH") == NULL;
}

void cli_signals_of_parent(void)
{
    const pid_t parent = getppid();
    cli_signals();
    if (is_ignored(SIGHUP) || getsid(0) == getpid() || parent == 0) {
        return;
    }
    parent_fd = pidfd_open(parent, 0);
    if (parent_fd < 0 || getppid() != parent || is_adopted(parent)) {
        parent_ended = true;
        (void)raise(SIGHUP);
        return;
    }
    listen_to(parent_fd);
}

int cli_signal_fd(void)
{
    return any_fd;
}

/* Returns false if there's no new signal. */
static bool read_signal(void)
{
    struct signalfd_siginfo info;
    if (signal_fd < 0 ||
        read(signal_fd, &info, sizeof info) != (ssize_t)sizeof info) {
        return false;
    }
    seen = (int)info.ssi_signo;
    seen_by_terminal = info.ssi_code == SI_KERNEL;
    if (seen_by_terminal) {
        terminal_sent |= UINT64_C(1) << seen;
    }
    return true;
}

int cli_signalled(void)
{
    struct pollfd parent = {.fd = parent_fd, .events = POLLIN};
    if (read_signal()) {
        return seen;
    }
    if (parent_fd >= 0 && poll(&parent, 1, 0) > 0) {
        parent_ended = true;
        seen = SIGHUP;
        seen_by_terminal = false;
    }
    return seen;
}

bool cli_parent_ended(void)
{
    return parent_ended;
}

bool cli_signalled_by_terminal(void)
{
    return seen_by_terminal;
}

bool cli_terminal_sent(int signo)
{
    while (read_signal()) {
    }
    return (terminal_sent >> signo & 1) != 0;
}

bool cli_signal_interrupts(int signo)
{
    return signo != SIGTSTP && signo != SIGTTIN && signo != SIGTTOU &&
           signo != SIGCONT;
}

/* The signal is blocked; unblocks it for a moment to deliver it. */
static void raise_now(int signo)
{
    sigset_t one;
    (void)sigemptyset(&one);
    (void)sigaddset(&one, signo);
    (void)raise(signo);
    (void)sigprocmask(SIG_UNBLOCK, &one, NULL);
    (void)sigprocmask(SIG_SETMASK, &taken, NULL);
}

void cli_stop(void)
{
    raise_now(SIGTSTP);
}

void cli_end_by(int signo)
{
    /* A core dump would show baton, not COMMAND. */
    const struct rlimit none = {0, 0};
    (void)setrlimit(RLIMIT_CORE, &none);
    raise_now(signo);
}
