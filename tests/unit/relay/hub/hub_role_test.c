/* hub_role_test.c - tests named roles: their names, Views, addresses, fences
 * and cost. The test reports the roles' holders in the cluster's place. */
#include "relay/hub/sessions/hub_slot.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "client/names/slot_names.h"
#include "relay/hub/messages/hub_upcall.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_news.h"
#include "tests/unit/relay/hub/hub_shelf.h"

enum {
    LAPTOP = 1,
    PHONE
};
#define TABS_MAX 12

static const struct kit_hello tablet = {"alice", "tablet", NULL, 0};

static struct seen {
    bool (*shelf)(struct kit *k, const struct hub_call *call);
    char contender[256]; /* of the last HUB_OPEN */
    int32_t rtt_ms;      /* likewise */
    char fence[KIT_NAME];
    uint64_t epoch; /* of the laptop's last grant */
    uint32_t ping[PHONE + 1];
    uint32_t roles_n;     /* in all Views */
    uint32_t most_roles;  /* in one View */
    uint32_t revisions_n; /* Views that have one */
    bool ends_with_revision;
} seen;

static bool on_call(struct kit *k, const struct hub_call *call)
{
    const Pb__Contender *c = call->contender;
    if (call->type == HUB_OPEN) {
        seen.contender[0] = '\0';
        seen.rtt_ms =
            call->capabilities_n == 1 ? call->capabilities[0].value : 0;
    }
    if (c != NULL) {
        (void)snprintf(seen.contender, sizeof seen.contender, "%s %u %s/%s%s%s",
                       c->pool, c->slot, c->device, c->tab,
                       c->is_role ? " role" : "",
                       c->per_device ? " per device" : "");
    }
    if (call->type == HUB_WRITE &&
        call->op->descriptor == &pb__put_key__descriptor) {
        (void)stpcpy(seen.fence, ((Pb__PutKey *)call->op)->fence->group);
    }
    return seen.shelf(k, call);
}

static void on_frame(struct kit *k, hub_conn c, const Pb__RelayFrame *f)
{
    if (f->body_case == PB__RELAY_FRAME__BODY_GRANT && c == LAPTOP) {
        seen.epoch = f->grant->epoch;
    } else if (f->body_case == PB__RELAY_FRAME__BODY_PING && c <= PHONE) {
        seen.ping[c] = f->ping->seq;
    } else if (f->body_case == PB__RELAY_FRAME__BODY_VIEW) {
        seen.roles_n += (uint32_t)f->view->n_roles;
        seen.most_roles = (uint32_t)max_u64(seen.most_roles, f->view->n_roles);
        seen.revisions_n += f->view->revision != 0;
        seen.ends_with_revision = f->view->revision != 0;
    }
    say_frame(k, c, f);
}

static int set_up(void **state)
{
    const struct hub_options o = {.connections_max = 16, .upcalls_max = 8};
    struct kit *k = shelf_open(&o);
    seen = (struct seen){.shelf = k->on_call};
    k->on_call = on_call;
    k->on_frame = on_frame;
    k->kept = NULL;
    *state = k;
    return 0;
}

static void hear_everything(struct kit *k)
{
    ((struct say *)k->arg)->quiet = false;
}

static Pb__TabOpen role(uint32_t number, const char *slot)
{
    Pb__TabOpen open = PB__TAB_OPEN__INIT;
    open.tab = number;
    open.slot = (char *)slot;
    open.is_role = true;
    return open;
}

static void contend(struct kit *k, hub_conn c, Pb__TabOpen open)
{
    const uint8_t secret[BATON_SECRET_BYTES] = {(uint8_t)c};
    if (open.name[0] == '\0') {
        open.name = (char *)(c == LAPTOP ? "mail" : "app");
    }
    open.secret = codec_binary((struct bytes){secret, sizeof secret});
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_OPEN;
    f.open = &open;
    kit_send(k, c, &f);
    kit_wait(k, 20);
}

static Pb__Contender on_phone(const char *pool)
{
    return (Pb__Contender){
        .pool = (char *)pool, .device = (char *)"phone", .tab = (char *)"app"};
}

