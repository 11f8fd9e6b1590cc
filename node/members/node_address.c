#include <string.h>

#include "node/node_state.h"
#include "raft/config.h"

/* An address that a node outside the configuration sent is dialled for this
 * long. */
#define MET_MS 60000u
/* If a node doesn't answer for this long, its other address is tried. */
#define SEEK_MS 3000u

/* Where each node is. The log has an address for each member. But machines
 * move, and then the log can't be updated until the nodes find each other. So a
 * member can have a second address, from our settings or from its own messages,
 * and both are dialled in turns:
 *
 *     the log:             3 is at A  --.
 *                                        +--> B, A, B, ... until it answers
 *     our settings, or 3:  3 is at B  --'
 *
 * Then the leader updates the log. A wrong address only costs time, since each
 * node proves its identity. */

void node_addresses_init(struct node *n)
{
    const struct node_options *o = &n->options;
    memcpy(n->addresses.members, o->members,
           o->members_n * sizeof o->members[0]);
    n->addresses.n = o->members_n;
}

uint32_t node_members_n(const struct node *n)
{
    return n->addresses.n;
}

const struct node_member *node_member_at(const struct node *n, uint32_t i)
{
    ASSERT(i < n->addresses.n);
    return &n->addresses.members[i];
}

struct wire_members node_wire_members(const struct node *n, raft_index previous)
{
    return (struct wire_members){n->addresses.members, n->addresses.n,
                                 previous};
}

const struct node_member *node_member_find(const struct node *n, raft_id id)
{
    for (uint32_t i = 0; i < n->addresses.n; i++) {
        if (id != 0 && n->addresses.members[i].id == id) {
            return &n->addresses.members[i];
        }
    }
    return NULL;
}

static struct node_contact *contact_of(struct node *n,
                                       const struct node_member *m)
{
    return &n->addresses.contacts[m - n->addresses.members];
}

const char *node_member_dialled(const struct node *n,
                                const struct node_member *m)
{
    const struct node_contact *c =
        &n->addresses.contacts[m - n->addresses.members];
    return c->elsewhere ? c->other : m->peer;
}

void node_member_joined(struct node *n, const struct node_member *m)
{
    contact_of(n, m)->met_ms = 0;
}

static void copy_address(char out[NODE_ADDRESS_BYTES], const char *address)
{
    struct bytes b = codec_text(address);
    if (b.n > 0 && b.n < NODE_ADDRESS_BYTES) {
        memcpy(out, b.data, b.n);
        out[b.n] = 0;
    }
}

/* Returns a free entry, or one of a node that left. NULL: all are members. */
static struct node_member *place_for_member(struct node *n)
{
    if (n->addresses.n < countof(n->addresses.members)) {
        return &n->addresses.members[n->addresses.n++];
    }
    if (n->raft == NULL) {
        return NULL; /* at the start, the members aren't known yet */
    }
    for (uint32_t i = 0; i < n->addresses.n; i++) {
        raft_id id = n->addresses.members[i].id;
        if (id != n->options.id && !node_is_member(n, id)) {
            return &n->addresses.members[i];
        }
    }
    return NULL;
}

static struct node_member *find(struct node *n, raft_id id)
{
    /* The entry is ours to change. */
    return (struct node_member *)(uintptr_t)node_member_find(n, id);
}

bool node_member_learn(struct node *n, const Pb__Member *member)
{
    struct node_member *m = find(n, member->node);
    if (member->node == 0) {
        return false;
    }
    if (m == NULL) {
        m = place_for_member(n);
        if (m == NULL) {
            return false;
        }
        memset(m, 0, sizeof *m);
        m->id = member->node;
        contact_of(n, m)->met_ms = 0;
    }
    const uint64_t met_ms = contact_of(n, m)->met_ms;
    *contact_of(n, m) =
        (struct node_contact){.met_ms = met_ms, .since_ms = n->now_ms};
    copy_address(m->peer, member->peer);
    copy_address(m->client, member->client);
    copy_address(m->http, member->http);
    return true;
}

static bool is_up(const struct node *n, raft_id node)
{
    for (uint32_t i = 0; i < countof(n->catchups); i++) {
        if (n->catchups[i].node == node) {
            return n->catchups[i].up;
        }
    }
    return false;
}

