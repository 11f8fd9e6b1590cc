/* stored_map.h - the memory of the cluster map. Only session/placement.c
 * changes it. The fields are those of the messages ClusterMap and Placement. */
#ifndef SESSION_TABLE_STORED_MAP_H
#define SESSION_TABLE_STORED_MAP_H

#include "domain/placement.h"

struct stored_map {
    char map[PLACEMENT_MAP_BYTES_MAX + 1];
    char home[PLACEMENT_HOME_BYTES_MAX + 1];
    uint32_t own;
};

struct placement {
    uint64_t revision;
    bool changing; /* `next` is set */
    struct stored_map current;
    struct stored_map next;
};

#endif
