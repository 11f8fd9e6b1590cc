/* Resolves the fields by which a request names a partition or a slot. All
 * routes that take such a scope come here, and then use job_scope(). No I/O;
 * safe for any bytes. */
#include <stdio.h>

#include "relay/api/fields.h"

/* The limit for a pool's name in client/baton_slots.h. */
#define POOL_BYTES_MAX 124

bool fields_read_pool(const struct request_fields *in,
                      char out[NAME_BYTES_MAX + 1])
{
    return field_text(in, F_POOL, out, POOL_BYTES_MAX + 1) &&
           (out[0] != 0 || !field_given(in, F_POOL) ||
            fields_refuse(in, "pool: expected a name that isn't empty"));
}

static bool read_slot(const struct request_fields *in, struct api_request *r)
{
    char name[NAME_BYTES_MAX + 1] = "";
    uint64_t slot = 0;
    struct baton_scope scope;
    if (!field_in_range(in, F_SLOT, &slot) || !fields_read_pool(in, name)) {
        return false;
    }
    /* A slot's group has the same name in every namespace. */
    const struct baton_pool pool = {"any", r->user, name[0] != 0 ? name : NULL};
    if (baton_slot_scope(&pool, (uint32_t)slot, r->slot_group, &scope) !=
        BATON_OK) {
        return fields_refuse(in, "pool: expected a name that pools can have");
    }
    (void)snprintf(r->device, sizeof r->device, "%s", scope.device);
    return true;
}

static bool read_partition(const struct request_fields *in,
                           struct api_request *r)
{
    uint64_t partition = 0;
    if (!field_in_range(in, F_PARTITION, &partition)) {
        return false;
    }
    (void)baton_partition_name((uint32_t)partition, r->device);
    return true;
}

bool fields_read_scope(const struct request_fields *in, struct api_request *r)
{
    const bool of_slot = field_given(in, F_SLOT);
    const bool of_partition = field_given(in, F_PARTITION);
    if (field_given(in, F_POOL) && !of_slot) {
        return fields_refuse(in, "pool needs slot");
    }
    if (!of_slot && !of_partition) {
        return true;
    }
    if ((of_slot && of_partition) || field_given(in, F_DEVICE)) {
        return fields_refuse(in,
                             "expected only one of device, partition and slot");
    }
    if (r->user[0] == 0) {
        return fields_refuse(in, "partition and slot need user or room");
    }
    return of_slot ? read_slot(in, r) : read_partition(in, r);
}
