/* forgetting_test.c - erasing a namespace ends, leaves nothing of it, and
 * touches nothing else. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "session/namespaces.h"
#include "session/shared/group_data.h"
#include "session/shared/usage.h"
#include "session/table/find.h"
#include "session/views.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/session/registry_kit.h"

static struct kit k;
static uint64_t lease;
static uint32_t records_n; /* events GROUP_FORGOTTEN */

static void count(struct kit *kit, const Pb__Command *command)
{
    (void)command;
    records_n += kit_events(kit, EVENT_GROUP_FORGOTTEN);
}

static int start(void **state)
{
    (void)state;
    kit_init(&k);
    k.after = count;
    records_n = 0;
    lease = kit_lease(&k, 1, "relay");
    return 0;
}

static int end(void **state)
{
    (void)state;
    kit_fini(&k);
    return 0;
}

/* `since` 0: without an order. */
static const struct reply *put(const char *group, uint64_t since)
{
    struct kit_path path;
    Pb__WriteOrder order = PB__WRITE_ORDER__INIT;
    Pb__PutKey op = PB__PUT_KEY__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    kit_path(&path, group);
    order.writer = since != 0;
    order.sequence = k.index;
    order.since = since;
    op.group = &path.path;
    op.key = (char *)"key";
    op.order = &order;
    c.op_case = PB__COMMAND__OP_PUT_KEY;
    c.put_key = &op;
    return kit_client(&k, lease, &c);
}

static const struct reply *reserve(const char *namespace_name, uint32_t number)
{
    static uint8_t secret[16];
    char text[64];
    struct kit_path path;
    Pb__OpenSession op = PB__OPEN_SESSION__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    (void)snprintf(text, sizeof text, CLAIMS_NAMESPACE "/#%s/key/%u",
                   namespace_name, number);
    kit_path(&path, text);
    op.path = &path.path;
    op.tab = path.tab;
    op.secret = (ProtobufCBinaryData){sizeof secret, secret};
    op.parent = (char *)"alice";
    op.parent_namespace = (char *)namespace_name;
    c.op_case = PB__COMMAND__OP_OPEN_SESSION;
    c.open_session = &op;
    return kit_client(&k, lease, &c);
}

static void forget_group(const char *group)
{
    struct kit_path path;
    Pb__Forget op = PB__FORGET__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    kit_path(&path, group);
    op.group = &path.path;
    c.op_case = PB__COMMAND__OP_FORGET;
    c.forget = &op;
    assert_int_equal(kit_client(&k, lease, &c)->status, BATON_OK);
}

static uint64_t forget(void)
{
    Pb__ForgetNamespace op = PB__FORGET_NAMESPACE__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    op.namespace_ = (char *)"ns";
    c.op_case = PB__COMMAND__OP_FORGET_NAMESPACE;
    c.forget_namespace = &op;
    return kit_client(&k, lease, &c)->id;
}

static bool runs(void)
{
    Pb__PolicyRow row = PB__POLICY_ROW__INIT;
    registry_forgetting(k.r, "ns", &row);
    return row.forgetting != 0;
}

static void open_many(const char *group, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        char path[64];
        (void)snprintf(path, sizeof path, "%s/d%u/t%u", group, i % 4, i);
        (void)kit_session(&k, lease, path, 0);
    }
}

