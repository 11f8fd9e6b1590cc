/* Splits a request's JSON object into fields, and converts their values
 * (fields.h). This file walks the outer object itself, because a JSON parser
 * would lose the exact text of the app's data. */
#include "relay/api/fields.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "domain/canon.h"
#include "domain/room.h"
#include "relay/common/json_scan.h"
#include "relay/token/token_base64.h"
#include "util/text/digits.h"
#include "util/text/utf8.h"

/* The limit for the texts of `id` and `writer`. */
#define ID_BYTES_MAX 128

/* The sentence may quote the request, so utf8_show() makes it printable. */
bool fields_refuse(const struct request_fields *in, const char *format, ...)
{
    char text[2 * REQUEST_ERROR_BYTES];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    utf8_show(codec_text(text), in->error, REQUEST_ERROR_BYTES);
    return false;
}

/* --- the object ----------------------------------------------------------- */

static void skip_blanks(struct request_fields *in)
{
    while (in->at < in->body.n && json_scan_is_blank(in->body.data[in->at])) {
        in->at++;
    }
}

static bool take_char(struct request_fields *in, char c)
{
    skip_blanks(in);
    const bool found =
        in->at < in->body.n && in->body.data[in->at] == (uint8_t)c;
    in->at += found;
    return found;
}

static bool expect(struct request_fields *in, char c)
{
    return take_char(in, c) ||
           fields_refuse(
               in, "the body isn't a JSON object: expected '%c' at byte %zu", c,
               in->at + 1);
}

/* Checks the syntax of the next JSON value, and returns its text. */
static bool take_value(struct request_fields *in, struct bytes *out_text)
{
    size_t n = 0;
    skip_blanks(in);
    const struct bytes rest = {in->body.data + in->at, in->body.n - in->at};
    const char *error = json_scan_value(rest, &n);
    *out_text = (struct bytes){rest.data, n};
    in->at += n;
    return error == NULL ||
           fields_refuse(in, "the body isn't JSON: %s, at byte %zu", error,
                         in->at + 1);
}

/* Parses a text from take_value(). `half` says what becomes of an escape that
 * is half of a surrogate pair. Returns NULL if jansson can't represent the
 * value, such as a number beyond a double's range. */
static json_t *parse_value(struct bytes text, enum json_half half)
{
    /* Most values are strings without escapes, which need no parser. */
    if (text.data[0] == '"' && memchr(text.data, '\\', text.n) == NULL) {
        return json_stringn_nocheck((const char *)text.data + 1, text.n - 2);
    }
    return json_scan_load(text, JSON_DECODE_ANY | JSON_ALLOW_NUL, half, NULL);
}

static bool is_null(struct bytes text)
{
    return text.n > 0 && text.data[0] == 'n';
}

struct bytes value_string(const json_t *value)
{
    return (struct bytes){(const uint8_t *)json_string_value(value),
                          json_string_length(value)};
}

static bool is_same(struct bytes text, const char *word)
{
    return text.n > 0 && text.data[0] == (uint8_t)word[0] &&
           text.n == strlen(word) && memcmp(text.data, word, text.n) == 0;
}

bool value_is_word(const json_t *value, const char *word)
{
    return is_same(value_string(value), word);
}

/* Reads the next `"name": value`. An unknown field may be null, because some
 * serializers write null for each unset member of a class. */
static bool take_field(struct request_fields *in)
{
    struct bytes quoted_name;
    struct bytes text;
    if (!take_value(in, &quoted_name) || !expect(in, ':') ||
        !take_value(in, &text)) {
        return false;
    }
    json_t *name = parse_value(quoted_name, JSON_HALF_SHOWN);
    const bool named = json_is_string(name);
    const struct bytes spelled = value_string(name);
    size_t f = 0;
    while (f < F_END && !is_same(spelled, api_fields[f].name)) {
        f++;
    }
    json_decref(name);
    if (f == F_END && named && is_null(text)) {
        return true;
    }
    if (f == F_END || in->texts[f].data != NULL) {
        return fields_refuse(in, "the field %.*s is %s",
                             (int)min_u64(quoted_name.n, 64),
                             (const char *)quoted_name.data,
                             f == F_END ? "unknown" : "repeated");
    }
    in->texts[f] = text;
    /* A group's name must not have half of a surrogate pair. Replacing it could
     * turn two users into one. */
    if (!api_fields[f].raw) {
        in->values[f] = parse_value(text, f == F_USER || f == F_USERS ||
                                                  f == F_ROOM || f == F_JOB
                                              ? JSON_HALF_REFUSED
                                              : JSON_HALF_SHOWN);
    }
    return true;
}

