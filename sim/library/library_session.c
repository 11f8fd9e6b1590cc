#include "sim/library/library_session.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "sim/relay/relay_world.h"
#include "sim/workers/handover_oracle.h"
#include "sim/workers/lock_oracle.h"
#include "sim/workers/once_oracle.h"
#include "sim/workers/worker_oracle.h"
#include "util/list.h"

/* as in the libraries */
#define DEFAULT_TTL_MS 10000u
#define LEAVE_MS       5000u
#define LATE_ANSWERS   2u
#define WAITS_A_TTL    10u
/* Such a right is on the lease of plain sessions. */
#define SHORT_TTL_MS 4000u

/* longer than the policy's min_tenure_ms, so that hand-offs happen */
#define RUN_MEAN_MS  25000u
#define STOP_MEAN_MS 150u
/* work that ignores its end for longer than the policy's yield_ms */
#define STUCK_PERMILLE 150u
#define STUCK_MS       12000u
/* requests that a balancer gives to another relay */
#define MOVE_PERMILLE 30u

/* Stuck work outlasts the short limit, but not the libraries' default. */
#define SHORT_STOP_MS   6000u
#define DEFAULT_STOP_MS 300000u
#define TRY_PERMILLE    300u
/* of waiting renewals. By that time, the relay has the request. */
#define HANG_UP_PERMILLE 100u
#define HANG_UP_MS       300u
/* After this pause between its turns, a library often finds the lock free. */
#define REST_MEAN_MS 800u

static struct sim_process *process_of(const struct library_session *s)
{
    return s->route.process;
}

static uint64_t now_of(const struct library_session *s)
{
    return process_of(s)->now_ms;
}

static struct sim_random *random_of(const struct library_session *s)
{
    return &process_of(s)->client->random;
}

static struct sim_coverage *coverage_of(const struct library_session *s)
{
    return &process_of(s)->world->coverage;
}

static struct worker_oracle *oracle_of(const struct library_session *s)
{
    return process_of(s)->world->relays->workers;
}

static uint32_t wait_ms_of(const struct library_session *s)
{
    return s->ttl_ms / WAITS_A_TTL;
}

static bool has_jobs(const struct library_session *s)
{
    return process_of(s)->world->options.jobs;
}

static struct handover_oracle *handovers_of(const struct library_session *s)
{
    return process_of(s)->world->relays->handovers;
}

static struct handover_session *record_of(const struct library_session *s,
                                          const char *handle)
{
    return handover_oracle_session(handovers_of(s), strtoull(handle, NULL, 10));
}

static struct worker_term term_of(const struct library_session *s,
                                  uint32_t scope)
{
    return (struct worker_term){scope, s->holder->tasks[scope].epoch};
}

static void draw_job_options(struct library_session *s)
{
    s->stop_ms =
        sim_chance(random_of(s), 300) ? SHORT_STOP_MS : DEFAULT_STOP_MS;
    s->tries = s->job != LIBRARY_PARTITIONS &&
               process_chance(process_of(s), TRY_PERMILLE);
    if (s->job == LIBRARY_LOCK) {
        s->priority = 0;
    }
    /* Only equal workers spread by their processes. */
    if (s->job == LIBRARY_PARTITIONS && sim_chance(random_of(s), 800)) {
        s->holder->weight = 1;
    }
}

void library_session_init(struct library_session *s,
                          struct worker_holder *holder, enum library_job job,
                          const struct relay_route *route)
{
    const uint32_t scopes[LIBRARY_JOBS_N][2] = {
        [LIBRARY_BATON] = {WORKER_BATON, WORKER_BATON + 1},
        [LIBRARY_SLOT] = {WORKER_SLOT(0), WORKER_SLOT(WORKER_SLOTS)},
        [LIBRARY_PARTITIONS] = {0, route->process->world->options.partitions_n},
        [LIBRARY_LOCK] = {WORKER_LOCK, WORKER_LOCK + 1},
    };
    *s = (struct library_session){.route = *route,
                                  .holder = holder,
                                  .job = job,
                                  .began_us = route->process->world->now_us,
                                  .hang_up_ms = UINT64_MAX,
                                  .first = scopes[job][0],
                                  .end = scopes[job][1]};
    struct sim_random *random = random_of(s);
    s->id = (uint32_t)sim_random(random);
    s->ttl_ms = sim_chance(random, 600) ? DEFAULT_TTL_MS : SHORT_TTL_MS;
    s->priority = (int)sim_below(random, 3) * 100 - 100;
    if (process_of(s)->world->options.plain_apps) {
        s->ttl_ms = DEFAULT_TTL_MS;
        s->priority = 0;
    }
    s->leave_ms = process_sometime_ms(process_of(s), RUN_MEAN_MS);
    memset(&holder->tasks[s->first], 0,
           (s->end - s->first) * sizeof holder->tasks[0]);
    if (job == LIBRARY_PARTITIONS) {
        s->keeps = sim_chance(random, 600);
        holder->weight = (uint32_t)sim_between(random, 1, SIM_WEIGHT_MAX);
    }
    if (has_jobs(s)) {
        draw_job_options(s);
    }
    s->own_weight = s->asked_weight = holder->weight;
}

