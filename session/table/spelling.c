#include "session/table/spelling.h"

#include <string.h>

#include "domain/canon.h"
#include "session/check.h"
#include "session/table/devices.h"
#include "session/table/find.h"
#include "session/table/hash.h"
#include "session/table/table.h"

void asked_of(struct asked *out, const Pb__Path *path)
{
    /* Leaves `buffer` untouched: clearing it would cost more than all the
     * rest. */
    memset(out, 0, offsetof(struct asked, buffer));
    if (path != NULL) {
        out->parts[ASKED_NAMESPACE] = path->namespace_;
        out->parts[ASKED_GROUP] = path->group;
        out->parts[ASKED_DEVICE] = path->device;
    }
}

/* --- keys ----------------------------------------------------------------- */

struct bytes spelling_key(struct bytes name, uint8_t buffer[NAME_BYTES_MAX + 1])
{
    struct canon_fault fault;
    const struct bytes form = canon_name(
        name, (struct canon_buffer){buffer, NAME_BYTES_MAX + 1}, &fault);
    return form.data == NULL ? name : form;
}

void spelling_copy(struct bytes key, char out[NAME_BYTES_MAX + 1])
{
    ASSERT(key.n <= NAME_BYTES_MAX);
    if (key.n > 0) {
        memcpy(out, key.data, key.n);
    }
    out[key.n] = '\0';
}

static bool is_odd(struct bytes name)
{
    uint8_t buffer[NAME_BYTES_MAX + 1];
    struct canon_fault fault;
    const struct bytes form = canon_name(
        name, (struct canon_buffer){buffer, NAME_BYTES_MAX + 1}, &fault);
    return form.data == NULL || !bytes_same(form, name);
}

bool spelling_is_legacy(struct bytes name)
{
    return !canon_is_plain(name) && is_odd(name);
}

bool registry_has_legacy(const struct registry *r)
{
    return r->odd_n > 0;
}

static uint32_t hash_by_key(const struct registry *r, struct bytes name,
                            uint32_t parent)
{
    uint8_t buffer[NAME_BYTES_MAX + 1];
    return hash_name(r->hash_seed, spelling_key(name, buffer), parent);
}

uint32_t spelling_hash(const struct registry *r, struct bytes name,
                       uint32_t parent)
{
    return r->odd_n == 0 ? hash_name(r->hash_seed, name, parent)
                         : hash_by_key(r, name, parent);
}

/* --- names that look the same --------------------------------------------- */

/* The objects of one kind and parent whose names have this key. */
struct likes {
    const struct registry *r;
    enum object_kind kind;
    pool_index parent;
    struct bytes key;
};

struct named {
    pool_index parent;
    name_ref name;
    uint64_t born;
};

static struct named named_at(const struct registry *r, enum object_kind kind,
                             pool_index s)
{
    if (kind == OBJECT_NAMESPACE) {
        const struct namespace_ *ns = namespace_at(r, s);
        return (struct named){0, ns->name, ns->born};
    }
    if (kind == OBJECT_GROUP) {
        const struct group *g = group_at(r, s);
        return (struct named){g->namespace_, g->name, g->born};
    }
    const struct device *d = device_at(r, s);
    return (struct named){d->group, d->name, d->born};
}

static bool has_key(const struct registry *r, name_ref ref, struct bytes key)
{
    uint8_t buffer[NAME_BYTES_MAX + 1];
    const struct bytes name = name_get(&r->names, ref);
    return bytes_same(name, key) ||
           (r->odd_n > 0 && bytes_same(spelling_key(name, buffer), key));
}

static pool_index next_with_hash(const struct likes *l, uint32_t hash,
                                 pool_index after)
{
    const struct registry *r = l->r;
    if (l->kind == OBJECT_DEVICE) {
        return l->parent == 0 ? 0 : devices_next(r, l->parent, hash, after);
    }
    const struct table *t =
        l->kind == OBJECT_NAMESPACE ? &r->namespaces : &r->groups;
    return after == 0 ? table_first(t, hash)
                      : table_next(t, &r->pools[l->kind], after);
}

/* Returns the next object after `after` (0: the first), in no particular order;
 * 0: none. */
static pool_index next_like(const struct likes *l, pool_index after)
{
    const struct registry *r = l->r;
    const struct pool *p = &r->pools[l->kind];
    const uint32_t hash = hash_name(r->hash_seed, l->key, l->parent);
    pool_index s = next_with_hash(l, hash, after);
    for (; s != 0; s = next_with_hash(l, hash, s)) {
        const struct object *o = pool_at(p, s);
        const struct named named = named_at(r, l->kind, s);
        if (o->hash == hash && named.parent == l->parent &&
            has_key(r, named.name, l->key)) {
            break;
        }
    }
    return s;
}

