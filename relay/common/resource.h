/* resource.h - divides one bounded resource of a relay, such as connections or
 * bytes, among namespaces and their users. So one tenant can't lock the others
 * out. docs/reference/quotas.md lists the resources.
 *
 * Nothing is refused while the total stays within the limit. Above the limit
 * lies a reserve, from which small owners are served while large ones are
 * refused:
 *
 *   0                          limit                     limit + reserve
 *   |--- one user alone ---------|
 *   |--- one namespace alone -------------------|-- other namespaces --|
 *
 * A namespace's share is a fixed fraction of the capacity that other namespaces
 * leave free. A user's share is a fixed fraction of what other users leave free
 * of the namespace's share. The picture shows both fractions. So a large
 * owner's share shrinks as others arrive. The cluster divides its limits alike
 * (domain/share.h).
 *
 * For example, with a limit and a reserve of 100 each, the fractions are 3/4
 * and 2/3. Alice alone may hold 100. Then Bob, in her namespace, may get 2/3 of
 * (150 - 100), or another namespace 3/4 of (200 - 100).
 *
 * A hold is an amount that one object, such as a connection, uses. The caller
 * embeds the hold in that object, where it must not move.
 *
 *   resource --> namespaces --> users --> holds, oldest first
 *
 * These lists can also serve as a round-robin queue (resource_next()). A
 * namespace or user is known only while it has holds. */
#ifndef RELAY_COMMON_RESOURCE_H
#define RELAY_COMMON_RESOURCE_H

#include "util/list.h"
#include "util/map.h"

struct share_owner {
    const char *namespace_name;
    const char *user;
};

struct share_limits {
    uint64_t limit;
    uint64_t reserve;
    /* If true, a namespace may use half of the reserve for its further users.
     * If false, no namespace exceeds the limit. */
    bool for_users;
};

/* For a limit that costs the relay only memory. */
static inline struct share_limits share_among_users(uint64_t limit)
{
    return (struct share_limits){limit, limit, true};
}

/* For a limit by which operators size a machine or a backend, so its reserve is
 * smaller. Users must have a limit of their own, or take turns. */
static inline struct share_limits share_among_namespaces(uint64_t limit)
{
    /* Even a small limit needs a reserve that serves several namespaces. */
    const uint64_t least = min_u64(limit, 16);
    return (struct share_limits){limit, max_u64(limit / 4, least), false};
}

static inline uint64_t share_capacity(struct share_limits l)
{
    return l.limit + l.reserve;
}

struct resource {
    struct share_limits limits; /* the caller may replace them */
    uint64_t held;              /* the sum of all holds */
    struct list namespaces;
    struct map accounts; /* namespaces and users, by their names' hashes */
};

/* An amount that counts for one user. Zeroed: none. */
struct share_hold {
    struct list_node node;
    struct share_account *user;
    uint64_t n;
};

/* A resource that only serves as a queue (resource_next()) needs no limits. */
void resource_init(struct resource *r, struct share_limits limits);
/* No hold may be left. */
void resource_fini(struct resource *r);

/* True if `n` more fit into the shares of the user and the namespace. */
bool resource_allows(const struct resource *r, struct share_owner owner,
                     uint64_t n);
/* Returns the sum of a namespace's holds. */
uint64_t resource_of_namespace(const struct resource *r, const char *name);

/* Counts `n` for the owner, even beyond its share, in place of the hold's
 * earlier amount. A hold in another resource moves to this one. Copies the
 * names. */
void resource_hold(struct resource *r, struct share_owner owner, uint64_t n,
                   struct share_hold *hold);
/* The same if resource_allows() is true. False: nothing has changed. */
MUST_USE bool resource_take(struct resource *r, struct share_owner owner,
                            uint64_t n, struct share_hold *hold);
/* Changes the amount without a check. The hold keeps its owner and its position
 * in the queue, even with 0. */
void resource_resize(struct share_hold *hold, uint64_t n);
/* Ends the hold, and moves its user and namespace to the back of the queue.
 * Does nothing for a zeroed or released hold. */
void resource_release(struct share_hold *hold);

static inline bool resource_is_held(const struct share_hold *hold)
{
    return hold->user != NULL;
}
/* The names last as long as the hold. */
struct share_owner resource_owner(const struct share_hold *hold);
/* True if the hold's user holds no less than the average of the namespace's
 * users. */
bool resource_is_large(const struct share_hold *hold);

/* Chooses the next job to start. Returns the first hold in the queue `waiting`
 * whose owner may have one more in `running`, or NULL. */
struct share_hold *resource_next(struct resource *waiting,
                                 const struct resource *running);

#endif
