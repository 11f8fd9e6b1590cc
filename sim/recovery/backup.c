/* Runs `baton snapshot save`, and checks its file. */
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "cli/admin/cli_save.h"
#include "sim/recovery/disaster_state.h"
#include "store/snapshot/snapshot_file.h"

#define DAMAGES_N 6u

void backup_fini(struct backup *b)
{
    if (b->content != NULL) {
        (void)close(b->fd);
        sim_disk_free(b->content);
        b->content = NULL;
    }
}

/* The product reads snapshots by descriptor. This one is in memory. */
static int file_of(struct bytes content)
{
    const int fd = memfd_create("snapshot", MFD_CLOEXEC);
    ASSERT(fd >= 0);
    const ssize_t n = content.n == 0 ? 0 : write(fd, content.data, content.n);
    ASSERT(n == (ssize_t)content.n);
    return fd;
}

/* --- damage --------------------------------------------------------------- */

/* Changes, shortens or lengthens the file, and returns its new size. Half of
 * the places are near an end, where the format differs. */
static size_t damage(struct sim_random *r, uint8_t *file, size_t n)
{
    const size_t away = sim_chance(r, 500) ? sim_magnitude(r, 1, n) - 1
                                           : (size_t)sim_below(r, n);
    const size_t at = sim_chance(r, 500) ? away : n - 1 - away;
    switch (sim_below(r, 4)) {
    case 0:
        return at;
    case 1:
        file[n] = (uint8_t)sim_random(r);
        return n + 1;
    default:
        file[at] ^= (uint8_t)(1u << sim_below(r, 8));
        return n;
    }
}

/* S60: verify and restore refuse a changed file. */
static void check_damaged(struct disaster *d, int fd, size_t n)
{
    struct snapshot_summary summary;
    char error[SNAPSHOT_ERROR_BYTES];
    uint8_t *file = sim_alloc(n + 1);
    for (uint32_t i = 0; i < DAMAGES_N; i++) {
        const ssize_t got = pread(fd, file, n, 0);
        ASSERT(got == (ssize_t)n);
        const size_t left_n = damage(&d->rehearsals, file, n);
        const int damaged = file_of((struct bytes){file, left_n});
        if (snapshot_walk((struct snapshot_file){.fd = damaged}, NULL, NULL,
                          &summary, error)) {
            sim_world_fail(d->world, SIM_UNSAFE, "S60",
                           "a snapshot's file is accepted though it was %s",
                           left_n == n  ? "changed"
                           : left_n < n ? "shortened"
                                        : "lengthened");
        }
        d->world->coverage.files_refused++;
        (void)close(damaged);
    }
    free(file);
}

/* --- content -------------------------------------------------------------- */

static bool take_part(void *arg, const Pb__SnapshotPart *part)
{
    struct sim_disk *content = arg;
    for (size_t i = 0; i < part->n_rows; i++) {
        const struct bytes key = codec_bytes(part->rows[i]->key);
        const struct bytes value = codec_bytes(part->rows[i]->value);
        chronicle_put_row(content, key, value);
        content->checkpoint.hash += registry_row_hash(key, value);
    }
    for (size_t i = 0; i < part->n_batches; i++) {
        chronicle_put_events(content, part->batches[i]);
    }
    return true;
}

/* Returns the revision from which some node of the era has all events, at the
 * latest: a node's disk lags behind its memory. */
static raft_index kept_from(const struct disaster *d, const struct era *era)
{
    const struct sim_world *w = d->world;
    const raft_index last = era->floor + era->entries_n;
    raft_index from = era->base->events_base;
    if (era->entries_n > w->options.events_keep) {
        from = last + 1 - w->options.events_keep;
    }
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        const struct sim_node *n = &w->nodes[id];
        if (n->generation == era->generation) {
            from = max_u64(from, n->disk->events_base);
            from = max_u64(from, n->disk->incoming_checkpoint.pos.index + 1);
        }
    }
    return from;
}

