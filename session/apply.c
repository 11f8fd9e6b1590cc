#include "session/apply.h"

#include "session/access/revoked.h"
#include "session/check.h"
#include "session/commands.h"
#include "session/forgetting.h"
#include "session/ops.h"
#include "session/placement.h"
#include "session/table/find.h"
#include "session/views.h"

void apply_refuse(struct apply *a, enum baton_status status, uint32_t reason,
                  int64_t detail)
{
    ASSERT(status != BATON_OK);
    ASSERT(reason < REASON_END);
    a->out->reply.status = status;
    a->out->reply.reason = reason;
    a->out->reply.detail = detail;
}

pool_index apply_own_session(struct apply *a, uint64_t id, uint32_t attachment)
{
    const struct registry *r = a->r;
    ASSERT(a->lease != 0);
    pool_index s = find_session(r, id);
    if (s == 0) {
        apply_refuse(a, BATON_NOT_FOUND, REASON_NO_SESSION, 0);
        return 0;
    }
    const struct session *session = session_at(r, s);
    if (session->lease != a->lease) {
        apply_refuse(a, BATON_NOT_ALLOWED, REASON_OTHER_LEASE,
                     (int64_t)lease_at(r, session->lease)->id);
        return 0;
    }
    /* Sessions on a live lease aren't detached. */
    ASSERT((session->object.flags & FLAG_DETACHED) == 0);
    if (attachment != 0 && attachment != session->attachment) {
        apply_refuse(a, BATON_CONFLICT, REASON_ATTACHMENT, session->attachment);
        return 0;
    }
    return s;
}

static void apply_leader(struct apply *a, const Pb__Command *c)
{
    if (c->proposer_term != a->term) {
        /* The leader that proposed it was deposed before the entry: its view of
         * time is void. */
        apply_refuse(a, BATON_CONFLICT, REASON_TERM, (int64_t)a->term);
        return;
    }
    const struct op *op = op_of(c);
    if ((op->sender & OP_LEADER) == 0) {
        apply_refuse(a, BATON_UNSUPPORTED, REASON_OP, (int64_t)c->op_case);
        return;
    }
    op->apply(a, c);
}

/* Returns true if the lease is live and a reply can be kept. Else the reply is
 * set: an earlier one, or a refusal that isn't kept. */
static bool admit(struct apply *a, const Pb__Command *c)
{
    struct registry *r = a->r;
    a->lease = find_lease(r, c->lease);
    if (a->lease == 0) {
        apply_refuse(a, BATON_NOT_FOUND, REASON_NO_LEASE, 0);
        return false;
    }
    if (c->sequence == 0 || c->first_outstanding > c->sequence) {
        apply_refuse(a, BATON_INVALID, REASON_SEQUENCE, 0);
        return false;
    }
    const struct reply *kept = window_find(r, a->lease, c->sequence);
    if (kept != NULL) {
        a->out->reply = *kept;
        a->out->duplicate = true;
        return false;
    }
    const struct lease *l = lease_at(r, a->lease);
    if ((l->object.flags & FLAG_ENDED) != 0) {
        apply_refuse(a, BATON_EXPIRED, REASON_LEASE_ENDED, 0);
        return false;
    }
    enum baton_status status =
        window_admit(r, a->lease, c->sequence, c->first_outstanding);
    if (status == BATON_OK && a->version >= COMMAND_VERSION_TENANTS &&
        window_exceeds_share(r, a->lease)) {
        status = BATON_LIMIT;
    }
    if (status == BATON_LIMIT) {
        apply_refuse(a, status, REASON_WINDOW_REPLIES, WINDOW_REPLIES_MAX);
    } else if (status == BATON_BUSY) {
        apply_refuse(a, status, REASON_WINDOW_REPLIES, WINDOW_BLOCK);
    } else if (status != BATON_OK) {
        apply_refuse(a, status, REASON_SEQUENCE, (int64_t)l->sequence_min);
    }
    return status == BATON_OK;
}

