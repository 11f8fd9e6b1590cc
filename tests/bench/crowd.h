/* crowd.h - the sessions of one namespace in a regular shape, and load on them.
 *
 * All groups have the same number of sessions, which fill one device after the
 * other. Their scores are equal, so the oldest tab leads each device. All
 * leases share one stream. A call returns when its requests are answered. */
#ifndef TESTS_BENCH_CROWD_H
#define TESTS_BENCH_CROWD_H

#include "tests/bench/wire.h"

struct crowd_shape {
    uint32_t groups_n;
    uint32_t devices_n; /* of a group */
    uint32_t tabs_n;    /* of a device */
    uint32_t leases_n;
    bool rushes; /* with 8,000 commands in flight */
    /* Called now and then while the sessions open; NULL: nothing. */
    void (*meanwhile)(void);
};

struct crowd;

/* Sets the namespace's policy and opens all sessions. `name` must outlive the
 * crowd. */
struct crowd *crowd_open(uint16_t port, const char *name,
                         struct crowd_shape shape);
/* Ends the leases and frees the crowd. The cluster ends the sessions later: at
 * once, or with `detach` after their graces, as if the leases had expired. */
void crowd_end(struct crowd *c, bool detach);

/* Closes the leader tabs of `n` devices, in scattered groups, and opens a new
 * tab in the place of each. Each leaves `state_bytes` to its successor. */
void crowd_replace(struct crowd *c, uint32_t n, uint32_t state_bytes);
/* Closes the `n` oldest sessions of the first group at once. Afterwards, only
 * crowd_end() may follow. */
void crowd_close_leaders(struct crowd *c, uint32_t n);
/* Asks `n` times who leads a group, linearizably. */
void crowd_read(struct crowd *c, uint32_t n);
/* Sets a policy for each of `n` other namespaces. */
void crowd_set_policies(struct crowd *c, uint32_t n);

#endif
