/* hub_member.h - rooms: groups whose devices belong to several users
 * (domain/room.h). A device joins a room over its existing connection.
 *
 *   edge <--> outer connection, in the group acme/alice
 *               |-- membership 1 <--> inner connection, in acme/baton-room:a
 *               '-- membership 2 <--> inner connection, in acme/baton-room:b
 *
 * Each *membership* has an inner connection, which the hub serves like any
 * other. So the same code does sessions, messages, state and presence for users
 * and for rooms. The edge knows only the outer connection.
 *
 * 1. The page sends a TabRoom with the room's name, a number of its choice, and
 * a hello. hub_member_frame() creates the membership, and buffers its frames.
 *
 * 2. hub_admission.c reads the user's *admission* from the cluster: a key by
 * which the app's backend gives rights in the room, or removes the user.
 * Without that key, the *claim* baton_rooms in the user's token decides. No
 * frame passes before this read, so a relay that can't reach the cluster lets
 * no removed user in.
 *
 * 3. hub_member_read() applies the rights, and passes the buffered frames to
 * the inner connection. Later frames pass at once.
 *
 * 4. hub_output.c wraps each frame from the inner connection's queue in a
 * RoomFrame with the membership's number, and gives it to the edge.
 *
 * 5. The admission is read again when its key changes, when the watch has
 * missed events, and after an outage. The room's state and kept messages wait
 * for each such read.
 *
 * 6. The membership ends when the page leaves the room, or when either
 * connection closes. If only the inner connection closes, a last RoomFrame
 * gives the reason.
 *
 * The token's permissions limit an admission. The token's `read` covers reading
 * the room, and its `send` covers reading, writing and sending. If baton_scope
 * lacks `lead`, an admission grants that right only if baton_rooms grants it
 * too. */
#ifndef RELAY_HUB_ROOMS_HUB_MEMBER_H
#define RELAY_HUB_ROOMS_HUB_MEMBER_H

#include "client/names/room_names.h"
#include "relay/common/resource.h"
#include "relay/hub/hub.h"
#include "util/list.h"

struct browser_conn;
struct buffered_frame;
struct hub_group;
struct pending_call;

/* An outer connection's rooms. The struct is allocated with the first claim or
 * membership, so that other connections pay only for a pointer. */
struct memberships {
    /* The list of the connection's `n` memberships. */
    struct membership *first;
    /* The memberships that may have frames to send, in the order of their
     * turns. */
    struct list ready;
    /* The claim of the current token, as token_rooms.h encodes it; owned. */
    struct bytes claim;
    uint32_t n;
    /* The cost of the buffered frames of all these memberships. */
    uint32_t buffered_bytes;
    /* Alternates, so that the outer connection and its rooms take turns with
     * frames of equal rank. */
    bool own_turn;
};

struct membership {
    struct membership *next;
    struct list_node in_ready;
    struct browser_conn *outer;
    struct browser_conn *inner;
    /* Counts this membership in hub_rooms.memberships. */
    struct share_hold share;
    /* The frames that wait for the first read of the admission, oldest first;
     * owned. */
    struct buffered_frame *buffered;
    /* The client's number for the membership, as in TabRoom and RoomFrame. */
    uint32_t number;
    /* The bits of enum room_right that apply; 0 until the user is let in. */
    uint8_t rights;
    /* The rights in the backend's admission, if `has_admission`. An admission
     * without rights is a removal. */
    uint8_t admitted;
    bool has_admission;
    /* True while a read of the admission is queued or awaits its answer. */
    bool reading;
    /* True if the admission may have changed since the last read began, so that
     * another read is needed. */
    bool behind;
    /* The admission's key in the shared state of the user's own group. */
    char key[ROOM_ADMISSION_KEY_BYTES];
    /* The name of the room's group, "baton-room:NAME". */
    char group[];
};

/* This folder's part of struct hub. */
struct hub_rooms {
    /* A stack of free ids for inner connections, all above connections_max. */
    uint32_t *member_ids;
    uint32_t members_n;
    /* Divides memberships_max among the namespaces. */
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
/* Frees all memberships of an outer connection that ends. It sends no
 * RoomFrame. */
void hub_members_end(struct hub *h, struct browser_conn *outer);

/* --- hub_admission.c ------------------------------------------------------ */
/* Returns the connection's memberships, which it makes if necessary. */
struct memberships *hub_memberships(struct browser_conn *outer);
/* Translates rights in a room to the TOKEN_SCOPE_* bits that the features
 * check. */
uint32_t hub_admission_scopes(uint32_t rights);
/* Takes the claim of a new token, and judges the memberships again. */
void hub_admission_claim(struct hub *h, struct browser_conn *outer,
                         const struct token_grant *token);
/* Reads the membership's admission, now or when that becomes possible. */
void hub_admission_ask(struct hub *h, struct membership *m);
/* Calls hub_admission_ask() for the user's memberships whose admission has that
 * key, or for all the user's memberships if `key` is NULL. */
void hub_admission_changed(struct hub *h, const struct hub_group *user,
                           const char *key);
/* Calls hub_admission_ask() for every membership at this relay. */
void hub_admission_ask_all(struct hub *h);
/* Builds the request that reads an admission, when its turn has come. NULL: the
 * membership has ended. */
ProtobufCMessage *hub_admission_begin(struct hub *h,
                                      const struct pending_call *call);
/* Returns the membership that a read is for; NULL: it has ended or is
 * closing. */
struct membership *hub_admission_member(const struct hub *h,
                                        const struct pending_call *call);
/* Sets the membership's rights from claim and admission. Closes the inner
 * connection if the user may not read, or if the right to lead has changed. */
void hub_admission_judge(struct hub *h, struct membership *m);
/* Closes a connection of a room. Its device is offline at once, its tabs
 * end, and its frames and writes that wait are dropped. */
void hub_admission_expel(struct hub *h, struct browser_conn *c,
                         Pb__CloseCode code, const char *why);

#endif
