/* edge_api.c - carries a POST of the app's backend from the HTTP server to the
 * API (relay/api/backend.h), and the answer back. edge.h tells the story.
 *
 *   head --> token verified --> body --> revocations --> backend_start()
 *                                          checked            |
 *   answer <-- edge_api_flush() <-- backend_next_answer() <---'
 *
 * Until its body is complete, a request holds nothing that others need.
 *
 * Two other requests pass through here. GET /v1/watch gets the same checks of
 * its head, and then belongs to edge_stream.c. A closing page's goodbye has its
 * token in the body, which edge_goodbye.c answers at once. */
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>

#include "client/system.h"
#include "relay/edge/edge_inner.h"

/* The revocations are the relay's copy of the cluster's list of revoked tokens.
 * If that copy is out of date, a request waits this long for an update, since
 * most requests need the cluster anyway. may_start() has the exceptions. */
#define REVOCATIONS_WAIT_MS 6000
/* A caller that has closed its sending side may wait this long for a page to
 * answer its /v1/send. */
#define HALF_CLOSED_MS 1000
/* Some callers close their sending side right after the request, and still read
 * the answer. Such a FIN arrives within this time, even if TCP resends it. A
 * later FIN means that the caller has given up. */
#define HALF_CLOSE_LAG_MS 250
/* The time between two checks of the waiting calls. There may be thousands,
 * which are too many for each turn. */
#define WAITING_CHECK_MS 250
/* The HTTP server's own timeout is a 503, which asks for a retry although the
 * work may have been done. So a wait ends before that. */
#define WAIT_MAX_MS (EDGE_ANSWER_MS - 2000)

/* One request, from its head until its answer. */
struct edge_call {
    enum edge_user kind;
    struct http_conn *conn;
    enum request_path path; /* PATH_NONE: a goodbye */
    /* For a goodbye, the Origin of the closing page; otherwise NULL. */
    char *origin;
    /* The header Content-Encoding. It may be cut off, since no known encoding
     * is that long. */
    char encoding[64];
    struct token_grant grant;
    struct access_client *access; /* NULL without the access log */
    struct backend_job *job;      /* NULL until the API has the request */
    struct share_hold descriptor;
    struct list_node in_waiting; /* in e->waiting_calls */
    /* The revocations' version (read_n) when the token was last checked. */
    uint64_t judged_n;
    /* A request is late if the relay's copy of the revocations was too old when
     * its body arrived, at complete_ms. It then waits in e->late_calls, with a
     * copy of its body. */
    struct list_node in_late;
    struct share_hold late_share;
    uint64_t complete_ms;
    uint8_t *body;
    size_t body_n;
};

/* --- the end -------------------------------------------------------------- */

static void end_call(struct edge *e, struct edge_call *call)
{
    resource_release(&call->descriptor);
    resource_release(&call->late_share);
    list_remove(&call->in_late);
    list_remove(&call->in_waiting);
    if (call->job != NULL) {
        backend_abandon(call->job);
    }
    e->calls_n -= call->path != PATH_NONE;
    free(call->origin);
    free(call->access);
    free(call->body);
    free(call);
}

/* Ends the call, and frees `json`. */
static void answer(struct edge *e, struct edge_call *call, uint32_t status,
                   char *json)
{
    const size_t n = strlen(json);
    /* The newline replaces the NUL, since the body is sent by length. */
    json[n] = '\n';
    e->counts.requests_failed += status != 200 && call->path != PATH_NONE;
    http_answer(call->conn,
                &(struct http_answer){.status = status,
                                      .type = "application/json",
                                      .body = {(uint8_t *)json, n + 1}});
    free(json);
    end_call(e, call);
}

/* Ends the call, and returns false. */
static bool refuse(struct edge *e, struct edge_call *call,
                   struct edge_verdict v)
{
    /* A call that has started is refused only for its token. Its other ends are
     * those of a wait. */
    if (call->job == NULL || v.status == BATON_NOT_ALLOWED) {
        access_log_end(call->access, v.code, v.text);
    }
    answer(e, call, v.code, backend_error(v.status, v.text));
    return false;
}

#define VERDICT(code, status, text) ((struct edge_verdict){code, status, text})

/* --- the head ------------------------------------------------------------- */

