/* Turns the cluster's events, and its lists of sessions and leaders, into the
 * server-sent events of /v1/watch (change.h). docs/reference/watch.md lists
 * their fields.
 *
 * A change that describes a current leader or tab is a *row*, until a change
 * with the same key replaces it. The identifying fields come first in the JSON,
 * so the key is a prefix of the text, such as:
 *
 *   {"type":"leader","user":"ann","scope":"group"
 *
 * When a worker's session ends, the cluster sends one event, and the relay adds
 * a *vacancy* for each of the worker's partitions: a `leader` event without a
 * holder. */
#include "relay/api/watch/change.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/names/slot_names.h"
#include "domain/partition.h"
#include "domain/reasons.h"
#include "domain/room.h"
#include "relay/api/watch/change_stream.h"
#include "util/text/json.h"

/* Space for the lines before the JSON, and for the frame's end. */
#define AROUND_BYTES (CHANGE_ID_BYTES + 48)

/* A change whose JSON is still being written. finish() copies it into a struct
 * stream_change of the exact size, where the fields are explained. */
struct draft {
    struct json_writer w;
    enum change_type type;
    uint64_t user;
    size_t key_n;
    bool is_row;
    /* For a worker's end: the set of its partitions, and its group's name. */
    struct bytes vacated;
    const char *name;
    char json[CHANGE_FRAME_BYTES_MAX - AROUND_BYTES];
};

/* `user` is the name of a user's or a room's group; NULL: the event has
 * none. */
static void begin(struct draft *d, enum change_type type, const char *user)
{
    d->type = type;
    d->user = user != NULL ? change_user(user) : 0;
    d->key_n = 0;
    d->is_row = false;
    d->vacated = (struct bytes){NULL, 0};
    json_init(&d->w, d->json, sizeof d->json);
    json_object_begin(&d->w);
    json_put_text(&d->w, "type", change_type_name(type));
    if (user != NULL) {
        const char *room = room_of_group(user);
        json_put_text(&d->w, room != NULL ? "room" : "user",
                      room != NULL ? room : user);
    }
}

/* Allocates the change. Its `frame` has these parts, the last two only for a
 * worker's end, where change_vacancy() needs them:
 *
 *   head | JSON | 2 line feeds | set of partitions | group's name */
static struct stream_change *finish(struct draft *d, struct event_cursor cursor)
{
    char id[CHANGE_ID_BYTES];
    char head[AROUND_BYTES];
    if (d->type != CHANGE_RESET) {
        json_put_number(&d->w, "revision", cursor.revision);
    }
    json_object_end(&d->w);
    const size_t json_n = json_finish(&d->w);
    ASSERT(json_n > 0);
    event_cursor_write(cursor, id);
    const size_t head_n =
        (size_t)snprintf(head, sizeof head, "id: %s\nevent: %s\ndata: ", id,
                         change_type_name(d->type));
    const size_t name_n = d->vacated.n > 0 ? strlen(d->name) + 1 : 0;
    struct stream_change *c =
        malloc(sizeof *c + head_n + json_n + 2 + d->vacated.n + name_n);
    ASSERT(c != NULL);
    *c = (struct stream_change){
        .cursor = cursor,
        .user = d->user,
        .type = d->type,
        .is_row = d->is_row,
        .vacated_n = (uint16_t)d->vacated.n,
        .id_n = (uint16_t)(strcspn(head, "\n") + 1),
        .json_at = (uint16_t)head_n,
        .key_n = (uint16_t)d->key_n,
        .n = (uint16_t)(head_n + json_n + 2),
    };
    memcpy(c->frame, head, head_n);
    memcpy(c->frame + head_n, d->json, json_n);
    memset(c->frame + head_n + json_n, '\n', 2);
    if (d->vacated.n > 0) {
        memcpy(c->frame + c->n, d->vacated.data, d->vacated.n);
        memcpy(c->frame + c->n + d->vacated.n, d->name, name_n);
    }
    return c;
}

