/* Sends the writes and kept messages of the HTTP API to the cluster, so that a
 * late one can't undo a newer one (docs/internals/design/shared-data.md).
 *
 * The danger: an HTTP caller times out at this relay, and writes a newer value
 * through another relay. Then the old write arrives. So each write carries a
 * WriteOrder, by which the cluster judges it:
 *
 * A *writer* is a series of writes that the cluster keeps in order. A
 * *numbered* request names its series in `writer`, and its position in
 * `sequence`.
 *
 * All other callers count as one writer for each key, and one for the messages.
 * This relay is a *source* that numbers their writes. It also states `since`, a
 * revision at which the caller still waited. The cluster refuses the write as
 * late if another source has written after `since`. The relay then retries with
 * a newer revision, but only if the caller still waits.
 *
 * Once the original message or version is gone, the cluster treats a known `id`
 * as a retry only if the data is the same: `data`, `kind` and the recipients,
 * or `value`, or `rights`. JSON formatting doesn't count (json_hash.h). */
#include <string.h>

#include <xxhash.h>

#include "client/calls/calls.h"
#include "client/system.h"
#include "relay/api/backend_inner.h"
#include "relay/common/json_hash.h"

/* A caller may give up without closing its connection, and a proxy may keep it
 * open. So an open connection shows a waiting caller only for this long. */
#define OPEN_MS 1000
/* A caller that has closed its side this early didn't time out: it doesn't need
 * the answer, or reads it over the other half. */
#define CLOSED_MS 100
/* A request counts as given up if it's this old and its caller has closed its
 * side of the connection. */
#define GIVEN_UP_MS 1000

static bool is_numbered(const struct backend_job *job)
{
    return job->request.writer != 0;
}

static struct caller_state caller_of(const struct backend_job *job)
{
    return job->caller != NULL
               ? job->caller_state(job->caller)
               : (struct caller_state){.closed = true, .waited_ms = UINT64_MAX};
}

bool job_was_given_up(const struct backend_job *job)
{
    const struct caller_state caller = caller_of(job);
    return caller.closed && caller.waited_ms >= GIVEN_UP_MS;
}

/* Returns the id of the job's series of writes: the series that the caller has
 * named, or else the one for the request's key. A kept message has the empty
 * key. order_name() hashes a seed and a text into an id. */
static uint64_t writer_of(const struct backend_job *job)
{
    return is_numbered(job)
               ? order_name(job->request.writer, "numbered")
               : order_name(order_name(0, ".baton/backend"), job->request.key);
}

static void on_answer(struct waiter *w, const struct baton_reply *reply);

/* Sends the job's write or message. The caller was still waiting when the
 * cluster had the revision `since`. */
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
    waiter_submitted(&job->waiter,
                     job->order.steps->submit(job, &call, &order));
}

void order_fail_late(struct backend_job *job)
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
        order_fail_late(job);
        return;
    }
    /* The caller still waits, so it hasn't sent a newer write elsewhere. Retry
     * with the revision of this refusal. After repeated refusals,
     * order_note_late() sets contend_until_ms, which lets the retry pass a
     * source that writes all the time (domain/order.h). */
    order_note_late(&job->order.lateness, reply->detail);
    attempt(job, c->order.source, c->order.revision);
}

/* Returns a random source, which is never 0. */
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
        order_fail_late(job);
    } else {
        /* The request is old, as after a pause of this relay, and its caller
         * may have given up. It must not overwrite anything since its arrival,
         * not even a write of this relay. So it gets a source of its own, and a
         * revision from before its arrival, or 0 if the latest known revision
         * came later. */
        const bool known_before =
            client_now_ms() - c->order.revision_ms > caller.waited_ms;
        attempt(job, new_source(), known_before ? c->order.revision : 0);
    }
}

/* A retry may compute its times and conditions again, so the hash leaves those
 * out. Clusters store fingerprints, so the hash must never change. */
uint64_t order_fingerprint(const struct api_request *r)
{
    const char *const texts[] = {r->kind, r->member, r->device, r->tab};
    uint64_t hash = r->id;
    if (r->id == 0) {
        return 0;
    }
    for (size_t i = 0; i < countof(texts); i++) {
        hash = XXH3_64bits_withSeed(texts[i], strlen(texts[i]), hash);
    }
    return json_hash(r->data, hash) | 1; /* 0 would mean no fingerprint */
}
