/* rows_test.c - tests the rows of the registry: a walk yields each change once,
 * and loading the rows gives the same registry. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "session/table/rows.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/session/registry_kit.h"

static uint32_t walk(struct kit *k)
{
    static uint8_t memory[ROW_BYTES_MAX];
    struct arena arena;
    struct row_change change;
    uint32_t n = 0;
    arena_init(&arena, memory, sizeof memory);
    while (registry_rows_next(k->r, &arena, &change)) {
        arena_reset(&arena);
        n++;
    }
    return n;
}

static void test_only_what_changed(void **state)
{
    (void)state;
    struct kit k;
    kit_init(&k);
    assert_int_equal(walk(&k), 1); /* the cluster's row */
    assert_int_equal(walk(&k), 0);
    uint64_t lease = kit_lease(&k, 1, "relay");
    assert_int_equal(walk(&k), 2); /* lease, cluster */
    uint64_t a = kit_session(&k, lease, "ns/g/d/t1", 0);
    /* namespace, group, device, session, lease (renewals), window, cluster */
    assert_int_equal(walk(&k), 7);
    (void)kit_session(&k, lease, "ns/g/d/t2", 0);
    /* device (backup), session, lease, window, cluster */
    assert_int_equal(walk(&k), 5);
    (void)kit_close(&k, lease, a, 1);
    /* device and group (new holder), session gone, lease, window, cluster */
    assert_int_equal(walk(&k), 6);
    kit_fini(&k);
}

/* An object that is created and removed between two walks leaves no row. */
static void test_short_lives_leave_no_row(void **state)
{
    (void)state;
    struct kit k;
    struct kit_rows rows = {.rows = NULL};
    kit_init(&k);
    uint64_t lease = kit_lease(&k, 1, "relay");
    uint64_t other = kit_lease(&k, 2, "relay");
    kit_checkpoint(&k, &rows);
    uint32_t before = rows.n;
    uint64_t hash = registry_hash(k.r);
    uint64_t session = kit_session(&k, other, "ns/g/d/t", 0);
    assert_int_equal(kit_close(&k, other, session, 1)->status, BATON_OK);
    /* aborts if a row is deleted that was never written */
    kit_checkpoint(&k, &rows);
    assert_int_equal(rows.n, before + 1); /* the window of `other` */
    assert_true(registry_hash(k.r) != hash);
    assert_int_equal(kit_close_lease(&k, lease, false)->status, BATON_OK);
    assert_int_equal(kit_close_lease(&k, other, false)->status, BATON_OK);
    kit_checkpoint(&k, &rows);
    assert_int_equal(rows.n, 1); /* the cluster's row */
    kit_rows_fini(&rows);
    kit_fini(&k);
}

/* Removed objects make room for others at the next checkpoint. Here, there is
 * little of it: a registry that has no room fails an assertion. */
static void test_removed_objects_make_room(void **state)
{
    (void)state;
    static const struct registry_limits limits = {.namespaces_n = 2,
                                                  .groups_n = 2,
                                                  .devices_n = 2,
                                                  .sessions_n = 2,
                                                  .leases_n = 2,
                                                  .window_blocks_n = 4,
                                                  .scope_extras_n = 2,
                                                  .session_extras_n = 2,
                                                  .states_n = 2};
    struct kit k;
    kit_init_limits(&k, &limits);
    for (uint8_t i = 0; i < 30; i++) {
        k.sequence = 0;
        const uint64_t lease = kit_lease(&k, i, "relay");
        (void)kit_session(&k, lease, "ns/g/d/t", 0);
        assert_int_equal(kit_close_lease(&k, lease, false)->status, BATON_OK);
        (void)walk(&k);
    }
    kit_fini(&k);
}

