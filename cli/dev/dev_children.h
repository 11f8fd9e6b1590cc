/* dev_children.h - the nodes and relays of `baton dev`, as its child processes.
 *
 *    start --> runs --kill--> down --6 s--> runs
 *                |----stall--> stopped --12 s--> runs
 *                '----ends by itself--> down, until the next `baton dev`
 *
 * The kernel kills the children when this process ends. Each has a session of
 * its own, so Ctrl-C reaches only this process, which stops them in order.
 *
 * SIGINT, SIGTERM and SIGHUP all cause that orderly stop, with exit code 0.
 * Under npx, `baton dev` also stops when SIGTERM ends npm. */
#ifndef CLI_DEV_DEV_CHILDREN_H
#define CLI_DEV_DEV_CHILDREN_H

#include <sys/types.h>

#include "cli/dev/dev_site.h"

#define DEV_CHILDREN_MAX (DEV_NODES_MAX + DEV_RELAYS_MAX)
#define DEV_DOWN_MS      6000
#define DEV_STALL_MS     12000

struct dev_child {
    char name[3];   /* n1, r2 */
    char folder[8]; /* in DATA */
    bool is_node;
    uint32_t at;        /* among the nodes, or the relays; from 0 */
    pid_t pid;          /* 0: it doesn't run */
    uint64_t start_ms;  /* after a kill, when it starts again; else 0 */
    uint64_t resume_ms; /* in a stall, when that ends; else 0 */
};

struct dev_children {
    const struct dev_site *site;
    struct dev_child all[DEV_CHILDREN_MAX]; /* the nodes first */
    size_t n;
};

void dev_children_init(struct dev_children *p, const struct dev_site *site);
/* Starts all nodes, or all relays. False: `error` has a sentence. */
MUST_USE bool dev_children_start(struct dev_children *p, bool nodes,
                                 char error[DEV_ERROR_BYTES]);
/* Ends faults that are over. Returns a child that has ended by itself, once; or
 * NULL. */
const struct dev_child *dev_children_step(struct dev_children *p,
                                          uint64_t now_ms);
/* Stops the relays, which close their sessions, and then the nodes. Children
 * with temporary data are killed instead. False: one didn't stop in time. */
MUST_USE bool dev_children_stop(struct dev_children *p);

/* NULL: no child of that name runs. */
struct dev_child *dev_children_find(struct dev_children *p, const char *name);
bool dev_child_runs(const struct dev_child *child);
void dev_child_kill(struct dev_child *child, uint64_t now_ms);
/* The child neither receives nor answers, as with a broken cable. */
void dev_child_stall(struct dev_child *child, uint64_t now_ms);
/* Writes the path of its log. Returns `out`. */
const char *dev_child_log(const struct dev_children *p,
                          const struct dev_child *child, char out[PATH_MAX]);

#endif
