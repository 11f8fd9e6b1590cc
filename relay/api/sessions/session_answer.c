/* The rights that a request to /v1/sessions gets, and its answer. */
#include <stdlib.h>
#include <string.h>

#include <openssl/evp.h>
#include <xxhash.h>

#include "client/system.h"
#include "relay/api/sessions/session_op.h"
#include "relay/common/json_scan.h"

/* Two clocks may each be off by 1 %. */
#define CERTAIN_PERCENT 98
/* for a session's names and numbers */
#define SESSION_BYTES   512
#define PARTITION_BYTES 112

/* --- rights --------------------------------------------------------------- */

/* A hand-off of its device takes the group with it. 0: none waits. */
static uint64_t yield_until_ms(const struct http_session *s,
                               enum session_baton baton)
{
    const uint64_t own_ms = s->roles[baton].yield_until_ms;
    const uint64_t device_ms = s->roles[OF_DEVICE].yield_until_ms;
    return own_ms != 0 && device_ms != 0 ? min_u64(own_ms, device_ms)
                                         : own_ms + device_ms;
}

/* A plain session may be in a cluster whose successors don't wait. There, a
 * hand-off that begins right after the read still takes yield_ms. */
uint64_t session_op_right_ms(const struct session_op *p)
{
    const uint64_t right_ms = key_right_ms(&p->key);
    return p->key.traits == 0 ? min_u64(right_ms, p->policy_yield_ms)
                              : right_ms;
}

static bool lease_holds(const struct session_op *p)
{
    return p->lease == p->client->lease && baton_right_ms(p->client->baton) > 0;
}

uint64_t session_op_epoch(const struct session_op *p, enum session_baton baton)
{
    const uint64_t epoch = session_op_role(p, baton)->epoch;
    const struct predecessor_state *state = &p->states[baton];
    return key_uses(&p->key, baton) && lease_holds(p) &&
                   !(state->withheld && state->epoch == epoch)
               ? epoch
               : 0;
}

/* Returns a hash of the partitions that a worker gets a right to; 0: none. */
static uint64_t hash_partitions(const struct session_op *p)
{
    const struct map *all = &p->watch.session->partitions;
    uint64_t sum = 0;
    for (uint32_t i = 0; i < all->size; i++) {
        const struct http_role *role = all->entries[i].value;
        if (role != NULL && role->epoch != 0) {
            const uint64_t words[] = {all->entries[i].key, role->epoch,
                                      role->yield_until_ms != 0};
            sum += XXH3_64bits(words, sizeof words);
        }
    }
    return sum != 0 && lease_holds(p) ? sum : 0;
}

bool session_op_leads(const struct session_op *p)
{
    return session_op_epoch(p, OF_GROUP) != 0 ||
           session_op_epoch(p, OF_DEVICE) != 0 || hash_partitions(p) != 0;
}

/* Returns the right in the caller's time, from when it sent the request. */
static uint64_t give_right(const struct session_op *p, enum session_baton baton)
{
    struct http_session *s = p->watch.session;
    const struct session_job *request = p->request;
    const uint64_t now_ms = client_now_ms();
    const uint64_t from_ms = resource_is_held(&request->waiting_bytes)
                                 ? p->read_ms
                                 : request->arrived_ms;
    uint64_t until_ms = min_u64(from_ms + session_op_right_ms(p), s->ends_ms);
    until_ms = min_u64(until_ms, now_ms + baton_right_ms(p->client->baton));
    if (p->key.traits == 0) {
        if (yield_until_ms(s, baton) != 0) {
            until_ms = min_u64(until_ms, yield_until_ms(s, baton));
        }
        /* Another relay's right may be newer than this request, but it rests on
         * a read from before the session came here. */
        s->inherited_until_ms =
            min_u64(s->inherited_until_ms, now_ms + session_op_right_ms(p));
    }
    struct http_role *role = &s->roles[baton];
    role->given_until_ms = max_u64(role->given_until_ms, until_ms);
    return (max_u64(until_ms, request->arrived_ms) - request->arrived_ms) *
           CERTAIN_PERCENT / 100;
}

