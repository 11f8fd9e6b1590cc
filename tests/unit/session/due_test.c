/* due_test.c - tests session/due.c, the heap of deadlines, against a plain
 * list. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "domain/policy.h"
#include "session/due.h"
#include "session/table/find.h"
#include "session/table/state.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/session/registry_kit.h"

#define SESSIONS 300

static uint32_t next_random(uint32_t *x)
{
    *x = *x * 1664525u + 1013904223u;
    return *x >> 8;
}

static uint64_t earliest(const uint64_t *at, uint32_t n)
{
    uint64_t least = UINT64_MAX;
    for (uint32_t i = 0; i < n; i++) {
        least = min_u64(least, at[i]);
    }
    return least;
}

/* Opens sessions on one lease, in many groups. None of them has a deadline. */
static void open_many(struct kit *k)
{
    uint64_t lease = kit_lease(k, 1, "relay");
    for (uint32_t i = 0; i < SESSIONS; i++) {
        char path[64];
        (void)snprintf(path, sizeof path, "ns/g%u/d%u/t%u", i % 50, i % 2, i);
        (void)kit_session(k, lease, path, 0);
    }
}

static void test_same_as_a_list(void **state)
{
    (void)state;
    struct kit k;
    kit_init(&k);
    open_many(&k);
    uint64_t at[SESSIONS];
    uint32_t x = 1;
    for (uint32_t i = 0; i < SESSIONS; i++) {
        at[i] = UINT64_MAX;
        due_set(k.r, DUE_SESSION, i + 1, UINT64_MAX);
    }
    assert_int_equal(registry_due_ms(k.r), UINT64_MAX);
    for (int step = 0; step < 5000; step++) {
        uint32_t i = next_random(&x) % SESSIONS;
        at[i] = next_random(&x) % 3 == 0 ? UINT64_MAX
                                         : 1000 + next_random(&x) % 700;
        due_set(k.r, DUE_SESSION, i + 1, at[i]);
        assert_int_equal(registry_due_ms(k.r), earliest(at, SESSIONS));
    }
    kit_fini(&k);
}

/* Commands come in the order of their deadlines, at most as many as requested.
 * A second query gives the same result. */
static void test_commands_in_order(void **state)
{
    (void)state;
    static Pb__Command first[DUE_MAX];
    static Pb__Command second[DUE_MAX];
    static uint8_t memory[2][1 << 18];
    struct arena arenas[2];
    struct kit k;
    kit_init(&k);
    open_many(&k);
    uint32_t x = 9;
    uint64_t at[SESSIONS + 1];
    for (pool_index s = 1; s <= SESSIONS; s++) {
        at[s] = 500 + next_random(&x) % 1000;
        due_set(k.r, DUE_SESSION, s, at[s]);
    }
    for (uint32_t max = 1; max <= DUE_MAX; max += 51) {
        arena_init(&arenas[0], memory[0], sizeof memory[0]);
        arena_init(&arenas[1], memory[1], sizeof memory[1]);
        uint32_t n = registry_due(k.r, 1200, DUE_SESSIONS_MAX,
                                  (struct due_space){first, max, &arenas[0]});
        assert_int_equal(n, max < 200 ? max : n);
        assert_int_equal(
            registry_due(k.r, 1200, DUE_SESSIONS_MAX,
                         (struct due_space){second, max, &arenas[1]}),
            n);
        uint64_t before = 0;
        for (uint32_t i = 0; i < n; i++) {
            assert_int_equal(first[i].op_case, PB__COMMAND__OP_END_GRACE);
            assert_int_equal(first[i].version, COMMAND_VERSION);
            uint64_t id = first[i].end_grace->session;
            assert_int_equal(second[i].end_grace->session, id);
            const uint64_t at_ms = at[find_session(k.r, id)];
            assert_true(at_ms >= before && at_ms <= 1200);
            before = at_ms;
        }
    }
    arena_init(&arenas[0], memory[0], sizeof memory[0]);
    assert_int_equal(
        registry_due(k.r, 499, DUE_SESSIONS_MAX,
                     (struct due_space){first, DUE_MAX, &arenas[0]}),
        0);
    kit_fini(&k);
}

