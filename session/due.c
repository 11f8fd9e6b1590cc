#include "session/due.h"

#include <string.h>

#include "session/election/election.h"
#include "session/forgetting.h"
#include "session/shared/group_data.h"
#include "session/shared/shared.h"
#include "session/table/extras.h"
#include "session/table/find.h"

/* After so many sessions, due_rescore() begins no further device. That counts
 * as a whole round of the leader's work. */
#define RESCORE_LOOK_MAX 16384

static uint32_t *heap_at_of(struct registry *r, enum due_kind kind,
                            pool_index s)
{
    switch (kind) {
    case DUE_SESSION:
        return &session_at(r, s)->heap_at;
    case DUE_LEASE:
        return &lease_at(r, s)->heap_at;
    case DUE_DEVICE:
        return &device_at(r, s)->scope.heap_at;
    case DUE_GROUP:
        return &group_at(r, s)->scope.heap_at;
    case DUE_NAMESPACE:
        return &namespace_at(r, s)->heap_at;
    case DUE_FORGETTING:
        return &namespace_at(r, s)->forgetting.heap_at;
    case DUE_RECORD:
        return record_due_at(r, s);
    }
    ASSERT(kind == DUE_SESSION); /* no other kinds */
    return NULL;
}

const struct heap *due_heap(const struct registry *r, enum due_kind kind)
{
    if (kind == DUE_DEVICE || kind == DUE_GROUP) {
        return &r->scopes_due;
    }
    return kind == DUE_RECORD ? &r->shared.due : &r->due;
}

void due_set(struct registry *r, enum due_kind kind, pool_index object,
             uint64_t at_ms)
{
    uint32_t *place = heap_at_of(r, kind, object);
    struct heap *heap = (struct heap *)(uintptr_t)due_heap(r, kind);
    if (kind == DUE_LEASE) {
        const bool was_scheduled = *place != 0;
        const bool is_scheduled = at_ms != UINT64_MAX;
        r->sweeps_n += (uint32_t)(is_scheduled - was_scheduled);
    }
    if (at_ms == UINT64_MAX) {
        heap_drop(heap, place);
    } else {
        const uint64_t id = (uint64_t)kind << 32 | object;
        heap_set(heap, (struct heap_item){at_ms, id, place});
    }
}

uint64_t registry_due_ms(const struct registry *r)
{
    return min_u64(min_u64(heap_at(&r->due, 1), heap_at(&r->scopes_due, 1)),
                   heap_at(&r->shared.due, 1));
}

/* True for the backup of its device, and for the delegate of its group's
 * backup. */
static bool is_backup(const struct registry *r, pool_index session)
{
    pool_index device = session_at(r, session)->device;
    const struct device *d = device_at(r, device);
    if (d->scope.backup == session) {
        return true;
    }
    return device_delegate(r, device) == session &&
           group_at(r, d->group)->scope.backup == device;
}

/* True if the current pass rescores the session. Backups wait for the last
 * pass, so that a scope doesn't change its backup once for each contender. */
static bool needs_rescore_now(const struct registry *r,
                              const struct namespace_ *ns, pool_index session)
{
    if (session_at(r, session)->policy_version == ns->policy_version) {
        return false;
    }
    return ns->rescore_backups || !is_backup(r, session);
}

static pool_index first_device(const struct registry *r, pool_index group)
{
    return group == 0 ? RESCORE_END : group_at(r, group)->devices;
}

static pool_index next_device(const struct registry *r, pool_index device)
{
    const struct device *d = device_at(r, device);
    return d->next != 0 ? d->next
                        : first_device(r, group_at(r, d->group)->next);
}

struct rescore_part due_rescore(const struct registry *r, pool_index namespace_,
                                uint64_t *out, uint32_t max)
{
    const struct namespace_ *ns = namespace_at(r, namespace_);
    struct rescore_part part = {.next = ns->rescore_from == 0
                                            ? first_device(r, ns->groups)
                                            : ns->rescore_from};
    while (part.next != RESCORE_END && part.looked_n < RESCORE_LOOK_MAX) {
        pool_index s = device_at(r, part.next)->sessions;
        for (; s != 0 && part.n < max; s = session_at(r, s)->next) {
            if (needs_rescore_now(r, ns, s)) {
                out[part.n++] = session_at(r, s)->id;
            }
            part.looked_n++;
        }
        if (s != 0) {
            break; /* this device may have more */
        }
        part.next = next_device(r, part.next);
    }
    return part;
}

