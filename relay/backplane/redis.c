/* redis.c - opens and closes the Redis backplane, and runs its part of the
 * relay's loop: completed I/O, timers and incoming mail. redis.h tells the
 * story. A mail is a message from another relay; redis_inner.h explains the
 * fields. */
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "relay/backplane/redis_link.h"
#include "transport/tls/tls_system.h"

/* How often the deadlines of the links (connections to Redis) are checked, and
 * due probes (empty test messages) are sent. */
#define SWEEP_MS 200

/* --- the loop ------------------------------------------------------------- */

void redis_flush(struct redis *r)
{
    stream_env_flush(&r->env);
}

int redis_fd(const struct redis *r)
{
    return r->env.inbox.fd;
}

/* Handles the dials, reads and writes that NNG's threads have completed. */
static void drain_inbox(struct redis *r)
{
    struct inbox_node *next = NULL;
    for (struct inbox_node *n = inbox_take(&r->env.inbox); n != NULL;
         n = next) {
        next = n->next;
        if (n->kind == INBOX_DIAL) {
            redis_link_dialed(r, n->owner);
        } else {
            redis_link_io_done(((struct stream *)n->owner)->user, n->kind);
        }
    }
}

/* Runs every SWEEP_MS, and at once if a link's change has set probe_all_due.
 * redis_peers_tick() then probes every relay, and clears that flag. */
static void sweep(struct redis *r, uint64_t now_ms)
{
    if (now_ms < r->sweep_ms && !r->probe_all_due) {
        return;
    }
    r->sweep_ms = now_ms + SWEEP_MS;
    for (size_t i = 0; i < REDIS_LINKS_MAX; i++) {
        redis_link_tick(&r->links[i], now_ms);
    }
    redis_peers_tick(r, now_ms);
}

/* Returns the next mail from the links that have input, and its sender's
 * lease. */
static bool next_ready(struct redis *r, uint64_t *out_from, struct bytes *out)
{
    struct list_node *n = NULL;
    while ((n = list_first(&r->ready)) != NULL) {
        struct redis_link *l = LIST_OWNER(n, struct redis_link, in_ready);
        struct bytes mail;
        if (!redis_link_next(l, &mail)) {
            continue; /* the link has left `ready`, so the loop ends */
        }
        /* A mail starts with the sender's lease, in big-endian order.
         * take_message() in redis_replies.c has dropped all messages that have
         * no more than that. */
        *out_from = 0;
        for (size_t i = 0; i < REDIS_HEAD_BYTES; i++) {
            *out_from = *out_from << 8 | mail.data[i];
        }
        *out = (struct bytes){mail.data + REDIS_HEAD_BYTES,
                              mail.n - REDIS_HEAD_BYTES};
        r->counts.received++;
        return true;
    }
    return false;
}

bool redis_next(struct redis *r, uint64_t now_ms, uint64_t *out_from,
                struct bytes *out)
{
    /* NNG's threads queue completed I/O in the inbox. inbox_doze() prepares for
     * sleep, and fails if more has come meanwhile. A reply may also have set
     * probe_all_due, which needs another sweep. */
    do {
        drain_inbox(r);
        stream_env_reap(&r->env, redis_conn_ended);
        sweep(r, now_ms);
        if (next_ready(r, out_from, out)) {
            inbox_rouse(&r->env.inbox); /* more mail may wait */
            return true;
        }
        redis_flush(r);
    } while (r->probe_all_due || !inbox_doze(&r->env.inbox));
    return false;
}

/* --- opening and closing -------------------------------------------------- */

/* A file for TLS, and the name of its setting for error messages. `path` is
 * NULL if no file is set. */
struct tls_file {
    const char *setting;
    const char *path;
};

/* Returns the certificate authority that verifies Redis: redis-ca, else the
 * Baton cluster's, else the system's. */
static struct tls_file authority_of(const struct backplane_options *o)
{
    if (o->redis_ca_file != NULL) {
        return (struct tls_file){"redis-ca", o->redis_ca_file};
    }
    return o->tls_ca_file != NULL
               ? (struct tls_file){"cluster-tls-ca", o->tls_ca_file}
               : (struct tls_file){"the system's authorities",
                                   tls_system_authorities()};
}

/* Redis' certificate must match the URL's host. The exception is an IP address
 * with a private authority, because each node of a Redis Cluster has another
 * address. */
