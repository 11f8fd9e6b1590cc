/* node_shared.h - reads of a group's shared data (GetShared). They wait for
 * their round like all others (node_read.h). Owns no state. */
#ifndef NODE_READS_NODE_SHARED_H
#define NODE_READS_NODE_SHARED_H

#include "node/clients/node_answer.h"
#include "node/reads/node_read.h"

/* Copies a request's fields, except for its path and key. */
void node_shared_of(const Pb__GetShared *get, struct read *out);
/* Adds the key to a read whose names are kept. False: *out says why not. */
MUST_USE bool node_shared_keep(struct read_names *names, const char *key,
                               struct refusal *out);
/* Fills one page in n->answer, for the group in the registry's spelling. */
struct refusal node_shared_build(struct node *n, const struct named_read *named,
                                 Pb__Path *group, Pb__SharedResult *out);

#endif
