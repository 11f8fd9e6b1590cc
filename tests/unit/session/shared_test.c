/* shared_test.c - shared data at its largest: values, pages, a full cluster, a
 * group with thousands of devices. tests/script/registry/shared_*.txt has the
 * ordinary cases. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "domain/room.h"
#include "proto/frame.h"
#include "session/shared/digest.h"
#include "session/shared/read.h"
#include "session/shared/usage.h"
#include "session/table/state.h"
#include "session/views.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/session/registry_kit.h"

static uint8_t filler[PAYLOAD_BYTES_MAX];

static int fill(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof filler; i++) {
        filler[i] = (uint8_t)(i * 7 + i / 251);
    }
    return 0;
}

/* All commands come from lease 1. */
static void begin(struct kit *k, uint32_t shared_bytes)
{
    struct registry_limits limits = KIT_LIMITS;
    limits.shared_bytes =
        shared_bytes != 0 ? shared_bytes : limits.shared_bytes;
    kit_init_limits(k, &limits);
    assert_int_equal(kit_lease(k, 1, "relay"), 1);
}

static const struct reply *put(struct kit *k, const char *group,
                               const char *key, size_t n)
{
    struct kit_path p;
    Pb__Command c = PB__COMMAND__INIT;
    Pb__PutKey m = PB__PUT_KEY__INIT;
    kit_path(&p, group);
    m.group = &p.path;
    m.key = (char *)(uintptr_t)key;
    m.value = codec_binary((struct bytes){filler, n});
    c.op_case = PB__COMMAND__OP_PUT_KEY;
    c.put_key = &m;
    return kit_client(k, 1, &c);
}

static const struct reply *post(struct kit *k, const char *group, size_t n)
{
    struct kit_path p;
    Pb__Command c = PB__COMMAND__INIT;
    Pb__PostMessage m = PB__POST_MESSAGE__INIT;
    kit_path(&p, group);
    m.group = &p.path;
    m.payload = codec_binary((struct bytes){filler, n});
    c.op_case = PB__COMMAND__OP_POST_MESSAGE;
    c.post_message = &m;
    return kit_client(k, 1, &c);
}

static const struct reply *forget(struct kit *k, const char *group)
{
    struct kit_path p;
    Pb__Command c = PB__COMMAND__INIT;
    Pb__Forget m = PB__FORGET__INIT;
    kit_path(&p, group);
    m.group = &p.path;
    c.op_case = PB__COMMAND__OP_FORGET;
    c.forget = &m;
    return kit_client(k, 1, &c);
}

/* Returns the largest page of keys and messages; valid until the next call. */
static Pb__SharedResult get(const struct kit *k, const char *group,
                            uint64_t since)
{
    static alignas(ARENA_ALIGN) uint8_t memory[SHARED_PAGE_ARENA_BYTES];
    struct arena arena;
    struct kit_path p;
    Pb__GetShared ask = PB__GET_SHARED__INIT;
    Pb__SharedResult page;
    uint32_t reason = REASON_NONE;
    arena_init(&arena, memory, sizeof memory);
    kit_path(&p, group);
    ask.group = &p.path;
    ask.since = since;
    ask.keys = ask.messages = true;
    ask.limit_bytes = UINT32_MAX;
    assert_int_equal(registry_shared(k->r, &ask, 0, &arena, &page, &reason),
                     BATON_OK);
    assert_true(codec_size(&page.base) < FRAME_CLIENT_BYTES_MAX - 4096);
    return page;
}

/* Continues with a registry that was loaded from the rows. */
static void restart(struct kit *k, struct kit_rows *rows)
{
    struct kit loaded;
    kit_checkpoint(k, rows);
    kit_restore(k, rows, &loaded);
    kit_fini(k);
    kit_rows_fini(rows);
    *k = loaded;
}

