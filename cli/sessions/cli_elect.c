/* elect, once - run COMMAND only while they hold the baton.
 *
 *   campaign --granted--> COMMAND runs --exits--> resign, exit with its code
 *                           |
 *                           |--asked to yield--> SIGTERM .. SIGKILL --> yield
 *                           '--right ends soon--> SIGTERM .. SIGKILL in time
 *
 * A separate guard process (cli_guard.h) starts and ends COMMAND. elect keeps
 * telling it how long the right to lead lasts. So COMMAND ends in time even if
 * elect is stopped, stuck or killed. If the guard is stuck, on_lost kills it
 * from another thread.
 *
 * With --slots, the baton is a slot (baton_slots.h). elect's session in the
 * group is then an observer: it keeps the name, and shows the worker.
 * cli_worker.c takes over for --partitions.
 *
 * once also asks the job's record (cli_run.h): before the campaign, between the
 * grant and COMMAND, and after COMMAND. While its key backs off after a failed
 * attempt, it has no session, so that other keys can run. */
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/cli.h"
#include "cli/cli_signals.h"
#include "cli/jobs/cli_run.h"
#include "cli/sessions/cli_features.h"
#include "cli/sessions/cli_guard.h"
#include "cli/sessions/cli_name.h"
#include "cli/sessions/cli_nesting.h"
#include "cli/sessions/cli_outcome.h"
#include "cli/sessions/cli_term_state.h"
#include "cli/sessions/cli_wait.h"
#include "cli/sessions/cli_worker.h"
#include "cli/state/cli_keys.h"
#include "client/baton.h"
#include "client/calls/token.h"
#include "client/client.h"
#include "client/names/names.h"
#include "client/names/slot_names.h"
#include "client/system.h"
#include "domain/reasons.h"

#define RETRY_MS     500
#define FEATURES_TAG 1
#define TTL_MS       10000
#define WAIT_FOREVER UINT32_MAX
/* A waiter with --skip, or beyond --wait, reads this often. */
#define LOOK_MS      500
#define ONCE_STOP_MS 300000
/* An unrecorded run may be repeated, so once retries for this many TTLs. */
#define ONCE_PATIENCE_TTLS 6
/* From SIGTERM to SIGKILL at --max-run, unless --stop-timeout is given. */
#define OVERRUN_STOP_MS 3000
#define NOT_GIVEN       UINT32_MAX

struct election {
    struct cli *c;
    struct cli_scope scope; /* of the group */
    char device[NAME_BYTES_MAX + 1];
    char tab[NAME_BYTES_MAX + 1];
    struct cli_list features;
    uint64_t slots_n; /* 0: the baton is the group's */
    struct baton_pool pool;
    uint64_t partitions_n; /* 0: none */
    uint64_t weight;
    bool retry;
    bool repartition;
    const char *given_tab;  /* of --tab; NULL: none */
    uint32_t given_stop_ms; /* of --stop-timeout; 0: none */
    uint32_t stop_ms;    /* the same with its default; 0: the policy's time */
    const char *max_run; /* as given; NULL: none */
    uint64_t max_run_ms; /* 0: no limit */
    uint64_t began_ms;
    uint64_t resume_ms; /* when the job's backoff ends; 0: there is none */
    enum outcome_rule rule;
    uint32_t wait_ms;       /* of --wait */
    uint64_t wait_until_ms; /* UINT64_MAX: no limit */
    uint64_t look_ms;       /* when a waiter reads next; UINT64_MAX: never */
    struct cli_run *job;    /* of once; NULL for elect */
    struct term_state state;
    uint32_t ttl_ms;
    uint32_t warn_ms; /* SIGTERM is sent this long before the right ends */
    struct candidacy *candidacy;
    struct guard guard;
    uint64_t session;           /* 0: none */
    bool reached;               /* the cluster has answered before */
    bool refused;               /* the last campaign met another session */
    struct baton_handover held; /* the grant that started COMMAND */
    bool began;                 /* COMMAND has started */
    bool running;               /* COMMAND is running */
    bool yielding;              /* a successor waits */
    /* COMMAND runs without the baton. The next event is fetched after its end,
     * because that lets the successor begin. */
    bool lost;
    bool asked;        /* COMMAND was told to stop for a successor */
    bool signalled;    /* a signal came for COMMAND */
    bool overran;      /* COMMAND has reached --max-run */
    bool yield_device; /* yield the device's baton instead of the group's */
    uint64_t yield_epoch;
    bool over; /* `code` is set */
    int code;
};

