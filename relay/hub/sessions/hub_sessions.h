/* hub_sessions.h - gives each browser tab a session in the cluster, and lets
 * the tab lead. The cluster elects among sessions and knows nothing about
 * browsers. The relay keeps all its tabs' sessions on its own lease, so the
 * relay must notice a dead tab, and must make sure that a tab has stopped
 * before its successor begins.
 *
 *   client               hub                            cluster
 *   TabOpen    --->  1.  hub_tab.c
 *                    2.  hub_session_call.c     --->    OPEN or ATTACH
 *   TabState   <---      hub_session_result.c   <---    the session's id
 *   Grant      <---  3.  hub_lead.c             <---    GRANTED
 *   Ping, echo <-->  4.  hub_ping.c, hub_right.c
 *   Revoke     <---  5.  hub_lead.c             <---    YIELD
 *   TabYielded --->      hub_handoff.c          --->    YIELD, with a state
 *   TabLeave   --->  6.  hub_tab.c              --->    CLOSE
 *
 * 1. Open. The client names its tab and gives a secret. The hub makes a struct
 * tab (hub_tab.h), or finds the tab from an earlier connection.
 *
 * 2. Session. A new tab gets a session by OPEN. A tab that brings a session
 * moves it to this relay's lease by ATTACH, and keeps its roles and epochs.
 * First the hub checks that the session is the user's (hub_owner.h). A tab
 * makes one call at a time, which follows from its state (tab_state.h). Later
 * calls report changes (hub_capabilities.h).
 *
 * 3. Grant. When the cluster gives the session a baton, the client gets the
 * epoch and a *right*: a few seconds in which it may act as the leader.
 *
 * 4. Ping. Pings extend the right as long as the tab echoes them. No right
 * lasts beyond the relay's lease, or beyond the time when the hub would close
 * the session for silence. Only a *long right*, for a tab on a slow link
 * (latency.h) or with a slow failover, outlasts the lease (hub_long_right.c).
 *
 * 5. Hand-off. The cluster offers the baton to a better tab, and then asks the
 * holder to yield with a state for that successor (hub_lead.h).
 *
 * 6. Goodbye. A client that sends TabLeave has stopped, so its session closes
 * at once. The session of a silent or disconnected tab closes only after the
 * tab's right has run out.
 *
 * Frames and calls can arrive late, when the tab has long moved on. Two rules
 * make them harmless:
 *
 * A late hello or ATTACH must not take the session from a newer connection. So
 * each connection attaches the session, and names the number of the attachment
 * that it replaces. If that number is wrong, the cluster answers with the right
 * one. The hub uses the new number only after the tab has echoed another ping,
 * which proves that the tab is still on this connection.
 *
 * A late goodbye must not close a session that the tab has since *reopened* by
 * its name and secret alone, because a goodbye doesn't wait for the right. So
 * the cluster marks a reopened session before the tab gets a grant. From then
 * on, a goodbye counts only on the connection that is known to be the tab's
 * newest. Otherwise the tab's silence ends the session. For example, a page
 * says goodbye and reloads. The new page reopens the session and leads, and
 * only then does the goodbye arrive. A CLOSE would start a second leader.
 *
 * Reserved keys (hub_reserve.h) are sessions, too, but have no tab.
 *
 * A *contender* is an extra tab that a page opens only to compete for a *slot*,
 * a baton that the app names (hub_slot.h). */
#ifndef RELAY_HUB_SESSIONS_HUB_SESSIONS_H
#define RELAY_HUB_SESSIONS_HUB_SESSIONS_H

#include "domain/feature.h"
#include "relay/hub/sessions/hub_reserve.h"
#include "relay/hub/sessions/hub_tab.h"
#include "util/growing.h"

