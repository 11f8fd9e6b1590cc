/* redis_url.h - the address of Redis, and the names of the relays' channels.
 *
 *   path       channel of lease 7    legacy channel
 *   none       baton:7
 *   /west      west:7
 *   /0         baton:7               0:7
 *   /3         baton:3:7             3:7
 *
 * Redis' channels ignore the database, so its number goes into the prefix to
 * keep installations apart. Older relays take a number for the prefix itself;
 * redis.h says when relays use that legacy prefix. */
#ifndef RELAY_BACKPLANE_REDIS_URL_H
#define RELAY_BACKPLANE_REDIS_URL_H

#include "proto/protocol.h"
#include "util/base.h"

#define REDIS_SLOTS         16384u
#define REDIS_ADDRESS_BYTES (NAME_BYTES_MAX + 1)

struct redis_url {
    bool tls;
    char user[129]; /* empty: none */
    char password[257];
    char address[REDIS_ADDRESS_BYTES];
    char prefix[65];
    char legacy[65]; /* empty: the path isn't a database */
};

/* redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE or /PREFIX]; rediss:// with
 * TLS; likewise valkey:// and valkeys://. False, with a sentence in error that
 * doesn't contain the password. */
MUST_USE bool redis_url_parse(const char *url, struct redis_url *out,
                              char *error, size_t error_bytes);
/* Returns the text behind one of these schemes; NULL: it has none of them. */
const char *redis_url_scheme(const char *url, bool *out_tls);

/* Why relays refuse Sentinel's URLs and servers. */
#define REDIS_NO_SENTINEL                                                      \
    "Redis Sentinel isn't supported: name the primary, by a host name that "   \
    "follows its failovers, or a node of a Redis Cluster"

struct redis_channel {
    char name[96];
};
struct redis_channel redis_channel(const char *prefix, uint64_t lease);
/* The hash slot of a channel: CRC16 as in Redis Cluster. */
uint16_t redis_slot(const char *channel);

#endif
