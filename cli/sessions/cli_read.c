#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"
#include "cli/cli_roles.h"
#include "client/calls/calls.h"
#include "client/events.h"
#include "client/names/names.h"
#include "client/names/slot_names.h"
#include "domain/feature.h"
#include "domain/published.h"
#include "domain/retry.h"
#include "domain/room.h"

/* The request of leader, verify and explain. */
struct question {
    struct cli_target target;
    Pb__Path path; /* of `target` */
    Pb__Consistency consistency;
};

/* Reads the arguments and connects. */
static int take_question(struct cli *c, bool with_epoch, struct question *out)
{
    bool stale = false;
    const struct option_row options[] = {{"--stale", OPTION_FLAG, &stale},
                                         {"--role", OPTION_TEXT, &c->role.name},
                                         {NULL, OPTION_FLAG, NULL}};
    int rc = cli_take_scope(c, options, with_epoch, &out->target);
    if (rc != CLI_DONE) {
        return rc;
    }
    struct baton_scope view = cli_scope_view(&out->target.scope);
    out->path = path_of(&view);
    out->consistency = cli_consistency(stale);
    return cli_connect(c, NULL);
}

/* The names behind the hashes of a slot and its contender; empty: unknown. */
struct real_names {
    char parent[NAME_BYTES_MAX + 1];
    char device[NAME_BYTES_MAX + 1];
    char tab[NAME_BYTES_MAX + 1];
};

static enum baton_status read_names(const struct cli *c,
                                    const struct question *q, uint64_t session,
                                    struct real_names *out)
{
    *out = (struct real_names){.parent = ""};
    if (session == 0 || !slot_names_is_group(q->path.group)) {
        return BATON_OK;
    }
    Pb__GetSessions op = PB__GET_SESSIONS__INIT;
    op.session = session;
    op.consistency = q->consistency;
    Pb__ClientRequest request = request_of(&op.base);
    struct ask ask = ask_of(&request);
    struct answer answer;
    void *memory = NULL;
    const enum baton_status status = client_ask(c->b, &ask, &answer);
    const Pb__ClientMessage *m = answer_decode(&answer, &memory);
    if (status == BATON_OK && m != NULL &&
        m->result_case == PB__CLIENT_MESSAGE__RESULT_SESSIONS &&
        m->sessions->n_sessions == 1) {
        const Pb__SessionInfo *s = m->sessions->sessions[0];
        (void)snprintf(out->parent, sizeof out->parent, "%s", s->parent);
        if (s->contender != NULL) {
            (void)snprintf(out->device, sizeof out->device, "%s",
                           s->contender->device);
            (void)snprintf(out->tab, sizeof out->tab, "%s", s->contender->tab);
        }
    }
    answer_free(&answer);
    free(memory);
    return status;
}

/* --- leader --------------------------------------------------------------- */

/* Gets the JSON that the holder has published, on one line; empty: none. Nodes
 * without shared data have none. */
static enum baton_status read_value(const struct cli *c,
                                    const struct question *q,
                                    const Pb__LeaderResult *l,
                                    const char *parent,
                                    char out[PUBLISHED_BYTES_MAX + 1])
{
    const struct published_place place =
        published_place_of(q->path.group, parent);
    const struct baton_read read = {
        .scope = {q->path.namespace_, place.group, NULL},
        .consistency = (enum baton_consistency)q->consistency,
        .key = place.key};
    struct baton_reply r = {0};
    const enum baton_status status = baton_key_get(c->b, NULL, &read, &r);
    const struct published value =
        published_decode((struct bytes){r.state, r.state_n});
    const size_t n =
        value.epoch == l->epoch && cli_is_json(value.json) ? value.json.n : 0;
    for (size_t i = 0; i < n; i++) {
        out[i] = (char)max_u64(value.json.data[i], ' ');
    }
    out[n] = '\0';
    baton_reply_free(&r);
    return status;
}

