/* partition.h - the names and limits of a group's partitions.
 *
 *     jobs/video/partitions      the device that has all workers, as its tabs
 *     jobs/video/partition-17    the scope of one partition, from 0 on
 *
 * Pure; owns nothing. */
#ifndef DOMAIN_PARTITION_H
#define DOMAIN_PARTITION_H

#include "util/base.h"

#define PARTITIONS_MAX       4096u /* of a group */
#define WORKERS_MAX          1024u /* of a group */
#define WORKER_WEIGHT_MAX    1000u
#define WORKERS_DEVICE       "partitions"
#define PARTITION_NAME_BYTES sizeof "partition-4095"

/* Writes the last name of the partition's scope, and returns it. */
struct bytes partition_name(uint32_t number, char out[PARTITION_NAME_BYTES]);
/* The reverse. False: no partition has this name. */
MUST_USE bool partition_number(const char *name, uint32_t *out);

/* In a set of partitions, bit p % 8 of byte p / 8 stands for partition p. */
#define PARTITION_SET_BYTES (PARTITIONS_MAX / 8)
/* Returns the set's first partition from `from` on; PARTITIONS_MAX: none. */
uint32_t partition_set_next(struct bytes set, uint32_t from);

#endif
