/* Checks a client's requests about its group's map of shared state. TabPut and
 * TabHistory become jobs in the connection's queue (hub_writes.c), and
 * TabSubscribe starts catch-up reads (hub_catchup.c). hub_shared.h tells the
 * story.
 *
 * Each function named *_error returns NULL if its check passes. Otherwise it
 * returns the text for the client, with the code in *status. */
#include "relay/hub/hub_inner.h"
#include "relay/hub/messages/hub_upcall.h"
#include "util/text/utf8.h"

/* Starts or restarts the subscription at the client's cursor. A cursor of
 * another cluster is useless here, so that client gets the whole map. */
static void subscribe(struct hub *h, struct browser_conn *c,
                      const Pb__TabFrame *frame)
{
    const Pb__TabSubscribe *request = frame->subscribe;
    if (c->map == NULL) {
        c->map = hub_alloc(sizeof *c->map);
    }
    /* The answer would overtake the queued updates of an earlier subscription,
     * and the client would mistake them for the new subscription's. */
    hub_queue_drop_updates(c);
    /* A `stream` is a cluster's id. Once the cursor for kept messages has
     * started, it has this cluster's. Before that, hub_catchup_join() is still
     * to come, and makes this check. */
    const bool other_cluster =
        c->kept.started && request->stream != c->kept.at.stream;
    *c->map = (struct map_cursor){
        .at = {.stream = other_cluster ? c->kept.at.stream : request->stream,
               .revision = other_cluster ? 0 : request->revision,
               .behind = true}};
    hub_answer(h, c, frame->id, BATON_OK, "");
    hub_catchup_wake(h, c);
    /* Histories and backend calls may have waited for the space that the
     * dropped updates took. */
    hub_writes_wake(h, c->writes);
    hub_upcalls_wake(h, c);
}

static const char *key_error(const char *key, enum baton_status *status)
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

/* hub_map_request() recognizes this error by its address, and adds a code that
 * clients can test. */
static const char value_too_long[] =
    "a value has at most 65,536 bytes (value_bytes_max)";

static const char *put_error(struct hub *h, const struct browser_conn *c,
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
    *status = BATON_INVALID;
    const bool in_slot = put->term_slot[0] != '\0';
    if (in_slot && put->leader_only) {
        return "a role's or slot's term can't make a key the leader's";
    }
    const char *error = key_error(put->key, status);
    if (error != NULL || (put->epoch == 0 && !in_slot)) {
        return error;
    }
    /* A write with an epoch is valid only if the tab leads the group or the
     * slot under that epoch. */
    const struct leader_claim claim = {put->tab, PB__LEVEL__LEVEL_GROUP,
                                       put->epoch, put->term_slot};
    return hub_sender_error(h, c, &claim, status);
}

void hub_map_request(struct hub *h, struct browser_conn *c,
                     const Pb__TabFrame *frame)
{
    enum baton_status status = BATON_NOT_ALLOWED;
    const char *error = NULL;
    const ProtobufCMessage *job = NULL;
    if (frame->op_case == PB__TAB_FRAME__OP_PUT) {
        error = put_error(h, c, frame->put, &status);
        job = &frame->put->base;
    } else if ((c->scopes & (TOKEN_SCOPE_READ | TOKEN_SCOPE_SEND)) == 0) {
        error = "the token doesn't allow shared state: its scope lacks the "
                "words read and send";
    } else if (frame->op_case == PB__TAB_FRAME__OP_HISTORY) {
        error = key_error(frame->history->key, &status);
        job = &frame->history->base;
    }
    if (error == value_too_long) {
        hub_answer_too_long(h, c, frame->id, status, error);
    } else if (error != NULL) {
        hub_answer(h, c, frame->id, status, error);
    } else if (job != NULL) {
        hub_write(h, c, frame->id, job);
    } else {
        subscribe(h, c, frame);
    }
}