static bool refuse_token(struct edge *e, struct edge_call *call,
                         const struct token_refusal *why)
{
    static const char advice[] =
        "; baton-token sign --backend --config FILE "
        "writes the claims that this relay's settings need";
    char text[TOKEN_WHY_BYTES + sizeof advice];
    token_refusal_text(why, text, TOKEN_WHY_BYTES);
    if (why->verdict == TOKEN_WRONG_ISSUER ||
        why->verdict == TOKEN_WRONG_AUDIENCE ||
        why->verdict == TOKEN_BAD_CLAIMS) {
        memcpy(text + strlen(text), advice, sizeof advice);
    }
    edge_note_refused_token(e, call->access, why);
    const uint32_t code = token_is_forbidden(why->verdict) ? 403 : 401;
    return refuse(e, call, VERDICT(code, BATON_NOT_ALLOWED, text));
}

/* Verifies that the token is a backend's, and sets call->grant. Returns false
 * if the call was refused and freed. */
static bool check_token(struct edge *e, struct edge_call *call,
                        const char *token)
{
    static_assert(HTTP_HEAD_MAX > TOKEN_BYTES_MAX + 4096,
                  "space for other headers");
    struct token_refusal why;
    if (token == NULL) {
        return refuse(
            e, call,
            VERDICT(401, BATON_NOT_ALLOWED,
                    "expected the header Authorization: Bearer TOKEN"));
    }
    /* NULL, false: a backend has no Origin, and proves no device key. */
    const struct token_question question = {
        e->keys, &e->o.rules, codec_text(token), (int64_t)time(NULL),
        NULL,    false};
    if (token_source_verify(e->o.source, &question, &call->grant, &why) ==
        TOKEN_OK) {
        access_log_identify(call->access, &call->grant, "");
        return (call->grant.scopes & TOKEN_SCOPE_BACKEND) != 0 ||
               refuse(e, call,
                      VERDICT(
                          403, BATON_NOT_ALLOWED,
                          "this is a user's token: expected " TOKEN_BACKEND_WORD
                          " in baton_scope, as baton-token sign --backend "
                          "writes it"));
    }
    if (why.newer_key) {
        /* This starts a fetch, so that a later request finds a new key. */
        (void)token_source_ask(e->o.source, token_source_fetches(e->o.source));
    }
    return refuse_token(e, call, &why);
}

/* Runs the cheap checks first. */
static bool admit(struct edge *e, struct edge_call *call,
                  const struct http_event *incoming)
{
    if (e->draining) {
        return refuse(e, call,
                      VERDICT(503, BATON_UNAVAILABLE,
                              "this relay is stopping: try another one"));
    }
    if (!edge_admit_request(e, edge_address(e, incoming))) {
        return refuse(
            e, call,
            VERDICT(429, BATON_BUSY,
                    "this address exceeds backend-requests-per-second: try "
                    "again later"));
    }
    return check_token(e, call, http_bearer(incoming->request));
}

/* A goodbye counts against its address' rate limit for new connections. */
static bool admit_goodbye(struct edge *e, struct edge_call *call,
                          const struct http_event *incoming)
{
    if (!edge_admit_address(e, edge_address(e, incoming))) {
        e->counts.refused_rate++;
        return refuse(
            e, call,
            VERDICT(429, BATON_BUSY, "too many connections from this address"));
    }
    return edge_admit_origin(e, incoming->request, &call->origin) ||
           refuse(e, call,
                  VERDICT(403, BATON_NOT_ALLOWED,
                          "this Origin isn't in the relay's setting origin"));
}

void edge_api_request(struct edge *e, const struct http_event *incoming,
                      enum request_path path)
{
    const char *encoding = incoming->request->headers[HEADER_CONTENT_ENCODING];
    struct edge_call *call = malloc(sizeof *call);
    ASSERT(call != NULL);
    *call = (struct edge_call){
        .kind = EDGE_CALL, .conn = incoming->conn, .path = path};
    memcpy(call->encoding, encoding,
           strnlen(encoding, sizeof call->encoding - 1));
    call->access = edge_access_record(
        e, incoming, path == PATH_NONE ? "goodbye" : "http_api");
    http_set_user(call->conn, call);
    if (path == PATH_NONE) {
        if (admit_goodbye(e, call, incoming)) {
            http_read_body(call->conn, EDGE_FRAME_MAX + TOKEN_BYTES_MAX);
        }
        return;
    }
    e->counts.requests++;
    e->calls_n++;
    if (admit(e, call, incoming)) {
        http_trust(call->conn);
        http_read_body(call->conn, REQUEST_BYTES_MAX);
    }
}

