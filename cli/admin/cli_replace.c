#include "cli/admin/cli_replace.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "cli/status/cluster_status.h"
#include "client/calls/calls.h"
#include "client/client.h"
#include "client/system.h"
#include "health/health.h"

#define RETRY_MS 50u
#define TELL_MS  5000u
/* A learner that is silent for so many election timeouts is being refused. */
#define SILENT_ELECTIONS 3u
/* In place of an exit code: look again. */
#define AGAIN (-1)

#define EMPTY_IT "stop it, empty its data directory, start it, and repeat this"

struct replacing {
    struct cli *c;
    const struct replace_order *order;
    struct cluster_status cs;
    const struct status_node *fresh; /* the new node in `cs` */
    bool began;                      /* this run has asked for a change */
    bool added;                      /* and for the new node's addition */
    uint64_t start_ms;
    uint64_t led_ms;  /* when the leader last answered */
    uint64_t told_ms; /* when we last printed a line */
    char waits_for[512];
};

/* --- words ---------------------------------------------------------------- */

__attribute__((format(printf, 2, 3))) static int
wait_for(struct replacing *r, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)vsnprintf(r->waits_for, sizeof r->waits_for, format, args);
    va_end(args);
    return AGAIN;
}

/* Ends a run that hasn't begun. Later, the obstacle may be a node's restart. */
__attribute__((format(printf, 2, 3))) static int refuse(struct replacing *r,
                                                        const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)vsnprintf(r->waits_for, sizeof r->waits_for, format, args);
    va_end(args);
    return r->began ? AGAIN : cli_fail(r->c, BATON_CONFLICT, r->waits_for);
}

/* `text` follows the node's number. */
static void tell(struct replacing *r, const char *step, uint32_t node,
                 const char *text)
{
    r->told_ms = client_now_ms();
    if (r->c->json) {
        struct json_writer *w = cli_json_begin();
        json_put_text(w, "step", step);
        json_put_id(w, "node", node);
        cli_json_end();
    } else {
        (void)printf("%s node %u%s\n", step, node, text);
        (void)fflush(stdout);
    }
}

/* --- requests ------------------------------------------------------------- */

/* Returns CLI_DONE, AGAIN for a refusal that may pass, or an exit code. */
static int ask_node(struct replacing *r, const struct status_node *to,
                    ProtobufCMessage *op)
{
    Pb__ClientRequest request = request_of(op);
    struct ask ask = ask_of(&request);
    struct answer answer;
    void *memory = NULL;
    ask.place = PLACE_NODE;
    ask.endpoint = (uint32_t)(to - r->cs.nodes);
    r->began = true;
    const enum baton_status status = client_ask(r->c->b, &ask, &answer);
    const Pb__ClientMessage *m = answer_decode(&answer, &memory);
    const bool lasts = status == BATON_NOT_ALLOWED || status == BATON_INVALID ||
                       (m != NULL && (m->reason == REASON_ADDRESS_TAKEN ||
                                      m->reason == REASON_LAST_VOTER));
    const int rc = status == BATON_OK ? CLI_DONE
                   : lasts            ? cli_fail(r->c, status, answer.message)
                                      : wait_for(r, "%s", answer.message);
    answer_free(&answer);
    free(memory);
    return rc;
}

static int change(struct replacing *r, Pb__ChangeMembers *op)
{
    op->expected = r->cs.best->config;
    const int rc = ask_node(r, cluster_status_leader(&r->cs), &op->base);
    if (rc != CLI_DONE) {
        return rc;
    }
    if (op->n_add_learners > 0) {
        tell(r, "added", r->fresh->id, ": it copies the data");
    }
    if (op->n_promote > 0) {
        tell(r, "promoted", r->fresh->id, ": it votes now");
    }
    if (op->n_remove > 0) {
        tell(r, "removed", op->remove[0],
             op->n_promote > 0 ? ": stop it if it still runs" : "");
    }
    return wait_for(r, "the next step is due");
}

static int remove_node(struct replacing *r, uint32_t node)
{
    Pb__ChangeMembers op = PB__CHANGE_MEMBERS__INIT;
    op.remove = &node;
    op.n_remove = 1;
    return change(r, &op);
}

/* --- the number ----------------------------------------------------------- */

