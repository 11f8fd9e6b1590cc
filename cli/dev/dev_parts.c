#include "cli/dev/dev_parts.h"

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
#define WORDS_MAX    18
#define FILE_BYTES   32

/* A command line, and the texts that it points to. */
struct dev_command {
    const char *words[WORDS_MAX];
    const char *folder; /* to run in; NULL: ours */
    char texts[3][DEV_LIST_BYTES];
    char config[PATH_MAX];
};

void dev_parts_init(struct dev_parts *p, const struct dev_site *site)
{
    *p = (struct dev_parts){.site = site, .n = site->nodes_n + site->relays_n};
    for (uint32_t i = 0; i < p->n; i++) {
        struct dev_part *part = &p->all[i];
        part->is_node = i < site->nodes_n;
        part->at = part->is_node ? i : i - site->nodes_n;
        part->name[0] = part->is_node ? 'n' : 'r';
        part->name[1] = (char)('1' + part->at);
        const bool single = part->is_node && site->nodes_n == 1;
        (void)snprintf(part->folder, sizeof part->folder, "%.6s",
                       single ? "single" : part->name);
    }
    /* If our parent ignored it, waitpid() would learn of no end. */
    (void)signal(SIGCHLD, SIG_DFL);
}

static const char *file_of(const struct dev_part *part, const char *name,
                           char out[FILE_BYTES])
{
    (void)snprintf(out, FILE_BYTES, "%s/%s", part->folder, name);
    return out;
}

const char *dev_part_log(const struct dev_parts *p, const struct dev_part *part,
                         char out[PATH_MAX])
{
    char name[FILE_BYTES];
    return dev_path(p->site, file_of(part, "log", name), out);
}

/* --- starting ------------------------------------------------------------- */