/* Like a node: walks over the rows only when the registry asks for it. */
static bool checkpoint_if_wanted(struct kit *k)
{
    static uint8_t memory[ROW_BYTES_MAX];
    struct arena arena;
    struct row_change change;
    if (!registry_wants_checkpoint(k->r)) {
        return false;
    }
    do {
        arena_init(&arena, memory, sizeof memory);
    } while (registry_rows_next(k->r, &arena, &change));
    return true;
}

static void test_largest_items_survive_a_restart(void **state)
{
    (void)state;
    struct kit k;
    struct kit_rows rows = {.rows = NULL};
    char key[KEY_BYTES_MAX + 1] = "";
    char group[2 * NAME_BYTES_MAX + 2] = "";
    memset(key, 'k', KEY_BYTES_MAX);
    memset(group, 'g', sizeof group - 1);
    group[NAME_BYTES_MAX] = '/';
    begin(&k, 0);
    assert_int_equal(put(&k, group, key, KEY_VALUE_BYTES_MAX)->status,
                     BATON_OK);
    assert_int_equal(post(&k, group, PAYLOAD_BYTES_MAX)->status, BATON_OK);
    restart(&k, &rows);
    const Pb__SharedResult page = get(&k, group, 0);
    assert_true(page.n_keys == 1 && page.n_messages == 1);
    assert_string_equal(page.keys[0]->key, key);
    assert_int_equal(page.keys[0]->value.len, KEY_VALUE_BYTES_MAX);
    assert_memory_equal(page.keys[0]->value.data, filler, KEY_VALUE_BYTES_MAX);
    assert_int_equal(page.messages[0]->payload.len, PAYLOAD_BYTES_MAX);
    assert_memory_equal(page.messages[0]->payload.data, filler,
                        PAYLOAD_BYTES_MAX);
    kit_wait(&k, 31ull * 86400000);
    assert_int_equal(get(&k, group, 0).n_keys, 1);
    k.r->shared.keeps_state = false; /* as in an older cluster */
    kit_wait(&k, 31ull * 86400000);
    assert_int_equal(get(&k, group, 0).n_keys, 0);
    kit_fini(&k);
}

/* Small items need the most arena for their cost. */
static void test_pages_fit_arena_and_frame(void **state)
{
    (void)state;
    struct kit k;
    Pb__Policy policy = PB__POLICY__INIT;
    char key[16];
    begin(&k, 4u << 20);
    k.unchecked = true;
    policy.keys_max = 4096;
    policy.shared_bytes_max = 8u << 20;
    kit_set_policy(&k, 1, &policy);
    for (int i = 0; i < 4096; i++) {
        (void)snprintf(key, sizeof key, "%x", i);
        assert_int_equal(put(&k, "ns/g", key, 0)->status, BATON_OK);
    }
    assert_int_equal(put(&k, "ns/g", "more", 0)->reason, REASON_KEYS_GROUP);
    size_t n = 0;
    uint64_t since = 0;
    do {
        const Pb__SharedResult page = get(&k, "ns/g", since);
        n += page.n_keys;
        since = page.next;
    } while (since != 0);
    assert_int_equal(n, 4096);
    registry_check(k.r);
    kit_fini(&k);
}

/* The pools hold whatever the highest limit admits: the most records, the most
 * chunks, and both after the other has scattered the free ones. */
static void test_a_full_cluster_refuses(void **state)
{
    (void)state;
    static const size_t sizes[] = {0, KEY_VALUE_BYTES_MAX, 57, 3000};
    struct kit k;
    struct shared_counts counts;
    char group[16];
    char key[16];
    begin(&k, 0);
    k.unchecked = true;
    for (size_t round = 0; round < 3 * countof(sizes); round++) {
        const size_t bytes = sizes[round % countof(sizes)];
        const struct reply *reply = NULL;
        for (int i = 0; reply == NULL || reply->status == BATON_OK; i++) {
            (void)snprintf(group, sizeof group, "ns/%d", i % 12);
            (void)snprintf(key, sizeof key, "%d", i);
            reply = put(&k, group, key, bytes);
            (void)checkpoint_if_wanted(&k);
        }
        assert_true(reply->reason == REASON_SHARED_CLUSTER ||
                    reply->reason == REASON_SHARED_SHARE);
        assert_int_equal(put(&k, "ns/0", "0", bytes)->status, BATON_OK);
        registry_shared_counts(k.r, &counts);
        assert_in_range(counts.bytes, counts.bytes_max / 33 * 32 - bytes - 800,
                        counts.bytes_max);
        registry_check(k.r);
        for (int i = 0; i < 12; i++) {
            (void)snprintf(group, sizeof group, "ns/%d", i);
            assert_int_equal(forget(&k, group)->status, BATON_OK);
            (void)checkpoint_if_wanted(&k);
        }
    }
    registry_shared_counts(k.r, &counts);
    assert_int_equal(counts.bytes, 0);
    kit_fini(&k);
}

