/* Makes writes and messages, and sends them until the cluster decides. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/calls/calls.h"
#include "sim/shared/shared_oracle.h"
#include "sim/shared/sharer.h"

#define SMALL_BYTES 1200u /* a little beyond the small limits */

static uint32_t pick_key(struct sharer *s, uint32_t from, uint32_t end)
{
    return from + (uint32_t)sim_below(&s->random, end - from);
}

static uint32_t pick_bytes(struct sim_client *c)
{
    struct sim_random *r = &c->sharer->random;
    const uint64_t dice = sim_below(r, 1000);
    /* A short queue has no room for the largest values. */
    if (dice < 3 && c->world->options.client_queue_bytes > 1u << 20) {
        return dice == 0 ? BATON_VALUE_BYTES_MAX
                         : (uint32_t)sim_below(r, BATON_VALUE_BYTES_MAX);
    }
    return dice < 20 ? 0 : (uint32_t)sim_magnitude(r, 8, SMALL_BYTES);
}

/* The caller frees it. */
static uint8_t *bytes_of(struct shared_value value)
{
    uint8_t *data = malloc(value.n + 1);
    ASSERT(data != NULL);
    shared_value_fill(value.number, data, value.n);
    return data;
}

void sharer_queue(struct sharer *s, const struct sharer_write *w)
{
    if (s->outbox_n < SHARER_OUTBOX_MAX) {
        s->outbox[s->outbox_n++] = *w;
    }
}

static uint64_t writer_of(const struct sim_client *c)
{
    return c->number + 1;
}

/* Returns the sharer that sends a write: its own, or in half of the cases any.
 * Another one is like a relay, and may hold the write for seconds. */
static struct sharer *pick_sender(struct sim_client *c)
{
    const struct sim_world *w = c->world;
    const uint64_t other = sim_below(&c->sharer->random, 2ull * w->clients_n);
    return other < w->clients_n ? w->clients[other]->sharer : c->sharer;
}

/* Completes the write, which has its value's number and size. */
static void make(struct sim_client *c, struct sharer_write *w)
{
    struct sharer *s = c->sharer;
    uint8_t *data = bytes_of(w->value);
    w->value = shared_value_of(data, w->value.n);
    free(data);
    w->write_id = sim_chance(&s->random, 50) ? 0 : sim_random(&s->random) | 1;
    if (w->key == SHARED_MESSAGE && w->write_id % 3 == 1) {
        w->write_id = SHARER_REUSED_ID;
    }
    if (w->key != SHARED_MESSAGE) {
        (void)snprintf(w->writer, sizeof w->writer, "c%u", c->number);
    }
    if (w->key != SHARED_COUNTER && sim_chance(&s->random, 300)) {
        w->order.writer = writer_of(c);
        w->order.sequence = ++s->sequence;
        w->order.since = s->revision;
    }
    shared_oracle_made(c->world->shared, w);
    sharer_queue(w->order.writer != 0 ? pick_sender(c) : s, w);
}

void sharer_count(struct sim_client *c, uint32_t group, uint64_t revision,
                  uint64_t count)
{
    make(c, &(struct sharer_write){.group = group,
                                   .key = SHARED_COUNTER,
                                   .value = {.number = count + 1, .n = 8},
                                   .base = revision,
                                   .conditional = true,
                                   .expected = revision});
    sharer_send(c);
}

/* Returns the epoch under which a tab leads the group, or last led it. The
 * program doesn't check its right to lead: the cluster must refuse it. */
static uint64_t pick_epoch(struct sim_client *c, uint32_t group)
{
    struct sharer_reader *r = &c->sharer->readers[group];
    for (uint32_t i = 0; i < c->places_n; i++) {
        const struct sim_tab *tab = &c->tabs[i];
        if (tab->used && tab->group == shared_group_number(group)) {
            r->epoch = max_u64(r->epoch, tab->beliefs[1].epoch);
        }
    }
    return sim_chance(&c->sharer->random, 800) ? r->epoch : 0;
}

