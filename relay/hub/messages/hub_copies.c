/* Delivers early copies of kept messages, so that connected devices still hear
 * each other while the cluster is unreachable or full. hub_messages.h tells the
 * story, and state/hub_writer.c makes the copies.
 *
 * A *kept* message normally reaches its receivers through the cluster's log.
 * Its *early copy* goes straight from relay to relay, before the cluster has
 * confirmed the message.
 *
 * A copy must not overtake an earlier message of its sender. So the copies form
 * a chain, through two fields of MailCopy:
 *
 *   sender's messages:   kept ... kept | 1 <-- 2 <-- 3     unconfirmed
 *                             `after` -'   `previous`
 *
 * A connection takes the first copy if it has all kept messages up to `after`,
 * and each later copy if it has taken the previous one. It also takes copies
 * for other devices, without a frame, because they are links of that chain. See
 * docs/internals/adr/0035-early-copies.md. */
#include <stdlib.h>

#include "relay/hub/hub_inner.h"

/* A connection's ring of ids doubles from IDS_FIRST to IDS_MAX. The largest
 * ring holds one sender's whole chain (COPIES_MAX in hub_writer.c). */
#define IDS_FIRST 8
#define IDS_MAX   1024

/* A ring with the ids of the newest copies that a connection has taken. */
struct copies {
    uint64_t n; /* all ids so far; the next goes to ids[n % size] */
    uint32_t size;
    uint64_t ids[];
};

bool hub_copies_has(const struct browser_conn *c, uint64_t id)
{
    const struct copies *copies = c->kept.copies;
    const uint64_t n = copies == NULL ? 0 : min_u64(copies->n, copies->size);
    for (uint64_t i = 0; i < n; i++) {
        if (copies->ids[i] == id) {
            return true;
        }
    }
    return false;
}

static void remember(struct browser_conn *c, uint64_t id)
{
    struct copies *copies = c->kept.copies;
    if (copies == NULL ||
        (copies->n == copies->size && copies->size < IDS_MAX)) {
        const uint32_t n = copies == NULL ? 0 : copies->size;
        const uint32_t size = n == 0 ? IDS_FIRST : 2 * n;
        copies = realloc(copies, sizeof *copies + size * sizeof *copies->ids);
        ASSERT(copies != NULL);
        copies->n = n;
        copies->size = size;
        c->kept.copies = copies;
    }
    copies->ids[copies->n % copies->size] = id;
    copies->n++;
}

void hub_copies_forget(struct browser_conn *c)
{
    free(c->kept.copies);
    c->kept.copies = NULL;
}

/* Returns the revision up to which the connection has all kept messages, sent
 * or queued. The cursor moves only with reads, so it may be old in a quiet
 * group. But the cluster's events report each kept message, the newest at
 * g->kept_at. For example, with the cursor at 40, the group cache at 90 and no
 * message since 40, the connection is complete up to 90. */
static uint64_t complete_up_to(const struct browser_conn *c)
{
    const struct catchup_cursor *cursor = &c->kept.at;
    const struct hub_group *g = c->group;
    const bool current =
        (!cursor->behind && !cursor->in_read) || cursor->revision >= g->kept_at;
    return c->kept.started && c->has_view && group_ready(g->cached) && current
               ? max_u64(cursor->revision, group_revision(g->cached))
               : cursor->revision;
}

/* Lets a tab that reconnects during an outage go on sending copies. For their
 * `after`, hub_send.c may need a revision since which the tab has used only
 * this relay. The tab's attachment has two such revisions, each 0 if unknown:
 *
 *   since        when the cluster opened or attached the tab's session for
 *                its connection; a new connection may clear it
 *   here_since   the `since` of an earlier connection, which is saved here */
void hub_copies_tab_reconnected(const struct browser_conn *c, struct tab *t)
{
    const struct hub_group *g = c->group;
    /* The tab may have used another relay between its two connections. If that
     * relay reached the cluster, it gave the tab a cursor beyond both our last
     * read of kept messages (read_to) and our group cache. */
    const bool stayed =
        c->kept.client_has_cursor &&
        c->kept.at.revision <= max_u64(g->read_to, group_revision(g->cached));
    /* A known `since` is the newer revision. But it may be 0 at a second
     * reconnect in the same outage, and then the maximum keeps the saved one.
     */
    t->attachment.here_since =
        stayed ? max_u64(t->attachment.here_since, t->attachment.since) : 0;
}

