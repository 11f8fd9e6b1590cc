#include "session/shared/usage.h"

#include <string.h>

#include "session/shared/tally.h"

struct shared_use registry_shared_use(const struct registry *r,
                                      struct bytes namespace_name)
{
    const struct shared_tally *t = tally_of(r, namespace_name);
    return (struct shared_use){
        .bytes = t->bytes,
        .bytes_max = tally_bytes_max(r, namespace_name),
        .groups_n = t->shelves.n,
        .keys_n = t->keys_n,
    };
}

uint32_t registry_shared_slots(const struct registry *r)
{
    return r->shared.tallies.high;
}

bool registry_shared_at(const struct registry *r, uint32_t at,
                        struct shared_namespace *out)
{
    char names[SHELF_NAME_BYTES_MAX + 1];
    const struct shared_tally *t = tally_at(r, at);
    if (t->shelves.n == 0) {
        return false;
    }
    const size_t n = (size_t)(shelf_names(r, t->shelves.first, names) - names);
    memcpy(out->name, names, n);
    out->use = registry_shared_use(r, (struct bytes){(uint8_t *)names, n - 1});
    return true;
}

static slot shelf_after(const struct registry *r, const struct shared_tally *t,
                        struct shared_cursor cursor)
{
    if (cursor.hint != 0 && cursor.hint <= r->pools[OBJECT_RECORD].high) {
        const struct shared_record *last = record_at(r, cursor.hint);
        if (last->kind == RECORD_SHELF && last->born == cursor.born &&
            (last->object.flags & FLAG_DELETED) == 0) {
            return last->next;
        }
    }
    slot s = t->shelves.first;
    while (s != 0 && record_at(r, s)->born <= cursor.born) {
        s = record_at(r, s)->next;
    }
    return s;
}

bool registry_shared_next(const struct registry *r, struct bytes namespace_name,
                          struct shared_cursor *cursor,
                          struct shared_group *out)
{
    char names[SHELF_NAME_BYTES_MAX + 1];
    const slot s = shelf_after(r, tally_of(r, namespace_name), *cursor);
    if (s == 0) {
        return false;
    }
    const char *group = shelf_names(r, s, names);
    memcpy(out->name, group, strlen(group) + 1);
    out->bytes = shelf_kept_bytes(r, s);
    out->keys_n = shelf_at(r, s)->keys_n;
    *cursor = (struct shared_cursor){record_at(r, s)->born, s};
    return true;
}
