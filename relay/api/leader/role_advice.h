/* role_advice.h - points a request that found no leader to the named roles of
 * its group (domain/role_hint.h). That takes one more read, whose failure only
 * leaves the advice out. */
#ifndef RELAY_API_LEADER_ROLE_ADVICE_H
#define RELAY_API_LEADER_ROLE_ADVICE_H

#include "domain/role_hint.h"
#include "relay/api/backend_inner.h"

/* Reads the contenders of the scope's group. Returns the status for
 * waiter_submitted(). */
enum baton_status role_advice_ask(const struct backend_client *client,
                                  const struct baton_call *call,
                                  struct baton_scope scope);
/* Takes the reply to that read. The text is empty if there is no named role. */
struct role_hint_text role_advice_take(const struct backend_client *client,
                                       const struct baton_reply *reply);
/* Like job_refused(), but the job may end later, with advice in its message. */
bool role_advice_refused(struct backend_job *job,
                         const struct baton_reply *reply);

#endif
