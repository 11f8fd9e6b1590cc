/* group_cache_test.c - tests each function of relay/hub/presence/group_cache.h.
 */
#include "relay/hub/presence/group_cache.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "relay/hub/presence/cache_state.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/group_cache_model.h"

#define GRACE_MS 12000

/* A relay with one client in acme/alice. */
struct scene {
    struct group_cache *v;
    struct cached_group *g;
    struct model *model;
    uint64_t revision;
    uint64_t now_ms;
};

static void tell(struct scene *s, struct baton_event e,
                 const ProtobufCMessage *raw)
{
    group_cache_event(s->v, "acme", &e, raw, s->now_ms);
    group_cache_check(s->v);
}

static void event(struct scene *s, Pb__EventKind kind, uint64_t session,
                  const char *device, bool more)
{
    Pb__Event e = PB__EVENT__INIT;
    e.kind = kind;
    e.session = session;
    e.namespace_ = "acme";
    e.group = "alice";
    e.device = (char *)(uintptr_t)device;
    e.tab = "tab";
    e.lease = 1;
    e.epoch = kind == PB__EVENT_KIND__GRANTED ? s->revision : 0;
    tell(s,
         (struct baton_event){
             .type = BATON_WATCH_EVENT, .revision = s->revision, .more = more},
         &e.base);
    s->revision += !more;
}

static Pb__GroupMark mark_of(const struct scene *s)
{
    Pb__GroupMark mark = PB__GROUP_MARK__INIT;
    mark.group = "alice";
    mark.number = group_number(s->g);
    mark.holders_since = s->revision;
    return mark;
}

static void begun(struct scene *s)
{
    const Pb__GroupMark mark = mark_of(s);
    tell(s, (struct baton_event){.type = BATON_WATCH_RESET}, &mark.base);
}

static void loaded(struct scene *s, Pb__GroupMark mark)
{
    tell(s,
         (struct baton_event){.type = BATON_WATCH_SYNCED,
                              .revision = s->revision++},
         &mark.base);
}

/* As a hub does, it shows the client the new state. */
static void synced(struct scene *s)
{
    struct view_cursor at = {0};
    const Pb__View *view = NULL;
    loaded(s, mark_of(s));
    while (group_cache_since(s->v, s->g, &at, &view)) {
        model_take(s->model, view);
    }
}

static uint32_t drain(struct scene *s)
{
    struct cached_group *g = NULL;
    const Pb__View *view = NULL;
    uint32_t n = 0;
    while (group_cache_next_change(s->v, &g, &view)) {
        assert_ptr_equal(g, s->g);
        model_take(s->model, view);
        n++;
    }
    return n;
}

static void begin(struct scene *s, uint32_t gone_max)
{
    const struct group_cache_options o = {.leave_grace_ms = GRACE_MS,
                                          .gone_max = gone_max};
    *s = (struct scene){
        .v = group_cache_open(&o), .revision = 10, .now_ms = 1000};
    s->model = calloc(1, sizeof *s->model);
    s->g = group_hold(s->v, "acme", "alice");
    begun(s);
    assert_false(group_ready(s->g));
    synced(s);
    assert_true(group_ready(s->g));
    s->now_ms += 3 * GRACE_MS;
}

static void end(struct scene *s)
{
    group_release(s->v, s->g);
    group_cache_check(s->v);
    group_cache_close(s->v);
    free(s->model);
}

static Pb__Presence presence(const struct scene *s, const char *device)
{
    const struct model_device *d = model_find(s->model, device);
    return d == NULL ? PB__PRESENCE__PRESENCE_OFFLINE : d->presence;
}

static void pass(struct scene *s, uint64_t ms)
{
    s->now_ms += ms;
    (void)group_cache_tick(s->v, s->now_ms);
    group_cache_check(s->v);
    (void)drain(s);
}

static void test_a_revision_is_sent_at_once(void **state)
{
    (void)state;
    struct scene s;
    begin(&s, 0);
    event(&s, PB__EVENT_KIND__SESSION_OPENED, 11, "laptop", true);
    assert_int_equal(drain(&s), 0);
    event(&s, PB__EVENT_KIND__GRANTED, 11, "laptop", false);
    assert_int_equal(drain(&s), 1);
    assert_int_equal(s.model->devices[0].session, 11);
    assert_int_equal(s.model->revision, 11);
    end(&s);
}

