#include "session/shared/tally.h"

#include "proto/share.h"
#include "session/table/hash.h"
#include "session/usage.h"

static bool has_name(const struct registry *r, slot tally, struct bytes name)
{
    char names[SHELF_NAME_BYTES_MAX + 1];
    const char *group =
        shelf_names(r, tally_at(r, tally)->shelves.first, names);
    return bytes_same(
        name, (struct bytes){(uint8_t *)names, (size_t)(group - names) - 1});
}

static slot find(const struct registry *r, struct bytes name)
{
    const struct table *t = &r->shared.tally_table;
    const uint32_t hash = hash_name(r->hash_seed, name, 0);
    slot s = table_first(t, hash);
    while (s != 0 && (tally_at(r, s)->hash != hash || !has_name(r, s, name))) {
        s = table_next(t, &r->shared.tallies, s);
    }
    return s;
}

const struct shared_tally *tally_of(const struct registry *r,
                                    struct bytes namespace_name)
{
    static const struct shared_tally none = {.bytes = 0};
    const slot s = find(r, namespace_name);
    return s == 0 ? &none : tally_at(r, s);
}

uint64_t tally_bytes_max(const struct registry *r, struct bytes namespace_name)
{
    if (!shared_has_shares(r)) {
        return shelf_bytes_max(r);
    }
    const struct quota quota = registry_quota(r, namespace_name);
    if (quota.of[QUOTA_SHARED_BYTES] != 0) {
        return quota.of[QUOTA_SHARED_BYTES];
    }
    return share_max((struct share_use){
        .own = tally_of(r, namespace_name)->bytes,
        .all = r->shared.kept_bytes,
        .limit = shelf_bytes_max(r),
    });
}

slot tally_need(struct registry *r, struct bytes namespace_name)
{
    slot s = find(r, namespace_name);
    if (s == 0) {
        s = pool_take(&r->shared.tallies);
        tally_at(r, s)->hash = hash_name(r->hash_seed, namespace_name, 0);
        table_add(&r->shared.tally_table, &r->shared.tallies, s);
    }
    return s;
}

void tally_trim(struct registry *r, slot tally)
{
    const struct shared_tally *t = tally_at(r, tally);
    if (t->shelves.n == 0) {
        ASSERT(t->bytes == 0);
        ASSERT(t->keys_n == 0);
        table_remove(&r->shared.tally_table, &r->shared.tallies, tally);
        pool_give(&r->shared.tallies, tally);
    }
}

void tally_count(struct registry *r, slot tally, int64_t bytes)
{
    tally_at(r, tally)->bytes += (uint64_t)bytes;
    r->shared.kept_bytes += (uint64_t)bytes;
    ASSERT(tally_at(r, tally)->bytes <= r->shared.kept_bytes);
}
