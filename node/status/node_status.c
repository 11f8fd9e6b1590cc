#include <stdio.h>
#include <string.h>

#include "domain/contender.h"
#include "domain/older_texts.h"
#include "node/node_state.h"
#include "node/overview/node_health.h"
#include "node/status/node_metrics.h"
#include "session/shared/read.h"

#define PATH_BYTES (3 * NAME_BYTES_MAX + 3)
#define BATONS_MAX 20u
/* The search for them ends here, however many devices have no holder. */
#define DEVICES_MAX 4096u

const char *status_role(const struct node *n)
{
    const struct raft_config *config = raft_config_now(n->raft);
    if (n->quarantined) {
        return "quarantined";
    }
    switch (raft_role_now(n->raft)) {
    case RAFT_LEADER:
        return "leader";
    case RAFT_CANDIDATE:
    case RAFT_PRECANDIDATE:
        return "candidate";
    case RAFT_FOLLOWER:
        break;
    }
    for (uint32_t i = 0; i < config->learners.n; i++) {
        if (config->learners.ids[i] == n->options.id) {
            return "learner";
        }
    }
    return "follower";
}

static void fill_addresses(const struct node *n, Pb__NodeStatus *out)
{
    const struct node_member *m = node_member_find(n, out->id);
    if (m != NULL) {
        out->endpoint =
            (char *)(uintptr_t)m->client; /* encoding only reads it */
        out->http = (char *)(uintptr_t)m->http;
    }
}

static void fill_self(struct node *n, Pb__NodeStatus *out)
{
    struct store_stats stats;
    store_stats(n->store, &stats);
    pb__node_status__init(out);
    out->id = n->options.id;
    fill_addresses(n, out);
    out->role = (char *)(uintptr_t)status_role(n);
    out->term = raft_term_now(n->raft);
    out->commit = raft_commit(n->raft);
    out->applied = n->applied;
    out->match = raft_last(n->raft);
    out->quarantined = n->quarantined;
    out->note = n->quarantined ? n->quarantine_reason : node_advice_note(n);
    out->version = n->options.version;
    out->data_key = n->options.data_key;
    out->log_first = raft_first(n->raft);
    out->log_last = raft_last(n->raft);
    out->stored = node_stored_index(n);
    out->checkpoint = node_checkpoint_index(n);
    out->disk_ms = stats.oldest_wait_us / 1000;
    out->uptime_ms = n->now_ms - n->started_ms;
    uint64_t heard = raft_last_contact_ms(n->raft);
    out->last_contact_ms = n->now_ms > heard ? n->now_ms - heard : 0;
    out->leader_priority = n->options.leader_priority;
    out->contact_unknown = !raft_contacted(n->raft);
}

static void fill_peer(struct node *n, const struct raft_peer_view *view,
                      Pb__NodeStatus *out)
{
    const struct catchup *c = node_catchup(n, view->id);
    pb__node_status__init(out);
    out->id = view->id;
    fill_addresses(n, out);
    out->role = (char *)(uintptr_t)(view->learner ? "learner" : "follower");
    out->term = raft_term_now(n->raft);
    out->match = view->match;
    out->commit = min_u64(view->match, raft_commit(n->raft));
    out->applied = c == NULL ? 0 : c->applied;
    out->quarantined = view->quarantined;
    out->last_contact_ms =
        n->now_ms > view->heard_ms ? n->now_ms - view->heard_ms : 0;
    out->note =
        (char *)(uintptr_t)(view->snapshot
                                ? SAYS_SNAPSHOT
                                : (c != NULL && !c->up ? "not connected" : ""));
}

static void fill_nodes(struct node *n, struct arena *a, Pb__StatusResult *out)
{
    struct raft_peer_view views[RAFT_NODES_MAX * 2];
    uint32_t count = raft_peers(n->raft, views);
    Pb__NodeStatus *all = arena_alloc(a, (count + 1) * sizeof *all);
    out->nodes = arena_alloc(a, (count + 1) * sizeof(void *));
    ASSERT(all != NULL && out->nodes != NULL);
    for (uint32_t i = 0; i < count; i++) {
        fill_peer(n, &views[i], &all[i]);
        out->nodes[out->n_nodes++] = &all[i];
    }
}

