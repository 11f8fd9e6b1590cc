#include "node/leader/node_capacity.h"

#include <stdio.h>
#include <string.h>

#include "node/node_state.h"
#include "raft/config.h"
#include "session/capacity/offer.h"

/* A node's memory has a margin for the growth in these times. */
#define LOOK_MS   20u
#define REPORT_MS 50u
/* A member that is further behind makes its offer for other data. */
#define LAG_ENTRIES_MAX 16384u

struct capacity_size node_capacity_size(const struct node *n)
{
    const struct node_options *o = &n->options;
    return (struct capacity_size){o->id, o->registry_limits.capacity_percent,
                                  o->registry_bytes_max};
}

/* --- reports -------------------------------------------------------------- */

static struct peer_capacity *peer_of(struct node *n, const struct catchup *c)
{
    return &n->capacities.peers[c - n->catchups];
}

void node_capacity_send(struct node *n, const struct catchup *c,
                        Pb__PeerFrame *frame)
{
    struct peer_capacity *peer = peer_of(n, c);
    frame->room = NULL;
    if ((c->greeted && n->now_ms < peer->send_ms) ||
        (node_capacity_size(n).percent == 0 &&
         node_capacity_size(n).bytes == 0)) {
        return;
    }
    struct capacity own = {.sizes = {node_capacity_size(n)}, .sizes_n = 1};
    (void)offer_lower(n->registry, own.sizes[0], OFFER_FOR_THIS, own.limits);
    frame->room = capacity_encode(&own, &n->capacities.report);
    peer->send_ms = n->now_ms + REPORT_MS;
}

void node_capacity_heard(struct node *n, const struct catchup *c,
                         const Pb__PeerFrame *frame)
{
    struct peer_capacity *peer = peer_of(n, c);
    struct capacity told;
    if (frame->room == NULL) {
        return;
    }
    capacity_decode(frame->room, &told);
    if (told.sizes_n != 1 || told.sizes[0].node != c->node) {
        return;
    }
    if (frame->applied + LAG_ENTRIES_MAX < n->applied) {
        memset(told.limits, 0, sizeof told.limits);
    }
    if (memcmp(&peer->size, &told.sizes[0], sizeof peer->size) != 0) {
        n->capacities.look_ms = 0;
    }
    peer->size = told.sizes[0];
    peer->incarnation = c->self.incarnation;
    memcpy(peer->offer, told.limits, sizeof peer->offer);
}

/* --- the leader ----------------------------------------------------------- */

/* A member, as far as the leader knows it. */
struct member_capacity {
    struct capacity_size size;          /* node 0: unknown */
    const struct capacity_limit *offer; /* NULL: it doesn't run */
};

static struct member_capacity member_capacity(struct node *n, raft_id node)
{
    for (uint32_t i = 0; i < countof(n->catchups); i++) {
        const struct catchup *c = &n->catchups[i];
        const struct peer_capacity *peer = peer_of(n, c);
        if (c->node == node && peer->size.node == node &&
            peer->incarnation == c->self.incarnation) {
            return (struct member_capacity){peer->size,
                                            c->up ? peer->offer : NULL};
        }
    }
    const struct capacity *logged = capacity_of(n->registry);
    for (uint32_t i = 0; i < logged->sizes_n; i++) {
        if (logged->sizes[i].node == node) {
            return (struct member_capacity){logged->sizes[i], NULL};
        }
    }
    return (struct member_capacity){.offer = NULL};
}

