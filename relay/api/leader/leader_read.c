/* Reads a scope's holder, backup and value (leader_read.h). */
#include "relay/api/leader/leader_read.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "client/events.h"
#include "relay/api/leader/leader_value.h"
#include "relay/api/leader/role_advice.h"

/* A result has up to eight names, and JSON's escape for a byte takes up to 6
 * bytes. */
#define NAMES_BYTES (8 * 6 * NAME_BYTES_MAX)
/* Enough for its keys and numbers. */
#define FIELDS_BYTES 512
/* A role's holder may close before its names are read. After so many such
 * holders in a row, the result goes without the device. */
#define REREADS_MAX 3

/* --- calls ---------------------------------------------------------------- */

static struct baton_call call_of(struct leader_read *read,
                                 void (*done)(struct waiter *w,
                                              const struct baton_reply *reply))
{
    struct baton_call call = waiter_call(&read->waiter, done);
    if (read->correlation_id != NULL) {
        call.correlated = true;
        memcpy(call.correlation_id, read->correlation_id,
               sizeof call.correlation_id);
    }
    return call;
}

/* Takes the last reply. NOT_FOUND isn't an error here: the scope has no holder,
 * or no backup. */
static void end_read(struct leader_read *read, const struct baton_reply *reply)
{
    /* A former holder's key may still be stored. */
    if (read->value_epoch != read->epoch) {
        free(read->value);
        read->value = NULL;
    }
    /* An epoch of a scope has only one holder, so `seen` needn't name it. */
    const uint64_t hash =
        read->value != NULL ? XXH3_64bits(read->value, strlen(read->value)) : 0;
    if (read->with_value) {
        (void)snprintf(read->seen, sizeof read->seen, "%" PRIu64 ".%" PRIx64,
                       read->epoch, hash);
    }
    const bool good =
        reply->status == BATON_OK || reply->status == BATON_NOT_FOUND;
    read->done(read, good ? NULL : reply);
}

static void set_session(struct named_session *s, uint64_t session,
                        const char *device, const char *tab)
{
    s->session = session;
    (void)snprintf(s->device, sizeof s->device, "%s", device);
    (void)snprintf(s->tab, sizeof s->tab, "%s", tab);
}

static void read_names(struct leader_read *read, uint64_t session,
                       void (*done)(struct waiter *w,
                                    const struct baton_reply *reply))
{
    const struct baton_query q = {.scope = read->scope,
                                  .consistency = read->consistency,
                                  .session = session};
    const struct baton_call call = call_of(read, done);
    waiter_submitted(&read->waiter,
                     baton_sessions(read->client->baton, &call, &q, NULL));
}

/* Takes the reply to read_names(). False: it has no session. */
static bool take_names(const struct leader_read *read,
                       const struct baton_reply *reply,
                       struct named_session *out)
{
    if (reply->status != BATON_OK || reply->sessions_n != 1) {
        return false;
    }
    const Pb__ClientMessage *m =
        (const Pb__ClientMessage *)client_polled(read->client->baton);
    const Pb__SessionInfo *s = m->sessions->sessions[0];
    if (read->of_role && s->contender != NULL) {
        set_session(out, s->session, s->contender->device, s->contender->tab);
    } else {
        /* An older relay doesn't say on which device its contender is. */
        set_session(out, s->session, read->of_role ? "" : s->device, s->tab);
    }
    return true;
}

/* A backup that has closed since the holder's read counts as none. */
static void on_backup(struct waiter *w, const struct baton_reply *reply)
{
    struct leader_read *read = LIST_OWNER(w, struct leader_read, waiter);
    (void)take_names(read, reply, &read->backup);
    end_read(read, reply);
}

static void read_backup(struct leader_read *read,
                        const struct baton_reply *last)
{
    if (read->backup_session == 0) {
        end_read(read, last);
    } else {
        read_names(read, read->backup_session, on_backup);
    }
}

static void read_holder(struct leader_read *read);

static void on_holder_names(struct waiter *w, const struct baton_reply *reply)
{
    struct leader_read *read = LIST_OWNER(w, struct leader_read, waiter);
    if (reply->status != BATON_OK && reply->status != BATON_NOT_FOUND) {
        end_read(read, reply);
    } else if (take_names(read, reply, &read->holder) ||
               read->rereads_n == REREADS_MAX) {
        read_backup(read, reply);
    } else {
        read->rereads_n++;
        read_holder(read);
    }
}

static void on_contenders(struct waiter *w, const struct baton_reply *reply)
{
    struct leader_read *read = LIST_OWNER(w, struct leader_read, waiter);
    const struct role_hint_text hint = role_advice_take(read->client, reply);
    if (hint.text[0] != 0) {
        read->hint = strdup(hint.text);
        ASSERT(read->hint != NULL);
    }
    end_read(read, &(struct baton_reply){.status = BATON_OK});
}

