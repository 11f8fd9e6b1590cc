#include "sim/relay/room_oracle.h"

#include <stdlib.h>
#include <string.h>

#include "sim/relay/page.h"

struct seat_seen {
    char key[ROOM_ADMISSION_KEY_BYTES];
    uint64_t written; /* revision of the key's last event */
    bool ever_removed;
    uint64_t barred_us; /* it has surely had no right since; UINT64_MAX: it may
                           have one */
};

struct room_oracle {
    struct sim_world *world;
    struct seat_seen seats[SIM_USERS_MAX * SIM_ROOMS_MAX];
};

static struct room_seat seat_at(uint32_t at)
{
    return (struct room_seat){at / SIM_ROOMS_MAX,
                              RELAY_ROOM(at % SIM_ROOMS_MAX)};
}

static struct seat_seen *seen_of(struct room_oracle *o, struct room_seat s)
{
    ASSERT(!relay_is_room(s.user));
    ASSERT(relay_is_room(s.room));
    return &o->seats[s.user * SIM_ROOMS_MAX + s.room - RELAY_ROOM(0)];
}

void room_seat_key(struct room_seat s, char out[ROOM_ADMISSION_KEY_BYTES])
{
    const struct user_name room = relay_user_name(s.room);
    const struct user_name user = relay_user_name(s.user);
    room_names_admission((struct room_member){room.word, user.word}, out);
}

struct room_oracle *room_oracle_new(struct sim_world *w)
{
    struct room_oracle *o = calloc(1, sizeof *o);
    ASSERT(o != NULL);
    o->world = w;
    for (uint32_t at = 0; at < countof(o->seats); at++) {
        room_seat_key(seat_at(at), o->seats[at].key);
        o->seats[at].barred_us =
            room_seat_is_claimed(seat_at(at)) ? UINT64_MAX : 0;
    }
    return o;
}

/* A Forget deletes a removal. It may take several entries, so an admission
 * counts beyond it. */
void room_oracle_command(struct room_oracle *o, const Pb__Command *c,
                         uint64_t revision)
{
    for (uint32_t at = 0; at < countof(o->seats); at++) {
        struct seat_seen *s = &o->seats[at];
        const bool puts = s->written == revision;
        const bool restores =
            c->op_case == PB__COMMAND__OP_FORGET &&
            room_seat_is_claimed(seat_at(at)) &&
            strcmp(c->forget->group->group,
                   relay_user_name(seat_at(at).user).text) == 0;
        const bool removes =
            puts && room_rights_read(codec_bytes(c->put_key->value)) == 0;
        if (removes) {
            s->ever_removed = true;
            s->barred_us = min_u64(s->barred_us, o->world->now_us);
        } else if (puts || restores) {
            s->barred_us = UINT64_MAX;
        }
    }
}

void room_oracle_event(struct room_oracle *o, const Pb__Event *e)
{
    for (uint32_t at = 0; at < countof(o->seats); at++) {
        struct seat_seen *s = &o->seats[at];
        if (e->kind == PB__EVENT_KIND__KEY_SET &&
            strcmp(e->text, s->key) == 0) {
            s->written = e->revision;
        }
    }
}

void room_oracle_recovered(struct room_oracle *o, uint64_t revision)
{
    for (uint32_t at = 0; at < countof(o->seats); at++) {
        if (o->seats[at].written > revision) {
            o->seats[at].barred_us = UINT64_MAX;
            o->world->coverage.pages_across_recovery++;
        }
    }
}

void room_oracle_inside(struct room_oracle *o, struct room_seat s,
                        uint64_t asked_us)
{
    const uint64_t barred_us = seen_of(o, s)->barred_us;
    if (barred_us < asked_us) {
        sim_world_fail(o->world, SIM_UNSAFE, "P8",
                       "u%u gets into %s by a join at %.3f s, and has had no "
                       "right since %.3f s",
                       s.user, relay_user_name(s.room).word,
                       (double)asked_us / SIM_S, (double)barred_us / SIM_S);
    }
}

void room_oracle_refused(struct room_oracle *o, struct room_seat s)
{
    if (room_seat_is_claimed(s) && !seen_of(o, s)->ever_removed) {
        sim_world_fail(o->world, SIM_UNSAFE, "P8",
                       "u%u is put out of %s, though its token names that room",
                       s.user, relay_user_name(s.room).word);
    }
}

bool room_oracle_converged(struct room_oracle *o, bool last)
{
    for (uint32_t i = 0; i < o->world->options.pages_n; i++) {
        const struct sim_page *p = page_at(o->world, i);
        if (!relay_is_room(p->user) ||
            seen_of(o, (struct room_seat){page_owner(o->world, i), p->user})
                    ->barred_us == UINT64_MAX) {
            continue;
        }
        if (last) {
            sim_world_fail(
                o->world, SIM_NOT_LIVE, "P8",
                "a path works, but p%u is still in %s without a right", i,
                relay_user_name(p->user).word);
        }
        return false;
    }
    return true;
}
