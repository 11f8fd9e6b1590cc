/* read_oracle.h - checks answers that a leader gives without a log entry: R14
 * and S14. Part of the Raft oracle. Owns its memory; starts zeroed. */
#ifndef SIM_RULES_READ_ORACLE_H
#define SIM_RULES_READ_ORACLE_H

#include "sim/rules/facts.h"
#include "sim/world/world.h"

#define ROUNDS_SEEN_MAX 512u
#define SAID_SEEN_MAX   1024u

/* A leader's heartbeat to all peers. */
struct round_seen {
    raft_term term;
    uint64_t round;
    uint64_t began_us;
};

/* The highest revision that a client got on a stream. */
struct said_seen {
    uint64_t conn;
    uint64_t revision;
};

struct read_oracle {
    struct round_seen rounds[SIM_NODES_MAX + 1][ROUNDS_SEEN_MAX];
    struct round_seen latest[SIM_NODES_MAX + 1];
    /* [leader][node]: start of the latest round that the node answered. */
    uint64_t answered_us[SIM_NODES_MAX + 1][SIM_NODES_MAX + 1];
    /* (stream, request) -> time of its first arrival, and the end of the
     * leader's log then */
    struct map asked;
    /* (stream, heartbeat) -> what the Raft leader had applied at its arrival */
    struct map known;
    /* by stream; a new one replaces the old one in its place */
    struct said_seen said[SAID_SEEN_MAX];
};

void read_oracle_round(struct read_oracle *o, const struct sim_node *n,
                       const struct round_seen *round);
/* Call it before `n` acknowledges this round to `leader`. */
void read_oracle_acknowledges(const struct read_oracle *o,
                              const struct sim_node *n, raft_id leader,
                              const struct round_seen *round);
/* `from` answered this round; began_us is ignored. */
void read_oracle_answered(struct read_oracle *o, const struct sim_node *n,
                          raft_id from, const struct round_seen *round);
/* Call it before a node sends this answer to a client. */
void read_oracle_answer(struct sim_node *n, uint64_t conn, struct bytes frame);

#endif
