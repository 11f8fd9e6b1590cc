#include <errno.h>
#include <libgen.h>
#include <openssl/crypto.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "domain/access.h"
#include "domain/canon.h"
#include "host/settings/dry_run.h"
#include "node/daemon/config_inner.h"
#include "proto/codec.h"
#include "util/text/address.h"
#include "util/text/digits.h"
#include "util/text/span.h"

#define ADMIN_NAME          "/admin.sock"
#define DAY_MS              86400000ull
#define BACKUP_EVERY_MIN_MS 100u

struct checking {
    struct config *c;
    char *error;
    size_t error_bytes;
};

void config_where(const struct config *c, const char *name,
                  char out[SETTINGS_NAMED_BYTES])
{
    settings_named(&config_settings, c->where, name, out);
}

/* Returns false, unless a dry run goes on. */
static bool complain(const struct checking *k, const char *name,
                     const char *format, ...)
    __attribute__((format(printf, 3, 4)));
static bool complain(const struct checking *k, const char *name,
                     const char *format, ...)
{
    char named[SETTINGS_NAMED_BYTES];
    char what[512];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(what, sizeof what, format, args);
    va_end(args);
    config_where(k->c, name, named);
    (void)snprintf(k->error, k->error_bytes, "%s: %s", named, what);
    return dry_run_goes_on(name, k->error);
}

bool config_is_given(const struct config *c, const char *name)
{
    const struct setting *s = settings_find(&config_settings, name);
    ASSERT(s != NULL);
    return c->where[s - config_settings.table][0] != 0;
}

size_t config_pairs(const struct config *c, char *out[SETTINGS_MAX])
{
    for (size_t i = 0; i < config_settings.table_n; i++) {
        out[i] = settings_pair(&config_settings.table[i], c);
    }
    return config_settings.table_n;
}

/* --- lists of addresses --------------------------------------------------- */

struct address_list {
    const char *name;
    size_t from; /* offset in struct config */
    size_t to;   /* offset in struct node_member */
    const char *listen_name;
    size_t listen_from; /* offset in struct config */
};

/* The first list defines the members. */
static const struct address_list lists[] = {
    [CONFIG_PEER] = {"peers", offsetof(struct config, peers),
                     offsetof(struct node_member, peer), "listen-peer",
                     offsetof(struct config, listen_peer)},
    [CONFIG_CLIENT] = {"clients", offsetof(struct config, clients),
                       offsetof(struct node_member, client), "listen-client",
                       offsetof(struct config, listen_client)},
    [CONFIG_HTTP] = {"http", offsetof(struct config, http),
                     offsetof(struct node_member, http), "listen-http",
                     offsetof(struct config, listen_http)},
};

static char *address_in(struct node_member *m, const struct address_list *list)
{
    return (char *)m + list->to;
}

static struct node_member *find_member(struct config *c, uint64_t id)
{
    for (uint32_t i = 0; i < c->members_n; i++) {
        if (c->members[i].id == id) {
            return &c->members[i];
        }
    }
    return NULL;
}

const struct node_member *config_self(const struct config *c)
{
    /* The result is only read. */
    return find_member((struct config *)(uintptr_t)c, c->id);
}

/* Reads one ID=HOST:PORT of a list. */
static bool take_address(const struct checking *k,
                         const struct address_list *list, char *part)
{
    char id_text[16];
    uint64_t id = 0;
    char *equals = strchr(part, '=');
    (void)snprintf(id_text, sizeof id_text, "%.*s",
                   equals == NULL ? 0 : (int)(equals - part), part);
    if (equals != NULL) {
        address_trim(equals + 1);
    }
    if (equals == NULL || equals - part >= (ptrdiff_t)sizeof id_text ||
        !decimal_read(id_text, NODE_MAX, &id) || id == 0 ||
        !address_ok(equals + 1, false) ||
        strlen(equals + 1) >= NODE_ADDRESS_BYTES) {
        return complain(k, list->name,
                        "expected ID=HOST:PORT,... with IDs from 1 to %u, got "
                        "\"%.200s\"",
                        NODE_MAX, part);
    }
    struct node_member *m = find_member(k->c, id);
    if (m != NULL && address_in(m, list)[0] != 0) {
        return complain(k, list->name, "names node %s twice", id_text);
    }
    if (m == NULL && list != &lists[CONFIG_PEER]) {
        return dry_run_refused("peers") ||
               complain(k, list->name,
                        "names node %s, which `peers` doesn't name", id_text);
    }
    if (m == NULL && k->c->members_n == RAFT_NODES_MAX) {
        return complain(k, list->name, "expected at most %d nodes, got more",
                        RAFT_NODES_MAX);
    }
    if (m == NULL) {
        m = &k->c->members[k->c->members_n++];
        m->id = (raft_id)id;
    }
    memcpy(address_in(m, list), equals + 1, strlen(equals + 1) + 1);
    return true;
}

