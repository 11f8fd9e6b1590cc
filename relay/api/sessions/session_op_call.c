/* A session's secret and tab, and the ends of the calls for it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/crypto.h>
#include <openssl/sha.h>

#include "proto/text/digits.h"
#include "relay/api/sessions/session_op.h"

#define TAB_HASH_BYTES 12

_Static_assert(SESSION_SECRET_BYTES == SHA256_DIGEST_LENGTH, "room for a hash");

/* --- secrets and names ---------------------------------------------------- */

/* The cluster checks this secret when it attaches the session. For a sealed
 * one, it covers all that the handle says. */
void session_op_secret(const struct session_op *p,
                       uint8_t out[SESSION_SECRET_BYTES])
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
    (void)snprintf(text + n, sizeof text - n, "/%s", session_op_namespace(p));
    (void)SHA256((const uint8_t *)text, strlen(text), out);
}

/* A plain session's tab has its TTL, and proves its secret. A repeated open has
 * the same tab, by which it finds its session. */
void session_op_tab(const struct session_op *p, char out[NAME_BYTES_MAX + 1])
{
    const char *given = session_op_request(p)->tab;
    uint8_t secret[SESSION_SECRET_BYTES];
    uint8_t hash[SHA256_DIGEST_LENGTH];
    char hex[2 * TAB_HASH_BYTES + 1];
    session_op_secret(p, secret);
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
                       given[0] != 0 ? given : SESSION_DEFAULT_TAB,
                       TAB_SUFFIX_BYTES - 1, hex);
    }
}

bool session_op_owns(const struct session_op *p, const struct http_session *s)
{
    return s != NULL && s->verified && s->key.traits == p->key.traits &&
           s->key.ttl_ms == p->key.ttl_ms &&
           CRYPTO_memcmp(s->key.secret, p->key.secret, BATON_SECRET_BYTES) ==
               0 &&
           strcmp(s->names[0], session_op_namespace(p)) == 0;
}

/* --- calls ---------------------------------------------------------------- */

struct baton_call session_op_call(struct session_op *p,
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

struct session_op *session_op_answered(struct waiter *w)
{
    struct session_op *p = LIST_OWNER(w, struct session_op, waiter);
    if (--p->request->calls_n == 0) {
        sessions_wake(p->client->backend, &p->request->woken);
    }
    return p;
}

void session_op_fail(struct session_op *p, enum baton_status status,
                     const char *message)
{
    ASSERT(p->failure == NULL);
    p->stage = STAGE_FAILED;
    p->failure = calloc(1, sizeof *p->failure);
    ASSERT(p->failure != NULL);
    p->failure->status = status;
    (void)snprintf(p->failure->message, sizeof p->failure->message, "%s",
                   message);
}

void session_op_moved(struct session_op *p)
{
    session_op_fail(
        p, BATON_BUSY,
        "another relay has this session now: send one request for it at a "
        "time");
}

bool session_op_refused(struct session_op *p, const struct baton_reply *reply)
{
    if (reply->status == BATON_OK) {
        return false;
    }
    if (reply_is_gone(reply)) {
        p->stage = STAGE_ENDED;
    } else if (reply->reason == REASON_OTHER_LEASE) {
        session_op_moved(p);
    } else if (reply->reason == REASON_PARTITION_COUNT) {
        /* After a CONFLICT, a worker waits for its name. */
        session_op_fail(p, BATON_INVALID, reply->message);
    } else if (reply->status == BATON_EXPIRED ||
               reply->reason == REASON_NO_LEASE) {
        /* The end of this relay's lease isn't the caller's matter. */
        session_op_fail(p, BATON_UNAVAILABLE,
                        "this relay had lost the cluster: try again");
    } else {
        session_op_fail(p, reply->status, reply->message);
    }
    return true;
}

void session_op_foreign(struct session_op *p)
{
    if (session_op_request(p)->op == OP_OPEN) {
        session_op_fail(
            p, BATON_CONFLICT,
            "another session of this device has this tab; after a crash, "
            "the name is free within that session's TTL");
    } else {
        p->stage = STAGE_ENDED;
    }
}
