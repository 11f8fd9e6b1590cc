#include <string.h>

#include "domain/bootstrap.h"
#include "domain/policy.h"
#include "session/apply.h"
#include "session/check.h"
#include "session/commands.h"
#include "session/election/election.h"
#include "session/emit.h"
#include "session/shared/group_data.h"
#include "session/table/find.h"

void settings_term_start(struct apply *a, const Pb__Command *command)
{
    wall_set(a->r, command->term_start->wall_ms);
}

/* Returns the node's position in the sorted list, or where to insert it. */
static uint32_t node_position(const struct registry *r, uint32_t node)
{
    uint32_t i = 0;
    while (i < r->nodes_n && r->nodes[i].node < node) {
        i++;
    }
    return i;
}

void settings_node_seen(struct apply *a, const Pb__Command *command)
{
    const Pb__NodeSeen *c = command->node_seen;
    struct registry *r = a->r;
    uint32_t i = node_position(r, c->node);
    uint32_t known = i < r->nodes_n && r->nodes[i].node == c->node;
    if (c->node == 0 || (!known && r->nodes_n == REGISTRY_NODES_MAX)) {
        apply_refuse(a, BATON_INVALID, REASON_UNKNOWN_NODE, c->node);
        return;
    }
    if (c->incarnation == 0) {
        /* The node was removed. Its number may go to another one later. */
        r->nodes_n -= known;
        memmove(&r->nodes[i], &r->nodes[i + known],
                (r->nodes_n - i) * sizeof r->nodes[0]);
        r->cluster_dirty = true;
        return;
    }
    if (!known) {
        memmove(&r->nodes[i + 1], &r->nodes[i],
                (r->nodes_n - i) * sizeof r->nodes[0]);
        r->nodes[i] = (struct seen_node){.node = c->node};
        r->nodes_n++;
    }
    struct seen_node *n = &r->nodes[i];
    struct node_past *past = &n->past;
    if (past->incarnation != c->incarnation) {
        /* A new directory counts its starts from the beginning. */
        *past = (struct node_past){.incarnation = c->incarnation};
    }
    if (c->boot >= past->record.boot) {
        past->record = (struct lineage_record){c->own, c->boot};
        past->commands = c->commands;
    }
    r->cluster_dirty = true;
    if (c->node == BOOTSTRAP_NODE) {
        return; /* no node has started */
    }
    struct event *e = emit_session(a, EVENT_NODE_SEEN, 0);
    e->attachment = c->node;
    e->epoch = past->record.boot;
}

bool registry_node(const struct registry *r, uint32_t node,
                   struct node_past *out)
{
    uint32_t i = node_position(r, node);
    if (i == r->nodes_n || r->nodes[i].node != node) {
        return false;
    }
    *out = r->nodes[i].past;
    return true;
}

/* 0: the command is refused. */
static pool_index add_namespace(struct apply *a, const char *name)
{
    struct registry *r = a->r;
    const uint64_t max = capacity_max(r, CAPACITY_NAMESPACES);
    if (r->objects_n[OBJECT_NAMESPACE] >= max) {
        apply_refuse(a, BATON_LIMIT, REASON_NAMESPACES_CLUSTER, (int64_t)max);
        return 0;
    }
    return make_namespace(r, a->index, check_bytes(name));
}

