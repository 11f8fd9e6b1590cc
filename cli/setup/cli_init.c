/* init - writes the folders of a new cluster (setup_site.h). */
#include <dirent.h>
#include <string.h>
#include <strings.h>

#include "cli/setup/setup_site.h"
#include "host/settings/settings.h"

/* Numbers the machines of each list from 1. */
static void take_list(struct setup *s, enum cert_kind kind, const char *list,
                      struct site_machines *taken)
{
    char copy[VALUE_BYTES_MAX + 1];
    uint32_t id = 0;
    if (strlen(list) >= sizeof copy) {
        setup_fail(s, "the list is too long");
        return;
    }
    memcpy(copy, list, strlen(list) + 1);
    char *rest = NULL;
    for (const char *item = strtok_r(copy, ", ", &rest);
         item != NULL && !s->failed; item = strtok_r(NULL, ", ", &rest)) {
        site_add_machine(s, kind, item, taken);
        if (!s->failed) {
            taken->all[taken->n - 1].id = ++id;
        }
    }
}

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

static bool is_local(const struct site_machine *m)
{
    return strcasecmp(m->host, "localhost") == 0 ||
           strcmp(m->host, "[::1]") == 0 ||
           (!site_is_named(m) && strncmp(m->host, "127.", 4) == 0);
}

static void print_start(const struct site *site, const struct site_machine *m,
                        bool is_node)
{
    const char *kind = is_node ? "node" : "relay";
    const char *program = is_node ? "batond" : "baton-relay";
    if (is_local(m)) {
        (void)printf("  %s --config %s/%s%u/%s.conf &\n", program, site->dir,
                     kind, m->id, program);
        return;
    }
    (void)printf("  scp -r %s/%s%u %s:\n"
                 "    there, with Debian's package:  sudo sh %s%u/install.sh "
                 "&& sudo systemctl enable --now %s\n"
                 "    or by hand:                    %s --config "
                 "%s%u/%s.conf\n",
                 site->dir, kind, m->id, m->host, kind, m->id, program, program,
                 kind, m->id, program);
}

static void print_next(const struct site *site, const struct site_machines *all)
{
    const char *dir = site->dir;
    (void)printf("\nStart all nodes:\n");
    for (size_t i = 0; i < site->nodes.n; i++) {
        print_start(site, &all->all[i], true);
    }
    (void)printf("Then use the cluster:\n"
                 "  baton context add %s %s/admin\n"
                 "  baton --context %s %s\n",
                 site->cluster, dir, site->cluster,
                 site->nodes.n < 3 ? "status --wait 1m" : "health --wait");
    for (size_t i = site->nodes.n; i < all->n; i++) {
        (void)printf("%s", i == site->nodes.n ? "For browsers:\n" : "");
        print_start(site, &all->all[i], false);
    }
    (void)printf(
        "\nKeep a copy of these in a safe place, off the nodes:\n"
        "  %s/authority   ca.key admits machines to the cluster, and without\n"
        "  %*s             data.key no disk or snapshot can be read\n"
        "  %s/admin       its token may do anything\n"
        "Each node saves a snapshot every hour. Copy those off the machines.\n",
        dir, (int)strlen(dir), "", dir);
}

static int write_all(struct site *site, const struct site_machines *all)
{
    make_dir(site);
    const bool began = !site->s.failed;
    site_found(site);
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
        print_next(site, all);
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
    uint64_t days = 0;
    site = (struct site){.c = c, .dir = SITE_DIR};
    const struct option_row options[] = {{"--nodes", OPTION_TEXT, &nodes},
                                         {"--relays", OPTION_TEXT, &relays},
                                         {"--cluster", OPTION_TEXT, &cluster},
                                         {"--dir", OPTION_TEXT, &site.dir},
                                         {"--days", CLI_ID, &days},
                                         {NULL, OPTION_FLAG, NULL}};
    const char *args[CLI_POSITIONAL_MAX];
    int n = 0;
    int rc = cli_parse(c, options, 0, args, &n);
    rc = rc == CLI_DONE ? site_take_days(&site, days) : rc;
    if (rc != CLI_DONE) {
        return rc;
    }
    take_list(&site.s, CERT_NODE, nodes, &all);
    site.nodes = all;
    take_list(&site.s, CERT_RELAY, relays, &all);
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
    return write_all(&site, &all);
}
