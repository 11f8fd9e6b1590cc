/* cli_view.h - collects the status of all nodes for `baton status` and
 * `baton top`. */
#ifndef CLI_STATUS_CLI_VIEW_H
#define CLI_STATUS_CLI_VIEW_H

#include "cli/cli.h"
#include "client/logic/logic_route.h"
#include "proto/codec.h"

#define VIEW_NODES_MAX 32

struct view_node {
    char address[ROUTE_ADDRESS_BYTES]; /* as asked */
    Pb__StatusResult *status;          /* NULL: unreachable */
    void *memory;
    char why[192];
    bool refused; /* by access control */
    uint32_t id;  /* 0: unknown */
    /* The node made its status between these times of client_now_ms(). */
    uint64_t asked_ms;
    uint64_t answered_ms;
    const char *http;
    bool removed; /* it has the cluster's data, but isn't a member */
    bool hidden;  /* a node with another address, or a wrong guess */
};

struct view {
    struct view_node nodes[VIEW_NODES_MAX];
    size_t nodes_n;
    size_t reached_n;
    /* From the Raft leader, else from the most advanced node; NULL: no
     * answers. */
    const Pb__StatusResult *best;
    uint32_t leader; /* 0: unknown */
    /* From the node of `best`. NULL: it wasn't asked, didn't answer, or is too
     * old. */
    const Pb__Overview *overview;
    void *overview_memory;
};

struct view_question {
    uint32_t timeout_ms;  /* for each request */
    uint32_t samples_max; /* for charts */
};

/* Asks all endpoints, and the nodes that they name, in parallel. Each has
 * timeout_ms. */
void view_take(struct cli *c, uint32_t timeout_ms, struct view *out);
/* The same, with the overview. */
void view_take_overview(struct cli *c, struct view_question question,
                        struct view *out);
/* Asks nodes[at]. Returns NULL if it sends none. Free *out_memory. */
const Pb__Overview *view_ask_overview(struct cli *c, uint32_t at,
                                      struct view_question question,
                                      void **out_memory);
/* Returns the index in `nodes` of `best`, which must be set. */
uint32_t view_best_at(const struct view *v);
/* Makes later views ask this address, too. False: there is no room for it. */
bool view_add(struct cli *c, const char *address);
/* NULL: no node of this number answered. */
const struct view_node *view_find(const struct view *v, uint32_t id);
/* NULL: the Raft leader didn't answer. */
const struct view_node *view_leader(const struct view *v);
/* Returns the age of `best`; UNTOLD if that's from the Raft leader or NULL. */
struct cli_age view_age(const struct view *v);
/* False also if none answered. A founder writes the first entry by itself. */
bool view_has_data(const struct view *v);
/* Returns why access control refused us, if no node with data gave its status;
 * else NULL. An empty node has no rules, so it answers everybody. */
const char *view_refusal(const struct view *v);
/* True if a node that answered encrypts its directory. */
bool view_is_encrypted(const struct view *v);
void view_free(struct view *v);
/* cli_status.c: returns CLI_DONE if the cluster has a leader. Otherwise it says
 * why not, and returns the exit code. */
int cli_status_exit(const struct cli *c, const struct view *v);
/* cli_view_print.c */
void view_print(const struct view *v, FILE *to);
void view_print_json(const struct view *v);

#endif
