/* Runs the watches behind /v1/watch: turns their events into rows and a
 * backlog, and bounds the memory that slow readers can hold. change_stream.h
 * tells the story, and change_stream_inner.h explains the state.
 *
 * A *row* is a change that describes a current leader or tab; the rows make up
 * a new reader's initial state. The *backlog* has the latest changes, numbered
 * in order, until all readers have passed them.
 *
 * When a worker's session ends, the cluster sends one event, and the relay adds
 * a *vacancy* for each of the worker's partitions: a `leader` event without a
 * holder. */
#include "relay/api/watch/change_stream.h"

#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "client/client.h"
#include "client/events.h"
#include "client/watches/watches.h"
#include "relay/api/watch/change_stream_inner.h"

/* These bound the work of one turn, so that browsers get their turn, too. The
 * first two count for each client; one event can change thousands of
 * partitions. */
#define EVENTS_A_TURN     512
#define PARTITIONS_A_TURN (4 * PARTITIONS_MAX)
#define FREED_A_TURN      4096
/* The time between two runs of scan_streams(). */
#define SCAN_MS 100
/* A healthy watch's age stays below two seconds and a round trip. */
#define LAG_MS 5000
/* A namespace's stream outlives its last reader by this time, so that a reader
 * that reconnects finds the rows still loaded. A stream of a few users doesn't
 * linger, because the number of watches is limited. */
#define LINGER_MS 10000
/* A backlog may have BACKLOG_BYTES while its namespace is within its share of
 * BACKLOGS_BYTES, and otherwise BACKLOG_LEAST_BYTES. */
#define BACKLOG_BYTES       (16u << 20)
#define BACKLOGS_BYTES      (128u << 20)
#define BACKLOG_LEAST_BYTES (256u << 10)
/* Readers get this long to pass the changes that name an erased user. */
#define FORGET_MS 2000

#define READER_OF(n) LIST_OWNER(n, struct change_reader, node)

struct change_streams *change_streams_open(const struct uplinks *uplinks,
                                           struct backend *backend)
{
    struct change_streams *all = calloc(1, sizeof *all);
    ASSERT(all != NULL);
    all->uplinks = uplinks;
    all->backend = backend;
    /* The tags up to this number are for reads of the history. */
    all->last_tag = CHANGE_READS_MAX;
    list_init(&all->streams);
    list_init(&all->trash);
    resource_init(&all->read_shares,
                  share_among_namespaces(CHANGE_READS_LIMIT));
    resource_init(&all->backlog_shares, share_among_namespaces(BACKLOGS_BYTES));
    return all;
}

struct change_counts change_streams_count(const struct change_streams *all)
{
    return all->counts;
}

/* --- rows ----------------------------------------------------------------- */

static bool is_same_row(const struct stream_change *a,
                        const struct stream_change *b)
{
    return a->key_n == b->key_n &&
           memcmp(a->frame + a->json_at, b->frame + b->json_at, a->key_n) == 0;
}

/* Applies a change to the rows. Returns the row that it replaces, which is
 * still in the list, or NULL. */
static struct stream_change *put_row(struct change_stream *s,
                                     struct stream_change *c)
{
    if (c->key_n == 0) {
        return NULL;
    }
    const uint64_t key = XXH3_64bits_withSeed(c->frame + c->json_at, c->key_n,
                                              s->all->uplinks->o.seed);
    struct stream_change *old = map_get(&s->rows_by_key, key);
    while (old != NULL && !is_same_row(old, c)) {
        old = map_next(&s->rows_by_key, key, old);
    }
    if (old != NULL) {
        (void)map_take(&s->rows_by_key, key, old);
        old->replaced_by = c->number;
        s->all->counts.rows--;
    }
    if (c->is_row) {
        map_put(&s->rows_by_key, key, c);
        list_append(&s->rows, &c->node);
        s->all->counts.rows++;
    }
    return old;
}

