/* node_save.h - serves `baton snapshot save` (GetSnapshot).
 *
 *   first request --> a checkpoint, if the last one is older --> its rows,
 *   one page for each request, read by the store's thread
 *
 * Like a snapshot for a peer, a save pins the store's rows
 * (docs/internals/design/storage.md). It ends with its last page,
 * with its connection, or after 10 s without a request. A node serves one at a
 * time.
 *
 * Owner of `struct saving`. */
#ifndef NODE_READS_NODE_SAVE_H
#define NODE_READS_NODE_SAVE_H

#include "node/node.h"
#include "proto/codec.h"

struct saving {
    uint64_t conn; /* 0: there is no save */
    uint64_t until_ms;
    bool reading;    /* a request waits for the disk */
    uint64_t id;     /* of that request */
    uint64_t hash;   /* of the checkpoint that it reads */
    uint32_t serial; /* of the last read */
};

void node_save_request(struct node *n, uint64_t conn,
                       const Pb__ClientRequest *request);
void node_save_rows(struct node *n, const struct store_event *event);
void node_save_closed(struct node *n, uint64_t conn);
/* True while the checkpoint's rows should stay as they are. */
bool node_saves(const struct node *n);

#endif
