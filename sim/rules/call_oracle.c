/* Checks each call. L4: it ends by its deadline, regardless of the cluster's
 * state; without faults, it's answered after at most two attempts. S13: all
 * attempts have the same number, so that the cluster recognizes them.
 * docs/internals/rules.md has all rules. */
#include <string.h>

#include "client/logic/logic_call.h"
#include "sim/chaos/lasting.h"
#include "sim/rules/oracle.h"
#include "sim/rules/raft_seen.h"
#include "sim/rules/session_seen.h"
#include "sim/scenario/action.h"
#include "sim/shared/shared_oracle.h"
#include "sim/tenants/tenants.h"
#include "sim/world/peek.h"

/* one more turn of libbaton's loop, and rounding to milliseconds */
#define SLACK_MS 10u

/* field numbers in proto/baton/v1/ */
#define FIELD_CORRELATION 3u /* in ClientRequest */
#define FIELD_LEASE       2u /* in Command */
#define FIELD_SEQUENCE    3u
#define FIELD_REASON      4u /* in ClientMessage */
#define FIELD_RENEWED     1u /* the lease, in Renew */
#define FIELD_NUMBER      2u

/* S6: a lease that its client has given up must be silent. */
static void check_renewal(const struct sim_client *c, struct bytes request)
{
    struct bytes renew;
    if (peek_inner(request, PB__CLIENT_REQUEST__OP_RENEW, &renew) &&
        peek_value(renew, FIELD_NUMBER) != TENANT_PROBE_RENEWAL &&
        peek_value(renew, FIELD_RENEWED) != c->baton->lease.id) {
        sim_world_fail(c->world, SIM_NOT_LIVE, "S6",
                       "client %u renews lease %llu, which it has given up",
                       c->number,
                       (unsigned long long)peek_value(renew, FIELD_RENEWED));
    }
}

/* S13: the cluster recognizes a repeated command only by its lease and
 * sequence. With another pair, it would take effect twice. */
static void check_number(const struct sim_client *c, struct bytes request)
{
    struct bytes command;
    struct bytes correlation;
    uint64_t call = 0;
    if (!peek_inner(request, PB__CLIENT_REQUEST__OP_COMMAND, &command) ||
        !peek_inner(request, FIELD_CORRELATION, &correlation) ||
        correlation.n < sizeof call) {
        return;
    }
    memcpy(&call, correlation.data, sizeof call);
    const uint64_t lease = peek_value(command, FIELD_LEASE);
    const uint64_t sequence = peek_value(command, FIELD_SEQUENCE);
    struct session_oracle *o = c->world->sessions;
    const uint64_t number = sim_mix(lease, sequence, 0);
    /* A number that the cluster has refused as late can't take effect. */
    const uint64_t before = facts_first(&o->numbers, call, number);
    if (before != number && shared_oracle_was_late(c->world->shared, before)) {
        facts_drop(&o->numbers, call);
    }
    if (facts_first(&o->numbers, call, number) != number) {
        sim_world_fail(c->world, SIM_UNSAFE, "S13",
                       "client %u sends a call again as number %llu of lease "
                       "%llu: it had another number, and may take effect twice",
                       c->number, (unsigned long long)sequence,
                       (unsigned long long)lease);
    }
}

void oracle_request_sent(const struct sim_client *c, struct bytes request)
{
    check_renewal(c, request);
    check_number(c, request);
}

static uint64_t now_ms(struct sim_client *c)
{
    return sim_clock_ms(&c->clock, c->world->now_us);
}

/* A throttled call may take long. A namespace at its share is throttled without
 * any quota, so also in runs without sim/tenants/. */
void oracle_answer_sent(struct sim_world *w, struct bytes answer)
{
    const uint32_t reason = (uint32_t)peek_value(answer, FIELD_REASON);
    /* So may a call that backs off from a queue of only a few places. */
    if (w->options.buffers_n > 0 &&
        (reason == REASON_PENDING_NODE || reason == REASON_READS_NODE)) {
        w->coverage.buffers_full++;
        w->refused_us = w->now_us;
    }
    if (reason_is_throttle(reason)) {
        w->coverage.quota_throttled++;
        w->refused_us = w->now_us;
    }
}

void oracle_prompt(struct sim_client *c)
{
    c->prompt_ms = now_ms(c);
}