static void leader_json(const struct cli *c, const Pb__LeaderResult *l,
                        uint64_t revision, const char *value)
{
    struct json_writer *w = cli_json_begin();
    json_put_text(w, "scope", cli_path(l->scope));
    if (c->role.name != NULL) {
        json_put_text(w, "role", c->role.name);
    }
    json_put_id(w, "session", l->session);
    json_put_text(w, "device", l->device);
    cli_json_member(w, l->scope->group, l->device);
    json_put_text(w, "tab", l->tab);
    json_put_id(w, "epoch", l->epoch);
    json_put_id(w, "backup", l->backup);
    json_put_number(w, "since_ms", l->since_ms);
    json_put_id(w, "revision", revision);
    json_put_text(w, "consistency",
                  cli_enum(&pb__consistency__descriptor, (int)l->consistency));
    cli_json_age(w, cli_age(l->age_ms, l->age_unknown));
    json_put_text(w, "reason",
                  cli_enum(&pb__grant_reason__descriptor, (int)l->reason));
    json_put_id(w, "lease", l->lease);
    json_put_text(w, "relay", l->relay);
    json_put_flag(w, "handing_over", l->handing_over);
    if (value[0] != '\0') {
        json_key(w, "value");
        json_raw_printable(w, codec_text(value));
    }
    cli_json_end();
}

static void leader_text(const struct cli *c, const Pb__LeaderResult *l,
                        uint64_t revision, const char *value)
{
    (void)printf("scope     %s\n", cli_roles_shown(c, cli_path(l->scope)));
    (void)printf("holder    %s%s%s  session %llu\n", l->device,
                 l->device[0] != '\0' ? "/" : "", l->tab,
                 (unsigned long long)l->session);
    const struct bytes user = room_member_in(l->scope->group, l->device);
    if (user.n > 0) {
        (void)printf("user      %.*s\n", (int)user.n, (const char *)user.data);
    }
    (void)printf("epoch     %llu\n", (unsigned long long)l->epoch);
    if (l->backup != 0) {
        (void)printf("backup    session %llu\n", (unsigned long long)l->backup);
    } else {
        (void)printf("backup    none\n");
    }
    (void)printf("held for  %s (%s)%s\n", cli_span(l->since_ms),
                 cli_enum(&pb__grant_reason__descriptor, (int)l->reason),
                 l->handing_over ? ", being handed over" : "");
    if (l->relay[0] != '\0') {
        (void)printf("relay     %s\n", cli_shown(l->relay));
    }
    if (value[0] != '\0') {
        (void)printf("value     %s\n", cli_shown(value));
    }
    (void)printf("revision  %llu\n", (unsigned long long)revision);
}

int cli_leader(struct cli *c)
{
    struct question q;
    int rc = take_question(c, false, &q);
    if (rc != CLI_DONE) {
        return rc;
    }
    Pb__GetLeader op = PB__GET_LEADER__INIT;
    op.scope = &q.path;
    op.consistency = q.consistency;
    void *memory = NULL;
    const Pb__ClientMessage *m = cli_ask(
        c, &op.base, PB__CLIENT_MESSAGE__RESULT_LEADER_RESULT, &memory, &rc);
    if (m == NULL) {
        return rc;
    }
    char value[PUBLISHED_BYTES_MAX + 1] = "";
    Pb__LeaderResult *l = m->leader_result;
    struct real_names names;
    if (status_is_temporary(read_names(c, &q, l->session, &names)) ||
        status_is_temporary(read_value(c, &q, l, names.parent, value))) {
        cli_say(c, "the holder's value can't be read at the moment");
    }
    if (c->role.name != NULL && names.tab[0] != '\0') {
        l->device = names.device;
        l->tab = names.tab;
    }
    if (c->json) {
        leader_json(c, l, m->revision, value);
    } else {
        leader_text(c, l, m->revision, value);
    }
    free(memory);
    return rc;
}

/* --- verify --------------------------------------------------------------- */

