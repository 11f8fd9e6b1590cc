#include <string.h>

#include "domain/partition.h"
#include "node/events/watch_state.h"
#include "node/node_state.h"

#define PART_ROWS_MAX 128u
#define SEARCH_EVERY  16u /* slots of groups */

void watch_begin_state(struct watches *ws, uint32_t slot, bool reset)
{
    struct watch *w = &ws->slots[slot];
    w->walked = 0;
    w->walking = 0;
    w->roles = (struct contender_walk){0};
    w->tell_reset = reset;
    if (reset && w->kind == WATCH_SET) {
        /* Its client adds the groups again, at its own pace. */
        set_end(&ws->sets, w->set);
        w->set = set_open(&ws->sets, slot, codec_text(w->namespace_name));
    } else if (w->kind == WATCH_NAMED) {
        set_unload(w->set);
    }
    watch_phase_set(ws, slot, WATCH_STATE);
}

/* If there isn't, the transport wakes the loop when there is. Renewals wait for
 * a lease's watch, so that one may use the whole queue. */
static bool has_space(const struct watch_env *env, const struct watch *w)
{
    if (transport_room(env->transport, w->conn) >= env->space_bytes &&
        (w->kind == WATCH_LEASE || w->ahead_bytes < WATCH_AHEAD_BYTES ||
         transport_output(env->transport, w->conn).written_n >= w->ahead_to)) {
        return true;
    }
    transport_want_room(env->transport, w->conn);
    return false;
}

static bool send_ahead(const struct watch_env *env, struct watch *w,
                       Pb__WatchPart *part, uint64_t revision)
{
    const struct transport_output before =
        transport_output(env->transport, w->conn);
    if (!watch_send(env, w, part, revision)) {
        return false;
    }
    if (before.written_n >= w->ahead_to) {
        w->ahead_bytes = 0;
    }
    w->ahead_to = transport_output(env->transport, w->conn).sent_n;
    w->ahead_bytes += w->ahead_to - before.sent_n;
    return true;
}

/* The rows of the part being filled. */
struct rows {
    Pb__SessionInfo *sessions[PART_ROWS_MAX];
    Pb__LeaderResult *scopes[PART_ROWS_MAX];
    Pb__RoleHolder *roles[PART_ROWS_MAX];
    Pb__GroupMark *begun[PART_ROWS_MAX];
    Pb__GroupMark *loaded[PART_ROWS_MAX];
    uint32_t sessions_n;
    uint32_t scopes_n;
    uint32_t roles_n;
    uint32_t contenders_n; /* in `sessions`; their names take a row's space */
    uint32_t begun_n;
    uint32_t loaded_n;
    uint32_t holders_n;    /* in `loaded` */
    uint32_t partitions_n; /* looked at; at least those that its workers hold */
};

static void clear(struct rows *rows, const struct watch_env *env)
{
    rows->sessions_n = 0;
    rows->scopes_n = 0;
    rows->roles_n = 0;
    rows->contenders_n = 0;
    rows->begun_n = 0;
    rows->loaded_n = 0;
    rows->holders_n = 0;
    rows->partitions_n = 0;
    arena_reset(env->arena);
}

static bool is_full(const struct rows *rows)
{
    /* A session adds at most two scopes, and its group's comes before it. */
    return rows->sessions_n + rows->contenders_n + rows->roles_n >=
               PART_ROWS_MAX ||
           rows->scopes_n + 2 >= PART_ROWS_MAX ||
           rows->begun_n + rows->loaded_n + rows->holders_n >= PART_ROWS_MAX ||
           rows->partitions_n >= PARTITIONS_MAX / 4;
}

static void add_scope(struct rows *rows, const struct watch_env *env,
                      const struct scope_view *view)
{
    Pb__LeaderResult *m = arena_alloc(env->arena, sizeof *m);
    Pb__Path *path = arena_alloc(env->arena, sizeof *path);
    ASSERT(m != NULL && path != NULL); /* the arena holds a whole part */
    answer_scope(view, env->cluster_ms, m, path);
    rows->scopes[rows->scopes_n++] = m;
}

static void add_session(struct rows *rows, const struct watch_env *env,
                        const struct session_view *view)
{
    Pb__SessionInfo *m = arena_alloc(env->arena, sizeof *m);
    ASSERT(m != NULL);
    answer_session(view, env->cluster_ms, env->arena, m);
    const bool fits =
        answer_held(env->registry, env->cluster_ms, env->arena, m);
    ASSERT(fits);
    rows->partitions_n += m->partitions;
    rows->contenders_n += m->contender != NULL;
    rows->sessions[rows->sessions_n++] = m;
}