/* The guard's pid while COMMAND runs; read by on_lost in another thread. */
static _Atomic pid_t running;
static struct baton *client;

static void on_lost(void *arg, uint64_t session, const char *scope,
                    uint64_t epoch)
{
    (void)arg;
    (void)session;
    (void)scope;
    (void)epoch;
    pid_t pid = atomic_load(&running);
    /* The lease has expired, so others may lead from now on. A guard that still
     * runs COMMAND is late. (After a demotion there's time left to stop.) */
    if (pid > 0 && client != NULL && baton_right_ms(client) == 0) {
        (void)kill(pid, SIGKILL);
    }
}

/* Leaves a quarter of the warning time for SIGKILL to take effect. */
static struct guard_until right_until(const struct election *e)
{
    /* Read the clock first, so that a delay can only move the end forward. */
    const uint64_t now_ms = client_now_ms();
    const uint64_t end_ms = now_ms + baton_leads_ms(e->c->b, &e->held);
    return (struct guard_until){.term_ms = end_ms - e->warn_ms,
                                .kill_ms = end_ms - e->warn_ms / 4};
}

static void exit_with(struct election *e, int code)
{
    e->over = true;
    e->code = code;
}

/* The pause doesn't count against --wait. */
static void back_off(struct election *e, uint64_t pause_ms)
{
    const uint64_t now_ms = client_now_ms();
    e->resume_ms = now_ms + pause_ms;
    if (e->wait_ms != WAIT_FOREVER) {
        e->wait_until_ms = max_u64(e->wait_until_ms, now_ms) + pause_ms;
    }
    e->look_ms = max_u64(e->look_ms, e->resume_ms + LOOK_MS);
}

/* True if the job's run has begun. With the epoch 0, it only asks. */
static bool begin_job(struct election *e, uint64_t epoch)
{
    const enum run_next next = cli_run_begin(e->job, epoch);
    if (next == RUN_EXIT) {
        exit_with(e, e->job->code);
    } else if (next == RUN_BACK_OFF) {
        back_off(e, e->job->pause_ms);
    } else if (next == RUN_START) {
        term_state_select(&e->state, e->c, e->job->call.key);
        guard_job(&e->guard, e->job->attempt, e->job->call.key);
    }
    return next == RUN_START;
}

static void start(struct election *e, const struct baton_event *grant)
{
    if (e->c->slots != NULL) {
        guard_slot(&e->guard, baton_slots_held(e->c->slots, &e->held),
                   grant->scope);
    } else {
        e->held = (struct baton_handover){
            .scope = {e->scope.namespace_name, e->scope.group, NULL},
            .session = grant->session,
            .epoch = grant->epoch};
    }
    /* The state comes first, so that it's handed on if the job isn't due. */
    if (!term_state_fetch(&e->state, e->c, &e->held, grant->state_bytes) ||
        (e->job != NULL && !begin_job(e, grant->epoch))) {
        return;
    }
    e->began = e->running = true;
    e->began_ms = client_now_ms();
    atomic_store(&running, e->guard.pid);
    guard_start(&e->guard, grant->epoch, right_until(e));
}

/* Sends SIGTERM now and SIGKILL within `within_ms`. */
static void stop(struct election *e, uint64_t within_ms, enum guard_cause cause)
{
    if (e->running) {
        guard_stop(&e->guard, client_now_ms() + within_ms, cause);
    }
}

/* Yields the slot, the group's baton, or the device's, which includes the
 * group's. */
static void hand_over(struct election *e)
{
    struct baton_handover h = {.scope = {e->scope.namespace_name,
                                         e->scope.group,
                                         e->yield_device ? e->device : NULL},
                               .session = e->session,
                               .epoch = e->yield_epoch};
    if (e->c->slots != NULL) {
        h = e->held;
    }
    term_state_yield(&e->state, e->c, &e->held, h);
    e->yielding = false;
}

