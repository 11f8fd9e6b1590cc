/* check.h - checks of fields that several commands have. ops.c puts them
 * together for each command.
 *
 * Each returns INVALID with the reason that names the field, and a detail
 * where the reason has one. */
#ifndef SESSION_CHECK_H
#define SESSION_CHECK_H

#include <string.h>

#include "session/table/state.h"

/* Returns the bytes of a C string; NULL counts as empty. */
static inline struct bytes check_bytes(const char *text)
{
    if (text == NULL) {
        return (struct bytes){(const uint8_t *)"", 0};
    }
    return (struct bytes){(const uint8_t *)text, strlen(text)};
}

enum check_path {
    CHECK_SCOPE,  /* the device may be empty: the group's scope */
    CHECK_DEVICE, /* all three parts are required */
};
MUST_USE enum baton_status
check_path(const Pb__Path *path, enum check_path kind, uint32_t *out_reason);

/* True for valid text of 1 to NAME_BYTES_MAX bytes: see utf8_is_name(). */
bool check_name(const char *name);

/* Reads the list into *out without quantising. Refuses a repeated or unknown
 * key and a value out of range; *out_detail is the key or the value. */
MUST_USE enum baton_status check_capabilities(Pb__Capability **list, size_t n,
                                              struct capabilities *out,
                                              uint32_t *out_reason,
                                              int64_t *out_detail);

/* Compares in constant time, so that the duration doesn't reveal where the
 * secrets differ. */
bool check_secret(const uint8_t a[16], const uint8_t b[16]);

#endif
