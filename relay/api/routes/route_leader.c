/* /v1/leader. Each user takes a read for its holder, and one for its backup's
 * names. A few lanes work through the users at once. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "relay/api/routes/routes.h"

/* With a call in each, all jobs together stay below libbaton's CALLS_MAX. */
#define LANES_MAX 64
/* seven names; an escape takes up to 6 bytes */
#define ROW_BYTES (7 * 6 * NAME_BYTES_MAX)

struct named_session {
    uint64_t session; /* 0: none */
    char device[NAME_BYTES_MAX + 1];
    char tab[NAME_BYTES_MAX + 1];
};

struct lane {
    struct waiter waiter;
    struct leader_lookup *lookup;
    uint32_t at; /* its user's place in the request */
    struct named_session holder;
    struct named_session backup;
    uint64_t epoch;
    uint64_t since_ms;
    uint64_t age_ms;
    bool age_unknown;
    bool handing_over;
};

struct leader_lookup {
    struct backend_job *job;
    char **rows; /* each user's answer */
    uint32_t rows_n;
    uint32_t begun_n;
    uint32_t running_n;
    struct baton_reply failure; /* the first one, without its memory */
    struct lane lanes[];
};

static const char *user_of(const struct lane *l)
{
    const struct api_request *r = &l->lookup->job->request;
    return r->users != NULL ? r->users[l->at] : r->user;
}

/* --- answers -------------------------------------------------------------- */

static void put_session(const struct lane *l, struct json_writer *w,
                        const char *key, const struct named_session *s)
{
    json_key(w, key);
    if (s->session == 0) {
        json_nothing(w);
        return;
    }
    json_object_begin(w);
    json_put_text(w, "device", s->device);
    job_put_member(l->lookup->job, w, s->device);
    json_put_text(w, "tab", s->tab);
    json_put_number(w, "session", s->session);
    json_object_end(w);
}

static char *row_of(const struct lane *l)
{
    struct json_writer w = answer_begin(ROW_BYTES);
    const char *room = room_of_group(user_of(l));
    json_put_text(&w, room != NULL ? "room" : "user",
                  room != NULL ? room : user_of(l));
    put_session(l, &w, "holder", &l->holder);
    json_put_number(&w, "epoch", l->epoch);
    put_session(l, &w, "backup", &l->backup);
    json_put_number(&w, "since_ms", l->since_ms);
    json_put_flag(&w, "handing_over", l->handing_over);
    if (l->lookup->job->request.stale) {
        json_put_number(&w, "age_ms", l->age_ms);
        json_put_flag(&w, "age_unknown", l->age_unknown);
    }
    char *roomy = answer_end(&w);
    char *row = strdup(roomy);
    ASSERT(row != NULL);
    free(roomy);
    return row;
}

static void answer_list(const struct leader_lookup *k)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < k->rows_n; i++) {
        bytes += strlen(k->rows[i]) + 1;
    }
    struct json_writer w = answer_begin(bytes);
    json_key(&w, "leaders");
    json_array_begin(&w);
    for (uint32_t i = 0; i < k->rows_n; i++) {
        json_raw(&w, codec_text(k->rows[i]));
    }
    json_array_end(&w);
    job_answer(k->job, &w);
}

static void leave(struct leader_lookup *k)
{
    if (--k->running_n > 0) {
        return;
    }
    if (k->failure.status != BATON_OK) {
        (void)job_refused(k->job, &k->failure);
    } else if (k->job->request.users != NULL) {
        answer_list(k);
    } else {
        job_finish(k->job, 200, k->rows[0]);
        k->rows[0] = NULL;
    }
    for (uint32_t i = 0; i < k->rows_n; i++) {
        free(k->rows[i]);
    }
    free((void *)k->rows);
    free(k);
}

/* --- lanes ---------------------------------------------------------------- */

static void on_holder(struct waiter *w, const struct baton_reply *reply);

static struct baton_query query_of(const struct lane *l)
{
    const struct backend_job *job = l->lookup->job;
    return (struct baton_query){
        .scope = {job->namespace_name, user_of(l), job->request.device},
        .consistency = job->request.stale ? BATON_STALE : BATON_LINEARIZABLE};
}

static bool goes_on(const struct leader_lookup *k)
{
    return k->begun_n < k->rows_n && k->failure.status == BATON_OK;
}

static void take_next_user(struct lane *l, struct leader_lookup *k)
{
    *l = (struct lane){.lookup = k, .at = k->begun_n++};
    const struct baton_query q = query_of(l);
    const struct baton_call call = waiter_call(&l->waiter, on_holder);
    waiter_submitted(&l->waiter,
                     baton_leader(k->job->client->baton, &call, &q, NULL));
}

/* Ends the lane's user with the last reply about it. */
static void end_user(struct lane *l, const struct baton_reply *reply)
{
    struct leader_lookup *k = l->lookup;
    if (reply->status == BATON_OK || reply->status == BATON_NOT_FOUND) {
        k->rows[l->at] = row_of(l);
    } else if (k->failure.status == BATON_OK) {
        k->failure.status = reply->status;
        k->failure.reason = reply->reason;
        memcpy(k->failure.message, reply->message, sizeof reply->message);
    }
    if (goes_on(k)) {
        take_next_user(l, k);
    } else {
        leave(k);
    }
}

static void name(struct named_session *s, uint64_t session, const char *device,
                 const char *tab)
{
    s->session = session;
    (void)snprintf(s->device, sizeof s->device, "%s", device);
    (void)snprintf(s->tab, sizeof s->tab, "%s", tab);
}

/* A backup that has closed since the first read counts as none. */
static void on_backup(struct waiter *w, const struct baton_reply *reply)
{
    struct lane *l = LIST_OWNER(w, struct lane, waiter);
    if (reply->status == BATON_OK && reply->sessions_n == 1) {
        const struct baton_session *s = reply->sessions;
        name(&l->backup, s->session, s->device, s->tab);
    }
    end_user(l, reply);
}

static void on_holder(struct waiter *w, const struct baton_reply *reply)
{
    struct lane *l = LIST_OWNER(w, struct lane, waiter);
    const bool held = reply->status == BATON_OK && reply->session != 0;
    l->age_ms = reply->age_ms;
    l->age_unknown = reply->age_unknown;
    if (held) {
        name(&l->holder, reply->session, reply->device, reply->tab);
        l->epoch = reply->epoch;
        l->since_ms = reply->since_ms;
        l->handing_over = reply->handing_over;
    }
    if (!held || reply->backup == 0) {
        end_user(l, reply);
        return;
    }
    struct baton_query q = query_of(l);
    q.session = reply->backup;
    const struct baton_call call = waiter_call(w, on_backup);
    waiter_submitted(
        w, baton_sessions(l->lookup->job->client->baton, &call, &q, NULL));
}

void ask_leader(struct backend_job *job)
{
    const struct api_request *r = &job->request;
    const uint32_t rows_n = r->users != NULL ? r->users_n : 1;
    const uint32_t lanes_n = (uint32_t)min_u64(rows_n, LANES_MAX);
    struct leader_lookup *k = calloc(1, sizeof *k + lanes_n * sizeof *k->lanes);
    ASSERT(k != NULL);
    k->job = job;
    k->rows_n = rows_n;
    k->rows = (char **)calloc(rows_n + 1, sizeof *k->rows);
    ASSERT(k->rows != NULL);
    k->running_n = 1; /* one for this function */
    for (uint32_t i = 0; i < lanes_n && goes_on(k); i++) {
        k->running_n++;
        take_next_user(&k->lanes[i], k);
    }
    leave(k);
}
