/* Handles one complete message of a browser:
 *
 *   message --> decoded --> admitted --> hub_frame()
 *                              |
 *                              '--> waits, if the key of its token is unknown
 *
 * A waiting message starts again after the next fetch of keys from the login
 * service. Messages after a waiting hello wait behind it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "client/system.h"
#include "proto/codec.h"
#include "relay/edge/edge_inner.h"
#include "relay/edge/json_in.h"
#include "relay/forms.h"

/* one new token per this many seconds: verifying costs more than sending */
#define TOKEN_SECONDS 2
/* for all waiting messages together */
#define HELD_BYTES_MAX (16u << 20)

struct message {
    struct message *next;
    uint64_t mark; /* token_source_mark() at arrival */
    uint32_t n;
    uint8_t data[];
};

/* The waiting messages of one connection. */
struct held_part {
    struct list_node node;
    struct socket *socket;
    struct message *first;
    struct message *last;
};

/* The message being handled. */
struct taken_frame {
    struct bytes raw;
    uint64_t mark;
    bool again; /* it has waited before */
    const Pb__TabFrame *frame;
};

static int64_t wall_s(void)
{
    return (int64_t)time(NULL);
}

static void refuse(struct edge *e, const struct socket *s, Pb__CloseCode code,
                   const char *why)
{
    hub_close_connection(edge_hub(e, s), s->conn, code, why);
}

static bool is_open(const struct edge *e, const struct socket *s)
{
    const char *why = NULL;
    return hub_closing(edge_hub(e, s), s->conn, &why) ==
           PB__CLOSE_CODE__CLOSE_NONE;
}

/* --- waiting for keys ----------------------------------------------------- */

/* False: no room. */
static bool hold(struct edge *e, struct socket *s, struct bytes in,
                 uint64_t mark)
{
    if (e->held_bytes + in.n > HELD_BYTES_MAX) {
        return false;
    }
    struct message *m = malloc(sizeof *m + in.n);
    struct held_part *h = s->held == NULL ? calloc(1, sizeof *h) : s->held;
    if (m == NULL || h == NULL) {
        free(m);
        if (s->held == NULL) {
            free(h);
        }
        return false;
    }
    if (s->held == NULL) {
        h->socket = s;
        s->held = h;
        list_append(&e->held, &h->node);
    }
    m->next = NULL;
    m->mark = mark;
    m->n = (uint32_t)in.n;
    memcpy(m->data, in.data, in.n);
    if (h->first == NULL) {
        h->first = m;
    } else {
        h->last->next = m;
    }
    h->last = m;
    e->held_bytes += in.n;
    return true;
}

/* Removes the oldest message; the caller frees it. NULL: none left. */
static struct message *next_of(struct edge *e, struct held_part *h)
{
    struct message *m = h->first;
    if (m != NULL) {
        h->first = m->next;
        e->held_bytes -= m->n;
    }
    return m;
}

static void free_held(struct edge *e, struct held_part *h)
{
    for (struct message *m = next_of(e, h); m != NULL; m = next_of(e, h)) {
        free(m);
    }
    list_remove(&h->node);
    free(h);
}

void edge_message_drop(struct edge *e, struct socket *s)
{
    if (s->held != NULL) {
        free_held(e, s->held);
        s->held = NULL;
    }
}

/* --- tokens --------------------------------------------------------------- */

static bool has_token(const Pb__TabFrame *frame)
{
    return frame->op_case == PB__TAB_FRAME__OP_HELLO ||
           frame->op_case == PB__TAB_FRAME__OP_TOKEN;
}

static void refuse_token(struct edge *e, const struct socket *s,
                         const struct token_refusal *why)
{
    char reason[EDGE_REASON_BYTES];
    token_refusal_text(why, reason, sizeof reason);
    e->counts.refused_token++;
    edge_tell_token(e, why);
    refuse(e, s,
           why->verdict == TOKEN_WRONG_ORIGIN ? PB__CLOSE_CODE__CLOSE_FORBIDDEN
                                              : PB__CLOSE_CODE__CLOSE_TOKEN,
           reason);
}

/* Handles a token that failed. True: its key may still come, so the message
 * waits. */
static bool waits_for_key(struct edge *e, struct socket *s,
                          const struct taken_frame *t,
                          const struct token_refusal *why)
{
    const enum token_ask ask = why->newer_key
                                   ? token_source_ask(e->o.source, t->mark)
                                   : TOKEN_ASK_NONE;
    if (ask == TOKEN_ASK_WAIT && hold(e, s, t->raw, t->mark)) {
        return true;
    }
    if (ask == TOKEN_ASK_NONE) {
        refuse_token(e, s, why);
    } else {
        /* The token may be good, so the client should retry later with the same
         * one. */
        refuse(e, s, PB__CLOSE_CODE__CLOSE_BUSY,
               ask == TOKEN_ASK_FAILED
                   ? "the relay can't get the login service's keys: try "
                     "again later"
                   : "too many clients wait for new keys: try again later");
    }
    return false;
}

/* Verifies the token of a hello or a later TabToken. False: the connection is
 * being closed, or the message waits. */