/* Checks the timeout by the client's own clock. Time during which the process
 * or its timers didn't run doesn't count. */
static void check_deadline(struct sim_client *c, const struct sim_op *op)
{
    uint64_t due_ms = max_u64(op->deadline_ms, c->prompt_ms);
    if (c->throttle_ms == 0 && now_ms(c) > due_ms + SLACK_MS) {
        sim_world_fail(c->world, SIM_NOT_LIVE, "L4",
                       "client %u's %s should have ended %llu ms ago",
                       c->number, sim_op_name(op->kind),
                       (unsigned long long)(now_ms(c) - due_ms));
    }
}

void oracle_calls(struct sim_client *c)
{
    if (now_ms(c) <= c->due_ms + SLACK_MS) {
        return;
    }
    c->due_ms = UINT64_MAX - SLACK_MS;
    for (uint32_t i = 0; c->ops_n > 0 && i < SIM_OPS_MAX; i++) {
        if (c->ops[i].tag != 0) {
            check_deadline(c, &c->ops[i]);
            c->due_ms = min_u64(c->due_ms, c->ops[i].deadline_ms);
        }
    }
}

/* To get a session, a client needs a lease that lasts until its request reaches
 * the Raft leader. */
static bool lacked_lease(struct sim_world *w, const struct sim_op *op)
{
    return (op->kind == SIM_OP_OPEN || op->kind == SIM_OP_ATTACH) &&
           (op->invoked_us < w->leaseless_us || lasting_defeats_leases(w));
}

/* With a working majority, every client gets answers, even if others nodes
 * fail. Its first node may hang or be cut off, but that can't cost it two calls
 * in a row. A leader with a lasting fault may cost it two more. */
static void check_served(struct sim_client *c, const struct sim_op *op)
{
    struct sim_world *w = c->world;
    const struct raft_oracle *o = w->raft;
    const struct sim_node *leader = sim_world_leader(w);
    if (w->served_us == 0 || leader == NULL ||
        op->kind == SIM_OP_LEADER_STALE) {
        return;
    }
    const bool broken = (w->healed & SIM_SET(leader->id)) == 0;
    if (broken && !w->faults_last) {
        return;
    }
    const uint64_t detour_us = broken ? 2 * SIM_CALL_MS * SIM_MS : 0;
    const uint64_t since_us =
        max_u64(w->served_us, o->reigns[o->reigns_n - 1].at_us);
    if (op->invoked_us < since_us || c->answered_us >= op->invoked_us) {
        return;
    }
    if (c->in_vain_us <= max_u64(since_us, c->answered_us)) {
        c->in_vain_us = w->now_us;
        return;
    }
    if (op->invoked_us < c->in_vain_us + detour_us) {
        return;
    }
    if (lacked_lease(w, op)) {
        w->coverage.excused_ttl_too_short++;
    } else {
        sim_world_fail(
            w, SIM_NOT_LIVE, "L4",
            "a majority works and answers others, but client %u's %s is its "
            "second call in a row without an answer: the last answer came %llu "
            "ms ago",
            c->number, sim_op_name(op->kind),
            (unsigned long long)((w->now_us - c->answered_us) / SIM_MS));
    }
}

void oracle_call_ended(struct sim_client *c, const struct sim_op *op)
{
    struct sim_world *w = c->world;
    const struct raft_oracle *o = w->raft;
    check_deadline(c, op);
    check_served(c, op);
    uint64_t well_us = oracle_well_us(w);
    if (well_us == UINT64_MAX || o->reigns_n == 0) {
        return;
    }
    /* Count from the time when there was a leader to ask. */
    uint64_t led_us = o->reigns[o->reigns_n - 1].at_us;
    uint64_t since_us = max_u64(op->invoked_us, max_u64(led_us, well_us));
    /* If the leader was removed, the client waits for the next one. */
    if (w->now_us > since_us + 2 * CALL_ATTEMPT_MS * SIM_MS &&
        sim_world_leader(w) != NULL) {
        sim_world_fail(w, SIM_NOT_LIVE, "L4",
                       "no fault is active, but client %u's %s took %llu ms",
                       c->number, sim_op_name(op->kind),
                       (unsigned long long)((w->now_us - since_us) / SIM_MS));
    }
}
