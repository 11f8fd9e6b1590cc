/* Translates between a page's names for slots, roles and tabs, and the hashes
 * that the cluster has for them. hub_slot.h has the picture. */
#include "relay/hub/sessions/hub_slot.h"

#include <stdio.h>
#include <string.h>

#include "client/names/slot_names.h"
#include "relay/hub/hub_inner.h"
#include "util/text/digits.h"
#include "util/text/utf8.h"

/* These bound the sessions that one client can make for slots, which the
 * policy's limit on tabs doesn't count. A device can be in many rooms. */
#define SLOTS_PER_CONNECTION 256
#define SLOTS_PER_MEMBERSHIP 64
/* Each client that connects gets all held roles of its group. */
#define ROLES_PER_GROUP 1024

/* --- names ---------------------------------------------------------------- */

struct slot_parts {
    char pool[NAME_BYTES_MAX + 1]; /* empty: the slot is in no pool */
    uint32_t number;
};

/* A page may give a slot any name. Only the spelling of baton_slot_scope()
 * belongs to a pool, since "jobs/00" has another hash than "jobs/0". */
static struct slot_parts parts_of(const char *slot)
{
    struct slot_parts parts = {"", 0};
    const char *slash = strrchr(slot, '/');
    uint64_t number = 0;
    if (slash != NULL && slash - slot <= SLOT_POOL_BYTES_MAX &&
        decimal_read(slash + 1, BATON_SLOTS_MAX - 1, &number) &&
        (slash[1] != '0' || slash[2] == '\0')) {
        memcpy(parts.pool, slot, (size_t)(slash - slot));
        parts.number = (uint32_t)number;
    }
    return parts;
}

static bool is_first_of_pool(const struct slot_parts *parts)
{
    return parts->pool[0] != '\0' && parts->number == 0;
}

static void hash_tab(const struct group_tab *tab, char out[NAME_BYTES_MAX + 1])
{
    slot_names_hash("#", (const char *[]){tab->device, tab->tab}, out);
}

void hub_slot_group(const struct hub_group *parent, const char *slot,
                    char out[NAME_BYTES_MAX + 1])
{
    slot_names_hash(SLOT_GROUP_PREFIX,
                    (const char *[]){group_name(parent->cached), slot}, out);
}

const struct cached_group *hub_slot_cached(const struct hub *h,
                                           const struct hub_group *parent,
                                           const char *slot)
{
    char group[NAME_BYTES_MAX + 1];
    hub_slot_group(parent, slot, group);
    return group_cache_find(h->cache, parent->ns->name, group);
}

/* --- opening a contender -------------------------------------------------- */

const char *hub_slot_error(const struct browser_conn *c,
                           const Pb__TabOpen *open, enum baton_status *status)
{
    *status = BATON_INVALID;
    if (!utf8_is_text(codec_text(open->slot), NAME_BYTES_MAX)) {
        return "a slot's name has at most 128 bytes of text";
    }
    /* Another spelling would have another hash, and may be much longer. */
    if (open->slot[0] != '\0' && !hub_name_is_canonical(open->name)) {
        return "a contender's name must have its canonical form";
    }
    const struct slot_parts parts = parts_of(open->slot);
    if ((open->is_role || open->per_device) && !is_first_of_pool(&parts)) {
        return "a role's slot is NAME/0, with a name of 1 to 124 bytes";
    }
    if (open->per_device && c->group->is_room) {
        *status = BATON_UNSUPPORTED;
        return "a room doesn't show the roles of its devices";
    }
    return NULL;
}

const char *hub_slot_limit(const struct browser_conn *c,
                           const Pb__TabOpen *open)
{
    const struct hub_group *g = c->group;
    if (c->contenders_n >= SLOTS_PER_CONNECTION) {
        return "at most 256 contenders for slots on one connection";
    }
    if (g->is_room && c->contenders_n >= SLOTS_PER_MEMBERSHIP) {
        return "a device has at most 64 contenders for slots in a room";
    }
    /* The number of a user's own pools has no limit. */
    const bool counts = g->is_room || open->is_role || open->per_device;
    const struct slot_parts parts = parts_of(open->slot);
    const struct role_name role = {parts.pool,
                                   open->per_device ? c->device->name : ""};
    if (counts && is_first_of_pool(&parts) &&
        group_roles_n(g->cached) >= ROLES_PER_GROUP &&
        group_role(g->cached, role) == NULL) {
        return "a user or room has at most 1,024 roles at once";
    }
    return NULL;
}

