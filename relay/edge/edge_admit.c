/* edge_admit.c - decides whether a client may proceed, by its page's Origin and
 * by the rate limits of its address and user. It also logs refusals, at a
 * limited rate, because any stranger can cause them. edge.h tells the story. */
#include <ctype.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "client/system.h"
#include "host/log/log.h"
#include "proto/codec.h"
#include "relay/common/origin.h"
#include "relay/edge/edge_inner.h"
#include "relay/edge/forwarded.h"
#include "transport/http/http_listen.h"

/* --- Origin --------------------------------------------------------------- */

static bool origin_is_allowed(const struct edge *e,
                              const struct http_request *r, const char *origin)
{
    return e->o.origins[0] != 0 ? origin_is_listed(e->o.origins, origin)
                                : origin_is_at(origin, r->headers[HEADER_HOST]);
}

/* The log names the refused Origin, so that the operator can add it. */
static void log_refused_origin(struct edge *e, char *origin)
{
    if (!log_is_due(&e->origin_log_ms, client_now_ms())) {
        return;
    }
    for (char *c = origin; *c != 0; c++) {
        *c = isalnum((unsigned char)*c) || strchr(".:/-[]", *c) ? *c : '?';
    }
    log_write(LOG_WARN,
              "origin_refused origin=\"%.100s\" action=\"if it's yours, add "
              "it to the setting origin\"",
              origin);
}

void edge_note_refused_token(struct edge *e, struct access_client *access,
                             const struct token_refusal *why)
{
    e->counts.refused_token++;
    e->counts.unproven += why->verdict == TOKEN_UNPROVEN;
    access_log_token_refused(access, why);
    if (!log_is_due(&e->token_log_ms, client_now_ms())) {
        return;
    }
    char text[TOKEN_WHY_BYTES];
    struct token_refusal logged = *why;
    if (logged.personal) {
        (void)snprintf(logged.found, sizeof logged.found, "no such name");
    }
    token_refusal_text(&logged, text, sizeof text);
    for (char *c = text; *c != 0; c++) {
        *c = *c == '"' ? '\'' : *c;
    }
    log_write(LOG_WARN,
              "token_refused claim=%s why=\"%s\" action=\"baton-token check "
              "explains a refused token\"",
              logged.claim[0] != 0 ? logged.claim : "none", text);
}

void edge_log_large_headers(struct edge *e)
{
    const uint64_t refused_n = httpd_count(e->server).refused_large;
    if (refused_n > e->large_refused_n &&
        log_is_due(&e->large_log_ms, e->slice.now_ms)) {
        log_write(LOG_WARN,
                  "headers_refused why=\"%s\" action=\"see which cookies this "
                  "host has: each request brings all of them\"",
                  HTTP_HEAD_TOO_LONG);
    }
    e->large_refused_n = refused_n;
}

bool edge_admit_origin(struct edge *e, const struct http_request *r,
                       char **out_origin)
{
    const char *header = r->headers[HEADER_ORIGIN];
    char origin[ORIGIN_BYTES];
    if (header[0] == 0) {
        return true;
    }
    /* An overlong Origin becomes "null", which only the pattern * allows. */
    (void)snprintf(origin, sizeof origin, "%s",
                   strlen(header) < sizeof origin ? header : "null");
    if (origin_is_allowed(e, r, origin)) {
        *out_origin = strdup(origin);
        return *out_origin != NULL;
    }
    e->counts.refused_origin++;
    log_refused_origin(e, origin);
    return false;
}

/* --- addresses ------------------------------------------------------------ */

/* False: no proxy of ours has passed the client's address on. */
static bool forwarded_address(const struct edge *e,
                              const struct http_event *incoming,
                              struct bytes *out)
{
    const char *const *headers = incoming->request->headers;
    const char *list = headers[HEADER_X_FORWARDED_FOR][0] != 0
                           ? headers[HEADER_X_FORWARDED_FOR]
                           : headers[HEADER_FORWARDED];
    if (e->o.forwarded == 0 || list[0] == 0) {
        return false;
    }
    *out = forwarded_client(codec_text(list), e->o.forwarded);
    return true;
}

uint32_t edge_address(const struct edge *e, const struct http_event *incoming)
{
    struct bytes address;
    return forwarded_address(e, incoming, &address)
               ? http_address_text_hash(address, e->o.seed)
               : http_peer(incoming->conn);
}

/* Returns a view of `out`, which is empty if the client has gone already. */
static struct bytes peer_address(const struct http_conn *c,
                                 char out[INET6_ADDRSTRLEN])
{
    struct sockaddr_storage peer;
    socklen_t n = sizeof peer;
    const bool known =
        getpeername(http_socket(c), (struct sockaddr *)&peer, &n) == 0 &&
        getnameinfo((struct sockaddr *)&peer, n, out, INET6_ADDRSTRLEN, NULL, 0,
                    NI_NUMERICHOST) == 0;
    return codec_text(known ? out : "");
}

struct access_client *edge_access_record(struct edge *e,
                                         const struct http_event *incoming,
                                         const char *via)
{
    char text[INET6_ADDRSTRLEN];
    struct bytes address;
    if (!e->o.access_log) {
        return NULL;
    }
    if (!forwarded_address(e, incoming, &address)) {
        address = peer_address(incoming->conn, text);
    }
    e->access_n++;
    return access_log_begin(e->access_n, via, address);
}

/* --- rate limits ---------------------------------------------------------- */

/* Charges one action to the rate limit of the address or user with this hash.
 * Returns false if the limit is exceeded.
 *
 * The table has a fixed size, so that clients can't make it grow. An owner's
 * bucket is among the BUCKETS_NEAR entries from its hash on. */
static bool charge(struct edge *e, uint32_t hash, uint32_t per_second)
{
    const uint32_t owner_hash = hash == 0 ? 1 : hash;
    struct bucket *chosen = NULL;
    if (per_second == 0) {
        return true;
    }
    for (uint32_t i = 0; i < BUCKETS_NEAR; i++) {
        struct bucket *b = &e->buckets[(owner_hash + i) % BUCKETS_N];
        if (b->owner_hash == owner_hash) {
            chosen = b;
            break;
        }
        /* A new owner evicts the bucket that has used the least of its limit,
         * because forgetting that bucket gives away the least. Each charge
         * moves a bucket's `mark` further into the future (util/rate.h). */
        if (chosen == NULL || b->mark < chosen->mark) {
            chosen = b;
        }
    }
    if (chosen->owner_hash != owner_hash) {
        *chosen = (struct bucket){.owner_hash = owner_hash};
    }
    return rate_pay(&chosen->mark, client_now_ms(), per_second);
}

bool edge_admit_address(struct edge *e, uint32_t address)
{
    return charge(e, address, e->o.connects_per_second);
}

bool edge_admit_message(struct edge *e, uint32_t address)
{
    /* An address has three limits. Each one alters the hash differently, and so
     * gets a bucket of its own. */
    return charge(e, ~address, e->o.address_messages_per_second);
}

bool edge_admit_request(struct edge *e, uint32_t address)
{
    return charge(e, address ^ 0x55555555u, e->o.backend_requests_per_second);
}

bool edge_admit_user(struct edge *e, const struct token_grant *grant)
{
    uint64_t namespace_hash = XXH3_64bits_withSeed(
        grant->namespace_name, strlen(grant->namespace_name), e->o.seed);
    return charge(e,
                  (uint32_t)XXH3_64bits_withSeed(
                      grant->user, strlen(grant->user), namespace_hash),
                  e->o.user_connects_per_second);
}
