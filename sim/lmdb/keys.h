/* keys.h - the file of keys at each start of a real store.
 *
 * A quarter of the seeds encrypt: those that end in 750 to 999. Their file
 * has three keys and `none`, and each start may find another one first. Other
 * seeds draw nothing here. */
#ifndef SIM_LMDB_KEYS_H
#define SIM_LMDB_KEYS_H

#include "sim/lmdb/calls.h"
#include "store/store_cipher.h"

/* Returns a file that opens every disk of this run; NULL: the run has none. */
const struct data_keys *keys_all(void);
/* Returns the file for a start on a disk with the key `last`, valid until the
 * next call. */
const struct data_keys *keys_draw(uint64_t last, struct sim_random *r);
/* True if such a start converts the disk. */
bool keys_change(const struct data_keys *keys, uint64_t last);

/* Without its key, an encrypted disk is refused as such, and unchanged. */
void keys_try_wrong(struct calls_disk *d, struct store_options options,
                    uint64_t key);
/* Replaces the data of a journal's record by its content, which may lie in
 * the buffer. A zeroed label: the journal isn't encrypted. */
void keys_decrypt(const struct cipher_label *label,
                  const struct store_mark *mark, struct store_buffer *buffer,
                  struct bytes *data);

#endif
