/* Checks the outages that `baton why` tells: S67. The ground truth is the time
 * in which no node was the Raft leader, and the time without commits. */
#include "node/timeline/timeline.h"
#include "sim/rules/session_seen.h"

/* Without a leader for this long, the log must get a record. The product's
 * limit is lower, and a node notices a lost leader late. */
static uint64_t certain_us(const struct sim_world *w)
{
    return 3 * SIM_S + 4 * w->options.election_ms * SIM_MS;
}

/* A record needs at least this long a time without commits. */
#define PAUSE_US SIM_S

/* A node that has restarted can only compare its wall clock with the log's. */
static bool clocks_agree(const struct sim_world *w)
{
    return w->coverage.wall_jumps == 0;
}

static bool records_outages(const struct sim_node *n)
{
    struct registry_counts counts;
    registry_counts(node_registry(n->real), &counts);
    return counts.leases > 0 &&
           registry_command_version(node_registry(n->real)) >=
               COMMAND_VERSION_TIMELINE;
}

void oracle_outage_leads(const struct sim_node *n)
{
    const struct sim_world *w = n->world;
    struct outages_seen *o = &w->sessions->outages;
    if (o->wanted && w->now_us > o->led_us + certain_us(w)) {
        o->unrecorded = (struct sim_gap){o->led_us, w->now_us - o->led_us};
    }
    o->led_us = w->now_us;
    o->wanted = records_outages(n);
    /* The log may have lost its last lease just before the outage. */
    o->unrecorded.us = o->wanted ? o->unrecorded.us : 0;
}

static void note_commit(struct commits_seen *commits, uint64_t now_us)
{
    if (now_us >= commits->last_us + PAUSE_US) {
        commits->paused_us = now_us;
    }
    commits->last_us = now_us;
}

void oracle_outage_entry(struct sim_world *w, const Pb__Command *c,
                         uint64_t proposed_us)
{
    struct outages_seen *o = &w->sessions->outages;
    note_commit(&o->all, w->now_us);
    /* A leader that commits only its first entry has served nobody, and must
     * not hide an outage (node_outage.c). */
    if (c != NULL && c->op_case == PB__COMMAND__OP_TERM_START) {
        return;
    }
    note_commit(&o->work, w->now_us);
    if (c == NULL || c->op_case != PB__COMMAND__OP_RECORD_ACTION ||
        c->record_action->outage_from_ms == 0) {
        return;
    }
    w->coverage.outages_recorded++;
    o->unrecorded.us = 0;
    w->coverage.excused_outage_first_entries +=
        o->all.paused_us <= o->recorded_us && clocks_agree(w);
    if (o->work.paused_us <= o->recorded_us && clocks_agree(w)) {
        sim_world_fail(w, SIM_UNSAFE, "S67",
                       "the log says \"%s\", but commits haven't paused since "
                       "the last such record",
                       c->record_action->text);
    }
    o->recorded_us = proposed_us;
}

void oracle_outages_end(struct sim_world *w)
{
    const struct sim_gap gap = w->sessions->outages.unrecorded;
    if (gap.us != 0 && clocks_agree(w)) {
        sim_world_fail(w, SIM_UNSAFE, "S67",
                       "no node led for %llu ms after %llu ms, but the log "
                       "tells of no outage",
                       (unsigned long long)(gap.us / SIM_MS),
                       (unsigned long long)(gap.from_us / SIM_MS));
    }
}
