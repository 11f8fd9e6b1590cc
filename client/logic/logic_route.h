/* logic_route.h - which node to ask: the Raft leader if known, else the
 * endpoints in turn. A node that doesn't answer has a backoff.
 *
 * Like all of client/logic/, it has no clock, threads or sockets: time and
 * random numbers are arguments, so the simulator uses the same functions.
 * client/calls/links.c adds the streams. Owns no memory. */
#ifndef CLIENT_LOGIC_LOGIC_ROUTE_H
#define CLIENT_LOGIC_LOGIC_ROUTE_H

#include "util/base.h"

#define ROUTE_ENDPOINTS_MAX  16
#define ROUTE_ADDRESS_BYTES  128
#define ROUTE_BACKOFF_MIN_MS 50
#define ROUTE_BACKOFF_MAX_MS 2000
#define ROUTE_NONE           UINT32_MAX
/* how long a node that is behind isn't used for watches */
#define ROUTE_ALONE_MS 5000
/* how long a node that didn't answer in time is avoided, if there's another */
#define ROUTE_SILENT_MS 1000

struct route_endpoint {
    char address[ROUTE_ADDRESS_BYTES]; /* HOST:PORT */
    uint32_t node;                     /* 0: unknown */
    uint32_t failures;                 /* consecutive ones */
    uint64_t not_before_ms;            /* end of its backoff */
    bool up;                           /* a stream to it is open */
    /* avoid it until then, because it didn't answer in time */
    uint64_t silent_until_ms;
    /* no watches until then, because it is behind */
    uint64_t alone_until_ms;
    /* A learned address, which may be unreachable from here. It is chosen only
     * while it is up, so that no request waits for its dial. */
    bool learned;
    /* A dial is under way, and the previous one timed out. The node may well be
     * dead, so requests try the other endpoints meanwhile. */
    bool dials_slowly;
};

/* If the leader is unreachable, any other node can pass requests on to it.
 *
 * Invariant: leader == ROUTE_NONE or < endpoints_n; turn < endpoints_n. */
struct route {
    struct route_endpoint endpoints[ROUTE_ENDPOINTS_MAX];
    uint32_t endpoints_n;
    uint32_t configured_n; /* the first ones, from route_init() */
    /* An endpoint has failed, or knew no leader. client/calls/members.h clears
     * it. */
    bool wants_others;
    uint32_t leader; /* index; ROUTE_NONE if unknown */
    uint32_t turn;   /* next endpoint to ask while the leader is unknown */
};

/* Reads `list`, HOST:PORT,HOST:PORT,..., with common variants
 * (util/text/value.h); duplicates count once. Returns 0. On failure, returns
 * the number of the wrong entry from 1 (an empty list has an empty first one)
 * and leaves *r unchanged; `error` has a sentence, in which `name` is the
 * list's source. */
uint32_t route_init(struct route *r, const char *list, const char *name,
                    char *error, size_t error_bytes);
/* Returns what is wrong with a HOST:PORT, or NULL; static. */
const char *route_fault(const char *text, size_t n);
/* Returns the index of an address and adds it if it's new. ROUTE_NONE:
 * malformed, or no space. It no longer counts as `learned`. */
uint32_t route_add(struct route *r, const char *address);
/* The same for a member's address, which is `learned` if it's new. If the list
 * is full, it replaces an endpoint that isn't configured, the leader, or a bit
 * of `keep`. */
uint32_t route_learn(struct route *r, const char *address, uint32_t keep);
/* Returns the endpoint for requests that only the leader answers; ROUTE_NONE:
 * all are backing off. */
uint32_t route_leader(const struct route *r, uint64_t now_ms);
/* True if `at` should pass requests on, because another node leads as far as we
 * know. */
bool route_passes_on(const struct route *r, uint32_t at);
/* A set of endpoints: bit 1 << index. */
typedef uint32_t route_set;
#define ROUTE_ALL UINT32_MAX
/* The node for a request that any node can answer. Prefers nodes that hear the
 * leader and aren't in `without`, then open streams, then the leader. */
uint32_t route_any(const struct route *r, route_set without, uint64_t now_ms);
/* True if a node outside `without` may be reachable and hear the leader. An old
 * failure says nothing about now. */
bool route_has_other(const struct route *r, route_set without, uint64_t now_ms);
/* `at` is behind the cluster, or didn't answer a read of its own data. */
void route_alone(struct route *r, uint32_t at, uint64_t now_ms);
/* `from` named the leader. A new address is added if there's room; an unusable
 * one is ignored. */
void route_hint(struct route *r, uint32_t from, uint32_t node,
                const char *address);
/* `from` doesn't know the leader, so the next endpoint is asked. */
void route_no_leader(struct route *r, uint32_t from);
/* `from` answered as the leader. */
void route_is_leader(struct route *r, uint32_t from);
/* `from` passed a request on to the leader `node`, and returned its answer. */
void route_passed_on(struct route *r, uint32_t from, uint32_t node,
                     const char *address);
/* route_silent: `at` didn't answer a request in time. route_heard: something
 * came from it. */
void route_silent(struct route *r, uint32_t at, uint64_t now_ms);
void route_heard(struct route *r, uint32_t at);
/* Sets `dials_slowly` until route_up() or route_down(). */
void route_dials_slowly(struct route *r, uint32_t at);
void route_up(struct route *r, uint32_t at, uint32_t node);
/* A stream broke, didn't open or went silent. `random` is for jitter. */
void route_down(struct route *r, uint32_t at, uint64_t now_ms, uint32_t random);
/* Returns the end of the next backoff; UINT64_MAX: none. */
uint64_t route_wake_ms(const struct route *r, uint64_t now_ms);

#endif
