#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "client/calls/calls.h"
#include "client/calls/member_cache.h"
#include "client/calls/members.h"
#include "client/client.h"
#include "client/events.h"
#include "client/logic/logic_call.h"
#include "client/logic/logic_lease.h"
#include "client/logic/logic_route.h"
#include "client/loop.h"
#include "client/names/cluster_map.h"
#include "client/names/names.h"
#include "client/sessions/own_sessions.h"
#include "client/sessions/roles.h"
#include "client/system.h"
#include "client/watches/watches.h"

/* Enough for most messages. The loop enlarges it for others. */
#define ARENA_BYTES (64u << 10)

static enum baton_status complain(char *error, size_t error_bytes,
                                  enum baton_status status, const char *text)
{
    if (error_bytes > 0) {
        (void)snprintf(error, error_bytes, "%s", text);
    }
    return status;
}

/* Copies the options and fills in defaults. Returns NULL, or a sentence about
 * the first invalid one. */
static const char *take_options(struct baton *b, const struct baton_options *o)
{
    b->options = *o;
    struct baton_options *mine = &b->options;
    mine->ttl_ms = o->ttl_ms != 0 ? o->ttl_ms : 10000;
    mine->timeout_ms = o->timeout_ms != 0 ? o->timeout_ms : 5000;
    mine->drift_permille =
        o->drift_permille != 0 ? o->drift_permille : LEASE_DRIFT_PERMILLE;
    mine->warn_ms = o->warn_ms != 0 ? o->warn_ms : mine->ttl_ms / 4;
    if (mine->ttl_ms < LEASE_TTL_MIN_MS || mine->ttl_ms > LEASE_TTL_MAX_MS) {
        return "ttl_ms is out of range: 1000 to 600000 (1 s to 10 min)";
    }
    if (mine->drift_permille > 200) {
        return "drift_permille is out of range: 1 to 200";
    }
    if (!names_keep(o->label, b->label)) {
        return "label is too long: at most 128 bytes";
    }
    if ((o->tls_ca_file == NULL) != (o->tls_cert_key_file == NULL)) {
        return "tls_ca_file and tls_cert_key_file go together";
    }
    return NULL;
}

/* Chooses the nodes, and keeps the map if it has other clusters. False: `error`
 * names the wrong entry and its source. */
static bool take_cluster(struct baton *b, const struct cluster_settings *from,
                         const char *namespace_name, char *error,
                         size_t error_bytes)
{
    struct cluster_setting list = from->endpoints;
    struct cluster_map *map = client_alloc(sizeof *map);
    bool good = cluster_map_read(map, from, error, error_bytes);
    b->mapped = good ? cluster_map_find(map, namespace_name) : 0;
    if (b->mapped != CLUSTER_MAP_DEFAULT) {
        list.text = map->clusters[b->mapped].endpoints;
    }
    good = good && route_init(&b->route, list.text, list.source, error,
                              error_bytes) == 0;
    if (good && map->clusters_n > 1) {
        b->map = map;
    } else {
        free(map);
    }
    return good;
}

static struct member_cache *open_members(const struct baton *b,
                                         const struct client_options *o)
{
    if (o->sibling == NULL) {
        return member_cache_open(
            b->mapped == CLUSTER_MAP_DEFAULT ? o->members_file : NULL,
            &b->route);
    }
    (void)pthread_mutex_lock(&o->sibling->lock);
    struct member_cache *shared = member_cache_hold(o->sibling->members);
    (void)pthread_mutex_unlock(&o->sibling->lock);
    return shared;
}

static bool start(struct baton *b, const char *tls_key_file, char *error,
                  size_t error_bytes)
{
    struct link_loop_options lo = {
        .tls_ca_file = b->options.tls_ca_file,
        .tls_cert_key_file = b->options.tls_cert_key_file,
        .tls_key_file = tls_key_file,
        .wants_members = true,
        .wants_updates = true,
        .dial_ms = LINKS_DIAL_MS,
        .hello_ms = 1500,
        .direct = b->forks_depth > 0,
    };
    return loop_start(b, &lo, error, error_bytes);
}

