#include "relay/api/fields.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "proto/room.h"
#include "proto/text/canon.h"
#include "proto/text/digits.h"
#include "proto/text/utf8.h"
#include "relay/common/json_scan.h"

_Static_assert(OP_END <= 64, "a bit for each operation");
#define BIT(op)    (UINT64_C(1) << (op))
#define WRITES     (BIT(OP_SET) | BIT(OP_DELETE))
#define KEYED      (WRITES | BIT(OP_GET) | BIT(OP_VERSIONS))
#define HELD       (BIT(OP_RENEW) | BIT(OP_UPDATE) | BIT(OP_YIELD) | BIT(OP_CLOSE))
#define DESCRIBED  (BIT(OP_OPEN) | BIT(OP_UPDATE))
#define HANDED     (BIT(OP_YIELD) | BIT(OP_CLOSE))
#define MOVES      (BIT(OP_HANDOFF) | BIT(OP_DEMOTE))
#define SCOPED     (MOVES | BIT(OP_LEADER) | BIT(OP_VERIFY))
#define ADMISSIONS (BIT(OP_ADMIT) | BIT(OP_REMOVE))
#define ORDERED    (BIT(OP_SEND) | WRITES | ADMISSIONS)
#define OF_USERS   (BIT(OP_OPEN) | BIT(OP_REVOKE))

static const struct {
    const char *name;
    uint64_t allowed; /* bits of operations */
    uint64_t required;
} fields[F_END] = {
    [F_OP] = {"op", KEYED | BIT(OP_LIST) | BIT(OP_OPEN) | HELD, 0},
    [F_USER] = {"user", ~HELD, OF_USERS | ADMISSIONS},
    [F_ROOM] = {"room", ~(HELD | OF_USERS), ADMISSIONS},
    [F_RIGHTS] = {"rights", BIT(OP_ADMIT), BIT(OP_ADMIT)},
    [F_DEVICE] = {"device",
                  SCOPED | BIT(OP_SEND) | BIT(OP_OPEN) | BIT(OP_REVOKE), 0},
    [F_TAB] = {"tab", BIT(OP_SEND) | BIT(OP_OPEN), 0},
    [F_DATA] = {"data", BIT(OP_SEND), 0},
    [F_DATA_BASE64] = {"data_base64", BIT(OP_SEND), 0},
    [F_TO] = {"to", BIT(OP_SEND) | BIT(OP_HANDOFF), 0},
    [F_WAIT_MS] = {"wait_ms", BIT(OP_SEND) | BIT(OP_RENEW), 0},
    [F_USERS] = {"users", BIT(OP_LEADER), 0},
    [F_CONSISTENCY] = {"consistency", BIT(OP_LEADER), 0},
    [F_REASON] = {"reason", BIT(OP_DEMOTE), BIT(OP_DEMOTE)},
    [F_KIND] = {"kind", BIT(OP_SEND), 0},
    [F_URGENCY] = {"urgency", BIT(OP_SEND), 0},
    [F_ID] = {"id", ORDERED | BIT(OP_OPEN), 0},
    [F_WRITER] = {"writer", ORDERED, 0},
    [F_SEQUENCE] = {"sequence", ORDERED, 0},
    [F_KEY] = {"key", KEYED, KEYED},
    [F_PREFIX] = {"prefix", BIT(OP_LIST), 0},
    [F_VALUE] = {"value", BIT(OP_SET), 0},
    [F_VALUE_BASE64] = {"value_base64", BIT(OP_SET), 0},
    [F_IF_REVISION] = {"if_revision", WRITES, 0},
    [F_TTL_MS] = {"ttl_ms", BIT(OP_SET) | OF_USERS | ADMISSIONS, 0},
    [F_EPOCH] = {"epoch", WRITES | MOVES | BIT(OP_YIELD) | BIT(OP_VERIFY),
                 BIT(OP_VERIFY)},
    [F_LEADER_ONLY] = {"leader_only", BIT(OP_SET), 0},
    [F_PRIORITY] = {"priority", DESCRIBED, 0},
    [F_SESSION] = {"session", HELD, 0},
    [F_SESSIONS] = {"sessions", HELD & ~BIT(OP_YIELD), 0},
    [F_SEEN] = {"seen", HELD & ~BIT(OP_CLOSE), 0},
    [F_CAPABILITIES] = {"capabilities", DESCRIBED, 0},
    [F_FEATURES] = {"features", DESCRIBED, 0},
    [F_OBSERVER] = {"observer", DESCRIBED, 0},
    [F_LONG_RIGHT] = {"long_right", BIT(OP_OPEN), 0},
    [F_DEVICE_BATON] = {"device_baton", BIT(OP_OPEN), 0},
    [F_DEVICE_EPOCH] = {"device_epoch", BIT(OP_YIELD), 0},
    [F_SLOTS] = {"slots", BIT(OP_OPEN), 0},
    [F_POOL] = {"pool", BIT(OP_OPEN), 0},
    [F_PARTITIONS] = {"partitions", BIT(OP_OPEN), 0},
    [F_WEIGHT] = {"weight", DESCRIBED, 0},
    [F_PARTITION] = {"partition", BIT(OP_RENEW) | BIT(OP_YIELD), 0},
    [F_DETACH] = {"detach", BIT(OP_CLOSE), 0},
    [F_STATE] = {"state", HANDED, 0},
    [F_STATE_BASE64] = {"state_base64", HANDED, 0},
};

