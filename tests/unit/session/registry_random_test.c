/* registry_random_test.c - applies random commands, valid and invalid, with
 * many leases and groups. All invariants are checked after each one. A second
 * registry, loaded from rows, must give the same replies, events and hash from
 * then on (S17, S20). A retry must get the same reply (S13). */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "session/views.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/session/registry_kit.h"
#include "tests/unit/session/registry_noise.h"

#define STEPS       10000
#define RESTORE_MAX 97 /* maximum number of steps between two restores */
#define HISTORY     64

/* A command as it was logged, and its reply. */
struct sent {
    uint8_t bytes[2048];
    size_t n;
    struct reply reply;
    uint64_t lease;
    uint64_t sequence;
    bool acknowledged; /* the client doesn't need the reply any more */
};

struct run {
    struct kit a; /* applies all entries */
    struct kit b; /* was loaded from rows some time ago */
    struct kit_rows rows;
    struct noise noise;
    struct sent sent[HISTORY];
    uint32_t sent_n;
    uint32_t ops[128]; /* number of successful commands, by operation */
    uint32_t duplicates;
    uint32_t restores;
    uint32_t events_most;
    uint32_t role_events;
    struct event role; /* the last of those; its names are invalid */
};

static bool lease_exists(const struct run *run, uint64_t id)
{
    struct lease_view view;
    return registry_lease(run->a.r, id, &view) == BATON_OK;
}

/* Each command that reaches a live lease acknowledges the replies before its
 * first_outstanding. */
static void note_acknowledged(struct run *run, const Pb__Command *c)
{
    const struct registry_out *out = run->a.out;
    const uint32_t reason = out->reply.reason;
    if (c->op_case == PB__COMMAND__OP_OPEN_LEASE || out->duplicate ||
        c->sequence == 0 || c->first_outstanding > c->sequence ||
        reason == REASON_NO_LEASE || reason == REASON_LEASE_ENDED ||
        reason == REASON_OP) {
        return;
    }
    for (size_t i = 0; i < countof(run->sent); i++) {
        struct sent *sent = &run->sent[i];
        if (sent->lease == c->lease && sent->sequence < c->first_outstanding) {
            sent->acknowledged = true;
        }
    }
}

/* The state of the role in "acme" is what its last event said. */
static void check_role(struct run *run)
{
    for (uint32_t i = 0; i < run->a.out->events_n; i++) {
        const struct event *e = &run->a.out->events[i];
        if (e->kind == EVENT_ROLE_CHANGED &&
            bytes_same(e->namespace_name, codec_text("acme"))) {
            run->role = *e;
            run->role_events++;
        }
    }
    struct kit_path room;
    struct contender_walk walk = {0};
    struct session_view view;
    uint64_t holder = 0;
    kit_path(&room, "acme/" NOISE_ROOM);
    while (registry_contender(run->b.r, &room.path, &walk, &view)) {
        if (session_view_holds_role(&view)) {
            assert_int_equal(view.device_epoch, run->role.epoch);
            holder = view.id;
        }
    }
    assert_int_equal(holder, run->role.session);
}

/* --- steps ---------------------------------------------------------------- */
static void apply_both(struct run *run, const Pb__Command *c)
{
    (void)kit_apply(&run->a, c);
    run->b.time_ms = run->a.time_ms;
    run->b.term = run->a.term;
    (void)kit_apply(&run->b, c);
    assert_true(kit_same_out(run->a.out, run->b.out));
    note_acknowledged(run, c);
    if (run->noise.roles) {
        check_role(run);
    }
    const struct registry_out *out = run->a.out;
    if (out->events_n > run->events_most) {
        run->events_most = out->events_n;
    }
    if (out->reply.status == BATON_OK && !out->duplicate) {
        run->ops[c->op_case]++;
    }
}

/* Applies most of the due commands. Some are lost and some are applied
 * twice. */
