/* batond_main.c - the process of a node: settings, signals, and the loop around
 * node.h. */
#include <malloc.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "domain/generation.h"
#include "domain/member_list.h"
#include "host/descriptors.h"
#include "host/disk_space.h"
#include "host/notify.h"
#include "host/process_use.h"
#include "host/settings/dry_run.h"
#include "host/signals.h"
#include "host/system_clock.h"
#include "host/version.h"
#include "node/backup/backup.h"
#include "node/daemon/config.h"
#include "node/daemon/http_server.h"
#include "node/daemon/joined_file.h"
#include "node/daemon/sizing.h"
#include "node/recovery/recovery.h"
#include "proto/codec.h"
#include "transport/hello.h"
#include "transport/http/http_guard.h"
#include "transport/stream/net.h"
#include "transport/stream/places.h"
#include "transport/stream/pulse.h"
#include "util/text/utf8.h"

extern char **environ;

#define WAIT_MS_MAX 100u
#define SHRINK_MS   10000u
#define FREE_MS     1000u
#define CLOSE_MS    300u
#define STOP_MS     10000u
#define ERROR_BYTES 2048u
/* An older release can start only if the journal was emptied. */
#define CLOSE_HELD_MS 8000u
/* For peers, the admin socket, HTTP and files. */
#define OTHER_DESCRIPTORS 512u

static volatile sig_atomic_t stop_asked;
static volatile sig_atomic_t reload_asked;
static struct transport *volatile wake_transport;

static void on_signal(int number)
{
    if (number == SIGHUP) {
        reload_asked = 1;
    } else {
        stop_asked = 1;
    }
    struct transport *t = wake_transport;
    if (t != NULL) {
        transport_wake(t);
    }
}

/* Called on the store's thread when it has results. */
static void on_store(void *arg)
{
    struct transport *const *t = arg;
    struct transport *now = __atomic_load_n(t, __ATOMIC_ACQUIRE);
    if (now != NULL) {
        transport_wake(now);
    }
}

struct batond {
    struct config config;
    char *pairs[SETTINGS_MAX]; /* the settings in force */
    size_t pairs_n;
    struct sizing sizing;
    uint64_t shrink_ms;
    uint64_t looking_since_us; /* 0: no answer is due */
    struct store *store;
    struct store_boot boot;
    struct transport *transport;
    struct http_server http;
    struct node *node;
    struct disk_space disk_space;
    struct backup_thread backup;
    struct joined_file joined;
    struct notify notify;
    struct hello_secret secret;
    struct hello_secret secret_0_1;
    struct hello_secret other_secret;
};

static int fail(const struct batond *b, const char *what, const char *why)
{
    log_write(LOG_ERROR,
              "start_failed part=%s cluster=%s cluster_id=%llu reason=\"%s\"",
              what, b->config.cluster, (unsigned long long)b->config.cluster_id,
              why);
    return 1;
}

/* --- opening -------------------------------------------------------------- */

/* Reports a valid setting that can't be used. Returns false, unless a dry run
 * goes on. */
static bool complain(const struct batond *b, const char *name, const char *why,
                     char error[ERROR_BYTES])
{
    char named[SETTINGS_NAMED_BYTES];
    config_where(&b->config, name, named);
    (void)snprintf(error, ERROR_BYTES, "%s: %s", named, why);
    return dry_run_goes_on(name, error);
}

static bool read_secret(const struct batond *b, const char *name,
                        const char *path, struct hello_secret *out,
                        char error[ERROR_BYTES])
{
    char why[CONFIG_PATH_BYTES + 128];
    return path[0] == 0 || hello_read_secret(path, out, why, sizeof why) ||
           complain(b, name, why, error);
}

static bool read_secrets(struct batond *b, char error[ERROR_BYTES])
{
    const struct config *c = &b->config;
    if (c->secret_file[0] != 0) {
        b->secret_0_1 = hello_read_secret_0_1(c->secret_file);
    }
    return read_secret(b, "secret-file", c->secret_file, &b->secret, error) &&
           read_secret(b, "other-secret-file", c->other_secret_file,
                       &b->other_secret, error);
}

/* Checks the certificates here, where the setting is known. The transport can't
 * name it. */
