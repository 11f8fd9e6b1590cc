/* `baton probe`: reads its options and the token, and probes once, or for each
 * scrape. It never reads a context, whose token is for the nodes alone. */
#include "cli/cli.h"
#include "cli/cli_signals.h"
#include "cli/dev/dev_token.h"
#include "cli/probe/probe_output.h"
#include "client/names/names.h"
#include "host/clock.h"
#include "host/settings/file.h"
#include "transport/http/http_answer.h"
#include "transport/http/http_request.h"
#include "transport/tls/tls_system.h"

#define ERROR_BYTES 1024
/* Scrapes within this time share a result, so they can't flood the relays. */
#define FRESH_MS 1000
/* A signed token outlasts the probe by this, for clocks that differ. */
#define TOKEN_SPARE_S 300

struct probe_command {
    struct cli *c;
    const char *token;
    const char *secret_file;
    const char *namespace_name;
    const char *listen;
    char user[NAME_BYTES_MAX + 1];
    struct probe_plan plan;
};

static bool set_token(struct probe_plan *plan, struct bytes token, char *error)
{
    if (token.n == 0 || token.n >= sizeof plan->token) {
        (void)snprintf(error, ERROR_BYTES, "the token is empty or too long");
        return false;
    }
    if (memchr(token.data, '.', token.n) == NULL) {
        (void)snprintf(error, ERROR_BYTES,
                       "the probe needs a page's token, as baton-token sign "
                       "makes it, and not one for the nodes");
        return false;
    }
    memcpy(plan->token, token.data, token.n);
    plan->token[token.n] = '\0';
    return true;
}

/* On failure, the previous token stays. */
static bool load_token(struct probe_command *p, char *error)
{
    static_assert(PROBE_TOKEN_BYTES >= DEV_TOKEN_BYTES, "a signed one fits");
    static const struct file_limit limit = {"a token or a secret", 65536};
    struct probe_plan *plan = &p->plan;
    struct file_text file;
    if (p->token != NULL) {
        return set_token(plan, codec_text(p->token), error);
    }
    const bool signs = p->secret_file != NULL;
    if (!file_read_secret(signs ? p->secret_file : p->c->token_file, limit,
                          &file, (struct file_error){error, ERROR_BYTES})) {
        return false;
    }
    const struct dev_claims claims = {
        .namespace_name =
            p->namespace_name != NULL ? p->namespace_name : PROBE_NAME,
        .user = plan->user,
        .seconds = (plan->timeout_ms + plan->hold_ms) / 1000 + TOKEN_SPARE_S};
    const struct bytes secret = {(const uint8_t *)file.text, file.n};
    (void)snprintf(error, ERROR_BYTES, "the names are too long for a token");
    const bool good = signs ? dev_token(secret, &claims, plan->token)
                            : set_token(plan, file_within_quotes(&file), error);
    file_free(&file);
    return good;
}

/* Prints only the first result and each change, since Prometheus has all. */
static void probe_again(struct probe_command *p, struct probe_result *last)
{
    const struct probe_result before = *last;
    char error[ERROR_BYTES];
    if (!load_token(p, error)) {
        cli_say(p->c, error);
    }
    probe_run(&p->plan, last);
    if (last->steps_n != before.steps_n || last->cause != before.cause ||
        (last->warning[0] == '\0') != (before.warning[0] == '\0')) {
        probe_print(last, p->c->json);
    }
}

