#include "sim/recovery/caller.h"

#include <stdio.h>
#include <stdlib.h>
#include <xxhash.h>

#include "sim/recovery/disaster_state.h"
#include "sim/rules/facts.h"
#include "sim/tenants/tenants.h"
#include "sim/world/transport.h"
#include "transport/dial.h"

/* Longer than most disasters, so that calls reach the next cluster. */
#define CALL_MS      8000u
#define SESSIONS_MAX 3u
#define WAITING_MAX  16u
#define GROUPS_N     4u
/* Marks a call's value, payload or tab, and is followed by its tag. */
#define MARK        "call-"
#define DEDUP_BYTES 24u

enum caller_op {
    /* These leave their mark in the log. */
    CALLER_PUT,
    CALLER_POST,
    CALLER_OPEN,
    CALLER_MARKED_N,
    CALLER_CLOSE = CALLER_MARKED_N,
    CALLER_FORGET,
    CALLER_POLICY,
    CALLER_VERIFY,
    CALLER_CHANGES,
    CALLER_WATCH,
};

struct caller_call {
    enum caller_op op;
    uint64_t generation; /* the newest that its caller knew at the call */
    uint64_t cluster;    /* of its client at that time */
    uint64_t about;      /* an epoch, a revision, or a place in `sessions` */
    bool ended;
    bool across; /* its client has changed the cluster before the end */
    enum baton_status status;
    uint32_t effects_n; /* in the log that is being replayed */
    uint32_t eras;      /* set of those in which it took effect */
};

struct sim_caller {
    struct sim_process process;
    struct disaster *disaster;
    struct sim_client *client; /* the process's */
    struct sim_random random;
    uint32_t nodes;                  /* its endpoints: a set */
    uint64_t next_ms;                /* of its next call */
    uint32_t waiting_n;              /* calls without an answer */
    uint64_t generation;             /* the newest that has answered it */
    uint64_t revision;               /* of a recent answer */
    uint64_t sessions[SESSIONS_MAX]; /* 0: none */
    uint64_t watch;                  /* its tag */
    uint64_t watched; /* the watch's last revision; 0: its state comes */
};

/* --- calls ---------------------------------------------------------------- */

static struct caller_call *call_new(struct sim_caller *c, enum caller_op op)
{
    struct callers *all = &c->disaster->callers;
    if (all->calls_n == all->capacity) {
        all->capacity = all->capacity == 0 ? 256 : 2 * all->capacity;
        all->calls = realloc(all->calls, all->capacity * sizeof *all->calls);
        ASSERT(all->calls != NULL);
    }
    all->calls[all->calls_n] =
        (struct caller_call){.op = op,
                             .generation = c->generation,
                             .cluster = c->client->baton->cluster};
    return &all->calls[all->calls_n++];
}

static enum caller_op draw_op(struct sim_caller *c)
{
    static const enum caller_op ops[] = {
        CALLER_PUT,    CALLER_PUT,     CALLER_PUT,    CALLER_PUT,
        CALLER_PUT,    CALLER_PUT,     CALLER_POST,   CALLER_POST,
        CALLER_OPEN,   CALLER_OPEN,    CALLER_OPEN,   CALLER_OPEN,
        CALLER_FORGET, CALLER_POLICY,  CALLER_VERIFY, CALLER_VERIFY,
        CALLER_WATCH,  CALLER_CHANGES, CALLER_CHANGES};
    const enum caller_op op = ops[sim_below(&c->random, countof(ops))];
    /* The rules for progress assume that the load has ended. A tight cluster
     * has so few dedup records that these writes could replace all of them
     * within a page's round trip, which makes each write of the page late. */
    const bool writes = op == CALLER_PUT || op == CALLER_POST;
    return writes && c->disaster->world->load_off ? CALLER_VERIFY : op;
}

/* Watches from a recent revision on, as a program does that has stored it. */
static void watch(struct sim_caller *c, uint64_t tag)
{
    struct sim_scope_names names;
    sim_name_scope(&names, 0, 0, true);
    if (c->watch != 0) {
        (void)baton_unwatch(c->client->baton, c->watch);
    }
    c->watch = tag;
    c->watched = c->revision;
    const enum baton_status status = baton_watch(
        c->client->baton,
        &(struct baton_watch){.tag = tag,
                              .namespace_name = names.scope.namespace_name,
                              .from = c->revision == 0 ? 0 : c->revision + 1});
    ASSERT(status == BATON_OK);
}

