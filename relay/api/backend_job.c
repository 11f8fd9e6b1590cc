/* The tools that all routes of the HTTP API use for a job: libbaton clients,
 * calls to the cluster, and JSON answers. backend_inner.h has their contracts,
 * and backend.h tells a request's story. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

#include <openssl/evp.h>

#include "client/client.h"
#include "client/events.h"
#include "client/names/names.h"
#include "client/system.h"
#include "host/log/log.h"
#include "relay/api/backend_inner.h"
#include "relay/common/json_scan.h"
#include "util/text/digits.h"

/* An HTTP session's right to lead ends with the lease of the libbaton client
 * that carries the session. So the lease has at least this TTL, even if the
 * setting ttl-ms is shorter. */
#define LEASE_MIN_MS 10000
/* Just before a heartbeat, a lease has somewhat less than two thirds of its TTL
 * left. A TTL of twice the right still covers a whole right then. */
#define LEASE_PER_RIGHT 2
/* Enough for the keys and numbers of any answer, and a session's handle. */
#define ANSWER_BYTES 512

/* --- clients -------------------------------------------------------------- */

static void log_not_opened(const char *why)
{
    static uint64_t log_due_ms;
    if (log_is_due(&log_due_ms, client_now_ms())) {
        log_write(LOG_ERROR,
                  "client_not_opened why=\"%s\" action=\"backends get 503; "
                  "raise the relay's limits, or correct the file\"",
                  why);
    }
}

static struct baton *open_baton(const struct backend *b, uint32_t uplink,
                                uint32_t ttl_ms)
{
    const struct relay_config *c = b->config;
    const struct baton_options o = {
        .endpoints = uplink == CLUSTER_MAP_DEFAULT
                         ? setting_given(c->endpoints)
                         : b->uplinks->map.clusters[uplink].endpoints,
        .label = b->uplinks->o.label,
        .ttl_ms = (uint32_t)max_u64(c->ttl_ms, ttl_ms),
        .without_json = true,
        .tls_ca_file = setting_given(c->cluster_tls_ca),
        .tls_cert_key_file = setting_given(c->cluster_tls_cert_key),
    };
    /* The relay has chosen the cluster already, so libbaton must use no map. */
    const struct baton_place without_map = {
        .cluster_map = "", .token_file = c->cluster_token_file};
    struct baton *baton = NULL;
    struct epoll_event readable = {.events = EPOLLIN};
    char why[512] = "";
    const struct client_options all = {.options = &o,
                                       .place = &without_map,
                                       .tls_key_file = c->cluster_tls_key,
                                       .sibling =
                                           b->uplinks->all[uplink].baton};
    if (client_open(&all, &baton, why, sizeof why) != BATON_OK) {
        log_not_opened(why);
        return NULL;
    }
    /* Many namespaces use this client. A call beyond one namespace's write rate
     * must fail instead of waiting, or it would delay the others. */
    client_share(baton);
    if (epoll_ctl(b->epoll_fd, EPOLL_CTL_ADD, baton_fd(baton), &readable) !=
        0) {
        log_not_opened("out of memory");
        (void)baton_close(baton, BATON_LEAVE_ABANDON, 0);
        return NULL;
    }
    return baton;
}

struct baton *backend_connect(const struct backend *b, uint32_t uplink)
{
    return open_baton(b, uplink, LEASE_MIN_MS);
}

struct backend_client *backend_client(struct backend *b,
                                      const char *namespace_name)
{
    const uint32_t uplink = uplinks_find(b->uplinks, namespace_name);
    struct backend_client *c = &b->clients[uplink];
    if (c->baton == NULL) {
        c->baton = backend_connect(b, uplink);
        c->right_max_ms = LEASE_MIN_MS / LEASE_PER_RIGHT;
    }
    return c->baton != NULL ? c : NULL;
}

/* Chooses the shortest lease that covers the right, because a successor must
 * wait for the whole lease if this relay dies. */
