#include "sim/library/library_session.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "sim/relay/relay_world.h"
#include "sim/workers/worker_oracle.h"

/* as in the libraries */
#define DEFAULT_TTL_MS 10000u
#define PATIENCE_MS    2000u
#define LEAVE_MS       5000u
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

void library_session_init(struct library_session *s,
                          struct worker_holder *holder, enum library_job job,
                          const struct relay_route *route)
{
    const uint32_t scopes[LIBRARY_JOBS_N][2] = {
        [LIBRARY_BATON] = {WORKER_BATON, WORKER_BATON + 1},
        [LIBRARY_SLOT] = {WORKER_SLOT(0), WORKER_SLOT(WORKER_SLOTS)},
        [LIBRARY_PARTITIONS] = {0, route->process->world->options.partitions_n},
    };
    *s = (struct library_session){.route = *route,
                                  .holder = holder,
                                  .job = job,
                                  .first = scopes[job][0],
                                  .end = scopes[job][1]};
    struct sim_random *random = random_of(s);
    s->id = (uint32_t)sim_random(random);
    s->ttl_ms = sim_chance(random, 600) ? DEFAULT_TTL_MS : SHORT_TTL_MS;
    s->priority = (int)sim_below(random, 3) * 100 - 100;
    s->leave_ms = process_sometime_ms(process_of(s), RUN_MEAN_MS);
    memset(&holder->tasks[s->first], 0,
           (s->end - s->first) * sizeof holder->tasks[0]);
    if (job == LIBRARY_PARTITIONS) {
        s->keeps = sim_chance(random, 600);
        holder->weight = (uint32_t)sim_between(random, 1, SIM_WEIGHT_MAX);
    }
}

/* --- work ----------------------------------------------------------------- */

static void stop_work(struct library_session *s, uint32_t scope)
{
    struct worker_task *t = &s->holder->tasks[scope];
    if (t->leads && t->ends_ms == 0) {
        const bool stuck = process_has_load(process_of(s)) &&
                           sim_chance(random_of(s), STUCK_PERMILLE);
        t->ends_ms = stuck ? now_of(s) + STUCK_MS
                           : process_sometime_ms(process_of(s), STOP_MEAN_MS);
    }
}

static void end_wait(struct library_session *s)
{
    if (s->route.waits && s->may_wait) {
        relay_route_abort(&s->route);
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
        if (t->ends_ms == 0 && s->ttl_ms == DEFAULT_TTL_MS) {
            worker_oracle_expired(oracle_of(s), s->holder, scope);
        }
        *t = (struct worker_task){.session = t->session, .epoch = t->epoch};
        end_wait(s);
        if (s->job != LIBRARY_PARTITIONS) {
            enter(s, LIBRARY_CLOSES);
        }
    }
    return next_ms;
}

/* --- requests ------------------------------------------------------------- */

static void put(json_t *body, const char *field, json_t *value)
{
    const int failed = json_object_set_new(body, field, value);
    ASSERT(failed == 0);
}

static json_t *body_of(const struct library_session *s, const char *op)
{
    return json_pack("{s:s, s:s}", "op", op, "session", s->handle);
}

/* Frees `body`. */
static void post(struct library_session *s, enum library_request request,
                 json_t *body)
{
    struct relay_route *r = &s->route;
    const uint64_t wait_ms = relay_route_number(body, "wait_ms");
    char *json = json_dumps(body, JSON_COMPACT);
    ASSERT(json != NULL);
    const int n = snprintf(r->text, sizeof r->text, "/v1/sessions\n%s", json);
    ASSERT((size_t)n < sizeof r->text);
    s->request = request;
    s->named = json_object_get(body, "partition") != NULL
                   ? (uint32_t)relay_route_number(body, "partition")
                   : WORKER_SCOPES;
    s->may_wait = wait_ms > 0;
    s->calm = false;
    free(json);
    json_decref(body);
    if (process_has_load(r->process) &&
        sim_chance(random_of(s), MOVE_PERMILLE)) {
        relay_route_retry(r);
    }
    relay_route_ask(r, wait_ms + PATIENCE_MS);
}

