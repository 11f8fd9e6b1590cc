#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "node/node_state.h"
#include "session/shared/read.h"

#define BATONS_MAX 20u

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
    out->note = n->quarantined ? n->quarantine_reason : out->note;
    out->version = n->options.version;
    out->log_first = raft_first(n->raft);
    out->log_last = raft_last(n->raft);
    out->stored = node_stored_index(n);
    out->checkpoint = node_checkpoint_index(n);
    out->disk_ms = stats.oldest_wait_us / 1000;
    out->uptime_ms = n->now_ms - n->started_ms;
    uint64_t heard = raft_last_contact_ms(n->raft);
    out->last_contact_ms = n->now_ms > heard ? n->now_ms - heard : 0;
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
                                ? "taking a snapshot"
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
    char *name = arena_alloc(a, 3 * NAME_BYTES_MAX + 3);
    char *holder = arena_alloc(a, 2 * NAME_BYTES_MAX + 3);
    if (name == NULL || holder == NULL) {
        return false;
    }
    (void)snprintf(
        name, 3 * NAME_BYTES_MAX + 3, "%.*s/%.*s%s%.*s",
        (int)scope->namespace_name.n, scope->namespace_name.data,
        (int)scope->group.n, scope->group.data, scope->group_scope ? "" : "/",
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

/* Adds the first few held scopes, for the table that people read. */
static void fill_batons(struct node *n, struct arena *a, Pb__StatusResult *out)
{
    Pb__HeldBaton *all = arena_alloc(a, BATONS_MAX * sizeof *all);
    out->batons = arena_alloc(a, BATONS_MAX * sizeof(void *));
    uint32_t end = registry_group_slots(n->registry);
    uint64_t time_ms = node_cluster_ms(n);
    ASSERT(all != NULL && out->batons != NULL);
    end = end > 4096 ? 4096 : end;
    for (uint32_t g = 1; g <= end && out->n_batons < BATONS_MAX; g++) {
        struct scope_view scope;
        uint32_t cursor = 0;
        if (registry_group_namespace(n->registry, g) == 0 ||
            !registry_group_scope(n->registry, g, &scope)) {
            continue;
        }
        if (scope.session != 0 &&
            add_baton(&scope, time_ms, a, &all[out->n_batons])) {
            out->batons[out->n_batons] = &all[out->n_batons];
            out->n_batons++;
        }
        while (out->n_batons < BATONS_MAX &&
               registry_group_device(n->registry, g, &cursor, &scope)) {
            if (scope.session != 0 &&
                add_baton(&scope, time_ms, a, &all[out->n_batons])) {
                out->batons[out->n_batons] = &all[out->n_batons];
                out->n_batons++;
            }
        }
    }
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
}

void status_fill(struct node *n, struct arena *a, Pb__StatusResult *out)
{
    struct registry_counts counts;
    struct transport_stats stats;
    registry_counts(n->registry, &counts);
    transport_stats(n->transport, &stats);
    pb__status_result__init(out);
    out->cluster = n->options.cluster;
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
    fill_limits(n, a, &counts, out);
    fill_batons(n, a, out);
    ASSERT(counts.batons >= out->n_batons);
    out->batons_more = counts.batons - out->n_batons;
    out->alarms = arena_alloc(a, (ALARMS_MAX + 1) * sizeof(char *));
    ASSERT(out->alarms != NULL);
    for (uint32_t i = 0; i < node_alarms_n(n); i++) {
        out->alarms[out->n_alarms++] = (char *)(uintptr_t)node_alarm_text(n, i);
    }
}

/* --- metrics -------------------------------------------------------------- */

struct text {
    char *out;
    size_t bytes;
    size_t n;
};

static void put(struct text *x, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
static void put(struct text *x, const char *format, ...)
{
    va_list args;
    if (x->n >= x->bytes) {
        return;
    }
    va_start(args, format);
    int n = vsnprintf(x->out + x->n, x->bytes - x->n, format, args);
    va_end(args);
    x->n += n > 0 ? (size_t)n : 0;
}

struct metric {
    const char *name;
    const char *type;
    const char *help;
    uint64_t value;
};

static void put_metrics(struct text *x, const struct metric *metrics, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        const struct metric *m = &metrics[i];
        put(x, "# HELP baton_%s %s\n# TYPE baton_%s %s\nbaton_%s %llu\n",
            m->name, m->help, m->name, m->type, m->name,
            (unsigned long long)m->value);
    }
}

static void put_raft(struct node *n, struct text *x)
{
    const struct metric metrics[] = {
        {"raft_is_leader", "gauge", "1 if this node leads.",
         raft_role_now(n->raft) == RAFT_LEADER},
        {"raft_has_leader", "gauge", "1 if this node knows a leader.",
         raft_leader(n->raft) != 0},
        {"raft_term", "gauge", "Current term.", raft_term_now(n->raft)},
        {"raft_commit_index", "gauge", "Last committed entry.",
         raft_commit(n->raft)},
        {"raft_applied_index", "gauge", "Last applied entry.", n->applied},
        {"raft_last_index", "gauge", "Last entry in the log.",
         raft_last(n->raft)},
        {"raft_stored_index", "gauge", "Last entry on disk.",
         node_stored_index(n)},
        {"raft_elections_won_total", "counter",
         "Times this node became leader.", n->counters.elections},
        {"raft_quarantined", "gauge",
         "1 if this node keeps out of the cluster because its data is wrong.",
         n->quarantined},
        {"checkpoints_total", "counter", "Checkpoints written.",
         n->counters.checkpoints},
        {"snapshots_sent_total", "counter", "Snapshots sent to peers.",
         n->counters.snapshots_sent},
        {"snapshots_installed_total", "counter",
         "Snapshots received and installed.", n->counters.snapshots_installed},
        {"alarms", "gauge", "Alarms that aren't over.", node_alarms_n(n)},
        {"loop_stalls_total", "counter",
         "Times that the node's loop was blocked for half an election timeout.",
         n->counters.stalls},
    };
    put_metrics(x, metrics, countof(metrics));
}

static void put_registry(struct node *n, struct text *x)
{
    struct registry_counts counts;
    registry_counts(n->registry, &counts);
    const struct metric metrics[] = {
        {"sessions", "gauge", "Open sessions.", counts.sessions},
        {"sessions_detached", "gauge", "Sessions whose lease ended.",
         counts.detached},
        {"leases", "gauge", "Live leases.", counts.leases},
        {"groups", "gauge", "Groups.", counts.groups},
        {"devices", "gauge", "Devices.", counts.devices},
        {"namespaces", "gauge", "Namespaces.", counts.namespaces},
        {"batons_held", "gauge", "Scopes that have a leader.", counts.batons},
        {"watches", "gauge", "Open watches on this node.",
         watches_count(n->watches)},
        {"entries_applied_total", "counter", "Log entries applied.",
         n->counters.entries_applied},
        {"events_total", "counter", "Events of applied entries.",
         n->counters.events},
        {"grants_total", "counter", "Batons granted.", n->counters.grants},
        {"claims_rejected_total", "counter",
         "False claims to lead that history records.",
         n->counters.claims_rejected},
        {"leases_expired_total", "counter",
         "Leases that this node, as leader, saw expire.", n->counters.expired},
        {"duplicates_total", "counter",
         "Retries answered from the client window.", n->counters.duplicates},
    };
    put_metrics(x, metrics, countof(metrics));
}

static void put_shared(struct node *n, struct text *x)
{
    struct shared_counts counts;
    registry_shared_counts(n->registry, &counts);
    const struct metric metrics[] = {
        {"shared_groups", "gauge", "Groups that have shared data.",
         counts.groups},
        {"shared_keys", "gauge", "Keys of shared state.", counts.keys},
        {"shared_messages", "gauge", "Kept messages.", counts.messages},
        {"shared_bytes", "gauge",
         "Size of all keys' versions and kept messages.", counts.bytes},
        {"shared_bytes_max", "gauge", "The cluster's limit for that size.",
         counts.bytes_max},
        {"erasures_pending", "gauge",
         "Forgotten groups whose names this node's stored events may still "
         "have.",
         node_erasures(n)->n},
    };
    put_metrics(x, metrics, countof(metrics));
}

static void put_requests(struct node *n, struct text *x)
{
    struct transport_stats s;
    transport_stats(n->transport, &s);
    const struct metric metrics[] = {
        {"requests_total", "counter", "Requests received.",
         n->counters.requests},
        {"requests_bad_total", "counter",
         "Requests of an unknown version or without a correlation id.",
         n->counters.requests_bad},
        {"frames_undecodable_total", "counter",
         "Frames that could not be decoded; each closed its stream.",
         n->counters.undecodable + s.refused_undecodable},
        {"tls_refused_total", "counter",
         "TLS handshakes that this node or the other side refused.",
         s.refused_tls},
        {"commands_total", "counter", "Commands proposed for clients.",
         n->counters.commands},
        {"commands_refused_total", "counter", "Commands refused.",
         n->counters.commands_refused},
        {"passed_on_total", "counter",
         "Requests passed on to the leader, for clients that don't reach it.",
         n->counters.passed_on},
        {"commands_pending", "gauge", "Commands waiting for their entry.",
         node_pending_n(n)},
        {"unknown_total", "counter",
         "Commands answered UNKNOWN at their deadline.", n->counters.unknown},
        {"reads_total", "counter", "Reads served.", n->counters.reads},
        {"reads_stale_total", "counter", "Reads served from this node's view.",
         n->counters.reads_stale},
        {"reads_failed_total", "counter", "Reads refused.",
         n->counters.reads_failed},
        {"renewals_total", "counter", "Heartbeats acknowledged.",
         n->counters.renewals},
        {"renewals_refused_total", "counter", "Heartbeats refused.",
         n->counters.renewals_refused},
        {"connections", "gauge", "Client connections.", s.clients},
        {"peers_connected", "gauge", "Peers connected.", s.peers_connected},
        {"bytes_received_total", "counter", "Bytes received.", s.bytes_in},
        {"bytes_sent_total", "counter", "Bytes sent.", s.bytes_out},
        {"streams_refused_version_total", "counter",
         "Streams refused for their protocol version.", s.refused_version},
        {"streams_refused_cluster_total", "counter",
         "Streams refused because they are of another cluster.",
         s.refused_cluster},
        {"streams_refused_proof_total", "counter",
         "Streams refused because they didn't know the cluster's secret.",
         s.refused_proof},
        {"streams_refused_size_total", "counter",
         "Streams closed because a frame was too long.", s.refused_size},
        {"streams_refused_limit_total", "counter",
         "Streams refused because there were too many.", s.refused_limit},
        {"peers_silent_total", "counter",
         "Streams to peers closed because the peer didn't answer.",
         s.peers_silent},
        {"output_queue_bytes", "gauge", "Bytes waiting to be sent.",
         s.queued_bytes},
        {"tls_certificate_ends_seconds", "gauge",
         "When this node's certificate ends, in seconds since 1970; 0: no TLS.",
         s.tls_ends_s},
    };
    put_metrics(x, metrics, countof(metrics));
}

static void put_store(struct node *n, struct text *x)
{
    struct store_stats s;
    uint64_t bound_us = 100;
    uint64_t sum = 0;
    store_stats(n->store, &s);
    put(x, "# HELP baton_store_commit_seconds Time of one durable "
           "transaction.\n# TYPE baton_store_commit_seconds histogram\n");
    for (size_t i = 0; i + 1 < countof(s.commit_us_buckets); i++) {
        sum += s.commit_us_buckets[i];
        put(x, "baton_store_commit_seconds_bucket{le=\"%.4f\"} %llu\n",
            (double)bound_us / 1e6, (unsigned long long)sum);
        bound_us *= 2;
    }
    put(x,
        "baton_store_commit_seconds_bucket{le=\"+Inf\"} %llu\n"
        "baton_store_commit_seconds_sum %.6f\n"
        "baton_store_commit_seconds_count %llu\n",
        (unsigned long long)s.commits, (double)s.commit_us_total / 1e6,
        (unsigned long long)s.commits);
    const struct metric metrics[] = {
        {"store_batches_waiting", "gauge", "Batches not yet on disk.",
         s.batches_waiting},
        {"store_queue_bytes", "gauge", "Bytes not yet on disk.", s.queue_bytes},
        {"store_oldest_wait_microseconds", "gauge",
         "Age of the oldest batch not yet on disk.", s.oldest_wait_us},
        {"store_map_bytes", "gauge", "Size of the database's map.",
         s.map_bytes},
        {"store_used_bytes", "gauge", "Bytes of the map in use.", s.used_bytes},
    };
    put_metrics(x, metrics, countof(metrics));
}

size_t status_metrics(struct node *n, char *out, size_t out_bytes)
{
    struct text x = {.out = out, .bytes = out_bytes};
    put(&x,
        "# HELP baton_info Version of this node.\n# TYPE baton_info "
        "gauge\nbaton_info{version=\"%s\",node=\"%u\"} 1\n",
        n->options.version, n->options.id);
    put_raft(n, &x);
    put_registry(n, &x);
    put_shared(n, &x);
    put_requests(n, &x);
    put_store(n, &x);
    return x.n < out_bytes ? x.n : out_bytes - 1;
}

/* --- the admin socket ----------------------------------------------------- */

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
    if (request->version != PROTOCOL_VERSION) {
        reply.status = PB__STATUS__UNSUPPORTED;
        reply.message = (char *)(uintptr_t) "unknown protocol version";
    } else if (request->op_case == PB__ADMIN_REQUEST__OP_STATUS) {
        status_fill(n, &n->answer, &status);
        reply.status_result = &status;
    } else if (request->op_case == PB__ADMIN_REQUEST__OP_METRICS) {
        size_t bytes_n = 128u << 10;
        reply.metrics = arena_alloc(&n->answer, bytes_n);
        ASSERT(reply.metrics != NULL);
        (void)status_metrics(n, reply.metrics, bytes_n);
    } else if (request->op_case == PB__ADMIN_REQUEST__OP_SET_LOG_LEVEL &&
               request->set_log_level->level <= 3) {
        n->options.log_level = (int)request->set_log_level->level;
        n->log_level_set = true;
        reply.message = (char *)(uintptr_t) "log level set";
    } else {
        reply.status = PB__STATUS__UNSUPPORTED;
        reply.message =
            (char *)(uintptr_t) "unknown admin request, or a level above 3";
    }
    size_t len = codec_encode(&reply.base, n->frame, FRAME_SCRATCH_BYTES);
    if (len > 0) {
        (void)transport_send(n->transport, conn, (struct bytes){n->frame, len});
    }
}
