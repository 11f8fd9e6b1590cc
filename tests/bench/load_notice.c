/* load_notice.c - measures how soon programs with libbaton learn of a change.
 * It prints its result as a line of JSON. etcd_load and zookeeper_load in
 * peers/ do the same works.
 *
 *    load notice HOST:PORT,... succession SCOPES ROUNDS
 *    load notice HOST:PORT,... relay SESSIONS
 *    load notice HOST:PORT,... watchers CLIENTS WATCHES_EACH CHANGES
 *    load notice HOST:PORT,... gap
 *
 * A scope is a group with two devices, each on a client of its own. Like
 * `baton`, it reads BATON_TLS_CA, BATON_TLS_CERT_KEY and BATON_TOKEN_FILE. */
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/baton.h"
#include "tests/bench/load.h"

#define PATIENCE_MS  60000
#define IN_FLIGHT    1000
#define NUMBER_MAX   1000000
#define TTL_MS       60000
#define DYING_TTL_MS 3000
/* Between two rounds of successions, as long as etcd needs. */
#define REST_MS 150

/* A client with at most one session in each scope. */
struct side {
    struct baton *client;
    const char *device;
    uint64_t *sessions; /* by scope */
    uint64_t revision;  /* of its last open */
};

struct samples {
    uint64_t *ns;
    size_t n;
};

static const char *endpoints;
static char namespace_name[32];

static void need(bool holds, const char *otherwise)
{
    if (!holds) {
        load_fail("notice", otherwise);
    }
}

static void must(enum baton_status status, const char *what)
{
    if (status != BATON_OK) {
        load_fail(what, status_name(status));
    }
}

static uint64_t now_ns(void)
{
    return load_clock_ns(CLOCK_MONOTONIC);
}

/* Leaves out the first `warm` samples, and frees all. */
static void report(struct samples *s, size_t warm)
{
    uint64_t *ns = s->ns + warm;
    const size_t n = s->n - warm;
    const size_t median = n / 2;
    const size_t p99 = n - 1 - n / 100;
    load_sort(ns, n);
    (void)printf("{\"total\":%zu,\"p50_us\":%.1f,\"p99_us\":%.1f}\n", n,
                 (double)ns[median] / 1e3, (double)ns[p99] / 1e3);
    free(s->ns);
}

/* --- clients -------------------------------------------------------------- */

static struct baton *dial(uint32_t ttl_ms)
{
    const struct baton_options options = {.endpoints = endpoints,
                                          .ttl_ms = ttl_ms,
                                          .timeout_ms = PATIENCE_MS,
                                          .without_json = true,
                                          .tls_ca_file = getenv("BATON_TLS_CA"),
                                          .tls_cert_key_file =
                                              getenv("BATON_TLS_CERT_KEY")};
    struct baton *client = NULL;
    char error[256] = "";
    need(baton_open(&options, &client, error, sizeof error) == BATON_OK, error);
    return client;
}

/* Like baton_poll(), but any failure ends the program. */
static bool take(struct baton *client, int timeout_ms, struct baton_event *out)
{
    if (!baton_poll(client, timeout_ms, out)) {
        need(timeout_ms == 0, "no event for a minute");
        return false;
    }
    need(out->type != BATON_LEASE_ENDED && out->type != BATON_WATCH_FAILED,
         out->message);
    if (out->type == BATON_DONE) {
        need(out->reply->status == BATON_OK, out->reply->message);
    }
    return true;
}

static struct baton_event await(struct baton *client,
                                enum baton_event_type type)
{
    struct baton_event e;
    do {
        (void)take(client, PATIENCE_MS, &e);
    } while (e.type != type);
    return e;
}

static void drain(struct baton *client)
{
    struct baton_event e;
    while (take(client, 0, &e)) {
    }
}

static struct side side_open(const char *device, size_t scopes, uint32_t ttl_ms)
{
    return (struct side){.client = dial(ttl_ms),
                         .device = device,
                         .sessions = load_alloc(scopes, sizeof(uint64_t))};
}

static void side_close(struct side *s, enum baton_leave how)
{
    must(baton_close(s->client, how, 0), "leaving");
    free(s->sessions);
}

static void send_open(const struct side *s, size_t scope)
{
    char group[32];
    (void)snprintf(group, sizeof group, "g%zu", scope);
    const struct baton_call call = {.tag = scope + 1};
    const struct baton_session_options options = {
        .scope = {namespace_name, group, s->device}, .tab = "tab"};
    must(baton_session_open(s->client, &call, &options, NULL), "open");
}

/* Opens a session in each scope. */
static void join(struct side *s, size_t scopes)
{
    size_t sent = 0;
    for (size_t done = 0; done < scopes; done++) {
        while (sent < scopes && sent < done + IN_FLIGHT) {
            send_open(s, sent++);
        }
        const struct baton_event e = await(s->client, BATON_DONE);
        s->sessions[e.tag - 1] = e.reply->id;
        s->revision = e.reply->id > s->revision ? e.reply->id : s->revision;
    }
}

