/* uplinks.c - opens an uplink for each cluster from the relay's settings, runs
 * the uplinks in each turn of the loop, and closes them at the end. An uplink
 * has a hub for the pages' state, a client of the cluster, and a backplane to
 * other relays. uplinks.h tells the story. */
#include "relay/cluster/uplinks.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "client/client.h"
#include "host/log/log.h"

/* The longest prefix of log lines that log_set() keeps. */
#define WHO_BYTES 160
/* The relay's label is cut to this length if a cluster's name follows it. */
#define WHO_LABEL_BYTES 64

/* Makes the following log lines name this uplink's cluster, whichever module
 * writes them. NULL: no cluster. */
static void log_as(const struct uplinks *u, const struct uplink *up)
{
    char who[WHO_BYTES];
    if (u->n <= 1) {
        return;
    }
    if (up == NULL) {
        (void)snprintf(who, sizeof who, "relay=%s", u->o.label);
    } else {
        (void)snprintf(who, sizeof who, "relay=%.*s cluster=%s",
                       WHO_LABEL_BYTES, u->o.label, up->name);
    }
    log_set(who, u->o.config->level);
}

/* --- opening -------------------------------------------------------------- */

/* The arguments of the steps that open one uplink. */
struct uplink_opening {
    const struct uplinks_options *o;
    const struct cluster_map *map;
    uint32_t at;       /* the cluster's index in the map */
    struct uplink *up; /* NULL: only validate the settings */
    char *error;
    size_t error_bytes;
};

static const char *or_null(const char *text)
{
    return text[0] == 0 ? NULL : text;
}

static bool open_baton(const struct uplink_opening *k)
{
    const struct relay_config *c = k->o->config;
    const struct baton_options o = {
        .endpoints = k->at == CLUSTER_MAP_DEFAULT
                         ? or_null(c->endpoints)
                         : k->map->clusters[k->at].endpoints,
        .label = k->o->label,
        .ttl_ms = (uint32_t)c->ttl_ms,
        .answer_offers = true,
        .without_json = true,
        .tls_ca_file = or_null(c->cluster_tls_ca),
        .tls_cert_key_file = or_null(c->cluster_tls_cert_key),
    };
    /* This client must not follow a cluster map: each cluster has its own copy
     * of the relays' namespaces. */
    const struct baton_place without_map = {
        .cluster_map = "", .token_file = c->cluster_token_file};
    char file[sizeof c->state_dir + 32];
    (void)snprintf(file, sizeof file, "%s/cluster-%u.members", c->state_dir,
                   k->at);
    const struct client_options all = {.options = &o,
                                       .place = &without_map,
                                       .tls_key_file = c->cluster_tls_key,
                                       .members_file =
                                           c->state_dir[0] != 0 ? file : NULL};
    if (client_open(&all, &k->up->baton, k->error, k->error_bytes) !=
        BATON_OK) {
        return false;
    }
    /* All namespaces share this libbaton client. So a call beyond one
     * namespace's write rate must fail with LIMIT: waiting would delay the
     * others. */
    client_share(k->up->baton);
    return true;
}

static bool open_backplane(const struct uplink_opening *k)
{
    const struct relay_config *c = k->o->config;
    char listen[SETTINGS_PATH_BYTES];
    char advertise[SETTINGS_PATH_BYTES];
    if (strcmp(c->backplane, "none") == 0) {
        return true;
    }
    relay_config_mesh_address(c->mesh_listen, k->at, listen);
    relay_config_mesh_address(c->advertise, k->at, advertise);
    const struct backplane_options o = {
        .redis = strcmp(c->backplane, "mesh") == 0 ? NULL : c->backplane,
        .redis_ca_file = or_null(c->redis_ca),
        .redis_cert_key_file = or_null(c->redis_cert_key),
        .redis_key_file = c->redis_key,
        .listen = listen,
        .advertise = or_null(advertise),
        .tls_ca_file = or_null(c->cluster_tls_ca),
        .tls_cert_key_file = or_null(c->cluster_tls_cert_key),
        .tls_key_file = c->cluster_tls_key,
        .secret_file = or_null(c->mesh_secret_file),
        .answer_ms = (uint32_t)min_u64(c->ttl_ms / 2, 10000),
    };
    if (k->up == NULL) {
        return backplane_check(&o, k->error, k->error_bytes);
    }
    k->up->backplane = backplane_open(&o, k->error, k->error_bytes);
    return k->up->backplane != NULL;
}