bool fields_split(struct request_fields *in)
{
    /* Only UTF-16 has a NUL this early, or begins with 0xfe or 0xff. */
    if (in->body.n >= 2 &&
        (in->body.data[0] >= 0xfe ||
         (in->body.data[0] == 0) != (in->body.data[1] == 0))) {
        return fields_refuse(in, "the body is in UTF-16: expected UTF-8");
    }
    /* Skip a byte order mark. */
    in->at = in->body.n - json_scan_unmarked(in->body).n;
    if (!expect(in, '{')) {
        return false;
    }
    if (!take_char(in, '}')) {
        bool good = take_field(in);
        while (good && take_char(in, ',')) {
            good = take_field(in);
        }
        if (!good || !expect(in, '}')) {
            return false;
        }
    }
    skip_blanks(in);
    return in->at == in->body.n ||
           fields_refuse(in, "the body goes on after its object, at byte %zu",
                         in->at + 1);
}

/* --- fields --------------------------------------------------------------- */

bool field_given(const struct request_fields *in, enum field f)
{
    return in->texts[f].data != NULL && !is_null(in->texts[f]);
}

bool fields_check(const struct request_fields *in, enum request_op op)
{
    if (in->operation->needs_group && !field_given(in, F_USER) &&
        !field_given(in, F_ROOM)) {
        return fields_refuse(in, "%s needs user or room", in->operation->name);
    }
    for (enum field f = 0; f < F_END; f++) {
        const struct api_rule *rule = in->operation->rules[f];
        if (field_given(in, f) && rule == NULL) {
            return fields_refuse(in, "%s takes no %s", in->operation->name,
                                 api_fields[f].name);
        }
        if (!field_given(in, f) && rule != NULL && rule->required) {
            return fields_refuse(in, "%s needs %s", in->operation->name,
                                 api_fields[f].name);
        }
    }
    const double epoch = json_real_value(in->values[F_EPOCH]);
    if (epoch > 0 && epoch < 1) {
        return fields_refuse(in, "epoch: expected a whole number; a local "
                                 "epoch counts only in its browser");
    }
    /* A tab's name is unique only on its device. The operation `open` of
     * /v1/sessions has a default device. */
    return !field_given(in, F_TAB) || field_given(in, F_DEVICE) ||
           op == OP_OPEN || fields_refuse(in, "tab needs device");
}

/* Writes a name's canonical form to `out`. `label` begins the error's sentence.
 * A canon_buffer is a buffer, and unrelated to the rooms that users share. */
static bool value_name(const struct request_fields *in, const char *label,
                       const json_t *value, char out[NAME_BYTES_MAX + 1])
{
    struct canon_fault error = {0};
    char found[CANON_FAULT_BYTES];
    char digits[JSON_DIGITS_BYTES];
    struct bytes name = json_scan_id(value, digits);
    if (name.data != NULL) {
        const struct canon_buffer space = {(uint8_t *)out, NAME_BYTES_MAX + 1};
        name = canon_name(name, space, &error);
    }
    if (name.data == NULL) {
        const bool known = canon_fault_text(error, found, sizeof found) > 0;
        return fields_refuse(
            in,
            "%s: expected a string of 1 to 128 bytes without /, or a "
            "whole number%s%s",
            label, known ? ": it has " : "", found);
    }
    memmove(out, name.data, name.n);
    out[name.n] = 0;
    return true;
}

bool field_name(const struct request_fields *in, enum field f,
                char out[NAME_BYTES_MAX + 1])
{
    return !field_given(in, f) ||
           value_name(in, api_fields[f].name, in->values[f], out);
}