/* COMMAND was stopped, for instance by Ctrl-Z. Stop too, so that the shell gets
 * its terminal back. The lease isn't renewed in the meantime. */
static void suspend(struct election *e)
{
    char text[160];
    const struct guard_until until = right_until(e);
    const uint64_t now_ms = client_now_ms();
    if (now_ms < until.term_ms) {
        (void)snprintf(text, sizeof text,
                       "stopped while it leads: if it isn't resumed within %s, "
                       "the command ends and another may lead",
                       cli_span(until.term_ms - now_ms));
        cli_say(e->c, text);
    }
    cli_stop();
    guard_signal(&e->guard, SIGCONT);
}

static void look_at_guard(struct election *e)
{
    struct guard_end end;
    const enum guard_news news =
        e->over ? GUARD_SILENT : guard_hear(&e->guard, &end);
    if (news == GUARD_STOPPED) {
        suspend(e);
    }
    if (news != GUARD_ENDED) {
        return;
    }
    atomic_store(&running, 0);
    e->running = false;
    e->over = true;
    if (e->asked && end.signo == SIGKILL) {
        cli_say(e->c, "the command " GUARD_KILLED_TEXT);
    }
    /* Ctrl-C reaches COMMAND and us at the same time, so we may not have read
     * it yet. */
    if (cli_terminal_sent(end.signo)) {
        e->c->end_by = end.signo;
    }
    /* So does a service manager's SIGTERM to all our processes. */
    const int signo = cli_signalled();
    e->signalled = e->signalled || (signo != 0 && cli_signal_interrupts(signo));
    const struct outcome_facts facts = {.end = end,
                                        .signalled = e->signalled,
                                        .overran = e->overran,
                                        .rule = e->rule};
    const struct command_outcome outcome = outcome_decide(e->c, &facts);
    e->code = outcome.code;
    if (!e->asked && !e->lost && !e->signalled && e->c->end_by == 0) {
        e->c->b->end_reason =
            e->code == 0 ? END_REASON(FINISHED) : END_REASON(FAILED);
    }
    if (e->job != NULL && e->job->attempt != 0) {
        const int rc = cli_run_finish(e->job, outcome.error);
        e->code = rc != CLI_DONE ? rc : e->code;
    }
    char why[BATON_MESSAGE_BYTES];
    if (client_forbidden(e->c->b, why)) {
        e->code = cli_fail(e->c, BATON_NOT_ALLOWED, why);
    } else if (e->yielding) {
        hand_over(e);
    } else if (e->lost || client_now_ms() >= right_until(e).term_ms) {
        cli_say(e->c, "the command has ended, and the right to lead is lost or "
                      "wasn't renewed in time: start it again to contend");
    }
}

/* Doesn't wait for the answer, because the session may lead by now. */
static void retry_features(struct election *e, enum baton_status last)
{
    const struct baton_call call = {.tag = FEATURES_TAG};
    if (e->session != 0 && (last == BATON_UNKNOWN || last == BATON_NO_QUORUM)) {
        (void)baton_session_features(e->c->b, &call, e->session,
                                     e->features.values, e->features.n);
    }
}

/* Handles what only a worker of a pool gets. */
static void take_pool_event(struct election *e, const struct baton_event *ev)
{
    if (ev->tag == BATON_SLOTS_TAG && !e->running &&
        !cli_may_pass(ev->status)) {
        exit_with(e, cli_fail(e->c, ev->status, ev->message));
    } else if (ev->type == BATON_SESSION_CLOSED && ev->session == e->session) {
        /* for instance, because the group was forgotten */
        stop(e, 0, GUARD_LOST);
        e->session = 0;
    }
}

