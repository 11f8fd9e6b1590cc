/* Handles a connection's first frame, the hello, and the tokens that later
 * renew its access. The edge (the relay's code for sockets) has verified each
 * token, and passes its claims as a token_grant.
 *
 * hub_hello() checks the hello and the limits, puts the connection into its
 * group and device, and answers with a Welcome. A hello also brings all that a
 * client needs to resume: its tabs, its cursors (the revisions up to which it
 * has Views and kept messages), and the requests that it queued while offline.
 * These go to the features (hub.h). */
#include <string.h>

#include "client/names/slot_names.h"
#include "proto/text/canon.h"
#include "relay/hub/hub_inner.h"

/* Blanks can make a device's name much longer than its canonical form. The hub
 * doesn't store a longer spelling than this; the client then sees the canonical
 * form. */
#define SPELLING_BYTES_MAX 1024
/* The bits of enum Feature that a connection keeps from its hello: all up to
 * FEATURE_ROOMS, and FEATURE_MARKS. Twice a bit, less 1, is that bit with all
 * lower bits. */
#define FEATURES                                                               \
    ((2u * PB__FEATURE__FEATURE_ROOMS - 1) | PB__FEATURE__FEATURE_MARKS)
/* Limits the messages in a hello, and so the work that one frame can cause. */
#define HELLO_SENDS_MAX 100

/* Stores what the token allows, and converts its expiry to the hub's clock. */
static void set_token(struct hub *h, struct browser_conn *c,
                      const struct token_grant *grant)
{
    c->scopes = grant->scopes;
    if (c->is_member) {
        /* `c` has no socket: it represents a browser's connection
         * (c->member->outer) in a room. That outer connection keeps the token's
         * key and expiry. */
        return;
    }
    /* The token may also give rights in rooms. */
    hub_admission_claim(h, c, grant);
    c->key = grant->key;
    c->token_until_ms = UINT64_MAX;
    if (h->wall_known) {
        int64_t left_ms =
            grant->expires_at * 1000 - h->wall_offset_ms - (int64_t)h->now_ms;
        c->token_until_ms = h->now_ms + (left_ms < 0 ? 0 : (uint64_t)left_ms);
    }
}

static void set_device_key(struct hub *h, const struct browser_conn *c,
                           const struct token_grant *grant)
{
    if (grant->device_key[0] != '\0') {
        char *key = hub_alloc(sizeof grant->device_key);
        memcpy(key, grant->device_key, sizeof grant->device_key);
        map_put(&h->device_keys, c->id, key);
    }
}

/* `re` is the id of the TabToken to answer, or 0 after a hello. A new client
 * also learns if the relay is stale (has lost the cluster), since it has missed
 * that broadcast. */
static void send_welcome(struct hub *h, struct browser_conn *c, uint32_t re)
{
    Pb__Welcome w = PB__WELCOME__INIT;
    w.version = PROTOCOL_VERSION;
    w.features =
        FEATURES | PB__FEATURE__FEATURE_PROOFS | PB__FEATURE__FEATURE_REFUSALS;
    /* While the hub asks for the cluster's id, the known id may be wrong. */
    w.stream = h->cluster_call == 0 ? h->cluster : 0;
    w.message_bytes = h->o.message_bytes;
    w.frame_bytes = HUB_FRAME_BYTES_MAX;
    w.namespace_ = c->group->ns->name;
    w.group = (char *)group_name(c->group->cached);
    w.device = c->device->name;
    w.token_ms = (uint32_t)min_u64(c->token_until_ms == UINT64_MAX
                                       ? UINT32_MAX
                                       : c->token_until_ms - h->now_ms,
                                   UINT32_MAX);
    /* A membership in a room has no token of its own to renew. */
    w.token_ms = c->is_member ? 0 : w.token_ms;
    w.silence_ms = hub_silence_ms(h);
    w.relay = h->label;
    w.messages_per_second = (uint32_t)min_u64(h->o.messages_per_second,
                                              h->o.user_messages_per_second);
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.re = re;
    frame.body_case = PB__RELAY_FRAME__BODY_WELCOME;
    frame.welcome = &w;
    (void)hub_send(h, c, HUB_CONTROL, &frame);
    if (re == 0 && h->stale) {
        Pb__Cluster cluster = PB__CLUSTER__INIT;
        cluster.stale = true;
        cluster.age_ms = h->now_ms - h->answered_ms;
        Pb__RelayFrame notice = PB__RELAY_FRAME__INIT;
        notice.body_case = PB__RELAY_FRAME__BODY_CLUSTER;
        notice.cluster = &cluster;
        (void)hub_send(h, c, HUB_CONTROL, &notice);
    }
}

