#include "cli/dev/dev_site.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <libgen.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "host/settings/file.h"
#include "util/text/digits.h"

/* Free ports stay below those that Linux gives to outgoing connections. */
#define FREE_OFFSET_MIN 3000
#define FREE_OFFSETS    21000
#define FREE_TRIES      200
/* After kill -9 of an earlier run, its children need a moment to end. */
#define LEFTOVER_TRIES 100
#define LEFTOVER_MS    20
/* Loopback connects at once, unless a stalled child's backlog is full. */
#define DIAL_US 100000
/* room behind DATA for the longest name in it */
#define NAME_ROOM 64

static bool fail(char error[DEV_ERROR_BYTES], const char *format, ...)
    __attribute__((format(printf, 2, 3)));

static bool fail(char error[DEV_ERROR_BYTES], const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(error, DEV_ERROR_BYTES, format, arguments);
    va_end(arguments);
    return false;
}

/* --- programs and pages --------------------------------------------------- */

/* True if FOLDER/NAME exists; `out` then has its real path. */
static bool exists(const char *folder, const char *name, char out[PATH_MAX])
{
    char path[PATH_MAX];
    const int n = snprintf(path, sizeof path, "%s/%s", folder, name);
    return n > 0 && n < PATH_MAX && realpath(path, out) != NULL;
}

/* Returns the first of `places` that has the file `mark`, in `out`. */
static bool find_folder(const char *from, const char *const *places,
                        const char *mark, char out[PATH_MAX])
{
    char file[PATH_MAX];
    for (; *places != NULL; places++) {
        if (exists(from, *places, out) && exists(out, mark, file)) {
            return true;
        }
    }
    return false;
}

static bool find_pages(struct dev_site *s, const struct dev_wishes *wishes,
                       const char *bin, char error[DEV_ERROR_BYTES])
{
    /* An installed tree or a tarball, then build/bin and build/debug/bin. */
    static const char *const webs[] = {"../share/baton/web", "../web",
                                       "../../web", NULL};
    static const char *const demos[] = {"../share/baton/demo",
                                        "../../examples/demo",
                                        "../../../examples/demo", NULL};
    static const char *const here[] = {".", NULL};
    if (wishes->web != NULL &&
        !find_folder(wishes->web, here, "client.js", s->web)) {
        return fail(error, "--web: %s has no client.js", wishes->web);
    }
    if (wishes->web == NULL && !find_folder(bin, webs, "client.js", s->web)) {
        return fail(error,
                    "the browser's library isn't in %s/%s. In a clone, ./dev "
                    "web builds it; --web names another folder",
                    bin, webs[0]);
    }
    if (wishes->demo != NULL && !exists(wishes->demo, ".", s->demo)) {
        return fail(error, "--demo: %s is no folder", wishes->demo);
    }
    if (wishes->demo == NULL && !find_folder(bin, demos, "world.js", s->demo)) {
        return fail(error,
                    "the demo isn't in %s/%s; --demo names another folder", bin,
                    demos[0]);
    }
    return true;
}

/* Only programs beside this one are sure to be of its version. */
static bool find_files(struct dev_site *s, const struct dev_wishes *wishes,
                       char error[DEV_ERROR_BYTES])
{
    char self[PATH_MAX] = "";
    if (readlink("/proc/self/exe", self, sizeof self - 1) <= 0) {
        return fail(error, "/proc/self/exe can't be read: %s", strerror(errno));
    }
    const char *bin = dirname(self);
    const char *missing = !exists(bin, "batond", s->batond) ? "batond"
                          : !exists(bin, "baton-relay", s->relay)
                              ? "baton-relay"
                              : NULL;
    if (missing != NULL) {
        return fail(error, "%s isn't in %s; install it beside baton", missing,
                    bin);
    }
    static const char *const sdks[] = {"../share/baton/sdk", "../sdk", NULL};
    if (!find_folder(bin, sdks, "INSTALL", s->sdk)) {
        s->sdk[0] = 0;
    }
    return find_pages(s, wishes, bin, error);
}

