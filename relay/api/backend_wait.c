/* Lets a job of the HTTP API wait for something other than a reply of the
 * cluster: the hub, a page's answer, or the time of its next poll. None of
 * those calls back, so each turn runs the current step of each waiting job.
 * backend_inner.h has the contracts, and backend.h tells a request's story.
 *
 * A *turn* is one pass of the relay's main loop. The *hub* is the part of the
 * relay that serves the pages in browsers. */
#include "relay/api/backend_inner.h"
#include "relay/hub/messages/hub_subscription.h"

/* Waiting jobs have a limit of their own, so that pages that don't answer can't
 * use up BACKEND_REQUESTS_MAX. */
#define WAITING_MAX 256

void wait_init(struct backend *b)
{
    list_init(&b->waiting);
    resource_init(&b->shares.waits, share_among_users(WAITING_MAX));
}

bool wait_admit(struct backend_job *job)
{
    /* On success, this also releases the job's share of
     * BACKEND_REQUESTS_MAX. */
    if (!resource_take(&job->backend->shares.waits, job_owner(job), 1,
                       &job->share)) {
        job_fail(job, BATON_BUSY,
                 "too many requests wait for pages or hand-offs: try again "
                 "later");
        return false;
    }
    job->wait.admitted = true;
    return true;
}

void wait_for(struct backend_job *job, wait_step step, uint64_t due_ms)
{
    ASSERT(job->wait.admitted);
    job->wait.step = step;
    job->wait.due_ms = due_ms;
    list_append(&job->backend->waiting, &job->wait.in_waiting);
}

bool wait_is_cancelled(const struct backend_job *job)
{
    return job->caller == NULL || job->backend->stopping;
}

uint64_t wait_tick(struct backend *b, uint64_t now_ms)
{
    uint64_t next_ms = UINT64_MAX;
    struct list *waiting = &b->waiting;
    /* A step may call wait_for() again. The jobs move to a list of their own
     * first, so that the new step runs only in the next turn. */
    struct list this_turn;
    list_init(&this_turn);
    for (struct list_node *n; (n = list_first(waiting)) != NULL;) {
        list_remove(n);
        list_append(&this_turn, n);
    }
    for (struct list_node *n; (n = list_first(&this_turn)) != NULL;) {
        struct backend_job *job =
            LIST_OWNER(n, struct backend_job, wait.in_waiting);
        list_remove(n);
        if (job->wait.step(job, now_ms)) {
            /* The step may have given the hub work, so the next turn is due at
             * once. */
            next_ms = now_ms;
        } else {
            list_append(waiting, n);
            next_ms = min_u64(next_ms, job->wait.due_ms);
        }
    }
    return next_ms;
}

/* --- subscriptions -------------------------------------------------------- */

struct hub *wait_hub(const struct backend_job *job)
{
    const struct uplinks *u = job->backend->uplinks;
    return u->all[uplinks_find(u, job->namespace_name)].hub;
}

/* Waits until the hub has read the group from the cluster. */
static bool await_group(struct backend_job *job, uint64_t now_ms)
{
    const struct hub_subscription *subscription = job->wait.subscription;
    if (subscription->status != BATON_OK) {
        job_fail(job, subscription->status, subscription->message);
    } else if (hub_subscription_group(subscription) != NULL) {
        job->wait.ready(job);
    } else if (now_ms >= job->wait.due_ms || job->backend->stopping) {
        job_fail(job, BATON_UNAVAILABLE,
                 "this relay doesn't know the user yet: try again");
    } else {
        return false;
    }
    return true;
}

static bool open_subscription(struct backend_job *job, uint64_t now_ms)
{
    job->wait.subscription = hub_subscription_open(
        wait_hub(job), job->namespace_name, job->request.user);
    wait_for(job, await_group, now_ms + WAIT_TIMEOUT_MS);
    return true;
}

/* The subscription opens in a step, because a finished step makes the hub's
 * next turn follow at once. The due time 0 means without delay. */
void wait_subscribe(struct backend_job *job,
                    void (*ready)(struct backend_job *))
{
    if (wait_admit(job)) {
        job->wait.ready = ready;
        wait_for(job, open_subscription, 0);
    }
}

void wait_fini(struct backend_job *job)
{
    ASSERT(!list_is_in(&job->wait.in_waiting));
    if (job->wait.subscription != NULL) {
        hub_subscription_close(wait_hub(job), job->wait.subscription);
    }
}
