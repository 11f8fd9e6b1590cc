/* client_roles_test.c - tests how the rows and events of a watch change the
 * roles of a lease's sessions. It needs no node. */
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "client/baton.h"
#include "client/client.h"
#include "client/sessions/roles.h"
#include "client/system.h"
#include "client/watches/watches.h"
#include "domain/reasons.h"
#include "tests/unit/assert_stub.h"

#define LEASE       7
#define PATIENCE_MS 20000

static struct baton *b;
static _Atomic uint64_t lost_by_callback;

static void note_lost(void *arg, uint64_t session, const char *scope,
                      uint64_t epoch)
{
    (void)arg;
    (void)scope;
    (void)epoch;
    lost_by_callback = session;
}

static int setup(void **state)
{
    (void)state;
    char error[256];
    struct baton_options o = {.endpoints = "127.0.0.1:1",
                              .answer_offers = true,
                              .on_lost = note_lost};
    if (baton_open(&o, &b, error, sizeof error) != BATON_OK) {
        fail_msg("%s", error);
    }
    (void)pthread_mutex_lock(&b->lock);
    b->lease.id = LEASE;
    b->leads = true;
    (void)pthread_mutex_unlock(&b->lock);
    lost_by_callback = 0;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    return baton_close(b, BATON_LEAVE_ABANDON, 0) == BATON_OK ? 0 : 1;
}

static Pb__Event about(Pb__EventKind kind, uint64_t revision, uint64_t session)
{
    Pb__Event e = PB__EVENT__INIT;
    e.kind = kind;
    e.revision = revision;
    e.namespace_ = (char *)"acme";
    e.group = (char *)"alice";
    e.device = (char *)"laptop";
    e.tab = (char *)"t";
    e.session = session;
    e.lease = LEASE;
    e.epoch = revision;
    return e;
}

static void tell(const Pb__Event *e)
{
    (void)pthread_mutex_lock(&b->lock);
    roles_event(b, e);
    (void)pthread_mutex_unlock(&b->lock);
}

static void expect(enum baton_event_type type, uint64_t session, uint64_t epoch)
{
    struct baton_event e;
    assert_true(baton_poll(b, 0, &e));
    assert_int_equal(e.type, type);
    assert_int_equal(e.session, session);
    assert_int_equal(e.epoch, epoch);
}

/* The callback runs in a thread of its own. */
static void expect_callback(uint64_t session)
{
    const uint64_t until_ms = client_now_ms() + PATIENCE_MS;
    while (atomic_load(&lost_by_callback) != session) {
        assert_true(client_now_ms() < until_ms);
        (void)sched_yield();
    }
}

static void expect_nothing(void)
{
    struct baton_event e;
    assert_false(baton_poll(b, 0, &e));
}

/* Asserts that the client has forgotten the session: it doesn't report the end
 * of one that it doesn't know. */
static void expect_forgotten(uint64_t session)
{
    const Pb__Event e = about(PB__EVENT_KIND__SESSION_CLOSED, 99999, session);
    tell(&e);
    expect_nothing();
}

static void a_session_s_life(void **state)
{
    (void)state;
    Pb__Event e = about(PB__EVENT_KIND__SESSION_OPENED, 10, 10);
    tell(&e);
    expect(BATON_ROLE, 10, 0);
    e = about(PB__EVENT_KIND__BACKUP_CHANGED, 11, 3);
    e.backup = 10;
    tell(&e);
    expect(BATON_ROLE, 10, 0);
    e = about(PB__EVENT_KIND__OFFERED, 12, 10);
    e.previous_session = 3;
    tell(&e);
    expect(BATON_OFFERED, 10, 12);
    e = about(PB__EVENT_KIND__GRANTED, 13, 10);
    e.previous_session = 3;
    tell(&e);
    expect(BATON_GRANTED, 10, 13);
    e = about(PB__EVENT_KIND__ACCEPTED, 14, 20);
    e.previous_session = 10;
    tell(&e);
    expect(BATON_YIELD, 10, 13);
    e = about(PB__EVENT_KIND__GRANTED, 15, 20);
    e.lease = 99;
    e.previous_session = 10;
    tell(&e);
    expect(BATON_LOST, 10, 13);
    expect_callback(10);
    e = about(PB__EVENT_KIND__SESSION_CLOSED, 16, 10);
    tell(&e);
    expect(BATON_SESSION_CLOSED, 10, 0);
    expect_nothing();
    expect_forgotten(10);
}

