/* hub_inner.h - functions that the hub's files above base/ offer each other.
 * Leadership, mail, presence and shared data have headers of their own. hub.h
 * draws which file may call which. */
#ifndef RELAY_HUB_HUB_INNER_H
#define RELAY_HUB_HUB_INNER_H

#include "relay/hub/base/hub_base.h"
#include "relay/hub/hub_presence.h"
#include "relay/hub/hub_work.h"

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
void hub_done(struct hub *h, const struct baton_event *e,
              const ProtobufCMessage *raw);
/* Ends and frees a call that hub_call_take() has returned. */
void hub_call_free(struct hub *h, struct pending_call *c);

/* --- hub_hello.c ---------------------------------------------------------- */
void hub_hello(struct hub *h, struct browser_conn *c, const Pb__TabFrame *frame,
               const struct token_grant *grant);
void hub_token(struct hub *h, struct browser_conn *c,
               const struct token_grant *grant, uint32_t re);

/* --- hub_session.c -------------------------------------------------------- */
void hub_session_done(struct hub *h, struct tab *t,
                      const struct pending_call *call,
                      const struct baton_reply *r);
void hub_session_event(struct hub *h, const struct baton_event *e);

/* --- hub_watch.c ---------------------------------------------------------- */
void hub_watch_event(struct hub *h, const struct baton_event *e,
                     const ProtobufCMessage *raw);
/* Takes the cluster's id, which says whose revisions the watches report. */
void hub_cluster_done(struct hub *h, const struct pending_call *call,
                      const struct baton_reply *r, const ProtobufCMessage *raw);
uint64_t hub_rooms_tick(struct hub *h);

/* --- hub_frame.c ---------------------------------------------------------- */
/* Handles all frames but hellos and tokens. */
void hub_op(struct hub *h, struct browser_conn *c, const Pb__TabFrame *frame);
/* Handles the frames that waited, if all sessions are known now (hub_owner.h).
 */
void hub_op_held(struct hub *h, struct browser_conn *c);

/* --- hub_view.c ----------------------------------------------------------- */
/* Sends the group's state from the client's cursor on. */
void hub_show_room(struct hub *h, struct browser_conn *c);
void hub_tell_changes(struct hub *h);
/* Handles the room's timer: delayed presence is sent, or an empty room is
 * freed. */
void hub_room_due(struct hub *h, struct hub_room *r);

/* --- hub_ping.c ----------------------------------------------------------- */
void hub_ping(struct hub *h, struct browser_conn *c);
void hub_echo(struct hub *h, struct browser_conn *c, const Pb__TabEcho *echo);
/* Closes tabs and connections that were silent for too long. */
void hub_check_silence(struct hub *h, struct browser_conn *c);

/* --- hub_reserve.c -------------------------------------------------------- */
void hub_reserve(struct hub *h, struct browser_conn *c,
                 const Pb__TabFrame *frame);
void hub_reservation_done(struct hub *h, struct reservation *reservation,
                          const struct pending_call *call,
                          const struct baton_reply *r,
                          const ProtobufCMessage *raw);
/* Fills in scope, name and secret of a reservation's call. */
void hub_reservation_fill(struct hub *h, const struct reservation *reservation,
                          struct hub_call *out);
/* Ends the reservation that contains `timer`: its time is over. */
void hub_reservation_due(struct hub *h, uint32_t *timer);
void hub_reservations_fini(struct hub *h);

struct hub_refusal {
    uint32_t re; /* the request's id; 0: none */
    enum baton_status status;
    const char *message;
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
struct bytes hub_tab_deposit(const struct tab *t, uint64_t ended_ms);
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

/* --- hub_slot.c ----------------------------------------------------------- */
/* Finds or makes the device of a contender, and writes its name there. */
struct hub_device *hub_slot_get(struct hub *h, const struct browser_conn *c,
                                const Pb__TabOpen *open,
                                char out_tab[NAME_BYTES_MAX + 1]);

#endif
