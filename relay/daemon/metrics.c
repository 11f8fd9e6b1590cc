/* metrics.c - names and describes each metric of the relay, and writes the page
 * /metrics (metrics.h). To add a metric, add a row with its name, help text and
 * value to the table of its module. Each name gets the prefix baton_relay_. */
#include "relay/daemon/metrics.h"

#include <stdio.h>
#include <string.h>

#include "host/log/log.h"
#include "host/process_use.h"
#include "relay/cluster/uplinks.h"
#include "relay/edge/edge.h"
#include "relay/token/token_source.h"
#include "relay/webhook/reporter.h"
#include "transport/tls/tls.h"

/* --- metrics of each cluster ---------------------------------------------- */

#define CLUSTER_METRICS_MAX 48

/* The metrics of one uplink (the hub and connections for one cluster),
 * collected before any is written. */
struct cluster_metrics {
    char labels[NAME_BYTES_MAX + 16]; /* empty if there's one cluster */
    struct hub_counts hub;
    struct metric all[CLUSTER_METRICS_MAX];
    size_t n;
    struct metric_histogram histograms[2];
};

static void add(struct cluster_metrics *m, const struct metric *more, size_t n)
{
    ASSERT(m->n + n <= CLUSTER_METRICS_MAX);
    memcpy(&m->all[m->n], more, n * sizeof *more);
    m->n += n;
}

static void add_hub(struct cluster_metrics *m, const struct uplink *up)
{
    const struct hub_counts c = hub_count(up->hub);
    const struct metric all[] = {
        {"connections", "Devices connected.", c.connections},
        {"memberships", "Their memberships in rooms.", c.memberships},
        {"tabs", "Their tabs.", c.tabs},
        {"sessions", "Tabs with a session in the cluster.", c.sessions},
        {"leaders", "Tabs that lead their device or group.", c.leaders},
        {"stale", "1 if no majority of the cluster answers.", c.stale},
        {"frames_in_total", "Messages from browsers.", c.frames_in},
        {"frames_out_total", "Messages to browsers.", c.frames_out},
        {"presence_dropped_total",
         "Presence updates replaced by a newer one before they were sent.",
         c.dropped_presence},
        {"bulk_refused_total",
         "Messages of tabs refused because a queue was full.",
         c.refused_queue_full},
        {"closed_slow_total",
         "Connections closed because the client didn't read.", c.closed_slow},
        {"closed_rate_total",
         "Connections closed because they or their user sent too much.",
         c.closed_rate},
        {"fenced_total", "Messages dropped because of an old epoch.", c.fenced},
        {"silent_total",
         "Tabs that lost their session because they didn't answer.", c.silent},
        {"resumed_total", "Sessions taken over from another relay or lease.",
         c.resumed},
        {"opened_total", "Sessions opened.", c.opened},
        {"calls_total", "Requests to the cluster.", c.calls},
        {"calls_failed_total",
         "Requests that the cluster refused or didn't answer.", c.calls_failed},
        {"mails_total", "Messages to other relays.", c.mails},
        {"messages_sent_total", "Messages accepted from tabs.",
         c.messages_sent},
        {"messages_delivered_total", "Messages queued for a connection.",
         c.messages_delivered},
        {"messages_recovered_total",
         "Kept messages delivered to a device that had been away.",
         c.messages_recovered},
        {"messages_lost_total",
         "Direct messages that didn't reach a connection or relay, and gaps in "
         "kept ones.",
         c.messages_lost},
        {"messages_unkept_total",
         "Kept messages that went out early because the cluster was away or "
         "full.",
         c.messages_unkept},
        {"state_writes_total", "Writes of shared state for tabs.",
         c.state_writes},
        {"writes_late_total",
         "Writes and kept messages that had to wait for a sign of their "
         "client.",
         c.writes_late},
        {"state_reads_total", "Reads of shared data from the cluster.",
         c.state_reads},
        {"revocations_total", "Revocations of tokens read from the cluster.",
         up->revocations.read_n},
        {"lease", "The relay's lease, 0: none.", cluster_lease(up->cluster)},
    };
    m->hub = c;
    add(m, all, countof(all));
}

/* An upcall is a POST that carries a page's message to the app's backend.
 * add_hub() must have filled m->hub. */
static void add_upcalls(struct cluster_metrics *m)
{
    const struct hub_counts *c = &m->hub;
    const struct metric all[] = {
        {"upcalls_waiting", "Pages' messages that wait for backend-url.",
         c->upcalls_waiting},
        {"upcalls_running", "Those whose POST is under way.",
         c->upcalls_running},
        {"upcalls_total", "POSTs to backend-url that have ended.", c->upcalls},
        {"upcalls_failed_total",
         "Those that brought neither an answer nor a refusal.",
         c->upcalls_failed},
        {"upcalls_busy_total",
         "Messages for backend-url that found no room, or waited too long.",
         c->upcalls_busy},
    };
    add(m, all, countof(all));
}

