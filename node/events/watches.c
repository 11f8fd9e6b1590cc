#include "node/events/watches.h"

#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "node/events/watch_state.h"
#include "proto/codec.h"
#include "proto/frame.h"
#include "session/table/alike.h"

struct watches *watches_new(uint32_t watches_max, uint32_t per_connection_max)
{
    ASSERT(watches_max > 0);
    struct watches *ws = calloc(1, sizeof *ws);
    if (ws == NULL) {
        return NULL;
    }
    list_init(&ws->fresh);
    ws->watches_max = watches_max;
    ws->per_connection_max = per_connection_max;
    ws->slots = calloc((size_t)watches_max + 1, sizeof *ws->slots);
    ws->active = calloc((size_t)watches_max + 1, sizeof *ws->active);
    ws->hits = calloc((size_t)watches_max + 1, sizeof *ws->hits);
    if (ws->slots == NULL || ws->active == NULL || ws->hits == NULL) {
        watches_free(ws);
        return NULL;
    }
    return ws;
}

void watches_free(struct watches *ws)
{
    if (ws == NULL) {
        return;
    }
    free(ws->slots);
    free(ws->active);
    free(ws->hits);
    free(ws);
}

uint32_t watches_count(const struct watches *ws)
{
    return ws->n;
}

bool watches_lag(const struct watches *ws)
{
    return ws->active_n > 0;
}

/* Returns the hash chain of watches with the same filter. */
static uint32_t chain_of(enum watch_kind kind, struct bytes namespace_name,
                         struct bytes group, uint64_t lease)
{
    uint64_t h = XXH3_64bits_withSeed(namespace_name.data, namespace_name.n,
                                      (XXH64_hash_t)kind + 1);
    h = XXH3_64bits_withSeed(group.data, group.n, h);
    h = XXH3_64bits_withSeed(&lease, sizeof lease, h);
    return (uint32_t)(h % WATCH_CHAINS);
}

/* The field's number in client.proto. */
#define WATCH_PART_BATCHES 3u

static const struct bytes nothing = {(const uint8_t *)"", 0};

/* --- opening and closing -------------------------------------------------- */

static uint32_t conn_chain(uint64_t conn)
{
    return (uint32_t)(XXH3_64bits(&conn, sizeof conn) % WATCH_CHAINS);
}

static uint32_t find_watch(const struct watches *ws, uint64_t conn, uint64_t id,
                           uint32_t *out_conn_n)
{
    uint32_t found = 0;
    uint32_t n = 0;
    for (uint32_t s = ws->conns[conn_chain(conn)]; s != 0;
         s = ws->slots[s].conn_next) {
        const struct watch *w = &ws->slots[s];
        if (w->conn == conn) {
            n++;
            found = w->id == id ? s : found;
        }
    }
    *out_conn_n = n;
    return found;
}

/* Converts the filter's names to keys (session/table/alike.h), which are
 * compared with events. */
static enum baton_status check_filter(const struct registry *r,
                                      const Pb__Watch *watch, struct asked *out,
                                      struct watch_refusal *refusal)
{
    asked_of(out, NULL);
    out->parts[ASKED_NAMESPACE] = watch->namespace_;
    out->parts[ASKED_GROUP] = watch->group;
    enum baton_status status =
        registry_ask(r, out, &refusal->reason, &refusal->detail);
    if (status == BATON_OK && out->keys[ASKED_GROUP].n > 0 &&
        out->keys[ASKED_NAMESPACE].n == 0) {
        refusal->reason = REASON_GROUP;
        return BATON_INVALID;
    }
    return status;
}

static enum baton_status check_open(const struct watches *ws,
                                    struct watch_asker asker,
                                    struct watch_refusal *out)
{
    uint32_t conn_n = 0;
    if (find_watch(ws, asker.conn, asker.id, &conn_n) != 0) {
        out->reason = REASON_NONE;
        return BATON_CONFLICT;
    }
    if (conn_n >= ws->per_connection_max) {
        out->reason = REASON_WATCHES_CONNECTION;
        out->detail = (int64_t)ws->per_connection_max;
        return BATON_LIMIT;
    }
    if (ws->n >= ws->watches_max) {
        out->reason = REASON_WATCHES_NODE;
        out->detail = (int64_t)ws->watches_max;
        return BATON_LIMIT;
    }
    return BATON_OK;
}

static uint32_t take_slot(struct watches *ws)
{
    uint32_t slot = ws->free_head;
    if (slot != 0) {
        ws->free_head = ws->slots[slot].next;
    } else {
        slot = ++ws->high;
    }
    ASSERT(slot <= ws->watches_max);
    memset(&ws->slots[slot], 0, sizeof ws->slots[slot]);
    ws->n++;
    return slot;
}

