/* feature.h - an app's own capabilities, such as "print": their names and
 * limits. The registry, libbaton and the relay check them alike. */
#ifndef DOMAIN_FEATURE_H
#define DOMAIN_FEATURE_H

#include "util/base.h"

#define FEATURES_MAX        16u /* of a session */
#define FEATURE_BYTES_MAX   32u
#define FEATURES_BYTES_MAX  128u /* of all names, with a NUL after each */
#define FEATURE_WEIGHTS_MAX 8u   /* in a policy */

/* True for 1 to 32 of A-Z, a-z, 0-9, '_', '.', ':' and '-'. */
bool feature_is_name(const char *name);
bool feature_same(const char *x, const char *y);
/* True if all are names, differ, and keep the limits. */
bool features_are_valid(char *const *names, size_t n);

/* These take a list of names, each with a NUL after it. */
size_t features_split(struct bytes features, char *out[FEATURES_MAX]);
bool features_have(struct bytes features, const char *name);

#endif
