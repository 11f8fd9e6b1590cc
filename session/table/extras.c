#include "session/table/extras.h"

#include <string.h>

#include "session/table/state.h"

const struct session_extra *session_extra(const struct registry *r,
                                          const struct session *s)
{
    return s->extra == 0 ? NULL : pool_at(&r->session_extras, s->extra);
}

const struct scope_extra *scope_extra(const struct registry *r,
                                      const struct scope *scope)
{
    return scope->extra == 0 ? NULL : pool_at(&r->scope_extras, scope->extra);
}

uint32_t scope_state_bytes(const struct registry *r, const struct scope *scope)
{
    const struct scope_extra *e = scope_extra(r, scope);
    if (e == NULL || e->state.blob == 0 ||
        e->state.reader_epoch != scope->epoch) {
        return 0;
    }
    return ((const struct state_blob *)pool_at(&r->states, e->state.blob))->n;
}

struct session_extra *session_extra_need(struct registry *r, struct session *s)
{
    if (s->extra == 0) {
        s->extra = pool_take(&r->session_extras);
    }
    return pool_at(&r->session_extras, s->extra);
}

struct scope_extra *scope_extra_need(struct registry *r, struct scope *scope)
{
    if (scope->extra == 0) {
        scope->extra = pool_take(&r->scope_extras);
    }
    return pool_at(&r->scope_extras, scope->extra);
}

void session_extra_trim(struct registry *r, struct session *s)
{
    const struct session_extra *e = session_extra(r, s);
    if (e != NULL && e->detached_ms == 0 && e->cooldown_until_ms == 0 &&
        e->demoted_until_ms == 0 && e->slow_since_ms == 0 && e->features == 0 &&
        e->parent.head == 0 && e->worker.partitions_n == 0 && e->stop_ms == 0 &&
        e->long_right_ms == 0) {
        session_extra_drop(r, s);
    }
}

void scope_extra_trim(struct registry *r, struct scope *scope)
{
    const struct scope_extra *e = scope_extra(r, scope);
    /* Comparing bytes works: padding was zeroed with the object, and structs
     * are never assigned as a whole. */
    static const struct scope_extra none;
    if (e != NULL && memcmp(e, &none, sizeof none) == 0) {
        scope_extra_drop(r, scope);
    }
}

void session_extra_drop(struct registry *r, struct session *s)
{
    const struct session_extra *e = session_extra(r, s);
    if (e == NULL) {
        return;
    }
    ASSERT(e->parent.head == 0);
    if (e->features != 0) {
        pool_give(&r->feature_lists, e->features);
    }
    name_drop(&r->names, e->parent_name);
    pool_give(&r->session_extras, s->extra);
    s->extra = 0;
}

void state_take(struct registry *r, struct scope_extra *e,
                pool_index namespace_)
{
    ASSERT(e->state.blob == 0);
    e->state.blob = pool_take(&r->states);
    struct state_blob *blob = pool_at(&r->states, e->state.blob);
    blob->namespace_ = namespace_;
    namespace_at(r, namespace_)->states_n++;
}

void state_give(struct registry *r, pool_index state)
{
    const struct state_blob *blob = pool_at(&r->states, state);
    ASSERT(namespace_at(r, blob->namespace_)->states_n > 0);
    namespace_at(r, blob->namespace_)->states_n--;
    pool_give(&r->states, state);
}

void scope_extra_drop(struct registry *r, struct scope *scope)
{
    const struct scope_extra *e = scope_extra(r, scope);
    if (e == NULL) {
        return;
    }
    if (e->state.blob != 0) {
        state_give(r, e->state.blob);
    }
    pool_give(&r->scope_extras, scope->extra);
    scope->extra = 0;
}
