/* hub_member.h - a device's memberships in shared rooms (proto/room.h).
 *
 *   edge <--> connection of acme/alice
 *               |-- TabRoom, RoomFrame 1 <--> connection of acme/baton-room:a
 *               '-- TabRoom, RoomFrame 2 <--> connection of acme/baton-room:b
 *
 * A membership has an inner connection, which the hub serves like any other.
 * The edge knows only the outer one. An inner connection is closed with its
 * outer one, and has an id above hub_options.connections_max.
 *
 *   join --> the backend's admission is read --> rights --> the hello
 *                  ^-- its key changes, events were missed, or an outage ends
 *
 * The frames of a membership wait until its first read has ended. So a relay
 * that can't reach the cluster lets no removed user in. The room's state and
 * kept messages wait for each later read, too. */
#ifndef RELAY_HUB_ROOMS_HUB_MEMBER_H
#define RELAY_HUB_ROOMS_HUB_MEMBER_H

#include "client/names/room_names.h"
#include "proto/list.h"
#include "relay/common/resource.h"
#include "relay/hub/hub.h"

struct browser_conn;
struct buffered_frame;
struct hub_group;
struct pending_call;

/* Of an outer connection; exists once it has a claim or a membership. */
struct memberships {
    struct membership *first;
    struct list ready;  /* those that may have frames, in the order of turns */
    struct bytes claim; /* token_rooms of its token; owned */
    uint32_t n;
    uint32_t held_bytes;
    bool own_turn; /* the outer connection's frame is next */
};

struct membership {
    struct membership *next;
    struct list_node in_ready;
    struct browser_conn *outer;
    struct browser_conn *inner;
    struct share_hold place;
    struct buffered_frame *held; /* oldest first; owned */
    uint32_t number;             /* the client's */
    uint8_t rights;              /* enum room_right; 0: not judged yet */
    uint8_t admitted;            /* the same, if `has_admission` */
    bool has_admission;
    bool reading; /* a call for its admission is pending */
    bool behind;  /* another one must follow */
    char key[ROOM_ADMISSION_KEY_BYTES];
    char group[];
};

struct hub_rooms {
    /* the free ones above connections_max, up to ids_n */
    uint32_t *member_ids;
    uint32_t members_n;
    struct resource memberships;
};

/* --- hub_member.c --------------------------------------------------------- */
/* Takes a TabRoom of an outer connection that has had its hello. */
void hub_member_frame(struct hub *h, struct browser_conn *outer,
                      const Pb__TabRoom *room);
/* Takes the answer to the read of an admission. */
void hub_member_read(struct hub *h, const struct pending_call *call,
                     const struct baton_reply *r, const Pb__SharedResult *page);
/* Ends a membership whose inner connection is closing, and tells its client. */
void hub_member_close(struct hub *h, struct membership *m);
/* The outer connection ends. */
void hub_members_end(struct hub *h, struct browser_conn *outer);

/* --- hub_admission.c ------------------------------------------------------ */
/* Returns the connection's memberships, which it makes if necessary. */
struct memberships *hub_memberships(struct browser_conn *outer);
/* Returns the token_scope bits for rights. */
uint32_t hub_admission_scopes(uint32_t rights);
/* Takes the claim of a new token, and judges the memberships again. */
void hub_admission_claim(struct hub *h, struct browser_conn *outer,
                         const struct token_grant *grant);
/* Reads the membership's admission, now or when that becomes possible. */
void hub_admission_ask(struct hub *h, struct membership *m);
/* The same for a user's memberships with that key; NULL: for all. */
void hub_admission_changed(struct hub *h, const struct hub_group *user,
                           const char *key);
/* The same for all memberships. */
void hub_admission_ask_all(struct hub *h);
/* Makes the read, when its turn has come. NULL: the membership has ended. */
ProtobufCMessage *hub_admission_begin(struct hub *h,
                                      const struct pending_call *call);
/* NULL: the membership that the call is for has ended. */
struct membership *hub_admission_member(const struct hub *h,
                                        const struct pending_call *call);
/* Applies claim and admission. May close the inner connection. */
void hub_admission_judge(struct hub *h, struct membership *m);
/* Closes a connection of a shared room. Its device is offline at once, its tabs
 * end, and its frames and writes that wait are dropped. */
void hub_admission_expel(struct hub *h, struct browser_conn *c,
                         Pb__CloseCode code, const char *why);

#endif
