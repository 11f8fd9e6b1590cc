/* edge_link_call.c - reads and checks the requests of HTTP links, and passes
 * their frames to the link's socket. edge_link.h explains the links.
 *
 *   POST PATH?link=ANY&step=open
 *   POST PATH?link=ANY&step=STEP.ID.FROM      body: the secret, then records
 *
 * STEP is one of step_names. ID and the secret come from the answer to `open`.
 * FROM is the first byte that a read wants, or the number of a write's first
 * frame. A record is a frame with its length in front.
 *
 * The relay ignores `link`, by which load balancers keep a link at one relay.
 * Each request is a POST without custom headers, so no cache answers it, and
 * browsers send no CORS preflight. */
#include <openssl/crypto.h>
#include <stdlib.h>
#include <string.h>

#include "proto/codec.h"
#include "relay/common/origin.h"
#include "relay/edge/edge_link.h"
#include "util/text/digits.h"

/* The limits of one write. */
#define BODY_BYTES_MAX (128u << 10)
#define FRAMES_MAX     256

static const char *const step_names[LINK_STEPS] = {
    [LINK_OPEN] = "open",   [LINK_READ] = "read",   [LINK_POLL] = "poll",
    [LINK_WRITE] = "write", [LINK_CLOSE] = "close",
};

static void refuse(struct link_call *call, uint32_t status, const char *text)
{
    edge_link_answer(call, status, codec_text(text));
}

/* --- the head ------------------------------------------------------------- */

/* Returns the query's last `step`, since the app's own query comes first. */
static struct bytes step_of(const char *target)
{
    const char *query = strchr(target, '?');
    struct bytes found = {0};
    for (struct bytes rest = codec_text(query == NULL ? "" : query + 1);
         rest.n > 0;) {
        struct bytes item = http_take_item(&rest, '&');
        if (http_is_word(http_take_item(&item, '='), "step")) {
            found = item;
        }
    }
    return found;
}

bool edge_is_link_request(const struct http_request *r)
{
    return strcmp(r->method, "POST") == 0 && step_of(r->target).n > 0;
}

/* Parses "open" or STEP.ID.FROM into a new call. Returns false if the text is
 * malformed. */
static bool read_step(struct bytes text, struct link_call *out)
{
    const struct bytes name = http_take_item(&text, '.');
    uint8_t id[LINK_ID_DIGITS / 2];
    while (out->step < LINK_STEPS &&
           !http_is_word(name, step_names[out->step])) {
        out->step++;
    }
    if (out->step == LINK_OPEN) {
        return text.n == 0;
    }
    const struct bytes digits = http_take_item(&text, '.');
    if (out->step == LINK_STEPS || digits.n != LINK_ID_DIGITS ||
        !hex_read(id, digits.data, sizeof id)) {
        return false;
    }
    for (size_t i = 0; i < sizeof id; i++) {
        out->id = out->id << 8 | id[i];
    }
    return decimal_read_bytes(text, INT64_MAX, &out->from);
}

static struct link_call *make_call(const struct http_event *incoming)
{
    const char *origin = incoming->request->headers[HEADER_ORIGIN];
    origin = strlen(origin) < ORIGIN_BYTES ? origin : "null";
    struct link_call *call = calloc(1, sizeof *call + strlen(origin) + 1);
    ASSERT(call != NULL);
    call->kind = EDGE_LINK_CALL;
    call->conn = incoming->conn;
    memcpy(call->origin, origin, strlen(origin) + 1);
    return call;
}

/* Returns the call's link. If there is none, refuses and frees the call. */
static struct http_link *find(struct edge *e, struct link_call *call)
{
    struct http_link *l = map_get(&e->links.all, call->id);
    if (l == NULL && edge_link_is_ours(e, call->id)) {
        refuse(call, 410, "the link has ended: open another one\n");
    } else if (l == NULL) {
        e->counts.links_elsewhere++;
        refuse(call, 409, "the link is another relay's: nothing was done\n");
    }
    return l;
}

void edge_link_request(struct edge *e, const struct http_event *incoming)
{
    struct link_call *call = make_call(incoming);
    if (!read_step(step_of(incoming->request->target), call)) {
        e->counts.malformed++;
        refuse(call, 400, "expected step=open, or step=STEP.ID.FROM\n");
    } else if (call->step == LINK_OPEN && e->draining) {
        /* After 503, a balancer would try another relay with the same `link`,
         * and pass the link's later requests to this one. */
        refuse(call, 409, "this relay is stopping: try another link\n");
    } else if (call->step == LINK_OPEN) {
        edge_link_open(e, incoming, call);
    } else {
        const struct http_link *l = find(e, call);
        if (l == NULL) {
            return;
        }
        /* If the link's client has shown a valid token, the server must not
         * evict this request to free memory for clients without one. The secret
         * is in the body that needs this protection, so the link's random id
         * must do here. Trust lasts for one request, and gives no access to the
         * link. */
        if (l->trusted) {
            http_trust(call->conn);
        }
        http_set_user(call->conn, call);
        http_read_body(call->conn, BODY_BYTES_MAX);
    }
}

