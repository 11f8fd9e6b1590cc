#include "transport/http/websocket.h"

#include <stdlib.h>
#include <string.h>
#include <unistr.h>
#include <wslay/wslay.h>

#include "proto/codec.h"
#include "transport/http/deflate.h"
#include "transport/http/httpd_inner.h"
#include "util/text/utf8.h"

#define CONTROL_BYTES_MAX 125
#define HEAD_BYTES_MAX    10
#define MASK_BYTES        4
/* In a frame's first byte. */
#define FINAL_BIT  0x80
#define PACKED_BIT 0x40
/* A client that pings without reading gets no more pongs behind this much. */
#define UNREAD_BYTES_MAX (1u << 20)
/* The owner limits messages, and never sees frames that add nothing to one:
 * pings, pongs and empty fragments. A client that exceeds this rate is
 * disconnected. Bursts of up to 1,000 such frames pass (RATE_BURST_MS). */
#define DATALESS_PER_SECOND 100

/* The reader of frames. wslay's has 4 KiB, so a connection has one only until
 * its message is complete, and then leaves it to the next. */
struct websocket_frames {
    wslay_frame_context_ptr wslay;
    struct httpd *d;
    uint64_t taken_n; /* bytes in wslay that belong to no complete frame */
    uint64_t frame_n; /* of the frame's payload so far */
    uint8_t opcode;   /* of the incomplete message; 0: none */
    bool packed;
    uint8_t control[CONTROL_BYTES_MAX];
};

/* --- output --------------------------------------------------------------- */

/* Returns the size of an unmasked frame's head (RFC 6455, 5.2). */
static size_t head_bytes(uint64_t n)
{
    return n < 126 ? 2 : n < 65536 ? 4 : HEAD_BYTES_MAX;
}

static void put_frame(struct http_conn *c, uint8_t first, struct bytes payload)
{
    const size_t n = head_bytes(payload.n);
    uint8_t head[HEAD_BYTES_MAX] = {FINAL_BIT | first, n == 2
                                                           ? (uint8_t)payload.n
                                                       : n == 4 ? 126
                                                                : 127};
    for (size_t i = 2; i < n; i++) {
        head[i] = (uint8_t)((uint64_t)payload.n >> 8 * (n - 1 - i));
    }
    http_put(c, (struct bytes){head, n});
    http_put(c, payload);
}

void websocket_send(struct http_conn *c, struct bytes message)
{
    struct httpd *d = c->d;
    if (c->lost) {
        return;
    }
    ASSERT(c->phase == PHASE_SOCKET);
    const struct bytes sent = c->deflates && message.n >= d->o.deflate_bytes
                                  ? deflater_pack(d->deflater, message)
                                  : message;
    const bool packed = sent.n < message.n;
    d->counts.deflated += packed;
    d->counts.deflate_saved_bytes += message.n - sent.n;
    d->counts.bytes_out += head_bytes(sent.n) + sent.n;
    put_frame(c,
              (c->text ? WSLAY_TEXT_FRAME : WSLAY_BINARY_FRAME) |
                  (packed ? PACKED_BIT : 0),
              sent);
}

/* The code 0 stands for none. */
void websocket_close(struct http_conn *c, uint16_t code, const char *reason)
{
    uint8_t payload[2 + WEBSOCKET_REASON_BYTES] = {(uint8_t)(code >> 8),
                                                   (uint8_t)code};
    if (c->lost) {
        return;
    }
    char *text = (char *)payload + 2;
    utf8_show(codec_text(reason), text, WEBSOCKET_REASON_BYTES);
    put_frame(c, WSLAY_CONNECTION_CLOSE,
              (struct bytes){payload, code == 0 ? 0 : 2 + strlen(text)});
    http_flush(c);
    c->skips = true;
    http_conn_lose(c);
    http_conn_enter(c, PHASE_CLOSING);
}

enum websocket_ending websocket_ending(const struct http_conn *c)
{
    return c->peer_closed ? WEBSOCKET_CLOSED
           : c->skips     ? WEBSOCKET_REFUSED
                          : WEBSOCKET_BROKEN;
}

/* Closes without waiting for further frames. Returns false. */
static bool end(struct http_conn *c, uint16_t code, const char *reason)
{
    websocket_close(c, code, reason);
    http_conn_go_on(c);
    return false;
}

/* --- the reader ----------------------------------------------------------- */

static ssize_t give_input(uint8_t *out, size_t space, int flags, void *user)
{
    struct websocket_frames *f = user;
    struct bytes *in = &f->d->input;
    const size_t n = min_u64(space, in->n);
    (void)flags;
    memcpy(out, in->data, n);
    *in = (struct bytes){in->data + n, in->n - n};
    f->taken_n += n;
    return (ssize_t)n;
}

