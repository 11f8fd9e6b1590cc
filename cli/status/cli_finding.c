#include "cli/status/cli_finding.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "proto/text/utf8.h"

#define COLUMNS 80
#define INDENT  "    "

static const struct {
    const char *name;
    bool critical; /* the cluster's work or data is at risk now */
    const char *action;
} kinds[FINDING_KINDS] = {
    [FINDING_NO_LEADER] =
        {"no_leader", true,
         "Start the missing nodes, or repair the network between them. Delete "
         "no data: the cluster loses nothing by waiting. If most nodes are "
         "lost for good, see recovery.md in the manual."},
    [FINDING_QUARANTINED] =
        {"quarantined", true,
         "Stop the node, move its data directory away for a report, start it, "
         "and run baton member replace with its number."},
    [FINDING_NO_DATA] =
        {"no_data", true,
         "If its disk only isn't mounted, stop the node and mount it. If the "
         "data is lost, run baton member replace with its number."},
    [FINDING_DOWN] =
        {"down", true,
         "Start batond on its machine; journalctl -u batond says why it ended. "
         "If the machine is lost, see baton help member."},
    [FINDING_CUT_OFF] =
        {"cut_off", true,
         "Open the port in `peers` between the nodes, and give them the same "
         "secret-file and tls-ca. Its log has the reason, as peer_unreachable, "
         "peer_refused_us or tls_refused."},
    [FINDING_DISK_HANGS] = {"disk_hangs", true,
                            "Repair the disk; dmesg may say what is wrong. The "
                            "node then continues by itself."},
    [FINDING_DISK_FULL] = {"disk_full", true,
                           "Grow the disk, or delete other files, but nothing "
                           "in `data`. A full disk stops the node."},
    [FINDING_BEHIND] =
        {"behind", true,
         "Wait while the number falls, and restart no other node. If it rises, "
         "check this node's disk, processor and network."},
    [FINDING_UNREACHABLE] =
        {"unreachable", true,
         "Open its port in `clients` to this machine and to your programs, or "
         "run this command where that port is open."},
    [FINDING_NO_LINK] =
        {"no_link", true,
         "Open the port in `peers` between these nodes, in both directions. "
         "They need each other when the leader fails."},
    [FINDING_CHANGING] = {"changing", true,
                          "Wait a moment. If it lasts, start the nodes that "
                          "are down: the change needs them."},
    [FINDING_FEW_VOTERS] = {"few_voters", true,
                            "Run three or five nodes: see baton help member."},
    [FINDING_ALARM] = {"alarm", true, "See Alarms in the manual's runbook.md."},
    [FINDING_CLOCK_RATE] =
        {"clock_rate", true,
         "Run chrony or NTP on that machine, or check its virtual clock. "
         "Leaders stop by their own clocks, so two of them could overlap."},
    [FINDING_NO_SYNC] = {"no_sync", true,
                         "Move `data` to a local disk with ext4 or XFS: stop "
                         "the node, copy the directory, and start it."},
    [FINDING_CERTIFICATE] =
        {"certificate", false,
         "Run baton cert renew, or ask your own authority, and copy the new "
         "files to nodes, relays and clients: see tls.md in the manual. No "
         "restart is needed."},
    [FINDING_DISK_LOW] =
        {"disk_low", false,
         "Grow the disk, or delete other files, but nothing in `data`."},
    [FINDING_BACKUP_FAILS] =
        {"backup_fails", false,
         "Check that its backup-dir exists, has room, and lets the node write. "
         "The node tries again by itself."},
    [FINDING_CLOCK_OFFSET] =
        {"clock_offset", false,
         "Run chrony or NTP on that machine. Certificates, expiring keys and "
         "restores depend on the date."},
    [FINDING_LIMIT] =
        {"limit", false,
         "Raise it with baton limits set, or find the largest users with baton "
         "namespaces. At the limit, the cluster refuses what is new."},
    [FINDING_QUOTA] = {"quota", false,
                       "Find it with baton namespaces, and raise its quota "
                       "with baton quota set."},
    [FINDING_LEARNER] = {"learner", false,
                         "Give it a vote with baton member promote, or repeat "
                         "an interrupted baton member replace."},
    [FINDING_STRANGER] = {"stranger", false,
                          "Stop it, or add it with baton member add. Programs "
                          "that reach it get no service."},
    [FINDING_EVEN_VOTERS] =
        {"even_voters", false,
         "Add a node, or remove one: see baton help member."},
    [FINDING_VERSIONS] = {"versions", false,
                          "Install the same version on all nodes, one at a "
                          "time: see upgrades.md in the manual."},
    [FINDING_UPGRADE_OPEN] =
        {"upgrade_open", false,
         "When you no longer need the way back, remove compatible-with and "
         "restart the nodes, one at a time."},
    [FINDING_SETTINGS_DIFFER] =
        {"settings_differ", false,
         "Give all nodes the same value, and restart them one at a time. "
         "Otherwise the cluster's behaviour depends on which node answers."},
    [FINDING_NO_BACKUP] =
        {"no_backup", false,
         "Set backup-dir on a node: see recovery.md in the manual. If your own "
         "timer saves snapshots, skip this finding."},
    [FINDING_UNENCRYPTED] =
        {"unencrypted", false,
         "Set data-key-file: see disks.md in the manual. If the volume itself "
         "is encrypted, skip this finding."},
    [FINDING_NO_TLS] =
        {"no_tls", false,
         "Set tls-ca and tls-cert-key on all nodes: see tls.md in the manual."},
    [FINDING_NO_SECRET] = {"no_secret", false,
                           "Set secret-file on all nodes. In a running "
                           "cluster, take the steps in the manual's tls.md."},
    [FINDING_TWO_SECRETS] =
        {"two_secrets", false,
         "When all nodes have the new secret in secret-file, remove "
         "other-secret-file and restart them, one at a time."},
    [FINDING_NO_ACCESS] = {"no_access_control", false,
                           "Give each program an identity, and run baton auth "
                           "enable: see security.md in the manual."},
    [FINDING_HTTP_OPEN] = {"http_open", false,
                           "Set http-token-file, and restart the node."},
    [FINDING_NO_JOIN] =
        {"no_join", false,
         "Add join = 1 to its settings. It takes effect at the next start."},
    [FINDING_NOT_EXAMINED] = {"not_examined", false,
                              "Upgrade a node that is too old. Otherwise, run "
                              "this with an admin's token."},
};

