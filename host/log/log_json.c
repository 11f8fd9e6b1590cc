#include "host/log/log_json.h"

#include <string.h>

#include "util/text/json.h"

#define KEYS_MAX  32
#define KEY_BYTES 32

/* The keys that an object has. */
struct log_keys {
    char all[KEYS_MAX][KEY_BYTES];
    size_t n;
};

/* Returns the length of the key if `at` begins with `key=` and the object can
 * take that key, else 0. */
static size_t new_key(const struct log_keys *keys, const char *at)
{
    const size_t n = strspn(at, "abcdefghijklmnopqrstuvwxyz0123456789_");
    if (at[n] != '=' || n >= KEY_BYTES || keys->n == KEYS_MAX) {
        return 0;
    }
    for (size_t i = 0; i < keys->n; i++) {
        if (strncmp(keys->all[i], at, n) == 0 && keys->all[i][n] == '\0') {
            return 0;
        }
    }
    return n;
}

/* Returns the blank before the next field, or the line's end. Lines don't
 * escape blanks or quotes in a value, so only a new key can end it. */
static const char *value_end(const struct log_keys *keys, const char *value)
{
    const bool quoted = value[0] == '"';
    const char *at = value;
    for (; *at != '\0'; at++) {
        const bool closed = !quoted || (at > value + 1 && at[-1] == '"');
        if (*at == ' ' && closed && new_key(keys, at + 1) > 0) {
            break;
        }
    }
    return at;
}

/* A line that was cut lacks its last quote. */
static struct bytes without_quotes(const char *from, const char *end)
{
    if (from < end && from[0] == '"') {
        from++;
        end -= from < end && end[-1] == '"';
    }
    return (struct bytes){(const uint8_t *)from, (size_t)(end - from)};
}

static void put_fields(struct json_writer *w, struct log_keys *keys,
                       const char *at)
{
    for (size_t n = new_key(keys, at); n > 0; n = new_key(keys, at)) {
        char *key = keys->all[keys->n++];
        memcpy(key, at, n);
        key[n] = '\0';
        const char *value = at + n + 1;
        const char *end = value_end(keys, value);
        json_key(w, key);
        json_text(w, without_quotes(value, end));
        at = end + (*end == ' ');
    }
}

size_t log_json(const struct log_parts *parts, char *out, size_t out_bytes)
{
    struct log_keys outer = {{"time", "level", "event", "fields"}, 4};
    struct log_keys inner = {.n = 0};
    struct json_writer w;
    const char *end = value_end(&inner, parts->line);
    json_init(&w, out, out_bytes);
    json_object_begin(&w);
    json_put_text(&w, "time", parts->time);
    json_put_text(&w, "level", parts->level);
    put_fields(&w, &outer, parts->who);
    json_key(&w, "event");
    json_text(&w, without_quotes(parts->line, end));
    json_key(&w, "fields");
    json_object_begin(&w);
    put_fields(&w, &inner, end + (*end == ' '));
    json_object_end(&w);
    json_object_end(&w);
    return json_finish(&w);
}