Pb__CloseCode hub_hello_error(struct hub *h, const Pb__TabHello *hello,
                              const char **why)
{
    if (hello->version != PROTOCOL_VERSION) {
        *why = "this relay speaks version 1 of the protocol";
        return PB__CLOSE_CODE__CLOSE_VERSION;
    }
    const char *error = hub_name_error(h, "device", hello->device);
    if (error != NULL) {
        *why = error;
        return PB__CLOSE_CODE__CLOSE_PROTOCOL;
    }
    if (hello->n_sends > HELLO_SENDS_MAX) {
        *why = "a hello has at most 100 messages: send the others after it";
        return PB__CLOSE_CODE__CLOSE_PROTOCOL;
    }
    return PB__CLOSE_CODE__CLOSE_NONE;
}

/* Returns a reason to refuse the connection; CLOSE_NONE: accept it. */
static Pb__CloseCode check_grant(const struct hub *h, const char *device,
                                 const struct token_grant *grant,
                                 const char **why)
{
    if (grant->device[0] != '\0' && strcmp(grant->device, device) != 0) {
        *why = "the token is for another device";
        return PB__CLOSE_CODE__CLOSE_FORBIDDEN;
    }
    if (slot_names_is_group(grant->user)) {
        *why = "the token's user has the name of a slot";
        return PB__CLOSE_CODE__CLOSE_FORBIDDEN;
    }
    if (h->drain_ms != 0) {
        *why = "this relay is stopping: connect to another one";
        return PB__CLOSE_CODE__CLOSE_DRAINING;
    }
    return PB__CLOSE_CODE__CLOSE_NONE;
}

/* Writes the canonical form of a name that was checked before. */
static void write_canonical(const char *name, char out[NAME_BYTES_MAX + 1])
{
    struct canon_fault error;
    const struct canon_room buffer = {(uint8_t *)out, NAME_BYTES_MAX + 1};
    const struct bytes form = canon_name(codec_text(name), buffer, &error);
    ASSERT(form.data != NULL);
    memmove(out, form.data, form.n);
    out[form.n] = '\0';
}

/* A closing page ends its session by a *goodbye*: an HTTP request that reaches
 * the hub as a connection with its own hello. If the session is in a room,
 * hello->user is "NAMESPACE/baton-room:NAME".
 *
 * For such a hello, this returns `derived`, a copy of `grant` for the room. It
 * also overwrites `device` with the name that the device has in the room. The
 * token needs no right in the room, because a goodbye can only end a session of
 * that device. For any other hello, this returns `grant`. */
static const struct token_grant *goodbye_grant(const Pb__TabHello *hello,
                                               const struct token_grant *grant,
                                               struct token_grant *derived,
                                               char device[NAME_BYTES_MAX + 1])
{
    const char *slash = strchr(hello->user, '/');
    const struct room_member member = {
        slash == NULL ? NULL : room_of_group(slash + 1), grant->user};
    if (member.room == NULL || !hub_name_is_canonical(slash + 1) ||
        !room_names_device(member, device, device)) {
        return grant;
    }
    *derived = *grant;
    derived->scopes = TOKEN_SCOPE_SESSION | TOKEN_SCOPE_LEAD;
    /* A grant's `user` names the group to join, which here is the room. */
    (void)stpcpy(derived->user, slash + 1);
    return derived;
}

/* Counts the room's connections that have the same user as `c`. Returns 0 if
 * `c` doesn't serve a membership in a room (rooms/hub_member.h). */
static uint32_t count_user_memberships(const struct hub_group *group,
                                       const struct browser_conn *c)
{
    uint32_t n = 0;
    for (const struct browser_conn *o = group->conns; c->is_member && o != NULL;
         o = o->group_next) {
        n += o->is_member && o->member->outer->group == c->member->outer->group;
    }
    return n;
}

/* True if the user has too many connections to add one with `grant`.
 * Connections whose tokens allow nothing (scopes == 0) must not lock out the
 * user's other devices. So they count only if the new token allows nothing
 * either. */
static bool user_is_full(const struct hub *h, const struct hub_group *group,
                         const struct token_grant *grant)
{
    /* Subtracts the connections that don't count, and stops as soon as the rest
     * is below the limit. */
    uint32_t n = group->conns_n;
    for (const struct browser_conn *o = group->conns;
         o != NULL && n >= h->o.user_connections_max; o = o->group_next) {
        n -= grant->scopes != 0 && o->scopes == 0;
    }
    return n >= h->o.user_connections_max;
}

/* Returns a reference to the token's group. NULL: the connection is refused,
 * and closing. */
