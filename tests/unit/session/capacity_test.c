/* capacity_test.c - tests the limits that follow a node's capacity. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "session/capacity/offer.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/session/registry_kit.h"

#define SIZE_BYTES (4u << 20)
#define PAGE_BYTES 4096u

static const struct registry_limits limits = {.namespaces_n = 16,
                                              .groups_n = 16384,
                                              .devices_n = 16384,
                                              .sessions_n = 16384,
                                              .leases_n = 64,
                                              .window_blocks_n = 4096,
                                              .scope_extras_n = 16384,
                                              .session_extras_n = 16384,
                                              .states_n = 16,
                                              .shared_bytes = 8u << 20};

static const struct reply *set_room(struct kit *k,
                                    const struct capacity *capacity)
{
    struct capacity_message memory;
    Pb__Command c = PB__COMMAND__INIT;
    c.op_case = PB__COMMAND__OP_SET_ROOM;
    c.set_room = capacity_encode(capacity, &memory);
    return kit_leader(k, &c);
}

static const struct reply *client(struct kit *k, uint64_t lease, Pb__Command *c,
                                  uint64_t under_way_n)
{
    c->version = k->version;
    c->lease = lease;
    c->sequence = ++k->sequence;
    c->first_outstanding = c->sequence - min_u64(c->sequence - 1, under_way_n);
    return kit_apply(k, c);
}

static const struct reply *forget(struct kit *k, uint64_t lease, uint32_t user,
                                  uint64_t under_way_n)
{
    char text[32];
    struct kit_path p;
    Pb__Command c = PB__COMMAND__INIT;
    Pb__Forget m = PB__FORGET__INIT;
    (void)snprintf(text, sizeof text, "ns/u%u", user);
    kit_path(&p, text);
    m.group = &p.path;
    c.op_case = PB__COMMAND__OP_FORGET;
    c.forget = &m;
    return client(k, lease, &c, under_way_n);
}

static void test_the_lower_limit_counts(void **state)
{
    (void)state;
    struct kit k;
    struct kit loaded;
    struct kit_rows rows = {0};
    const struct capacity capacity = {
        .limits = {[CAPACITY_SESSIONS] = {1, 3, true},
                   [CAPACITY_LEASES] = {1000, 3, false}},
        .sizes = {{3, 50, 1000}},
        .sizes_n = 1};
    kit_init(&k);
    const uint64_t lease = kit_lease(&k, 1, "relay");
    k.version = COMMAND_VERSION_TENANTS - 1;
    assert_int_equal(set_room(&k, &capacity)->status, BATON_UNSUPPORTED);
    k.version = COMMAND_VERSION;
    assert_int_equal(set_room(&k, &capacity)->status, BATON_OK);
    assert_null(capacity_binding(k.r, CAPACITY_LEASES));
    (void)kit_session(&k, lease, "ns/g/d/t", 0);
    kit_checkpoint(&k, &rows);
    kit_restore(&k, &rows, &loaded);
    assert_int_equal(capacity_of(loaded.r)->sizes[0].percent, 50);
    assert_int_equal(kit_open(&loaded, lease, "ns/g/d/u", 0, 7)->reason,
                     REASON_SESSIONS_CLUSTER);
    (void)set_room(&loaded, &(struct capacity){.sizes_n = 0});
    (void)kit_session(&loaded, lease, "ns/g/d/u", 0);
    kit_rows_fini(&rows);
    kit_fini(&loaded);
    kit_fini(&k);
}

static void test_only_wide_windows_wait(void **state)
{
    (void)state;
    struct kit k;
    kit_init(&k);
    const uint64_t lease = kit_lease(&k, 1, "relay");
    (void)set_room(
        &k, &(struct capacity){.limits[CAPACITY_REPLIES] = {0, 3, true}});
    for (int i = 0; i < 40; i++) {
        assert_int_equal(forget(&k, lease, 0, 15)->status, BATON_OK);
        assert_true(capacity_used(k.r, CAPACITY_REPLIES) <=
                    CAPACITY_BLOCKS_A_LEASE);
    }
    assert_int_equal(forget(&k, lease, 0, 16)->status, BATON_BUSY);
    k.sequence--;
    assert_int_equal(forget(&k, lease, 0, 0)->status, BATON_OK);
    assert_false(k.out->duplicate);
    kit_fini(&k);
}

/* --- one budget ----------------------------------------------------------- */

