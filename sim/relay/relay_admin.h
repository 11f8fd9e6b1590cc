/* relay_admin.h - an operator who moves the batons of the relays' users with
 * libbaton, erases users, admits them to rooms, and fills the cluster's shared
 * data. */
#ifndef SIM_RELAY_RELAY_ADMIN_H
#define SIM_RELAY_RELAY_ADMIN_H

#include "sim/relay/process.h"

enum relay_admin_verb {
    ADMIN_DEMOTE,
    ADMIN_HANDOFF,
    ADMIN_RESIGN,
    ADMIN_FORGET, /* of a user, or of the workers' group */
    /* writes keys that take all room of a tight cluster for some seconds */
    ADMIN_FILL,
    ADMIN_ADMIT,
    ADMIN_REMOVE,
    ADMIN_VERBS_N,
};
extern const char *const relay_admin_words[ADMIN_VERBS_N];

/* The `v` of SIM_OPERATE. `whom` is the number of a user or room, a page's
 * host for its device, a worker's for a partition that it has, or a server's
 * for a scope that its libraries have. */
#define ADMIN_ORDER(verb, whom) ((int64_t)(verb) << 8 | (int64_t)(whom))
static inline enum relay_admin_verb relay_admin_verb_of(int64_t order)
{
    return (enum relay_admin_verb)(order >> 8);
}
/* The `whom` of ADMIN_ADMIT and ADMIN_REMOVE. */
#define ADMIN_SEAT(user, room) ((user) << 4 | (room))

extern const struct process_kind relay_admin_kind;

void relay_admin_order(struct sim_process *p, int64_t order);
/* Writes the order as a scenario has it: "operator demote u0". */
void relay_admin_order_text(int64_t order, char *out, size_t out_bytes);
/* Sends a command without awaiting its result. */
void relay_admin_command(struct sim_world *w, ProtobufCMessage *op);

#endif
