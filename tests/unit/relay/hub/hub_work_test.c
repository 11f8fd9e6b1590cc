/* hub_work_test.c - tests idle scopes, features, slots, and how soon a device
 * counts as gone. The test makes the grants that depend on idle scopes. */
#include "relay/hub/hub.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_news.h"
#include "tests/unit/relay/hub/hub_shelf.h"

/* The idle scopes and features of each call, as text. */
static char told[256];
static bool older; /* the cluster refuses them */

static bool on_call(struct kit *k, const struct hub_call *c)
{
    char *end = strchrnul(told, '\0');
    char *const start = end;
    for (size_t i = 0; i < c->capabilities_n; i++) {
        if (c->capabilities[i].key >= BATON_IDLE_DEVICE) {
            end = stpcpy(end, c->capabilities[i].value == 1 ? "1" : "0");
        }
    }
    for (size_t i = 0; i < c->features_n; i++) {
        end = stpcpy(stpcpy(end, "+"), c->features[i]);
    }
    if (end == start && c->type != HUB_FEATURES) {
        return false;
    }
    (void)stpcpy(end, ";");
    if (!older && c->type != HUB_FEATURES) {
        return false;
    }
    struct kit_news *n = kit_news(k, BATON_DONE);
    n->e.tag = c->tag;
    n->reply.status = older ? BATON_INVALID : BATON_OK;
    return true;
}

static int set_up(void **state)
{
    const struct hub_options o = {.connections_max = 16,
                                  .tabs_per_connection = 2};
    struct kit *k = shelf_open(&o);
    ((struct say *)k->arg)->quiet = false;
    k->on_call = on_call;
    k->kept = NULL;
    told[0] = '\0';
    older = false;
    *state = k;
    return 0;
}

static void update(struct kit *k, hub_conn c, Pb__TabUpdate *u)
{
    u->tab = 1;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_UPDATE;
    f.update = u;
    kit_send(k, c, &f);
}

static void set_idle(struct kit *k, hub_conn c, bool device, bool group)
{
    Pb__TabUpdate u = PB__TAB_UPDATE__INIT;
    u.set_idle = true;
    u.idle_device = device;
    u.idle_group = group;
    update(k, c, &u);
}

/* Tells the library of a change of the device's leader tab in a scope. */
static struct kit_news *tell(struct kit *k, const char *device,
                             const char *scope, enum role_news what)
{
    struct kit_scope s = *kit_scope(k, "alice", scope);
    k->revision++;
    s.epoch = k->revision;
    return kit_news_tell(k, kit_scope(k, "alice", device)->holder, what, &s);
}

static void even_a_short_pause_reaches_the_cluster(void **state)
{
    struct kit *k = *state;
    set_idle(k, 1, false, true);
    set_idle(k, 1, false, false);
    kit_wait(k, 50);
    assert_string_equal(told, "01;00;");
    tell(k, "laptop", "", ROLE_NEWS_GRANTED)->idle = true;
    kit_wait(k, 50);
    assert_true(say_has(k, "grant tab 1 group") && say_has(k, " idle\n"));
    say_forget(k);
    (void)tell(k, "laptop", "", ROLE_NEWS_GRANTED);
    kit_wait(k, 50);
    assert_true(say_has(k, "grant tab 1 group") && !say_has(k, " idle\n"));
}

static void idle_scopes_are_no_capabilities_of_a_tab(void **state)
{
    struct kit *k = *state;
    Pb__Capability idle = PB__CAPABILITY__INIT;
    idle.key = PB__CAPABILITY_KEY__IDLE_DEVICE;
    idle.value = 1;
    Pb__Capability *list[] = {&idle};
    Pb__TabUpdate u = PB__TAB_UPDATE__INIT;
    u.capabilities = list;
    u.n_capabilities = 1;
    update(k, 1, &u);
    kit_wait(k, 50);
    assert_int_equal(k->calls[HUB_UPDATE], 0);
}