static void test_loads_into_the_same(void **state)
{
    (void)state;
    struct kit a;
    struct kit b;
    struct kit_rows rows = {.rows = NULL};
    kit_fill(&a);
    kit_checkpoint(&a, &rows);
    kit_restore(&a, &rows, &b); /* compares the hashes */
    assert_int_equal(registry_command_version(b.r), COMMAND_VERSION);
    struct node_past past;
    assert_true(registry_node(b.r, 3, &past));
    assert_int_equal(past.incarnation, 77);
    assert_int_equal(past.record.boot, 5);
    assert_int_equal(past.record.own, 9);
    assert_int_equal(past.commands, 2);
    assert_int_equal(registry_wall_ms(b.r), registry_wall_ms(a.r));
    assert_int_equal(registry_due_ms(b.r), registry_due_ms(a.r));
    struct registry_counts x;
    struct registry_counts y;
    registry_counts(a.r, &x);
    registry_counts(b.r, &y);
    assert_memory_equal(&x, &y, sizeof x);
    assert_int_equal(x.detached, 2);
    /* From here on, both must change in the same way. */
    while (registry_due_ms(a.r) != UINT64_MAX) {
        a.time_ms = registry_due_ms(a.r);
        b.time_ms = a.time_ms;
        assert_int_equal(kit_due(&a), kit_due(&b));
        assert_true(kit_same_out(a.out, b.out));
    }
    assert_int_equal(walk(&a) > 0, walk(&b) > 0);
    assert_true(registry_hash(a.r) == registry_hash(b.r));
    kit_rows_fini(&rows);
    kit_fini(&a);
    kit_fini(&b);
}

/* Applies the due commands to both registries, which must stay equal. */
static void due_to_both(struct kit *a, struct kit *b)
{
    /* A deadline may have passed before the registry was loaded. */
    b->time_ms = max_u64(a->time_ms, registry_due_ms(b->r));
    a->time_ms = max_u64(a->time_ms, registry_due_ms(a->r));
    assert_int_equal(a->time_ms, b->time_ms);
    b->sequence = a->sequence;
    /* Apply the commands of one registry to both, because the choice of
     * sessions may differ. */
    static uint8_t memory[2][1 << 18];
    static Pb__Command commands[DUE_MAX];
    static uint8_t bytes[DUE_MAX][1024];
    size_t sizes[DUE_MAX];
    struct arena arena;
    arena_init(&arena, memory[0], sizeof memory[0]);
    uint32_t n = registry_due(b->r, b->time_ms, DUE_SESSIONS_MAX,
                              (struct due_space){commands, DUE_MAX, &arena});
    assert_true(n > 0);
    for (uint32_t i = 0; i < n; i++) {
        commands[i].proposer_term = a->term;
        sizes[i] = codec_encode(&commands[i].base, bytes[i], sizeof bytes[i]);
        assert_true(sizes[i] > 0);
    }
    for (uint32_t i = 0; i < n; i++) {
        arena_init(&arena, memory[1], sizeof memory[1]);
        Pb__Command *c =
            codec_decode_command((struct bytes){bytes[i], sizes[i]}, &arena);
        (void)kit_apply(a, c);
        (void)kit_apply(b, c);
        assert_true(kit_same_out(a->out, b->out));
    }
}

/* A large lease is ending and a policy is being applied. The rest of both must
 * be loaded. */
static void test_loads_unfinished_work(void **state)
{
    (void)state;
    for (int detach = 0; detach < 3; detach++) {
        struct kit a;
        struct kit b;
        struct kit_rows rows = {.rows = NULL};
        kit_init(&a);
        uint64_t lease = kit_lease(&a, 1, "relay-1");
        uint64_t other = kit_lease(&a, 2, "relay-2");
        for (uint32_t i = 0; i < 4 * SWEEP_MAX; i++) {
            char path[64];
            (void)snprintf(path, sizeof path, "ns/g%u/d%u/t%u", i % 9, i % 4,
                           i);
            (void)kit_session(&a, i % 8 == 0 ? other : lease, path,
                              (int)(i % 50));
        }
        Pb__Command c = PB__COMMAND__INIT;
        Pb__SetPolicy set = PB__SET_POLICY__INIT;
        Pb__Policy policy = PB__POLICY__INIT;
        policy.margin = 30;
        policy.min_tenure_ms = 1000;
        set.namespace_ = "ns";
        set.policy = &policy;
        c.op_case = PB__COMMAND__OP_SET_POLICY;
        c.set_policy = &set;
        if (detach == 2) {
            (void)kit_client(&a, other, &c);
        } else {
            (void)kit_close_lease(&a, lease, detach != 0);
        }
        assert_int_equal(a.out->events_n, 1);
        assert_int_equal(kit_due_some(&a, 1), 1);
        kit_checkpoint(&a, &rows);
        a.time_ms += 100;
        (void)kit_apply(&a, NULL);
        kit_checkpoint(&a, &rows);
        kit_restore(&a, &rows, &b);
        for (int i = 0; i < 200 && registry_due_ms(a.r) != UINT64_MAX; i++) {
            due_to_both(&a, &b);
        }
        (void)walk(&a);
        (void)walk(&b);
        assert_true(registry_hash(a.r) == registry_hash(b.r));
        struct registry_counts n;
        registry_counts(b.r, &n);
        assert_int_equal(n.leases, detach == 2 ? 2 : 1);
        kit_rows_fini(&rows);
        kit_fini(&a);
        kit_fini(&b);
    }
}