static bool take_addresses(const struct checking *k,
                           const struct address_list *list)
{
    char copy[CONFIG_LIST_BYTES];
    char *rest = NULL;
    const char *text = (const char *)k->c + list->from;
    memcpy(copy, text, strlen(text) + 1);
    for (char *part = strtok_r(copy, ",", &rest); part != NULL;
         part = strtok_r(NULL, ",", &rest)) {
        if (!take_address(k, list, part)) {
            return false;
        }
    }
    return true;
}

/* Checks that no address is used twice. */
static bool check_different(const struct checking *k)
{
    uint32_t members_n = k->c->members_n;
    for (uint32_t i = 0; i < countof(lists) * members_n; i++) {
        const struct address_list *list = &lists[i / members_n];
        struct node_member *m = &k->c->members[i % members_n];
        const char *address = address_in(m, list);
        for (uint32_t j = 0; j < i && address[0] != 0; j++) {
            const struct address_list *other_list = &lists[j / members_n];
            struct node_member *other = &k->c->members[j % members_n];
            if (strcasecmp(address, address_in(other, other_list)) != 0) {
                continue;
            }
            if (list == other_list) {
                return complain(k, list->name,
                                "nodes %u and %u have the same address, %s",
                                other->id, m->id, address);
            }
            return complain(k, list->name,
                            "node %u has the address that node %u has in "
                            "`%s`, %s",
                            m->id, other->id, other_list->name, address);
        }
    }
    return true;
}

/* --- where to listen ------------------------------------------------------ */

struct config_listen config_listen(const struct config *c,
                                   enum config_listener which)
{
    const struct address_list *list = &lists[which];
    const char *own = (const char *)c + list->listen_from;
    if (own[0] != 0) {
        return (struct config_listen){list->listen_name, own};
    }
    const struct node_member *self = config_self(c);
    ASSERT(self != NULL || dry_run_is_on());
    return (struct config_listen){
        list->name, self == NULL ? "" : (const char *)self + list->to};
}

static bool check_listening(const struct checking *k)
{
    for (size_t i = 0; i < countof(lists); i++) {
        char *own = (char *)k->c + lists[i].listen_from;
        if (own[0] == 0) {
            continue;
        }
        address_trim(own);
        if (!address_ok(own, true) &&
            !complain(k, lists[i].listen_name, "expected HOST:PORT, got \"%s\"",
                      own)) {
            return false;
        }
        for (size_t j = 0; j < countof(lists); j++) {
            struct config_listen other =
                config_listen(k->c, (enum config_listener)j);
            if (j != i && strcasecmp(own, other.address) == 0 &&
                !complain(k, lists[i].listen_name, "has the address of %s, %s",
                          other.setting, own)) {
                return false;
            }
        }
    }
    return true;
}

/* --- the cluster's name --------------------------------------------------- */

/* A number derived from their names distinguishes clusters. */
static uint64_t cluster_id_of(const char *name)
{
    return XXH3_64bits(name, strlen(name));
}

uint64_t config_name_id(const struct config *c)
{
    return cluster_id_of(c->cluster);
}

void config_set_generation(struct config *c, uint64_t generation)
{
    c->generation = generation;
    c->cluster_id = config_name_id(c) + generation;
    /* Empty nodes would found it again, with epochs from 1. */
    c->join = c->join != 0 || generation != 0;
}

