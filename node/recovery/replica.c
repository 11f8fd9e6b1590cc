#include "node/recovery/replica.h"

#include <stdarg.h>
#include <stdio.h>

#include "node/clients/node_actions.h"
#include "node/events/events.h"
#include "node/memory/reserve.h"
#include "node/recovery/replica_timeline.h"
#include "store/snapshot/snapshot_file.h"

#define ARENA_BYTES ((size_t)32 << 20)
#define MORE_MEMORY "allow more (ulimit -v and -d, vm.overcommit_memory)"
#define NEWER                                                                  \
    "is of a newer kind than this program knows: use the version of batond "   \
    "that the cluster ran"

__attribute__((format(printf, 3, 4))) static bool
fail(struct replica *r, bool damaged, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)vsnprintf(r->error, sizeof r->error, format, args);
    va_end(args);
    r->damaged = damaged;
    return false;
}

static bool goes_on(struct replica *r)
{
    return r->seed == NULL || r->seed->error[0] == '\0' ||
           fail(r, false, "%s", r->seed->error);
}

static bool has_capacity(struct replica *r)
{
    const char *what = registry_outgrown(r->registry);
    return what == NULL || fail(r, false,
                                "the data has more %s than memory for %u %% of "
                                "the limits holds: "
                                "raise capacity-percent, or " MORE_MEMORY,
                                what, r->capacity_percent);
}

/* --- rows ----------------------------------------------------------------- */

static bool take_row(struct replica *r, struct bytes key, struct bytes value)
{
    if (registry_load_row(r->registry, key, value, &r->arena) != BATON_OK) {
        return fail(r, false, "a row " NEWER);
    }
    if (r->seed != NULL) {
        seed_row(r->seed, key, value);
    }
    return has_capacity(r) && goes_on(r);
}

static bool end_rows(struct replica *r, raft_index index)
{
    if (registry_command_version(r->registry) > COMMAND_VERSION ||
        (index != 0 && registry_load_end(r->registry, index) != BATON_OK)) {
        return fail(r, false, "the state " NEWER);
    }
    return true;
}

static void write_changed_rows(struct replica *r)
{
    struct row_change row;
    arena_reset(&r->arena);
    while (registry_rows_next(r->registry, &r->arena, &row)) {
        if (r->seed != NULL) {
            seed_row(r->seed, row.key, row.value);
        }
        arena_reset(&r->arena);
    }
}

/* --- events --------------------------------------------------------------- */

static bool take_batch(struct replica *r, Pb__EventBatch *batch)
{
    if (batch->revision < r->events_from) {
        return true;
    }
    r->events_n += batch->n_events;
    if (r->seed != NULL) {
        (void)erasures_apply(&r->erasures, batch);
        const size_t n =
            codec_encode(&batch->base, r->encoded, REPLICA_ENCODED_BYTES);
        ASSERT(n > 0);
        seed_events(r->seed, batch->revision, (struct bytes){r->encoded, n});
    }
    return goes_on(r);
}

/* If the list is full, the oldest history goes instead, as in a node. */
static void note_forgotten(struct replica *r, const Pb__Event *event)
{
    if (erasures_is_full(&r->erasures)) {
        const raft_index oldest = erasures_oldest(&r->erasures);
        r->events_from = max_u64(r->events_from, oldest + 1);
        replica_timeline_trim(r, oldest + 1);
        erasures_remove(&r->erasures, oldest);
    }
    erasures_add(&r->erasures, event);
}

static bool take_result(struct replica *r, const struct registry_entry *entry)
{
    const struct event_stamp stamp = {entry->index, entry->time_ms,
                                      registry_wall_ms(r->registry)};
    if (r->result.events_n == 0) {
        return true;
    }
    Pb__EventBatch *batch =
        events_to_batch(r->result.events, r->result.events_n, stamp, &r->arena);
    ASSERT(batch != NULL);
    actions_annotate(r->registry, entry->command, batch, &r->arena);
    for (size_t i = 0; r->seed == NULL && i < batch->n_events; i++) {
        if (erasures_is_record(batch->events[i])) {
            note_forgotten(r, batch->events[i]);
        }
    }
    replica_timeline_events(r, entry->command, batch);
    return take_batch(r, batch);
}

