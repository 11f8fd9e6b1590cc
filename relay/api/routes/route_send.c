/* POST /v1/send: a message from the app's backend to pages (routes.h explains a
 * route's functions). A message takes one of two ways.
 *
 * A *kept* message goes into the cluster's log. The relays of its receivers
 * read it from there, so a device that reconnects in time gets it, too.
 *
 * A *direct* message has the field `to`, `role` or `wait_ms`. This relay's hub
 * sends it to one tab that is connected now. With `wait_ms` it's a *request*,
 * and the job waits for the page's answer.
 *
 *   find_tab() --> record_id() --> send_now() --> await_page() --> a receipt
 *                       '-- a repeat --> check_receipt()
 *
 * A retry may reach another relay, and find another leader. So only the cluster
 * can recognize a repeated direct message: record_id() uses the message's id as
 * that of a write to a hidden key. But a relay can fail between recording the
 * id and sending. So a repeat succeeds only if the first attempt has left a
 * *receipt* in the cluster.
 *
 * For a direct message, the `id` alone identifies a repeat, whatever the data.
 * The hidden key, .baton/sent, counts toward the policy's limits. The page's
 * handler sees an empty `from.device`. A request ends about a second after its
 * HTTP connection closes. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "client/calls/calls.h"
#include "client/system.h"
#include "domain/receipt.h"
#include "relay/api/routes/routes.h"

/* The hidden key for record_id(). It expires, so that it doesn't count against
 * an idle user's limits forever. */
#define SENT_KEY    HUB_OWN_KEYS "sent"
#define SENT_KEY_MS 3600000
/* A repeat may overtake the first attempt's receipt, so it looks several times.
 */
#define RECEIPT_CHECKS_MAX 4
#define RECEIPT_PAUSE_MS   150
/* The browser's library cuts the text of a handler's error to this length. */
#define REASON_BYTES 1000

/* --- fields --------------------------------------------------------------- */

static bool read_message(const struct request_fields *in, struct api_request *r)
{
    const json_t *urgency = in->values[F_URGENCY];
    if (value_is_word(urgency, "urgent")) {
        r->urgency = PB__URGENCY__URGENCY_URGENT;
    } else if (value_is_word(urgency, "bulk")) {
        r->urgency = PB__URGENCY__URGENCY_BULK;
    }
    return field_in_enum(in, F_URGENCY) && field_name(in, F_TAB, r->tab) &&
           field_text(in, F_KIND, r->kind, sizeof r->kind);
}

/* The hub finds a role's holder by the name, so this route needs no scope. */
static bool read_role(const struct request_fields *in, struct api_request *r)
{
    if (r->to == PB__TARGET__TARGET_BACKUP || r->tab[0] != 0 ||
        r->member[0] != 0 || r->writer != 0) {
        return fields_refuse(in, "role means its holder: it goes with none of "
                                 "backup, tab, writer and a room's user");
    }
    r->to = PB__TARGET__TARGET_LEADER;
    return fields_read_role(in, r);
}

/* Reads the fields that make a message direct. */
static bool read_receiver(const struct request_fields *in,
                          struct api_request *r)
{
    if (value_is_word(in->values[F_TO], "leader")) {
        r->to = PB__TARGET__TARGET_LEADER;
    } else if (value_is_word(in->values[F_TO], "backup")) {
        r->to = PB__TARGET__TARGET_BACKUP;
    }
    if (!field_in_enum(in, F_TO) ||
        !field_in_range(in, F_WAIT_MS, &r->wait_ms)) {
        return false;
    }
    if (field_given(in, F_ROLE)) {
        return read_role(in, r);
    }
    const bool waits = field_given(in, F_WAIT_MS);
    if (field_given(in, F_TO) && field_given(in, F_TAB)) {
        return fields_refuse(in, "send takes either to or tab");
    }
    if (r->member[0] != 0 &&
        (waits || field_given(in, F_TO) || field_given(in, F_DEVICE))) {
        return fields_refuse(in,
                             "user in a room means all of that user's devices: "
                             "it goes with none of to, device and wait_ms");
    }
    if (waits && !field_given(in, F_TO) && !field_given(in, F_DEVICE)) {
        return fields_refuse(in, "wait_ms needs one receiver: to or device");
    }
    return r->writer == 0 || (!waits && !field_given(in, F_TO)) ||
           fields_refuse(in, "writer orders only kept messages: it goes with "
                             "neither to nor wait_ms");
}

bool route_send_read(const struct request_fields *in, struct api_request *r)
{
    return field_id(in, &r->id) && fields_read_order(in, r) &&
           fields_read_data(in, F_DATA, F_DATA_BASE64, r) &&
           read_message(in, r) && read_receiver(in, r);
}