struct backend_client *backend_client_for_right(struct backend *b,
                                                const char *namespace_name,
                                                uint64_t right_ms)
{
    static const uint32_t rights_ms[BACKEND_LONG_LEASES] = {
        10000, 30000, 100000, BACKEND_RIGHT_MAX_MS};
    ASSERT(right_ms <= BACKEND_RIGHT_MAX_MS);
    if (right_ms <= LEASE_MIN_MS / LEASE_PER_RIGHT) {
        return backend_client(b, namespace_name);
    }
    size_t i = 0;
    while (i + 1 < countof(rights_ms) && rights_ms[i] < right_ms) {
        i++;
    }
    const uint32_t uplink = uplinks_find(b->uplinks, namespace_name);
    struct backend_client *c = &b->long_clients[uplink][i];
    if (c->baton == NULL) {
        c->baton = open_baton(b, uplink, LEASE_PER_RIGHT * rights_ms[i]);
        c->right_max_ms = rights_ms[i];
    }
    return c->baton != NULL ? c : NULL;
}

/* --- calls ---------------------------------------------------------------- */

struct baton_call waiter_call(struct waiter *w,
                              void (*done)(struct waiter *w,
                                           const struct baton_reply *reply))
{
    w->done = done;
    return (struct baton_call){.tag = (uintptr_t)w};
}

void waiter_submitted(struct waiter *w, enum baton_status status)
{
    if (status == BATON_OK) {
        return;
    }
    struct baton_reply reply = {.status = status};
    (void)snprintf(reply.message, sizeof reply.message,
                   "this relay can't ask the cluster: %s", status_name(status));
    w->done(w, &reply);
}

struct baton_call job_call(struct backend_job *job,
                           void (*done)(struct waiter *w,
                                        const struct baton_reply *reply))
{
    struct baton_call call = waiter_call(&job->waiter, done);
    call.correlated = true;
    memcpy(call.correlation_id, job->correlation_id,
           sizeof call.correlation_id);
    return call;
}

const Pb__EventsResult *job_reply_events(const struct backend_job *job)
{
    static const Pb__EventsResult none = PB__EVENTS_RESULT__INIT;
    /* client_polled() returns the wire message of the current reply. */
    const Pb__ClientMessage *m =
        (const Pb__ClientMessage *)client_polled(job->client->baton);
    return m != NULL && m->result_case == PB__CLIENT_MESSAGE__RESULT_EVENTS
               ? m->events
               : &none;
}

struct correlation_text backend_correlation(const Pb__Delivery *d)
{
    struct correlation_text text = {""};
    const size_t n = d->correlation_id.len;
    if (2 * n + 1 == sizeof text.hex) {
        hex_write(text.hex, d->correlation_id.data, n);
    }
    return text;
}

/* --- scopes --------------------------------------------------------------- */

struct scope_names scope_names_of(struct baton_scope scope)
{
    struct scope_names names = {"", "", ""};
    memcpy(names.namespace_name, scope.namespace_name,
           strnlen(scope.namespace_name, NAME_BYTES_MAX));
    memcpy(names.group, scope.group, strnlen(scope.group, NAME_BYTES_MAX));
    memcpy(names.device, scope.device, strnlen(scope.device, NAME_BYTES_MAX));
    return names;
}

bool scope_matches_event(struct baton_scope scope, const Pb__Event *e)
{
    const bool group = scope.device[0] == 0;
    return e->group_scope == group &&
           (group || names_same(e->device, scope.device)) &&
           names_same(e->group, scope.group) &&
           names_same(e->namespace_, scope.namespace_name);
}

/* --- answers -------------------------------------------------------------- */

char *backend_dump(json_t *value)
{
    char *text = json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY);
    ASSERT(text != NULL);
    json_decref(value);
    return text;
}

static json_t *error_of(enum baton_status status, const char *message)
{
    /* A truncated message may end within a character, which jansson refuses. */
    json_t *text = json_string(message);
    return json_pack("{s:s, s:o}", "error", status_name(status), "message",
                     text != NULL ? text : json_string("refused"));
}

char *backend_error(enum baton_status status, const char *message)
{
    return backend_dump(error_of(status, message));
}

/* The nodes' own HTTP API uses the same codes (docs/reference/protocol.md). */
static uint32_t http_status(enum baton_status status)
{
    static const uint16_t codes[] = {
        [BATON_INVALID] = 400,     [BATON_UNSUPPORTED] = 400,
        [BATON_NOT_ALLOWED] = 403, [BATON_NOT_FOUND] = 404,
        [BATON_CONFLICT] = 409,    [BATON_STALE_EPOCH] = 409,
        [BATON_EXPIRED] = 410,     [BATON_LIMIT] = 429,
    };
    return (size_t)status < countof(codes) && codes[status] != 0 ? codes[status]
                                                                 : 503;
}

void job_finish(struct backend_job *job, uint32_t status, char *json)
{
    job->status = status;
    job->json = json;
    list_append(&job->backend->answered, &job->node);
}

