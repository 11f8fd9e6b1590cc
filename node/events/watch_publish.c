/* Sends the events of an entry to the watches that get them. */
#include <string.h>

#include "node/events/watch_state.h"
#include "proto/codec.h"
#include "proto/frame.h"
#include "session/table/spelling.h"

/* The field's number in client.proto. */
#define WATCH_PART_BATCHES 3u

static const struct bytes nothing = {(const uint8_t *)"", 0};

static bool has_same_key(const char *name, const char *key)
{
    uint8_t buffer[NAME_BYTES_MAX + 1];
    if (strcmp(name, key) == 0) {
        return true;
    }
    const struct bytes own = spelling_key(codec_text(name), buffer);
    return own.n == strlen(key) && memcmp(own.data, key, own.n) == 0;
}

bool watch_matches(const char *namespace_name, const char *group,
                   uint64_t lease, const Pb__Event *event)
{
    if (lease != 0) {
        return event->lease == lease || event->previous_lease == lease ||
               event->backup_lease == lease;
    }
    if (group[0] != 0 && event->group[0] == 0) {
        return erasures_is_record_of(event, namespace_name, group);
    }
    return (namespace_name[0] == 0 ||
            has_same_key(event->namespace_, namespace_name)) &&
           (group[0] == 0 || has_same_key(event->group, group));
}

bool watch_wants(const struct watches *ws, const struct watch *w,
                 const Pb__Event *event)
{
    if (!watch_matches(w->namespace_name, w->group, w->lease, event)) {
        return false;
    }
    if (w->set == NULL || event->group[0] == 0) {
        return true;
    }
    const struct set_member *m = set_find(&ws->sets, w->set, event->group);
    return m != NULL && m->begun;
}

/* True if the watch gets event `e`, the i-th of the batch. */
static bool watch_takes(const struct watches *ws, const struct watch *w,
                        const struct event *e, const Pb__EventBatch *batch,
                        uint32_t i)
{
    if ((w->phase == WATCH_BATCHED && batch->revision < w->next_revision) ||
        !watch_wants(ws, w, batch->events[i])) {
        return false;
    }
    if (w->phase != WATCH_STATE) {
        return w->phase == WATCH_LIVE || w->phase == WATCH_BATCHED;
    }
    /* Until a reset is sent, the client would take the event for the next
     * one. */
    if (w->tell_reset || batch->revision <= w->seen) {
        return false;
    }
    /* Groups that the walk hasn't reached are sent later, with their current
     * state. */
    return w->kind == WATCH_LEASE ? w->walking > 0
                                  : w->set != NULL || e->group_index == 0 ||
                                        e->group_index <= w->walked ||
                                        e->group_index == w->walking;
}

static void hit_namespace(struct watches *ws, struct watch *w,
                          const Pb__EventBatch *batch)
{
    for (size_t i = 0; i < batch->n_events; i++) {
        if (watch_matches(w->namespace_name, "", 0, batch->events[i])) {
            w->hits[i / 64] |= 1ull << (i % 64);
        }
    }
    ws->looked_n += batch->n_events;
}

void watch_hit_one(struct watches *ws, uint32_t slot, uint32_t i,
                   const struct event *e, const Pb__EventBatch *batch)
{
    struct watch *w = &ws->slots[slot];
    if (!watch_takes(ws, w, e, batch, i)) {
        return;
    }
    if (!w->hit) {
        w->hit = true;
        memset(w->hits, 0, sizeof w->hits);
        ws->hits[ws->hits_n++] = slot;
        if (w->kind == WATCH_NAMED && w->phase != WATCH_STATE) {
            hit_namespace(ws, w, batch);
        }
    }
    w->hits[i / 64] |= 1ull << (i % 64);
}