static void set_filter(struct watch *w, const struct asked *asked,
                       uint64_t lease)
{
    const struct bytes namespace_name = asked->keys[ASKED_NAMESPACE];
    const struct bytes group = asked->keys[ASKED_GROUP];
    alike_copy(namespace_name, w->namespace_name);
    alike_copy(group, w->group);
    w->lease = lease;
    if (w->lease != 0) {
        w->kind = WATCH_LEASE;
        w->chain = chain_of(WATCH_LEASE, nothing, nothing, w->lease);
    } else if (group.n > 0) {
        w->kind = WATCH_GROUP;
        w->chain = chain_of(WATCH_GROUP, namespace_name, group, 0);
    } else if (namespace_name.n > 0) {
        w->kind = WATCH_NAMESPACE;
        w->chain = chain_of(WATCH_NAMESPACE, namespace_name, nothing, 0);
    } else {
        w->kind = WATCH_ALL;
        w->chain = chain_of(WATCH_ALL, nothing, nothing, 0);
    }
}

static void link_slot(struct watches *ws, uint32_t slot)
{
    struct watch *w = &ws->slots[slot];
    uint32_t *conn_head = &ws->conns[conn_chain(w->conn)];
    w->conn_next = *conn_head;
    *conn_head = slot;
    ws->crowds_n += ++ws->lengths[w->chain] == WATCH_CROWD_N;
}

/* Few connections share a hash. */
static void unlink_slot(struct watches *ws, uint32_t slot)
{
    const struct watch *w = &ws->slots[slot];
    uint32_t *at = &ws->conns[conn_chain(w->conn)];
    while (*at != slot) {
        ASSERT(*at != 0);
        at = &ws->slots[*at].conn_next;
    }
    *at = w->conn_next;
    ws->crowds_n -= ws->lengths[w->chain]-- == WATCH_CROWD_N;
}

/* True if the watch is in its filter's chain. Those that catch up cost new
 * events nothing. A lease's watch is also looked up there. */
static bool is_chained(const struct watch *w)
{
    return w->phase == WATCH_STATE || w->phase == WATCH_LIVE ||
           (w->kind == WATCH_LEASE && w->phase != WATCH_FREE);
}

static void join_chain(struct watches *ws, uint32_t slot)
{
    struct watch *w = &ws->slots[slot];
    w->prev = 0;
    w->next = ws->heads[w->chain];
    ws->heads[w->chain] = slot;
    if (w->next != 0) {
        ws->slots[w->next].prev = slot;
    }
}

static void leave_chain(struct watches *ws, const struct watch *w)
{
    if (w->prev != 0) {
        ws->slots[w->prev].next = w->next;
    } else {
        ws->heads[w->chain] = w->next;
    }
    if (w->next != 0) {
        ws->slots[w->next].prev = w->prev;
    }
}

static void tell_alone(const struct watch_env *env, const struct watch *w)
{
    Pb__WatchPart part = PB__WATCH_PART__INIT;
    part.alone = true;
    (void)watch_send(env, w, &part, 0);
}

enum baton_status watches_open(struct watches *ws, const struct watch_env *env,
                               struct watch_asker asker, const Pb__Watch *watch,
                               struct watch_refusal *out)
{
    struct asked asked;
    enum baton_status status = check_filter(env->registry, watch, &asked, out);
    if (status == BATON_OK) {
        status = check_open(ws, asker, out);
    }
    if (status != BATON_OK) {
        return status;
    }
    uint32_t slot = take_slot(ws);
    struct watch *w = &ws->slots[slot];
    w->conn = asker.conn;
    w->id = asker.id;
    set_filter(w, &asked, watch->lease);
    link_slot(ws, slot);
    w->next_revision = watch->from;
    w->has_state = watch->from == 0 || watch->seen != 0 || watch->lease != 0;
    w->seen = max_u64(watch->seen, watch->from == 0 ? 0 : watch->from - 1);
    if (watch->from == 0) {
        watch_begin_state(ws, slot, false);
    } else if (watch->from < env->horizon) {
        watch_begin_state(ws, slot, true);
    } else {
        /* This node may lag behind the one that reported the revision: wait for
         * it. */
        watch_phase_set(ws, slot, WATCH_LAGGING);
    }
    list_append(&ws->fresh, &w->in_fresh);
    if (env->alone) {
        tell_alone(env, w);
    }
    return BATON_OK;
}