/* Returns the row of session 10, which leads its device under epoch 12. */
static Pb__SessionInfo leading_row(void)
{
    Pb__SessionInfo row = PB__SESSION_INFO__INIT;
    row.session = 10;
    row.lease = LEASE;
    row.namespace_ = (char *)"acme";
    row.group = (char *)"alice";
    row.device = (char *)"laptop";
    row.tab = (char *)"t";
    row.role = PB__ROLE__ROLE_LEADER;
    row.device_epoch = 12;
    return row;
}

static void tell_row(const Pb__SessionInfo *row)
{
    (void)pthread_mutex_lock(&b->lock);
    roles_row(b, row);
    (void)pthread_mutex_unlock(&b->lock);
}

/* After a new watch, the holder gets its grant again, and the waiting successor
 * as well. */
static void a_hand_over_outlives_the_watch(void **state)
{
    (void)state;
    Pb__SessionInfo row = leading_row();
    row.device_yield_ms = 2000;
    tell_row(&row);
    expect(BATON_GRANTED, 10, 12);
    struct baton_event e;
    assert_true(baton_poll(b, 0, &e));
    assert_int_equal(e.type, BATON_YIELD);
    assert_int_equal(e.epoch, 12);
    assert_true(e.deadline_ms > 0 && e.deadline_ms <= 2000);
    expect_nothing();
}

/* The state of the previous holder is still reported, because the session may
 * not have fetched it on its old connection. */
static void a_state_outlives_the_watch(void **state)
{
    (void)state;
    Pb__SessionInfo row = leading_row();
    row.device_state_bytes = 5;
    row.group_leader = true;
    row.group_epoch = 13;
    row.group_state_bytes = 6;
    tell_row(&row);
    for (uint32_t i = 0; i < 2; i++) {
        struct baton_event e;
        assert_true(baton_poll(b, 0, &e));
        assert_int_equal(e.type, BATON_GRANTED);
        assert_int_equal(e.epoch, 12 + i);
        assert_int_equal(e.state_bytes, 5 + i);
    }
    expect_nothing();
    /* The right to lead lapsed for a while. The session has received the state
     * before, so it isn't reported again. */
    (void)pthread_mutex_lock(&b->lock);
    roles_lapse(b);
    (void)pthread_mutex_unlock(&b->lock);
    tell_row(&row);
    for (uint32_t i = 0; i < 4; i++) {
        struct baton_event e;
        assert_true(baton_poll(b, 0, &e));
        assert_int_equal(e.type, i < 2 ? BATON_LOST : BATON_GRANTED);
        assert_int_equal(e.state_bytes, 0);
    }
    expect_nothing();
}

/* The program fetched no event before its right lapsed, so it never received
 * the state. The next grant must include it. */
static void a_state_waits_for_a_slow_program(void **state)
{
    (void)state;
    Pb__SessionInfo row = leading_row();
    row.device_state_bytes = 5;
    for (uint32_t i = 0; i < 2; i++) {
        tell_row(&row);
        (void)pthread_mutex_lock(&b->lock);
        roles_lapse(b);
        (void)pthread_mutex_unlock(&b->lock);
        expect(BATON_LOST, 10, 12);
        expect_nothing();
    }
    for (uint32_t i = 0; i < 3; i++) {
        tell_row(&row);
        /* Once the program has received the state, a missed grant changes
         * nothing. */
        if (i != 1) {
            struct baton_event e;
            assert_true(baton_poll(b, 0, &e));
            assert_int_equal(e.type, BATON_GRANTED);
            assert_int_equal(e.state_bytes, i == 0 ? 5 : 0);
        }
        (void)pthread_mutex_lock(&b->lock);
        roles_lapse(b);
        (void)pthread_mutex_unlock(&b->lock);
        expect(BATON_LOST, 10, 12);
    }
    expect_nothing();
}