/* NULL: no memory. */
static struct websocket_frames *take_reader(struct httpd *d)
{
    static const struct wslay_frame_callbacks callbacks = {.recv_callback =
                                                               give_input};
    struct websocket_frames *f = d->spare_frames;
    if (f != NULL) {
        d->spare_frames = NULL;
        return f;
    }
    f = calloc(1, sizeof *f);
    if (f == NULL || wslay_frame_context_init(&f->wslay, &callbacks, f) != 0) {
        free(f);
        return NULL;
    }
    f->d = d;
    return f;
}

void websocket_frames_free(struct websocket_frames *f)
{
    if (f != NULL) {
        wslay_frame_context_free(f->wslay);
        free(f);
    }
}

static void leave_reader(struct http_conn *c)
{
    if (c->frames->taken_n == 0 && c->frames->opcode == 0) {
        websocket_frames_free(c->d->spare_frames);
        c->d->spare_frames = c->frames;
        c->frames = NULL;
    }
}

/* --- frames --------------------------------------------------------------- */

static bool is_utf8(struct bytes text)
{
    return u8_check(text.data, text.n) == NULL;
}

/* Returns what is wrong with a frame that begins, or NULL. */
static const char *frame_fault(const struct http_conn *c,
                               const struct wslay_frame_iocb *frame)
{
    const uint8_t opcode = frame->opcode;
    const bool begins =
        opcode == WSLAY_TEXT_FRAME || opcode == WSLAY_BINARY_FRAME;
    if (frame->mask == 0) {
        return "a client's frames must be masked";
    }
    if (frame->rsv != 0 &&
        (frame->rsv != WSLAY_RSV1_BIT || !begins || !c->deflates)) {
        return "a reserved bit is set";
    }
    if (begins || opcode == WSLAY_CONTINUATION_FRAME) {
        return begins == (c->frames->opcode == 0)
                   ? NULL
                   : "the fragments of a message are out of order";
    }
    if (opcode < WSLAY_CONNECTION_CLOSE || opcode > WSLAY_PONG) {
        return "the opcode is unknown";
    }
    return frame->fin != 0 && frame->payload_length <= CONTROL_BYTES_MAX
               ? NULL
               : "a control frame is fragmented or has more than 125 bytes";
}

static bool is_dataless(const struct wslay_frame_iocb *frame)
{
    return frame->opcode == WSLAY_PING || frame->opcode == WSLAY_PONG ||
           (frame->opcode == WSLAY_CONTINUATION_FRAME && frame->fin == 0 &&
            frame->payload_length == 0);
}

static void take_close(struct http_conn *c, struct bytes payload)
{
    const uint16_t code =
        (uint16_t)(payload.n < 2 ? 0 : payload.data[0] << 8 | payload.data[1]);
    /* RFC 6455, 7.4, and the codes that were registered later */
    const bool allowed = (code >= 1000 && code <= 1003) ||
                         (code >= 1007 && code <= 1014) ||
                         (code >= 3000 && code <= 4999);
    if (payload.n > 0 && !allowed) {
        (void)end(c, WSLAY_CODE_PROTOCOL_ERROR, "the close code is reserved");
    } else if (payload.n > 2 &&
               !is_utf8((struct bytes){payload.data + 2, payload.n - 2})) {
        (void)end(c, WSLAY_CODE_INVALID_FRAME_PAYLOAD_DATA,
                  "the reason isn't UTF-8");
    } else {
        c->peer_closed = !c->lost;
        c->d->counts.closed_by_peer += c->peer_closed;
        (void)end(c, code, "");
    }
}

static void take_control(struct http_conn *c, uint8_t opcode,
                         struct bytes payload)
{
    if (opcode == WSLAY_CONNECTION_CLOSE) {
        take_close(c, payload);
    } else if (opcode == WSLAY_PING && !c->lost &&
               http_held(c, HELD_OUT).n < UNREAD_BYTES_MAX) {
        put_frame(c, WSLAY_PONG, payload);
    }
}

/* --- messages ------------------------------------------------------------- */

/* Drops this message and all later ones. Returns true. */
static bool give_up(struct http_conn *c, enum http_event_type why,
                    struct http_event *out)
{
    c->skips = true;
    http_drop(c, HELD_PART);
    out->type = why;
    return true;
}

