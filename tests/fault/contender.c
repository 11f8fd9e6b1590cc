/* contender.c - a test client of real nodes. It opens a session, leads when it
 * may, writes to a register that checks epochs, and sends requests all the
 * time. It records each call, answer, event and write as one line of its
 * history (calls: sim/history/recorded.h).
 *
 *     contender --endpoints HOST:PORT,... --path NS/GROUP/DEVICE --number N
 *               --register SOCKET --out FILE [--ttl-ms N] [--load]
 *               [--rate CALLS_A_SECOND] [--tls-ca FILE --tls-cert-key FILE]
 *
 * With --load, it only opens and closes sessions, and doesn't record them.
 * SIGUSR1 ends the calls, but keeps the lease and the watch. SIGTERM closes the
 * lease.
 *
 * Times are read directly from the kernel, so that clock_preload.c doesn't
 * change them. */
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "client/baton.h"
#include "sim/history/recorded.h"
#include "sim/history/told.h"
#include "tests/fault/register.h"

#define WATCH_TAG (1ull << 40)
#define CALLS_MAX 256u
/* Additional open sessions. The client opens new ones below EXTRAS_WANTED; the
 * array has room in case all calls under way succeed. */
#define EXTRAS_WANTED 32u
#define EXTRAS_MAX    (EXTRAS_WANTED + CALLS_MAX)
#define HELD_MAX      8u
#define SCOPE_BYTES   400u
/* Interval between the writes of a leader. */
#define WRITE_US 100000u
#define LATE_US  100000u

struct scope {
    char text[SCOPE_BYTES];  /* NS/GROUP[/DEVICE] */
    char parts[SCOPE_BYTES]; /* `text` with NULs between the names */
    struct baton_scope names;
};

struct call {
    uint64_t tag; /* 0: this slot is free */
    struct linear_op op;
    const struct scope *scope;
};

struct held {
    const struct scope *scope;
    uint64_t session;
    uint64_t epoch; /* 0: this session doesn't lead the scope */
};

struct contender {
    struct baton *baton;
    FILE *out;
    int reg;
    uint32_t number;
    uint32_t rate;
    bool load; /* only open and close sessions, without a record */
    struct scope device;
    struct scope group;
    uint64_t session; /* 0: not open yet */
    uint64_t extras[EXTRAS_MAX];
    uint32_t extras_n;
    struct call calls[CALLS_MAX];
    struct held held[HELD_MAX];
    uint64_t tag;
    uint64_t epoch_seen;
    uint64_t opening; /* tag of the call that opens `session` */
    unsigned short dice[3];
};

static volatile sig_atomic_t quiet;
static volatile sig_atomic_t ending;

static void on_signal(int number)
{
    if (number == SIGUSR1) {
        quiet = 1;
    } else {
        ending = 1;
    }
}

static uint64_t now_us(void)
{
    struct timespec t;
    if (syscall(SYS_clock_gettime, CLOCK_BOOTTIME, &t) != 0) {
        abort();
    }
    return (uint64_t)t.tv_sec * 1000000u + (uint64_t)t.tv_nsec / 1000u;
}

static bool scope_init(struct scope *s, const char *path, bool of_group)
{
    char *names[3] = {NULL};
    uint32_t n = 0;
    (void)snprintf(s->parts, sizeof s->parts, "%s", path);
    for (char *at = s->parts; at != NULL && n < 3; n++) {
        names[n] = strsep(&at, "/");
    }
    if (n != 3) {
        return false;
    }
    s->names =
        (struct baton_scope){names[0], names[1], of_group ? NULL : names[2]};
    (void)snprintf(s->text, sizeof s->text, "%s/%s%s%s", names[0], names[1],
                   of_group ? "" : "/", of_group ? "" : names[2]);
    return true;
}

/* --- calls ---------------------------------------------------------------- */

