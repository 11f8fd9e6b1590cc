/* A cluster status as the table and the JSON of `baton status`. */
#include <string.h>

#include "cli/cli_roles.h"
#include "cli/status/cli_finding.h"
#include "cli/status/cli_relays.h"
#include "cli/status/cluster_status.h"

static const char *role_of(const struct status_node *n)
{
    if (n->status == NULL) {
        return "unreachable";
    }
    return n->removed ? "removed" : n->status->self->role;
}

/* Valid until the next call. */
static const char *note_of(const struct cluster_status *cs,
                           const struct status_node *n)
{
    static char text[512];
    const struct health_note h = health_note(cs, n);
    if (n->removed && !n->status->self->quarantined) {
        return "no longer a member: stop it";
    }
    const bool both = h.note[0] != '\0' && h.trouble[0] != '\0';
    (void)snprintf(text, sizeof text, "%s%s%s", h.note, both ? "; " : "",
                   h.trouble);
    return text;
}

static const char *http_of(const struct status_node *n)
{
    if (n->status != NULL) {
        return n->status->self->http;
    }
    return n->http != NULL ? n->http : "";
}

static void print_nodes(const struct cluster_status *cs, FILE *to)
{
    static const char *const heads[] = {"NODE",   "ENDPOINT", "ROLE", "TERM",
                                        "COMMIT", "APPLIED",  "HTTP", "NOTE"};
    struct cli_table *t = cli_table_make(heads, (int)countof(heads));
    for (size_t i = 0; i < cs->nodes_n; i++) {
        const struct status_node *n = &cs->nodes[i];
        if (n->hidden) {
            continue;
        }
        if (n->id != 0) {
            cli_table_add(t, "%u", n->id);
        } else {
            cli_table_add(t, "-");
        }
        cli_table_add(t, "%s", n->address);
        cli_table_add(t, "%s", role_of(n));
        if (n->status == NULL) {
            cli_table_add(t, "-");
            cli_table_add(t, "-");
            cli_table_add(t, "-");
            cli_table_add(t, "%s", http_of(n));
            cli_table_add(t, "%s", n->why);
            continue;
        }
        const Pb__NodeStatus *s = n->status->self;
        cli_table_add(t, "%llu", (unsigned long long)s->term);
        cli_table_add(t, "%llu", (unsigned long long)s->commit);
        cli_table_add(t, "%llu", (unsigned long long)s->applied);
        cli_table_add(t, "%s", s->http);
        cli_table_add(t, "%s%s", s->quarantined ? "quarantined: " : "",
                      note_of(cs, n));
    }
    cli_table_print(t, to);
    cli_table_free(t);
}

static void print_batons(const Pb__StatusResult *s, FILE *to)
{
    static const char *const heads[] = {"BATON", "HOLDER", "EPOCH", "HELD FOR"};
    struct cli_table *t = cli_table_make(heads, (int)countof(heads));
    for (size_t i = 0; i < s->n_batons; i++) {
        const Pb__HeldBaton *h = s->batons[i];
        cli_table_add(t, "%s", cli_roles_baton(h));
        cli_table_add(t, "%s", h->holder);
        cli_table_add(t, "%llu", (unsigned long long)h->epoch);
        cli_table_add(t, "%s", cli_span(h->since_ms));
    }
    (void)fprintf(to, "\n");
    cli_table_print(t, to);
    cli_table_free(t);
    if (s->batons_more > 0) {
        (void)fprintf(to, "... and %llu more: baton sessions NS\n",
                      (unsigned long long)s->batons_more);
    }
}

static bool has_alarm(const Pb__StatusResult *s, const char *text)
{
    for (size_t i = 0; s != NULL && i < s->n_alarms; i++) {
        if (strcmp(s->alarms[i], text) == 0) {
            return true;
        }
    }
    return false;
}

/* Prints the alarms of a node that neither `shown` nor an earlier one has. */
static void print_own_alarms(const struct cluster_status *cs,
                             const Pb__StatusResult *shown, size_t at, FILE *to)
{
    const Pb__StatusResult *s = cs->nodes[at].status;
    for (size_t i = 0; s != NULL && i < s->n_alarms; i++) {
        bool told = has_alarm(shown, s->alarms[i]);
        for (size_t j = 0; j < at; j++) {
            told |= has_alarm(cs->nodes[j].status, s->alarms[i]);
        }
        if (!told) {
            (void)fprintf(to, "ALARM on node %u: %s\n", s->node, s->alarms[i]);
        }
    }
}

