#include "cli/jobs/cli_run.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "cli/cli_signals.h"
#include "cli/sessions/cli_name.h"
#include "cli/state/cli_keys.h"
#include "client/system.h"
#include "host/system_clock.h"
#include "util/text/utf8.h"

#define RETRY_MS 200

static struct period_clock read_clock(void)
{
    const uint64_t utc_ms = system_clock_ms(CLOCK_REALTIME);
    const time_t seconds = (time_t)(utc_ms / 1000);
    struct tm local = {0};
    tzset();
    (void)localtime_r(&seconds, &local);
    return (struct period_clock){utc_ms,
                                 utc_ms + (uint64_t)(local.tm_gmtoff * 1000)};
}

int cli_run_prepare(struct cli_run *r)
{
    struct jobs_call *call = &r->call;
    if (r->every == NULL && r->key == NULL) {
        return cli_usage(r->c, "--every or --key is missing");
    }
    if (r->every != NULL && (!cli_long_duration(r->every, &call->every_ms) ||
                             call->every_ms < PERIOD_MIN_MS)) {
        return cli_usage(r->c,
                         "--every must be a duration from 1s to 3650d, such as "
                         "5m, 1h or 1d, not \"%s\"",
                         r->every);
    }
    if (r->key != NULL &&
        (r->key[0] == '\0' ||
         !utf8_is_text(codec_text(r->key), JOBS_KEY_BYTES_MAX))) {
        return cli_usage(r->c,
                         "--key must be 1 to %d bytes of UTF-8 without control "
                         "characters",
                         JOBS_KEY_BYTES_MAX);
    }
    if (r->attempts > JOBS_ATTEMPTS_MAX) {
        return cli_usage(r->c, "--attempts must be from 1 to %d",
                         JOBS_ATTEMPTS_MAX);
    }
    (void)snprintf(call->key, sizeof call->key, "%s",
                   r->key != NULL ? r->key : "");
    (void)snprintf(call->device, sizeof call->device, "%s", r->device);
    call->attempts = (uint32_t)r->attempts;
    call->clock = read_clock();
    return CLI_DONE;
}

/* --- calls ---------------------------------------------------------------- */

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

/* Repeats a call that writes, until the patience ends or a signal comes. */
static void call_patiently(const struct cli_run *r, struct run_result *out)
{
    const uint64_t until_ms = client_now_ms() + r->patience_ms;
    struct pollfd signals = {.fd = cli_signal_fd(), .events = POLLIN};
    do {
        call_once(r, out);
    } while (
        r->call.epoch != 0 &&
        (cli_may_pass(out->status) || out->reason == REASON_KEY_REVISION) &&
        client_now_ms() < until_ms && poll(&signals, 1, RETRY_MS) <= 0);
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
                       d->attempt >= r->attempts
                           ? "runs again only with more --attempts"
                           : "a newer period has begun",
                       cli_scope_text(r->job));
        return cli_fail(r->c, BATON_LIMIT, text);
    }
    /* Cron mails any output, and this is the usual case. */
    if (r->c->json || isatty(STDERR_FILENO)) {
        (void)snprintf(text, sizeof text, "%s %s", d->key,
                       d->status == JOBS_FINISHED ? "has finished already"
                                                  : "is running elsewhere");
        cli_say(r->c, text);
    }
    return CLI_DONE;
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
    if (d->status == JOBS_BEGUN) {
        memcpy(r->call.key, d->key, sizeof r->call.key);
        r->attempt = d->attempt;
        return RUN_START;
    }
    if (d->status == JOBS_DUE || (d->status == JOBS_RUNNING && !r->skip)) {
        return RUN_WAIT;
    }
    r->code = report_not_run(r, d);
    return RUN_EXIT;
}

int cli_run_finish(struct cli_run *r, struct guard_end end)
{
    struct run_result result;
    char text[BATON_MESSAGE_BYTES + 128];
    ASSERT(r->attempt != 0);
    r->call.finishes = true;
    if (end.code != 0 || end.error != 0) {
        jobs_set_error(&r->call, codec_text(guard_end_text(end)));
    }
    call_patiently(r, &result);
    if (result.status == BATON_OK) {
        return CLI_DONE;
    }
    (void)snprintf(text, sizeof text,
                   "the command has ended (%s), but recording that failed, so "
                   "it may run again: %s",
                   guard_end_text(end), result.message);
    return cli_fail(r->c, result.status, text);
}
