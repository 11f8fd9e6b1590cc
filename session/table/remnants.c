#include "session/table/remnants.h"

#include "session/check.h"
#include "session/partition/partitions.h"
#include "session/table/hash.h"
#include "session/table/state.h"

/* Unlike the tables' hashes, this one is the same on each node. */
static uint64_t hash_of(const struct bytes names[3])
{
    return (uint64_t)(hash_name(0, names[0], 0) & 0xffffu) << 48 |
           (uint64_t)hash_name(0, names[1], 0) << 16 |
           (names[2].n == 0 ? 0 : hash_name(0, names[2], 0) & 0xffffu);
}

static uint64_t hash_of_scope(const struct registry *r, struct scope_ref ref)
{
    const struct group *g = group_at(r, ref.group);
    struct bytes names[3] = {
        name_get(&r->names, namespace_at(r, g->namespace_)->name),
        name_get(&r->names, g->name)};
    if (scope_is_partition(r, ref)) {
        names[2] = check_bytes(WORKERS_DEVICE); /* they share one remnant */
    } else if (ref.device != 0) {
        names[2] = name_get(&r->names, device_at(r, ref.device)->name);
    }
    return hash_of(names);
}

static uint64_t distance(const struct remnant *m, uint64_t hash)
{
    return hash < m->low ? m->low - hash : hash - min_u64(hash, m->high);
}

/* The longest time that its right lasts, counted from a later entry. */
static uint64_t lasts_ms(const struct registry *r, const struct former *f)
{
    return f->ttl_ms != 0 ? f->ttl_ms
                          : f->until_ms - min_u64(f->until_ms, r->time_ms);
}

void remnants_cover(const struct registry *r, struct former *all,
                    const struct former *one)
{
    *all =
        (struct former){.until_ms = max_u64(all->until_ms, one->until_ms),
                        .ttl_ms = max_u64(lasts_ms(r, all), lasts_ms(r, one))};
}

/* Returns a wait that covers both. For two holders, only time can end it. */
static struct former both(const struct registry *r, const struct former *x,
                          const struct former *y)
{
    if (x->until_ms == 0 || (x->session != 0 && former_is(x, y))) {
        return x->until_ms != 0 && x->until_ms < y->until_ms ? *x : *y;
    }
    struct former all = *x;
    remnants_cover(r, &all, y);
    return all;
}

static void drop_past(struct registry *r)
{
    struct remnants *ms = &r->remnants;
    uint32_t n = 0;
    for (uint32_t i = 0; i < ms->n; i++) {
        if (ms->all[i].former.until_ms > r->time_ms) {
            ms->all[n++] = ms->all[i];
        }
    }
    ms->n = n;
}

void remnants_add(struct registry *r, struct scope_ref ref,
                  const struct former *former)
{
    struct remnants *ms = &r->remnants;
    const uint64_t hash = hash_of_scope(r, ref);
    ASSERT(former->until_ms != 0);
    drop_past(r);
    struct remnant *near = &ms->all[0];
    for (uint32_t i = 1; i < ms->n; i++) {
        if (distance(&ms->all[i], hash) < distance(near, hash)) {
            near = &ms->all[i];
        }
    }
    if (ms->n == 0 || (ms->n < REMNANTS_MAX && distance(near, hash) > 0)) {
        ms->all[ms->n++] = (struct remnant){hash, hash, *former};
        return;
    }
    near->former = both(r, &near->former, former);
    near->low = min_u64(near->low, hash);
    near->high = max_u64(near->high, hash);
    if (near->low != near->high) {
        /* A session that held both scopes may have stopped in only one. */
        near->former.session = 0;
    }
}

struct former remnants_find(struct registry *r, struct scope_ref ref)
{
    const struct remnants *ms = &r->remnants;
    struct former found = {.until_ms = 0};
    if (ms->n == 0) {
        return found;
    }
    drop_past(r);
    const uint64_t hash = hash_of_scope(r, ref);
    for (uint32_t i = 0; i < ms->n; i++) {
        if (distance(&ms->all[i], hash) == 0) {
            found = both(r, &found, &ms->all[i].former);
        }
    }
    return found;
}

static void drop(struct registry *r, uint64_t hash, const struct former *over)
{
    struct remnants *ms = &r->remnants;
    for (uint32_t i = 0; over->session != 0 && i < ms->n; i++) {
        if (ms->all[i].low == hash && former_is(&ms->all[i].former, over)) {
            ms->all[i].former.until_ms = 0;
        }
    }
    drop_past(r);
}

void remnants_drop(struct registry *r, struct scope_ref ref,
                   const struct former *over)
{
    if (r->remnants.n > 0) {
        drop(r, hash_of_scope(r, ref), over);
    }
}

void remnants_drop_named(struct registry *r, const Pb__Path *scope,
                         const struct former *over)
{
    const struct bytes names[3] = {check_bytes(scope->namespace_),
                                   check_bytes(scope->group),
                                   check_bytes(scope->device)};
    drop(r, hash_of(names), over);
}