/* --- choosing the object -------------------------------------------------- */

struct choice {
    pool_index at[ASKED_TAB]; /* namespace, group, device; 0: missing */
    uint32_t rank;
    uint64_t born;
};

struct choosing {
    const struct registry *r;
    const struct asked *asked;
    struct bytes given[ASKED_PARTS];
    struct choice best;
};

static const enum object_kind kinds[ASKED_TAB] = {OBJECT_NAMESPACE,
                                                  OBJECT_GROUP, OBJECT_DEVICE};

static struct bytes name_of(const struct registry *r, size_t part, pool_index s)
{
    return name_get(&r->names, named_at(r, kinds[part], s).name);
}

/* True if this scope has the session or the epoch that the request names. */
static bool is_meant(const struct choosing *c, const pool_index at[ASKED_TAB])
{
    const struct asked *asked = c->asked;
    const pool_index s =
        asked->session == 0 ? 0 : find_session(c->r, asked->session);
    if (s != 0) {
        const pool_index device = session_at(c->r, s)->device;
        return device_at(c->r, device)->group == at[ASKED_GROUP] &&
               (at[ASKED_DEVICE] == 0 || at[ASKED_DEVICE] == device);
    }
    const struct scope_ref ref = {at[ASKED_GROUP], at[ASKED_DEVICE]};
    return asked->epoch != 0 && scope_at(c->r, ref)->epoch == asked->epoch;
}

/* Rates a choice; higher is better. For a new session, an existing group counts
 * most: the others that look the same end by themselves. */
static uint32_t rank_of(const struct choosing *c,
                        const pool_index at[ASKED_TAB])
{
    bool is_whole = true;
    bool is_exact = true;
    uint32_t canonical = 0;
    for (size_t i = 0; i < ASKED_TAB; i++) {
        const struct bytes name =
            at[i] == 0 ? (struct bytes){NULL, 0} : name_of(c->r, i, at[i]);
        is_whole = is_whole && (at[i] != 0 || c->given[i].n == 0);
        is_exact = is_exact && bytes_same(name, c->given[i]);
        canonical |=
            (uint32_t)(at[i] != 0 && bytes_same(name, c->asked->keys[i])) << i;
    }
    const bool looks = !c->asked->makes;
    const bool has_group = at[ASKED_GROUP] != 0;
    return (uint32_t)(is_whole && has_group && is_meant(c, at)) << 8 |
           (uint32_t)(looks && is_exact) << 7 |
           (uint32_t)(looks && is_whole) << 6 | (uint32_t)has_group << 5 |
           (canonical >> ASKED_GROUP & 1) << 4 |
           (canonical >> ASKED_NAMESPACE & 1) << 3 |
           (uint32_t)(at[ASKED_DEVICE] != 0) << 2 |
           (canonical >> ASKED_DEVICE & 1) << 1;
}

static void consider(struct choosing *c, const pool_index at[ASKED_TAB],
                     size_t last)
{
    const struct choice made = {
        .at = {at[0], at[1], at[2]},
        .rank = rank_of(c, at),
        .born = named_at(c->r, kinds[last], at[last]).born,
    };
    if (c->best.at[ASKED_NAMESPACE] == 0 || made.rank > c->best.rank ||
        (made.rank == c->best.rank && made.born < c->best.born)) {
        c->best = made;
    }
}

/* Considers every path of objects whose names look like the ones asked for. */
static void choose(struct choosing *c)
{
    pool_index at[ASKED_TAB] = {0};
    struct likes likes[ASKED_TAB];
    size_t part = 0;
    likes[0] = (struct likes){c->r, kinds[0], 0, c->asked->keys[0]};
    for (;;) {
        at[part] = next_like(&likes[part], at[part]);
        if (at[part] == 0) {
            if (part == 0) {
                return;
            }
            part--;
            continue;
        }
        consider(c, at, part);
        if (part + 1 < ASKED_TAB && c->given[part + 1].n > 0) {
            likes[part + 1] = (struct likes){c->r, kinds[part + 1], at[part],
                                             c->asked->keys[part + 1]};
            part++;
        }
    }
}

/* Returns the chosen device's session whose tab looks like the one asked for;
 * 0: none. */
