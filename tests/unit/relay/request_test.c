/* request_test.c - tests how the backend's requests are read, and the message
 * of each refusal. */
#include "relay/api/request.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"

static struct api_request r;
static char error[REQUEST_ERROR_BYTES];

/* The texts here have ' in place of ". */
static bool take(enum request_path path, const char *text)
{
    static char body[512];
    size_t n = 0;
    for (; text[n] != 0; n++) {
        body[n] = (char)(text[n] == '\'' ? '"' : text[n]);
    }
    request_fini(&r);
    error[0] = 0;
    return request_read(path, (struct bytes){(const uint8_t *)body, n}, &r,
                        error);
}

static void test_good(void **state)
{
    (void)state;
    char handle[REQUEST_HANDLE_BYTES];
    assert_true(take(PATH_SEND,
                     " {'data' : 1.10 ,'user':'cafe\\u0301 "
                     "','id':'18446744073709551615','kind':null}\n"));
    assert_string_equal(r.user, "caf\xc3\xa9");
    assert_int_equal(r.id, UINT64_MAX);
    assert_int_equal(r.data.n, 4);
    assert_memory_equal(r.data.data, "1.10", 4);
    assert_true(take(PATH_STATE, "{'op':'set','user':'a','key':'k','value_"
                                 "base64':'+/8=','if_revision':0}"));
    assert_true(r.conditional);
    assert_int_equal(r.data.n, 2);
    assert_memory_equal(r.data.data, "\xfb\xff", 2);
    assert_true(
        take(PATH_SESSIONS,
             "{'op':'close','session':'7.00112233445566778899aabbccddeeff'}"));
    request_handle(&r.sessions.named[0].key, handle);
    assert_string_equal(handle, "7.00112233445566778899aabbccddeeff");
}

/* One class for all requests, whose serializer writes null for unset fields. */
static void test_nulls(void **state)
{
    (void)state;
    static const char *const names[] = {
        "op",          "user",      "device",  "tab",         "data",
        "data_base64", "kind",      "urgency", "id",          "writer",
        "sequence",    "key",       "prefix",  "value",       "value_base64",
        "if_revision", "ttl_ms",    "epoch",   "leader_only", "priority",
        "session",     "to",        "wait_ms", "users",       "consistency",
        "reason",      "of_the_app"};
    static const struct {
        enum request_path path;
        const char *fields;
        const char *data;
    } rows[] = {
        {PATH_SEND, "'user':'a','data':1", "1"},
        {PATH_SEND, "'user':'a','data_base64':'eA=='", "x"},
        {PATH_SEND, "'user':'a'", "null"},
        {PATH_STATE, "'op':'set','user':'a','key':'k','value_base64':'eA'",
         "x"},
        {PATH_STATE, "'op':'set','user':'a','key':'k'", "null"},
        {PATH_STATE, "'op':'get','user':'a','key':'k'", ""},
        {PATH_STATE, "'op':'versions','user':'a','key':'k'", ""},
        {PATH_STATE, "'op':'delete','user':'a','key':'k'", ""},
        {PATH_STATE, "'op':'list','user':'a'", ""},
        {PATH_SESSIONS, "'op':'open','user':'a'", ""},
        {PATH_SESSIONS,
         "'op':'renew','session':'7.00112233445566778899aabbccddeeff'", ""},
        {PATH_REVOKE, "'user':'a'", ""},
        {PATH_LEADER, "'user':'a'", ""},
        {PATH_LEADER, "'users':['a']", ""},
        {PATH_VERIFY, "'user':'a','epoch':0", ""},
        {PATH_PRESENCE, "'user':'a'", ""},
        {PATH_HANDOFF, "'user':'a'", ""},
        {PATH_DEMOTE, "'user':'a','reason':'slow'", ""},
        {PATH_FORGET, "'user':'a'", ""},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        char body[512];
        size_t n = (size_t)snprintf(body, sizeof body, "{%s", rows[i].fields);
        for (size_t j = 0; j < countof(names); j++) {
            char name[32];
            (void)snprintf(name, sizeof name, "'%s':", names[j]);
            if (strstr(rows[i].fields, name) == NULL) {
                n += (size_t)snprintf(body + n, sizeof body - n, ",%snull",
                                      name);
            }
        }
        (void)snprintf(body + n, sizeof body - n, "}");
        if (!take(rows[i].path, body)) {
            fail_msg("%s: %s", rows[i].fields, error);
        }
        assert_false(r.conditional);
        assert_int_equal(r.data.n, strlen(rows[i].data));
        assert_memory_equal(r.data.data, rows[i].data, r.data.n);
    }
}

