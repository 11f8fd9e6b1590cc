#include "sim/disk/store.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "sim/disk/disk.h"
#include "sim/disk/store_read.h"

#define QUEUE_BYTES_MAX ((uint64_t)64 << 20)

struct batch {
    uint64_t number;
    struct disk_op *ops;
    uint32_t n;
    uint32_t capacity;
    uint64_t bytes;
    struct batch *next;
};

struct store {
    struct sim_disk *disk;
    struct batch *open;
    struct batch *waiting;    /* oldest first */
    struct batch *spare;      /* an empty one to reuse */
    struct store_read *reads; /* oldest first */
    uint64_t read_after;      /* batch that the last read waits for */
    struct store_news *news;  /* oldest first */
    struct store_news *shown; /* shown by the last store_next() */
    uint64_t stored;
    uint64_t commits;
    uint64_t queue_bytes;
    bool walking;
    bool lags;
    uint64_t read_bytes_max;    /* 0: unlimited */
    enum store_failure failure; /* of the next write */
    char error[256];
    bool failed;
    bool failed_late; /* all data was written anyway */
    uint32_t begun;   /* batches of the current transaction */
    struct sim_store_hooks hooks;
};

bool sim_store_covers(const char *counter)
{
    /* this store has no pages, no journal and no keys */
    return strcmp(counter, "torn_meta") != 0 &&
           strcmp(counter, "map_full") != 0 &&
           strncmp(counter, "journals_", 9) != 0 &&
           strncmp(counter, "data_keys_", 10) != 0;
}

/* --- batches -------------------------------------------------------------- */

static struct batch *batch_new(struct store *s, uint64_t number)
{
    struct batch *b = s->spare;
    if (b == NULL) {
        b = sim_alloc(sizeof *b);
    } else {
        s->spare = b->next;
        *b = (struct batch){.ops = b->ops, .capacity = b->capacity};
    }
    b->number = number;
    return b;
}

/* Clears the batch for reuse. */
static void batch_done(struct store *s, struct batch *b)
{
    for (uint32_t i = 0; i < b->n; i++) {
        sim_drop(&b->ops[i].item.key);
        sim_drop(&b->ops[i].item.value);
        sim_drop(&b->ops[i].checkpoint.config);
    }
    b->next = s->spare;
    s->spare = b;
}

static struct disk_op *add(struct store *s, enum sim_op_type type,
                           struct bytes key, struct bytes value)
{
    struct batch *b = s->open;
    if (b->n == b->capacity) {
        b->capacity = b->capacity == 0 ? 16 : b->capacity * 2;
        b->ops = realloc(b->ops, b->capacity * sizeof b->ops[0]);
        ASSERT(b->ops != NULL);
    }
    struct disk_op *op = &b->ops[b->n++];
    *op = (struct disk_op){
        .type = type, .item = {.key = sim_copy(key), .value = sim_copy(value)}};
    b->bytes += key.n + value.n + 64;
    return op;
}

static const struct bytes none = {NULL, 0};

void store_put_hard_state(struct store *s, raft_term term, raft_id vote)
{
    struct disk_op *op = add(s, SIM_HARD_STATE, none, none);
    op->item.term = term;
    op->vote = vote;
}

void store_put_promise(struct store *s, uint64_t promise_ms)
{
    add(s, SIM_PROMISE, none, none)->item.time_ms = promise_ms;
}

void store_truncate(struct store *s, raft_index from)
{
    ASSERT(from > 0);
    if (s->hooks.truncate != NULL) {
        s->hooks.truncate(s->hooks.arg, from);
    }
    add(s, SIM_TRUNCATE, none, none)->item.index = from;
}

void store_append(struct store *s, const struct store_entry *entry)
{
    ASSERT(entry->index > 0);
    ASSERT(entry->term > 0);
    ASSERT(entry->kind >= RAFT_NORMAL && entry->kind <= RAFT_CONFIG);
    if (s->hooks.append != NULL) {
        s->hooks.append(s->hooks.arg, entry);
    }
    struct disk_op *op = add(s, SIM_APPEND, none, entry->data);
    op->item.index = entry->index;
    op->item.term = entry->term;
    op->item.kind = entry->kind;
    op->item.time_ms = entry->time_ms;
    op->item.chain = entry->chain;
}

void store_put_row(struct store *s, struct bytes key, struct bytes value)
{
    ASSERT(key.n > 0);
    (void)add(s, SIM_PUT_ROW, key, value);
}