static void test_a_reload_isnt_visible(void **state)
{
    (void)state;
    struct scene s;
    begin(&s, 0);
    event(&s, PB__EVENT_KIND__SESSION_OPENED, 11, "laptop", false);
    event(&s, PB__EVENT_KIND__SESSION_CLOSED, 11, "laptop", false);
    pass(&s, GRACE_MS - 1);
    assert_int_equal(presence(&s, "laptop"), PB__PRESENCE__PRESENCE_ACTIVE);
    event(&s, PB__EVENT_KIND__SESSION_OPENED, 13, "laptop", false);
    pass(&s, 2 * GRACE_MS);
    assert_int_equal(presence(&s, "laptop"), PB__PRESENCE__PRESENCE_ACTIVE);
    event(&s, PB__EVENT_KIND__SESSION_DETACHED, 13, "laptop", false);
    pass(&s, GRACE_MS);
    assert_int_equal(presence(&s, "laptop"), PB__PRESENCE__PRESENCE_OFFLINE);
    event(&s, PB__EVENT_KIND__SESSION_ATTACHED, 13, "laptop", false);
    (void)drain(&s);
    assert_int_equal(presence(&s, "laptop"), PB__PRESENCE__PRESENCE_ACTIVE);
    assert_int_equal(model_find(s.model, "laptop")->tabs, 1);
    end(&s);
}

static void test_frozen_devices_stay(void **state)
{
    (void)state;
    struct scene s;
    begin(&s, 0);
    struct presence p = {.device = "phone", .number = 5, .frozen = true};
    event(&s, PB__EVENT_KIND__SESSION_OPENED, 11, "phone", false);
    event(&s, PB__EVENT_KIND__SESSION_CLOSED, 11, "phone", false);
    group_presence(s.v, s.g, &p, s.now_ms);
    pass(&s, 10 * GRACE_MS);
    assert_int_equal(presence(&s, "phone"), PB__PRESENCE__PRESENCE_FROZEN);
    /* Older presence has no effect. */
    p = (struct presence){.device = "phone", .number = 4, .gone = true};
    group_presence(s.v, s.g, &p, s.now_ms);
    pass(&s, 0);
    assert_int_equal(presence(&s, "phone"), PB__PRESENCE__PRESENCE_FROZEN);
    p.number = 6;
    group_presence(s.v, s.g, &p, s.now_ms);
    (void)drain(&s);
    assert_int_equal(presence(&s, "phone"), PB__PRESENCE__PRESENCE_OFFLINE);
    /* Without further news, the device counts as offline after an hour. */
    p = (struct presence){.device = "phone", .number = 7, .frozen = true};
    group_presence(s.v, s.g, &p, s.now_ms);
    pass(&s, 3599999);
    assert_int_equal(presence(&s, "phone"), PB__PRESENCE__PRESENCE_FROZEN);
    pass(&s, 1);
    assert_int_equal(presence(&s, "phone"), PB__PRESENCE__PRESENCE_OFFLINE);
    end(&s);
}

/* Clients choose device names freely, so the number of frozen devices is
 * limited. */
static void test_frozen_devices_are_few(void **state)
{
    (void)state;
    struct scene s;
    char name[16];
    begin(&s, 0);
    struct presence p = {.device = name, .number = 5, .frozen = true};
    for (uint32_t i = 0; i < 70; i++) {
        (void)snprintf(name, sizeof name, "phone-%u", i);
        event(&s, PB__EVENT_KIND__SESSION_OPENED, 100 + i, name, false);
        event(&s, PB__EVENT_KIND__SESSION_CLOSED, 100 + i, name, false);
        group_presence(s.v, s.g, &p, s.now_ms);
    }
    pass(&s, GRACE_MS - 1);
    assert_int_equal(s.model->devices_n, 70);
    pass(&s, 1);
    assert_int_equal(s.model->devices_n, 64);
    assert_int_equal(presence(&s, "phone-63"), PB__PRESENCE__PRESENCE_FROZEN);
    /* When a frozen device returns, another one can be shown. */
    event(&s, PB__EVENT_KIND__SESSION_OPENED, 200, "phone-7", false);
    p.device = "tablet";
    group_presence(s.v, s.g, &p, s.now_ms);
    pass(&s, GRACE_MS);
    assert_int_equal(presence(&s, "phone-7"), PB__PRESENCE__PRESENCE_ACTIVE);
    assert_int_equal(presence(&s, "tablet"), PB__PRESENCE__PRESENCE_FROZEN);
    end(&s);
}

