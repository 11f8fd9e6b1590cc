/* scenario.h - runs described by a file (docs/internals/simulation.md explains
 * the format).
 *
 *   scenario_parse.c  text --> struct scenario, or an error with place,
 *                     expected words and a suggestion
 *   scenario_run.c    executes steps at their times: selects the hosts,
 *                     applies actions, watches expectations
 *
 * The seed decides all that the file leaves open: delays, load, elections,
 * "random". */
#ifndef SIM_SCENARIO_SCENARIO_H
#define SIM_SCENARIO_SCENARIO_H

#include "sim/scenario/action.h"

#define SCENARIO_STEPS_MAX (SIM_RECORD_MAX + 16u)
#define SCENARIO_NAMES_MAX 16u
#define SCENARIO_NAME      24u

/* A scope as one number; device SIM_DEVICES_MAX means the group itself. */
#define SIM_SCOPE(group, device) ((group) * (SIM_DEVICES_MAX + 1ull) + (device))

enum target_kind {
    TARGET_HOST, /* n3, c2 */
    /* the current Raft leader; if several, the one of the newest term */
    TARGET_LEADER,
    TARGET_FOLLOWER, /* the index-th node that doesn't lead, from 0 */
    TARGET_RANDOM,
    TARGET_NAME, /* defined by "as" in an earlier step */
    TARGET_NODES,
    TARGET_CLIENTS,
    TARGET_RELAYS,
    TARGET_PAGES,
};

struct target {
    enum target_kind kind;
    uint32_t index; /* of the host, follower or name */
};

enum step_verb {
    STEP_CRASH,
    STEP_STOP,
    STEP_RESTART,
    STEP_WIPE,
    STEP_IMAGE,
    STEP_RESTORE,
    STEP_PAUSE,
    STEP_SUSPEND,
    STEP_RESUME,
    STEP_CUT,
    STEP_MEND,
    STEP_CLOG,
    STEP_FLAKY,
    STEP_ISOLATE,
    STEP_MUTE,
    STEP_DEAF,
    STEP_SPLIT,
    STEP_BRIDGE,
    STEP_RING,
    STEP_CHAIN,
    STEP_STAR,
    STEP_SWIZZLE,
    STEP_HOSTILE,
    STEP_DISK,
    STEP_CLOCK,
    STEP_THROTTLE,
    STEP_TRANSFER,
    STEP_ADD,
    STEP_PROMOTE,
    STEP_REMOVE,
    STEP_DROP_LOG,
    STEP_CALL,
    STEP_LOAD,
    STEP_NARROW,
    STEP_SLOW,
    STEP_HEAL,
    STEP_ELECTION,
    STEP_UPGRADE,
    STEP_DOWNGRADE,
    STEP_RESET,
    STEP_LOGIN,
    STEP_OPERATOR,
    STEP_NAME, /* only names the host */
    STEP_EXPECT,
    STEP_VERBS_N,
};

enum expectation {
    EXPECT_LEADER,    /* a Raft leader exists within us */
    EXPECT_NO_LEADER, /* no Raft leader exists at some time within us */
    EXPECT_LEADS,     /* the target leads within us */
    EXPECT_LEADS_NOT, /* another node leads within us */
    EXPECT_UP,        /* the target's process runs within us */
    EXPECT_DOWN,      /* the target's process is down within us */
    EXPECT_VOTER, /* the committed configuration has it as a voter, within us */
    EXPECT_LEARNER, /* the same, as a learner */
    /* the same, not as a member; nor in the old half of a joint
     * configuration */
    EXPECT_NO_MEMBER,
    EXPECT_ANSWERS,        /* a call made from now on is answered within us */
    EXPECT_LEADER_CHANGES, /* at most `number` changes over us */
    EXPECT_CONVERGED,      /* all running nodes are equal within us */
    EXPECT_TOLD, /* at some time within us, each holder knows that it holds */
    EXPECT_HELD_BY, /* the target, a client, holds scope `number` within us */
    /* at the end: a coverage counter is at least `number` in `in` of the
     * seeds */
    EXPECT_COVERED,
    /* at the end: two sessions believed to lead for at most us */
    EXPECT_OVERLAP,
    /* at the end: clients were without an answer for at most us */
    EXPECT_UNAVAILABLE,
    EXPECTATIONS_N,
};

/* In which seeds a counter must reach its value. */
enum expected_in {
    EXPECTED_IN_EACH,
    EXPECTED_IN_HALF, /* or more */
    EXPECTED_IN_ONE,  /* or more */
};

struct step {
    uint64_t at_us;    /* UINT64_MAX: at the end of the run */
    uint64_t every_us; /* repeat interval until to_us; 0: once */
    uint64_t to_us;
    uint64_t for_us; /* undone after this time; 0: permanent */
    uint32_t line;
    enum step_verb verb;
    struct target a;
    struct target b;
    bool both;         /* <->: both directions */
    bool power;        /* crash: the machine loses power in the way of `v` */
    uint32_t name;     /* name for the selected host; UINT32_MAX: none */
    uint64_t sides;    /* split, bridge, heal: a set of nodes */
    enum sim_verb act; /* the action on a disk or clock */
    int64_t v;
    struct sim_hostility rates;
    uint32_t call; /* enum sim_op_kind */
    enum expectation expect;
    uint64_t within_us;
    uint64_t number;
    uint32_t counter; /* index in struct sim_coverage */
    enum expected_in in;
};

struct scenario {
    char name[64];
    struct sim_options options; /* its seed is the first to run */
    uint64_t seed_to;
    bool swarm;    /* draws random faults as well */
    bool settles;  /* ends like a drawn run: repairs a majority, then all */
    uint64_t core; /* that majority as a set of nodes; 0: drawn from the seed */
    uint32_t steps_n;
    struct step steps[SCENARIO_STEPS_MAX];
    uint32_t names_n;
    char names[SCENARIO_NAMES_MAX][SCENARIO_NAME];
};

/* Returns the file's text, to be freed. NULL: failed; `error` has the
 * reason. */
MUST_USE char *scenario_text(const char *path, char *error, size_t error_bytes);
/* Reads a file. False: `error` is "FILE:LINE:COLUMN: problem; what was
 * expected". */
MUST_USE bool scenario_read(const char *path, struct scenario *out, char *error,
                            size_t error_bytes);
/* Reads a text in memory; `path` appears in errors. */
MUST_USE bool scenario_parse(const char *path, const char *text,
                             struct scenario *out, char *error,
                             size_t error_bytes);

/* A step that never had an effect. */
#define STEP_IDLE_MAX 8u
struct step_idle {
    uint32_t line;
    uint64_t at_us; /* its first time */
    char why[100];
};

/* The execution of a scenario. */
struct telling;
/* Schedules all steps; `s` must last until telling_free(). */
struct telling *telling_new(struct sim_world *w, const struct scenario *s);
/* Applies a randomly drawn action, unless that would end a fault that a step
 * keeps up. */
void telling_draws(struct sim_world *w, const struct sim_action *x);
/* Checks the expectations about the whole run. */
void telling_end(struct telling *t);
/* Gets the steps that never had an effect; returns their number. */
uint32_t telling_idle(const struct telling *t,
                      struct step_idle out[STEP_IDLE_MAX]);
void telling_free(struct telling *t);
/* Returns when the step ends for the last time, including its undoing or
 * deadline; 0: at the end of the run. */
uint64_t scenario_step_ends_us(const struct step *s);

#endif
