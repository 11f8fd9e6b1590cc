#include "sim/workers/worker.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/calls/calls.h"
#include "sim/relay/relay_world.h"
#include "sim/workers/worker_oracle.h"

#define CHANGE_MEAN_MS 20000u
#define RETRY_MS       500u
#define STOP_MEAN_MS   150u
#define STATE_BYTES    24u
#define DRAIN_MS       4000u
/* It asks for its rights at least this often. */
#define TURN_MS 100u

enum worker_tag {
    TAG_UNAWAITED = 1,
    TAG_OPEN,
    TAG_WEIGHT,
    TAG_LEAVE,
    TAG_STATE, /* + the taker's worker_state() */
};

const struct sim_worker *worker_at(const struct sim_world *w, uint32_t number)
{
    ASSERT(number < w->options.workers_n);
    return (const struct sim_worker *)relay_world_at(
        w->relays, SIM_HOST_OF_WORKER(number));
}

static struct sim_random *random_of(struct sim_worker *k)
{
    return &k->process.client->random;
}

/* --- one partition -------------------------------------------------------- */

static struct baton_handover handover_of(const struct sim_worker *k,
                                         uint32_t partition,
                                         char name[BATON_PARTITION_NAME_BYTES])
{
    return (struct baton_handover){
        .scope = {RELAY_NAMESPACE, WORKER_GROUP,
                  baton_partition_name(partition, name)},
        .session = k->holder.tasks[partition].session,
        .epoch = k->holder.tasks[partition].epoch};
}

static void begin(struct sim_worker *k, uint32_t partition,
                  const struct baton_event *granted)
{
    char name[BATON_PARTITION_NAME_BYTES];
    k->holder.tasks[partition] = (struct worker_task){
        .session = granted->session, .epoch = granted->epoch, .leads = true};
    if (granted->state_bytes > 0) {
        const struct baton_call call = {
            .tag = TAG_STATE + worker_state(partition, granted->epoch)};
        const struct baton_handover h = handover_of(k, partition, name);
        (void)baton_state(k->process.batons[0], &call, &h, NULL);
    }
}

static void take_news(struct sim_worker *k, uint32_t partition,
                      const struct baton_event *e)
{
    struct sim_process *p = &k->process;
    struct worker_task *t = &k->holder.tasks[partition];
    /* A grant returns after a lapse, even while its yield is under way. */
    if (e->epoch == k->yielded[partition]) {
        return;
    }
    if (e->type == BATON_GRANTED) {
        process_log(p, "gets %s under %llu", e->device,
                    (unsigned long long)e->epoch);
        begin(k, partition, e);
    } else if (e->type == BATON_YIELD && sim_chance(random_of(k), 930)) {
        t->ends_ms = process_sometime_ms(p, STOP_MEAN_MS);
    } else if (e->type == BATON_LOST && t->leads) {
        const bool lingers =
            sim_chance(random_of(k), 300) && baton_stopping(p->batons[0]);
        process_log(p, "loses %s", e->device);
        t->leads = false;
        t->until_ms = lingers ? t->until_ms : 0;
        t->ends_ms = lingers ? process_sometime_ms(p, STOP_MEAN_MS) : 0;
        p->world->coverage.partition_stops_awaited += lingers;
    }
}

static void work(struct sim_worker *k, uint32_t partition)
{
    struct sim_process *p = &k->process;
    struct worker_task *t = &k->holder.tasks[partition];
    const struct baton_call call = {.tag = TAG_UNAWAITED};
    char name[BATON_PARTITION_NAME_BYTES];
    struct baton_handover h = handover_of(k, partition, name);
    if (t->ends_ms != 0 && p->now_ms >= t->ends_ms) {
        char state[STATE_BYTES];
        h.state = state;
        h.state_n = (size_t)snprintf(
            state, sizeof state, "%llu",
            (unsigned long long)worker_state(partition, t->epoch));
        (void)(t->leads ? baton_yield(p->batons[0], &call, &h, NULL)
                        : baton_stopped(p->batons[0], &call, &h));
        k->yielded[partition] = t->leads ? t->epoch : k->yielded[partition];
        *t = (struct worker_task){0};
    } else if (t->leads) {
        t->until_ms = p->now_ms + baton_leads_ms(p->batons[0], &h);
        worker_oracle_works(p->world->relays->workers, &k->holder, partition);
    }
}

/* --- the session ---------------------------------------------------------- */

static void call_if_due(struct sim_worker *k)
{
    struct sim_process *p = &k->process;
    if (k->calls || p->now_ms < k->call_ms || k->has_left) {
        return;
    }
    const struct baton_worker_options o = {.namespace_name = RELAY_NAMESPACE,
                                           .group = WORKER_GROUP,
                                           .name = k->holder.name,
                                           .partitions =
                                               p->world->options.partitions_n,
                                           .weight = k->holder.weight,
                                           .secret = k->secret};
    if (k->session == 0) {
        const struct baton_call call = {.tag = TAG_OPEN};
        k->calls = baton_worker_open(p->batons[0], &call, &o, NULL) == BATON_OK;
    } else if (!k->weight_is_set) {
        const struct baton_call call = {.tag = TAG_WEIGHT};
        k->calls = baton_worker_weight(p->batons[0], &call, k->session,
                                       k->holder.weight) == BATON_OK;
        k->weight_is_set = k->calls;
    }
}

/* The session that has the name may come from an opening without an answer.
 * Returns true if an attach is under way, whose answer counts as the opening's.
 */
