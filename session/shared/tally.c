#include "session/shared/tally.h"

#include "domain/room.h"
#include "session/check.h"
#include "session/table/hash.h"
#include "session/usage.h"

static bool has_name(const struct registry *r, pool_index tally,
                     struct bytes name)
{
    char names[GROUP_DATA_NAME_BYTES_MAX + 1];
    const char *group =
        group_data_names(r, tally_at(r, tally)->groups.first, names);
    return bytes_same(
        name, (struct bytes){(uint8_t *)names, (size_t)(group - names) - 1});
}

static pool_index find(const struct registry *r, struct bytes name)
{
    const struct table *t = &r->shared.tally_table;
    const uint32_t hash = hash_name(r->hash_seed, name, 0);
    pool_index s = table_first(t, hash);
    while (s != 0 && (tally_at(r, s)->hash != hash || !has_name(r, s, name))) {
        s = table_next(t, &r->shared.tallies, s);
    }
    return s;
}

const struct shared_tally *tally_of(const struct registry *r,
                                    struct bytes namespace_name)
{
    static const struct shared_tally none = {.bytes = 0};
    const pool_index s = find(r, namespace_name);
    return s == 0 ? &none : tally_at(r, s);
}

uint64_t tally_bytes_max(const struct registry *r, struct bytes namespace_name)
{
    if (!shared_has_shares(r)) {
        return shared_bytes_limit(r);
    }
    const struct quota quota = registry_quota(r, namespace_name);
    if (quota.of[QUOTA_SHARED_BYTES] != 0) {
        return quota.of[QUOTA_SHARED_BYTES];
    }
    return share_max((struct share_use){
        .own = tally_of(r, namespace_name)->bytes,
        .all = r->shared.kept_bytes,
        .limit = shared_bytes_limit(r),
    });
}

pool_index tally_need(struct registry *r, struct bytes namespace_name)
{
    pool_index s = find(r, namespace_name);
    if (s == 0) {
        s = pool_take(&r->shared.tallies);
        tally_at(r, s)->hash = hash_name(r->hash_seed, namespace_name, 0);
        table_add(&r->shared.tally_table, &r->shared.tallies, s);
    }
    return s;
}

void tally_trim(struct registry *r, pool_index tally)
{
    const struct shared_tally *t = tally_at(r, tally);
    if (t->groups.n == 0) {
        ASSERT(t->bytes == 0);
        ASSERT(t->keys_n == 0);
        table_remove(&r->shared.tally_table, &r->shared.tallies, tally);
        pool_give(&r->shared.tallies, tally);
    }
}

void tally_count(struct registry *r, pool_index tally, int64_t bytes)
{
    tally_at(r, tally)->bytes += (uint64_t)bytes;
    r->shared.kept_bytes += (uint64_t)bytes;
    ASSERT(tally_at(r, tally)->bytes <= r->shared.kept_bytes);
}

/* --- members of rooms ----------------------------------------------------- */

/* This hash is part of the log's meaning, so it has no node's seed. */
uint32_t tally_account(struct bytes namespace_name, struct bytes user)
{
    const uint64_t space = XXH3_64bits(namespace_name.data, namespace_name.n);
    return user.n == 0
               ? 0
               : account_of(XXH3_64bits_withSeed(user.data, user.n, space));
}

/* A message's writer is "SENDER/RECEIVER" (members.h). */
static struct bytes sender_in(const char *writer)
{
    size_t n = 0;
    while (writer[n] != '/' && writer[n] != '\0') {
        n++;
    }
    return (struct bytes){(const uint8_t *)writer, n};
}

uint32_t tally_account_of_item(const struct registry *r, pool_index item)
{
    const struct shared_item *of = item_at(r, item);
    const pool_index group_data = item_group_data(r, item);
    const size_t n = (size_t)of->key_n + of->writer_n;
    char names[GROUP_DATA_NAME_BYTES_MAX + 1];
    char text[KEY_BYTES_MAX + MESSAGE_WRITER_BYTES_MAX + 1];
    if (tally_at(r, group_data_at(r, group_data)->tally)->rooms_n == 0 ||
        room_of_group(group_data_names(r, group_data, names)) == NULL) {
        return 0;
    }
    record_get(r, item, (uint8_t *)text, n);
    text[n] = '\0';
    return tally_account(check_bytes(names),
                         of->key_n > 0 ? room_user_of(text + of->key_n)
                                       : sender_in(text));
}

void tally_count_member(struct registry *r, pool_index item, int sign)
{
    const uint32_t account = tally_account_of_item(r, item);
    if (account != 0) {
        uint64_t *sum = &r->shared.member_bytes[account];
        const uint64_t bytes = item_cost(r, item) + GROUP_DATA_COST;
        ASSERT(sign > 0 || *sum >= bytes);
        *sum = sign > 0 ? *sum + bytes : *sum - bytes;
    }
}

/* An account may count too much, even users of other namespaces. The tally
 * bounds that error: it costs a user at most the namespace's last 3 %. */
struct share_use tally_member_use(const struct registry *r,
                                  struct bytes namespace_name,
                                  struct bytes user)
{
    const struct shared_tally *t = tally_of(r, namespace_name);
    const uint64_t own =
        r->shared.member_bytes[tally_account(namespace_name, user)];
    const uint64_t cluster_max = shared_bytes_limit(r);
    const uint64_t others =
        min_u64(r->shared.kept_bytes - t->bytes, cluster_max);
    return (struct share_use){
        .own = min_u64(own, t->bytes),
        .all = t->bytes,
        .limit =
            min_u64(tally_bytes_max(r, namespace_name), cluster_max - others),
    };
}
