/* json_scan.h - reads JSON as other programs write it (RFC 8259), including
 * two forms that jansson refuses: whole numbers beyond 64 bits, and half of a
 * surrogate pair, which remains when a string is cut inside an emoji.
 *
 * No I/O; safe for any bytes. */
#ifndef RELAY_COMMON_JSON_SCAN_H
#define RELAY_COMMON_JSON_SCAN_H

#include <jansson.h>

#include "util/base.h"

/* The deepest nesting of arrays and objects; jansson has the same limit. */
#define JSON_SCAN_DEPTH_MAX 2048
/* The space for a json_int_t in decimal, with its sign and a NUL. */
#define JSON_DIGITS_BYTES 21

static inline bool json_scan_is_blank(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

/* Returns the text without UTF-8's byte order mark. */
struct bytes json_scan_unmarked(struct bytes text);

/* Checks the value at the start of `text`, after any blanks. Returns NULL, with
 * the offset of the value's end in *out_at. Otherwise it returns a static error
 * text, with the error's offset. */
MUST_USE const char *json_scan_value(struct bytes text, size_t *out_at);
/* True for exactly one value, with or without blanks around it. */
bool json_scan_is_value(struct bytes text);

/* The replacement for half of a surrogate pair. */
enum json_half {
    JSON_HALF_SHOWN, /* U+FFFD, as a page's TextEncoder writes it */
    /* U+001A, a control character. No name may have one, so two different ids
     * never become one user. */
    JSON_HALF_REFUSED,
};

/* Like json_loadb(), with these differences:
 *
 *   a whole number of 19 digits or more   a string of its digits
 *   42.0 or 4.2e1, below 2^53             an integer; a larger one stays a
 *                                         real, as its writer may have rounded
 *   half of a surrogate pair              see enum json_half */
MUST_USE json_t *json_scan_load(struct bytes text, size_t flags,
                                enum json_half half, json_error_t *error);

/* Reads an id, which may be a string or an integer. Returns its text with a NUL
 * behind it; an integer's digits are in `buffer`. For any other value, the
 * result's data is NULL. */
struct bytes json_scan_id(const json_t *value, char buffer[JSON_DIGITS_BYTES]);

#endif