/* --- work ----------------------------------------------------------------- */

static void stop_work(struct library_session *s, uint32_t scope)
{
    struct worker_task *t = &s->holder->tasks[scope];
    if (t->leads && t->ends_ms == 0) {
        const bool stuck = s->job != LIBRARY_LOCK &&
                           process_chance(process_of(s), STUCK_PERMILLE);
        t->ends_ms = stuck ? now_of(s) + STUCK_MS
                           : process_sometime_ms(process_of(s), STOP_MEAN_MS);
    }
}

static void end_wait(struct library_session *s)
{
    if (s->route.waits && s->may_wait) {
        relay_route_abort(&s->route);
    }
    /* Only a close may be sent beside a list that waits. */
    if (s->phase == LIBRARY_CLOSES) {
        shared_renewal_leave(&s->renewal);
    }
}

/* Never goes back to an earlier phase. */
static void enter(struct library_session *s, enum library_phase phase)
{
    if (phase > s->phase) {
        s->phase = phase;
        s->leave_ms = now_of(s) + LEAVE_MS;
        for (uint32_t scope = s->first; scope < s->end; scope++) {
            stop_work(s, scope);
        }
        end_wait(s);
    }
}

/* Ends the work that is due. Returns when the next one is; UINT64_MAX: no work
 * runs. */
static uint64_t end_due_work(struct library_session *s)
{
    uint64_t next_ms = UINT64_MAX;
    for (uint32_t scope = s->first; scope < s->end; scope++) {
        struct worker_task *t = &s->holder->tasks[scope];
        const uint64_t due_ms =
            t->ends_ms != 0 ? min_u64(t->ends_ms, t->until_ms) : t->until_ms;
        if (!t->leads || now_of(s) < due_ms) {
            next_ms = t->leads ? min_u64(next_ms, due_ms) : next_ms;
            continue;
        }
        /* A holder with time to stop renews until its work has ended. */
        const bool stops_slowly = s->stop_ms > 0 && t->ends_ms > t->until_ms &&
                                  !s->parts[scope].lost &&
                                  s->phase < LIBRARY_CLOSES;
        if ((t->ends_ms == 0 || stops_slowly) && s->ttl_ms == DEFAULT_TTL_MS) {
            worker_oracle_expired(oracle_of(s), s->holder, scope);
        }
        *t = (struct worker_task){.session = t->session, .epoch = t->epoch};
        end_wait(s);
        if (has_jobs(s) && s->phase == LIBRARY_LEAVES) {
            s->leave_ms = now_of(s) + LEAVE_MS;
        }
        if (s->job != LIBRARY_PARTITIONS) {
            enter(s, LIBRARY_CLOSES);
        }
    }
    return next_ms;
}

/* --- requests ------------------------------------------------------------- */

static json_t *body_of(const struct library_session *s, const char *op)
{
    return json_pack("{s:s, s:s}", "op", op, "session", s->handle);
}

static uint64_t patience_ms_of(const struct library_session *s)
{
    const uint64_t round_trip_ms = s->route.round_trip_ms;
    return max_u64(max_u64(ROUTE_PATIENCE_MS, round_trip_ms * 3 / 2),
                   min_u64(6 * round_trip_ms, s->ttl_ms / 4));
}

static void note_request(struct library_session *s,
                         enum library_request request, bool may_wait)
{
    s->request = request;
    s->named = WORKER_SCOPES;
    s->may_wait = may_wait;
    s->calm = false;
    s->hang_up_ms = UINT64_MAX;
}

