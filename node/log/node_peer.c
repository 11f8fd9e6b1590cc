#include <stdio.h>
#include <string.h>

#include "domain/member_list.h"
#include "domain/older_texts.h"
#include "node/node_state.h"
#include "raft/config.h"

#define APPEND_ENTRIES_MAX 65536u

bool node_is_member(const struct node *n, raft_id node)
{
    const struct raft_config *config = raft_config_now(n->raft);
    return nodes_has(&config->voters, node) ||
           nodes_has(&config->voters_old, node) ||
           nodes_has(&config->learners, node);
}

/* True if the slot can be reused for a member. */
static bool is_idle(const struct node *n, const struct catchup *c)
{
    return c->node == 0 || (!c->up && !node_is_member(n, c->node));
}

struct catchup *node_catchup(struct node *n, raft_id node)
{
    struct catchup *place = NULL;
    for (uint32_t i = 0; i < countof(n->catchups); i++) {
        struct catchup *c = &n->catchups[i];
        if (c->node == node) {
            return c;
        }
        if (is_idle(n, c) &&
            (place == NULL || (place->node != 0 && c->node == 0))) {
            place = c;
        }
    }
    if (place != NULL) {
        memset(place, 0, sizeof *place);
        place->node = node;
    }
    return place;
}

/* --- who the peers are ---------------------------------------------------- */

/* True for members, and for the leader even if it isn't one: a leader that
 * removes itself needs our acks to commit that. Also for nodes that recently
 * sent us frames, because their configuration may be newer. */
static bool is_peer(const struct node *n, const struct node_member *m)
{
    /* A node that waits to be added has no configuration, and answers the nodes
     * in its settings. */
    bool any = raft_config_now(n->raft)->voters.n == 0;
    return m->id != n->options.id && m->peer[0] != 0 &&
           (any || m->id == n->peers_leader || node_is_member(n, m->id) ||
            node_met_lately(n, m));
}

/* Compares all members' settings again, because the members may have
 * changed. */
static void compare_settings(struct node *n)
{
    n->settings_agree = true;
    for (uint32_t i = 0; i < countof(n->catchups); i++) {
        const struct catchup *c = &n->catchups[i];
        if (c->settings[0] == 0 || !node_is_member(n, c->node) ||
            strcmp(c->settings, n->settings) == 0) {
            continue;
        }
        n->settings_agree = false;
        node_alarm(
            n, PB__ALARM_KIND__ALARM_SETTINGS_DIFFER, c->node,
            SAYS_SETTINGS_DIFFER
            ": node %u has %s, and this node %s; give all nodes the same",
            c->node, c->settings, n->settings);
    }
}

static bool is_told(const struct node *n, raft_id node)
{
    for (uint32_t i = 0; i < n->options.members_n; i++) {
        if (n->options.members[i].id == node) {
            return true;
        }
    }
    return false;
}

/* If our disk is ever lost, we found a cluster with all nodes in our settings.
 * So these should name every voter. */
static void compare_peers(struct node *n)
{
    const struct raft_config *config = raft_config_now(n->raft);
    if (n->options.join || config->voters_old.n > 0 ||
        config->index == n->peers_compared) {
        return;
    }
    n->peers_compared = config->index;
    for (uint32_t i = 0; i < config->voters.n; i++) {
        if (!is_told(n, config->voters.ids[i])) {
            node_log(n, 1,
                     "peers_lack node=%u action=\"set join = 1 for this node, "
                     "or name that one in its peers, too\"",
                     config->voters.ids[i]);
        }
    }
}

void node_members_changed(struct node *n)
{
    struct transport_peer peers[RAFT_NODES_MAX * 2];
    size_t len = 0;
    n->peers_leader = raft_leader(n->raft);
    for (uint32_t i = 0; i < node_members_n(n); i++) {
        const struct node_member *m = node_member_at(n, i);
        if (node_is_member(n, m->id)) {
            /* After a later removal, earlier contacts must not count. */
            node_member_joined(n, m);
        }
        if (!is_peer(n, m)) {
            continue;
        }
        peers[len].node = m->id;
        (void)snprintf(peers[len].address, sizeof peers[len].address, "%s",
                       node_member_dialled(n, m));
        len++;
    }
    transport_set_peers(n->transport, peers, len);
    for (uint32_t i = 0; i < countof(n->catchups); i++) {
        struct catchup *c = &n->catchups[i];
        c->spoke = c->spoke && node_is_member(n, c->node);
    }
    compare_settings(n);
    compare_peers(n);
    node_alarms_end_of_strangers(n);
}

