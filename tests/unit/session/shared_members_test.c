/* shared_members_test.c - a forgotten user in the data of rooms, the dedup
 * records of admissions, and a member's share. */
#include "session/shared/members.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "domain/quota.h"
#include "domain/room.h"
#include "proto/codec.h"
#include "session/shared/read.h"
#include "session/table/hash.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/session/registry_kit.h"

#define HEX   "@0123456789abcdef"
#define BOARD "ns/" ROOM_GROUP_PREFIX "board"
#define LAST  "ns/" ROOM_GROUP_PREFIX "last"

static void begin(struct kit *k)
{
    struct registry_limits limits = KIT_LIMITS;
    limits.shared_bytes = 16u << 20;
    kit_init_limits(k, &limits);
    assert_int_equal(kit_lease(k, 1, "relay"), 1);
}

static void put(struct kit *k, const char *group, const char *key,
                const char *writer)
{
    /* With the key, the writer lies in two pieces of the blob. */
    static const uint8_t value[250];
    struct kit_path p;
    Pb__Command c = PB__COMMAND__INIT;
    Pb__PutKey m = PB__PUT_KEY__INIT;
    kit_path(&p, group);
    m.group = &p.path;
    m.key = (char *)key;
    m.writer = (char *)writer;
    m.value = codec_binary((struct bytes){value, sizeof value});
    c.op_case = PB__COMMAND__OP_PUT_KEY;
    c.put_key = &m;
    assert_int_equal(kit_client(k, 1, &c)->status, BATON_OK);
}

static uint64_t post(struct kit *k, const char *sender, const char *receiver,
                     const char *text)
{
    struct kit_path p;
    Pb__Command c = PB__COMMAND__INIT;
    Pb__PostMessage m = PB__POST_MESSAGE__INIT;
    kit_path(&p, BOARD);
    m.group = &p.path;
    m.sender = (char *)sender;
    m.receiver = (char *)receiver;
    m.payload = codec_binary(codec_text(text));
    c.op_case = PB__COMMAND__OP_POST_MESSAGE;
    c.post_message = &m;
    return kit_client(k, 1, &c)->id;
}

/* True: it goes on in parts. */
static bool forget(struct kit *k, const char *group)
{
    struct kit_path p;
    Pb__Command c = PB__COMMAND__INIT;
    Pb__Forget m = PB__FORGET__INIT;
    kit_path(&p, group);
    m.group = &p.path;
    c.op_case = PB__COMMAND__OP_FORGET;
    c.forget = &m;
    const struct reply *reply = kit_client(k, 1, &c);
    assert_int_equal(reply->status, BATON_OK);
    return reply->detail != 0;
}

/* Returns the group's versions and messages as text, until the next call. */
static const char *show(const struct kit *k, const char *group, uint64_t since)
{
    static alignas(ARENA_ALIGN) uint8_t memory[SHARED_PAGE_ARENA_BYTES];
    static char text[256];
    struct arena arena;
    struct kit_path p;
    Pb__GetShared ask = PB__GET_SHARED__INIT;
    Pb__SharedResult page;
    uint32_t reason = REASON_NONE;
    arena_init(&arena, memory, sizeof memory);
    kit_path(&p, group);
    ask.group = &p.path;
    ask.since = since;
    ask.versions = ask.messages = true;
    assert_int_equal(registry_shared(k->r, &ask, 0, &arena, &page, &reason),
                     BATON_OK);
    char *at = stpcpy(text, page.gap ? "gap " : "");
    for (size_t i = 0; i < page.n_keys; i++) {
        const char *writer = page.keys[i]->writer;
        assert_int_equal(page.keys[i]->value.len, 250);
        at += snprintf(at, (size_t)(text + sizeof text - at), "%s=%.*s ",
                       page.keys[i]->key, (int)strcspn(writer, "@"), writer);
    }
    for (size_t i = 0; i < page.n_messages; i++) {
        at += snprintf(at, (size_t)(text + sizeof text - at), "%.*s ",
                       (int)page.messages[i]->payload.len,
                       (const char *)page.messages[i]->payload.data);
    }
    return text;
}

