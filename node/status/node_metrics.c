#include "node/status/node_metrics.h"

#include <stdio.h>

#include "node/node_state.h"
#include "node/overview/node_health.h"
#include "session/shared/read.h"

static void put_raft(struct node *n, struct exposition *x)
{
    const struct raft_config *config = raft_config_now(n->raft);
    const struct metric metrics[] = {
        {"raft_is_leader", "1 if this node leads.",
         raft_role_now(n->raft) == RAFT_LEADER},
        {"raft_has_leader", "1 if this node knows a leader.",
         raft_leader(n->raft) != 0},
        {"raft_term", "Current term.", raft_term_now(n->raft)},
        {"raft_commit_index", "Last committed entry.", raft_commit(n->raft)},
        {"raft_applied_index", "Last applied entry.", n->applied},
        {"raft_last_index", "Last entry in the log.", raft_last(n->raft)},
        {"raft_stored_index", "Last entry on disk.", node_stored_index(n)},
        {"raft_elections_won_total", "Times this node became leader.",
         n->counters.elections},
        {"raft_quarantined",
         "1 if this node keeps out of the cluster because its data is wrong.",
         n->quarantined},
        {"raft_voters", "Voters of the cluster, as this node knows it.",
         config->voters.n},
        {"raft_learners", "Members without a vote.", config->learners.n},
        {"checkpoints_total", "Checkpoints written.", n->counters.checkpoints},
        {"snapshots_sent_total", "Snapshots sent to peers.",
         n->counters.snapshots_sent},
        {"snapshots_installed_total", "Snapshots received and installed.",
         n->counters.snapshots_installed},
        /* One tenant's use is no reason to wake an operator. */
        {"alarms", "Alarms that aren't over, except that about quotas.",
         node_alarms_n(n) - node_fullest_alarms(n)},
        {"loop_stalls_total",
         "Times that the node's loop was blocked for half an election timeout.",
         n->counters.stalls},
    };
    exposition_put_all(x, metrics, countof(metrics));
}

static void put_registry(struct node *n, struct exposition *x)
{
    struct registry_counts counts;
    registry_counts(n->registry, &counts);
    const struct metric metrics[] = {
        {"sessions", "Open sessions.", counts.sessions},
        {"sessions_detached", "Sessions whose lease ended.", counts.detached},
        {"leases", "Live leases.", counts.leases},
        {"groups", "Groups.", counts.groups},
        {"devices", "Devices.", counts.devices},
        {"namespaces", "Namespaces.", counts.namespaces},
        {"sessions_max", "The cluster's limit for sessions.",
         counts.sessions_max},
        {"leases_max", "The cluster's limit for leases.", counts.leases_max},
        {"namespaces_max", "The cluster's limit for namespaces.",
         counts.namespaces_max},
        {"batons_held", "Scopes that have a leader.", counts.batons},
        {"watches", "Open watches on this node.", watches_count(n->watches)},
        {"watched_groups", "Groups in the sets of these watches.",
         watches_groups(n->watches)},
        {"entries_applied_total", "Log entries applied.",
         n->counters.entries_applied},
        {"events_total", "Events of applied entries.", n->counters.events},
        {"grants_total", "Batons granted.", n->counters.grants},
        {"claims_rejected_total", "False claims to lead that history records.",
         n->counters.claims_rejected},
        {"leases_expired_total",
         "Leases that this node, as leader, saw expire.", n->counters.expired},
        {"duplicates_total", "Retries answered from the client window.",
         n->counters.duplicates},
    };
    exposition_put_all(x, metrics, countof(metrics));
}

static void put_shared(struct node *n, struct exposition *x)
{
    struct shared_counts counts;
    registry_shared_counts(n->registry, &counts);
    const struct metric metrics[] = {
        {"shared_groups", "Groups that have shared data.", counts.groups},
        {"shared_keys", "Keys of shared state.", counts.keys},
        {"shared_messages", "Kept messages.", counts.messages},
        {"shared_bytes", "Size of all current values and kept messages.",
         counts.bytes},
        {"shared_old_bytes",
         "Size of replaced versions and deletions, which give way to writes.",
         counts.old_bytes},
        {"shared_bytes_max", "The cluster's limit for that size.",
         counts.bytes_max},
        {"erasures_pending",
         "Forgotten groups whose names this node's stored events may still "
         "have.",
         node_erasures(n)->groups_n},
        {"erasure_passes_total",
         "Passes that have erased such names from the stored events.",
         n->counters.erasure_passes},
    };
    exposition_put_all(x, metrics, countof(metrics));
}

