#include "sim/shared/shared_oracle.h"

#include <stdlib.h>
#include <string.h>

#include "session/shared/layout.h"
#include "session/shared/read.h"
#include "session/shared/usage.h"
#include "sim/relay/relay_world.h"
#include "sim/rules/session_seen.h"

#define ARENA_BYTES    (SHARED_PAGE_ARENA_BYTES + ROW_BYTES_MAX)
#define REGISTRY_ALIGN 64u
/* for the leader's turn, the entry's way, and messages that waited in cut
 * links */
#define SLACK_US      (3 * SIM_S)
#define LOOK_EVERY_MS 250u
#define ALL_GROUPS    ((1u << SHARED_GROUPS_N) - 1)
/* of the highest limit for shared data (docs/reference/protocol.md) */
#define BYTES_PER_DEDUP 8192u

static struct registry *registry_new(struct shared_oracle *o)
{
    const struct registry_limits limits =
        sim_node_registry_limits(&o->world->options);
    uint8_t *memory = calloc(1, registry_bytes(&limits) + REGISTRY_ALIGN);
    ASSERT(memory != NULL);
    o->registry_memory = memory;
    return registry_init(
        memory + (REGISTRY_ALIGN - (uintptr_t)memory % REGISTRY_ALIGN),
        &limits);
}

struct shared_oracle *shared_oracle_new(struct sim_world *w)
{
    struct shared_counts counts;
    if (w->options.shared_rate == 0) {
        return NULL;
    }
    struct shared_oracle *o = calloc(1, sizeof *o);
    ASSERT(o != NULL);
    o->world = w;
    o->registry = registry_new(o);
    o->applied = malloc(sizeof *o->applied);
    o->arena_memory = malloc(ARENA_BYTES);
    ASSERT(o->applied != NULL);
    ASSERT(o->arena_memory != NULL);
    arena_init(&o->arena, o->arena_memory, ARENA_BYTES);
    registry_shared_counts(o->registry, &counts);
    ledger_init(&o->ledger, counts.bytes_max, &w->coverage);
    o->ledger.dedups_max =
        sim_node_registry_limits(&w->options).shared_bytes / BYTES_PER_DEDUP;
    return o;
}

void shared_oracle_free(struct shared_oracle *o)
{
    if (o == NULL) {
        return;
    }
    ledger_fini(&o->ledger);
    map_fini(&o->times);
    map_fini(&o->bases);
    map_fini(&o->late);
    map_fini(&o->forgets);
    free(o->outcomes);
    free(o->arena_memory);
    free(o->applied);
    free(o->registry_memory);
    free(o);
}

/* --- the reply and the event ---------------------------------------------- */

static void count_refusal(struct sim_coverage *c, uint32_t reason)
{
    c->shared_cas_refused += reason == REASON_KEY_REVISION;
    c->shared_stale_epoch += reason == REASON_EPOCH_CURRENT;
    c->shared_leaders_key += reason == REASON_LEADERS_KEY;
    c->shared_limit_value += reason == REASON_VALUE_BYTES;
    c->shared_limit_keys += reason == REASON_KEYS_GROUP;
    c->shared_limit_group += reason == REASON_SHARED_GROUP;
    c->shared_limit_cluster += reason == REASON_SHARED_CLUSTER;
    c->shared_limit_share += reason == REASON_SHARED_SHARE;
    c->shared_limit_message += reason == REASON_MESSAGE_BYTES;
}

