/* cli_top.h - what the files of `baton top` share.
 *
 *    cli_top.c        asks the nodes, and handles keys and signals
 *    cli_top_nodes.c  the verdict, the alarms and the nodes
 *    cli_top_lists.c  charts, batons, events, elections and false claims */
#ifndef CLI_STATUS_CLI_TOP_H
#define CLI_STATUS_CLI_TOP_H

#include "cli/status/cli_screen.h"
#include "cli/status/cluster_status.h"

struct top {
    struct cluster_status cluster_status;
    /* For charts, elections and claims: the overview in `cluster_status`,
     * unless its node has restarted and `past_node` remembers more. */
    const Pb__Overview *past;
    uint32_t past_node;
    void *memory;
};

void top_draw_nodes(struct screen *s, const struct top *t);
/* Fills the rest of the screen. Needs cluster_status.best. */
void top_draw_lists(struct screen *s, const struct top *t);

struct top_text {
    char text[32];
};
/* Return "1,204,000", and the local time of day. */
struct top_text top_count(uint64_t n);
struct top_text top_clock(uint64_t wall_ms);

#endif
