/* Delivers early copies of kept messages, so that connected devices still hear
 * each other while the cluster is unreachable or full. hub_messages.h tells the
 * story, and hub_writes.c makes the copies.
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
 * docs/internals/design/shared-data.md. */
#include <stdlib.h>

#include "relay/hub/hub_inner.h"

/* A connection's ring of ids doubles from IDS_FIRST to IDS_MAX. The largest
 * ring holds one sender's whole chain (COPIES_MAX in hub_writes.c). */
#define IDS_FIRST 8
#define IDS_MAX   1024
/* A group's ring holds one sender's whole pipeline (STARTED_MAX there). */
#define KEPT_IDS_MAX 128
#define WRITERS_MAX  32
#define MARKS_MAX    32
/* How long a new connection's attach may take while the cluster works. It is
 * below COPIES_AGAIN_MS (hub_writes.c), so a copy's second offer comes later.
 */
#define ATTACH_MS 1000

/* A ring with the ids of the newest copies that a connection has taken, or of a
 * group's newest kept messages or their writers. Its size is a power of two. */
struct copies {
    uint64_t n;            /* all ids so far; the next goes to ids[n % size] */
    uint64_t n_at_restart; /* see hub_copies_restart() */
    uint32_t size;
    uint64_t ids[];
};

/* A copy's position among the messages of its sender. */
struct copy_mark {
    uint64_t sender;
    uint64_t position; /* 0: unknown */
};

/* The highest positions of one sender's copies that a connection has taken. */
struct sender_marks {
    uint64_t sender;
    uint64_t since_restart;
    uint64_t ever;
};

/* Beyond MARKS_MAX senders, a new one replaces the oldest. */
struct copy_marks {
    uint64_t n;
    struct sender_marks all[MARKS_MAX];
};

static bool newest_have(uint64_t n, const struct copies *copies, uint64_t id)
{
    for (uint64_t age = 1; age <= min_u64(n, copies->size); age++) {
        if (copies->ids[(copies->n - age) & (copies->size - 1)] == id) {
            return true;
        }
    }
    return false;
}

static bool ring_has(const struct copies *copies, uint64_t id)
{
    return copies != NULL && newest_have(copies->n, copies, id);
}

bool hub_copies_has(const struct browser_conn *c, uint64_t id)
{
    const struct copies *copies = c->kept.copies;
    return copies != NULL &&
           newest_have(copies->n - copies->n_at_restart, copies, id);
}

/* Makes the first ring from NULL, or doubles a ring that is just full. */
static struct copies *grow(struct copies *copies)
{
    const uint32_t n = copies == NULL ? 0 : copies->size;
    const uint32_t size = n == 0 ? IDS_FIRST : 2 * n;
    copies = realloc(copies, sizeof *copies + size * sizeof *copies->ids);
    ASSERT(copies != NULL);
    copies->n = n;
    copies->n_at_restart = n == 0 ? 0 : copies->n_at_restart;
    copies->size = size;
    return copies;
}

static void remember(uint64_t id, struct copies **ring, uint32_t size_max)
{
    struct copies *copies = *ring;
    if (copies == NULL ||
        (copies->n == copies->size && copies->size < size_max)) {
        copies = grow(copies);
        *ring = copies;
    }
    copies->ids[copies->n % copies->size] = id;
    copies->n++;
}

void hub_copies_restart(struct browser_conn *c)
{
    if (c->kept.copies != NULL) {
        c->kept.copies->n_at_restart = c->kept.copies->n;
    }
    for (size_t i = 0; c->kept.marks != NULL && i < MARKS_MAX; i++) {
        c->kept.marks->all[i].since_restart = 0;
    }
}

void hub_copies_forget(struct browser_conn *c)
{
    free(c->kept.copies);
    free(c->kept.marks);
    c->kept.copies = NULL;
    c->kept.marks = NULL;
}

void hub_copies_forget_group(struct hub_group *g)
{
    free(g->senders.kept);
    free(g->senders.writers);
    g->senders = (struct recent_senders){0};
    g->kept_read_to = 0;
}

/* --- the chain ------------------------------------------------------------ */

/* Returns the revision up to which the connection has all kept messages, sent
 * or queued. The cursor moves only with reads, so it may be old in a quiet
 * group. But the cluster's events report each kept message, the newest at
 * g->newest_kept. For example, with the cursor at 40, the group cache at 90 and
 * no message since 40, the connection is complete up to 90. */