static void expect_host(struct redis *r, const char *ca)
{
    struct in_addr v4;
    const char *address = r->url.address;
    const int ipv6 = address[0] == '[';
    /* The host is the address without its port and IPv6's two brackets. */
    (void)snprintf(r->tls_host, sizeof r->tls_host, "%.*s",
                   (int)(strrchr(address, ':') - address) - 2 * ipv6,
                   address + ipv6);
    const bool is_number =
        ipv6 == 1 || inet_pton(AF_INET, r->tls_host, &v4) == 1;
    r->tls.host = is_number && strcmp(ca, tls_system_authorities()) != 0
                      ? NULL
                      : r->tls_host;
}

static bool make_tls(struct redis *r, const struct backplane_options *o,
                     char *error, size_t error_bytes)
{
    const struct tls_file ca = authority_of(o);
    /* The relay's certificate for the Baton cluster is used only if no TLS
     * setting for Redis is set. */
    const bool own = o->redis_cert_key_file != NULL || o->redis_ca_file != NULL;
    const struct tls_files files = {
        .ca = ca.path,
        .cert_key = own ? o->redis_cert_key_file : o->tls_cert_key_file,
        .key = own ? o->redis_key_file : o->tls_key_file,
        .foreign = true};
    const char *wrong = NULL;
    char why[TLS_WHY_BYTES];
    r->tls = (struct tls_side){.identity = tls_open(&files, &wrong, why),
                               .role = TLS_DIALS};
    if (r->tls.identity == NULL) {
        char setting[TLS_SETTING_BYTES];
        tls_setting_of(&files, wrong, own ? "redis" : "cluster-tls", setting);
        (void)snprintf(error, error_bytes,
                       "%s: %s can't be used for TLS with Redis (%s)",
                       wrong == ca.path ? ca.setting : setting, wrong, why);
        return false;
    }
    expect_host(r, ca.path);
    return true;
}

bool redis_check(const struct backplane_options *options, char *error,
                 size_t error_bytes)
{
    struct redis *r = calloc(1, sizeof *r);
    ASSERT(r != NULL);
    const bool good =
        redis_url_parse(options->redis, &r->url, error, error_bytes) &&
        (!r->url.tls || make_tls(r, options, error, error_bytes));
    tls_close(r->tls.identity);
    free(r);
    return good;
}

struct redis *redis_open(const struct backplane_options *options, char *error,
                         size_t error_bytes)
{
    struct redis_url url;
    if (!redis_url_parse(options->redis, &url, error, error_bytes)) {
        return NULL;
    }
    net_start();
    struct redis *r = calloc(1, sizeof *r);
    if (r == NULL || !stream_env_init(&r->env)) {
        (void)snprintf(error, error_bytes, "out of memory or descriptors");
        free(r);
        return NULL;
    }
    r->url = url;
    r->queue_bytes =
        options->queue_bytes == 0 ? 4u << 20 : options->queue_bytes;
    r->answer_ms = options->answer_ms == 0 ? 10000 : options->answer_ms;
    list_init(&r->ready);
    /* All hash slots use the first sending link until Redis redirects them. */
    memset(r->routes, REDIS_FIRST_SENDER, sizeof r->routes);
    if (url.tls && !make_tls(r, options, error, error_bytes)) {
        redis_close(r);
        return NULL;
    }
    redis_link_start(r, REDIS_LISTENS, url.address);
    redis_link_start(r, REDIS_FIRST_SENDER, url.address);
    /* From now on, completed I/O wakes the loop through redis_fd(). */
    (void)inbox_doze(&r->env.inbox);
    return r;
}

void redis_close(struct redis *r)
{
    for (size_t i = 0; i < REDIS_LINKS_MAX; i++) {
        redis_link_stop(&r->links[i]);
    }
    const uint64_t until = host_now_ms() + NET_CLOSE_MS;
    do {
        drain_inbox(r);
        stream_env_reap(&r->env, redis_conn_ended);
    } while (net_wait_end(&r->env.inbox, until));
    /* NNG hasn't ended all operations in time, and may still write to this
     * memory. So it isn't freed. */
    if (r->env.inbox.users_n > 0) {
        return;
    }
    tls_close(r->tls.identity);
    if (r->reply != NULL) {
        freeReplyObject(r->reply);
    }
    stream_env_fini(&r->env);
    redis_peers_fini(r);
    free(r);
}