static void take_event(struct election *e, const struct baton_event *ev)
{
    const bool of_slot = e->c->slots != NULL && ev->session != e->session;
    const bool ours = of_slot || (ev->session == e->session && ev->group_scope);
    if (e->c->slots != NULL) {
        take_pool_event(e, ev);
    }
    switch (ev->type) {
    case BATON_GRANTED:
        if (ours && !e->running && !e->over && e->resume_ms == 0) {
            start(e, ev);
        }
        break;
    case BATON_YIELD:
        if (of_slot || ev->session == e->session) {
            e->yielding = true;
            e->asked = e->running;
            e->yield_device = !ev->group_scope;
            e->yield_epoch = ev->epoch;
            if (!e->running) {
                hand_over(e);
            }
            stop(e, guard_yield_ms(ev->deadline_ms, e->stop_ms), GUARD_HANDOFF);
        }
        break;
    case BATON_ENDING:
        /* Leaves a quarter of the time for SIGKILL to take effect. */
        stop(e, ev->deadline_ms * 3 / 4, GUARD_UNRENEWED);
        break;
    case BATON_LOST:
        if (ours) {
            e->yielding = false;
            e->lost = e->running;
            e->state.filed = false;
            /* The right may have run out, so there's no time for SIGTERM. */
            stop(e, 0, GUARD_LOST);
        }
        break;
    case BATON_DONE:
        if (ev->tag == FEATURES_TAG) {
            retry_features(e, ev->status);
        }
        break;
    case BATON_LEASE_ENDED:
        stop(e, 0, GUARD_LOST);
        e->session = 0;
        break;
    default:
        break;
    }
}

/* Without --wait, a cluster that has never answered is an error, because its
 * address may be wrong. BUSY is an answer: a rate limit, for example. */
static bool retries_campaign(const struct election *e, enum baton_status status)
{
    const bool waits =
        e->wait_ms != WAIT_FOREVER && client_now_ms() < e->wait_until_ms;
    return cli_may_pass(status) &&
           (e->reached || waits || status == BATON_BUSY);
}

/* Opens a session. CLI_DONE: it's open, or a retry makes sense, or a signal
 * came, or --wait is over. */
static int campaign(struct election *e)
{
    const struct baton_session_options o = {
        .scope = {e->scope.namespace_name, e->scope.group, e->device},
        .tab = e->tab,
        .secret = candidacy_secret(e->candidacy),
        .observer = e->c->slots != NULL};
    const struct ops_opening more = {
        .stop_ms = guard_session_stop_ms(e->stop_ms),
        .in_order = true,
        .if_vacant = e->wait_ms == 0 && !o.observer};
    struct baton_reply r = {0};
    enum baton_status status =
        cli_open_with(e->c, &o, more, e->wait_until_ms, &r);
    int rc = CLI_DONE;
    e->refused = status == BATON_CONFLICT;
    if (status == BATON_OK) {
        e->session = r.id;
        e->reached = true;
        candidacy_note(e->candidacy, e->session, (int)e->slots_n);
        status = cli_features_set(e->c, &e->features, &r);
        retry_features(e, status);
        if (status != BATON_OK && !cli_may_pass(status)) {
            rc = cli_fail(e->c, status, r.message);
        }
    } else if (!e->refused && !retries_campaign(e, status)) {
        rc = cli_fail(e->c, status, r.message);
    }
    baton_reply_free(&r);
    return rc;
}

/* Leaves the queue or releases the lock during a backoff, and asks the job's
 * record again at its end. A close that fails is repeated at the next call. */
static void sit_out_backoff(struct election *e)
{
    if (e->session != 0) {
        term_state_leave(&e->state, e->c, &e->held);
        e->state.filed = false;
        e->session = candidacy_close(e->candidacy) ? 0 : e->session;
    }
    if (e->session == 0 && client_now_ms() >= e->resume_ms) {
        e->resume_ms = 0;
        (void)begin_job(e, 0);
    }
}

/* Passes the signal to COMMAND if it runs, unless the terminal has sent it
 * there too. Otherwise ends or stops the campaign. */
static void take_signal(struct election *e)
{
    const int signo = cli_signalled();
    const bool by_terminal = cli_signalled_by_terminal();
    if (e->running) {
        e->signalled = e->signalled || cli_signal_interrupts(signo);
        if (!by_terminal || !e->guard.in_job) {
            guard_signal(&e->guard, signo);
        } else if (e->signalled) {
            guard_signal(&e->guard, 0);
        }
    } else if (!cli_signal_interrupts(signo)) {
        cli_stop();
    } else {
        exit_with(e, 128 + signo);
        e->c->end_by = by_terminal ? signo : 0;
    }
}

