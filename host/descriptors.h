/* descriptors.h - makes space for a server's connections. */
#ifndef HOST_DESCRIPTORS_H
#define HOST_DESCRIPTORS_H

#include <stdint.h>

/* Raises the process's limit as far as allowed, and grows its table to hold `n`
 * descriptors. Call it before any thread starts.
 *
 * Linux doubles a full table. In a process with threads, the accept that needs
 * this waits for all processors, often longer than 10 ms. */
void descriptors_reserve(uint64_t n);

#endif