static void add_role(struct rows *rows, const struct watch_env *env,
                     const struct session_view *holder)
{
    Pb__RoleHolder *m = arena_alloc(env->arena, sizeof *m);
    ASSERT(m != NULL);
    pb__role_holder__init(m);
    m->namespace_ = answer_text(holder->namespace_name);
    m->group = answer_text(holder->parent);
    m->contender = answer_contender(&holder->contender, env->arena);
    ASSERT(m->contender != NULL);
    m->session = holder->id;
    m->epoch = holder->device_epoch;
    rows->roles[rows->roles_n++] = m;
}

static bool send_rows(const struct watch_env *env, struct watch *w,
                      struct rows *rows, bool synced)
{
    if (rows->sessions_n == 0 && rows->scopes_n == 0 && rows->begun_n == 0 &&
        rows->loaded_n == 0 && rows->roles_n == 0 && !synced &&
        !w->tell_reset) {
        return true;
    }
    Pb__WatchPart part = PB__WATCH_PART__INIT;
    part.sessions = rows->sessions;
    part.n_sessions = rows->sessions_n;
    part.scopes = rows->scopes;
    part.n_scopes = rows->scopes_n;
    part.roles = rows->roles;
    part.n_roles = rows->roles_n;
    part.begun = rows->begun;
    part.n_begun = rows->begun_n;
    part.loaded = rows->loaded;
    part.n_loaded = rows->loaded_n;
    part.synced = synced;
    part.reset = w->tell_reset;
    if (!send_ahead(env, w, &part, env->applied)) {
        return false;
    }
    w->tell_reset = false;
    clear(rows, env);
    return true;
}

static bool wants_group(const struct watch_env *env, const struct watch *w,
                        uint32_t group)
{
    return registry_group_namespace(env->registry, group) != 0 &&
           (w->kind != WATCH_NAMESPACE ||
            registry_is_in_namespace(env->registry, group,
                                     codec_text(w->namespace_name)));
}

enum walk {
    WALK_DONE,
    WALK_WAITS, /* for space, or for the next turn */
    WALK_BROKEN,
};

/* Sends the part if it is full. Only then does the free space change. */
static enum walk send_full(const struct watch_env *env, struct watch *w,
                           struct rows *rows)
{
    if (!is_full(rows)) {
        return WALK_DONE;
    }
    if (!send_rows(env, w, rows, false)) {
        return WALK_BROKEN;
    }
    return has_space(env, w) ? WALK_DONE : WALK_WAITS;
}

/* Returns where to continue in the group. If the last session sent is gone, it
 * starts again: sending rows twice does no harm. */
static uint64_t enter_group(const struct watch_env *env, struct watch *w,
                            uint32_t group, struct rows *rows)
{
    if (w->walking == group &&
        registry_group_resumes(env->registry, group, w->told_cursor,
                               w->told_session)) {
        return w->told_cursor;
    }
    struct scope_view scope;
    bool there = registry_group_scope(env->registry, group, &scope);
    ASSERT(there);
    add_scope(rows, env, &scope);
    return 0;
}

/* Sends one group's scopes and sessions, in several parts if needed. */
static enum walk walk_group(struct watches *ws, const struct watch_env *env,
                            struct watch *w, uint32_t group, struct rows *rows)
{
    struct group_row row;
    uint64_t cursor = enter_group(env, w, group, rows);
    while (registry_group_row(env->registry, group, &cursor, &row)) {
        if (row.first) {
            add_scope(rows, env, &row.device);
        }
        add_session(rows, env, &row.session);
        /* These watches have the parent too, and meet each role in its slot. */
        if (session_view_holds_role(&row.session) &&
            (w->kind == WATCH_ALL || w->kind == WATCH_NAMESPACE)) {
            add_role(rows, env, &row.session);
        }
        (void)work_spend(&ws->left, WORK_LOOK, row.session.worker.partitions_n);
        w->walking = group;
        w->told_session = row.session.id;
        w->told_cursor = cursor;
        enum walk sent = send_full(env, w, rows);
        if (sent != WALK_DONE) {
            return sent;
        }
        if (!work_spend(&ws->left, WORK_STEP, 1)) {
            return WALK_WAITS;
        }
    }
    return WALK_DONE;
}

/* Returns the first slot after `walked` that may have a group for the watch; 0:
 * none. */
