/* Delivers the messages of tabs, here and at other relays, and handles all mail
 * between relays. The views know the tabs of a group and their relays.
 *
 *   TabSend --> receiving sessions
 *                 |--> ours: one Delivery for each connection
 *                 '--> others': one mail for each relay, which delivers it
 */
#include "relay/hub/messages/hub_delivery.h"

#include <stdlib.h>
#include <string.h>

#include "relay/hub/hub_inner.h"
#include "relay/hub/messages/hub_subscription.h"

/* A mail with this many sessions and the longest message fits into one message
 * of the backplane. */
#define SESSIONS_A_MAIL 900

/* --- to other relays ------------------------------------------------------ */

static void append(struct mails *to, struct mail *m)
{
    m->next = NULL;
    if (to->last == NULL) {
        to->first = m;
    } else {
        to->last->next = m;
    }
    to->last = m;
}

static struct mail *take_first(struct mails *from)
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
        receipt->mails++;
    }
    append(&h->messages.mails, m);
    h->counts.mails++;
}

Pb__RelayMail hub_mail_about(const struct hub *h, const struct hub_group *g)
{
    Pb__RelayMail mail = PB__RELAY_MAIL__INIT;
    mail.cluster = h->cluster;
    mail.namespace_ = g->ns->name;
    mail.group = (char *)group_name(g->cached);
    return mail;
}

static void hit(struct hub *h, const struct group_tab *m)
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
        (struct receiver){m->lease, m->session};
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
            hit(h, &m);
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
    ASSERT(h->messages.tried == NULL);
    struct mail *m = take_first(&h->messages.mails);
    if (m == NULL) {
        return false;
    }
    h->messages.tried = m;
    *out_lease = m->lease;
    *out = (const Pb__RelayMail *)hub_unpack(
        h, &pb__relay_mail__descriptor,
        (struct bytes){m->packet->data, m->packet->n});
    hub_packet_drop(m->packet);
    m->packet = NULL;
    return true;
}

/* --- receivers ------------------------------------------------------------ */

/* Skips a detached tab: its relay is gone, and it will reconnect elsewhere or
 * end. */
static void aim(struct hub *h, const struct group_tab *m)
{
    if (m->attached) {
        hit(h, m);
    }
}

static void aim_session(struct hub *h, const struct hub_group *g,
                        uint64_t session)
{
    struct group_tab m;
    if (session != 0 && group_find_tab(g->cached, session, &m)) {
        aim(h, &m);
    }
}

/* True if this tab of a receiving device gets the message. */
static bool is_for_tab(const Pb__KeptMessage *m, const char *device,
                       const char *tab)
{
    const bool home = strcmp(device, m->delivery->device) == 0;
    for (size_t i = 0; home && i < m->n_had; i++) {
        if (strcmp(m->had[i], tab) == 0) {
            return false;
        }
    }
    return m->target == PB__TARGET__TARGET_TAB
               ? strcmp(tab, m->to_tab) == 0
               : !home || strcmp(tab, m->delivery->tab) != 0;
}

/* The device's leader tab. Without one, its newest tab, which is the most
 * likely to be alive. 0: it has none. */
