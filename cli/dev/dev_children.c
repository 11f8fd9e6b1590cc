#include "cli/dev/dev_children.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "host/clock.h"

#define STOP_MS      10000
#define STOP_POLL_MS 5
#define WORDS_MAX    22
#define FILE_BYTES   32

/* A command line, and the texts that it points to. */
struct dev_command {
    const char *words[WORDS_MAX];
    const char *folder; /* to run in; NULL: ours */
    char texts[5][DEV_LIST_BYTES];
    char config[PATH_MAX];
};

void dev_children_init(struct dev_children *p, const struct dev_site *site)
{
    *p = (struct dev_children){.site = site,
                               .n = site->nodes_n + site->relays_n};
    for (uint32_t i = 0; i < p->n; i++) {
        struct dev_child *child = &p->all[i];
        child->is_node = i < site->nodes_n;
        child->at = child->is_node ? i : i - site->nodes_n;
        child->name[0] = child->is_node ? 'n' : 'r';
        child->name[1] = (char)('1' + child->at);
        const bool single = child->is_node && site->nodes_n == 1;
        (void)snprintf(child->folder, sizeof child->folder, "%.6s",
                       single ? "single" : child->name);
    }
    /* If our parent ignored it, waitpid() would learn of no end. */
    (void)signal(SIGCHLD, SIG_DFL);
}

static const char *file_of(const struct dev_child *child, const char *name,
                           char out[FILE_BYTES])
{
    (void)snprintf(out, FILE_BYTES, "%s/%s", child->folder, name);
    return out;
}

const char *dev_child_log(const struct dev_children *p,
                          const struct dev_child *child, char out[PATH_MAX])
{
    char name[FILE_BYTES];
    return dev_path(p->site, file_of(child, "log", name), out);
}

/* --- starting ------------------------------------------------------------- */

static void node_command(const struct dev_site *s,
                         const struct dev_child *child, struct dev_command *c)
{
    /* A first election waits this long, and a single node needs no patience
     * with peers. */
    const char *election_ms = s->nodes_n == 1 ? "300" : "1000";
    const char *clients =
        dev_listen(s, DEV_PORT_CLIENTS, child->at, c->texts[3]);
    const char *http = dev_listen(s, DEV_PORT_HTTP, child->at, c->texts[4]);
    /* The folder is relative, because a socket's path has only 108 bytes. */
    const char *const words[WORDS_MAX] = {
        s->batond,
        "--cluster=dev",
        "--id",
        child->name + 1,
        "--data",
        child->folder,
        "--election-ms",
        election_ms,
        "--http-hosts",
        "localhost",
        "--peers",
        dev_addresses(s, DEV_PORT_PEERS, NULL, c->texts[0]),
        "--clients",
        dev_addresses(s, DEV_PORT_CLIENTS, NULL, c->texts[1]),
        "--http",
        dev_addresses(s, DEV_PORT_HTTP, NULL, c->texts[2]),
        "--listen-client",
        clients,
        "--listen-http",
        http};
    memcpy((void *)c->words, (const void *)words, sizeof words);
    c->folder = s->data;
}

/* In a settings file, only quotes keep a # from beginning a comment. */
static const char *quote_for(const char *path)
{
    return strchr(path, '#') != NULL ? "\"" : "";
}

/* Any origin may connect, because only "*" admits a page from a file. Such a
 * page still needs a token. False: errno. */
static bool relay_command(const struct dev_site *s,
                          const struct dev_child *child, struct dev_command *c)
{
    char secret[PATH_MAX];
    char endpoints[DEV_LIST_BYTES];
    const char *q[] = {quote_for(s->data), quote_for(s->web),
                       quote_for(s->demo)};
    const char *file = file_of(child, "baton-relay.conf", c->texts[0]);
    const char *const words[WORDS_MAX] = {s->relay, "--config",
                                          dev_path(s, file, c->config)};
    memcpy((void *)c->words, (const void *)words, sizeof words);
    /* The user's variables may name files by relative paths. */
    c->folder = NULL;
    return dev_write(
        s, file,
        "endpoints = %s\nlisten = %s\nmesh-listen = 127.0.0.1:%u\n"
        "label = %s\norigin = *\ndrain-ms = %d\nsecret-file = %s%s%s\n"
        "web = %s%s%s\ndemo = %s%s%s\n%s",
        dev_addresses(s, DEV_PORT_CLIENTS, "", endpoints),
        dev_listen(s, DEV_PORT_RELAY, child->at, c->texts[1]),
        dev_port(s, DEV_PORT_MESH, child->at), child->name,
        s->relays_n > 1 ? 500 : 0, q[0], dev_path(s, "secret", secret), q[0],
        q[1], s->web, q[1], q[2], s->demo, q[2],
        s->reserves_jobs ? "backend-namespaces = " DEV_JOBS_NAMESPACE "\n"
                         : "");
}

