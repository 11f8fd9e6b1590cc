#include <stdlib.h>
#include <string.h>

#include "client/calls/calls.h"
#include "client/client.h"
#include "client/events.h"
#include "client/logic/logic_call.h"
#include "client/names/cluster_map.h"
#include "client/system.h"
#include "client/watches/group_set.h"
#include "client/watches/watch_progress.h"
#include "client/watches/watches.h"
#include "domain/feature.h"
#include "domain/order.h"
#include "domain/reasons.h"
#include "transport/dial.h"

enum baton_status ops_refuse(struct baton_reply *out, enum baton_status status,
                             const char *message)
{
    if (out != NULL) {
        struct answer refusal = {0};
        answer_set(&refusal, status, message);
        reply_fill(out, &refusal);
    }
    return status;
}

/* Returns the namespace that an operation names in its Path, or in a field of
 * its own. NULL: none. */
static const char *namespace_of(const ProtobufCMessage *op)
{
    for (unsigned i = 0; i < op->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *f = &op->descriptor->fields[i];
        const void *field = (const uint8_t *)op + f->offset;
        if (f->descriptor == &pb__path__descriptor) {
            return (*(const Pb__Path *const *)field)->namespace_;
        }
        if (strcmp(f->name, "namespace") == 0) {
            return *(const char *const *)field;
        }
    }
    return NULL;
}

bool baton_serves(const struct baton *b, const char *namespace_name)
{
    return b->map == NULL ||
           cluster_map_find(b->map, namespace_name) == b->mapped;
}

/* A session in the wrong cluster would be a second leader of its scope, and an
 * answer from there would be about another scope. */
static bool is_elsewhere(const struct baton *b, const char *namespace_name)
{
    return namespace_name != NULL && namespace_name[0] != '\0' &&
           !baton_serves(b, namespace_name);
}

/* `op` is the request's operation, or that of its Command. */
static enum baton_status send_op(struct baton *b, const struct baton_call *call,
                                 const Pb__ClientRequest *request,
                                 const ProtobufCMessage *op,
                                 struct baton_reply *out)
{
    if (b->map != NULL && is_elsewhere(b, namespace_of(op))) {
        return ops_refuse(
            out, BATON_INVALID,
            "the cluster map puts this namespace into another "
            "cluster: open a client for it with baton_open_for()");
    }
    struct ask ask = ask_of(request);
    ask.call = call;
    return client_call(b, &ask, out);
}

enum baton_status ops_query(struct baton *b, const struct baton_call *call,
                            ProtobufCMessage *op, struct baton_reply *out)
{
    const Pb__ClientRequest request = request_of(op);
    return send_op(b, call, &request, op, out);
}

enum baton_status ops_command(struct baton *b, const struct baton_call *call,
                              ProtobufCMessage *op, struct baton_reply *out)
{
    Pb__Command c = command_of(op);
    const Pb__ClientRequest request = request_of(&c.base);
    return send_op(b, call, &request, op, out);
}

static enum baton_status refuse_state(struct baton_reply *out)
{
    return ops_refuse(out, BATON_LIMIT,
                      "the state is too long: at most 65536 bytes");
}

/* More items than there are keys; the cluster refuses duplicates. */
struct capability_list {
    Pb__Capability items[32];
    Pb__Capability *pointers[32];
    size_t n;
};

static bool fill_capabilities(struct capability_list *list,
                              const struct baton_capability *from, size_t n)
{
    if (n > 32) {
        return false;
    }
    list->n = n;
    for (size_t i = 0; i < n; i++) {
        pb__capability__init(&list->items[i]);
        list->items[i].key = (Pb__CapabilityKey)from[i].key;
        list->items[i].value = from[i].value;
        list->pointers[i] = &list->items[i];
    }
    return true;
}

