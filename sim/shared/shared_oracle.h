/* shared_oracle.h - checks the rules of shared data, S21 to S29.
 *
 *   committed entries --> a registry of its own --> compared with the ledger
 *                         (shared_oracle.c)
 *   answers to writes (shared_answers.c), pages and copies (shared_pages.c)
 *                     --> compared with the ledger at their revision
 *
 * A node applies many entries in a turn, so the oracle runs the product's
 * registry once more, to look at it after each entry. Only runs with shared
 * data have this oracle. It doesn't influence the run. */
#ifndef SIM_SHARED_SHARED_ORACLE_H
#define SIM_SHARED_SHARED_ORACLE_H

#include "session/registry.h"
#include "sim/shared/ledger.h"
#include "sim/shared/sharer.h"

/* Something that an entry should remove or finish. */
struct shared_overdue {
    uint64_t what;      /* a revision that identifies it; 0: nothing */
    uint64_t served_us; /* since when, in the time with a Raft leader */
};

struct shared_oracle {
    struct sim_world *world;
    struct ledger ledger;
    struct registry *registry;
    void *registry_memory;
    struct registry_out *applied;
    void *arena_memory;
    struct arena arena;
    struct ledger_outcome *outcomes; /* of clients' commands, by revision */
    uint32_t outcomes_n;
    uint32_t outcomes_capacity;
    struct map times; /* revision -> cluster time */
    struct map bases; /* write id -> the revision that its program had seen */
    struct map late;  /* sim_mix(lease, sequence, 0) of each late write */
    /* revision -> its group or LEDGER_SPACE(), if a Forget ended there */
    struct map forgets;
    uint64_t forgotten[SHARED_GROUPS_N]; /* the last such revision */
    uint64_t changed_us[SHARED_GROUPS_N];
    struct shared_overdue overdue[SHARED_GROUPS_N];
    uint64_t looked_ms; /* cluster time of the last search for those */
    bool ready;         /* the log has the command version for shared data */
};

/* --- shared_oracle.c: entries --------------------------------------------- */
/* NULL: the run has no shared data. */
struct shared_oracle *shared_oracle_new(struct sim_world *w);
/* Accepts NULL. */
void shared_oracle_free(struct shared_oracle *o);
/* Applies the next entry to the oracle's registry, before shared_oracle_take().
 * `of_relay` is its command if a relay sent it, or else NULL. */
void shared_oracle_apply(struct shared_oracle *o, const struct model_entry *e,
                         const Pb__Command *of_relay);
/* Takes the next committed entry. `counts`: as in struct ledger_entry. */
void shared_oracle_take(struct shared_oracle *o, const struct model_entry *e,
                        bool counts, uint64_t proposed_us);

/* True if the command with that number got WRITE_LATE. Accepts NULL. */
bool shared_oracle_was_late(const struct shared_oracle *o, uint64_t number);

/* --- shared_answers.c: writes --------------------------------------------- */
/* A program makes a write, which it may send later and several times. */
void shared_oracle_made(struct shared_oracle *o, const struct sharer_write *w);
/* Takes the answer to a write or a Forget. True: the cluster has decided it. */
bool shared_oracle_wrote(struct sim_client *c, const struct sharer_call *call,
                         const struct baton_reply *reply);
/* The program found the version that follows its confirmed write `mine`, and
 * decided whether that is a conflict. */
void shared_oracle_overwritten(struct sim_client *c, uint64_t mine,
                               const struct baton_version *next, bool conflict);

/* --- shared_pages.c: reads ------------------------------------------------ */
/* Takes the answer to a read. True: it has a page. */
bool shared_oracle_read(struct sim_client *c, const struct sharer_call *call,
                        const struct baton_reply *reply);
/* A reader has applied the last page, and replaces its copy with `next`. */
void shared_oracle_copy(struct sim_client *c, uint32_t group,
                        const struct sharer_copy *before,
                        const struct sharer_copy *next);
/* Takes a page of the history from a node at that revision. */
void shared_oracle_history(struct sim_client *c, const Pb__EventsResult *page,
                           uint64_t revision);
/* Checks after all faults that every reader has caught up. Accepts NULL. */
void shared_oracle_end(struct shared_oracle *o);

#endif