/* Frees `body`. */
static void post(struct library_session *s, enum library_request request,
                 json_t *body)
{
    struct relay_route *r = &s->route;
    const uint64_t wait_ms = relay_route_number(body, "wait_ms");
    note_request(s, request, wait_ms > 0);
    if (json_object_get(body, "partition") != NULL) {
        s->named = (uint32_t)relay_route_number(body, "partition");
    }
    relay_route_write(r, "/v1/sessions", body);
    if (process_chance(r->process, MOVE_PERMILLE)) {
        relay_route_retry(r);
    }
    relay_route_ask(r, wait_ms + patience_ms_of(s));
}

static void put_job_options(const struct library_session *s, json_t *body)
{
    relay_route_put(body, "stop_ms", json_integer(s->stop_ms));
    if (s->tries) {
        relay_route_put(body, "try", json_true());
        relay_route_put(body, "tab", json_sprintf(LOCK_TRY_PREFIX "%x", s->id));
    }
    if (s->job == LIBRARY_PARTITIONS) {
        relay_route_put(body, "process", json_string(s->holder->name));
    } else if (s->job == LIBRARY_LOCK) {
        /* As by the libraries' default, a process is one device. */
        relay_route_put(body, "device",
                        json_sprintf("s%u", process_of(s)->number));
        relay_route_put(body, "in_order", json_true());
    }
}

static void ask_open(struct library_session *s)
{
    const char *name = s->holder->name;
    json_t *body =
        json_pack("{s:s, s:s, s:o, s:i, s:b}", "op", "open", "user",
                  s->job == LIBRARY_LOCK ? WORKER_LOCK_GROUP : WORKER_GROUP,
                  "id", json_sprintf("%s-%x", name, s->id), "ttl_ms",
                  (int)s->ttl_ms, "long_right", 1);
    if (s->job == LIBRARY_PARTITIONS) {
        relay_route_put(body, "tab",
                        json_sprintf("%s.%x", name, s->keeps ? 0 : s->id));
        relay_route_put(body, "partitions", json_integer(s->end));
        relay_route_put(body, "weight", json_integer(s->holder->weight));
    } else {
        relay_route_put(body, "priority", json_integer(s->priority));
    }
    if (s->job == LIBRARY_SLOT) {
        relay_route_put(body, "slots", json_integer(WORKER_SLOTS));
    } else if (s->job == LIBRARY_BATON) {
        relay_route_put(body, "device", json_string(name));
    }
    if (has_jobs(s)) {
        put_job_options(s, body);
    }
    post(s, s->job == LIBRARY_SLOT ? LIBRARY_CONTEND : LIBRARY_RENEW, body);
}

static void on_list_item(struct shared_renewal *renewal,
                         const struct route_answer *answer);

static void join_list(struct library_session *s)
{
    s->renewal = (struct shared_renewal){.route = &s->route,
                                         .handle = s->handle,
                                         .seen = s->calm ? s->seen : NULL,
                                         .wait_ms = wait_ms_of(s),
                                         .patience_ms = patience_ms_of(s),
                                         .answered = on_list_item};
    note_request(s, LIBRARY_RENEW, s->calm);
    if (process_chance(process_of(s), MOVE_PERMILLE)) {
        relay_route_retry(&s->route);
    }
    shared_renewals_add(s->renewals, &s->renewal);
}

static void ask_renewal(struct library_session *s)
{
    if (s->renewals != NULL) {
        join_list(s);
        return;
    }
    json_t *body = body_of(s, "renew");
    if (s->calm) {
        relay_route_put(body, "seen", json_string(s->seen));
        relay_route_put(body, "wait_ms", json_integer(wait_ms_of(s)));
    }
    post(s, LIBRARY_RENEW, body);
    const bool is_waiter = s->may_wait && s->job != LIBRARY_PARTITIONS &&
                           s->holder->tasks[s->first].epoch == 0;
    if (has_jobs(s) && is_waiter && s->ttl_ms == DEFAULT_TTL_MS &&
        process_chance(process_of(s), HANG_UP_PERMILLE)) {
        s->hang_up_ms = now_of(s) + HANG_UP_MS;
    }
}