static void apply_due(struct run *run)
{
    static uint8_t memory[1 << 20];
    static Pb__Command commands[DUE_MAX];
    static uint8_t bytes[DUE_MAX][1024];
    size_t sizes[DUE_MAX];
    struct arena arena;
    arena_init(&arena, memory, sizeof memory);
    uint32_t max = 1 + noise_below(&run->noise, DUE_MAX);
    uint32_t n = registry_due(run->a.r, run->a.time_ms, DUE_SESSIONS_MAX,
                              (struct due_space){commands, max, &arena});
    assert_true(n <= max);
    for (uint32_t i = 0; i < n; i++) {
        commands[i].proposer_term = run->a.term;
        sizes[i] = codec_encode(&commands[i].base, bytes[i], sizeof bytes[i]);
        assert_true(sizes[i] > 0);
    }
    for (uint32_t i = 0; i < n; i++) {
        for (uint32_t times = noise_one_in(&run->noise, 20)
                                  ? 2
                                  : !noise_one_in(&run->noise, 20);
             times > 0; times--) {
            arena_init(&arena, memory, sizeof memory);
            Pb__Command *c = codec_decode_command(
                (struct bytes){bytes[i], sizes[i]}, &arena);
            assert_non_null(c);
            apply_both(run, c);
        }
    }
}

static void restore(struct run *run)
{
    kit_checkpoint(&run->a, &run->rows);
    if (run->b.r != NULL) {
        /* The second registry must write the same rows since it was loaded. */
        struct kit_rows other = {.rows = NULL};
        struct arena arena;
        static uint8_t memory[ROW_BYTES_MAX];
        struct row_change change;
        arena_init(&arena, memory, sizeof memory);
        while (registry_rows_next(run->b.r, &arena, &change)) {
            arena_reset(&arena);
        }
        kit_rows_fini(&other);
        assert_true(registry_hash(run->a.r) == registry_hash(run->b.r));
        registry_check(run->b.r);
        kit_fini(&run->b);
    }
    kit_restore(&run->a, &run->rows, &run->b);
    run->restores++;
}

/* Repeats an earlier command. It must get the same reply while the lease exists
 * and the client hasn't acknowledged that reply. */
static void retry(struct run *run)
{
    static uint8_t memory[1 << 16];
    if (run->sent_n == 0) {
        return;
    }
    uint32_t kept = run->sent_n < HISTORY ? run->sent_n : HISTORY;
    const struct sent *sent = &run->sent[noise_below(&run->noise, kept)];
    struct arena arena;
    arena_init(&arena, memory, sizeof memory);
    Pb__Command *c =
        codec_decode_command((struct bytes){sent->bytes, sent->n}, &arena);
    assert_non_null(c);
    const bool gone = !lease_exists(run, c->lease);
    const bool remembered = !sent->acknowledged;
    apply_both(run, c);
    const struct reply *reply = &run->a.out->reply;
    if (gone) {
        assert_int_equal(reply->status, BATON_NOT_FOUND);
        assert_int_equal(reply->reason, REASON_NO_LEASE);
    } else if (remembered) {
        run->duplicates++;
        assert_true(run->a.out->duplicate);
        assert_int_equal(run->a.out->events_n, 0);
        assert_int_equal(reply->status, sent->reply.status);
        assert_int_equal(reply->reason, sent->reply.reason);
        assert_int_equal(reply->id, sent->reply.id);
        assert_int_equal(reply->epoch, sent->reply.epoch);
        assert_int_equal(reply->revision, sent->reply.revision);
        assert_int_equal(reply->detail, sent->reply.detail);
    } else {
        assert_true(reply->status == BATON_WINDOW ||
                    reply->status == BATON_EXPIRED);
    }
}

/* Keeps only commands whose reply the window stores. */
static void note_sent(struct run *run, const Pb__Command *c)
{
    if (c->lease == 0 || c->sequence == 0 || !lease_exists(run, c->lease) ||
        run->a.out->duplicate || c->op_case == PB__COMMAND__OP_OPEN_LEASE ||
        c->first_outstanding > c->sequence) {
        return;
    }
    const struct reply *reply = &run->a.out->reply;
    if (reply->status == BATON_EXPIRED || reply->status == BATON_WINDOW ||
        reply->reason == REASON_WINDOW_REPLIES) {
        return;
    }
    struct sent *sent = &run->sent[run->sent_n++ % HISTORY];
    sent->n = codec_encode(&c->base, sent->bytes, sizeof sent->bytes);
    assert_true(sent->n > 0);
    sent->reply = *reply;
    sent->lease = c->lease;
    sent->sequence = c->sequence;
    sent->acknowledged = false;
}