/* Returns the chain's length. */
static uint32_t hit_chain(struct watches *ws, uint32_t head, uint32_t i,
                          const struct event *e, const Pb__EventBatch *batch)
{
    uint32_t n = 0;
    for (uint32_t s = head; s != 0; s = ws->slots[s].next) {
        watch_hit_one(ws, s, i, e, batch);
        n++;
    }
    return n;
}

/* Returns true if the set's watch is open, and in one of these chains. */
static bool is_chained(const struct watches *ws, const uint32_t *heads,
                       const struct set_member *m)
{
    const struct watch *w = &ws->slots[m->set->slot];
    const uint32_t *own = w->phase == WATCH_BATCHED
                              ? ws->catchup_batches[w->catchup_batch].heads
                              : ws->heads;
    return m->set->slot != 0 && own == heads;
}

/* No chain has the watches of all groups of a namespace. */
static void hit_everyone(struct watches *ws, const uint32_t *heads, uint32_t i,
                         const struct event *e, const Pb__EventBatch *batch)
{
    for (uint32_t chain = 0; chain < countof(ws->heads); chain++) {
        ws->looked_n += hit_chain(ws, heads[chain], i, e, batch);
    }
}

void watch_hit(struct watches *ws, const uint32_t *heads, uint32_t i,
               const struct event *e, const Pb__EventBatch *batch)
{
    uint8_t buffers[2][NAME_BYTES_MAX + 1];
    const struct bytes name = spelling_key(e->namespace_name, buffers[0]);
    const struct bytes group = spelling_key(e->group, buffers[1]);
    /* An event without a group may concern any set of its namespace. */
    uint32_t chains[6] = {
        watch_chain_of(WATCH_ALL, nothing, nothing, 0),
        watch_chain_of(WATCH_NAMESPACE, name, nothing, 0),
        watch_chain_of(group.n > 0 ? WATCH_GROUP : WATCH_SET, name, group, 0)};
    uint32_t n = 3;
    const struct set_member *first = group.n > 0 && ws->sets.n > 0
                                         ? sets_first(&ws->sets, name, group)
                                         : NULL;
    for (const struct set_member *m = first; m != NULL; m = m->next) {
        if (is_chained(ws, heads, m)) {
            watch_hit_one(ws, m->set->slot, i, e, batch);
        }
        ws->looked_n++;
    }
    if (batch->events[i]->kind == PB__EVENT_KIND__NAMESPACE_FORGOTTEN) {
        hit_everyone(ws, heads, i, e, batch);
    }
    const uint64_t leases[] = {e->lease, e->previous_lease, e->backup_lease};
    for (uint32_t l = 0; l < countof(leases); l++) {
        if (leases[l] != 0) {
            chains[n++] =
                watch_chain_of(WATCH_LEASE, nothing, nothing, leases[l]);
        }
    }
    for (uint32_t c = 0; c < n; c++) {
        bool seen = false;
        for (uint32_t before = 0; before < c; before++) {
            seen = seen || chains[before] == chains[c];
        }
        if (!seen && heads[chains[c]] != 0) {
            const uint32_t looked_n =
                hit_chain(ws, heads[chains[c]], i, e, batch);
            ws->looked_n += looked_n;
        }
    }
}

bool watch_send(const struct watch_env *env, const struct watch *w,
                Pb__WatchPart *part, uint64_t revision)
{
    Pb__ClientMessage m = PB__CLIENT_MESSAGE__INIT;
    m.version = PROTOCOL_VERSION;
    m.id = w->id;
    m.revision = revision;
    m.result_case = PB__CLIENT_MESSAGE__RESULT_WATCH;
    part->revision = revision;
    m.watch = part;
    ASSERT(env->frame_bytes >= FRAME_CLIENT_BYTES_MAX);
    size_t n = codec_encode(&m.base, env->frame, FRAME_CLIENT_BYTES_MAX);
    return n > 0 && transport_send(env->transport, w->conn,
                                   (struct bytes){env->frame, n});
}

