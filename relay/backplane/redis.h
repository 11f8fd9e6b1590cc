/* redis.h - the backplane through an existing Redis: each relay's lease has a
 * sharded channel, PREFIX:LEASE.
 *
 *   backplane_send(lease) --> link to the channel's shard --SPUBLISH-->
 *       Redis --> link of the receiving relay, which did SSUBSCRIBE
 *
 * A mail is the sender's lease (8 bytes) and the content. With Redis Cluster,
 * each needed shard gets a link; Redis names the shard's address (MOVED), and
 * the mail follows. Any program that may publish to the channels is trusted, so
 * restrict that by Redis' ACL.
 *
 * Only a probe, an empty mail, opens the way to a relay. It takes the same
 * route and needs the same rights as mail. A refusal or a broken link shuts the
 * way, and senders get an error until a probe succeeds again. A relay also
 * probes itself every 5 s, to check its subscription, and asks whether its
 * server has become a replica.
 *
 * With a database in the URL, older relays use a former prefix (redis_url.h).
 * While the registry lists one, this relay also listens there, and reaches it
 * there. If the ACL allows only the former prefix, all mail uses that.
 *
 * The functions work as in backplane.h. */
#ifndef RELAY_BACKPLANE_REDIS_H
#define RELAY_BACKPLANE_REDIS_H

#include "relay/backplane/backplane.h"

struct redis;

MUST_USE struct redis *redis_open(const struct backplane_options *options,
                                  char *error, size_t error_bytes);
bool redis_check(const struct backplane_options *options, char *error,
                 size_t error_bytes);
void redis_close(struct redis *r);

void redis_set_lease(struct redis *r, uint64_t lease);
void redis_peer(struct redis *r, uint64_t lease, const char *address);
enum backplane_result redis_send(struct redis *r, uint64_t lease,
                                 struct bytes mail);
bool redis_next_change(struct redis *r, struct backplane_change *out);

int redis_fd(const struct redis *r);
bool redis_next(struct redis *r, uint64_t now_ms, uint64_t *out_from,
                struct bytes *out);
void redis_flush(struct redis *r);
struct backplane_counts redis_count(const struct redis *r);

#endif
