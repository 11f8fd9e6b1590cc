/* A reader's way through its stream:
 *
 *   WAITS --no cursor--> reset, PICTURE --.
 *     ^ '--a cursor----> PAST ------------+--> synced, LIVE
 *     '---- the stream or the history no longer has what it needs
 */
#include "relay/api/watch/change_stream_inner.h"

#define PAGE_REVISIONS 256
#define RETRY_MS       200

static void set_phase(struct change_reader *r, enum reader_phase phase)
{
    r->stream->painting_n -= r->phase == READER_PICTURE;
    r->stream->painting_n += phase == READER_PICTURE;
    r->phase = phase;
}

struct change_reader *change_reader_add(struct change_stream *f,
                                        const struct change_query *q)
{
    struct change_reader *r = malloc(sizeof *r);
    ASSERT(r != NULL);
    *r = (struct change_reader){.stream = f, .query = *q, .reason = "start"};
    list_init(&r->past.page);
    list_append(&f->readers, &r->node);
    return r;
}

void change_reader_restart(struct change_reader *r, const char *reason)
{
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(&r->past.page); n != NULL; n = next) {
        next = list_after(&r->past.page, n);
        free(LIST_OWNER(n, struct stream_change, node));
    }
    list_init(&r->past.page);
    if (r->past.read != NULL) {
        r->past.read->reader = NULL;
        r->past.read = NULL;
    }
    r->row = NULL;
    r->reason = reason;
    set_phase(r, READER_WAITS);
    r->stream->all->counts.news++;
}

void change_reader_close(struct change_reader *r)
{
    if (r != NULL) {
        change_reader_restart(r, NULL);
        list_remove(&r->node);
        free(r->lent);
        free(r);
    }
}

struct change_status change_reader_status(const struct change_reader *r)
{
    const struct change_stream *f = r->stream;
    return (struct change_status){.accepted = f->accepted,
                                  .lags = f->lags,
                                  .status = f->status,
                                  .message = f->message,
                                  .forgotten = f->forgotten.revision,
                                  .began = r->began.revision,
                                  .cursor = r->query.after};
}

/* --- the past ------------------------------------------------------------- */

static void lose_place(struct change_reader *r, const char *reason)
{
    r->query.after = (struct event_cursor){0};
    change_reader_restart(r, reason);
}

/* Does nothing if it must wait. The streams' next look brings it back. */
static void ask_page(struct change_reader *r)
{
    struct change_streams *all = r->stream->all;
    const struct share_owner owner = {r->stream->name, ""};
    if (r->past.read != NULL || all->now_ms < r->past.retry_ms ||
        !resource_allows(&all->read_shares, owner, 1)) {
        return;
    }
    size_t i = 0;
    while (resource_is_held(&all->reads[i].share)) {
        i++;
        ASSERT(i < CHANGE_READS_MAX);
    }
    const struct baton_call call = {.tag = i + 1};
    const struct baton_query q = {.scope = {r->stream->name, NULL, NULL},
                                  .from = r->past.from,
                                  .to = r->began.revision,
                                  .limit = PAGE_REVISIONS,
                                  .seen = r->began.revision};
    if (baton_events(r->stream->baton, &call, &q, NULL) == BATON_OK) {
        resource_hold(&all->read_shares, owner, 1, &all->reads[i].share);
        all->reads[i].reader = r;
        r->past.read = &all->reads[i];
    }
}

