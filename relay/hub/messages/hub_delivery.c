/* Delivers direct messages, and queues all mail (RelayMail) for other relays.
 * hub_messages.h tells the story. The group cache knows each tab of a group and
 * that tab's relay, so a direct message needs no call to the cluster.
 *
 *   message --> receiving sessions
 *                 |--> at this relay: one Delivery for each connection
 *                 '--> elsewhere: one mail for each relay, which delivers it
 *
 * The sender gets OK if at least one frame was queued or one mail has left.
 * Receivers don't acknowledge a direct message.
 *
 * A relay's address is the id of its *lease* at the cluster. A *receipt*
 * collects the results of one message's mails, for the answer to the sender.
 *
 * A *direct* message reaches only connected tabs, while a *kept* message goes
 * through the cluster's log. Both have the type Pb__KeptMessage here, which
 * holds the target (`to_device`, `to_tab`) and the Delivery. A Delivery's
 * `device` and `tab` name the sender. Its `request` isn't 0 if the sender wants
 * an answer, and the answer repeats that number in `answers`. */
#include "relay/hub/messages/hub_delivery.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "domain/role_hint.h"
#include "relay/hub/hub_inner.h"
#include "relay/hub/messages/hub_subscription.h"

/* A mail with this many sessions and the longest message fits into one message
 * of the backplane. */
#define MAIL_SESSIONS_MAX 900

#define NO_RECIPIENT "no recipient is connected"

/* --- mail to other relays ------------------------------------------------- */

static void append(struct mail_queue *to, struct mail *m)
{
    m->next = NULL;
    if (to->last == NULL) {
        to->first = m;
    } else {
        to->last->next = m;
    }
    to->last = m;
}

static struct mail *take_first(struct mail_queue *from)
{
    struct mail *m = from->first;
    if (m != NULL) {
        from->first = m->next;
        from->last = m->next == NULL ? NULL : from->last;
    }
    return m;
}

void hub_mail_send(struct hub *h, uint64_t lease, struct packet *p,
                   struct receipt *receipt)
{
    struct mail *m = hub_alloc(sizeof *m);
    m->lease = lease;
    m->packet = p;
    m->receipt = receipt;
    p->refs++;
    if (receipt != NULL) {
        receipt->pending_n++;
    }
    append(&h->messages.outgoing, m);
    h->counts.mails++;
}

Pb__RelayMail hub_mail_about(const struct hub *h, const struct hub_group *g)
{
    Pb__RelayMail mail = PB__RELAY_MAIL__INIT;
    mail.cluster = h->cluster_id;
    mail.bootstrap_id = h->bootstrap_id;
    mail.namespace_ = g->ns->name;
    mail.group = (char *)group_name(g->cached);
    return mail;
}

static void add_receiver(struct hub *h, const struct group_tab *m)
{
    if (h->messages.receivers_n == h->messages.receivers_size) {
        h->messages.receivers_size = h->messages.receivers_size == 0
                                         ? 64
                                         : h->messages.receivers_size * 2;
        h->messages.receivers =
            realloc(h->messages.receivers,
                    h->messages.receivers_size * sizeof *h->messages.receivers);
        ASSERT(h->messages.receivers != NULL);
    }
    h->messages.receivers[h->messages.receivers_n] =
        (struct receiver){.lease = m->lease, .session = m->session};
    h->messages.receivers_n++;
}

void hub_find_relays(struct hub *h, const struct hub_group *g)
{
    struct group_tab m;
    uint64_t cursor = 0;
    h->messages.receivers_n = 0;
    while (group_next_tab(g->cached, NULL, &cursor, &m)) {
        uint32_t i = 0;
        while (i < h->messages.receivers_n &&
               h->messages.receivers[i].lease != m.lease) {
            i++;
        }
        if (i == h->messages.receivers_n && m.attached && m.lease != h->lease) {
            add_receiver(h, &m);
        }
    }
}