/* --- the message, for both ways ------------------------------------------- */

/* Derives the correlation id from the message's id, so that a repeat reports
 * the same one as the message that the cluster has kept. */
static void correlate(struct backend_job *job)
{
    const struct api_request *r = &job->request;
    const XXH128_hash_t hash =
        XXH3_128bits_withSeed(r->user, strlen(r->user), r->id);
    XXH128_canonical_t bytes;
    XXH128_canonicalFromHash(&bytes, hash);
    memcpy(job->correlation_id, bytes.digest, sizeof job->correlation_id);
}

/* Builds the wire message. Its texts and bytes point into the job. Despite its
 * name, Pb__KeptMessage also carries direct messages. */
static void fill_message(struct backend_job *job, Pb__KeptMessage *m,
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
    /* The narrowest given receiver wins: a tab, a device, or the whole
     * group. */
    m->target = r->tab[0] != 0      ? PB__TARGET__TARGET_TAB
                : r->device[0] != 0 ? PB__TARGET__TARGET_DEVICE
                                    : PB__TARGET__TARGET_ALL;
    m->to_device = r->device;
    m->to_tab = r->tab;
    m->delivery = delivery;
    /* For one member of a room, to_device carries that user's name. */
    if (r->member[0] != 0) {
        m->target = PB__TARGET__TARGET_USER;
        m->to_device = r->member;
    }
}

/* Makes an id for a message that came without one. The same `writer` and
 * `sequence` give the same id, because the answer and the webhook show it for a
 * repeat, too. Otherwise the id is random, and never 0. */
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

/* Gives the message its ids. False: the data is too long, and the job has
 * ended. */
static bool prepare_message(struct backend_job *job)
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

/* --- kept messages -------------------------------------------------------- */

/* In the reply, `id` is the message's revision, and `detail` is 1 if the
 * cluster had kept this message before. */
