/* dev_probes.h - asks the children for their state, over HTTP and in rounds.
 *
 * A round asks each node for /status and each relay for /readyz. Nothing waits
 * for an answer, because the same loop carries the demo's links. */
#ifndef CLI_DEV_DEV_PROBES_H
#define CLI_DEV_DEV_PROBES_H

#include <jansson.h>

#include "cli/dev/dev_children.h"
#include "transport/http/httpd.h"

#define DEV_ANSWER_BYTES 65536

enum dev_health {
    DEV_SILENT,
    DEV_WAITING, /* a relay, for the cluster */
    DEV_UP,
};

struct dev_probe {
    int fd; /* -1: no question is open */
    char answer[DEV_ANSWER_BYTES];
    size_t answer_n;
    /* From the last answer. */
    enum dev_health health;
    bool leads;
    uint64_t term;
};

struct dev_probes {
    const struct dev_children *children;
    struct httpd *loop;                     /* an answer ends its wait */
    struct dev_probe all[DEV_CHILDREN_MAX]; /* in the order of the children */
    uint64_t begun_n;                       /* rounds */
    uint64_t ended_n;
    uint64_t begun_ms; /* of the last round */
};

void dev_probes_init(struct dev_probes *p, const struct dev_children *children,
                     struct httpd *loop);
/* Begins a round, unless one is open or began less than `pause_ms` ago. */
void dev_probes_ask(struct dev_probes *p, uint64_t now_ms, uint32_t pause_ms);
/* Reads answers. A round ends with the last one, or after a time limit. */
void dev_probes_step(struct dev_probes *p, uint64_t now_ms);

/* True if all nodes answer and one leads; with `relays`, if these are ready,
 * too. */
bool dev_probes_ready(const struct dev_probes *p, bool relays);
/* Returns [{name, state, leads, term}]. The caller owns it. */
json_t *dev_probes_json(const struct dev_probes *p);

#endif
