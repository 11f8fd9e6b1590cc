/* node_duty.h - what a leader does by itself: it ends leases, proposes commands
 * for deadlines that passed, and records false claims.
 *
 * Owner of `struct duties`. */
#ifndef NODE_LEADER_NODE_DUTY_H
#define NODE_LEADER_NODE_DUTY_H

#include "node/log/node_peer.h"
#include "node/node.h"
#include "proto/codec.h"
#include "session/registry.h"

/* While clients write, a batch of due commands names DUE_SESSIONS_A_MS sessions
 * for each millisecond since the last batch, and at least DUE_SESSIONS_MIN. */
#define DUE_SESSIONS_MIN  128u
#define DUE_SESSIONS_A_MS 32u

struct read;

/* A lease whose end was proposed. */
struct expiring {
    uint64_t lease;
    uint32_t slot;
    uint32_t swept_n; /* sessions that the same entry detaches */
    raft_index index;
};

struct true_claim {
    uint64_t session;
    uint64_t epoch;
    uint64_t lease;
    uint64_t cluster_ms;
    uint64_t now_ms;
};

/* False claims about one scope. */
struct false_claims {
    uint64_t since_ms;
    uint64_t scope; /* its complete hash */
    uint32_t n;
};

struct duties {
    bool leading; /* we acted as leader in the last turn */
    raft_term leading_term;
    raft_index term_index; /* index of its TermStart */
    uint64_t touch_ms;     /* when the next Touched is due */
    uint32_t touch_cursor; /* of a pass over the leases; 0: none runs */
    /* Our last own command; the next ones wait for it. */
    raft_index last_index;
    uint64_t scan_ms;
    Pb__Command due[DUE_MAX];
    struct expiring expiring[1024];
    uint32_t expiring_n;
    bool due_blocked; /* the last try proposed none of the due commands */
    uint64_t due_ms;  /* when the last of them were proposed */
    bool expire_more; /* more leases may be due than fit */
    struct true_claim claims[1024]; /* recent ones, by hash of the session */
    struct false_claims recorded[1024]; /* recent ones, by hash of the scope */
    struct arena arena; /* a command of our own while it is being proposed */
};

/* False: no memory. */
MUST_USE bool node_duties_init(struct node *n);
void node_duties_fini(struct node *n);
/* True if we acted as leader in the last turn. */
bool node_was_leading(const struct node *n);
/* True if we lead and the registry has applied our TermStart. */
bool node_leads(const struct node *n);
void node_role_changed(struct node *n);
void node_duties(struct node *n);
/* Returns the version for new commands: the newest one that all members know,
 * but not below the registry's. Until our log is applied: the registry's. */
uint32_t node_command_version(const struct node *n);
/* False while that version may be about to rise: the term has just begun, or
 * the log lacks a member's newer version. */
bool node_version_is_known(const struct node *n);
/* As Raft leader: true while that version may be lower than one in our log,
 * because entries of former terms aren't applied yet. */
bool node_version_may_fall(const struct node *n);
/* Before a command that takes a detached session's name: ends it. */
void node_clear_name(struct node *n, const Pb__Command *command);
/* Propose to record a node's identity, or to remove it. */
void node_record_peer(struct node *n, raft_id node,
                      const struct peer_self *self);
void node_forget_peer(struct node *n, raft_id node);
/* True if more leases have expired or more commands are due, and the last ones
 * are applied. */
bool node_duties_more(const struct node *n);
void node_duty_applied(struct node *n, raft_index index,
                       const Pb__Command *command);
/* Remembers a true claim and records a false one. */
void node_claimed(struct node *n, enum cause cause, const Pb__Path *path,
                  const struct read *read, const struct scope_view *scope);

#endif
