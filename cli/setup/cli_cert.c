/* cert - adds folders to those of `baton init` (setup_site.h), renews their
 * certificates, and replaces their authority. */
#include <string.h>

#include "cli/setup/setup_site.h"

struct cert_call;
struct cert_holder;
typedef void cert_visitor(struct cert_call *k, const struct cert_holder *h);

struct cert_call {
    struct site site;
    uint64_t id;
    uint64_t replaces;
    const char *const *args; /* after the action */
    int args_n;
    struct file_text trusted; /* the authorities for all folders */
    struct file_text signing; /* the one that signs, without its key */
    cert_visitor *visitor;    /* during visit_all() */
};

static void open_issuer(struct site *site)
{
    cert_issuer_open(&site->s, site_authority(site, "ca.key").text,
                     &site->issuer);
}

/* --- issue ---------------------------------------------------------------- */

/* Takes the replaced node off the list, and writes its addresses. */
static void drop_node(struct site *site, uint64_t id, char *out, size_t bytes)
{
    struct site_machines *nodes = &site->nodes;
    for (size_t i = 0; i < nodes->n; i++) {
        struct site_machine *m = &nodes->all[i];
        if (m->id == id) {
            (void)snprintf(out, bytes, "%s", site_node_text(m).text);
            memmove(m, m + 1, (--nodes->n - i) * sizeof *m);
            return;
        }
    }
    setup_fail(&site->s, "--replaces: %s lists no node %llu",
               site_authority(site, "cluster.conf").text,
               (unsigned long long)id);
}

static uint32_t new_id(struct cert_call *k)
{
    uint64_t next = 1;
    for (size_t i = 0; i < k->site.nodes.n; i++) {
        const uint32_t id = k->site.nodes.all[i].id;
        next = max_u64(next, id + 1);
        if (id == k->id) {
            setup_fail(&k->site.s, "--id: there is a node %u already", id);
        }
    }
    next = k->id != 0 ? k->id : next;
    if (next > NODE_MAX) {
        setup_fail(&k->site.s, "--id must be from 1 to %u", NODE_MAX);
    }
    return (uint32_t)next;
}

static void advise_changes(const struct site *site, const char *examples)
{
    (void)printf("\nIts settings and secrets are those in %s/" SITE_AUTHORITY
                 ". Repeat any change\nthat only the machines have, such as "
                 "%s.\n",
                 site->dir, examples);
}

static void advise_node(const struct cert_call *k, const struct site_machine *m)
{
    advise_changes(&k->site, "generation after a restore, secret or data.key");
    (void)printf("\nCopy the folder to its machine, and start the node:\n"
                 "  sh node%u/install.sh && systemctl enable --now batond\n"
                 "Then run:\n",
                 m->id);
    if (k->replaces != 0) {
        (void)printf("  baton member replace %llu --client %s:%u\n",
                     (unsigned long long)k->replaces, m->host,
                     m->ports[SITE_CLIENT]);
        return;
    }
    (void)printf("  baton member add %u --peer %s:%u --client %s:%u --http "
                 "%s:%u\n  baton member promote %u\n",
                 m->id, m->host, m->ports[SITE_PEER], m->host,
                 m->ports[SITE_CLIENT], m->host, m->ports[SITE_HTTP], m->id);
}

static int issue_node(struct cert_call *k, const char *host)
{
    struct site *site = &k->site;
    char former[SITE_NAME_BYTES] = "";
    const uint32_t id = new_id(k);
    if (k->replaces != 0) {
        drop_node(site, k->replaces, former, sizeof former);
    }
    site_add_machine(&site->s, CERT_NODE, host != NULL ? host : former,
                     &site->nodes);
    if (site->s.failed) {
        return cli_usage(site->c, "%s", site->s.error);
    }
    struct site_machine *m = &site->nodes.all[site->nodes.n - 1];
    m->id = id;
    site_write_node(site, m, true);
    site_write(site);
    if (site_advises(site)) {
        advise_node(k, m);
    }
    return CLI_DONE;
}

static int issue_relay(struct site *site, const char *host)
{
    char name[32];
    struct site_machines taken = site->nodes;
    site_add_machine(&site->s, CERT_RELAY, host, &taken);
    if (site->s.failed) {
        return cli_usage(site->c, "%s", site->s.error);
    }
    struct site_machine *m = &taken.all[taken.n - 1];
    do {
        (void)snprintf(name, sizeof name, "relay%u", ++m->id);
    } while (setup_exists(setup_join(&site->s, site->dir, name).text) &&
             !site->s.failed);
    site_write_relay(site, m);
    if (site_advises(site)) {
        advise_changes(site, "origin, keys or relay.token");
        (void)printf("\nCopy the folder to its machine, and start the relay:\n"
                     "  sh %s/install.sh && systemctl enable --now "
                     "baton-relay\n",
                     name);
    }
    return CLI_DONE;
}

