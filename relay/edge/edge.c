/* edge.c - opens the relay's HTTP server, budgets its file descriptors, and
 * dispatches its events to the other files of the edge. edge.h tells the
 * story. */
#include "relay/edge/edge.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "client/system.h"
#include "host/clock.h"
#include "host/log/log.h"
#include "relay/edge/edge_inner.h"
#include "relay/edge/edge_link.h"
#include "relay/token/token_keys.h"
#include "transport/http/http_guard.h"

/* descriptors for refused connections, pages and other requests */
#define REQUEST_FDS 1024
/* descriptors for the rest of the process */
#define OTHER_FDS 256
/* unfinished requests of one address, if rate limits are on */
#define ADDRESS_REQUESTS_MAX (REQUEST_FDS / 2)
/* The slice is the time that each other kind of work may take in a turn. It is
 * the time spent on sockets, divided by SLICE_DIVISOR. It is averaged over
 * about SLICE_TURNS turns, so that a short burst doesn't lengthen it. */
#define SLICE_MIN_US  500
#define SLICE_TURNS   16
#define SLICE_DIVISOR 8

/* --- open ----------------------------------------------------------------- */

uint64_t edge_descriptors(uint32_t connections_max)
{
    return (uint64_t)connections_max + REQUEST_FDS + OTHER_FDS;
}

/* Returns how many descriptors the server may use. */
static uint32_t own_descriptors(const struct edge_options *o)
{
    const uint64_t others = OTHER_FDS + (uint64_t)o->spare_descriptors;
    struct rlimit limit = {0};
    (void)getrlimit(RLIMIT_NOFILE, &limit);
    return (uint32_t)min_u64((uint64_t)o->connections_max + REQUEST_FDS,
                             limit.rlim_cur - min_u64(limit.rlim_cur, others));
}

/* Sets up the namespaces' shares of connections and descriptors
 * (relay/common/resource.h). One namespace may fill connections_max, so a
 * reserve above that number admits other namespaces. The reserve competes with
 * HTTP requests for the spare descriptors. Requests keep three quarters of the
 * first REQUEST_FDS: of 400 spare descriptors the reserve may use 100, and of
 * 2,000 all but 768. */
static void divide_connections(struct edge *e, uint32_t descriptors)
{
    const uint64_t spare =
        descriptors - min_u64(descriptors, e->connections_max);
    struct share_limits limits = share_among_namespaces(e->connections_max);
    limits.reserve =
        min_u64(limits.reserve, spare - min_u64(spare, REQUEST_FDS) * 3 / 4);
    ASSERT(share_capacity(limits) <= e->o.connections_max);
    resource_init(&e->shares.connections, limits);
    /* The descriptors get the same reserve as the connections. */
    limits.limit = descriptors - limits.reserve;
    resource_init(&e->shares.descriptors, limits);
}

/* Sets e->connections_max. Up to half of the descriptors are kept for plain
 * HTTP requests, and for connections that are refused because the relay is
 * full. */
static void limit_connections(struct edge *e, uint32_t descriptors)
{
    const uint64_t usable = descriptors - min_u64(REQUEST_FDS, descriptors / 2);
    e->connections_max =
        (uint32_t)min_u64(max_u64(usable, 1), e->o.connections_limit);
    divide_connections(e, descriptors);
    if (e->connections_max < e->o.connections_wanted) {
        log_write(LOG_WARN,
                  "fewer_connections max=%u wanted=%u why=\"the process may "
                  "have %u descriptors\" action=\"raise its hard limit "
                  "(LimitNOFILE, ulimit -Hn), or set connections-max\"",
                  e->connections_max, e->o.connections_wanted,
                  descriptors + OTHER_FDS + e->o.spare_descriptors);
    }
}

