#include "sim/recovery/disaster.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/calls/calls.h"
#include "domain/generation.h"
#include "sim/chaos/subject.h"
#include "sim/recovery/disaster_state.h"
#include "sim/relay/relay_world.h"
#include "sim/relay/room_oracle.h"
#include "sim/rules/oracle.h"
#include "sim/scenario/action.h"
#include "sim/tenants/tenants.h"
#include "sim/world/operator.h"
#include "sim/world/transport.h"

/* The nodes' wall clocks begin in 2023 (sim/world/node.c), but generations in
 * 2025. So the epilogue is three years later. */
#define WALL_BEGINS_MS 1700000000000u
#define LATER_MS       (3ull * 365 * 24 * 3600 * 1000)
/* About as much work as the nodes of a short run have. */
#define REHEARSAL_ENTRIES 12000
#define ARENA_BYTES       ((size_t)8 << 20)
#define PATIENCE_US       (60 * SIM_S)

static_assert(CALLER_ERAS_MAX == DISASTER_ROUNDS_MAX + 1, "one for each era");

const char *const disaster_words[SIM_DISASTERS_N] = {"off", "any", "recover",
                                                     "restore", "empty"};

struct disaster *disaster_new(struct sim_world *w)
{
    if (w->options.disaster == SIM_DISASTER_OFF) {
        return NULL;
    }
    struct disaster *d = sim_alloc(sizeof *d);
    d->world = w;
    d->decoded = malloc(ARENA_BYTES);
    ASSERT(d->decoded != NULL);
    d->random = sim_random_of(w->options.seed, SIM_FOR_DISASTER, 1);
    d->rehearsals = sim_random_of(w->options.seed, SIM_FOR_DISASTER, 2);
    d->calendar_ms = WALL_BEGINS_MS + LATER_MS;
    d->rehearsal_entries = REHEARSAL_ENTRIES;
    era_init(&d->eras[d->eras_n++], 0, NULL);
    return d;
}

void disaster_free(struct disaster *d)
{
    if (d == NULL) {
        return;
    }
    backup_fini(&d->backup);
    free(d->decoded);
    for (uint32_t i = 0; i < d->eras_n; i++) {
        era_fini(&d->eras[i]);
    }
    free(d);
}

struct era *disaster_era(struct disaster *d, uint64_t generation)
{
    struct era *era = &d->eras[d->eras_n - 1];
    while (era->generation != generation) {
        ASSERT(era > d->eras);
        era--;
    }
    return era;
}

uint64_t disaster_generation_at(const struct disaster *d, uint64_t revision)
{
    const struct era *era = &d->eras[d->eras_n - 1];
    while (era->floor > revision) {
        era--;
    }
    return era->generation;
}

/* True if a recovery took over an uncommitted entry with this revision, and the
 * old nodes then committed another entry in its place. */
static bool is_ambiguous(struct disaster *d, uint64_t revision)
{
    const struct era *era =
        disaster_era(d, disaster_generation_at(d, revision));
    const struct noted *committed = era_back(era->committed, revision);
    for (uint32_t i = 0; committed != NULL && i < era->taken_n; i++) {
        const struct noted *taken = era_back(era->taken[i], revision);
        if (taken != NULL && taken != committed) {
            return true;
        }
    }
    return false;
}

bool disaster_separates(struct sim_world *w, uint64_t a, uint64_t b)
{
    struct disaster *d = w->disaster;
    const bool separate = w->epilogue && (disaster_generation_at(d, a) !=
                                              disaster_generation_at(d, b) ||
                                          is_ambiguous(d, min_u64(a, b)));
    w->coverage.pages_across_recovery += separate;
    return separate;
}

uint64_t disaster_floor(const struct sim_world *w, uint64_t revision)
{
    return w->epilogue
               ? generation_floor(disaster_generation_at(w->disaster, revision))
               : 0;
}

bool disaster_judges(const char *rule)
{
    static const char *const without_log[] = {"W1", "W2", "W4", "W5"};
    for (size_t i = 0; i < countof(without_log); i++) {
        if (strcmp(rule, without_log[i]) == 0) {
            return true;
        }
    }
    return rule[0] != 'W';
}

struct replay disaster_replay(const struct disaster *d, const struct era *era,
                              const struct noted *last)
{
    return (struct replay){.era = era,
                           .last = last,
                           .forgotten_by = last,
                           .limits =
                               sim_node_registry_limits(&d->world->options)};
}

/* --- what the nodes do ---------------------------------------------------- */

