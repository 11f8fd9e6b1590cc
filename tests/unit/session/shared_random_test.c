/* shared_random_test.c - random commands about shared data, among those about
 * sessions. A registry that was loaded from rows must answer like one that
 * applied every entry. Readers take small pages while the data changes, and
 * must end with exactly what was written. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <xxhash.h>

#include "session/shared/read.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/session/registry_kit.h"
#include "tests/unit/session/shared_noise.h"

#define STEPS    6000
#define KEYS_MAX 8

/* A group's keys by the hash of their names. Revision 0: absent. */
struct keys {
    struct key {
        uint64_t name;
        uint64_t revision;
        uint64_t value;
    } at[KEYS_MAX];
};

struct reader {
    const char *path;
    struct keys written; /* from commands and events */
    uint64_t posted[STEPS];
    uint32_t posted_n;
    struct keys read; /* from pages */
    uint64_t since;
    uint64_t cursor;
};

struct run {
    struct kit a;
    struct kit b; /* was loaded from rows */
    struct kit_rows rows;
    struct noise noise;
    struct reader readers[3];
    uint32_t reasons[REASON_END];
    uint32_t events[EVENT_STATE_DISCARDED + 1];
    uint32_t prunes;
    uint32_t gaps;
    uint32_t pages;
};

static uint64_t hash_of(struct bytes b)
{
    return XXH3_64bits(b.n == 0 ? (const void *)"" : b.data, b.n);
}

static struct key *key_in(struct keys *keys, struct bytes name)
{
    size_t i = 0;
    while (keys->at[i].name != 0 && keys->at[i].name != hash_of(name)) {
        i++;
        assert_true(i < KEYS_MAX);
    }
    keys->at[i].name = hash_of(name);
    return &keys->at[i];
}

static void note_event(struct reader *reader, const struct event *e,
                       const Pb__Command *c, uint64_t index)
{
    struct kit_path p;
    kit_path(&p, reader->path);
    if (hash_of(e->namespace_name) != hash_of(codec_text(p.path.namespace_)) ||
        hash_of(e->group) != hash_of(codec_text(p.path.group))) {
        return;
    }
    if (e->kind == EVENT_KEY_SET) {
        struct key *key = key_in(&reader->written, e->text);
        key->revision = index;
        if (c->op_case == PB__COMMAND__OP_PUT_KEY) {
            key->value = hash_of(codec_bytes(c->put_key->value));
        }
    } else if (e->kind == EVENT_KEY_DELETED && e->text.n > 0) {
        key_in(&reader->written, e->text)->revision = 0;
    } else if (e->kind == EVENT_KEY_DELETED ||
               e->kind == EVENT_GROUP_FORGOTTEN) {
        memset(&reader->written, 0, sizeof reader->written);
    } else if (e->kind == EVENT_MESSAGE_KEPT) {
        reader->posted[reader->posted_n++] = index;
    }
}

static void apply_both(struct run *run, const Pb__Command *c)
{
    run->b.time_ms = run->a.time_ms;
    run->reasons[kit_apply(&run->a, c)->reason]++;
    (void)kit_apply(&run->b, c);
    assert_true(kit_same_out(run->a.out, run->b.out));
    noise_note(&run->noise, run->a.out);
    for (uint32_t i = 0; i < run->a.out->events_n; i++) {
        const struct event *e = &run->a.out->events[i];
        run->events[e->kind]++;
        for (size_t k = 0; k < countof(run->readers); k++) {
            note_event(&run->readers[k], e, c, run->a.index);
        }
    }
}

