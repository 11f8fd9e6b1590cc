/* names.h - canonical names, as clients compare and keep them. */
#ifndef CLIENT_NAMES_NAMES_H
#define CLIENT_NAMES_NAMES_H

#include "proto/protocol.h"
#include "util/base.h"

/* The canonical form. For a name without one: as much of the given name as
 * fits. */
void names_form(const char *given, char out[NAME_BYTES_MAX + 1]);
/* True if the names have the same canonical form. */
bool names_same(const char *a, const char *b);
/* Copies a name or label as given if it fits, else its canonical form. Returns
 * false if neither fits. NULL counts as empty. */
MUST_USE bool names_keep(const char *given, char out[NAME_BYTES_MAX + 1]);

#endif
