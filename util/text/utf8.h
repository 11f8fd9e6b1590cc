/* utf8.h - decodes UTF-8 (RFC 3629: no overlong forms, no surrogates, nothing
 * beyond U+10FFFF). */
#ifndef UTIL_TEXT_UTF8_H
#define UTIL_TEXT_UTF8_H

#include "util/base.h"

/* Decodes the first code point of `in`, which isn't empty, and returns its
 * size. Returns 0 if it is malformed or incomplete. */
MUST_USE size_t utf8_next(struct bytes in, uint32_t *out_point);

/* Returns how many bytes of a malformed `in` one U+FFFD replaces, at least 1
 * (Unicode 15, 3.9, "maximal subpart"). */
size_t utf8_bad(struct bytes in);

/* True for 1 to bytes_max bytes of valid UTF-8 without control characters
 * (U+0000 to U+001F, U+007F to U+009F) and '/': the rule for names of
 * namespaces, groups, devices and tabs. */
bool utf8_is_name(struct bytes in, size_t bytes_max);
/* True for printable ASCII without '/': most names, found quickly. */
bool utf8_is_ascii_name(struct bytes in);

/* The same for labels and reasons, which may be empty and contain '/'. */
bool utf8_is_text(struct bytes in, size_t bytes_max);

/* False for control characters, the separators of lines and paragraphs, and the
 * characters that set the direction of the following text. All of them can
 * falsify the output around them. */
static inline bool utf8_is_printable(uint32_t point)
{
    return point >= 0x20 && (point < 0x7F || point > 0x9F) &&
           (point < 0x2028 || point > 0x202E) &&
           (point < 0x2066 || point > 0x2069);
}

/* Makes `in` printable on one line: other characters and malformed bytes
 * become \xNN. Replaces the middle by "..." if `bytes` (at least 64) are too
 * few. */
void utf8_show(struct bytes in, char *out, size_t bytes);

#endif
