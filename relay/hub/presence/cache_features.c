/* Features are rare, so they are in a map and cost other sessions nothing. */
#include <stdlib.h>
#include <string.h>

#include "proto/feature.h"
#include "relay/hub/presence/cache_state.h"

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
    struct group_cache *v = s->device->group->ns->views;
    struct map *all = &v->features[map_for(s->id)];
    char list[FEATURES_BYTES_MAX];
    size_t bytes = 0;
    n = features_are_valid(names, n) ? n : 0;
    for (size_t i = 0; i < n; i++) {
        const size_t one = strlen(names[i]) + 1;
        memcpy(list + bytes, names[i], one);
        bytes += one;
    }
    char *was = map_get(all, s->id);
    if (was == NULL ? bytes == 0
                    : bytes_of(was) == bytes && memcmp(was, list, bytes) == 0) {
        return false;
    }
    if (was != NULL) {
        (void)map_take(all, s->id, was);
        free(was);
        v->features_n--;
    }
    if (bytes > 0) {
        map_put(all, s->id, memcpy(group_cache_alloc(bytes + 1), list, bytes));
        v->features_n++;
    }
    return true;
}

/* Returns the new length; the last name gives way in a full list. */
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
    const struct group_cache *v = d->group->ns->views;
    size_t n = 0;
    for (const struct cached_session *s = d->sessions;
         s != NULL && v->features_n > 0; s = s->next) {
        for (char *at = map_get(&v->features[map_for(s->id)], s->id);
             at != NULL && *at != '\0'; at += strlen(at) + 1) {
            n = insert(out, n, at);
        }
    }
    return n;
}

bool group_tab_has_features(const struct cached_group *g, uint64_t session)
{
    return map_get(&g->ns->views->features[map_for(session)], session) != NULL;
}
