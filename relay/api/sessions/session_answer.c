/* Computes the rights that a request to /v1/sessions gives its caller, and
 * writes the answer's JSON. sessions.h explains rights and has the numbered
 * rules.
 *
 * A *right* is the time for which the caller may work without another answer.
 * `seen` sums up an answer's roles; the caller sends it back, so that any relay
 * can find out what is news to that caller.
 *
 * A *grant* is the cluster's decision that a session holds a baton. A *worker*
 * is a session that holds numbered partitions.
 *
 * A plain session is opened with only `user`, `device`, `ttl_ms` and
 * `priority`. If it is renewed with only `session`, its answer has only
 * `session`, `ttl_ms`, `leads`, `epoch` and `leads_ms`. Its right is 98% of the
 * shortest of its TTL, the policy's yield_ms and the rest of a hand-off. The
 * remaining time of the relay's lease limits every right.
 *
 * If an epoch returns after an answer without it, the relay had lost contact
 * with the cluster, and nobody else led in between.
 *
 * One answer carries up to 1 MiB of states. Further grants appear in the next
 * answer. */
#include <stdlib.h>
#include <string.h>

#include <openssl/evp.h>
#include <xxhash.h>

#include "client/system.h"
#include "domain/reasons.h"
#include "domain/role_state.h"
#include "relay/api/sessions/session_op.h"
#include "relay/common/json_scan.h"

/* The caller's clock and ours may each drift by 1 %, so the caller gets only
 * this much of a right. */
#define CERTAIN_PERCENT 98
/* Upper bounds for the JSON of one session and of one partition, without states
 * and error messages. */
#define SESSION_BYTES   576
#define PARTITION_BYTES 112

/* --- rights --------------------------------------------------------------- */

/* Returns the earliest deadline by which the caller should yield that baton; 0:
 * no hand-off waits. A hand-off of the device's baton also takes the
 * group's. */
static uint64_t yield_until_ms(const struct http_session *s,
                               enum session_baton baton)
{
    const uint64_t own_ms = s->roles[baton].yield_until_ms;
    const uint64_t device_ms = s->roles[OF_DEVICE].yield_until_ms;
    /* If either is 0, the sum is the other one. */
    return own_ms != 0 && device_ms != 0 ? min_u64(own_ms, device_ms)
                                         : own_ms + device_ms;
}

/* A plain session (one without the newer options) may be in an old cluster,
 * where a new holder doesn't wait for the former holder to stop. There, only
 * the policy's yield_ms is certain: a hand-off that begins right after our read
 * of the session gives the holder that long. */
uint64_t session_op_right_ms(const struct session_op *op)
{
    const uint64_t right_ms = key_right_ms(&op->key);
    return key_is_plain(&op->key) ? min_u64(right_ms, op->policy_yield_ms)
                                  : right_ms;
}

/* True if the lease on which the read found the session is still valid. */
static bool lease_holds(const struct session_op *op)
{
    return op->lease == op->client->lease &&
           baton_right_ms(op->client->baton) > 0;
}

/* The answer hides a baton that the caller didn't ask for, or whose former
 * holder's state doesn't fit into the answer (`withheld`). */
uint64_t session_op_epoch(const struct session_op *op, enum session_baton baton)
{
    const uint64_t epoch = session_op_role(op, baton)->epoch;
    const struct predecessor_state *state = &op->states[baton];
    return key_uses(&op->key, baton) && lease_holds(op) &&
                   !(state->withheld && state->epoch == epoch)
               ? epoch
               : 0;
}

/* Returns a hash of the partitions to which a worker gets a right; 0: none. The
 * hash stands for all of them in `seen`. It's a sum, so that the order of a
 * relay's map doesn't matter. */
static uint64_t hash_partitions(const struct session_op *op)
{
    const struct map *all = &op->watch.session->partitions;
    uint64_t sum = 0;
    for (uint32_t i = 0; i < all->size; i++) {
        const struct http_role *role = all->entries[i].value;
        if (role != NULL && role->epoch != 0) {
            const uint64_t words[] = {all->entries[i].key, role->epoch,
                                      role->yield_until_ms != 0};
            sum += XXH3_64bits(words, sizeof words);
        }
    }
    return sum != 0 && lease_holds(op) ? sum : 0;
}

bool session_op_leads(const struct session_op *op)
{
    return session_op_epoch(op, OF_GROUP) != 0 ||
           session_op_epoch(op, OF_DEVICE) != 0 || hash_partitions(op) != 0;
}

