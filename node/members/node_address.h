/* node_address.h - where to find the other nodes.
 *
 * Owner of `struct addresses`. */
#ifndef NODE_MEMBERS_NODE_ADDRESS_H
#define NODE_MEMBERS_NODE_ADDRESS_H

#include "node/log/node_wire.h"
#include "node/node.h"
#include "proto/codec.h"

/* Where to find a node: see node_address.c. */
struct node_contact {
    char other[NODE_ADDRESS_BYTES]; /* a second address; "": none */
    bool elsewhere;                 /* the second address is being dialled */
    bool unlogged; /* found at an address that isn't in the log */
    /* since when it can't be reached at the current address */
    uint64_t since_ms;
    uint64_t met_ms; /* when it last sent its address; 0: never */
};

struct addresses {
    struct node_member members[2 * RAFT_NODES_MAX];
    struct node_contact contacts[2 * RAFT_NODES_MAX]; /* one for each member */
    uint32_t n;
    uint64_t said_ms; /* when we last sent our address */
    /* the leader that received the addresses at which we found others */
    raft_id told;
};

/* Starts with the members in our settings. */
void node_addresses_init(struct node *n);
uint32_t node_members_n(const struct node *n);
const struct node_member *node_member_at(const struct node *n, uint32_t i);
/* All addresses, for a configuration that follows `previous`. */
struct wire_members node_wire_members(const struct node *n,
                                      raft_index previous);
/* Addresses that it sent before it was a member no longer count. */
void node_member_joined(struct node *n, const struct node_member *m);
/* NULL: unknown */
const struct node_member *node_member_find(const struct node *n, raft_id id);
/* Returns the address that is dialled now. */
const char *node_member_dialled(const struct node *n,
                                const struct node_member *m);
/* Stores a member's addresses. False: no space, or invalid. */
bool node_member_learn(struct node *n, const Pb__Member *member);
/* Learns addresses of unknown nodes from a configuration. */
void node_members_learn(struct node *n, const Pb__ConfigData *config);
/* Applies our settings' addresses, after those on disk. */
void node_members_told(struct node *n);
/* A node sent its address. If it joined while we were away, we need that to
 * answer it. */
void node_member_met(struct node *n, raft_id node, const Pb__Member *sender);
/* True if it did recently. */
bool node_met_lately(const struct node *n, const struct node_member *m);
/* Tries the other address of members that can't be reached. */
void node_members_seek(struct node *n);
/* Sends our address to nodes that wouldn't learn it otherwise. */
void node_place_say(struct node *n);
/* A node sent its own address, or one at which it found another member. */
void node_place_heard(struct node *n, raft_id from, const Pb__Member *member);
/* Addresses of members that the log lacks: the leader adds them. */
bool node_places_unlogged(const struct node *n);
void node_places_logged(struct node *n);
void node_places_tell(struct node *n);

#endif