static void step(struct run *run)
{
    static struct message message;
    static uint8_t memory[1 << 16];
    static uint8_t bytes[2048];
    struct arena arena;
    if (noise_one_in(&run->noise, 12)) {
        run->a.time_ms +=
            noise_below(&run->noise, noise_one_in(&run->noise, 9) ? 6000 : 700);
    }
    if (noise_one_in(&run->noise, 400)) {
        run->a.term++;
    }
    if (noise_one_in(&run->noise, 6)) {
        apply_due(run);
        noise_note(&run->noise, run->a.out);
    }
    if (noise_one_in(&run->noise, 8)) {
        retry(run);
        return;
    }
    run->noise.term = run->a.term;
    noise_command(&run->noise, &message);
    size_t n = codec_encode(&message.command.base, bytes, sizeof bytes);
    assert_true(n > 0);
    arena_init(&arena, memory, sizeof memory);
    Pb__Command *c = codec_decode_command((struct bytes){bytes, n}, &arena);
    assert_non_null(c);
    apply_both(run, c);
    note_sent(run, c);
    noise_note(&run->noise, run->a.out);
}

static void random_run(uint64_t seed)
{
    static struct run run;
    run = (struct run){.noise = {.seed = seed, .roles = seed % 4 == 0}};
    kit_init(&run.a);
    run.noise.r = run.a.r;
    (void)kit_apply(&run.a, NULL);
    restore(&run);
    uint32_t next = 1;
    for (uint32_t i = 0; i < STEPS; i++) {
        step(&run);
        if (i == next) {
            restore(&run);
            next = i + 1 + noise_below(&run.noise, RESTORE_MAX);
        }
    }
    if (getenv("STATS") != NULL) {
        struct registry_counts n;
        registry_counts(run.a.r, &n);
        for (uint32_t i = 0; i < countof(run.ops); i++) {
            if (run.ops[i] != 0) {
                printf("op %u: %u\n", i, run.ops[i]);
            }
        }
        printf("%u retries, %u restores, %u events at most in an entry\n",
               run.duplicates, run.restores, run.events_most);
        printf("at the end: %u sessions, %u batons\n", (uint32_t)n.sessions,
               (uint32_t)n.batons);
    }
    kit_fini(&run.a);
    kit_fini(&run.b);
    kit_rows_fini(&run.rows);
    /* Each of these operations must have succeeded at least once. */
    static const Pb__Command__OpCase some[] = {
        PB__COMMAND__OP_OPEN_LEASE,     PB__COMMAND__OP_CLOSE_LEASE,
        PB__COMMAND__OP_EXPIRE_LEASE,   PB__COMMAND__OP_OPEN_SESSION,
        PB__COMMAND__OP_UPDATE_SESSION, PB__COMMAND__OP_CLOSE_SESSION,
        PB__COMMAND__OP_ATTACH_SESSION, PB__COMMAND__OP_END_GRACE,
        PB__COMMAND__OP_HANDOFF,        PB__COMMAND__OP_ANSWER_OFFER,
        PB__COMMAND__OP_YIELD,          PB__COMMAND__OP_RESIGN,
        PB__COMMAND__OP_SAVE_STATE,     PB__COMMAND__OP_DEMOTE,
        PB__COMMAND__OP_SCOPE_DUE,      PB__COMMAND__OP_RECORD_CLAIM,
        PB__COMMAND__OP_RESCORE,        PB__COMMAND__OP_SET_POLICY,
        PB__COMMAND__OP_TOUCHED,        PB__COMMAND__OP_SET_QUOTA,
    };
    for (size_t i = 0; i < countof(some); i++) {
        if (run.ops[some[i]] == 0) {
            (void)fprintf(stderr, "op %d never succeeded\n", (int)some[i]);
        }
        assert_true(run.ops[some[i]] > 0);
    }
    assert_true(run.duplicates > 100);
    assert_true(run.restores > 50);
    assert_true(!run.noise.roles || run.role_events > 50);
}

static void test_random(void **state)
{
    (void)state;
    const char *seed = getenv("SEED");
    if (seed != NULL) {
        random_run(strtoull(seed, NULL, 10));
        return;
    }
    /* Seed 127: a demoted holder keeps its device for one entry, and a hand-off
     * starts before that ends. */
    static const uint64_t seeds[] = {1, 2, 3, 4, 127};
    for (size_t i = 0; i < countof(seeds); i++) {
        random_run(seeds[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