static void put_requests(struct node *n, struct exposition *x)
{
    const struct metric metrics[] = {
        {"requests_total", "Requests received.", n->counters.requests},
        {"requests_bad_total",
         "Requests of an unknown version or without a correlation id.",
         n->counters.requests_bad},
        {"commands_total", "Commands proposed for clients.",
         n->counters.commands},
        {"commands_refused_total", "Commands refused.",
         n->counters.commands_refused},
        {"commands_throttled_total",
         "Commands that a namespace's quota or share kept from the log.",
         n->counters.commands_throttled},
        {"access_refused_total",
         "Requests and watches that access control refused.",
         n->counters.access_refused},
        {"passed_on_total",
         "Requests passed on to the leader, for clients that don't reach it.",
         n->counters.passed_on},
        {"commands_pending", "Commands waiting for their entry.",
         node_pending_n(n)},
        {"unknown_total", "Commands answered UNKNOWN at their deadline.",
         n->counters.unknown},
        {"reads_total", "Reads served.", n->counters.reads},
        {"reads_stale_total", "Reads served from this node's view.",
         n->counters.reads_stale},
        {"reads_failed_total", "Reads refused.", n->counters.reads_failed},
        {"renewals_total", "Heartbeats acknowledged.", n->counters.renewals},
        {"renewals_refused_total", "Heartbeats refused.",
         n->counters.renewals_refused},
    };
    exposition_put_all(x, metrics, countof(metrics));
    const struct metric_histogram commands = durations_histogram(
        &n->counters.command_times, "command_duration_seconds",
        "From a client's command to its answer, on the leader, in whole "
        "milliseconds.");
    exposition_histogram_head(x, &commands);
    exposition_histogram(x, &commands, "");
}

static void put_streams(struct node *n, struct exposition *x)
{
    struct transport_stats s;
    transport_stats(n->transport, &s);
    const struct metric metrics[] = {
        {"frames_undecodable_total",
         "Frames that could not be decoded; each closed its stream.",
         n->counters.undecodable + s.refused_undecodable},
        {"tls_refused_total",
         "TLS handshakes that this node or the other side refused.",
         s.refused_tls},
        {"connections", "Client connections.", s.clients},
        {"peers_connected", "Peers connected.", s.peers_connected},
        {"bytes_received_total", "Bytes received.", s.bytes_in},
        {"bytes_sent_total", "Bytes sent.", s.bytes_out},
        {"streams_refused_version_total",
         "Streams refused for their protocol version.", s.refused_version},
        {"streams_refused_cluster_total",
         "Streams refused because they are of another cluster.",
         s.refused_cluster},
        {"streams_refused_proof_total",
         "Streams refused because they didn't know the cluster's secret.",
         s.refused_proof},
        {"streams_refused_size_total",
         "Streams closed because a frame was too long.", s.refused_size},
        {"streams_refused_limit_total",
         "Streams refused because there were too many.", s.refused_limit},
        {"peers_silent_total",
         "Streams to peers closed because the peer didn't answer.",
         s.peers_silent},
        {"output_queue_bytes", "Bytes waiting to be sent.", s.queued_bytes},
        {"tls_certificate_ends_seconds",
         "When this node's certificate ends, in seconds since 1970; 0: no TLS.",
         s.tls_ends_s},
        {"tls_first_ends_seconds",
         "The same for the first of its certificate, authorities and "
         "revocation lists.",
         s.tls_first_end_s},
    };
    exposition_put_all(x, metrics, countof(metrics));
}

