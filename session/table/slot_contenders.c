#include "session/table/slot_contenders.h"

#include <string.h>

#include "domain/room.h"
#include "session/check.h"
#include "session/shared/digest.h"
#include "session/table/find.h"
#include "util/text/utf8.h"

#define HASH_DIGITS 32u

/* --- messages ------------------------------------------------------------- */

struct contender_names slot_contender_of_message(const Pb__Contender *m)
{
    return (struct contender_names){.pool = check_bytes(m->pool),
                                    .device = check_bytes(m->device),
                                    .tab = check_bytes(m->tab),
                                    .number = m->slot,
                                    .is_role = m->is_role,
                                    .per_device = m->per_device};
}

Pb__Contender slot_contender_to_message(const struct contender_names *names)
{
    Pb__Contender m = PB__CONTENDER__INIT;
    ASSERT(names->pool.n > 0);
    m.pool = (char *)(uintptr_t)names->pool.data;
    m.device = (char *)(uintptr_t)names->device.data;
    m.tab = (char *)(uintptr_t)names->tab.data;
    m.slot = names->number;
    m.is_role = names->is_role;
    m.per_device = names->per_device;
    return m;
}

/* Returns "POOL/NUMBER", at the end of `buffer`. Empty: that is too long. */
static struct bytes slot_name(const Pb__Contender *m,
                              uint8_t buffer[NAME_BYTES_MAX])
{
    const struct bytes pool = check_bytes(m->pool);
    size_t at = NAME_BYTES_MAX;
    uint32_t rest = m->slot;
    do {
        buffer[--at] = (uint8_t)('0' + rest % 10);
        rest /= 10;
    } while (rest > 0);
    buffer[--at] = '/';
    if (pool.n == 0 || !utf8_is_text(pool, at)) {
        return (struct bytes){buffer, 0};
    }
    at -= pool.n;
    memcpy(buffer + at, pool.data, pool.n);
    return (struct bytes){buffer + at, NAME_BYTES_MAX - at};
}

bool slot_contender_group(const Pb__Contender *m, const char *parent,
                          char group[NAME_BYTES_MAX + 1])
{
    uint8_t buffer[NAME_BYTES_MAX];
    char of_device[1 + DIGEST_TEXT_BYTES] = "\x01";
    struct bytes name = slot_name(m, buffer);
    if (name.n == 0 || !check_name(parent) ||
        ((m->is_role || m->per_device) && m->slot != 0) ||
        ((m->device[0] != '\0' || m->per_device) && !check_name(m->device)) ||
        (m->tab[0] != '\0' && !check_name(m->tab))) {
        return false;
    }
    if (m->per_device) {
        digest_group_text(check_bytes(m->device), name, of_device + 1);
        name = (struct bytes){(const uint8_t *)of_device, 1 + HASH_DIGITS};
    }
    memcpy(group, SLOT_GROUP_PREFIX, sizeof SLOT_GROUP_PREFIX);
    char *const hash = group + sizeof SLOT_GROUP_PREFIX - 1;
    digest_group_text(check_bytes(parent), name, hash);
    hash[HASH_DIGITS] = '\0';
    return true;
}

bool slot_contender_is_valid(const Pb__Contender *m, const Pb__Path *path,
                             const char *parent)
{
    char group[NAME_BYTES_MAX + 1];
    return slot_contender_group(m, parent, group) &&
           bytes_same(check_bytes(path->group), check_bytes(group)) &&
           bytes_same(check_bytes(path->device), check_bytes(SLOT_DEVICE));
}

/* --- records -------------------------------------------------------------- */

static struct slot_contender *find_record(const struct registry *r,
                                          pool_index session)
{
    const struct session_extra *e = session_extra(r, session_at(r, session));
    return e == NULL || e->contender == 0
               ? NULL
               : pool_at(&r->contenders.pool, e->contender);
}

