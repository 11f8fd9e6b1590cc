/* node_watch_set_test.c - watches of a set of groups, and the holders that come
 * with a group's state. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proto/codec.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/node/node_watch_rig.h"

#define ACME ((struct rig_filter){.namespace_name = "acme"})

/* The marks that client 0 has got. */
static struct {
    uint32_t loaded_n;
    uint32_t refused_n;
    uint64_t number;
    uint64_t holders_since;
    uint32_t holders_n;
    uint64_t epochs[HOLDERS_OF_GROUP_MAX];
    char last_tab[NAME_BYTES_MAX + 1];
} told;

static void tap(void *arg, uint32_t client, const Pb__ClientMessage *m)
{
    (void)arg;
    told.refused_n += client == 0 ? (uint32_t)m->watch->n_refused : 0;
    for (size_t i = 0; client == 0 && i < m->watch->n_loaded; i++) {
        const Pb__GroupMark *mark = m->watch->loaded[i];
        told.loaded_n++;
        told.number = mark->number;
        told.holders_since = mark->holders_since;
        told.holders_n = (uint32_t)mark->n_holders;
        for (size_t j = 0; j < mark->n_holders; j++) {
            told.epochs[j] = mark->holders[j]->epoch;
            (void)snprintf(told.last_tab, sizeof told.last_tab, "%s/%s",
                           mark->holders[j]->device, mark->holders[j]->tab);
        }
    }
}

/* Returns a lease. */
static uint64_t begin(struct rig *r, size_t history_bytes)
{
    rig_init(r, &rig_many, history_bytes);
    memset(&told, 0, sizeof told);
    r->tap = tap;
    r->set = true;
    return rig_lease(r, 1);
}

static void load(struct rig *r, const char *group)
{
    rig_put_group(r, 0, group, r->kit.index);
    rig_settle(r);
}

static void test_a_set_gets_only_its_groups(void **state)
{
    struct rig *r = *state;
    const uint64_t l = begin(r, 1u << 20);
    const uint64_t first = rig_quick_session(r, l, "acme/alice/d/first");
    (void)rig_quick_session(r, l, "acme/bob/d/first");
    const struct rig_client *c = rig_watch(r, 0, ACME);
    rig_settle(r);
    assert_true(c->synced);
    assert_int_equal(c->sessions_n, 0);
    load(r, "alice");
    assert_int_equal(told.number, r->kit.index);
    assert_true(rig_believes(c, first));
    (void)rig_quick_session(r, l, "acme/bob/d/second");
    assert_int_equal(watches_looked(r->ws), 0);
    (void)rig_quick_session(r, l, "other/alice/d/second");
    (void)rig_quick_session(r, l, "acme/alice/d/second");
    rig_assert_true_belief(r, c, (struct rig_filter){"acme", "alice", 0, 0});
    assert_false(watches_lag(r->ws));
    rig_put_group(r, 0, "alice", 0);
    (void)rig_quick_session(r, l, "acme/alice/d/third");
    assert_int_equal(c->batches, 1);
    assert_int_equal(watches_groups(r->ws), 0);
    rig_fini(r);
}

/* The watch falls behind in the middle of a large group's state, and another
 * group waits behind that one. */
static void test_a_state_fits_into_a_lagging_stream(void **state)
{
    struct rig *r = *state;
    const uint64_t l = begin(r, 1u << 20);
    uint64_t ids[300];
    for (uint32_t i = 0; i < countof(ids); i++) {
        char path[64];
        (void)snprintf(path, sizeof path, "acme/large/d%u/t", i);
        ids[i] = rig_quick_session(r, l, path);
    }
    struct rig_client *c = rig_watch(r, 0, ACME);
    rig_settle(r);
    rig_put_group(r, 0, "large", 1);
    rig_put_group(r, 0, "small", 2);
    c->room = WATCH_SPACE_BYTES;
    (void)rig_pump(r);
    assert_in_range(c->sessions_n, 1, countof(ids) - 1);
    c->takes = false;
    for (uint32_t i = 0; i < countof(ids); i += 7) {
        rig_quick_close(r, l, ids[i]);
    }
    rig_quick_close(r, l, rig_quick_session(r, l, "acme/small/d/gone"));
    (void)rig_quick_session(r, l, "acme/small/d/stays");
    rig_settle(r);
    assert_int_equal(told.loaded_n, 2);
    assert_int_equal(c->resets, 0);
    rig_assert_true_belief(r, c, ACME);
    rig_fini(r);
}

static void keep(struct rig *r, const char *group, bool more)
{
    Pb__SetChange change = PB__SET_CHANGE__INIT;
    change.keep = (char **)(uintptr_t)&group;
    change.n_keep = 1;
    change.more = more;
    assert_int_equal(rig_change(r, 0, "acme", &change), BATON_OK);
}

