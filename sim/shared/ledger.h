/* ledger.h - a second implementation of shared data. It's based on
 * docs/reference/protocol.md and proto/baton/v1/, not on session/shared/.
 *
 *   command --> ledger_take() --> the reply and the event that it must cause
 *   registry's pages --> ledger_shown(), ledger_compared() --> a broken rule
 *
 * The ledger never removes an item. It notes the revisions at which the item
 * was replaced and at which it was dropped, so it knows every past state.
 *
 * It computes the effects of commands itself. But it takes from the registry
 * which old items gave way, and checks that a limit demanded it.
 *
 * Owns its memory. It knows the groups and keys that sharer.h uses. */
#ifndef SIM_SHARED_LEDGER_H
#define SIM_SHARED_LEDGER_H

#include "client/baton.h"
#include "sim/model/model.h"
#include "sim/shared/names.h"
#include "sim/world/coverage.h"

#define LEDGER_ITEM_BYTES  256u /* counted beside value, key and writer */
#define LEDGER_GROUP_BYTES 512u /* counted in the cluster's limit */
/* The same two for the cluster and a namespace, once these have shares. */
#define LEDGER_ITEM_COST  112u
#define LEDGER_TTL_COST   32u
#define LEDGER_GROUP_COST 272u

/* A version of a key, or a message. */
struct ledger_item {
    uint64_t revision;
    uint64_t replaced;     /* revision of the key's next version; 0: none */
    uint64_t dropped;      /* revision; 0: it's kept */
    const char *drop_rule; /* the rule that demanded it */
    uint64_t shown;        /* the last revision at which the registry had it */
    uint64_t lease;        /* of its command */
    uint32_t key;          /* SHARED_MESSAGE: a message */
    struct shared_value value;
    char writer[SHARED_WRITER_BYTES];
    uint64_t base;
    uint64_t write_id;
    uint64_t written_ms;
    uint64_t proposed_us; /* true time of that stamp */
    uint64_t ttl_ms;      /* 0: it doesn't expire */
    uint64_t keep_ms;     /* of a message, by the policy when it came */
    bool grew; /* it needs more room than the version that it replaced */
    bool deleted;
    bool expired;
    bool leader_only;
};

/* The policy, with defaults filled in. */
struct ledger_limits {
    uint64_t keys;
    uint64_t value_bytes;
    uint64_t group_bytes;
    uint64_t versions;
    uint64_t keep_ms;
    bool has_keep; /* the policy sets keep_ms */
    uint64_t messages;
    uint64_t message_bytes;
    uint64_t message_ms;
};

struct ledger_group {
    struct ledger_limits limits;
    struct ledger_item *items; /* by revision */
    uint32_t n;
    uint32_t capacity;
    uint32_t first;      /* all items before it are dropped */
    uint32_t sessions_n; /* live ones */
    uint64_t forgetting; /* revision of an unfinished Forget; 0: none */
    uint32_t doomed_n;   /* live sessions that are older than that */
    uint64_t used_ms;    /* of the last write, or the last session's end */
    uint64_t keep_ms;    /* the longest that a policy has kept it since then */
    bool counted;        /* by the registry, which may keep an empty group */
};

/* The results that a command must have. */
struct ledger_outcome {
    uint64_t revision;
    uint64_t write_id;
    enum baton_status status;
    uint32_t reason;
    uint64_t id;
    int64_t detail;
    Pb__EventKind event; /* 0: none */
    bool of_namespace;   /* the event is a part of a ForgetNamespace */
    const char *rule;    /* the rule that decides it; NULL: no reply is due */
};

enum ledger_dedup_kind {
    LEDGER_ID,
    LEDGER_WRITER,
    LEDGER_FORGET
};

/* Stands for all groups of a namespace. */
#define LEDGER_SPACE(space) (SHARED_GROUPS_N + (space))

struct ledger_dedup {
    enum ledger_dedup_kind kind;
    uint32_t group;       /* or LEDGER_SPACE() */
    uint32_t key;         /* of an id */
    uint64_t number;      /* the id, or the writer */
    uint64_t fingerprint; /* of an id's data */
    bool reused;          /* the id had a dedup record for other data */
    uint64_t revision;
    uint64_t source;
    uint64_t sole_source;
    uint64_t sequence;
    uint64_t result;
    bool applied;
};

struct ledger_dedups {
    struct ledger_dedup *all;
    uint32_t n;
    uint32_t capacity;
};

/* Relays share the cluster's space and dedup records with the ledger's groups.
 * The ledger doesn't model their data, and takes these from the registry. */
struct ledger_neighbours {
    uint64_t firm_bytes; /* before the current entry */
    bool crowd; /* with their data, the current entry may exceed the limit */
    bool has_dedups; /* the cluster had any before the current entry */
    /* Their old versions have given way, so the cluster's bytes didn't grow. */
    bool made_space;
};

