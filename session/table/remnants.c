#include "session/table/remnants.h"

#include "session/check.h"
#include "session/partition/partitions.h"
#include "session/shared/digest.h"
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

static uint64_t namespace_of(const struct registry *r, struct scope_ref ref)
{
    const pool_index ns = group_at(r, ref.group)->namespace_;
    return registry_command_version(r) < COMMAND_VERSION_TENANTS
               ? 0
               : digest_namespace(
                     name_get(&r->names, namespace_at(r, ns)->name));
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

static void widen(const struct registry *r, struct remnant *m,
                  const struct remnant *by)
{
    m->former = both(r, &m->former, &by->former);
    m->low = min_u64(m->low, by->low);
    m->high = max_u64(m->high, by->high);
    m->namespace_ = m->namespace_ == by->namespace_ ? m->namespace_ : 0;
    if (m->low != m->high) {
        /* A session that held both scopes may have stopped in only one. */
        m->former.session = 0;
    }
}

/* Returns the other remnant that is nearest to `to`, in its namespace unless
 * `anywhere`; NULL: none. */
static struct remnant *nearest(struct remnants *ms, const struct remnant *to,
                               bool anywhere)
{
    struct remnant *near = NULL;
    for (struct remnant *m = ms->all; m < ms->all + ms->n; m++) {
        if (m != to && (anywhere || m->namespace_ == to->namespace_) &&
            (near == NULL || distance(m, to->low) < distance(near, to->low))) {
            near = m;
        }
    }
    return near;
}

/* Joins two remnants of one namespace. Returns the free place; NULL: each
 * namespace has only one. */
static struct remnant *join_two(struct registry *r)
{
    struct remnants *ms = &r->remnants;
    for (struct remnant *m = ms->all; m < ms->all + ms->n; m++) {
        struct remnant *near = nearest(ms, m, false);
        if (near != NULL) {
            widen(r, near, m);
            return m;
        }
    }
    return NULL;
}

void remnants_add(struct registry *r, struct scope_ref ref,
                  const struct former *former)
{
    struct remnants *ms = &r->remnants;
    const uint64_t hash = hash_of_scope(r, ref);
    const struct remnant one = {hash, hash, *former, namespace_of(r, ref)};
    ASSERT(former->until_ms != 0);
    drop_past(r);
    struct remnant *near = nearest(ms, &one, false);
    if (ms->n < REMNANTS_MAX && (near == NULL || distance(near, hash) > 0)) {
        ms->all[ms->n++] = one;
        return;
    }
    struct remnant *place = near == NULL ? join_two(r) : NULL;
    if (place != NULL) {
        *place = one;
    } else {
        widen(r, near != NULL ? near : nearest(ms, &one, true), &one);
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
        const uint64_t only = ms->all[i].namespace_;
        if (distance(&ms->all[i], hash) == 0 &&
            (only == 0 || only == namespace_of(r, ref))) {
            found = both(r, &found, &ms->all[i].former);
        }
    }
    return found;
}

uint64_t remnants_last_ms(const struct registry *r)
{
    uint64_t most_ms = 0;
    for (uint32_t i = 0; i < r->remnants.n; i++) {
        const struct former *f = &r->remnants.all[i].former;
        if (f->until_ms > r->time_ms) {
            most_ms = max_u64(most_ms, lasts_ms(r, f));
        }
    }
    return most_ms;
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
