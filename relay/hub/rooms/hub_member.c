/* Starts and ends a device's memberships in rooms, and passes the frame inside
 * each TabRoom to the membership's *inner* connection, which stands for the
 * device in the room. The *outer* connection is the device's real one. Frames
 * are buffered until the user's rights are known. hub_member.h tells the story;
 * its entry is hub_member_frame(), at the end of this file. */
#include "relay/hub/rooms/hub_member.h"

#include <stdlib.h>
#include <string.h>

#include "domain/canon.h"
#include "domain/retry.h"
#include "relay/hub/hub_inner.h"

/* A connection may buffer this many times queue_bytes for all its rooms.
 * Buffered frames haven't passed the rate limit yet, so they need a bound of
 * their own. */
#define BUFFERED_QUEUES 4
/* Each buffered frame costs this much more, which also bounds the number of
 * tiny frames. */
#define FRAME_OVERHEAD_BYTES 256u

/* --- ending --------------------------------------------------------------- */

static void send_closed(struct hub *h, struct browser_conn *outer,
                        uint32_t number, Pb__CloseCode code, const char *why)
{
    Pb__RoomFrame room = PB__ROOM_FRAME__INIT;
    room.number = number;
    room.closed = code;
    room.reason = (char *)why;
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.body_case = PB__RELAY_FRAME__BODY_ROOM;
    frame.room = &room;
    (void)hub_send(h, outer, HUB_CONTROL, &frame);
}

static void drop_first_buffered(struct membership *m)
{
    struct buffered_frame *f = m->buffered;
    m->buffered = f->next;
    m->outer->rooms->buffered_bytes -= FRAME_OVERHEAD_BYTES + f->frame->n;
    hub_packet_drop(f->frame);
    free(f);
}

static void end_membership(struct hub *h, struct membership *m)
{
    struct memberships *all = m->outer->rooms;
    while (m->buffered != NULL) {
        drop_first_buffered(m);
    }
    hub_conn_end(h, m->inner);
    struct membership **at = &all->first;
    while (*at != m) {
        at = &(*at)->next;
    }
    *at = m->next;
    all->n--;
    resource_release(&m->share);
    list_remove(&m->in_ready);
    free(m);
}

/* The membership ends at once, even if its client reads slowly: a closing
 * connection has no timer that would end its silent tabs. So its control frames
 * move to the outer queue, and its other frames are lost as with any
 * connection. */
void hub_member_close(struct hub *h, struct membership *m)
{
    struct browser_conn *c = m->inner;
    ASSERT(conn_is_closing(c));
    while (c->out != NULL && c->out->lists[HUB_CONTROL].n > 0) {
        bool made_space;
        struct packet *inner = hub_queue_take(h, c, &made_space);
        struct packet *p = hub_packet_of(hub_packet_in_room(inner, m->number));
        hub_packet_drop(inner);
        (void)hub_send_packet(h, m->outer, HUB_CONTROL, p);
        hub_packet_drop(p);
    }
    const Pb__CloseCode code = (Pb__CloseCode)c->closing;
    const char *why = c->close_reason == NULL ? "" : c->close_reason;
    hub_report_room(h, m->outer, room_of_group(m->group), code, why);
    send_closed(h, m->outer, m->number, code, why);
    end_membership(h, m);
}

void hub_members_end(struct hub *h, struct browser_conn *outer)
{
    struct memberships *all = outer->rooms;
    if (all == NULL) {
        return;
    }
    while (all->first != NULL) {
        end_membership(h, all->first);
    }
    free((void *)(uintptr_t)all->claim.data);
    free(all);
    outer->rooms = NULL;
}

/* --- frames --------------------------------------------------------------- */

/* A membership's hello has no token, so this makes its claims from the rights
 * in the room. The device's name is made from the verified user, so that no
 * member can pose as another. */