/* Does the work of a node: a checkpoint, and a new capacity. */
static void keep_capacity(struct kit *k)
{
    static uint8_t memory[ROW_BYTES_MAX];
    struct arena arena;
    struct row_change row;
    struct capacity capacity = {.sizes_n = 0};
    do {
        arena_init(&arena, memory, sizeof memory);
    } while (registry_rows_next(k->r, &arena, &row));
    (void)offer_lower(k->r, (struct capacity_size){1, 0, SIZE_BYTES},
                      OFFER_FOR_THIS, capacity.limits);
    (void)set_room(k, &capacity);
}

struct crowd {
    int name_n;       /* sessions with such names; 0: keys */
    uint32_t value_n; /* of each key */
};

static bool add(struct kit *k, uint64_t lease, struct crowd crowd, uint32_t at)
{
    static const uint8_t filler[60000] = {1, [30000] = 1};
    char text[400];
    struct kit_path p;
    Pb__Command c = PB__COMMAND__INIT;
    Pb__PutKey m = PB__PUT_KEY__INIT;
    if (crowd.name_n > 0) {
        (void)snprintf(text, sizeof text, "ns/u%u/%0*d/%0*d", at, crowd.name_n,
                       0, crowd.name_n, 0);
        return kit_open(k, lease, text, 0, 7)->status == BATON_OK;
    }
    (void)snprintf(text, sizeof text, "ns/u%u", at / 8);
    kit_path(&p, text);
    char key[] = {(char)('a' + at % 8), '\0'};
    m.group = &p.path;
    m.key = key;
    m.value = codec_binary((struct bytes){filler, crowd.value_n});
    c.op_case = PB__COMMAND__OP_PUT_KEY;
    c.put_key = &m;
    return client(k, lease, &c, 0)->status == BATON_OK;
}

/* Returns how many were accepted. */
static uint32_t fill(struct kit *k, uint64_t lease, struct crowd crowd)
{
    uint32_t n = 0;
    keep_capacity(k);
    while (add(k, lease, crowd, n)) {
        if (++n % (crowd.value_n > 1000 ? 1 : 16) == 0) {
            keep_capacity(k);
        }
    }
    assert_int_equal(k->out->reply.status, BATON_LIMIT);
    return n;
}

/* A page that was used keeps at least the links of its free objects. */
static size_t touched_bytes(const struct kit *k)
{
    static const uint8_t zeros[PAGE_BYTES];
    size_t bytes = 0;
    for (size_t at = PAGE_BYTES; at <= registry_bytes(&limits);
         at += PAGE_BYTES) {
        const uint8_t *page = (const uint8_t *)k->r + at - PAGE_BYTES;
        bytes += memcmp(page, zeros, PAGE_BYTES) != 0 ? PAGE_BYTES : 0;
    }
    return bytes;
}

static void test_kinds_take_turns_within_the_size(void **state)
{
    (void)state;
    static const struct crowd crowds[] = {{0, 4000}, {0, 1},    {1, 0},
                                          {120, 0},  {0, 4000}, {40, 0}};
    for (size_t first = 0; first < 3; first++) {
        struct kit k;
        kit_init_limits(&k, &limits);
        k.unchecked = true;
        const uint64_t lease = kit_lease(&k, 1, "relay");
        for (size_t i = first; i < countof(crowds); i++) {
            const uint32_t n = fill(&k, lease, crowds[i]);
            assert_true(n > 0);
            assert_in_range(touched_bytes(&k), SIZE_BYTES / 4, SIZE_BYTES);
            if (crowds[i].name_n == 0) {
                (void)kit_session(&k, lease, "ns/u0/d/t", 0);
            }
            (void)kit_lease(&k, (uint16_t)(2 + i), "operator");
            for (uint32_t user = 0; user < n; user++) {
                assert_int_equal(forget(&k, lease, user, 0)->status, BATON_OK);
                if (user % 16 == 0) {
                    keep_capacity(&k);
                }
            }
        }
        registry_check(k.r);
        kit_fini(&k);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_lower_limit_counts),
        cmocka_unit_test(test_only_wide_windows_wait),
        cmocka_unit_test(test_kinds_take_turns_within_the_size),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
