/* Feeds the model with committed entries and compares clients' answers with it:
 * S5, S11, S12, S13, S16. */
#include <stdlib.h>
#include <string.h>

#include "sim/model/model.h"
#include "sim/recovery/disaster.h"
#include "sim/relay/relay_world.h"
#include "sim/rules/oracle.h"
#include "sim/rules/raft_seen.h"
#include "sim/rules/session_seen.h"
#include "sim/shared/shared_oracle.h"
#include "sim/tenants/tenants.h"

/* An entry that a Raft leader appended. Several can share an index; one of them
 * gets committed. */
struct proposal {
    struct proposal *older;
    raft_term term;
    uint64_t time_ms;
    uint64_t at_us;
    uint32_t n;
    uint8_t command[]; /* empty: no command */
};

struct model_oracle {
    struct model *model;
    struct proposal **at; /* proposals per index, newest first */
    uint32_t n;
    uint32_t capacity;
    uint32_t taken; /* at[0 .. taken) are done */
    uint8_t *memory;
    struct arena arena;
};

#define ARENA_BYTES (1u << 20)

struct model_oracle *model_oracle_new(void)
{
    struct model_oracle *o = calloc(1, sizeof *o);
    ASSERT(o != NULL);
    o->model = model_new();
    o->memory = malloc(ARENA_BYTES);
    ASSERT(o->memory != NULL);
    arena_init(&o->arena, o->memory, ARENA_BYTES);
    return o;
}

static void forget(struct proposal *p)
{
    while (p != NULL) {
        struct proposal *older = p->older;
        free(p);
        p = older;
    }
}

void model_oracle_free(struct model_oracle *o)
{
    for (uint32_t i = o->taken; i < o->n; i++) {
        forget(o->at[i]);
    }
    model_free(o->model);
    free(o->at);
    free(o->memory);
    free(o);
}

const struct model *oracle_model(const struct session_oracle *o)
{
    return o->model->model;
}

/* --- the log -------------------------------------------------------------- */

void oracle_proposed(struct sim_world *w, const struct store_entry *e)
{
    struct model_oracle *o = w->sessions->model;
    uint32_t place = (uint32_t)e->index - 1;
    disaster_proposed(w->disaster, e);
    if (place < o->taken) {
        return; /* another entry was committed there */
    }
    while (o->n <= place) {
        if (o->n == o->capacity) {
            o->capacity = o->capacity == 0 ? 1024 : o->capacity * 2;
            o->at = realloc(o->at, o->capacity * sizeof(struct proposal *));
            ASSERT(o->at != NULL);
        }
        o->at[o->n++] = NULL;
    }
    uint32_t n = e->kind == RAFT_NORMAL ? (uint32_t)e->data.n : 0;
    struct proposal *p = malloc(sizeof *p + n);
    ASSERT(p != NULL);
    *p = (struct proposal){.older = o->at[place],
                           .term = e->term,
                           .time_ms = e->time_ms,
                           .at_us = w->now_us,
                           .n = n};
    if (n > 0) {
        memcpy(p->command, e->data.data, n);
    }
    o->at[place] = p;
}

/* Returns the term of the committed entry, known to this node or to all. */
static raft_term term_at(const struct sim_node *n, raft_index index)
{
    const struct raft_oracle *raft = n->world->raft;
    return index <= raft->committed_n ? raft->committed[index - 1].term
                                      : raft_term_at(node_raft(n->real), index);
}

