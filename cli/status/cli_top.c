#include "cli/status/cli_top.h"

#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/cli_signals.h"
#include "cli/status/cli_relays.h"
#include "client/system.h"
#include "health/health.h"

#define REFRESH_MS 1000u
#define HOUR_MS    3600000u
#define ELDER_MS   30000u

/* Returns the place of the node that remembers the most. Other nodes must beat
 * `best` clearly, so that the choice doesn't change with each frame. */
static uint32_t find_eldest(const struct cluster_status *cs, uint32_t best)
{
    uint32_t eldest = best;
    for (uint32_t i = 0; i < cs->nodes_n; i++) {
        const Pb__StatusResult *s = cs->nodes[i].status;
        if (s != NULL && !s->self->quarantined &&
            min_u64(s->self->uptime_ms, HOUR_MS) >
                cs->nodes[eldest].status->self->uptime_ms + ELDER_MS) {
            eldest = i;
        }
    }
    return eldest;
}

/* Without a leader, `baton status` doesn't know whose address is silent. */
static void name_unreached(struct cluster_status *cs, const Pb__Overview *o)
{
    for (size_t i = 0; i < cs->nodes_n; i++) {
        struct status_node *n = &cs->nodes[i];
        for (size_t j = 0; n->id == 0 && j < o->n_members; j++) {
            if (strcmp(o->members[j]->endpoint, n->address) == 0) {
                n->id = o->members[j]->node;
            }
        }
    }
}

static void take(struct cli *c, uint32_t timeout_ms, struct top *out)
{
    struct cluster_status *cs = &out->cluster_status;
    struct status_question question = {.timeout_ms = timeout_ms,
                                       .samples_max = UINT32_MAX};
    *out = (struct top){.past = NULL};
    cluster_status_take_overview(c, question, cs);
    if (cs->overview == NULL) {
        return;
    }
    name_unreached(cs, cs->overview);
    const uint32_t best = cluster_status_best_at(cs);
    const uint32_t eldest = find_eldest(cs, best);
    const Pb__Overview *past =
        eldest == best
            ? NULL
            : cluster_status_ask_overview(c, eldest, question, &out->memory);
    out->past = past != NULL ? past : cs->overview;
    out->past_node = cs->nodes[past != NULL ? eldest : best].id;
}

static void drop(struct top *t)
{
    cluster_status_free(&t->cluster_status);
    free(t->memory);
}

static void draw(struct screen *s, const struct top *t)
{
    screen_begin(s);
    top_draw_nodes(s, t);
    relays_draw(&t->cluster_status, s);
    if (t->cluster_status.best != NULL) {
        top_draw_lists(s, t);
    }
    screen_end(s);
}

static int once(struct cli *c, struct screen *s)
{
    struct top t;
    take(c, c->timeout_ms, &t);
    if (!c->json) {
        draw(s, &t);
    } else if (t.cluster_status.overview != NULL) {
        struct json_writer *w = cli_json_begin();
        struct findings findings = {.wanted = FINDINGS_OF_STATUS};
        const struct health health =
            health_examine(&t.cluster_status, &findings);
        health_json(w, &health);
        findings_json(w, &findings);
        health_relays_json(w, &t.cluster_status);
        json_key(w, "overview");
        json_message(w, &t.cluster_status.overview->base, 0);
        cli_json_end();
    }
    int code = CLI_DONE;
    if (cluster_status_refusal(&t.cluster_status) != NULL) {
        code = cli_fail(c, BATON_NOT_ALLOWED,
                        cluster_status_refusal(&t.cluster_status));
    } else if (t.cluster_status.leader == 0) {
        code = cli_fail(c, BATON_NO_QUORUM,
                        t.cluster_status.best == NULL ? "no node answered"
                                                      : "there is no leader");
    } else if (c->json && t.cluster_status.overview == NULL) {
        code = cli_fail(c, BATON_UNSUPPORTED,
                        "the node sent no overview: is it an older version?");
    }
    drop(&t);
    return code;
}

/* --- on a terminal -------------------------------------------------------- */

/* Both return false if the program must end. */
static bool take_key(void)
{
    char key = 0;
    return read(STDIN_FILENO, &key, 1) == 1 && key != 'q' && key != 'Q';
}

static bool take_signal(struct screen *s)
{
    const int signo = cli_signalled();
    if (signo == SIGTSTP) {
        screen_leave(s);
        cli_stop();
        screen_enter(s);
    }
    return signo == SIGTSTP || signo == SIGWINCH;
}

/* Shows one state until the next is due, in each new size of the terminal.
 * Returns false if the program must end. */
static bool show(struct screen *s, const struct top *t, uint64_t until_ms)
{
    for (;;) {
        struct pollfd p[] = {
            {.fd = cli_signal_fd(), .events = POLLIN},
            {.fd = s->keys ? STDIN_FILENO : -1, .events = POLLIN},
        };
        draw(s, t);
        const uint64_t left_ms = until_ms - min_u64(client_now_ms(), until_ms);
        if (poll(p, countof(p), (int)left_ms) <= 0) {
            return !ferror(stdout);
        }
        if (p[0].revents != 0 ? !take_signal(s) : !take_key()) {
            return false;
        }
    }
}

static int live(struct cli *c, struct screen *s)
{
    screen_enter(s);
    for (bool goes_on = true; goes_on;) {
        struct top t;
        const uint64_t next_ms = client_now_ms() + REFRESH_MS;
        take(c, (uint32_t)min_u64(c->timeout_ms, REFRESH_MS), &t);
        goes_on = show(s, &t, next_ms);
        drop(&t);
    }
    screen_leave(s);
    return CLI_DONE;
}

int cli_top(struct cli *c)
{
    const char *args[CLI_POSITIONAL_MAX];
    struct screen s;
    int n = 0;
    int rc = cli_parse(c, NULL, 0, args, &n);
    if (rc != CLI_DONE) {
        return rc;
    }
    screen_init(&s);
    const bool stays = s.terminal && !c->json;
    if (stays) {
        cli_signals_of_screen();
    }
    rc = cli_connect(c, NULL);
    if (rc != CLI_DONE) {
        return rc;
    }
    return stays ? live(c, &s) : once(c, &s);
}