static uint32_t next_group(struct watches *ws, const struct watch_env *env,
                           const struct watch *w)
{
    const struct bytes name = codec_text(w->namespace_name);
    if (w->kind == WATCH_GROUP || w->set != NULL) {
        const char *group = w->set != NULL ? set_due(w->set)->name : w->group;
        return registry_next_by_key(env->registry, name, codec_text(group),
                                    w->walked);
    }
    /* The search by name costs as much as a few slots, so it isn't repeated for
     * each. */
    if (w->kind == WATCH_ALL || w->walked % SEARCH_EVERY != 0) {
        return w->walked + 1;
    }
    uint32_t looked_n = 0;
    const uint32_t next =
        registry_next_of(env->registry, name, w->walked, &looked_n);
    (void)work_spend(&ws->left, WORK_LOOK, looked_n);
    return next;
}

static enum walk walk_groups(struct watches *ws, const struct watch_env *env,
                             struct watch *w, struct rows *rows)
{
    const uint32_t end = registry_group_index_max(env->registry);
    while (w->walked < end) {
        const uint32_t group = next_group(ws, env, w);
        if (group == 0) {
            break;
        }
        /* A new group in a slot that was left out comes as events. */
        w->walked = group - 1;
        const bool wanted = wants_group(env, w, group);
        enum walk walk =
            wanted ? walk_group(ws, env, w, group, rows) : WALK_DONE;
        if (walk != WALK_DONE) {
            return walk;
        }
        w->walked = group;
        w->walking = 0;
        if (!work_spend(&ws->left, wanted ? WORK_STEP : WORK_LOOK, 1)) {
            return w->walked < end ? WALK_WAITS : WALK_DONE;
        }
    }
    return WALK_DONE;
}

/* Sends the state of the one group with that name, and then its roles. It may
 * have roles without any session of its own. */
static enum walk walk_with_roles(struct watches *ws,
                                 const struct watch_env *env, struct watch *w,
                                 struct rows *rows)
{
    enum walk walk = walk_groups(ws, env, w, rows);
    if (!registry_may_have_roles(env->registry)) {
        return walk;
    }
    struct session_view view;
    Pb__Path group = PB__PATH__INIT;
    group.namespace_ = w->namespace_name;
    group.group = w->set != NULL ? set_due(w->set)->name : w->group;
    while (walk == WALK_DONE &&
           registry_contender(env->registry, &group, &w->roles, &view)) {
        if (session_view_holds_role(&view)) {
            add_role(rows, env, &view);
            walk = send_full(env, w, rows);
        }
        if (!work_spend(&ws->left, WORK_ROW, 1) && walk == WALK_DONE) {
            walk = WALK_WAITS;
        }
    }
    return walk;
}

static Pb__GroupMark *mark_of(const struct watch_env *env, struct set_member *m)
{
    Pb__GroupMark *mark = arena_alloc(env->arena, sizeof *mark);
    ASSERT(mark != NULL);
    pb__group_mark__init(mark);
    mark->group = m->name;
    mark->number = m->number;
    return mark;
}

/* Returns how many records it looked at. */
static uint32_t add_loaded(struct rows *rows, const struct watch_env *env,
                           const struct watch *w, struct set_member *m)
{
    struct holders_of_group known = {.since = env->applied};
    const uint32_t looked_n =
        env->holders == NULL
            ? 0
            : holders_get(env->holders, codec_text(w->namespace_name),
                          codec_text(m->name), &known);
    Pb__GroupMark *mark = mark_of(env, m);
    mark->holders_since = known.since;
    mark->holders = arena_alloc(env->arena, (known.n + 1) * sizeof(void *));
    ASSERT(mark->holders != NULL);
    for (uint32_t i = known.n; i-- > 0;) {
        Pb__PastHolder *past = arena_alloc(env->arena, sizeof *past);
        ASSERT(past != NULL);
        pb__past_holder__init(past);
        past->session = known.newest_first[i].session;
        past->epoch = known.newest_first[i].epoch;
        past->device = (char *)(uintptr_t)known.newest_first[i].device;
        past->tab = (char *)(uintptr_t)known.newest_first[i].tab;
        mark->holders[mark->n_holders++] = past;
    }
    rows->holders_n += known.n;
    rows->loaded[rows->loaded_n++] = mark;
    return looked_n;
}

/* Sends the state of the members that wait for it, one after the other. */
static enum walk walk_set(struct watches *ws, const struct watch_env *env,
                          struct watch *w, struct rows *rows)
{
    const bool marks = w->kind == WATCH_SET;
    for (struct set_member *m; (m = set_due(w->set)) != NULL;) {
        if (!m->begun && marks) {
            rows->begun[rows->begun_n++] = mark_of(env, m);
        }
        if (!m->begun) {
            m->begun = true;
            w->roles = (struct contender_walk){0};
            w->walked = 0;
            w->walking = 0;
        }
        enum walk walk = walk_with_roles(ws, env, w, rows);
        if (walk != WALK_DONE) {
            return walk;
        }
        const uint32_t looked_n = marks ? add_loaded(rows, env, w, m) : 0;
        (void)work_spend(&ws->left, WORK_ROW, looked_n);
        set_loaded(m);
        walk = send_full(env, w, rows);
        if (walk != WALK_DONE) {
            return walk;
        }
        if (!work_spend(&ws->left, WORK_STEP, 1)) {
            return WALK_WAITS;
        }
    }
    return WALK_DONE;
}