static uint64_t complete_up_to(const struct browser_conn *c)
{
    const struct catchup_cursor *cursor = &c->kept.at;
    const struct hub_group *g = c->group;
    const bool follows_events =
        c->kept.started && c->has_view && group_ready(g->cached);
    const bool awaits_read = cursor->behind || cursor->in_read;
    const bool lacks_message = awaits_read && cursor->revision < g->newest_kept;
    if (!follows_events || lacks_message) {
        return cursor->revision;
    }
    return max_u64(cursor->revision, group_revision(g->cached));
}

/* True if the connection's cursor is beyond all revisions that are known here.
 * Only another relay can have given it that cursor. */
static bool is_ahead_of_relay(const struct browser_conn *c)
{
    const struct hub_group *g = c->group;
    return c->kept.at.revision >
           max_u64(g->kept_read_to, group_revision(g->cached));
}

/* True if the client may have stored messages through another relay before this
 * connection. */
static bool may_have_used_other_relay(const struct browser_conn *c)
{
    return !c->kept.client_has_cursor || is_ahead_of_relay(c);
}

/* Lets a tab that reconnects during an outage go on sending copies. For their
 * `after`, hub_send.c may need a revision since which the tab has used only
 * this relay. The tab's attachment has two such revisions, each 0 if unknown:
 *
 *   since          when the cluster opened or attached the tab's session for
 *                  its connection; a new connection may clear it
 *   earlier_since  the `since` of an earlier connection, which is saved here */
void hub_copies_tab_reconnected(const struct browser_conn *c, struct tab *t)
{
    struct tab_attachment *a = &t->attachment;
    if (may_have_used_other_relay(c)) {
        a->earlier_since = 0;
        return;
    }
    /* A known `since` is the newer revision. But it may be 0 at a second
     * reconnect in the same outage, and then the maximum keeps the saved one.
     */
    a->earlier_since = max_u64(a->earlier_since, a->since);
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
    return d->writer != 0 && conn_has_feature(c, PB__FEATURE__FEATURE_WRITERS);
}

static bool can_receive(const struct hub *h, const struct browser_conn *c)
{
    return conn_ordinary_tabs(c) > 0 && hub_has_space(h, c, HUB_KEPT);
}

static uint64_t message_hash(const Pb__Delivery *d)
{
    return order_name(0, d->device) ^ d->id;
}

static uint64_t sender_hash(const Pb__Delivery *d)
{
    return order_name(0, d->device);
}

/* Returns the highest revision at which this relay may have read a message from
 * the copy's device. An entry that has left the table may have been that
 * device's, so `evicted` counts, too. */
static uint64_t newest_of_sender(const struct recent_senders *senders,
                                 const Pb__MailCopy *copy)
{
    const uint64_t device = sender_hash(copy->message->delivery);
    uint64_t newest = senders->evicted;
    for (size_t i = 0; i < countof(senders->all); i++) {
        if (senders->all[i].device == device) {
            newest = max_u64(newest, senders->all[i].revision);
        }
    }
    return newest;
}

/* True if the sender may be repeating a message whose answer it has missed. It
 * has either reconnected during the outage, or the cluster has kept a message
 * that the sender doesn't count as confirmed. */
static bool may_be_repeat(const struct hub_group *g, const Pb__MailCopy *copy)
{
    return copy->since == 0 ||
           (copy->previous == 0 &&
            ring_has(g->senders.writers, copy->message->delivery->writer) &&
            newest_of_sender(&g->senders, copy) > copy->after);
}

/* Returns the highest revision at which the connection's cursor may have passed
 * a message that this relay has never read. */
static uint64_t newest_unread(const struct browser_conn *c)
{
    const struct hub_group *g = c->group;
    const uint64_t cursor = c->kept.at.revision;
    if (is_ahead_of_relay(c)) {
        return cursor;
    }
    return min_u64(cursor, g->kept_read_to < cursor ? g->newest_kept
                                                    : g->senders.skipped_to);
}

/* True if the copy may be out of order because of such an unread message:
 *
 * - That message may be a later one of the same sender, which the client got
 *   from another relay while the copy was under way.
 * - It may be the copied message itself, if the cluster's answer was lost or
 *   the sender repeats the message. A client that passed it without getting it,
 *   because no receiving tab was open yet, doesn't know its id, but may have
 *   later messages of the sender. */
static bool may_follow_unread(const struct browser_conn *c,
                              const Pb__MailCopy *copy)
{
    const uint64_t unread = newest_unread(c);
    return (copy->later_from != 0 && unread >= copy->later_from) ||
           (copy->kept_from != 0 && unread >= copy->kept_from) ||
           (copy->after < unread && may_be_repeat(c->group, copy));
}