void disaster_proposed(struct disaster *d, const struct store_entry *entry)
{
    if (d != NULL) {
        era_append(&d->eras[0], entry);
    }
}

static void on_append(void *arg, const struct store_entry *entry)
{
    const struct sim_node *n = arg;
    era_append(disaster_era(n->world->disaster, n->generation), entry);
}

static void report_entry(struct disaster *d, const struct store_entry *entry,
                         struct bytes batch)
{
    struct arena arena;
    arena_init(&arena, d->decoded, ARENA_BYTES);
    struct model_entry e = {.revision = entry->index};
    if (entry->kind == RAFT_NORMAL) {
        e.command = codec_decode_command(entry->data, &arena);
    }
    if (batch.n > 0) {
        const Pb__EventBatch *b = codec_decode_event_batch(batch, &arena);
        ASSERT(b != NULL);
        e.events = b->events;
        e.events_n = b->n_events;
    }
    relay_world_epilogue_entry(d->world->relays, &e);
}

/* Reports each entry of the newest generation to the rules for pages, when the
 * first node has applied it. An entry without events goes with the next one. */
static void on_event(void *arg, raft_index revision, struct bytes batch)
{
    const struct sim_node *n = arg;
    struct disaster *d = n->world->disaster;
    const struct relay_world *r = n->world->relays;
    const struct era *era = &d->eras[d->eras_n - 1];
    if (r == NULL || n->generation != era->generation) {
        return;
    }
    const raft_index reported = max_u64(r->events_revision, era->floor);
    for (raft_index i = reported + 1; i <= revision; i++) {
        const raft_term term = raft_term_at(node_raft(n->real), revision);
        const struct noted *noted =
            era_back(era_find(era, (struct raft_pos){revision, term}), i);
        ASSERT(noted != NULL);
        report_entry(d, &noted->entry,
                     i == revision ? batch : (struct bytes){0});
    }
}

void disaster_node_started(struct sim_node *n)
{
    sim_store_observe(n->store, &(struct sim_store_hooks){.arg = n,
                                                          .append = on_append,
                                                          .event = on_event});
}

void disaster_turn(struct sim_node *n)
{
    struct era *era = disaster_era(n->world->disaster, n->generation);
    const struct raft *raft = node_raft(n->real);
    const raft_index commit = raft_commit(raft);
    if (commit >
        (era->committed != NULL ? era->committed->entry.index : era->floor)) {
        era->committed = era_find(
            era, (struct raft_pos){commit, raft_term_at(raft, commit)});
        ASSERT(era->committed != NULL);
    }
    if ((n->turns & 255) == 0) {
        node_check(n->real);
    }
}

/* True if a node has run a later version than this program's recovery. */
static bool is_too_new(const struct sim_world *w)
{
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        if (w->nodes[id].commands > COMMAND_VERSION) {
            return true;
        }
    }
    return false;
}

/* A disk is in its least settled states right after a new checkpoint, while the
 * work that follows it is missing. */
void disaster_stored(struct sim_node *n)
{
    struct disaster *d = n->world->disaster;
    if (d == NULL) {
        return;
    }
    const raft_index checkpoint = n->disk->checkpoint.pos.index;
    const bool is_new = checkpoint != d->checkpoints[n->id];
    const uint32_t permille = !n->world->epilogue ? 10 : 150;
    d->checkpoints[n->id] = checkpoint;
    if (sim_chance(&d->rehearsals, permille) &&
        (is_new || sim_chance(&d->rehearsals, 10)) &&
        d->rehearsal_entries > 0 && !n->rotten && !is_too_new(n->world) &&
        n->generation == d->eras[d->eras_n - 1].generation) {
        salvage_rehearse(d, n);
    }
}

/* --- faults --------------------------------------------------------------- */

static void act(struct disaster *d, enum sim_verb verb, uint32_t a, uint32_t b)
{
    sim_act(d->world, &(struct sim_action){.verb = verb, .a = a, .b = b});
}

static void say(const struct disaster *d, const char *text, raft_id id)
{
    char line[96];
    if (d->world->log != NULL) {
        (void)snprintf(line, sizeof line, "%s n%u", text, id);
        d->world->log(d->world, 0, line);
    }
}

static bool pass(struct disaster *d, uint64_t from_us, uint64_t to_us)
{
    struct sim_world *w = d->world;
    return sim_world_run(w,
                         w->now_us + sim_magnitude(&d->random, from_us, to_us));
}

