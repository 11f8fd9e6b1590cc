#include "session/room/room.h"

#include "session/apply.h"
#include "session/shared/shelf.h"

uint64_t room_configured(const struct registry *r, enum room_kind kind)
{
    switch (kind) {
    case ROOM_SESSIONS:
        return r->sessions_max;
    case ROOM_LEASES:
        return r->leases_max;
    case ROOM_NAMESPACES:
        return r->namespaces_max;
    case ROOM_SHARED:
        return shelf_bytes_configured(r);
    case ROOM_REPLIES:
        return r->limits.window_blocks_n / 2;
    case ROOM_STATES:
    case ROOM_KINDS:
        break;
    }
    ASSERT(kind == ROOM_STATES);
    return r->limits.states_n;
}

uint64_t room_used(const struct registry *r, enum room_kind kind)
{
    switch (kind) {
    case ROOM_SESSIONS:
        return r->sessions_live + r->partitions_n;
    case ROOM_LEASES:
        return r->objects_n[OBJECT_LEASE];
    case ROOM_NAMESPACES:
        return r->objects_n[OBJECT_NAMESPACE];
    case ROOM_SHARED:
        return r->shared.bytes;
    case ROOM_REPLIES:
        return r->objects_n[OBJECT_WINDOW];
    case ROOM_STATES:
    case ROOM_KINDS:
        break;
    }
    ASSERT(kind == ROOM_STATES);
    return r->states.live;
}

const struct room *room_of(const struct registry *r)
{
    return &r->members_room;
}

const struct room_limit *room_binding(const struct registry *r,
                                      enum room_kind kind)
{
    ASSERT(kind < ROOM_KINDS);
    const struct room_limit *limit = &r->members_room.limits[kind];
    return limit->node != 0 && limit->max < room_configured(r, kind) ? limit
                                                                     : NULL;
}

uint64_t room_max(const struct registry *r, enum room_kind kind)
{
    const struct room_limit *limit = room_binding(r, kind);
    return limit != NULL ? limit->max : room_configured(r, kind);
}

uint64_t room_shared_pools_bytes(const struct registry *r)
{
    struct registry_limits smallest = r->limits;
    smallest.room_percent = 100;
    for (uint32_t i = 0; i < r->members_room.sizes_n; i++) {
        const uint32_t percent = r->members_room.sizes[i].percent;
        if (percent != 0 && percent < smallest.room_percent) {
            smallest.room_percent = percent;
        }
    }
    return registry_room(&smallest).shared_bytes;
}

/* --- messages ------------------------------------------------------------- */

Pb__Room *room_encode(const struct room *room, struct room_message *memory)
{
    Pb__Room *m = &memory->room;
    ASSERT(room->sizes_n <= ROOM_SIZES_MAX);
    pb__room__init(m);
    m->limits = memory->limit_pointers;
    m->sizes = memory->size_pointers;
    for (int kind = 0; kind < ROOM_KINDS; kind++) {
        Pb__RoomLimit *limit = &memory->limits[kind];
        pb__room_limit__init(limit);
        limit->kind = (Pb__RoomKind)kind;
        limit->max = room->limits[kind].max;
        limit->node = room->limits[kind].node;
        limit->by_memory = room->limits[kind].by_memory;
        if (limit->node != 0) {
            m->limits[m->n_limits++] = limit;
        }
    }
    for (uint32_t i = 0; i < room->sizes_n; i++) {
        Pb__RoomSize *size = &memory->sizes[i];
        pb__room_size__init(size);
        size->node = room->sizes[i].node;
        size->percent = room->sizes[i].percent;
        size->bytes = room->sizes[i].bytes;
        m->sizes[m->n_sizes++] = size;
    }
    return m;
}

void room_decode(const Pb__Room *m, struct room *out)
{
    *out = (struct room){.sizes_n = 0};
    for (size_t i = 0; m != NULL && i < m->n_limits; i++) {
        const Pb__RoomLimit *limit = m->limits[i];
        if ((uint32_t)limit->kind < ROOM_KINDS && limit->node != 0) {
            out->limits[limit->kind] =
                (struct room_limit){limit->max, limit->node, limit->by_memory};
        }
    }
    for (size_t i = 0; m != NULL && i < m->n_sizes; i++) {
        const Pb__RoomSize *size = m->sizes[i];
        if (out->sizes_n < ROOM_SIZES_MAX && size->percent <= 100) {
            out->sizes[out->sizes_n++] =
                (struct room_size){size->node, size->percent, size->bytes};
        }
    }
}

/* --- the command and the row ---------------------------------------------- */

void room_apply(struct apply *a, const Pb__Command *command)
{
    room_decode(command->set_room, &a->r->members_room);
    a->r->cluster_dirty = true;
}

void room_load(struct registry *r, const Pb__Room *m)
{
    room_decode(m, &r->members_room);
}

Pb__Room *room_row(const struct registry *r, struct room_message *memory)
{
    Pb__Room *m = room_encode(&r->members_room, memory);
    return m->n_limits + m->n_sizes > 0 ? m : NULL;
}
