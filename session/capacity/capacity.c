#include "session/capacity/capacity.h"

#include "session/apply.h"
#include "session/shared/group_data.h"

uint64_t capacity_configured(const struct registry *r, enum capacity_kind kind)
{
    switch (kind) {
    case CAPACITY_SESSIONS:
        return r->sessions_max;
    case CAPACITY_LEASES:
        return r->leases_max;
    case CAPACITY_NAMESPACES:
        return r->namespaces_max;
    case CAPACITY_SHARED:
        return shared_bytes_configured(r);
    case CAPACITY_REPLIES:
        return r->limits.window_blocks_n / 2;
    case CAPACITY_STATES:
    case CAPACITY_KINDS:
        break;
    }
    ASSERT(kind == CAPACITY_STATES);
    return r->limits.states_n;
}

uint64_t capacity_used(const struct registry *r, enum capacity_kind kind)
{
    switch (kind) {
    case CAPACITY_SESSIONS:
        return r->sessions_live + r->partitions_n;
    case CAPACITY_LEASES:
        return r->objects_n[OBJECT_LEASE];
    case CAPACITY_NAMESPACES:
        return r->objects_n[OBJECT_NAMESPACE];
    case CAPACITY_SHARED:
        return r->shared.bytes;
    case CAPACITY_REPLIES:
        return r->objects_n[OBJECT_WINDOW];
    case CAPACITY_STATES:
    case CAPACITY_KINDS:
        break;
    }
    ASSERT(kind == CAPACITY_STATES);
    return r->states.live;
}

const struct capacity *capacity_of(const struct registry *r)
{
    return &r->members_capacity;
}

const struct capacity_limit *capacity_binding(const struct registry *r,
                                              enum capacity_kind kind)
{
    ASSERT(kind < CAPACITY_KINDS);
    const struct capacity_limit *limit = &r->members_capacity.limits[kind];
    return limit->node != 0 && limit->max < capacity_configured(r, kind) ? limit
                                                                         : NULL;
}

uint64_t capacity_max(const struct registry *r, enum capacity_kind kind)
{
    const struct capacity_limit *limit = capacity_binding(r, kind);
    return limit != NULL ? limit->max : capacity_configured(r, kind);
}

uint64_t capacity_shared_pools_bytes(const struct registry *r)
{
    struct registry_limits smallest = r->limits;
    smallest.capacity_percent = 100;
    for (uint32_t i = 0; i < r->members_capacity.sizes_n; i++) {
        const uint32_t percent = r->members_capacity.sizes[i].percent;
        if (percent != 0 && percent < smallest.capacity_percent) {
            smallest.capacity_percent = percent;
        }
    }
    return registry_pool_sizes(&smallest).shared_bytes;
}

/* --- messages ------------------------------------------------------------- */

Pb__Room *capacity_encode(const struct capacity *capacity,
                          struct capacity_message *memory)
{
    Pb__Room *m = &memory->message;
    ASSERT(capacity->sizes_n <= CAPACITY_SIZES_MAX);
    pb__room__init(m);
    m->limits = memory->limit_pointers;
    m->sizes = memory->size_pointers;
    for (int kind = 0; kind < CAPACITY_KINDS; kind++) {
        Pb__RoomLimit *limit = &memory->limits[kind];
        pb__room_limit__init(limit);
        limit->kind = (Pb__RoomKind)kind;
        limit->max = capacity->limits[kind].max;
        limit->node = capacity->limits[kind].node;
        limit->by_memory = capacity->limits[kind].by_memory;
        if (limit->node != 0) {
            m->limits[m->n_limits++] = limit;
        }
    }
    for (uint32_t i = 0; i < capacity->sizes_n; i++) {
        Pb__RoomSize *size = &memory->sizes[i];
        pb__room_size__init(size);
        size->node = capacity->sizes[i].node;
        size->percent = capacity->sizes[i].percent;
        size->bytes = capacity->sizes[i].bytes;
        m->sizes[m->n_sizes++] = size;
    }
    return m;
}

void capacity_decode(const Pb__Room *m, struct capacity *out)
{
    *out = (struct capacity){.sizes_n = 0};
    for (size_t i = 0; m != NULL && i < m->n_limits; i++) {
        const Pb__RoomLimit *limit = m->limits[i];
        if ((uint32_t)limit->kind < CAPACITY_KINDS && limit->node != 0) {
            out->limits[limit->kind] = (struct capacity_limit){
                limit->max, limit->node, limit->by_memory};
        }
    }
    for (size_t i = 0; m != NULL && i < m->n_sizes; i++) {
        const Pb__RoomSize *size = m->sizes[i];
        if (out->sizes_n < CAPACITY_SIZES_MAX && size->percent <= 100) {
            out->sizes[out->sizes_n++] =
                (struct capacity_size){size->node, size->percent, size->bytes};
        }
    }
}

/* --- the command and the row ---------------------------------------------- */

void capacity_apply(struct apply *a, const Pb__Command *command)
{
    capacity_decode(command->set_room, &a->r->members_capacity);
    a->r->cluster_dirty = true;
}

void capacity_load(struct registry *r, const Pb__Room *m)
{
    capacity_decode(m, &r->members_capacity);
}

Pb__Room *capacity_row(const struct registry *r,
                       struct capacity_message *memory)
{
    Pb__Room *m = capacity_encode(&r->members_capacity, memory);
    return m->n_limits + m->n_sizes > 0 ? m : NULL;
}
