#include "sim/shared/ledger.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static uint64_t or_else(uint64_t given, uint64_t otherwise)
{
    return given != 0 ? given : otherwise;
}

void ledger_set_policy(struct ledger *l, uint32_t space, const Pb__Policy *p)
{
    const struct ledger_limits limits = {
        .keys = or_else(p->keys_max, 256),
        .value_bytes = or_else(p->value_bytes_max, 64u << 10),
        .group_bytes = or_else(p->shared_bytes_max, 1u << 20),
        .versions = or_else(p->versions_kept, 10),
        .keep_ms = or_else(p->shared_keep_ms, 30ull * 86400000),
        .has_keep = p->shared_keep_ms != 0,
        .messages = or_else(p->messages_kept, 256),
        .message_bytes = or_else(p->message_bytes_kept, 256u << 10),
        .message_ms = or_else(p->message_keep_ms, 120000),
    };
    for (uint32_t i = 0; i < SHARED_GROUPS_N; i++) {
        struct ledger_group *g = &l->groups[i];
        if (shared_group_space(i) == space) {
            g->limits = limits;
            g->keep_ms = max_u64(g->keep_ms, limits.keep_ms);
        }
    }
}

void ledger_init(struct ledger *l, uint64_t cluster_bytes,
                 struct sim_coverage *coverage)
{
    const Pb__Policy defaults = PB__POLICY__INIT;
    *l = (struct ledger){.cluster_bytes_max = cluster_bytes,
                         .cluster_bytes_set = cluster_bytes,
                         .cluster_bytes_room = UINT64_MAX,
                         .coverage = coverage};
    for (uint32_t i = 0; i < SHARED_GROUPS_N; i++) {
        ledger_set_policy(l, shared_group_space(i), &defaults);
    }
}

void ledger_fini(struct ledger *l)
{
    for (uint32_t i = 0; i < SHARED_GROUPS_N; i++) {
        free(l->groups[i].items);
    }
    free(l->dedups.all);
    free(l->applied.all);
}

void ledger_wrong(struct ledger *l, const char *rule, const char *format, ...)
{
    va_list args;
    if (l->fault.rule[0] != 0) {
        return;
    }
    (void)snprintf(l->fault.rule, sizeof l->fault.rule, "%s", rule);
    va_start(args, format);
    (void)vsnprintf(l->fault.text, sizeof l->fault.text, format, args);
    va_end(args);
}

uint64_t ledger_bytes(const struct ledger_item *item)
{
    return LEDGER_ITEM_BYTES + item->value.n +
           strlen(shared_key_name(item->key)) + strlen(item->writer);
}

static uint64_t cost_of_item(const struct ledger_item *item)
{
    return LEDGER_ITEM_COST + (item->ttl_ms != 0 ? LEDGER_TTL_COST : 0) +
           (ledger_bytes(item) - LEDGER_ITEM_BYTES) * 17 / 16;
}

uint64_t ledger_cost(const struct ledger *l, const struct ledger_item *item)
{
    return l->has_shares ? cost_of_item(item) : ledger_bytes(item);
}

uint64_t ledger_group_cost(const struct ledger *l, uint32_t group)
{
    const size_t name_n = strlen(sim_space_name(shared_group_space(group))) +
                          1 + strlen(shared_group_name(group));
    return l->has_shares ? LEDGER_GROUP_COST + name_n * 17 / 16
                         : LEDGER_GROUP_BYTES;
}

uint64_t ledger_cluster_bytes(const struct ledger *l)
{
    uint64_t bytes = l->has_shares ? l->cost : l->bytes;
    for (uint32_t i = 0; i < SHARED_GROUPS_N; i++) {
        bytes += l->groups[i].counted ? ledger_group_cost(l, i) : 0;
    }
    return bytes;
}

uint64_t ledger_firm_bytes(const struct ledger *l, uint32_t group)
{
    const struct ledger_group *g = &l->groups[group];
    uint64_t bytes = g->counted ? ledger_group_cost(l, group) : 0;
    for (uint32_t i = g->first; i < g->n; i++) {
        const struct ledger_item *item = &g->items[i];
        if (item->dropped == 0 && item->replaced == 0 && !item->deleted) {
            bytes += ledger_cost(l, item);
        }
    }
    return bytes;
}

void ledger_add(struct ledger *l, struct ledger_group *g,
                const struct ledger_item *item)
{
    struct ledger_item *before = item->key == SHARED_MESSAGE
                                     ? NULL
                                     : ledger_newest(g, item->key, l->revision);
    if (before != NULL) {
        before->replaced = l->revision;
    }
    if (g->n == g->capacity) {
        g->capacity = g->capacity == 0 ? 256 : g->capacity * 2;
        g->items = realloc(g->items, g->capacity * sizeof *g->items);
        ASSERT(g->items != NULL);
    }
    struct ledger_item *added = &g->items[g->n++];
    *added = *item;
    added->revision = l->revision;
    added->written_ms = l->time_ms;
    l->bytes += ledger_bytes(added);
    l->cost += cost_of_item(added);
}

void ledger_drop(struct ledger *l, struct ledger_group *g,
                 struct ledger_item *item, const char *rule)
{
    ASSERT(item->dropped == 0);
    item->dropped = l->revision;
    item->drop_rule = rule;
    l->bytes -= ledger_bytes(item);
    l->cost -= cost_of_item(item);
    while (g->first < g->n && g->items[g->first].dropped != 0) {
        g->first++;
    }
}

uint32_t ledger_after(const struct ledger_group *g, uint64_t revision)
{
    uint32_t low = 0;
    uint32_t high = g->n;
    while (low < high) {
        const uint32_t middle = (low + high) / 2;
        if (g->items[middle].revision <= revision) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct ledger_item *ledger_find(const struct ledger_group *g, uint64_t revision)
{
    const uint32_t i = ledger_after(g, revision);
    return i > 0 && g->items[i - 1].revision == revision ? &g->items[i - 1]
                                                         : NULL;
}

struct ledger_item *ledger_newest(const struct ledger_group *g, uint32_t key,
                                  uint64_t revision)
{
    uint32_t i = ledger_after(g, revision);
    while (i > 0 && g->items[i - 1].key != key) {
        i--;
    }
    return i > 0 && ledger_kept(&g->items[i - 1], revision) ? &g->items[i - 1]
                                                            : NULL;
}

bool ledger_kept(const struct ledger_item *item, uint64_t revision)
{
    return item->revision <= revision &&
           (item->dropped == 0 || item->dropped > revision);
}

bool ledger_replaced(const struct ledger_item *item, uint64_t revision)
{
    return item->replaced != 0 && item->replaced <= revision;
}

bool ledger_over(const struct ledger_item *item, uint64_t time_ms)
{
    return item->ttl_ms != 0 && item->written_ms + item->ttl_ms <= time_ms;
}

bool ledger_stays(const struct ledger *l, const struct ledger_group *g)
{
    if (g->limits.has_keep || l->first_version < COMMAND_VERSION_KEEP) {
        return false;
    }
    for (uint32_t i = g->first; i < g->n; i++) {
        const struct ledger_item *item = &g->items[i];
        if (item->key != SHARED_MESSAGE && item->dropped == 0 &&
            item->replaced == 0 && !item->deleted) {
            return true;
        }
    }
    return false;
}