static bool has_contenders(const struct library_session *s)
{
    bool any = false;
    for (size_t i = 0; i < countof(s->contenders); i++) {
        any = any || s->contenders[i][0] != 0;
    }
    return any;
}

/* Returns the item of a close for a session that has seen no grant. */
static json_t *unseen_item(const char *handle)
{
    return json_pack("{s:s, s:s}", "session", handle, "seen", "0.0.0");
}

static json_t *contenders_body(const struct library_session *s, const char *op)
{
    const bool unseen = has_jobs(s) && strcmp(op, "close") == 0;
    json_t *list = json_array();
    for (size_t i = 0; i < countof(s->contenders); i++) {
        if (s->contenders[i][0] != 0) {
            (void)json_array_append_new(list,
                                        unseen ? unseen_item(s->contenders[i])
                                               : json_string(s->contenders[i]));
        }
    }
    return json_pack("{s:s, s:o}", "op", op, "sessions", list);
}

static json_t *state_of(const struct library_session *s, uint32_t scope)
{
    return json_integer(
        (json_int_t)worker_state(scope, s->holder->tasks[scope].epoch));
}

json_t *library_session_save(struct library_session *s, uint32_t scope)
{
    json_t *body = body_of(s, "save");
    relay_route_put(body, "epoch",
                    json_integer((json_int_t)term_of(s, scope).epoch));
    relay_route_put(body, "sequence", json_integer(++s->sequence));
    if (s->job == LIBRARY_PARTITIONS) {
        relay_route_put(body, "partition", json_integer(scope));
    }
    return body;
}

/* True if a worker's close would lose the state of this partition. */
static bool has_state(const struct library_session *s, uint32_t scope)
{
    return s->holder->tasks[scope].epoch != 0 && !s->parts[scope].unread &&
           !s->parts[scope].left;
}

static void note_dropped_states(const struct library_session *s)
{
    for (uint32_t scope = s->first; has_jobs(s) && scope < s->end; scope++) {
        if (has_state(s, scope)) {
            state_oracle_dropped(handover_oracle_states(handovers_of(s)),
                                 term_of(s, scope));
        }
    }
}

static json_t *begun_of(const struct library_session *s)
{
    json_t *begun = json_object();
    for (uint32_t scope = s->first; scope < s->end; scope++) {
        char name[12];
        (void)snprintf(name, sizeof name, "%u", scope);
        if (s->begun[scope] != 0) {
            relay_route_put(begun, name,
                            json_integer((json_int_t)s->begun[scope]));
        }
    }
    return begun;
}

static void ask_close(struct library_session *s)
{
    if (has_contenders(s)) {
        post(s, LIBRARY_CLOSE_CONTENDERS, contenders_body(s, "close"));
        return;
    }
    if (has_jobs(s) && s->job != LIBRARY_PARTITIONS &&
        s->holder->tasks[s->first].epoch == 0) {
        post(s, LIBRARY_CLOSE,
             json_pack("{s:s, s:[o]}", "op", "close", "sessions",
                       unseen_item(s->handle)));
        return;
    }
    json_t *body = body_of(s, "close");
    if (s->job == LIBRARY_PARTITIONS) {
        note_dropped_states(s);
        if (has_jobs(s)) {
            relay_route_put(body, "begun", begun_of(s));
        }
        relay_route_put(body, "detach", json_boolean(s->keeps));
    } else if (s->holder->tasks[s->first].epoch != 0) {
        relay_route_put(body, "state", state_of(s, s->first));
        /* Released libraries name no epoch, which must be safe until the next
         * grant. Only runs with jobs follow the grants. */
        const struct worker_term term = term_of(s, s->first);
        if (!has_jobs(s) || handover_oracle_is_over(handovers_of(s), term)) {
            relay_route_put(body, "epoch",
                            json_integer((json_int_t)term.epoch));
        }
    }
    post(s, LIBRARY_CLOSE, body);
}

/* Returns a partition that needs a request; `end`: none does. */
static uint32_t most_urgent(const struct library_session *s)
{
    uint32_t unread = s->end;
    for (uint32_t scope = s->first; scope < s->end; scope++) {
        if (s->parts[scope].over && !s->holder->tasks[scope].leads) {
            return scope;
        }
        unread = s->parts[scope].unread ? scope : unread;
    }
    return unread;
}

