/* Checks Raft's rules with a view of every node, disk and message. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "proto/codec.h"
#include "session/registry.h"
#include "sim/report/trace.h"
#include "sim/rules/cover.h"
#include "sim/rules/oracle.h"
#include "sim/rules/raft_seen.h"
#include "sim/world/peek.h"

#define FIELD_BATCH_EVENTS 2u /* field number in EventBatch */

#define FRAME_ARENA_BYTES (16u << 20)

struct raft_oracle *raft_oracle_new(void)
{
    struct raft_oracle *o = calloc(1, sizeof *o);
    ASSERT(o != NULL);
    o->memory = malloc(FRAME_ARENA_BYTES);
    ASSERT(o->memory != NULL);
    arena_init(&o->arena, o->memory, FRAME_ARENA_BYTES);
    return o;
}

void raft_oracle_free(struct raft_oracle *o)
{
    for (uint32_t i = 0; i <= SIM_NODES_MAX; i++) {
        free(o->nodes[i].log.entries);
    }
    free(o->committed);
    map_fini(&o->chains);
    map_fini(&o->payloads);
    map_fini(&o->votes);
    map_fini(&o->hollow_votes);
    map_fini(&o->forced);
    map_fini(&o->leaders);
    map_fini(&o->hashes);
    map_fini(&o->events);
    map_fini(&o->events_n);
    log_oracle_fini(&o->log);
    map_fini(&o->reads.asked);
    map_fini(&o->reads.known);
    members_seen_fini(&o->members);
    free(o->reigns);
    free(o->memory);
    free(o);
}

/* --- logs ----------------------------------------------------------------- */

struct node_seen *raft_seen_of(const struct sim_node *n)
{
    return &n->world->raft->nodes[n->id];
}

bool raft_seen_hollow(const struct sim_node *n)
{
    return sim_node_keeps_out(n) && !n->rotten && !n->world->quiet;
}

const struct entry_id *raft_seen_entry(const struct shadow *s, raft_index index)
{
    return index > s->base && index <= s->base + s->n
               ? &s->entries[index - s->base - 1]
               : NULL;
}

static void shadow_append(struct shadow *s, raft_term term, uint64_t chain)
{
    if (s->n == s->capacity) {
        s->capacity = s->capacity == 0 ? 256 : s->capacity * 2;
        s->entries = realloc(s->entries, s->capacity * sizeof *s->entries);
        ASSERT(s->entries != NULL);
    }
    s->entries[s->n++] = (struct entry_id){term, chain, 0};
}

/* R18: an index and term have one payload, even if never written. */
static void check_payload(struct sim_node *n, const struct store_entry *e)
{
    uint64_t payload =
        XXH3_64bits_withSeed(e->data.data, e->data.n, (uint64_t)e->kind);
    if (facts_first(&n->world->raft->payloads, raft_seen_key(e->index, e->term),
                    payload) != payload) {
        sim_world_fail(n->world, SIM_UNSAFE, "R18",
                       "node %u appends index %llu of term %llu, which had "
                       "another payload before",
                       n->id, (unsigned long long)e->index,
                       (unsigned long long)e->term);
    }
}

/* R5: an entry's hash chain covers all earlier entries of this log. So it shows
 * when the log differs from the leader's, whatever chain the leader sent. */
static void check_chain(struct sim_node *n, const struct shadow *s,
                        const struct store_entry *e)
{
    const struct entry_id *before = raft_seen_entry(s, e->index - 1);
    if (store_chain(before != NULL ? before->chain : s->base_chain, e) !=
        e->chain) {
        sim_world_fail(n->world, SIM_UNSAFE, "R5",
                       "node %u appends index %llu of term %llu after another "
                       "log than the one it belongs to",
                       n->id, (unsigned long long)e->index,
                       (unsigned long long)e->term);
    }
}

/* R5, log matching: the chain covers everything up to this entry. */
static void check_entry(struct sim_node *n, raft_index index, raft_term term,
                        uint64_t chain)
{
    struct raft_oracle *o = n->world->raft;
    if (facts_first(&o->chains, raft_seen_key(index, term), chain) != chain) {
        sim_world_fail(n->world, SIM_UNSAFE, "R5",
                       "node %u has another entry at index %llu of term %llu "
                       "than was there before",
                       n->id, (unsigned long long)index,
                       (unsigned long long)term);
    }
}

