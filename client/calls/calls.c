#include "client/calls/calls.h"

#include <stdio.h>
#include <string.h>

#include "client/api/order.h"
#include "client/client.h"
#include "client/system.h"
#include "proto/frame.h"

/* --- requests ------------------------------------------------------------- */

/* Sets `op` in the only field of `m` that has its type. */
static void set_op(ProtobufCMessage *m, ProtobufCMessage *op)
{
    const ProtobufCFieldDescriptor *f = m->descriptor->fields;
    const ProtobufCFieldDescriptor *end = f + m->descriptor->n_fields;
    while (f < end && f->descriptor != op->descriptor) {
        f++;
    }
    ASSERT(f < end);
    ASSERT((f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0);
    memcpy((uint8_t *)m + f->offset, &op, sizeof op);
    memcpy((uint8_t *)m + f->quantifier_offset, &f->id, sizeof f->id);
}

Pb__ClientRequest request_of(ProtobufCMessage *op)
{
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    set_op(&request.base, op);
    return request;
}

Pb__Command command_of(ProtobufCMessage *op)
{
    Pb__Command command = PB__COMMAND__INIT;
    set_op(&command.base, op);
    return command;
}

static enum call_place place_of(Pb__Consistency consistency)
{
    return consistency == PB__CONSISTENCY__STALE ? PLACE_ANY : PLACE_LEADER;
}

struct ask ask_of(const Pb__ClientRequest *request)
{
    struct ask ask = {
        .request = request, .kind = CALL_READ, .place = PLACE_LEADER};
    switch (request->op_case) {
    case PB__CLIENT_REQUEST__OP_COMMAND:
        ask.kind = CALL_MUTATION;
        break;
    case PB__CLIENT_REQUEST__OP_TRANSFER:
    case PB__CLIENT_REQUEST__OP_CHANGE_MEMBERS:
        ask.kind = CALL_ONCE;
        break;
    case PB__CLIENT_REQUEST__OP_GET_LEADER:
        ask.place = place_of(request->get_leader->consistency);
        break;
    case PB__CLIENT_REQUEST__OP_GET_SESSIONS:
        ask.place = place_of(request->get_sessions->consistency);
        break;
    case PB__CLIENT_REQUEST__OP_GET_EXPLAIN:
        ask.place = place_of(request->get_explain->consistency);
        break;
    case PB__CLIENT_REQUEST__OP_GET_VERIFY:
        ask.place = place_of(request->get_verify->consistency);
        break;
    case PB__CLIENT_REQUEST__OP_GET_POLICY:
        ask.place = place_of(request->get_policy->consistency);
        break;
    case PB__CLIENT_REQUEST__OP_GET_POLICIES:
        ask.place = place_of(request->get_policies->consistency);
        break;
    case PB__CLIENT_REQUEST__OP_GET_NAMESPACES:
        ask.place = place_of(request->get_namespaces->consistency);
        break;
    case PB__CLIENT_REQUEST__OP_GET_USAGE:
        ask.place = place_of(request->get_usage->consistency);
        break;
    case PB__CLIENT_REQUEST__OP_GET_REVOCATIONS:
        ask.place = place_of(request->get_revocations->consistency);
        break;
    case PB__CLIENT_REQUEST__OP_GET_CLUSTER_MAP:
        ask.place = place_of(request->get_cluster_map->consistency);
        break;
    case PB__CLIENT_REQUEST__OP_GET_JOBS:
        ask.place = place_of(request->get_jobs->consistency);
        break;
    case PB__CLIENT_REQUEST__OP_GET_SHARED:
        ask.place = place_of(request->get_shared->consistency);
        break;
    case PB__CLIENT_REQUEST__OP_GET_STATUS:
    case PB__CLIENT_REQUEST__OP_GET_EVENTS:
        ask.place = PLACE_ANY;
        break;
    default:
        break;
    }
    return ask;
}

/* --- the table ------------------------------------------------------------ */

void calls_init(struct calls *c)
{
    list_init(&c->all);
    list_init(&c->finished);
    c->wake_ms = UINT64_MAX;
}

static bool is_command(const Pb__ClientRequest *request, Pb__Command__OpCase op)
{
    return request->op_case == PB__CLIENT_REQUEST__OP_COMMAND &&
           request->command->op_case == op;
}

/* Returns a session without an id; NULL: the request opens none. */
static struct own_session *session_opened_by(const Pb__ClientRequest *request)
{
    static const Pb__Path no_path = PB__PATH__INIT;
    if (!is_command(request, PB__COMMAND__OP_OPEN_SESSION)) {
        return NULL;
    }
    const Pb__OpenSession *open = request->command->open_session;
    const Pb__Path *path = open->path != NULL ? open->path : &no_path;
    const char *names[4] = {path->namespace_, path->group, path->device,
                            open->tab};
    for (size_t i = 0; i < countof(names); i++) {
        names[i] = names[i] != NULL ? names[i] : "";
    }
    return own_session_make(0, names);
}

/* Encodes the operation once: every retry sends the same bytes. */
static void take_op(struct call *c, const struct ask *ask)
{
    const ProtobufCMessage *m = &ask->request->base;
    if (ask->request->op_case == PB__CLIENT_REQUEST__OP_COMMAND) {
        m = &ask->request->command->base;
        c->is_command = true;
        c->ordered = order_is_open(ask->request);
        c->wants_lease = ask->kind != CALL_ONCE &&
                         !is_command(ask->request, PB__COMMAND__OP_OPEN_LEASE);
    }
    size_t n = codec_size(m);
    c->op = client_alloc(n + 1);
    c->op_n = codec_encode(m, c->op, n + 1);
    ASSERT(c->op_n == n);
}

static void take_correlation(struct call *c, const struct baton_call *call)
{
    if (call != NULL && call->correlated) {
        memcpy(c->correlation, call->correlation_id, CORRELATION_N);
        return;
    }
    bool filled = client_fill_random(c->correlation, CORRELATION_N);
    ASSERT(filled);
}

/* Updates of one session run one after the other. An update that changes
 * nothing leaves no trace in the cluster: if its answer were lost and a newer
 * update had been applied, its retry would undo the newer one. */
static void line_up(struct calls *list, struct call *c,
                    const Pb__ClientRequest *request)
{
    if (request->op_case == PB__CLIENT_REQUEST__OP_COMMAND &&
        request->command->op_case == PB__COMMAND__OP_UPDATE_SESSION) {
        uint64_t session = request->command->update_session->session;
        uint64_t *last = &list->reports[session % CALLS_MAX];
        c->behind = *last;
        *last = c->id;
    }
}

struct call *call_make(struct baton *b, const struct ask *ask,
                       enum call_purpose purpose)
{
    struct calls *list = &b->calls;
    if (list->free_n == 0 && list->fresh == CALLS_MAX) {
        return NULL;
    }
    struct call *c = client_alloc(sizeof *c);
    uint32_t slot =
        list->free_n > 0 ? list->free[--list->free_n] : list->fresh++;
    ASSERT(list->slots[slot] == NULL);
    list->slots[slot] = c;
    c->id = ++list->round * CALLS_MAX + slot;
    ASSERT(c->id < STREAM_ID_FIRST);
    c->purpose = purpose;
    c->place = ask->place;
    c->node = ask->endpoint;
    uint32_t timeout_ms = b->options.timeout_ms;
    if (ask->call != NULL) {
        c->tag = ask->call->tag;
        timeout_ms =
            ask->call->timeout_ms != 0 ? ask->call->timeout_ms : timeout_ms;
    }
    call_init(&c->state, ask->kind, client_now_ms() + timeout_ms);
    take_op(c, ask);
    take_correlation(c, ask->call);
    line_up(list, c, ask->request);
    c->opening = session_opened_by(ask->request);
    c->attaches = is_command(ask->request, PB__COMMAND__OP_ATTACH_SESSION);
    b->own.opening_n += c->opening != NULL;
    list_append(&list->all, &c->in_all);
    list->changed = true;
    return c;
}

struct call *call_make_own(struct baton *b, ProtobufCMessage *op,
                           enum call_purpose purpose)
{
    const Pb__ClientRequest request = request_of(op);
    const struct ask ask = ask_of(&request);
    return call_make(b, &ask, purpose);
}

void call_free(struct baton *b, struct call *c)
{
    struct calls *list = &b->calls;
    uint32_t slot = (uint32_t)(c->id % CALLS_MAX);
    ASSERT(list->slots[slot] == c);
    list->slots[slot] = NULL;
    list->free[list->free_n++] = slot;
    list_remove(&c->in_all);
    answer_free(&c->answer);
    own_session_free(c->opening);
    free(c->op);
    free(c);
}

void calls_fini(struct baton *b)
{
    struct list_node *n = NULL;
    while ((n = list_first(&b->calls.all)) != NULL) {
        call_free(b, LIST_OWNER(n, struct call, in_all));
    }
}

/* --- calls from the application ------------------------------------------- */

/* Returns true, with the answer, if the call can't be made. A node closes the
 * connection on a long frame, which would break every other call on it. */
static bool is_refused(const struct baton *b, const struct ask *ask,
                       struct answer *out)
{
    *out = (struct answer){0};
    if (client_is_inherited(b)) {
        answer_set(out, BATON_INVALID, CLIENT_INHERITED);
    } else if (codec_size(&ask->request->base) >
               FRAME_CLIENT_BYTES_MAX - CALL_HEAD_BYTES) {
        out->status = BATON_LIMIT;
        (void)snprintf(
            out->message, sizeof out->message,
            "the request is too long: at most %u bytes go into a frame",
            FRAME_CLIENT_BYTES_MAX);
    }
    return out->status != BATON_OK;
}

enum baton_status client_ask(struct baton *b, const struct ask *ask,
                             struct answer *out)
{
    if (is_refused(b, ask, out)) {
        return out->status;
    }
    (void)pthread_mutex_lock(&b->lock);
    struct call *c = call_make(b, ask, FOR_CALLER);
    if (c == NULL) {
        (void)pthread_mutex_unlock(&b->lock);
        answer_set(out, BATON_LIMIT, "too many calls are outstanding: 65536");
        return out->status;
    }
    link_loop_wake(b->loop);
    while (!c->done) {
        (void)client_wait(&b->answered, &b->lock);
    }
    *out = c->answer;
    c->answer.body = NULL;
    call_free(b, c);
    (void)pthread_mutex_unlock(&b->lock);
    return out->status;
}

enum baton_status client_call(struct baton *b, const struct ask *ask,
                              struct baton_reply *out)
{
    struct answer answer;
    if (ask->call != NULL && ask->call->tag != 0) {
        ASSERT(out == NULL);
        if (is_refused(b, ask, &answer)) {
            return answer.status;
        }
        (void)pthread_mutex_lock(&b->lock);
        struct call *c = call_make(b, ask, FOR_TAG);
        (void)pthread_mutex_unlock(&b->lock);
        link_loop_wake(b->loop);
        return c != NULL ? BATON_OK : BATON_LIMIT;
    }
    enum baton_status status = client_ask(b, ask, &answer);
    if (out != NULL) {
        reply_fill(out, &answer);
    }
    answer_free(&answer);
    return status;
}
