/* hub_tab.h - the hub's record of one browser tab, and the functions that open
 * and end it. hub_sessions.h tells a tab's story, and tab_state.h names its
 * states.
 *
 * A tab belongs to its device, and outlives its connection. Without a
 * connection it is *parked*: it keeps its session for a while, in case the
 * client reconnects. A tab that has *left* stays in memory until its session is
 * closed for certain.
 *
 * A *contender* is an extra tab that a page opens only to compete for a *slot*,
 * a baton that the app names. A *revision* is a position in the cluster's
 * log. */
#ifndef RELAY_HUB_SESSIONS_HUB_TAB_H
#define RELAY_HUB_SESSIONS_HUB_TAB_H

#include "relay/hub/hub_call.h"
#include "relay/hub/sessions/hub_lead.h"
#include "relay/hub/sessions/latency.h"
#include "relay/hub/sessions/tab_state.h"

struct hub_device;

/* A tab's capabilities have the keys 1 to 9 of enum baton_capability_key. */
#define HUB_CAPABILITIES 9
/* Two more bits in the masks of struct tab_capabilities, for its fields
 * `observer` and `idle_now`. */
#define HUB_OBSERVER (1u << HUB_CAPABILITIES)
#define HUB_IDLE     (HUB_OBSERVER << 1)
#define HUB_FAILING  (HUB_OBSERVER << 2)
/* The attachment number that the cluster gives a new session. */
#define HUB_FIRST_ATTACHMENT 1

/* Ties the session to the tab's newest connection. Each connection attaches the
 * session again, even at the same relay; hub_sessions.h gives the reason. */
struct tab_attachment {
    /* The revision of the OPEN or ATTACH that the hub made for the tab's
     * current connection. 0: that call hasn't succeeded yet. */
    uint64_t since;
    /* Stands in for `since` when the tab reconnects to this relay while the
     * cluster is unreachable, so that no ATTACH succeeds. It is the previous
     * connection's `since`, or 0 if the tab may have stored messages through
     * another relay in between. messages/hub_send.c needs one of the two
     * revisions to keep the tab's messages in order during the outage. */
    uint64_t earlier_since;
    /* The cluster numbers a session's attachments. This is the newest number
     * that the hub knows, and an ATTACH with an outdated number fails. */
    uint32_t number;
    /* The hub counts up a serial for each new connection. This is the serial of
     * the tab's connection, or of its last connection. */
    uint32_t conn_serial;
};

/* The tab's call to the cluster about its session; there is at most one
 * (hub_session_call.c). */
struct tab_call {
    uint64_t tag; /* of the call that waits for its answer; 0: none */
    struct correlation correlation; /* identifies the next call in logs */
    bool queued;                    /* the next call waits in a queue */
    /* That call is an ATTACH, which waits for a YIELD or RESIGN. */
    bool delayed;
    /* The namespace's quota has refused the last call. The tab's next echo
     * causes the retry. */
    bool throttled;
};

/* The evidence that the tab's JavaScript still runs (hub_ping.c). */
struct tab_liveness {
    uint64_t heard_ms; /* when the last echo or TabOpen arrived */
    /* The tab's *sign of life*: when the hub sent the newest ping that the tab
     * has echoed, or when the TabOpen arrived. A failed call sets it to 0, so
     * that the retry waits for another echo. */
    uint64_t alive_ms;
    /* A sign of life before this time doesn't count, because the tab may have
     * moved to another connection since. */
    uint64_t doubt_ms;
    /* When the hub sent the oldest unanswered ping; 0: all are answered. */
    uint64_t unanswered_ms;
    struct round_trips trips;
    uint32_t rtt_ms;  /* the smoothed time from a ping to its echo */
    bool late_timers; /* the browser delays the page's timers (TabOpen.late) */
    /* The tab has come from another connection, and hasn't echoed a ping here
     * yet. Its frames may be late ones from before a reload of the page, so a
     * goodbye (TabLeave) only parks the tab. */
    bool awaits_echo;
};

/* How long the client may believe that it leads (hub_right.c). */
struct tab_right {
    /* The latest end of a right that this relay has sent in a Grant or Ping. */
    uint64_t until_ms;
    /* The latest end of a right that the tab may have got over an earlier
     * connection, to this relay or another. */
    uint64_t inherited_until_ms;
    /* The latest end of a right that was lengthened for a slow connection. */
    uint64_t stretched_until_ms;
    /* The long right (domain/long_right.h) that the tab has asked for: half of
     * TabOpen.failover_ms. 0: none, or the session has turned out to lack it.
     */
    uint16_t asked_ms;
    uint16_t long_ms; /* the session's long right (hub_long_right.c) */
    bool change_due;  /* long_ms didn't suit the tab at its last echo */
};

/* The values that the tab reports about itself to the cluster
 * (hub_capabilities.h). */