struct copy_origin {
    bool is_mailed;     /* by another relay, so it may have been delayed */
    uint64_t waited_ms; /* as in hub_copies_send(), unless it is mailed */
    /* Later messages of the sender may have arrived here already. */
    bool maybe_overtaken;
};

/* Returns a revision that the cluster hadn't passed when the client returned.
 * Only a tab's attach proves that, since the relay's own revision may be old.
 * If none succeeds, the cluster is probably away, and its revision stands
 * still. */
static uint64_t return_revision(const struct hub *h,
                                const struct browser_conn *c)
{
    uint64_t attached = UINT64_MAX;
    for (const struct tab *t = c->tabs; t != NULL; t = t->conn_next) {
        if (t->attachment.since != 0) {
            attached = min_u64(attached, t->attachment.since);
        }
    }
    const uint64_t known = c->kept.started ? c->kept.returned_at
                                           : group_revision(c->group->cached);
    const bool in_outage =
        attached == UINT64_MAX && h->now_ms >= c->order.began_ms + ATTACH_MS;
    return in_outage ? known : max_u64(known, attached);
}

/* True if the sender may have given up on the copied message before the
 * connection began. The client's earlier connection may then have taken a copy
 * of the sender's next message. A message that still waits is offered again,
 * with a newer proof of that. Relays share no clock, so mail has its proof as a
 * revision. */
static bool may_predate(const struct hub *h, const struct browser_conn *c,
                        const Pb__MailCopy *copy, struct copy_origin origin)
{
    if (c->kept.started && c->kept.returned_at == 0) {
        return false; /* the client's first connection */
    }
    if (!origin.is_mailed) {
        return origin.waited_ms < c->order.began_ms;
    }
    return copy->later_from != 0 && return_revision(h, c) >= copy->later_from;
}

/* A sender without sequence numbers is ordered only by its attachments. */
static struct copy_mark mark_of(const Pb__Delivery *d, uint64_t since)
{
    if (d->writer != 0) {
        return (struct copy_mark){d->writer, d->sequence};
    }
    return (struct copy_mark){order_name(order_name(0, d->device), d->tab),
                              since};
}

static struct sender_marks *find_marks(struct copy_marks *marks,
                                       uint64_t sender)
{
    const uint64_t n = marks == NULL ? 0 : min_u64(marks->n, MARKS_MAX);
    for (uint64_t i = 0; i < n; i++) {
        if (marks->all[i].sender == sender) {
            return &marks->all[i];
        }
    }
    return NULL;
}

/* True if some tab of the connection has a copy of a later message of the
 * sender, but not this message. Tabs from before the last restart have all
 * copies that the connection has ever taken, and drop their repeats. */
static bool is_overtaken(const struct browser_conn *c, struct copy_mark mark,
                         uint64_t id)
{
    const struct sender_marks *marks = find_marks(c->kept.marks, mark.sender);
    if (marks == NULL || mark.position == 0) {
        return false;
    }
    return (mark.position < marks->since_restart && !hub_copies_has(c, id)) ||
           (mark.position < marks->ever && !ring_has(c->kept.copies, id));
}

/* A refusal that doesn't reach the log, as at a write quota, leaves no dedup
 * record. So the cluster can still keep an earlier attempt of that message,
 * which a paused relay has held, after the sender has gone on without it. */
bool hub_copies_overtook(const struct browser_conn *c, const Pb__KeptMessage *m)
{
    return is_overtaken(c, mark_of(m->delivery, m->since), m->delivery->id);
}

/* Checks the order for a client that can't. A sender that has moved starts a
 * new chain at its new relay, and mail from two relays comes in any order.
 * Returns false if the connection has taken a later copy of this sender. */
static bool advance_mark(struct browser_conn *c, struct copy_mark mark,
                         uint64_t id)
{
    if (is_overtaken(c, mark, id)) {
        return false;
    }
    if (mark.position == 0) {
        return true;
    }
    if (c->kept.marks == NULL) {
        c->kept.marks = calloc(1, sizeof *c->kept.marks);
        ASSERT(c->kept.marks != NULL);
    }
    struct sender_marks *marks = find_marks(c->kept.marks, mark.sender);
    if (marks == NULL) {
        marks = &c->kept.marks->all[c->kept.marks->n++ % MARKS_MAX];
        *marks = (struct sender_marks){.sender = mark.sender};
    }
    marks->since_restart = mark.position;
    marks->ever = max_u64(marks->ever, mark.position);
    return true;
}

