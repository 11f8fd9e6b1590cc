/* forwarded.h - reads the client's address from a proxy's header.
 *
 *   X-Forwarded-For: anything, 192.0.2.7, 10.0.0.1
 *                    browser   1st proxy  2nd proxy
 *   Forwarded: for=anything, for="[2001:db8::7]:4711";proto=https
 *
 * Each proxy appends the address that it was called from. With n proxies of
 * ours, the n-th address from the right comes from the outermost one.
 * Everything to its left may be forged. */
#ifndef RELAY_EDGE_FORWARDED_H
#define RELAY_EDGE_FORWARDED_H

#include "util/base.h"

/* Returns the client's address as written, without port and brackets: a view of
 * `list`. With fewer than n addresses, it's the first one. n > 0. */
struct bytes forwarded_client(struct bytes list, uint32_t n);

#endif