static void ask_last_save(struct library_session *s, uint32_t scope)
{
    json_t *body = library_session_save(s, scope);
    relay_route_put(body, "state", state_of(s, scope));
    relay_route_put(body, "stopped", json_true());
    post(s, LIBRARY_LEAVE_STATE, body);
}

/* Returns false if no stopped work has a state to leave. */
static bool ask_to_leave_state(struct library_session *s)
{
    for (uint32_t scope = s->first; scope < s->end; scope++) {
        if (has_state(s, scope) && !s->holder->tasks[scope].leads) {
            ask_last_save(s, scope);
            return true;
        }
    }
    return false;
}

/* A worker sheds its partitions when it leaves for good, and while its answers
 * arrive too late to keep a right. Returns false if the cluster has that weight
 * already. */
static bool ask_to_set_weight(struct library_session *s)
{
    const bool sheds = (s->phase == LIBRARY_LEAVES && !s->keeps) ||
                       s->late_answers_n >= LATE_ANSWERS;
    const uint32_t weight = sheds ? 0 : s->own_weight;
    if (weight == s->holder->weight && weight == s->asked_weight) {
        return false;
    }
    json_t *body = body_of(s, "update");
    relay_route_put(body, "weight", json_integer(weight));
    s->asked_weight = weight;
    post(s, LIBRARY_SET_WEIGHT, body);
    return true;
}

static void ask_as_worker(struct library_session *s)
{
    const uint32_t scope = most_urgent(s);
    if (ask_to_set_weight(s)) {
        return;
    }
    /* Yields and saves bring no right, so a long row of them needs renewals. */
    const bool renews =
        (s->request == LIBRARY_YIELD || s->request == LIBRARY_LEAVE_STATE) &&
        now_of(s) > s->listed_ms + wait_ms_of(s) / 2;
    if (has_jobs(s) && s->phase == LIBRARY_LEAVES && scope == s->end &&
        !renews && ask_to_leave_state(s)) {
        return;
    }
    if (scope == s->end || renews) {
        ask_renewal(s);
        return;
    }
    /* The session may still hold a partition that has vanished from an answer.
     * No hand-off waits then, so the yield alone would drop the state. */
    const struct library_part *part = &s->parts[scope];
    if (has_jobs(s) && part->lost && !part->refused && has_state(s, scope)) {
        ask_last_save(s, scope);
        return;
    }
    const bool fetches = part->unread;
    json_t *body = body_of(s, fetches ? "renew" : "yield");
    relay_route_put(body, "partition", json_integer(scope));
    if (!fetches) {
        relay_route_put(
            body, "epoch",
            json_integer((json_int_t)s->holder->tasks[scope].epoch));
        relay_route_put(body, "state", state_of(s, scope));
    }
    post(s, fetches ? LIBRARY_RENEW : LIBRARY_YIELD, body);
}

static void ask(struct library_session *s)
{
    const bool is_open = s->handle[0] != 0;
    if (s->phase == LIBRARY_CLOSES || (is_open && has_contenders(s))) {
        if (s->give_up_ms == 0) {
            s->give_up_ms = now_of(s) + s->ttl_ms;
        }
        if (!s->leaves_states || !ask_to_leave_state(s)) {
            ask_close(s);
        }
    } else if (is_open && s->job == LIBRARY_PARTITIONS) {
        ask_as_worker(s);
    } else if (is_open) {
        ask_renewal(s);
    } else if (s->all_contend) {
        json_t *body = contenders_body(s, "renew");
        relay_route_put(body, "wait_ms", json_integer(wait_ms_of(s)));
        post(s, LIBRARY_CONTEND, body);
    } else {
        ask_open(s);
    }
}

/* --- answers -------------------------------------------------------------- */