/* If the memory is too small for all commands, it returns complete ones
 * only. */
static void test_arena_full(void **state)
{
    (void)state;
    static Pb__Command out[DUE_MAX];
    static uint8_t memory[4096];
    struct arena arena;
    struct kit k;
    kit_init(&k);
    open_many(&k);
    for (pool_index s = 1; s <= SESSIONS; s++) {
        due_set(k.r, DUE_SESSION, s, 500);
    }
    arena_init(&arena, memory, sizeof memory);
    uint32_t n = registry_due(k.r, 500, DUE_SESSIONS_MAX,
                              (struct due_space){out, DUE_MAX, &arena});
    assert_true(n > 0 && n < DUE_MAX);
    for (uint32_t i = 0; i < n; i++) {
        assert_true(out[i].end_grace->session != 0);
    }
    kit_fini(&k);
}

static uint32_t count_of(const struct kit *k, Pb__Command__OpCase op)
{
    static Pb__Command out[DUE_MAX];
    static uint8_t memory[1 << 18];
    struct arena arena;
    uint32_t n = 0;
    arena_init(&arena, memory, sizeof memory);
    for (uint32_t i = registry_due(k->r, k->time_ms, DUE_SESSIONS_MAX,
                                   (struct due_space){out, DUE_MAX, &arena});
         i > 0; i--) {
        n += out[i - 1].op_case == op;
    }
    return n;
}

/* Opens a session in the first group, and gives that a key with a TTL. */
static void put_key(struct kit *k, uint64_t lease)
{
    struct kit_path path;
    Pb__Command c = PB__COMMAND__INIT;
    Pb__PutKey m = PB__PUT_KEY__INIT;
    (void)kit_session(k, lease, "ns/other/d/t", 0);
    kit_path(&path, "ns/other");
    m.group = &path.path;
    m.key = (char *)"key";
    m.ttl_ms = 90000;
    c.op_case = PB__COMMAND__OP_PUT_KEY;
    c.put_key = &m;
    assert_int_equal(kit_client(k, lease, &c)->status, BATON_OK);
}

/* First the sweeps of a large lease fill each batch, then its graces. */
static void test_a_large_lease_leaves_room_for_others(void **state)
{
    (void)state;
    struct kit k;
    struct registry_limits limits = KIT_LIMITS;
    limits.sessions_n = limits.session_extras_n = 8 * DUE_SESSIONS_MAX;
    kit_init_limits(&k, &limits);
    k.unchecked = true;
    put_key(&k, kit_lease(&k, 2, "other"));
    const uint64_t lease = kit_lease(&k, 1, "relay");
    for (uint32_t i = 0; i < 2 * DUE_SESSIONS_MAX; i++) {
        char path[64];
        (void)snprintf(path, sizeof path, "ns/g%u/d/t%u", i % 50, i);
        (void)kit_session(&k, lease, path, 0);
    }
    assert_int_equal(kit_expire(&k, lease)->status, BATON_OK);
    k.time_ms += 100000;
    due_set(k.r, DUE_GROUP, 1, k.time_ms);
    assert_int_equal(count_of(&k, PB__COMMAND__OP_SWEEP_LEASE),
                     DUE_SESSIONS_MAX / SWEEP_MAX);
    assert_int_equal(count_of(&k, PB__COMMAND__OP_SCOPE_DUE), 1);
    assert_int_equal(count_of(&k, PB__COMMAND__OP_EXPIRE_SHARED), 1);
    while (count_of(&k, PB__COMMAND__OP_SWEEP_LEASE) > 0) {
        assert_int_equal(kit_due_some(&k, 1), 1);
    }
    assert_int_equal(count_of(&k, PB__COMMAND__OP_END_GRACE), DUE_SESSIONS_MAX);
    assert_int_equal(count_of(&k, PB__COMMAND__OP_SCOPE_DUE), 1);
    assert_int_equal(count_of(&k, PB__COMMAND__OP_EXPIRE_SHARED), 1);
    kit_fini(&k);
}