/* Returns when COMMAND must be stopped for --max-run; UINT64_MAX: never. */
static uint64_t overrun_ms(const struct election *e)
{
    return e->max_run_ms == 0 || e->overran ? UINT64_MAX
                                            : e->began_ms + e->max_run_ms;
}

static int patience_ms(const struct election *e)
{
    const uint64_t now_ms = client_now_ms();
    uint64_t tick_ms = e->ttl_ms / 20;
    uint64_t due_ms = e->running ? overrun_ms(e) : e->look_ms;
    if (e->c->slots != NULL || e->session == 0 || e->resume_ms != 0) {
        tick_ms = min_u64(tick_ms, RETRY_MS);
    } else if (!e->running && due_ms == UINT64_MAX) {
        return -1;
    }
    if (e->resume_ms > now_ms) {
        due_ms = e->resume_ms;
    }
    return (int)min_u64(tick_ms, due_ms - min_u64(due_ms, now_ms));
}

static void look_while_running(struct election *e)
{
    guard_extend(&e->guard, right_until(e));
    if (client_now_ms() >= overrun_ms(e)) {
        e->overran = true;
        stop(e, e->given_stop_ms != 0 ? e->given_stop_ms : OVERRUN_STOP_MS,
             GUARD_OVERRUN);
    }
}

/* Ends the wait if the job needs no run from us, or --wait is over. Replicas
 * that start together all find a job due, so --skip must ask again. */
static void look_while_waiting(struct election *e)
{
    if (e->job != NULL) {
        (void)begin_job(e, 0);
    }
    if (client_now_ms() < e->resume_ms) {
        return;
    }
    const bool is_late = client_now_ms() >= e->wait_until_ms;
    if (!e->over && is_late) {
        const struct cli_wait wait = {&e->pool, (uint32_t)e->slots_n,
                                      e->session, e->wait_until_ms, e->refused};
        e->code = cli_wait_check(e->c, &wait);
        e->over = e->code != CLI_DONE;
    }
    e->look_ms = min_u64(client_now_ms() + LOOK_MS,
                         is_late ? UINT64_MAX : e->wait_until_ms);
}

/* A worker contends only while it has its name. After the loss of its slot it
 * exits, so it must not open sessions of a group that was just forgotten. */
static bool next_event(struct election *e, struct baton_event *out)
{
    if (e->c->slots != NULL && !e->running) {
        baton_slots_contend(e->c->slots, e->session != 0);
    } else if (e->c->slots != NULL && baton_slots_held(e->c->slots, NULL) < 0) {
        baton_slots_contend(e->c->slots, false);
    }
    const bool got = cli_next_event(e->c, out);
    candidacy_note(e->candidacy, e->session, (int)e->slots_n);
    return got;
}

/* Starts the time of --wait. once then asks whether its job is due. */
static void begin_wait(struct election *e)
{
    const uint64_t now_ms = client_now_ms();
    const bool limited = e->wait_ms != WAIT_FOREVER;
    e->look_ms = e->wait_until_ms = limited ? now_ms + e->wait_ms : UINT64_MAX;
    if (e->job == NULL) {
        return;
    }
    if (e->job->args.skip) {
        e->look_ms = min_u64(e->look_ms, now_ms + LOOK_MS);
    }
    if (limited) {
        e->job->retry_until_ms = e->wait_until_ms;
    } else if (e->rule == OUTCOME_FAIL) {
        e->job->retry_until_ms = now_ms + e->job->patience_ms;
    }
    (void)begin_job(e, 0);
    e->reached = true;
    /* Even after a late answer, a free lock has all of --timeout to arrive. */
    e->wait_until_ms = max_u64(e->wait_until_ms, client_now_ms());
}

