/* ending_oracle.h - judges the reasons that `baton why` gives: P9
 * (docs/internals/rules.md).
 *
 * The simulator knows what it did to each process, and what each tab did. These
 * *causes* are the ground truth. Each end reason in the log needs one of its
 * causes at the session's own tab, process or relay. A reason without any cause
 * in the simulator, such as `token_expired`, is always wrong here. */
#ifndef SIM_RELAY_ENDING_ORACLE_H
#define SIM_RELAY_ENDING_ORACLE_H

#include "baton/v1/relay.pb-c.h"
#include "sim/scenario/action.h"

struct sim_page;
struct ending_oracle;

struct ending_oracle *ending_oracle_new(struct sim_world *w);
void ending_oracle_free(struct ending_oracle *o);

/* Takes each fault, each login and each order of the operator. */
void ending_oracle_action(struct ending_oracle *o, const struct sim_action *x);
/* The page has started, or has changed its user. */
void ending_oracle_page_begins(struct ending_oracle *o,
                               const struct sim_page *p);
/* The page's tabs have acted, or the page sends this frame of theirs. */
void ending_oracle_tabs(struct ending_oracle *o, const struct sim_page *p);
void ending_oracle_frame(struct ending_oracle *o, const struct sim_page *p,
                         const Pb__TabFrame *frame);
/* The page has closed a connection that was still open. */
void ending_oracle_hung_up(struct ending_oracle *o, const struct sim_page *p);

/* Takes each committed event of sim/relay/. */
void ending_oracle_event(struct ending_oracle *o, const Pb__Event *e);

#endif