static bool attaches(struct sim_worker *k, const struct baton_reply *opening)
{
    const struct baton_call call = {.tag = TAG_OPEN};
    k->may_be_open = opening->status == BATON_UNKNOWN ||
                     (k->may_be_open && opening->status != BATON_OK);
    return k->may_be_open && !k->has_left &&
           opening->reason == REASON_TAB_IN_USE &&
           baton_session_attach(k->process.batons[0], &call,
                                (uint64_t)opening->detail, k->secret,
                                NULL) == BATON_OK;
}

static void take_answer(struct sim_worker *k, const struct baton_event *e)
{
    struct sim_process *p = &k->process;
    const bool ok = e->status == BATON_OK;
    if (e->tag == TAG_OPEN && attaches(k, e->reply)) {
        return;
    }
    if (e->tag == TAG_OPEN || e->tag == TAG_WEIGHT) {
        k->calls = false;
        k->call_ms = ok ? 0 : p->now_ms + RETRY_MS;
        /* An opening may have found the session of an earlier one. */
        k->weight_is_set = k->weight_is_set && ok && e->tag == TAG_WEIGHT;
    }
    if (e->tag == TAG_OPEN && ok) {
        k->session = e->reply->id;
    } else if (e->tag == TAG_OPEN) {
        process_log(p, "can't open: %s", e->reply->message);
    } else if (e->tag == TAG_WEIGHT &&
               (e->status == BATON_NOT_FOUND || e->status == BATON_EXPIRED)) {
        k->session = 0;
    } else if (e->tag == TAG_LEAVE) {
        p->exits = true;
    } else if (e->tag >= TAG_STATE && ok) {
        char state[STATE_BYTES];
        (void)snprintf(state, sizeof state, "%.*s", (int)e->reply->state_n,
                       e->reply->state_n > 0 ? (const char *)e->reply->state
                                             : "");
        worker_oracle_state(p->world->relays->workers, e->tag - TAG_STATE,
                            strtoull(state, NULL, 10));
    }
}

/* Like baton_close(), but without waiting for the answer. */
static void leave(struct sim_worker *k, bool detach)
{
    struct baton *b = k->process.batons[0];
    const struct baton_call call = {.tag = TAG_LEAVE};
    Pb__CloseLease close = PB__CLOSE_LEASE__INIT;
    close.detach = detach;
    memset(k->holder.tasks, 0, sizeof k->holder.tasks);
    k->has_left = true;
    k->process.exits = b->lease.phase != LEASE_LIVE ||
                       ops_command(b, &call, &close.base, NULL) != BATON_OK;
}

static void stop(struct sim_process *p)
{
    struct sim_worker *k = (struct sim_worker *)p;
    bool leads = false;
    for (uint32_t i = 0; i < SIM_PARTITIONS_MAX; i++) {
        leads = leads || k->holder.tasks[i].leads;
    }
    if (k->leave_ms == 0) {
        k->leave_ms = p->now_ms + DRAIN_MS;
        k->holder.weight = 0;
        k->weight_is_set = false;
        if (sim_chance(random_of(k), 500)) {
            leave(k, true);
        }
    } else if (!k->has_left && (!leads || p->now_ms >= k->leave_ms)) {
        leave(k, false);
    }
}

static void start(struct sim_process *p)
{
    struct sim_worker *k = (struct sim_worker *)p;
    const struct baton_options options = {.endpoints = p->client->endpoints,
                                          .label = RELAY_LABEL "worker",
                                          .ttl_ms = p->world->options.ttl_ms,
                                          .timeout_ms = SIM_CALL_MS};
    struct baton *b = NULL;
    *k = (struct sim_worker){
        .process = *p,
        .holder = {.process = p, .weight = 1 + p->number % 2},
        .change_ms = process_sometime_ms(p, CHANGE_MEAN_MS)};
    sim_host_text(p->client->host, k->holder.name, sizeof k->holder.name);
    for (size_t i = 0; i < sizeof k->secret; i++) {
        k->secret[i] = (uint8_t)sim_random(random_of(k));
    }
    const enum baton_status status = baton_open(&options, &b, NULL, 0);
    ASSERT(status == BATON_OK);
}

static uint64_t turn(struct sim_process *p)
{
    struct sim_worker *k = (struct sim_worker *)p;
    struct baton_event e;
    while (baton_poll(p->batons[0], 0, &e)) {
        if (e.type == BATON_DONE) {
            take_answer(k, &e);
        } else if (baton_partition_of(&e) >= 0 && !k->has_left) {
            take_news(k, (uint32_t)baton_partition_of(&e), &e);
        } else if (e.type == BATON_LEASE_ENDED ||
                   (e.type == BATON_SESSION_CLOSED &&
                    e.session == k->session)) {
            k->session = 0;
        }
    }
    if (p->now_ms >= k->change_ms && process_has_load(p) && k->leave_ms == 0) {
        k->change_ms = process_sometime_ms(p, CHANGE_MEAN_MS);
        k->holder.weight =
            (uint32_t)sim_between(random_of(k), 1, SIM_WEIGHT_MAX);
        k->weight_is_set = false;
    }
    call_if_due(k);
    for (uint32_t i = 0; i < p->world->options.partitions_n; i++) {
        work(k, i);
    }
    return p->now_ms + TURN_MS;
}

/* It has no streams but libbaton's. */
const struct process_kind worker_kind = {.bytes = sizeof(struct sim_worker),
                                         .start = start,
                                         .stop = stop,
                                         .turn = turn};
