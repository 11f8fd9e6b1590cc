/* health_test.c - the verdict and the order of findings, for three nodes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "domain/relay_report.h"
#include "domain/symptoms.h"
#include "health/health.h"
#include "tests/unit/assert_stub.h"

#define NODES  3u
#define DAY_MS ((uint64_t)86400000)
#define NOW_MS (20000 * DAY_MS)

/* By the node's number. Node 1 leads. */
static struct {
    Pb__StatusResult status;
    Pb__NodeStatus self;
    Pb__Checkup checkup;
    Pb__MemberState member;
    bool silent;
} nodes[NODES + 1];
static Pb__Overview overview;
static struct findings found;

static int healthy(void **state)
{
    static Pb__MemberState *members[NODES];
    static uint32_t everybody[] = {1, 2, 3};
    (void)state;
    pb__overview__init(&overview);
    overview.seen_by = 1;
    overview.election_ms = 1000;
    overview.wall_ms = NOW_MS;
    overview.members = members;
    overview.n_members = NODES;
    for (uint32_t id = 1; id <= NODES; id++) {
        pb__status_result__init(&nodes[id].status);
        pb__node_status__init(&nodes[id].self);
        pb__checkup__init(&nodes[id].checkup);
        pb__member_state__init(&nodes[id].member);
        nodes[id].silent = false;
        nodes[id].status.node = id;
        nodes[id].status.leader = 1;
        nodes[id].status.self = &nodes[id].self;
        nodes[id].status.checkup = &nodes[id].checkup;
        nodes[id].self.log_last = 9;
        nodes[id].checkup.wall_ms = NOW_MS;
        nodes[id].checkup.reaches = everybody;
        nodes[id].checkup.n_reaches = NODES;
        nodes[id].member.node = id;
        nodes[id].member.voter = true;
        nodes[id].member.connected = true;
        members[id - 1] = &nodes[id].member;
    }
    return 0;
}

/* `expected` has the verdict and each finding's title. */
static struct health expect(uint32_t asked_by, const char *expected)
{
    struct cluster_status cs = {.overview = &overview, .asked_by = asked_by};
    char text[2048];
    for (uint32_t id = 1; id <= NODES; id++) {
        if (!nodes[id].silent) {
            cs.nodes[cs.nodes_n++] =
                (struct status_node){.id = id, .status = &nodes[id].status};
        }
    }
    cluster_status_settle(&cs);
    found = (struct findings){.wanted = FINDINGS_OF_STATUS};
    const struct health h = health_examine(&cs, &found);
    (void)snprintf(text, sizeof text, "%s", h.word);
    for (uint32_t i = 0; i < found.n; i++) {
        const size_t n = strlen(text);
        (void)snprintf(text + n, sizeof text - n, "; %s",
                       finding_title(&found.all[i]).text);
    }
    assert_string_equal(text, expected);
    assert_int_equal(health_judge(&cs).level, h.level);
    return h;
}

static void a_hung_disk_explains_silence(void **state)
{
    (void)state;
    assert_true(expect(0, "HEALTHY").nodes_good);
    nodes[3].member.silent_ms = 9000;
    expect(0, "DEGRADED; cut_off on node 3");
    nodes[3].self.disk_ms = 9000;
    assert_int_equal(expect(0, "NEEDS ATTENTION; disk_hangs on node 3").up_n,
                     2);
    nodes[3].self.disk_ms = 0;
    nodes[3].checkup.database_ms = 9000;
    nodes[2].checkup.space_ms = 31000;
    for (uint32_t id = 1; id <= NODES; id++) {
        nodes[id].status.leader = 0;
    }
    expect(0, "NO LEADER for 0 ms; disk_hangs on node 2; disk_hangs on node 3; "
              "no_leader");
}

static void a_slow_disk_holds_up_no_restart(void **state)
{
    (void)state;
    nodes[2].checkup.write_ms = 199;
    expect(0, "HEALTHY");
    nodes[2].checkup.write_ms = 200;
    const struct health h = expect(0, "DEGRADED; disk_slow on node 2");
    assert_true(h.nodes_good);
    assert_int_equal(h.spare_n, 1);
}

