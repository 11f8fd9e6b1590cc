/* detached.h - a thread for one call that blocks. Nobody waits for its end. */
#ifndef HOST_DETACHED_H
#define HOST_DETACHED_H

#include "util/base.h"

/* The thread blocks all signals: they are for the program's own threads. False:
 * there is no thread. */
MUST_USE bool detached_start(void *(*run)(void *), void *arg);

#endif
