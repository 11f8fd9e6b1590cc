/* baton_relay_main.c - the process baton-relay, which connects browsers and an
 * app's backend to a Baton cluster. main() reads the settings (relay_config.h),
 * opens all modules, and runs them on one thread in loop():
 *
 *   relay/edge/     waits for clients, reads their input, writes the output
 *   relay/token/    has the keys that verify their tokens
 *   relay/cluster/  runs the hubs (relay/hub/), which serve the pages, and
 *                   connects them to nodes and other relays (relay/backplane/)
 *   relay/api/      serves the backend's requests and change streams
 *   relay/webhook/  calls the backend
 *
 * SIGTERM drains the relay: its clients move to other relays. metrics.h and
 * readiness.h make the pages for operators. */
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

#include "client/baton.h"
#include "client/calls/token.h"
#include "client/system.h"
#include "host/descriptors.h"
#include "host/notify.h"
#include "host/process_use.h"
#include "host/settings/dry_run.h"
#include "host/settings/file.h"
#include "host/signals.h"
#include "host/version.h"
#include "proto/codec.h"
#include "relay/cluster/mapping.h"
#include "relay/cluster/uplinks.h"
#include "relay/daemon/relay_config.h"
#include "relay/daemon/self_report.h"
#include "relay/edge/edge.h"
#include "relay/webhook/reporter.h"
#include "relay/webhook/webhook.h"
#include "transport/http/http_guard.h"
#include "transport/stream/places.h"
#include "transport/tls/tls.h"
#include "util/text/utf8.h"

extern char **environ;

#define ERROR_BYTES 1024
/* How often files are checked. */
#define CHECK_MS 1000
#define WALL_MS  60000 /* between two readings of the wall clock */
#define CLOSE_MS 3000  /* at exit, for the clusters and then for the log */
/* Without connections-max, the limit follows from the available descriptors: at
 * most CONNECTIONS_MAX, and below CONNECTIONS_FEW the relay warns. */
#define CONNECTIONS_MAX 65536
#define CONNECTIONS_FEW 1000
/* time for the last close frames to leave */
#define LINGER_MS 500

struct relay {
    struct relay_config config;
    char label[NAME_BYTES_MAX + 1];
    char web[SETTINGS_PATH_BYTES];
    struct uplinks uplinks;
    struct mapping mapping;
    uint32_t watched_n; /* uplinks whose descriptors wake the loop */
    struct backend *backend;
    struct change_streams *change_streams;
    struct reporters *reporters;
    struct edge *edge;
    struct http_guard *guard;
    struct metrics_from metrics;
    struct self_report report;
    struct token_source *source;
    struct tls_identity *cluster_tls; /* to log changes of its files */
    struct notify notify;             /* reports to systemd */
    uint64_t files;    /* a hash of the key and certificate files' state */
    uint64_t check_ms; /* when the files are next checked */
    uint64_t wall_ms;  /* when the wall clock is next read */
    uint64_t drain_until_ms; /* 0: not draining */
    bool closes;             /* the drain window is over */
};

static volatile sig_atomic_t stop_asked; /* counts the signals to stop */
static volatile sig_atomic_t reload_asked;
static struct httpd *volatile signalled; /* the server that a signal wakes */

static void on_signal(int number)
{
    if (number == SIGHUP) {
        reload_asked = 1;
    } else {
        stop_asked++;
    }
    if (signalled != NULL) {
        httpd_wake(signalled);
    }
}

static const char *or_null(const char *text)
{
    return text[0] == 0 ? NULL : text;
}

/* --- keys and certificates ------------------------------------------------ */

/* Returns a value that changes when one of the files is rewritten or
 * replaced. */
static uint64_t hash_files(const struct relay_config *c)
{
    const char *const paths[] = {c->keys, c->secret_file, c->tls_cert,
                                 c->tls_key, c->webhook_secret_file};
    uint64_t sum = 1;
    for (size_t i = 0; i < countof(paths); i++) {
        sum = sum * 31 + file_stamp(paths[i]);
    }
    return sum;
}

/* Clients whose token was signed by a removed key must send a new token.
 * Clients that waited for a new key are admitted. */
static void use_keys(struct relay *r)
{
    const uint32_t gone_n =
        edge_set_keys(r->edge, token_source_keys(r->source));
    if (gone_n > 0) {
        log_write(LOG_INFO,
                  "key_gone connections=%u why=\"the key of their tokens was "
                  "removed: they need new tokens\"",
                  gone_n);
    }
    edge_retry_tokens(r->edge);
}