static void test_a_full_namespace_leaves_room(void **state)
{
    (void)state;
    struct kit k;
    char group[16];
    const struct reply *reply = NULL;
    uint32_t n = 0;
    begin(&k, 64u << 10);
    for (; reply == NULL || reply->status == BATON_OK; n++) {
        (void)snprintf(group, sizeof group, "full/%u", n);
        reply = put(&k, group, "k", 1);
    }
    const struct shared_use use = registry_shared_use(k.r, codec_text("full"));
    assert_int_equal(reply->reason, REASON_SHARED_SHARE);
    assert_int_equal(reply->detail, use.bytes_max);
    assert_int_equal(use.bytes_max, 63551);
    assert_true(use.groups_n == n - 1 && use.keys_n == n - 1);
    assert_int_equal(post(&k, "full/0", 800)->reason, REASON_SHARED_SHARE);
    assert_int_equal(put(&k, "full/0", "k", 1)->status, BATON_OK);
    assert_int_equal(put(&k, "ful/0", "k", 1)->status, BATON_OK);
    kit_fini(&k);
}

static const char *next_group(const struct kit *k, struct shared_cursor *cursor)
{
    static struct shared_group group;
    while (registry_shared_next(k->r, codec_text("ns"), cursor, &group)) {
        if (group.name[0] != '\0') {
            return group.name;
        }
    }
    return "(end)";
}

static void test_a_walk_outlasts_changes(void **state)
{
    (void)state;
    static const char *const groups[] = {"ns/d", "other/x", "ns/c", "ns/b",
                                         "ns/a"};
    struct kit k;
    struct kit_rows rows = {.rows = NULL};
    struct shared_cursor cursor = {.born = 0};
    struct shared_namespace found = {.name = ""};
    begin(&k, 0);
    for (size_t i = 0; i < countof(groups); i++) {
        assert_int_equal(put(&k, groups[i], "k", 1)->status, BATON_OK);
    }
    assert_string_equal(next_group(&k, &cursor), "d");
    assert_string_equal(next_group(&k, &cursor), "c");
    assert_int_equal(forget(&k, "ns/c")->status, BATON_OK);
    assert_string_equal(next_group(&k, &cursor), "b");
    restart(&k, &rows);
    assert_string_equal(next_group(&k, &cursor), "a");
    assert_string_equal(next_group(&k, &cursor), "(end)");
    assert_int_equal(forget(&k, "other/x")->status, BATON_OK);
    uint32_t found_n = 0;
    for (uint32_t at = 1; at <= registry_shared_index_max(k.r); at++) {
        found_n += registry_shared_at(k.r, at, &found);
    }
    assert_int_equal(found_n, 1);
    assert_string_equal(found.name, "ns");
    assert_int_equal(found.use.groups_n, 3);
    kit_fini(&k);
}

