#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "cli/cli_signals.h"
#include "cli/status/cli_finding.h"
#include "cli/status/cli_relays.h"
#include "cli/status/cluster_status.h"
#include "client/system.h"
#include "transport/dial.h"

#define REFRESH_MS 500
#define RETRY_MS   100
#define SILENT_MS  3000       /* enough for a node to start */
#define NO_WAIT    UINT32_MAX /* above all durations */

int cli_status_exit(const struct cli *c, const struct cluster_status *cs)
{
    if (cluster_status_refusal(cs) != NULL) {
        return cli_fail(c, BATON_NOT_ALLOWED, cluster_status_refusal(cs));
    }
    for (size_t i = 0; cs->reached_n == 0 && i < cs->nodes_n; i++) {
        if (strstr(cs->nodes[i].why, LINK_NO_TLS) != NULL) {
            return cli_fail(c, BATON_NO_QUORUM, cs->nodes[i].why);
        }
    }
    if (cs->reached_n == 0) {
        char text[sizeof cs->nodes[0].why + 128];
        (void)snprintf(text, sizeof text,
                       "no node answered (%s): is the cluster running, and are "
                       "the endpoints right? baton context show has them",
                       cs->nodes[0].why);
        return cli_fail(c, BATON_NO_QUORUM, text);
    }
    if (cs->leader == 0 && !cluster_status_has_data(cs)) {
        return cli_fail(c, BATON_NO_QUORUM,
                        "there is no leader: start all nodes. If the cluster "
                        "has run before, mount their disks; if those are lost, "
                        "see recovery.md");
    }
    if (cs->leader == 0) {
        return cli_fail(c, BATON_NO_QUORUM,
                        "there is no leader: an election is under way, or "
                        "fewer than half of the nodes are up. Start the "
                        "missing ones; if they are lost for good, see "
                        "recovery.md");
    }
    return CLI_DONE;
}

static void take(struct cli *c, uint32_t timeout_ms, struct cluster_status *out)
{
    cluster_status_take_overview(
        c, (struct status_question){.timeout_ms = timeout_ms}, out);
}

static bool is_healthy(const struct health *h)
{
    return h->nodes_good;
}

static bool survives(const struct health *h)
{
    return h->spare_n > 0;
}

/* Asks until the cluster is good enough, or wait_ms have passed. Says once why
 * no node answers, because a wrong context would look like a slow start. */
static void take_until(struct cli *c, bool (*enough)(const struct health *),
                       uint32_t wait_ms, struct cluster_status *out)
{
    const uint64_t until_ms = client_now_ms() + wait_ms;
    uint64_t hint_ms = c->json ? UINT64_MAX : client_now_ms() + SILENT_MS;
    for (;;) {
        take(c, c->timeout_ms, out);
        const struct health h = health_judge(out);
        if (enough(&h) || h.level == HEALTH_REFUSED ||
            client_now_ms() >= until_ms) {
            return;
        }
        if (out->reached_n == 0 && client_now_ms() >= hint_ms) {
            hint_ms = UINT64_MAX;
            (void)fprintf(stderr, "waiting: no node answers yet (%s)\n",
                          out->nodes[0].why);
        }
        cluster_status_free(out);
        client_sleep_ms(RETRY_MS);
    }
}

static int require_health(const struct cli *c, const struct cluster_status *cs)
{
    char text[512];
    const struct health h = health_judge(cs);
    if (h.nodes_good) {
        return CLI_DONE;
    }
    (void)snprintf(text, sizeof text,
                   "the cluster isn't healthy, so stop no other node: %s. %s",
                   h.word, h.text);
    return cli_fail(c, BATON_CONFLICT, text);
}

static int once(struct cli *c, uint32_t wait_ms)
{
    struct cluster_status cs;
    take_until(c, is_healthy, wait_ms == NO_WAIT ? 0 : wait_ms, &cs);
    /* Nodes that refuse us aren't unreachable, as the table would say. */
    const bool shown = cluster_status_refusal(&cs) == NULL;
    if (shown && c->json) {
        cluster_status_print_json(&cs);
    } else if (shown) {
        cluster_status_print(&cs, stdout);
    }
    int code = cli_status_exit(c, &cs);
    if (code == CLI_DONE && wait_ms != NO_WAIT) {
        code = require_health(c, &cs);
    }
    /* with --json, the object has it */
    if (!c->json && cluster_status_age(&cs).kind != CLI_AGE_UNTOLD) {
        cli_one_view(c, cluster_status_age(&cs));
    }
    cluster_status_free(&cs);
    return code;
}

/* Returns the terminal's size, or 24 x 80 if unknown. */
static struct winsize screen(void)
{
    struct winsize size = {.ws_row = 24, .ws_col = 80};
    struct winsize real;
    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &real) == 0 && real.ws_row > 0 &&
        real.ws_col > 0) {
        size = real;
    }
    return size;
}

/* Overwrites the screen line by line, cut at its edge, to avoid flicker and
 * scrolling. */
