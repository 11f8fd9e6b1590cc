/* token_base64.h - base64url (RFC 4648, 5) without padding, as in tokens and
 * keys. Only the canonical encoding is accepted. */
#ifndef RELAY_TOKEN_TOKEN_BASE64_H
#define RELAY_TOKEN_TOKEN_BASE64_H

#include "util/base.h"

/* The largest number of bytes that n characters encode, and the number of
 * characters for n bytes, without a NUL. */
#define TOKEN_BYTES_OF(n)      ((n) / 4 * 3 + 2)
#define TOKEN_CHARACTERS_OF(n) (((n) * 4 + 2) / 3)

/* False, with *out_n unchanged: an invalid character (also '=' or a blank), an
 * impossible length, unused bits that aren't 0, or `out` is too small. */
MUST_USE bool token_base64_decode(struct bytes text, uint8_t *out,
                                  size_t out_bytes, size_t *out_n);

/* `out` needs space for TOKEN_CHARACTERS_OF(in.n) and a NUL. Returns the length
 * without the NUL. */
size_t token_base64_encode(struct bytes in, char *out);

#endif
