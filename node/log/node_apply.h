/* node_apply.h - applies committed entries, and loads the registry from the
 * last checkpoint. node_checkpoint.h makes checkpoints. */
#ifndef NODE_LOG_NODE_APPLY_H
#define NODE_LOG_NODE_APPLY_H

#include "node/events/watches.h"
#include "node/node.h"
#include "session/table/census.h"

struct watch_env node_watch_env(struct node *n);
void node_apply(struct node *n);
bool node_may_apply(const struct node *n);
void node_apply_read(struct node *n, const struct store_event *event);
/* True if the stored rows have the last checkpoint's state hash. Counts them
 * for node_load_rows(). */
bool node_rows_hold(struct node *n, struct census *out);
/* Loads the registry from the rows, and checks their hash. False: the node must
 * stop. */
bool node_load_rows(struct node *n, const struct census *census);

#endif
