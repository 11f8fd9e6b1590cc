/* Compares a snapshot or a recovered disk with what the entries give. The
 * changes of a recovery are taken from docs/reference/generations.md, not from
 * session/recovery.c. */
#include <stdlib.h>
#include <string.h>

#include "node/events/erasures.h"
#include "session/table/rows.h"
#include "sim/recovery/disaster_state.h"

#define ARENA_BYTES ((size_t)8 << 20)

struct comparing {
    struct sim_world *world;
    const char *what;
    const struct sim_disk *got;
    const struct sim_disk *due;
    struct arena arena;
    void *memory;
    uint64_t time_ms; /* cluster time of `due` */
    bool closes;      /* a lease was being closed, so its sessions go */
};

static void comparing_init(struct comparing *c, struct sim_world *w,
                           const char *what)
{
    *c = (struct comparing){
        .world = w, .what = what, .memory = malloc(ARENA_BYTES)};
    ASSERT(c->memory != NULL);
    arena_init(&c->arena, c->memory, ARENA_BYTES);
}

static bool is_same(struct comparing *c, const ProtobufCMessage *a,
                    const ProtobufCMessage *b)
{
    const size_t n = codec_size(a) + 1;
    uint8_t *data = arena_alloc(&c->arena, 2 * n);
    ASSERT(data != NULL);
    return codec_size(b) + 1 == n &&
           bytes_same((struct bytes){data, codec_encode(a, data, n)},
                      (struct bytes){data + n, codec_encode(b, data + n, n)});
}

/* --- events --------------------------------------------------------------- */

/* Returns what is wrong with a batch that differs from `due`; NULL: nothing. */
static const char *batch_fault(struct comparing *c, const struct bytes all[3])
{
    arena_reset(&c->arena);
    const Pb__EventBatch *got = codec_decode_event_batch(all[0], &c->arena);
    const Pb__EventBatch *due = codec_decode_event_batch(all[1], &c->arena);
    const Pb__EventBatch *later = codec_decode_event_batch(all[2], &c->arena);
    ASSERT(due != NULL && later != NULL);
    if (got == NULL || got->n_events != due->n_events) {
        return "other events than the log gives";
    }
    for (size_t i = 0; i < got->n_events; i++) {
        const Pb__Event *e = got->events[i];
        if (!is_same(c, &e->base, &due->events[i]->base) &&
            !is_same(c, &e->base, &later->events[i]->base)) {
            return erasures_is_erased(due->events[i]) && !erasures_is_erased(e)
                       ? "the name of a forgotten group"
                       : "another event than the log gives";
        }
    }
    return NULL;
}

void verdict_events(struct sim_world *w, const char *what,
                    const struct histories *h)
{
    const struct sim_items *got = &h->got->events;
    const struct sim_items *due = &h->due->events;
    struct comparing c;
    const char *fault = NULL;
    raft_index revision = 0;
    uint32_t at = 0;
    comparing_init(&c, w, what);
    for (uint32_t i = 0; fault == NULL && i < due->n; i++) {
        revision = due->at[i].index;
        if (at == got->n || got->at[at].index != revision) {
            fault = revision >= h->got->events_base ? "no events" : NULL;
            continue;
        }
        const struct bytes all[] = {got->at[at++].value, due->at[i].value,
                                    h->later->events.at[i].value};
        fault = bytes_same(all[0], all[1]) ? NULL : batch_fault(&c, all);
    }
    if (fault == NULL && at < got->n) {
        revision = got->at[at].index;
        fault = "events that the log doesn't give";
    }
    if (fault != NULL) {
        sim_world_fail(w, SIM_UNSAFE, "S62", "%s has %s at revision %llu", what,
                       fault, (unsigned long long)revision);
    }
    free(c.memory);
}

/* --- rows ----------------------------------------------------------------- */

static const struct sim_item *row_of(const struct sim_disk *d, struct bytes key)
{
    const uint32_t at = sim_items_find(&d->rows, key);
    return at < d->rows.n && bytes_same(d->rows.at[at].key, key)
               ? &d->rows.at[at]
               : NULL;
}

