/* capability.h - the names and values of capabilities in the HTTP API. */
#ifndef RELAY_API_SESSIONS_CAPABILITY_H
#define RELAY_API_SESSIONS_CAPABILITY_H

#include "client/baton.h"
#include "proto/text/json.h"

#define PRIORITY_MAX 100

struct capability_form {
    const char *name;
    int32_t min, max;         /* 0 to 1: also false and true */
    const char *const *words; /* instead of the numbers, which begin at 1 */
};

/* NULL: this relay doesn't know the key. The known keys have no gaps. */
const struct capability_form *capability_form(enum baton_capability_key key);
/* Adds a field to an open object, unless the key is unknown. */
void capability_put(struct json_writer *w, struct baton_capability c);

#endif
