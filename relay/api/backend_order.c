/* Keeps a request whose caller has given up from undoing that caller's later
 * writes (docs/internals/adr/0034-write-order.md).
 *
 * A caller without `writer` is unknown, so all such callers count as one writer
 * for each key, and one for the messages. The cluster then lets a write pass
 * another relay's only if its caller still waited after that one. */
#include "client/calls/calls.h"
#include "client/system.h"
#include "relay/api/backend_inner.h"

/* A caller may give up without closing its connection, and a proxy may keep it
 * open. So an open connection shows a waiting caller only for this long. */
#define OPEN_MS 1000
/* A caller that has closed its side this early didn't time out: it doesn't need
 * the answer, or reads it over the other half. */
#define CLOSED_MS 100

static bool is_numbered(const struct backend_job *job)
{
    return job->request.writer != 0;
}

static struct caller_state caller_of(const struct backend_job *job)
{
    return job->caller != NULL
               ? job->look(job->caller)
               : (struct caller_state){.closed = true, .waited_ms = UINT64_MAX};
}

static uint64_t writer_of(const struct backend_job *job)
{
    return is_numbered(job)
               ? order_name(job->request.writer, "numbered")
               : order_name(order_name(0, ".baton/backend"), job->request.key);
}

static void on_answer(struct waiter *w, const struct baton_reply *reply);

/* Sends the job's write or message. The caller has waited at `since`. */
static void attempt(struct backend_job *job, uint64_t source, uint64_t since)
{
    struct backend_client *c = job->client;
    Pb__WriteOrder order = PB__WRITE_ORDER__INIT;
    order.writer = writer_of(job);
    order.since = since;
    order.source = is_numbered(job) ? 0 : source;
    order.sequence =
        is_numbered(job) ? job->request.sequence : ++c->order.sequence;
    order.contend_until_ms = job->order.lateness.contend_until_ms;
    const struct baton_call call = job_call(job, on_answer);
    waiter_submitted(&job->waiter, job->order.steps->ask(job, &call, &order));
}

static void fail_late(struct backend_job *job)
{
    job->backend->counts.late++;
    job_fail(job, BATON_UNAVAILABLE,
             "the request has waited so long that it could undo a later write, "
             "so nothing was done: try again");
}

static void on_answer(struct waiter *w, const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    struct backend_client *c = job->client;
    if (reply->revision != 0) {
        c->order.revision = reply->revision;
        c->order.revision_ms = client_now_ms();
    }
    if (reply->reason != REASON_WRITE_LATE) {
        job->order.steps->done(job, reply);
        return;
    }
    const struct caller_state caller = caller_of(job);
    if (caller.closed || caller.waited_ms > OPEN_MS) {
        fail_late(job);
        return;
    }
    order_note_late(&job->order.lateness, reply->detail);
    attempt(job, c->order.source, c->order.revision);
}

/* Returns a source that no other write has. */
static uint64_t new_source(void)
{
    uint64_t source = 0;
    const bool filled = client_fill_random(&source, sizeof source);
    ASSERT(filled);
    return source | 1;
}

void order_run(struct backend_job *job, const struct order_steps *steps)
{
    struct backend_client *c = job->client;
    const struct caller_state caller = caller_of(job);
    job->order.steps = steps;
    if (c->order.source == 0) {
        c->order.source = new_source();
    }
    if (caller.waited_ms <= (caller.closed ? CLOSED_MS : OPEN_MS)) {
        attempt(job, c->order.source, c->order.revision);
    } else if (caller.closed) {
        fail_late(job);
    } else {
        /* The relay was paused. The request must pass no write since its
         * arrival, not even one that this relay has made. */
        const bool known_before =
            client_now_ms() - c->order.revision_ms > caller.waited_ms;
        attempt(job, new_source(), known_before ? c->order.revision : 0);
    }
}
