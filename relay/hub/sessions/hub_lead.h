/* hub_lead.h - what a tab leads: grants, offers, hand-offs. */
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

/* A resignation that came before the cluster's grant did. */
struct resignation {
    uint64_t epoch;     /* 0: none */
    struct bytes state; /* for the successor; owned */
};

/* One tab's part in one scope. */
struct lead {
    uint64_t epoch; /* under which it leads; 0: it doesn't lead */
    uint64_t offer; /* epoch of an unanswered offer; 0: none */
    uint64_t offer_until_ms;
    struct resignation resign; /* sent once the grant arrives */
    /* the successor gets the baton then; 0: no successor waits */
    uint64_t yield_ms;
    /* until then, the predecessor's state can be fetched, and again after a
     * reconnect; 0: there's none */
    uint64_t state_until_ms;
    uint64_t lost_epoch; /* newest epoch that it lost */
    /* A successor waits for the end of `over`, which the echo of this ping
     * confirms; 0: none. */
    uint32_t stop_ping;
    uint8_t role;   /* enum baton_role */
    bool idle;      /* the epoch is no right to work */
    bool fetching;  /* the predecessor's state; Grant waits for it */
    bool announced; /* Grant was sent: the client may believe that it leads */
    bool given_up; /* the client gave it up; the cluster hasn't confirmed yet */
    bool stopped;  /* the client gave up the group with its device */
};

/* True: the event has only set a role, which the caller tells the client. */
MUST_USE bool hub_lead_event(struct hub *h, struct tab *t,
                             const struct baton_event *e);
void hub_lead_done(struct hub *h, const struct pending_call *call,
                   const struct baton_reply *r);
/* Tells the client of a reconnected tab what it leads, and what it's
 * offered. */
void hub_lead_resend(struct hub *h, const struct browser_conn *c,
                     uint32_t number);
/* Tells the client again what it leads at `level`. For the group, the device's
 * right continues. */
void hub_level_resend(struct hub *h, struct tab *t, Pb__Level level);
/* Grants the group to a tab that has it without its device, once that is
 * certain. */
void hub_grant_group_alone(struct hub *h, struct tab *t);
/* Grants a baton again if its hand-off has failed, and the tab never answered
 * the request to yield, as when it was frozen. */
void hub_handoff_lapsed(struct hub *h, struct tab *t);
/* Sends the grants that the tab hasn't got yet. */
void hub_lead_begin(struct hub *h, struct tab *t);
/* Ends all leadership of the tab and tells its client why. */
void hub_lead_drop(struct hub *h, struct tab *t, const char *why);
/* The client has stopped leading; the cluster is still to confirm. */
void hub_give_up(struct hub *h, struct tab *t, Pb__Level level);

/* --- hub_handoff.c -------------------------------------------------------- */
void hub_ready(struct hub *h, struct browser_conn *c,
               const Pb__TabFrame *frame);
void hub_yielded(struct hub *h, struct browser_conn *c,
                 const Pb__TabFrame *frame);
void hub_resign(struct hub *h, struct browser_conn *c,
                const Pb__TabFrame *frame);
/* Takes what a client gave up while it was disconnected. Ignored if the epoch
 * is outdated. */
void hub_resign_from_hello(struct hub *h, struct browser_conn *c,
                           const Pb__TabResign *r);
/* Frees what the tab keeps, without telling its client. */
void hub_lead_forget(struct tab *t);

/* --- hub_stop.c ----------------------------------------------------------- */
/* The tab joins a connection. It may bring a right from another one. */
void hub_right_inherit(struct hub *h, struct tab *t, bool resumes);
/* The tab has lost the baton of `e`, and a successor waits for it to stop. */
void hub_stop_awaited(struct hub *h, struct tab *t, const struct baton_event *e,
                      bool stopped);
void hub_stop_echoed(struct hub *h, struct tab *t, uint32_t seq);

/* --- hub_offer.c ---------------------------------------------------------- */
void hub_offered(struct hub *h, struct tab *t, Pb__Level level,
                 const struct baton_event *e);
/* Repeats a pending offer to a reconnected client. */
void hub_offer_again(struct hub *h, const struct tab *t);

#endif
