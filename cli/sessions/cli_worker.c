/*   granted, and its state is in the file
 *                   v
 *               COMMAND runs --asked to yield--> SIGTERM .. SIGKILL --> yield
 *                   |  '-------lost-----------> SIGKILL --> stopped
 *                   |--fails, with --retry--> it starts again after a backoff
 *                   '--exits by itself--> all others are ended, and we exit
 *
 * Each COMMAND has a guard of its own (cli_guard.h). Events only note what is
 * wanted. settle() does it, once the partition's last COMMAND has ended. */
#include "cli/sessions/cli_worker.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "cli/cli_signals.h"
#include "cli/sessions/cli_descendants.h"
#include "cli/sessions/cli_guard.h"
#include "cli/sessions/cli_name.h"
#include "cli/sessions/cli_outcome.h"
#include "cli/sessions/cli_state_files.h"
#include "cli/sessions/cli_term_state.h"
#include "client/events.h"
#include "client/system.h"
#include "domain/partition.h"
#include "domain/reasons.h"
#include "host/descriptors.h"
#include "util/backoff.h"

#define LEAVE_MS 2000
/* A worker that leaves waits this long for each request to yield. Other
 * hand-offs can delay one by the policy's yield_ms. */
#define HAND_OVER_MS 5000
/* Each attempt to join another numbering costs an entry in the log. */
#define REJOIN_MS    1000
#define RETRY_MIN_MS 500u
#define RETRY_MAX_MS 30000u
/* A failure is shown for this long, and a run that lasts as long was healthy.
 */
#define FAILING_MS ((uint64_t)3 * RETRY_MAX_MS)
/* No answer is needed: if a yield or a confirmation is lost, time decides. */
static const struct baton_call unawaited = {.tag = 1};

struct partition {
    char name[BATON_PARTITION_NAME_BYTES];
    uint64_t epoch;    /* under which we hold it; 0: we don't */
    uint64_t given_up; /* the last epoch that we were asked to yield */
    uint64_t granted;  /* the last epoch that we got */
    uint64_t filed;    /* the epoch to which the state's file belongs */
    uint64_t finished; /* the epoch under which COMMAND ran to completion */
    bool has_state;    /* `granted` came with one */
    bool asking;       /* a call to fetch or yield a state is under way */
    bool owes_yield;
    uint64_t owes_stopped;    /* a lost epoch that a successor waits for */
    struct guard guard;       /* pid 0: COMMAND doesn't run */
    struct guard_until until; /* as the guard knows it */
    bool ending;              /* COMMAND's end is our doing */
    bool asked;               /* COMMAND got time to stop */
    uint32_t failures_n;      /* in a row */
    uint64_t retry_ms;        /* COMMAND doesn't start before */
};

struct working {
    struct cli *c;
    const struct cli_worker *o;
    uint32_t warn_ms; /* SIGTERM is sent this long before the right ends */
    uint8_t secret[BATON_SECRET_BYTES];
    uint64_t session; /* the last one; 0: none yet */
    bool joined;      /* that session is open */
    uint64_t join_ms; /* not 0: we wait for another numbering to end */
    bool leaving;     /* `code` is set */
    int code;
    uint32_t signals_n;
    bool adopts; /* the processes of a killed guard become our children */
    struct rlimit files; /* before we raised it */
    struct state_files states;
    uint32_t running_n;
    uint64_t extended_ms;
    struct partition *all;
    struct pollfd *fds; /* events, signals, and one for each running COMMAND */
};

static struct baton_handover held(const struct working *w,
                                  const struct partition *p, uint64_t epoch)
{
    return (struct baton_handover){
        .scope = {w->o->group->namespace_name, w->o->group->group, p->name},
        .session = w->session,
        .epoch = epoch};
}

/* Leaves a quarter of the warning time for SIGKILL to take effect. */
static struct guard_until right_until(const struct working *w,
                                      const struct partition *p)
{
    const struct baton_handover h = held(w, p, p->epoch);
    /* Read the clock first, so that a delay can only move the end forward. */
    const uint64_t now_ms = client_now_ms();
    const uint64_t end_ms = now_ms + baton_leads_ms(w->c->b, &h);
    return (struct guard_until){.term_ms = end_ms - min_u64(end_ms, w->warn_ms),
                                .kill_ms =
                                    end_ms - min_u64(end_ms, w->warn_ms / 4)};
}