static int run(struct election *e)
{
    begin_wait(e);
    while (!e->over) {
        if (e->session == 0 && !e->running && e->resume_ms == 0) {
            int rc = campaign(e);
            if (rc != CLI_DONE) {
                return rc;
            }
        }
        struct pollfd fds[] = {
            {.fd = e->lost ? -1 : baton_fd(e->c->b), .events = POLLIN},
            {.fd = cli_signal_fd(), .events = POLLIN},
            {.fd = e->guard.fd, .events = POLLIN},
        };
        (void)poll(fds, countof(fds), patience_ms(e));
        if (fds[1].revents != 0) {
            take_signal(e);
        }
        look_at_guard(e);
        struct baton_event ev;
        while (!e->over && !e->lost && next_event(e, &ev)) {
            take_event(e, &ev);
        }
        if (e->running) {
            look_while_running(e);
        } else if (!e->over && client_now_ms() >= e->look_ms) {
            look_while_waiting(e);
        }
        if (!e->over && e->resume_ms != 0) {
            sit_out_backoff(e);
        }
    }
    term_state_leave(&e->state, e->c, &e->held);
    if (!e->began && baton_right_ms(e->c->b) > 0) {
        (void)candidacy_close(e->candidacy);
    }
    return e->code;
}

static void name_candidate(struct election *e)
{
    if (gethostname(e->device, sizeof e->device - 1) != 0 ||
        e->device[0] == '\0') {
        (void)snprintf(e->device, sizeof e->device, "localhost");
    }
    if (e->given_tab != NULL) {
        const bool kept = names_keep(e->given_tab, e->tab);
        ASSERT(kept); /* checked when the option was read */
    } else {
        (void)snprintf(e->tab, sizeof e->tab, "%s-%d", e->c->verb->name,
                       (int)getpid());
    }
}

static int take_args(struct election *e, const struct option_row *options,
                     char ***out_command)
{
    struct cli *c = e->c;
    const char *args[CLI_POSITIONAL_MAX];
    int n = 0;
    int rc = cli_parse(c, options, CLI_POSITIONAL_MAX, args, &n);
    if (rc != CLI_DONE) {
        return rc;
    }
    int at = 0;
    while (at < c->argc && strcmp(c->argv[at], "--") != 0) {
        at++;
    }
    if (n == 0) {
        return cli_usage(c, "NAMESPACE/GROUP is missing");
    }
    if (e->max_run != NULL && !cli_long_duration(e->max_run, &e->max_run_ms)) {
        return cli_usage(c,
                         "--max-run must be a duration from 1ms to 3650d, such "
                         "as 10m or 2h, not \"%s\"",
                         e->max_run);
    }
    if (e->job != NULL) {
        for (int i = 1; i < n; i++) {
            e->job->args.words[e->job->args.words_n++] = args[i];
        }
    } else if (n > 1) {
        return cli_usage(c,
                         "too many arguments, from \"%s\" on: COMMAND goes "
                         "behind --",
                         args[1]);
    }
    if (at + 1 >= c->argc) {
        return cli_usage(c, "-- COMMAND is missing");
    }
    *out_command = &c->argv[at + 1];
    name_candidate(e);
    rc = cli_parse_group(c, args[0], 2, &e->scope);
    e->pool.namespace_name = e->scope.namespace_name;
    e->pool.group = e->scope.group;
    if (rc == CLI_DONE && c->role.name != NULL) {
        if (e->slots_n != 0 || e->pool.name != NULL || e->partitions_n != 0) {
            return cli_usage(c,
                             "--role takes no --slots, --pool or --partitions");
        }
        e->pool.name = c->role.name;
        e->slots_n = 1;
    }
    if (rc == CLI_DONE && (e->slots_n != 0 || e->pool.name != NULL)) {
        rc = cli_check_pool(c, &e->pool, e->slots_n);
    }
    return rc == CLI_DONE ? cli_features_check(c, &e->features) : rc;
}

