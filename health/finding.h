/* finding.h - the output of the rules: problems, with the root cause first.
 *
 * A kind has a name for scripts, and says what to do. A finding adds the nodes
 * or the relay, and the facts. docs/reference/status.md lists the kinds. */
#ifndef HEALTH_FINDING_H
#define HEALTH_FINDING_H

#include "health/statuses.h"
#include "util/text/json.h"

#define FINDINGS_MAX 128

/* In the order of the report: a cause comes before all that it can cause. */
enum finding_kind {
    FINDING_NONE,
    /* A node's own faults, which also cause the next ones. */
    FINDING_TLS_ENDED,
    FINDING_QUARANTINED,
    FINDING_NO_DATA,
    FINDING_DISK_HANGS,
    FINDING_DISK_FULL,
    FINDING_DOWN,
    FINDING_DISK_SLOW,
    /* Faults between the nodes. */
    FINDING_CUT_OFF,
    FINDING_NO_LINK,
    FINDING_NO_LEADER,
    FINDING_BEHIND,
    FINDING_UNREACHABLE,
    FINDING_ALARM,
    /* Relays. */
    FINDING_RELAY_REFUSED,
    FINDING_RELAYS_VANISHED, /* all of them */
    FINDING_RELAYS_STOPPED,
    FINDING_RELAY_VANISHED,
    FINDING_RELAY_NO_KEYS,
    FINDING_RELAY_NO_NODE,
    FINDING_RELAY_NO_LINK,
    FINDING_RELAY_NOT_READY,
    FINDING_RELAY_SLOW,
    FINDING_RELAY_FULL,
    FINDING_RELAY_ALL_TOKENS,
    FINDING_RELAY_ORIGINS,
    FINDING_RELAY_NO_PAGES,
    FINDING_RELAY_OLD_KEYS,
    /* The users' work. */
    FINDING_JOB_OVERDUE,
    /* Symptoms that last. */
    FINDING_WRITES_SLOW,
    FINDING_COMMANDS_SLOW,
    FINDING_COMMANDS_TIME_OUT,
    FINDING_TLS_REFUSED,
    FINDING_STRANGER_REFUSED,
    FINDING_ACCESS_REFUSED,
    FINDING_ERASURE_PENDING,
    FINDING_RELAY_TLS_REFUSED,
    FINDING_RELAY_CALLS_FAIL,
    FINDING_RELAY_TOKENS,
    FINDING_RELAY_PAGES_SLOW,
    FINDING_RELAY_MESSAGES_LOST,
    /* Risks. */
    FINDING_CHANGING,
    FINDING_FEW_VOTERS,
    FINDING_CLOCK_RATE,
    FINDING_NO_SYNC,
    FINDING_CERTIFICATE,
    FINDING_RELAY_CERTIFICATE,
    FINDING_DISK_LOW,
    FINDING_MEMORY,
    FINDING_RELAY_MEMORY,
    FINDING_RELAY_ALMOST_FULL,
    FINDING_BACKUP_FAILS,
    FINDING_CLOCK_OFFSET,
    FINDING_LIMIT,
    FINDING_QUOTA,
    FINDING_DATA_KEYS,
    /* The set-up. */
    FINDING_JOB_COLLISION,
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
    /* The recent past. */
    FINDING_ELECTIONS,
    FINDING_RESTARTS,
    FINDING_STALLS,
    FINDING_TIMELINE_GAP,
    FINDING_FLAPPING,
    FINDING_RELAY_WEBHOOK_DROPS,
    FINDING_RELAY_TOKEN_WITHOUT_KEY,
    FINDING_FALSE_CLAIM,
    /* Possibly intended. */
    FINDING_LOCK_COLLISION,
    FINDING_KINDS,
};

/* A kind's effect on the verdict decides which reports have it. */
enum finding_effect {
    EFFECT_ALARMS = 1,   /* NEEDS ATTENTION */
    EFFECT_DEGRADES = 2, /* DEGRADED */
    EFFECT_NO_SPARE = 4, /* all works, but no node may fail */
    EFFECT_RISK = 8,     /* it becomes a fault if nobody acts */
    /* About the set-up. It tells a stranger where the cluster is weak. */
    EFFECT_ADVICE = 16,
    EFFECT_PAST = 32, /* it is over, so it changes no exit code */
    EFFECT_HINT = 64, /* it may be intended, so it changes no exit code */
};
#define FINDINGS_OF_HEALTH (EFFECT_ALARMS | EFFECT_DEGRADES | EFFECT_NO_SPARE)
/* Also of `baton top`, and of a node's page and metrics. */
#define FINDINGS_OF_STATUS                                                     \
    (EFFECT_ALARMS | EFFECT_DEGRADES | EFFECT_RISK | EFFECT_PAST)
#define FINDINGS_OF_DOCTOR UINT32_MAX

struct finding_type {
    const char *name;  /* two kinds may share one */
    const char *level; /* "critical", "warning" or "note" */
    enum finding_effect effect;
    const char *action;
};

/* Without nodes and a relay, it is about the cluster. */
struct finding {
    enum finding_kind kind;
    uint32_t nodes[STATUS_NODES_MAX];
    uint32_t nodes_n;
    char relay[132];    /* its name, or "" */
    const char *action; /* static; NULL: that of its kind */
    bool has_names;     /* of users or jobs, in `text` */
    char text[448];
};

/* The caller sets the first two fields, and zeroes the others. */
struct findings {
    uint32_t wanted;             /* FINDINGS_OF_...; others aren't listed */
    bool skipped[FINDING_KINDS]; /* nor are these */
    uint32_t effects;            /* of all findings, listed or not */
    uint32_t more_n;             /* the last ones, which didn't fit */
    uint32_t n;
    struct finding all[FINDINGS_MAX]; /* by kind */
};

const struct finding_type *finding_type(enum finding_kind kind);
const char *finding_action(const struct finding *one);
/* Returns "down on nodes 2, 3". */
struct finding_title {
    char text[400];
};
struct finding_title finding_title(const struct finding *one);

/* Adds `like`, which has no nodes yet. `node` 0: none. Nodes with the same text
 * share a finding. */
void findings_put(struct findings *f, const struct finding *like,
                  uint32_t node);
void findings_add(struct findings *f, enum finding_kind kind, uint32_t node,
                  const char *format, ...)
    __attribute__((format(printf, 4, 5)));
void findings_add_relay(struct findings *f, enum finding_kind kind,
                        const char *relay, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* False: no kind has this name. */
bool findings_skip(struct findings *f, const char *name);
/* Writes the field `findings`, and `findings_more` if some didn't fit. */
void findings_json(struct json_writer *w, const struct findings *f);

#endif