/* A cluster's name may contain characters that other names can't. */
void config_name_cluster(struct config *c)
{
    uint8_t buffer[CONFIG_PATH_BYTES];
    struct canon_fault fault;
    const struct bytes form =
        canon_text(codec_text(c->cluster),
                   (struct canon_buffer){buffer, sizeof buffer}, &fault);
    memcpy(c->cluster_given, c->cluster, sizeof c->cluster_given);
    if (form.n > 0) {
        memmove(c->cluster, form.data, form.n);
        c->cluster[form.n] = '\0';
    }
    config_set_generation(c, c->generation);
}

/* Version 0.1.0 kept quotes, separators, spaces and invisible characters as
 * part of the name. */
bool config_take_older_cluster(struct config *c, uint64_t cluster_id)
{
    static const char *const around[][2] = {
        {"", ""},       {"\"", "\""},         {"'", "'"},
        {"`", "`"},     {"\u201c", "\u201d"}, {" ", ""},
        {"\u00a0", ""}, {"\u200b", ""},       {"\ufeff", ""}};
    static const char *const ends[] = {"",  ",",      ";",      "\r",
                                       " ", "\u00a0", "\u200b", "\ufeff"};
    for (size_t i = 0; i < countof(around) * countof(ends); i++) {
        char name[CONFIG_PATH_BYTES + 8];
        const char *const *pair = around[i / countof(ends)];
        (void)snprintf(name, sizeof name, "%s%s%s%s", pair[0], c->cluster_given,
                       pair[1], ends[i % countof(ends)]);
        if (cluster_id_of(name) == cluster_id) {
            c->cluster_id = cluster_id;
            return true;
        }
    }
    return false;
}

/* --- checks --------------------------------------------------------------- */

static bool check_needed(const struct checking *k)
{
    const struct config *c = k->c;
    return (c->id != 0 || complain(k, "id", "needed: --id N")) &&
           (c->data[0] != 0 ||
            complain(k, "data", "needed: --data DIRECTORY")) &&
           (c->cluster[0] != 0 ||
            complain(k, "cluster", "needed: --cluster NAME")) &&
           (c->peers[0] != 0 ||
            complain(k, "peers", "needed: --peers 1=HOST:PORT,2=..."));
}

/* tests/bench/README.md has the measurements behind these values. */
static bool take_profile(const struct checking *k)
{
    struct config *c = k->c;
    const struct {
        const char *name;
        uint64_t *value;
        uint64_t in_regions;
    } values[] = {{"election-ms", &c->election_ms, 2000},
                  {"heartbeat-ms", &c->heartbeat_ms, 200},
                  {"bulk-entries", &c->bulk_entries, 8192}};
    const bool regions = strcasecmp(c->profile, "regions") == 0;
    for (size_t i = 0; regions && i < countof(values); i++) {
        if (!config_is_given(c, values[i].name)) {
            *values[i].value = values[i].in_regions;
        }
    }
    return regions || strcasecmp(c->profile, "default") == 0 ||
           complain(k, "profile", "expected default or regions");
}

/* Names the setting that was given rather than one with its default. */
static bool check_times(const struct checking *k)
{
    const struct config *c = k->c;
    if (c->heartbeat_ms * RAFT_HEARTBEATS_MIN > c->election_ms &&
        !dry_run_refused("election-ms") && !dry_run_refused("heartbeat-ms")) {
        return config_is_given(c, "heartbeat-ms")
                   ? complain(k, "heartbeat-ms",
                              "expected at most a third of election-ms, which "
                              "is %llu",
                              (unsigned long long)c->election_ms)
                   : complain(k, "election-ms",
                              "expected at least three times heartbeat-ms, "
                              "which is %llu",
                              (unsigned long long)c->heartbeat_ms);
    }
    return true;
}

static bool take_certificate(const struct checking *k, const char *prefix)
{
    char what[SETTINGS_FAULT_BYTES];
    const char *wrong =
        settings_merge_certificate(&config_settings, k->c, prefix, what);
    return wrong == NULL || complain(k, wrong, "%s", what);
}