static void restart(struct kit *k, struct kit_rows *rows)
{
    struct kit loaded;
    kit_checkpoint(k, rows);
    kit_restore(k, rows, &loaded);
    kit_fini(k);
    *k = loaded;
}

static void test_only_the_users_names_go(void **state)
{
    (void)state;
    struct kit k;
    struct kit_rows rows = {.rows = NULL};
    begin(&k);
    put(&k, BOARD, "a", "bob" HEX);
    put(&k, BOARD, "a", "rob" HEX);
    put(&k, BOARD, "b", "bob" HEX);
    put(&k, BOARD, "c", "bobby" HEX);
    put(&k, "ns/carol", "a", "bob" HEX);
    put(&k, "other/" ROOM_GROUP_PREFIX "board", "a", "bob" HEX);
    (void)post(&k, "al" HEX, "", "1");
    (void)post(&k, "bob" HEX, "", "from");
    (void)post(&k, "bobby" HEX, "jimbob", "2");
    const uint64_t last = post(&k, "backend", "bob", "for");
    (void)post(&k, "al" HEX, "", "3");
    restart(&k, &rows);
    assert_false(forget(&k, "ns/bob"));
    for (int i = 0; i < 2; i++) {
        assert_string_equal(show(&k, BOARD, 0),
                            "gap a= a=rob b= c=bobby 1 2 3 ");
        assert_string_equal(show(&k, BOARD, last), "3 ");
        assert_string_equal(show(&k, "ns/carol", 0), "a=bob ");
        assert_string_equal(show(&k, "other/" ROOM_GROUP_PREFIX "board", 0),
                            "a=bob ");
        restart(&k, &rows);
    }
    kit_wait(&k, 3600000);
    assert_string_equal(show(&k, BOARD, last - 1), "gap ");
    kit_rows_fini(&rows);
    kit_fini(&k);
}

/* Users between two rooms make four parts of the walk. */
static void crowd(struct kit *k)
{
    char name[32];
    begin(k);
    k->unchecked = true;
    put(k, BOARD, "a", "bob" HEX);
    for (uint32_t i = 0; i < 3 * MEMBERS_PART_RECORDS; i++) {
        (void)snprintf(name, sizeof name, "ns/u%u", i);
        put(k, name, "a", "");
    }
    put(k, LAST, "a", "bob" HEX);
    assert_true(forget(k, "ns/bob"));
    assert_int_equal(kit_due_some(k, 1), 1);
    assert_string_equal(show(k, BOARD, 0), "a= ");
    assert_string_equal(show(k, LAST, 0), "a=bob ");
}

/* Returns the number of further entries. */
static uint32_t finish(struct kit *k)
{
    uint32_t n = 0;
    do {
        assert_int_equal(kit_due_some(k, 1), 1);
        n++;
    } while (kit_events(k, EVENT_GROUP_FORGOTTEN) == 0);
    assert_string_equal(show(k, LAST, 0), "a= ");
    registry_check(k->r);
    return n;
}

static void test_a_large_namespace_takes_parts(void **state)
{
    (void)state;
    struct kit k;
    crowd(&k);
    assert_int_equal(finish(&k), 3);
    assert_false(forget(&k, LAST));
    assert_false(forget(&k, BOARD));
    assert_false(forget(&k, "ns/bob")); /* no room is left */
    kit_fini(&k);
}

