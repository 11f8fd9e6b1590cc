/* Runs what `batond recover` and `batond restore` run, as an operator who
 * follows docs/operate/recovery.md, and checks the disk that results. */
#include <stdio.h>
#include <stdlib.h>

#include "node/recovery/rebuild.h"
#include "sim/disk/offline.h"
#include "sim/recovery/disaster_state.h"
#include "sim/world/transport.h"

#define DAY_MS (24u * 3600u * 1000u)

struct salvaging {
    struct disaster *disaster;
    const struct sim_node *node;
    struct sim_random *random;
    char what[64];
    struct registry_limits limits;
    struct store_look look;
    struct rebuild rebuild;
    uint64_t now_ms; /* the wall clock of the operator's machine */
    bool real;       /* not a rehearsal */
    bool rows_rotten;
    bool events_rotten;
    /* the state and the history that the source has */
    const struct sim_disk *due;
    raft_index events_from;
};

static struct salvaging *salvaging_new(struct disaster *d,
                                       const struct sim_node *n,
                                       struct sim_random *random)
{
    struct salvaging *s = sim_alloc(sizeof *s);
    s->disaster = d;
    s->node = n;
    s->random = random;
    s->limits = sim_node_registry_limits(&d->world->options);
    s->rebuild.replica.limits = &s->limits;
    s->rebuild.source.file = -1;
    s->rebuild.earlier = d->eras[d->eras_n - 1].generation;
    s->now_ms = d->calendar_ms + d->world->now_us / SIM_MS;
    if (sim_chance(random, 200)) {
        s->now_ms -= sim_magnitude(random, 100, DAY_MS);
    }
    return s;
}

static void salvaging_free(struct salvaging *s)
{
    replica_fini(&s->rebuild.replica);
    store_look_close(&s->look);
    free(s);
}

/* Returns the highest index, and so the highest epoch, of all generations. */
static raft_index highest_index(const struct disaster *d)
{
    const struct era *last = &d->eras[d->eras_n - 1];
    return last->floor + last->entries_n;
}

/* --- the generation ------------------------------------------------------- */

/* True if the data shows that the clock is wrong, by the limits in
 * docs/operate/recovery.md. */
static bool is_clock_behind(const struct salvaging *s)
{
    return s->now_ms + 60000 < registry_wall_ms(s->rebuild.replica.registry) ||
           s->now_ms < GENERATION_ZERO_MS + s->rebuild.earlier;
}

/* S63: the operator gives --above only after a refusal. */
static bool choose(struct salvaging *s)
{
    struct disaster *d = s->disaster;
    struct sim_world *w = d->world;
    const bool refused = rebuild_choose(&s->rebuild, s->now_ms) != JUMP_OK;
    if (refused != is_clock_behind(s) && (!refused || !d->ahead)) {
        sim_world_fail(w, SIM_UNSAFE, "S63", "%s %s", s->what,
                       refused ? "is refused, though nothing contradicts the "
                                 "clock"
                               : "is made with a clock that is behind");
        return false;
    }
    if (refused) {
        w->coverage.clocks_refused++;
        d->ahead |= s->real;
        s->rebuild.above = highest_index(d);
    }
    const uint64_t span = registry_recovery_span(s->rebuild.replica.registry);
    if ((refused && rebuild_choose(&s->rebuild, s->now_ms) != JUMP_OK) ||
        generation_floor(s->rebuild.generation) <= highest_index(d) + span) {
        sim_world_fail(w, SIM_UNSAFE, "S63",
                       "%s gets no epochs above %llu, which an earlier cluster "
                       "has reached",
                       s->what, (unsigned long long)highest_index(d));
        return false;
    }
    return true;
}

/* --- the new disk --------------------------------------------------------- */

static void check(const struct salvaging *s, const struct sim_disk *got)
{
    struct sim_world *w = s->disaster->world;
    const raft_index floor = generation_floor(s->rebuild.generation);
    if (got->checkpoint.pos.index != floor) {
        sim_world_fail(w, SIM_UNSAFE, "S63", "%s begins at %llu, not at %llu",
                       s->what, (unsigned long long)got->checkpoint.pos.index,
                       (unsigned long long)floor);
    }
    if (sim_seed_cluster() != SIM_CLUSTER + s->rebuild.generation) {
        sim_world_fail(w, SIM_UNSAFE, "S64",
                       "%s hasn't the cluster id of its generation", s->what);
    }
    verdict_recovered(w, s->what, got, s->due);
    verdict_events(w, s->what, &(struct histories){got, s->due, s->due});
    const raft_index from = s->events_from != 0 ? s->events_from : floor + 1;
    if (got->events_base != from) {
        sim_world_fail(w, SIM_UNSAFE, "S62",
                       "%s has a history from revision %llu on, but its source "
                       "from %llu on",
                       s->what, (unsigned long long)got->events_base,
                       (unsigned long long)from);
    }
}

/* R30: damaged rows are refused, and nothing else is. */
static bool load(struct salvaging *s)
{
    struct replica *r = &s->rebuild.replica;
    const bool loaded = replica_load(r, &s->rebuild.source, NULL);
    if (loaded == s->rows_rotten || (!loaded && !r->damaged)) {
        sim_world_fail(s->disaster->world, SIM_UNSAFE, "R30", "%s %s%s",
                       s->what,
                       loaded ? "is made of a damaged row" : "is refused: ",
                       loaded ? "" : r->error);
    }
    return loaded && !s->rows_rotten;
}