static struct slot_contender *record_of(const struct registry *r,
                                        pool_index session)
{
    struct slot_contender *c = find_record(r, session);
    ASSERT(c != NULL);
    return c;
}

static uint32_t head_index(const struct registry *r, uint64_t user)
{
    return (uint32_t)(user & (r->parents.heads_n - 1));
}

static pool_index *link_to(const struct registry *r,
                           const struct slot_contender *c)
{
    return c->prev != 0 ? &record_of(r, c->prev)->next
                        : &r->contenders.members[c->chain - 1];
}

void slot_contender_add(struct registry *r, pool_index session,
                        struct contender_names names)
{
    struct session_extra *e = session_extra_need(r, session_at(r, session));
    ASSERT(e->parent_name != 0);
    ASSERT(e->contender == 0);
    e->contender = pool_take(&r->contenders.pool);
    struct slot_contender *c = record_of(r, session);
    *c = (struct slot_contender){.number = names.number,
                                 .is_role = names.is_role,
                                 .per_device = names.per_device};
    c->pool = name_put(&r->names, names.pool);
    c->device = name_put(&r->names, names.device);
    c->tab = name_put(&r->names, names.tab);
    const struct bytes member = slot_contender_member(r, session);
    if (member.n == 0) {
        return;
    }
    const struct bytes namespace_name =
        name_get(&r->names, session_namespace(r, session)->name);
    c->chain = 1 + head_index(r, digest_parent(namespace_name, member));
    c->next = *link_to(r, c);
    *link_to(r, c) = session;
    if (c->next != 0) {
        record_of(r, c->next)->prev = session;
    }
}

void slot_contender_remove(struct registry *r, pool_index session)
{
    const struct slot_contender *c = find_record(r, session);
    if (c == NULL) {
        return;
    }
    if (c->chain != 0) {
        ASSERT(*link_to(r, c) == session);
        *link_to(r, c) = c->next;
    }
    if (c->next != 0) {
        record_of(r, c->next)->prev = c->prev;
    }
    name_drop(&r->names, c->pool);
    name_drop(&r->names, c->device);
    name_drop(&r->names, c->tab);
    struct session_extra *e = session_extra_need(r, session_at(r, session));
    pool_give(&r->contenders.pool, e->contender);
    e->contender = 0;
}

struct contender_names slot_contender_names(const struct registry *r,
                                            pool_index session)
{
    const struct slot_contender *c = find_record(r, session);
    if (c == NULL) {
        return (struct contender_names){.number = 0};
    }
    return (struct contender_names){.pool = name_get(&r->names, c->pool),
                                    .device = name_get(&r->names, c->device),
                                    .tab = name_get(&r->names, c->tab),
                                    .number = c->number,
                                    .is_role = c->is_role,
                                    .per_device = c->per_device};
}

/* --- members of rooms ----------------------------------------------------- */

struct bytes slot_contender_member(const struct registry *r, pool_index session)
{
    const struct slot_contender *c = find_record(r, session);
    if (c == NULL) {
        return check_bytes("");
    }
    const struct session_extra *e = session_extra(r, session_at(r, session));
    return room_member_in(
        (const char *)name_get(&r->names, e->parent_name).data,
        (const char *)name_get(&r->names, c->device).data);
}

pool_index slot_contender_next(const struct registry *r, uint64_t user,
                               pool_index after)
{
    return after != 0 ? record_of(r, after)->next
                      : r->contenders.members[head_index(r, user)];
}

void slot_contender_check(const struct registry *r, pool_index session)
{
    const struct slot_contender *c = find_record(r, session);
    if (c != NULL) {
        ASSERT((c->chain != 0) == (slot_contender_member(r, session).n > 0));
        ASSERT_IMPLIES(c->chain != 0, *link_to(r, c) == session);
        ASSERT_IMPLIES(c->next != 0, record_of(r, c->next)->prev == session);
    }
}
