#include "session/table/parents.h"

#include "session/table/state.h"

static pool_index *head_of(const struct registry *r, uint64_t parent)
{
    return &r->parents.heads[parent & (r->parents.heads_n - 1)];
}

static struct session_extra *links_of(const struct registry *r,
                                      pool_index session)
{
    return pool_at(&r->session_extras, session_at(r, session)->extra);
}

void parents_add(struct registry *r, pool_index session, struct parent parent)
{
    struct session_extra *own = session_extra_need(r, session_at(r, session));
    pool_index *head = head_of(r, parent.head);
    ASSERT(parent.head != 0);
    ASSERT(own->parent.head == 0);
    own->parent = parent;
    own->parent_next = *head;
    if (*head != 0) {
        links_of(r, *head)->parent_prev = session;
    }
    *head = session;
}

void parents_remove(struct registry *r, pool_index session)
{
    struct session_extra *own = links_of(r, session);
    pool_index *before = own->parent_prev == 0
                             ? head_of(r, own->parent.head)
                             : &links_of(r, own->parent_prev)->parent_next;
    ASSERT(own->parent.head != 0);
    ASSERT(*before == session);
    *before = own->parent_next;
    if (own->parent_next != 0) {
        links_of(r, own->parent_next)->parent_prev = own->parent_prev;
    }
    own->parent = (struct parent){0};
    own->parent_next = 0;
    own->parent_prev = 0;
}

pool_index parents_next(const struct registry *r, uint64_t parent,
                        pool_index after)
{
    ASSERT(parent != 0);
    pool_index s =
        after == 0 ? *head_of(r, parent) : links_of(r, after)->parent_next;
    while (s != 0 && links_of(r, s)->parent.head != parent) {
        s = links_of(r, s)->parent_next;
    }
    return s;
}

void parents_check(const struct registry *r, pool_index session)
{
    const struct session_extra *own = session_extra(r, session_at(r, session));
    if (own == NULL) {
        return;
    }
    if (own->parent.head == 0) {
        ASSERT(own->parent_next == 0);
        ASSERT(own->parent_prev == 0);
        return;
    }
    const pool_index *head = head_of(r, own->parent.head);
    if (own->parent_prev == 0) {
        ASSERT(*head == session);
    } else {
        const struct session_extra *prev = links_of(r, own->parent_prev);
        ASSERT(prev->parent_next == session);
        ASSERT(head_of(r, prev->parent.head) == head);
    }
    ASSERT_IMPLIES(own->parent_next != 0,
                   links_of(r, own->parent_next)->parent_prev == session);
}
