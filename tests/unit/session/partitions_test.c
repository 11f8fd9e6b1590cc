/* partitions_test.c - random workers against a plain oracle. It knows only the
 * events, and what the workers did:
 *
 * - the events tell each partition's holder and epoch
 * - no worker may begin while another one's right runs
 * - settled shares differ from the ideal by less than one
 * - a change moves no more partitions than the best of all such shares needs
 * - a replica that loaded rows does the same */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "domain/partition.h"
#include "session/recovery.h"
#include "session/views.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/session/registry_kit.h"

#define TTL_MS    10000u /* of kit_lease() */
#define NAMES_MAX 101u
#define FEW       6u

struct named {
    uint64_t session; /* 0: none */
    uint64_t lease;   /* 0: its process is gone */
    uint32_t weight;
};

struct partition {
    uint64_t holder;
    uint64_t epoch;
    bool asked;    /* to yield */
    uint32_t name; /* of the last holder */
    /* The last right. It has no end while its worker is the holder. */
    struct {
        uint64_t session, epoch, lease, until_ms;
    } right;
};

static struct world {
    struct kit k;
    struct kit twin; /* r NULL: none */
    struct kit_rows rows;
    uint64_t random;
    uint16_t nonce;
    uint32_t n;
    uint32_t moves_n; /* grants to another name than the last holder's */
    uint32_t asked_n;
    uint32_t waits_n;
    struct named names[NAMES_MAX];
    struct partition all[PARTITIONS_MAX];
} w;

static uint32_t below(uint32_t n)
{
    w.random = w.random * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)(w.random >> 33) % n;
}

static Pb__Path *path_of(uint32_t partition)
{
    static struct kit_path p;
    char text[40];
    (void)snprintf(text, sizeof text, "ns/g/partition-%u", partition);
    kit_path(&p, text);
    return &p.path;
}

static Pb__Path *group_path(void)
{
    static struct kit_path p;
    kit_path(&p, "ns/g");
    return &p.path;
}

/* --- the oracle ----------------------------------------------------------- */

static uint32_t name_of(uint64_t session)
{
    uint32_t name = 0;
    while (name < NAMES_MAX && w.names[name].session != session) {
        name++;
    }
    return name;
}

/* The rights of a session, or of all that it had on a lease, end by then. */
static void end_rights(uint64_t session, uint64_t lease, uint64_t until_ms)
{
    for (struct partition *p = w.all; p < w.all + w.n; p++) {
        if (p->right.session == session || p->right.lease == lease) {
            p->right.until_ms = min_u64(p->right.until_ms, until_ms);
        }
    }
}

static void lose(struct partition *p)
{
    p->right.until_ms = min_u64(p->right.until_ms, w.k.time_ms + TTL_MS);
    w.asked_n -= p->asked;
    p->asked = false;
    p->holder = 0;
}

static void see_partition(const struct event *e)
{
    uint32_t number = 0;
    assert_true(partition_number((const char *)e->device.data, &number));
    struct partition *p = &w.all[number];
    if (e->kind == EVENT_PARTITION_GRANTED) {
        assert_true(e->epoch > p->epoch);
        lose(p);
        w.moves_n += p->epoch != 0 && p->name != name_of(e->session);
        w.waits_n += e->waits;
        p->name = name_of(e->session);
        p->holder = e->session;
        p->epoch = e->epoch;
    } else if (e->session == 0) {
        lose(p);
    }
    assert_int_equal(e->session, p->holder);
    assert_int_equal(e->epoch, p->epoch);
    w.asked_n += e->deadline_ms != 0 && !p->asked;
    p->asked |= e->deadline_ms != 0;
    assert_true(w.asked_n <= max_u64(4, w.n / 64));
    if (e->session == 0 || e->waits || p->right.epoch == e->epoch) {
        return;
    }
    assert_true(p->right.session == e->session ||
                p->right.until_ms <= w.k.time_ms);
    p->right.session = e->session;
    p->right.epoch = e->epoch;
    p->right.lease = e->lease;
    p->right.until_ms =
        w.names[p->name].lease == e->lease ? UINT64_MAX : w.k.time_ms;
}

static void see_closed(uint64_t session, struct bytes vacated)
{
    uint32_t next = partition_set_next(vacated, 0);
    for (uint32_t i = 0; i < w.n; i++) {
        if (w.all[i].holder == session) {
            assert_int_equal(next, i);
            next = partition_set_next(vacated, i + 1);
            lose(&w.all[i]);
        }
    }
    assert_int_equal(next, PARTITIONS_MAX);
    assert_true(vacated.n == 0 || vacated.data[vacated.n - 1] != 0);
    if (name_of(session) < NAMES_MAX) {
        w.names[name_of(session)].session = 0;
    }
}