static int serve(struct probe_command *p)
{
    char text[PROBE_METRICS_BYTES] = "out of memory";
    struct probe_result last = {.steps_n = 0};
    uint64_t fresh_until_ms = 0;
    const struct httpd_options o = {.listen = p->listen,
                                    .connections_max = 64,
                                    .answer_ms = p->plan.timeout_ms + 10000,
                                    .idle_ms = 620000};
    cli_signals();
    struct httpd *d = httpd_open(&o, text, sizeof text);
    if (d == NULL || !httpd_watch(d, cli_signal_fd())) {
        httpd_close(d);
        return cli_fail(p->c, BATON_CONFLICT, text);
    }
    cli_say(p->c, "each request for /metrics runs the probe");
    while (cli_signalled() == 0) {
        struct http_event e;
        httpd_wait(d, 1000);
        while (httpd_next(d, &e)) {
            ASSERT(e.type == HTTP_ASKED);
            if (!http_is_at(e.request->target, "/metrics")) {
                http_refuse(e.conn, 404, "the only page is /metrics");
                continue;
            }
            if (host_now_ms() >= fresh_until_ms) {
                probe_again(p, &last);
                fresh_until_ms = host_now_ms() + FRESH_MS;
            }
            const struct http_answer answer = {
                .status = 200,
                .type = "text/plain; version=0.0.4; charset=utf-8",
                .body = {(const uint8_t *)text, probe_metrics(&last, text)}};
            http_answer(e.conn, &answer);
        }
    }
    httpd_close(d);
    return CLI_DONE;
}

static int read_options(struct probe_command *p)
{
    struct cli *c = p->c;
    struct probe_plan *plan = &p->plan;
    const char *user = PROBE_NAME;
    const struct option_row options[] = {
        {"--token", OPTION_TEXT, &p->token},
        {"--secret-file", OPTION_TEXT, &p->secret_file},
        {"--namespace", CLI_NAME, &p->namespace_name},
        {"--user", CLI_NAME, &user},
        {"--origin", OPTION_TEXT, &plan->origin},
        {"--hold", CLI_MS, &plan->hold_ms},
        {"--listen", OPTION_TEXT, &p->listen},
        {NULL, OPTION_FLAG, NULL},
    };
    const char *args[CLI_POSITIONAL_MAX];
    int n = 0;
    plan->origin = plan->url.origin;
    const int rc = cli_parse(c, options, 1, args, &n);
    if (rc != CLI_DONE) {
        return rc;
    }
    const char *wrong =
        n == 0 ? "it is missing" : probe_url_read(args[0], &plan->url);
    if (wrong != NULL) {
        return cli_usage(c, "URL: %s", wrong);
    }
    const int sources_n =
        (p->token != NULL) + (c->token_file != NULL) + (p->secret_file != NULL);
    if (sources_n != 1) {
        return cli_usage(c, "give one of --secret-file, --token-file, --token");
    }
    if (p->namespace_name != NULL && p->secret_file == NULL) {
        return cli_usage(c, "--namespace needs --secret-file: a token has its "
                            "own");
    }
    if (!probe_url_is_plain(plan->origin)) {
        return cli_usage(c, "--origin must be like https://app.example");
    }
    if (p->listen != NULL && plan->hold_ms != 0) {
        return cli_usage(c, "a scrape can't wait for --hold");
    }
    names_form(user, p->user);
    plan->user = p->user;
    plan->timeout_ms = c->timeout_ms;
    return CLI_DONE;
}

static int open_tls(struct probe_command *p)
{
    const struct cli *c = p->c;
    const struct tls_files files = {
        .ca = c->tls_ca != NULL ? c->tls_ca : tls_system_authorities(),
        .cert_key = c->tls_cert_key,
        .foreign = true};
    const char *wrong = "";
    char why[TLS_WHY_BYTES];
    p->plan.tls = tls_open(&files, &wrong, why);
    return p->plan.tls != NULL
               ? CLI_DONE
               : cli_usage(c, "%s: %s",
                           wrong == files.ca ? "--tls-ca" : "--tls-cert-key",
                           why);
}

int cli_probe(struct cli *c)
{
    struct probe_command p = {.c = c};
    char error[ERROR_BYTES];
    int rc = read_options(&p);
    if (rc == CLI_DONE && !load_token(&p, error)) {
        rc = cli_usage(c, "%s", error);
    }
    rc = rc == CLI_DONE && p.plan.url.tls ? open_tls(&p) : rc;
    if (rc == CLI_DONE && p.listen != NULL) {
        rc = serve(&p);
    } else if (rc == CLI_DONE) {
        struct probe_result result;
        probe_run(&p.plan, &result);
        probe_print(&result, c->json);
        rc = result.cause == NULL ? CLI_DONE : CLI_REFUSED;
    }
    tls_close(p.plan.tls);
    return rc;
}