int cli_verify(struct cli *c)
{
    struct question q;
    int rc = take_question(c, true, &q);
    if (rc != CLI_DONE) {
        return rc;
    }
    Pb__GetVerify op = PB__GET_VERIFY__INIT;
    op.scope = &q.path;
    op.epoch = q.target.epoch;
    op.consistency = q.consistency;
    void *memory = NULL;
    const Pb__ClientMessage *m =
        cli_ask(c, &op.base, PB__CLIENT_MESSAGE__RESULT_VERIFY, &memory, &rc);
    if (m == NULL) {
        return rc;
    }
    const Pb__VerifyResult *v = m->verify;
    if (c->json) {
        struct json_writer *w = cli_json_begin();
        json_put_id(w, "current", v->current);
        json_put_id(w, "epoch", op.epoch);
        json_put_flag(w, "valid", v->valid);
        json_put_id(w, "holder", v->holder);
        json_put_id(w, "revision", m->revision);
        if (q.consistency == PB__CONSISTENCY__STALE) {
            cli_json_one_view(w, (struct cli_age){.kind = CLI_AGE_UNTOLD});
        }
        cli_json_end();
    } else {
        (void)printf("%s: epoch %llu, current %llu\n",
                     v->valid ? "valid" : "stale", (unsigned long long)op.epoch,
                     (unsigned long long)v->current);
    }
    if (!v->valid) {
        cli_roles_advise(c);
    }
    rc = v->valid ? CLI_DONE : CLI_REFUSED;
    free(memory);
    return rc;
}

/* --- sessions ------------------------------------------------------------- */

static bool contends_for_tab(const Pb__SessionInfo *contender,
                             const Pb__SessionInfo *tab)
{
    return strcmp(contender->contender->tab, tab->tab) == 0 &&
           strcmp(contender->contender->device, tab->device) == 0 &&
           strcmp(contender->parent, tab->group) == 0 &&
           strcmp(contender->namespace_, tab->namespace_) == 0;
}

/* Writes nothing for a tab without named roles. */
static void named_roles_json(struct json_writer *w, const Pb__SessionInfo *tab,
                             const struct cli_contenders *contenders)
{
    size_t n = 0;
    for (size_t i = 0; i < contenders->n; i++) {
        const Pb__SessionInfo *s = contenders->sessions[i];
        if (!contends_for_tab(s, tab)) {
            continue;
        }
        if (n++ == 0) {
            json_key(w, "named_roles");
            json_array_begin(w);
        }
        json_object_begin(w);
        json_put_text(w, "name", s->contender->pool);
        json_put_flag(w, "per_device", s->contender->per_device);
        json_put_text(w, "role", cli_role((int)s->role));
        json_put_id(w, "epoch", s->device_epoch);
        json_object_end(w);
    }
    if (n > 0) {
        json_array_end(w);
    }
}

/* Linearizable answers have no age. */
static void session_json(const Pb__SessionInfo *s,
                         const struct cli_contenders *contenders,
                         uint64_t revision, struct cli_age age)
{
    char group[SCOPE_BYTES];
    (void)snprintf(group, sizeof group, "%s/%s", s->namespace_, s->group);
    struct json_writer *w = cli_json_begin();
    json_put_id(w, "session", s->session);
    json_put_text(w, "group", group);
    json_put_text(w, "device", s->device);
    cli_json_member(w, s->group, s->device);
    json_put_text(w, "tab", s->tab);
    if (s->contender != NULL) {
        json_put_text(w, "parent", s->parent);
        cli_roles_json(w, s->contender);
    }
    json_put_text(w, "role", cli_role((int)s->role));
    named_roles_json(w, s, contenders);
    json_put_flag(w, "group_leader", s->group_leader);
    json_put_flag(w, "group_backup", s->group_backup);
    json_key(w, "score");
    json_i64(w, s->score);
    json_put_id(w, "lease", s->lease);
    json_put_text(w, "state", s->detached ? "detached" : "attached");
    json_put_id(w, "device_epoch", s->device_epoch);
    json_put_id(w, "group_epoch", s->group_epoch);
    json_put_number(w, "opened_ms", s->opened_ms);
    json_key(w, "features");
    json_array_begin(w);
    for (size_t i = 0; i < s->n_features; i++) {
        json_text(w, codec_text(s->features[i]));
    }
    json_array_end(w);
    json_put_id(w, "revision", revision);
    if (age.kind != CLI_AGE_UNTOLD) {
        cli_json_one_view(w, age);
    }
    cli_json_end();
}

