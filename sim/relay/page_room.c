/* A page in a room. Its tabs are in a membership. The connection around it is
 * its owner's, and has no tabs. That connection listens to the owner's group,
 * and in a second membership to the other room, so that each leak is seen. */
#include <stdio.h>
#include <string.h>

#include "sim/relay/page.h"
#include "sim/relay/room_oracle.h"

enum {
    OUTER,
    MEMBER,
    LISTENER
};

uint32_t page_owner(const struct sim_world *w, uint32_t page)
{
    return page % w->options.users_n;
}

void page_device_name(const struct sim_world *w, uint32_t page, uint32_t user,
                      char out[NAME_BYTES_MAX + 1])
{
    const struct user_name room = relay_user_name(user);
    const struct user_name owner = relay_user_name(page_owner(w, page));
    const struct host_text own = page_oracle_host(SIM_HOST_OF_PAGE(page));
    (void)stpcpy(out, own.text);
    const bool fits =
        !relay_is_room(user) ||
        room_names_device((struct room_member){room.word, owner.word}, own.text,
                          out);
    ASSERT(fits);
}

static uint32_t group_of(const struct sim_page *p, uint32_t number)
{
    static_assert(SIM_ROOMS_MAX == 2, "there is one other room");
    return number == OUTER    ? page_owner(p->process.world, p->process.number)
           : number == MEMBER ? p->user
                              : RELAY_ROOM(p->user == RELAY_ROOM(0));
}

static void say(struct sim_page *p, uint32_t number, const Pb__TabFrame *frame)
{
    struct user_name name = relay_user_name(group_of(p, number));
    Pb__TabFrame inner = *frame;
    Pb__TabRoom room = PB__TAB_ROOM__INIT;
    Pb__TabFrame outer = PB__TAB_FRAME__INIT;
    room.number = number;
    room.join =
        frame->op_case == PB__TAB_FRAME__OP_HELLO ? name.word : room.join;
    room.frame = &inner;
    outer.op_case = PB__TAB_FRAME__OP_ROOM;
    outer.room = &room;
    (void)process_send(&p->process, p->stream,
                       number == OUTER ? &inner.base : &outer.base);
}

void page_room_say(struct sim_page *p, const Pb__TabFrame *frame)
{
    say(p, MEMBER, frame);
}

static void listen_to(struct sim_page *p, uint32_t number, Pb__TabHello hello)
{
    Pb__TabSubscribe subscribe = PB__TAB_SUBSCRIBE__INIT;
    Pb__Cursor cursor = PB__CURSOR__INIT;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    hello.kept = &cursor;
    f.op_case = PB__TAB_FRAME__OP_HELLO;
    f.hello = &hello;
    say(p, number, &f);
    f.op_case = PB__TAB_FRAME__OP_SUBSCRIBE;
    f.subscribe = &subscribe;
    say(p, number, &f);
}

void page_room_greet(struct sim_page *p, uint32_t features)
{
    struct user_name token = relay_user_name(group_of(p, OUTER));
    Pb__TabHello hello = PB__TAB_HELLO__INIT;
    hello.version = 1;
    hello.device = p->browser.device;
    hello.features = features;
    hello.user = (char *)"*";
    const Pb__TabHello without_token = hello;
    hello.token = token.text;
    listen_to(p, OUTER, hello);
    listen_to(p, LISTENER, without_token);
    p->joined_us = p->process.world->now_us;
}

static void overhear(struct sim_page *p, uint32_t number,
                     const Pb__RelayFrame *f)
{
    struct page_oracle *o = page_oracle_of(p);
    const uint32_t group = group_of(p, number);
    if (f->body_case == PB__RELAY_FRAME__BODY_PING) {
        Pb__TabEcho echo = PB__TAB_ECHO__INIT;
        Pb__TabFrame answer = PB__TAB_FRAME__INIT;
        echo.seq = f->ping->seq;
        answer.op_case = PB__TAB_FRAME__OP_ECHO;
        answer.echo = &echo;
        say(p, number, &answer);
    } else if (f->body_case == PB__RELAY_FRAME__BODY_DELIVERY) {
        (void)page_oracle_read_in(o, p, group, codec_bytes(f->delivery->data));
    }
    for (size_t i = 0;
         f->body_case == PB__RELAY_FRAME__BODY_SHARED && i < f->shared->n_keys;
         i++) {
        if (!f->shared->keys[i]->deleted) {
            (void)page_oracle_read_in(o, p, group,
                                      codec_bytes(f->shared->keys[i]->value));
        }
    }
    for (size_t i = 0;
         f->body_case == PB__RELAY_FRAME__BODY_VIEW && i < f->view->n_devices;
         i++) {
        (void)page_oracle_device(o, p, group, f->view->devices[i]->device);
    }
}

const Pb__RelayFrame *page_room_take(struct sim_page *p,
                                     const Pb__RelayFrame *f,
                                     uint32_t *out_closed)
{
    struct sim_world *w = p->process.world;
    if (f->body_case != PB__RELAY_FRAME__BODY_ROOM) {
        overhear(p, OUTER, f);
        return f->body_case == PB__RELAY_FRAME__BODY_GO_AWAY ? f : NULL;
    }
    const Pb__RoomFrame *room = f->room;
    const struct room_seat seat = {group_of(p, OUTER),
                                   group_of(p, room->number)};
    if (room->frame != NULL) {
        room_oracle_inside(w->relays->rooms, seat, p->joined_us);
        w->coverage.page_joins +=
            room->frame->body_case == PB__RELAY_FRAME__BODY_WELCOME;
    }
    if (room->closed == PB__CLOSE_CODE__CLOSE_FORBIDDEN ||
        room->closed == PB__CLOSE_CODE__CLOSE_REMOVED) {
        room_oracle_refused(w->relays->rooms, seat);
        w->coverage.page_removals +=
            room->closed == PB__CLOSE_CODE__CLOSE_REMOVED;
        w->coverage.page_joins_refused +=
            room->closed == PB__CLOSE_CODE__CLOSE_FORBIDDEN;
    }
    if (room->number == MEMBER) {
        *out_closed = room->closed;
        return room->frame;
    }
    if (room->frame != NULL) {
        overhear(p, LISTENER, room->frame);
    }
    return NULL;
}
