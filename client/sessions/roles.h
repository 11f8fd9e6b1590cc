/* roles.h - the roles of the client's sessions, from the rows and events of
 * its own watch. Reports each change to the application.
 *
 * news.h applies each piece of news, and own_partitions.h has a worker's
 * partitions. */
#ifndef CLIENT_SESSIONS_ROLES_H
#define CLIENT_SESSIONS_ROLES_H

#include "client/baton.h"
#include "client/calls/calls.h"
#include "client/events.h"
#include "proto/codec.h"

void roles_row(struct baton *b, const Pb__SessionInfo *row);
void roles_state_begin(struct baton *b);
void roles_state_end(struct baton *b, uint64_t revision);
void roles_event(struct baton *b, const Pb__Event *e);
/* The answer to the client's query for the roles of an attached session.
 * `seen`: the newest revision that the client knows of. */
void roles_answered(struct baton *b, uint64_t session, const struct answer *a,
                    uint64_t seen);
/* The application attached this session. The client's watch may have missed
 * both that and the session's end, so it queries the session's roles. */
void roles_attached(struct baton *b, uint64_t session);
/* The lease's right to lead has ended: reports the loss of every role that was
 * reported as leading. */
void roles_lapse(struct baton *b);
/* The lease is gone, and every session with it. */
void roles_drop_all(struct baton *b);
/* Takes over a session whose open has succeeded on the present lease; call it
 * before roles_opened(). If the watch restarts with the state, it may skip both
 * the session's start and its end. The application then gets the end from here.
 */
void roles_await(struct baton *b, struct own_session *opened);
/* A call that opens a session was answered with session `id` (0:
 * with none). Events of a session are held back until that answer, because the
 * application doesn't know its id before. The cluster numbers sessions in the
 * order in which they open and mostly answers in that order. So events don't
 * wait for an answer after a later one has arrived. Events of attached sessions
 * never wait. */
void roles_opened(struct baton *b, uint64_t id);
bool roles_any_leads(const struct baton *b);
/* The application is about to fetch this event. Returns false if the caller
 * must drop it: a grant that has ended meanwhile, for which on_lost may have
 * been called, or the request to yield such a grant. A grant that returns after
 * a lapse comes without the previous leader's state, because the application
 * has changed that state since. */
bool roles_fetch(struct baton *b, struct event_node *n);
/* True if the application knows that the session leads that scope under that
 * epoch, and not yet that this ended. */
bool roles_leads_scope(const struct baton *b, const struct baton_handover *h);

#endif
