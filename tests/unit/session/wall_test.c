/* wall_test.c - the time of day of events and shared items, while a node's
 * clock is set, and across outages, upgrades and recoveries. */
#include "session/wall.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "node/node_state.h"
#include "session/recovery.h"
#include "session/shared/read.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/node/turn_rig.h"
#include "tests/unit/session/registry_kit.h"

#define DAY_MS 86400000

static uint32_t version_before = COMMAND_VERSION_WALL - 1;

/* A write of the key "k", or a kept message, in ns/g. */
struct write {
    struct kit_path group;
    Pb__PutKey put;
    Pb__PostMessage post;
    Pb__Command command;
};

static Pb__Command *write_of(struct write *w, bool message)
{
    *w = (struct write){.put = PB__PUT_KEY__INIT,
                        .post = PB__POST_MESSAGE__INIT,
                        .command = PB__COMMAND__INIT};
    kit_path(&w->group, "ns/g");
    w->put.group = w->post.group = &w->group.path;
    w->put.key = (char *)(uintptr_t)"k";
    if (message) {
        w->command.op_case = PB__COMMAND__OP_POST_MESSAGE;
        w->command.post_message = &w->post;
    } else {
        w->command.op_case = PB__COMMAND__OP_PUT_KEY;
        w->command.put_key = &w->put;
    }
    return &w->command;
}

static void assert_items_show(const struct registry *r, uint64_t wall_ms)
{
    static alignas(ARENA_ALIGN) uint8_t memory[SHARED_PAGE_ARENA_BYTES];
    struct arena arena;
    struct kit_path group;
    Pb__GetShared ask = PB__GET_SHARED__INIT;
    Pb__SharedResult page;
    uint32_t reason = REASON_NONE;
    arena_init(&arena, memory, sizeof memory);
    kit_path(&group, "ns/g");
    ask.group = &group.path;
    ask.keys = ask.messages = true;
    assert_int_equal(registry_shared(r, &ask, 0, &arena, &page, &reason),
                     BATON_OK);
    assert_int_equal(page.n_keys, 1);
    assert_int_equal(page.n_messages, 1);
    assert_int_equal(page.keys[0]->wall_ms, wall_ms);
    assert_int_equal(page.messages[0]->wall_ms, wall_ms);
}

/* Returns the node's wall clock at the writes. */
static uint64_t write_items(void)
{
    struct write w;
    const uint64_t lease = turns_open_leases(1, 60000);
    turns_gather();
    turns_command(lease, write_of(&w, false));
    turns_command(lease, write_of(&w, true));
    turns_settle();
    return lab_wall_ms(lab_node(&turns.lab, 1));
}

static void restart_a_day_later(void)
{
    lab_stop(&turns.lab, 1);
    lab_run(&turns.lab, 1000);
    lab_node(&turns.lab, 1)->wall_off_ms += DAY_MS;
    assert_true(lab_start(&turns.lab, 1));
    lab_run(&turns.lab, 3000);
}

static void the_next_entry_has_the_corrected_time(void **state)
{
    (void)state;
    static const int64_t steps_ms[] = {DAY_MS, -3 * DAY_MS, 128, -128};
    struct lab_node *node = lab_node(&turns.lab, 1);
    const uint64_t written_ms = write_items();
    for (size_t i = 0; i < countof(steps_ms); i++) {
        Pb__SetLimits same = PB__SET_LIMITS__INIT;
        Pb__Command c = PB__COMMAND__INIT;
        c.op_case = PB__COMMAND__OP_SET_LIMITS;
        c.set_limits = &same;
        node->wall_off_ms += steps_ms[i];
        turns_gather();
        turns_command(0, &c);
        turns_settle();
        assert_int_equal(registry_wall_ms(turns_node()->registry),
                         lab_wall_ms(node));
        assert_items_show(turns_node()->registry, written_ms);
    }
}

static void a_client_cannot_set_the_time(void **state)
{
    (void)state;
    struct write w;
    const uint64_t lease = turns_open_leases(1, 60000);
    turns_gather();
    write_of(&w, false)->wall_ms = 5;
    turns_command(lease, &w.command);
    turns_settle();
    assert_int_equal(registry_wall_ms(turns_node()->registry),
                     lab_wall_ms(lab_node(&turns.lab, 1)));
}

static void items_keep_their_time_across_outages(void **state)
{
    (void)state;
    const uint64_t written_ms = write_items();
    turns.lab.options.commands_held = 0;
    for (int i = 0; i < 3; i++) {
        restart_a_day_later();
        assert_items_show(turns_node()->registry, written_ms);
        assert_false(wall_is_unsettled(turns_node()->registry));
    }
}

static void reload(struct kit *k)
{
    struct kit loaded;
    struct kit_rows rows = {.n = 0};
    kit_checkpoint(k, &rows);
    kit_restore(k, &rows, &loaded);
    kit_fini(k);
    kit_rows_fini(&rows);
    *k = loaded;
}

static void items_keep_their_time_across_recoveries(void **state)
{
    (void)state;
    for (uint32_t v = version_before; v <= COMMAND_VERSION_WALL; v++) {
        struct kit k;
        struct write w;
        kit_init(&k);
        k.version = v;
        const uint64_t lease = kit_lease(&k, 1, "relay");
        wall_set(k.r, LAB_WALL_MS);
        (void)kit_client(&k, lease, write_of(&w, false));
        (void)kit_client(&k, lease, write_of(&w, true));
        reload(&k);
        for (uint64_t day = 1; day <= 2; day++) {
            k.index += 1000;
            const struct registry_jump jump = {k.index,
                                               LAB_WALL_MS + day * DAY_MS};
            registry_recover(k.r, jump, k.out);
            assert_items_show(k.r, LAB_WALL_MS);
        }
        kit_fini(&k);
    }
}

/* An older node would compute another hash. */
static void older_commands_ignore_the_fields(void **state)
{
    (void)state;
    uint64_t hashes[2];
    for (int with = 0; with < 2; with++) {
        struct kit k;
        struct write w;
        kit_init(&k);
        k.version = version_before;
        const uint64_t lease = kit_lease(&k, 1, "relay");
        write_of(&w, false)->wall_ms = with ? LAB_WALL_MS : 0;
        w.command.undated_offset_ms = with;
        (void)kit_client(&k, lease, &w.command);
        reload(&k);
        hashes[with] = registry_hash(k.r);
        kit_fini(&k);
    }
    assert_int_equal(hashes[0], hashes[1]);
}

#define ON_A_NODE(test)                                                        \
    cmocka_unit_test_setup_teardown(test, turns_start, turns_end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        ON_A_NODE(the_next_entry_has_the_corrected_time),
        ON_A_NODE(a_client_cannot_set_the_time),
        ON_A_NODE(items_keep_their_time_across_outages),
        {"items_keep_their_time_across_an_upgrade",
         items_keep_their_time_across_outages, turns_start, turns_end,
         &version_before},
        cmocka_unit_test(items_keep_their_time_across_recoveries),
        cmocka_unit_test(older_commands_ignore_the_fields),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
