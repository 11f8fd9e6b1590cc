/* canonical_names_test.c - tests relay/cluster/canonical_names.h for each frame
 * and event that brings a name into the relay. */
#include "relay/cluster/canonical_names.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "baton/v1/client.pb-c.h"
#include "relay/hub/hub.h"
#include "tests/unit/assert_stub.h"

#define GIVEN  "\ufeffcafe\u0301 "
#define FORM   "caf\u00e9"
#define HIDDEN "a\u200bb"

static uint8_t memory[16384];

static struct arena fresh(void)
{
    struct arena a;
    arena_init(&a, memory, sizeof memory);
    return a;
}

static char *text(const char *t)
{
    return (char *)(uintptr_t)t;
}

static void test_frames(void **state)
{
    (void)state;
    struct arena a = fresh();
    Pb__TabHello hello = PB__TAB_HELLO__INIT;
    Pb__TabOpen open = PB__TAB_OPEN__INIT;
    Pb__TabResign resign = PB__TAB_RESIGN__INIT;
    Pb__TabSend send = PB__TAB_SEND__INIT;
    Pb__TabClaim claim = PB__TAB_CLAIM__INIT;
    Pb__TabOpen *tabs[] = {&open};
    Pb__TabResign *resigns[] = {&resign};
    Pb__TabSend *sends[] = {&send};
    hello.n_tabs = 1;
    hello.tabs = tabs;
    hello.n_resigns = 1;
    hello.resigns = resigns;
    hello.n_sends = 1;
    hello.sends = sends;
    const struct {
        Pb__TabFrame frame;
        char **names[4];
    } rows[] = {
        {{.op_case = PB__TAB_FRAME__OP_HELLO, .hello = &hello},
         {&open.name, &resign.to_device, &send.device, &send.name}},
        {{.op_case = PB__TAB_FRAME__OP_OPEN, .open = &open}, {&open.name}},
        {{.op_case = PB__TAB_FRAME__OP_RESIGN, .resign = &resign},
         {&resign.to_device}},
        {{.op_case = PB__TAB_FRAME__OP_SEND, .send = &send},
         {&send.device, &send.name}},
        {{.op_case = PB__TAB_FRAME__OP_CLAIM, .claim = &claim}, {&claim.key}},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        static const char *const changes[][2] = {
            {GIVEN, FORM}, {"plain", "plain"}, {"", ""}, {HIDDEN, HIDDEN}};
        for (size_t c = 0; c < countof(changes); c++) {
            Pb__TabFrame frame = rows[i].frame;
            for (size_t n = 0; n < 4 && rows[i].names[n] != NULL; n++) {
                *rows[i].names[n] = text(changes[c][0]);
            }
            canonical_names_frame(&frame, &a);
            for (size_t n = 0; n < 4 && rows[i].names[n] != NULL; n++) {
                assert_string_equal(*rows[i].names[n], changes[c][1]);
            }
        }
    }
}

/* A key may be any text. */
static void test_keys(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"order/7 ", "order/7"}, {" ", " "}, {"a\nb", "a\nb"}};
    struct arena a = fresh();
    for (size_t i = 0; i < countof(rows); i++) {
        Pb__TabClaim claim = PB__TAB_CLAIM__INIT;
        Pb__TabFrame frame = PB__TAB_FRAME__INIT;
        claim.key = text(rows[i][0]);
        frame.op_case = PB__TAB_FRAME__OP_CLAIM;
        frame.claim = &claim;
        canonical_names_frame(&frame, &a);
        assert_string_equal(claim.key, rows[i][1]);
    }
}

static void test_mail(void **state)
{
    (void)state;
    struct arena a = fresh();
    Pb__MailPresence presence = PB__MAIL_PRESENCE__INIT;
    Pb__RelayMail mail = PB__RELAY_MAIL__INIT;
    mail.namespace_ = text("ns ");
    mail.group = text(GIVEN);
    mail.mail_case = PB__RELAY_MAIL__MAIL_PRESENCE;
    mail.presence = &presence;
    presence.device = text("phone\t");
    canonical_names_mail(&mail, &a);
    assert_string_equal(mail.namespace_, "ns");
    assert_string_equal(mail.group, FORM);
    assert_string_equal(presence.device, "phone");
}

/* The cluster reports sessions that an older version opened. */
static void test_events(void **state)
{
    (void)state;
    Pb__Event e = PB__EVENT__INIT;
    Pb__SessionInfo s = PB__SESSION_INFO__INIT;
    Pb__LeaderResult l = PB__LEADER_RESULT__INIT;
    Pb__Path path = PB__PATH__INIT;
    l.scope = &path;
    const struct {
        ProtobufCMessage *m;
        char **names[5];
    } rows[] = {
        {&e.base, {&e.namespace_, &e.group, &e.device, &e.tab}},
        {&s.base, {&s.namespace_, &s.group, &s.device, &s.tab}},
        {&l.base,
         {&path.namespace_, &path.group, &path.device, &l.device, &l.tab}},
        {NULL, {NULL}},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        struct arena a = fresh();
        struct baton_event event = {
            .scope = "ns /" GIVEN "/d\t", .device = "d\t", .tab = GIVEN};
        for (size_t n = 0; n < 5 && rows[i].names[n] != NULL; n++) {
            *rows[i].names[n] = text(GIVEN);
        }
        canonical_names_event(&event, rows[i].m, &a);
        assert_string_equal(event.scope, "ns/" FORM "/d");
        assert_string_equal(event.device, "d");
        assert_string_equal(event.tab, FORM);
        for (size_t n = 0; n < 5 && rows[i].names[n] != NULL; n++) {
            assert_string_equal(*rows[i].names[n], FORM);
        }
    }
    struct arena a = fresh();
    struct baton_event none = {.scope = "", .device = "", .tab = ""};
    canonical_names_event(&none, NULL, &a);
    assert_string_equal(none.scope, "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_frames),
        cmocka_unit_test(test_keys),
        cmocka_unit_test(test_mail),
        cmocka_unit_test(test_events),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