static struct hub_group *admit(struct hub *h, struct browser_conn *c,
                               const Pb__TabHello *hello,
                               const struct token_grant *grant)
{
    struct hub_group *group =
        hub_group_get(h, grant->namespace_name, grant->user);
    /* The first test refuses a client that resumes with another user's state
     * (sessions/hub_owner.h). */
    if (!hub_owner_hello(h, group, hello, &c->owner)) {
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_FORBIDDEN, hub_other_user);
    } else if (c->is_member && group->conns_n >= h->o.room_connections_max) {
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_ROOMS,
                       "the room has too many devices at this relay "
                       "(room-connections-max)");
    } else if (count_user_memberships(group, c) >= h->o.user_connections_max) {
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_ROOMS,
                       "the user has too many devices in this room "
                       "(user-connections-max)");
    } else if (!group->is_room && user_is_full(h, group, grant)) {
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_RATE,
                       "too many connections of this user");
    } else {
        return group;
    }
    hub_group_drop(h, group);
    return NULL;
}

/* Finds or creates the device. In a room, its sessions get the user's own group
 * as their parent, so that they end when the user is erased. */
static struct hub_device *device_of(struct hub *h, struct hub_group *group,
                                    const char *name)
{
    struct hub_device *d = hub_device_get(h, group, name);
    const struct bytes user = room_user_of(name);
    if (group->is_room && user.n > 0 && d->parent == NULL) {
        d->parent = memcpy(hub_alloc(user.n + 1), user.data, user.n);
    }
    return d;
}

void hub_hello(struct hub *h, struct browser_conn *c, const Pb__TabFrame *frame,
               const struct token_grant *grant)
{
    const Pb__TabHello *hello = frame->hello;
    const char *why = "";
    char device[NAME_BYTES_MAX + 1] = "";
    Pb__CloseCode code = hub_hello_error(h, hello, &why);
    if (code == PB__CLOSE_CODE__CLOSE_NONE) {
        write_canonical(hello->device, device);
        code = check_grant(h, device, grant, &why);
    }
    if (code != PB__CLOSE_CODE__CLOSE_NONE) {
        hub_conn_close(h, c, code, why);
        return;
    }
    struct token_grant derived;
    if (c->only_leaves) {
        grant = goodbye_grant(hello, grant, &derived, device);
    }
    struct hub_group *group = admit(h, c, hello, grant);
    if (group == NULL) {
        return;
    }
    c->device = device_of(h, group, device);
    c->device->conns_n++;
    if (strcmp(device, hello->device) != 0 &&
        strlen(hello->device) <= SPELLING_BYTES_MAX) {
        c->spelling = strdup(hello->device);
    }
    hub_group_join(group, c);
    c->stream = hello->stream;
    c->revision = hello->revision;
    c->written_revision = hello->revision;
    c->features = (uint16_t)(hello->features & FEATURES);
    if (hello->kept != NULL) {
        c->kept.client_has_cursor = true;
        c->kept.at.stream = hello->kept->stream;
        c->kept.at.revision = hello->kept->revision;
    }
    set_token(h, c, grant);
    set_device_key(h, c, grant);
    hub_order_hello(c, hello);
    hub_activity_hello(h, c, hello);
    /* The 0 in these two calls is the id of the frame to answer: none. */
    send_welcome(h, c, 0);
    for (size_t i = 0; i < hello->n_tabs; i++) {
        (void)hub_tab_open(h, c, hello->tabs[i], 0);
    }
    /* Resignations come first, so that hub_lead_resend() doesn't tell a tab
     * that it leads in a role that it has given up. */
    for (size_t i = 0; i < hello->n_resigns; i++) {
        hub_resign_from_hello(h, c, hello->resigns[i]);
    }
    for (size_t i = 0; i < hello->n_tabs; i++) {
        hub_lead_resend(h, c, hello->tabs[i]->tab);
    }
    /* The hello's messages wait in either case: for the check that the sessions
     * are this user's, or until they can be routed. */
    if (!hub_owner_buffer(h, c, frame)) {
        hub_deferred_add_hello(c, hello);
    }
    hub_view_catch_up(h, c);
    hub_ping(h, c);
}

/* A new token replaces the connection's expiry, even with an earlier one, and
 * may change its rights in rooms. Another user, device, device key or set of
 * scopes needs a new connection. */
void hub_token(struct hub *h, struct browser_conn *c,
               const struct token_grant *grant, uint32_t re)
{
    const struct hub_group *group = c->group;
    if (strcmp(grant->namespace_name, group->ns->name) != 0 ||
        strcmp(grant->user, group_name(group->cached)) != 0 ||
        (grant->device[0] != '\0' &&
         strcmp(grant->device, c->device->name) != 0)) {
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_FORBIDDEN,
                       "the new token is for another user or device");
        return;
    }
    if (strcmp(grant->device_key, hub_device_key(h, c->id)) != 0) {
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_TOKEN,
                       "a renewal can't change the device's key (cnf.jkt): "
                       "connect again with the new token");
        return;
    }
    if (c->scopes != grant->scopes) {
        /* The old token decided what its tabs got, so they must ask again. */
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_TOKEN,
                       "the new token allows something else: connect again "
                       "with it");
        return;
    }
    set_token(h, c, grant);
    hub_conn_schedule(h, c);
    if (re != 0) {
        send_welcome(h, c, re);
    }
}