static void end_without_holder(struct leader_read *read,
                               const struct baton_reply *reply)
{
    read->holder.session = 0;
    if (reply->status != BATON_NOT_FOUND || read->parent[0] != 0 ||
        (read->in_list && reply->reason != REASON_NO_HOLDER)) {
        end_read(read, reply);
        return;
    }
    const struct baton_call call = call_of(read, on_contenders);
    waiter_submitted(&read->waiter,
                     role_advice_ask(read->client, &call, read->scope));
}

static void on_holder(struct waiter *w, const struct baton_reply *reply)
{
    struct leader_read *read = LIST_OWNER(w, struct leader_read, waiter);
    const bool has_holder = reply->status == BATON_OK && reply->session != 0;
    read->age_ms = max_u64(read->age_ms, reply->age_ms);
    read->age_unknown |= reply->age_unknown;
    read->epoch = has_holder ? reply->epoch : 0;
    read->since_ms = has_holder ? reply->since_ms : 0;
    read->handing_over = has_holder && reply->handing_over;
    read->backup_session = reply->backup;
    if (!has_holder) {
        end_without_holder(read, reply);
    } else if (read->of_role) {
        set_session(&read->holder, reply->session, "", reply->tab);
        read_names(read, reply->session, on_holder_names);
    } else {
        set_session(&read->holder, reply->session, reply->device, reply->tab);
        read_backup(read, reply);
    }
}

static void read_holder(struct leader_read *read)
{
    const struct baton_query q = {.scope = read->scope,
                                  .consistency = read->consistency};
    const struct baton_call call = call_of(read, on_holder);
    waiter_submitted(&read->waiter,
                     baton_leader(read->client->baton, &call, &q, NULL));
}

static void on_value(struct waiter *w, const struct baton_reply *reply)
{
    struct leader_read *read = LIST_OWNER(w, struct leader_read, waiter);
    if (reply->status != BATON_OK) {
        read->done(read, reply);
        return;
    }
    const struct published value = leader_value_decode(reply);
    if (value.epoch != 0) {
        read->value_epoch = value.epoch;
        read->value = strndup((const char *)value.json.data, value.json.n);
        ASSERT(read->value != NULL);
    }
    read->age_ms = reply->age_ms;
    read->age_unknown = reply->age_unknown;
    read_holder(read);
}

void leader_read_start(struct leader_read *read)
{
    if (!read->with_value ||
        !leader_value_fits_scope(read->scope, read->parent)) {
        read_holder(read);
        return;
    }
    const struct published_place place =
        published_place_of(read->scope.group, read->parent);
    const struct baton_read key = {
        .scope = {read->scope.namespace_name, place.group, NULL},
        .consistency = read->consistency,
        .key = place.key};
    const struct baton_call call = call_of(read, on_value);
    waiter_submitted(&read->waiter,
                     baton_key_get(read->client->baton, &call, &key, NULL));
}

void leader_read_fini(struct leader_read *read)
{
    free(read->value);
    read->value = NULL;
    free(read->hint);
    read->hint = NULL;
}

/* --- JSON ----------------------------------------------------------------- */

static void put_session(const struct backend_job *job, struct json_writer *w,
                        const char *key, const struct named_session *s)
{
    json_key(w, key);
    if (s->session == 0) {
        json_nothing(w);
        return;
    }
    json_object_begin(w);
    json_put_text(w, "device", s->device);
    job_put_member(job, w, s->device);
    json_put_text(w, "tab", s->tab);
    json_put_number(w, "session", s->session);
    json_object_end(w);
}

/* The text is copied out of its worst-case buffer, because thousands of results
 * may wait to be sent. */
char *leader_read_json(const struct leader_read *read,
                       const struct backend_job *job, const char *group)
{
    char buffer[FIELDS_BYTES + NAMES_BYTES + PUBLISHED_BYTES_MAX];
    struct json_writer w;
    json_init(&w, buffer, sizeof buffer);
    json_object_begin(&w);
    const char *room = room_of_group(group);
    json_put_text(&w, room != NULL ? "room" : "user",
                  room != NULL ? room : group);
    if (read->of_role) {
        json_put_text(&w, "role", job->request.role.name);
    }
    put_session(job, &w, "holder", &read->holder);
    json_put_number(&w, "epoch", read->epoch);
    put_session(job, &w, "backup", &read->backup);
    json_put_number(&w, "since_ms", read->since_ms);
    json_put_flag(&w, "handing_over", read->handing_over);
    if (read->hint != NULL) {
        json_put_text(&w, "hint", read->hint);
    }
    if (read->consistency == BATON_STALE) {
        json_put_number(&w, "age_ms", read->age_ms);
        json_put_flag(&w, "age_unknown", read->age_unknown);
    }
    if (read->value != NULL) {
        json_key(&w, "value");
        json_raw(&w, codec_text(read->value));
    }
    if (read->with_value) {
        json_put_text(&w, "seen", read->seen);
    }
    char *json = strdup(answer_end(&w));
    ASSERT(json != NULL);
    return json;
}
