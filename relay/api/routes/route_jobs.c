/* POST /v1/jobs: begins, finishes and lists the runs of jobs (routes.h explains
 * a route's functions). domain/jobs.h has all rules, and the order of the
 * calls. As in all routes, a `struct backend_job` is the HTTP request. */
#include <stdlib.h>
#include <string.h>

#include "client/calls/calls.h"
#include "client/events.h"
#include "relay/api/routes/routes.h"

/* The relay builds a whole answer in memory. */
#define LIST_BYTES_MAX (8u << 20)

static_assert(API_BEGIN_ATTEMPTS_MAX == JOBS_ATTEMPTS_MAX &&
                  API_BEGIN_ATTEMPTS_DEFAULT == JOBS_ATTEMPTS_DEFAULT &&
                  API_BEGIN_BACKOFF_MS_MAX == JOBS_BACKOFF_MAX_MS &&
                  API_BEGIN_EVERY_MS_MIN == PERIOD_MIN_MS &&
                  API_BEGIN_EVERY_MS_MAX == PERIOD_MAX_MS,
              "openapi.json has the limits of the rules");

/* --- fields --------------------------------------------------------------- */

static bool read_clock(const struct request_fields *in,
                       struct period_clock *out)
{
    const json_t *offset = in->values[F_UTC_OFFSET_MS];
    const int64_t offset_ms = json_integer_value(offset);
    if (field_given(in, F_UTC_OFFSET_MS) &&
        (!json_is_integer(offset) || offset_ms < API_BEGIN_UTC_OFFSET_MS_MIN ||
         offset_ms > API_BEGIN_UTC_OFFSET_MS_MAX)) {
        return fields_refuse(in, "utc_offset_ms: expected %d to %d",
                             API_BEGIN_UTC_OFFSET_MS_MIN,
                             API_BEGIN_UTC_OFFSET_MS_MAX);
    }
    if (!field_number(in, F_TIME_MS, &out->utc_ms)) {
        return false;
    }
    out->local_ms = out->utc_ms + (uint64_t)offset_ms;
    /* With seconds, a period would silently last a thousand times as long. */
    return !field_given(in, F_TIME_MS) || out->utc_ms > UINT32_MAX ||
           fields_refuse(in, "time_ms: expected milliseconds since 1970; these "
                             "are seconds, or the caller's clock isn't set");
}

static bool read_begin(const struct request_fields *in, struct api_request *r)
{
    uint64_t attempts = JOBS_ATTEMPTS_DEFAULT;
    if (!field_in_range(in, F_ATTEMPTS, &attempts) ||
        !field_in_range(in, F_EVERY_MS, &r->run.every_ms) ||
        !field_in_range(in, F_BACKOFF_MS, &r->run.backoff_ms) ||
        !read_clock(in, &r->run.clock)) {
        return false;
    }
    r->run.attempts = (uint32_t)attempts;
    memcpy(r->run.device, r->device, sizeof r->run.device);
    return field_given(in, F_KEY) ||
           (field_given(in, F_EVERY_MS) && field_given(in, F_TIME_MS)) ||
           fields_refuse(in, "begin needs key, or every_ms and time_ms");
}

static bool read_finish(const struct request_fields *in, struct jobs_call *run)
{
    const struct bytes error = value_string(in->values[F_ERROR]);
    run->finishes = true;
    if (error.data != NULL) {
        jobs_set_error(run, error);
    }
    return error.data != NULL || !field_given(in, F_ERROR) ||
           fields_refuse(in, "error: expected a string");
}

bool route_jobs_read(const struct request_fields *in, struct api_request *r)
{
    if ((field_given(in, F_JOB) &&
         !value_user(in, "job", in->values[F_JOB], r->user)) ||
        !field_text(in, F_KEY, r->run.key, sizeof r->run.key) ||
        !field_number(in, F_EPOCH, &r->run.epoch)) {
        return false;
    }
    if (field_given(in, F_KEY) && r->run.key[0] == 0) {
        return fields_refuse(in, "key: expected one that isn't empty");
    }
    if (field_given(in, F_EPOCH) && r->run.epoch == 0) {
        return fields_refuse(in,
                             "epoch: expected the epoch of a leader, not 0");
    }
    return r->op == OP_JOBS ||
           (r->op == OP_BEGIN ? read_begin(in, r) : read_finish(in, &r->run));
}

/* Returns the result of a GetJobs. NULL: the request has ended with an
 * error. */
static const Pb__JobsResult *result_of(struct backend_job *job,
                                       const struct baton_reply *reply)
{
    if (reply->status != BATON_UNSUPPORTED && job_refused(job, reply)) {
        return NULL;
    }
    const Pb__ClientMessage *m =
        reply->status == BATON_OK
            ? (const Pb__ClientMessage *)client_polled(job->client->baton)
            : NULL;
    if (m == NULL || m->result_case != PB__CLIENT_MESSAGE__RESULT_JOBS) {
        job_fail(job, BATON_UNSUPPORTED, JOBS_UNSUPPORTED);
        return NULL;
    }
    return m->jobs;
}

/* --- begin and finish ----------------------------------------------------- */

static void read_record(struct backend_job *job);
static void write_next(struct backend_job *job);

