/* power_loss.h - rebuilds a state that a disk may have after a power loss
 * during the journaled work.
 *
 * Synced data is always there. Each other write may be there, missing, or torn
 * at a sector. A rename or a new file may be missing until its directory is
 * synced. `choice` 0 drops everything that can be dropped, 1 keeps everything,
 * and any other number is a random seed. */
#ifndef TESTS_FAULT_POWER_LOSS_H
#define TESTS_FAULT_POWER_LOSS_H

#include "tests/fault/disk_fault.h"

/* Writes the state into an empty directory. The journal must have begun with an
 * empty one, and may have one conversion of the database. */
bool power_loss_image(const struct disk_journal *journal, uint64_t choice,
                      const char *dir);

#endif