static void test_a_cursor_stays_in_its_namespace(void **state)
{
    (void)state;
    struct kit k;
    struct shared_cursor cursor = {.born = 0};
    struct shared_group group;
    begin(&k, 0);
    assert_int_equal(put(&k, "other/x", "k", 1)->status, BATON_OK);
    assert_int_equal(put(&k, "other/secret", "k", 1)->status, BATON_OK);
    assert_int_equal(put(&k, "ns/a", "k", 1)->status, BATON_OK);
    assert_int_equal(put(&k, "ns/b", "k", 1)->status, BATON_OK);
    assert_true(
        registry_shared_next(k.r, codec_text("other"), &cursor, &group));
    assert_string_equal(next_group(&k, &cursor), "a");
    /* A wrong hint costs steps, which the caller counts. */
    cursor = (struct shared_cursor){.born = UINT64_MAX};
    uint32_t steps_n = 0;
    while (steps_n < 9 &&
           registry_shared_next(k.r, codec_text("ns"), &cursor, &group)) {
        assert_int_equal(group.bytes, 0);
        steps_n++;
    }
    assert_int_equal(steps_n, 2);
    kit_fini(&k);
}

/* A checkpoint writes all its rows in one turn. Messages that gave way before
 * it need no row. */
static void test_large_values_ask_for_checkpoints(void **state)
{
    (void)state;
    struct kit k;
    char group[16];
    int n = 0;
    begin(&k, 10u << 20);
    k.unchecked = true;
    for (int i = 0; i < 200; i++) {
        assert_int_equal(post(&k, "ns/g", 65536)->status, BATON_OK);
        assert_false(registry_wants_checkpoint(k.r));
    }
    do {
        (void)snprintf(group, sizeof group, "ns/%d", n++);
        assert_int_equal(put(&k, group, "k", 65536)->status, BATON_OK);
    } while (!checkpoint_if_wanted(&k));
    assert_in_range(n, 12, 16);
    assert_false(registry_wants_checkpoint(k.r));
    kit_fini(&k);
}

/* The kit keeps 64 tombstones. */
static void test_gaps_outlast_their_tombstones(void **state)
{
    (void)state;
    struct kit k;
    struct kit_rows rows = {.rows = NULL};
    char group[16];
    begin(&k, 0);
    const uint64_t quiet = kit_session(&k, 1, "ns/quiet/d/t", 0);
    const uint64_t lost = post(&k, "ns/first", 1)->id;
    kit_wait(&k, 150000);
    for (int i = 0; i < 64; i++) {
        assert_false(get(&k, "ns/unknown", 1).gap);
        (void)snprintf(group, sizeof group, "ns/%d", i);
        assert_int_equal(post(&k, group, 1)->status, BATON_OK);
        kit_wait(&k, 150000);
    }
    restart(&k, &rows);
    assert_true(get(&k, "ns/first", lost - 1).gap);
    assert_false(get(&k, "ns/first", lost).gap);
    assert_false(get(&k, "ns/quiet", quiet).gap);
    assert_int_equal(put(&k, "ns/quiet", "k", 1)->status, BATON_OK);
    assert_false(get(&k, "ns/quiet", quiet).gap);
    assert_int_equal(post(&k, "ns/first", 1)->status, BATON_OK);
    assert_true(get(&k, "ns/first", lost - 1).gap);
    kit_fini(&k);
}

/* Even deadlines of shared data that are long overdue come second. */
static void test_sessions_are_due_first(void **state)
{
    (void)state;
    struct kit k;
    begin(&k, 0);
    assert_int_equal(post(&k, "ns/g", 1)->status, BATON_OK);
    k.time_ms += 200000;
    const uint64_t away = kit_lease(&k, 2, "away");
    (void)kit_session(&k, away, "ns/h/d/t", 0);
    (void)kit_expire(&k, away);
    k.time_ms += 30000;
    assert_int_equal(kit_due_some(&k, 1), 1);
    assert_int_equal(kit_events(&k, EVENT_SESSION_CLOSED), 1);
    assert_int_equal(get(&k, "ns/g", 0).n_messages, 1);
    assert_int_equal(kit_due(&k), 1);
    assert_int_equal(get(&k, "ns/g", 0).n_messages, 0);
    kit_fini(&k);
}

static void open_devices(struct kit *k, uint64_t lease, int from, int to)
{
    char path[32];
    for (int i = from; i < to; i++) {
        (void)snprintf(path, sizeof path, "ns/g/d%d/t%d", i / 2, i % 2);
        (void)kit_session(k, lease, path, i % 7);
    }
}

