#include "session/handover/closing.h"

#include "session/partition/partitions.h"

bool closing_lists(const struct registry *r, struct scope_ref ref,
                   const Pb__CloseSession *c)
{
    const struct bytes set = {c->unseen_partitions.data,
                              c->unseen_partitions.len};
    if (set.n == 0 || !scope_is_partition(r, ref)) {
        return false;
    }
    const struct bytes name =
        name_get(&r->names, device_at(r, ref.device)->name);
    uint32_t p = 0;
    return partition_number((const char *)name.data, &p) && p / 8 < set.n &&
           (set.data[p / 8] >> p % 8 & 1) != 0;
}

bool closing_never_began(const struct registry *r, struct scope_ref ref,
                         const Pb__CloseSession *c)
{
    const struct scope *scope = scope_at(r, ref);
    return c != NULL && c->unseen_from != 0 &&
           scope->holder_session == c->session &&
           (scope->epoch >= c->unseen_from || closing_lists(r, ref, c));
}

/* Only such a worker is on a lease whose nonce is its secret. */
bool closing_has_detached(const struct registry *r, struct scope_ref ref)
{
    if (!scope_is_partition(r, ref)) {
        return false;
    }
    const struct session *s = session_at(r, scope_at(r, ref)->holder);
    return (s->object.flags & FLAG_DETACHED) != 0 &&
           find_nonce(r, s->secret) == s->lease;
}
