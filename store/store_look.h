/* store_look.h - reads the directory of a node that doesn't run, and changes
 * nothing in it.
 *
 * It makes the checks of a start, and takes over the journal in a transaction
 * that it never commits. So it sees what the node would. The caller holds the
 * directory's lock. Like LMDB, it may crash on a damaged page. */
#ifndef STORE_STORE_LOOK_H
#define STORE_STORE_LOOK_H

#include "store/store.h"
#include "store/store_identity.h"

#define STORE_LOOK_ERROR_BYTES 1024

struct store_look {
    struct store *store;
    /* only the fields of key, log, checkpoint, events and timeline */
    struct store_boot boot;
    uint64_t format;
    /* After a failure. Not `damaged`: the machine, a missing key or this
     * version is the obstacle. */
    bool damaged;
    char error[STORE_LOOK_ERROR_BYTES];
};

enum store_look_table {
    STORE_LOOK_ROWS,   /* of the checkpoint */
    STORE_LOOK_EVENTS, /* all that are kept */
    STORE_LOOK_LOG,    /* after the checkpoint */
    STORE_LOOK_TIMELINE,
};

/* The record is valid during the call. False ends the walk. */
typedef bool store_look_visit(void *arg, const struct store_record *record);

/* `identity` is the directory's, and initialised. `keys` may be NULL. */
MUST_USE bool store_look_open(struct store_look *out, const char *dir,
                              const struct store_identity *identity,
                              const struct data_keys *keys);
/* Returns false if `visit` did, with an empty `error`, or if a record is
 * damaged. */
MUST_USE bool store_look_walk(struct store_look *look,
                              enum store_look_table table,
                              store_look_visit *visit, void *arg);
/* Accepts a zeroed struct, and one that failed to open. */
void store_look_close(struct store_look *look);

#endif
