/* action.h - all faults and repairs that can be applied to a run. Each action
 * is fully determined; random choices were made before.
 *
 *   chaos.c draws them ---------+
 *   scenario_run.c reads them --+--> sim_act() --> nodes, network, disks,
 *                                       |          clocks, clients
 *                                       '--> w->record, for shrink.c
 *
 * So a drawn run can be written as a scenario with the same actions at the same
 * times. */
#ifndef SIM_SCENARIO_ACTION_H
#define SIM_SCENARIO_ACTION_H

#include "sim/world/world.h"

/* a and b are hosts as in world.h; v is a number, in the unit given here. */
enum sim_verb {
    SIM_CRASH, /* a: kill -9 */
    SIM_POWER, /* a: the machine loses power in the way of enum sim_power v */
    /* a: SIGTERM; if v isn't 0, a client's sessions stay for their grace */
    SIM_STOP,
    SIM_START,   /* a: starts machine, disk and process */
    SIM_WIPE,    /* a, which is down: deletes its data directory */
    SIM_IMAGE,   /* a: copies its disk */
    SIM_RESTORE, /* a, which is down: replaces its disk by that copy */
    SIM_PAUSE,   /* a: SIGSTOP; its clock and timers keep running */
    /* a: its machine sleeps; the clock keeps running, timers don't */
    SIM_SUSPEND,
    SIM_RESUME, /* a: ends SIM_PAUSE or SIM_SUSPEND */
    SIM_CUT,    /* drops all from a to b */
    SIM_MEND,   /* restores a to b */
    SIM_CLOG,   /* delays a to b by v us; 0: ends that */
    /* frames between nodes, per mille: a lost, b duplicated, v = SIM_RATES() of
     * the rest */
    SIM_HOSTILE,
    SIM_STALL,     /* a's disk stops answering */
    SIM_SLOW_DISK, /* a's disk takes v times as long */
    SIM_EIO,       /* a's disk fails in the way of enum sim_eio v */
    SIM_FULL,      /* a's disk is full */
    SIM_DISK_OK,   /* a's disk works again */
    SIM_ROT,       /* a, which is down: flips a bit in its row v */
    SIM_DRIFT,     /* a's clock runs v ppm too fast; negative: too slow */
    SIM_JUMP,      /* a's wall clock jumps by v ms; negative: back */
    SIM_THROTTLE,  /* client a's timers fire at multiples of v ms; 0: exactly */
    SIM_TRANSFER,  /* client a asks for Raft leader b; 0: any */
    /* adds a as a learner, after setting it up if needed; asks node b first; 0:
     * any */
    SIM_ADD,
    SIM_PROMOTE,  /* promotes learner a to voter; b as above */
    SIM_REMOVE,   /* removes a; b as above */
    SIM_DROP_LOG, /* asks a to drop the log that it has applied */
    /* repairs the nodes in set v, all clients, and the links between all of
     * these and from clients to any node */
    SIM_HEAL,
    /* node a to node b: frames fail with v = SIM_RATES(); 0: ends that */
    SIM_FLAKY,
    SIM_NARROW,    /* limits a to b to v bytes per second; 0: no limit */
    SIM_SLOW_NODE, /* a's turns take v times as long */
    SIM_ELECTION,  /* sets a's own election timeout to v ms at its next start */
    /* a runs the next version of batond from its next start on; v 0: the old
     * one */
    SIM_UPGRADE,
    SIM_RESET,   /* breaks the streams that a dialled to b */
    SIM_LOGIN,   /* page a changes to user v */
    SIM_OPERATE, /* the admin a gives the order v (sim/relay/relay_admin.h) */
    SIM_VERBS_N,
};

struct sim_action {
    uint64_t at_us; /* set by sim_act() */
    enum sim_verb verb;
    uint32_t a;
    uint32_t b;
    int64_t v;
};

#define SIM_SET(id) ((int64_t)1 << (id))
/* Packs struct sim_hostility; each rate is below 1,024. */
#define SIM_RATES(loss, twice, overtaken, damaged)                             \
    ((int64_t)(overtaken) | (int64_t)(damaged) << 10 | (int64_t)(loss) << 20 | \
     (int64_t)(twice) << 30)

/* The actions of a run, in order, up to a limit. */
#define SIM_RECORD_MAX 16384u
struct sim_record {
    struct sim_action at[SIM_RECORD_MAX];
    uint32_t n;
};

/* Applies the action now. An impossible one, such as crashing a stopped node,
 * does nothing. */
void sim_act(struct sim_world *w, const struct sim_action *action);
/* Returns why the action would do nothing now; NULL: it has an effect. */
const char *sim_action_idle(const struct sim_world *w,
                            const struct sim_action *action);
/* True if a healing repairs neither this host nor its links. While faults last
 * (sim/chaos/lasting.h), these are the nodes outside the healed set, and all
 * relays but the last. */
bool sim_stays_broken(const struct sim_world *w, uint32_t host);
/* Restarts repaired nodes whose process ended, like a supervisor. If they are
 * no majority any more after a change of members, repairs others too. Call it
 * now and then. */
void sim_tend(struct sim_world *w);

/* The words after "power" and "eio" in a scenario; NULL: none. */
extern const char *const sim_power_words[SIM_POWERS_N];
extern const char *const sim_eio_words[SIM_EIOS_N];
/* Unpacks the rates of HOSTILE and FLAKY. */
struct sim_hostility sim_action_rates(const struct sim_action *action);
/* Writes a host's name: n1, c0, r0, p0, s0. */
void sim_host_text(uint32_t host, char *out, size_t out_bytes);
/* Writes the action as a scenario has it: "cut n1 -> n2". */
void sim_action_text(const struct sim_action *action, char *out,
                     size_t out_bytes);

#endif
