/* cluster.h - does a hub's I/O with the Baton cluster and with other relays. A
 * hub is pure: it only queues its calls and its mail (RelayMail, a message
 * between relays). Each turn of the relay's loop carries them out, and brings
 * back the results:
 *
 *   cluster_take():  baton_poll()     --> hub_event()
 *                    backplane_next() --> hub_mail()
 *                    baton_right_ms() --> hub_right()
 *   cluster_give():  hub_next_call()  --> baton_session_open(), baton_yield()
 *                    hub_next_mail()  --> backplane_send()
 *
 * One client of libbaton, the cluster's C library, serves all tabs, and watches
 * their groups (users and rooms). Its lease, which it keeps renewing, holds the
 * tabs' sessions. The right to lead is the time for which that lease is sure to
 * last; no tab may lead beyond it. No function here blocks.
 *
 * The other modules of this folder:
 *
 *   uplinks.h          a hub, client and backplane for each cluster; the loop
 *                      enters this folder there
 *   mapping.h          follows the map that assigns namespaces to clusters
 *   discovery.h        finds the other relays
 *   revocations.h      keeps a copy of the revocations of tokens
 *   canonical_names.h  gives the names in a hub's input one spelling
 *
 * All of them run on the loop's thread. */
#ifndef RELAY_CLUSTER_CLUSTER_H
#define RELAY_CLUSTER_CLUSTER_H

#include "relay/backplane/backplane.h"
#include "relay/cluster/revocations.h"
#include "relay/hub/hub_uplink.h"
#include "util/text/exposition.h"

/* libbaton returns a call's tag with its answer. The calls of this folder have
 * tags from here on, and the hub's have lower ones. */
#define CLUSTER_TAG_OWN (1ull << 63)

struct cluster;

struct cluster_options {
    struct baton *baton;
    struct hub *hub;
    struct backplane *backplane; /* NULL: no other relays */
    /* Gets the answers to its reads, which also use `baton`. NULL: none. */
    struct revocations *revocations;
    const char *mesh; /* relays with the same name here find each other */
};

/* Everything that the options point to must outlive the result. NULL: out of
 * memory. */
struct cluster *cluster_open(const struct cluster_options *options);
void cluster_close(struct cluster *c);

/* How long each kind of work may take in one turn of the loop; the rest waits
 * for the next turn. */
struct slice {
    uint64_t now_ms;
    uint64_t us;
};

/* Most of the cost of a hub_tick() comes later, when the kernel sends its
 * frames. So a tick isn't timed, but counts this much against the slice. */
#define SLICE_TICK_US 500
#define SLICE_LATE_MS 50

/* Returns the slice for work that was due at due_ms. Rights to lead depend on
 * timers and events, so overdue work gets one more slice for each SLICE_LATE_MS
 * of its delay. */
static inline struct slice slice_for(struct slice s, uint64_t due_ms)
{
    s.us *= 1 + (s.now_ms - min_u64(due_ms, s.now_ms)) / SLICE_LATE_MS;
    return s;
}

/* Passes the cluster's events and other relays' mail to the hub. Each of the
 * two sources gets a slice, and delivers at least one item; if items remain,
 * its descriptor stays readable. Then updates the hub's right to lead, and
 * calls cluster_give(). */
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
