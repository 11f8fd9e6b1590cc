/* hub_inner.h - functions that the hub's own files offer each other and the
 * features. */
#ifndef RELAY_HUB_HUB_INNER_H
#define RELAY_HUB_HUB_INNER_H

#include "relay/hub/hub_call.h"
#include "relay/hub/hub_group.h"
#include "relay/hub/hub_queue.h"
#include "relay/hub/hub_state.h"
#include "relay/hub/sessions/hub_capabilities.h"

/* --- hub_conn.c ----------------------------------------------------------- */
/* `member`: the membership of an inner connection, else NULL. The hub must have
 * room for it. */
struct browser_conn *hub_conn_make(struct hub *h, struct membership *member);
/* As hub_frame(), for all frames but a TabRoom. */
void hub_conn_frame(struct hub *h, struct browser_conn *c,
                    const Pb__TabFrame *frame, const struct token_grant *grant);
/* Frees a connection that has no memberships. */
void hub_conn_end(struct hub *h, struct browser_conn *c);
/* Handles the connection's timer: hello deadline, pings, silence, expired
 * token. */
void hub_conn_due(struct hub *h, struct browser_conn *c);

/* --- hub_dispatch.c ------------------------------------------------------- */
void hub_call_done(struct hub *h, const struct baton_event *e,
                   const ProtobufCMessage *raw);
/* Ends and frees a call that hub_call_take() has returned. */
void hub_call_free(struct hub *h, struct pending_call *c);

/* --- hub_hello.c ---------------------------------------------------------- */
void hub_hello(struct hub *h, struct browser_conn *c, const Pb__TabFrame *frame,
               const struct token_grant *grant);
void hub_token(struct hub *h, struct browser_conn *c,
               const struct token_grant *grant, uint32_t re);

/* --- hub_watch.c ---------------------------------------------------------- */
void hub_watch_event(struct hub *h, const struct baton_event *e,
                     const ProtobufCMessage *raw);
/* Takes the cluster's id, which says whose revisions the watches report. */
void hub_cluster_done(struct hub *h, const struct pending_call *call,
                      const struct baton_reply *r, const ProtobufCMessage *raw);
uint64_t hub_groups_tick(struct hub *h);

/* --- hub_frame.c ---------------------------------------------------------- */
/* Handles all frames but hellos and tokens. */
void hub_op(struct hub *h, struct browser_conn *c, const Pb__TabFrame *frame);
/* Handles the frames that waited, if all sessions are known now (hub_owner.h).
 */
void hub_op_buffered(struct hub *h, struct browser_conn *c);

/* --- hub_stale.c ---------------------------------------------------------- */
/* Notes that the cluster answered. */
void hub_answered(struct hub *h);
/* Notes whether the lease's right is too short for tabs now. */
void hub_check_right(struct hub *h);
/* Tells all clients when the cluster becomes unreachable or reachable. */
void hub_check_stale(struct hub *h);

/* --- hub_query.c ---------------------------------------------------------- */
struct browser_conn *hub_conn_of(const struct hub *h, hub_conn id);
/* NULL: the connection has no memberships. */
struct membership *hub_first_member(const struct browser_conn *c);
/* Returns the user of a connection that has had its hello, also in a room. */
struct share_owner hub_user_of(const struct browser_conn *c);
struct tab *hub_tab_of(const struct browser_conn *c, uint32_t number);
/* NULL: `level` is invalid. */
struct lead *hub_lead_of(struct tab *t, Pb__Level level);
/* The wall clock, in Unix ms. */
uint64_t hub_wall_ms(const struct hub *h);
/* Returns the fault in a name, in h->text, or NULL. `whose` is "device" or
 * "tab". */
const char *hub_name_error(struct hub *h, const char *whose, const char *name);
bool hub_name_is_canonical(const char *name);
/* Returns the cluster's number for a client's writer, or for its message's id.
 * In a shared room it depends on the device, so that no member can make
 * another's writes look late, or another's messages repeated. */
uint64_t hub_writer_number(const struct hub_group *g, const char *device,
                           uint64_t writer);

/* --- hub_packet.c --------------------------------------------------------- */
/* Returns zeroed memory. Without memory, an assertion ends the process; a
 * relay's limits keep it from getting there. */
void *hub_alloc(size_t n);
/* The caller frees the copy. */
struct bytes hub_copy(struct bytes state);
/* Encodes a message once for many connections. The caller releases its
 * reference with hub_packet_drop(). */
struct packet *hub_packet(const ProtobufCMessage *m);
void hub_packet_drop(struct packet *p);
/* Returns a new packet: a RelayFrame with `p` in its RoomFrame. */
struct packet *hub_packet_in_room(const struct packet *p, uint32_t number);
/* Decodes a TabFrame outside the hub's arena, which its handler may use. The
 * caller frees *out_memory. NULL: it has too many fields. */
const Pb__TabFrame *hub_unpack_buffered(const struct packet *p,
                                        void **out_memory);
/* Decodes a packet. The result lasts until the next call. */
const ProtobufCMessage *hub_unpack(struct hub *h,
                                   const ProtobufCMessageDescriptor *type,
                                   struct bytes in);

#endif
