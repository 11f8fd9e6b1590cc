/* member_cache.h - the newest known members of one cluster, and the file that
 * keeps them for the next start:
 *
 *    endpoints 10.0.0.1:7201
 *    config 17
 *    2 8837265301846651127 10.0.0.2:7201      node, incarnation, address
 *
 * The file counts only for the same configured endpoints, since others may mean
 * another cluster. A missing, damaged or read-only file is no error.
 *
 * Several clients may share a cache, and any thread may use it. */
#ifndef CLIENT_CALLS_MEMBER_CACHE_H
#define CLIENT_CALLS_MEMBER_CACHE_H

#include "client/logic/logic_route.h"
#include "domain/member_list.h"

struct member_cache;

/* Reads the file; NULL or "": there is none. Never returns NULL. */
struct member_cache *member_cache_open(const char *path,
                                       const struct route *configured);
/* Returns `c`, which needs one more member_cache_close(). */
struct member_cache *member_cache_hold(struct member_cache *c);
/* Accepts NULL. */
void member_cache_close(struct member_cache *c);

void member_cache_get(struct member_cache *c, struct member_list *out);
/* Ignores an empty list, and an older one of the same cluster. */
void member_cache_put(struct member_cache *c, const struct member_list *list);

#endif