/* NOT_ALLOWED if a checked command names a namespace of another cluster. */
static enum baton_status check_cluster(const struct registry *r,
                                       const Pb__Command *c,
                                       uint32_t *out_reason,
                                       int64_t *out_detail)
{
    struct asked asked;
    if (!placement_is_stored(r)) {
        return BATON_OK;
    }
    (void)asked_of_command(c, &asked);
    *out_reason = placement_judge(r, check_bytes(asked.parts[ASKED_NAMESPACE]),
                                  out_detail);
    return *out_reason == REASON_NONE ? BATON_OK : BATON_NOT_ALLOWED;
}

static void check_and_run(struct apply *a, const Pb__Command *c)
{
    uint32_t reason = REASON_NONE;
    int64_t detail = 0;
    enum baton_status status = op_check(c, &reason, &detail);
    if (status == BATON_OK) {
        status = check_cluster(a->r, c, &reason, &detail);
    }
    if (status != BATON_OK) {
        apply_refuse(a, status, reason, detail);
    } else if (a->r->forgetting_n == 0 || !forgetting_refuses(a, c)) {
        op_of(c)->apply(a, c);
    }
}

static void apply_client(struct apply *a, const Pb__Command *c)
{
    if (c->op_case == PB__COMMAND__OP_OPEN_LEASE) {
        check_and_run(a, c);
        return;
    }
    if (!admit(a, c)) {
        return;
    }
    lease_alive(a, a->lease);
    check_and_run(a, c);
    /* Closing a lease removes its window. */
    if ((lease_at(a->r, a->lease)->object.flags & FLAG_DELETED) == 0) {
        window_keep(a->r, a->lease, c->sequence, &a->out->reply);
    }
}

/* True if the Raft leader allowed a client's command by other rules than
 * today's. The reply isn't kept, so the leader judges the retry again. */
static bool rules_have_changed(const struct registry *r, const Pb__Command *c)
{
    const uint64_t rules = c->version >= COMMAND_VERSION_ACCESS ? c->rules : 0;
    return rules != r->access_rules && (op_of(c)->sender & OP_CLIENT) != 0;
}

void apply_version(struct registry *r, uint32_t version)
{
    if (version <= registry_command_version(r)) {
        return;
    }
    /* Each log begins with version 1, and then jumps to that of its founders.
     * So no command needs to say that the cluster is new. */
    r->shared.keeps_state =
        version >= COMMAND_VERSION_KEEP && registry_keeps_state(r);
    r->commands = version;
}

static void apply_command(struct apply *a, const Pb__Command *c)
{
    /* node/log/node_apply.c stops a node that doesn't know the version:
     * otherwise its state would diverge. */
    ASSERT(c->version <= COMMAND_VERSION_NEXT);
    apply_version(a->r, c->version);
    wall_apply(a->r, c);
    /* All fields of the union are pointers to messages. */
    if (op_of(c)->sender == OP_NOBODY || c->open_lease == NULL) {
        apply_refuse(a, BATON_UNSUPPORTED, REASON_OP, (int64_t)c->op_case);
    } else if (rules_have_changed(a->r, c)) {
        apply_refuse(a, BATON_BUSY, REASON_RULES_CHANGED, 0);
    } else if ((op_of(c)->sender & OP_CLIENT) != 0 &&
               (c->lease != 0 || c->proposer_term == 0)) {
        apply_client(a, c);
    } else if (c->lease != 0) {
        apply_refuse(a, BATON_NOT_ALLOWED, REASON_OP, (int64_t)c->op_case);
    } else {
        apply_leader(a, c);
    }
}

void registry_apply(struct registry *r, const struct registry_entry *entry,
                    struct registry_out *out)
{
    ASSERT(entry->index == r->applied + 1);
    ASSERT(entry->time_ms >= r->time_ms);
    r->applied = entry->index;
    r->time_ms = entry->time_ms;
    r->cluster_dirty = true;
    out->has_reply = entry->command != NULL;
    out->duplicate = false;
    out->reply = (struct reply){.revision = entry->index};
    out->compared_n = 0;
    out->events_n = 0;
    out->vacated_n = 0;
    out->roles_n = 0;
    revoked_expire(r);
    if (entry->command != NULL) {
        struct apply a = {
            .r = r,
            .index = entry->index,
            .term = entry->term,
            .time_ms = entry->time_ms,
            .version = entry->command->version,
            .out = out,
        };
        apply_command(&a, entry->command);
    }
    ASSERT(out->events_n <= EVENTS_MAX);
}
