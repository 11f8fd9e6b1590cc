/* log_meaning_test.c - pins the meaning of log entries and rows, which must be
 * the same for each node whatever its version.
 *
 * If a change fails a test here, nodes with and without it would get different
 * states from the same entries or rows, and the minority would stop as damaged.
 * After a release, such a change needs a new COMMAND_VERSION. Entries and rows
 * of older versions keep the meaning pinned here. See
 * docs/reference/protocol.md, "Versions". */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "domain/policy.h"
#include "session/election/election.h"
#include "session/table/state.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/session/registry_kit.h"
#include "tests/unit/session/registry_noise.h"
#include "tests/unit/session/shared_noise.h"

#define STEPS      3000
#define CHECKPOINT 100 /* steps between checkpoints */

/* Applies random commands and the due ones between them. */
static void step(struct kit *k, struct noise *noise)
{
    static struct message message;
    static uint8_t memory[1 << 16];
    static uint8_t bytes[2048];
    struct arena arena;
    if (noise_one_in(noise, 12)) {
        k->time_ms += noise_below(noise, noise_one_in(noise, 9) ? 6000 : 700);
    }
    if (noise_one_in(noise, 6)) {
        (void)kit_due(k);
        noise_note(noise, k->out);
    }
    noise->term = k->term;
    if (k->version >= COMMAND_VERSION_SHARED && noise_one_in(noise, 2)) {
        message.command = *shared_noise_command(noise);
    } else {
        noise_command(noise, &message);
    }
    message.command.version = k->version;
    size_t n = codec_encode(&message.command.base, bytes, sizeof bytes);
    assert_true(n > 0);
    arena_init(&arena, memory, sizeof memory);
    Pb__Command *c = codec_decode_command((struct bytes){bytes, n}, &arena);
    assert_non_null(c);
    (void)kit_apply(k, c);
    noise_note(noise, k->out);
}

/* The hash covers all rows at the end, including the replies kept for retries.
 * Changes of the noise, registry_kit.c or a due.c produce other
 * entries and so another hash. Commit them alone, without other changes in
 * session/.
 */
static uint64_t hash_of_entries(uint32_t version)
{
    struct kit k;
    struct kit_rows rows = {.rows = NULL};
    kit_init(&k);
    k.unchecked = true;
    k.sorts_expiries = true;
    k.version = version;
    struct noise noise = {.seed = 1, .r = k.r};
    for (int i = 0; i < STEPS; i++) {
        step(&k, &noise);
        if (i % CHECKPOINT == 0) {
            kit_checkpoint(&k, &rows);
        }
    }
    kit_checkpoint(&k, &rows);
    assert_true(rows.n > 50);
    uint64_t hash = registry_hash(k.r);
    kit_rows_fini(&rows);
    kit_fini(&k);
    return hash;
}

static void test_entries(void **state)
{
    (void)state;
    assert_int_equal(hash_of_entries(1), 0xd3e06b67601a59b6);
    assert_int_equal(hash_of_entries(2), 0x23c8e4135811f137);
    assert_int_equal(hash_of_entries(4), 0xa578a1028023b780);
    assert_int_equal(hash_of_entries(8), 0xec71f11a6acdaf53);
    assert_int_equal(hash_of_entries(9), 0x370f5535684c8db8);
}

/* A row without a policy means the default one, and so does a field that an
 * entry's policy leaves out. So the defaults must not change. */
static void test_default_policy(void **state)
{
    (void)state;
    static const struct policy expected = {
        .weights = {[CAP_BATTERY] = 100,
                    [CAP_CHARGING] = 100,
                    [CAP_KIND] = 150,
                    [CAP_NETWORK] = 150,
                    [CAP_RTT_MS] = 200,
                    [CAP_VISIBLE] = 300,
                    [CAP_CORES] = 20,
                    [CAP_MEMORY_MB] = 20,
                    [CAP_PRIORITY] = 500},
        .margin = 100,
        .breaker_moves = 6,
        .demote_rtt_ms = 2000,
        .demote_clear_rtt_ms = 500,
        .sessions_max = 2000000,
        .sessions_per_lease_max = 1000000,
        .devices_per_group_max = 65536,
        .tabs_per_device_max = 1024,
        .state_bytes_max = 65536,
        .min_tenure_ms = 10000,
        .cooldown_ms = 30000,
        .max_tenure_ms = 0,
        .offer_ms = 2000,
        .yield_ms = 3000,
        .session_grace_ms = 30000,
        .holder_grace_ms = 5000,
        .breaker_window_ms = 300000,
        .breaker_open_ms = 300000,
        .demote_after_ms = 1500,
        .demote_for_ms = 60000,
        .shared = {.keys_max = 256,
                   .value_bytes_max = 65536,
                   .shared_bytes_max = 1048576,
                   .versions_kept = 10,
                   .shared_keep_ms = 0,
                   .messages_kept = 256,
                   .message_bytes_kept = 262144,
                   .message_keep_ms = 120000},
    };
    assert_true(policy_is_default(&expected));
    assert_int_equal(SHARED_IDLE_MS, 2592000000);
}

/* Capacities decide whether an entry is refused. */
static void test_capacities(void **state)
{
    (void)state;
    static const struct registry_limits limits = REGISTRY_LIMITS_DEFAULT;
    static const struct registry_limits expected = {
        .namespaces_n = 65536,
        .groups_n = 4194304,
        .devices_n = 4194304,
        .sessions_n = 4194304,
        .leases_n = 1048576,
        .window_blocks_n = 2097152,
        .scope_extras_n = 4194304,
        .session_extras_n = 4194304,
        .states_n = 4096,
        .shared_bytes = 2147483648,
    };
    assert_memory_equal(&limits, &expected, sizeof limits);
    assert_int_equal(old_bytes_highest(limits.shared_bytes), 1073741824);
    assert_int_equal(tombstones_max(limits.shared_bytes), 262144);
    assert_int_equal(dedups_max(limits.shared_bytes), 131072);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_entries),
        cmocka_unit_test(test_default_policy),
        cmocka_unit_test(test_capacities),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