static void compare_holders(void)
{
    for (uint32_t i = 0; i < w.n; i++) {
        struct scope_view view;
        uint32_t reason = REASON_NONE;
        (void)!registry_scope(w.k.r, path_of(i), &view, &reason);
        assert_int_equal(view.session, w.all[i].holder);
        assert_true(view.session == 0 || view.epoch == w.all[i].epoch);
    }
}

/* Follows each entry of the kit. */
static void see(struct kit *k, const Pb__Command *command)
{
    if (w.twin.r != NULL) {
        w.twin.time_ms = k->time_ms;
        (void)kit_apply(&w.twin, command);
        assert_true(kit_same_out(k->out, w.twin.out));
    }
    assert_true(k->out->events_n <= SWEEP_MAX + 1);
    assert_true(k->out->compared_n <= 2 * (w.n + NAMES_MAX));
    for (uint32_t i = 0; i < k->out->events_n; i++) {
        const struct event *e = &k->out->events[i];
        if (e->kind == EVENT_SESSION_CLOSED) {
            see_closed(e->session, e->vacated);
        } else if (e->kind >= EVENT_PARTITION_GRANTED) {
            see_partition(e);
        }
    }
    if (!k->unchecked) {
        compare_holders();
    }
}

/* Returns the fewest moves that make the shares fair, by trying each way to
 * round. `has`: partitions by name. */
static uint32_t fewest_moves(const uint32_t has[FEW])
{
    uint32_t weights = 0;
    uint32_t fewest = UINT32_MAX;
    for (uint32_t i = 0; i < FEW; i++) {
        weights += w.names[i].session != 0 ? w.names[i].weight : 0;
    }
    for (uint32_t ups = 0; weights > 0 && ups < 1u << FEW; ups++) {
        uint32_t sum = 0;
        uint32_t moves = 0;
        for (uint32_t i = 0; i < FEW; i++) {
            const uint32_t exact =
                w.names[i].session != 0 ? w.n * w.names[i].weight : 0;
            const uint32_t share =
                (exact + (ups >> i & 1) * (weights - 1)) / weights;
            sum += share;
            moves += has[i] > share ? has[i] - share : 0;
        }
        fewest = sum == w.n && moves < fewest ? moves : fewest;
    }
    return fewest;
}

static void count_held(uint32_t has[NAMES_MAX])
{
    memset(has, 0, NAMES_MAX * sizeof *has);
    for (uint32_t i = 0; i < w.n; i++) {
        has[w.all[i].name] += w.all[i].holder != 0;
    }
}

static void assert_fair(void)
{
    uint32_t has[NAMES_MAX];
    int64_t weights = 0;
    count_held(has);
    for (uint32_t i = 0; i < NAMES_MAX; i++) {
        weights += w.names[i].session != 0 ? w.names[i].weight : 0;
    }
    for (uint32_t i = 0; weights > 0 && i < NAMES_MAX; i++) {
        const int64_t exact =
            w.names[i].session != 0 ? w.n * w.names[i].weight : 0;
        assert_true(llabs(has[i] * weights - exact) < weights);
    }
    for (uint32_t i = 0; weights > 0 && i < w.n; i++) {
        assert_int_equal(w.all[i].right.epoch, w.all[i].epoch); /* it works */
    }
}

/* --- the workers ---------------------------------------------------------- */

static enum baton_status join(uint32_t name, uint32_t weight)
{
    struct named *who = &w.names[name];
    char tab[16];
    uint8_t secret[16] = {(uint8_t)name, 0, 1};
    (void)snprintf(tab, sizeof tab, "w%u", name);
    if (who->lease == 0) {
        who->lease = kit_lease(&w.k, ++w.nonce, tab);
    }
    Pb__OpenSession m = PB__OPEN_SESSION__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    m.path = group_path();
    m.tab = tab;
    m.secret = codec_binary((struct bytes){secret, sizeof secret});
    m.replace = true;
    m.partitions = w.n;
    m.weight = weight;
    c.op_case = PB__COMMAND__OP_OPEN_SESSION;
    c.open_session = &m;
    const struct reply *reply = kit_client(&w.k, who->lease, &c);
    if (reply->status == BATON_OK) {
        who->session = reply->id;
        who->weight = weight;
    }
    return reply->status;
}