static bool load_keys(struct relay *r, char *error)
{
    if (!token_source_read(r->source,
                           (struct token_error){error, ERROR_BYTES})) {
        return false;
    }
    if (r->edge != NULL) {
        use_keys(r);
    }
    return true;
}

/* A dry run (--check) skips keys whose setting it has already refused, and goes
 * on after an error. */
static bool open_keys(struct relay *r, char *error)
{
    const struct relay_config *c = &r->config;
    const struct token_source_from from = {c->keys, c->secret_file, c->keys_url,
                                           c->keys_url_ca};
    r->source = token_source_open(&from);
    if (r->source == NULL) {
        (void)snprintf(error, ERROR_BYTES, "out of memory or descriptors");
    }
    return r->source != NULL &&
           (dry_run_refused("keys") || load_keys(r, error) ||
            dry_run_goes_on(NULL, error));
}

static void log_reloaded(const char *what, bool done, const char *error)
{
    if (done) {
        log_write(LOG_INFO, "reloaded what=%s", what);
    } else {
        log_write(LOG_ERROR,
                  "not_reloaded what=%s why=\"%s\" action=\"the old one stays "
                  "in use until the file is fixed\"",
                  what, error);
    }
}

static void reload(struct relay *r)
{
    char error[ERROR_BYTES] = "";
    log_reloaded("keys", load_keys(r, error), error);
    log_reloaded("certificate", edge_reload_tls(r->edge, error, sizeof error),
                 error);
    if (r->config.webhook_secret_file[0] != 0) {
        log_reloaded("webhook_secret",
                     backend_read_secret(r->backend, error, sizeof error),
                     error);
    }
}

/* Warns at the start: otherwise a missing folder stays unnoticed until a page
 * needs it. */
static void check_folder(const char *setting, const char *path)
{
    if (path[0] != 0 && access(path, R_OK | X_OK) != 0) {
        log_write(LOG_WARN,
                  "nothing_to_serve setting=%s path=\"%s\" why=\"%s\" "
                  "action=\"its pages return 404 until the directory exists\"",
                  setting, path, strerror(errno));
    }
}

/* The wall clock may be set at any time, so the hubs get it regularly. */
static void set_wall(struct relay *r, uint64_t now_ms)
{
    struct timespec wall;
    if (now_ms >= r->wall_ms && clock_gettime(CLOCK_REALTIME, &wall) == 0) {
        r->wall_ms = now_ms + WALL_MS;
        uplinks_wall(&r->uplinks,
                     (int64_t)wall.tv_sec * 1000 + wall.tv_nsec / 1000000,
                     now_ms);
    }
}

/* Reloads keys and certificates after SIGHUP, or when their files change. A
 * half-written file changes again, so the next check repeats the attempt. */
static void check_files(struct relay *r, uint64_t now_ms)
{
    if (reload_asked != 0) {
        reload_asked = 0;
        r->files = hash_files(&r->config);
        reload(r);
        /* Rereads http-token-file; `true`: even if it seems unchanged. */
        http_guard_look(r->guard, true);
        if (r->cluster_tls != NULL) {
            tls_reload(r->cluster_tls);
        }
    }
    if (now_ms < r->check_ms) {
        return;
    }
    r->check_ms = now_ms + CHECK_MS;
    /* These two reread the cluster's certificate and http-token-file, if
     * changed. */
    tls_look(r->cluster_tls);
    http_guard_look(r->guard, false);
    set_wall(r, now_ms);
    uint64_t files = hash_files(&r->config);
    if (files != r->files) {
        r->files = files;
        reload(r);
    }
}

/* --- opening -------------------------------------------------------------- */

static void name_label(struct relay *r)
{
    char who[160];
    (void)snprintf(r->label, sizeof r->label, "%.*s", NAME_BYTES_MAX,
                   r->config.label[0] != 0 ? r->config.label
                                           : r->config.listen);
    (void)snprintf(who, sizeof who, "relay=%s", r->label);
    log_set(who, r->config.level);
}

/* The web folder next to the program, in the build tree or as installed. It
 * must contain the client library: other software may have a folder of that
 * name, with private files. */