struct hub_sessions {
    /* The attached tabs, by the id of their session. */
    struct map by_id;
    /* All YIELD and RESIGN calls that are queued or out, by their session. */
    struct map give_ups;
    /* Until this time, calls omit the idle scopes and features that an older
     * cluster has refused. */
    uint64_t old_cluster_until_ms;
    /* Likewise, no call tries to change a long right until this time. */
    uint64_t fixed_rights_until_ms;
    /* Until this time, an event about an unknown session may belong to a tab
     * that is in doubt: the answer to its OPEN or ATTACH was lost. */
    uint64_t lost_answer_until_ms;
    /* When the relay last lost its lease or an open tab's session. A client
     * without a sign of life since then may have moved to another relay. */
    uint64_t doubt_ms;

    /* The reservations that have won, by the hash of group and key. */
    struct map reservations;
    /* The list of all reservations, including the undecided ones. Owned. */
    struct reservation *reservations_first;

    /* The memory behind the lists in the last call that hub_next_call() has
     * returned. */
    struct baton_capability shown_capabilities[HUB_CAPABILITIES + HUB_LEVELS];
    const char *shown_features[FEATURES_MAX];
};

/* The answer that a refused request gets. */
struct hub_refusal {
    uint32_t re; /* the request's id; 0: none */
    enum baton_status status;
    const char *message;
};

/* --- hub_session_result.c ------------------------------------------------- */
/* Takes the answer to the tab's call, and queues the next call if one is
 * needed. May free the tab. */
void hub_session_done(struct hub *h, struct tab *t,
                      const struct pending_call *call,
                      const struct baton_reply *r);
/* Handles an event about a session on the relay's lease. May free its tab. */
void hub_session_event(struct hub *h, const struct baton_event *e);

/* --- hub_session_call.c --------------------------------------------------- */
/* Gets the type of the next call for the tab's session. False: no call is
 * needed, or the call must wait. */
bool hub_session_next(const struct hub *h, const struct tab *t,
                      enum hub_call_type *out);
/* Pings the client if the tab's next call must wait for a sign of life. */
void hub_session_ping_if_needed(struct hub *h, const struct tab *t);
/* Marks the tab's next call with the current frame's correlation id. */
void hub_correlate(const struct hub *h, struct tab *t);
/* Queues the tab if its session needs a call. Call this after every change that
 * hub_session_next() depends on. */
void hub_session_schedule(struct hub *h, struct tab *t);
/* A tab of the connection has got a session: queues the contenders that
 * waited for that. */
void hub_slots_admit(struct hub *h, const struct browser_conn *c);

/* --- hub_long_right.c ----------------------------------------------------- */
/* Chooses the long right of a new tab, which must be on its connection. */
void hub_long_right_init(const struct hub *h, struct tab *t,
                         uint32_t failover_ms);
/* After an echo: queues a HUB_LONG_RIGHT if the tab needs another length. */
void hub_long_right_review(struct hub *h, struct tab *t);
/* Begins that call, and returns the length to ask for. */
uint32_t hub_long_right_change(const struct hub *h, struct tab *t);
/* Takes the answer to that call. */
void hub_long_right_changed(struct hub *h, const struct pending_call *call,
                            const struct baton_reply *r);
/* Takes the answer to a successful OPEN or ATTACH. False: the session lacks the
 * long right that the tab has asked for, which its client must learn. */
bool hub_long_right_attached(struct tab *t, const struct baton_reply *r);
/* The session has this long right, so the tab may still lead that long. */
void hub_long_right_adopt(struct hub *h, struct tab *t, uint32_t long_ms);

/* --- hub_right.c ---------------------------------------------------------- */
/* True if the client has a Grant for either scope, and so may believe that it
 * leads. */
bool hub_leads(const struct tab *t);
/* True if the tab holds that scope under `epoch`, as far as this relay knows.
 * The tab must be attached. */
bool hub_leads_under(const struct tab *t, enum hub_level level, uint64_t epoch);
/* Extends the tab's right to lead and returns its length in ms, which the
 * client counts from its own last echo. */
