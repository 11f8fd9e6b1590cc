/* hub_sessions.h - the sessions of tabs, and what they lead. */
#ifndef RELAY_HUB_SESSIONS_HUB_SESSIONS_H
#define RELAY_HUB_SESSIONS_HUB_SESSIONS_H

#include "host/growing.h"
#include "proto/feature.h"
#include "relay/hub/sessions/hub_tab.h"

struct hub_sessions {
    struct map by_id; /* those we hold or are about to hold */
    /* until then, calls leave out what an older cluster refuses */
    uint64_t old_cluster_until_ms;
    uint64_t
        lost_answer_until_ms; /* an answer about a session was lost lately */
    /* when we last lost sessions with the lease; clients not heard of since may
     * have moved to another relay */
    uint64_t doubt_ms;

    struct map reservations; /* reserved keys, by the hash of group and key */
    struct reservation *reservations_first;
    struct baton_capability shown_capabilities[HUB_CAPABILITIES + HUB_LEVELS];
    const char *shown_features[FEATURES_MAX];
};

/* --- hub_session_result.c
 * -------------------------------------------------------- */
void hub_session_done(struct hub *h, struct tab *t,
                      const struct pending_call *call,
                      const struct baton_reply *r);
void hub_session_event(struct hub *h, const struct baton_event *e);

/* --- hub_session_call.c
 * ------------------------------------------------------------ */
/* Gets the type of the next call for the tab's session; false: none is
 * needed. */
bool hub_session_next(const struct hub *h, const struct tab *t,
                      enum hub_call_type *out);
/* Pings the client if the tab's next call must wait for a sign of life. */
void hub_session_ping_if_needed(struct hub *h, const struct tab *t);
/* Marks the tab's next call with the current frame's correlation id. */
void hub_correlate(const struct hub *h, struct tab *t);
/* Queues the tab if its session needs a call. */
void hub_session_schedule(struct hub *h, struct tab *t);
/* A tab of the connection has got a session: queues the contenders that
 * waited for that. */
void hub_slots_admit(struct hub *h, const struct browser_conn *c);

/* --- hub_right.c ---------------------------------------------------------- */
bool hub_leads(const struct tab *t);
/* True if the tab holds that scope under `epoch`, as far as this relay knows.
 */
bool hub_leads_under(const struct tab *t, enum hub_level level, uint64_t epoch);
/* Extends the tab's right to lead and returns its length in ms, which the
 * client counts from its own last echo. */
uint32_t hub_right_extend(struct hub *h, struct tab *t);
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
void hub_tab_shorten_parking(struct hub *h, struct tab *t);

/* --- hub_ping.c ----------------------------------------------------------- */
void hub_ping(struct hub *h, struct browser_conn *c);
void hub_echo(struct hub *h, struct browser_conn *c, const Pb__TabEcho *echo);
/* Closes tabs and connections that were silent for too long. */
void hub_check_silence(struct hub *h, struct browser_conn *c);

/* --- hub_slot.c ----------------------------------------------------------- */
/* Finds or makes the device of a contender, and writes its name there. */
struct hub_device *hub_slot_get(struct hub *h, const struct browser_conn *c,
                                const Pb__TabOpen *open,
                                char out_tab[NAME_BYTES_MAX + 1]);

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

#endif
