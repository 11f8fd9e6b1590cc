#include "cli/status/cluster_status.h"

#include <stdlib.h>
#include <string.h>

#include "client/calls/calls.h"
#include "client/calls/members.h"
#include "client/client.h"
#include "client/events.h"
#include "client/logic/logic_route.h"
#include "client/system.h"

static_assert(STATUS_ADDRESS_BYTES == ROUTE_ADDRESS_BYTES, "it is copied");

static void ask_node(struct cli *c, uint32_t at, uint64_t tag,
                     uint32_t timeout_ms)
{
    Pb__GetStatus op = PB__GET_STATUS__INIT;
    op.checkup = true;
    Pb__ClientRequest request = request_of(&op.base);
    struct baton_call call = {.tag = tag, .timeout_ms = timeout_ms};
    struct ask ask = ask_of(&request);
    ask.place = PLACE_NODE;
    ask.endpoint = at;
    ask.call = &call;
    enum baton_status status = client_call(c->b, &ask, NULL);
    ASSERT(status == BATON_OK);
}

static void take_answer(struct cli *c, const struct baton_event *e,
                        struct status_node *n)
{
    const Pb__ClientMessage *m = (const Pb__ClientMessage *)client_polled(c->b);
    if (e->status == BATON_OK && m != NULL &&
        m->result_case == PB__CLIENT_MESSAGE__RESULT_STATUS_RESULT &&
        m->status_result->self != NULL) {
        n->status = m->status_result;
        n->id = m->status_result->node;
        n->answered_ms = client_now_ms();
        n->memory = client_keep_polled(c->b);
        return;
    }
    (void)snprintf(n->why, sizeof n->why, "%.190s", e->message);
    n->refused = e->status == BATON_NOT_ALLOWED;
}

static uint32_t endpoints_n(struct cli *c)
{
    (void)pthread_mutex_lock(&c->b->lock);
    uint32_t n = c->b->route.endpoints_n;
    (void)pthread_mutex_unlock(&c->b->lock);
    return n;
}

/* Asks the endpoints from index nodes_n on and waits for the answers. */
static void ask_new(struct cli *c, uint32_t timeout_ms,
                    struct cluster_status *cs)
{
    uint32_t n = endpoints_n(c);
    uint32_t first = (uint32_t)cs->nodes_n;
    for (uint32_t i = first; i < n; i++) {
        (void)pthread_mutex_lock(&c->b->lock);
        memcpy(cs->nodes[i].address, c->b->route.endpoints[i].address,
               ROUTE_ADDRESS_BYTES);
        (void)pthread_mutex_unlock(&c->b->lock);
        cs->nodes[i].asked_ms = client_now_ms();
        ask_node(c, i, i + 1, timeout_ms);
    }
    cs->nodes_n = n;
    for (uint32_t waiting = n - first; waiting > 0;) {
        struct baton_event e;
        if (!baton_poll(c->b, -1, &e)) {
            continue;
        }
        if (e.type == BATON_DONE && e.tag > first && e.tag <= n) {
            take_answer(c, &e, &cs->nodes[e.tag - 1]);
            waiting--;
        }
    }
}

/* Adds members that aren't among the endpoints. */
static void learn(struct cli *c, const struct cluster_status *cs)
{
    (void)pthread_mutex_lock(&c->b->lock);
    for (size_t i = 0; i < cs->nodes_n; i++) {
        const Pb__StatusResult *s = cs->nodes[i].status;
        for (size_t j = 0; s != NULL && j < s->n_nodes; j++) {
            bool reached = false;
            for (size_t k = 0; k < cs->nodes_n; k++) {
                reached |= cs->nodes[k].id == s->nodes[j]->id;
            }
            if (!reached) {
                (void)route_add(&c->b->route, s->nodes[j]->endpoint);
            }
        }
    }
    (void)pthread_mutex_unlock(&c->b->lock);
}

static const Pb__NodeStatus *find_member(const Pb__StatusResult *s,
                                         const char *address)
{
    for (size_t i = 0; s != NULL && i < s->n_nodes; i++) {
        if (strcmp(s->nodes[i]->endpoint, address) == 0) {
            return s->nodes[i];
        }
    }
    return NULL;
}

/* Finds the node id of an address that didn't answer: the Raft leader knows it,
 * or an earlier answer had it. */
static void name_unreached(struct cli *c, struct cluster_status *cs)
{
    for (size_t i = 0; i < cs->nodes_n; i++) {
        struct status_node *n = &cs->nodes[i];
        if (n->status == NULL) {
            (void)pthread_mutex_lock(&c->b->lock);
            n->id = c->b->route.endpoints[i].node;
            (void)pthread_mutex_unlock(&c->b->lock);
        }
        for (size_t j = 0; n->status == NULL && j < cs->nodes_n; j++) {
            const Pb__NodeStatus *member =
                find_member(cs->nodes[j].status, n->address);
            n->id = member != NULL ? member->id : n->id;
            n->http = member != NULL ? member->http : n->http;
        }
    }
}

/* The default endpoints are a guess: `baton dev` runs only the first node. */
static void hide_guesses(const struct cli *c, struct cluster_status *cs)
{
    if (c->endpoints != NULL || cluster_status_leader(cs) == NULL) {
        return;
    }
    for (struct status_node *n = cs->nodes; n < cs->nodes + cs->nodes_n; n++) {
        n->hidden |= n->status == NULL && n->id == 0;
    }
}

/* A remembered address that no node has named may be a former member's. */
static void hide_former(struct cli *c, struct cluster_status *cs)
{
    (void)pthread_mutex_lock(&c->b->lock);
    for (size_t i = 0; cluster_status_leader(cs) != NULL && i < cs->nodes_n;
         i++) {
        struct status_node *n = &cs->nodes[i];
        n->hidden |= n->status == NULL && c->b->route.endpoints[i].learned;
    }
    (void)pthread_mutex_unlock(&c->b->lock);
}

