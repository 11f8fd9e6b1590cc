/* node_policies.h - one page of the namespaces that have a policy. */
#ifndef NODE_READS_NODE_POLICIES_H
#define NODE_READS_NODE_POLICIES_H

#include "node/reads/node_read.h"

/* Fills `out` for a READ_POLICIES. Its parts are in n->answer. */
void node_policies_page(struct node *n, const struct read *read,
                        Pb__PoliciesResult *out);

#endif