static void test_the_walk_outlasts_its_place(void **state)
{
    (void)state;
    struct kit k;
    struct kit_rows rows = {.rows = NULL};
    crowd(&k);
    restart(&k, &rows);
    assert_int_equal(kit_due_some(&k, 1), 1);
    /* The next group's data ends, and newer data gets that id. */
    struct shared_place bob;
    char names[GROUP_DATA_NAME_BYTES_MAX + 1];
    place_find(k.r, codec_text("ns"), codec_text("bob"), &bob);
    char *group = group_data_names(k.r, members_next(k.r, &bob), names);
    Pb__Command c = PB__COMMAND__INIT;
    Pb__ExpireShared expire = PB__EXPIRE_SHARED__INIT;
    struct kit_path p;
    group[-1] = '/';
    kit_path(&p, names);
    expire.group = &p.path;
    c.op_case = PB__COMMAND__OP_EXPIRE_SHARED;
    c.expire_shared = &expire;
    k.r->shared.keeps_state = false; /* as in an older cluster */
    k.time_ms += 31ull * 24 * 3600 * 1000;
    assert_int_equal(kit_leader(&k, &c)->status, BATON_OK);
    kit_checkpoint(&k, &rows);
    put(&k, "ns/newer", "a", "");
    assert_int_equal(finish(&k), 4);
    kit_rows_fini(&rows);
    kit_fini(&k);
}

static void test_a_second_forget_begins_again(void **state)
{
    (void)state;
    struct kit k;
    struct kit_path p;
    Pb__Command c = PB__COMMAND__INIT;
    Pb__SweepGroup late = PB__SWEEP_GROUP__INIT;
    crowd(&k);
    kit_path(&p, "ns/bob");
    late.group = &p.path;
    late.done = true;
    late.from = (char *)ROOM_GROUP_PREFIX "last";
    late.began = k.r->applied - 1;
    put(&k, BOARD, "b", "bob" HEX);
    assert_true(forget(&k, "ns/bob"));
    c.op_case = PB__COMMAND__OP_SWEEP_GROUP;
    c.sweep_group = &late;
    assert_int_equal(kit_leader(&k, &c)->status, BATON_OK);
    (void)finish(&k);
    assert_string_equal(show(&k, BOARD, 0), "a= b= ");
    kit_fini(&k);
}

/* The user guesses the backend's id and writer, and writes first. */
static void test_a_user_cant_use_up_a_removal(void **state)
{
    (void)state;
    static const char *const keys[] = {"own", ROOM_ADMISSION_PREFIX "0"};
    struct kit k;
    struct kit_path p;
    begin(&k);
    kit_path(&p, "ns/bob");
    for (size_t i = 0; i < countof(keys); i++) {
        Pb__Command c = PB__COMMAND__INIT;
        Pb__PutKey m = PB__PUT_KEY__INIT;
        Pb__WriteOrder order = PB__WRITE_ORDER__INIT;
        order.writer = 7;
        order.sequence = 100 - i;
        m.group = &p.path;
        m.key = (char *)keys[i];
        m.write_id = 5 ^ XXH3_64bits(keys[i], strlen(keys[i]));
        m.order = &order;
        c.op_case = PB__COMMAND__OP_PUT_KEY;
        c.put_key = &m;
        assert_int_equal(kit_client(&k, 1, &c)->status, BATON_OK);
        assert_int_equal(kit_events(&k, EVENT_KEY_SET), 1);
    }
    kit_fini(&k);
}

/* --- a member's share ----------------------------------------------------- */

#define QUOTA_BYTES (64u << 10)

static void begin_with_quota(struct kit *k, uint32_t version)
{
    const struct quota quota = {.of[QUOTA_SHARED_BYTES] = QUOTA_BYTES};
    Pb__Quota message = quota_to_message(&quota);
    Pb__SetQuota m = PB__SET_QUOTA__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    kit_init(k);
    k->version = version;
    assert_int_equal(kit_lease(k, 1, "relay"), 1);
    m.namespace_ = (char *)"ns";
    m.quota = &message;
    m.fields = 1u << QUOTA_SHARED_BYTES;
    c.op_case = PB__COMMAND__OP_SET_QUOTA;
    c.set_quota = &m;
    assert_int_equal(kit_client(k, 1, &c)->status, BATON_OK);
}

