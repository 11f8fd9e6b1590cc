/* session_term.h - the writes that a holder makes during its term: the
 * operations `save` and `publish` of /v1/sessions.
 *
 * A caller sends them beside its renewals, to any relay. So unlike the other
 * operations (session_op.h), they neither renew the session nor move it to our
 * lease. The handle only leads to the scope. The cluster checks the epoch, and
 * keeps the writes in the order of their `sequence`. */
#ifndef RELAY_API_SESSIONS_SESSION_TERM_H
#define RELAY_API_SESSIONS_SESSION_TERM_H

#include "relay/api/sessions/http_session.h"

/* --- session_term.c ------------------------------------------------------- */
/* Makes job_scope() the baton that the request's session holds under its epoch,
 * and calls `found`. Without such a baton, the job fails with STALE_EPOCH. */
void session_term_find(struct backend_job *job,
                       void (*found)(struct backend_job *job));
/* Ends the job with the cluster's reply to the write. */
void session_term_answer(struct backend_job *job,
                         const struct baton_reply *reply);
/* Returns this relay's record of the request's session; NULL: it has none. */
struct http_session *session_term_record(const struct backend_job *job);

/* --- session_save.c and session_publish.c --------------------------------- */
void session_save_start(struct backend_job *job);
void session_publish_start(struct backend_job *job);

#endif
