/* Gives early copies of kept messages to the connections that may have them
 * (docs/internals/adr/0035-early-copies.md).
 *
 *   sender's messages:   kept ... kept | 1 <-- 2 <-- 3     unconfirmed
 *                             `after` -'   `previous`
 *
 * A connection takes the first copy if it has all kept messages up to `after`,
 * and each later copy if it has taken the previous one. It also takes copies
 * for other devices, without a frame, because they are links of that chain. */
#include <stdlib.h>

#include "relay/hub/hub_inner.h"

#define IDS_FIRST 8
/* more than one sender's copies (COPIES_MAX); a power of two times IDS_FIRST */
#define IDS_MAX 1024

/* The ids of the newest copies that a connection has taken. */
struct copies {
    uint64_t n; /* all so far; ids[n % size] is the next place */
    uint32_t size;
    uint64_t ids[];
};

bool hub_copies_has(const struct browser_conn *c, uint64_t id)
{
    const struct copies *taken = c->kept.copies;
    const uint64_t n = taken == NULL ? 0 : min_u64(taken->n, taken->size);
    for (uint64_t i = 0; i < n; i++) {
        if (taken->ids[i] == id) {
            return true;
        }
    }
    return false;
}

static void remember(struct browser_conn *c, uint64_t id)
{
    struct copies *taken = c->kept.copies;
    if (taken == NULL || (taken->n == taken->size && taken->size < IDS_MAX)) {
        const uint32_t n = taken == NULL ? 0 : taken->size;
        const uint32_t size = n == 0 ? IDS_FIRST : 2 * n;
        taken = realloc(taken, sizeof *taken + size * sizeof *taken->ids);
        ASSERT(taken != NULL);
        taken->n = n;
        taken->size = size;
        c->kept.copies = taken;
    }
    taken->ids[taken->n % taken->size] = id;
    taken->n++;
}

void hub_copies_forget(struct browser_conn *c)
{
    free(c->kept.copies);
    c->kept.copies = NULL;
}

/* The connection has all kept messages up to the result, or has them in its
 * queue. Its cursor moves only with reads, but the watch reports each message
 * that would need one. */
static uint64_t complete_to(const struct browser_conn *c)
{
    const struct catchup_cursor *p = &c->kept.at;
    const struct hub_group *g = c->group;
    const bool current =
        (!p->behind && !p->in_read) || p->revision >= g->kept_at;
    return c->kept.started && c->has_view && group_ready(g->cached) && current
               ? max_u64(p->revision, group_revision(g->cached))
               : p->revision;
}

/* A relay that has the cluster would have given the client a later cursor. */
void hub_copies_tab_reconnected(const struct browser_conn *c, struct tab *t)
{
    const struct hub_group *g = c->group;
    const bool stayed =
        c->kept.client_has_cursor &&
        c->kept.at.revision <= max_u64(g->read_to, group_revision(g->cached));
    t->attachment.here_since =
        stayed ? max_u64(t->attachment.here_since, t->attachment.since) : 0;
}

static bool is_next(const struct browser_conn *c, const Pb__MailCopy *copy)
{
    if (hub_copies_has(c, copy->message->delivery->id)) {
        return false;
    }
    return copy->previous != 0 ? hub_copies_has(c, copy->previous)
                               : complete_to(c) >= copy->after;
}

/* True if the client drops the message after a later one of its sender. */
static bool sees_order(const struct browser_conn *c, const Pb__Delivery *d)
{
    return d->writer != 0 && (c->features & PB__FEATURE__FEATURE_WRITERS) != 0;
}

/* `doubtful`: later messages of the sender may have arrived already. */
static void deliver(struct hub *h, const struct hub_group *g,
                    const Pb__MailCopy *copy, bool doubtful)
{
    const Pb__KeptMessage *m = copy->message;
    Pb__Delivery d = *m->delivery;
    d.revision = 0;
    d.keep = true;
    d.target = m->target;
    d.to_tab = m->to_tab;
    for (struct browser_conn *c = g->conns; c != NULL; c = c->group_next) {
        if (c->tabs_n == c->slots_n || !hub_has_space(h, c, HUB_KEPT) ||
            !is_next(c, copy) || (doubtful && !sees_order(c, &d))) {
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
    if (h->cluster == 0) {
        return; /* without a first answer, any page may have a revoked token */
    }
    deliver(h, g, copy, false);
    Pb__RelayMail mail = hub_mail_about(h, g);
    mail.mail_case = PB__RELAY_MAIL__MAIL_COPY;
    mail.copy = copy;
    hub_mail_broadcast(h, g, &mail);
}

void hub_copies_note_kept(struct hub_group *g, const Pb__Delivery *d)
{
    struct recent_senders *s = &g->senders;
    const uint64_t device = order_name(0, d->device);
    struct recent_sender *oldest = &s->all[0];
    for (size_t i = 0; i < countof(s->all); i++) {
        struct recent_sender *one = &s->all[i];
        if (one->device == device) {
            one->revision = max_u64(one->revision, d->revision);
            return;
        }
        oldest = one->revision < oldest->revision ? one : oldest;
    }
    s->evicted = max_u64(s->evicted, oldest->revision);
    *oldest = (struct recent_sender){device, d->revision};
}

/* The cluster may have refused the copy's message, and kept a later one. */
static bool may_be_passed(const struct recent_senders *s,
                          const Pb__MailCopy *copy)
{
    const uint64_t device = order_name(0, copy->message->delivery->device);
    uint64_t newest = s->evicted;
    for (size_t i = 0; i < countof(s->all); i++) {
        if (s->all[i].device == device) {
            newest = max_u64(newest, s->all[i].revision);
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
    const enum sender_location place =
        hub_sender_location(g, mail, copy->message->delivery, copy->since);
    if (place != SENDER_MOVED) {
        deliver(h, g, copy,
                place == SENDER_LOST || may_be_passed(&g->senders, copy));
    }
}