static bool open_server(struct edge *e, char *error, size_t error_bytes)
{
    /* A proxy's address carries many users, so behind a proxy the server must
     * not limit requests by address. */
    const bool limits_addresses =
        e->o.forwarded == 0 && e->o.connects_per_second > 0;
    const struct httpd_options o = {
        .listen = e->o.listen,
        .certificate = &e->certificate,
        .connections_max = own_descriptors(&e->o),
        .address_requests_max = limits_addresses ? ADDRESS_REQUESTS_MAX : 0,
        .answer_ms = EDGE_ANSWER_MS,
        .idle_ms = e->o.idle_ms,
        .deflate_bytes = e->o.deflate_bytes,
        .seed = e->o.seed,
    };
    limit_connections(e, o.connections_max);
    e->server = httpd_open(&o, error, error_bytes);
    return e->server != NULL;
}

struct edge *edge_open(const struct edge_options *options, char *error,
                       size_t error_bytes)
{
    /* The cluster map may gain clusters, so the table of sockets is sized for
     * the most clusters. Its untouched pages take no memory. */
    const size_t entries_n =
        ((size_t)options->connections_max + 1) * CLUSTER_MAP_CLUSTERS_MAX;
    struct edge *e = calloc(1, sizeof *e + entries_n * sizeof *e->sockets);
    if (e == NULL) {
        (void)snprintf(error, error_bytes, "out of memory");
        return NULL;
    }
    e->o = *options;
    e->slice.us = SLICE_MIN_US;
    list_init(&e->waiting_calls);
    list_init(&e->token_waits);
    list_init(&e->late_calls);
    list_init(&e->links.closing);
    list_init(&e->links.closed);
    list_init(&e->streams.all);
    list_init(&e->streams.ready);
    resource_init(&e->shares.streams, share_among_users(EDGE_STREAMS_MAX));
    resource_init(&e->shares.late_calls,
                  share_among_users(BACKEND_REQUESTS_MAX));
    arena_init(&e->arena, e->arena_memory, sizeof e->arena_memory);
    if (edge_reload_tls(e, error, error_bytes) &&
        open_server(e, error, error_bytes)) {
        return e;
    }
    tls_public_close(e->certificate);
    free(e);
    return NULL;
}

/* --- the loop ------------------------------------------------------------- */

/* A new request is routed by its path. Every later event has the struct that
 * the request's handler attached to the connection (enum edge_user). */
static void dispatch_event(struct edge *e, const struct http_event *event)
{
    if (event->type == HTTP_ASKED) {
        edge_http_request(e, event);
    } else if (*(const enum edge_user *)event->user == EDGE_SOCKET) {
        edge_socket_event(e, event);
    } else if (*(const enum edge_user *)event->user == EDGE_STREAM) {
        edge_stream_event(e, event);
    } else if (*(const enum edge_user *)event->user == EDGE_LINK_CALL) {
        edge_link_event(e, event);
    } else {
        edge_api_event(e, event);
    }
}

struct slice edge_wait(struct edge *e, uint64_t timeout_ms)
{
    struct http_event event;
    const bool has_work = e->backlogs.members.n > 0 || e->output_waits;
    httpd_wait(e->server, has_work ? 0 : timeout_ms);
    e->input_us = host_now_us();
    while (httpd_next(e->server, &event)) {
        dispatch_event(e, &event);
    }
    const uint64_t read_us = host_now_us() - e->input_us;
    const uint64_t sample_us = (read_us + e->flush_us) / SLICE_DIVISOR;
    e->slice.us =
        max_u64(SLICE_MIN_US,
                (e->slice.us * (SLICE_TURNS - 1) + sample_us) / SLICE_TURNS);
    edge_link_turn(e);
    edge_backlog_turn(e);
    e->slice.now_ms = client_now_ms();
    edge_log_large_headers(e);
    return e->slice;
}

/* Writes one hub's output. The part that can wait gets as much time as the
 * turn's input and the hub's other output took, and at least a slice. Returns
 * true if some is left. */