void due_rescore_begin(struct registry *r, pool_index namespace_,
                       uint64_t at_ms)
{
    struct namespace_ *ns = namespace_at(r, namespace_);
    ASSERT(ns->rescoring);
    ns->rescore_from = 0;
    /* So few fit into one part, in any order. */
    ns->rescore_backups = ns->sessions_n <= SWEEP_MAX;
    due_set(r, DUE_NAMESPACE, namespace_, at_ms);
}

uint32_t due_rescored(struct registry *r, pool_index namespace_)
{
    struct namespace_ *ns = namespace_at(r, namespace_);
    uint64_t found = 0;
    const struct rescore_part part = due_rescore(r, namespace_, &found, 1);
    if (part.n > 0) {
        ns->rescore_from = session_at(r, find_session(r, found))->device;
    } else if (part.next == RESCORE_END && !ns->rescore_backups) {
        ns->rescore_backups = true;
        ns->rescore_from = 0;
    } else {
        ns->rescore_from = part.next;
    }
    return part.looked_n;
}

void due_rescore_leave(struct registry *r, pool_index device)
{
    struct namespace_ *ns = group_namespace(r, device_at(r, device)->group);
    if (ns->rescore_from == device) {
        ns->rescore_from = next_device(r, device);
    }
}

/* Visits the first due items of the heap in order, without changing it. The
 * next item is always a child of a visited one, so `at` keeps those children
 * sorted. */
struct heap_walk {
    const struct heap *heap;
    uint64_t now_ms;
    uint32_t at[DUE_MAX + 1]; /* positions in the heap, latest deadline first */
    uint32_t n;
};

/* True if the heap has a due item at that position. If not, the walk can skip
 * the whole subtree, because no child is due before its parent. */
static bool walk_is_due(const struct heap_walk *w, uint32_t at)
{
    return at <= w->heap->n && w->heap->items[at].at <= w->now_ms;
}

static void walk_add(struct heap_walk *w, uint32_t at)
{
    const struct heap_item *items = w->heap->items;
    if (!walk_is_due(w, at)) {
        return;
    }
    /* Each visited item adds two: at most one more than was visited. */
    ASSERT(w->n < countof(w->at));
    uint32_t i = w->n++;
    for (; i > 0 && heap_is_before(&items[w->at[i - 1]], &items[at]); i--) {
        w->at[i] = w->at[i - 1];
    }
    w->at[i] = at;
}

static void walk_begin(struct heap_walk *w, const struct heap *heap,
                       uint64_t now_ms)
{
    w->heap = heap;
    w->now_ms = now_ms;
    w->n = 0;
    walk_add(w, 1);
}

static const struct heap_item *walk_first(const struct heap_walk *w)
{
    return &w->heap->items[w->at[w->n - 1]];
}

/* Returns the walk whose next deadline comes first. At least one has an item.
 */
static struct heap_walk *walk_earlier(struct heap_walk *one,
                                      struct heap_walk *other)
{
    if (one->n == 0 || other->n == 0) {
        return one->n == 0 ? other : one;
    }
    return heap_is_before(walk_first(one), walk_first(other)) ? one : other;
}

static void walk_pass(struct heap_walk *w)
{
    const uint32_t at = w->at[--w->n];
    walk_add(w, at * 2);
    walk_add(w, at * 2 + 1);
}

static char *text_of(struct bytes name)
{
    /* Messages hold char *, but are only read. Names end with a NUL. */
    return (char *)(uintptr_t)name.data;
}

static bool due_grace(const struct registry *r, pool_index s, Pb__Command *out,
                      struct arena *arena)
{
    Pb__EndGrace *m = arena_alloc(arena, sizeof *m);
    if (m == NULL) {
        return false;
    }
    pb__end_grace__init(m);
    m->session = session_at(r, s)->id;
    m->attachment = session_at(r, s)->attachment;
    out->op_case = PB__COMMAND__OP_END_GRACE;
    out->end_grace = m;
    return true;
}

/* A closing lease closes all its sessions. Any other ended lease only detaches
 * them, so that they can resume, and skips those that are detached already. */
static bool needs_sweep(const struct lease *l, const struct session *s)
{
    return (l->object.flags & FLAG_CLOSING) != 0 ||
           (s->object.flags & FLAG_DETACHED) == 0;
}

/* Proposes to sweep a limited number of an ended lease's sessions, from *at on
 * in its ring. Sets *at to the next one, 0 at the end. Sessions that are left
 * to sweep are at the front. */