static void add_backplane(struct cluster_metrics *m, const struct backplane *b)
{
    const struct backplane_counts c = backplane_count(b);
    const struct metric all[] = {
        {"peers", "Other relays that the registry knows.", c.peers},
        {"peers_connected", "Other relays with a connection to this one.",
         c.connected},
        {"receives_mail", "0 if mail from other relays doesn't reach this one.",
         c.receives},
        {"sends_mail",
         "0 if Redis doesn't take this relay's mail for all others.", c.sends},
        {"mail_sent_total", "Mail to other relays.", c.sent},
        {"mail_received_total", "Mail from other relays.", c.received},
        {"mail_dropped_total", "Mail to relays that couldn't be reached.",
         c.dropped},
    };
    add(m, all, countof(all));
}

static struct metric_histogram echoes_of(const struct hub_counts *c)
{
    struct metric_histogram h = {
        .name = "echo_seconds",
        .help = "From a ping to the echo of a tab's own JavaScript.",
        .first_bound_us = 1000,
        .decimals = 3,
        .buckets = c->echo_ms_le,
        .buckets_n = countof(c->echo_ms_le),
        .sum_us = c->echo_ms * 1000,
    };
    for (size_t i = 0; i < h.buckets_n; i++) {
        h.count += h.buckets[i];
    }
    return h;
}

static void add_histograms(struct cluster_metrics *m, const struct uplink *up)
{
    m->histograms[0] = echoes_of(&m->hub);
    m->histograms[1] = durations_histogram(
        cluster_command_times(up->cluster), "command_duration_seconds",
        "From a command for a tab to the cluster's answer, with network and "
        "retries, in whole milliseconds.");
}

/* The format requires all samples of one metric in a row. */
static void put_uplinks(struct exposition *x, const struct uplinks *u)
{
    struct cluster_metrics each[CLUSTER_MAP_CLUSTERS_MAX] = {0};
    for (uint32_t i = 0; i < u->n; i++) {
        struct cluster_metrics *m = &each[i];
        if (u->n > 1) {
            (void)snprintf(m->labels, sizeof m->labels, "cluster=\"%s\"",
                           u->all[i].name);
        }
        add_hub(m, &u->all[i]);
        add_upcalls(m);
        add_histograms(m, &u->all[i]);
        if (u->all[i].backplane != NULL) {
            add_backplane(m, u->all[i].backplane);
        }
        ASSERT(m->n == each[0].n);
    }
    for (size_t at = 0; at < each[0].n; at++) {
        exposition_head(x, &each[0].all[at]);
        for (uint32_t i = 0; i < u->n; i++) {
            exposition_sample(x, &each[i].all[at], each[i].labels);
        }
    }
    for (size_t at = 0; at < countof(each[0].histograms); at++) {
        exposition_histogram_head(x, &each[0].histograms[at]);
        for (uint32_t i = 0; i < u->n; i++) {
            exposition_histogram(x, &each[i].histograms[at], each[i].labels);
        }
    }
}

/* --- metrics of the whole relay ------------------------------------------- */

static void put_edge(struct exposition *x, const struct edge *edge)
{
    const struct edge_counts c = edge_count(edge);
    const struct metric ever[] = {
        {"accepted_total", "WebSockets and HTTP links accepted.", c.accepted},
        {"refused_origin_total",
         "Connections refused because of their page's origin.",
         c.refused_origin},
        {"refused_rate_total",
         "Connections closed because their address or user connects or sends "
         "too often.",
         c.refused_rate},
        {"refused_busy_total", "Connections closed because this relay is full.",
         c.refused_busy},
        {"refused_token_total", "Connections closed because of their token.",
         c.refused_token},
        {"unproven_total",
         "Valid tokens refused because they came without their device's key.",
         c.unproven},
        {"log_dropped_total", "Lines dropped because the log's reader is slow.",
         log_dropped()},
        {"revoked_total",
         "Connections and requests refused because their token was revoked.",
         c.revoked},
        {"tls_refused_total",
         "TLS handshakes with browsers that one side refused.",
         c.server.refused_tls},
        {"connections_max",
         "The most connections that this relay accepts of one namespace.",
         edge_connections_max(edge)},
        {"malformed_total", "Messages that break the protocol.", c.malformed},
        {"pages_total", "HTTP requests.", c.pages},
        {"received_bytes_total", "Bytes of messages from browsers.",
         c.server.bytes_in},
        {"sent_bytes_total", "Bytes of frames to browsers.",
         c.server.bytes_out},
        {"deflated_total", "Compressed frames to browsers.", c.server.deflated},
        {"deflate_saved_bytes_total", "Bytes that their compression saved.",
         c.server.deflate_saved_bytes},
        {"inflated_total", "Compressed messages from browsers.",
         c.server.inflated},
        {"http_links", "Connections that use HTTP instead of a WebSocket.",
         c.links},
        {"http_links_misrouted_total",
         "Requests that were meant for such a connection at another relay.",
         c.links_elsewhere},
        {"delayed_total",
         "Messages from browsers that waited for a later turn.", c.delayed},
        {"backend_requests_total", "Requests to /v1/.", c.requests},
        {"backend_failed_total", "Those that got an error.", c.requests_failed},
        {"watch_streams", "Open streams of /v1/watch.", c.streams},
        {"watch_events_total", "Events sent on them.", c.stream_events},
    };
    exposition_put_all(x, ever, countof(ever));
}