static bool check_tls(const struct batond *b, char error[ERROR_BYTES])
{
    const struct config *c = &b->config;
    const struct tls_files files = {.ca = c->tls_ca,
                                    .cert_key = c->tls_cert_key,
                                    .key = c->tls_key,
                                    .to_nodes = true};
    const char *wrong = NULL;
    char why[TLS_WHY_BYTES];
    if (c->tls_ca[0] == 0 || c->tls_cert_key[0] == 0) {
        return true;
    }
    struct tls_identity *t = tls_open(&files, &wrong, why);
    if (t == NULL) {
        char setting[TLS_SETTING_BYTES];
        tls_setting_of(&files, wrong, "tls", setting);
        return complain(b, setting, why, error);
    }
    tls_close(t);
    return true;
}

/* The store has only the first key's data now, whatever it had before. */
static void log_data_key(const struct batond *b)
{
    const struct data_keys *keys = &b->config.data_keys;
    char key[DATA_KEY_NAME_BYTES];
    char before[DATA_KEY_NAME_BYTES];
    char others[DATA_KEYS_MAX * DATA_KEY_NAME_BYTES];
    (void)data_key_name(b->boot.key, key);
    if (b->boot.key_before != b->boot.key) {
        log_write(LOG_WARN, "data_converted from=%s to=%s",
                  data_key_name(b->boot.key_before, before), key);
    }
    if (keys->n > 0) {
        data_keys_names(keys, 1, others);
        log_write(LOG_INFO, "data_key key=%s unused=\"%s\"", key, others);
    }
}

static bool open_store(struct batond *b, char *error, size_t error_bytes)
{
    const struct config *c = &b->config;
    if (!recovery_check_start(&b->config, error, error_bytes)) {
        return false;
    }
    struct store_options options = {
        .dir = c->data,
        .cluster = c->cluster_id,
        .node = (raft_id)c->id,
        .keys = dry_run_refused("data-key-file") ? NULL : &c->data_keys,
        .map_bytes = c->map_mb << 20,
        .map_bytes_wanted_max = b->sizing.database_bytes_max,
        .reserve_bytes = c->reserve_mb << 20,
        .rows_percent = (uint32_t)c->capacity_percent,
        .warm_bytes = STORE_WARM_BYTES,
        .writer_yields = true,
        .queue_bytes_max = c->queue_mb << 20,
        .promise_ms = c->election_ms,
        .create = true,
        .wake = on_store,
        .wake_arg = &b->transport,
    };
    if (dry_run_is_on()) {
        return c->data[0] == 0 || store_check(&options, error, error_bytes);
    }
    b->store = store_open(&options, &b->boot, error, error_bytes);
    if (b->store != NULL) {
        log_data_key(b);
    }
    return b->store != NULL;
}

static uint64_t random_seed(void)
{
    uint64_t seed = 0;
    if (getrandom(&seed, sizeof seed, 0) != (ssize_t)sizeof seed) {
        seed = system_clock_ms(CLOCK_REALTIME) ^ ((uint64_t)getpid() << 32);
    }
    return seed;
}

static void host_metrics(void *arg, struct exposition *x)
{
    struct batond *b = arg;
    process_use_metrics(x);
    disk_space_metrics(&b->disk_space, x);
}

static void host_checkup(void *arg, Pb__Checkup *out)
{
    struct batond *b = arg;
    const struct disk_answer disk = disk_space_last(&b->disk_space);
    out->disk_free_bytes = disk.free_bytes;
    out->disk_size_bytes = disk.size_bytes;
    out->file_system = disk.file_system;
    out->space_ms = disk.age_ms;
    const struct tls_end http =
        tls_public_end(*http_guard_certificate(b->http.guard));
    out->http_certificate_begins_ms = http.from_s * 1000;
    out->http_certificate_ends_ms = http.at_s * 1000;
    out->memory_bytes = process_use_memory();
    out->memory_limit_bytes = process_use_memory_limit();
    out->settings = b->pairs;
    out->n_settings = b->pairs_n;
}