static void take(struct sim_node *n, Pb__Event *const *events, size_t events_n)
{
    struct model_oracle *o = n->world->sessions->model;
    const raft_index index = o->taken + 1;
    const raft_term term = term_at(n, index);
    const struct proposal *p = o->at[o->taken];
    struct model_fault fault;
    while (p != NULL && p->term != term) {
        p = p->older;
    }
    ASSERT(p != NULL); /* some leader appended it */
    n->world->sessions->served.lag_us = n->world->now_us - p->at_us;
    struct model_entry e = {.revision = index,
                            .term = term,
                            .time_ms = p->time_ms,
                            .events = events,
                            .events_n = events_n};
    arena_reset(&o->arena);
    if (p->n > 0) {
        e.command =
            codec_decode_command((struct bytes){p->command, p->n}, &o->arena);
        n->world->coverage.leases_swept +=
            e.command != NULL &&
            e.command->op_case == PB__COMMAND__OP_SWEEP_LEASE;
    }
    oracle_outage_entry(n->world, e.command, p->at_us);
    const struct model_entry of_relays =
        relay_world_take_entry(n->world->relays, &e);
    tenants_relay_entry(n->world->tenants, &of_relays);
    if (!model_take(o->model, &e, &fault)) {
        /* The released bug breaks invariants, so later checks mean nothing. */
        n->world->coverage.excused_backup_older_rules += fault.released;
        sim_world_fail(n->world, fault.released ? SIM_VACUOUS : SIM_UNSAFE,
                       fault.rule, "%s%s", fault.text,
                       fault.released ? "; older releases do that, too" : "");
    }
    tenants_entry(n->world->tenants, &e, model_counted(o->model));
    if (n->world->shared != NULL) {
        shared_oracle_apply(n->world->shared, &e, of_relays.command);
        shared_oracle_take(n->world->shared, &e, model_counted(o->model),
                           p->at_us);
    }
    forget(o->at[o->taken]);
    o->at[o->taken++] = NULL;
}

void oracle_model_until(struct sim_node *n, raft_index index)
{
    const struct model_oracle *o = n->world->sessions->model;
    while (o->taken < index && n->world->failure.verdict == SIM_PASS) {
        take(n, NULL, 0);
    }
}

void oracle_model_events(struct sim_node *n, const Pb__EventBatch *b)
{
    oracle_model_until(n, b->revision - 1);
    if (n->world->failure.verdict == SIM_PASS) {
        take(n, b->events, b->n_events);
    }
}

/* --- answers -------------------------------------------------------------- */

static uint32_t device_of(const struct sim_op *op)
{
    return op->group_scope ? MODEL_DEVICES_MAX : op->device;
}

/* A report without a new value changes nothing. Then the session must have had
 * these values at some time since the call. */
static bool was_updated(const struct model *m, const struct sim_op *op,
                        const struct baton_reply *reply)
{
    const struct model_session_then *s =
        model_session_at(m, op->session, reply->revision);
    struct model_caps caps = model_caps_unknown;
    for (uint32_t i = 0; i < op->caps_n; i++) {
        model_caps_set(&caps, (int)op->caps[i].key, op->caps[i].value);
    }
    caps.features = op->sets_features ? (int32_t)op->features : -1;
    return s != NULL && reply->id == op->session &&
           model_session_had(m, op->session, &caps, op->floor, reply->revision);
}

/* After a hand-off, the answer must name the new holder, and the revision of
 * the grant. */
static bool was_moved(struct session_oracle *o, const struct sim_op *op,
                      const struct baton_reply *reply)
{
    const struct reign r = scope_seen_then(
        scope_seen_at(o, op->group, op->device, op->group_scope),
        reply->revision);
    return r.revision == reply->revision && reply->id == r.session &&
           reply->epoch == (r.session == 0 ? 0 : r.epoch);
}

static bool was_set(const struct model_policy *p, const struct sim_op *op,
                    const struct baton_reply *reply)
{
    return p->revision == reply->revision && p->margin == op->margin;
}

/* Compares the margin in the JSON answer. */
static bool is_policy(const struct model_policy *p,
                      const struct baton_reply *reply)
{
    static const char name[] = "\"margin\":";
    const char *at = strstr(reply->json, name);
    return at != NULL &&
           strtoul(at + sizeof name - 1, NULL, 10) == (unsigned long)p->margin;
}

/* The state must be there for at least a minute, while the session still
 * holds. */
static bool is_state(struct session_oracle *o, const struct sim_op *op,
                     const struct baton_reply *reply)
{
    const struct model *m = o->model->model;
    const struct reign r = scope_seen_then(
        scope_seen_at(o, op->group, op->device, op->group_scope),
        reply->revision);
    const struct model_state *s =
        model_state_of(m, op->group, device_of(op), op->epoch);
    if (reply->status != BATON_OK) {
        return s == NULL || r.session != op->session || r.epoch != op->epoch ||
               model_time_ms(m) >= s->time_ms + MODEL_STATE_KEEP_MS;
    }
    return s != NULL && reply->epoch == s->epoch && reply->state_n == s->n &&
           memcmp(reply->state, s->data, s->n) == 0;
}

