/* baton dev - nodes, relays and the demo on loopback, for one developer.
 *
 *    dev_site      finds the programs, locks the folder, holds the ports
 *    dev_children  starts the nodes; when one leads, the relays
 *    dev_greet     prints how to use them
 *    dev_control   serves the demo until a signal comes
 *    dev_children  stops the relays, then the nodes */
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/cli.h"
#include "cli/cli_signals.h"
#include "cli/dev/dev_control.h"
#include "cli/dev/dev_greet.h"
#include "host/clock.h"
#include "host/descriptors.h"
#include "util/text/digits.h"

#define START_MS       60000
#define START_POLL_MS  10
#define IDLE_MS        250
#define LOG_TAIL_BYTES 1500

/* Shorter waits for the demo: a better device gets the baton soon, however
 * often it has moved. All its devices are one machine, so their round trips are
 * noise. Messages wait for a reader who takes a break. */
static const char playground[] =
    "{\"min_tenure_ms\": 1000, \"cooldown_ms\": 3000, \"demote_for_ms\": 1000,"
    " \"breaker_moves\": 0, \"weights\": {\"rtt_ms\": 0},"
    " \"message_keep_ms\": 3600000}";

struct dev {
    const struct cli *cli;
    struct dev_site site;
    struct dev_children children;
    struct dev_control control;
    bool ends_with_input;
    bool stopping; /* by the user's wish */
    char error[DEV_ERROR_BYTES];
};

/* --- options and environment ---------------------------------------------- */

static int read_wishes(struct cli *c, struct dev_wishes *out)
{
    uint64_t nodes = 1;
    uint64_t offset = 0;
    bool test = false;
    const struct option_row options[] = {
        {"--nodes", CLI_U64, &nodes},
        {"--data", OPTION_TEXT, (void *)&out->data},
        {"--port-offset", CLI_U64, &offset},
        {"--free-ports", OPTION_FLAG, &out->free_ports},
        {"--test", OPTION_FLAG, &test},
        {"--container", OPTION_FLAG, &out->container},
        {"--web", OPTION_TEXT, (void *)&out->web},
        {"--demo", OPTION_TEXT, (void *)&out->demo},
        {NULL, OPTION_FLAG, NULL}};
    const char *args[CLI_POSITIONAL_MAX];
    int n = 0;
    const int rc = cli_parse(c, options, 0, args, &n);
    if (rc != CLI_DONE) {
        return rc;
    }
    out->free_ports = out->free_ports || test;
    if (nodes != 1 && nodes != DEV_NODES_MAX) {
        return cli_usage(c, "--nodes must be 1 or 3");
    }
    if (offset > DEV_OFFSET_MAX) {
        return cli_usage(c, "--port-offset must be at most %d", DEV_OFFSET_MAX);
    }
    if (offset != 0 && out->free_ports) {
        return cli_usage(c, "%s chooses the ports: leave out --port-offset",
                         test ? "--test" : "--free-ports");
    }
    if (out->container && out->free_ports) {
        return cli_usage(c, "--container needs known ports: leave out %s",
                         test ? "--test" : "--free-ports");
    }
    if (test && out->data != NULL) {
        return cli_usage(c, "--test has a temporary folder: leave out --data");
    }
    out->nodes_n = (uint32_t)nodes;
    out->offset = (uint32_t)offset;
    out->data = test || out->data != NULL ? out->data : ".baton";
    return CLI_DONE;
}

