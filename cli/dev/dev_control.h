/* dev_control.h - the HTTP routes behind the demo's page: tokens, the fenced
 * counter, the children's states, and faults. docs/reference/dev.md lists the
 * routes for tokens and faults. Only the demo needs the others:
 *
 *     POST /write     (user, writer, epoch, leading, sentAt) increments the
 *                     user's counter; 409 for an outdated epoch
 *     GET /count      (user) the counter, its refused writes, and any overlap
 *                     between two leaders
 *     GET /machines   the state of each node and relay
 *     GET /events     (user) streams /count and /machines. When it closes,
 *                     devices named USER.* go back online
 *     GET /wires      (device) counts the device's connections through the
 *                     simulated network
 *
 * The routes sign any token and kill processes, and a browser lets any site
 * send requests to loopback. So a request must pass two checks:
 *
 *    Host     is this server by address or as localhost: no DNS rebinding
 *    Origin   is absent, or a relay's. Browsers send it with each POST, and
 *             with each GET whose answer another origin could read */
#ifndef CLI_DEV_DEV_CONTROL_H
#define CLI_DEV_DEV_CONTROL_H

#include "cli/dev/dev_counter.h"
#include "cli/dev/dev_links.h"
#include "cli/dev/dev_probes.h"

#define DEV_CALLS_MAX 1024

struct dev_call;

/* Begins as zeroed memory. */
struct dev_control {
    struct dev_children *children;
    struct httpd *httpd;
    struct dev_probes probes;
    struct dev_links links;
    struct dev_counters counters;
    /* requests that wait for their body or for the probes, and streams */
    struct dev_call *calls[DEV_CALLS_MAX];
    uint64_t due_ms; /* the next turn */
};

/* False: `error` has a sentence. Call dev_control_close() in both cases. */
MUST_USE bool dev_control_open(struct dev_control *c,
                               struct dev_children *children,
                               char error[DEV_ERROR_BYTES]);
void dev_control_close(struct dev_control *c);

/* Waits at most `wait_ms` for work, and does it. */
void dev_control_turn(struct dev_control *c, uint32_t wait_ms);

#endif