/* Every other member must drop its log, so it must answer and know how. */
static int check_number(struct replacing *r)
{
    const Pb__Overview *o = r->cs.overview;
    for (size_t i = 0; i < o->n_members; i++) {
        const Pb__MemberState *m = o->members[i];
        const struct status_node *n = cluster_status_find(&r->cs, m->node);
        if (m->node == r->fresh->id || (n != NULL && health_is_empty(n))) {
            continue;
        }
        if (n == NULL || !health_is_up(&r->cs, m)) {
            return refuse(r,
                          "node %u must learn that the number %u gets a new "
                          "owner, but is down or cut off: start or remove it, "
                          "or give the new node another id",
                          m->node, r->fresh->id);
        }
        if (n->status->checkup == NULL) {
            return refuse(r,
                          "node %u is too old to free a number: give the new "
                          "node another id, and name it with --client",
                          m->node);
        }
    }
    return CLI_DONE;
}

/* node/log/node_checkpoint.h has the reason. Returns CLI_DONE once it's free.
 */
static int free_number(struct replacing *r)
{
    const Pb__StatusResult *leader = r->cs.best;
    const struct status_node *holders[STATUS_NODES_MAX];
    size_t holders_n = 0;
    Pb__DropLog op = PB__DROP_LOG__INIT;
    /* The entry after a removal's configuration forgets the node. */
    op.through = min_u64(leader->config + 1, leader->self->log_last);
    for (size_t i = 0; i < r->cs.nodes_n; i++) {
        const struct status_node *n = &r->cs.nodes[i];
        if (n->status == NULL || n->hidden || health_is_empty(n) ||
            health_member(&r->cs, n->id) == NULL) {
            continue;
        }
        /* Otherwise it would need a snapshot. */
        if (n->status->self->applied < op.through) {
            return wait_for(r, "node %u doesn't have the removal yet", n->id);
        }
        if (n->status->self->log_first <= op.through) {
            holders[holders_n++] = n;
        }
    }
    for (size_t i = 0; i < holders_n; i++) {
        const int rc = ask_node(r, holders[i], &op.base);
        if (rc != CLI_DONE) {
            return rc;
        }
    }
    return holders_n == 0 ? CLI_DONE
                          : wait_for(r, "node %u still keeps the old number",
                                     holders[0]->id);
}

/* --- steps, by what the new node is --------------------------------------- */

/* Nothing is removed unless the new node could be added afterwards. */
static int check_fresh(struct replacing *r)
{
    const Pb__StatusResult *s = r->fresh->status;
    const bool same = s->node == r->order->node;
    if (!health_is_empty(r->fresh)) {
        return refuse(
            r,
            "node %u still has data. If it is only cut off, see baton "
            "doctor. To replace it, " EMPTY_IT,
            s->node);
    }
    if (!same && s->self->log_last > 0) {
        return refuse(r,
                      "node %u has begun to found a cluster of its own: set "
                      "join = 1 for it, " EMPTY_IT,
                      s->node);
    }
    if (r->order->peer == NULL && s->checkup == NULL) {
        return refuse(r,
                      "node %u is too old to tell its address in `peers`: "
                      "name that with --peer",
                      s->node);
    }
    return same ? check_number(r) : CLI_DONE;
}

static bool has_just_begun(const struct replacing *r)
{
    return client_now_ms() <
           r->start_ms + SILENT_ELECTIONS * r->cs.overview->election_ms;
}

static int remove_lost(struct replacing *r, const Pb__MemberState *old)
{
    const uint64_t election_ms = r->cs.overview->election_ms;
    if (!old->connected || old->silent_ms > election_ms ||
        strcmp(old->role, "quarantined") == 0) {
        return remove_node(r, old->node);
    }
    /* The leader may not have noticed the old node's end yet. */
    if (has_just_begun(r)) {
        return wait_for(r, "the leader still hears the old node %u", old->node);
    }
    return refuse(r,
                  "the old node %u still works: give the new one another id "
                  "and other addresses",
                  old->node);
}

