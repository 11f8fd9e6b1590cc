/* resource.h - divides one bounded resource of a relay among namespaces and
 * their users (docs/reference/quotas.md lists the resources).
 *
 *   0                          limit                     limit + reserve
 *   |--- one user alone ---------|
 *   |--- one namespace alone -------------------|-- other namespaces --|
 *
 * A namespace may hold a fixed part of the room that other namespaces leave. A
 * user may hold a fixed part of the room that other users leave in that share.
 * The cluster divides its limits alike (proto/share.h). But here the parts are
 * such that nothing is refused while all together stay within the limit. Beyond
 * it, large owners are refused first, and get nothing back as their holds end.
 *
 *   resource --> namespaces --> users --> holds, oldest first
 *
 * These lists are also a queue in which namespaces, and their users, take
 * turns. The caller owns each hold, which must not move. A namespace or user is
 * known only while it has holds. */
#ifndef RELAY_COMMON_RESOURCE_H
#define RELAY_COMMON_RESOURCE_H

#include "proto/list.h"
#include "proto/map.h"

struct share_owner {
    const char *namespace_name;
    const char *user;
};

struct share_limits {
    uint64_t limit;
    uint64_t reserve;
    bool for_users; /* false: no namespace exceeds the limit */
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
    const uint64_t least = min_u64(limit, 16); /* for several namespaces */
    return (struct share_limits){limit, max_u64(limit / 4, least), false};
}

static inline uint64_t share_capacity(struct share_limits l)
{
    return l.limit + l.reserve;
}

struct resource {
    struct share_limits limits; /* the caller may replace them */
    uint64_t held;
    struct list namespaces;
    struct map accounts; /* of namespaces and users, by a hash of the name */
};

/* An amount that counts for one user. Zeroed: none. */
struct share_hold {
    struct list_node node;
    struct share_account *user;
    uint64_t n;
};

/* A mere queue (resource_next) needs no limits. */
void resource_init(struct resource *r, struct share_limits limits);
/* No hold may be left. */
void resource_fini(struct resource *r);

/* True if the owner's shares have room for `n` more. */
bool resource_allows(const struct resource *r, struct share_owner owner,
                     uint64_t n);
uint64_t resource_of_namespace(const struct resource *r, const char *name);

/* Counts `n` for the owner, even beyond its share, in place of the hold's
 * earlier amount. Copies the names. */
void resource_hold(struct resource *r, struct share_owner owner, uint64_t n,
                   struct share_hold *hold);
/* The same if resource_allows() is true. False: nothing has changed. */
MUST_USE bool resource_take(struct resource *r, struct share_owner owner,
                            uint64_t n, struct share_hold *hold);
/* The hold keeps its owner and its place, also with 0. */
void resource_resize(struct share_hold *hold, uint64_t n);
/* Ends the hold, if it is one, and its user's and namespace's turn. */
void resource_release(struct share_hold *hold);

static inline bool resource_is_held(const struct share_hold *hold)
{
    return hold->user != NULL;
}
/* The names last as long as the hold. */
struct share_owner resource_owner(const struct share_hold *hold);
/* True if its user holds no less than the average of the namespace's users. */
bool resource_is_large(const struct share_hold *hold);

/* Returns the hold whose turn is next, among those whose owner has room for one
 * more in `running`; NULL: none. */
struct share_hold *resource_next(struct resource *waiting,
                                 const struct resource *running);

#endif