/* A program that never saw a grant has nothing to hand over, even if it led
 * under the same epoch before a lapse. */
static void a_missed_grant_brings_no_request_to_yield(void **state)
{
    (void)state;
    Pb__SessionInfo row = leading_row();
    row.device_yield_ms = 2000;
    for (uint32_t i = 0; i < 3; i++) {
        const bool polls_in_time = i == 1;
        tell_row(&row);
        if (polls_in_time) {
            expect(BATON_GRANTED, 10, 12);
        }
        (void)pthread_mutex_lock(&b->lock);
        roles_lapse(b);
        (void)pthread_mutex_unlock(&b->lock);
        if (polls_in_time) {
            expect(BATON_YIELD, 10, 12);
        }
        expect(BATON_LOST, 10, 12);
    }
    expect_nothing();
}

static void group_and_device_are_two(void **state)
{
    (void)state;
    Pb__Event e = about(PB__EVENT_KIND__SESSION_OPENED, 10, 10);
    tell(&e);
    expect(BATON_ROLE, 10, 0);
    e = about(PB__EVENT_KIND__GRANTED, 10, 10);
    tell(&e);
    expect(BATON_GRANTED, 10, 10);
    e.group_scope = true;
    tell(&e);
    struct baton_event got;
    assert_true(baton_poll(b, 0, &got));
    assert_true(got.group_scope);
    assert_string_equal(got.scope, "acme/alice");
    assert_true(roles_any_leads(b));
    e = about(PB__EVENT_KIND__VACATED, 20, 0);
    e.group_scope = true;
    e.epoch = 10;
    e.previous_session = 10;
    tell(&e);
    expect(BATON_LOST, 10, 10);
    assert_true(roles_any_leads(b));
    (void)pthread_mutex_lock(&b->lock);
    b->leads = false;
    roles_lapse(b);
    (void)pthread_mutex_unlock(&b->lock);
    expect(BATON_LOST, 10, 10);
    assert_false(roles_any_leads(b));
}

static void row(uint64_t session, uint64_t epoch)
{
    Pb__SessionInfo s = PB__SESSION_INFO__INIT;
    s.session = session;
    s.lease = LEASE;
    s.namespace_ = (char *)"acme";
    s.group = (char *)"alice";
    s.device = (char *)"laptop";
    s.tab = (char *)"t";
    s.role = epoch != 0 ? PB__ROLE__ROLE_LEADER : PB__ROLE__ROLE_CANDIDATE;
    s.device_epoch = epoch;
    roles_row(b, &s);
}

static void sessions_missing_in_the_state_are_removed(void **state)
{
    (void)state;
    (void)pthread_mutex_lock(&b->lock);
    roles_state_begin(b);
    row(10, 10);
    row(11, 0);
    roles_state_end(b, 20);
    (void)pthread_mutex_unlock(&b->lock);
    expect(BATON_GRANTED, 10, 10);
    expect(BATON_ROLE, 11, 0);
    (void)pthread_mutex_lock(&b->lock);
    roles_state_begin(b);
    row(11, 0);
    (void)pthread_mutex_unlock(&b->lock);
    /* A session that was opened while the state is sent belongs to it, even
     * without a row. */
    Pb__Event e = about(PB__EVENT_KIND__SESSION_OPENED, 25, 25);
    tell(&e);
    (void)pthread_mutex_lock(&b->lock);
    roles_state_end(b, 30);
    (void)pthread_mutex_unlock(&b->lock);
    expect(BATON_ROLE, 25, 0);
    expect(BATON_LOST, 10, 10);
    expect(BATON_SESSION_CLOSED, 10, 0);
    expect_nothing();
    expect_forgotten(10);
    for (uint64_t session = 11; session <= 25; session += 14) {
        e = about(PB__EVENT_KIND__SESSION_CLOSED, 31, session);
        tell(&e);
        expect(BATON_SESSION_CLOSED, session, 0);
    }
}

