/* Makes the message of /v1/send, for both of its ways: through the cluster, and
 * directly. Also writes a page's data for the backend. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include <openssl/evp.h>

#include "relay/api/backend_inner.h"
#include "relay/common/json_scan.h"

/* A repeat gets the correlation id of the message that the cluster has kept. */
static void correlate(struct backend_job *job)
{
    const struct api_request *r = &job->request;
    const XXH128_hash_t hash =
        XXH3_128bits_withSeed(r->user, strlen(r->user), r->id);
    XXH128_canonical_t bytes;
    XXH128_canonicalFromHash(&bytes, hash);
    memcpy(job->correlation_id, bytes.digest, sizeof job->correlation_id);
}

void job_message(struct backend_job *job, Pb__KeptMessage *m,
                 Pb__Delivery *delivery)
{
    struct api_request *r = &job->request;
    pb__delivery__init(delivery);
    delivery->data = codec_binary(r->data);
    delivery->id = r->id;
    delivery->kind = r->kind;
    delivery->urgency = r->urgency;
    delivery->correlation_id = codec_binary(
        (struct bytes){job->correlation_id, sizeof job->correlation_id});
    delivery->backend = true;
    pb__kept_message__init(m);
    m->target = r->tab[0] != 0      ? PB__TARGET__TARGET_TAB
                : r->device[0] != 0 ? PB__TARGET__TARGET_DEVICE
                                    : PB__TARGET__TARGET_ALL;
    m->to_device = r->device;
    m->to_tab = r->tab;
    m->delivery = delivery;
    if (r->member[0] != 0) {
        m->target = PB__TARGET__TARGET_USER;
        m->to_device = r->member;
    }
}

/* A repeat must get the same id, since the answer and the webhook show it. */
static uint64_t message_id_of(const struct backend_job *job)
{
    const struct api_request *r = &job->request;
    uint64_t id = 0;
    if (r->writer != 0) {
        char sequence[24];
        (void)snprintf(sequence, sizeof sequence, "%" PRIu64, r->sequence);
        return order_name(r->writer, sequence);
    }
    memcpy(&id, job->correlation_id, sizeof id);
    return id | 1;
}

bool job_prepare_message(struct backend_job *job)
{
    struct api_request *r = &job->request;
    const uint64_t bytes_max = job->backend->config->payload_kb << 10;
    if (r->data.n > bytes_max) {
        char why[128];
        (void)snprintf(why, sizeof why,
                       "data has %zu bytes, and payload-kb allows %" PRIu64
                       ": send where to find it",
                       r->data.n, bytes_max);
        job_too_long(job, why);
        return false;
    }
    if (r->id == 0) {
        r->id = message_id_of(job);
    }
    correlate(job);
    return true;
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
    uint8_t *text = malloc(data.n / 3 * 4 + 5);
    ASSERT(text != NULL);
    (void)EVP_EncodeBlock(text, data.data, (int)data.n);
    json_put_text(w, "data_base64", (const char *)text);
    free(text);
}
