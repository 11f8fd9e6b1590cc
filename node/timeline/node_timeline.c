#include "node/timeline/node_timeline.h"

#include "node/node_state.h"

#define LOOK_MS 250u
/* Marks are this many times closer than the limits of age and size. */
#define MARKS_BY_AGE  128u
#define MARKS_BY_SIZE 16u
#define MARK_MAX_MS   600000u
/* The divisor of a database whose size is limited. */
#define DATABASE_SHARE 8u

bool node_timeline_init(struct node *n)
{
    n->timeline.backlog = reserve_take(sizeof *n->timeline.backlog);
    return n->timeline.backlog != NULL;
}

void node_timeline_fini(struct node *n)
{
    reserve_release(n->timeline.backlog, sizeof *n->timeline.backlog);
}

void node_timeline_start(struct node *n, const struct timeline_extent *stored)
{
    n->timeline.extent = *stored;
    n->timeline.gap_since_ms = n->now_ms;
}

const struct timeline_extent *node_timeline_extent(const struct node *n)
{
    return &n->timeline.extent;
}

struct timeline_writer node_timeline_writer(struct node *n)
{
    return (struct timeline_writer){.store = n->store,
                                    .buffer = n->frame,
                                    .buffer_bytes = FRAME_SCRATCH_BYTES};
}

void node_timeline_flush(struct node *n)
{
    if (n->timeline.backlog->n > 0) {
        timeline_flush(n->timeline.backlog, n->store);
        node_batch_changed(n);
    }
}

void node_timeline_read(struct node *n, uint64_t tag,
                        const struct timeline_range *range, uint64_t bytes_max)
{
    node_timeline_flush(n);
    store_read_timeline(n->store, tag, range, bytes_max);
}

/* Stores the extent, which deletes the records before its beginning. */
static void set_extent(struct node *n, struct timeline_extent e)
{
    struct node_timeline *t = &n->timeline;
    if (e.gap_from != 0 && e.gap_to >= max_u64(e.gap_from, e.from)) {
        e.gap_from = max_u64(e.gap_from, e.from);
    } else {
        e = (struct timeline_extent){.from = e.from, .from_ms = e.from_ms};
    }
    if (t->extent.gap_from == 0) {
        t->gap_since_ms = n->now_ms;
    }
    t->extent = e;
    const bool reads =
        t->oldest_state == OLDEST_READING || t->oldest_state == OLDEST_OUTDATED;
    t->oldest_state = reads ? OLDEST_OUTDATED : OLDEST_UNKNOWN;
    node_timeline_flush(n);
    store_put_extent(n->store, &e);
    node_batch_changed(n);
}

static bool is_kept(const struct node *n)
{
    return registry_command_version(n->registry) >= COMMAND_VERSION_TIMELINE;
}

/* --- adding --------------------------------------------------------------- */

static void note_added(struct node *n, uint64_t bytes)
{
    struct node_timeline *t = &n->timeline;
    if (t->unmarked_bytes == 0) {
        t->unmarked_since_ms = n->now_ms;
    }
    t->unmarked_bytes += bytes;
    t->newest =
        (struct timeline_mark){n->applied + 1, registry_time_ms(n->registry),
                               registry_wall_ms(n->registry)};
}

void node_timeline_loaded(struct node *n)
{
    struct timeline_extent e = n->timeline.extent;
    n->timeline.is_late = n->applied > 0;
    if (e.gap_from != 0 && !is_kept(n)) {
        set_extent(n, (struct timeline_extent){.from = 0});
    } else if (e.gap_from != 0 && e.gap_to == n->applied && e.gap_ms == 0) {
        e.gap_ms = registry_wall_ms(n->registry);
        set_extent(n, e);
    }
    /* The last records may lack a mark. */
    if (n->timeline.extent.from != 0) {
        note_added(n, 1);
    }
}

static bool has_sessions(const Pb__EventBatch *batch)
{
    for (size_t i = 0; i < batch->n_events; i++) {
        if (batch->events[i]->session != 0) {
            return true;
        }
    }
    return false;
}

void node_timeline_put(struct node *n, const Pb__Command *command,
                       const Pb__EventBatch *batch)
{
    struct node_timeline *t = &n->timeline;
    const uint64_t wall_ms = batch->events[0]->wall_ms;
    if (!is_kept(n)) {
        t->is_late = t->is_late || has_sessions(batch);
        return;
    }
    if (t->extent.from == 0) {
        set_extent(n, t->is_late ? (struct timeline_extent){.from = n->applied,
                                                            .from_ms = wall_ms}
                                 : (struct timeline_extent){.from = 1});
    }
    if (n->applied < t->extent.from) {
        return; /* replayed after a restart, but trimmed before */
    }
    struct timeline_writer w = node_timeline_writer(n);
    w.arena = &n->apply;
    w.backlog = t->backlog;
    const uint64_t bytes = timeline_put_events(&w, command, batch);
    if (bytes > 0) {
        note_added(n, bytes);
        node_batch_changed(n);
    }
}

/* --- trimming ------------------------------------------------------------- */

static uint64_t budget_bytes(const struct node *n)
{
    const uint64_t bytes = n->options.events_keep_n * TIMELINE_BYTES_AN_ENTRY;
    return n->options.database_bytes_max == 0
               ? bytes
               : min_u64(bytes, n->options.database_bytes_max / DATABASE_SHARE);
}