/* With thousands of sessions, the table must find exactly those that exist. */
static void many(void **state)
{
    (void)state;
    enum {
        N = 4000
    };
    static bool there[N + 1];
    uint64_t seed = 1;
    memset(there, 0, sizeof there);
    for (int i = 0; i < 20000; i++) {
        seed = seed * 6364136223846793005u + 1442695040888963407u;
        uint64_t id = 1 + (seed >> 33) % N;
        Pb__Event e = about(there[id] ? PB__EVENT_KIND__SESSION_CLOSED
                                      : PB__EVENT_KIND__SESSION_OPENED,
                            (uint64_t)i + 1, id);
        tell(&e);
        there[id] = !there[id];
        struct baton_event got;
        uint64_t closed = 0;
        while (baton_poll(b, 0, &got)) {
            assert_int_equal(got.session, id);
            closed += got.type == BATON_SESSION_CLOSED;
        }
        assert_int_equal(closed, !there[id]);
    }
    for (uint64_t id = 1; id <= N; id++) {
        Pb__Event e = about(PB__EVENT_KIND__SESSION_CLOSED, 99999, id);
        tell(&e);
        if (there[id]) {
            expect(BATON_SESSION_CLOSED, id, 0);
        }
        expect_nothing();
    }
}

static void opening(void)
{
    (void)pthread_mutex_lock(&b->lock);
    b->own.opening_n++; /* as call_make() does */
    (void)pthread_mutex_unlock(&b->lock);
}

static void opened(uint64_t session)
{
    (void)pthread_mutex_lock(&b->lock);
    roles_opened(b, session);
    (void)pthread_mutex_unlock(&b->lock);
}

/* The same for an open on the present lease. */
static void opened_here(uint64_t session)
{
    const char *const names[4] = {"acme", "alice", "laptop", "t"};
    (void)pthread_mutex_lock(&b->lock);
    roles_await(b, own_session_make(session, names));
    roles_opened(b, session);
    (void)pthread_mutex_unlock(&b->lock);
}

/* The watch was too far behind, and has started again with the state. */
static void a_session_that_the_watch_skips_is_closed(void **state)
{
    (void)state;
    /* The answer comes before the state, during it, or after it. */
    for (uint64_t order = 0; order < 3; order++) {
        const uint64_t session = 10 + 10 * order;
        opening();
        for (uint64_t step = 0; step < 3; step++) {
            if (step == order) {
                opened_here(session);
            }
            (void)pthread_mutex_lock(&b->lock);
            if (step == 0) {
                roles_state_begin(b);
            } else if (step == 1) {
                roles_state_end(b, session + 5);
            }
            (void)pthread_mutex_unlock(&b->lock);
        }
        struct baton_event e;
        assert_true(baton_poll(b, 0, &e));
        assert_int_equal(e.type, BATON_SESSION_CLOSED);
        assert_int_equal(e.session, session);
        assert_string_equal(e.scope, "acme/alice/laptop");
        assert_string_equal(e.tab, "t");
        expect_nothing();
    }
}

static void a_session_that_the_watch_shows_later_stays(void **state)
{
    (void)state;
    for (uint64_t session = 10; session <= 30; session += 20) {
        opening();
        opened_here(session);
    }
    (void)pthread_mutex_lock(&b->lock);
    roles_state_begin(b);
    row(10, 0);
    roles_state_end(b, 20);
    (void)pthread_mutex_unlock(&b->lock);
    const Pb__Event e = about(PB__EVENT_KIND__SESSION_OPENED, 30, 30);
    tell(&e);
    expect(BATON_ROLE, 10, 0);
    expect(BATON_ROLE, 30, 0);
    expect_nothing();
    assert_int_equal(b->own.awaited.n, 0);
}

static void open_and_grant(uint64_t session)
{
    Pb__Event e = about(PB__EVENT_KIND__SESSION_OPENED, session, session);
    tell(&e);
    e = about(PB__EVENT_KIND__GRANTED, session + 1, session);
    tell(&e);
}

