/* namespaces.h - a walk over the registry's namespaces, like those of views.h.
 */
#ifndef SESSION_NAMESPACES_H
#define SESSION_NAMESPACES_H

#include "session/registry.h"

struct namespace_summary {
    struct bytes name; /* valid until the next apply */
    uint64_t born; /* index of the entry that created it; equal on all nodes */
    uint64_t policy_revision; /* 0: its policy was never set */
    uint32_t sessions_n;
    uint32_t groups_n;
};

/* Indexes go from 1 to this number. False: the index is unused. */
uint32_t registry_namespace_index_max(const struct registry *r);
bool registry_namespace_at(const struct registry *r, uint32_t at,
                           struct namespace_summary *out);
/* Returns the index of the namespace with this canonical name; 0: none. */
uint32_t registry_namespace_index(const struct registry *r, struct bytes name);

/* Fills the fields about a running ForgetNamespace, if there is one. */
void registry_forgetting(const struct registry *r, const char *namespace_name,
                         Pb__PolicyRow *out);

#endif
