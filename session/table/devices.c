#include "session/table/devices.h"

bool devices_are_listed(const struct registry *r, pool_index group)
{
    return (group_at(r, group)->object.flags & FLAG_LISTED) != 0;
}

void devices_list(struct registry *r, pool_index group)
{
    struct group *g = group_at(r, group);
    if (devices_are_listed(r, group)) {
        return;
    }
    g->object.flags |= FLAG_LISTED;
    for (pool_index d = g->devices; d != 0; d = device_at(r, d)->next) {
        table_add(&r->devices, &r->pools[OBJECT_DEVICE], d);
    }
}

void devices_add(struct registry *r, pool_index device)
{
    const pool_index group = device_at(r, device)->group;
    if (devices_are_listed(r, group)) {
        table_add(&r->devices, &r->pools[OBJECT_DEVICE], device);
    } else if (group_at(r, group)->devices_n > DEVICES_WALKED_MAX) {
        devices_list(r, group);
    }
}

void devices_remove(struct registry *r, pool_index device)
{
    if (devices_are_listed(r, device_at(r, device)->group)) {
        table_remove(&r->devices, &r->pools[OBJECT_DEVICE], device);
    }
}

pool_index devices_next(const struct registry *r, pool_index group,
                        uint32_t hash, pool_index after)
{
    if (!devices_are_listed(r, group)) {
        return after == 0 ? group_at(r, group)->devices
                          : device_at(r, after)->next;
    }
    return after == 0
               ? table_first(&r->devices, hash)
               : table_next(&r->devices, &r->pools[OBJECT_DEVICE], after);
}