void edge_api_watch(struct edge *e, const struct http_event *incoming)
{
    struct edge_call *call = malloc(sizeof *call);
    ASSERT(call != NULL);
    /* It counts as a request of the backend until its stream takes over. It has
     * no route, but PATH_NONE would mean a goodbye, so it gets PATH_END. */
    *call = (struct edge_call){
        .kind = EDGE_CALL, .conn = incoming->conn, .path = PATH_END};
    call->access = edge_access_record(e, incoming, "http_api");
    e->counts.requests++;
    e->calls_n++;
    if (admit(e, call, incoming)) {
        http_trust(call->conn);
        edge_stream_open(e, incoming, &call->grant);
        end_call(e, call);
    }
}

/* --- the body ------------------------------------------------------------- */

/* Tells the API whether the caller still waits, and for how long. Only the
 * kernel knows how long a request has waited for a paused relay, and whether
 * its caller has left meanwhile. */
static struct caller_state caller_state_of(void *caller)
{
    const struct edge_call *call = caller;
    struct tcp_info info;
    socklen_t n = sizeof info;
    if (getsockopt(http_socket(call->conn), IPPROTO_TCP, TCP_INFO, &info, &n) !=
        0) {
        return (struct caller_state){.closed = false};
    }
    const bool closed = info.tcpi_state != TCP_ESTABLISHED;
    /* Both fields are ages in ms. The last data was the request, and the last
     * ACK came with the FIN. So their difference is how long after its request
     * the caller closed. */
    const bool closed_late =
        closed &&
        info.tcpi_last_data_recv > info.tcpi_last_ack_recv + HALF_CLOSE_LAG_MS;
    return (struct caller_state){.closed = closed,
                                 .waited_ms = info.tcpi_last_data_recv,
                                 .hung_up = closed_late ||
                                            info.tcpi_state == TCP_CLOSE};
}

/* Passes the request to the API. The token is compared with the revocations
 * only now, since it may have been revoked while a slow body arrived. */
static void start(struct edge *e, struct edge_call *call, struct bytes body)
{
    struct token_refusal why;
    /* The device's name is empty, since a backend has no device. */
    if (!edge_revoke_admits(e, &call->grant, "", &why)) {
        (void)refuse_token(e, call, &why);
        return;
    }
    const struct backend_request q = {.path = call->path,
                                      .grant = &call->grant,
                                      .body = body,
                                      .caller = call,
                                      .caller_state = caller_state_of,
                                      .encoding = call->encoding};
    call->job = backend_start(e->o.backend, &q);
    if (backend_job_waits(call->job)) {
        call->judged_n = edge_revoke_list(e, &call->grant)->read_n;
        list_append(&e->waiting_calls, &call->in_waiting);
    }
}

/* True if the relay's copy of the revocations is recent enough for this
 * call. */
static bool may_start(const struct edge *e, const struct edge_call *call)
{
    const struct revocations *list = edge_revoke_list(e, &call->grant);
    /* These routes only read, and answer even without a majority. So they
     * accept an old copy of the revocations, as a page's hello does. */
    const bool may_be_stale =
        call->path == PATH_LEADER || call->path == PATH_PRESENCE;
    return revocations_cover(list, call->complete_ms) ||
           (may_be_stale && list->in_force &&
            !revocations_are_late(list, client_now_ms()));
}

static void take_request(struct edge *e, struct edge_call *call,
                         struct bytes body)
{
    const struct share_owner owner = {call->grant.namespace_name,
                                      call->grant.user};
    if (!resource_take(&e->shares.descriptors,
                       edge_namespace_owner(&call->grant), 1,
                       &call->descriptor)) {
        (void)refuse(e, call, VERDICT(503, BATON_BUSY, EDGE_FULL_TEXT));
        return;
    }
    call->complete_ms = client_now_ms();
    if (may_start(e, call)) {
        start(e, call, body);
        return;
    }
    if (!resource_take(&e->shares.late_calls, owner, 1, &call->late_share)) {
        (void)refuse(e, call, VERDICT(503, BATON_BUSY, BACKEND_REQUESTS_TEXT));
        return;
    }
    call->body = malloc(body.n + 1);
    ASSERT(call->body != NULL);
    memcpy(call->body, body.data, body.n);
    call->body_n = body.n;
    list_append(&e->late_calls, &call->in_late);
}

