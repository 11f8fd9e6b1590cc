/* Checks and starts a client's requests about the group's map. */
#include "proto/text/utf8.h"
#include "relay/hub/hub_inner.h"
#include "relay/hub/messages/hub_upcall.h"

static void subscribe(struct hub *h, struct browser_conn *c,
                      const Pb__TabFrame *frame)
{
    const Pb__TabSubscribe *s = frame->subscribe;
    if (c->map == NULL) {
        c->map = hub_alloc(sizeof *c->map);
    }
    /* The answer would overtake them. */
    hub_queue_drop_updates(c);
    const bool other = c->kept.started && s->stream != c->kept.at.stream;
    *c->map = (struct map_cursor){
        .at = {.stream = other ? c->kept.at.stream : s->stream,
               .revision = other ? 0 : s->revision,
               .behind = true}};
    hub_answer(h, c, frame->id, BATON_OK, "");
    hub_catchup_wake(h, c);
    hub_writer_wake(h, c->writer);
    hub_upcalls_wake(h, c);
}

static const char *key_fault(const char *key, enum baton_status *status)
{
    *status = BATON_INVALID;
    if (key[0] == '\0' || !utf8_is_text(codec_text(key), KEY_BYTES_MAX)) {
        return "a key has 1 to 255 bytes of text, without control characters";
    }
    *status = BATON_NOT_ALLOWED;
    return hub_key_is_own(key) ? "keys that begin with " HUB_OWN_KEYS
                                 " are the relays' own"
                               : NULL;
}

static const char value_too_long[] =
    "a value has at most 65,536 bytes (value_bytes_max)";

static const char *put_fault(struct hub *h, const struct browser_conn *c,
                             const Pb__TabPut *put, enum baton_status *status)
{
    *status = BATON_NOT_ALLOWED;
    if (c->is_member && (c->member->rights & ROOM_WRITE) == 0) {
        return "the user lacks the right write in this room";
    }
    if (!c->is_member && (c->scopes & TOKEN_SCOPE_SEND) == 0) {
        return "the token doesn't allow writes: its scope lacks the word send";
    }
    *status = BATON_LIMIT;
    if (put->value.len > HUB_DATA_BYTES_MAX) {
        return value_too_long;
    }
    const char *fault = key_fault(put->key, status);
    if (fault != NULL || put->epoch == 0) {
        return fault;
    }
    const struct leader_claim claim = {put->tab, PB__LEVEL__LEVEL_GROUP,
                                       put->epoch};
    return hub_sender_error(h, c, &claim, status);
}

void hub_map_request(struct hub *h, struct browser_conn *c,
                     const Pb__TabFrame *frame)
{
    enum baton_status status = BATON_NOT_ALLOWED;
    const char *fault = NULL;
    const ProtobufCMessage *job = NULL;
    if (frame->op_case == PB__TAB_FRAME__OP_PUT) {
        fault = put_fault(h, c, frame->put, &status);
        job = &frame->put->base;
    } else if ((c->scopes & (TOKEN_SCOPE_READ | TOKEN_SCOPE_SEND)) == 0) {
        fault = "the token doesn't allow shared state: its scope lacks the "
                "words read and send";
    } else if (frame->op_case == PB__TAB_FRAME__OP_HISTORY) {
        fault = key_fault(frame->history->key, &status);
        job = &frame->history->base;
    }
    if (fault == value_too_long) {
        hub_answer_too_long(h, c, frame->id, status, fault);
    } else if (fault != NULL) {
        hub_answer(h, c, frame->id, status, fault);
    } else if (job != NULL) {
        hub_write(h, c, frame->id, job);
    } else {
        subscribe(h, c, frame);
    }
}