struct hub_device *hub_slot_device(struct hub *h, const struct browser_conn *c,
                                   const Pb__TabOpen *open,
                                   char out_tab[NAME_BYTES_MAX + 1])
{
    const char *parent = group_name(c->group->cached);
    char group[NAME_BYTES_MAX + 1];
    if (open->per_device) {
        const struct slot_parts parts = parts_of(open->slot);
        slot_names_of_role((struct slot_role){.group = parent,
                                              .name = parts.pool,
                                              .device = c->device->name},
                           group);
    } else {
        hub_slot_group(c->group, open->slot, group);
    }
    hash_tab(&(struct group_tab){.device = c->device->name, .tab = open->name},
             out_tab);
    struct hub_group *g = hub_group_get(h, c->group->ns->name, group);
    struct hub_device *d = hub_device_get(h, g, SLOT_DEVICE);
    hub_group_drop(h, g);
    if (d->parent == NULL) {
        const size_t n = strlen(parent) + 1;
        d->parent = memcpy(hub_alloc(n), parent, n);
    }
    return d;
}

struct tab_contender *hub_contender_names(const struct browser_conn *c,
                                          const Pb__TabOpen *open)
{
    const struct slot_parts parts = parts_of(open->slot);
    struct tab_contender *names =
        hub_alloc(sizeof *names + strlen(open->slot) + 1 + strlen(parts.pool) +
                  1 + strlen(c->device->name) + 1 + strlen(open->name) + 1);
    Pb__Contender *real = &names->real;
    pb__contender__init(real);
    real->pool = stpcpy(names->slot, open->slot) + 1;
    real->device = stpcpy(real->pool, parts.pool) + 1;
    real->tab = stpcpy(real->device, c->device->name) + 1;
    (void)stpcpy(real->tab, open->name);
    real->slot = parts.number;
    real->is_role = open->is_role;
    real->per_device = open->per_device;
    return names;
}

/* --- from a tab to its contender ------------------------------------------ */

struct tab *hub_contender_of(const struct tab *t, const char *slot)
{
    for (struct tab *o = t->conn->tabs; o != NULL; o = o->conn_next) {
        if (tab_is_contender(o) && !o->contender->real.per_device &&
            strcmp(o->contender->slot, slot) == 0 &&
            strcmp(o->contender->real.tab, t->name) == 0) {
            return o;
        }
    }
    return NULL;
}

/* Returns the session of the tab's contender; 0: it has none that can lead. */
static uint64_t candidate_of(const struct cached_group *slot,
                             const struct group_tab *tab)
{
    char name[NAME_BYTES_MAX + 1];
    struct group_tab contender;
    uint64_t cursor = 0;
    hash_tab(tab, name);
    while (group_next_tab(slot, SLOT_DEVICE, &cursor, &contender)) {
        if (strcmp(contender.tab, name) == 0) {
            return contender.attached && !contender.observer ? contender.session
                                                             : 0;
        }
    }
    return 0;
}

/* The relay knows no scores, so it prefers the tabs that the cluster has
 * chosen: the slot's backup, and then the device's leader. The newest other
 * contender is the most likely to be alive. */
uint64_t hub_slot_successor(const struct tab *holder, const char *device)
{
    const struct cached_group *parent = holder->conn_group->cached;
    const struct cached_group *slot = holder->device->group->cached;
    uint64_t of_leader = 0;
    uint64_t newest = 0;
    struct group_tab tab;
    uint64_t cursor = 0;
    while (group_next_tab(parent, device, &cursor, &tab)) {
        const uint64_t session = candidate_of(slot, &tab);
        if (session != 0 && session == group_holder(slot, SLOT_DEVICE).backup) {
            return session;
        }
        if (tab.session == group_holder(parent, device).session) {
            of_leader = session;
        }
        newest = max_u64(newest, session);
    }
    return of_leader != 0 ? of_leader : newest;
}

/* --- from a role to its tab ----------------------------------------------- */

/* Of an older relay's contender, the cluster knows only the hash. */
static bool holds(const struct group_tab *tab, const Pb__RoleView *role)
{
    char hash[NAME_BYTES_MAX + 1];
    if (role->device[0] != '\0') {
        return strcmp(tab->tab, role->tab) == 0;
    }
    hash_tab(tab, hash);
    return strcmp(hash, role->tab) == 0;
}

uint64_t hub_role_session(const struct hub_group *g, struct role_name name)
{
    const Pb__RoleView *role = group_role(g->cached, name);
    if (role == NULL) {
        return 0;
    }
    const char *device = role->device[0] == '\0' ? NULL : role->device;
    struct group_tab tab;
    uint64_t cursor = 0;
    while (group_next_tab(g->cached, device, &cursor, &tab)) {
        if (holds(&tab, role)) {
            return tab.session;
        }
    }
    return 0;
}

bool hub_role_is_unreported(const struct hub *h, const struct hub_group *g,
                            const char *pool)
{
    if (group_role(g->cached, (struct role_name){pool, ""}) != NULL) {
        return false;
    }
    char name[NAME_BYTES_MAX + 1];
    (void)snprintf(name, sizeof name, "%s/0", pool);
    const struct cached_group *slot = hub_slot_cached(h, g, name);
    return slot != NULL && group_in_step(slot, g->cached) &&
           group_holder(slot, SLOT_DEVICE).session != 0;
}
