/* links.h - the connections to nodes, one for each endpoint. Only the loop
 * thread calls these functions.
 *
 * Timeouts are short, so that a client leaves a dead node quickly. A slow link
 * would never meet them, so they adapt as TCP's do (RFC 6298): a dial that has
 * timed out gets more time when it is repeated, and a request gets at least
 * twice the measured round trip. The lease's TTL limits both. No request waits
 * for such a repeated dial while another endpoint may serve it. */
#ifndef CLIENT_CALLS_LINKS_H
#define CLIENT_CALLS_LINKS_H

#include "client/baton.h"
#include "client/calls/probes.h"
#include "proto/codec.h"
#include "transport/dial.h"

#define LINKS_DIAL_MS 1000

struct client_link {
    struct link *link;
    uint64_t dialed_ms;
    uint64_t heard_ms;   /* links_heard_ms() */
    uint64_t received_n; /* bytes received by then */
    uint64_t pinged_ms;  /* > heard_ms: a ping is outstanding */
    struct probes probes;
    uint64_t round_trip_ms; /* an estimate, while the link is up */
    bool timed_out;         /* the last connection or dial ended in silence */
    bool up;
    /* Connected, but not `up` (CLUSTER_OUTSIDER). The link carries only calls
     * for this very node, such as `baton status`, and closes after them. */
    bool outsider;
    struct bootstrap bootstrap; /* from the node's last Hello */
    char why[192];              /* it was closed last */
};

/* The node for a request that only the leader can answer, or ROUTE_NONE. If
 * that isn't the leader, the client also tries to reconnect to the leader. */
uint32_t links_leader(struct baton *b, uint64_t now_ms);
/* Returns true if a link to `at` is up; otherwise begins to connect. */
bool links_ready(struct baton *b, uint32_t at, uint64_t now_ms);
bool links_any_up(const struct baton *b);
/* Sends one of the client's own requests to an endpoint that is up; `op` has
 * everything but version and id. */
bool links_request(struct baton *b, uint32_t at, Pb__ClientRequest *op,
                   uint64_t id);
/* `at` didn't answer a request of `sent_ms` in time: the next request goes to
 * another node. A link on which nothing at all arrives is closed. */
void links_unanswered(struct baton *b, uint32_t at, uint64_t sent_ms,
                      uint64_t now_ms);
void links_heard(struct client_link *l, uint64_t now_ms);
/* When a byte last arrived from `at`: a long answer on a slow link counts all
 * the while. */
uint64_t links_heard_ms(struct baton *b, uint32_t at, uint64_t now_ms);
/* How long a node may take to answer while the lease runs out: the lease's TTL
 * / parts, at most most_ms. */
uint64_t links_patience_ms(const struct baton *b, uint32_t parts,
                           uint64_t most_ms);
/* The link to `at` is up. Its dial is the first sample of the round trip. */
void links_connected(struct baton *b, uint32_t at, uint64_t now_ms);
/* Adds a sample of the round trip. */
void links_measured(struct client_link *l, uint64_t took_ms);
/* The same for an answer that may have waited for a disk or a queue, and so can
 * only lower the estimate. */
void links_answered_within(struct client_link *l, uint64_t took_ms);
/* Returns `usual_ms`, or longer if the link to `at` is too slow for that. */
uint64_t links_timeout_ms(const struct baton *b, uint32_t at,
                          uint64_t usual_ms);
/* `at` went silent: closes the link and retries later. */
void links_suspect(struct baton *b, uint32_t at, uint64_t now_ms);
/* Closes the link, and marks it in links_lost. */
void links_drop(struct baton *b, uint32_t at, const char *why, uint64_t now_ms);

#endif
