#include "session/placement.h"

#include <string.h>

#include "proto/codec.h"
#include "session/check.h"
#include "session/commands.h"
#include "session/emit.h"
#include "session/shared/usage.h"
#include "session/table/find.h"
#include "session/table/spelling.h"
#include "util/text/utf8.h"

/* --- a map's text --------------------------------------------------------- */

struct cluster_entry {
    struct bytes patterns; /* with | between them */
    struct bytes endpoints;
};

static bool same(struct bytes a, struct bytes b)
{
    return a.n == b.n && (a.n == 0 || memcmp(a.data, b.data, a.n) == 0);
}

/* Removes the bytes before the first `end` from *text, and that one, too. */
static struct bytes take_until(struct bytes *text, uint8_t end)
{
    struct bytes taken = {text->data, 0};
    while (taken.n < text->n && text->data[taken.n] != end) {
        taken.n++;
    }
    const size_t n = min_u64(taken.n + 1, text->n);
    *text = (struct bytes){text->data + n, text->n - n};
    return taken;
}

/* The endpoints end at the last comma before the next entry's =. */
static struct cluster_entry take_entry(struct bytes *text)
{
    struct cluster_entry e = {.patterns = take_until(text, '=')};
    struct bytes rest = *text;
    e.endpoints = take_until(&rest, '=');
    if (e.endpoints.n < text->n) {
        while (e.endpoints.n > 0 && text->data[e.endpoints.n] != ',') {
            e.endpoints.n--;
        }
    }
    const size_t n = min_u64(e.endpoints.n + 1, text->n);
    *text = (struct bytes){text->data + n, text->n - n};
    return e;
}

/* 0: no match. A name's own pattern beats all prefixes, and a longer prefix a
 * shorter one. */
static size_t match(struct bytes pattern, struct bytes key)
{
    if (pattern.n == 0 || pattern.data[pattern.n - 1] != '*') {
        return same(pattern, key) ? SIZE_MAX : 0;
    }
    const size_t n = pattern.n - 1;
    return n <= key.n && memcmp(pattern.data, key.data, n) == 0 ? n : 0;
}

static bool is_everywhere(struct bytes key)
{
    return key.n == 0 || namespace_is_reserved(key);
}

static uint32_t owner_in(const Pb__ClusterMap *m, struct bytes name)
{
    uint8_t buffer[NAME_BYTES_MAX + 1];
    const struct bytes key = name.n == 0 ? name : spelling_key(name, buffer);
    if (is_everywhere(key)) {
        return m->own;
    }
    struct bytes text = codec_text(m->map);
    uint32_t owner = 0;
    size_t best = 0;
    for (uint32_t number = 1; text.n > 0; number++) {
        struct cluster_entry e = take_entry(&text);
        while (e.patterns.n > 0) {
            const size_t fit = match(take_until(&e.patterns, '|'), key);
            if (fit > best) {
                best = fit;
                owner = same(e.endpoints, codec_text(m->home)) ? 0 : number;
            }
        }
    }
    return owner;
}

/* `next` may be NULL. */
static bool serves(const Pb__ClusterMap *current, const Pb__ClusterMap *next,
                   struct bytes name)
{
    return owner_in(current, name) == current->own &&
           (next == NULL || owner_in(next, name) == next->own);
}

/* --- rows and answers ----------------------------------------------------- */

static Pb__ClusterMap message_of(const struct stored_map *stored)
{
    Pb__ClusterMap m = PB__CLUSTER_MAP__INIT;
    /* The message is only read. */
    m.map = (char *)(uintptr_t)stored->map;
    m.home = (char *)(uintptr_t)stored->home;
    m.own = stored->own;
    return m;
}

Pb__Placement *placement_describe(const struct registry *r,
                                  struct placement_message *memory)
{
    const struct placement *p = &r->placement;
    pb__placement__init(&memory->all);
    memory->current = message_of(&p->current);
    memory->next = message_of(&p->next);
    memory->all.current = &memory->current;
    memory->all.next = p->changing ? &memory->next : NULL;
    memory->all.revision = p->revision;
    return &memory->all;
}

static bool is_valid(const Pb__ClusterMap *m)
{
    return m != NULL && m->own <= PLACEMENT_NOBODY &&
           utf8_is_text(check_bytes(m->map), PLACEMENT_MAP_BYTES_MAX) &&
           utf8_is_text(check_bytes(m->home), PLACEMENT_HOME_BYTES_MAX);
}