static void ask_open(struct library_session *s)
{
    const char *name = s->holder->name;
    json_t *body =
        json_pack("{s:s, s:s, s:o, s:i, s:b}", "op", "open", "user",
                  WORKER_GROUP, "id", json_sprintf("%s-%x", name, s->id),
                  "ttl_ms", (int)s->ttl_ms, "long_right", 1);
    if (s->job == LIBRARY_PARTITIONS) {
        put(body, "tab", json_sprintf("%s.%x", name, s->keeps ? 0 : s->id));
        put(body, "partitions", json_integer(s->end));
        put(body, "weight", json_integer(s->holder->weight));
    } else {
        put(body, "priority", json_integer(s->priority));
    }
    if (s->job == LIBRARY_SLOT) {
        put(body, "slots", json_integer(WORKER_SLOTS));
    } else if (s->job == LIBRARY_BATON) {
        put(body, "device", json_string(name));
    }
    post(s, s->job == LIBRARY_SLOT ? LIBRARY_CONTEND : LIBRARY_RENEW, body);
}

static void ask_renewal(struct library_session *s)
{
    json_t *body = body_of(s, "renew");
    if (s->calm) {
        put(body, "seen", json_string(s->seen));
        put(body, "wait_ms", json_integer(wait_ms_of(s)));
    }
    post(s, LIBRARY_RENEW, body);
}

static bool has_contenders(const struct library_session *s)
{
    bool any = false;
    for (size_t i = 0; i < countof(s->contenders); i++) {
        any = any || s->contenders[i][0] != 0;
    }
    return any;
}

static json_t *contenders_body(const struct library_session *s, const char *op)
{
    json_t *list = json_array();
    for (size_t i = 0; i < countof(s->contenders); i++) {
        if (s->contenders[i][0] != 0) {
            (void)json_array_append_new(list, json_string(s->contenders[i]));
        }
    }
    return json_pack("{s:s, s:o}", "op", op, "sessions", list);
}

static json_t *state_of(const struct library_session *s, uint32_t scope)
{
    return json_integer(
        (json_int_t)worker_state(scope, s->holder->tasks[scope].epoch));
}