static enum baton_status command(struct sim_caller *c, struct caller_call *call,
                                 const struct baton_call *how)
{
    struct baton *b = c->client->baton;
    struct sim_scope_names names;
    char mark[DEDUP_BYTES];
    char text[64];
    const unsigned drawn = (unsigned)sim_below(&c->random, 6);
    const size_t n = (size_t)snprintf(mark, sizeof mark, MARK "%llu",
                                      (unsigned long long)how->tag);
    call->about = sim_below(&c->random, SESSIONS_MAX);
    const uint64_t session = c->sessions[call->about];
    /* The first group is never forgotten, so that old data stays. */
    sim_name_scope(&names,
                   (uint32_t)sim_between(&c->random, call->op == CALLER_FORGET,
                                         GROUPS_N - 1),
                   drawn % 2, call->op != CALLER_OPEN);
    if (call->op == CALLER_OPEN && session != 0) {
        call->op = CALLER_CLOSE;
        c->sessions[call->about] = 0;
    }
    switch (call->op) {
    case CALLER_PUT:
        (void)snprintf(text, sizeof text, "key-%u", drawn);
        return baton_key_set(b, how,
                             &(struct baton_write){.scope = names.scope,
                                                   .key = text,
                                                   .value = mark,
                                                   .value_n = n,
                                                   .ttl_ms = drawn * 1000ull},
                             NULL);
    case CALLER_POST:
        return baton_message_post(b, how,
                                  &(struct baton_post){.scope = names.scope,
                                                       .payload = mark,
                                                       .payload_n = n},
                                  NULL);
    case CALLER_OPEN:
        return baton_session_open(
            b, how,
            &(struct baton_session_options){.scope = names.scope, .tab = mark},
            NULL);
    case CALLER_CLOSE:
        return baton_session_close(b, how, session, mark, n);
    case CALLER_FORGET:
        return baton_forget(b, how, &names.scope, NULL);
    default:
        ASSERT(call->op == CALLER_POLICY);
        (void)snprintf(text, sizeof text, "{\"margin\": %u}", 100 + drawn);
        return baton_policy_set(b, how, names.scope.namespace_name, text, NULL);
    }
}

static void make_call(struct sim_caller *c, enum caller_op op)
{
    const struct callers *all = &c->disaster->callers;
    struct caller_call *call = call_new(c, op);
    const struct baton_call how = {.tag = all->calls_n};
    struct baton *b = c->client->baton;
    struct sim_scope_names names;
    enum baton_status status = BATON_OK;
    sim_name_scope(&names, all->epoch_group, 0, true);
    if (op == CALLER_WATCH) {
        watch(c, how.tag);
        return;
    }
    if (op == CALLER_VERIFY) {
        call->about = max_u64(all->epoch, 1);
        status = baton_verify(
            b, &how,
            &(struct baton_query){.scope = names.scope, .epoch = call->about},
            NULL);
    } else if (op == CALLER_CHANGES) {
        call->about = c->revision;
        status = baton_changes(
            b, &how,
            &(struct baton_read){.scope = names.scope, .since = call->about},
            NULL);
    } else {
        status = command(c, call, &how);
    }
    ASSERT(status == BATON_OK);
    c->waiting_n++;
}

/* --- answers and events --------------------------------------------------- */

static void check_reply(struct sim_caller *c, const struct caller_call *call,
                        const struct baton_reply *r)
{
    struct disaster *d = c->disaster;
    const uint64_t generation = disaster_generation_at(d, r->revision);
    const bool of_another = disaster_generation_at(d, call->about) < generation;
    if (generation < call->generation) {
        sim_world_fail(d->world, SIM_UNSAFE, "S64",
                       "client %u returns to the cluster before a recovery",
                       c->client->number);
    } else if (call->op == CALLER_VERIFY && r->valid && of_another) {
        sim_world_fail(d->world, SIM_UNSAFE, "S63",
                       "epoch %llu is still valid after a recovery",
                       (unsigned long long)call->about);
    } else if (call->op == CALLER_CHANGES && call->about != 0 && of_another) {
        sim_world_fail(d->world, SIM_UNSAFE, "S64",
                       "client %u gets the changes since revision %llu, which "
                       "is from before a recovery",
                       c->client->number, (unsigned long long)call->about);
    }
    c->generation = max_u64(c->generation, generation);
}

