/* emit.h - events about sessions and scopes, for watches and history. */
#ifndef SESSION_EMIT_H
#define SESSION_EMIT_H

#include "session/apply.h"

/* Adds an event with the session's path, pool indexes, score, capabilities and
 * lease. 0: no session. */
struct event *emit_session(struct apply *a, enum event_kind kind,
                           pool_index session);
/* Adds an event with the scope's path, epoch, previous_*, backup, and the
 * current holder's session and lease. */
struct event *emit_scope(struct apply *a, enum event_kind kind,
                         struct scope_ref ref);

#endif
