#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "node/node_state.h"
#include "session/wall.h"

/* The leader watches the time and proposes commands for deadlines that passed.
 * Applying one checks its condition again. So a decision has no effect if the
 * leader was paused or deposed meanwhile. */

#define DUTY_MS           20u
#define ARENA_DUTY_BYTES  (1u << 20)
#define FIRST_TOUCH_MS    2000u
#define TOUCH_ENTRIES_MAX 2u /* every DUTY_MS */
#define CLAIM_AT_ONCE_MS  10000u
/* False claims of one scope that are recorded at once, and the time until one
 * more is allowed. The others get the same answer, but no record. */
#define CLAIMS_MAX  16u
#define CLAIMS_MS   4000u
#define CLAIMS_WAYS 4u /* places for a scope's count */

/* Nodes that know this version also report a bootstrap id. */
#define COMMAND_VERSION_BOOTSTRAP_ID 12

bool node_duties_init(struct node *n)
{
    return reserve_arena(&n->duties.arena, ARENA_DUTY_BYTES);
}

void node_duties_fini(struct node *n)
{
    reserve_release(n->duties.arena.base, ARENA_DUTY_BYTES);
}

bool node_was_leading(const struct node *n)
{
    return n->duties.leading;
}

bool node_leads(const struct node *n)
{
    return raft_role_now(n->raft) == RAFT_LEADER && n->duties.leading &&
           n->duties.leading_term == raft_term_now(n->raft) &&
           raft_term_committed(n->raft) && n->applied >= n->duties.term_index;
}

/* Lowers `version` to one that all these nodes know. A node that was never seen
 * may know only the first. */
static uint32_t known_by_all(const struct node *n,
                             const struct raft_nodes *nodes, uint32_t version)
{
    for (uint32_t i = 0; i < nodes->n && version > 1; i++) {
        struct node_past past = {.commands = 0};
        if (nodes->ids[i] != n->options.id) {
            (void)registry_node(n->registry, nodes->ids[i], &past);
            version = past.commands < version ? past.commands : version;
        }
    }
    return version > 1 ? version : 1;
}

uint32_t node_command_version(const struct node *n)
{
    const struct raft_config *config = raft_config_now(n->raft);
    const uint32_t used = registry_command_version(n->registry);
    if (!node_leads(n)) {
        /* Until it has applied the whole log, it may not know of a node that
         * was downgraded. */
        return used;
    }
    uint32_t version = known_by_all(n, &config->voters, n->me.commands);
    version = known_by_all(n, &config->voters_old, version);
    version = known_by_all(n, &config->learners, version);
    return version > used ? version : used;
}

bool node_version_is_known(const struct node *n)
{
    for (uint32_t i = 0; i < countof(n->catchups); i++) {
        const struct catchup *c = &n->catchups[i];
        struct node_past past = {.commands = 0};
        if (c->node == 0 || !c->up || c->outdated ||
            !node_is_member(n, c->node)) {
            continue;
        }
        (void)registry_node(n->registry, c->node, &past);
        if (c->self.boot > past.record.boot &&
            c->self.commands > past.commands) {
            return false;
        }
    }
    return node_leads(n);
}

bool node_version_may_fall(const struct node *n)
{
    if (registry_command_version(n->registry) >= n->me.commands) {
        return false;
    }
    const raft_term next = raft_term_at(n->raft, n->applied + 1);
    return next != 0 && next < raft_term_now(n->raft);
}

static Pb__Command own_command(const struct node *n, Pb__Command__OpCase op)
{
    Pb__Command command = PB__COMMAND__INIT;
    command.version = node_command_version(n);
    command.proposer_term = raft_term_now(n->raft);
    command.op_case = op;
    return command;
}

