/* placement_test.c - the stored cluster map in the registry. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "client/names/cluster_map.h"
#include "session/placement.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/session/registry_kit.h"
#include "tests/unit/session/registry_noise.h"

#define HOME "h:1,h:2"

static Pb__ClusterMap map_of(const char *text, uint32_t own)
{
    Pb__ClusterMap m = PB__CLUSTER_MAP__INIT;
    m.map = (char *)(uintptr_t)text;
    m.home = HOME;
    m.own = own;
    return m;
}

static const struct reply *set(struct kit *k, uint64_t lease,
                               Pb__SetClusterMap *op)
{
    Pb__Command c = PB__COMMAND__INIT;
    c.op_case = PB__COMMAND__OP_SET_CLUSTER_MAP;
    c.set_cluster_map = op;
    return kit_client(k, lease, &c);
}

static const struct reply *set_current(struct kit *k, uint64_t lease,
                                       Pb__ClusterMap current)
{
    Pb__SetClusterMap op = PB__SET_CLUSTER_MAP__INIT;
    op.current = &current;
    op.expected = placement_revision(k->r);
    return set(k, lease, &op);
}

static void random_name(struct noise *noise, char out[8])
{
    const uint32_t n = 1 + noise_below(noise, 3);
    for (uint32_t i = 0; i < n; i++) {
        out[i] = (char)('a' + noise_below(noise, 2));
    }
    out[n] = '\0';
}

static void test_nodes_and_clients_agree(void **state)
{
    static const char *const places[] = {HOME, "b:1", "c:1,c:2", "[::1]:7"};
    static struct cluster_map typed;
    static struct cluster_map read;
    struct noise noise = {.seed = 1};
    struct kit k;
    uint32_t valid_n = 0;
    (void)state;
    kit_init(&k);
    const uint64_t lease = kit_lease(&k, 1, "admin");
    for (int round = 0; round < 400; round++) {
        char text[256] = "";
        char stored[256];
        char name[8];
        char error[256];
        for (uint32_t i = noise_below(&noise, 6); i > 0; i--) {
            random_name(&noise, name);
            (void)snprintf(text + strlen(text), 32, "%s%s=%s%s", name,
                           noise_one_in(&noise, 2) ? "*" : "",
                           places[noise_below(&noise, 4)], i > 1 ? "," : "");
        }
        struct cluster_settings from = {{text, "map"}, {HOME, "home"}};
        if (!cluster_map_read(&typed, &from, error, sizeof error)) {
            continue; /* a pattern came twice */
        }
        valid_n++;
        assert_true(cluster_map_write(&typed, HOME, stored, sizeof stored));
        from.map.text = stored;
        assert_true(cluster_map_read(&read, &from, error, sizeof error));
        assert_int_equal(set_current(&k, lease, map_of(stored, 0))->status,
                         BATON_OK);
        for (int i = 0; i < 20; i++) {
            random_name(&noise, name);
            const uint32_t at = cluster_map_find(&typed, name);
            const char *want = at == 0 ? HOME : typed.clusters[at].endpoints;
            const struct bytes got = placement_endpoints(k.r, at);
            assert_int_equal(cluster_map_find(&read, name), at);
            assert_int_equal(placement_owner(k.r, codec_text(name)), at);
            assert_int_equal(got.n, strlen(want));
            assert_memory_equal(got.data, want, got.n);
        }
    }
    assert_true(valid_n > 200);
    kit_fini(&k);
}

static void test_any_text_is_safe(void **state)
{
    struct noise noise = {.seed = 2};
    struct kit k;
    (void)state;
    kit_init(&k);
    const uint64_t lease = kit_lease(&k, 1, "admin");
    for (int round = 0; round < 500; round++) {
        char text[16] = "";
        for (uint32_t i = noise_below(&noise, sizeof text); i > 0; i--) {
            text[i - 1] = "a*|=,"[noise_below(&noise, 5)];
        }
        assert_int_equal(set_current(&k, lease, map_of(text, 1))->status,
                         BATON_OK);
        const uint32_t owner = placement_owner(k.r, codec_text("aa"));
        assert_true(placement_endpoints(k.r, owner).n < sizeof text);
        assert_int_equal(placement_endpoints(k.r, PLACEMENT_NOBODY).n, 0);
    }
    kit_fini(&k);
}