/* Waits until one more session of this side has taken over its group. */
static void await_succession(const struct side *s)
{
    struct baton_event e;
    do {
        e = await(s->client, BATON_GRANTED);
    } while (!e.group_scope);
    need(e.previous_session != 0, "a successor got a scope without a holder");
}

/* --- the works ------------------------------------------------------------ */

/* All holders close at once. A sample lasts from the first close until one
 * successor has its grant. Then the former holders join again, as backups. */
static void succession(size_t scopes, size_t rounds)
{
    const size_t warm = rounds / 10 + 1;
    struct samples took = {
        load_alloc((warm + rounds) * scopes, sizeof(uint64_t)), 0};
    struct side sides[] = {side_open("a", scopes, TTL_MS),
                           side_open("b", scopes, TTL_MS)};
    join(&sides[0], scopes);
    for (size_t round = 0; round < warm + rounds; round++) {
        struct side *holders = &sides[round % 2];
        struct side *successors = &sides[1 - round % 2];
        join(successors, scopes);
        (void)poll(NULL, 0, REST_MS);
        drain(holders->client);
        drain(successors->client);
        const uint64_t began_ns = now_ns();
        for (size_t i = 0; i < scopes; i++) {
            const struct baton_call call = {.tag = i + 1};
            must(baton_session_close(holders->client, &call,
                                     holders->sessions[i], NULL, 0),
                 "close");
        }
        for (size_t i = 0; i < scopes; i++) {
            await_succession(successors);
            took.ns[took.n++] = now_ns() - began_ns;
        }
        for (size_t i = 0; i < scopes; i++) {
            (void)await(holders->client, BATON_DONE);
        }
    }
    report(&took, warm * scopes);
    side_close(&sides[0], BATON_LEAVE_CLOSE);
    side_close(&sides[1], BATON_LEAVE_CLOSE);
}

/* Returns the wall clock at which the Raft leader proposed the end of the
 * lease, which is the first event after this side's opens. A watch would report
 * it only after the commit, and would add load. */
static double expired_us(const struct side *s)
{
    static const char field[] = "\"wall_ms\":";
    const struct baton_query query = {.from = s->revision + 1, .limit = 1};
    struct baton_reply reply;
    must(baton_events(s->client, NULL, &query, &reply), "reading the history");
    const char *event = strstr(reply.json, "\"LEASE_ENDED\"");
    const char *stamp = event != NULL ? strstr(event, field) : NULL;
    need(stamp != NULL, "the history lacks the end of the lease");
    const double us = strtod(stamp + strlen(field), NULL) * 1e3;
    baton_reply_free(&reply);
    return us;
}

/* The holders' client stops without a word. Their grace is the shortest that a
 * policy allows, and counts in the time. The successors stay open. */
static void relay(size_t scopes)
{
    struct side holders = side_open("a", scopes, DYING_TTL_MS);
    struct side successors = side_open("b", scopes, TTL_MS);
    struct baton_reply reply;
    must(baton_policy_set(successors.client, NULL, namespace_name,
                          "{\"holder_grace_ms\": 100}", &reply),
         "setting the policy");
    baton_reply_free(&reply);
    join(&holders, scopes);
    join(&successors, scopes);
    side_close(&holders, BATON_LEAVE_ABANDON);
    for (size_t i = 0; i < scopes; i++) {
        await_succession(&successors);
    }
    const double told_us = (double)load_clock_ns(CLOCK_REALTIME) / 1e3;
    const double seconds = (told_us - expired_us(&successors)) / 1e6;
    (void)printf("{\"total\":%zu,\"seconds\":%.3f,\"per_second\":%.0f}\n",
                 scopes, seconds, (double)scopes / seconds);
    side_close(&successors, BATON_LEAVE_ABANDON);
}

struct audience {
    size_t clients_n;
    size_t watches_each;
    struct baton **clients;
    struct pollfd *fds;
};

static void audience_open(struct audience *a)
{
    a->clients = load_alloc(a->clients_n, sizeof(struct baton *));
    a->fds = load_alloc(a->clients_n, sizeof *a->fds);
    for (size_t i = 0; i < a->clients_n; i++) {
        a->clients[i] = dial(TTL_MS);
        a->fds[i] = (struct pollfd){baton_fd(a->clients[i]), POLLIN, 0};
        for (size_t tag = 1; tag <= a->watches_each; tag++) {
            const struct baton_watch watch = {tag, namespace_name, "g0", 0};
            must(baton_watch(a->clients[i], &watch), "watch");
            (void)await(a->clients[i], BATON_WATCH_SYNCED);
        }
    }
}

