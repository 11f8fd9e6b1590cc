/* Runs the requests to POST /v1/sessions: admits each one, steps its operations
 * in rounds, and lets a renewal wait until a role changes. sessions.h tells the
 * story, and session_op.h draws an operation's stages.
 *
 * An *operation* is the request's work for one session. In a *round*, each
 * operation makes at most one call to the cluster. A request's *owner* is its
 * namespace and user, who get a fair share of each limit.
 *
 * A request with a list fails as a whole only if every session fails with an
 * error other than EXPIRED. For `close`, one such error is enough.
 *
 * If the caller hangs up while `open` waits, the relay opens no session, or
 * closes the new session unless a retry has received it. A caller that
 * half-closes must do so within 250 ms of its request, and gets 503 if the
 * relay begins that `open` more than a second late. If a retried `try` finds
 * the first attempt's session without a right at another relay, that session
 * lasts for its TTL. After a change of relay, the close that follows a dropped
 * waiting renewal also waits for the length of one right. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/sha.h>

#include "client/system.h"
#include "domain/role_state.h"
#include "relay/api/sessions/session_op.h"
#include "relay/api/sessions/session_term.h"
#include "relay/common/json_scan.h"

/* Beyond this number of HTTP sessions, a relay refuses opens by the owners'
 * shares (relay/common/resource.h). */
#define SESSIONS_MAX 65536
/* The limits for a relay's waiting renewals. A renewal beyond its share is
 * answered without a wait, and with the flag `crowded`. */
#define WAITING_MAX       4096
#define WAITING_BYTES_MAX (64u << 20)
/* The limit for unanswered calls to the cluster. With its reserve, it's half of
 * a client's CALLS_MAX, which leaves calls for the other routes. A round beyond
 * its owner's share is tried again after a pause. */
#define ROUND_CALLS_MAX 16384
#define ROUND_PAUSE_MS  5

void sessions_init(struct backend *b)
{
    list_init(&b->sessions.woken);
    resource_init(&b->sessions.shares.sessions,
                  share_among_users(SESSIONS_MAX));
    resource_init(&b->sessions.shares.calls,
                  share_among_users(ROUND_CALLS_MAX));
    resource_init(&b->sessions.shares.renewals, share_among_users(WAITING_MAX));
    resource_init(&b->sessions.shares.renewal_bytes,
                  share_among_users(WAITING_BYTES_MAX));
}

/* --- admission ------------------------------------------------------------ */

/* Makes the secret for a new handle. If the request has an `id`, all relays
 * derive the same secret from it, so a repeated open can attach the first
 * attempt's session. Returns false if the system has no random bytes. */
static bool make_secret(const struct backend_job *job,
                        uint8_t out[BATON_SECRET_BYTES])
{
    const struct api_request *r = &job->request;
    /* Four names with their slashes, and the id's 20 digits and a NUL. */
    char text[4 * (NAME_BYTES_MAX + 1) + 21];
    uint8_t hash[SHA256_DIGEST_LENGTH];
    if (r->id == 0) {
        return client_fill_random(out, BATON_SECRET_BYTES);
    }
    (void)snprintf(text, sizeof text, "%" PRIu64 "/%s/%s/%s/%s", r->id,
                   job->namespace_name, r->user, r->device, r->sessions.pool);
    (void)SHA256((const uint8_t *)text, strlen(text), hash);
    memcpy(out, hash, BATON_SECRET_BYTES);
    return true;
}

/* Lets the renewal wait if its owner's shares allow that. The job then counts
 * as a waiting renewal, and no longer as an ordinary request. */
static void admit_waiting(struct session_job *request)
{
    struct backend *b = request->job->backend;
    const size_t bytes = sizeof *request->job + sizeof *request +
                         request->job->request.body_bytes +
                         request->ops_n * (sizeof(struct session_op) +
                                           sizeof(struct session_named));
    const struct share_owner owner = job_owner(request->job);
    request->crowded =
        !resource_allows(&b->sessions.shares.renewal_bytes, owner, bytes) ||
        !resource_take(&b->sessions.shares.renewals, owner, 1,
                       &request->job->share);
    if (!request->crowded) {
        resource_hold(&b->sessions.shares.renewal_bytes, owner, bytes,
                      &request->waiting_bytes);
        b->counts.renewals_waiting++;
    }
}

/* Gives each operation its key: the parsed handle from the request, or `opened`
 * for a new session. Also chooses a libbaton client whose lease outlasts the
 * time for which an answer may let the caller lead. Returns false if such a
 * client can't be opened now. */
