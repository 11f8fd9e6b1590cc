/* Starts and ends memberships, and passes their frames to the inner
 * connections. */
#include "relay/hub/rooms/hub_member.h"

#include <stdlib.h>
#include <string.h>

#include "proto/text/canon.h"
#include "relay/hub/hub_inner.h"

/* frames that wait for admissions, in units of the outer connection's queue */
#define HELD_QUEUES 4
/* the cost of a held frame beyond its bytes */
#define HELD_FRAME_BYTES 256u

/* --- ending --------------------------------------------------------------- */

static void tell_closed(struct hub *h, struct browser_conn *outer,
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

static void drop_held(struct membership *m)
{
    struct buffered_frame *f = m->held;
    m->held = f->next;
    m->outer->rooms->held_bytes -= HELD_FRAME_BYTES + f->frame->n;
    hub_packet_drop(f->frame);
    free(f);
}

static void end(struct hub *h, struct membership *m)
{
    struct memberships *all = m->outer->rooms;
    while (m->held != NULL) {
        drop_held(m);
    }
    hub_conn_end(h, m->inner);
    struct membership **at = &all->first;
    while (*at != m) {
        at = &(*at)->next;
    }
    *at = m->next;
    all->n--;
    resource_release(&m->place);
    list_remove(&m->in_ready);
    free(m);
}

/* The tabs must not wait for a slow reader, because a closing connection has no
 * timer. So its answers move to the outer queue, and the rest is lost as with
 * any connection. */
void hub_member_close(struct hub *h, struct membership *m)
{
    const struct browser_conn *c = m->inner;
    ASSERT(c->closing != PB__CLOSE_CODE__CLOSE_NONE);
    for (const struct outgoing *o = c->out == NULL ? NULL
                                                   : c->out->first[HUB_CONTROL];
         o != NULL; o = o->next) {
        struct packet *p = hub_packet_in_room(o->packet, m->number);
        (void)hub_send_packet(h, m->outer, HUB_CONTROL, p);
        hub_packet_drop(p);
    }
    tell_closed(h, m->outer, m->number, (Pb__CloseCode)c->closing,
                c->why == NULL ? "" : c->why);
    end(h, m);
}

void hub_members_end(struct hub *h, struct browser_conn *outer)
{
    struct memberships *all = outer->rooms;
    if (all == NULL) {
        return;
    }
    while (all->first != NULL) {
        end(h, all->first);
    }
    free((void *)(uintptr_t)all->claim.data);
    free(all);
    outer->rooms = NULL;
}

/* --- frames --------------------------------------------------------------- */

static void greet(struct hub *h, struct membership *m,
                  const Pb__TabFrame *frame)
{
    const struct browser_conn *outer = m->outer;
    const struct room_member member = {room_of_group(m->group),
                                       group_name(outer->group->cached)};
    struct token_grant grant = {.scopes = hub_admission_scopes(m->rights)};
    char device[NAME_BYTES_MAX + 1];
    (void)stpcpy(grant.namespace_name, outer->group->ns->name);
    (void)stpcpy(grant.user, m->group);
    (void)stpcpy(grant.device_key, hub_device_key(h, outer->id));
    const bool fits = room_names_device(member, outer->device->name, device);
    ASSERT(fits);
    Pb__TabHello hello = *frame->hello;
    Pb__TabFrame named = *frame;
    hello.device = device;
    named.hello = &hello;
    hub_conn_frame(h, m->inner, &named, &grant);
}

static void pass(struct hub *h, struct membership *m, const Pb__TabFrame *frame)
{
    if (frame->op_case == PB__TAB_FRAME__OP_HELLO) {
        greet(h, m, frame);
    } else if (frame->op_case == PB__TAB_FRAME__OP_TOKEN) {
        hub_conn_close(h, m->inner, PB__CLOSE_CODE__CLOSE_PROTOCOL,
                       "a membership has no token of its own");
    } else {
        hub_conn_frame(h, m->inner, frame, NULL);
    }
}

static void hold(struct hub *h, struct membership *m, const Pb__TabFrame *frame)
{
    struct memberships *all = m->outer->rooms;
    if (all->held_bytes >= (uint64_t)HELD_QUEUES * h->o.queue_bytes) {
        hub_conn_close(h, m->inner, PB__CLOSE_CODE__CLOSE_BUSY,
                       "too many frames wait for rooms: join again later");
        return;
    }
    struct buffered_frame **at = &m->held;
    while (*at != NULL) {
        at = &(*at)->next;
    }
    *at = hub_alloc(sizeof **at);
    (*at)->frame = hub_packet(&frame->base);
    all->held_bytes += HELD_FRAME_BYTES + (*at)->frame->n;
}

static void pass_held(struct hub *h, struct membership *m)
{
    while (m->held != NULL && m->inner->closing == PB__CLOSE_CODE__CLOSE_NONE) {
        void *memory = NULL;
        const Pb__TabFrame *frame =
            hub_unpack_buffered(m->held->frame, &memory);
        if (frame == NULL) {
            hub_conn_close(h, m->inner, PB__CLOSE_CODE__CLOSE_PROTOCOL,
                           "the frame has too many fields");
        } else {
            pass(h, m, frame);
        }
        free(memory);
        drop_held(m);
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
    /* A cluster without shared state has no admissions. */
    if (page == NULL && r->status != BATON_UNSUPPORTED) {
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
    pass_held(h, m);
    if (m->behind) {
        hub_admission_ask(h, m);
    }
    hub_catchup_wake(h, m->inner);
}

/* --- joining -------------------------------------------------------------- */

/* Returns why the connection can't join; CLOSE_NONE: `group` is set. */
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

/* NULL: refused, and the client has its answer. */
static struct membership *join(struct hub *h, struct browser_conn *outer,
                               const Pb__TabRoom *room)
{
    char group[NAME_BYTES_MAX + 1];
    const char *why = "";
    const Pb__CloseCode code = refusal(h, outer, room->join, group, &why);
    if (code != PB__CLOSE_CODE__CLOSE_NONE) {
        tell_closed(h, outer, room->number, code, why);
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
    resource_hold(&h->rooms.memberships, hub_user_of(outer), 1, &m->place);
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
    /* An inner connection pays for its own frames. */
    const bool passes = m != NULL && room->frame != NULL;
    if ((joins && !hub_charge_device(h, outer)) ||
        (!passes && !hub_charge_user(h, outer))) {
        return;
    }
    m = joins ? join(h, outer, room) : m;
    if (m != NULL && room->frame != NULL) {
        (m->rights == 0 ? hold : pass)(h, m, room->frame);
    }
    if (m != NULL && room->leave) {
        end(h, m);
    }
}
