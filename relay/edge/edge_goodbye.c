/* edge_goodbye.c - handles the POST by which a closing page ends its tab's
 * session. The page can't rely on its WebSocket for this goodbye, because the
 * browser may close that first. edge_api.c reads the body; edge.h tells the
 * story.
 *
 * The body has a hello with that one tab, and the tab's leave, which ends its
 * session. If the token is bound to a device's key, a proof follows: a
 * signature by that key. The hub sees a connection that sends the first two
 * frames and ends. So any relay can handle a goodbye, and a goodbye can do
 * nothing that a WebSocket with the same token can't. */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "client/system.h"
#include "proto/decode.h"
#include "relay/cluster/canonical_names.h"
#include "relay/edge/edge_inner.h"
#include "relay/token/token_proof.h"

struct goodbye {
    const Pb__TabFrame *hello;
    const Pb__TabFrame *leave;
    struct token_proof proof; /* empty: none */
};

bool edge_is_goodbye(const char *target)
{
    const char *query = strchr(target, '?');
    for (struct bytes rest = codec_text(query == NULL ? "" : query + 1);
         rest.n > 0;) {
        if (http_is_word(http_take_item(&rest, '&'), "leave")) {
            return true;
        }
    }
    return false;
}

/* Decodes the next TabFrame of the body. Each frame has exactly one protobuf
 * field, its operation, so that field's length delimits the frame. Returns NULL
 * if the operation isn't `op`; `r` is then unusable. */
static const Pb__TabFrame *next_frame(struct edge *e, struct reader *r,
                                      Pb__TabFrame__OpCase op)
{
    const uint8_t *start = r->at;
    uint64_t tag = 0;
    struct bytes field;
    if (!decode_varint(r, &tag) || !decode_long(r, &field)) {
        return NULL;
    }
    Pb__TabFrame *frame = (Pb__TabFrame *)codec_decode(
        &pb__tab_frame__descriptor,
        (struct bytes){start, (size_t)(r->at - start)}, &e->arena);
    if (frame == NULL || frame->op_case != op) {
        return NULL;
    }
    canonical_names_frame(frame, &e->arena);
    return frame;
}

/* False: the rest of the body is neither empty nor a proof. */
static bool read_proof(struct edge *e, struct reader *r,
                       struct token_proof *out)
{
    *out = (struct token_proof){{NULL, 0}, {NULL, 0}};
    if (r->at == r->end) {
        return true;
    }
    const Pb__TabFrame *frame = next_frame(e, r, PB__TAB_FRAME__OP_PROOF);
    if (frame != NULL) {
        *out = (struct token_proof){codec_bytes(frame->proof->key),
                                    codec_bytes(frame->proof->signature)};
    }
    return frame != NULL && r->at == r->end;
}

static bool read_goodbye(struct edge *e, struct bytes body, struct goodbye *out)
{
    struct reader r = reader_of(body);
    arena_reset(&e->arena);
    out->hello = next_frame(e, &r, PB__TAB_FRAME__OP_HELLO);
    if (out->hello == NULL) {
        return false;
    }
    out->leave = next_frame(e, &r, PB__TAB_FRAME__OP_LEAVE);
    if (out->leave == NULL || !read_proof(e, &r, &out->proof)) {
        return false;
    }
    const Pb__TabHello *hello = out->hello->hello;
    /* The hello may only name the leaving tab and its existing session. */
    return hello->n_tabs == 1 && hello->n_sends == 0 && hello->n_resigns == 0 &&
           hello->tabs[0]->session != 0 &&
           hello->tabs[0]->tab == out->leave->leave->tab;
}

/* Passes the goodbye to the hub over a temporary connection. */
static struct edge_verdict pass_to_hub(struct edge *e, const struct goodbye *g,
                                       const struct token_grant *grant)
{
    const uint64_t now_ms = client_now_ms();
    struct hub *h =
        e->o.uplinks->all[uplinks_find(e->o.uplinks, grant->namespace_name)]
            .hub;
    const hub_conn c = hub_connect(h, now_ms);
    if (c == 0) {
        e->counts.refused_busy++;
        return (struct edge_verdict){503, BATON_BUSY, EDGE_FULL_TEXT};
    }
    /* This connection must not replace the device's real one. */
    hub_only_leaves(h, c);
    hub_frame(h, c, g->hello, grant, now_ms);
    hub_frame(h, c, g->leave, NULL, now_ms);
    const char *why = NULL;
    const bool taken = hub_closing(h, c, &why) == PB__CLOSE_CODE__CLOSE_NONE;
    hub_disconnect(h, c, now_ms);
    return taken ? (struct edge_verdict){200, BATON_OK, ""}
                 : (struct edge_verdict){403, BATON_NOT_ALLOWED,
                                         "the relay would refuse a connection "
                                         "with this hello"};
}

/* Checks the hello's token, its proof and the revocations. Returns true with
 * *out, or false with *why. */
static bool check_token(struct edge *e, const struct goodbye *g,
                        const char *origin, struct token_grant *out,
                        struct token_refusal *why)
{
    const Pb__TabHello *hello = g->hello->hello;
    struct token_question question = {.keys = e->keys,
                                      .rules = &e->o.rules,
                                      .now_s = (int64_t)time(NULL),
                                      .origin = origin};
    token_proof_unwrap(hello->token, &question);
    const struct token_goodbye said = {question.token, hello->tabs[0]->session,
                                       hello->device};
    return token_verify(&question, out, why) == TOKEN_OK &&
           (!question.proves ||
            token_proof_covers(&said, out, g->proof, why)) &&
           edge_revoke_admits(e, out, hello->device, why);
}

struct edge_verdict edge_goodbye(struct edge *e, const char *origin,
                                 struct bytes body,
                                 struct access_client *access)
{
    struct goodbye g;
    if (!read_goodbye(e, body, &g)) {
        e->counts.malformed++;
        return (struct edge_verdict){400, BATON_INVALID,
                                     "expected a hello with one tab and its "
                                     "session, then that tab's leave"};
    }
    struct token_grant grant;
    struct token_refusal why;
    if (!check_token(e, &g, origin, &grant, &why)) {
        edge_note_refused_token(e, access, &why);
        return (struct edge_verdict){403, BATON_NOT_ALLOWED,
                                     why.verdict == TOKEN_REVOKED ||
                                             why.verdict == TOKEN_UNPROVEN ||
                                             why.verdict == TOKEN_TOO_LONG
                                         ? token_verdict_text(why.verdict)
                                         : "the hello's token is refused: "
                                           "baton-token check says why"};
    }
    access_log_identify(access, &grant, g.hello->hello->device);
    if (!edge_admit_user(e, &grant)) {
        e->counts.refused_rate++;
        return (struct edge_verdict){429, BATON_BUSY,
                                     "this user connects too often"};
    }
    return pass_to_hub(e, &g, &grant);
}