/* Returns false if the scope still has the part of another epoch. */
static bool take_grant(struct library_session *s, uint32_t scope,
                       const json_t *grant)
{
    struct worker_task *t = &s->holder->tasks[scope];
    struct library_part *part = &s->parts[scope];
    const uint64_t epoch = relay_route_number(grant, "epoch");
    /* An earlier attempt to yield may still take effect. */
    if (epoch == part->yielded) {
        s->leaves_states = has_jobs(s);
        enter(s, LIBRARY_CLOSES);
        return false;
    }
    const bool is_first = !has_jobs(s) || t->epoch == 0 || part->unread;
    if (t->epoch == 0) {
        *t = (struct worker_task){.session = strtoull(s->handle, NULL, 10),
                                  .epoch = epoch};
        part->unread = relay_route_number(grant, "state_bytes") > 0;
    }
    if (t->epoch != epoch) {
        return false;
    }
    part->unread = part->unread && scope != s->named;
    /* Later answers may have the term's own saved progress. */
    if (is_first && (json_object_get(grant, "state") != NULL ||
                     json_object_get(grant, "state_base64") != NULL)) {
        part->state = relay_route_number(grant, "state");
        coverage_of(s)->library_states++;
        worker_oracle_state(oracle_of(s), worker_state(scope, epoch),
                            part->state);
    }
    if (relay_route_number(grant, "yield_ms") > 0 && !part->over) {
        coverage_of(s)->library_handoffs++;
        part->over = true;
        stop_work(s, scope);
    }
    return true;
}

/* Begins or extends the work. */
static void take_right(struct library_session *s, uint32_t scope,
                       uint64_t until_ms)
{
    struct worker_task *t = &s->holder->tasks[scope];
    const struct library_part *part = &s->parts[scope];
    if (!t->leads && !part->unread && !part->over && s->phase == LIBRARY_RUNS &&
        until_ms > now_of(s) + wait_ms_of(s)) {
        struct sim_coverage *c = coverage_of(s);
        t->leads = true;
        s->begun[scope] = t->epoch;
        handover_oracle_begins(handovers_of(s), term_of(s, scope), part->state);
        c->library_batons += s->job == LIBRARY_BATON;
        c->library_slots += s->job == LIBRARY_SLOT;
        c->library_partitions += s->job == LIBRARY_PARTITIONS;
    }
    if (t->leads) {
        t->until_ms = max_u64(t->until_ms, until_ms);
        worker_oracle_works(oracle_of(s), s->holder, scope);
    }
}

static void note_renewal(const struct library_session *s, const char *handle)
{
    record_of(s, handle)->stop_ms = s->stop_ms;
}

static void take_role(struct library_session *s, const json_t *role)
{
    const json_t *grants[WORKER_SCOPES] = {NULL};
    const json_t *list = json_object_get(role, "partitions");
    const uint64_t leads_ms = relay_route_number(role, "leads_ms");
    s->calm = strcmp(s->seen, relay_route_text(role, "seen")) == 0;
    s->listed_ms = now_of(s);
    coverage_of(s)->library_waits_ended += s->may_wait && !s->calm;
    (void)snprintf(s->seen, sizeof s->seen, "%s",
                   relay_route_text(role, "seen"));
    (void)snprintf(s->handle, sizeof s->handle, "%s",
                   relay_route_text(role, "session"));
    note_renewal(s, s->handle);
    grants[s->first] = list == NULL && leads_ms > 0 ? role : NULL;
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *grant = json_array_get(list, i);
        const uint64_t partition = relay_route_number(grant, "partition");
        ASSERT(partition < s->end);
        grants[partition] = grant;
    }
    for (uint32_t scope = s->first; scope < s->end; scope++) {
        struct library_part *part = &s->parts[scope];
        if (grants[scope] != NULL && take_grant(s, scope, grants[scope])) {
            take_right(s, scope, s->route.sent_ms + leads_ms);
        } else if (part->unread) {
            /* A yield could complete a hand-off without the unread state. */
            *part = (struct library_part){.yielded = part->yielded};
            s->holder->tasks[scope] = (struct worker_task){0};
        } else if (s->holder->tasks[scope].epoch != 0 && !part->lost) {
            coverage_of(s)->library_losses++;
            part->over = true;
            part->lost = true;
            stop_work(s, scope);
        }
    }
}

