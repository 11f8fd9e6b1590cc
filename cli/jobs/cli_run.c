#include "cli/jobs/cli_run.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/cli_signals.h"
#include "cli/sessions/cli_name.h"
#include "client/system.h"

#define RETRY_MS 200

struct run_result {
    enum baton_status status;
    uint32_t reason;
    char message[BATON_MESSAGE_BYTES];
    struct jobs_decision decision; /* if it's OK */
};

static void set_result(struct run_result *out, enum baton_status status,
                       const char *message)
{
    out->status = status;
    out->reason = REASON_NONE;
    (void)snprintf(out->message, sizeof out->message, "%s", message);
}

static void read_and_decide(const struct cli_run *r, const Pb__Path *job,
                            struct run_result *out)
{
    Pb__GetJobs get = jobs_query(job, &r->call);
    const Pb__ClientRequest request = request_of(&get.base);
    const struct ask ask = ask_of(&request);
    struct answer answer;
    void *memory = NULL;
    enum baton_status status = client_ask(r->c->b, &ask, &answer);
    const Pb__ClientMessage *m = answer_decode(&answer, &memory);
    if (status != BATON_OK && status != BATON_UNSUPPORTED) {
        set_result(out, status, answer.message);
    } else if (m == NULL || m->result_case != PB__CLIENT_MESSAGE__RESULT_JOBS) {
        set_result(out, BATON_UNSUPPORTED, JOBS_UNSUPPORTED);
    } else {
        status = jobs_decide(&r->call, m->jobs, &out->decision);
        set_result(out, status,
                   status == BATON_OK ? "" : out->decision.refusal);
    }
    answer_free(&answer);
    free(memory);
}

static void call_once(const struct cli_run *r, struct run_result *out)
{
    const struct baton_scope job = cli_scope_view(r->job);
    Pb__Path path = path_of(&job);
    read_and_decide(r, &path, out);
    for (uint32_t i = 0; out->status == BATON_OK && i < out->decision.writes_n;
         i++) {
        struct baton_reply reply = {0};
        Pb__PutKey put = out->decision.writes[i];
        put.group = &path;
        put.writer = (char *)"baton";
        const enum baton_status status =
            ops_command(r->c->b, NULL, &put.base, &reply);
        set_result(out, status, reply.message);
        out->reason = reply.reason;
        baton_reply_free(&reply);
    }
}

/* Cron mails any output, so routine notes go only to a terminal or --json. */
static void say_routine(const struct cli_run *r, const char *text)
{
    if (r->c->json || isatty(STDERR_FILENO)) {
        cli_say(r->c, text);
    }
}

/* Repeats a call through outages and rate limits, until the time is over or a
 * signal comes. */
static void call_until(const struct cli_run *r, uint64_t until_ms,
                       struct run_result *out)
{
    char text[BATON_MESSAGE_BYTES + 64];
    struct pollfd signals = {.fd = cli_signal_fd(), .events = POLLIN};
    bool told = false;
    do {
        call_once(r, out);
        const uint64_t now_ms = client_now_ms();
        const bool raced = out->reason == REASON_KEY_REVISION;
        if (now_ms >= until_ms || !(raced || cli_may_pass(out->status))) {
            return;
        }
        if (!told && !raced) {
            (void)snprintf(text, sizeof text, "retrying for up to %s: %s",
                           cli_span(until_ms - now_ms), out->message);
            say_routine(r, text);
            told = true;
        }
    } while (poll(&signals, 1, RETRY_MS) <= 0);
}

/* A waiter's later reads aren't repeated here, because it must handle events.
 */
static void call_patiently(const struct cli_run *r, struct run_result *out)
{
    uint64_t until_ms = r->asked ? 0 : r->retry_until_ms;
    if (r->call.epoch != 0) {
        until_ms = max_u64(r->retry_until_ms, client_now_ms() + r->patience_ms);
    }
    call_until(r, until_ms, out);
}

