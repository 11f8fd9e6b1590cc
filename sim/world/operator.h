/* operator.h - adds, promotes and removes nodes like `baton member`: several at
 * a time, with retries.
 *
 *   connect --> STATUS --configuration--> CHANGE --OK, or nothing to do--> done
 *     ^                                     |
 *     '---- later, through another node ----'
 *           if refused or unanswered; a wrong node names the Raft leader,
 *           which is asked at once
 *
 * Each change names the configuration that it's based on, so of two concurrent
 * ones only one succeeds. The operator has its own host, whose links never
 * fail. */
#ifndef SIM_WORLD_OPERATOR_H
#define SIM_WORLD_OPERATOR_H

#include "sim/scenario/action.h"

struct sim_operator;

struct sim_operator *sim_operator_new(struct sim_world *w);
void sim_operator_free(struct sim_operator *o);
/* Asks for SIM_ADD, SIM_PROMOTE or SIM_REMOVE of `node`, first through node
 * `via` (0: any). SIM_DROP_LOG goes to `node` itself. Requests beyond its
 * capacity are dropped. */
void sim_operator_ask(struct sim_operator *o, enum sim_verb verb, raft_id node,
                      raft_id via);
/* True if requests are pending. */
bool sim_operator_busy(const struct sim_operator *o);
/* Drops pending requests. Those already sent may still take effect. */
void sim_operator_stop(struct sim_operator *o);

/* Events of the network. */
void sim_operator_up(struct sim_operator *o, struct sim_stream *s);
void sim_operator_frame(struct sim_operator *o, struct sim_stream *s,
                        struct bytes body);
void sim_operator_down(struct sim_operator *o, struct sim_stream *s);

#endif
