#include "node/timeline/node_outage.h"

#include <stdio.h>

#include "node/node_state.h"
#include "util/text/span.h"

/* An ordinary election is shorter, and no lease ends that soon. */
#define OUTAGE_MS 2000u
/* A peer whose idea of our clock is further ahead knew it before a reboot. */
#define AHEAD_MS_MAX 1000u

static uint64_t outage_ms(const struct node *n)
{
    return OUTAGE_MS + 2 * n->options.heartbeat_ms;
}

static void advance(struct outage_watch *o, int64_t worked_ms)
{
    if (!o->knows || worked_ms > o->worked_ms) {
        o->knows = true;
        o->worked_ms = worked_ms;
    }
}

static uint64_t age_ms(const struct node *n)
{
    return (uint64_t)((int64_t)n->now_ms - n->outage.worked_ms);
}

/* --- what peers know ------------------------------------------------------ */

void node_outage_send(struct node *n, raft_id to, Pb__PeerFrame *frame)
{
    const struct catchup *c = node_catchup(n, to);
    const bool leads = raft_role_now(n->raft) == RAFT_LEADER;
    const bool votes = frame->type == RAFT_VOTE_REPLY && !frame->pre;
    if (!leads) {
        frame->clock_ms = n->now_ms;
    }
    if ((leads || votes) && n->outage.knows && c != NULL && c->clock_ms != 0) {
        frame->worked_ago_ms = max_u64(age_ms(n), 1);
        frame->sent_after_ms = c->clock_ms + (n->now_ms - c->clock_heard_ms);
    }
}

void node_outage_heard(struct node *n, raft_id from, const Pb__PeerFrame *frame)
{
    struct catchup *c = node_catchup(n, from);
    if (c != NULL && frame->clock_ms != 0) {
        c->clock_ms = frame->clock_ms;
        c->clock_heard_ms = n->now_ms;
    }
    if (frame->worked_ago_ms == 0 || frame->worked_ago_ms > n->wall_ms ||
        frame->sent_after_ms > n->now_ms + AHEAD_MS_MAX) {
        return;
    }
    const uint64_t sent_ms = min_u64(frame->sent_after_ms, n->now_ms);
    advance(&n->outage, (int64_t)sent_ms - (int64_t)frame->worked_ago_ms);
}

/* --- what the log shows --------------------------------------------------- */

static bool is_record(const Pb__Command *command)
{
    return command->op_case == PB__COMMAND__OP_RECORD_ACTION &&
           command->record_action->outage_from_ms != 0;
}

/* A term that begins after a gap may owe a record, and its leader accepts
 * commands before it can decide that. It has decided by its first Touched. */
void node_outage_entry(struct node *n, const Pb__Command *command)
{
    struct outage_watch *o = &n->outage;
    if (!o->ignores_last) {
        /* The time of the previous entry, or of the checkpoint. */
        o->logged_wall_ms = registry_wall_ms(n->registry);
    }
    o->ignores_last = true;
    if (command == NULL) {
        return;
    }
    if (command->op_case == PB__COMMAND__OP_TERM_START) {
        o->may_owe =
            o->logged_wall_ms != 0 &&
            command->term_start->wall_ms > o->logged_wall_ms + outage_ms(n);
        return; /* even a leader that commits nothing has this entry */
    }
    if (is_record(command)) {
        o->recorded_ms = n->now_ms;
    }
    if (is_record(command) || command->op_case == PB__COMMAND__OP_TOUCHED) {
        o->may_owe = false;
    }
    o->ignores_last = o->may_owe;
}

/* Returns the wall time at which the cluster last worked; 0: unknown. The log
 * is the weaker evidence, because a leader that has lost its quorum still
 * appends entries for a moment. So it counts only if we have missed something:
 * the time before our start, or a record whose leader failed just afterwards.
 */
static uint64_t worked_wall_ms(const struct node *n)
{
    const struct outage_watch *o = &n->outage;
    if (!o->knows) {
        return o->logged_wall_ms;
    }
    const uint64_t wall_ms = n->wall_ms - min_u64(age_ms(n), n->wall_ms);
    const bool has_missed =
        o->worked_ms < (int64_t)max_u64(n->started_ms, o->recorded_ms);
    return has_missed ? max_u64(wall_ms, o->logged_wall_ms) : wall_ms;
}

/* --- the Raft leader ------------------------------------------------------ */

/* Without leases, an outage concerns no story. And since such a cluster writes
 * no entries, it couldn't tell when the outage began. */
static bool is_wanted(const struct node *n)
{
    struct registry_counts counts;
    registry_counts(n->registry, &counts);
    return counts.leases > 0 &&
           registry_command_version(n->registry) >= COMMAND_VERSION_TIMELINE;
}

/* Returns the entry's position, or zeros if the log has no space. */
static struct raft_pos propose(struct node *n, Pb__Command *command)
{
    struct raft_pos entry = {.term = raft_term_now(n->raft)};
    command->version = node_command_version(n);
    command->proposer_term = entry.term;
    return node_propose_command(n, command, &entry.index) == BATON_OK
               ? entry
               : (struct raft_pos){0};
}

static struct raft_pos record(struct node *n, uint64_t from_wall_ms)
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

void node_outage_tick(struct node *n)
{
    struct outage_watch *o = &n->outage;
    if (!node_leads(n)) {
        return;
    }
    const uint64_t contact_ms = raft_last_contact_ms(n->raft);
    if (o->record.term != raft_term_now(n->raft)) {
        const uint64_t from_wall_ms = worked_wall_ms(n);
        /* Without a quorum, the outage isn't over. Time in which we stood
         * still says nothing about the quorum. */
        const uint64_t silent_ms =
            n->last_turn_ms - min_u64(contact_ms, n->last_turn_ms);
        if (from_wall_ms != 0 &&
            from_wall_ms + outage_ms(n) + silent_ms < n->wall_ms &&
            is_wanted(n)) {
            /* If the log has no space, the next turn tries again. */
            o->record = record(n, from_wall_ms);
            return;
        }
    } else if (n->applied < o->record.index) {
        return;
    }
    o->record = (struct raft_pos){0};
    advance(o, (int64_t)contact_ms);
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
