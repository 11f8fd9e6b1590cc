#include "util/text/value.h"

#include <string.h>

#include "util/text/text.h"
#include "util/text/utf8.h"

/* Editors may replace one quote of a pair by another of its class. */
enum quote {
    QUOTE_NONE,
    QUOTE_SINGLE,
    QUOTE_DOUBLE,
    QUOTE_BACK,
};

static enum quote quote_of(uint32_t point)
{
    switch (point) {
    case '"':
    case 0xAB: /* « » “ ” „ ‟ ″ ＂ */
    case 0xBB:
    case 0x201C:
    case 0x201D:
    case 0x201E:
    case 0x201F:
    case 0x2033:
    case 0xFF02:
        return QUOTE_DOUBLE;
    case '\'':
    case 0x2018: /* ‘ ’ ‚ ‛ ′ ‹ › ＇ */
    case 0x2019:
    case 0x201A:
    case 0x201B:
    case 0x2032:
    case 0x2039:
    case 0x203A:
    case 0xFF07:
        return QUOTE_SINGLE;
    case '`':
        return QUOTE_BACK;
    default:
        return QUOTE_NONE;
    }
}

/* Returns the class of the quote that `in` begins with, and its size. */
static enum quote quote_at(struct bytes in, size_t *out_n)
{
    uint32_t point = 0;
    size_t n = in.n == 0 ? 0 : utf8_next(in, &point);
    *out_n = n == 0 ? 1 : n;
    return n == 0 ? QUOTE_NONE : quote_of(point);
}

static struct bytes behind(struct bytes in, size_t n)
{
    ASSERT(n <= in.n);
    return (struct bytes){in.data + n, in.n - n};
}

static bool is_any_of(uint8_t c, const char *of)
{
    for (; *of != '\0'; of++) {
        if (c == (uint8_t)*of) {
            return true;
        }
    }
    return false;
}

/* Removes surrounding spaces, and commas and semicolons that end a line in
 * other formats. */
static struct bytes trim(struct bytes in)
{
    while (in.n > 0 && is_any_of(in.data[0], " \t\n")) {
        in = behind(in, 1);
    }
    while (in.n > 0 && is_any_of(in.data[in.n - 1], " \t\n,;")) {
        in.n--;
    }
    return in;
}

/* --- quotes --------------------------------------------------------------- */

/* The quotes at both ends of a value. */
struct quotes {
    enum quote first;
    size_t first_n;
    size_t last_n;
    bool wrap;      /* both are of the same class */
    bool is_closed; /* they form a pair: no other quote lies between them */
    bool escape;    /* the value contains a backslash */
    enum quote last;
};

static struct quotes look(struct bytes in)
{
    struct quotes q = {.first = QUOTE_NONE};
    size_t same = 0;
    size_t n = 0;
    q.first = quote_at(in, &q.first_n);
    for (struct bytes at = in; at.n > 0; at = behind(at, n)) {
        q.last = quote_at(at, &n);
        q.last_n = n;
        same += q.last == q.first;
        q.escape = q.escape || at.data[0] == '\\';
    }
    q.wrap = q.first != QUOTE_NONE && q.last == q.first && same > 1;
    q.is_closed = q.wrap && same == 2;
    return q;
}

static const char *fault_of(struct quotes q)
{
    if (q.wrap && !q.is_closed) {
        return "has quotes within quotes: write it without the outer ones";
    }
    if (q.wrap && q.first == QUOTE_DOUBLE && q.escape) {
        return "has a backslash in quotes: write the character itself, or the "
               "value without quotes";
    }
    if (!q.wrap && q.first != QUOTE_NONE) {
        return "begins with a quote that isn't closed at the end";
    }
    /* A name may end with an apostrophe. */
    if (!q.wrap && (q.last == QUOTE_DOUBLE || q.last == QUOTE_BACK)) {
        return "ends with a quote that isn't opened at the beginning";
    }
    return NULL;
}

/* Removes all quotes around the whole value. Returns what is wrong with them,
 * or NULL. */
