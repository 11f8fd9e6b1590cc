/* SHA-256 as in FIPS 180-4. Pure code can't link a library for it. */
#include "session/shared/digest.h"

#include <string.h>

#include "util/text/digits.h"

#define BLOCK_BYTES 64
/* The longest input, the end mark and the length, in whole blocks. */
#define PADDED_BYTES_MAX (5 * BLOCK_BYTES)
static_assert(DIGEST_INPUT_MAX + 1 + 8 <= PADDED_BYTES_MAX, "it fits");

static const uint32_t rounds[64] = {
    0x428a2f98, 0x71374491, 0xb5c0fbcf, 0xe9b5dba5, 0x3956c25b, 0x59f111f1,
    0x923f82a4, 0xab1c5ed5, 0xd807aa98, 0x12835b01, 0x243185be, 0x550c7dc3,
    0x72be5d74, 0x80deb1fe, 0x9bdc06a7, 0xc19bf174, 0xe49b69c1, 0xefbe4786,
    0x0fc19dc6, 0x240ca1cc, 0x2de92c6f, 0x4a7484aa, 0x5cb0a9dc, 0x76f988da,
    0x983e5152, 0xa831c66d, 0xb00327c8, 0xbf597fc7, 0xc6e00bf3, 0xd5a79147,
    0x06ca6351, 0x14292967, 0x27b70a85, 0x2e1b2138, 0x4d2c6dfc, 0x53380d13,
    0x650a7354, 0x766a0abb, 0x81c2c92e, 0x92722c85, 0xa2bfe8a1, 0xa81a664b,
    0xc24b8b70, 0xc76c51a3, 0xd192e819, 0xd6990624, 0xf40e3585, 0x106aa070,
    0x19a4c116, 0x1e376c08, 0x2748774c, 0x34b0bcb5, 0x391c0cb3, 0x4ed8aa4a,
    0x5b9cca4f, 0x682e6ff3, 0x748f82ee, 0x78a5636f, 0x84c87814, 0x8cc70208,
    0x90befffa, 0xa4506ceb, 0xbef9a3f7, 0xc67178f2,
};

static uint32_t rotate(uint32_t x, unsigned by)
{
    return x >> by | x << (32 - by);
}

static void expand(const uint8_t *block, uint32_t w[64])
{
    for (size_t i = 0; i < 16; i++) {
        const uint8_t *at = block + 4 * i;
        w[i] = (uint32_t)at[0] << 24 | (uint32_t)at[1] << 16 |
               (uint32_t)at[2] << 8 | at[3];
    }
    for (size_t i = 16; i < 64; i++) {
        const uint32_t x = w[i - 15];
        const uint32_t y = w[i - 2];
        w[i] = w[i - 16] + (rotate(x, 7) ^ rotate(x, 18) ^ x >> 3) + w[i - 7] +
               (rotate(y, 17) ^ rotate(y, 19) ^ y >> 10);
    }
}

static void compress(uint32_t state[8], const uint8_t *block)
{
    uint32_t w[64];
    uint32_t v[8];
    expand(block, w);
    memcpy(v, state, sizeof v);
    for (size_t i = 0; i < 64; i++) {
        const uint32_t a = v[0];
        const uint32_t e = v[4];
        const uint32_t first = v[7] +
                               (rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25)) +
                               ((e & v[5]) ^ (~e & v[6])) + rounds[i] + w[i];
        const uint32_t second = (rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22)) +
                                ((a & v[1]) ^ (a & v[2]) ^ (v[1] & v[2]));
        memmove(v + 1, v, 7 * sizeof v[0]);
        v[4] += first;
        v[0] = first + second;
    }
    for (size_t i = 0; i < 8; i++) {
        state[i] += v[i];
    }
}

void digest_bytes(struct bytes in, uint8_t out[DIGEST_BYTES])
{
    ASSERT(in.n > 0);
    ASSERT(in.n <= DIGEST_INPUT_MAX);
    uint32_t state[8] = {0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a,
                         0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19};
    uint8_t text[PADDED_BYTES_MAX] = {0};
    const size_t n = in.n;
    const size_t padded = (n + 8) / BLOCK_BYTES * BLOCK_BYTES + BLOCK_BYTES;
    memcpy(text, in.data, n);
    text[n] = 0x80;
    text[padded - 2] = (uint8_t)(n * 8 >> 8);
    text[padded - 1] = (uint8_t)(n * 8);
    for (size_t at = 0; at < padded; at += BLOCK_BYTES) {
        compress(state, text + at);
    }
    for (size_t i = 0; i < DIGEST_BYTES; i++) {
        out[i] = (uint8_t)(state[i / 4] >> (24 - i % 4 * 8));
    }
}

void digest_group(struct bytes namespace_name, struct bytes group,
                  uint8_t out[DIGEST_BYTES])
{
    ASSERT(namespace_name.n <= NAME_BYTES_MAX);
    ASSERT(group.n <= NAME_BYTES_MAX);
    uint8_t text[DIGEST_INPUT_MAX];
    if (namespace_name.n > 0) {
        memcpy(text, namespace_name.data, namespace_name.n);
    }
    text[namespace_name.n] = '/';
    if (group.n > 0) {
        memcpy(text + namespace_name.n + 1, group.data, group.n);
    }
    digest_bytes((struct bytes){text, namespace_name.n + 1 + group.n}, out);
}

void digest_group_text(struct bytes namespace_name, struct bytes group,
                       char out[DIGEST_TEXT_BYTES])
{
    uint8_t digest[DIGEST_BYTES];
    digest_group(namespace_name, group, digest);
    hex_write(out, digest, DIGEST_BYTES);
}

struct short_digest digest_short(struct bytes namespace_name,
                                 struct bytes group)
{
    uint8_t digest[DIGEST_BYTES];
    struct short_digest d = {0, 0};
    digest_group(namespace_name, group, digest);
    for (size_t i = 0; i < sizeof d.head; i++) {
        d.head = d.head << 8 | digest[i];
        d.rest = d.rest << 8 | digest[sizeof d.head + i];
    }
    return (struct short_digest){max_u64(d.head, 1), max_u64(d.rest, 1)};
}

uint64_t digest_parent(struct bytes namespace_name, struct bytes group)
{
    return digest_short(namespace_name, group).head;
}

uint64_t digest_namespace(struct bytes name)
{
    return digest_parent(name, (struct bytes){NULL, 0});
}
