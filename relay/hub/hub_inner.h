/* hub_inner.h - the header that the hub's own files include. It brings in the
 * hub's objects, and declares the functions of those files in this folder that
 * have no header of their own. hub.h has a map of the files. */
#ifndef RELAY_HUB_HUB_INNER_H
#define RELAY_HUB_HUB_INNER_H

#include "relay/hub/hub_call.h"
#include "relay/hub/hub_end_reason.h"
#include "relay/hub/hub_group.h"
#include "relay/hub/hub_queue.h"
#include "relay/hub/hub_state.h"
#include "relay/hub/sessions/hub_capabilities.h"
#include "relay/hub/sessions/hub_slot.h"

/* --- hub_stall.c ---------------------------------------------------------- */
/* Call it at the start of each tick. */
void hub_stall_note(struct hub *h);
/* Returns how much of the relay's last stall lies after since_ms. */
uint64_t hub_stalled_ms(const struct hub *h, uint64_t since_ms);

/* --- hub_conn.c ----------------------------------------------------------- */
/* Creates a connection. `member` is NULL for a browser's real connection. A
 * device's membership in a room gets a further, *inner* connection
 * (rooms/hub_member.h). The caller has checked the limit on connections or
 * memberships. */
struct browser_conn *hub_conn_make(struct hub *h, struct membership *member);
/* As hub_frame(), for all frames but a TabRoom. */
void hub_conn_frame(struct hub *h, struct browser_conn *c,
                    const Pb__TabFrame *frame, const struct token_grant *token);
/* Frees a connection that has no memberships. */
void hub_conn_end(struct hub *h, struct browser_conn *c);
/* Handles the connection's timer: hello deadline, pings, silence, expired
 * token. */
void hub_conn_due(struct hub *h, struct browser_conn *c);

/* --- hub_dispatch.c ------------------------------------------------------- */
/* Routes the cluster's answer to the feature that made the call, and frees the
 * call. */
void hub_call_done(struct hub *h, const struct baton_event *e,
                   const ProtobufCMessage *raw);
/* Ends and frees a call that hub_call_take() has returned. */
void hub_call_free(struct hub *h, struct pending_call *c);

/* --- hub_hello.c ---------------------------------------------------------- */
/* Accepts the connection into its group and sends a Welcome, or closes it. */
void hub_hello(struct hub *h, struct browser_conn *c, const Pb__TabFrame *frame,
               const struct token_grant *token);
/* Takes a renewed token. `re` is the id of its frame. */
void hub_token(struct hub *h, struct browser_conn *c,
               const struct token_grant *token, uint32_t re);

/* --- hub_watch.c ---------------------------------------------------------- */
/* Takes a BATON_WATCH_* event, with its message or NULL. */
void hub_watch_event(struct hub *h, const struct baton_event *e,
                     const ProtobufCMessage *raw);
/* Takes the answer to hub_ask_cluster(): the cluster's id. Clients get that id
 * with their revisions, because revisions of different clusters can't be
 * compared. The Views (frames that show a group) that waited for the id now go
 * out. */
void hub_cluster_done(struct hub *h, const struct pending_call *call,
                      const struct baton_reply *r, const ProtobufCMessage *raw);
/* Sets devices offline that have been absent too long, retries failed watches,
 * and frees empty namespaces. Returns when to call again. */
uint64_t hub_groups_tick(struct hub *h);

/* --- hub_frame.c ---------------------------------------------------------- */
/* Passes a frame to its feature. Hellos and tokens go to hub_hello.c instead,
 * and a TabRoom to hub_member_frame(); here they would close the connection. */
void hub_op(struct hub *h, struct browser_conn *c, const Pb__TabFrame *frame);
/* Handles the frames that were buffered while the hub checked that the client's
 * sessions belong to the token's user (sessions/hub_owner.h). Does nothing
 * until that check has passed. */
void hub_op_buffered(struct hub *h, struct browser_conn *c);

/* --- hub_stale.c ---------------------------------------------------------- */
/* Notes that the cluster answered. */
void hub_answered(struct hub *h);
/* Tabs may lead only as long as the relay's lease at the cluster lasts. This
 * notes whether the lease is about to run out, which means that its renewal is
 * late. A long series of late renewals makes hub_is_slow() true. */
void hub_check_right(struct hub *h);
/* Tells all clients when the cluster becomes unreachable or reachable. */
void hub_check_stale(struct hub *h);

/* --- hub_query.c ---------------------------------------------------------- */
/* NULL: no connection has that id. */
struct browser_conn *hub_conn_of(const struct hub *h, hub_conn id);
/* NULL: the connection has no memberships. */
struct membership *hub_first_member(const struct browser_conn *c);
/* Returns the user of a connection that has had its hello, also in a room. */
struct share_owner hub_user_of(const struct browser_conn *c);
/* Finds a tab by the client's number for it; NULL: none. */
struct tab *hub_tab_of(const struct browser_conn *c, uint32_t number);
/* Returns the tab's state as leader of its device or of its group. NULL:
 * `level` is neither. */
struct lead *hub_lead_of(struct tab *t, Pb__Level level);
/* The wall clock, in Unix ms. */
uint64_t hub_wall_ms(const struct hub *h);
/* Returns NULL for a valid name, or else a sentence for the client, in h->text.
 * `whose` is a noun for that sentence, such as "device". */
const char *hub_name_error(struct hub *h, const char *whose, const char *name);
bool hub_name_is_canonical(const char *name);
/* A client labels its writes with a random number, the *writer*, and each
 * message with an id. The cluster drops late writes and repeated messages by
 * these numbers. Pass either number as `id`. The result is the value to send to
 * the cluster: unchanged in a user's group, but hashed with the device in a
 * room. Otherwise a member could use another member's number, and get that
 * member's data dropped. */
uint64_t hub_id_for_cluster(const struct hub_group *g, const char *device,
                            uint64_t id);

/* --- hub_packet.c --------------------------------------------------------- */
/* Returns zeroed memory. Without memory, an assertion ends the process; a
 * relay's limits keep it from getting there. */
void *hub_alloc(size_t n);
/* Copies any bytes. The caller frees the copy. */
struct bytes hub_copy(struct bytes state);
/* Encodes a message once for many connections. The caller releases its
 * reference with hub_packet_drop(). */
struct packet *hub_packet(const ProtobufCMessage *m);
/* The same for a message that is encoded already. */
struct packet *hub_packet_of(struct bytes encoded);
void hub_packet_drop(struct packet *p);
/* Returns a RelayFrame with `p` in its RoomFrame. `number` is the client's
 * number for its membership. The bytes are inside `p`, and last until the next
 * such call for `p`. */
struct bytes hub_packet_in_room(struct packet *p, uint32_t number);
/* Decodes a TabFrame into its own memory, because the frame's handler may call
 * hub_unpack(). The caller frees *out_memory. NULL: the frame has too many
 * fields. */
const Pb__TabFrame *hub_unpack_buffered(const struct packet *p,
                                        void **out_memory);
/* Decodes bytes that the hub itself has encoded, so it never fails. The result
 * is in h->arena, which the next hub_unpack() overwrites. */
const ProtobufCMessage *hub_unpack(struct hub *h,
                                   const ProtobufCMessageDescriptor *type,
                                   struct bytes in);

#endif
