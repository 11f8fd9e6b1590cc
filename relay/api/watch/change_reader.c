/* Produces the events of one reader of a change stream. change_stream.h tells
 * the story. A reader has these phases:
 *
 *   WAITS --no cursor: `reset`--> INITIAL_STATE --.
 *     |                                           +--`synced`--> LIVE
 *     '----a cursor-------------> HISTORY --------'
 *
 * From any phase, it returns to WAITS if the backlog or the nodes' history no
 * longer has the events that it needs.
 *
 * The *cursor*, query.after, is the position of the last event that the reader
 * has passed. The *backlog* has the stream's latest changes, numbered in order.
 * A *row* is a change that describes a current leader or tab; the rows make up
 * a new reader's initial state.
 *
 * When a worker's session ends, the cluster sends one event, and the relay adds
 * a *vacancy* for each of the worker's partitions: a `leader` event without a
 * holder. */
#include "relay/api/watch/change_stream_inner.h"

#define PAGE_REVISIONS 256
#define RETRY_MS       200

static void set_phase(struct change_reader *r, enum reader_phase phase)
{
    r->stream->initial_readers_n -= r->phase == READER_INITIAL_STATE;
    r->stream->initial_readers_n += phase == READER_INITIAL_STATE;
    r->phase = phase;
}

struct change_reader *change_reader_add(struct change_stream *s,
                                        const struct change_query *q)
{
    struct change_reader *r = malloc(sizeof *r);
    ASSERT(r != NULL);
    *r = (struct change_reader){.stream = s, .query = *q, .reason = "start"};
    list_init(&r->history.page);
    list_append(&s->readers, &r->node);
    return r;
}

void change_reader_restart(struct change_reader *r, const char *reason)
{
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(&r->history.page); n != NULL;
         n = next) {
        next = list_after(&r->history.page, n);
        free(LIST_OWNER(n, struct stream_change, node));
    }
    list_init(&r->history.page);
    if (r->history.read != NULL) {
        r->history.read->reader = NULL;
        r->history.read = NULL;
    }
    r->row = NULL;
    r->reason = reason;
    set_phase(r, READER_WAITS);
    r->stream->all->counts.news++;
}

void change_reader_close(struct change_reader *r)
{
    if (r != NULL) {
        /* This frees the page, and disowns a pending read of the history. */
        change_reader_restart(r, NULL);
        list_remove(&r->node);
        free(r->own_change);
        free(r);
    }
}

struct change_status change_reader_status(const struct change_reader *r)
{
    const struct change_stream *s = r->stream;
    return (struct change_status){.accepted = s->accepted,
                                  .lags = s->lags,
                                  .status = s->status,
                                  .message = s->message,
                                  .forgotten = s->forgotten.revision,
                                  .began = r->began.revision,
                                  .cursor = r->query.after};
}

/* --- the history ---------------------------------------------------------- */

/* The history can't continue from the cursor, so the reader gets a new initial
 * state. */
static void lose_cursor(struct change_reader *r, const char *reason)
{
    r->query.after = (struct event_cursor){0};
    change_reader_restart(r, reason);
}

/* Asks the cluster for the next page of the history, unless the reader must
 * wait. That needs no timer: scan_streams() raises counts.news regularly, which
 * makes callers poll their readers again. */
static void request_page(struct change_reader *r)
{
    struct change_streams *all = r->stream->all;
    const struct share_owner owner = {r->stream->namespace_name, ""};
    if (r->history.read != NULL || all->now_ms < r->history.retry_ms ||
        !resource_allows(&all->read_shares, owner, 1)) {
        return;
    }
    size_t i = 0;
    while (resource_is_held(&all->reads[i].share)) {
        i++;
        ASSERT(i < CHANGE_READS_MAX);
    }
    /* By the tag, change_reader_page() finds this entry of `reads`. */
    const struct baton_call call = {.tag = i + 1};
    const struct baton_query q = {
        .scope = {r->stream->namespace_name, NULL, NULL},
        .from = r->history.from,
        .to = r->began.revision,
        .limit = PAGE_REVISIONS,
        .seen = r->began.revision};
    if (baton_events(r->stream->baton, &call, &q, NULL) == BATON_OK) {
        resource_hold(&all->read_shares, owner, 1, &all->reads[i].share);
        all->reads[i].reader = r;
        r->history.read = &all->reads[i];
    }
}