static uint64_t add_own(const struct watch_env *env, uint32_t session,
                        struct rows *rows)
{
    struct session_view view;
    struct scope_view scope;
    bool there = registry_session_at(env->registry, session, &view);
    ASSERT(there);
    add_session(rows, env, &view);
    if (registry_session_leads(env->registry, session, false, &scope)) {
        add_scope(rows, env, &scope);
    }
    if (registry_session_leads(env->registry, session, true, &scope)) {
        add_scope(rows, env, &scope);
    }
    return view.id;
}

/* Sends a lease's sessions and the scopes that they lead. */
static enum walk walk_lease(struct watches *ws, const struct watch_env *env,
                            struct watch *w, struct rows *rows)
{
    for (;;) {
        const uint32_t session = registry_lease_next(
            env->registry, w->lease, w->walking, w->told_session);
        if (session == 0) {
            return WALK_DONE;
        }
        w->told_session = add_own(env, session, rows);
        w->walking = session;
        (void)work_spend(&ws->left, WORK_LOOK,
                         rows->sessions[rows->sessions_n - 1]->partitions);
        enum walk sent = send_full(env, w, rows);
        if (sent != WALK_DONE) {
            return sent;
        }
        if (!work_spend(&ws->left, WORK_STEP, 1)) {
            return WALK_WAITS;
        }
    }
}

static enum walk walk_any(struct watches *ws, const struct watch_env *env,
                          struct watch *w, struct rows *rows)
{
    if (w->kind == WATCH_SET && w->phase == WATCH_STATE) {
        return WALK_DONE; /* its groups follow, each with its own end */
    }
    return w->set != NULL           ? walk_set(ws, env, w, rows)
           : w->kind == WATCH_LEASE ? walk_lease(ws, env, w, rows)
           : w->kind == WATCH_GROUP ? walk_with_roles(ws, env, w, rows)
                                    : walk_groups(ws, env, w, rows);
}

static bool walk(struct watches *ws, const struct watch_env *env, uint32_t slot)
{
    struct watch *w = &ws->slots[slot];
    struct rows rows;
    clear(&rows, env);
    if (env->applied < w->seen || !has_space(env, w)) {
        return false;
    }
    const enum walk walk = walk_any(ws, env, w, &rows);
    const bool synced = walk == WALK_DONE && w->phase == WATCH_STATE;
    if (walk == WALK_BROKEN || !send_rows(env, w, &rows, synced)) {
        watch_begin_state(ws, slot, true);
        return false;
    }
    if (walk == WALK_DONE) {
        w->next_revision = env->applied + 1;
        watch_phase_set(ws, slot, WATCH_LIVE);
        return set_due(w->set) != NULL;
    }
    return has_space(env, w);
}

/* --- catching up ---------------------------------------------------------- */

static bool wants_any(const struct watches *ws, const struct watch *w,
                      const Pb__EventBatch *batch)
{
    for (size_t i = 0; i < batch->n_events; i++) {
        if (watch_wants(ws, w, batch->events[i])) {
            return true;
        }
    }
    return false;
}

/* Sends the events of an encoded batch that match this watch. Returns false if
 * there is no space, or if the watch starts again with the state. */
static bool pass_on(struct watches *ws, const struct watch_env *env,
                    uint32_t slot, struct bytes encoded)
{
    struct watch *w = &ws->slots[slot];
    arena_reset(env->arena);
    Pb__EventBatch *batch = codec_decode_event_batch(encoded, env->arena);
    ASSERT(batch != NULL);
    (void)erasures_apply(env->erasures, batch);
    const bool whole = w->kind == WATCH_NAMED && wants_any(ws, w, batch);
    size_t n = 0;
    for (size_t i = 0; i < batch->n_events; i++) {
        Pb__Event *event = batch->events[i];
        if (whole ? !watch_matches(w->namespace_name, "", 0, event)
                  : !watch_wants(ws, w, event)) {
            continue;
        }
        if (w->has_state && erasures_is_erased(event)) {
            watch_begin_state(ws, slot, true);
            return false;
        }
        batch->events[n++] = event;
    }
    if (n == 0) {
        return true;
    }
    batch->n_events = n;
    Pb__EventBatch *batches[] = {batch};
    Pb__WatchPart part = PB__WATCH_PART__INIT;
    part.batches = batches;
    part.n_batches = 1;
    return send_ahead(env, w, &part, batch->revision);
}