enum baton_status ops_open(struct baton *b, const struct baton_call *call,
                           const struct baton_session_options *o,
                           struct ops_opening more, struct baton_reply *out)
{
    struct capability_list list;
    if (!fill_capabilities(&list, o->capabilities, o->capabilities_n)) {
        return ops_refuse(out, BATON_INVALID,
                          "too many capabilities: at most 32");
    }
    uint8_t secret[BATON_SECRET_BYTES];
    if (o->secret != NULL) {
        memcpy(secret, o->secret, sizeof secret);
    } else if (!client_fill_random(secret, sizeof secret)) {
        return ops_refuse(out, BATON_UNAVAILABLE, "out of random numbers");
    }
    Pb__Path path = path_of(&o->scope);
    Pb__OpenSession op = PB__OPEN_SESSION__INIT;
    op.path = &path;
    op.tab = (char *)(o->tab != NULL ? o->tab : "");
    op.secret = codec_binary((struct bytes){secret, sizeof secret});
    op.n_capabilities = list.n;
    op.capabilities = list.pointers;
    op.observer = o->observer;
    op.replace = more.replace;
    op.partitions = more.partitions;
    op.weight = more.weight;
    op.stop_ms = more.stop_ms;
    op.long_right_ms = more.long_right_ms;
    op.in_order = more.in_order;
    op.if_vacant = more.if_vacant;
    op.transport = more.transport != 0 ? more.transport
                                       : PB__TRANSPORT__TRANSPORT_LIBBATON;
    op.contender = (Pb__Contender *)more.contender;
    if (more.process != NULL) {
        op.process = (uint32_t)order_name(0, more.process) | 1;
    }
    if (more.parent != NULL) {
        op.parent = (char *)more.parent;
    }
    if (more.parent_namespace != NULL) {
        op.parent_namespace = (char *)more.parent_namespace;
    }
    if (more.device_key != NULL) {
        op.device_key = (char *)more.device_key;
    }
    return ops_command(b, call, &op.base, out);
}

enum baton_status baton_session_open(struct baton *b,
                                     const struct baton_call *call,
                                     const struct baton_session_options *o,
                                     struct baton_reply *out)
{
    return ops_open(b, call, o, (struct ops_opening){.replace = false}, out);
}

enum baton_status baton_session_replace(struct baton *b,
                                        const struct baton_call *call,
                                        const struct baton_session_options *o,
                                        struct baton_reply *out)
{
    return ops_open(b, call, o, (struct ops_opening){.replace = true}, out);
}

enum baton_status ops_update(struct baton *b, const struct baton_call *call,
                             uint64_t session,
                             const struct baton_session_changes *changes,
                             const bool *failing)
{
    struct capability_list list;
    if (!fill_capabilities(&list, changes->capabilities,
                           changes->capabilities_n)) {
        return BATON_INVALID;
    }
    Pb__UpdateSession op = PB__UPDATE_SESSION__INIT;
    op.session = session;
    op.n_capabilities = list.n;
    op.capabilities = list.pointers;
    op.set_observer = changes->set_observer;
    op.observer = changes->observer;
    op.set_failing = failing != NULL;
    op.failing = failing != NULL && *failing;
    return ops_command(b, call, &op.base, NULL);
}

enum baton_status
baton_session_update(struct baton *b, const struct baton_call *call,
                     uint64_t session,
                     const struct baton_session_changes *changes)
{
    return ops_update(b, call, session, changes, NULL);
}

enum baton_status baton_session_features(struct baton *b,
                                         const struct baton_call *call,
                                         uint64_t session,
                                         const char *const *names, size_t n)
{
    Pb__UpdateSession op = PB__UPDATE_SESSION__INIT;
    op.session = session;
    op.set_features = true;
    op.n_features = n;
    op.features = (char **)(uintptr_t)names;
    if (!features_are_valid(op.features, n)) {
        return BATON_INVALID;
    }
    return ops_command(b, call, &op.base, NULL);
}

enum baton_status baton_session_close(struct baton *b,
                                      const struct baton_call *call,
                                      uint64_t session, const void *state,
                                      size_t state_n)
{
    if (state_n > BATON_STATE_BYTES_MAX) {
        return BATON_LIMIT;
    }
    Pb__CloseSession op = PB__CLOSE_SESSION__INIT;
    op.end_reason = END_REASON(CLOSED);
    op.session = session;
    op.state = codec_binary((struct bytes){state, state_n});
    return ops_command(b, call, &op.base, NULL);
}