static void audience_close(struct audience *a)
{
    for (size_t i = 0; i < a->clients_n; i++) {
        must(baton_close(a->clients[i], BATON_LEAVE_CLOSE, 0), "leaving");
    }
    free(a->clients);
    free(a->fds);
}

/* Adds a sample for each watch, when its event arrives. */
static void audience_hear(const struct audience *a, uint64_t began_ns,
                          struct samples *took)
{
    const size_t goal = took->n + a->clients_n * a->watches_each;
    while (took->n < goal) {
        need(poll(a->fds, a->clients_n, PATIENCE_MS) > 0,
             "no event for a minute");
        for (size_t i = 0; i < a->clients_n; i++) {
            struct baton_event e;
            while (a->fds[i].revents != 0 && take(a->clients[i], 0, &e)) {
                need(e.type == BATON_WATCH_EVENT && took->n < goal &&
                         strcmp(e.kind, "SESSION_UPDATED") == 0,
                     "a watch reported something else than the change");
                took->ns[took->n++] = now_ns() - began_ns;
            }
        }
    }
}

/* The n-th change differs from the one before it. */
static void send_change(const struct side *s, size_t n)
{
    const struct baton_capability battery = {BATON_BATTERY,
                                             n % 2 == 0 ? 10 : 90};
    const struct baton_session_changes change = {.capabilities = &battery,
                                                 .capabilities_n = 1};
    const struct baton_call call = {.tag = 1};
    must(baton_session_update(s->client, &call, s->sessions[0], &change),
         "update");
}

/* A session changes a capability, again and again. A sample lasts from the
 * request until one watch has the event. The next change waits for all. */
static void watchers(struct audience a, size_t changes)
{
    const size_t warm = changes / 10 + 1;
    const size_t watches = a.clients_n * a.watches_each;
    struct samples took = {
        load_alloc((warm + changes) * watches, sizeof(uint64_t)), 0};
    struct side writer = side_open("a", 1, TTL_MS);
    join(&writer, 1);
    audience_open(&a);
    for (size_t i = 0; i < warm + changes; i++) {
        const uint64_t began_ns = now_ns();
        send_change(&writer, i);
        audience_hear(&a, began_ns, &took);
        (void)await(writer.client, BATON_DONE);
    }
    report(&took, warm * watches);
    audience_close(&a);
    side_close(&writer, BATON_LEAVE_CLOSE);
}

static volatile sig_atomic_t stopping;

static void on_stop(int signal_number)
{
    (void)signal_number;
    stopping = 1;
}

/* Writes one change after the other, and reports the longest time without a
 * committed one. Ends with the first change that it began after SIGTERM. */
static void gap(void)
{
    struct side writer = side_open("a", 1, TTL_MS);
    join(&writer, 1);
    need(signal(SIGTERM, on_stop) != SIG_ERR, "can't catch SIGTERM");
    (void)printf("ready\n");
    (void)fflush(stdout);
    uint64_t last_us = load_now_us();
    uint64_t longest_us = 0;
    bool done = false;
    for (size_t i = 0; !done; i++) {
        done = stopping != 0;
        send_change(&writer, i);
        (void)await(writer.client, BATON_DONE);
        const uint64_t took_us = load_now_us() - last_us;
        longest_us = max_u64(longest_us, took_us);
        last_us += took_us;
    }
    (void)printf("{\"gap_ms\":%.0f}\n", (double)longest_us / 1e3);
    side_close(&writer, BATON_LEAVE_CLOSE);
}

static size_t number(const char *text)
{
    char *end = NULL;
    const long n = strtol(text, &end, 10);
    need(*end == '\0' && n >= 1 && n <= NUMBER_MAX,
         "numbers must be from 1 to 1000000");
    return (size_t)n;
}

int notice_run(int argc, char **argv)
{
    endpoints = argc > 1 ? argv[1] : "";
    (void)snprintf(namespace_name, sizeof namespace_name, "notice-%d",
                   (int)getpid());
    if (argc == 5 && strcmp(argv[2], "succession") == 0) {
        succession(number(argv[3]), number(argv[4]));
    } else if (argc == 4 && strcmp(argv[2], "relay") == 0) {
        relay(number(argv[3]));
    } else if (argc == 6 && strcmp(argv[2], "watchers") == 0) {
        watchers((struct audience){.clients_n = number(argv[3]),
                                   .watches_each = number(argv[4])},
                 number(argv[5]));
    } else if (argc == 3 && strcmp(argv[2], "gap") == 0) {
        gap();
    } else {
        load_fail("usage", "load notice HOST:PORT,... succession SCOPES ROUNDS "
                           "| relay SESSIONS | watchers CLIENTS WATCHES_EACH "
                           "CHANGES | gap");
    }
    return 0;
}