/* A waiter asks many times, but prints each warning once. */
static void warn(struct cli_run *r, const char *key,
                 const struct jobs_warning *warning)
{
    char text[1024];
    for (uint32_t i = 0; i < r->warned_n; i++) {
        if (strcmp(r->warned[i], warning->code) == 0) {
            return;
        }
    }
    if (r->warned_n < countof(r->warned)) {
        r->warned[r->warned_n++] = warning->code;
    }
    (void)snprintf(text, sizeof text, "the job %s, key %s: %s",
                   cli_scope_text(r->job), key, warning->message);
    cli_say(r->c, text);
}

/* Reports why COMMAND doesn't run, and returns the exit code. */
static int report_not_run(const struct cli_run *r,
                          const struct jobs_decision *d)
{
    char text[BATON_MESSAGE_BYTES + JOBS_KEY_BYTES_MAX];
    if (d->status == JOBS_FAILED) {
        (void)snprintf(text, sizeof text,
                       "%s has failed at attempt %u, and %s: see baton jobs %s",
                       d->key, d->attempt,
                       d->attempt >= r->call.attempts
                           ? "runs again only with more --attempts"
                           : "a newer period has begun",
                       cli_scope_text(r->job));
        return cli_fail(r->c, BATON_LIMIT, text);
    }
    const char *why = d->status == JOBS_RUNNING
                          ? "is running elsewhere"
                          : "is skipped, because another key is running";
    (void)snprintf(text, sizeof text, "%s %s", d->key,
                   d->status == JOBS_FINISHED ? "has finished already" : why);
    say_routine(r, text);
    return CLI_DONE;
}

static enum run_next back_off(struct cli_run *r, const struct jobs_decision *d)
{
    char text[JOBS_KEY_BYTES_MAX + 128];
    r->pause_ms = d->retry_ms;
    (void)snprintf(text, sizeof text,
                   "%s has failed before: waiting %s for attempt %u", d->key,
                   cli_span(d->retry_ms), d->attempt);
    say_routine(r, text);
    return RUN_BACK_OFF;
}

enum run_next cli_run_begin(struct cli_run *r, uint64_t epoch)
{
    struct run_result result;
    const struct jobs_decision *d = &result.decision;
    r->call.epoch = epoch;
    call_patiently(r, &result);
    /* A waiter outlasts an outage, as that of elect does. */
    if (result.status == BATON_STALE_EPOCH ||
        (epoch == 0 && r->asked && cli_may_pass(result.status))) {
        return RUN_WAIT;
    }
    if (result.status != BATON_OK) {
        r->code = cli_fail(r->c, result.status, result.message);
        return RUN_EXIT;
    }
    r->asked = true;
    for (uint32_t i = 0; i < d->warnings_n; i++) {
        warn(r, d->key, &d->warnings[i]);
    }
    if (d->status == JOBS_BEGUN) {
        memcpy(r->call.key, d->key, sizeof r->call.key);
        r->attempt = d->attempt;
        return RUN_START;
    }
    if (d->status == JOBS_DUE && !(d->busy && r->args.skip_busy)) {
        return d->retry_ms > 0 ? back_off(r, d) : RUN_WAIT;
    }
    if (d->status == JOBS_RUNNING && !r->args.skip) {
        return RUN_WAIT;
    }
    r->code = report_not_run(r, d);
    return RUN_EXIT;
}

int cli_run_finish(struct cli_run *r, const char *error)
{
    struct run_result result;
    char text[BATON_MESSAGE_BYTES + 128];
    ASSERT(r->attempt != 0);
    r->call.finishes = true;
    if (error != NULL) {
        jobs_set_error(&r->call, codec_text(error));
    }
    call_patiently(r, &result);
    if (result.status == BATON_OK) {
        return CLI_DONE;
    }
    (void)snprintf(text, sizeof text,
                   "the command has ended (%s), but recording that failed, so "
                   "it may run again: %s",
                   error != NULL ? error : "exit code 0", result.message);
    return cli_fail(r->c, result.status, text);
}