void store_delete_row(struct store *s, struct bytes key)
{
    ASSERT(key.n > 0);
    (void)add(s, SIM_DELETE_ROW, key, none);
}

static void add_checkpoint(struct store *s, enum sim_op_type type,
                           const struct store_checkpoint *c)
{
    struct disk_op *op = add(s, type, none, none);
    op->checkpoint = *c;
    op->checkpoint.config = sim_copy(c->config);
}

void store_put_checkpoint(struct store *s, const struct store_checkpoint *c)
{
    if (s->hooks.checkpoint != NULL) {
        s->hooks.checkpoint(s->hooks.arg, c);
    }
    add_checkpoint(s, SIM_CHECKPOINT, c);
}

void store_pin_rows(struct store *s, bool pinned)
{
    add(s, SIM_PIN, none, none)->item.index = pinned;
}

void store_put_event(struct store *s, raft_index revision, struct bytes batch)
{
    if (s->hooks.event != NULL) {
        s->hooks.event(s->hooks.arg, revision, batch);
    }
    add(s, SIM_EVENT, none, batch)->item.index = revision;
}

void store_replace_event(struct store *s, raft_index revision,
                         struct bytes batch)
{
    add(s, SIM_REPLACE_EVENT, none, batch)->item.index = revision;
}

void store_put_erasures(struct store *s, struct bytes note)
{
    (void)add(s, SIM_ERASURES, none, note);
}

void store_trim_log(struct store *s, raft_index first)
{
    add(s, SIM_TRIM_LOG, none, none)->item.index = first;
}

void store_trim_events(struct store *s, raft_index first)
{
    add(s, SIM_TRIM_EVENTS, none, none)->item.index = first;
}

void store_put_timeline(struct store *s, uint64_t key, struct bytes value)
{
    add(s, SIM_TIMELINE, none, value)->item.index = key;
}

void store_put_extent(struct store *s, const struct timeline_extent *extent)
{
    (void)add(s, SIM_EXTENT, none,
              (struct bytes){(const uint8_t *)extent, sizeof *extent});
}

void store_incoming_begin(struct store *s, const struct store_checkpoint *c)
{
    add_checkpoint(s, SIM_INCOMING_BEGIN, c);
}

void store_incoming_row(struct store *s, struct bytes key, struct bytes value)
{
    ASSERT(key.n > 0);
    (void)add(s, SIM_INCOMING_ROW, key, value);
}

void store_incoming_install(struct store *s, const struct store_checkpoint *c)
{
    if (s->hooks.install != NULL) {
        s->hooks.install(s->hooks.arg, c);
    }
    add_checkpoint(s, SIM_INCOMING_INSTALL, c);
}

uint64_t store_batch(const struct store *s)
{
    return s->open->number;
}

uint64_t store_commit(struct store *s)
{
    struct batch **at = &s->waiting;
    while (*at != NULL) {
        at = &(*at)->next;
    }
    *at = s->open;
    uint64_t number = s->open->number;
    s->queue_bytes += s->open->bytes;
    s->open = batch_new(s, number + 1);
    if (s->hooks.commit != NULL) {
        s->hooks.commit(s->hooks.arg);
    }
    return number;
}

uint64_t store_open_bytes(const struct store *s)
{
    return s->open->bytes;
}

uint64_t store_room(const struct store *s)
{
    uint64_t used = s->queue_bytes + s->open->bytes;
    return used < QUEUE_BYTES_MAX ? QUEUE_BYTES_MAX - used : 0;
}

bool store_lags(const struct store *s)
{
    return s->lags;
}

void sim_store_set_lags(struct store *s, bool lags)
{
    s->lags = lags;
}

/* --- reads ---------------------------------------------------------------- */

static struct store_news *add_news(struct store *s)
{
    struct store_news **at = &s->news;
    while (*at != NULL) {
        at = &(*at)->next;
    }
    *at = sim_alloc(sizeof **at);
    return *at;
}

static void serve_reads(struct store *s)
{
    while (s->reads != NULL && s->reads->after <= s->stored) {
        struct store_read *r = s->reads;
        s->reads = r->next;
        read_answer(s->disk, r, add_news(s));
        sim_drop(&r->key);
        free(r);
    }
}

