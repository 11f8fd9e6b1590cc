/* model_inner.h - the model's state, shared by model.c (effects of commands),
 * model_told.c (events of the nodes), model_rules.c (checks of the cluster's
 * choices), model_idle.c (idle sessions) and model_look.c (queries). */
#ifndef SIM_MODEL_MODEL_INNER_H
#define SIM_MODEL_MODEL_INNER_H

#include "sim/model/model.h"
#include "sim/world/spaces.h"

/* Defaults of the policy that clients here don't change
 * (docs/reference/guarantees.md). */
#define MODEL_COOLDOWN_MS   30000u
#define MODEL_DEMOTE_FOR_MS 60000u
#define MODEL_CLEAR_RTT_MS  500

struct model_session {
    uint64_t id;
    uint32_t group;
    uint32_t device;
    uint8_t secret[16];
    bool live;
    bool touched; /* may have changed in this entry */
    struct model_session_then now;
    uint64_t detached_ms;            /* since when; if detached */
    uint64_t cooldown_ms;            /* end of its cooldown; 0: none */
    uint64_t demoted_ms;             /* earliest end of its demotion; 0: none */
    struct model_session_then *then; /* history, by revision */
    uint32_t then_n;
    uint32_t then_capacity;
};

struct model_scope {
    uint32_t *members; /* indexes of a device's live sessions */
    uint32_t members_n;
    uint32_t members_capacity;
    uint64_t holder; /* session; 0: none */
    uint64_t epoch;
    uint64_t granted_ms;
    /* the group: since when this device leads, under any leader tab */
    uint64_t held_since_ms;
    uint64_t backup;
    uint64_t backup_revision; /* of the entry that named it */
    uint64_t offered;         /* the session with an offer */
    /* in this entry, the cluster chose the best candidate by itself */
    bool chosen;
    uint64_t demoted; /* the holder that was demoted in this entry; 0: none */
    /* state that waits for the next holder with work */
    struct model_state vacant;
    /* the state of a holder that still waits for its predecessor */
    struct model_state unused;
    uint64_t gave_way; /* the idle session that the holder replaced; or 0 */
    bool idle;         /* the holder has been idle under its epoch */
    /* it should have given way in an entry that had granted already */
    bool idle_deferred;
    bool apart; /* a device: its delegate may be another tab than its holder */
    /* A device: the last entry that closed one of its sessions under the rules
     * for backups from before COMMAND_VERSION_SWEPT_BACKUP. */
    uint64_t closed_by_older;
};

struct model_handed {
    const struct model_scope *scope;
    struct model_state state;
};

struct model_lease {
    uint64_t id;
    uint64_t sequence_min; /* replies below it are forgotten */
};

struct model {
    uint64_t revision;
    uint64_t time_ms;
    uint64_t rules; /* revision of the last change of access control */
    bool erasing[SIM_SPACES_MAX];   /* a ForgetNamespace runs */
    struct model_session *sessions; /* by id */
    uint32_t sessions_n;
    uint32_t sessions_capacity;
    struct model_scope scopes[MODEL_GROUPS_MAX][MODEL_DEVICES_MAX + 1];
    struct model_lease *leases; /* live ones */
    uint32_t leases_n;
    uint32_t leases_capacity;
    /* of all namespaces, by revision; the first one is the default */
    struct model_policy *policies;
    uint32_t policies_n;
    uint32_t policies_capacity;
    struct model_handed *handed; /* by epoch */
    uint32_t handed_n;
    uint32_t handed_capacity;
    uint32_t *touched; /* indexes of sessions */
    uint32_t touched_n;
    uint32_t touched_capacity;
    struct map done;        /* (lease, sequence) -> revision */
    struct map offers;      /* (scope, revision) -> session */
    struct map idle_grants; /* (session, epoch, level) -> revision */
    struct map again;       /* revision -> revision of the repetition */
    /* the session that gives up its batons in this command; 0: none */
    uint64_t giver;
    struct model_state given; /* the state that it leaves */
    bool counted;             /* the command of this entry */
    struct model_fault *fault;
};

void model_caps_named(struct model_caps *caps, Pb__Capability *const *named,
                      size_t n);
/* 16 ms count 100 points, each doubling 25 less, 4,096 ms or more -100. */
int32_t model_part_of_rtt(int32_t ms);
/* Reports a broken rule; the first one is kept. */
void model_wrong(struct model *m, const char *rule, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* NULL: there never was such a session. */
struct model_session *model_session_of(const struct model *m, uint64_t id);
const struct model_policy *model_policy_now(const struct model *m,
                                            uint32_t space);
struct model_scope *model_scope_of(struct model *m, const Pb__Event *e);

uint64_t model_offer_key(const struct model *m, const struct model_scope *scope,
                         uint64_t revision);

/* --- model.c -------------------------------------------------------------- */
/* Returns the array with room for one more item. */
void *model_grown(void *array, uint32_t n, uint32_t *capacity, size_t bytes);
/* Notes that the session may have changed in this entry. */
void model_touch(struct model *m, struct model_session *s);
/* Returns its place in model_features; MODEL_FEATURES: it has none. */
uint32_t model_feature_of(const char *name);
/* Returns them as in model_caps. */
int32_t model_features_named(char *const *names, size_t n);
/* Computes the session's score by the current policy. */
void model_score(struct model *m, struct model_session *s);
/* NULL: not live. */
struct model_lease *model_lease_of(struct model *m, uint64_t id);
/* device "" means the group's scope. */
struct model_scope *model_scope_at(struct model *m, const Pb__Path *path);

/* --- model_told.c: events of the nodes ------------------------------------ */
void model_given(struct model *m, const Pb__Command *c);
void model_told(struct model *m, const struct model_entry *entry,
                const Pb__Event *e);

/* --- model_rules.c: checks of the cluster's choices ----------------------- */
/* True if the session is attached, no observer, and an entry has ended its
 * cooldown. */
bool model_surely_may_lead(const struct model_session *s);
/* Checks an event after it was applied. */
void model_check_event(struct model *m, const Pb__Event *e);
/* Checks a scope after an entry. */
void model_check_scope(struct model *m, struct model_scope *scope);

/* --- model_idle.c: sessions without work for a scope ---------------------- */
bool model_is_idle(const struct model_session *s, bool of_group);
/* False: the command's version is too old for these capabilities. */
bool model_idle_is_known(const Pb__Command *c, Pb__Capability *const *named,
                         size_t n);
/* Updates `apart` after the device's holder or sessions changed. */
void model_note_delegate(struct model *m, struct model_scope *device);
bool model_may_be_delegate(const struct model_scope *device,
                           const struct model_session *s);
/* Takes and checks a grant. */
void model_idle_granted(struct model *m, const Pb__Event *e,
                        struct model_scope *scope);
/* Checks a scope after an entry. */
void model_check_idle(struct model *m, struct model_scope *scope,
                      bool of_group);

#endif
