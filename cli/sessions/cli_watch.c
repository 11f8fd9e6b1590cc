#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/cli.h"
#include "cli/cli_roles.h"
#include "cli/cli_signals.h"
#include "cli/cli_time.h"
#include "client/calls/calls.h"
#include "client/events.h"
#include "domain/partition.h"
#include "domain/reasons.h"

#define WATCH_TAG 1

/* True if the history has erased the event's names. */
static bool is_forgotten(const Pb__Event *e)
{
    return e->namespace_[0] != '\0' && e->group[0] == '\0' &&
           e->kind != PB__EVENT_KIND__NAMESPACE_FORGOTTEN &&
           e->kind != PB__EVENT_KIND__POLICY_SET &&
           e->kind != PB__EVENT_KIND__LIMITS_SET;
}

static const char *event_scope(const Pb__Event *e)
{
    static char text[SCOPE_BYTES];
    if (e->namespace_[0] == '\0') {
        return "";
    }
    bool device = !e->group_scope && e->device[0] != '\0';
    (void)snprintf(text, sizeof text, "%s%s%s%s%s", e->namespace_,
                   e->group[0] != '\0' ? "/" : "", e->group, device ? "/" : "",
                   device ? e->device : "");
    return text;
}

static void claims_json(struct json_writer *w, const Pb__Event *e)
{
    json_key(w, "claims");
    json_array_begin(w);
    for (size_t i = 0; i < e->n_claims; i++) {
        json_object_begin(w);
        json_put_id(w, "session", e->claims[i]->session);
        json_put_id(w, "epoch", e->claims[i]->epoch);
        json_put_id(w, "lease", e->claims[i]->lease);
        json_put_text(w, "relay", e->claims[i]->relay);
        json_put_number(w, "time_ms", e->claims[i]->time_ms);
        json_object_end(w);
    }
    json_array_end(w);
}

static uint32_t next_vacated(const Pb__Event *e, uint32_t from)
{
    return partition_set_next((struct bytes){e->vacated.data, e->vacated.len},
                              from);
}

static void vacated_json(struct json_writer *w, const Pb__Event *e)
{
    json_key(w, "vacated");
    json_array_begin(w);
    for (uint32_t p = next_vacated(e, 0); p < PARTITIONS_MAX;
         p = next_vacated(e, p + 1)) {
        json_u64(w, p);
    }
    json_array_end(w);
}

static void vacated_text(const Pb__Event *e)
{
    unsigned n = 0;
    for (uint32_t p = next_vacated(e, 0); p < PARTITIONS_MAX;
         p = next_vacated(e, p + 1)) {
        n++;
    }
    (void)printf("  vacates %u partition%s", n, n == 1 ? "" : "s");
}

static void policy_object(struct json_writer *w, const Pb__Policy *policy)
{
    json_object_begin(w);
    cli_json_policy(w, policy);
    json_object_end(w);
}

static void author_json(struct json_writer *w, const Pb__Event *e)
{
    if (e->sender[0] != '\0') {
        json_put_text(w, "sender", e->sender);
    }
    if (e->sender_tab[0] != '\0') {
        json_put_text(w, "sender_tab", e->sender_tab);
        json_put_id(w, "sender_session", e->sender_session);
    }
    if (e->message_id != 0) {
        json_put_id(w, "message_id", e->message_id);
    }
    if (e->device_key[0] != '\0') {
        json_put_text(w, "device_key", e->device_key);
    }
}

static void reasons_json(struct json_writer *w, const Pb__Event *e)
{
    if (e->end_reason != END_REASON(NONE)) {
        json_put_text(w, "end_reason", end_reason_name(e->end_reason));
    }
    if (e->win_reason != WIN_REASON(NONE)) {
        json_put_text(w, "win_reason", win_reason_name(e->win_reason));
    }
    if (e->transport != PB__TRANSPORT__TRANSPORT_NONE) {
        json_put_text(w, "transport", session_transport_name(e->transport));
    }
    if (e->via[0] != '\0') {
        json_put_text(w, "via", e->via);
    }
}

