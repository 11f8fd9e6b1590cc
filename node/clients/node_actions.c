#include "node/clients/node_actions.h"

#include <stdio.h>
#include <string.h>

#include "node/node_state.h"
#include "session/access/author.h"
#include "session/ops.h"

/* Appends "WORD" and a number, unless that is 0. What doesn't fit is cut. */
static void add(char text[TEXT_BYTES_MAX], const char *word, uint64_t number)
{
    const size_t n = strlen(text);
    if (number != 0) {
        (void)snprintf(text + n, TEXT_BYTES_MAX - n, "%s%s%llu",
                       n > 0 ? ", " : "", word, (unsigned long long)number);
    }
}

/* --- events --------------------------------------------------------------- */

static void *take(struct arena *a, size_t bytes_n)
{
    void *at = arena_alloc(a, bytes_n);
    ASSERT(at != NULL); /* ARENA_APPLY_BYTES suffices for EVENTS_MAX */
    return at;
}

static void describe_quota(const Pb__SetQuota *c, char text[TEXT_BYTES_MAX])
{
    const struct quota quota = quota_from_message(c->quota);
    int n = snprintf(text, TEXT_BYTES_MAX, "quota");
    for (enum quota_kind kind = 0; kind < QUOTA_KINDS; kind++) {
        if ((c->fields >> kind & 1) != 0) {
            n += snprintf(text + n, TEXT_BYTES_MAX - (size_t)n,
                          quota.of[kind] == 0 ? " %s=none" : " %s=%llu",
                          quota_name(kind), (unsigned long long)quota.of[kind]);
        }
    }
}

static void add_content(const struct registry *r, const Pb__Command *command,
                        Pb__Event *event, struct arena *a)
{
    if (event->kind == PB__EVENT_KIND__POLICY_SET) {
        event->policy = take(a, sizeof *event->policy);
        const enum baton_status status =
            registry_policy(r, codec_text(event->namespace_), a, event->policy);
        ASSERT(status == BATON_OK);
    } else if (event->kind == PB__EVENT_KIND__LIMITS_SET &&
               command->op_case == PB__COMMAND__OP_SET_QUOTA) {
        event->text = take(a, TEXT_BYTES_MAX);
        describe_quota(command->set_quota, event->text);
    } else if (event->kind == PB__EVENT_KIND__LIMITS_SET) {
        const Pb__SetLimits *limits = command->set_limits;
        event->text = take(a, TEXT_BYTES_MAX);
        event->text[0] = '\0';
        add(event->text, "sessions_max=", limits->sessions_max);
        add(event->text, "leases_max=", limits->leases_max);
        add(event->text, "namespaces_max=", limits->namespaces_max);
        add(event->text, "shared_bytes_max=", limits->shared_bytes_max);
    } else if (event->kind == PB__EVENT_KIND__ACCESS_CHANGED &&
               command->op_case == PB__COMMAND__OP_REVOKE) {
        event->text = take(a, TEXT_BYTES_MAX);
        (void)snprintf(event->text, TEXT_BYTES_MAX, "%s of %suser %016llx",
                       command->revoke->lift ? "lifted the revocation"
                                             : "revoked the tokens",
                       command->revoke->device != 0 ? "a device of " : "",
                       (unsigned long long)command->revoke->user);
    } else if (event->kind == PB__EVENT_KIND__ACCESS_CHANGED) {
        event->text = take(a, ACCESS_TEXT_BYTES);
        access_change_text(command->change_access, event->text);
    }
}

static void add_author(const struct command_author *author, Pb__Event *event)
{
    event->sender = author->sender;
    event->sender_tab = author->tab;
    event->sender_session = author->session;
    event->message_id = author->message_id;
    event->device_key = author->device_key;
    if (event->kind == PB__EVENT_KIND__MESSAGE_KEPT) {
        event->text = author->kind;
    }
}

void actions_annotate(const struct registry *r, const Pb__Command *command,
                      Pb__EventBatch *batch, struct arena *a)
{
    /* Encoding only reads it. */
    char *actor = (char *)(uintptr_t)op_actor(command);
    for (size_t i = 0; actor[0] != '\0' && i < batch->n_events; i++) {
        batch->events[i]->actor = actor;
    }
    const struct command_author author = author_of(command);
    for (size_t i = 0; i < batch->n_events; i++) {
        if (author.event == (enum event_kind)batch->events[i]->kind) {
            add_author(&author, batch->events[i]);
        }
    }
    /* Each of those with a content is the first of its entry. */
    add_content(r, command, batch->events[0], a);
}

void node_actions_annotate(struct node *n, const Pb__Command *command,
                           Pb__EventBatch *batch)
{
    const Pb__Event *event = batch->events[0];
    actions_annotate(n->registry, command, batch, &n->apply);
    if (event->kind == PB__EVENT_KIND__ACCESS_CHANGED) {
        node_log(n, 2, "access_changed index=%llu actor=\"%s\" change=\"%s\"",
                 (unsigned long long)event->revision, event->actor,
                 event->text);
    }
}

/* --- requests that aren't commands ---------------------------------------- */

bool node_actions_record(struct node *n, const char *actor, const char *text)
{
    Pb__RecordAction action = PB__RECORD_ACTION__INIT;
    action.text = answer_text(codec_text(text));
    Pb__Command command = PB__COMMAND__INIT;
    command.version = node_command_version(n);
    command.proposer_term = raft_term_now(n->raft);
    command.actor = answer_text(codec_text(actor));
    command.op_case = PB__COMMAND__OP_RECORD_ACTION;
    command.record_action = &action;
    raft_index index = 0;
    return command.version >= COMMAND_VERSION_ACCESS &&
           node_pending_has_space(n) &&
           node_propose_command(n, &command, &index) == BATON_OK;
}

static void record(struct node *n, char text[TEXT_BYTES_MAX])
{
    char actor[ACTOR_BYTES];
    node_access_actor(n, actor);
    if (actor[0] == '\0') {
        return;
    }
    node_log(n, 2, "cluster_changed actor=\"%s\" change=\"%s\"", actor, text);
    if (!node_actions_record(n, actor, text)) {
        node_log(n, 1, "cluster_change_not_in_history change=\"%s\"", text);
    }
}

void node_actions_transfer(struct node *n, uint64_t conn,
                           const Pb__ClientRequest *request)
{
    char text[TEXT_BYTES_MAX] = "";
    add(text, "transfer requested to node ", request->transfer->node);
    if (text[0] == '\0') {
        (void)snprintf(text, sizeof text, "transfer requested");
    }
    /* First, because a leader that hands over appends nothing. */
    if (raft_transfer_to(n->raft) == 0) {
        record(n, text);
    }
    node_request_transfer(n, conn, request);
}

void node_actions_members(struct node *n, uint64_t conn,
                          const Pb__ClientRequest *request)
{
    const Pb__ChangeMembers *change = request->change_members;
    const raft_index before = raft_config_now(n->raft)->index;
    char text[TEXT_BYTES_MAX] = "";
    node_request_members(n, conn, request);
    if (raft_config_now(n->raft)->index == before) {
        return;
    }
    for (size_t i = 0; i < change->n_add_learners; i++) {
        add(text, "add node ", change->add_learners[i]->node);
    }
    for (size_t i = 0; i < change->n_promote; i++) {
        add(text, "promote node ", change->promote[i]);
    }
    for (size_t i = 0; i < change->n_remove; i++) {
        add(text, "remove node ", change->remove[i]);
    }
    record(n, text);
}
