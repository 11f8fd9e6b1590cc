/* node_install.h - receives a snapshot from the leader, in chunks.
 *
 * Owner of `struct installing`.
 *
 * The chunks go into the inactive table of rows, which survives a restart.
 * If the rows have a wrong hash, the node doesn't use them, and stays out of
 * the cluster. */
#ifndef NODE_LOG_NODE_INSTALL_H
#define NODE_LOG_NODE_INSTALL_H

#include "node/log/node_wire.h"
#include "node/node.h"
#include "proto/codec.h"

struct installing {
    bool receiving; /* chunks are accepted */
    bool last;      /* the install is in a batch in flight */
    uint64_t last_batch;
    /* acknowledge when this batch is stored; 0: none */
    uint64_t rows_batch;
    raft_id from;
    struct store_checkpoint checkpoint;
    uint8_t config[CONFIG_BYTES_MAX];
    uint8_t key[64]; /* of the last row */
    uint32_t key_n;
    uint32_t rows_n[UINT8_MAX + 1]; /* of this checkpoint, for census_of() */
};

/* True while the install is on its way to the disk. Nothing is applied then. */
bool node_installs(const struct node *n);
void node_install_chunk(struct node *n, raft_id from,
                        const Pb__SnapshotChunk *chunk);
void node_install_stored(struct node *n);
void node_install_where(struct node *n, const struct store_event *event);

#endif
