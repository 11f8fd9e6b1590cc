/* peek.h - reads single fields of an encoded message without decoding it, for
 * code that inspects every frame. */
#ifndef SIM_WORLD_PEEK_H
#define SIM_WORLD_PEEK_H

#include "util/base.h"

struct peek {
    struct bytes rest;
    uint32_t field;     /* number in the .proto file */
    uint64_t value;     /* if it's a varint or fixed64 */
    struct bytes inner; /* if it's text, bytes or a message */
};

/* Reads the next field; false: end, or malformed. Start with {.rest =
 * message}. */
bool peek_next(struct peek *p);
/* Returns the field's number; 0: missing. */
uint64_t peek_value(struct bytes message, uint32_t field);
/* Returns the field's bytes; false: missing. */
bool peek_inner(struct bytes message, uint32_t field, struct bytes *out);

#endif