static void put_store(struct node *n, enum metrics_names names,
                      struct exposition *x)
{
    struct store_stats s;
    store_stats(n->store, &s);
    const struct metric_histogram commits = {
        .name = "store_commit_seconds",
        .help = "Time of one durable transaction.",
        .first_bound_us = 100,
        .decimals = 4,
        .buckets = s.commit_us_buckets,
        .buckets_n = countof(s.commit_us_buckets) - 1,
        .count = s.commits,
        .sum_us = s.commit_us_total,
    };
    const struct metric metrics[] = {
        {"store_batches_waiting", "Batches not yet on disk.",
         s.batches_waiting},
        {"store_queue_bytes", "Bytes not yet on disk.", s.queue_bytes},
        {"store_map_bytes", "Size of the database's map.", s.map_bytes},
        {"store_used_bytes", "Bytes of the map in use.", s.used_bytes},
        {"store_timeline_bytes", "Those of them that baton why's timeline has.",
         s.timeline_bytes},
    };
    const struct metric wait = {"store_oldest_wait_seconds",
                                "Age of the oldest batch not yet on disk.",
                                s.oldest_wait_us};
    const struct metric deprecated = {
        "store_oldest_wait_microseconds",
        "Deprecated: use baton_store_oldest_wait_seconds. "
        "/metrics?deprecated=0 leaves this out.",
        s.oldest_wait_us};
    exposition_histogram_head(x, &commits);
    exposition_histogram(x, &commits, "");
    exposition_put_all(x, metrics, countof(metrics));
    exposition_put_us(x, &wait);
    if (names == METRICS_ALL) {
        exposition_put_all(x, &deprecated, 1);
    }
}

/* --- the leader's view of each follower ----------------------------------- */

enum follower_metric {
    FOLLOWER_LAG,
    FOLLOWER_APPLY_LAG,
    FOLLOWER_CONTACT, /* in microseconds */
    FOLLOWER_VOTER,
    FOLLOWER_SNAPSHOT,
    FOLLOWER_METRICS,
};

static uint64_t distance(uint64_t ahead, uint64_t behind)
{
    return ahead > behind ? ahead - behind : 0;
}

static void follower_metrics(struct node *n, const struct raft_peer_view *view,
                             struct metric out[FOLLOWER_METRICS])
{
    const struct catchup *c = node_catchup(n, view->id);
    out[FOLLOWER_LAG] = (struct metric){
        "follower_lag_entries",
        "Entries of this leader that the follower hasn't stored.",
        distance(raft_last(n->raft), view->match)};
    out[FOLLOWER_APPLY_LAG] = (struct metric){
        "follower_apply_lag_entries",
        "Committed entries that the follower hasn't reported as applied.",
        distance(raft_commit(n->raft), c == NULL ? 0 : c->applied)};
    out[FOLLOWER_CONTACT] =
        (struct metric){"follower_last_contact_seconds",
                        "Time since the follower last answered this leader.",
                        distance(n->now_ms, view->heard_ms) * 1000};
    out[FOLLOWER_VOTER] = (struct metric){
        "follower_is_voter", "1 if the follower counts for majorities.",
        view->voter};
    out[FOLLOWER_SNAPSHOT] = (struct metric){
        "follower_takes_snapshot", "1 while the follower gets a snapshot.",
        view->snapshot};
}

/* Only a leader has these. */
static void put_followers(struct node *n, struct exposition *x)
{
    struct raft_peer_view views[RAFT_NODES_MAX * 2];
    const uint32_t count = raft_peers(n->raft, views);
    for (size_t at = 0; at < FOLLOWER_METRICS; at++) {
        for (uint32_t i = 0; i < count; i++) {
            struct metric all[FOLLOWER_METRICS];
            char label[32];
            follower_metrics(n, &views[i], all);
            (void)snprintf(label, sizeof label, "follower=\"%u\"", views[i].id);
            if (i == 0) {
                exposition_head(x, &all[at]);
            }
            if (at == FOLLOWER_CONTACT) {
                exposition_sample_us(x, &all[at], label);
            } else {
                exposition_sample(x, &all[at], label);
            }
        }
    }
}

/* --- the fullest namespaces ----------------------------------------------- */

#define NAME_LABEL_BYTES (2 * NAME_BYTES_MAX + 1)

