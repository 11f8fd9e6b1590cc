/* How shared data ends: by time (ExpireShared), or by request (Forget and
 * SweepGroup). The Raft leader's commands are checked again here. */
#include "proto/text/utf8.h"
#include "session/check.h"
#include "session/commands.h"
#include "session/shared/change.h"
#include "session/shared/family.h"
#include "session/shared/members.h"
#include "session/shared/order.h"
#include "session/shared/shared.h"
#include "session/table/find.h"

/* The policy's ranges bound the number of items. */
static void erase_shelf(struct apply *a, struct shared_place *p)
{
    struct registry *r = a->r;
    struct shelf *shelf = shelf_at(r, p->shelf);
    while (shelf->versions.n > 0) {
        item_remove(r, shelf->versions.first);
    }
    while (shelf->messages.n > 0) {
        change_drop_oldest_message(r, p->shelf);
    }
    shelf->purged = a->index;
    shelf->forgetting = 0;
    shelf->spared = 0;
    shelf->walk_id = 0;
    if (p->group == 0) {
        shelf_remove(a, p);
    } else {
        change_used(a, p);
    }
}

/* Finds the place of the Raft leader's command. Refuses the command and returns
 * false if it has no shelf. */
static bool find_shelf(struct apply *a, const Pb__Path *path,
                       struct shared_place *out)
{
    uint32_t reason = REASON_NONE;
    if (shared_check_group(path, &reason) != BATON_OK) {
        apply_refuse(a, BATON_INVALID, reason, 0);
        return false;
    }
    place_of_path(a->r, path, out);
    if (out->shelf == 0) {
        apply_refuse(a, BATON_CONFLICT, REASON_NOT_DUE, 0);
    }
    return out->shelf != 0;
}

/* --- time ----------------------------------------------------------------- */

/* Replaces the expired version by a deletion, which remembers its write id. */
static bool expire_key(struct apply *a, const struct shared_place *p,
                       struct bytes key)
{
    struct registry *r = a->r;
    uint8_t names[KEY_BYTES_MAX + NAME_BYTES_MAX];
    const slot s = item_find_key(r, p->shelf, key);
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
    const slot deletion = item_add(r, p->shelf, &seed);
    item_remove(r, s);
    change_trim(r, p, deletion);
    shelf_changed(r, p->shelf);
    a->out->reply.id = a->index;
    change_emit(a, p, EVENT_KEY_DELETED, key)->cause = CAUSE_EXPIRED;
    return true;
}

static bool expire_messages(struct apply *a, const struct shared_place *p)
{
    const struct record_list *list = &shelf_at(a->r, p->shelf)->messages;
    const uint32_t before_n = list->n;
    while (list->n > 0 &&
           item_is_over(item_at(a->r, list->first), a->time_ms)) {
        change_drop_oldest_message(a->r, p->shelf);
    }
    if (list->n < before_n) {
        shelf_changed(a->r, p->shelf);
    }
    return list->n < before_n;
}

/* An empty shelf doesn't wait for its time: a visitor who sent one message
 * would take room for a month. */
static bool expire_shelf(struct apply *a, struct shared_place *p)
{
    struct shelf *shelf = shelf_at(a->r, p->shelf);
    const bool empty = shelf->versions.n == 0 && shelf->messages.n == 0;
    if (shelf->until_ms == 0 || shelf->forgetting != 0 ||
        (!empty && shelf->until_ms > a->time_ms)) {
        return false;
    }
    /* Sessions may have come, or the policy may allow more time by now. */
    const uint64_t until_ms = change_kept_until_ms(a, p);
    if (p->group != 0 || (!empty && until_ms > a->time_ms)) {
        shelf->until_ms = p->group != 0 ? 0 : until_ms;
        shelf_changed(a->r, p->shelf);
        return true;
    }
    erase_shelf(a, p);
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
    if (!find_shelf(a, c->group, &p)) {
        return;
    }
    if (key.n > 0) {
        due = expire_key(a, &p, key);
    } else {
        due = expire_messages(a, &p);
        due = expire_shelf(a, &p) || due;
    }
    if (!due) {
        apply_refuse(a, BATON_CONFLICT, REASON_NOT_DUE, 0);
    }
}

