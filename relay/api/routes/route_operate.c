/* /v1/handoff, /v1/demote and /v1/forget. Like the command line's verbs, each
 * answers when its work is over. */
#include <stdio.h>

#include "client/calls/calls.h"
#include "client/system.h"
#include "relay/api/routes/routes.h"

/* between two reads of how far the cluster is */
#define LOOK_MS 50

static void command(struct backend_job *job, ProtobufCMessage *op,
                    void (*done)(struct waiter *w,
                                 const struct baton_reply *reply))
{
    const struct baton_call call = job_call(job, done);
    waiter_submitted(&job->waiter,
                     ops_command(job->client->baton, &call, op, NULL));
}

/* Runs `look` after a pause, or ends the job with `late`. */
static void look_again(struct backend_job *job, wait_step look,
                       const char *late)
{
    const uint64_t now_ms = client_now_ms();
    if (now_ms >= job->ask.until_ms || wait_is_cut(job)) {
        ask_fail(job, 504, status_name(BATON_UNKNOWN), late);
    } else {
        wait_for(job, look, now_ms + LOOK_MS);
    }
}

/* --- hand-offs ------------------------------------------------------------ */

static void fail_handoff(struct backend_job *job, const Pb__Event *e)
{
    char why[128];
    const ProtobufCEnumValue *cause =
        protobuf_c_enum_descriptor_get_value(&pb__cause__descriptor, e->cause);
    (void)snprintf(why, sizeof why,
                   "the hand-off failed (%s): the holder keeps the baton",
                   cause != NULL ? cause->name : "unknown cause");
    job_fail(job, BATON_CONFLICT, why);
}

static void end_handoff(struct backend_job *job, const Pb__Event *granted)
{
    if (granted->session != job->ask.successor) {
        job_fail(job, BATON_CONFLICT,
                 "overtaken: another session has the baton now");
        return;
    }
    struct json_writer w = answer_begin(0);
    json_put_number(&w, "from", granted->previous_session);
    json_put_number(&w, "to", granted->session);
    json_put_number(&w, "epoch", granted->epoch);
    job_answer(job, &w);
}

/* True: the event has ended the job. */
static bool take_event(struct backend_job *job, const Pb__Event *e)
{
    switch (e->kind) {
    case PB__EVENT_KIND__OFFERED:
    case PB__EVENT_KIND__ACCEPTED:
        job->ask.successor = e->session;
        job->ask.until_ms = client_now_ms() + ASK_PATIENCE_MS +
                            (max_u64(e->deadline_ms, e->time_ms) - e->time_ms);
        return false;
    case PB__EVENT_KIND__GRANTED:
        end_handoff(job, e);
        return true;
    case PB__EVENT_KIND__HANDOFF_FAILED:
        fail_handoff(job, e);
        return true;
    case PB__EVENT_KIND__VACATED:
        job_fail(job, BATON_CONFLICT,
                 "the scope lost its holder before the hand-off ended");
        return true;
    default:
        return false;
    }
}

static bool read_handoff(struct backend_job *job, uint64_t now_ms);

static void on_events(struct waiter *w, const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    const Pb__EventsResult *history =
        reply->status == BATON_OK ? ask_events(job) : NULL;
    /* Without the verb `read`, a later look would fail, too. */
    if (reply->status == BATON_NOT_ALLOWED) {
        job->ask.until_ms = 0;
    }
    for (size_t i = 0; history != NULL && i < history->n_batches; i++) {
        const Pb__EventBatch *batch = history->batches[i];
        job->ask.from = batch->revision + 1;
        for (size_t j = 0; j < batch->n_events; j++) {
            if (ask_is_about(job, batch->events[j]) &&
                take_event(job, batch->events[j])) {
                return;
            }
        }
    }
    job->ask.from = max_u64(job->ask.from, history != NULL ? history->next : 0);
    look_again(job, read_handoff,
               "the baton was offered, but the result didn't arrive: see "
               "/v1/leader");
}

static bool read_handoff(struct backend_job *job, uint64_t now_ms)
{
    if (now_ms < job->ask.due_ms) {
        return false;
    }
    const struct baton_query q = {.scope = job_group(job),
                                  .from = job->ask.from};
    const struct baton_call call = job_call(job, on_events);
    waiter_submitted(&job->waiter,
                     baton_events(job->client->baton, &call, &q, NULL));
    return true;
}

static void on_offered(struct waiter *w, const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    if (!job_refused(job, reply)) {
        job->ask.from = reply->id;
        job->ask.until_ms = client_now_ms() + ASK_PATIENCE_MS;
        wait_for(job, read_handoff, 0);
    }
}

void ask_handoff(struct backend_job *job)
{
    const struct baton_scope scope = ask_scope(job);
    Pb__Path path = path_of(&scope);
    Pb__Handoff op = PB__HANDOFF__INIT;
    op.scope = &path;
    op.to = job->request.successor;
    op.epoch = job->request.epoch;
    if (wait_admit(job)) {
        command(job, &op.base, on_offered);
    }
}

/* --- demotions ------------------------------------------------------------ */

static void on_demoted(struct waiter *w, const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    if (!job_refused(job, reply)) {
        struct json_writer out = answer_begin(0);
        json_put_number(&out, "session", reply->id);
        json_put_number(&out, "epoch", reply->epoch);
        json_put_number(&out, "revision", reply->revision);
        job_answer(job, &out);
    }
}

void ask_demote(struct backend_job *job)
{
    const struct baton_scope scope = ask_scope(job);
    Pb__Path path = path_of(&scope);
    Pb__Demote op = PB__DEMOTE__INIT;
    op.scope = &path;
    op.epoch = job->request.epoch;
    op.reason = job->request.reason;
    command(job, &op.base, on_demoted);
}

/* --- forgetting ----------------------------------------------------------- */

static void answer_forgotten(struct backend_job *job)
{
    struct json_writer w = answer_begin(0);
    json_put_number(&w, "revision", job->ask.from);
    job_answer(job, &w);
}

static bool read_forgetting(struct backend_job *job, uint64_t now_ms);

static void on_changes(struct waiter *w, const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    if (reply->status == BATON_OK && !baton_shared_of(reply)->forgetting) {
        answer_forgotten(job);
    } else {
        look_again(job, read_forgetting,
                   "the cluster has begun, and will finish by itself");
    }
}

static bool read_forgetting(struct backend_job *job, uint64_t now_ms)
{
    if (now_ms < job->ask.due_ms) {
        return false;
    }
    const struct baton_read read = {.scope = job_group(job), .limit_bytes = 1};
    const struct baton_call call = job_call(job, on_changes);
    waiter_submitted(&job->waiter,
                     baton_changes(job->client->baton, &call, &read, NULL));
    return true;
}

/* The cluster closes a large group's sessions in parts. */
static void on_forgotten(struct waiter *w, const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    if (job_refused(job, reply)) {
        return;
    }
    job->ask.from = reply->revision;
    job->ask.until_ms = client_now_ms() + ASK_PATIENCE_MS;
    if (reply->detail == 0) {
        answer_forgotten(job);
    } else {
        wait_for(job, read_forgetting, 0);
    }
}

void ask_forget(struct backend_job *job)
{
    const struct baton_scope group = job_group(job);
    if (wait_admit(job)) {
        const struct baton_call call = job_call(job, on_forgotten);
        waiter_submitted(&job->waiter,
                         baton_forget(job->client->baton, &call, &group, NULL));
    }
}
