/* Delivers kept messages in the cluster's order, and reports gaps. */
#include <stdlib.h>
#include <string.h>

#include "relay/hub/hub_inner.h"

static void tell_cursor(struct hub *h, struct browser_conn *c, bool gap,
                        bool current)
{
    h->counts.messages_lost += gap;
    if (!c->kept.client_has_cursor) {
        return;
    }
    Pb__Kept kept = PB__KEPT__INIT;
    kept.stream = c->kept.at.stream;
    kept.revision = c->kept.at.revision;
    kept.gap = gap;
    kept.current = current;
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.body_case = PB__RELAY_FRAME__BODY_KEPT;
    frame.kept = &kept;
    (void)hub_send(h, c, HUB_KEPT, &frame);
}

/* The watch may report a tab's new session before the cluster's answer does.
 * UINT64_MAX: it has none. */
static uint64_t new_session_of(const struct hub *h, const struct tab *t)
{
    struct group_tab seen;
    uint64_t cursor = 0;
    while (t->state.session == 0 &&
           group_next_tab(t->user->cached, t->device->name, &cursor, &seen)) {
        if (seen.lease == h->lease && t->call.tag != 0 &&
            strcmp(seen.tab, t->name) == 0) {
            return seen.session;
        }
    }
    return tab_is_attached(&t->state) && !t->resumed ? t->state.session
                                                     : UINT64_MAX;
}

/* A new client's messages begin with its first view, or with its new session
 * if that came earlier: others could see it from then on. */
static uint64_t first_revision(const struct hub *h,
                               const struct browser_conn *c)
{
    uint64_t revision = group_revision(c->group->cached);
    for (const struct tab *t = c->tabs; t != NULL; t = t->conn_next) {
        if (c->kept.at.stream == 0 && !t->is_contender) {
            revision = min_u64(revision, new_session_of(h, t));
        }
    }
    return revision;
}

void hub_kept_start(struct hub *h, struct browser_conn *c)
{
    struct kept_cursor *k = &c->kept;
    const bool resumes = k->at.stream == h->cluster;
    const bool gap = !resumes && k->at.stream != 0;
    const bool was_current = k->current;
    const uint64_t revision = resumes ? k->at.revision : first_revision(h, c);
    k->at = (struct catchup_cursor){
        .stream = h->cluster,
        .revision = revision,
        .behind = resumes || revision < group_revision(c->group->cached),
    };
    k->started = true;
    k->current = !resumes;
    tell_cursor(h, c, gap, k->current && !was_current);
}

/* --- one message ---------------------------------------------------------- */

/* False: the message isn't for this connection. */
static bool deliver(struct hub *h, struct browser_conn *c,
                    const Pb__KeptMessage *m)
{
    const char *device = c->device->name;
    /* A client without a cursor may not know ids either. */
    if (!hub_is_for_device(m, device) ||
        (!c->kept.client_has_cursor && hub_copies_has(c, m->delivery->id))) {
        return false;
    }
    /* A client with a cursor may keep it for a tab that is still to open. */
    if (!hub_mark_receivers(c, m) &&
        (!c->kept.client_has_cursor ||
         strcmp(m->delivery->device, device) == 0)) {
        return false;
    }
    m->delivery->recovered = !c->kept.current;
    h->counts.messages_recovered += !c->kept.current;
    return hub_deliver_to(h, c, m->delivery);
}

/* `m` is NULL if the payload is no KeptMessage. */
static void take(struct hub *h, struct browser_conn *c, uint64_t revision,
                 const Pb__KeptMessage *m)
{
    struct kept_cursor *k = &c->kept;
    k->at.revision = revision;
    if (m != NULL && m->unkept_ms != 0) {
        k->untold = false;
        tell_cursor(h, c, true, false); /* an older relay has lost messages */
        return;
    }
    k->untold = m == NULL || m->delivery == NULL || !deliver(h, c, m);
}

static void spread(struct hub *h, struct hub_group *g,
                   const Pb__SharedMessage *kept)
{
    /* Any client of the cluster can post, so the payload may be anything. */
    const size_t n = 4096 + 16 * kept->payload.len;
    uint8_t *memory = malloc(n);
    ASSERT(memory != NULL);
    struct arena a;
    arena_init(&a, memory, n);
    const Pb__KeptMessage *m = (const Pb__KeptMessage *)codec_decode(
        &pb__kept_message__descriptor, codec_bytes(kept->payload), &a);
    if (m != NULL && m->delivery != NULL) {
        m->delivery->revision = kept->revision;
        m->delivery->target = m->target;
        m->delivery->to_tab = m->to_tab;
        hub_copies_note_kept(g, m->delivery);
    }
    for (struct browser_conn *c = g->conns; c != NULL; c = c->group_next) {
        if (c->kept.at.in_read && c->kept.at.revision < kept->revision) {
            take(h, c, kept->revision, m);
        }
    }
    free(memory);
}

/* --- one page ------------------------------------------------------------- */

static void begin_page(struct hub *h, struct browser_conn *c,
                       const Pb__SharedResult *page)
{
    struct catchup_cursor *p = &c->kept.at;
    if (page == NULL) {
        if (!c->kept.current) {
            tell_cursor(h, c, true, false);
        }
    } else if (p->revision > page->revision) {
        p->revision = page->revision;
        p->behind = true;
        tell_cursor(h, c, true, false);
    } else if (page->gap && p->revision < page->dropped) {
        tell_cursor(h, c, true, false);
        c->kept.untold = true;
    }
}

/* The client also learns of messages that weren't for it. Otherwise its cursor
 * would stay before them, and their expiry would look like a gap. */
static void end_page(struct hub *h, struct browser_conn *c,
                     const Pb__SharedResult *page)
{
    struct kept_cursor *k = &c->kept;
    const bool last = page == NULL || page->next == 0;
    if (page != NULL && last) {
        k->at.revision = page->revision;
    }
    k->at.in_read = false;
    k->at.behind = k->at.behind || !last;
    if (k->untold || (last && !k->current)) {
        tell_cursor(h, c, false, last && !k->current);
    }
    k->untold = false;
    k->current = k->current || last;
}

void hub_kept_page(struct hub *h, struct hub_group *g,
                   const Pb__SharedResult *page)
{
    g->read_to = page == NULL ? g->read_to : page->revision;
    for (struct browser_conn *c = g->conns; c != NULL; c = c->group_next) {
        if (c->kept.at.in_read && c->tabs_n == c->slots_n) {
            c->kept.at.in_read = false; /* its last tab has left meanwhile */
            c->kept.at.behind = true;
        } else if (c->kept.at.in_read) {
            begin_page(h, c, page);
        }
    }
    for (size_t i = 0; page != NULL && i < page->n_messages; i++) {
        spread(h, g, page->messages[i]);
    }
    for (struct browser_conn *c = g->conns; c != NULL; c = c->group_next) {
        if (c->kept.at.in_read) {
            end_page(h, c, page);
        }
    }
}
