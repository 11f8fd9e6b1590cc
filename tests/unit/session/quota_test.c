/* Quotas, and the shares that leave room for other namespaces and identities.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "domain/share.h"
#include "session/access/revoked.h"
#include "session/usage.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/session/registry_kit.h"

/* Each limit is 132, so one owner alone gets 128. */
#define LIMIT_N 132u
#define SHARE_N 128u

static uint64_t start(struct kit *k, uint32_t version)
{
    struct registry_limits limits = KIT_LIMITS;
    limits.groups_n = limits.devices_n = 1024;
    limits.scope_extras_n = 1024;
    limits.leases_n = limits.window_blocks_n = 2 * LIMIT_N;
    limits.states_n = LIMIT_N;
    kit_init_limits(k, &limits);
    k->version = version;
    return kit_lease(k, 1, "");
}

/* Continues on a replica that has loaded the rows. */
static void restart(struct kit *k)
{
    struct kit_rows rows = {0};
    struct kit loaded;
    kit_checkpoint(k, &rows);
    kit_restore(k, &rows, &loaded);
    kit_rows_fini(&rows);
    kit_fini(k);
    *k = loaded;
}

static void assert_limit(const struct reply *r, uint32_t reason, uint64_t max)
{
    assert_int_equal(r->status, BATON_LIMIT);
    assert_int_equal(r->reason, reason);
    assert_int_equal(r->detail, max);
}

static const char *nth(const char *format, uint32_t n)
{
    static char text[64];
    (void)snprintf(text, sizeof text, format, n);
    return text;
}

static const struct reply *set_quota(struct kit *k, uint64_t lease,
                                     uint32_t fields, struct quota quota)
{
    Pb__Quota message = quota_to_message(&quota);
    Pb__SetQuota op = PB__SET_QUOTA__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    op.namespace_ = (char *)"big";
    op.quota = &message;
    op.fields = fields;
    c.op_case = PB__COMMAND__OP_SET_QUOTA;
    c.set_quota = &op;
    return kit_client(k, lease, &c);
}

static void limit_sessions(struct kit *k, uint64_t lease)
{
    Pb__SetLimits op = PB__SET_LIMITS__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    op.sessions_max = LIMIT_N;
    c.op_case = PB__COMMAND__OP_SET_LIMITS;
    c.set_limits = &op;
    assert_int_equal(kit_client(k, lease, &c)->status, BATON_OK);
}

static void test_a_quota_replaces_the_share_of_sessions(void **state)
{
    struct kit k;
    const uint64_t lease = start(&k, COMMAND_VERSION);
    (void)state;
    limit_sessions(&k, lease);
    for (uint32_t n = 0; n < SHARE_N; n++) {
        (void)kit_session(&k, lease, nth("big/g/d/%u", n), 0);
    }
    assert_limit(kit_open(&k, lease, "big/g/d/a", 0, 1), REASON_SESSIONS_SHARE,
                 SHARE_N);
    (void)kit_session(&k, lease, "small/g/d/a", 0);
    assert_int_equal(
        set_quota(&k, lease, 1, (struct quota){{SHARE_N + 1}})->status, 0);
    restart(&k);
    (void)kit_session(&k, lease, "big/g/d/a", 0);
    assert_limit(kit_open(&k, lease, "big/g/d/b", 0, 1), REASON_SESSIONS_QUOTA,
                 SHARE_N + 1);
    kit_fini(&k);
}

static void test_older_commands_have_no_share(void **state)
{
    struct kit k;
    const uint64_t lease = start(&k, COMMAND_VERSION_TENANTS - 1);
    (void)state;
    limit_sessions(&k, lease);
    for (uint32_t n = 0; n < LIMIT_N; n++) {
        (void)kit_session(&k, lease, nth("big/g/d/%u", n), 0);
    }
    assert_int_equal(set_quota(&k, lease, 1, (struct quota){{1}})->status,
                     BATON_UNSUPPORTED);
    kit_fini(&k);
}