static struct call *call_new(struct contender *c, enum linear_call kind,
                             const struct scope *scope)
{
    for (uint32_t i = 0; i < CALLS_MAX; i++) {
        if (c->calls[i].tag == 0) {
            c->calls[i] = (struct call){
                .tag = ++c->tag,
                .op = {.asked_us = now_us(), .client = c->number, .call = kind},
                .scope = scope};
            return &c->calls[i];
        }
    }
    return NULL;
}

/* A call that the library refuses at once had no effect, so the history leaves
 * it out. */
static void call_sent(struct call *call, enum baton_status status)
{
    call->tag = status == BATON_OK ? call->tag : 0;
}

static void open_session(struct contender *c, bool observer)
{
    struct call *call = call_new(c, LINEAR_OPEN, &c->device);
    char tab[64];
    if (call == NULL) {
        return;
    }
    (void)snprintf(tab, sizeof tab, "t%u-%llu-%d", c->number,
                   (unsigned long long)call->tag, (int)getpid());
    const struct baton_session_options o = {
        .scope = c->device.names, .tab = tab, .observer = observer};
    call_sent(call, baton_session_open(c->baton,
                                       &(struct baton_call){.tag = call->tag},
                                       &o, NULL));
    if (!observer) {
        c->opening = call->tag;
    }
}

static void close_extra(struct contender *c)
{
    struct call *call = call_new(c, LINEAR_CLOSE, &c->device);
    if (call == NULL) {
        return;
    }
    call->op.session = c->extras[--c->extras_n];
    call_sent(call, baton_session_close(c->baton,
                                        &(struct baton_call){.tag = call->tag},
                                        call->op.session, NULL, 0));
}

/* Reports a number of cores. Their weight is far below the margin, so the baton
 * doesn't move. */
static void touch(struct contender *c)
{
    struct call *call = call_new(c, LINEAR_TOUCH, &c->device);
    if (call == NULL) {
        return;
    }
    const struct baton_capability cores = {BATON_CORES,
                                           1 << (nrand48(c->dice) % 6)};
    const struct baton_session_changes changes = {.capabilities = &cores,
                                                  .capabilities_n = 1};
    call->op.session = c->session;
    call_sent(call, baton_session_update(c->baton,
                                         &(struct baton_call){.tag = call->tag},
                                         c->session, &changes));
}

static void ask(struct contender *c, enum linear_call kind,
                const struct scope *scope)
{
    struct call *call = call_new(c, kind, scope);
    if (call == NULL) {
        return;
    }
    const struct baton_call how = {.tag = call->tag};
    struct baton_query q = {.scope = scope->names,
                            .consistency = kind == LINEAR_LEADER_STALE
                                               ? BATON_STALE
                                               : BATON_LINEARIZABLE};
    if (kind == LINEAR_VERIFY) {
        q.epoch = call->op.epoch = c->epoch_seen == 0 ? 1 : c->epoch_seen;
        call_sent(call, baton_verify(c->baton, &how, &q, NULL));
    } else {
        call_sent(call, baton_leader(c->baton, &how, &q, NULL));
    }
}

static void hand_off(struct contender *c, const struct scope *scope)
{
    struct call *call = call_new(c, LINEAR_HANDOFF, scope);
    if (call != NULL) {
        call_sent(call, baton_handoff(c->baton,
                                      &(struct baton_call){.tag = call->tag},
                                      &scope->names, 0, NULL));
    }
}

static void open_or_close(struct contender *c)
{
    if (c->extras_n < EXTRAS_WANTED) {
        open_session(c, true);
    } else {
        close_extra(c);
    }
}