struct tab_capabilities {
    /* The app's own features, each followed by a blank. Owned; NULL: none. */
    char *features;
    int32_t values[HUB_CAPABILITIES]; /* by key - 1 */
    /* A mask of all that the hub has a value for. A capability's bit is 1 <<
     * (key - 1); the other bits are HUB_OBSERVER, HUB_IDLE and HUB_FAILING. */
    uint16_t known;
    uint16_t changed; /* the bits of `known` that are still to be sent */
    bool features_changed;
    bool failing;              /* its work pauses after failures */
    bool observer;             /* the cluster must not choose the tab */
    bool idle_now[HUB_LEVELS]; /* the tab has no work for that scope */
    /* The tab has been idle, and the cluster hasn't confirmed that yet. The
     * flag stays set even if the tab has work again: the client then waits for
     * a new grant, which the cluster makes only if it has seen the pause. */
    bool idle_unconfirmed[HUB_LEVELS];
    /* The hub withholds idle scopes and features from an older cluster. */
    bool withheld;
};

/* The state that the tab's successor gets when the session closes. */
struct tab_last_will {
    struct bytes state; /* owned */
    uint64_t set_ms;    /* when the client sent the state in advance */
};

struct tab {
    struct hub_device *device;
    struct tab *device_next;
    /* A counted reference to the group that the client has connected to. The
     * tab's calls wait in this group's queue (hub_call.h). Usually this is
     * device->group, but a contender's device is in a hidden group. */
    struct hub_group *conn_group;
    struct browser_conn *conn; /* NULL: the tab is parked, or has left */
    struct tab *conn_next;
    uint32_t number; /* the client's number for the tab on its connection */
    /* The token doesn't allow leading. So the tab attaches no session that it
     * brings or finds by name, because that session might hold a baton. */
    bool restricted;
    bool resumed; /* the tab or its session existed before the last TabOpen */
    bool long_right_confirmed : 1; /* by the cluster, for the present session */
    /* The tab gets the message that is being delivered (messages/). */
    bool is_receiver : 1;
    uint8_t end_reason; /* a Pb__EndReason: why the tab is parked or has left */
    uint8_t transport;  /* a Pb__Transport: that of its last connection */
    uint64_t parked_ms; /* when the tab lost its connection */
    /* Not NULL if the tab contends for a slot (hub_slot.h). `device` is then
     * the slot, and not the connection's device. Owned. */
    struct tab_contender *contender;

    struct tab_state state;
    struct tab_attachment attachment;
    struct tab_call call;
    struct tab_liveness liveness;
    struct tab_right right;
    struct tab_capabilities capabilities;
    struct tab_last_will last_will;

    struct lead lead[HUB_LEVELS]; /* for the device's baton, and the group's */

    /* A tab often wins or loses both batons at once, but the cluster reports
     * that in two events. If the tab has only the group's baton, the hub waits
     * until this time for the second event before it sends a Grant. */
    uint64_t settling_ms;

    /* For a parked tab, the timer ends the wait for its client. For a tab that
     * has left, it delays the next call. A connected tab has no timer. */
    uint32_t timer;
    uint32_t re; /* the id of the TabOpen's frame, until it is answered */
    /* The client draws the secret, and later proves with it that it is the same
     * tab. */
    uint8_t secret[BATON_SECRET_BYTES];
    char name[];
};

static inline bool tab_is_contender(const struct tab *t)
{
    return t->contender != NULL;
}

/* --- hub_tab.c ------------------------------------------------------------ */
extern const char hub_name_in_use[]; /* the message of a name conflict */
/* Handles a TabOpen from the frame with the id `re`. False: the hub has refused
 * the tab, and has answered or closed the connection. After true, the caller
 * uses hub_lead_resend() to send what the tab leads. */
bool hub_tab_open(struct hub *h, struct browser_conn *c,
                  const Pb__TabOpen *open, uint32_t re);
/* Handles a TabUpdate. Returns NULL, or the error in its capabilities or
 * features. A list with an error is ignored as a whole, but the rest of the
 * update counts. */
const char *hub_tab_update(struct hub *h, struct tab *t,
                           const Pb__TabUpdate *update);
/* Ends an open tab without a goodbye, and sends its client nothing. The session
 * closes once the tab's right has run out, and the successor gets `state`. May
 * free the tab. */
void hub_tab_leave(struct hub *h, struct tab *t, Pb__EndReason reason,
                   struct bytes state);
/* Handles a TabLeave: the client has stopped, so the session closes at once. If
 * the frame may be an earlier page's, the tab is only parked. May free the
 * tab. */
void hub_tab_goodbye(struct hub *h, struct tab *t, Pb__EndReason reason,
                     struct bytes state);
/* Returns the state that the page sent in advance, if it did so shortly before
 * ended_ms; else an empty state. */
struct bytes hub_tab_last_will(const struct tab *t, uint64_t ended_ms);
/* Like hub_tab_leave() without a state, but sends the client a message. */
void hub_tab_end(struct hub *h, struct tab *t, Pb__EndReason reason,
                 enum baton_status status, const char *message);
/* Takes the tab off its connection, and starts the wait for a reconnect. */
void hub_tab_park(struct hub *h, struct tab *t, Pb__EndReason reason);
/* Handles the tab's timer. May free the tab. */
void hub_tab_due(struct hub *h, struct tab *t);
/* Sends the client its session and roles in a TabState, which also answers the
 * TabOpen. Does nothing unless the tab is connected and attached. */
void hub_tab_send_state(struct hub *h, struct tab *t);
/* For a tab that has left and waits for nothing: queues the next call that ends
 * its session, or frees the tab if no call is needed. Leaves all other tabs
 * alone. */
void hub_tab_free_if_idle(struct hub *h, struct tab *t);

#endif