void hub_mail_broadcast(struct hub *h, const struct hub_group *g,
                        const Pb__RelayMail *mail)
{
    struct packet *p = hub_packet(&mail->base);
    hub_find_relays(h, g);
    for (uint32_t i = 0; i < h->messages.receivers_n; i++) {
        hub_mail_send(h, h->messages.receivers[i].lease, p, NULL);
    }
    hub_packet_drop(p);
}

bool hub_next_mail(struct hub *h, uint64_t *out_lease,
                   const Pb__RelayMail **out)
{
    ASSERT(h->messages.sending == NULL);
    struct mail *m = take_first(&h->messages.outgoing);
    if (m == NULL) {
        return false;
    }
    h->messages.sending = m;
    *out_lease = m->lease;
    *out = (const Pb__RelayMail *)hub_unpack(
        h, &pb__relay_mail__descriptor,
        (struct bytes){m->packet->data, m->packet->n});
    hub_packet_drop(m->packet);
    m->packet = NULL;
    return true;
}

/* --- finding the receivers ------------------------------------------------ */

/* Skips a detached tab: its relay is gone, and the tab will reconnect elsewhere
 * or end. */
static void add_if_attached(struct hub *h, const struct group_tab *m)
{
    if (m->attached) {
        add_receiver(h, m);
    }
}

static void add_session(struct hub *h, const struct hub_group *g,
                        uint64_t session)
{
    struct group_tab m;
    if (session != 0 && group_find_tab(g->cached, session, &m)) {
        add_if_attached(h, &m);
    }
}

/* True if this tab of a receiving device gets the message. m->had lists the
 * tabs of the sender's device that already got the message inside the browser.
 * The sending tab is left out, unless TARGET_TAB names it. Messages for a
 * leader or backup skip this test, and so can reach their own sender. */
static bool is_for_tab(const Pb__KeptMessage *m, const char *device,
                       const char *tab)
{
    const bool same_device = strcmp(device, m->delivery->device) == 0;
    for (size_t i = 0; same_device && i < m->n_had; i++) {
        if (strcmp(m->had[i], tab) == 0) {
            return false;
        }
    }
    return m->target == PB__TARGET__TARGET_TAB
               ? strcmp(tab, m->to_tab) == 0
               : !same_device || strcmp(tab, m->delivery->tab) != 0;
}

/* Chooses the one tab that answers a request to a device: the device's leader,
 * or else its newest attached tab, which is the most likely to be alive.
 * Returns 0 if the device has neither a leader nor an attached tab. */
static uint64_t session_for_request(const struct hub_group *g,
                                    const char *device)
{
    const uint64_t leader = group_holder(g->cached, device).session;
    uint64_t newest = 0;
    struct group_tab tab;
    uint64_t cursor = 0;
    while (leader == 0 && group_next_tab(g->cached, device, &cursor, &tab)) {
        newest = tab.attached ? max_u64(newest, tab.session) : newest;
    }
    return leader != 0 ? leader : newest;
}

void hub_find_receivers(struct hub *h, const struct hub_group *g,
                        const Pb__KeptMessage *m)
{
    /* In a message for a user of a room, `to_device` has the user's name. For
     * the group cache, a NULL device means the whole group. */
    const bool to_user = m->target == PB__TARGET__TARGET_USER;
    const char *device =
        to_user || m->to_device[0] == '\0' ? NULL : m->to_device;
    struct group_tab to;
    uint64_t cursor = 0;
    h->messages.receivers_n = 0;
    if (m->delivery->role[0] != '\0') {
        const struct role_name role = {m->delivery->role, m->to_device};
        add_session(h, g, hub_role_session(g, role));
    } else if (m->target == PB__TARGET__TARGET_LEADER) {
        add_session(h, g, group_holder(g->cached, device).session);
    } else if (m->target == PB__TARGET__TARGET_BACKUP) {
        add_session(h, g, group_holder(g->cached, device).backup);
    } else if (m->target == PB__TARGET__TARGET_TAB && m->to_tab[0] == '\0' &&
               m->delivery->request != 0) {
        add_session(h, g, session_for_request(g, device));
    } else {
        while (group_next_tab(g->cached, device, &cursor, &to)) {
            if ((!to_user || hub_is_for_device(m, to.device)) &&
                is_for_tab(m, to.device, to.tab)) {
                add_if_attached(h, &to);
            }
        }
    }
}