/* Encodes a batch once for all watches that get all of its events, as a field
 * of their messages. It is stored after the frame being built. No bytes: it
 * doesn't fit into a frame. */
static struct bytes encode_batch(const struct watch_env *env,
                                 const Pb__EventBatch *batch)
{
    uint8_t *at = env->frame + FRAME_CLIENT_BYTES_MAX;
    size_t space = env->frame_bytes - FRAME_CLIENT_BYTES_MAX;
    Pb__EventBatch *batches[] = {(Pb__EventBatch *)(uintptr_t)batch};
    Pb__WatchPart part = PB__WATCH_PART__INIT;
    part.batches = batches;
    part.n_batches = 1;
    size_t n = codec_encode(&part.base, at, space);
    /* The field's number takes one byte, which is added again later. */
    return n == 0 ? (struct bytes){NULL, 0} : (struct bytes){at + 1, n - 1};
}

/* Sends the events of a revision that match the watch. If all do, uses the
 * encoded batch. */
static bool send_hits(const struct watch_env *env, const struct watch *w,
                      const Pb__EventBatch *batch, struct bytes *encoded)
{
    Pb__Event *list[EVENTS_MAX];
    Pb__EventBatch mine = PB__EVENT_BATCH__INIT;
    mine.revision = batch->revision;
    mine.events = list;
    for (size_t i = 0; i < batch->n_events; i++) {
        if ((w->hits[i / 64] >> (i % 64)) & 1) {
            list[mine.n_events++] = batch->events[i];
        }
    }
    Pb__EventBatch *batches[] = {&mine};
    Pb__WatchPart part = PB__WATCH_PART__INIT;
    if (mine.n_events == batch->n_events && encoded->n == 0) {
        *encoded = encode_batch(env, batch);
    }
    /* The encoder treats encoded bytes as an unknown field. */
    ProtobufCMessageUnknownField whole = {
        .tag = WATCH_PART_BATCHES,
        .wire_type = PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED,
        .len = encoded->n,
        .data = (uint8_t *)(uintptr_t)encoded->data};
    if (mine.n_events == batch->n_events && encoded->n > 0) {
        part.base.n_unknown_fields = 1;
        part.base.unknown_fields = &whole;
    } else {
        part.batches = batches;
        part.n_batches = 1;
    }
    return watch_send(env, w, &part, batch->revision);
}

void watch_lag(struct watches *ws, uint32_t slot, const Pb__EventBatch *batch)
{
    ws->slots[slot].next_revision = batch->revision;
    ws->slots[slot].alone_to = UINT64_MAX;
    watch_phase_set(ws, slot, WATCH_LAGGING);
}

void watch_tell(struct watches *ws, const struct watch_env *env, uint32_t slot,
                const Pb__EventBatch *batch, struct bytes *encoded)
{
    struct watch *w = &ws->slots[slot];
    if (send_hits(env, w, batch, encoded)) {
        w->next_revision = batch->revision + 1;
        return;
    }
    if (w->phase == WATCH_STATE) {
        watch_begin_state(ws, slot, true);
    } else {
        watch_lag(ws, slot, batch);
    }
}

void watches_publish(struct watches *ws, const struct watch_env *env,
                     const struct event *events, const Pb__EventBatch *batch)
{
    ws->hits_n = 0;
    ws->looked_n = 0;
    if (ws->n == 0) {
        return;
    }
    ASSERT(batch->n_events <= EVENTS_MAX);
    struct bytes encoded = {NULL, 0};
    for (uint32_t i = 0; i < batch->n_events; i++) {
        watch_hit(ws, ws->heads, i, &events[i], batch);
    }
    for (uint32_t h = 0; h < ws->hits_n; h++) {
        ws->slots[ws->hits[h]].hit = false;
        watch_tell(ws, env, ws->hits[h], batch, &encoded);
    }
}

uint64_t watches_looked(const struct watches *ws)
{
    return ws->looked_n;
}