/* Reports the holder; with session 0, that the role is vacant. */
static void report(struct kit *k, Pb__Contender holder, uint64_t session)
{
    Pb__Event e = PB__EVENT__INIT;
    e.kind = PB__EVENT_KIND__ROLE_CHANGED;
    e.revision = ++k->revision;
    e.group = (char *)"alice";
    e.contender = &holder;
    e.session = session;
    e.epoch = e.revision;
    const struct baton_event event = {
        .type = BATON_WATCH_EVENT, .tag = k->watch, .revision = e.revision};
    hub_event(k->hub, &event, &e.base, k->now_ms);
}

static void send(struct kit *k, hub_conn c, Pb__TabSend s)
{
    shelf_send(k, c, &s, codec_text("x"));
    kit_wait(k, 20);
}

/* --- contenders ----------------------------------------------------------- */

static void the_cluster_learns_the_names(void **state)
{
    struct kit *k = *state;
    static const struct {
        const char *slot;
        bool is_role;
        bool per_device;
        const char *told;
    } rows[] = {
        {"sync/0", true, false, "sync 0 laptop/mail role"},
        {"sync/0", true, true, "sync 0 laptop/mail role per device"},
        {"a/b/255", false, false, "a/b 255 laptop/mail"},
        {"plain", false, false, ""},
        {"a/00", false, false, ""},
        {"a/256", false, false, ""},
        {"a/", false, false, ""},
        {"/0", false, false, ""},
    };
    for (uint32_t i = 0; i < countof(rows); i++) {
        const uint64_t before = seen.epoch;
        Pb__TabOpen open = role(2 + i, rows[i].slot);
        open.is_role = rows[i].is_role;
        open.per_device = rows[i].per_device;
        contend(k, LAPTOP, open);
        assert_string_equal(seen.contender, rows[i].told);
        assert_true(seen.epoch > before);
    }
    hear_everything(k);
    contend(k, PHONE, role(2, "sync/1"));
    contend(k, PHONE, role(3, ""));
    say_expect(k, "2: state tab 2 without a session INVALID\n"
                  "2: state tab 3 without a session INVALID\n");
}

/* The edge leaves a name as it is if a frame's other names fill its memory. */
static void a_contenders_name_must_be_canonical(void **state)
{
    struct kit *k = *state;
    char padded[4 * NAME_BYTES_MAX];
    (void)snprintf(padded, sizeof padded, "%400s", "mail");
    Pb__TabOpen open = role(2, "sync/0");
    open.name = padded;
    hear_everything(k);
    contend(k, LAPTOP, open);
    say_expect(k, "1: state tab 2 without a session INVALID\n");
}

static void a_role_needs_the_permission_to_lead(void **state)
{
    struct kit *k = *state;
    k->allowed = TOKEN_SCOPE_SESSION;
    hear_everything(k);
    contend(k, kit_hello(k, &(struct kit_hello){"alice", "tv", "app", 0}),
            role(2, "sync/0"));
    assert_true(say_has(k, "3: state tab 2 session"));
    assert_false(say_has(k, "grant"));
}

/* Runs for 30 s. Each ping gets one echo for all tabs, within `step_ms`.
 * Returns the number of frames in both directions, and of calls. */
static uint64_t traffic(struct kit *k, uint32_t step_ms)
{
    uint32_t tabs[TABS_MAX];
    for (uint32_t i = 0; i < TABS_MAX; i++) {
        tabs[i] = i + 1;
    }
    Pb__TabEcho echo = PB__TAB_ECHO__INIT;
    echo.tabs = tabs;
    echo.n_tabs = TABS_MAX;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_ECHO;
    f.echo = &echo;
    kit_answer_pings(k, false);
    const struct hub_counts a = hub_count(k->hub);
    for (uint32_t ms = 0; ms < 30000; ms += step_ms) {
        kit_wait(k, step_ms);
        for (hub_conn c = LAPTOP; c <= PHONE; c++) {
            echo.seq = seen.ping[c];
            seen.ping[c] = 0;
            if (echo.seq != 0) {
                kit_send(k, c, &f);
            }
        }
    }
    const struct hub_counts b = hub_count(k->hub);
    assert_int_equal(b.silent, 0);
    return b.frames_in + b.frames_out + b.calls - a.frames_in - a.frames_out -
           a.calls;
}