/* Returns the model after all views that a client at this revision gets.
 * *out_whole is true if one of them was a full view. */
static struct model resumed(struct scene *s, uint64_t revision, bool *out_whole)
{
    struct model m = {.revision = 0};
    const Pb__View *view = NULL;
    struct view_cursor at = {.stream = 1, .revision = revision};
    *out_whole = false;
    while (group_cache_since(s->v, s->g, &at, &view)) {
        *out_whole = *out_whole || view->whole;
        model_take(&m, view);
    }
    return m;
}

static void test_cursors(void **state)
{
    (void)state;
    struct scene s;
    bool whole = false;
    begin(&s, 1);
    event(&s, PB__EVENT_KIND__SESSION_OPENED, 11, "laptop", false);
    event(&s, PB__EVENT_KIND__SESSION_OPENED, 12, "phone", false);
    event(&s, PB__EVENT_KIND__SESSION_OPENED, 13, "tv", false);
    /* Before the watch began: a full view. */
    assert_int_equal(resumed(&s, 0, &whole).devices_n, 3);
    assert_true(whole);
    (void)resumed(&s, 10, &whole);
    assert_true(whole);
    /* Otherwise, only later changes. */
    assert_int_equal(resumed(&s, 11, &whole).devices_n, 2);
    assert_false(whole);
    assert_int_equal(resumed(&s, 13, &whole).devices_n, 0);
    assert_false(whole);
    /* The client comes from a relay that is ahead of this one. It gets later
     * changes again. */
    assert_int_equal(resumed(&s, 1000, &whole).devices_n, 0);
    assert_false(whole);
    /* The relay remembers only one device that left. */
    event(&s, PB__EVENT_KIND__SESSION_CLOSED, 11, "laptop", false);
    pass(&s, GRACE_MS);
    pass(&s, GRACE_MS);
    (void)resumed(&s, 13, &whole);
    assert_false(whole);
    event(&s, PB__EVENT_KIND__SESSION_CLOSED, 12, "phone", false);
    pass(&s, GRACE_MS);
    pass(&s, GRACE_MS);
    assert_int_equal(resumed(&s, 13, &whole).devices_n, 1);
    assert_true(whole);
    group_cache_set_stream(s.v, 77);
    (void)resumed(&s, 15, &whole);
    assert_true(whole);
    end(&s);
}

/* Moves the client of `from` to the relay `to`, which accepts its cursor. */
static void move_client(const struct scene *from, struct scene *to)
{
    struct view_cursor at = {
        .stream = 1, .revision = from->model->revision, .may_be_foreign = true};
    const Pb__View *view = NULL;
    (void)drain(to);
    *to->model = *from->model;
    while (group_cache_since(to->v, to->g, &at, &view)) {
        assert_false(view->whole);
        model_take(to->model, view);
    }
}

static void event_at_both(struct scene relays[2], Pb__EventKind kind,
                          uint64_t session, const char *device)
{
    event(&relays[0], kind, session, device, false);
    event(&relays[1], kind, session, device, false);
}

