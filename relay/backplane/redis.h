/* redis.h - the backplane through an existing Redis. Each relay subscribes to a
 * sharded channel, PREFIX:LEASE. A link is one connection to Redis.
 *
 *   backplane_send(lease) --> link to the channel's shard --SPUBLISH-->
 *       Redis --> link of the receiving relay, which did SSUBSCRIBE
 *
 * A published message has the sender's lease (8 bytes) and the mail. With Redis
 * Cluster, each needed shard gets a link: Redis names the shard's address
 * (MOVED), and the mail is sent there again. Any program that may publish to
 * the channels is trusted, so restrict that by Redis' ACL.
 *
 * A probe is an empty mail that tests whether another relay is reachable. It
 * takes the same route and needs the same permissions as mail. After a refusal
 * or a broken link, that relay counts as unreachable, and senders get an error
 * until a probe succeeds. Every 5 s, a relay also probes itself to check its
 * subscription, and asks whether its server has become a replica.
 *
 * With a database in the URL, older relays use a legacy prefix (redis_url.h).
 * While the registry lists such a relay, this relay also listens at that
 * prefix, and sends that relay's mail there. If the ACL allows only the legacy
 * prefix, all mail uses it.
 *
 * The functions work as in backplane.h.
 *
 * If a receiving relay loses its subscription, later sends to it fail with
 * UNAVAILABLE on a single Redis server. With Redis Cluster, that relay
 * subscribes again at once. */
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