enum baton_status baton_session_attach(struct baton *b,
                                       const struct baton_call *call,
                                       uint64_t session, const uint8_t *secret,
                                       struct baton_reply *out)
{
    Pb__AttachSession op = PB__ATTACH_SESSION__INIT;
    op.transport = PB__TRANSPORT__TRANSPORT_LIBBATON;
    op.session = session;
    op.secret = codec_binary((struct bytes){secret, BATON_SECRET_BYTES});
    return ops_command(b, call, &op.base, out);
}

/* Splits "NS/GROUP/DEVICE" in `buffer`. */
static Pb__Path split_scope(const char *scope, char buffer[SCOPE_BYTES])
{
    Pb__Path path = PB__PATH__INIT;
    char *parts[3] = {(char *)"", (char *)"", (char *)""};
    size_t n = strlen(scope);
    ASSERT(n < SCOPE_BYTES);
    memcpy(buffer, scope, n + 1);
    char *at = buffer;
    for (int i = 0; i < 3 && at != NULL; i++) {
        parts[i] = at;
        at = strchr(at, '/');
        if (at != NULL) {
            *at++ = '\0';
        }
    }
    path.namespace_ = parts[0];
    path.group = parts[1];
    path.device = parts[2];
    return path;
}

enum baton_status baton_answer(struct baton *b, const struct baton_call *call,
                               const struct baton_event *offered, bool accept)
{
    if (offered->type != BATON_OFFERED) {
        return BATON_INVALID;
    }
    char buffer[SCOPE_BYTES];
    Pb__Path path = split_scope(offered->scope, buffer);
    Pb__AnswerOffer op = PB__ANSWER_OFFER__INIT;
    op.scope = &path;
    op.session = offered->session;
    op.offer = offered->epoch;
    op.accept = accept;
    return ops_command(b, call, &op.base, NULL);
}

enum baton_status baton_yield(struct baton *b, const struct baton_call *call,
                              const struct baton_handover *h,
                              struct baton_reply *out)
{
    if (h->state_n > BATON_STATE_BYTES_MAX) {
        return refuse_state(out);
    }
    Pb__Path path = path_of(&h->scope);
    Pb__Yield op = PB__YIELD__INIT;
    op.scope = &path;
    op.session = h->session;
    op.epoch = h->epoch;
    op.state = codec_binary((struct bytes){h->state, h->state_n});
    return ops_command(b, call, &op.base, out);
}

enum baton_status baton_stopped(struct baton *b, const struct baton_call *call,
                                const struct baton_handover *h)
{
    Pb__Path path = path_of(&h->scope);
    Pb__Stopped op = PB__STOPPED__INIT;
    op.scope = &path;
    op.session = h->session;
    op.epoch = h->epoch;
    return ops_command(b, call, &op.base, NULL);
}

enum baton_status ops_resign(struct baton *b, const struct baton_call *call,
                             const struct baton_handover *h, bool failing,
                             struct baton_reply *out)
{
    if (h->state_n > BATON_STATE_BYTES_MAX) {
        return refuse_state(out);
    }
    Pb__Path path = path_of(&h->scope);
    Pb__Resign op = PB__RESIGN__INIT;
    op.failing = failing;
    op.scope = &path;
    op.epoch = h->epoch;
    op.state = codec_binary((struct bytes){h->state, h->state_n});
    return ops_command(b, call, &op.base, out);
}

enum baton_status baton_resign(struct baton *b, const struct baton_call *call,
                               const struct baton_handover *h,
                               struct baton_reply *out)
{
    return ops_resign(b, call, h, false, out);
}

enum baton_status baton_handoff(struct baton *b, const struct baton_call *call,
                                const struct baton_scope *scope, uint64_t to,
                                struct baton_reply *out)
{
    Pb__Path path = path_of(scope);
    Pb__Handoff op = PB__HANDOFF__INIT;
    op.scope = &path;
    op.to = to;
    return ops_command(b, call, &op.base, out);
}