static void nothing_of_a_session_before_its_answer(void **state)
{
    (void)state;
    opening();
    open_and_grant(10);
    Pb__Event e = about(PB__EVENT_KIND__SESSION_CLOSED, 12, 10);
    tell(&e);
    expect_nothing();
    opened_here(10);
    expect(BATON_ROLE, 10, 0);
    expect(BATON_LOST, 10, 11);
    expect(BATON_SESSION_CLOSED, 10, 0);
    expect_nothing();
}

static void attached_here(uint64_t session)
{
    (void)pthread_mutex_lock(&b->lock);
    roles_attached(b, session);
    (void)pthread_mutex_unlock(&b->lock);
}

static void expect_grant(const char *message, uint32_t state_bytes)
{
    struct baton_event e;
    assert_true(baton_poll(b, 0, &e));
    assert_int_equal(e.type, BATON_GRANTED);
    assert_string_equal(e.message, message);
    assert_int_equal(e.state_bytes, state_bytes);
}

/* The relay has ignored the grant, because the answer to its open was lost. It
 * then finds the session by its name. */
static void an_attach_repeats_the_grant_for_a_relay(void **state)
{
    (void)state;
    Pb__Event e = about(PB__EVENT_KIND__SESSION_OPENED, 10, 10);
    tell(&e);
    e = about(PB__EVENT_KIND__GRANTED, 11, 10);
    e.state_bytes = 5;
    tell(&e);
    expect(BATON_ROLE, 10, 0);
    expect_grant("", 5);
    attached_here(10);
    expect_nothing();
    client_repeat_grants(b);
    attached_here(10);
    expect_grant(GRANT_REPEATED, 5);
    expect_nothing();
}

/* A slow program gets the baton and loses it before it fetches any event.
 * on_lost reports the loss at once. The program must not receive the grant
 * afterwards, or it would lead under an old epoch. */
static void an_ended_role_is_not_granted(void **state)
{
    (void)state;
    open_and_grant(10);
    Pb__Event e = about(PB__EVENT_KIND__GRANTED, 15, 20);
    e.lease = 99;
    e.previous_session = 10;
    tell(&e);
    expect_callback(10);
    expect(BATON_ROLE, 10, 0);
    expect(BATON_LOST, 10, 11);
    expect_nothing();
    /* If the session got two grants, only the one that still holds is
     * reported. */
    e = about(PB__EVENT_KIND__GRANTED, 16, 10);
    tell(&e);
    e = about(PB__EVENT_KIND__VACATED, 17, 0);
    e.previous_session = 10;
    e.epoch = 16;
    tell(&e);
    e = about(PB__EVENT_KIND__GRANTED, 18, 10);
    tell(&e);
    expect(BATON_LOST, 10, 16);
    expect(BATON_GRANTED, 10, 18);
    expect_nothing();
}

/* The right to lead belongs to one session in one scope under one epoch. Other
 * roles of the lease don't matter. */
static void the_right_is_a_role_s(void **state)
{
    (void)state;
    atomic_store(&b->deadline_ms, client_now_ms() + 600000);
    struct baton_handover h = {
        .scope = {"acme", "alice", "laptop"}, .session = 10, .epoch = 11};
    assert_int_equal(baton_leads_ms(b, &h), 0);
    open_and_grant(10);
    assert_true(baton_leads_ms(b, &h) > 0);
    const struct baton_handover others[] = {
        {{"acme", "alice", NULL}, 10, 11, NULL, 0},
        {{"acme", "alice", "phone"}, 10, 11, NULL, 0},
        {{"acme", "bob", "laptop"}, 10, 11, NULL, 0},
        {{"acme", "alice", "laptop"}, 10, 10, NULL, 0},
        {{"acme", "alice", "laptop"}, 9, 11, NULL, 0},
    };
    for (size_t i = 0; i < countof(others); i++) {
        assert_int_equal(baton_leads_ms(b, &others[i]), 0);
    }
    Pb__Event e = about(PB__EVENT_KIND__GRANTED, 15, 20);
    e.previous_session = 10;
    tell(&e);
    assert_int_equal(baton_leads_ms(b, &h), 0);
    assert_true(baton_right_ms(b) > 0);
}

