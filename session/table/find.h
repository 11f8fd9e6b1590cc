/* find.h - finds objects by name or id. */
#ifndef SESSION_TABLE_FIND_H
#define SESSION_TABLE_FIND_H

#include "session/registry.h"
#include "session/table/extras.h"
#include "session/table/state.h"

pool_index find_namespace(const struct registry *r, struct bytes name);
pool_index find_group(const struct registry *r, pool_index namespace_,
                      struct bytes name);
pool_index find_device(const struct registry *r, pool_index group,
                       struct bytes name);
pool_index find_session(const struct registry *r, uint64_t id);
pool_index find_lease(const struct registry *r, uint64_t id);
pool_index find_nonce(const struct registry *r, const uint8_t nonce[16]);
/* Returns the session that leads the scope; 0: none. */
pool_index find_holder(const struct registry *r, struct scope_ref ref);
/* Finds the scope of a path. INVALID: malformed, the reason says which part;
 * NOT_FOUND: no such namespace or scope. */
MUST_USE enum baton_status find_scope(const struct registry *r,
                                      const Pb__Path *path,
                                      struct scope_ref *out,
                                      uint32_t *out_reason);
static inline struct scope *scope_at(const struct registry *r,
                                     struct scope_ref ref)
{
    ASSERT(ref.group != 0);
    if (ref.device == 0) {
        return &group_at(r, ref.group)->scope;
    }
    struct device *d = device_at(r, ref.device);
    ASSERT(d->group == ref.group);
    return &d->scope;
}

/* Returns the device's delegate if that isn't its leader tab, else 0. */
static inline pool_index device_delegate_apart(const struct registry *r,
                                               pool_index device)
{
    const struct scope *scope = &device_at(r, device)->scope;
    return scope->extra == 0 ? 0 : scope_extra(r, scope)->delegate;
}

/* Returns the tab that stands for the device in its group; 0: none. */
static inline pool_index device_delegate(const struct registry *r,
                                         pool_index device)
{
    const pool_index apart = device_delegate_apart(r, device);
    return apart != 0 ? apart : device_at(r, device)->scope.holder;
}

/* Returns the index or id of the session behind a contender: itself, or its
 * device's delegate. 0: none. */
static inline pool_index scope_session_index(const struct registry *r,
                                             struct scope_ref ref,
                                             pool_index contender)
{
    if (contender == 0 || ref.device != 0) {
        return contender;
    }
    return device_delegate(r, contender);
}

static inline uint64_t scope_session(const struct registry *r,
                                     struct scope_ref ref, pool_index contender)
{
    pool_index s = scope_session_index(r, ref, contender);
    return s == 0 ? 0 : session_at(r, s)->id;
}

/* Return the namespace of a group or a session. */
static inline struct namespace_ *group_namespace(const struct registry *r,
                                                 pool_index group)
{
    return namespace_at(r, group_at(r, group)->namespace_);
}

static inline struct namespace_ *session_namespace(const struct registry *r,
                                                   pool_index session)
{
    const struct device *d = device_at(r, session_at(r, session)->device);
    return group_namespace(r, d->group);
}

#endif
