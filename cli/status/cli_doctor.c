/* `baton doctor`: the findings of cli_health.h, and all that isn't wrong yet
 * but may become so. */
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>

#include "cli/status/cli_health.h"
#include "client/system.h"
#include "proto/older_texts.h"
#include "proto/policy.h"

/* The next three are the limits of deploy/monitoring/alerts.yml. */
#define CERTIFICATE_DAYS 14u
#define FREE_BYTES_MIN   ((uint64_t)1 << 30)
#define NEAR_PERCENT     80u
#define DAY_MS           86400000u
/* For intervals that are shorter than saving takes. */
#define BACKUP_TAKES_MS 2000u
/* Far more than NTP leaves, and far less than tokens and restores tolerate. */
#define OFFSET_MS_MAX 2000
/* The clocks' rates are measured over this time. */
#define RATE_MS 500u
/* The limit for these looks; a slower answer would be useless. */
#define RATE_TIMEOUT_MS 500u
#define UNKNOWN         UINT64_MAX

/* Returns UNKNOWN if the node doesn't tell, or has no such setting. */
static uint64_t setting_of(const struct status_node *n, const char *name)
{
    const Pb__Checkup *c = n->status->checkup;
    const size_t name_n = strlen(name);
    for (size_t i = 0; c != NULL && i < c->n_settings; i++) {
        if (strncmp(c->settings[i], name, name_n) == 0 &&
            c->settings[i][name_n] == '=') {
            return strtoull(c->settings[i] + name_n + 1, NULL, 10);
        }
    }
    return UNKNOWN;
}

/* The members that have answered. */
struct examined {
    const struct status_node *nodes[STATUS_NODES_MAX];
    uint32_t n;
};

/* --- each node ------------------------------------------------------------ */

static void examine_settings(const struct status_node *n, struct findings *f)
{
    static const struct {
        const char *setting;
        uint64_t bad;
        enum finding_kind kind;
        const char *text;
    } rules[] = {
        {"tls-ca", 0, FINDING_NO_TLS,
         "Connections aren't encrypted, so the network sees all tokens and "
         "data."},
        {"secret-file", 0, FINDING_NO_SECRET,
         "Nodes don't prove themselves to each other, so a client can pose as "
         "a node."},
        {"other-secret-file", 1, FINDING_TWO_SECRETS,
         "A change of the secret is unfinished, so a second secret still "
         "works."},
        {"compatible-with", 1, FINDING_UPGRADE_OPEN,
         "The upgrade is unfinished, so the new features are off."},
    };
    for (size_t i = 0; i < countof(rules); i++) {
        if (setting_of(n, rules[i].setting) == rules[i].bad) {
            findings_add(f, rules[i].kind, n->id, "%s", rules[i].text);
        }
    }
    /* The first start needs join = 0, and only the next one reads the file. */
    if (setting_of(n, "join") == 0 && setting_of(n, "joined-file") != 1 &&
        n->status->checkup->starts > 1) {
        findings_add(f, FINDING_NO_JOIN, n->id,
                     "If the nodes ever start without their disks, they found "
                     "a new, empty cluster.");
    }
    if (setting_of(n, "http-token-file") == 0 &&
        (n->status->self->http[0] != '\0' ||
         setting_of(n, "listen-http") == 1)) {
        findings_add(f, FINDING_HTTP_OPEN, n->id,
                     "Everybody who reaches the HTTP port can read its pages.");
    }
}

static void examine_certificate(const struct status_node *n,
                                const char *setting, uint64_t ends_ms,
                                struct findings *f)
{
    const uint64_t wall_ms = n->status->checkup->wall_ms;
    if (ends_ms == 0) {
        return;
    }
    if (ends_ms <= wall_ms) {
        findings_add(
            f, FINDING_CERTIFICATE, n->id,
            "The certificate in %s has ended, so new connections fail.",
            setting);
    } else if (ends_ms - wall_ms < (uint64_t)CERTIFICATE_DAYS * DAY_MS) {
        findings_add(
            f, FINDING_CERTIFICATE, n->id,
            "The certificate in %s ends in %s. New connections fail then.",
            setting, cli_span(ends_ms - wall_ms));
    }
}