/* Records a right, and returns its `leads_ms`. The right outlasts neither the
 * session's TTL nor our lease.
 *
 * leads_ms is the time from the request's arrival to the right's end. The
 * caller counts it from when it sent the request, which is earlier. So the
 * caller stops before the end that we record.
 *
 * A right usually begins at the arrival. But a renewal may wait here for news
 * (a long poll), which would use the right up. So its right begins at our last
 * read of the session from the cluster. With the arrival at 0 s, that read at 4
 * s and a right of 3 s, the right ends at 7 s, and leads_ms is 98 % of 7 s. */
static uint64_t give_right(const struct session_op *op,
                           enum session_baton baton)
{
    struct http_session *s = op->watch.session;
    const struct session_job *request = op->request;
    const uint64_t now_ms = client_now_ms();
    const bool may_wait = resource_is_held(&request->waiting_bytes);
    const uint64_t from_ms = may_wait ? op->read_ms : request->arrived_ms;
    uint64_t until_ms =
        min_u64(from_ms + session_op_right_ms(op), s->expires_ms);
    until_ms = min_u64(until_ms, now_ms + baton_right_ms(op->client->baton));
    if (key_is_plain(&op->key)) {
        if (yield_until_ms(s, baton) != 0) {
            until_ms = min_u64(until_ms, yield_until_ms(s, baton));
        }
        /* If the session came from another relay, the caller may still have an
         * *inherited* right from there. We assumed that it lasts a whole TTL
         * (rule 3). But the policy's yield_ms, which we now know, limited that
         * relay's rights too, so we shorten the assumed right.
         *
         * The limit counts from now, because that relay could still give a
         * right between this request's arrival and the session's move. */
        http_session_limit_inherited(s, now_ms + session_op_right_ms(op));
    }
    http_session_note_right(s, baton, until_ms);
    return (max_u64(until_ms, request->arrived_ms) - request->arrived_ms) *
           CERTAIN_PERCENT / 100;
}

/* Adds a role to the summary that the caller returns with its next renewal. */
static void note_seen(const struct session_op *op, enum session_baton baton,
                      uint64_t epoch, struct seen_roles *seen)
{
    seen->epochs[baton] = epoch;
    if (epoch != 0 && yield_until_ms(op->watch.session, baton) != 0) {
        seen->yields |= 1u << baton;
    }
}

bool session_op_has_news(const struct session_op *op)
{
    struct seen_roles now = {.yields = 0};
    if (op->stage != STAGE_READY) {
        return true;
    }
    if (key_is_worker(&op->key)) {
        now.partitions_hash = hash_partitions(op);
    } else {
        note_seen(op, OF_GROUP, session_op_epoch(op, OF_GROUP), &now);
        note_seen(op, OF_DEVICE, session_op_epoch(op, OF_DEVICE), &now);
    }
    return memcmp(&now, &op->seen, sizeof now) != 0;
}

/* --- JSON ----------------------------------------------------------------- */

static void put_state(struct json_writer *w, struct bytes state)
{
    if (json_scan_is_value(state)) {
        json_key(w, "state");
        json_raw(w, state); /* as it was written */
        return;
    }
    /* Base64: 4 bytes for every 3, another 4 for the rest, and a NUL. */
    uint8_t *text = malloc(state.n / 3 * 4 + 5);
    ASSERT(text != NULL);
    (void)EVP_EncodeBlock(text, state.data, (int)state.n);
    json_put_text(w, "state_base64", (const char *)text);
    free(text);
}

/* Writes the time that is left for a yield, which is at least 1 ms. */
static void put_yield(struct json_writer *w, uint64_t until_ms)
{
    const uint64_t now_ms = client_now_ms();
    json_put_number(w, "yield_ms", max_u64(until_ms, now_ms + 1) - now_ms);
}

/* False for a caller that uses only the first release's fields. Its answer has
 * only that release's fields, too. */
static bool is_detailed(const struct session_op *op)
{
    return !key_is_plain(&op->key) ||
           op->request->job->request.sessions.detailed;
}

/* Says why the caller must yield, or has lost the baton. Only events tell that,
 * so a relay that has only read the session says nothing. */
static void put_end_reason(struct json_writer *w, const struct http_session *s,
                           enum session_baton baton)
{
    const struct http_role *role = &s->roles[baton];
    if (role->epoch != 0 && role->yield_until_ms == 0) {
        role = &s->roles[OF_DEVICE]; /* as in yield_until_ms() */
    }
    const bool ends = s->roles[baton].epoch == 0 || role->yield_until_ms != 0;
    if (ends && role->end_reason != END_REASON(NONE)) {
        json_put_text(w, "end_reason", end_reason_name(role->end_reason));
    }
}

