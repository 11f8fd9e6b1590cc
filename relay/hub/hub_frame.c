/* Routes each frame of a browser to the feature that handles it: hub_op() has a
 * case for each operation of TabFrame (relay.proto). TabUpdate and TabLeave
 * concern both a session and presence, so their handlers are here.
 *
 * hub_conn.c has already checked the rate limits, and has taken hellos and
 * tokens. A handler checks the client's permissions itself, and answers with
 * hub_answer() or hub_send(). */
#include <stdlib.h>
#include <string.h>

#include "relay/hub/hub_inner.h"
#include "util/text/utf8.h"

/* An *activity* is the app's text about what a device does. relay.proto
 * promises this limit. Every client of the group gets the text. */
#define ACTIVITY_BYTES_MAX 1024

static Pb__EndReason reason_of(const Pb__TabLeave *leave)
{
    if (leave->crashed) {
        return END_REASON(CRASHED);
    }
    return leave->frozen ? END_REASON(FROZEN) : END_REASON(CLOSED);
}

static void handle_leave(struct hub *h, struct browser_conn *c,
                         const Pb__TabFrame *frame)
{
    const Pb__TabLeave *leave = frame->leave;
    struct tab *t = hub_tab_of(c, leave->tab);
    if (t == NULL) {
        hub_answer(h, c, frame->id, BATON_NOT_FOUND, hub_no_tab);
        return;
    }
    struct hub_device *d = c->device;
    /* Browsers limit what a closing page may send, so a goodbye by HTTP may
     * lack the state for the successor. The tab's last will, a state that it
     * has left here in advance, then serves as that state. */
    hub_tab_goodbye(h, t, reason_of(leave),
                    c->only_leaves && leave->state.len == 0
                        ? hub_tab_last_will(t, h->now_ms)
                        : codec_bytes(leave->state));
    if (leave->frozen && !c->group->is_room && !hub_device_has_tab_here(d)) {
        /* The last tab that was awake froze, so clients keep seeing the device,
         * as frozen. A room shows no frozen devices, because no relay would
         * notice if their users were removed from the room. */
        d->frozen = true;
        hub_presence_publish(h, d);
    }
    hub_answer(h, c, frame->id, BATON_OK, "");
    hub_conn_schedule(h, c);
}

/* False: the activity is too long, or isn't valid text. */
static bool set_activity(struct hub *h, struct browser_conn *c,
                         const Pb__TabFrame *frame)
{
    const Pb__TabUpdate *update = frame->update;
    if (!utf8_is_text(codec_text(update->activity), ACTIVITY_BYTES_MAX)) {
        return false;
    }
    /* With activity_seen, the client only repeats a text that a relay has shown
     * it. Any other activity wins against that text. */
    if (update->activity_seen) {
        hub_activity_seen(h, c->device, update->activity);
    } else {
        hub_activity_set(h, c, update->activity, frame->id);
    }
    return true;
}

static void handle_update(struct hub *h, struct browser_conn *c,
                          const Pb__TabFrame *frame)
{
    struct tab *t = hub_tab_of(c, frame->update->tab);
    if (t == NULL) {
        hub_answer(h, c, frame->id, BATON_NOT_FOUND, hub_no_tab);
        return;
    }
    /* Each part is applied on its own. Clients send a change only once, so a
     * too long activity must not keep a tab from leading. */
    const char *error = hub_tab_update(h, t, frame->update);
    if (frame->update->set_activity && !set_activity(h, c, frame)) {
        error = "an activity has at most 1,024 bytes of text";
        if (strlen(frame->update->activity) > ACTIVITY_BYTES_MAX) {
            hub_answer_too_long(h, c, frame->id, BATON_INVALID, error);
            return;
        }
    }
    hub_answer(h, c, frame->id, error == NULL ? BATON_OK : BATON_INVALID,
               error == NULL ? "" : error);
}

void hub_op(struct hub *h, struct browser_conn *c, const Pb__TabFrame *frame)
{
    switch (frame->op_case) {
    case PB__TAB_FRAME__OP_ECHO:
        hub_echo(h, c, frame->echo);
        return;
    case PB__TAB_FRAME__OP_OPEN:
        if (hub_tab_open(h, c, frame->open, frame->id)) {
            /* The tab may have lost grants and offers with its last
             * connection. */
            hub_lead_resend(h, c, frame->open->tab);
        }
        if (c->kept.client_has_cursor) {
            /* Early copies are kept messages that are sent before the cluster
             * has stored them. The new tab has missed those so far. */
            hub_copies_restart(c);
        }
        /* Kept messages may wait in the cluster for the new tab. */
        hub_catchup_wake(h, c);
        hub_conn_schedule(h, c);
        return;
    case PB__TAB_FRAME__OP_UPDATE:
        handle_update(h, c, frame);
        return;
    case PB__TAB_FRAME__OP_LEAVE:
        handle_leave(h, c, frame);
        return;
    case PB__TAB_FRAME__OP_READY:
        hub_ready(h, c, frame);
        return;
    case PB__TAB_FRAME__OP_YIELDED:
        hub_yielded(h, c, frame);
        return;
    case PB__TAB_FRAME__OP_RESIGN:
        hub_resign(h, c, frame);
        return;
    case PB__TAB_FRAME__OP_SEND:
        /* A message is deferred if it can't be routed yet, for example before
         * the relay has loaded the group's state. */
        if (!hub_deferred_add(h, c, frame->send, frame->id)) {
            hub_message_route(h, c, frame->send, frame->id);
        }
        return;
    case PB__TAB_FRAME__OP_CLAIM:
        hub_reserve(h, c, frame);
        return;
    case PB__TAB_FRAME__OP_SUBSCRIBE:
    case PB__TAB_FRAME__OP_PUT:
    case PB__TAB_FRAME__OP_HISTORY:
        hub_map_request(h, c, frame);
        return;
    case PB__TAB_FRAME__OP_HELLO:
    case PB__TAB_FRAME__OP_TOKEN:
    case PB__TAB_FRAME__OP_PROOF:
    case PB__TAB_FRAME__OP__NOT_SET:
    default:
        break;
    }
    hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_PROTOCOL,
                   "the frame has no operation that this relay knows");
}

/* --- frames that waited --------------------------------------------------- */

/* Handles a frame that waited until the connection's sessions proved to be its
 * user's (sessions/hub_owner.h). Of a hello, only the messages have waited. */
static void handle_buffered(struct hub *h, struct browser_conn *c,
                            const struct buffered_frame *f)
{
    void *memory = NULL;
    const Pb__TabFrame *frame = hub_unpack_buffered(f->frame, &memory);
    const struct correlation before = h->correlation;
    h->correlation = f->correlation;
    if (frame == NULL) {
        hub_answer(h, c, f->re, BATON_LIMIT, "the frame has too many fields");
    } else if (frame->op_case == PB__TAB_FRAME__OP_HELLO) {
        hub_deferred_add_hello(c, frame->hello);
        hub_deferred_send(h, c);
    } else {
        hub_op(h, c, frame);
    }
    h->correlation = before;
    free(memory);
}

void hub_op_buffered(struct hub *h, struct browser_conn *c)
{
    while (hub_owner_can_release(c)) {
        handle_buffered(h, c, c->owner.buffered);
        hub_owner_drop_first(c);
    }
}
