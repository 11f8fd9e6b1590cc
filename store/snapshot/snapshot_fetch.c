#include "store/snapshot/snapshot_fetch.h"

bool snapshot_fetch_rows(struct snapshot_writer *w, struct snapshot_source from,
                         const Pb__SnapshotChunk *first)
{
    Pb__GetSnapshot op = PB__GET_SNAPSHOT__INIT;
    op.checkpoint = first->index;
    for (const Pb__SnapshotChunk *chunk = first; w->error == 0;) {
        Pb__SnapshotPart part = PB__SNAPSHOT_PART__INIT;
        part.rows = chunk->rows;
        part.n_rows = chunk->n_rows;
        snapshot_write(w, &part);
        if (chunk->last || chunk->n_rows == 0) {
            return true;
        }
        op.after = chunk->rows[chunk->n_rows - 1]->key;
        const Pb__ClientMessage *m = from.ask(from.arg, &op);
        if (m == NULL || m->status != PB__STATUS__OK ||
            m->result_case != PB__CLIENT_MESSAGE__RESULT_SNAPSHOT) {
            return false;
        }
        chunk = m->snapshot;
    }
    return false;
}

/* Gets the history's next page. If that is compacted, it raises the
 * question's `from`, and `*kept_from`. NULL: the copy has failed. */
static const Pb__EventsResult *ask_events(struct snapshot_source from,
                                          Pb__GetSnapshot *op,
                                          uint64_t *kept_from)
{
    static const Pb__EventsResult nothing = PB__EVENTS_RESULT__INIT;
    Pb__GetEvents *get = op->events;
    while (get->from <= get->to) {
        const Pb__ClientMessage *m = from.ask(from.arg, op);
        if (m == NULL || m->result_case != PB__CLIENT_MESSAGE__RESULT_EVENTS) {
            return NULL;
        }
        if (m->status != PB__STATUS__COMPACTED ||
            m->events->horizon <= get->from) {
            return m->status == PB__STATUS__OK ? m->events : NULL;
        }
        get->from = min_u64(m->events->horizon, get->to + 1);
        *kept_from = get->from;
    }
    return &nothing;
}

/* A node of an earlier release answers with events, and without a page. */
static bool fetch_timeline(struct snapshot_writer *w,
                           struct snapshot_source from, uint64_t revision,
                           Pb__SnapshotEnd *end)
{
    Pb__GetEvents get = PB__GET_EVENTS__INIT;
    Pb__GetSnapshot op = PB__GET_SNAPSHOT__INIT;
    Pb__SnapshotPart part = PB__SNAPSHOT_PART__INIT;
    op.events = &get;
    op.timeline = true;
    get.from = end->timeline_from = 1;
    get.to = get.seen = revision;
    get.limit = 1;
    do {
        const Pb__EventsResult *result =
            ask_events(from, &op, &end->timeline_from);
        if (result == NULL || result->timeline == NULL) {
            end->timeline_from = 0;
            return result != NULL;
        }
        end->timeline_from_ms =
            max_u64(end->timeline_from_ms, result->from_wall_ms);
        part.timeline = result->timeline;
        snapshot_write(w, &part);
        op.timeline_next = result->timeline->next;
    } while (op.timeline_next != 0 && w->error == 0);
    return true;
}

bool snapshot_fetch_events(struct snapshot_writer *w,
                           struct snapshot_source from, uint64_t revision)
{
    Pb__GetEvents get = PB__GET_EVENTS__INIT;
    Pb__GetSnapshot op = PB__GET_SNAPSHOT__INIT;
    Pb__SnapshotEnd end = PB__SNAPSHOT_END__INIT;
    Pb__SnapshotPart part = PB__SNAPSHOT_PART__INIT;
    op.events = &get;
    get.from = end.events_from = 1;
    get.to = get.seen = revision;
    get.limit = UINT32_MAX;
    while (get.from != 0 && w->error == 0) {
        const Pb__EventsResult *page = ask_events(from, &op, &end.events_from);
        if (page == NULL) {
            return false;
        }
        part.batches = page->batches;
        part.n_batches = page->n_batches;
        snapshot_write(w, &part);
        get.from = page->next;
    }
    if (w->error != 0 || !fetch_timeline(w, from, revision, &end)) {
        return false;
    }
    part.n_batches = 0;
    part.end = &end;
    snapshot_write(w, &part);
    return w->error == 0;
}