static void on_append(void *arg, const struct store_entry *e)
{
    struct sim_node *n = arg;
    struct shadow *s = &raft_seen_of(n)->log;
    raft_index last = s->base + s->n;
    if (e->index != last + 1) {
        sim_world_fail(n->world, SIM_UNSAFE, "R4",
                       "node %u appends index %llu behind %llu", n->id,
                       (unsigned long long)e->index, (unsigned long long)last);
        return;
    }
    /* R11: removed entries must conflict with the leader's log. */
    struct entry_id *dropped = &raft_seen_of(n)->dropped;
    if (dropped->term == e->term && dropped->chain == e->chain) {
        sim_world_fail(n->world, SIM_UNSAFE, "R11",
                       "node %u truncated from %llu, which was the leader's "
                       "entry as well",
                       n->id, (unsigned long long)e->index);
    }
    dropped->term = 0;
    check_chain(n, s, e);
    shadow_append(s, e->term, e->chain);
    struct raft_oracle *o = n->world->raft;
    uint32_t before = o->chains.n;
    if (e->kind == RAFT_CONFIG) {
        members_seen_append(n, e);
    }
    check_payload(n, e);
    check_entry(n, e->index, e->term, e->chain);
    if (o->chains.n != before) {
        log_oracle_entry(&o->log, e, &o->arena);
        oracle_proposed(n->world, e);
    }
}

static void on_truncate(void *arg, raft_index from)
{
    struct sim_node *n = arg;
    struct node_seen *seen = raft_seen_of(n);
    struct shadow *s = &seen->log;
    n->world->coverage.truncations++;
    /* R11: committed entries stay. R4: a leader removes none. */
    if (from <= seen->commit) {
        sim_world_fail(n->world, SIM_UNSAFE, "R11",
                       "node %u truncates from %llu, but committed %llu", n->id,
                       (unsigned long long)from,
                       (unsigned long long)seen->commit);
    }
    if (n->real != NULL && raft_role_now(node_raft(n->real)) == RAFT_LEADER) {
        sim_world_fail(n->world, SIM_UNSAFE, "R4",
                       "node %u truncates its log while it leads", n->id);
    }
    const struct entry_id *first = raft_seen_entry(s, from);
    seen->dropped = first != NULL ? *first : (struct entry_id){.term = 0};
    s->n = from > s->base ? (uint32_t)(from - s->base - 1) : 0;
    members_seen_truncate(n, from);
}

static void on_install(void *arg, const struct store_checkpoint *c)
{
    struct sim_node *n = arg;
    struct shadow *s = &raft_seen_of(n)->log;
    const struct entry_id *held = raft_seen_entry(s, c->pos.index);
    n->world->coverage.snapshots_installed++;
    cover_installs(n, c->pos.index);
    /* R17: a snapshot must be newer than the committed index. */
    raft_index commit = raft_commit(node_raft(n->real));
    if (c->pos.index <= commit) {
        sim_world_fail(n->world, SIM_UNSAFE, "R17",
                       "node %u installs a snapshot of %llu, but committed "
                       "%llu",
                       n->id, (unsigned long long)c->pos.index,
                       (unsigned long long)commit);
    }
    members_seen_checkpoint(n, c);
    if (held != NULL && held->term == c->pos.term && held->chain == c->chain) {
        return; /* later entries are kept */
    }
    n->world->coverage.snapshot_cut_tail += s->base + s->n > c->pos.index;
    s->base = c->pos.index;
    s->base_term = c->pos.term;
    s->base_chain = c->chain;
    s->base_config = raft_seen_of(n)->checkpoint_config;
    s->config = s->base_config;
    s->n = 0;
}

/* S17: all replicas have the same state at the same index. */
static void on_checkpoint(void *arg, const struct store_checkpoint *c)
{
    struct sim_node *n = arg;
    n->world->coverage.checkpoints++;
    members_seen_checkpoint(n, c);
    if (facts_first(&n->world->raft->hashes, c->pos.index, c->hash) !=
        c->hash) {
        sim_world_fail(n->world, SIM_UNSAFE, "S17",
                       "node %u has another state at index %llu", n->id,
                       (unsigned long long)c->pos.index);
    }
}

static uint32_t events_in(struct bytes batch)
{
    struct peek p = {.rest = batch};
    uint32_t n = 0;
    while (peek_next(&p)) {
        n += p.field == FIELD_BATCH_EVENTS;
    }
    return n;
}