static void a_tab_without_work_for_its_device_keeps_the_group(void **state)
{
    struct kit *k = *state;
    set_idle(k, 1, true, false);
    kit_wait(k, 50);
    (void)tell(k, "laptop", "laptop", ROLE_NEWS_LOST);
    kit_wait(k, 50);
    say_expect(k, "1: revoke tab 1 device epoch 103 within 0\n");
    ((struct say *)k->arg)->pings = true;
    kit_wait(k, 1600);
    assert_true(say_has(k, "1: ping") && !say_has(k, "right 0"));

    /* It gets the group again after a reconnect, and only that. */
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    uint8_t secret[BATON_SECRET_BYTES];
    kit_secret("mail", secret);
    Pb__TabOpen open = PB__TAB_OPEN__INIT;
    open.tab = 1;
    open.name = (char *)"mail";
    open.idle_device = true;
    open.secret = codec_binary((struct bytes){secret, sizeof secret});
    open.session = kit_scope(k, "alice", "")->holder;
    f.op_case = PB__TAB_FRAME__OP_OPEN;
    f.open = &open;
    kit_send(k, 1, &f);
    kit_wait(k, 50);
    assert_true(say_has(k, "grant tab 1 group epoch 104"));
    assert_false(say_has(k, "grant tab 1 device"));

    /* Without its client, the baton passes on as soon as the right is over. */
    const uint64_t session = kit_scope(k, "alice", "")->holder;
    hub_disconnect(k->hub, 1, k->now_ms);
    kit_wait(k, 3500);
    assert_false(kit_session(k, session)->open);
}

static void a_tab_leads_the_group_for_a_sibling_elsewhere(void **state)
{
    struct kit *k = *state;
    (void)tell(k, "phone", "phone", ROLE_NEWS_LOST);
    (void)tell(k, "phone", "", ROLE_NEWS_GRANTED);
    kit_wait(k, 600);
    assert_true(say_has(k, "2: grant tab 1 group"));
}

static void an_older_cluster_elects_as_before(void **state)
{
    struct kit *k = *state;
    older = true;
    set_idle(k, 1, false, true);
    kit_wait(k, 50);
    say_expect(k, "");
    set_idle(k, 1, false, false);
    kit_wait(k, 50);
    assert_true(say_has(k, "grant tab 1 group epoch 104"));
    assert_false(say_has(k, " idle\n"));
    set_idle(k, 1, true, false);
    kit_wait(k, 50);
    assert_string_equal(told, "01;");
    older = false;
    kit_wait(k, 62000);
    assert_string_equal(told, "01;10;");
}

static void features_go_to_the_cluster_and_into_views(void **state)
{
    struct kit *k = *state;
    char *names[] = {(char *)"scan", (char *)"print", (char *)"no blank"};
    Pb__TabUpdate u = PB__TAB_UPDATE__INIT;
    u.set_features = true;
    u.features = names;
    for (u.n_features = 2; u.n_features <= 3; u.n_features++) {
        update(k, 1, &u);
        kit_wait(k, 50);
    }
    assert_string_equal(told, "+scan+print;");
    k->revision++;
    struct kit_news *n =
        kit_news_show(k, PB__EVENT_KIND__SESSION_UPDATED,
                      kit_session(k, kit_scope(k, "alice", "")->holder));
    n->event.features = names;
    n->event.n_features = 2;
    kit_wait(k, 50);
    assert_true(say_has(k, "2: view laptop+print+scan\n"));
}

static void contend(struct kit *k, hub_conn c, uint32_t number,
                    const char *slot)
{
    uint8_t secret[BATON_SECRET_BYTES] = {(uint8_t)c, (uint8_t)number};
    Pb__TabOpen open = PB__TAB_OPEN__INIT;
    open.tab = number;
    open.name = (char *)"mail";
    open.slot = (char *)slot;
    open.secret = codec_binary((struct bytes){secret, sizeof secret});
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_OPEN;
    f.open = &open;
    kit_send(k, c, &f);
    kit_wait(k, 20);
}