static const char *find_web(struct relay *r)
{
    static const char *const folders[] = {"../web", "../share/baton/web"};
    char program[SETTINGS_PATH_BYTES - 32];
    char library[SETTINGS_PATH_BYTES + 16];
    if (r->config.web[0] != 0) {
        return r->config.web;
    }
    ssize_t n = readlink("/proc/self/exe", program, sizeof program - 1);
    program[n > 0 ? n : 0] = 0;
    char *slash = strrchr(program, '/');
    if (slash == NULL) {
        return NULL;
    }
    slash[0] = 0;
    for (size_t i = 0; i < countof(folders); i++) {
        (void)snprintf(r->web, sizeof r->web, "%s/%s", program, folders[i]);
        (void)snprintf(library, sizeof library, "%s/client.js", r->web);
        if (access(library, R_OK) == 0) {
            return r->web;
        }
    }
    return NULL;
}

/* Writes a setting's error. Returns true only in a dry run (--check), which
 * goes on to report all errors. */
static bool complain(const char *name, const char *why, char *error)
{
    (void)snprintf(error, ERROR_BYTES, "%.32s: %.900s", name, why);
    return dry_run_goes_on(name, error);
}

/* Opens the TLS files for the cluster, only to report their errors, changes and
 * expiry. libbaton and the backplane read the files themselves. */
static bool open_cluster_tls(struct relay *r, char *error)
{
    const struct tls_files files = {.ca = r->config.cluster_tls_ca,
                                    .cert_key = r->config.cluster_tls_cert_key,
                                    .key = r->config.cluster_tls_key,
                                    .dials_only = true};
    const char *wrong = NULL;
    char why[TLS_WHY_BYTES];
    if (files.ca[0] == 0 || files.cert_key[0] == 0) {
        return true;
    }
    r->cluster_tls = tls_open(&files, &wrong, why);
    char setting[TLS_SETTING_BYTES];
    tls_setting_of(&files, wrong, "cluster-tls", setting);
    return r->cluster_tls != NULL || complain(setting, why, error);
}

/* Validates the CA files at the start. Otherwise a wrong file would show only
 * when a connection fails. */
static bool check_authorities(const struct relay_config *c, char *error)
{
    const char *const files[][2] = {{"keys-url-ca", c->keys_url_ca},
                                    {"webhook-ca", c->webhook_ca}};
    char why[TLS_WHY_BYTES];
    for (size_t i = 0; i < countof(files); i++) {
        if (files[i][1][0] != 0 && !tls_check_authorities(files[i][1], why) &&
            !complain(files[i][0], why, error)) {
            return false;
        }
    }
    return true;
}

static bool open_guard(struct relay *r, char *error)
{
    const struct http_guard_files files = {.tokens = r->config.http_token_file,
                                           .cert_key = ""};
    struct http_guard_fault fault;
    r->guard = http_guard_open(files, &fault);
    return r->guard != NULL || complain(fault.setting, fault.why, error);
}

static uint64_t random_seed(void)
{
    uint64_t seed = 0;
    if (getrandom(&seed, sizeof seed, 0) != (ssize_t)sizeof seed) {
        seed = client_now_ms() ^ ((uint64_t)getpid() << 32);
    }
    return seed;
}

static uint32_t connections_limit(const struct relay_config *c)
{
    return c->connections_max == 0 ? CONNECTIONS_MAX
                                   : (uint32_t)c->connections_max;
}

/* The limit plus the reserve for other namespaces (relay/common/resource.h). */
static uint32_t connections_max(const struct relay_config *c)
{
    return (uint32_t)share_capacity(
        share_among_namespaces(connections_limit(c)));
}

static bool open_uplinks(struct relay *r, char *error)
{
    const struct uplinks_options o = {
        .config = &r->config,
        .label = r->label,
        .connections_max = connections_max(&r->config),
        .seed = random_seed(),
    };
    if (!uplinks_open(&r->uplinks, &o, error, ERROR_BYTES)) {
        return false;
    }
    r->backend = backend_open(&r->uplinks, error, ERROR_BYTES);
    if (r->backend == NULL) {
        return false;
    }
    r->change_streams = change_streams_open(&r->uplinks, r->backend);
    r->reporters = reporters_open(&r->uplinks, r->backend, r->change_streams);
    return true;
}

