/* Stores what a tab says about itself in the group cache, and reads it back for
 * Views. Capabilities are Baton's fixed set of numbers, such as the battery's
 * charge. Features are names that the app chooses. cache_state.h has the
 * structs and the contracts. */
#include <stdlib.h>
#include <string.h>

#include "domain/feature.h"
#include "relay/hub/presence/cache_state.h"

/* --- capabilities --------------------------------------------------------- */

/* Returns false for an unknown key, or a value out of range: a battery above
 * 100 %, or a number that doesn't fit its field. The capability then counts as
 * unknown, whatever was written to the field. */
static bool set_capability(struct cached_caps *caps, uint32_t key,
                           int32_t value)
{
    uint32_t u = (uint32_t)value;
    switch (key) {
    case BATON_BATTERY:
        caps->battery = (uint8_t)u;
        return u <= 100;
    case BATON_CHARGING:
        caps->charging = u == 1;
        return u <= 1;
    case BATON_KIND:
        caps->kind = (uint8_t)u;
        return u <= UINT8_MAX;
    case BATON_NETWORK:
        caps->network = u & 15;
        return u <= 15;
    case BATON_RTT_MS:
        caps->rtt_ms = u;
        return true;
    case BATON_VISIBLE:
        caps->visible = u == 1;
        return u <= 1;
    case BATON_CORES:
        caps->cores = (uint16_t)u;
        return u <= UINT16_MAX;
    case BATON_MEMORY_MB:
        caps->memory_mb = u;
        return true;
    case BATON_PRIORITY:
        caps->priority = (int8_t)value;
        return value >= INT8_MIN && value <= INT8_MAX;
    default:
        return false; /* from a newer cluster */
    }
}

static int32_t get_capability(const struct cached_caps *caps, uint32_t key)
{
    const int32_t values[CAPABILITIES_N + 1] = {
        [BATON_BATTERY] = caps->battery,
        [BATON_CHARGING] = caps->charging,
        [BATON_KIND] = caps->kind,
        [BATON_NETWORK] = caps->network,
        [BATON_RTT_MS] = (int32_t)caps->rtt_ms,
        [BATON_VISIBLE] = caps->visible,
        [BATON_CORES] = caps->cores,
        [BATON_MEMORY_MB] = (int32_t)caps->memory_mb,
        [BATON_PRIORITY] = caps->priority,
    };
    return values[key];
}

void caps_set(struct cached_caps *caps, Pb__Capability *const *all, size_t n)
{
    *caps = (struct cached_caps){.attached = caps->attached};
    for (size_t i = 0; i < n; i++) {
        uint32_t key = (uint32_t)all[i]->key;
        if (set_capability(caps, key, all[i]->value)) {
            caps->known |= (uint16_t)(1u << key);
        }
    }
}

size_t caps_get(const struct cached_caps *caps, Pb__Capability *out,
                Pb__Capability **out_list)
{
    size_t n = 0;
    for (uint32_t key = 1; key <= CAPABILITIES_N; key++) {
        if ((caps->known & (1u << key)) != 0) {
            pb__capability__init(&out[n]);
            out[n].key = (Pb__CapabilityKey)key;
            out[n].value = get_capability(caps, key);
            out_list[n] = &out[n];
            n++;
        }
    }
    return n;
}

bool caps_same(const struct cached_caps *x, const struct cached_caps *y)
{
    bool same = x->known == y->known;
    for (uint32_t key = 1; key <= CAPABILITIES_N && same; key++) {
        same = (x->known & (1u << key)) == 0 ||
               get_capability(x, key) == get_capability(y, key);
    }
    return same;
}

bool caps_hidden(const struct cached_caps *caps)
{
    return (caps->known & (1u << BATON_VISIBLE)) != 0 && !caps->visible;
}

/* For caps_fallback_session(): being attached outweighs being visible. */
static int rank(const struct cached_session *s)
{
    return 2 * s->caps.attached + !caps_hidden(&s->caps);
}

const struct cached_session *
caps_fallback_session(const struct cached_device *d)
{
    const struct cached_session *best = d->sessions;
    for (const struct cached_session *s = best; s != NULL; s = s->next) {
        /* The higher rank wins, and among equals the newer session. */
        if (rank(s) != rank(best) ? rank(s) > rank(best) : s->id > best->id) {
            best = s;
        }
    }
    return best;
}

/* --- features ------------------------------------------------------------- */

/* Returns the size of a stored list of features. Each name ends with a NUL. An
 * empty name ends the list, and isn't counted. */
static size_t bytes_of(const char *list)
{
    const char *at = list;
    while (*at != '\0') {
        at += strlen(at) + 1;
    }
    return (size_t)(at - list);
}

bool cached_features_set(struct cached_session *s, char *const *names, size_t n)
{
    struct group_cache *cache = s->device->group->ns->cache;
    struct map *all = &cache->features[map_for(s->id)];
    char list[FEATURES_BYTES_MAX];
    size_t bytes = 0;
    n = features_are_valid(names, n) ? n : 0;
    for (size_t i = 0; i < n; i++) {
        const size_t name_bytes = strlen(names[i]) + 1;
        memcpy(list + bytes, names[i], name_bytes);
        bytes += name_bytes;
    }
    char *was = map_get(all, s->id);
    /* Nothing changes if the lists are equal. An empty list is stored as no
     * entry. */
    if (was == NULL ? bytes == 0
                    : bytes_of(was) == bytes && memcmp(was, list, bytes) == 0) {
        return false;
    }
    if (was != NULL) {
        (void)map_take(all, s->id, was);
        free(was);
        cache->features_n--;
    }
    if (bytes > 0) {
        map_put(all, s->id, memcpy(group_cache_alloc(bytes + 1), list, bytes));
        cache->features_n++;
    }
    return true;
}

/* Adds a name to a sorted list, unless it is there already, and returns the new
 * length. A full list loses its last name, so the result doesn't depend on the
 * order of the sessions. */
static size_t insert(char **sorted, size_t n, char *name)
{
    size_t at = 0;
    while (at < n && strcmp(sorted[at], name) < 0) {
        at++;
    }
    if (at == DEVICE_FEATURES_MAX ||
        (at < n && strcmp(sorted[at], name) == 0)) {
        return n;
    }
    n -= n == DEVICE_FEATURES_MAX;
    memmove((void *)(sorted + at + 1), (void *)(sorted + at),
            (n - at) * sizeof *sorted);
    sorted[at] = name;
    return n + 1;
}

size_t cached_features_get(const struct cached_device *d, char **out)
{
    const struct group_cache *cache = d->group->ns->cache;
    size_t n = 0;
    for (const struct cached_session *s = d->sessions;
         s != NULL && cache->features_n > 0; s = s->next) {
        for (char *at = map_get(&cache->features[map_for(s->id)], s->id);
             at != NULL && *at != '\0'; at += strlen(at) + 1) {
            n = insert(out, n, at);
        }
    }
    return n;
}

bool group_tab_has_features(const struct cached_group *g, uint64_t session)
{
    return map_get(&g->ns->cache->features[map_for(session)], session) != NULL;
}