/* Gives the right to one baton, and writes the role's fields. */
static void put_role(struct json_writer *w, const struct session_op *op,
                     enum session_baton baton, struct seen_roles *seen)
{
    const struct predecessor_state *state = &op->states[baton];
    uint64_t epoch = session_op_epoch(op, baton);
    /* A new grant must come with its state. No state is fetched while our lease
     * is in doubt, and the lease may have recovered since. Then the grant waits
     * for the next answer. */
    if (is_detailed(op) && op->watch.session->roles[baton].state_bytes > 0 &&
        epoch != op->seen.epochs[baton] && epoch != state->epoch) {
        epoch = 0;
    }
    const uint64_t leads_ms = epoch != 0 ? give_right(op, baton) : 0;
    epoch = leads_ms > 0 ? epoch : 0;
    note_seen(op, baton, epoch, seen);
    http_session_note_shown(op->watch.session, epoch);
    json_put_flag(w, "leads", epoch != 0);
    json_put_number(w, "epoch", epoch);
    json_put_number(w, "leads_ms", leads_ms);
    if (is_detailed(op) && (seen->yields & (1u << baton)) != 0) {
        put_yield(w, yield_until_ms(op->watch.session, baton));
    }
    if (is_detailed(op)) {
        put_end_reason(w, op->watch.session, baton);
    }
    if (state->n > 0 && state->epoch == epoch) {
        const struct bytes stored = {state->data, state->n};
        const struct bytes content = role_state_content(stored);
        const bool is_role = (op->key.traits & TRAIT_ROLE) != 0;
        put_state(w, is_role && json_scan_is_value(content) ? content : stored);
    }
}

/* Only the partition that the request names comes with its state. The others
 * show the size, so that the caller can ask for them. */
static void put_partition(struct json_writer *w, const struct session_op *op,
                          const struct map_entry *entry)
{
    const struct http_role *role = entry->value;
    const struct predecessor_state *state = &op->states[OF_PARTITION];
    json_object_begin(w);
    json_put_number(w, "partition", entry->key);
    json_put_number(w, "epoch", role->epoch);
    if (role->yield_until_ms != 0) {
        put_yield(w, role->yield_until_ms);
    }
    if (role->state_bytes != 0) {
        json_put_number(w, "state_bytes", role->state_bytes);
    }
    if (role == session_op_role(op, OF_PARTITION) && state->n > 0 &&
        state->epoch == role->epoch) {
        http_session_note_fetched(op->watch.session, (uint32_t)entry->key);
        put_state(w, (struct bytes){state->data, state->n});
    }
    json_object_end(w);
}

/* Gives one right for all partitions of a worker, and lists them. */
static void put_worker(struct json_writer *w, const struct session_op *op,
                       struct seen_roles *seen)
{
    const struct map *all = &op->watch.session->partitions;
    const uint64_t hash = hash_partitions(op);
    const uint64_t leads_ms = hash != 0 ? give_right(op, OF_PARTITION) : 0;
    seen->partitions_hash = leads_ms > 0 ? hash : 0;
    json_put_flag(w, "leads", leads_ms > 0);
    json_put_number(w, "epoch", 0);
    json_put_number(w, "leads_ms", leads_ms);
    json_key(w, "partitions");
    json_array_begin(w);
    for (uint32_t i = 0; leads_ms > 0 && i < all->size; i++) {
        const struct http_role *role = all->entries[i].value;
        if (role != NULL && role->epoch != 0) {
            put_partition(w, op, &all->entries[i]);
        }
    }
    json_array_end(w);
}

static struct baton_reply failure_of(const struct session_op *op)
{
    static const struct baton_reply ended = {
        .status = BATON_EXPIRED,
        .message = "this session has ended, or never was: open a new one"};
    return op->stage == STAGE_FAILED ? *op->failure : ended;
}

/* True if the operation's `try` has found a holder. */
static bool found_held(const struct session_op *op)
{
    return op->stage == STAGE_FAILED && op->failure->reason == REASON_HELD;
}