static bool begins(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* A shell may have variables for a real cluster, and neither the children nor
 * our own client must follow them. A relay's settings about the app stay. */
static bool is_foreign(const char *variable)
{
    static const char *const ours[] = {
        "ENDPOINTS=", "CLUSTER_", "LISTEN=",    "SECRET_FILE=", "TLS_",
        "MESH",       "LABEL=",   "ADVERTISE=", "BACKPLANE=",   "CONFIG="};
    static const char relay[] = "BATON_RELAY_";
    if (!begins(variable, relay)) {
        return begins(variable, "BATON_") || begins(variable, "NOTIFY_SOCKET=");
    }
    for (size_t i = 0; i < countof(ours); i++) {
        if (begins(variable + strlen(relay), ours[i])) {
            return true;
        }
    }
    return false;
}

static void clean_environment(void)
{
    char **kept = environ;
    for (char **at = environ; *at != NULL; at++) {
        if (!is_foreign(*at)) {
            *kept++ = *at;
        }
    }
    *kept = NULL;
}

/* --- the loop ------------------------------------------------------------- */

/* A test that is killed closes its pipe, so its server doesn't stay behind. */
static void watch_input(struct dev *d)
{
    struct stat about;
    d->ends_with_input = d->site.temporary &&
                         fstat(STDIN_FILENO, &about) == 0 &&
                         (S_ISFIFO(about.st_mode) || S_ISSOCK(about.st_mode)) &&
                         httpd_watch(d->control.httpd, STDIN_FILENO);
}

static bool input_has_ended(void)
{
    char bytes[512];
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    return poll(&input, 1, 0) > 0 &&
           read(STDIN_FILENO, bytes, sizeof bytes) <= 0;
}

/* Returns a child that has ended by itself, or NULL. */
static const struct dev_child *turn(struct dev *d, uint32_t wait_ms)
{
    dev_control_turn(&d->control, wait_ms);
    d->stopping = d->stopping || cli_signalled() != 0 ||
                  (d->ends_with_input && input_has_ended());
    return dev_children_step(&d->children, host_now_ms());
}

/* Quotes the log, because a temporary folder is gone when the user reads it. */
static void explain_end(struct dev *d, const struct dev_child *child)
{
    char path[PATH_MAX];
    char tail[LOG_TAIL_BYTES + 1] = "";
    FILE *log = fopen(dev_child_log(&d->children, child, path), "re");
    if (log != NULL) {
        (void)fseek(log, -LOG_TAIL_BYTES, SEEK_END);
        const size_t n = fread(tail, 1, LOG_TAIL_BYTES, log);
        tail[n > 0 && tail[n - 1] == '\n' ? n - 1 : n] = 0;
        (void)fclose(log);
    }
    char *last = strrchr(tail, '\n');
    /* A server's last line has only its exit code. The reason is before it. */
    if (last != NULL && strstr(last, " stopped code=") != NULL) {
        *last = 0;
        last = strrchr(tail, '\n');
    }
    (void)snprintf(d->error, sizeof d->error, "%s ended; %.2000s says: %s",
                   child->name, path, last != NULL ? last + 1 : tail);
}

/* Waits for the nodes, or for all children. False: `error` or `stopping`. */
static bool await(struct dev *d, bool relays)
{
    const uint64_t deadline_ms = host_now_ms() + START_MS;
    while (!dev_probes_ready(&d->control.probes, relays)) {
        dev_probes_ask(&d->control.probes, host_now_ms(), START_POLL_MS);
        const struct dev_child *ended = turn(d, START_POLL_MS);
        if (d->stopping) {
            return false;
        }
        if (ended != NULL) {
            explain_end(d, ended);
            return false;
        }
        if (host_now_ms() >= deadline_ms) {
            (void)snprintf(d->error, sizeof d->error,
                           "%s after %d seconds; see %s/*/log",
                           relays ? "a relay isn't ready" : "no node leads",
                           START_MS / 1000, d->site.data);
            return false;
        }
    }
    return true;
}

static bool set_policy(struct dev *d)
{
    char endpoints[DEV_LIST_BYTES];
    struct baton *b = NULL;
    struct baton_reply reply = {0};
    const struct baton_options options = {
        .endpoints = dev_addresses(&d->site, DEV_PORT_CLIENTS, "", endpoints),
        .label = "baton dev",
        .timeout_ms = 20000};
    if (baton_open(&options, &b, d->error, sizeof d->error) != BATON_OK) {
        return false;
    }
    const bool set =
        baton_policy_set(b, NULL, "playground", playground, &reply) == BATON_OK;
    if (!set) {
        (void)snprintf(d->error, sizeof d->error,
                       "the demo's policy can't be set: %s", reply.message);
    }
    baton_reply_free(&reply);
    (void)baton_close(b, BATON_LEAVE_CLOSE, 2000);
    return set;
}

/* False: `error` or `stopping`. */
static bool start(struct dev *d, const char *data)
{
    if (!dev_control_open(&d->control, &d->children, d->error)) {
        return false;
    }
    const bool watched = httpd_watch(d->control.httpd, cli_signal_fd());
    ASSERT(watched);
    watch_input(d);
    /* A relay that found no leader would pause before its next try. */
    if (!dev_children_start(&d->children, true, d->error) || !await(d, false) ||
        !dev_children_start(&d->children, false, d->error) || !set_policy(d) ||
        !await(d, true)) {
        return false;
    }
    if (!dev_greet(&d->site, data, d->cli->json)) {
        (void)snprintf(d->error, sizeof d->error,
                       "%s/env or jobs can't be written: %s", d->site.data,
                       strerror(errno));
        return false;
    }
    return true;
}

/* The other children go on after one has ended: users kill them to see that. */
static void serve(struct dev *d, const char *data)
{
    while (!d->stopping) {
        const struct dev_child *ended = turn(d, IDLE_MS);
        if (ended != NULL && !d->stopping) {
            char text[DEV_ERROR_BYTES];
            (void)snprintf(text, sizeof text,
                           "%s has ended, and stays down; see %s/%s/log",
                           ended->name, data, ended->folder);
            cli_say(d->cli, text);
        }
    }
}

/* False: `error`. */
static bool run(struct dev *d, const char *data)
{
    dev_children_init(&d->children, &d->site);
    data = data != NULL ? data : d->site.data;
    if (start(d, data)) {
        serve(d, data);
    }
    dev_control_close(&d->control);
    if (!dev_children_stop(&d->children) && d->stopping) {
        (void)snprintf(d->error, sizeof d->error,
                       "a node or relay didn't stop in time, and was killed");
        return false;
    }
    return d->stopping;
}

int cli_dev(struct cli *c)
{
    static struct dev d;
    struct dev_wishes wishes = {0};
    const int rc = read_wishes(c, &wishes);
    if (rc != CLI_DONE) {
        return rc;
    }
    d.cli = c;
    /* npm's launcher stands for this process, but can't pass on a SIGKILL. */
    if (getenv("BATON_LAUNCHED") != NULL) {
        cli_signals_of_parent();
    }
    clean_environment();
    descriptors_reserve(DEV_CALLS_MAX + 2 * DEV_LINKS_MAX);
    cli_signals();
    const bool done =
        dev_site_open(&d.site, &wishes, d.error) && run(&d, wishes.data);
    dev_site_close(&d.site);
    return done ? CLI_DONE : cli_fail(c, BATON_NOT_ALLOWED, d.error);
}