/* --- the folder ----------------------------------------------------------- */

const char *dev_path(const struct dev_site *s, const char *name,
                     char out[PATH_MAX])
{
    const int n = snprintf(out, PATH_MAX, "%s/%s", s->data, name);
    ASSERT(n > 0 && n < PATH_MAX);
    return out;
}

bool dev_write(const struct dev_site *s, const char *name, const char *format,
               ...)
{
    char path[PATH_MAX];
    const int fd = open(dev_path(s, name, path),
                        O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0) {
        return false;
    }
    va_list arguments;
    va_start(arguments, format);
    const bool written = vdprintf(fd, format, arguments) >= 0;
    va_end(arguments);
    return close(fd) == 0 && written;
}

static bool has_file(const struct dev_site *s, const char *name)
{
    char path[PATH_MAX];
    return access(dev_path(s, name, path), F_OK) == 0;
}

static bool make_folder(struct dev_site *s, const char *wish,
                        char error[DEV_ERROR_BYTES])
{
    char name[PATH_MAX];
    bool is_new = false;
    if (wish == NULL) {
        const char *under = getenv("TMPDIR");
        (void)snprintf(name, sizeof name, "%s/baton-dev-XXXXXX",
                       under != NULL && under[0] != 0 ? under : "/tmp");
        is_new = mkdtemp(name) != NULL;
    } else {
        is_new = mkdir(wish, 0700) == 0;
    }
    const char *path = wish == NULL ? name : wish;
    if ((!is_new && (wish == NULL || errno != EEXIST)) ||
        realpath(path, s->data) == NULL) {
        return fail(error, "the folder %s can't be made: %s; %s names another",
                    path, strerror(errno), wish == NULL ? "TMPDIR" : "--data");
    }
    s->temporary = wish == NULL;
    if (strlen(s->data) >= PATH_MAX - NAME_ROOM) {
        return fail(error, "the path of %s is too long", path);
    }
    /* Our secret is written first. */
    if (has_file(s, "env") && !has_file(s, "secret")) {
        return fail(error,
                    "%s/env would be overwritten: give --data a folder of its "
                    "own",
                    path);
    }
    /* The folder often lies in an app's repository, and has a secret. */
    return !is_new || dev_write(s, ".gitignore", "*\n") ||
           fail(error, "%s can't be written: %s", path, strerror(errno));
}

/* *out_killed: an earlier run has left its pid. */
static bool lock_folder(struct dev_site *s, bool *out_killed,
                        char error[DEV_ERROR_BYTES])
{
    char path[PATH_MAX];
    char pid[16] = "";
    const int fd =
        open(dev_path(s, "pid", path), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0) {
        return fail(error, "%s can't be written: %s", path, strerror(errno));
    }
    const bool locked = flock(fd, LOCK_EX | LOCK_NB) == 0;
    *out_killed = pread(fd, pid, sizeof pid - 1, 0) > 0;
    if (!locked) {
        (void)close(fd);
        return fail(error,
                    "another baton dev (pid %.*s) uses %s. Stop it, or give "
                    "this one --data DIR --free-ports",
                    (int)strspn(pid, "0123456789"), pid, s->data);
    }
    s->lock_fd = fd;
    return dev_write(s, "pid", "%d\n", (int)getpid()) ||
           fail(error, "%s can't be written: %s", path, strerror(errno));
}

static void draw(void *out, size_t n)
{
    const ssize_t got = getrandom(out, n, 0);
    ASSERT(got == (ssize_t)n);
}