static bool due_sweep(const struct registry *r, pool_index s, pool_index *at,
                      Pb__Command *out, struct arena *arena)
{
    const struct lease *l = lease_at(r, s);
    ASSERT(l->sessions != 0);
    Pb__SweepLease *m = arena_alloc(arena, sizeof *m);
    uint64_t *ids = arena_alloc(arena, SWEEP_MAX * sizeof *ids);
    if (m == NULL || ids == NULL) {
        return false;
    }
    pb__sweep_lease__init(m);
    m->lease = l->id;
    m->sessions = ids;
    while (*at != 0 && m->n_sessions < SWEEP_MAX) {
        const struct session *session = session_at(r, *at);
        if (!needs_sweep(l, session)) {
            *at = 0;
            break;
        }
        ids[m->n_sessions++] = session->id;
        *at = session->lease_next == l->sessions ? 0 : session->lease_next;
    }
    pb__command__init(out);
    out->version = COMMAND_VERSION;
    out->op_case = PB__COMMAND__OP_SWEEP_LEASE;
    out->sweep_lease = m;
    return m->n_sessions > 0;
}

/* Proposes several parts at once: a relay with 100,000 sessions is swept in
 * 200 rounds instead of 1,500. Leases share a round evenly. Their sessions
 * are mixed in the rows, so one lease after the other would make the store
 * write each page again for each of them. */
static uint32_t due_sweeps(const struct registry *r, pool_index s,
                           struct due_space space, uint32_t round_sessions)
{
    uint32_t n = 0;
    pool_index at = lease_at(r, s)->sessions;
    ASSERT(r->sweeps_n > 0);
    const uint32_t share = (round_sessions - 1) / SWEEP_MAX / r->sweeps_n + 1;
    const uint64_t parts_max = min_u64(space.max, share);
    while (n < parts_max && at != 0) {
        if (!due_sweep(r, s, &at, &space.commands[n], space.arena)) {
            break; /* the arena is full, or the rest is swept already */
        }
        n++;
    }
    return n;
}

static bool due_scope(const struct registry *r, struct scope_ref ref,
                      Pb__Command *out, struct arena *arena)
{
    const struct scope *scope = scope_at(r, ref);
    const struct scope_extra *extra = scope_extra(r, scope);
    Pb__ScopeDue *m = arena_alloc(arena, sizeof *m);
    Pb__Path *path = arena_alloc(arena, sizeof *path);
    if (m == NULL || path == NULL) {
        return false;
    }
    pb__path__init(path);
    path->namespace_ =
        text_of(name_get(&r->names, group_namespace(r, ref.group)->name));
    path->group = text_of(name_get(&r->names, group_at(r, ref.group)->name));
    if (ref.device != 0) {
        path->device =
            text_of(name_get(&r->names, device_at(r, ref.device)->name));
    }
    pb__scope_due__init(m);
    m->scope = path;
    m->epoch = scope->epoch;
    m->offer = extra == NULL ? 0 : extra->offer;
    m->former = extra == NULL ? 0 : extra->former.until_ms;
    out->op_case = PB__COMMAND__OP_SCOPE_DUE;
    out->scope_due = m;
    return true;
}

/* `out_work`: its cost in sessions, with that of the search. */
static bool due_namespace(const struct registry *r, pool_index s,
                          struct due_space space, uint32_t *out_work)
{
    struct arena *arena = space.arena;
    Pb__Command *out = space.commands;
    const struct namespace_ *ns = namespace_at(r, s);
    Pb__Rescore *m = arena_alloc(arena, sizeof *m);
    uint64_t *ids = arena_alloc(arena, SWEEP_MAX * sizeof *ids);
    if (m == NULL || ids == NULL) {
        return false;
    }
    const struct rescore_part part = due_rescore(r, s, ids, SWEEP_MAX);
    *out_work = part.n + part.looked_n / (RESCORE_LOOK_MAX / DUE_SESSIONS_MAX);
    pb__rescore__init(m);
    m->namespace_ = text_of(name_get(&r->names, ns->name));
    m->policy_version = ns->policy_version;
    m->sessions = ids;
    m->n_sessions = part.n;
    m->done = part.next == RESCORE_END && ns->rescore_backups;
    pb__command__init(out);
    out->version = COMMAND_VERSION;
    out->op_case = PB__COMMAND__OP_RESCORE;
    out->rescore = m;
    return true;
}