static void test_reset_wall_clock(void **state)
{
    (void)state;
    struct kit k;
    kit_fill(&k);
    k.time_ms += 500;
    (void)kit_apply(&k, NULL);
    assert_int_equal(registry_wall_ms(k.r), 1700000000500);
    kit_fini(&k);
}

/* Loads all rows, with this damage to those of one kind. */
enum damage {
    NONE,
    MISSING,
    CUT,
    TWICE,
    WRONG_INDEX,
    NO_KEY,
    STRANGE_KIND
};

static enum baton_status load_damaged(const struct kit *from,
                                      const struct kit_rows *rows,
                                      enum damage damage, uint8_t kind)
{
    static uint8_t memory[1 << 20];
    struct arena arena;
    struct kit k;
    enum baton_status status = BATON_OK;
    uint8_t strange = 99;
    arena_init(&arena, memory, sizeof memory);
    kit_init(&k);
    for (uint32_t i = 0; i < rows->n && status == BATON_OK; i++) {
        struct bytes key = {rows->rows[i].key, rows->rows[i].key_n};
        struct bytes value = {rows->rows[i].value, rows->rows[i].value_n};
        bool here = key.data[0] == kind;
        if (here && damage == MISSING) {
            continue;
        }
        if (here && damage == CUT) {
            value.n--;
        }
        if (here && damage == NO_KEY) {
            key.n = 0;
        }
        if (here && damage == STRANGE_KIND) {
            key = (struct bytes){&strange, 1};
        }
        status = registry_load_row(k.r, key, value, &arena);
        if (here && damage == TWICE && status == BATON_OK) {
            status = registry_load_row(k.r, key, value, &arena);
        }
    }
    if (status == BATON_OK) {
        status = registry_load_end(k.r, from->index + (damage == WRONG_INDEX));
    }
    kit_fini(&k);
    return status;
}

/* A start schedules each device before it knows the rows' hash. */
static void test_impossible_scopes_are_refused(void **state)
{
    (void)state;
    static uint8_t memory[1 << 16];
    struct arena arena;
    struct kit k;
    struct kit sorted;
    struct kit_rows rows = {.rows = NULL};
    kit_init(&k);
    const uint64_t lease = kit_lease(&k, 1, "relay");
    (void)kit_session(&k, lease, "ns/g/d/first", 0);
    (void)kit_session(&k, lease, "ns/g/d/second", 0);
    kit_checkpoint(&k, &rows);
    kit_restore(&k, &rows, &sorted);
    struct kit_row *device = &rows.rows[rows.n - 1];
    const struct kit_row good = *device;
    assert_int_equal(device->key[0], ROW_DEVICE);
    for (uint32_t i = 0; i < 2; i++) {
        uint8_t value[512];
        arena_init(&arena, memory, sizeof memory);
        Pb__ScopeRow *row = codec_decode_scope_row(
            (struct bytes){good.value, good.value_n}, &arena);
        row->backup = i == 0 ? row->holder : row->backup;
        row->phase = i;
        device->value = value;
        device->value_n =
            (uint32_t)codec_encode(&row->base, value, sizeof value);
        assert_int_equal(load_damaged(&k, &rows, NONE, 0), BATON_INVALID);
        *device = good;
    }
    kit_rows_fini(&rows);
    kit_fini(&sorted);
    kit_fini(&k);
}

static void test_damaged_rows_are_refused(void **state)
{
    (void)state;
    static const enum damage damages[] = {MISSING, CUT, TWICE, NO_KEY,
                                          STRANGE_KIND};
    struct kit k;
    struct kit sorted;
    struct kit_rows rows = {.rows = NULL};
    kit_fill(&k);
    kit_checkpoint(&k, &rows);
    kit_restore(&k, &rows, &sorted); /* sorts the rows */
    assert_int_equal(load_damaged(&k, &rows, NONE, 0), BATON_OK);
    assert_int_equal(load_damaged(&k, &rows, WRONG_INDEX, 0), BATON_INVALID);
    for (int kind = ROW_CLUSTER; kind <= ROW_DEVICE; kind++) {
        for (size_t i = 0; i < countof(damages); i++) {
            enum baton_status status =
                load_damaged(&k, &rows, damages[i], (uint8_t)kind);
            /* No other row refers to a window, so only the hash reveals a
             * missing one. */
            bool unseen = kind == ROW_WINDOW && damages[i] == MISSING;
            assert_int_equal(status, unseen ? BATON_OK : BATON_INVALID);
        }
    }
    kit_rows_fini(&rows);
    kit_fini(&k);
    kit_fini(&sorted);
}

