/* redis_inner.h - the state that the files of the Redis backplane share.
 * redis.h tells the story.
 *
 *   redis.c          opening, closing and the loop
 *   redis_peers.c    publishes mail and probes; knows who is reachable
 *   redis_link.c     one connection, with its commands and redials
 *   redis_replies.c  acts on the replies of Redis
 *   redis_nodes.c    remembers the nodes of a Redis Cluster
 *   redis_url.c      parses the URL, and names the channels
 *
 * hiredis only parses replies; the connections are streams of transport/. */
#ifndef RELAY_BACKPLANE_REDIS_INNER_H
#define RELAY_BACKPLANE_REDIS_INNER_H

#include <hiredis/hiredis.h>

#include "relay/backplane/redis.h"
#include "relay/backplane/redis_url.h"
#include "transport/stream/net.h"
#include "transport/stream/stream.h"
#include "util/growing.h"
#include "util/list.h"

/* Indexes into redis.links. The first two links subscribe, the third publishes
 * at the configured node, and the others publish at nodes that a Redis Cluster
 * has named. */
#define REDIS_LISTENS        0
#define REDIS_LISTENS_LEGACY 1 /* runs only if that prefix is needed */
#define REDIS_FIRST_SENDER   2
#define REDIS_LINKS_MAX      255
/* Each mail starts with the sender's lease. A mail without a body is a probe,
 * which isn't delivered. */
#define REDIS_HEAD_BYTES 8
/* cluster nodes to try when the configured one is unreachable */
#define REDIS_NODES_MAX 32
/* failure reasons that were already logged as warnings */
#define REDIS_LOGGED_MAX 8

/* One TCP connection of a link. It outlives its closing, until NNG has ended
 * its operations. */
struct redis_conn {
    struct stream stream;
    struct redis_link *link; /* NULL: closed */
    redisReader *reader;
};

/* The purpose of a command, which decides how its reply is handled. */
enum redis_kind {
    REDIS_IGNORE_REPLY, /* a PING, or mail that another link has taken over */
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

/* A connection to Redis that is redialled after failures (redis_link.h). */
struct redis_link {
    struct redis *redis; /* NULL: this entry is unused */
    struct redis_conn *conn;
    struct net_dialer *dialer;
    struct list_node in_ready;
    /* The commands that await a reply, in the order in which Redis replies. */
    struct list pending;
    uint64_t pending_bytes;
    uint64_t redial_ms;
    /* When bytes last arrived, and when the last PING was sent. That PING is
     * unanswered while ping_ms > heard_ms. */
    uint64_t heard_ms;
    uint64_t ping_ms;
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

/* A relay, and whether mail reaches it through Redis. */
struct redis_peer {
    uint64_t lease;
    enum {
        REDIS_UNTRIED, /* mail waits behind the first probe */
        REDIS_REACHABLE,
        REDIS_UNREACHABLE, /* mail is refused until a probe succeeds */
        /* Redis reported no subscriber, so each mail's outcome waits for Redis'
         * reply. That relay may just have died, so this state doesn't make our
         * relay unready. */
        REDIS_UNHEARD,
    } state;
    uint32_t failures; /* probes since the state changed, for the backoff */
    uint64_t probe_ms; /* of the next probe, while unreachable or unheard */
    bool legacy;       /* it listens only at the legacy prefix */
};

struct redis {
    struct stream_env env;
    struct redis_url url;
    struct tls_side tls; /* without an identity: no TLS */
    char tls_host[REDIS_ADDRESS_BYTES];
    uint64_t queue_bytes;
    /* A link sends a PING after half of this time without input, and fails
     * after the other half. */
    uint32_t answer_ms;
    struct redis_link links[REDIS_LINKS_MAX];
    uint8_t routes[REDIS_SLOTS]; /* the link's index for each hash slot */
    struct list ready;           /* links that may have input */
    redisReply *reply;           /* holds the bytes that were returned last */
    struct redis_peer own; /* this relay, as the target of its own probes */
    struct map peers;      /* by lease */
    uint32_t legacy_n;     /* peers that use the legacy prefix */
    /* A link has changed, which may affect any peer. All are probed at once. */
    bool probe_all_due;
    /* The queue of redis_next_change(), which continues at changes_at. */
    struct backplane_change *changes;
    size_t changes_at, changes_n, changes_max;
    char nodes[REDIS_NODES_MAX][REDIS_ADDRESS_BYTES];
    size_t nodes_n;
    uint64_t logged[REDIS_LOGGED_MAX]; /* hashes of the logged reasons */
    size_t logged_n;
    uint64_t probe_ms;       /* when the relay next probes itself */
    uint32_t probes_unheard; /* own probes in a row that didn't come back */
    /* Redis counted a subscriber for the last own probe, so its counts can be
     * trusted. */
    bool counted;
    bool heard; /* a message has come since the last subscription */
    uint64_t sweep_ms;
    struct backplane_counts counts;
};

static inline bool redis_link_listens(const struct redis_link *l)
{
    return l < &l->redis->links[REDIS_FIRST_SENDER];
}

/* --- redis_peers.c -------------------------------------------------------- */
/* Returns the index of the link on which this relay normally receives: the
 * legacy one only if the ACL forbids the other. */
size_t redis_listener(const struct redis *r);
/* The channel that a listening link subscribes to. */
struct redis_channel redis_channel_of(const struct redis_link *l);
/* Records whether Redis accepted a mail or probe for that relay. Returns true
 * if the relay's state has changed. */
bool redis_peer_set_reachable(struct redis *r, uint64_t lease, bool reachable);
/* Records that Redis had no subscriber for a mail or probe. */
void redis_peer_set_unheard(struct redis *r, uint64_t lease);
/* Marks all relays whose mail uses this link as unreachable. */
void redis_peers_link_failed(const struct redis_link *l);
/* Sends the probes that are due. */
void redis_peers_tick(struct redis *r, uint64_t now_ms);
void redis_peers_fini(struct redis *r);

/* --- redis_nodes.c -------------------------------------------------------- */
/* Takes the reply to CLUSTER SLOTS from that link. */
void redis_nodes_take(const struct redis_link *l, const redisReply *reply);
/* Reads the address in a MOVED error, and remembers the node. */
MUST_USE bool redis_nodes_moved(const struct redis_link *l, const char *text,
                                char out[REDIS_ADDRESS_BYTES]);
/* The address to dial next after so many failures in a row. */
const char *redis_nodes_next(const struct redis *r, uint32_t failures);

/* --- redis_replies.c ------------------------------------------------------ */
/* Returns true if the reply is a mail. The link may be closed afterwards. */
bool redis_take_reply(struct redis_link *l, const redisReply *reply,
                      struct bytes *out);

#endif