static bool open_hub(const struct uplink_opening *k)
{
    const struct relay_config *c = k->o->config;
    struct uplink *up = k->up;
    const struct hub_options o = {
        .label = k->o->label,
        .connections_max = k->o->connections_max,
        .queue_bytes = (uint32_t)c->queue_kb << 10,
        .ping_ms = c->fast ? 300 : 0,
        .idle_ping_ms = c->fast ? 2000 : 0,
        .ping_step_ms = 100,
        .timeout_ms = c->fast ? 900 : 0,
        .hello_ms = (uint32_t)c->hello_ms,
        .drain_window_ms = (uint32_t)max_u64(c->drain_ms, 1),
        .messages_per_second = (uint32_t)c->messages_per_second,
        .user_messages_per_second = (uint32_t)c->user_messages_per_second,
        .user_connections_max = (uint32_t)c->user_connections_max,
        .memberships_max = (uint32_t)c->memberships_max,
        .room_connections_max = (uint32_t)c->room_connections_max,
        .room_messages_per_second = (uint32_t)c->room_messages_per_second,
        .ttl_ms = (uint32_t)c->ttl_ms,
        .message_bytes = (uint32_t)c->payload_kb << 10,
        /* The hubs share the limit for concurrent backend calls equally. */
        .upcalls_max = relay_config_upcalls_max(c) / k->map->clusters_n,
        .upcall_wait_ms = (uint32_t)c->backend_timeout_ms,
        .reports_kept = c->webhook_url[0] != '\0',
        .reports_steps = c->level == LOG_DEBUG,
        .reports_access = c->access_log != 0,
        .probes = true,
        .seed = k->o->seed + k->at,
    };
    up->hub = hub_open(&o);
    const struct cluster_options parts = {.baton = up->baton,
                                          .hub = up->hub,
                                          .backplane = up->backplane,
                                          .revocations = &up->revocations,
                                          .mesh = c->mesh};
    up->cluster = up->hub == NULL ? NULL : cluster_open(&parts);
    if (up->cluster == NULL) {
        (void)snprintf(k->error, k->error_bytes, "out of memory");
    }
    return up->cluster != NULL;
}

static bool open_uplink(struct uplinks *u, uint32_t at, char *error,
                        size_t error_bytes)
{
    const struct uplink_opening k = {&u->o,       &u->map, at,
                                     &u->all[at], error,   error_bytes};
    k.up->name = u->map.clusters[at].name;
    log_as(u, k.up);
    return open_baton(&k) && open_backplane(&k) && open_hub(&k);
}

bool uplinks_open(struct uplinks *u, const struct uplinks_options *options,
                  char *error, size_t error_bytes)
{
    const struct cluster_map *map = &options->config->map;
    *u = (struct uplinks){.o = *options, .n = map->clusters_n, .map = *map};
    for (uint32_t i = 0; i < u->n; i++) {
        /* A failure leaves the log's prefix set, so that the caller's error
         * names this cluster. */
        if (!open_uplink(u, i, error, error_bytes)) {
            return false;
        }
    }
    log_as(u, NULL);
    return true;
}

bool uplinks_check_backplane(const struct relay_config *c, char *error,
                             size_t error_bytes)
{
    const struct uplinks_options o = {.config = c};
    struct uplink_opening k = {.o = &o, .error_bytes = error_bytes};
    k.error = error;
    return open_backplane(&k);
}

static void log_mapped(const struct uplinks *u, uint32_t at)
{
    const struct cluster_setting fallback = cluster_map_endpoints(
        (struct cluster_setting){or_null(u->o.config->endpoints), "endpoints"});
    const struct backplane *b = u->all[at].backplane;
    log_as(u, &u->all[at]);
    log_write(LOG_INFO, "cluster_mapped mesh_address=%s endpoints=\"%s\"",
              b == NULL ? "" : backplane_address(b),
              at == CLUSTER_MAP_DEFAULT ? fallback.text
                                        : u->map.clusters[at].endpoints);
    log_as(u, NULL);
}

