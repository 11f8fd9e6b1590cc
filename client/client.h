/* client.h - the internals of libbaton: the types and functions that its files
 * share.
 *
 *    application's threads --calls--> [ lock ] <--step-- loop thread --> nodes
 *    baton_poll() <--events--            |
 *                                  struct baton
 *
 * One mutex guards all of struct baton. The loop thread holds it while it works
 * and never while it waits; only the loop thread calls the link functions.
 * on_lost may block, so it runs on a thread of its own, without the mutex.
 * The files of client/logic/ decide, these do the I/O.
 *
 *    api/        the functions of baton.h, on the program's threads
 *    calls/      sends and retries requests; connections and the token
 *    sessions/   the lease, its sessions and their roles
 *    watches/    streams of events from nodes
 *    names/      canonical names, and the cluster that has a namespace
 *    loop.c      one turn of the loop thread: hands each input to its owner
 *    events.c    the queue that baton_poll() reads
 *
 * The files never call each other in a circle (tests/directions.py). News for a
 * caller is a return value, or a flag that the loop finds in the
 * same turn: calls.finished, links_lost, own.wants_state and lease_wanted. The
 * only function pointer is the program's on_lost. The simulator replaces
 * system.c and threads.c. */
#ifndef CLIENT_CLIENT_H
#define CLIENT_CLIENT_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "client/baton.h"
#include "client/calls/calls.h"
#include "client/calls/links.h"
#include "client/calls/locate.h"
#include "client/calls/token.h"
#include "client/events.h"
#include "client/logic/logic_call.h"
#include "client/logic/logic_lease.h"
#include "client/logic/logic_route.h"
#include "client/sessions/losses.h"
#include "client/sessions/own_sessions.h"
#include "host/forks.h"
#include "proto/codec.h"

struct cluster_map;
struct link_loop;
struct member_cache;
struct watcher;

struct baton {
    pthread_mutex_t lock;
    pthread_cond_t answered; /* a blocking call is done */
    pthread_cond_t arrived;  /* an event has arrived */
    pthread_cond_t fetched;  /* fewer than EVENTS_AHEAD wait again */
    pthread_t thread;
    pthread_t losses_thread; /* if on_lost is set */
    int alarm_fd;            /* threads.c: fires at lease_next_ms() */
    uint64_t alarm_ms;       /* what it's set to */
    uint32_t forks_depth;    /* of the process that opened it; constant */
    bool stopping;
    struct link_loop *loop;
    struct baton_options options;
    char label[NAME_BYTES_MAX + 1];
    struct cluster_token token;
    uint8_t nonce[16];
    uint64_t random_state;
    uint64_t writer;           /* random and constant; see order.h */
    uint64_t written_revision; /* the newest in an answer to a command */
    /* Both are constant, so they need no lock. NULL: there's one cluster. */
    struct cluster_map *map;
    uint32_t mapped; /* this client's cluster in `map` */
    struct locate locate;
    struct route route;
    struct member_cache *members;
    struct client_link links[ROUTE_ENDPOINTS_MAX];
    route_set links_lost; /* closed, but calls and watches don't know yet */
    uint64_t cluster;     /* the cluster of the nodes; 0: no link was up yet */
    struct bootstrap bootstrap; /* of that cluster */
    uint32_t recreations;       /* see client_recreations() */
    struct calls calls;
    struct client_window window;
    struct client_lease lease;
    bool lease_wanted;  /* a call waits for a lease */
    bool lease_asked;   /* OpenLease is outstanding */
    char last_why[192]; /* why a link last failed */
    bool leads;         /* lease_leads() as last reported to the sessions */
    bool ending_told;
    /* For the history, when the lease closes. Only the closing thread uses it.
     */
    Pb__EndReason end_reason;
    bool shared;                  /* see client_share() */
    bool repeats_grants;          /* see client_repeat_grants() */
    _Atomic uint64_t deadline_ms; /* lease.deadline_ms, for baton_right_ms() */
    uint64_t renew_ids[LEASE_SENT_MAX];
    /* when to retry a renewal that had no node to go to */
    uint64_t renew_retry_ms;
    bool renew_now; /* the roles' watch was requested: see watches_hear() */
    uint32_t renew_unanswered;
    uint32_t renew_refused; /* in a row */
    uint32_t renew_node;    /* the endpoint that the renewals have moved to */
    uint64_t renew_moved;   /* the number of the last renewal before that */
    /* why access control refuses the renewals; "": it doesn't */
    char renew_forbidden[BATON_MESSAGE_BYTES];
    struct watcher *watchers;
    uint32_t watchers_n;
    struct map streams;      /* the watchers that have a stream, by its id */
    uint64_t next_stream_id; /* for renewals and watches */
    struct own_sessions own;
    struct events events;
    struct losses losses;
    struct arena arena; /* the loop thread's: holds one message */
    uint8_t *arena_memory;
};