/* Keeps the first contender that leads. Its next renewal brings the right. */
static void take_contenders(struct library_session *s, const json_t *list)
{
    ASSERT(s->tries || json_array_size(list) == WORKER_SLOTS);
    s->all_contend = true;
    for (uint32_t at = 0; at < json_array_size(list); at++) {
        const json_t *role = json_array_get(list, at);
        const uint32_t i =
            s->tries ? (uint32_t)relay_route_number(role, "slot") : at;
        ASSERT(i < WORKER_SLOTS);
        const char *handle = relay_route_text(role, "session");
        if (json_object_get(role, "error") != NULL) {
            s->all_contend = false;
            continue;
        }
        note_renewal(s, handle);
        if (relay_route_number(role, "epoch") == 0 || s->handle[0] != 0) {
            (void)snprintf(s->contenders[i], sizeof s->handle, "%s", handle);
        } else {
            (void)snprintf(s->handle, sizeof s->handle, "%s", handle);
            s->contenders[i][0] = 0;
            s->first = WORKER_SLOT(i);
            s->end = s->first + 1;
            (void)take_grant(s, s->first, role);
        }
    }
    if (s->tries && s->handle[0] == 0) {
        enter(s, LIBRARY_CLOSES);
    } else if (!s->all_contend && !s->may_wait && s->handle[0] == 0) {
        s->route.due_ms += wait_ms_of(s);
    }
}

/* Without an answer, the sessions expire. */
static void end_close(struct library_session *s)
{
    s->give_up_ms = 0;
    s->leaves_states = false;
    if (s->request == LIBRARY_CLOSE) {
        s->handle[0] = 0;
    } else {
        memset(s->contenders, 0, sizeof s->contenders);
    }
}

/* A candidate passes on a grant that keeps arriving too late for a term. */
static void note_latency(struct library_session *s)
{
    const uint64_t took_ms = now_of(s) - s->route.sent_ms;
    const uint64_t wait_ms = s->may_wait ? wait_ms_of(s) : 0;
    const struct worker_task *t = &s->holder->tasks[s->first];
    if (took_ms >= wait_ms) {
        s->route.round_trip_ms =
            (s->route.round_trip_ms + took_ms - wait_ms) / 2;
    }
    if (took_ms < s->ttl_ms / 3) {
        s->late_answers_n = 0;
    } else if (took_ms > s->ttl_ms / 2) {
        s->late_answers_n++;
    }
    if (s->late_answers_n >= LATE_ANSWERS && s->job != LIBRARY_PARTITIONS &&
        t->epoch != 0 && !t->leads) {
        enter(s, LIBRARY_CLOSES);
    }
}

static void take_answer(struct library_session *s, const json_t *answer)
{
    switch (s->request) {
    case LIBRARY_RENEW:
        take_role(s, answer);
        break;
    case LIBRARY_CONTEND:
        take_contenders(s, json_object_get(answer, "sessions"));
        break;
    case LIBRARY_SET_WEIGHT:
        s->holder->weight = s->asked_weight;
        take_role(s, answer);
        break;
    case LIBRARY_YIELD:
        s->parts[s->named] =
            (struct library_part){.yielded = s->holder->tasks[s->named].epoch};
        s->holder->tasks[s->named] = (struct worker_task){0};
        break;
    case LIBRARY_LEAVE_STATE:
        s->give_up_ms = 0;
        s->parts[s->named].left = true;
        state_oracle_left(handover_oracle_states(handovers_of(s)),
                          term_of(s, s->named));
        break;
    case LIBRARY_CLOSE:
        if (s->renewals != NULL) {
            memcpy(s->renewals->closed, s->handle, sizeof s->handle);
        }
        end_close(s);
        break;
    case LIBRARY_CLOSE_CONTENDERS:
        end_close(s);
        break;
    }
}

static void take_response(struct library_session *s, struct route_answer answer)
{
    (void)end_due_work(s);
    if (answer.status == ROUTE_OK) {
        take_answer(s, answer.json);
        note_latency(s);
    } else if (answer.status == ROUTE_GONE) {
        enter(s, LIBRARY_CLOSES);
    } else if (json_is_true(json_object_get(answer.json, "held"))) {
        ASSERT(s->tries);
        if (s->job == LIBRARY_LOCK) {
            lock_oracle_refused(process_of(s)->world->relays->lock,
                                s->began_us);
        }
        enter(s, LIBRARY_CLOSES);
    } else if (s->leaves_states && s->request == LIBRARY_LEAVE_STATE) {
        /* The libraries report the refusal, and go on with the next state. */
        state_oracle_dropped(handover_oracle_states(handovers_of(s)),
                             term_of(s, s->named));
        s->holder->tasks[s->named] = (struct worker_task){0};
    } else if (s->request == LIBRARY_LEAVE_STATE && s->parts[s->named].lost) {
        /* The yield follows. The libraries report all other refusals. */
        s->parts[s->named].refused = true;
        if (strcmp(relay_route_text(answer.json, "error"), "STALE_EPOCH") !=
            0) {
            state_oracle_dropped(handover_oracle_states(handovers_of(s)),
                                 term_of(s, s->named));
        }
    } else {
        /* Its name is still in use, or the cluster is full or new. */
        s->route.due_ms += wait_ms_of(s);
    }
}