/* Offers a copy to the group's connections at this relay. Returns true if one
 * of them may be newer than the copy. */
static bool offer_here(struct hub *h, const struct hub_group *g,
                       const Pb__MailCopy *copy, struct copy_origin origin)
{
    const Pb__KeptMessage *m = copy->message;
    Pb__Delivery d = *m->delivery;
    /* `keep` without a revision marks the Delivery as an early copy. */
    d.revision = 0;
    d.keep = true;
    d.target = m->target;
    d.to_tab = m->to_tab;
    struct fanout fanout = {.delivery = &d};
    /* Older relays leave m->since out. */
    const struct copy_mark mark = mark_of(&d, max_u64(m->since, copy->since));
    const bool is_kept = ring_has(g->senders.kept, message_hash(&d));
    bool any_newer = false;
    for (struct browser_conn *c = g->conns; c != NULL; c = c->group_next) {
        const bool checks = client_checks_order(c, &d);
        const bool is_newer = !checks && may_predate(h, c, copy, origin);
        any_newer |= is_newer;
        /* The cursor has passed the message, so it only links the chain. */
        const bool passed =
            !checks && is_kept && complete_up_to(c) >= g->senders.newest;
        const bool keeps_order = checks || passed ||
                                 !(origin.maybe_overtaken || is_kept ||
                                   may_follow_unread(c, copy) || is_newer);
        if (!keeps_order || !can_receive(h, c) || !is_next_in_chain(c, copy)) {
            continue;
        }
        if (!checks && !advance_mark(c, mark, d.id)) {
            continue;
        }
        remember(d.id, &c->kept.copies, IDS_MAX);
        if (!passed && hub_mark_receivers(c, m)) {
            (void)hub_deliver_to(h, c, &fanout);
        }
    }
    hub_fanout_fini(&fanout);
    return any_newer;
}

/* --- copies that later messages may overtake ------------------------------ */

void hub_copies_note_read(struct hub_group *g, uint64_t revision)
{
    uint64_t from = revision;
    for (const struct browser_conn *c = g->conns; c != NULL;
         c = c->group_next) {
        if (c->kept.at.in_read) {
            from = min_u64(from, c->kept.at.revision);
        }
    }
    if (from > g->kept_read_to) {
        g->senders.skipped_to = from;
    }
    g->kept_read_to = revision;
}

/* g->senders has the newest kept revision of a few devices, for
 * newest_of_sender(). A further device replaces the oldest entry. */
void hub_copies_note_kept(struct hub_group *g, const Pb__Delivery *d)
{
    struct recent_senders *senders = &g->senders;
    if (d->revision > senders->newest) {
        senders->newest = d->revision;
        remember(message_hash(d), &senders->kept, KEPT_IDS_MAX);
    }
    if (d->writer != 0 && !ring_has(senders->writers, d->writer)) {
        remember(d->writer, &senders->writers, WRITERS_MAX);
    }
    const uint64_t device = sender_hash(d);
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
 * while the copy is under way, or keeps both and its answers are lost. Such a
 * later message has at least the revision copy->later_from. */
static bool may_be_overtaken(const struct recent_senders *senders,
                             const Pb__MailCopy *copy)
{
    return copy->later_from != 0 &&
           newest_of_sender(senders, copy) >= copy->later_from;
}

bool hub_copies_send(struct hub *h, const struct hub_group *g,
                     Pb__MailCopy *copy, uint64_t waited_ms)
{
    /* Until the cluster has answered once, the relay knows no revocations, so
     * any sender's token may be revoked. */
    if (h->cluster == 0) {
        return false;
    }
    const struct copy_origin own = {.waited_ms = waited_ms,
                                    .maybe_overtaken =
                                        may_be_overtaken(&g->senders, copy)};
    const bool needs_proof = offer_here(h, g, copy, own);
    Pb__RelayMail mail = hub_mail_about(h, g);
    mail.mail_case = PB__RELAY_MAIL__MAIL_COPY;
    mail.copy = copy;
    hub_mail_broadcast(h, g, &mail);
    return needs_proof;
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
        const struct copy_origin mailed = {
            .is_mailed = true,
            .maybe_overtaken = location == SENDER_MAY_HAVE_MOVED ||
                               may_be_overtaken(&g->senders, copy)};
        (void)offer_here(h, g, copy, mailed);
    }
}
