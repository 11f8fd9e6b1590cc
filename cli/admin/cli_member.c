#include <stdlib.h>
#include <string.h>

#include "cli/admin/cli_replace.h"
#include "cli/status/cluster_status.h"
#include "util/text/digits.h"

#define NO_WAIT UINT32_MAX /* above all durations */

/* Reads a node id of at least `min`, which is 0 or 1. */
static int take_node(struct cli *c, const char *text, uint64_t min,
                     uint32_t *out)
{
    uint64_t node = 0;
    if (!decimal_read(text, NODE_MAX, &node) || node < min) {
        return cli_usage(c,
                         "NODE must be a whole number from %llu to %u, not "
                         "\"%s\"",
                         (unsigned long long)min, NODE_MAX, text);
    }
    *out = (uint32_t)node;
    return CLI_DONE;
}

/* Names the node that has changed, and the next step. */
static void print_member(const struct cli *c, struct json_writer *w,
                         const Pb__ChangeMembers *op)
{
    const bool added = op->n_add_learners > 0;
    const bool promoted = op->n_promote > 0;
    const uint32_t node = added      ? op->add_learners[0]->node
                          : promoted ? op->promote[0]
                                     : op->remove[0];
    if (c->json) {
        json_put_id(w,
                    added      ? "added"
                    : promoted ? "promoted"
                               : "removed",
                    node);
    } else if (added) {
        (void)printf("added node %u as a learner: when it has caught up, run "
                     "baton member promote %u\n",
                     node, node);
        (void)printf("Connected clients learn its address. Add it to the "
                     "endpoints of all others:\nbaton setup sync does that in "
                     "the folders of baton init.\n");
    } else if (promoted) {
        (void)printf("promoted node %u: it votes now\n", node);
    } else {
        (void)printf("removed node %u: stop it if it still runs\n", node);
    }
}

/* `members` is `op`, or NULL for a transfer. */
static int print_change(struct cli *c, ProtobufCMessage *op,
                        const Pb__ChangeMembers *members)
{
    void *memory = NULL;
    int rc = CLI_DONE;
    const Pb__ClientMessage *m =
        cli_ask(c, op, PB__CLIENT_MESSAGE__RESULT_CHANGE, &memory, &rc);
    if (m == NULL) {
        return rc;
    }
    const Pb__ChangeResult *r = m->change;
    struct json_writer *w = c->json ? cli_json_begin() : NULL;
    if (members != NULL) {
        print_member(c, w, members);
    }
    if (c->json) {
        json_put_id(w, "leader", r->leader);
        json_put_id(w, "term", r->term);
        json_put_id(w, "config", r->config);
        cli_json_end();
    } else {
        (void)printf("leader %u, term %llu", r->leader,
                     (unsigned long long)r->term);
        if (r->config != 0) {
            (void)printf(", configuration %llu", (unsigned long long)r->config);
        }
        (void)printf("\n");
    }
    free(memory);
    return rc;
}

int cli_transfer(struct cli *c)
{
    const char *args[CLI_POSITIONAL_MAX];
    int n = 0;
    int rc = cli_parse(c, NULL, 1, args, &n);
    if (rc != CLI_DONE) {
        return rc;
    }
    if (n == 0) {
        return cli_usage(c, "NODE is missing (0: the best follower)");
    }
    Pb__Transfer op = PB__TRANSFER__INIT;
    rc = take_node(c, args[0], 0, &op.node);
    if (rc == CLI_DONE) {
        rc = cli_connect(c, NULL);
    }
    if (rc != CLI_DONE) {
        return rc;
    }
    return print_change(c, &op.base, NULL);
}

/* --- members -------------------------------------------------------------- */

static void list_member(struct cli *c, struct cli_table *t,
                        const Pb__NodeStatus *n, uint64_t config)
{
    if (!c->json) {
        cli_table_add(t, "%u", n->id);
        cli_table_add(t, "%s", n->endpoint);
        cli_table_add(t, "%s", n->role);
        cli_table_add(t, "%s", n->http);
        return;
    }
    struct json_writer *w = cli_json_begin();
    json_put_id(w, "id", n->id);
    json_put_text(w, "endpoint", n->endpoint);
    json_put_text(w, "role", n->role);
    json_put_text(w, "http", n->http);
    json_put_id(w, "config", config);
    cli_json_end();
}

static int list(struct cli *c)
{
    struct cluster_status cs;
    cluster_status_take(c, c->timeout_ms, &cs);
    const struct status_node *leader = cluster_status_leader(&cs);
    if (leader == NULL) {
        const int rc =
            cluster_status_refusal(&cs) != NULL
                ? cli_fail(c, BATON_NOT_ALLOWED, cluster_status_refusal(&cs))
                : cli_fail(
                      c, BATON_NO_QUORUM,
                      "the leader, which knows the members, didn't answer");
        cluster_status_free(&cs);
        return rc;
    }
    static const char *const heads[] = {"NODE", "ENDPOINT", "ROLE", "HTTP"};
    struct cli_table *t = cli_table_make(heads, (int)countof(heads));
    const Pb__StatusResult *s = leader->status;
    list_member(c, t, s->self, s->config);
    for (size_t i = 0; i < s->n_nodes; i++) {
        list_member(c, t, s->nodes[i], s->config);
    }
    if (!c->json) {
        cli_table_print(t, stdout);
        (void)printf("\nconfiguration %llu\n", (unsigned long long)s->config);
    }
    cli_table_free(t);
    cluster_status_free(&cs);
    return CLI_DONE;
}