/* --- the body ------------------------------------------------------------- */

/* False: `rest` doesn't begin with a whole record. */
static bool take_record(struct bytes *rest, struct bytes *out)
{
    size_t n = 0;
    if (rest->n < LINK_HEAD_BYTES) {
        return false;
    }
    for (size_t i = 0; i < LINK_HEAD_BYTES; i++) {
        n = n << 8 | rest->data[i];
    }
    if (n > rest->n - LINK_HEAD_BYTES) {
        return false;
    }
    *out = (struct bytes){rest->data + LINK_HEAD_BYTES, n};
    *rest = (struct bytes){out->data + n, rest->n - LINK_HEAD_BYTES - n};
    return true;
}

static bool are_records(struct bytes rest)
{
    struct bytes frame;
    for (size_t n = 0; n < FRAMES_MAX && take_record(&rest, &frame);) {
        n++;
    }
    return rest.n == 0;
}

/* Passes a write's frames, numbered from `from`, to the socket. The write may
 * be a retry, so frames that have already arrived are skipped. */
static void take_frames(struct edge *e, struct http_link *l, uint64_t from,
                        struct bytes rest)
{
    /* The socket gets each frame as if a WebSocket had delivered it. `user` is
     * the object attached to a connection, not a person. */
    struct http_event event = {.user = l->socket};
    for (uint64_t number = from; take_record(&rest, &event.data); number++) {
        if (number == l->received) {
            l->received++;
            event.type =
                event.data.n > EDGE_FRAME_MAX ? HTTP_TOO_LONG : HTTP_MESSAGE;
            edge_socket_event(e, &event);
        }
    }
}

static void take_write(struct edge *e, struct http_link *l,
                       struct link_call *call, struct bytes records)
{
    static_assert(FRAMES_MAX == 256, "as in the sentence");
    const bool open = l->socket != NULL;
    if (!are_records(records) || (open && call->from > l->received)) {
        e->counts.malformed++;
        refuse(call, 400,
               "expected at most 256 whole records, without a gap\n");
        return;
    }
    /* A link is paused while its input queues up, and then delays its answer to
     * a write. A correct client waits for that answer, except to close. So more
     * than one write's frames since the pause mean that it doesn't wait. */
    if (l->paused && l->received > l->received_at_pause + FRAMES_MAX) {
        refuse(call, 429, "wait for the answer to the previous write\n");
        return;
    }
    if (open) {
        take_frames(e, l, call->from, records);
    }
    if (call->step == LINK_CLOSE) {
        edge_link_end(e, l);
    } else if (l->paused && l->writer == NULL) {
        l->writer = call;
        call->link = l;
        return;
    }
    edge_link_answer(call, 200, (struct bytes){0});
}

static bool is_owner(const struct http_link *l, const struct link_call *call,
                     struct bytes body)
{
    const struct socket *s = l->socket;
    return body.n >= LINK_SECRET_DIGITS &&
           CRYPTO_memcmp(body.data, l->secret, LINK_SECRET_DIGITS) == 0 &&
           (s == NULL ||
            strcmp(call->origin, s->origin == NULL ? "" : s->origin) == 0);
}

static void take_body(struct edge *e, struct link_call *call, struct bytes body)
{
    struct http_link *l = find(e, call); /* it may have ended meanwhile */
    if (l == NULL) {
        return;
    }
    if (!is_owner(l, call, body)) {
        refuse(call, 403, "expected the link's secret, and its Origin\n");
    } else if (call->step == LINK_READ || call->step == LINK_POLL) {
        edge_link_read(e, l, call);
    } else {
        take_write(e, l, call,
                   (struct bytes){body.data + LINK_SECRET_DIGITS,
                                  body.n - LINK_SECRET_DIGITS});
    }
}

void edge_link_event(struct edge *e, const struct http_event *event)
{
    static_assert(BODY_BYTES_MAX == 131072, "as in the sentence");
    struct link_call *call = event->user;
    struct http_link *l = call->link;
    if (event->type == HTTP_BODY) {
        take_body(e, call, event->data);
    } else if (event->type == HTTP_TOO_LONG) {
        refuse(call, 413, "a link's request has at most 131072 bytes\n");
    } else if (event->type == HTTP_ROOM) {
        /* The read's answer can take more output. */
        if (l->socket != NULL) {
            edge_socket_flush(e, l->socket);
        }
    } else {
        ASSERT(event->type == HTTP_GONE);
        if (l != NULL) {
            *(l->reader == call ? &l->reader : &l->writer) = NULL;
        }
        free(call);
    }
}