static void put_session(struct json_writer *w, const struct session_op *op)
{
    const struct api_request *r = &op->request->job->request;
    struct seen_roles seen = {.yields = 0};
    char handle[REQUEST_HANDLE_BYTES];
    char seen_text[REQUEST_SEEN_BYTES];
    /* The open of a pool has one operation for each slot, in order. */
    if (r->sessions.slots > 0) {
        json_put_number(w, "slot", (uint64_t)(op - op->request->ops));
    }
    if (op->stage == STAGE_READY || r->op != OP_OPEN) {
        request_handle(&op->key, handle);
        json_put_text(w, "session", handle);
    }
    if (op->stage != STAGE_READY) {
        const struct baton_reply failure = failure_of(op);
        json_put_text(w, "error", status_name(failure.status));
        json_put_text(w, "message", failure.message);
        if (op->retry_ms != 0) {
            json_put_number(w, "retry_ms", op->retry_ms);
        }
        return;
    }
    http_session_answered(op->watch.session);
    json_put_number(w, "ttl_ms", op->key.ttl_ms);
    if (key_is_worker(&op->key)) {
        put_worker(w, op, &seen);
    } else {
        put_role(w, op, key_baton(&op->key), &seen);
    }
    if ((op->key.traits & TRAIT_DEVICE_BATON) != 0) {
        json_key(w, "device");
        json_object_begin(w);
        put_role(w, op, OF_DEVICE, &seen);
        json_object_end(w);
    }
    if (is_detailed(op)) {
        request_seen(&seen, seen_text);
        json_put_text(w, "seen", seen_text);
    }
}

/* Returns an upper bound for the answer's size. A JSON escape takes up to 6
 * bytes for a byte, and base64 less than 2. */
static size_t answer_bytes(const struct session_job *request)
{
    size_t n = 0;
    for (uint32_t i = 0; i < request->ops_n; i++) {
        const struct session_op *op = &request->ops[i];
        for (enum session_baton baton = 0; baton < BATONS_N; baton++) {
            n += 2 * op->states[baton].n;
        }
        n += SESSION_BYTES +
             (op->failure != NULL ? 6 * strlen(op->failure->message) : 0);
        if (op->watch.session != NULL) {
            n += (size_t)PARTITION_BYTES * op->watch.session->partitions.n;
        }
    }
    return n;
}

/* Returns the operation whose failure fails the whole request; NULL: none. A
 * request has one operation for each of its sessions.
 *
 *   request               fails if
 *   a close               any operation has failed; a session that had
 *                         already ended counts as closed
 *   other, one session    the operation has failed, or the session has ended
 *   other, list (`many`)  all operations have failed; otherwise the answer
 *                         reports each error next to its session */
static const struct session_op *
decisive_failure(const struct session_job *request)
{
    const struct api_request *r = &request->job->request;
    const struct session_op *first = NULL;
    for (uint32_t i = 0; i < request->ops_n; i++) {
        const struct session_op *op = &request->ops[i];
        if (op->stage == STAGE_FAILED) {
            /* A pool counts as held only if each of its slots is. */
            first = first != NULL && !found_held(first) ? first : op;
        } else if (r->op != OP_CLOSE) {
            /* Not all operations have failed, so a list succeeds. */
            return op->stage == STAGE_ENDED && !r->sessions.many ? op : NULL;
        }
    }
    return first;
}

/* A yield succeeds even without a hand-off, and a close even without a session,
 * so that the caller can repeat both. Only the caller knows whether an earlier
 * attempt may have passed the state on. */
static bool has_ignored_state(const struct session_job *request)
{
    const struct api_request *r = &request->job->request;
    return (r->op == OP_YIELD || r->op == OP_CLOSE) && r->data.n != 0 &&
           !request->ops[0].passed_state;
}

void sessions_answer(struct session_job *request)
{
    struct backend_job *job = request->job;
    const struct session_op *failed = decisive_failure(request);
    if (failed != NULL) {
        const struct baton_reply failure = failure_of(failed);
        if (found_held(failed)) {
            (void)job_refused(job, &failure);
        } else if (failed->retry_ms != 0) {
            job_throttled(job, failure.message, failed->retry_ms);
        } else {
            job_fail(job, failure.status, failure.message);
        }
        return;
    }
    struct json_writer w = answer_begin(answer_bytes(request));
    if (job->request.op != OP_CLOSE && job->request.sessions.many) {
        json_key(&w, "sessions");
        json_array_begin(&w);
        for (uint32_t i = 0; i < request->ops_n; i++) {
            if (found_held(&request->ops[i])) {
                continue;
            }
            json_object_begin(&w);
            put_session(&w, &request->ops[i]);
            json_object_end(&w);
        }
        json_array_end(&w);
    } else if (job->request.op != OP_CLOSE) {
        put_session(&w, &request->ops[0]);
    }
    if (request->states_lost > 0) {
        json_put_number(&w, "states_lost", request->states_lost);
    }
    if (has_ignored_state(request)) {
        json_put_flag(&w, "state_ignored", true);
    }
    if (request->crowded) {
        json_put_flag(&w, "crowded", true);
    }
    job_answer(job, &w);
}
