/* published.h - the small value that a holder publishes for its followers,
 * such as its URL.
 *
 * Only a group's baton or a slot has a value. It is a hidden key of shared
 * data. A slot's key is in its *parent*, the pool's group, where `forget` finds
 * it:
 *
 *     scope      group         key
 *     a group    the same      .baton/leader
 *     a slot     its parent    .baton/leader/#slot-HASH
 *
 * The key's bytes are the holder's epoch in digits, a space, and the value's
 * JSON. A value counts only while its epoch is current, so it ends with the
 * term even if no program is left to delete the key. The next holder's value
 * replaces it.
 *
 * Pure; owns nothing. */
#ifndef DOMAIN_PUBLISHED_H
#define DOMAIN_PUBLISHED_H

#include "proto/protocol.h"
#include "util/base.h"

#define PUBLISHED_KEY          ".baton/leader"
#define PUBLISHED_BYTES_MAX    4096
#define PUBLISHED_STORED_BYTES (20 + 1 + PUBLISHED_BYTES_MAX)

struct published {
    uint64_t epoch; /* 0: there is no value */
    struct bytes json;
};

/* Where a value is stored. Both texts are padded with zeros. */
struct published_place {
    char group[NAME_BYTES_MAX + 1];
    char key[sizeof PUBLISHED_KEY "/" + NAME_BYTES_MAX];
};

/* `group` is the scope's own group. `parent` is empty except for a slot. */
struct published_place published_place_of(const char *group,
                                          const char *parent);
/* Writes the key's bytes, and returns their number. */
size_t published_encode(struct published value,
                        char out[PUBLISHED_STORED_BYTES]);
/* Accepts any bytes, and points into them. It doesn't check the JSON. */
struct published published_decode(struct bytes stored);

#endif
