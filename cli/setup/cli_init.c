/* init - writes the folders of a new cluster (setup_site.h). */
#include <dirent.h>
#include <string.h>

#include "cli/setup/setup_relays.h"
#include "cli/setup/setup_site.h"

/* An empty folder may exist, such as a mounted volume. */
static void make_dir(struct site *site)
{
    DIR *dir = opendir(site->dir);
    if (dir == NULL) {
        setup_make_folder(&site->s, site->dir);
        return;
    }
    for (const struct dirent *e = readdir(dir); e != NULL; e = readdir(dir)) {
        if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0) {
            setup_fail(&site->s,
                       "%s isn't empty, and stays as it is: name a new folder "
                       "with --dir, or extend this one with baton cert issue",
                       site->dir);
        }
    }
    (void)closedir(dir);
}

static void print_browsers(const struct site *site,
                           const struct relay_wishes *w,
                           const struct site_machine *relay)
{
    if (w->wss_cert != NULL) {
        (void)printf("Pages connect to wss://NAME:%u/ws, with the name in the "
                     "certificate.\n",
                     relay->ports[SITE_LISTEN]);
    }
    if (w->origin == NULL) {
        (void)printf("Without --origin, only pages from a relay's own address "
                     "may connect.\n");
    }
    (void)printf("Your backend signs tokens with %s/" SITE_AUTHORITY
                 "/relay-users.secret.\n",
                 site->dir);
}

static void print_next(const struct site *site, const struct site_machines *all,
                       const struct relay_wishes *wishes)
{
    const char *dir = site->dir;
    (void)printf("\nStart all nodes:\n");
    for (size_t i = 0; i < site->nodes.n; i++) {
        site_print_start(site, &all->all[i], true);
    }
    (void)printf("Then use the cluster:\n"
                 "  baton context add %s %s/admin\n"
                 "  baton --context %s %s\n",
                 site->cluster, dir, site->cluster,
                 site->nodes.n < 3 ? "status --wait 1m" : "health --wait");
    for (size_t i = site->nodes.n; i < all->n; i++) {
        (void)printf("%s", i == site->nodes.n ? "For browsers:\n" : "");
        site_print_start(site, &all->all[i], false);
    }
    if (all->n > site->nodes.n) {
        print_browsers(site, wishes, &all->all[site->nodes.n]);
    }
    (void)printf(
        "\nKeep a copy of %s in a safe place, off the nodes. Its keys and "
        "tokens may\ndo anything, and without them no disk or snapshot can be "
        "read.\n"
        "Each node saves a snapshot every hour. Copy those off the machines, "
        "and try\nthem with baton setup verify.\n",
        dir);
}

static int write_all(struct site *site, const struct site_machines *all,
                     const struct relay_wishes *wishes)
{
    make_dir(site);
    const bool began = !site->s.failed;
    site_found(site);
    relay_wishes_write(&site->s, wishes,
                       setup_join(&site->s, site->dir, SITE_AUTHORITY).text);
    for (size_t i = 0; i < all->n; i++) {
        if (i < site->nodes.n) {
            site_write_node(site, &all->all[i], false);
        } else {
            site_write_relay(site, &all->all[i]);
        }
    }
    cert_issuer_close(&site->issuer);
    const int rc = setup_end(&site->s, site->c);
    if (rc != CLI_DONE && began) {
        cli_say(site->c, "the new folder is incomplete: delete it");
    } else if (rc == CLI_DONE && !site->c->json) {
        print_next(site, all, wishes);
    }
    return rc;
}

int cli_init(struct cli *c)
{
    static struct site site;
    struct site_machines all = {0};
    const char *nodes = "";
    const char *relays = "127.0.0.1";
    const char *cluster = "baton";
    struct relay_wishes w = {0};
    uint64_t days = 0;
    site = (struct site){.c = c, .dir = SITE_DIR};
    const struct option_row options[] = {
        {"--nodes", OPTION_TEXT, &nodes},
        {"--relays", OPTION_TEXT, &relays},
        {"--cluster", OPTION_TEXT, &cluster},
        {"--dir", OPTION_TEXT, &site.dir},
        {"--days", CLI_ID, &days},
        {"--origin", OPTION_TEXT, &w.origin},
        {"--wss-cert", OPTION_TEXT, &w.wss_cert},
        {"--wss-key", OPTION_TEXT, &w.wss_key},
        {"--forwarded", CLI_U64, &w.forwarded},
        {"--keys-url", OPTION_TEXT, &w.keys_url},
        {"--issuer", OPTION_TEXT, &w.issuer},
        {"--audience", OPTION_TEXT, &w.audience},
        {"--namespace", OPTION_TEXT, &w.namespace_name},
        {NULL, OPTION_FLAG, NULL}};
    const char *args[CLI_POSITIONAL_MAX];
    int n = 0;
    int rc = cli_parse(c, options, 0, args, &n);
    rc = rc == CLI_DONE ? site_take_days(&site, days) : rc;
    if (rc != CLI_DONE) {
        return rc;
    }
    site_add_list(&site.s, CERT_NODE, nodes, &all);
    site.nodes = all;
    site_add_list(&site.s, CERT_RELAY, relays, &all);
    relay_wishes_check(&site.s, &w);
    if (site.nodes.n == 0) {
        setup_fail(&site.s, "--nodes is missing");
    }
    if (!access_is_name(cluster) || strcmp(cluster, CLI_NO_CONTEXT) == 0) {
        setup_fail(&site.s, "--cluster must be 1 to 64 letters, digits, '_', "
                            "'.', '@' or '-', and not " CLI_NO_CONTEXT);
    }
    if (site.s.failed) {
        return cli_usage(c, "%s", site.s.error);
    }
    memcpy(site.cluster, cluster, strlen(cluster) + 1);
    if (site.nodes.n < 3) {
        cli_say(c, "with fewer than three nodes, the loss of one stops the "
                   "cluster");
    }
    return write_all(&site, &all, &w);
}
