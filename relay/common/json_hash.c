/* json_hash.c - hashes JSON in one pass, so that equal values get equal hashes
 * however they are written (json_hash.h).
 *
 * The text is validated first, which is why strings are read without checks of
 * bounds. Clusters store the hashes, so the arithmetic must never change. */
#include "relay/common/json_hash.h"

#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "relay/common/json_scan.h"

/* An array or object that has begun. */
struct json_level {
    uint64_t hash;
    uint64_t name; /* the hash of the name whose value comes next */
    bool has_name;
    bool is_object;
};

static uint64_t mix(uint64_t hash, uint64_t value)
{
    hash = (hash ^ value) * 0x9e3779b97f4a7c15u;
    return hash ^ hash >> 32;
}

/* `*at` is behind the backslash. Returns a unit of UTF-16. */
static uint32_t take_escape(const uint8_t **at)
{
    static const char letters[] = "bfnrt";
    const uint8_t c = *(*at)++;
    if (c == 'u') {
        char digits[5] = "";
        memcpy(digits, *at, 4);
        *at += 4;
        return (uint32_t)strtoul(digits, NULL, 16);
    }
    const char *letter = strchr(letters, c);
    return letter == NULL ? c : (uint8_t)"\b\f\n\r\t"[letter - letters];
}

/* Decodes an escape or one character of UTF-8. */
static uint32_t take_character(const uint8_t **at)
{
    uint32_t c = *(*at)++;
    if (c < 0xc0) {
        return c == '\\' ? take_escape(at) : c;
    }
    /* Keep the payload bits of the leading byte. Bit 3 is 0 in the first of
     * four bytes, so one mask serves for three and four bytes. */
    c &= c < 0xe0 ? 0x1fu : 0x0fu;
    while ((**at & 0xc0) == 0x80) {
        c = c << 6 | (*(*at)++ & 0x3fu);
    }
    return c;
}

/* Hashes a string; `*at` is behind its first quote. An escape has UTF-16, so a
 * literal character is hashed as UTF-16 too, if necessary as a surrogate
 * pair. */
static uint64_t take_string(const uint8_t **at, uint64_t seed)
{
    uint64_t hash = mix(seed, '"');
    while (**at != '"') {
        const uint32_t c = take_character(at);
        /* 0xd7c0 is 0xd800 - (0x10000 >> 10), for the pair's first half. */
        hash = c < 0x10000
                   ? mix(hash, c)
                   : mix(mix(hash, 0xd7c0 + (c >> 10)), 0xdc00 + (c & 0x3ff));
    }
    (*at)++;
    return hash;
}

static bool is_separator(uint8_t c)
{
    return c == ',' || c == ':' || json_scan_is_blank(c);
}

/* `*at` is behind the first byte of a number, true, false or null. */
static uint64_t take_word(const uint8_t **at, const uint8_t *end, uint64_t seed)
{
    const uint8_t *first = *at - 1;
    while (*at < end && !is_separator(**at) && **at != ']' && **at != '}') {
        (*at)++;
    }
    return XXH3_64bits_withSeed(first, (size_t)(*at - first), seed);
}

static uint64_t pair(uint64_t first, uint64_t second)
{
    return mix(mix(mix(first, ','), second), ',');
}

/* Adds the hash of an array's element, or of an object's name or value. In an
 * object, names and values alternate. */
static void add(struct json_level *level, uint64_t value)
{
    if (!level->is_object) {
        level->hash = pair(level->hash, value);
    } else if (level->has_name) {
        level->hash += pair(level->name, value); /* a sum has no order */
    }
    level->name = value;
    level->has_name = !level->has_name;
}

uint64_t json_hash(struct bytes text, uint64_t seed)
{
    if (text.n == 0 || !json_scan_is_value(text)) {
        return XXH3_64bits_withSeed(text.data, text.n, seed);
    }
    /* Two more levels: one around the whole value, and an innermost one to
     * spare. */
    struct json_level levels[JSON_SCAN_DEPTH_MAX + 2];
    size_t depth = 0;
    levels[0] = (struct json_level){.hash = seed};
    const uint8_t *end = text.data + text.n;
    for (const uint8_t *at = text.data; at < end;) {
        const uint8_t c = *at++;
        if (c == '[' || c == '{') {
            ASSERT(depth + 1 < countof(levels));
            levels[++depth] = (struct json_level){.hash = mix(seed, c),
                                                  .is_object = c == '{'};
        } else if (c == ']' || c == '}') {
            ASSERT(depth > 0);
            depth--;
            add(&levels[depth], mix(levels[depth + 1].hash, c));
        } else if (c == '"') {
            add(&levels[depth], take_string(&at, seed));
        } else if (!is_separator(c)) {
            add(&levels[depth], take_word(&at, end, seed));
        }
    }
    return levels[0].hash;
}
