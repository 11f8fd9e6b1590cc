/* placement.h - limits of the stored cluster map (ClusterMap in command.proto),
 * for nodes and clients. */
#ifndef DOMAIN_PLACEMENT_H
#define DOMAIN_PLACEMENT_H

#include "baton/v1/command.pb-c.h"
#include "proto/protocol.h"
#include "util/base.h"

#define PLACEMENT_MAP_BYTES_MAX  4096u /* as long as a setting */
#define PLACEMENT_HOME_BYTES_MAX 2048u /* 16 addresses */
/* ClusterMap.own of a cluster that has left the map. No entry has this number:
 * each takes more than a byte. */
#define PLACEMENT_NOBODY PLACEMENT_MAP_BYTES_MAX

/* Relays find each other in this namespace. Like CLAIMS_NAMESPACE, each cluster
 * has its own, whatever the map says. */
#define RELAYS_NAMESPACE "baton-relays"

/* True for Baton's own namespaces, which no tenant may have. Takes a canonical
 * name. */
static inline bool namespace_is_reserved(struct bytes name)
{
    static const uint8_t relays[] = RELAYS_NAMESPACE;
    static const uint8_t claims[] = CLAIMS_NAMESPACE;
    return bytes_same(name, (struct bytes){relays, sizeof relays - 1}) ||
           bytes_same(name, (struct bytes){claims, sizeof claims - 1});
}

/* True if the map leaves a cluster alone, with all namespaces. */
static inline bool placement_is_alone(const Pb__ClusterMap *m)
{
    return m->map[0] == '\0' && m->own == 0;
}

#endif
