/* json_scan.c - a validating scanner for JSON from clients and login services.
 * For json_scan_load(), it also rewrites the numbers and escapes that jansson
 * would refuse or misread (json_scan.h), and passes that copy to jansson.
 *
 * The scanner keeps its own stack instead of recursing, so deep nesting can't
 * overflow the C stack. The functions named take consume input if it
 * matches. */
#include "relay/common/json_scan.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "util/text/digits.h"
#include "util/text/utf8.h"

/* A json_int_t holds every number with so many digits. */
#define INTEGER_DIGITS_MAX 18
/* A double holds every whole number below this. */
#define EXACT_END (1ull << 53)
/* The copy is at most this many times as long as the text. The worst case is
 * 1e15, whose 4 characters become 16. */
#define GROWTH_MAX 4
/* An exponent is read only up to this value, which exceeds the number of digits
 * in any text. */
#define EXPONENT_MAX 1000000000

struct json_scanner {
    struct bytes text;
    size_t at;
    const char *error;
    size_t depth;
    /* The stack: the closing bracket of each open array or object. */
    char *closers;
    /* The escape that replaces half of a surrogate pair. If this is NULL, the
     * scanner only validates, and replaces no numbers either. */
    const char *half;
    char *copy; /* NULL until the first replacement */
    size_t copy_n;
    size_t copied; /* the offset in `text` up to which `copy` is done */
};

/* Returns the next byte. At the end it returns 0, which no rule accepts. */
static uint8_t peek(const struct json_scanner *s)
{
    return s->at < s->text.n ? s->text.data[s->at] : 0;
}

static bool take(struct json_scanner *s, char c)
{
    const bool found = peek(s) == (uint8_t)c;
    s->at += found;
    return found;
}

static bool take_word(struct json_scanner *s, const char *word)
{
    const size_t n = strlen(word);
    const bool found =
        s->text.n - s->at >= n && memcmp(s->text.data + s->at, word, n) == 0;
    s->at += found ? n : 0;
    return found;
}

static void skip_blanks(struct json_scanner *s)
{
    while (json_scan_is_blank(peek(s))) {
        s->at++;
    }
}

static bool fail(struct json_scanner *s, const char *error)
{
    s->error = s->at < s->text.n ? error : "it ends too early";
    return false;
}

/* Puts `with` into the copy, in place of the text from `from` to here. */
static void replace(struct json_scanner *s, size_t from, const char *with)
{
    const size_t kept_n = from - s->copied;
    const size_t with_n = strlen(with);
    if (s->copy == NULL) {
        s->copy = malloc(GROWTH_MAX * s->text.n);
        ASSERT(s->copy != NULL);
    }
    ASSERT(s->copy_n + kept_n + with_n <= GROWTH_MAX * s->text.n);
    memcpy(s->copy + s->copy_n, s->text.data + s->copied, kept_n);
    memcpy(s->copy + s->copy_n + kept_n, with, with_n);
    s->copy_n += kept_n + with_n;
    s->copied = s->at;
}

/* --- strings -------------------------------------------------------------- */

/* Takes \uXXXX, or nothing. */
static bool take_unit(struct json_scanner *s, uint32_t *out)
{
    uint8_t unit[2];
    const uint8_t *at = s->text.data + s->at;
    if (s->text.n - s->at < 6 || at[0] != '\\' || at[1] != 'u' ||
        !hex_read(unit, at + 2, sizeof unit)) {
        return false;
    }
    *out = (uint32_t)unit[0] << 8 | unit[1];
    s->at += 6;
    return true;
}

/* Takes an escape, from its backslash on. A surrogate without its partner is
 * accepted, and replaced in the copy. */
static bool take_escape(struct json_scanner *s)
{
    const size_t from = s->at;
    uint32_t unit = 0;
    uint32_t low = 0;
    if (!take_unit(s, &unit)) {
        s->at++;
        if (peek(s) == 0 || strchr("\"\\/bfnrt", peek(s)) == NULL) {
            return fail(s, "a string has an invalid escape");
        }
        s->at++;
        return true;
    }
    /* Nothing needs replacing if the unit is no surrogate, or is a high one
     * (below 0xdc00) that a low one follows. */
    if (unit < 0xd800 || unit > 0xdfff ||
        (unit < 0xdc00 && take_unit(s, &low) && low >= 0xdc00 &&
         low <= 0xdfff)) {
        return true;
    }
    /* Go back to the end of the first \uXXXX, in case a second one was
     * taken. */
    s->at = from + 6;
    if (s->half != NULL) {
        replace(s, from, s->half);
    }
    return true;
}

