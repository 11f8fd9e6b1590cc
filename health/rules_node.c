/* Rules about one node: its disk, backups, alarms and settings. */
#include <linux/magic.h>
#include <stdio.h>
#include <string.h>

#include "domain/older_texts.h"
#include "health/rules.h"
#include "util/text/digits.h"
#include "util/text/span.h"
#include "util/text/utf8.h"

#define FREE_BYTES_MIN ((uint64_t)1 << 30)
/* Most gaps of the timeline are filled sooner. */
#define GAP_MS 3000u
/* Ten times what a spinning disk needs. */
#define SLOW_WRITE_MS 200u
/* For intervals that are shorter than saving takes. */
#define BACKUP_TAKES_MS 2000u

uint64_t rules_setting(const struct status_node *n, const char *name)
{
    const Pb__Checkup *c = n->status->checkup;
    const size_t name_n = strlen(name);
    for (size_t i = 0; c != NULL && i < c->n_settings; i++) {
        const char *pair = c->settings[i];
        uint64_t value = 0;
        if (strlen(pair) > name_n && memcmp(pair, name, name_n) == 0 &&
            pair[name_n] == '=' &&
            decimal_read(pair + name_n + 1, UINT64_MAX, &value)) {
            return value;
        }
    }
    return SETTING_UNKNOWN;
}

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
        if (rules_setting(n, rules[i].setting) == rules[i].bad) {
            findings_add(f, rules[i].kind, n->id, "%s", rules[i].text);
        }
    }
    /* The first start needs join = 0, and only the next one reads the file. */
    if (rules_setting(n, "join") == 0 && rules_setting(n, "joined-file") != 1 &&
        n->status->checkup->starts > 1) {
        findings_add(f, FINDING_NO_JOIN, n->id,
                     "If the nodes ever start without their disks, they found "
                     "a new, empty cluster.");
    }
    if (rules_setting(n, "http-token-file") == 0 &&
        (n->status->self->http[0] != '\0' ||
         rules_setting(n, "listen-http") == 1)) {
        findings_add(f, FINDING_HTTP_OPEN, n->id,
                     "Everybody who reaches the HTTP port can read its pages.");
    }
}

static void examine_writes(const struct status_node *n, struct findings *f)
{
    const Pb__Checkup *c = n->status->checkup;
    const struct health_hang hang = health_hang(n->status);
    if (hang.ms > 0) {
        findings_add(f, FINDING_DISK_HANGS, n->id,
                     "%s has waited %s for its disk.", hang.what,
                     span_text(hang.ms).text);
    } else if (c != NULL && health_is_disk_full(n->status)) {
        findings_add(f, FINDING_DISK_FULL, n->id,
                     "Its disk has only %llu MiB free.",
                     (unsigned long long)(c->disk_free_bytes >> 20));
    } else if (c != NULL && c->write_ms >= SLOW_WRITE_MS) {
        findings_add(f, FINDING_DISK_SLOW, n->id,
                     "Its disk needs %s or more for each write.",
                     span_text(c->write_ms).text);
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
            span_text(without_ms).text, span_text(b->every_ms).text);
    }
}

static void examine_vitals(const struct status_node *n, struct findings *f)
{
    const Pb__Checkup *c = n->status->checkup;
    const struct vitals v = {.node = n->id,
                             .symptoms = c->symptoms,
                             .symptoms_n = c->n_symptoms,
                             .memory_bytes = c->memory_bytes,
                             .memory_limit_bytes = c->memory_limit_bytes};
    rules_symptoms(&v, f);
    if (c->timeline_gap_ms >= GAP_MS) {
        findings_add(
            f, FINDING_TIMELINE_GAP, n->id,
            "It caught up by a snapshot %s ago, and still lacks a part "
            "of the history for baton why.",
            span_text(c->timeline_gap_ms).text);
    }
    for (size_t i = 0; i < c->n_restarting; i++) {
        findings_add(f, FINDING_RESTARTS, c->restarting[i],
                     "It has restarted more than three times in half an hour.");
    }
}

void rules_node(const struct status_node *n, struct findings *f)
{
    const Pb__StatusResult *s = n->status;
    examine_writes(n, f);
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
    rules_node_certificates(n, f);
    examine_vitals(n, f);
}

/* --- alarms --------------------------------------------------------------- */

struct alarm_seen {
    const char *text;
    Pb__AlarmKind kind;
};

/* Only a caller that may read all namespaces gets the fullest ones. */
static void add_quota(const Pb__Overview *o, struct findings *f)
{
    char name[NAME_BYTES_MAX + 1] = "";
    if (o != NULL && o->n_fullest > 0) {
        utf8_show(codec_text(o->fullest[0]->namespace_), name, sizeof name);
    }
    findings_add(
        f, FINDING_QUOTA, 0,
        "A namespace uses over four fifths of its quota or share.%s%s%s",
        name[0] != '\0' ? " The fullest is " : "", name,
        name[0] != '\0' ? "." : "");
}

static void add_alarm(const struct cluster_status *cs, struct findings *f,
                      uint32_t node, struct alarm_seen alarm)
{
    /* Only facts that the alarms lack. */
    static const char *const actions[] = {
        [PB__ALARM_KIND__ALARM_TWO_LEADERS] =
            "Stop all writers, and replace the node that was wiped, copied or "
            "restored.",
        [PB__ALARM_KIND__ALARM_STALE_LEADER] =
            "Check the network in both directions. The others refuse its "
            "messages.",
        [PB__ALARM_KIND__ALARM_SETTINGS_DIFFER] =
            "Restart the node that you correct. Meanwhile, `lease-reads` is "
            "off.",
        [PB__ALARM_KIND__ALARM_STATE_UNDECIDED] =
            "Start the missing voters before you replace any node.",
        [PB__ALARM_KIND__ALARM_NOT_FOUNDED] =
            "Start all nodes, compare their `peers`, and check that their "
            "disks "
            "are mounted.",
        [PB__ALARM_KIND__ALARM_QUARANTINED] = "Keep its data for a report.",
    };
    struct finding like = {.kind = FINDING_ALARM};
    const Pb__AlarmKind kind = alarm.kind;
    if (kind == PB__ALARM_KIND__ALARM_QUOTA) {
        add_quota(cs->overview, f);
        return;
    }
    like.action = (size_t)kind < countof(actions) ? actions[kind] : NULL;
    (void)snprintf(like.text, sizeof like.text, "%s", alarm.text);
    findings_put(f, &like, node);
}

void rules_alarms(const struct cluster_status *cs, struct findings *f)
{
    const Pb__Overview *o = cs->overview;
    for (const struct status_node *n = cs->nodes; n < cs->nodes + cs->nodes_n;
         n++) {
        for (size_t i = 0;
             n->status != NULL && !n->hidden && i < n->status->n_alarms; i++) {
            add_alarm(cs, f, n->id,
                      (struct alarm_seen){n->status->alarms[i],
                                          alarm_kind_in_status(n->status, i)});
        }
    }
    if (o == NULL || cluster_status_find(cs, o->seen_by) != NULL) {
        return;
    }
    for (size_t i = 0; i < min_u64(o->n_leader_alarms, o->n_leader_alarm_kinds);
         i++) {
        add_alarm(
            cs, f, o->seen_by,
            (struct alarm_seen){o->leader_alarms[i], o->leader_alarm_kinds[i]});
    }
}