uint32_t hub_right_extend(struct hub *h, struct tab *t);
/* The same for all leaders of a connection; 0: it has none. */
uint32_t hub_rights_extend(struct hub *h, const struct browser_conn *c);
/* The longest ordinary right that a tab gets. */
uint64_t hub_right_max_ms(const struct hub *h);
/* From this round trip on, ordinary rights are too short for the connection. */
uint32_t hub_late_echo_ms(const struct hub *h, const struct browser_conn *c);
/* Returns when all rights that the tab has got so far have run out. */
uint64_t hub_rights_end_ms(const struct tab *t);
/* The earliest time to close the session of a tab that has left. */
uint64_t hub_close_at(const struct hub *h, const struct tab *t);
/* When the tab's session is closed unless it answers; UINT64_MAX: no answer is
 * due. */
uint64_t hub_silent_at(const struct hub *h, const struct tab *t);
/* The longest time from a tab's last echo until its session is closed, unless
 * it has a long right or a slow connection. */
uint32_t hub_silence_ms(const struct hub *h);
/* Returns the time between the connection's pings. It is shorter if a tab leads
 * or is a group's or role's backup, and if the group has tabs elsewhere, which
 * see this device's presence. */
uint32_t hub_ping_period_ms(const struct hub *h, const struct browser_conn *c);
/* Returns when the ping after the present one is due: within period_ms. */
uint64_t hub_next_ping_ms(const struct hub *h, const struct browser_conn *c,
                          uint32_t period_ms);
/* True if a new ping could extend a tab's right, and the current right is too
 * short to last until the next one. */
bool hub_needs_ping(const struct hub *h, const struct browser_conn *c);
/* Sets the connection's timer to its next deadline. */
void hub_conn_schedule(struct hub *h, struct browser_conn *c);
/* If a parked tab holds a baton, shortens the wait for its client to about the
 * end of its right, because nobody does the leader's work meanwhile. */
void hub_tab_shorten_parking(struct hub *h, struct tab *t);
/* Accounts for the right that a tab may bring to a connection. `resumes`: the
 * tab has had a session, perhaps at another relay. */
void hub_right_inherit(struct hub *h, struct tab *t, bool resumes);
/* The tab has lost the baton of `e`, and a successor waits for it to stop.
 * `stopped`: the client is known to have stopped already. */
void hub_stop_awaited(struct hub *h, struct tab *t, const struct baton_event *e,
                      bool stopped);
/* Confirms the stops that the tab's echo of ping `seq` proves. */
void hub_stop_echoed(struct hub *h, struct tab *t, uint32_t seq);

/* --- hub_rtt.c ------------------------------------------------------------ */
/* Estimates a new connection's latency, before its tabs open. */
void hub_rtt_hello(const struct hub *h, struct browser_conn *c);
/* Returns when ping `seq` was sent; 0: it isn't among the last HUB_PINGS. */
uint64_t hub_ping_sent_ms(const struct hub *h, const struct browser_conn *c,
                          uint32_t seq);
/* The same, but the oldest known ping stands in for older ones. So a tab may
 * get more time than it is due, but never less. */
uint64_t hub_ping_sent_by_ms(const struct hub *h, const struct browser_conn *c,
                             uint32_t seq);
/* Gives a new tab the round trip of its connection, or a contender that of its
 * `page`, so that even the first election weighs it. */
void hub_rtt_inherit(struct tab *t, const struct browser_conn *c,
                     const struct tab *page);
/* Takes an echo of ping `seq`, and returns the sample for the echo's tabs. */
struct latency_sample hub_rtt_conn_echoed(struct hub *h, struct browser_conn *c,
                                          uint32_t seq);
/* Returns true if the tab's capability has changed. */
bool hub_rtt_tab_echoed(struct hub *h, struct tab *t,
                        const struct latency_sample *s);
/* Makes sure that this relay's value replaces that of the tab's previous relay,
 * which could otherwise keep the session demoted for ever. */
void hub_rtt_replace(struct tab *t);

/* --- hub_ping.c ----------------------------------------------------------- */
/* Sends the next Ping, which extends the rights of the connection's leaders. */
void hub_ping(struct hub *h, struct browser_conn *c);
/* Handles a TabEcho, and continues the work that has waited for it. */
void hub_echo(struct hub *h, struct browser_conn *c, const Pb__TabEcho *echo);
/* Closes tabs and connections that were silent for too long. */
void hub_check_silence(struct hub *h, struct browser_conn *c);

#endif
