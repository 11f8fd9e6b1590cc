#include "sim/recovery/chronicle.h"

#include <stdlib.h>

#include "domain/generation.h"
#include "node/clients/node_actions.h"
#include "node/events/erasures.h"
#include "node/events/events.h"
#include "node/memory/reserve.h"

#define ARENA_BYTES ((size_t)16 << 20)

void chronicle_put_row(struct sim_disk *d, struct bytes key, struct bytes value)
{
    sim_disk_apply(
        d, &(struct disk_op){.type = value.n > 0 ? SIM_PUT_ROW : SIM_DELETE_ROW,
                             .item = {.key = key, .value = value}});
}

static struct bytes encoded(const Pb__EventBatch *batch)
{
    const size_t n = codec_size(&batch->base);
    uint8_t *data = sim_alloc(n + 1);
    return (struct bytes){data, codec_encode(&batch->base, data, n + 1)};
}

void chronicle_put_events(struct sim_disk *d, const Pb__EventBatch *batch)
{
    struct sim_item *item = sim_items_add(&d->events);
    item->index = batch->revision;
    item->value = encoded(batch);
}

static struct sim_disk *state_copy(const struct sim_disk *from)
{
    struct sim_disk *d = sim_disk_new(0);
    for (uint32_t i = 0; from != NULL && i < from->rows.n; i++) {
        chronicle_put_row(d, from->rows.at[i].key, from->rows.at[i].value);
    }
    for (uint32_t i = 0; from != NULL && i < from->events.n; i++) {
        struct sim_item *item = sim_items_add(&d->events);
        item->index = from->events.at[i].index;
        item->value = sim_copy(from->events.at[i].value);
    }
    d->events_base = from != NULL ? from->events_base : 1;
    return d;
}

/* --- entries -------------------------------------------------------------- */

void era_init(struct era *e, uint64_t generation, const struct sim_disk *base)
{
    *e = (struct era){.generation = generation,
                      .floor = generation_floor(generation),
                      .base = state_copy(base)};
}

void era_fini(struct era *e)
{
    for (uint32_t i = 0; i < e->entries_n; i++) {
        while (e->entries[i] != NULL) {
            struct noted *n = e->entries[i];
            e->entries[i] = n->rival;
            sim_drop(&n->entry.data);
            free(n);
        }
    }
    free(e->entries);
    sim_disk_free(e->base);
}

static struct noted *first_at(const struct era *e, raft_index index)
{
    return index > e->floor && index - e->floor <= e->entries_n
               ? e->entries[index - e->floor - 1]
               : NULL;
}

const struct noted *era_find(const struct era *e, struct raft_pos pos)
{
    const struct noted *n = first_at(e, pos.index);
    while (n != NULL && n->entry.term != pos.term) {
        n = n->rival;
    }
    return n;
}

void era_append(struct era *e, const struct store_entry *entry)
{
    if (era_find(e, (struct raft_pos){entry->index, entry->term}) != NULL) {
        return;
    }
    const uint64_t at = entry->index - e->floor - 1;
    ASSERT(at <= e->entries_n);
    if (at == e->capacity) {
        e->capacity = e->capacity == 0 ? 1024 : 2 * e->capacity;
        e->entries = realloc(e->entries, e->capacity * sizeof(struct noted *));
        ASSERT(e->entries != NULL);
    }
    struct noted *n = sim_alloc(sizeof *n);
    n->entry = *entry;
    n->entry.data = sim_copy(entry->data);
    n->rival = first_at(e, entry->index);
    n->before = first_at(e, entry->index - 1);
    while (n->before != NULL &&
           store_chain(n->before->entry.chain, entry) != entry->chain) {
        n->before = n->before->rival;
    }
    ASSERT(at == 0 || n->before != NULL);
    e->entries[at] = n;
    e->entries_n += at == e->entries_n;
}

const struct noted *era_back(const struct noted *last, raft_index index)
{
    while (last != NULL && last->entry.index > index) {
        last = last->before;
    }
    return last != NULL && last->entry.index == index ? last : NULL;
}

/* --- states --------------------------------------------------------------- */

struct replaying {
    const struct replay *replay;
    struct sim_disk *state;
    struct registry *registry;
    struct arena arena;
    struct registry_out out;
    struct erasures forgotten;
};

