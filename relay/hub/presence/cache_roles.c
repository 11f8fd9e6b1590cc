/* Keeps the holders of a group's named roles, as the cluster's watch reports
 * them, and the list of roles for the next View. A role has a row while it is
 * held, and a vacant role until a View has carried that news. So the cluster's
 * sessions bound the rows. cache_state.h has the structs. */
#include <string.h>
#include <xxhash.h>

#include "domain/role_hint.h"
#include "relay/hub/presence/cache_state.h"

static uint64_t key_of(const struct cached_group *g, struct role_name name)
{
    const uint64_t seed = XXH3_64bits_withSeed(name.device, strlen(name.device),
                                               g->ns->cache->options.seed);
    return XXH3_64bits_withSeed(name.pool, strlen(name.pool), seed);
}

static struct role_name name_of(const Pb__RoleView *v)
{
    return (struct role_name){v->name, v->per_device ? v->device : ""};
}

static struct cached_role *find(const struct cached_group *g,
                                struct role_name name)
{
    if (g->roles == NULL) {
        return NULL;
    }
    const uint64_t key = key_of(g, name);
    struct cached_role *r = map_get(&g->roles->by_name, key);
    while (r != NULL && (strcmp(r->view.name, name.pool) != 0 ||
                         strcmp(name_of(&r->view).device, name.device) != 0)) {
        r = map_next(&g->roles->by_name, key, r);
    }
    return r;
}

const Pb__RoleView *group_role(const struct cached_group *g,
                               struct role_name name)
{
    const struct cached_role *r = find(g, name);
    return r == NULL || r->view.epoch == 0 ? NULL : &r->view;
}

void group_list_roles(const struct cached_group *g, struct role_hint *hint)
{
    struct list_node *n = g->roles == NULL ? NULL : list_first(&g->roles->held);
    for (uint32_t i = 0; n != NULL && i < ROLE_HINT_CONTENDERS_MAX; i++) {
        const Pb__RoleView *v =
            &LIST_OWNER(n, struct cached_role, in_held)->view;
        if (v->is_role) {
            role_hint_add(hint, v->name, v->per_device);
        }
        n = list_after(&g->roles->held, n);
    }
}

uint32_t group_roles_n(const struct cached_group *g)
{
    return g->roles == NULL ? 0 : g->roles->by_name.n;
}

/* --- rows ----------------------------------------------------------------- */

static struct cached_role *make_row(const Pb__Contender *c, uint64_t epoch)
{
    const char *device = epoch != 0 || c->per_device ? c->device : "";
    const char *tab = epoch != 0 ? c->tab : "";
    struct cached_role *r = group_cache_alloc(
        sizeof *r + strlen(c->pool) + 1 + strlen(device) + 1 + strlen(tab) + 1);
    pb__role_view__init(&r->view);
    r->view.name = r->names;
    r->view.device = stpcpy(r->view.name, c->pool) + 1;
    r->view.tab = stpcpy(r->view.device, device) + 1;
    (void)stpcpy(r->view.tab, tab);
    r->view.epoch = epoch;
    r->view.is_role = c->is_role;
    r->view.per_device = c->per_device;
    return r;
}

static void drop_row(struct cached_group *g, struct cached_role *r)
{
    const bool known =
        map_take(&g->roles->by_name, key_of(g, name_of(&r->view)), r);
    ASSERT(known);
    list_remove(&r->in_held);
    list_remove(&r->in_unsent);
    free(r);
}

void roles_put(struct cached_group *g, const Pb__Contender *c, uint64_t epoch)
{
    if (g->roles == NULL) {
        g->roles = group_cache_alloc(sizeof *g->roles);
        list_init(&g->roles->held);
        list_init(&g->roles->unsent);
    }
    const struct role_name name = {c->pool, c->per_device ? c->device : ""};
    struct cached_role *r = find(g, name);
    if (r != NULL) {
        drop_row(g, r);
    }
    if (epoch == 0 && g->phase != GROUP_READY) {
        return;
    }
    r = make_row(c, epoch);
    map_put(&g->roles->by_name, key_of(g, name), r);
    if (epoch != 0) {
        list_append(&g->roles->held, &r->in_held);
    }
    if (g->phase == GROUP_READY) {
        list_append(&g->roles->unsent, &r->in_unsent);
    }
}

void roles_clear(struct cached_group *g)
{
    if (g->roles == NULL) {
        return;
    }
    roles_unqueue(g);
    struct list *held = &g->roles->held;
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(held); n != NULL; n = next) {
        next = list_after(held, n);
        drop_row(g, LIST_OWNER(n, struct cached_role, in_held));
    }
    ASSERT(g->roles->by_name.n == 0);
    map_fini(&g->roles->by_name);
    free(g->roles);
    g->roles = NULL;
}

/* --- changes to send ------------------------------------------------------ */

const Pb__RoleView *roles_first_unsent(const struct cached_group *g)
{
    struct list_node *n =
        g->roles == NULL ? NULL : list_first(&g->roles->unsent);
    return n == NULL ? NULL
                     : &LIST_OWNER(n, struct cached_role, in_unsent)->view;
}

void roles_mark_sent(struct cached_group *g)
{
    struct list_node *n = list_first(&g->roles->unsent);
    ASSERT(n != NULL);
    struct cached_role *r = LIST_OWNER(n, struct cached_role, in_unsent);
    list_remove(n);
    if (r->view.epoch == 0) {
        drop_row(g, r);
    }
}

void roles_unqueue(struct cached_group *g)
{
    while (roles_first_unsent(g) != NULL) {
        roles_mark_sent(g);
    }
}