/* Sends SIGTERM now and SIGKILL within `within_ms`. */
static void stop(struct partition *p, uint64_t within_ms,
                 enum guard_cause cause)
{
    if (p->guard.pid != 0) {
        p->ending = true;
        p->asked |= within_ms > 0;
        guard_stop(&p->guard, client_now_ms() + within_ms, cause);
    }
}

static void leave(struct working *w, int code)
{
    if (w->leaving) {
        return;
    }
    w->leaving = true;
    w->code = code;
    for (uint32_t i = 0; i < w->o->partitions_n; i++) {
        stop(&w->all[i], max_u64(w->warn_ms, w->o->stop_ms), GUARD_LEAVING);
    }
}

/* --- one partition -------------------------------------------------------- */

static void fail_to_start(struct working *w, const struct partition *p,
                          int error)
{
    char text[256];
    if (w->leaving) {
        return;
    }
    (void)snprintf(text, sizeof text,
                   "can't start the command for %s: %s. Each partition takes a "
                   "descriptor and two processes, and a worker that is alone "
                   "gets all: raise the limits (ulimit -n, -u), or use a "
                   "library",
                   p->name, strerror(error));
    leave(w, cli_fail(w->c, BATON_UNAVAILABLE, text));
}

static void start(struct working *w, struct partition *p)
{
    char scope[SCOPE_BYTES];
    p->until = right_until(w, p);
    if (client_now_ms() >= p->until.term_ms) {
        return; /* until the lease is renewed */
    }
    (void)snprintf(scope, sizeof scope, "%s/%s", cli_scope_text(w->o->group),
                   p->name);
    const struct guard_partition which = {
        (uint32_t)(p - w->all), w->o->partitions_n, w->files,
        state_files_path(&w->states, p->name), w->o->stop_ms};
    if (!guard_open_for(&p->guard, scope, w->o->command, which)) {
        fail_to_start(w, p, errno);
        return;
    }
    p->ending = p->asked = false;
    w->running_n++;
    guard_start(&p->guard, p->epoch, p->until);
}

/* The tag of a call about a state names its epoch and its partition. */
static struct baton_call call_about(const struct working *w,
                                    struct partition *p, uint64_t epoch)
{
    p->asking = true;
    return (struct baton_call){.tag = epoch * BATON_PARTITIONS_MAX +
                                      (uint64_t)(p - w->all)};
}

static void file_state(struct working *w, struct partition *p,
                       struct bytes state)
{
    char text[PATH_MAX + 128];
    p->filed = p->granted;
    if (!state_files_write(&w->states, p->name, state) && !w->leaving) {
        (void)snprintf(text, sizeof text, "can't write %s: %s", w->states.path,
                       strerror(errno));
        leave(w, cli_fail(w->c, BATON_UNAVAILABLE, text));
    }
}

static void fetch_state(struct working *w, struct partition *p)
{
    if (!p->has_state) {
        file_state(w, p, (struct bytes){NULL, 0});
        return;
    }
    const struct baton_handover h = held(w, p, p->epoch);
    const struct baton_call call = call_about(w, p, p->epoch);
    p->asking = baton_state(w->c->b, &call, &h, NULL) == BATON_OK;
}

static void yield_without_state(struct working *w, const struct partition *p,
                                uint64_t epoch, const char *why)
{
    const struct baton_handover h = held(w, p, epoch);
    (void)fprintf(stderr, "baton: %s moves without its state: %s\n", p->name,
                  why);
    (void)baton_yield(w->c->b, &unawaited, &h, NULL);
}

static void yield(struct working *w, struct partition *p)
{
    uint8_t state[BATON_STATE_BYTES_MAX + 1];
    struct baton_handover h = held(w, p, p->given_up);
    h.state = state;
    if (p->filed == h.epoch) {
        h.state_n = state_files_read(&w->states, p->name, state, sizeof state);
    }
    p->owes_yield = false;
    if (h.state_n > BATON_STATE_BYTES_MAX) {
        yield_without_state(w, p, h.epoch, "the file has more than 64 KiB");
        return;
    }
    if (p->filed == h.epoch && state_files_emptied(&w->states, p->name)) {
        (void)term_state_save(w->c->b, &unawaited, &h, NULL);
    }
    const struct baton_call call = call_about(w, p, h.epoch);
    p->asking = baton_yield(w->c->b, &call, &h, NULL) == BATON_OK;
}