static raft_id draw_node(struct disaster *d, uint32_t set)
{
    raft_id id = 0;
    ASSERT(set != 0);
    while ((set & 1u << id) == 0) {
        id = (raft_id)sim_between(&d->random, 1, d->world->nodes_n);
    }
    return id;
}

static void set_link(struct disaster *d, raft_id id, uint32_t host, bool cut)
{
    if (host != id && sim_net_is_cut(d->world->net, id, host) != cut) {
        act(d, cut ? SIM_CUT : SIM_MEND, id, host);
        act(d, cut ? SIM_CUT : SIM_MEND, host, id);
    }
}

/* Cuts or mends the links between a node and the other nodes, or the
 * clients. Only every second relay counts as a client, so that pages can meet
 * relays of two generations. */
static void cut_off(struct disaster *d, raft_id id, bool clients, bool cut)
{
    struct sim_world *w = d->world;
    const uint32_t from = clients ? SIM_HOST_OF_CLIENT(0) : 1;
    const uint32_t to = clients ? SIM_HOST_OF_CLIENT(CALLERS_N) : w->nodes_n;
    for (uint32_t host = from; host <= to; host++) {
        set_link(d, id, host, cut);
    }
    for (uint32_t i = 0; clients && i < w->options.relays_n; i += 2) {
        set_link(d, id, SIM_HOST_OF_RELAY(i), cut);
    }
}

static void repair(struct disaster *d, raft_id id)
{
    const struct sim_node *n = &d->world->nodes[id];
    cut_off(d, id, false, false);
    cut_off(d, id, true, false);
    if (n->up && n->faults.stalled) {
        act(d, SIM_DISK_OK, id, 0);
    }
    if (n->paused || !n->up) {
        act(d, n->up ? SIM_RESUME : SIM_START, id, 0);
    }
}

static void end_fault(void *arg, uint64_t id, uint64_t round)
{
    struct disaster *d = arg;
    if (d->faults_on && round == d->eras_n) {
        repair(d, (raft_id)id);
    }
}

static void next_fault(void *arg, uint64_t nodes, uint64_t round)
{
    static const enum sim_verb verbs[] = {SIM_CRASH, SIM_POWER, SIM_PAUSE,
                                          SIM_STALL};
    struct disaster *d = arg;
    if (!d->faults_on || round != d->eras_n) {
        return;
    }
    const raft_id id = draw_node(d, (uint32_t)nodes);
    const uint64_t which = sim_below(&d->random, countof(verbs) + 3);
    if (which < countof(verbs)) {
        act(d, verbs[which], id, 0);
    } else {
        cut_off(d, id, which == countof(verbs), true);
    }
    sim_world_later(d->world, sim_magnitude(&d->random, 20 * SIM_MS, 2 * SIM_S),
                    &(struct sim_event){
                        .happen = end_fault, .arg = d, .a = id, .b = round});
    sim_world_later(
        d->world, sim_seldom(&d->random, SIM_S),
        &(struct sim_event){
            .happen = next_fault, .arg = d, .a = nodes, .b = round});
}

/* --- the operator --------------------------------------------------------- */

static void repair_all(struct disaster *d, uint32_t nodes)
{
    for (raft_id id = 1; id <= d->world->nodes_n; id++) {
        if ((nodes & 1u << id) != 0) {
            repair(d, id);
        }
    }
}

/* L20: a cluster without faults gives a snapshot. */
static bool save_surely(struct disaster *d, uint32_t nodes)
{
    struct sim_world *w = d->world;
    const uint64_t until_us = w->now_us + PATIENCE_US;
    const char *why = NULL;
    do {
        why = backup_save(d, nodes, false);
    } while (why != NULL && w->now_us < until_us && pass(d, SIM_S, SIM_S));
    if (why != NULL) {
        sim_world_fail(w, SIM_NOT_LIVE, "L20",
                       "no fault is active, but no snapshot is saved: %s", why);
    }
    return w->failure.verdict == SIM_PASS;
}

/* Saves some snapshots among faults. At least one succeeds. */
static bool work_and_save(struct disaster *d, uint32_t nodes)
{
    struct sim_world *w = d->world;
    d->faults_on = sim_chance(&d->random, 800);
    if (!pass(d, w->options.election_ms * 3 * SIM_MS,
              5 * SIM_S + w->options.election_ms * 3 * SIM_MS)) {
        return false;
    }
    next_fault(d, nodes, d->eras_n);
    for (uint64_t n = sim_between(&d->random, 1, 3); n > 0; n--) {
        if (!pass(d, 10 * SIM_MS, SIM_S)) {
            return false;
        }
        (void)backup_save(d, nodes, sim_chance(&d->random, 250));
    }
    if (d->backup.content == NULL) {
        d->faults_on = false;
        repair_all(d, nodes);
        return save_surely(d, nodes);
    }
    return pass(d, SIM_MS, SIM_S);
}