static void node_command(const struct dev_site *s, const struct dev_part *part,
                         struct dev_command *c)
{
    /* A first election waits this long, and a single node needs no patience
     * with peers. */
    const char *election_ms = s->nodes_n == 1 ? "300" : "1000";
    /* The folder is relative, because a socket's path has only 108 bytes. */
    const char *const words[WORDS_MAX] = {
        s->batond,       "--cluster=dev",
        "--id",          part->name + 1,
        "--data",        part->folder,
        "--election-ms", election_ms,
        "--http-hosts",  "localhost",
        "--peers",       dev_addresses(s, DEV_PORT_PEERS, NULL, c->texts[0]),
        "--clients",     dev_addresses(s, DEV_PORT_CLIENTS, NULL, c->texts[1]),
        "--http",        dev_addresses(s, DEV_PORT_HTTP, NULL, c->texts[2])};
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
static bool relay_command(const struct dev_site *s, const struct dev_part *part,
                          struct dev_command *c)
{
    char secret[PATH_MAX];
    char endpoints[DEV_LIST_BYTES];
    const char *q[] = {quote_for(s->data), quote_for(s->web),
                       quote_for(s->demo)};
    const char *file = file_of(part, "baton-relay.conf", c->texts[0]);
    const char *const words[WORDS_MAX] = {s->relay, "--config",
                                          dev_path(s, file, c->config)};
    memcpy((void *)c->words, (const void *)words, sizeof words);
    /* The user's variables may name files by relative paths. */
    c->folder = NULL;
    return dev_write(
        s, file,
        "endpoints = %s\nlisten = 127.0.0.1:%u\nmesh-listen = 127.0.0.1:%u\n"
        "label = %s\norigin = *\ndrain-ms = %d\nsecret-file = %s%s%s\n"
        "web = %s%s%s\ndemo = %s%s%s\n",
        dev_addresses(s, DEV_PORT_CLIENTS, "", endpoints),
        dev_port(s, DEV_PORT_RELAY, part->at),
        dev_port(s, DEV_PORT_MESH, part->at), part->name,
        s->relays_n > 1 ? 500 : 0, q[0], dev_path(s, "secret", secret), q[0],
        q[1], s->web, q[1], q[2], s->demo, q[2]);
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
static bool start(const struct dev_parts *p, struct dev_part *part)
{
    const struct dev_site *s = p->site;
    struct dev_command command;
    char path[PATH_MAX];
    char name[FILE_BYTES];
    if (mkdir(dev_path(s, part->folder, path), 0700) != 0 && errno != EEXIST) {
        return false;
    }
    if (part->is_node) {
        node_command(s, part, &command);
    } else if (!relay_command(s, part, &command)) {
        return false;
    }
    const int log_fd = open(dev_part_log(p, part, path),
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
    part->pid = pid > 0 ? pid : 0;
    return pid > 0 &&
           dev_write(s, file_of(part, "pid", name), "%d\n", (int)pid);
}

bool dev_parts_start(struct dev_parts *p, bool nodes,
                     char error[DEV_ERROR_BYTES])
{
    for (struct dev_part *part = p->all; part < p->all + p->n; part++) {
        if (part->is_node == nodes && !start(p, part)) {
            (void)snprintf(error, DEV_ERROR_BYTES, "%s can't start in %s: %s",
                           part->name, p->site->data, strerror(errno));
            return false;
        }
    }
    return true;
}

/* --- faults and ends ------------------------------------------------------ */

static void send_signal(const struct dev_part *part, int signo)
{
    if (part->pid > 0) {
        (void)kill(part->pid, signo);
    }
}

/* True if the part has ended just now. `options` are those of waitpid(). */
static bool reap(const struct dev_parts *p, struct dev_part *part, int options)
{
    char name[FILE_BYTES];
    char path[PATH_MAX];
    if (part->pid == 0 || waitpid(part->pid, NULL, options) == 0) {
        return false;
    }
    part->pid = 0;
    part->resume_ms = 0;
    (void)unlink(dev_path(p->site, file_of(part, "pid", name), path));
    return true;
}

const struct dev_part *dev_parts_step(struct dev_parts *p, uint64_t now_ms)
{
    for (struct dev_part *part = p->all; part < p->all + p->n; part++) {
        if (reap(p, part, WNOHANG) && part->start_ms == 0) {
            return part;
        }
        if (part->resume_ms != 0 && now_ms >= part->resume_ms) {
            part->resume_ms = 0;
            send_signal(part, SIGCONT);
        }
        if (part->pid == 0 && part->start_ms != 0 && now_ms >= part->start_ms) {
            part->start_ms = 0;
            if (!start(p, part) && part->pid == 0) {
                return part;
            }
        }
    }
    return NULL;
}

bool dev_part_runs(const struct dev_part *part)
{
    return part->pid != 0 && part->start_ms == 0;
}

struct dev_part *dev_parts_find(struct dev_parts *p, const char *name)
{
    for (struct dev_part *part = p->all; part < p->all + p->n; part++) {
        if (strcmp(part->name, name) == 0 && dev_part_runs(part)) {
            return part;
        }
    }
    return NULL;
}

void dev_part_kill(struct dev_part *part, uint64_t now_ms)
{
    send_signal(part, SIGKILL);
    part->start_ms = now_ms + DEV_DOWN_MS;
}

void dev_part_stall(struct dev_part *part, uint64_t now_ms)
{
    send_signal(part, SIGSTOP);
    part->resume_ms = now_ms + DEV_STALL_MS;
}

static bool stop_some(struct dev_parts *p, size_t from, size_t to)
{
    const uint64_t deadline_ms = host_now_ms() + STOP_MS;
    bool in_time = true;
    for (size_t i = from; i < to; i++) {
        send_signal(&p->all[i], p->site->temporary ? SIGKILL : SIGTERM);
    }
    for (size_t i = from; i < to; i++) {
        struct dev_part *part = &p->all[i];
        while (part->pid != 0 && !reap(p, part, WNOHANG)) {
            if (host_now_ms() >= deadline_ms) {
                in_time = false;
                send_signal(part, SIGKILL);
                (void)reap(p, part, 0);
            }
            (void)poll(NULL, 0, STOP_POLL_MS);
        }
    }
    return in_time;
}

bool dev_parts_stop(struct dev_parts *p)
{
    for (size_t i = 0; i < p->n; i++) {
        send_signal(&p->all[i], SIGCONT);
    }
    const bool relays_in_time = stop_some(p, p->site->nodes_n, p->n);
    return stop_some(p, 0, p->site->nodes_n) && relays_in_time;
}