static void both_ends_of_a_cut_agree(void **state)
{
    (void)state;
    nodes[3].silent = true;
    expect(0, "DEGRADED; unreachable on node 3");
    expect(1, "HEALTHY"); /* it may be too old to answer a node */
    nodes[3].member.silent_ms = 9000;
    expect(1, "DEGRADED; cut_off on node 3");
    nodes[1].checkup.n_reaches = nodes[2].checkup.n_reaches = 2;
    expect(1, "DEGRADED; down on node 3");

    healthy(NULL);
    overview.seen_by = 3;
    nodes[1].silent = true;
    nodes[1].member.connected = false;
    nodes[3].status.leader = 0;
    expect(3, "DEGRADED; cut_off on node 3");
    assert_non_null(strstr(found.all[0].text, "with node 1"));
}

static void the_earliest_end_counts(void **state)
{
    Pb__Checkup *c = &nodes[2].checkup;
    (void)state;
    c->certificate_ends_ms = NOW_MS + 300 * DAY_MS;
    c->first_end_ms = NOW_MS + 6 * DAY_MS;
    c->first_end_of = "authority";
    expect(0, "HEALTHY; certificate on node 2");
    c->first_end_of = "revocation list";
    expect(0, "HEALTHY");
    c->first_end_ms = NOW_MS + DAY_MS;
    expect(0, "HEALTHY; certificate on node 2");
    c->first_end_ms = NOW_MS;
    nodes[2].member.connected = false;
    expect(0, "NEEDS ATTENTION; certificate on node 2; cut_off on node 2");
    assert_non_null(strstr(found.all[0].text, "revocation list"));
}

static void a_short_life_has_a_short_warning(void **state)
{
    Pb__Checkup *c = &nodes[2].checkup;
    (void)state;
    for (uint64_t left_h = 144; left_h > 0; left_h--) {
        c->certificate_ends_ms = NOW_MS + left_h * DAY_MS / 24;
        c->certificate_begins_ms = c->certificate_ends_ms - 6 * DAY_MS;
        expect(0, left_h < 36 ? "HEALTHY; certificate on node 2" : "HEALTHY");
    }
    for (uint64_t left_days = 30; left_days > 0; left_days--) {
        c->certificate_ends_ms = NOW_MS + left_days * DAY_MS;
        c->certificate_begins_ms = c->certificate_ends_ms - 30 * DAY_MS;
        expect(0,
               left_days < 14 ? "HEALTHY; certificate on node 2" : "HEALTHY");
    }
}

static void an_unneeded_authority_is_never_critical(void **state)
{
    Pb__Checkup *c = &nodes[2].checkup;
    (void)state;
    c->certificate_ends_ms = NOW_MS + 300 * DAY_MS;
    c->first_end_ms = NOW_MS + DAY_MS;
    c->first_end_of = "authority";
    c->first_is_other = true;
    expect(0, "HEALTHY; certificate on node 2");
    c->first_end_ms = NOW_MS;
    expect(0, "HEALTHY");
}

/* Node 1 lists one relay, "west". Returns its report. */
static Pb__RelayReport *add_relay(void)
{
    static Pb__RelayReport report;
    static Pb__RelayStatus status = PB__RELAY_STATUS__INIT;
    static Pb__RelayStatus *all[] = {&status};
    static Pb__RelayList list = PB__RELAY_LIST__INIT;
    pb__relay_report__init(&report);
    report.instance = 1;
    report.name = "west";
    status.report = &report;
    list.relays = all;
    list.n_relays = 1;
    nodes[1].status.relays = &list;
    return &report;
}

static void a_site_certificate_has_its_own_advice(void **state)
{
    Pb__RelayCertificate site = PB__RELAY_CERTIFICATE__INIT;
    Pb__RelayCertificate *all[] = {&site};
    Pb__RelayReport *r = add_relay();
    (void)state;
    site.what = RELAY_SITE_CERTIFICATE;
    site.begins_ms = NOW_MS - 80 * DAY_MS;
    site.ends_ms = NOW_MS + 10 * DAY_MS;
    r->certificates = all;
    r->n_certificates = 1;
    expect(0, "HEALTHY; relay_certificate on relay west");
    assert_non_null(strstr(finding_action(&found.all[0]), "certbot"));
    site.ends_ms = NOW_MS;
    expect(0, "NEEDS ATTENTION; certificate on relay west");
    assert_non_null(strstr(finding_action(&found.all[0]), "certbot"));
}