static void features_cell(struct cli_table *t, const Pb__SessionInfo *s)
{
    char text[FEATURES_BYTES_MAX] = "";
    for (size_t i = 0; i < s->n_features; i++) {
        const size_t n = strlen(text);
        (void)snprintf(text + n, sizeof text - n, "%s%s", i == 0 ? "" : ",",
                       s->features[i]);
    }
    cli_table_add(t, "%s", text);
}

static bool has_features(const Pb__SessionsResult *page)
{
    for (size_t i = 0; i < page->n_sessions; i++) {
        if (page->sessions[i]->n_features > 0) {
            return true;
        }
    }
    return false;
}

/* Prints for example "leader, group backup" or "sync leader, ring backup". */
static void role_cell(struct cli_table *t, const Pb__SessionInfo *tab,
                      const struct cli_contenders *contenders)
{
    char named[2 * NAME_BYTES_MAX] = "";
    for (size_t i = 0; i < contenders->n; i++) {
        const Pb__SessionInfo *s = contenders->sessions[i];
        if (!contends_for_tab(s, tab)) {
            continue;
        }
        const size_t n = strlen(named);
        if (n + strlen(s->contender->pool) + sizeof ",  candidate, ..." >
            sizeof named) {
            (void)snprintf(named + n, sizeof named - n, ", ...");
            break;
        }
        (void)snprintf(named + n, sizeof named - n, ", %s %s",
                       s->contender->pool, cli_role((int)s->role));
    }
    if (tab->role == PB__ROLE__ROLE_OBSERVER && named[0] != '\0') {
        cli_table_add(t, "%s", named + strlen(", "));
        return;
    }
    cli_table_add(t, "%s%s%s", cli_role((int)tab->role),
                  tab->group_leader   ? ", group leader"
                  : tab->group_backup ? ", group backup"
                                      : "",
                  named);
}

static void session_row(struct cli_table *t, const Pb__SessionInfo *s,
                        const struct cli_contenders *contenders)
{
    cli_table_add(t, "%llu", (unsigned long long)s->session);
    const Pb__Contender *real = s->contender;
    if (real != NULL) {
        cli_table_add(t, "%s",
                      contender_text(s->namespace_, s->parent, real).scope);
        cli_table_add(t, "%s", real->device[0] != '\0' ? real->device : "-");
        cli_table_add(t, "%s", real->tab);
        cli_table_add(t, "%s", cli_role((int)s->role));
    } else {
        cli_table_add(t, "%s/%s", s->namespace_, s->group);
        cli_table_add(t, "%s", s->device);
        cli_table_add(t, "%s", s->tab);
        role_cell(t, s, contenders);
    }
    cli_table_add(t, "%d", s->score);
    cli_table_add(t, "%llu", (unsigned long long)s->lease);
    cli_table_add(t, "%s", s->detached ? "detached" : "attached");
}

static void print_page(const struct cli *c, const Pb__GetSessions *op,
                       const Pb__ClientMessage *m,
                       const struct cli_contenders *contenders)
{
    static const char *const heads[] = {"SESSION", "GROUP", "DEVICE",
                                        "TAB",     "ROLE",  "SCORE",
                                        "LEASE",   "STATE", "FEATURES"};
    const Pb__SessionsResult *s = m->sessions;
    struct cli_age age = {.kind = CLI_AGE_UNTOLD};
    if (op->consistency == PB__CONSISTENCY__STALE) {
        age = cli_age(s->age_ms, s->age_unknown);
    }
    const bool features = has_features(s);
    struct cli_table *t =
        cli_table_make(heads, (int)countof(heads) - (features ? 0 : 1));
    for (size_t i = 0; i < s->n_sessions; i++) {
        /* An older node ignores `contenders`, and lists the group's own
         * sessions. */
        if (!cli_roles_wants(c, s->sessions[i]->contender) ||
            (op->contenders && s->sessions[i]->parent[0] == '\0')) {
            continue;
        }
        if (c->json) {
            session_json(s->sessions[i], contenders, m->revision, age);
            continue;
        }
        session_row(t, s->sessions[i], contenders);
        if (features) {
            features_cell(t, s->sessions[i]);
        }
    }
    if (!c->json && (s->n_sessions > 0 || op->cursor == 0)) {
        cli_table_print(t, stdout);
    }
    cli_table_free(t);
}

