/* Checks that the cursors and sessions that a client brings belong to its
 * token's user, and buffers the client's frames until that is known.
 * hub_owner.h explains the danger and the three checks.
 *
 * The danger is a page that reconnects with a new user's token, but with the
 * previous user's data. A *cursor* says how far the page has read: a stream id
 * and a revision. */
#include "relay/hub/sessions/hub_owner.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "domain/canon.h"
#include "domain/retry.h"
#include "relay/hub/hub_inner.h"

/* A cursor's stream id is normally the cluster's id. A *marked* id also reveals
 * the user, and begins with the constant MARK. A relay that has just started
 * doesn't know the cluster's id, so the user's hash has bits of its own.
 *
 *   | MARK: 20 bits | hash of the user: 24 | hash of the cluster's id: 20 | */
#define MARK         0xba701ull
#define MARK_SHIFT   44
#define USER_BITS    24
#define CLUSTER_BITS 20

/* Space for "NAMESPACE/GROUP". */
#define USER_BYTES (2 * NAME_BYTES_MAX + 2)
/* The buffer takes as many frames as a page's library queues. */
#define BUFFERED_MAX 1000
const char hub_other_user[] =
    "the token is for another user than this client's: connect with a new "
    "client";

/* --- the hello ------------------------------------------------------------ */

static void name_user(const struct hub_group *group, char out[USER_BYTES])
{
    const int n = snprintf(out, USER_BYTES, "%s/%s", group->ns->name,
                           group_name(group->cached));
    ASSERT(n > 0);
    ASSERT(n < USER_BYTES);
}

uint64_t hub_owner_mark(const struct hub_group *group, uint64_t stream)
{
    char user[USER_BYTES];
    name_user(group, user);
    const XXH64_hash_t of_user = XXH3_64bits(user, strlen(user));
    const XXH64_hash_t of_cluster = XXH3_64bits_withSeed("", 0, stream);
    return MARK << MARK_SHIFT | of_user >> (64 - USER_BITS) << CLUSTER_BITS |
           of_cluster >> (64 - CLUSTER_BITS);
}

/* The cluster's own id may begin with MARK by chance, and is no mark then.
 * Marks are compared without their low CLUSTER_BITS, so that only the user
 * counts, and any cluster's id will do for hub_owner_mark(). */
bool hub_owner_hello(const struct hub *h, const struct hub_group *group,
                     const Pb__TabHello *hello, struct conn_owner *out)
{
    char user[USER_BYTES];
    name_user(group, user);
    const bool named = hello->user[0] != '\0';
    /* A client sends "*" until its first Welcome has named the user. */
    const bool by_name = named && strcmp(hello->user, "*") != 0;
    const bool by_mark =
        hello->stream >> MARK_SHIFT == MARK && hello->stream != h->cluster;
    const bool other_name = by_name && strcmp(hello->user, user) != 0;
    const bool other_mark =
        by_mark && hello->stream >> CLUSTER_BITS !=
                       hub_owner_mark(group, 0) >> CLUSTER_BITS;
    if (other_name || other_mark) {
        return false;
    }
    *out = (struct conn_owner){
        .named = named, .proven = by_name || by_mark, .stream = hello->stream};
    return true;
}

void hub_owner_unmark(const struct hub *h, struct browser_conn *c)
{
    const uint64_t marked = hub_owner_mark(c->group, h->cluster);
    if (c->stream == marked) {
        c->stream = h->cluster;
    }
    if (c->kept.at.stream == marked) {
        c->kept.at.stream = h->cluster;
    }
}

/* --- sessions ------------------------------------------------------------- */

/* Members share the group and the device of a room's slot, so only a
 * contender's name shows whose session it is. */
static bool is_room_contender(const struct tab *t)
{
    return tab_is_contender(t) && t->conn_group->is_room;
}

bool hub_owner_unknown(const struct tab *t, uint64_t session)
{
    struct group_tab found;
    const struct hub_group *group = t->device->group;
    return session != 0 &&
           (!group_find_tab(group->cached, session, &found) ||
            (group->is_room && strcmp(found.device, t->device->name) != 0) ||
            (is_room_contender(t) && strcmp(found.tab, t->name) != 0));
}

/* Compares names by their canonical forms, because the cluster may have stored
 * another Unicode spelling. */