static uint64_t sessions_in(const struct kit *k)
{
    struct registry_counts counts;
    registry_counts(k->r, &counts);
    return counts.sessions;
}

static void test_forget_in_parts(void **state)
{
    (void)state;
    struct kit k;
    struct kit_rows rows = {.rows = NULL};
    begin(&k, 0);
    k.unchecked = true;
    const uint64_t away = kit_lease(&k, 2, "away");
    open_devices(&k, 1, 0, 200);
    open_devices(&k, away, 200, 230);
    (void)kit_expire(&k, away);
    assert_int_equal(put(&k, "ns/g", "k", 1)->status, BATON_OK);
    k.unchecked = false;
    assert_int_equal(forget(&k, "ns/g")->detail, 1);
    assert_int_equal(kit_due_some(&k, 1), 1);
    assert_int_equal(sessions_in(&k), 230 - SWEEP_MAX);
    restart(&k, &rows);
    const uint64_t late = kit_session(&k, 1, "ns/g/late/t", 0);
    assert_int_equal(put(&k, "ns/g", "meanwhile", 1)->status, BATON_OK);
    while (get(&k, "ns/g", 0).forgetting) {
        assert_int_equal(kit_events(&k, EVENT_GROUP_FORGOTTEN), 0);
        assert_int_equal(kit_due_some(&k, 1), 1);
    }
    assert_int_equal(k.out->events[k.out->events_n - 1].kind,
                     EVENT_GROUP_FORGOTTEN);
    assert_int_equal(sessions_in(&k), 1);
    assert_int_equal(kit_holder(&k, "ns/g"), late);
    assert_int_equal(get(&k, "ns/g", 0).n_keys, 0);
    kit_fini(&k);
}

/* Clients reconnect during the sweep: as new devices, and as new tabs of old
 * ones. Some leave again. A second Forget means those before it, too. */
static void test_forget_while_clients_return(void **state)
{
    (void)state;
    struct kit k;
    char path[32];
    uint64_t spared_n = 0;
    begin(&k, 0);
    k.unchecked = true;
    open_devices(&k, 1, 0, 180);
    for (int i = 0; i < 270; i++) {
        (void)snprintf(path, sizeof path, "ns/g/d%d/old%d", i / 3, i % 3);
        (void)kit_session(&k, 1, path, 0);
    }
    k.unchecked = false;
    assert_int_equal(forget(&k, "ns/g")->detail, 1);
    for (int part = 0; get(&k, "ns/g", 0).forgetting; part++) {
        assert_true(part < 12);
        (void)snprintf(path, sizeof path, "ns/g/new%d/t", part);
        const uint64_t first = kit_session(&k, 1, path, 0);
        (void)snprintf(path, sizeof path, "ns/g/d%d/new", 89 - part * 7);
        const uint64_t second = kit_session(&k, 1, path, 0);
        spared_n += 2;
        do { /* scopes that wait for a former holder are due, too */
            assert_int_equal(kit_due_some(&k, 1), 1);
        } while (k.out->events_n == 0);
        if (part == 1) {
            assert_int_equal(kit_close(&k, 1, first, 0)->status, BATON_OK);
            assert_int_equal(kit_close(&k, 1, second, 0)->status, BATON_OK);
        }
        if (part == 3) {
            assert_int_equal(forget(&k, "ns/g")->detail, 1);
            spared_n = 0;
        }
    }
    assert_true(spared_n > 0);
    assert_int_equal(sessions_in(&k), spared_n);
    kit_fini(&k);
}

