#include "relay/backend/request.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <jansson.h>
#include <xxhash.h>

#include "proto/text/canon.h"
#include "proto/text/digits.h"
#include "proto/text/utf8.h"
#include "relay/json_scan.h"
#include "relay/token/token_base64.h"

#define SESSION_TTL_MIN_MS 1000
#define SESSION_TTL_MAX_MS 600000
#define PRIORITY_MAX       100
#define ID_BYTES_MAX       128

enum field {
    F_OP,
    F_USER,
    F_DEVICE,
    F_TAB,
    F_DATA,
    F_DATA_BASE64,
    F_KIND,
    F_URGENCY,
    F_ID,
    F_WRITER,
    F_SEQUENCE,
    F_KEY,
    F_PREFIX,
    F_VALUE,
    F_VALUE_BASE64,
    F_IF_REVISION,
    F_TTL_MS,
    F_EPOCH,
    F_LEADER_ONLY,
    F_PRIORITY,
    F_SESSION,
    F_END,
};

#define BIT(op) (1u << (op))
#define WRITES  (BIT(OP_SET) | BIT(OP_DELETE))
#define KEYED   (WRITES | BIT(OP_GET) | BIT(OP_VERSIONS))
#define HELD    (BIT(OP_RENEW) | BIT(OP_CLOSE))

static const struct {
    const char *name;
    uint32_t allowed; /* bits of operations */
    uint32_t required;
} fields[F_END] = {
    [F_OP] = {"op", ~(BIT(OP_SEND) | BIT(OP_REVOKE)), 0},
    [F_USER] = {"user", ~HELD, ~HELD},
    [F_DEVICE] = {"device", BIT(OP_SEND) | BIT(OP_OPEN) | BIT(OP_REVOKE), 0},
    [F_TAB] = {"tab", BIT(OP_SEND), 0},
    [F_DATA] = {"data", BIT(OP_SEND), 0},
    [F_DATA_BASE64] = {"data_base64", BIT(OP_SEND), 0},
    [F_KIND] = {"kind", BIT(OP_SEND), 0},
    [F_URGENCY] = {"urgency", BIT(OP_SEND), 0},
    [F_ID] = {"id", BIT(OP_SEND) | WRITES, 0},
    [F_WRITER] = {"writer", BIT(OP_SEND) | WRITES, 0},
    [F_SEQUENCE] = {"sequence", BIT(OP_SEND) | WRITES, 0},
    [F_KEY] = {"key", KEYED, KEYED},
    [F_PREFIX] = {"prefix", BIT(OP_LIST), 0},
    [F_VALUE] = {"value", BIT(OP_SET), 0},
    [F_VALUE_BASE64] = {"value_base64", BIT(OP_SET), 0},
    [F_IF_REVISION] = {"if_revision", WRITES, 0},
    [F_TTL_MS] = {"ttl_ms", BIT(OP_SET) | BIT(OP_OPEN) | BIT(OP_REVOKE), 0},
    [F_EPOCH] = {"epoch", WRITES, 0},
    [F_LEADER_ONLY] = {"leader_only", BIT(OP_SET), 0},
    [F_PRIORITY] = {"priority", BIT(OP_OPEN), 0},
    [F_SESSION] = {"session", HELD, HELD},
};

static const char *const op_names[] = {
    [OP_SEND] = "send",         [OP_GET] = "get",     [OP_LIST] = "list",
    [OP_VERSIONS] = "versions", [OP_SET] = "set",     [OP_DELETE] = "delete",
    [OP_OPEN] = "open",         [OP_RENEW] = "renew", [OP_CLOSE] = "close",
    [OP_REVOKE] = "revoke",
};

struct request_reading {
    struct bytes body;
    size_t at;
    struct bytes texts[F_END]; /* as written; no data: missing */
    json_t *values[F_END];     /* NULL: missing, or a message's or key's data */
    char *error;
};

