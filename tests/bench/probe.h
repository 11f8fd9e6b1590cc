/* probe.h - a client that measures its own waits while others load the cluster.
 *
 * It has a thread and a stream of its own, and one request in flight. After
 * each answer it pauses for a millisecond, so it meets any longer stall. */
#ifndef TESTS_BENCH_PROBE_H
#define TESTS_BENCH_PROBE_H

#include <sys/types.h>

#include "util/base.h"

enum probe_kind {
    PROBE_READ,  /* who leads, linearizable */
    PROBE_WRITE, /* a durable change of its session */
    PROBE_DISK,  /* no request: it syncs a file of its own, each 10 ms */
    PROBE_ASK,   /* at a relay: a request that the relay answers by itself */
    PROBE_VISIT, /* at a relay: a new tab, until it has its session */
};

struct probe_waits {
    uint64_t n;
    uint64_t p99_us;
    uint64_t longest_us;
    /* The most processor time that the server's loop used during one wait.
     * Other programs on the machine hardly change it. */
    uint64_t loop_us;
};

struct probe;

/* `port`, `pid`: of the Raft leader, or of the relay. */
struct probe *probe_start(enum probe_kind kind, uint16_t port, pid_t pid);
struct probe *probe_disk(const char *path);
/* Returns the number of requests that were answered so far. */
uint64_t probe_count(const struct probe *p);
/* Closes its session and frees the probe. */
struct probe_waits probe_stop(struct probe *p);

void probe_pause(int ms);

#endif