/* Adds one revision's events after the cursor to the page. Returns false at an
 * erased user's event: without the name, the reader can't know which rows to
 * drop. */
static bool take_batch(struct change_reader *r, const Pb__EventBatch *batch)
{
    for (uint32_t i = 0; i < batch->n_events; i++) {
        const struct event_cursor cursor = {r->began.cluster, batch->revision,
                                            i, 0};
        /* Skip the event only if the reader has passed its vacancies, too. It
         * may have got a worker's end and 2 of 5 vacancies before it
         * reconnected. */
        struct event_cursor last = cursor;
        last.vacancy = batch->events[i]->vacated.len > 0 ? PARTITIONS_MAX : 0;
        if (!event_cursor_is_before(r->query.after, last)) {
            continue;
        }
        if (change_is_erased(batch->events[i])) {
            return false;
        }
        struct stream_change *c = change_of_event(batch->events[i], cursor);
        if (c != NULL) {
            list_append(&r->history.page, &c->node);
        }
    }
    return true;
}

void change_reader_page(struct change_streams *all, const struct baton_event *e,
                        const Pb__ClientMessage *m)
{
    ASSERT(e->tag >= 1 && e->tag <= CHANGE_READS_MAX);
    struct change_reader *r = all->reads[e->tag - 1].reader;
    resource_release(&all->reads[e->tag - 1].share);
    if (r == NULL) {
        return;
    }
    r->history.read = NULL;
    if (e->status == BATON_COMPACTED) {
        lose_cursor(r, "compacted");
        return;
    }
    if (e->status != BATON_OK || m == NULL ||
        m->result_case != PB__CLIENT_MESSAGE__RESULT_EVENTS) {
        r->history.retry_ms = all->now_ms + RETRY_MS;
        return;
    }
    for (size_t i = 0; i < m->events->n_batches; i++) {
        if (!take_batch(r, m->events->batches[i])) {
            lose_cursor(r, "forgotten");
            return;
        }
    }
    r->history.from =
        m->events->next <= r->began.revision ? m->events->next : 0;
}

/* --- steps: each returns false if the reader waits, and may set *out ------ */

static bool wants(const struct change_reader *r, const struct stream_change *c)
{
    return change_query_wants(&r->query, c->type, c->user);
}

/* Points *out at the change's frame, without its first `from` bytes. */
static void point_at(const struct stream_change *c, size_t from,
                     struct change_event *out)
{
    const uint8_t *frame = (const uint8_t *)c->frame;
    out->frame = (struct bytes){frame + from, c->n - from};
    /* The JSON goes without the two line feeds that end the frame. */
    out->json = (struct bytes){frame + c->json_at, c->n - c->json_at - 2u};
}

static void set_own_change(struct change_reader *r, struct stream_change *c)
{
    free(r->own_change);
    r->own_change = c;
}

/* The cursor never moves back: the reader's former relay may have been ahead of
 * this relay. */
static void advance_cursor(struct change_reader *r, struct event_cursor cursor)
{
    if (event_cursor_is_before(r->query.after, cursor)) {
        r->query.after = cursor;
    }
}

/* Begins the catch-up, once the stream has its initial state. If the stream is
 * at revision 9, for example:
 *
 *   the reader's cursor                 the catch-up
 *   amid the events of revision 5       the history from 5, for the rest of it
 *   after all of 5 (CHANGE_WHOLE)       the history from 6
 *   after all of 9, or later            nothing: history.from is 0
 *   none, or from before a recovery     `reset` and the initial state */