/* Takes the answer to a fetch or a yield. */
static void take_answer(struct working *w, const struct baton_event *e)
{
    const uint64_t epoch = e->tag / BATON_PARTITIONS_MAX;
    struct partition *p = &w->all[e->tag % BATON_PARTITIONS_MAX];
    const struct baton_reply *r = e->reply;
    p->asking = false;
    if (epoch != p->epoch) {
        return;
    }
    if (p->filed != epoch && r->status == BATON_OK) {
        file_state(w, p, (struct bytes){r->state, r->state_n});
    } else if (p->filed != epoch && !cli_may_pass(r->status)) {
        (void)fprintf(stderr, "baton: %s begins without its state: %s\n",
                      p->name, r->message);
        p->has_state = false;
    } else if (r->reason == REASON_STATE_BYTES ||
               r->reason == REASON_STATES_CLUSTER ||
               r->reason == REASON_STATES_SHARE) {
        yield_without_state(w, p, epoch, r->message);
    }
}

static void settle(struct working *w, struct partition *p)
{
    if (p->guard.pid != 0) {
        return;
    }
    if (p->owes_stopped != 0) {
        const struct baton_handover h = held(w, p, p->owes_stopped);
        (void)baton_stopped(w->c->b, &unawaited, &h);
        p->owes_stopped = 0;
    }
    if (!p->asking && p->epoch > p->filed) {
        fetch_state(w, p);
    }
    /* A state that COMMAND never saw is fetched, too, and handed on. */
    if (p->asking || p->epoch > p->filed) {
        return;
    }
    if (p->owes_yield) {
        yield(w, p);
    }
    if (p->epoch > p->given_up && !w->leaving &&
        client_now_ms() >= p->retry_ms) {
        start(w, p);
    }
}

/* Writes the key that `baton partitions` shows. */
static void show_failure(const struct working *w, const struct partition *p,
                         const char *error)
{
    char key[sizeof FAILING_KEY_PREFIX + BATON_PARTITION_NAME_BYTES];
    char value[128];
    struct json_writer json;
    (void)snprintf(key, sizeof key, FAILING_KEY_PREFIX "%s", p->name);
    json_init(&json, value, sizeof value);
    json_object_begin(&json);
    json_put_text(&json, "error", error);
    json_put_number(&json, "failures", p->failures_n);
    json_object_end(&json);
    const struct baton_handover h = held(w, p, p->epoch);
    const struct ops_ordered how = {.call = &unawaited, .fence = &h.scope};
    const struct baton_write write = {.scope = cli_scope_view(w->o->group),
                                      .key = key,
                                      .value = value,
                                      .value_n = json_finish(&json),
                                      .ttl_ms = FAILING_MS,
                                      .epoch = p->epoch,
                                      .writer = "baton"};
    (void)ops_set(w->c->b, how, &write, NULL);
}

static void retry_later(const struct working *w, struct partition *p,
                        const char *error)
{
    static const struct backoff backoff = {RETRY_MIN_MS, RETRY_MAX_MS};
    char text[160];
    const uint64_t now_ms = client_now_ms();
    p->failures_n = now_ms < p->retry_ms + FAILING_MS ? p->failures_n + 1 : 1;
    p->retry_ms = now_ms + backoff_ms(backoff, p->failures_n);
    (void)snprintf(text, sizeof text,
                   "%s has failed (%s), and starts again in %s", p->name, error,
                   cli_span(p->retry_ms - now_ms));
    cli_say(w->c, text);
    show_failure(w, p, error);
}

static void look_at_guard(struct working *w, struct partition *p)
{
    struct guard_end end;
    if (p->guard.pid == 0 || guard_hear(&p->guard, &end) != GUARD_ENDED) {
        return;
    }
    w->running_n--;
    if (p->guard.pid == 0) {
        /* The guard was killed. Nothing tells its COMMAND's processes from
         * those of the others, so all must end before a successor begins. */
        leave(w, end.code);
        if (w->adopts) {
            descendants_sweep();
        }
        outcome_report_signals(w->c, &end, p->name);
        return;
    }
    guard_close(&p->guard);
    outcome_report_signals(w->c, &end, p->name);
    if (p->asked && end.signo == SIGKILL) {
        (void)fprintf(stderr,
                      "baton: the command of %s " GUARD_KILLED_TEXT "\n",
                      p->name);
    }
    if (end.error != 0) {
        fail_to_start(w, p, end.error);
    } else if (!p->ending && client_now_ms() < p->until.term_ms) {
        if (w->o->retry && end.code != 0 && !w->leaving) {
            retry_later(w, p, guard_end_text(end));
        } else {
            p->finished = end.code == 0 && w->signals_n == 0 ? p->epoch : 0;
            leave(w, end.code);
        }
    }
}