bool hub_is_for_device(const Pb__KeptMessage *m, const char *device)
{
    if (m->target == PB__TARGET__TARGET_USER) {
        const struct bytes user = room_user_of(device);
        return user.n > 0 && bytes_same(user, codec_text(m->to_device));
    }
    return m->target == PB__TARGET__TARGET_ALL ||
           ((m->target == PB__TARGET__TARGET_DEVICE ||
             m->target == PB__TARGET__TARGET_TAB) &&
            strcmp(m->to_device, device) == 0);
}

bool hub_mark_receivers(struct browser_conn *c, const Pb__KeptMessage *m)
{
    const char *device = c->device->name;
    const bool for_device = hub_is_for_device(m, device);
    bool any = false;
    for (struct tab *t = c->tabs; t != NULL; t = t->conn_next) {
        /* A contender only competes for a named baton, and gets no messages. */
        t->is_receiver = for_device && !tab_is_contender(t) &&
                         is_for_tab(m, device, t->name);
        any = any || t->is_receiver;
    }
    return any;
}

/* --- delivery ------------------------------------------------------------- */

/* Kept messages (with a revision) and their early copies (with `keep`; see
 * hub_copies.c) share one class of the send queue whatever their urgency,
 * because they must not overtake each other. */
static enum hub_class class_of(const Pb__Delivery *d)
{
    if (d->revision != 0 || d->keep) {
        return HUB_KEPT;
    }
    if (d->urgency == PB__URGENCY__URGENCY_URGENT) {
        return HUB_URGENT;
    }
    return d->urgency == PB__URGENCY__URGENCY_BULK ? HUB_BULK : HUB_NORMAL;
}

static bool is_frame_for(const struct fanout_frame *frame,
                         const Pb__Delivery *d)
{
    bool same = frame->tabs_n == d->n_tabs && d->n_tabs <= FANOUT_TABS_MAX &&
                frame->recovered == (d->recovered != 0);
    for (size_t i = 0; same && i < d->n_tabs; i++) {
        same = frame->tabs[i] == d->tabs[i];
    }
    return same;
}

/* Returns the frame for the Delivery as it is now. The fanout owns it. */
static struct packet *frame_of(struct fanout *f)
{
    Pb__Delivery *d = f->delivery;
    for (uint32_t i = 0; i < min_u64(f->frames_n, FANOUT_FRAMES_MAX); i++) {
        if (is_frame_for(&f->frames[i], d)) {
            return f->frames[i].packet;
        }
    }
    struct fanout_frame *made = &f->frames[f->frames_n % FANOUT_FRAMES_MAX];
    if (f->frames_n >= FANOUT_FRAMES_MAX) {
        hub_packet_drop(made->packet);
    }
    f->frames_n++;
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.body_case = PB__RELAY_FRAME__BODY_DELIVERY;
    frame.delivery = d;
    made->packet = hub_packet(&frame.base);
    made->packet->urgency = (uint8_t)d->urgency;
    made->recovered = d->recovered;
    made->tabs_n = (uint32_t)d->n_tabs;
    memcpy(made->tabs, d->tabs,
           min_u64(d->n_tabs, FANOUT_TABS_MAX) * sizeof *d->tabs);
    return made->packet;
}

void hub_fanout_fini(struct fanout *f)
{
    for (uint32_t i = 0; i < min_u64(f->frames_n, FANOUT_FRAMES_MAX); i++) {
        hub_packet_drop(f->frames[i].packet);
    }
}