static bool step_waits(struct change_reader *r, struct change_event *out)
{
    struct change_stream *s = r->stream;
    const struct event_cursor after = r->query.after;
    if (!s->synced) {
        return false;
    }
    /* The catch-up covers everything up to the stream's last complete revision.
     * So the reader will need only the backlog's changes after that
     * revision. */
    r->began = s->cursor;
    r->passed = s->backlog.complete;
    if (after.revision != 0 && after.cluster == s->cursor.cluster) {
        r->history.from = event_cursor_is_before(after, s->cursor)
                              ? after.revision + (after.index == CHANGE_WHOLE)
                              : 0;
        set_phase(r, READER_HISTORY);
        return true;
    }
    set_own_change(r,
                   change_reset(after.revision != 0 ? "recovered" : r->reason));
    point_at(r->own_change, 0, out);
    r->query.after = (struct event_cursor){0};
    r->row = list_first(&s->rows);
    set_phase(r, READER_INITIAL_STATE);
    return true;
}

static bool go_live(struct change_reader *r, struct change_event *out)
{
    advance_cursor(r, r->began);
    set_own_change(r, change_synced(r->query.after));
    point_at(r->own_change, 0, out);
    r->row = NULL;
    set_phase(r, READER_LIVE);
    return true;
}

/* Passes one row, and shows it if it was current when the reader began: made by
 * a change up to r->passed, and not replaced by one. A row goes without its
 * line "id:", so a reader that is cut off here has no cursor, and starts
 * over. */
static bool step_initial_state(struct change_reader *r,
                               struct change_event *out)
{
    const struct stream_change *c =
        r->row == NULL ? NULL : LIST_OWNER(r->row, struct stream_change, node);
    if (c == NULL || c->number > r->passed) {
        return go_live(r, out);
    }
    r->row = list_after(&r->stream->rows, r->row);
    if ((c->replaced_by == 0 || c->replaced_by > r->passed) && wants(r, c)) {
        point_at(c, c->id_n, out);
    }
    return true;
}

/* Takes one step with `c`, the page's first change, which stays there for
 * several calls. The first call passes `c` itself. If `c` is a worker's end,
 * each further call passes the vacancy after the cursor. The last call frees
 * `c`.
 *
 * Vacancies are made one at a time, because a page can have the ends of
 * thousands of workers. */
static void step_page(struct change_reader *r, struct stream_change *c,
                      struct change_event *out)
{
    const struct stream_change *next = NULL;
    if (event_cursor_is_before(r->query.after, c->cursor)) {
        next = c;
    } else if (change_query_wants(&r->query, CHANGE_LEADER, c->user)) {
        set_own_change(r, change_vacancy(c, r->query.after.vacancy));
        next = r->own_change;
    }
    if (next == NULL) {
        (void)change_list_take(&r->history.page);
        free(c);
        return;
    }
    advance_cursor(r, next->cursor);
    if (wants(r, next)) {
        point_at(next, 0, out);
    }
}

static bool step_history(struct change_reader *r, struct change_event *out)
{
    struct list_node *first = list_first(&r->history.page);
    if (first == NULL && r->history.from == 0) {
        return go_live(r, out);
    }
    if (first == NULL) {
        request_page(r);
        return false;
    }
    step_page(r, LIST_OWNER(first, struct stream_change, node), out);
    return true;
}

static bool step_live(struct change_reader *r, struct change_event *out)
{
    const struct change_stream *s = r->stream;
    if (r->passed == s->backlog.complete) {
        /* The cursor also passes revisions without changes, so that it stays
         * within the nodes' history. */
        advance_cursor(r, s->cursor);
        return false;
    }
    const struct stream_change *c = map_get(&s->backlog.by_number, ++r->passed);
    ASSERT(c != NULL);
    if (event_cursor_is_before(r->query.after, c->cursor) && wants(r, c)) {
        point_at(c, 0, out);
    }
    advance_cursor(r, c->cursor);
    return true;
}

static bool step(struct change_reader *r, struct change_event *out)
{
    switch (r->phase) {
    case READER_WAITS:
        return step_waits(r, out);
    case READER_INITIAL_STATE:
        return step_initial_state(r, out);
    case READER_HISTORY:
        return step_history(r, out);
    case READER_LIVE:
        break;
    }
    return step_live(r, out);
}

bool change_reader_next(struct change_reader *r, uint32_t *steps,
                        struct change_event *out)
{
    struct change_event event = {.frame = {NULL, 0}};
    set_own_change(r, NULL);
    while (*steps > 0 && step(r, &event)) {
        --*steps;
        if (event.frame.n > 0) {
            *out = event;
            return true;
        }
    }
    return false;
}
