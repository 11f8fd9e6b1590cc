/* cipher_test.c - the cipher against its specification, and files of keys. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "host/cipher/cipher.h"
#include "tests/unit/assert_stub.h"
#include "util/text/digits.h"

#define HALF  "0123456789abcdef0123456789abcdef"
#define KEY   HALF HALF
#define OTHER "FEDCBA9876543210fedcba9876543210" HALF
/* printf %s KEY | sha256sum */
#define KEY_ID 0xa8ae6e6ee929abeau

static struct bytes text(const char *chars)
{
    return (struct bytes){(const uint8_t *)chars, strlen(chars)};
}

/* The two vectors of https://c2sp.org/XAES-256-GCM */
static void the_specification_s_vectors_open(void **state)
{
    (void)state;
    static const struct {
        uint8_t key_byte;
        const char *place;
        const char *hex;
    } vectors[] = {
        {1, "", "ce546ef63c9cc60765923609b33a9a1974e96e52daf2fcf7075e2271"},
        {3, "c2sp.org/XAES-256-GCM",
         "986ec1832593df5443a179437fd083bf3fdb41abd740a21f71eb769d"},
    };
    for (size_t i = 0; i < countof(vectors); i++) {
        uint8_t key[DATA_KEY_BYTES];
        uint8_t record[CIPHER_ADDED_BYTES + 12] = "ABCDEFGHIJKLMNOPQRSTUVWX";
        uint8_t content[12];
        memset(key, vectors[i].key_byte, sizeof key);
        assert_true(hex_read(record + CIPHER_NONCE_BYTES, vectors[i].hex, 28));
        struct cipher *c = cipher_new_raw(key);
        assert_true(cipher_decrypt(c, text(vectors[i].place),
                                   (struct bytes){record, sizeof record},
                                   content));
        assert_memory_equal(content, "XAES-256-GCM", sizeof content);
        cipher_free(c);
    }
}

static void a_record_opens_only_unchanged_and_at_home(void **state)
{
    (void)state;
    const struct data_key key = data_key_of((uint8_t[DATA_KEY_BYTES]){1});
    struct cipher_label labels[2];
    uint8_t record[CIPHER_ADDED_BYTES + 5];
    uint8_t content[sizeof record];
    const struct bytes all = {record, sizeof record};
    assert_int_equal(cipher_label_draw(&key, &labels[0]), 0);
    assert_int_equal(cipher_label_draw(&key, &labels[1]), 0);
    struct cipher *c = cipher_new(&key, &labels[0]);
    struct cipher *other_file = cipher_new(&key, &labels[1]);
    assert_int_equal(cipher_encrypt(c, text("here"), text("value"), record), 0);
    assert_false(cipher_decrypt(other_file, text("here"), all, content));
    assert_false(cipher_decrypt(c, text("hers"), all, content));
    for (size_t i = 0; i < sizeof record; i++) {
        record[i] ^= 0x20;
        assert_false(cipher_decrypt(c, text("here"), all, content));
        record[i] ^= 0x20;
        assert_false(cipher_decrypt(c, text("here"), (struct bytes){record, i},
                                    content));
    }
    assert_true(cipher_decrypt(c, text("here"), all, content));
    assert_memory_equal(content, "value", 5);
    cipher_free(c);
    cipher_free(other_file);
}

static void equal_records_get_different_nonces(void **state)
{
    (void)state;
    static uint8_t records[600][CIPHER_ADDED_BYTES + 1];
    const uint8_t key[DATA_KEY_BYTES] = {1};
    struct cipher *writer = cipher_new_raw(key);
    struct cipher *reader = cipher_new_raw(key);
    uint8_t content[1];
    for (size_t i = 0; i < countof(records); i++) {
        assert_int_equal(
            cipher_encrypt(writer, text(""), text("x"), records[i]), 0);
        const struct bytes last = {records[i], sizeof records[i]};
        const struct bytes old = {records[i / 2], sizeof records[i]};
        assert_true(cipher_decrypt(reader, text(""), last, content));
        assert_true(cipher_decrypt(writer, text(""), old, content));
        for (size_t j = 0; j < i; j++) {
            assert_memory_not_equal(records[i], records[j], CIPHER_NONCE_BYTES);
        }
    }
    cipher_free(writer);
    cipher_free(reader);
}