/* Each command that is due must have an effect. */
static void apply_due(struct run *run)
{
    static uint8_t memory[2][1 << 16];
    static uint8_t bytes[2048];
    struct arena arena;
    Pb__Command due;
    for (int i = 0; registry_due_ms(run->a.r) <= run->a.time_ms; i++) {
        assert_true(i < 1000);
        arena_init(&arena, memory[0], sizeof memory[0]);
        assert_int_equal(registry_due(run->a.r, run->a.time_ms,
                                      DUE_SESSIONS_MAX,
                                      (struct due_space){&due, 1, &arena}),
                         1);
        due.proposer_term = run->a.term;
        const size_t n = codec_encode(&due.base, bytes, sizeof bytes);
        arena_init(&arena, memory[1], sizeof memory[1]);
        apply_both(run, codec_decode_command((struct bytes){bytes, n}, &arena));
        if (due.op_case == PB__COMMAND__OP_EXPIRE_SHARED) {
            assert_int_equal(run->a.out->reply.status, BATON_OK);
        }
    }
}

/* The page has the messages that were posted in its range, in order. It says
 * `gap` exactly if one after its start is gone. */
static void check_messages(const struct reader *reader,
                           const Pb__SharedResult *page)
{
    const uint64_t after = max_u64(reader->since, reader->cursor);
    size_t n = 0;
    bool missed = false;
    for (uint32_t i = 0; i < reader->posted_n; i++) {
        const uint64_t revision = reader->posted[i];
        if (revision > after && revision <= page->dropped) {
            missed = true;
        } else if (revision > after &&
                   (page->next == 0 || revision <= page->next)) {
            assert_true(n < page->n_messages);
            assert_int_equal(page->messages[n++]->revision, revision);
        }
    }
    assert_int_equal(n, page->n_messages);
    assert_int_equal(page->gap, missed);
}

static void take_keys(struct reader *reader, const Pb__SharedResult *page)
{
    for (size_t i = 0; i < page->n_keys; i++) {
        const Pb__KeyVersion *v = page->keys[i];
        struct key *key = key_in(&reader->read, codec_text(v->key));
        key->revision = v->deleted ? 0 : v->revision;
        key->value = hash_of(codec_bytes(v->value));
    }
    for (size_t i = 0; page->prune && i < KEYS_MAX; i++) {
        bool live = false;
        for (size_t k = 0; k < page->n_live; k++) {
            live = live || page->live[k] == reader->read.at[i].revision;
        }
        reader->read.at[i].revision *= live;
    }
}

static uint64_t sum_of(const struct keys *keys)
{
    uint64_t sum = 0;
    for (const struct key *key = keys->at; key < keys->at + KEYS_MAX; key++) {
        sum += key->revision == 0 ? 0 : XXH3_64bits(key, sizeof *key);
    }
    return sum;
}

/* The registry writes a holder's state by itself, and removes a left one
 * without an event. So a fresh read tells what the reader must have. */
static void note_progress(const struct run *run, struct reader *reader,
                          Pb__Path *group, struct arena *arena)
{
    Pb__GetShared ask = PB__GET_SHARED__INIT;
    Pb__SharedResult page;
    uint32_t reason = REASON_NONE;
    ask.group = group;
    ask.keys = true;
    ask.key = ".baton/saved/";
    assert_int_equal(
        registry_shared(run->a.r, &ask, run->a.time_ms, arena, &page, &reason),
        BATON_OK);
    struct key *key = key_in(&reader->written, codec_text(ask.key));
    if (page.n_keys == 0) {
        key->revision = 0;
    } else {
        key->value = hash_of(codec_bytes(page.keys[0]->value));
    }
}

