#include "node/overview/flapping.h"

#include <stdio.h>
#include <string.h>

#include "domain/order.h"
#include "domain/reasons.h"

/* Locks and tabs change hands all the time, so orderly ends don't count. */
static bool is_failure(Pb__EndReason reason)
{
    static const Pb__EndReason failures[] = {
        END_REASON(FAILED),       END_REASON(CRASHED),
        END_REASON(SILENT),       END_REASON(DISCONNECTED),
        END_REASON(SLOW),         END_REASON(LEASE_EXPIRED),
        END_REASON(RATE_LIMITED), END_REASON(REFUSED),
        END_REASON(DEMOTED)};
    bool found = false;
    for (size_t i = 0; i < countof(failures); i++) {
        found |= failures[i] == reason;
    }
    return found;
}

/* A role also has a group of its own, whose events have a parent. */
static bool is_of_slot(const Pb__Event *e)
{
    return e->contender == NULL && e->parent != 0;
}

static bool is_about_baton(const Pb__Event *e)
{
    return e->contender != NULL ? e->kind == PB__EVENT_KIND__ROLE_CHANGED
                                : e->group_scope && !is_of_slot(e) &&
                                      (e->kind == PB__EVENT_KIND__GRANTED ||
                                       e->kind == PB__EVENT_KIND__VACATED);
}

static bool is_over(const struct flapping_count *c, uint64_t wall_ms)
{
    return c->ends_n >= FLAPPING_ENDS
               ? wall_ms > c->last_ms + FLAPPING_LISTED_MS
               : c->ends_n == 0 || wall_ms > c->first_ms + FLAPPING_WINDOW_MS;
}

/* Returns the baton's own place, or else that of the oldest failure. */
static struct flapping_baton *place_of(struct flapping *f, uint64_t baton)
{
    struct flapping_baton *oldest = f->named;
    for (size_t i = 0; i < countof(f->named); i++) {
        struct flapping_baton *one = &f->named[i];
        if (one->count.baton == baton) {
            return one;
        }
        oldest = one->count.last_ms < oldest->count.last_ms ? one : oldest;
    }
    return oldest;
}

void flapping_put(struct flapping *f, const Pb__Event *e)
{
    const bool is_report =
        e->kind == PB__EVENT_KIND__WORK_FAILED && !is_of_slot(e);
    if (!is_report && (e->end_reason == END_REASON(NONE) ||
                       !is_failure(e->end_reason) || !is_about_baton(e))) {
        return;
    }
    const char *role = e->contender != NULL ? e->contender->pool : "";
    const uint64_t baton = order_name(
        order_name(order_name(is_report, e->namespace_), e->group), role);
    struct flapping_count *c = &f->counts[baton % countof(f->counts)];
    if (is_over(c, e->wall_ms)) {
        *c = (struct flapping_count){.baton = baton, .first_ms = e->wall_ms};
    } else if (c->baton != baton) {
        /* Of the batons that share a place, the one that fails most stays. */
        c->ends_n--;
        return;
    }
    c->last_ms = e->wall_ms;
    if (++c->ends_n >= FLAPPING_ENDS) {
        struct flapping_baton *b = place_of(f, baton);
        *b = (struct flapping_baton){.count = *c, .end_reason = e->end_reason};
        (void)snprintf(b->namespace_name, sizeof b->namespace_name, "%s",
                       e->namespace_);
        (void)snprintf(b->group, sizeof b->group, "%s", e->group);
        (void)snprintf(b->role, sizeof b->role, "%s", role);
    }
}

void flapping_forget_names(struct flapping *f)
{
    memset(f->named, 0, sizeof f->named);
}

void flapping_list(struct flapping *f, uint64_t wall_ms, struct arena *a,
                   Pb__Checkup *out)
{
    Pb__FlappingRole *all = arena_alloc(a, FLAPPING_NAMED_MAX * sizeof *all);
    out->flapping = arena_alloc(a, FLAPPING_NAMED_MAX * sizeof(void *));
    ASSERT(all != NULL && out->flapping != NULL);
    for (size_t i = 0; i < countof(f->named); i++) {
        struct flapping_baton *b = &f->named[i];
        if (is_over(&b->count, wall_ms)) {
            continue;
        }
        pb__flapping_role__init(&all[i]);
        all[i].namespace_ = b->namespace_name;
        all[i].group = b->group;
        all[i].role = b->role;
        all[i].ends = b->count.ends_n;
        all[i].span_ms =
            b->count.last_ms - min_u64(b->count.first_ms, b->count.last_ms);
        all[i].end_reason = b->end_reason;
        out->flapping[out->n_flapping++] = &all[i];
    }
}
