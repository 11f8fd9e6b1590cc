/* Checks the nodes' timelines against all events of the run, at its end. It
 * reads their disks, so it also sees what crashes and snapshots have left. */
#include <string.h>

#include "domain/reasons.h"
#include "node/timeline/node_timeline.h"
#include "raft/config.h"
#include "sim/rules/session_seen.h"

struct timeline_check {
    struct sim_world *world;
    const struct sim_items *batches; /* of the whole run */
    Pb__Event **records;             /* of each Forget */
    uint32_t records_n;
    struct arena *arena;
};

static bool is_of_story(const Pb__Event *e)
{
    return e->kind == PB__EVENT_KIND__SESSION_OPENED ||
           e->kind == PB__EVENT_KIND__SESSION_CLOSED ||
           e->kind == PB__EVENT_KIND__GRANTED ||
           e->kind == PB__EVENT_KIND__VACATED ||
           e->kind == PB__EVENT_KIND__ROLE_CHANGED ||
           e->kind == PB__EVENT_KIND__PARTITION_GRANTED;
}

static void find_records(struct timeline_check *c)
{
    c->records = arena_alloc(c->arena, c->batches->n * sizeof(void *));
    ASSERT(c->records != NULL);
    for (uint32_t i = 0; i < c->batches->n; i++) {
        const size_t mark = c->arena->used;
        const Pb__EventBatch *b =
            codec_decode_event_batch(c->batches->at[i].value, c->arena);
        ASSERT(b != NULL);
        if (erasures_is_record(b->events[b->n_events - 1])) {
            c->records[c->records_n++] = b->events[b->n_events - 1];
        } else {
            c->arena->used = mark;
        }
    }
}

/* True if a Forget up to `revision` erases the event. */
static bool is_forgotten(const struct timeline_check *c, const Pb__Event *e,
                         raft_index revision)
{
    for (uint32_t i = 0; i < c->records_n; i++) {
        const Pb__Event *record = c->records[i];
        if (record->revision >= e->revision && record->revision <= revision &&
            erasures_covers(record, e)) {
            return true;
        }
    }
    return false;
}

static Pb__EventBatch batch_at(const struct timeline_check *c,
                               const struct sim_item *item)
{
    const Pb__TimelineRecord *record = timeline_decode(item->value, c->arena);
    ASSERT(record != NULL);
    return timeline_batch(item->index, record);
}

/* Returns the reason that the log has for an event of the timeline. */
static Pb__EndReason reason_of(const Pb__Event *kept)
{
    return kept->end_reason == END_REASON(FORCED) ? END_REASON(RESIGNED)
                                                  : kept->end_reason;
}

static bool has_event(const struct timeline_check *c, const struct sim_disk *d,
                      const Pb__Event *e)
{
    const uint64_t key = timeline_key(
        timeline_partition_of(e->namespace_, e->group), e->revision);
    const uint32_t at = sim_items_from(&d->timeline, key);
    if (at == d->timeline.n || d->timeline.at[at].index != key) {
        return false;
    }
    const Pb__EventBatch kept = batch_at(c, &d->timeline.at[at]);
    for (size_t i = 0; i < kept.n_events; i++) {
        const Pb__Event *k = kept.events[i];
        if (k->kind == e->kind && k->session == e->session &&
            k->epoch == e->epoch && k->wall_ms == e->wall_ms &&
            k->previous_session == e->previous_session &&
            reason_of(k) == e->end_reason && k->win_reason == e->win_reason &&
            strcmp(k->group, e->group) == 0 && strcmp(k->tab, e->tab) == 0) {
            return true;
        }
    }
    return false;
}