/* Starts behind the first quote. */
static bool take_string(struct json_scanner *s)
{
    while (!take(s, '"')) {
        const struct bytes rest = {s->text.data + s->at, s->text.n - s->at};
        const uint8_t c = peek(s);
        uint32_t point = 0;
        const size_t n = c < 0x80 ? 1 : utf8_next(rest, &point);
        if (c < ' ' || n == 0) {
            return fail(s, n == 0 ? "a string isn't UTF-8"
                                  : "a string has a control character");
        }
        if (c != '\\') {
            s->at += n;
        } else if (!take_escape(s)) {
            return false;
        }
    }
    return true;
}

/* --- numbers -------------------------------------------------------------- */

struct json_decimal {
    bool negative;
    struct bytes whole;
    struct bytes fraction;
    struct bytes exponent;
    bool exponent_negative;
};

static bool take_digits(struct json_scanner *s, struct bytes *out)
{
    const size_t from = s->at;
    while (peek(s) >= '0' && peek(s) <= '9') {
        s->at++;
    }
    *out = (struct bytes){s->text.data + from, s->at - from};
    return out->n > 0 || fail(s, "expected a digit");
}

/* Computes the number's absolute value without rounding. Returns false if it
 * isn't whole, or isn't below EXACT_END. */
static bool magnitude_of(const struct json_decimal *d, uint64_t *out)
{
    int64_t shift = 0;
    uint64_t value = 0;
    for (size_t i = 0; i < d->exponent.n && shift < EXPONENT_MAX; i++) {
        shift = shift * 10 + (d->exponent.data[i] - '0');
    }
    /* The number of digits still to come before the decimal point, once the
     * exponent has moved that point. */
    int64_t left =
        (int64_t)d->whole.n + (d->exponent_negative ? -shift : shift);
    for (size_t i = 0; i < d->whole.n + d->fraction.n; i++, left--) {
        const uint8_t c = i < d->whole.n ? d->whole.data[i]
                                         : d->fraction.data[i - d->whole.n];
        if (value >= EXACT_END || (left <= 0 && c != '0')) {
            return false;
        }
        value = left > 0 ? value * 10 + (uint64_t)(c - '0') : value;
    }
    for (; left > 0 && value != 0 && value < EXACT_END; left--) {
        value *= 10;
    }
    *out = value;
    return value < EXACT_END;
}

/* Puts quotes around a long integer, and writes 42.0 or 4.2e1 as 42. */
static void replace_number(struct json_scanner *s, size_t from,
                           const struct json_decimal *d)
{
    const bool plain = d->fraction.n == 0 && d->exponent.n == 0;
    const size_t end = s->at;
    uint64_t value = 0;
    /* Replacing an empty range inserts a quote. */
    if (plain && d->whole.n > INTEGER_DIGITS_MAX) {
        s->at = from;
        replace(s, from, "\"");
        s->at = end;
        replace(s, end, "\"");
    } else if (!plain && magnitude_of(d, &value)) {
        char digits[JSON_DIGITS_BYTES];
        (void)snprintf(digits, sizeof digits, "%lld",
                       d->negative ? -(long long)value : (long long)value);
        replace(s, from, digits);
    }
}

static bool take_number(struct json_scanner *s)
{
    const size_t from = s->at;
    struct json_decimal d = {.negative = take(s, '-')};
    if (!take_digits(s, &d.whole)) {
        return false;
    }
    if (d.whole.n > 1 && d.whole.data[0] == '0') {
        s->at = from;
        return fail(s, "a number begins with 0");
    }
    if (take(s, '.') && !take_digits(s, &d.fraction)) {
        return false;
    }
    if (take(s, 'e') || take(s, 'E')) {
        d.exponent_negative = !take(s, '+') && take(s, '-');
        if (!take_digits(s, &d.exponent)) {
            return false;
        }
    }
    if (s->half != NULL) {
        replace_number(s, from, &d);
    }
    return true;
}

/* --- values --------------------------------------------------------------- */

