#include "node/node_room.h"

#include <stdio.h>
#include <string.h>

#include "node/node_state.h"
#include "raft/config.h"
#include "session/room/offer.h"

/* A node's memory has a margin for the growth in these times. */
#define LOOK_MS   20u
#define REPORT_MS 50u
/* A member that is further behind makes its offer for other data. */
#define LAG_ENTRIES_MAX 16384u

struct room_size node_room_size(const struct node *n)
{
    const struct node_options *o = &n->options;
    return (struct room_size){o->id, o->registry_limits.room_percent,
                              o->registry_bytes_max};
}

/* --- reports -------------------------------------------------------------- */

static struct peer_room *peer_of(struct node *n, const struct catchup *c)
{
    return &n->rooms.peers[c - n->catchups];
}

void node_room_send(struct node *n, const struct catchup *c,
                    Pb__PeerFrame *frame)
{
    struct peer_room *peer = peer_of(n, c);
    frame->room = NULL;
    if ((c->greeted && n->now_ms < peer->send_ms) ||
        (node_room_size(n).percent == 0 && node_room_size(n).bytes == 0)) {
        return;
    }
    struct room own = {.sizes = {node_room_size(n)}, .sizes_n = 1};
    (void)offer_lower(n->registry, own.sizes[0], OFFER_FOR_THIS, own.limits);
    frame->room = room_encode(&own, &n->rooms.report);
    peer->send_ms = n->now_ms + REPORT_MS;
}

void node_room_heard(struct node *n, const struct catchup *c,
                     const Pb__PeerFrame *frame)
{
    struct peer_room *peer = peer_of(n, c);
    struct room told;
    if (frame->room == NULL) {
        return;
    }
    room_decode(frame->room, &told);
    if (told.sizes_n != 1 || told.sizes[0].node != c->node) {
        return;
    }
    if (frame->applied + LAG_ENTRIES_MAX < n->applied) {
        memset(told.limits, 0, sizeof told.limits);
    }
    if (memcmp(&peer->size, &told.sizes[0], sizeof peer->size) != 0) {
        n->rooms.look_ms = 0;
    }
    peer->size = told.sizes[0];
    peer->incarnation = c->self.incarnation;
    memcpy(peer->offer, told.limits, sizeof peer->offer);
}

/* --- the leader ----------------------------------------------------------- */

/* A member, as far as the leader knows it. */
struct member_room {
    struct room_size size;          /* node 0: unknown */
    const struct room_limit *offer; /* NULL: it doesn't run */
};

static struct member_room member_room(struct node *n, raft_id node)
{
    for (uint32_t i = 0; i < countof(n->catchups); i++) {
        const struct catchup *c = &n->catchups[i];
        const struct peer_room *peer = peer_of(n, c);
        if (c->node == node && peer->size.node == node &&
            peer->incarnation == c->self.incarnation) {
            return (struct member_room){peer->size, c->up ? peer->offer : NULL};
        }
    }
    const struct room *logged = room_of(n->registry);
    for (uint32_t i = 0; i < logged->sizes_n; i++) {
        if (logged->sizes[i].node == node) {
            return (struct member_room){logged->sizes[i], NULL};
        }
    }
    return (struct member_room){.offer = NULL};
}

/* Returns true if the offer has a limit. */
static bool take_offer(struct member_room m, struct room *room)
{
    bool lacks = false;
    for (int kind = 0; m.offer != NULL && kind < ROOM_KINDS; kind++) {
        struct room_limit *limit = &room->limits[kind];
        if (m.offer[kind].node != m.size.node) {
            continue;
        }
        lacks = true;
        if (limit->node == 0 || m.offer[kind].max < limit->max) {
            *limit = m.offer[kind];
        }
    }
    return lacks;
}

static bool lower_to_peer(struct node *n, struct member_room m,
                          struct room *room)
{
    const bool votes =
        m.offer != NULL && config_votes(raft_config_now(n->raft), m.size.node);
    if (m.size.node == 0 ||
        (!votes && !offer_holds_data(n->registry, m.size))) {
        return false;
    }
    const bool lacks =
        offer_lower(n->registry, m.size, OFFER_FOR_LOADED, room->limits);
    return take_offer(m, room) || lacks;
}

/* Keeps the sizes in the order of their nodes, which all leaders share. */
static void add_size(struct room *room, struct room_size size)
{
    uint32_t at = room->sizes_n++;
    ASSERT(at < ROOM_SIZES_MAX);
    for (; at > 0 && room->sizes[at - 1].node > size.node; at--) {
        room->sizes[at] = room->sizes[at - 1];
    }
    room->sizes[at] = size;
}

