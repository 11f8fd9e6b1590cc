#include "session/namespaces.h"

#include "session/table/find.h"
#include "session/table/state.h"

uint32_t registry_namespace_index_max(const struct registry *r)
{
    return r->pools[OBJECT_NAMESPACE].high;
}

bool registry_namespace_at(const struct registry *r, uint32_t at,
                           struct namespace_summary *out)
{
    ASSERT(at > 0);
    ASSERT(at <= registry_namespace_index_max(r));
    const struct namespace_ *ns = namespace_at(r, at);
    if (ns->name == 0 || (ns->object.flags & FLAG_DELETED) != 0) {
        return false;
    }
    *out = (struct namespace_summary){
        .name = name_get(&r->names, ns->name),
        .born = ns->born,
        .policy_revision = ns->policy_version,
        .sessions_n = ns->sessions_n,
        .groups_n = ns->groups_n,
    };
    return true;
}

uint32_t registry_namespace_index(const struct registry *r, struct bytes name)
{
    return find_namespace(r, name);
}