static bool check_pairs(const struct checking *k)
{
    struct config *c = k->c;
    return check_times(k) && take_certificate(k, "tls") &&
           take_certificate(k, "http-tls") &&
           (c->tls_ca[0] == 0 || c->tls_cert_key[0] != 0 ||
            complain(k, "tls-ca", "needs tls-cert-key")) &&
           (c->tls_cert_key[0] == 0 || c->tls_ca[0] != 0 ||
            complain(k, c->tls_cert[0] != 0 ? "tls-cert" : "tls-cert-key",
                     "needs tls-ca")) &&
           (log_level_from(c->log_level, &c->level) ||
            complain(k, "log-level", "expected error, warn, info or debug")) &&
           (log_format_from(c->log_format, &c->format) ||
            complain(k, "log-format", "expected text or json"));
}

static bool take_release(const struct checking *k)
{
    /* Each earlier release, and the newest commands that it knows. */
    static const struct {
        const char *name;
        uint32_t commands;
    } releases[] = {{"0.5.0", 11},  {"0.4.0", 9}, {"0.3.0", 6},
                    {"def7b1d", 6}, {"0.2.0", 5}, {"0.1.0", 1}};
    struct config *c = k->c;
    for (size_t i = 0; i < countof(releases); i++) {
        if (strcmp(c->compatible_with, releases[i].name) == 0) {
            c->commands_held = releases[i].commands;
        }
    }
    return c->compatible_with[0] == 0 || c->commands_held != 0 ||
           complain(k, "compatible-with",
                    "expected an earlier release, such as %s",
                    releases[0].name);
}

static bool take_hash(const struct checking *k, const char *name,
                      const char *text, uint8_t out[TOKEN_HASH_BYTES])
{
    size_t n = 0;
    /* A token in its place must not reach the log. */
    return text[0] == 0 ||
           (OPENSSL_hexstr2buf_ex(out, TOKEN_HASH_BYTES, &n, text, 0) == 1 &&
            n == TOKEN_HASH_BYTES && text[strspn(text, "0")] != 0) ||
           complain(k, name, "expected the token's SHA-256, as 64 hex digits");
}

static bool take_first(const struct checking *k)
{
    struct config *c = k->c;
    c->first.has_admin = c->first_admin[0] != 0;
    c->first.has_relay = c->first_relay[0] != 0;
    if (!take_hash(k, "first-admin", c->first_admin, c->first.admin) ||
        !take_hash(k, "first-relay", c->first_relay, c->first.relay)) {
        return false;
    }
    if (c->first.has_relay &&
        (!c->first.has_admin ||
         strcasecmp(c->first_admin, c->first_relay) == 0)) {
        return complain(k, "first-relay",
                        "needs first-admin, with another token");
    }
    return !c->first.has_admin || c->commands_held == 0 ||
           c->commands_held >= COMMAND_VERSION_TENANTS ||
           complain(k, "first-admin", "is too new for compatible-with = %s",
                    c->compatible_with);
}

/* Only by their spelling, because neither needs to exist yet. */
static bool is_within(const char *path, const char *dir)
{
    size_t n = strlen(dir);
    while (n > 1 && dir[n - 1] == '/') {
        n--;
    }
    return n > 0 && strncmp(path, dir, n) == 0 &&
           (path[n] == '/' || path[n] == 0);
}

static bool check_backups(const struct checking *k)
{
    struct config *c = k->c;
    uint64_t ms = 0;
    if (!span_read(c->backup_every, 366 * DAY_MS, &ms) ||
        ms < BACKUP_EVERY_MIN_MS) {
        return complain(k, "backup-every",
                        "expected a time from 100ms to 366d, such as 30m or "
                        "6h, got \"%.100s\"",
                        c->backup_every);
    }
    if (c->backup_dir[0] != 0 && is_within(c->backup_dir, c->data)) {
        return complain(k, "backup-dir",
                        "expected a directory outside `data`, which is emptied "
                        "when a node is replaced");
    }
    c->backup_every_ms = c->backup_dir[0] != 0 ? ms : 0;
    return true;
}