/* Dials the member's other address, or its first one again. */
static void turn_to(struct node *n, const struct node_member *m, bool elsewhere)
{
    struct node_contact *c = contact_of(n, m);
    c->elsewhere = elsewhere;
    c->since_ms = n->now_ms;
    node_log(n, 3, "peer_sought node=%u address=%s", m->id,
             node_member_dialled(n, m));
}

/* A member may be at this address. Returns true if it is dialled there from now
 * on. */
static bool may_be_at(struct node *n, const struct node_member *m,
                      const char *address)
{
    struct node_contact *c = contact_of(n, m);
    if (address[0] == 0 || strlen(address) >= sizeof c->other ||
        strcmp(address, node_member_dialled(n, m)) == 0 || is_up(n, m->id)) {
        return false;
    }
    const bool elsewhere = strcmp(address, m->peer) != 0;
    if (elsewhere) {
        copy_address(c->other, address);
    }
    turn_to(n, m, elsewhere);
    return true;
}

/* The log has a new address for a member. If the member is disconnected, dial
 * that first and keep the previous one as the other. Returns true if anything
 * changed. */
static bool logged_at(struct node *n, struct node_member *m,
                      const char *address)
{
    struct node_contact *c = contact_of(n, m);
    c->unlogged = c->unlogged && strcmp(address, m->peer) != 0;
    if (address[0] == 0 || strcmp(address, m->peer) == 0 || is_up(n, m->id)) {
        return false;
    }
    memcpy(c->other, m->peer, sizeof c->other);
    copy_address(m->peer, address);
    turn_to(n, m, false);
    return true;
}

void node_members_learn(struct node *n, const Pb__ConfigData *config)
{
    for (size_t i = 0; i < config->n_members; i++) {
        const Pb__Member *member = config->members[i];
        struct node_member *m = find(n, member->node);
        const bool known = m != NULL && m->peer[0] != 0;
        if (known && m->id == n->options.id) {
            /* Our own address comes from our settings. */
            contact_of(n, m)->unlogged = strcmp(member->peer, m->peer) != 0;
            continue;
        }
        if (!known || n->transport == NULL ||
            !(node_is_member(n, m->id) || is_up(n, m->id))) {
            (void)node_member_learn(n, member);
        } else if (logged_at(n, m, member->peer)) {
            node_members_changed(n);
        }
    }
}

void node_members_told(struct node *n)
{
    for (uint32_t i = 0; i < n->options.members_n; i++) {
        const struct node_member *told = &n->options.members[i];
        struct node_member *m = find(n, told->id);
        if (m == NULL) {
            continue;
        }
        copy_address(m->client, told->client);
        copy_address(m->http, told->http);
        if (strcmp(m->peer, told->peer) != 0) {
            struct node_contact *c = contact_of(n, m);
            copy_address(c->other, told->peer);
            turn_to(n, m, true);
        }
    }
}

bool node_met_lately(const struct node *n, const struct node_member *m)
{
    const uint64_t met_ms =
        n->addresses.contacts[m - n->addresses.members].met_ms;
    return met_ms != 0 && n->now_ms < met_ms + MET_MS;
}

/* Updates a known member. It knows best where clients and HTTP find it. For
 * peers a working stream counts more than its word. */
static void member_says(struct node *n, struct node_member *m,
                        const Pb__Member *sender)
{
    copy_address(m->client, sender->client);
    copy_address(m->http, sender->http);
    if (may_be_at(n, m, sender->peer)) {
        node_members_changed(n);
    }
}

void node_member_met(struct node *n, raft_id node, const Pb__Member *sender)
{
    struct node_member *m = find(n, node);
    if (sender->node != node || node == n->options.id ||
        node_member_fault(sender) != REASON_NONE) {
        return;
    }
    if (node_is_member(n, node) && m != NULL && m->peer[0] != 0) {
        member_says(n, m, sender);
        return;
    }
    if (!node_member_learn(n, sender)) {
        return;
    }
    m = find(n, node);
    const bool known = node_met_lately(n, m);
    contact_of(n, m)->met_ms = max_u64(n->now_ms, 1);
    if (!known) {
        node_members_changed(n);
    }
}

/* Sends an address: a member's, or our own. */
static void say_place(struct node *n, raft_id to, const struct node_member *of)
{
    Pb__PeerFrame frame = PB__PEER_FRAME__INIT;
    Pb__Member member = PB__MEMBER__INIT;
    frame.version = PROTOCOL_VERSION;
    frame.type = PEER_PLACE;
    frame.term = raft_term_now(n->raft);
    if (of != NULL) {
        member.node = of->id;
        member.peer = (char *)(uintptr_t)of->peer; /* encoding only reads it */
        frame.sender = &member;
    }
    node_send_peer(n, to, &frame);
}