static bool open_node(struct batond *b, char *error, size_t error_bytes)
{
    const struct config *c = &b->config;
    struct node_options o;
    node_options_default(&o);
    o.has_secret = b->secret.n > 0;
    o.first = c->first;
    if (b->boot.key != DATA_KEY_NONE) {
        (void)data_key_name(b->boot.key, o.data_key);
    }
    o.id = (raft_id)c->id;
    o.cluster = c->cluster_id;
    o.floor = generation_floor(c->generation);
    (void)snprintf(o.version, sizeof o.version, "%s", BATON_VERSION);
    (void)snprintf(o.cluster_name, sizeof o.cluster_name, "%.*s",
                   NAME_BYTES_MAX, c->cluster);
    o.http_guarded = c->http_token_file[0] != 0;
    o.metrics_open = c->http_open_metrics != 0;
    o.commands_held = c->commands_held;
    o.registry_limits.capacity_percent = (uint32_t)c->capacity_percent;
    o.registry_bytes_max = b->sizing.registry_bytes_max;
    o.database_bytes_max = b->sizing.database_bytes_max;
    o.election_ms = c->election_ms;
    o.heartbeat_ms = c->heartbeat_ms;
    o.clock_drift_ppm = (uint32_t)c->clock_drift_ppm;
    o.seed = random_seed();
    o.bootstrap_random = random_seed() | 1;
    memcpy(o.members, c->members, sizeof o.members);
    o.members_n = c->members_n;
    o.join = c->join != 0;
    o.leader_priority = (uint32_t)c->leader_priority;
    o.backup_every_ms = c->backup_every_ms;
    o.backup_keep = (uint32_t)c->backup_keep;
    o.lease_reads = c->lease_reads != 0;
    o.checkpoint_entries = (uint32_t)c->checkpoint_entries;
    o.log_keep_entries = (uint32_t)c->log_keep_entries;
    o.events_keep_n = c->events_keep;
    o.events_keep_ms = c->events_keep_hours * 3600u * 1000u;
    o.entries_bytes = (size_t)(c->entries_mb << 20);
    o.events_bytes = (size_t)(c->events_mb << 20);
    o.pending_max = (uint32_t)c->pending_max;
    o.bulk_entries = (uint32_t)c->bulk_entries;
    o.reads_max = (uint32_t)c->pending_max;
    o.watches_max = (uint32_t)c->watches_max;
    o.watches_per_connection_max = (uint32_t)c->watches_per_connection_max;
    o.log = log_line;
    o.host_metrics = host_metrics;
    o.host_checkup = host_checkup;
    o.host_metrics_arg = b;
    b->pairs_n = config_pairs(c, b->pairs);
    o.log_level = (int)c->level;
    struct node_start start = {b->store, &b->boot,
                               system_clock_ms(CLOCK_BOOTTIME)};
    b->node = node_open(&o, &start, error, error_bytes);
    return b->node != NULL;
}

static bool open_transport(struct batond *b, char *error, size_t error_bytes)
{
    const struct config *c = &b->config;
    const struct node_member *self = config_self(c);
    struct config_listen peer = config_listen(c, CONFIG_PEER);
    struct config_listen client = config_listen(c, CONFIG_CLIENT);
    char named[TRANSPORT_LISTENERS][SETTINGS_NAMED_BYTES];
    config_where(c, peer.setting, named[TRANSPORT_LISTEN_PEER]);
    config_where(c, client.setting, named[TRANSPORT_LISTEN_CLIENT]);
    config_where(c, "admin", named[TRANSPORT_LISTEN_ADMIN]);
    struct transport_options o = {
        .node = (uint32_t)c->id,
        .settings = node_settings(b->node),
        .cluster = c->cluster_id,
        .incarnation = b->boot.incarnation,
        .boot = b->boot.boot,
        .lineage = node_lineage(b->node),
        .commands = node_commands_offered(b->node),
        .peer_listen = peer.address,
        .client_listen = client.address,
        .client_advertise = self->client,
        .http_advertise = self->http,
        .admin_path = c->admin,
        .listen_names =
            {
                [TRANSPORT_LISTEN_PEER] = named[TRANSPORT_LISTEN_PEER],
                [TRANSPORT_LISTEN_CLIENT] = named[TRANSPORT_LISTEN_CLIENT],
                [TRANSPORT_LISTEN_ADMIN] = named[TRANSPORT_LISTEN_ADMIN],
            },
        .secret = b->secret.n > 0 ? (const char *)b->secret.bytes : NULL,
        .secret_bytes = b->secret.n,
        .secret_0_1 = {b->secret_0_1.bytes, b->secret_0_1.n},
        .other_secret = {b->other_secret.bytes, b->other_secret.n},
        .tls_ca_file = c->tls_ca[0] != 0 ? c->tls_ca : NULL,
        .tls_cert_key_file = c->tls_cert_key[0] != 0 ? c->tls_cert_key : NULL,
        .tls_key_file = c->tls_key,
        .connections_max = (uint32_t)c->connections_max,
        .peer_queue_bytes = c->peer_queue_mb << 20,
        .client_queue_bytes = c->client_queue_mb << 20,
        .clients_queue_bytes = c->output_queue_mb << 20,
        .hello_ms = 5000,
        .answer_ms = pulse_limit_ms(c->election_ms),
        .log = log_line,
    };
    struct transport *t = transport_open(&o, error, error_bytes);
    __atomic_store_n(&b->transport, t, __ATOMIC_RELEASE);
    wake_transport = t;
    if (t == NULL) {
        return false;
    }
    node_set_transport(b->node, t, system_clock_ms(CLOCK_BOOTTIME));
    return http_server_open(&b->http, c, t, error, error_bytes);
}