static void close_slot(struct watches *ws, uint32_t slot)
{
    struct watch *w = &ws->slots[slot];
    unlink_slot(ws, slot);
    watch_phase_set(ws, slot, WATCH_LIVE);
    leave_chain(ws, w);
    w->phase = WATCH_FREE;
    w->next = ws->free_head;
    ws->free_head = slot;
    ws->n--;
}

void watches_close(struct watches *ws, uint64_t conn, uint64_t id)
{
    uint32_t conn_n = 0;
    uint32_t slot = find_watch(ws, conn, id, &conn_n);
    if (slot != 0) {
        close_slot(ws, slot);
    }
}

void watches_close_conn(struct watches *ws, uint64_t conn)
{
    uint32_t next = 0;
    for (uint32_t s = ws->conns[conn_chain(conn)]; s != 0; s = next) {
        next = ws->slots[s].conn_next;
        if (ws->slots[s].conn == conn) {
            close_slot(ws, s);
        }
    }
}

void watch_phase_set(struct watches *ws, uint32_t slot, enum watch_phase phase)
{
    struct watch *w = &ws->slots[slot];
    const bool was_chained = is_chained(w);
    w->phase = (uint8_t)phase;
    if (is_chained(w) && !was_chained) {
        join_chain(ws, slot);
    } else if (was_chained && !is_chained(w)) {
        leave_chain(ws, w);
    }
    w->has_state = w->has_state || phase == WATCH_LIVE;
    if (phase == WATCH_LIVE && w->active_at != 0) {
        uint32_t last = ws->active[--ws->active_n];
        ws->active[w->active_at - 1] = last;
        ws->slots[last].active_at = w->active_at;
        w->active_at = 0;
        list_remove(&w->in_fresh);
    } else if (phase != WATCH_LIVE && w->active_at == 0) {
        ws->active[ws->active_n++] = slot;
        w->active_at = ws->active_n;
    }
}

/* --- sending -------------------------------------------------------------- */

static bool is_alike(const char *name, const char *key)
{
    uint8_t room[NAME_BYTES_MAX + 1];
    if (strcmp(name, key) == 0) {
        return true;
    }
    const struct bytes own = alike_key(codec_text(name), room);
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
            is_alike(event->namespace_, namespace_name)) &&
           (group[0] == 0 || is_alike(event->group, group));
}

/* True if the watch gets event `e`, the i-th of the batch. */
static bool watch_takes(const struct watch *w, const struct event *e,
                        const Pb__EventBatch *batch, uint32_t i)
{
    if (!watch_matches(w->namespace_name, w->group, w->lease,
                       batch->events[i])) {
        return false;
    }
    if (w->phase != WATCH_STATE) {
        return w->phase == WATCH_LIVE;
    }
    /* Until a reset is sent, the client would take the event for the next
     * one. */
    if (w->tell_reset || batch->revision <= w->seen) {
        return false;
    }
    /* Groups that the walk hasn't reached are sent later, with their current
     * state. */
    return w->kind == WATCH_LEASE
               ? w->walking > 0
               : e->group_slot == 0 || e->group_slot <= w->walked ||
                     e->group_slot == w->walking;
}

static void hit_chain(struct watches *ws, uint32_t chain, uint32_t i,
                      const struct event *e, const Pb__EventBatch *batch)
{
    for (uint32_t s = ws->heads[chain]; s != 0; s = ws->slots[s].next) {
        struct watch *w = &ws->slots[s];
        ws->looked_n++;
        if (!watch_takes(w, e, batch, i)) {
            continue;
        }
        if (!w->hit) {
            w->hit = true;
            memset(w->hits, 0, sizeof w->hits);
            ws->hits[ws->hits_n++] = s;
        }
        w->hits[i / 64] |= 1ull << (i % 64);
    }
}

/* The chains of the watches that get all events of a group. */
#define GROUP_CHAINS_N 3u
static void chains_of_group(struct bytes namespace_name, struct bytes group,
                            uint32_t out[GROUP_CHAINS_N])
{
    uint8_t rooms[2][NAME_BYTES_MAX + 1];
    const struct bytes key = alike_key(namespace_name, rooms[0]);
    out[0] = chain_of(WATCH_ALL, nothing, nothing, 0);
    out[1] = chain_of(WATCH_NAMESPACE, key, nothing, 0);
    out[2] = chain_of(WATCH_GROUP, key, alike_key(group, rooms[1]), 0);
}

bool watches_are_crowded(const struct watches *ws)
{
    return ws->crowds_n > 0;
}