/* Only the first relay gets the report, or sees the grace period end. */
static void test_a_device_that_another_relay_hid_returns(void **state)
{
    (void)state;
    struct scene r[2];
    begin(&r[0], 0);
    begin(&r[1], 0);
    event_at_both(r, PB__EVENT_KIND__SESSION_OPENED, 11, "phone");
    event_at_both(r, PB__EVENT_KIND__GRANTED, 11, "phone");
    event_at_both(r, PB__EVENT_KIND__SESSION_OPENED, 13, "tv");
    event_at_both(r, PB__EVENT_KIND__GRANTED, 13, "tv");
    event_at_both(r, PB__EVENT_KIND__SESSION_DETACHED, 13, "tv");
    const struct presence gone = {
        .device = "phone", .number = 5, .gone = true, .lease = 1};
    group_presence(r[0].v, r[0].g, &gone, r[0].now_ms);
    pass(&r[0], GRACE_MS);
    assert_int_equal(r[0].model->devices_n, 0);

    event(&r[1], PB__EVENT_KIND__SESSION_ATTACHED, 13, "tv", false);
    move_client(&r[0], &r[1]);
    event(&r[1], PB__EVENT_KIND__SESSION_ATTACHED, 11, "phone", false);
    (void)drain(&r[1]);
    assert_int_equal(presence(&r[1], "phone"), PB__PRESENCE__PRESENCE_ACTIVE);
    assert_int_equal(presence(&r[1], "tv"), PB__PRESENCE__PRESENCE_ACTIVE);
    assert_int_equal(model_find(r[1].model, "phone")->session, 11);
    assert_int_equal(model_find(r[1].model, "phone")->tabs, 1);
    end(&r[0]);
    end(&r[1]);
}

/* The first relay never saw the device attached, so it shows AWAY. The second
 * shows ACTIVE throughout, and so records no change. */
static void test_a_device_that_another_relay_showed_away(void **state)
{
    (void)state;
    struct scene r[2];
    begin(&r[0], 0);
    begin(&r[1], 0);
    event(&r[1], PB__EVENT_KIND__SESSION_OPENED, 11, "tv", false);
    event(&r[1], PB__EVENT_KIND__GRANTED, 11, "tv", false);
    r[0].revision = r[1].revision;
    event_at_both(r, PB__EVENT_KIND__SESSION_DETACHED, 11, "tv");
    (void)drain(&r[0]);
    assert_int_equal(presence(&r[0], "tv"), PB__PRESENCE__PRESENCE_AWAY);

    event(&r[1], PB__EVENT_KIND__SESSION_ATTACHED, 11, "tv", false);
    move_client(&r[0], &r[1]);
    assert_int_equal(presence(&r[1], "tv"), PB__PRESENCE__PRESENCE_ACTIVE);
    end(&r[0]);
    end(&r[1]);
}

/* The watch was refused and opened again, without a reset before its state. */
static void test_repeated_state(void **state)
{
    (void)state;
    struct scene s;
    begin(&s, 0);
    event(&s, PB__EVENT_KIND__SESSION_OPENED, 11, "laptop", false);
    event(&s, PB__EVENT_KIND__SESSION_OPENED, 12, "phone", false);
    (void)drain(&s);
    Pb__SessionInfo row = PB__SESSION_INFO__INIT;
    row.session = 12;
    row.namespace_ = "acme";
    row.group = "alice";
    row.device = "phone";
    row.tab = "tab";
    begun(&s);
    tell(&s,
         (struct baton_event){.type = BATON_WATCH_SESSION,
                              .revision = s.revision},
         &row.base);
    assert_false(group_ready(s.g));
    assert_int_equal(drain(&s), 0);
    synced(&s);
    pass(&s, GRACE_MS);
    assert_int_equal(presence(&s, "laptop"), PB__PRESENCE__PRESENCE_OFFLINE);
    assert_int_equal(presence(&s, "phone"), PB__PRESENCE__PRESENCE_ACTIVE);
    begun(&s);
    synced(&s);
    pass(&s, GRACE_MS);
    assert_int_equal(presence(&s, "phone"), PB__PRESENCE__PRESENCE_OFFLINE);
    assert_int_equal(group_cache_count(s.v).sessions, 0);
    end(&s);
}