static void check_reply(struct shared_oracle *o,
                        const struct ledger_outcome *due)
{
    const struct reply *r = &o->applied->reply;
    if (r->status != due->status || r->reason != due->reason ||
        r->id != due->id || r->detail != due->detail) {
        ledger_wrong(&o->ledger, r->status == BATON_LIMIT ? "S27" : due->rule,
                     "the reply is %s (reason %u, id %llu, detail %lld), but "
                     "should be %s (%u, %llu, %lld)",
                     status_name(r->status), r->reason,
                     (unsigned long long)r->id, (long long)r->detail,
                     status_name(due->status), due->reason,
                     (unsigned long long)due->id, (long long)due->detail);
    }
    count_refusal(&o->world->coverage, due->reason);
    if (o->outcomes_n == o->outcomes_capacity) {
        o->outcomes_capacity =
            o->outcomes_capacity == 0 ? 256 : o->outcomes_capacity * 2;
        o->outcomes =
            realloc(o->outcomes, o->outcomes_capacity * sizeof *o->outcomes);
        ASSERT(o->outcomes != NULL);
    }
    o->outcomes[o->outcomes_n++] = *due;
}

static bool is_shared(Pb__EventKind kind)
{
    return kind == PB__EVENT_KIND__KEY_SET ||
           kind == PB__EVENT_KIND__KEY_DELETED ||
           kind == PB__EVENT_KIND__MESSAGE_KEPT ||
           kind == PB__EVENT_KIND__GROUP_FORGOTTEN ||
           kind == PB__EVENT_KIND__NAMESPACE_FORGOTTEN;
}

/* True if the event names the group, and the key of this entry's item. */
static bool names_change(const struct ledger *l, uint32_t group,
                         const Pb__Event *e)
{
    const struct ledger_item *item =
        group == SHARED_GROUPS_N ? NULL
                                 : ledger_find(&l->groups[group], l->revision);
    return e->kind == PB__EVENT_KIND__GROUP_FORGOTTEN ||
           e->kind == PB__EVENT_KIND__NAMESPACE_FORGOTTEN ||
           (shared_group_named(e->namespace_, e->group) == group &&
            strcmp(e->text, item == NULL ? "" : shared_key_name(item->key)) ==
                0);
}

/* S23: readers learn of each change by one event. */
static void check_event(struct shared_oracle *o, const struct model_entry *e,
                        Pb__EventKind due)
{
    const uint32_t group = ledger_group_of(e->command);
    const bool expiry = e->command != NULL &&
                        e->command->op_case == PB__COMMAND__OP_EXPIRE_SHARED;
    uint32_t told_n = 0;
    bool right = true;
    for (size_t i = 0; i < e->events_n; i++) {
        if (is_shared(e->events[i]->kind)) {
            told_n++;
            right = e->events[i]->kind == due &&
                    names_change(&o->ledger, group, e->events[i]);
        }
    }
    if (!right || told_n != (due != 0)) {
        ledger_wrong(&o->ledger, expiry ? "S25" : "S23",
                     "the nodes report %u%s events about shared data, but "
                     "should report one of kind %d (0: none)",
                     told_n, right ? "" : " wrong", (int)due);
    }
}

/* --- the state ------------------------------------------------------------ */

static void show_group(struct shared_oracle *o, uint32_t group)
{
    Pb__Path path = PB__PATH__INIT;
    Pb__GetShared ask = PB__GET_SHARED__INIT;
    path.namespace_ =
        (char *)(uintptr_t)sim_space_name(shared_group_space(group));
    path.group = (char *)(uintptr_t)shared_group_name(group);
    ask.group = &path;
    ask.versions = true;
    ask.messages = true;
    ask.consistency = PB__CONSISTENCY__STALE;
    do {
        Pb__SharedResult page = PB__SHARED_RESULT__INIT;
        uint32_t reason = REASON_NONE;
        arena_reset(&o->arena);
        const enum baton_status status =
            registry_shared(o->registry, &ask, 0, &o->arena, &page, &reason);
        ASSERT(status == BATON_OK);
        ASSERT(page.next == 0 || page.next > ask.cursor);
        ledger_shown(&o->ledger, group, &page);
        ask.cursor = page.next;
    } while (ask.cursor != 0);
}

/* `groups`: a set of bits. */
static void compare_groups(struct shared_oracle *o, uint32_t groups)
{
    for (uint32_t group = 0; group < SHARED_GROUPS_N; group++) {
        if ((groups >> group & 1) != 0) {
            show_group(o, group);
        }
    }
    ledger_compared(&o->ledger, groups);
}