static bool is_attached(const struct named *who)
{
    struct session_view view;
    return registry_session(w.k.r, who->session, &view) == BATON_OK &&
           !view.detached;
}

static void weigh(struct named *who, uint32_t weight)
{
    Pb__UpdateSession m = PB__UPDATE_SESSION__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    m.session = who->session;
    m.set_weight = true;
    m.weight = weight;
    c.op_case = PB__COMMAND__OP_UPDATE_SESSION;
    c.update_session = &m;
    assert_int_equal(kit_client(&w.k, who->lease, &c)->status, BATON_OK);
    who->weight = weight;
}

static void quit(struct named *who, bool detach)
{
    Pb__CloseSession m = PB__CLOSE_SESSION__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    m.session = who->session;
    m.detach = detach;
    c.op_case = PB__COMMAND__OP_CLOSE_SESSION;
    c.close_session = &m;
    end_rights(who->session, 0, w.k.time_ms);
    assert_int_equal(kit_client(&w.k, who->lease, &c)->status, BATON_OK);
}

static void die(struct named *who)
{
    const uint64_t lease = who->lease;
    end_rights(0, lease, w.k.time_ms);
    who->lease = 0;
    assert_int_equal(kit_expire(&w.k, lease)->status, BATON_OK);
}

/* The partition's worker yields it or confirms its loss. False: it needn't. */
static bool answer(uint32_t number)
{
    struct partition *p = &w.all[number];
    const uint32_t name = name_of(p->right.session);
    Pb__Yield yield = PB__YIELD__INIT;
    Pb__Stopped stopped = PB__STOPPED__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    const bool lost = p->holder == 0 || p->epoch != p->right.epoch;
    if (p->right.until_ms <= w.k.time_ms || name == NAMES_MAX ||
        w.names[name].lease != p->right.lease || !(lost || p->asked)) {
        return false;
    }
    yield.scope = stopped.scope = path_of(number);
    yield.session = stopped.session = p->right.session;
    yield.epoch = stopped.epoch = p->right.epoch;
    yield.state = codec_binary(codec_text("state"));
    c.op_case = lost ? PB__COMMAND__OP_STOPPED : PB__COMMAND__OP_YIELD;
    if (lost) {
        c.stopped = &stopped;
    } else {
        c.yield = &yield;
    }
    p->right.until_ms = w.k.time_ms;
    if (kit_client(&w.k, p->right.lease, &c)->status == BATON_LIMIT) {
        yield.state.len = 0;
        (void)kit_client(&w.k, p->right.lease, &c);
    }
    assert_int_equal(w.k.out->reply.status, BATON_OK);
    return true;
}

/* Everybody answers, and each round takes `round_ms`. Returns the time until
 * the last answer. */
static uint64_t settle(uint64_t round_ms, uint64_t quiet_ms)
{
    const uint64_t began_ms = w.k.time_ms;
    uint64_t last_ms = began_ms;
    while (w.k.time_ms <= last_ms + quiet_ms) {
        assert_true(w.k.time_ms < began_ms + 600000);
        kit_wait(&w.k, round_ms);
        for (uint32_t i = 0; i < w.n; i++) {
            last_ms = answer(i) ? w.k.time_ms : last_ms;
        }
    }
    return last_ms - began_ms;
}

static void take_away(uint64_t lease, bool forget)
{
    Pb__Demote demote = PB__DEMOTE__INIT;
    Pb__Forget erase = PB__FORGET__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    demote.scope = path_of(below(w.n));
    erase.group = group_path();
    c.op_case = forget ? PB__COMMAND__OP_FORGET : PB__COMMAND__OP_DEMOTE;
    if (forget) {
        c.forget = &erase;
    } else {
        c.demote = &demote;
    }
    (void)kit_client(&w.k, lease, &c);
}

/* --- runs ----------------------------------------------------------------- */

static void begin(uint64_t seed, uint32_t n, uint32_t states_n)
{
    struct registry_limits limits = KIT_LIMITS;
    limits.devices_n =
        (uint32_t)max_u64(256, 17 * n); /* n is within the share */
    limits.scope_extras_n = limits.devices_n + limits.groups_n;
    limits.sessions_n += 2 * n;
    limits.session_extras_n = limits.sessions_n;
    limits.leases_n = 512;
    limits.states_n = states_n;
    limits.large_from = 3;
    memset(&w, 0, sizeof w);
    w.random = seed;
    w.n = n;
    kit_init_limits(&w.k, &limits);
    w.k.after = see;
}

static void drop_twin(void)
{
    if (w.twin.r != NULL) {
        kit_fini(&w.twin);
    }
}