static void examine_disk(const struct status_node *n, struct findings *f)
{
    const Pb__Checkup *c = n->status->checkup;
    if (n->status->self->data_key[0] == '\0') {
        findings_add(f, FINDING_UNENCRYPTED, n->id,
                     "The data isn't encrypted, so a stolen or discarded disk "
                     "shows users' names and values.");
    }
    if (c->file_system == TMPFS_MAGIC || c->file_system == RAMFS_MAGIC) {
        findings_add(f, FINDING_NO_SYNC, n->id,
                     "The data is only in memory, so a reboot loses it.");
    } else if (c->file_system == NFS_SUPER_MAGIC) {
        findings_add(f, FINDING_NO_SYNC, n->id,
                     "The data is on NFS, which can damage the database.");
    }
    if (c->disk_free_bytes >= HEALTH_FREE_BYTES_MIN &&
        c->disk_free_bytes < max_u64(FREE_BYTES_MIN, 2 * c->database_bytes)) {
        findings_add(
            f, FINDING_DISK_LOW, n->id,
            "The disk has %llu MiB free. A node needs 1 GiB, and twice "
            "its database of %llu MiB.",
            (unsigned long long)(c->disk_free_bytes >> 20),
            (unsigned long long)(c->database_bytes >> 20));
    }
}

static void examine_backup(const struct status_node *n, struct findings *f)
{
    const Pb__BackupStatus *b = n->status->backup;
    if (b == NULL) {
        return;
    }
    /* A node that has just started had no time for one. */
    const uint64_t uptime_ms = n->status->self->uptime_ms;
    const uint64_t without_ms =
        b->file[0] != '\0' ? min_u64(b->age_ms, uptime_ms) : uptime_ms;
    if (b->error[0] != '\0') {
        findings_add(f, FINDING_BACKUP_FAILS, n->id,
                     "Its last backup failed: %s", b->error);
    } else if (without_ms > 2 * b->every_ms + BACKUP_TAKES_MS) {
        findings_add(
            f, FINDING_BACKUP_FAILS, n->id,
            "It has saved no backup for %s, although one is due every %s.",
            cli_span(without_ms), cli_span(b->every_ms));
    }
}

static void examine_node(const struct status_node *n, struct findings *f)
{
    const Pb__StatusResult *s = n->status;
    for (size_t i = 0; i < s->n_alarms; i++) {
        if (alarm_kind_in_status(s, i) == PB__ALARM_KIND__ALARM_QUOTA) {
            findings_add(
                f, FINDING_QUOTA, 0,
                "A namespace uses over four fifths of its quota or share.");
        } else {
            findings_add(f, FINDING_ALARM, n->id, "%s", s->alarms[i]);
        }
    }
    if (s->checkup == NULL) {
        findings_add(f, FINDING_NOT_EXAMINED, n->id,
                     "This version is too old to tell its disk, date, "
                     "certificates and settings.");
        return;
    }
    /* An empty node knows no identities, and other findings name it. */
    if (s->checkup->n_settings == 0 && !health_is_empty(n)) {
        findings_add(
            f, FINDING_NOT_EXAMINED, n->id,
            "Only an identity that may read all namespaces sees the settings.");
    }
    examine_settings(n, f);
    examine_disk(n, f);
    examine_backup(n, f);
    examine_certificate(n, "tls-cert-key", s->checkup->certificate_ends_ms, f);
    examine_certificate(n, "http-tls-cert-key",
                        s->checkup->http_certificate_ends_ms, f);
}

/* --- between nodes -------------------------------------------------------- */

static void compare_versions(const struct examined *e, struct findings *f)
{
    bool differ = false;
    for (uint32_t i = 1; i < e->n; i++) {
        differ |= strcmp(e->nodes[i]->status->self->version,
                         e->nodes[0]->status->self->version) != 0;
    }
    for (uint32_t i = 0; differ && i < e->n; i++) {
        findings_add(f, FINDING_VERSIONS, e->nodes[i]->id,
                     "The nodes have different versions. Here it is %s.",
                     e->nodes[i]->status->self->version);
    }
}

