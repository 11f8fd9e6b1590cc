/* token_base64.c - encodes and decodes base64url for tokens and keys
 * (token_base64.h). The decoder is strict, so that the same bytes have only one
 * spelling. */
#include "relay/token/token_base64.h"

static const char alphabet[] =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/* Returns 0 to 63, or -1. */
static int value_of(uint8_t c)
{
    if (c >= 'A' && c <= 'Z') {
        return c - 'A';
    }
    if (c >= 'a' && c <= 'z') {
        return c - 'a' + 26;
    }
    if (c >= '0' && c <= '9') {
        return c - '0' + 52;
    }
    return c == '-' ? 62 : c == '_' ? 63 : -1;
}

bool token_base64_decode(struct bytes text, uint8_t *out, size_t out_bytes,
                         size_t *out_n)
{
    /* Four characters hold three bytes. A rest of two or three holds one or
     * two; a single character can't hold a byte. */
    size_t bytes = text.n / 4 * 3 + text.n % 4 * 3 / 4;
    if (text.n % 4 == 1 || bytes > out_bytes) {
        return false;
    }
    uint32_t bits = 0; /* the last bits_n bits aren't written yet */
    unsigned bits_n = 0;
    size_t n = 0;
    for (size_t i = 0; i < text.n; i++) {
        int value = value_of(text.data[i]);
        if (value < 0) {
            return false;
        }
        bits = (bits << 6 | (uint32_t)value) & 0xFFFF;
        bits_n += 6;
        if (bits_n >= 8) {
            bits_n -= 8;
            out[n++] = (uint8_t)(bits >> bits_n);
        }
    }
    ASSERT(n == bytes);
    /* The last character's unused bits must be 0. */
    if ((bits & ((1u << bits_n) - 1)) != 0) {
        return false;
    }
    *out_n = n;
    return true;
}

size_t token_base64_encode(struct bytes in, char *out)
{
    uint32_t bits = 0;
    unsigned bits_n = 0;
    size_t n = 0;
    for (size_t i = 0; i < in.n; i++) {
        bits = (bits << 8 | in.data[i]) & 0xFFFF;
        bits_n += 8;
        while (bits_n >= 6) {
            bits_n -= 6;
            out[n++] = alphabet[bits >> bits_n & 63];
        }
    }
    if (bits_n > 0) {
        out[n++] = alphabet[bits << (6 - bits_n) & 63];
    }
    out[n] = '\0';
    ASSERT(n == TOKEN_CHARACTERS_OF(in.n));
    return n;
}
