/* node_usage.h - answers how much namespaces use: the registry's part
 * (session/usage.h), with this node's watches and writes. Owns no state. */
#ifndef NODE_READS_NODE_USAGE_H
#define NODE_READS_NODE_USAGE_H

#include "node/reads/node_read.h"
#include "session/usage.h"

struct usage node_usage_of(const struct node *n, struct bytes namespace_name);
/* Returns the message, with a copy of the name, in `a`. */
Pb__NamespaceUsage *node_usage_message(const struct usage *u, struct arena *a);

/* Both fill a page, in n->answer. */
void node_usage_list(struct node *n, const struct read *read,
                     Pb__NamespacesResult *out);
void node_usage_page(struct node *n, const struct read *read,
                     struct bytes namespace_name, Pb__UsageResult *out);

#endif