static void on_event(void *arg, raft_index revision, struct bytes batch)
{
    struct sim_node *n = arg;
    uint64_t h = XXH3_64bits(batch.data, batch.n);
    log_oracle_applied(&n->world->raft->log, n, revision);
    struct map *f = &n->world->raft->events;
    uint32_t before = f->n;
    const uint32_t told_n = events_in(batch);
    const uint64_t first_n =
        facts_first(&n->world->raft->events_n, revision, told_n);
    if (facts_first(f, revision, h) != h) {
        sim_world_fail(n->world, SIM_UNSAFE, "S17",
                       "node %u reports %u events of revision %llu, and "
                       "another node %llu%s",
                       n->id, told_n, (unsigned long long)revision,
                       (unsigned long long)first_n,
                       told_n == first_n ? ", which differ" : "");
    } else if (f->n != before) {
        oracle_events(n, revision, batch);
    }
}

/* --- start and end of nodes ----------------------------------------------- */

static void say(struct sim_node *n, const char *line)
{
    struct sim_world *w = n->world;
    trace_line(w, n->id, line);
    if (w->log != NULL) {
        w->log(w, n->id, line);
    }
}

/* Returns the leader's term, and the end of this log as it knows it; or 0. */
static raft_term promised_to(const struct sim_node *n, raft_index *out_acked)
{
    struct raft_peer_view peers[RAFT_NODES_MAX * 2];
    struct sim_node *leader = sim_world_leader(n->world);
    if (leader == NULL) {
        return 0;
    }
    uint32_t peers_n = raft_peers(node_raft(leader->real), peers);
    for (uint32_t i = 0; i < peers_n; i++) {
        *out_acked = peers[i].id == n->id ? peers[i].match : *out_acked;
    }
    return raft_term_now(node_raft(leader->real));
}

void oracle_node_started(struct sim_node *n, const struct store_boot *boot)
{
    struct node_seen *seen = raft_seen_of(n);
    const struct sim_store_hooks hooks = {.arg = n,
                                          .append = on_append,
                                          .truncate = on_truncate,
                                          .checkpoint = on_checkpoint,
                                          .install = on_install,
                                          .event = on_event};
    sim_store_observe(n->store, &hooks);
    raft_index acked = 0;
    raft_term acked_term = promised_to(n, &acked);
    struct shadow log = seen->log;
    log.n = 0;
    log.base = boot->first > 0 ? boot->first - 1 : 0;
    log.base_term =
        log.base == boot->checkpoint.index ? boot->checkpoint.term : 0;
    raft_term before = 0;
    const bool known =
        sim_disk_entry(n->disk, log.base, &before, &log.base_chain);
    ASSERT(known);
    for (raft_index i = log.base + 1; i <= boot->last.index; i++) {
        raft_term term = 0;
        uint64_t chain = 0;
        bool there = sim_disk_entry(n->disk, i, &term, &chain);
        ASSERT(there);
        shadow_append(&log, term, chain);
        check_entry(n, i, term, chain);
    }
    members_seen_boot(n, &log, boot);
    *seen = (struct node_seen){.log = log, .term = boot->term};
    /* Only now: later, old acknowledgements are valid too. */
    if (n->forgot && n->world->quiet && acked > boot->last.index) {
        seen->promised = acked;
        seen->promised_term = acked_term;
        seen->promised_us = n->world->now_us;
    }
    cover_started(n);
    n->world->coverage.restarts += boot->boot > 1;
    sim_world_note(n->world, 0xA1u, n->id, boot->boot);
    if (n->world->log != NULL || n->world->trace != NULL) {
        char line[200];
        (void)snprintf(line, sizeof line,
                       "starts boot=%llu own=%llx before=%llx@%llu log "
                       "%llu..%llu checkpoint %llu",
                       (unsigned long long)boot->boot,
                       (unsigned long long)boot->lineage.own,
                       (unsigned long long)boot->lineage.before[0],
                       (unsigned long long)boot->lineage.before_boot,
                       (unsigned long long)boot->first,
                       (unsigned long long)boot->last.index,
                       (unsigned long long)boot->checkpoint.index);
        say(n, line);
    }
}

void oracle_node_down(struct sim_node *n)
{
    cover_down(n);
    sim_world_note(n->world, 0xA2u, n->id, 0);
}

