/* node_watch_roles_test.c - each kind of watch ends with the true roles, though
 * they change while its state is sent. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "session/shared/digest.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/node/node_watch_rig.h"

#define ROLES_N 300u /* more than two parts */

/* The holders that the watch has reported. A role's name is its index. */
static uint64_t told[ROLES_N];
static size_t rows_n;

static void tell(const Pb__Contender *c, uint64_t session)
{
    if (c != NULL) {
        told[strtoul(c->pool, NULL, 10)] = session;
    }
}

static void tap(void *arg, uint32_t client, const Pb__ClientMessage *m)
{
    (void)arg;
    (void)client;
    const Pb__WatchPart *part = m->watch;
    rows_n += part->n_roles;
    for (size_t i = 0; i < part->n_roles; i++) {
        tell(part->roles[i]->contender, part->roles[i]->session);
    }
    for (size_t i = 0; i < part->n_batches; i++) {
        for (size_t k = 0; k < part->batches[i]->n_events; k++) {
            const Pb__Event *e = part->batches[i]->events[k];
            tell(e->contender, e->session);
        }
    }
}

static uint64_t contend(struct rig *r, uint64_t lease, uint32_t role)
{
    char text[128];
    char hash[DIGEST_TEXT_BYTES];
    uint8_t secret[16] = {1};
    struct kit_path p;
    (void)snprintf(text, sizeof text, "%u/0", role);
    digest_group_text(codec_text("alice"), codec_text(text), hash);
    (void)snprintf(text, sizeof text, "acme/#slot-%.32s/slot/%u", hash, role);
    kit_path(&p, text);
    Pb__Contender names = PB__CONTENDER__INIT;
    names.pool = p.tab;
    Pb__OpenSession open = PB__OPEN_SESSION__INIT;
    open.path = &p.path;
    open.tab = p.tab;
    open.secret = codec_binary((struct bytes){secret, sizeof secret});
    open.parent = "alice";
    open.contender = &names;
    Pb__Command c = PB__COMMAND__INIT;
    c.op_case = PB__COMMAND__OP_OPEN_SESSION;
    c.open_session = &open;
    r->kit.unchecked = true;
    assert_int_equal(kit_client(&r->kit, lease, &c)->status, BATON_OK);
    rig_publish(r);
    return r->kit.out->reply.id;
}

struct kind {
    struct rig_filter filter;
    bool set;
    const char *const *groups;
};

/* After the first part, every `step`th holder leaves. With 1, that includes the
 * one at which the walk waits. */
static void watch_amid_changes(struct rig *r, struct kind kind, uint32_t step)
{
    uint64_t holders[ROLES_N];
    rig_init(r, &rig_many, 1u << 20);
    memset(told, 0, sizeof told);
    rows_n = 0;
    r->tap = tap;
    r->set = kind.set;
    r->groups = kind.groups;
    const uint64_t lease = rig_lease(r, 1);
    for (uint32_t i = 0; i < ROLES_N; i++) {
        holders[i] = contend(r, lease, i);
    }
    struct rig_client *c = rig_watch(r, 0, kind.filter);
    if (kind.set) {
        rig_settle(r);
        rig_put_group(r, 0, "alice", 1);
    }
    c->room = WATCH_SPACE_BYTES;
    (void)rig_pump(r);
    assert_in_range(rows_n, 1, ROLES_N - 1);
    c->room = RIG_ROOM_FULL;
    for (uint32_t i = 9; i < ROLES_N - 9; i += step) {
        rig_quick_close(r, lease, holders[i]);
        holders[i] = i % 2 == 0 ? 0 : contend(r, lease, i);
    }
    rig_settle(r);
    assert_int_equal(c->resets, 0);
    assert_memory_equal(told, holders, sizeof told);
    rig_fini(r);
}

static void test_state_and_events_add_up(void **state)
{
    static const char *const groups[] = {"bob", "alice", NULL};
    static const struct kind kinds[] = {
        {.filter = {.namespace_name = ""}},
        {.filter = {.namespace_name = "acme"}},
        {.filter = {.namespace_name = "acme", .group = "alice"}},
        {.filter = {.namespace_name = "acme"}, .set = true},
        {.filter = {.namespace_name = "acme"}, .groups = groups},
    };
    for (size_t i = 0; i < countof(kinds); i++) {
        watch_amid_changes(*state, kinds[i], 1);
        watch_amid_changes(*state, kinds[i], 7);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_state_and_events_add_up),
    };
    return cmocka_run_group_tests(tests, rig_make, rig_drop);
}
