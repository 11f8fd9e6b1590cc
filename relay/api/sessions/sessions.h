/* sessions.h - POST /v1/sessions: how a program that speaks only HTTP leads.
 *
 * Such a caller has no connection to the cluster, and so no lease. The relay
 * puts the caller's session on the lease of one of its own libbaton clients,
 * and returns a handle. The caller renews the session with that handle, at any
 * relay. If the session holds a baton, the answer has a right (`leads_ms`): the
 * time for which the caller may work without hearing from a relay again.
 *
 * The way of a request:
 *
 *   session_request.c  parses the body and its handles.
 *   route_sessions.c   starts an operation for each session in the request, and
 *                      runs them in rounds. A renewal may wait here for news.
 *   session_op.c       opens or finds the session, attaches it to our lease,
 *                      and sends the request's commands.
 *   session_command.c  chooses and builds those commands.
 *   session_answer.c   computes the rights, and writes the JSON.
 *
 * `save` and `publish` take a shorter way (session_term.h).
 *
 * Between requests, http_session.c keeps a record of each session. It follows
 * the cluster's events, wakes waiting renewals, and closes silent sessions.
 *
 * Relays know nothing of each other. Four rules keep the rights of two callers
 * from overlapping (docs/internals/design/elections.md):
 *
 * 1. A session is on the lease of the relay that renewed it last. The cluster
 *    refuses a close from any other relay.
 * 2. Each right rests on a read that began after the request's arrival, and
 *    found the session on our lease. A later event may supply the epoch.
 *    The request's own open proves as much as such a read.
 * 3. A relay that attaches a session assumes that the former relay has just
 *    given a whole right: the inherited right. So the former relay's real right
 *    ends first, even if that relay never hears of the move.
 * 4. A relay lets a successor begin only when the caller says that it has
 *    stopped, or when all given and inherited rights have run out.
 *
 * The relay's lease lasts at least 10 s, and at least twice as long as the
 * right (backend_client_for_right()). If the relay crashes, a little less than
 * two thirds of that lease remain at worst. The caller keeps its epoch if it
 * renews at another relay within that time plus holder_grace_ms. If the caller
 * is demoted while its relay is down, the successor waits until the relay's
 * lease has expired.
 *
 * A session is plain or sealed (session_request.h). A plain session has only
 * the options of the first release, and its TTL is in its tab's name. A sealed
 * session has its TTL and options in the handle, and its secret covers them.
 *
 * A session outlives the relay's lease by session_grace_ms. After a Forget, the
 * successor always waits for the right to expire. One case relies on
 * holder_grace_ms: a relay's attach is delayed until its lease has nearly
 * expired, while the caller renews at the former relay. */
#ifndef RELAY_API_SESSIONS_SESSIONS_H
#define RELAY_API_SESSIONS_SESSIONS_H

#include "client/baton.h"
#include "relay/common/resource.h"
#include "util/growing.h"
#include "util/list.h"

struct backend;
struct backend_client;
struct backend_job;

/* The HTTP sessions that are, or may be, on the lease of one of the relay's
 * libbaton clients. */
struct lease_sessions {
    /* Each struct http_session is in both of these. */
    struct map by_id;
    struct list all;
    /* When sessions_tick() next searches for expired sessions. */
    uint64_t next_scan_ms;
    /* Counts how often a record was freed or our close failed, so that a read
     * can notice it (http_session_end_count()). The index is the session's id
     * modulo 256. A collision only costs another read. */
    uint8_t end_counts[256];
    /* A caller has a session, its contender, for each slot of a pool. This maps
     * the caller to the contender that last took an offer or a grant. */
    struct map chosen_contenders;
    /* Lost batons, by the time at which we confirm that their holders have
     * stopped (rule 4). */
    struct heap pending_stops;
    /* True once the cluster has shown that it makes a successor wait for that
     * confirmation. session_op.c finds this out. */
    bool successors_wait;
    uint32_t recreations; /* client_recreations() of these records */
};

/* The relay's unanswered requests to /v1/sessions, and the route's limits. */
struct sessions_route {
    /* The requests whose next round is due. */
    struct list woken;
    /* The requests that wait or pause, by the time at which that ends. */
    struct heap deadlines;
    uint64_t requests_n; /* so far; it numbers them */
    struct {
        struct resource sessions;
        struct resource calls;         /* unanswered calls to the cluster */
        struct resource renewals;      /* renewals that may wait */
        struct resource renewal_bytes; /* the memory of those renewals */
    } shares;
};

/* --- route_sessions.c ----------------------------------------------------- */

void sessions_init(struct backend *b);
/* True if the job is a renewal that was admitted to wait for news. */
bool sessions_may_wait(const struct backend_job *job);
/* Ends the wait of a renewal whose caller is gone. Ignores other routes' jobs.
 */
void sessions_abandon(struct backend_job *job);
/* Runs the rounds that are due. Call it after the clients' events, which wake
 * requests. Returns the time of the next call. */
uint64_t sessions_turn(struct backend *b, uint64_t now_ms);

/* --- http_session.c ------------------------------------------------------- */

void sessions_init_client(struct backend_client *c);
/* Takes each event of the client that belongs to no call and no watch. */
void sessions_event(struct backend_client *c, const struct baton_event *e);
/* Closes the sessions that weren't renewed in time, and confirms the stops that
 * are due. Returns the time of the next call. */
uint64_t sessions_tick(struct backend_client *c, uint64_t now_ms);

#endif