static void it_goes_on_from_any_checkpoint(void **state)
{
    struct kit_rows rows = {.rows = NULL};
    Pb__Policy policy = PB__POLICY__INIT;
    (void)state;
    policy.margin = 7;
    open_many("ns/large", 70);
    open_many("ns/leaving", 70);
    open_many("ns2/large", 2);
    kit_set_policy(&k, lease, &policy);
    const char *const groups[] = {"ns/large", "ns/a", "ns/b", "ns2/a"};
    for (size_t i = 0; i < countof(groups); i++) {
        assert_int_equal(put(groups[i], 0)->status, BATON_OK);
    }
    assert_int_equal(reserve("ns", 0)->status, BATON_OK);
    assert_int_equal(reserve("ns2", 0)->status, BATON_OK);
    forget_group("ns/leaving");
    const uint64_t began = forget();
    for (uint32_t i = 0; runs(); i++) {
        struct kit loaded;
        assert_in_range(i, 0, 20);
        assert_int_equal(forget(), began);
        assert_int_equal(put("ns/new", 0)->reason, REASON_FORGETTING);
        assert_int_equal(reserve("ns", 1)->reason, REASON_FORGETTING);
        assert_int_equal(kit_open(&k, lease, "ns/a/d/t", 0, 0)->reason,
                         REASON_FORGETTING);
        assert_int_equal(put("ns2/a", 0)->status, BATON_OK);
        kit_checkpoint(&k, &rows);
        kit_restore(&k, &rows, &loaded);
        kit_fini(&k);
        k = loaded;
        k.after = count;
        (void)kit_due_some(&k, 3);
    }
    assert_int_equal(records_n, 4);
    assert_int_equal(find_namespace(k.r, codec_text("ns")), 0);
    assert_int_equal(registry_shared_use(k.r, codec_text("ns")).groups_n, 0);
    assert_int_equal(registry_shared_use(k.r, codec_text("ns2")).keys_n, 1);
    assert_int_equal(k.r->sessions_live, 3);
    assert_int_equal(kit_open(&k, lease, "ns/large/d0/t", 0, 0)->status,
                     BATON_OK);
    assert_true(kit_epoch(&k, "ns/large") > began);
    kit_rows_fini(&rows);
}

static void earlier_writes_are_late(void **state)
{
    (void)state;
    const uint64_t since = k.index;
    assert_int_equal(put("ns/a", since)->status, BATON_OK);
    (void)forget();
    kit_wait(&k, 1);
    assert_false(runs());
    assert_int_equal(put("ns/a", since)->reason, REASON_WRITE_LATE);
    assert_int_equal(put("ns/unused", since)->reason, REASON_WRITE_LATE);
    assert_int_equal(put("ns2/a", since)->status, BATON_OK);
    assert_int_equal(put("ns/a", k.index)->status, BATON_OK);
}

static void a_former_holder_holds_up_the_next(void **state)
{
    struct session_view view;
    (void)state;
    (void)kit_session(&k, lease, "ns/alice/laptop/t", 0);
    (void)forget();
    kit_wait(&k, 1);
    const uint64_t next = kit_session(&k, lease, "ns/alice/phone/t", 0);
    assert_int_equal(registry_session(k.r, next, &view), BATON_OK);
    assert_true(view.group_waits);
}

static void it_waits_for_the_upgrade(void **state)
{
    Pb__ForgetNamespace op = PB__FORGET_NAMESPACE__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    uint32_t reason = REASON_NONE;
    int64_t detail = 0;
    (void)state;
    c.version = COMMAND_VERSION_TENANTS - 1;
    c.op_case = PB__COMMAND__OP_FORGET_NAMESPACE;
    c.forget_namespace = &op;
    assert_int_equal(registry_check_command(&c, &reason, &detail),
                     BATON_UNSUPPORTED);
    assert_int_equal(reason, REASON_UPGRADE);
}

/* No test has time to search for two names with one head, so this one changes
 * the rest of a parent and of a dedup record. */
static void the_head_of_a_digest_is_not_enough(void **state)
{
    (void)state;
    const uint64_t since = k.index;
    const pool_index s = find_session(k.r, reserve("ns", 0)->id);
    session_extra_need(k.r, session_at(k.r, s))->parent.rest++;
    assert_int_equal(put("ns2/a", since)->status, BATON_OK);
    forget_group("ns/alice");
    assert_int_equal(k.r->sessions_live, 1);
    assert_int_equal(put("ns/alice", since)->reason, REASON_WRITE_LATE);
    record_at(k.r, k.r->shared.dedups.last)->dedup.rest++;
    assert_int_equal(put("ns/alice", since)->status, BATON_OK);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, start, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(it_goes_on_from_any_checkpoint),
        TEST(earlier_writes_are_late),
        TEST(a_former_holder_holds_up_the_next),
        TEST(it_waits_for_the_upgrade),
        TEST(the_head_of_a_digest_is_not_enough),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
