/* prefault.h - takes the pages that a registry's rows will fill, in one call
 * for each part instead of a fault for each page, and huge ones if it can. For
 * a large registry, a thread does that while the rows are loaded. Only the time
 * depends on it. */
#ifndef NODE_LOG_PREFAULT_H
#define NODE_LOG_PREFAULT_H

#include <pthread.h>

#include "session/table/census.h"

struct prefault {
    struct census_memory parts[CENSUS_PARTS]; /* set by the caller */
    pthread_t thread;
    bool runs;
};

void prefault_begin(struct prefault *p, bool large);
void prefault_end(struct prefault *p);

#endif