static bool add_baton(const struct scope_view *scope, uint64_t time_ms,
                      struct arena *a, Pb__HeldBaton *out)
{
    char *name = arena_alloc(a, PATH_BYTES);
    char *holder = arena_alloc(a, 2 * NAME_BYTES_MAX + 3);
    if (name == NULL || holder == NULL) {
        return false;
    }
    (void)snprintf(
        name, PATH_BYTES, "%.*s/%.*s%s%.*s", (int)scope->namespace_name.n,
        scope->namespace_name.data, (int)scope->group.n, scope->group.data,
        scope->group_scope ? "" : "/",
        scope->group_scope ? 0 : (int)scope->device.n, scope->device.data);
    (void)snprintf(holder, 2 * NAME_BYTES_MAX + 3, "%.*s/%.*s",
                   (int)scope->holder_device.n, scope->holder_device.data,
                   (int)scope->holder_tab.n, scope->holder_tab.data);
    pb__held_baton__init(out);
    out->scope = name;
    out->holder = holder;
    out->epoch = scope->epoch;
    out->since_ms =
        time_ms > scope->granted_ms ? time_ms - scope->granted_ms : 0;
    return true;
}

/* Turns the row of a role's group into the role's. False: it is no role. */
static bool name_role(const struct node *n, uint64_t holder, struct arena *a,
                      Pb__HeldBaton *out)
{
    struct session_view s;
    if (registry_session(n->registry, holder, &s) != BATON_OK ||
        !s.contender.is_role || s.device_epoch == 0) {
        return false;
    }
    const Pb__Contender *names = answer_contender(&s.contender, a);
    struct contender_text *text = arena_alloc(a, sizeof *text);
    char *scope = arena_alloc(a, PATH_BYTES);
    char *role_of = arena_alloc(a, PATH_BYTES);
    if (names == NULL || text == NULL || scope == NULL || role_of == NULL) {
        return false;
    }
    *text = contender_text(answer_text(s.namespace_name), answer_text(s.parent),
                           names);
    (void)snprintf(scope, PATH_BYTES, "%s/" SLOT_DEVICE, out->scope);
    (void)snprintf(role_of, PATH_BYTES, "%s/%s%s%s",
                   answer_text(s.namespace_name), answer_text(s.parent),
                   names->per_device ? "/" : "",
                   names->per_device ? names->device : "");
    out->scope = scope;
    out->role = names->pool;
    out->role_of = role_of;
    out->holder = text->holder;
    out->epoch = s.device_epoch;
    return true;
}

/* Adds the first few held scopes, for the table that people read. Returns how
 * many it covers: a role's row stands for its group's and its device's. */
static uint64_t fill_batons(struct node *n, struct arena *a,
                            Pb__StatusResult *out)
{
    Pb__HeldBaton *all = arena_alloc(a, BATONS_MAX * sizeof *all);
    out->batons = arena_alloc(a, BATONS_MAX * sizeof(void *));
    uint32_t end = registry_group_index_max(n->registry);
    uint64_t time_ms = node_cluster_ms(n);
    uint32_t devices_n = 0;
    uint32_t roles_n = 0;
    ASSERT(all != NULL && out->batons != NULL);
    end = end > 4096 ? 4096 : end;
    for (uint32_t g = 1; g <= end && out->n_batons < BATONS_MAX; g++) {
        struct scope_view scope;
        uint32_t cursor = 0;
        turn_charge(n, WORK_ROW, 1);
        if (registry_group_namespace(n->registry, g) == 0 ||
            !registry_group_scope(n->registry, g, &scope)) {
            continue;
        }
        if (scope.session != 0 &&
            add_baton(&scope, time_ms, a, &all[out->n_batons])) {
            out->batons[out->n_batons] = &all[out->n_batons];
            out->n_batons++;
            if (name_role(n, scope.session, a, &all[out->n_batons - 1])) {
                roles_n++;
                continue;
            }
        }
        while (out->n_batons < BATONS_MAX && devices_n++ < DEVICES_MAX &&
               registry_group_device(n->registry, g, &cursor, &scope)) {
            turn_charge(n, WORK_ROW, 1);
            if (scope.session != 0 &&
                add_baton(&scope, time_ms, a, &all[out->n_batons])) {
                out->batons[out->n_batons] = &all[out->n_batons];
                out->n_batons++;
            }
        }
    }
    return out->n_batons + roles_n;
}