static void take_reply(struct sim_caller *c, const struct baton_event *e)
{
    struct disaster *d = c->disaster;
    struct caller_call *call = &d->callers.calls[e->tag - 1];
    const struct baton_reply *r = e->reply;
    c->waiting_n--;
    call->ended = true;
    call->status = e->status;
    call->across =
        call->cluster != 0 && call->cluster != c->client->baton->cluster;
    if (e->status != BATON_OK || r->revision == 0) {
        return;
    }
    check_reply(c, call, r);
    const struct era *era =
        disaster_era(d, disaster_generation_at(d, r->revision));
    uint64_t *answered = &d->callers.answered[era - d->eras];
    *answered = max_u64(*answered, r->revision);
    if (call->op == CALLER_OPEN) {
        c->sessions[call->about] = r->id;
    }
    /* Seldom, so that it outlives its cluster. */
    if (sim_chance(&c->random, 50)) {
        c->revision = r->revision;
    }
}

/* S63: an epoch has one holder, and is of the cluster that grants it. */
static void take_grant(struct sim_caller *c, const struct baton_event *e)
{
    struct disaster *d = c->disaster;
    struct callers *all = &d->callers;
    /* As a seed, the epoch would collide: XXH3 mixes it into a short name so
     * lightly that the next epoch of a similar name can have the same hash. */
    const uint64_t parts[] = {XXH3_64bits(e->scope, strlen(e->scope)),
                              e->epoch};
    const uint64_t key = XXH3_64bits(parts, sizeof parts);
    if (facts_first(&all->holders, key, e->session) != e->session ||
        disaster_generation_at(d, e->epoch) < c->generation) {
        sim_world_fail(d->world, SIM_UNSAFE, "S63",
                       "session %llu gets %s under epoch %llu, which isn't new",
                       (unsigned long long)e->session, e->scope,
                       (unsigned long long)e->epoch);
    }
    for (uint32_t group = 0; e->group_scope && group < GROUPS_N; group++) {
        struct sim_scope_names names;
        char scope[2 * NAME_BYTES_MAX + 2];
        sim_name_scope(&names, group, 0, true);
        (void)snprintf(scope, sizeof scope, "%s/%s", names.scope.namespace_name,
                       names.scope.group);
        if (strcmp(scope, e->scope) == 0 && sim_chance(&c->random, 300)) {
            all->epoch = e->epoch;
            all->epoch_group = group;
        }
    }
}

/* S64: a watch doesn't cross a recovery without a reset. */
static void take_watched(struct sim_caller *c, const struct baton_event *e)
{
    struct disaster *d = c->disaster;
    const uint64_t before = disaster_generation_at(d, c->watched);
    if (e->type == BATON_WATCH_RESET) {
        d->world->coverage.watches_across +=
            c->watched != 0 &&
            SIM_CLUSTER + before != c->client->baton->cluster;
        c->watched = 0;
        return;
    }
    if (c->watched != 0 && disaster_generation_at(d, e->revision) != before) {
        sim_world_fail(d->world, SIM_UNSAFE, "S64",
                       "the watch of client %u goes from revision %llu to %llu "
                       "of another generation, without a reset",
                       c->client->number, (unsigned long long)c->watched,
                       (unsigned long long)e->revision);
    }
    c->watched = e->revision;
}

static void take_events(struct sim_caller *c)
{
    struct baton_event e;
    while (baton_poll(c->client->baton, 0, &e)) {
        if (e.type == BATON_DONE) {
            take_reply(c, &e);
        } else if (e.type == BATON_GRANTED) {
            take_grant(c, &e);
        } else if (e.tag == c->watch && (e.type == BATON_WATCH_RESET ||
                                         e.type == BATON_WATCH_SYNCED ||
                                         e.type == BATON_WATCH_EVENT)) {
            take_watched(c, &e);
        }
    }
}

