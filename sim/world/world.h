/* world.h - the simulated world: all of its state, shared by the files of sim/.
 *
 *   baton_sim_main.c  the command          run.c          a run, its phases
 *   chaos.c           draws the faults     operator.c     changes the members
 *   node.c            runs the real turn   client.c       runs real libbaton
 *   net.c, store.c    a node's net, disk   link.c         a client's net
 *   *_oracle.c        the invariants; raft_seen.h and session_seen.h list them
 *   model.c           a second implementation of the session commands
 *   sharer.c          uses shared data     ledger.c       its model
 *   admin.c           changes access       tenants.c      checks namespaces
 *   history.c         what clients saw     linear.c       is it linearizable?
 *   trace.c           records a run        draw.c, .html  draw it
 *   cover.c           counts events        amnesia.c      nodes that lose data
 *   report.c          the result, for people and tools
 *   relay_world.h     relays, with pages and servers in front of them
 *
 * Each run has a process of its own, since a failed ASSERT ends it, and depends
 * on nothing but its seed. Time is true time in us; each host has its own
 * clock, which runs a little fast or slow. */
#ifndef SIM_WORLD_WORLD_H
#define SIM_WORLD_WORLD_H

#include "sim/world/coverage.h"
#include "sim/world/net.h"
#include "sim/world/node.h"
#include "sim/world/options.h"

/* --- failures ------------------------------------------------------------- */

enum sim_verdict {
    SIM_PASS = 0,
    SIM_UNSAFE = 1,
    SIM_NOT_LIVE = 2,
    SIM_VACUOUS = 3,   /* too little happened to prove anything */
    SIM_UNDECIDED = 4, /* a history was too long to check */
};

struct sim_failure {
    enum sim_verdict verdict;
    char invariant[16]; /* "R7", "S4", "L1"; "ASSERT": in the product */
    char text[400];
    uint64_t at_us;
    uint64_t first_us; /* of the first failure, if this is the second; or 0 */
    uint32_t line;     /* the scenario's line that expected otherwise; or 0 */
    bool excused; /* the run went beyond what Baton promises; `text` says how */
};

/* --- the world ------------------------------------------------------------ */

struct sim_client;
struct sim_record;
struct raft_oracle;
struct relay_world;
struct session_oracle;
struct shared_oracle;
struct cover;
struct sim_history;
struct sim_operator;
struct telling;
struct tenants;
struct disaster;

struct sim_world {
    struct sim_options options;
    struct sim_queue queue;
    uint64_t now_us;
    struct sim_net *net;
    struct sim_node nodes[SIM_NODES_MAX + 1]; /* 0 isn't used */
    uint32_t nodes_n; /* 1 .. nodes_n exist, spares last */
    struct sim_operator *operator;
    struct sim_client *clients[SIM_CLIENTS_MAX];
    uint32_t clients_n;
    struct relay_world *relays; /* NULL: none */
    uint64_t incarnations;
    /* settings differ or did, which nodes report as alarms */
    bool settings_vary;
    /* clocks start at any time and restart with their machines */
    bool clocks_vary;
    struct raft_oracle *raft;
    struct session_oracle *sessions;
    struct shared_oracle *shared; /* NULL: no shared data */
    struct tenants *tenants;      /* NULL: one namespace, no access control */
    struct cover *cover;
    struct sim_history *history; /* NULL: not recorded */
    struct sim_coverage coverage;
    struct sim_failure failure;
    uint64_t trace_hash; /* of all events, in order */
    uint64_t events_n;
    /* NULL: no log. Node 0 means an action of the run itself. */
    void (*log)(struct sim_world *w, raft_id node, const char *line);
    /* Sees each frame just before `side` does, and may change links and disks.
     * May be NULL. */
    void (*on_arrival)(void *arg, struct sim_stream *s, uint32_t side,
                       struct bytes body);
    void *arrival_arg;
    bool requests;      /* log each request */
    uint32_t drift_ppm; /* the largest drift that a clock had */
    int64_t healed;     /* nodes that were healed and stay so: a set */
    bool faults_last;   /* a healing leaves some broken: sim_stays_broken() */
    /* since when the healed nodes must answer; 0: not yet */
    uint64_t served_us;
    /* when the last healing ended lasting_defeats_leases(); 0: it didn't */
    uint64_t leaseless_us;
    struct telling *telling;   /* scenario.h; NULL: everything is drawn */
    struct sim_record *record; /* action.h; NULL: not recorded */
    struct sim_trace *trace;   /* NULL: not traced */
    /* since when nothing is broken; UINT64_MAX: something is */
    uint64_t whole_us;
    uint64_t refused_us; /* by access control or a throttle; 0: never */
    uint32_t instant_n;  /* events at the current time */
    bool quiet;          /* nothing is broken, and the load has ended */
    /* a scenario turned the load off: clients only renew what they have */
    bool load_off;
    struct disaster *disaster; /* NULL: the run has none */
    /* The disaster has begun. Only sim/recovery/ judges from here on, because
     * the other oracles know of one cluster and its clients only. */
    bool epilogue;
};

struct sim_world *sim_world_new(const struct sim_options *options);
void sim_world_free(struct sim_world *w);
/* Runs until that time. Returns false if a check failed before. */
bool sim_world_run(struct sim_world *w, uint64_t until_us);
/* Plans an event: `what` without its time. */
void sim_world_later(struct sim_world *w, uint64_t in_us,
                     const struct sim_event *what);
/* Records a failure with its invariant and a sentence. Only the first one
 * counts. */
void sim_world_fail(struct sim_world *w, enum sim_verdict verdict,
                    const char *invariant, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* Adds an event to the trace hash. */
void sim_world_note(struct sim_world *w, uint64_t a, uint64_t b, uint64_t c);
/* The client or other process on a host; NULL: none, or a node. */
struct sim_client *sim_world_client(const struct sim_world *w, uint32_t host);
/* Draws the start and speed of a client's clock. */
void sim_world_set_clock(const struct sim_world *w, struct sim_client *c);
/* The node that considers itself leader in the highest term; NULL: none
 * does. */
struct sim_node *sim_world_leader(struct sim_world *w);
/* The revision of the newest dedup record that a running node has dropped. */
uint64_t sim_world_dedups_horizon(const struct sim_world *w);

/* The running world, for ASSERT and libbaton's clock. */
struct sim_world *sim_world_now(void);

#endif