static void fill_lowered(const struct registry *r, struct arena *a,
                         Pb__StatusResult *out)
{
    struct capacity binding = {.sizes_n = 0};
    for (enum capacity_kind kind = 0; kind < CAPACITY_KINDS; kind++) {
        if (capacity_binding(r, kind) != NULL) {
            binding.limits[kind] = *capacity_binding(r, kind);
        }
    }
    struct capacity_message *memory = arena_alloc(a, sizeof *memory);
    Pb__SetLimits *set = arena_alloc(a, sizeof *set);
    ASSERT(memory != NULL && set != NULL);
    const Pb__Room *m = capacity_encode(&binding, memory);
    pb__set_limits__init(set);
    set->sessions_max = capacity_configured(r, CAPACITY_SESSIONS);
    set->leases_max = capacity_configured(r, CAPACITY_LEASES);
    set->namespaces_max = capacity_configured(r, CAPACITY_NAMESPACES);
    set->shared_bytes_max = capacity_configured(r, CAPACITY_SHARED);
    out->lowered = m->limits;
    out->n_lowered = m->n_limits;
    out->limits_set = m->n_limits > 0 ? set : NULL;
}

static void fill_limits(struct node *n, struct arena *a,
                        const struct registry_counts *counts,
                        Pb__StatusResult *out)
{
    struct shared_counts shared;
    registry_shared_counts(n->registry, &shared);
    out->namespaces = counts->namespaces;
    out->shared_bytes = shared.bytes;
    out->limits = arena_alloc(a, sizeof *out->limits);
    ASSERT(out->limits != NULL);
    pb__set_limits__init(out->limits);
    out->limits->sessions_max = counts->sessions_max;
    out->limits->leases_max = counts->leases_max;
    out->limits->namespaces_max = counts->namespaces_max;
    out->limits->shared_bytes_max = shared.bytes_max;
    fill_lowered(n->registry, a, out);
}

void status_fill(struct node *n, struct arena *a, Pb__StatusResult *out)
{
    struct registry_counts counts;
    struct transport_stats stats;
    registry_counts(n->registry, &counts);
    transport_stats(n->transport, &stats);
    pb__status_result__init(out);
    out->cluster = n->options.cluster;
    const struct bootstrap bootstrap = node_bootstrap(n);
    out->bootstrap_id = bootstrap.id;
    out->bootstrap_pending = bootstrap.pending;
    out->cluster_name = n->options.cluster_name;
    out->node = n->options.id;
    out->leader = raft_leader(n->raft);
    out->sessions = counts.sessions;
    out->leases = counts.leases;
    out->scopes = counts.groups + counts.devices;
    out->groups = counts.groups;
    out->devices = counts.devices;
    out->watches = watches_count(n->watches);
    out->connections = stats.clients;
    out->config = raft_config_now(n->raft)->index;
    const struct state_hash *hash = node_hash_last(n);
    if (hash != NULL) {
        out->state_hash = hash->hash;
        out->state_hash_index = hash->index;
    }
    out->self = arena_alloc(a, sizeof *out->self);
    ASSERT(out->self != NULL);
    fill_self(n, out->self);
    fill_nodes(n, a, out);
    out->backup = node_backup_status(n, a);
    fill_limits(n, a, &counts, out);
    const uint64_t covered_n = fill_batons(n, a, out);
    ASSERT(counts.batons >= covered_n);
    out->batons_more = counts.batons - covered_n;
    out->alarms = arena_alloc(a, (ALARMS_MAX + 1) * sizeof(char *));
    out->alarm_kinds = arena_alloc(a, ALARMS_MAX * sizeof *out->alarm_kinds);
    ASSERT(out->alarms != NULL);
    ASSERT(out->alarm_kinds != NULL);
    for (uint32_t i = 0; i < node_alarms_n(n); i++) {
        out->alarms[out->n_alarms++] = (char *)(uintptr_t)node_alarm_text(n, i);
        out->alarm_kinds[out->n_alarm_kinds++] = node_alarm_kind(n, i);
    }
}