bool hub_deliver_to(struct hub *h, struct browser_conn *c, struct fanout *f)
{
    Pb__Delivery *d = f->delivery;
    uint32_t few[FANOUT_TABS_MAX];
    uint32_t *tabs =
        c->tabs_n <= countof(few) ? few : hub_alloc(c->tabs_n * sizeof *tabs);
    d->tabs = tabs;
    d->n_tabs = 0;
    for (struct tab *t = c->tabs; t != NULL; t = t->conn_next) {
        if (t->is_receiver) {
            t->is_receiver = false;
            tabs[d->n_tabs] = t->number;
            d->n_tabs++;
        }
    }
    const bool sent = hub_send_packet(h, c, class_of(d), frame_of(f));
    if (tabs != few) {
        free(tabs);
    }
    d->tabs = NULL;
    d->n_tabs = 0;
    if (sent) {
        h->counts.messages_delivered++;
        hub_report_step(h, d->recovered ? "recovered" : "delivered", d,
                        d->revision);
    } else {
        h->counts.messages_lost++;
        hub_report_step(h, "lost", d, d->revision);
    }
    return sent;
}

/* Returns NULL unless the session's tab is connected here and belongs to the
 * group. The session's id may come from another relay's mail. */
static struct tab *connected_tab(const struct hub *h, const struct hub_group *g,
                                 uint64_t session)
{
    struct tab *t = map_get(&h->sessions.by_id, session);
    return t != NULL && tab_is_open(&t->state) && t->conn != NULL &&
                   t->conn_group == g && !tab_is_contender(t)
               ? t
               : NULL;
}

/* Delivers to those of h->messages.receivers that are at this relay, and leaves
 * the others in that list. It marks all receiving tabs before it sends, so that
 * the tabs of one connection share a frame. hub_deliver_to() clears that
 * connection's marks. */
static struct delivery_counts
deliver_here(struct hub *h, const struct hub_group *g, Pb__Delivery *d)
{
    struct receiver *all = h->messages.receivers;
    const uint32_t n = h->messages.receivers_n;
    struct delivery_counts counts = {0};
    bool any_missing = false;
    for (uint32_t i = 0; i < n; i++) {
        if (all[i].lease != h->lease) {
            continue;
        }
        struct tab *t = connected_tab(h, g, all[i].session);
        if (t != NULL) {
            t->is_receiver =
                d->request == 0 ||
                conn_has_feature(t->conn, PB__FEATURE__FEATURE_REQUESTS);
            counts.too_old += !t->is_receiver;
        }
        all[i].tab = t;
        any_missing = any_missing || t == NULL;
    }
    if (any_missing) {
        h->counts.messages_lost++;
        hub_report_step(h, "lost", d, 0);
    }
    struct fanout fanout = {.delivery = d};
    h->messages.receivers_n = 0;
    for (uint32_t i = 0; i < n; i++) {
        if (all[i].lease != h->lease) {
            all[h->messages.receivers_n++] = all[i];
        } else if (all[i].tab != NULL && all[i].tab->is_receiver) {
            const bool sent = hub_deliver_to(h, all[i].tab->conn, &fanout);
            counts.sent += sent;
            counts.busy += !sent;
        }
    }
    hub_fanout_fini(&fanout);
    return counts;
}

static int by_lease(const void *a, const void *b)
{
    const struct receiver *x = a;
    const struct receiver *y = b;
    return x->lease < y->lease ? -1 : x->lease > y->lease;
}

void hub_mail_send_delivery(struct hub *h, const struct hub_group *g,
                            uint64_t lease, Pb__MailDelivery *delivery,
                            struct receipt *receipt)
{
    Pb__RelayMail mail = hub_mail_about(h, g);
    mail.mail_case = PB__RELAY_MAIL__MAIL_DELIVERY;
    mail.delivery = delivery;
    struct packet *p = hub_packet(&mail.base);
    hub_mail_send(h, lease, p, receipt);
    hub_packet_drop(p);
}

/* Delivers to h->messages.receivers, here and through other relays. Sorting by
 * lease brings each relay's sessions together, so that they share a mail. */