/* Returns the registry's record of a node, or a newer one in entries from
 * before our start that aren't applied yet. */
static bool past_of(const struct node *n, raft_id node, struct node_past *out)
{
    bool seen = registry_node(n->registry, node, out);
    const struct tail_seen *last = node_tail_seen(n, node);
    if (last != NULL && last->gone) {
        seen = false;
    } else if (last != NULL && last->past.incarnation != 0) {
        *out = last->past;
        seen = true;
    }
    return seen;
}

void node_list_members(const struct node *n, struct member_list *out)
{
    const struct raft_config *config = raft_config_now(n->raft);
    const struct raft_nodes *sets[] = {&config->voters, &config->learners};
    out->config = config->index;
    out->n = 0;
    for (size_t i = 0; i < countof(sets); i++) {
        for (uint32_t j = 0; j < sets[i]->n; j++) {
            const struct node_member *m = node_member_find(n, sets[i]->ids[j]);
            struct node_past past;
            if (m != NULL && past_of(n, m->id, &past)) {
                member_list_add(out, m->id, past.incarnation, m->client);
            }
        }
    }
}

bool node_draw(struct node *n)
{
    struct node_past past;
    struct lineage_record seen = {0, 0};
    if (past_of(n, n->options.id, &past) &&
        past.incarnation == n->me.incarnation) {
        seen = past.record;
    }
    /* The first start has the number drawn with its data directory. */
    return n->me.boot <= 1 || store_draw(n->store, &seen, &n->me.lineage);
}

/* R21: a node with another data directory, or an old copy of its own, may have
 * lost votes and acks. */
static bool is_older(const struct node_past *past, const struct peer_self *self)
{
    return past->record.boot > self->boot ||
           !lineage_shows(&self->lineage, &past->record);
}

static bool refuse_amnesia(struct node *n, raft_id node,
                           const struct peer_self *self)
{
    struct node_past past;
    const bool known = past_of(n, node, &past);
    const bool other = known && past.incarnation != self->incarnation;
    const bool older = known && !other && is_older(&past, self);
    struct catchup *c = node_catchup(n, node);
    if (c != NULL) {
        c->refused = other || older;
    }
    if (other) {
        node_alarm(n, PB__ALARM_KIND__ALARM_OTHER, node,
                   "node %u returned with another data directory: refused; %s",
                   node, node_advice_for_lost(n));
        transport_peer_refuse(n->transport, node,
                              "another data directory than this node had");
    } else if (older) {
        node_alarm(n, PB__ALARM_KIND__ALARM_OTHER, node,
                   "node %u returned with an older image of its data: "
                   "refused (it doesn't know of start %llu); %s",
                   node, (unsigned long long)past.record.boot,
                   node_advice_for_lost(n));
        transport_peer_refuse(n->transport, node,
                              "an older image of its data directory");
    }
    return other || older;
}

bool node_peer_refused(struct node *n, const struct transport_input *input)
{
    const struct peer_self self = {input->incarnation, input->boot,
                                   input->lineage, input->commands};
    return refuse_amnesia(n, input->node, &self);
}

void node_peer_keep_out(struct node *n, struct catchup *c, const char *why)
{
    c->quarantined = true;
    (void)snprintf(c->verdict, sizeof c->verdict, "%s", why);
    raft_quarantine(n->raft, c->node, true);
}

void node_peer_acquit(struct node *n, const struct transport_input *input)
{
    struct catchup *c = node_catchup(n, input->node);
    if (c != NULL && c->quarantined &&
        (c->removed || c->self.incarnation != input->incarnation)) {
        c->quarantined = false;
        c->verdict[0] = 0;
        raft_quarantine(n->raft, input->node, false);
    }
}

