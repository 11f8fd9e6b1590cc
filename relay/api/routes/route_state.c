/* Messages and keys for the app's servers. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/evp.h>
#include <xxhash.h>

#include "client/calls/calls.h"
#include "client/system.h"
#include "relay/api/backend_inner.h"
#include "relay/common/json_hash.h"
#include "relay/common/json_scan.h"

/* of the versions in one answer, as JSON */
#define FOUND_BYTES_MAX (8u << 20)
#define PAGE_BYTES      (512u << 10)

/* Returns the hash that tells a repeat from another request with its id. A
 * retry may compute times and conditions again, so those don't count. Clusters
 * store fingerprints, so the hash must never change. */
static uint64_t fingerprint_of(const struct api_request *r)
{
    const char *const texts[] = {r->kind, r->member, r->device, r->tab};
    uint64_t hash = r->id;
    if (r->id == 0) {
        return 0;
    }
    for (size_t i = 0; i < countof(texts); i++) {
        hash = XXH3_64bits_withSeed(texts[i], strlen(texts[i]), hash);
    }
    return json_hash(r->data, hash) | 1;
}

/* --- messages ------------------------------------------------------------- */

static void on_posted(struct backend_job *job, const struct baton_reply *reply)
{
    Pb__KeptMessage m;
    Pb__Delivery delivery;
    if (job_refused(job, reply)) {
        return;
    }
    const bool repeated = reply->detail == 1;
    job->backend->counts.sent += !repeated;
    job_message(job, &m, &delivery);
    /* Also for a repeat: the first attempt's relay may have died before it
     * called the webhook. */
    if (job->backend->webhook != NULL) {
        const struct hub_kept_report posted = {
            job->namespace_name, job->request.user, reply->id, &m};
        absent_posted(job->backend, &posted);
    }
    struct json_writer w = answer_begin(0);
    json_put_id(&w, "id", job->request.id);
    json_put_text(&w, "correlation", backend_correlation(&delivery).hex);
    json_put_number(&w, "revision", reply->id);
    json_put_flag(&w, "repeated", repeated);
    job_answer(job, &w);
}

static enum baton_status ask_post(struct backend_job *job,
                                  const struct baton_call *call,
                                  Pb__WriteOrder *order)
{
    Pb__KeptMessage m;
    Pb__Delivery delivery;
    job_message(job, &m, &delivery);
    const size_t n = codec_size(&m.base);
    uint8_t *payload = malloc(n);
    ASSERT(payload != NULL);
    const struct baton_post post = {job_group(job), payload,
                                    codec_encode(&m.base, payload, n),
                                    job->request.id};
    ASSERT(post.payload_n == n);
    char receiver[NAME_BYTES_MAX + 1];
    hub_receiver_of(job->request.user, &m, receiver);
    const struct ops_ordered how = {call,        order,
                                    job->writer, delivery.kind,
                                    receiver,    fingerprint_of(&job->request)};
    const enum baton_status status =
        ops_post(job->client->baton, how, &post, NULL);
    free(payload);
    return status;
}

void shared_send(struct backend_job *job)
{
    static const struct order_steps steps = {ask_post, on_posted};
    if (job_prepare_message(job)) {
        order_run(job, &steps);
    }
}

/* --- writes --------------------------------------------------------------- */

static void on_written(struct backend_job *job, const struct baton_reply *reply)
{
    if (!job_refused(job, reply)) {
        job->backend->counts.writes++;
        struct json_writer w = answer_begin(0);
        json_put_number(&w, "revision", reply->id);
        json_put_flag(&w, "repeated", reply->detail == 1);
        job_answer(job, &w);
    }
}

/* While a version is kept, its key and id alone make a repeat. So a delete or a
 * removal gets another id than a set or an admission that the app has given the
 * same one. */
static uint64_t write_id_of(const struct api_request *r)
{
    static const char op[] = "delete";
    return r->op == OP_SET || r->op == OP_ADMIT || r->id == 0
               ? r->id
               : XXH3_64bits_withSeed(op, sizeof op - 1, r->id) | 1;
}

static enum baton_status ask_write(struct backend_job *job,
                                   const struct baton_call *call,
                                   Pb__WriteOrder *order)
{
    const struct api_request *r = &job->request;
    const struct baton_write write = {
        .scope = job_group(job),
        .key = r->key,
        .value = r->data.data,
        .value_n = r->data.n,
        .conditional = r->conditional,
        .expected = r->if_revision,
        .ttl_ms = r->ttl_ms,
        .epoch = r->epoch,
        .leader_only = r->leader_only,
        .writer = job->writer,
        .base = r->if_revision,
        .write_id = write_id_of(r),
    };
    const struct ops_ordered how = {
        .call = call, .order = order, .fingerprint = fingerprint_of(r)};
    return (r->op == OP_DELETE ? ops_delete : ops_set)(job->client->baton, how,
                                                       &write, NULL);
}

void shared_write(struct backend_job *job)
{
    static const struct order_steps steps = {ask_write, on_written};
    if (job->request.data.n > BATON_VALUE_BYTES_MAX) {
        job_too_long(job, "a value has at most 65536 bytes");
    } else {
        order_run(job, &steps);
    }
}

/* --- reads ---------------------------------------------------------------- */

static void put_value(struct json_writer *w, struct bytes value)
{
    if (json_scan_is_value(value)) {
        json_key(w, "value");
        json_raw(w, value); /* as it was written */
        return;
    }
    uint8_t *text = malloc(value.n / 3 * 4 + 5);
    ASSERT(text != NULL);
    (void)EVP_EncodeBlock(text, value.data, (int)value.n);
    json_put_text(w, "value_base64", (const char *)text);
    free(text);
}