bool uplinks_add(struct uplinks *u, const struct mapped_cluster *c, char *error,
                 size_t error_bytes)
{
    const uint32_t at = u->n;
    if (at == CLUSTER_MAP_CLUSTERS_MAX) {
        (void)snprintf(error, error_bytes,
                       "this relay has had %u clusters: restart it", at);
        return false;
    }
    struct uplink *up = &u->all[at];
    u->map.clusters[at] = *c;
    u->map.clusters_n = ++u->n;
    if (open_uplink(u, at, error, error_bytes)) {
        for (uint32_t i = 0; i < at; i++) {
            /* One more hub now shares the limit for calls to the backend. */
            hub_limit_upcalls(u->all[i].hub,
                              relay_config_upcalls_max(u->o.config) / u->n);
        }
        log_mapped(u, at);
        return true;
    }
    log_as(u, NULL);
    hub_close(up->hub);
    if (up->backplane != NULL) {
        backplane_close(up->backplane);
    }
    (void)baton_close(up->baton, BATON_LEAVE_ABANDON, 0);
    *up = (struct uplink){0};
    u->map.clusters_n = --u->n;
    return false;
}

void uplinks_log_start(const struct uplinks *u)
{
    const char *folder = u->o.config->state_dir;
    if (folder[0] != 0 && access(folder, W_OK | X_OK) != 0) {
        log_write(LOG_INFO,
                  "members_not_stored why=\"%s: %s\" action=\"set state-dir to "
                  "a writable folder, or keep all nodes in endpoints\"",
                  folder, strerror(errno));
    }
    for (uint32_t i = 0; u->n > 1 && i < u->n; i++) {
        log_mapped(u, i);
    }
}

/* --- running -------------------------------------------------------------- */

uint32_t uplinks_find(const struct uplinks *u, const char *namespace_name)
{
    return cluster_map_find(&u->map, namespace_name);
}

/* A hub is stale while no majority of its cluster answers. Logs each change. */
static void log_stale(struct uplink *up)
{
    if (hub_is_stale(up->hub) == up->stale) {
        return;
    }
    up->stale = !up->stale;
    if (up->stale) {
        char last[192];
        client_last_why(up->baton, last);
        log_write(LOG_WARN,
                  "cluster_away why=\"no majority of the nodes answers\" "
                  "last=\"%s\" action=\"baton status shows the unreachable "
                  "ones; until a majority is back, leaders stop when their "
                  "right ends, and no new ones start\"",
                  last);
    } else {
        log_write(LOG_INFO, "cluster_back");
    }
}

static void log_slow(struct uplink *up)
{
    if (hub_is_slow(up->hub) && !up->slow) {
        log_write(LOG_WARN,
                  "cluster_slow why=\"the lease is renewed too late for tabs "
                  "to keep leading\" action=\"check this relay's load and its "
                  "links to the nodes, or raise ttl-ms\"");
    }
    up->slow = hub_is_slow(up->hub);
}

/* A relay that is cut off from its cluster sends its clients elsewhere, unless
 * it is the only relay. But it doesn't learn of relays that start meanwhile, so
 * after this time it assumes that there are others. */
#define RELAYS_OLD_MS 15000u

/* Runs the hub's due timers, and returns when the next one is due. A single
 * hub_tick() runs only some of them, so it is repeated for the slice: the time
 * allowed in this turn. Each call counts as SLICE_TICK_US. slice_for() extends
 * the slice by how overdue the next timer is, so the limit shrinks as the hub
 * catches up. */
static uint64_t tick(struct hub *h, struct slice slice)
{
    uint64_t next_ms = hub_tick(h, slice.now_ms);
    for (uint64_t n = 1; n < slice_for(slice, next_ms).us / SLICE_TICK_US &&
                         next_ms <= slice.now_ms;
         n++) {
        next_ms = hub_tick(h, slice.now_ms);
    }
    return next_ms;
}

