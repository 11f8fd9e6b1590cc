/* report_links.h - carries the relay's reports to each node of one cluster, and
 * knows which nodes don't answer them.
 *
 * The connections are this module's own. libbaton keeps only those that it
 * needs, and chooses a node by them, so reports would change its routes. The
 * addresses and the token are libbaton's. No function blocks. */
#ifndef RELAY_CLUSTER_REPORT_LINKS_H
#define RELAY_CLUSTER_REPORT_LINKS_H

#include "client/baton.h"
#include "proto/codec.h"
#include "transport/dial.h"

struct report_links;

/* `b` must outlive the result, which lasts as long as the process. NULL:
 * `error` has a sentence. */
struct report_links *report_links_open(struct baton *b,
                                       const struct link_loop_options *options,
                                       char *error, size_t error_bytes);
/* Sends the report, and dials the nodes that have no connection. */
void report_links_send(struct report_links *r, Pb__RelayReport *report,
                       uint64_t now_ms);
/* Takes the connections' input, which doesn't wake the relay's loop. Returns
 * the latest time for the next call. */
uint64_t report_links_turn(struct report_links *r, uint64_t now_ms);
/* Lists up to `max` silent nodes. The texts are valid until the next call of
 * another function. */
size_t report_links_broken(struct report_links *r, Pb__BrokenLink *out,
                           size_t max);

#endif
