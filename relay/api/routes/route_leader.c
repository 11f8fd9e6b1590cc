/* POST /v1/leader: reports the holder of a baton and its backup, for one user
 * or a list (routes.h explains a route's functions).
 *
 * Several readers work through the list in parallel, each with one user at a
 * time (leader/leader_read.h). The last reader that finishes ends the job. A
 * request that waits for a change goes to leader/followers.h instead.
 *
 * Each user is read separately, so the results of a list can reflect different
 * moments. */
#include <stdlib.h>
#include <string.h>

#include "client/names/slot_names.h"
#include "relay/api/leader/leader_read.h"
#include "relay/api/routes/routes.h"

/* Each reader has one call in flight. With this limit for a job, all jobs
 * together stay below libbaton's CALLS_MAX. */
#define READERS_MAX 64

struct user_reader {
    struct leader_read read;
    struct leader_lookup *lookup;
    uint32_t user_index; /* the index in request.users and in `rows` */
    char role_group[BATON_SLOT_GROUP_BYTES]; /* with `users` and `role` */
};

/* The state of one request. */
struct leader_lookup {
    struct backend_job *job;
    char **rows; /* each user's answer, as JSON */
    uint32_t rows_n;
    uint32_t begun_n;      /* how many users the readers have taken */
    uint32_t references_n; /* one for each reader that still works */
    /* The status, reason and message of the first read that failed. Such a read
     * fails the whole request. */
    struct baton_reply failure;
    struct user_reader readers[];
};

/* Returns the group that the reader reads: a user's name or, for a request with
 * `room`, the name of that room's group. */
static const char *user_of(const struct user_reader *reader)
{
    const struct api_request *r = &reader->lookup->job->request;
    return r->users != NULL ? r->users[reader->user_index] : r->user;
}

/* --- fields --------------------------------------------------------------- */

static bool read_users(const struct request_fields *in, struct api_request *r)
{
    const json_t *list = in->values[F_USERS];
    const size_t n = json_array_size(list);
    if (!json_is_array(list) || n > API_LEADER_USERS_MAX) {
        return fields_refuse(in, "users: expected a list of at most %d names",
                             API_LEADER_USERS_MAX);
    }
    /* The spare item keeps calloc() from returning NULL for an empty list. */
    r->users = calloc(n + 1, sizeof *r->users);
    ASSERT(r->users != NULL);
    for (; r->users_n < n; r->users_n++) {
        if (!value_user(in, "users", json_array_get(list, r->users_n),
                        r->users[r->users_n])) {
            return false;
        }
    }
    return true;
}

/* `seen` covers the value, so a request that waits gets the value, too. */
static bool read_wait(const struct request_fields *in, struct api_request *r)
{
    if (!field_flag(in, F_VALUE, &r->with_value) ||
        !field_text(in, F_SEEN, r->seen, sizeof r->seen) ||
        !field_number(in, F_WAIT_MS, &r->wait_ms)) {
        return false;
    }
    r->with_value |= field_given(in, F_SEEN) || field_given(in, F_WAIT_MS);
    return r->wait_ms == 0 || (!r->stale && !field_given(in, F_USERS)) ||
           fields_refuse(
               in, "wait_ms is for a linearizable read of one user or room");
}

bool route_leader_read(const struct request_fields *in, struct api_request *r)
{
    if (!field_in_enum(in, F_CONSISTENCY)) {
        return false;
    }
    r->stale = value_is_word(in->values[F_CONSISTENCY], "stale");
    const bool single = r->user[0] != 0;
    if (single == field_given(in, F_USERS)) {
        return fields_refuse(in, "leader needs either user, room or users");
    }
    if (!fields_read_scope(in, r) || !read_wait(in, r)) {
        return false;
    }
    if (single) {
        return true;
    }
    return field_given(in, F_DEVICE)
               ? fields_refuse(in, "device needs user or room")
               : read_users(in, r);
}

/* --- answers -------------------------------------------------------------- */