/* Renewals and watches have higher ids than all calls. */
#define STREAM_ID_FIRST (1ull << 63)

/* True in a child of fork(). Each function of baton.h asks this before it
 * touches the lock, or a descriptor that the parent still uses. */
static inline bool client_is_inherited(const struct baton *b)
{
    return b->forks_depth != forks_depth();
}
#define CLIENT_INHERITED                                                       \
    "this client was opened before fork(), and belongs to the parent: call "   \
    "baton_open() in this process"

/* Zeroed; never NULL. */
static inline void *client_alloc(size_t n)
{
    void *p = calloc(1, n);
    ASSERT(p != NULL);
    return p;
}

/* splitmix64, which is good enough for jitter. */
static inline uint32_t client_random(struct baton *b)
{
    b->random_state += 0x9E3779B97F4A7C15u;
    uint64_t z = b->random_state;
    z = (z ^ (z >> 30)) * 0xBF58476D1CE4E5B9u;
    z = (z ^ (z >> 27)) * 0x94D049BB133111EBu;
    return (uint32_t)(z >> 32);
}

/* --- api.c ---------------------------------------------------------------- */
/* The options of Baton's own programs. The public structs can't grow, because
 * released programs pass them. */
struct client_options {
    const struct baton_options *options;
    const struct baton_place *place;
    const char *tls_key_file; /* as tls_files.key */
    /* Keeps the members of the cluster of options->endpoints; NULL: none. */
    const char *members_file;
    /* Instead, a client with the same endpoints, whose known members this one
     * shares. Either may be closed first. */
    struct baton *sibling;
};
/* Like baton_open_for(). */
enum baton_status client_open(const struct client_options *o,
                              struct baton **out, char *error,
                              size_t error_bytes);
/* Why a connection to a node last failed; "": none has. Any thread may call
 * it. */
void client_last_why(struct baton *b, char out[192]);
/* Copies the endpoints that the client knows. Any thread may call it. */
void client_route(struct baton *b, struct route *out);
/* members_admit() for any thread. */
bool client_admits(struct baton *b, uint32_t at, const struct link_peer *peer);
/* For a client that carries many tenants, before its first call. A call beyond
 * its namespace's writes a second then ends with LIMIT instead of waiting, so
 * it holds up neither the window nor the caller's other calls. */
void client_share(struct baton *b);
/* For a program that attaches sessions by name, and ignores the events of
 * sessions that it doesn't know yet. After an attach of a session that is on
 * the lease already, the client reports its grants again. Repeated grants have
 * the message GRANT_REPEATED. */
void client_repeat_grants(struct baton *b);
/* The id of the nodes' cluster; 0: none has answered. Any thread may call
 * it. */
uint64_t client_cluster(struct baton *b);
/* Likewise, but it also differs between bootstraps (bootstrap_stream()). */
uint64_t client_stream(struct baton *b);
/* Counts the moves to a cluster that reuses session ids and epochs. A recovery
 * doesn't count. Any thread may call it. */
uint32_t client_recreations(struct baton *b);

/* --- policy.c ------------------------------------------------------------- */
/* The policy, in memory that the caller frees (*out_memory). On an error: NULL,
 * and a sentence in `error` that names the field. */
Pb__Policy *policy_parse(const char *json, void **out_memory, char *error,
                         size_t error_bytes);

#endif
