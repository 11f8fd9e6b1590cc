#include <ctype.h>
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

static bool origin_may(const struct edge *e, const struct http_request *r,
                       const char *origin)
{
    return e->o.origins[0] != 0 ? origin_is_listed(e->o.origins, origin)
                                : origin_is_at(origin, r->headers[HEADER_HOST]);
}

/* The log names the refused Origin, so that the operator can add it. */
static void tell_refused(struct edge *e, char *origin)
{
    if (!log_is_due(&e->origin_told_ms, client_now_ms())) {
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

void edge_log_refused_token(struct edge *e, const struct token_refusal *why)
{
    if (!log_is_due(&e->token_told_ms, client_now_ms())) {
        return;
    }
    char text[TOKEN_WHY_BYTES];
    struct token_refusal told = *why;
    if (told.personal) {
        (void)snprintf(told.found, sizeof told.found, "no such name");
    }
    token_refusal_text(&told, text, sizeof text);
    for (char *c = text; *c != 0; c++) {
        *c = *c == '"' ? '\'' : *c;
    }
    log_write(LOG_WARN,
              "token_refused claim=%s why=\"%s\" action=\"baton-token check "
              "explains a refused token\"",
              told.claim[0] != 0 ? told.claim : "none", text);
}

void edge_log_large_headers(struct edge *e)
{
    const uint64_t refused_n = httpd_count(e->server).refused_large;
    if (refused_n > e->large_told_n &&
        log_is_due(&e->large_told_ms, e->slice.now_ms)) {
        log_write(LOG_WARN,
                  "headers_refused why=\"%s\" action=\"see which cookies this "
                  "host has: each request brings all of them\"",
                  HTTP_HEAD_TOO_LONG);
    }
    e->large_told_n = refused_n;
}

bool edge_admit_origin(struct edge *e, const struct http_request *r,
                       char **out_origin)
{
    const char *header = r->headers[HEADER_ORIGIN];
    char origin[ORIGIN_BYTES];
    if (header[0] == 0) {
        return true;
    }
    (void)snprintf(origin, sizeof origin, "%s",
                   strlen(header) < sizeof origin ? header : "null");
    if (origin_may(e, r, origin)) {
        *out_origin = strdup(origin);
        return *out_origin != NULL;
    }
    e->counts.refused_origin++;
    tell_refused(e, origin);
    return false;
}

/* --- rate limits ---------------------------------------------------------- */

uint32_t edge_address(const struct edge *e, const struct http_event *asked)
{
    const char *const *headers = asked->request->headers;
    const char *list = headers[HEADER_X_FORWARDED_FOR][0] != 0
                           ? headers[HEADER_X_FORWARDED_FOR]
                           : headers[HEADER_FORWARDED];
    if (e->o.forwarded == 0 || list[0] == 0) {
        return http_peer(asked->conn);
    }
    return http_address_text_hash(
        forwarded_client(codec_text(list), e->o.forwarded), e->o.seed);
}

static bool take(struct edge *e, uint32_t hash, uint32_t per_second)
{
    const uint32_t whose = hash == 0 ? 1 : hash;
    struct bucket *chosen = NULL;
    if (per_second == 0) {
        return true;
    }
    for (uint32_t i = 0; i < BUCKETS_NEAR; i++) {
        struct bucket *b = &e->buckets[(whose + i) % BUCKETS_N];
        if (b->whose == whose) {
            chosen = b;
            break;
        }
        /* Replace the entry that has used least of its limit: it loses
         * least. */
        if (chosen == NULL || b->mark < chosen->mark) {
            chosen = b;
        }
    }
    if (chosen->whose != whose) {
        *chosen = (struct bucket){.whose = whose};
    }
    return rate_pay(&chosen->mark, client_now_ms(), per_second);
}

bool edge_admit_address(struct edge *e, uint32_t address)
{
    return take(e, address, e->o.connects_per_second);
}

bool edge_admit_message(struct edge *e, uint32_t address)
{
    return take(e, ~address, e->o.address_messages_per_second);
}

bool edge_admit_request(struct edge *e, uint32_t address)
{
    /* another entry than those of its connections and messages */
    return take(e, address ^ 0x55555555u, e->o.backend_requests_per_second);
}

bool edge_admit_user(struct edge *e, const struct token_grant *grant)
{
    uint64_t space = XXH3_64bits_withSeed(
        grant->namespace_name, strlen(grant->namespace_name), e->o.seed);
    return take(
        e,
        (uint32_t)XXH3_64bits_withSeed(grant->user, strlen(grant->user), space),
        e->o.user_connects_per_second);
}
