#include "relay/daemon/self_report.h"

#include <unistd.h>

#include "client/client.h"
#include "client/system.h"
#include "domain/relay_report.h"
#include "host/log/log.h"
#include "host/process_use.h"
#include "relay/cluster/report_links.h"
#include "relay/daemon/readiness.h"
#include "relay/daemon/self_symptoms.h"
#include "relay/edge/edge.h"
#include "relay/token/token_source.h"
#include "transport/tls/tls.h"

/* With these limits, a report fits the 4 KiB that a node keeps. */
#define BROKEN_MAX 4
#define TEXT_BYTES 256
/* A relay that works has its lease and its keys by its first report. */
#define FIRST_REPORT_MS 500
#define CLOSES_OF_PROXY 10

/* A report, and the memory of its fields. */
struct report_draft {
    Pb__RelayReport report;
    Pb__BrokenLink nodes[BROKEN_MAX], *node_list[BROKEN_MAX];
    Pb__BrokenLink peers[BROKEN_MAX], *peer_list[BROKEN_MAX];
    Pb__RelayCertificate certificates[2], *certificate_list[2];
    struct symptom_list symptoms;
    char host[65];
    char refusal[BATON_MESSAGE_BYTES];
};

/* Encoding only reads the texts of a message. */
static char *shown(const char *text)
{
    return (char *)(uintptr_t)text;
}

static void add_certificate(struct report_draft *d, const char *what,
                            struct tls_end end)
{
    if (end.at_s == 0) {
        return;
    }
    Pb__RelayCertificate *c = &d->certificates[d->report.n_certificates];
    pb__relay_certificate__init(c);
    c->what = shown(what);
    c->ends_ms = end.at_s * 1000;
    c->begins_ms = end.from_s * 1000;
    c->is_other = end.is_other;
    d->certificate_list[d->report.n_certificates++] = c;
    d->report.certificates = d->certificate_list;
}

static void describe_process(struct report_draft *d,
                             const struct metrics_from *from)
{
    Pb__RelayReport *r = &d->report;
    r->name = shown(from->uplinks->o.label);
    (void)gethostname(d->host, sizeof d->host - 1);
    r->host = d->host;
    r->version = shown(BATON_VERSION);
    r->connections_max = edge_connections_max(from->edge);
    r->keys = (uint32_t)token_source_count(from->source).keys;
    r->keys_error = shown(token_source_error(from->source));
    add_certificate(d, RELAY_SITE_CERTIFICATE,
                    edge_certificate_end(from->edge));
    const struct tls_end end = tls_first_end(from->cluster_tls);
    add_certificate(d, end.what, end);
    r->memory_bytes = process_use_memory();
    r->memory_limit_bytes = process_use_memory_limit();
}

static void describe_backplane(struct report_draft *d, struct backplane *b)
{
    Pb__RelayReport *r = &d->report;
    struct backplane_fault faults[BROKEN_MAX];
    const struct backplane_counts c = backplane_count(b);
    r->peers = c.peers;
    r->peers_connected = c.connected;
    r->redis_down = c.has_failed && !(c.receives && c.sends);
    r->broken_peers = d->peer_list;
    r->n_broken_peers = backplane_test(b, faults, BROKEN_MAX);
    for (size_t i = 0; i < r->n_broken_peers; i++) {
        pb__broken_link__init(&d->peers[i]);
        d->peers[i].id = faults[i].lease;
        d->peers[i].address = shown(faults[i].address);
        d->peers[i].why = shown(faults[i].why);
        d->peer_list[i] = &d->peers[i];
    }
}

static void describe_uplink(struct report_draft *d, const struct uplink *up,
                            const struct report_target *t)
{
    Pb__RelayReport *r = &d->report;
    const struct hub_counts c = hub_count(up->hub);
    r->lease = cluster_lease(up->cluster);
    r->connections = (uint32_t)c.connections;
    r->lag_ms = min_u64(baton_watch_age_ms(up->baton, 0), r->uptime_ms);
    r->stale = up->stale;
    r->slow = up->slow;
    (void)client_forbidden(up->baton, d->refusal);
    d->refusal[TEXT_BYTES - 1] = '\0';
    r->refusal = d->refusal;
    r->n_symptoms = symptoms_list(&t->symptoms, &d->symptoms);
    r->symptoms = d->symptoms.pointers;
    r->broken_nodes = d->node_list;
    r->n_broken_nodes = report_links_broken(t->links, d->nodes, BROKEN_MAX);
    for (size_t i = 0; i < r->n_broken_nodes; i++) {
        d->node_list[i] = &d->nodes[i];
    }
    if (up->backplane != NULL) {
        describe_backplane(d, up->backplane);
    }
}

