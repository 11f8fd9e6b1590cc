#include "sim/lmdb/look.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "sim/disk/disk.h"
#include "sim/lmdb/keys.h"
#include "sim/world/world.h"

#define TRIALS_N 5u

static bool opening;

bool look_is_opening(void)
{
    return opening;
}

bool sim_disk_look(const struct sim_disk *d, struct store_look *out)
{
    struct calls_disk *files = look_files_of(d);
    struct store_identity id;
    char name[64];
    int code = 0;
    *out = (struct store_look){.error = "it has no identity"};
    calls_disk_fault(files, CALLS_FINE, 0);
    const int fd = open(calls_disk_folder(files), O_RDONLY | O_DIRECTORY);
    ASSERT(fd >= 0);
    const enum store_found found =
        store_identity_find(fd, &id, name, sizeof name, &code);
    (void)close(fd);
    opening = true;
    const bool good =
        found == STORE_FOUND_IDENTITY && id.initialised &&
        store_look_open(out, calls_disk_folder(files), &id, keys_all());
    opening = false;
    return good;
}

/* tests/cluster/doctor_test.py damages the real store's history. */
bool sim_disk_rot_events(struct sim_disk *d, uint32_t i)
{
    (void)d;
    (void)i;
    return false;
}

/* --- damage --------------------------------------------------------------- */

enum damage_kind {
    DAMAGE_BIT,
    DAMAGE_ZEROS,
    DAMAGE_NOISE,
    DAMAGE_MISPLACED, /* sectors from another place of the file */
    DAMAGE_CUT,       /* the file ends there */
    DAMAGES_N,
};

struct damage {
    enum damage_kind kind;
    size_t at;
    size_t n;
};

/* Most of a block is padding, so places near its beginning are preferred. */
static struct damage draw(struct sim_random *r, const struct store_mark *newest,
                          size_t file_n)
{
    const size_t blocks_n = file_n / STORE_JOURNAL_BLOCK;
    const size_t back =
        sim_chance(r, 400) ? 0 : sim_magnitude(r, 1, blocks_n) % blocks_n;
    const size_t block =
        (newest->offset / STORE_JOURNAL_BLOCK + blocks_n - back) % blocks_n;
    struct damage d = {.kind = sim_chance(r, 400)
                                   ? DAMAGE_BIT
                                   : (enum damage_kind)sim_below(r, DAMAGES_N)};
    const size_t within = sim_chance(r, 400)
                              ? sim_below(r, STORE_JOURNAL_HEAD_BYTES)
                              : sim_magnitude(r, 16, 2 * STORE_JOURNAL_BLOCK);
    d.at = (block * STORE_JOURNAL_BLOCK + within) % file_n;
    d.n = d.kind == DAMAGE_BIT ? 1 : sim_magnitude(r, 1, file_n);
    if (d.kind == DAMAGE_MISPLACED || (d.n > 1 && sim_chance(r, 500))) {
        d.at -= d.at % MEDIA_SECTOR;
        d.n += MEDIA_SECTOR - d.n % MEDIA_SECTOR;
    }
    d.n = d.kind == DAMAGE_CUT ? file_n - d.at : min_u64(d.n, file_n - d.at);
    return d;
}

/* Damages a copy of the file, and returns it. */
static struct bytes damaged(struct sim_random *r, const struct damage *d,
                            struct bytes file)
{
    struct bytes copy = sim_copy(file);
    uint8_t *at = (uint8_t *)(uintptr_t)copy.data + d->at;
    const size_t from = d->at + sim_below(r, file.n / STORE_JOURNAL_BLOCK) *
                                    STORE_JOURNAL_BLOCK;
    for (size_t i = 0; i < d->n; i++) {
        const uint64_t byte =
            d->kind == DAMAGE_BIT         ? at[i] ^ 1u << sim_below(r, 8)
            : d->kind == DAMAGE_NOISE     ? sim_random(r)
            : d->kind == DAMAGE_MISPLACED ? file.data[(from + i) % file.n]
                                          : 0;
        at[i] = (uint8_t)byte;
    }
    copy.n = d->kind == DAMAGE_CUT ? d->at : file.n;
    return copy;
}

/* The part of a store that the log can't bring back. */
struct promised {
    raft_term term;
    raft_id vote;
    raft_index last;
    uint64_t chain;
};

static bool is_same(const struct promised *a, const struct promised *b)
{
    return a->term == b->term && a->vote == b->vote && a->last == b->last &&
           a->chain == b->chain;
}

/* False: the store is refused. */
static bool look_at(const struct sim_disk *d, struct promised *out)
{
    struct store_look look;
    const bool good = sim_disk_look(d, &look);
    *out = (struct promised){look.boot.term, look.boot.vote,
                             look.boot.last.index, look.boot.last_chain};
    store_look_close(&look);
    return good;
}

/* The seal isn't synced. Without it, nothing tells a damaged last record from
 * one that the power loss has torn (docs/internals/design/storage.md). */
static bool may_pass_as_torn(const struct look_acknowledged *a,
                             const struct damage *d)
{
    return a->power_lost && d->at < a->newest.offset + a->newest.bytes &&
           d->at + d->n > a->newest.offset;
}

static void report(const struct damage *d, const struct promised *is,
                   const struct promised *was)
{
    static const char *const words[DAMAGES_N] = {
        "a flipped bit", "zeros", "noise", "misplaced sectors", "a cut"};
    sim_world_fail(sim_world_now(), SIM_UNSAFE, "R30",
                   "with %s at byte %zu of its journal, a store opens with "
                   "term %llu, vote %u and log to %llu, but had acknowledged "
                   "%llu, %u and %llu",
                   words[d->kind], d->at, (unsigned long long)is->term,
                   is->vote, (unsigned long long)is->last,
                   (unsigned long long)was->term, was->vote,
                   (unsigned long long)was->last);
}

void look_damaged(const struct look_acknowledged *a, struct sim_random *r)
{
    struct sim_coverage *coverage = &sim_world_now()->coverage;
    struct calls_disk *files = look_files_of(a->model);
    struct promised acknowledged;
    struct promised whole; /* perhaps with a record that was being written */
    acknowledged.term = sim_disk_term(a->model, &acknowledged.vote);
    acknowledged.last = sim_disk_tail(a->model, &acknowledged.chain).index;
    if (!look_at(a->model, &whole)) {
        return; /* the start reports it */
    }
    const struct bytes file = calls_disk_read(files, STORE_FILE_JOURNAL);
    for (uint32_t i = 0; i < TRIALS_N; i++) {
        const struct damage d = draw(r, &a->newest, file.n);
        struct bytes copy = damaged(r, &d, file);
        struct promised found;
        calls_disk_show(files, STORE_FILE_JOURNAL, copy);
        sim_drop(&copy);
        if (!look_at(a->model, &found)) {
            coverage->journals_refused++;
        } else if (is_same(&found, &whole) || is_same(&found, &acknowledged)) {
            coverage->journals_unharmed++;
        } else if (!may_pass_as_torn(a, &d)) {
            report(&d, &found, &acknowledged);
        }
    }
    calls_disk_show(files, STORE_FILE_JOURNAL, file);
}
