/* Finds the scope of a holder's write, and answers it (session_term.h).
 *
 * The *key* is the caller's parsed handle: the session's id, secret and
 * options. It lacks the scope's names. Those come from this relay's *record* of
 * the session (http_session.h), if that shows the request's epoch. Otherwise
 * they come from the *row*, the cluster's description of the session. */
#include "relay/api/sessions/session_term.h"

#include <stdio.h>
#include <string.h>

#include "client/names/slot_names.h"
#include "relay/api/sessions/session_secret.h"

static const struct session_key *key_of(const struct backend_job *job)
{
    return &job->request.sessions.named[0].key;
}

/* A wrong handle gets the same answer, so it reveals nothing. */
static void fail_stale(struct backend_job *job)
{
    job_fail(job, BATON_STALE_EPOCH,
             "this session doesn't lead under that epoch: stop the work");
}

/* Fills in the request as if the caller had named the scope. `session` has the
 * names of the session's group and device, and `parent` that of its pool's
 * group, or is empty. */
static void take_names(struct backend_job *job, struct baton_scope session,
                       const char *parent)
{
    struct api_request *r = &job->request;
    const char *const devices[BATONS_N] = {[OF_GROUP] = "",
                                           [OF_DEVICE] = session.device,
                                           [OF_PARTITION] =
                                               r->sessions.partition_name};
    const bool in_pool = key_baton(key_of(job)) == OF_DEVICE && parent[0] != 0;
    (void)snprintf(r->user, sizeof r->user, "%s",
                   in_pool ? parent : session.group);
    (void)snprintf(r->slot_group, sizeof r->slot_group, "%.*s",
                   BATON_SLOT_GROUP_BYTES - 1, in_pool ? session.group : "");
    (void)snprintf(r->device, sizeof r->device, "%s",
                   devices[key_baton(key_of(job))]);
    job->term_found(job);
}

/* False if the row shows that the key is wrong. A tab that the caller has named
 * shows nothing, and only an attach could check its key. Then the token and the
 * epoch suffice, as they do for a write of shared state. */
static bool row_fits_key(const struct backend_job *job,
                         const Pb__SessionInfo *row)
{
    char tab[NAME_BYTES_MAX + 1];
    struct session_key key = *key_of(job);
    const uint32_t plain_ttl_ms = plain_tab_ttl_ms(row->tab);
    if (strcmp(row->namespace_, job->namespace_name) != 0 ||
        key_is_plain(&key) != (plain_ttl_ms != 0)) {
        return false;
    }
    /* Only a slot's key has OF_DEVICE. An altered handle could claim that for
     * an ordinary device, which has neither progress nor a value. */
    if (key_baton(&key) == OF_DEVICE && !slot_names_is_group(row->group)) {
        return false;
    }
    key.ttl_ms = key_is_plain(&key) ? plain_ttl_ms : key.ttl_ms;
    key_tab_name(key, job, tab);
    /* A name that a relay has chosen ends with a hash of the secret, so the
     * right key gives the same name (session_secret.h). */
    const bool named_by_relay =
        key_is_plain(&key) ||
        (strncmp(row->tab, DEFAULT_TAB "#", strlen(DEFAULT_TAB "#")) == 0 &&
         strlen(row->tab) == strlen(tab));
    return !named_by_relay || strcmp(row->tab, tab) == 0;
}

/* Both return the epoch of the request's baton; 0: the session lacks it. */
static uint64_t epoch_in_row(const struct backend_job *job,
                             const Pb__SessionInfo *row)
{
    const enum session_baton baton = key_baton(key_of(job));
    if (baton != OF_PARTITION) {
        return baton == OF_GROUP ? row->group_epoch : row->device_epoch;
    }
    for (size_t i = 0; i < row->n_held; i++) {
        if (row->held[i]->partition == job->request.sessions.partition) {
            return row->held[i]->epoch;
        }
    }
    return 0;
}

static uint64_t epoch_in_record(const struct backend_job *job,
                                const struct http_session *s)
{
    const enum session_baton baton = key_baton(&s->key);
    const struct http_role *role =
        baton == OF_PARTITION
            ? map_get(&s->partitions, job->request.sessions.partition)
            : &s->roles[baton];
    return role != NULL ? role->epoch : 0;
}

static void on_row(struct waiter *w, const struct baton_reply *reply)
{
    struct backend_job *job = job_of(w);
    if (reply->status != BATON_NOT_FOUND && job_refused(job, reply)) {
        return;
    }
    const Pb__SessionInfo *row =
        reply->status == BATON_OK ? http_session_polled_row(job->client) : NULL;
    if (row != NULL && row_fits_key(job, row) &&
        epoch_in_row(job, row) == job->request.epoch) {
        take_names(
            job, (struct baton_scope){row->namespace_, row->group, row->device},
            row->parent);
    } else {
        fail_stale(job);
    }
}

struct http_session *session_term_record(const struct backend_job *job)
{
    struct session_key key = *key_of(job);
    const struct backend *b = job->backend;
    /* A session with a long right is on one of the same cluster's clients with
     * longer leases. Both arrays have the cluster as their first index. */
    const size_t cluster = (size_t)(job->client - b->clients);
    struct http_session *s = http_session_find(job->client, key.id);
    for (size_t i = 0; s == NULL && i < BACKEND_LONG_LEASES; i++) {
        s = http_session_find(&b->long_clients[cluster][i], key.id);
    }
    /* A plain handle lacks the TTL. */
    key.ttl_ms = s != NULL && key_is_plain(&key) ? s->key.ttl_ms : key.ttl_ms;
    return key_matches_record(key, job, s) ? s : NULL;
}

void session_term_find(struct backend_job *job,
                       void (*found)(struct backend_job *job))
{
    const struct http_session *s = session_term_record(job);
    job->term_found = found;
    if (s != NULL && s->group[0] != 0 &&
        epoch_in_record(job, s) == job->request.epoch) {
        take_names(job,
                   (struct baton_scope){s->namespace_name, s->group, s->device},
                   s->parent);
        return;
    }
    const struct baton_query q = {.session = key_of(job)->id};
    const struct baton_call call = job_call(job, on_row);
    waiter_submitted(&job->waiter,
                     baton_sessions(job->client->baton, &call, &q, NULL));
}

/* NOT_FOUND means that the scope or its holder is gone, so the term is over.
 * But with NO_LEASE only this relay's lease is gone, and job_refused() asks the
 * caller to retry.
 *
 * SUPERSEDED means that a write with a higher `sequence` came first. That is a
 * success, because the right order would have left the same result. */
void session_term_answer(struct backend_job *job,
                         const struct baton_reply *reply)
{
    if (reply->status == BATON_NOT_FOUND && reply->reason != REASON_NO_LEASE) {
        fail_stale(job);
    } else if (reply->reason == REASON_SUPERSEDED || !job_refused(job, reply)) {
        struct json_writer w = answer_begin(0);
        job->backend->counts.writes++;
        job_answer(job, &w);
    }
}
