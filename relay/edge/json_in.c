/* json_in.c - decodes the frames of clients that speak baton.v1.json. jansson
 * parses the text; this file then fills a protobuf-c struct by its descriptor,
 * so new fields of relay.proto need no code here. json_in.h has the rules.
 *
 * Each read_ function stores a field's value at `at`, or writes the error and
 * returns false. */
#include "relay/edge/json_in.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "baton/v1/relay.pb-c.h"
#include "proto/codec.h"
#include "relay/common/json_scan.h"
#include "util/text/digits.h"
#include "util/text/json.h"
#include "util/text/utf8.h"

struct json_reader {
    struct arena *a;
    char *error;
    size_t error_bytes;
    bool in_room; /* within a TabRoom */
};

/* Writes the error. Returns false, for callers to pass on. */
static bool refuse(const struct json_reader *r, const char *name,
                   const char *what)
{
    char shown[64];
    utf8_show(codec_text(name), shown, sizeof shown);
    (void)snprintf(r->error, r->error_bytes, "%s: %s", shown, what);
    return false;
}

static void *allocate(const struct json_reader *r, size_t n)
{
    void *at = arena_alloc(r->a, n);
    if (at == NULL) {
        (void)refuse(r, "message", "holds too much");
    }
    return at;
}

/* --- values --------------------------------------------------------------- */

struct number_range {
    bool is_signed;
    uint64_t most;  /* largest value */
    uint64_t least; /* absolute value of the smallest */
};

static struct number_range range_of(ProtobufCType type)
{
    switch ((int)type) {
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_SINT32:
    case PROTOBUF_C_TYPE_SFIXED32:
        return (struct number_range){true, INT32_MAX, 1ull << 31};
    case PROTOBUF_C_TYPE_UINT32:
    case PROTOBUF_C_TYPE_FIXED32:
        return (struct number_range){false, UINT32_MAX, 0};
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_SFIXED64:
        return (struct number_range){true, INT64_MAX, 1ull << 63};
    default:
        return (struct number_range){false, UINT64_MAX, 0};
    }
}

/* Reads decimal digits, with a minus sign if the type is signed. */
static bool read_digits(const char *text, struct number_range range,
                        uint64_t *out)
{
    const bool negative = text[0] == '-';
    const uint64_t most = negative ? range.least : range.most;
    uint64_t value = 0;
    if ((negative && !range.is_signed) ||
        !decimal_read(text + negative, most, &value)) {
        return false;
    }
    *out = negative ? 0 - value : value;
    return true;
}

static bool read_number(const struct json_reader *r,
                        const ProtobufCFieldDescriptor *f, const json_t *value,
                        void *at)
{
    char digits[32];
    const char *text = json_string_value(value);
    const struct number_range range = range_of(f->type);
    const bool wide = range.most > UINT32_MAX;
    uint64_t number = 0;
    if (json_is_integer(value)) {
        (void)snprintf(digits, sizeof digits, "%lld",
                       (long long)json_integer_value(value));
        text = digits;
    } else if (!wide) {
        /* Only 64-bit numbers may be given as strings. */
        text = NULL;
    }
    if (text == NULL || !read_digits(text, range, &number)) {
        return refuse(r, f->name,
                      wide ? "expected an integer of 64 bits"
                           : "expected an integer of 32 bits");
    }
    const uint32_t narrow = (uint32_t)number;
    memcpy(at, wide ? (const void *)&number : &narrow, wide ? 8 : 4);
    return true;
}

static bool read_enum(const struct json_reader *r,
                      const ProtobufCFieldDescriptor *f, const json_t *value,
                      void *at)
{
    const ProtobufCEnumDescriptor *type = f->descriptor;
    int32_t number = 0;
    if (json_is_integer(value) && json_integer_value(value) >= 0 &&
        json_integer_value(value) <= INT32_MAX) {
        number = (int32_t)json_integer_value(value);
    } else {
        const ProtobufCEnumValue *known =
            json_is_string(value)
                ? protobuf_c_enum_descriptor_get_value_by_name(
                      type, json_string_value(value))
                : NULL;
        if (known == NULL) {
            return refuse(r, f->name, "isn't a name that relay.proto has");
        }
        number = known->value;
    }
    memcpy(at, &number, sizeof number);
    return true;
}

static bool read_hex(const struct json_reader *r,
                     const ProtobufCFieldDescriptor *f, const json_t *value,
                     void *at)
{
    const char *text = json_string_value(value);
    const size_t n = json_string_length(value);
    if (text == NULL || n % 2 != 0) {
        return refuse(r, f->name, "expected bytes in hex, two digits each");
    }
    uint8_t *data = allocate(r, n / 2);
    if (data == NULL) {
        return false;
    }
    if (!hex_read(data, text, n / 2)) {
        return refuse(r, f->name, "expected bytes in hex, two digits each");
    }
    const ProtobufCBinaryData b = {n / 2, data};
    memcpy(at, &b, sizeof b);
    return true;
}

static bool read_text(const struct json_reader *r,
                      const ProtobufCFieldDescriptor *f, const json_t *value,
                      void *at)
{
    if (!json_is_string(value)) {
        return refuse(r, f->name, "expected a string");
    }
    /* jansson refuses strings that contain NUL. */
    const struct bytes text = {(const uint8_t *)json_string_value(value),
                               json_string_length(value)};
    const struct bytes own = arena_copy(r->a, text);
    if (own.data == NULL) {
        return refuse(r, f->name, "is too long");
    }
    memcpy(at, &own.data, sizeof own.data);
    return true;
}