/* The watch for the client's own roles always has a slot, even if the program
 * uses all others. */
static void the_lease_s_watch_has_a_place(void **state)
{
    (void)state;
    struct baton_watch w = {.namespace_name = "acme", .from = 1};
    for (w.tag = 1; w.tag < WATCHES_MAX; w.tag++) {
        assert_int_equal(baton_watch(b, &w), BATON_OK);
    }
    assert_int_equal(baton_watch(b, &w), BATON_LIMIT);
    (void)pthread_mutex_lock(&b->lock);
    const enum baton_status status = watch_add(b, NULL, true);
    (void)pthread_mutex_unlock(&b->lock);
    assert_int_equal(status, BATON_OK);
}

static void known_sessions_need_no_answer(void **state)
{
    (void)state;
    opening();
    opened(10);
    opening();
    open_and_grant(10);
    expect(BATON_ROLE, 10, 0);
    expect(BATON_GRANTED, 10, 11);
    expect_nothing();
}

/* The session was known before the attach. So the end of its role is reported
 * at once, however long another opening takes. */
static void attached_sessions_need_no_answer(void **state)
{
    (void)state;
    opening();
    Pb__Event e = about(PB__EVENT_KIND__SESSION_ATTACHED, 20, 10);
    e.attachment = 2;
    tell(&e);
    e = about(PB__EVENT_KIND__GRANTED, 21, 10);
    tell(&e);
    expect(BATON_GRANTED, 10, 21);
    (void)pthread_mutex_lock(&b->lock);
    b->leads = false;
    roles_lapse(b);
    (void)pthread_mutex_unlock(&b->lock);
    expect(BATON_LOST, 10, 21);
    e = about(PB__EVENT_KIND__SESSION_CLOSED, 22, 10);
    tell(&e);
    expect(BATON_SESSION_CLOSED, 10, 0);
    expect_nothing();
}

/* The answer to the open is lost, so the program attaches the session by its
 * name. A change of role that came after the grant would end that grant. */
static void a_grant_doesnt_overtake_held_events(void **state)
{
    (void)state;
    opening();
    Pb__Event e = about(PB__EVENT_KIND__SESSION_OPENED, 10, 10);
    tell(&e);
    expect_nothing();
    e = about(PB__EVENT_KIND__SESSION_ATTACHED, 20, 10);
    e.attachment = 2;
    tell(&e);
    e = about(PB__EVENT_KIND__GRANTED, 21, 10);
    tell(&e);
    opened(0);
    expect(BATON_ROLE, 10, 0);
    expect(BATON_GRANTED, 10, 21);
    expect_nothing();
}

/* The same, but the attach is answered before the watch reports it. */
static void a_repeated_grant_doesnt_overtake_held_events(void **state)
{
    (void)state;
    client_repeat_grants(b);
    opening();
    open_and_grant(10);
    expect_nothing();
    attached_here(10);
    opened(0);
    expect(BATON_ROLE, 10, 0);
    expect_grant("", 0);
    expect_grant(GRANT_REPEATED, 0);
    expect_nothing();
}

/* Openings overlap all the time, and none delays the events of the others. */
static void overlapping_opens_delay_no_events(void **state)
{
    (void)state;
    opening();
    for (uint64_t session = 10; session < 100; session += 10) {
        opening();
        open_and_grant(session);
        expect_nothing();
        opened(session);
        expect(BATON_ROLE, session, 0);
        expect(BATON_GRANTED, session, session + 1);
        expect_nothing();
    }
}

static void an_opening_without_an_answer_holds_nothing_back(void **state)
{
    (void)state;
    opening();
    opening();
    open_and_grant(10);
    opened(0);
    expect_nothing(); /* the session may belong to the other opening */
    opened(0);
    expect(BATON_ROLE, 10, 0);
    expect(BATON_GRANTED, 10, 11);
    expect_nothing();
}

/* Events that are still held back are freed at the end; sanitizers check it. */
static void held_events_are_freed_at_the_end(void **state)
{
    (void)state;
    opening();
    open_and_grant(10);
    expect_nothing();
}