/* The file may exist empty, for a node that can't write to its folder. */
static bool take_joined(const struct checking *k)
{
    struct config *c = k->c;
    char folder[sizeof c->joined_file];
    struct stat file;
    if (c->joined_file[0] == 0 || c->join != 0 || c->generation != 0) {
        return true;
    }
    const bool exists = stat(c->joined_file, &file) == 0;
    if (is_within(c->joined_file, c->data) ||
        (exists && !S_ISREG(file.st_mode))) {
        return complain(k, "joined-file", "expected a file outside `data`");
    }
    c->has_joined = exists && file.st_size > 0;
    c->join = c->has_joined;
    memcpy(folder, c->joined_file, sizeof folder);
    return c->has_joined ||
           access(exists ? c->joined_file : dirname(folder), W_OK) == 0 ||
           complain(
               k, "joined-file",
               "%.200s can't be written: %s; let the node write it, or "
               "remove this setting and set join = 1 after the first start",
               c->joined_file, strerror(errno));
}

static bool take_data_keys(const struct checking *k)
{
    struct config *c = k->c;
    char why[CONFIG_PATH_BYTES];
    if (c->data_key_file[0] != 0 && is_within(c->data_key_file, c->data)) {
        return complain(k, "data-key-file",
                        "expected a file outside `data`, which is emptied when "
                        "a node is replaced");
    }
    if (c->data_key_file[0] != 0 &&
        !data_keys_read(c->data_key_file, &c->data_keys,
                        (struct file_error){why, sizeof why})) {
        return complain(k, "data-key-file", "%s", why);
    }
    return c->commands_held == 0 ||
           c->commands_held >= COMMAND_VERSION_TENANTS ||
           data_keys_first(&c->data_keys) == NULL ||
           complain(k, "data-key-file",
                    "release %s of compatible-with can't read encrypted data: "
                    "finish the upgrade first, or begin the file with a line "
                    "`none`",
                    c->compatible_with);
}

static uint64_t round_up_to_power(uint64_t n)
{
    uint64_t power = 1;
    while (power < n) {
        power *= 2;
    }
    return power;
}

static bool default_admin(const struct checking *k)
{
    struct config *c = k->c;
    const size_t most = sizeof c->admin - sizeof ADMIN_NAME;
    const size_t n = strlen(c->data);
    if (c->admin[0] != 0) {
        return true;
    }
    if (n > most) {
        return complain(k, "data",
                        "expected at most %zu bytes without admin, got %zu",
                        most, n);
    }
    memcpy(c->admin, c->data, n);
    memcpy(c->admin + n, ADMIN_NAME, sizeof ADMIN_NAME);
    return true;
}

/* Checks the settings together and derives others from them. On failure returns
 * false and a message in `error`. */
static bool check(struct config *c, char *error, size_t error_bytes)
{
    const struct checking k = {c, error, error_bytes};
    if (!check_needed(&k) || !take_profile(&k) || !check_pairs(&k) ||
        !take_release(&k) || !take_first(&k) || !check_backups(&k) ||
        !take_joined(&k) || !take_data_keys(&k)) {
        return false;
    }
    if (!take_addresses(&k, &lists[CONFIG_PEER])) {
        return false;
    }
    const struct node_member *self = config_self(c);
    if (self == NULL && !dry_run_refused("id") &&
        !complain(&k, "peers", "doesn't name this node, %llu",
                  (unsigned long long)c->id)) {
        return false;
    }
    if (!take_addresses(&k, &lists[CONFIG_CLIENT]) ||
        !take_addresses(&k, &lists[CONFIG_HTTP])) {
        return false;
    }
    if (self != NULL && self->client[0] == 0 &&
        !complain(&k, "clients", "doesn't name this node, %llu",
                  (unsigned long long)c->id)) {
        return false;
    }
    if (!check_different(&k) || !check_listening(&k) || !default_admin(&k)) {
        return false;
    }
    config_name_cluster(c);
    c->pending_max = round_up_to_power(c->pending_max);
    return true;
}

enum settings_result config_read(struct config *out,
                                 const struct settings_source *source,
                                 char *error, size_t error_bytes)
{
    memset(out, 0, sizeof *out);
    const struct settings_target target = {out, out->where, error, error_bytes};
    enum settings_result read =
        settings_read(&config_settings, source, &target);
    if (read == SETTINGS_RUN && !check(out, error, error_bytes)) {
        return SETTINGS_WRONG;
    }
    return read;
}
