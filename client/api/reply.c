#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/calls/calls.h"
#include "client/client.h"
#include "util/text/json.h"

/* The target of baton_reply.memory. Programs allocate the reply, so it can't
 * get more fields. */
struct reply_memory {
    void *decoded;
    struct baton_shared shared;
};

void answer_free(struct answer *a)
{
    free(a->body);
    *a = (struct answer){0};
}

void answer_set(struct answer *a, enum baton_status status, const char *message)
{
    a->status = status;
    (void)snprintf(a->message, sizeof a->message, "%s", message);
}

Pb__Path path_of(const struct baton_scope *s)
{
    Pb__Path path = PB__PATH__INIT;
    path.namespace_ =
        (char *)(s->namespace_name != NULL ? s->namespace_name : "");
    path.group = (char *)(s->group != NULL ? s->group : "");
    path.device = (char *)(s->device != NULL ? s->device : "");
    return path;
}

void baton_reply_free(struct baton_reply *r)
{
    struct reply_memory *memory = r->memory;
    if (memory != NULL) {
        free(memory->decoded);
        free((void *)memory->shared.versions);
        free((void *)memory->shared.messages);
        free(memory);
    }
    free((void *)r->json);
    free((void *)r->sessions);
    *r = (struct baton_reply){0};
}

static void fill_leader(struct baton_reply *out, const Pb__LeaderResult *l)
{
    out->session = l->session;
    out->epoch = l->epoch;
    out->backup = l->backup;
    out->since_ms = l->since_ms;
    out->age_ms = l->age_ms;
    out->age_unknown = l->age_unknown;
    out->handing_over = l->handing_over;
    out->device = l->device;
    out->tab = l->tab;
}

static void fill_sessions(struct baton_reply *out, const Pb__SessionsResult *s)
{
    struct baton_session *rows =
        client_alloc((s->n_sessions + 1) * sizeof *rows);
    for (size_t i = 0; i < s->n_sessions; i++) {
        const Pb__SessionInfo *from = s->sessions[i];
        rows[i] = (struct baton_session){
            .session = from->session,
            .lease = from->lease,
            .namespace_name = from->namespace_,
            .group = from->group,
            .device = from->device,
            .tab = from->tab,
            .role = (enum baton_role)from->role,
            .group_leader = from->group_leader,
            .group_backup = from->group_backup,
            .detached = from->detached,
            .observer = from->observer,
            .score = from->score,
            .attachment = from->attachment,
            .device_epoch = from->device_epoch,
            .group_epoch = from->group_epoch,
            .opened_ms = from->opened_ms,
        };
    }
    out->sessions = rows;
    out->sessions_n = s->n_sessions;
    out->next = s->next;
    out->age_ms = s->age_ms;
    out->age_unknown = s->age_unknown;
}

const struct baton_shared *baton_shared_of(const struct baton_reply *r)
{
    static const struct baton_shared empty;
    const struct reply_memory *memory = r->memory;
    return memory != NULL ? &memory->shared : &empty;
}

static struct baton_version *versions_of(const Pb__SharedResult *s)
{
    struct baton_version *all = client_alloc((s->n_keys + 1) * sizeof *all);
    for (size_t i = 0; i < s->n_keys; i++) {
        const Pb__KeyVersion *from = s->keys[i];
        all[i] = (struct baton_version){
            .key = from->key,
            .revision = from->revision,
            .value = from->value.data,
            .value_n = from->value.len,
            .deleted = from->deleted,
            .expired = from->expired,
            .leader_only = from->leader_only,
            .replaced = from->replaced,
            .writer = from->writer,
            .base = from->base_revision,
            .write_id = from->write_id,
            .ttl_ms = from->ttl_ms,
            .wall_ms = from->wall_ms,
        };
    }
    return all;
}

static struct baton_message *messages_of(const Pb__SharedResult *s)
{
    struct baton_message *all = client_alloc((s->n_messages + 1) * sizeof *all);
    for (size_t i = 0; i < s->n_messages; i++) {
        const Pb__SharedMessage *from = s->messages[i];
        all[i] = (struct baton_message){
            .revision = from->revision,
            .payload = from->payload.data,
            .payload_n = from->payload.len,
            .write_id = from->write_id,
            .wall_ms = from->wall_ms,
        };
    }
    return all;
}

