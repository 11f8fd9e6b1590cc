/* The relays' findings. A relay gets none for a fault that a node or another
 * relay has caused. */
#include "health/relays.h"
#include "health/rules.h"
#include "util/text/span.h"

/* Each page answers a ping at least every 10 s. */
#define QUIET_MS 15000u
/* Later, the silence may just as well mean that the relay isn't needed. */
#define QUIET_OVER_MS 3600000u
/* Fewer may be the devices of one user who has lost the network. */
#define QUIET_CONNECTIONS_MIN 3u
#define ALMOST_FULL_PERCENT   80u
/* The restart of a single relay takes less. */
#define STOPPED_MS 30000u

/* One relay under examination. */
struct relay_exam {
    const struct cluster_status *cs;
    const struct relay_rows *rows;
    const Pb__RelayReport *report;
    const char *name;
    struct findings *f;
};

static void examine_service(const struct relay_exam *e)
{
    const Pb__RelayReport *r = e->report;
    const bool has_started = r->uptime_ms >= RELAY_SILENT_MS;
    if (r->refusal[0] != '\0') {
        findings_add_relay(e->f, FINDING_RELAY_REFUSED, e->name,
                           "The nodes refuse its lease. %s", r->refusal);
    } else if (r->keys == 0 && (has_started || r->keys_error[0] != '\0')) {
        findings_add_relay(
            e->f, FINDING_RELAY_NO_KEYS, e->name,
            "It has no keys for tokens, so it admits no page: %s.",
            r->keys_error[0] != '\0' ? r->keys_error : "keys-url is silent");
    } else if (r->redis_down) {
        findings_add_relay(e->f, FINDING_RELAY_NO_LINK, e->name,
                           "Redis doesn't carry its messages to or from other "
                           "relays.");
    } else if (e->cs->leader != 0 && r->not_ready[0] != '\0' && has_started) {
        findings_add_relay(e->f, FINDING_RELAY_NOT_READY, e->name,
                           "It says: %s", r->not_ready);
    } else if (e->cs->leader != 0 && r->slow) {
        findings_add_relay(e->f, FINDING_RELAY_SLOW, e->name,
                           "The cluster's answers reach it too late for tabs "
                           "to lead without gaps.");
    }
    if (r->keys > 0 && r->keys_error[0] != '\0') {
        findings_add_relay(e->f, FINDING_RELAY_OLD_KEYS, e->name,
                           "It can't fetch keys-url, so it would refuse the "
                           "tokens of a new key: %s.",
                           r->keys_error);
    }
    if (r->connections_max > 0 && r->connections >= r->connections_max) {
        findings_add_relay(e->f, FINDING_RELAY_FULL, e->name,
                           "All its %u connections are in use.",
                           r->connections_max);
    } else if (r->connections_max > 0 &&
               (uint64_t)r->connections * 100 >
                   (uint64_t)r->connections_max * ALMOST_FULL_PERCENT) {
        findings_add_relay(e->f, FINDING_RELAY_ALMOST_FULL, e->name,
                           "%u of its %u connections are in use.",
                           r->connections, r->connections_max);
    }
}

static bool hears(const Pb__StatusResult *s, uint64_t instance)
{
    for (size_t i = 0; s->relays != NULL && i < s->relays->n_relays; i++) {
        const Pb__RelayStatus *one = s->relays->relays[i];
        if (one->report != NULL && one->report->instance == instance) {
            return one->silent_ms < RELAY_SILENT_MS;
        }
    }
    return false;
}

static void examine_node_link(const struct relay_exam *e,
                              const Pb__BrokenLink *link)
{
    for (size_t i = 0; i < e->cs->nodes_n; i++) {
        const struct status_node *n = &e->cs->nodes[i];
        if (n->status == NULL || n->removed ||
            n->status->self->uptime_ms < RELAY_SILENT_MS ||
            hears(n->status, e->report->instance)) {
            continue;
        }
        if (link->id == n->id ||
            health_same(link->address, n->status->self->endpoint)) {
            findings_add_relay(e->f, FINDING_RELAY_NO_NODE, e->name,
                               "It can't reach node %u at %s, which runs: %s.",
                               n->id, link->address, link->why);
        }
    }
}