/* A call that the library refuses itself still fills the reply, because
 * programs print its message and free it. */
static void local_refusals_fill_the_reply(void **state)
{
    (void)state;
    static const uint8_t bytes[BATON_STATE_BYTES_MAX + 1];
    const struct baton_handover h = {.scope = {"acme", "alice", NULL},
                                     .state = bytes,
                                     .state_n = sizeof bytes};
    static const struct baton_capability many_capabilities[33];
    const struct baton_session_options o = {
        .scope = {"acme", "alice", "laptop"},
        .tab = "t",
        .capabilities = many_capabilities,
        .capabilities_n = countof(many_capabilities)};
    for (int i = 0; i < 3; i++) {
        struct baton_reply r;
        memset(&r, 0xA5, sizeof r);
        const enum baton_status status =
            i == 0   ? baton_yield(b, NULL, &h, &r)
            : i == 1 ? baton_resign(b, NULL, &h, &r)
                     : baton_session_open(b, NULL, &o, &r);
        assert_int_equal(status, i < 2 ? BATON_LIMIT : BATON_INVALID);
        assert_int_equal(r.status, status);
        assert_non_null(strstr(r.message, "at most"));
        baton_reply_free(&r);
    }
}

#define WITH(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

/* With thousands of sessions, the previous backup must still learn that another
 * one replaced it. */
static void a_backup_among_many(void **state)
{
    (void)state;
    for (uint64_t id = 1; id <= 3000; id++) {
        Pb__Event e = about(PB__EVENT_KIND__SESSION_OPENED, id, id);
        char device[16];
        (void)snprintf(device, sizeof device, "d%u", (unsigned)(id / 2));
        e.device = device;
        tell(&e);
        expect(BATON_ROLE, id, 0);
    }
    for (uint64_t id = 2; id <= 3000; id += 2) {
        /* Each device has two sessions, which become its backup in turn. */
        Pb__Event e = about(PB__EVENT_KIND__BACKUP_CHANGED, 3000 + id, 9999);
        char device[16];
        (void)snprintf(device, sizeof device, "d%u", (unsigned)(id / 2));
        e.device = device;
        e.backup = id;
        tell(&e);
        expect(BATON_ROLE, id, 0);
        if (id < 3000) {
            e.backup = id + 1;
            tell(&e);
            expect(BATON_ROLE, id, 0);
            expect(BATON_ROLE, id + 1, 0);
        }
        expect_nothing();
    }
    for (uint64_t id = 1; id <= 3000; id++) {
        Pb__Event e = about(PB__EVENT_KIND__SESSION_CLOSED, 9000 + id, id);
        tell(&e);
        expect(BATON_SESSION_CLOSED, id, 0);
    }
    /* The count is the promise: a client that runs for years keeps nothing of
     * closed sessions. */
    assert_int_equal(b->own.backups.n, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        WITH(nothing_of_a_session_before_its_answer),
        WITH(an_attach_repeats_the_grant_for_a_relay),
        WITH(a_session_that_the_watch_skips_is_closed),
        WITH(a_session_that_the_watch_shows_later_stays),
        WITH(known_sessions_need_no_answer),
        WITH(attached_sessions_need_no_answer),
        WITH(a_grant_doesnt_overtake_held_events),
        WITH(a_repeated_grant_doesnt_overtake_held_events),
        WITH(overlapping_opens_delay_no_events),
        WITH(an_opening_without_an_answer_holds_nothing_back),
        WITH(held_events_are_freed_at_the_end),
        WITH(an_ended_role_is_not_granted),
        WITH(local_refusals_fill_the_reply),
        WITH(the_right_is_a_role_s),
        WITH(the_lease_s_watch_has_a_place),
        WITH(a_session_s_life),
        WITH(a_hand_over_outlives_the_watch),
        WITH(a_state_outlives_the_watch),
        WITH(a_state_waits_for_a_slow_program),
        WITH(a_missed_grant_brings_no_request_to_yield),
        WITH(group_and_device_are_two),
        WITH(sessions_missing_in_the_state_are_removed),
        WITH(many),
        WITH(a_backup_among_many),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