static void release(struct baton *b)
{
    events_fini(b);
    watches_fini(b);
    calls_fini(b);
    own_sessions_fini(&b->own);
    (void)pthread_cond_destroy(&b->losses.any);
    (void)pthread_cond_destroy(&b->fetched);
    (void)pthread_cond_destroy(&b->arrived);
    (void)pthread_cond_destroy(&b->answered);
    (void)pthread_mutex_destroy(&b->lock);
    free(b->arena_memory);
    free(b->map);
    member_cache_close(b->members);
    explicit_bzero(b->token.text, sizeof b->token.text);
    free(b);
}

static bool prepare(struct baton *b)
{
    pthread_condattr_t attr;
    (void)pthread_condattr_init(&attr);
    (void)pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
    (void)pthread_mutex_init(&b->lock, NULL);
    (void)pthread_cond_init(&b->answered, &attr);
    (void)pthread_cond_init(&b->arrived, &attr);
    (void)pthread_cond_init(&b->fetched, &attr);
    (void)pthread_cond_init(&b->losses.any, &attr);
    (void)pthread_condattr_destroy(&attr);
    list_init(&b->events.queue);
    list_init(&b->events.buffered);
    list_init(&b->losses.waiting);
    calls_init(&b->calls);
    b->events.fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    b->events.without_json = b->options.without_json;
    b->arena_memory = malloc(ARENA_BYTES);
    if (b->events.fd < 0 || b->arena_memory == NULL) {
        return false;
    }
    arena_init(&b->arena, b->arena_memory, ARENA_BYTES);
    window_init(&b->window);
    lease_init(&b->lease, b->options.ttl_ms, b->options.drift_permille);
    b->next_stream_id = STREAM_ID_FIRST;
    b->events.polled_ms = client_now_ms();
    const bool filled =
        client_fill_random(&b->random_state, sizeof b->random_state);
    b->writer = b->random_state;
    return filled;
}

enum baton_status baton_open(const struct baton_options *options,
                             struct baton **out, char *error,
                             size_t error_bytes)
{
    const struct baton_place place = {0};
    return baton_open_for(options, &place, out, error, error_bytes);
}

enum baton_status baton_open_for(const struct baton_options *options,
                                 const struct baton_place *place,
                                 struct baton **out, char *error,
                                 size_t error_bytes)
{
    const struct client_options o = {.options = options, .place = place};
    return client_open(&o, out, error, error_bytes);
}

enum baton_status client_open(const struct client_options *o,
                              struct baton **out, char *error,
                              size_t error_bytes)
{
    const struct baton_options *options = o->options;
    const struct baton_place *place = o->place;
    const struct cluster_settings from = {
        .map = cluster_map_setting(
            (struct cluster_setting){place->cluster_map, "cluster_map"}),
        .endpoints = cluster_map_endpoints(
            (struct cluster_setting){options->endpoints, "endpoints"}),
    };
    struct baton *b = client_alloc(sizeof *b);
    b->forks_depth = forks_depth();
    b->events.fd = -1;
    const char *wrong = take_options(b, options);
    if (wrong != NULL) {
        free(b);
        return complain(error, error_bytes, BATON_INVALID, wrong);
    }
    if (!token_file_open(&b->token, place->token_file, error, error_bytes) ||
        !take_cluster(b, &from, place->namespace_name, error, error_bytes)) {
        free(b);
        return BATON_INVALID;
    }
    b->members = open_members(b, o);
    locate_init(b, place->namespace_name);
    if (!prepare(b)) {
        release(b);
        return complain(error, error_bytes, BATON_UNAVAILABLE,
                        "out of descriptors, memory or random numbers");
    }
    if (!start(b, o->tls_key_file, error, error_bytes)) {
        release(b);
        return BATON_UNAVAILABLE;
    }
    *out = b;
    return BATON_OK;
}