/* False: the answer contradicts the model. */
static bool is_so(struct session_oracle *o, const struct sim_op *op,
                  const struct baton_reply *reply)
{
    const struct model *m = o->model->model;
    const struct session_seen *s = session_seen_of(o, op->session);
    const struct model_session_then *then =
        model_session_at(m, op->session, reply->revision);
    if (op->kind == SIM_OP_STATE) {
        return is_state(o, op, reply);
    }
    if (reply->status != BATON_OK) {
        return true;
    }
    switch (op->kind) {
    case SIM_OP_OPEN:
        return reply->detail == 1;
    case SIM_OP_CLOSE:
        return reply->id == op->session && s != NULL && !s->live &&
               s->closed == reply->revision;
    case SIM_OP_UPDATE:
        return was_updated(m, op, reply);
    case SIM_OP_ATTACH:
        return reply->id == op->session && then != NULL &&
               then->revision == reply->revision &&
               reply->detail == then->attachment;
    case SIM_OP_HANDOFF:
        return reply->id == reply->revision &&
               model_offered_at(m, op->group, device_of(op), reply->revision);
    case SIM_OP_DEMOTE:
    case SIM_OP_RESIGN:
    case SIM_OP_YIELD:
        return was_moved(o, op, reply);
    case SIM_OP_POLICY:
        return was_set(
            model_policy_at(m, sim_space_of(op->group), reply->revision), op,
            reply);
    case SIM_OP_POLICY_READ:
        return is_policy(
            model_policy_at(m, sim_space_of(op->group), reply->revision),
            reply);
    default:
        return true;
    }
}

/* S16: an answer matches the entry that it names. S13: this also holds if the
 * call was repeated; it's done once. */
void oracle_model_answer(struct sim_client *c, const struct sim_op *op,
                         const struct baton_reply *reply)
{
    struct session_oracle *o = c->world->sessions;
    if (is_so(o, op, reply)) {
        return;
    }
    bool again = model_came_again(o->model->model, reply->revision);
    sim_world_fail(
        c->world, SIM_UNSAFE, again ? "S13" : "S16",
        "client %u's %s of session %llu was answered %s as of "
        "revision %llu%s: id %llu, epoch %llu, detail %lld; that "
        "isn't what happened",
        c->number, sim_op_name(op->kind), (unsigned long long)op->session,
        status_name(reply->status), (unsigned long long)reply->revision,
        again ? ", the second time" : "", (unsigned long long)reply->id,
        (unsigned long long)reply->epoch, (long long)reply->detail);
}

/* S30: the program must not begin its work under such an epoch. */
void oracle_model_granted(struct sim_client *c, const struct baton_event *e)
{
    if (model_granted_idle(c->world->sessions->model->model, e->session,
                           e->epoch, e->group_scope) &&
        strcmp(e->kind, "IDLE") != 0) {
        sim_world_fail(c->world, SIM_UNSAFE, "S30",
                       "session %llu gets epoch %llu for work, but it was "
                       "granted while the session was idle",
                       (unsigned long long)e->session,
                       (unsigned long long)e->epoch);
    }
}

uint64_t oracle_holder_grace_ms(const struct session_oracle *o, uint32_t space)
{
    return model_policy_at(o->model->model, space, UINT64_MAX)->holder_grace_ms;
}

uint64_t oracle_session_grace_ms(const struct session_oracle *o, uint32_t space,
                                 uint64_t *out_revision)
{
    const struct model_policy *p =
        model_policy_at(o->model->model, space, UINT64_MAX);
    *out_revision = p->revision;
    return p->session_grace_ms;
}

uint64_t oracle_overdue(const struct session_oracle *o, uint64_t ms)
{
    return model_overdue(o->model->model, ms);
}

bool oracle_model_listed(const struct session_oracle *o,
                         const struct baton_session *told, uint64_t revision)
{
    const struct model_session_then *s =
        model_session_at(o->model->model, told->session, revision);
    return s != NULL && told->lease == s->lease &&
           told->attachment == s->attachment && told->observer == s->observer &&
           told->detached == s->detached && told->score >= s->score.low &&
           told->score <= s->score.high;
}
