/* released.h - the rules for hand-off state up to command version 11 (0.5.0).
 *
 * Do not change or correct them. A node must get the same rows from an old
 * entry as the release that wrote it, or it stops as damaged. Only handover.c
 * calls these functions, each in place of the rule with the same name.
 *
 * Under these rules, each grant drops the previous holder's state unless a
 * close has reserved it, and records have no writer. */
#ifndef SESSION_HANDOVER_RELEASED_H
#define SESSION_HANDOVER_RELEASED_H

#include "session/election/settle.h"

static inline bool released_applies(const struct apply *a)
{
    return a->version < COMMAND_VERSION_STATE_RECORD;
}

void released_end_term(struct apply *a, struct scope_ref ref,
                       const struct grant *g);
void released_deliver(struct apply *a, struct scope_ref ref,
                      struct bytes state);
void released_end_work(struct apply *a, struct scope_ref ref);
void released_leave(struct apply *a, struct scope_ref ref, struct bytes state);
bool released_is_stale(const struct registry *r, struct scope_ref group,
                       const Pb__CloseSession *c);

#endif