static void compare_setting(const struct examined *e, const char *name,
                            struct findings *f)
{
    char values[320] = "";
    uint64_t first = UNKNOWN;
    bool differ = false;
    for (uint32_t i = 0; i < e->n; i++) {
        const uint64_t value = setting_of(e->nodes[i], name);
        const size_t used = strlen(values);
        if (value != UNKNOWN) {
            first = first == UNKNOWN ? value : first;
            differ |= value != first;
            (void)snprintf(values + used, sizeof values - used,
                           "%s%llu on node %u", used == 0 ? "" : ", ",
                           (unsigned long long)value, e->nodes[i]->id);
        }
    }
    if (differ) {
        findings_add(f, FINDING_SETTINGS_DIFFER, 0, "%s is %s.", name, values);
    }
}

/* Clients notice these. Sizes of buffers may follow each machine, and the nodes
 * raise an alarm for the settings that must be equal. */
static void compare_settings(const struct examined *e, struct findings *f)
{
    static const char *const names[] = {
        "lease-reads",     "events-keep", "events-keep-hours",
        "connections-max", "watches-max", "watches-per-connection-max"};
    for (size_t i = 0; i < countof(names); i++) {
        compare_setting(e, names[i], f);
    }
}

/* Bounds of a clock's offset or rate, against our own clock. */
struct clock_bounds {
    uint32_t node;
    double low;
    double high;
};

/* Returns by how much clock `at` is at least ahead of most others (above 0), or
 * behind them; 0: by no more than `allowed`. */
static double apart_from_most(const struct clock_bounds *all, uint32_t n,
                              uint32_t at, double allowed)
{
    uint32_t apart_n = 0;
    double by = 0;
    for (uint32_t i = 0; i < n; i++) {
        const double ahead = all[at].low - all[i].high;
        const double behind = all[i].low - all[at].high;
        if (ahead > allowed || behind > allowed) {
            apart_n++;
            by = ahead > allowed ? ahead : -behind;
        }
    }
    return 2 * apart_n >= n ? by : 0;
}

static void compare_dates(const struct examined *e, struct findings *f)
{
    struct clock_bounds all[STATUS_NODES_MAX];
    uint32_t n = 0;
    for (uint32_t i = 0; i < e->n; i++) {
        const struct status_node *one = e->nodes[i];
        if (one->status->checkup != NULL) {
            const double wall_ms = (double)one->status->checkup->wall_ms;
            all[n++] = (struct clock_bounds){one->id,
                                             wall_ms - (double)one->answered_ms,
                                             wall_ms - (double)one->asked_ms};
        }
    }
    for (uint32_t i = 0; i < n; i++) {
        const double by = apart_from_most(all, n, i, OFFSET_MS_MAX);
        if (by != 0) {
            findings_add(f, FINDING_CLOCK_OFFSET, all[i].node,
                         "Its clock is %s %s those of the other nodes.",
                         cli_span((uint64_t)(by > 0 ? by : -by)),
                         by > 0 ? "ahead of" : "behind");
        }
    }
}

/* Each reading is rounded to a millisecond. False: the node restarted. */
static bool rate_of(const struct status_node *a, const struct status_node *b,
                    struct clock_bounds *out)
{
    const double passed =
        (double)b->status->self->uptime_ms - (double)a->status->self->uptime_ms;
    *out = (struct clock_bounds){
        a->id, (passed - 1) / (double)(b->answered_ms - a->asked_ms + 1),
        (passed + 1) / (double)(b->asked_ms - a->answered_ms - 1)};
    return b->status->self->uptime_ms > b->answered_ms - a->asked_ms;
}

