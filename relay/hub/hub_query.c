/* Look-ups and checks of names that all features of the hub need, such as a
 * connection by its id or a tab by its number. They call no other file of the
 * hub, so any file can use them without making a circle. hub_inner.h and hub.h
 * have the contracts. */
#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>

#include "domain/canon.h"
#include "relay/hub/hub_inner.h"

struct browser_conn *hub_conn_of(const struct hub *h, hub_conn id)
{
    return id == 0 || id > h->ids_n ? NULL : h->conns[id];
}

struct membership *hub_first_member(const struct browser_conn *c)
{
    return c->is_member || c->rooms == NULL ? NULL : c->rooms->first;
}

/* In a room, c->group is the room. The user's own group is that of the *outer*
 * connection, the device's real one. */
struct share_owner hub_user_of(const struct browser_conn *c)
{
    const struct hub_group *g =
        c->is_member ? c->member->outer->group : c->group;
    return (struct share_owner){g->ns->name, group_name(g->cached)};
}

struct tab *hub_tab_of(const struct browser_conn *c, uint32_t number)
{
    struct tab *t = c->tabs;
    while (t != NULL && t->number != number) {
        t = t->conn_next;
    }
    return t;
}

/* Levels count from 1, and the array from 0. */
struct lead *hub_lead_of(struct tab *t, Pb__Level level)
{
    return level == PB__LEVEL__LEVEL_DEVICE || level == PB__LEVEL__LEVEL_GROUP
               ? &t->lead[level - 1]
               : NULL;
}

uint64_t hub_wall_ms(const struct hub *h)
{
    return (uint64_t)(h->wall_offset_ms + (int64_t)h->now_ms);
}

const char *hub_name_error(struct hub *h, const char *whose, const char *name)
{
    uint8_t buffer[NAME_BYTES_MAX + 1];
    char detail[CANON_FAULT_BYTES];
    struct canon_fault error;
    if (canon_name(codec_text(name),
                   (struct canon_buffer){buffer, sizeof buffer}, &error)
            .data != NULL) {
        return NULL;
    }
    if (canon_fault_text(error, detail, sizeof detail) > 0) {
        (void)snprintf(h->text, sizeof h->text, "a %s's name has %s", whose,
                       detail);
    } else {
        (void)snprintf(h->text, sizeof h->text,
                       "a %s's name has 1 to 128 bytes, without / and control "
                       "characters",
                       whose);
    }
    return h->text;
}

bool hub_name_is_canonical(const char *name)
{
    uint8_t buffer[NAME_BYTES_MAX + 1];
    struct canon_fault error;
    const struct bytes form = canon_name(
        codec_text(name), (struct canon_buffer){buffer, sizeof buffer}, &error);
    return form.data != NULL && bytes_same(form, codec_text(name));
}

/* The hash is cryptographic, because a room's member chooses `id`, and could
 * otherwise aim at another member's number. The result is cut to the bits that
 * JavaScript holds exactly. The lowest bit is set, since 0 means "none". */
uint64_t hub_id_for_cluster(const struct hub_group *g, const char *device,
                            uint64_t id)
{
    if (!g->is_room || id == 0) {
        return id;
    }
    uint8_t both[sizeof id + NAME_BYTES_MAX + 1];
    uint8_t hash[SHA256_DIGEST_LENGTH];
    const size_t n = strlen(device);
    ASSERT(n <= NAME_BYTES_MAX);
    memcpy(both, &id, sizeof id);
    memcpy(both + sizeof id, device, n + 1);
    memcpy(&id, SHA256(both, sizeof id + n, hash), sizeof id);
    return id >> (64 - HUB_ID_BITS) | 1;
}

const char *hub_device_key(const struct hub *h, hub_conn c)
{
    const char *key = map_get(&h->device_keys, c);
    return key != NULL ? key : "";
}

void hub_receiver_of(const char *group, const Pb__KeptMessage *m,
                     char out[NAME_BYTES_MAX + 1])
{
    /* With TARGET_USER, to_device holds a user's name. Otherwise it may name a
     * device, whose name in a room contains its user's. */
    const struct bytes user = m->target == PB__TARGET__TARGET_USER
                                  ? codec_text(m->to_device)
                                  : room_member_in(group, m->to_device);
    const size_t n = min_u64(user.n, NAME_BYTES_MAX);
    if (n > 0) {
        memcpy(out, user.data, n);
    }
    out[n] = '\0';
}