/* Lets each new uplink, the connection to one cluster, wake the loop. */
static bool watch_uplinks(struct relay *r)
{
    struct httpd *server = edge_server(r->edge);
    bool good = true;
    while (r->watched_n < r->uplinks.n) {
        const struct uplink *up = &r->uplinks.all[r->watched_n++];
        good = httpd_watch(server, baton_fd(up->baton)) &&
               (up->backplane == NULL ||
                httpd_watch(server, backplane_fd(up->backplane))) &&
               good;
    }
    return good;
}

/* Lets each source of input wake the loop. */
static bool watch_fds(struct relay *r)
{
    struct httpd *server = edge_server(r->edge);
    const int keys_fd = token_source_fd(r->source);
    return (keys_fd < 0 || httpd_watch(server, keys_fd)) &&
           httpd_watch(server, backend_fd(r->backend)) && watch_uplinks(r);
}

static bool open_edge(struct relay *r, char *error)
{
    const struct relay_config *c = &r->config;
    const struct edge_options o = {
        .listen = c->listen,
        .tls_cert = or_null(c->tls_cert),
        .tls_key = or_null(c->tls_key),
        .origins = c->origin,
        .web = find_web(r),
        .demo = or_null(c->demo),
        .forwarded = (uint32_t)c->forwarded,
        .connections_limit = connections_limit(c),
        .connections_max = connections_max(c),
        .connections_wanted = c->connections_max == 0
                                  ? CONNECTIONS_FEW
                                  : (uint32_t)c->connections_max,
        .spare_descriptors = relay_config_upcalls_max(c),
        .connects_per_second = (uint32_t)c->connects_per_second,
        .user_connects_per_second = (uint32_t)c->user_connects_per_second,
        .address_messages_per_second = (uint32_t)c->address_messages_per_second,
        .backend_requests_per_second = (uint32_t)c->backend_requests_per_second,
        .deflate_bytes = (uint32_t)c->deflate_bytes,
        .idle_ms = (uint32_t)c->http_idle_ms,
        .seed = random_seed(),
        .rules = relay_config_rules(c),
        .source = r->source,
        .uplinks = &r->uplinks,
        .backend = r->backend,
        .change_streams = r->change_streams,
        .metrics = &r->metrics,
        .guard = r->guard,
        .open_metrics = c->http_open_metrics != 0,
        .access_log = c->access_log != 0,
    };
    r->edge = edge_open(&o, error, ERROR_BYTES);
    if (r->edge == NULL) {
        return false;
    }
    (void)edge_set_keys(r->edge, token_source_keys(r->source));
    signalled = edge_server(r->edge);
    if (watch_fds(r)) {
        return true;
    }
    (void)snprintf(error, ERROR_BYTES, "out of memory or descriptors");
    return false;
}

static bool read_files(struct relay *r, char *error)
{
    const char *fault = tls_library_fault();
    if (fault != NULL) {
        (void)snprintf(error, ERROR_BYTES, "%s", fault);
        return false;
    }
    return open_keys(r, error) && check_authorities(&r->config, error) &&
           open_cluster_tls(r, error) && open_guard(r, error);
}

/* For a dry run: validates what open_uplinks() and open_edge() would read. */
static bool check_rest(const struct relay_config *c, char *error)
{
    static struct cluster_token token;
    static struct tls_public *certificate;
    char why[ERROR_BYTES];
    const bool has_backplane = !dry_run_refused("backplane") &&
                               !dry_run_refused("mesh-listen") &&
                               !dry_run_refused("advertise");
    return (token_file_open(&token, c->cluster_token_file, why, sizeof why) ||
            complain("cluster-token-file", why, error)) &&
           (!has_backplane || uplinks_check_backplane(c, why, sizeof why) ||
            dry_run_goes_on(NULL, why)) &&
           (c->webhook_secret_file[0] == 0 ||
            webhook_check_secret(c->webhook_secret_file, why, sizeof why) ||
            complain("webhook-secret-file", why, error)) &&
           (c->tls_cert[0] == 0 || c->tls_key[0] == 0 ||
            http_certificate_read(&certificate, c->tls_cert, c->tls_key, why) ||
            dry_run_goes_on(NULL, why)) &&
           (places_check(c->listen, why, sizeof why) ||
            complain("listen", why, error));
}