/* A page may leave with nothing but a WebSocket close frame. Many of those at
 * once are rather from a proxy that stops. */
static void note_pages(struct report_target *t, const struct uplink *up,
                       const struct edge *edge, uint64_t now_ms)
{
    const struct hub_counts c = hub_count(up->hub);
    const uint64_t closes_n = edge_count(edge).server.closed_by_peer;
    const bool some_left =
        closes_n > t->closes_n && closes_n - t->closes_n < CLOSES_OF_PROXY;
    t->closes_n = closes_n;
    if (c.frames_in != t->frames_n || some_left || t->frames_ms == 0) {
        t->frames_n = c.frames_in;
        t->frames_ms = now_ms;
        t->connections_n = (uint32_t)c.connections;
    }
}

static void send_report(struct self_report *s, const struct metrics_from *from,
                        uint32_t at, uint64_t now_ms)
{
    const struct uplink *up = &from->uplinks->all[at];
    struct report_target *t = &s->targets[at];
    struct report_draft d = {.report = PB__RELAY_REPORT__INIT};
    d.report.instance = s->instance;
    d.report.uptime_ms = now_ms - s->started_ms;
    d.report.stopping = s->stopping || up->retired;
    note_pages(t, up, from->edge, now_ms);
    d.report.quiet_ms = now_ms - t->frames_ms;
    d.report.quiet_connections = t->connections_n;
    self_symptoms_turn(&t->symptoms, from, up, now_ms);
    describe_process(&d, from);
    describe_uplink(&d, up, t);
    const struct readiness_question q = {.uplinks = from->uplinks,
                                         .has_keys = d.report.keys > 0};
    d.report.not_ready = shown(readiness_obstacle(&q, up));
    report_links_send(t->links, &d.report, now_ms);
}

static bool open_links(struct report_target *t, const struct relay_config *c,
                       const struct uplink *up)
{
    char error[512];
    const bool tls = c->cluster_tls_ca[0] != '\0';
    const struct link_loop_options o = {
        .tls_ca_file = tls ? c->cluster_tls_ca : NULL,
        .tls_cert_key_file = tls ? c->cluster_tls_cert_key : NULL,
        .tls_key_file = c->cluster_tls_key,
    };
    t->links = report_links_open(up->baton, &o, error, sizeof error);
    if (t->links == NULL && !t->has_failed) {
        t->has_failed = true;
        log_write(LOG_WARN, "relay_not_listed why=\"%s\"", error);
    }
    return t->links != NULL;
}

uint64_t self_report_turn(struct self_report *s,
                          const struct metrics_from *from, uint64_t now_ms)
{
    const struct uplinks *u = from->uplinks;
    if (now_ms < s->turn_ms) {
        return s->turn_ms;
    }
    const bool due = now_ms >= s->report_ms;
    s->report_ms = due ? now_ms + RELAY_REPORT_MS : s->report_ms;
    s->turn_ms = s->report_ms;
    for (uint32_t i = 0; i < u->n; i++) {
        struct report_target *t = &s->targets[i];
        if (t->links == NULL && !open_links(t, u->o.config, &u->all[i])) {
            continue;
        }
        if (due) {
            /* The answers to the previous report count for this one. */
            (void)report_links_turn(t->links, now_ms);
            send_report(s, from, i, now_ms);
        }
        s->turn_ms = min_u64(s->turn_ms, report_links_turn(t->links, now_ms));
    }
    return s->turn_ms;
}

struct self_report self_report_make(uint64_t random)
{
    const uint64_t now_ms = client_now_ms();
    /* JavaScript's numbers have 53 bits. */
    return (struct self_report){.instance = random >> 12 | 1,
                                .started_ms = now_ms,
                                .report_ms = now_ms + FIRST_REPORT_MS};
}

void self_report_stop(struct self_report *s, const struct metrics_from *from,
                      uint64_t now_ms)
{
    s->stopping = true;
    s->report_ms = now_ms;
    s->turn_ms = now_ms;
    (void)self_report_turn(s, from, now_ms);
}