static pool_index find_tab(const struct choosing *c)
{
    const pool_index device = c->best.at[ASKED_DEVICE];
    pool_index found = 0;
    pool_index s = device == 0 || c->given[ASKED_TAB].n == 0
                       ? 0
                       : device_at(c->r, device)->sessions;
    for (; s != 0; s = session_at(c->r, s)->next) {
        const name_ref tab = session_at(c->r, s)->tab;
        if (bytes_same(name_get(&c->r->names, tab),
                       c->asked->keys[ASKED_TAB])) {
            return s;
        }
        found = has_key(c->r, tab, c->asked->keys[ASKED_TAB]) ? s : found;
    }
    return found;
}

static void take_stored(const struct choosing *c, struct asked *asked,
                        bool stored[ASKED_PARTS])
{
    for (size_t i = 0; i < ASKED_TAB; i++) {
        if (c->best.at[i] != 0) {
            asked->parts[i] =
                (char *)(uintptr_t)name_of(c->r, i, c->best.at[i]).data;
            stored[i] = true;
        }
    }
    const pool_index tab = find_tab(c);
    if (tab != 0) {
        const name_ref name = session_at(c->r, tab)->tab;
        asked->parts[ASKED_TAB] =
            (char *)(uintptr_t)name_get(&c->r->names, name).data;
        stored[ASKED_TAB] = true;
    }
}

enum baton_status registry_ask(const struct registry *r, struct asked *asked,
                               uint32_t *out_reason, int64_t *out_detail)
{
    static const uint32_t reasons[ASKED_PARTS] = {
        REASON_NAMESPACE, REASON_GROUP, REASON_DEVICE, REASON_TAB};
    struct choosing c = {.r = r, .asked = asked};
    struct canon_fault faults[ASKED_PARTS];
    bool refused[ASKED_PARTS] = {false};
    bool stored[ASKED_PARTS] = {false};
    for (size_t i = 0; i < ASKED_PARTS; i++) {
        const struct canon_buffer buffer = {asked->buffer[i],
                                            sizeof asked->buffer[i]};
        c.given[i] = check_bytes(asked->parts[i]);
        asked->keys[i] = c.given[i];
        if (c.given[i].n == 0) {
            continue;
        }
        const struct bytes form = canon_name(c.given[i], buffer, &faults[i]);
        refused[i] = form.data == NULL;
        if (!refused[i]) {
            asked->keys[i] = form;
            asked->parts[i] = (char *)(uintptr_t)form.data;
        }
    }
    if (r->odd_n > 0 && c.given[ASKED_NAMESPACE].n > 0) {
        choose(&c);
        take_stored(&c, asked, stored);
    }
    for (size_t i = 0; i < ASKED_PARTS; i++) {
        if (refused[i] && (asked->makes || !stored[i])) {
            *out_reason = reasons[i];
            *out_detail = canon_fault_detail(faults[i]);
            return BATON_INVALID;
        }
    }
    return BATON_OK;
}

/* --- walks ---------------------------------------------------------------- */

uint32_t registry_next_by_key(const struct registry *r,
                              struct bytes namespace_name, struct bytes group,
                              uint32_t after)
{
    pool_index next = 0;
    const struct likes spaces = {r, OBJECT_NAMESPACE, 0, namespace_name};
    for (pool_index ns = next_like(&spaces, 0); ns != 0;
         ns = next_like(&spaces, ns)) {
        const struct likes groups = {r, OBJECT_GROUP, ns, group};
        for (pool_index s = next_like(&groups, 0); s != 0;
             s = next_like(&groups, s)) {
            next = s > after && (next == 0 || s < next) ? s : next;
        }
    }
    return next;
}

uint32_t registry_next_of(const struct registry *r, struct bytes namespace_name,
                          uint32_t after, uint32_t *out_looked_n)
{
    pool_index next = 0;
    const struct likes spaces = {r, OBJECT_NAMESPACE, 0, namespace_name};
    *out_looked_n = 0;
    for (pool_index ns = next_like(&spaces, 0); ns != 0;
         ns = next_like(&spaces, ns)) {
        const uint64_t groups_n = namespace_at(r, ns)->groups_n;
        if (groups_n * groups_n > r->pools[OBJECT_GROUP].high) {
            return after + 1;
        }
        *out_looked_n += (uint32_t)groups_n;
        for (pool_index s = namespace_at(r, ns)->groups; s != 0;
             s = group_at(r, s)->next) {
            next = s > after && (next == 0 || s < next) ? s : next;
        }
    }
    return next;
}

bool registry_has_namespace_key(const struct registry *r,
                                struct bytes namespace_name)
{
    const struct likes spaces = {r, OBJECT_NAMESPACE, 0, namespace_name};
    return next_like(&spaces, 0) != 0;
}

bool registry_is_in_namespace(const struct registry *r, uint32_t group,
                              struct bytes namespace_name)
{
    return has_key(r, group_namespace(r, group)->name, namespace_name);
}