/* --- a data directory ----------------------------------------------------- */

static bool take_config(struct replica *r, struct bytes data, raft_index index)
{
    Pb__ConfigData *message = NULL;
    return wire_to_config(data, index, &r->arena, &r->config, &message) ||
           fail(r, true, "the configuration at index %llu is invalid",
                (unsigned long long)index);
}

static bool on_row_hash(void *arg, const struct store_record *record)
{
    struct replica *r = arg;
    r->rows_hash += registry_row_hash(record->key, record->value);
    return true;
}

static bool on_row(void *arg, const struct store_record *record)
{
    return take_row(arg, record->key, record->value);
}

static bool on_events(void *arg, const struct store_record *record)
{
    struct replica *r = arg;
    arena_reset(&r->arena);
    Pb__EventBatch *batch = codec_decode_event_batch(record->value, &r->arena);
    if (batch == NULL || batch->revision != record->index) {
        return fail(r, true, "the events of revision %llu can't be decoded",
                    (unsigned long long)record->index);
    }
    /* The log brings back those after the checkpoint. */
    return record->index > registry_applied(r->registry) ||
           take_batch(r, batch);
}

static bool on_entry(void *arg, const struct store_record *record)
{
    struct replica *r = arg;
    const struct store_entry *entry = &record->entry;
    struct registry_entry e = {entry->index, entry->term, entry->time_ms, NULL};
    if (registry_is_nearly_full(r->registry)) {
        write_changed_rows(r);
    }
    arena_reset(&r->arena);
    if (entry->kind == RAFT_CONFIG &&
        !take_config(r, entry->data, entry->index)) {
        return false;
    }
    if (entry->kind == RAFT_NORMAL) {
        e.command = codec_decode_command(entry->data, &r->arena);
        if (e.command == NULL || e.command->version > COMMAND_VERSION) {
            return fail(r, false, "log entry %llu " NEWER,
                        (unsigned long long)entry->index);
        }
    }
    registry_apply(r->registry, &e, &r->result);
    return has_capacity(r) && take_result(r, &e);
}

static bool walk(struct replica *r, struct store_look *look,
                 enum store_look_table table, store_look_visit *visit)
{
    if (store_look_walk(look, table, visit, r)) {
        return true;
    }
    return look->error[0] != '\0' && fail(r, look->damaged, "%s", look->error);
}

/* The state doesn't depend on the history, so damage there needn't prevent a
 * recovery. */
static bool load_history(struct replica *r, struct store_look *look)
{
    if (r->history_damaged || walk(r, look, STORE_LOOK_EVENTS, on_events)) {
        return true;
    }
    if (r->seed != NULL || !r->damaged) {
        return false;
    }
    r->history_damaged = true;
    r->events_from = look->boot.checkpoint.index + 1;
    r->events_n = 0;
    return true;
}

static bool on_timeline(void *arg, const struct store_record *record)
{
    struct replica *r = arg;
    return (replica_timeline_stored(r, record) ||
            fail(r, true, "the timeline can't be decoded")) &&
           goes_on(r);
}

/* Nor does it depend on the timeline. */
static bool load_timeline(struct replica *r, struct store_look *look)
{
    if (r->timeline_damaged ||
        walk(r, look, STORE_LOOK_TIMELINE, on_timeline)) {
        return true;
    }
    if (r->seed != NULL || !r->damaged) {
        return false;
    }
    r->timeline_damaged = true;
    r->timeline = (struct timeline_extent){.from = 0};
    return true;
}