static void fill_shared(struct baton_reply *out, const Pb__SharedResult *s)
{
    struct reply_memory *memory = out->memory;
    memory->shared = (struct baton_shared){
        .versions = versions_of(s),
        .versions_n = s->n_keys,
        .messages = messages_of(s),
        .messages_n = s->n_messages,
        .prune = s->prune,
        .live = s->live,
        .live_n = s->n_live,
        .gap = s->gap,
        .dropped = s->dropped,
        .forgetting = s->forgetting,
    };
    out->next = s->next;
    out->age_ms = s->age_ms;
    out->age_unknown = s->age_unknown;
    /* For baton_key_get(): an answer doesn't say what was asked. */
    if (s->n_keys == 1 && !s->keys[0]->deleted) {
        out->id = s->keys[0]->revision;
        out->state = s->keys[0]->value.data;
        out->state_n = s->keys[0]->value.len;
    }
}

static void fill_json(struct baton_reply *out, const ProtobufCMessage *m)
{
    for (size_t n = 4096 + codec_size(m) * 8; n <= 256u << 20; n *= 4) {
        char *text = client_alloc(n);
        if (json_write(m, 0, text, n) > 0) {
            out->json = text;
            return;
        }
        free(text);
    }
}

static void fill_result(struct baton_reply *out, const Pb__ClientMessage *m)
{
    switch (m->result_case) {
    case PB__CLIENT_MESSAGE__RESULT_REPLY:
        out->id = m->reply->id;
        out->epoch = m->reply->epoch;
        out->detail = m->reply->detail;
        out->revision = max_u64(out->revision, m->reply->revision);
        break;
    case PB__CLIENT_MESSAGE__RESULT_VERIFY:
        out->epoch = m->verify->current;
        out->valid = m->verify->valid;
        out->session = m->verify->holder;
        break;
    case PB__CLIENT_MESSAGE__RESULT_LEADER_RESULT:
        fill_leader(out, m->leader_result);
        break;
    case PB__CLIENT_MESSAGE__RESULT_SESSIONS:
        fill_sessions(out, m->sessions);
        break;
    case PB__CLIENT_MESSAGE__RESULT_EXPLAIN:
        fill_json(out, &m->explain->base);
        break;
    case PB__CLIENT_MESSAGE__RESULT_POLICY:
        fill_json(out, &m->policy->base);
        break;
    case PB__CLIENT_MESSAGE__RESULT_EVENTS:
        fill_json(out, &m->events->base);
        out->next = m->events->next;
        out->id = m->events->horizon;
        out->age_ms = m->events->age_ms;
        out->age_unknown = m->events->age_unknown;
        break;
    case PB__CLIENT_MESSAGE__RESULT_STATE:
        out->state = m->state->state.data;
        out->state_n = m->state->state.len;
        out->epoch = m->state->epoch;
        break;
    case PB__CLIENT_MESSAGE__RESULT_SHARED:
        fill_shared(out, m->shared);
        break;
    case PB__CLIENT_MESSAGE__RESULT_STATUS_RESULT:
        fill_json(out, &m->status_result->base);
        out->session = m->status_result->leader;
        break;
    case PB__CLIENT_MESSAGE__RESULT_CHANGE:
        out->session = m->change->leader;
        out->epoch = m->change->term;
        out->id = m->change->config;
        break;
    default:
        break; /* none, or not an answer to a call */
    }
}

void reply_fill(struct baton_reply *out, const struct answer *a)
{
    *out = (struct baton_reply){.status = a->status};
    memcpy(out->message, a->message, sizeof out->message);
    void *memory = NULL;
    const Pb__ClientMessage *m = answer_decode(a, &memory);
    if (m == NULL) {
        return;
    }
    struct reply_memory *kept = client_alloc(sizeof *kept);
    kept->decoded = memory;
    out->memory = kept;
    out->reason = m->reason;
    out->revision = m->revision;
    fill_result(out, m);
}

Pb__ClientMessage *answer_decode(const struct answer *a, void **out_memory)
{
    ASSERT(out_memory != NULL);
    *out_memory = NULL;
    if (a->body_n == 0) {
        return NULL;
    }
    /* The decoded size depends on the message: retry with more memory until it
     * fits. */
    for (size_t n = 2048 + a->body_n * 8; n <= 256u << 20; n *= 4) {
        void *memory = malloc(n);
        ASSERT(memory != NULL);
        struct arena arena;
        arena_init(&arena, memory, n);
        Pb__ClientMessage *m =
            codec_decode_message((struct bytes){a->body, a->body_n}, &arena);
        if (m != NULL) {
            *out_memory = memory;
            return m;
        }
        free(memory);
        if (!arena.full) {
            return NULL;
        }
    }
    return NULL;
}