/* Returns the last revision in the range that the disk lacks; 0: none. */
static raft_index find_missing(const struct timeline_check *c,
                               const struct sim_disk *d, raft_index from,
                               raft_index to)
{
    const size_t mark = c->arena->used;
    raft_index missing = 0;
    for (uint32_t at = sim_items_from(c->batches, from);
         at < c->batches->n && c->batches->at[at].index <= to; at++) {
        const Pb__EventBatch *b =
            codec_decode_event_batch(c->batches->at[at].value, c->arena);
        for (size_t i = 0; i < b->n_events; i++) {
            const Pb__Event *e = b->events[i];
            if (is_of_story(e) && timeline_has_group(e->group) &&
                !has_event(c, d, e) && !is_forgotten(c, e, UINT64_MAX)) {
                missing = e->revision;
            }
        }
        c->arena->used = mark;
    }
    return missing;
}

/* Returns a revision whose names the disk should have erased; 0: none. */
static raft_index find_unerased(const struct timeline_check *c,
                                const struct sim_disk *d)
{
    const size_t mark = c->arena->used;
    raft_index found = 0;
    for (uint32_t at = 0; c->records_n > 0 && at < d->timeline.n; at++) {
        const Pb__EventBatch b = batch_at(c, &d->timeline.at[at]);
        for (size_t i = 0; i < b.n_events; i++) {
            if (is_forgotten(c, b.events[i], d->checkpoint.pos.index)) {
                found = b.revision;
            }
        }
        c->arena->used = mark;
    }
    return found;
}

static void check_disk(const struct timeline_check *c, const struct sim_node *n)
{
    const struct sim_disk *d = n->disk;
    const raft_index missing = find_missing(
        c, d, timeline_known_from(&d->extent), d->checkpoint.pos.index);
    if (missing != 0) {
        sim_world_fail(
            c->world, SIM_UNSAFE, "S66",
            "the timeline of node %u lacks an event of revision %llu", n->id,
            (unsigned long long)missing);
    }
    const raft_index unerased =
        d->extent.gap_from == 0 && d->erasures.n == 0 ? find_unerased(c, d) : 0;
    if (unerased != 0) {
        sim_world_fail(c->world, SIM_UNSAFE, "S66",
                       "node %u has finished erasing, but its timeline has a "
                       "forgotten name at revision %llu",
                       n->id, (unsigned long long)unerased);
    }
}

static bool is_sound(const struct sim_node *n)
{
    return n->up && !n->forgot && !n->rotten && n->disk->extent.from != 0;
}

/* Where nothing was trimmed, a member must have what the Raft leader has. */
static void check_copied(const struct timeline_check *c,
                         const struct sim_node *n,
                         const struct sim_node *leader)
{
    const struct sim_world *w = c->world;
    const struct sim_disk *d = n->disk;
    const raft_index known = timeline_known_from(&d->extent);
    const raft_index from = timeline_known_from(&leader->disk->extent);
    const bool may_trim =
        w->sessions->batches_bytes * 4 + (64u << 10) >
        (uint64_t)w->options.events_keep * TIMELINE_BYTES_AN_ENTRY;
    const raft_index missing =
        may_trim || known <= from ? 0 : find_missing(c, d, from, known - 1);
    if (missing != 0) {
        sim_world_fail(
            c->world, SIM_NOT_LIVE, "L13",
            "node %u hasn't copied revision %llu of node %u's timeline", n->id,
            (unsigned long long)missing, leader->id);
    }
    c->world->coverage.timelines_copied +=
        !may_trim && d->extent.gap_from == 0 &&
        d->extent.from < d->events_base &&
        w->sessions->revision < w->options.events_keep;
}

void oracle_timelines_end(struct sim_world *w, bool settled)
{
    struct session_oracle *o = w->sessions;
    struct timeline_check c = {
        .world = w, .batches = &o->batches, .arena = &o->arena};
    const struct sim_node *leader = sim_world_leader(w);
    arena_reset(&o->arena);
    find_records(&c);
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        const struct sim_node *n = &w->nodes[id];
        if (!is_sound(n)) {
            continue;
        }
        check_disk(&c, n);
        if (settled && !w->faults_last && leader != NULL && is_sound(leader) &&
            config_has(raft_config_now(node_raft(leader->real)), id)) {
            check_copied(&c, n, leader);
        }
    }
}