void node_peer_hello(struct node *n, const struct transport_input *input)
{
    if (node_peer_refused(n, input)) {
        return;
    }
    node_peer_acquit(n, input);
    struct catchup *c = node_catchup(n, input->node);
    if (c != NULL) {
        c->self = (struct peer_self){input->incarnation, input->boot,
                                     input->lineage, input->commands};
        node_symptoms_hello(n, input->node, input->boot);
        c->outdated = false;
        c->removed = false;
        c->spoke = false;
        c->empty = false;
        (void)snprintf(c->settings, sizeof c->settings, "%s", input->settings);
        /* The peer was accepted, so alarms about it end, unless its state is
         * wrong. */
        if (!c->quarantined) {
            node_alarms_end(n, c->node);
        }
        compare_settings(n);
        node_founding_heard(
            n, c, raft_founding(n->raft) && !node_is_member(n, input->node));
    }
}

/* A node was removed, so its identity is void, unless another node uses its
 * number already. If it has been added again meanwhile, it sends no further
 * Hello, and its next frame restores the identity. */
void node_peer_seen(struct node *n, const Pb__NodeSeen *seen)
{
    struct node_past past;
    struct catchup *c =
        seen->node == BOOTSTRAP_NODE ? NULL : node_catchup(n, seen->node);
    if (c != NULL && seen->incarnation == 0 &&
        registry_node(n->registry, seen->node, &past) &&
        c->self.incarnation == past.incarnation) {
        c->removed = true;
        c->spoke = false;
    }
}

/* Call it after the registry recorded a node's start. If a peer's identity is
 * older, it may have restarted, or an old copy of its disk may be running.
 * Disconnect it: its next Hello will tell. */
void node_check_peers(struct node *n)
{
    for (uint32_t i = 0; i < countof(n->catchups); i++) {
        struct catchup *c = &n->catchups[i];
        struct node_past past;
        if (c->node == 0 || c->self.incarnation == 0 || c->removed ||
            c->outdated || !past_of(n, c->node, &past)) {
            continue;
        }
        if (past.incarnation != c->self.incarnation) {
            c->outdated = refuse_amnesia(n, c->node, &c->self);
        } else if (is_older(&past, &c->self)) {
            transport_peer_refuse(n->transport, c->node,
                                  "it was started again since");
            c->outdated = true;
        }
    }
}

/* --- entries -------------------------------------------------------------- */

static bool entry_is_sane(const Pb__LogEntry *e, raft_index index)
{
    return e->index == index && e->term > 0 && e->kind >= RAFT_NORMAL &&
           e->kind <= RAFT_CONFIG;
}

/* Converts an APPEND's entries for the core and verifies their hash chain.
 * Returns NULL if anything is invalid. */
static struct raft_entry *
decode_entries(struct node *n, const Pb__PeerFrame *frame, size_t *out_bytes)
{
    size_t count = frame->n_entries;
    struct raft_entry *entries =
        arena_alloc(&n->input, (count + 1) * sizeof *entries);
    if (entries == NULL || count > APPEND_ENTRIES_MAX) {
        return NULL;
    }
    uint64_t chain = frame->chain;
    *out_bytes = 0;
    for (size_t i = 0; i < count; i++) {
        const Pb__LogEntry *e = frame->entries[i];
        if (!entry_is_sane(e, frame->index + 1 + i)) {
            return NULL;
        }
        struct store_entry whole = {
            e->index,   e->term,  (enum raft_kind)e->kind,
            e->time_ms, e->chain, codec_bytes(e->data)};
        if (store_chain(chain, &whole) != e->chain) {
            return NULL;
        }
        chain = e->chain;
        *out_bytes += e->data.len;
        entries[i] = (struct raft_entry){e->term, whole.kind, NULL};
        if (whole.kind == RAFT_CONFIG) {
            struct raft_config *config = arena_alloc(&n->input, sizeof *config);
            Pb__ConfigData *message = NULL;
            if (config == NULL ||
                !wire_to_config(whole.data, e->index, &n->input, config,
                                &message)) {
                return NULL;
            }
            node_members_learn(n, message);
            entries[i].config = config;
        }
    }
    return entries;
}

