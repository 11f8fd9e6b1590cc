/* The operation `save` of /v1/sessions stores a holder's progress, from which a
 * successor begins after a crash. The cluster has the rules (SaveState in
 * command.proto), and session_term.h tells the relay's part. */
#include "client/calls/calls.h"
#include "relay/api/sessions/session_term.h"

static void on_saved(struct waiter *w, const struct baton_reply *reply)
{
    session_term_answer(job_of(w), reply);
}

static void save(struct backend_job *job)
{
    /* The cluster can't recognize every outdated save: a caller need not number
     * its saves, and before command version 12 only a dedup record has the
     * number. No save follows one with `stopped`. */
    if (!job->request.sessions.stopped && job_was_given_up(job)) {
        order_fail_late(job);
        return;
    }
    const struct baton_scope scope = job_scope(job);
    Pb__Path path = path_of(&scope);
    Pb__SaveState op = PB__SAVE_STATE__INIT;
    op.scope = &path;
    op.epoch = job->request.epoch;
    op.state = codec_binary(job->request.data);
    op.stopped = job->request.sessions.stopped;
    op.finished = job->request.sessions.finished;
    op.sequence = job->request.sequence;
    const struct baton_call call = job_call(job, on_saved);
    waiter_submitted(&job->waiter,
                     ops_command(job->client->baton, &call, &op.base, NULL));
}

void session_save_start(struct backend_job *job)
{
    session_term_find(job, save);
}