static int open_slots(struct election *e)
{
    char worker[2 * NAME_BYTES_MAX + 2];
    char error[256];
    (void)snprintf(worker, sizeof worker, "%s@%s", e->tab, e->device);
    const struct baton_slots_options o = {.pool = e->pool,
                                          .slots = (uint32_t)e->slots_n,
                                          .worker = worker,
                                          .features = e->features.values,
                                          .features_n = e->features.n};
    const enum baton_status status =
        baton_slots_open(e->c->b, &o, &e->c->slots, error, sizeof error);
    if (status != BATON_OK) {
        return cli_fail(e->c, status, error);
    }
    if (e->c->role.name != NULL) {
        slots_set_role(e->c->slots);
    }
    slots_set_secret(e->c->slots, candidacy_secret(e->candidacy));
    slots_set_stop_ms(e->c->slots, guard_session_stop_ms(e->stop_ms));
    baton_slots_contend(e->c->slots, false);
    return CLI_DONE;
}

static int elect(struct election *e)
{
    if (e->guard.in_job) {
        cli_signals_of_job();
    } else {
        cli_signals_quit();
    }
    struct baton_options options = {.ttl_ms = e->ttl_ms,
                                    .label = e->job != NULL ? "baton once"
                                                            : "baton elect",
                                    .warn_ms = e->warn_ms,
                                    .on_lost = on_lost};
    int rc = cli_connect(e->c, &options);
    if (rc != CLI_DONE) {
        return rc;
    }
    client = e->c->b;
    client->end_reason = END_REASON(CLOSED);
    rc = e->slots_n != 0 ? open_slots(e) : CLI_DONE;
    return rc == CLI_DONE ? run(e) : rc;
}

static int elect_partitions(const struct election *e, char **command)
{
    char name[2 * NAME_BYTES_MAX + 2];
    if (e->partitions_n == 0) {
        const char *flag = e->retry ? "--retry" : "--repartition";
        return cli_usage(e->c, "%s needs --partitions N",
                         e->weight != 0 ? "--weight" : flag);
    }
    if (e->partitions_n > BATON_PARTITIONS_MAX) {
        return cli_usage(e->c, "--partitions must be from 1 to %d, not %llu",
                         BATON_PARTITIONS_MAX,
                         (unsigned long long)e->partitions_n);
    }
    if (e->weight > BATON_WEIGHT_MAX) {
        return cli_usage(e->c, "--weight must be from 1 to %d, not %llu",
                         BATON_WEIGHT_MAX, (unsigned long long)e->weight);
    }
    if (e->slots_n != 0 || e->features.n != 0) {
        return cli_usage(e->c, "--partitions takes no --slots or --feature");
    }
    if (e->wait_ms != WAIT_FOREVER || e->max_run != NULL) {
        return cli_usage(e->c, "--partitions takes no --wait or --max-run");
    }
    (void)snprintf(name, sizeof name, "%s@%s", e->tab, e->device);
    const struct cli_worker worker = {
        .group = &e->scope,
        .name = name,
        .named = e->given_tab != NULL,
        .process = e->given_tab != NULL ? name : e->device,
        .retry = e->retry,
        .repartition = e->repartition,
        .stop_ms = e->stop_ms,
        .partitions_n = (uint32_t)e->partitions_n,
        .weight = (uint32_t)max_u64(e->weight, 1),
        .ttl_ms = e->ttl_ms,
        .command = command};
    return cli_worker_run(e->c, &worker);
}

static int elect_guarded(struct election *e, char **command)
{
    e->warn_ms = e->ttl_ms / 3;
    e->candidacy = candidacy_new(e->c, e->ttl_ms);
    if (e->candidacy == NULL) {
        return cli_fail(e->c, BATON_UNAVAILABLE, strerror(errno));
    }
    /* A partition's command that takes a lock keeps the partition's file. */
    if (e->job != NULL || getenv("BATON_PARTITION") == NULL) {
        term_state_open(&e->state);
    }
    if (e->slots_n <= 1) {
        const char *pool =
            e->pool.name != NULL ? e->pool.name : SLOT_POOL_DEFAULT;
        nesting_enter(e->c, &e->scope, e->slots_n == 1 ? pool : NULL);
    }
    const struct guard_leftovers left = {e->state.open ? &e->state.files : NULL,
                                         e->candidacy, e->given_stop_ms};
    const int rc =
        guard_open(&e->guard, cli_scope_text(&e->scope), command, left)
            ? elect(e)
            : cli_fail(e->c, BATON_UNAVAILABLE, strerror(errno));
    baton_slots_free(e->c->slots);
    e->c->slots = NULL;
    candidacy_free(e->candidacy); /* before the guard notices our end */
    guard_close(&e->guard);
    term_state_close(&e->state);
    return rc;
}