void oracle_node_ended(struct sim_node *n, const char *why)
{
    trace_node_ended(n, why);
    if (n->world->log != NULL) {
        char line[600];
        (void)snprintf(line, sizeof line, "ended: %s", why);
        n->world->log(n->world, n->id, line);
    }
    sim_world_note(n->world, 0xA3u, n->id, 0);
    /* S17: no version may write data that an older member can't read. */
    if (strstr(why, "install the version") != NULL) {
        sim_world_fail(n->world, SIM_UNSAFE, "S17",
                       "node %u can't go on beside a newer version: %s", n->id,
                       why);
    }
    /* S20: a node's data stays intact, except after SIM_ROT. */
    if (n->real == NULL && !n->up && n->rotten) {
        n->world->coverage.crc_reject += !n->refused;
        n->refused = true;
    } else if (n->real == NULL && !n->up &&
               strstr(why, "start this node empty") != NULL) {
        sim_world_fail(n->world, SIM_UNSAFE, "S20",
                       "node %u doesn't start from its own data: %s", n->id,
                       why);
    }
}

void oracle_stored(struct sim_node *n)
{
    sim_world_note(n->world, 0xA4u, n->id, 0);
}

/* True if the alarm is about a node that did forget, which is correct. */
static bool is_about_who_forgot(const struct sim_world *w, const char *line)
{
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        char name[24];
        (void)snprintf(name, sizeof name, "node %u", id);
        if (w->nodes[id].forgot && strstr(line, name) != NULL) {
            return true;
        }
    }
    return false;
}

void oracle_log(struct sim_node *n, int level, const char *line)
{
    struct sim_world *w = n->world;
    cover_log(n, line);
    if (level == 0 && strncmp(line, "alarm ", 6) == 0 &&
        !strstr(line, "deposed leader") && !strstr(line, "of a quota") &&
        strstr(line, "founded yet") == NULL &&
        (strstr(line, "settings differ") == NULL || !w->settings_vary) &&
        !n->forgot && !is_about_who_forgot(w, line)) {
        sim_world_fail(w, SIM_UNSAFE, "R21", "node %u: %s", n->id, line);
    }
    say(n, line);
}

/* --- turns ---------------------------------------------------------------- */

static bool disk_has(const struct sim_disk *disk, raft_index index,
                     const struct entry_id *e)
{
    raft_term term = 0;
    uint64_t chain = 0;
    struct sim_disk_counts counts;
    sim_disk_counts(disk, &counts);
    return index < counts.first ||
           (sim_disk_entry(disk, index, &term, &chain) && term == e->term &&
            chain == e->chain);
}

/* Returns the nodes with the entry, or a later checkpoint, on disk. For a node
 * that lost its data, the former data counts; with `hollow`, its current data
 * too. */
static uint32_t media_with(const struct sim_world *w, raft_index index,
                           const struct entry_id *e, bool hollow)
{
    uint32_t set = 0;
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        const struct sim_node *node = &w->nodes[id];
        bool counts = hollow || !raft_seen_hollow(node);
        bool has = (counts && disk_has(node->disk, index, e)) ||
                   (node->lost != NULL && disk_has(node->lost, index, e));
        set |= has ? 1u << id : 0;
    }
    return set;
}

bool raft_seen_quorum(const struct sim_node *n, uint32_t set)
{
    const struct node_seen *seen = raft_seen_of(n);
    return sim_members_quorum(&seen->log.config, set) ||
           (seen->config_before.voters != 0 &&
            sim_members_quorum(&seen->config_before, set));
}

/* R9: a majority has it on disk. R21: nodes that lost data don't count. */
static void check_media(struct sim_node *n, raft_index index,
                        const struct entry_id *e)
{
    struct sim_world *w = n->world;
    if (raft_seen_quorum(n, media_with(w, index, e, false))) {
        return;
    }
    bool hollow = raft_seen_quorum(n, media_with(w, index, e, true));
    sim_world_fail(w, SIM_UNSAFE, hollow ? "R21" : "R9",
                   "node %u commits index %llu, which no quorum has on disk%s",
                   n->id, (unsigned long long)index,
                   hollow ? " without nodes that lost their data" : "");
}