static void extend(struct working *w, struct partition *p, uint64_t now_ms)
{
    if (now_ms >= p->until.kill_ms + w->warn_ms / 4) {
        /* The right is over, and the guard hasn't ended COMMAND. */
        (void)kill(p->guard.pid, SIGKILL);
    } else if (now_ms >= p->until.term_ms) {
        p->ending = true; /* the guard has sent SIGTERM */
    } else if (p->epoch != 0) {
        p->until = right_until(w, p);
        guard_extend(&p->guard, p->until);
    }
}

/* --- the worker ----------------------------------------------------------- */

static void take_event(struct working *w, const struct baton_event *e)
{
    const int number = baton_partition_of(e);
    if (e->type == BATON_LEASE_ENDED ||
        (e->type == BATON_SESSION_CLOSED && e->session == w->session)) {
        w->joined = false; /* each partition had its BATON_LOST */
    }
    if (e->type == BATON_DONE && e->tag >= BATON_PARTITIONS_MAX) {
        take_answer(w, e);
    }
    if (number < 0 || (uint32_t)number >= w->o->partitions_n) {
        return;
    }
    struct partition *p = &w->all[number];
    if (e->type == BATON_GRANTED) {
        /* The same epoch again, after a late lease, names no state. */
        p->has_state =
            e->epoch == p->granted ? p->has_state : e->state_bytes > 0;
        p->epoch = p->granted = e->epoch;
    } else if (e->type == BATON_YIELD) {
        p->given_up = e->epoch;
        p->owes_yield = true;
        stop(p, guard_yield_ms(e->deadline_ms, w->o->stop_ms), GUARD_HANDOFF);
    } else if (e->type == BATON_LOST) {
        p->epoch = 0;
        p->owes_yield = false;
        if (p->guard.pid != 0 && baton_stopping(w->c->b)) {
            p->owes_stopped = e->epoch;
        }
        /* The right may have run out, so there's no time for SIGTERM. */
        stop(p, 0, GUARD_LOST);
    }
}

/* COMMAND gets the signal instead of SIGTERM, and all the time that it needs.
 */
static void take_signal(struct working *w)
{
    const int signo = cli_signalled();
    w->signals_n++;
    if (!w->leaving) {
        w->leaving = true;
        w->code = 128 + signo;
        w->c->end_by = cli_signalled_by_terminal() ? signo : 0;
    }
    for (uint32_t i = 0; i < w->o->partitions_n; i++) {
        if (w->all[i].guard.pid != 0) {
            guard_signal(&w->all[i].guard, signo);
        }
    }
}

/* Opens the session, unless a signal comes or the cluster is away. */
static void join(struct working *w)
{
    const struct baton_session_options o = {
        .scope = {w->o->group->namespace_name, w->o->group->group, NULL},
        .tab = w->o->name,
        .secret = w->secret};
    const struct ops_opening more = {.partitions = w->o->partitions_n,
                                     .weight = w->o->weight,
                                     .stop_ms =
                                         guard_session_stop_ms(w->o->stop_ms),
                                     .process = w->o->process};
    struct baton_reply r = {0};
    const enum baton_status status =
        cli_open_with(w->c, &o, more, UINT64_MAX, &r);
    if (status == BATON_OK) {
        w->session = r.id;
        w->joined = true;
        w->join_ms = 0;
    } else if (r.reason == REASON_PARTITION_COUNT && w->o->repartition) {
        if (w->join_ms == 0) {
            cli_say(w->c, "waiting until the workers with another number of "
                          "partitions have ended");
        }
        w->join_ms = client_now_ms() + REJOIN_MS;
    } else if (status == BATON_INVALID && r.reason == REASON_DEVICE) {
        leave(w, cli_fail(w->c, BATON_UNSUPPORTED,
                          "the cluster doesn't know partitions: upgrade all "
                          "its nodes"));
    } else if (status == BATON_CONFLICT
                   ? r.reason == REASON_PARTITION_COUNT
                   : (w->session == 0 && w->join_ms == 0) ||
                         !cli_may_pass(status)) {
        leave(w, cli_fail(w->c, status, r.message));
    }
    baton_reply_free(&r);
}

