#include "util/text/digits.h"

#include <string.h>

void hex_write(char *out, const uint8_t *bytes, size_t n)
{
    static const char digits[] = "0123456789abcdef";
    for (size_t i = 0; i < n; i++) {
        out[2 * i] = digits[bytes[i] >> 4];
        out[2 * i + 1] = digits[bytes[i] & 15];
    }
    out[2 * n] = '\0';
}

static bool is_decimal(int c)
{
    return c >= '0' && c <= '9';
}

bool hex_read(uint8_t *out, const void *digits, size_t n)
{
    for (size_t i = 0; i < 2 * n; i++) {
        const int c = ((const uint8_t *)digits)[i];
        const int lower = c | 0x20;
        if (!is_decimal(c) && (lower < 'a' || lower > 'f')) {
            return false;
        }
        const int value = is_decimal(c) ? c - '0' : lower - 'a' + 10;
        out[i / 2] = (uint8_t)(i % 2 == 0 ? value << 4 : out[i / 2] | value);
    }
    return true;
}

bool decimal_read_bytes(struct bytes text, uint64_t max, uint64_t *out)
{
    uint64_t value = 0;
    if (text.n == 0) {
        return false;
    }
    for (size_t i = 0; i < text.n; i++) {
        const uint64_t digit = (uint64_t)text.data[i] - '0';
        if (digit > min_u64(9, max) || value > (max - digit) / 10) {
            return false;
        }
        value = value * 10 + digit;
    }
    *out = value;
    return true;
}

bool decimal_read(const char *text, uint64_t max, uint64_t *out)
{
    const struct bytes whole = {(const uint8_t *)text, strlen(text)};
    return decimal_read_bytes(whole, max, out);
}

bool decimal_read_with_unit(const char *text, const struct decimal_unit *units,
                            uint64_t max, uint64_t *out)
{
    struct bytes digits = {(const uint8_t *)text, 0};
    while (is_decimal(text[digits.n])) {
        digits.n++;
    }
    const char *name = text + digits.n;
    const size_t name_n = strlen(name);
    for (const struct decimal_unit *u = units; u->name != NULL; u++) {
        if (strlen(u->name) == name_n && memcmp(u->name, name, name_n) == 0 &&
            decimal_read_bytes(digits, max / u->factor, out)) {
            *out *= u->factor;
            return true;
        }
    }
    return false;
}