enum filling {
    BY_KEYS,
    BY_DELETIONS,
    BY_MESSAGES,
    FILLINGS_N
};

/* Writes as bob. Returns the reason for a refusal. */
static uint32_t leave_data(struct kit *k, const char *group, enum filling way)
{
    struct kit_path p;
    Pb__Command c = PB__COMMAND__INIT;
    Pb__PutKey key = PB__PUT_KEY__INIT;
    Pb__PostMessage message = PB__POST_MESSAGE__INIT;
    kit_path(&p, group);
    key.group = message.group = &p.path;
    key.writer = message.sender = (char *)"bob" HEX;
    key.key = (char *)"a";
    if (way == BY_MESSAGES) {
        c.op_case = PB__COMMAND__OP_POST_MESSAGE;
        c.post_message = &message;
        return kit_client(k, 1, &c)->reason;
    }
    c.op_case = PB__COMMAND__OP_PUT_KEY;
    c.put_key = &key;
    const uint32_t reason = kit_client(k, 1, &c)->reason;
    key.erase = true;
    if (way == BY_DELETIONS) {
        assert_int_equal(kit_client(k, 1, &c)->status, BATON_OK);
    }
    return reason;
}

static uint32_t make_rooms(struct kit *k, enum filling way)
{
    uint32_t reason = REASON_NONE;
    for (uint32_t i = 0; reason == REASON_NONE; i++) {
        char group[64];
        (void)snprintf(group, sizeof group, BOARD "%u", i);
        reason = leave_data(k, group, way);
    }
    return reason;
}

static void test_a_member_leaves_room_for_others(void **state)
{
    (void)state;
    for (enum filling way = 0; way < FILLINGS_N; way++) {
        struct kit k;
        struct kit_rows rows = {.rows = NULL};
        begin_with_quota(&k, COMMAND_VERSION);
        put(&k, BOARD, "b", "bob" HEX);
        assert_int_equal(make_rooms(&k, way), REASON_MEMBER_SHARE);
        assert_in_range(k.r->shared.kept_bytes, QUOTA_BYTES * 96 / 100,
                        QUOTA_BYTES * 98 / 100);
        restart(&k, &rows);
        put(&k, BOARD, "c", "alice" HEX);
        assert_int_equal(leave_data(&k, LAST, way), REASON_MEMBER_SHARE);
        assert_int_equal(leave_data(&k, "ns/bob", way), REASON_MEMBER_SHARE);
        put(&k, BOARD, "b", "bob" HEX); /* it doesn't grow */
        put(&k, "ns/alice", "a", "laptop");
        put(&k, "ns/bob", ROOM_ADMISSION_PREFIX "1", "backend");
        put(&k, "other/" ROOM_GROUP_PREFIX "board", "a", "bob" HEX);
        assert_false(forget(&k, "ns/bob"));
        assert_int_equal(leave_data(&k, LAST, way), REASON_NONE);
        kit_rows_fini(&rows);
        kit_fini(&k);
    }
}

static void test_older_commands_know_no_members_share(void **state)
{
    (void)state;
    struct kit k;
    begin_with_quota(&k, COMMAND_VERSION_MEMBER_SHARES - 1);
    assert_int_equal(make_rooms(&k, BY_KEYS), REASON_SHARED_QUOTA);
    kit_fini(&k);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_the_users_names_go),
        cmocka_unit_test(test_a_large_namespace_takes_parts),
        cmocka_unit_test(test_the_walk_outlasts_its_place),
        cmocka_unit_test(test_a_second_forget_begins_again),
        cmocka_unit_test(test_a_user_cant_use_up_a_removal),
        cmocka_unit_test(test_a_member_leaves_room_for_others),
        cmocka_unit_test(test_older_commands_know_no_members_share),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