/* Each page may come from another replica. */
static void read_page(struct run *run, struct reader *reader)
{
    static uint8_t memory[SHARED_PAGE_ARENA_BYTES];
    const struct kit *k = noise_one_in(&run->noise, 2) ? &run->a : &run->b;
    struct arena arena;
    struct kit_path p;
    Pb__GetShared ask = PB__GET_SHARED__INIT;
    Pb__SharedResult page;
    uint32_t reason = REASON_NONE;
    arena_init(&arena, memory, sizeof memory);
    kit_path(&p, reader->path);
    ask.group = &p.path;
    ask.keys = ask.messages = true;
    ask.since = reader->since;
    ask.cursor = reader->cursor;
    ask.limit_bytes = noise_below(&run->noise, 1200);
    if (registry_shared(k->r, &ask, run->a.time_ms, &arena, &page, &reason) !=
        BATON_OK) {
        assert_int_equal(reason, REASON_EXPIRING);
        assert_true(registry_due_ms(k->r) <= run->a.time_ms);
        return;
    }
    check_messages(reader, &page);
    take_keys(reader, &page);
    run->prunes += page.prune != 0;
    run->gaps += page.gap != 0;
    run->pages += page.next != 0;
    reader->cursor = page.next;
    if (page.next == 0) {
        reader->since = page.revision;
        note_progress(run, reader, &p.path, &arena);
        assert_int_equal(sum_of(&reader->read), sum_of(&reader->written));
    }
}

static void restore(struct run *run)
{
    kit_checkpoint(&run->a, &run->rows);
    if (run->b.r != NULL) {
        static uint8_t memory[ROW_BYTES_MAX];
        struct arena arena;
        struct row_change change;
        do {
            arena_init(&arena, memory, sizeof memory);
        } while (registry_rows_next(run->b.r, &arena, &change));
        assert_int_equal(registry_hash(run->a.r), registry_hash(run->b.r));
        kit_fini(&run->b);
    }
    kit_restore(&run->a, &run->rows, &run->b);
}

static void step(struct run *run)
{
    static struct message message;
    struct noise *noise = &run->noise;
    if (noise_one_in(noise, 12)) {
        run->a.time_ms +=
            noise_below(noise, noise_one_in(noise, 9) ? 9000 : 700);
    }
    if (noise_one_in(noise, 6)) {
        apply_due(run);
    }
    if (noise_one_in(noise, 4)) {
        noise_command(noise, &message);
        apply_both(run, &message.command);
    } else {
        apply_both(run, shared_noise_command(noise));
    }
    if (noise_one_in(noise, 5)) {
        read_page(run,
                  &run->readers[noise_below(noise, countof(run->readers))]);
    }
    if (noise_one_in(noise, 100)) {
        restore(run);
    }
}

static void check_coverage(const struct run *run)
{
    static const enum baton_reason refusals[] = {REASON_KEY,
                                                 REASON_ERASE,
                                                 REASON_GROUP_ONLY,
                                                 REASON_VALUE_BYTES,
                                                 REASON_KEYS_GROUP,
                                                 REASON_SHARED_GROUP,
                                                 REASON_SHARED_CLUSTER,
                                                 REASON_KEY_REVISION,
                                                 REASON_EPOCH_CURRENT,
                                                 REASON_NOT_DUE};
    for (size_t i = 0; i < countof(refusals); i++) {
        assert_true(run->reasons[refusals[i]] > 0);
    }
    for (int kind = EVENT_KEY_SET; kind <= EVENT_GROUP_FORGOTTEN; kind++) {
        assert_true(run->events[kind] > 10);
    }
    assert_true(run->prunes > 10 && run->gaps > 10 && run->pages > 10);
}

static void random_run(uint64_t seed)
{
    static struct run run;
    memset(&run, 0, sizeof run);
    run.readers[0].path = "acme/alice";
    run.readers[1].path = "acme/backend";
    run.readers[2].path = "umbrella/alice";
    kit_init(&run.a);
    run.noise = (struct noise){.seed = seed, .r = run.a.r, .term = run.a.term};
    (void)kit_apply(&run.a, NULL);
    restore(&run);
    for (uint32_t i = 0; i < STEPS; i++) {
        step(&run);
    }
    restore(&run);
    kit_fini(&run.a);
    kit_fini(&run.b);
    kit_rows_fini(&run.rows);
    check_coverage(&run);
}

static void test_random(void **state)
{
    (void)state;
    const char *seed = getenv("SEED");
    if (seed != NULL) {
        random_run(strtoull(seed, NULL, 10));
        return;
    }
    random_run(1);
    random_run(2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
