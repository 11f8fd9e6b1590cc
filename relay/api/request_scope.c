/* Resolves the fields by which a request names a partition, slot or role. All
 * routes that take such a scope come here, and then use job_scope(). No I/O;
 * safe for any bytes. */
#include <stdio.h>
#include <string.h>

#include "client/names/slot_names.h"
#include "domain/canon.h"
#include "relay/api/fields.h"

bool fields_read_pool(const struct request_fields *in,
                      char out[NAME_BYTES_MAX + 1])
{
    return field_text(in, F_POOL, out, SLOT_POOL_BYTES_MAX + 1) &&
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

/* The hub makes the name of a page's slot canonical, so this must, too. */
bool fields_read_role(const struct request_fields *in, struct api_request *r)
{
    if (!field_given(in, F_ROLE)) {
        return true;
    }
    struct canon_fault fault;
    struct bytes name = value_string(in->values[F_ROLE]);
    if (name.data != NULL) {
        const struct canon_buffer space = {(uint8_t *)r->role.name,
                                           SLOT_POOL_BYTES_MAX + 1};
        name = canon_text(name, space, &fault);
    }
    if (name.n > 0) {
        ASSERT(name.data != NULL);
        memmove(r->role.name, name.data, name.n);
        r->role.name[name.n] = 0;
    }
    return (name.n > 0 && slot_names_role_fault(r->role.name) == NULL) ||
           fields_refuse(in,
                         "role: expected a name of 1 to %d bytes other than "
                         "user, device, room, leader and backup",
                         SLOT_POOL_BYTES_MAX);
}

static bool read_role_scope(const struct request_fields *in,
                            struct api_request *r)
{
    if (!fields_read_role(in, r)) {
        return false;
    }
    /* The cluster has only the announcement of such a role's holder. */
    if (r->device[0] != 0 && r->op != OP_LEADER) {
        return fields_refuse(in,
                             "%s takes no role of a device: only its browser "
                             "elects the holder and knows the epoch",
                             in->operation->name);
    }
    memcpy(r->role.device, r->device, sizeof r->device);
    (void)snprintf(r->device, sizeof r->device, "%s", SLOT_DEVICE);
    slot_names_of_role((struct slot_role){.group = r->user,
                                          .name = r->role.name,
                                          .device = r->role.device},
                       r->slot_group);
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
        return !field_given(in, F_ROLE) || read_role_scope(in, r);
    }
    if (field_given(in, F_ROLE)) {
        return fields_refuse(in,
                             "expected only one of role, partition and slot");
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