void shared_group_left(struct apply *a, slot group)
{
    const struct registry *r = a->r;
    struct shared_place p;
    place_find(r, name_get(&r->names, group_namespace(r, group)->name),
               name_get(&r->names, group_at(r, group)->name), &p);
    ASSERT(p.group == 0);
    if (p.shelf != 0) {
        change_used(a, &p);
    }
}

/* --- Forget --------------------------------------------------------------- */

/* Finds the family's sessions that were opened before that index. Returns
 * their number, or SWEEP_MAX + 1 if there are more than fit. */
static uint32_t sessions_before(const struct registry *r, struct family f,
                                uint64_t index, slot out[SWEEP_MAX])
{
    uint32_t n = 0;
    for (slot s = family_next(r, f, 0); s != 0; s = family_next(r, f, s)) {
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
    if (p->shelf != 0) {
        erase_shelf(a, p);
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
    if (p.group == 0 &&
        (p.shelf == 0 || shelf_at(a->r, p.shelf)->forgetting == 0)) {
        erase_group(a, &p)->cause = CAUSE_FORGOTTEN;
    }
}

/* The mark needs a shelf. It may exceed the limit: Forget makes room. */
static void forget_in_parts(struct apply *a, struct shared_place *p)
{
    struct registry *r = a->r;
    const uint64_t max =
        min_u64(room_shared_pools_bytes(r), shelf_bytes_highest(r)) +
        SHARED_FORGET_BYTES;
    const uint64_t before_bytes = r->shared.bytes;
    const uint64_t bytes = shared_has_shares(r)
                               ? r->shared.kept_bytes + place_cost(p)
                               : r->shared.sizes + SHELF_SIZE;
    if (p->shelf == 0 && bytes > max) {
        apply_refuse(a, BATON_LIMIT, REASON_SHARED_CLUSTER,
                     (int64_t)shelf_bytes_max(r));
        return;
    }
    shelf_need(a, p);
    change_make_room(r, before_bytes);
    shelf_at(r, p->shelf)->forgetting = a->index;
    shelf_at(r, p->shelf)->spared = 0;
    shelf_at(r, p->shelf)->walk_id = 0;
    change_used(a, p);
    a->out->reply.detail = 1;
}

void shared_forget(struct apply *a, const Pb__Command *command)
{
    const Pb__Path *path = command->forget->group;
    slot sessions[SWEEP_MAX];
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
                               const Pb__SweepGroup *c, slot out[SWEEP_MAX])
{
    const struct family f = family_of(p);
    uint32_t n = 0;
    for (size_t i = 0; i < c->n_sessions; i++) {
        const slot s = find_session(r, c->sessions[i]);
        bool meant = s != 0 &&
                     c->sessions[i] < shelf_at(r, p->shelf)->forgetting &&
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
    struct shelf *shelf = shelf_at(r, p->shelf);
    const struct family f = family_of(p);
    for (slot s = family_next(r, f, family_spared(r, p));
         s != 0 && session_at(r, s)->id > shelf->forgetting;
         s = family_next(r, f, s)) {
        shelf->spared = session_at(r, s)->id;
    }
}

/* Erases the user in one part of the rooms. True: that was the last. */
static bool sweep_rooms(struct apply *a, const struct shared_place *p,
                        const Pb__SweepGroup *c)
{
    const struct registry *r = a->r;
    struct shelf *own = shelf_at(r, p->shelf);
    struct shared_place from = {.shelf = 0};
    slot first = members_first(r, p);
    if (first != 0 && c->began == own->forgetting &&
        utf8_is_name(check_bytes(c->from), NAME_BYTES_MAX)) {
        place_find(r, p->namespace_name, check_bytes(c->from), &from);
    }
    /* Otherwise its shelf has ended since the leader's decision. */
    if (from.shelf != 0 && record_at(r, from.shelf)->born < own->forgetting) {
        first = from.shelf;
    }
    const struct members_part part = members_part(r, first, own->forgetting);
    members_erase(a, p->group_name, part, own->forgetting);
    own->walk_id = part.next == 0 ? 0 : shelf_at(r, part.next)->id;
    return part.next == 0;
}

void shared_sweep(struct apply *a, const Pb__Command *command)
{
    const Pb__SweepGroup *c = command->sweep_group;
    const struct registry *r = a->r;
    slot sessions[SWEEP_MAX];
    struct shared_place p;
    if (!find_shelf(a, c->group, &p)) {
        return;
    }
    const uint64_t index = shelf_at(r, p.shelf)->forgetting;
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
