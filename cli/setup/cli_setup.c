/* setup - changes a cluster together with its folder from `baton init`.
 *
 * Each action derives its next step from the cluster and the folder, and writes
 * the authority's files first. So an interrupted one can be repeated. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <strings.h>
#include <sys/file.h>
#include <unistd.h>

#include "cli/admin/cli_replace.h"
#include "cli/setup/setup_sync.h"
#include "client/system.h"
#include "util/text/digits.h"

struct setup_call {
    struct site site;
    struct cli *c;
    struct site_drift drift;
    const char *args[CLI_POSITIONAL_MAX]; /* the first is the action */
    int args_n;
    uint32_t wait_ms;
};

static int compare(struct setup_call *k)
{
    const int rc = site_connect(&k->site, k->c, &k->drift);
    return rc == CLI_DONE ? site_compare(&k->site, k->c, &k->drift) : rc;
}

/* --- sync ----------------------------------------------------------------- */

/* After the loss of all machines, the authority still makes their folders. */
static int run_sync(struct setup_call *k)
{
    struct site *site = &k->site;
    const int rc = compare(k);
    if (rc == CLI_DONE || rc == CLI_NO_QUORUM) {
        site_update(site);
    }
    if (rc == CLI_DONE && k->drift.open_n > 0) {
        setup_fail(&site->s, "%s and the cluster still differ", site->dir);
    } else if (rc == CLI_DONE && site_advises(site)) {
        (void)printf("%s has the cluster's members, data key and tokens\n",
                     site->dir);
    }
    return rc;
}

/* --- grow ----------------------------------------------------------------- */

/* The folder of a former node keeps its number taken. */
static uint32_t free_id(struct site *site)
{
    uint32_t id = 1;
    for (size_t i = 0; i < site->nodes.n; i++) {
        id = (uint32_t)max_u64(id, site->nodes.all[i].id + 1);
    }
    while (site_has_folder(site, site_node_name(id).text)) {
        id++;
    }
    return id;
}

/* Lists the machine unless an earlier run has, and sets its id. */
static void list_machine(struct site *site, struct site_machine *m)
{
    for (size_t i = 0; i < site->nodes.n; i++) {
        const struct site_machine *other = &site->nodes.all[i];
        if (strcasecmp(m->host, other->host) == 0 &&
            memcmp(m->ports, other->ports, sizeof m->ports) == 0) {
            m->id = other->id;
            return;
        }
        if (site_is_local(m) != site_is_local(other)) {
            setup_fail(&site->s,
                       "%s and node %u at %s couldn't reach each other: each "
                       "needs an address in your network (nodes.md in the "
                       "manual, \"Move a node\")",
                       m->host, other->id, other->host);
        }
    }
    m->id = free_id(site);
    site_add_machine(&site->s, CERT_NODE, site_node_text(m).text, &site->nodes);
    if (!site->s.failed) {
        site->nodes.all[site->nodes.n - 1].id = m->id;
    }
}

static int run_grow(struct setup_call *k)
{
    struct site *site = &k->site;
    struct site_machines added = {0};
    site_add_list(&site->s, CERT_NODE, k->args[1], &added);
    if (added.n == 0) {
        setup_fail(&site->s, "HOST,... is missing");
    }
    if (site->s.failed) {
        return cli_usage(k->c, "%s", site->s.error);
    }
    const int rc = compare(k);
    if (rc != CLI_DONE) {
        return rc;
    }
    for (size_t i = 0; i < added.n; i++) {
        list_machine(site, &added.all[i]);
    }
    site_update(site);
    if (site_advises(site)) {
        (void)printf("\nStart these nodes, unless they run:\n");
        for (size_t i = 0; i < added.n; i++) {
            site_print_start(site, &added.all[i], true);
        }
        (void)printf("Then add them:\n  baton setup join");
        for (size_t i = 0; i < added.n; i++) {
            (void)printf(" %u", added.all[i].id);
        }
        (void)printf(" --dir %s\n", site->dir);
    }
    return CLI_DONE;
}

/* --- join ----------------------------------------------------------------- */

static int advance(struct setup_call *k, const struct site_machine *m,
                   enum replace_goal goal)
{
    char client[HOST_BYTES_MAX + 16];
    (void)snprintf(client, sizeof client, "%s:%u", m->host,
                   m->ports[SITE_CLIENT]);
    const struct replace_order order = {
        .node = m->id, .client = client, .wait_ms = k->wait_ms, .goal = goal};
    return cli_replace(k->c, &order);
}

/* No node votes until all have the data. Two voters that wait for a third would
 * stop if either failed. */
static int run_join(struct setup_call *k)
{
    const struct site_machine *nodes[CLI_POSITIONAL_MAX];
    const int n = k->args_n - 1;
    for (int i = 0; i < n; i++) {
        uint64_t id = 0;
        nodes[i] = decimal_read(k->args[i + 1], NODE_MAX, &id)
                       ? site_find_node(&k->site.nodes, (uint32_t)id)
                       : NULL;
        if (nodes[i] == NULL) {
            return cli_usage(k->c,
                             "%s lists no node \"%s\": expected a number that "
                             "baton setup grow has printed",
                             k->site.dir, k->args[i + 1]);
        }
    }
    int rc = site_connect(&k->site, k->c, &k->drift);
    for (int i = 0; rc == CLI_DONE && i < n; i++) {
        rc = advance(k, nodes[i], REPLACE_ADD_LEARNER);
    }
    for (int i = 0; rc == CLI_DONE && i < n; i++) {
        rc = advance(k, nodes[i], REPLACE_ADD_VOTER);
    }
    rc = rc == CLI_DONE ? site_compare(&k->site, k->c, &k->drift) : rc;
    if (rc == CLI_DONE) {
        site_update(&k->site);
    }
    return rc;
}

