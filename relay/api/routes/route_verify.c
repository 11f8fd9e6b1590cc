/* POST /v1/verify: checks whether an epoch is the current one (routes.h
 * explains a route's functions).
 *
 * The request *claims* that its epoch is current. A read decides, so a true
 * claim costs no entry in the log. A false claim is then reported to the
 * cluster, which records it as an event. That event should name the session
 * that once had the epoch, so the relay looks it up first:
 *
 *   on_verified() --false--> on_history() --> on_claimed() --> answer()
 */
#include "client/calls/calls.h"
#include "relay/api/routes/routes.h"

/* The session id for an unknown claimant. It can't be 0, because the cluster
 * records no claim of session 0. No real session has the id 1, because a log's
 * first entry never opens a session. */
#define NOBODY 1

bool route_verify_read(const struct request_fields *in, struct api_request *r)
{
    return field_number(in, F_EPOCH, &r->epoch) && fields_read_scope(in, r);
}

static void answer(struct backend_job *job, bool valid)
{
    struct json_writer w = answer_begin(0);
    json_put_flag(&w, "valid", valid);
    json_put_number(&w, "epoch", job->verify.current_epoch);
    job_answer(job, &w);
}

/* The answer is the same whether or not the cluster has recorded the claim. */
static void on_claimed(struct waiter *w, const struct baton_reply *reply)
{
    (void)reply;
    answer(job_of(w), false);
}

/* This avoids baton_claim(), whose record would name this relay's lease as the
 * claimant's. */
static void report_false_claim(struct backend_job *job, uint64_t session)
{
    const struct baton_scope scope = job_scope(job);
    Pb__Path path = path_of(&scope);
    Pb__Claim op = PB__CLAIM__INIT;
    op.scope = &path;
    op.session = session;
    op.epoch = job->request.epoch;
    const struct baton_call call = job_call(job, on_claimed);
    waiter_submitted(&job->waiter,
                     ops_query(job->client->baton, &call, &op.base, NULL));
}

/* Returns the session that was granted the request's epoch. */
static uint64_t holder_in(const struct backend_job *job,
                          const Pb__EventsResult *history)
{
    for (size_t i = 0; i < history->n_batches; i++) {
        for (size_t j = 0; j < history->batches[i]->n_events; j++) {
            const Pb__Event *e = history->batches[i]->events[j];
            if ((e->kind == PB__EVENT_KIND__GRANTED ||
                 e->kind == PB__EVENT_KIND__PARTITION_GRANTED) &&
                scope_matches_event(job_scope(job), e) &&
                e->epoch == job->request.epoch) {
                return e->session;
            }
        }
    }
    return NOBODY;
}

static void on_history(struct waiter *w, const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    report_false_claim(job, reply->status == BATON_OK
                                ? holder_in(job, job_reply_events(job))
                                : NOBODY);
}

static void on_verified(struct waiter *w, const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    const uint64_t epoch = job->request.epoch;
    if (job_refused(job, reply)) {
        return;
    }
    job->verify.current_epoch = reply->epoch;
    /* Epoch 0 claims nothing. Any other epoch is the revision of its grant, so
     * the history has the holder there, unless that revision is still to
     * come. */
    if (reply->valid || epoch == 0) {
        answer(job, reply->valid);
    } else if (epoch > reply->revision) {
        report_false_claim(job, NOBODY);
    } else {
        const struct baton_query q = {
            .scope = {job->namespace_name, job_scope(job).group, NULL},
            .from = epoch,
            .to = epoch};
        const struct baton_call call = job_call(job, on_history);
        waiter_submitted(w, baton_events(job->client->baton, &call, &q, NULL));
    }
}

void route_verify_start(struct backend_job *job)
{
    const struct baton_query q = {.scope = job_scope(job),
                                  .epoch = job->request.epoch};
    const struct baton_call call = job_call(job, on_verified);
    waiter_submitted(&job->waiter,
                     baton_verify(job->client->baton, &call, &q, NULL));
}
