/* token_rooms.c - converts a token's claim baton_rooms into the compact form
 * that a connection keeps, and looks up its rights in a room. token_rooms.h
 * describes both forms. */
#include "relay/token/token_rooms.h"

#include <jansson.h>
#include <string.h>

#include "domain/canon.h"
#include "proto/codec.h"

/* Adds the rights in a string of words. Returns false for an unknown word, or a
 * value that is no string. */
static bool add_words(const json_t *value, uint32_t *rights)
{
    const char *text = json_string_value(value);
    while (text != NULL && *text != '\0') {
        const struct bytes word = {(const uint8_t *)text, strcspn(text, " ")};
        if (word.n > 0 && room_right_find(word) == 0) {
            return false;
        }
        *rights |= room_right_find(word);
        text += word.n + (text[word.n] == ' ');
    }
    return text != NULL;
}

/* Reads a string or a list of strings. */
static bool read_rights(const json_t *value, uint32_t *out)
{
    bool good = json_is_array(value) || add_words(value, out);
    for (size_t i = 0; good && i < json_array_size(value); i++) {
        good = add_words(json_array_get(value, i), out);
    }
    return good;
}

/* Appends a pattern to the compact form, with two more bytes: its rights before
 * it, and a NUL after it. Returns NULL, or what was expected instead. */
static const char *add_pattern(const char *pattern, const json_t *value,
                               struct token_rooms *out)
{
    uint8_t buffer[NAME_BYTES_MAX + 1];
    struct canon_fault error;
    uint32_t rights = 0;
    /* Patterns get the same canonical spelling as names. A canon_buffer is only
     * the output buffer; it is unrelated to Baton's rooms. */
    const struct bytes canonical =
        canon_name(codec_text(pattern),
                   (struct canon_buffer){buffer, sizeof buffer}, &error);
    if (canonical.data == NULL ||
        memchr(canonical.data, '*', canonical.n - 1) != NULL) {
        return "names of rooms, without / and with * only at the end";
    }
    if (!read_rights(value, &rights)) {
        return "some of read write send lead for each room";
    }
    if (out->n + canonical.n + 2 > sizeof out->data) {
        return "at most 8,192 bytes of names, with 2 more for each: use a "
               "pattern with *";
    }
    out->data[out->n] = (uint8_t)rights;
    memcpy(out->data + out->n + 1, canonical.data, canonical.n);
    out->n += canonical.n + 2;
    out->data[out->n - 1] = '\0';
    return NULL;
}

const char *token_rooms_read(const json_t *claim, struct token_rooms *out)
{
    const char *pattern = NULL;
    const json_t *value = NULL;
    out->n = 0;
    if (!json_is_object(claim)) {
        return "an object such as {\"acme-*\": [\"read\", \"send\"]}";
    }
    json_object_foreach((json_t *)(uintptr_t)claim, pattern, value)
    {
        const char *expected = add_pattern(pattern, value, out);
        if (expected != NULL) {
            return expected;
        }
    }
    return NULL;
}

bool token_rooms_next(struct bytes *rooms, struct token_room *out)
{
    if (rooms->n == 0) {
        return false;
    }
    *out = (struct token_room){(const char *)rooms->data + 1, rooms->data[0]};
    const size_t n = strlen(out->pattern) + 2;
    ASSERT(n <= rooms->n);
    *rooms = (struct bytes){rooms->data + n, rooms->n - n};
    return true;
}

/* An exact name wins; otherwise the longest matching prefix does. The rights of
 * several patterns don't add up. */
uint32_t token_rooms_rights(struct bytes rooms, const char *room)
{
    struct token_room one;
    uint32_t rights = 0;
    size_t longest = 0;
    while (token_rooms_next(&rooms, &one)) {
        const size_t n = strlen(one.pattern);
        const bool is_prefix = one.pattern[n - 1] == '*';
        if (!is_prefix && strcmp(one.pattern, room) == 0) {
            return one.rights;
        }
        if (is_prefix && n > longest &&
            strncmp(one.pattern, room, n - 1) == 0) {
            longest = n;
            rights = one.rights;
        }
    }
    return rights;
}
