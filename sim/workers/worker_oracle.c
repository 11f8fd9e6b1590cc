#include "sim/workers/worker_oracle.h"

#include <stdio.h>
#include <stdlib.h>

#include "sim/recovery/disaster.h"
#include "sim/relay/server.h"
#include "sim/rules/oracle.h"

/* A fault can shorten the rights from a relay for as long as its lease lasts.
 */
#define RELAY_LEASE_US (20ull * SIM_S)

/* The newest epoch under which a scope was worked on. */
struct work_seen {
    uint64_t epoch;
    uint64_t session;
    uint64_t epoch_before;
    const struct worker_holder *holder;
};

struct worker_oracle {
    struct sim_world *world;
    struct work_seen scopes[WORKER_SCOPES];
};

struct worker_oracle *worker_oracle_new(struct sim_world *w)
{
    struct worker_oracle *o = calloc(1, sizeof *o);
    ASSERT(o != NULL);
    o->world = w;
    return o;
}

void worker_oracle_free(struct worker_oracle *o)
{
    free(o);
}

static uint32_t holders_n(const struct sim_world *w)
{
    return w->options.workers_n + server_libraries_n(w);
}

static const struct worker_holder *holder_at(const struct sim_world *w,
                                             uint32_t i)
{
    const uint32_t n = w->options.workers_n;
    return i < n ? &worker_at(w, i)->holder : &server_library(w, i - n)->holder;
}

/* Returns for how many ms of its clock the holder still works on the scope. */
static uint64_t works_ms(const struct worker_holder *h, uint32_t scope)
{
    const struct sim_process *p = h->process;
    const uint64_t until_ms = h->tasks[scope].until_ms;
    if (until_ms == 0 || !p->client->up) {
        return 0;
    }
    return until_ms -
           min_u64(until_ms, sim_clock_ms(&p->client->clock, p->world->now_us));
}

bool worker_scope_saves(const struct sim_world *w, uint32_t scope)
{
    return w->options.jobs && scope != WORKER_LOCK &&
           (w->options.seed + scope) % 2 == 0;
}

struct worker_scope_text worker_scope_name(uint32_t scope)
{
    struct worker_scope_text name = {"the baton"};
    if (scope < WORKER_SLOT(0)) {
        (void)snprintf(name.text, sizeof name.text, "partition %u", scope);
    } else if (scope < WORKER_BATON) {
        (void)snprintf(name.text, sizeof name.text, "slot %u",
                       scope - WORKER_SLOT(0));
    } else if (scope == WORKER_LOCK) {
        name = (struct worker_scope_text){"the lock"};
    }
    return name;
}

/* --- safety --------------------------------------------------------------- */

static void check_overlap(struct sim_world *w, const struct worker_holder *h,
                          uint32_t scope)
{
    for (uint32_t i = 0; i < holders_n(w); i++) {
        const struct worker_holder *other = holder_at(w, i);
        if (other != h && works_ms(other, scope) > 0 &&
            !disaster_separates(w, h->tasks[scope].epoch,
                                other->tasks[scope].epoch)) {
            sim_world_fail(w, SIM_UNSAFE, "W1",
                           "%s may work on %s under epoch %llu, while %s may "
                           "for another %llu ms under epoch %llu",
                           h->name, worker_scope_name(scope).text,
                           (unsigned long long)h->tasks[scope].epoch,
                           other->name,
                           (unsigned long long)works_ms(other, scope),
                           (unsigned long long)other->tasks[scope].epoch);
        }
    }
}

void worker_oracle_works(struct worker_oracle *o, const struct worker_holder *h,
                         uint32_t scope)
{
    struct sim_world *w = o->world;
    const struct worker_task *t = &h->tasks[scope];
    struct work_seen *seen = &o->scopes[scope];
    if (works_ms(h, scope) == 0) {
        return;
    }
    check_overlap(w, h, scope);
    if (t->epoch > seen->epoch) {
        const bool again = seen->epoch != 0 && scope < WORKER_SLOT(0);
        const bool moved = seen->holder != h;
        w->coverage.partition_moves += again && moved;
        w->coverage.partitions_inherited +=
            again && !moved && seen->session != t->session;
        *seen = (struct work_seen){t->epoch, t->session, seen->epoch, h};
    } else if ((t->epoch < seen->epoch || t->session != seen->session) &&
               !disaster_separates(w, t->epoch, seen->epoch)) {
        sim_world_fail(w, SIM_UNSAFE, "W2",
                       "%s may work on %s under epoch %llu, after "
                       "%s did under epoch %llu",
                       h->name, worker_scope_name(scope).text,
                       (unsigned long long)t->epoch, seen->holder->name,
                       (unsigned long long)seen->epoch);
    }
}