static void event_json(const Pb__Event *e, uint64_t revision)
{
    struct json_writer *w = cli_json_begin();
    json_put_id(w, "revision", revision);
    json_put_text(w, "event",
                  cli_enum(&pb__event_kind__descriptor, (int)e->kind));
    json_put_text(w, "scope", event_scope(e));
    json_put_id(w, "session", e->session);
    json_put_text(w, "device", e->device);
    cli_json_member(w, e->group, e->device);
    json_put_text(w, "tab", e->tab);
    json_put_id(w, "epoch", e->epoch);
    json_put_id(w, "previous_session", e->previous_session);
    json_put_id(w, "previous_epoch", e->previous_epoch);
    json_put_id(w, "backup", e->backup);
    json_put_id(w, "lease", e->lease);
    json_put_text(w, "reason",
                  cli_enum(&pb__grant_reason__descriptor, (int)e->reason));
    json_put_text(w, "cause", cli_enum(&pb__cause__descriptor, (int)e->cause));
    json_put_text(w, "text", e->text);
    json_put_number(w, "time_ms", e->time_ms);
    json_put_number(w, "wall_ms", e->wall_ms);
    if (e->actor[0] != '\0') {
        json_put_text(w, "actor", e->actor);
    }
    reasons_json(w, e);
    author_json(w, e);
    cli_roles_json(w, e->contender);
    if (e->policy != NULL) {
        json_key(w, "policy");
        policy_object(w, e->policy);
    }
    if (e->deadline_ms != 0) {
        json_put_number(w, "deadline_ms", e->deadline_ms);
    }
    if (e->waits) {
        json_put_flag(w, "waits", true);
    }
    if (is_forgotten(e)) {
        json_put_flag(w, "forgotten", true);
    }
    if (e->n_claims > 0) {
        claims_json(w, e);
    }
    if (e->vacated.len > 0) {
        vacated_json(w, e);
    }
    cli_json_end();
}

static void id_text(const char *name, uint64_t id)
{
    if (id != 0) {
        (void)printf("  %s %llu", name, (unsigned long long)id);
    }
}

static void author_text(const Pb__Event *e)
{
    id_text("id", e->message_id);
    if (e->sender[0] != '\0') {
        (void)printf("  sender %s%s%s", e->sender,
                     e->sender_tab[0] != '\0' ? "/" : "", e->sender_tab);
    }
    id_text("session", e->sender_session);
    if (e->device_key[0] != '\0') {
        (void)printf("  key %s", e->device_key);
    }
}

static void subject_text(const Pb__Event *e)
{
    if (e->contender != NULL) {
        const struct contender_text text =
            contender_text(e->namespace_, e->group, e->contender);
        (void)printf("%s  %s", cli_shown(text.scope),
                     e->session != 0 ? text.holder : "vacant");
        return;
    }
    (void)printf("%s%s", event_scope(e), is_forgotten(e) ? "/(forgotten)" : "");
    if (e->tab[0] != '\0') {
        (void)printf("  %s/%s", e->device, e->tab);
    }
}

/* These come last, because scripts count a line's first words. */
static void reasons_and_time_text(const Pb__Event *e)
{
    if (e->end_reason != END_REASON(NONE)) {
        (void)printf("  ended: %s", end_reason_name(e->end_reason));
    }
    if (e->win_reason != WIN_REASON(NONE)) {
        (void)printf("  won: %s", win_reason_name(e->win_reason));
    }
    if (e->transport != PB__TRANSPORT__TRANSPORT_NONE) {
        (void)printf("  over %s", session_transport_name(e->transport));
    }
    if (e->via[0] != '\0') {
        (void)printf("  via %s", cli_shown(e->via));
    }
    if (e->wall_ms != 0) {
        (void)printf("  at %s", cli_time_local(e->wall_ms, TIME_FULL).text);
    }
}