static void pass_hello(struct hub *h, struct membership *m,
                       const Pb__TabFrame *frame)
{
    const struct browser_conn *outer = m->outer;
    const struct room_member member = {room_of_group(m->group),
                                       group_name(outer->group->cached)};
    struct token_grant token = {.scopes = hub_admission_scopes(m->rights)};
    char device[NAME_BYTES_MAX + 1];
    (void)stpcpy(token.namespace_name, outer->group->ns->name);
    /* A token's `user` names the group to join, which here is the room. */
    (void)stpcpy(token.user, m->group);
    (void)stpcpy(token.device_key, hub_device_key(h, outer->id));
    const bool fits = room_names_device(member, outer->device->name, device);
    ASSERT(fits);
    Pb__TabHello hello = *frame->hello;
    Pb__TabFrame named = *frame;
    hello.device = device;
    named.hello = &hello;
    hub_conn_frame(h, m->inner, &named, &token);
}

static void pass_frame(struct hub *h, struct membership *m,
                       const Pb__TabFrame *frame)
{
    if (frame->op_case == PB__TAB_FRAME__OP_HELLO) {
        pass_hello(h, m, frame);
    } else if (frame->op_case == PB__TAB_FRAME__OP_TOKEN) {
        hub_conn_close(h, m->inner, PB__CLOSE_CODE__CLOSE_PROTOCOL,
                       "a membership has no token of its own");
    } else {
        hub_conn_frame(h, m->inner, frame, NULL);
    }
}

static void buffer_frame(struct hub *h, struct membership *m,
                         const Pb__TabFrame *frame)
{
    struct memberships *all = m->outer->rooms;
    if (all->buffered_bytes >= (uint64_t)BUFFERED_QUEUES * h->o.queue_bytes) {
        hub_conn_close(h, m->inner, PB__CLOSE_CODE__CLOSE_BUSY,
                       "too many frames wait for rooms: join again later");
        return;
    }
    struct buffered_frame **at = &m->buffered;
    while (*at != NULL) {
        at = &(*at)->next;
    }
    *at = hub_alloc(sizeof **at);
    (*at)->frame = hub_packet(&frame->base);
    all->buffered_bytes += FRAME_OVERHEAD_BYTES + (*at)->frame->n;
}

static void pass_buffered(struct hub *h, struct membership *m)
{
    while (m->buffered != NULL && !conn_is_closing(m->inner)) {
        void *memory = NULL;
        const Pb__TabFrame *frame =
            hub_unpack_buffered(m->buffered->frame, &memory);
        if (frame == NULL) {
            hub_conn_close(h, m->inner, PB__CLOSE_CODE__CLOSE_PROTOCOL,
                           "the frame has too many fields");
        } else {
            pass_frame(h, m, frame);
        }
        free(memory);
        drop_first_buffered(m);
    }
}

void hub_member_read(struct hub *h, const struct pending_call *call,
                     const struct baton_reply *r, const Pb__SharedResult *page)
{
    struct membership *m = hub_admission_member(h, call);
    if (m == NULL) {
        return;
    }
    if (status_is_temporary(r->status)) {
        (void)hub_call_again(h, call);
        return;
    }
    m->reading = false;
    /* A cluster without shared state has no admissions, the keys by which a
     * backend gives rights in a room. */
    if (page == NULL && r->status != BATON_UNSUPPORTED) {
        hub_conn_note_end(m->inner, END_REASON(REFUSED));
        hub_conn_close(h, m->inner, PB__CLOSE_CODE__CLOSE_BUSY, r->message);
        return;
    }
    m->has_admission =
        page != NULL && page->n_keys > 0 && !page->keys[0]->deleted;
    if (m->has_admission) {
        m->admitted =
            (uint8_t)room_rights_read(codec_bytes(page->keys[0]->value));
    }
    hub_admission_judge(h, m);
    pass_buffered(h, m);
    /* The admission may have changed again during this read. */
    if (m->behind) {
        hub_admission_ask(h, m);
    }
    /* Reads of the room's state and stored messages have waited for the
     * rights. */
    hub_catchup_wake(h, m->inner);
}

/* --- joining -------------------------------------------------------------- */