/* Half of all cases are bad during the first `bad_n` samples. */
static void sample(Pb__SymptomKind kind, uint32_t bad_n, uint32_t samples_n,
                   Pb__RelayReport *relay)
{
    static struct symptoms symptoms;
    static struct symptom_list list;
    /* The totals wrap. */
    struct symptom_totals totals = {0};
    totals.bad[kind] = totals.all[kind] = UINT32_MAX - 50;
    symptoms = (struct symptoms){0};
    for (uint32_t i = 0; i <= samples_n; i++) {
        symptoms_sample(&symptoms, &totals, (uint64_t)i * SYMPTOM_SAMPLE_MS);
        totals.bad[kind] += i < bad_n ? 10 : 0;
        const bool needs_all = kind == SYMPTOM(ALL_TOKENS_REFUSED) ||
                               kind == SYMPTOM(ALL_ORIGINS_REFUSED);
        totals.all[kind] += needs_all ? 10 : 20;
    }
    const size_t n = symptoms_list(&symptoms, &list);
    nodes[2].checkup.symptoms = list.pointers;
    nodes[2].checkup.n_symptoms = relay == NULL ? n : 0;
    if (relay != NULL) {
        relay->symptoms = list.pointers;
        relay->n_symptoms = n;
    }
}

static void symptoms_count_while_they_last(void **state)
{
    static const struct {
        Pb__SymptomKind kind;
        bool is_note; /* a single burst is enough */
        const char *expected;
    } rows[] = {
        {SYMPTOM(COMMANDS_SLOW), false, "HEALTHY; commands_slow on node 2"},
        {SYMPTOM(COMMANDS_TIME_OUT), false,
         "HEALTHY; commands_time_out on node 2"},
        {SYMPTOM(WRITES_SLOW), false, "HEALTHY; disk_slow on node 2"},
        {SYMPTOM(STALLS), true, "HEALTHY; stalls on node 2"},
        {SYMPTOM(ERASURE_PENDING), false, "HEALTHY; erasure_pending on node 2"},
        {SYMPTOM(TLS_REFUSED), false, "HEALTHY; tls_refused on node 2"},
        {SYMPTOM(STRANGER_REFUSED), false,
         "HEALTHY; stranger_refused on node 2"},
        {SYMPTOM(ACCESS_REFUSED), false, "HEALTHY; access_refused on node 2"},
        {SYMPTOM(TLS_REFUSED), false,
         "HEALTHY; relay_tls_refused on relay west"},
        {SYMPTOM(CALLS_FAIL), false, "HEALTHY; relay_calls_fail on relay west"},
        {SYMPTOM(MESSAGES_LOST), false,
         "HEALTHY; relay_messages_lost on relay west"},
        {SYMPTOM(WEBHOOK_DROPS), true,
         "HEALTHY; relay_webhook_drops on relay west"},
        {SYMPTOM(ALL_TOKENS_REFUSED), false,
         "DEGRADED; relay_tokens on relay west"},
        {SYMPTOM(TOKENS_REFUSED), false, "HEALTHY; relay_tokens on relay west"},
        {SYMPTOM(TOKEN_WITHOUT_KEY), true,
         "HEALTHY; relay_token_without_key on relay west"},
        {SYMPTOM(PAGES_SLOW), false, "HEALTHY; relay_pages_slow on relay west"},
        {SYMPTOM(ALL_ORIGINS_REFUSED), false,
         "DEGRADED; relay_origins on relay west"},
    };
    const uint32_t quarter_n = 15 * 60000 / SYMPTOM_SAMPLE_MS;
    (void)state;
    for (size_t i = 0; i < countof(rows); i++) {
        Pb__RelayReport *relay = add_relay();
        relay = strstr(rows[i].expected, "west") != NULL ? relay : NULL;
        sample(rows[i].kind, quarter_n, quarter_n, relay);
        assert_true(expect(0, rows[i].expected).nodes_good);
        sample(rows[i].kind, quarter_n, 2 * quarter_n, relay);
        expect(0, "HEALTHY");
        for (uint32_t n = 1; !rows[i].is_note && n <= quarter_n; n++) {
            sample(rows[i].kind, 1, n, relay);
            expect(0, "HEALTHY");
        }
    }
}