static int step_stranger(struct replacing *r, const Pb__MemberState *old)
{
    const Pb__StatusResult *s = r->fresh->status;
    Pb__ChangeMembers op = PB__CHANGE_MEMBERS__INIT;
    Pb__Member member = PB__MEMBER__INIT;
    Pb__Member *members = &member;
    int rc = check_fresh(r);
    if (rc == CLI_DONE && s->node == r->order->node) {
        rc = free_number(r);
    }
    if (rc != CLI_DONE) {
        return rc;
    }
    if (old != NULL && strcmp(old->endpoint, s->self->endpoint) == 0) {
        return remove_lost(r, old);
    }
    member.node = s->node;
    member.peer = r->order->peer != NULL ? (char *)(uintptr_t)r->order->peer
                                         : s->checkup->peer;
    member.client = s->self->endpoint;
    member.http = s->self->http;
    op.add_learners = &members;
    op.n_add_learners = 1;
    r->added = true;
    return change(r, &op);
}

/* The next replacement may take the last node that has the history. But the
 * copy mustn't make a replacement fail, so it gets only the time to spare. */
static bool awaits_timeline(const struct replacing *r)
{
    const Pb__Checkup *c = r->fresh->status->checkup;
    return c != NULL && c->copies_timeline &&
           client_now_ms() + r->c->timeout_ms < r->start_ms + r->order->wait_ms;
}

static int wait_for_timeline(struct replacing *r)
{
    return wait_for(r, "node %u copies the history for baton why",
                    r->fresh->id);
}

static int step_learner(struct replacing *r, const Pb__MemberState *old,
                        const Pb__MemberState *learner)
{
    const enum finding_kind fault = health_fault(&r->cs, learner);
    uint32_t ids[] = {learner->node, r->order->node};
    /* It may have lost its data again after an earlier run had added it. */
    if (fault == FINDING_NO_DATA && !r->added &&
        learner->silent_ms > SILENT_ELECTIONS * r->cs.overview->election_ms) {
        const int rc = check_fresh(r);
        return rc == CLI_DONE ? remove_node(r, learner->node) : rc;
    }
    if (fault != FINDING_NONE ||
        r->fresh->status->self->applied < r->cs.best->config) {
        return wait_for(r, "node %u hasn't caught up; baton doctor shows why",
                        learner->node);
    }
    if (health_unlinked(&r->cs, learner) != 0) {
        return wait_for(r, "nodes %u and %u don't reach each other",
                        learner->node, health_unlinked(&r->cs, learner));
    }
    if (r->order->goal == REPLACE_ADD_LEARNER) {
        return CLI_DONE;
    }
    /* In place of a lost node, its vote is more urgent. */
    if (old != NULL && old != learner && health_is_up(&r->cs, old) &&
        awaits_timeline(r)) {
        return wait_for_timeline(r);
    }
    /* The others would notice a removed leader only after a timeout. */
    if (old != NULL && old->node == r->cs.leader &&
        health_judge(&r->cs).up_n > 1) {
        Pb__Transfer transfer = PB__TRANSFER__INIT;
        const int rc =
            ask_node(r, cluster_status_leader(&r->cs), &transfer.base);
        return rc == CLI_DONE ? wait_for(r, "the next step is due") : rc;
    }
    Pb__ChangeMembers op = PB__CHANGE_MEMBERS__INIT;
    op.promote = &ids[0];
    op.n_promote = 1;
    op.remove = &ids[1];
    op.n_remove = old != NULL && old != learner;
    return change(r, &op);
}

static int step_voter(struct replacing *r, const Pb__MemberState *old,
                      const Pb__MemberState *voter)
{
    if (old != NULL && old != voter) {
        return refuse(r,
                      "node %u has a vote already, so it can't take the place "
                      "of node %u: name a new node with --client",
                      voter->node, old->node);
    }
    if (old != NULL && !r->added &&
        (health_is_empty(r->fresh) || !health_is_up(&r->cs, voter))) {
        const int rc = check_fresh(r);
        return rc == CLI_DONE ? remove_lost(r, old) : rc;
    }
    if (awaits_timeline(r)) {
        return wait_for_timeline(r);
    }
    if (r->began || old == NULL) {
        tell(r, "replaced", r->order->node, "");
    } else {
        tell(r, "kept", old->node,
             ": it has its data and its vote. To renew its data, " EMPTY_IT);
    }
    return CLI_DONE;
}

static const struct status_node *find_fresh(const struct replacing *r)
{
    for (size_t i = 0; r->order->client != NULL && i < r->cs.nodes_n; i++) {
        const struct status_node *n = &r->cs.nodes[i];
        if (strcmp(n->address, r->order->client) == 0) {
            return n->status != NULL ? n : NULL;
        }
    }
    return r->order->client == NULL
               ? cluster_status_find(&r->cs, r->order->node)
               : NULL;
}