/* A node that is cut off knows only an old configuration. So first ask
 * something that only the Raft leader answers; the next request then goes to
 * that node. */
static int find_leader(struct cli *c)
{
    const struct baton_query q = {.limit = 1};
    struct baton_reply r = {0};
    enum baton_status status = baton_sessions(c->b, NULL, &q, &r);
    /* The refusal of the change itself names the verb that matters. */
    int rc = status == BATON_OK || r.reason == REASON_VERB
                 ? CLI_DONE
                 : cli_fail(c, status, r.message);
    baton_reply_free(&r);
    return rc;
}

/* The change names the configuration that it's based on, so that of two
 * concurrent changes only one succeeds. */
static int change(struct cli *c, Pb__ChangeMembers *op)
{
    Pb__GetStatus get = PB__GET_STATUS__INIT;
    void *memory = NULL;
    int rc = find_leader(c);
    if (rc != CLI_DONE) {
        return rc;
    }
    const Pb__ClientMessage *m = cli_ask(
        c, &get.base, PB__CLIENT_MESSAGE__RESULT_STATUS_RESULT, &memory, &rc);
    if (m == NULL) {
        return rc;
    }
    op->expected = m->status_result->config;
    free(memory);
    return print_change(c, &op->base, op);
}

static int act(struct cli *c, const char *what, uint32_t node,
               Pb__Member *member)
{
    Pb__ChangeMembers op = PB__CHANGE_MEMBERS__INIT;
    if (strcmp(what, "add") == 0) {
        member->node = node;
        op.add_learners = &member;
        op.n_add_learners = 1;
    } else if (strcmp(what, "promote") == 0) {
        op.promote = &node;
        op.n_promote = 1;
    } else {
        op.remove = &node;
        op.n_remove = 1;
    }
    return change(c, &op);
}

struct member_call {
    const char *what;
    const char *node;
    const char *peer;
    const char *client;
    const char *http;
    uint32_t wait_ms;
};

static int check_options(const struct cli *c, const struct member_call *m)
{
    const bool add = strcmp(m->what, "add") == 0;
    const bool replace = strcmp(m->what, "replace") == 0;
    if (!add && !replace &&
        (m->peer != NULL || m->client != NULL || m->http != NULL)) {
        return cli_usage(c, "--peer, --client and --http are only for member "
                            "add, and the first two for member replace");
    }
    if (replace && m->http != NULL) {
        return cli_usage(c, "the new node tells its own --http");
    }
    if (!replace && m->wait_ms != NO_WAIT) {
        return cli_usage(c, "--wait is only for member replace");
    }
    if (add && (m->peer == NULL || m->client == NULL)) {
        return cli_usage(c, "a new node needs --peer HOST:PORT and "
                            "--client HOST:PORT");
    }
    return CLI_DONE;
}

static int take_call(struct cli *c, struct member_call *m)
{
    const struct option_row options[] = {{"--peer", CLI_ADDRESS, &m->peer},
                                         {"--client", CLI_ADDRESS, &m->client},
                                         {"--http", CLI_ADDRESS, &m->http},
                                         {"--wait", CLI_MS, &m->wait_ms},
                                         {NULL, OPTION_FLAG, NULL}};
    const char *args[CLI_POSITIONAL_MAX] = {""};
    int n = 0;
    int rc = cli_parse(c, options, CLI_POSITIONAL_MAX, args, &n);
    if (rc != CLI_DONE) {
        return rc;
    }
    m->what = args[0];
    m->node = args[1];
    int takes = strcmp(m->what, "list") == 0 ? 1 : 2;
    if (takes == 2 && strcmp(m->what, "add") != 0 &&
        strcmp(m->what, "promote") != 0 && strcmp(m->what, "remove") != 0 &&
        strcmp(m->what, "replace") != 0) {
        return cli_usage(
            c,
            "expected list, add NODE, promote NODE, remove NODE or "
            "replace NODE, not \"%s\"",
            m->what);
    }
    if (n != takes) {
        return n < takes ? cli_usage(c, "NODE is missing")
                         : cli_surplus(c, args[takes]);
    }
    return check_options(c, m);
}

int cli_member(struct cli *c)
{
    struct member_call m = {.wait_ms = NO_WAIT};
    uint32_t node = 0;
    int rc = take_call(c, &m);
    if (rc == CLI_DONE && m.node != NULL) {
        rc = take_node(c, m.node, 1, &node);
    }
    rc = rc == CLI_DONE ? cli_connect(c, NULL) : rc;
    if (rc != CLI_DONE || node == 0) {
        return rc == CLI_DONE ? list(c) : rc;
    }
    if (strcmp(m.what, "replace") == 0) {
        const struct replace_order order = {
            node, m.client, m.peer,
            m.wait_ms == NO_WAIT ? REPLACE_WAIT_MS : m.wait_ms, REPLACE_NODE};
        return cli_replace(c, &order);
    }
    Pb__Member member = PB__MEMBER__INIT;
    member.peer = (char *)(m.peer != NULL ? m.peer : "");
    member.client = (char *)(m.client != NULL ? m.client : "");
    member.http = (char *)(m.http != NULL ? m.http : "");
    return act(c, m.what, node, &member);
}
