/* token_rooms.h - the claim baton_rooms, which gives rights in shared rooms
 * (domain/room.h).
 *
 *   {"acme-*": ["read", "send"], "acme-hr": [], "board-7": "read write"}
 *
 * A pattern is a room's name, or the beginning of names with a `*` after it.
 * The exact name decides, else the longest pattern that matches.
 *
 * A connection keeps the claim in a compact form. Each pattern has a byte of
 * rights, its canonical text and a NUL. */
#ifndef RELAY_TOKEN_TOKEN_ROOMS_H
#define RELAY_TOKEN_TOKEN_ROOMS_H

#include "domain/room.h"

#define TOKEN_ROOMS_CLAIM "baton_rooms"
/* of the compact form: about 200 rooms with a UUID as their name */
#define TOKEN_ROOMS_BYTES 8192

struct json_t;

struct token_rooms {
    size_t n;
    uint8_t data[TOKEN_ROOMS_BYTES];
};

struct token_room {
    const char *pattern;
    uint32_t rights; /* enum room_right */
};

/* Reads the claim's value. Returns NULL, or what was expected instead. */
const char *token_rooms_read(const struct json_t *claim,
                             struct token_rooms *out);
/* Takes the next pattern from a compact form. False: none is left. */
bool token_rooms_next(struct bytes *rooms, struct token_room *out);
/* Returns the rights in a room, by its canonical name. */
uint32_t token_rooms_rights(struct bytes rooms, const char *room);

#endif
