/* derived.h - takes from the model what a crash took from the real store.
 *
 * From format 3 on, operations that are derived from the log aren't in the
 * journal. A start has those of the batches that LMDB had, and of no later one.
 * The model's disk has them all. So a second disk follows LMDB, and the batches
 * behind it are kept:
 *
 *   moved --- batch --- batch --- batch = the model's disk
 *
 * Owns its memory. */
#ifndef SIM_LMDB_DERIVED_H
#define SIM_LMDB_DERIVED_H

#include "sim/disk/disk.h"

struct derived;

/* Begins with a disk whose content LMDB has. */
struct derived *derived_new(const struct sim_disk *d);
/* Returns a copy; of NULL, NULL. */
struct derived *derived_copy(const struct derived *v);
void derived_free(struct derived *v);

/* Writes the model's next batch, and keeps it. */
void derived_write(struct derived *v, struct store *model);
/* LMDB has the batches up to this one. They are counted from 1. */
void derived_moved(struct derived *v, uint64_t batch);

/* Gives the model's disk the content that the real store should have, if it
 * started with `boot`. LMDB may have taken more batches than it reported. */
void derived_lose(struct derived *v, const struct store_boot *boot,
                  struct sim_disk *d);

#endif
