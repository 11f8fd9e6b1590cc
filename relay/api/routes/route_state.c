/* POST /v1/state: reads and writes a group's shared keys for the app's backend
 * (routes.h explains a route's functions).
 *
 * `set` and `delete` go through backend_order.c, which keeps a late write from
 * undoing a newer one. `get` is a single read. `list` and `versions` read the
 * cluster's result in pages, collect them in job->found, and answer once. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/evp.h>
#include <xxhash.h>

#include "client/calls/calls.h"
#include "relay/api/leader/role_advice.h"
#include "relay/api/routes/routes.h"
#include "relay/common/json_scan.h"

/* The relay builds a whole answer in memory, so it limits the JSON of the
 * collected versions. */
#define FOUND_BYTES_MAX (8u << 20)
/* The size of one read from the cluster. */
#define PAGE_BYTES (512u << 10)

/* --- fields --------------------------------------------------------------- */

static bool read_key_and_conditions(const struct request_fields *in,
                                    struct api_request *r)
{
    r->conditional = field_given(in, F_IF_REVISION);
    if (!field_text(in, r->op == OP_LIST ? F_PREFIX : F_KEY, r->key,
                    sizeof r->key) ||
        !field_number(in, F_IF_REVISION, &r->if_revision) ||
        !field_number(in, F_EPOCH, &r->epoch)) {
        return false;
    }
    if (field_given(in, F_KEY) &&
        (r->key[0] == 0 ||
         strncmp(r->key, HUB_OWN_KEYS, strlen(HUB_OWN_KEYS)) == 0)) {
        return fields_refuse(
            in, "key: expected one that isn't empty and doesn't begin "
                "with " HUB_OWN_KEYS);
    }
    /* The cluster would take 0 for a write without an epoch. */
    if (field_given(in, F_EPOCH) && r->epoch == 0) {
        return fields_refuse(in,
                             "epoch: expected the epoch of a leader, not 0");
    }
    if (!field_flag(in, F_LEADER_ONLY, &r->leader_only) ||
        !fields_read_scope(in, r)) {
        return false;
    }
    if (r->device[0] != 0 && (r->epoch == 0 || r->leader_only)) {
        return fields_refuse(
            in, r->role.name[0] != 0
                    ? "role needs epoch, and takes no leader_only: the epoch "
                      "alone fences the write"
                    : "partition and slot need epoch, and take no leader_only");
    }
    return !r->leader_only || r->epoch != 0 ||
           fields_refuse(in, "leader_only needs epoch");
}

bool route_state_read(const struct request_fields *in, struct api_request *r)
{
    return field_id(in, &r->id) && fields_read_order(in, r) &&
           (r->op != OP_SET ||
            fields_read_data(in, F_VALUE, F_VALUE_BASE64, r)) &&
           read_key_and_conditions(in, r);
}

/* --- writes --------------------------------------------------------------- */

/* In a write's reply, `id` is the version's revision, and `detail` is 1 if the
 * cluster had applied this write before. */
static void on_written(struct backend_job *job, const struct baton_reply *reply)
{
    if (!role_advice_refused(job, reply)) {
        job->backend->counts.writes++;
        struct json_writer w = answer_begin(0);
        json_put_number(&w, "revision", reply->id);
        json_put_flag(&w, "repeated", reply->detail == 1);
        job_answer(job, &w);
    }
}

/* While the cluster keeps a version, it takes any write with that key and id
 * for a repeat. An app may use one id for a set and for the later delete. So
 * the id of a delete or of /v1/remove is hashed into another id, which is never
 * 0. /v1/admit counts as a set (route_admit.c). */
static uint64_t write_id_of(const struct api_request *r)
{
    static const char op[] = "delete";
    return r->op == OP_SET || r->op == OP_ADMIT || r->id == 0
               ? r->id
               : XXH3_64bits_withSeed(op, sizeof op - 1, r->id) | 1;
}

/* job->writer is the token's subject, which the cluster stores as the author.
 * The request's field `writer` is unrelated, and has gone into `order`. */
