/* node_meters.h - the Raft leader counts each namespace's writes, and refuses
 * those beyond its quota before they reach the log. It does the same to a full
 * namespace that keeps asking for more space.
 *
 * A meter has two token buckets, for the writes and the refusals of one second.
 * A new leader begins with full ones. A refusal is BUSY, because the leader
 * can't know whether an earlier attempt of the command has taken effect, or
 * still will. Only the client knows that (docs/internals/design/storage.md).
 * Some commands pass even an empty bucket: see session/exempt.h.
 *
 * Owner of `struct meters`. There are twice as many meters as namespaces, and
 * a new name takes the least recently used one.
 *
 * If a tab's update of its capabilities is refused, the relay retries it after
 * the tab next answers a ping. */
#ifndef NODE_CLIENTS_NODE_METERS_H
#define NODE_CLIENTS_NODE_METERS_H

#include "node/clients/node_answer.h"
#include "util/growing.h"
#include "util/list.h"

struct meters {
    struct meter *all;
    uint32_t max;
    struct map by_name; /* by a hash of the namespace's name */
    struct list by_age; /* the least recently used first */
};

void node_meters_init(struct node *n);
void node_meters_fini(struct node *n);

/* Counts a checked command of a client. False: it is throttled. */
MUST_USE bool node_meters_admit(struct node *n, const Pb__Command *command,
                                struct refusal *out);
/* Counts a command that the log has refused with LIMIT. */
void node_meters_refused(struct node *n, const Pb__Command *command,
                         uint32_t reason);
/* Returns the writes that were admitted in the last whole second. */
uint64_t node_meters_rate(const struct node *n, struct bytes namespace_name);

#endif
