/* POST /v1/revoke: revokes the tokens of a user or a device (routes.h explains
 * a route's functions).
 *
 * The cluster stores the revocation, and each relay polls for it. So after the
 * cluster's reply, the job waits in backend->settling until all relays refuse
 * the old tokens, and would accept a new one (domain/revocation.h). */
#include "client/calls/calls.h"
#include "client/system.h"
#include "domain/revocation.h"
#include "relay/api/routes/routes.h"

static void on_revoked(struct waiter *w, const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    /* An older node only says that it doesn't know the request. */
    if (reply->reason == REASON_OP) {
        job_fail(job, BATON_UNSUPPORTED,
                 "the nodes are too old for this: upgrade all of them");
        return;
    }
    if (job_refused(job, reply)) {
        return;
    }
    /* reply->id is the time up to which issued tokens are revoked.
     * reply->detail is the time at which the revocation expires. */
    job->revoked.revision = reply->revision;
    job->revoked.before_ms = reply->id;
    job->revoked.until_ms = (uint64_t)reply->detail;
    job->revoked.settled_ms = client_now_ms() + revoke_settle_ms(reply->id);
    list_append(&job->backend->settling, &job->node);
}

void route_revoke_start(struct backend_job *job)
{
    Pb__Path whose = PB__PATH__INIT;
    whose.namespace_ = job->namespace_name;
    whose.group = job->request.user;
    whose.device = job->request.device;
    Pb__RevokeTokens op = PB__REVOKE_TOKENS__INIT;
    op.whose = &whose;
    op.keep_ms = job->request.ttl_ms;
    const struct baton_call call = job_call(job, on_revoked);
    waiter_submitted(&job->waiter,
                     ops_command(job->client->baton, &call, &op.base, NULL));
}

uint64_t revoke_tick(struct backend *b, uint64_t now_ms)
{
    uint64_t next_ms = UINT64_MAX;
    struct list_node *next = NULL;
    for (struct list_node *node = list_first(&b->settling); node != NULL;
         node = next) {
        struct backend_job *job = LIST_OWNER(node, struct backend_job, node);
        next = list_after(&b->settling, node);
        if (now_ms <= job->revoked.settled_ms) {
            next_ms = min_u64(next_ms, job->revoked.settled_ms + 1);
            continue;
        }
        list_remove(node);
        struct json_writer w = answer_begin(0);
        json_put_number(&w, "revision", job->revoked.revision);
        json_put_number(&w, "before_ms", job->revoked.before_ms);
        json_put_number(&w, "until_ms", job->revoked.until_ms);
        job_answer(job, &w);
    }
    return next_ms;
}
