/* POST /v1/verify: checks whether an epoch is the current one (routes.h
 * explains a route's functions).
 *
 * The request *claims* that its epoch is current. A read decides, so a true
 * claim costs no entry in the log. A false claim is then reported to the
 * cluster, which records it as an event. That event should name the session
 * that once had the epoch, so the relay looks it up first:
 *
 *   on_verified() --false--> on_history() --> on_claimed() --> answer()
 *
 * If the request names no role, a refusal also lists the group's named roles.
 *
 * Some false claims aren't recorded: an immediate repeat, epoch 0, a claim for
 * a scope without sessions, and a named role's current epoch that was sent
 * without `role`. */
#include <string.h>

#include "client/calls/calls.h"
#include "client/names/slot_names.h"
#include "relay/api/leader/role_advice.h"
#include "relay/api/routes/routes.h"

/* The session id for an unknown claimant. It can't be 0, because the cluster
 * records no claim of session 0. No real session has the id 1, because a log's
 * first entry never opens a session. */
#define NOBODY 1

bool route_verify_read(const struct request_fields *in, struct api_request *r)
{
    return field_number(in, F_EPOCH, &r->epoch) && fields_read_scope(in, r);
}

static void answer(struct backend_job *job, bool valid, const char *hint)
{
    struct json_writer w = answer_begin(2 * strlen(hint));
    json_put_flag(&w, "valid", valid);
    json_put_number(&w, "epoch", job->verify.current_epoch);
    if (hint[0] != 0) {
        json_put_text(&w, "hint", hint);
    }
    job_answer(job, &w);
}

static void on_contenders(struct waiter *w, const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    answer(job, false, role_advice_take(job->client, reply).text);
}

/* The answer is the same whether or not the cluster has recorded the claim. */
static void on_claimed(struct waiter *w, const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    (void)reply;
    if (job->request.slot_group[0] != 0) {
        answer(job, false, "");
        return;
    }
    const struct baton_call call = job_call(job, on_contenders);
    waiter_submitted(w, role_advice_ask(job->client, &call, job_group(job)));
}

/* This avoids baton_claim(), whose record would name this relay's lease as the
 * claimant's. */
static void report_claim(struct backend_job *job, const Pb__Event *grant)
{
    struct baton_scope scope = job_scope(job);
    char group[BATON_SLOT_GROUP_BYTES];
    if (grant != NULL && grant->contender != NULL) {
        /* The caller has omitted the role. That is no split brain, unless the
         * epoch is outdated for the role, too. */
        slot_names_of_role((struct slot_role){.group = scope.group,
                                              .name = grant->contender->pool},
                           group);
        scope.group = group;
        scope.device = SLOT_DEVICE;
    }
    Pb__Path path = path_of(&scope);
    Pb__Claim op = PB__CLAIM__INIT;
    op.scope = &path;
    op.session = grant != NULL ? grant->session : NOBODY;
    op.epoch = job->request.epoch;
    const struct baton_call call = job_call(job, on_claimed);
    waiter_submitted(&job->waiter,
                     ops_query(job->client->baton, &call, &op.base, NULL));
}

/* Returns the event that granted the request's epoch, in the request's scope or
 * else for a named role of its group. NULL: there is none. */
static const Pb__Event *grant_in(const struct backend_job *job,
                                 const Pb__EventsResult *history)
{
    const Pb__Event *of_role = NULL;
    for (size_t i = 0; i < history->n_batches; i++) {
        for (size_t j = 0; j < history->batches[i]->n_events; j++) {
            const Pb__Event *e = history->batches[i]->events[j];
            if ((e->kind == PB__EVENT_KIND__GRANTED ||
                 e->kind == PB__EVENT_KIND__PARTITION_GRANTED) &&
                scope_matches_event(job_scope(job), e) &&
                e->epoch == job->request.epoch) {
                return e;
            }
            if (e->kind == PB__EVENT_KIND__ROLE_CHANGED &&
                e->contender != NULL && e->group_scope && e->session != 0 &&
                e->epoch == job->request.epoch) {
                of_role = e;
            }
        }
    }
    return of_role;
}

static void on_history(struct waiter *w, const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    report_claim(job, reply->status == BATON_OK
                          ? grant_in(job, job_reply_events(job))
                          : NULL);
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
        answer(job, reply->valid, "");
    } else if (epoch > reply->revision) {
        report_claim(job, NULL);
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