static bool make_ops(struct session_job *request,
                     const struct session_key *opened)
{
    struct backend_job *job = request->job;
    const struct session_named *named = job->request.sessions.named;
    for (uint32_t i = 0; i < request->ops_n; i++) {
        struct session_op *op = &request->ops[i];
        op->request = request;
        op->key = named != NULL ? named[i].key : *opened;
        op->seen = named != NULL ? named[i].seen : op->seen;
        op->client =
            key_is_plain(&op->key)
                ? job->client
                : backend_client_for_right(job->backend, job->namespace_name,
                                           key_right_ms(&op->key));
        if (op->client == NULL) {
            return false;
        }
    }
    return true;
}

/* Unless the request is refused at once, a later sessions_turn() ends the
 * job. */
static void start_ops(struct backend_job *job)
{
    const struct api_request *r = &job->request;
    /* An open creates one session, or one for each slot of a pool. Other
     * requests name existing sessions. */
    const uint32_t n = r->op == OP_OPEN
                           ? (uint32_t)max_u64(r->sessions.slots, 1)
                           : r->sessions.named_n;
    struct session_key opened = {.ttl_ms = (uint32_t)r->ttl_ms,
                                 .traits = r->sessions.traits};
    if (r->op == OP_OPEN &&
        (!resource_allows(&job->backend->sessions.shares.sessions,
                          job_owner(job), n) ||
         !make_secret(job, opened.secret))) {
        job_fail(job, BATON_BUSY,
                 "this relay holds too many sessions: try another one");
        return;
    }
    struct session_job *request =
        calloc(1, sizeof *request + n * sizeof request->ops[0]);
    ASSERT(request != NULL);
    request->job = job;
    request->ops_n = n;
    request->number = ++job->backend->sessions.requests_n;
    request->arrived_ms = client_now_ms();
    if (!make_ops(request, &opened)) {
        free(request);
        job_fail(job, BATON_UNAVAILABLE, BACKEND_NO_CLIENT);
        return;
    }
    if (r->wait_ms > 0) {
        admit_waiting(request);
    }
    job->sessions = request;
    for (uint32_t i = 0; i < n; i++) {
        session_op_begin(&request->ops[i]);
    }
    sessions_wake(job->backend, &request->woken);
}

/* Gives a role's state its stored form. False: that is too long. */
static bool wrap_role_state(struct api_request *r)
{
    if (r->data.n == 0 || (r->sessions.named[0].key.traits & TRAIT_ROLE) == 0 ||
        !json_scan_is_value(r->data)) {
        return true;
    }
    uint8_t *stored = malloc(r->data.n + ROLE_STATE_ENVELOPE_BYTES);
    ASSERT(stored != NULL);
    r->data = role_state_wrap(r->data, stored);
    free(r->decoded);
    r->decoded = stored;
    return r->data.n <= BATON_STATE_BYTES_MAX;
}

void route_sessions_start(struct backend_job *job)
{
    if (job->request.op == OP_PUBLISH) {
        session_publish_start(job);
    } else if (job->request.data.n > BATON_STATE_BYTES_MAX) {
        job_too_long(job, "a state has at most 65536 bytes");
    } else if (!wrap_role_state(&job->request)) {
        job_too_long(job, "a role's state has at most 65525 bytes of JSON");
    } else if (job->request.op == OP_SAVE) {
        session_save_start(job);
    } else {
        start_ops(job);
    }
}

/* --- rounds --------------------------------------------------------------- */

/* Answers the request, and frees it. */
static void finish(struct session_job *request)
{
    struct backend *b = request->job->backend;
    for (uint32_t i = 0; i < request->ops_n; i++) {
        session_op_conclude(&request->ops[i]);
    }
    sessions_answer(request);
    for (uint32_t i = 0; i < request->ops_n; i++) {
        session_op_fini(&request->ops[i]);
    }
    heap_drop(&b->sessions.deadlines, &request->timer);
    list_remove(&request->woken);
    b->counts.renewals_waiting -= resource_is_held(&request->waiting_bytes);
    resource_release(&request->waiting_bytes);
    request->job->sessions = NULL;
    free(request);
}

/* Returns when the request's wait is over; 0: it must be answered now. A wait
 * takes at most half of a TTL, so that the caller has time to renew again. */
