#include <stdio.h>

#include "node/node_state.h"
#include "raft/config.h"
#include "session/capacity/offer.h"
#include "session/shared/read.h"

#define LOOK_MS 250u
/* A refused node dials again within a second. */
#define TWIN_GONE_MS     5000u
#define VERSION_KNOWN_MS 10000u

/* --- a node without data -------------------------------------------------- */

static bool waits_to_join(const struct node *n)
{
    return n->options.join && raft_config_now(n->raft)->voters.n == 0;
}

static bool is_empty(const struct node *n, raft_id node)
{
    for (uint32_t i = 0; i < countof(n->catchups); i++) {
        if (n->catchups[i].node == node) {
            return n->catchups[i].up && n->catchups[i].empty;
        }
    }
    return false;
}

static void advise_joiner(struct node *n, uint64_t until_ms)
{
    const struct node_options *o = &n->options;
    bool all_empty = true;
    for (uint32_t i = 0; i < o->members_n; i++) {
        const raft_id node = o->members[i].id;
        all_empty = all_empty && (node == o->id || is_empty(n, node));
    }
    if (all_empty) {
        node_alarm_until(
            n, PB__ALARM_KIND__ALARM_OTHER, 0, until_ms,
            "no node in `peers` has data, and all wait to be added (join = 1): "
            "if their disks aren't mounted, stop the nodes and mount them. If "
            "all data is lost, run batond restore --together on all nodes, "
            "with a snapshot "
            "or --empty (docs/operate/recovery.md)");
    }
    const struct node_member *self = node_member_find(n, o->id);
    if (!n->advice.join_told && self != NULL) {
        n->advice.join_told = true;
        node_log(
            n, 1,
            "waits_to_join why=\"it has no data, and join = 1\" "
            "action=\"baton member add %u --peer %s --client %s%s%s; if "
            "it was a member, mount its disk, or run baton member replace %u\"",
            o->id, self->peer, self->client,
            self->http[0] != 0 ? " --http " : "", self->http, o->id);
    }
}

const char *node_advice_for_lost(const struct node *n)
{
    struct config_value sound[countof(n->catchups) + RAFT_NODES_MAX * 2];
    const struct raft_config *config = raft_config_now(n->raft);
    const struct raft_nodes *sets[] = {&config->voters, &config->voters_old};
    uint32_t count = 0;
    for (size_t s = 0; s < countof(sets); s++) {
        for (uint32_t i = 0; i < sets[s]->n; i++) {
            bool lost = false;
            for (uint32_t k = 0; k < countof(n->catchups); k++) {
                const struct catchup *c = &n->catchups[k];
                lost = lost || (c->node == sets[s]->ids[i] && c->refused);
            }
            sound[count++] = (struct config_value){sets[s]->ids[i], !lost};
        }
    }
    return count == 0 || config_quorum(config, sound, count) > 0
               ? "mount its disk, or start it empty, and run baton member "
                 "replace"
               : "the voters with data are no majority, so it can't be "
                 "removed: mount the missing disks, or if they are lost, run "
                 "batond recover --force-new-cluster on a node with data "
                 "(docs/operate/recovery.md)";
}

void node_advise_of_twin(struct node *n, raft_id node, struct bytes place)
{
    node_alarm_until(n, PB__ALARM_KIND__ALARM_OTHER, node,
                     n->now_ms + TWIN_GONE_MS,
                     "a second process claims to be node %u, from %.*s: "
                     "refused; stop that process, and give it an id of its own "
                     "and an empty data directory. The member needs nothing",
                     node, (int)place.n, place.data);
}

/* --- the way back --------------------------------------------------------- */

static bool is_beyond_hold(const struct node *n)
{
    return n->options.commands_held != 0 &&
           registry_command_version(n->registry) > n->options.commands_held;
}

/* --- memory --------------------------------------------------------------- */

static bool has_less_capacity(const struct node *n)
{
    const uint32_t percent = n->options.registry_limits.capacity_percent;
    return percent != 0 && percent != 100;
}

bool node_has_capacity(struct node *n)
{
    const char *what =
        has_less_capacity(n) ? registry_outgrown(n->registry) : NULL;
    if (what != NULL) {
        node_die(n,
                 "the cluster has more %s than capacity-percent = %u has room "
                 "for: raise it, and start this node again; no data is lost",
                 what, n->options.registry_limits.capacity_percent);
    }
    return what == NULL;
}