/* Ends the nodes. The survivor goes last, so it may have entries that it can't
 * commit. */
static bool strike(struct disaster *d, uint32_t nodes, raft_id survivor)
{
    d->faults_on = false;
    for (raft_id id = 1; id <= d->world->nodes_n; id++) {
        if ((nodes & 1u << id) != 0 && id != survivor) {
            act(d, sim_chance(&d->random, 500) ? SIM_CRASH : SIM_POWER, id, 0);
        }
    }
    const bool sound = pass(d, SIM_MS, SIM_S);
    act(d, sim_chance(&d->random, 500) ? SIM_CRASH : SIM_POWER, survivor, 0);
    return sound && pass(d, 10 * SIM_MS, 3 * SIM_S);
}

/* Gives a stopped node this disk and the settings of the newest cluster. */
static void set_up(struct disaster *d, struct sim_node *n,
                   struct sim_disk *disk)
{
    sim_disk_free(n->disk);
    n->disk = disk;
    n->generation = d->eras[d->eras_n - 1].generation;
    n->ready = true;
    n->forgot = false;
    n->rotten = false;
    n->refused = false;
    n->upgraded = false;
    repair(d, n->id);
}

static enum sim_disaster draw_how(struct disaster *d)
{
    static const enum sim_disaster ways[] = {
        SIM_DISASTER_RECOVER, SIM_DISASTER_RECOVER, SIM_DISASTER_RECOVER,
        SIM_DISASTER_RECOVER, SIM_DISASTER_RESTORE, SIM_DISASTER_RESTORE,
        SIM_DISASTER_RESTORE, SIM_DISASTER_EMPTY};
    const enum sim_disaster set = d->world->options.disaster;
    return set != SIM_DISASTER_ANY ? set
                                   : ways[sim_below(&d->random, countof(ways))];
}

static bool found(struct disaster *d, struct sim_node *n)
{
    struct sim_world *w = d->world;
    enum sim_disaster how = draw_how(d);
    if (how == SIM_DISASTER_RECOVER &&
        n->disk->base.index + n->disk->log.n <= 1) {
        how = SIM_DISASTER_RESTORE; /* it had only just been added */
    }
    say(d, disaster_words[how], n->id);
    const struct salvaged made = salvage_node(d, n, how);
    if (made.disk == NULL) {
        return false;
    }
    w->coverage.recoveries += how == SIM_DISASTER_RECOVER;
    w->coverage.restores += how == SIM_DISASTER_RESTORE;
    w->coverage.empty_restores += how == SIM_DISASTER_EMPTY;
    era_init(&d->eras[d->eras_n++], made.generation, made.disk);
    if (w->relays != NULL) {
        room_oracle_recovered(w->relays->rooms, made.revision);
    }
    n->join = false;
    n->told = 1u << n->id;
    set_up(d, n, made.disk);
    return true;
}

/* One attempt of `baton member add` or `promote`. */
static bool change_members(struct disaster *d, const struct sim_node *first,
                           raft_id id, bool promote)
{
    Pb__ChangeMembers change = PB__CHANGE_MEMBERS__INIT;
    Pb__Member member = PB__MEMBER__INIT;
    Pb__Member *members = &member;
    char addresses[3][SIM_ADDRESS_BYTES];
    sim_address(id, SIM_PEER_PORT, addresses[0]);
    sim_address(id, SIM_CLIENT_PORT, addresses[1]);
    sim_address(id, SIM_HTTP_PORT, addresses[2]);
    member.node = id;
    member.peer = addresses[0];
    member.client = addresses[1];
    member.http = addresses[2];
    change.expected = raft_config_now(node_raft(first->real))->index;
    change.add_learners = &members;
    change.n_add_learners = !promote;
    change.promote = &id;
    change.n_promote = promote;
    struct baton *b = callers_operator_open(&d->callers, 1u << first->id);
    struct baton_reply reply = {.status = BATON_OK};
    const bool done =
        ops_query(b, NULL, &change.base, &reply) == BATON_OK ||
        reply.reason == (promote ? REASON_NO_LEARNER : REASON_MEMBER_ALREADY);
    baton_reply_free(&reply);
    callers_operator_close(&d->callers);
    return done;
}