static bool wrong(const struct request_reading *g, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
static bool wrong(const struct request_reading *g, const char *format, ...)
{
    char text[2 * REQUEST_ERROR_BYTES];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    utf8_show(codec_text(text), g->error, REQUEST_ERROR_BYTES);
    return false;
}

enum request_path request_path(const char *path)
{
    static const char *const paths[] = {[PATH_SEND] = "/v1/send",
                                        [PATH_STATE] = "/v1/state",
                                        [PATH_SESSIONS] = "/v1/sessions",
                                        [PATH_REVOKE] = "/v1/revoke"};
    for (size_t i = PATH_SEND; i < countof(paths); i++) {
        if (strcmp(path, paths[i]) == 0) {
            return (enum request_path)i;
        }
    }
    return PATH_NONE;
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
           wrong(g, "the body isn't a JSON object: expected '%c' at byte %zu",
                 c, g->at + 1);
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
           wrong(g, "the body isn't JSON: %s, at byte %zu", fault, g->at + 1);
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

/* No data: it isn't a string. */
static struct bytes string_of(const json_t *value)
{
    return (struct bytes){(const uint8_t *)json_string_value(value),
                          json_string_length(value)};
}

static bool is_same(struct bytes text, const char *word)
{
    return text.n > 0 && text.data[0] == (uint8_t)word[0] &&
           text.n == strlen(word) && memcmp(text.data, word, text.n) == 0;
}

static bool is_word(const json_t *value, const char *word)
{
    return is_same(string_of(value), word);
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
    const struct bytes spelled = string_of(name);
    size_t f = 0;
    while (f < F_END && !is_same(spelled, fields[f].name)) {
        f++;
    }
    json_decref(name);
    if (f == F_END && named && is_null(text)) {
        return true;
    }
    if (f == F_END || g->texts[f].data != NULL) {
        return wrong(g, "the field %.*s is %s", (int)min_u64(written.n, 64),
                     (const char *)written.data,
                     f == F_END ? "unknown" : "repeated");
    }
    g->texts[f] = text;
    if (f != F_DATA && f != F_VALUE) {
        g->values[f] =
            load(text, f == F_USER ? JSON_HALF_REFUSED : JSON_HALF_SHOWN);
    }
    return true;
}

static bool take_object(struct request_reading *g)
{
    /* Only UTF-16 has a NUL this early, or begins with 0xfe or 0xff. */
    if (g->body.n >= 2 && (g->body.data[0] >= 0xfe ||
                           (g->body.data[0] == 0) != (g->body.data[1] == 0))) {
        return wrong(g, "the body is in UTF-16: expected UTF-8");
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
           wrong(g, "the body goes on after its object, at byte %zu",
                 g->at + 1);
}

/* --- fields: a missing one leaves its result unchanged -------------------- */

static bool has(const struct request_reading *g, enum field f)
{
    return g->texts[f].data != NULL && !is_null(g->texts[f]);
}

static bool read_op(const struct request_reading *g, enum request_path path,
                    enum request_op *out)
{
    const bool state = path == PATH_STATE;
    if (path == PATH_SEND || path == PATH_REVOKE) {
        *out = path == PATH_SEND ? OP_SEND : OP_REVOKE;
        return true;
    }
    for (size_t op = state ? OP_GET : OP_OPEN;
         op <= (state ? OP_DELETE : OP_CLOSE); op++) {
        if (is_word(g->values[F_OP], op_names[op])) {
            *out = (enum request_op)op;
            return true;
        }
    }
    return wrong(g, "op: expected %s",
                 state ? "get, list, versions, set or delete"
                       : "open, renew or close");
}

static bool check_presence(const struct request_reading *g, enum request_op op)
{
    for (enum field f = 0; f < F_END; f++) {
        if (has(g, f) && (fields[f].allowed & BIT(op)) == 0) {
            return wrong(g, "%s takes no %s", op_names[op], fields[f].name);
        }
        if (!has(g, f) && (fields[f].required & BIT(op)) != 0) {
            return wrong(g, "%s needs %s", op_names[op], fields[f].name);
        }
    }
    return !has(g, F_TAB) || has(g, F_DEVICE) || wrong(g, "tab needs device");
}

static bool read_name(const struct request_reading *g, enum field f,
                      char out[NAME_BYTES_MAX + 1])
{
    struct canon_fault fault = {0};
    char found[CANON_FAULT_BYTES];
    char digits[JSON_DIGITS_BYTES];
    if (!has(g, f)) {
        return true;
    }
    struct bytes name = json_scan_id(g->values[f], digits);
    if (name.data != NULL) {
        const struct canon_room room = {(uint8_t *)out, NAME_BYTES_MAX + 1};
        name = canon_name(name, room, &fault);
    }
    if (name.data == NULL) {
        const bool known = canon_fault_text(fault, found, sizeof found) > 0;
        return wrong(g,
                     "%s: expected a string of 1 to 128 bytes without /, or a "
                     "whole number%s%s",
                     fields[f].name, known ? ": it has " : "", found);
    }
    memmove(out, name.data, name.n);
    out[name.n] = 0;
    return true;
}

static bool read_text(const struct request_reading *g, enum field f, char *out,
                      size_t bytes)
{
    if (!has(g, f)) {
        return true;
    }
    const struct bytes text = string_of(g->values[f]);
    if (text.data == NULL || !utf8_is_text(text, bytes - 1)) {
        return wrong(g,
                     "%s: expected a string of at most %zu bytes without "
                     "control characters",
                     fields[f].name, bytes - 1);
    }
    memcpy(out, text.data, text.n + 1);
    return true;
}

/* Reads a whole number, or its digits as a string. */
static bool is_number(const json_t *value, uint64_t *out)
{
    char room[JSON_DIGITS_BYTES];
    return decimal_read_bytes(json_scan_id(value, room), UINT64_MAX, out);
}

static bool read_number(const struct request_reading *g, enum field f,
                        uint64_t *out)
{
    return !has(g, f) || is_number(g->values[f], out) ||
           wrong(g, "%s: expected a whole number, 0 or more", fields[f].name);
}

/* Other text than a number in its shortest form is hashed, so that an app can
 * use its own ids. */
static bool read_id(const struct request_reading *g, uint64_t *out)
{
    char digits[JSON_DIGITS_BYTES];
    const struct bytes text = json_scan_id(g->values[F_ID], digits);
    const bool padded = text.n > 0 && text.data[0] == '0';
    if (!has(g, F_ID) ||
        (!padded && is_number(g->values[F_ID], out) && *out != 0)) {
        return true;
    }
    if (text.n == 0 || text.n > ID_BYTES_MAX) {
        return wrong(g,
                     "id: expected a string or whole number of 1 to %d bytes",
                     ID_BYTES_MAX);
    }
    *out = max_u64(XXH3_64bits(text.data, text.n), 1);
    return true;
}

static bool read_order(const struct request_reading *g, struct api_request *r)
{
    char digits[JSON_DIGITS_BYTES];
    const struct bytes name = json_scan_id(g->values[F_WRITER], digits);
    if (has(g, F_WRITER) != has(g, F_SEQUENCE)) {
        return wrong(g, "writer and sequence need each other");
    }
    if (!has(g, F_WRITER)) {
        return true;
    }
    if (name.n == 0 || name.n > ID_BYTES_MAX) {
        return wrong(
            g, "writer: expected a string or whole number of 1 to %d bytes",
            ID_BYTES_MAX);
    }
    r->writer = max_u64(XXH3_64bits(name.data, name.n), 1);
    return (is_number(g->values[F_SEQUENCE], &r->sequence) && r->sequence > 0 &&
            r->sequence <= INT64_MAX) ||
           wrong(g, "sequence: expected a whole number from 1 to 2^63 - 1");
}

/* Takes both alphabets of RFC 4648, with or without padding. */
static bool decode(struct bytes text, struct api_request *r)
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

static bool read_data(const struct request_reading *g, struct api_request *r)
{
    const enum field plain = r->op == OP_SEND ? F_DATA : F_VALUE;
    const enum field coded = r->op == OP_SEND ? F_DATA_BASE64 : F_VALUE_BASE64;
    if (r->op != OP_SEND && r->op != OP_SET) {
        return true;
    }
    /* null is the data itself, unless the other field has some. */
    if (has(g, coded) ? has(g, plain) : g->texts[plain].data == NULL) {
        return wrong(g, "%s needs either %s or %s", op_names[r->op],
                     fields[plain].name, fields[coded].name);
    }
    if (!has(g, coded)) {
        r->data = g->texts[plain];
        return true;
    }
    const struct bytes text = string_of(g->values[coded]);
    return (text.data != NULL && decode(text, r)) ||
           wrong(g, "%s: expected a string in base64", fields[coded].name);
}

static bool read_message(const struct request_reading *g, struct api_request *r)
{
    const json_t *urgency = g->values[F_URGENCY];
    if (is_word(urgency, "urgent")) {
        r->urgency = PB__URGENCY__URGENCY_URGENT;
    } else if (is_word(urgency, "bulk")) {
        r->urgency = PB__URGENCY__URGENCY_BULK;
    } else if (has(g, F_URGENCY) && !is_word(urgency, "normal")) {
        return wrong(g, "urgency: expected urgent, normal or bulk");
    }
    return read_name(g, F_TAB, r->tab) &&
           read_text(g, F_KIND, r->kind, sizeof r->kind);
}

static bool read_state(const struct request_reading *g, struct api_request *r)
{
    r->conditional = has(g, F_IF_REVISION);
    r->leader_only = json_is_true(g->values[F_LEADER_ONLY]);
    if (!read_text(g, r->op == OP_LIST ? F_PREFIX : F_KEY, r->key,
                   sizeof r->key) ||
        !read_number(g, F_IF_REVISION, &r->if_revision) ||
        !read_number(g, F_EPOCH, &r->epoch)) {
        return false;
    }
    if (has(g, F_KEY) &&
        (r->key[0] == 0 ||
         strncmp(r->key, HUB_OWN_KEYS, strlen(HUB_OWN_KEYS)) == 0)) {
        return wrong(g, "key: expected one that isn't empty and doesn't begin "
                        "with " HUB_OWN_KEYS);
    }
    /* The cluster would take 0 for a write without an epoch. */
    if (has(g, F_EPOCH) && r->epoch == 0) {
        return wrong(g, "epoch: expected the epoch of a leader, not 0");
    }
    if (has(g, F_LEADER_ONLY) && !json_is_boolean(g->values[F_LEADER_ONLY])) {
        return wrong(g, "leader_only: expected true or false");
    }
    return !r->leader_only || r->epoch != 0 ||
           wrong(g, "leader_only needs epoch");
}

static bool is_handle(struct bytes text, struct api_request *r)
{
    static const char hex[] = "0123456789abcdef";
    const char *at = (const char *)text.data;
    const size_t id_n = at == NULL ? 0 : strspn(at, "0123456789");
    if (id_n == 0 || text.n != id_n + 1 + 2 * sizeof r->secret ||
        at[id_n] != '.' || strspn(at + id_n + 1, hex) != 2 * sizeof r->secret) {
        return false;
    }
    r->session = strtoull(at, NULL, 10);
    return r->session != 0 &&
           hex_read(r->secret, at + id_n + 1, sizeof r->secret);
}

static bool read_session(const struct request_reading *g, struct api_request *r)
{
    const double priority = json_number_value(g->values[F_PRIORITY]);
    const bool in_range = priority >= -PRIORITY_MAX && priority <= PRIORITY_MAX;
    r->priority = in_range ? (int32_t)priority : 0;
    if (has(g, F_PRIORITY) &&
        (!json_is_number(g->values[F_PRIORITY]) || r->priority != priority)) {
        return wrong(g, "priority: expected a whole number from -100 to 100");
    }
    if (r->op == OP_OPEN && has(g, F_TTL_MS) &&
        (r->ttl_ms < SESSION_TTL_MIN_MS || r->ttl_ms > SESSION_TTL_MAX_MS)) {
        return wrong(g, "ttl_ms: expected %d to %d", SESSION_TTL_MIN_MS,
                     SESSION_TTL_MAX_MS);
    }
    return !has(g, F_SESSION) ||
           is_handle(string_of(g->values[F_SESSION]), r) ||
           wrong(g, "session: expected the string from the answer to open");
}

/* --- requests ------------------------------------------------------------- */

bool request_read(enum request_path path, struct bytes body,
                  struct api_request *out, char error[REQUEST_ERROR_BYTES])
{
    struct request_reading g = {.body = body, .error = error};
    ASSERT(path != PATH_NONE);
    ASSERT(body.n <= REQUEST_BYTES_MAX);
    *out = (struct api_request){.op = OP_SEND};
    const bool good =
        take_object(&g) && read_op(&g, path, &out->op) &&
        check_presence(&g, out->op) && read_name(&g, F_USER, out->user) &&
        read_name(&g, F_DEVICE, out->device) && read_id(&g, &out->id) &&
        read_order(&g, out) && read_number(&g, F_TTL_MS, &out->ttl_ms) &&
        read_data(&g, out) && read_message(&g, out) && read_state(&g, out) &&
        read_session(&g, out);
    for (size_t f = 0; f < F_END; f++) {
        json_decref(g.values[f]);
    }
    return good;
}

void request_fini(struct api_request *r)
{
    free(r->decoded);
    r->decoded = NULL;
}

void request_handle(const struct api_request *r, char out[REQUEST_HANDLE_BYTES])
{
    char *at = out + snprintf(out, REQUEST_HANDLE_BYTES, "%llu.",
                              (unsigned long long)r->session);
    hex_write(at, r->secret, sizeof r->secret);
}
