/* value.h - removes from a setting's value what files, shells and containers
 * add to it.
 *
 *    "shop"   'shop'   “shop”   shop,   shop;   shop\r       shop
 *    a:1, b:2   "a:1","b:2"   ["a:1", "b:2"]   a:1,,b:2,     a:1,b:2 (a list)
 *
 * Files, environment and flags follow the same rules: Docker, for example,
 * passes on the quotes of an environment file. Quotes within a value belong to
 * it. If it is unclear what they mean, the value is refused. Pure. */
#ifndef UTIL_TEXT_VALUE_H
#define UTIL_TEXT_VALUE_H

#include "util/base.h"

/* Longest value, in bytes. */
#define VALUE_BYTES_MAX 4096

enum value_kind {
    VALUE_ONE,
    VALUE_LIST, /* its parts contain no spaces or commas */
};

/* Returns NULL and the value: *out_n bytes in `out`, which has VALUE_BYTES_MAX
 * + 1, and a NUL. `in` has at most VALUE_BYTES_MAX. For an invalid value it
 * returns the reason, which begins with a verb: "has quotes within quotes:
 * ...". */
MUST_USE const char *value_plain(struct bytes in, enum value_kind kind,
                                 char *out, size_t *out_n);

/* Removes quotes around a program's argument, in place: a container passes them
 * on from its environment file. An argument that doesn't begin with a quote
 * stays as it is. Returns NULL or the reason, as value_plain() does. */
MUST_USE const char *value_argument(char *text);

/* Returns the length of the value before a comment that follows its closing
 * quote: `"shop"  # ours`. The whole length if there is no comment. */
size_t value_before_comment(struct bytes line);

#endif