/* In another cluster, the same numbers belong to other sessions. */
static void test_state_of_another_cluster(void **state)
{
    (void)state;
    struct scene s;
    begin(&s, 0);
    event(&s, PB__EVENT_KIND__SESSION_OPENED, 11, "laptop", false);
    event(&s, PB__EVENT_KIND__SESSION_OPENED, 12, "phone", false);
    (void)drain(&s);
    tell(&s, (struct baton_event){.type = BATON_WATCH_RESET}, NULL);
    group_cache_set_stream(s.v, 77);
    s.revision = 5;
    begun(&s);
    Pb__SessionInfo row = PB__SESSION_INFO__INIT;
    row.session = 12;
    row.namespace_ = "acme";
    row.group = "alice";
    row.device = "laptop";
    row.tab = "another";
    tell(&s,
         (struct baton_event){.type = BATON_WATCH_SESSION,
                              .revision = s.revision},
         &row.base);
    synced(&s);
    struct group_tab m;
    assert_true(group_find_tab(s.g, 12, &m));
    assert_string_equal(m.device, "laptop");
    assert_string_equal(m.tab, "another");
    pass(&s, GRACE_MS);
    assert_int_equal(presence(&s, "laptop"), PB__PRESENCE__PRESENCE_ACTIVE);
    assert_int_equal(presence(&s, "phone"), PB__PRESENCE__PRESENCE_OFFLINE);
    end(&s);
}

/* --- former leaders ------------------------------------------------------- */

static void grant(struct scene *s, uint64_t session, const char *device)
{
    Pb__Event e = PB__EVENT__INIT;
    e.kind = session == 0 ? PB__EVENT_KIND__VACATED : PB__EVENT_KIND__GRANTED;
    e.session = session;
    e.group = "alice";
    e.device = (char *)(uintptr_t)device;
    e.group_scope = true;
    e.epoch = s->revision;
    tell(s,
         (struct baton_event){.type = BATON_WATCH_EVENT,
                              .revision = s->revision++},
         &e.base);
}

/* Returns the leaders' epochs that a client at this revision gets, and whether
 * the list is complete: " 14 15 recovered". */
static const char *led_since(struct scene *s, uint64_t revision)
{
    static char said[512];
    size_t n = 0;
    const Pb__View *view = NULL;
    struct view_cursor at = {.stream = 1, .revision = revision};
    said[0] = '\0';
    while (group_cache_since(s->v, s->g, &at, &view)) {
        if (view->leader != NULL && view->leader->session != 0) {
            n += (size_t)snprintf(said + n, sizeof said - n, " %llu",
                                  (unsigned long long)view->leader->epoch);
        }
        if (view->revision != 0) {
            n += (size_t)snprintf(said + n, sizeof said - n, "%s%s",
                                  view->whole ? " whole" : "",
                                  view->recovered ? " recovered" : "");
        }
    }
    return said;
}

static void test_missed_leaders(void **state)
{
    (void)state;
    struct scene s;
    begin(&s, 0);
    event(&s, PB__EVENT_KIND__SESSION_OPENED, 11, "laptop", false);
    event(&s, PB__EVENT_KIND__SESSION_OPENED, 12, "phone", false);
    grant(&s, 11, "laptop"); /* epoch 13 */
    grant(&s, 12, "phone");
    grant(&s, 11, "laptop");
    assert_string_equal(led_since(&s, 12), " 13 14 15 recovered");
    assert_string_equal(led_since(&s, 14), " 15 recovered");
    assert_string_equal(led_since(&s, 15), " recovered");
    /* A connected client also gets each of them. */
    assert_int_equal(drain(&s), 3);
    assert_int_equal(s.model->leader.epoch, 15);
    /* The holder's session is closed before its successor is known. */
    event(&s, PB__EVENT_KIND__SESSION_CLOSED, 11, "laptop", true);
    grant(&s, 12, "phone");
    assert_string_equal(led_since(&s, 14), " 15 16 recovered");
    event(&s, PB__EVENT_KIND__SESSION_CLOSED, 12, "phone", true);
    grant(&s, 0, "");
    (void)drain(&s);
    assert_string_equal(led_since(&s, 14), " 15 16 recovered");
    end(&s);
}