/* --- rekey ---------------------------------------------------------------- */

static void add_key(struct site *site)
{
    const struct setup_path path = site_authority(site, "data.key");
    uint8_t secret[DATA_KEY_BYTES] = {0};
    char digits[2 * DATA_KEY_BYTES + 1];
    char name[DATA_KEY_NAME_BYTES];
    char about[64];
    struct data_keys keys;
    struct setup_text t;
    site_read_keys(site, SITE_AUTHORITY, &keys);
    if (keys.n == DATA_KEYS_MAX) {
        setup_fail(&site->s,
                   "%s is full: remove its last lines, once no snapshot needs "
                   "those keys",
                   path.text);
    } else if (!client_fill_random(secret, sizeof secret)) {
        setup_fail(&site->s, "out of random numbers");
    }
    struct file_text old = setup_read(&site->s, path.text);
    if (site->s.failed) {
        return;
    }
    hex_write(digits, secret, sizeof secret);
    setup_text_begin(&t);
    setup_put(&t, "%s\n%s", digits, old.text);
    site->changed |= setup_update(&site->s, path.text, setup_text_end(&t));
    file_free(&t.all);
    file_free(&old);
    (void)snprintf(about, sizeof about, "the new data key %s",
                   data_key_name(data_key_of(secret).id, name));
    site_report(site, SITE_AUTHORITY, about);
}

static int run_rekey(struct setup_call *k)
{
    struct site *site = &k->site;
    const int rc = compare(k);
    if (rc != CLI_DONE) {
        return rc;
    }
    if (k->drift.old_key_n > 0) {
        site_say(site, "the last change is unfinished, so no key was added");
    } else if (k->drift.silent_n > 0) {
        setup_fail(&site->s, "no key was added: start all nodes first");
    } else {
        add_key(site);
    }
    site_update(site);
    if (site_advises(site)) {
        (void)printf(
            "\nFirst copy %s to its safe place: new snapshots will need the "
            "key.\nThen, for one node at a time, copy its folder, and run "
            "there:\n"
            "  sh nodeN/install.sh --update && systemctl restart batond\n"
            "Run baton health --wait in between, and baton setup sync at the "
            "end.\n",
            site->dir);
    }
    return CLI_DONE;
}

/* --- arguments ------------------------------------------------------------ */

static int run_verify(struct setup_call *k)
{
    site_verify(&k->site, k->args[1]);
    return CLI_DONE;
}

static const struct setup_action {
    const char *word;
    int (*run)(struct setup_call *k); /* leaves other failures in site.s */
    const char *needs;                /* its first argument; NULL: none */
    int args_max;
    const char *options; /* each is followed by a space */
} actions[] = {
    {"grow", run_grow, "HOST,...", 1, "--dir "},
    {"join", run_join, "NODE", CLI_POSITIONAL_MAX - 1, "--dir --wait "},
    {"rekey", run_rekey, NULL, 0, "--dir "},
    {"sync", run_sync, NULL, 0, "--dir "},
    {"verify", run_verify, "PATH", 1, "--dir "},
};

/* Two changes at once could lose a key. The lock ends with the process. */
static void lock(struct site *site)
{
    const int fd = open(site->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        setup_fail(&site->s, "another baton setup is changing %s: wait for it",
                   site->dir);
    }
}

static int run(struct setup_call *k, const struct setup_action *action)
{
    struct site *site = &k->site;
    if (action->run != run_verify) {
        lock(site);
    }
    site_read(site);
    site->issuer.days = CERT_DAYS;
    cert_issuer_open(&site->s, site_authority(site, "ca.key").text,
                     &site->issuer);
    const int rc = site->s.failed ? CLI_DONE : action->run(k);
    cert_issuer_close(&site->issuer);
    if (site->changed) {
        site_advise_copy(site);
    }
    const int own = rc != CLI_USAGE ? setup_end(&site->s, k->c) : rc;
    return rc == CLI_DONE ? own : rc;
}

int cli_setup(struct cli *c)
{
    static struct setup_call k;
    k = (struct setup_call){
        .site = {.c = c, .dir = SITE_DIR}, .c = c, .wait_ms = REPLACE_WAIT_MS};
    const struct option_row options[] = {{"--dir", OPTION_TEXT, &k.site.dir},
                                         {"--wait", CLI_MS, &k.wait_ms},
                                         {NULL, OPTION_FLAG, NULL}};
    const struct setup_action *action = NULL;
    for (size_t i = 0; c->argc > 0 && i < countof(actions); i++) {
        action =
            strcmp(c->argv[0], actions[i].word) == 0 ? &actions[i] : action;
    }
    if (action == NULL) {
        return cli_usage(c, "expected grow, join, rekey, sync or verify");
    }
    c->action = action->word;
    c->allowed = action->options;
    const int rc =
        cli_parse(c, options, action->args_max + 1, k.args, &k.args_n);
    if (rc != CLI_DONE) {
        return rc;
    }
    if (action->needs != NULL && k.args_n < 2) {
        return cli_usage(c, "%s is missing", action->needs);
    }
    if (c->context != NULL || c->cluster_of != NULL || c->tls_ca != NULL) {
        return cli_usage(c, "the folder selects the cluster: give --dir in "
                            "place of --context, --cluster-of or --tls-ca");
    }
    return run(&k, action);
}
