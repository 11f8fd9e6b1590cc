/* node_result.h - answers a read from the registry as it is now. node_read.h
 * decides when. Owns no state. */
#ifndef NODE_READS_NODE_RESULT_H
#define NODE_READS_NODE_RESULT_H

#include "node/clients/node_answer.h"
#include "node/reads/node_read.h"

/* OK: the answer was sent, whatever its status. Otherwise nothing was sent:
 * the read's names are refused, or it needs another round (REASON_EXPIRING). */
MUST_USE struct refusal node_result_send(struct node *n,
                                         struct named_read *named);

#endif
