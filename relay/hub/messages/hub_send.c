/* Checks a tab's message, and chooses its way: to the backend (hub_upcall.c),
 * through the cluster, which keeps it (hub_writes.c), or directly to connected
 * tabs (hub_delivery.c). hub_messages.h tells the story.
 *
 * Each function named *_error returns NULL if its check passes, and otherwise
 * the text for the client.
 *
 * An *upcall* is a message for the backend. On all three ways, the relay adds
 * the sender in a Delivery. Pb__KeptMessage joins that Delivery with the
 * target, also for a direct message. */
#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "client/names/slot_names.h"
#include "domain/retry.h"
#include "relay/hub/hub_inner.h"
#include "relay/hub/messages/hub_subscription.h"
#include "relay/hub/messages/hub_upcall.h"
#include "util/text/utf8.h"

/* The protocol's limit on TabSend.had, the tabs that got the message inside the
 * browser. The list is searched for each receiving tab of that device. */
#define HAD_MAX 64

/* --- checks --------------------------------------------------------------- */

/* True if the tab leads under the claimed epoch. A false claim is reported to
 * the cluster, whose log records it together with the actual holder. */
static bool verify_claim(struct hub *h, const struct tab *t,
                         const struct leader_claim *claim)
{
    const bool group =
        !tab_is_contender(t) && claim->level == PB__LEVEL__LEVEL_GROUP;
    if (hub_leads_under(t, group ? HUB_GROUP : HUB_DEVICE, claim->epoch)) {
        return true;
    }
    h->counts.fenced++;
    const struct pending_call accusation = {
        .type = HUB_ACCUSE,
        .group = t->device->group,
        .device = group ? NULL : t->device->name,
        .session = t->state.session,
        .epoch = claim->epoch,
    };
    (void)hub_call(h, &accusation);
    return false;
}

/* Finds the contender by which a tab claims a slot, and puts it in *t. */
static const char *contender_error(const struct tab **t,
                                   const struct leader_claim *claim,
                                   enum baton_status *status)
{
    *status = BATON_INVALID;
    if (claim->epoch == 0) {
        return "term_slot needs the term's epoch";
    }
    *status = BATON_STALE_EPOCH;
    const struct tab *contender = hub_contender_of(*t, claim->slot);
    if (contender == NULL) {
        return "the tab doesn't contend for that slot: nothing was sent";
    }
    /* The grant may have come from another relay. */
    *status = BATON_UNAVAILABLE;
    if (contender->lead[HUB_DEVICE].epoch == 0 &&
        !group_ready(contender->device->group->cached)) {
        return "this relay doesn't know the slot's holder yet: try again";
    }
    *t = contender;
    return NULL;
}

const char *hub_sender_error(struct hub *h, const struct browser_conn *c,
                             const struct leader_claim *claim,
                             enum baton_status *status)
{
    const struct tab *t = hub_tab_of(c, claim->tab);
    *status = BATON_NOT_FOUND;
    /* A contender only competes for a named baton, and can't send. */
    if (t == NULL || tab_is_contender(t)) {
        return hub_no_tab;
    }
    const char *error =
        claim->slot[0] == '\0' ? NULL : contender_error(&t, claim, status);
    if (error != NULL) {
        return error;
    }
    /* All clients of the group see the holder's session id, so naming that id
     * proves nothing. The cluster must have confirmed the tab's session. */
    *status = BATON_UNAVAILABLE;
    if (claim->epoch != 0 && !tab_is_attached(&t->state)) {
        return "the tab has no session yet that it could lead by: try again";
    }
    *status = BATON_STALE_EPOCH;
    if (claim->epoch != 0 && !verify_claim(h, t, claim)) {
        return "the tab doesn't lead under that epoch: nothing was sent";
    }
    return NULL;
}

/* The protocol ignores `keep` for requests, answers and the other targets,
 * because those need a receiver that is there now. */
