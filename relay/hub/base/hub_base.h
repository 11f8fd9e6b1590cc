/* hub_base.h - the hub's lowest rows (hub.h). They keep objects, queue output
 * and set timers, and never react to an input. */
#ifndef RELAY_HUB_BASE_HUB_BASE_H
#define RELAY_HUB_BASE_HUB_BASE_H

#include "relay/hub/base/hub_call.h"
#include "relay/hub/base/hub_queue.h"
#include "relay/hub/base/hub_room.h"
#include "relay/hub/hub_state.h"

/* --- hub_job.c ------------------------------------------------------------ */
/* Gets the type of the next call for the tab's session; false: none is
 * needed. */
bool hub_session_next(const struct hub *h, const struct tab *t,
                      enum hub_call_type *out);
/* Pings the client if the tab's next call must wait for a sign of life. */
void hub_session_doubt(struct hub *h, const struct tab *t);
/* Marks the tab's next call with the current frame's correlation id. */
void hub_correlate(const struct hub *h, struct tab *t);
/* Queues the tab if its session needs a call. */
void hub_job(struct hub *h, struct tab *t);
/* A tab of the connection has got a session: queues the contenders that
 * waited for that. */
void hub_slots_admit(struct hub *h, const struct browser_conn *c);

/* --- hub_stale.c ---------------------------------------------------------- */
/* Notes that the cluster answered. */
void hub_answered(struct hub *h);
/* Notes whether the lease's right is too short for tabs now. */
void hub_check_right(struct hub *h);
/* Tells all clients when the cluster becomes unreachable or reachable. */
void hub_check_stale(struct hub *h);

/* --- hub_right.c ---------------------------------------------------------- */
bool hub_leads(const struct tab *t);
/* True if the tab holds that scope under `epoch`, as far as this relay knows.
 */
bool hub_leads_under(const struct tab *t, enum hub_level level, uint64_t epoch);
/* Extends the tab's right to lead and returns its length in ms, which the
 * client counts from its own last echo. */
uint32_t hub_right_of(struct hub *h, struct tab *t);
/* The longest right that a tab gets. */
uint64_t hub_right_max_ms(const struct hub *h);
/* Returns when all rights that the tab has got so far have run out. */
uint64_t hub_rights_end_ms(const struct tab *t);
/* When the tab's session is closed unless it answers; UINT64_MAX: no answer is
 * due. */
uint64_t hub_silent_at(const struct hub *h, const struct tab *t);
/* The longest time from any tab's last echo until its session is closed. */
uint32_t hub_silence_ms(const struct hub *h);
/* Tabs that lead, or are next in their group, are pinged more often. So is a
 * device whose user has others. */
uint32_t hub_ping_period_ms(const struct hub *h, const struct browser_conn *c);
/* True if a new ping could extend the tab's right, and the current right is too
 * short to last until the next one. */
bool hub_needs_ping(const struct hub *h, const struct browser_conn *c,
                    const struct tab *t);
/* Sets the connection's timer to its next deadline. */
void hub_conn_schedule(struct hub *h, struct browser_conn *c);
/* If a disconnected tab holds the baton, ends its session as soon as the tab
 * can't believe any more that it leads. */
void hub_tab_hurry(struct hub *h, struct tab *t);

/* --- hub_step.c ----------------------------------------------------------- */
void hub_step(struct hub *h, const char *what, const Pb__Delivery *d,
              uint64_t revision);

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
const char *hub_name_fault(struct hub *h, const char *whose, const char *name);
bool hub_name_is_canonical(const char *name);
/* Returns the cluster's number for a client's writer, or for its message's id.
 * In a shared room it depends on the device, so that no member can make
 * another's writes look late, or another's messages repeated. */
uint64_t hub_writer_number(const struct hub_room *r, const char *device,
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
const Pb__TabFrame *hub_unpack_held(const struct packet *p, void **out_memory);
/* Decodes a packet. The result lasts until the next call. */
const ProtobufCMessage *hub_unpack(struct hub *h,
                                   const ProtobufCMessageDescriptor *type,
                                   struct bytes in);

#endif