static bool check_token(struct edge *e, struct socket *s,
                        const struct taken_frame *t, struct token_grant *out)
{
    const bool hello = t->frame->op_case == PB__TAB_FRAME__OP_HELLO;
    const char *token = hello ? t->frame->hello->token : t->frame->token->token;
    const uint32_t now_s = (uint32_t)(client_now_ms() / 1000);
    if (hello && s->token_s != 0) {
        refuse(e, s, PB__CLOSE_CODE__CLOSE_PROTOCOL,
               "a connection has one hello");
        return false;
    }
    if (s->token_s != 0 && !t->again && now_s - s->token_s < TOKEN_SECONDS) {
        refuse(e, s, PB__CLOSE_CODE__CLOSE_RATE, "too many tokens at once");
        return false;
    }
    const struct token_question question = {
        e->keys, &e->o.rules, codec_text(token), wall_s(), s->origin};
    struct token_refusal why;
    const bool good = token_verify(&question, out, &why) == TOKEN_OK;
    const bool held = !good && waits_for_key(e, s, t, &why);
    /* While its hello waits, a connection still counts as silent. */
    if (!held || s->token_s != 0) {
        e->silent -= s->token_s == 0;
        s->token_s = now_s == 0 ? 1 : now_s;
    }
    if (good && hello && !edge_admit_user(e, out)) {
        e->counts.refused_rate++;
        refuse(e, s, PB__CLOSE_CODE__CLOSE_RATE,
               "this user connects too often");
        return false;
    }
    return good;
}

/* --- messages ------------------------------------------------------------- */

static Pb__TabFrame *decode(struct edge *e, const struct socket *s,
                            struct bytes in, char *error, size_t error_bytes)
{
    arena_reset(&e->arena);
    (void)snprintf(error, error_bytes, "expected one TabFrame of relay.proto");
    ProtobufCMessage *m =
        s->json ? json_read(&pb__tab_frame__descriptor, in, &e->arena, error,
                            error_bytes)
                : codec_decode(&pb__tab_frame__descriptor, in, &e->arena);
    if (m != NULL) {
        forms_frame((Pb__TabFrame *)m, &e->arena);
    }
    return (Pb__TabFrame *)m;
}

/* Charges each costly message to the address, also those inside a hello. */
static bool address_pays(struct edge *e, const struct socket *s,
                         const Pb__TabFrame *frame)
{
    size_t n = frame->op_case == PB__TAB_FRAME__OP_HELLO ? frame->hello->n_sends
                                                         : hub_is_work(frame);
    if (s->token_s == 0) {
        /* The hub will close this connection. Clients without a token must not
         * use up the limit of others at the same address. */
        return true;
    }
    while (n > 0 && edge_admit_message(e, s->address)) {
        n--;
    }
    return n == 0;
}

/* Runs the cheap checks first. False: the connection is being closed, or the
 * message waits. */
static bool admit(struct edge *e, struct socket *s, const struct taken_frame *t,
                  struct token_grant *out)
{
    const char *why = "";
    const Pb__CloseCode code =
        t->frame->op_case == PB__TAB_FRAME__OP_HELLO
            ? hub_hello_fault(edge_hub(e, s), t->frame->hello, &why)
            : PB__CLOSE_CODE__CLOSE_NONE;
    if (code != PB__CLOSE_CODE__CLOSE_NONE) {
        refuse(e, s, code, why);
        return false;
    }
    if (has_token(t->frame) && !check_token(e, s, t, out)) {
        return false;
    }
    if (!address_pays(e, s, t->frame)) {
        e->counts.refused_rate++;
        refuse(e, s, PB__CLOSE_CODE__CLOSE_RATE,
               "too many messages from this address at once");
        return false;
    }
    return true;
}

static void take(struct edge *e, struct socket *s, struct taken_frame *t)
{
    char error[128];
    struct token_grant grant;
    if (s->held != NULL && s->token_s == 0) {
        /* Its hello still waits. */
        if (!hold(e, s, t->raw, t->mark)) {
            refuse(e, s, PB__CLOSE_CODE__CLOSE_BUSY,
                   "too many messages wait for new keys: try again later");
        }
        return;
    }
    t->frame = decode(e, s, t->raw, error, sizeof error);
    if (t->frame == NULL) {
        e->counts.malformed++;
        refuse(e, s, PB__CLOSE_CODE__CLOSE_PROTOCOL, error);
    } else if (admit(e, s, t, &grant)) {
        if (t->frame->op_case == PB__TAB_FRAME__OP_HELLO) {
            edge_socket_move(e, s,
                             uplinks_find(e->o.uplinks, grant.namespace_name));
        }
        hub_frame(edge_hub(e, s), s->conn, t->frame,
                  has_token(t->frame) ? &grant : NULL, client_now_ms());
        if (t->frame->op_case == PB__TAB_FRAME__OP_HELLO && is_open(e, s)) {
            backend_seen(e->o.backend, &grant, t->frame->hello->device);
        }
    }
}

void edge_message(struct edge *e, struct socket *s, struct bytes in)
{
    struct taken_frame t = {.raw = in, .mark = token_source_mark(e->o.source)};
    take(e, s, &t);
}

/* Handles the messages from the start; some may have to wait again. */
static void take_held(struct edge *e, struct held_part *h)
{
    struct socket *s = h->socket;
    s->held = NULL;
    for (struct message *m = next_of(e, h); m != NULL; m = next_of(e, h)) {
        struct taken_frame t = {{m->data, m->n}, m->mark, true, NULL};
        if (is_open(e, s)) {
            take(e, s, &t);
        }
        free(m);
    }
    free_held(e, h);
}

void edge_retry(struct edge *e)
{
    struct list waiting;
    list_init(&waiting);
    for (struct list_node *node = list_first(&e->held); node != NULL;
         node = list_first(&e->held)) {
        list_remove(node);
        list_append(&waiting, node);
    }
    for (struct list_node *node = list_first(&waiting); node != NULL;
         node = list_first(&waiting)) {
        list_remove(node);
        take_held(e, LIST_OWNER(node, struct held_part, node));
    }
}