/* --- processes ------------------------------------------------------------ */

static bool is_operators(const struct sim_process *p)
{
    return p->number == CALLERS_N;
}

static uint64_t turn(struct sim_process *p)
{
    struct sim_caller *c = (struct sim_caller *)p;
    if (is_operators(p)) {
        return UINT64_MAX; /* its program takes its events itself */
    }
    take_events(c);
    if (p->now_ms >= c->next_ms) {
        c->next_ms = p->now_ms + 1 +
                     sim_seldom(&c->random, c->disaster->callers.mean_ms);
        if (c->waiting_n < WAITING_MAX) {
            make_call(c, c->watch == 0 ? CALLER_WATCH : draw_op(c));
        }
    }
    return c->next_ms;
}

static void start(struct sim_process *p)
{
    const struct sim_caller *c = (struct sim_caller *)p;
    struct sim_client *client = p->client;
    const struct sim_options *o = &p->world->options;
    char endpoints[SIM_NODES_MAX * SIM_ADDRESS_BYTES];
    size_t n = 0;
    for (raft_id id = 1; id <= p->world->nodes_n; id++) {
        char address[SIM_ADDRESS_BYTES];
        sim_address(id, SIM_CLIENT_PORT, address);
        if ((c->nodes & 1u << id) != 0) {
            n += (size_t)snprintf(endpoints + n, sizeof endpoints - n, "%s%s",
                                  n > 0 ? "," : "", address);
        }
    }
    ASSERT(n > 0);
    const struct baton_options options = {
        .endpoints = endpoints,
        .label = client->label,
        .ttl_ms = o->ttl_ms,
        .timeout_ms = is_operators(p) ? SIM_CALL_MS : CALL_MS,
        .drift_permille = (uint32_t)max_u64(o->drift_ppm / 1000, 1),
        .without_json = true};
    const enum baton_status status =
        baton_open(&options, &client->baton, NULL, 0);
    ASSERT(status == BATON_OK);
    const struct bytes token = tenants_root_token(p->world->tenants);
    if (token.n > 0) {
        link_loop_set_token(client->baton->loop, token);
    }
    client->late_us = 0;
}

void callers_start(struct disaster *d)
{
    static const struct process_kind kind = {
        .bytes = sizeof(struct sim_caller), .start = start, .turn = turn};
    struct sim_world *w = d->world;
    struct callers *all = &d->callers;
    all->mean_ms = sim_magnitude(&d->random, 15, 200);
    all->former_n = w->clients_n;
    w->clients_n = (uint32_t)max_u64(w->clients_n, CALLERS_N + 1);
    for (uint32_t i = 0; i <= CALLERS_N; i++) {
        struct sim_process *p = process_new(w, &kind, SIM_HOST_OF_CLIENT(i));
        struct sim_caller *c = (struct sim_caller *)p;
        p->number = i;
        c->disaster = d;
        c->client = p->client;
        c->random = sim_random_of(w->options.seed, SIM_FOR_DISASTER, 10 + i);
        c->nodes = UINT32_MAX;
        /* The former client has used these numbers, also for its leases. */
        p->client->system =
            sim_random_of(w->options.seed, SIM_FOR_DISASTER, 20 + i);
        all->all[i] = c;
        all->former[i] = w->clients[i];
        w->clients[i] = p->client;
        if (!is_operators(p)) {
            process_act(p, SIM_START);
        }
    }
}

bool callers_served(const struct callers *c, uint64_t generation)
{
    for (uint32_t i = 0; i < CALLERS_N; i++) {
        if (c->all[i]->generation != generation) {
            return false;
        }
    }
    return true;
}

struct baton *callers_operator_open(struct callers *c, uint32_t nodes)
{
    c->all[CALLERS_N]->nodes = nodes;
    process_act(&c->all[CALLERS_N]->process, SIM_START);
    return c->all[CALLERS_N]->client->baton;
}

void callers_operator_stall(struct callers *c, uint64_t us)
{
    c->all[CALLERS_N]->client->late_us = us;
}