static int issue_client(struct site *site, const char *name)
{
    if (!access_is_name(name)) {
        return cli_usage(site->c,
                         "the name \"%s\" must be 1 to 64 letters, digits, "
                         "'_', '.', '@' or '-'",
                         name);
    }
    site_write_client(site, name);
    if (site_advises(site)) {
        (void)printf("\nThe client may do nothing until it has a role:\n"
                     "  baton auth add %s --role ROLE --certificate %s\n",
                     name, name);
    }
    return CLI_DONE;
}

static int issue(struct cert_call *k)
{
    struct site *site = &k->site;
    const char *kind = k->args_n > 0 ? k->args[0] : "";
    const char *what = k->args_n > 1 ? k->args[1] : NULL;
    const bool of_node = strcmp(kind, "node") == 0;
    const bool of_relay = strcmp(kind, "relay") == 0;
    if ((!of_node && !of_relay && strcmp(kind, "client") != 0) ||
        (what == NULL && k->replaces == 0)) {
        return cli_usage(site->c,
                         "expected node HOST, relay HOST or client NAME");
    }
    if (!of_node && (k->id != 0 || k->replaces != 0)) {
        return cli_usage(site->c, "--id and --replaces are only for a node");
    }
    open_issuer(site);
    if (site->s.failed) {
        return CLI_DONE;
    }
    if (of_node) {
        return issue_node(k, what);
    }
    return of_relay ? issue_relay(site, what) : issue_client(site, what);
}

/* --- all folders ---------------------------------------------------------- */

/* A folder with a certificate. */
struct cert_holder {
    const char *name;
    struct setup_path ca;
    struct setup_path cert_key;
    struct file_text text; /* of cert_key */
};

/* False: there is no such folder, or it has no certificate. */
static bool visit(struct cert_call *k, const char *name, cert_visitor *visitor)
{
    struct setup *s = &k->site.s;
    const struct setup_path folder = setup_join(s, k->site.dir, name);
    for (size_t i = 0; i < countof(site_forms); i++) {
        struct cert_holder h = {
            .name = name,
            .ca = setup_join(s, folder.text, site_forms[i].ca),
            .cert_key = setup_join(s, folder.text, site_forms[i].cert_key)};
        if (setup_exists(h.cert_key.text)) {
            h.text = setup_read(s, h.cert_key.text);
            if (!s->failed) {
                visitor(k, &h);
            }
            file_free(&h.text);
            return true;
        }
    }
    return false;
}

static void visit_listed(struct site *site, const char *folder, void *arg)
{
    struct cert_call *k = arg;
    (void)site;
    (void)visit(k, folder, k->visitor);
}

/* Visits the folders in the arguments, or else all. */
static void visit_all(struct cert_call *k, cert_visitor *visitor)
{
    struct site *site = &k->site;
    for (int i = 0; i < k->args_n; i++) {
        if (!visit(k, k->args[i], visitor)) {
            setup_fail(&site->s,
                       "%s has no folder \"%s\" with a certificate: expected a "
                       "name such as node1",
                       site->dir, k->args[i]);
        }
    }
    if (k->args_n == 0) {
        k->visitor = visitor;
        site_each_folder(site, visit_listed, k);
    }
}

static void read_authorities(struct cert_call *k)
{
    struct site *site = &k->site;
    file_free(&k->trusted);
    k->trusted = setup_read(&site->s, site_authority(site, "ca.pem").text);
    k->signing = setup_read(&site->s, site_authority(site, "ca.key").text);
    if (!site->s.failed) {
        k->signing.text[cert_public_bytes(k->signing.text)] = '\0';
    }
}

static void report_day(const struct cert_call *k, const char *name,
                       const char *text)
{
    char day[16];
    char about[64];
    cert_last_day(text, day);
    (void)snprintf(about, sizeof about, "valid until %s", day);
    site_report(&k->site, name, about);
}

static void advise_copy(const struct site *site, const char *next)
{
    if (site_advises(site)) {
        (void)printf(
            "\nCopy each folder's *.pem to its machine; with the packages, "
            "copy the folder and\nrun its install.sh. Servers need no "
            "restart.\n%s",
            next);
    }
}

/* --- renew ---------------------------------------------------------------- */

/* A file from elsewhere must not get our signature. */
static void check_ours(struct cert_call *k, const struct cert_holder *h)
{
    if (!cert_is_signed(h->text.text, k->trusted.text)) {
        setup_fail(&k->site.s,
                   "%s: this cluster's authority hasn't signed it, so nothing "
                   "was renewed: move the folder away",
                   h->cert_key.text);
    }
}