static void ask_close(struct library_session *s)
{
    s->give_up_ms = s->give_up_ms != 0 ? s->give_up_ms : now_of(s) + s->ttl_ms;
    if (has_contenders(s)) {
        post(s, LIBRARY_CLOSE_CONTENDERS, contenders_body(s, "close"));
        return;
    }
    json_t *body = body_of(s, "close");
    if (s->job == LIBRARY_PARTITIONS) {
        put(body, "detach", json_boolean(s->keeps));
    } else if (s->holder->tasks[s->first].epoch != 0) {
        put(body, "state", state_of(s, s->first));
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

static void ask_as_worker(struct library_session *s)
{
    const uint32_t scope = most_urgent(s);
    if (s->phase == LIBRARY_LEAVES && !s->keeps && s->holder->weight > 0) {
        json_t *body = body_of(s, "update");
        put(body, "weight", json_integer(0));
        post(s, LIBRARY_DROP_WEIGHT, body);
        return;
    }
    /* Yields bring no right, so a long row of them needs renewals. */
    if (scope == s->end || (s->request == LIBRARY_YIELD &&
                            now_of(s) > s->listed_ms + wait_ms_of(s) / 2)) {
        ask_renewal(s);
        return;
    }
    const bool fetches = s->parts[scope].unread && !s->parts[scope].lost;
    json_t *body = body_of(s, fetches ? "renew" : "yield");
    put(body, "partition", json_integer(scope));
    if (!fetches) {
        put(body, "epoch",
            json_integer((json_int_t)s->holder->tasks[scope].epoch));
        put(body, "state", state_of(s, scope));
    }
    post(s, fetches ? LIBRARY_RENEW : LIBRARY_YIELD, body);
}

static void ask(struct library_session *s)
{
    const bool is_open = s->handle[0] != 0;
    if (s->phase == LIBRARY_CLOSES || (is_open && has_contenders(s))) {
        ask_close(s);
    } else if (is_open && s->job == LIBRARY_PARTITIONS) {
        ask_as_worker(s);
    } else if (is_open) {
        ask_renewal(s);
    } else if (s->all_contend) {
        json_t *body = contenders_body(s, "renew");
        put(body, "wait_ms", json_integer(wait_ms_of(s)));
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
        enter(s, LIBRARY_CLOSES);
        return false;
    }
    if (t->epoch == 0) {
        *t = (struct worker_task){.session = strtoull(s->handle, NULL, 10),
                                  .epoch = epoch};
        part->unread = relay_route_number(grant, "state_bytes") > 0;
    }
    if (t->epoch != epoch) {
        return false;
    }
    part->unread = part->unread && scope != s->named;
    if (json_object_get(grant, "state") != NULL ||
        json_object_get(grant, "state_base64") != NULL) {
        coverage_of(s)->library_states++;
        worker_oracle_state(oracle_of(s), worker_state(scope, epoch),
                            relay_route_number(grant, "state"));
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
        c->library_batons += s->job == LIBRARY_BATON;
        c->library_slots += s->job == LIBRARY_SLOT;
        c->library_partitions += s->job == LIBRARY_PARTITIONS;
    }
    if (t->leads) {
        t->until_ms = max_u64(t->until_ms, until_ms);
        worker_oracle_works(oracle_of(s), s->holder, scope);
    }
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
    ASSERT(json_array_size(list) == WORKER_SLOTS);
    s->all_contend = true;
    for (uint32_t i = 0; i < WORKER_SLOTS; i++) {
        const json_t *role = json_array_get(list, i);
        const char *handle = relay_route_text(role, "session");
        if (json_object_get(role, "error") != NULL) {
            s->all_contend = false;
        } else if (relay_route_number(role, "epoch") == 0 ||
                   s->handle[0] != 0) {
            (void)snprintf(s->contenders[i], sizeof s->handle, "%s", handle);
        } else {
            (void)snprintf(s->handle, sizeof s->handle, "%s", handle);
            s->contenders[i][0] = 0;
            s->first = WORKER_SLOT(i);
            s->end = s->first + 1;
            (void)take_grant(s, s->first, role);
        }
    }
    if (!s->all_contend && !s->may_wait && s->handle[0] == 0) {
        s->route.due_ms += wait_ms_of(s);
    }
}

/* Without an answer, the sessions expire. */
static void end_close(struct library_session *s)
{
    s->give_up_ms = 0;
    if (s->request == LIBRARY_CLOSE) {
        s->handle[0] = 0;
    } else {
        memset(s->contenders, 0, sizeof s->contenders);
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
    case LIBRARY_DROP_WEIGHT:
        s->holder->weight = 0;
        take_role(s, answer);
        break;
    case LIBRARY_YIELD:
        s->parts[s->named] =
            (struct library_part){.yielded = s->holder->tasks[s->named].epoch};
        s->holder->tasks[s->named] = (struct worker_task){0};
        break;
    case LIBRARY_CLOSE_CONTENDERS:
    case LIBRARY_CLOSE:
        end_close(s);
        break;
    }
}

void library_session_take(struct library_session *s,
                          const struct process_input *in)
{
    struct route_answer answer;
    if (!relay_route_take_answer(&s->route, in, &answer)) {
        return;
    }
    (void)end_due_work(s);
    if (answer.status == ROUTE_OK) {
        take_answer(s, answer.json);
    } else if (answer.status == ROUTE_GONE) {
        enter(s, LIBRARY_CLOSES);
    } else {
        /* Its name is still in use, or the cluster is full or new. */
        s->route.due_ms += wait_ms_of(s);
    }
    json_decref(answer.json);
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
        owes = owes || (s->holder->tasks[scope].epoch != 0 &&
                        (s->parts[scope].over || !s->keeps));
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

uint64_t library_session_turn(struct library_session *s)
{
    leave_if_due(s);
    const uint64_t work_ms = end_due_work(s);
    if (!relay_route_is_due(&s->route)) {
        return min_u64(work_ms, s->route.due_ms);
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
        return now_of(s);
    }
    if (s->phase == LIBRARY_CLOSED && process_of(s)->client->leaves) {
        return UINT64_MAX;
    }
    if (s->phase == LIBRARY_CLOSED) {
        const struct relay_route route = s->route;
        library_session_init(s, s->holder, s->job, &route);
    }
    ask(s);
    return min_u64(work_ms, s->route.due_ms);
}