/* The sessions may end by themselves before the leader closes them. */
static void test_forget_of_a_group_that_left(void **state)
{
    (void)state;
    struct kit k;
    struct shared_counts counts;
    begin(&k, 0);
    open_devices(&k, 1, 0, SWEEP_MAX + 1);
    assert_int_equal(forget(&k, "ns/g")->detail, 1);
    for (uint64_t id = 2; sessions_in(&k) > 0; id++) {
        assert_int_equal(kit_close(&k, 1, id, 0)->status, BATON_OK);
    }
    assert_int_equal(kit_due(&k), 1);
    assert_int_equal(kit_events(&k, EVENT_GROUP_FORGOTTEN), 1);
    registry_shared_counts(k.r, &counts);
    assert_int_equal(counts.groups, 0);
    kit_fini(&k);
}

/* No entry looks at more contenders than a few for each session that it
 * closes. */
static void test_forget_of_60000_devices(void **state)
{
    (void)state;
    enum {
        DEVICES = 60000
    };
    struct kit k;
    struct registry_limits limits = KIT_LIMITS;
    char path[32];
    limits.devices_n = limits.sessions_n = 3 * DEVICES;
    limits.scope_extras_n = limits.session_extras_n = 2 * DEVICES;
    limits.window_blocks_n = DEVICES;
    kit_init_limits(&k, &limits);
    k.unchecked = true;
    (void)kit_lease(&k, 1, "relay");
    for (int i = 0; i < DEVICES; i++) {
        (void)snprintf(path, sizeof path, "ns/g/d%d/t", i);
        (void)kit_session(&k, 1, path, 0);
    }
    const uint64_t first = forget(&k, "ns/g")->revision;
    while (get(&k, "ns/g", 0).forgetting) {
        assert_in_range(kit_due(&k), 1, DUE_SESSIONS_MAX / SWEEP_MAX);
        assert_true(k.out->compared_n <= 200 * SWEEP_MAX);
    }
    assert_int_equal(k.index - first, (DEVICES + SWEEP_MAX - 1) / SWEEP_MAX);
    assert_int_equal(sessions_in(&k), 0);
    registry_check(k.r);
    kit_fini(&k);
}

/* Older nodes ignore these fields, so all nodes must in older commands. */
static void test_older_commands_ignore_new_fields(void **state)
{
    (void)state;
    struct kit k;
    struct shared_counts counts;
    Pb__Policy policy = PB__POLICY__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    Pb__SetLimits limits = PB__SET_LIMITS__INIT;
    kit_init(&k);
    k.version = COMMAND_VERSION_SHARED - 1;
    (void)kit_lease(&k, 1, "relay");
    policy.keys_max = UINT32_MAX;
    policy.value_bytes_max = 1;
    kit_set_policy(&k, 1, &policy);
    limits.shared_bytes_max = 1;
    c.op_case = PB__COMMAND__OP_SET_LIMITS;
    c.set_limits = &limits;
    assert_int_equal(kit_client(&k, 1, &c)->status, BATON_OK);
    assert_int_equal(put(&k, "ns/g", "k", 9)->status, BATON_UNSUPPORTED);
    registry_shared_counts(k.r, &counts);
    assert_int_equal(counts.bytes, 0);
    k.version = COMMAND_VERSION_SHARED;
    assert_int_equal(put(&k, "ns/g", "k", 9)->status, BATON_OK);
    kit_fini(&k);
}

/* From sha256sum, at the lengths where the padding needs another block. */
static void test_digests(void **state)
{
    (void)state;
    static const struct {
        size_t namespace_n;
        size_t group_n;
        const char *digest;
    } rows[] = {
        {1, 1,
         "0164b8258be6d35fe318f7bdd2880b7e86edf2b9d1828043a492b92400b89e08"},
        {4, 50,
         "b13d57b530f4ca91c9a7ce7f7e183a26c22ad3bd05f9033a51aecc28055992f1"},
        {4, 51,
         "f71fb8e9b7c407761c6a776f4598678870617d12bc4ac571a781c7faf172c018"},
        {4, 59,
         "fde0e59c4731584ff7f9771313387188f4436ca790e6cd29de4b19fdfac25de6"},
        {128, 128,
         "defdcd5510d8f864e69cc6c29492c5962259fa24dd8a3ef304dbc9026cffe5be"},
    };
    uint8_t name[NAME_BYTES_MAX];
    char text[DIGEST_TEXT_BYTES];
    memset(name, 'a', sizeof name);
    for (size_t i = 0; i < countof(rows); i++) {
        digest_group_text((struct bytes){name, rows[i].namespace_n},
                          (struct bytes){name, rows[i].group_n}, text);
        assert_string_equal(text, rows[i].digest);
    }
}