struct json_writer answer_begin(size_t more_bytes)
{
    struct json_writer w;
    json_init(&w, malloc(ANSWER_BYTES + more_bytes), ANSWER_BYTES + more_bytes);
    json_object_begin(&w);
    return w;
}

char *answer_end(struct json_writer *w)
{
    json_object_end(w);
    const size_t n = json_finish(w);
    ASSERT(n > 0);
    return w->out;
}

void job_put_member(const struct backend_job *job, struct json_writer *w,
                    const char *device)
{
    const struct bytes user = room_member_in(job->request.user, device);
    if (user.n > 0) {
        json_key(w, "user");
        json_text(w, user);
    }
}

void message_put_data(struct json_writer *w, const Pb__Delivery *d)
{
    const struct bytes data = {d->data.data, d->data.len};
    const bool binary = strcmp(d->kind, BYTES_KIND) == 0;
    if (!binary && (data.n == 0 || json_scan_is_value(data))) {
        json_key(w, "data");
        json_raw(w, data.n == 0 ? codec_text("null") : data);
        return;
    }
    /* Base64: 4 bytes for every 3, another 4 for the rest, and a NUL. */
    uint8_t *text = malloc(data.n / 3 * 4 + 5);
    ASSERT(text != NULL);
    (void)EVP_EncodeBlock(text, data.data, (int)data.n);
    json_put_text(w, "data_base64", (const char *)text);
    free(text);
}

void job_answer(struct backend_job *job, struct json_writer *w)
{
    job_finish(job, 200, answer_end(w));
}

void job_fail(struct backend_job *job, enum baton_status status,
              const char *message)
{
    job_finish(job, http_status(status), backend_error(status, message));
}

void job_fail_with_code(struct backend_job *job, uint32_t code,
                        const char *error, const char *message)
{
    /* An escape takes up to 6 bytes. */
    struct json_writer w = answer_begin(6 * strlen(message));
    json_put_text(&w, "error", error);
    json_put_text(&w, "message", message);
    job_finish(job, code, answer_end(&w));
}

void job_too_long(struct backend_job *job, const char *message)
{
    job_finish(job, 413, backend_error(BATON_LIMIT, message));
}

uint32_t backend_retry_ms(const struct backend_client *c,
                          const struct baton_reply *reply)
{
    if (reply->reason != REASON_WRITES_QUOTA) {
        return 0;
    }
    const Pb__ClientMessage *m =
        (const Pb__ClientMessage *)client_polled(c->baton);
    return m != NULL ? m->retry_ms : 0;
}

void job_throttled(struct backend_job *job, const char *message,
                   uint32_t retry_ms)
{
    json_t *error = error_of(BATON_LIMIT, message);
    (void)json_object_set_new(error, "retry_ms", json_integer(retry_ms));
    job_finish(job, http_status(BATON_LIMIT), backend_dump(error));
}

bool job_refused(struct backend_job *job, const struct baton_reply *reply)
{
    if (reply->status == BATON_OK) {
        return false;
    }
    if (reply->reason == REASON_VALUE_BYTES ||
        reply->reason == REASON_MESSAGE_BYTES) {
        job_too_long(job, reply->message);
        return true;
    }
    const uint32_t retry_ms = backend_retry_ms(job->client, reply);
    if (retry_ms != 0) {
        job_throttled(job, reply->message, retry_ms);
        return true;
    }
    /* This relay's own lease has ended. The HTTP caller would take a 410 for
     * the end of its session, but only needs to retry. */
    if (reply->status == BATON_EXPIRED || reply->reason == REASON_NO_LEASE) {
        job_fail(job, BATON_UNAVAILABLE,
                 "this relay had lost the cluster: try again");
        return true;
    }
    /* After a conflict, reply->detail has the key's current revision, or the
     * highest sequence in the request's series of writes. */
    json_t *error = error_of(reply->status, reply->message);
    if (reply->reason == REASON_KEY_REVISION) {
        (void)json_object_set_new(error, "revision",
                                  json_integer(reply->detail));
    } else if (reply->reason == REASON_SUPERSEDED) {
        (void)json_object_set_new(error, "sequence",
                                  json_integer(reply->detail));
    } else if (reply->reason == REASON_HELD) {
        (void)json_object_set_new(error, "held", json_true());
    }
    job_finish(job, http_status(reply->status), backend_dump(error));
    return true;
}
