/* The operation `publish` of /v1/sessions sets or removes the value that a
 * holder shows to its followers (domain/published.h).
 * session_term.h tells the story. */
#include <string.h>

#include "client/calls/calls.h"
#include "relay/api/leader/leader_value.h"
#include "relay/api/sessions/session_term.h"

static enum baton_status submit_value(struct backend_job *job,
                                      const struct baton_call *call,
                                      Pb__WriteOrder *order)
{
    const struct api_request *r = &job->request;
    char stored[PUBLISHED_STORED_BYTES];
    const struct baton_scope scope = job_scope(job);
    const struct ops_ordered how = {.call = call,
                                    .order = order,
                                    .fence = r->device[0] != 0 ? &scope : NULL};
    struct baton_write write = {.scope = job_group(job),
                                .key = r->key,
                                .epoch = r->epoch,
                                .writer = job->writer};
    if (r->data.n == 0) {
        return ops_delete(job->client->baton, how, &write, NULL);
    }
    write.value = stored;
    write.value_n =
        published_encode((struct published){r->epoch, r->data}, stored);
    return ops_set(job->client->baton, how, &write, NULL);
}

/* The values of one term are a series of writes (backend_order.c). */
static void publish(struct backend_job *job)
{
    static const struct order_steps steps = {submit_value, session_term_answer};
    struct api_request *r = &job->request;
    /* Older nodes don't store the name of a contender's parent. */
    if (!leader_value_fits_scope(job_scope(job), job_parent(job))) {
        job_fail(job, BATON_UNSUPPORTED,
                 "a slot's value needs upgraded nodes: finish the upgrade, and "
                 "open the session again");
        return;
    }
    const struct published_place place =
        published_place_of(job_scope(job).group, job_parent(job));
    static_assert(sizeof place.key <= sizeof r->key, "the key fits");
    memcpy(r->key, place.key, sizeof place.key);
    r->writer = r->sequence != 0 ? order_name(r->epoch, r->key) : 0;
    order_run(job, &steps);
}

void session_publish_start(struct backend_job *job)
{
    static_assert(PUBLISHED_BYTES_MAX == 4096, "as in the sentence");
    if (job->request.data.n > PUBLISHED_BYTES_MAX) {
        job_too_long(job, "a published value has at most 4096 bytes");
        return;
    }
    struct http_session *s = session_term_record(job);
    if (s != NULL) {
        http_session_note_published(s);
    }
    session_term_find(job, publish);
}