/* --- the admin socket ----------------------------------------------------- */

/* `set` NULL: only tells the level. See also node_log_level(). */
static void answer_log_level(struct node *n, const Pb__SetLogLevel *set,
                             Pb__AdminReply *reply)
{
    static const char *const names[] = {"error", "warn", "info", "debug"};
    const char *before = names[n->options.log_level];
    if (set != NULL) {
        n->options.log_level = (int)set->level;
        n->log_level_set = true;
        reply->message = (char *)(uintptr_t)"log level set";
        node_log(n, 1, "log_level_set level=%s before=%s", names[set->level],
                 before);
    }
    reply->log_level = (char *)(uintptr_t)names[n->options.log_level];
    reply->log_level_before = (char *)(uintptr_t)before;
}

void status_admin(struct node *n, uint64_t conn, struct bytes body)
{
    Pb__AdminReply reply = PB__ADMIN_REPLY__INIT;
    Pb__StatusResult status;
    arena_reset(&n->input);
    arena_reset(&n->answer);
    const Pb__AdminRequest *request =
        codec_decode_admin_request(body, &n->input);
    if (request == NULL) {
        n->counters.undecodable++;
        transport_conn_close(n->transport, conn, "undecodable frame");
        return;
    }
    if (request->version == PROTOCOL_VERSION &&
        request->op_case == PB__ADMIN_REQUEST__OP_GET_SNAPSHOT) {
        node_backup_request(n, conn, request->get_snapshot);
        return;
    }
    if (request->version != PROTOCOL_VERSION) {
        reply.status = PB__STATUS__UNSUPPORTED;
        reply.message = (char *)(uintptr_t)"unknown protocol version";
    } else if (request->op_case == PB__ADMIN_REQUEST__OP_STATUS) {
        status_fill(n, &n->answer, &status);
        reply.status_result = &status;
        if (request->status->overview) {
            node_health_admin(n, &reply);
        }
    } else if (request->op_case == PB__ADMIN_REQUEST__OP_METRICS) {
        reply.metrics = arena_alloc(&n->answer, NODE_METRICS_BYTES);
        ASSERT(reply.metrics != NULL);
        (void)node_metrics(n,
                           request->metrics->without_deprecated
                               ? METRICS_WITHOUT_DEPRECATED
                               : METRICS_ALL,
                           reply.metrics);
    } else if (request->op_case == PB__ADMIN_REQUEST__OP_RECOVER_ACCESS) {
        node_access_recover(n, request->recover_access, &reply);
    } else if (request->op_case == PB__ADMIN_REQUEST__OP_GET_LOG_LEVEL) {
        answer_log_level(n, NULL, &reply);
    } else if (request->op_case == PB__ADMIN_REQUEST__OP_SET_LOG_LEVEL &&
               request->set_log_level->level <= 3) {
        answer_log_level(n, request->set_log_level, &reply);
    } else {
        reply.status = PB__STATUS__UNSUPPORTED;
        reply.message =
            (char *)(uintptr_t)"unknown admin request, or a level above 3";
    }
    size_t len = codec_encode(&reply.base, n->frame, FRAME_SCRATCH_BYTES);
    turn_charge(n, WORK_BYTE, len);
    if (len > 0) {
        (void)transport_send(n->transport, conn, (struct bytes){n->frame, len});
    }
}