/* An empty name becomes null. */
static void put_name(struct draft *d, const char *key, const char *name)
{
    json_key(&d->w, key);
    if (name[0] == 0) {
        json_nothing(&d->w);
    } else {
        json_cstring(&d->w, name);
    }
}

/* --- the types of events -------------------------------------------------- */

/* The tab that an event is about. `user` is the name of its group, which may be
 * a room's. group_scope says whether the event concerns the group's baton or
 * the device's. */
struct change_subject {
    const char *user;
    const char *device;
    const char *tab;
    uint64_t session;
    bool group_scope;
};

/* In a room, also writes the tab's member. That field isn't called `user`, so
 * that no reader takes a room's event for an event of that user's own group. */
static void put_tab(struct draft *d, struct change_subject who)
{
    const struct bytes member = room_member_in(who.user, who.device);
    if (member.n > 0) {
        json_key(&d->w, "member");
        json_text(&d->w, member);
    }
    put_name(d, "tab", who.tab);
}

/* Names an event's baton and its tab. A group has one leader, whichever device
 * that is on, so the device belongs to the key only for a device's baton. */
static void put_scope(struct draft *d, struct change_subject who)
{
    json_put_text(&d->w, "scope", who.group_scope ? "group" : "device");
    const size_t scope_n = d->w.n;
    put_name(d, "device", who.device);
    if (d->type != CHANGE_FALSE_CLAIM) {
        d->key_n = who.group_scope ? scope_n : d->w.n;
    }
    put_tab(d, who);
}

/* With `epoch` 0, the scope is vacant, and the change removes its row. */
static void put_holder(struct draft *d, struct change_subject who,
                       uint64_t epoch)
{
    put_scope(d, who);
    json_put_number(&d->w, "session", who.session);
    json_put_number(&d->w, "epoch", epoch);
    d->is_row = epoch != 0;
}

static void draft_leader(struct draft *d, struct change_subject who,
                         uint64_t epoch)
{
    begin(d, CHANGE_LEADER, who.user);
    put_holder(d, who, epoch);
}

/* With session 0, the role is vacant. The history may have erased the names. */
static void draft_role(struct draft *d, const Pb__RoleHolder *role)
{
    static const Pb__Contender erased = PB__CONTENDER__INIT;
    const Pb__Contender *c =
        role->contender != NULL ? role->contender : &erased;
    const bool is_held = role->session != 0;
    const struct change_subject who = {
        role->group, is_held || c->per_device ? c->device : "",
        is_held ? c->tab : "", role->session, !c->per_device};
    begin(d, CHANGE_ROLE, role->group);
    json_put_text(&d->w, "role", c->pool);
    put_holder(d, who, is_held ? role->epoch : 0);
}

/* who.device holds the partition's name, unless the history has erased it. */
static void draft_partition(struct draft *d, struct change_subject who,
                            uint64_t epoch)
{
    uint32_t partition = 0;
    draft_leader(d, who, epoch);
    if (partition_number(who.device, &partition)) {
        json_put_number(&d->w, "partition", partition);
    }
}

static void draft_presence(struct draft *d, struct change_subject who,
                           const char *status)
{
    begin(d, CHANGE_PRESENCE, who.user);
    put_name(d, "device", who.device);
    put_tab(d, who);
    d->key_n = d->w.n;
    json_put_number(&d->w, "session", who.session);
    json_put_text(&d->w, "status", status);
    d->is_row = strcmp(status, "offline") != 0;
}

static void put_device_key(struct draft *d, const Pb__Event *e)
{
    if (e->device_key[0] != 0) {
        json_put_text(&d->w, "device_key", e->device_key);
    }
}

static void draft_end(struct draft *d, struct change_subject who,
                      const Pb__Event *e)
{
    draft_presence(d, who, "offline");
    d->vacated.data = e->vacated.data;
    d->vacated.n = min_u64(e->vacated.len, PARTITION_SET_BYTES);
    d->name = who.user;
}