static void checkpoint(void)
{
    drop_twin();
    kit_checkpoint(&w.k, &w.rows);
    kit_restore(&w.k, &w.rows, &w.twin);
}

static void end(void)
{
    registry_check(w.k.r);
    checkpoint();
    drop_twin();
    kit_rows_fini(&w.rows);
    kit_fini(&w.k);
}

static void recover(void)
{
    (void)kit_apply(&w.k, NULL); /* a recovery continues the log's time */
    drop_twin();
    for (struct named *who = w.names; who < w.names + FEW; who++) {
        who->lease = 0;
    }
    for (uint32_t i = 0; i < w.n; i++) {
        lose(&w.all[i]);
    }
    w.k.index += 1000;
    registry_recover(w.k.r, (struct registry_jump){w.k.index, 1}, w.k.out);
    registry_check(w.k.r);
    compare_holders();
}

static void random_step(void)
{
    const uint32_t name = below(FEW);
    const uint32_t what = below(100);
    struct named *who = &w.names[name];
    if (what < 25) {
        (void)answer(below(w.n));
    } else if (what < 45) {
        (void)kit_due_some(&w.k, 1 + below(3));
    } else if (what < 57) {
        kit_wait(&w.k, below(4) == 0 ? below(12000) : below(1000));
    } else if (what < 62) {
        checkpoint();
    } else if (!is_attached(who)) {
        assert_int_equal(join(name, below(5)), BATON_OK);
    } else if (what < 72) {
        weigh(who, below(5));
    } else if (what < 82) {
        quit(who, below(2) == 0);
    } else if (what < 92) {
        die(who);
    } else if (what < 99) {
        take_away(who->lease, what == 98);
    } else {
        recover();
    }
}

static void test_faults(void **state)
{
    uint32_t waits_n = 0;
    (void)state;
    for (uint64_t seed = 1; seed <= 60; seed++) {
        begin(seed, 1 + (uint32_t)seed % 14, 8);
        for (int i = 0; i < 250; i++) {
            random_step();
        }
        (void)settle(1000, 70000); /* beyond graces and demotions */
        assert_fair();
        waits_n += w.waits_n;
        end();
    }
    assert_true(waits_n > 100);
}

static void test_fewest_moves(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 30; seed++) {
        begin(seed, 1 + (uint32_t)seed * 7 % 40, 64);
        w.k.unchecked = true;
        assert_int_equal(join(0, 1), BATON_OK);
        (void)settle(500, 4000);
        for (int i = 0; i < 30; i++) {
            const uint32_t name = 1 + below(FEW - 1);
            struct named *who = &w.names[name];
            const uint32_t what = below(4);
            uint32_t has[NAMES_MAX];
            count_held(has);
            w.moves_n = 0;
            if (who->session == 0) {
                assert_int_equal(join(name, 1 + below(7)), BATON_OK);
            } else if (what == 0) {
                quit(who, false);
            } else if (what == 1) {
                weigh(who, below(8));
            } else { /* a restart, which needs no moves */
                (what == 2 ? die(who) : quit(who, true));
                kit_wait(&w.k, below(5000));
                assert_int_equal(join(name, who->weight), BATON_OK);
            }
            (void)settle(500, 4000);
            assert_fair();
            assert_int_equal(w.moves_n, fewest_moves(has));
        }
        assert_int_equal(w.waits_n, 0);
        end();
    }
}

/* Each worker takes 100 ms to yield, with a state. */
static void test_4096_over_100(void **state)
{
    struct registry_counts counts;
    (void)state;
    begin(1, PARTITIONS_MAX, 512);
    w.k.unchecked = true;
    for (uint32_t name = 0; name < 100; name++) {
        assert_int_equal(join(name, 1), BATON_OK);
    }
    (void)settle(100, 200);
    assert_fair();
    assert_int_equal(w.moves_n, 0);
    assert_int_equal(join(100, 1), BATON_OK);
    assert_int_equal(settle(100, 200), 100); /* one round */
    assert_fair();
    assert_int_equal(w.moves_n, 40);
    registry_counts(w.k.r, &counts);
    assert_int_equal(counts.sessions, 101);
    assert_int_equal(counts.batons, PARTITIONS_MAX);
    checkpoint();
    take_away(w.names[0].lease, true);
    kit_wait(&w.k, 0);
    registry_counts(w.k.r, &counts);
    assert_int_equal(counts.devices + counts.batons + counts.groups, 0);
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_faults),
        cmocka_unit_test(test_fewest_moves),
        cmocka_unit_test(test_4096_over_100),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