static const struct reply *post_in_order(struct kit *k, const char *group,
                                         uint64_t sequence, uint64_t since)
{
    struct kit_path p;
    Pb__Command c = PB__COMMAND__INIT;
    Pb__PostMessage m = PB__POST_MESSAGE__INIT;
    Pb__WriteOrder order = PB__WRITE_ORDER__INIT;
    kit_path(&p, group);
    order.writer = 7;
    order.sequence = sequence;
    order.since = since;
    m.group = &p.path;
    m.order = &order;
    c.op_case = PB__COMMAND__OP_POST_MESSAGE;
    c.post_message = &m;
    return kit_client(k, 1, &c);
}

static void test_late_writes_outlast_their_dedups(void **state)
{
    (void)state;
    struct kit k;
    struct kit_rows rows = {.rows = NULL};
    const uint32_t dedups_n = 32;
    begin(&k, dedups_n * 8192);
    const uint64_t second = post_in_order(&k, "acme/alice", 2, 0)->id;
    for (uint32_t i = 0; i < dedups_n; i++) {
        char group[32];
        assert_int_equal(post_in_order(&k, "acme/alice", 1, 0)->reason,
                         REASON_SUPERSEDED);
        (void)snprintf(group, sizeof group, "acme/%u", i);
        assert_int_equal(post_in_order(&k, group, 1, 0)->status, BATON_OK);
    }
    restart(&k, &rows);
    assert_int_equal(post_in_order(&k, "acme/alice", 1, second - 1)->reason,
                     REASON_WRITE_LATE);
    assert_int_equal(post_in_order(&k, "acme/alice", 3, second)->status,
                     BATON_OK);
    kit_fini(&k);
}

/* The state has `sequence` bytes, or none with `erase`. */
static const struct reply *save(struct kit *k, uint64_t sequence, bool erase)
{
    struct kit_path p;
    Pb__Command c = PB__COMMAND__INIT;
    Pb__SaveState m = PB__SAVE_STATE__INIT;
    kit_path(&p, "acme/jobs");
    m.scope = &p.path;
    m.epoch = kit_epoch(k, "acme/jobs");
    m.sequence = sequence;
    m.state = codec_binary((struct bytes){filler, erase ? 0 : sequence});
    c.op_case = PB__COMMAND__OP_SAVE_STATE;
    c.save_state = &m;
    return kit_client(k, 1, &c);
}

static void displace_dedups(struct kit *k, uint32_t dedups_n)
{
    for (uint32_t i = 0; i < dedups_n; i++) {
        char group[32];
        (void)snprintf(group, sizeof group, "acme/%u", i);
        const struct reply *r = post_in_order(k, group, k->index, k->index);
        assert_int_equal(r->status, BATON_OK);
    }
}

static void test_saves_stay_in_order_without_their_dedups(void **state)
{
    (void)state;
    struct kit k;
    struct kit_rows rows = {.rows = NULL};
    const uint32_t dedups_n = 32;
    begin(&k, dedups_n * 8192);
    const uint64_t first = kit_session(&k, 1, "acme/jobs/a/one", 0);
    const uint64_t revision = save(&k, 4, false)->id;
    displace_dedups(&k, dedups_n);
    restart(&k, &rows);
    const struct reply *r = save(&k, 3, false);
    assert_int_equal(r->reason, REASON_SUPERSEDED);
    assert_int_equal(r->detail, 4);
    assert_int_equal(save(&k, 4, false)->id, revision);

    assert_int_equal(save(&k, 6, true)->status, BATON_OK);
    displace_dedups(&k, dedups_n);
    assert_int_equal(save(&k, 5, false)->reason, REASON_SUPERSEDED);

    /* The next term counts from the beginning. */
    (void)kit_session(&k, 1, "acme/jobs/b/one", 0);
    assert_int_equal(kit_close(&k, 1, first, 1)->status, BATON_OK);
    r = save(&k, 1, false);
    assert_int_equal(r->status, BATON_OK);
    assert_int_equal(r->detail, 0);
    kit_fini(&k);
}

