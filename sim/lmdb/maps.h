/* maps.h - the store's smallest map is larger than most runs need. LMDB gets a
 * smaller size at a start, so that maps have to grow. */
#ifndef SIM_LMDB_MAPS_H
#define SIM_LMDB_MAPS_H

#include "util/base.h"

/* For the store's options. */
#define MAPS_BYTES ((uint64_t)1 << 20)

/* Call it before a store is opened. */
void maps_expect_start(void);

#endif