/* Takes two more looks, on streams that are open by now. */
static void compare_rates(struct cli *c, const struct examined *e,
                          struct findings *f)
{
    struct cluster_status before;
    struct cluster_status after;
    struct clock_bounds all[STATUS_NODES_MAX];
    uint32_t n = 0;
    uint64_t allowed_ppm = 10000; /* the default, for older nodes */
    if (e->n < 2 || f->skipped[FINDING_CLOCK_RATE]) {
        return;
    }
    cluster_status_take(c, RATE_TIMEOUT_MS, &before);
    client_sleep_ms(RATE_MS);
    cluster_status_take(c, RATE_TIMEOUT_MS, &after);
    for (uint32_t i = 0; i < e->n; i++) {
        const struct status_node *a =
            cluster_status_find(&before, e->nodes[i]->id);
        const struct status_node *b =
            cluster_status_find(&after, e->nodes[i]->id);
        const Pb__Checkup *checkup = e->nodes[i]->status->checkup;
        allowed_ppm = checkup != NULL ? checkup->clock_drift_ppm : allowed_ppm;
        n += a != NULL && b != NULL && b->asked_ms > a->answered_ms + 1 &&
             rate_of(a, b, &all[n]);
    }
    for (uint32_t i = 0; i < n; i++) {
        const double by = apart_from_most(all, n, i, (double)allowed_ppm / 1e6);
        if (by != 0) {
            findings_add(f, FINDING_CLOCK_RATE, all[i].node,
                         "Its clock runs at least %.1f %% %s than those of the "
                         "other nodes.",
                         100 * (by > 0 ? by : -by),
                         by > 0 ? "faster" : "slower");
        }
    }
    cluster_status_free(&before);
    cluster_status_free(&after);
}

/* --- the cluster ---------------------------------------------------------- */

static void examine_limits(const Pb__StatusResult *s, struct findings *f)
{
    if (s->limits == NULL) {
        return;
    }
    const struct {
        const char *name;
        uint64_t used;
        uint64_t most;
    } limits[] = {
        {"sessions_max", s->sessions, s->limits->sessions_max},
        {"leases_max", s->leases, s->limits->leases_max},
        {"namespaces_max", s->namespaces, s->limits->namespaces_max},
        {"shared_bytes_max", s->shared_bytes, s->limits->shared_bytes_max},
    };
    for (size_t i = 0; i < countof(limits); i++) {
        if (limits[i].most > 0 &&
            limits[i].used * 100 > limits[i].most * NEAR_PERCENT) {
            findings_add(f, FINDING_LIMIT, 0,
                         "The cluster uses %llu of the %llu that %s allows.",
                         (unsigned long long)limits[i].used,
                         (unsigned long long)limits[i].most, limits[i].name);
        }
    }
}

static void examine_cluster(const struct cluster_status *cs, struct findings *f)
{
    const uint32_t voters_n = health_judge(cs).voters_n;
    const Pb__Checkup *c = cs->best->checkup;
    bool saves = false;
    for (size_t i = 0; i < cs->nodes_n; i++) {
        const struct status_node *n = &cs->nodes[i];
        /* A member that doesn't answer may be the one. */
        saves |= health_member(cs, n->id) != NULL &&
                 (n->status == NULL || n->status->backup != NULL);
    }
    if (!saves && cs->overview != NULL) {
        findings_add(f, FINDING_NO_BACKUP, 0,
                     "No node saves backups, so nothing could undo a mistake "
                     "or the loss of all disks.");
    }
    examine_limits(cs->best, f);
    if (voters_n > 2 && voters_n % 2 == 0) {
        findings_add(
            f, FINDING_EVEN_VOTERS, 0,
            "%u nodes have a vote, but survive no more failures than %u.",
            voters_n, voters_n - 1);
    }
    /* Without a leader, a node may not have applied the rules yet. */
    if (cs->leader != 0 && c != NULL && c->n_settings > 0 && !c->access_on) {
        findings_add(
            f, FINDING_NO_ACCESS, 0,
            "Every client may change every namespace, and remove nodes.");
    }
}

