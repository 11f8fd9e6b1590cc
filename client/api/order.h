/* order.h - gives an order to the writes and messages of baton_shared.h, so
 * that a call which ended as UNKNOWN can't take effect after a later one.
 *
 * The source is the lease, and the sequence is the command's (WriteOrder in
 * command.proto). If the cluster finds a write late while its call is still
 * open, the call starts again under a new sequence. The client's lock guards
 * all of this. */
#ifndef CLIENT_API_ORDER_H
#define CLIENT_API_ORDER_H

#include "client/calls/calls.h"

/* Returns the writer for a key ("": the messages). Clients with the same label
 * are one writer; without a label, each client is its own. Needs no lock. */
uint64_t order_writer(const struct baton *b, const char *label,
                      const char *key);
/* True if the request has an order with only a writer, for order_stamp() to
 * complete. The relay gives its writes whole orders. */
bool order_is_open(const Pb__ClientRequest *request);
/* Completes an open order in c->op, if the call has just got its sequence. */
void order_stamp(const struct baton *b, struct call *c);
/* Takes each answer. Returns true if the write was late, and must start again.
 */
bool order_is_late(struct baton *b, struct call *c, const Pb__ClientMessage *m);

#endif