static void call_something(struct contender *c)
{
    const struct scope *scope =
        nrand48(c->dice) % 2 == 0 ? &c->device : &c->group;
    const long dice = nrand48(c->dice) % 1000;
    if (dice < 400) {
        ask(c, LINEAR_LEADER, scope);
    } else if (dice < 500) {
        ask(c, LINEAR_LEADER_STALE, scope);
    } else if (dice < 600) {
        ask(c, LINEAR_VERIFY, scope);
    } else if (dice < 603) {
        hand_off(c, scope);
    } else if (dice < 750 && c->extras_n < EXTRAS_WANTED) {
        open_session(c, true);
    } else if (dice < 900 && c->extras_n > 0) {
        close_extra(c);
    } else if (c->session != 0) {
        touch(c);
    }
}

/* --- answers and events --------------------------------------------------- */

static void done(struct contender *c, const struct baton_event *e)
{
    struct call *call = NULL;
    for (uint32_t i = 0; i < CALLS_MAX; i++) {
        if (c->calls[i].tag == e->tag) {
            call = &c->calls[i];
        }
    }
    if (call == NULL || e->tag == 0) {
        return;
    }
    call->op.answered_us = now_us();
    told_take(&call->op, e->reply);
    if (!c->load) {
        recorded_write(c->out, call->scope->text, &call->op);
    }
    const bool good = call->op.answer == LINEAR_DONE;
    if (good && call->op.told.epoch != 0) {
        c->epoch_seen = call->op.told.epoch;
    }
    if (e->tag == c->opening) {
        c->opening = 0;
        c->session = good ? call->op.session : 0;
    } else if (call->op.call == LINEAR_OPEN && good &&
               c->extras_n < EXTRAS_MAX) {
        c->extras[c->extras_n++] = call->op.session;
    } else if (call->op.call == LINEAR_TOUCH &&
               call->op.answer == LINEAR_NO_SESSION) {
        c->session = 0;
    }
    call->tag = 0;
}

static void note(const struct contender *c, const char *what,
                 const struct held *h, uint64_t for_ms)
{
    (void)fprintf(
        c->out,
        "{\"what\":\"%s\",\"at_us\":%llu,\"client\":%u,\"scope\":\"%s\","
        "\"session\":%llu,\"epoch\":%llu,\"for_ms\":%llu}\n",
        what, (unsigned long long)now_us(), c->number, h->scope->text,
        (unsigned long long)h->session, (unsigned long long)h->epoch,
        (unsigned long long)for_ms);
}

static struct held *held_of(struct contender *c, const struct baton_event *e)
{
    const struct scope *scope = e->group_scope ? &c->group : &c->device;
    struct held *free_one = NULL;
    for (uint32_t i = 0; i < HELD_MAX; i++) {
        struct held *h = &c->held[i];
        if (h->epoch != 0 && h->scope == scope && h->session == e->session) {
            return h;
        }
        if (h->epoch == 0) {
            free_one = h;
        }
    }
    if (free_one != NULL) {
        *free_one = (struct held){scope, e->session, 0};
    }
    return free_one;
}

static void granted(struct contender *c, const struct baton_event *e)
{
    struct held *h = held_of(c, e);
    if (h == NULL) {
        return;
    }
    h->epoch = e->epoch;
    const struct linear_op op = {.asked_us = now_us(),
                                 .answered_us = now_us(),
                                 .client = c->number,
                                 .call = LINEAR_GRANTED,
                                 .told = {e->session, e->epoch}};
    recorded_write(c->out, h->scope->text, &op);
}

static void lost(struct contender *c, const struct baton_event *e)
{
    struct held *h = held_of(c, e);
    if (h != NULL && h->epoch != 0) {
        note(c, "lost", h, 0);
        h->epoch = 0;
    }
}

/* The successor is ready: stops leading and yields the baton. */
static void yield(struct contender *c, const struct baton_event *e)
{
    struct held *h = held_of(c, e);
    struct call *call =
        call_new(c, LINEAR_YIELD, e->group_scope ? &c->group : &c->device);
    if (call == NULL) {
        return;
    }
    const struct baton_handover over = {
        .scope = call->scope->names, .session = e->session, .epoch = e->epoch};
    call->op.session = e->session;
    call->op.epoch = e->epoch;
    if (h != NULL && h->epoch != 0) {
        note(c, "lost", h, 0);
        h->epoch = 0;
    }
    call_sent(call,
              baton_yield(c->baton, &(struct baton_call){.tag = call->tag},
                          &over, NULL));
}

