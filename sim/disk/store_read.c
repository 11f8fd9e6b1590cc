#include "sim/disk/store_read.h"

#include <stdlib.h>
#include <string.h>

void news_free(struct store_news *n)
{
    if (n == NULL) {
        return;
    }
    for (uint32_t i = 0; i < n->event.records_n; i++) {
        sim_drop(&n->records[i].key);
        sim_drop(&n->records[i].value);
        sim_drop(&n->records[i].entry.data);
    }
    sim_drop(&n->event.checkpoint.config);
    free(n->records);
    free(n);
}

static void add_record(struct store_news *n, const struct sim_item *item,
                       bool entry)
{
    uint32_t i = n->event.records_n++;
    if ((i & (i - 1)) == 0) { /* full: its size is a power of two */
        n->records =
            realloc(n->records, max_u64(2ull * i, 1) * sizeof n->records[0]);
        ASSERT(n->records != NULL);
    }
    n->event.records = n->records;
    n->records[i] = (struct store_record){.index = item->index};
    if (entry) {
        n->records[i].entry = (struct store_entry){
            .index = item->index,
            .term = item->term,
            .kind = item->kind,
            .time_ms = item->time_ms,
            .chain = item->chain,
            .data = sim_copy(item->value),
        };
        return;
    }
    n->records[i].key = sim_copy(item->key);
    n->records[i].value = sim_copy(item->value);
}

/* Adds records from items[at] on, up to the read's limits. True: reached the
 * end. */
static bool add_records(struct store_news *n, const struct sim_items *items,
                        uint32_t at, const struct store_read *r, bool entry)
{
    uint64_t spent = 0;
    for (; at < items->n; at++) {
        const struct sim_item *item = &items->at[at];
        uint64_t cost = item->key.n + item->value.n + 32;
        if (r->to != 0 && item->index > r->to) {
            return false;
        }
        if (n->event.records_n > 0 && spent + cost > r->bytes_max) {
            return false;
        }
        spent += cost;
        add_record(n, item, entry);
    }
    return true;
}

static void serve_log(const struct sim_disk *d, const struct store_read *r,
                      struct store_news *n)
{
    if (r->from <= d->base.index) {
        n->event.gone = true;
        return;
    }
    uint32_t at = (uint32_t)(r->from - d->base.index - 1);
    n->event.chain_before =
        at == 0 || at > d->log.n ? d->base_chain : d->log.at[at - 1].chain;
    n->event.end = add_records(n, &d->log, at, r, true);
}

static void serve_events(const struct sim_disk *d, const struct store_read *r,
                         struct store_news *n)
{
    uint32_t at = 0;
    if (r->from < d->events_base) {
        n->event.gone = true;
        return;
    }
    while (at < d->events.n && d->events.at[at].index < r->from) {
        at++;
    }
    bool all = add_records(n, &d->events, at, r, false);
    at += n->event.records_n;
    n->event.end = all || d->events.at[at].index > r->to;
}

static void serve_timeline(const struct sim_disk *d, const struct store_read *r,
                           struct store_news *n)
{
    uint64_t spent = 0;
    for (uint32_t at = sim_items_from(&d->timeline, r->range.next);
         at < d->timeline.n; at++) {
        const struct sim_item *item = &d->timeline.at[at];
        if (timeline_range_seek(&r->range, item->index) != item->index) {
            continue;
        }
        spent += item->value.n + 32;
        if (n->event.records_n > 0 && spent > r->bytes_max) {
            return;
        }
        add_record(n, item, false);
    }
    n->event.end = true;
}

static void serve_rows(const struct sim_disk *d, const struct store_read *r,
                       struct store_news *n)
{
    const struct sim_items *rows = sim_disk_rows(d, r->from);
    if (rows == NULL) {
        n->event.gone = true;
        return;
    }
    struct store_read whole = *r;
    whole.to = 0;
    uint32_t at = sim_items_find(rows, r->key);
    if (at < rows->n && r->key.n > 0 && rows->at[at].key.n == r->key.n &&
        memcmp(rows->at[at].key.data, r->key.data, r->key.n) == 0) {
        at++;
    }
    n->event.end = add_records(n, rows, at, &whole, false);
    n->event.checkpoint.pos.index = r->from;
}

static void serve_incoming(const struct sim_disk *d, struct store_news *n)
{
    struct sim_item last = {.index = d->incoming_checkpoint.pos.index};
    n->event.end = true;
    if (!d->incoming) {
        return;
    }
    if (d->incoming_rows.n > 0) {
        last.key = d->incoming_rows.at[d->incoming_rows.n - 1].key;
    }
    add_record(n, &last, false);
    n->event.checkpoint = d->incoming_checkpoint;
    n->event.checkpoint.config = sim_copy(d->incoming_checkpoint.config);
}

void read_answer(const struct sim_disk *d, const struct store_read *r,
                 struct store_news *n)
{
    n->event.type = STORE_READ;
    n->event.tag = r->tag;
    switch (r->type) {
    case SIM_READ_LOG:
        serve_log(d, r, n);
        break;
    case SIM_READ_EVENTS:
        serve_events(d, r, n);
        break;
    case SIM_READ_TIMELINE:
        serve_timeline(d, r, n);
        break;
    case SIM_READ_ROWS:
        serve_rows(d, r, n);
        break;
    case SIM_READ_INCOMING:
        serve_incoming(d, n);
        break;
    }
}
