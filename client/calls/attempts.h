/* attempts.h - sends each call until it has a final answer.
 *
 *    call --> waits for its lease and turn --> sent --+--> calls.finished
 *      ^                                              |
 *      '------------ retry, another node -------------'
 *
 * client/logic/logic_call.h decides about each attempt. */
#ifndef CLIENT_CALLS_ATTEMPTS_H
#define CLIENT_CALLS_ATTEMPTS_H

#include "client/calls/calls.h"

/* Sends the calls that are ready and ends those past their deadline. */
void attempts_step(struct baton *b, uint64_t now_ms);
/* Returns true if the answer says that the client's lease has ended. */
bool attempts_answer(struct baton *b, uint32_t from, const Pb__ClientMessage *m,
                     struct bytes body);
void attempts_link_down(struct baton *b, uint32_t at, const char *why);
/* The cluster refused the lease that calls wait for: they fail, too. */
void attempts_no_lease(struct baton *b, const struct answer *why);
/* The cluster is gone, and its lease with it. Calls numbered for that lease
 * mustn't go to another cluster: they end as call_orphaned() says. */
void attempts_other_cluster(struct baton *b, const char *why);
/* True if an open call can go only to the endpoint `at`. */
bool attempts_need_node(struct baton *b, uint32_t at);

#endif
