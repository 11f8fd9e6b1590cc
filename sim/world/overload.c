#include "sim/world/overload.h"

#include "node/node_state.h"
#include "sim/rules/oracle.h"
#include "sim/world/peek.h"

#define FIELD_ID 2u /* of a ClientRequest */

void overload_shrink(const struct sim_options *o, struct node_options *out)
{
    if (o->buffers_n == 0) {
        return;
    }
    /* These rings need a power of two. */
    while (out->pending_max > o->buffers_n) {
        out->pending_max /= 2;
    }
    out->reads_max = out->pending_max;
    out->append_entries_max = o->buffers_n / 4;
}

bool overload_refuses(struct sim_node *n, const struct transport_input *input)
{
    struct sim_world *w = n->world;
    struct bytes command;
    if (w->options.refusals_ppm == 0 || w->healed != 0 || w->epilogue ||
        input->type != TRANSPORT_CLIENT_FRAME || !sim_node_leads(n) ||
        !peek_inner(input->body, PB__CLIENT_REQUEST__OP_COMMAND, &command) ||
        sim_below(&n->random, 1000000) >= w->options.refusals_ppm) {
        return false;
    }
    w->coverage.refusals_injected++;
    w->refused_us = w->now_us;
    answer_refuse(n->real, input->conn, peek_value(input->body, FIELD_ID),
                  (struct refusal){BATON_BUSY, REASON_DISK_BEHIND, 0});
    return true;
}

bool overload_awaits_store(struct sim_world *w)
{
    const struct sim_node *leader = sim_world_leader(w);
    return leader != NULL && oracle_well_us(w) <= w->now_us &&
           node_queue_store_lags(leader->real) &&
           leader->real->queues.rings[QUEUE_COMMANDS].items_n > 0;
}