static void test_refusals_of_the_command(void **state)
{
    static char longest[PLACEMENT_MAP_BYTES_MAX + 2];
    Pb__ClusterMap map = map_of("ns=b:1", 0);
    Pb__SetClusterMap op = PB__SET_CLUSTER_MAP__INIT;
    struct kit k;
    (void)state;
    kit_init(&k);
    const uint64_t lease = kit_lease(&k, 1, "admin");
    assert_int_equal(set(&k, lease, &op)->reason, REASON_CLUSTER_MAP);
    memset(longest, 'a', PLACEMENT_MAP_BYTES_MAX + 1);
    const Pb__ClusterMap wrong[] = {map_of(longest, 0), map_of("\n", 0),
                                    map_of("", PLACEMENT_NOBODY + 1)};
    for (size_t i = 0; i < countof(wrong); i++) {
        assert_int_equal(set_current(&k, lease, wrong[i])->reason,
                         REASON_CLUSTER_MAP);
    }
    op.current = &map;
    op.expected = 1;
    assert_int_equal(set(&k, lease, &op)->reason, REASON_MAP_CHANGED);
    (void)kit_session(&k, lease, "ns/g/d/t", 0);
    assert_int_equal(set_current(&k, lease, map)->reason,
                     REASON_NAMESPACE_IN_USE);
    k.version = COMMAND_VERSION_TENANTS - 1;
    assert_int_equal(set_current(&k, lease, map_of("", 0))->status,
                     BATON_UNSUPPORTED);
    assert_int_equal(placement_revision(k.r), 0);
    kit_fini(&k);
}

static void test_force_closes_only_what_leaves(void **state)
{
    Pb__ClusterMap current = map_of("", 0);
    Pb__ClusterMap next = map_of("ns=b:1", 0);
    Pb__SetClusterMap op = PB__SET_CLUSTER_MAP__INIT;
    struct kit_rows rows = {0};
    struct kit k;
    struct kit loaded;
    (void)state;
    kit_init(&k);
    const uint64_t lease = kit_lease(&k, 1, "admin");
    const uint64_t holder = kit_session(&k, lease, "ns/g/d/one", 0);
    const uint64_t staying = kit_session(&k, lease, "other/g/d/t", 0);
    const uint64_t late = kit_session(&k, lease, "ns/g/d/two", 0);
    uint64_t ids[SWEEP_MAX] = {holder, staying, holder, 999};
    op.current = &current;
    op.next = &next;
    op.force = true;
    op.sessions = ids;
    op.n_sessions = 4;
    const struct reply reply = *set(&k, lease, &op);
    assert_int_equal(reply.id, 1);
    assert_int_equal(kit_holder(&k, "other/g"), staying);

    kit_checkpoint(&k, &rows);
    kit_restore(&k, &rows, &loaded);
    assert_int_equal(kit_open(&loaded, lease, "ns/g/d/t", 0, 1)->reason,
                     REASON_MOVING);
    assert_int_equal(set_current(&loaded, lease, next)->reason,
                     REASON_NAMESPACE_IN_USE);
    op.expected = reply.revision;
    op.n_sessions = placement_evictees(loaded.r, &op, ids);
    assert_int_equal(op.n_sessions, 1);
    assert_int_equal(ids[0], late);
    assert_int_equal(set(&loaded, lease, &op)->id, 0);
    assert_true(set_current(&loaded, lease, next)->detail >= LEASE_TTL_MIN_MS);
    assert_int_equal(kit_open(&loaded, lease, "ns/g/d/t", 0, 1)->reason,
                     REASON_OTHER_CLUSTER);
    assert_int_equal(loaded.out->reply.detail, 1);
    kit_rows_fini(&rows);
    kit_fini(&loaded);
    kit_fini(&k);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_nodes_and_clients_agree),
        cmocka_unit_test(test_any_text_is_safe),
        cmocka_unit_test(test_refusals_of_the_command),
        cmocka_unit_test(test_force_closes_only_what_leaves),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
