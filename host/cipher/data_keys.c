#include "host/cipher/data_keys.h"

#include <inttypes.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>

#include "util/text/digits.h"

#define NONE       "none"
#define DIGITS_N   ((size_t)2 * DATA_KEY_BYTES)
#define FILE_BYTES 65536
#define MAKE_ONE   "openssl rand -hex 32 makes one"

struct data_key data_key_of(const uint8_t secret[DATA_KEY_BYTES])
{
    struct data_key key = {.id = 0};
    char digits[DIGITS_N + 1];
    uint8_t digest[SHA256_DIGEST_LENGTH];
    memcpy(key.secret, secret, DATA_KEY_BYTES);
    hex_write(digits, secret, DATA_KEY_BYTES);
    const uint8_t *done = SHA256((const uint8_t *)digits, DIGITS_N, digest);
    ASSERT(done != NULL);
    explicit_bzero(digits, sizeof digits);
    for (size_t i = 0; i < sizeof key.id; i++) {
        key.id = key.id << 8 | digest[i];
    }
    ASSERT(key.id != DATA_KEY_NONE);
    return key;
}

const char *data_key_name(uint64_t id, char out[DATA_KEY_NAME_BYTES])
{
    if (id == DATA_KEY_NONE) {
        (void)snprintf(out, DATA_KEY_NAME_BYTES, NONE);
    } else {
        (void)snprintf(out, DATA_KEY_NAME_BYTES, "%016" PRIx64, id);
    }
    return out;
}

/* Returns NULL, or the fault of the line. */
static const char *take_line(struct data_keys *keys, const char *line, size_t n)
{
    uint8_t secret[DATA_KEY_BYTES];
    if (n == 0 || line[0] == '#' || line[0] == ';') {
        return NULL;
    }
    if (keys->n == DATA_KEYS_MAX) {
        return "expected at most 16 keys: remove those that no data needs";
    }
    if (n == strlen(NONE) && memcmp(line, NONE, n) == 0) {
        keys->all[keys->n++] = (struct data_key){.id = DATA_KEY_NONE};
        return NULL;
    }
    const bool good = n == DIGITS_N && hex_read(secret, line, sizeof secret);
    if (good) {
        keys->all[keys->n++] = data_key_of(secret);
    }
    explicit_bzero(secret, sizeof secret);
    return good ? NULL
                : "expected a key of 64 hex digits, or " NONE "; " MAKE_ONE;
}

bool data_keys_read(const char *path, struct data_keys *out,
                    struct file_error error)
{
    struct data_keys keys = {.n = 0};
    struct file_text t;
    const char *wrong = NULL;
    size_t line = 0;
    if (!file_read(path, (struct file_limit){"a file of keys", FILE_BYTES}, &t,
                   error)) {
        return false;
    }
    for (const char *at = t.text; wrong == NULL && at < t.text + t.n; line++) {
        at += strspn(at, " \t");
        const size_t n = strcspn(at, "\n");
        wrong = take_line(&keys, at, n);
        at += n + 1;
    }
    file_free(&t);
    const bool good = wrong == NULL && keys.n > 0;
    if (good) {
        *out = keys;
    } else if (wrong != NULL) {
        (void)snprintf(error.text, error.bytes, "%s:%zu: %s", path, line,
                       wrong);
    } else {
        /* A file that was emptied by mistake must not turn encryption off. */
        (void)snprintf(error.text, error.bytes, "%s: has no key; " MAKE_ONE,
                       path);
    }
    explicit_bzero(&keys, sizeof keys);
    return good;
}

const struct data_key *data_keys_first(const struct data_keys *keys)
{
    return keys == NULL || keys->n == 0 || keys->all[0].id == DATA_KEY_NONE
               ? NULL
               : &keys->all[0];
}

void data_keys_names(const struct data_keys *keys, uint32_t from,
                     char out[DATA_KEYS_MAX * DATA_KEY_NAME_BYTES])
{
    size_t n = 0;
    out[0] = '\0';
    for (uint32_t i = from; keys != NULL && i < keys->n; i++) {
        if (i > from) {
            out[n++] = ',';
        }
        n += strlen(data_key_name(keys->all[i].id, out + n));
    }
}

const struct data_key *data_keys_find(const struct data_keys *keys, uint64_t id,
                                      char out_why[DATA_KEYS_WHY_BYTES])
{
    char name[DATA_KEY_NAME_BYTES];
    char others[DATA_KEYS_MAX * DATA_KEY_NAME_BYTES];
    for (uint32_t i = 0; keys != NULL && i < keys->n; i++) {
        if (keys->all[i].id == id && id != DATA_KEY_NONE) {
            return &keys->all[i];
        }
    }
    data_keys_names(keys, 0, others);
    if (others[0] == '\0') {
        (void)snprintf(out_why, DATA_KEYS_WHY_BYTES,
                       "is encrypted with key %s, and no key was given: name "
                       "the file with that key as data-key-file",
                       data_key_name(id, name));
    } else {
        (void)snprintf(out_why, DATA_KEYS_WHY_BYTES,
                       "is encrypted with key %s, but data-key-file has the "
                       "wrong keys (%s): add that key to the file",
                       data_key_name(id, name), others);
    }
    return NULL;
}