/* The group is empty, so its state proves nothing. */
static void test_the_node_knows_earlier_leaders(void **state)
{
    (void)state;
    struct scene s;
    Pb__PastHolder all[] = {
        {.session = 11, .epoch = 15, .device = "laptop", .tab = "a"},
        {.session = 12, .epoch = 16, .device = "phone", .tab = "b"}};
    Pb__PastHolder *holders[] = {&all[0], &all[1]};
    begin(&s, 0);
    s.revision = 100;
    begun(&s);
    Pb__GroupMark mark = mark_of(&s);
    mark.holders = holders;
    mark.n_holders = countof(holders);
    mark.holders_since = 14;
    loaded(&s, mark);
    assert_string_equal(led_since(&s, 13), " whole");
    assert_string_equal(led_since(&s, 14), " 15 16 whole recovered");
    assert_string_equal(led_since(&s, 16), " whole recovered");
    end(&s);
}

static void test_more_led_than_is_kept(void **state)
{
    (void)state;
    struct scene s;
    begin(&s, 0);
    event(&s, PB__EVENT_KIND__SESSION_OPENED, 11, "laptop", false);
    event(&s, PB__EVENT_KIND__SESSION_OPENED, 12, "phone", false);
    for (int i = 0; i < 17; i++) {
        grant(&s, 11, "laptop");
        grant(&s, 12, "phone");
    }
    /* Epochs 13 to 46: the last one leads, and the relay remembers 32 before
     * it. */
    assert_string_equal(led_since(&s, 12), " 46 whole");
    assert_string_equal(led_since(&s, 44), " 45 46 recovered");
    assert_int_equal(strncmp(led_since(&s, 13), " 14 15 16 ", 10), 0);
    end(&s);
}

/* Starts a relay whose watch begins at revision 100 with this state. */
static void start_late(struct scene *s, uint64_t leader, uint64_t epoch)
{
    begin(s, 0);
    s->revision = 100;
    begun(s);
    Pb__Path path = PB__PATH__INIT;
    path.group = "alice";
    Pb__LeaderResult scope = PB__LEADER_RESULT__INIT;
    scope.scope = &path;
    scope.session = leader;
    scope.epoch = epoch;
    const struct baton_event of_scope = {.type = BATON_WATCH_SCOPE,
                                         .revision = 100};
    const struct baton_event of_session = {.type = BATON_WATCH_SESSION,
                                           .revision = 100};
    tell(s, of_scope, &scope.base);
    Pb__SessionInfo row = PB__SESSION_INFO__INIT;
    row.session = 40;
    row.group = "alice";
    row.device = "phone";
    row.tab = "tab";
    tell(s, of_session, &row.base);
    synced(s);
}

static void test_a_relay_that_started_later(void **state)
{
    (void)state;
    struct scene s;
    start_late(&s, 40, 50);
    assert_string_equal(led_since(&s, 60), " 50 whole recovered");
    assert_string_equal(led_since(&s, 50), " 50 whole recovered");
    /* There may have been other leaders before this one. */
    assert_string_equal(led_since(&s, 49), " 50 whole");
    grant(&s, 40, "phone");
    assert_string_equal(led_since(&s, 60), " 101 whole recovered");
    end(&s);
    /* The scope is vacant, and had no leader since the client's revision. */
    start_late(&s, 0, 50);
    assert_string_equal(led_since(&s, 60), " whole recovered");
    assert_string_equal(led_since(&s, 49), " whole");
    end(&s);
    /* Before its oldest session, the group may have existed earlier, with
     * epochs that are forgotten. */
    start_late(&s, 0, 0);
    assert_string_equal(led_since(&s, 40), " whole recovered");
    assert_string_equal(led_since(&s, 39), " whole");
    end(&s);
}

static void test_members(void **state)
{
    (void)state;
    struct scene s;
    begin(&s, 0);
    static const char *const devices[] = {"laptop", "phone", "laptop", "tv"};
    for (uint32_t i = 0; i < countof(devices); i++) {
        event(&s, PB__EVENT_KIND__SESSION_OPENED, 11 + i, devices[i], false);
    }
    event(&s, PB__EVENT_KIND__SESSION_CLOSED, 12, "phone", false);
    static const struct {
        const char *device;
        uint64_t sum;
    } rows[] = {{NULL, 11 + 13 + 14},
                {"laptop", 24},
                {"phone", 0},
                {"tv", 14},
                {"none", 0}};
    for (size_t i = 0; i < countof(rows); i++) {
        uint64_t cursor = 0;
        uint64_t sum = 0;
        struct group_tab m;
        while (group_next_tab(s.g, rows[i].device, &cursor, &m)) {
            assert_true(group_find_tab(s.g, m.session, &m));
            assert_string_equal(m.device, devices[m.session - 11]);
            sum += m.session;
        }
        assert_int_equal(sum, rows[i].sum);
    }
    end(&s);
}

