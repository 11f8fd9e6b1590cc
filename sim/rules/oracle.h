/* oracle.h - checks the rules of Raft and of sessions. The oracles see the
 * state of all nodes and clients and don't influence the run. A failed check
 * reports its rule, such as "R7"; docs/internals/rules.md lists them, and grep
 * finds the code. The sections below are the interfaces of the files.
 * raft_seen.h and session_seen.h have shared state, and show which file checks
 * which rule.
 *
 * tests/mutants.py plants at least one bug for each rule, and the rule that
 * the patch names must find it. Other patches disable a check, falsify a
 * history or switch off a kind of fault, which must be noticed, too.
 * tests/unit/sim/sim_oracle_test.c shows forbidden events to the checks
 * directly. */
#ifndef SIM_RULES_ORACLE_H
#define SIM_RULES_ORACLE_H

#include "sim/rules/members.h"
#include "sim/world/client.h"

/* time for restored links to reconnect, and for nodes to catch up */
#define COMING_BACK_US (5 * SIM_S)

/* Returns since when there are no faults and no after-effects; UINT64_MAX:
 * there are some. */
static inline uint64_t oracle_well_us(const struct sim_world *w)
{
    bool mended = w->whole_us != 0 && w->whole_us != UINT64_MAX;
    /* A refused client loses its watches, and perhaps its lease. */
    return max_u64(w->whole_us + (mended ? COMING_BACK_US : 0),
                   w->refused_us + (w->refused_us != 0 ? COMING_BACK_US : 0));
}

/* --- raft_oracle.c: actions of the nodes ---------------------------------- */

struct raft_oracle *raft_oracle_new(void);
void raft_oracle_free(struct raft_oracle *o);
void oracle_log(struct sim_node *n, int level, const char *line);
void oracle_node_started(struct sim_node *n, const struct store_boot *boot);
/* Call it before the node goes down, while its state exists. */
void oracle_node_down(struct sim_node *n);
/* The node's process ended by itself. */
void oracle_node_ended(struct sim_node *n, const char *why);
void oracle_turn(struct sim_node *n);
void oracle_stored(struct sim_node *n);
/* Returns the highest index known to be committed. */
raft_index oracle_committed(const struct sim_world *w);
/* Checks that the leader noticed a disk that went back to an older state, if
 * it's still the leader that the node had acknowledged to. False: it didn't. */
bool oracle_rolled_back(struct sim_world *w);
/* L5: true if all running nodes have applied everything. */
bool oracle_converged(const struct sim_world *w);
/* Compares the states of nodes that applied the same entries. Call it last,
 * since nodes can't continue afterwards. */
void oracle_states_end(struct sim_world *w);

/* --- vote_oracle.c: messages of the nodes --------------------------------- */

/* A node starts with this disk, and owes a time without votes; it goes down. */
void oracle_promise_begins(struct sim_node *n, const struct store_boot *boot);
void oracle_promise_pauses(struct sim_node *n);
/* A node sends a message to a peer, or to a client. */
void oracle_peer_send(struct sim_node *n, raft_id to, struct bytes body);
void oracle_client_send(struct sim_node *n, const struct sim_stream *s,
                        struct bytes body);
/* A node has handled this input, which may bind it to its leader. */
struct transport_input;
void oracle_bond(struct sim_node *n, const struct transport_input *input);

/* --- frame_oracle.c: encoding of messages --------------------------------- */

/* A message of this type is sent. */
void oracle_encoded(struct sim_world *w, const ProtobufCMessageDescriptor *type,
                    struct bytes body);

/* --- prevote_oracle.c: pre-votes ------------------------------------------ */

/* Call these before and after a node handles a peer's frame. */
void oracle_peer_takes(struct sim_node *n, raft_id from, struct bytes frame);
void oracle_peer_taken(struct sim_node *n);
/* A node asks for pre-votes for this term. */
void oracle_prevote_asked(struct sim_node *n, raft_term term, uint64_t round);

/* --- read_oracle.c: answers without a log entry --------------------------- */

/* Call it before a node handles a client's request. */
void oracle_client_takes(struct sim_node *n, uint64_t conn, struct bytes frame);

/* --- member_oracle.c: members --------------------------------------------- */

/* Returns the last committed configuration; at first, the founders'. */
struct sim_members oracle_members(const struct sim_world *w);
/* Returns the index of the first committed configuration without the node after
 * it was last a member; 0: it never left. */
raft_index oracle_left(const struct sim_world *w, raft_id node);
/* Returns the nodes that `set` lacks for a quorum of each configuration that
 * may be in force among its nodes; 0: none. */
uint32_t oracle_lacking(const struct sim_world *w, uint32_t set);
/* True if an uncommitted configuration in some log has the node as a member. */
bool oracle_may_return(const struct sim_world *w, raft_id node);
/* The operator's change was answered with this configuration's index. */
void oracle_changed(struct sim_world *w, raft_index index);

/* --- session_oracle.c: the history of events ------------------------------ */

struct session_oracle *session_oracle_new(struct sim_world *w);
void session_oracle_free(struct session_oracle *o);
/* A node stores the events of a revision. The first node defines them; all
 * others must report the same. */
void oracle_events(struct sim_node *n, raft_index revision, struct bytes batch);
/* Returns the host of the client whose tab holds the scope, by the log; 0:
 * none. device SIM_DEVICES_MAX means the group's scope. */
uint32_t oracle_holder(const struct sim_world *w, uint32_t group,
                       uint32_t device);

/* --- model_oracle.c: effects of commands ---------------------------------- */