/* LMDB trusts its pages and may crash on a damaged one before the store can
 * report it. While the data is being opened and no other code runs, a crash has
 * no other explanation. */
static void on_damage(int number)
{
    static const char text[] =
        "batond: the data directory is damaged: the database in it can't be "
        "read; move the directory away, start the node, and run baton member "
        "replace\n";
    (void)number;
    ssize_t n = write(STDERR_FILENO, text, sizeof text - 1);
    _exit(n > 0 ? 1 : 2);
}

static void watch_for_damage(bool on)
{
    static const int numbers[] = {SIGSEGV, SIGBUS, SIGABRT};
    struct sigaction action;
    memset(&action, 0, sizeof action);
    (void)sigemptyset(&action.sa_mask);
    action.sa_handler = on ? on_damage : SIG_DFL;
    for (size_t i = 0; i < countof(numbers); i++) {
        (void)sigaction(numbers[i], &action, NULL);
    }
}

static int open_data(struct batond *b)
{
    char error[ERROR_BYTES] = "";
    watch_for_damage(true);
    bool ok =
        open_store(b, error, sizeof error) && open_node(b, error, sizeof error);
    watch_for_damage(false);
    return ok ? 0 : fail(b, "data", error);
}

static int open_all(struct batond *b)
{
    char error[ERROR_BYTES] = "";
    if (open_data(b) != 0) {
        return 1;
    }
    if (!disk_space_start(&b->disk_space, b->config.data)) {
        return fail(b, "data",
                    "no thread can be started: raise the limit for tasks or "
                    "address space");
    }
    if (!open_transport(b, error, sizeof error)) {
        return fail(b, "listen", error);
    }
    backup_start(&b->backup, &b->config);
    joined_file_start(&b->joined, &b->config, &b->boot);
    return 0;
}

/* The dry run's part of open_all(). */
static void judge_all(struct batond *b)
{
    const struct config *c = &b->config;
    char why[ERROR_BYTES] = "";
    char error[ERROR_BYTES];
    if (!dry_run_refused("id") && !dry_run_refused("cluster") &&
        !open_store(b, why, sizeof why)) {
        (void)complain(b, "data", why, error);
    }
    for (enum config_listener i = CONFIG_PEER; i <= CONFIG_HTTP; i++) {
        const struct config_listen l = config_listen(c, i);
        if (l.address[0] != 0 && !places_check(l.address, why, sizeof why)) {
            (void)complain(b, l.setting, why, error);
        }
    }
    if (c->backup_dir[0] != 0 && access(c->backup_dir, W_OK | X_OK) != 0) {
        log_write(LOG_WARN,
                  "backup_dir_unusable path=\"%s\" action=\"create it, and let "
                  "the node write there; until then, only backups fail\"",
                  c->backup_dir);
    }
    if (!dry_run_refused("data") &&
        !net_check_path(c->admin, c->data, why, sizeof why)) {
        (void)complain(b, "admin", why, error);
    }
}

/* --- the loop ------------------------------------------------------------- */

