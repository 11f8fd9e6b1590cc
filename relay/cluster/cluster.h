/* cluster.h - connects the hub to libbaton, and to other relays by the
 * backplane. It also finds the other relays (discovery.h).
 *
 *   hub_next_call() --> baton_session_open(), baton_yield() ...
 *   hub_event()     <-- baton_poll()
 *   hub_next_mail() --> backplane_send()
 *   hub_mail()      <-- backplane_next()
 *
 * One libbaton client with one lease serves all tabs, and watches their groups.
 * No function blocks. */
#ifndef RELAY_CLUSTER_CLUSTER_H
#define RELAY_CLUSTER_CLUSTER_H

#include "proto/text/exposition.h"
#include "relay/backplane/backplane.h"
#include "relay/cluster/revocations.h"
#include "relay/hub/hub_uplink.h"

/* the relay's own tags start here; the hub's are below */
#define CLUSTER_TAG_OWN (1ull << 63)

struct cluster;

struct cluster_options {
    struct baton *baton;
    struct hub *hub;
    struct backplane *backplane; /* NULL: no other relays */
    /* gets its answers from `baton`; NULL: none */
    struct revocations *revocations;
    const char *mesh; /* relays with the same name here find each other */
};

/* All options must outlive it. NULL: out of memory. */
struct cluster *cluster_open(const struct cluster_options *options);
void cluster_close(struct cluster *c);

/* How long each kind of work may take in one turn of the loop; the rest waits
 * for the next turn. */
struct slice {
    uint64_t now_ms;
    uint64_t us;
};

/* Ticks cost most later, in the kernel. So they are counted against the slice
 * at this price, and not timed. */
#define SLICE_TICK_US 500
#define SLICE_LATE_MS 50

/* Returns the slice for work that was due at due_ms. Rights to lead depend on
 * timers and events, so these get one more slice for each SLICE_LATE_MS. */
static inline struct slice slice_for(struct slice s, uint64_t due_ms)
{
    s.us *= 1 + (s.now_ms - min_u64(due_ms, s.now_ms)) / SLICE_LATE_MS;
    return s;
}

/* Passes events and mail to the hub: from each source one, and more until its
 * slice ends. A source with more keeps its descriptor readable. Then gives the
 * hub its right to lead, and calls cluster_give(). */
void cluster_take(struct cluster *c, struct slice slice);
/* Sends the hub's calls and mail. */
void cluster_give(struct cluster *c, uint64_t now_ms);

/* Tells the other relays that this one stops. */
void cluster_stop(struct cluster *c);
/* True if clients have no other relay to go to: there's none, or all stop.
 * False while that's unknown. */
bool cluster_is_last(const struct cluster *c);

/* True if the cluster has answered and has the policy that reservations
 * need. */
bool cluster_ready(const struct cluster *c);
/* Returns the relay's lease; 0: none. */
uint64_t cluster_lease(const struct cluster *c);
/* How long the hub's commands waited for their answers. */
const struct durations *cluster_command_times(const struct cluster *c);

#endif
