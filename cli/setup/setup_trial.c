#include "cli/setup/setup_trial.h"

#include <arpa/inet.h>
#include <errno.h>
#include <ftw.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/cli_signals.h"
#include "client/system.h"

#define POLL_MS   10u
#define TELL_MS   10000u
#define DEPTH_MAX 8 /* descriptors for nftw() */
#define SETTINGS  "--config=batond.conf"
/* With first-admin, the folder's nodes admit nobody to data without rules. A
 * restored cluster never takes the hash itself. */
#define NO_HASH                                                                \
    "ffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff"

/* --- the directory -------------------------------------------------------- */

/* With SO_REUSEADDR on both sockets, the node can listen at a port that we
 * hold. */
static uint32_t hold_port(struct setup *s, int *out_fd)
{
    struct sockaddr_in at = {.sin_family = AF_INET,
                             .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t bytes = sizeof at;
    const int on = 1;
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || bind(fd, (struct sockaddr *)&at, bytes) != 0 ||
        setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
        getsockname(fd, (struct sockaddr *)&at, &bytes) != 0) {
        setup_fail(s, "no port on 127.0.0.1: %s", strerror(errno));
    }
    *out_fd = fd;
    return ntohs(at.sin_port);
}

static void link_to(struct trial_node *t, const char *path, const char *name)
{
    char real[PATH_MAX];
    struct setup *s = &t->site->s;
    if (!s->failed &&
        (realpath(path, real) == NULL ||
         symlink(real, setup_join(s, t->dir.text, name).text) != 0)) {
        setup_fail(s, "%s: %s", path, strerror(errno));
    }
}

/* Paths are relative, because that of the admin socket has only 108 bytes. */
static void write_settings(struct trial_node *t)
{
    struct setup *s = &t->site->s;
    struct setup_text text;
    (void)snprintf(t->endpoint, sizeof t->endpoint, "127.0.0.1:%u",
                   hold_port(s, &t->ports[SITE_CLIENT]));
    setup_text_begin(&text);
    setup_put(&text,
              "id = 1\ncluster = trial-of-%s\ndata = data\n"
              "peers = 1=127.0.0.1:%u\nclients = 1=%s\n"
              "data-key-file = authority/data.key\n"
              "secret-file = authority/secret\n"
              "tls-ca = authority/ca.pem\ntls-cert-key = node.pem\n"
              "first-admin = " NO_HASH "\n"
              "election-ms = 300\nreserve-mb = 0\n",
              t->site->cluster, hold_port(s, &t->ports[SITE_PEER]),
              t->endpoint);
    setup_create(s, setup_join(s, t->dir.text, "batond.conf").text,
                 setup_text_end(&text));
    file_free(&text.all);
}

static void make_dir(struct trial_node *t, const char *snapshot)
{
    struct site *site = t->site;
    struct setup *s = &site->s;
    const struct cert_subject subject = {CERT_NODE, "trial", "127.0.0.1"};
    /* /tmp is often in memory, which the node needs for itself. */
    const char *base = getenv("TMPDIR");
    base = base != NULL && base[0] != '\0' ? base : "/var/tmp";
    struct setup_path dir = setup_join(s, base, "baton-trial.XXXXXX");
    if (s->failed || mkdtemp(dir.text) == NULL) {
        setup_fail(s, "%s: %s; name another directory in TMPDIR", base,
                   strerror(errno));
        return;
    }
    t->dir = dir;
    link_to(t, snapshot, "snapshot");
    link_to(t, site_authority(site, ".").text, SITE_AUTHORITY);
    site->issuer.days = 1;
    struct file_text own = cert_issue(s, &site->issuer, &subject);
    setup_create(s, setup_join(s, dir.text, "node.pem").text, own.text);
    file_free(&own);
    write_settings(t);
}

static int remove_entry(const char *path, const struct stat *file, int kind,
                        struct FTW *place)
{
    (void)file;
    (void)kind;
    (void)place;
    return remove(path);
}

/* --- batond --------------------------------------------------------------- */

/* A live node's variables, such as BATON_DATA, would override the settings. */
static void drop_variables(void)
{
    char **kept = environ;
    for (char **at = environ; *at != NULL; at++) {
        if (strncmp(*at, "BATON_", strlen("BATON_")) != 0) {
            *kept++ = *at;
        }
    }
    *kept = NULL;
    (void)unsetenv("NOTIFY_SOCKET");
}