/* True if there is a command to propose now. In the tests below, that is a
 * Rescore: some sessions still have a score under an older policy. */
static bool is_due(const struct kit *k)
{
    return registry_due_ms(k->r) <= k->time_ms;
}

/* There are more indexes than one part covers. Rescoring must still reach the
 * end. */
static void test_rescoring_gets_to_the_end(void **state)
{
    (void)state;
    const uint32_t sessions = 40000;
    struct registry_limits limits = KIT_LIMITS;
    struct kit k;
    limits.sessions_n = 3 * sessions; /* a namespace gets only its share */
    limits.session_extras_n = 2 * sessions;
    kit_init_limits(&k, &limits);
    k.unchecked = true;
    uint64_t lease = kit_lease(&k, 1, "relay");
    for (uint32_t i = 0; i < sessions; i++) {
        char path[64];
        /* The first indexes belong to another namespace. */
        (void)snprintf(path, sizeof path, "%s/g%u/d%u/t%u",
                       i < 20000 ? "other" : "ns", i % 25, i % 50, i);
        (void)kit_session(&k, lease, path, (int)(i % 100));
    }
    Pb__Policy policy = PB__POLICY__INIT;
    policy.margin = 20000;
    kit_set_policy(&k, lease, &policy);
    uint32_t parts = 0;
    while (is_due(&k)) {
        (void)kit_due(&k);
        parts++;
        assert_true(parts < 20000 / SWEEP_MAX + 20);
    }
    assert_true(parts >= 20000 / SWEEP_MAX);
    registry_check(k.r); /* checks that each score follows the new policy */
    kit_fini(&k);
}

/* The last parts search a whole namespace, and find few sessions. Many
 * namespaces may get there together. */
static void test_a_search_counts_as_work(void **state)
{
    (void)state;
    const uint32_t sessions = 40000;
    struct registry_limits limits = KIT_LIMITS;
    struct kit k;
    limits.sessions_n = limits.session_extras_n = 3 * sessions;
    kit_init_limits(&k, &limits);
    k.unchecked = true;
    const uint64_t lease = kit_lease(&k, 1, "relay");
    for (uint32_t i = 0; i < sessions; i++) {
        char path[64];
        (void)snprintf(path, sizeof path, "ns%u/g/d%u/t%u", i % 2, i % 50, i);
        (void)kit_session(&k, lease, path, 0);
    }
    for (pool_index s = 1; s <= 2; s++) {
        namespace_at(k.r, s)->rescoring = true;
        due_rescore_begin(k.r, s, k.time_ms);
    }
    assert_int_equal(kit_due(&k), 1);
    assert_in_range(k.out->compared_n, 1000, sessions / 2 - 1);
    kit_fini(&k);
}

/* If the backup's score falls, all contenders of the scope are searched for a
 * better one. That must happen once, not once for each session that is
 * rescored. */
static void test_rescoring_looks_for_a_backup_once(void **state)
{
    (void)state;
    struct kit k;
    kit_init(&k);
    uint64_t lease = kit_lease(&k, 1, "relay");
    for (uint32_t i = 0; i < 200; i++) {
        char path[64];
        /* One device with many tabs, and many devices with one. */
        (void)snprintf(path, sizeof path, "ns/g/d%u/t%u", i < 100 ? 0 : i, i);
        /* The backups are the last ones, which would be rescored first. */
        (void)kit_session(&k, lease, path, i == 99 || i == 199 ? 60 : 50);
    }
    Pb__Policy policy = PB__POLICY__INIT;
    Pb__Weight weight = PB__WEIGHT__INIT;
    Pb__Weight *weights[] = {&weight};
    weight.key = PB__CAPABILITY_KEY__PRIORITY;
    weight.weight = 100;
    policy.weights = weights;
    policy.n_weights = 1;
    kit_set_policy(&k, lease, &policy);
    assert_true(is_due(&k));
    uint32_t changes = 0;
    for (uint32_t parts = 0; is_due(&k); parts++) {
        assert_true(parts < 10);
        assert_int_equal(kit_due(&k), 1);
        changes += kit_events(&k, EVENT_BACKUP_CHANGED);
    }
    /* All scores fell by the same amount, so the backups must not change. */
    assert_int_equal(changes, 0);
    kit_fini(&k);
}

