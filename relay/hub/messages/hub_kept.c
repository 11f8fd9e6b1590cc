/* Delivers kept messages from the cluster to this relay's connections, in the
 * cluster's order. hub_messages.h tells the story.
 *
 * state/hub_catchup.c reads a page of messages for several connections at once.
 * This file gives each connection the messages after its cursor, and moves the
 * cursor. The client stores the cursor to resume at any relay. If messages were
 * dropped before the client got them, a Kept frame reports a *gap*.
 *
 * A cursor has a `stream`, which is the cluster's id or 0 for a new client, and
 * a `revision` in that cluster's log. A View is the frame that shows a client
 * its group's devices and leaders. A *contender* is an extra tab that a page
 * opens only to compete for a *slot*, a baton that the app names.
 *
 * A cursor is `behind` if it needs another read, and `in_read` if the pending
 * read is for it. */
#include <stdlib.h>
#include <string.h>

#include "relay/hub/hub_inner.h"

/* Sends the cursor in a Kept frame, unless the client keeps no cursor. `gap`
 * reports lost messages. `caught_up` announces the end of the missed messages,
 * once on each connection. */
static void send_cursor(struct hub *h, struct browser_conn *c, bool gap,
                        bool caught_up)
{
    h->counts.messages_lost += gap;
    if (!c->kept.client_has_cursor) {
        return;
    }
    Pb__Kept kept = PB__KEPT__INIT;
    kept.stream = c->kept.at.stream;
    kept.revision = c->kept.at.revision;
    kept.gap = gap;
    kept.current = caught_up;
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.body_case = PB__RELAY_FRAME__BODY_KEPT;
    frame.kept = &kept;
    (void)hub_send(h, c, HUB_KEPT, &frame);
}

/* Returns the id of the tab's newly opened session, which is also the revision
 * of its opening. Returns UINT64_MAX if the tab has no session, or has resumed
 * an old one. The group cache is searched, too, because the watch may report
 * the session before the answer to the open arrives. */
static uint64_t new_session_of(const struct hub *h, const struct tab *t)
{
    struct group_tab cached;
    uint64_t cursor = 0;
    while (t->state.session == 0 &&
           group_next_tab(t->conn_group->cached, t->device->name, &cursor,
                          &cached)) {
        /* A tag means that the tab's call to the cluster is still
         * unanswered. */
        if (cached.lease == h->lease && t->call.tag != 0 &&
            strcmp(cached.tab, t->name) == 0) {
            return cached.session;
        }
    }
    return tab_is_attached(&t->state) && !t->resumed ? t->state.session
                                                     : UINT64_MAX;
}

/* Returns the cursor for a client that can't resume. A new client's messages
 * begin with its first View, or with its session if that came earlier: other
 * tabs could see the client and send to it from then on. */
static uint64_t first_revision(const struct hub *h,
                               const struct browser_conn *c)
{
    uint64_t revision = group_revision(c->group->cached);
    for (const struct tab *t = c->tabs; t != NULL; t = t->conn_next) {
        if (c->kept.at.stream == 0 && !tab_is_contender(t)) {
            revision = min_u64(revision, new_session_of(h, t));
        }
    }
    return revision;
}

void hub_kept_start(struct hub *h, struct browser_conn *c)
{
    struct kept_cursor *k = &c->kept;
    const bool resumes = k->at.stream == h->cluster;
    /* A cursor of another cluster says nothing about this cluster's
     * messages. */
    const bool gap = !resumes && k->at.stream != 0;
    const bool was_caught_up = k->caught_up;
    const uint64_t revision = resumes ? k->at.revision : first_revision(h, c);
    if (!k->started || gap) {
        const bool is_new = k->client_has_cursor && k->at.stream == 0;
        /* The cursor may be of a recovered cluster, with higher revisions, of
         * which this relay hasn't heard yet. */
        const uint64_t read_to = k->started ? 0 : k->at.revision;
        k->returned_at =
            is_new ? 0 : max_u64(group_revision(c->group->cached), read_to);
    }
    k->at = (struct catchup_cursor){
        .stream = h->cluster,
        .revision = revision,
        .behind = resumes || revision < group_revision(c->group->cached),
    };
    k->started = true;
    k->caught_up = !resumes;
    send_cursor(h, c, gap, k->caught_up && !was_caught_up);
}

/* --- one message ---------------------------------------------------------- */

