#include "session/usage.h"

#include <string.h>

#include "domain/share.h"
#include "proto/codec.h"
#include "session/capacity/capacity.h"
#include "session/namespaces.h"
#include "session/shared/group_data.h"
#include "session/shared/usage.h"
#include "session/table/find.h"
#include "session/table/spelling.h"

/* Each may miss the processor's cache. So many take about a millisecond. */
#define PAGE_LOOKS_N       16384u
#define GROUP_DATA_LOOKS_N 4u /* group data costs as much as so many groups */
/* The cursor is among the groups. Later it has the `born` of group data, which
 * is higher: the first entry has no command. */
#define AT_GROUPS 1u

struct quota registry_quota(const struct registry *r, struct bytes name)
{
    const pool_index s = find_namespace(r, name);
    return s != 0 ? namespace_at(r, s)->quota : (struct quota){{0}};
}

static uint64_t sessions_of(const struct registry *r, pool_index s)
{
    return s == 0 ? 0
                  : (uint64_t)namespace_at(r, s)->sessions_n +
                        namespace_at(r, s)->partitions_n;
}

static struct share_use sessions_use(const struct registry *r, pool_index s)
{
    return (struct share_use){sessions_of(r, s),
                              r->sessions_live + r->partitions_n,
                              capacity_max(r, CAPACITY_SESSIONS)};
}

uint64_t usage_sessions_max(const struct registry *r, pool_index s)
{
    const uint64_t quota =
        s == 0 ? 0 : namespace_at(r, s)->quota.of[QUOTA_SESSIONS];
    return quota != 0 ? quota : share_max(sessions_use(r, s));
}

/* A quota reserves nothing, so the cluster may be full first. Never 0, which
 * would mean that there is no limit. */
static uint64_t reachable(uint64_t max, struct share_use use)
{
    const uint64_t left = use.limit - min_u64(use.limit, use.all - use.own);
    return max_u64(min_u64(max, left), 1);
}

struct usage registry_usage(const struct registry *r, struct bytes name)
{
    const pool_index s = find_namespace(r, name);
    const struct shared_use data = registry_shared_use(r, name);
    struct usage u = {.name = name};
    if (s != 0) {
        u.quota = namespace_at(r, s)->quota;
    }
    u.limit = u.quota;
    u.used.of[QUOTA_SESSIONS] = sessions_of(r, s);
    u.used.of[QUOTA_SHARED_BYTES] = data.bytes;
    u.limit.of[QUOTA_SESSIONS] =
        reachable(usage_sessions_max(r, s), sessions_use(r, s));
    u.limit.of[QUOTA_SHARED_BYTES] = reachable(
        data.bytes_max, (struct share_use){data.bytes, r->shared.kept_bytes,
                                           shared_bytes_limit(r)});
    return u;
}

/* Namespaces and tallies of shared data take turns, so that an index keeps its
 * meaning when either pool grows. */
uint32_t registry_usage_index_max(const struct registry *r)
{
    return 2 * (uint32_t)max_u64(registry_namespace_index_max(r),
                                 registry_shared_index_max(r));
}

bool registry_usage_name(const struct registry *r, uint32_t at,
                         char out[NAME_BYTES_MAX + 1])
{
    const uint32_t s = (at + 1) / 2;
    struct namespace_summary ns;
    struct shared_namespace data;
    if (at % 2 == 1 && s <= registry_namespace_index_max(r) &&
        registry_namespace_at(r, s, &ns)) {
        spelling_copy(ns.name, out);
        return true;
    }
    if (at % 2 == 0 && s <= registry_shared_index_max(r) &&
        registry_shared_at(r, s, &data) &&
        find_namespace(r, codec_text(data.name)) == 0) {
        spelling_copy(codec_text(data.name), out);
        return true;
    }
    return false;
}

/* --- the largest groups --------------------------------------------------- */

static bool is_large(const struct largest *l, uint64_t amount)
{
    return amount > (l->n < LARGEST_N ? 0 : l->groups[LARGEST_N - 1].amount);
}

static void add_large(struct largest *l, struct bytes name, uint64_t amount)
{
    ASSERT(is_large(l, amount));
    uint32_t at = l->n < LARGEST_N ? l->n++ : LARGEST_N - 1;
    for (; at > 0 && l->groups[at - 1].amount < amount; at--) {
        l->groups[at] = l->groups[at - 1];
    }
    l->groups[at].amount = amount;
    spelling_copy(name, l->groups[at].name);
}

/* Goes by pool indexes, since a group of the namespace's list may leave it
 * between two pages. Returns the last index that it looked at; 0: none is left.
 */
static pool_index look_at_groups(const struct registry *r,
                                 pool_index namespace_, pool_index after,
                                 struct largest_page *out)
{
    const pool_index high = r->pools[OBJECT_GROUP].high;
    if (namespace_ == 0 || namespace_at(r, namespace_)->groups_n == 0) {
        return 0;
    }
    for (; after < high && out->looked_n < PAGE_LOOKS_N; out->looked_n++) {
        const struct group *g = group_at(r, ++after);
        if (g->namespace_ != namespace_ ||
            (g->object.flags & FLAG_DELETED) != 0) {
            continue;
        }
        uint64_t sessions_n = 0;
        for (pool_index d = g->devices; d != 0; d = device_at(r, d)->next) {
            sessions_n += device_at(r, d)->sessions_n;
        }
        out->looked_n += g->devices_n;
        if (is_large(&out->by_sessions, sessions_n)) {
            add_large(&out->by_sessions, name_get(&r->names, g->name),
                      sessions_n);
        }
    }
    return after < high ? after : 0;
}

static void look_at_group_data(const struct registry *r, struct bytes name,
                               struct shared_cursor cursor,
                               struct largest_page *out)
{
    struct shared_group group;
    while (registry_shared_next(r, name, &cursor, &group)) {
        if (is_large(&out->by_shared_bytes, group.bytes)) {
            add_large(&out->by_shared_bytes, codec_text(group.name),
                      group.bytes);
        }
        out->looked_n += GROUP_DATA_LOOKS_N;
        if (out->looked_n >= PAGE_LOOKS_N) {
            out->next = (struct largest_cursor){cursor.born, cursor.hint};
            return;
        }
    }
}

void registry_largest(const struct registry *r, struct bytes name,
                      struct largest_cursor from, struct largest_page *out)
{
    memset(out, 0, sizeof *out);
    if (from.at > AT_GROUPS) {
        look_at_group_data(r, name, (struct shared_cursor){from.at, from.place},
                           out);
        return;
    }
    const pool_index last =
        look_at_groups(r, find_namespace(r, name), from.place, out);
    if (last != 0) {
        out->next = (struct largest_cursor){AT_GROUPS, last};
    } else {
        look_at_group_data(r, name, (struct shared_cursor){.born = 0}, out);
    }
}
