/* redis_inner.h - the internals of the Redis backplane: redis.c (the loop),
 * redis_peers.c (channels, mail, probes), redis_link.c (connections),
 * redis_replies.c, redis_nodes.c (the nodes of a Redis Cluster). hiredis only
 * parses replies; the connections are streams of transport/. */
#ifndef RELAY_BACKPLANE_REDIS_INNER_H
#define RELAY_BACKPLANE_REDIS_INNER_H

#include <hiredis/hiredis.h>

#include "host/growing.h"
#include "proto/list.h"
#include "relay/backplane/redis.h"
#include "relay/backplane/redis_url.h"
#include "transport/stream/net.h"
#include "transport/stream/stream.h"

/* Two links subscribe, the third sends to the configured node, and the others
 * send to nodes found in the cluster. */
#define REDIS_LISTENS        0
#define REDIS_LISTENS_FORMER 1 /* runs only if the former prefix is needed */
#define REDIS_FIRST          2
#define REDIS_LINKS_MAX      255
/* Each mail starts with the sender's lease. A mail without a body is a probe,
 * which isn't delivered. */
#define REDIS_HEAD_BYTES 8
/* cluster nodes to try when the configured one is unreachable */
#define REDIS_NODES_MAX 32
/* failure reasons that were already logged as warnings */
#define REDIS_TOLD_MAX 8

/* One connection of a link. */
struct redis_conn {
    struct stream stream;
    struct redis_link *link; /* NULL: closed */
    redisReader *reader;
};

enum redis_kind {
    REDIS_OTHER, /* any reply will do */
    REDIS_HELLO,
    REDIS_AUTH,
    REDIS_SLOTS_ASKED,
    REDIS_PROBE,
    REDIS_MAIL,
};

/* A command that waits for its reply, and perhaps for the connection. */
struct redis_command {
    struct list_node node;
    enum redis_kind kind;
    uint64_t lease; /* of the receiver */
    uint16_t slot;
    uint8_t hops; /* redirections so far */
    size_t n;
    uint8_t bytes[];
};

struct redis_link {
    struct redis *redis; /* NULL: a free place */
    struct redis_conn *conn;
    struct net_dialer *dialer;
    struct list_node in_ready;
    struct list asked; /* Redis replies in this order */
    uint64_t asked_bytes;
    uint64_t redial_ms;
    uint64_t heard_ms;
    uint64_t asked_ms; /* > heard_ms: when the outstanding PING was sent */
    uint32_t failures; /* since it was last up */
    uint8_t hops;      /* redirections since it was last up or failed */
    bool up;           /* it is subscribed, or Redis has taken an SPUBLISH */
    bool failed;       /* since it was last up */
    bool forbidden;    /* since then, the ACL has refused its channel */
    bool has_slots;    /* its node answers CLUSTER SLOTS */
    bool standalone;   /* by its HELLO, its server is no node of a cluster */
    char address[REDIS_ADDRESS_BYTES];
    /* Why AUTH failed. The link fails after the next reply, which may show a
     * better reason, such as a Sentinel. */
    char auth_refusal[200];
};

/* A relay, and whether Redis takes mail for it. */
struct redis_peer {
    uint64_t lease;
    enum {
        REDIS_UNTRIED, /* mail waits behind the first probe */
        REDIS_OPEN,
        REDIS_SHUT, /* mail is refused until a probe succeeds */
        /* It isn't subscribed here, so mail waits for its own reply. It may
         * just have died, which is no fault of this relay. */
        REDIS_UNHEARD,
    } way;
    uint32_t failures;
    uint64_t probe_ms; /* of the next probe, while the way is shut */
    bool former;       /* it listens only at the former prefix */
};

struct redis {
    struct stream_env env;
    struct redis_url url;
    struct tls_side tls; /* without an identity: no TLS */
    char tls_host[REDIS_ADDRESS_BYTES];
    uint64_t queue_bytes;
    /* after half of it without a reply, the link sends a PING */
    uint32_t answer_ms;
    struct redis_link links[REDIS_LINKS_MAX];
    uint8_t routes[REDIS_SLOTS]; /* the link of each slot */
    struct list ready;
    redisReply *reply; /* holds the bytes that were returned last */
    struct redis_peer own;
    struct map peers; /* by lease */
    uint32_t former_n;
    bool probe_all; /* a change may have opened or shut any way */
    struct backplane_change *ways; /* changes; those from ways_at on are new */
    size_t ways_at, ways_n, ways_max;
    char nodes[REDIS_NODES_MAX][REDIS_ADDRESS_BYTES];
    size_t nodes_n;
    uint64_t told[REDIS_TOLD_MAX]; /* hashes of the logged reasons */
    size_t told_n;
    uint64_t probe_ms;       /* when the relay next probes itself */
    uint32_t probes_unheard; /* in a row */
    bool counted;            /* the last own probe found a subscriber */
    bool heard;              /* a message has come since it subscribed */
    uint64_t sweep_ms;
    struct backplane_counts counts;
};

static inline bool redis_link_listens(const struct redis_link *l)
{
    return l < &l->redis->links[REDIS_FIRST];
}

/* --- redis_peers.c -------------------------------------------------------- */
/* The index of the link at which new relays reach this one. */
size_t redis_listener(const struct redis *r);
/* The channel that a listening link subscribes to. */
struct redis_channel redis_channel_of(const struct redis_link *l);
/* Records whether Redis took a mail or probe. True if the way has changed. */
bool redis_way_set(struct redis *r, uint64_t lease, bool open);
/* Records that Redis had no subscriber for a mail or probe. */
void redis_way_unheard(struct redis *r, uint64_t lease);
/* Shuts all ways that lead through the link. */
void redis_ways_shut(const struct redis_link *l);
/* Sends the probes that are due. */
void redis_peers_tick(struct redis *r, uint64_t now_ms);
void redis_peers_fini(struct redis *r);

/* --- redis_nodes.c -------------------------------------------------------- */
/* Takes the reply to CLUSTER SLOTS from that link. */
void redis_nodes_take(const struct redis_link *l, const redisReply *reply);
/* Reads the address in a MOVED error, and remembers the node. */
MUST_USE bool redis_nodes_moved(const struct redis_link *l, const char *says,
                                char out[REDIS_ADDRESS_BYTES]);
/* The address to dial next after so many failures in a row. */
const char *redis_nodes_next(const struct redis *r, uint32_t failures);

/* --- redis_replies.c ------------------------------------------------------ */
/* Returns true if the reply is a mail. The link may be closed afterwards. */
bool redis_take_reply(struct redis_link *l, const redisReply *reply,
                      struct bytes *out);

#endif