static int step_joining(struct replacing *r, const Pb__MemberState *member)
{
    const uint32_t node = r->order->node;
    if (r->fresh == NULL) {
        return wait_for(r,
                        "node %u doesn't answer at %s: install its folder, "
                        "start it, and open its ports",
                        node, r->order->client);
    }
    if (r->fresh->id != node ||
        r->fresh->status->cluster != r->cs.best->cluster) {
        return refuse(r,
                      "%s isn't node %u of this cluster: give it the id, "
                      "cluster and generation that its folder has after baton "
                      "setup sync",
                      r->order->client, node);
    }
    if (member == NULL || !member->voter) {
        return member == NULL ? step_stranger(r, NULL)
                              : step_learner(r, NULL, member);
    }
    if (health_is_empty(r->fresh)) {
        return refuse(r,
                      "node %u has lost its data: run baton member replace %u",
                      node, node);
    }
    if (!r->began && r->order->goal == REPLACE_ADD_VOTER) {
        tell(r, "kept", node, ": it votes already");
    }
    return CLI_DONE;
}

static int step(struct replacing *r)
{
    const struct cluster_status *cs = &r->cs;
    const bool patient =
        client_now_ms() < r->led_ms + r->c->timeout_ms || r->began;
    if (cluster_status_refusal(cs) != NULL || (cs->best == NULL && !patient)) {
        return cli_status_exit(r->c, cs);
    }
    if (cs->best == NULL || cs->overview == NULL ||
        cs->best->node != cs->leader) {
        return patient
                   ? wait_for(r, "no leader answers")
                   : cli_fail(r->c, BATON_NO_QUORUM,
                              "no leader answers, and a replacement needs a "
                              "majority of the nodes: see baton doctor");
    }
    r->led_ms = client_now_ms();
    if (health_is_changing(cs)) {
        return wait_for(r, "a change of the members is under way");
    }
    const Pb__MemberState *old = health_member(cs, r->order->node);
    r->fresh = find_fresh(r);
    if (r->order->goal != REPLACE_NODE) {
        return step_joining(r, old);
    }
    /* It may have been started a moment ago. */
    if (r->fresh == NULL && has_just_begun(r)) {
        return wait_for(r, "no new node answers in place of node %u",
                        r->order->node);
    }
    if (r->fresh == NULL || r->fresh->status->cluster != cs->best->cluster) {
        return refuse(
            r,
            "no new node of this cluster answers in place of node %u. "
            "Start one with an empty data directory. If it has "
            "another id or address, or isn't among the endpoints, "
            "name it with --client HOST:PORT",
            r->order->node);
    }
    const Pb__MemberState *member = health_member(cs, r->fresh->id);
    if (old != NULL && old != member && !old->voter) {
        return refuse(r, "node %u has no vote: run baton member remove %u",
                      old->node, old->node);
    }
    return member == NULL  ? step_stranger(r, old)
           : member->voter ? step_voter(r, old, member)
                           : step_learner(r, old, member);
}

int cli_replace(struct cli *c, const struct replace_order *order)
{
    const struct status_question question = {.timeout_ms = c->timeout_ms};
    const uint64_t start_ms = client_now_ms();
    struct replacing r = {.c = c,
                          .order = order,
                          .start_ms = start_ms,
                          .led_ms = start_ms,
                          .told_ms = start_ms};
    char text[sizeof r.waits_for + 64];
    if (order->client != NULL && !cluster_status_add(c, order->client)) {
        return cli_usage(c, "--client is one endpoint too many");
    }
    for (;;) {
        cluster_status_take_overview(c, question, &r.cs);
        const int rc = step(&r);
        cluster_status_free(&r.cs);
        if (rc != AGAIN) {
            return rc;
        }
        if (client_now_ms() >= start_ms + order->wait_ms) {
            (void)snprintf(text, sizeof text,
                           "not finished in time, so repeat this command: %s",
                           r.waits_for);
            return cli_fail(c, BATON_UNKNOWN, text);
        }
        if (client_now_ms() >= r.told_ms + TELL_MS) {
            r.told_ms = client_now_ms();
            (void)snprintf(text, sizeof text, "waiting: %s", r.waits_for);
            cli_say(c, text);
        }
        client_sleep_ms(RETRY_MS);
    }
}
