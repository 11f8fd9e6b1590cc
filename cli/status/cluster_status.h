/* cluster_status.h - collects the status of all nodes for `baton status` and
 * `baton top`. */
#ifndef CLI_STATUS_CLUSTER_STATUS_H
#define CLI_STATUS_CLUSTER_STATUS_H

#include "cli/cli.h"
#include "client/logic/logic_route.h"
#include "health/statuses.h"

struct status_question {
    uint32_t timeout_ms;  /* for each request */
    uint32_t samples_max; /* for charts */
};

/* Asks all endpoints, and the nodes that they name, in parallel. Each has
 * timeout_ms. */
void cluster_status_take(struct cli *c, uint32_t timeout_ms,
                         struct cluster_status *out);
/* The same, with the overview. */
void cluster_status_take_overview(struct cli *c,
                                  struct status_question question,
                                  struct cluster_status *out);
/* Asks nodes[at]. Returns NULL if it sends none. Free *out_memory. */
const Pb__Overview *cluster_status_ask_overview(struct cli *c, uint32_t at,
                                                struct status_question question,
                                                void **out_memory);
/* Returns the index in `nodes` of `best`, which must be set. */
uint32_t cluster_status_best_at(const struct cluster_status *cs);
/* Makes later calls ask this address, too. False: there is no space for it. */
bool cluster_status_add(struct cli *c, const char *address);
/* Returns the age of `best`; UNTOLD if that's from the Raft leader or NULL. */
struct cli_age cluster_status_age(const struct cluster_status *cs);
/* True if a node that answered encrypts its directory. */
bool cluster_status_is_encrypted(const struct cluster_status *cs);
void cluster_status_free(struct cluster_status *cs);
/* cli_status.c: returns CLI_DONE if the cluster has a leader. Otherwise it says
 * why not, and returns the exit code. */
int cli_status_exit(const struct cli *c, const struct cluster_status *cs);
/* cluster_status_print.c. If a node has collected the statuses (`asked_by`),
 * these list only that node, with the verdict about the whole cluster. */
void cluster_status_print(const struct cluster_status *all, FILE *to);
void cluster_status_print_json(const struct cluster_status *all);

#endif