static enum baton_status submit_write(struct backend_job *job,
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
    const struct baton_scope fence = job_scope(job);
    const struct ops_ordered how = {.call = call,
                                    .order = order,
                                    .fingerprint = order_fingerprint(r),
                                    .fence = r->device[0] != 0 ? &fence : NULL};
    return (r->op == OP_DELETE ? ops_delete : ops_set)(job->client->baton, how,
                                                       &write, NULL);
}

void route_state_write(struct backend_job *job)
{
    static const struct order_steps steps = {submit_write, on_written};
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
    /* Base64: 4 bytes for every 3, another 4 for the rest, and a NUL. */
    uint8_t *text = malloc(value.n / 3 * 4 + 5);
    ASSERT(text != NULL);
    (void)EVP_EncodeBlock(text, value.data, (int)value.n);
    json_put_text(w, "value_base64", (const char *)text);
    free(text);
}

/* Returns a version as a JSON object. The caller frees the text. */
static char *version_text(const struct backend_job *job,
                          const struct baton_version *v)
{
    /* An escape takes up to 6 bytes, and base64 less than 2 for a byte. The
     * author, v->writer, counts twice: in a room, job_put_member() repeats the
     * user's name from it. */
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

/* Answers `get`. Revision 0 says that the key doesn't exist. */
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

/* Adds a version to job->found, as [revision, JSON text]. `list` files it under
 * its key, so that it replaces an older version from an earlier page.
 * `versions` files it under its revision. The relay's hidden keys are left
 * out. */
static void collect(struct backend_job *job, const struct baton_version *v)
{
    char revision[24];
    const bool all_versions = job->request.op == OP_VERSIONS;
    (void)snprintf(revision, sizeof revision, "%" PRIu64, v->revision);
    const char *name = all_versions ? revision : v->key;
    (void)json_object_del(job->found, name);
    if ((v->deleted && !all_versions) ||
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

/* False if a collected key has been deleted since. When the cluster can't
 * report each deletion, its last page has `prune` and lists the revisions that
 * still exist. */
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

/* The pages have the oldest version first, and jansson keeps that order. The
 * answer has the newest first. */
static void answer_found(struct backend_job *job,
                         const struct baton_reply *last)
{
    const bool all_versions = job->request.op == OP_VERSIONS;
    json_t *texts = json_array();
    const char *name = NULL;
    json_t *item = NULL;
    json_object_foreach(job->found, name, item)
    {
        if (all_versions || is_live(baton_shared_of(last), item)) {
            (void)json_array_append(texts, json_array_get(item, 1));
        }
    }
    const size_t n = json_array_size(texts);
    /* Each of the n texts may need a comma. */
    struct json_writer w = answer_begin(job->found_bytes + n);
    json_key(&w, all_versions ? "versions" : "keys");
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
                      const struct baton_reply *previous);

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

/* `previous` is the reply with the page before, or NULL for the first page.
 * `list` reads the group's changes from the beginning, which yields all of its
 * keys. */
static void read_page(struct backend_job *job,
                      const struct baton_reply *previous)
{
    const struct api_request *r = &job->request;
    const struct baton_read read = {
        .scope = job_group(job),
        .key = r->key,
        .prefix = r->op == OP_LIST && r->key[0] != 0,
        .cursor = previous != NULL ? previous->next : 0,
        .seen = previous != NULL ? previous->revision : 0,
        .limit_bytes = PAGE_BYTES,
    };
    const struct baton_call call = job_call(job, on_page);
    waiter_submitted(&job->waiter,
                     (r->op == OP_LIST ? baton_changes : baton_key_versions)(
                         job->client->baton, &call, &read, NULL));
}

static void start_read(struct backend_job *job)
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

void route_state_start(struct backend_job *job)
{
    if (job->request.op == OP_SET || job->request.op == OP_DELETE) {
        route_state_write(job);
    } else {
        start_read(job);
    }
}