static void keep_map(struct stored_map *out, const Pb__ClusterMap *m)
{
    ASSERT(is_valid(m));
    memcpy(out->map, m->map, strlen(m->map) + 1);
    memcpy(out->home, m->home, strlen(m->home) + 1);
    out->own = m->own;
}

static void keep(struct placement *p, const Pb__ClusterMap *current,
                 const Pb__ClusterMap *next)
{
    keep_map(&p->current, current);
    p->changing = next != NULL;
    if (p->changing) {
        keep_map(&p->next, next);
    }
}

bool placement_load(struct registry *r, const Pb__Placement *row)
{
    if (row == NULL) {
        return true;
    }
    if (row->revision == 0 || !is_valid(row->current) ||
        (row->next != NULL && !is_valid(row->next))) {
        return false;
    }
    keep(&r->placement, row->current, row->next);
    r->placement.revision = row->revision;
    return true;
}

/* --- questions ------------------------------------------------------------ */

bool placement_is_stored(const struct registry *r)
{
    const struct placement *p = &r->placement;
    return p->changing || p->current.map[0] != '\0' || p->current.own != 0;
}

uint64_t placement_revision(const struct registry *r)
{
    return r->placement.revision;
}

uint32_t placement_owner(const struct registry *r, struct bytes namespace_name)
{
    const Pb__ClusterMap current = message_of(&r->placement.current);
    return owner_in(&current, namespace_name);
}

uint32_t placement_judge(const struct registry *r, struct bytes namespace_name,
                         int64_t *out_detail)
{
    if (!placement_is_stored(r)) {
        return REASON_NONE;
    }
    struct placement_message memory;
    const Pb__Placement *p = placement_describe(r, &memory);
    const uint32_t owner = owner_in(p->current, namespace_name);
    const bool now = owner == p->current->own;
    const bool later = p->next == NULL
                           ? now
                           : owner_in(p->next, namespace_name) == p->next->own;
    if (now != later) {
        return REASON_MOVING;
    }
    if (!now) {
        *out_detail = owner;
    }
    return now ? REASON_NONE : REASON_OTHER_CLUSTER;
}

struct bytes placement_endpoints(const struct registry *r, uint32_t cluster)
{
    struct bytes text = codec_text(r->placement.current.map);
    struct bytes endpoints = codec_text(r->placement.current.home);
    ASSERT(cluster <= PLACEMENT_NOBODY);
    for (uint32_t i = 0; i < cluster; i++) {
        endpoints = take_entry(&text).endpoints;
    }
    return endpoints;
}

/* --- the command ---------------------------------------------------------- */

enum baton_status placement_check(const Pb__Command *command,
                                  uint32_t *out_reason, int64_t *out_detail)
{
    const Pb__SetClusterMap *c = command->set_cluster_map;
    (void)out_detail;
    if (is_valid(c->current) && (c->next == NULL || is_valid(c->next)) &&
        c->n_sessions <= SWEEP_MAX) {
        return BATON_OK;
    }
    *out_reason = REASON_CLUSTER_MAP;
    return BATON_INVALID;
}

/* Returns the next namespace after index `s` that has sessions, and that the
 * command takes away; 0: none. */
static pool_index next_stranded(const struct registry *r,
                                const Pb__SetClusterMap *c, pool_index s)
{
    while (++s <= r->pools[OBJECT_NAMESPACE].high) {
        const struct namespace_ *ns = namespace_at(r, s);
        if (ns->name != 0 && ns->sessions_n > 0 &&
            !serves(c->current, c->next, name_get(&r->names, ns->name))) {
            return s;
        }
    }
    return 0;
}

/* True if the command takes away a namespace that is served now. So the data
 * and the quotas that a forced change has left behind are no obstacle later. */
static bool is_leaving(const struct registry *r, const Pb__SetClusterMap *c,
                       struct bytes name)
{
    int64_t owner = 0;
    return !serves(c->current, c->next, name) &&
           placement_judge(r, name, &owner) == REASON_NONE;
}

