#include "relay/api/watch/change_stream.h"

#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "client/client.h"
#include "client/events.h"
#include "client/watches/watches.h"
#include "relay/api/watch/change_stream_inner.h"

/* of one client, so that browsers get their turn */
#define EVENTS_A_TURN     512
#define PARTITIONS_A_TURN (4 * PARTITIONS_MAX)
#define FREED_A_TURN      4096
#define LOOK_MS           100
/* A healthy watch's age stays below two seconds and a round trip. */
#define LAG_MS 5000
/* A reader that reconnects finds a namespace's rows still loaded. Feeds of a
 * few users don't linger, because watches are limited. */
#define LINGER_MS 10000
/* A backlog may have the first size while its namespace is within its share of
 * the second, and always the third. */
#define BACKLOG_BYTES       (16u << 20)
#define BACKLOGS_BYTES      (128u << 20)
#define BACKLOG_LEAST_BYTES (256u << 10)
/* So long may readers take to pass the changes that name a forgotten user. */
#define FORGET_MS 2000

#define READER_OF(n) LIST_OWNER(n, struct change_reader, node)

struct change_streams *change_streams_open(const struct uplinks *uplinks,
                                           struct backend *backend)
{
    struct change_streams *all = calloc(1, sizeof *all);
    ASSERT(all != NULL);
    all->uplinks = uplinks;
    all->backend = backend;
    all->tags = CHANGE_READS_MAX;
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
static struct stream_change *put_row(struct change_stream *f,
                                     struct stream_change *c)
{
    if (c->key_n == 0) {
        return NULL;
    }
    const uint64_t key = XXH3_64bits_withSeed(c->frame + c->json_at, c->key_n,
                                              f->all->uplinks->o.seed);
    struct stream_change *old = map_get(&f->rows_by_key, key);
    while (old != NULL && !is_same_row(old, c)) {
        old = map_next(&f->rows_by_key, key, old);
    }
    if (old != NULL) {
        (void)map_take(&f->rows_by_key, key, old);
        old->ended = c->number;
        f->all->counts.rows--;
    }
    if (c->is_row) {
        map_put(&f->rows_by_key, key, c);
        list_append(&f->rows, &c->node);
        f->all->counts.rows++;
    }
    return old;
}

/* Frees a row that was replaced. Accepts NULL. */
static void free_row(struct change_stream *f, struct stream_change *row)
{
    if (row == NULL) {
        return;
    }
    for (struct list_node *n = list_first(&f->readers);
         n != NULL && f->painting_n > 0; n = list_after(&f->readers, n)) {
        if (READER_OF(n)->row == &row->node) {
            READER_OF(n)->row = list_after(&f->rows, &row->node);
        }
    }
    list_remove(&row->node);
    free(row);
}

/* Moves all rows to the trash at once. */
static void discard_rows(struct change_stream *f)
{
    struct list_node *first = list_first(&f->rows);
    struct list_node *trash = &f->all->trash.head;
    if (first != NULL) {
        first->prev = trash->prev;
        trash->prev->next = first;
        trash->prev = f->rows.head.prev;
        trash->prev->next = trash;
        list_init(&f->rows);
    }
    f->all->counts.rows -= f->rows_by_key.n;
    map_fini(&f->rows_by_key);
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

/* Drops the changes up to a number, which no reader needs any more. */
static void drop_until(struct change_stream *f, uint64_t number)
{
    while (f->backlog.dropped < number) {
        const uint64_t next = ++f->backlog.dropped;
        struct stream_change *c = map_get(&f->backlog.by_number, next);
        ASSERT(c != NULL);
        (void)map_take(&f->backlog.by_number, next, c);
        f->backlog.bytes -= counted_bytes_of(c);
        f->all->counts.backlog_bytes -= bytes_of(c);
        resource_resize(&f->backlog.memory, f->backlog.memory.n - bytes_of(c));
        free_row(f, c->replaced);
        c->replaced = NULL;
        if (!c->is_row) {
            free(c);
        }
    }
}

/* Returns the last number that all readers have passed. */
static uint64_t passed_by_all(struct change_stream *f)
{
    uint64_t number = f->backlog.whole;
    for (struct list_node *n = list_first(&f->readers); n != NULL;
         n = list_after(&f->readers, n)) {
        if (READER_OF(n)->phase != READER_WAITS) {
            number = min_u64(number, READER_OF(n)->taken);
        }
    }
    return number;
}

/* Restarts the readers that haven't passed the number. */
static void restart_before(struct change_stream *f, uint64_t number,
                           const char *reason)
{
    for (struct list_node *n = list_first(&f->readers); n != NULL;
         n = list_after(&f->readers, n)) {
        if (READER_OF(n)->phase != READER_WAITS &&
            READER_OF(n)->taken < number) {
            change_reader_restart(READER_OF(n), reason);
        }
    }
}

static bool is_overfull(const struct change_stream *f)
{
    const bool within = resource_allows(&f->all->backlog_shares,
                                        (struct share_owner){f->name, ""}, 0);
    return f->backlog.bytes > (within ? BACKLOG_BYTES : BACKLOG_LEAST_BYTES);
}

/* The slowest readers lose their places, until the backlog fits. */
static void limit_backlog(struct change_stream *f)
{
    while (is_overfull(f) && f->backlog.dropped < f->backlog.whole) {
        for (struct list_node *n = list_first(&f->readers); n != NULL;
             n = list_after(&f->readers, n)) {
            struct change_reader *r = READER_OF(n);
            if (r->phase == READER_WAITS || r->taken > f->backlog.dropped) {
                continue;
            }
            if (!r->query.patient) {
                r->query.after = (struct event_cursor){0};
            }
            change_reader_restart(r, "slow");
            f->all->counts.overruns++;
        }
        drop_until(f, passed_by_all(f));
    }
}

/* A restarted reader finds the user's events erased in the history. */
static void drop_forgotten(struct change_stream *f, uint64_t now_ms)
{
    if (f->forgotten.due > f->backlog.dropped &&
        now_ms >= f->forgotten.due_ms) {
        restart_before(f, f->forgotten.due, "forgotten");
    }
    drop_until(f, passed_by_all(f));
    if (f->forgotten.due <= f->backlog.dropped) {
        f->forgotten.due = f->forgotten.number;
        f->forgotten.due_ms = now_ms + FORGET_MS;
    }
}

/* --- the watch ------------------------------------------------------------ */

static void clear(struct change_stream *f)
{
    restart_before(f, UINT64_MAX, "compacted");
    drop_until(f, f->backlog.last);
    map_fini(&f->backlog.by_number);
    discard_rows(f);
    f->backlog.whole = f->backlog.last;
    f->synced = false;
    f->index = 0;
}

static void fail(struct change_stream *f, enum baton_status status,
                 const char *message)
{
    clear(f);
    f->status = status;
    (void)snprintf(f->message, sizeof f->message, "%s", message);
}

/* The watch also reports other users. Accepts NULL. */
static struct stream_change *if_wanted(const struct change_stream *f,
                                       struct stream_change *c)
{
    if (c != NULL && !change_query_wants(&f->users, c->type, c->user)) {
        free(c);
        return NULL;
    }
    return c;
}

/* Takes a part of the watch's state. Accepts NULL. */
static void load(struct change_stream *f, struct stream_change *c)
{
    if (if_wanted(f, c) == NULL) {
        return;
    }
    const bool is_row = c->is_row;
    free_row(f, put_row(f, c));
    if (!is_row) {
        free(c);
    }
}

static void load_session(struct change_stream *f, const Pb__SessionInfo *row,
                         uint64_t revision)
{
    load(f, change_of_session(row, revision));
    for (size_t i = 0; i < row->n_held; i++) {
        load(f, change_of_held(row, row->held[i]));
    }
    f->all->partitions_n += (uint32_t)row->n_held;
}

static void append(struct change_stream *f, struct stream_change *c)
{
    c->number = ++f->backlog.last;
    c->replaced = put_row(f, c);
    map_put(&f->backlog.by_number, c->number, c);
    f->backlog.bytes += counted_bytes_of(c);
    f->all->counts.backlog_bytes += bytes_of(c);
    resource_hold(&f->all->backlog_shares, (struct share_owner){f->name, ""},
                  f->backlog.memory.n + bytes_of(c), &f->backlog.memory);
    if (c->type == CHANGE_FORGOTTEN) {
        f->forgotten.revision = c->cursor.revision;
        f->forgotten.number = c->number;
    }
}

/* Takes a change, and the vacancies that follow from it. */
static void put_change(struct change_stream *f, struct stream_change *c)
{
    if (f->synced) {
        append(f, c);
    }
    struct stream_change *vacancy = change_vacancy(c, 0);
    while (vacancy != NULL) {
        const uint32_t part = vacancy->cursor.vacancy;
        (f->synced ? append : load)(f, vacancy);
        f->all->partitions_n++;
        vacancy = change_vacancy(c, part);
    }
    if (!f->synced) {
        load(f, c); /* last, because it may free the change */
    }
}

static void take_change(struct change_stream *f, const struct baton_event *e,
                        const Pb__Event *event)
{
    const struct event_cursor cursor = {f->cursor.cluster, e->revision,
                                        f->index, 0};
    struct stream_change *c = if_wanted(f, change_of_event(event, cursor));
    if (c != NULL) {
        put_change(f, c);
    }
    if (!f->synced) {
        return;
    }
    if (event->kind == PB__EVENT_KIND__NAMESPACE_FORGOTTEN) {
        /* The backlog may name users who had neither sessions nor data left. */
        f->forgotten.revision = e->revision;
        f->forgotten.number = f->backlog.last;
    }
    f->index = e->more ? f->index + 1 : 0;
    if (!e->more) {
        f->all->counts.news += f->backlog.whole != f->backlog.last;
        f->cursor.revision = e->revision;
        f->backlog.whole = f->backlog.last;
        limit_backlog(f);
    }
}

static void take_event(struct change_stream *f, const struct baton_event *e)
{
    const void *m = client_polled(f->baton);
    f->all->counts.news += !f->accepted || e->type == BATON_WATCH_SYNCED ||
                           e->type == BATON_WATCH_FAILED;
    f->accepted = true;
    switch ((int)e->type) {
    case BATON_WATCH_SESSION:
        load_session(f, m, e->revision);
        break;
    case BATON_WATCH_SCOPE:
        load(f, change_of_scope(m));
        break;
    case BATON_WATCH_EVENT:
        take_change(f, e, m);
        break;
    case BATON_WATCH_SYNCED:
        f->cursor = (struct event_cursor){client_cluster(f->baton), e->revision,
                                          CHANGE_WHOLE, 0};
        f->forgotten.revision = f->synced ? f->forgotten.revision : e->revision;
        f->synced = true;
        break;
    case BATON_WATCH_RESET:
        clear(f);
        break;
    case BATON_WATCH_FAILED:
        fail(f, e->status, e->message);
        break;
    default:
        break;
    }
}

/* --- streams ----------------------------------------------------------------
 */

static struct change_stream *open_feed(struct change_streams *all,
                                       const char *name,
                                       const struct change_query *query)
{
    const uint32_t at = uplinks_find(all->uplinks, name);
    struct change_stream *f = calloc(1, sizeof *f);
    ASSERT(f != NULL);
    if (all->clients[at] == NULL) {
        all->clients[at] = backend_connect(all->backend, at);
    }
    f->all = all;
    f->baton = all->clients[at];
    f->tag = ++all->tags;
    (void)snprintf(f->name, sizeof f->name, "%s", name);
    if (query->names_n > 0) {
        f->users = *query;
    }
    f->users.types = UINT32_MAX;
    list_init(&f->rows);
    list_init(&f->readers);
    list_append(&all->streams, &f->node);
    map_put(&all->by_tag, f->tag, f);
    all->counts.streams++;
    const struct baton_watch watch = {.tag = f->tag, .namespace_name = name};
    const struct watch_groups users = {
        .names = {(const uint8_t *)query->names, query->names_n}};
    if (f->baton == NULL ||
        ops_watch(f->baton, &watch, users.names.n > 0 ? &users : NULL) !=
            BATON_OK) {
        fail(f, BATON_UNAVAILABLE,
             "this relay can't watch another namespace: try another one");
    }
    return f;
}

static void close_feed(struct change_stream *f)
{
    if (f->status == BATON_OK) {
        (void)baton_unwatch(f->baton, f->tag);
    }
    clear(f);
    (void)map_take(&f->all->by_tag, f->tag, f);
    list_remove(&f->node);
    f->all->counts.streams--;
    resource_release(&f->backlog.memory);
    free(f);
}

static bool serves(const struct change_stream *f, const char *namespace_name,
                   const struct change_query *q)
{
    return f->status == BATON_OK && strcmp(f->name, namespace_name) == 0 &&
           f->users.names_n == q->names_n &&
           memcmp(f->users.names, q->names, q->names_n) == 0;
}

struct change_reader *change_reader_open(struct change_streams *all,
                                         const char *namespace_name,
                                         const struct change_query *query)
{
    struct change_stream *found = NULL;
    for (struct list_node *n = list_first(&all->streams);
         n != NULL && found == NULL; n = list_after(&all->streams, n)) {
        struct change_stream *f = LIST_OWNER(n, struct change_stream, node);
        if (serves(f, namespace_name, query)) {
            found = f;
        }
    }
    found = found != NULL ? found : open_feed(all, namespace_name, query);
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
        struct change_stream *f = map_get(&all->by_tag, e.tag);
        if (e.type == BATON_DONE) {
            change_reader_page(all, &e,
                               (const Pb__ClientMessage *)client_polled(baton));
            all->counts.news++;
        } else if (f != NULL) {
            take_event(f, &e);
        }
    }
}

static void look(struct change_streams *all, uint64_t now_ms)
{
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(&all->streams); n != NULL; n = next) {
        struct change_stream *f = LIST_OWNER(n, struct change_stream, node);
        next = list_after(&all->streams, n);
        drop_forgotten(f, now_ms);
        f->lags = f->status == BATON_OK &&
                  baton_watch_age_ms(f->baton, f->tag) > LAG_MS;
        if (list_first(&f->readers) != NULL) {
            f->used_ms = now_ms;
        } else if (f->status != BATON_OK || f->users.names_n > 0 ||
                   now_ms >= f->used_ms + LINGER_MS) {
            close_feed(f);
        }
    }
    all->look_ms = now_ms + LOOK_MS;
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
    if (all->counts.streams > 0 && now_ms >= all->look_ms) {
        look(all, now_ms);
    }
    empty_trash(all);
    return list_first(&all->trash) != NULL ? now_ms
           : all->counts.streams > 0       ? all->look_ms
                                           : UINT64_MAX;
}