static const char *const op_names[OP_END] = {
    [OP_SEND] = "send",         [OP_GET] = "get",
    [OP_LIST] = "list",         [OP_VERSIONS] = "versions",
    [OP_SET] = "set",           [OP_DELETE] = "delete",
    [OP_OPEN] = "open",         [OP_RENEW] = "renew",
    [OP_UPDATE] = "update",     [OP_YIELD] = "yield",
    [OP_CLOSE] = "close",       [OP_REVOKE] = "revoke",
    [OP_LEADER] = "leader",     [OP_VERIFY] = "verify",
    [OP_PRESENCE] = "presence", [OP_HANDOFF] = "handoff",
    [OP_DEMOTE] = "demote",     [OP_FORGET] = "forget",
    [OP_ADMIT] = "admit",       [OP_REMOVE] = "remove",
};

const char *fields_op_word(enum request_op op)
{
    return op_names[op];
}

const char *field_word(enum field f)
{
    return fields[f].name;
}

bool fields_wrong(const struct request_reading *g, const char *format, ...)
{
    char text[2 * REQUEST_ERROR_BYTES];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    utf8_show(codec_text(text), g->error, REQUEST_ERROR_BYTES);
    return false;
}

/* --- the object ----------------------------------------------------------- */

static void skip_blanks(struct request_reading *g)
{
    while (g->at < g->body.n && json_scan_is_blank(g->body.data[g->at])) {
        g->at++;
    }
}

static bool take_char(struct request_reading *g, char c)
{
    skip_blanks(g);
    const bool found = g->at < g->body.n && g->body.data[g->at] == (uint8_t)c;
    g->at += found;
    return found;
}

static bool expect(struct request_reading *g, char c)
{
    return take_char(g, c) ||
           fields_wrong(
               g, "the body isn't a JSON object: expected '%c' at byte %zu", c,
               g->at + 1);
}

static bool take_value(struct request_reading *g, struct bytes *out_text)
{
    size_t n = 0;
    skip_blanks(g);
    const struct bytes rest = {g->body.data + g->at, g->body.n - g->at};
    const char *fault = json_scan_value(rest, &n);
    *out_text = (struct bytes){rest.data, n};
    g->at += n;
    return fault == NULL ||
           fields_wrong(g, "the body isn't JSON: %s, at byte %zu", fault,
                        g->at + 1);
}

/* Takes a value from take_value(). NULL: a number beyond a double's range. */
static json_t *load(struct bytes text, enum json_half half)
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

static bool take_member(struct request_reading *g)
{
    struct bytes written;
    struct bytes text;
    if (!take_value(g, &written) || !expect(g, ':') || !take_value(g, &text)) {
        return false;
    }
    json_t *name = load(written, JSON_HALF_SHOWN);
    const bool named = json_is_string(name);
    const struct bytes spelled = value_string(name);
    size_t f = 0;
    while (f < F_END && !is_same(spelled, fields[f].name)) {
        f++;
    }
    json_decref(name);
    if (f == F_END && named && is_null(text)) {
        return true;
    }
    if (f == F_END || g->texts[f].data != NULL) {
        return fields_wrong(
            g, "the field %.*s is %s", (int)min_u64(written.n, 64),
            (const char *)written.data, f == F_END ? "unknown" : "repeated");
    }
    g->texts[f] = text;
    if (f != F_DATA && f != F_VALUE && f != F_STATE) {
        g->values[f] = load(text, f == F_USER || f == F_USERS || f == F_ROOM
                                      ? JSON_HALF_REFUSED
                                      : JSON_HALF_SHOWN);
    }
    return true;
}

bool fields_take(struct request_reading *g)
{
    /* Only UTF-16 has a NUL this early, or begins with 0xfe or 0xff. */
    if (g->body.n >= 2 && (g->body.data[0] >= 0xfe ||
                           (g->body.data[0] == 0) != (g->body.data[1] == 0))) {
        return fields_wrong(g, "the body is in UTF-16: expected UTF-8");
    }
    g->at = g->body.n - json_scan_unmarked(g->body).n;
    if (!expect(g, '{')) {
        return false;
    }
    if (!take_char(g, '}')) {
        bool good = take_member(g);
        while (good && take_char(g, ',')) {
            good = take_member(g);
        }
        if (!good || !expect(g, '}')) {
            return false;
        }
    }
    skip_blanks(g);
    return g->at == g->body.n ||
           fields_wrong(g, "the body goes on after its object, at byte %zu",
                        g->at + 1);
}

