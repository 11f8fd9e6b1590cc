/* Decides what a user may do in a room, and expels a member who has lost the
 * right to be there. A membership links the device's real, *outer* connection
 * with an *inner* connection in the room (hub_member.h).
 *
 * Rights have two sources. The *admission* is a key that the app's backend
 * writes into the user's shared state (client/names/room_names.h). If that key
 * doesn't exist, the *claim* baton_rooms in the user's token decides. */
#include <stdlib.h>
#include <string.h>

#include "relay/hub/hub_inner.h"
#include "relay/token/token_rooms.h"

struct memberships *hub_memberships(struct browser_conn *outer)
{
    ASSERT(!outer->is_member);
    if (outer->rooms == NULL) {
        outer->rooms = hub_alloc(sizeof *outer->rooms);
        list_init(&outer->rooms->ready);
    }
    return outer->rooms;
}

/* --- rights --------------------------------------------------------------- */

uint32_t hub_admission_scopes(uint32_t rights)
{
    ASSERT((rights & ROOM_READ) != 0);
    return TOKEN_SCOPE_SESSION | TOKEN_SCOPE_PRESENCE | TOKEN_SCOPE_READ |
           ((rights & ROOM_SEND) != 0 ? TOKEN_SCOPE_SEND : 0) |
           ((rights & ROOM_LEAD) != 0 ? TOKEN_SCOPE_LEAD : 0);
}

/* Returns the rights that match a token's scopes. An admission is for all of a
 * user's tokens, so it must not give a restricted token more than these rights
 * and those in the token's claim. For example, a token with only the scope
 * `read` and no claim can only read, even if the admission allows writing. */
static uint32_t rights_within(uint32_t scopes)
{
    const uint32_t sends = ROOM_READ | ROOM_WRITE | ROOM_SEND;
    return ((scopes & TOKEN_SCOPE_READ) != 0 ? ROOM_READ : 0) |
           ((scopes & TOKEN_SCOPE_SEND) != 0 ? sends : 0) |
           ((scopes & TOKEN_SCOPE_LEAD) != 0 ? ROOM_LEAD : 0);
}

static uint32_t rights_of(const struct membership *m)
{
    const uint32_t claimed =
        token_rooms_rights(m->outer->rooms->claim, room_of_group(m->group));
    return m->has_admission
               ? m->admitted & (claimed | rights_within(m->outer->scopes))
               : claimed;
}

/* This is safe for a tab that leads: hub_tab_leave() closes its session only
 * when its right to lead has run out. */
static void end_tabs(struct hub *h, struct browser_conn *c)
{
    while (c->tabs != NULL) {
        hub_tab_leave(h, c->tabs, hub_conn_end_reason(h, c), (struct bytes){0});
    }
}

void hub_admission_expel(struct hub *h, struct browser_conn *c,
                         Pb__CloseCode code, const char *why)
{
    hub_queue_clear(h, c);
    hub_conn_close(h, c, code, why);
    if (c->writes != NULL) {
        hub_writes_forget(h, c->writes);
    }
    end_tabs(h, c);
    if (c->device != NULL && !hub_device_has_tab_here(c->device)) {
        hub_device_gone(h, c->device);
    }
}

void hub_admission_judge(struct hub *h, struct membership *m)
{
    struct browser_conn *c = m->inner;
    const uint32_t rights = rights_of(m);
    if (m->has_admission && m->admitted == 0) {
        hub_admission_expel(h, c, PB__CLOSE_CODE__CLOSE_REMOVED,
                            "the backend has removed the user from this room");
    } else if (m->outer->scopes == 0) {
        hub_admission_expel(h, c, PB__CLOSE_CODE__CLOSE_FORBIDDEN,
                            "the token's scope allows nothing: a token for "
                            "rooms needs a permission, such as read");
    } else if ((rights & ROOM_READ) == 0) {
        hub_admission_expel(h, c, PB__CLOSE_CODE__CLOSE_FORBIDDEN,
                            "the user lacks the right read in this room: give "
                            "it by the token's claim baton_rooms, or by the "
                            "backend");
    } else if (m->rights != 0 && ((m->rights ^ rights) & ROOM_LEAD) != 0) {
        /* That right decided which sessions the tabs got. */
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_TOKEN,
                       "the user's right to lead has changed: join again");
        if ((rights & ROOM_LEAD) == 0) {
            end_tabs(h, c);
        }
    } else {
        m->rights = (uint8_t)rights;
        c->scopes = hub_admission_scopes(rights);
    }
}

void hub_admission_claim(struct hub *h, struct browser_conn *outer,
                         const struct token_grant *token)
{
    if (token->rooms.n == 0 && outer->rooms == NULL) {
        return;
    }
    struct memberships *all = hub_memberships(outer);
    free((void *)(uintptr_t)all->claim.data);
    all->claim = hub_copy(token->rooms);
    for (struct membership *m = all->first; m != NULL; m = m->next) {
        /* Rights of 0 mean that the first read of the admission is pending. Its
         * answer will apply the new claim. */
        if (m->rights != 0) {
            hub_admission_judge(h, m);
        }
    }
}

/* --- reading the admission ------------------------------------------------ */

/* The user's group must be watched before the read, or a change just after the
 * read could be missed. hub_watch.c asks again when the group is ready. */
void hub_admission_ask(struct hub *h, struct membership *m)
{
    /* If a read is under way, this makes hub_member_read() start another. */
    m->behind = true;
    if (m->reading || !group_ready(m->outer->group->cached)) {
        return;
    }
    m->reading = true;
    const struct pending_call call = {.type = HUB_READ,
                                      .class = CALLS_READS,
                                      .group = m->outer->group,
                                      .conn = m->inner->id,
                                      .serial = m->inner->serial};
    (void)hub_call(h, &call);
}

void hub_admission_changed(struct hub *h, const struct hub_group *user,
                           const char *key)
{
    for (const struct browser_conn *c = user->conns; c != NULL;
         c = c->group_next) {
        for (struct membership *m = hub_first_member(c); m != NULL;
             m = m->next) {
            if (key == NULL || strcmp(key, m->key) == 0) {
                hub_admission_ask(h, m);
            }
        }
    }
}

/* The ids above connections_max are those of inner connections. */
void hub_admission_ask_all(struct hub *h)
{
    for (hub_conn id = h->o.connections_max + 1; id <= h->ids_n; id++) {
        if (h->conns[id] != NULL) {
            hub_admission_ask(h, h->conns[id]->member);
        }
    }
}

struct membership *hub_admission_member(const struct hub *h,
                                        const struct pending_call *call)
{
    const struct browser_conn *c = hub_conn_of(h, call->conn);
    return c != NULL && c->serial == call->serial && !conn_is_closing(c)
               ? c->member
               : NULL;
}

ProtobufCMessage *hub_admission_begin(struct hub *h,
                                      const struct pending_call *call)
{
    struct membership *m = hub_admission_member(h, call);
    if (m == NULL) {
        return NULL;
    }
    m->behind = false;
    Pb__GetShared *get = hub_shared_read(h, call->group);
    get->key = m->key;
    return &get->base;
}
