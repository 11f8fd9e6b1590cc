#include "sim/relay/relay_world.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "domain/room.h"
#include "relay/cluster/discovery.h"
#include "sim/library/feed_oracle.h"
#include "sim/relay/ending_oracle.h"
#include "sim/relay/page.h"
#include "sim/relay/page_oracle.h"
#include "sim/relay/relay.h"
#include "sim/relay/relay_admin.h"
#include "sim/relay/room_oracle.h"
#include "sim/relay/server.h"
#include "sim/rules/facts.h"
#include "sim/workers/handover_oracle.h"
#include "sim/workers/lock_oracle.h"
#include "sim/workers/once_oracle.h"
#include "sim/workers/worker_oracle.h"

struct user_name relay_user_name(uint32_t user)
{
    struct user_name name;
    const bool room = relay_is_room(user);
    (void)snprintf(name.word, sizeof name.word, "%c%u", room ? 'b' : 'u',
                   room ? user - RELAY_ROOM(0) : user);
    (void)snprintf(name.text, sizeof name.text, "%s%s",
                   room ? ROOM_GROUP_PREFIX : "", name.word);
    return name;
}

const char *relay_space_name(enum relay_space space)
{
    static const char *const names[RELAY_SPACES_END] = {
        "", RELAY_NAMESPACE, RELAYS_NAMESPACE, CLAIMS_NAMESPACE};
    return names[space];
}

enum relay_space relay_space_named(const char *name)
{
    for (enum relay_space s = RELAY_SPACE_APP; s < RELAY_SPACES_END; s++) {
        if (strcmp(name, relay_space_name(s)) == 0) {
            return s;
        }
    }
    return RELAY_SPACE_NONE;
}

uint32_t relay_commands_min(const struct sim_options *o)
{
    if (o->jobs || o->roles_n > 0) {
        return COMMAND_VERSION_WORK;
    }
    if (o->shared_rate > 0 || o->quotas_us > 0 || o->rooms_n > 0) {
        return COMMAND_VERSION_TENANTS;
    }
    /* Before COMMAND_VERSION_FORMER, the rights of pages may overlap. */
    return o->workers_n > 0 || o->libraries_n > 0 ? COMMAND_VERSION_PARTITIONS
                                                  : COMMAND_VERSION_FORMER;
}

/* Adds n processes on the hosts from `first` on. */
static void add(struct relay_world *r, const struct process_kind *kind,
                uint32_t first, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        struct sim_process *p = process_new(r->world, kind, first + i);
        p->number = i;
        r->processes[first + i - SIM_HOST_OF_RELAY(0)] = p;
    }
}

struct relay_world *relay_world_new(struct sim_world *w)
{
    const struct sim_options *o = &w->options;
    if (o->relays_n == 0) {
        return NULL;
    }
    ASSERT(o->relays_n <= SIM_RELAYS_MAX && o->pages_n <= SIM_PAGES_MAX);
    ASSERT(o->servers_n <= SIM_SERVERS_MAX && o->users_n <= SIM_USERS_MAX);
    ASSERT(o->workers_n <= SIM_WORKERS_MAX &&
           o->partitions_n <= SIM_PARTITIONS_MAX);
    struct relay_world *r = calloc(1, sizeof *r);
    ASSERT(r != NULL);
    r->world = w;
    r->oracle = page_oracle_new(w);
    r->rooms = room_oracle_new(w);
    r->workers = worker_oracle_new(w);
    r->handovers = handover_oracle_new(w);
    r->lock = lock_oracle_new(w);
    r->once = once_oracle_new(w);
    r->feeds = feed_oracle_new(w);
    r->endings = ending_oracle_new(w);
    r->arena_memory = malloc(PROCESS_ARENA_BYTES);
    ASSERT(r->arena_memory != NULL);
    arena_init(&r->arena, r->arena_memory, PROCESS_ARENA_BYTES);
    add(r, &relay_kind, SIM_HOST_OF_RELAY(0), o->relays_n);
    add(r, &page_kind, SIM_HOST_OF_PAGE(0), o->pages_n);
    add(r, &server_kind, SIM_HOST_OF_SERVER(0), o->servers_n);
    add(r, &relay_admin_kind, SIM_HOST_OF_ADMIN, 1);
    add(r, &worker_kind, SIM_HOST_OF_WORKER(0), o->workers_n);
    return r;
}

void relay_world_free(struct relay_world *r)
{
    if (r == NULL) {
        return;
    }
    for (uint32_t i = 0; i < SIM_PROCESSES_MAX; i++) {
        if (r->processes[i] != NULL) {
            process_free(r->processes[i]);
        }
    }
    page_oracle_free(r->oracle);
    free(r->rooms);
    worker_oracle_free(r->workers);
    handover_oracle_free(r->handovers);
    lock_oracle_free(r->lock);
    named_role_oracle_fini(&r->named_roles);
    once_oracle_free(r->once);
    feed_oracle_free(r->feeds);
    ending_oracle_free(r->endings);
    map_fini(&r->leases);
    free(r->events);
    free(r->arena_memory);
    free(r);
}

void relay_world_start(struct relay_world *r)
{
    for (uint32_t i = 0; r != NULL && i < SIM_PROCESSES_MAX; i++) {
        if (r->processes[i] != NULL &&
            !sim_stays_broken(r->world, SIM_HOST_OF_RELAY(0) + i)) {
            process_act(r->processes[i], SIM_RESUME);
            process_act(r->processes[i], SIM_START);
        }
    }
}

