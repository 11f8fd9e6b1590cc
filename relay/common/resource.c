/* resource.c - keeps an account for each namespace and user that holds some of
 * a resource, and computes their shares. resource.h has the rule.
 *
 * A hold is the amount that one object uses, and a tenant is a namespace's
 * account. Accounts are listed in the order in which resource_next() serves
 * them. */
#include "relay/common/resource.h"

#include <string.h>
#include <xxhash.h>

#include "util/growing.h"

#define ACCOUNT_OF(n) LIST_OWNER(n, struct share_account, node)

/* Records how much one namespace or one user holds. */
struct share_account {
    struct list_node node;
    struct list children; /* a namespace's users, or a user's holds */
    struct resource *resource;
    struct share_account *parent; /* a user's namespace; else NULL */
    uint64_t held;
    uint32_t users_n;
    char name[];
};

void resource_init(struct resource *r, struct share_limits limits)
{
    *r = (struct resource){.limits = limits};
    list_init(&r->namespaces);
}

void resource_fini(struct resource *r)
{
    ASSERT(r->held == 0);
    ASSERT(r->accounts.n == 0);
    map_fini(&r->accounts);
}

/* --- accounts ------------------------------------------------------------- */

/* The seed is made of memory addresses, which clients don't know. So they can't
 * choose names that collide. */
static uint64_t hash_of(const struct resource *r,
                        const struct share_account *parent, const char *name)
{
    return XXH3_64bits_withSeed(name, strlen(name),
                                (uintptr_t)r + (uintptr_t)parent);
}

/* Finds a user's account in the namespace `parent`, or a namespace's account if
 * `parent` is NULL. */
static struct share_account *find(const struct resource *r,
                                  const struct share_account *parent,
                                  const char *name)
{
    const uint64_t hash = hash_of(r, parent, name);
    struct share_account *a = map_get(&r->accounts, hash);
    while (a != NULL && (a->parent != parent || strcmp(a->name, name) != 0)) {
        a = map_next(&r->accounts, hash, a);
    }
    return a;
}

static struct list *list_of(const struct share_account *a)
{
    return a->parent != NULL ? &a->parent->children : &a->resource->namespaces;
}

static struct share_account *
find_or_add(struct resource *r, struct share_account *parent, const char *name)
{
    struct share_account *a = find(r, parent, name);
    if (a != NULL) {
        return a;
    }
    const size_t n = strlen(name) + 1;
    a = calloc(1, sizeof *a + n);
    ASSERT(a != NULL);
    a->resource = r;
    a->parent = parent;
    memcpy(a->name, name, n);
    list_init(&a->children);
    list_append(list_of(a), &a->node);
    map_put(&r->accounts, hash_of(r, parent, name), a);
    if (parent != NULL) {
        parent->users_n++;
    }
    return a;
}

/* Moves the account to the end of its list, or frees an empty one. */
static void end_turn(struct share_account *a)
{
    list_remove(&a->node);
    if (list_first(&a->children) != NULL) {
        list_append(list_of(a), &a->node);
        return;
    }
    ASSERT(a->held == 0);
    if (a->parent != NULL) {
        a->parent->users_n--;
    }
    (void)map_take(&a->resource->accounts,
                   hash_of(a->resource, a->parent, a->name), a);
    free(a);
}

static uint64_t held_by(const struct share_account *a)
{
    return a == NULL ? 0 : a->held;
}

uint64_t resource_of_namespace(const struct resource *r, const char *name)
{
    return held_by(find(r, NULL, name));
}

/* --- the rule ------------------------------------------------------------- */

/* Returns the most that a namespace may hold while it is the only one. */
static uint64_t namespace_alone(struct share_limits l)
{
    return l.limit + (l.for_users ? l.reserve / 2 : 0);
}

/* Returns the fraction part / whole of `available`. It rounds up, so that a new
 * owner can get the last unit. */
static uint64_t scaled(uint64_t available, uint64_t part, uint64_t whole)
{
    return available == 0 ? 0 : (available * part + whole - 1) / whole;
}

