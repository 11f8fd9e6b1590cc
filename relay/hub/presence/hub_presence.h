/* hub_presence.h - a device's activity, and whether it is frozen or gone. */
#ifndef RELAY_HUB_PRESENCE_HUB_PRESENCE_H
#define RELAY_HUB_PRESENCE_HUB_PRESENCE_H

#include "relay/hub/hub_group.h"

/* An activity that waits for its place in the order (hub_presence.c). */
struct conn_activity {
    char *text;     /* owned; NULL: none */
    uint64_t since; /* the connection was in use at this revision; 0: unknown */
    uint64_t cursor;             /* the highest revision in its hello */
    uint64_t writer;             /* of its hello */
    uint32_t frame_id;           /* that set `text` */
    uint64_t used_ms;            /* it was still in use at this time */
    struct activity_order rival; /* it may replace this after the echo */
    uint32_t ping;               /* whose echo that is; 0: it has come */
    bool withholds;              /* viewers here haven't seen the rival */
};

struct hub_presence {
    /* start of the second in which views_n counts Views */
    uint64_t views_since_ms;
    uint32_t views_n;
    uint32_t views_before;
};

/* Publishes a device's activity and frozen state, which the cluster's log
 * doesn't hold. */
void hub_presence_publish(struct hub *h, struct hub_device *d);
/* Applies and shares the ends of freezes and activities that the views saw. */
void hub_presence_endings(struct hub *h);
/* Takes an activity from the connection, and publishes it as soon as its order
 * is known. */
void hub_activity_set(struct hub *h, struct browser_conn *c, const char *text,
                      uint32_t frame_id);
/* Publishes an activity that a connection has only seen, with the lowest order.
 */
void hub_activity_seen(struct hub *h, struct hub_device *d, const char *text);
/* The device still used this connection when the cluster had that revision. */
void hub_activity_since(struct hub *h, struct browser_conn *c,
                        uint64_t revision);
void hub_activity_hello(const struct hub *h, struct browser_conn *c,
                        const Pb__TabHello *hello);
/* Call it after hub_order_echo(). */
void hub_activity_echo(struct hub *h, struct browser_conn *c, uint32_t seq);
/* Call it before the connection leaves its room. */
void hub_activity_leave(struct hub *h, const struct browser_conn *c);
/* Exchanges presence with the other relays of the group. */
void hub_presence_exchange(struct hub *h, const struct hub_group *g);
/* Calls hub_presence_exchange() once, as soon as the group's state is known. */
void hub_presence_exchange_once(struct hub *h, struct hub_group *g);
/* A session appeared at another relay. If it's the group's first one there,
 * sends that relay our presence: its own request may have come before we knew
 * of it. */
void hub_presence_note_relay(struct hub *h, const struct hub_namespace *s,
                             const Pb__Event *e);
/* The link to that relay opened. Sends it all our presence again, since earlier
 * mail may be lost. */
void hub_presence_resend(struct hub *h, uint64_t lease);
/* Sends presence to relay `to`, or to all if it's 0. */
void hub_presence_send_known(struct hub *h, const struct hub_group *g,
                             uint64_t to);
void hub_presence_take(struct hub *h, const struct hub_group *g,
                       const Pb__MailPresence *p, uint64_t from);
/* True if one of its tabs has a connection. A connection alone says nothing:
 * one over a network that the device has left stays open for a while. */
bool hub_device_has_tab_here(const struct hub_device *d);
/* A device's sessions wait longer for its return than Views should show it. So
 * the relay reports it as gone: a while after its tabs lost their connection
 * (hub_device_disconnected), or at once. It's back when one of its tabs opens.
 */
void hub_device_disconnected(struct hub *h, struct hub_device *d);
void hub_device_gone(struct hub *h, struct hub_device *d);
void hub_device_back(struct hub *h, struct hub_device *d);

/* --- hub_view.c ----------------------------------------------------------- */
/* Sends the group's state from the client's cursor on. */
void hub_view_catch_up(struct hub *h, struct browser_conn *c);
void hub_view_send_changes(struct hub *h);
/* Handles the room's timer: delayed presence is sent, or an empty room is
 * freed. */
void hub_group_due(struct hub *h, struct hub_group *g);

#endif
