/* A slot is an ordinary scope: the only device of a group of its own, in the
 * user's namespace. Its contenders are that device's tabs.
 *
 *   acme/alice, slot "uploads/3"  -->  acme/#slot-HASH/slot
 *   device laptop, tab mail       -->  the tab #HASH
 *
 * So no relay, old or new, shows contenders to the user's group. That group is
 * their parent, so its Forget reaches them.
 *
 * The policy's limits for devices and tabs don't see slots. So a contender gets
 * a session only beside a tab that has one, and ends without any tab. */
#include <string.h>

#include "client/names/slot_names.h"
#include "relay/hub/hub_inner.h"

struct hub_device *hub_slot_get(struct hub *h, const struct browser_conn *c,
                                const Pb__TabOpen *open,
                                char out_tab[NAME_BYTES_MAX + 1])
{
    char group[NAME_BYTES_MAX + 1];
    const char *const slot[] = {group_name(c->group->cached), open->slot};
    const char *const tab[] = {c->device->name, open->name};
    slot_names_hash(SLOT_GROUP_PREFIX, slot, group);
    slot_names_hash("#", tab, out_tab);
    struct hub_group *g = hub_group_get(h, c->group->ns->name, group);
    struct hub_device *d = hub_device_get(h, g, SLOT_DEVICE);
    hub_group_drop(h, g);
    if (d->parent == NULL) {
        const size_t n = strlen(slot[0]) + 1;
        d->parent = memcpy(hub_alloc(n), slot[0], n);
    }
    return d;
}
