#include "session/table/state.h"

void dirty_mark(struct registry *r, enum object_kind kind, pool_index s)
{
    ASSERT(kind < OBJECT_KINDS);
    struct object *o = pool_at(&r->pools[kind], s);
    ASSERT((o->flags & FLAG_DELETED) == 0 || (o->flags & FLAG_DIRTY) != 0);
    if ((o->flags & FLAG_DIRTY) == 0) {
        o->flags |= FLAG_DIRTY;
        /* At the end: new objects then reach the store in the order of their
         * keys, which fills its pages. */
        if (r->dirty[kind] == 0) {
            r->dirty[kind] = s;
        } else {
            struct object *last = pool_at(&r->pools[kind], r->dirty_last[kind]);
            last->dirty_next = s;
        }
        ASSERT(o->dirty_next == 0);
        r->dirty_last[kind] = s;
        r->dirty_n++;
        r->dirty_old_n += o->row_hash != 0;
    }
}

void dirty_scope(struct registry *r, struct scope_ref ref)
{
    ASSERT(ref.group != 0);
    if (ref.device != 0) {
        dirty_mark(r, OBJECT_DEVICE, ref.device);
    } else {
        dirty_mark(r, OBJECT_GROUP, ref.group);
    }
}

void dirty_delete(struct registry *r, enum object_kind kind, pool_index s)
{
    dirty_mark(r, kind, s);
    struct object *o = pool_at(&r->pools[kind], s);
    o->flags |= FLAG_DELETED;
    ASSERT(r->objects_n[kind] > 0);
    r->objects_n[kind]--;
    r->deleted_n++;
}