static void ten_roles_cost_no_more_than_one(void **state)
{
    struct kit *k = *state;
    contend(k, LAPTOP, role(2, "first/0"));
    const uint64_t with_one = traffic(k, 10);
    for (uint32_t tab = 3; tab < TABS_MAX; tab++) {
        char slot[KIT_NAME];
        (void)snprintf(slot, sizeof slot, "role%u/0", tab);
        const uint64_t before = seen.epoch;
        contend(k, LAPTOP, role(tab, slot));
        contend(k, PHONE, role(tab, slot));
        assert_true(seen.epoch > before);
    }
    /* New holders shorten the next ping's right, so one more ping follows. */
    assert_in_range(traffic(k, 10), 1, with_one + 2);
    assert_in_range(traffic(k, 10), 1, with_one);
}

static void a_contender_begins_with_its_tabs_round_trip(void **state)
{
    struct kit *k = *state;
    kit_wait(k, 800); /* so each echo comes about a second after its ping */
    (void)traffic(k, 1500);
    contend(k, LAPTOP, role(2, "sync/0"));
    assert_true(seen.rtt_ms >= 512);
}

/* --- Views ---------------------------------------------------------------- */

static void views_show_roles_to_clients_that_may_see_them(void **state)
{
    struct kit *k = *state;
    k->allowed = TOKEN_SCOPE_PRESENCE;
    (void)kit_hello(k, &tablet);
    k->allowed = 0;
    k->features = 0;
    (void)kit_hello(k, &tablet);
    kit_wait(k, 100);
    hear_everything(k);
    Pb__Contender own = on_phone("sync");
    own.per_device = true;
    report(k, on_phone("sync"), 1);
    report(k, own, 1);
    kit_turn(k);
    say_expect(k, "2: view sync=phone/app sync=phone/app\n"
                  "1: view sync=phone/app sync=phone/app\n");
    report(k, on_phone("sync"), 0);
    report(k, own, 0);
    kit_turn(k);
    say_expect(k, "2: view sync=/(vacant) sync=phone/(vacant)\n"
                  "1: view sync=/(vacant) sync=phone/(vacant)\n");
}

static void a_client_that_resumes_gets_all_roles(void **state)
{
    struct kit *k = *state;
    (void)traffic(k, 10); /* at first, each client gets a whole View */
    report(k, on_phone("sync"), 1);
    report(k, on_phone("ring"), 1);
    k->seen_stream = k->cluster;
    k->seen_revision = k->revision;
    report(k, on_phone("sync"), 0);
    kit_turn(k);
    hear_everything(k);
    (void)kit_hello(k, &tablet);
    kit_turn(k);
    assert_true(say_has(k, "3: view recovered phone(active) laptop(active) "
                           "all roles ring=phone/app\n"));

    /* The watch starts over, and its state lacks the role. */
    say_forget(k);
    kit_replace(k, k->cluster);
    kit_wait(k, 100);
    assert_true(say_has(k, "3: view whole"));
    assert_false(say_has(k, "ring"));
}

static void many_roles_come_in_parts_and_have_a_limit(void **state)
{
    struct kit *k = *state;
    for (uint32_t i = 0; i < 1024; i++) {
        char name[KIT_NAME];
        (void)snprintf(name, sizeof name, "r%u", i);
        report(k, on_phone(name), 1);
    }
    kit_turn(k);
    (void)kit_hello(k, &tablet);
    kit_turn(k);
    assert_int_equal(seen.roles_n, 3 * 1024);
    assert_int_equal(seen.most_roles, 64);
    assert_int_equal(seen.revisions_n, 3);
    assert_true(seen.ends_with_revision);

    hear_everything(k);
    Pb__TabOpen open = role(2, "more/0");
    contend(k, LAPTOP, open);
    say_expect(k, "1: state tab 2 without a session LIMIT\n");
    open.is_role = false;
    contend(k, LAPTOP, open);
    contend(k, LAPTOP, role(3, "r7/0"));
    assert_true(say_has(k, "grant tab 2") && say_has(k, "grant tab 3"));
}