void node_clear_name(struct node *n, const Pb__Command *command)
{
    struct session_view left;
    raft_index index = 0;
    if (command->op_case != PB__COMMAND__OP_OPEN_SESSION ||
        !command->open_session->replace ||
        !registry_name_left(n->registry, command->open_session, &left)) {
        return;
    }
    Pb__EndGrace end = PB__END_GRACE__INIT;
    end.session = left.id;
    end.attachment = left.attachment;
    end.wanted = true;
    Pb__Command own = own_command(n, PB__COMMAND__OP_END_GRACE);
    own.end_grace = &end;
    /* If this fails, the client's command is refused because the name is in
     * use, and the client retries. Due commands don't wait for it, since there
     * may always be another. A second end of that session is refused. */
    if (own.version >= COMMAND_VERSION_WANTED) {
        const enum baton_status status = node_propose_command(n, &own, &index);
        (void)status;
    }
}

/* --- the beginning of a term ---------------------------------------------- */

void node_record_peer(struct node *n, raft_id node,
                      const struct peer_self *self)
{
    raft_index index = 0;
    Pb__NodeSeen seen = PB__NODE_SEEN__INIT;
    Pb__Command command = own_command(n, PB__COMMAND__OP_NODE_SEEN);
    seen.node = node;
    seen.incarnation = self->incarnation;
    seen.boot = self->boot;
    seen.own = self->lineage.own;
    seen.commands = self->commands;
    command.node_seen = &seen;
    if (node_propose_command(n, &command, &index) == BATON_OK) {
        n->duties.last_index = max_u64(n->duties.last_index, index);
    }
}

void node_forget_peer(struct node *n, raft_id node)
{
    const struct peer_self nobody = {.incarnation = 0};
    node_record_peer(n, node, &nobody);
}

static void propose_node_seen(struct node *n, raft_id node,
                              const struct peer_self *self)
{
    struct node_past past;
    /* node_peer_hello() refuses another incarnation of a known node. It doesn't
     * belong in the log. */
    if (registry_node(n->registry, node, &past) &&
        (past.incarnation != self->incarnation ||
         past.record.boot >= self->boot)) {
        return;
    }
    node_record_peer(n, node, self);
}

/* An older node wouldn't report the id, so clients would take it for a node of
 * another cluster. The first election needs all founders, so each has sent its
 * Hello. With compatible-with, a node counts as older. */
static bool founders_report_id(const struct node *n)
{
    for (uint32_t i = 0; i < countof(n->catchups); i++) {
        const struct catchup *c = &n->catchups[i];
        if (c->node != 0 && c->node != n->options.id &&
            node_is_member(n, c->node) &&
            c->self.commands < COMMAND_VERSION_BOOTSTRAP_ID) {
            return false;
        }
    }
    return n->me.commands >= COMMAND_VERSION_BOOTSTRAP_ID;
}

static void propose_bootstrap_id(struct node *n)
{
    const struct node_options *o = &n->options;
    if (raft_last(n->raft) + 1 == BOOTSTRAP_INDEX && o->bootstrap_random != 0 &&
        founders_report_id(n)) {
        const struct peer_self record = {
            .incarnation = bootstrap_draw(n->wall_ms, o->bootstrap_random)};
        node_record_peer(n, BOOTSTRAP_NODE, &record);
    }
}

static void begin_term(struct node *n)
{
    Pb__TermStart start = PB__TERM_START__INIT;
    Pb__Command command = own_command(n, PB__COMMAND__OP_TERM_START);
    start.wall_ms = n->wall_ms;
    start.node = n->options.id;
    command.term_start = &start;
    n->duties.leading = true;
    n->duties.leading_term = raft_term_now(n->raft);
    n->duties.touch_ms = n->now_ms + FIRST_TOUCH_MS;
    n->duties.touch_cursor = 0;
    n->duties.last_index = 0;
    n->odd_index = 0;
    n->duties.expiring_n = 0;
    n->duties.expire_more = false;
    n->counters.elections++;
    deadlines_takeover(n->deadlines, n->now_ms, node_cluster_ms(n));
    propose_bootstrap_id(n);
    enum baton_status status =
        node_propose_command(n, &command, &n->duties.term_index);
    if (status != BATON_OK) {
        struct raft_in in = node_raft_in(n);
        raft_step_down(n->raft, &in, "no room for the first entry of a term",
                       &n->out);
        node_act(n);
    }
}