static void a_slot_has_one_holder_among_a_users_devices(void **state)
{
    struct kit *k = *state;
    contend(k, 1, 2, "jobs/1");
    contend(k, 1, 3, "jobs/2");
    contend(k, 2, 2, "jobs/1");
    assert_true(say_has(k, "1: grant tab 2 device"));
    assert_true(say_has(k, "1: grant tab 3 device"));
    assert_false(say_has(k, "2: grant") || say_has(k, "group") ||
                 say_has(k, "view"));

    static const struct kit_hello bob = {"bob", "laptop", "mail", 0};
    contend(k, kit_hello(k, &bob), 2, "jobs/1");
    assert_true(say_has(k, "3: grant tab 2 device"));

    say_forget(k);
    Pb__TabLeave leave = PB__TAB_LEAVE__INIT;
    leave.tab = 2;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_LEAVE;
    f.leave = &leave;
    kit_send(k, 1, &f);
    kit_wait(k, 20);
    assert_true(say_has(k, "2: grant tab 2 device"));

    say_forget(k);
    contend(k, 1, 3, "jobs/3");
    contend(k, 1, 4, "a\nb");
    say_expect(k, "1: state tab 3 without a session INVALID\n"
                  "1: state tab 4 without a session INVALID\n");
}

static void a_contender_needs_a_tab_beside_it(void **state)
{
    struct kit *k = *state;
    contend(k, 1, 2, "jobs/1");
    contend(k, 2, 2, "jobs/1");
    Pb__TabLeave leave = PB__TAB_LEAVE__INIT;
    leave.tab = 1;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_LEAVE;
    f.leave = &leave;
    kit_send(k, 1, &f);
    contend(k, 1, 3, "jobs/2");
    assert_false(say_has(k, "1: grant tab 3"));

    kit_open_tab(k, 1, 1, "mail");
    kit_wait(k, 20);
    assert_true(say_has(k, "1: grant tab 3 device"));

    say_forget(k);
    kit_send(k, 1, &f);
    kit_wait(k, 6000);
    assert_true(say_has(k, "2: grant tab 2 device"));
}

/* The clients of a_lone_contenders_right_ends_first(), by connection. */
static struct {
    uint32_t ping; /* not answered yet; 0: none */
    uint64_t echo_ms;
    uint64_t right_until_ms;
} clients[3];

static void follow_rights(struct kit *k, hub_conn c, const Pb__RelayFrame *f)
{
    if (f->body_case == PB__RELAY_FRAME__BODY_PING) {
        clients[c].ping = f->ping->seq;
        clients[c].right_until_ms = max_u64(
            clients[c].right_until_ms, clients[c].echo_ms + f->ping->right_ms);
    }
    say_frame(k, c, f);
}

static void echo_both_tabs(struct kit *k, hub_conn c)
{
    uint32_t tabs[] = {1, 2};
    Pb__TabEcho echo = PB__TAB_ECHO__INIT;
    echo.seq = clients[c].ping;
    echo.tabs = tabs;
    echo.n_tabs = countof(tabs);
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_ECHO;
    f.echo = &echo;
    if (echo.seq != 0) {
        clients[c].ping = 0;
        clients[c].echo_ms = k->now_ms;
        kit_send(k, c, &f);
    }
}

/* Its echoes don't keep its session, but its client counts rights from them. */
static void a_lone_contenders_right_ends_first(void **state)
{
    struct kit *k = *state;
    contend(k, 1, 2, "jobs/1");
    contend(k, 2, 2, "jobs/1");
    kit_answer_pings(k, false);
    k->on_frame = follow_rights;
    Pb__TabLeave leave = PB__TAB_LEAVE__INIT;
    leave.tab = 1;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_LEAVE;
    f.leave = &leave;
    for (uint32_t ms = 0; !say_has(k, "2: grant tab 2"); ms += 10) {
        assert_in_range(ms, 0, 20000);
        if (ms == 5000) {
            kit_send(k, 1, &f);
        }
        kit_wait(k, 10);
        echo_both_tabs(k, 1);
        echo_both_tabs(k, 2);
    }
    assert_in_range(clients[1].right_until_ms, k->now_ms - 1000, k->now_ms);
}

/* --- presence ------------------------------------------------------------- */

/* Connects a tablet (3) that leads nothing, and so has the rarest pings. */
static void add_tablet(struct kit *k)
{
    static const struct kit_hello tablet = {"alice", "tablet", "app", 0};
    k->idle = true;
    (void)kit_hello(k, &tablet);
    kit_wait(k, 100);
    say_forget(k);
}