enum finding_kind finding_named(const char *name)
{
    for (enum finding_kind kind = FINDING_NONE + 1; kind < FINDING_KINDS;
         kind++) {
        if (strcmp(kinds[kind].name, name) == 0) {
            return kind;
        }
    }
    return FINDING_NONE;
}

/* Returns the finding with this kind and text, which is added if it's new. */
static struct finding *place_of(struct findings *f, const struct finding *like)
{
    uint32_t at = 0;
    for (; at < f->n && f->all[at].kind <= like->kind; at++) {
        if (f->all[at].kind == like->kind &&
            strcmp(f->all[at].text, like->text) == 0) {
            return &f->all[at];
        }
    }
    struct finding *more = realloc(f->all, (f->n + 1) * sizeof *more);
    ASSERT(more != NULL);
    f->all = more;
    memmove(&more[at + 1], &more[at], (f->n++ - at) * sizeof *more);
    more[at] = *like;
    return &more[at];
}

void findings_add(struct findings *f, enum finding_kind kind, uint32_t node,
                  const char *format, ...)
{
    struct finding like = {.kind = kind};
    va_list args;
    ASSERT(kind != FINDING_NONE && kind < FINDING_KINDS);
    if (f->skipped[kind]) {
        return;
    }
    va_start(args, format);
    (void)vsnprintf(like.text, sizeof like.text, format, args);
    va_end(args);
    struct finding *one = place_of(f, &like);
    if (node == 0 || one->nodes_n == countof(one->nodes)) {
        return;
    }
    uint32_t at = one->nodes_n++;
    for (; at > 0 && one->nodes[at - 1] > node; at--) {
        one->nodes[at] = one->nodes[at - 1];
    }
    one->nodes[at] = node;
}

static void print_wrapped(const char *lead, const char *text)
{
    char shown[1024];
    size_t column = (size_t)printf(INDENT "%s", lead);
    bool first = lead[0] == '\0';
    utf8_show(codec_text(text), shown, sizeof shown);
    char *rest = shown;
    for (char *word = strsep(&rest, " "); word != NULL;
         word = strsep(&rest, " ")) {
        if (!first && column + 1 + strlen(word) > COLUMNS) {
            (void)fputs("\n" INDENT, stdout);
            column = strlen(INDENT);
            first = true;
        }
        column += (size_t)printf("%s%s", first ? "" : " ", word);
        first = false;
    }
    (void)printf("\n");
}

void findings_print(const struct findings *f)
{
    for (uint32_t i = 0; i < f->n; i++) {
        const struct finding *one = &f->all[i];
        (void)printf("\n%s  %s",
                     kinds[one->kind].critical ? "CRITICAL" : "WARNING",
                     kinds[one->kind].name);
        for (uint32_t j = 0; j < one->nodes_n; j++) {
            (void)printf("%s %u",
                         j > 0              ? ","
                         : one->nodes_n > 1 ? " on nodes"
                                            : " on node",
                         one->nodes[j]);
        }
        (void)printf("\n");
        print_wrapped("", one->text);
        print_wrapped("To do:", kinds[one->kind].action);
    }
}

void findings_json(struct json_writer *w, const struct findings *f)
{
    json_key(w, "findings");
    json_array_begin(w);
    for (uint32_t i = 0; i < f->n; i++) {
        const struct finding *one = &f->all[i];
        json_object_begin(w);
        json_put_text(w, "name", kinds[one->kind].name);
        json_put_text(w, "level",
                      kinds[one->kind].critical ? "critical" : "warning");
        json_key(w, "nodes");
        json_array_begin(w);
        for (uint32_t j = 0; j < one->nodes_n; j++) {
            json_u64_string(w, one->nodes[j]);
        }
        json_array_end(w);
        json_put_text(w, "text", one->text);
        json_put_text(w, "action", kinds[one->kind].action);
        json_object_end(w);
    }
    json_array_end(w);
}

void findings_free(struct findings *f)
{
    free(f->all);
    f->all = NULL;
    f->n = 0;
}
