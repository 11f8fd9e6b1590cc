/* origin.h - the origins of pages and extensions, and patterns for them, as the
 * setting `origin` and the token claim `baton_origin` have them.
 *
 *   https://app.example     this origin
 *   capacitor://localhost   any scheme works
 *   moz-extension://        any host; not for http and https
 *   *                       all origins, also "null"
 *
 * A host may begin with "*.", for its subdomains at any depth but not itself.
 * The port may be "*". The canonical form is in lower case, and has no default
 * port and no final slash or dot. */
#ifndef RELAY_COMMON_ORIGIN_H
#define RELAY_COMMON_ORIGIN_H

#include "util/base.h"

/* Enough for a scheme, the longest host name, a port and a NUL. */
#define ORIGIN_BYTES 320

/* Writes the canonical form of a pattern, which is never longer than `text`.
 * False: `text` isn't a valid pattern. */
MUST_USE bool origin_canonical(struct bytes text, char out[ORIGIN_BYTES]);

/* True if the pattern covers the value of a header Origin. Neither needs to be
 * in canonical form. */
bool origin_matches(struct bytes pattern, const char *origin);
/* The same for patterns with commas between them. */
bool origin_is_listed(const char *list, const char *origin);
/* True if the origin is at the host and port of a header Host. A proxy may have
 * added a default port. With https, that may be 80, because an earlier proxy
 * can end TLS. */
bool origin_is_at(const char *origin, const char *host);

#endif
