/* The life of relays in two nodes' tables, as the rules of health judge it. */
#include "node/overview/relay_table.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "health/relays.h"
#include "health/rules.h"
#include "tests/unit/assert_stub.h"

#define HOUR_MS       ((uint64_t)3600000)
#define TEXT(literal) ((char[]){literal})

static struct relay_table tables[2];
static uint64_t now_ms;
/* By instance, which is also the lease. */
static struct {
    Pb__RelayReport report;
    char name[16];
    uint32_t reaches; /* a bit for each table */
} relays[8];

static int reset(void **state)
{
    (void)state;
    relay_table_fini(&tables[0]);
    relay_table_fini(&tables[1]);
    memset(tables, 0, sizeof tables);
    memset(relays, 0, sizeof relays);
    now_ms = HOUR_MS;
    return 0;
}

static Pb__RelayReport *start(uint32_t id, const char *name)
{
    Pb__RelayReport *r = &relays[id].report;
    pb__relay_report__init(r);
    (void)snprintf(relays[id].name, sizeof relays[id].name, "%s", name);
    r->name = relays[id].name;
    r->instance = id;
    r->lease = id;
    r->keys = 1;
    relays[id].reaches = 3;
    return r;
}

static void update(uint32_t at)
{
    struct relay_table *t = &tables[at];
    for (uint32_t id = 1; id < countof(relays); id++) {
        if ((relays[id].reaches >> at & 1) != 0) {
            assert_true(relay_table_put(t, &relays[id].report, now_ms));
        }
    }
    for (uint32_t i = 0; i < t->n; i++) {
        t->all[i].has_lease = relays[t->all[i].lease].reaches != 0;
    }
    relay_table_expire(t, now_ms);
}

static void pass(uint64_t ms)
{
    now_ms += ms;
    for (uint32_t id = 1; id < countof(relays); id++) {
        relays[id].report.uptime_ms += ms;
    }
    update(0);
    update(1);
}

/* Returns "NAME:STATE ... | FINDING:NAME ...". */
static const char *judged(void)
{
    static uint8_t memory[1u << 16];
    static char text[4096];
    static struct findings f;
    struct arena a;
    struct relay_rows rows;
    Pb__NodeStatus self = PB__NODE_STATUS__INIT;
    Pb__Checkup checkup = PB__CHECKUP__INIT;
    Pb__StatusResult statuses[2];
    struct cluster_status cs = {.nodes_n = 2, .leader = 1, .best = statuses};
    self.uptime_ms = checkup.wall_ms = now_ms;
    arena_init(&a, memory, sizeof memory);
    for (uint32_t i = 0; i < 2; i++) {
        pb__status_result__init(&statuses[i]);
        statuses[i].leader = 1;
        statuses[i].self = &self;
        statuses[i].checkup = &checkup;
        statuses[i].relays = relay_table_list(&tables[i], now_ms, &a);
        cs.nodes[i] = (struct status_node){.status = &statuses[i], .id = i + 1};
    }
    f = (struct findings){.wanted = FINDINGS_OF_DOCTOR};
    health_relays(&cs, &rows);
    rules_relays(&cs, &f);
    FILE *out = fmemopen(text, sizeof text, "w");
    for (uint32_t i = 0; i < rows.n; i++) {
        (void)fprintf(out, "%s:%s ", relay_row_name(&rows.all[i]).text,
                      relay_row_state(&rows.all[i]));
    }
    (void)fprintf(out, "|");
    for (uint32_t i = 0; i < f.n; i++) {
        (void)fprintf(out, " %s:%s", finding_type(f.all[i].kind)->name,
                      f.all[i].relay);
    }
    (void)fclose(out);
    return text;
}

#define AFTER(ms, expected) assert_string_equal((pass(ms), judged()), expected)

static void only_a_further_relay_replaces_a_dead_one(void **state)
{
    (void)state;
    start(1, "a");
    start(2, "b");
    AFTER(2000, "a:ready b:ready |");
    relays[1].reaches = 0;
    AFTER(10000, "a:vanished b:ready | relay_vanished:a");
    /* One node hears the goodbye, and the other sees it in the log. */
    relays[2].report.stopping = true;
    relays[2].reaches = 1;
    pass(100);
    relay_table_lease_closed(&tables[1], 2);
    relays[2].reaches = 0;
    start(3, "b");
    AFTER(10000, "a:vanished b:ready | relay_vanished:a");
    start(4, "c");
    AFTER(10000, "b:ready c:ready |");
}