static int wait_ms(const struct batond *b, uint64_t now)
{
    uint64_t at = turn_deadline_ms(b->node);
    if (at <= now) {
        return 0;
    }
    return (int)min_u64(at - now, WAIT_MS_MAX);
}

static void one_turn(struct batond *b)
{
    struct transport_input input;
    struct store_event event;
    struct member_list members;
    uint32_t level = 0;
    /* Deadlines are promises about real time, so a suspend must count. */
    turn_begin(b->node, system_clock_ms(CLOCK_BOOTTIME),
               system_clock_ms(CLOCK_REALTIME));
    while (store_next(b->store, &event)) {
        turn_store(b->node, &event);
    }
    bool space = turn_has_space(b->node);
    transport_clients_pause(b->transport, !space);
    transport_set_mapped(b->transport, node_is_mapped(b->node));
    transport_set_bootstrap(b->transport, node_bootstrap(b->node));
    node_list_members(b->node, &members);
    transport_set_members(b->transport, &members);
    while (turn_takes_more(b->node) && transport_next(b->transport, &input)) {
        if (!input.with_last) {
            turn_clock(b->node, system_clock_ms(CLOCK_BOOTTIME));
        }
        turn_input(b->node, &input);
    }
    turn_end(b->node);
    if (node_log_level(b->node, &level)) {
        log_set_level((enum log_level)level);
    }
}

/* If an answer is due very soon, polls for a while instead of sleeping: waking
 * an idle processor takes longer than most answers. Yields to other
 * processes. */
static int wait_or_look_ms(struct batond *b, uint64_t now_us)
{
    int ms = wait_ms(b, system_clock_ms(CLOCK_BOOTTIME));
    if (!node_expects_soon(b->node)) {
        b->looking_since_us = 0;
        return ms;
    }
    if (b->looking_since_us == 0) {
        b->looking_since_us = now_us;
    }
    if (now_us >= b->looking_since_us + b->config.spin_us) {
        return ms;
    }
    (void)sched_yield();
    return 0;
}

/* Handles SIGHUP. Only files can change while the node runs. Log rotation needs
 * no signal, since the log goes to stderr. */
static void reload(struct batond *b)
{
    struct tls_identity *tls = transport_tls(b->transport);
    http_server_look(&b->http, true);
    if (tls != NULL) {
        tls_reload(tls);
    } else if (b->config.http_token_file[0] == 0 &&
               b->config.http_tls_cert_key[0] == 0) {
        log_write(LOG_WARN, "not_reloaded why=\"a reload reads only TLS files, "
                            "and this node has none\" action=\"for any other "
                            "setting, restart it\"");
    }
}

/* A peak leaves memory behind, such as the queue for a peer that was cut off.
 * The C library keeps freed memory until it is told otherwise. Much of it goes
 * in steps: that takes the loop's time, and a virtual machine that hands the
 * pages to its host may stop its disk meanwhile. */
static void shrink_if_due(struct batond *b)
{
    const uint64_t now_ms = system_clock_ms(CLOCK_MONOTONIC_COARSE);
    if (now_ms >= b->shrink_ms) {
        node_shrink(b->node);
        const bool more = transport_shrink(b->transport);
        b->shrink_ms = now_ms + (more ? FREE_MS : SHRINK_MS);
        (void)malloc_trim(0);
    }
}

static void notify_if_due(struct batond *b)
{
    const uint64_t now_ms = system_clock_ms(CLOCK_MONOTONIC_COARSE);
    if (stop_asked) {
        notify_stopping(&b->notify, now_ms + STOP_MS);
    }
    if (!notify_is_due(&b->notify, now_ms)) {
        return;
    }
    const struct raft *r = node_raft(b->node);
    char status[NOTIFY_STATUS_BYTES] =
        "no Raft leader is known; see baton status";
    if (raft_leader(r) != 0) {
        (void)snprintf(status, sizeof status,
                       "node %u leads term %llu; this is node %u",
                       raft_leader(r), (unsigned long long)raft_term_now(r),
                       (uint32_t)b->config.id);
    }
    notify_send(&b->notify, now_ms, status);
}

