#include "node/timeline/timeline_copy.h"

#include "node/node_state.h"
#include "node/timeline/timeline_page.h"

#define PATIENCE_MS 5000u
#define PAUSE_MS    200u
/* Enough to wait in vain for a few members. */
#define STUCK_MS (4 * PATIENCE_MS)
/* A member that is down may have the rest, and a reboot takes less. */
#define GIVE_UP_MS 3600000u

static void send_message(struct node *n, raft_id to, Pb__TimelineCopy *m)
{
    Pb__PeerFrame frame = PB__PEER_FRAME__INIT;
    frame.version = PROTOCOL_VERSION;
    frame.type = PEER_TIMELINE;
    frame.timeline = m;
    const size_t len = codec_encode(&frame.base, n->frame, FRAME_SCRATCH_BYTES);
    ASSERT(len > 0);
    turn_charge(n, WORK_BYTE, len);
    /* The next question makes up for a lost frame. */
    (void)transport_peer_send(n->transport, to, (struct bytes){n->frame, len});
}

/* --- answering a peer ----------------------------------------------------- */

static bool has_revision(const struct node *n, raft_index revision)
{
    const raft_index from = timeline_known_from(node_timeline_extent(n));
    return from != 0 && from <= revision && revision <= n->applied;
}

/* While the disk read the page, a trim may have shortened our timeline, or our
 * own copy may have lengthened it. The page is complete for the shorter one. */
static const struct timeline_extent *
extent_of_page(const struct node *n, const struct timeline_question *q)
{
    const struct timeline_extent *now = node_timeline_extent(n);
    return timeline_known_from(now) < timeline_known_from(&q->extent)
               ? &q->extent
               : now;
}

static void answer(struct node *n, const struct timeline_question *q,
                   Pb__TimelinePage *page)
{
    const struct timeline_extent *e = extent_of_page(n, q);
    Pb__TimelineCopy m = PB__TIMELINE_COPY__INIT;
    m.ticket = q->ticket;
    m.applied = n->applied;
    m.known_from = timeline_known_from(e);
    m.known_from_ms = timeline_known_ms(e);
    m.has_gap = e->gap_from != 0;
    m.page = has_revision(n, q->to) ? page : NULL;
    send_message(n, q->peer, &m);
}

static void take_question(struct node *n, raft_id peer,
                          const Pb__TimelineCopy *m)
{
    const struct timeline_question q = {peer, m->ticket, m->to,
                                        *node_timeline_extent(n)};
    struct timeline_question *all = n->timeline_copies.questions;
    if (!has_revision(n, m->to)) {
        answer(n, &q, NULL);
        return;
    }
    const struct timeline_range range = {
        .next = m->next,
        .last_partition = TIMELINE_MARKS,
        .from = max_u64(m->from, timeline_known_from(&q.extent)),
        .to = m->to};
    for (size_t i = 0; i < countof(n->timeline_copies.questions); i++) {
        if (all[i].peer == 0) {
            all[i] = q;
            node_timeline_read(n, TAG(TAG_TIMELINE, i), &range,
                               TIMELINE_PAGE_BYTES);
            return;
        }
    }
}

void timeline_copy_read(struct node *n, const struct store_event *event)
{
    struct timeline_question *q =
        &n->timeline_copies.questions[TAG_ID(event->tag)];
    arena_reset(&n->answer);
    answer(n, q, timeline_page_make(event, node_erasures(n), &n->answer));
    q->peer = 0;
}

/* --- asking --------------------------------------------------------------- */

static bool lacks_gap(const struct timeline_copy *c, raft_id member)
{
    for (uint32_t i = 0; i < c->lacking_n; i++) {
        if (c->lacking[i] == member) {
            return true;
        }
    }
    return false;
}

static bool is_up(struct node *n, raft_id member)
{
    const struct catchup *c = node_catchup(n, member);
    return c != NULL && c->up;
}

/* Returns the next member after `after`, in a circle, that may have the gap.
 * With `up`, only one that is connected. 0: there is none. */
static raft_id next_member(struct node *n, raft_id after, bool up)
{
    const struct raft_config *config = raft_config_now(n->raft);
    const struct raft_nodes *sets[] = {&config->voters, &config->voters_old,
                                       &config->learners};
    raft_id best = 0;
    for (size_t i = 0; i < countof(sets); i++) {
        for (uint32_t j = 0; j < sets[i]->n; j++) {
            const raft_id id = sets[i]->ids[j];
            if (id == n->options.id || lacks_gap(&n->timeline_copies.own, id)) {
                continue;
            }
            /* Unsigned differences wrap around. */
            if ((!up || is_up(n, id)) &&
                (best == 0 || id - after - 1 < best - after - 1)) {
                best = id;
            }
        }
    }
    return best;
}

static void ask(struct node *n, raft_id peer)
{
    struct timeline_copy *c = &n->timeline_copies.own;
    Pb__TimelineCopy m = PB__TIMELINE_COPY__INIT;
    /* An answer to an earlier start must not count. */
    m.ticket = n->me.boot << 32 | (uint32_t)++n->timeline_copies.ticket;
    m.from = c->from;
    m.to = c->to;
    m.next = c->next;
    c->peer = peer;
    c->waits = true;
    c->ask_ms = n->now_ms + PATIENCE_MS;
    send_message(n, peer, &m);
}