static bool give_message(struct http_conn *c, struct bytes message,
                         struct http_event *out)
{
    const bool packed = c->frames->packed;
    c->d->counts.inflated += packed;
    switch (packed ? deflater_unpack(c->d->deflater, message, c->bytes_max,
                                     &message)
                   : INFLATED) {
    case INFLATED_TOO_LONG:
        return give_up(c, HTTP_TOO_LONG, out);
    case INFLATED_MALFORMED:
        return give_up(c, HTTP_NOT_INFLATED, out);
    case INFLATED:
        break;
    }
    c->d->inflated_n += packed ? message.n : 0;
    out->type = HTTP_MESSAGE;
    out->data = message;
    return !out->text || is_utf8(message) || give_up(c, HTTP_NOT_UTF8, out);
}

/* `rest_n`: the bytes of its frame that are still to come. */
static bool take_data(struct http_conn *c, const struct wslay_frame_iocb *frame,
                      uint64_t rest_n, struct http_event *out)
{
    struct websocket_frames *f = c->frames;
    const struct bytes piece = {frame->data, frame->data_length};
    const bool complete = rest_n == 0 && frame->fin != 0;
    if (frame->opcode != WSLAY_CONTINUATION_FRAME) {
        f->opcode = frame->opcode;
        f->packed = frame->rsv != 0;
    }
    out->text = f->opcode == WSLAY_TEXT_FRAME;
    f->opcode = complete ? 0 : f->opcode;
    c->d->counts.bytes_in += piece.n;
    if (c->skips) {
        return false;
    }
    /* Compression can turn a byte into nine bits. */
    const size_t most = c->bytes_max + (f->packed ? c->bytes_max / 8 : 0);
    const size_t held_n = http_held(c, HELD_PART).n;
    if (rest_n > most || held_n + piece.n + rest_n > most) {
        return give_up(c, HTTP_TOO_LONG, out);
    }
    if (complete && held_n == 0) {
        return give_message(c, piece, out);
    }
    if (!http_hold(c, HELD_PART, piece)) {
        return give_up(c, HTTP_NO_MEMORY, out);
    }
    return complete && give_message(c, http_give_part(c), out);
}

/* wslay returns a long frame in pieces. */
static bool take_piece(struct http_conn *c,
                       const struct wslay_frame_iocb *frame,
                       struct http_event *out)
{
    struct websocket_frames *f = c->frames;
    const char *fault = f->frame_n == 0 ? frame_fault(c, frame) : NULL;
    if (fault != NULL) {
        return end(c, WSLAY_CODE_PROTOCOL_ERROR, fault);
    }
    const uint64_t before_n = f->frame_n;
    const uint64_t length = frame->payload_length;
    const uint64_t rest_n = length - before_n - frame->data_length;
    f->frame_n = rest_n == 0 ? 0 : length - rest_n;
    /* wslay accepts only the shortest form of a length. */
    f->taken_n -= rest_n == 0 ? head_bytes(length) + MASK_BYTES + length : 0;
    if (rest_n == 0 && is_dataless(frame) &&
        !rate_pay(&c->dataless, c->d->now_ms, DATALESS_PER_SECOND)) {
        return end(c, WSLAY_CODE_POLICY_VIOLATION,
                   "too many pings, pongs or empty fragments");
    }
    if (!wslay_is_ctrl_frame(frame->opcode)) {
        return take_data(c, frame, rest_n, out);
    }
    memcpy(f->control + before_n, frame->data, frame->data_length);
    if (rest_n == 0) {
        take_control(c, frame->opcode, (struct bytes){f->control, length});
    }
    return false;
}

bool websocket_next(struct http_conn *c, struct http_event *out)
{
    if (c->evicted && !c->skips) {
        return give_up(c, HTTP_NO_MEMORY, out);
    }
    if (c->frames == NULL && c->d->input.n > 0) {
        c->frames = take_reader(c->d);
        if (c->frames == NULL) {
            return end(c, WSLAY_CODE_INTERNAL_SERVER_ERROR, "out of memory");
        }
    }
    while (c->frames != NULL && (c->lost || !http_conn_has_had_enough(c)) &&
           (c->phase == PHASE_SOCKET || c->phase == PHASE_CLOSING)) {
        struct wslay_frame_iocb frame;
        const ssize_t n = wslay_frame_recv(c->frames->wslay, &frame);
        if (n == WSLAY_ERR_WANT_READ && c->d->input.n == 0) {
            leave_reader(c);
            return false;
        }
        if (n < 0 && n != WSLAY_ERR_WANT_READ) {
            return end(c, WSLAY_CODE_PROTOCOL_ERROR, "a frame is malformed");
        }
        if (n >= 0 && take_piece(c, &frame, out)) {
            return true;
        }
    }
    return false;
}