static bool load_directory(struct replica *r, struct store_look *look)
{
    const struct store_boot *boot = &look->boot;
    if (r->seed == NULL) {
        r->events_from = boot->events_from;
        r->timeline = (struct timeline_extent){
            .from = timeline_known_from(&boot->timeline),
            .from_ms = timeline_known_ms(&boot->timeline)};
        erasures_load(&r->erasures, boot->erasures);
    }
    if (!walk(r, look, STORE_LOOK_ROWS, on_row_hash)) {
        return false;
    }
    if (r->rows_hash != boot->checkpoint_hash) {
        return fail(r, true,
                    "the rows of the checkpoint at index %llu don't have its "
                    "state hash",
                    (unsigned long long)boot->checkpoint.index);
    }
    return (boot->checkpoint.index == 0 ||
            take_config(r, boot->checkpoint_config,
                        boot->checkpoint_config_index)) &&
           walk(r, look, STORE_LOOK_ROWS, on_row) &&
           end_rows(r, boot->checkpoint.index) && load_history(r, look) &&
           load_timeline(r, look) && walk(r, look, STORE_LOOK_LOG, on_entry);
}

/* --- a snapshot's file ---------------------------------------------------- */

static bool on_part(void *arg, const Pb__SnapshotPart *part)
{
    bool good = true;
    for (size_t i = 0; good && i < part->n_rows; i++) {
        good = take_row(arg, codec_bytes(part->rows[i]->key),
                        codec_bytes(part->rows[i]->value));
    }
    for (size_t i = 0; good && i < part->n_batches; i++) {
        good = take_batch(arg, part->batches[i]);
    }
    if (good && part->timeline != NULL) {
        good = (replica_timeline_page(arg, part->timeline) ||
                fail(arg, true, "the snapshot's timeline can't be decoded")) &&
               goes_on(arg);
    }
    return good;
}

static bool load_file(struct replica *r, const struct replica_source *from)
{
    struct snapshot_summary summary;
    char error[SNAPSHOT_ERROR_BYTES];
    if (!snapshot_walk((struct snapshot_file){from->file, from->keys}, on_part,
                       r, &summary, error)) {
        return error[0] != '\0' && fail(r, true, "the snapshot %s", error);
    }
    r->events_from = summary.events_from;
    r->timeline = (struct timeline_extent){.from = summary.timeline_from,
                                           .from_ms = summary.timeline_from_ms};
    return end_rows(r, from->file_revision);
}

/* --- for others ----------------------------------------------------------- */

static bool begin(struct replica *r)
{
    struct registry_limits limits = REGISTRY_LIMITS_DEFAULT;
    if (r->limits != NULL) {
        limits = *r->limits;
    }
    replica_fini(r);
    for (uint32_t percent = r->capacity_percent != 0 ? r->capacity_percent
                                                     : 100;
         r->memory == NULL && percent > 0; percent /= 2) {
        r->capacity_percent = limits.capacity_percent = percent;
        r->memory_bytes =
            ARENA_BYTES + REPLICA_ENCODED_BYTES + registry_bytes(&limits);
        r->memory = reserve_take(r->memory_bytes);
    }
    if (r->memory == NULL) {
        return fail(r, false,
                    "the system refused %zu MiB of address space: " MORE_MEMORY,
                    r->memory_bytes >> 20);
    }
    arena_init(&r->arena, r->memory, ARENA_BYTES);
    r->encoded = (uint8_t *)r->memory + ARENA_BYTES;
    r->registry = registry_init(r->encoded + REPLICA_ENCODED_BYTES, &limits);
    r->rows_hash = 0;
    r->events_n = 0;
    return true;
}

bool replica_load(struct replica *r, const struct replica_source *from,
                  struct seed *seed)
{
    uint64_t random = 0;
    r->seed = seed;
    if (!begin(r)) {
        return false;
    }
    if (store_random(&random) == 0) {
        registry_seed(r->registry, random);
    }
    if (from->look != NULL) {
        return load_directory(r, from->look);
    }
    return from->file < 0 || load_file(r, from);
}

void replica_recover(struct replica *r, struct registry_jump jump)
{
    ASSERT(r->seed != NULL);
    struct registry_recovery recovery = {.jump = jump};
    replica_timeline_restored(r, jump);
    while (registry_recover_step(r->registry, &recovery, &r->result)) {
        replica_timeline_step(r, &recovery);
    }
    registry_check(r->registry);
    write_changed_rows(r);
}

void replica_fini(struct replica *r)
{
    reserve_release(r->memory, r->memory_bytes);
    r->memory = NULL;
    r->registry = NULL;
}