static void find_room(struct node *n, struct room *out)
{
    const struct room_size own = node_room_size(n);
    *out = (struct room){.sizes_n = 0};
    if (offer_lower(n->registry, own, OFFER_FOR_THIS, out->limits)) {
        add_size(out, own);
    }
    for (uint32_t i = 0; i < node_members_n(n); i++) {
        const raft_id node = node_member_at(n, i)->id;
        const struct member_room m = member_room(n, node);
        if (node != own.node && out->sizes_n < ROOM_SIZES_MAX &&
            node_is_member(n, node) && lower_to_peer(n, m, out)) {
            add_size(out, m.size);
        }
    }
}

static bool has_moved(const struct registry *r, const struct room *room)
{
    const struct room *old = room_of(r);
    bool moved = room->sizes_n != old->sizes_n ||
                 memcmp(room->sizes, old->sizes,
                        room->sizes_n * sizeof room->sizes[0]) != 0;
    for (enum room_kind kind = 0; kind < ROOM_KINDS && !moved; kind++) {
        const struct room_limit *now = &room->limits[kind];
        const struct room_limit *was = &old->limits[kind];
        if (now->node == 0 || was->node == 0) {
            moved = now->node != was->node;
        } else if (now->by_memory) {
            moved = offer_has_moved(r, kind, now->max);
        } else {
            moved = now->max != was->max; /* the end of a pool is exact */
        }
    }
    return moved;
}

void node_room_keep(struct node *n)
{
    struct rooms *rooms = &n->rooms;
    const raft_term term = raft_term_now(n->raft);
    if (n->now_ms < rooms->look_ms || !node_leads(n) ||
        (rooms->proposed.term == term && rooms->proposed.index > n->applied) ||
        node_command_version(n) < COMMAND_VERSION_TENANTS) {
        return;
    }
    struct room room;
    find_room(n, &room);
    if (has_moved(n->registry, &room)) {
        struct room_message memory;
        raft_index index = 0;
        Pb__Command command = PB__COMMAND__INIT;
        command.version = node_command_version(n);
        command.proposer_term = term;
        command.op_case = PB__COMMAND__OP_SET_ROOM;
        command.set_room = room_encode(&room, &memory);
        if (node_propose_command(n, &command, &index) != BATON_OK) {
            return; /* it goes before the next command of a client */
        }
        rooms->proposed = (struct raft_pos){index, term};
    }
    rooms->look_ms = n->now_ms + LOOK_MS;
}

/* --- refusals ------------------------------------------------------------- */

static const struct {
    const char *units;
    const char *way_out;
} words[ROOM_KINDS] = {
    [ROOM_SESSIONS] = {"sessions, which lowers sessions_max", "close some"},
    [ROOM_LEASES] = {"leases, which lowers leases_max", "close some"},
    [ROOM_NAMESPACES] = {"namespaces, which lowers namespaces_max",
                         "use one that's there"},
    [ROOM_SHARED] = {"bytes of shared data, which lowers shared_bytes_max",
                     "delete some"},
    [ROOM_REPLIES] = {"blocks of replies that clients haven't acknowledged",
                      "send fewer requests at once"},
    [ROOM_STATES] = {"states for successors", "hand over without one"},
};

static const struct cause_of_refusal {
    enum baton_status status;
    uint32_t reason;
    enum room_kind kind;
    bool is_share; /* the namespace has its share of that limit */
} causes[] = {
    {BATON_LIMIT, REASON_SESSIONS_CLUSTER, ROOM_SESSIONS, false},
    {BATON_LIMIT, REASON_LEASES_CLUSTER, ROOM_LEASES, false},
    {BATON_LIMIT, REASON_NAMESPACES_CLUSTER, ROOM_NAMESPACES, false},
    {BATON_LIMIT, REASON_SHARED_CLUSTER, ROOM_SHARED, false},
    {BATON_LIMIT, REASON_SHARED_SHARE, ROOM_SHARED, true},
    {BATON_LIMIT, REASON_SESSIONS_SHARE, ROOM_SESSIONS, true},
    {BATON_LIMIT, REASON_LEASES_SHARE, ROOM_LEASES, false},
    {BATON_LIMIT, REASON_STATES_SHARE, ROOM_STATES, true},
    {BATON_BUSY, REASON_WINDOW_REPLIES, ROOM_REPLIES, false},
    {BATON_LIMIT, REASON_STATES_CLUSTER, ROOM_STATES, false},
};

void node_room_explain(const struct node *n, const struct reply *reply,
                       char *text, size_t text_bytes)
{
    for (size_t i = 0; i < countof(causes); i++) {
        const struct cause_of_refusal *c = &causes[i];
        const struct room_limit *limit = room_binding(n->registry, c->kind);
        if (limit == NULL || reply->status != c->status ||
            reply->reason != c->reason) {
            continue;
        }
        (void)snprintf(
            text, text_bytes, "%sNode %u has room for only %llu %s: %s, or %s.",
            c->is_share ? "The namespace has its share of the cluster. " : "",
            limit->node, (unsigned long long)limit->max, words[c->kind].units,
            words[c->kind].way_out,
            limit->by_memory ? "give that node more memory (memory-mb)"
                             : "raise that node's capacity-percent");
    }
}