static bool is_counted(const struct shared_oracle *o, uint32_t group)
{
    const struct bytes space =
        codec_text(sim_space_name(shared_group_space(group)));
    struct shared_cursor cursor = {.born = 0};
    struct shared_group found;
    while (registry_shared_next(o->registry, space, &cursor, &found)) {
        if (strcmp(found.name, shared_group_name(group)) == 0) {
            return true;
        }
    }
    return false;
}

/* S27: the registry counts the bytes that it has. Different sums also show that
 * an entry changed a group that it doesn't name. */
static void compare_bytes(struct shared_oracle *o,
                          const struct shared_counts *stock)
{
    struct ledger *l = &o->ledger;
    const uint64_t bytes = stock->bytes + stock->old_bytes;
    if (bytes != ledger_cluster_bytes(l)) {
        compare_groups(o, ALL_GROUPS);
    }
    if (bytes != ledger_cluster_bytes(l) || stock->groups > SHARED_GROUPS_N) {
        ledger_wrong(l, "S27",
                     "the registry counts %llu shared bytes in %llu groups, "
                     "but has %llu",
                     (unsigned long long)bytes,
                     (unsigned long long)stock->groups,
                     (unsigned long long)ledger_cluster_bytes(l));
    }
}

/* S21: compare-and-set loses no increment. */
static void check_counter(struct ledger *l, const struct ledger_group *g)
{
    const struct ledger_item *now = ledger_find(g, l->revision);
    if (now == NULL || now->key != SHARED_COUNTER) {
        return;
    }
    const struct ledger_item *before =
        ledger_newest(g, SHARED_COUNTER, l->revision - 1);
    const uint64_t count = before == NULL ? 0 : before->value.number;
    l->coverage->shared_counted++;
    if (now->value.number != count + 1) {
        ledger_wrong(l, "S21", "a counter goes from %llu to %llu",
                     (unsigned long long)count,
                     (unsigned long long)now->value.number);
    }
}

static void check_change(struct shared_oracle *o, uint32_t group,
                         Pb__EventKind event)
{
    struct sim_world *w = o->world;
    struct ledger *l = &o->ledger;
    /* In a full cluster, other groups' old versions give way. */
    const bool full =
        l->neighbours.crowd || ledger_cluster_bytes(l) > l->cluster_bytes_max;
    compare_groups(o, l->has_shares && full ? ALL_GROUPS : 1u << group);
    check_counter(l, &l->groups[group]);
    if (event == PB__EVENT_KIND__KEY_SET ||
        event == PB__EVENT_KIND__MESSAGE_KEPT) {
        ledger_check_limits(l, group);
        w->coverage.shared_writes++;
        w->coverage.shared_after_upgrade +=
            w->options.commands < COMMAND_VERSION_SHARED;
    } else if (event == PB__EVENT_KIND__GROUP_FORGOTTEN) {
        (void)facts_first(&o->forgets, l->revision, group);
        o->forgotten[group] = l->revision;
    }
    o->changed_us[group] = event != 0 ? w->now_us : o->changed_us[group];
}

static void check_erasure(struct shared_oracle *o, const char *name,
                          Pb__EventKind event)
{
    const uint32_t space = sim_space_named(name);
    const bool ends = event == PB__EVENT_KIND__NAMESPACE_FORGOTTEN;
    if (ends) {
        (void)facts_first(&o->forgets, o->ledger.revision, LEDGER_SPACE(space));
    }
    for (uint32_t group = 0; group < SHARED_GROUPS_N; group++) {
        if (shared_group_space(group) == space) {
            compare_groups(o, 1u << group);
            o->changed_us[group] = o->world->now_us;
            o->forgotten[group] =
                ends ? o->ledger.revision : o->forgotten[group];
        }
    }
}

/* --- beside relays -------------------------------------------------------- */

static uint64_t firm_bytes_of_relays(const struct shared_oracle *o)
{
    uint64_t bytes = 0;
    for (enum relay_space s = RELAY_SPACE_APP; s < RELAY_SPACES_END; s++) {
        bytes +=
            registry_shared_use(o->registry, codec_text(relay_space_name(s)))
                .bytes;
    }
    return bytes;
}