/* Frees a replaced row, and moves the readers that point at it to the next row.
 * Accepts NULL. */
static void free_row(struct change_stream *s, struct stream_change *row)
{
    if (row == NULL) {
        return;
    }
    for (struct list_node *n = list_first(&s->readers);
         n != NULL && s->initial_readers_n > 0;
         n = list_after(&s->readers, n)) {
        if (READER_OF(n)->row == &row->node) {
            READER_OF(n)->row = list_after(&s->rows, &row->node);
        }
    }
    list_remove(&row->node);
    free(row);
}

/* Splices the whole list of rows into the trash, without visiting them. */
static void discard_rows(struct change_stream *s)
{
    struct list_node *first = list_first(&s->rows);
    struct list_node *trash = &s->all->trash.head;
    if (first != NULL) {
        first->prev = trash->prev;
        trash->prev->next = first;
        trash->prev = s->rows.head.prev;
        trash->prev->next = trash;
        list_init(&s->rows);
    }
    s->all->counts.rows -= s->rows_by_key.n;
    map_fini(&s->rows_by_key);
}

static void empty_trash(struct change_streams *all)
{
    for (int i = 0; i < FREED_A_TURN && list_first(&all->trash) != NULL; i++) {
        free(LIST_OWNER(change_list_take(&all->trash), struct stream_change,
                        node));
    }
}

/* --- the backlog ---------------------------------------------------------- */

static size_t bytes_of(const struct stream_change *c)
{
    return sizeof *c + c->n;
}

/* One revision can vacate all partitions of the cluster, before any reader has
 * had its turn. So those vacancies don't count against a backlog's limit. Each
 * replaces a row, which bounds their number. */
static size_t counted_bytes_of(const struct stream_change *c)
{
    return c->cursor.vacancy == 0 ? bytes_of(c) : 0;
}

/* Drops the backlog's changes up to `number`; no reader may still need them. A
 * change that is a row lives on in the list of rows. */
static void drop_until(struct change_stream *s, uint64_t number)
{
    while (s->backlog.dropped < number) {
        const uint64_t next = ++s->backlog.dropped;
        struct stream_change *c = map_get(&s->backlog.by_number, next);
        ASSERT(c != NULL);
        (void)map_take(&s->backlog.by_number, next, c);
        s->backlog.bytes -= counted_bytes_of(c);
        s->all->counts.backlog_bytes -= bytes_of(c);
        resource_resize(&s->backlog.memory, s->backlog.memory.n - bytes_of(c));
        free_row(s, c->replaced);
        c->replaced = NULL;
        if (!c->is_row) {
            free(c);
        }
    }
}

/* Returns the last number that all readers have passed. */
static uint64_t passed_by_all(struct change_stream *s)
{
    uint64_t number = s->backlog.complete;
    for (struct list_node *n = list_first(&s->readers); n != NULL;
         n = list_after(&s->readers, n)) {
        if (READER_OF(n)->phase != READER_WAITS) {
            number = min_u64(number, READER_OF(n)->passed);
        }
    }
    return number;
}

/* Restarts the readers that haven't passed the number. */
static void restart_before(struct change_stream *s, uint64_t number,
                           const char *reason)
{
    for (struct list_node *n = list_first(&s->readers); n != NULL;
         n = list_after(&s->readers, n)) {
        if (READER_OF(n)->phase != READER_WAITS &&
            READER_OF(n)->passed < number) {
            change_reader_restart(READER_OF(n), reason);
        }
    }
}

static bool is_overfull(const struct change_stream *s)
{
    /* Asking for 0 more bytes tests whether the namespace is within its
     * share. */
    const bool within =
        resource_allows(&s->all->backlog_shares,
                        (struct share_owner){s->namespace_name, ""}, 0);
    return s->backlog.bytes > (within ? BACKLOG_BYTES : BACKLOG_LEAST_BYTES);
}