static bool read_bool(const struct json_reader *r,
                      const ProtobufCFieldDescriptor *f, const json_t *value,
                      void *at)
{
    const protobuf_c_boolean on = json_is_true(value);
    if (!json_is_boolean(value)) {
        return refuse(r, f->name, "expected true or false");
    }
    memcpy(at, &on, sizeof on);
    return true;
}

/* --- messages ------------------------------------------------------------- */

static ProtobufCMessage *read_message(const struct json_reader *r,
                                      const char *name,
                                      const ProtobufCMessageDescriptor *type,
                                      const json_t *object);

/* The depth is limited by the .proto files to a few levels, since no TabRoom
 * may contain another.
 * NOLINTBEGIN(misc-no-recursion) */
static bool read_value(const struct json_reader *r,
                       const ProtobufCFieldDescriptor *f, const json_t *value,
                       void *at)
{
    switch ((int)f->type) {
    case PROTOBUF_C_TYPE_BOOL:
        return read_bool(r, f, value, at);
    case PROTOBUF_C_TYPE_ENUM:
        return read_enum(r, f, value, at);
    case PROTOBUF_C_TYPE_STRING:
        return read_text(r, f, value, at);
    case PROTOBUF_C_TYPE_BYTES:
        return read_hex(r, f, value, at);
    case PROTOBUF_C_TYPE_MESSAGE: {
        const bool room = f->descriptor == &pb__tab_room__descriptor;
        struct json_reader inner = *r;
        inner.in_room = r->in_room || room;
        if (r->in_room && room) {
            return refuse(r, f->name, "a room's frame can't be for a room");
        }
        const ProtobufCMessage *m =
            read_message(&inner, f->name, f->descriptor, value);
        memcpy(at, (const void *)&m, sizeof m);
        return m != NULL;
    }
    default:
        return read_number(r, f, value, at);
    }
}

static bool read_array(const struct json_reader *r,
                       const ProtobufCFieldDescriptor *f, const json_t *array,
                       uint8_t *message)
{
    if (!json_is_array(array)) {
        return refuse(r, f->name, "expected an array");
    }
    const size_t n = json_array_size(array);
    const size_t each = json_element_bytes(f->type);
    uint8_t *elements = allocate(r, n * each);
    if (elements == NULL) {
        return false;
    }
    for (size_t i = 0; i < n; i++) {
        if (!read_value(r, f, json_array_get(array, i), elements + i * each)) {
            return false;
        }
    }
    /* protobuf-c keeps an array's length at quantifier_offset. */
    memcpy(message + f->quantifier_offset, &n, sizeof n);
    memcpy(message + f->offset, (const void *)&elements, sizeof elements);
    return true;
}

static bool read_field(const struct json_reader *r,
                       const ProtobufCFieldDescriptor *f, const json_t *value,
                       uint8_t *message)
{
    if (f->label == PROTOBUF_C_LABEL_REPEATED) {
        return read_array(r, f, value, message);
    }
    /* For a oneof, protobuf-c keeps the id of the chosen field at
     * quantifier_offset. */
    if ((f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
        uint32_t set = 0;
        memcpy(&set, message + f->quantifier_offset, sizeof set);
        if (set != 0) {
            return refuse(r, f->name, "only one such field is allowed");
        }
        memcpy(message + f->quantifier_offset, &f->id, sizeof f->id);
    }
    return read_value(r, f, value, message + f->offset);
}

static ProtobufCMessage *read_message(const struct json_reader *r,
                                      const char *name,
                                      const ProtobufCMessageDescriptor *type,
                                      const json_t *object)
{
    if (!json_is_object(object)) {
        (void)refuse(r, name, "expected an object");
        return NULL;
    }
    ProtobufCMessage *m = allocate(r, type->sizeof_message);
    if (m == NULL) {
        return NULL;
    }
    protobuf_c_message_init(type, m);
    const char *key = NULL;
    json_t *value = NULL;
    json_object_foreach((json_t *)(uintptr_t)object, key, value)
    {
        const ProtobufCFieldDescriptor *f =
            protobuf_c_message_descriptor_get_field_by_name(type, key);
        if (json_is_null(value)) {
            continue;
        }
        if (f == NULL) {
            char what[80];
            (void)snprintf(what, sizeof what, "%.40s has no such field",
                           type->short_name);
            (void)refuse(r, key, what);
            return NULL;
        }
        if (!read_field(r, f, value, (uint8_t *)m)) {
            return NULL;
        }
    }
    return m;
}
/* NOLINTEND(misc-no-recursion) */

ProtobufCMessage *json_read(const ProtobufCMessageDescriptor *type,
                            struct bytes text, struct arena *a, char *error,
                            size_t error_bytes)
{
    json_error_t at;
    const struct json_reader r = {a, error, error_bytes, false};
    /* A byte order mark is skipped, and half of a surrogate pair becomes
     * U+FFFD. */
    json_t *root = json_scan_load(json_scan_unmarked(text),
                                  JSON_REJECT_DUPLICATES, JSON_HALF_SHOWN, &at);
    if (root == NULL) {
        (void)snprintf(error, error_bytes, "line %d, column %d: %.80s", at.line,
                       at.column, at.text);
        return NULL;
    }
    ProtobufCMessage *m = read_message(&r, "message", type, root);
    json_decref(root);
    return m;
}