static void end_term(struct node *n)
{
    n->duties.leading = false;
    for (uint32_t i = 0; i < n->duties.expiring_n; i++) {
        deadlines_rearm(n->deadlines, n->duties.expiring[i].slot, n->now_ms);
    }
    n->duties.expiring_n = 0;
}

void node_role_changed(struct node *n)
{
    bool leads = raft_role_now(n->raft) == RAFT_LEADER;
    if (n->duties.leading &&
        (!leads || n->duties.leading_term != raft_term_now(n->raft))) {
        end_term(n);
    }
    node_log(n, 2, "role role=%s term=%llu leader=%u",
             raft_role_name(raft_role_now(n->raft)),
             (unsigned long long)raft_term_now(n->raft), raft_leader(n->raft));
    if (leads && !n->duties.leading) {
        begin_term(n);
    }
}

/* --- expiry --------------------------------------------------------------- */

/* Returns the number of sessions that the entry will detach. */
static uint32_t propose_expire(struct node *n, uint32_t slot)
{
    struct lease_view lease;
    if (!registry_lease_at(n->registry, slot, &lease) || lease.ended) {
        deadlines_remove(n->deadlines, slot);
        return 0;
    }
    raft_index index = 0;
    Pb__ExpireLease expire = PB__EXPIRE_LEASE__INIT;
    Pb__Command command = own_command(n, PB__COMMAND__OP_EXPIRE_LEASE);
    expire.lease = lease.id;
    expire.renewals = lease.renewals;
    command.expire_lease = &expire;
    if (n->duties.expiring_n == countof(n->duties.expiring) ||
        node_propose_command(n, &command, &index) != BATON_OK) {
        deadlines_rearm(n->deadlines, slot, n->now_ms);
        return 0;
    }
    const uint32_t swept_n =
        lease.sessions_n <= SWEEP_MAX ? lease.sessions_n : 0;
    n->duties.expiring[n->duties.expiring_n++] = (struct expiring){
        .lease = lease.id, .slot = slot, .swept_n = swept_n, .index = index};
    return swept_n;
}

/* Proposes in parts, until the entries in flight detach DUE_SESSIONS_MAX
 * sessions. */
static void expire_leases(struct node *n)
{
    struct duties *d = &n->duties;
    uint32_t slots[DUE_SESSIONS_MAX / SWEEP_MAX];
    uint32_t swept_n = 0;
    for (uint32_t i = 0; i < d->expiring_n; i++) {
        swept_n += d->expiring[i].swept_n;
    }
    uint32_t space = 0;
    uint32_t count = 0;
    do {
        space = swept_n >= DUE_SESSIONS_MAX
                    ? 0
                    : (uint32_t)min_u64(countof(slots),
                                        countof(d->expiring) - d->expiring_n);
        count = deadlines_expired(n->deadlines, n->now_ms, slots, space);
        for (uint32_t i = 0; i < count; i++) {
            swept_n += propose_expire(n, slots[i]);
        }
    } while (count == space && space > 0);
    d->expire_more = count == space ? d->expiring_n > 0
                                    : deadlines_behind(n->deadlines, n->now_ms);
}

/* When a network fails, many leases expire together. Proposes the next ones as
 * soon as the last are applied, to end them in time. */
static bool expires_more(const struct node *n)
{
    return n->duties.expire_more && n->duties.expiring_n == 0;
}

static void expire_applied(struct node *n, raft_index index)
{
    for (uint32_t i = 0; i < n->duties.expiring_n; i++) {
        if (n->duties.expiring[i].index != index) {
            continue;
        }
        uint32_t slot = n->duties.expiring[i].slot;
        n->duties.expiring[i] = n->duties.expiring[--n->duties.expiring_n];
        if (deadlines_expiring(n->deadlines, slot)) {
            /* S8: it gave proof of life meanwhile. */
            deadlines_rearm(n->deadlines, slot, n->now_ms);
        } else {
            n->counters.expired++;
        }
        return;
    }
}

/* --- recent heartbeats ---------------------------------------------------- */

static int by_id(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a;
    uint64_t y = *(const uint64_t *)b;
    return x < y ? -1 : x > y;
}