/* --- messages and writes -------------------------------------------------- */

static void a_message_reaches_the_holders_tab(void **state)
{
    struct kit *k = *state;
    Pb__TabSend s = PB__TAB_SEND__INIT;
    s.target = PB__TARGET__TARGET_LEADER;
    s.role = (char *)"sync";
    send(k, LAPTOP, s);
    say_expect(k, "1: answer re 9 NOT_FOUND\n");

    /* An older relay's contender has only a hash as its name. */
    char hash[NAME_BYTES_MAX + 1];
    slot_names_hash("#", (const char *[]){"phone", "app"}, hash);
    Pb__Contender holders[] = {
        on_phone("sync"), {.pool = s.role, .device = (char *)"", .tab = hash}};
    for (size_t i = 0; i < countof(holders); i++) {
        report(k, holders[i], 1);
        send(k, LAPTOP, s);
        say_expect(k, "2: delivery from laptop/mail to 1: x for sync\n"
                      "1: answer re 9\n");
    }
    s.device = (char *)"phone";
    send(k, LAPTOP, s);
    say_expect(k, "1: answer re 9 NOT_FOUND\n");
    holders[0].per_device = true;
    report(k, holders[0], 1);
    send(k, LAPTOP, s);
    assert_true(say_has(k, "x for the device's sync"));
    s.target = PB__TARGET__TARGET_ALL;
    send(k, LAPTOP, s);
    assert_true(say_has(k, "INVALID"));
}

static Pb__TabSend in_term(Pb__Target target)
{
    Pb__TabSend s = PB__TAB_SEND__INIT;
    s.target = target;
    s.term_slot = (char *)"sync/0";
    s.epoch = seen.epoch;
    return s;
}

static void resign(struct kit *k)
{
    Pb__TabResign r = PB__TAB_RESIGN__INIT;
    r.tab = 2;
    r.level = PB__LEVEL__LEVEL_DEVICE;
    r.epoch = seen.epoch;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_RESIGN;
    f.resign = &r;
    kit_send(k, LAPTOP, &f);
    kit_wait(k, 20);
}

static void only_the_holder_sends_in_a_term(void **state)
{
    struct kit *k = *state;
    contend(k, LAPTOP, role(2, "sync/0"));
    Pb__TabSend s = in_term(PB__TARGET__TARGET_ALL);
    send(k, LAPTOP, s);
    say_expect(k, "2: delivery from laptop/mail to 1: x in a term of sync/0\n"
                  "1: answer re 9\n");
    send(k, PHONE, s);
    contend(k, PHONE, role(2, "sync/0"));
    send(k, PHONE, s);
    resign(k);
    send(k, LAPTOP, s);
    s.epoch = 0;
    send(k, LAPTOP, s);
    say_expect(k, "2: answer re 9 STALE_EPOCH\n"
                  "2: answer re 9 STALE_EPOCH\n"
                  "1: answer re 9 STALE_EPOCH\n"
                  "1: answer re 9 INVALID\n");
}

static void an_announcement_is_no_term(void **state)
{
    struct kit *k = *state;
    Pb__TabOpen open = role(2, "sync/0");
    open.per_device = true;
    contend(k, LAPTOP, open);
    send(k, LAPTOP, in_term(PB__TARGET__TARGET_ALL));
    say_expect(k, "1: answer re 9 STALE_EPOCH\n");
}

