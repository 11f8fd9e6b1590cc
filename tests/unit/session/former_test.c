/* former_test.c - tests the waits for former holders that outlast their scope
 * or their cluster. tests/script/registry/former.txt has the usual ones. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "proto/codec.h"
#include "session/recovery.h"
#include "session/table/hash.h"
#include "session/table/remnants.h"
#include "session/views.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/session/registry_kit.h"

#define USERS_N (2 * REMNANTS_MAX)

static struct session_view view_of(const struct kit *k, uint64_t session)
{
    struct session_view view;
    assert_int_equal(registry_session(k->r, session, &view), BATON_OK);
    return view;
}

/* Returns true if a new session there waits in both scopes. */
static bool newcomer_waits(struct kit *k, uint64_t lease, const char *path)
{
    const uint64_t session = kit_session(k, lease, path, 0);
    const struct session_view view = view_of(k, session);
    assert_int_equal(view.device_waits, view.group_waits);
    assert_int_equal(kit_close(k, lease, session, 0)->status, BATON_OK);
    return view.group_waits;
}

static void forget(struct kit *k, uint64_t lease, const char *group)
{
    struct kit_path path;
    Pb__Forget op = PB__FORGET__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    kit_path(&path, group);
    op.group = &path.path;
    c.op_case = PB__COMMAND__OP_FORGET;
    c.forget = &op;
    assert_int_equal(kit_client(k, lease, &c)->status, BATON_OK);
}

static void more_forgotten_leaders_than_remnants(void **state)
{
    struct kit k;
    struct kit loaded;
    struct kit_rows rows = {.rows = NULL};
    char name[40];
    (void)state;
    kit_init(&k);
    k.unchecked = true;
    const uint64_t lease = kit_lease(&k, 1, "relay");
    for (uint32_t i = 0; i < USERS_N; i++) {
        (void)snprintf(name, sizeof name, "ns/user-%u/laptop/t", i);
        (void)kit_session(&k, lease, name, 0);
        (void)snprintf(name, sizeof name, "ns/user-%u", i);
        forget(&k, lease, name);
        kit_checkpoint(&k, &rows);
    }
    kit_restore(&k, &rows, &loaded);
    kit_fini(&k);
    for (uint32_t i = 0; i < USERS_N; i++) {
        (void)snprintf(name, sizeof name, "ns/user-%u/laptop/t", i);
        assert_true(newcomer_waits(&loaded, lease, name));
        kit_checkpoint(&loaded, &rows);
    }
    assert_false(newcomer_waits(&loaded, lease, "other/user-1/laptop/t"));
    kit_wait(&loaded, 60000);
    assert_false(newcomer_waits(&loaded, lease, "ns/user-1/laptop/t"));
    kit_rows_fini(&rows);
    kit_fini(&loaded);
}

/* A remnant's hash has only 16 bits for the namespace. */
static void another_namespace_never_waits(void **state)
{
    struct kit k;
    struct kit loaded;
    struct kit_rows rows = {.rows = NULL};
    char twin[16];
    char name[48];
    uint32_t tried_n = 0;
    (void)state;
    do {
        (void)snprintf(twin, sizeof twin, "n%u", tried_n++);
    } while ((uint16_t)hash_name(0, codec_text(twin), 0) !=
             (uint16_t)hash_name(0, codec_text("ns"), 0));
    kit_init(&k);
    k.unchecked = true;
    const uint64_t lease = kit_lease(&k, 1, "relay");
    /* The last one finds the list full. */
    for (uint32_t i = 0; i <= USERS_N; i++) {
        const char *own = i < USERS_N ? "ns" : "late";
        (void)snprintf(name, sizeof name, "%s/user-%u/laptop/t", own, i);
        (void)kit_session(&k, lease, name, 0);
        (void)snprintf(name, sizeof name, "%s/user-%u", own, i);
        forget(&k, lease, name);
        kit_checkpoint(&k, &rows);
    }
    kit_restore(&k, &rows, &loaded);
    kit_fini(&k);
    for (uint32_t i = 0; i < USERS_N; i++) {
        (void)snprintf(name, sizeof name, "ns/user-%u/laptop/t", i);
        assert_true(newcomer_waits(&loaded, lease, name));
        (void)snprintf(name, sizeof name, "%s/user-%u/laptop/t", twin, i);
        assert_false(newcomer_waits(&loaded, lease, name));
        (void)snprintf(name, sizeof name, "n%u/user-1/laptop/t", i);
        assert_false(newcomer_waits(&loaded, lease, name));
        kit_checkpoint(&loaded, &rows);
    }
    (void)snprintf(name, sizeof name, "late/user-%u/laptop/t", USERS_N);
    assert_true(newcomer_waits(&loaded, lease, name));
    kit_rows_fini(&rows);
    kit_fini(&loaded);
}

