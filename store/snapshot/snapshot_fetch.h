/* snapshot_fetch.h - copies a node's answers to GetSnapshot into a file, page
 * by page. `baton snapshot save` and a node's backups differ only in how they
 * ask. */
#ifndef STORE_SNAPSHOT_SNAPSHOT_FETCH_H
#define STORE_SNAPSHOT_SNAPSHOT_FETCH_H

#include "store/snapshot/snapshot_file.h"

struct snapshot_source {
    /* Returns the answer, valid until the next call has sent its `op`, which
     * may point into it. NULL ends the copy. The source keeps the reason of a
     * failure, unless the writer has it. */
    const Pb__ClientMessage *(*ask)(void *arg, Pb__GetSnapshot *op);
    void *arg;
};

/* Writes the rows of `first` and of all later pages, behind the file's head. */
MUST_USE bool snapshot_fetch_rows(struct snapshot_writer *w,
                                  struct snapshot_source from,
                                  const Pb__SnapshotChunk *first);
/* Writes the history and the timeline up to `revision`, and the last part. Call
 * it after the rows: a node has then applied each Forget that they reflect, and
 * so leaves out the forgotten names. */
MUST_USE bool snapshot_fetch_events(struct snapshot_writer *w,
                                    struct snapshot_source from,
                                    uint64_t revision);

#endif
