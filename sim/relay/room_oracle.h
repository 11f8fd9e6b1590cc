/* room_oracle.h - judges which pages get into rooms: P8
 * (docs/internals/rules.md). page_oracle.h judges what they see there.
 *
 * A user may enter by the token's claim, or by the admin's admission. The
 * oracle reads admissions and removals from the log. A cut-off relay learns of
 * a removal late, so a removal counts at once only for later joins. */
#ifndef SIM_RELAY_ROOM_ORACLE_H
#define SIM_RELAY_ROOM_ORACLE_H

#include "client/names/room_names.h"
#include "sim/relay/relay_world.h"

/* A user's place in a room; `room` is as from RELAY_ROOM(). */
struct room_seat {
    uint32_t user;
    uint32_t room;
};

/* True if the user's tokens name the room. */
static inline bool room_seat_is_claimed(struct room_seat s)
{
    return (s.user + s.room - RELAY_ROOM(0)) % 3 != 2;
}
void room_seat_key(struct room_seat s, char out[ROOM_ADMISSION_KEY_BYTES]);

/* The caller frees it with free(). */
struct room_oracle *room_oracle_new(struct sim_world *w);
/* Take each committed command of sim/relay/, after its events. */
void room_oracle_command(struct room_oracle *o, const Pb__Command *c,
                         uint64_t revision);
void room_oracle_event(struct room_oracle *o, const Pb__Event *e);

/* A membership that was asked for at asked_us has got a frame. */
void room_oracle_inside(struct room_oracle *o, struct room_seat s,
                        uint64_t asked_us);
/* The relay has refused or ended such a membership for lack of a right. */
void room_oracle_refused(struct room_oracle *o, struct room_seat s);
/* True if no page is in a room without a right. As page_oracle_converged(). */
bool room_oracle_converged(struct room_oracle *o, bool last);
/* A recovery has lost the admissions and removals after this revision. */
void room_oracle_recovered(struct room_oracle *o, uint64_t revision);

#endif