/* A reader without a token gets a rank instead of the name. */
static void label_of(const struct node *n, struct bytes name, uint32_t rank,
                     char out[NAME_LABEL_BYTES])
{
    if (node_access_is_on(n) &&
        (!n->options.http_guarded || n->options.metrics_open)) {
        (void)snprintf(out, NAME_LABEL_BYTES, "hidden/%u", rank);
        return;
    }
    for (size_t i = 0; i < name.n; i++) {
        if (name.data[i] == '"' || name.data[i] == '\\') {
            *out++ = '\\';
        }
        *out++ = (char)name.data[i];
    }
    *out = '\0';
}

/* `m` has the name and the help. */
static void put_fullest(const struct node *n, struct metric m, bool limits,
                        struct exposition *x)
{
    struct usage fullest[FULLEST_N];
    const uint32_t count = node_fullest(n, fullest);
    if (count > 0) {
        exposition_head(x, &m);
    }
    for (uint32_t i = 0; i < count; i++) {
        char name[NAME_LABEL_BYTES];
        label_of(n, fullest[i].name, i + 1, name);
        for (enum quota_kind kind = 0; kind < QUOTA_KINDS; kind++) {
            char labels[NAME_LABEL_BYTES + 64];
            (void)snprintf(labels, sizeof labels,
                           "baton_namespace=\"%s\",quota=\"%s\"", name,
                           quota_name(kind));
            m.value = (limits ? fullest[i].limit : fullest[i].used).of[kind];
            if (!limits || m.value != 0) {
                exposition_sample(x, &m, labels);
            }
        }
    }
}

static void put_namespaces(const struct node *n, struct exposition *x)
{
    const struct metric used = {
        "namespace_used",
        "Use of the 16 namespaces that are nearest to a limit.", 0};
    const struct metric limit = {
        "namespace_limit", "Their quota, or else their present share.", 0};
    put_fullest(n, used, false, x);
    put_fullest(n, limit, true, x);
}

/* --- overdue jobs --------------------------------------------------------- */

static void put_jobs(const struct node *n, struct exposition *x)
{
    const struct metric all = {"jobs_overdue",
                               "Periodic jobs that haven't finished in time.",
                               node_overdue_count(n)};
    struct metric one = {"job_overdue_seconds",
                         "For how long, for up to 32 of these jobs.", 0};
    struct job_view jobs[OVERDUE_NAMED_MAX];
    const uint32_t count = node_overdue(n, jobs);
    exposition_put_all(x, &all, 1);
    if (count > 0) {
        exposition_head(x, &one);
    }
    for (uint32_t i = 0; i < count; i++) {
        char name[NAME_LABEL_BYTES];
        char job[NAME_LABEL_BYTES];
        char labels[2 * NAME_LABEL_BYTES + 64];
        label_of(n, codec_text(jobs[i].namespace_name), i + 1, name);
        label_of(n, codec_text(jobs[i].job), i + 1, job);
        (void)snprintf(labels, sizeof labels,
                       "baton_namespace=\"%s\",baton_job=\"%s\"", name, job);
        one.value = jobs[i].overdue_ms * 1000;
        exposition_sample_us(x, &one, labels);
    }
}

/* --- all metrics ---------------------------------------------------------- */

static void put_info(const struct node *n, struct exposition *x)
{
    const struct metric info = {"info", "Version of this node.", 1};
    char labels[sizeof n->options.version + 32];
    (void)snprintf(labels, sizeof labels, "version=\"%s\",node=\"%u\"",
                   n->options.version, n->options.id);
    exposition_head(x, &info);
    exposition_sample(x, &info, labels);
}

size_t node_metrics(struct node *n, enum metrics_names names,
                    char out[NODE_METRICS_BYTES])
{
    struct exposition x = {
        .out = out, .bytes = NODE_METRICS_BYTES, .prefix = "baton_"};
    put_info(n, &x);
    put_raft(n, &x);
    put_followers(n, &x);
    put_registry(n, &x);
    put_shared(n, &x);
    put_namespaces(n, &x);
    put_jobs(n, &x);
    put_requests(n, &x);
    put_streams(n, &x);
    put_store(n, names, &x);
    node_backup_metrics(n, &x);
    node_health_metrics(n, &x);
    if (n->options.host_metrics != NULL) {
        n->options.host_metrics(n->options.host_metrics_arg, &x);
    }
    const size_t written = exposition_finish(&x);
    ASSERT(written > 0);
    return written;
}
