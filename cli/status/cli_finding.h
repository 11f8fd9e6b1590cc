/* cli_finding.h - the problems that `baton health` and `baton doctor` report.
 *
 * A kind has a name for scripts, and says what to do. A finding adds the nodes
 * and the facts. docs/reference/status.md lists the kinds. */
#ifndef CLI_STATUS_CLI_FINDING_H
#define CLI_STATUS_CLI_FINDING_H

#include "cli/status/cluster_status.h"

/* In the order of the report. */
enum finding_kind {
    FINDING_NONE,
    /* cli_health.c */
    FINDING_NO_LEADER,
    FINDING_QUARANTINED,
    FINDING_NO_DATA,
    FINDING_DOWN,
    FINDING_CUT_OFF,
    FINDING_DISK_HANGS,
    FINDING_DISK_FULL,
    FINDING_BEHIND,
    FINDING_UNREACHABLE,
    FINDING_NO_LINK,
    FINDING_CHANGING,
    FINDING_FEW_VOTERS,
    /* cli_doctor.c */
    FINDING_ALARM,
    FINDING_CLOCK_RATE,
    FINDING_NO_SYNC,
    FINDING_CERTIFICATE,
    FINDING_DISK_LOW,
    FINDING_BACKUP_FAILS,
    FINDING_CLOCK_OFFSET,
    FINDING_LIMIT,
    FINDING_QUOTA,
    FINDING_LEARNER,
    FINDING_STRANGER,
    FINDING_EVEN_VOTERS,
    FINDING_VERSIONS,
    FINDING_UPGRADE_OPEN,
    FINDING_SETTINGS_DIFFER,
    FINDING_NO_BACKUP,
    FINDING_UNENCRYPTED,
    FINDING_NO_TLS,
    FINDING_NO_SECRET,
    FINDING_TWO_SECRETS,
    FINDING_NO_ACCESS,
    FINDING_HTTP_OPEN,
    FINDING_NO_JOIN,
    FINDING_NOT_EXAMINED,
    FINDING_KINDS,
};

struct finding {
    enum finding_kind kind;
    uint32_t nodes[STATUS_NODES_MAX];
    uint32_t nodes_n; /* 0: it is about the cluster */
    char text[448];
};

/* Starts zeroed; findings_free() frees it. */
struct findings {
    struct finding *all; /* by kind */
    uint32_t n;
    bool skipped[FINDING_KINDS]; /* these aren't added */
};

/* `node` 0: the cluster. Nodes with the same text share a finding. */
void findings_add(struct findings *f, enum finding_kind kind, uint32_t node,
                  const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* FINDING_NONE: there is no such name. */
enum finding_kind finding_named(const char *name);
void findings_print(const struct findings *f);
/* Writes the field `findings`. */
void findings_json(struct json_writer *w, const struct findings *f);
void findings_free(struct findings *f);

#endif