/* Prints each page as it arrives. A group's list lacks its contenders, so they
 * take another read. A wider list contains them as rows. */
static int list_pages(struct cli *c, Pb__GetSessions *op)
{
    struct cli_contenders contenders = {.n = 0};
    int rc = CLI_DONE;
    do {
        void *memory = NULL;
        const Pb__ClientMessage *m = cli_ask(
            c, &op->base, PB__CLIENT_MESSAGE__RESULT_SESSIONS, &memory, &rc);
        if (m == NULL) {
            break;
        }
        if (op->group[0] != '\0' && !op->contenders && op->cursor == 0) {
            cli_roles_read(c, op->consistency, &contenders);
        } else if (op->group[0] == '\0' && !c->json) {
            cli_roles_free(&contenders);
            cli_roles_add(&contenders, m->sessions);
        }
        print_page(c, op, m, &contenders);
        op->cursor = m->sessions->next;
        free(memory);
    } while (op->cursor != 0);
    if (rc == CLI_DONE && !c->json &&
        (contenders.n > 0 || c->role.name != NULL)) {
        cli_roles_advise(c);
    }
    cli_roles_free(&contenders);
    return rc;
}

int cli_sessions(struct cli *c)
{
    bool stale = false;
    bool contenders = false;
    const struct option_row options[] = {
        {"--contenders", OPTION_FLAG, &contenders},
        {"--role", OPTION_TEXT, &c->role.name},
        {"--stale", OPTION_FLAG, &stale},
        {NULL, OPTION_FLAG, NULL}};
    struct cli_scope scope;
    int rc = cli_take_filter(c, options, &scope);
    if (rc == CLI_DONE && contenders && scope.group[0] == '\0') {
        return cli_usage(c, "--contenders needs NAMESPACE/GROUP");
    }
    if (rc == CLI_DONE) {
        rc = cli_connect(c, NULL);
    }
    if (rc != CLI_DONE) {
        return rc;
    }
    Pb__GetSessions op = PB__GET_SESSIONS__INIT;
    op.namespace_ = scope.namespace_name;
    op.group = scope.group;
    op.contenders =
        contenders || (c->role.name != NULL && scope.group[0] != '\0');
    op.consistency = cli_consistency(stale);
    names_form(scope.group, c->role.parent);
    return list_pages(c, &op);
}

/* --- explain -------------------------------------------------------------- */

static void explain_json(const Pb__ExplainResult *x, uint64_t revision,
                         bool stale)
{
    struct json_writer *w = cli_json_begin();
    json_put_text(w, "scope", cli_path(x->scope));
    json_put_id(w, "epoch", x->epoch);
    json_put_id(w, "session", x->session);
    json_put_text(w, "reason",
                  cli_enum(&pb__grant_reason__descriptor, (int)x->reason));
    json_put_text(w, "why", x->why);
    json_put_id(w, "revision", revision);
    json_key(w, "candidates");
    json_array_begin(w);
    for (size_t i = 0; i < x->n_candidates; i++) {
        const Pb__Candidate *k = x->candidates[i];
        json_object_begin(w);
        json_put_id(w, "session", k->session);
        json_put_text(w, "device", k->device);
        cli_json_member(w, x->scope->group, k->device);
        json_put_text(w, "tab", k->tab);
        json_put_text(w, "role", cli_role((int)k->role));
        json_key(w, "score");
        json_i64(w, k->score);
        json_put_text(w, "note", k->note);
        json_key(w, "parts");
        json_array_begin(w);
        for (size_t j = 0; j < k->n_parts; j++) {
            const Pb__ScorePart *p = k->parts[j];
            json_object_begin(w);
            json_put_text(w, "name", p->name);
            json_put_flag(w, "known", p->known);
            json_key(w, "value");
            json_i64(w, p->value);
            json_key(w, "points");
            json_i64(w, p->points);
            json_object_end(w);
        }
        json_array_end(w);
        json_object_end(w);
    }
    json_array_end(w);
    json_put_number(w, "left_out", x->left_out);
    if (stale) {
        cli_json_one_view(w, (struct cli_age){.kind = CLI_AGE_UNTOLD});
    }
    cli_json_end();
}