/* The secret stays, so that a page's token works after the next start. */
static bool read_secret(struct dev_site *s, char error[DEV_ERROR_BYTES])
{
    static const struct file_limit limit = {"a secret", DEV_SECRET_BYTES};
    char path[PATH_MAX];
    struct stat about;
    struct file_text file;
    if (stat(dev_path(s, "secret", path), &about) != 0 || about.st_size == 0) {
        uint8_t bytes[32];
        char text[2 * sizeof bytes + 1];
        draw(bytes, sizeof bytes);
        hex_write(text, bytes, sizeof bytes);
        if (!dev_write(s, "secret", "%s\n", text)) {
            return fail(error, "%s can't be written: %s", path,
                        strerror(errno));
        }
    }
    if (!file_read_secret(path, limit, &file,
                          (struct file_error){error, DEV_ERROR_BYTES})) {
        return false;
    }
    const struct bytes secret = file_within_quotes(&file);
    s->secret_n = (size_t)min_u64(secret.n, sizeof s->secret);
    memcpy(s->secret, secret.data, s->secret_n);
    file_free(&file);
    return true;
}

/* Only a new folder reserves the namespace. In a folder from a release before
 * 0.6.0, pages may be using it. */
static bool reserve_jobs(struct dev_site *s, char error[DEV_ERROR_BYTES])
{
    static const char mark[] = "jobs.reserved";
    if (!has_file(s, "r1") &&
        !dev_write(s, mark,
                   "While this file exists, browser tokens can't enter the "
                   "namespace " DEV_JOBS_NAMESPACE ".\n")) {
        return fail(error, "%s/%s can't be written: %s", s->data, mark,
                    strerror(errno));
    }
    s->reserves_jobs = has_file(s, mark);
    return true;
}

static int remove_one(const char *path, const struct stat *about, int kind,
                      struct FTW *place)
{
    (void)about;
    (void)kind;
    (void)place;
    (void)remove(path);
    return 0;
}

/* --- ports ---------------------------------------------------------------- */

uint16_t dev_port(const struct dev_site *s, enum dev_port kind, uint32_t at)
{
    return (uint16_t)((uint32_t)kind + s->offset + at);
}

static uint32_t ports_of(const struct dev_site *s, enum dev_port kind)
{
    return kind < DEV_PORT_RELAY     ? s->nodes_n
           : kind < DEV_PORT_CONTROL ? s->relays_n
                                     : 1;
}

const char *dev_addresses(const struct dev_site *s, enum dev_port kind,
                          const char *prefix, char out[DEV_LIST_BYTES])
{
    size_t n = 0;
    for (uint32_t at = 0; at < ports_of(s, kind); at++) {
        const char id[] = {(char)('1' + at), '=', 0};
        n += (size_t)snprintf(out + n, DEV_LIST_BYTES - n, "%s%s127.0.0.1:%u",
                              at > 0 ? "," : "", prefix != NULL ? prefix : id,
                              dev_port(s, kind, at));
        ASSERT(n < DEV_LIST_BYTES);
    }
    return out;
}

const char *dev_listen(const struct dev_site *s, enum dev_port kind,
                       uint32_t at, char out[DEV_LIST_BYTES])
{
    (void)snprintf(out, DEV_LIST_BYTES, "%s:%u",
                   s->container ? "0.0.0.0" : "127.0.0.1",
                   dev_port(s, kind, at));
    return out;
}

static struct sockaddr_in loopback(uint16_t port)
{
    return (struct sockaddr_in){.sin_family = AF_INET,
                                .sin_port = htons(port),
                                .sin_addr = {htonl(INADDR_LOOPBACK)}};
}

static bool turn_on(int fd, int level, int option)
{
    const int on = 1;
    return setsockopt(fd, level, option, &on, sizeof on) == 0;
}

int dev_dial(uint16_t port)
{
    const struct sockaddr_in to = loopback(port);
    const struct timeval patience = {.tv_usec = DIAL_US};
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return -1;
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience);
    if (connect(fd, (const struct sockaddr *)&to, sizeof to) == 0 &&
        turn_on(fd, IPPROTO_TCP, TCP_NODELAY) &&
        fcntl(fd, F_SETFL, O_NONBLOCK) == 0) {
        return fd;
    }
    (void)close(fd);
    return -1;
}

/* With SO_REUSEADDR on both sockets, a child can listen at a port that we hold.
 * `alone` sets it only after bind(), which then also fails if another `baton
 * dev` holds the port. False: errno. */
