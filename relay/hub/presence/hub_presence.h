/* hub_presence.h - presence: how each client learns which devices of its group
 * are online, what they do, and which tab leads.
 *
 *   the cluster's watch --- hub_watch.c -----.
 *                                            v
 *   a page's frames --> hub_presence.c --> group cache --> hub_view.c --> View
 *                           ^   |
 *                           |   v  MailPresence
 *                        other relays
 *
 * 1. Sessions, capabilities and holders (the tabs that lead) are in the
 * cluster's log. Each relay of the group gets them through its watch.
 *
 * 2. Three facts are not in the log: the device's *activity*, a text that the
 * app sets by TabUpdate; whether the browser has *frozen* its last tab; and
 * whether it is *gone*, having lost its connection. The device's relay stores
 * them in struct hub_device. hub_presence_publish() gives them to the relay's
 * own cache, and sends them as mail (RelayMail) to the group's other relays.
 *
 * 3. Mail can be lost, and a relay can join the group late. So relays send all
 * that they know when they begin to serve a group, when another relay appears
 * in it, when they learn that relay's address, and when a link opens.
 *
 * 4. The group cache (group_cache.h) merges both sources, and records which
 * fields of which devices have changed. It also notices that a freeze is over
 * when a session of the device opens or attaches, and that an activity is over
 * when the device goes offline. The relay shares such an *ending* like any
 * other report, because other relays may have missed its cause.
 *
 * 5. hub_view.c queues these changes as View frames for the group's
 * connections. A client that connects first catches up from its *cursor*, the
 * revision of its last View. */
#ifndef RELAY_HUB_PRESENCE_HUB_PRESENCE_H
#define RELAY_HUB_PRESENCE_HUB_PRESENCE_H

#include "relay/hub/hub_group.h"

/* A connection's activity, and the evidence from which it gets its order among
 * the activities of the device's other connections (hub_presence.c). */
struct conn_activity {
    /* The activity, until it is published while the connection has a session;
     * owned. NULL otherwise. */
    char *text;
    /* The device still used this connection when the cluster had this revision;
     * 0: no such revision is known yet. */
    uint64_t since;
    /* The highest revision that the client had seen, according to its hello. */
    uint64_t cursor;
    /* TabHello.writer and the id of the frame that set `text` form the
     * activity's stamp, the client's own numbering (group_cache.h). */
    uint64_t writer;
    uint32_t frame_id;
    /* The device still used this connection at this time. */
    uint64_t used_ms;
    /* The order of a competing activity from another connection. `text` may
     * replace that activity once an *echo*, the client's answer to a ping,
     * proves that this connection is still in use. */
    struct activity_order rival;
    /* The number of the ping whose echo gives that proof; 0: no proof is
     * awaited. */
    uint32_t ping;
    /* True if the rival was kept out of this relay's cache meanwhile. If the
     * connection ends instead of echoing, the relay must ask for the rival
     * again. */
    bool withholds;
};

/* Measures how many Views the relay sends, so that pauses can grow with the
 * load. */
struct hub_presence {
    /* views_n counts the Views in the second that began at this time, and
     * views_before those in the second before it. */
    uint64_t views_since_ms;
    uint32_t views_n;
    uint32_t views_before;
};

/* --- hub_presence.c ------------------------------------------------------- */
/* Reports the device's activity, `frozen` and `gone` to the group cache and to
 * the group's other relays. Call it after changing any of them. Only the end of
 * a freeze needs no call, because the caches find it themselves. */
void hub_presence_publish(struct hub *h, struct hub_device *d);
/* Applies and shares the ends of freezes and activities that the cache has
 * found. */
void hub_presence_endings(struct hub *h);
/* Takes an activity from the connection, and publishes it as soon as its order
 * is known. */
void hub_activity_set(struct hub *h, struct browser_conn *c, const char *text,
                      uint32_t frame_id);
/* Publishes an activity that the client has only seen in a View. It gets the
 * lowest order, so it counts only at relays that know no other activity. */
void hub_activity_seen(struct hub *h, struct hub_device *d, const char *text);
/* Records that the device still used this connection when the cluster had that
 * revision, which may let a waiting activity be published. */
void hub_activity_since(struct hub *h, struct browser_conn *c,
                        uint64_t revision);
void hub_activity_hello(const struct hub *h, struct browser_conn *c,
                        const Pb__TabHello *hello);
/* Takes the echo of ping `seq`. Call hub_order_echo() first, whose result it
 * uses. */
void hub_activity_echo(struct hub *h, struct browser_conn *c, uint32_t seq);
/* Call this before the connection leaves its group. */
void hub_activity_leave(struct hub *h, const struct browser_conn *c);
/* Sends the group's other relays all known presence, and asks for theirs. */
void hub_presence_exchange(struct hub *h, const struct hub_group *g);
/* Calls hub_presence_exchange(), unless g->presence_exchanged is set. The group
 * must be ready, because its sessions name the other relays. */
void hub_presence_exchange_once(struct hub *h, struct hub_group *g);
/* Takes any event of a watch. If it reports the group's first session at
 * another relay, that relay gets our presence: it may have missed what we
 * published before we knew of it. */
void hub_presence_note_relay(struct hub *h, const struct hub_namespace *ns,
                             const Pb__Event *e);
/* The link to that relay opened. Sends it all our presence again, since earlier
 * mail may be lost. */
void hub_presence_resend(struct hub *h, uint64_t lease);
/* Sends all known presence of the group to the relay with the lease `to`, or to
 * all its relays if `to` is 0. */
void hub_presence_send_known(struct hub *h, const struct hub_group *g,
                             uint64_t to);
/* Takes a presence from the relay with the lease `from`. */
void hub_presence_take(struct hub *h, const struct hub_group *g,
                       const Pb__MailPresence *p, uint64_t from);
/* True if any tab of the device has a connection. A connection without tabs
 * proves nothing: it stays open for a while after the device has changed
 * networks. */
bool hub_device_has_tab_here(const struct hub_device *d);
/* A device's sessions wait longer for its return than Views should show it. So
 * the relay reports it as gone: a while after its tabs lost their connection
 * (hub_device_disconnected), or at once (hub_device_gone). Call
 * hub_device_back() when one of its tabs opens. */
void hub_device_disconnected(struct hub *h, struct hub_device *d);
void hub_device_gone(struct hub *h, struct hub_device *d);
void hub_device_back(struct hub *h, struct hub_device *d);

/* --- hub_view.c ----------------------------------------------------------- */
/* Sends the Views that the client lacks since its cursor, and starts what
 * waited for them: catch-up reads and deferred messages. c->has_view stays
 * false while the group's state or the cluster's id is unknown. */
void hub_view_catch_up(struct hub *h, struct browser_conn *c);
/* Sends all changes that are due to the connections that have caught up. */
void hub_view_send_changes(struct hub *h);
/* Handles the group's timer: a pause between Views ends, or an idle group
 * expires. */
void hub_group_due(struct hub *h, struct hub_group *g);

#endif