static void commit_one(struct sim_node *n, raft_index index,
                       const struct entry_id *e)
{
    struct sim_world *w = n->world;
    struct raft_oracle *o = w->raft;
    if (index <= o->committed_n) {
        const struct entry_id *c = &o->committed[index - 1];
        if (c->term != e->term || c->chain != e->chain) {
            sim_world_fail(w, SIM_UNSAFE, "R7",
                           "node %u commits index %llu of term %llu, but "
                           "term %llu was committed there",
                           n->id, (unsigned long long)index,
                           (unsigned long long)e->term,
                           (unsigned long long)c->term);
        }
        return;
    }
    if (index != o->committed_n + 1) {
        return; /* the node that committed it has the entries in between */
    }
    if (o->committed_n == o->committed_capacity) {
        o->committed_capacity =
            o->committed_capacity == 0 ? 1024 : o->committed_capacity * 2;
        o->committed = realloc(o->committed, o->committed_capacity * sizeof *e);
        ASSERT(o->committed != NULL);
    }
    o->committed[o->committed_n] = *e;
    o->committed[o->committed_n++].committed =
        raft_term_now(node_raft(n->real));
    w->coverage.commits++;
    oracle_commits(w, raft_term_now(node_raft(n->real)));
    members_seen_commit(n, (struct raft_pos){index, e->term});
    /* All founders start with the first configuration. */
    if (index > 1) {
        check_media(n, index, e);
    }
}

static void check_commit(struct sim_node *n, struct node_seen *seen)
{
    const struct raft *raft = node_raft(n->real);
    raft_index commit = raft_commit(raft);
    raft_index applied = node_applied(n->real);
    /* R8: both indexes never fall, and applied <= committed <= last. */
    if (commit < seen->commit || applied < seen->applied || applied > commit ||
        commit > raft_last(raft)) {
        sim_world_fail(
            n->world, SIM_UNSAFE, "R8",
            "node %u: commit %llu after %llu, applied %llu after "
            "%llu, last %llu",
            n->id, (unsigned long long)commit, (unsigned long long)seen->commit,
            (unsigned long long)applied, (unsigned long long)seen->applied,
            (unsigned long long)raft_last(raft));
    }
    /* R9: a leader commits by counting copies only entries of its own term. */
    if (commit > seen->commit && raft_role_now(raft) == RAFT_LEADER &&
        raft_term_at(raft, commit) != raft_term_now(raft)) {
        sim_world_fail(n->world, SIM_UNSAFE, "R9",
                       "node %u leads term %llu, and commits index %llu of "
                       "term %llu by counting",
                       n->id, (unsigned long long)raft_term_now(raft),
                       (unsigned long long)commit,
                       (unsigned long long)raft_term_at(raft, commit));
    }
    raft_index from = max_u64(seen->commit, seen->log.base) + 1;
    for (raft_index i = from; i <= commit; i++) {
        const struct entry_id *e = raft_seen_entry(&seen->log, i);
        if (e != NULL) {
            commit_one(n, i, e);
        }
    }
    seen->commit = commit;
    seen->applied = applied;
}

/* R12: a follower's match only grows, and next is beyond it. */
static void check_peers(struct sim_node *n, struct node_seen *seen,
                        raft_term term)
{
    struct raft_peer_view peers[RAFT_NODES_MAX * 2];
    uint32_t peers_n = raft_peers(node_raft(n->real), peers);
    if (seen->match_term != term) {
        seen->match_term = term;
        memset(seen->match, 0, sizeof seen->match);
    }
    raft_index match[SIM_NODES_MAX + 1] = {0};
    for (uint32_t i = 0; i < peers_n; i++) {
        const struct raft_peer_view *p = &peers[i];
        raft_index before =
            p->id <= SIM_NODES_MAX ? seen->match[p->id] : p->match;
        /* From 0 after a quarantine, or for a new machine with the id. */
        if ((p->match < before && p->match != 0) || p->next <= p->match) {
            sim_world_fail(n->world, SIM_UNSAFE, "R12",
                           "node %u counts node %u up to %llu after %llu, next "
                           "%llu",
                           n->id, p->id, (unsigned long long)p->match,
                           (unsigned long long)before,
                           (unsigned long long)p->next);
        }
        if (p->id <= SIM_NODES_MAX) {
            match[p->id] = p->match;
        }
    }
    /* A removed peer is missing here, so it restarts from 0. */
    memcpy(seen->match, match, sizeof match);
}

/* R5: after a snapshot, the log has only entries that follow it. */
static void check_end(const struct sim_node *n, const struct node_seen *seen)
{
    const struct raft *raft = node_raft(n->real);
    const raft_index end = seen->log.base + seen->log.n;
    if (raft_commit(raft) >= seen->log.base && raft_last(raft) != end) {
        sim_world_fail(n->world, SIM_UNSAFE, "R5",
                       "node %u's log ends at index %llu, but only what is up "
                       "to %llu fits together",
                       n->id, (unsigned long long)raft_last(raft),
                       (unsigned long long)end);
    }
}