static void print_backup(const Pb__StatusResult *s, FILE *to)
{
    const Pb__BackupStatus *b = s != NULL ? s->backup : NULL;
    if (b == NULL) {
        return;
    }
    (void)fprintf(to, "backup of node %u: ", s->node);
    if (b->file[0] != '\0') {
        (void)fprintf(to, "%s, %s ago", b->file, cli_span(b->age_ms));
    } else {
        (void)fprintf(to, "none yet");
    }
    (void)fprintf(to, "%s%s\n", b->error[0] != '\0' ? "; FAILED: " : "",
                  b->error);
}

static void print_data_keys(const struct cluster_status *cs, FILE *to)
{
    if (!cluster_status_is_encrypted(cs)) {
        return;
    }
    (void)fprintf(to, "data keys");
    for (size_t i = 0; i < cs->nodes_n; i++) {
        const Pb__StatusResult *s = cs->nodes[i].status;
        if (s != NULL && !cs->nodes[i].hidden) {
            const char *key = s->self->data_key;
            (void)fprintf(to, "   %u: %s", s->node,
                          key[0] != '\0' ? key : "none");
        }
    }
    (void)fprintf(to, "\n");
}

/* Returns the part of the cluster whose rows and figures are printed. */
static struct cluster_status listed_part(const struct cluster_status *all)
{
    struct cluster_status part = *all;
    if (all->asked_by != 0) {
        ASSERT(all->nodes[0].id == all->asked_by);
        part.nodes_n = 1;
        part.best = all->nodes[0].status;
        part.leader = part.best->leader;
    }
    return part;
}

void cluster_status_print(const struct cluster_status *all, FILE *to)
{
    const struct cluster_status part = listed_part(all);
    const struct cluster_status *cs = &part;
    print_nodes(cs, to);
    relays_print(all, to);
    if (cs->best == NULL) {
        return;
    }
    const Pb__StatusResult *s = cs->best;
    /* Alarms have their own lines. */
    struct findings findings = {
        .wanted = FINDINGS_OF_STATUS,
        .skipped = {[FINDING_ALARM] = true, [FINDING_QUOTA] = true}};
    const struct health health = health_examine(all, &findings);
    (void)fprintf(to, "\n%s  %s\n", health.word, health.text);
    if (cs->leader != 0) {
        (void)fprintf(to, "leader %u", cs->leader);
    } else {
        (void)fprintf(to, "no leader");
    }
    (void)fprintf(to, "   sessions %llu   leases %llu   scopes %llu\n",
                  (unsigned long long)s->sessions,
                  (unsigned long long)s->leases, (unsigned long long)s->scopes);
    print_data_keys(cs, to);
    for (size_t i = 0; i < s->n_alarms; i++) {
        (void)fprintf(to, "ALARM: %s\n", s->alarms[i]);
    }
    for (size_t i = 0; i < all->nodes_n; i++) {
        print_own_alarms(all, s, i, to);
    }
    for (size_t i = 0; i < cs->nodes_n; i++) {
        print_backup(cs->nodes[i].hidden ? NULL : cs->nodes[i].status, to);
    }
    findings_print(&findings, to);
    if (s->n_batons > 0 || s->batons_more > 0) {
        print_batons(s, to);
    }
}

static void json_alarms(struct json_writer *w, const Pb__StatusResult *s)
{
    json_key(w, "alarms");
    json_array_begin(w);
    for (size_t i = 0; i < s->n_alarms; i++) {
        json_cstring(w, s->alarms[i]);
    }
    json_array_end(w);
}

static void json_backup(struct json_writer *w, const Pb__BackupStatus *b)
{
    json_key(w, "backup");
    json_object_begin(w);
    json_put_number(w, "every_ms", b->every_ms);
    json_put_number(w, "keep", b->keep);
    json_put_text(w, "file", b->file);
    json_put_number(w, "saved_ms", b->saved_ms);
    json_put_number(w, "age_ms", b->age_ms);
    json_put_id(w, "revision", b->revision);
    json_put_number(w, "bytes", b->bytes);
    json_put_text(w, "error", b->error);
    json_object_end(w);
}

