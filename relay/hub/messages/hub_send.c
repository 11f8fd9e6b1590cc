/* Checks a tab's message, and chooses its way: through the cluster, which keeps
 * it (hub_shared.h), directly (hub_delivery.c), or to the backend
 * (hub_upcall.h).
 */
#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "proto/text/utf8.h"
#include "relay/hub/hub_inner.h"
#include "relay/hub/messages/hub_subscription.h"
#include "relay/hub/messages/hub_upcall.h"

#define HAD_MAX 64

/* Checks that a tab which speaks as the holder leads under that epoch. If not,
 * the cluster's log records the claim and the actual holder. */
static bool may_speak_for(struct hub *h, const struct tab *t,
                          const struct leader_claim *said)
{
    const bool group = said->level == PB__LEVEL__LEVEL_GROUP;
    if (hub_leads_under(t, group ? HUB_GROUP : HUB_DEVICE, said->epoch)) {
        return true;
    }
    h->counts.fenced++;
    const struct pending_call claim = {
        .type = HUB_ACCUSE,
        .group = t->device->group,
        .device = group ? NULL : t->device->name,
        .session = t->state.session,
        .epoch = said->epoch,
    };
    (void)hub_call(h, &claim);
    return false;
}

const char *hub_sender_error(struct hub *h, const struct browser_conn *c,
                             const struct leader_claim *said,
                             enum baton_status *status)
{
    const struct tab *t = hub_tab_of(c, said->tab);
    *status = BATON_NOT_FOUND;
    if (t == NULL || t->is_contender) {
        return hub_no_tab;
    }
    /* All clients of the group see the holder's session id, so naming it proves
     * nothing. */
    *status = BATON_UNAVAILABLE;
    if (said->epoch != 0 && !tab_is_attached(&t->state)) {
        return "the tab has no session yet that it could lead by: try again";
    }
    *status = BATON_STALE_EPOCH;
    if (said->epoch != 0 && !may_speak_for(h, t, said)) {
        return "the tab doesn't lead under that epoch: nothing was sent";
    }
    return NULL;
}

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

static const char *field_fault(struct hub *h, const Pb__TabSend *send)
{
    if (send->epoch != 0 && send->level != PB__LEVEL__LEVEL_DEVICE &&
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
    const char *fault = NULL;
    for (size_t i = 0; fault == NULL && i < send->n_had; i++) {
        fault = hub_name_error(h, "tab", send->had[i]);
    }
    if (fault == NULL && is_kept(send) && send->device[0] != '\0') {
        fault = hub_name_error(h, "device", send->device);
    }
    if (fault == NULL && is_kept(send) &&
        send->target == PB__TARGET__TARGET_TAB) {
        fault = hub_name_error(h, "tab", send->name);
    }
    return fault;
}

static const char *fault_of(struct hub *h, const struct browser_conn *c,
                            const Pb__TabSend *send, enum baton_status *status)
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
    const char *fault = field_fault(h, send);
    if (fault != NULL) {
        return fault;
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
    *status = BATON_UNAVAILABLE;
    /* The cluster needs no view to keep a message, and the backend needs none.
     */
    const bool needs_view = !(is_kept(send) || is_upcall(send)) ||
                            send->epoch != 0 || c->deferred != NULL;
    if (!group_ready(c->group->cached) && needs_view) {
        return "this relay doesn't know the group yet: try again";
    }
    const struct leader_claim said = {send->tab, send->level, send->epoch};
    fault = hub_sender_error(h, c, &said, status);
    /* Other members may have used up this limit, so it closes no connection.
     * The cluster paces kept messages. */
    if (fault == NULL && c->is_member && !is_kept(send) &&
        !rate_pay(&c->group->paid, h->now_ms, h->o.room_messages_per_second)) {
        *status = BATON_BUSY;
        return "the room has too many messages at once "
               "(room-messages-per-second): try again later";
    }
    return fault;
}

static uint64_t draw_id(struct hub *h)
{
    h->random++;
    const uint64_t bits =
        XXH3_64bits_withSeed(&h->random, sizeof h->random, h->o.seed);
    return (bits >> (64 - HUB_ID_BITS)) | 1;
}

static Pb__Delivery delivery_of(struct hub *h, const struct tab *t,
                                const Pb__TabSend *send)
{
    Pb__Delivery d = PB__DELIVERY__INIT;
    d.device = t->device->name;
    d.tab = (char *)t->name;
    d.session = tab_is_attached(&t->state) ? t->state.session : 0;
    d.data = send->data;
    d.level = send->epoch == 0 ? PB__LEVEL__LEVEL_NONE : send->level;
    d.epoch = send->epoch;
    d.id = send->id == 0 && (is_kept(send) || is_upcall(send)) ? draw_id(h)
                                                               : send->id;
    d.urgency = send->urgency;
    d.kind = send->kind;
    d.request = send->request;
    d.answers = send->answers;
    d.failed = send->failed;
    d.writer = hub_writer_number(t->user, d.device, send->writer);
    d.sequence = send->sequence;
    if (h->correlation.known) {
        d.correlation_id = codec_binary(
            (struct bytes){h->correlation.id, sizeof h->correlation.id});
    }
    return d;
}

/* The tab's confirmed messages have at most this revision; UINT64_MAX: unknown.
 * Other relays have confirmed theirs before the tab got its session here. */
static uint64_t confirmed_to(const struct tab *t, const Pb__TabSend *send)
{
    const uint64_t since =
        max_u64(t->attachment.since, t->attachment.here_since);
    if (send->writer == 0 && since == 0) {
        return UINT64_MAX;
    }
    return max_u64(send->writer != 0 ? send->after : since, t->device->posted);
}

static void take(struct hub *h, struct browser_conn *c, const Pb__TabSend *send,
                 uint32_t re)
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
    if (send->target <= PB__TARGET__TARGET_DEVICE && send->device[0] == '\0') {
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
        Pb__MailCopy copy = PB__MAIL_COPY__INIT;
        copy.message = &m;
        copy.after = confirmed_to(t, send);
        copy.since = t->attachment.since;
        hub_write_message(h, c, re, &copy);
    } else {
        struct reply_address reply_to = hub_reply_address(c, re);
        reply_to.since = t->attachment.since;
        if (!hub_subscription_reply(h, c->group, &m, reply_to)) {
            hub_send_direct(h, c->group, &m, reply_to);
        }
    }
}

void hub_message_route(struct hub *h, struct browser_conn *c,
                       const Pb__TabSend *send, uint32_t re)
{
    const struct correlation before = h->correlation;
    if (send->correlation_id.len == sizeof h->correlation.id) {
        h->correlation.known = true;
        memcpy(h->correlation.id, send->correlation_id.data,
               sizeof h->correlation.id);
    }
    enum baton_status status;
    const char *fault = fault_of(h, c, send, &status);
    if (fault == NULL) {
        take(h, c, send, re);
    } else if (status == BATON_INVALID && send->data.len > h->o.message_bytes) {
        hub_answer_too_long(h, c, re, status, fault);
    } else {
        hub_answer(h, c, re, status, fault);
    }
    h->correlation = before;
}