static void take_goodbye(struct edge *e, struct edge_call *call,
                         struct bytes body)
{
    const struct edge_verdict v =
        edge_goodbye(e, call->origin, body, call->access);
    if (v.status != BATON_OK) {
        (void)refuse(e, call, v);
        return;
    }
    char *json = strdup("{}");
    ASSERT(json != NULL);
    answer(e, call, v.code, json);
}

void edge_api_event(struct edge *e, const struct http_event *event)
{
    static_assert(REQUEST_BYTES_MAX == 262144, "as in the sentence");
    struct edge_call *call = event->user;
    const bool goodbye = call->path == PATH_NONE;
    if (event->type == HTTP_BODY) {
        (goodbye ? take_goodbye : take_request)(e, call, event->data);
    } else if (event->type == HTTP_TOO_LONG) {
        (void)refuse(
            e, call,
            VERDICT(413, BATON_LIMIT,
                    goodbye
                        ? "a goodbye is at most as long as a frame and a token"
                        : "a request has at most 262144 bytes"));
    } else {
        ASSERT(event->type == HTTP_GONE);
        end_call(e, call);
    }
}

/* A caller may close its side at once, and still read a prompt answer. */
static bool has_given_up(struct edge_call *call)
{
    const struct caller_state caller = caller_state_of(call);
    return caller.closed && caller.waited_ms > HALF_CLOSED_MS;
}

/* Ends the calls whose token or time has lapsed while they waited, and three
 * kinds of calls whose caller has hung up: a session's renewal that waits for
 * news (/v1/sessions), a request to a page (/v1/send), and a follower
 * (/v1/leader). */
static void check_waiting_calls(struct edge *e, uint64_t now_ms)
{
    if (now_ms < e->waiting_check_ms) {
        return;
    }
    e->waiting_check_ms = now_ms + WAITING_CHECK_MS;
    struct list_node *next = NULL;
    for (struct list_node *node = list_first(&e->waiting_calls); node != NULL;
         node = next) {
        struct edge_call *call = LIST_OWNER(node, struct edge_call, in_waiting);
        char buffer[TOKEN_WHY_BYTES];
        next = list_after(&e->waiting_calls, node);
        const char *error =
            edge_token_recheck(e, &call->grant, &call->judged_n, buffer);
        if (error != NULL) {
            (void)refuse(e, call, VERDICT(401, BATON_NOT_ALLOWED, error));
        } else if (call->path == PATH_SESSIONS &&
                   caller_state_of(call).closed) {
            (void)refuse(
                e, call,
                VERDICT(503, BATON_UNAVAILABLE,
                        "a renewal waits only while its connection is open"));
        } else if (call->path == PATH_SEND && has_given_up(call)) {
            (void)refuse(e, call,
                         VERDICT(504, BATON_UNKNOWN,
                                 "a request waits for a page only while its "
                                 "connection is open"));
        } else if (call->path == PATH_LEADER && has_given_up(call)) {
            (void)refuse(
                e, call,
                VERDICT(503, BATON_UNAVAILABLE,
                        "a follower waits only while its connection is open"));
        } else if (call->path != PATH_SESSIONS &&
                   now_ms >= call->complete_ms + WAIT_MAX_MS) {
            (void)refuse(e, call,
                         VERDICT(504, BATON_UNKNOWN,
                                 "no answer came in time: the work may have "
                                 "been done"));
        }
    }
}

void edge_api_resume(struct edge *e, uint64_t now_ms)
{
    struct list_node *next = NULL;
    check_waiting_calls(e, now_ms);
    for (struct list_node *node = list_first(&e->late_calls); node != NULL;
         node = next) {
        struct edge_call *call = LIST_OWNER(node, struct edge_call, in_late);
        next = list_after(&e->late_calls, node);
        if (may_start(e, call)) {
            list_remove(node);
            resource_release(&call->late_share);
            start(e, call, (struct bytes){call->body, call->body_n});
        } else if (now_ms >= call->complete_ms + REVOCATIONS_WAIT_MS) {
            (void)refuse(
                e, call,
                VERDICT(
                    503, BATON_NO_QUORUM,
                    "no majority of the cluster answered in time; nothing was "
                    "done: try again, at any relay"));
        }
    }
}

void edge_api_flush(struct edge *e)
{
    struct backend_answer a;
    while (backend_next_answer(e->o.backend, &a)) {
        struct edge_call *call = a.caller;
        call->job = NULL;
        answer(e, call, a.status, a.json);
    }
}