static const char *unquote(struct bytes *in)
{
    struct quotes q = look(*in);
    const char *wrong = fault_of(q);
    while (wrong == NULL && q.is_closed) {
        in->data += q.first_n;
        in->n -= q.first_n + q.last_n;
        *in = trim(*in);
        q = look(*in);
    }
    return wrong;
}

/* --- lists ---------------------------------------------------------------- */

/* Copies a part without the spaces around an equals sign: `1 = a:7101`. Returns
 * its length. */
static size_t copy_part(struct bytes part, char *out)
{
    size_t n = 0;
    while (part.n > 0) {
        const uint8_t c = part.data[0];
        part = behind(part, 1);
        if (c == '=') {
            n = trim((struct bytes){(uint8_t *)out, n}).n;
            while (part.n > 0 && is_any_of(part.data[0], " \t")) {
                part = behind(part, 1);
            }
        }
        out[n++] = (char)c;
    }
    return n;
}

/* Returns the part before the next comma, semicolon or line end. */
static struct bytes first_part(struct bytes in)
{
    size_t n = 0;
    while (n < in.n && !is_any_of(in.data[n], ",;\n")) {
        n++;
    }
    return (struct bytes){in.data, n};
}

static const char *plain_list(struct bytes in, char *out, size_t *out_n)
{
    size_t n = 0;
    if (in.n > 1 && in.data[0] == '[' && in.data[in.n - 1] == ']') {
        in = trim((struct bytes){in.data + 1, in.n - 2});
    }
    while (in.n > 0) {
        struct bytes part = first_part(in);
        in = behind(in, part.n < in.n ? part.n + 1 : part.n);
        part = trim(part);
        if (part.n > 1 && part.data[0] == '-' && part.data[1] == ' ') {
            part = trim(behind(part, 1)); /* a YAML list */
        }
        const char *wrong = unquote(&part);
        if (wrong != NULL) {
            return wrong;
        }
        if (part.n > 0 && n > 0) {
            out[n++] = ',';
        }
        n += copy_part(part, out + n);
    }
    out[n] = '\0';
    *out_n = n;
    return NULL;
}

/* --- values --------------------------------------------------------------- */

const char *value_plain(struct bytes in, enum value_kind kind, char *out,
                        size_t *out_n)
{
    char text[TEXT_ROOM(VALUE_BYTES_MAX)];
    struct text_wrong not_text;
    size_t n = 0;
    ASSERT(in.n <= VALUE_BYTES_MAX);
    /* A path may be in any encoding and then stays unchanged. Cleaning text
     * adds at most a line end. */
    struct bytes value = in;
    if (text_plain(in, TEXT_STRICT, text, &n, &not_text) && n <= in.n + 1) {
        value = (struct bytes){(const uint8_t *)text, n};
    }
    value = trim(value);
    const char *wrong = NULL;
    if (kind == VALUE_ONE || look(value).is_closed) {
        wrong = unquote(&value);
    }
    if (wrong == NULL && kind == VALUE_LIST) {
        return plain_list(value, out, out_n);
    }
    if (wrong == NULL) {
        ASSERT(value.n <= VALUE_BYTES_MAX);
        memcpy(out, value.data, value.n);
        out[value.n] = '\0';
        *out_n = value.n;
    }
    return wrong;
}

const char *value_argument(char *text)
{
    size_t n = 0;
    struct bytes value = trim((struct bytes){(uint8_t *)text, strlen(text)});
    if (quote_at(value, &n) == QUOTE_NONE) {
        return NULL;
    }
    const char *wrong = unquote(&value);
    if (wrong == NULL) {
        memmove(text, value.data, value.n);
        text[value.n] = '\0';
    }
    return wrong;
}

size_t value_before_comment(struct bytes line)
{
    size_t n = 0;
    const enum quote first = quote_at(line, &n);
    if (first == QUOTE_NONE) {
        return line.n;
    }
    for (struct bytes at = behind(line, n); at.n > 0; at = behind(at, n)) {
        if (quote_at(at, &n) != first) {
            continue;
        }
        const size_t closed = line.n - at.n + n;
        const struct bytes rest = trim(behind(line, closed));
        if (rest.n > 0 && (rest.data[0] == '#' || rest.data[0] == ';')) {
            return closed;
        }
    }
    return line.n;
}