void settings_policy(struct apply *a, const Pb__Command *command)
{
    const Pb__SetPolicy *c = command->set_policy;
    struct registry *r = a->r;
    struct policy policy;
    uint32_t reason = REASON_NONE;
    int64_t detail = 0;
    ASSERT(check_name(c->namespace_) && c->policy != NULL);
    const Pb__Policy known = policy_of_version(c->policy, a->version);
    enum baton_status status =
        policy_from_message(&known, &policy, &reason, &detail);
    if (status != BATON_OK) {
        apply_refuse(a, status, reason, detail);
        return;
    }
    if (!r->shared.keeps_state &&
        policy.shared.shared_keep_ms == SHARED_IDLE_MS) {
        policy.shared.shared_keep_ms = 0; /* this cluster's default */
    }
    pool_index s = find_namespace(r, check_bytes(c->namespace_));
    if (s == 0 && policy_is_default(&policy)) {
        return; /* a namespace without sessions exists only for its policy */
    }
    s = s != 0 ? s : add_namespace(a, c->namespace_);
    if (s == 0) {
        return;
    }
    struct namespace_ *ns = namespace_at(r, s);
    ns->policy = policy;
    ns->policy_version = a->index;
    dirty_mark(r, OBJECT_NAMESPACE, s);
    struct event *e = emit_session(a, EVENT_POLICY_SET, 0);
    e->namespace_name = name_get(&r->names, ns->name);
    e->namespace_index = s;
    election_policy_changed(a, s);
    remove_namespace_if_empty(r, s);
}

void settings_quota(struct apply *a, const Pb__Command *command)
{
    const Pb__SetQuota *c = command->set_quota;
    struct registry *r = a->r;
    const struct quota asked = quota_from_message(c->quota);
    pool_index s = find_namespace(r, check_bytes(c->namespace_));
    struct quota quota =
        s != 0 ? namespace_at(r, s)->quota : (struct quota){{0}};
    for (uint32_t kind = 0; kind < QUOTA_KINDS; kind++) {
        if ((c->fields >> kind & 1) != 0) {
            quota.of[kind] = asked.of[kind];
        }
    }
    if (s == 0 && !quota_is_set(&quota)) {
        return;
    }
    s = s != 0 ? s : add_namespace(a, c->namespace_);
    if (s == 0) {
        return;
    }
    namespace_at(r, s)->quota = quota;
    dirty_mark(r, OBJECT_NAMESPACE, s);
    struct event *e = emit_session(a, EVENT_LIMITS_SET, 0);
    e->namespace_name = name_get(&r->names, namespace_at(r, s)->name);
    e->namespace_index = s;
    remove_namespace_if_empty(r, s);
}

/* Refuses a limit above half of the pool. 0 leaves it unchanged. */
static bool limit_fits(struct apply *a, uint64_t asked, uint32_t pool_n,
                       uint32_t reason)
{
    if (asked <= pool_n / 2) {
        return true;
    }
    apply_refuse(a, BATON_INVALID, reason, pool_n / 2);
    return false;
}

void settings_limits(struct apply *a, const Pb__Command *command)
{
    const Pb__SetLimits *c = command->set_limits;
    struct registry *r = a->r;
    if (!limit_fits(a, c->sessions_max, r->limits.sessions_n,
                    REASON_SESSIONS_CLUSTER) ||
        !limit_fits(a, c->leases_max, r->limits.leases_n,
                    REASON_LEASES_CLUSTER) ||
        !limit_fits(a, c->namespaces_max, r->limits.namespaces_n,
                    REASON_NAMESPACES_CLUSTER)) {
        return;
    }
    if (a->version >= COMMAND_VERSION_SHARED && c->shared_bytes_max != 0) {
        if (c->shared_bytes_max > shared_bytes_highest(r)) {
            apply_refuse(a, BATON_INVALID, REASON_SHARED_CLUSTER,
                         (int64_t)shared_bytes_highest(r));
            return;
        }
        r->shared.bytes_max = c->shared_bytes_max;
    }
    r->sessions_max = c->sessions_max != 0 ? c->sessions_max : r->sessions_max;
    r->leases_max = c->leases_max != 0 ? c->leases_max : r->leases_max;
    r->namespaces_max =
        c->namespaces_max != 0 ? c->namespaces_max : r->namespaces_max;
    r->cluster_dirty = true;
    if (a->version >= COMMAND_VERSION_ACCESS) {
        (void)emit_session(a, EVENT_LIMITS_SET, 0);
    }
}