static int loop(struct batond *b)
{
    notify_open(&b->notify);
    for (;;) {
        transport_wait(b->transport,
                       wait_or_look_ms(b, system_clock_us(CLOCK_MONOTONIC)));
        one_turn(b);
        if (node_fatal(b->node) != NULL) {
            log_write(LOG_ERROR, "fatal reason=\"%s\"", node_fatal(b->node));
            return 1;
        }
        if (stop_asked) {
            node_stop(b->node);
        }
        if (reload_asked) {
            reload_asked = 0;
            reload(b);
        }
        tls_look(transport_tls(b->transport));
        http_server_look(&b->http, false);
        backup_look(&b->backup, b->node);
        joined_file_look(&b->joined, b->node);
        shrink_if_due(b);
        notify_if_due(b);
        if (node_stopped(b->node)) {
            return 0;
        }
    }
}

/* NNG 1.5.2's own shutdown can hang. So close and flush everything of ours,
 * then end the process at once. */
static void end(struct batond *b, int code)
{
    wake_transport = NULL;
    http_server_close(&b->http);
    /* The store first, because its thread wakes the transport. */
    const uint32_t close_ms =
        b->config.commands_held != 0 ? CLOSE_HELD_MS : CLOSE_MS;
    bool flushed =
        b->store == NULL || store_close(b->store, code == 0 ? close_ms : 50);
    if (!flushed && code == 0) {
        log_write(LOG_WARN, "store_not_flushed reason=\"the disk didn't "
                            "answer in time; nothing acknowledged is lost\"");
    }
    if (b->transport != NULL) {
        transport_close(b->transport, code == 0 ? CLOSE_MS : 0);
    }
    log_write(code == 0 ? LOG_INFO : LOG_ERROR, "stopped code=%d", code);
    log_flush(CLOSE_MS);
    _exit(code);
}

int main(int argc, char **argv)
{
    static struct batond batond;
    struct settings_source source = {argc, argv, environ};
    char error[ERROR_BYTES];
    /* malloc_trim() leaves the end of other threads' heaps. They rarely
     * allocate, so all can share one. */
    (void)mallopt(M_ARENA_MAX, 1);
    process_use_start();
    if (argc > 1 && recovery_is_verb(argv[1])) {
        return recovery_run(&source);
    }
    dry_run_take_flag(&source);
    enum settings_result read =
        config_read(&batond.config, &source, error, sizeof error);
    if (read == SETTINGS_DONE) {
        return 0;
    }
    if (read == SETTINGS_WRONG || !read_secrets(&batond, error) ||
        !check_tls(&batond, error) ||
        !http_server_read(&batond.http, &batond.config, error, sizeof error)) {
        char shown[ERROR_BYTES];
        if (dry_run_goes_on(NULL, error)) {
            dry_run_end();
        }
        utf8_show(codec_text(error), shown, sizeof shown);
        (void)fprintf(stderr, "batond: %s\n", shown);
        (void)fflush(stderr);
        _exit(2); /* NNG may be running: see end() */
    }
    char who[32];
    (void)snprintf(who, sizeof who, "node=%u", (uint32_t)batond.config.id);
    log_set(who, batond.config.level);
    batond.sizing = sizing_fit(&batond.config, sizing_limits());
    if (dry_run_is_on()) {
        judge_all(&batond);
        dry_run_end();
    }
    signals_catch(on_signal);
    descriptors_reserve(batond.config.connections_max + OTHER_DESCRIPTORS);
    int code = open_all(&batond);
    if (code == 0) {
        log_write(
            LOG_INFO,
            "started version=%s cluster=%s data=%s incarnation=%016llx "
            "start=%llu log_first=%llu log_last=%llu checkpoint=%llu build=%s",
            BATON_VERSION, batond.config.cluster, batond.config.data,
            (unsigned long long)batond.boot.incarnation,
            (unsigned long long)batond.boot.boot,
            (unsigned long long)batond.boot.first,
            (unsigned long long)batond.boot.last.index,
            (unsigned long long)batond.boot.checkpoint.index, version_build());
        log_write(LOG_INFO,
                  "sized memory_mb=%llu registry_mb=%llu capacity_percent=%u",
                  (unsigned long long)(batond.sizing.memory_bytes >> 20),
                  (unsigned long long)(batond.sizing.registry_bytes_max >> 20),
                  (uint32_t)batond.config.capacity_percent);
        log_start();
        code = loop(&batond);
    }
    end(&batond, code);
}
