/* /v1/send to one tab that is connected now: a message for a leader or backup,
 * or a request.
 *
 *   find the tab --> spend the id --> send --> left, or answered
 *
 * A retry may reach another relay, and find another leader. So only the cluster
 * can recognize it: the id is spent as that of a write to one hidden key. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/calls/calls.h"
#include "client/system.h"
#include "relay/api/routes/routes.h"

#define SENT_KEY    HUB_OWN_KEYS "sent"
#define SENT_KEY_MS 3600000
/* of a handler's error, as the library cuts it */
#define REASON_BYTES 1000

static bool is_request(const struct backend_job *job)
{
    return job->request.wait_ms != 0;
}

static Pb__KeptMessage message_of(struct backend_job *job, Pb__Delivery *d)
{
    const struct api_request *r = &job->request;
    Pb__KeptMessage m;
    job_message(job, &m, d);
    /* For a request, the hub chooses one tab of a device. */
    m.target =
        r->role != PB__TARGET__TARGET_NONE ? r->role : PB__TARGET__TARGET_TAB;
    if (is_request(job) && r->decoded != NULL && r->kind[0] == 0) {
        d->kind = (char *)BYTES_KIND;
    }
    return m;
}

/* --- answers -------------------------------------------------------------- */

static struct json_writer begin_answer(struct backend_job *job, size_t bytes)
{
    Pb__Delivery d;
    (void)message_of(job, &d);
    struct json_writer w = answer_begin(bytes);
    json_put_id(&w, "id", job->request.id);
    json_put_text(&w, "correlation", backend_correlation(&d).hex);
    return w;
}

static void answer_sent(struct backend_job *job, bool repeated)
{
    struct json_writer w = begin_answer(job, 0);
    json_put_number(&w, "revision", 0);
    json_put_flag(&w, "repeated", repeated);
    job_answer(job, &w);
}

/* The library sends its reason as a JSON string, other clients as any text. */
static void answer_thrown(struct backend_job *job, const Pb__Delivery *d)
{
    char why[REASON_BYTES + 32];
    struct bytes said = {d->data.data, d->data.len};
    json_t *text =
        json_loadb((const char *)said.data, said.n, JSON_DECODE_ANY, NULL);
    const char *string = said.n == 0 ? "" : json_string_value(text);
    if (string != NULL) {
        said = codec_text(string);
    }
    (void)snprintf(why, sizeof why, "the page's handler failed: %.*s",
                   (int)min_u64(said.n, REASON_BYTES), (const char *)said.data);
    json_decref(text);
    ask_fail(job, 502, "FAILED", why);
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
        ask_fail(job, 502, status_name(BATON_UNSUPPORTED),
                 "the page takes no requests: call respond() there");
    } else if (d->failed == PB__FAILURE__FAILURE_UNDELIVERED) {
        ask_fail(job, 502, status_name(BATON_UNAVAILABLE),
                 "the page didn't get the request: it's away or busy, or its "
                 "library is too old for requests");
    } else {
        answer_thrown(job, d);
    }
}

/* --- steps ---------------------------------------------------------------- */

static bool await_page(struct backend_job *job, uint64_t now_ms)
{
    const struct hub_subscription *v = job->ask.subscription;
    const Pb__Delivery *answer = hub_subscription_answer(wait_hub(job), v);
    if (answer != NULL) {
        answer_of_page(job, answer);
    } else if (v->awaited_n == 0 && v->status != BATON_OK) {
        ask_fail(job, 502, status_name(v->status), v->message);
    } else if (v->awaited_n == 0) {
        answer_sent(job, false);
    } else if (now_ms >= job->ask.due_ms || wait_is_cut(job)) {
        ask_fail(job, 504, status_name(BATON_UNKNOWN),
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
    hub_subscription_send(wait_hub(job), job->ask.subscription,
                          message_of(job, &d), is_request(job));
    wait_for(job, await_page,
             client_now_ms() +
                 (is_request(job) ? job->request.wait_ms : ASK_PATIENCE_MS));
}

static bool send_spent(struct backend_job *job, uint64_t now_ms)
{
    (void)now_ms;
    if (hub_subscription_group(job->ask.subscription) == NULL) {
        ask_fail(job, 502, status_name(BATON_UNAVAILABLE),
                 "this relay is reading the namespace again: nothing was sent");
    } else {
        send_now(job);
    }
    return true;
}

static void on_spent(struct backend_job *job, const struct baton_reply *reply)
{
    if (job_refused(job, reply)) {
        return;
    }
    if (reply->detail != 1) {
        wait_for(job, send_spent, 0);
    } else if (is_request(job)) {
        job_fail(job, BATON_CONFLICT,
                 "a request had this id before, and may have been done; its "
                 "answer isn't kept");
    } else {
        answer_sent(job, true);
    }
}

static enum baton_status ask_spend(struct backend_job *job,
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

/* The cluster remembers an id beyond the key's few versions only if its write
 * has an order. */
static void spend_id(struct backend_job *job)
{
    static const struct order_steps steps = {ask_spend, on_spent};
    memcpy(job->request.key, SENT_KEY, sizeof SENT_KEY);
    order_run(job, &steps);
}

static void find_tab(struct backend_job *job)
{
    Pb__Delivery d;
    if (!hub_subscription_reaches(wait_hub(job), job->ask.subscription,
                                  message_of(job, &d), is_request(job))) {
        job_fail(job, BATON_NOT_FOUND, "no recipient is connected");
    } else if (job->ask.named) {
        spend_id(job);
    } else {
        send_now(job);
    }
}

void ask_page(struct backend_job *job)
{
    job->ask.named = job->request.id != 0;
    if (job_prepare_message(job)) {
        wait_subscribe(job, find_tab);
    }
}