[[noreturn]] static void end_dry_run(struct relay *r, enum settings_result read,
                                     char *error)
{
    if (read == SETTINGS_WRONG || !read_files(r, error) ||
        !check_rest(&r->config, error)) {
        const bool goes_on = dry_run_goes_on(NULL, error);
        ASSERT(goes_on);
    }
    check_folder("web", r->config.web);
    check_folder("demo", r->config.demo);
    dry_run_end();
}

static bool open_all(struct relay *r, char *error)
{
    if (!read_files(r, error) || !open_uplinks(r, error) ||
        !open_edge(r, error)) {
        return false;
    }
    r->files = hash_files(&r->config);
    r->report = self_report_make(random_seed());
    r->metrics = (struct metrics_from){
        &r->uplinks, r->edge,           r->source,   r->cluster_tls,
        r->backend,  r->change_streams, r->reporters};
    return true;
}

static void log_started(const struct relay *r)
{
    const struct relay_config *c = &r->config;
    const struct backplane *b = r->uplinks.all[CLUSTER_MAP_DEFAULT].backplane;
    check_folder("web", c->web);
    check_folder("demo", c->demo);
    log_write(LOG_INFO,
              "started version=%s address=%s://%s port=%u loop=epoll "
              "backplane=%s mesh_address=%s connections_max=%u build=%s",
              BATON_VERSION, c->tls_cert[0] != 0 ? "wss" : "ws", c->listen,
              httpd_port(edge_server(r->edge)),
              strchr(c->backplane, ':') != NULL ? "redis" : c->backplane,
              b == NULL ? "" : backplane_address(b),
              edge_connections_max(r->edge), version_build());
    uplinks_log_start(&r->uplinks);
}

/* --- the loop ------------------------------------------------------------- */

static void begin_drain(struct relay *r, uint64_t now_ms)
{
    log_write(LOG_INFO, "draining connections=%u window_ms=%llu",
              uplinks_connections(&r->uplinks),
              (unsigned long long)r->config.drain_ms);
    notify_stopping(&r->notify, now_ms + r->config.drain_ms + LINGER_MS +
                                    2 * (uint64_t)CLOSE_MS);
    edge_drain(r->edge);
    uplinks_drain(&r->uplinks, now_ms);
    self_report_stop(&r->report, &r->metrics, now_ms);
    r->drain_until_ms = now_ms + r->config.drain_ms + 1;
    backend_stop(r->backend, r->drain_until_ms);
    reporters_stop(r->reporters);
}

static bool serves_no_backend(const struct relay *r)
{
    return backend_is_idle(r->backend) && reporters_are_idle(r->reporters);
}

/* Sends all clients to other relays. Those that remain are closed at the end of
 * the window or, if there's no other relay, as soon as the backend is idle.
 * Their sessions stay for other relays to take over. drain_until_ms is first
 * the end of the window, and then, with `closes`, the deadline for the close
 * frames. Returns true when the process can exit, which a second signal
 * forces. */
static bool drained(struct relay *r, uint64_t now_ms)
{
    if (stop_asked == 0) {
        return false;
    }
    if (r->drain_until_ms == 0) {
        begin_drain(r, now_ms);
    }
    if (stop_asked > 1 || (edge_is_empty(r->edge) && serves_no_backend(r))) {
        return true;
    }
    if (r->closes) {
        return now_ms >= r->drain_until_ms;
    }
    if (now_ms < r->drain_until_ms &&
        !(uplinks_are_last(&r->uplinks) && serves_no_backend(r))) {
        return false;
    }
    r->closes = true;
    r->drain_until_ms = now_ms + LINGER_MS;
    edge_close_all(r->edge);
    return false;
}

static void notify_if_due(struct relay *r, uint64_t now_ms)
{
    char status[NOTIFY_STATUS_BYTES];
    uint32_t reached_n = 0;
    if (!notify_is_due(&r->notify, now_ms)) {
        return;
    }
    for (uint32_t i = 0; i < r->uplinks.n; i++) {
        const struct uplink *up = &r->uplinks.all[i];
        reached_n += cluster_ready(up->cluster) && !hub_is_stale(up->hub);
    }
    (void)snprintf(status, sizeof status,
                   "connections: %u; clusters reached: %u of %u",
                   uplinks_connections(&r->uplinks), reached_n, r->uplinks.n);
    notify_send(&r->notify, now_ms, status);
}

