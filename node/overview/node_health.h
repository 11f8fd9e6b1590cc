/* node_health.h - applies the rules of health/ for this node's page and
 * metrics. No state. All functions allocate from node.answer. */
#ifndef NODE_OVERVIEW_NODE_HEALTH_H
#define NODE_OVERVIEW_NODE_HEALTH_H

#include "node/node.h"
#include "proto/codec.h"
#include "util/text/exposition.h"
#include "util/text/json.h"

/* Writes an object with the verdict and the findings. Without `names`, it
 * doesn't tell which relay has a finding, or the details. */
void node_health_json(struct node *n, bool names, struct json_writer *w);
void node_health_metrics(struct node *n, struct exposition *x);
/* Adds the input of the rules to a reply that contains this node's status, so
 * that `baton admin status` reaches the same verdict as the page. */
void node_health_admin(struct node *n, Pb__AdminReply *reply);

#endif