static void test_a_quota_alone_keeps_its_namespace(void **state)
{
    struct kit k;
    struct registry_counts counts;
    const uint64_t lease = start(&k, COMMAND_VERSION);
    (void)state;
    assert_int_equal(set_quota(&k, lease, 0, (struct quota){{1}})->reason,
                     REASON_QUOTA);
    assert_int_equal(set_quota(&k, lease, 16, (struct quota){{1}})->reason,
                     REASON_QUOTA);
    assert_int_equal(
        set_quota(&k, lease, 1, (struct quota){{QUOTA_MAX + 1}})->reason,
        REASON_QUOTA);
    (void)set_quota(&k, lease, 15, (struct quota){{1, 2, 3, 4}});
    (void)set_quota(&k, lease, 5, (struct quota){{0, 9, 7, 9}});
    (void)kit_close(&k, lease, kit_session(&k, lease, "big/g/d/a", 0), 0);
    restart(&k);
    const struct quota left = registry_quota(k.r, codec_text("big"));
    assert_memory_equal(&left, (&(struct quota){{0, 2, 7, 4}}), sizeof left);
    (void)set_quota(&k, lease, 15, (struct quota){{0}});
    registry_counts(k.r, &counts);
    assert_int_equal(counts.namespaces, 0);
    kit_fini(&k);
}

static const struct reply *resign_with_state(struct kit *k, uint64_t lease,
                                             const char *device)
{
    char tab[80];
    struct kit_path path;
    Pb__Resign op = PB__RESIGN__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    /* The second device of its group, so the group's scope keeps no state. */
    (void)snprintf(tab, sizeof tab, "%s/t", device);
    (void)kit_session(k, lease, tab, -50);
    kit_path(&path, device);
    op.scope = &path.path;
    op.epoch = kit_epoch(k, device);
    op.state = codec_binary(codec_text("state"));
    c.op_case = PB__COMMAND__OP_RESIGN;
    c.resign = &op;
    return kit_client(k, lease, &c);
}

static void test_states_leave_room(void **state)
{
    struct kit k;
    const uint64_t lease = start(&k, COMMAND_VERSION);
    (void)state;
    (void)kit_session(&k, lease, "big/g/first/t", 50);
    for (uint32_t n = 0; n < SHARE_N; n++) {
        assert_int_equal(
            resign_with_state(&k, lease, nth("big/g/%u", n))->status, 0);
    }
    restart(&k);
    assert_limit(resign_with_state(&k, lease, "big/g/a"), REASON_STATES_SHARE,
                 SHARE_N);
    assert_int_equal(resign_with_state(&k, lease, "small/g/a")->status, 0);
    kit_fini(&k);
}

static const struct reply *open_worker(struct kit *k, uint64_t lease,
                                       const char *group, uint32_t partitions)
{
    struct kit_path path;
    uint8_t secret[16] = {0};
    Pb__OpenSession op = PB__OPEN_SESSION__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    kit_path(&path, group);
    op.path = &path.path;
    op.tab = (char *)"w";
    op.secret = codec_binary((struct bytes){secret, sizeof secret});
    op.partitions = partitions;
    op.weight = 1;
    c.op_case = PB__COMMAND__OP_OPEN_SESSION;
    c.open_session = &op;
    return kit_client(k, lease, &c);
}

static void test_partitions_leave_room(void **state)
{
    struct kit k;
    const uint64_t lease = start(&k, COMMAND_VERSION);
    (void)state;
    const uint32_t max = (uint32_t)open_worker(&k, lease, "big/g", 400)->detail;
    assert_int_equal(k.out->reply.reason, REASON_PARTITIONS_CLUSTER);
    const uint32_t share = (uint32_t)share_max((struct share_use){0, 0, max});
    assert_limit(open_worker(&k, lease, "big/g", share + 1),
                 REASON_PARTITIONS_SHARE, share);
    assert_int_equal(open_worker(&k, lease, "big/g", share)->status, 0);
    assert_int_equal(open_worker(&k, lease, "small/g", 1)->status, 0);
    kit_fini(&k);
}