/* A new cluster takes a moment to learn that all its nodes know SetRoom. */
static bool knows_capacity(const struct node *n)
{
    return registry_command_version(n->registry) >= COMMAND_VERSION_TENANTS ||
           (node_commands_offered(n) >= COMMAND_VERSION_TENANTS &&
            n->now_ms < n->started_ms + VERSION_KNOWN_MS);
}

/* Older commands can't lower the limits to this node's capacity. */
static void compare_limits(struct node *n, uint64_t until_ms)
{
    const struct registry_limits capacity =
        registry_pool_sizes(&n->options.registry_limits);
    struct registry_counts counts;
    struct shared_counts shared;
    registry_counts(n->registry, &counts);
    registry_shared_counts(n->registry, &shared);
    /* Older commands have no shared data, and can't set its limit. */
    const bool has_shared = node_commands_offered(n) >= COMMAND_VERSION_SHARED;
    const uint64_t asked[] = {counts.sessions_max, counts.leases_max,
                              counts.namespaces_max,
                              has_shared ? shared.bytes_max : 0};
    const uint64_t fits[] = {capacity.sessions_n / 2, capacity.leases_n / 2,
                             capacity.namespaces_n / 2, capacity.shared_bytes};
    static const char *const names[] = {"sessions_max", "leases_max",
                                        "namespaces_max", "shared_bytes_max"};
    char words[160] = "";
    size_t len = 0;
    for (size_t i = 0; i < countof(names); i++) {
        if (asked[i] > fits[i]) {
            len += (size_t)snprintf(words + len, sizeof words - len, " %s=%llu",
                                    names[i], (unsigned long long)fits[i]);
        }
    }
    if (len > 0) {
        node_alarm_until(n, PB__ALARM_KIND__ALARM_OTHER, 0, until_ms,
                         "the cluster's limits exceed capacity-percent = %u, "
                         "so node %u may have to stop: raise it, or run baton "
                         "limits set%s",
                         capacity.capacity_percent, n->options.id, words);
    }
}

/* --- all together --------------------------------------------------------- */

char *node_advice_note(const struct node *n)
{
    const char *note = "";
    if (waits_to_join(n)) {
        note = "no data: waits for baton member add or replace";
    } else if (n->options.commands_held != 0 && !is_beyond_hold(n)) {
        note = "compatible-with keeps the way back open";
    } else if (node_access_is_closed(n)) {
        note = "closed: waits for a leader with first-admin, and for all nodes";
    } else if (node_prefer_is_overruled(n)) {
        note = "leads by baton transfer, despite leader-priority";
    }
    return (char *)(uintptr_t)note; /* encoding only reads it */
}

void node_advice_tick(struct node *n)
{
    if (n->now_ms < n->advice.look_ms) {
        return;
    }
    n->advice.look_ms = n->now_ms + LOOK_MS;
    /* These alarms end at the first look that doesn't raise them again. */
    const uint64_t until_ms = n->advice.look_ms;
    if (waits_to_join(n)) {
        advise_joiner(n, until_ms);
    }
    if (is_beyond_hold(n)) {
        node_alarm_until(n, PB__ALARM_KIND__ALARM_OTHER, 0, until_ms,
                         "compatible-with has no effect: the cluster already "
                         "uses newer commands, so that release can't return; "
                         "remove the setting");
    }
    /* Before that, the node may not know the cluster's limits. */
    n->advice.caught_up |=
        raft_contacted(n->raft) && n->applied == raft_commit(n->raft);
    if (has_less_capacity(n) && n->advice.caught_up && !knows_capacity(n)) {
        compare_limits(n, until_ms);
    }
    const struct capacity_size memory = {.bytes =
                                             n->options.registry_bytes_max};
    if (!offer_holds_data(n->registry, memory)) {
        node_alarm_until(n, PB__ALARM_KIND__ALARM_OTHER, 0, until_ms,
                         "the cluster has more data than node %u has memory "
                         "for, so the system may end it: give it more memory "
                         "(memory-mb), or delete data",
                         n->options.id);
    }
    node_alarms_expire(n);
}
