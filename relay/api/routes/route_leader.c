/* POST /v1/leader: reports the holder of a baton and its backup, for one user
 * or a list (routes.h explains a route's functions).
 *
 * Each user takes one read for the holder, and a second one for the names of
 * the backup. Several readers work through the list in parallel:
 *
 *   take_next_user() --> on_holder() --> on_backup() --> end_user() --> repeat
 *
 * The last reader that finishes ends the job. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "relay/api/routes/routes.h"

/* Each reader has one call in flight. With this limit for a job, all jobs
 * together stay below libbaton's CALLS_MAX. */
#define READERS_MAX 64
/* One user's answer has up to seven names, and JSON's escape for a byte takes
 * up to 6 bytes. */
#define ROW_BYTES (7 * 6 * NAME_BYTES_MAX)

struct named_session {
    uint64_t session; /* 0: none */
    char device[NAME_BYTES_MAX + 1];
    char tab[NAME_BYTES_MAX + 1];
};

/* Reads one user at a time, and keeps the results until it writes the *row*:
 * that user's JSON object in the answer. */
struct user_reader {
    struct waiter waiter;
    struct leader_lookup *lookup;
    uint32_t user_index; /* the index in request.users and in `rows` */
    struct named_session holder;
    struct named_session backup;
    uint64_t epoch;
    uint64_t since_ms;
    uint64_t age_ms;
    bool age_unknown;
    bool handing_over;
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
    if (single) {
        return true;
    }
    return field_given(in, F_DEVICE)
               ? fields_refuse(in, "device needs user or room")
               : read_users(in, r);
}

/* --- answers -------------------------------------------------------------- */

static void put_session(const struct user_reader *reader, struct json_writer *w,
                        const char *key, const struct named_session *s)
{
    json_key(w, key);
    if (s->session == 0) {
        json_nothing(w);
        return;
    }
    json_object_begin(w);
    json_put_text(w, "device", s->device);
    job_put_member(reader->lookup->job, w, s->device);
    json_put_text(w, "tab", s->tab);
    json_put_number(w, "session", s->session);
    json_object_end(w);
}

/* Returns the answer about the reader's user; the caller frees it. The text is
 * copied out of its worst-case buffer, because a job may keep many rows. */
static char *row_of(const struct user_reader *reader)
{
    struct json_writer w = answer_begin(ROW_BYTES);
    const char *room = room_of_group(user_of(reader));
    json_put_text(&w, room != NULL ? "room" : "user",
                  room != NULL ? room : user_of(reader));
    put_session(reader, &w, "holder", &reader->holder);
    json_put_number(&w, "epoch", reader->epoch);
    put_session(reader, &w, "backup", &reader->backup);
    json_put_number(&w, "since_ms", reader->since_ms);
    json_put_flag(&w, "handing_over", reader->handing_over);
    if (reader->lookup->job->request.stale) {
        json_put_number(&w, "age_ms", reader->age_ms);
        json_put_flag(&w, "age_unknown", reader->age_unknown);
    }
    char *buffer = answer_end(&w);
    char *row = strdup(buffer);
    ASSERT(row != NULL);
    free(buffer);
    return row;
}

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

static void on_holder(struct waiter *w, const struct baton_reply *reply);

static struct baton_query query_of(const struct user_reader *reader)
{
    const struct backend_job *job = reader->lookup->job;
    return (struct baton_query){
        .scope = {job->namespace_name, user_of(reader), job->request.device},
        .consistency = job->request.stale ? BATON_STALE : BATON_LINEARIZABLE};
}

static bool has_more_users(const struct leader_lookup *lookup)
{
    return lookup->begun_n < lookup->rows_n &&
           lookup->failure.status == BATON_OK;
}

static void take_next_user(struct user_reader *reader,
                           struct leader_lookup *lookup)
{
    *reader =
        (struct user_reader){.lookup = lookup, .user_index = lookup->begun_n++};
    const struct baton_query q = query_of(reader);
    const struct baton_call call = waiter_call(&reader->waiter, on_holder);
    waiter_submitted(&reader->waiter,
                     baton_leader(lookup->job->client->baton, &call, &q, NULL));
}

/* Takes the last reply about the reader's user. NOT_FOUND isn't an error here:
 * the user has no holder, or no backup. */
static void end_user(struct user_reader *reader,
                     const struct baton_reply *reply)
{
    struct leader_lookup *lookup = reader->lookup;
    if (reply->status == BATON_OK || reply->status == BATON_NOT_FOUND) {
        lookup->rows[reader->user_index] = row_of(reader);
    } else if (lookup->failure.status == BATON_OK) {
        lookup->failure.status = reply->status;
        lookup->failure.reason = reply->reason;
        memcpy(lookup->failure.message, reply->message, sizeof reply->message);
    }
    if (has_more_users(lookup)) {
        take_next_user(reader, lookup);
    } else {
        release_lookup(lookup);
    }
}

static void set_session(struct named_session *s, uint64_t session,
                        const char *device, const char *tab)
{
    s->session = session;
    (void)snprintf(s->device, sizeof s->device, "%s", device);
    (void)snprintf(s->tab, sizeof s->tab, "%s", tab);
}

/* A backup that has closed since the first read counts as none. */
static void on_backup(struct waiter *w, const struct baton_reply *reply)
{
    struct user_reader *reader = LIST_OWNER(w, struct user_reader, waiter);
    if (reply->status == BATON_OK && reply->sessions_n == 1) {
        const struct baton_session *s = reply->sessions;
        set_session(&reader->backup, s->session, s->device, s->tab);
    }
    end_user(reader, reply);
}

static void on_holder(struct waiter *w, const struct baton_reply *reply)
{
    struct user_reader *reader = LIST_OWNER(w, struct user_reader, waiter);
    const bool has_holder = reply->status == BATON_OK && reply->session != 0;
    reader->age_ms = reply->age_ms;
    reader->age_unknown = reply->age_unknown;
    if (has_holder) {
        set_session(&reader->holder, reply->session, reply->device, reply->tab);
        reader->epoch = reply->epoch;
        reader->since_ms = reply->since_ms;
        reader->handing_over = reply->handing_over;
    }
    if (!has_holder || reply->backup == 0) {
        end_user(reader, reply);
        return;
    }
    /* The reply has only the backup's session id, so read its device and
     * tab. */
    struct baton_query q = query_of(reader);
    q.session = reply->backup;
    const struct baton_call call = waiter_call(w, on_backup);
    waiter_submitted(
        w, baton_sessions(reader->lookup->job->client->baton, &call, &q, NULL));
}

void route_leader_start(struct backend_job *job)
{
    const struct api_request *r = &job->request;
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