static void draft_state(struct draft *d, const Pb__Event *e)
{
    begin(d, CHANGE_STATE, e->group);
    put_name(d, "key", e->text);
    json_put_flag(&d->w, "deleted", e->kind == PB__EVENT_KIND__KEY_DELETED);
}

static void draft_message(struct draft *d, const Pb__Event *e)
{
    begin(d, CHANGE_MESSAGE, e->group);
    put_name(d, "sender", e->sender);
    put_tab(d, (struct change_subject){.user = e->group,
                                       .device = e->sender,
                                       .tab = e->sender_tab});
    json_put_number(&d->w, "session", e->sender_session);
    json_put_text(&d->w, "kind", e->text);
    json_put_id(&d->w, "message_id", e->message_id);
    put_device_key(d, e);
}

/* In a rejected claim's event, previous_epoch is the claimed epoch, and
 * previous_session is the real holder, if there is one. */
static void draft_claim(struct draft *d, struct change_subject who,
                        const Pb__Event *e)
{
    begin(d, CHANGE_FALSE_CLAIM, who.user);
    if (e->contender != NULL) {
        json_put_text(&d->w, "role", e->contender->pool);
    }
    put_scope(d, who);
    json_put_number(&d->w, "epoch", e->previous_epoch);
    json_put_number(&d->w, "current_epoch",
                    e->previous_session != 0 ? e->epoch : 0);
}

/* Returns false if readers don't see this event. */
static bool draft_event(struct draft *d, const Pb__Event *e)
{
    const struct change_subject who = {e->group, e->device, e->tab, e->session,
                                       e->group_scope};
    switch ((int)e->kind) {
    case PB__EVENT_KIND__GRANTED:
        draft_leader(d, who, e->epoch);
        return true;
    case PB__EVENT_KIND__VACATED:
        draft_leader(d, who, 0);
        return true;
    case PB__EVENT_KIND__PARTITION_GRANTED:
        draft_partition(d, who, e->epoch);
        return true;
    case PB__EVENT_KIND__PARTITION_CHANGED:
        /* With a holder, the event is a request to yield or the end of a wait,
         * and the leader stays the same. */
        draft_partition(d, who, 0);
        return e->session == 0;
    case PB__EVENT_KIND__ROLE_CHANGED:
        draft_role(d, &(Pb__RoleHolder){.group = e->group,
                                        .contender = e->contender,
                                        .session = e->session,
                                        .epoch = e->epoch});
        return true;
    case PB__EVENT_KIND__SESSION_OPENED:
    case PB__EVENT_KIND__SESSION_ATTACHED:
        draft_presence(d, who, "online");
        put_device_key(d, e);
        return true;
    case PB__EVENT_KIND__SESSION_DETACHED:
        draft_presence(d, who, "away");
        return true;
    case PB__EVENT_KIND__SESSION_CLOSED:
        draft_end(d, who, e);
        return true;
    case PB__EVENT_KIND__KEY_SET:
    case PB__EVENT_KIND__KEY_DELETED:
        draft_state(d, e);
        /* Readers don't see the keys that the relay stores for itself. */
        return strncmp(e->text, HUB_OWN_KEYS, strlen(HUB_OWN_KEYS)) != 0;
    case PB__EVENT_KIND__MESSAGE_KEPT:
        draft_message(d, e);
        return true;
    case PB__EVENT_KIND__CLAIM_REJECTED:
        draft_claim(d, who, e);
        return true;
    case PB__EVENT_KIND__GROUP_FORGOTTEN:
        begin(d, CHANGE_FORGOTTEN, e->group);
        return true;
    default:
        return false;
    }
}

/* An older cluster records no reasons. */
static void put_reasons(struct draft *d, const Pb__Event *e)
{
    if (e->end_reason != END_REASON(NONE)) {
        json_put_text(&d->w, "end_reason", end_reason_name(e->end_reason));
    }
    if (e->win_reason != WIN_REASON(NONE)) {
        json_put_text(&d->w, "win_reason", win_reason_name(e->win_reason));
    }
}

