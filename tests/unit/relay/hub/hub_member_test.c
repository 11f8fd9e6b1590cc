/* hub_member_test.c - memberships in shared rooms: the order of their frames,
 * and admissions that change at awkward times. */
#include "relay/hub/rooms/hub_member.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "baton/v1/client.pb-c.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_news.h"

struct scene {
    struct kit kit;
    hub_conn laptop;
    const char *admission; /* the key's value in the cluster */
    bool withholds;        /* reads of admissions get no answer */
    uint64_t withheld;     /* the tag of such a read */
    char key[ROOM_ADMISSION_KEY_BYTES];
    uint32_t reads_n; /* of the rooms' kept messages */
    uint32_t views_n;
    uint32_t devices_n; /* in all of them */
    char heard[256];    /* deliveries' data, and ends */
};

static void on_frame(struct kit *k, hub_conn c, const Pb__RelayFrame *frame)
{
    struct scene *s = k->arg;
    const size_t n = strlen(s->heard);
    assert_int_equal(c, s->laptop);
    if (frame->body_case == PB__RELAY_FRAME__BODY_ROOM &&
        frame->room->closed != 0) {
        (void)snprintf(s->heard + n, sizeof s->heard - n, "%u:%u ",
                       frame->room->number, frame->room->closed);
        return;
    }
    frame = frame->body_case == PB__RELAY_FRAME__BODY_ROOM ? frame->room->frame
                                                           : frame;
    if (frame->body_case == PB__RELAY_FRAME__BODY_VIEW) {
        s->views_n++;
        s->devices_n += (uint32_t)frame->view->n_devices;
    }
    if (frame->body_case == PB__RELAY_FRAME__BODY_DELIVERY) {
        (void)snprintf(s->heard + n, sizeof s->heard - n, "%.*s ",
                       (int)frame->delivery->data.len,
                       (const char *)frame->delivery->data.data);
    }
}

static void answer(struct kit *k, uint64_t tag, const char *value)
{
    Pb__KeyVersion version = PB__KEY_VERSION__INIT;
    Pb__KeyVersion *versions[] = {&version};
    Pb__SharedResult page = PB__SHARED_RESULT__INIT;
    Pb__ClientMessage m = PB__CLIENT_MESSAGE__INIT;
    version.value = codec_binary(codec_text(value));
    page.keys = versions;
    page.n_keys = 1;
    m.result_case = PB__CLIENT_MESSAGE__RESULT_SHARED;
    m.shared = &page;
    const struct baton_reply r = {.status = BATON_OK};
    const struct baton_event e = {.type = BATON_DONE, .tag = tag, .reply = &r};
    hub_event(k->hub, &e, &m.base, k->now_ms);
}

static bool on_call(struct kit *k, const struct hub_call *call)
{
    struct scene *s = k->arg;
    const Pb__GetShared *get = (const Pb__GetShared *)call->op;
    if (call->type != HUB_READ || get->key[0] == '\0') {
        s->reads_n += call->type == HUB_READ && get->messages &&
                      room_of_group(get->group->group) != NULL;
        return false;
    }
    (void)snprintf(s->key, sizeof s->key, "%s", get->key);
    if (s->withholds) {
        s->withheld = call->tag;
    } else {
        answer(k, call->tag, s->admission);
    }
    return true;
}

/* Number 0: outside of rooms. */
static void tell(struct scene *s, uint32_t number, const char *join,
                 Pb__TabFrame *frame)
{
    Pb__TabRoom room = PB__TAB_ROOM__INIT;
    room.number = number;
    room.join = (char *)join;
    room.frame = frame;
    Pb__TabFrame outer = PB__TAB_FRAME__INIT;
    outer.op_case = PB__TAB_FRAME__OP_ROOM;
    outer.room = &room;
    kit_send(&s->kit, s->laptop, number == 0 ? frame : &outer);
}