/* The caller frees the text. */
static char *version_text(const struct backend_job *job,
                          const struct baton_version *v)
{
    /* An escape takes up to 6 bytes, and base64 less than 2 for a byte. */
    struct json_writer w = answer_begin(
        6 * (strlen(v->key) + 2 * strlen(v->writer)) + 2 * v->value_n);
    json_put_text(&w, "key", v->key);
    json_put_number(&w, "revision", v->revision);
    json_put_text(&w, "writer", v->writer);
    job_put_member(job, &w, v->writer);
    json_put_number(&w, "written_ms", v->wall_ms);
    if (v->deleted) {
        json_put_flag(&w, "deleted", true);
    }
    if (v->expired) {
        json_put_flag(&w, "expired", true);
    }
    if (v->leader_only) {
        json_put_flag(&w, "leader_only", true);
    }
    if (v->ttl_ms != 0) {
        json_put_number(&w, "ttl_ms", v->ttl_ms);
    }
    if (!v->deleted) {
        put_value(&w, (struct bytes){v->value, v->value_n});
    }
    return answer_end(&w);
}

static void on_key(struct waiter *w, const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    const struct baton_shared *page = baton_shared_of(reply);
    if (job_refused(job, reply)) {
        return;
    }
    if (page->versions_n == 0 || page->versions[0].deleted) {
        struct json_writer none = answer_begin(0);
        json_put_number(&none, "revision", 0);
        job_answer(job, &none);
        return;
    }
    job_finish(job, 200, version_text(job, &page->versions[0]));
}

/* job->found has [revision, text] under each key, or with OP_VERSIONS under
 * each revision. */
static void collect(struct backend_job *job, const struct baton_version *v)
{
    char revision[24];
    const bool all = job->request.op == OP_VERSIONS;
    (void)snprintf(revision, sizeof revision, "%" PRIu64, v->revision);
    const char *name = all ? revision : v->key;
    (void)json_object_del(job->found, name);
    if ((v->deleted && !all) ||
        strncmp(v->key, HUB_OWN_KEYS, strlen(HUB_OWN_KEYS)) == 0) {
        return;
    }
    char *text = version_text(job, v);
    job->found_bytes += strlen(text);
    const int failed = json_object_set_new(
        job->found, name, json_pack("[I, s]", (json_int_t)v->revision, text));
    ASSERT(failed == 0);
    free(text);
}

static bool is_live(const struct baton_shared *last, const json_t *item)
{
    const uint64_t revision =
        (uint64_t)json_integer_value(json_array_get(item, 0));
    size_t i = 0;
    while (last->prune && i < last->live_n && last->live[i] != revision) {
        i++;
    }
    return !last->prune || i < last->live_n;
}

static void answer_found(struct backend_job *job,
                         const struct baton_reply *last)
{
    const bool all = job->request.op == OP_VERSIONS;
    json_t *texts = json_array();
    const char *name = NULL;
    json_t *item = NULL;
    json_object_foreach(job->found, name, item)
    {
        if (all || is_live(baton_shared_of(last), item)) {
            (void)json_array_append(texts, json_array_get(item, 1));
        }
    }
    const size_t n = json_array_size(texts);
    struct json_writer w = answer_begin(job->found_bytes + n);
    json_key(&w, all ? "versions" : "keys");
    json_array_begin(&w);
    for (size_t i = n; i > 0; i--) {
        json_raw(&w,
                 codec_text(json_string_value(json_array_get(texts, i - 1))));
    }
    json_array_end(&w);
    job_answer(job, &w);
    json_decref(texts);
}

static void read_page(struct backend_job *job,
                      const struct baton_reply *before);

static void on_page(struct waiter *w, const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    const struct baton_shared *page = baton_shared_of(reply);
    if (job_refused(job, reply)) {
        return;
    }
    for (size_t i = 0; i < page->versions_n; i++) {
        collect(job, &page->versions[i]);
    }
    if (job->found_bytes > FOUND_BYTES_MAX) {
        job_too_long(job, "an answer has at most 8 MiB: ask for fewer keys");
    } else if (reply->next != 0) {
        read_page(job, reply);
    } else {
        answer_found(job, reply);
    }
}

/* `before`: the previous page, or NULL. */
static void read_page(struct backend_job *job, const struct baton_reply *before)
{
    const struct api_request *r = &job->request;
    const struct baton_read read = {
        .scope = job_group(job),
        .key = r->key,
        .prefix = r->op == OP_LIST && r->key[0] != 0,
        .cursor = before != NULL ? before->next : 0,
        .seen = before != NULL ? before->revision : 0,
        .limit_bytes = PAGE_BYTES,
    };
    const struct baton_call call = job_call(job, on_page);
    waiter_submitted(&job->waiter,
                     (r->op == OP_LIST ? baton_changes : baton_key_versions)(
                         job->client->baton, &call, &read, NULL));
}

void shared_read(struct backend_job *job)
{
    job->backend->counts.reads++;
    if (job->request.op != OP_GET) {
        job->found = json_object();
        read_page(job, NULL);
        return;
    }
    const struct baton_read read = {.scope = job_group(job),
                                    .key = job->request.key};
    const struct baton_call call = job_call(job, on_key);
    waiter_submitted(&job->waiter,
                     baton_key_get(job->client->baton, &call, &read, NULL));
}