static void event_text(const struct cli *c, const Pb__Event *e,
                       uint64_t revision)
{
    (void)printf("%-10llu %-16s ", (unsigned long long)revision,
                 cli_enum(&pb__event_kind__descriptor, (int)e->kind));
    subject_text(e);
    id_text("session", e->session);
    id_text("epoch", e->epoch);
    id_text("from", e->previous_session);
    id_text("backup", e->backup);
    if (e->session == 0) {
        id_text("lease", e->lease);
    }
    if (e->reason != PB__GRANT_REASON__GRANT_NONE) {
        (void)printf("  (%s)",
                     cli_enum(&pb__grant_reason__descriptor, (int)e->reason));
    }
    if (e->cause != PB__CAUSE__CAUSE_NONE) {
        (void)printf("  (%s)", cli_enum(&pb__cause__descriptor, (int)e->cause));
    }
    if (e->vacated.len > 0) {
        vacated_text(e);
    }
    if (e->waits && e->session != 0) {
        (void)printf("  waits for the former holder");
    }
    if (e->text[0] != '\0') {
        (void)printf("  %s", cli_shown(e->text));
    }
    author_text(e);
    if (e->actor[0] != '\0') {
        (void)printf("  by %s", e->actor);
    }
    if (e->policy != NULL) {
        char text[4096];
        struct json_writer w;
        json_init(&w, text, sizeof text);
        policy_object(&w, e->policy);
        (void)printf("  %s", json_finish(&w) > 0 ? text : "");
    }
    if (c->verb->run == cli_events) {
        reasons_and_time_text(e);
    }
    (void)printf("\n");
}

static void print_event(const struct cli *c, const Pb__Event *e,
                        uint64_t revision)
{
    if (!cli_roles_wants(c, e->contender)) {
        return;
    }
    if (c->json) {
        event_json(e, revision);
    } else {
        event_text(c, e, revision);
    }
}

/* --- rows of the state ---------------------------------------------------- */

static void print_session(const struct cli *c, const Pb__SessionInfo *s,
                          const struct baton_event *e)
{
    if (!c->json && s->contender != NULL) {
        const struct contender_text text =
            contender_text(s->namespace_, s->parent, s->contender);
        (void)printf("%-10s %-16s %s  %s  session %llu  %s\n", "state",
                     "session", cli_shown(text.scope), text.holder,
                     (unsigned long long)s->session, cli_role((int)s->role));
        return;
    }
    if (!c->json) {
        (void)printf("%-10s %-16s %s  %s/%s  session %llu  %s\n", "state",
                     "session", e->scope, s->device, s->tab,
                     (unsigned long long)s->session, cli_role((int)s->role));
        return;
    }
    struct json_writer *w = cli_json_begin();
    json_put_id(w, "revision", e->revision);
    json_put_text(w, "event", "session");
    json_put_text(w, "scope", e->scope);
    json_put_id(w, "session", s->session);
    json_put_id(w, "epoch", s->device_epoch);
    json_put_text(w, "device", s->device);
    cli_json_member(w, s->group, s->device);
    json_put_text(w, "tab", s->tab);
    if (s->contender != NULL) {
        json_put_text(w, "parent", s->parent);
        cli_roles_json(w, s->contender);
    }
    json_put_text(w, "role", cli_role((int)s->role));
    json_put_id(w, "lease", s->lease);
    json_put_text(w, "state", s->detached ? "detached" : "attached");
    cli_json_end();
}

static void print_scope(const struct cli *c, const Pb__LeaderResult *l,
                        const struct baton_event *e)
{
    if (!c->json) {
        (void)printf("%-10s %-16s %s", "state", "leader", e->scope);
        id_text("session", l->session);
        id_text("epoch", l->epoch);
        id_text("backup", l->backup);
        (void)printf("\n");
        return;
    }
    struct json_writer *w = cli_json_begin();
    json_put_id(w, "revision", e->revision);
    json_put_text(w, "event", "leader");
    json_put_text(w, "scope", e->scope);
    json_put_id(w, "session", l->session);
    json_put_id(w, "epoch", l->epoch);
    json_put_id(w, "backup", l->backup);
    json_put_text(w, "device", l->device);
    cli_json_member(w, l->scope->group, l->device);
    json_put_text(w, "tab", l->tab);
    cli_json_end();
}

