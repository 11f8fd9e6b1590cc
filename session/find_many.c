/* registry_find_groups(): a look-up follows eight links through memory, and
 * waits for each. Many look-ups can wait together, if all take one step before
 * any takes the next. */
#include <string.h>

#include "session/table/find.h"
#include "session/table/spelling.h"
#include "session/views.h"

struct warming {
    uint32_t hash;
    pool_index group;
    pool_index at; /* group, then device, then session; 0: nothing is left */
    pool_index backup;
};

static void fetch_name(const struct registry *r, name_ref name)
{
    pool_fetch(&r->names.classes[name >> NAME_CLASS_SHIFT],
               name & NAME_INDEX_MASK);
}

static void to_group(const struct registry *r, struct warming *w)
{
    w->at = table_first(&r->groups, w->hash);
    pool_fetch(&r->pools[OBJECT_GROUP], w->at);
}

static void to_device(const struct registry *r, struct warming *w)
{
    while (w->at != 0 && group_at(r, w->at)->object.hash != w->hash) {
        w->at = group_at(r, w->at)->object.hash_next;
    }
    if (w->at != 0) {
        const struct group *g = group_at(r, w->at);
        w->group = w->at;
        w->at = g->scope.holder;
        w->backup = g->scope.backup;
        fetch_name(r, g->name);
        pool_fetch(&r->pools[OBJECT_DEVICE], w->at);
        pool_fetch(&r->pools[OBJECT_DEVICE], w->backup);
    }
}

static void to_session(const struct registry *r, struct warming *w)
{
    if (w->at != 0) {
        const struct device *d = device_at(r, w->at);
        w->at = d->scope.holder;
        fetch_name(r, d->name);
        pool_fetch(&r->pools[OBJECT_SESSION], w->at);
    }
    if (w->backup != 0) {
        pool_fetch(&r->pools[OBJECT_SESSION],
                   device_at(r, w->backup)->scope.holder);
    }
}

/* Another group may have the same hash. */
static bool is_group(const struct registry *r, pool_index s,
                     pool_index namespace_, struct bytes name)
{
    const struct group *g = group_at(r, s);
    const struct bytes own = name_get(&r->names, g->name);
    return g->namespace_ == namespace_ && own.n == name.n &&
           memcmp(own.data, name.data, name.n) == 0;
}

void registry_find_groups(const struct registry *r, struct bytes namespace_name,
                          const struct bytes *groups, uint32_t n,
                          uint32_t *out_indexes)
{
    ASSERT(n <= REGISTRY_FIND_MAX);
    struct warming all[REGISTRY_FIND_MAX];
    memset(out_indexes, 0, n * sizeof *out_indexes);
    const pool_index ns = find_namespace(r, namespace_name);
    if (ns == 0) {
        return;
    }
    for (uint32_t i = 0; i < n; i++) {
        all[i] = (struct warming){.hash = spelling_hash(r, groups[i], ns)};
    }
    for (uint32_t i = 0; i < n; i++) {
        to_group(r, &all[i]);
    }
    for (uint32_t i = 0; i < n; i++) {
        to_device(r, &all[i]);
    }
    for (uint32_t i = 0; i < n; i++) {
        to_session(r, &all[i]);
    }
    for (uint32_t i = 0; i < n; i++) {
        if (all[i].at != 0) {
            fetch_name(r, session_at(r, all[i].at)->tab);
        }
        if (all[i].group != 0 && is_group(r, all[i].group, ns, groups[i])) {
            out_indexes[i] = all[i].group;
        }
    }
}