static bool is_next_in_chain(const struct browser_conn *c,
                             const Pb__MailCopy *copy)
{
    if (hub_copies_has(c, copy->message->delivery->id)) {
        return false;
    }
    return copy->previous != 0 ? hub_copies_has(c, copy->previous)
                               : complete_up_to(c) >= copy->after;
}

/* True if the client itself drops this message when it already has a later
 * message of the same sender. That needs a sender that numbers its messages;
 * d->writer identifies that sender. */
static bool client_checks_order(const struct browser_conn *c,
                                const Pb__Delivery *d)
{
    return d->writer != 0 && (c->features & PB__FEATURE__FEATURE_WRITERS) != 0;
}

/* Offers a copy to the group's connections at this relay, except those that
 * have no ordinary tab (the slots_n others only compete for named batons). With
 * `maybe_overtaken`, later messages of the sender may have arrived already. */
static void offer_here(struct hub *h, const struct hub_group *g,
                       const Pb__MailCopy *copy, bool maybe_overtaken)
{
    const Pb__KeptMessage *m = copy->message;
    Pb__Delivery d = *m->delivery;
    /* `keep` without a revision marks the Delivery as an early copy. */
    d.revision = 0;
    d.keep = true;
    d.target = m->target;
    d.to_tab = m->to_tab;
    for (struct browser_conn *c = g->conns; c != NULL; c = c->group_next) {
        if (c->tabs_n == c->slots_n || !hub_has_space(h, c, HUB_KEPT) ||
            !is_next_in_chain(c, copy) ||
            (maybe_overtaken && !client_checks_order(c, &d))) {
            continue;
        }
        remember(c, d.id);
        if (hub_mark_receivers(c, m)) {
            (void)hub_deliver_to(h, c, &d);
        }
    }
}

void hub_copies_send(struct hub *h, const struct hub_group *g,
                     Pb__MailCopy *copy)
{
    /* Until the cluster has answered once, the relay knows no revocations, so
     * any sender's token may be revoked. */
    if (h->cluster == 0) {
        return;
    }
    offer_here(h, g, copy, false);
    Pb__RelayMail mail = hub_mail_about(h, g);
    mail.mail_case = PB__RELAY_MAIL__MAIL_COPY;
    mail.copy = copy;
    hub_mail_broadcast(h, g, &mail);
}

/* g->senders has the newest kept revision of a few devices, for
 * may_be_overtaken(). order_name() only serves as a hash of the device's
 * name. */
void hub_copies_note_kept(struct hub_group *g, const Pb__Delivery *d)
{
    struct recent_senders *senders = &g->senders;
    const uint64_t device = order_name(0, d->device);
    struct recent_sender *oldest = &senders->all[0];
    for (size_t i = 0; i < countof(senders->all); i++) {
        struct recent_sender *sender = &senders->all[i];
        if (sender->device == device) {
            sender->revision = max_u64(sender->revision, d->revision);
            return;
        }
        oldest = sender->revision < oldest->revision ? sender : oldest;
    }
    senders->evicted = max_u64(senders->evicted, oldest->revision);
    *oldest = (struct recent_sender){device, d->revision};
}

/* True if this relay may have read a later message of the copy's sender. That
 * happens if the cluster refuses the copied message and keeps the next one
 * while the copy is under way. Such a later message has at least the revision
 * copy->later_from. An entry that has left the table may have been this
 * sender's, so `evicted` counts, too. */
static bool may_be_overtaken(const struct recent_senders *senders,
                             const Pb__MailCopy *copy)
{
    const uint64_t device = order_name(0, copy->message->delivery->device);
    uint64_t newest = senders->evicted;
    for (size_t i = 0; i < countof(senders->all); i++) {
        if (senders->all[i].device == device) {
            newest = max_u64(newest, senders->all[i].revision);
        }
    }
    return copy->later_from != 0 && newest >= copy->later_from;
}

void hub_copies_receive(struct hub *h, const struct hub_group *g,
                        const Pb__RelayMail *mail)
{
    const Pb__MailCopy *copy = mail->copy;
    if (copy->message == NULL || copy->message->delivery == NULL) {
        return;
    }
    /* If the sending tab has moved to another relay, its later messages may
     * have arrived from there already, so the copy is dropped. copy->since is
     * the revision at which the tab got its session at the mailing relay; an
     * older group cache can't show a move. */
    const enum sender_location location =
        hub_sender_location(g, mail, copy->message->delivery, copy->since);
    if (location != SENDER_MOVED) {
        offer_here(h, g, copy,
                   location == SENDER_MAY_HAVE_MOVED ||
                       may_be_overtaken(&g->senders, copy));
    }
}