/* An entry is appended for the first time. */
void oracle_proposed(struct sim_world *w, const struct store_entry *e);
/* A node has applied all entries up to `index` and reported their events. */
void oracle_model_until(struct sim_node *n, raft_index index);
/* The client's program gets BATON_GRANTED. */
void oracle_model_granted(struct sim_client *c, const struct baton_event *e);

/* --- answer_oracle.c: answers to calls ------------------------------------ */

void oracle_op_begin(struct sim_client *c, struct sim_op *op);
void oracle_op_end(struct sim_client *c, const struct sim_op *op,
                   const struct baton_reply *reply);
/* The call will get no answer, because its process ended. */
void oracle_op_lost(struct sim_client *c, const struct sim_op *op);
/* Checks at the end calls whose clients got no answer. */
void oracle_end_unknown(struct sim_world *w);
/* Returns when a client last got an answer that needs a majority. */
uint64_t oracle_answered_us(const struct sim_world *w);
/* The longest time without such an answer. */
struct sim_gap {
    uint64_t from_us;
    uint64_t us;
};
struct sim_gap oracle_unavailable(const struct sim_world *w);

/* --- call_oracle.c: duration of calls ------------------------------------- */

/* The client sends this request. */
void oracle_request_sent(const struct sim_client *c, struct bytes request);
/* A node sends this answer. */
void oracle_answer_sent(struct sim_world *w, struct bytes answer);
/* The client's process continues, or its timers are exact again. */
void oracle_prompt(struct sim_client *c);
/* The client has just had a turn. */
void oracle_calls(struct sim_client *c);
void oracle_call_ended(struct sim_client *c, const struct sim_op *op);

/* --- belief_oracle.c: beliefs and actions of clients ---------------------- */

void oracle_belief_begin(struct sim_client *c, struct sim_tab *tab, bool group,
                         uint64_t epoch);
void oracle_belief_end(struct sim_client *c, struct sim_tab *tab, bool group);
/* Call these before and after a client is paused or resumed. */
void oracle_pausing(struct sim_client *c);
void oracle_paused(struct sim_client *c);
/* The client writes as a holder to a resource that checks epochs. */
void oracle_write(struct sim_client *c, const struct sim_tab *tab, bool group);
/* Returns the total time in which two clients believed to hold the same
 * scope. */
uint64_t oracle_overlap_ms(const struct sim_world *w);

/* --- log_oracle.c: the log's commands and their effects ------------------- */

/* Call it before a client may act as a holder. */
void oracle_right(struct sim_client *c);

/* --- watch_oracle.c: reports of watches ----------------------------------- */

void oracle_watch_reset(struct sim_client *c);
/* A part of the initial state. */
void oracle_watch_session(struct sim_client *c, const struct baton_event *e);
void oracle_watch_scope(struct sim_client *c, const struct baton_event *e);
void oracle_watch_synced(struct sim_client *c, uint64_t revision);
void oracle_watch_event(struct sim_client *c, const Pb__Event *e);
/* True if each holder in the log believes that it holds, except paused and
 * stopped ones. */
bool oracle_all_told(const struct sim_world *w);
/* True if the log says that a holder waits for its predecessor. */
bool oracle_any_waits(const struct sim_world *w);
/* Checks oracle_all_told() after enough time without faults. */
void oracle_told_end(struct sim_world *w);
/* Checks at the end that all necessary reports were made. */
void oracle_end(struct sim_world *w);
/* L12: each watch has reported all events that are older than `late_us`. With
 * `last`, a missing one fails the run. */
bool oracle_watches_advance(struct sim_world *w, uint64_t late_us, bool last);

/* --- timeline_oracle.c ---------------------------------------------------- */
/* `settled`: nothing has been broken for a while. */
void oracle_timelines_end(struct sim_world *w, bool settled);

/* --- outage_oracle.c ------------------------------------------------------ */

/* The node is the Raft leader, and has just had a turn. */
void oracle_outage_leads(const struct sim_node *n);
/* An entry is committed. `c` may be NULL. */
void oracle_outage_entry(struct sim_world *w, const Pb__Command *c,
                         uint64_t proposed_us);
/* Call it when nothing has been broken for a while. */
void oracle_outages_end(struct sim_world *w);

/* --- lease_oracle.c: leases of ended clients ------------------------------ */

/* A node accepted a renewal of the lease. */
void oracle_lease_heard(struct sim_world *w, uint64_t lease);
/* The leader of this term has committed an entry. Checks that leases without
 * renewals are gone after a long time. */
void oracle_commits(struct sim_world *w, raft_term term);
/* A majority has worked and answered since then. Checks that ended clients left
 * nothing behind. */
void oracle_leases_served(struct sim_world *w, uint64_t since_us);
/* The same check at the end of the run. */
void oracle_leases_end(struct sim_world *w);

/* --- budget_oracle.c: costs and delays ------------------------------------ */

/* The node has led since `led_us` and has just had a turn. */
void oracle_leader_works(struct sim_node *n, uint64_t led_us);
/* The node has just had a turn. `writes`: a write is pending. */
void oracle_disk(const struct sim_node *n, bool writes);
/* The client has just had a turn. */
void oracle_renewals(struct sim_client *c);
/* The node sends a frame to a peer. */
void oracle_frame(struct sim_node *n, raft_id to);
struct sim_idle {
    raft_term term;
    raft_index last;
    raft_index committed;
};
/* Checks after all faults that no log is longer than the node's settings allow,
 * plus the entries committed during the last change of members. */
void oracle_logs_end(struct sim_world *w, uint64_t amid_change);
/* Call these around a time without requests. */
void oracle_idle_begins(struct sim_world *w, struct sim_idle *out);
void oracle_idle_ends(struct sim_world *w, const struct sim_idle *before);

#endif