static bool is_kept(const Pb__TabSend *send)
{
    return send->keep && send->request == 0 && send->answers == 0 &&
           (send->target == PB__TARGET__TARGET_ALL ||
            send->target == PB__TARGET__TARGET_USER ||
            send->target == PB__TARGET__TARGET_DEVICE ||
            send->target == PB__TARGET__TARGET_TAB);
}

static bool is_upcall(const Pb__TabSend *send)
{
    return send->target == PB__TARGET__TARGET_BACKEND;
}

bool hub_message_needs_group(const Pb__TabSend *send)
{
    return !(is_kept(send) || is_upcall(send)) || send->epoch != 0;
}

static const char *field_error(struct hub *h, const Pb__TabSend *send)
{
    if (send->epoch != 0 && send->term_slot[0] == '\0' &&
        send->level != PB__LEVEL__LEVEL_DEVICE &&
        send->level != PB__LEVEL__LEVEL_GROUP) {
        return "with an epoch, the level is 1 (device) or 2 (group)";
    }
    if (send->target < PB__TARGET__TARGET_TAB ||
        send->target > PB__TARGET__TARGET_USER) {
        return "the message's target is unknown";
    }
    if (send->target == PB__TARGET__TARGET_USER && send->device[0] == '\0') {
        return "a message for a user has that user's name in `device`";
    }
    if (send->role[0] != '\0' && send->target != PB__TARGET__TARGET_LEADER) {
        return "a message for a role has the target TARGET_LEADER";
    }
    if (!utf8_is_text(codec_text(send->role), SLOT_POOL_BYTES_MAX)) {
        return "a role's name has at most 124 bytes of text";
    }
    if (is_upcall(send) && send->answers != 0) {
        return "an answer goes to the tab that its request names";
    }
    if ((uint32_t)send->urgency > PB__URGENCY__URGENCY_BULK) {
        return "the urgency is 0 (normal), 1 (urgent) or 2 (bulk)";
    }
    if (!utf8_is_text(codec_text(send->kind), HUB_KIND_BYTES_MAX)) {
        return "a message's kind has at most 64 bytes of text";
    }
    if (send->n_had > HAD_MAX) {
        return "at most 64 tabs can have a message already";
    }
    const char *error = NULL;
    for (size_t i = 0; error == NULL && i < send->n_had; i++) {
        error = hub_name_error(h, "tab", send->had[i]);
    }
    if (error == NULL && is_kept(send) && send->device[0] != '\0') {
        error = hub_name_error(h, "device", send->device);
    }
    if (error == NULL && is_kept(send) &&
        send->target == PB__TARGET__TARGET_TAB) {
        error = hub_name_error(h, "tab", send->name);
    }
    return error;
}

static const char *message_error(struct hub *h, const struct browser_conn *c,
                                 const Pb__TabSend *send,
                                 enum baton_status *status)
{
    *status = BATON_NOT_ALLOWED;
    if ((c->scopes & TOKEN_SCOPE_SEND) == 0) {
        return c->is_member ? "the user lacks the right send in this room"
                            : "the token doesn't allow messages";
    }
    *status = BATON_INVALID;
    if (send->data.len > h->o.message_bytes) {
        (void)snprintf(h->text, sizeof h->text,
                       "a message has at most %u bytes at this relay "
                       "(payload-kb)",
                       h->o.message_bytes);
        return h->text;
    }
    const char *error = field_error(h, send);
    if (error != NULL) {
        return error;
    }
    if (send->target == PB__TARGET__TARGET_USER && !c->group->is_room) {
        return "only a message in a room can be for a user";
    }
    *status = BATON_UNSUPPORTED;
    if (is_upcall(send) && c->group->is_room) {
        return "a message in a room can't be for the backend";
    }
    if (is_upcall(send) && h->o.upcalls_max == 0) {
        return "this relay knows no backend: give it the setting backend-url";
    }
    if (send->role[0] != '\0' && send->device[0] == '\0' &&
        hub_role_is_unreported(h, c->group, send->role)) {
        return "the cluster doesn't report this role's holder: upgrade all "
               "nodes and relays";
    }
    *status = BATON_UNAVAILABLE;
    if (!group_ready(c->group->cached) && hub_message_needs_group(send)) {
        return "this relay doesn't know the group yet: try again";
    }
    const struct leader_claim claim = {send->tab, send->level, send->epoch,
                                       send->term_slot};
    error = hub_sender_error(h, c, &claim, status);
    /* A member's connection is to a room, whose users share one rate limit.
     * Other members may have used up the room's limit, so exceeding it closes
     * no connection. The cluster limits the rate of kept messages itself. */
    if (error == NULL && c->is_member && !is_kept(send) &&
        !rate_pay(&c->group->rate, h->now_ms, h->o.room_messages_per_second)) {
        *status = BATON_BUSY;
        return "the room has too many messages at once "
               "(room-messages-per-second): try again later";
    }
    return error;
}

