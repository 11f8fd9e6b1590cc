/* dev_parts.h - the nodes and relays of `baton dev`, as its child processes.
 *
 *    start --> runs --kill--> down --6 s--> runs
 *                |----stall--> stopped --12 s--> runs
 *                '----ends by itself--> down, until the next `baton dev`
 *
 * The kernel kills the parts when this process ends. Each has a session of its
 * own, so Ctrl-C reaches only this process, which stops them in order. */
#ifndef CLI_DEV_DEV_PARTS_H
#define CLI_DEV_DEV_PARTS_H

#include <sys/types.h>

#include "cli/dev/dev_site.h"

#define DEV_PARTS_MAX (DEV_NODES_MAX + DEV_RELAYS_MAX)
#define DEV_DOWN_MS   6000
#define DEV_STALL_MS  12000

struct dev_part {
    char name[3];   /* n1, r2 */
    char folder[8]; /* in DATA */
    bool is_node;
    uint32_t at;        /* among the nodes, or the relays; from 0 */
    pid_t pid;          /* 0: it doesn't run */
    uint64_t start_ms;  /* after a kill, when it starts again; else 0 */
    uint64_t resume_ms; /* in a stall, when that ends; else 0 */
};

struct dev_parts {
    const struct dev_site *site;
    struct dev_part all[DEV_PARTS_MAX]; /* the nodes first */
    size_t n;
};

void dev_parts_init(struct dev_parts *p, const struct dev_site *site);
/* Starts all nodes, or all relays. False: `error` has a sentence. */
MUST_USE bool dev_parts_start(struct dev_parts *p, bool nodes,
                              char error[DEV_ERROR_BYTES]);
/* Ends faults that are over. Returns a part that has ended by itself, once; or
 * NULL. */
const struct dev_part *dev_parts_step(struct dev_parts *p, uint64_t now_ms);
/* Stops the relays, which close their sessions, and then the nodes. Parts with
 * temporary data are killed instead. False: one didn't stop in time. */
MUST_USE bool dev_parts_stop(struct dev_parts *p);

/* NULL: no part of that name runs. */
struct dev_part *dev_parts_find(struct dev_parts *p, const char *name);
bool dev_part_runs(const struct dev_part *part);
void dev_part_kill(struct dev_part *part, uint64_t now_ms);
/* The part neither receives nor answers, as with a broken cable. */
void dev_part_stall(struct dev_part *part, uint64_t now_ms);
/* Writes the path of its log. Returns `out`. */
const char *dev_part_log(const struct dev_parts *p, const struct dev_part *part,
                         char out[PATH_MAX]);

#endif