/* Frames contain our address until they are answered. But two kinds of node
 * send none: one that waits to be added, and a learner that moved and is
 * dialled at its old address. So a node that isn't a voter and hears no leader
 * sends its address anyway. It repeats this, since a stream to the old address
 * can seem alive for a while. */
void node_place_say(struct node *n)
{
    const struct raft_config *config = raft_config_now(n->raft);
    const bool waits = config->voters.n == 0;
    const uint64_t lost_ms =
        raft_last_contact_ms(n->raft) + n->options.election_ms;
    const bool again =
        n->now_ms >= n->addresses.said_ms + n->options.election_ms;
    if (config_votes(config, n->options.id) || !raft_term_stored(n->raft) ||
        (!waits && (!again || n->now_ms < lost_ms))) {
        return;
    }
    for (uint32_t i = 0; i < countof(n->catchups); i++) {
        const struct catchup *c = &n->catchups[i];
        if (c->node != 0 && c->up && !c->answers && (again || !c->greeted)) {
            say_place(n, c->node, NULL);
        }
    }
    n->addresses.said_ms = again ? n->now_ms : n->addresses.said_ms;
}

void node_place_heard(struct node *n, raft_id from, const Pb__Member *member)
{
    const struct catchup *c = node_catchup(n, from);
    if (member != NULL && member->node != from) {
        const struct node_member *m = node_member_find(n, member->node);
        if (m != NULL && m->id != n->options.id && node_is_member(n, m->id) &&
            node_member_fault(member) == REASON_NONE &&
            may_be_at(n, m, member->peer)) {
            node_members_changed(n);
        }
        return;
    }
    /* After our answer, it stops sending its address. */
    if (c != NULL && c->up && !c->greeted && raft_term_stored(n->raft)) {
        say_place(n, from, NULL);
    }
}

bool node_places_unlogged(const struct node *n)
{
    for (uint32_t i = 0; i < n->addresses.n; i++) {
        if (n->addresses.contacts[i].unlogged &&
            node_is_member(n, n->addresses.members[i].id)) {
            return true;
        }
    }
    return false;
}

void node_places_logged(struct node *n)
{
    for (uint32_t i = 0; i < n->addresses.n; i++) {
        n->addresses.contacts[i].unlogged = false;
    }
}

/* If the leader and another member both moved, neither knows where the other
 * is. We know both, so we tell the leader. */
void node_places_tell(struct node *n)
{
    const raft_id leader = raft_leader(n->raft);
    if (leader == 0 || leader == n->options.id || leader == n->addresses.told ||
        !is_up(n, leader) || !raft_term_stored(n->raft)) {
        return;
    }
    n->addresses.told = leader;
    for (uint32_t i = 0; i < n->addresses.n; i++) {
        const struct node_member *m = &n->addresses.members[i];
        if (n->addresses.contacts[i].unlogged && m->id != leader &&
            m->id != n->options.id && node_is_member(n, m->id)) {
            say_place(n, leader, m);
        }
    }
}

void node_members_seek(struct node *n)
{
    bool changed = false;
    for (uint32_t i = 0; i < n->addresses.n; i++) {
        struct node_member *m = &n->addresses.members[i];
        struct node_contact *c = &n->addresses.contacts[i];
        if (c->met_ms != 0 && !node_met_lately(n, m) && !is_up(n, m->id)) {
            /* It waited to be added, and is gone. */
            c->met_ms = 0;
            changed = true;
        }
        if (c->other[0] == 0 || !node_is_member(n, m->id)) {
            continue;
        }
        if (is_up(n, m->id)) {
            if (c->elsewhere) {
                /* the second address works */
                c->unlogged = true;
                n->addresses.told = 0;
                char before[NODE_ADDRESS_BYTES];
                memcpy(before, m->peer, sizeof before);
                memcpy(m->peer, c->other, sizeof before);
                memcpy(c->other, before, sizeof before);
                c->elsewhere = false;
            }
            c->since_ms = n->now_ms;
        } else if (n->now_ms >= c->since_ms + SEEK_MS) {
            turn_to(n, m, !c->elsewhere);
            changed = true;
        }
    }
    if (changed) {
        node_members_changed(n);
    }
}
