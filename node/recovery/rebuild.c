#include "node/recovery/rebuild.h"

enum jump_result rebuild_choose(struct rebuild *b, uint64_t now_ms)
{
    const struct registry *r = b->replica.registry;
    const struct jump_from from = {.index = registry_applied(r),
                                   .wall_ms = registry_wall_ms(r),
                                   .span = registry_recovery_span(r),
                                   .now_ms = now_ms,
                                   .above = b->above,
                                   .earlier = b->earlier};
    return jump_choose(&from, &b->generation);
}

const char *rebuild_write(struct rebuild *b, const struct rebuild_target *to)
{
    struct replica *r = &b->replica;
    const raft_index floor = generation_floor(b->generation);
    const struct seed_options options = {
        .dir = to->dir,
        .keys = to->keys,
        .cluster = to->name_id + b->generation,
        .self = to->self,
        .founders = to->founders,
        .floor = floor,
        .events_from = r->events_from != 0 ? r->events_from : floor + 1};
    replica_fini(r); /* the seed needs address space, too */
    if (!seed_open(&b->seed, &options)) {
        return b->seed.error;
    }
    const bool loaded = replica_load(r, &b->source, &b->seed);
    if (loaded) {
        replica_recover(r, (struct registry_jump){floor, to->now_ms});
    }
    if (seed_close(&b->seed, loaded ? r->registry : NULL)) {
        return NULL;
    }
    return loaded ? b->seed.error : r->error;
}