enum baton_status baton_demote(struct baton *b, const struct baton_call *call,
                               const struct baton_scope *scope,
                               const char *reason, struct baton_reply *out)
{
    Pb__Path path = path_of(scope);
    Pb__Demote op = PB__DEMOTE__INIT;
    op.scope = &path;
    op.reason = (char *)(reason != NULL ? reason : "");
    return ops_command(b, call, &op.base, out);
}

enum baton_status baton_state(struct baton *b, const struct baton_call *call,
                              const struct baton_handover *h,
                              struct baton_reply *out)
{
    Pb__Path path = path_of(&h->scope);
    Pb__GetState op = PB__GET_STATE__INIT;
    op.scope = &path;
    op.session = h->session;
    op.epoch = h->epoch;
    return ops_query(b, call, &op.base, out);
}

enum baton_status baton_claim(struct baton *b, const struct baton_call *call,
                              const struct baton_handover *h,
                              struct baton_reply *out)
{
    if (client_is_inherited(b)) {
        return ops_refuse(out, BATON_INVALID, CLIENT_INHERITED);
    }
    (void)pthread_mutex_lock(&b->lock);
    uint64_t lease = b->lease.id;
    (void)pthread_mutex_unlock(&b->lock);
    Pb__Path path = path_of(&h->scope);
    Pb__Claim op = PB__CLAIM__INIT;
    op.scope = &path;
    op.session = h->session;
    op.epoch = h->epoch;
    op.lease = lease;
    /* A repeated claim is recorded once, so it's safe to retry like a query. */
    return ops_query(b, call, &op.base, out);
}

enum baton_status baton_leader(struct baton *b, const struct baton_call *call,
                               const struct baton_query *q,
                               struct baton_reply *out)
{
    Pb__Path path = path_of(&q->scope);
    Pb__GetLeader op = PB__GET_LEADER__INIT;
    op.scope = &path;
    op.consistency = (Pb__Consistency)q->consistency;
    return ops_query(b, call, &op.base, out);
}

enum baton_status baton_verify(struct baton *b, const struct baton_call *call,
                               const struct baton_query *q,
                               struct baton_reply *out)
{
    Pb__Path path = path_of(&q->scope);
    Pb__GetVerify op = PB__GET_VERIFY__INIT;
    op.scope = &path;
    op.epoch = q->epoch;
    op.consistency = (Pb__Consistency)q->consistency;
    return ops_query(b, call, &op.base, out);
}

enum baton_status baton_sessions(struct baton *b, const struct baton_call *call,
                                 const struct baton_query *q,
                                 struct baton_reply *out)
{
    Pb__Path path = path_of(&q->scope);
    Pb__GetSessions op = PB__GET_SESSIONS__INIT;
    op.namespace_ = path.namespace_;
    op.group = path.group;
    op.consistency = (Pb__Consistency)q->consistency;
    op.session = q->session;
    op.cursor = q->from;
    op.limit = q->limit;
    return ops_query(b, call, &op.base, out);
}

enum baton_status baton_explain(struct baton *b, const struct baton_call *call,
                                const struct baton_query *q,
                                struct baton_reply *out)
{
    Pb__Path path = path_of(&q->scope);
    Pb__GetExplain op = PB__GET_EXPLAIN__INIT;
    op.scope = &path;
    op.consistency = (Pb__Consistency)q->consistency;
    return ops_query(b, call, &op.base, out);
}

enum baton_status baton_policy(struct baton *b, const struct baton_call *call,
                               const struct baton_query *q,
                               struct baton_reply *out)
{
    Pb__Path path = path_of(&q->scope);
    Pb__GetPolicy op = PB__GET_POLICY__INIT;
    op.namespace_ = path.namespace_;
    op.consistency = (Pb__Consistency)q->consistency;
    return ops_query(b, call, &op.base, out);
}