static void examine_peer_link(const struct relay_exam *e,
                              const Pb__BrokenLink *link)
{
    for (uint32_t i = 0; i < e->rows->n; i++) {
        const struct relay_row *peer = &e->rows->all[i];
        /* A relay that has just died still counts as ready. */
        if ((peer->state == RELAY_STATE_READY ||
             peer->state == RELAY_STATE_NO_REPORT) &&
            peer->status->silent_ms < RELAY_REPORT_MS * 3 / 2 &&
            peer->status->report->lease == link->id) {
            findings_add_relay(e->f, FINDING_RELAY_NO_LINK, e->name,
                               "Its pages' messages don't reach relay %s at "
                               "%s: %s.",
                               relay_row_name(peer).text, link->address,
                               link->why);
        }
    }
}

/* Pages that leave say goodbye one by one, so the last frame finds few. */
static void examine_pages(const struct relay_exam *e)
{
    const Pb__RelayReport *r = e->report;
    if (r->quiet_connections >= QUIET_CONNECTIONS_MIN &&
        r->quiet_ms >= QUIET_MS && r->quiet_ms < QUIET_OVER_MS) {
        findings_add_relay(e->f, FINDING_RELAY_NO_PAGES, e->name,
                           "All its %u connections went silent %s ago, and no "
                           "page has reached it since.",
                           r->quiet_connections, span_text(r->quiet_ms).text);
    }
}

static void examine_running(const struct relay_exam *e)
{
    const Pb__RelayReport *r = e->report;
    const struct vitals v = {.relay = e->name,
                             .symptoms = r->symptoms,
                             .symptoms_n = r->n_symptoms,
                             .memory_bytes = r->memory_bytes,
                             .memory_limit_bytes = r->memory_limit_bytes};
    rules_symptoms(&v, e->f);
    rules_relay_certificates(r, e->name, e->rows->wall_ms, e->f);
    examine_service(e);
    for (size_t i = 0; i < e->report->n_broken_nodes; i++) {
        examine_node_link(e, e->report->broken_nodes[i]);
    }
    for (size_t i = 0; i < e->report->n_broken_peers; i++) {
        examine_peer_link(e, e->report->broken_peers[i]);
    }
    examine_pages(e);
}

static void add_refused(const struct relay_exam *e, const Pb__RefusedRelay *r)
{
    if (r->tls) {
        findings_add_relay(e->f, FINDING_RELAY_REFUSED, e->name,
                           "For %s, a relay or another client at this address "
                           "has failed its TLS handshakes with a node: %s.",
                           span_text(r->since_ms).text, r->why);
    } else {
        findings_add_relay(e->f, FINDING_RELAY_REFUSED, e->name,
                           "The cluster has refused it for %s, so it serves no "
                           "page. %s",
                           span_text(r->since_ms).text, r->why);
    }
}

void rules_relays(const struct cluster_status *cs, struct findings *f)
{
    struct relay_rows rows;
    bool any_runs = false;
    health_relays(cs, &rows);
    if (rows.n == 0 && rows.stopped_ms >= STOPPED_MS) {
        findings_add(f, FINDING_RELAYS_STOPPED, 0,
                     "The last relay stopped %s ago, and none has started "
                     "since. Browsers and the HTTP API aren't served.",
                     span_text(rows.stopped_ms).text);
    }
    for (uint32_t i = 0; i < rows.n; i++) {
        any_runs |= rows.all[i].state < RELAY_STATE_VANISHED;
    }
    for (uint32_t i = 0; i < rows.n; i++) {
        const struct relay_row *row = &rows.all[i];
        const struct relay_name name = relay_row_name(row);
        const struct relay_exam e = {cs, &rows, relay_row_report(row),
                                     name.text, f};
        if (row->refused != NULL) {
            add_refused(&e, row->refused);
        } else if (row->state == RELAY_STATE_VANISHED) {
            findings_add_relay(
                f, any_runs ? FINDING_RELAY_VANISHED : FINDING_RELAYS_VANISHED,
                name.text,
                "No node has heard it for %s, and it didn't stop in order. It "
                "has died, hangs, or reaches no node.%s",
                span_text(row->status->silent_ms).text,
                any_runs ? "" : " No other relay runs.");
        } else if (e.report != NULL && !e.report->stopping) {
            examine_running(&e);
        }
    }
}
