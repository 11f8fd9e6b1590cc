#include "session/table/features.h"

#include <string.h>

#include "session/table/state.h"

struct bytes features_of(const struct registry *r, const struct session *s)
{
    const struct session_extra *e = session_extra(r, s);
    if (e == NULL || e->features == 0) {
        return (struct bytes){NULL, 0};
    }
    const struct feature_list *list = pool_at(&r->feature_lists, e->features);
    return (struct bytes){list->names, list->n};
}

bool features_same(const struct registry *r, const struct session *s,
                   char *const *names, size_t n)
{
    char *own[FEATURES_MAX];
    bool same = features_split(features_of(r, s), own) == n;
    for (size_t i = 0; same && i < n; i++) {
        same = feature_same(own[i], names[i]);
    }
    return same;
}

void features_set(struct registry *r, struct session *s, char *const *names,
                  size_t n)
{
    ASSERT(features_are_valid(names, n));
    struct session_extra *e = session_extra_need(r, s);
    if (e->features != 0) {
        pool_give(&r->feature_lists, e->features);
    }
    e->features = n == 0 ? 0 : pool_take(&r->feature_lists);
    for (size_t i = 0; i < n; i++) {
        struct feature_list *list = pool_at(&r->feature_lists, e->features);
        const size_t bytes = strlen(names[i]) + 1;
        memcpy(list->names + list->n, names[i], bytes);
        list->n += (uint32_t)bytes;
    }
    session_extra_trim(r, s);
}