/* Returns false if the connection gets no frame for the message. */
static bool deliver(struct hub *h, struct browser_conn *c,
                    const Pb__KeptMessage *m, struct fanout *fanout)
{
    const char *device = c->device->name;
    /* A client without a cursor may not drop repeats by their ids, so it
     * doesn't get a message again after its early copy, which came directly
     * during an outage (hub_copies.c). */
    if (!hub_is_for_device(m, device) ||
        (!c->kept.client_has_cursor && hub_copies_has(c, m->delivery->id))) {
        return false;
    }
    /* A client with a cursor gets another device's message even if no receiving
     * tab is open. It may store the message until that tab opens. */
    if (!hub_mark_receivers(c, m) &&
        (!c->kept.client_has_cursor ||
         strcmp(m->delivery->device, device) == 0)) {
        return false;
    }
    m->delivery->recovered = !c->kept.caught_up;
    h->counts.messages_recovered += !c->kept.caught_up;
    return hub_deliver_to(h, c, fanout);
}

/* True if the connection gets a gap instead of this message. */
static bool is_gap(const struct browser_conn *c, const Pb__KeptMessage *m)
{
    /* An older relay writes this marker after it has sent kept messages
     * directly. Devices that were offline have missed those messages. */
    if (m->unkept_ms != 0) {
        return true;
    }
    return m->delivery != NULL && hub_copies_overtook(c, m) &&
           hub_is_for_device(m, c->device->name);
}

/* Delivers the message that the cursor has just passed, if it is for this
 * connection. `m` is NULL if the payload is no KeptMessage. */
static void pass_message(struct hub *h, struct browser_conn *c,
                         const Pb__KeptMessage *m, struct fanout *fanout)
{
    struct kept_cursor *k = &c->kept;
    if (m != NULL && is_gap(c, m)) {
        k->cursor_unsent = false;
        send_cursor(h, c, true, false);
        return;
    }
    /* A Delivery carries its revision, and so moves the client's cursor.
     * Without one, end_page() must send the cursor. */
    k->cursor_unsent =
        m == NULL || m->delivery == NULL || !deliver(h, c, m, fanout);
}

static void deliver_to_group(struct hub *h, struct hub_group *g,
                             const Pb__SharedMessage *kept)
{
    /* Any client of the cluster can post, so decoding may fail. Decoded fields
     * take several times their encoded size. */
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
    struct fanout fanout = {.delivery = m == NULL ? NULL : m->delivery};
    for (struct browser_conn *c = g->conns; c != NULL; c = c->group_next) {
        if (c->kept.at.in_read && c->kept.at.revision < kept->revision) {
            c->kept.at.revision = kept->revision;
            pass_message(h, c, m, &fanout);
        }
    }
    hub_fanout_fini(&fanout);
    free(memory);
}

/* --- one page ------------------------------------------------------------- */

void hub_kept_refused(struct hub *h, struct browser_conn *c)
{
    if (!c->kept.caught_up && conn_ordinary_tabs(c) > 0) {
        c->kept.caught_up = true;
        send_cursor(h, c, true, false);
        send_cursor(h, c, false, true);
    }
}

/* Reports a gap before the page's messages, in three cases: the cluster keeps
 * no messages; the cursor is ahead of the cluster, as after a restore; or the
 * cluster has dropped messages after the cursor. */
static void begin_page(struct hub *h, struct browser_conn *c,
                       const Pb__SharedResult *page)
{
    struct catchup_cursor *cursor = &c->kept.at;
    if (page == NULL) {
        hub_kept_refused(h, c);
    } else if (cursor->revision > page->revision) {
        cursor->revision = page->revision;
        cursor->behind = true;
        send_cursor(h, c, true, false);
    } else if (page->gap && cursor->revision < page->dropped) {
        send_cursor(h, c, true, false);
        c->kept.cursor_unsent = true;
    }
}

/* Sends the cursor if it has passed messages that weren't for this client.
 * Otherwise the client's cursor would stay before those messages, and their
 * expiry would look like a gap. */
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
    if (k->cursor_unsent || (last && !k->caught_up)) {
        send_cursor(h, c, false, last && !k->caught_up);
    }
    k->cursor_unsent = false;
    k->caught_up = k->caught_up || last;
}

void hub_kept_page(struct hub *h, struct hub_group *g,
                   const Pb__SharedResult *page)
{
    if (page != NULL) {
        hub_copies_note_read(g, page->revision);
    }
    for (struct browser_conn *c = g->conns; c != NULL; c = c->group_next) {
        /* If the last tab has left during the read, the messages stay in the
         * cluster until another tab opens. Contenders for slots get no
         * messages. */
        if (c->kept.at.in_read && conn_ordinary_tabs(c) == 0) {
            c->kept.at.in_read = false;
            c->kept.at.behind = true;
        } else if (c->kept.at.in_read) {
            begin_page(h, c, page);
        }
    }
    for (size_t i = 0; page != NULL && i < page->n_messages; i++) {
        deliver_to_group(h, g, page->messages[i]);
    }
    for (struct browser_conn *c = g->conns; c != NULL; c = c->group_next) {
        if (c->kept.at.in_read) {
            end_page(h, c, page);
        }
    }
}