/* Restarts the slowest readers until the backlog is within its limit. */
static void limit_backlog(struct change_stream *s)
{
    while (is_overfull(s) && s->backlog.dropped < s->backlog.complete) {
        for (struct list_node *n = list_first(&s->readers); n != NULL;
             n = list_after(&s->readers, n)) {
            struct change_reader *r = READER_OF(n);
            if (r->phase == READER_WAITS || r->passed > s->backlog.dropped) {
                continue;
            }
            /* Without a cursor, the reader gets a new initial state. */
            if (!r->query.resumes_when_slow) {
                r->query.after = (struct event_cursor){0};
            }
            change_reader_restart(r, "slow");
            s->all->counts.overruns++;
        }
        drop_until(s, passed_by_all(s));
    }
}

/* Drops the changes that all readers have passed. A slow reader must not keep
 * an erased user's name in memory, so it's restarted after FORGET_MS. It then
 * finds that user's events erased in the history. */
static void trim_backlog(struct change_stream *s, uint64_t now_ms)
{
    if (s->forgotten.due > s->backlog.dropped &&
        now_ms >= s->forgotten.due_ms) {
        restart_before(s, s->forgotten.due, "forgotten");
    }
    drop_until(s, passed_by_all(s));
    /* Only one deadline runs at a time, so later erasures can't postpone it. */
    if (s->forgotten.due <= s->backlog.dropped) {
        s->forgotten.due = s->forgotten.number;
        s->forgotten.due_ms = now_ms + FORGET_MS;
    }
}

/* --- the watch ------------------------------------------------------------ */

/* Drops all rows and changes. The readers wait for the watch's next initial
 * state. */
static void clear(struct change_stream *s)
{
    restart_before(s, UINT64_MAX, "compacted");
    drop_until(s, s->backlog.last);
    map_fini(&s->backlog.by_number);
    discard_rows(s);
    s->backlog.complete = s->backlog.last;
    s->synced = false;
    s->index = 0;
}

static void fail(struct change_stream *s, enum baton_status status,
                 const char *message)
{
    clear(s);
    s->status = status;
    (void)snprintf(s->message, sizeof s->message, "%s", message);
}

/* Returns the change, or frees it and returns NULL: a watch of some users may
 * report other users as well. Accepts NULL. */
static struct stream_change *if_wanted(const struct change_stream *s,
                                       struct stream_change *c)
{
    if (c != NULL && !change_query_wants(&s->filter, c->type, c->user)) {
        free(c);
        return NULL;
    }
    return c;
}

/* Applies a change to the rows before the stream is synced, when no reader
 * needs a backlog. Takes ownership of the change. Accepts NULL. */
static void load(struct change_stream *s, struct stream_change *c)
{
    if (if_wanted(s, c) == NULL) {
        return;
    }
    const bool is_row = c->is_row;
    free_row(s, put_row(s, c));
    if (!is_row) {
        free(c);
    }
}

static void load_session(struct change_stream *s, const Pb__SessionInfo *row,
                         uint64_t revision)
{
    load(s, change_of_session(row, revision));
    for (size_t i = 0; i < row->n_held; i++) {
        load(s, change_of_partition(row, row->held[i]));
    }
    s->all->partitions_n += (uint32_t)row->n_held;
}

/* Applies a change to the rows, and gives it to the backlog. */
static void append(struct change_stream *s, struct stream_change *c)
{
    c->number = ++s->backlog.last;
    c->replaced = put_row(s, c);
    map_put(&s->backlog.by_number, c->number, c);
    s->backlog.bytes += counted_bytes_of(c);
    s->all->counts.backlog_bytes += bytes_of(c);
    resource_hold(&s->all->backlog_shares,
                  (struct share_owner){s->namespace_name, ""},
                  s->backlog.memory.n + bytes_of(c), &s->backlog.memory);
    if (c->type == CHANGE_FORGOTTEN) {
        s->forgotten.revision = c->cursor.revision;
        s->forgotten.number = c->number;
    }
}

