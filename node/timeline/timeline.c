#include "node/timeline/timeline.h"

#include "domain/reasons.h"
#include "health/why/facts.h"

/* For an event that every partition gets. */
#define ALL_PARTITIONS UINT32_MAX

bool timeline_has_group(const char *group)
{
    return strncmp(group, SLOT_GROUP_PREFIX, strlen(SLOT_GROUP_PREFIX)) != 0;
}

uint32_t timeline_partition_of(const char *namespace_name, const char *group)
{
    return (uint32_t)(erasures_hash(namespace_name, group) % TIMELINE_MARKS);
}

/* --- writing -------------------------------------------------------------- */

/* In a backlog, it comes before each record's value. */
struct backlog_head {
    uint64_t key;
    uint64_t n;
};

void timeline_flush(struct timeline_backlog *b, struct store *store)
{
    struct backlog_head head;
    for (size_t at = 0; at < b->n; at += sizeof head + head.n) {
        memcpy(&head, b->bytes + at, sizeof head);
        store_put_timeline(store, head.key,
                           (struct bytes){b->bytes + at + sizeof head, head.n});
    }
    b->n = 0;
}

static void put_value(const struct timeline_writer *w, uint64_t key,
                      struct bytes value)
{
    struct timeline_backlog *b = w->backlog;
    const struct backlog_head head = {key, value.n};
    if (b == NULL || sizeof head + value.n > sizeof b->bytes - b->n) {
        if (b != NULL) {
            timeline_flush(b, w->store);
        }
        store_put_timeline(w->store, key, value);
        return;
    }
    memcpy(b->bytes + b->n, &head, sizeof head);
    memcpy(b->bytes + b->n + sizeof head, value.data, value.n);
    b->n += sizeof head + value.n;
}

uint64_t timeline_put(const struct timeline_writer *w, uint64_t key,
                      const Pb__TimelineRecord *record)
{
    size_t n = 0;
    if (!timeline_is_empty(key, record)) {
        n = codec_encode(&record->base, w->buffer, w->buffer_bytes);
        ASSERT(n > 0);
    }
    put_value(w, key, (struct bytes){w->buffer, n});
    return n;
}

/* The events of a batch that a story needs. */
struct story_events {
    raft_index revision;
    Pb__Event *events;
    uint32_t *partitions;
    size_t n;
    Pb__Event **list; /* has space for all */
};

/* Returns the partition of the event at c->n. It's mostly that of the event
 * before, which saves normalizing the names again. */
static uint32_t partition_of_last(const struct story_events *c)
{
    const Pb__Event *e = &c->events[c->n];
    if (e->kind == PB__EVENT_KIND__NAMESPACE_FORGOTTEN) {
        return ALL_PARTITIONS;
    }
    if (c->n > 0 && c->partitions[c->n - 1] != ALL_PARTITIONS &&
        strcmp(e[-1].group, e->group) == 0 &&
        strcmp(e[-1].namespace_, e->namespace_) == 0) {
        return c->partitions[c->n - 1];
    }
    return timeline_partition_of(e->namespace_, e->group);
}

/* Programs get `resigned` for such an end, as they always did. */
static bool is_forced(const Pb__Command *command, const Pb__Event *e)
{
    return e->end_reason == END_REASON(RESIGNED) && command != NULL &&
           command->op_case == PB__COMMAND__OP_RESIGN &&
           e->previous_lease != 0 && e->previous_lease != command->lease;
}

static struct story_events choose(const Pb__Command *command,
                                  const Pb__EventBatch *batch, struct arena *a)
{
    const size_t most = batch->n_events;
    struct story_events c = {.revision = batch->revision,
                             .events = arena_alloc(a, most * sizeof *c.events),
                             .partitions =
                                 arena_alloc(a, most * sizeof(uint32_t)),
                             .list = arena_alloc(a, most * sizeof(void *))};
    ASSERT(c.events != NULL && c.partitions != NULL && c.list != NULL);
    for (size_t i = 0; i < most; i++) {
        const Pb__Event *e = batch->events[i];
        if (!timeline_has_group(e->group) || !facts_reduce(e, &c.events[c.n])) {
            continue;
        }
        if (is_forced(command, e)) {
            c.events[c.n].end_reason = END_REASON(FORCED);
        }
        c.partitions[c.n] = partition_of_last(&c);
        c.n++;
    }
    return c;
}

