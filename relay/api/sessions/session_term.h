/* session_term.h - the writes that a holder makes during its term: the
 * operations `save` and `publish` of /v1/sessions.
 *
 * A caller sends them beside its renewals, to any relay. So unlike the other
 * operations (session_op.h), they neither renew the session nor move it to our
 * lease. The handle only leads to the scope. The cluster checks the epoch, and
 * keeps the writes in the order of their `sequence`.
 *
 * `sequence` counts separately for each operation and partition, and an
 * overtaken request gets the answer {}. The token and the epoch authorize the
 * write, so the relay checks the handle's secret only if the session has no
 * `tab`. A slot's keys are in its pool's group.
 *
 * Saved progress and published values are hidden keys, so they count toward the
 * group's limits on shared state.
 *
 * The session's relay deletes a published value after the close. If that relay
 * dies, or only other relays saw the publish, the key stays until the next
 * holder replaces it. */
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
