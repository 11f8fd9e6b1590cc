#include "session/table/find.h"

#include <string.h>

#include "session/check.h"
#include "session/table/devices.h"
#include "session/table/hash.h"
#include "session/table/spelling.h"
#include "session/table/table.h"

pool_index find_namespace(const struct registry *r, struct bytes name)
{
    if (name.n == 0) {
        return 0;
    }
    const struct pool *p = &r->pools[OBJECT_NAMESPACE];
    uint32_t hash = spelling_hash(r, name, 0);
    pool_index s = table_first(&r->namespaces, hash);
    for (; s != 0; s = table_next(&r->namespaces, p, s)) {
        const struct namespace_ *ns = namespace_at(r, s);
        if (ns->object.hash == hash && name_is(&r->names, ns->name, name)) {
            break;
        }
    }
    return s;
}

pool_index find_group(const struct registry *r, pool_index namespace_,
                      struct bytes name)
{
    if (namespace_ == 0 || name.n == 0) {
        return 0;
    }
    const struct pool *p = &r->pools[OBJECT_GROUP];
    uint32_t hash = spelling_hash(r, name, namespace_);
    pool_index s = table_first(&r->groups, hash);
    for (; s != 0; s = table_next(&r->groups, p, s)) {
        const struct group *g = group_at(r, s);
        if (g->object.hash == hash && g->namespace_ == namespace_ &&
            name_is(&r->names, g->name, name)) {
            break;
        }
    }
    return s;
}

pool_index find_device(const struct registry *r, pool_index group,
                       struct bytes name)
{
    if (group == 0 || name.n == 0) {
        return 0;
    }
    uint32_t hash = spelling_hash(r, name, group);
    pool_index s = devices_next(r, group, hash, 0);
    for (; s != 0; s = devices_next(r, group, hash, s)) {
        const struct device *d = device_at(r, s);
        if (d->object.hash == hash && d->group == group &&
            name_is(&r->names, d->name, name)) {
            break;
        }
    }
    return s;
}

pool_index find_session(const struct registry *r, uint64_t id)
{
    const struct pool *p = &r->pools[OBJECT_SESSION];
    pool_index s = table_first(&r->sessions, hash_id(id));
    while (s != 0 && session_at(r, s)->id != id) {
        s = table_next(&r->sessions, p, s);
    }
    ASSERT_IMPLIES(s != 0, id != 0);
    return s;
}

pool_index find_lease(const struct registry *r, uint64_t id)
{
    const struct pool *p = &r->pools[OBJECT_LEASE];
    pool_index s = table_first(&r->leases, hash_id(id));
    while (s != 0 && lease_at(r, s)->id != id) {
        s = table_next(&r->leases, p, s);
    }
    ASSERT_IMPLIES(s != 0, id != 0);
    return s;
}

pool_index find_nonce(const struct registry *r, const uint8_t nonce[16])
{
    const struct pool *p = &r->pools[OBJECT_LEASE];
    uint32_t hash = hash_nonce(r->hash_seed, nonce);
    pool_index s = table_first(&r->nonces, hash);
    for (; s != 0; s = table_next(&r->nonces, p, s)) {
        const struct lease *l = lease_at(r, s);
        if (l->nonce_hash == hash && memcmp(l->nonce, nonce, 16) == 0) {
            break;
        }
    }
    return s;
}

/* Just before a group's grant, its leading device may already have another
 * leader tab. */
pool_index find_holder(const struct registry *r, struct scope_ref ref)
{
    const struct scope *scope = scope_at(r, ref);
    if (scope->holder_session == 0) {
        return 0;
    }
    pool_index s = scope_session_index(r, ref, scope->holder);
    if (s != 0 && session_at(r, s)->id == scope->holder_session) {
        return s;
    }
    return find_session(r, scope->holder_session);
}

enum baton_status find_scope(const struct registry *r, const Pb__Path *path,
                             struct scope_ref *out, uint32_t *out_reason)
{
    enum baton_status status = check_path(path, CHECK_SCOPE, out_reason);
    if (status != BATON_OK) {
        return status;
    }
    pool_index ns = find_namespace(r, check_bytes(path->namespace_));
    if (ns == 0) {
        *out_reason = REASON_NO_NAMESPACE;
        return BATON_NOT_FOUND;
    }
    struct scope_ref ref = {
        .group = find_group(r, ns, check_bytes(path->group)),
    };
    bool of_device = path->device[0] != 0;
    if (of_device) {
        ref.device = find_device(r, ref.group, check_bytes(path->device));
    }
    if (ref.group == 0 || (of_device && ref.device == 0)) {
        *out_reason = REASON_NO_SCOPE;
        return BATON_NOT_FOUND;
    }
    *out = ref;
    return BATON_OK;
}