struct ledger {
    struct ledger_neighbours neighbours;
    struct ledger_group groups[SHARED_GROUPS_N];
    uint64_t cluster_bytes_max; /* the lower of the next two */
    uint64_t cluster_bytes_set;
    uint64_t cluster_bytes_room;
    /* revision of each namespace's unfinished ForgetNamespace; 0: none */
    uint64_t erasing[SIM_SPACES_MAX];
    uint64_t quotas[SIM_SPACES_MAX]; /* of bytes; 0: none */
    bool quota_ends[SIM_SPACES_MAX]; /* with that erasure: an admin asked */
    uint64_t revision;
    uint64_t time_ms;
    uint64_t bytes;  /* of all kept items */
    uint64_t cost;   /* the same, once namespaces have shares */
    bool has_shares; /* the log has a command of COMMAND_VERSION_TENANTS */
    uint32_t first_version; /* the first one with shared data in the log */
    uint32_t written_group; /* by the current entry */
    uint64_t cluster_bytes_before; /* the current entry */
    struct ledger_dedups dedups;
    uint32_t dedups_max;
    uint64_t dedups_gone;         /* revision of the newest one that gave way */
    struct ledger_dedups applied; /* each writer's last write with an effect */
    struct sim_coverage *coverage;
    struct model_fault fault; /* the first one */
};

struct ledger_entry {
    const struct model_entry *entry;
    bool counts; /* its command is neither a repetition nor void */
    uint64_t proposed_us;
    uint64_t epoch; /* under which the command's group was led; 0: it wasn't */
    /* The reason in the registry's reply. It decides where the protocol allows
     * both a refusal and the write. */
    uint32_t reason;
};

/* --- ledger.c: the state -------------------------------------------------- */
void ledger_init(struct ledger *l, uint64_t cluster_bytes,
                 struct sim_coverage *coverage);
void ledger_fini(struct ledger *l);
void ledger_set_policy(struct ledger *l, uint32_t space, const Pb__Policy *p);
void ledger_wrong(struct ledger *l, const char *rule, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Appends the item at the current revision. It replaces its key's version. */
void ledger_add(struct ledger *l, struct ledger_group *g,
                const struct ledger_item *item);
void ledger_drop(struct ledger *l, struct ledger_group *g,
                 struct ledger_item *item, const char *rule);
/* Returns the index of the first item with a higher revision. */
uint32_t ledger_after(const struct ledger_group *g, uint64_t revision);
/* NULL: the group has no item with that revision. */
struct ledger_item *ledger_find(const struct ledger_group *g,
                                uint64_t revision);
/* Returns the key's newest version at that revision, if it's kept; or NULL. */
struct ledger_item *ledger_newest(const struct ledger_group *g, uint32_t key,
                                  uint64_t revision);
bool ledger_kept(const struct ledger_item *item, uint64_t revision);
bool ledger_replaced(const struct ledger_item *item, uint64_t revision);
/* True if its time to live is over at that cluster time. */
bool ledger_over(const struct ledger_item *item, uint64_t time_ms);
/* Return how an item counts in its group, and in the cluster. */
uint64_t ledger_bytes(const struct ledger_item *item);
uint64_t ledger_cost(const struct ledger *l, const struct ledger_item *item);
uint64_t ledger_group_cost(const struct ledger *l, uint32_t group);
uint64_t ledger_cluster_bytes(const struct ledger *l);
/* True if no idle time may erase the group's data. */
bool ledger_stays(const struct ledger *l, const struct ledger_group *g);
/* Returns the group's bytes that can't give way. */
uint64_t ledger_firm_bytes(const struct ledger *l, uint32_t group);

/* --- ledger_take.c: commands ---------------------------------------------- */
/* Returns the group that a command names; SHARED_GROUPS_N: none. Accepts
 * NULL. */
uint32_t ledger_group_of(const Pb__Command *c);
/* Takes the next entry. */
struct ledger_outcome ledger_take(struct ledger *l,
                                  const struct ledger_entry *e);

/* --- ledger_order.c: late writes ------------------------------------------ */
struct ledger_write {
    uint32_t version; /* of its command */
    uint32_t group;
    uint32_t key;
    uint64_t write_id;
    uint64_t fingerprint; /* 0: it has none that counts */
    uint64_t kept;        /* revision of a kept item with that id; 0: none */
    const Pb__WriteOrder *order; /* may be NULL */
};
/* Returns an outcome without a rule if the write is to be judged. Its outcome
 * then goes to ledger_order_note(). */
struct ledger_outcome ledger_order_admit(struct ledger *l,
                                         const struct ledger_write *w);
void ledger_order_note(struct ledger *l, const struct ledger_write *w,
                       const struct ledger_outcome *o);
void ledger_order_forget(struct ledger *l, uint32_t group);
/* Drops the dedup records up to `horizon`, which gave way to those of relays.
 * With `partly`, the last record of that revision stays. */
void ledger_order_displace(struct ledger *l, uint64_t horizon, bool partly);

/* --- ledger_erase.c: whole namespaces ------------------------------------- */
/* Takes a ForgetNamespace or SweepNamespace that counts, after its sessions. */
struct ledger_outcome ledger_erase(struct ledger *l,
                                   const struct model_entry *e);

/* --- ledger_compare.c: the registry's items ------------------------------- */
/* Returns the rule that `told` breaks as a description of the item at that
 * revision; NULL: none. `over`: it may be shown as expired. */
const char *ledger_differs(const struct ledger_item *item,
                           const struct baton_version *told, uint64_t revision,
                           bool over);
/* Takes a page of all versions and messages at the current revision. */
void ledger_shown(struct ledger *l, uint32_t group, const Pb__SharedResult *r);
/* After the last page of each group in `groups`, a set of bits: drops the items
 * that no page had, and checks that they may go. */
void ledger_compared(struct ledger *l, uint32_t groups);
/* Checks the limits after the group got a new value or message. */
void ledger_check_limits(struct ledger *l, uint32_t group);

#endif
