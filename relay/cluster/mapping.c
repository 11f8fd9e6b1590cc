/* mapping.c - applies a new cluster map to the relay's uplinks, and warns if
 * the setting cluster-map disagrees with it. mapping.h has the rules.
 *
 * An uplink is the relay's hub and connection for one cluster. A map has
 * clusters, of which number 0 is the default, and patterns. Each pattern
 * assigns a namespace, or all with a prefix, to a cluster. */
#include "relay/cluster/mapping.h"

#include <stdio.h>
#include <string.h>

#include "host/log/log.h"

#define RETRY_MS    5000
#define ERROR_BYTES 1024

/* Returns the map's pattern for the same namespaces as `p`, or NULL. */
static const struct cluster_pattern *
find_pattern(const struct cluster_map *map, const struct cluster_pattern *p)
{
    for (uint32_t i = 0; i < map->patterns_n; i++) {
        const struct cluster_pattern *q = &map->patterns[i];
        if (q->prefix == p->prefix && strcmp(q->name, p->name) == 0) {
            return q;
        }
    }
    return NULL;
}

/* True if `b` has each pattern of `a`, for the same cluster. Two clusters are
 * the same if both are the default, or if they share an address. */
static bool covers(const struct cluster_map *a, const struct cluster_map *b)
{
    for (uint32_t i = 0; i < a->patterns_n; i++) {
        const struct cluster_pattern *p = &a->patterns[i];
        const struct cluster_pattern *q = find_pattern(b, p);
        if (q == NULL) {
            return false;
        }
        const bool same_cluster =
            p->cluster == CLUSTER_MAP_DEFAULT
                ? q->cluster == CLUSTER_MAP_DEFAULT
                : cluster_map_overlap(a->clusters[p->cluster].endpoints,
                                      b->clusters[q->cluster].endpoints);
        if (!same_cluster) {
            return false;
        }
    }
    return true;
}

/* Warns if the map in the settings, `own`, isn't stored or contradicts the
 * stored one. `stored` is NULL if the cluster has no map. */
static void check_setting(const struct cluster_map *own,
                          const struct cluster_map *stored)
{
    if (own->clusters_n > 1 && stored == NULL) {
        log_write(LOG_WARN,
                  "cluster_map_unstored why=\"the clusters don't store this "
                  "relay's cluster-map, so a program without it can elect a "
                  "second leader\" action=\"store it with baton clusters set "
                  "MAP\"");
    } else if (own->patterns_n > 0 && stored != NULL &&
               !(covers(own, stored) && covers(stored, own))) {
        log_write(LOG_WARN,
                  "cluster_map_differs why=\"cluster-map contradicts the "
                  "stored map, which this relay follows\" action=\"remove the "
                  "setting; baton clusters shows the stored map\"");
    }
}

/* Returns the index of a cluster's uplink, which it opens if necessary. If that
 * fails, it returns the default uplink, whose cluster then refuses the
 * namespaces. `taken` has a bit for each uplink that another cluster of the map
 * has got. */
static uint32_t find_or_open_uplink(struct mapping *m, struct uplinks *u,
                                    const struct mapped_cluster *c,
                                    uint32_t taken)
{
    char error[ERROR_BYTES];
    for (uint32_t i = 1; i < u->n; i++) {
        if ((taken >> i & 1) == 0 &&
            cluster_map_overlap(u->map.clusters[i].endpoints, c->endpoints)) {
            u->map.clusters[i] = *c;
            return i;
        }
    }
    if (uplinks_add(u, c, error, sizeof error)) {
        return u->n - 1;
    }
    /* Only the first failure for a map is logged, not its retries. */
    if (m->retry_ms == 0) {
        log_write(LOG_ERROR,
                  "cluster_not_opened name=%s why=\"%s\" action=\"its "
                  "namespaces are refused until this is fixed\"",
                  c->name, error);
    }
    return CLUSTER_MAP_DEFAULT;
}

/* Rewrites u->map from `map`, with indexes of uplinks for its clusters. Returns
 * false if an uplink couldn't be opened. */
static bool follow(struct mapping *m, struct uplinks *u,
                   const struct cluster_map *map)
{
    uint8_t uplink_of[CLUSTER_MAP_CLUSTERS_MAX] = {CLUSTER_MAP_DEFAULT};
    uint32_t taken = 1u << CLUSTER_MAP_DEFAULT;
    bool all_opened = true;
    for (uint32_t i = 1; i < map->clusters_n; i++) {
        uplink_of[i] =
            (uint8_t)find_or_open_uplink(m, u, &map->clusters[i], taken);
        taken |= 1u << uplink_of[i];
        all_opened = all_opened && uplink_of[i] != CLUSTER_MAP_DEFAULT;
    }
    for (uint32_t i = 0; i < u->n; i++) {
        u->all[i].retired = (taken >> i & 1) == 0;
    }
    u->map.patterns_n = map->patterns_n;
    for (uint32_t i = 0; i < map->patterns_n; i++) {
        u->map.patterns[i] = map->patterns[i];
        u->map.patterns[i].cluster = uplink_of[map->patterns[i].cluster];
    }
    return all_opened;
}

/* False: the stored map can't be read, and the relay keeps the one it has. */
static bool read_stored(struct mapping *m, const struct revocations_map *from)
{
    char error[ERROR_BYTES];
    const struct cluster_settings settings = {{from->text, "the stored map"},
                                              {from->home, "its default"}};
    if (cluster_map_read(&m->stored, &settings, error, sizeof error)) {
        return true;
    }
    log_write(LOG_ERROR,
              "cluster_map_unread why=\"%s\" action=\"store it again with "
              "baton clusters set MAP\"",
              error);
    return false;
}

bool mapping_turn(struct mapping *m, struct uplinks *u, uint64_t now_ms)
{
    const struct revocations *source = &u->all[CLUSTER_MAP_DEFAULT].revocations;
    const struct cluster_map *own = &u->o.config->map;
    const bool is_new = source->map.read_n != m->read_n;
    const bool stored = source->map.text[0] != '\0';
    if (!is_new && (m->retry_ms == 0 || now_ms < m->retry_ms)) {
        /* The cluster has answered (in_force) but sent no map, so it stores
         * none. */
        if (!m->setting_checked && source->in_force) {
            m->setting_checked = true;
            check_setting(own, NULL);
        }
        return false;
    }
    m->read_n = source->map.read_n;
    m->setting_checked = true;
    m->retry_ms = is_new ? 0 : m->retry_ms;
    if (stored && !read_stored(m, &source->map)) {
        return false;
    }
    if (is_new) {
        check_setting(own, stored ? &m->stored : NULL);
    }
    const struct cluster_map *map = stored ? &m->stored : own;
    m->retry_ms = follow(m, u, map) ? 0 : now_ms + RETRY_MS;
    if (is_new) {
        log_write(LOG_INFO, "cluster_map_followed clusters=%u patterns=%u",
                  map->clusters_n, map->patterns_n);
    }
    return true;
}