static void put_warnings(struct json_writer *w, const struct jobs_decision *d)
{
    json_key(w, "warnings");
    json_array_begin(w);
    for (uint32_t i = 0; i < d->warnings_n; i++) {
        json_object_begin(w);
        json_put_text(w, "code", d->warnings[i].code);
        json_put_text(w, "message", d->warnings[i].message);
        json_object_end(w);
    }
    json_array_end(w);
}

static void answer_decision(struct backend_job *job)
{
    const struct jobs_decision *d = job->jobs.decision;
    size_t text_bytes = sizeof d->key;
    for (uint32_t i = 0; i < d->warnings_n; i++) {
        text_bytes += strlen(d->warnings[i].message);
    }
    struct json_writer w = answer_begin(6 * text_bytes);
    if (job->request.op == OP_BEGIN) {
        json_put_text(&w, "status", jobs_status_name(d->status));
        json_put_text(&w, "key", d->key);
        json_put_number(&w, "attempt", d->attempt);
    }
    if (d->retry_ms != 0) {
        json_put_number(&w, "retry_ms", d->retry_ms);
    }
    if (d->busy) {
        json_put_flag(&w, "busy", true);
    }
    if (d->warnings_n > 0) {
        put_warnings(&w, d);
    }
    job_answer(job, &w);
}

static void on_written(struct waiter *w, const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    if (reply->reason == REASON_KEY_REVISION &&
        job->jobs.conflicts_n++ < JOBS_CONFLICTS_MAX) {
        read_record(job);
    } else if (!job_refused(job, reply)) {
        job->backend->counts.writes++;
        write_next(job);
    }
}

static void write_next(struct backend_job *job)
{
    if (job->jobs.written_n == job->jobs.decision->writes_n) {
        answer_decision(job);
        return;
    }
    const struct baton_scope group = job_group(job);
    const struct baton_call call = job_call(job, on_written);
    Pb__Path path = path_of(&group);
    Pb__PutKey put = job->jobs.decision->writes[job->jobs.written_n++];
    put.group = &path;
    put.writer = job->writer;
    waiter_submitted(&job->waiter,
                     ops_command(job->client->baton, &call, &put.base, NULL));
}

static void on_record(struct waiter *w, const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    const Pb__JobsResult *found = result_of(job, reply);
    if (found == NULL) {
        return;
    }
    const enum baton_status status =
        jobs_decide(&job->request.run, found, job->jobs.decision);
    job->jobs.written_n = 0;
    if (status == BATON_OK) {
        write_next(job);
    } else {
        job_fail(job, status, job->jobs.decision->refusal);
    }
}

static void read_record(struct backend_job *job)
{
    const struct baton_scope group = job_group(job);
    const struct baton_call call = job_call(job, on_record);
    const Pb__Path path = path_of(&group);
    Pb__GetJobs get = jobs_query(&path, &job->request.run);
    waiter_submitted(&job->waiter,
                     ops_query(job->client->baton, &call, &get.base, NULL));
}

/* --- list ----------------------------------------------------------------- */

static void read_page(struct backend_job *job, const Pb__JobsResult *previous);

/* Adds a job's JSON text to job->found. */
static void collect(struct backend_job *job, const Pb__JobInfo *info,
                    uint64_t wall_ms)
{
    struct json_writer w = answer_begin(JOBS_JSON_BYTES(info->record.len));
    jobs_json(&w, info, wall_ms, JOBS_EPOCH_NUMBERS);
    char *text = answer_end(&w);
    job->found_bytes += strlen(text) + strlen(",");
    const int failed = json_array_append_new(job->found, json_string(text));
    ASSERT(failed == 0);
    free(text);
}

static void answer_list(struct backend_job *job)
{
    struct json_writer w = answer_begin(job->found_bytes);
    json_key(&w, "jobs");
    json_array_begin(&w);
    for (size_t i = 0; i < json_array_size(job->found); i++) {
        json_raw(&w, value_string(json_array_get(job->found, i)));
    }
    json_array_end(&w);
    job_answer(job, &w);
}

static void on_page(struct waiter *w, const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    const Pb__JobsResult *page = result_of(job, reply);
    if (page == NULL) {
        return;
    }
    for (size_t i = 0; i < page->n_jobs; i++) {
        if (page->jobs[i]->revision != 0) {
            collect(job, page->jobs[i], page->wall_ms);
        }
    }
    if (job->found_bytes > LIST_BYTES_MAX) {
        job_too_long(job, "an answer has at most 8 MiB: ask for one job");
    } else if (page->next != 0) {
        read_page(job, page);
    } else {
        answer_list(job);
    }
}

/* `previous` is NULL for the first page. */
static void read_page(struct backend_job *job, const Pb__JobsResult *previous)
{
    const struct baton_call call = job_call(job, on_page);
    Pb__GetJobs get = PB__GET_JOBS__INIT;
    get.namespace_ = job->namespace_name;
    get.job = job->request.user;
    get.cursor = previous != NULL ? previous->next : 0;
    get.place = previous != NULL ? previous->place : 0;
    waiter_submitted(&job->waiter,
                     ops_query(job->client->baton, &call, &get.base, NULL));
}

void route_jobs_start(struct backend_job *job)
{
    job->backend->counts.reads++;
    if (job->request.op == OP_JOBS) {
        job->found = json_array();
        read_page(job, NULL);
        return;
    }
    job->jobs.decision = malloc(sizeof *job->jobs.decision);
    ASSERT(job->jobs.decision != NULL);
    read_record(job);
}