static void draw(char *text)
{
    struct winsize size = screen();
    (void)fputs("\x1b[H", stdout);
    char *rest = text;
    int rows = 0;
    for (char *line = strsep(&rest, "\n"); line != NULL && rows < size.ws_row;
         line = strsep(&rest, "\n"), rows++) {
        (void)printf("%s%.*s\x1b[K", rows == 0 ? "" : "\n", size.ws_col, line);
    }
    (void)fputs("\x1b[J", stdout);
    (void)fflush(stdout);
}

static void show(struct cli *c, bool screen_too)
{
    struct cluster_status cs;
    take(c, REFRESH_MS, &cs);
    if (c->json) {
        cluster_status_print_json(&cs);
        cluster_status_free(&cs);
        return;
    }
    char *text = NULL;
    size_t n = 0;
    FILE *memory = open_memstream(&text, &n);
    ASSERT(memory != NULL);
    cluster_status_print(&cs, memory);
    if (cs.reached_n == 0) {
        (void)fprintf(memory, "\nno node answers\n");
    }
    if (cluster_status_age(&cs).kind != CLI_AGE_UNTOLD) {
        (void)fprintf(memory, "\n%s\n",
                      cli_one_view_text(cluster_status_age(&cs)));
    }
    (void)fprintf(memory, "%s",
                  screen_too ? "\nCtrl-C ends this view\n" : "\n");
    (void)fclose(memory);
    if (screen_too) {
        draw(text);
    } else {
        (void)fputs(text, stdout);
        (void)fflush(stdout);
    }
    free(text);
    cluster_status_free(&cs);
}

int cli_status_live(struct cli *c)
{
    cli_signals();
    int rc = cli_connect(c, NULL);
    if (rc != CLI_DONE) {
        return rc;
    }
    bool tty = isatty(STDOUT_FILENO) != 0 && !c->json;
    if (tty) {
        /* Alternate screen without cursor, restored below. */
        (void)fputs("\x1b[?1049h\x1b[?25l\x1b[2J", stdout);
    }
    while (cli_signalled() == 0 && !ferror(stdout)) {
        show(c, tty);
        struct pollfd p = {.fd = cli_signal_fd(), .events = POLLIN};
        (void)poll(&p, 1, REFRESH_MS);
    }
    if (tty) {
        (void)fputs("\x1b[?25h\x1b[?1049l", stdout);
        (void)fflush(stdout);
    }
    return CLI_DONE;
}

int cli_status(struct cli *c)
{
    bool live = false;
    uint32_t wait_ms = NO_WAIT;
    const struct option_row options[] = {{"--live", OPTION_FLAG, &live},
                                         {"--wait", CLI_MS, &wait_ms},
                                         {NULL, OPTION_FLAG, NULL}};
    const char *args[CLI_POSITIONAL_MAX];
    int n = 0;
    int rc = cli_parse(c, options, 0, args, &n);
    if (rc != CLI_DONE) {
        return rc;
    }
    if (live) {
        return wait_ms == NO_WAIT
                   ? cli_status_live(c)
                   : cli_usage(c, "--live and --wait exclude each other");
    }
    rc = cli_connect(c, NULL);
    return rc == CLI_DONE ? once(c, wait_ms) : rc;
}

/* --- baton health --------------------------------------------------------- */

static void print_health(const struct cli *c, const struct cluster_status *cs,
                         const struct health *h)
{
    struct findings findings = {.wanted = FINDINGS_OF_HEALTH};
    (void)health_examine(cs, &findings);
    if (c->json) {
        struct json_writer *w = cli_json_begin();
        json_put_flag(w, "survives", survives(h));
        health_json(w, h);
        findings_json(w, &findings);
        health_relays_json(w, cs);
        cli_json_end();
    } else if (cs->best != NULL && h->level != HEALTH_REFUSED) {
        (void)printf("%s  %s\n", h->word, h->text);
        relays_print(cs, stdout);
        findings_print(&findings, stdout);
        (void)printf("%s%s", findings.n > 0 ? "\n" : "",
                     survives(h)
                         ? "The cluster survives the loss of any one node.\n"
                         : "");
        (void)fflush(stdout);
    }
}

int cli_health(struct cli *c)
{
    static char default_wait[] = "--wait=5m";
    uint32_t wait_ms = 0;
    const struct option_row options[] = {{"--wait", CLI_MS, &wait_ms},
                                         {NULL, OPTION_FLAG, NULL}};
    const char *args[CLI_POSITIONAL_MAX];
    struct cluster_status cs;
    int n = 0;
    if (c->argc == 1 && strcmp(c->argv[0], "--wait") == 0) {
        c->argv[0] = default_wait;
    }
    int rc = cli_parse(c, options, 0, args, &n);
    rc = rc == CLI_DONE ? cli_connect(c, NULL) : rc;
    if (rc != CLI_DONE) {
        return rc;
    }
    take_until(c, survives, wait_ms, &cs);
    const struct health h = health_judge(&cs);
    print_health(c, &cs, &h);
    rc = cli_status_exit(c, &cs);
    cluster_status_free(&cs);
    return rc != CLI_DONE || survives(&h)
               ? rc
               : cli_fail(c, BATON_CONFLICT,
                          "the cluster may not survive the loss of a node, so "
                          "stop none");
}