/* A number means the same as its digits in quotes, and differs from the others
 * here, which a double can't tell apart. */
static void test_numbers(void **state)
{
    (void)state;
    static const char *const numbers[] = {
        "0",
        "-5",
        "9007199254740992",
        "9007199254740993",
        "18446744073709551615",
        "18446744073709551616",
        "340282366920938463463374607431768211455",
        "340282366920938463463374607431768211456"};
    struct api_request last = {.id = 0};
    for (size_t i = 0; i < countof(numbers) * 2; i++) {
        char body[512];
        char id[64];
        const bool quoted = i % 2 == 1;
        (void)snprintf(id, sizeof id, quoted ? "'%s'" : "%s", numbers[i / 2]);
        (void)snprintf(body, sizeof body,
                       "{'user':%s,'device':%s,'tab':%s,'id':%s,'writer':%s,"
                       "'sequence':9223372036854775807,'data':1}",
                       id, id, id, id, id);
        assert_true(take(PATH_SEND, body));
        assert_string_equal(r.user, numbers[i / 2]);
        assert_string_equal(r.device, numbers[i / 2]);
        assert_string_equal(r.tab, numbers[i / 2]);
        assert_int_equal(r.sequence, INT64_MAX);
        assert_int_equal(r.id == last.id, quoted);
        assert_int_equal(r.writer == last.writer, quoted);
        last = r;
    }
}

static void test_batons(void **state)
{
    (void)state;
    assert_true(take(PATH_LEADER,
                     "{'users':['cafe\\u0301 "
                     "',18446744073709551616,7],'consistency':'stale'}"));
    assert_true(r.stale);
    assert_int_equal(r.users_n, 3);
    assert_string_equal(r.users[0], "caf\xc3\xa9");
    assert_string_equal(r.users[1], "18446744073709551616");
    assert_string_equal(r.users[2], "7");
    assert_true(take(PATH_HANDOFF, "{'user':'a','to':'12','epoch':9}"));
    assert_int_equal(r.successor, 12);
    assert_int_equal(r.epoch, 9);
    assert_true(
        take(PATH_SEND, "{'user':'a','to':'backup','wait_ms':60000,'data':1}"));
    assert_int_equal(r.to, PB__TARGET__TARGET_BACKUP);
    assert_int_equal(r.wait_ms, 60000);
}

static void test_cut_text(void **state)
{
    (void)state;
    assert_true(take(PATH_STATE, "\xEF\xBB\xBF{'op':'set','user':'a','key':'"
                                 "k\\ud83d','value':['\\ud83d']}"));
    assert_string_equal(r.key, "k\xEF\xBF\xBD");
    assert_int_equal(r.data.n, 10);
    assert_memory_equal(r.data.data, "[\"\\ud83d\"]", 10);
}

#define HOLDER "'session':'7.00112233445566778899aabbccddeeff.1000.1'"
#define WORKER "'session':'7.00112233445566778899aabbccddeeff.1000.17'"