enum baton_status baton_events(struct baton *b, const struct baton_call *call,
                               const struct baton_query *q,
                               struct baton_reply *out)
{
    Pb__Path path = path_of(&q->scope);
    Pb__GetEvents op = PB__GET_EVENTS__INIT;
    op.namespace_ = path.namespace_;
    op.group = path.group;
    op.from = q->from;
    op.to = q->to;
    op.limit = q->limit;
    op.seen = q->seen;
    return ops_query(b, call, &op.base, out);
}

enum baton_status baton_cluster(struct baton *b, const struct baton_call *call,
                                struct baton_reply *out)
{
    Pb__GetStatus op = PB__GET_STATUS__INIT;
    return ops_query(b, call, &op.base, out);
}

enum baton_status baton_policy_set(struct baton *b,
                                   const struct baton_call *call,
                                   const char *namespace_name, const char *json,
                                   struct baton_reply *out)
{
    char error[BATON_MESSAGE_BYTES];
    void *memory = NULL;
    Pb__Policy *policy = policy_parse(json, &memory, error, sizeof error);
    if (policy == NULL) {
        return ops_refuse(out, BATON_INVALID, error);
    }
    Pb__SetPolicy op = PB__SET_POLICY__INIT;
    op.namespace_ = (char *)namespace_name;
    op.policy = policy;
    enum baton_status status = ops_command(b, call, &op.base, out);
    free(memory);
    return status;
}

enum baton_status baton_transfer(struct baton *b, const struct baton_call *call,
                                 uint32_t node, struct baton_reply *out)
{
    Pb__Transfer op = PB__TRANSFER__INIT;
    op.node = node;
    return ops_query(b, call, &op.base, out);
}

static enum baton_status start_watch(struct baton *b,
                                     const struct baton_watch *w,
                                     const struct watch_groups *groups,
                                     bool with_roles)
{
    if (w->tag == 0 || client_is_inherited(b) ||
        is_elsewhere(b, w->namespace_name)) {
        return BATON_INVALID;
    }
    (void)pthread_mutex_lock(&b->lock);
    enum baton_status status = watch_add(b, w, false);
    if (status == BATON_OK) {
        watch_of_tag(b, w->tag)->with_roles = with_roles;
    }
    if (status == BATON_OK && groups != NULL) {
        watch_narrow(b, watch_of_tag(b, w->tag), *groups);
    }
    (void)pthread_mutex_unlock(&b->lock);
    link_loop_wake(b->loop);
    return status;
}

enum baton_status ops_watch(struct baton *b, const struct baton_watch *w,
                            const struct watch_groups *groups)
{
    return start_watch(b, w, groups, true);
}

enum baton_status baton_watch(struct baton *b, const struct baton_watch *w)
{
    return start_watch(b, w, NULL, false);
}

void ops_watch_group(struct baton *b, uint64_t tag, const char *group,
                     uint64_t number)
{
    (void)pthread_mutex_lock(&b->lock);
    const struct watcher *w = watch_of_tag(b, tag);
    const bool wakes = w != NULL && group_set_put(w->set, group, number);
    (void)pthread_mutex_unlock(&b->lock);
    if (wakes) {
        link_loop_wake(b->loop);
    }
}

uint64_t baton_watch_age_ms(struct baton *b, uint64_t tag)
{
    if (client_is_inherited(b)) {
        return 0;
    }
    (void)pthread_mutex_lock(&b->lock);
    const uint64_t age_ms = watch_progress_age_ms(b, tag, client_now_ms());
    (void)pthread_mutex_unlock(&b->lock);
    return age_ms;
}

enum baton_status baton_unwatch(struct baton *b, uint64_t tag)
{
    if (client_is_inherited(b)) {
        return BATON_INVALID;
    }
    (void)pthread_mutex_lock(&b->lock);
    struct watcher *w = watch_of_tag(b, tag);
    if (w != NULL) {
        /* the loop's thread will end the stream */
        w->removed = true;
    }
    (void)pthread_mutex_unlock(&b->lock);
    link_loop_wake(b->loop);
    return w != NULL ? BATON_OK : BATON_NOT_FOUND;
}