static void a_waiting_backend_call_ends_with_its_term(void **state)
{
    struct kit *k = *state;
    struct hub_upcall up;
    contend(k, LAPTOP, role(2, "sync/0"));
    Pb__TabSend s = in_term(PB__TARGET__TARGET_BACKEND);
    s.request = 1;
    send(k, LAPTOP, s);
    send(k, LAPTOP, s);
    assert_true(hub_next_upcall(k->hub, &up));
    assert_int_equal(up.delivery->epoch, s.epoch);
    assert_int_not_equal(up.device_epoch, s.epoch);
    resign(k);
    assert_false(hub_next_upcall(k->hub, &up));
    kit_turn(k);
    say_expect(k, "1: answer re 9 STALE_EPOCH\n");
}

/* The kit's watch leaves slots out. This reports the holder of the newest. */
static void show_slot(struct kit *k)
{
    const struct kit_session *last = &k->sessions[k->sessions_n - 1];
    const struct kit_scope *slot = kit_scope(k, last->group, SLOT_DEVICE);
    struct kit_news *n =
        kit_news_show(k, PB__EVENT_KIND__GRANTED, kit_session(k, slot->holder));
    n->e.tag = k->watch;
    n->event.epoch = slot->epoch;
    kit_turn(k);
}

static void a_waiting_kept_message_ends_with_its_term(void **state)
{
    struct kit *k = *state;
    contend(k, LAPTOP, role(2, "sync/0"));
    contend(k, PHONE, role(2, "sync/0"));
    Pb__TabSend s = in_term(PB__TARGET__TARGET_ALL);
    s.keep = true;
    for (int ends = 0; ends < 2; ends++) {
        say_forget(k);
        k->shelf->refusal = BATON_NO_QUORUM;
        send(k, LAPTOP, s);
        if (ends) {
            resign(k);
        }
        show_slot(k);
        k->shelf->refusal = BATON_OK;
        kit_wait(k, 300);
        assert_true(say_has(k, ends ? "re 9 STALE_EPOCH" : "sent kept re 9"));
    }
}

static void an_older_cluster_has_no_address_for_a_role(void **state)
{
    struct kit *k = *state;
    contend(k, LAPTOP, role(2, "sync/0"));
    show_slot(k);
    Pb__TabSend s = PB__TAB_SEND__INIT;
    s.target = PB__TARGET__TARGET_LEADER;
    s.role = (char *)"sync";
    send(k, PHONE, s);
    say_expect(k, "2: answer re 9 UNSUPPORTED\n");
}

static void a_write_names_its_slot_as_the_fence(void **state)
{
    struct kit *k = *state;
    contend(k, LAPTOP, role(2, "jobs/0"));
    Pb__TabPut put = PB__TAB_PUT__INIT;
    put.tab = 1;
    put.key = (char *)"k";
    put.term_slot = (char *)"jobs/0";
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_PUT;
    f.id = 9;
    f.put = &put;
    kit_send(k, LAPTOP, &f);
    put.epoch = seen.epoch;
    put.leader_only = true;
    kit_send(k, LAPTOP, &f);
    put.leader_only = false;
    kit_send(k, LAPTOP, &f);
    kit_wait(k, 20);
    say_expect(k, "1: answer re 9 INVALID\n"
                  "1: answer re 9 INVALID\n"
                  "1: written re 9\n");
    assert_int_equal(kit_scope(k, seen.fence, SLOT_DEVICE)->epoch, put.epoch);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, shelf_tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_cluster_learns_the_names),
        TEST(a_contenders_name_must_be_canonical),
        TEST(a_role_needs_the_permission_to_lead),
        TEST(ten_roles_cost_no_more_than_one),
        TEST(a_contender_begins_with_its_tabs_round_trip),
        TEST(views_show_roles_to_clients_that_may_see_them),
        TEST(a_client_that_resumes_gets_all_roles),
        TEST(many_roles_come_in_parts_and_have_a_limit),
        TEST(a_message_reaches_the_holders_tab),
        TEST(only_the_holder_sends_in_a_term),
        TEST(an_announcement_is_no_term),
        TEST(a_waiting_backend_call_ends_with_its_term),
        TEST(a_waiting_kept_message_ends_with_its_term),
        TEST(an_older_cluster_has_no_address_for_a_role),
        TEST(a_write_names_its_slot_as_the_fence),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