static bool catch_up(struct watches *ws, const struct watch_env *env,
                     uint32_t slot)
{
    struct watch *w = &ws->slots[slot];
    if (!has_space(env, w) || catchup_batch_join(ws, env, slot)) {
        return false;
    }
    if (w->next_revision < history_from(env->history)) {
        if (w->next_revision < env->horizon) {
            watch_begin_state(ws, slot, true);
            return true;
        }
        if (ws->reads_n == WATCH_READS_MAX) {
            return false; /* until one is answered */
        }
        ws->reads_n++;
        w->asked_to = env->applied;
        w->serial = ++ws->serials & 0xffffffu;
        watch_phase_set(ws, slot, WATCH_READING);
        store_read_events(env->store, env->read_tag | (w->serial << 24) | slot,
                          w->next_revision, w->asked_to,
                          history_read_bytes(ws->reads_n - 1));
        return false;
    }
    while (ws->left > 0) {
        uint64_t revision = 0;
        struct bytes encoded;
        if (!history_get(env->history, w->next_revision, &revision, &encoded)) {
            /* Told everything up to here; a revision from the future is waited
             * for. */
            if (w->next_revision <= env->applied + 1) {
                w->next_revision = env->applied + 1;
                watch_phase_set(ws, slot, WATCH_LIVE);
            }
            return w->phase == WATCH_LIVE && set_due(w->set) != NULL;
        }
        (void)work_spend(&ws->left, WORK_STEP, 1);
        (void)work_spend(&ws->left, WORK_REPLAYED, encoded.n);
        if (!pass_on(ws, env, slot, encoded)) {
            return w->phase == WATCH_STATE;
        }
        w->next_revision = revision + 1;
        if (catchup_batch_join(ws, env, slot)) {
            return false;
        }
    }
    return true;
}

bool watch_advance(struct watches *ws, const struct watch_env *env,
                   uint32_t slot)
{
    switch ((enum watch_phase)ws->slots[slot].phase) {
    case WATCH_STATE:
        return walk(ws, env, slot);
    case WATCH_LIVE:
        return set_due(ws->slots[slot].set) != NULL && walk(ws, env, slot);
    case WATCH_LAGGING:
        return catch_up(ws, env, slot);
    case WATCH_READING:
    case WATCH_BATCHED:
    case WATCH_WAITING:
    case WATCH_FILLING:
    case WATCH_FREE:
        break;
    }
    return false;
}

void watches_read(struct watches *ws, const struct watch_env *env, uint64_t id,
                  const struct store_event *event)
{
    uint32_t slot = (uint32_t)(id & 0xffffffu);
    uint64_t serial = id >> 24;
    ws->unanswered_ms = 0;
    if (slot == 0) {
        catchup_batch_read(ws, env, (enum catchup_batch_kind)serial, event);
        return;
    }
    ASSERT(ws->reads_n > 0);
    ws->reads_n--;
    ws->idle_n = 0; /* others may have waited for that */
    ASSERT(slot <= ws->high);
    struct watch *w = &ws->slots[slot];
    if (w->phase != WATCH_READING || w->serial != serial) {
        return;
    }
    watch_phase_set(ws, slot, WATCH_LAGGING);
    if (event->gone) {
        watch_begin_state(ws, slot, true);
        return;
    }
    for (uint32_t i = 0; i < event->records_n; i++) {
        if (event->records[i].index < w->next_revision) {
            continue;
        }
        if (!pass_on(ws, env, slot, event->records[i].value)) {
            return;
        }
        w->next_revision = event->records[i].index + 1;
    }
    if (event->end) {
        /* Nothing else happened up to where it was asked for; memory may begin
         * behind that by now. */
        w->next_revision = max_u64(w->next_revision, w->asked_to + 1);
    }
}

bool watches_next(struct watches *ws, uint32_t *cursor,
                  struct watch_asker *out_asker, Pb__Watch *out_filter)
{
    while (*cursor < ws->high) {
        struct watch *w = &ws->slots[++*cursor];
        if (w->phase != WATCH_FREE) {
            *out_asker = (struct watch_asker){w->conn, w->id};
            pb__watch__init(out_filter);
            out_filter->namespace_ = w->namespace_name;
            out_filter->group = w->group;
            out_filter->lease = w->lease;
            return true;
        }
    }
    return false;
}
