#include "relay/feed/feed_partitions.h"

#include <xxhash.h>

#include "relay/feed/feed_inner.h"

static uint64_t key_of(const struct namespace_feed *f, uint64_t user,
                       uint32_t partition)
{
    const uint64_t both[] = {user, partition};
    return XXH3_64bits_withSeed(both, sizeof both, f->all->uplinks->o.seed);
}

void feed_partitions_add(struct namespace_feed *f, struct feed_change *row)
{
    if (row->is_partition) {
        map_put(&f->partition_rows, key_of(f, row->user, row->partition), row);
    }
}

void feed_partitions_remove(struct namespace_feed *f, struct feed_change *row)
{
    if (row->is_partition) {
        (void)map_take(&f->partition_rows, key_of(f, row->user, row->partition),
                       row);
    }
}

/* Returns the session that held a partition of the ended worker's group, behind
 * the change with that number; 0: none. */
static uint64_t holder_at(const struct namespace_feed *f, uint64_t number,
                          const struct feed_change *end, uint32_t partition)
{
    const uint64_t key = key_of(f, end->user, partition);
    for (const struct feed_change *row = map_get(&f->partition_rows, key);
         row != NULL; row = map_next(&f->partition_rows, key, row)) {
        if (row->user == end->user && row->partition == partition &&
            feed_row_holds_at(row, number)) {
            return row->session;
        }
    }
    return 0;
}

struct feed_change *feed_partitions_vacate(const struct namespace_feed *f,
                                           const struct feed_change *end,
                                           uint32_t partition)
{
    return holder_at(f, f->backlog.last, end, partition) == end->session
               ? feed_change_vacancy(end, partition)
               : NULL;
}

static uint64_t bit_of(uint32_t partition)
{
    return (uint64_t)1 << partition % 64;
}

struct feed_change *feed_partitions_recall(struct feed_reader *r,
                                           const struct feed_change *end,
                                           uint32_t partition)
{
    struct told_vacancies *told = &r->past.told;
    if (told->user != end->user) {
        *told = (struct told_vacancies){.user = end->user};
    }
    if ((told->bits[partition / 64] & bit_of(partition)) != 0 ||
        holder_at(r->feed, r->taken, end, partition) != 0) {
        return NULL;
    }
    told->bits[partition / 64] |= bit_of(partition);
    return feed_change_vacancy(end, partition);
}

void feed_partitions_pass(struct told_vacancies *told,
                          const struct feed_change *c)
{
    if (c->is_partition && c->is_row && c->user == told->user) {
        told->bits[c->partition / 64] &= ~bit_of(c->partition);
    }
}