static void on_list_item(struct shared_renewal *renewal,
                         const struct route_answer *answer)
{
    take_response(LIST_OWNER(renewal, struct library_session, renewal),
                  *answer);
}

void library_session_take(struct library_session *s,
                          const struct process_input *in)
{
    struct route_answer answer;
    if (relay_route_take_answer(&s->route, in, &answer)) {
        take_response(s, answer);
        json_decref(answer.json);
    }
    /* The end of an idle connection must not begin a second renewal. */
    if (s->renewal.place != NULL) {
        s->route.due_ms = UINT64_MAX;
    }
}

/* --- the turn ------------------------------------------------------------- */

/* True if only the close is left to do. */
static bool is_spent(const struct library_session *s, bool works)
{
    const bool leaves = s->phase == LIBRARY_LEAVES;
    const struct library_part *only = &s->parts[s->first];
    if (s->job != LIBRARY_PARTITIONS) {
        return works ? only->lost : only->over || leaves;
    }
    bool owes = false;
    for (uint32_t scope = s->first; scope < s->end; scope++) {
        const bool awaits_yield = s->holder->tasks[scope].epoch != 0 &&
                                  (s->parts[scope].over || !s->keeps);
        owes = owes || (has_jobs(s) ? has_state(s, scope) : awaits_yield);
    }
    return leaves && !works && (!owes || now_of(s) >= s->leave_ms);
}

static void leave_if_due(struct library_session *s)
{
    struct sim_process *p = process_of(s);
    const bool due = s->phase == LIBRARY_RUNS && p->now_ms >= s->leave_ms;
    if (p->client->leaves || (due && process_has_load(p))) {
        enter(s, LIBRARY_LEAVES);
    }
}

/* The caller goes away without a close. */
static void hang_up_if_due(struct library_session *s)
{
    if (now_of(s) < s->hang_up_ms) {
        return;
    }
    s->hang_up_ms = UINT64_MAX;
    if (s->route.waits) {
        process_log(process_of(s), "hangs up on %s", s->handle);
        record_of(s, s->handle)->hung_up_us = process_of(s)->world->now_us;
        s->handle[0] = 0;
        enter(s, LIBRARY_CLOSES);
    }
}

/* Without load, the lock is needed only until the last key has ended. */
static bool contends_again(const struct library_session *s)
{
    const struct sim_process *p = process_of(s);
    return !p->client->leaves &&
           (s->job != LIBRARY_LOCK || process_has_load(p) ||
            !once_oracle_converged(p->world->relays->once, false));
}

uint64_t library_session_turn(struct library_session *s)
{
    hang_up_if_due(s);
    leave_if_due(s);
    const uint64_t work_ms = end_due_work(s);
    if (!relay_route_is_due(&s->route)) {
        return min_u64(work_ms, min_u64(s->route.due_ms, s->hang_up_ms));
    }
    if (is_spent(s, work_ms != UINT64_MAX)) {
        enter(s, LIBRARY_CLOSES);
    }
    if (s->give_up_ms != 0 && now_of(s) >= s->give_up_ms) {
        end_close(s);
    }
    if (s->phase == LIBRARY_CLOSES && work_ms != UINT64_MAX) {
        return work_ms;
    }
    if (s->phase == LIBRARY_CLOSES && s->handle[0] == 0 && !has_contenders(s)) {
        s->phase = LIBRARY_CLOSED;
        if (s->job == LIBRARY_LOCK) {
            s->route.due_ms = process_sometime_ms(process_of(s), REST_MEAN_MS);
        }
        return now_of(s);
    }
    if (s->phase == LIBRARY_CLOSED && !contends_again(s)) {
        return UINT64_MAX;
    }
    if (s->phase == LIBRARY_CLOSED) {
        const struct relay_route route = s->route;
        struct shared_renewals *renewals = s->renewals;
        library_session_init(s, s->holder, s->job, &route);
        s->renewals = renewals;
    }
    ask(s);
    return min_u64(work_ms, min_u64(s->route.due_ms, s->hang_up_ms));
}