static bool hold_port(struct dev_site *s, uint16_t port, bool alone)
{
    const struct sockaddr_in at = loopback(port);
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return false;
    }
    ASSERT(s->ports_n < DEV_PORTS_MAX);
    s->port_fds[s->ports_n++] = fd;
    return (alone || turn_on(fd, SOL_SOCKET, SO_REUSEADDR)) &&
           bind(fd, (const struct sockaddr *)&at, sizeof at) == 0 &&
           turn_on(fd, SOL_SOCKET, SO_REUSEADDR);
}

static void release_ports(struct dev_site *s)
{
    while (s->ports_n > 0) {
        (void)close(s->port_fds[--s->ports_n]);
    }
}

/* Returns the first port that can't be had, with errno; 0: all are ours. */
static uint16_t hold_all(struct dev_site *s, bool alone)
{
    static const enum dev_port kinds[] = {
        DEV_PORT_RELAY, DEV_PORT_CLIENTS, DEV_PORT_PEERS, DEV_PORT_HTTP,
        DEV_PORT_MESH,  DEV_PORT_CONTROL, DEV_PORT_LINKS};
    release_ports(s);
    for (size_t i = 0; i < countof(kinds); i++) {
        for (uint32_t at = 0; at < ports_of(s, kinds[i]); at++) {
            if (!hold_port(s, dev_port(s, kinds[i], at), alone)) {
                return dev_port(s, kinds[i], at);
            }
        }
    }
    return 0;
}

static bool hold_ports(struct dev_site *s, bool free_ports, bool after_kill,
                       char error[DEV_ERROR_BYTES])
{
    const int tries = free_ports ? FREE_TRIES : after_kill ? LEFTOVER_TRIES : 1;
    uint16_t taken = 0;
    for (int i = 0; i < tries; i++) {
        if (free_ports) {
            draw(&s->offset, sizeof s->offset);
            s->offset = FREE_OFFSET_MIN + s->offset % FREE_OFFSETS;
        } else if (i > 0) {
            (void)poll(NULL, 0, LEFTOVER_MS);
        }
        taken = hold_all(s, free_ports);
        if (taken == 0) {
            return true;
        }
    }
    if (errno != EADDRINUSE) {
        return fail(error, "port %u on 127.0.0.1 can't be used: %s", taken,
                    strerror(errno));
    }
    return fail(error,
                "port %u on 127.0.0.1 is in use by another program (ss -ltnp "
                "shows which). Stop it, or move ours: --port-offset 1000, or "
                "--free-ports",
                taken);
}

/* --- all of it ------------------------------------------------------------ */

bool dev_site_open(struct dev_site *s, const struct dev_wishes *wishes,
                   char error[DEV_ERROR_BYTES])
{
    ASSERT(wishes->nodes_n >= 1 && wishes->nodes_n <= DEV_NODES_MAX);
    ASSERT(wishes->offset <= DEV_OFFSET_MAX);
    *s = (struct dev_site){.nodes_n = wishes->nodes_n,
                           .relays_n = wishes->nodes_n > 1 ? DEV_RELAYS_MAX : 1,
                           .offset = wishes->offset,
                           .container = wishes->container,
                           .lock_fd = -1};
    bool after_kill = false;
    return find_files(s, wishes, error) &&
           make_folder(s, wishes->data, error) &&
           lock_folder(s, &after_kill, error) &&
           hold_ports(s, wishes->free_ports, after_kill, error) &&
           read_secret(s, error) && reserve_jobs(s, error);
}

void dev_site_close(struct dev_site *s)
{
    release_ports(s);
    if (s->temporary) {
        (void)nftw(s->data, remove_one, 8, FTW_DEPTH | FTW_PHYS);
    }
    if (s->lock_fd >= 0) {
        /* The file stays, because another run may have opened it to lock it.
         * The lock ends with this process, for those who wait for that. */
        (void)!ftruncate(s->lock_fd, 0);
    }
}
