/* reserve.h - address space of which the system backs only the used part.
 *
 * The caller owns a reservation, and names its size in each call. */
#ifndef NODE_MEMORY_RESERVE_H
#define NODE_MEMORY_RESERVE_H

#include "util/arena.h"

/* Returns zeroed memory. NULL: the system refuses. */
void *reserve_take(size_t bytes_n);
MUST_USE bool reserve_arena(struct arena *a, size_t bytes_n);
/* Accepts NULL. */
void reserve_release(void *memory, size_t bytes_n);

/* Frees pages of a reservation. Their content is lost. */
void reserve_give_back(void *memory, size_t bytes_n);

/* Zeroes a whole reservation, and keeps the pages that it has. Freeing them is
 * no faster if they are needed again at once. A virtual machine would also
 * return them to its host, and may stall its disk meanwhile. */
void reserve_clear(void *memory, size_t bytes_n);

#endif
