/* redis.h - the backplane through an existing Redis: each relay's lease has a
 * sharded channel, PREFIX:LEASE.
 *
 *   backplane_send(lease) --> link to the channel's shard --SPUBLISH-->
 *       Redis --> link of the receiving relay, which did SSUBSCRIBE
 *
 * A mail is the sender's lease (8 bytes) and the content. With Redis Cluster,
 * each needed shard gets a link; Redis names the shard's address (MOVED). Links
 * reconnect by themselves; mail for a broken link is dropped. Any program that
 * may publish to the channels is trusted, so restrict that by Redis' ACL. The
 * relay checks the connection every 5 s. The functions work as in
 * backplane.h. */
#ifndef RELAY_BACKPLANE_REDIS_H
#define RELAY_BACKPLANE_REDIS_H

#include "relay/backplane/backplane.h"

struct redis;

MUST_USE struct redis *redis_open(const struct backplane_options *options,
                                  char *error, size_t error_bytes);
void redis_close(struct redis *r);

void redis_name(struct redis *r, uint64_t lease);
void redis_peer(struct redis *r, uint64_t lease, bool known);
bool redis_send(struct redis *r, uint64_t lease, struct bytes mail);

int redis_fd(const struct redis *r);
bool redis_next(struct redis *r, uint64_t now_ms, uint64_t *out_from,
                struct bytes *out);
void redis_flush(struct redis *r);
struct backplane_counts redis_count(const struct redis *r);

#endif