struct sim_process *relay_world_at(const struct relay_world *r, uint32_t host)
{
    const uint32_t at = host - SIM_HOST_OF_RELAY(0);
    return r != NULL && at < SIM_PROCESSES_MAX ? r->processes[at] : NULL;
}

void relay_world_act(struct relay_world *r, const struct sim_action *x)
{
    struct sim_process *p = relay_world_at(r, x->a);
    if (p == NULL || sim_action_idle(r->world, x) != NULL) {
        return;
    }
    process_enter(p);
    if (x->verb == SIM_LOGIN) {
        page_login(p, (uint32_t)x->v);
    } else {
        relay_admin_order(p, x->v);
    }
    sim_client_wake(p->client, r->world->now_us);
}

bool relay_world_delivered(struct relay_world *r, struct delivery_deadlines by)
{
    return r == NULL ||
           (page_oracle_delivered(r->oracle, r->world->now_us >= by.pages_us) &&
            feed_oracle_converged(r->feeds, r->world->now_us >= by.watches_us));
}

bool relay_world_converged(struct relay_world *r, bool last)
{
    return r == NULL ||
           (worker_oracle_converged(r->workers, last) &&
            (r->world->epilogue || once_oracle_converged(r->once, last)) &&
            feed_oracle_converged(r->feeds, last) &&
            room_oracle_converged(r->rooms, last) &&
            page_oracle_converged(r->oracle, last));
}

/* --- the log -------------------------------------------------------------- */

static bool is_ours(struct relay_world *r, const Pb__Event *e)
{
    uint64_t opened = 0;
    if (e->kind == PB__EVENT_KIND__LEASE_OPENED &&
        strncmp(e->text, RELAY_LABEL, strlen(RELAY_LABEL)) == 0) {
        (void)facts_first(&r->leases, e->lease, e->revision);
    }
    return relay_space_named(e->namespace_) != RELAY_SPACE_NONE ||
           (e->lease != 0 && facts_get(&r->leases, e->lease, &opened));
}

static void note_event(struct relay_world *r, const Pb__Event *e)
{
    room_oracle_event(r->rooms, e);
    feed_oracle_committed(r->feeds, e);
    ending_oracle_event(r->endings, e);
    handover_oracle_committed(r->handovers, e);
    for (uint32_t user = 0; user < RELAY_GROUPS_MAX; user++) {
        if (e->kind == PB__EVENT_KIND__GRANTED && e->group_scope &&
            strcmp(e->group, relay_user_name(user).text) == 0) {
            page_oracle_granted(r->oracle, user, e->epoch);
        }
    }
}

void relay_world_take_events(struct relay_world *r, Pb__EventBatch *batch)
{
    size_t n = 0;
    if (r != NULL) {
        lock_oracle_committed(r->lock, batch);
        named_role_oracle_committed(&r->named_roles, r->world, batch);
        r->events =
            realloc(r->events, (batch->n_events + 1) * sizeof(Pb__Event *));
        ASSERT(r->events != NULL);
        r->events_n = 0;
        r->events_revision = batch->revision;
    }
    for (size_t i = 0; i < batch->n_events; i++) {
        if (r == NULL || !is_ours(r, batch->events[i])) {
            batch->events[n++] = batch->events[i];
        } else {
            r->events[r->events_n++] = batch->events[i];
            note_event(r, batch->events[i]);
        }
    }
    batch->n_events = n;
}

/* Notes the commands that change what a page may see. */
static void note_admin_order(struct relay_world *r, const Pb__Command *c,
                             uint64_t revision)
{
    room_oracle_command(r->rooms, c, revision);
    for (uint32_t user = 0; user < RELAY_GROUPS_MAX; user++) {
        if (c->op_case == PB__COMMAND__OP_FORGET &&
            strcmp(c->forget->group->group, relay_user_name(user).text) == 0) {
            page_oracle_forgotten(r->oracle, user, revision);
        }
    }
}

static void note_command(struct relay_world *r, const Pb__Command *c,
                         uint64_t revision)
{
    r->world->coverage.relay_old_commands +=
        c->version >= COMMAND_VERSION_FORMER && c->version < COMMAND_VERSION;
    state_oracle_version(handover_oracle_states(r->handovers), c->version);
    note_admin_order(r, c, revision);
    page_oracle_command(r->oracle, c);
    if (c->op_case == PB__COMMAND__OP_FORGET &&
        strcmp(c->forget->group->group, WORKER_GROUP) == 0) {
        handover_oracle_forgotten(r->handovers, revision);
    }
}

struct model_entry relay_world_take_entry(struct relay_world *r,
                                          struct model_entry *e)
{
    struct model_entry ours = {.revision = e->revision};
    uint64_t opened = 0;
    if (r == NULL) {
        return ours;
    }
    if (r->events_revision == e->revision) {
        ours.events = r->events;
        ours.events_n = r->events_n;
    }
    const Pb__Command *c = e->command;
    if (c != NULL && c->lease != 0 &&
        facts_get(&r->leases, c->lease, &opened)) {
        note_command(r, c, e->revision);
        ours.command = c;
        e->command = NULL;
    }
    return ours;
}

void relay_world_epilogue_entry(struct relay_world *r,
                                const struct model_entry *e)
{
    uint64_t opened = 0;
    for (size_t i = 0; i < e->events_n; i++) {
        if (is_ours(r, e->events[i])) {
            room_oracle_event(r->rooms, e->events[i]);
        }
    }
    const Pb__Command *c = e->command;
    if (c != NULL && c->lease != 0 &&
        facts_get(&r->leases, c->lease, &opened)) {
        note_admin_order(r, c, e->revision);
    }
    r->events_revision = e->revision;
    r->events_n = 0;
}
