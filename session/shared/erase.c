/* How shared data ends: by time (ExpireShared), or by request (Forget and
 * SweepGroup). The Raft leader's commands are checked again here. */
#include "session/check.h"
#include "session/commands.h"
#include "session/shared/change.h"
#include "session/shared/family.h"
#include "session/shared/members.h"
#include "session/shared/order.h"
#include "session/shared/shared.h"
#include "session/table/find.h"
#include "util/text/utf8.h"

/* The policy's ranges bound the number of items. */
static void erase_group_data(struct apply *a, struct shared_place *p)
{
    struct registry *r = a->r;
    struct group_data *group_data = group_data_at(r, p->group_data);
    while (group_data->versions.n > 0) {
        item_remove(r, group_data->versions.first);
    }
    while (group_data->messages.n > 0) {
        change_drop_oldest_message(r, p->group_data);
    }
    group_data->purged = a->index;
    group_data->forgetting = 0;
    group_data->spared = 0;
    group_data->walk_id = 0;
    if (p->group == 0) {
        group_data_remove(a, p);
    } else {
        change_used(a, p);
    }
}

/* Finds the place of the Raft leader's command. Refuses the command and returns
 * false if it has no group data. */
static bool find_group_data(struct apply *a, const Pb__Path *path,
                            struct shared_place *out)
{
    uint32_t reason = REASON_NONE;
    if (shared_check_group(path, &reason) != BATON_OK) {
        apply_refuse(a, BATON_INVALID, reason, 0);
        return false;
    }
    place_of_path(a->r, path, out);
    if (out->group_data == 0) {
        apply_refuse(a, BATON_CONFLICT, REASON_NOT_DUE, 0);
    }
    return out->group_data != 0;
}

/* --- time ----------------------------------------------------------------- */

/* Replaces the expired version by a deletion, which remembers its write id. */
static bool expire_key(struct apply *a, const struct shared_place *p,
                       struct bytes key)
{
    struct registry *r = a->r;
    uint8_t names[KEY_BYTES_MAX + NAME_BYTES_MAX];
    const pool_index s = item_find_key(r, p->group_data, key);
    if (s == 0 || !item_is_over(item_at(r, s), a->time_ms)) {
        return false;
    }
    const struct shared_item *old = item_at(r, s);
    ASSERT(item_is_current(old));
    record_get(r, s, names, key.n + old->writer_n);
    const struct item_seed seed = {
        .revision = a->index,
        .facts = {.base = old->revision,
                  .write_id = item_facts(old).write_id,
                  .written_ms = a->time_ms,
                  .wall_ms = wall_date_item(r)},
        .deleted = true,
        .expired = true,
        .key = key,
        .writer = {names + key.n, old->writer_n},
    };
    const pool_index deletion = item_add(r, p->group_data, &seed);
    item_remove(r, s);
    change_trim(r, p, deletion);
    group_data_changed(r, p->group_data);
    a->out->reply.id = a->index;
    change_emit(a, p, EVENT_KEY_DELETED, key)->cause = CAUSE_EXPIRED;
    return true;
}

static bool expire_messages(struct apply *a, const struct shared_place *p)
{
    const struct record_list *list =
        &group_data_at(a->r, p->group_data)->messages;
    const uint32_t before_n = list->n;
    while (list->n > 0 &&
           item_is_over(item_at(a->r, list->first), a->time_ms)) {
        change_drop_oldest_message(a->r, p->group_data);
    }
    if (list->n < before_n) {
        group_data_changed(a->r, p->group_data);
    }
    return list->n < before_n;
}

/* Empty group data doesn't wait for its time: a visitor who sent one message
 * would take space for a month. */
static bool expire_group_data(struct apply *a, struct shared_place *p)
{
    struct group_data *group_data = group_data_at(a->r, p->group_data);
    const bool empty =
        group_data->versions.n == 0 && group_data->messages.n == 0;
    if (group_data->until_ms == 0 || group_data->forgetting != 0 ||
        (!empty && group_data->until_ms > a->time_ms)) {
        return false;
    }
    /* Sessions may have come, or the policy may allow more time by now. */
    const uint64_t until_ms = change_kept_until_ms(a, p);
    if (p->group != 0 || (!empty && until_ms > a->time_ms)) {
        group_data->until_ms = p->group != 0 ? 0 : until_ms;
        group_data_changed(a->r, p->group_data);
        return true;
    }
    erase_group_data(a, p);
    if (!empty) {
        change_emit(a, p, EVENT_KEY_DELETED, check_bytes(NULL))->cause =
            CAUSE_EXPIRED;
    }
    return true;
}