static struct salvaged rebuild(struct salvaging *s)
{
    struct sim_world *w = s->disaster->world;
    struct node_member self = {.id = s->node->id};
    sim_address(self.id, SIM_PEER_PORT, self.peer);
    sim_address(self.id, SIM_CLIENT_PORT, self.client);
    sim_address(self.id, SIM_HTTP_PORT, self.http);
    if (!load(s) || !choose(s)) {
        return (struct salvaged){.disk = NULL};
    }
    struct sim_disk *disk =
        sim_disk_new(1000 + (s->real ? ++w->incarnations : 0));
    sim_disk_seed(disk);
    const char *error = rebuild_write(
        &s->rebuild, &(struct rebuild_target){.dir = "",
                                              .name_id = SIM_CLUSTER,
                                              .self = &self,
                                              .now_ms = s->now_ms});
    if (error != NULL) {
        sim_world_fail(w, SIM_UNSAFE, "R30", "%s can't be written: %s", s->what,
                       error);
    } else {
        check(s, disk);
    }
    if (w->failure.verdict != SIM_PASS) {
        sim_disk_free(disk);
        disk = NULL;
    }
    return (struct salvaged){.disk = disk, .generation = s->rebuild.generation};
}

/* --- sources -------------------------------------------------------------- */

static struct salvaged recover(struct salvaging *s, const struct sim_disk *disk)
{
    struct disaster *d = s->disaster;
    struct era *era = disaster_era(d, s->node->generation);
    const struct store_boot *boot = &s->look.boot;
    if (!sim_disk_look(disk, &s->look)) {
        sim_world_fail(d->world, SIM_UNSAFE, "R30", "%s is refused: %s",
                       s->what, s->look.error);
        return (struct salvaged){.disk = NULL};
    }
    const struct noted *last = era_find(era, boot->last);
    ASSERT(last != NULL || boot->last.index <= era->floor ||
           boot->last.index == 0);
    if (last == NULL && boot->last.index == 0) {
        return (struct salvaged){.disk = NULL}; /* it has no data yet */
    }
    const struct replay replay = disaster_replay(d, era, last);
    struct sim_disk *due = era_replay(&replay);
    s->due = due;
    s->events_from =
        s->events_rotten ? boot->checkpoint.index + 1 : boot->events_from;
    s->rebuild.source.look = &s->look;
    d->rehearsal_entries -= (int64_t)(boot->last.index - era->floor);
    d->world->coverage.rehearsed_erasures += boot->erasures.n > 0;
    const struct salvaged result = rebuild(s);
    if (s->real) {
        era->taken[era->taken_n++] = last;
    }
    sim_disk_free(due);
    return result;
}

static struct salvaged restore(struct salvaging *s, const struct backup *b)
{
    s->rebuild.source.file = b->fd;
    s->rebuild.source.file_revision = b->revision;
    s->due = b->content;
    s->events_from = b->content->events_base;
    return rebuild(s);
}

struct salvaged salvage_node(struct disaster *d, const struct sim_node *n,
                             enum sim_disaster how)
{
    static const struct sim_disk nothing;
    struct salvaging *s = salvaging_new(d, n, &d->random);
    s->real = true;
    s->due = &nothing;
    (void)snprintf(s->what, sizeof s->what, "the %s disk of node %u",
                   how == SIM_DISASTER_RECOVER ? "recovered" : "restored",
                   n->id);
    struct salvaged result = how == SIM_DISASTER_RECOVER ? recover(s, n->disk)
                             : how == SIM_DISASTER_RESTORE
                                 ? restore(s, &d->backup)
                                 : rebuild(s);
    result.revision = how == SIM_DISASTER_RECOVER
                          ? s->look.boot.last.index
                          : s->rebuild.source.file_revision;
    salvaging_free(s);
    return result;
}

static void damage(struct salvaging *s, struct sim_disk *copy)
{
    const uint32_t place = (uint32_t)sim_random(s->random);
    if (sim_chance(s->random, 500)) {
        s->events_rotten = sim_disk_rot_events(copy, place);
    } else if (copy->rows.n > 0) {
        s->rows_rotten = sim_disk_rot(copy, place % copy->rows.n);
    }
    s->disaster->world->coverage.rehearsed_damage +=
        s->events_rotten || s->rows_rotten;
}

void salvage_rehearse(struct disaster *d, const struct sim_node *n)
{
    struct salvaging *s = salvaging_new(d, n, &d->rehearsals);
    struct sim_disk *copy = sim_disk_copy(n->disk);
    (void)snprintf(s->what, sizeof s->what,
                   "a recovered copy of node %u's disk", n->id);
    if (sim_chance(s->random, 150)) {
        damage(s, copy);
    }
    d->world->coverage.rehearsals++;
    sim_disk_free(recover(s, copy).disk);
    salvaging_free(s);
    sim_disk_free(copy);
}

/* The file is from before the last recovery, so only the settings can tell that
 * a clock is a little behind that one. */
void salvage_rehearse_restore(struct disaster *d, const struct sim_node *n)
{
    struct salvaging *s = salvaging_new(d, n, &d->rehearsals);
    (void)snprintf(s->what, sizeof s->what, "a restored copy of the snapshot");
    if (sim_chance(s->random, 500)) {
        s->now_ms -= sim_below(s->random, 2 * JUMP_SKEW_MS);
    }
    d->world->coverage.rehearsals++;
    sim_disk_free(restore(s, &d->backup).disk);
    salvaging_free(s);
}
