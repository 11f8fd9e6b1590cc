/* node_pages.h - lets small requests pass the reads that can cost much.
 *
 *     a read is ready --> its connection's lane --> in turns, at a turn's end
 *
 * A *page* is a read whose cost depends on the data: a list, an explanation,
 * shared data, a hand-off's state, or past events. Pages have their own limit
 * of work in a turn, so any number of them delays a look-up, a heartbeat or a
 * command by one turn.
 *
 * A linearizable read comes here after its round. The registry only gets newer
 * while it waits, so R14 holds.
 *
 * Owner of `struct pages`. */
#ifndef NODE_READS_NODE_PAGES_H
#define NODE_READS_NODE_PAGES_H

#include "node/clients/lanes.h"
#include "node/events/node_past.h"
#include "node/reads/node_read.h"

#define PAGE_LANES_N 4096u /* connections with the same place share a lane */

struct pages {
    struct lanes lanes;
    struct request_lane all[PAGE_LANES_N];
};

void node_pages_init(struct node *n);
void node_pages_fini(struct node *n);
/* Both copy the read. False: too many wait, and the caller refuses it. */
MUST_USE bool node_pages_add(struct node *n, const struct named_read *named);
MUST_USE bool node_pages_add_events(struct node *n,
                                    const struct history_read *read);
bool node_pages_wait(const struct node *n);
void node_pages_serve(struct node *n);
void node_pages_closed(struct node *n, uint64_t conn);

#endif