static bool is_same_name(const char *a, const char *b)
{
    uint8_t buffers[2][NAME_BYTES_MAX + 1];
    struct canon_fault error;
    const struct bytes x = canon_name(
        codec_text(a), (struct canon_buffer){buffers[0], sizeof buffers[0]},
        &error);
    const struct bytes y = canon_name(
        codec_text(b), (struct canon_buffer){buffers[1], sizeof buffers[1]},
        &error);
    return x.data == NULL || y.data == NULL
               ? strcmp(a, b) == 0
               : x.n == y.n && memcmp(x.data, y.data, x.n) == 0;
}

bool hub_owner_learn(struct tab *t, const struct baton_reply *r)
{
    ASSERT(tab_is_unchecked(&t->state));
    if (status_is_temporary(r->status)) {
        /* Clearing alive_ms makes the retry wait for the tab's next echo. A tab
         * that has left sends no echo, so it keeps the value. */
        t->liveness.alive_ms =
            tab_is_open(&t->state) ? 0 : t->liveness.alive_ms;
        return false;
    }
    const struct hub_group *group = t->device->group;
    const struct baton_session *s =
        r->status == BATON_OK && r->sessions_n == 1 ? r->sessions : NULL;
    /* A room has several users, so there the device must match, too. */
    const bool own =
        s != NULL && is_same_name(s->namespace_name, group->ns->name) &&
        is_same_name(s->group, group_name(group->cached)) &&
        (!group->is_room || is_same_name(s->device, t->device->name)) &&
        (!is_room_contender(t) || is_same_name(s->tab, t->name));
    /* A restricted tab may not lead, and the session might hold a baton. */
    tab_state_check(&t->state, own && !t->restricted);
    /* A new cluster reuses the old cluster's ids for unrelated tabs. So the
     * session reveals another user only if it also has this tab's name. */
    return s != NULL && !own && is_same_name(s->tab, t->name);
}

bool hub_owner_outlived_cluster(const struct hub *h,
                                const struct browser_conn *c)
{
    return c != NULL && c->owner.proven && c->owner.stream != 0 &&
           c->owner.stream != h->cluster &&
           c->owner.stream != hub_owner_mark(c->group, h->cluster);
}

/* --- frames that wait ----------------------------------------------------- */

/* True while the connection's user depends on a session that is still
 * unchecked. */
static bool awaits_check(const struct browser_conn *c)
{
    const struct tab *t = c->owner.proven ? NULL : c->tabs;
    while (t != NULL && !tab_is_unchecked(&t->state)) {
        t = t->conn_next;
    }
    return t != NULL;
}

/* True if the frame brings data to the user's other devices. */
static bool reaches_others(const Pb__TabFrame *frame)
{
    switch (frame->op_case) {
    case PB__TAB_FRAME__OP_HELLO:
        return frame->hello->n_sends > 0;
    case PB__TAB_FRAME__OP_UPDATE:
        return frame->update->set_activity;
    case PB__TAB_FRAME__OP_SEND:
    case PB__TAB_FRAME__OP_CLAIM:
    case PB__TAB_FRAME__OP_PUT:
        return true;
    default:
        return false;
    }
}

bool hub_owner_buffer(struct hub *h, struct browser_conn *c,
                      const Pb__TabFrame *frame)
{
    if (!reaches_others(frame) || !awaits_check(c)) {
        return false;
    }
    uint64_t bytes = 0;
    uint32_t n = 0;
    struct buffered_frame **at = &c->owner.buffered;
    for (; *at != NULL; at = &(*at)->next) {
        bytes += (*at)->frame->n;
        n++;
    }
    if (n >= BUFFERED_MAX || bytes > h->o.queue_bytes) {
        hub_answer(h, c, frame->id, BATON_BUSY,
                   "too many requests wait for the tab's session: try again");
        hub_order_refused(c);
        return true;
    }
    *at = hub_alloc(sizeof **at);
    (*at)->frame = hub_packet(&frame->base);
    (*at)->correlation = h->correlation;
    (*at)->re = frame->op_case == PB__TAB_FRAME__OP_HELLO ? 0 : frame->id;
    return true;
}

bool hub_owner_can_release(const struct browser_conn *c)
{
    return c->owner.buffered != NULL && !awaits_check(c) && !conn_is_closing(c);
}

void hub_owner_drop_first(struct browser_conn *c)
{
    struct buffered_frame *f = c->owner.buffered;
    c->owner.buffered = f->next;
    hub_packet_drop(f->frame);
    free(f);
}

void hub_owner_abandon(struct hub *h, struct browser_conn *c)
{
    while (c->owner.buffered != NULL) {
        hub_answer(h, c, c->owner.buffered->re, BATON_UNAVAILABLE,
                   "a tab has left before it got its session: try again");
        hub_order_refused(c);
        hub_owner_drop_first(c);
    }
}
