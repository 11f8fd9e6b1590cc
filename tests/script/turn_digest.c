#include "tests/script/turn_digest.h"

#include <xxhash.h>

static uint64_t hash_of_text(struct bytes text, uint64_t seed)
{
    return XXH3_64bits_withSeed(text.data, text.n, seed);
}

static uint64_t hash_of_scope(const struct scope_view *v)
{
    const uint64_t numbers[] = {
        v->group_scope, v->epoch,      v->session,          v->lease,
        v->backup,      v->granted_ms, v->previous_session, v->previous_epoch,
        v->reason,      v->offer,      v->offer_to,         v->accepted,
        v->deadline_ms};
    uint64_t h = XXH3_64bits(numbers, sizeof numbers);
    h = hash_of_text(v->namespace_name, h);
    h = hash_of_text(v->group, h);
    return hash_of_text(v->device, h);
}

static uint64_t hash_of_session(const struct session_view *v)
{
    const uint64_t numbers[] = {
        v->id,           v->lease,        v->attachment,  v->role,
        v->group_leader, v->group_backup, v->observer,    v->detached,
        v->opened_ms,    v->device_epoch, v->group_epoch, (uint64_t)v->score};
    uint64_t h = XXH3_64bits(numbers, sizeof numbers);
    h = hash_of_text(v->namespace_name, h);
    h = hash_of_text(v->group, h);
    h = hash_of_text(v->device, h);
    return hash_of_text(v->tab, h);
}

uint64_t turn_digest(const struct registry *r)
{
    /* A sum doesn't depend on the order of slots. */
    uint64_t sum = registry_time_ms(r);
    for (uint32_t s = 1; s <= registry_session_index_max(r); s++) {
        struct session_view v;
        sum += registry_session_at(r, s, &v) ? hash_of_session(&v) : 0;
    }
    for (uint32_t s = 1; s <= registry_lease_index_max(r); s++) {
        struct lease_view v;
        if (registry_lease_at(r, s, &v)) {
            const uint64_t numbers[] = {v.id,         v.ttl_ms, v.renewals,
                                        v.touched_ms, v.ended,  v.sessions_n};
            sum += hash_of_text(v.label, XXH3_64bits(numbers, sizeof numbers));
        }
    }
    for (uint32_t g = 1; g <= registry_group_index_max(r); g++) {
        struct scope_view v;
        uint32_t cursor = 0;
        if (!registry_group_scope(r, g, &v)) {
            continue;
        }
        sum += hash_of_scope(&v);
        while (registry_group_device(r, g, &cursor, &v)) {
            sum += hash_of_scope(&v);
        }
    }
    return sum;
}