/* False: it has events of a forgotten user, whom the reader may still list. */
static bool take_batch(struct change_reader *r, const Pb__EventBatch *batch)
{
    for (uint32_t i = 0; i < batch->n_events; i++) {
        const struct event_cursor cursor = {r->began.cluster, batch->revision,
                                            i, 0};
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
            list_append(&r->past.page, &c->node);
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
    r->past.read = NULL;
    if (e->status == BATON_COMPACTED) {
        lose_place(r, "compacted");
        return;
    }
    if (e->status != BATON_OK || m == NULL ||
        m->result_case != PB__CLIENT_MESSAGE__RESULT_EVENTS) {
        r->past.retry_ms = all->now_ms + RETRY_MS;
        return;
    }
    for (size_t i = 0; i < m->events->n_batches; i++) {
        if (!take_batch(r, m->events->batches[i])) {
            lose_place(r, "forgotten");
            return;
        }
    }
    r->past.from = m->events->next <= r->began.revision ? m->events->next : 0;
}

/* --- steps: each returns false if the reader waits, and may set *out ------ */

static bool wants(const struct change_reader *r, const struct stream_change *c)
{
    return change_query_wants(&r->query, c->type, c->user);
}

static void show(const struct stream_change *c, size_t from,
                 struct change_event *out)
{
    const uint8_t *frame = (const uint8_t *)c->frame;
    out->frame = (struct bytes){frame + from, c->n - from};
    out->json = (struct bytes){frame + c->json_at, c->n - c->json_at - 2u};
}

static void lend(struct change_reader *r, struct stream_change *c)
{
    free(r->lent);
    r->lent = c;
}

/* The cursor never moves back: another relay may have been ahead of this one.
 */
static void pass(struct change_reader *r, struct event_cursor cursor)
{
    if (event_cursor_is_before(r->query.after, cursor)) {
        r->query.after = cursor;
    }
}

static bool step_waits(struct change_reader *r, struct change_event *out)
{
    struct change_stream *f = r->stream;
    const struct event_cursor after = r->query.after;
    if (!f->synced) {
        return false;
    }
    r->began = f->cursor;
    r->taken = f->backlog.whole;
    if (after.revision != 0 && after.cluster == f->cursor.cluster) {
        r->past.from = event_cursor_is_before(after, f->cursor)
                           ? after.revision + (after.index == CHANGE_WHOLE)
                           : 0;
        set_phase(r, READER_PAST);
        return true;
    }
    lend(r, change_reset(after.revision != 0 ? "recovered" : r->reason));
    show(r->lent, 0, out);
    r->query.after = (struct event_cursor){0};
    r->row = list_first(&f->rows);
    set_phase(r, READER_PICTURE);
    return true;
}

static bool go_live(struct change_reader *r, struct change_event *out)
{
    pass(r, r->began);
    lend(r, change_synced(r->query.after));
    show(r->lent, 0, out);
    r->row = NULL;
    set_phase(r, READER_LIVE);
    return true;
}

static bool step_picture(struct change_reader *r, struct change_event *out)
{
    const struct stream_change *c =
        r->row == NULL ? NULL : LIST_OWNER(r->row, struct stream_change, node);
    if (c == NULL || c->number > r->taken) {
        return go_live(r, out);
    }
    r->row = list_after(&r->stream->rows, r->row);
    if ((c->ended == 0 || c->ended > r->taken) && wants(r, c)) {
        show(c, c->id_n, out);
    }
    return true;
}

/* Passes the page's first change, or one of its vacancies. These are made one
 * at a time, because a page can have the ends of thousands of workers. */
static void step_page(struct change_reader *r, struct stream_change *c,
                      struct change_event *out)
{
    const struct stream_change *next = NULL;
    if (event_cursor_is_before(r->query.after, c->cursor)) {
        next = c;
    } else if (change_query_wants(&r->query, CHANGE_LEADER, c->user)) {
        lend(r, change_vacancy(c, r->query.after.vacancy));
        next = r->lent;
    }
    if (next == NULL) {
        (void)change_list_take(&r->past.page);
        free(c);
        return;
    }
    pass(r, next->cursor);
    if (wants(r, next)) {
        show(next, 0, out);
    }
}

static bool step_past(struct change_reader *r, struct change_event *out)
{
    struct list_node *first = list_first(&r->past.page);
    if (first == NULL && r->past.from == 0) {
        return go_live(r, out);
    }
    if (first == NULL) {
        ask_page(r);
        return false;
    }
    step_page(r, LIST_OWNER(first, struct stream_change, node), out);
    return true;
}

static bool step_live(struct change_reader *r, struct change_event *out)
{
    const struct change_stream *f = r->stream;
    if (r->taken == f->backlog.whole) {
        pass(r, f->cursor);
        return false;
    }
    const struct stream_change *c = map_get(&f->backlog.by_number, ++r->taken);
    ASSERT(c != NULL);
    if (event_cursor_is_before(r->query.after, c->cursor) && wants(r, c)) {
        show(c, 0, out);
    }
    pass(r, c->cursor);
    return true;
}

static bool step(struct change_reader *r, struct change_event *out)
{
    switch (r->phase) {
    case READER_WAITS:
        return step_waits(r, out);
    case READER_PICTURE:
        return step_picture(r, out);
    case READER_PAST:
        return step_past(r, out);
    case READER_LIVE:
        break;
    }
    return step_live(r, out);
}

bool change_reader_next(struct change_reader *r, uint32_t *steps,
                        struct change_event *out)
{
    struct change_event event = {.frame = {NULL, 0}};
    lend(r, NULL);
    while (*steps > 0 && step(r, &event)) {
        --*steps;
        if (event.frame.n > 0) {
            *out = event;
            return true;
        }
    }
    return false;
}
