/* node_access.h - knows who is behind each connection, and lets only allowed
 * requests through (docs/operate/security.md).
 *
 *    certificate, Authenticate --> caller --rules--> identity
 *    request --> node_access_admits() --> its handler, or a refusal
 *    the rules change --> callers are identified, and watches judged, again
 *
 * A node judges by the rules that it has applied, so a lagging one shows only
 * what the caller was allowed to see at that revision. Its refusal may be out
 * of date, though: it names the leader, whom the client then asks. A request
 * that is passed on takes its credential along, and the leader judges it.
 *
 * With a first admin in its options, a node is closed until its registry has
 * rules: it answers only GetStatus. As Raft leader, it then proposes the first
 * rules. They take effect only in a cluster that never had any.
 *
 * Owner of `struct gate`. A connection with a token or a certificate has a
 * caller on the heap; its requests allocate nothing. */
#ifndef NODE_CLIENTS_NODE_ACCESS_H
#define NODE_CLIENTS_NODE_ACCESS_H

#include "node/node.h"
#include "proto/codec.h"
#include "session/access/judge.h"
#include "util/growing.h"

#define REFUSAL_BYTES 480u

/* The caller and its rules, for a request that is answered later. */
struct viewer {
    uint32_t generation;
    uint32_t identity;
};

struct caller {
    struct credential credential;
    struct viewer viewer; /* the last result of identifying it */
    /* The namespace of its last admitted look-up since then; 0 bytes: none. */
    uint8_t readable[NAME_BYTES_MAX];
    size_t readable_n;
};

struct gate {
    struct map callers; /* by connection */
    struct caller hop;  /* of the passed-on request being handled */
    struct caller nobody;
    struct caller *now;  /* of the request being handled */
    uint64_t rules;      /* access_rules() when `generation` last rose */
    uint32_t generation; /* rises whenever identities may have moved */
    uint64_t lists_ms;   /* identities aren't listed again before this time */
    uint64_t logged_ms;  /* when a refusal was last logged */
    /* the last entry that the admin socket proposed, and its term */
    struct raft_pos recovery;
    struct raft_pos founding; /* the same for the first rules */
    struct lease_memos memos;
    /* When the current series of changes first overtook a request; 0: none. */
    uint64_t overtaking_ms;
    uint64_t pause_until_ms; /* no change is proposed before this time */
};

void node_access_fini(struct node *n);

/* --- connections ---------------------------------------------------------- */
/* `certificate`: its name; empty: none. */
void node_access_opened(struct node *n, uint64_t conn,
                        struct bytes certificate);
void node_access_closed(struct node *n, uint64_t conn);
/* True if the token is another one of the connection's identity. */
bool node_access_keeps_identity(struct node *n, uint64_t conn,
                                struct bytes token);
void node_access_authenticate(struct node *n, uint64_t conn,
                              struct bytes token);
/* OK: the connection has a relay's rights. NOT_ALLOWED, with a sentence: it
 * lacks them. UNAVAILABLE: this node's rules may be out of date. */
enum baton_status node_access_judge_relay(struct node *n, uint64_t conn,
                                          char out_why[REFUSAL_BYTES]);
/* Puts the connection's credential into a request for the leader. */
void node_access_pass_on(struct node *n, uint64_t conn, Pb__PassedOn *out);
/* Takes it from there, for the request that is handled next. */
void node_access_passed_on(struct node *n, const Pb__PassedOn *passed);

/* --- one request ---------------------------------------------------------- */
/* False: it was refused and answered. May replace ids: see judge.h. The other
 * functions here are about the last request that this one admitted. */
bool node_access_admits(struct node *n, uint64_t conn,
                        const Pb__ClientRequest *request);
/* The same for a look-up in the namespace with this canonical name. False:
 * nothing was answered, and node_access_admits() has the reason. */
bool node_access_admits_lookup(struct node *n, uint64_t conn,
                               struct bytes namespace_key);
/* Admits a request on the admin socket, which has no identity. */
void node_access_admit_own(struct node *n, uint64_t conn);
/* Writes the caller's name for the history; empty: it has none. */
void node_access_actor(const struct node *n, char out[ACTOR_BYTES]);
/* Sets the actor and the rules, by the command's version. `actor` must live as
 * long as the command. */
void node_access_sign(const struct node *n, Pb__Command *command,
                      char actor[ACTOR_BYTES]);
struct viewer node_access_viewer(const struct node *n);
/* Removes the names that the caller may not read. */
void node_access_hide(const struct node *n, Pb__StatusResult *status);
void node_access_describe(struct node *n, uint64_t conn,
                          const Pb__ClientRequest *request);

/* --- later ---------------------------------------------------------------- */
bool node_access_is_closed(const struct node *n);
/* Also true while the node is closed. */
bool node_access_is_on(const struct node *n);
/* False: the rules have changed since, and the client must ask again. */
bool node_access_still(const struct node *n, struct viewer viewer);
/* True if access control is off, or the viewer may read the namespace. */
bool node_access_shows(const struct node *n, struct viewer viewer,
                       struct bytes namespace_name);
/* Call it after a ChangeAccess was applied, and after loading rows. Ends the
 * watches that are no longer allowed. */
void node_access_changed(struct node *n);
/* A change of rules makes every request in flight retry, so an unbroken series
 * of changes would starve all clients. Call the first function for each such
 * retry. The second is true while further changes must wait for the retries. */
void node_access_overtook(struct node *n);
bool node_access_changes_wait(const struct node *n);
/* As Raft leader: proposes the first rules, if they are due. */
void node_access_found(struct node *n);
/* Answers RecoverAccess on the admin socket. The message is in n->answer. */
void node_access_recover(struct node *n, const Pb__RecoverAccess *request,
                         Pb__AdminReply *out);

#endif