static uint64_t session_for(const struct hub_group *g, const char *device)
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
    const bool to_user = m->target == PB__TARGET__TARGET_USER;
    const char *device =
        to_user || m->to_device[0] == '\0' ? NULL : m->to_device;
    struct group_tab to;
    uint64_t cursor = 0;
    h->messages.receivers_n = 0;
    if (m->target == PB__TARGET__TARGET_LEADER) {
        aim_session(h, g, group_holder(g->cached, device).session);
    } else if (m->target == PB__TARGET__TARGET_BACKUP) {
        aim_session(h, g, group_holder(g->cached, device).backup);
    } else if (m->target == PB__TARGET__TARGET_TAB && m->to_tab[0] == '\0' &&
               m->delivery->request != 0) {
        aim_session(h, g, session_for(g, device));
    } else {
        while (group_next_tab(g->cached, device, &cursor, &to)) {
            if ((!to_user || hub_is_for_device(m, to.device)) &&
                is_for_tab(m, to.device, to.tab)) {
                aim(h, &to);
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
        t->meant =
            for_device && !t->is_contender && is_for_tab(m, device, t->name);
        any = any || t->meant;
    }
    return any;
}

/* --- delivery here -------------------------------------------------------- */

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

bool hub_deliver_to(struct hub *h, struct browser_conn *c, Pb__Delivery *d)
{
    uint32_t *tabs = hub_alloc(c->tabs_n * sizeof *tabs);
    d->tabs = tabs;
    d->n_tabs = 0;
    for (struct tab *t = c->tabs; t != NULL; t = t->conn_next) {
        if (t->meant) {
            t->meant = false;
            tabs[d->n_tabs] = t->number;
            d->n_tabs++;
        }
    }
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.body_case = PB__RELAY_FRAME__BODY_DELIVERY;
    frame.delivery = d;
    struct packet *p = hub_packet(&frame.base);
    p->urgency = (uint8_t)d->urgency;
    const bool sent = hub_send_packet(h, c, class_of(d), p);
    hub_packet_drop(p);
    free(tabs);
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

/* NULL: the session isn't here, or belongs to another group. */
static struct tab *reachable(const struct hub *h, const struct hub_group *g,
                             uint64_t session)
{
    struct tab *t = map_get(&h->sessions.by_id, session);
    return t != NULL && tab_is_open(&t->state) && t->conn != NULL &&
                   t->device->group == g
               ? t
               : NULL;
}

struct sessions {
    const uint64_t *list;
    size_t n;
};

static struct mail_outcome deliver(struct hub *h, const struct hub_group *g,
                                   struct sessions to, Pb__Delivery *d)
{
    struct mail_outcome o = {0};
    bool away = false;
    for (size_t i = 0; i < to.n; i++) {
        struct tab *t = reachable(h, g, to.list[i]);
        if (t != NULL) {
            t->meant = d->request == 0 ||
                       (t->conn->features & PB__FEATURE__FEATURE_REQUESTS) != 0;
            o.deaf += !t->meant;
        }
        away = away || t == NULL;
    }
    if (away) {
        h->counts.messages_lost++;
        hub_report_step(h, "lost", d, 0);
    }
    for (size_t i = 0; i < to.n; i++) {
        struct tab *t = reachable(h, g, to.list[i]);
        if (t != NULL && t->meant) {
            bool sent = hub_deliver_to(h, t->conn, d);
            o.sent += sent;
            o.busy += !sent;
        }
    }
    return o;
}

static int by_lease(const void *a, const void *b)
{
    const struct receiver *x = a;
    const struct receiver *y = b;
    return x->lease < y->lease ? -1 : x->lease > y->lease;
}

void hub_mail_send_delivery(struct hub *h, const struct hub_group *g,
                            uint64_t lease, Pb__MailDelivery *there,
                            struct receipt *receipt)
{
    Pb__RelayMail mail = hub_mail_about(h, g);
    mail.mail_case = PB__RELAY_MAIL__MAIL_DELIVERY;
    mail.delivery = there;
    struct packet *p = hub_packet(&mail.base);
    hub_mail_send(h, lease, p, receipt);
    hub_packet_drop(p);
}

/* Delivers to h->messages.receivers, here and through other relays. */
static void spread(struct hub *h, const struct hub_group *g, Pb__Delivery *d,
                   struct receipt *receipt)
{
    uint64_t sessions[SESSIONS_A_MAIL];
    if (h->messages.receivers_n > 1) {
        qsort(h->messages.receivers, h->messages.receivers_n,
              sizeof *h->messages.receivers, by_lease);
    }
    for (uint32_t i = 0; i < h->messages.receivers_n;) {
        const uint64_t lease = h->messages.receivers[i].lease;
        size_t n = 0;
        while (i < h->messages.receivers_n &&
               h->messages.receivers[i].lease == lease && n < SESSIONS_A_MAIL) {
            sessions[n] = h->messages.receivers[i].session;
            n++;
            i++;
        }
        if (lease == h->lease) {
            struct mail_outcome here =
                deliver(h, g, (struct sessions){sessions, n}, d);
            receipt->outcome.sent += here.sent;
            receipt->outcome.busy += here.busy;
            receipt->outcome.deaf += here.deaf;
            continue;
        }
        Pb__MailDelivery there = PB__MAIL_DELIVERY__INIT;
        there.sessions = sessions;
        there.n_sessions = n;
        there.delivery = d;
        there.since = receipt->reply_to.since;
        there.bounce = d->request != 0 && n == h->messages.receivers_n;
        hub_mail_send_delivery(h, g, lease, &there, receipt);
    }
}

/* --- results -------------------------------------------------------------- */

static void answer_unkept(struct hub *h, struct browser_conn *c, uint32_t re)
{
    Pb__Sent sent = PB__SENT__INIT;
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.re = re;
    frame.body_case = PB__RELAY_FRAME__BODY_SENT;
    frame.sent = &sent;
    (void)hub_send(h, c, HUB_CONTROL, &frame);
}

/* Returns why nobody got the message. */
static const char *fault_of(const struct mail_outcome *o,
                            enum baton_status *status)
{
    if (o->busy > 0) {
        *status = BATON_BUSY;
        return "the recipient doesn't read fast enough: try again later";
    }
    if (o->cut > 0) {
        *status = BATON_UNAVAILABLE;
        return "the recipient's relay can't be reached now: try again later. "
               "Workers get no messages";
    }
    *status = BATON_NOT_FOUND;
    return o->apart > 0 ? "the recipient is at another relay, and this one has "
                          "no backplane"
           : o->deaf > 0 ? "the recipient's client is too old for requests"
                         : "no recipient is connected";
}

static void answer(struct hub *h, const struct receipt *r)
{
    const struct mail_outcome *o = &r->outcome;
    const uint32_t re = r->reply_to.re;
    const bool lost = o->busy > 0 || o->cut > 0 || o->apart > 0;
    const bool left = o->sent > 0 || (r->to_all && !lost && o->deaf == 0);
    enum baton_status status = BATON_OK;
    const char *message = left ? "" : fault_of(o, &status);
    if (r->reply_to.subscription != 0) {
        hub_subscription_sent(h, r->reply_to.subscription, status, message);
        return;
    }
    struct browser_conn *c = hub_conn_of(h, r->reply_to.conn);
    if (c == NULL || c->serial != r->reply_to.serial || re == 0) {
        return;
    }
    if (left && r->reply_to.keeps) {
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
    r->mails--;
    if (r->mails == 0) {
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
    r->outcome.sent += status == BATON_OK;
    r->outcome.cut += status == BATON_UNAVAILABLE;
    r->outcome.apart += status == BATON_NOT_FOUND;
    if (r->mails == 1) {
        answer(h, r);
    }
    drop_receipt(r);
}

void hub_mailed(struct hub *h, enum baton_status status)
{
    struct mail *m = h->messages.tried;
    ASSERT(m != NULL);
    h->messages.tried = NULL;
    mail_done(h, m, status);
}

void hub_mail_waits(struct hub *h)
{
    ASSERT(h->messages.tried != NULL);
    append(&h->messages.waiting, h->messages.tried);
    h->messages.tried = NULL;
}

void hub_mail_link_result(struct hub *h, uint64_t lease,
                          enum baton_status status)
{
    struct mails all = h->messages.waiting;
    struct mail *m = NULL;
    h->messages.waiting = (struct mails){0};
    while ((m = take_first(&all)) != NULL) {
        if (m->lease == lease) {
            mail_done(h, m, status);
        } else {
            append(&h->messages.waiting, m);
        }
    }
}

static void drop_mails(struct mails *all)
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
    if (h->messages.tried != NULL) {
        hub_mail_waits(h);
    }
    drop_mails(&h->messages.mails);
    drop_mails(&h->messages.waiting);
}

/* --- a tab's message ------------------------------------------------------ */

void hub_send_direct(struct hub *h, struct hub_group *g,
                     const Pb__KeptMessage *m, struct reply_address reply_to)
{
    struct receipt *receipt = hub_alloc(sizeof *receipt);
    receipt->reply_to = reply_to;
    receipt->mails = 1; /* one for this function, until all are posted */
    receipt->to_all = m->target == PB__TARGET__TARGET_ALL;
    hub_find_receivers(h, g, m);
    spread(h, g, m->delivery, receipt);
    if (receipt->mails == 1) {
        answer(h, receipt);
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
    /* A view from before `since` may still show the tab's previous relay. */
    if (since == 0 || !group_ready(g->cached) ||
        group_revision(g->cached) < since) {
        return SENDER_STAYS;
    }
    struct group_tab now;
    uint64_t cursor = 0;
    while (group_next_tab(g->cached, d->device, &cursor, &now)) {
        if (strcmp(now.tab, d->tab) == 0) {
            const bool stays = now.lease == mail->from || now.lease == 0;
            return stays          ? SENDER_STAYS
                   : now.attached ? SENDER_MOVED
                                  : SENDER_LOST;
        }
    }
    return SENDER_LOST;
}

/* The asking tab of a request learns at once that nobody got it. */
void hub_delivery_receive(struct hub *h, const struct hub_group *g,
                          const Pb__RelayMail *mail)
{
    const Pb__MailDelivery *m = mail->delivery;
    m->delivery->revision = 0; /* only the cluster's order has one */
    m->delivery->keep = false;
    if (hub_subscription_answered(h, g, m->delivery)) {
        return;
    }
    struct mail_outcome o = {0};
    /* An answer has no order: its request waits for it. */
    if (m->delivery->answers == 0 &&
        hub_sender_location(g, mail, m->delivery, m->since) == SENDER_MOVED) {
        h->counts.messages_lost++;
        hub_report_step(h, "lost", m->delivery, 0);
    } else {
        o = deliver(h, g, (struct sessions){m->sessions, m->n_sessions},
                    m->delivery);
    }
    if (o.sent > 0 || !m->bounce) {
        return;
    }
    Pb__Delivery d = PB__DELIVERY__INIT;
    d.answers = m->delivery->request;
    d.failed = PB__FAILURE__FAILURE_UNDELIVERED;
    d.correlation_id = m->delivery->correlation_id;
    struct group_tab to;
    if (m->n_sessions > 0 && group_find_tab(g->cached, m->sessions[0], &to)) {
        d.device = (char *)to.device;
        d.tab = (char *)to.tab;
    }
    Pb__MailDelivery back = PB__MAIL_DELIVERY__INIT;
    back.sessions = &m->delivery->session;
    back.n_sessions = 1;
    back.delivery = &d;
    hub_mail_send_delivery(h, g, mail->from, &back, NULL);
}
