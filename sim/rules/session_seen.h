/* session_seen.h - state shared by the files of the session oracle:
 *
 *   session_oracle.c   history of events: S1, S2, S5, S7, S9, S13, S16, S19
 *   model_oracle.c     effects of commands, by a model: S5, S11, S12, S13, S16,
 *                      S30
 *   election_oracle.c  successors and false claims: S11, S12, S18
 *   lease_oracle.c     leases end in time, but not early: S5, S6, L6, L7
 *   answer_oracle.c    answers to calls: S16, S18, S19
 *   watch_oracle.c     reports of watches: S15, L8
 *   belief_oracle.c    clients' beliefs, and a resource that checks epochs:
 *                      S3, S4, S10, L8
 *   timeline_oracle.c  what each node keeps for `baton why`: S66, L13
 *   outage_oracle.c    the outages that it tells: S67
 */
#ifndef SIM_RULES_SESSION_SEEN_H
#define SIM_RULES_SESSION_SEEN_H

#include "proto/codec.h"
#include "sim/disk/disk.h"
#include "sim/rules/facts.h"
#include "sim/rules/oracle.h"

#define GROUPS_MAX  SIM_GROUPS_MAX
#define DEVICES_MAX SIM_DEVICES_MAX

/* A scope by its generated numbers. */
struct scope_place {
    uint32_t group;
    uint32_t device;
    bool of_group;
};

/* The holder from a revision on; session 0: none. */
struct reign {
    uint64_t revision;
    uint64_t session;
    uint64_t epoch;
    uint64_t at_us;
};

struct scope_seen {
    struct reign *reigns;
    uint32_t n;
    uint32_t capacity;
    uint64_t epoch;    /* highest one granted so far */
    uint32_t grants_n; /* total */
    uint64_t backup;   /* announced backup; 0: none */
    uint64_t offered;  /* session with an offer; 0: none */
    uint64_t since_us; /* start of the last reign */
    uint64_t resource; /* highest epoch that the resource accepted */
    /* the previous holder, if the last grant came after its lease had expired;
     * else 0 */
    uint64_t expired;
    /* since when two sessions can act as its holders; 0: they can't */
    uint64_t two_us;
    bool waits; /* the holder may not begin until the former one has stopped */
};

/* A session that was ever opened. */
struct session_seen {
    uint64_t id;
    uint64_t lease;
    uint64_t opened;  /* revision */
    uint64_t closed;  /* revision, if it isn't live */
    uint64_t closing; /* the same, set at the first event of that entry */
    uint64_t listed;  /* the last list that had it */
    uint64_t watched; /* set of clients whose watch has reported it */
    bool live;
    bool orphan; /* its lease ended and no other client has attached it */
    uint64_t orphan_us;   /* since when */
    uint64_t unserved_us; /* the same, in the time of `served` */
    bool expired;         /* the lease ended by expiry */
    bool observer;
    bool moved; /* another client has attached it */
    uint32_t group;
    uint32_t device;
    uint32_t client; /* named in its tab */
    uint32_t serial;
};

/* A lease that was ever opened. */
struct lease_seen {
    uint64_t id;
    uint64_t opened_us;
    /* its last renewal that a node accepted, in the time of `served` */
    uint64_t heard_us;
    uint32_t client; /* that opened it */
    bool ended;
    uint64_t arrived_us; /* when a node last got one of its requests */
};

/* The total time with a leader that could commit. */
struct served {
    uint64_t us;
    uint64_t term_us; /* when the current leader began to commit */
    raft_term term;   /* of the last commit */
    uint64_t at_us;   /* time of the last commit */
    uint64_t lag_us;  /* from the proposal of the last entry to its effect */
};

/* Returns the served time up to which the log shows the leader's decisions.
 * Later ones may still wait for a slow majority. */
static inline uint64_t served_decided_us(const struct served *s)
{
    return s->us - min_u64(s->us, s->lag_us);
}

/* An event that watches must report, in order. */
struct told {
    uint64_t revision;
    uint64_t session;
    uint64_t epoch;
    uint64_t at_us;
    int kind;
    struct sim_filter about;
};

/* A tab whose open call got no final answer. */
struct unknown_open {
    uint32_t client;
    uint32_t serial;
};

/* The holders that a watch has reported before its state is complete. */
struct watch_scopes {
    struct reign of[GROUPS_MAX][DEVICES_MAX + 1];
};

struct model;
struct model_oracle;

struct commits_seen {
    uint64_t last_us;   /* the last commit */
    uint64_t paused_us; /* the end of the last pause between commits */
};

struct outages_seen {
    uint64_t led_us; /* the last turn of a Raft leader */
    bool wanted;     /* by its state then, an outage needs a record */
    struct commits_seen all;
    struct commits_seen work; /* without the first entries of new leaders */
    uint64_t recorded_us;     /* when the last record was proposed */
    struct sim_gap unrecorded;
};