/* Some of the waits that merge have a fixed end already, and others don't. */
static void no_wait_lasts_longer_than_a_ttl(void **state)
{
    struct kit k;
    struct lease_view view;
    struct kit_rows rows = {.rows = NULL};
    char name[40];
    (void)state;
    kit_init(&k);
    k.unchecked = true;
    const uint64_t lease = kit_lease(&k, 1, "relay");
    assert_int_equal(registry_lease(k.r, lease, &view), BATON_OK);
    for (uint32_t i = 0; i < 2 * USERS_N; i++) {
        (void)snprintf(name, sizeof name, "ns/user-%u/laptop/t", i % USERS_N);
        (void)kit_session(&k, lease, name, 0);
        kit_wait(&k, 1);
        (void)snprintf(name, sizeof name, "ns/user-%u", i % USERS_N);
        forget(&k, lease, name);
        kit_checkpoint(&k, &rows);
    }
    (void)kit_session(&k, lease, "ns/user-0/phone/t", 0);
    const uint64_t last = kit_session(&k, lease, "ns/user-1/phone/t", 0);
    assert_true(view_of(&k, last).group_waits);
    kit_wait(&k, view.ttl_ms);
    assert_false(view_of(&k, last).group_waits);
    kit_rows_fini(&rows);
    kit_fini(&k);
}

static void a_right_outlasts_its_cluster(void **state)
{
    struct kit k;
    struct lease_view old;
    (void)state;
    kit_init(&k);
    const uint64_t lease = kit_lease(&k, 1, "cut off");
    assert_int_equal(registry_lease(k.r, lease, &old), BATON_OK);
    (void)kit_session(&k, lease, "ns/alice/laptop/t", 0);
    k.index += 100;
    registry_recover(k.r, (struct registry_jump){.index = k.index}, k.out);
    const uint64_t next = kit_lease(&k, 2, "relay");
    const uint64_t phone = kit_session(&k, next, "ns/alice/phone/t", 0);
    assert_true(view_of(&k, phone).group_waits);
    kit_wait(&k, old.ttl_ms - 1);
    assert_true(view_of(&k, phone).group_waits);
    kit_wait(&k, 1);
    assert_true(view_of(&k, phone).group_leader);
    assert_false(view_of(&k, phone).group_waits);
    kit_fini(&k);
}

static void older_entries_make_nobody_wait(void **state)
{
    struct kit k;
    (void)state;
    kit_init(&k);
    k.version = COMMAND_VERSION_FORMER - 1;
    const uint64_t lease = kit_lease(&k, 1, "relay");
    (void)kit_session(&k, lease, "ns/alice/laptop/t", 0);
    forget(&k, lease, "ns/alice");
    assert_false(newcomer_waits(&k, lease, "ns/alice/laptop/t"));
    kit_fini(&k);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(more_forgotten_leaders_than_remnants),
        cmocka_unit_test(another_namespace_never_waits),
        cmocka_unit_test(no_wait_lasts_longer_than_a_ttl),
        cmocka_unit_test(a_right_outlasts_its_cluster),
        cmocka_unit_test(older_entries_make_nobody_wait),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