/* Runs in the child, and doesn't return. */
static void become(const struct dev_command *c, int log_fd, pid_t parent)
{
    static const char failed[] = "the program can't be started\n";
    sigset_t none;
    (void)sigemptyset(&none);
    const int nothing = open("/dev/null", O_RDONLY | O_CLOEXEC);
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent &&
        setsid() > 0 && sigprocmask(SIG_SETMASK, &none, NULL) == 0 &&
        nothing >= 0 && dup2(nothing, STDIN_FILENO) >= 0 &&
        dup2(log_fd, STDOUT_FILENO) >= 0 && dup2(log_fd, STDERR_FILENO) >= 0 &&
        (c->folder == NULL || chdir(c->folder) == 0)) {
        (void)execv(c->words[0], (char *const *)(uintptr_t)c->words);
    }
    (void)!write(log_fd, failed, sizeof failed - 1);
    _exit(127);
}

/* False: errno. */
static bool start(const struct dev_children *p, struct dev_child *child)
{
    const struct dev_site *s = p->site;
    struct dev_command command;
    char path[PATH_MAX];
    char name[FILE_BYTES];
    if (mkdir(dev_path(s, child->folder, path), 0700) != 0 && errno != EEXIST) {
        return false;
    }
    if (child->is_node) {
        node_command(s, child, &command);
    } else if (!relay_command(s, child, &command)) {
        return false;
    }
    const int log_fd = open(dev_child_log(p, child, path),
                            O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (log_fd < 0) {
        return false;
    }
    const pid_t parent = getpid();
    const pid_t pid = fork();
    if (pid == 0) {
        become(&command, log_fd, parent);
    }
    (void)close(log_fd);
    child->pid = pid > 0 ? pid : 0;
    return pid > 0 &&
           dev_write(s, file_of(child, "pid", name), "%d\n", (int)pid);
}

bool dev_children_start(struct dev_children *p, bool nodes,
                        char error[DEV_ERROR_BYTES])
{
    for (struct dev_child *child = p->all; child < p->all + p->n; child++) {
        if (child->is_node == nodes && !start(p, child)) {
            (void)snprintf(error, DEV_ERROR_BYTES, "%s can't start in %s: %s",
                           child->name, p->site->data, strerror(errno));
            return false;
        }
    }
    return true;
}

/* --- faults and ends ------------------------------------------------------ */

static void send_signal(const struct dev_child *child, int signo)
{
    if (child->pid > 0) {
        (void)kill(child->pid, signo);
    }
}

/* True if the child has ended just now. `options` are those of waitpid(). */
static bool reap(const struct dev_children *p, struct dev_child *child,
                 int options)
{
    char name[FILE_BYTES];
    char path[PATH_MAX];
    if (child->pid == 0 || waitpid(child->pid, NULL, options) == 0) {
        return false;
    }
    child->pid = 0;
    child->resume_ms = 0;
    (void)unlink(dev_path(p->site, file_of(child, "pid", name), path));
    return true;
}

const struct dev_child *dev_children_step(struct dev_children *p,
                                          uint64_t now_ms)
{
    for (struct dev_child *child = p->all; child < p->all + p->n; child++) {
        if (reap(p, child, WNOHANG) && child->start_ms == 0) {
            return child;
        }
        if (child->resume_ms != 0 && now_ms >= child->resume_ms) {
            child->resume_ms = 0;
            send_signal(child, SIGCONT);
        }
        if (child->pid == 0 && child->start_ms != 0 &&
            now_ms >= child->start_ms) {
            child->start_ms = 0;
            if (!start(p, child) && child->pid == 0) {
                return child;
            }
        }
    }
    return NULL;
}

bool dev_child_runs(const struct dev_child *child)
{
    return child->pid != 0 && child->start_ms == 0;
}

struct dev_child *dev_children_find(struct dev_children *p, const char *name)
{
    for (struct dev_child *child = p->all; child < p->all + p->n; child++) {
        if (strcmp(child->name, name) == 0 && dev_child_runs(child)) {
            return child;
        }
    }
    return NULL;
}

void dev_child_kill(struct dev_child *child, uint64_t now_ms)
{
    send_signal(child, SIGKILL);
    child->start_ms = now_ms + DEV_DOWN_MS;
}

void dev_child_stall(struct dev_child *child, uint64_t now_ms)
{
    send_signal(child, SIGSTOP);
    child->resume_ms = now_ms + DEV_STALL_MS;
}

static bool stop_some(struct dev_children *p, size_t from, size_t to)
{
    const uint64_t deadline_ms = host_now_ms() + STOP_MS;
    bool in_time = true;
    for (size_t i = from; i < to; i++) {
        send_signal(&p->all[i], p->site->temporary ? SIGKILL : SIGTERM);
    }
    for (size_t i = from; i < to; i++) {
        struct dev_child *child = &p->all[i];
        while (child->pid != 0 && !reap(p, child, WNOHANG)) {
            if (host_now_ms() >= deadline_ms) {
                in_time = false;
                send_signal(child, SIGKILL);
                (void)reap(p, child, 0);
            }
            (void)poll(NULL, 0, STOP_POLL_MS);
        }
    }
    return in_time;
}

bool dev_children_stop(struct dev_children *p)
{
    for (size_t i = 0; i < p->n; i++) {
        send_signal(&p->all[i], SIGCONT);
    }
    const bool relays_in_time = stop_some(p, p->site->nodes_n, p->n);
    return stop_some(p, 0, p->site->nodes_n) && relays_in_time;
}