static void answer_list(const struct leader_lookup *lookup)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < lookup->rows_n; i++) {
        bytes += strlen(lookup->rows[i]) + 1;
    }
    struct json_writer w = answer_begin(bytes);
    json_key(&w, "leaders");
    json_array_begin(&w);
    for (uint32_t i = 0; i < lookup->rows_n; i++) {
        json_raw(&w, codec_text(lookup->rows[i]));
    }
    json_array_end(&w);
    job_answer(lookup->job, &w);
}

/* Drops a reference. The last one ends the job, and frees the lookup. */
static void release_lookup(struct leader_lookup *lookup)
{
    if (--lookup->references_n > 0) {
        return;
    }
    if (lookup->failure.status != BATON_OK) {
        (void)job_refused(lookup->job, &lookup->failure);
    } else if (lookup->job->request.users != NULL) {
        answer_list(lookup);
    } else {
        job_finish(lookup->job, 200, lookup->rows[0]);
        /* The job owns the text now. */
        lookup->rows[0] = NULL;
    }
    for (uint32_t i = 0; i < lookup->rows_n; i++) {
        free(lookup->rows[i]);
    }
    free((void *)lookup->rows);
    free(lookup);
}

/* --- readers -------------------------------------------------------------- */

static void end_user(struct leader_read *read,
                     const struct baton_reply *failure);

static bool has_more_users(const struct leader_lookup *lookup)
{
    return lookup->begun_n < lookup->rows_n &&
           lookup->failure.status == BATON_OK;
}

static void take_next_user(struct user_reader *reader,
                           struct leader_lookup *lookup)
{
    const struct backend_job *job = lookup->job;
    *reader = (struct user_reader){
        .read = {.client = job->client,
                 .scope = job_scope(job),
                 .parent = job_parent(job),
                 .correlation_id = job->correlation_id,
                 .consistency =
                     job->request.stale ? BATON_STALE : BATON_LINEARIZABLE,
                 .with_value = job->request.with_value,
                 .of_role = job->request.role.name[0] != 0,
                 .in_list = job->request.users != NULL,
                 .done = end_user},
        .lookup = lookup,
        .user_index = lookup->begun_n++};
    if (job->request.users != NULL && reader->read.of_role) {
        slot_names_of_role((struct slot_role){.group = user_of(reader),
                                              .name = job->request.role.name},
                           reader->role_group);
        reader->read.scope.group = reader->role_group;
        reader->read.parent = user_of(reader);
    } else if (job->request.users != NULL) {
        reader->read.scope.group = user_of(reader);
    }
    leader_read_start(&reader->read);
}

static void end_user(struct leader_read *read,
                     const struct baton_reply *failure)
{
    struct user_reader *reader = LIST_OWNER(read, struct user_reader, read);
    struct leader_lookup *lookup = reader->lookup;
    if (failure == NULL) {
        lookup->rows[reader->user_index] =
            leader_read_json(read, lookup->job, user_of(reader));
    } else if (lookup->failure.status == BATON_OK) {
        lookup->failure.status = failure->status;
        lookup->failure.reason = failure->reason;
        memcpy(lookup->failure.message, failure->message,
               sizeof failure->message);
    }
    leader_read_fini(read);
    if (has_more_users(lookup)) {
        take_next_user(reader, lookup);
    } else {
        release_lookup(lookup);
    }
}

void route_leader_start(struct backend_job *job)
{
    const struct api_request *r = &job->request;
    if (r->wait_ms > 0 && r->seen[0] != 0) {
        followers_add(job);
        return;
    }
    const uint32_t rows_n = r->users != NULL ? r->users_n : 1;
    const uint32_t readers_n = (uint32_t)min_u64(rows_n, READERS_MAX);
    struct leader_lookup *lookup =
        calloc(1, sizeof *lookup + readers_n * sizeof *lookup->readers);
    ASSERT(lookup != NULL);
    lookup->job = job;
    lookup->rows_n = rows_n;
    lookup->rows = (char **)calloc(rows_n + 1, sizeof *lookup->rows);
    ASSERT(lookup->rows != NULL);
    /* A refused call completes at once. This function's own reference keeps the
     * lookup alive until the loop is over. */
    lookup->references_n = 1;
    for (uint32_t i = 0; i < readers_n && has_more_users(lookup); i++) {
        lookup->references_n++;
        take_next_user(&lookup->readers[i], lookup);
    }
    release_lookup(lookup);
}