uint64_t uplinks_turn(struct uplinks *u, struct slice slice)
{
    uint64_t next_ms = UINT64_MAX;
    for (uint32_t i = 0; i < u->n; i++) {
        struct uplink *up = &u->all[i];
        log_as(u, up);
        cluster_take(up->cluster, slice);
        next_ms = min_u64(next_ms, tick(up->hub, slice));
        log_stale(up);
        log_slow(up);
        /* With a stale or slow hub, tabs can't lead reliably. They stay only if
         * a recent list of relays shows no other relay. A watch supplies that
         * list; the tag 0 asks for the highest lag of all watches. */
        if ((up->stale || up->slow) &&
            (!cluster_is_last(up->cluster) ||
             baton_watch_age_ms(up->baton, 0) > RELAYS_OLD_MS)) {
            hub_send_elsewhere(up->hub);
        }
        cluster_give(up->cluster, slice.now_ms);
        /* True: the first list of revoked tokens has come. The hub's calls
         * waited for it, so another turn is due at once. */
        if (revocations_tick(&up->revocations, up->baton, slice.now_ms)) {
            next_ms = slice.now_ms;
        }
        next_ms = min_u64(next_ms,
                          revocations_next_ms(&up->revocations, slice.now_ms));
        next_ms = hub_wants_turn(up->hub) ? slice.now_ms : next_ms;
    }
    log_as(u, NULL);
    return next_ms;
}

void uplinks_wall(struct uplinks *u, int64_t unix_ms, uint64_t now_ms)
{
    for (uint32_t i = 0; i < u->n; i++) {
        hub_wall(u->all[i].hub, unix_ms, now_ms);
        token_revoked_expire(&u->all[i].revocations.set, (uint64_t)unix_ms);
    }
}

uint32_t uplinks_keys(const struct uplinks *u, const uint64_t *keys, size_t n,
                      uint64_t now_ms)
{
    uint32_t gone_n = 0;
    for (uint32_t i = 0; i < u->n; i++) {
        gone_n += hub_keys(u->all[i].hub, keys, n, now_ms);
    }
    return gone_n;
}

uint32_t uplinks_connections(const struct uplinks *u)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < u->n; i++) {
        n += hub_connections(u->all[i].hub);
    }
    return n;
}

/* --- stopping ------------------------------------------------------------- */

void uplinks_drain(const struct uplinks *u, uint64_t now_ms)
{
    for (uint32_t i = 0; i < u->n; i++) {
        log_as(u, &u->all[i]);
        hub_drain(u->all[i].hub, now_ms);
        cluster_stop(u->all[i].cluster);
    }
    log_as(u, NULL);
}

bool uplinks_are_last(const struct uplinks *u)
{
    bool last = true;
    for (uint32_t i = 0; i < u->n; i++) {
        last = last && cluster_is_last(u->all[i].cluster);
    }
    return last;
}

struct uplink_leaving {
    struct baton *baton;
    uint32_t timeout_ms;
    enum baton_status status;
    bool threaded;
    pthread_t thread;
};

static void *leave(void *arg)
{
    struct uplink_leaving *l = arg;
    l->status = baton_close(l->baton, BATON_LEAVE_RUNNING, l->timeout_ms);
    return NULL;
}

const char *uplinks_leave(struct uplinks *u, uint32_t timeout_ms)
{
    struct uplink_leaving all[CLUSTER_MAP_CLUSTERS_MAX] = {{0}};
    bool any = false;
    bool handed_over = true;
    /* baton_close() waits for its cluster. An unreachable cluster must not
     * delay the others, so all but the last get a thread. */
    for (uint32_t i = 0; i < u->n; i++) {
        struct uplink_leaving *l = &all[i];
        l->baton = u->all[i].baton;
        l->timeout_ms = timeout_ms;
        l->threaded =
            i + 1 < u->n && pthread_create(&l->thread, NULL, leave, l) == 0;
        if (!l->threaded) {
            (void)leave(l);
        }
    }
    for (uint32_t i = 0; i < u->n; i++) {
        const struct uplink *up = &u->all[i];
        if (all[i].threaded) {
            (void)pthread_join(all[i].thread, NULL);
        }
        if (up->cluster == NULL || cluster_lease(up->cluster) == 0) {
            continue;
        }
        any = true;
        handed_over = handed_over && all[i].status == BATON_OK;
        if (u->n > 1) {
            log_as(u, up);
            log_write(LOG_INFO, "cluster_left sessions=%s",
                      all[i].status == BATON_OK ? "handed_over"
                                                : "left_to_expire");
        }
    }
    log_as(u, NULL);
    /* "none": the relay had no lease. "handed_over": every cluster with a lease
     * confirmed the leave. Otherwise some sessions must expire. */
    return !any ? "none" : handed_over ? "handed_over" : "left_to_expire";
}