static void a_closed_device_is_gone_within_3_s(void **state)
{
    struct kit *k = *state;
    add_tablet(k);
    Pb__TabLeave leave = PB__TAB_LEAVE__INIT;
    leave.tab = 1;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_LEAVE;
    f.leave = &leave;
    kit_send(k, 2, &f);
    hub_disconnect(k->hub, 2, k->now_ms);
    hub_disconnect(k->hub, 3, k->now_ms); /* without a goodbye */
    kit_wait(k, 2400);
    assert_false(say_has(k, "offline"));
    kit_wait(k, 500);
    assert_true(say_has(k, "phone(offline)"));
    assert_true(say_has(k, "tablet(offline)"));

    /* Its session has waited. */
    const uint32_t opens = k->calls[HUB_OPEN];
    static const struct kit_hello tablet = {"alice", "tablet", "app", 0};
    (void)kit_hello(k, &tablet);
    kit_wait(k, 100);
    assert_true(say_has(k, "1: view tablet(active)"));
    assert_int_equal(k->calls[HUB_OPEN], opens);
}

static void a_reconnect_isnt_visible(void **state)
{
    struct kit *k = *state;
    add_tablet(k);
    hub_disconnect(k->hub, 3, k->now_ms);
    kit_wait(k, 2000);
    add_tablet(k);
    kit_wait(k, 15000);
    assert_false(say_has(k, "offline"));
}

static void a_cut_off_device_is_gone_within_10_s(void **state)
{
    struct kit *k = *state;
    add_tablet(k);
    k->stuck = 3;
    kit_wait(k, 9800);
    assert_true(say_has(k, "tablet(offline)"));
    k->stuck = 2;
    kit_wait(k, 9800);
    assert_true(say_has(k, "phone(offline)"));
}

/* The relay keeps the connection of a network that the device has left. */
static void a_dead_connection_keeps_no_device_present(void **state)
{
    struct kit *k = *state;
    add_tablet(k);
    k->stuck = 3;
    kit_wait(k, 9800);
    add_tablet(k);
    hub_disconnect(k->hub, 4, k->now_ms);
    kit_wait(k, 2900);
    assert_true(say_has(k, "tablet(offline)"));
}

/* A report may be late: the device has moved to this relay meanwhile. */
static void another_relay_speaks_only_for_its_sessions(void **state)
{
    struct kit *k = *state;
    (void)kit_open_elsewhere(k, "alice", "tv", "app");
    kit_wait(k, 100);
    Pb__MailPresence p = PB__MAIL_PRESENCE__INIT;
    p.gone = true;
    Pb__RelayMail mail = PB__RELAY_MAIL__INIT;
    mail.from = KIT_OTHER_LEASE;
    mail.namespace_ = (char *)"acme";
    mail.group = (char *)"alice";
    mail.mail_case = PB__RELAY_MAIL__MAIL_PRESENCE;
    mail.presence = &p;
    for (int i = 0; i < 2; i++) {
        p.device = (char *)(i == 0 ? "tv" : "phone");
        hub_mail(k->hub, &mail, k->now_ms);
    }
    kit_wait(k, 100);
    assert_true(say_has(k, "tv(offline)"));
    assert_false(say_has(k, "phone(offline)"));
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, shelf_tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(even_a_short_pause_reaches_the_cluster),
        TEST(idle_scopes_are_no_capabilities_of_a_tab),
        TEST(a_tab_without_work_for_its_device_keeps_the_group),
        TEST(a_tab_leads_the_group_for_a_sibling_elsewhere),
        TEST(an_older_cluster_elects_as_before),
        TEST(features_go_to_the_cluster_and_into_views),
        TEST(a_slot_has_one_holder_among_a_users_devices),
        TEST(a_contender_needs_a_tab_beside_it),
        TEST(a_lone_contenders_right_ends_first),
        TEST(a_closed_device_is_gone_within_3_s),
        TEST(a_reconnect_isnt_visible),
        TEST(a_cut_off_device_is_gone_within_10_s),
        TEST(a_dead_connection_keeps_no_device_present),
        TEST(another_relay_speaks_only_for_its_sessions),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