/* The watch has missed events between the two additions. */
static void test_news_for_a_dropped_group_is_ignored(void **state)
{
    (void)state;
    struct scene s;
    begin(&s, 0);
    event(&s, PB__EVENT_KIND__SESSION_OPENED, 11, "laptop", false);
    const Pb__GroupMark first = mark_of(&s);
    group_release(s.v, s.g);
    event(&s, PB__EVENT_KIND__SESSION_OPENED, 12, "phone", false);
    assert_int_equal(
        group_cache_count(s.v).groups + group_cache_count(s.v).sessions, 0);
    s.g = group_hold(s.v, "acme", "alice");
    tell(&s, (struct baton_event){.type = BATON_WATCH_RESET}, &first.base);
    event(&s, PB__EVENT_KIND__SESSION_OPENED, 13, "tv", false);
    loaded(&s, first);
    assert_false(group_ready(s.g));
    assert_int_equal(group_tabs_n(s.g), 0);
    end(&s);
}

/* Another relay may still show a device that went before our state, and give
 * out cursors far above our revision. */
static void test_a_new_group_sends_whole_views_for_a_while(void **state)
{
    (void)state;
    struct scene s;
    bool whole = false;
    begin(&s, 0);
    (void)resumed(&s, 500, &whole);
    assert_true(whole);
    s.revision = 600;
    event(&s, PB__EVENT_KIND__SESSION_OPENED, 600, "laptop", false);
    (void)resumed(&s, 500, &whole);
    assert_true(whole);
    (void)resumed(&s, 600, &whole);
    assert_false(whole);
    end(&s);
}

/* Consecutive ids come 512 to a turn, and no turn moves a tenth of them. */
static void test_maps_grow_at_different_times(void **state)
{
    (void)state;
    struct scene s;
    begin(&s, 0);
    const struct baton_event e = {.type = BATON_WATCH_SESSION};
    Pb__SessionInfo row = PB__SESSION_INFO__INIT;
    row.session = 1000;
    row.group = "alice";
    row.device = "phone";
    row.tab = "tab";
    uint32_t capacity = 0;
    for (uint32_t turn = 0; turn < 600; turn++) {
        for (uint32_t i = 0; i < 512; i++, row.session++) {
            group_cache_event(s.v, "acme", &e, &row.base, s.now_ms);
        }
        const uint32_t before = capacity;
        capacity = 0;
        for (uint32_t i = 0; i < MAPS_N; i++) {
            capacity += s.v->sessions[i].size;
        }
        assert_true(turn < 400 || capacity - before < before / 10);
    }
    end(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_revision_is_sent_at_once),
        cmocka_unit_test(test_a_reload_isnt_visible),
        cmocka_unit_test(test_frozen_devices_stay),
        cmocka_unit_test(test_frozen_devices_are_few),
        cmocka_unit_test(test_cursors),
        cmocka_unit_test(test_a_device_that_another_relay_hid_returns),
        cmocka_unit_test(test_a_device_that_another_relay_showed_away),
        cmocka_unit_test(test_repeated_state),
        cmocka_unit_test(test_state_of_another_cluster),
        cmocka_unit_test(test_missed_leaders),
        cmocka_unit_test(test_the_node_knows_earlier_leaders),
        cmocka_unit_test(test_more_led_than_is_kept),
        cmocka_unit_test(test_a_relay_that_started_later),
        cmocka_unit_test(test_members),
        cmocka_unit_test(test_news_for_a_dropped_group_is_ignored),
        cmocka_unit_test(test_a_new_group_sends_whole_views_for_a_while),
        cmocka_unit_test(test_maps_grow_at_different_times),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
