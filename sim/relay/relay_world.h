/* relay_world.h - the part of a run that is in front of the cluster.
 *
 *   page.c ---relay protocol---> relay.c <--mesh.c--> relay.c
 *   server.c -------HTTP------->    |                    |
 *   + sim/library/                  |                    |
 *   relay_admin.c -----------> libbaton --> the simulated nodes
 *   sim/workers/ ----------------^
 *
 * A relay runs the product's uplinks, hub, views, backend and feeds, on the
 * real libbaton. Only its sockets are simulated: relay.c replaces the edge,
 * mesh.c the backplane. page_oracle.h judges what pages and servers saw, and
 * relay_chaos.h draws their faults.
 *
 * The oracles of sim/rules/ know only the clients of sim/world/. So they don't
 * see the commands and events of this part. The rules for access control and
 * quotas (sim/tenants/) get them separately. */
#ifndef SIM_RELAY_RELAY_WORLD_H
#define SIM_RELAY_RELAY_WORLD_H

#include "sim/model/model.h"
#include "sim/relay/process.h"
#include "sim/rules/named_role_oracle.h"

#define RELAY_NAMESPACE "app"
/* begins the label of each lease of this part */
#define RELAY_LABEL "relay-"

/* The namespaces that this part uses. */
enum relay_space {
    RELAY_SPACE_NONE,
    RELAY_SPACE_APP,
    RELAY_SPACE_RELAYS,
    RELAY_SPACE_CLAIMS,
    RELAY_SPACES_END,
};
const char *relay_space_name(enum relay_space space);
enum relay_space relay_space_named(const char *name);

/* Returns the oldest command version that supports all that the run's relays,
 * pages and workers do. */
uint32_t relay_commands_min(const struct sim_options *o);

struct ending_oracle;
struct feed_oracle;
struct handover_oracle;
struct lock_oracle;
struct once_oracle;
struct page_oracle;
struct room_oracle;
struct worker_oracle;

struct relay_world {
    struct sim_world *world;
    /* by host, from the first relay's on; NULL: this run lacks it */
    struct sim_process *processes[SIM_PROCESSES_MAX];
    struct page_oracle *oracle;
    struct room_oracle *rooms;
    struct worker_oracle *workers;
    struct handover_oracle *handovers;
    struct lock_oracle *lock;
    struct named_role_oracle named_roles;
    struct once_oracle *once;
    struct feed_oracle *feeds;
    struct ending_oracle *endings;
    struct map leases; /* of these processes */
    /* This part's events in the last batch, until its entry is taken. */
    Pb__Event **events;
    size_t events_n;
    uint64_t events_revision;
    uint8_t *arena_memory;
    struct arena arena;
};

/* NULL: the run has no relays. The other functions accept that. */
struct relay_world *relay_world_new(struct sim_world *w);
void relay_world_free(struct relay_world *r);
/* Starts and resumes all processes that don't stay broken. */
void relay_world_start(struct relay_world *r);
/* NULL: the host has none. */
struct sim_process *relay_world_at(const struct relay_world *r, uint32_t host);
/* Applies SIM_LOGIN or SIM_OPERATE. */
void relay_world_act(struct relay_world *r, const struct sim_action *x);
/* True if pages, workers and watches have all that they must get in the end.
 * With `last`, the first thing missing fails the run. */
bool relay_world_converged(struct relay_world *r, bool last);
struct delivery_deadlines {
    uint64_t pages_us;
    uint64_t watches_us;
};
/* The same, for writes, messages and watches alone. Anything that is missing at
 * its deadline fails the run. */
bool relay_world_delivered(struct relay_world *r, struct delivery_deadlines by);

/* Removes the events of this part from the batch. */
void relay_world_take_events(struct relay_world *r, Pb__EventBatch *batch);
/* Returns this part's share of a committed entry: its events, and the command
 * if one of its processes sent it. That command is removed from `e`. */
struct model_entry relay_world_take_entry(struct relay_world *r,
                                          struct model_entry *e);
/* Replaces those two during a disaster. An order to forget, admit or remove a
 * user may still be under way when the disaster begins. */
void relay_world_epilogue_entry(struct relay_world *r,
                                const struct model_entry *e);

/* Pages, servers and oracles treat a room like a user. Its number comes after
 * those of the users. */
#define RELAY_ROOM(room) (SIM_USERS_MAX + (room))
#define RELAY_GROUPS_MAX RELAY_ROOM(SIM_ROOMS_MAX)
static inline bool relay_is_room(uint32_t user)
{
    return user >= RELAY_ROOM(0);
}

struct user_name {
    char word[16]; /* in scenarios and reports: u0, or b0 for a room */
    char text[32]; /* of its group */
};
struct user_name relay_user_name(uint32_t user);

#endif
