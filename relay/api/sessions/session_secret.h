/* session_secret.h - derives a session's secret in the cluster, and its tab's
 * name, from the caller's key (the parsed handle). All relays must derive the
 * same, also those of other releases. No I/O. */
#ifndef RELAY_API_SESSIONS_SESSION_SECRET_H
#define RELAY_API_SESSIONS_SESSION_SECRET_H

#include "relay/api/sessions/http_session.h"

/* The start of a sealed session's tab name if the caller gives none. */
#define DEFAULT_TAB "worker"
/* The cluster gets only the first BATON_SECRET_BYTES of these. */
#define SECRET_HASH_BYTES 32

/* Derives the cluster secret, which an open stores and an attach must repeat.
 *
 *   plain    key.secret itself
 *   sealed   SHA-256 of "0.SECRET.TTL.TRAITS/NAMESPACE"
 *
 * So a caller that alters a sealed handle's TTL or traits can't attach the
 * session. The 0 replaces the id, which isn't known before the open. */
void key_cluster_secret(struct session_key key, const struct backend_job *job,
                        uint8_t out[SECRET_HASH_BYTES]);
/* Writes the name of the session's tab. HASH is a hash of the cluster secret:
 *
 *   plain                          backend-TTL-HASH
 *   sealed, with the field `tab`   TAB, or TAB#HASH for a pool's slot
 *   sealed, without it             worker#HASH
 *
 * An open that is repeated with the same `id` gets the same name, and finds its
 * session by the conflict. By a name with HASH, any relay can check a key
 * against the row. */
void key_tab_name(struct session_key key, const struct backend_job *job,
                  char out[NAME_BYTES_MAX + 1]);
/* True if the cluster has accepted the record's key, and the job has that
 * same key and namespace. `s` may be NULL. */
bool key_matches_record(struct session_key key, const struct backend_job *job,
                        const struct http_session *s);

#endif