static void send_to_receivers(struct hub *h, const struct hub_group *g,
                              Pb__Delivery *d, struct receipt *receipt)
{
    uint64_t sessions[MAIL_SESSIONS_MAX];
    const uint32_t all_n = h->messages.receivers_n;
    receipt->counts = deliver_here(h, g, d);
    if (h->messages.receivers_n > 1) {
        qsort(h->messages.receivers, h->messages.receivers_n,
              sizeof *h->messages.receivers, by_lease);
    }
    for (uint32_t i = 0; i < h->messages.receivers_n;) {
        const uint64_t lease = h->messages.receivers[i].lease;
        size_t n = 0;
        while (i < h->messages.receivers_n &&
               h->messages.receivers[i].lease == lease &&
               n < MAIL_SESSIONS_MAX) {
            sessions[n] = h->messages.receivers[i].session;
            n++;
            i++;
        }
        Pb__MailDelivery delivery = PB__MAIL_DELIVERY__INIT;
        delivery.sessions = sessions;
        delivery.n_sessions = n;
        delivery.delivery = d;
        delivery.since = receipt->reply_to.since;
        /* A relay may report a request as undelivered only if it has all
         * receivers. Otherwise a tab elsewhere may still answer. */
        delivery.bounce = d->request != 0 && n == all_n;
        hub_mail_send_delivery(h, g, lease, &delivery, receipt);
    }
}

/* --- answering the sender ------------------------------------------------- */

/* A Sent frame without a revision means that the message went directly. */
static void answer_unkept(struct hub *h, struct browser_conn *c, uint32_t re)
{
    Pb__Sent sent = PB__SENT__INIT;
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.re = re;
    frame.body_case = PB__RELAY_FRAME__BODY_SENT;
    frame.sent = &sent;
    (void)hub_send(h, c, HUB_CONTROL, &frame);
}

/* Returns why no tab got the message. Errors that a retry may cure come
 * first. */
static const char *error_of(const struct delivery_counts *counts,
                            const char *absent, enum baton_status *status)
{
    if (counts->busy > 0) {
        *status = BATON_BUSY;
        return "the recipient doesn't read fast enough: try again later";
    }
    if (counts->unreachable > 0) {
        /* A worker is a program with a session on its own lease. No relay has
         * that lease, so a worker looks like an unreachable relay. */
        *status = BATON_UNAVAILABLE;
        return "the recipient's relay can't be reached now: try again later. "
               "Workers get no messages";
    }
    *status = BATON_NOT_FOUND;
    return counts->no_backplane > 0
               ? "the recipient is at another relay, and this one has "
                 "no backplane"
           : counts->too_old > 0
               ? "the recipient's client is too old for requests"
               : absent;
}

void hub_explain_absence(const struct cached_group *g, const Pb__KeptMessage *m,
                         char out[BATON_MESSAGE_BYTES])
{
    struct role_hint hint = {.names_n = 0};
    const struct role_name role = {m->delivery->role, m->to_device};
    if ((m->target == PB__TARGET__TARGET_LEADER ||
         m->target == PB__TARGET__TARGET_BACKUP) &&
        group_role(g, role) == NULL) {
        group_list_roles(g, &hint);
    }
    (void)snprintf(out, BATON_MESSAGE_BYTES, NO_RECIPIENT "%s%s",
                   hint.names_n > 0 ? ". " : "",
                   role_hint_text(&hint, "{\"role\": NAME}").text);
}

