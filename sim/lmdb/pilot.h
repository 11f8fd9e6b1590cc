/* pilot.h - simulates threads. Each runs only on request until it waits, so
 * that the program is deterministic.
 *
 *   main:   pilot_go() ----- waits -----.   pilot_go() --- waits --.
 *   pilot:      runs --> about to write-'       runs --> idle / ended
 *
 * The code in them is that of the store's two threads, unchanged.
 * pthread_create() gives each a stack; pthread_cond_wait(), mdb_txn_commit()
 * and pwritev() switch back to the caller of pilot_go(). Real threads that take
 * turns would make runs take three times as long. */
#ifndef SIM_LMDB_PILOT_H
#define SIM_LMDB_PILOT_H

#include <pthread.h>
#include <ucontext.h>

#include "util/base.h"

enum pilot_state {
    PILOT_WAITS = 1, /* waits for its condition: it has nothing to do */
    /* a transaction or a record is ready, but no disk call was made for it
     * yet */
    PILOT_WRITES,
    PILOT_ENDED,
};

struct pilot {
    enum pilot_state state;
    ucontext_t context;
    void *stack;
    void *sanitizers; /* AddressSanitizer's stack while the pilot doesn't run */
    void *(*main)(void *arg);
    void *arg;
};

/* Makes the next `n` created or joined threads these pilots, in that order.
 * Until then, the program may wait for them with a timeout. 0: none. */
void pilot_expect(struct pilot *p, uint32_t n);
/* Switches back before a write, if a pilot runs. */
void pilot_writes(void);
/* Runs the pilot until it waits. */
enum pilot_state pilot_go(struct pilot *p);
void pilot_fini(struct pilot *p);

#endif
