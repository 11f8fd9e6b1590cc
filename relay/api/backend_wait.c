/* Jobs that wait for something other than an answer of the cluster. */
#include <string.h>

#include "client/events.h"
#include "client/names/names.h"
#include "client/system.h"
#include "relay/api/routes/routes.h"

/* Apart from other requests, so that silent pages leave room for those. */
#define WAITING_MAX 256

void wait_init(struct backend *b)
{
    list_init(&b->asks.waiting);
    resource_init(&b->shares.asks, share_among_users(WAITING_MAX));
}

bool wait_admit(struct backend_job *job)
{
    if (!resource_take(&job->backend->shares.asks, job_owner(job), 1,
                       &job->share)) {
        job_fail(job, BATON_BUSY,
                 "too many requests wait for pages or hand-offs: try again "
                 "later");
        return false;
    }
    job->ask.admitted = true;
    return true;
}

void wait_for(struct backend_job *job, wait_step step, uint64_t due_ms)
{
    ASSERT(job->ask.admitted);
    job->ask.step = step;
    job->ask.due_ms = due_ms;
    list_append(&job->backend->asks.waiting, &job->ask.in_waiting);
}

bool wait_is_cut(const struct backend_job *job)
{
    return job->caller == NULL || job->backend->stopping;
}

uint64_t wait_tick(struct backend *b, uint64_t now_ms)
{
    uint64_t next_ms = UINT64_MAX;
    struct list *waiting = &b->asks.waiting;
    struct list turn;
    list_init(&turn);
    for (struct list_node *n; (n = list_first(waiting)) != NULL;) {
        list_remove(n);
        list_append(&turn, n);
    }
    for (struct list_node *n; (n = list_first(&turn)) != NULL;) {
        struct backend_job *job =
            LIST_OWNER(n, struct backend_job, ask.in_waiting);
        list_remove(n);
        if (job->ask.step(job, now_ms)) {
            next_ms = now_ms; /* the hub may have mail or calls to give out */
        } else {
            list_append(waiting, n);
            next_ms = min_u64(next_ms, job->ask.due_ms);
        }
    }
    return next_ms;
}

/* --- visits --------------------------------------------------------------- */

struct hub *wait_hub(const struct backend_job *job)
{
    const struct uplinks *u = job->backend->uplinks;
    return u->all[uplinks_find(u, job->namespace_name)].hub;
}

static bool await_group(struct backend_job *job, uint64_t now_ms)
{
    const struct hub_subscription *v = job->ask.subscription;
    if (v->status != BATON_OK) {
        job_fail(job, v->status, v->message);
    } else if (hub_subscription_group(v) != NULL) {
        job->ask.ready(job);
    } else if (now_ms >= job->ask.due_ms || job->backend->stopping) {
        job_fail(job, BATON_UNAVAILABLE,
                 "this relay doesn't know the user yet: try again");
    } else {
        return false;
    }
    return true;
}

static bool open_visit(struct backend_job *job, uint64_t now_ms)
{
    job->ask.subscription = hub_subscription_open(
        wait_hub(job), job->namespace_name, job->request.user);
    wait_for(job, await_group, now_ms + ASK_PATIENCE_MS);
    return true;
}

/* The subscription opens in a step, because the hub's next turn then follows at
 * once.
 */
void wait_subscribe(struct backend_job *job,
                    void (*ready)(struct backend_job *))
{
    if (wait_admit(job)) {
        job->ask.ready = ready;
        wait_for(job, open_visit, 0);
    }
}

void wait_fini(struct backend_job *job)
{
    ASSERT(!list_is_in(&job->ask.in_waiting));
    if (job->ask.subscription != NULL) {
        hub_subscription_close(wait_hub(job), job->ask.subscription);
    }
}

/* --- for several routes --------------------------------------------------- */

void ask_fail(struct backend_job *job, uint32_t code, const char *error,
              const char *message)
{
    /* An escape takes up to 6 bytes. */
    struct json_writer w = answer_begin(6 * strlen(message));
    json_put_text(&w, "error", error);
    json_put_text(&w, "message", message);
    job_finish(job, code, answer_end(&w));
}

const Pb__EventsResult *ask_events(const struct backend_job *job)
{
    static const Pb__EventsResult none = PB__EVENTS_RESULT__INIT;
    const Pb__ClientMessage *m =
        (const Pb__ClientMessage *)client_polled(job->client->baton);
    return m != NULL && m->result_case == PB__CLIENT_MESSAGE__RESULT_EVENTS
               ? m->events
               : &none;
}

bool ask_is_about(const struct backend_job *job, const Pb__Event *e)
{
    const bool group = job->request.device[0] == 0;
    return e->group_scope == group &&
           names_same(e->namespace_, job->namespace_name) &&
           names_same(e->group, job->request.user) &&
           (group || names_same(e->device, job->request.device));
}