/* --- routing -------------------------------------------------------------- */

/* Returns a random id, by which the cluster or the backend recognizes a repeat.
 * The id fits a JavaScript number, and is never 0. */
static uint64_t draw_id(struct hub *h)
{
    h->random++;
    const uint64_t bits =
        XXH3_64bits_withSeed(&h->random, sizeof h->random, h->o.seed);
    return (bits >> (64 - HUB_ID_BITS)) | 1;
}

/* Builds what the receivers get. The relay fills in the sender, so a tab can't
 * send under another name. The result points into the arguments. */
static Pb__Delivery delivery_of(struct hub *h, const struct tab *t,
                                const Pb__TabSend *send)
{
    Pb__Delivery d = PB__DELIVERY__INIT;
    d.device = t->device->name;
    d.tab = (char *)t->name;
    d.session = tab_is_attached(&t->state) ? t->state.session : 0;
    d.data = send->data;
    d.level = send->epoch == 0 || send->term_slot[0] != '\0'
                  ? PB__LEVEL__LEVEL_NONE
                  : send->level;
    d.epoch = send->epoch;
    d.term_slot = send->term_slot;
    d.role = send->role;
    d.id = send->id == 0 && (is_kept(send) || is_upcall(send)) ? draw_id(h)
                                                               : send->id;
    d.urgency = send->urgency;
    d.kind = send->kind;
    d.request = send->request;
    d.answers = send->answers;
    d.failed = send->failed;
    /* `writer` is the id of the sender's series of messages. In a room it is
     * hashed with the device, so that no member can use another's id. */
    d.writer = hub_id_for_cluster(t->conn_group, d.device, send->writer);
    d.sequence = send->sequence;
    if (h->correlation.known) {
        d.correlation_id = codec_binary(
            (struct bytes){h->correlation.id, sizeof h->correlation.id});
    }
    return d;
}

/* Returns a revision since which the tab has used only this relay, or 0.
 *
 * After a reconnect during an outage, `since` is 0, because no attach succeeds.
 * The earlier connection's revision then serves, unless the tab may have used
 * another relay in between (struct tab_attachment). The group cache may show
 * such a move even if the event on this relay's lease was lost. */
static uint64_t only_here_since(struct hub *h, const struct tab *t,
                                const Pb__Delivery *d)
{
    const struct tab_attachment *a = &t->attachment;
    if (a->since != 0) {
        return a->since;
    }
    Pb__RelayMail from_here = hub_mail_about(h, t->conn_group);
    from_here.from = h->lease;
    const enum sender_location location =
        hub_sender_location(t->conn_group, &from_here, d, a->earlier_since);
    return location == SENDER_STAYS ? a->earlier_since : 0;
}

/* Returns a revision that none of the tab's confirmed messages exceeds, or
 * UINT64_MAX if none is known. During an outage, the new message goes directly,
 * as an *early copy*. A receiver takes that copy only if it has read up to this
 * revision, so the copy overtakes none of the tab's earlier messages.
 *
 *   confirmed by    bound
 *   this relay      device->confirmed_revision
 *   other relays    send->after, if the client numbers its messages
 *                   (send->writer isn't 0); else the revision at which
 *                   the tab got its session here */
