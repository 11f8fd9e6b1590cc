#include "sim/library/once_caller.h"

#include <string.h>

#include "sim/relay/relay_world.h"

#define RUN_MEAN_MS    300u
#define STATUS_MEAN_MS 3000u
/* long enough for the next holder to begin the same key */
#define LATE_MEAN_MS 1000u

#define OLD_KEY_PERMILLE 250u
#define FAILS_PERMILLE   250u
#define LATE_PERMILLE    200u
/* One of so many holders acts like a library of 0.5.0. */
#define RELEASED_EVERY 5u

static struct once_oracle *oracle_of(const struct once_caller *c)
{
    return c->route.process->world->relays->once;
}

static void release_lock(struct once_caller *c)
{
    struct worker_task *lock = &c->holder->tasks[WORKER_LOCK];
    if (lock->leads && lock->epoch == c->run.epoch) {
        lock->ends_ms = c->route.process->now_ms;
    }
}

static void start(struct once_caller *c, uint64_t epoch)
{
    struct sim_process *p = c->route.process;
    uint32_t key = once_oracle_key(oracle_of(c), process_has_load(p));
    if (process_chance(p, OLD_KEY_PERMILLE)) {
        key = (uint32_t)sim_below(&p->client->random, key + 1);
    }
    c->run = (struct once_run){.key = key,
                               .epoch = epoch,
                               .fails = process_chance(p, FAILS_PERMILLE),
                               .backs_off = epoch % RELEASED_EVERY != 1,
                               .asked_us = p->world->now_us};
    c->phase = ONCE_BEGINS;
    c->route.due_ms = p->now_ms;
    once_oracle_asks(oracle_of(c), &c->run);
}

static void end_work(struct once_caller *c)
{
    c->phase = ONCE_FINISHES;
    once_oracle_worked(oracle_of(c), &c->run);
    if (process_chance(c->route.process, LATE_PERMILLE)) {
        release_lock(c);
        c->route.due_ms = process_sometime_ms(c->route.process, LATE_MEAN_MS);
    }
}

static void ask(struct once_caller *c)
{
    const bool begins = c->phase == ONCE_BEGINS;
    json_t *body =
        json_pack("{s:s, s:s, s:o}", "op", begins ? "begin" : "finish", "job",
                  WORKER_LOCK_GROUP, "key", json_sprintf("k%u", c->run.key));
    if (c->run.epoch != 0) {
        relay_route_put(body, "epoch", json_integer((json_int_t)c->run.epoch));
    }
    if (begins && c->run.backs_off) {
        relay_route_put(body, "backoff_ms", json_integer(ONCE_BACKOFF_MS));
    }
    if (begins) {
        relay_route_put(body, "attempts", json_integer(ONCE_ATTEMPTS));
        relay_route_put(body, "device", json_string(c->holder->name));
    } else if (c->run.fails) {
        relay_route_put(body, "error", json_string("the work fails"));
    }
    relay_route_write(&c->route, "/v1/jobs", body);
    relay_route_ask(&c->route, ROUTE_PATIENCE_MS);
}

/* HTTP has no number for the kind of limit. */
static bool lacks_space(const json_t *answer)
{
    return strcmp(relay_route_text(answer, "error"), "LIMIT") == 0 &&
           strstr(relay_route_text(answer, "message"), "delete some") != NULL;
}

void once_caller_take(struct once_caller *c, const struct process_input *in)
{
    struct sim_process *p = c->route.process;
    struct route_answer answer;
    if (!relay_route_take_answer(&c->route, in, &answer)) {
        return;
    }
    const char *status = relay_route_text(answer.json, "status");
    const uint64_t retry_ms = relay_route_number(answer.json, "retry_ms");
    if (retry_ms != 0 && answer.status == ROUTE_OK) {
        once_oracle_paused(oracle_of(c), &c->run, retry_ms);
    }
    if (retry_ms != 0 && c->phase == ONCE_FINISHES) {
        once_oracle_throttled(oracle_of(c), &c->run);
    } else if (lacks_space(answer.json)) {
        once_oracle_no_space(oracle_of(c), &c->run, c->phase != ONCE_BEGINS);
    } else if (answer.status != ROUTE_OK) {
        p->world->coverage.once_fenced += answer.status == ROUTE_CONFLICT;
    } else if (c->phase == ONCE_BEGINS) {
        once_oracle_answered(oracle_of(c), &c->run, status,
                             relay_route_number(answer.json, "attempt"));
    } else {
        once_oracle_recorded(oracle_of(c), &c->run);
    }
    if (strcmp(status, "begun") == 0) {
        c->phase = ONCE_WORKS;
        c->route.due_ms = process_sometime_ms(p, RUN_MEAN_MS);
    } else {
        release_lock(c);
        c->phase = ONCE_IDLE;
        c->route.due_ms = process_sometime_ms(p, STATUS_MEAN_MS);
    }
    json_decref(answer.json);
}

uint64_t once_caller_turn(struct once_caller *c)
{
    const struct worker_task *lock = &c->holder->tasks[WORKER_LOCK];
    if (c->phase == ONCE_IDLE && lock->leads && lock->ends_ms == 0) {
        start(c, lock->epoch);
    } else if (c->phase == ONCE_IDLE && relay_route_is_due(&c->route)) {
        start(c, 0);
    } else if (c->phase == ONCE_WORKS && relay_route_is_due(&c->route)) {
        end_work(c);
    }
    if (relay_route_is_due(&c->route)) {
        ask(c);
    }
    return c->route.due_ms;
}