bool value_user(const struct request_fields *in, const char *label,
                const json_t *value, char out[NAME_BYTES_MAX + 1])
{
    return value_name(in, label, value, out) &&
           (room_of_group(out) == NULL ||
            fields_refuse(
                in,
                "%s: expected a name that doesn't begin with " ROOM_GROUP_PREFIX
                "; a room has the field room",
                label));
}

/* True if the operation takes `user` beside `room`, as a member of that room. A
 * message may name a member, and an operation that requires `user` must. */
static bool names_member(const struct request_fields *in, enum request_op op)
{
    return op == OP_SEND || in->operation->rules[F_USER]->required;
}

/* r->user gets the group's name: the user, or with `room` that room's group. In
 * the second case, the field `user` goes into r->member. */
bool fields_read_group(const struct request_fields *in, struct api_request *r)
{
    char room[NAME_BYTES_MAX + 1];
    const bool in_room = field_given(in, F_ROOM);
    if (field_given(in, F_USER) && !value_user(in, "user", in->values[F_USER],
                                               in_room ? r->member : r->user)) {
        return false;
    }
    if (!in_room) {
        return true;
    }
    if (r->member[0] != 0 && !names_member(in, r->op)) {
        return fields_refuse(in, "%s takes either user or room",
                             in->operation->name);
    }
    if (strlen(r->member) > ROOM_USER_BYTES_MAX) {
        return fields_refuse(in, "user: a member's name has at most %d bytes",
                             (int)ROOM_USER_BYTES_MAX);
    }
    return field_name(in, F_ROOM, room) &&
           (room_group(room, r->user) ||
            fields_refuse(in, "room: a room's name has at most %d bytes",
                          (int)ROOM_NAME_BYTES_MAX));
}

bool field_text(const struct request_fields *in, enum field f, char *out,
                size_t bytes)
{
    if (!field_given(in, f)) {
        return true;
    }
    const struct bytes text = value_string(in->values[f]);
    if (text.data == NULL || !utf8_is_text(text, bytes - 1)) {
        return fields_refuse(
            in,
            "%s: expected a string of at most %zu bytes without "
            "control characters",
            api_fields[f].name, bytes - 1);
    }
    memcpy(out, text.data, text.n + 1);
    return true;
}

bool value_is_number(const json_t *value, uint64_t *out)
{
    char digits[JSON_DIGITS_BYTES];
    return decimal_read_bytes(json_scan_id(value, digits), UINT64_MAX, out);
}

bool field_number(const struct request_fields *in, enum field f, uint64_t *out)
{
    return !field_given(in, f) || value_is_number(in->values[f], out) ||
           fields_refuse(in, "%s: expected a whole number, 0 or more",
                         api_fields[f].name);
}

bool field_in_range(const struct request_fields *in, enum field f,
                    uint64_t *out)
{
    const struct api_rule *rule = in->operation->rules[f];
    if (!field_given(in, f)) {
        return true;
    }
    ASSERT(rule->min >= 0);
    if (value_is_number(in->values[f], out) && *out >= (uint64_t)rule->min &&
        *out <= (uint64_t)rule->max) {
        return true;
    }
    if (rule->min == 0) {
        return fields_refuse(in, "%s: expected a whole number up to %" PRId64,
                             rule->name, rule->max);
    }
    return fields_refuse(in, "%s: expected %" PRId64 " to %" PRId64, rule->name,
                         rule->min, rule->max);
}

bool field_in_enum(const struct request_fields *in, enum field f)
{
    const struct api_rule *rule = in->operation->rules[f];
    if (!field_given(in, f)) {
        return true;
    }
    ASSERT(rule->words != NULL);
    /* For an enum, rule->max is the number of its words. */
    for (int64_t i = 0; i < rule->max; i++) {
        if (value_is_word(in->values[f], rule->words[i])) {
            return true;
        }
    }
    return fields_refuse(in, "%s: expected %s", rule->name, rule->words_text);
}

bool field_flag(const struct request_fields *in, enum field f, bool *out)
{
    if (!field_given(in, f)) {
        return true;
    }
    /* This goes by the text, because another operation's field of that name may
     * be raw. */
    *out = is_same(in->texts[f], "true");
    return *out || is_same(in->texts[f], "false") ||
           fields_refuse(in, "%s: expected true or false", api_fields[f].name);
}