/* R5: entries with equal index and term have equal histories. If the hashes
 * differ, our log is wrong, because the leader has a quorum. */
static bool chain_agrees(struct node *n, raft_id from,
                         const Pb__PeerFrame *frame)
{
    uint64_t ours = 0;
    if (frame->chain == 0 || frame->term < raft_term_now(n->raft) ||
        raft_term_at(n->raft, frame->index) != frame->log_term ||
        !entries_chain(n->entries, frame->index, &ours) ||
        ours == frame->chain) {
        return true;
    }
    char reason[160];
    (void)snprintf(reason, sizeof reason,
                   "the log differs from node %u's at index %llu of term "
                   "%llu%s",
                   from, (unsigned long long)frame->index,
                   (unsigned long long)frame->log_term,
                   frame->index == 1
                       ? ": the nodes were first started with different peers"
                       : "");
    node_quarantine(n, reason);
    return false;
}

/* If entries wait to be applied, that will make space, and the leader retries.
 * Otherwise memory is full of old entries that can only be applied after new
 * ones arrive: accept these and read the old ones from the disk. */
static bool has_space(const struct node *n, uint32_t entries_n, size_t bytes_n)
{
    return (entries_fits(n->entries, entries_n, bytes_n, n->applied) ||
            n->applied == raft_commit(n->raft)) &&
           store_room(n->store) >= bytes_n;
}

static void receive_append(struct node *n, const Pb__PeerFrame *frame,
                           struct raft_message *m)
{
    size_t bytes_n = 0;
    if (node_installs(n) || !chain_agrees(n, m->from, frame)) {
        return;
    }
    struct raft_entry *entries = decode_entries(n, frame, &bytes_n);
    if (entries == NULL) {
        n->counters.undecodable++;
        node_log(n, 1,
                 "append_refused from=%u index=%llu entries=%zu "
                 "reason=\"malformed, or the chain of hashes is broken\"",
                 m->from, (unsigned long long)frame->index, frame->n_entries);
        return;
    }
    if (!has_space(n, (uint32_t)frame->n_entries, bytes_n)) {
        return;
    }
    m->entries = entries;
    m->entries_n = (uint32_t)frame->n_entries;
    struct raft_in in = node_raft_in(n);
    n->incoming = frame;
    raft_receive(n->raft, &in, m, &n->out);
    node_act(n);
    n->incoming = NULL;
}

bool node_peers_lag(const struct node *n)
{
    struct config_value ready[countof(n->catchups) + 1];
    uint32_t count = 0;
    bool any = false;
    ready[count++] = (struct config_value){n->options.id, 1};
    for (uint32_t i = 0; i < countof(n->catchups); i++) {
        const struct catchup *c = &n->catchups[i];
        if (c->node != 0 && c->up) {
            ready[count++] = (struct config_value){c->node, !c->store_lags};
            any = any || c->store_lags;
        }
    }
    return any && raft_role_now(n->raft) == RAFT_LEADER &&
           config_quorum(raft_config_now(n->raft), ready, count) == 0;
}

/* A follower with a stalled disk answers heartbeats. So it can keep a leader in
 * office that commits nothing, and whose other followers refuse to vote. If no
 * other majority is possible, the leader stays for reads and renewals. */
static bool blocks_a_majority(struct node *n)
{
    struct raft_peer_view peers[RAFT_PEERS_MAX];
    struct config_value stores[RAFT_PEERS_MAX + 1];
    struct config_value may_vote[RAFT_PEERS_MAX];
    const uint32_t count = raft_peers(n->raft, peers);
    for (uint32_t i = 0; i < count; i++) {
        const struct raft_peer_view *p = &peers[i];
        const struct catchup *c = node_catchup(n, p->id);
        const bool heard = n->now_ms < p->heard_ms + n->options.election_ms;
        const bool unfit =
            p->quarantined || (heard && c != NULL && c->disk_stalled);
        stores[i] = (struct config_value){p->id, heard && !unfit};
        may_vote[i] = (struct config_value){p->id, !unfit};
    }
    stores[count] = (struct config_value){n->options.id, 1};
    const struct raft_config *config = raft_config_now(n->raft);
    return config_quorum(config, stores, count + 1) == 0 &&
           config_quorum(config, may_vote, count) != 0;
}