static void wait_for_input(struct working *w, uint32_t tick_ms)
{
    nfds_t n = 0;
    w->fds[n++] = (struct pollfd){.fd = cli_signal_fd(), .events = POLLIN};
    w->fds[n++] = (struct pollfd){.fd = baton_fd(w->c->b), .events = POLLIN};
    for (uint32_t i = 0; i < w->o->partitions_n; i++) {
        if (w->all[i].guard.pid != 0) {
            w->fds[n++] =
                (struct pollfd){.fd = w->all[i].guard.fd, .events = POLLIN};
        }
    }
    (void)poll(w->fds, n, (int)tick_ms);
    if (w->fds[0].revents != 0) {
        take_signal(w);
    }
}

/* Starting many commands takes a while, so one turn does it for at most a tick:
 * the running ones need their extensions. */
static void turn(struct working *w)
{
    const uint32_t tick_ms = w->o->ttl_ms / 20;
    struct baton_event e;
    wait_for_input(w, tick_ms);
    while (baton_poll(w->c->b, 0, &e)) {
        take_event(w, &e);
    }
    const uint64_t now_ms = client_now_ms();
    const bool extends = now_ms >= w->extended_ms + tick_ms;
    w->extended_ms = extends ? now_ms : w->extended_ms;
    for (struct partition *p = w->all; p < w->all + w->o->partitions_n; p++) {
        look_at_guard(w, p);
        if (extends && p->guard.pid != 0) {
            extend(w, p, now_ms);
        }
    }
    for (uint32_t i = 0; i < w->o->partitions_n &&
                         client_now_ms() < w->extended_ms + 2 * tick_ms;
         i++) {
        settle(w, &w->all[i]);
    }
}

/* Counts the partitions that we hold and that have a state. */
static uint32_t count_states(struct working *w)
{
    uint32_t n = 0;
    uint8_t byte;
    for (struct partition *p = w->all; p < w->all + w->o->partitions_n; p++) {
        n += p->epoch != 0 &&
             (p->filed == p->epoch
                  ? state_files_read(&w->states, p->name, &byte, 1) > 0
                  : p->has_state);
    }
    return n;
}

static bool has_successor(const struct working *w)
{
    const struct baton_call call = {.timeout_ms = LEAVE_MS};
    struct baton_query q = {
        .scope = {w->o->group->namespace_name, w->o->group->group, NULL}};
    bool found = false;
    do {
        struct baton_reply r = {0};
        (void)baton_sessions(w->c->b, &call, &q, &r);
        for (size_t i = 0; i < r.sessions_n; i++) {
            const struct baton_session *s = &r.sessions[i];
            found |= s->session != w->session && !s->detached &&
                     strcmp(s->device, WORKERS_DEVICE) == 0;
        }
        q.from = r.next;
        baton_reply_free(&r);
    } while (!found && q.from != 0);
    return found;
}

/* A close would pass the partitions on without their states. With the weight 0,
 * the cluster asks for each of them. Another signal ends the wait. */
static void hand_over(struct working *w)
{
    uint32_t left_n = w->joined ? count_states(w) : 0;
    if (left_n == 0 || !has_successor(w)) {
        return;
    }
    (void)baton_worker_weight(w->c->b, &unawaited, w->session, 0);
    const uint32_t signals_n = w->signals_n;
    uint64_t until_ms = client_now_ms() + HAND_OVER_MS;
    while (left_n > 0 && w->signals_n == signals_n &&
           client_now_ms() < until_ms) {
        turn(w);
        const uint32_t now_n = count_states(w);
        until_ms = now_n < left_n ? client_now_ms() + HAND_OVER_MS : until_ms;
        left_n = now_n;
    }
}

static bool is_asking(const struct working *w)
{
    bool asking = false;
    for (uint32_t i = 0; i < w->o->partitions_n; i++) {
        asking |= w->all[i].asking;
    }
    return asking;
}

