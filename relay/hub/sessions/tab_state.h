/* tab_state.h - the states of a tab and of its session, and all transitions
 * between them. hub_sessions.h tells when each transition happens.
 *
 * The *intent* is what the client wants. A tab that has left never returns: if
 * the client opens the same name again, the hub makes a new tab.
 *
 *   OPEN --+-- the client says goodbye -----------------------> SAID_GOODBYE
 *          '-- it stays silent or away, or the hub ends it ---> DROPPED
 *
 * The *phase* is what this relay knows about the tab's session in the cluster.
 * A new tab starts in DETACHED or UNCHECKED.
 *
 *   UNCHECKED
 *       | check
 *       v      ---------- attach ---------->
 *   DETACHED   <--------- detach -----------   ATTACHED
 *     |    ^                                   ^   |   ^
 *   doubt  | resolve    .------- attach -------' doubt | resolve, attach
 *     v    |           /                           v   |
 *   IN_DOUBT ---------'                        ATTACHED_IN_DOUBT
 *       ^------------------ detach ----------------'
 *
 * The two are independent, because a client can leave in any phase. From both,
 * hub_session_call.c chooses the next call to the cluster.
 *
 * Only tab_state.c writes struct tab_state. The cluster's answers and events
 * can overtake each other, so the transitions don't assert their phase: without
 * an arrow, detach, doubt and resolve leave the phase as it is.
 *
 * OPEN, as a call to the cluster, makes a session. ATTACH moves an existing
 * session to this relay's *lease*, which keeps all the relay's sessions
 * alive. */
#ifndef RELAY_HUB_SESSIONS_TAB_STATE_H
#define RELAY_HUB_SESSIONS_TAB_STATE_H

#include <stdint.h>

enum tab_intent {
    /* The client wants a session. It may be disconnected for the moment. */
    TAB_INTENT_OPEN,
    /* The tab has left without a goodbye. It may continue at another relay, so
     * the hub closes the session only if that may be on this relay's lease. */
    TAB_INTENT_DROPPED,
    /* The client has stopped its work and closed the tab. The hub closes the
     * session, even if it must first take the session from another relay. */
    TAB_INTENT_SAID_GOODBYE
};

enum tab_phase {
    /* The client has brought a session that may be another user's
     * (hub_owner.h). */
    TAB_PHASE_UNCHECKED,
    /* The tab has no session on this relay's lease. */
    TAB_PHASE_DETACHED,
    /* An OPEN or ATTACH may have put a session on this relay's lease; usually
     * the call's answer was lost. The hub must find out even if the tab leaves,
     * or that session would last as long as the lease. */
    TAB_PHASE_IN_DOUBT,
    /* The session is on this relay's lease, and in hub_sessions.by_id. */
    TAB_PHASE_ATTACHED,
    /* An event has revealed the session while a repeated OPEN was under way,
     * and then the answer to that OPEN was lost, too. The tab works as in
     * ATTACHED; the doubt matters only after the session is detached. */
    TAB_PHASE_ATTACHED_IN_DOUBT
};

/* Why the hub believes that the session belongs to this tab. */
enum tab_evidence {
    /* The client has brought the session's id, or the cluster has confirmed
     * it. */
    TAB_EVIDENCE_ID,
    /* OPEN has found a session under the tab's name. Usually the same tab has
     * lost its id; an ATTACH with the tab's secret will show that. */
    TAB_EVIDENCE_NAME
};

/* A client *reopens* a session if it returns with the tab's name and secret,
 * but without the session's id. The cluster marks such a session, so that a
 * late goodbye can't close it (hub_sessions.h). */
enum tab_reopening {
    TAB_REOPENING_NONE,
    TAB_REOPENING_PENDING, /* grants wait until an ATTACH has set the mark */
    TAB_REOPENING_MARKED
};

struct tab_state {
    /* The id of the session that is attached, or else of the session to check
     * or attach. 0: no id is known, so the tab needs an OPEN. */
    uint64_t session;
    enum tab_intent intent;
    enum tab_phase phase;
    enum tab_evidence evidence;
    enum tab_reopening reopening;
};

/* --- predicates ----------------------------------------------------------- */

/* False: the tab has left, and only waits for the end of its session. */
static inline bool tab_is_open(const struct tab_state *s)
{
    return s->intent == TAB_INTENT_OPEN;
}

static inline bool tab_said_goodbye(const struct tab_state *s)
{
    return s->intent == TAB_INTENT_SAID_GOODBYE;
}

static inline bool tab_is_unchecked(const struct tab_state *s)
{
    return s->phase == TAB_PHASE_UNCHECKED;
}

static inline bool tab_is_attached(const struct tab_state *s)
{
    return s->phase == TAB_PHASE_ATTACHED ||
           s->phase == TAB_PHASE_ATTACHED_IN_DOUBT;
}

static inline bool tab_is_in_doubt(const struct tab_state *s)
{
    return s->phase == TAB_PHASE_IN_DOUBT ||
           s->phase == TAB_PHASE_ATTACHED_IN_DOUBT;
}

/* True if a session whose id the hub knows may be on this relay's lease. */
static inline bool tab_may_be_attached(const struct tab_state *s)
{
    return tab_is_attached(s) || (tab_is_in_doubt(s) && s->session != 0);
}

static inline bool tab_is_found_by_name(const struct tab_state *s)
{
    return s->evidence == TAB_EVIDENCE_NAME;
}

static inline bool tab_is_reopening(const struct tab_state *s)
{
    return s->reopening == TAB_REOPENING_PENDING;
}

static inline bool tab_is_reopened(const struct tab_state *s)
{
    return s->reopening == TAB_REOPENING_MARKED;
}

/* True if the next ATTACH must ask the cluster to mark the session. */
static inline bool tab_needs_reopen_mark(const struct tab_state *s)
{
    return tab_is_found_by_name(s) || tab_is_reopening(s);
}

/* --- transitions ---------------------------------------------------------- */

/* Starts an open tab with the session that its client has brought; 0: none. */
void tab_state_init(struct tab_state *s, uint64_t session, bool needs_check);
/* An open tab leaves. `intent` is DROPPED or SAID_GOODBYE. */
void tab_state_leave(struct tab_state *s, enum tab_intent intent);

/* The cluster has said whose the unchecked session is. The tab keeps the id
 * only if the session is `usable`. */
void tab_state_check(struct tab_state *s, bool usable);
/* An answer or event shows that `session` is on this relay's lease. */
void tab_state_attach(struct tab_state *s, uint64_t session);
/* The session has left this relay's lease. The tab keeps the id, so that it can
 * attach the session again. */
void tab_state_detach(struct tab_state *s);
/* The effect of an OPEN or ATTACH is unknown. */
void tab_state_doubt(struct tab_state *s);
/* The cluster has given a definite answer, which also covers earlier calls. */
void tab_state_resolve(struct tab_state *s);
/* The tab has no further use for the session's id. */
void tab_state_forget_session(struct tab_state *s);

/* The cluster has refused an OPEN, because `session` has the tab's name. */
void tab_state_begin_conflict(struct tab_state *s, uint64_t session);
/* The session has proved to be this tab's, or to be gone. */
void tab_state_end_conflict(struct tab_state *s);

/* The client has returned to this relay without its session's id. */
void tab_state_begin_reopening(struct tab_state *s);
/* An OPEN or ATTACH has succeeded, and says whether the session is marked. */
void tab_state_end_reopening(struct tab_state *s, bool marked);

#endif