static enum baton_status leave(struct baton *b, enum baton_leave how,
                               uint32_t timeout_ms)
{
    (void)pthread_mutex_lock(&b->lock);
    if (how == BATON_LEAVE_CLOSE || how == BATON_LEAVE_DETACH) {
        events_forget_polled(b); /* it may be a loss to confirm */
    }
    const bool live = b->lease.phase == LEASE_LIVE;
    const uint64_t id = b->lease.id;
    (void)pthread_mutex_unlock(&b->lock);
    if (!live || how == BATON_LEAVE_ABANDON) {
        return BATON_OK;
    }
    Pb__CloseLease close = PB__CLOSE_LEASE__INIT;
    close.running = how == BATON_LEAVE_RUNNING;
    close.detach = how == BATON_LEAVE_DETACH || close.running;
    close.end_reason = b->end_reason;
    Pb__Command command = command_of(&close.base);
    Pb__ClientRequest request = request_of(&command.base);
    struct baton_call call = {.timeout_ms = timeout_ms};
    struct ask ask = ask_of(&request);
    ask.call = &call;
    struct answer answer;
    enum baton_status status = client_ask(b, &ask, &answer);
    answer_free(&answer);
    (void)pthread_mutex_lock(&b->lock);
    const bool gone = b->lease.id != id;
    (void)pthread_mutex_unlock(&b->lock);
    /* The lease is gone, which was the goal, whatever ended it. */
    return gone ? BATON_OK : status;
}

enum baton_status baton_close(struct baton *b, enum baton_leave how,
                              uint32_t timeout_ms)
{
    /* An inherited client may be in the middle of a change, and the program
     * may have reused the numbers of its descriptors. */
    if (b == NULL || client_is_inherited(b)) {
        return BATON_OK;
    }
    enum baton_status status = leave(b, how, timeout_ms);
    loop_stop(b);
    release(b);
    return status;
}

uint64_t baton_right_ms(struct baton *b)
{
    uint64_t deadline =
        atomic_load_explicit(&b->deadline_ms, memory_order_acquire);
    uint64_t now_ms = client_now_ms();
    return now_ms < deadline && !client_is_inherited(b) ? deadline - now_ms : 0;
}

uint64_t baton_leads_ms(struct baton *b, const struct baton_handover *h)
{
    if (client_is_inherited(b)) {
        return 0;
    }
    (void)pthread_mutex_lock(&b->lock);
    const bool leads = roles_leads_scope(b, h);
    (void)pthread_mutex_unlock(&b->lock);
    return leads ? baton_right_ms(b) : 0;
}

uint64_t client_cluster(struct baton *b)
{
    (void)pthread_mutex_lock(&b->lock);
    const uint64_t cluster = b->cluster;
    (void)pthread_mutex_unlock(&b->lock);
    return cluster;
}

uint64_t client_stream(struct baton *b)
{
    (void)pthread_mutex_lock(&b->lock);
    const uint64_t stream = bootstrap_stream(b->cluster, b->bootstrap.id);
    (void)pthread_mutex_unlock(&b->lock);
    return stream;
}

uint32_t client_recreations(struct baton *b)
{
    (void)pthread_mutex_lock(&b->lock);
    const uint32_t recreations = b->recreations;
    (void)pthread_mutex_unlock(&b->lock);
    return recreations;
}

void client_share(struct baton *b)
{
    (void)pthread_mutex_lock(&b->lock);
    b->shared = true;
    (void)pthread_mutex_unlock(&b->lock);
}

void client_repeat_grants(struct baton *b)
{
    (void)pthread_mutex_lock(&b->lock);
    b->repeats_grants = true;
    (void)pthread_mutex_unlock(&b->lock);
}

void client_route(struct baton *b, struct route *out)
{
    (void)pthread_mutex_lock(&b->lock);
    *out = b->route;
    (void)pthread_mutex_unlock(&b->lock);
}

bool client_admits(struct baton *b, uint32_t at, const struct link_peer *peer)
{
    (void)pthread_mutex_lock(&b->lock);
    const bool admits = at < b->route.endpoints_n && members_admit(b, at, peer);
    (void)pthread_mutex_unlock(&b->lock);
    return admits;
}

void client_last_why(struct baton *b, char out[192])
{
    (void)pthread_mutex_lock(&b->lock);
    memcpy(out, b->last_why, sizeof b->last_why);
    (void)pthread_mutex_unlock(&b->lock);
}