static void renew_one(struct cert_call *k, const struct cert_holder *h)
{
    struct setup *s = &k->site.s;
    struct file_text renewed = cert_renew(s, &k->site.issuer, h->text.text);
    setup_replace(s, h->ca.text, k->trusted.text);
    setup_replace(s, h->cert_key.text, renewed.text);
    if (!s->failed) {
        report_day(k, h->name, renewed.text);
    }
    file_free(&renewed);
}

static int renew(struct cert_call *k)
{
    open_issuer(&k->site);
    read_authorities(k);
    visit_all(k, check_ours);
    visit_all(k, renew_one);
    advise_copy(&k->site, "");
    return CLI_DONE;
}

/* --- another authority ---------------------------------------------------- */

static void trust(struct cert_call *k, const struct cert_holder *h)
{
    setup_replace(&k->site.s, h->ca.text, k->trusted.text);
    report_day(k, h->name, h->text.text);
}

/* The new key comes last. An interrupted run then leaves only a spare
 * authority, which `retire` drops. */
static int rotate(struct cert_call *k)
{
    struct site *site = &k->site;
    struct setup_text t;
    read_authorities(k);
    struct file_text fresh = cert_new_authority(&site->s, site->cluster);
    if (site->s.failed) {
        return CLI_DONE;
    }
    setup_text_begin(&t);
    setup_put(&t, "%.*s%s", (int)cert_public_bytes(fresh.text), fresh.text,
              k->trusted.text);
    (void)setup_text_end(&t);
    file_free(&k->trusted);
    k->trusted = t.all;
    setup_replace(&site->s, site_authority(site, "ca.pem").text,
                  k->trusted.text);
    visit_all(k, trust);
    setup_replace(&site->s, site_authority(site, "ca.key").text, fresh.text);
    file_free(&fresh);
    advise_copy(site, "When all trust the new authority, run baton cert "
                      "renew.\n");
    return CLI_DONE;
}

static void check_renewed(struct cert_call *k, const struct cert_holder *h)
{
    if (!cert_is_signed(h->text.text, k->signing.text)) {
        setup_fail(&k->site.s,
                   "%s still needs an old authority: run baton cert renew, and "
                   "copy the certificates first",
                   h->cert_key.text);
    }
}

static int retire(struct cert_call *k)
{
    struct site *site = &k->site;
    open_issuer(site);
    read_authorities(k);
    visit_all(k, check_renewed);
    file_free(&k->trusted);
    k->trusted = k->signing;
    k->signing = (struct file_text){0};
    setup_replace(&site->s, site_authority(site, "ca.pem").text,
                  k->trusted.text);
    visit_all(k, trust);
    advise_copy(site, "");
    return CLI_DONE;
}

/* --- arguments ------------------------------------------------------------ */

static const struct cert_action {
    const char *word;
    int (*run)(struct cert_call *k); /* leaves other failures in site.s */
    int args_max;
    const char *options; /* each is followed by a space */
} actions[] = {
    {"issue", issue, 2, "--dir --days --id --replaces "},
    {"renew", renew, CLI_POSITIONAL_MAX - 1, "--dir --days "},
    {"rotate", rotate, 0, "--dir "},
    {"retire", retire, 0, "--dir "},
};

int cli_cert(struct cli *c)
{
    static struct cert_call k;
    uint64_t days = 0;
    k = (struct cert_call){.site = {.c = c, .dir = SITE_DIR}};
    const struct option_row options[] = {{"--dir", OPTION_TEXT, &k.site.dir},
                                         {"--days", CLI_ID, &days},
                                         {"--id", CLI_ID, &k.id},
                                         {"--replaces", CLI_ID, &k.replaces},
                                         {NULL, OPTION_FLAG, NULL}};
    const struct cert_action *action = NULL;
    for (size_t i = 0; c->argc > 0 && i < countof(actions); i++) {
        action =
            strcmp(c->argv[0], actions[i].word) == 0 ? &actions[i] : action;
    }
    if (action == NULL) {
        return cli_usage(c, "expected issue, renew, rotate or retire");
    }
    static const char *args[CLI_POSITIONAL_MAX];
    int n = 0;
    c->action = action->word;
    c->allowed = action->options;
    int rc = cli_parse(c, options, action->args_max + 1, args, &n);
    rc = rc == CLI_DONE ? site_take_days(&k.site, days) : rc;
    if (rc != CLI_DONE) {
        return rc;
    }
    k.args = args + 1;
    k.args_n = n - 1;
    site_read(&k.site);
    rc = k.site.s.failed ? CLI_DONE : action->run(&k);
    cert_issuer_close(&k.site.issuer);
    file_free(&k.trusted);
    file_free(&k.signing);
    return rc == CLI_DONE ? setup_end(&k.site.s, c) : rc;
}