static void examine(struct cli *c, const struct cluster_status *cs,
                    struct findings *f)
{
    struct examined e = {.n = 0};
    health_findings(cs, f);
    for (size_t i = 0; i < cs->nodes_n; i++) {
        const struct status_node *n = &cs->nodes[i];
        const Pb__MemberState *m = health_member(cs, n->id);
        if (n->status == NULL || n->hidden) {
            continue;
        }
        if (m == NULL && cs->overview != NULL && cluster_status_has_data(cs)) {
            findings_add(f, FINDING_STRANGER, n->id,
                         "It runs, but isn't a member of the cluster.");
            continue;
        }
        if (m != NULL && !m->voter && cs->leader != 0) {
            findings_add(f, FINDING_LEARNER, n->id,
                         "It copies the data but has no vote, so it can't make "
                         "up for a node that fails.");
        }
        e.nodes[e.n++] = n;
        examine_node(n, f);
    }
    compare_versions(&e, f);
    compare_settings(&e, f);
    compare_dates(&e, f);
    compare_rates(c, &e, f);
    examine_cluster(cs, f);
}

/* --- the verb ------------------------------------------------------------- */

static int take_skipped(const struct cli *c, const struct cli_list *skip,
                        struct findings *f)
{
    for (size_t i = 0; i < skip->n; i++) {
        char name[64];
        for (const char *at = skip->values[i]; *at != '\0'; at += *at == ',') {
            const size_t n = strcspn(at, ",");
            (void)snprintf(name, sizeof name, "%.*s", (int)n, at);
            if (finding_named(name) == FINDING_NONE) {
                return cli_usage(c, "--skip: no finding has the name \"%s\"",
                                 name);
            }
            f->skipped[finding_named(name)] = true;
            at += n;
        }
    }
    return CLI_DONE;
}

static void print(const struct cli *c, const struct cluster_status *cs,
                  const struct findings *f)
{
    const struct health h = health_judge(cs);
    /* No finding, because an upgrade must not change the exit code. */
    const bool erases =
        cs->best->checkup == NULL || !cs->best->checkup->keeps_state;
    if (c->json) {
        struct json_writer *w = cli_json_begin();
        health_json(w, &h);
        json_put_number(w, "shared_keep_ms", erases ? SHARED_IDLE_MS : 0);
        findings_json(w, f);
        cli_json_end();
        return;
    }
    (void)printf("%s  %s\n", h.word, h.text);
    if (erases) {
        (void)printf("This cluster erases a user's or room's state after 30 "
                     "days without a session or\n"
                     "a write, unless the namespace's policy has another "
                     "shared_keep_ms.\n");
    }
    findings_print(f);
    if (f->n == 0) {
        (void)printf("No findings.\n");
    } else {
        (void)printf(
            "\n%u finding%s. To accept one, add --skip and its name.\n", f->n,
            f->n == 1 ? "" : "s");
    }
    (void)fflush(stdout);
}

int cli_doctor(struct cli *c)
{
    struct cli_list skip = {.n = 0};
    const struct option_row options[] = {{"--skip", CLI_LIST, &skip},
                                         {NULL, OPTION_FLAG, NULL}};
    const char *args[CLI_POSITIONAL_MAX];
    struct findings findings = {.n = 0};
    struct cluster_status cs;
    int n = 0;
    int rc = cli_parse(c, options, 0, args, &n);
    rc = rc == CLI_DONE ? take_skipped(c, &skip, &findings) : rc;
    rc = rc == CLI_DONE ? cli_connect(c, NULL) : rc;
    if (rc != CLI_DONE) {
        return rc;
    }
    cluster_status_take_overview(
        c, (struct status_question){.timeout_ms = c->timeout_ms}, &cs);
    if (cs.best != NULL && cluster_status_refusal(&cs) == NULL) {
        examine(c, &cs, &findings);
        print(c, &cs, &findings);
    }
    rc = cli_status_exit(c, &cs);
    rc = rc == CLI_DONE && findings.n > 0 ? CLI_REFUSED : rc;
    findings_free(&findings);
    cluster_status_free(&cs);
    return rc;
}