/* Takes a change, and the vacancies that follow from it. */
static void put_change(struct change_stream *s, struct stream_change *c)
{
    if (s->synced) {
        append(s, c);
    }
    struct stream_change *vacancy = change_vacancy(c, 0);
    while (vacancy != NULL) {
        const uint32_t last_vacancy = vacancy->cursor.vacancy;
        (s->synced ? append : load)(s, vacancy);
        s->all->partitions_n++;
        vacancy = change_vacancy(c, last_vacancy);
    }
    if (!s->synced) {
        load(s, c); /* last, because it may free the change */
    }
}

/* Takes one event of the cluster. Readers see a revision's changes only after
 * its last event. */
static void take_change(struct change_stream *s, const struct baton_event *e,
                        const Pb__Event *event)
{
    const struct event_cursor cursor = {s->cursor.cluster, e->revision,
                                        s->index, 0};
    struct stream_change *c = if_wanted(s, change_of_event(event, cursor));
    if (c != NULL) {
        put_change(s, c);
    }
    if (!s->synced) {
        return;
    }
    if (event->kind == PB__EVENT_KIND__NAMESPACE_FORGOTTEN) {
        /* The backlog may name users who had neither sessions nor data left. */
        s->forgotten.revision = e->revision;
        s->forgotten.number = s->backlog.last;
    }
    s->index = e->more ? s->index + 1 : 0;
    if (!e->more) {
        /* A rise of `news` makes the readers' owners poll them again. */
        s->all->counts.news += s->backlog.complete != s->backlog.last;
        s->cursor.revision = e->revision;
        s->backlog.complete = s->backlog.last;
        limit_backlog(s);
    }
}

static void take_event(struct change_stream *s, const struct baton_event *e)
{
    const void *m = client_polled(s->baton);
    s->all->counts.news += !s->accepted || e->type == BATON_WATCH_SYNCED ||
                           e->type == BATON_WATCH_FAILED;
    s->accepted = true;
    switch ((int)e->type) {
    case BATON_WATCH_SESSION:
        load_session(s, m, e->revision);
        break;
    case BATON_WATCH_SCOPE:
        load(s, change_of_scope(m));
        break;
    case BATON_WATCH_ROLE:
        load(s, change_of_role(m));
        break;
    case BATON_WATCH_EVENT:
        take_change(s, e, m);
        break;
    case BATON_WATCH_SYNCED:
        s->cursor = (struct event_cursor){client_stream(s->baton), e->revision,
                                          CHANGE_WHOLE, 0};
        /* Erasures before the initial state are unknown, so assume one at its
         * revision. */
        s->forgotten.revision = s->synced ? s->forgotten.revision : e->revision;
        s->synced = true;
        break;
    case BATON_WATCH_RESET:
        clear(s);
        break;
    case BATON_WATCH_FAILED:
        fail(s, e->status, e->message);
        break;
    default:
        break;
    }
}

/* --- streams -------------------------------------------------------------- */

static struct change_stream *open_stream(struct change_streams *all,
                                         const char *name,
                                         const struct change_query *query)
{
    const uint32_t at = uplinks_find(all->uplinks, name);
    struct change_stream *s = calloc(1, sizeof *s);
    ASSERT(s != NULL);
    if (all->clients[at] == NULL) {
        all->clients[at] = backend_connect(all->backend, at);
    }
    s->all = all;
    s->baton = all->clients[at];
    s->tag = ++all->last_tag;
    (void)snprintf(s->namespace_name, sizeof s->namespace_name, "%s", name);
    if (query->names_n > 0) {
        s->filter = *query;
    }
    s->filter.types = UINT32_MAX;
    list_init(&s->rows);
    list_init(&s->readers);
    list_append(&all->streams, &s->node);
    map_put(&all->by_tag, s->tag, s);
    all->counts.streams++;
    const struct baton_watch watch = {.tag = s->tag, .namespace_name = name};
    const struct watch_groups users = {
        .names = {(const uint8_t *)query->names, query->names_n}};
    if (s->baton == NULL ||
        ops_watch(s->baton, &watch, users.names.n > 0 ? &users : NULL) !=
            BATON_OK) {
        fail(s, BATON_UNAVAILABLE,
             "this relay can't watch another namespace: try another one");
    }
    return s;
}

