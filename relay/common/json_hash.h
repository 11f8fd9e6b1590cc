/* json_hash.h - a hash of JSON that doesn't depend on the program that wrote
 * it: blanks, escapes and the order of an object's fields don't count. Numbers
 * count as they are written, so that none is rounded.
 *
 * No I/O and no allocation; safe for any bytes. */
#ifndef RELAY_COMMON_JSON_HASH_H
#define RELAY_COMMON_JSON_HASH_H

#include "util/base.h"

/* Bytes that aren't JSON count as they are. Clusters store the result, so it
 * must be the same in all releases. */
uint64_t json_hash(struct bytes text, uint64_t seed);

#endif