/* Queues a read, which must see all operations before it. */
static void add_read(struct store *s, const struct store_read *want)
{
    struct store_read **at = &s->reads;
    while (*at != NULL) {
        at = &(*at)->next;
    }
    struct store_read *r = sim_alloc(sizeof *r);
    *r = *want;
    r->key = sim_copy(want->key);
    if (s->read_bytes_max > 0) {
        /* a few rows, but thousands of events */
        const uint64_t times =
            r->type == SIM_READ_EVENTS || r->type == SIM_READ_TIMELINE ? 64 : 1;
        r->bytes_max = min_u64(r->bytes_max, times * s->read_bytes_max);
    }
    r->after = s->open->n > 0 ? s->open->number : s->open->number - 1;
    s->read_after = r->after;
    *at = r;
    serve_reads(s);
}

bool store_read_waits(const struct store *s)
{
    return s->read_after == s->open->number;
}

void store_read_log(struct store *s, uint64_t tag, raft_index from,
                    raft_index to, uint64_t bytes_max)
{
    add_read(s, &(struct store_read){.type = SIM_READ_LOG,
                                     .tag = tag,
                                     .from = from,
                                     .to = to,
                                     .bytes_max = bytes_max});
}

void store_read_events(struct store *s, uint64_t tag, raft_index from,
                       raft_index to, uint64_t bytes_max)
{
    add_read(s, &(struct store_read){.type = SIM_READ_EVENTS,
                                     .tag = tag,
                                     .from = from,
                                     .to = to,
                                     .bytes_max = bytes_max});
}

void store_read_timeline(struct store *s, uint64_t tag,
                         const struct timeline_range *range, uint64_t bytes_max)
{
    add_read(s, &(struct store_read){.type = SIM_READ_TIMELINE,
                                     .tag = tag,
                                     .range = *range,
                                     .bytes_max = bytes_max});
}

void store_read_rows(struct store *s, uint64_t tag, raft_index index,
                     struct bytes after, uint64_t bytes_max)
{
    add_read(s, &(struct store_read){.type = SIM_READ_ROWS,
                                     .tag = tag,
                                     .from = index,
                                     .key = after,
                                     .bytes_max = bytes_max});
}

void store_read_incoming(struct store *s, uint64_t tag)
{
    add_read(s, &(struct store_read){.type = SIM_READ_INCOMING, .tag = tag});
}

/* --- writing -------------------------------------------------------------- */

void sim_store_observe(struct store *s, const struct sim_store_hooks *hooks)
{
    s->hooks = *hooks;
}

static void carry_out(struct store *s, const struct batch *b)
{
    for (uint32_t i = 0; i < b->n; i++) {
        sim_disk_apply(s->disk, &b->ops[i]);
    }
}

bool sim_store_write(struct store *s)
{
    struct batch *b = s->waiting;
    if (b == NULL || s->failed) {
        return false;
    }
    struct store_news *n = add_news(s);
    n->event.batch = b->number;
    if (s->failure != STORE_FAILURE_NONE) {
        s->failed = true;
        for (; s->failed_late && s->begun > 0; s->begun--, b = b->next) {
            carry_out(s, b);
        }
        n->event.type = STORE_FAILED;
        n->event.failure = s->failure;
        memcpy(n->event.error, s->error, sizeof n->event.error);
        return true;
    }
    n->event.type = STORE_STORED;
    carry_out(s, b);
    s->commits += b->n > 0;
    s->stored = b->number;
    s->queue_bytes -= b->bytes;
    s->waiting = b->next;
    batch_done(s, b);
    serve_reads(s);
    return true;
}

void sim_store_set_read_bytes(struct store *s, uint64_t bytes_max)
{
    s->read_bytes_max = bytes_max;
}

static uint32_t waiting(const struct store *s)
{
    uint32_t n = 0;
    for (const struct batch *b = s->waiting; b != NULL; b = b->next) {
        n++;
    }
    return n;
}

uint32_t sim_store_begin(struct store *s)
{
    s->begun = waiting(s);
    return s->begun;
}

bool sim_store_cut(struct store *s, uint32_t n, enum sim_cut how)
{
    for (; how == SIM_CUT_WHOLE && n > 0; n--) {
        (void)sim_store_write(s);
    }
    return how == SIM_CUT_WHOLE;
}

bool sim_store_has_news(const struct store *s)
{
    return s->news != NULL;
}

void sim_store_fail(struct store *s, enum store_failure failure,
                    const char *error)
{
    s->failure = failure;
    (void)snprintf(s->error, sizeof s->error, "%s", error);
}

/* This store has no separate calls: a transaction is complete or missing. */
void sim_store_fail_in(struct store *s, enum sim_eio in)
{
    s->failed_late = in == SIM_EIO_META;
}

bool sim_store_failed(const struct store *s)
{
    return s->failed;
}

