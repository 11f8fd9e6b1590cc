#include "sim/workers/lock_oracle.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Abandoned sessions stay for a TTL and a grace, beside the living ones. */
#define WAITERS_MAX 256u

struct lock_waiter {
    uint64_t session;
    uint64_t lease;
    char device[24];
    bool
        is_away; /* its relay's lease has ended, and it hasn't attached since */
    bool leads_device;
    bool is_overtaken; /* its device chose the present leader while it was away
                        */
};

struct lock_oracle {
    struct sim_world *world;
    struct lock_waiter waiters[WAITERS_MAX]; /* the oldest first */
    uint32_t waiters_n;
    uint64_t held_until_us; /* UINT64_MAX: it has a holder */
};

struct lock_oracle *lock_oracle_new(struct sim_world *w)
{
    struct lock_oracle *o = calloc(1, sizeof *o);
    ASSERT(o != NULL);
    o->world = w;
    return o;
}

void lock_oracle_free(struct lock_oracle *o)
{
    free(o);
}

static bool is_about_lock(const Pb__Event *e, Pb__EventKind kind)
{
    return e->kind == kind && strcmp(e->group, WORKER_LOCK_GROUP) == 0;
}

/* A session without a relay can't lead. If it is its device's leader, it holds
 * up the other sessions of that device. */
static bool is_held_up(const struct lock_oracle *o,
                       const struct lock_waiter *waiter)
{
    bool held_up = waiter->is_away;
    for (uint32_t i = 0; i < o->waiters_n; i++) {
        const struct lock_waiter *other = &o->waiters[i];
        held_up |= other->is_away && other->leads_device &&
                   strcmp(other->device, waiter->device) == 0;
    }
    return held_up;
}

static void note_device_leader(struct lock_oracle *o, const Pb__Event *e)
{
    for (uint32_t i = 0; i < o->waiters_n; i++) {
        struct lock_waiter *waiter = &o->waiters[i];
        if (strcmp(waiter->device, e->device) == 0) {
            waiter->leads_device = waiter->session == e->session;
            waiter->is_overtaken =
                waiter->is_away && waiter->session < e->session;
        }
    }
}

static void add_waiter(struct lock_oracle *o, const Pb__Event *e)
{
    ASSERT(o->waiters_n < WAITERS_MAX);
    struct lock_waiter *waiter = &o->waiters[o->waiters_n++];
    *waiter = (struct lock_waiter){.session = e->session, .lease = e->lease};
    (void)snprintf(waiter->device, sizeof waiter->device, "%s", e->device);
    if (strncmp(e->tab, LOCK_TRY_PREFIX, strlen(LOCK_TRY_PREFIX)) != 0) {
        return;
    }
    o->world->coverage.lock_tries_won++;
    if (o->held_until_us == UINT64_MAX) {
        sim_world_fail(o->world, SIM_UNSAFE, "W13",
                       "a try opens session %llu, while the lock has a holder",
                       (unsigned long long)e->session);
    }
}

static void update_waiters(struct lock_oracle *o, const Pb__Event *e)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < o->waiters_n; i++) {
        struct lock_waiter waiter = o->waiters[i];
        const bool its = waiter.session == e->session;
        if (its && e->kind == PB__EVENT_KIND__SESSION_ATTACHED) {
            waiter.lease = e->lease;
            waiter.is_away = false;
        }
        waiter.is_away |=
            e->kind == PB__EVENT_KIND__LEASE_ENDED && e->lease == waiter.lease;
        if (!its || e->kind != PB__EVENT_KIND__SESSION_CLOSED) {
            o->waiters[n++] = waiter;
        }
    }
    o->waiters_n = n;
}

/* W12. Sessions' ids rise with their openings. */
static void check_order(struct lock_oracle *o, const Pb__Event *grant)
{
    o->world->coverage.lock_turns_contended += o->waiters_n > 1;
    for (uint32_t i = 0; i < o->waiters_n; i++) {
        const struct lock_waiter *waiter = &o->waiters[i];
        if (waiter->session >= grant->session) {
            break;
        }
        if (is_held_up(o, waiter)) {
            o->world->coverage.excused_waiter_away++;
        } else if (waiter->is_overtaken) {
            o->world->coverage.excused_waiter_overtaken++;
        } else {
            sim_world_fail(o->world, SIM_UNSAFE, "W12",
                           "session %llu of %s gets the lock under epoch %llu, "
                           "but session %llu of %s has waited longer",
                           (unsigned long long)grant->session, grant->device,
                           (unsigned long long)grant->epoch,
                           (unsigned long long)waiter->session, waiter->device);
        }
    }
}

/* A grant may precede the end of the former holder's session in its entry. */
void lock_oracle_committed(struct lock_oracle *o, const Pb__EventBatch *batch)
{
    for (size_t i = 0; i < batch->n_events; i++) {
        update_waiters(o, batch->events[i]);
    }
    for (size_t i = 0; i < batch->n_events; i++) {
        const Pb__Event *e = batch->events[i];
        if (is_about_lock(e, PB__EVENT_KIND__SESSION_OPENED)) {
            add_waiter(o, e);
        } else if (e->group_scope &&
                   is_about_lock(e, PB__EVENT_KIND__GRANTED)) {
            o->held_until_us = UINT64_MAX;
            check_order(o, e);
        } else if (e->group_scope &&
                   is_about_lock(e, PB__EVENT_KIND__VACATED)) {
            o->held_until_us = o->world->now_us;
        } else if (is_about_lock(e, PB__EVENT_KIND__GRANTED) ||
                   is_about_lock(e, PB__EVENT_KIND__VACATED)) {
            note_device_leader(o, e);
        }
    }
}

void lock_oracle_refused(struct lock_oracle *o, uint64_t since_us)
{
    o->world->coverage.lock_tries_refused++;
    if (o->held_until_us < since_us) {
        sim_world_fail(o->world, SIM_UNSAFE, "W13",
                       "a try finds the lock held, but it was free throughout");
    }
}
