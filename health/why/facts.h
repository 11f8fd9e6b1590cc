/* facts.h - what `baton why` keeps of a group's events and of its present.
 *
 *   search.h --> facts.h --> story.h (with sentences.h) --> a terminal, or JSON
 *
 * The command line and the node's page both use this folder, so they say the
 * same. A list owns its facts, and a zeroed list is empty. */
#ifndef HEALTH_WHY_FACTS_H
#define HEALTH_WHY_FACTS_H

#include "domain/reasons.h"
#include "proto/codec.h"

enum fact_kind {
    FACT_OPENED,
    FACT_ATTACHED,
    FACT_DETACHED,
    FACT_CLOSED,
    FACT_BATON, /* a grant, or with `session` 0 a vacancy */
    FACT_FORMER_STOPPED,
    FACT_HANDOFF_FAILED,
    FACT_DEMOTED,
    FACT_WORK_FAILED,
    FACT_STATE_DISCARDED,
    FACT_FORGOTTEN,
    FACT_OUTAGE, /* of the whole cluster; it ended at `wall_ms` */
    /* These are from the present, and have the revision 0. */
    FACT_IS_OPEN,
    FACT_LEADS,
    FACT_RUN, /* a job's run began or ended; `text` is the sentence */
};

enum fact_level {
    FACT_OF_GROUP,
    FACT_OF_DEVICE,
    FACT_OF_ROLE,
    FACT_OF_PARTITION,
};

/* Fields without a comment are as in Event (types.proto). */
struct fact {
    enum fact_kind kind;
    enum fact_level level;
    uint64_t serial; /* orders the facts of one revision */
    uint64_t revision;
    uint64_t wall_ms;
    uint64_t outage_from_ms;
    uint64_t session;
    uint64_t epoch;
    /* Both are 0 unless the fact ends that term. */
    uint64_t previous_session;
    uint64_t previous_epoch;
    Pb__GrantReason reason;
    Pb__Cause cause;
    Pb__EndReason end_reason;
    Pb__WinReason win_reason;
    uint32_t win_points;
    uint32_t states_lost;
    uint32_t states_abandoned;
    uint32_t rtt_ms; /* of a session that was demoted for it; else 0 */
    Pb__CapabilityKey win_capability;
    Pb__Transport transport;
    bool observer;
    bool waits;
    bool restored;       /* as in Outage */
    bool follows_outage; /* which may have caused this end */
    /* A device's role: its browser elects, and only announces the holder. */
    bool announced;
    /* The texts are printable, and never NULL. */
    char *who;   /* "laptop/mail" */
    char *baton; /* "acme/alice", "the device laptop", "the role sync" */
    char *text;  /* Event.via, or Event.text */
    char *actor;
};

struct facts {
    struct fact *all;
    size_t n;
    size_t size;
    uint64_t serial;
    /* If set, the list skips the facts about all batons but this named role. */
    const char *role;
};

/* Copies the fields that a story or an erasure needs, except the revision and
 * the times. False: no story tells such an event. */
MUST_USE bool facts_reduce(const Pb__Event *e, Pb__Event *out);

/* These three skip whatever a story doesn't tell, such as writes. */
void facts_add_event(struct facts *list, const Pb__Event *e);
void facts_add_sessions(struct facts *list, const Pb__SessionsResult *page);
void facts_add_runs(struct facts *list, const Pb__JobsResult *jobs);
void facts_add_outage(struct facts *list, const Pb__Outage *outage);

/* Keeps the first n. */
void facts_truncate(struct facts *list, size_t n);
/* Keeps the present, the outages, and the ends of the sessions and terms that
 * began before `revision`. */
void facts_keep_ends(struct facts *list, uint64_t revision);
void facts_sort(struct facts *list);
/* Returns the place of a sorted list's first fact from `revision` on. */
size_t facts_find(const struct facts *list, uint64_t revision);
void facts_fini(struct facts *list);

#endif
