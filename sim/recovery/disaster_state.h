/* disaster_state.h - state shared by the files of a disaster:
 *
 *   disaster.c   the story of the epilogue: L20
 *   chronicle.c  all entries, and the states that they should give
 *   backup.c     saves snapshots: S60
 *   salvage.c    recovers and restores, also as a rehearsal: R30, S63
 *   verdict.c    compares rows and events: S60, S61, S62
 *   caller.c     the clients of the epilogue: S63, S64, S65 */
#ifndef SIM_RECOVERY_DISASTER_STATE_H
#define SIM_RECOVERY_DISASTER_STATE_H

#include "sim/recovery/caller.h"
#include "sim/recovery/chronicle.h"
#include "sim/recovery/disaster.h"

#define DISASTER_ROUNDS_MAX 2u

/* A snapshot's file, and what it has. */
struct backup {
    int fd;
    uint64_t revision;
    struct sim_disk *content; /* NULL: nothing was saved yet */
};

struct disaster {
    struct sim_world *world;
    struct sim_random random;     /* for the story */
    struct sim_random rehearsals; /* for their moments, and the damage */
    struct era eras[DISASTER_ROUNDS_MAX + 1];
    uint32_t eras_n;
    uint64_t calendar_ms; /* the right wall clock at the run's start */
    /* An operator has given --above, so a right clock may be refused. */
    bool ahead;
    /* Rehearsals may replay about so many more entries. */
    int64_t rehearsal_entries;
    raft_index checkpoints[SIM_NODES_MAX + 1]; /* on each node's disk */
    struct backup backup;
    struct callers callers;
    uint8_t *decoded; /* memory for one entry's command and events; owned */
    bool faults_on;
};

/* Returns the generation of a node's data, or that of a revision or epoch. */
struct era *disaster_era(struct disaster *d, uint64_t generation);
uint64_t disaster_generation_at(const struct disaster *d, uint64_t revision);
/* Returns a replay up to `last`, which may be NULL. */
struct replay disaster_replay(const struct disaster *d, const struct era *era,
                              const struct noted *last);

/* --- backup.c ------------------------------------------------------------- */

/* Runs `baton snapshot save` against this set of nodes. A new file replaces the
 * last one. Returns NULL, or why it failed, which is valid until the next. */
const char *backup_save(struct disaster *d, uint32_t nodes, bool stale);
void backup_fini(struct backup *b);

/* --- salvage.c ------------------------------------------------------------ */

struct salvaged {
    struct sim_disk *disk; /* NULL: the command refused, or a check failed */
    uint64_t generation;
    uint64_t revision; /* the last of the old data; set by salvage_node() */
};
/* Runs `batond recover` on a stopped node's disk, or `batond restore` for it,
 * and checks the new disk. The caller owns that. */
struct salvaged salvage_node(struct disaster *d, const struct sim_node *n,
                             enum sim_disaster how);
/* Recovers a copy of the node's disk, and drops the result. */
void salvage_rehearse(struct disaster *d, const struct sim_node *n);
/* Restores the last snapshot for that node, and drops the result. */
void salvage_rehearse_restore(struct disaster *d, const struct sim_node *n);

/* --- verdict.c ------------------------------------------------------------ */

struct histories {
    const struct sim_disk *got;
    const struct sim_disk *due;
    /* the same, with names that later entries have erased */
    const struct sim_disk *later;
};
/* Checks that `got` has only events of `due`, and all from its events_base on.
 * `what` names it. */
void verdict_events(struct sim_world *w, const char *what,
                    const struct histories *h);
/* Checks that `got` has the rows of `due`, with the changes of a recovery. */
void verdict_recovered(struct sim_world *w, const char *what,
                       const struct sim_disk *got, const struct sim_disk *due);

#endif