static void test_wants_a_checkpoint(void **state)
{
    (void)state;
    struct kit k;
    kit_init(&k);
    uint64_t lease = kit_lease(&k, 1, "relay");
    uint32_t n = 0;
    while (!registry_wants_checkpoint(k.r)) {
        char path[64];
        (void)snprintf(path, sizeof path, "ns/g%u/d/t", n);
        uint64_t session = kit_session(&k, lease, path, 0);
        (void)kit_close(&k, lease, session, 0);
        n++;
        assert_true(n < 100);
    }
    /* The pool has room for 16 namespaces, and more than a quarter of them was
     * removed. */
    assert_int_equal(n, 5);
    (void)walk(&k);
    assert_false(registry_wants_checkpoint(k.r));
    kit_fini(&k);
}

/* A checkpoint writes all changed rows at once, so there can't be too many. */
static void test_many_changes_want_a_checkpoint(void **state)
{
    (void)state;
    struct registry_limits limits = KIT_LIMITS;
    limits.sessions_n = limits.groups_n = limits.devices_n = 32768;
    limits.session_extras_n = limits.scope_extras_n = 32768;
    struct kit k;
    kit_init_limits(&k, &limits);
    k.unchecked = true;
    uint64_t lease = kit_lease(&k, 1, "relay");
    /* Each session has a new group and a new device. */
    for (uint32_t n = 0; n < 2750; n++) {
        char path[64];
        assert_true(n > 2500 || !registry_wants_checkpoint(k.r));
        (void)snprintf(path, sizeof path, "ns/g%u/d/t", n);
        (void)kit_session(&k, lease, path, 0);
    }
    assert_true(registry_wants_checkpoint(k.r));
    (void)walk(&k);
    /* Objects that have a row count more. */
    for (uint32_t n = 0; n < 690; n++) {
        assert_true(n > 620 || !registry_wants_checkpoint(k.r));
        (void)kit_close(&k, lease, lease + 1 + n, 0);
    }
    assert_true(registry_wants_checkpoint(k.r));
    (void)walk(&k);
    assert_false(registry_wants_checkpoint(k.r));
    kit_fini(&k);
}

static void test_large_states_want_a_checkpoint(void **state)
{
    (void)state;
    static const uint8_t large[STATE_BYTES_MAX];
    struct kit_rows rows = {.rows = NULL};
    struct kit k;
    kit_init(&k);
    const uint64_t lease = kit_lease(&k, 1, "relay");
    uint64_t holder = kit_session(&k, lease, "ns/g/d/first", 0);
    uint32_t n = 0;
    while (!registry_wants_checkpoint(k.r)) {
        char path[32];
        Pb__CloseSession close = PB__CLOSE_SESSION__INIT;
        Pb__Command c = PB__COMMAND__INIT;
        (void)snprintf(path, sizeof path, "ns/g/d/t%u", n++);
        close.session = holder;
        close.state = codec_binary((struct bytes){large, sizeof large});
        c.op_case = PB__COMMAND__OP_CLOSE_SESSION;
        c.close_session = &close;
        holder = kit_session(&k, lease, path, 0);
        assert_int_equal(kit_client(&k, lease, &c)->status, BATON_OK);
    }
    assert_in_range(n, 4, (1u << 20) / sizeof large);
    kit_checkpoint(&k, &rows);
    assert_false(registry_wants_checkpoint(k.r));
    kit_rows_fini(&rows);
    kit_fini(&k);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_what_changed),
        cmocka_unit_test(test_many_changes_want_a_checkpoint),
        cmocka_unit_test(test_short_lives_leave_no_row),
        cmocka_unit_test(test_removed_objects_make_room),
        cmocka_unit_test(test_loads_into_the_same),
        cmocka_unit_test(test_loads_unfinished_work),
        cmocka_unit_test(test_reset_wall_clock),
        cmocka_unit_test(test_damaged_rows_are_refused),
        cmocka_unit_test(test_impossible_scopes_are_refused),
        cmocka_unit_test(test_wants_a_checkpoint),
        cmocka_unit_test(test_large_states_want_a_checkpoint),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
