/* json.h - writes JSON: single values, or any message by its descriptor.
 *
 * The writer adds commas itself. If something doesn't fit, it sets `overflow`
 * and writes nothing more.
 *
 *    struct json_writer w;
 *    json_init(&w, out, sizeof out);
 *    json_object_begin(&w);
 *    json_put_id(&w, "epoch", epoch);
 *    json_object_end(&w);
 *    size_t n = json_finish(&w);      0: it didn't fit
 *
 * Messages have the field names of the .proto files. 64-bit numbers are decimal
 * strings, because JavaScript's numbers are exact only up to 2^53. Times (_ms,
 * _us) and counts (listed in json.c) are numbers nevertheless. `bytes` are
 * lowercase hex; enums are names, or numbers if unknown. Unset messages and
 * oneof fields are left out. */
#ifndef UTIL_TEXT_JSON_H
#define UTIL_TEXT_JSON_H

#include <protobuf-c/protobuf-c.h>

#include "util/base.h"

#define JSON_SKIP_DEFAULTS 1u /* also leave out fields at their default */

#define JSON_DEPTH_MAX 32

struct json_writer {
    char *out;
    size_t out_bytes; /* including the final NUL */
    size_t n;
    uint32_t depth;
    bool comma;    /* the next key or value needs a comma before it */
    bool overflow; /* something didn't fit: the result is invalid */
};

void json_init(struct json_writer *w, char *out, size_t out_bytes);

/* Terminates the text with NUL and returns its length. If it didn't fit,
 * returns 0, and `out` is an empty string if it has room for one. Every object
 * and array must have been ended. */
MUST_USE size_t json_finish(struct json_writer *w);

void json_object_begin(struct json_writer *w);
void json_object_end(struct json_writer *w);
void json_array_begin(struct json_writer *w);
void json_array_end(struct json_writer *w);

/* Call it before each value of an object. */
void json_key(struct json_writer *w, const char *key);

/* Malformed UTF-8 becomes U+FFFD; NULL is an empty string. (The names
 * json_string and json_null belong to jansson, which programs may link too.) */
void json_cstring(struct json_writer *w, const char *text);
void json_text(struct json_writer *w, struct bytes text);
void json_hex(struct json_writer *w, struct bytes b);
void json_u64(struct json_writer *w, uint64_t value);
void json_u64_string(struct json_writer *w, uint64_t value);
/* Writes hundredths / 100 with two decimals. */
void json_hundredths(struct json_writer *w, uint64_t hundredths);
void json_i64(struct json_writer *w, int64_t value);
void json_i64_string(struct json_writer *w, int64_t value);
void json_bool(struct json_writer *w, bool value);
void json_nothing(struct json_writer *w);
/* Copies a value that is JSON already. */
void json_raw(struct json_writer *w, struct bytes value);
/* The same for a terminal: escapes the unprintable characters beyond ASCII. */
void json_raw_printable(struct json_writer *w, struct bytes value);

/* These write a key, which must need no escapes, and its value. An id is a
 * decimal string. */
void json_put_id(struct json_writer *w, const char *key, uint64_t id);
void json_put_number(struct json_writer *w, const char *key, uint64_t n);
void json_put_text(struct json_writer *w, const char *key, const char *text);
void json_put_flag(struct json_writer *w, const char *key, bool value);

/* Writes a message as one value. `flags`: JSON_*. */
void json_message(struct json_writer *w, const ProtobufCMessage *m,
                  uint32_t flags);

/* Writes a single message, NUL-terminated. Returns the length, or 0 if it
 * didn't fit. */
MUST_USE size_t json_write(const ProtobufCMessage *m, uint32_t flags, char *out,
                           size_t out_bytes);

/* Returns the size of one element of a repeated field, in memory. */
size_t json_element_bytes(ProtobufCType type);

#endif