bool store_next(struct store *s, struct store_event *out)
{
    news_free(s->shown);
    s->shown = s->news;
    if (s->shown == NULL) {
        return false;
    }
    s->news = s->shown->next;
    *out = s->shown->event;
    return true;
}

void store_stats(const struct store *s, struct store_stats *out)
{
    *out = (struct store_stats){
        .commits = s->commits,
        .batches_waiting = waiting(s),
        .queue_bytes = s->queue_bytes,
        .timeline_bytes = s->disk->timeline_bytes,
    };
}

bool sim_store_oldest(const struct store *s, const struct disk_op **out_ops,
                      uint32_t *out_n)
{
    if (s->waiting == NULL) {
        return false;
    }
    *out_ops = s->waiting->ops;
    *out_n = s->waiting->n;
    return true;
}

/* --- open and close ------------------------------------------------------- */

struct store *sim_store_open(struct sim_disk *d, uint64_t promise_ms,
                             struct store_boot *out)
{
    struct store *s = sim_alloc(sizeof *s);
    uint64_t chain = 0;
    s->disk = d;
    s->open = batch_new(s, 1);
    d->boot++;
    d->pinned = 0; /* offline.c opens a shallow copy, so nothing is freed */
    d->promise_ms = max_u64(d->promise_ms, promise_ms);
    struct raft_pos tail = sim_disk_tail(d, &chain);
    *out = (struct store_boot){
        .fresh = d->term == 0 && d->vote == 0 && tail.index == 0,
        .incarnation = d->incarnation,
        .boot = d->boot,
        .lineage = d->lineage,
        .term = d->term,
        .vote = d->vote,
        .promise_ms = d->promise_ms,
        .first = d->base.index + 1,
        .last = tail,
        .last_chain = chain,
        .checkpoint = d->checkpoint.pos,
        .checkpoint_chain = d->checkpoint.chain,
        .checkpoint_hash = d->checkpoint.hash,
        .checkpoint_time_ms = d->checkpoint.time_ms,
        .checkpoint_config = d->checkpoint.config,
        .checkpoint_config_index = d->checkpoint.config_index,
        .layered = d->layered,
        .erasures = d->erasures,
        .timeline = d->extent,
    };
    out->events_from = max_u64(d->events_base, 1);
    if (d->events.n > 0) {
        out->events_last = d->events.at[d->events.n - 1].index;
    }
    return s;
}

/* Not random; the numbers only have to differ between disks and their
 * copies. */
bool store_draw(struct store *s, const struct lineage_record *seen,
                struct lineage *out)
{
    struct lineage *l = &s->disk->lineage;
    uint64_t drawn = (l->own ^ s->disk->salt) * 0x9E3779B97F4A7C15u + 1;
    *l = lineage_next(l, seen, drawn);
    *out = *l;
    return true;
}

void sim_store_crash(struct store *s)
{
    if (s == NULL) {
        return;
    }
    while (s->waiting != NULL) {
        struct batch *b = s->waiting;
        s->waiting = b->next;
        batch_done(s, b);
    }
    batch_done(s, s->open);
    while (s->spare != NULL) {
        struct batch *b = s->spare;
        s->spare = b->next;
        free(b->ops);
        free(b);
    }
    while (s->reads != NULL) {
        struct store_read *r = s->reads;
        s->reads = r->next;
        sim_drop(&r->key);
        free(r);
    }
    while (s->news != NULL) {
        struct store_news *n = s->news;
        s->news = n->next;
        news_free(n);
    }
    news_free(s->shown);
    free(s);
}

bool store_boot_entry(struct store *s, raft_index from, struct store_entry *out)
{
    const struct sim_disk *d = s->disk;
    raft_index first = d->base.index + 1;
    from = max_u64(from, first);
    if (from >= first + d->log.n) {
        return false;
    }
    const struct sim_item *item = &d->log.at[from - first];
    *out = (struct store_entry){
        .index = item->index,
        .term = item->term,
        .kind = item->kind,
        .time_ms = item->time_ms,
        .chain = item->chain,
        .data = item->value,
    };
    return true;
}

bool store_rows_next(struct store *s, uint64_t *cursor, struct bytes *out_key,
                     struct bytes *out_value)
{
    const struct sim_disk *d = s->disk;
    ASSERT(*cursor == 0 || s->walking);
    s->walking = *cursor < d->rows.n;
    if (!s->walking) {
        return false;
    }
    *out_key = d->rows.at[*cursor].key;
    *out_value = d->rows.at[*cursor].value;
    (*cursor)++;
    return true;
}

void store_rows_end(struct store *s)
{
    s->walking = false;
}
