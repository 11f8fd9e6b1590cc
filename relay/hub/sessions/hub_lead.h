/* hub_lead.h - the batons of a tab. A tab can lead two scopes, its device and
 * its group. The cluster chooses the holders, and the hub translates between
 * the cluster's events and the client's frames. In a hand-off, that is:
 *
 *   tab        event      frame to the client    client's reply   call
 *   successor  OFFERED    Offer                  TabReady         ANSWER
 *   holder     YIELD      Revoke with deadline   TabYielded       YIELD
 *   holder     LOST       (Revoke, if the client hasn't stopped)
 *   successor  GRANTED    Grant, with the holder's state
 *
 * hub_lead.c handles the events and the calls' answers, and hub_handoff.c the
 * client's replies. Both change struct lead. hub_sessions.h tells the whole
 * story.
 *
 * A *state* is the app's data that a holder leaves to its successor. A *level*
 * says which of the two scopes is meant. */
#ifndef RELAY_HUB_SESSIONS_HUB_LEAD_H
#define RELAY_HUB_SESSIONS_HUB_LEAD_H

#include "relay/hub/hub_uplink.h"

struct browser_conn;
struct pending_call;
struct tab;

enum hub_level { /* the scope that a tab leads: Pb__Level - 1 */
    HUB_DEVICE,
    HUB_GROUP,
    HUB_LEVELS
};

/* A resignation for an epoch whose grant hasn't reached this relay yet. The
 * client got that grant from its previous relay. */
struct resignation {
    uint64_t epoch;     /* 0: none */
    struct bytes state; /* for the successor; owned */
};

/* One tab's role and baton in one scope. */
struct lead {
    /* The epoch under which the cluster has granted the baton; 0: the tab
     * doesn't hold it. */
    uint64_t epoch;
    /* The epoch and the deadline of an offer that the client hasn't answered;
     * 0: there is none. */
    uint64_t offer;
    uint64_t offer_until_ms;
    /* The hub sends this resignation to the cluster once the grant arrives. */
    struct resignation resign;
    /* The deadline of a hand-off, when the successor gets the baton even
     * without the tab's yield. 0: no successor waits. */
    uint64_t yield_ms;
    /* Until this time the cluster has the predecessor's state. The hub keeps no
     * copy, and fetches it again after a reconnect. 0: there is no state. */
    uint64_t state_until_ms;
    /* The newest epoch that the tab has lost. */
    uint64_t lost_epoch;
    /* The echo of this ping proves to a waiting successor that the tab has
     * stopped working under lost_epoch. 0: no echo is awaited. */
    uint32_t stop_ping;
    /* An enum baton_role. */
    uint8_t role;
    /* The Pb__EndReason of the hand-off, while yield_ms isn't 0. */
    uint8_t yield_reason;
    /* The tab has been without work for the scope, so this epoch gives it no
     * right to work (Grant.idle). */
    bool epoch_is_idle;
    /* The Grant waits for the call that fetches the predecessor's state. */
    bool fetching;
    /* The hub has sent the Grant, so the client may believe that it leads. */
    bool announced;
    /* The client has yielded or resigned, and the cluster hasn't confirmed that
     * yet. */
    bool given_up;
    /* Only for the group: the client stopped leading it when it gave up the
     * device's baton. */
    bool stopped;
};

/* --- hub_lead.c ----------------------------------------------------------- */
/* Handles an event about a role or baton of the tab. True: the event has set a
 * role that no other frame reports, so the caller sends a TabState. */
MUST_USE bool hub_lead_event(struct hub *h, struct tab *t,
                             const struct baton_event *e);
/* Takes the answer to a call about a baton. The tab may be gone by now. */
void hub_lead_done(struct hub *h, const struct pending_call *call,
                   const struct baton_reply *r);
/* Sends the grants and offers of tab `number` again, because they may have been
 * lost with its last connection. */
void hub_lead_resend(struct hub *h, const struct browser_conn *c,
                     uint32_t number);
/* Sends the Grant, or the request to yield, for `level` again. The device's
 * level includes the group's. The group's level leaves a running grant of the
 * device alone. */
void hub_level_resend(struct hub *h, struct tab *t, Pb__Level level);
/* Sends the group's Grant to a tab that doesn't hold its device's baton, once
 * tab.settling_ms has passed. */
void hub_grant_group_alone(struct hub *h, struct tab *t);
/* Grants a baton again if its hand-off has failed, and the tab never answered
 * the request to yield, as when it was frozen. */
void hub_handoff_lapsed(struct hub *h, struct tab *t);
/* Sends the grants that the tab hasn't got yet. */
void hub_lead_begin(struct hub *h, struct tab *t);
/* Ends the tab's leadership of both scopes, and sends its client the reason. */
void hub_lead_drop(struct hub *h, struct tab *t, const char *why,
                   Pb__EndReason reason);
/* Call it when the tab's session is gone. If the cluster was recreated, the
 * next session gets lower epochs. */
void hub_lead_forget_epochs(struct tab *t);
/* Records that the client has stopped leading at `level`. The caller makes the
 * call that reports this to the cluster. */
void hub_give_up(struct hub *h, struct tab *t, Pb__Level level);

/* --- hub_handoff.c -------------------------------------------------------- */
/* These three handle a TabReady, a TabYielded and a TabResign. */
void hub_ready(struct hub *h, struct browser_conn *c,
               const Pb__TabFrame *frame);
void hub_yielded(struct hub *h, struct browser_conn *c,
                 const Pb__TabFrame *frame);
void hub_resign(struct hub *h, struct browser_conn *c,
                const Pb__TabFrame *frame);
/* Handles a resignation that the client made while it was disconnected. The
 * client gets no answer, and an outdated epoch is ignored. */
void hub_resign_from_hello(struct hub *h, struct browser_conn *c,
                           const Pb__TabResign *r);
/* Clears both of the tab's leads and frees their memory. Sends the client
 * nothing. */
void hub_lead_forget(struct tab *t);

#endif
