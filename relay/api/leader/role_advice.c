#include "relay/api/leader/role_advice.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/calls/calls.h"
#include "client/events.h"

/* A refusal that waits for its advice. */
struct advised_refusal {
    struct waiter waiter;
    struct backend_job *job;
    enum baton_status status;
    char message[BATON_MESSAGE_BYTES];
};

enum baton_status role_advice_ask(const struct backend_client *client,
                                  const struct baton_call *call,
                                  struct baton_scope scope)
{
    const Pb__Path path = path_of(&scope);
    Pb__GetSessions op = PB__GET_SESSIONS__INIT;
    op.namespace_ = path.namespace_;
    op.group = path.group;
    op.contenders = true;
    op.limit = ROLE_HINT_CONTENDERS_MAX;
    /* Advice must not wait for a majority. */
    op.consistency = PB__CONSISTENCY__STALE;
    return ops_query(client->baton, call, &op.base, NULL);
}

struct role_hint_text role_advice_take(const struct backend_client *client,
                                       const struct baton_reply *reply)
{
    struct role_hint hint = {.names_n = 0};
    if (reply->status == BATON_OK && reply->sessions_n > 0) {
        const Pb__ClientMessage *m =
            (const Pb__ClientMessage *)client_polled(client->baton);
        role_hint_add_sessions(&hint, m->sessions);
    }
    return role_hint_text(&hint, "{\"role\": NAME}");
}

static void on_contenders(struct waiter *w, const struct baton_reply *reply)
{
    struct advised_refusal *r = LIST_OWNER(w, struct advised_refusal, waiter);
    const struct role_hint_text hint = role_advice_take(r->job->client, reply);
    char text[sizeof r->message + sizeof hint.text];
    (void)snprintf(text, sizeof text, "%s %s",
                   r->status == BATON_NOT_FOUND ? ROLE_HINT_VACANT : r->message,
                   hint.text);
    job_fail(r->job, r->status, hint.text[0] != 0 ? text : r->message);
    free(r);
}

bool role_advice_refused(struct backend_job *job,
                         const struct baton_reply *reply)
{
    if (job->request.slot_group[0] != 0 ||
        (reply->reason != REASON_NO_HOLDER &&
         reply->reason != REASON_NO_SCOPE &&
         reply->reason != REASON_EPOCH_CURRENT)) {
        return job_refused(job, reply);
    }
    struct advised_refusal *r = malloc(sizeof *r);
    ASSERT(r != NULL);
    r->job = job;
    r->status = reply->status;
    memcpy(r->message, reply->message, sizeof r->message);
    const struct baton_call call = waiter_call(&r->waiter, on_contenders);
    waiter_submitted(&r->waiter,
                     role_advice_ask(job->client, &call, job_group(job)));
    return true;
}
