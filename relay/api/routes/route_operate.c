/* POST /v1/handoff, /v1/demote and /v1/forget: an operator's verbs, for the
 * app's backend (routes.h explains a route's functions).
 *
 * Each route sends one command, and answers when the work is over, like the
 * command line's verbs. A demotion is over with the command's reply. A hand-off
 * or an erasure may go on after it, so those jobs poll the cluster
 * (job->poll). */
#include <stdio.h>

#include "client/calls/calls.h"
#include "client/system.h"
#include "relay/api/leader/role_advice.h"
#include "relay/api/routes/routes.h"

/* The pause between two reads of the work's progress. */
#define POLL_MS 50

static void submit_command(struct backend_job *job, ProtobufCMessage *op,
                           void (*done)(struct waiter *w,
                                        const struct baton_reply *reply))
{
    const struct baton_call call = job_call(job, done);
    waiter_submitted(&job->waiter,
                     ops_command(job->client->baton, &call, op, NULL));
}

/* Runs `step` after a pause. If the job can't wait any longer, it ends with
 * 504. */
static void poll_again(struct backend_job *job, wait_step step,
                       const char *timeout_message)
{
    const uint64_t now_ms = client_now_ms();
    if (now_ms >= job->poll.until_ms || wait_is_cancelled(job)) {
        job_fail_with_code(job, 504, status_name(BATON_UNKNOWN),
                           timeout_message);
    } else {
        wait_for(job, step, now_ms + POLL_MS);
    }
}

/* Refuses 0, because the cluster would take it for a missing field. */
static bool read_nonzero(const struct request_fields *in, enum field f,
                         const char *what, uint64_t *out)
{
    return !field_given(in, f) ||
           (value_is_number(in->values[f], out) && *out != 0) ||
           fields_refuse(in, "%s: expected %s", api_fields[f].name, what);
}

static bool read_epoch(const struct request_fields *in, struct api_request *r)
{
    return read_nonzero(in, F_EPOCH, "the epoch of a leader", &r->epoch);
}

/* --- hand-offs ------------------------------------------------------------ */

