/* hub_tab.h - a tab, and the life of its session. */
#ifndef RELAY_HUB_SESSIONS_HUB_TAB_H
#define RELAY_HUB_SESSIONS_HUB_TAB_H

#include "relay/hub/hub_call.h"
#include "relay/hub/sessions/hub_lead.h"

struct hub_device;

#define HUB_CAPABILITIES 9
/* the bit behind the capabilities': whether the tab may lead */
#define HUB_OBSERVER (1u << HUB_CAPABILITIES)
/* and the one for the scopes that it has no work for */
#define HUB_IDLE (HUB_OBSERVER << 1)
/* of a session that has never moved */
#define HUB_FIRST_ATTACHMENT 1

struct tab {
    struct hub_device *device;
    struct tab *device_next;
    /* a reference; the device's room, unless the tab is a contender */
    struct hub_group *user;
    struct browser_conn *conn; /* NULL: disconnected, or left */
    struct tab *conn_next;
    uint32_t timer;     /* runs while disconnected: the end of the wait */
    uint64_t parked_ms; /* when it lost its connection */
    uint64_t session;   /* ours if `held`, else the one to attach; 0: none */
    /* revision of the open or attach that was made for its connection; 0: none
     * yet (hub_session.c) */
    uint64_t since;
    /* `since` of an earlier connection, if no other relay has confirmed its
     * messages in between; else 0 */
    uint64_t here_since;
    uint32_t attachment; /* the session's, as far as we know */
    uint32_t serial;     /* of its connection, or of its last one */
    uint64_t doubt_ms;   /* as the hub's, for this tab alone */
    uint64_t call;       /* tag of its pending call; 0: none */
    uint64_t heard_ms;   /* time of its last echo or TabOpen */
    /* when the newest answered ping was sent, or TabOpen came; 0: already used
     * as a sign of life */
    uint64_t alive_ms;
    /* when the oldest unanswered ping was sent; 0: none */
    uint64_t unanswered_ms;
    /* The tab may believe until then that it leads: the latest end of a right
     * that this relay has sent it in a Grant or Ping. */
    uint64_t right_until_ms;
    /* The same for a right that the tab got over an earlier connection, to this
     * relay or another. */
    uint64_t inherited_until_ms;
    uint64_t last_will_ms; /* when TabUpdate set `state` */
    /* until then, an event about its device may follow one about its group */
    uint64_t settling_ms;
    char *features; /* each with a blank after it; owned; NULL: none */
    struct lead lead[HUB_LEVELS];
    uint8_t secret[BATON_SECRET_BYTES];
    int32_t capabilities[HUB_CAPABILITIES]; /* by key - 1 */
    uint16_t known;   /* bit key - 1 for each known capability; HUB_OBSERVER */
    uint16_t changed; /* the same bits, not sent to the cluster yet */
    uint32_t number;  /* the client's number for it */
    uint32_t re;      /* the request that opened it, until it's answered */
    uint32_t rtt_ms;  /* smoothed */
    struct correlation correlation; /* for its next call */
    struct bytes state;             /* for its successor; owned */
    bool observer;
    bool idle[HUB_LEVELS];   /* it has no work for that scope */
    bool paused[HUB_LEVELS]; /* it was idle, and the cluster may not know */
    bool features_changed;
    bool plain;     /* the cluster has refused its idle scopes or features */
    bool slot;      /* a contender; its device isn't the connection's */
    bool throttled; /* its refused update waits for its next echo */
    bool late;      /* its browser's timers run late */
    /* its token doesn't let it lead, so it takes over no existing session,
     * which might lead */
    bool restricted;
    /* false: the client left; the tab only waits for its session's end */
    bool wanted;
    /* the client said goodbye: close the session wherever it is; after a mere
     * disconnect it may continue at another relay */
    bool goodbye;
    bool held; /* the session is on our lease */
    /* an open or attach may have succeeded though its answer was lost */
    bool unsure;
    bool conflict; /* `session` belongs to a tab with our name */
    /* `session` may be another user's (hub_owner.h) */
    bool unchecked;
    bool resumed;
    /* The next three are about late goodbyes (hub_session.c). */
    bool reopened;  /* the cluster has marked its session */
    bool reopening; /* the cluster is still to mark it; grants wait for that */
    /* it came from another connection, and its goodbye needs an echo first */
    bool awaits_echo;
    bool meant;  /* a receiver of the current message */
    bool queued; /* its next call waits for its turn */
    char name[];
};

/* --- hub_tab.c ------------------------------------------------------------ */
extern const char hub_name_in_use[]; /* the message of a name conflict */
/* False: refused, and the client has its answer. hub_lead_again() later reports
 * what the tab leads. */
bool hub_tab_open(struct hub *h, struct browser_conn *c,
                  const Pb__TabOpen *open, uint32_t re);
/* Returns NULL, or the fault in the capabilities. Then none of them is taken,
 * but the rest of the update is. */
const char *hub_tab_update(struct hub *h, struct tab *t,
                           const Pb__TabUpdate *update);
/* The client has closed the tab. `state` is for its successor. May free the
 * tab. */
void hub_tab_leave(struct hub *h, struct tab *t, struct bytes state);
/* The same for a TabLeave. If that may be late, the tab is only parked. */
void hub_tab_goodbye(struct hub *h, struct tab *t, struct bytes state);
/* The state that a page deposited shortly before it ended; empty: none. */
struct bytes hub_tab_last_will(const struct tab *t, uint64_t ended_ms);
/* Ends the tab in the same way and tells its client why. */
void hub_tab_end(struct hub *h, struct tab *t, enum baton_status status,
                 const char *message);
/* Keeps a tab whose connection is gone, for a while. */
void hub_tab_park(struct hub *h, struct tab *t);
void hub_tab_due(struct hub *h, struct tab *t);
void hub_tab_tell(struct hub *h, struct tab *t);
/* Continues to close the session of a tab that has left, or frees the tab if it
 * has none. */
void hub_tab_free_if_idle(struct hub *h, struct tab *t);

#endif
