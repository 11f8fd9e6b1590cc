#include "cli/cli.h"

#include <stdlib.h>

#include "cli/cli_roles.h"
#include "cli/setup/cli_context.h"
#include "client/calls/calls.h"
#include "client/calls/locate.h"
#include "client/calls/token.h"
#include "client/client.h"
#include "client/names/cluster_map.h"

#define OLD_HISTORY_MS 2000u
/* libbaton needs about half of this to move a watch to a better node. */
#define OLD_WATCH_MS 10000u

/* Reads the program's own map, and checks the arguments against it. `aimed`:
 * --endpoints is given. Returns like cli_connect(). */
static int read_map(const struct cli *c, const char *name, bool aimed,
                    struct cluster_map *map)
{
    char error[1024];
    struct cluster_settings from = {
        .map = cluster_map_setting((struct cluster_setting){
            c->cluster_map, context_source("cluster-map")})};
    /* Without a namespace, --endpoints may name any node of any cluster. */
    if (name != NULL) {
        from.endpoints = cluster_map_endpoints((struct cluster_setting){
            c->endpoints, context_source("endpoints")});
    }
    if (!cluster_map_read(map, &from, error, sizeof error)) {
        return cli_usage(c, "%s", error);
    }
    if (c->cluster_of != NULL &&
        cluster_map_find(map, c->cluster_of) != cluster_map_find(map, name)) {
        return cli_usage(c,
                         "\"%s\" isn't in the cluster of \"%s\": leave out "
                         "--cluster-of",
                         name, c->cluster_of);
    }
    if (name == NULL && map->patterns_n > 0 && !aimed) {
        cli_say(c, "this asks only the default cluster; --cluster-of "
                   "NAMESPACE selects another one");
    }
    return CLI_DONE;
}

enum baton_status cli_open_beside(const struct cli *c, const char *endpoints,
                                  struct baton **out, char *error,
                                  size_t error_bytes)
{
    const struct baton_place plain = {.cluster_map = "", .token_file = ""};
    struct baton_options options = c->options;
    options.endpoints = endpoints;
    const struct client_options all = {
        .options = &options, .place = &plain, .tls_key_file = c->tls_key};
    const enum baton_status status = client_open(&all, out, error, error_bytes);
    if (status == BATON_OK) {
        client_share_token(c->b, *out);
    }
    return status;
}

/* Replaces c->b by a client of the cluster that --cluster-of selects. Verbs
 * such as status ask single nodes, so they need the addresses at once. */
static int follow_cluster_of(struct cli *c)
{
    char error[256];
    struct baton *other = NULL;
    void *memory = NULL;
    int rc = CLI_DONE;
    Pb__GetClusterMap op = PB__GET_CLUSTER_MAP__INIT;
    op.namespace_ = (char *)(uintptr_t)c->cluster_of;
    const Pb__ClientMessage *m = cli_ask(
        c, &op.base, PB__CLIENT_MESSAGE__RESULT_CLUSTER_MAP, &memory, &rc);
    if (m != NULL && !m->cluster_map->stored) {
        rc = cli_usage(c, "--cluster-of needs a map: store one with `baton "
                          "clusters set MAP`");
    } else if (m != NULL && m->cluster_map->owner != m->cluster_map->own) {
        const enum baton_status status = cli_open_beside(
            c, m->cluster_map->endpoints, &other, error, sizeof error);
        rc = status == BATON_OK ? CLI_DONE : cli_fail(c, status, error);
    }
    if (other != NULL) {
        (void)baton_close(c->b, BATON_LEAVE_ABANDON, 0);
        c->b = other;
    }
    free(memory);
    return rc;
}

int cli_connect(struct cli *c, const struct baton_options *extra)
{
    const char *name =
        c->namespace_name[0] != '\0' ? c->namespace_name : c->cluster_of;
    static struct cluster_map map;
    char error[256];
    const bool aimed = c->endpoints != NULL;
    int rc = cli_settle(c);
    rc = rc == CLI_DONE ? read_map(c, name, aimed, &map) : rc;
    if (rc != CLI_DONE) {
        return rc;
    }
    c->options = extra != NULL ? *extra : (struct baton_options){0};
    c->options.endpoints = c->endpoints;
    c->options.timeout_ms = c->timeout_ms;
    c->options.tls_ca_file = c->tls_ca;
    c->options.tls_cert_key_file = context_certificate(c);
    /* With --cluster-of, the client may not change its cluster by itself. */
    const bool placed = c->cluster_of == NULL ||
                        cluster_map_find(&map, name) != CLUSTER_MAP_DEFAULT;
    const struct baton_place place = {
        .cluster_map = name != NULL ? c->cluster_map : "",
        .namespace_name = placed ? name : NULL,
        .token_file = c->token_file != NULL ? c->token_file : ""};
    const struct client_options all = {.options = &c->options,
                                       .place = &place,
                                       .tls_key_file = c->tls_key,
                                       .members_file = context_members_file(c)};
    enum baton_status status = client_open(&all, &c->b, error, sizeof error);
    if (status != BATON_OK) {
        return status == BATON_INVALID ? cli_usage(c, "%s", error)
                                       : context_fail_to_open(c, status, error);
    }
    if (c->json) {
        locate_warn_in_json(c->b);
    }
    return c->cluster_of != NULL && map.patterns_n == 0 ? follow_cluster_of(c)
                                                        : CLI_DONE;
}