/* Asks the remembered members, unless an endpoint knows a Raft leader. */
static void ask_remembered(struct cli *c, uint32_t timeout_ms,
                           struct cluster_status *cs)
{
    for (size_t i = 0; i < cs->nodes_n; i++) {
        if (cs->nodes[i].status != NULL && cs->nodes[i].status->leader != 0) {
            return;
        }
    }
    (void)pthread_mutex_lock(&c->b->lock);
    (void)members_add_to_route(c->b);
    (void)pthread_mutex_unlock(&c->b->lock);
    ask_new(c, timeout_ms, cs);
}

/* Only the Raft leader knows all members. If it isn't an endpoint, a request
 * that only it answers reveals its address. */
static void find_leader(struct cli *c, const struct cluster_status *cs,
                        uint32_t timeout_ms)
{
    uint32_t leader = 0;
    for (size_t i = 0; i < cs->nodes_n; i++) {
        const Pb__StatusResult *s = cs->nodes[i].status;
        leader = s != NULL && s->leader != 0 ? s->leader : leader;
    }
    for (size_t i = 0; i < cs->nodes_n; i++) {
        if (cs->nodes[i].status != NULL && cs->nodes[i].id == leader) {
            return;
        }
    }
    if (leader == 0) {
        return;
    }
    struct baton_call call = {.timeout_ms = timeout_ms};
    struct baton_query q = {.limit = 1};
    struct baton_reply r = {0};
    (void)baton_sessions(c->b, &call, &q, &r);
    baton_reply_free(&r);
}

void cluster_status_take(struct cli *c, uint32_t timeout_ms,
                         struct cluster_status *out)
{
    *out = (struct cluster_status){.best = NULL};
    ask_new(c, timeout_ms, out);
    ask_remembered(c, timeout_ms, out);
    find_leader(c, out, timeout_ms);
    for (int i = 0; i < 2; i++) {
        if (endpoints_n(c) > out->nodes_n) {
            ask_new(c, timeout_ms, out);
        }
        learn(c, out);
    }
    if (endpoints_n(c) > out->nodes_n) {
        ask_new(c, timeout_ms, out);
    }
    name_unreached(c, out);
    cluster_status_settle(out);
    hide_guesses(c, out);
    hide_former(c, out);
}

const Pb__Overview *cluster_status_ask_overview(struct cli *c, uint32_t at,
                                                struct status_question question,
                                                void **out_memory)
{
    const struct baton_call call = {.timeout_ms = question.timeout_ms};
    Pb__GetStatus op = PB__GET_STATUS__INIT;
    op.overview = true;
    op.samples = question.samples_max;
    Pb__ClientRequest request = request_of(&op.base);
    struct ask ask = ask_of(&request);
    struct answer answer;
    ask.place = PLACE_NODE;
    ask.endpoint = at;
    ask.call = &call;
    const enum baton_status status = client_ask(c->b, &ask, &answer);
    const Pb__ClientMessage *m = answer_decode(&answer, out_memory);
    answer_free(&answer);
    return status == BATON_OK && m != NULL &&
                   m->result_case == PB__CLIENT_MESSAGE__RESULT_STATUS_RESULT
               ? m->status_result->overview
               : NULL;
}

uint32_t cluster_status_best_at(const struct cluster_status *cs)
{
    uint32_t at = 0;
    ASSERT(cs->best != NULL);
    while (cs->nodes[at].status != cs->best) {
        at++;
    }
    return at;
}

bool cluster_status_add(struct cli *c, const char *address)
{
    (void)pthread_mutex_lock(&c->b->lock);
    const uint32_t at = route_add(&c->b->route, address);
    (void)pthread_mutex_unlock(&c->b->lock);
    return at != ROUTE_NONE;
}

static void take_both(struct cli *c, struct status_question question,
                      struct cluster_status *out)
{
    cluster_status_take(c, question.timeout_ms, out);
    if (out->best != NULL) {
        out->overview = cluster_status_ask_overview(
            c, cluster_status_best_at(out), question, &out->overview_memory);
    }
}

void cluster_status_take_overview(struct cli *c,
                                  struct status_question question,
                                  struct cluster_status *out)
{
    take_both(c, question, out);
    /* A node that hears no leader names the members only in its overview. */
    for (size_t i = 0; out->overview != NULL && i < out->overview->n_members;
         i++) {
        const Pb__MemberState *m = out->overview->members[i];
        if (cluster_status_find(out, m->node) == NULL) {
            (void)cluster_status_add(c, m->endpoint);
        }
    }
    if (endpoints_n(c) > out->nodes_n) {
        cluster_status_free(out);
        take_both(c, question, out);
    }
}

struct cli_age cluster_status_age(const struct cluster_status *cs)
{
    if (cs->best == NULL || strcmp(cs->best->self->role, "leader") == 0) {
        return (struct cli_age){.kind = CLI_AGE_UNTOLD};
    }
    return cli_age(cs->best->self->last_contact_ms,
                   cs->best->self->contact_unknown);
}

bool cluster_status_is_encrypted(const struct cluster_status *cs)
{
    for (size_t i = 0; i < cs->nodes_n; i++) {
        const Pb__StatusResult *s = cs->nodes[i].status;
        if (s != NULL && s->self->data_key[0] != '\0') {
            return true;
        }
    }
    return false;
}

void cluster_status_free(struct cluster_status *cs)
{
    for (size_t i = 0; i < cs->nodes_n; i++) {
        free(cs->nodes[i].memory);
    }
    free(cs->overview_memory);
    *cs = (struct cluster_status){.best = NULL};
}