/* True if the copy still concerns the node's gap. A trim may have taken the
 * gap's beginning. */
static bool is_current(const struct node *n)
{
    const struct timeline_copy *c = &n->timeline_copies.own;
    const struct timeline_extent *e = node_timeline_extent(n);
    return c->to == e->gap_to && c->from <= e->gap_from;
}

void timeline_copy_restart(struct node *n)
{
    const struct timeline_extent *e = node_timeline_extent(n);
    n->timeline_copies.own =
        (struct timeline_copy){.from = e->gap_from,
                               .to = e->gap_to,
                               .complete_from = e->gap_from,
                               .peer = n->options.id,
                               .progress_ms = n->now_ms};
}

bool timeline_copy_goes_on(struct node *n)
{
    const struct timeline_copy *c = &n->timeline_copies.own;
    return node_timeline_extent(n)->gap_from != 0 &&
           (!is_current(n) || (next_member(n, 0, true) != 0 &&
                               n->now_ms < c->progress_ms + STUCK_MS));
}

void timeline_copy_tick(struct node *n)
{
    struct timeline_copy *c = &n->timeline_copies.own;
    if (!is_current(n)) {
        timeline_copy_restart(n);
    }
    if (c->waits && !is_up(n, c->peer)) {
        c->waits = false;
        c->ask_ms = 0;
    }
    if (c->to == 0 || n->now_ms < c->ask_ms || n->applied < c->to ||
        node_installs(n) || turn_is_leaving(n)) {
        return;
    }
    if (next_member(n, 0, false) == 0 ||
        n->now_ms >= c->progress_ms + GIVE_UP_MS) {
        node_log(n, 2, "timeline_begins revision=%llu",
                 (unsigned long long)c->to + 1);
        node_timeline_give_up(n);
        return;
    }
    const raft_id peer = next_member(n, c->peer, true);
    if (peer != 0) {
        ask(n, peer);
    }
}

/* --- taking an answer ----------------------------------------------------- */

/* False: the page was taken only up to `next`, if at all. */
static bool take_page(struct node *n, const Pb__TimelinePage *page)
{
    struct timeline_copy *c = &n->timeline_copies.own;
    const struct timeline_writer w = node_timeline_writer(n);
    const raft_index from = node_timeline_extent(n)->from;
    arena_reset(&n->answer);
    turn_charge(n, WORK_REPLAYED, page->records_bytes);
    node_batch_changed(n);
    struct timeline_page_reader r = timeline_page_open(page, &n->answer);
    while (timeline_page_next(&r)) {
        const raft_index revision = timeline_revision(r.key);
        if (r.record->erasure.len > 0 && node_timeline_has_own(n) &&
            !node_erase_missed(n, codec_bytes(r.record->erasure))) {
            c->next = r.key;
            return false;
        }
        if (revision >= from && revision <= c->to) {
            (void)timeline_erase(node_erasures(n), r.key, r.record);
            (void)timeline_put(&w, r.key, r.record);
        }
    }
    n->counters.undecodable += r.malformed;
    c->next = r.malformed ? c->next : page->next;
    return !r.malformed;
}

static void finish(struct node *n)
{
    const struct timeline_copy *c = &n->timeline_copies.own;
    node_log(n, 2, "timeline_copied from=%llu to=%llu ms=%llu",
             (unsigned long long)c->complete_from, (unsigned long long)c->to,
             (unsigned long long)node_timeline_gap_ms(n));
    node_timeline_filled(n, c->complete_from, c->complete_from_ms);
}

static void take_answer(struct node *n, const Pb__TimelineCopy *m)
{
    struct timeline_copy *c = &n->timeline_copies.own;
    c->waits = false;
    c->ask_ms = n->now_ms + PAUSE_MS;
    if (m->page == NULL || m->known_from > c->to) {
        if (!m->has_gap && m->applied >= c->to &&
            c->lacking_n < countof(c->lacking)) {
            c->lacking[c->lacking_n++] = c->peer;
        }
        return;
    }
    /* Such a peer may have names that we have finished erasing. */
    if (m->applied < node_erase_finished(n) || node_installs(n) ||
        store_lags(n->store) || store_room(n->store) < FRAME_PEER_BYTES_MAX) {
        return;
    }
    if (m->known_from > c->complete_from) {
        c->complete_from = m->known_from;
        c->complete_from_ms = m->known_from_ms;
    }
    c->progress_ms = n->now_ms;
    const bool taken = take_page(n, m->page);
    node_erase_save_missed(n);
    if (taken && c->next == 0) {
        finish(n);
    } else if (taken) {
        ask(n, c->peer);
    }
}

void timeline_copy_heard(struct node *n, raft_id from,
                         const Pb__TimelineCopy *m)
{
    const struct timeline_copies *t = &n->timeline_copies;
    if (m == NULL || m->from > m->to || m->to > TIMELINE_REVISION_MAX) {
        n->counters.undecodable++;
    } else if (!node_is_member(n, from) || turn_is_leaving(n)) {
        return;
    } else if (m->to != 0) {
        take_question(n, from, m);
    } else if (t->own.waits && from == t->own.peer && is_current(n) &&
               m->ticket == (n->me.boot << 32 | (uint32_t)t->ticket)) {
        take_answer(n, m);
    }
}