static void make_way_for_majority(struct node *n)
{
    if (raft_role_now(n->raft) == RAFT_LEADER && blocks_a_majority(n)) {
        const struct raft_in in = node_raft_in(n);
        raft_step_down(n->raft, &in, "its quorum needs a stalled disk",
                       &n->out);
        node_act(n);
    }
}

/* --- state hashes --------------------------------------------------------- */

static bool majority_has(const struct node *n, raft_index index, uint64_t hash)
{
    struct config_value has[countof(n->catchups) + 1];
    const struct state_hash *ours = node_hash_at(n, index);
    uint32_t count = 0;
    has[count++] = (struct config_value){n->options.id,
                                         ours != NULL && ours->hash == hash};
    for (uint32_t i = 0; i < countof(n->catchups); i++) {
        const struct catchup *c = &n->catchups[i];
        if (c->node != 0) {
            has[count++] = (struct config_value){
                c->node, c->hash_index == index && c->hash == hash};
        }
    }
    return config_quorum(raft_config_now(n->raft), has, count) > 0;
}

/* True if a connected voter hasn't reached this index yet. Its hash may decide
 * which state is wrong. */
static bool majority_comes(const struct node *n, raft_index index)
{
    const struct raft_config *config = raft_config_now(n->raft);
    for (uint32_t i = 0; i < countof(n->catchups); i++) {
        const struct catchup *c = &n->catchups[i];
        if (c->node != 0 && c->up && !c->quarantined && c->hash_index < index &&
            config_votes(config, c->node)) {
            return true;
        }
    }
    return false;
}

/* One format for both kinds, so that the result replaces earlier reports. */
static void alarm_differs(struct node *n, Pb__AlarmKind kind, raft_id node,
                          const char *reason, const char *verdict)
{
    node_alarm(n, kind, node, "%s: node %u %s", reason, node, verdict);
}

/* S17: all nodes have the same state at the same index. The leader compares the
 * hashes; a node that differs from a majority of the voters is wrong. */
static void compare_hash(struct node *n, raft_id from, raft_index index,
                         uint64_t hash)
{
    const struct state_hash *ours = index == 0 ? NULL : node_hash_at(n, index);
    if (ours == NULL || raft_role_now(n->raft) != RAFT_LEADER) {
        return;
    }
    struct catchup *c = node_catchup(n, from);
    if (c == NULL) {
        return;
    }
    c->hash_index = index;
    c->hash = hash;
    if (hash == ours->hash) {
        return;
    }
    char reason[160];
    (void)snprintf(reason, sizeof reason,
                   SAYS_STATE_DIFFERS " between nodes %u and %u at index %llu",
                   n->options.id, from, (unsigned long long)index);
    if (majority_has(n, index, hash)) {
        node_quarantine(n, reason);
    } else if (!c->quarantined && majority_has(n, index, ours->hash)) {
        node_peer_keep_out(n, c, reason);
        alarm_differs(n, PB__ALARM_KIND__ALARM_QUARANTINED, from, reason,
                      "is no longer counted; start it empty, and run baton "
                      "member replace");
    } else if (!c->quarantined && !majority_comes(n, index)) {
        alarm_differs(n, PB__ALARM_KIND__ALARM_STATE_UNDECIDED, from, reason,
                      "or this one is wrong, and " SAYS_STATE_UNDECIDED " yet "
                      "which; start the voters that are down");
    }
}

/* --- frames --------------------------------------------------------------- */

