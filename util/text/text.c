#include "util/text/text.h"

#include <stdio.h>

#include "util/text/utf8.h"

#define NEXT_LINE 0x2028u
#define NEXT_PART 0x2029u

enum encoding {
    UTF8,
    UTF16_LITTLE,
    UTF16_BIG,
};

struct text_reader {
    struct bytes in; /* the rest */
    enum encoding encoding;
    struct text_wrong *wrong;
};

/* --- encoding ------------------------------------------------------------- */

static uint32_t unit_at(const struct text_reader *r, size_t i)
{
    const size_t high = r->encoding == UTF16_BIG ? i : i + 1;
    const size_t low = r->encoding == UTF16_BIG ? i + 1 : i;
    ASSERT(r->encoding != UTF8);
    ASSERT(i + 1 < r->in.n);
    return (uint32_t)r->in.data[high] << 8 | r->in.data[low];
}

/* Guesses without a byte order mark: UTF-8 text has no zeros, UTF-16 text has
 * many, all at even or all at odd positions. */
static enum encoding guess(struct bytes in)
{
    size_t zeros[2] = {0, 0};
    for (size_t i = 0; i < in.n; i++) {
        zeros[i % 2] += in.data[i] == 0;
    }
    if (in.n % 2 != 0 || zeros[0] + zeros[1] < in.n / 4 + 1 ||
        (zeros[0] > 0 && zeros[1] > 0)) {
        return UTF8;
    }
    return zeros[0] > 0 ? UTF16_BIG : UTF16_LITTLE;
}

static enum encoding encoding_of(struct bytes in)
{
    if (in.n >= 2 && in.data[0] == 0xFF && in.data[1] == 0xFE) {
        return UTF16_LITTLE;
    }
    if (in.n >= 2 && in.data[0] == 0xFE && in.data[1] == 0xFF) {
        return UTF16_BIG;
    }
    return guess(in);
}

/* --- one character -------------------------------------------------------- */

/* Returns 0 and sets the reason if the character is malformed. */
static size_t next_of_utf16(const struct text_reader *r, uint32_t *out_point)
{
    if (r->in.n < 2) {
        (void)snprintf(r->wrong->reason, TEXT_REASON_BYTES,
                       "the file is in UTF-16 and ends within a character: "
                       "save it as UTF-8");
        return 0;
    }
    const uint32_t first = unit_at(r, 0);
    const uint32_t second = r->in.n >= 4 ? unit_at(r, 2) : 0;
    if (first < 0xD800 || first > 0xDFFF) {
        *out_point = first;
        return 2;
    }
    if (first > 0xDBFF || second < 0xDC00 || second > 0xDFFF) {
        (void)snprintf(r->wrong->reason, TEXT_REASON_BYTES,
                       "the file is in UTF-16 and has half a character, 0x%x: "
                       "save it as UTF-8",
                       (unsigned int)first);
        return 0;
    }
    *out_point = 0x10000 + ((first - 0xD800) << 10) + (second - 0xDC00);
    return 4;
}

static size_t next_of_utf8(const struct text_reader *r, uint32_t *out_point)
{
    const size_t n = utf8_next(r->in, out_point);
    if (n == 0) {
        (void)snprintf(
            r->wrong->reason, TEXT_REASON_BYTES,
            "byte 0x%02x isn't UTF-8: save the file as UTF-8 (it "
            "may be in a code page such as Windows-1252, or no text)",
            r->in.data[0]);
    }
    return n;
}

/* True for control characters other than tabs and line ends. */
static bool is_control(uint32_t point)
{
    return (point < 0x20 && point != '\t' && point != '\n' && point != '\r') ||
           (point >= 0x7F && point <= 0x9F);
}

static size_t next(const struct text_reader *r, uint32_t *out_point)
{
    uint32_t point = 0;
    const size_t n = r->encoding == UTF8 ? next_of_utf8(r, &point)
                                         : next_of_utf16(r, &point);
    if (n > 0 && is_control(point)) {
        (void)snprintf(r->wrong->reason, TEXT_REASON_BYTES,
                       point == 0 ? "there is a NUL: the file is no text, or "
                                    "a part of it is in UTF-16"
                                  : "there is a control character, 0x%02x: "
                                    "take it out, if the file is text",
                       (unsigned int)point);
        return 0;
    }
    *out_point = point;
    return n;
}

/* --- replacing ------------------------------------------------------------ */

/* Unicode's category Zs, except the plain space. */
static bool is_blank(uint32_t point)
{
    return point == 0xA0 || point == 0x1680 ||
           (point >= 0x2000 && point <= 0x200A) || point == 0x202F ||
           point == 0x205F || point == 0x3000;
}

/* Marks of byte order, direction and word breaks. Not U+200C and U+200D, which
 * change how letters and emoji join. */
static bool is_unseen(uint32_t point)
{
    return point == 0xFEFF || point == 0xAD || point == 0x200B ||
           point == 0x200E || point == 0x200F ||
           (point >= 0x202A && point <= 0x202E) ||
           (point >= 0x2060 && point <= 0x2069);
}

static size_t put(char *out, uint32_t point)
{
    if (point < 0x80) {
        out[0] = (char)point;
        return 1;
    }
    size_t n = point < 0x800 ? 2 : point < 0x10000 ? 3 : 4;
    for (size_t i = n - 1; i > 0; i--) {
        out[i] = (char)(0x80 | (point & 0x3F));
        point >>= 6;
    }
    out[0] = (char)(0xF00u >> n | point);
    return n;
}

/* Returns the end of the line that begins at `from`, without trailing
 * spaces. */
static size_t end_of(const char *out, size_t from, size_t n)
{
    while (n > from && (out[n - 1] == ' ' || out[n - 1] == '\t')) {
        n--;
    }
    return n;
}

/* True if the line that begins at `from` is a comment. */
static bool is_comment(const char *out, size_t from, size_t n)
{
    while (from < n && (out[from] == ' ' || out[from] == '\t')) {
        from++;
    }
    return from < n && (out[from] == '#' || out[from] == ';');
}

bool text_plain(struct bytes in, enum text_form form, char *out, size_t *out_n,
                struct text_wrong *wrong)
{
    struct text_reader r = {in, encoding_of(in), wrong};
    size_t n = 0;
    size_t line_at = 0;
    uint32_t before = 0;
    ASSERT(out != NULL);
    *wrong = (struct text_wrong){.line = 1, .column = 1};
    while (r.in.n > 0) {
        uint32_t point = 0;
        size_t taken = next(&r, &point);
        if (taken == 0 && form == TEXT_COMMENTED && r.encoding == UTF8 &&
            r.in.data[0] != 0 && is_comment(out, line_at, n)) {
            taken = 1;
            point = '?';
        }
        if (taken == 0) {
            return false;
        }
        r.in = (struct bytes){r.in.data + taken, r.in.n - taken};
        wrong->column++;
        if (point == '\r' || point == NEXT_LINE || point == NEXT_PART ||
            (point == '\n' && before != '\r')) {
            n = end_of(out, line_at, n);
            out[n++] = '\n';
            line_at = n;
            wrong->line++;
            wrong->column = 1;
        } else if (point == '\n') {
            wrong->column = 1;
        } else if (!is_unseen(point)) {
            n += put(out + n, is_blank(point) ? ' ' : point);
        }
        before = point;
    }
    n = end_of(out, line_at, n);
    if (n > line_at) {
        out[n++] = '\n';
    }
    ASSERT(n < TEXT_ROOM(in.n));
    out[n] = '\0';
    *out_n = n;
    return true;
}
