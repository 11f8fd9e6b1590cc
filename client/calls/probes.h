/* probes.h - finds out which nodes keep up with the cluster.
 *
 *    client --probe--> node --passes it on--> Raft leader
 *    client <--answer-- node, once it has applied <--its revision--'
 *
 * A node that merely answers proves nothing: its disk may hang, or its link to
 * the Raft leader may crawl. But a follower holds a passed-on answer until it
 * has applied that answer's revision, and sends it behind its events. So an
 * answered probe proves that the node had all that was committed when the probe
 * left (docs/internals/design/consensus.md). The answer names the watches that
 * still lack events because they wait for the node's disk.
 *
 * Probes also find a way around a node that keeps sending, but gets requests
 * late or never. Its link isn't silent, so nothing else would close it. If no
 * other node helps, the client reconnects: after an outage, TCP may wait as
 * long as the outage lasted before it retransmits.
 *
 * Owner of `struct probes` in each link. Only the loop thread calls it. */
#ifndef CLIENT_CALLS_PROBES_H
#define CLIENT_CALLS_PROBES_H

#include "client/baton.h"
#include "client/logic/logic_route.h"
#include "proto/codec.h"

/* A watch's node is probed when its proof is this old. */
#define PROBE_OWN_MS 2000
/* If the proof gets this old, all nodes are probed. */
#define PROBE_ALL_MS 3000
/* A node gets no more than one probe in this time. */
#define PROBE_RETRY_MS 500

struct probes {
    uint64_t sent_ms;   /* of the last one, or of the last attempt to connect */
    uint64_t proven_ms; /* when the newest answered one left; 0: none */
    bool refused;       /* the last answer proved nothing */
    uint64_t prompt_ms; /* like proven_ms, but with a prompt answer */
    /* A request timed out, and no probe has had a prompt answer since. */
    bool overdue;
    uint64_t overdue_ms; /* when the first probe left after that; 0: none yet */
    /* When the first probe to the overdue node left since its last answer to
     * any call or probe; 0: none has. */
    uint64_t unheard_ms;
    uint64_t reconnected_ms; /* when that last closed the link */
    uint32_t reconnects_n;   /* in short succession */
};

/* Probes each of the nodes that is due, and connects to it if needed. */
void probes_send(struct baton *b, route_set nodes, uint64_t now_ms);
/* Returns when probes_send() has work for these nodes. */
uint64_t probes_next_ms(const struct baton *b, route_set nodes);
/* Returns false if the message doesn't answer a probe. */
bool probes_take(struct baton *b, uint32_t from, const Pb__ClientMessage *m);
/* A request to `at` got no answer in time. */
void probes_overdue(struct baton *b, uint32_t at);
/* `at` has answered a call or a new connection, so it hears the client. */
void probes_reached(struct baton *b, uint32_t at);
/* `at` said that it is behind, which voids its last proof. */
void probes_behind(struct baton *b, uint32_t at);
/* Like links_leader(). But if that node is overdue, returns one that has passed
 * a probe on promptly. If all nodes are slow, the choice doesn't change. Closes
 * the link, and returns ROUTE_NONE, if the only choice has stopped answering.
 */
uint32_t probes_leader(struct baton *b, uint64_t now_ms);
/* Returns the connected nodes with a proof after `since_ms`, except those whose
 * proof is more than PROBE_OWN_MS older than another's. */
route_set probes_current(const struct baton *b, uint64_t since_ms);

#endif