/* Few revisions are passed alone, many in a catch-up batch. */
static void test_a_resumed_set_waits_for_its_groups(void **state)
{
    struct rig *r = *state;
    for (uint32_t others_n = 1; others_n <= 100; others_n *= 100) {
        const uint64_t l = begin(r, 1u << 20);
        const uint64_t from = r->kit.index + 1;
        const uint64_t alice = rig_quick_session(r, l, "acme/alice/d/t");
        for (uint32_t i = 0; i < others_n; i++) {
            rig_quick_close(r, l, rig_quick_session(r, l, "acme/carol/d/t"));
        }
        const uint64_t bob = rig_quick_session(r, l, "acme/bob/d/t");
        const struct rig_client *c =
            rig_watch(r, 0, (struct rig_filter){"acme", NULL, 0, from});
        keep(r, "bob", true);
        rig_settle(r);
        assert_int_equal(c->batches, 0);
        keep(r, "alice", false);
        rig_settle(r);
        assert_int_equal(c->batches, 2);
        assert_true(rig_believes(c, alice) && rig_believes(c, bob));
        assert_int_equal(told.loaded_n + c->scopes, 0);
        rig_fini(r);
    }
}

/* A slot's events are erased with its parent, whose name the set may lack. */
static void test_erased_events_reset_and_empty_a_set(void **state)
{
    struct rig *r = *state;
    const uint64_t l = begin(r, 1u << 20);
    struct rig_client *c = rig_watch(r, 0, ACME);
    load(r, "alice");
    c->takes = false;
    (void)rig_quick_session(r, l, "acme/alice/d/t");
    rig_forget(r, l, "acme/alice");
    rig_settle(r);
    assert_int_equal(c->resets, 1);
    assert_int_equal(watches_groups(r->ws), 0);
    rig_fini(r);
}

static void test_a_namespace_leaves_room_for_another(void **state)
{
    struct rig *r = *state;
    const uint32_t max = RIG_CLIENTS_MAX * WATCH_GROUPS_EACH;
    (void)begin(r, 1u << 20);
    (void)rig_watch(r, 0, ACME);
    for (uint32_t i = 0; i < max; i++) {
        char group[16];
        (void)snprintf(group, sizeof group, "g%u", i);
        rig_put_group(r, 0, group, 1);
    }
    rig_settle(r);
    assert_in_range(told.refused_n, 1, max / 16);
    assert_int_equal(told.loaded_n, max - told.refused_n);
    r->set = false;
    r->groups = (const char *[]){"alice", NULL};
    (void)rig_watch(r, 1, (struct rig_filter){.namespace_name = "other"});
    watches_close_conn(r->ws, 1);
    rig_settle(r);
    assert_int_equal(watches_groups(r->ws), 1);
    rig_fini(r);
}

static void test_bad_requests_are_refused(void **state)
{
    struct rig *r = *state;
    uint32_t reason = 0;
    const uint64_t l = begin(r, 1u << 20);
    const struct rig_filter filters[] = {
        {NULL, NULL, 0, 0}, {"acme", "alice", 0, 0}, {"acme", NULL, l, 0}};
    for (size_t i = 0; i < countof(filters); i++) {
        assert_int_equal(rig_try_watch(r, 0, 100, filters[i], &reason),
                         BATON_INVALID);
    }
    Pb__SetChange change = PB__SET_CHANGE__INIT;
    assert_int_equal(rig_change(r, 0, "acme", &change), BATON_NOT_FOUND);
    /* Access control would have judged the wrong namespace. */
    (void)rig_watch(r, 0, ACME);
    assert_int_equal(rig_change(r, 0, "other", &change), BATON_INVALID);
    (void)rig_watch(r, 0, ACME);
    change.drop = (char *[]){""};
    change.n_drop = 1;
    assert_int_equal(rig_change(r, 0, "acme", &change), BATON_INVALID);
    assert_int_equal(watches_count(r->ws), 0);
    rig_fini(r);
}

static void test_named_groups_come_with_whole_revisions(void **state)
{
    struct rig *r = *state;
    const uint64_t l = begin(r, 1u << 20);
    (void)rig_quick_session(r, l, "acme/alice/d/t");
    (void)rig_quick_session(r, l, "acme/bob/d/t");
    const uint64_t from = r->kit.index + 1;
    r->set = false;
    const struct rig_client *all = rig_watch(r, 1, ACME);
    r->groups = (const char *[]){"alice", "nobody", NULL};
    const struct rig_client *live = rig_watch(r, 0, ACME);
    rig_settle(r);
    assert_true(live->synced);
    rig_assert_true_belief(r, live, (struct rig_filter){"acme", "alice", 0, 0});
    (void)rig_quick_session(r, l, "acme/bob/d/other");
    const uint32_t before_n = all->events;
    (void)kit_close_lease(&r->kit, l, false);
    rig_publish(r);
    while (kit_due_some(&r->kit, 1) == 1) {
        rig_publish(r);
    }
    const struct rig_client *late =
        rig_watch(r, 2, (struct rig_filter){"acme", NULL, 0, from});
    rig_settle(r);
    assert_int_equal(live->batches, 1);
    assert_int_equal(live->events, all->events - before_n);
    assert_int_equal(late->events, live->events);
    rig_fini(r);
}

