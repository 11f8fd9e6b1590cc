/* A slot is an ordinary scope: the only device of a group of its own, in the
 * user's namespace. Its contenders are that device's tabs.
 *
 *   acme/alice, slot "uploads/3"  -->  acme/#slot-HASH/slot
 *   device laptop, tab mail       -->  the tab #HASH
 *
 * So no relay, old or new, shows contenders to the user's group. That group is
 * their parent, so its Forget reaches them. The hash is SHA-256: a user chooses
 * the slot's name, and must not find one that leads to another user's slot.
 *
 * The policy's limits for devices and tabs don't see slots. So a contender gets
 * a session only beside a tab that has one, and ends without any tab. */
#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>

#include "relay/hub/hub_call.h"
#include "relay/hub/hub_inner.h"
#include "relay/hub/hub_room.h"

#define GROUP_PREFIX "#slot-"
#define HASH_BYTES   16

/* Names have no '/', so different pairs have different paths. */
static void name_of(const char *prefix, const char *const pair[2],
                    char out[NAME_BYTES_MAX + 1])
{
    char path[2 * NAME_BYTES_MAX + 2];
    uint8_t hash[SHA256_DIGEST_LENGTH];
    const int n = snprintf(path, sizeof path, "%s/%s", pair[0], pair[1]);
    ASSERT(n > 0 && (size_t)n < sizeof path);
    (void)SHA256((const uint8_t *)path, (size_t)n, hash);
    char *at = stpcpy(out, prefix);
    for (size_t i = 0; i < HASH_BYTES; i++) {
        (void)snprintf(at + 2 * i, 3, "%02x", hash[i]);
    }
}

bool hub_is_slot_group(const char *group)
{
    return strncmp(group, GROUP_PREFIX, strlen(GROUP_PREFIX)) == 0 &&
           strlen(group) == strlen(GROUP_PREFIX) + 2 * (size_t)HASH_BYTES;
}

struct hub_device *hub_slot_get(struct hub *h, const struct browser_conn *c,
                                const Pb__TabOpen *open,
                                char out_tab[NAME_BYTES_MAX + 1])
{
    char group[NAME_BYTES_MAX + 1];
    const char *const slot[] = {group_name(c->room->group), open->slot};
    const char *const tab[] = {c->device->name, open->name};
    name_of(GROUP_PREFIX, slot, group);
    name_of("#", tab, out_tab);
    struct hub_room *r = hub_room_get(h, c->room->ns->name, group);
    struct hub_device *d = hub_device_get(h, r, "slot");
    hub_room_drop(h, r);
    if (d->parent == NULL) {
        const size_t n = strlen(slot[0]) + 1;
        d->parent = memcpy(hub_alloc(n), slot[0], n);
    }
    return d;
}

bool hub_slot_is_admitted(const struct browser_conn *c)
{
    const struct tab *t = c->tabs;
    while (t != NULL && (t->slot || !t->held)) {
        t = t->conn_next;
    }
    return t != NULL;
}

void hub_slots_admit(struct hub *h, const struct browser_conn *c)
{
    for (struct tab *t = c->tabs; c->slots_n > 0 && t != NULL;
         t = t->conn_next) {
        if (t->slot && !t->held) {
            hub_job(h, t);
        }
    }
}