bool route_handoff_read(const struct request_fields *in, struct api_request *r)
{
    return read_epoch(in, r) && fields_read_scope(in, r) &&
           read_nonzero(in, F_TO, "the number of a session", &r->successor);
}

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
    if (granted->session != job->poll.successor) {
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

/* Applies one event of the hand-off's scope to the job. The offer and the
 * acceptance each set a deadline in the cluster, and the job waits beyond that.
 * Returns true if the event has ended the job. */
static bool take_event(struct backend_job *job, const Pb__Event *e)
{
    switch (e->kind) {
    case PB__EVENT_KIND__OFFERED:
    case PB__EVENT_KIND__ACCEPTED:
        job->poll.successor = e->session;
        /* The event's times are on the cluster's clock, so only their
         * difference is of use here. */
        job->poll.until_ms = client_now_ms() + WAIT_TIMEOUT_MS +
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

static bool poll_handoff(struct backend_job *job, uint64_t now_ms);

static void on_events(struct waiter *w, const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    const Pb__EventsResult *history =
        reply->status == BATON_OK ? job_reply_events(job) : NULL;
    /* The relay's role in the cluster may not read events, so further polls
     * would fail, too. A deadline of 0 makes poll_again() give up. */
    if (reply->status == BATON_NOT_ALLOWED) {
        job->poll.until_ms = 0;
    }
    for (size_t i = 0; history != NULL && i < history->n_batches; i++) {
        const Pb__EventBatch *batch = history->batches[i];
        job->poll.revision = batch->revision + 1;
        for (size_t j = 0; j < batch->n_events; j++) {
            if (scope_matches_event(job_scope(job), batch->events[j]) &&
                take_event(job, batch->events[j])) {
                return;
            }
        }
    }
    job->poll.revision =
        max_u64(job->poll.revision, history != NULL ? history->next : 0);
    poll_again(job, poll_handoff,
               "the baton was offered, but the result didn't arrive: see "
               "/v1/leader");
}

static bool poll_handoff(struct backend_job *job, uint64_t now_ms)
{
    if (now_ms < job->wait.due_ms) {
        return false;
    }
    const struct baton_query q = {
        .scope = {job->namespace_name, job_scope(job).group, NULL},
        .from = job->poll.revision};
    const struct baton_call call = job_call(job, on_events);
    waiter_submitted(&job->waiter,
                     baton_events(job->client->baton, &call, &q, NULL));
    return true;
}

/* The cluster has offered the baton to a successor. The hand-off's events begin
 * at the revision in reply->id. */
static void on_offered(struct waiter *w, const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    if (!role_advice_refused(job, reply)) {
        job->poll.revision = reply->id;
        job->poll.until_ms = client_now_ms() + WAIT_TIMEOUT_MS;
        wait_for(job, poll_handoff, 0);
    }
}

void route_handoff_start(struct backend_job *job)
{
    const struct baton_scope scope = job_scope(job);
    Pb__Path path = path_of(&scope);
    Pb__Handoff op = PB__HANDOFF__INIT;
    op.scope = &path;
    op.to = job->request.successor;
    op.epoch = job->request.epoch;
    if (wait_admit(job)) {
        submit_command(job, &op.base, on_offered);
    }
}

/* --- demotions ------------------------------------------------------------ */

bool route_demote_read(const struct request_fields *in, struct api_request *r)
{
    return read_epoch(in, r) && fields_read_scope(in, r) &&
           field_text(in, F_REASON, r->reason, sizeof r->reason) &&
           (r->reason[0] != 0 ||
            fields_refuse(in, "reason: expected a string that isn't empty"));
}

/* reply->id is the demoted session. */
static void on_demoted(struct waiter *w, const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    if (!role_advice_refused(job, reply)) {
        struct json_writer out = answer_begin(0);
        json_put_number(&out, "session", reply->id);
        json_put_number(&out, "epoch", reply->epoch);
        json_put_number(&out, "revision", reply->revision);
        job_answer(job, &out);
    }
}

void route_demote_start(struct backend_job *job)
{
    const struct baton_scope scope = job_scope(job);
    Pb__Path path = path_of(&scope);
    Pb__Demote op = PB__DEMOTE__INIT;
    op.scope = &path;
    op.epoch = job->request.epoch;
    op.reason = job->request.reason;
    submit_command(job, &op.base, on_demoted);
}

/* --- forgetting ----------------------------------------------------------- */

static void answer_forgotten(struct backend_job *job)
{
    struct json_writer w = answer_begin(0);
    json_put_number(&w, "revision", job->poll.revision);
    job_answer(job, &w);
}

static bool poll_forgetting(struct backend_job *job, uint64_t now_ms);

static void on_changes(struct waiter *w, const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    if (reply->status == BATON_OK && !baton_shared_of(reply)->forgetting) {
        answer_forgotten(job);
    } else {
        poll_again(job, poll_forgetting,
                   "the cluster has begun, and will finish by itself");
    }
}

/* Each read of a group's changes says whether its erasure goes on. The job
 * needs only that flag, so it reads as little as it can. */
static bool poll_forgetting(struct backend_job *job, uint64_t now_ms)
{
    if (now_ms < job->wait.due_ms) {
        return false;
    }
    const struct baton_read read = {.scope = job_group(job), .limit_bytes = 1};
    const struct baton_call call = job_call(job, on_changes);
    waiter_submitted(&job->waiter,
                     baton_changes(job->client->baton, &call, &read, NULL));
    return true;
}

/* The cluster closes a large group's sessions in several steps. reply->detail
 * is 0 if no step is left. */
static void on_forgotten(struct waiter *w, const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    if (job_refused(job, reply)) {
        return;
    }
    job->poll.revision = reply->revision;
    job->poll.until_ms = client_now_ms() + WAIT_TIMEOUT_MS;
    if (reply->detail == 0) {
        answer_forgotten(job);
    } else {
        wait_for(job, poll_forgetting, 0);
    }
}

void route_forget_start(struct backend_job *job)
{
    const struct baton_scope group = job_group(job);
    if (wait_admit(job)) {
        const struct baton_call call = job_call(job, on_forgotten);
        waiter_submitted(&job->waiter,
                         baton_forget(job->client->baton, &call, &group, NULL));
    }
}