static void see(const struct session_op *p, enum session_baton baton,
                uint64_t epoch, struct seen_roles *seen)
{
    seen->epochs[baton] = epoch;
    if (epoch != 0 && yield_until_ms(p->watch.session, baton) != 0) {
        seen->yields |= 1u << baton;
    }
}

bool session_op_has_news(const struct session_op *p)
{
    struct seen_roles now = {.yields = 0};
    if (p->stage != STAGE_READY) {
        return true;
    }
    if (key_is_worker(&p->key)) {
        now.epochs[OF_GROUP] = hash_partitions(p);
    } else {
        see(p, OF_GROUP, session_op_epoch(p, OF_GROUP), &now);
        see(p, OF_DEVICE, session_op_epoch(p, OF_DEVICE), &now);
    }
    return memcmp(&now, &p->seen, sizeof now) != 0;
}

/* --- JSON ----------------------------------------------------------------- */

static void put_state(struct json_writer *w, struct bytes state)
{
    if (json_scan_is_value(state)) {
        json_key(w, "state");
        json_raw(w, state); /* as it was written */
        return;
    }
    uint8_t *text = malloc(state.n / 3 * 4 + 5);
    ASSERT(text != NULL);
    (void)EVP_EncodeBlock(text, state.data, (int)state.n);
    json_put_text(w, "state_base64", (const char *)text);
    free(text);
}

static void put_yield(struct json_writer *w, uint64_t until_ms)
{
    const uint64_t now_ms = client_now_ms();
    json_put_number(w, "yield_ms", max_u64(until_ms, now_ms + 1) - now_ms);
}

static bool is_detailed(const struct session_op *p)
{
    return p->key.traits != 0 || p->request->job->request.sessions.detailed;
}

static void put_role(struct json_writer *w, const struct session_op *p,
                     enum session_baton baton, struct seen_roles *seen)
{
    const struct predecessor_state *state = &p->states[baton];
    uint64_t epoch = session_op_epoch(p, baton);
    /* The lease may have recovered since the round that fetched the states. */
    if (is_detailed(p) && p->watch.session->roles[baton].state_bytes > 0 &&
        epoch != p->seen.epochs[baton] && epoch != state->epoch) {
        epoch = 0;
    }
    const uint64_t leads_ms = epoch != 0 ? give_right(p, baton) : 0;
    epoch = leads_ms > 0 ? epoch : 0;
    see(p, baton, epoch, seen);
    json_put_flag(w, "leads", epoch != 0);
    json_put_number(w, "epoch", epoch);
    json_put_number(w, "leads_ms", leads_ms);
    if (is_detailed(p) && (seen->yields & (1u << baton)) != 0) {
        put_yield(w, yield_until_ms(p->watch.session, baton));
    }
    if (state->n > 0 && state->epoch == epoch) {
        put_state(w, (struct bytes){state->data, state->n});
    }
}

static void put_partition(struct json_writer *w, const struct session_op *p,
                          const struct map_entry *entry)
{
    const struct http_role *role = entry->value;
    const struct predecessor_state *state = &p->states[OF_DEVICE];
    json_object_begin(w);
    json_put_number(w, "partition", entry->key);
    json_put_number(w, "epoch", role->epoch);
    if (role->yield_until_ms != 0) {
        put_yield(w, role->yield_until_ms);
    }
    if (role->state_bytes != 0) {
        json_put_number(w, "state_bytes", role->state_bytes);
    }
    if (role == session_op_role(p, OF_DEVICE) && state->n > 0 &&
        state->epoch == role->epoch) {
        put_state(w, (struct bytes){state->data, state->n});
    }
    json_object_end(w);
}

static void put_worker(struct json_writer *w, const struct session_op *p,
                       struct seen_roles *seen)
{
    const struct map *all = &p->watch.session->partitions;
    const uint64_t hash = hash_partitions(p);
    const uint64_t leads_ms = hash != 0 ? give_right(p, OF_DEVICE) : 0;
    seen->epochs[OF_GROUP] = leads_ms > 0 ? hash : 0;
    json_put_flag(w, "leads", leads_ms > 0);
    json_put_number(w, "epoch", 0);
    json_put_number(w, "leads_ms", leads_ms);
    json_key(w, "partitions");
    json_array_begin(w);
    for (uint32_t i = 0; leads_ms > 0 && i < all->size; i++) {
        const struct http_role *role = all->entries[i].value;
        if (role != NULL && role->epoch != 0) {
            put_partition(w, p, &all->entries[i]);
        }
    }
    json_array_end(w);
}

