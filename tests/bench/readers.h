/* readers.h - clients that ask a node for much. A call returns when they have
 * all answers. `name` is a namespace of a crowd (crowd.h). */
#ifndef TESTS_BENCH_READERS_H
#define TESTS_BENCH_READERS_H

#include "tests/bench/wire.h"

/* One client asks `n` times at once why the first group's leader leads. */
void readers_explain(uint16_t port, const char *name, uint32_t n);
/* One client asks `n` times for all identities, as often as a node allows. The
 * answer counts the leases that have none. */
void readers_identities(uint16_t port, uint32_t n);
/* Each of `clients_n` clients lists the namespace's sessions. */
void readers_list(uint16_t port, const char *name, uint32_t clients_n);
/* Each searches the events from revision `from` on for those of the first
 * group: half of them page by page, the others with a watch. */
void readers_search(uint16_t port, const char *name, uint32_t clients_n,
                    uint64_t from);
/* Each starts a watch of the namespace, and takes its state. */
void readers_sync(uint16_t port, const char *name, uint32_t clients_n);

/* Ten clients with ten watches of the namespace each. A thread reads them until
 * each watch has seen `closes_n` sessions close. */
struct audience;
struct audience *audience_start(uint16_t port, const char *name,
                                uint64_t closes_n);
void audience_end(struct audience *a);

#endif