static uint64_t confirmed_up_to(struct hub *h, const struct tab *t,
                                const Pb__TabSend *send, const Pb__Delivery *d)
{
    if (send->writer != 0) {
        return max_u64(send->after, t->device->confirmed_revision);
    }
    const uint64_t since = only_here_since(h, t, d);
    return since == 0 ? UINT64_MAX
                      : max_u64(since, t->device->confirmed_revision);
}

/* Orders the messages of a sender that doesn't number them: one with a higher
 * result was sent later. Returns 0 if that is unknown. A connection that can't
 * attach comes just after the tab's earlier attachment. */
static uint64_t position_of(struct hub *h, const struct tab *t,
                            const Pb__Delivery *d)
{
    const uint64_t since = only_here_since(h, t, d);
    return since != 0 && t->attachment.since == 0 ? since + 1 : since;
}

static void route(struct hub *h, struct browser_conn *c,
                  const Pb__TabSend *send, uint32_t re)
{
    const struct tab *t = hub_tab_of(c, send->tab);
    Pb__Delivery d = delivery_of(h, t, send);
    Pb__KeptMessage m = PB__KEPT_MESSAGE__INIT;
    m.target = send->target;
    m.delivery = &d;
    m.had = send->had;
    m.n_had = send->n_had;
    if (send->target != PB__TARGET__TARGET_ALL) {
        m.to_device = send->device;
    }
    /* A message for a tab or a device goes to the sender's device by
     * default. */
    if ((send->target == PB__TARGET__TARGET_TAB ||
         send->target == PB__TARGET__TARGET_DEVICE) &&
        send->device[0] == '\0') {
        m.to_device = c->device->name;
    }
    if (send->target == PB__TARGET__TARGET_TAB) {
        m.to_tab = send->name;
    }
    h->counts.messages_sent++;
    hub_report_step(h, "sent", &d, 0);
    if (is_upcall(send)) {
        hub_upcall_add(h, t, &d, re);
    } else if (is_kept(send)) {
        /* No copy is sent here. The MailCopy hands the message to the queue of
         * writes, with the revisions that an early copy would need. */
        Pb__MailCopy copy = PB__MAIL_COPY__INIT;
        copy.message = &m;
        copy.after = confirmed_up_to(h, t, send, &d);
        copy.since = t->attachment.since;
        m.since = d.writer == 0 ? position_of(h, t, &d) : 0;
        hub_write_message(h, c, re, &copy);
    } else {
        struct reply_address reply_to = hub_reply_address(c, re);
        reply_to.since = t->attachment.since;
        /* An answer to the backend's request goes to the HTTP API instead of a
         * tab. */
        if (!hub_subscription_reply(h, c->group, &m, reply_to)) {
            hub_send_direct(h, c->group, &m, reply_to);
        }
    }
}

void hub_message_route(struct hub *h, struct browser_conn *c,
                       const Pb__TabSend *send, uint32_t re)
{
    /* A message's own correlation id replaces the frame's, since one hello can
     * carry many messages. */
    const struct correlation before = h->correlation;
    if (send->correlation_id.len == sizeof h->correlation.id) {
        h->correlation.known = true;
        memcpy(h->correlation.id, send->correlation_id.data,
               sizeof h->correlation.id);
    }
    enum baton_status status;
    const char *error = message_error(h, c, send, &status);
    if (error != NULL) {
        hub_report_send(h, c, send, status, error);
    } else if (!is_kept(send)) {
        hub_report_send(h, c, send, BATON_OK, "");
    }
    if (error == NULL) {
        route(h, c, send, re);
    } else if (status == BATON_INVALID && send->data.len > h->o.message_bytes) {
        hub_answer_too_long(h, c, re, status, error);
    } else {
        hub_answer(h, c, re, status, error);
        if (is_kept(send) && status_is_temporary(status)) {
            hub_order_refused(c);
        }
    }
    h->correlation = before;
}