static void note_neighbours(struct shared_oracle *o, const Pb__Command *next)
{
    struct shared_counts stock;
    registry_shared_counts(o->registry, &stock);
    /* An item's bytes cost a sixteenth more than their length. */
    const uint64_t cost_max =
        next == NULL ? 0
                     : codec_size(&next->base) * 17 / 16 + LEDGER_ITEM_COST +
                           LEDGER_TTL_COST + LEDGER_GROUP_COST;
    o->ledger.neighbours = (struct ledger_neighbours){
        .firm_bytes = firm_bytes_of_relays(o),
        .crowd = stock.bytes + stock.old_bytes + cost_max >
                 o->ledger.cluster_bytes_max,
        .has_dedups = o->registry->shared.dedups.n > 0};
}

/* S27, for the bytes that can't give way: the registry counts only these by
 * namespace. */
static void compare_beside_relays(struct shared_oracle *o,
                                  const struct shared_counts *stock)
{
    const struct registry *r = o->registry;
    struct ledger *l = &o->ledger;
    const pool_index oldest = r->shared.dedups.first;
    const uint64_t horizon = r->shared.dedups_horizon;
    ledger_order_displace(l, horizon,
                          oldest != 0 && record_at(r, oldest)->born == horizon);
    if (l->neighbours.crowd) {
        compare_groups(o, ALL_GROUPS);
    }
    uint64_t bytes = firm_bytes_of_relays(o);
    o->world->coverage.relay_beside_shared += bytes > 0 && l->cost > 0;
    for (uint32_t group = 0; group < SHARED_GROUPS_N; group++) {
        bytes += ledger_firm_bytes(l, group);
    }
    if (bytes != stock->bytes) {
        ledger_wrong(
            l, "S27", "the registry counts %llu shared bytes, but has %llu",
            (unsigned long long)stock->bytes, (unsigned long long)bytes);
    }
}

/* --- deadlines ------------------------------------------------------------ */

/* Returns the revision of the oldest thing that should be gone by the last
 * entry's time; 0: none. */
static uint64_t first_overdue(const struct ledger *l,
                              const struct ledger_group *g)
{
    const bool unused = g->sessions_n == 0 &&
                        g->used_ms + g->keep_ms <= l->time_ms &&
                        !ledger_stays(l, g);
    uint32_t messages_n = 0;
    for (uint32_t i = g->first; g->forgetting == 0 && i < g->n; i++) {
        const struct ledger_item *item = &g->items[i];
        if (item->dropped != 0) {
            continue;
        }
        /* Messages go in order, even after the policy's time was shortened. */
        const bool over =
            item->key == SHARED_MESSAGE
                ? messages_n++ == 0 &&
                      item->written_ms + item->keep_ms * 5 / 4 <= l->time_ms
                : item->replaced == 0 && ledger_over(item, l->time_ms);
        if (over || unused) {
            return item->revision;
        }
    }
    return g->forgetting;
}

/* S25, S29: each Raft leader needs little time for what is due. */
static void check_overdue(struct shared_oracle *o, uint32_t group)
{
    const struct served *served = &o->world->sessions->served;
    const struct ledger_group *g = &o->ledger.groups[group];
    struct shared_overdue *late = &o->overdue[group];
    const uint64_t erasing = o->ledger.erasing[shared_group_space(group)];
    const uint64_t what = erasing != 0 ? erasing : first_overdue(&o->ledger, g);
    const bool forgets = g->forgetting != 0 || erasing != 0;
    if (what != late->what) {
        *late = (struct shared_overdue){what, served->us};
    }
    if (what != 0 && served_decided_us(served) >
                         max_u64(late->served_us, served->term_us) + SLACK_US) {
        sim_world_fail(
            o->world, SIM_NOT_LIVE, forgets ? "S29" : "S25",
            "%s %llu of %s is overdue after %llu ms with a leader",
            forgets ? "the Forget at" : "the expiry of item",
            (unsigned long long)what, shared_group_name(group),
            (unsigned long long)((served->us - late->served_us) / SIM_MS));
    }
}

