#include "session/shared/family.h"

#include "session/table/find.h"
#include "session/table/state.h"

struct family family_of(const struct shared_place *p)
{
    return (struct family){p->group,
                           digest_short(p->namespace_name, p->group_name),
                           p->namespace_name, p->group_name};
}

static bool is_in_group(const struct registry *r, struct family f, pool_index s)
{
    return device_at(r, session_at(r, s)->device)->group == f.group;
}

/* Older sessions have only the head of the digest, which must not reach into
 * another tenant's namespace. */
static bool is_child(const struct registry *r, struct family f, pool_index s)
{
    static const char claims[] = CLAIMS_NAMESPACE;
    const struct group *g =
        group_at(r, device_at(r, session_at(r, s)->device)->group);
    const struct bytes name =
        name_get(&r->names, namespace_at(r, g->namespace_)->name);
    const struct parent own = parents_of(r, session_at(r, s));
    return own.head == f.parent.head &&
           (own.rest == 0 || own.rest == f.parent.rest) &&
           (bytes_same(name, f.namespace_name) ||
            bytes_same(name, (struct bytes){(const uint8_t *)claims,
                                            sizeof claims - 1}));
}

/* True for the user's contender in a room, unless the family has it anyway. */
static bool is_in_room(const struct registry *r, struct family f, pool_index s)
{
    const struct bytes member = slot_contender_member(r, s);
    return member.n > 0 && bytes_same(member, f.group_name) &&
           name_is(&r->names, session_namespace(r, s)->name,
                   f.namespace_name) &&
           !is_in_group(r, f, s) && !is_child(r, f, s);
}

static pool_index next_in_rooms(const struct registry *r, struct family f,
                                pool_index after)
{
    pool_index s = after;
    do {
        s = slot_contender_next(r, f.parent.head, s);
    } while (s != 0 && !is_in_room(r, f, s));
    return s;
}

bool family_has(const struct registry *r, struct family f, pool_index session)
{
    ASSERT(f.parent.head != 0);
    return is_in_group(r, f, session) || is_child(r, f, session) ||
           is_in_room(r, f, session);
}

pool_index family_next_own(const struct registry *r, pool_index group,
                           pool_index after)
{
    if (after != 0 && session_at(r, after)->next != 0) {
        return session_at(r, after)->next;
    }
    const pool_index device =
        after == 0 ? group_at(r, group)->devices
                   : device_at(r, session_at(r, after)->device)->next;
    return device == 0 ? 0 : device_at(r, device)->sessions;
}

pool_index family_next(const struct registry *r, struct family f,
                       pool_index after)
{
    ASSERT_IMPLIES(after != 0, family_has(r, f, after));
    if (after != 0 && is_in_room(r, f, after)) {
        return next_in_rooms(r, f, after);
    }
    pool_index s = after;
    if (f.group != 0 && (after == 0 || is_in_group(r, f, after))) {
        s = family_next_own(r, f.group, after);
        if (s != 0) {
            return s;
        }
    }
    /* A session may have its own group as its parent. */
    do {
        s = parents_next(r, f.parent.head, s);
    } while (s != 0 && (is_in_group(r, f, s) || !is_child(r, f, s)));
    return s != 0 ? s : next_in_rooms(r, f, 0);
}

pool_index family_spared(const struct registry *r, const struct shared_place *p)
{
    const uint64_t id = group_data_at(r, p->group_data)->spared;
    return id == 0 ? 0 : find_session(r, id);
}