/* --- the fields of writes and messages ------------------------------------ */

/* The cluster's ids are 64-bit numbers. Any text other than such a number in
 * its shortest form is hashed, so that an app can use its own ids. */
bool field_id(const struct request_fields *in, uint64_t *out)
{
    char digits[JSON_DIGITS_BYTES];
    const struct bytes text = json_scan_id(in->values[F_ID], digits);
    const bool padded = text.n > 0 && text.data[0] == '0';
    if (!field_given(in, F_ID) ||
        (!padded && value_is_number(in->values[F_ID], out) && *out != 0)) {
        return true;
    }
    if (text.n == 0 || text.n > ID_BYTES_MAX) {
        return fields_refuse(
            in, "id: expected a string or whole number of 1 to %d bytes",
            ID_BYTES_MAX);
    }
    *out = max_u64(XXH3_64bits(text.data, text.n), 1);
    return true;
}

bool fields_read_order(const struct request_fields *in, struct api_request *r)
{
    char digits[JSON_DIGITS_BYTES];
    const struct bytes name = json_scan_id(in->values[F_WRITER], digits);
    if (field_given(in, F_WRITER) != field_given(in, F_SEQUENCE)) {
        return fields_refuse(in, "writer and sequence need each other");
    }
    if (!field_given(in, F_WRITER)) {
        return true;
    }
    if (name.n == 0 || name.n > ID_BYTES_MAX) {
        return fields_refuse(
            in, "writer: expected a string or whole number of 1 to %d bytes",
            ID_BYTES_MAX);
    }
    r->writer = max_u64(XXH3_64bits(name.data, name.n), 1);
    return fields_read_sequence(in, r);
}

bool fields_read_sequence(const struct request_fields *in,
                          struct api_request *r)
{
    return !field_given(in, F_SEQUENCE) ||
           (value_is_number(in->values[F_SEQUENCE], &r->sequence) &&
            r->sequence > 0 && r->sequence <= INT64_MAX) ||
           fields_refuse(
               in, "sequence: expected a whole number from 1 to 2^63 - 1");
}

/* Takes both alphabets of RFC 4648, with or without padding. The tokens'
 * decoder takes only unpadded base64url, so the text is converted to that
 * first. */
static bool decode_base64(struct bytes text, struct api_request *r)
{
    for (int i = 0; i < 2 && text.n > 0 && text.data[text.n - 1] == '='; i++) {
        text.n--;
    }
    uint8_t *url = malloc(text.n + 1);
    r->decoded = malloc(TOKEN_BYTES_OF(text.n));
    ASSERT(url != NULL && r->decoded != NULL);
    for (size_t i = 0; i < text.n; i++) {
        const uint8_t c = text.data[i];
        url[i] = c == '+' ? '-' : c == '/' ? '_' : c;
    }
    r->data.data = r->decoded;
    const bool good =
        token_base64_decode((struct bytes){url, text.n}, r->decoded,
                            TOKEN_BYTES_OF(text.n), &r->data.n);
    free(url);
    return good;
}

bool field_base64(const struct request_fields *in, enum field f,
                  struct api_request *r)
{
    const struct bytes text = value_string(in->values[f]);
    return !field_given(in, f) ||
           (text.data != NULL && decode_base64(text, r)) ||
           fields_refuse(in, "%s: expected a string in base64",
                         api_fields[f].name);
}

bool fields_read_data(const struct request_fields *in, enum field plain,
                      enum field coded, struct api_request *r)
{
    /* Refuse both fields, and neither. A null in `plain` counts as missing
     * beside `coded`, but alone it's the data. */
    if (field_given(in, coded) ? field_given(in, plain)
                               : in->texts[plain].data == NULL) {
        return fields_refuse(in, "%s needs either %s or %s",
                             in->operation->name, api_fields[plain].name,
                             api_fields[coded].name);
    }
    if (!field_given(in, coded)) {
        r->data = in->texts[plain];
        return true;
    }
    return field_base64(in, coded, r);
}