static const struct reply *open_lease_as(struct kit *k, const char *actor,
                                         uint32_t n)
{
    uint32_t nonce[4] = {n, 1, 2, 3};
    Pb__OpenLease op = PB__OPEN_LEASE__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    op.nonce = codec_binary((struct bytes){(uint8_t *)nonce, sizeof nonce});
    op.ttl_ms = 10000;
    c.version = k->version;
    c.actor = (char *)actor;
    c.op_case = PB__COMMAND__OP_OPEN_LEASE;
    c.open_lease = &op;
    return kit_apply(k, &c);
}

static void test_leases_leave_room(void **state)
{
    struct kit k;
    (void)start(&k, COMMAND_VERSION);
    (void)state;
    for (uint32_t n = 0; n < SHARE_N; n++) {
        assert_int_equal(open_lease_as(&k, "big", n)->status, BATON_OK);
    }
    restart(&k);
    assert_limit(open_lease_as(&k, "big", SHARE_N), REASON_LEASES_SHARE,
                 SHARE_N);
    assert_int_equal(open_lease_as(&k, "small", SHARE_N)->status, BATON_OK);
    kit_fini(&k);
}

/* Each reply takes a block of its own, and none is acknowledged. */
static const struct reply *hoard_reply(struct kit *k, uint64_t lease,
                                       uint32_t n)
{
    Pb__CloseSession op = PB__CLOSE_SESSION__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    op.session = 1;
    c.version = k->version;
    c.lease = lease;
    c.sequence = 1 + 16 * (uint64_t)n;
    c.op_case = PB__COMMAND__OP_CLOSE_SESSION;
    c.close_session = &op;
    return kit_apply(k, &c);
}

static void test_kept_replies_leave_room(void **state)
{
    struct kit k;
    (void)start(&k, COMMAND_VERSION);
    (void)state;
    const uint64_t big = open_lease_as(&k, "big", 0)->id;
    const uint64_t small = open_lease_as(&k, "small", 1)->id;
    for (uint32_t n = 0; n < SHARE_N; n++) {
        assert_int_equal(hoard_reply(&k, big, n)->status, BATON_NOT_FOUND);
    }
    restart(&k);
    assert_int_equal(hoard_reply(&k, big, SHARE_N)->reason,
                     REASON_WINDOW_REPLIES);
    assert_int_equal(hoard_reply(&k, small, 0)->status, BATON_NOT_FOUND);
    kit_fini(&k);
}

static const struct reply *revoke_user(struct kit *k, uint64_t lease,
                                       const char *whose)
{
    struct kit_path path;
    Pb__RevokeTokens op = PB__REVOKE_TOKENS__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    kit_path(&path, whose);
    op.whose = &path.path;
    c.version = k->version;
    c.op_case = PB__COMMAND__OP_REVOKE;
    c.revoke = &op;
    revoked_seal(&c, 1800000000000ull);
    return kit_client(k, lease, &c);
}

static void test_revocations_leave_room(void **state)
{
    struct kit k;
    const uint64_t lease = start(&k, COMMAND_VERSION);
    const uint64_t share = share_max((struct share_use){0, 0, 512});
    (void)state;
    for (uint32_t n = 0; n < share; n++) {
        assert_int_equal(revoke_user(&k, lease, nth("big/%u", n))->status, 0);
    }
    restart(&k);
    assert_limit(revoke_user(&k, lease, "big/a"), REASON_REVOCATIONS_SHARE,
                 share);
    assert_int_equal(revoke_user(&k, lease, "big/0")->status, BATON_OK);
    assert_int_equal(revoke_user(&k, lease, "small/a")->status, BATON_OK);
    kit_fini(&k);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_quota_replaces_the_share_of_sessions),
        cmocka_unit_test(test_older_commands_have_no_share),
        cmocka_unit_test(test_a_quota_alone_keeps_its_namespace),
        cmocka_unit_test(test_states_leave_room),
        cmocka_unit_test(test_partitions_leave_room),
        cmocka_unit_test(test_leases_leave_room),
        cmocka_unit_test(test_kept_replies_leave_room),
        cmocka_unit_test(test_revocations_leave_room),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