static void on_kept(struct backend_job *job, const struct baton_reply *reply)
{
    Pb__KeptMessage m;
    Pb__Delivery delivery;
    if (job_refused(job, reply)) {
        return;
    }
    const bool repeated = reply->detail == 1;
    job->backend->counts.sent += !repeated;
    fill_message(job, &m, &delivery);
    /* A repeat triggers the webhook for absent devices, too: the first
     * attempt's relay may have died before it called the webhook. */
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

static enum baton_status submit_message(struct backend_job *job,
                                        const struct baton_call *call,
                                        Pb__WriteOrder *order)
{
    Pb__KeptMessage m;
    Pb__Delivery delivery;
    fill_message(job, &m, &delivery);
    const size_t n = codec_size(&m.base);
    uint8_t *payload = malloc(n);
    ASSERT(payload != NULL);
    const struct baton_post post = {job_group(job), payload,
                                    codec_encode(&m.base, payload, n),
                                    job->request.id};
    ASSERT(post.payload_n == n);
    /* The cluster also learns which member of a room the message is for, if
     * any. job->writer is the token's subject, not the request's field
     * `writer`. */
    char receiver[NAME_BYTES_MAX + 1];
    hub_receiver_of(job->request.user, &m, receiver);
    const struct ops_ordered how = {.call = call,
                                    .order = order,
                                    .sender = job->writer,
                                    .kind = delivery.kind,
                                    .receiver = receiver,
                                    .fingerprint =
                                        order_fingerprint(&job->request)};
    const enum baton_status status =
        ops_post(job->client->baton, how, &post, NULL);
    free(payload);
    return status;
}

/* --- direct messages: answers --------------------------------------------- */

static bool is_request(const struct backend_job *job)
{
    return job->request.wait_ms != 0;
}

/* Builds a direct message, which points to *d. Only its type says "kept". */
static Pb__KeptMessage direct_message(struct backend_job *job, Pb__Delivery *d)
{
    const struct api_request *r = &job->request;
    Pb__KeptMessage m;
    fill_message(job, &m, d);
    /* Without `to`, the message is a request to one tab. If it names only a
     * device, the hub chooses the tab. */
    m.target =
        r->to != PB__TARGET__TARGET_NONE ? r->to : PB__TARGET__TARGET_TAB;
    d->role = job->request.role.name;
    /* The data came as data_base64, so the page must not parse it as JSON. */
    if (is_request(job) && r->decoded != NULL && r->kind[0] == 0) {
        d->kind = (char *)BYTES_KIND;
    }
    return m;
}

/* Begins the HTTP answer with the message's ids. It builds the message only to
 * format the correlation id. */
static struct json_writer begin_answer(struct backend_job *job, size_t bytes)
{
    Pb__Delivery d;
    (void)direct_message(job, &d);
    struct json_writer w = answer_begin(bytes);
    json_put_id(&w, "id", job->request.id);
    json_put_text(&w, "correlation", backend_correlation(&d).hex);
    return w;
}

static void answer_sent(struct backend_job *job, bool repeated)
{
    struct json_writer w = begin_answer(job, 0);
    /* A direct message isn't in the cluster's log, so it has no revision. */
    json_put_number(&w, "revision", 0);
    json_put_flag(&w, "repeated", repeated);
    job_answer(job, &w);
}

/* The page's handler has thrown an error. The browser's library sends the
 * reason as a JSON string; other clients may send any text. */
static void answer_thrown(struct backend_job *job, const Pb__Delivery *d)
{
    char why[REASON_BYTES + 32];
    struct bytes reason = {d->data.data, d->data.len};
    json_t *text =
        json_loadb((const char *)reason.data, reason.n, JSON_DECODE_ANY, NULL);
    const char *string = reason.n == 0 ? "" : json_string_value(text);
    if (string != NULL) {
        reason = codec_text(string);
    }
    (void)snprintf(why, sizeof why, "the page's handler failed: %.*s",
                   (int)min_u64(reason.n, REASON_BYTES),
                   (const char *)reason.data);
    json_decref(text);
    job_fail_with_code(job, 502, "FAILED", why);
}

static void answer_of_page(struct backend_job *job, const Pb__Delivery *d)
{
    if (d->failed == PB__FAILURE__FAILURE_NONE) {
        /* An escape takes up to 6 bytes, and base64 less than 2 for a byte. */
        struct json_writer w =
            begin_answer(job, 6 * (2 * strlen(d->device) + strlen(d->tab)) +
                                  2 * d->data.len);
        json_put_text(&w, "device", d->device);
        job_put_member(job, &w, d->device);
        json_put_text(&w, "tab", d->tab);
        message_put_data(&w, d);
        job_answer(job, &w);
    } else if (d->failed == PB__FAILURE__FAILURE_NO_HANDLER) {
        job_fail_with_code(job, 502, status_name(BATON_UNSUPPORTED),
                           "the page takes no requests: call respond() there");
    } else if (d->failed == PB__FAILURE__FAILURE_UNDELIVERED) {
        job_fail_with_code(
            job, 502, status_name(BATON_UNAVAILABLE),
            "the page didn't get the request: it's away or busy, or its "
            "library is too old for requests");
    } else {
        answer_thrown(job, d);
    }
}

/* --- direct messages: receipts -------------------------------------------- */

/* With `only_checks`, the write has a condition that always fails. It then
 * succeeds only as a repeat of the real receipt. */
static enum baton_status submit_receipt(const struct backend_job *job,
                                        const struct baton_call *call,
                                        bool only_checks)
{
    Pb__WriteOrder order = PB__WRITE_ORDER__INIT;
    order.writer = order_name(job->request.id, RECEIPT_KEY);
    order.sequence = 1;
    order.since = job->send.id_revision;
    const struct baton_write write = {.scope = job_group(job),
                                      .key = RECEIPT_KEY,
                                      .conditional = only_checks,
                                      .expected = only_checks ? UINT64_MAX : 0};
    return ops_delete(job->client->baton,
                      (struct ops_ordered){.call = call, .order = &order},
                      &write, NULL);
}

/* A lost receipt only makes a repeat end with UNKNOWN. */
static void on_receipt_left(struct waiter *w, const struct baton_reply *reply)
{
    (void)w;
    (void)reply;
}

/* The caller's answer doesn't wait for the receipt. */
static void leave_receipt(const struct backend_job *job)
{
    struct waiter *w = &job->backend->receipts;
    const struct baton_call call = waiter_call(w, on_receipt_left);
    waiter_submitted(w, submit_receipt(job, &call, false));
}

static bool check_receipt(struct backend_job *job, uint64_t now_ms);

static void on_receipt_checked(struct waiter *w,
                               const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    if (reply->status == BATON_OK) {
        answer_sent(job, true);
    } else if (++job->send.checks_n < RECEIPT_CHECKS_MAX &&
               !wait_is_cancelled(job)) {
        wait_for(job, check_receipt, client_now_ms() + RECEIPT_PAUSE_MS);
    } else {
        job_fail_with_code(
            job, 504, status_name(BATON_UNKNOWN),
            "an earlier attempt has used this id, but may not have sent the "
            "message: to send it again, use a new id");
    }
}

static bool check_receipt(struct backend_job *job, uint64_t now_ms)
{
    if (now_ms < job->wait.due_ms) {
        return false;
    }
    const struct baton_call call = job_call(job, on_receipt_checked);
    waiter_submitted(&job->waiter, submit_receipt(job, &call, true));
    return true;
}

/* --- direct messages: steps, the last one first --------------------------- */

/* Waits until the message has left this relay, or until the page has answered
 * the request. The hub keeps awaited_n above 0 until then, or until it
 * fails. */
static bool await_page(struct backend_job *job, uint64_t now_ms)
{
    const struct hub_subscription *subscription = job->wait.subscription;
    const Pb__Delivery *answer =
        hub_subscription_answer(wait_hub(job), subscription);
    /* A caller that has left will repeat its message, and needs the receipt. */
    const bool cancelled =
        is_request(job) ? wait_is_cancelled(job) : job->backend->stopping;
    if (answer != NULL) {
        answer_of_page(job, answer);
    } else if (subscription->awaited_n == 0 &&
               subscription->status != BATON_OK) {
        job_fail_with_code(job, 502, status_name(subscription->status),
                           subscription->message);
    } else if (subscription->awaited_n == 0) {
        if (job->send.caller_gave_id) {
            leave_receipt(job);
        }
        answer_sent(job, false);
    } else if (now_ms >= job->wait.due_ms || cancelled) {
        job_fail_with_code(
            job, 504, status_name(BATON_UNKNOWN),
            job->backend->stopping
                ? "this relay is stopping: the page may have got it"
                : "no answer came in time: the page may have got it");
    } else {
        return false;
    }
    return true;
}

static void send_now(struct backend_job *job)
{
    Pb__Delivery d;
    job->backend->counts.direct++;
    hub_subscription_send(wait_hub(job), job->wait.subscription,
                          direct_message(job, &d), is_request(job));
    wait_for(job, await_page,
             client_now_ms() +
                 (is_request(job) ? job->request.wait_ms : WAIT_TIMEOUT_MS));
}

/* The hub may have dropped the group while the cluster recorded the id. A retry
 * would count as a repeat now, so the error isn't 503. */
static bool send_recorded(struct backend_job *job, uint64_t now_ms)
{
    (void)now_ms;
    if (hub_subscription_group(job->wait.subscription) == NULL) {
        job_fail_with_code(
            job, 502, status_name(BATON_UNAVAILABLE),
            "this relay is reading the namespace again: nothing was sent");
    } else {
        send_now(job);
    }
    return true;
}

/* reply->detail is 1 if the cluster had recorded this id before. */
static void on_id_recorded(struct backend_job *job,
                           const struct baton_reply *reply)
{
    if (job_refused(job, reply)) {
        return;
    }
    const bool repeated = reply->detail == 1;
    job->send.id_revision = reply->revision;
    if (!repeated) {
        wait_for(job, send_recorded, 0);
    } else if (is_request(job)) {
        job_fail(job, BATON_CONFLICT,
                 "a request had this id before, and may have been done; its "
                 "answer isn't kept");
    } else {
        wait_for(job, check_receipt, 0);
    }
}

static enum baton_status submit_id(struct backend_job *job,
                                   const struct baton_call *call,
                                   Pb__WriteOrder *order)
{
    const struct baton_write write = {.scope = job_group(job),
                                      .key = job->request.key,
                                      .ttl_ms = SENT_KEY_MS,
                                      .writer = job->writer,
                                      .write_id = job->request.id};
    return ops_set(job->client->baton,
                   (struct ops_ordered){.call = call, .order = order}, &write,
                   NULL);
}

/* The cluster remembers an id beyond the key's few versions only if the write
 * has a WriteOrder, so this write goes through order_run(). */
static void record_id(struct backend_job *job)
{
    static const struct order_steps steps = {submit_id, on_id_recorded};
    memcpy(job->request.key, SENT_KEY, sizeof SENT_KEY);
    order_run(job, &steps);
}

/* Looks for the receiver before the id is recorded, so that the caller can
 * retry with the same id after a 404. */
static void find_tab(struct backend_job *job)
{
    Pb__Delivery d;
    const Pb__KeptMessage m = direct_message(job, &d);
    if (!hub_subscription_reaches(wait_hub(job), job->wait.subscription, m,
                                  is_request(job))) {
        char why[BATON_MESSAGE_BYTES];
        hub_explain_absence(hub_subscription_group(job->wait.subscription), &m,
                            why);
        job_fail(job, BATON_NOT_FOUND, why);
    } else if (job->send.caller_gave_id) {
        record_id(job);
    } else {
        send_now(job);
    }
}

/* --- the choice of the way ------------------------------------------------ */

void route_send_start(struct backend_job *job)
{
    static const struct order_steps kept = {submit_message, on_kept};
    job->send.caller_gave_id = job->request.id != 0;
    if (!prepare_message(job)) {
        return;
    }
    if (job->request.to != PB__TARGET__TARGET_NONE || is_request(job)) {
        wait_subscribe(job, find_tab);
    } else {
        order_run(job, &kept);
    }
}
