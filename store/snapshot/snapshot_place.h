/* snapshot_place.h - where a snapshot comes from or goes to: a file, or a
 * stream. A stream is a FIFO, or one of the process's own descriptors: "-",
 * /dev/stdin, /dev/stdout, /dev/fd/N.
 *
 * A stream passes only once, so a *spool* holds its snapshot. That is a file in
 * memory: the machine may have no writable disk, and a snapshot on its way to
 * encryption shouldn't touch one.
 *
 * `standard` is the descriptor that "-" means: STDIN_FILENO to read,
 * STDOUT_FILENO to write. */
#ifndef STORE_SNAPSHOT_SNAPSHOT_PLACE_H
#define STORE_SNAPSHOT_SNAPSHOT_PLACE_H

#include "store/snapshot/snapshot_file.h"

bool snapshot_place_is_stream(const char *path);
/* Returns the path, or words for "-". */
const char *snapshot_place_name(const char *path, int standard);
/* Opens a stream, and waits for the other end of a FIFO. Like
 * snapshot_place_spool(), returns a new descriptor, or -1 with errno. */
int snapshot_place_open(const char *path, int standard);
int snapshot_place_spool(void);

/* Checks the snapshot of a file or stream; fails like snapshot_walk(). Unless
 * `out_fd` is NULL, it gets a descriptor for further walks. */
MUST_USE bool snapshot_place_read(const char *path,
                                  const struct data_keys *keys, int *out_fd,
                                  struct snapshot_summary *out,
                                  char error[SNAPSHOT_ERROR_BYTES]);
/* Copies a spool into a stream. Returns 0 or errno. */
MUST_USE int snapshot_place_send(int spool, int to);

#endif
