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
    while (get.from != 0 && get.from <= revision && w->error == 0) {
        const Pb__ClientMessage *m = from.ask(from.arg, &op);
        if (m == NULL || m->result_case != PB__CLIENT_MESSAGE__RESULT_EVENTS) {
            return false;
        }
        if (m->status == PB__STATUS__COMPACTED &&
            m->events->horizon > get.from) {
            get.from = min_u64(m->events->horizon, revision + 1);
            end.events_from = get.from;
            continue;
        }
        if (m->status != PB__STATUS__OK) {
            return false;
        }
        part.batches = m->events->batches;
        part.n_batches = m->events->n_batches;
        snapshot_write(w, &part);
        get.from = m->events->next;
    }
    part.n_batches = 0;
    part.end = &end;
    snapshot_write(w, &part);
    return w->error == 0;
}