void shared_expire(struct apply *a, const Pb__Command *command)
{
    const Pb__ExpireShared *c = command->expire_shared;
    const struct bytes key = check_bytes(c->key);
    struct shared_place p;
    bool due = false;
    if (!find_group_data(a, c->group, &p)) {
        return;
    }
    if (key.n > 0) {
        due = expire_key(a, &p, key);
    } else {
        due = expire_messages(a, &p);
        due = expire_group_data(a, &p) || due;
    }
    if (!due) {
        apply_refuse(a, BATON_CONFLICT, REASON_NOT_DUE, 0);
    }
}

void shared_group_left(struct apply *a, pool_index group)
{
    const struct registry *r = a->r;
    struct shared_place p;
    place_find(r, name_get(&r->names, group_namespace(r, group)->name),
               name_get(&r->names, group_at(r, group)->name), &p);
    ASSERT(p.group == 0);
    if (p.group_data != 0) {
        change_used(a, &p);
    }
}

/* --- Forget --------------------------------------------------------------- */

/* Finds the family's sessions that were opened before that index. Returns
 * their number, or SWEEP_MAX + 1 if there are more than fit. */
static uint32_t sessions_before(const struct registry *r, struct family f,
                                uint64_t index, pool_index out[SWEEP_MAX])
{
    uint32_t n = 0;
    for (pool_index s = family_next(r, f, 0); s != 0;
         s = family_next(r, f, s)) {
        if (session_at(r, s)->id >= index) {
            continue;
        }
        if (n == SWEEP_MAX) {
            return n + 1;
        }
        out[n++] = s;
    }
    return n;
}

/* Comes after the sessions' events, so that it is the last to name the
 * group. */
static struct event *erase_group(struct apply *a, struct shared_place *p)
{
    char digest[DIGEST_TEXT_BYTES];
    if (p->group_data != 0) {
        erase_group_data(a, p);
    }
    digest_group_text(p->namespace_name, p->group_name, digest);
    return change_emit(a, p, EVENT_GROUP_FORGOTTEN, check_bytes(digest));
}

static void forget_data(struct apply *a, const Pb__Path *path)
{
    struct shared_place p;
    place_of_path(a->r, path, &p);
    struct event *e = erase_group(a, &p);
    order_forget(a, &p);
    /* Until then no event has a parent, and older nodes can't erase by one. */
    if (registry_command_version(a->r) >= COMMAND_VERSION_PARENT) {
        e->parent.head = family_of(&p).parent.head;
    }
}

void shared_forget_part(struct apply *a, struct bytes namespace_name,
                        struct bytes group)
{
    struct shared_place p;
    place_find(a->r, namespace_name, group, &p);
    if (p.group == 0 && (p.group_data == 0 ||
                         group_data_at(a->r, p.group_data)->forgetting == 0)) {
        erase_group(a, &p)->cause = CAUSE_FORGOTTEN;
    }
}

/* The Forget is recorded in the group's data, which may exceed the limit:
 * Forget makes space. */
static void forget_in_parts(struct apply *a, struct shared_place *p)
{
    struct registry *r = a->r;
    const uint64_t max =
        min_u64(capacity_shared_pools_bytes(r), shared_bytes_highest(r)) +
        SHARED_FORGET_BYTES;
    const uint64_t before_bytes = r->shared.bytes;
    const uint64_t bytes = shared_has_shares(r)
                               ? r->shared.kept_bytes + place_cost(p)
                               : r->shared.sizes + GROUP_DATA_SIZE;
    if (p->group_data == 0 && bytes > max) {
        apply_refuse(a, BATON_LIMIT, REASON_SHARED_CLUSTER,
                     (int64_t)shared_bytes_limit(r));
        return;
    }
    group_data_need(a, p);
    change_make_space(r, before_bytes);
    group_data_at(r, p->group_data)->forgetting = a->index;
    group_data_at(r, p->group_data)->spared = 0;
    group_data_at(r, p->group_data)->walk_id = 0;
    change_used(a, p);
    a->out->reply.detail = 1;
}