static struct baton_reply failure_of(const struct session_op *p)
{
    static const struct baton_reply ended = {
        .status = BATON_EXPIRED,
        .message = "this session has ended, or never was: open a new one"};
    return p->stage == STAGE_FAILED ? *p->failure : ended;
}

static void put_session(struct json_writer *w, const struct session_op *p)
{
    const struct api_request *r = &p->request->job->request;
    struct seen_roles seen = {.yields = 0};
    char handle[REQUEST_HANDLE_BYTES];
    char seen_text[REQUEST_SEEN_BYTES];
    if (r->sessions.slots > 0) {
        json_put_number(w, "slot", (uint64_t)(p - p->request->ops));
    }
    if (p->stage == STAGE_READY || r->op != OP_OPEN) {
        request_handle(&p->key, handle);
        json_put_text(w, "session", handle);
    }
    if (p->stage != STAGE_READY) {
        const struct baton_reply failure = failure_of(p);
        json_put_text(w, "error", status_name(failure.status));
        json_put_text(w, "message", failure.message);
        return;
    }
    p->watch.session->answered = true;
    json_put_number(w, "ttl_ms", p->key.ttl_ms);
    if (key_is_worker(&p->key)) {
        put_worker(w, p, &seen);
    } else {
        put_role(w, p, key_baton(&p->key), &seen);
    }
    if ((p->key.traits & TRAIT_DEVICE_BATON) != 0) {
        json_key(w, "device");
        json_object_begin(w);
        put_role(w, p, OF_DEVICE, &seen);
        json_object_end(w);
    }
    if (is_detailed(p)) {
        request_seen(&seen, seen_text);
        json_put_text(w, "seen", seen_text);
    }
}

/* An escape takes up to 6 bytes, and base64 less than 2 for a byte. */
static size_t bytes_of(const struct session_job *request)
{
    size_t n = 0;
    for (uint32_t i = 0; i < request->ops_n; i++) {
        const struct session_op *p = &request->ops[i];
        n += SESSION_BYTES + 2 * (p->states[0].n + p->states[1].n) +
             (p->failure != NULL ? 6 * strlen(p->failure->message) : 0);
        if (p->watch.session != NULL) {
            n += (size_t)PARTITION_BYTES * p->watch.session->partitions.n;
        }
    }
    return n;
}

/* Returns the part whose failure is the whole request's; NULL: none. */
static const struct session_op *decisive(const struct session_job *request)
{
    const struct api_request *r = &request->job->request;
    const struct session_op *first = NULL;
    for (uint32_t i = 0; i < request->ops_n; i++) {
        const struct session_op *p = &request->ops[i];
        if (p->stage == STAGE_FAILED) {
            first = first != NULL ? first : p;
        } else if (r->op != OP_CLOSE) {
            return p->stage == STAGE_ENDED && !r->sessions.many ? p : NULL;
        }
    }
    return first;
}

void sessions_answer(struct session_job *request)
{
    struct backend_job *job = request->job;
    const struct session_op *failed = decisive(request);
    if (failed != NULL) {
        const struct baton_reply failure = failure_of(failed);
        job_fail(job, failure.status, failure.message);
        return;
    }
    struct json_writer w = answer_begin(bytes_of(request));
    if (job->request.op != OP_CLOSE && job->request.sessions.many) {
        json_key(&w, "sessions");
        json_array_begin(&w);
        for (uint32_t i = 0; i < request->ops_n; i++) {
            json_object_begin(&w);
            put_session(&w, &request->ops[i]);
            json_object_end(&w);
        }
        json_array_end(&w);
    } else if (job->request.op != OP_CLOSE) {
        put_session(&w, &request->ops[0]);
    }
    if (request->crowded) {
        json_put_flag(&w, "crowded", true);
    }
    job_answer(job, &w);
}