static void the_last_relay_is_missed_for_a_day(void **state)
{
    (void)state;
    start(1, "a");
    start(2, "b");
    pass(2000);
    relays[1].reaches = 0;
    AFTER(HOUR_MS, "b:ready |");
    relays[2].reaches = 0;
    AFTER(23 * HOUR_MS, "b:vanished | relay_vanished:b");
    AFTER(HOUR_MS, "|");
}

static void an_older_relay_shows_by_its_lease(void **state)
{
    (void)state;
    start(1, "old")->instance = 0;
    AFTER(2000, "old:no_report |");
    AFTER(HOUR_MS, "old:no_report |");
    relays[1].reaches = 0;
    AFTER(10000, "old:vanished | relay_vanished:old");
    start(2, "old")->instance = 0;
    AFTER(500, "old:no_report |");
    relays[2].report.instance = 2;
    relays[2].reaches = 2;
    AFTER(500, "old:ready |");
}

static void a_link_counts_if_both_ends_run(void **state)
{
    (void)state;
    Pb__BrokenLink link = PB__BROKEN_LINK__INIT;
    Pb__BrokenLink *links[] = {&link};
    Pb__RelayReport *a = start(1, "a");
    start(2, "b");
    link.id = 2;
    link.address = TEXT("elsewhere:1");
    a->broken_nodes = a->broken_peers = links;
    a->n_broken_nodes = a->n_broken_peers = 1;
    AFTER(2000, "a:ready b:ready | relay_no_link:a");
    relays[1].reaches = 1;
    relays[2].reaches = 0;
    AFTER(10000, "b:vanished a:ready | relay_vanished:b relay_no_node:a");
    link.id = 3;
    AFTER(HOUR_MS, "a:ready |");
}

static void a_report_s_facts_become_findings(void **state)
{
    (void)state;
    Pb__RelayCertificate certificate = PB__RELAY_CERTIFICATE__INIT;
    Pb__RelayCertificate *certificates[] = {&certificate};
    Pb__RelayReport *r = start(1, "0.0.0.0:1");
    r->host = TEXT("h\033");
    r->not_ready = TEXT("it waits");
    AFTER(2000, "h?:1:not_ready |");
    AFTER(8000, "h?:1:not_ready | relay_not_ready:h?:1");
    r = start(1, "a");
    r->quiet_ms = 20000;
    r->quiet_connections = 1;
    r->certificates = certificates;
    r->n_certificates = 1;
    certificate.what = TEXT("authority");
    certificate.ends_ms = now_ms + (uint64_t)15 * 24 * HOUR_MS;
    AFTER(2000, "a:ready |");
    r->slow = true;
    r->quiet_connections = r->connections = r->connections_max = 9;
    r->keys_error = TEXT("404");
    AFTER(48 * HOUR_MS, "a:ready | relay_slow:a relay_full:a relay_no_pages:a "
                        "relay_keys:a relay_certificate:a");
}

static void only_a_series_of_refusals_counts(void **state)
{
    (void)state;
    Pb__RefusedRelay refused = PB__REFUSED_RELAY__INIT;
    refused.name = start(1, "a")->name;
    pass(2000);
    relays[1].reaches = 0;
    relay_table_refuse(&tables[1], &refused, now_ms);
    AFTER(4000, "a:ready |");
    relay_table_refuse(&tables[1], &refused, now_ms);
    AFTER(4000, "a:refused | relay_refused:a");
    relays[1].reaches = 3;
    AFTER(4000, "a:ready |");
}

static void a_full_table_says_so(void **state)
{
    (void)state;
    static uint8_t memory[1u << 20];
    struct arena a;
    Pb__RelayReport *r = start(1, "a");
    for (; r->instance <= RELAYS_MAX; r->instance++) {
        assert_true(relay_table_put(tables, r, now_ms));
    }
    assert_false(relay_table_put(tables, r, now_ms));
    arena_init(&a, memory, sizeof memory);
    assert_true(relay_table_list(tables, now_ms, &a)->incomplete);
    assert_true(relay_table_put(tables, r, now_ms + RELAY_SILENT_MS));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(only_a_further_relay_replaces_a_dead_one, reset),
        cmocka_unit_test_setup(the_last_relay_is_missed_for_a_day, reset),
        cmocka_unit_test_setup(an_older_relay_shows_by_its_lease, reset),
        cmocka_unit_test_setup(a_link_counts_if_both_ends_run, reset),
        cmocka_unit_test_setup(a_report_s_facts_become_findings, reset),
        cmocka_unit_test_setup(only_a_series_of_refusals_counts, reset),
        cmocka_unit_test_setup(a_full_table_says_so, reset),
    };
    return cmocka_run_group_tests(tests, NULL, reset);
}