static void receive_other(struct node *n, raft_id from,
                          const Pb__PeerFrame *frame)
{
    struct raft_message m;
    if (!wire_to_message(frame, from, n->options.id, &m)) {
        n->counters.undecodable++;
        node_log(n, 1,
                 "peer_frame_refused from=%u type=%u "
                 "reason=\"unknown type\"",
                 from, frame->type);
        return;
    }
    if (m.type == RAFT_APPEND) {
        receive_append(n, frame, &m);
        return;
    }
    struct raft_in in = node_raft_in(n);
    n->incoming = NULL;
    raft_receive(n->raft, &in, &m, &n->out);
    node_act(n);
    if (m.type == RAFT_SNAPSHOT && frame->chunk != NULL &&
        m.term == raft_term_now(n->raft)) {
        node_install_chunk(n, from, frame->chunk);
    }
    if (m.type == RAFT_SNAPSHOT_REPLY) {
        node_snapshot_ack(n, from, frame);
    }
}

static void receive_frame(struct node *n, raft_id from,
                          const Pb__PeerFrame *frame)
{
    struct catchup *c = node_catchup(n, from);
    if (c != NULL) {
        c->applied = frame->applied;
        c->store_lags = frame->store_lags;
        c->disk_stalled = frame->disk_stalled;
        c->answers = c->answers || c->greeted;
        c->spoke = node_is_member(n, from);
        c->removed = c->removed && !c->spoke;
        c->empty = frame->term == 0;
        node_capacity_heard(n, c, frame);
        node_prefer_heard(n, c, frame);
        node_backup_heard(n, c, frame);
    }
    if (c != NULL && c->elder && frame->term == 0) {
        node_founding_heard(n, c, false);
    }
    /* A node without data waits to be added. Its address arrives with that
     * request. */
    if (frame->sender != NULL && frame->term > 0) {
        node_member_met(n, from, frame->sender);
    }
    if (c != NULL && c->stale_leader && !c->quarantined &&
        frame->term >= raft_term_now(n->raft)) {
        c->stale_leader = false;
        node_alarms_end(n, from);
    }
    if (frame->quarantined) {
        if (c != NULL && !c->quarantined && node_is_member(n, from)) {
            node_peer_keep_out(n, c, frame->quarantine_reason);
            node_alarm(n, PB__ALARM_KIND__ALARM_QUARANTINED, from,
                       "node %u " SAYS_QUARANTINED ": %s", from,
                       frame->quarantine_reason);
        }
    }
    /* A peer says that our state is wrong (node_peer_keep_out): S17, or a fault
     * found before our restart. */
    if (frame->verdict[0] != 0 && !n->quarantined &&
        frame->term >= raft_term_now(n->raft)) {
        node_quarantine(n, frame->verdict);
        return;
    }
    member_status_heard(n, from, frame);
    if (frame->type == PEER_SNAPSHOT_ACK) {
        node_snapshot_ack(n, from, frame);
    } else if (frame->type == PEER_PLACE) {
        node_place_heard(n, from, frame->sender);
    } else if (frame->type == PEER_PASSED_ON && frame->passed_on != NULL) {
        node_passed_on_heard(n, from, frame->passed_on);
    } else {
        receive_other(n, from, frame);
    }
    node_lag_heard(n, from, frame->applied);
    node_outage_heard(n, from, frame);
    compare_hash(n, from, frame->hash_index, frame->hash);
    if (frame->disk_stalled) {
        make_way_for_majority(n);
    }
}

void node_peer_frame(struct node *n, raft_id from, struct bytes body)
{
    arena_reset(&n->input);
    Pb__PeerFrame *frame = codec_decode_peer(body, &n->input);
    if (frame == NULL || frame->version != PROTOCOL_VERSION) {
        n->counters.undecodable++;
        transport_peer_refuse(n->transport, from,
                              frame == NULL ? "undecodable frame"
                                            : "unknown protocol version");
    } else if (frame->type == PEER_STATUS) {
        peer_status_heard(n, from, frame->status);
    } else if (frame->type == PEER_TIMELINE) {
        timeline_copy_heard(n, from, frame->timeline);
    } else {
        receive_frame(n, from, frame);
    }
}