static void test_admissions_have_their_own_limit(void **state)
{
    (void)state;
    struct kit k;
    Pb__Policy policy = PB__POLICY__INIT;
    char key[32];
    begin(&k, 4u << 20);
    k.unchecked = true;
    policy.keys_max = 2;
    policy.shared_bytes_max = 4096;
    kit_set_policy(&k, 1, &policy);
    assert_int_equal(put(&k, "ns/g", "a", 3000)->status, BATON_OK);
    for (uint32_t i = 0; i < ROOM_ADMISSIONS_MAX; i++) {
        (void)snprintf(key, sizeof key, ROOM_ADMISSION_PREFIX "%x", i);
        assert_int_equal(put(&k, "ns/g", key, 4)->status, BATON_OK);
    }
    assert_int_equal(put(&k, "ns/g", ROOM_ADMISSION_PREFIX "x", 4)->reason,
                     REASON_ADMISSIONS);
    assert_int_equal(put(&k, "ns/g", key, 20)->status, BATON_OK);
    assert_int_equal(put(&k, "ns/g", "b", 1000)->reason, REASON_SHARED_GROUP);
    assert_int_equal(put(&k, "ns/g", "b", 10)->status, BATON_OK);
    assert_int_equal(put(&k, "ns/g", "c", 10)->reason, REASON_KEYS_GROUP);
    kit_fini(&k);
}

static void test_removals_have_a_bounded_reserve(void **state)
{
    (void)state;
    struct kit k;
    char name[32];
    begin(&k, 4u << 20);
    k.unchecked = true;
    uint32_t n = 0;
    do {
        (void)snprintf(name, sizeof name, "ns/%u", n++);
    } while (put(&k, name, "a", 1000)->status == BATON_OK);
    do {
        (void)snprintf(name, sizeof name, "ns/%u", n++);
    } while (put(&k, name, "a", 4)->status == BATON_OK);
    uint32_t removed_n = 0;
    do {
        (void)snprintf(name, sizeof name, "ns/gone%u", removed_n++);
    } while (put(&k, name, ROOM_ADMISSION_PREFIX "0", 4)->status == BATON_OK);
    assert_in_range(removed_n, 20, 1000);
    assert_int_equal(put(&k, "other/g", "a", 1000)->status, BATON_OK);
    kit_fini(&k);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_largest_items_survive_a_restart),
        cmocka_unit_test(test_pages_fit_arena_and_frame),
        cmocka_unit_test(test_a_full_cluster_refuses),
        cmocka_unit_test(test_a_full_namespace_leaves_room),
        cmocka_unit_test(test_admissions_have_their_own_limit),
        cmocka_unit_test(test_removals_have_a_bounded_reserve),
        cmocka_unit_test(test_a_walk_outlasts_changes),
        cmocka_unit_test(test_a_cursor_stays_in_its_namespace),
        cmocka_unit_test(test_large_values_ask_for_checkpoints),
        cmocka_unit_test(test_gaps_outlast_their_tombstones),
        cmocka_unit_test(test_late_writes_outlast_their_dedups),
        cmocka_unit_test(test_saves_stay_in_order_without_their_dedups),
        cmocka_unit_test(test_sessions_are_due_first),
        cmocka_unit_test(test_forget_in_parts),
        cmocka_unit_test(test_forget_while_clients_return),
        cmocka_unit_test(test_forget_of_a_group_that_left),
        cmocka_unit_test(test_forget_of_60000_devices),
        cmocka_unit_test(test_older_commands_ignore_new_fields),
        cmocka_unit_test(test_digests),
    };
    return cmocka_run_group_tests(tests, fill, NULL);
}