static bool take_scalar(struct json_scanner *s)
{
    if (take(s, '"')) {
        return take_string(s);
    }
    if (peek(s) == '-' || (peek(s) >= '0' && peek(s) <= '9')) {
        return take_number(s);
    }
    return take_word(s, "true") || take_word(s, "false") ||
           take_word(s, "null") || fail(s, "expected a value");
}

/* Takes the name and the colon before a value in an object. */
static bool take_name(struct json_scanner *s)
{
    if (!take(s, '"')) {
        return fail(s, "expected a name in double quotes");
    }
    if (!take_string(s)) {
        return false;
    }
    skip_blanks(s);
    return take(s, ':') || fail(s, "expected ':'");
}

/* Reads the next element, and enters the arrays and objects that it begins
 * with. Stops after a scalar, or after an empty array or object. */
static bool descend(struct json_scanner *s)
{
    for (;;) {
        skip_blanks(s);
        if (s->depth > 0 && s->closers[s->depth - 1] == '}' && !take_name(s)) {
            return false;
        }
        skip_blanks(s);
        if (peek(s) != '[' && peek(s) != '{') {
            return take_scalar(s);
        }
        if (s->depth == JSON_SCAN_DEPTH_MAX) {
            return fail(s, "it's nested too deeply");
        }
        const char closer = peek(s) == '[' ? ']' : '}';
        s->at++;
        skip_blanks(s);
        if (take(s, closer)) {
            return true;
        }
        s->closers[s->depth++] = closer;
    }
}

/* Closes arrays and objects up to a comma or the end of the outermost one. */
static bool ascend(struct json_scanner *s)
{
    for (; s->depth > 0; s->depth--) {
        const char closer = s->closers[s->depth - 1];
        skip_blanks(s);
        if (take(s, ',')) {
            break;
        }
        if (!take(s, closer)) {
            return fail(s, closer == ']' ? "expected ',' or ']'"
                                         : "expected ',' or '}'");
        }
    }
    return true;
}

static bool take_value(struct json_scanner *s)
{
    do {
        if (!descend(s) || !ascend(s)) {
            return false;
        }
    } while (s->depth > 0);
    return true;
}

struct bytes json_scan_unmarked(struct bytes text)
{
    return text.n >= 3 && memcmp(text.data, "\xEF\xBB\xBF", 3) == 0
               ? (struct bytes){text.data + 3, text.n - 3}
               : text;
}

const char *json_scan_value(struct bytes text, size_t *out_at)
{
    char closers[JSON_SCAN_DEPTH_MAX];
    struct json_scanner s = {.text = text, .closers = closers};
    const bool good = take_value(&s);
    ASSERT(good == (s.error == NULL));
    ASSERT(s.at <= text.n);
    *out_at = s.at;
    return s.error;
}

bool json_scan_is_value(struct bytes text)
{
    char closers[JSON_SCAN_DEPTH_MAX];
    struct json_scanner s = {.text = text, .closers = closers};
    const bool good = take_value(&s);
    skip_blanks(&s);
    return good && s.at == text.n;
}

json_t *json_scan_load(struct bytes text, size_t flags, enum json_half half,
                       json_error_t *error)
{
    char closers[JSON_SCAN_DEPTH_MAX];
    struct json_scanner s = {.text = text,
                             .closers = closers,
                             .half = half == JSON_HALF_SHOWN ? "\\ufffd"
                                                             : "\\u001a"};
    /* Invalid text goes to jansson unchanged, which reports the error with its
     * line and column. */
    const bool good = take_value(&s);
    skip_blanks(&s);
    if (good && s.at == text.n && s.copy != NULL) {
        /* This copies the text after the last replacement. */
        replace(&s, text.n, "");
        text = (struct bytes){(const uint8_t *)s.copy, s.copy_n};
    }
    json_t *value = json_loadb((const char *)text.data, text.n, flags, error);
    free(s.copy);
    return value;
}

struct bytes json_scan_id(const json_t *value, char buffer[JSON_DIGITS_BYTES])
{
    if (!json_is_integer(value)) {
        return (struct bytes){(const uint8_t *)json_string_value(value),
                              json_string_length(value)};
    }
    const int n = snprintf(buffer, JSON_DIGITS_BYTES, "%lld",
                           (long long)json_integer_value(value));
    return (struct bytes){(const uint8_t *)buffer, (size_t)n};
}
