/* routes.h - the routes that ask about a user's batons and pages, or act on
 * them. Each function takes a job, and ends it now or later. */
#ifndef RELAY_API_ROUTES_ROUTES_H
#define RELAY_API_ROUTES_ROUTES_H

#include "relay/api/backend_inner.h"
#include "relay/hub/messages/hub_subscription.h"

/* --- route_leader.c, route_verify.c, route_presence.c
 * --------------------------- */
void ask_leader(struct backend_job *job);
void ask_verify(struct backend_job *job);
void ask_presence(struct backend_job *job);

/* --- route_send.c -----------------------------------------------------------
 */
/* Sends a message that the cluster doesn't keep, or a request. */
void ask_page(struct backend_job *job);

/* --- route_operate.c --------------------------------------------------------
 */
void ask_handoff(struct backend_job *job);
void ask_demote(struct backend_job *job);
void ask_forget(struct backend_job *job);

/* --- backend_wait.c
 * ----------------------------------------------------------- */
void wait_init(struct backend *b);
/* How long a job waits for the cluster or the hub; like a call of libbaton. */
#define ASK_PATIENCE_MS 5000

/* Gives the job one of the places for those that wait, until it ends. False:
 * there's none, and the job has ended. */
MUST_USE bool wait_admit(struct backend_job *job);
/* Runs `step` in each turn, at the latest at job->ask.due_ms, until it returns
 * true. Then it has ended the job, or begun the job's next part. */
void wait_for(struct backend_job *job, wait_step step, uint64_t due_ms);
/* Opens a subscription to the job's group, and calls `ready` once the hub knows
 * the group. Otherwise it ends the job. */
void wait_subscribe(struct backend_job *job,
                    void (*ready)(struct backend_job *));
struct hub *wait_hub(const struct backend_job *job);
/* True if the job should end now: its caller has left, or the relay stops. */
bool wait_is_cut(const struct backend_job *job);
/* Frees what an ended job has from here. */
void wait_fini(struct backend_job *job);
/* Returns the time of the next call. */
uint64_t wait_tick(struct backend *b, uint64_t now_ms);

/* Ends a job whose work may have begun. Such an error isn't 503, which asks for
 * a retry. */
void ask_fail(struct backend_job *job, uint32_t code, const char *error,
              const char *message);
/* Gets the events in the reply that libbaton has just given. */
const Pb__EventsResult *ask_events(const struct backend_job *job);
/* True if the event is about the job's user and device. */
bool ask_is_about(const struct backend_job *job, const Pb__Event *e);
static inline struct baton_scope ask_scope(const struct backend_job *job)
{
    return (struct baton_scope){job->namespace_name, job->request.user,
                                job->request.device};
}

#endif