/* The device at which rescoring would continue is removed. */
static void test_rescoring_outlives_a_device(void **state)
{
    (void)state;
    uint64_t ids[100];
    struct kit_rows rows = {.rows = NULL};
    struct kit k;
    kit_init(&k);
    const uint64_t lease = kit_lease(&k, 1, "relay");
    for (uint32_t i = 0; i < countof(ids); i++) {
        char path[64];
        (void)snprintf(path, sizeof path, "ns/g/d%u/t", i);
        ids[i] = kit_session(&k, lease, path, 0);
    }
    Pb__Policy policy = PB__POLICY__INIT;
    policy.margin = 20000;
    kit_set_policy(&k, lease, &policy);
    assert_int_equal(kit_due_some(&k, 1), 1);
    for (uint32_t i = countof(ids) - 1; i > 0; i--) {
        assert_int_equal(kit_close(&k, lease, ids[i], 0)->status, BATON_OK);
        kit_checkpoint(&k, &rows); /* other devices may get its index */
    }
    assert_true(is_due(&k));
    for (int parts = 0; is_due(&k); parts++) {
        assert_true(parts < 3);
        (void)kit_due(&k);
    }
    kit_rows_fini(&rows);
    kit_fini(&k);
}

static void set_margin(struct kit *k, uint64_t lease, uint32_t margin)
{
    Pb__Policy policy = PB__POLICY__INIT;
    policy.margin = margin;
    policy.breaker_moves = POLICY_BREAKER_MOVES; /* 0 means off */
    policy.demote_after_ms = POLICY_DEMOTE_AFTER_MS;
    kit_set_policy(k, lease, &policy);
}

/* A leader proposed a rescoring, but the namespace was removed. The command
 * must not affect a later namespace of the same name. */
static void test_rescoring_is_of_one_namespace(void **state)
{
    (void)state;
    static uint8_t memory[4096];
    struct arena arena;
    struct registry_counts n;
    struct kit k;
    Pb__Command late;
    kit_init(&k);
    uint64_t lease = kit_lease(&k, 1, "relay");
    set_margin(&k, lease, 10);
    arena_init(&arena, memory, sizeof memory);
    assert_int_equal(registry_due(k.r, k.time_ms, DUE_SESSIONS_MAX,
                                  (struct due_space){&late, 1, &arena}),
                     1);
    assert_int_equal(late.op_case, PB__COMMAND__OP_RESCORE);
    late.rescore->namespace_ = "ns"; /* the registry's copy goes with it */
    set_margin(&k, lease, 0);
    registry_counts(k.r, &n);
    assert_int_equal(n.namespaces, 0);
    (void)kit_session(&k, lease, "ns/g/d/t", 50);
    set_margin(&k, lease, 10);
    assert_int_equal(kit_leader(&k, &late)->status, BATON_CONFLICT);
    assert_true(is_due(&k));
    assert_int_equal(kit_due(&k), 1);
    assert_false(is_due(&k));
    kit_fini(&k);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_same_as_a_list),
        cmocka_unit_test(test_commands_in_order),
        cmocka_unit_test(test_arena_full),
        cmocka_unit_test(test_a_large_lease_leaves_room_for_others),
        cmocka_unit_test(test_rescoring_gets_to_the_end),
        cmocka_unit_test(test_a_search_counts_as_work),
        cmocka_unit_test(test_rescoring_looks_for_a_backup_once),
        cmocka_unit_test(test_rescoring_outlives_a_device),
        cmocka_unit_test(test_rescoring_is_of_one_namespace),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