static const struct {
    enum request_path path;
    const char *body;
    const char *error; /* its beginning */
} wrongs[] = {
    {PATH_SEND, "[]", "the body isn't a JSON object: expected '{' at byte 1"},
    {PATH_SEND, "{'user':'a',}", "the body isn't JSON"},
    {PATH_SEND, "{} x", "the body goes on after its object, at byte 4"},
    {PATH_SEND, "{'usr':'a'}", "the field \"usr\" is unknown"},
    {PATH_SEND, "{'user':'a','user':'b'}", "the field \"user\" is repeated"},
    {PATH_SEND, "{'user':'a\\ud83d','data':1}", "user: expected a string"},
    {PATH_SEND, "{'user':1e30,'data':1}", "user: expected a string"},
    {PATH_SEND, "{'user':'a','id':1e999,'data':1}", "id: expected"},
    {PATH_SEND, "{'user':null,'data':1}", "send needs user"},
    {PATH_SEND, "{'user':'a','data':1,'data_base64':''}", "send needs either"},
    {PATH_SEND, "{'user':'a','data':'\xf0\x9f'}",
     "the body isn't JSON: a string isn't UTF-8, at byte 21"},
    {PATH_SEND, "\xff\xfe{", "the body is in UTF-16"},
    {PATH_SEND, "{7:null}", "the field 7 is unknown"},
    {PATH_SEND, "{'data':1}", "send needs user"},
    {PATH_SEND, "{'user':7.5,'data':1}", "user: expected a string"},
    {PATH_SEND, "{'user':'a/b','data':1}", "user: expected a string"},
    {PATH_SEND, "{'user':'a\\u0000b','data':1}", "user: expected a string"},
    {PATH_SEND, "{'user':'a','device':'','data':1}", "device: expected"},
    {PATH_SEND, "{'user':'a'}", "send needs either data or data_base64"},
    {PATH_SEND, "{'user':'a','data_base64':'?'}", "data_base64: expected"},
    {PATH_SEND, "{'user':'a','tab':'t','data':1}", "tab needs device"},
    {PATH_SEND, "{'user':'a','urgency':'x','data':1}", "urgency: expected"},
    {PATH_SEND, "{'user':'a','to':'all','data':1}", "to: expected leader"},
    {PATH_SEND, "{'user':'a','to':'leader','device':'d','tab':'t','data':1}",
     "send takes either to or tab"},
    {PATH_SEND, "{'user':'a','wait_ms':5,'data':1}",
     "wait_ms needs one receiver"},
    {PATH_SEND, "{'user':'a','to':'leader','wait_ms':0,'data':1}",
     "wait_ms: expected"},
    {PATH_SEND, "{'user':'a','to':'leader','wait_ms':60001,'data':1}",
     "wait_ms: expected"},
    {PATH_SEND, "{'user':'a','to':'leader','writer':'w','sequence':1,'data':1}",
     "writer orders only"},
    {PATH_SEND, "{'user':'baton-room:a','data':1}",
     "user: expected a name that doesn't"},
    {PATH_SEND, "{'room':'a','user':'baton-room:a','data':1}",
     "user: expected a name that doesn't"},
    {PATH_SEND, "{'room':'a/b','data':1}", "room: expected a string"},
    {PATH_SEND, "{'room':'a','user':'b','to':'leader','data':1}",
     "user in a room means"},
    {PATH_STATE, "{'op':'list','room':'a','user':'b'}",
     "list takes either user or room"},
    {PATH_FORGET, "{'room':'a','user':'b'}",
     "forget takes either user or room"},
    {PATH_SESSIONS, "{'op':'open','user':'baton-room:a'}",
     "user: expected a name that doesn't"},
    {PATH_REVOKE, "{'user':'a','room':'b'}", "revoke takes no room"},
    {PATH_ADMIT, "{'room':'a','rights':['read']}", "admit needs user"},
    {PATH_ADMIT, "{'room':'a','user':'b','rights':'read'}", "rights: expected"},
    {PATH_ADMIT, "{'room':'a','user':'b','rights':['write']}",
     "rights: expected"},
    {PATH_ADMIT, "{'room':'a','user':'b','rights':['read',1]}",
     "rights: expected"},
    {PATH_REMOVE, "{'user':'b'}", "remove needs room"},
    {PATH_LEADER, "{'users':['baton-room:a']}",
     "users: expected a name that doesn't"},
    {PATH_LEADER, "{'room':'a','users':[]}", "leader needs either"},
    {PATH_LEADER, "{}", "leader needs either"},
    {PATH_LEADER, "{'user':'a','users':[]}", "leader needs either"},
    {PATH_LEADER, "{'users':'a'}", "users: expected a list"},
    {PATH_LEADER, "{'users':['a',null]}", "users: expected a string"},
    {PATH_LEADER, "{'users':['a/b']}", "users: expected a string"},
    {PATH_LEADER, "{'users':['a\\ud83d']}", "users: expected"},
    {PATH_LEADER, "{'users':['a'],'device':'d'}", "device needs user"},
    {PATH_LEADER, "{'user':'a','consistency':'lease'}",
     "consistency: expected"},
    {PATH_VERIFY, "{'user':'a'}", "verify needs epoch"},
    {PATH_VERIFY, "{'user':'a','epoch':-1}", "epoch: expected"},
    {PATH_PRESENCE, "{'user':'a','device':'d'}", "presence takes no device"},
    {PATH_HANDOFF, "{'user':'a','to':'backup'}", "to: expected the number"},
    {PATH_HANDOFF, "{'user':'a','epoch':0}", "epoch: expected"},
    {PATH_DEMOTE, "{'user':'a'}", "demote needs reason"},
    {PATH_DEMOTE, "{'user':'a','reason':''}", "reason: expected"},
    {PATH_FORGET, "{'user':'a','device':'d'}", "forget takes no device"},
    {PATH_STATE, "{'op':'open'}", "op: expected get, list, versions"},
    {PATH_STATE, "{'op':'get','user':'a','key':'k','value':1}",
     "get takes no value"},
    {PATH_STATE, "{'op':'delete','user':'a','key':'k','epoch':0}",
     "epoch: expected"},
    {PATH_STATE, "{'op':'delete','user':'a','key':'k','if_revision':1.5}",
     "if_revision: expected"},
    {PATH_STATE,
     "{'op':'set','user':'a','key':'k','value':1,'leader_only':true}",
     "leader_only needs epoch"},
    {PATH_LEADER, "{'user':'a','role':''}", "role: expected a name"},
    {PATH_LEADER, "{'user':'a','role':7}", "role: expected a name"},
    {PATH_LEADER, "{'user':'a','role':'backup'}", "role: expected a name"},
    {PATH_LEADER, "{'user':'a','role':'a\\u0000'}", "role: expected a name"},
    {PATH_LEADER, "{'user':'a','role':'r','slot':0}",
     "expected only one of role"},
    {PATH_VERIFY, "{'user':'a','role':'r','device':'d','epoch':5}",
     "verify takes no role of a device"},
    {PATH_HANDOFF, "{'user':'a','role':'r','device':'d'}",
     "handoff takes no role of a device"},
    {PATH_VERIFY, "{'user':'a','epoch':0.17}",
     "epoch: expected a whole number; a local epoch"},
    {PATH_HANDOFF, "{'user':'a','epoch':0.17}",
     "epoch: expected a whole number; a local epoch"},
    {PATH_STATE, "{'user':'a','op':'delete','key':'k','epoch':0.17}",
     "epoch: expected a whole number; a local epoch"},
    {PATH_STATE, "{'user':'a','op':'delete','key':'k','epoch':'0.17'}",
     "epoch: expected a whole"},
    {PATH_STATE, "{'user':'a','op':'delete','key':'k','role':'r'}",
     "role needs epoch"},
    {PATH_SEND, "{'user':'a','data':1,'role':'r','to':'backup'}",
     "role means its holder"},
    {PATH_SESSIONS, "{'user':'a','op':'open','role':'r','slots':1}",
     "role takes no slots"},
    {PATH_SESSIONS, "{'op':'open','room':'a'}",
     "open takes no room without role"},
    {PATH_SESSIONS, "{'op':'open','user':'a','ttl_ms':30}",
     "ttl_ms: expected 1000 to 600000"},
    {PATH_SESSIONS, "{'op':'open','user':'a','priority':101}",
     "priority: expected"},
    {PATH_SESSIONS, "{'op':'open','user':'a','stop_ms':86400001}",
     "stop_ms: expected"},
    {PATH_SESSIONS, "{'op':'open','user':'a','try':'true'}",
     "try: expected true"},
    {PATH_SESSIONS, "{'op':'open','user':'a','try':true,'partitions':2}",
     "try takes no"},
    {PATH_SESSIONS, "{'op':'open','user':'a','process':'p'}",
     "process and repartition need"},
    {PATH_SESSIONS, "{'op':'save','epoch':0," HOLDER "}", "epoch: expected"},
    {PATH_SESSIONS, "{'op':'save','epoch':1,'sequence':0," HOLDER "}",
     "sequence: expected"},
    {PATH_SESSIONS, "{'op':'save','epoch':1,'stopped':true," HOLDER "}",
     "stopped needs"},
    {PATH_SESSIONS, "{'op':'save','epoch':1," WORKER "}",
     "save needs partition"},
    {PATH_SESSIONS, "{'op':'publish','epoch':1," WORKER "}", "publish is for"},
    {PATH_LEADER, "{'user':'a','value':1}", "value: expected true"},
    {PATH_LEADER, "{'user':'a','pool':'p'}", "pool needs slot"},
    {PATH_LEADER, "{'user':'a','slot':256}", "slot: expected"},
    {PATH_LEADER, "{'user':'a','slot':0,'pool':''}", "pool: expected"},
    {PATH_LEADER, "{'user':'a','slot':0,'partition':0}", "expected only one"},
    {PATH_LEADER, "{'user':'a','device':'d','partition':0}",
     "expected only one"},
    {PATH_LEADER, "{'users':['a'],'slot':0}", "partition and slot need user"},
    {PATH_LEADER, "{'users':['a'],'wait_ms':1}", "wait_ms is for"},
    {PATH_STATE, "{'op':'delete','user':'a','key':'k','slot':0}",
     "partition and slot need epoch"},
    {PATH_SESSIONS, "{'op':'renew','session':7}", "session: expected"},
};

static void test_wrong(void **state)
{
    (void)state;
    for (size_t i = 0; i < countof(wrongs); i++) {
        if (take(wrongs[i].path, wrongs[i].body) ||
            strncmp(error, wrongs[i].error, strlen(wrongs[i].error)) != 0) {
            fail_msg("%s: %s", wrongs[i].body, error);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_good),    cmocka_unit_test(test_nulls),
        cmocka_unit_test(test_numbers), cmocka_unit_test(test_cut_text),
        cmocka_unit_test(test_wrong),   cmocka_unit_test(test_batons),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