static void put_change_streams(struct exposition *x,
                               const struct metrics_from *from)
{
    const struct change_counts c = change_streams_count(from->change_streams);
    const struct metric all[] = {
        {"watch_namespaces",
         "Namespaces and lists of users followed for /v1/watch and "
         "webhook-events.",
         c.streams},
        {"watch_rows", "Leaders and tabs in their pictures.", c.rows},
        {"watch_backlog_bytes", "Events that a reader has yet to get.",
         c.backlog_bytes},
        {"watch_overruns_total",
         "Times that a reader was too slow for that backlog.", c.overruns},
        {"webhook_reporting",
         "Namespaces whose events this relay reports to the webhook.",
         reporters_leading(from->reporters)},
    };
    exposition_put_all(x, all, countof(all));
}

static void put_backend(struct exposition *x, const struct backend *b)
{
    const struct backend_counts c = backend_count(b);
    const struct metric api[] = {
        {"backend_messages_total", "Messages kept for /v1/send.", c.sent},
        {"backend_direct_total", "Direct messages and requests of /v1/send.",
         c.direct},
        {"backend_state_writes_total", "Writes by /v1/state.", c.writes},
        {"backend_late_total",
         "Writes and messages that were refused because they waited too long.",
         c.late},
        {"backend_state_reads_total", "Reads by /v1/state.", c.reads},
        {"backend_sessions",
         "Sessions of /v1/sessions that were renewed here within their TTL.",
         c.sessions},
        {"backend_renewals_waiting",
         "Renewals with wait_ms that have no answer yet.", c.renewals_waiting},
        {"backend_followers_waiting",
         "Requests to /v1/leader with wait_ms that have no answer yet.",
         c.followers_waiting},
        {"backend_sessions_expired_total",
         "Sessions closed because they weren't renewed.", c.sessions_expired},
    };
    exposition_put_all(x, api, countof(api));
    if (backend_webhook(b) == NULL) {
        return;
    }
    const struct webhook_counts w = webhook_count(backend_webhook(b));
    const struct metric hook[] = {
        {"webhook_queued", "POSTs that wait or are under way.", w.queued},
        {"webhook_delivered_total", "POSTs answered with 2xx.", w.delivered},
        {"webhook_failed_total", "Attempts that failed.", w.failed},
        {"webhook_dropped_total",
         "POSTs given up, or dropped from a full queue.", w.dropped},
        {"webhook_lookups_dropped_total",
         "Times that a user's devices couldn't be read or written.",
         c.lookups_dropped},
    };
    exposition_put_all(x, hook, countof(hook));
}

static void put_source(struct exposition *x, const struct token_source *source)
{
    const struct token_source_counts c = token_source_count(source);
    const struct metric now[] = {
        {"keys", "Keys that check tokens.", c.keys},
        {"keys_age_seconds",
         "Seconds since keys-url last returned keys; 0: never, or no keys-url.",
         c.age_ms / 1000},
    };
    const struct metric ever[] = {
        {"keys_fetched_total", "Times that keys-url returned keys.", c.fetched},
        {"keys_fetch_failed_total", "Times that keys-url returned no keys.",
         c.failed},
    };
    exposition_put_all(x, now, countof(now));
    exposition_put_all(x, ever, countof(ever));
}

/* TLS on both sides, for alarms before a certificate expires. */
static void put_certificates(struct exposition *x,
                             const struct metrics_from *from)
{
    const struct metric all[] = {
        {"certificate_ends_seconds",
         "When the certificate for browsers expires, in seconds since 1970; 0: "
         "none.",
         from->edge == NULL ? 0 : edge_certificate_end(from->edge).at_s},
        {"cluster_certificate_ends_seconds",
         "When the certificate for nodes and other relays expires, in seconds "
         "since 1970; 0: none.",
         tls_own_end(from->cluster_tls).at_s},
        {"cluster_tls_refused_total",
         "TLS handshakes with nodes and other relays that one side refused.",
         tls_refusals()},
    };
    exposition_put_all(x, all, countof(all));
}

size_t metrics_write(const struct metrics_from *from, char *out,
                     size_t out_bytes)
{
    struct exposition x = {
        .out = out, .bytes = out_bytes, .prefix = "baton_relay_"};
    const struct metric info = {"info", "Always 1.", 1};
    exposition_head(&x, &info);
    exposition_sample(&x, &info, "version=\"" BATON_VERSION "\"");
    put_uplinks(&x, from->uplinks);
    if (from->edge != NULL) {
        put_edge(&x, from->edge);
    }
    if (from->source != NULL) {
        put_source(&x, from->source);
    }
    if (from->backend != NULL) {
        put_backend(&x, from->backend);
    }
    if (from->change_streams != NULL) {
        put_change_streams(&x, from);
    }
    put_certificates(&x, from);
    process_use_metrics(&x);
    return exposition_finish(&x);
}