uint32_t watches_audience(const struct watches *ws, struct bytes namespace_name,
                          struct bytes group)
{
    uint32_t chains[GROUP_CHAINS_N];
    chains_of_group(namespace_name, group, chains);
    return ws->lengths[chains[0]] + ws->lengths[chains[1]] +
           ws->lengths[chains[2]];
}

static void hit_event(struct watches *ws, uint32_t i, const struct event *e,
                      const Pb__EventBatch *batch)
{
    uint32_t chains[GROUP_CHAINS_N + 3];
    uint32_t n = GROUP_CHAINS_N;
    chains_of_group(e->namespace_name, e->group, chains);
    const uint64_t leases[] = {e->lease, e->previous_lease, e->backup_lease};
    for (uint32_t l = 0; l < countof(leases); l++) {
        if (leases[l] != 0) {
            chains[n++] = chain_of(WATCH_LEASE, nothing, nothing, leases[l]);
        }
    }
    for (uint32_t c = 0; c < n; c++) {
        bool seen = false;
        for (uint32_t before = 0; before < c; before++) {
            seen = seen || chains[before] == chains[c];
        }
        if (!seen) {
            hit_chain(ws, chains[c], i, e, batch);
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
    size_t room = env->frame_bytes - FRAME_CLIENT_BYTES_MAX;
    Pb__EventBatch *batches[] = {(Pb__EventBatch *)(uintptr_t)batch};
    Pb__WatchPart part = PB__WATCH_PART__INIT;
    part.batches = batches;
    part.n_batches = 1;
    size_t n = codec_encode(&part.base, at, room);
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

static void tell(struct watches *ws, const struct watch_env *env, uint32_t slot,
                 const Pb__EventBatch *batch, struct bytes *encoded)
{
    struct watch *w = &ws->slots[slot];
    const bool waits = ws->looked_n > env->looks_max &&
                       w->phase == WATCH_LIVE && w->kind != WATCH_LEASE &&
                       ws->lengths[w->chain] >= WATCH_CROWD_N;
    if (!waits && send_hits(env, w, batch, encoded)) {
        w->next_revision = batch->revision + 1;
        return;
    }
    if (w->phase == WATCH_STATE) {
        watch_begin_state(ws, slot, true);
    } else {
        w->next_revision = batch->revision;
        watch_phase_set(ws, slot, WATCH_LAGGING);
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
        hit_event(ws, i, &events[i], batch);
    }
    for (uint32_t h = 0; h < ws->hits_n; h++) {
        ws->slots[ws->hits[h]].hit = false;
        tell(ws, env, ws->hits[h], batch, &encoded);
    }
}

uint64_t watches_looked(const struct watches *ws)
{
    return ws->looked_n;
}

/* Returns 0 if there is none. */
static uint32_t find_lease(const struct watches *ws, uint64_t conn,
                           uint64_t lease)
{
    uint32_t s = ws->heads[chain_of(WATCH_LEASE, nothing, nothing, lease)];
    while (s != 0 &&
           (ws->slots[s].conn != conn || ws->slots[s].lease != lease)) {
        s = ws->slots[s].next;
    }
    return s;
}

uint32_t watches_lease_tell(struct watches *ws, const struct watch_env *env,
                            uint64_t conn, uint64_t lease)
{
    const uint32_t slot = find_lease(ws, conn, lease);
    if (slot == 0 || ws->slots[slot].phase == WATCH_LIVE) {
        return 0;
    }
    ws->steps = WATCH_STEPS_A_PUMP;
    (void)watch_advance(ws, env, slot);
    ws->idle_n = 0;
    return WATCH_STEPS_A_PUMP - ws->steps;
}

bool watches_lease_told(const struct watches *ws, uint64_t conn, uint64_t lease)
{
    const uint32_t slot = find_lease(ws, conn, lease);
    return slot == 0 || ws->slots[slot].phase == WATCH_LIVE;
}

void watches_tell_alone(const struct watches *ws, const struct watch_env *env)
{
    for (uint32_t s = 1; s <= ws->high; s++) {
        if (ws->slots[s].phase != WATCH_FREE) {
            tell_alone(env, &ws->slots[s]);
        }
    }
}

void watches_reset(struct watches *ws)
{
    for (uint32_t s = 1; s <= ws->high; s++) {
        if (ws->slots[s].phase != WATCH_FREE) {
            watch_begin_state(ws, s, true);
        }
    }
}

void watches_send_away(const struct watches *ws, struct transport *transport,
                       const char *why)
{
    for (uint32_t s = 1; s <= ws->high; s++) {
        if (ws->slots[s].phase != WATCH_FREE) {
            transport_conn_close(transport, ws->slots[s].conn, why);
        }
    }
}