void oracle_turn(struct sim_node *n)
{
    struct node_seen *seen = raft_seen_of(n);
    const struct raft *raft = node_raft(n->real);
    raft_term term = raft_term_now(raft);
    raft_seen_step(n, seen);
    if (raft_role_now(raft) == RAFT_LEADER) {
        raft_seen_leader(n, seen, term);
        check_peers(n, seen, term);
        oracle_leader_works(n, seen->led_us);
        oracle_outage_leads(n);
        raft_seen_leads_now(n, seen);
    }
    check_commit(n, seen);
    check_end(n, seen);
    log_oracle_settled(&n->world->raft->log, n);
    oracle_model_until(
        n, min_u64(node_applied(n->real), n->world->raft->committed_n));
    members_seen_turn(n);
    cover_turn(n);
    seen->dropped.term = 0;
    struct store_stats stats;
    store_stats(n->store, &stats);
    bool writes = n->writing_n > 0 || stats.batches_waiting > 0;
    oracle_disk(n, writes);
    seen->prompt = !writes && !sim_store_has_news(n->store);
    if ((n->turns & 255) == 0) {
        node_check(n->real);
    }
}

/* --- queries -------------------------------------------------------------- */

bool oracle_rolled_back(struct sim_world *w)
{
    struct raft_peer_view peers[RAFT_NODES_MAX * 2];
    const struct sim_node *leader = sim_world_leader(w);
    uint32_t peers_n =
        leader == NULL ? 0 : raft_peers(node_raft(leader->real), peers);
    for (uint32_t i = 0; i < peers_n; i++) {
        const struct raft_peer_view *p = &peers[i];
        const struct node_seen *seen = &w->raft->nodes[p->id];
        struct sim_disk_counts counts;
        if (seen->promised == 0) {
            continue;
        }
        sim_disk_counts(w->nodes[p->id].disk, &counts);
        /* R12, R21: a node that lost acknowledged entries doesn't count, unless
         * it got them again before the check. A refused node isn't heard. */
        if (counts.last < seen->promised &&
            seen->promised_term == raft_term_now(node_raft(leader->real)) &&
            !p->quarantined && p->match >= seen->promised &&
            sim_clock_when_us(&leader->clock, p->heard_ms) >
                seen->promised_us + SIM_S) {
            sim_world_fail(w, SIM_UNSAFE, "R12",
                           "node %u acknowledged index %llu to node %u, which "
                           "still counts on that, but its disk went back",
                           p->id, (unsigned long long)seen->promised,
                           leader->id);
        }
    }
    return w->failure.verdict == SIM_PASS;
}

raft_index oracle_committed(const struct sim_world *w)
{
    return w->raft->committed_n;
}

/* True if all members applied the same and no change of them is pending. */
bool oracle_converged(const struct sim_world *w)
{
    const struct sim_members m = oracle_members(w);
    raft_index applied = 0;
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        const struct sim_node *n = &w->nodes[id];
        if ((sim_members_all(&m) & 1u << id) == 0 || sim_node_keeps_out(n)) {
            continue; /* a node that forgot stays out until it's added again */
        }
        if (!n->up || n->paused) {
            return false;
        }
        raft_index its = node_applied(n->real);
        if (applied != 0 && its != applied) {
            return false;
        }
        applied = its;
    }
    return applied == w->raft->committed_n && m.voters_old == 0;
}

/* Computes the hash as for a checkpoint, since none will follow. */
static uint64_t state_hash(const struct sim_node *n)
{
    struct registry *r = (struct registry *)(uintptr_t)node_registry(n->real);
    struct arena *arena = &n->world->raft->arena;
    struct row_change row;
    arena_reset(arena);
    while (registry_rows_next(r, arena, &row)) {
        arena_reset(arena);
    }
    return registry_hash(r);
}

void oracle_states_end(struct sim_world *w)
{
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        const struct sim_node *n = &w->nodes[id];
        const raft_index applied = n->up ? node_applied(n->real) : 0;
        const uint64_t hash = applied == 0 ? 0 : state_hash(n);
        /* S17, for states without a checkpoint since they could differ. */
        if (applied != 0 &&
            facts_first(&w->raft->hashes, applied, hash) != hash) {
            sim_world_fail(
                w, SIM_UNSAFE, "S17",
                "node %u has another state at index %llu, in the end", id,
                (unsigned long long)applied);
        }
    }
}