/* S60: the file has the committed state at its revision. */
static void check_content(struct disaster *d, const struct era *era,
                          const struct backup *b)
{
    struct sim_world *w = d->world;
    const struct noted *last = era_back(era->committed, b->revision);
    if (last == NULL && b->revision != era->floor) {
        sim_world_fail(w, SIM_UNSAFE, "S60",
                       "a snapshot has revision %llu, which isn't committed",
                       (unsigned long long)b->revision);
        return;
    }
    struct replay replay = disaster_replay(d, era, last);
    struct sim_disk *due = era_replay(&replay);
    replay.forgotten_by = era->committed;
    struct sim_disk *later = era_replay(&replay);
    if (b->content->checkpoint.hash != due->checkpoint.hash) {
        sim_world_fail(w, SIM_UNSAFE, "S60",
                       "a snapshot has other rows than the log gives at its "
                       "revision, %llu",
                       (unsigned long long)b->revision);
    }
    verdict_events(w, "a snapshot",
                   &(struct histories){b->content, due, later});
    const raft_index from = b->content->events_base;
    if (from > kept_from(d, era) ||
        from < min_u64(era->base->events_base, b->revision + 1)) {
        sim_world_fail(w, SIM_UNSAFE, "S62",
                       "a snapshot has a history from revision %llu on, but "
                       "the nodes from %llu on",
                       (unsigned long long)from,
                       (unsigned long long)kept_from(d, era));
    }
    sim_disk_free(due);
    sim_disk_free(later);
}

/* `answered`: the highest revision that each era had acknowledged before the
 * save; NULL: the save was stale. */
static void take_file(struct disaster *d, int fd, const uint64_t *answered)
{
    struct sim_world *w = d->world;
    struct snapshot_summary s;
    char error[SNAPSHOT_ERROR_BYTES];
    struct backup *b = &d->backup;
    backup_fini(b);
    *b = (struct backup){.fd = fd, .content = sim_disk_new(0)};
    if (!snapshot_walk((struct snapshot_file){.fd = fd}, take_part, b->content,
                       &s, error)) {
        sim_world_fail(w, SIM_UNSAFE, "S60", "a new snapshot %s", error);
        return;
    }
    b->revision = s.revision;
    b->content->events_base = s.events_from;
    const struct era *era =
        disaster_era(d, disaster_generation_at(d, s.revision));
    if (s.cluster != SIM_CLUSTER + era->generation ||
        s.stale != (answered == NULL)) {
        sim_world_fail(w, SIM_UNSAFE, "S60",
                       "a snapshot names another cluster, or is marked wrongly "
                       "as %s",
                       s.stale ? "stale" : "fresh");
    }
    if (answered != NULL && s.revision < answered[era - d->eras]) {
        sim_world_fail(w, SIM_UNSAFE, "S60",
                       "a snapshot has revision %llu, but %llu was "
                       "acknowledged before the save began",
                       (unsigned long long)s.revision,
                       (unsigned long long)answered[era - d->eras]);
    }
    check_content(d, era, b);
    check_damaged(d, fd, s.bytes);
}

/* The disk of the operator's machine stalls. Meanwhile, the node takes more
 * checkpoints, and may give up waiting for the next request. */
static void stall(void *arg, uint64_t us, uint64_t b)
{
    (void)b;
    callers_operator_stall(arg, us);
}

static void plan_stall(struct disaster *d)
{
    struct sim_world *w = d->world;
    const uint64_t trip_us =
        2 * w->options.delay_max_us + w->options.disk_max_us;
    const uint64_t us = sim_chance(&d->random, 400)
                            ? sim_between(&d->random, 10 * SIM_S, 12 * SIM_S)
                            : sim_magnitude(&d->random, 10 * SIM_MS, 3 * SIM_S);
    sim_world_later(
        w, sim_between(&d->random, 3 * trip_us, 12 * trip_us),
        &(struct sim_event){.happen = stall, .arg = &d->callers, .a = us});
}

const char *backup_save(struct disaster *d, uint32_t nodes, bool stale)
{
    static struct cli_save_failure failure;
    struct sim_coverage *coverage = &d->world->coverage;
    uint64_t answered[countof(d->callers.answered)];
    memcpy(answered, d->callers.answered, sizeof answered);
    const int fd = file_of((struct bytes){NULL, 0});
    struct cli cli = {.b = callers_operator_open(&d->callers, nodes),
                      .timeout_ms = SIM_CALL_MS};
    if (d->faults_on && sim_chance(&d->random, 400)) {
        plan_stall(d);
    }
    const bool saved = cli_save(
        &cli, (struct cli_save_file){fd, "a snapshot", NULL}, stale, &failure);
    callers_operator_close(&d->callers);
    if (!saved) {
        coverage->saves_failed++;
        (void)close(fd);
        return failure.text;
    }
    coverage->snapshots_saved++;
    coverage->snapshots_stale += stale;
    take_file(d, fd, stale ? NULL : answered);
    return NULL;
}
