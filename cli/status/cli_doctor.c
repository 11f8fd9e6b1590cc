/* `baton doctor`: all findings, also about what isn't wrong yet. */
#include <string.h>

#include "cli/status/cli_collisions.h"
#include "cli/status/cli_finding.h"
#include "cli/status/cli_relays.h"
#include "cli/status/cluster_status.h"
#include "client/system.h"
#include "domain/policy.h"

/* The clocks' rates are measured over this time. */
#define RATE_MS 500u
/* The limit for these looks; a slower answer would be useless. */
#define RATE_TIMEOUT_MS 500u

/* Takes two more looks, on streams that are open by now. */
static void compare_rates(struct cli *c, struct findings *f)
{
    struct cluster_status before;
    struct cluster_status after;
    cluster_status_take(c, RATE_TIMEOUT_MS, &before);
    client_sleep_ms(RATE_MS);
    cluster_status_take(c, RATE_TIMEOUT_MS, &after);
    health_examine_rates((struct health_looks){&before, &after}, f);
    cluster_status_free(&before);
    cluster_status_free(&after);
}

static int take_skipped(const struct cli *c, const struct cli_list *skip,
                        struct findings *f)
{
    for (size_t i = 0; i < skip->n; i++) {
        char name[64];
        for (const char *at = skip->values[i]; *at != '\0'; at += *at == ',') {
            const size_t n = strcspn(at, ",");
            (void)snprintf(name, sizeof name, "%.*s", (int)n, at);
            if (!findings_skip(f, name)) {
                return cli_usage(c, "--skip: no finding has the name \"%s\"",
                                 name);
            }
            at += n;
        }
    }
    return CLI_DONE;
}

/* Nobody runs a single node by accident, so doctor only mentions it. */
static bool is_single_node(const struct cluster_status *cs)
{
    return cs->overview != NULL && cs->overview->n_members == 1;
}

static void print(const struct cli *c, const struct cluster_status *cs,
                  const struct findings *f)
{
    const struct health h = health_judge(cs);
    /* No finding, because an upgrade must not change the exit code. */
    const bool erases =
        cs->best->checkup == NULL || !cs->best->checkup->keeps_state;
    if (c->json) {
        struct json_writer *w = cli_json_begin();
        health_json(w, &h);
        json_put_number(w, "shared_keep_ms", erases ? SHARED_IDLE_MS : 0);
        findings_json(w, f);
        health_relays_json(w, cs);
        cli_json_end();
        return;
    }
    (void)printf("%s  %s\n", h.word, h.text);
    if (erases) {
        (void)printf("This cluster erases a user's or room's state after 30 "
                     "days without a session or\n"
                     "a write, unless the namespace's policy has another "
                     "shared_keep_ms.\n");
    }
    if (is_single_node(cs)) {
        (void)printf("This cluster has one node, so each restart is an outage. "
                     "baton setup grow adds nodes.\n");
    }
    relays_print(cs, stdout);
    findings_print(f, stdout);
    if (f->n == 0) {
        (void)printf("No findings.\n");
    } else {
        (void)printf(
            "\n%u finding%s. To accept one, add --skip and its name.\n", f->n,
            f->n == 1 ? "" : "s");
    }
    (void)fflush(stdout);
}

int cli_doctor(struct cli *c)
{
    struct cli_list skip = {.n = 0};
    const struct option_row options[] = {{"--skip", CLI_LIST, &skip},
                                         {NULL, OPTION_FLAG, NULL}};
    const char *args[CLI_POSITIONAL_MAX];
    struct findings findings = {.wanted = FINDINGS_OF_DOCTOR};
    struct cluster_status cs;
    int n = 0;
    int rc = cli_parse(c, options, 0, args, &n);
    rc = rc == CLI_DONE ? take_skipped(c, &skip, &findings) : rc;
    rc = rc == CLI_DONE ? cli_connect(c, NULL) : rc;
    if (rc != CLI_DONE) {
        return rc;
    }
    cluster_status_take_overview(
        c, (struct status_question){.timeout_ms = c->timeout_ms}, &cs);
    if (cs.best != NULL && cluster_status_refusal(&cs) == NULL) {
        findings.skipped[FINDING_FEW_VOTERS] |= is_single_node(&cs);
        /* Reads could delay the report about a broken node. */
        if (health_examine(&cs, &findings).nodes_good) {
            collisions_examine(c, &findings);
        }
        if (cs.reached_n > 1 && !findings.skipped[FINDING_CLOCK_RATE]) {
            compare_rates(c, &findings);
        }
        print(c, &cs, &findings);
    }
    rc = cli_status_exit(c, &cs);
    /* Notes come last. */
    const bool found =
        findings.n > 0 && (finding_type(findings.all[0].kind)->effect &
                           (EFFECT_PAST | EFFECT_HINT)) == 0;
    rc = rc == CLI_DONE && found ? CLI_REFUSED : rc;
    cluster_status_free(&cs);
    return rc;
}