static void print_role(const struct cli *c, const Pb__RoleHolder *role,
                       const struct baton_event *e)
{
    if (!cli_roles_wants(c, role->contender)) {
        return;
    }
    if (!c->json) {
        const struct contender_text text =
            contender_text(role->namespace_, role->group, role->contender);
        (void)printf("%-10s %-16s %s  %s", "state", "role",
                     cli_shown(text.scope), text.holder);
        id_text("session", role->session);
        id_text("epoch", role->epoch);
        (void)printf("\n");
        return;
    }
    struct json_writer *w = cli_json_begin();
    json_put_id(w, "revision", e->revision);
    json_put_text(w, "event", "role");
    json_put_text(w, "scope", e->scope);
    json_put_id(w, "session", role->session);
    json_put_id(w, "epoch", role->epoch);
    json_put_text(w, "device", e->device);
    cli_json_member(w, role->group, e->device);
    json_put_text(w, "tab", e->tab);
    cli_roles_json(w, role->contender);
    cli_json_end();
}

static void print_held(const struct cli *c, const Pb__SessionInfo *worker,
                       const struct baton_event *e)
{
    char name[BATON_PARTITION_NAME_BYTES];
    char scope[SCOPE_BYTES];
    struct baton_event about = *e;
    Pb__LeaderResult l = PB__LEADER_RESULT__INIT;
    Pb__Path path = PB__PATH__INIT;
    about.scope = scope;
    path.group = worker->group;
    l.scope = &path;
    l.session = worker->session;
    l.device = worker->device;
    l.tab = worker->tab;
    for (size_t i = 0; i < worker->n_held; i++) {
        if (baton_partition_name(worker->held[i]->partition, name) != NULL) {
            (void)snprintf(scope, sizeof scope, "%s/%s/%s", worker->namespace_,
                           worker->group, name);
            l.epoch = worker->held[i]->epoch;
            print_scope(c, &l, &about);
        }
    }
}

static void print_mark(const struct cli *c, const char *what, uint64_t revision)
{
    if (!c->json) {
        (void)printf("%-10llu %s\n", (unsigned long long)revision, what);
        return;
    }
    struct json_writer *w = cli_json_begin();
    json_put_id(w, "revision", revision);
    json_put_text(w, "event", what);
    json_put_text(w, "scope", "");
    json_put_id(w, "session", 0);
    json_put_id(w, "epoch", 0);
    cli_json_end();
}

/* --- watch ---------------------------------------------------------------- */

/* False: the watch has ended. */
static bool take(struct cli *c, const struct baton_event *e, int *out_code)
{
    const ProtobufCMessage *raw = client_polled(c->b);
    if (c->role.name != NULL &&
        (e->type == BATON_WATCH_SESSION || e->type == BATON_WATCH_SCOPE)) {
        return true;
    }
    switch (e->type) {
    case BATON_WATCH_EVENT:
        print_event(c, (const Pb__Event *)raw, e->revision);
        break;
    case BATON_WATCH_SESSION:
        print_session(c, (const Pb__SessionInfo *)raw, e);
        print_held(c, (const Pb__SessionInfo *)raw, e);
        break;
    case BATON_WATCH_SCOPE:
        print_scope(c, (const Pb__LeaderResult *)raw, e);
        break;
    case BATON_WATCH_ROLE:
        print_role(c, (const Pb__RoleHolder *)raw, e);
        break;
    case BATON_WATCH_SYNCED:
        print_mark(c, "synced", e->revision);
        break;
    case BATON_WATCH_RESET:
        print_mark(c, "reset", e->revision);
        break;
    case BATON_WATCH_FAILED:
        *out_code = cli_fail(c, e->status, e->message);
        return false;
    default:
        break;
    }
    return true;
}