static void *decoded(struct comparing *c,
                     const ProtobufCMessageDescriptor *type,
                     const struct sim_item *row)
{
    ASSERT(row != NULL);
    ProtobufCMessage *m = codec_decode(type, row->value, &c->arena);
    ASSERT(m != NULL);
    return m;
}

static const char *cluster_fault(struct comparing *c,
                                 const struct sim_item *got,
                                 const struct sim_item *due)
{
    Pb__ClusterRow *is = decoded(c, &pb__cluster_row__descriptor, got);
    Pb__ClusterRow *was = decoded(c, &pb__cluster_row__descriptor, due);
    c->time_ms = was->time_ms;
    was->applied = c->got->checkpoint.pos.index;
    was->n_nodes = 0;
    was->room = NULL;
    was->keeps_state |= was->commands < COMMAND_VERSION_SHARED;
    was->commands = COMMAND_VERSION;
    was->wall_known = true;
    was->wall_offset_ms = is->wall_offset_ms;
    if (was->undated_offset_ms == 0) {
        was->undated_offset_ms = is->undated_offset_ms;
    }
    return is_same(c, &is->base, &was->base)
               ? NULL
               : "other limits, nodes or times of the cluster";
}

/* True if the client had closed the session's lease together with its
 * sessions, which takes several entries if they are many. */
static bool was_closing(struct comparing *c, const Pb__SessionRow *session)
{
    struct row_key key = row_key_begin(ROW_LEASE);
    row_key_add(&key, session->lease);
    const struct sim_item *row =
        row_of(c->due, (struct bytes){key.data, key.n});
    const Pb__LeaseRow *lease = decoded(c, &pb__lease_row__descriptor, row);
    return lease->closing;
}

static const char *session_fault(struct comparing *c,
                                 const struct sim_item *got,
                                 const struct sim_item *due)
{
    Pb__SessionRow *was = decoded(c, &pb__session_row__descriptor, due);
    if (was_closing(c, was)) {
        c->closes = true;
        return got != NULL ? "a session of a closed lease" : NULL;
    }
    if (got == NULL) {
        return "lost a session";
    }
    const Pb__SessionRow *is = decoded(c, &pb__session_row__descriptor, got);
    if (!is->detached || is->detached_ms != c->time_ms) {
        return "a session that isn't detached with a full grace";
    }
    /* What the app gave stays; the rest belongs to its elections. */
    Pb__SessionRow kept = *is;
    kept.id = was->id;
    kept.path = was->path;
    kept.tab = was->tab;
    kept.secret = was->secret;
    kept.observer = was->observer;
    kept.features = was->features;
    kept.n_features = was->n_features;
    kept.capabilities = was->capabilities;
    kept.n_capabilities = was->n_capabilities;
    return is_same(c, &is->base, &kept.base) ? NULL : "a changed session";
}

static const char *scope_fault(struct comparing *c, const struct sim_item *got)
{
    const Pb__ScopeRow *is = decoded(c, &pb__scope_row__descriptor, got);
    return is->holder != 0 ? "a baton that is still held" : NULL;
}

static const char *lease_fault(struct comparing *c, const struct sim_item *got)
{
    const Pb__LeaseRow *is = decoded(c, &pb__lease_row__descriptor, got);
    return !is->ended ? "a lease that hasn't ended" : NULL;
}

/* True if the recovery has removed a left state from that group's data. `key`
 * NULL: any. */
static bool used_up(struct comparing *c, uint64_t shelf, const char *key)
{
    for (uint32_t i = 0; i < c->due->rows.n; i++) {
        const struct sim_item *row = &c->due->rows.at[i];
        if (row->key.data[0] != ROW_SHARED || row->key.n < ROW_KEY_MAX ||
            row_of(c->got, row->key) != NULL) {
            continue;
        }
        const Pb__ItemRow *item = decoded(c, &pb__item_row__descriptor, row);
        if (item->shelf == shelf &&
            strncmp(item->writer, "left:", strlen("left:")) == 0 &&
            (key == NULL || strcmp(item->key, key) == 0)) {
            return true;
        }
    }
    return false;
}

