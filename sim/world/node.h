/* node.h - one simulated machine with the real node: its clock, disk and
 * links to the other nodes. */
#ifndef SIM_WORLD_NODE_H
#define SIM_WORLD_NODE_H

#include "node/node.h"
#include "sim/disk/store.h"
#include "sim/world/clock.h"
#include "sim/world/net.h"
#include "sim/world/options.h"
#include "transport/redial.h"

struct sim_world;
struct sim_input;

struct sim_peer {
    bool wanted;
    struct sim_stream *out; /* dialled by this node */
    struct sim_stream *in;  /* dialled by the peer */
    struct redial redial;
    uint64_t dial_serial;         /* identifies the latest planned redial */
    struct pulse pulse;           /* of `out` */
    struct pulse_answers answers; /* on `in` */
};

struct sim_disk_faults {
    bool stalled;
    uint32_t slow; /* factor for the time of transactions; 0: 1 */
    enum store_failure failure;
    enum sim_eio eio; /* of an I/O error: where */
};

/* How many events happened in the second that began at since_us. */
struct sim_budget {
    uint64_t since_us;
    uint32_t n;
    uint64_t forgiven; /* all events beyond the limit: answers to a burst */
    uint64_t waited;   /* frames from that node that waited during a pause */
    uint64_t held;     /* the most answers that waited for the disk */
    raft_index index;  /* the end of the last append or acknowledgement */
};

/* When a machine loses power: now, or at its next write, with the named effect
 * on that write. */
enum sim_power {
    SIM_POWER_NOW,
    SIM_POWER_LOST, /* the write is lost */
    SIM_POWER_KEPT, /* the write is complete but unacknowledged */
    SIM_POWER_TORN, /* some of its pages are written */
    SIM_POWERS_N,
};

struct sim_node {
    struct sim_world *world;
    raft_id id;
    bool machine; /* the machine is on */
    bool up;      /* the process runs */
    bool paused;
    bool asleep;      /* the machine is suspended */
    uint64_t rest_us; /* the rest of its wait when it was suspended */
    bool ready;       /* set up as a founder or as a node to be added */
    bool join;
    uint64_t generation;      /* of its data; 0: from before any recovery */
    uint32_t told;            /* the nodes in its settings: a set */
    uint64_t election_set_ms; /* from its own settings; 0: as in the options */
    uint64_t election_ms;     /* with which its process started */
    bool upgraded;            /* the next version of batond is installed */
    uint32_t commands; /* the newest command version that the process knows */
    char settings[NODE_SETTINGS_BYTES]; /* reported to the other nodes */
    /* its disk was wiped or replaced by an older image: the other nodes must
     * notice */
    bool forgot;
    bool rotten;        /* its disk is damaged: the node itself must notice */
    bool refused;       /* it noticed, and isn't started again */
    bool anew;          /* and has been added again since */
    uint64_t member_us; /* since when it's a member; 0: a founder */
    bool stopping;
    struct sim_clock clock;
    struct sim_random random;
    struct sim_disk *disk;
    struct sim_disk *image; /* an old copy of the disk; NULL: none */
    struct sim_disk *lost;  /* the data that it lost; NULL: none */
    struct store *store;
    struct transport *transport;
    struct node *real;
    struct sim_input *inputs; /* oldest first */
    struct sim_input **inputs_end;
    struct sim_peer peers[SIM_NODES_MAX + 1];
    uint64_t sweeps;    /* identifies the sweeps of this start */
    uint64_t run_us;    /* when its next turn is; UINT64_MAX: none planned */
    uint32_t run_place; /* in the queue */
    uint64_t busy_us;   /* when the current turn ends */
    uint64_t starts_n;
    uint32_t slow;      /* factor for the time of turns; 0: 1 */
    uint32_t writing_n; /* batches in the current transaction */
    bool write_planned;
    uint64_t write_serial;
    struct sim_disk_faults faults;
    enum sim_power power; /* the power loss at its next write; NOW: none */
    uint64_t turns;
    struct sim_budget frames[SIM_NODES_MAX + 1]; /* to that node */
};

/* Starts the process on a machine that is on. False: its data is unusable, or
 * it runs already. */
bool sim_node_start(struct sim_node *n);
/* kill -9: data already handed to the disk may still be written. */
void sim_node_kill(struct sim_node *n);
/* The machine loses power: unsynced data may be lost. */
void sim_node_power_off(struct sim_node *n, enum sim_power how);
/* SIGTERM. */
void sim_node_stop(struct sim_node *n);
/* SIGSTOP and SIGCONT: the clock and the timers continue. */
void sim_node_pause(struct sim_node *n, bool paused);
/* The machine sleeps until SIM_RESUME: incoming data waits, and so do its
 * timers. */
void sim_node_suspend(struct sim_node *n);
/* A condition has changed for which the disk waited. */
void sim_node_disk(struct sim_node *n);
/* Plans a turn, unless an earlier one is planned. */
void sim_node_wake(struct sim_node *n, uint64_t at_us);
/* Deletes the data directory of a stopped node. */
void sim_node_wipe(struct sim_node *n);
/* Keeps a copy of the disk. sim_node_restore() puts it back into a stopped
 * node. */
void sim_node_image(struct sim_node *n);
/* True if the node lost its data and wasn't added again: its statements don't
 * count. */
bool sim_node_keeps_out(const struct sim_node *n);
void sim_node_restore(struct sim_node *n);
/* Flips a bit in the given row of a stopped node's disk. */
void sim_node_rot(struct sim_node *n, uint32_t row);
/* The largest clock drift in the nodes' settings, and in the clients'. */
uint32_t sim_node_drift_ppm(const struct sim_options *o);
/* Returns its leader-priority: 1, 2, 0, 1, 2, ... from node 1 on, or all 0. */
uint32_t sim_node_priority(const struct sim_options *o, raft_id id);
struct registry_limits sim_node_registry_limits(const struct sim_options *o);
/* True if the node considers itself the leader. */
bool sim_node_leads(const struct sim_node *n);
void sim_node_fini(struct sim_node *n);

/* Events from the net; see sim_net_hooks. */
bool sim_node_accept(struct sim_node *n, struct sim_stream *s);
void sim_node_up(struct sim_node *n, struct sim_stream *s);
void sim_node_frame(struct sim_node *n, struct sim_stream *s, uint32_t side,
                    struct bytes body);
void sim_node_down(struct sim_node *n, struct sim_stream *s, uint32_t side,
                   const char *why);
void sim_node_room(struct sim_node *n, struct sim_stream *s);

#endif