static uint64_t wait_until_ms(const struct session_job *request)
{
    const struct backend_job *job = request->job;
    uint64_t wait_ms = min_u64(job->request.wait_ms, LONG_POLL_MAX_MS);
    /* waiting_bytes is held only if admit_waiting() has allowed the wait. */
    if (!resource_is_held(&request->waiting_bytes) || job->caller == NULL ||
        job->backend->stopping) {
        return 0;
    }
    for (uint32_t i = 0; i < request->ops_n; i++) {
        if (session_op_has_news(&request->ops[i])) {
            return 0;
        }
        wait_ms = min_u64(wait_ms, request->ops[i].key.ttl_ms / 2);
    }
    return request->arrived_ms + wait_ms;
}

/* A *right*, the time for which the caller may lead, counts from our read of
 * the session, so a wait uses it up. This reads the leading sessions again, for
 * a fresh right. But news, such as a grant, isn't delayed by a read while half
 * of the right is left. Returns true if a read has begun. */
static bool reread_holders(struct session_job *request, bool has_news)
{
    const uint64_t now_ms = client_now_ms();
    bool any = false;
    for (uint32_t i = 0; i < request->ops_n; i++) {
        struct session_op *op = &request->ops[i];
        if (op->stage == STAGE_READY && session_op_leads(op) &&
            (!has_news || now_ms > op->read_ms + session_op_right_ms(op) / 2)) {
            op->stage = STAGE_READ;
            session_op_step(op);
            any = true;
        }
    }
    return any;
}

/* Steps each operation once. Returns true if the request can be answered.
 * Otherwise a reply, an event or the timer wakes it again. */
static bool run_round(struct session_job *request)
{
    struct backend *b = request->job->backend;
    bool awaits_close = false;
    for (uint32_t i = 0; i < request->ops_n; i++) {
        session_op_step(&request->ops[i]);
        awaits_close |= request->ops[i].stage == STAGE_AWAIT_CLOSE;
    }
    /* A call that was refused at once has woken the request again. */
    if (awaits_close || request->calls_n > 0 || list_is_in(&request->woken)) {
        return false;
    }
    const uint64_t until_ms = wait_until_ms(request);
    if (client_now_ms() < until_ms) {
        request->waited = true;
        heap_put(&b->sessions.deadlines,
                 (struct heap_item){until_ms, 0, &request->timer});
        return false;
    }
    const bool waited = request->waited && request->job->caller != NULL;
    request->waited = false;
    /* A wait that was cut short (until_ms is 0) counts as news. */
    return !waited || !reread_holders(request, until_ms == 0);
}

/* Runs a woken request's next round, unless the last round still has calls
 * under way. May free the request. */
static void advance(struct session_job *request)
{
    struct backend *b = request->job->backend;
    const struct share_owner owner = job_owner(request->job);
    if (request->calls_n > 0) {
        return;
    }
    resource_release(&request->calls);
    if (!resource_allows(&b->sessions.shares.calls, owner, 1)) {
        heap_put(&b->sessions.deadlines,
                 (struct heap_item){client_now_ms() + ROUND_PAUSE_MS, 0,
                                    &request->timer});
    } else if (run_round(request)) {
        finish(request);
    } else if (request->calls_n > 0) {
        resource_hold(&b->sessions.shares.calls, owner, request->calls_n,
                      &request->calls);
    }
}

uint64_t sessions_turn(struct backend *b, uint64_t now_ms)
{
    /* When the relay shuts down, all deadlines count as due. */
    struct heap_item due;
    while (heap_take(&b->sessions.deadlines, b->stopping ? UINT64_MAX : now_ms,
                     &due)) {
        sessions_wake(b,
                      &LIST_OWNER(due.place, struct session_job, timer)->woken);
    }
    for (struct list_node *n = list_first(&b->sessions.woken); n != NULL;
         n = list_first(&b->sessions.woken)) {
        /* list_remove() does this, too, but clang-tidy can't follow it
         * there. */
        b->sessions.woken.head.next = n->next;
        list_remove(n);
        advance(LIST_OWNER(n, struct session_job, woken));
    }
    return heap_at(&b->sessions.deadlines, 1);
}

void sessions_abandon(struct backend_job *job)
{
    if (job->sessions != NULL) {
        sessions_wake(job->backend, &job->sessions->woken);
    }
}

bool sessions_may_wait(const struct backend_job *job)
{
    return job->sessions != NULL &&
           resource_is_held(&job->sessions->waiting_bytes);
}
