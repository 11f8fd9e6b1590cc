/* old_members.h - the members of the cluster that `restore --together`
 * replaces, and the nodes that it must wait for.
 *
 * Settings needn't follow a change of members. So the newest configuration
 * counts, from the snapshot or from any node's old data. Owns no memory.
 *
 * Members of a cluster with another name are ignored, and so are nodes in
 * --without. The restore waits for a member that is in `peers`, and for any
 * node that has already taken part.
 *
 * It also waits for a member that isn't in `peers`, unless the membership has
 * never changed: that node was left out on purpose.
 *
 * It waits for a non-member in `peers` if the membership has never changed or
 * is unknown. Otherwise, that node counts as removed, provided that old data
 * confirms the removal or more nodes are present than absent. Any other node
 * has three seconds to join. */
#ifndef NODE_RECOVERY_OLD_MEMBERS_H
#define NODE_RECOVERY_OLD_MEMBERS_H

#include "node/recovery/replica.h"

/* Zeroed: nothing is known. */
struct old_members {
    /* Index 0: the snapshot is of 0.4.0 or earlier. `voters` then has the nodes
     * that its registry has seen, without addresses. */
    struct raft_config config;
    bool from_data; /* a node's directory has no newer configuration */
    struct node_member addresses[WIRE_MEMBERS_MAX];
    uint32_t addresses_n;
};

struct node_member old_members_address(const Pb__Member *member);
/* `config` is a ConfigData. Returns false, and leaves `out`, if it's invalid.
 */
bool old_members_decode(struct bytes config, raft_index index,
                        struct old_members *out);
/* `loaded` is the registry of the source's file. */
void old_members_of_snapshot(const struct replica_source *source,
                             const struct registry *loaded,
                             struct old_members *out);
/* Returns false if the directory is unreadable, or has never been in a cluster.
 * The caller holds its lock, and has no threads yet. */
MUST_USE bool old_members_of_data(const char *dir,
                                  const struct store_identity *id,
                                  const struct data_keys *keys,
                                  struct old_members *out);
/* Keeps the newer one. Returns true if `m` has changed. */
bool old_members_merge(struct old_members *m, const struct old_members *other);
/* True unless the configuration is the first one, or unknown. */
bool old_members_changed(const struct old_members *m);

struct attendance {
    struct raft_nodes peers; /* in this node's settings */
    struct raft_nodes present;
};

/* True if the restore may not go on while this node is absent. */
bool old_members_need(const struct old_members *m, const struct attendance *a,
                      raft_id absent);

/* Adds an id in its order, unless the set has it. False: the set is full. */
bool old_members_insert(struct raft_nodes *nodes, raft_id id);
/* Reads ids such as "4,5", or none. False: the text is something else. */
MUST_USE bool old_members_read_ids(const char *text, struct raft_nodes *out);

#endif
