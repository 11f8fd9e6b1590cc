/* usage.h - how much each namespace uses, and may use. Views like those of
 * views.h: they change nothing, and their names are valid until the next apply.
 *
 * A namespace's *limit* is its quota. Without one, it is its share of the
 * cluster's limit (domain/share.h), which changes with the others' use. It is
 * never more than the others leave of the cluster. */
#ifndef SESSION_USAGE_H
#define SESSION_USAGE_H

#include "domain/quota.h"
#include "session/registry.h"

/* Only a node knows the use of watches and writes, and the share of watches. */
struct usage {
    struct bytes name;
    struct quota used;
    struct quota quota;
    struct quota limit;
};

/* These two take any name as the registry spells it, also a missing one. */
struct quota registry_quota(const struct registry *r, struct bytes name);
struct usage registry_usage(const struct registry *r, struct bytes name);

/* Walks over the namespaces that have sessions, shared data, a policy or a
 * quota. Indexes go from 1 to this number. False: the index is unused. */
uint32_t registry_usage_index_max(const struct registry *r);
bool registry_usage_name(const struct registry *r, uint32_t at,
                         char out[NAME_BYTES_MAX + 1]);

/* The limit for sessions of the namespace at that index; 0: of a new one. */
uint64_t usage_sessions_max(const struct registry *r, uint32_t namespace_);

/* True if a checked command is a write of shared data that its namespace has no
 * space for now. Only applying it can be sure: it may repeat an earlier one. */
bool registry_write_exceeds(const struct registry *r,
                            const Pb__Command *command);

/* --- the largest groups --------------------------------------------------- */
#define LARGEST_N 10u

struct largest {
    uint32_t n;
    struct large_group {
        uint64_t amount;
        char name[NAME_BYTES_MAX + 1];
    } groups[LARGEST_N]; /* the largest first */
};

/* Zero at first, and after the last page. */
struct largest_cursor {
    uint64_t at;
    uint32_t place;
};

struct largest_page {
    struct largest by_sessions;
    struct largest by_shared_bytes;
    struct largest_cursor next;
    uint32_t looked_n; /* objects */
};

/* Looks at some thousand objects. Any cursor is safe, also another replica's.
 */
void registry_largest(const struct registry *r, struct bytes name,
                      struct largest_cursor from, struct largest_page *out);

#endif
