/* backup_ask.h - asks our own node for a snapshot's pages, through its admin
 * socket. So the loop serves them like those of any save, and the thread needs
 * no certificate or token. Calls block. */
#ifndef NODE_BACKUP_BACKUP_ASK_H
#define NODE_BACKUP_BACKUP_ASK_H

#include "node/node.h"
#include "proto/codec.h"

struct backup_asker {
    int fd;
    uint8_t *memory; /* for a frame and the arena; owned */
    struct arena arena;
    /* A refusal that may pass is tried again for this long. */
    uint64_t patience_ms;
    char error[NODE_BACKUP_ERROR_BYTES]; /* of the last call; empty: none */
};

/* Call backup_asker_close() also after a failure. */
MUST_USE bool backup_asker_open(struct backup_asker *a, const char *path,
                                uint64_t patience_ms);
void backup_asker_close(struct backup_asker *a);
/* Returns the answer, valid until the next call, whose `op` may point into it.
 * NULL: it failed or was refused. COMPACTED counts as an answer. */
const Pb__ClientMessage *backup_ask(struct backup_asker *a,
                                    Pb__GetSnapshot *op);

#endif