/* L20: the new cluster takes other nodes, also under old numbers. */
static bool add(struct disaster *d, const struct sim_node *first, raft_id id)
{
    struct sim_world *w = d->world;
    const uint64_t until_us = w->now_us + 4 * PATIENCE_US;
    struct sim_node *n = &w->nodes[id];
    act(d, SIM_CRASH, id, 0);
    say(d, "add", id);
    n->join = true;
    n->told = 1u << first->id | 1u << id;
    set_up(d, n, sim_disk_new(1000 + ++w->incarnations));
    for (uint32_t step = 0; step < 2 && pass(d, 50 * SIM_MS, SIM_S);) {
        if (!first->up || w->now_us > until_us) {
            sim_world_fail(w, SIM_NOT_LIVE, "L20",
                           "node %u can't be added after a recovery", id);
        } else {
            step += change_members(d, first, id, step == 1);
        }
    }
    return w->failure.verdict == SIM_PASS;
}

/* L20: clients move to the new cluster by themselves. */
static bool await_served(struct disaster *d)
{
    struct sim_world *w = d->world;
    const uint64_t until_us = w->now_us + PATIENCE_US;
    const uint64_t generation = d->eras[d->eras_n - 1].generation;
    while (!callers_served(&d->callers, generation) &&
           pass(d, 100 * SIM_MS, 100 * SIM_MS)) {
        if (w->now_us > until_us) {
            sim_world_fail(w, SIM_NOT_LIVE, "L20",
                           "a client gets no answer after a recovery");
        }
    }
    return w->failure.verdict == SIM_PASS;
}

/* L20: relays, pages, servers and workers carry on without a restart. They
 * work for a while, and must then reach the same state as at the end of a run.
 */
static bool await_relays(struct disaster *d)
{
    struct sim_world *w = d->world;
    if (w->relays == NULL) {
        return true;
    }
    (void)pass(d, SIM_S, 5 * SIM_S);
    const uint64_t until_us = w->now_us + PATIENCE_US;
    bool over = false;
    w->load_off = true;
    while (!over && pass(d, 500 * SIM_MS, 500 * SIM_MS)) {
        const bool last = w->now_us >= until_us;
        over = relay_world_converged(w->relays, last) || last;
    }
    w->load_off = false;
    w->coverage.relays_recovered += w->failure.verdict == SIM_PASS;
    return w->failure.verdict == SIM_PASS;
}

/* The old nodes come back, and may form a second cluster. For a while, clients
 * reach only them. */
static bool haunt(struct disaster *d, uint32_t old, raft_id first)
{
    const uint64_t election_us = d->world->options.election_ms * SIM_MS;
    repair_all(d, old);
    if (d->world->relays != NULL && sim_chance(&d->random, 500)) {
        set_link(d, first, SIM_HOST_OF_RELAY(0), true);
    }
    const bool sound = pass(d, election_us, 6 * election_us);
    cut_off(d, first, true, true);
    const bool still = sound && pass(d, election_us, 4 * SIM_S + election_us);
    cut_off(d, first, true, false);
    return still;
}

/* --- the story ------------------------------------------------------------ */

static raft_id draw_survivor(struct disaster *d, uint32_t nodes)
{
    const struct sim_node *leader = sim_world_leader(d->world);
    return leader != NULL && sim_chance(&d->random, 500) ? leader->id
                                                         : draw_node(d, nodes);
}

/* Returns the nodes of the new cluster; 0: the run has failed. */
static uint32_t round_of(struct disaster *d, uint32_t nodes)
{
    struct sim_world *w = d->world;
    if (!work_and_save(d, nodes)) {
        return 0;
    }
    struct sim_node *first = &w->nodes[draw_survivor(d, nodes)];
    const uint32_t old = nodes & ~(1u << first->id);
    uint32_t members = 1u << first->id;
    if (!strike(d, nodes, first->id) || !found(d, first) ||
        (sim_chance(&d->random, 400) && !haunt(d, old, first->id))) {
        return 0;
    }
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        if (id != first->id) {
            act(d, SIM_CRASH, id, 0);
        }
    }
    if (!await_served(d) || !await_relays(d)) {
        return 0;
    }
    salvage_rehearse_restore(d, first);
    for (uint64_t n = sim_below(&d->random, 3); n > 0; n--) {
        const raft_id id = (raft_id)sim_between(&d->random, 1, w->nodes_n);
        if ((members & 1u << id) == 0 && !add(d, first, id)) {
            return 0;
        }
        members |= 1u << id;
    }
    return members;
}

