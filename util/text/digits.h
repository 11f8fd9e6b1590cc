/* digits.h - bytes as hex, and whole numbers as decimal digits.
 *
 * Unlike strtoull(), the readers accept no space and no sign, and ignore the
 * locale. Pure; owns nothing. */
#ifndef UTIL_TEXT_DIGITS_H
#define UTIL_TEXT_DIGITS_H

#include "util/base.h"

/* Writes n bytes as 2 * n digits in lower case, and a NUL. */
void hex_write(char *out, const uint8_t *bytes, size_t n);
/* Reads n bytes from 2 * n digits in either case. False: one is no digit, and
 * `out` is undefined. */
MUST_USE bool hex_read(uint8_t *out, const void *digits, size_t n);

/* Both read a number up to `max`, which must be the whole text. */
MUST_USE bool decimal_read(const char *text, uint64_t max, uint64_t *out);
MUST_USE bool decimal_read_bytes(struct bytes text, uint64_t max,
                                 uint64_t *out);

struct decimal_unit {
    const char *name; /* NULL ends a table */
    uint64_t factor;
};
/* Reads a number and a unit, such as "10s". Their product is at most `max`. */
MUST_USE bool decimal_read_with_unit(const char *text,
                                     const struct decimal_unit *units,
                                     uint64_t max, uint64_t *out);

#endif
