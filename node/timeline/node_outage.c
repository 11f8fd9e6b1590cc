#include "node/timeline/node_outage.h"

#include <stdio.h>

#include "node/node_state.h"
#include "util/text/span.h"

/* An ordinary election is shorter, and no lease ends that soon. */
#define OUTAGE_MS 2000u

/* A leader without a quorum leaves entries that only a later leader commits.
 * They don't show that the cluster worked. But a node that has just started
 * can't know which entries were committed. Of earlier terms, it trusts those
 * after the TermStart, because a leader proposes them once that is applied. */
void node_outage_entry(struct node *n, struct raft_pos entry,
                       const Pb__Command *command)
{
    struct outage_watch *o = &n->outage;
    if (!o->doubts_last) {
        o->former_wall_ms = registry_wall_ms(n->registry);
    }
    const bool opens_term =
        command == NULL || command->op_case == PB__COMMAND__OP_TERM_START;
    const bool is_unproven =
        o->worked_ms == 0 ? opens_term || entry.term == raft_term_now(n->raft)
                          : entry.index > o->known_commit;
    o->doubts_last = raft_role_now(n->raft) == RAFT_LEADER && is_unproven;
}

/* Without leases, an outage concerns no story. And since such a cluster writes
 * no entries, it couldn't tell when the outage began. */
static bool is_wanted(const struct node *n)
{
    struct registry_counts counts;
    registry_counts(n->registry, &counts);
    return counts.leases > 0 &&
           registry_command_version(n->registry) >= COMMAND_VERSION_TIMELINE;
}

static bool propose(struct node *n, Pb__Command *command)
{
    raft_index index = 0;
    command->version = node_command_version(n);
    command->proposer_term = raft_term_now(n->raft);
    return node_propose_command(n, command, &index) == BATON_OK;
}

static bool record(struct node *n, uint64_t from_wall_ms)
{
    char text[TEXT_BYTES_MAX];
    Pb__RecordAction action = PB__RECORD_ACTION__INIT;
    Pb__Command command = PB__COMMAND__INIT;
    (void)snprintf(text, sizeof text, "resumed after an outage of up to %s",
                   span_text(n->wall_ms - from_wall_ms).text);
    action.text = text;
    action.outage_from_ms = from_wall_ms;
    command.op_case = PB__COMMAND__OP_RECORD_ACTION;
    command.record_action = &action;
    return propose(n, &command);
}

static uint64_t outage_ms(const struct node *n)
{
    return OUTAGE_MS + 2 * n->options.heartbeat_ms;
}

/* A leader's messages prove that the cluster works only once it has committed
 * an entry. After a long gap they may be old ones that waited, so they must
 * also keep coming for an election timeout. */
static void follow(struct node *n, uint64_t contact_ms)
{
    struct outage_watch *o = &n->outage;
    if (o->heard_ms != 0 && contact_ms > o->heard_ms + outage_ms(n)) {
        o->heard_since_ms = contact_ms;
    }
    o->heard_ms = contact_ms;
    const bool is_current =
        o->heard_since_ms == 0 ||
        contact_ms > o->heard_since_ms + n->options.election_ms;
    const bool has_committed =
        raft_term_at(n->raft, raft_commit(n->raft)) == raft_term_now(n->raft);
    if (is_current && has_committed) {
        o->worked_ms = contact_ms;
    }
}

static uint64_t wall_at(const struct node *n, uint64_t past_ms)
{
    return n->wall_ms - min_u64(n->now_ms - past_ms, n->wall_ms);
}

void node_outage_tick(struct node *n)
{
    struct outage_watch *o = &n->outage;
    const uint64_t contact_ms = raft_last_contact_ms(n->raft);
    if (raft_role_now(n->raft) != RAFT_LEADER) {
        o->known_commit = raft_commit(n->raft);
    }
    if (raft_role_now(n->raft) != RAFT_LEADER && raft_contacted(n->raft)) {
        follow(n, contact_ms);
    }
    if (!node_leads(n) || contact_ms == o->worked_ms) {
        return;
    }
    uint64_t from_wall_ms = o->worked_ms == 0 ? 0 : wall_at(n, o->worked_ms);
    if (o->worked_ms == 0 || o->worked_ms < o->heard_ms) {
        from_wall_ms = max_u64(from_wall_ms, o->former_wall_ms);
    }
    const bool was_down = from_wall_ms != 0 &&
                          from_wall_ms + outage_ms(n) < wall_at(n, contact_ms);
    /* If the log has no space, the next turn tries again. */
    if (!was_down || !is_wanted(n) || record(n, from_wall_ms)) {
        o->worked_ms = o->heard_ms = contact_ms;
        o->heard_since_ms = 0;
    }
}

/* A single node's next start learns from this entry when the outage began. In a
 * larger cluster, the hand-over writes an entry. */
void node_outage_stop(struct node *n)
{
    Pb__Touched none = PB__TOUCHED__INIT;
    Pb__Command command = PB__COMMAND__INIT;
    command.op_case = PB__COMMAND__OP_TOUCHED;
    command.touched = &none;
    if (node_leads(n) && raft_config_now(n->raft)->voters.n == 1 &&
        is_wanted(n)) {
        (void)propose(n, &command);
    }
}