static int follow(struct cli *c)
{
    int code = CLI_DONE;
    bool marked = false;
    for (;;) {
        (void)fflush(stdout);
        struct pollfd fds[] = {
            {.fd = baton_fd(c->b), .events = POLLIN},
            {.fd = cli_signal_fd(), .events = POLLIN},
        };
        if (poll(fds, countof(fds), CLI_WATCH_CHECK_MS) == 0) {
            cli_check_watch(c, &marked);
        }
        if (cli_signalled() != 0 || ferror(stdout)) {
            return code;
        }
        struct baton_event e;
        while (baton_poll(c->b, 0, &e)) {
            if (!take(c, &e, &code)) {
                return code;
            }
        }
    }
}

/* A watch waits forever for a node, so first require an answer in time. Without
 * a Raft leader, the state is one node's view and nothing new will happen. */
static int check_reachable(struct cli *c)
{
    Pb__GetStatus get = PB__GET_STATUS__INIT;
    void *memory = NULL;
    int rc = CLI_DONE;
    const Pb__ClientMessage *m = cli_ask(
        c, &get.base, PB__CLIENT_MESSAGE__RESULT_STATUS_RESULT, &memory, &rc);
    if (m != NULL && m->status_result->leader == 0 &&
        m->status_result->self != NULL) {
        const Pb__NodeStatus *self = m->status_result->self;
        cli_one_view(c, cli_age(self->last_contact_ms, self->contact_unknown));
    }
    free(memory);
    return rc;
}

int cli_watch(struct cli *c)
{
    uint64_t from = 0;
    const struct option_row options[] = {{"--from", CLI_U64, &from},
                                         {"--role", OPTION_TEXT, &c->role.name},
                                         {NULL, OPTION_FLAG, NULL}};
    struct cli_scope scope;
    int rc = cli_take_filter(c, options, &scope);
    if (rc != CLI_DONE) {
        return rc;
    }
    cli_signals();
    rc = cli_connect(c, NULL);
    if (rc == CLI_DONE) {
        rc = check_reachable(c);
    }
    if (rc != CLI_DONE) {
        return rc;
    }
    struct baton_watch w = {.tag = WATCH_TAG,
                            .namespace_name = scope.namespace_name,
                            .group = scope.group,
                            .from = from};
    enum baton_status status = ops_watch(c->b, &w, NULL);
    return status == BATON_OK ? follow(c) : cli_fail(c, status, NULL);
}

/* --- events --------------------------------------------------------------- */

static int print_pages(struct cli *c, Pb__GetEvents *op)
{
    int rc = CLI_DONE;
    while (op->from != 0) {
        void *memory = NULL;
        const Pb__ClientMessage *m = cli_ask(
            c, &op->base, PB__CLIENT_MESSAGE__RESULT_EVENTS, &memory, &rc);
        if (m == NULL) {
            return rc;
        }
        const Pb__EventsResult *r = m->events;
        for (size_t i = 0; i < r->n_batches; i++) {
            for (size_t j = 0; j < r->batches[i]->n_events; j++) {
                print_event(c, r->batches[i]->events[j],
                            r->batches[i]->revision);
            }
        }
        op->from = r->next;
        op->seen = m->revision;
        free(memory);
    }
    return rc;
}

int cli_events(struct cli *c)
{
    uint64_t from = 0;
    uint64_t to = 0;
    const struct option_row options[] = {{"--from", CLI_ID, &from},
                                         {"--role", OPTION_TEXT, &c->role.name},
                                         {"--to", CLI_ID, &to},
                                         {NULL, OPTION_FLAG, NULL}};
    struct cli_scope scope;
    int rc = cli_take_filter(c, options, &scope);
    if (rc != CLI_DONE) {
        return rc;
    }
    if (from == 0) {
        return cli_usage(c, "--from REVISION is missing (from 1)");
    }
    if (to != 0 && to < from) {
        return cli_usage(c, "--to must be from %llu, as --from, not \"%llu\"",
                         (unsigned long long)from, (unsigned long long)to);
    }
    rc = cli_connect(c, NULL);
    if (rc != CLI_DONE) {
        return rc;
    }
    Pb__GetEvents op = PB__GET_EVENTS__INIT;
    op.namespace_ = scope.namespace_name;
    op.group = scope.group;
    op.from = from;
    op.to = to;
    return print_pages(c, &op);
}
