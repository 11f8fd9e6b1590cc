/* R16: a pre-vote changes no term, vote or timer of the node that is asked. A
 * candidate got the consent of a majority to its latest question. */
#include "raft/message.h"
#include "sim/rules/oracle.h"
#include "sim/rules/raft_seen.h"
#include "sim/world/peek.h"

static struct prevote_now look(const struct raft *raft)
{
    return (struct prevote_now){.term = raft_term_now(raft),
                                .vote = raft_vote_now(raft),
                                .role = raft_role_now(raft),
                                .contact_ms = raft_last_contact_ms(raft),
                                .deadline_ms = raft_deadline_ms(raft)};
}

void oracle_prevote_asked(struct sim_node *n, raft_term term, uint64_t round)
{
    struct prevote_seen *s = &raft_seen_of(n)->prevote;
    if (s->round != round || s->asked != term) {
        s->round = round;
        s->asked = term;
        s->granted = 0;
    }
}

void oracle_peer_takes(struct sim_node *n, raft_id from, struct bytes frame)
{
    struct prevote_seen *s = &raft_seen_of(n)->prevote;
    struct peek p = {.rest = frame};
    uint64_t fields[FIELD_PRE + 1] = {0};
    while (p.field < FIELD_PRE && peek_next(&p)) {
        if (p.field <= FIELD_PRE) {
            fields[p.field] = p.value;
        }
    }
    if (fields[FIELD_TYPE] == RAFT_HEARTBEAT_REPLY) {
        read_oracle_answered(
            &n->world->raft->reads, n, from,
            &(struct round_seen){.term = fields[FIELD_TERM],
                                 .round = fields[FIELD_ROUND]});
    }
    s->type = fields[FIELD_PRE] != 0 ? (uint32_t)fields[FIELD_TYPE] : 0;
    if (s->type == 0) {
        return;
    }
    s->before = look(node_raft(n->real));
    s->reports_stall = peek_value(frame, FIELD_DISK_STALLED) != 0;
    if (s->type == RAFT_VOTE_REPLY && fields[FIELD_SUCCESS] != 0 &&
        fields[FIELD_ROUND] == s->round && fields[FIELD_TERM] == s->asked) {
        s->granted |= 1u << from;
    }
}

static void check_unchanged(struct sim_node *n, const struct prevote_seen *s,
                            const struct prevote_now *is)
{
    const struct prevote_now *was = &s->before;
    const bool same_role = is->role == was->role &&
                           is->contact_ms == was->contact_ms &&
                           is->deadline_ms == was->deadline_ms;
    /* Any frame can report a stalled disk. A leader whose quorum needs that
     * disk steps down because of the report, not because of the pre-vote. */
    const bool made_way = s->reports_stall && was->role == RAFT_LEADER &&
                          is->role == RAFT_FOLLOWER;
    if (is->term == was->term && is->vote == was->vote &&
        (same_role || made_way)) {
        n->world->coverage.excused_stalled_disk += made_way;
        return;
    }
    sim_world_fail(n->world, SIM_UNSAFE, "R16",
                   "node %u was asked for a pre-vote, and went from term %llu "
                   "to %llu, or changed its vote or a timer",
                   n->id, (unsigned long long)was->term,
                   (unsigned long long)is->term);
}

/* The answer made the node a candidate: it has a new term and its own vote. */
static void check_campaign(struct sim_node *n, const struct prevote_seen *s,
                           const struct prevote_now *is)
{
    const struct sim_members now =
        sim_members_of(raft_config_now(node_raft(n->real)));
    if (is->term <= s->before.term || is->vote != n->id ||
        (is->term == s->asked &&
         sim_members_quorum(&now, s->granted | 1u << n->id))) {
        return;
    }
    sim_world_fail(n->world, SIM_UNSAFE, "R16",
                   "node %u campaigns in term %llu, but %u others have granted "
                   "its pre-vote %llu for term %llu",
                   n->id, (unsigned long long)is->term,
                   sim_members_n(s->granted), (unsigned long long)s->round,
                   (unsigned long long)s->asked);
}

void oracle_peer_taken(struct sim_node *n)
{
    const struct prevote_seen *s = &raft_seen_of(n)->prevote;
    if (s->type == RAFT_VOTE) {
        const struct prevote_now is = look(node_raft(n->real));
        check_unchanged(n, s, &is);
    } else if (s->type == RAFT_VOTE_REPLY) {
        const struct prevote_now is = look(node_raft(n->real));
        check_campaign(n, s, &is);
    }
}