/* --- fields --------------------------------------------------------------- */

bool field_given(const struct request_reading *g, enum field f)
{
    return g->texts[f].data != NULL && !is_null(g->texts[f]);
}

bool fields_check(const struct request_reading *g, enum request_op op)
{
    if ((BIT(op) & (HELD | OF_USERS | ADMISSIONS | BIT(OP_LEADER))) == 0 &&
        !field_given(g, F_USER) && !field_given(g, F_ROOM)) {
        return fields_wrong(g, "%s needs user or room", op_names[op]);
    }
    for (enum field f = 0; f < F_END; f++) {
        if (field_given(g, f) && (fields[f].allowed & BIT(op)) == 0) {
            return fields_wrong(g, "%s takes no %s", op_names[op],
                                fields[f].name);
        }
        if (!field_given(g, f) && (fields[f].required & BIT(op)) != 0) {
            return fields_wrong(g, "%s needs %s", op_names[op], fields[f].name);
        }
    }
    return !field_given(g, F_TAB) || field_given(g, F_DEVICE) ||
           op == OP_OPEN || fields_wrong(g, "tab needs device");
}

bool value_name(const struct request_reading *g, const char *label,
                const json_t *value, char out[NAME_BYTES_MAX + 1])
{
    struct canon_fault fault = {0};
    char found[CANON_FAULT_BYTES];
    char digits[JSON_DIGITS_BYTES];
    struct bytes name = json_scan_id(value, digits);
    if (name.data != NULL) {
        const struct canon_room room = {(uint8_t *)out, NAME_BYTES_MAX + 1};
        name = canon_name(name, room, &fault);
    }
    if (name.data == NULL) {
        const bool known = canon_fault_text(fault, found, sizeof found) > 0;
        return fields_wrong(
            g,
            "%s: expected a string of 1 to 128 bytes without /, or a "
            "whole number%s%s",
            label, known ? ": it has " : "", found);
    }
    memmove(out, name.data, name.n);
    out[name.n] = 0;
    return true;
}

bool field_name(const struct request_reading *g, enum field f,
                char out[NAME_BYTES_MAX + 1])
{
    return !field_given(g, f) ||
           value_name(g, fields[f].name, g->values[f], out);
}

bool value_user(const struct request_reading *g, const char *label,
                const json_t *value, char out[NAME_BYTES_MAX + 1])
{
    return value_name(g, label, value, out) &&
           (room_of_group(out) == NULL ||
            fields_wrong(
                g,
                "%s: expected a name that doesn't begin with " ROOM_GROUP_PREFIX
                "; a room has the field room",
                label));
}

bool fields_of_group(const struct request_reading *g, struct api_request *r)
{
    char room[NAME_BYTES_MAX + 1];
    const bool in_room = field_given(g, F_ROOM);
    if (field_given(g, F_USER) && !value_user(g, "user", g->values[F_USER],
                                              in_room ? r->member : r->user)) {
        return false;
    }
    if (!in_room) {
        return true;
    }
    if (r->member[0] != 0 && (BIT(r->op) & (BIT(OP_SEND) | ADMISSIONS)) == 0) {
        return fields_wrong(g, "%s takes either user or room", op_names[r->op]);
    }
    if (strlen(r->member) > ROOM_USER_BYTES_MAX) {
        return fields_wrong(g, "user: a member's name has at most %d bytes",
                            (int)ROOM_USER_BYTES_MAX);
    }
    return field_name(g, F_ROOM, room) &&
           (room_group(room, r->user) ||
            fields_wrong(g, "room: a room's name has at most %d bytes",
                         (int)ROOM_NAME_BYTES_MAX));
}

bool field_text(const struct request_reading *g, enum field f, char *out,
                size_t bytes)
{
    if (!field_given(g, f)) {
        return true;
    }
    const struct bytes text = value_string(g->values[f]);
    if (text.data == NULL || !utf8_is_text(text, bytes - 1)) {
        return fields_wrong(
            g,
            "%s: expected a string of at most %zu bytes without "
            "control characters",
            fields[f].name, bytes - 1);
    }
    memcpy(out, text.data, text.n + 1);
    return true;
}

bool value_is_number(const json_t *value, uint64_t *out)
{
    char room[JSON_DIGITS_BYTES];
    return decimal_read_bytes(json_scan_id(value, room), UINT64_MAX, out);
}

bool field_number(const struct request_reading *g, enum field f, uint64_t *out)
{
    return !field_given(g, f) || value_is_number(g->values[f], out) ||
           fields_wrong(g, "%s: expected a whole number, 0 or more",
                        fields[f].name);
}
