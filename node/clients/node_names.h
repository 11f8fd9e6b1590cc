/* node_names.h - names in requests, in the registry's spelling. */
#ifndef NODE_CLIENTS_NODE_NAMES_H
#define NODE_CLIENTS_NODE_NAMES_H

#include "node/clients/node_answer.h"
#include "node/reads/node_read.h"

/* The functions that return false fill *out with the reason: a name is refused,
 * or there is no space. */

/* Replaces the names in a command. The new ones live as long as the input. */
MUST_USE bool node_names_command(struct node *n, Pb__Command *command,
                                 struct refusal *out);
/* The command was proposed at that index. */
void node_names_proposed(struct node *n, const Pb__Command *command,
                         raft_index index);
/* Copies a path's names for a read, as given. NULL: there are none. */
MUST_USE bool node_names_keep(const struct node *n, struct read_names *names,
                              const Pb__Path *path, struct refusal *out);
/* The same for names that fit. `plain`: all are in their canonical form. */
void node_names_put(struct read_names *names,
                    const struct bytes parts[ASKED_TAB], bool plain);
/* Looks up the registry's spelling of a read's names. */
MUST_USE bool node_names_read(const struct node *n, struct named_read *read,
                              struct asked *asked, struct refusal *out);

#endif