int cli_elect(struct cli *c)
{
    struct election e = {.c = c, .ttl_ms = TTL_MS, .wait_ms = WAIT_FOREVER};
    const struct option_row options[] = {
        {"--tab", CLI_NAME, &e.given_tab},
        {"--ttl", CLI_TTL, &e.ttl_ms},
        {"--wait", CLI_MS, &e.wait_ms},
        {"--stop-timeout", CLI_MS, &e.stop_ms},
        {"--max-run", OPTION_TEXT, &e.max_run},
        {"--feature", CLI_LIST, &e.features},
        {"--slots", CLI_ID, &e.slots_n},
        {"--pool", OPTION_TEXT, &e.pool.name},
        {"--role", OPTION_TEXT, &c->role.name},
        {"--partitions", CLI_ID, &e.partitions_n},
        {"--weight", CLI_ID, &e.weight},
        {"--retry", OPTION_FLAG, &e.retry},
        {"--repartition", OPTION_FLAG, &e.repartition},
        {NULL, OPTION_FLAG, NULL}};
    char **command = NULL;
    const int rc = take_args(&e, options, &command);
    if (rc != CLI_DONE) {
        return rc;
    }
    ASSERT(command != NULL);
    e.given_stop_ms = e.stop_ms;
    /* Those of a once around us would make `baton save` store a run's state. */
    (void)unsetenv("BATON_JOB_KEY");
    (void)unsetenv("BATON_JOB_ATTEMPT");
    /* Not BATON_ROLE, which programs may have set for their own purposes. */
    e.state.of_role = c->role.name != NULL;
    (void)(e.state.of_role ? setenv("BATON_NAMED_ROLE", c->role.name, 1)
                           : unsetenv("BATON_NAMED_ROLE"));
    return e.partitions_n != 0 || e.weight != 0 || e.retry || e.repartition
               ? elect_partitions(&e, command)
               : elect_guarded(&e, command);
}

int cli_once(struct cli *c)
{
    struct election e = {.c = c, .ttl_ms = TTL_MS, .wait_ms = WAIT_FOREVER};
    struct cli_run job = {.c = c,
                          .job = &e.scope,
                          .args = {.device = e.device,
                                   .attempts = JOBS_ATTEMPTS_DEFAULT,
                                   .backoff_ms = JOBS_BACKOFF_DEFAULT_MS}};
    struct run_args *args = &job.args;
    uint32_t stop_ms = NOT_GIVEN;
    const struct option_row options[] = {
        {"--every", OPTION_TEXT, &args->every},
        {"--key", OPTION_TEXT, &args->key},
        {"--time-zone", OPTION_TEXT, &args->time_zone},
        {"--attempts", CLI_ID, &args->attempts},
        {"--backoff", CLI_MS, &args->backoff_ms},
        {"--skip", OPTION_FLAG, &args->skip},
        {"--skip-busy", OPTION_FLAG, &args->skip_busy},
        {"--ttl", CLI_TTL, &e.ttl_ms},
        {"--wait", CLI_MS, &e.wait_ms},
        {"--stop-timeout", CLI_MS, &stop_ms},
        {"--max-run", OPTION_TEXT, &e.max_run},
        {NULL, OPTION_FLAG, NULL}};
    e.job = &job;
    int rc = take_args(&e, options, &args->command);
    rc = rc == CLI_DONE ? run_args_read(c, args, &job.call) : rc;
    args->skip = args->skip || args->skip_busy;
    job.patience_ms = ONCE_PATIENCE_TTLS * e.ttl_ms;
    e.given_stop_ms = stop_ms != NOT_GIVEN ? stop_ms : 0;
    e.stop_ms = stop_ms != NOT_GIVEN ? stop_ms : ONCE_STOP_MS;
    e.rule = args->words_n > 0 ? OUTCOME_FAIL : OUTCOME_WARN;
    return rc == CLI_DONE ? elect_guarded(&e, args->command) : rc;
}