/* Returns the most that a namespace may hold: a fixed fraction of the capacity
 * that the other namespaces leave free. `own` is the amount that it holds
 * now. */
static uint64_t namespace_max(const struct resource *r, uint64_t own)
{
    const uint64_t capacity = share_capacity(r->limits);
    return scaled(capacity - min_u64(r->held - own, capacity),
                  namespace_alone(r->limits), capacity);
}

bool resource_allows(const struct resource *r, struct share_owner owner,
                     uint64_t n)
{
    if (r->held + n <= r->limits.limit) {
        return true;
    }
    /* Above the limit, shares apply. `available` is the namespace's share less
     * what its other users hold, and the user may have a fraction of that. */
    const struct share_account *tenant = find(r, NULL, owner.namespace_name);
    const uint64_t own =
        tenant == NULL ? 0 : held_by(find(r, tenant, owner.user));
    const uint64_t max = namespace_max(r, held_by(tenant));
    const uint64_t available = max - min_u64(held_by(tenant) - own, max);
    return own + n <=
           scaled(available, r->limits.limit, namespace_alone(r->limits));
}

/* --- holds ---------------------------------------------------------------- */

void resource_resize(struct share_hold *hold, uint64_t n)
{
    struct share_account *user = hold->user;
    ASSERT(user->held >= hold->n);
    user->held = user->held - hold->n + n;
    user->parent->held = user->parent->held - hold->n + n;
    user->resource->held = user->resource->held - hold->n + n;
    hold->n = n;
}

void resource_release(struct share_hold *hold)
{
    struct share_account *user = hold->user;
    if (user == NULL) {
        return;
    }
    struct share_account *tenant = user->parent;
    resource_resize(hold, 0);
    list_remove(&hold->node);
    hold->user = NULL;
    end_turn(user);
    end_turn(tenant);
}

void resource_hold(struct resource *r, struct share_owner owner, uint64_t n,
                   struct share_hold *hold)
{
    struct share_account *user =
        find_or_add(r, find_or_add(r, NULL, owner.namespace_name), owner.user);
    if (hold->user != user) {
        resource_release(hold);
        hold->user = user;
        list_append(&user->children, &hold->node);
    }
    resource_resize(hold, n);
}

bool resource_take(struct resource *r, struct share_owner owner, uint64_t n,
                   struct share_hold *hold)
{
    const bool allowed = resource_allows(r, owner, n);
    if (allowed) {
        resource_hold(r, owner, n, hold);
    }
    return allowed;
}

struct share_owner resource_owner(const struct share_hold *hold)
{
    return (struct share_owner){hold->user->parent->name, hold->user->name};
}

bool resource_is_large(const struct share_hold *hold)
{
    const struct share_account *tenant = hold->user->parent;
    return hold->user->held * tenant->users_n >= tenant->held;
}

/* --- turns ---------------------------------------------------------------- */

/* Returns the oldest hold of the namespace's first user who may have one more
 * in `running`, or NULL. */
static struct share_hold *next_of(struct share_account *tenant,
                                  const struct resource *running)
{
    const uint64_t own = resource_of_namespace(running, tenant->name);
    if (own >= namespace_max(running, own)) {
        return NULL;
    }
    for (struct list_node *n = list_first(&tenant->children); n != NULL;
         n = list_after(&tenant->children, n)) {
        struct share_account *user = ACCOUNT_OF(n);
        if (resource_allows(
                running, (struct share_owner){tenant->name, user->name}, 1)) {
            return LIST_OWNER(list_first(&user->children), struct share_hold,
                              node);
        }
    }
    return NULL;
}

/* The search skips only owners with holds in `running`, so it is short. */
struct share_hold *resource_next(struct resource *waiting,
                                 const struct resource *running)
{
    struct share_hold *next = NULL;
    if (running->held >= share_capacity(running->limits)) {
        return NULL;
    }
    for (struct list_node *n = list_first(&waiting->namespaces);
         n != NULL && next == NULL; n = list_after(&waiting->namespaces, n)) {
        next = next_of(ACCOUNT_OF(n), running);
    }
    return next;
}