void callers_operator_close(struct callers *c)
{
    process_act(&c->all[CALLERS_N]->process, SIM_CRASH);
}

void callers_fini(struct callers *c, struct sim_world *w)
{
    for (uint32_t i = 0; i <= CALLERS_N; i++) {
        process_free(&c->all[i]->process);
        w->clients[i] = c->former[i];
    }
    w->clients_n = c->former_n;
    free(c->calls);
    map_fini(&c->holders);
}

/* --- effects -------------------------------------------------------------- */

static struct bytes mark_of(const Pb__Command *command)
{
    switch (command->op_case) {
    case PB__COMMAND__OP_PUT_KEY:
        return codec_bytes(command->put_key->value);
    case PB__COMMAND__OP_POST_MESSAGE:
        return codec_bytes(command->post_message->payload);
    case PB__COMMAND__OP_OPEN_SESSION:
        return codec_text(command->open_session->tab);
    default:
        return (struct bytes){NULL, 0};
    }
}

static void count_effect(void *arg, const Pb__Command *command)
{
    struct callers *all = arg;
    const struct bytes mark = mark_of(command);
    char text[DEDUP_BYTES] = "";
    if (mark.n > strlen(MARK) && mark.n < sizeof text &&
        memcmp(mark.data, MARK, strlen(MARK)) == 0) {
        memcpy(text, mark.data, mark.n);
        const uint64_t tag = strtoull(text + strlen(MARK), NULL, 10);
        ASSERT(tag >= 1 && tag <= all->calls_n);
        all->calls[tag - 1].effects_n++;
    }
}

/* True if the era committed other entries in place of some of this log. Its
 * refusals were right then, and only the recovery has undone them. */
static bool was_overruled(const struct era *era, const struct noted *last)
{
    if (last == NULL || era->committed == NULL) {
        return false;
    }
    const raft_index both =
        min_u64(last->entry.index, era->committed->entry.index);
    return era_back(last, both) != era_back(era->committed, both);
}

/* S65: a call takes effect once at most, and not if its answer denies it. */
static void check_log(struct disaster *d, const struct era *era,
                      const struct noted *last)
{
    struct callers *all = &d->callers;
    const uint32_t ours = 1u << (era - d->eras);
    const bool binds = !was_overruled(era, last);
    struct replay replay = disaster_replay(d, era, last);
    replay.effect = count_effect;
    replay.arg = all;
    sim_disk_free(era_replay(&replay));
    for (uint32_t i = 0; i < all->calls_n; i++) {
        struct caller_call *call = &all->calls[i];
        const bool denied = call->ended && call->status != BATON_OK &&
                            call->status != BATON_UNKNOWN;
        if (call->effects_n == 0) {
            continue;
        }
        if (call->effects_n > 1 || (call->eras & ~ours) != 0) {
            sim_world_fail(d->world, SIM_UNSAFE, "S65",
                           "call %u takes effect twice", i + 1);
        } else if (denied && binds) {
            sim_world_fail(d->world, SIM_UNSAFE, "S65",
                           "call %u ended as %s, but has taken effect", i + 1,
                           status_name(call->status));
        }
        call->eras |= ours;
        call->effects_n = 0;
    }
}

void callers_check(struct disaster *d)
{
    struct sim_world *w = d->world;
    for (const struct era *era = d->eras; era < d->eras + d->eras_n; era++) {
        check_log(d, era, era->committed);
        for (uint32_t i = 0; i < era->taken_n; i++) {
            check_log(d, era, era->taken[i]);
        }
    }
    for (uint32_t i = 0; i < d->callers.calls_n; i++) {
        const struct caller_call *call = &d->callers.calls[i];
        if (call->op >= CALLER_MARKED_N || !call->ended) {
            continue;
        }
        w->coverage.calls_across += call->across;
        w->coverage.calls_across_applied +=
            call->across && call->eras != 0 && call->status != BATON_OK;
        if (call->status == BATON_OK && call->eras == 0) {
            sim_world_fail(w, SIM_UNSAFE, "S65",
                           "call %u ended as OK, but no log has it", i + 1);
        }
    }
}