static void load_base(struct replaying *r)
{
    const struct era *e = r->replay->era;
    for (uint32_t i = 0; i < e->base->rows.n; i++) {
        const struct sim_item *row = &e->base->rows.at[i];
        const enum baton_status status =
            registry_load_row(r->registry, row->key, row->value, &r->arena);
        ASSERT(status == BATON_OK);
    }
    if (e->floor > 0) {
        const enum baton_status status =
            registry_load_end(r->registry, e->floor);
        ASSERT(status == BATON_OK);
    }
}

/* The walk also frees deleted objects. `kept`: the rows go into the state. */
static void walk_rows(struct replaying *r, bool kept)
{
    struct row_change row;
    arena_reset(&r->arena);
    while (registry_rows_next(r->registry, &r->arena, &row)) {
        if (kept) {
            chronicle_put_row(r->state, row.key, row.value);
        }
        arena_reset(&r->arena);
    }
    if (kept) {
        r->state->checkpoint.hash = registry_hash(r->registry);
    }
}

static void take_events(struct replaying *r, const struct registry_entry *e,
                        bool kept)
{
    const struct event_stamp stamp = {e->index, e->time_ms,
                                      registry_wall_ms(r->registry)};
    Pb__EventBatch *batch =
        events_to_batch(r->out.events, r->out.events_n, stamp, &r->arena);
    ASSERT(batch != NULL);
    actions_annotate(r->registry, e->command, batch, &r->arena);
    for (size_t i = 0; i < batch->n_events; i++) {
        if (erasures_is_record(batch->events[i])) {
            erasures_add(&r->forgotten, batch->events[i]);
        }
    }
    if (kept) {
        chronicle_put_events(r->state, batch);
    }
}

static void apply(struct replaying *r, const struct store_entry *entry,
                  bool kept)
{
    struct registry_entry e = {entry->index, entry->term, entry->time_ms, NULL};
    if (registry_wants_checkpoint(r->registry)) {
        walk_rows(r, kept);
    }
    arena_reset(&r->arena);
    if (entry->kind == RAFT_NORMAL) {
        e.command = codec_decode_command(entry->data, &r->arena);
        ASSERT(e.command != NULL);
    }
    registry_apply(r->registry, &e, &r->out);
    if (r->out.events_n > 0) {
        take_events(r, &e, kept);
    }
    if (r->replay->effect != NULL && r->out.has_reply && !r->out.duplicate &&
        r->out.reply.status == BATON_OK) {
        r->replay->effect(r->replay->arg, e.command);
    }
}

/* Applies the entries behind the registry's last, up to `last`. */
static void apply_until(struct replaying *r, const struct noted *last,
                        bool kept)
{
    const raft_index applied = registry_applied(r->registry);
    const uint64_t n = last == NULL ? 0 : last->entry.index - applied;
    const struct noted **log = sim_alloc(n * sizeof(struct noted *));
    for (uint64_t i = n; i > 0; i--, last = last->before) {
        log[i - 1] = last;
    }
    for (uint64_t i = 0; i < n; i++) {
        apply(r, &log[i]->entry, kept);
    }
    free(log);
}

static void erase(struct replaying *r)
{
    for (uint32_t i = 0; r->forgotten.n > 0 && i < r->state->events.n; i++) {
        struct bytes *value = &r->state->events.at[i].value;
        arena_reset(&r->arena);
        Pb__EventBatch *batch = codec_decode_event_batch(*value, &r->arena);
        ASSERT(batch != NULL);
        if (erasures_apply(&r->forgotten, batch)) {
            const struct bytes erased = encoded(batch);
            sim_drop(value);
            *value = erased;
        }
    }
}

struct sim_disk *era_replay(const struct replay *replay)
{
    const size_t bytes = ARENA_BYTES + registry_bytes(&replay->limits);
    uint8_t *memory = reserve_take(bytes);
    struct replaying *r = sim_alloc(sizeof *r);
    struct sim_disk *state = state_copy(replay->era->base);
    ASSERT(memory != NULL);
    r->replay = replay;
    r->state = state;
    r->registry = registry_init(memory + ARENA_BYTES, &replay->limits);
    arena_init(&r->arena, memory, ARENA_BYTES);
    load_base(r);
    apply_until(r, replay->last, true);
    walk_rows(r, true);
    apply_until(r, replay->forgotten_by, false);
    erase(r);
    reserve_release(memory, bytes);
    free(r);
    return state;
}