static void touch_some(struct node *n, const uint32_t *slots, uint32_t count)
{
    uint64_t *ids = arena_alloc(&n->duties.arena, count * sizeof *ids);
    ASSERT(ids != NULL);
    size_t ids_n = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct lease_view lease;
        if (registry_lease_at(n->registry, slots[i], &lease) && !lease.ended) {
            ids[ids_n++] = lease.id;
        }
    }
    if (ids_n == 0) {
        return;
    }
    qsort(ids, ids_n, sizeof *ids, by_id);
    for (size_t i = ids_n - 1; i > 0; i--) {
        ids[i] -= ids[i - 1];
    }
    raft_index index = 0;
    Pb__Touched touched = PB__TOUCHED__INIT;
    Pb__Command command = own_command(n, PB__COMMAND__OP_TOUCHED);
    touched.lease_deltas = ids;
    touched.n_lease_deltas = ids_n;
    touched.relay_runs = node_relays_any_runs(n);
    command.touched = &touched;
    if (node_propose_command(n, &command, &index) != BATON_OK) {
        /* they will send heartbeats before that */
        n->duties.touch_ms = n->now_ms + FIRST_TOUCH_MS;
    }
}

/* Begins a pass over all leases, or continues it. */
static void touch_leases(struct node *n)
{
    struct duties *d = &n->duties;
    if (d->touch_cursor == 0) {
        d->touch_ms = n->now_ms + DEADLINES_TOUCH_MS;
    }
    for (uint32_t i = 0; i < TOUCH_ENTRIES_MAX; i++) {
        arena_reset(&d->arena);
        uint32_t *slots = arena_alloc(&d->arena, TOUCHED_MAX * sizeof *slots);
        ASSERT(slots != NULL);
        const uint32_t count = deadlines_touched(
            n->deadlines, n->now_ms, &d->touch_cursor, slots, TOUCHED_MAX);
        if (count > 0) {
            touch_some(n, slots, count);
        }
        if (count < TOUCHED_MAX) {
            d->touch_cursor = 0;
            return;
        }
    }
}

/* --- deadlines in the registry -------------------------------------------- */

/* Only one batch is in flight: until it is applied, the registry returns the
 * same commands. While LMDB lags, batches come slowly, because a full journal
 * would stop everybody. */
static bool has_due(const struct node *n)
{
    return n->applied >= n->duties.last_index &&
           (!node_queue_store_lags(n) ||
            n->now_ms >= n->duties.due_ms + DUTY_MS) &&
           registry_due_ms(n->registry) <= node_cluster_ms(n);
}

bool node_duties_more(const struct node *n)
{
    return (expires_more(n) || (!n->duties.due_blocked && has_due(n))) &&
           !n->stopping && node_leads(n);
}

/* A client's command waits behind the batch in flight, so while clients write,
 * quick commits get small ones. Slower commits get larger ones, to keep the
 * rate that promise 30 needs: DUE_SESSIONS_MAX in each DUTY_MS and commit. */
static uint32_t due_sessions(const struct node *n)
{
    if (!node_queue_is_used(n)) {
        return DUE_SESSIONS_MAX;
    }
    const uint64_t earned_n =
        (n->now_ms - n->duties.due_ms) * DUE_SESSIONS_A_MS;
    return (uint32_t)min_u64(max_u64(earned_n, DUE_SESSIONS_MIN),
                             DUE_SESSIONS_MAX);
}

static void propose_due(struct node *n)
{
    if (!has_due(n)) {
        return;
    }
    const uint64_t now = node_cluster_ms(n);
    const uint32_t sessions_n = due_sessions(n);
    /* If the log has no space, the next try waits for the next regular turn. */
    n->duties.due_blocked = true;
    n->duties.due_ms = n->now_ms;
    Pb__Command *due = n->duties.due;
    arena_reset(&n->duties.arena);
    const uint32_t version = node_command_version(n);
    const struct due_space space = {due, DUE_MAX, &n->duties.arena};
    uint32_t count = registry_due(n->registry, now, sessions_n, space);
    for (uint32_t i = 0; i < count; i++) {
        raft_index index = 0;
        due[i].version = version;
        due[i].proposer_term = raft_term_now(n->raft);
        if (node_propose_command(n, &due[i], &index) != BATON_OK) {
            break;
        }
        n->duties.due_blocked = false;
        n->duties.last_index = max_u64(n->duties.last_index, index);
    }
}