/* --- entries -------------------------------------------------------------- */

/* Walks the rows as a node's checkpoint does, which frees deleted objects. */
static void make_room(struct shared_oracle *o)
{
    struct row_change row;
    if (registry_wants_checkpoint(o->registry)) {
        do {
            arena_reset(&o->arena);
        } while (registry_rows_next(o->registry, &o->arena, &row));
    }
}

/* Returns the epoch under which the group was led before this entry; 0:
 * none. */
static uint64_t epoch_before(const struct shared_oracle *o, uint32_t group,
                             uint64_t revision)
{
    const struct reign r = scope_seen_then(
        scope_seen_at(o->world->sessions, shared_group_number(group), 0, true),
        revision - 1);
    return r.session == 0 ? 0 : r.epoch;
}

void shared_oracle_apply(struct shared_oracle *o, const struct model_entry *e,
                         const Pb__Command *of_relay)
{
    const Pb__Command *c = of_relay != NULL ? of_relay : e->command;
    if (o->world->relays != NULL) {
        note_neighbours(o, c);
    }
    const uint64_t before_bytes = o->registry->shared.bytes;
    registry_apply(
        o->registry,
        &(struct registry_entry){e->revision, e->term, e->time_ms, c},
        o->applied);
    o->ledger.neighbours.made_space =
        o->ledger.neighbours.crowd && o->registry->shared.bytes <= before_bytes;
}

void shared_oracle_take(struct shared_oracle *o, const struct model_entry *e,
                        bool counts, uint64_t proposed_us)
{
    struct ledger *l = &o->ledger;
    const uint32_t group = ledger_group_of(e->command);
    const bool named = group < SHARED_GROUPS_N;
    const struct ledger_outcome due = ledger_take(
        l, &(struct ledger_entry){
               .entry = e,
               .counts = counts,
               .proposed_us = proposed_us,
               .epoch = named ? epoch_before(o, group, e->revision) : 0,
               .reason = o->applied->reply.reason});
    struct shared_counts stock;
    registry_shared_counts(o->registry, &stock);
    for (uint32_t i = 0; i < SHARED_GROUPS_N; i++) {
        if (i == group || due.of_namespace) {
            l->groups[i].counted = is_counted(o, i);
        }
    }
    (void)facts_first(&o->times, e->revision, e->time_ms);
    o->ready = registry_command_version(o->registry) >= COMMAND_VERSION_SHARED;
    if (due.rule != NULL) {
        check_reply(o, &due);
    }
    if (due.reason == REASON_WRITE_LATE) {
        const Pb__Command *c = e->command;
        (void)facts_first(&o->late, sim_mix(c->lease, c->sequence, 0), 1);
    }
    check_event(o, e, due.event);
    if (named) {
        check_change(o, group, due.event);
    } else if (due.of_namespace) {
        check_erasure(o, e->command->sweep_namespace->namespace_, due.event);
    }
    if (o->world->relays != NULL) {
        compare_beside_relays(o, &stock);
    } else {
        compare_bytes(o, &stock);
    }
    if (l->fault.rule[0] != 0) {
        sim_world_fail(o->world, SIM_UNSAFE, l->fault.rule,
                       "at revision %llu, %s", (unsigned long long)e->revision,
                       l->fault.text);
        l->fault.rule[0] = 0;
    }
    if (e->time_ms >= o->looked_ms + LOOK_EVERY_MS) {
        o->looked_ms = e->time_ms;
        for (uint32_t i = 0; i < SHARED_GROUPS_N; i++) {
            check_overdue(o, i);
        }
    }
    make_room(o);
}

bool shared_oracle_was_late(const struct shared_oracle *o, uint64_t number)
{
    uint64_t unused = 0;
    return o != NULL && facts_get(&o->late, number, &unused);
}