void worker_oracle_state(struct worker_oracle *o, uint64_t taker,
                         uint64_t state)
{
    const uint32_t scope = worker_state_term(taker).scope;
    const uint32_t given_scope = worker_state_term(state).scope;
    const uint64_t epoch = worker_state_term(taker).epoch;
    const uint64_t given_epoch = worker_state_term(state).epoch;
    const struct work_seen *seen = &o->scopes[scope];
    /* The taker may not have begun yet. A late answer tells nothing. */
    const uint64_t due = seen->epoch < epoch ? seen->epoch : seen->epoch_before;
    /* Saved progress outlasts the work of a holder that crashed (W9). */
    const bool outdated =
        given_epoch < due && !worker_scope_saves(o->world, scope);
    if (seen->epoch <= epoch && (given_scope != scope || outdated ||
                                 given_epoch == 0 || given_epoch >= epoch)) {
        sim_world_fail(o->world, SIM_UNSAFE, "W3",
                       "epoch %llu of %s gets the state of epoch %llu of "
                       "%s, but the last work was under epoch %llu",
                       (unsigned long long)epoch, worker_scope_name(scope).text,
                       (unsigned long long)given_epoch,
                       worker_scope_name(given_scope).text,
                       (unsigned long long)due);
    }
    o->world->coverage.partition_states += scope < WORKER_SLOT(0);
}

/* --- progress ------------------------------------------------------------- */

bool worker_oracle_calm_since(const struct sim_world *w, uint64_t since_us)
{
    return w->whole_us != UINT64_MAX &&
           since_us > oracle_well_us(w) + RELAY_LEASE_US;
}

void worker_oracle_expired(struct worker_oracle *o,
                           const struct worker_holder *h, uint32_t scope)
{
    struct sim_world *w = o->world;
    w->coverage.library_expiries++;
    if (worker_oracle_calm_since(w, w->now_us)) {
        sim_world_fail(w, SIM_NOT_LIVE, "W6",
                       "no fault is active, but the right of %s to %s under "
                       "epoch %llu has run out",
                       h->name, worker_scope_name(scope).text,
                       (unsigned long long)h->tasks[scope].epoch);
    }
}

/* A right from before a recovery is no progress. */
static bool works_now(const struct worker_holder *h, uint32_t scope)
{
    return works_ms(h, scope) > 0 &&
           h->tasks[scope].epoch >
               disaster_floor(h->process->world, UINT64_MAX);
}

static bool shares_are_fair(struct sim_world *w, bool last)
{
    const int64_t n = w->options.partitions_n;
    int64_t weights = 0;
    int64_t all_n = 0;
    for (uint32_t i = 0; i < holders_n(w); i++) {
        weights += holder_at(w, i)->weight;
    }
    for (uint32_t i = 0; i < holders_n(w); i++) {
        const struct worker_holder *h = holder_at(w, i);
        int64_t has_n = 0;
        for (uint32_t partition = 0; partition < n; partition++) {
            has_n += works_now(h, partition);
        }
        all_n += has_n;
        if (llabs(has_n * weights - n * h->weight) < weights &&
            (i + 1 < holders_n(w) || all_n == n)) {
            continue;
        }
        if (last) {
            sim_world_fail(w, SIM_NOT_LIVE, "W4",
                           "%s has %u of %u weights, and works on %u of %u "
                           "partitions; %s to %s on %u",
                           h->name, h->weight, (unsigned)weights,
                           (unsigned)has_n, (unsigned)n, holder_at(w, 0)->name,
                           h->name, (unsigned)all_n);
        }
        return false;
    }
    return true;
}

/* Work that is ending doesn't count. */
static bool is_led(const struct sim_world *w, uint32_t scope)
{
    bool led = false;
    for (uint32_t i = 0; i < holders_n(w); i++) {
        const struct worker_holder *h = holder_at(w, i);
        led = led || (works_now(h, scope) && h->tasks[scope].ends_ms == 0);
    }
    return led;
}

static bool roles_are_led(struct sim_world *w, bool last)
{
    const uint32_t n = server_libraries_n(w);
    const bool baton = is_led(w, WORKER_BATON);
    uint32_t slots_n = 0;
    for (uint32_t slot = 0; slot < WORKER_SLOTS; slot++) {
        slots_n += is_led(w, WORKER_SLOT(slot));
    }
    const bool led = n == 0 || (baton && slots_n == min_u64(n, WORKER_SLOTS));
    if (!led && last) {
        sim_world_fail(w, SIM_NOT_LIVE, "W5",
                       "of %u contenders, %s has the baton, and %u have one of "
                       "the %u slots",
                       n, baton ? "one" : "none", slots_n, WORKER_SLOTS);
    }
    return led;
}

bool worker_oracle_converged(struct worker_oracle *o, bool last)
{
    struct sim_world *w = o->world;
    const bool converged = shares_are_fair(w, last) && roles_are_led(w, last);
    w->coverage.workers_converged += converged && holders_n(w) > 0;
    return converged;
}