/* `absent` is the error text for a message that has no receiver. */
static void answer_sender(struct hub *h, const struct receipt *r,
                          const char *absent)
{
    const struct delivery_counts *counts = &r->counts;
    const uint32_t re = r->reply_to.re;
    const bool lost =
        counts->busy > 0 || counts->unreachable > 0 || counts->no_backplane > 0;
    /* A broadcast also succeeds if there was simply nobody to receive it. */
    const bool succeeded =
        counts->sent > 0 || (r->to_all && !lost && counts->too_old == 0);
    enum baton_status status = BATON_OK;
    const char *message = succeeded ? "" : error_of(counts, absent, &status);
    if (r->reply_to.subscription != 0) {
        hub_subscription_sent(h, r->reply_to.subscription, status, message);
        return;
    }
    struct browser_conn *c = hub_conn_of(h, r->reply_to.conn);
    if (c == NULL || c->serial != r->reply_to.serial || re == 0) {
        return;
    }
    if (succeeded && r->reply_to.wanted_kept) {
        answer_unkept(h, c, re);
    } else {
        hub_answer(h, c, re, status, message);
    }
}

static void drop_receipt(struct receipt *r)
{
    if (r == NULL) {
        return;
    }
    r->pending_n--;
    if (r->pending_n == 0) {
        free(r);
    }
}

static void mail_done(struct hub *h, struct mail *m, enum baton_status status)
{
    struct receipt *r = m->receipt;
    free(m);
    if (r == NULL) {
        return;
    }
    h->counts.messages_lost += status != BATON_OK;
    r->counts.sent += status == BATON_OK;
    r->counts.unreachable += status == BATON_UNAVAILABLE;
    r->counts.no_backplane += status == BATON_NOT_FOUND;
    /* This mail still counts as pending, so 1 means that it was the last. */
    if (r->pending_n == 1) {
        answer_sender(h, r, NO_RECIPIENT);
    }
    drop_receipt(r);
}

void hub_mailed(struct hub *h, enum baton_status status)
{
    struct mail *m = h->messages.sending;
    ASSERT(m != NULL);
    h->messages.sending = NULL;
    mail_done(h, m, status);
}

void hub_mail_waits(struct hub *h)
{
    ASSERT(h->messages.sending != NULL);
    append(&h->messages.waiting, h->messages.sending);
    h->messages.sending = NULL;
}

void hub_mail_link_result(struct hub *h, uint64_t lease,
                          enum baton_status status)
{
    struct mail_queue all = h->messages.waiting;
    struct mail *m = NULL;
    h->messages.waiting = (struct mail_queue){0};
    while ((m = take_first(&all)) != NULL) {
        if (m->lease == lease) {
            mail_done(h, m, status);
        } else {
            append(&h->messages.waiting, m);
        }
    }
}

static void drop_mails(struct mail_queue *all)
{
    struct mail *m = NULL;
    while ((m = take_first(all)) != NULL) {
        drop_receipt(m->receipt);
        if (m->packet != NULL) {
            hub_packet_drop(m->packet);
        }
        free(m);
    }
}

void hub_mail_fini(struct hub *h)
{
    if (h->messages.sending != NULL) {
        hub_mail_waits(h);
    }
    drop_mails(&h->messages.outgoing);
    drop_mails(&h->messages.waiting);
}

/* --- sending a direct message --------------------------------------------- */

void hub_send_direct(struct hub *h, struct hub_group *g,
                     const Pb__KeptMessage *m, struct reply_address reply_to)
{
    struct receipt *receipt = hub_alloc(sizeof *receipt);
    receipt->reply_to = reply_to;
    /* This function counts as one pending mail, so the receipt is answered and
     * freed in the same way if the message needs no mail. */
    receipt->pending_n = 1;
    receipt->to_all = m->target == PB__TARGET__TARGET_ALL;
    if (m->target == PB__TARGET__TARGET_LEADER) {
        /* A tab may have several terms, each with its own handler. */
        m->delivery->target = m->target;
        m->delivery->per_device = m->to_device[0] != '\0';
    }
    hub_find_receivers(h, g, m);
    char explained[BATON_MESSAGE_BYTES];
    const char *absent = NO_RECIPIENT;
    if (h->messages.receivers_n == 0 && !receipt->to_all) {
        hub_explain_absence(g->cached, m, explained);
        absent = explained;
    }
    send_to_receivers(h, g, m->delivery, receipt);
    if (receipt->pending_n == 1) {
        answer_sender(h, receipt, absent);
    }
    drop_receipt(receipt);
}