static void nearly_full_is_a_risk(void **state)
{
    Pb__RelayReport *r = add_relay();
    (void)state;
    r->connections_max = 100;
    r->memory_limit_bytes = nodes[3].checkup.memory_limit_bytes = 100;
    r->memory_bytes = nodes[3].checkup.memory_bytes = r->connections = 80;
    expect(0, "HEALTHY");
    r->memory_bytes = nodes[3].checkup.memory_bytes = r->connections = 81;
    expect(0, "HEALTHY; memory on node 3; relay_memory on relay west; "
              "relay_full on relay west");
}

static void stopped_relays_are_missed_after_a_restarts_time(void **state)
{
    Pb__RelayList list = PB__RELAY_LIST__INIT;
    (void)state;
    nodes[2].status.relays = &list;
    list.stopped_ms = 29000;
    expect(0, "HEALTHY");
    list.stopped_ms = 30000;
    assert_true(expect(0, "NEEDS ATTENTION; relays_stopped").nodes_good);
    (void)add_relay();
    expect(0, "HEALTHY");
}

static void a_long_copy_of_the_timeline_is_noted(void **state)
{
    (void)state;
    nodes[2].checkup.timeline_gap_ms = 2999;
    expect(0, "HEALTHY");
    nodes[2].checkup.timeline_gap_ms = 3000;
    expect(0, "HEALTHY; timeline_gap on node 2");
}

static void data_keys_are_compared(void **state)
{
    (void)state;
    nodes[1].self.data_key = nodes[3].self.data_key = "a";
    expect(0, "HEALTHY");
    nodes[2].self.data_key = "b";
    expect(
        0,
        "HEALTHY; data_keys_differ on nodes 1, 3; data_keys_differ on node 2");
}

static void the_past_is_noted_for_a_while(void **state)
{
    static Pb__RaftElection lost = PB__RAFT_ELECTION__INIT;
    static Pb__Event claim = PB__EVENT__INIT;
    static Pb__RaftElection *elections[] = {&lost, &lost, &lost, &lost};
    static Pb__Event *claims[] = {&claim};
    (void)state;
    lost.previous = 2;
    lost.gap_ms = 1500;
    lost.wall_ms = claim.wall_ms = NOW_MS;
    overview.elections = elections;
    overview.n_elections = countof(elections);
    overview.claims = claims;
    overview.n_claims = 1;
    expect(0, "HEALTHY; elections; false_claim");
    overview.wall_ms += DAY_MS;
    expect(0, "HEALTHY");
}

static void a_full_list_keeps_the_causes(void **state)
{
    (void)state;
    found = (struct findings){.wanted = FINDINGS_OF_DOCTOR};
    for (uint32_t i = 0; i <= FINDINGS_MAX; i++) {
        findings_add(&found, FINDING_ALARM, 1, "%u", i);
    }
    findings_add(&found, FINDING_DISK_FULL, 1, "full");
    assert_int_equal(found.all[0].kind, FINDING_DISK_FULL);
    assert_int_equal(found.n, FINDINGS_MAX);
    assert_int_equal(found.more_n, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_hung_disk_explains_silence, healthy),
        cmocka_unit_test_setup(a_slow_disk_holds_up_no_restart, healthy),
        cmocka_unit_test_setup(both_ends_of_a_cut_agree, healthy),
        cmocka_unit_test_setup(the_earliest_end_counts, healthy),
        cmocka_unit_test_setup(a_short_life_has_a_short_warning, healthy),
        cmocka_unit_test_setup(an_unneeded_authority_is_never_critical,
                               healthy),
        cmocka_unit_test_setup(a_site_certificate_has_its_own_advice, healthy),
        cmocka_unit_test_setup(symptoms_count_while_they_last, healthy),
        cmocka_unit_test_setup(nearly_full_is_a_risk, healthy),
        cmocka_unit_test_setup(stopped_relays_are_missed_after_a_restarts_time,
                               healthy),
        cmocka_unit_test_setup(a_long_copy_of_the_timeline_is_noted, healthy),
        cmocka_unit_test_setup(data_keys_are_compared, healthy),
        cmocka_unit_test_setup(the_past_is_noted_for_a_while, healthy),
        cmocka_unit_test(a_full_list_keeps_the_causes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