/* Leaves a state for the next holder. False: the cluster takes none now. */
static bool leave_state(struct working *w, const struct partition *p)
{
    uint8_t state[BATON_STATE_BYTES_MAX + 1];
    const struct baton_handover h = held(w, p, p->epoch);
    const size_t n = state_files_read(&w->states, p->name, state, sizeof state);
    struct baton_reply r = {0};
    Pb__Path path = path_of(&h.scope);
    Pb__SaveState op = PB__SAVE_STATE__INIT;
    op.scope = &path;
    op.epoch = p->epoch;
    op.state = codec_binary((struct bytes){state, n});
    op.stopped = true;
    op.finished = p->finished == p->epoch;
    enum baton_status status = BATON_OK;
    if (n > 0) {
        status = ops_command(w->c->b, NULL, &op.base, &r);
    } else if (state_files_emptied(&w->states, p->name)) {
        status = term_state_save(w->c->b, NULL, &h, &r);
    }
    if (status != BATON_OK) {
        (void)fprintf(stderr, "baton: %s is left without its state: %s\n",
                      p->name, r.message);
    }
    const bool exceeds = term_state_exceeds(&r);
    baton_reply_free(&r);
    return status == BATON_OK || exceeds || status == BATON_STALE_EPOCH;
}

/* Leaves the states that no successor has asked for. */
static void leave_states(struct working *w)
{
    const uint64_t until_ms = client_now_ms() + LEAVE_MS;
    while (is_asking(w) && client_now_ms() < until_ms) {
        turn(w);
    }
    for (struct partition *p = w->all; p < w->all + w->o->partitions_n; p++) {
        if (p->epoch > p->given_up && p->filed == p->epoch &&
            !leave_state(w, p)) {
            cli_say(w->c, "any later partitions are left without theirs, too");
            return;
        }
    }
}

/* The lease's close would drop the states that we haven't fetched, and wouldn't
 * tell of those that the cluster can't keep. */
static void close_session(const struct working *w)
{
    uint8_t unseen[PARTITION_SET_BYTES] = {0};
    Pb__CloseSession op = PB__CLOSE_SESSION__INIT;
    op.end_reason = END_REASON(CLOSED);
    op.session = w->session;
    op.detach = w->o->named;
    for (uint32_t i = 0; i < w->o->partitions_n; i++) {
        const struct partition *p = &w->all[i];
        op.unseen_from = max_u64(op.unseen_from, p->filed + 1);
        if (p->filed == 0 || p->filed < p->granted) {
            unseen[i / 8] |= (uint8_t)(1u << i % 8);
            op.unseen_partitions =
                codec_binary((struct bytes){unseen, i / 8 + 1});
        }
    }
    (void)term_state_pass_on(w->c, &op);
}

static int run(struct working *w)
{
    const struct baton_options options = {
        .ttl_ms = w->o->ttl_ms, .label = "baton elect", .warn_ms = w->warn_ms};
    cli_signals_quit();
    if (!client_fill_random(w->secret, sizeof w->secret)) {
        return cli_fail(w->c, BATON_UNAVAILABLE, "out of random numbers");
    }
    const int rc = cli_connect(w->c, &options);
    if (rc != CLI_DONE) {
        return rc;
    }
    while (!w->leaving || w->running_n > 0) {
        if (!w->joined && !w->leaving && w->running_n == 0 &&
            client_now_ms() >= w->join_ms) {
            join(w);
        }
        turn(w);
    }
    if (!w->o->named) {
        hand_over(w);
    }
    leave_states(w);
    if (w->joined && w->o->stop_ms != 0) {
        close_session(w);
    }
    if (w->o->named) {
        (void)baton_close(w->c->b, BATON_LEAVE_DETACH, LEAVE_MS);
        w->c->b = NULL;
    }
    return w->code;
}

int cli_worker_run(struct cli *c, const struct cli_worker *options)
{
    struct working w = {
        .c = c,
        .o = options,
        .warn_ms = options->ttl_ms / 3,
        .all = calloc(options->partitions_n, sizeof *w.all),
        .fds = calloc(options->partitions_n + 2, sizeof *w.fds),
    };
    ASSERT(w.all != NULL && w.fds != NULL);
    for (uint32_t i = 0; i < options->partitions_n; i++) {
        (void)baton_partition_name(i, w.all[i].name);
    }
    /* The first worker gets all partitions, which can exceed the usual 1,024
     * descriptors. */
    const int known = getrlimit(RLIMIT_NOFILE, &w.files);
    ASSERT(known == 0);
    descriptors_reserve(options->partitions_n);
    w.adopts = descendants_adopt();
    int rc = CLI_DONE;
    if (state_files_open(&w.states)) {
        rc = run(&w);
        state_files_close(&w.states);
    } else {
        rc = cli_fail(c, BATON_UNAVAILABLE,
                      "can't make a folder for the commands' states: set "
                      "TMPDIR to one that this user may write to");
    }
    free(w.fds);
    free(w.all);
    return rc;
}
