/* A row's objects can lie anywhere in memory, and each of them names the next.
 * So one row waits for the memory five times in a row. Here, several rows take
 * each such step together. */
#include "proto/codec.h"
#include "session/check.h"
#include "session/table/find.h"
#include "session/table/hash.h"
#include "session/table/load.h"
#include "session/table/rows.h"
#include "session/table/spelling.h"

#define STEPS_MAX 5u
/* Sessions whose ids differ by less lie close together. */
#define NEAR_IDS 64u

/* What a trail has asked for last. */
enum trail_step {
    TRAIL_ENDED,
    /* from a session's row to its place */
    TRAIL_GROUP_BUCKET,
    TRAIL_GROUP,
    TRAIL_DEVICE,
    /* from a scope's row to a contender and its place */
    TRAIL_SESSION_BUCKET,
    TRAIL_SESSION,
    TRAIL_ITS_DEVICE,
    TRAIL_ITS_GROUP,
};

struct trail {
    enum trail_step step;
    uint32_t hash;
    pool_index at;
};

struct trails {
    struct trail all[2 * LOAD_FETCH_MAX];
    uint32_t n;
};

static void go(struct trail *t, enum trail_step step, const struct pool *p,
               pool_index s)
{
    t->step = s == 0 ? TRAIL_ENDED : step;
    t->at = s;
    pool_fetch(p, s);
}

static void advance(const struct registry *r, struct trail *t)
{
    const struct pool *groups = &r->pools[OBJECT_GROUP];
    const struct pool *devices = &r->pools[OBJECT_DEVICE];
    const struct pool *sessions = &r->pools[OBJECT_SESSION];
    switch (t->step) {
    case TRAIL_GROUP_BUCKET:
        go(t, TRAIL_GROUP, groups, table_first(&r->groups, t->hash));
        break;
    case TRAIL_GROUP:
        if (group_at(r, t->at)->object.hash != t->hash) {
            go(t, TRAIL_GROUP, groups, table_next(&r->groups, groups, t->at));
            break;
        }
        name_fetch(&r->names, group_at(r, t->at)->name);
        go(t, TRAIL_DEVICE, devices, group_at(r, t->at)->devices);
        break;
    case TRAIL_DEVICE:
        name_fetch(&r->names, device_at(r, t->at)->name);
        pool_fetch(sessions, device_at(r, t->at)->sessions);
        go(t, TRAIL_DEVICE, devices, device_at(r, t->at)->next);
        break;
    case TRAIL_SESSION_BUCKET:
        go(t, TRAIL_SESSION, sessions, table_first(&r->sessions, t->hash));
        break;
    case TRAIL_SESSION:
        if (session_at(r, t->at)->object.hash != t->hash) {
            go(t, TRAIL_SESSION, sessions,
               table_next(&r->sessions, sessions, t->at));
            break;
        }
        go(t, TRAIL_ITS_DEVICE, devices, session_at(r, t->at)->device);
        break;
    case TRAIL_ITS_DEVICE:
        name_fetch(&r->names, device_at(r, t->at)->name);
        go(t, TRAIL_ITS_GROUP, groups, device_at(r, t->at)->group);
        break;
    case TRAIL_ITS_GROUP:
        name_fetch(&r->names, group_at(r, t->at)->name);
        t->step = TRAIL_ENDED;
        break;
    case TRAIL_ENDED:
        break;
    }
}

static void begin(struct trails *trails, enum trail_step step,
                  const struct table *table, uint32_t hash)
{
    ASSERT(trails->n < countof(trails->all));
    trails->all[trails->n++] = (struct trail){.step = step, .hash = hash};
    table_fetch(table, hash);
}

static void begin_places(const struct registry *r, const struct load_row *rows,
                         uint32_t rows_n, struct trails *trails)
{
    struct bytes last_namespace = {NULL, 0};
    struct bytes last_group = {NULL, 0};
    pool_index ns = 0;
    for (uint32_t i = 0; i < rows_n && rows[i].kind == ROW_SESSION; i++) {
        const Pb__SessionRow *row = rows[i].message;
        if (row == NULL || row->path == NULL) {
            return;
        }
        const struct bytes namespace_name = check_bytes(row->path->namespace_);
        const struct bytes group = check_bytes(row->path->group);
        if (!bytes_same(namespace_name, last_namespace)) {
            ns = find_namespace(r, namespace_name);
        } else if (bytes_same(group, last_group)) {
            continue;
        }
        last_namespace = namespace_name;
        last_group = group;
        begin(trails, TRAIL_GROUP_BUCKET, &r->groups,
              spelling_hash(r, group, ns));
    }
}

static bool is_near(uint64_t id, uint64_t other)
{
    return id - other + NEAR_IDS < 2 * NEAR_IDS;
}

static bool is_scope(const struct load_row *row)
{
    return (row->kind == ROW_GROUP || row->kind == ROW_DEVICE) &&
           row->message != NULL;
}

static void begin_contenders(const struct registry *r,
                             const struct load_row *rows, uint32_t rows_n,
                             struct trails *trails)
{
    for (uint32_t i = 0; i < rows_n && is_scope(&rows[i]); i++) {
        const Pb__ScopeRow *row = rows[i].message;
        const uint64_t ids[] = {row->holder, row->backup};
        for (size_t at = 0; at < countof(ids); at++) {
            /* Scopes come in the order of their first sessions. */
            if (ids[at] != 0 && !is_near(ids[at], row->born)) {
                begin(trails, TRAIL_SESSION_BUCKET, &r->sessions,
                      hash_id(ids[at]));
            }
        }
    }
}

void load_fetch(const struct registry *r, const struct load_row *rows,
                uint32_t rows_n)
{
    ASSERT(rows_n <= LOAD_FETCH_MAX);
    struct trails trails;
    trails.n = 0;
    begin_places(r, rows, rows_n, &trails);
    begin_contenders(r, rows, rows_n, &trails);
    for (uint32_t step = 0; step < STEPS_MAX; step++) {
        for (uint32_t i = 0; i < trails.n; i++) {
            advance(r, &trails.all[i]);
        }
    }
}