static void json_node(struct json_writer *w, const struct cluster_status *cs,
                      const struct status_node *n)
{
    json_object_begin(w);
    json_key(w, "id");
    if (n->id != 0) {
        json_u64_string(w, n->id);
    } else {
        json_nothing(w);
    }
    json_put_text(w, "endpoint", n->address);
    json_put_text(w, "http", http_of(n));
    json_put_text(w, "role", role_of(n));
    const Pb__NodeStatus *s = n->status != NULL ? n->status->self : NULL;
    json_put_id(w, "term", s != NULL ? s->term : 0);
    json_put_id(w, "commit", s != NULL ? s->commit : 0);
    json_put_id(w, "applied", s != NULL ? s->applied : 0);
    if (s == NULL) {
        json_put_text(w, "error", n->why);
        json_object_end(w);
        return;
    }
    json_put_id(w, "log_first", s->log_first);
    json_put_id(w, "log_last", s->log_last);
    json_put_id(w, "stored", s->stored);
    json_put_id(w, "checkpoint", s->checkpoint);
    json_put_number(w, "disk_ms", s->disk_ms);
    json_put_number(w, "uptime_ms", s->uptime_ms);
    json_put_flag(w, "quarantined", s->quarantined);
    json_put_flag(w, "cut_off", health_note(cs, n).cut_off);
    json_put_text(w, "note", note_of(cs, n));
    json_put_text(w, "version", s->version);
    json_put_text(w, "data_key", s->data_key);
    json_alarms(w, n->status);
    if (s->leader_priority != 0) {
        json_put_number(w, "leader_priority", s->leader_priority);
    }
    if (n->status->backup != NULL) {
        json_backup(w, n->status->backup);
    }
    json_object_end(w);
}

static void json_summary(struct json_writer *w, const Pb__StatusResult *s)
{
    json_put_id(w, "cluster", s->cluster);
    json_put_text(w, "cluster_name", s->cluster_name);
    json_put_id(w, "bootstrap_id", s->bootstrap_id);
    json_put_number(w, "sessions", s->sessions);
    json_put_number(w, "leases", s->leases);
    json_put_number(w, "scopes", s->scopes);
    json_put_number(w, "groups", s->groups);
    json_put_number(w, "devices", s->devices);
    json_put_number(w, "watches", s->watches);
    json_put_number(w, "connections", s->connections);
    json_put_id(w, "config", s->config);
    json_put_id(w, "state_hash", s->state_hash);
    json_put_id(w, "state_hash_index", s->state_hash_index);
    json_alarms(w, s);
    json_key(w, "batons");
    json_array_begin(w);
    for (size_t i = 0; i < s->n_batons; i++) {
        json_object_begin(w);
        json_put_text(w, "scope", s->batons[i]->scope);
        if (s->batons[i]->role[0] != '\0') {
            json_put_text(w, "role", s->batons[i]->role);
            json_put_text(w, "role_of", s->batons[i]->role_of);
        }
        json_put_text(w, "holder", s->batons[i]->holder);
        json_put_id(w, "epoch", s->batons[i]->epoch);
        json_put_number(w, "since_ms", s->batons[i]->since_ms);
        json_object_end(w);
    }
    json_array_end(w);
    json_put_number(w, "batons_more", s->batons_more);
}

void cluster_status_print_json(const struct cluster_status *all)
{
    const struct cluster_status part = listed_part(all);
    const struct cluster_status *cs = &part;
    struct json_writer *w = cli_json_begin();
    json_key(w, "nodes");
    json_array_begin(w);
    for (size_t i = 0; i < cs->nodes_n; i++) {
        if (!cs->nodes[i].hidden) {
            json_node(w, cs, &cs->nodes[i]);
        }
    }
    json_array_end(w);
    json_put_id(w, "leader", cs->leader);
    struct findings findings = {.wanted = FINDINGS_OF_STATUS};
    const struct health health = health_examine(all, &findings);
    health_json(w, &health);
    health_relays_json(w, all);
    findings_json(w, &findings);
    static const Pb__StatusResult none = PB__STATUS_RESULT__INIT;
    json_summary(w, cs->best != NULL ? cs->best : &none);
    if (cluster_status_age(cs).kind != CLI_AGE_UNTOLD) {
        cli_json_one_view(w, cluster_status_age(cs));
    }
    cli_json_end();
}
