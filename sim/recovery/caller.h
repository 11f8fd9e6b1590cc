/* caller.h - the clients of the epilogue: libbaton, with a program that keeps
 * calling through a disaster, and one for the operator's commands.
 *
 * Callers write keys, post messages, open and close sessions, set policies,
 * forget groups, and watch. They also ask with epochs and revisions that they
 * got earlier, perhaps from a cluster that is gone. They take the hosts of the
 * run's first clients, which have ended. Owns its memory. */
#ifndef SIM_RECOVERY_CALLER_H
#define SIM_RECOVERY_CALLER_H

#include "sim/relay/process.h"
#include "util/growing.h"

#define CALLERS_N       3u
#define CALLER_ERAS_MAX 3u

struct caller_call;

struct sim_caller;

struct callers {
    struct sim_caller
        *all[CALLERS_N + 1]; /* the last runs the operator's command */
    struct sim_client *former[CALLERS_N + 1]; /* on these hosts; NULL: none */
    uint32_t former_n;
    struct caller_call *calls; /* by tag - 1 */
    uint32_t calls_n;
    uint32_t capacity;
    uint64_t mean_ms; /* between two calls of one caller */
    /* the highest revision in an answer to a command, for each era */
    uint64_t answered[CALLER_ERAS_MAX];
    struct map holders; /* (scope, epoch) -> session */
    /* a recent grant of a group's baton */
    uint64_t epoch;
    uint32_t epoch_group;
};

void callers_start(struct disaster *d);
/* True if each caller got an answer from this generation. */
bool callers_served(const struct callers *c, uint64_t generation);
/* Compares the callers' answers with the logs. */
void callers_check(struct disaster *d);
/* Gives the hosts back. */
void callers_fini(struct callers *c, struct sim_world *w);

/* Starts the operator's client, with this set of nodes as its endpoints. Its
 * calls may block: the world goes on meanwhile. */
struct baton *callers_operator_open(struct callers *c, uint32_t nodes);
/* Its program wakes up so much later from its next wait. */
void callers_operator_stall(struct callers *c, uint64_t us);
void callers_operator_close(struct callers *c);

#endif
