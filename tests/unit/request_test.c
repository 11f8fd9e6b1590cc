/* request_test.c - tests how the backend's requests are read, and the message
 * of each refusal. */
#include "relay/backend/request.h"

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
    static char body[256];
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
    request_handle(&r, handle);
    assert_string_equal(handle, "7.00112233445566778899aabbccddeeff");
}

static void test_wrong(void **state)
{
    (void)state;
    static const struct {
        enum request_path path;
        const char *body;
        const char *error; /* its beginning */
    } rows[] = {
        {PATH_SEND, "[]",
         "the body isn't a JSON object: expected '{' at byte 1"},
        {PATH_SEND, "{'user':'a',}", "the body isn't JSON"},
        {PATH_SEND, "{} x", "the body goes on after its object, at byte 4"},
        {PATH_SEND, "{'usr':'a'}", "the field \"usr\" is unknown"},
        {PATH_SEND, "{'user':'a','user':'b'}",
         "the field \"user\" is repeated"},
        {PATH_SEND, "{'data':1}", "send needs user"},
        {PATH_SEND, "{'user':7,'data':1}", "user: expected a string"},
        {PATH_SEND, "{'user':'a/b','data':1}", "user: expected a string"},
        {PATH_SEND, "{'user':'a\\u0000b','data':1}", "user: expected a string"},
        {PATH_SEND, "{'user':'a','device':'','data':1}", "device: expected"},
        {PATH_SEND, "{'user':'a'}", "send needs either data or data_base64"},
        {PATH_SEND, "{'user':'a','data_base64':'?'}", "data_base64: expected"},
        {PATH_SEND, "{'user':'a','tab':'t','data':1}", "tab needs device"},
        {PATH_SEND, "{'user':'a','urgency':'x','data':1}", "urgency: expected"},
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
        {PATH_SESSIONS, "{'op':'open','user':'a','ttl_ms':30}",
         "ttl_ms: expected 1000 to 600000"},
        {PATH_SESSIONS, "{'op':'open','user':'a','priority':101}",
         "priority: expected"},
        {PATH_SESSIONS, "{'op':'renew','session':7}", "session: expected"},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        if (take(rows[i].path, rows[i].body) ||
            strncmp(error, rows[i].error, strlen(rows[i].error)) != 0) {
            fail_msg("%s: %s", rows[i].body, error);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_good),
        cmocka_unit_test(test_wrong),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