/* Returns the members that have their data; 0: they are no majority. */
static uint32_t sound_members(const struct sim_world *w)
{
    const struct sim_members m = oracle_members(w);
    uint32_t set = sim_members_all(&m);
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        set &= sim_node_keeps_out(&w->nodes[id]) ? ~(1u << id) : UINT32_MAX;
    }
    return sim_members_quorum(&m, set) && oracle_lacking(w, set) == 0 ? set : 0;
}

/* A scenario may end before the admin has undone the relays' restrictions. */
static void await_admin(struct disaster *d)
{
    struct sim_world *w = d->world;
    const uint64_t until_us = w->now_us + PATIENCE_US;
    uint64_t since_us = w->now_us;
    /* A restriction that is still on its way arrives within a call's time. */
    while (w->now_us < since_us + SIM_CALL_MS * SIM_MS &&
           pass(d, SIM_S, SIM_S)) {
        since_us = tenants_allow_relays(w->tenants) ? since_us : w->now_us;
        if (since_us > until_us) {
            sim_world_fail(w, SIM_NOT_LIVE, "L4",
                           "no fault is active, but the admin can't lift the "
                           "relays' restrictions");
            return;
        }
    }
}

/* Returns the sound members afterwards. A membership change may commit while
 * the admin works, and a removed node would keep the relays' restrictions. */
static uint32_t end_faults(struct disaster *d)
{
    struct sim_world *w = d->world;
    sim_operator_stop(w->operator);
    sim_act(w, &(struct sim_action){.verb = SIM_HEAL,
                                    .v = (2ll << w->nodes_n) - 2});
    if (w->relays != NULL && w->tenants != NULL && !w->quiet) {
        await_admin(d);
    }
    return sound_members(w);
}

/* Ends the run's clients in sim/world/, and starts its members again with this
 * version. Frequent checkpoints, short pages and a short history give a save
 * more to meet. */
static void begin(struct disaster *d, uint32_t nodes)
{
    struct sim_world *w = d->world;
    struct sim_options *o = &w->options;
    for (uint32_t i = 0; i < w->clients_n; i++) {
        sim_client_kill(w->clients[i]);
    }
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        struct sim_node *n = &w->nodes[id];
        sim_node_kill(n);
        n->upgraded = false;
        n->election_set_ms = 0;
        n->clock.wall_offset_ms = (int64_t)LATER_MS;
    }
    /* The run's programs have timers, which end when they find nothing to do.
     */
    w->quiet = true;
    (void)pass(d, SIM_S, SIM_S);
    w->epilogue = true;
    w->load_off = false;
    o->commands = COMMAND_VERSION;
    if (sim_chance(&d->random, 500)) {
        o->checkpoint_entries = (uint32_t)sim_magnitude(&d->random, 8, 100);
        o->read_bytes = sim_magnitude(&d->random, 256, 4096);
    }
    subject_speed_up_catchup(o);
    if (sim_chance(&d->random, 300)) {
        o->events_keep = (uint32_t)min_u64(o->events_keep,
                                           sim_magnitude(&d->random, 20, 200));
    }
    d->rehearsal_entries = REHEARSAL_ENTRIES;
    repair_all(d, nodes);
    callers_start(d);
}

static void run_rounds(struct disaster *d, uint32_t nodes)
{
    begin(d, nodes);
    for (uint64_t n = sim_between(&d->random, 1, DISASTER_ROUNDS_MAX);
         n > 0 && nodes != 0; n--) {
        nodes = round_of(d, nodes);
    }
    if (nodes != 0 && save_surely(d, nodes)) {
        callers_check(d);
    }
    callers_fini(&d->callers, d->world);
}

void disaster_run(struct disaster *d)
{
    if (d == NULL || d->world->failure.verdict != SIM_PASS) {
        return;
    }
    struct sim_world *w = d->world;
    if (is_too_new(w) || sound_members(w) == 0) {
        return;
    }
    /* The seed alone repeats the epilogue, and a drawing ends before it. */
    const struct sim_options options = w->options;
    struct sim_trace *trace = w->trace;
    w->record = NULL;
    w->trace = NULL;
    sim_net_trace(w->net, NULL);
    if (w->log != NULL) {
        w->log(w, 0, "disaster");
    }
    const uint32_t nodes = end_faults(d);
    if (nodes != 0) {
        run_rounds(d, nodes);
    }
    w->options = options;
    w->trace = trace;
}