/* Returns why the connection can't join the room. With CLOSE_NONE it can, and
 * `group` has the name of the room's group. */
static Pb__CloseCode refusal(struct hub *h, const struct browser_conn *outer,
                             const char *room, char group[NAME_BYTES_MAX + 1],
                             const char **why)
{
    *why = "a room's name has at most 117 bytes";
    if (!room_group(room, group)) {
        return PB__CLOSE_CODE__CLOSE_ROOMS;
    }
    *why = hub_name_error(h, "room", room);
    if (*why == NULL && !hub_name_is_canonical(group)) {
        *why = "a room's name can't begin with this character";
    }
    if (*why != NULL) {
        return PB__CLOSE_CODE__CLOSE_PROTOCOL;
    }
    *why = "the name of a user in a room has at most 111 bytes";
    if (strlen(group_name(outer->group->cached)) > ROOM_USER_BYTES_MAX) {
        return PB__CLOSE_CODE__CLOSE_ROOMS;
    }
    *why = "a device is in at most 100 rooms: leave one first";
    if (outer->rooms != NULL && outer->rooms->n >= ROOMS_PER_DEVICE_MAX) {
        return PB__CLOSE_CODE__CLOSE_ROOMS;
    }
    *why = "this relay has too many memberships (memberships-max)";
    return resource_allows(&h->rooms.memberships, hub_user_of(outer), 1)
               ? PB__CLOSE_CODE__CLOSE_NONE
               : PB__CLOSE_CODE__CLOSE_BUSY;
}

/* Creates the membership, and asks for its admission. NULL: the join is
 * refused, and the client has its answer. */
static struct membership *join(struct hub *h, struct browser_conn *outer,
                               const Pb__TabRoom *room)
{
    char group[NAME_BYTES_MAX + 1];
    const char *why = "";
    const Pb__CloseCode code = refusal(h, outer, room->join, group, &why);
    if (code != PB__CLOSE_CODE__CLOSE_NONE) {
        hub_report_room(h, outer, room->join, code, why);
        send_closed(h, outer, room->number, code, why);
        return NULL;
    }
    struct memberships *all = hub_memberships(outer);
    const size_t n = strlen(group) + 1;
    struct membership *m = hub_alloc(sizeof *m + n);
    memcpy(m->group, group, n);
    room_names_admission(
        (struct room_member){room->join, group_name(outer->group->cached)},
        m->key);
    m->number = room->number;
    m->outer = outer;
    m->inner = hub_conn_make(h, m);
    m->next = all->first;
    all->first = m;
    all->n++;
    resource_hold(&h->rooms.memberships, hub_user_of(outer), 1, &m->share);
    hub_admission_ask(h, m);
    return m;
}

void hub_member_frame(struct hub *h, struct browser_conn *outer,
                      const Pb__TabRoom *room)
{
    const bool joins = room->join[0] != '\0';
    struct membership *m = hub_first_member(outer);
    while (m != NULL && m->number != room->number) {
        m = m->next;
    }
    if (room->number == 0 || (joins && m != NULL)) {
        hub_conn_close(h, outer, PB__CLOSE_CODE__CLOSE_PROTOCOL,
                       "a membership's number must not be 0 or in use");
        return;
    }
    /* The inner connection counts the frames that reach it against the rate
     * limits. Joins and all other TabRooms are counted here. */
    const bool passes = m != NULL && room->frame != NULL;
    if ((joins && !hub_charge_device(h, outer)) ||
        (!passes && !hub_charge_user(h, outer))) {
        return;
    }
    m = joins ? join(h, outer, room) : m;
    if (m != NULL && room->frame != NULL) {
        /* The rights are 0 until the cluster has answered the read of the
         * admission. */
        if (m->rights == 0) {
            buffer_frame(h, m, room->frame);
        } else {
            pass_frame(h, m, room->frame);
        }
    }
    if (m != NULL && room->leave) {
        hub_conn_note_end(m->inner, END_REASON(CLOSED));
        end_membership(h, m);
    }
}
