#include "node/recovery/replica_timeline.h"

#include "domain/reasons.h"
#include "node/events/events.h"
#include "node/timeline/timeline_page.h"

/* False: there is no seed, or it has failed. */
static bool find_writer(struct replica *r, struct timeline_writer *out)
{
    *out = (struct timeline_writer){
        .store = r->seed == NULL ? NULL : seed_store(r->seed),
        .erasures = &r->erasures,
        .arena = &r->arena,
        .buffer = r->encoded,
        .buffer_bytes = REPLICA_ENCODED_BYTES};
    return out->store != NULL;
}

static void copy(struct replica *r, uint64_t key, Pb__TimelineRecord *record)
{
    struct timeline_writer w;
    if (find_writer(r, &w)) {
        (void)timeline_erase(&r->erasures, key, record);
        (void)timeline_put(&w, key, record);
    }
}

bool replica_timeline_stored(struct replica *r,
                             const struct store_record *stored)
{
    arena_reset(&r->arena);
    Pb__TimelineRecord *record = timeline_decode(stored->value, &r->arena);
    /* The log brings back the groups' records after the checkpoint. */
    if (record != NULL &&
        (timeline_revision(stored->index) <= registry_applied(r->registry) ||
         timeline_partition(stored->index) == TIMELINE_MARKS)) {
        copy(r, stored->index, record);
    }
    return record != NULL;
}

bool replica_timeline_page(struct replica *r, const Pb__TimelinePage *page)
{
    arena_reset(&r->arena);
    struct timeline_page_reader reader = timeline_page_open(page, &r->arena);
    while (timeline_page_next(&reader)) {
        copy(r, reader.key, reader.record);
    }
    return !reader.malformed;
}

void replica_timeline_events(struct replica *r, const Pb__Command *command,
                             const Pb__EventBatch *batch)
{
    struct timeline_writer w;
    if (find_writer(r, &w)) {
        (void)timeline_put_events(&w, command, batch);
    }
}

void replica_timeline_trim(struct replica *r, raft_index from)
{
    if (r->timeline.from != 0 && r->timeline.from < from) {
        r->timeline = (struct timeline_extent){.from = from};
    }
}

void replica_timeline_restored(struct replica *r, struct registry_jump jump)
{
    struct timeline_writer w;
    Pb__Outage outage = PB__OUTAGE__INIT;
    outage.revision = jump.index - registry_recovery_span(r->registry);
    outage.to_ms = jump.wall_ms;
    outage.from_ms = min_u64(registry_wall_ms(r->registry), jump.wall_ms);
    outage.restored = true;
    if (!find_writer(r, &w)) {
        return;
    }
    if (r->timeline.from == 0) {
        r->timeline = (struct timeline_extent){.from = outage.revision,
                                               .from_ms = outage.from_ms};
    }
    store_put_extent(w.store, &r->timeline);
    /* A cluster that begins empty has lost nothing that a story would miss. */
    if (outage.from_ms != 0) {
        (void)timeline_put_outage(&w, &outage);
    }
}

void replica_timeline_step(struct replica *r,
                           const struct registry_recovery *recovery)
{
    const struct event_stamp stamp = {
        recovery->index, registry_time_ms(r->registry), recovery->jump.wall_ms};
    if (r->result.events_n == 0) {
        return;
    }
    arena_reset(&r->arena);
    Pb__EventBatch *batch =
        events_to_batch(r->result.events, r->result.events_n, stamp, &r->arena);
    ASSERT(batch != NULL);
    for (size_t i = 0; i < batch->n_events; i++) {
        if (batch->events[i]->end_reason != END_REASON(NONE)) {
            batch->events[i]->end_reason = END_REASON(RESTORED);
        }
    }
    replica_timeline_events(r, NULL, batch);
}