/* Prints for example "+160 (80)" for battery. */
static void explain_part(struct cli_table *t, const Pb__ScorePart *p)
{
    const char *word = cli_capability_word(p->name, p->value);
    if (p->known && word != NULL) {
        cli_table_add(t, "%+d (%s)", p->points, word);
    } else if (p->known) {
        cli_table_add(t, "%+d (%d)", p->points, p->value);
    } else {
        cli_table_add(t, "%+d (?)", p->points);
    }
}

static void explain_text(const struct cli *c, const Pb__ExplainResult *x)
{
    (void)printf("%s  epoch %llu  %s\n", cli_roles_shown(c, cli_path(x->scope)),
                 (unsigned long long)x->epoch, cli_shown(x->why));
    if (x->n_candidates == 0) {
        (void)printf("no candidates\n");
        return;
    }
    const char *heads[16] = {"SESSION", "HOLDER", "ROLE", "SCORE"};
    int columns = 4;
    const Pb__Candidate *first = x->candidates[0];
    for (size_t j = 0; j < first->n_parts && columns < 15; j++) {
        heads[columns++] = first->parts[j]->name;
    }
    int parts = columns - 4;
    heads[columns++] = "NOTE";
    (void)printf("\n");
    struct cli_table *t = cli_table_make(heads, columns);
    for (size_t i = 0; i < x->n_candidates; i++) {
        const Pb__Candidate *k = x->candidates[i];
        cli_table_add(t, "%llu", (unsigned long long)k->session);
        cli_table_add(t, "%s%s%s", k->device,
                      k->device[0] != '\0' && k->tab[0] != '\0' ? "/" : "",
                      k->tab);
        cli_table_add(t, "%s", cli_role((int)k->role));
        cli_table_add(t, "%d", k->score);
        for (int j = 0; j < parts; j++) {
            if ((size_t)j < k->n_parts) {
                explain_part(t, k->parts[j]);
            } else {
                cli_table_add(t, "-");
            }
        }
        cli_table_add(t, "%s", k->note);
    }
    cli_table_print(t, stdout);
    cli_table_free(t);
    (void)printf("\npoints (value); ? isn't reported, and counts neutrally\n");
    if (x->left_out > 0) {
        (void)printf("%u more candidates are not shown\n", x->left_out);
    }
}

/* Replaces the candidates' hashes. The caller frees the returned names. */
static struct real_names *name_candidates(const struct cli *c,
                                          const struct question *q,
                                          Pb__ExplainResult *x)
{
    struct real_names *names = calloc(x->n_candidates + 1, sizeof *names);
    ASSERT(names != NULL);
    for (size_t i = 0; i < x->n_candidates; i++) {
        Pb__Candidate *k = x->candidates[i];
        if (status_is_temporary(read_names(c, q, k->session, &names[i]))) {
            cli_say(c, "the candidates' names can't be read at the moment");
            break;
        }
        if (names[i].tab[0] != '\0') {
            k->device = names[i].device;
            k->tab = names[i].tab;
        }
    }
    return names;
}

int cli_explain(struct cli *c)
{
    struct question q;
    int rc = take_question(c, false, &q);
    if (rc != CLI_DONE) {
        return rc;
    }
    Pb__GetExplain op = PB__GET_EXPLAIN__INIT;
    op.scope = &q.path;
    op.consistency = q.consistency;
    void *memory = NULL;
    const Pb__ClientMessage *m =
        cli_ask(c, &op.base, PB__CLIENT_MESSAGE__RESULT_EXPLAIN, &memory, &rc);
    if (m == NULL) {
        return rc;
    }
    struct real_names *names =
        c->role.name != NULL ? name_candidates(c, &q, m->explain) : NULL;
    if (c->json) {
        explain_json(m->explain, m->revision,
                     q.consistency == PB__CONSISTENCY__STALE);
    } else {
        explain_text(c, m->explain);
    }
    if (m->explain->session == 0 || !c->json) {
        cli_roles_advise(c);
    }
    free(names);
    free(memory);
    return rc;
}