static void mark_if_due(struct node *n)
{
    struct node_timeline *t = &n->timeline;
    const uint64_t every_ms =
        min_u64(n->options.events_keep_ms / MARKS_BY_AGE, MARK_MAX_MS);
    if (t->unmarked_bytes == 0 ||
        (t->unmarked_bytes < budget_bytes(n) / MARKS_BY_SIZE &&
         n->now_ms < t->unmarked_since_ms + every_ms)) {
        return;
    }
    t->unmarked_bytes = 0;
    node_timeline_flush(n); /* so that the store's size counts them */
    if (t->newest.revision <= t->extent.from) {
        return;
    }
    const struct timeline_writer w = node_timeline_writer(n);
    Pb__TimelineRecord mark = PB__TIMELINE_RECORD__INIT;
    mark.time_ms = max_u64(t->newest.time_ms, 1);
    mark.wall_ms = t->newest.wall_ms;
    (void)timeline_put(&w, timeline_key(TIMELINE_MARKS, t->newest.revision),
                       &mark);
    node_batch_changed(n);
    if (t->oldest_state == OLDEST_READING) {
        t->oldest_state = OLDEST_OUTDATED;
    } else if (t->oldest.revision == 0) {
        t->oldest = t->newest;
    }
}

static void ask_oldest(struct node *n)
{
    const raft_index from = n->timeline.extent.from + 1;
    const struct timeline_range marks = {.next =
                                             timeline_key(TIMELINE_MARKS, from),
                                         .last_partition = TIMELINE_MARKS,
                                         .from = from,
                                         .to = TIMELINE_REVISION_MAX};
    n->timeline.oldest_state = OLDEST_READING;
    node_timeline_read(n, TAG(TAG_MARK, 0), &marks, 1);
}

/* The read of the oldest mark follows each trim, so the store's size is up to
 * date. */
static bool has_too_much(const struct node *n)
{
    const struct node_timeline *t = &n->timeline;
    struct store_stats stats;
    store_stats(n->store, &stats);
    /* A gap's marks are copied last. Without them, a trim would take all of the
     * gap. */
    const uint64_t bytes_max =
        budget_bytes(n) * (t->extent.gap_from != 0 ? 2 : 1);
    return stats.timeline_bytes > bytes_max ||
           t->oldest.time_ms + n->options.events_keep_ms < node_cluster_ms(n);
}

static void trim_if_due(struct node *n)
{
    const struct node_timeline *t = &n->timeline;
    if (t->oldest_state == OLDEST_KNOWN && t->oldest.revision != 0 &&
        has_too_much(n)) {
        struct timeline_extent e = t->extent;
        e.from = t->oldest.revision;
        e.from_ms = t->oldest.wall_ms;
        set_extent(n, e);
    }
    if (t->oldest_state == OLDEST_UNKNOWN) {
        ask_oldest(n);
    }
}

void node_timeline_read_mark(struct node *n, const struct store_event *event)
{
    struct node_timeline *t = &n->timeline;
    t->oldest_state =
        t->oldest_state == OLDEST_READING ? OLDEST_KNOWN : OLDEST_UNKNOWN;
    t->oldest = (struct timeline_mark){.revision = 0};
    if (event->records_n > 0) {
        arena_reset(&n->answer);
        const Pb__TimelineRecord *mark =
            timeline_decode(event->records[0].value, &n->answer);
        ASSERT(mark != NULL);
        t->oldest =
            (struct timeline_mark){timeline_revision(event->records[0].index),
                                   mark->time_ms, mark->wall_ms};
    }
    t->look_ms = 0;
}

void node_timeline_tick(struct node *n)
{
    struct node_timeline *t = &n->timeline;
    if (t->extent.from == 0 || n->stopping || node_installs(n)) {
        return;
    }
    mark_if_due(n);
    if (n->now_ms >= t->look_ms) {
        t->look_ms = n->now_ms + LOOK_MS;
        trim_if_due(n);
    }
}

/* --- the gap -------------------------------------------------------------- */

void node_timeline_drop(struct node *n, raft_index revision)
{
    struct timeline_extent e = n->timeline.extent;
    if (e.from == 0 || e.from > revision) {
        return;
    }
    e.gap_from = e.from;
    e.gap_ms = revision > e.gap_to ? 0 : e.gap_ms;
    e.gap_to = max_u64(e.gap_to, revision);
    node_timeline_flush(n);
    store_put_extent(n->store, &(struct timeline_extent){.from = e.gap_to + 1});
    set_extent(n, e);
    n->timeline.has_only_copies = true;
    timeline_copy_restart(n);
}

void node_timeline_skip(struct node *n, raft_index index)
{
    struct timeline_extent e = n->timeline.extent;
    e.gap_from = e.from == 0       ? 1
                 : e.gap_from != 0 ? e.gap_from
                                   : n->applied + 1;
    e.from = max_u64(e.from, 1);
    e.gap_to = max_u64(e.gap_to, index);
    e.gap_ms = 0;
    set_extent(n, e);
    n->timeline.has_only_copies = false;
    if (e.gap_from <= e.from) {
        node_timeline_drop(n, e.gap_to);
    }
}

void node_timeline_filled(struct node *n, raft_index revision, uint64_t wall_ms)
{
    struct timeline_extent e = n->timeline.extent;
    ASSERT(e.gap_from != 0 && revision <= e.gap_to);
    e.gap_to = revision - 1;
    e.gap_ms = wall_ms;
    set_extent(n, e);
}

void node_timeline_give_up(struct node *n)
{
    const struct timeline_extent *e = &n->timeline.extent;
    ASSERT(e->gap_from != 0);
    set_extent(n, (struct timeline_extent){.from = e->gap_to + 1,
                                           .from_ms = e->gap_ms});
}

bool node_timeline_has_own(const struct node *n)
{
    return !n->timeline.has_only_copies;
}

uint64_t node_timeline_gap_ms(const struct node *n)
{
    const struct node_timeline *t = &n->timeline;
    return t->extent.gap_from == 0 ? 0
                                   : max_u64(n->now_ms - t->gap_since_ms, 1);
}
