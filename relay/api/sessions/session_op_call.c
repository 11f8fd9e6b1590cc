/* A session's secret and tab, and the ends of the calls for it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/crypto.h>
#include <openssl/sha.h>

#include "proto/text/digits.h"
#include "relay/api/sessions/session_op.h"

#define TAB_HASH_BYTES 12

_Static_assert(PART_SECRET_BYTES == SHA256_DIGEST_LENGTH, "room for a hash");

/* --- secrets and names ---------------------------------------------------- */

/* The cluster checks this secret when it attaches the session. For a sealed
 * one, it covers all that the handle says. */
void part_secret(const struct session_part *p, uint8_t out[PART_SECRET_BYTES])
{
    char text[REQUEST_HANDLE_BYTES + NAME_BYTES_MAX + 1];
    struct session_key key = p->key;
    if (key.traits == 0) {
        memcpy(out, key.secret, sizeof key.secret);
        return;
    }
    key.id = 0;
    request_handle(&key, text);
    const size_t n = strlen(text);
    (void)snprintf(text + n, sizeof text - n, "/%s", part_namespace(p));
    (void)SHA256((const uint8_t *)text, strlen(text), out);
}

/* A plain session's tab has its TTL, and proves its secret. A repeated open has
 * the same tab, by which it finds its session. */
void part_tab(const struct session_part *p, char out[NAME_BYTES_MAX + 1])
{
    const char *given = part_asked(p)->tab;
    uint8_t secret[PART_SECRET_BYTES];
    uint8_t hash[SHA256_DIGEST_LENGTH];
    char hex[2 * TAB_HASH_BYTES + 1];
    part_secret(p, secret);
    (void)SHA256(secret, BATON_SECRET_BYTES, hash);
    hex_write(hex, hash, TAB_HASH_BYTES);
    if (p->key.traits == 0) {
        (void)snprintf(out, NAME_BYTES_MAX + 1, PLAIN_TAB_PREFIX "%u-%s",
                       p->key.ttl_ms, hex);
    } else if (given[0] != 0 && (p->key.traits & TRAIT_SLOT) == 0) {
        memcpy(out, given, NAME_BYTES_MAX + 1);
    } else {
        (void)snprintf(out, NAME_BYTES_MAX + 1, "%.*s#%.*s",
                       NAME_BYTES_MAX - TAB_SUFFIX_BYTES,
                       given[0] != 0 ? given : PART_DEFAULT_TAB,
                       TAB_SUFFIX_BYTES - 1, hex);
    }
}

bool part_owns(const struct session_part *p, const struct http_session *s)
{
    return s != NULL && s->verified && s->key.traits == p->key.traits &&
           s->key.ttl_ms == p->key.ttl_ms &&
           CRYPTO_memcmp(s->key.secret, p->key.secret, BATON_SECRET_BYTES) ==
               0 &&
           strcmp(s->names[0], part_namespace(p)) == 0;
}

/* --- calls ---------------------------------------------------------------- */

struct baton_call part_call(struct session_part *p,
                            void (*done)(struct waiter *w,
                                         const struct baton_reply *reply))
{
    struct baton_call call = waiter_call(&p->waiter, done);
    call.correlated = true;
    memcpy(call.correlation_id, p->request->job->correlation_id,
           sizeof call.correlation_id);
    p->request->calls_n++;
    return call;
}

struct session_part *part_answered(struct waiter *w)
{
    struct session_part *p = LIST_OWNER(w, struct session_part, waiter);
    if (--p->request->calls_n == 0) {
        sessions_wake(p->client->backend, &p->request->woken);
    }
    return p;
}

void part_fail(struct session_part *p, enum baton_status status,
               const char *message)
{
    ASSERT(p->failure == NULL);
    p->stage = PART_FAILED;
    p->failure = calloc(1, sizeof *p->failure);
    ASSERT(p->failure != NULL);
    p->failure->status = status;
    (void)snprintf(p->failure->message, sizeof p->failure->message, "%s",
                   message);
}

void part_moved(struct session_part *p)
{
    part_fail(
        p, BATON_BUSY,
        "another relay has this session now: send one request for it at a "
        "time");
}

bool part_refused(struct session_part *p, const struct baton_reply *reply)
{
    if (reply->status == BATON_OK) {
        return false;
    }
    if (reply_is_gone(reply)) {
        p->stage = PART_ENDED;
    } else if (reply->reason == REASON_OTHER_LEASE) {
        part_moved(p);
    } else if (reply->reason == REASON_PARTITION_COUNT) {
        /* After a CONFLICT, a worker waits for its name. */
        part_fail(p, BATON_INVALID, reply->message);
    } else if (reply->status == BATON_EXPIRED ||
               reply->reason == REASON_NO_LEASE) {
        /* The end of this relay's lease isn't the caller's matter. */
        part_fail(p, BATON_UNAVAILABLE,
                  "this relay had lost the cluster: try again");
    } else {
        part_fail(p, reply->status, reply->message);
    }
    return true;
}

void part_foreign(struct session_part *p)
{
    if (part_asked(p)->op == OP_OPEN) {
        part_fail(p, BATON_CONFLICT,
                  "another session of this device has this tab; after a crash, "
                  "the name is free within that session's TTL");
    } else {
        p->stage = PART_ENDED;
    }
}
