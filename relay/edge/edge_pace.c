/* edge_pace.c - sends a client only as much as its network carries. The rest
 * waits in the hub, where urgent frames can overtake it. edge.h tells the
 * story.
 *
 * The relay puts marks between its frames: small frames that the client answers
 * as soon as it reads them. window.h turns the answers into a window: a limit
 * for the bytes in flight. Most connections get so little output that they need
 * neither a window nor marks. */
#include <stdlib.h>

#include "client/system.h"
#include "proto/codec.h"
#include "relay/edge/edge_inner.h"
#include "relay/edge/window.h"
#include "util/text/json.h"

/* A connection gets a window once it is sent this many bytes between two
 * echoes, which are the client's answers to pings. */
#define UNPACED_BYTES_MAX 4096

bool edge_pace_takes(struct edge *e, struct socket *s,
                     const Pb__TabFrame *frame)
{
    if (frame->op_case == PB__TAB_FRAME__OP_HELLO) {
        s->marks = (frame->hello->features & PB__FEATURE__FEATURE_MARKS) != 0;
    } else if (frame->op_case == PB__TAB_FRAME__OP_ECHO) {
        s->unmarked = 0;
        if (s->window != NULL && window_is_idle(s->window, client_now_ms())) {
            free(s->window);
            s->window = NULL;
        }
    }
    if (frame->op_case != PB__TAB_FRAME__OP_MARK) {
        return false;
    }
    if (s->window != NULL && window_answered(s->window, client_now_ms())) {
        /* The window may now have space for frames that wait in the hub. */
        hub_wake(edge_hub(e, s), s->conn);
    } else {
        hub_close_connection(edge_hub(e, s), s->conn,
                             PB__CLOSE_CODE__CLOSE_PROTOCOL,
                             "a mark that the relay didn't send");
    }
    return true;
}

static uint32_t waiting_bytes(const struct edge *e, const struct socket *s)
{
    return hub_waiting_bytes(edge_hub(e, s), s->conn);
}

/* Sends a mark, which also says how many bytes wait in the hub. The mark has
 * its own buffer, because the caller may still hold a frame of the hub. */
static void send_mark(const struct edge *e, const struct socket *s)
{
    char out[64];
    Pb__Mark mark = PB__MARK__INIT;
    mark.waiting_bytes = waiting_bytes(e, s);
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.body_case = PB__RELAY_FRAME__BODY_MARK;
    frame.mark = &mark;
    const size_t n =
        s->json ? json_write(&frame.base, JSON_SKIP_DEFAULTS, out, sizeof out)
                : codec_encode(&frame.base, (uint8_t *)out, sizeof out);
    ASSERT(n > 0);
    edge_socket_send(s, (struct bytes){(const uint8_t *)out, n});
    window_mark(s->window, client_now_ms());
    s->window->reported_waiting = mark.waiting_bytes;
}

bool edge_pace_admits(struct edge *e, struct socket *s)
{
    const struct send_window *w = s->window;
    if (w == NULL) {
        return true;
    }
    /* If the last mark reported waiting bytes, another one reports when none
     * are left. */
    if (window_wants_mark(w) ||
        (w->reported_waiting > 0 && window_can_mark(w) &&
         waiting_bytes(e, s) == 0)) {
        send_mark(e, s);
    }
    /* Despite a full window, hub_hold_back() returns true if the next frame is
     * urgent, or if the hub has no more space. */
    return !window_is_full(w) || hub_hold_back(edge_hub(e, s), s->conn);
}

void edge_pace_send(struct edge *e, struct socket *s, struct bytes message)
{
    if (s->marks && s->window == NULL) {
        if (s->unmarked + message.n < UNPACED_BYTES_MAX) {
            s->unmarked = (uint16_t)(s->unmarked + message.n);
        } else {
            s->window = calloc(1, sizeof *s->window);
            ASSERT(s->window != NULL);
        }
    }
    if (s->window != NULL) {
        const uint64_t now_ms = client_now_ms();
        if (window_is_idle(s->window, now_ms)) {
            window_begin(s->window, now_ms);
            send_mark(e, s);
        }
        window_sent(s->window, message.n);
    }
    edge_socket_send(s, message);
}