void sharer_write_any(struct sim_client *c, uint32_t group)
{
    struct sharer *s = c->sharer;
    const struct sharer_reader *r = &s->readers[group];
    struct sharer_write w = {.group = group, .key = SHARED_MESSAGE};
    const uint64_t dice = sim_below(&s->random, 100);
    w.value.number = sim_random(&s->random);
    w.value.n = pick_bytes(c);
    if (dice < 30) {
        make(c, &w);
        return;
    }
    if (dice < 50) {
        w.key = pick_key(s, SHARED_LEADERS, SHARED_BRIEF);
        w.epoch = pick_epoch(c, group);
        w.leader_only = w.epoch != 0 && sim_chance(&s->random, 600);
    } else if (dice < 65) {
        w.key = pick_key(s, SHARED_BRIEF, SHARED_PREFS);
    } else {
        w.key = pick_key(s, SHARED_PREFS, SHARED_KEYS_N);
    }
    if (sim_chance(&s->random, dice >= 50 && dice < 65 ? 900 : 100)) {
        w.ttl_ms = sim_magnitude(&s->random, 1, 20000);
    }
    w.base = max_u64(r->copy.keys[w.key], r->mine[w.key]);
    w.conditional = sim_chance(&s->random, 200);
    w.expected = w.conditional ? r->copy.keys[w.key] : 0;
    w.erase = sim_chance(&s->random, 200);
    if (w.erase) {
        w.value.n = 0;
        w.ttl_ms = 0;
        w.leader_only = false;
    }
    make(c, &w);
}

static enum baton_status transmit(struct baton *b, uint64_t tag,
                                  const struct sharer_write *w,
                                  const uint8_t *data)
{
    const struct baton_call call = {.tag = tag};
    Pb__WriteOrder order = PB__WRITE_ORDER__INIT;
    order.writer = w->order.writer;
    order.sequence = w->order.sequence;
    order.since = w->order.since;
    const struct ops_ordered numbered = {.call = &call, .order = &order};
    if (w->key == SHARED_MESSAGE) {
        const struct baton_post post = {.scope = sharer_scope(w->group),
                                        .payload = data,
                                        .payload_n = w->value.n,
                                        .write_id = w->write_id};
        return order.writer != 0 ? ops_post(b, numbered, &post, NULL)
                                 : baton_message_post(b, &call, &post, NULL);
    }
    const struct baton_write put = {.scope = sharer_scope(w->group),
                                    .key = shared_key_name(w->key),
                                    .value = data,
                                    .value_n = w->value.n,
                                    .conditional = w->conditional,
                                    .expected = w->expected,
                                    .ttl_ms = w->ttl_ms,
                                    .epoch = w->epoch,
                                    .leader_only = w->leader_only,
                                    .writer = w->writer,
                                    .base = w->base,
                                    .write_id = w->write_id};
    if (order.writer != 0) {
        return (w->erase ? ops_delete : ops_set)(b, numbered, &put, NULL);
    }
    return w->erase ? baton_key_delete(b, &call, &put, NULL)
                    : baton_key_set(b, &call, &put, NULL);
}

void sharer_send(struct sim_client *c)
{
    struct sharer *s = c->sharer;
    while (s->outbox_n > 0 && c->world->now_us >= s->offline_us) {
        struct sharer_call *call =
            sharer_call(c, SHARER_WRITE, s->outbox[0].group);
        if (call == NULL) {
            return;
        }
        call->write = s->outbox[0];
        memmove(s->outbox, s->outbox + 1, --s->outbox_n * sizeof *s->outbox);
        uint8_t *data = bytes_of(call->write.value);
        const enum baton_status status =
            transmit(c->baton, call->tag, &call->write, data);
        ASSERT(status == BATON_OK);
        free(data);
    }
}

void sharer_wrote(struct sim_client *c, const struct sharer_call *call,
                  const struct baton_reply *reply)
{
    struct sharer *s = c->sharer;
    const struct sharer_write *w = &call->write;
    const bool decided = shared_oracle_wrote(c, call, reply);
    if (reply->status == BATON_OK && w->key != SHARED_MESSAGE) {
        uint64_t *mine = &s->readers[w->group].mine[w->key];
        *mine = max_u64(*mine, reply->id);
    }
    s->revision = max_u64(s->revision, decided ? reply->revision : 0);
    /* Only the writer knows that it still waits for a late write. */
    if (reply->reason == REASON_WRITE_LATE && w->order.writer == writer_of(c) &&
        w->order.sequence == s->sequence) {
        struct sharer_write again = *w;
        again.order.since = reply->revision;
        sharer_queue(s, &again);
        return;
    }
    /* A page that misses its relay's answer repeats even a decided write,
     * through any relay. */
    if ((w->write_id != 0 || w->order.writer != 0) &&
        (!decided || sim_chance(&s->random, 100))) {
        sharer_queue(pick_sender(c), w);
    }
}