/* A recovery ends each term like a crash, which uses up the left state that the
 * term began with. True if only that has changed this row of shared data. */
static bool follows_left_state(struct comparing *c, const struct sim_item *got,
                               const struct sim_item *due)
{
    if (due->key.n == ROW_KEY_MAX) {
        const Pb__ItemRow *item = decoded(c, &pb__item_row__descriptor, due);
        return got == NULL && used_up(c, item->shelf, item->key);
    }
    if (got == NULL) {
        return false;
    }
    const Pb__ShelfRow *is = decoded(c, &pb__shelf_row__descriptor, got);
    Pb__ShelfRow *was = decoded(c, &pb__shelf_row__descriptor, due);
    was->purged = max_u64(was->purged, is->purged);
    return is_same(c, &is->base, &was->base) && used_up(c, was->born, NULL);
}

/* Returns what is wrong with the row that `due` became; NULL: nothing. */
static const char *row_fault(struct comparing *c, const struct sim_item *due)
{
    const struct sim_item *got = row_of(c->got, due->key);
    const uint8_t kind = due->key.data[0];
    arena_reset(&c->arena);
    if (kind == ROW_CLUSTER && got != NULL) {
        return cluster_fault(c, got, due);
    }
    if (kind == ROW_SESSION) {
        return session_fault(c, got, due);
    }
    if (kind == ROW_LEASE || kind == ROW_WINDOW) {
        return got != NULL && kind == ROW_LEASE ? lease_fault(c, got) : NULL;
    }
    if ((kind == ROW_GROUP || kind == ROW_DEVICE) && got != NULL) {
        return scope_fault(c, got);
    }
    /* With its last session, a group loses its scopes and its namespace, and
     * its data becomes idle. */
    const bool of_sessions = kind == ROW_GROUP || kind == ROW_DEVICE ||
                             kind == ROW_NAMESPACE ||
                             (kind == ROW_SHARED && due->key.n < ROW_KEY_MAX);
    if (c->closes && of_sessions) {
        return NULL;
    }
    if ((got != NULL && bytes_same(got->value, due->value)) ||
        (kind == ROW_SHARED && follows_left_state(c, got, due))) {
        return NULL;
    }
    return got == NULL ? "lost a row" : "a changed row";
}

void verdict_recovered(struct sim_world *w, const char *what,
                       const struct sim_disk *got, const struct sim_disk *due)
{
    struct comparing c;
    const struct sim_item *row = NULL;
    const char *fault = NULL;
    uint64_t hash = 0;
    comparing_init(&c, w, what);
    c.got = got;
    c.due = due;
    /* Namespaces come before the sessions that tell whether any close. */
    for (uint32_t pass = 0; pass < 2; pass++) {
        for (uint32_t i = 0; fault == NULL && i < due->rows.n; i++) {
            row = &due->rows.at[i];
            if ((row->key.data[0] == ROW_NAMESPACE) == (pass == 1)) {
                fault = row_fault(&c, row);
            }
        }
    }
    for (uint32_t i = 0; fault == NULL && i < got->rows.n; i++) {
        row = &got->rows.at[i];
        hash += registry_row_hash(row->key, row->value);
        if (row->key.data[0] != ROW_CLUSTER && row_of(due, row->key) == NULL) {
            fault = "a row that the log doesn't give";
        }
    }
    if (fault != NULL) {
        sim_world_fail(w, SIM_UNSAFE, "S61", "%s has %s (a row of kind %u)",
                       what, fault, row->key.data[0]);
    } else if (hash != got->checkpoint.hash) {
        sim_world_fail(w, SIM_UNSAFE, "S61",
                       "%s has rows that don't have its state hash", what);
    }
    free(c.memory);
}