/* Returns true if the offer has a limit. */
static bool take_offer(struct member_capacity m, struct capacity *capacity)
{
    bool lacks = false;
    for (int kind = 0; m.offer != NULL && kind < CAPACITY_KINDS; kind++) {
        struct capacity_limit *limit = &capacity->limits[kind];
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

static bool lower_to_peer(struct node *n, struct member_capacity m,
                          struct capacity *capacity)
{
    const bool votes =
        m.offer != NULL && config_votes(raft_config_now(n->raft), m.size.node);
    if (m.size.node == 0 ||
        (!votes && !offer_holds_data(n->registry, m.size))) {
        return false;
    }
    const bool lacks =
        offer_lower(n->registry, m.size, OFFER_FOR_LOADED, capacity->limits);
    return take_offer(m, capacity) || lacks;
}

/* Keeps the sizes in the order of their nodes, which all leaders share. */
static void add_size(struct capacity *capacity, struct capacity_size size)
{
    uint32_t at = capacity->sizes_n++;
    ASSERT(at < CAPACITY_SIZES_MAX);
    for (; at > 0 && capacity->sizes[at - 1].node > size.node; at--) {
        capacity->sizes[at] = capacity->sizes[at - 1];
    }
    capacity->sizes[at] = size;
}

static void find_capacity(struct node *n, struct capacity *out)
{
    const struct capacity_size own = node_capacity_size(n);
    *out = (struct capacity){.sizes_n = 0};
    if (offer_lower(n->registry, own, OFFER_FOR_THIS, out->limits)) {
        add_size(out, own);
    }
    for (uint32_t i = 0; i < node_members_n(n); i++) {
        const raft_id node = node_member_at(n, i)->id;
        const struct member_capacity m = member_capacity(n, node);
        if (node != own.node && out->sizes_n < CAPACITY_SIZES_MAX &&
            node_is_member(n, node) && lower_to_peer(n, m, out)) {
            add_size(out, m.size);
        }
    }
}

static bool has_moved(const struct registry *r, const struct capacity *capacity)
{
    const struct capacity *old = capacity_of(r);
    bool moved = capacity->sizes_n != old->sizes_n ||
                 memcmp(capacity->sizes, old->sizes,
                        capacity->sizes_n * sizeof capacity->sizes[0]) != 0;
    for (enum capacity_kind kind = 0; kind < CAPACITY_KINDS && !moved; kind++) {
        const struct capacity_limit *now = &capacity->limits[kind];
        const struct capacity_limit *was = &old->limits[kind];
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

void node_capacity_keep(struct node *n)
{
    struct capacities *capacities = &n->capacities;
    const raft_term term = raft_term_now(n->raft);
    if (n->now_ms < capacities->look_ms || !node_leads(n) ||
        (capacities->proposed.term == term &&
         capacities->proposed.index > n->applied) ||
        node_command_version(n) < COMMAND_VERSION_TENANTS) {
        return;
    }
    struct capacity capacity;
    find_capacity(n, &capacity);
    if (has_moved(n->registry, &capacity)) {
        struct capacity_message memory;
        raft_index index = 0;
        Pb__Command command = PB__COMMAND__INIT;
        command.version = node_command_version(n);
        command.proposer_term = term;
        command.op_case = PB__COMMAND__OP_SET_ROOM;
        command.set_room = capacity_encode(&capacity, &memory);
        if (node_propose_command(n, &command, &index) != BATON_OK) {
            return; /* it goes before the next command of a client */
        }
        capacities->proposed = (struct raft_pos){index, term};
    }
    capacities->look_ms = n->now_ms + LOOK_MS;
}

/* --- refusals ------------------------------------------------------------- */

static const struct {
    const char *units;
    const char *way_out;
} words[CAPACITY_KINDS] = {
    [CAPACITY_SESSIONS] = {"sessions, which lowers sessions_max", "close some"},
    [CAPACITY_LEASES] = {"leases, which lowers leases_max", "close some"},
    [CAPACITY_NAMESPACES] = {"namespaces, which lowers namespaces_max",
                             "use one that's there"},
    [CAPACITY_SHARED] = {"bytes of shared data, which lowers shared_bytes_max",
                         "delete some"},
    [CAPACITY_REPLIES] = {"blocks of replies that clients haven't acknowledged",
                          "send fewer requests at once"},
    [CAPACITY_STATES] = {"states for successors", "hand over without one"},
};

static const struct cause_of_refusal {
    enum baton_status status;
    uint32_t reason;
    enum capacity_kind kind;
    bool is_share; /* the namespace has its share of that limit */
} causes[] = {
    {BATON_LIMIT, REASON_SESSIONS_CLUSTER, CAPACITY_SESSIONS, false},
    {BATON_LIMIT, REASON_LEASES_CLUSTER, CAPACITY_LEASES, false},
    {BATON_LIMIT, REASON_NAMESPACES_CLUSTER, CAPACITY_NAMESPACES, false},
    {BATON_LIMIT, REASON_SHARED_CLUSTER, CAPACITY_SHARED, false},
    {BATON_LIMIT, REASON_SHARED_SHARE, CAPACITY_SHARED, true},
    {BATON_LIMIT, REASON_SESSIONS_SHARE, CAPACITY_SESSIONS, true},
    {BATON_LIMIT, REASON_LEASES_SHARE, CAPACITY_LEASES, false},
    {BATON_LIMIT, REASON_STATES_SHARE, CAPACITY_STATES, true},
    {BATON_BUSY, REASON_WINDOW_REPLIES, CAPACITY_REPLIES, false},
    {BATON_LIMIT, REASON_STATES_CLUSTER, CAPACITY_STATES, false},
};

void node_capacity_explain(const struct node *n, const struct reply *reply,
                           char *text, size_t text_bytes)
{
    for (size_t i = 0; i < countof(causes); i++) {
        const struct cause_of_refusal *c = &causes[i];
        const struct capacity_limit *limit =
            capacity_binding(n->registry, c->kind);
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
