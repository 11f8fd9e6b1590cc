/* feed_partitions.h - the vacancies that follow from a worker's end.
 *
 * The cluster's event doesn't say which partitions the worker held. For a new
 * event, the feed's rows do. For one from the history, a reader gets a vacancy
 * for each of the group's partitions that is vacant where its past ends. If the
 * worker held any other, a later grant in that past replaces the reader's row.
 *
 * A vacancy's place is that of the end, with the partition. So a reader can
 * continue among them at any relay. The caller frees the results. */
#ifndef RELAY_FEED_FEED_PARTITIONS_H
#define RELAY_FEED_FEED_PARTITIONS_H

#include "proto/partition.h"

struct feed_change;
struct feed_reader;
struct namespace_feed;

/* The partitions of one group that a reader's past has shown as vacant. Without
 * it, the end of each of a hundred workers would repeat them all. */
struct told_vacancies {
    uint64_t user;
    uint64_t bits[PARTITIONS_MAX / 64];
};

/* Call them when a row enters and leaves the feed's list. */
void feed_partitions_add(struct namespace_feed *f, struct feed_change *row);
void feed_partitions_remove(struct namespace_feed *f, struct feed_change *row);

/* For the feed's newest change. NULL: that worker didn't hold the partition. */
struct feed_change *feed_partitions_vacate(const struct namespace_feed *f,
                                           const struct feed_change *end,
                                           uint32_t partition);
/* For a change in the reader's past. NULL: it needs no vacancy. */
struct feed_change *feed_partitions_recall(struct feed_reader *r,
                                           const struct feed_change *end,
                                           uint32_t partition);
/* Call it for each change of a past. */
void feed_partitions_pass(struct told_vacancies *told,
                          const struct feed_change *c);

#endif