static uint64_t put_partition(const struct timeline_writer *w,
                              const struct story_events *c, uint32_t partition,
                              uint64_t wall_ms)
{
    const uint64_t key = timeline_key(partition, c->revision);
    struct erasure erasure[2];
    Pb__TimelineRecord record = PB__TIMELINE_RECORD__INIT;
    record.wall_ms = wall_ms;
    record.events = c->list;
    for (size_t i = 0; i < c->n; i++) {
        const bool is_of_all = c->partitions[i] == ALL_PARTITIONS;
        if (c->partitions[i] != partition && !is_of_all) {
            continue;
        }
        record.events[record.n_events++] = &c->events[i];
        if (erasures_is_record(&c->events[i]) &&
            (!is_of_all || partition == 0)) {
            record.erasure = codec_binary(
                erasures_encode(&c->events[i], c->revision, erasure));
        }
    }
    (void)timeline_erase(w->erasures, key, &record);
    return timeline_put(w, key, &record);
}

static uint64_t put_chosen(const struct timeline_writer *w,
                           const Pb__Command *command,
                           const Pb__EventBatch *batch)
{
    const size_t mark = w->arena->used;
    const uint64_t wall_ms = batch->events[0]->wall_ms;
    const struct story_events c = choose(command, batch, w->arena);
    uint64_t done[TIMELINE_MARKS / 64] = {0};
    uint64_t bytes = 0;
    for (size_t i = 0; i < c.n; i++) {
        const bool is_of_all = c.partitions[i] == ALL_PARTITIONS;
        const uint32_t last = is_of_all ? TIMELINE_MARKS - 1 : c.partitions[i];
        for (uint32_t p = is_of_all ? 0 : last; p <= last; p++) {
            if ((done[p / 64] >> p % 64 & 1) == 0) {
                done[p / 64] |= (uint64_t)1 << p % 64;
                bytes += put_partition(w, &c, p, wall_ms);
            }
        }
    }
    w->arena->used = mark;
    return bytes;
}

uint64_t timeline_put_outage(const struct timeline_writer *w,
                             Pb__Outage *outage)
{
    Pb__TimelineRecord record = PB__TIMELINE_RECORD__INIT;
    uint64_t bytes = 0;
    record.wall_ms = outage->to_ms;
    record.outage = outage;
    for (uint32_t p = 0; p < TIMELINE_MARKS; p++) {
        bytes += timeline_put(w, timeline_key(p, outage->revision), &record);
    }
    return bytes;
}

uint64_t timeline_put_events(const struct timeline_writer *w,
                             const Pb__Command *command,
                             const Pb__EventBatch *batch)
{
    if (command == NULL || command->op_case != PB__COMMAND__OP_RECORD_ACTION ||
        command->record_action->outage_from_ms == 0) {
        return put_chosen(w, command, batch);
    }
    Pb__Outage outage = PB__OUTAGE__INIT;
    outage.revision = batch->revision;
    outage.from_ms = command->record_action->outage_from_ms;
    outage.to_ms = max_u64(batch->events[0]->wall_ms, outage.from_ms);
    return timeline_put_outage(w, &outage);
}

/* --- reading and erasing -------------------------------------------------- */

Pb__TimelineRecord *timeline_decode(struct bytes value, struct arena *a)
{
    return (Pb__TimelineRecord *)codec_decode(&pb__timeline_record__descriptor,
                                              value, a);
}

static Pb__EventBatch view_of(uint64_t key, const Pb__TimelineRecord *record)
{
    Pb__EventBatch batch = PB__EVENT_BATCH__INIT;
    batch.revision = timeline_revision(key);
    batch.events = record->events;
    batch.n_events = record->n_events;
    return batch;
}

Pb__EventBatch timeline_batch(uint64_t key, const Pb__TimelineRecord *record)
{
    for (size_t i = 0; i < record->n_events; i++) {
        record->events[i]->revision = timeline_revision(key);
        record->events[i]->wall_ms = record->wall_ms;
    }
    return view_of(key, record);
}

bool timeline_erase(const struct erasures *list, uint64_t key,
                    Pb__TimelineRecord *record)
{
    Pb__EventBatch batch = view_of(key, record);
    if (!erasures_apply(list, &batch)) {
        return false;
    }
    /* Without its group's name, an event belongs to no story. The record of a
     * Forget is found by its digest. */
    record->n_events = 0;
    for (size_t i = 0; i < batch.n_events; i++) {
        Pb__Event *e = batch.events[i];
        if (!erasures_is_erased(e) ||
            e->kind == PB__EVENT_KIND__GROUP_FORGOTTEN ||
            e->kind == PB__EVENT_KIND__NAMESPACE_FORGOTTEN) {
            record->events[record->n_events++] = e;
        }
    }
    return true;
}

bool timeline_is_empty(uint64_t key, const Pb__TimelineRecord *record)
{
    return record->n_events == 0 && record->outage == NULL &&
           timeline_partition(key) != TIMELINE_MARKS;
}