static void a_copied_process_repeats_no_nonce(void **state)
{
    (void)state;
    static const char *const copies[][2] = {{"a", "x"}, {"a", "y"}, {"b", "x"}};
    uint8_t(*records)[CIPHER_ADDED_BYTES + 1] =
        mmap(NULL, countof(copies) * sizeof *records, PROT_READ | PROT_WRITE,
             MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    struct cipher *c = cipher_new_raw((uint8_t[DATA_KEY_BYTES]){1});
    assert_int_equal(cipher_encrypt(c, text(""), text("x"), records[0]), 0);
    for (size_t i = 0; i < countof(copies); i++) {
        int status = -1;
        const pid_t copy = fork();
        if (copy == 0) {
            _exit(cipher_encrypt(c, text(copies[i][0]), text(copies[i][1]),
                                 records[i]));
        }
        assert_int_equal(waitpid(copy, &status, 0), copy);
        assert_int_equal(status, 0);
        for (size_t j = 0; j < i; j++) {
            assert_memory_not_equal(records[i], records[j], CIPHER_NONCE_BYTES);
        }
    }
    assert_int_equal(munmap(records, countof(copies) * sizeof *records), 0);
    cipher_free(c);
}

static bool read_text(const char *content, struct data_keys *out,
                      char error[256])
{
    char path[64];
    const int fd = memfd_create("keys", MFD_CLOEXEC);
    assert_int_equal(write(fd, content, strlen(content)), strlen(content));
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    const bool good =
        data_keys_read(path, out, (struct file_error){error, 256});
    (void)close(fd);
    return good;
}

static void files_of_keys_are_read(void **state)
{
    (void)state;
    struct data_keys keys;
    char error[256];
    char why[DATA_KEYS_WHY_BYTES];
    assert_true(read_text("# new\r\n\r\n  " KEY " \r\n" OTHER, &keys, error));
    assert_int_equal(keys.n, 2);
    assert_true(data_keys_first(&keys)->id == KEY_ID);
    assert_true(read_text("none\n" KEY "\n", &keys, error));
    assert_null(data_keys_first(&keys));
    assert_ptr_equal(data_keys_find(&keys, KEY_ID, why), &keys.all[1]);
    assert_null(data_keys_find(&keys, DATA_KEY_NONE, why));
}

static void wrong_files_are_named_without_their_keys(void **state)
{
    (void)state;
#define FOUR KEY "\n" KEY "\n" KEY "\n" KEY "\n"
    static const char *const cases[][2] = {
        {"", "has no key"},
        {"# " KEY "\n", "has no key"},
        {HALF "\n", ":1: expected a key"},
        {KEY "\n" KEY "0\n", ":2: expected a key"},
        {"x" HALF "0123456789abcdef0123456789abcde\n", ":1: expected a key"},
        {FOUR FOUR FOUR FOUR "none", ":17: expected at most 16"},
    };
    for (size_t i = 0; i < countof(cases); i++) {
        struct data_keys keys;
        char error[256];
        assert_false(read_text(cases[i][0], &keys, error));
        assert_non_null(strstr(error, cases[i][1]));
        assert_null(strstr(error, "0123"));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_specification_s_vectors_open),
        cmocka_unit_test(a_record_opens_only_unchanged_and_at_home),
        cmocka_unit_test(equal_records_get_different_nonces),
        cmocka_unit_test(a_copied_process_repeats_no_nonce),
        cmocka_unit_test(files_of_keys_are_read),
        cmocka_unit_test(wrong_files_are_named_without_their_keys),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
