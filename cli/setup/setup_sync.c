#include "cli/setup/setup_sync.h"

#include <string.h>

#include "cli/setup/setup_tokens.h"
#include "cli/status/cluster_status.h"

int site_connect(struct site *site, struct cli *c, struct site_drift *drift)
{
    static struct setup_path admin;
    admin = setup_join(&site->s, site->dir, "admin");
    c->context = admin.text;
    const int rc = cli_settle(c);
    if (rc != CLI_DONE) {
        return rc;
    }
    const struct baton_options way = {.endpoints = c->endpoints,
                                      .timeout_ms = c->timeout_ms,
                                      .tls_ca_file = c->tls_ca,
                                      .tls_cert_key_file = c->tls_cert_key};
    for (enum site_identity who = 0; who < SITE_IDENTITIES; who++) {
        const struct setup_path path = site_token(site, who);
        const struct token_trial t = site_sync_token(site, &way, who);
        if (t.status != BATON_OK && t.status != BATON_NOT_ALLOWED) {
            return cli_fail(c, t.status, t.error);
        }
        if (t.status != BATON_OK && setup_exists(path.text)) {
            drift->open_n++;
            site_say(site,
                     "the cluster refuses %s: copy the token in use to that "
                     "file%s",
                     path.text,
                     who == SITE_RELAY ? ", and to the relays' folders" : "");
        }
    }
    return cli_connect(c, NULL);
}

/* --- members -------------------------------------------------------------- */

/* Writes HOST:PEER:CLIENT:HTTP. False: the node has no such addresses. */
static bool machine_of(const struct status_node *n, char out[SITE_NAME_BYTES])
{
    if (n == NULL || n->status->checkup == NULL) {
        return false;
    }
    const char *peer = n->status->checkup->peer;
    const Pb__NodeStatus *self = n->status->self;
    const char *colon = strrchr(peer, ':');
    const size_t host_n = colon != NULL ? (size_t)(colon + 1 - peer) : 0;
    if (host_n == 0 || strncmp(peer, self->endpoint, host_n) != 0 ||
        strncmp(peer, self->http, host_n) != 0) {
        return false;
    }
    (void)snprintf(out, SITE_NAME_BYTES, "%s:%s:%s", peer,
                   self->endpoint + host_n, self->http + host_n);
    return true;
}

/* Keeps the list in the order of ids. False: the addresses are taken. */
static bool insert(struct site_machines *nodes, uint32_t id, const char *text)
{
    struct setup s = {0};
    site_add_machine(&s, CERT_NODE, text, nodes);
    if (s.failed) {
        return false;
    }
    size_t at = nodes->n - 1;
    struct site_machine m = nodes->all[at];
    for (; at > 0 && nodes->all[at - 1].id > id; at--) {
        nodes->all[at] = nodes->all[at - 1];
    }
    m.id = id;
    nodes->all[at] = m;
    return true;
}

static bool keep(struct site_machines *nodes, const struct site_machine *m)
{
    return insert(nodes, m->id, site_node_text(m).text);
}

static void take_members(struct site *site, const struct cluster_status *cs,
                         struct site_drift *drift)
{
    char text[SITE_NAME_BYTES];
    const struct site_machines former = site->nodes;
    site->nodes.n = 0;
    for (size_t i = 0; i < cs->overview->n_members; i++) {
        const uint32_t id = cs->overview->members[i]->node;
        const struct site_machine *known = site_find_node(&former, id);
        const bool listed = machine_of(cluster_status_find(cs, id), text)
                                ? insert(&site->nodes, id, text)
                                : known != NULL && keep(&site->nodes, known);
        if (!listed) {
            setup_fail(&site->s,
                       "node %u doesn't tell one host with three ports of its "
                       "own: start it, or add it to %s",
                       id, site_authority(site, "cluster.conf").text);
        }
    }
    /* The cluster can't tell a future member from a former one. */
    for (size_t i = 0; i < former.n; i++) {
        const uint32_t id = former.all[i].id;
        if (site_find_node(&site->nodes, id) == NULL &&
            site_has_folder(site, site_node_name(id).text) &&
            keep(&site->nodes, &former.all[i])) {
            drift->open_n++;
            site_say(site,
                     "node %u is no member: run baton setup join %u. If it is "
                     "gone for good, delete %s/node%u",
                     id, id, site->dir, id);
        }
    }
}

static void take_generation(struct site *site, const Pb__Checkup *checkup)
{
    static const char name[] = "generation=";
    char line[64];
    for (size_t i = 0; checkup != NULL && i < checkup->n_settings; i++) {
        const char *pair = checkup->settings[i];
        if (strncmp(pair, name, strlen(name)) == 0 &&
            strcmp(pair + strlen(name), "0") != 0) {
            (void)snprintf(line, sizeof line, "generation = %.20s\n",
                           pair + strlen(name));
            site->changed |= site_set_line(
                site, site_authority(site, "nodes.conf").text, line);
        }
    }
}

/* --- data keys ------------------------------------------------------------ */

static void compare_key(struct site *site, const struct status_node *n,
                        struct site_drift *drift)
{
    char names[DATA_KEYS_MAX * DATA_KEY_NAME_BYTES];
    char first[DATA_KEY_NAME_BYTES];
    struct data_keys keys;
    const char *used = n->status->self->data_key;
    site_read_keys(site, SITE_AUTHORITY, &keys);
    data_keys_names(&keys, 0, names);
    if (used[0] != '\0' && strstr(names, used) == NULL) {
        setup_fail(&site->s,
                   "%s can't open the snapshots of node %u, which uses the key "
                   "%s: add the lines of that node's data-key-file at the top, "
                   "and repeat this",
                   site_authority(site, "data.key").text, n->id, used);
    }
    if (!site->s.failed && strcmp(used[0] != '\0' ? used : "none",
                                  data_key_name(keys.all[0].id, first)) != 0) {
        drift->open_n++;
        drift->old_key_n++;
        site_say(site,
                 "node %u doesn't use the data key %s yet: copy its folder, "
                 "run install.sh --update, and restart it",
                 n->id, first);
    }
}

static void compare_keys(struct site *site, const struct cluster_status *cs,
                         struct site_drift *drift)
{
    for (size_t i = 0; i < cs->overview->n_members; i++) {
        const uint32_t id = cs->overview->members[i]->node;
        const struct status_node *n = cluster_status_find(cs, id);
        if (n != NULL) {
            compare_key(site, n, drift);
        } else {
            drift->open_n++;
            drift->silent_n++;
            site_say(site, "node %u doesn't answer, so its data key is unknown",
                     id);
        }
    }
}

int site_compare(struct site *site, struct cli *c, struct site_drift *drift)
{
    const struct status_question question = {.timeout_ms = c->timeout_ms};
    struct cluster_status cs;
    cluster_status_take_overview(c, question, &cs);
    int rc = cli_status_exit(c, &cs);
    if (rc == CLI_DONE && (cs.overview == NULL || cs.best->node != cs.leader)) {
        rc = cli_fail(c, BATON_NO_QUORUM,
                      "the leader, which knows the members, didn't answer");
    } else if (rc == CLI_DONE) {
        compare_keys(site, &cs, drift);
        take_members(site, &cs, drift);
        take_generation(site, cs.best->checkup);
    }
    cluster_status_free(&cs);
    return rc;
}