/* Applies a new cluster map. Returns true if another turn is due at once. */
static bool follow_map(struct relay *r, uint64_t now_ms)
{
    if (stop_asked != 0 || !mapping_turn(&r->mapping, &r->uplinks, now_ms)) {
        return false;
    }
    if (!watch_uplinks(r)) {
        log_write(LOG_ERROR, "cluster_not_opened why=\"out of memory\" "
                             "action=\"restart this relay\"");
    }
    /* A new uplink's hub needs the wall clock at once. */
    r->wall_ms = 0;
    set_wall(r, now_ms);
    edge_close_moved(r->edge);
    return true;
}

/* Each module returns when it next needs a turn; the loop sleeps until then. */
static void loop(struct relay *r)
{
    uint64_t next_ms = 0;
    notify_open(&r->notify);
    for (;;) {
        uint64_t now = client_now_ms();
        const struct slice slice = edge_wait(
            r->edge, next_ms > now ? min_u64(next_ms - now, CHECK_MS) : 0);
        now = slice.now_ms;
        while (token_source_turn(r->source, now)) {
            use_keys(r);
        }
        next_ms = uplinks_turn(&r->uplinks, slice);
        next_ms = follow_map(r, now) ? 0 : next_ms;
        edge_revoke_turn(r->edge, now);
        next_ms = min_u64(next_ms, backend_turn(r->backend, now));
        next_ms = min_u64(next_ms, change_streams_turn(r->change_streams, now));
        next_ms = min_u64(next_ms, reporters_turn(r->reporters, now));
        edge_flush(r->edge);
        next_ms = backend_has_work(r->backend) ? 0 : next_ms;
        next_ms = min_u64(next_ms, edge_stream_turn(r->edge, now));
        check_files(r, now);
        next_ms =
            min_u64(next_ms, self_report_turn(&r->report, &r->metrics, now));
        if (stop_asked != 0 && r->drain_until_ms == 0) {
            next_ms = 0; /* the next turn answers the requests that wait */
        }
        const bool done = drained(r, now);
        notify_if_due(r, now);
        if (done) {
            return;
        }
        next_ms = min_u64(next_ms, notify_deadline_ms(&r->notify));
    }
}

static void end(struct relay *r, int code)
{
    signalled = NULL;
    const char *sessions = uplinks_leave(&r->uplinks, CLOSE_MS);
    tls_close(r->cluster_tls);
    log_write(code == 0 ? LOG_INFO : LOG_ERROR, "stopped code=%d sessions=%s",
              code, sessions);
    log_flush(CLOSE_MS);
    /* NNG 1.5.2's own shutdown can hang. */
    _exit(code);
}

/* Gives each thread a stack of 2 MiB, as glibc does without `ulimit -s`. NNG
 * alone starts a dozen threads or more, and a limit on the process' data counts
 * their whole stacks: 8 MiB each on most systems. */
static void limit_stacks(void)
{
    pthread_attr_t attributes;
    (void)pthread_attr_init(&attributes);
    (void)pthread_attr_setstacksize(&attributes, 2u << 20);
    (void)pthread_setattr_default_np(&attributes);
    (void)pthread_attr_destroy(&attributes);
}

int main(int argc, char **argv)
{
    static struct relay r;
    struct settings_source source = {argc, argv, environ};
    char error[ERROR_BYTES] = "";
    process_use_start();
    limit_stacks();
    dry_run_take_flag(&source);
    enum settings_result read =
        relay_config_read(&r.config, &source, error, sizeof error);
    if (read == SETTINGS_DONE) {
        return 0;
    }
    if (dry_run_is_on()) {
        end_dry_run(&r, read, error);
    }
    if (read == SETTINGS_WRONG) {
        char shown[ERROR_BYTES];
        utf8_show(codec_text(error), shown, sizeof shown);
        (void)fprintf(stderr, "baton-relay: %s\n", shown);
        return 2;
    }
    name_label(&r);
    signals_catch(on_signal);
    descriptors_reserve(edge_descriptors(connections_max(&r.config)) +
                        relay_config_upcalls_max(&r.config));
    if (!open_all(&r, error)) {
        log_write(LOG_ERROR, "not_started why=\"%s\"", error);
        end(&r, 1);
    }
    log_started(&r);
    /* From here on, a thread writes the log, so that it can't block the
     * loop. */
    log_start();
    loop(&r);
    backend_log_lost(r.backend);
    end(&r, 0);
}