static void see_nodes(struct node *n)
{
    if (n->applied < n->duties.last_index) {
        return;
    }
    for (uint32_t i = 0; i < node_members_n(n); i++) {
        struct node_past past;
        raft_id node = node_member_at(n, i)->id;
        if (raft_config_committed(n->raft) && !node_is_member(n, node) &&
            registry_node(n->registry, node, &past)) {
            node_forget_peer(n, node);
        }
    }
    if (node_is_member(n, n->options.id)) {
        propose_node_seen(n, n->options.id, &n->me);
    }
    for (uint32_t i = 0; i < countof(n->catchups); i++) {
        const struct catchup *c = &n->catchups[i];
        /* Record only nodes that sent something since they became members.
         * Earlier information may be from a node that was removed or never
         * added, and whose number now belongs to another one. */
        if (c->node != 0 && c->spoke && c->self.incarnation != 0 &&
            !c->outdated && node_is_member(n, c->node)) {
            propose_node_seen(n, c->node, &c->self);
        }
    }
}

/* True if a command of that version settles the time of undated items
 * (session/wall.h), or that the cluster erases idle groups' keys. */
static bool would_settle(const struct registry *r, uint32_t version)
{
    return (version >= COMMAND_VERSION_WALL && wall_is_unsettled(r)) ||
           (version >= COMMAND_VERSION_SHARED &&
            version < COMMAND_VERSION_KEEP && registry_keeps_state(r));
}

/* Any command would do, but an idle cluster may have none for a long time. */
static void settle_version(struct node *n)
{
    if (n->applied < n->duties.last_index) {
        return;
    }
    raft_index index = 0;
    Pb__Touched nobody = PB__TOUCHED__INIT;
    Pb__Command command = own_command(n, PB__COMMAND__OP_TOUCHED);
    command.touched = &nobody;
    if (would_settle(n->registry, command.version) &&
        node_propose_command(n, &command, &index) == BATON_OK) {
        n->duties.last_index = index;
    }
}

static void go_on(struct node *n)
{
    uint64_t still_ms = n->now_ms - n->last_turn_ms;
    n->counters.stalls++;
    node_log(n, 1, "stalled ms=%llu", (unsigned long long)still_ms);
    deadlines_stood_still(n->deadlines, n->now_ms, node_cluster_ms(n),
                          still_ms);
}

void node_duties(struct node *n)
{
    if (n->duties.leading &&
        n->now_ms > n->last_turn_ms + n->options.election_ms / 2) {
        go_on(n);
    }
    if (!node_leads(n) || n->stopping) {
        return;
    }
    node_capacity_keep(n);
    node_access_found(n);
    propose_due(n);
    if (expires_more(n)) {
        expire_leases(n);
    }
    if (n->now_ms < n->duties.scan_ms) {
        return;
    }
    n->duties.scan_ms = n->now_ms + DUTY_MS;
    expire_leases(n);
    if (n->now_ms >= n->duties.touch_ms || n->duties.touch_cursor != 0) {
        touch_leases(n);
    }
    see_nodes(n);
    settle_version(n);
}

void node_duty_applied(struct node *n, raft_index index,
                       const Pb__Command *command)
{
    if (command->op_case == PB__COMMAND__OP_EXPIRE_LEASE) {
        expire_applied(n, index);
    }
}

/* --- claims --------------------------------------------------------------- */

static Pb__ClaimEvidence evidence_of(struct node *n, uint64_t session,
                                     uint64_t epoch, uint64_t lease,
                                     uint64_t cluster_ms)
{
    Pb__ClaimEvidence e = PB__CLAIM_EVIDENCE__INIT;
    struct lease_view view;
    e.session = session;
    e.epoch = epoch;
    e.lease = lease;
    e.time_ms = cluster_ms;
    if (lease != 0 && registry_lease(n->registry, lease, &view) == BATON_OK) {
        e.relay = answer_text(view.label);
    }
    return e;
}