/* --- events and rows of the cluster --------------------------------------- */

/* True for the group of a user or a room; false for a slot's group, or an
 * erased name. */
static bool is_user(const char *group)
{
    return group[0] != 0 && !slot_names_is_group(group);
}

bool change_is_erased(const Pb__Event *e)
{
    struct draft d;
    return e->group[0] == 0 && draft_event(&d, e);
}

struct stream_change *change_of_event(const Pb__Event *e,
                                      struct event_cursor cursor)
{
    struct draft d;
    if (!is_user(e->group) || !draft_event(&d, e)) {
        return NULL;
    }
    put_reasons(&d, e);
    return finish(&d, cursor);
}

struct stream_change *change_of_session(const Pb__SessionInfo *row,
                                        uint64_t revision)
{
    struct draft d;
    if (!is_user(row->group)) {
        return NULL;
    }
    draft_presence(&d,
                   (struct change_subject){row->group, row->device, row->tab,
                                           row->session, false},
                   row->detached ? "away" : "online");
    return finish(&d, (struct event_cursor){.revision = revision});
}

struct stream_change *change_of_scope(const Pb__LeaderResult *row)
{
    struct draft d;
    if (row->scope == NULL || !is_user(row->scope->group)) {
        return NULL;
    }
    const bool group_scope = row->scope->device[0] == 0;
    const struct change_subject who = {
        row->scope->group, group_scope ? row->device : row->scope->device,
        row->tab, row->session, group_scope};
    draft_leader(&d, who, row->session != 0 ? row->epoch : 0);
    /* An epoch is the revision of its grant. */
    return finish(&d, (struct event_cursor){.revision = row->epoch});
}

struct stream_change *change_of_role(const Pb__RoleHolder *row)
{
    struct draft d;
    if (!is_user(row->group)) {
        return NULL;
    }
    draft_role(&d, row);
    return finish(&d, (struct event_cursor){.revision = row->epoch});
}

struct stream_change *change_of_partition(const Pb__SessionInfo *worker,
                                          const Pb__HeldPartition *held)
{
    struct draft d;
    char name[PARTITION_NAME_BYTES];
    if (!is_user(worker->group) || held->partition >= PARTITIONS_MAX) {
        return NULL;
    }
    (void)partition_name(held->partition, name);
    draft_partition(&d,
                    (struct change_subject){worker->group, name, worker->tab,
                                            worker->session, false},
                    held->epoch);
    return finish(&d, (struct event_cursor){.revision = held->epoch});
}

struct stream_change *change_vacancy(const struct stream_change *end,
                                     uint32_t vacancy)
{
    struct draft d;
    char name[PARTITION_NAME_BYTES];
    /* finish() has put the set of partitions behind the event's text, and the
     * group's name behind the set. */
    const char *set = end->frame + end->n;
    const uint32_t partition = partition_set_next(
        (struct bytes){(const uint8_t *)set, end->vacated_n}, vacancy);
    if (partition == PARTITIONS_MAX) {
        return NULL;
    }
    struct event_cursor cursor = end->cursor;
    /* 0 stands for the worker's end itself. The next search also begins at this
     * number. */
    cursor.vacancy = partition + 1;
    (void)partition_name(partition, name);
    draft_partition(
        &d, (struct change_subject){set + end->vacated_n, name, "", 0, false},
        0);
    return finish(&d, cursor);
}

struct stream_change *change_reset(const char *reason)
{
    struct draft d;
    begin(&d, CHANGE_RESET, NULL);
    json_put_text(&d.w, "reason", reason);
    return finish(&d, (struct event_cursor){0});
}

struct stream_change *change_synced(struct event_cursor cursor)
{
    struct draft d;
    begin(&d, CHANGE_SYNCED, NULL);
    return finish(&d, cursor);
}
