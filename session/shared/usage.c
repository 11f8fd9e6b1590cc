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
        .groups_n = t->groups.n,
        .keys_n = t->keys_n,
    };
}

uint32_t registry_shared_index_max(const struct registry *r)
{
    return r->shared.tallies.high;
}

bool registry_shared_at(const struct registry *r, uint32_t at,
                        struct shared_namespace *out)
{
    char names[GROUP_DATA_NAME_BYTES_MAX + 1];
    const struct shared_tally *t = tally_at(r, at);
    if (t->groups.n == 0) {
        return false;
    }
    const size_t n =
        (size_t)(group_data_names(r, t->groups.first, names) - names);
    memcpy(out->name, names, n);
    out->use = registry_shared_use(r, (struct bytes){(uint8_t *)names, n - 1});
    return true;
}

/* A client sends the cursor, so its hint may be any number. */
static pool_index group_data_after(const struct registry *r,
                                   const struct shared_tally *t,
                                   struct shared_cursor cursor)
{
    const pool_index hint =
        cursor.hint == 0 || cursor.hint > r->shared.group_data_ids.high
            ? 0
            : group_data_id_at(r, cursor.hint)->group_data;
    const bool is_passed =
        hint != 0 && record_at(r, hint)->born <= cursor.born &&
        (record_at(r, hint)->object.flags & FLAG_DELETED) == 0 &&
        tally_at(r, group_data_at(r, hint)->tally) == t;
    return is_passed ? record_at(r, hint)->next : t->groups.first;
}

bool registry_shared_next(const struct registry *r, struct bytes namespace_name,
                          struct shared_cursor *cursor,
                          struct shared_group *out)
{
    char names[GROUP_DATA_NAME_BYTES_MAX + 1];
    const pool_index s =
        group_data_after(r, tally_of(r, namespace_name), *cursor);
    if (s == 0) {
        return false;
    }
    cursor->hint = group_data_at(r, s)->id;
    if (record_at(r, s)->born <= cursor->born) {
        *out = (struct shared_group){.bytes = 0};
        return true;
    }
    const char *group = group_data_names(r, s, names);
    memcpy(out->name, group, strlen(group) + 1);
    out->bytes = group_data_at(r, s)->kept_bytes;
    out->keys_n = group_data_at(r, s)->keys_n;
    cursor->born = record_at(r, s)->born;
    return true;
}

static uint64_t heads_bytes(const struct table *t)
{
    return ((1ull << t->level) + t->split) * sizeof(pool_index);
}

struct shared_memory registry_shared_memory(const struct registry *r)
{
    const struct shared_data *s = &r->shared;
    const uint64_t indexes =
        ((uint64_t)s->table.n + s->tally_table.n) * sizeof(pool_index) +
        ((uint64_t)s->due.n + s->old.n) * sizeof(struct heap_item) +
        s->groups_n * sizeof(struct group_data_id) +
        s->tallies.live * sizeof(struct shared_tally);
    uint64_t pages_n = s->cells.pages.high;
    for (uint32_t bin = 0; bin < CELL_BINS; bin++) {
        pages_n -= s->cells.tops[bin] != 0;
    }
    return (struct shared_memory){
        .records_max =
            s->bytes + s->dedups.n * (DEDUP_BYTES + sizeof(pool_index)) +
            s->tombstones.n * (TOMBSTONE_BYTES + sizeof(pool_index)) - indexes,
        .records_touched = pages_n * CELL_PAGE_BYTES,
        .indexes = indexes,
        .indexes_touched =
            heads_bytes(&s->table) + heads_bytes(&s->tally_table) +
            (max_u64(s->due.n, s->due_high) + max_u64(s->old.n, s->old_high)) *
                sizeof(struct heap_item) +
            s->group_data_ids.high * sizeof(struct group_data_id) +
            s->tallies.high * sizeof(struct shared_tally),
    };
}
