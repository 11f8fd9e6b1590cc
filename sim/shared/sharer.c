#include "sim/shared/sharer.h"

#include <stdio.h>
#include <stdlib.h>

#include "client/calls/calls.h"
#include "client/events.h"
#include "sim/rules/oracle.h"
#include "sim/shared/shared_oracle.h"
#include "sim/world/program.h"

/* The tags of program.c count from 1, or are just below 2^64. */
#define FIRST_TAG (1ull << 62)
/* The group without sessions is used for this long, then left alone for twice
 * as long, so that its data can expire. */
#define LONELY_US (6 * SIM_S)

struct sharer *sharer_new(const struct sim_options *o, uint32_t client)
{
    if (o->shared_rate == 0) {
        return NULL;
    }
    struct sharer *s = calloc(1, sizeof *s);
    ASSERT(s != NULL);
    s->random = sim_random_of(o->seed, SIM_FOR_SHARED, client);
    s->tags = FIRST_TAG;
    return s;
}

uint32_t sharer_home(const struct sim_client *c)
{
    return c->number % SHARED_GROUPS_N;
}

struct baton_scope sharer_scope(uint32_t group)
{
    return (struct baton_scope){sim_space_name(shared_group_space(group)),
                                shared_group_name(group), ""};
}

struct sharer_call *sharer_call(struct sim_client *c, enum sharer_kind kind,
                                uint32_t group)
{
    struct sharer *s = c->sharer;
    for (uint32_t i = 0; !c->leaves && i < SHARER_CALLS_MAX; i++) {
        if (s->calls[i].tag == 0) {
            s->calls[i] =
                (struct sharer_call){.tag = ++s->tags,
                                     .kind = kind,
                                     .group = group,
                                     .floor = oracle_committed(c->world),
                                     .ready = c->world->shared->ready};
            return &s->calls[i];
        }
    }
    return NULL;
}

void sharer_gone(struct sim_client *c)
{
    struct sharer *s = c->sharer;
    if (s == NULL) {
        return;
    }
    for (uint32_t i = 0; i < SHARER_CALLS_MAX; i++) {
        const struct sharer_call *call = &s->calls[i];
        if (call->tag != 0 && call->kind == SHARER_WRITE &&
            call->write.write_id != 0) {
            sharer_queue(s, &call->write);
        }
        s->calls[i].tag = 0;
    }
    for (uint32_t group = 0; group < SHARED_GROUPS_N; group++) {
        s->readers[group].asking = false;
        s->readers[group].cursor = 0;
    }
}

/* --- an operator's calls -------------------------------------------------- */

void sharer_policy(struct sim_client *c, char out[SHARER_POLICY_BYTES])
{
    static const struct {
        const char *name;
        uint32_t least;
        uint32_t most;
    } fields[] = {
        {"keys_max", 2, SHARED_KEYS_N},     {"value_bytes_max", 64, 1024},
        {"shared_bytes_max", 1024, 8192},   {"versions_kept", 1, 6},
        {"shared_keep_ms", 1000, 10000},    {"messages_kept", 1, 32},
        {"message_bytes_kept", 1024, 8192}, {"message_keep_ms", 1000, 10000}};
    size_t at = 0;
    out[0] = 0;
    if (c->sharer == NULL || !c->world->options.shared_tight ||
        !c->world->shared->ready) {
        return;
    }
    for (size_t i = 0; i < countof(fields); i++) {
        struct sim_random *r = &c->sharer->random;
        if (sim_chance(r, 700)) {
            const uint64_t v =
                sim_magnitude(r, fields[i].least, fields[i].most);
            at += (size_t)snprintf(out + at, SHARER_POLICY_BYTES - at,
                                   "\"%s\": %u, ", fields[i].name, (unsigned)v);
            ASSERT(at < SHARER_POLICY_BYTES);
        }
    }
}

/* Sets new small limits, for the namespace and for the cluster. */
static void limit(struct sim_client *c)
{
    Pb__SetLimits limits = PB__SET_LIMITS__INIT;
    const struct sharer_call *call = sharer_call(c, SHARER_LIMIT, 0);
    if (call == NULL) {
        return;
    }
    c->sharer->has_limited = true;
    limits.shared_bytes_max =
        sim_magnitude(&c->sharer->random, 4096, SIM_TIGHT_BYTES);
    const enum baton_status status = ops_command(
        c->baton, &(struct baton_call){.tag = call->tag}, &limits.base, NULL);
    ASSERT(status == BATON_OK);
    program_call(c, SIM_OP_POLICY);
}

static void forget(struct sim_client *c, uint32_t group)
{
    const struct baton_scope scope = sharer_scope(group);
    const struct sharer_call *call = sharer_call(c, SHARER_FORGET, group);
    if (call != NULL) {
        const enum baton_status status = baton_forget(
            c->baton, &(struct baton_call){.tag = call->tag}, &scope, NULL);
        ASSERT(status == BATON_OK);
    }
}

static void forget_namespace(struct sim_client *c, uint32_t group)
{
    Pb__ForgetNamespace op = PB__FORGET_NAMESPACE__INIT;
    const struct sharer_call *call = sharer_call(c, SHARER_ERASE, group);
    op.namespace_ =
        (char *)(uintptr_t)sim_space_name(shared_group_space(group));
    if (call != NULL) {
        const enum baton_status status = ops_command(
            c->baton, &(struct baton_call){.tag = call->tag}, &op.base, NULL);
        ASSERT(status == BATON_OK);
    }
}