/* Returns such a namespace that has a quota; 0: none. */
static pool_index leaving_quota(const struct registry *r,
                                const Pb__SetClusterMap *c)
{
    for (pool_index s = 1; s <= r->pools[OBJECT_NAMESPACE].high; s++) {
        const struct namespace_ *ns = namespace_at(r, s);
        if (ns->name != 0 && quota_is_set(&ns->quota) &&
            is_leaving(r, c, name_get(&r->names, ns->name))) {
            return s;
        }
    }
    return 0;
}

bool placement_obstacle(const struct registry *r, const Pb__SetClusterMap *c,
                        char out[NAME_BYTES_MAX + 1])
{
    const pool_index stranded = next_stranded(r, c, 0);
    const pool_index s = stranded != 0 ? stranded : leaving_quota(r, c);
    if (s != 0) {
        spelling_copy(name_get(&r->names, namespace_at(r, s)->name), out);
        return true;
    }
    for (uint32_t at = 1; at <= registry_shared_index_max(r); at++) {
        struct shared_namespace ns;
        if (registry_shared_at(r, at, &ns) &&
            is_leaving(r, c, codec_text(ns.name))) {
            spelling_copy(codec_text(ns.name), out);
            return true;
        }
    }
    return false;
}

static uint32_t list_group(const struct registry *r, pool_index group,
                           uint32_t n, uint64_t out[SWEEP_MAX])
{
    for (pool_index d = group_at(r, group)->devices; d != 0 && n < SWEEP_MAX;
         d = device_at(r, d)->next) {
        for (pool_index s = device_at(r, d)->sessions; s != 0 && n < SWEEP_MAX;
             s = session_at(r, s)->next) {
            out[n++] = session_at(r, s)->id;
        }
    }
    return n;
}

uint32_t placement_evictees(const struct registry *r,
                            const Pb__SetClusterMap *c, uint64_t out[SWEEP_MAX])
{
    uint32_t n = 0;
    for (pool_index s = 0;
         n < SWEEP_MAX && (s = next_stranded(r, c, s)) != 0;) {
        for (pool_index g = namespace_at(r, s)->groups; g != 0 && n < SWEEP_MAX;
             g = group_at(r, g)->next) {
            n = list_group(r, g, n, out);
        }
    }
    return n;
}

static bool is_stranded(const struct registry *r, const Pb__SetClusterMap *c,
                        pool_index session)
{
    const pool_index group =
        device_at(r, session_at(r, session)->device)->group;
    const struct namespace_ *ns =
        namespace_at(r, group_at(r, group)->namespace_);
    return !serves(c->current, c->next, name_get(&r->names, ns->name));
}

static void evict(struct apply *a, const Pb__SetClusterMap *c)
{
    const struct registry *r = a->r;
    pool_index sessions[SWEEP_MAX];
    uint32_t n = 0;
    for (size_t i = 0; i < c->n_sessions; i++) {
        const pool_index s = find_session(r, c->sessions[i]);
        bool takes = s != 0 && is_stranded(r, c, s);
        for (uint32_t j = 0; j < n; j++) {
            takes = takes && sessions[j] != s;
        }
        if (takes) {
            sessions[n++] = s;
        }
    }
    sessions_sort(r, sessions, n);
    sessions_close(a, sessions, n, CAUSE_CLOSED);
}

void placement_set(struct apply *a, const Pb__Command *command)
{
    const Pb__SetClusterMap *c = command->set_cluster_map;
    struct registry *r = a->r;
    struct placement *p = &r->placement;
    char name[NAME_BYTES_MAX + 1];
    if (c->expected != p->revision) {
        apply_refuse(a, BATON_CONFLICT, REASON_MAP_CHANGED,
                     (int64_t)p->revision);
        return;
    }
    if (!c->force && placement_obstacle(r, c, name)) {
        apply_refuse(a, BATON_CONFLICT, REASON_NAMESPACE_IN_USE, 0);
        return;
    }
    keep(p, c->current, c->next);
    p->revision = a->index;
    emit_session(a, EVENT_CLUSTER_CHANGED, 0)->text =
        codec_text(p->changing ? "began to change the cluster map"
                               : "set the cluster map");
    evict(a, c);
    for (pool_index s = 0; (s = next_stranded(r, c, s)) != 0;) {
        a->out->reply.id += namespace_at(r, s)->sessions_n;
    }
    a->out->reply.detail = (int64_t)remnants_last_ms(r);
}