struct session_oracle {
    struct sim_world *world;
    struct model_oracle *model;
    /* the last one is the group's */
    struct scope_seen scopes[GROUPS_MAX][DEVICES_MAX + 1];
    struct session_seen *sessions; /* by id */
    uint32_t sessions_n;
    uint32_t sessions_capacity;
    uint32_t live_n;           /* sessions */
    struct lease_seen *leases; /* by id */
    uint32_t leases_n;
    uint32_t leases_capacity;
    struct served served;
    struct outages_seen outages;
    uint64_t graces[SIM_SPACES_MAX]; /* revision of the last change */
    /* since when they apply, in the time of `served` */
    uint64_t graces_us[SIM_SPACES_MAX];
    struct told *told;
    uint32_t told_n;
    uint32_t told_capacity;
    struct sim_items batches; /* all events, by revision */
    uint64_t batches_bytes;
    uint64_t revision;  /* of the last events */
    uint64_t answered;  /* highest revision in a linearizable answer */
    uint64_t ok_us;     /* time of the last linearizable answer */
    uint64_t asked_us;  /* first call since then */
    uint64_t tried_us;  /* last call */
    struct sim_gap gap; /* longest time from such a call to the next answer */
    uint64_t overlap_us;
    uint64_t lists_n; /* number of session lists in answers */
    struct unknown_open *unknown;
    uint32_t unknown_n;
    uint32_t unknown_capacity;
    struct map numbers; /* lease and sequence of each call */
    /* (client, tab) -> status of a refused open, which must have no effect */
    struct map refused;
    uint32_t watch_at[SIM_CLIENTS_MAX]; /* index of the next event in `told` */
    /* the node of its watch at the last check */
    raft_id watch_node[SIM_CLIENTS_MAX];
    /* when the watch left a removed node */
    uint64_t watch_moved_us[SIM_CLIENTS_MAX];
    bool watch_synced[SIM_CLIENTS_MAX];
    struct watch_scopes *watch_scopes[SIM_CLIENTS_MAX]; /* NULL: none yet */
    uint8_t *memory;
    struct arena arena;
};

/* Combines a client and its tab into one key. */
static inline uint64_t session_seen_tab(uint32_t client, uint64_t serial)
{
    ASSERT(serial < 1ull << 32);
    return (uint64_t)client << 32 | serial;
}
struct scope_seen *scope_seen_at(struct session_oracle *o, uint32_t group,
                                 uint32_t device, bool group_scope);
/* Gets the scope that an event is about; false: none. */
bool scope_seen_named(const Pb__Event *e, struct scope_place *out);
struct session_seen *session_seen_of(struct session_oracle *o, uint64_t id);
/* True if the session existed at that revision. Accepts NULL. */
bool session_seen_there(const struct session_seen *s, uint64_t revision);
/* Returns the epoch under which the session led its device or group at that
 * revision; 0: it didn't. */
uint64_t session_seen_led(struct session_oracle *o,
                          const struct session_seen *s, bool group,
                          uint64_t revision);
/* Returns the holder at that revision; session 0: none. */
struct reign scope_seen_then(const struct scope_seen *s, uint64_t revision);
/* True if the session ever got a grant with this epoch. */
bool scope_seen_granted(const struct scope_seen *s, uint64_t session,
                        uint64_t epoch);
/* Returns the current holder; session 0: none. */
static inline struct reign scope_seen_now(const struct scope_seen *s)
{
    return s->n > 0 ? s->reigns[s->n - 1] : (struct reign){0, 0, 0, 0};
}

/* --- model_oracle.c ------------------------------------------------------- */
struct model_oracle *model_oracle_new(void);
void model_oracle_free(struct model_oracle *o);
const struct model *oracle_model(const struct session_oracle *o);
/* Takes the events of an entry when the first node reports them. */
void oracle_model_events(struct sim_node *n, const Pb__EventBatch *b);

/* Takes an answer with status OK or NOT_FOUND. */
void oracle_model_answer(struct sim_client *c, const struct sim_op *op,
                         const struct baton_reply *reply);
/* Returns how long a holder without a lease keeps its baton, by the current
 * policy. */
uint64_t oracle_holder_grace_ms(const struct session_oracle *o, uint32_t space);
/* Returns how long a session without a client is kept, and the revision of that
 * setting. */
uint64_t oracle_session_grace_ms(const struct session_oracle *o, uint32_t space,
                                 uint64_t *out_revision);
/* Returns a session that still can't lead although its cooldown ended more than
 * `ms` before the last entry; 0: none. */
uint64_t oracle_overdue(const struct session_oracle *o, uint64_t ms);
/* True if the session was as described at that revision. */
bool oracle_model_listed(const struct session_oracle *o,
                         const struct baton_session *told, uint64_t revision);

/* --- lease_oracle.c: start and end of leases ------------------------------ */
void lease_seen_opened(struct session_oracle *o, const Pb__Event *e);
void lease_seen_ended(struct session_oracle *o, uint64_t id);
bool lease_seen_has_ended(struct session_oracle *o, uint64_t id);
/* The lease expired; it may be this client's. */
void lease_seen_expired(const struct sim_client *c, uint64_t id);
/* election_oracle.c: checks an event before it's added to the scope's
 * history. */
void election_seen(struct session_oracle *o, const Pb__Event *e,
                   struct scope_seen *scope);

#endif
