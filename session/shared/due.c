/* The commands that the Raft leader proposes for shared data. */
#include "session/shared/family.h"
#include "session/shared/members.h"
#include "session/shared/shared.h"

/* Erasing so many items takes about as long as closing one session. */
#define ITEMS_PER_SESSION 8
/* the same for a part of the rooms, most of whose records are only read */
#define ROOMS_WORK (MEMBERS_PART_RECORDS / 32)

static Pb__Path *path_of(const struct registry *r, pool_index group_data,
                         struct arena *arena)
{
    Pb__Path *path = arena_alloc(arena, sizeof *path);
    char *names = arena_alloc(arena, GROUP_DATA_NAME_BYTES_MAX + 1);
    if (path == NULL || names == NULL) {
        return NULL;
    }
    pb__path__init(path);
    path->namespace_ = names;
    path->group = group_data_names(r, group_data, names);
    return path;
}

static void command_init(Pb__Command *out, Pb__Command__OpCase op)
{
    pb__command__init(out);
    out->version = COMMAND_VERSION;
    out->op_case = op;
}

static bool due_expire(const struct registry *r, pool_index s, Pb__Path *path,
                       struct due_space space)
{
    const struct shared_record *record = record_at(r, s);
    const size_t key_n =
        record->object.kind == RECORD_VERSION ? record->item.key_n : 0;
    Pb__ExpireShared *m = arena_alloc(space.arena, sizeof *m);
    char *key = arena_alloc(space.arena, key_n + 1);
    if (m == NULL || key == NULL) {
        return false;
    }
    record_get(r, s, (uint8_t *)key, key_n);
    key[key_n] = '\0';
    pb__expire_shared__init(m);
    m->group = path;
    m->key = key;
    command_init(space.commands, PB__COMMAND__OP_EXPIRE_SHARED);
    space.commands->expire_shared = m;
    return true;
}

/* Names the next part of the rooms. False: the arena is full. */
static bool name_rooms(const struct registry *r, const struct shared_place *p,
                       Pb__SweepGroup *m, struct arena *arena)
{
    const pool_index next = members_next(r, p);
    const Pb__Path *from = next == 0 ? NULL : path_of(r, next, arena);
    if (from != NULL) {
        m->from = from->group;
        m->began = group_data_at(r, p->group_data)->forgetting;
    }
    return next == 0 || from != NULL;
}

/* Proposes several parts at once, like the sweep of a lease. */
static uint32_t due_sweeps(const struct registry *r, Pb__Path *path,
                           struct due_space space, uint32_t *out_work)
{
    struct shared_place p;
    place_of_path(r, path, &p);
    const uint64_t index = group_data_at(r, p.group_data)->forgetting;
    const struct family f = family_of(&p);
    pool_index at = family_next(r, f, family_spared(r, &p));
    uint32_t n = 0;
    do {
        Pb__SweepGroup *m = arena_alloc(space.arena, sizeof *m);
        uint64_t *ids = arena_alloc(space.arena, SWEEP_MAX * sizeof *ids);
        if (m == NULL || ids == NULL) {
            break;
        }
        pb__sweep_group__init(m);
        m->group = path;
        m->sessions = ids;
        for (; at != 0 && m->n_sessions < SWEEP_MAX;
             at = family_next(r, f, at)) {
            if (session_at(r, at)->id < index) {
                ids[m->n_sessions++] = session_at(r, at)->id;
            }
        }
        m->done = at == 0 && name_rooms(r, &p, m, space.arena);
        *out_work += (uint32_t)m->n_sessions + (m->began != 0 ? ROOMS_WORK : 0);
        command_init(&space.commands[n], PB__COMMAND__OP_SWEEP_GROUP);
        space.commands[n++].sweep_group = m;
    } while (at != 0 && n < space.max);
    return n;
}

uint32_t shared_erase_work(const struct registry *r, pool_index group_data)
{
    const struct group_data *s = group_data_at(r, group_data);
    return (s->versions.n + s->messages.n) / ITEMS_PER_SESSION;
}

uint32_t shared_due(const struct registry *r, pool_index record,
                    struct due_space space, uint32_t *out_work)
{
    const bool of_key = record_kind(r, record) == RECORD_VERSION;
    const pool_index s = of_key ? item_group_data(r, record) : record;
    const struct group_data *group_data = group_data_at(r, s);
    Pb__Path *path = path_of(r, s, space.arena);
    ASSERT(space.max > 0);
    *out_work = of_key ? 0 : shared_erase_work(r, s);
    if (path == NULL) {
        return 0;
    }
    if (!of_key && group_data->forgetting != 0) {
        return due_sweeps(r, path, space, out_work);
    }
    return due_expire(r, record, path, space);
}