/* The process has no other threads yet, so the child may call anything. */
[[noreturn]] static void become(const struct trial_node *t,
                                const char *const *words, pid_t parent)
{
    sigset_t none;
    (void)sigemptyset(&none);
    drop_variables();
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent &&
        setsid() > 0 && sigprocmask(SIG_SETMASK, &none, NULL) == 0 &&
        chdir(t->dir.text) == 0 && freopen("/dev/null", "w", stdout) != NULL &&
        freopen("log", "a", stderr) != NULL) {
        cli_exec_batond((char *const *)(uintptr_t)words);
    }
    (void)dprintf(STDERR_FILENO, "batond can't be started: %s; install it\n",
                  strerror(errno));
    _exit(127);
}

static void fail_by_log(struct setup *s, const char *what, struct file_text log)
{
    const char *end = log.n > 1 ? memrchr(log.text, '\n', log.n - 1) : NULL;
    const char *last = end != NULL ? end + 1
                       : log.n > 0 ? log.text
                                   : "it was killed, perhaps for its memory";
    setup_fail(s, "%s failed: %.*s", what, (int)strcspn(last, "\n"), last);
}

/* Returns true once batond has ended, or its log has `mark`. */
static bool has_finished(struct trial_node *t, const char *what,
                         const char *mark)
{
    struct setup *s = &t->site->s;
    struct setup reading = {0};
    int status = 0;
    const bool ended = waitpid(t->pid, &status, WNOHANG) == t->pid;
    struct file_text log =
        setup_read(&reading, setup_join(s, t->dir.text, "log").text);
    const bool marked =
        mark != NULL && log.n > 0 && strstr(log.text, mark) != NULL;
    t->pid = ended ? 0 : t->pid;
    if (ended && (status != 0 || mark != NULL)) {
        fail_by_log(s, what, log);
    }
    file_free(&log);
    return ended || marked;
}

static void run(struct trial_node *t, const char *const *words,
                const char *what, const char *mark)
{
    struct setup *s = &t->site->s;
    const pid_t parent = getpid();
    (void)fflush(NULL);
    const pid_t pid = s->failed ? -1 : fork();
    if (pid == 0) {
        become(t, words, parent);
    }
    if (pid < 0) {
        setup_fail(s, "batond can't be started: %s", strerror(errno));
        return;
    }
    t->pid = pid;
    uint64_t told_ms = client_now_ms();
    while (!s->failed && !has_finished(t, what, mark)) {
        if (cli_signalled() != 0) {
            setup_fail(s, "interrupted");
        } else if (client_now_ms() >= told_ms + TELL_MS) {
            told_ms = client_now_ms();
            site_say(t->site, "waiting for %s in %s", what, t->dir.text);
        }
        client_sleep_ms(POLL_MS);
    }
}

void trial_start(struct trial_node *t, struct site *site, const char *snapshot)
{
    static const char *const restore[] = {"batond", "restore", "snapshot",
                                          "--yes",  SETTINGS,  NULL};
    static const char *const start[] = {"batond", SETTINGS, NULL};
    *t = (struct trial_node){.site = site, .ports = {-1, -1}};
    /* If our parent ignored it, waitpid() would learn of no end. */
    (void)signal(SIGCHLD, SIG_DFL);
    make_dir(t, snapshot);
    run(t, restore, "the restore", NULL);
    run(t, start, "the restored node's start", " started ");
}

void trial_end(struct trial_node *t)
{
    if (t->pid != 0) {
        (void)kill(t->pid, SIGKILL);
        (void)waitpid(t->pid, NULL, 0);
    }
    for (size_t i = 0; i < countof(t->ports); i++) {
        if (t->ports[i] >= 0) {
            (void)close(t->ports[i]);
        }
    }
    if (t->dir.text[0] != '\0' &&
        nftw(t->dir.text, remove_entry, DEPTH_MAX, FTW_DEPTH | FTW_PHYS) != 0) {
        site_say(t->site, "delete %s: %s", t->dir.text, strerror(errno));
    }
}