static void forget_records(struct false_claims *of, uint64_t now_ms)
{
    uint64_t space = (now_ms - of->since_ms) / CLAIMS_MS;
    of->n = space < of->n ? of->n - (uint32_t)space : 0;
    of->since_ms = of->n == 0 ? now_ms : of->since_ms + space * CLAIMS_MS;
}

/* Limits records for each scope: two clients with false claims in turns would
 * fill the log, because the registry only ignores repetitions of the last one.
 * The seed is this node's own, so that clients can't choose a scope that shares
 * its place with another. If all places are taken, the lowest count is
 * replaced; an extra record does no harm. */
static struct false_claims *records_of(struct node *n, const Pb__Path *path)
{
    XXH64_hash_t h = n->options.seed;
    h = XXH3_64bits_withSeed(path->namespace_, strlen(path->namespace_), h);
    h = XXH3_64bits_withSeed(path->group, strlen(path->group), h);
    h = XXH3_64bits_withSeed(path->device, strlen(path->device), h);
    struct false_claims *set =
        &n->duties.recorded[h % (countof(n->duties.recorded) / CLAIMS_WAYS) *
                            CLAIMS_WAYS];
    struct false_claims *least = set;
    for (uint32_t i = 0; i < CLAIMS_WAYS; i++) {
        forget_records(&set[i], n->now_ms);
        if (set[i].scope == h) {
            return &set[i];
        }
        least = set[i].n < least->n ? &set[i] : least;
    }
    *least = (struct false_claims){.since_ms = n->now_ms, .scope = h};
    return least;
}

void node_claimed(struct node *n, enum cause cause, const Pb__Path *path,
                  const struct read *read, const struct scope_view *scope)
{
    uint64_t now = node_cluster_ms(n);
    if (cause == CAUSE_NONE) {
        uint64_t i = read->session % countof(n->duties.claims);
        n->duties.claims[i].session = read->session;
        n->duties.claims[i].epoch = read->epoch;
        n->duties.claims[i].lease = read->lease;
        n->duties.claims[i].cluster_ms = now;
        n->duties.claims[i].now_ms = n->now_ms;
        return;
    }
    /* A scope that doesn't exist can't have a record. */
    if (!node_leads(n) || scope->epoch == 0 || read->session == 0 ||
        registry_claim_audited(n->registry, path, read->session, read->epoch)) {
        return;
    }
    struct false_claims *records = records_of(n, path);
    if (records->n == CLAIMS_MAX) {
        return;
    }
    raft_index index = 0;
    Pb__RecordClaim record = PB__RECORD_CLAIM__INIT;
    Pb__Command command = own_command(n, PB__COMMAND__OP_RECORD_CLAIM);
    Pb__ClaimEvidence stale =
        evidence_of(n, read->session, read->epoch, read->lease, now);
    Pb__ClaimEvidence valid =
        evidence_of(n, scope->session, scope->epoch, scope->lease, 0);
    uint64_t i = scope->session % countof(n->duties.claims);
    if (scope->session != 0 && n->duties.claims[i].session == scope->session &&
        n->duties.claims[i].epoch == scope->epoch) {
        valid.time_ms = n->duties.claims[i].cluster_ms;
        if (n->now_ms < n->duties.claims[i].now_ms + CLAIM_AT_ONCE_MS) {
            cause = CAUSE_DOUBLE_CLAIM;
        }
    }
    record.scope = (Pb__Path *)(uintptr_t)path; /* encoding only reads it */
    record.cause = (Pb__Cause)cause;
    record.stale = &stale;
    record.valid = &valid;
    command.record_claim = &record;
    if (node_propose_command(n, &command, &index) == BATON_OK) {
        records->n++;
    } else {
        node_log(n, 1, "claim_not_recorded session=%llu epoch=%llu",
                 (unsigned long long)read->session,
                 (unsigned long long)read->epoch);
    }
}