bool cli_next_event(const struct cli *c, struct baton_event *out)
{
    return c->slots != NULL ? baton_slots_poll(c->slots, 0, out)
                            : baton_poll(c->b, 0, out);
}

Pb__Consistency cli_consistency(bool stale)
{
    return stale ? PB__CONSISTENCY__STALE : PB__CONSISTENCY__LINEARIZABLE;
}

/* Returns the age of an answer that shows one node's view. */
static struct cli_age age_of(const Pb__ClientMessage *m)
{
    switch (m->result_case) {
    case PB__CLIENT_MESSAGE__RESULT_LEADER_RESULT:
        return cli_age(m->leader_result->age_ms, m->leader_result->age_unknown);
    case PB__CLIENT_MESSAGE__RESULT_SESSIONS:
        return cli_age(m->sessions->age_ms, m->sessions->age_unknown);
    case PB__CLIENT_MESSAGE__RESULT_POLICIES:
        return cli_age(m->policies->age_ms, m->policies->age_unknown);
    case PB__CLIENT_MESSAGE__RESULT_NAMESPACES:
        return cli_age(m->namespaces->age_ms, m->namespaces->age_unknown);
    case PB__CLIENT_MESSAGE__RESULT_USAGE:
        return cli_age(m->usage->age_ms, m->usage->age_unknown);
    case PB__CLIENT_MESSAGE__RESULT_EVENTS:
        return cli_age(m->events->age_ms, m->events->age_unknown);
    default:
        return (struct cli_age){.kind = CLI_AGE_UNTOLD};
    }
}

/* History doesn't depend on the node that sends it. It's marked only if the
 * node hasn't heard anything new for a long time. */
static bool is_one_view(const Pb__ClientRequest *request, const struct ask *ask,
                        const Pb__ClientMessage *m)
{
    if (m->result_case == PB__CLIENT_MESSAGE__RESULT_EVENTS) {
        return m->events->age_ms >= OLD_HISTORY_MS || m->events->age_unknown;
    }
    return ask->place == PLACE_ANY &&
           request->op_case != PB__CLIENT_REQUEST__OP_GET_STATUS;
}

Pb__ClientMessage *cli_ask(struct cli *c, ProtobufCMessage *op,
                           Pb__ClientMessage__ResultCase want,
                           void **out_memory, int *out_exit)
{
    Pb__ClientRequest request = request_of(op);
    struct ask ask = ask_of(&request);
    struct answer answer;
    enum baton_status status = client_ask(c->b, &ask, &answer);
    Pb__ClientMessage *m = answer_decode(&answer, out_memory);
    bool one_view = m != NULL && is_one_view(&request, &ask, m);
    *out_exit = CLI_DONE;
    const char *message = cli_roles_refusal(
        c, m != NULL ? m->reason : REASON_NONE, answer.message);
    if (status == BATON_NOT_FOUND && one_view) {
        *out_exit = cli_fail_one_view(c, status, message, age_of(m));
    } else if (status != BATON_OK) {
        *out_exit = cli_fail(c, status, message);
    } else if (m == NULL || m->result_case != want) {
        *out_exit = cli_fail(c, BATON_UNSUPPORTED,
                             "the node's answer has an unexpected type");
    } else if (one_view && !c->one_view_told) {
        cli_one_view(c, age_of(m));
        c->one_view_told = true;
    }
    answer_free(&answer);
    if (*out_exit != CLI_DONE) {
        free(*out_memory);
        *out_memory = NULL;
        return NULL;
    }
    return m;
}

void cli_check_watch(const struct cli *c, bool *marked)
{
    const uint64_t age_ms = baton_watch_age_ms(c->b, 0);
    if (age_ms > OLD_WATCH_MS && !*marked) {
        cli_one_view(c, cli_age(age_ms, false));
    }
    *marked = age_ms > OLD_WATCH_MS;
}