/* --- holders -------------------------------------------------------------- */

/* Returns the epoch: the session is the group's only one. */
static uint64_t lead_once(struct rig *r, uint64_t lease, const char *path)
{
    const uint64_t id = rig_quick_session(r, lease, path);
    rig_quick_close(r, lease, id);
    return id;
}

static void test_an_empty_group_has_its_latest_holders(void **state)
{
    struct rig *r = *state;
    const uint64_t l = begin(r, 1u << 20);
    (void)rig_quick_session(r, l, "acme/stays/d/t");
    const uint64_t first = lead_once(r, l, "acme/alice/laptop/a");
    (void)lead_once(r, l, "acme/bob/tv/b");
    (void)lead_once(r, l, "other/alice/tv/b");
    const uint64_t second = lead_once(r, l, "acme/alice/phone/c");
    (void)rig_watch(r, 0, ACME);
    load(r, "alice");
    assert_int_equal(told.holders_since, 0);
    assert_int_equal(told.holders_n, 2);
    assert_true(told.epochs[0] == first && told.epochs[1] == second);
    assert_string_equal(told.last_tab, "phone/c");
    for (uint32_t i = 0; i < HOLDERS_OF_GROUP_MAX - 1; i++) {
        (void)lead_once(r, l, "acme/alice/phone/c");
    }
    load(r, "alice");
    assert_int_equal(told.holders_since, first);
    assert_int_equal(told.epochs[0], second);
    rig_forget(r, l, "acme/alice");
    load(r, "alice");
    assert_int_equal(told.holders_since, r->kit.index);
    assert_int_equal(told.holders_n, 0);
    rig_fini(r);
}

static void test_a_forgotten_namespace_has_no_holders(void **state)
{
    struct rig *r = *state;
    struct holders_of_group known;
    const uint64_t l = begin(r, 1u << 20);
    const struct event end = {.kind = EVENT_NAMESPACE_FORGOTTEN,
                              .namespace_name = codec_text("acme"),
                              .group = codec_text("")};
    (void)lead_once(r, l, "acme/alice/laptop/a");
    (void)lead_once(r, l, "other/alice/laptop/a");
    holders_put(r->holders, r->kit.index + 1, &end, 1);
    (void)holders_get(r->holders, end.namespace_name, codec_text("alice"),
                      &known);
    assert_true(known.n == 0 && known.since == r->kit.index + 1);
    (void)holders_get(r->holders, codec_text("other"), codec_text("alice"),
                      &known);
    assert_true(known.n == 1 && known.since == 0);
    rig_fini(r);
}

static void test_dropped_holders_are_reported(void **state)
{
    struct rig *r = *state;
    const uint64_t l = begin(r, 8u << 10);
    uint64_t epochs[20];
    (void)rig_quick_session(r, l, "acme/stays/d/t");
    (void)rig_watch(r, 0, ACME);
    for (uint32_t n = 1; n <= countof(epochs); n++) {
        epochs[n - 1] = lead_once(r, l, "acme/alice/d/t");
        for (uint32_t i = 0; i < n; i++) {
            (void)lead_once(r, l, "acme/bob/a-longer-name/t");
        }
        load(r, "alice");
        assert_in_range(told.holders_n, 1, n);
        assert_memory_equal(told.epochs, epochs + n - told.holders_n,
                            told.holders_n * sizeof *epochs);
        assert_true(told.holders_n == n ||
                    epochs[n - told.holders_n - 1] <= told.holders_since);
        assert_true(told.holders_since < told.epochs[0]);
    }
    assert_true(told.holders_since > 0);
    holders_reset(r->holders, r->kit.index);
    load(r, "alice");
    assert_int_equal(told.holders_since, r->kit.index);
    assert_int_equal(told.holders_n, 0);
    rig_fini(r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_set_gets_only_its_groups),
        cmocka_unit_test(test_a_state_fits_into_a_lagging_stream),
        cmocka_unit_test(test_a_resumed_set_waits_for_its_groups),
        cmocka_unit_test(test_erased_events_reset_and_empty_a_set),
        cmocka_unit_test(test_a_namespace_leaves_room_for_another),
        cmocka_unit_test(test_bad_requests_are_refused),
        cmocka_unit_test(test_named_groups_come_with_whole_revisions),
        cmocka_unit_test(test_an_empty_group_has_its_latest_holders),
        cmocka_unit_test(test_a_forgotten_namespace_has_no_holders),
        cmocka_unit_test(test_dropped_holders_are_reported),
    };
    return cmocka_run_group_tests(tests, rig_make, rig_drop);
}
