/* distance.h - how different two words are, for "did you mean". */
#ifndef UTIL_TEXT_DISTANCE_H
#define UTIL_TEXT_DISTANCE_H

#include "util/base.h"

#define DISTANCE_BYTES_MAX 64

/* Returns the number of letters to insert, delete or replace to turn `a` into
 * `b` (Levenshtein 1965). Both have at most DISTANCE_BYTES_MAX bytes. */
uint32_t distance_of(const char *a, const char *b);

#endif
