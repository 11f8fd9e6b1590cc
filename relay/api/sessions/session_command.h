/* session_command.h - decides which commands an operation sends in STAGE_ACT,
 * and builds them. session_op.c steps through the actions and handles the
 * replies. These functions never change the operation, and need
 * op->watch.session to be set.
 *
 * With `device_baton`, the caller confirms each election that shows `yield_ms`:
 * the group's with `epoch`, and the device's with `device_epoch`. A session's
 * features take effect a moment after `open`.
 *
 * A caller that is elected just as it closes can pass the unused state on. It
 * closes with a `sessions` list and the last `seen` that it acted on ("0.0.0"
 * if it never worked). Without `seen` or `begun`, a close at a relay that the
 * session has moved to drops the states of earlier grants, because work may
 * have begun under them.
 *
 * A better worker gets offers for all slots of a pool. The relay accepts only
 * one offer, so that only one holder stops. It closes the worker's other
 * contenders, because they couldn't lead for 30 s. `baton sessions` lists such
 * a worker only if it also opens an observer in the group. */
#ifndef RELAY_API_SESSIONS_SESSION_COMMAND_H
#define RELAY_API_SESSIONS_SESSION_COMMAND_H

#include "relay/api/sessions/session_op.h"

/* True if the request needs the command for op->action. */
bool session_command_is_wanted(const struct session_op *op);
/* Submits the command for op->action, and returns libbaton's status. */
enum baton_status session_command_send(const struct session_op *op,
                                       const struct baton_call *call);

bool session_command_is_yield(enum session_op_action action);
/* Returns the baton that a yield or a confirmation is about. */
enum session_baton session_command_baton(enum session_op_action action);
/* Builds the argument by which libbaton's calls name one of the session's
 * batons. A partition is addressed like a device, with the partition's name as
 * the device's. */
struct baton_handover session_command_handover(const struct session_op *op,
                                               enum session_baton baton,
                                               uint64_t epoch);

#endif
