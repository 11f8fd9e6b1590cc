/* features.h - the features of sessions (domain/feature.h). Few sessions have
 * any, so a list hangs on the session's extra. */
#ifndef SESSION_TABLE_FEATURES_H
#define SESSION_TABLE_FEATURES_H

#include "session/table/extras.h"

/* Returns the names, each with a NUL after it; valid until the next apply. */
struct bytes features_of(const struct registry *r, const struct session *s);
/* True if the session has exactly these, in this order. */
bool features_same(const struct registry *r, const struct session *s,
                   char *const *names, size_t n);
/* Replaces the session's features by valid ones. */
void features_set(struct registry *r, struct session *s, char *const *names,
                  size_t n);

#endif