static bool flush_hub(struct edge *e, uint32_t uplink, uint64_t input_took_us)
{
    struct hub *h = e->o.uplinks->all[uplink].hub;
    const uint64_t began_us = host_now_us();
    uint64_t until_us = 0;
    for (hub_conn c = hub_next_ready(h); c != 0; c = hub_next_ready(h)) {
        struct socket *s = *edge_socket_entry(e, uplink, c);
        if (s != NULL) {
            edge_socket_flush(e, s);
        }
        if (!hub_rest_can_wait(h)) {
            continue;
        }
        const uint64_t now_us = host_now_us();
        if (until_us == 0) {
            const uint64_t others_us = input_took_us + now_us - began_us;
            until_us = now_us + max_u64(e->slice.us, others_us);
        } else if (now_us >= until_us) {
            return true;
        }
    }
    return false;
}

void edge_flush(struct edge *e)
{
    const uint64_t began_us = host_now_us();
    edge_api_flush(e);
    e->output_waits = false;
    for (uint32_t i = 0; i < e->o.uplinks->n; i++) {
        e->output_waits =
            flush_hub(e, i, began_us - e->input_us) || e->output_waits;
        access_log_hub(e->o.uplinks->all[i].hub);
    }
    e->flush_us = host_now_us() - began_us;
}

/* --- the rest ------------------------------------------------------------- */

struct httpd *edge_server(const struct edge *e)
{
    return e->server;
}

uint32_t edge_connections_max(const struct edge *e)
{
    return e->connections_max;
}

uint32_t edge_set_keys(struct edge *e, const struct token_keys *keys)
{
    uint64_t ids[TOKEN_KEYS_ALL_MAX];
    for (size_t i = 0; i < keys->n; i++) {
        ids[i] = keys->list[i].id;
    }
    e->keys = keys;
    return uplinks_keys(e->o.uplinks, ids, keys->n, client_now_ms());
}

bool edge_reload_tls(struct edge *e, char *error, size_t error_bytes)
{
    char why[TLS_WHY_BYTES];
    if (e->o.tls_cert != NULL &&
        !http_certificate_read(&e->certificate, e->o.tls_cert, e->o.tls_key,
                               why)) {
        (void)snprintf(error, error_bytes, "%s", why);
        return false;
    }
    return true;
}

struct tls_end edge_certificate_end(const struct edge *e)
{
    return tls_public_end(e->certificate);
}

void edge_drain(struct edge *e)
{
    e->draining = true;
}

void edge_close_all(struct edge *e)
{
    for (uint32_t i = 0; i < e->o.uplinks->n; i++) {
        for (hub_conn c = 1; c <= e->o.connections_max; c++) {
            if (*edge_socket_entry(e, i, c) != NULL) {
                hub_close_connection(e->o.uplinks->all[i].hub, c,
                                     PB__CLOSE_CODE__CLOSE_DRAINING,
                                     "this relay stops");
            }
        }
    }
}

void edge_close_moved(struct edge *e)
{
    for (uint32_t i = 0; i < e->o.uplinks->n; i++) {
        struct hub *h = e->o.uplinks->all[i].hub;
        for (hub_conn c = 1; c <= e->o.connections_max; c++) {
            const char *name = hub_connection_namespace(h, c);
            if (name != NULL && uplinks_find(e->o.uplinks, name) != i) {
                hub_note_end(h, c, END_REASON(MOVED));
                hub_close_connection(h, c, PB__CLOSE_CODE__CLOSE_BUSY,
                                     "the namespace has moved to another "
                                     "cluster: connect again");
            }
        }
    }
}

bool edge_is_empty(const struct edge *e)
{
    const struct httpd_counts now = httpd_count(e->server);
    return now.websockets == 0 && now.writing == 0 && e->connections == 0 &&
           e->calls_n == 0 && e->counts.streams == 0 && e->links.all.n == 0;
}

struct edge_counts edge_count(const struct edge *e)
{
    struct edge_counts counts = e->counts;
    counts.links = e->links.all.n - e->links.closed_n;
    counts.server = httpd_count(e->server);
    counts.refused_rate += counts.server.refused_address;
    return counts;
}