static void join(struct scene *s, uint32_t number, const char *room)
{
    uint8_t secret[BATON_SECRET_BYTES] = {0};
    Pb__TabOpen open = PB__TAB_OPEN__INIT;
    open.tab = 1;
    open.name = (char *)"mail";
    open.secret = codec_binary((struct bytes){secret, sizeof secret});
    Pb__TabOpen *tabs[] = {&open};
    Pb__TabHello hello = PB__TAB_HELLO__INIT;
    hello.version = 1;
    hello.tabs = tabs;
    hello.n_tabs = 1;
    Pb__TabFrame frame = PB__TAB_FRAME__INIT;
    frame.op_case = PB__TAB_FRAME__OP_HELLO;
    frame.hello = &hello;
    tell(s, number, room, &frame);
    kit_wait(&s->kit, 50);
}

/* The tab sends itself a message. */
static void say(struct scene *s, uint32_t number, const char *text,
                Pb__Urgency urgency)
{
    Pb__TabSend send = PB__TAB_SEND__INIT;
    send.tab = 1;
    send.target = PB__TARGET__TARGET_TAB;
    send.name = (char *)"mail";
    send.urgency = urgency;
    send.data = codec_binary(codec_text(text));
    Pb__TabFrame frame = PB__TAB_FRAME__INIT;
    frame.op_case = PB__TAB_FRAME__OP_SEND;
    frame.send = &send;
    tell(s, number, "", &frame);
}

static void remove_user(struct scene *s)
{
    s->admission = "none";
    s->kit.revision++;
    struct kit_news *n = kit_news_show(&s->kit, PB__EVENT_KIND__KEY_SET, NULL);
    (void)snprintf(n->group, sizeof n->group, "alice");
    n->event.text = s->key;
    kit_wait(&s->kit, 50);
}

static void keep_message(struct scene *s)
{
    s->kit.revision++;
    struct kit_news *n =
        kit_news_show(&s->kit, PB__EVENT_KIND__MESSAGE_KEPT, NULL);
    (void)snprintf(n->group, sizeof n->group, ROOM_GROUP_PREFIX "a");
    s->reads_n = 0;
    kit_wait(&s->kit, 50);
}

static int set_up(void **state)
{
    const struct hub_options o = {.connections_max = 4};
    const struct kit_hello hello = {"alice", "laptop", "mail", 0};
    struct scene *s = calloc(1, sizeof *s);
    assert_non_null(s);
    kit_open(&s->kit, &o);
    s->kit.arg = s;
    s->kit.on_frame = on_frame;
    s->kit.on_call = on_call;
    s->admission = "read send lead";
    s->laptop = kit_hello(&s->kit, &hello);
    kit_wait(&s->kit, 50);
    *state = s;
    return 0;
}

static int tear_down(void **state)
{
    struct scene *s = *state;
    kit_close(&s->kit);
    free(s);
    return 0;
}

static void rooms_take_turns_after_urgent_frames(void **state)
{
    struct scene *s = *state;
    join(s, 1, "a");
    join(s, 300, "b");
    kit_wait(&s->kit, 100);
    s->kit.stuck = s->laptop;
    for (int i = 0; i < 4; i++) {
        say(s, 1, "a", PB__URGENCY__URGENCY_NORMAL);
    }
    say(s, 300, "b", PB__URGENCY__URGENCY_NORMAL);
    say(s, 300, "B", PB__URGENCY__URGENCY_URGENT);
    say(s, 0, "own", PB__URGENCY__URGENCY_NORMAL);
    say(s, 0, "own", PB__URGENCY__URGENCY_NORMAL);
    kit_turn(&s->kit);
    kit_read(&s->kit, s->laptop);
    assert_string_equal(s->heard, "B own a own b a a a ");
}

static void joins_share_their_views(void **state)
{
    struct scene *s = *state;
    join(s, 1, "a");
    kit_wait(&s->kit, 100);
    s->views_n = 0;
    s->devices_n = 0;
    for (int i = 0; i < 100; i++) {
        char device[KIT_NAME];
        (void)snprintf(device, sizeof device, "u@%016d", i);
        (void)kit_open_elsewhere(&s->kit, ROOM_GROUP_PREFIX "a", device, "t");
        kit_turn(&s->kit);
    }
    kit_wait(&s->kit, 100);
    assert_int_equal(s->devices_n, 100);
    assert_in_range(s->views_n, 1, 3);
}