struct reply_address hub_reply_address(const struct browser_conn *c,
                                       uint32_t re)
{
    return c == NULL ? (struct reply_address){0}
                     : (struct reply_address){
                           .conn = c->id, .serial = c->serial, .re = re};
}

/* --- mail from other relays ----------------------------------------------- */

enum sender_location hub_sender_location(const struct hub_group *g,
                                         const Pb__RelayMail *mail,
                                         const Pb__Delivery *d, uint64_t since)
{
    /* A tab that has moved to another relay may have sent later messages from
     * there, so this mail could be out of order. `since` is the revision at
     * which the tab got its session at the mailing relay, or 0 if unknown. A
     * group cache from before `since` may still show the tab's previous
     * relay. */
    if (since == 0 || !group_ready(g->cached) ||
        group_revision(g->cached) < since) {
        return SENDER_STAYS;
    }
    struct group_tab sender;
    uint64_t cursor = 0;
    while (group_next_tab(g->cached, d->device, &cursor, &sender)) {
        if (strcmp(sender.tab, d->tab) == 0) {
            /* Lease 0 names no relay, so it is no evidence of a move. With
             * another relay's lease, the move is certain only while the tab is
             * attached there. */
            const bool stays = sender.lease == mail->from || sender.lease == 0;
            return stays             ? SENDER_STAYS
                   : sender.attached ? SENDER_MOVED
                                     : SENDER_MAY_HAVE_MOVED;
        }
    }
    return SENDER_MAY_HAVE_MOVED;
}

/* Answers a request that no tab got. This *bounce* says "undelivered", and
 * spares the requester its timeout. */
static void send_bounce(struct hub *h, const struct hub_group *g,
                        const Pb__RelayMail *mail)
{
    const Pb__MailDelivery *m = mail->delivery;
    Pb__Delivery d = PB__DELIVERY__INIT;
    d.answers = m->delivery->request;
    d.failed = PB__FAILURE__FAILURE_UNDELIVERED;
    d.correlation_id = m->delivery->correlation_id;
    struct group_tab to;
    if (m->n_sessions > 0 && group_find_tab(g->cached, m->sessions[0], &to)) {
        d.device = (char *)to.device;
        d.tab = (char *)to.tab;
    }
    Pb__MailDelivery bounce = PB__MAIL_DELIVERY__INIT;
    bounce.sessions = &m->delivery->session;
    bounce.n_sessions = 1;
    bounce.delivery = &d;
    hub_mail_send_delivery(h, g, mail->from, &bounce, NULL);
}

void hub_delivery_receive(struct hub *h, const struct hub_group *g,
                          const Pb__RelayMail *mail)
{
    const Pb__MailDelivery *m = mail->delivery;
    /* Mail must not pass for a kept message. The receiving page would store the
     * revision as its position, and skip kept messages before it. */
    m->delivery->revision = 0;
    m->delivery->keep = false;
    /* An answer to a request of the app's backend goes to the HTTP API, and to
     * no tab. */
    if (hub_subscription_answered(h, g, m->delivery)) {
        return;
    }
    struct delivery_counts counts = {0};
    /* A message whose sender has moved is dropped, because later messages may
     * have overtaken it. An answer is delivered anyway: the requester matches
     * it by number, so its order doesn't matter. */
    if (m->delivery->answers == 0 &&
        hub_sender_location(g, mail, m->delivery, m->since) == SENDER_MOVED) {
        h->counts.messages_lost++;
        hub_report_step(h, "lost", m->delivery, 0);
    } else {
        h->messages.receivers_n = 0;
        for (size_t i = 0; i < m->n_sessions; i++) {
            add_receiver(h, &(struct group_tab){.session = m->sessions[i],
                                                .lease = h->lease});
        }
        counts = deliver_here(h, g, m->delivery);
    }
    if (counts.sent == 0 && m->bounce) {
        send_bounce(h, g, mail);
    }
}