void shared_forget(struct apply *a, const Pb__Command *command)
{
    const Pb__Path *path = command->forget->group;
    pool_index sessions[SWEEP_MAX];
    struct shared_place p;
    place_of_path(a->r, path, &p);
    const uint32_t n = sessions_before(a->r, family_of(&p), a->index, sessions);
    const struct members_part part =
        members_part(a->r, members_first(a->r, &p), a->index);
    if (n > SWEEP_MAX || part.next != 0) {
        forget_in_parts(a, &p);
        return;
    }
    members_erase(a, p.group_name, part, a->index);
    sessions_sort(a->r, sessions, n);
    sessions_close(a, sessions, n, CAUSE_FORGOTTEN);
    forget_data(a, path);
}

/* Skips sessions that ended meanwhile, and those that Forget didn't mean. */
static uint32_t sessions_named(const struct registry *r,
                               const struct shared_place *p,
                               const Pb__SweepGroup *c,
                               pool_index out[SWEEP_MAX])
{
    const struct family f = family_of(p);
    uint32_t n = 0;
    for (size_t i = 0; i < c->n_sessions; i++) {
        const pool_index s = find_session(r, c->sessions[i]);
        bool meant =
            s != 0 &&
            c->sessions[i] < group_data_at(r, p->group_data)->forgetting &&
            family_has(r, f, s);
        for (uint32_t k = 0; k < n; k++) {
            meant = meant && out[k] != s;
        }
        if (meant) {
            out[n++] = s;
        }
    }
    return n;
}

/* New sessions come first in their lists. While clients reconnect, each part of
 * the sweep would pass more of them. */
static void pass_spared(struct registry *r, const struct shared_place *p)
{
    struct group_data *group_data = group_data_at(r, p->group_data);
    const struct family f = family_of(p);
    for (pool_index s = family_next(r, f, family_spared(r, p));
         s != 0 && session_at(r, s)->id > group_data->forgetting;
         s = family_next(r, f, s)) {
        group_data->spared = session_at(r, s)->id;
    }
}

/* Erases the user in one part of the rooms. True: that was the last. */
static bool sweep_rooms(struct apply *a, const struct shared_place *p,
                        const Pb__SweepGroup *c)
{
    const struct registry *r = a->r;
    struct group_data *own = group_data_at(r, p->group_data);
    struct shared_place from = {.group_data = 0};
    pool_index first = members_first(r, p);
    if (first != 0 && c->began == own->forgetting &&
        utf8_is_name(check_bytes(c->from), NAME_BYTES_MAX)) {
        place_find(r, p->namespace_name, check_bytes(c->from), &from);
    }
    /* Otherwise its data has ended since the leader's decision. */
    if (from.group_data != 0 &&
        record_at(r, from.group_data)->born < own->forgetting) {
        first = from.group_data;
    }
    const struct members_part part = members_part(r, first, own->forgetting);
    members_erase(a, p->group_name, part, own->forgetting);
    own->walk_id = part.next == 0 ? 0 : group_data_at(r, part.next)->id;
    return part.next == 0;
}

void shared_sweep(struct apply *a, const Pb__Command *command)
{
    const Pb__SweepGroup *c = command->sweep_group;
    const struct registry *r = a->r;
    pool_index sessions[SWEEP_MAX];
    struct shared_place p;
    if (!find_group_data(a, c->group, &p)) {
        return;
    }
    const uint64_t index = group_data_at(r, p.group_data)->forgetting;
    if (index == 0) {
        apply_refuse(a, BATON_CONFLICT, REASON_NOT_DUE, 0);
        return;
    }
    if (c->n_sessions > SWEEP_MAX) {
        apply_refuse(a, BATON_INVALID, REASON_SESSION, SWEEP_MAX);
        return;
    }
    const uint32_t n = sessions_named(r, &p, c, sessions);
    a->out->reply.detail = n;
    sessions_close(a, sessions, n, CAUSE_FORGOTTEN);
    place_of_path(r, c->group, &p);
    pass_spared(a->r, &p);
    /* Another Forget may have come after the leader's decision. */
    if (c->done && sessions_before(r, family_of(&p), index, sessions) == 0 &&
        sweep_rooms(a, &p, c)) {
        forget_data(a, c->group);
    }
}