static bool due_command(const struct registry *r, enum due_kind kind,
                        pool_index s, Pb__Command *out, struct arena *arena)
{
    pb__command__init(out);
    out->version = COMMAND_VERSION;
    switch (kind) {
    case DUE_SESSION:
        return due_grace(r, s, out, arena);
    case DUE_LEASE:
    case DUE_NAMESPACE:
    case DUE_FORGETTING:
    case DUE_RECORD:
        break; /* these name many sessions or records */
    case DUE_DEVICE:
        return due_scope(r, (struct scope_ref){device_at(r, s)->group, s}, out,
                         arena);
    case DUE_GROUP:
        return due_scope(r, (struct scope_ref){s, 0}, out, arena);
    }
    ASSERT(kind == DUE_SESSION); /* no other kinds */
    return false;
}

static uint32_t sessions_named(const Pb__Command *commands, uint32_t n)
{
    size_t named = 0;
    for (const Pb__Command *c = commands; c < commands + n; c++) {
        named += c->sweep_lease->n_sessions;
    }
    return (uint32_t)named;
}

/* The commands of one call of registry_due(). A batch has two budgets: the
 * number of its commands, and the work of applying them. The second keeps the
 * end of a large lease from delaying the clients' own commands. */
struct due_batch {
    struct due_space space;
    uint32_t n;
    uint32_t work; /* sessions, or other work of that size */
    uint32_t work_max;
};

/* Returns false if the arena is full. */
static bool batch_add(struct due_batch *b, const struct registry *r,
                      uint64_t id)
{
    const enum due_kind kind = (enum due_kind)(id >> 32);
    const pool_index s = (pool_index)id;
    const uint32_t parts_max =
        (b->work_max - b->work + SWEEP_MAX - 1) / SWEEP_MAX;
    const struct due_space space = {
        .commands = &b->space.commands[b->n],
        .max = (uint32_t)min_u64(b->space.max - b->n, parts_max),
        .arena = b->space.arena,
    };
    uint32_t more = 0;
    uint32_t work = 0;
    if (kind == DUE_RECORD) {
        more = shared_due(r, s, space, &work);
    } else if (kind == DUE_NAMESPACE) {
        more = due_namespace(r, s, space, &work);
    } else if (kind == DUE_FORGETTING) {
        /* Half of what is left, so that a batch has space for all others. */
        work = (b->work_max - b->work + 1) / 2;
        more = forgetting_due(r, s,
                              (struct due_space){space.commands,
                                                 (b->space.max - b->n + 1) / 2,
                                                 space.arena},
                              &work);
    } else if (kind == DUE_LEASE) {
        more = due_sweeps(r, s, space, b->work_max);
        work = sessions_named(space.commands, more);
    } else {
        more = due_command(r, kind, s, space.commands, space.arena);
    }
    b->work += work;
    b->n += more;
    return more > 0;
}

static bool batch_is_full(const struct due_batch *b)
{
    return b->n >= b->space.max || b->work >= b->work_max;
}

/* Takes the items of one or two heaps in the order of their deadlines. */
static void batch_fill(struct due_batch *b, const struct registry *r,
                       struct heap_walk *one, struct heap_walk *other)
{
    while (!batch_is_full(b) && (one->n > 0 || other->n > 0)) {
        struct heap_walk *w = walk_earlier(one, other);
        if (!batch_add(b, r, walk_first(w)->id)) {
            break; /* the rest follows in the next call */
        }
        walk_pass(w);
    }
}

/* Even a full batch takes some items of this heap. */
static void batch_share(struct due_batch *b, const struct registry *r,
                        struct heap_walk *w, uint32_t max)
{
    b->space.max =
        (uint32_t)min_u64(max, max_u64(b->space.max, b->n + DUE_SHARE_N));
    b->work_max = (uint32_t)max_u64(b->work_max, b->work + SWEEP_MAX);
    batch_fill(b, r, w, w);
}

uint32_t registry_due(const struct registry *r, uint64_t now_ms,
                      uint32_t sessions_max, struct due_space space)
{
    ASSERT(space.max <= DUE_MAX);
    ASSERT(sessions_max > 0 && sessions_max <= DUE_SESSIONS_MAX);
    struct due_batch batch = {.space = space, .work_max = sessions_max};
    batch.space.max = (uint32_t)min_u64(space.max, sessions_max);
    struct heap_walk sessions;
    struct heap_walk scopes;
    struct heap_walk shared;
    walk_begin(&sessions, &r->due, now_ms);
    walk_begin(&scopes, &r->scopes_due, now_ms);
    walk_begin(&shared, &r->shared.due, now_ms);
    batch_fill(&batch, r, &sessions, &scopes);
    batch_share(&batch, r, &scopes, space.max);
    batch_share(&batch, r, &shared, space.max);
    ASSERT(batch.n <= space.max);
    return batch.n;
}