static void a_removal_doesnt_wait_for_a_slow_reader(void **state)
{
    struct scene *s = *state;
    join(s, 1, "a");
    s->kit.stuck = s->laptop;
    say(s, 1, "late", PB__URGENCY__URGENCY_NORMAL);
    remove_user(s);
    assert_int_equal(hub_count(s->kit.hub).memberships, 0);
    kit_read(&s->kit, s->laptop);
    assert_string_equal(s->heard, "1:4206 ");
}

static void a_removal_during_the_first_read_counts(void **state)
{
    struct scene *s = *state;
    s->withholds = true;
    join(s, 1, "a");
    remove_user(s);
    s->withholds = false;
    answer(&s->kit, s->withheld, "read send lead");
    kit_wait(&s->kit, 50);
    assert_string_equal(s->heard, "1:4206 ");
}

static void a_removal_counts_without_its_event(void **state)
{
    struct scene *s = *state;
    join(s, 1, "a");
    s->admission = "none";
    kit_replace(&s->kit, 78);
    kit_wait(&s->kit, 100);
    assert_string_equal(s->heard, "1:4206 ");
}

/* A watch that catches up brings both events at once. */
static void nothing_is_read_before_a_changed_admission(void **state)
{
    struct scene *s = *state;
    join(s, 1, "a");
    kit_wait(&s->kit, 100);
    s->withholds = true;
    remove_user(s);
    keep_message(s);
    assert_int_equal(s->reads_n, 0);
    answer(&s->kit, s->withheld, "read send lead");
    kit_wait(&s->kit, 50);
    assert_int_equal(s->reads_n, 1);
}

/* A read of the room may end before the watch has caught up. */
static void an_outage_ends_with_the_admission(void **state)
{
    struct scene *s = *state;
    kit_answer_pings(&s->kit, true);
    join(s, 1, "a");
    s->kit.away = true;
    kit_wait(&s->kit, 4500);
    assert_true(hub_is_stale(s->kit.hub));
    s->admission = "none";
    s->kit.away = false;
    kit_wait(&s->kit, 3000);
    assert_string_equal(s->heard, "1:4206 ");
}

static void a_late_answer_isnt_for_the_next_membership(void **state)
{
    struct scene *s = *state;
    s->withholds = true;
    join(s, 1, "a");
    const uint64_t first = s->withheld;
    hub_disconnect(s->kit.hub, s->laptop, s->kit.now_ms);
    s->laptop =
        kit_hello(&s->kit, &(struct kit_hello){"alice", "phone", "mail", 0});
    join(s, 1, "b");
    answer(&s->kit, first, "read send lead");
    say(s, 1, "in", PB__URGENCY__URGENCY_NORMAL);
    kit_wait(&s->kit, 50);
    answer(&s->kit, s->withheld, "none");
    kit_wait(&s->kit, 50);
    assert_string_equal(s->heard, "1:4206 ");
}

static void an_unanswered_join_ends_and_can_be_repeated(void **state)
{
    struct scene *s = *state;
    kit_answer_pings(&s->kit, true);
    s->withholds = true;
    join(s, 1, "a");
    kit_wait(&s->kit, 9000);
    assert_string_equal(s->heard, "");
    kit_wait(&s->kit, 2000);
    assert_string_equal(s->heard, "1:4003 ");
    assert_int_equal(hub_count(s->kit.hub).memberships, 0);
    s->withholds = false;
    join(s, 2, "a");
    say(s, 2, "in", PB__URGENCY__URGENCY_NORMAL);
    kit_wait(&s->kit, 50);
    assert_string_equal(s->heard, "1:4003 in ");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(rooms_take_turns_after_urgent_frames),
        TEST(joins_share_their_views),
        TEST(a_removal_doesnt_wait_for_a_slow_reader),
        TEST(a_removal_during_the_first_read_counts),
        TEST(a_removal_counts_without_its_event),
        TEST(nothing_is_read_before_a_changed_admission),
        TEST(an_outage_ends_with_the_admission),
        TEST(a_late_answer_isnt_for_the_next_membership),
        TEST(an_unanswered_join_ends_and_can_be_repeated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