static void say(const struct contender *c, const char *what)
{
    (void)fprintf(c->out, "{\"what\":\"%s\",\"at_us\":%llu,\"client\":%u}\n",
                  what, (unsigned long long)now_us(), c->number);
}

static void lease_ended(struct contender *c)
{
    say(c, "lease_ended");
    c->session = 0;
    c->opening = 0;
    c->extras_n = 0;
}

static void watched(const struct contender *c, const struct baton_event *e,
                    const char *what)
{
    (void)fprintf(c->out,
                  "{\"what\":\"%s\",\"at_us\":%llu,\"client\":%u,"
                  "\"revision\":%llu,\"kind\":\"%s\",\"session\":%llu,"
                  "\"epoch\":%llu}\n",
                  what, (unsigned long long)now_us(), c->number,
                  (unsigned long long)e->revision, e->kind,
                  (unsigned long long)e->session, (unsigned long long)e->epoch);
}

static void take_event(struct contender *c, const struct baton_event *e)
{
    switch (e->type) {
    case BATON_DONE:
        done(c, e);
        break;
    case BATON_GRANTED:
        granted(c, e);
        break;
    case BATON_LOST:
        lost(c, e);
        break;
    case BATON_YIELD:
        yield(c, e);
        break;
    case BATON_LEASE_ENDED:
        lease_ended(c);
        break;
    case BATON_SESSION_CLOSED:
        c->session = e->session == c->session ? 0 : c->session;
        break;
    case BATON_WATCH_EVENT:
        watched(c, e, "seen");
        break;
    case BATON_WATCH_SYNCED:
        watched(c, e, "synced");
        break;
    case BATON_WATCH_RESET:
        watched(c, e, "reset");
        break;
    case BATON_WATCH_FAILED:
        watched(c, e, "watch_failed");
        break;
    case BATON_LEASE_OPENED:
    case BATON_ROLE:
    case BATON_OFFERED:
    case BATON_ENDING:
    case BATON_SESSION_TAKEN:
    case BATON_WATCH_SESSION:
    case BATON_WATCH_SCOPE:
    case BATON_WATCH_ROLE:
        break;
    }
}

/* --- leading -------------------------------------------------------------- */

static void write_register(const struct contender *c, const struct held *h)
{
    const uint64_t asked_us = now_us();
    const bool accepted = register_write(
        c->reg, &(struct register_entry){h->scope->text, h->epoch, h->session,
                                         c->number});
    (void)fprintf(c->out,
                  "{\"what\":\"write\",\"asked_us\":%llu,\"at_us\":%llu,"
                  "\"client\":%u,\"scope\":\"%s\",\"session\":%llu,"
                  "\"epoch\":%llu,\"accepted\":%s}\n",
                  (unsigned long long)asked_us, (unsigned long long)now_us(),
                  c->number, h->scope->text, (unsigned long long)h->session,
                  (unsigned long long)h->epoch, accepted ? "true" : "false");
}

static void lead(const struct contender *c)
{
    for (uint32_t i = 0; i < HELD_MAX; i++) {
        const struct held *h = &c->held[i];
        if (h->epoch == 0) {
            continue;
        }
        const struct baton_handover over = {
            .scope = h->scope->names, .session = h->session, .epoch = h->epoch};
        const uint64_t ms = baton_leads_ms(c->baton, &over);
        if (ms > 0) {
            note(c, "leads", h, ms);
            write_register(c, h);
        }
    }
}

static void call_next(struct contender *c)
{
    if (c->load) {
        open_or_close(c);
    } else if (c->session == 0 && c->opening == 0) {
        open_session(c, false);
    } else if (quiet == 0) {
        call_something(c);
    }
}

