/* workers.c - the calls of baton_partitions.h. own_partitions.c has the
 * events. */
#include "client/calls/calls.h"
#include "domain/partition.h"

static_assert(BATON_PARTITIONS_MAX == PARTITIONS_MAX, "one limit");
static_assert(BATON_WEIGHT_MAX == WORKER_WEIGHT_MAX, "one limit");
static_assert(BATON_PARTITION_NAME_BYTES == PARTITION_NAME_BYTES, "one size");

enum baton_status baton_worker_open(struct baton *b,
                                    const struct baton_call *call,
                                    const struct baton_worker_options *o,
                                    struct baton_reply *out)
{
    if (o->partitions == 0) {
        return ops_refuse(out, BATON_INVALID,
                          "a worker shares 1 to 4096 partitions");
    }
    const struct baton_session_options session = {
        .scope = {o->namespace_name, o->group, NULL},
        .tab = o->name,
        .secret = o->secret};
    const struct ops_opening more = {.replace = true,
                                     .partitions = o->partitions,
                                     .weight = o->weight != 0 ? o->weight : 1};
    return ops_open(b, call, &session, more, out);
}

enum baton_status baton_worker_weight(struct baton *b,
                                      const struct baton_call *call,
                                      uint64_t session, uint32_t weight)
{
    Pb__UpdateSession op = PB__UPDATE_SESSION__INIT;
    op.session = session;
    op.set_weight = true;
    op.weight = weight;
    return ops_command(b, call, &op.base, NULL);
}

int baton_partition_of(const struct baton_event *e)
{
    uint32_t number = 0;
    return !e->group_scope && partition_number(e->device, &number) ? (int)number
                                                                   : -1;
}

const char *baton_partition_name(uint32_t partition,
                                 char out[BATON_PARTITION_NAME_BYTES])
{
    if (partition >= PARTITIONS_MAX) {
        return NULL;
    }
    (void)partition_name(partition, out);
    return out;
}
