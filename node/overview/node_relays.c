#include "node/overview/node_relays.h"

#include <stdio.h>

#include "domain/placement.h"
#include "domain/relay_report.h"
#include "node/node_state.h"
#include "session/namespaces.h"

/* A pass takes four minutes for a million groups. Only older relays need it. */
#define LOOK_MS      500u
#define LOOK_SLOTS_N 2048u
/* After a start of the node, relays have this long to report again. */
#define RETURN_MS 30000u

void node_relays_fini(struct node *n)
{
    relay_table_fini(&n->known_relays.table);
}

/* A relay without a backplane and reservations only reads the relays'
 * namespaces. It isn't listed then, but has no fault either. */
static bool serves_pages(const Pb__RelayReport *r)
{
    return r->refusal[0] == '\0' && r->not_ready[0] == '\0';
}

void node_relays_report(struct node *n, uint64_t conn,
                        const Pb__ClientRequest *request)
{
    struct relay_table *t = &n->known_relays.table;
    Pb__RelayReport *report = request->get_access->relay;
    char why[REFUSAL_BYTES] = "";
    enum baton_status status = node_access_judge_relay(n, conn, why);
    turn_charge(n, WORK_LOOK, t->n);
    if (report->instance == 0) {
        status = BATON_INVALID;
    } else if (status == BATON_NOT_ALLOWED && !serves_pages(report)) {
        Pb__RefusedRelay refused = PB__REFUSED_RELAY__INIT;
        struct relay_name name = relay_report_name(report);
        refused.name = name.text;
        refused.why = why;
        relay_table_refuse(t, &refused, n->now_ms);
    } else if (status == BATON_OK && !relay_table_put(t, report, n->now_ms)) {
        status = BATON_LIMIT;
    }
    Pb__ClientMessage m;
    answer_init(n, &m, request->id);
    m.status = (Pb__Status)status;
    m.message = why;
    (void)answer_send(n, conn, &m);
}

void node_relays_lease_closed(struct node *n, uint64_t lease)
{
    relay_table_lease_closed(&n->known_relays.table, lease);
}

/* Adds the relays of one mesh (relay/cluster/discovery.h). Returns how many
 * sessions it has looked at. */
static uint32_t add_registered(struct node *n, uint32_t group)
{
    struct session_view s;
    struct lease_view lease;
    uint64_t cursor = 0;
    uint32_t count = 0;
    while (count < RELAYS_MAX &&
           registry_group_session(n->registry, group, &cursor, &s)) {
        count++;
        if (s.detached || !s.observer ||
            registry_lease(n->registry, s.lease, &lease) != BATON_OK ||
            lease.ended) {
            continue;
        }
        char name[NAME_BYTES_MAX + 1];
        (void)snprintf(name, sizeof name, "%s", answer_text(lease.label));
        Pb__RelayReport report = PB__RELAY_REPORT__INIT;
        report.name = name;
        report.lease = s.lease;
        (void)relay_table_put(&n->known_relays.table, &report, n->now_ms);
    }
    return count;
}

static void search_registry(struct node *n)
{
    struct known_relays *k = &n->known_relays;
    const uint32_t relays =
        registry_namespace_index(n->registry, codec_text(RELAYS_NAMESPACE));
    const uint32_t end =
        relays == 0 ? 0 : registry_group_index_max(n->registry);
    for (uint32_t cost = 0; cost < LOOK_SLOTS_N && k->after < end; cost++) {
        if (registry_group_namespace(n->registry, ++k->after) == relays) {
            cost += add_registered(n, k->after);
        }
    }
    k->after = k->after >= end ? 0 : k->after;
}

static void read_leases(struct node *n)
{
    const struct relay_table *t = &n->known_relays.table;
    for (uint32_t i = 0; i < t->n; i++) {
        struct relay_record *r = &t->all[i];
        struct lease_view lease = {0};
        r->has_lease =
            r->lease != 0 &&
            registry_lease(n->registry, r->lease, &lease) == BATON_OK &&
            !lease.ended;
        r->sessions_n = r->has_lease ? lease.sessions_n : 0;
    }
}

/* The transport remembers only the latest refusals, which suffices for clients
 * that keep trying. */
static void read_handshakes(struct node *n)
{
    struct known_relays *k = &n->known_relays;
    struct transport_stats stats;
    transport_stats(n->transport, &stats);
    const uint64_t end = stats.client_refusals_n;
    uint64_t i = end - min_u64(end - k->refusals_n, TRANSPORT_REFUSALS_N);
    for (; i < end; i++) {
        struct transport_refusal r =
            stats.client_refusals[i % TRANSPORT_REFUSALS_N];
        Pb__RefusedRelay refused = PB__REFUSED_RELAY__INIT;
        refused.name = r.address;
        refused.why = r.why;
        refused.tls = true;
        relay_table_refuse(&k->table, &refused, n->now_ms);
    }
    k->refusals_n = end;
}

void node_relays_tick(struct node *n)
{
    struct known_relays *k = &n->known_relays;
    if (n->now_ms < k->look_ms) {
        return;
    }
    k->look_ms = n->now_ms + LOOK_MS;
    /* While a node replays its log, it has leases that ended long ago. */
    if (node_is_level(n)) {
        search_registry(n);
    }
    read_leases(n);
    read_handshakes(n);
    relay_table_expire(&k->table, n->now_ms);
}

bool node_relays_any_runs(const struct node *n)
{
    return relay_table_any_runs(&n->known_relays.table, n->now_ms);
}

/* A restart empties the table, but the registry remembers that a relay ran.
 * Returns for how long none has; 0: unknown. */
static uint64_t missed_ms(struct node *n)
{
    const uint64_t ran_ms = registry_relay_ran_ms(n->registry);
    const uint64_t ms = max_u64(node_cluster_ms(n), ran_ms) - ran_ms;
    const bool is_settled = n->now_ms >= n->started_ms + RETURN_MS;
    return ran_ms != 0 && is_settled && ms < RELAYS_MISSED_MS ? ms : 0;
}

Pb__RelayList *node_relays_list(struct node *n, struct arena *a)
{
    read_leases(n);
    turn_charge(n, WORK_ROW, n->known_relays.table.n);
    Pb__RelayList *list =
        relay_table_list(&n->known_relays.table, n->now_ms, a);
    if (n->known_relays.table.n == 0) {
        list->stopped_ms = missed_ms(n);
    }
    return list;
}
