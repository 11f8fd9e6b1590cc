#include "session/table/tabs.h"

#include <string.h>

#include "session/table/hash.h"

static bool is_listed(const struct registry *r, pool_index device)
{
    return (device_at(r, device)->object.flags & FLAG_LISTED) != 0;
}

static void list(struct registry *r, pool_index s)
{
    const struct session *session = session_at(r, s);
    struct tab_link *link = pool_at(&r->tab_links, s);
    link->hash = hash_name(r->hash_seed, name_get(&r->names, session->tab),
                           session->device);
    table_add(&r->tabs, &r->tab_links, s);
}

void tabs_add(struct registry *r, pool_index session)
{
    const pool_index device = session_at(r, session)->device;
    struct device *d = device_at(r, device);
    if (is_listed(r, device)) {
        list(r, session);
    } else if (d->sessions_n >= r->large_from) {
        d->object.flags |= FLAG_LISTED;
        for (pool_index s = d->sessions; s != 0; s = session_at(r, s)->next) {
            list(r, s);
        }
    }
}

void tabs_remove(struct registry *r, pool_index session)
{
    if (is_listed(r, session_at(r, session)->device)) {
        table_remove(&r->tabs, &r->tab_links, session);
    }
}

pool_index tabs_find(const struct registry *r, pool_index device,
                     struct bytes name, uint32_t *compared_n)
{
    const bool listed = is_listed(r, device);
    pool_index s =
        listed ? table_first(&r->tabs, hash_name(r->hash_seed, name, device))
               : device_at(r, device)->sessions;
    while (s != 0) {
        const struct session *session = session_at(r, s);
        const struct bytes own = name_get(&r->names, session->tab);
        ++*compared_n;
        if (session->device == device && own.n == name.n &&
            memcmp(own.data, name.data, name.n) == 0) {
            break;
        }
        s = listed ? table_next(&r->tabs, &r->tab_links, s) : session->next;
    }
    return s;
}