static void close_stream(struct change_stream *s)
{
    if (s->status == BATON_OK) {
        (void)baton_unwatch(s->baton, s->tag);
    }
    clear(s);
    (void)map_take(&s->all->by_tag, s->tag, s);
    list_remove(&s->node);
    s->all->counts.streams--;
    resource_release(&s->backlog.memory);
    free(s);
}

/* True if a reader with this query can share the stream. */
static bool serves(const struct change_stream *s, const char *namespace_name,
                   const struct change_query *q)
{
    return s->status == BATON_OK &&
           strcmp(s->namespace_name, namespace_name) == 0 &&
           s->filter.names_n == q->names_n &&
           memcmp(s->filter.names, q->names, q->names_n) == 0;
}

struct change_reader *change_reader_open(struct change_streams *all,
                                         const char *namespace_name,
                                         const struct change_query *query)
{
    struct change_stream *found = NULL;
    for (struct list_node *n = list_first(&all->streams);
         n != NULL && found == NULL; n = list_after(&all->streams, n)) {
        struct change_stream *s = LIST_OWNER(n, struct change_stream, node);
        if (serves(s, namespace_name, query)) {
            found = s;
        }
    }
    found = found != NULL ? found : open_stream(all, namespace_name, query);
    found->used_ms = all->now_ms;
    return change_reader_add(found, query);
}

/* --- the turn ------------------------------------------------------------- */

static void take_events(struct change_streams *all, struct baton *baton)
{
    struct baton_event e;
    all->partitions_n = 0;
    for (int n = 0;
         n < EVENTS_A_TURN && all->partitions_n < PARTITIONS_A_TURN &&
         baton_poll(baton, 0, &e);
         n++) {
        struct change_stream *s = map_get(&all->by_tag, e.tag);
        /* The only calls of these libbaton clients are reads of the history. */
        if (e.type == BATON_DONE) {
            change_reader_page(all, &e,
                               (const Pb__ClientMessage *)client_polled(baton));
            all->counts.news++;
        } else if (s != NULL) {
            take_event(s, &e);
        }
    }
}

/* Trims the backlogs, notes which watches lag, and closes unused streams. */
static void scan_streams(struct change_streams *all, uint64_t now_ms)
{
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(&all->streams); n != NULL; n = next) {
        struct change_stream *s = LIST_OWNER(n, struct change_stream, node);
        next = list_after(&all->streams, n);
        trim_backlog(s, now_ms);
        s->lags = s->status == BATON_OK &&
                  baton_watch_age_ms(s->baton, s->tag) > LAG_MS;
        if (list_first(&s->readers) != NULL) {
            s->used_ms = now_ms;
        } else if (s->status != BATON_OK || s->filter.names_n > 0 ||
                   now_ms >= s->used_ms + LINGER_MS) {
            close_stream(s);
        }
    }
    all->next_scan_ms = now_ms + SCAN_MS;
    all->counts.news++;
}

uint64_t change_streams_turn(struct change_streams *all, uint64_t now_ms)
{
    all->now_ms = now_ms;
    for (uint32_t i = 0; i < all->uplinks->n; i++) {
        if (all->clients[i] != NULL) {
            take_events(all, all->clients[i]);
        }
    }
    if (all->counts.streams > 0 && now_ms >= all->next_scan_ms) {
        scan_streams(all, now_ms);
    }
    empty_trash(all);
    /* The next turn is due at once while rows remain to be freed. Otherwise
     * it's due at the next scan, if there is a stream. */
    return list_first(&all->trash) != NULL ? now_ms
           : all->counts.streams > 0       ? all->next_scan_ms
                                           : UINT64_MAX;
}
