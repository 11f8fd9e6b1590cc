#include "cli/dev/dev_greet.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "cli/cli.h"
#include "cli/dev/dev_install.h"
#include "cli/dev/dev_token.h"

#define NAMESPACE "acme"
/* The token is pasted into a page, which can't renew it. */
#define TOKEN_DAYS 30

#define VARIABLES_START "export BATON_ENDPOINTS="

struct dev_greeting {
    char token[DEV_TOKEN_BYTES];
    char backend_token[DEV_TOKEN_BYTES];
    char jobs_token[DEV_TOKEN_BYTES];
    char endpoints[DEV_LIST_BYTES];
    char relays[DEV_LIST_BYTES];
    char url[32]; /* of the first relay */
    bool has_jobs_file;
};

static void print_json(const struct dev_site *s, const struct dev_greeting *g)
{
    char path[PATH_MAX];
    struct json_writer *w = cli_json_begin();
    json_put_text(w, "url", g->url);
    json_put_text(w, "relays", g->relays);
    json_put_text(w, "endpoints", g->endpoints);
    json_put_text(w, "namespace", NAMESPACE);
    json_put_text(w, "token", g->token);
    json_put_text(w, "backend_token", g->backend_token);
    json_put_text(w, "jobs_token", g->jobs_token);
    json_put_text(w, "secret_file", dev_path(s, "secret", path));
    json_put_text(w, "data", s->data);
    json_put_number(w, "pid", (uint64_t)getpid());
    cli_json_end();
}

/* Prints the command that loads a file of variables into a shell. */
static void print_source(const struct dev_site *s, const char *data,
                         const char *name)
{
    char path[PATH_MAX];
    if (s->container) {
        dev_install_print_copy(dev_path(s, name, path));
        (void)printf(" baton.%s && . ./baton.%-4s", name, name);
    } else {
        (void)printf(". %s/%-4s", data, name);
    }
}

static void print_addresses(const struct dev_site *s,
                            const struct dev_greeting *g, const char *data)
{
    char http[DEV_LIST_BYTES];
    (void)printf("Baton is up: %s, with data and logs in %s/\n"
                 "  demo     %s/demo/   open it, and break something\n"
                 "  clients  %s\n"
                 "  http     %s\n"
                 "  servers  ",
                 s->nodes_n == 1 ? "one node and one relay"
                                 : "three nodes and two relays",
                 data, g->url, g->endpoints,
                 dev_addresses(s, DEV_PORT_HTTP, "http://", http));
    print_source(s, data, "env");
    (void)printf("  sets the addresses and a backend's token\n");
    if (g->has_jobs_file) {
        (void)printf("  jobs     ");
        print_source(s, data, "jobs");
        (void)printf("  the same for jobs and locks, apart from users\n");
    }
    (void)printf("\n");
    if (s->container) {
        (void)printf(
            "It listens at all addresses, without access control. "
            "Publish its ports only on 127.0.0.1, with the same numbers.\n\n");
    } else if (getpid() == 1) {
        (void)printf("Only this container reaches these addresses. For "
                     "published ports, add --container.\n\n");
    }
}

static void print_page(const struct dev_greeting *g)
{
    (void)printf(
        "Paste this into an HTML file, and open it in two tabs. The token is "
        "alice's, for %d days.\n\n"
        "<script type=\"module\">\n"
        "  import { connect } from \"%s/baton/client.js\";\n"
        "  const token = \"%s\";\n"
        "  const baton = await connect(\"%s\", { token });\n"
        "  const show = (text) => (document.body.textContent = text);\n"
        "  show(\"This tab follows\");\n"
        "  baton.lead(\"sync\", (term) => {\n"
        "    show(`This tab leads, epoch ${term.epoch}`);\n"
        "    term.signal.onabort = () => show(\"This tab follows\");\n"
        "  });\n"
        "</script>\n%s",
        TOKEN_DAYS, g->url, g->token, g->url,
        isatty(STDOUT_FILENO) ? "\nCtrl-C stops it.\n" : "");
    (void)fflush(stdout);
}

/* --data may name a folder in which the user has something else called `jobs`.
 */
static bool may_write_jobs_file(const struct dev_site *s)
{
    char path[PATH_MAX];
    char start[sizeof VARIABLES_START - 1];
    FILE *file = fopen(dev_path(s, "jobs", path), "re");
    if (file == NULL) {
        return errno == ENOENT;
    }
    const size_t n = fread(start, 1, sizeof start, file);
    const bool ours = !ferror(file) && memcmp(start, VARIABLES_START, n) == 0;
    (void)fclose(file);
    return ours;
}

static bool write_variables(const struct dev_site *s, const char *name,
                            const struct dev_greeting *g, const char *token)
{
    return dev_write(s, name,
                     VARIABLES_START "%s\nexport BATON_RELAYS=%s\n"
                                     "export BATON_BACKEND_TOKEN=%s\n"
                                     "export BATON_JOBS_TOKEN=%s\n"
                                     "export BATON_CONTEXT=" CLI_NO_CONTEXT
                                     "\n",
                     g->endpoints, g->relays, token, g->jobs_token);
}

bool dev_greet(const struct dev_site *s, const char *data, bool json)
{
    struct dev_greeting g;
    const struct dev_claims page = {.namespace_name = NAMESPACE,
                                    .user = "alice",
                                    .rooms = "*",
                                    .seconds = TOKEN_DAYS * INT64_C(86400)};
    const struct dev_claims backend = {.namespace_name = NAMESPACE,
                                       .user = "backend",
                                       .backend = true,
                                       .seconds = page.seconds};
    struct dev_claims jobs = backend;
    jobs.namespace_name = DEV_JOBS_NAMESPACE;
    const bool made =
        dev_token(dev_site_secret(s), &page, g.token) &&
        dev_token(dev_site_secret(s), &backend, g.backend_token) &&
        dev_token(dev_site_secret(s), &jobs, g.jobs_token);
    ASSERT(made);
    (void)snprintf(g.url, sizeof g.url, "http://127.0.0.1:%u",
                   dev_port(s, DEV_PORT_RELAY, 0));
    (void)dev_addresses(s, DEV_PORT_CLIENTS, "", g.endpoints);
    (void)dev_addresses(s, DEV_PORT_RELAY, "http://", g.relays);
    g.has_jobs_file = may_write_jobs_file(s);
    if (!write_variables(s, "env", &g, g.backend_token) ||
        (g.has_jobs_file && !write_variables(s, "jobs", &g, g.jobs_token))) {
        return false;
    }
    if (json) {
        print_json(s, &g);
    } else {
        print_addresses(s, &g, data);
        dev_install_print(s);
        print_page(&g);
    }
    return true;
}