static void run(struct contender *c)
{
    uint64_t call_at_us = now_us();
    uint64_t write_at_us = call_at_us;
    while (ending == 0) {
        struct baton_event e;
        const uint64_t now = now_us();
        if (now >= write_at_us) {
            lead(c);
            write_at_us = now + WRITE_US;
        }
        if (now >= call_at_us) {
            call_next(c);
            /* After a pause, the missed calls are skipped. */
            call_at_us = max_u64(call_at_us + 1000000u / c->rate,
                                 now < LATE_US ? 0 : now - LATE_US);
            continue;
        }
        if (baton_poll(c->baton, c->load ? 1 : 10, &e)) {
            take_event(c, &e);
        }
    }
}

/* --- start ---------------------------------------------------------------- */

static bool start(struct contender *c, const struct baton_options *o)
{
    char error[256];
    c->dice[0] = (unsigned short)c->number;
    if (baton_open(o, &c->baton, error, sizeof error) != BATON_OK) {
        (void)fprintf(stderr, "contender: %s\n", error);
        return false;
    }
    say(c, "started");
    const struct baton_watch w = {
        .tag = WATCH_TAG, .namespace_name = c->device.names.namespace_name};
    return c->load || baton_watch(c->baton, &w) == BATON_OK;
}

static const struct option flags[] = {
    {"endpoints", required_argument, NULL, 'e'},
    {"path", required_argument, NULL, 'p'},
    {"number", required_argument, NULL, 'n'},
    {"register", required_argument, NULL, 'r'},
    {"out", required_argument, NULL, 'o'},
    {"ttl-ms", required_argument, NULL, 't'},
    {"rate", required_argument, NULL, 'a'},
    {"load", no_argument, NULL, 'l'},
    {"tls-ca", required_argument, NULL, 'c'},
    {"tls-cert-key", required_argument, NULL, 'k'},
    {NULL, 0, NULL, 0},
};

static bool take_flag(int flag, const char *value, struct contender *c,
                      struct baton_options *o)
{
    switch (flag) {
    case 'e':
        o->endpoints = value;
        return true;
    case 'p':
        return scope_init(&c->device, value, false) &&
               scope_init(&c->group, value, true);
    case 'n':
        c->number = (uint32_t)strtoul(value, NULL, 10);
        return true;
    case 'r':
        c->reg = register_connect(value);
        return c->reg >= 0;
    case 'o':
        c->out = fopen(value, "a");
        return c->out != NULL && setvbuf(c->out, NULL, _IOLBF, 0) == 0;
    case 't':
        o->ttl_ms = (uint32_t)strtoul(value, NULL, 10);
        return true;
    case 'a':
        c->rate = (uint32_t)strtoul(value, NULL, 10);
        return c->rate > 0;
    case 'l':
        c->load = true;
        return true;
    case 'c':
        o->tls_ca_file = value;
        return true;
    case 'k':
        o->tls_cert_key_file = value;
        return true;
    default:
        return false;
    }
}

int main(int argc, char **argv)
{
    static struct contender c = {.reg = -1, .rate = 10};
    struct baton_options o = {.label = "contender", .without_json = true};
    int flag = 0;
    while ((flag = getopt_long(argc, argv, "", flags, NULL)) != -1) {
        if (!take_flag(flag, optarg, &c, &o)) {
            return 2;
        }
    }
    if (c.out == NULL || c.reg < 0 || c.device.text[0] == 0) {
        (void)fprintf(stderr, "contender: --path, --register and --out are "
                              "needed\n");
        return 2;
    }
    (void)signal(SIGUSR1, on_signal);
    (void)signal(SIGTERM, on_signal);
    if (!start(&c, &o)) {
        return 1;
    }
    run(&c);
    (void)baton_close(c.baton, BATON_LEAVE_CLOSE, 2000);
    return fclose(c.out) == 0 ? 0 : 1;
}