/* Reads events from shortly before the group was last forgotten. */
static void read_history(struct sim_client *c, uint32_t group)
{
    const uint64_t at = c->world->shared->forgotten[group];
    const uint64_t back = sim_magnitude(&c->sharer->random, 1, 500);
    const char *space = sim_space_name(shared_group_space(group));
    const struct baton_query q = {.scope = {space, "", ""},
                                  .from = at > back ? at - back : 1,
                                  .limit = 30};
    const struct sharer_call *call =
        at == 0 ? NULL : sharer_call(c, SHARER_HISTORY, group);
    if (call != NULL) {
        const enum baton_status status = baton_events(
            c->baton, &(struct baton_call){.tag = call->tag}, &q, NULL);
        ASSERT(status == BATON_OK);
    }
}

/* --- events --------------------------------------------------------------- */

static void done(struct sim_client *c, const struct sharer_call *call,
                 const struct baton_reply *reply)
{
    sim_world_note(c->world, 0xE0u + (uint64_t)call->kind,
                   (uint64_t)reply->status, reply->revision);
    switch (call->kind) {
    case SHARER_WRITE:
        sharer_wrote(c, call, reply);
        break;
    case SHARER_FORGET:
        (void)shared_oracle_wrote(c, call, reply);
        break;
    case SHARER_LIMIT:
    case SHARER_ERASE: /* the ledger checks the reply in the log */
        break;
    case SHARER_HISTORY:
        if (reply->status == BATON_OK) {
            const Pb__ClientMessage *m =
                (const Pb__ClientMessage *)client_polled(c->baton);
            shared_oracle_history(c, m->events, reply->revision);
        }
        break;
    case SHARER_GET:
    case SHARER_LIST:
    case SHARER_MESSAGES:
    case SHARER_FOLLOW:
    case SHARER_SUCCESSOR:
        sharer_read(c, call, reply);
        break;
    }
}

/* Like a relay, reads the changes after an event; but only after some. */
static void watched(struct sim_client *c)
{
    const Pb__Event *e = (const Pb__Event *)client_polled(c->baton);
    const uint32_t group = shared_group_named(e->namespace_, e->group);
    if (e->kind >= PB__EVENT_KIND__KEY_SET && group < SHARED_GROUPS_N &&
        c->world->now_us >= c->sharer->offline_us &&
        sim_chance(&c->sharer->random, 400 / c->world->clients_n)) {
        sharer_follow(c, group, e->revision);
    }
}

bool sharer_event(struct sim_client *c, const struct baton_event *e)
{
    struct sharer *s = c->sharer;
    if (s != NULL && e->type == BATON_WATCH_EVENT) {
        watched(c);
    }
    for (uint32_t i = 0;
         s != NULL && e->type == BATON_DONE && i < SHARER_CALLS_MAX; i++) {
        if (s->calls[i].tag == e->tag) {
            const struct sharer_call call = s->calls[i];
            s->calls[i].tag = 0;
            done(c, &call, e->reply);
            return true;
        }
    }
    return false;
}

/* --- the load ------------------------------------------------------------- */

static uint32_t pick_group(struct sim_client *c)
{
    const uint64_t dice = sim_below(&c->sharer->random, 10);
    if (dice < 3 && c->world->now_us / LONELY_US % 3 == 0) {
        return SHARED_LONELY;
    }
    return dice < 8 ? 0 : 1;
}

static void one_op(struct sim_client *c)
{
    const struct sim_world *w = c->world;
    struct sharer *s = c->sharer;
    const uint32_t group = pick_group(c);
    const uint64_t dice = sim_below(&s->random, 1000);
    const bool limits = w->options.shared_tight && w->shared->ready;
    if (dice < 450) {
        sharer_write_any(c, group);
    } else if (w->now_us < s->offline_us) {
        return;
    } else if (limits && (dice < 455 || (c->number == 0 && !s->has_limited))) {
        limit(c);
    } else if (dice < 470) {
        s->offline_us =
            w->now_us + sim_magnitude(&s->random, 300, 8000) * SIM_MS;
    } else if (dice < 475) {
        forget(c, group);
    } else if (dice < 480 && w->options.erasures) {
        forget_namespace(c, group);
    } else if (dice < 490) {
        read_history(c, group);
    } else if (dice < 590) {
        sharer_get(c, group, SHARED_COUNTER);
    } else if (dice < 680) {
        sharer_get(c, group, (uint32_t)sim_below(&s->random, SHARED_KEYS_N));
    } else if (dice < 760) {
        sharer_list(c, group);
    } else {
        sharer_follow(c, group, 0);
    }
}

uint64_t sharer_step(struct sim_client *c)
{
    const struct sim_world *w = c->world;
    struct sharer *s = c->sharer;
    if (s == NULL || c->leaves) {
        return UINT64_MAX;
    }
    if (w->now_us < s->step_us) {
        return s->step_us;
    }
    if (w->quiet || w->load_off) {
        if (w->quiet) {
            sharer_follow(c, sharer_home(c), 0);
        }
        s->step_us = w->now_us + SHARER_QUIET_US;
        return s->step_us;
    }
    one_op(c);
    sharer_send(c);
    const uint64_t mean_us =
        (uint64_t)w->clients_n * SIM_S / w->options.shared_rate;
    /* A longer pause would delay the first read after the load. */
    s->step_us = w->now_us + 1 +
                 min_u64(sim_seldom(&s->random, mean_us), SHARER_QUIET_US);
    return s->step_us;
}
