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
#include "domain/canon.h"
#include "relay/hub/hub_inner.h"

/* Blanks can make a device's name much longer than its canonical form. The hub
 * doesn't store a longer spelling than this; the client then sees the canonical
 * form. */
#define SPELLING_BYTES_MAX 1024
/* The bits of enum Feature that a connection keeps from its hello: all up to
 * FEATURE_ROOMS, FEATURE_MARKS, FEATURE_ROLES and FEATURE_WHY. Twice a bit,
 * less 1, is that bit with all lower bits. */
#define FEATURES                                                               \
    ((2u * PB__FEATURE__FEATURE_ROOMS - 1) | PB__FEATURE__FEATURE_MARKS |      \
     PB__FEATURE__FEATURE_ROLES | PB__FEATURE__FEATURE_WHY)
/* Limits the messages in a hello, and so the work that one frame can cause. */
#define HELLO_SENDS_MAX 100
/* The parts of a hello have no frame id of their own for an answer. */
#define NO_ANSWER 0

/* Stores what the token allows, and converts its expiry to the hub's clock. */
static void set_token(struct hub *h, struct browser_conn *c,
                      const struct token_grant *token)
{
    c->scopes = token->scopes;
    if (c->is_member) {
        /* `c` has no socket: it represents a browser's connection
         * (c->member->outer) in a room. That outer connection keeps the token's
         * key and expiry. */
        return;
    }
    /* The token may also give rights in rooms. */
    hub_admission_claim(h, c, token);
    c->signing_key = token->key;
    c->token_until_ms = UINT64_MAX;
    if (h->wall_known) {
        int64_t left_ms =
            token->expires_at * 1000 - h->wall_offset_ms - (int64_t)h->now_ms;
        c->token_until_ms = h->now_ms + (left_ms < 0 ? 0 : (uint64_t)left_ms);
    }
}

static void set_device_key(struct hub *h, const struct browser_conn *c,
                           const struct token_grant *token)
{
    if (token->device_key[0] != '\0') {
        char *key = hub_alloc(sizeof token->device_key);
        memcpy(key, token->device_key, sizeof token->device_key);
        map_put(&h->device_keys, c->id, key);
    }
}

/* Returns the time in which the client must renew its token. A membership in a
 * room has no token of its own, and gets 0. */
static uint32_t token_left_ms(const struct hub *h, const struct browser_conn *c)
{
    if (c->is_member) {
        return 0;
    }
    return (uint32_t)min_u64(c->token_until_ms - h->now_ms, UINT32_MAX);
}

/* `re` is the id of the TabToken to answer, or NO_ANSWER after a hello. */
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
    w.token_ms = token_left_ms(h, c);
    w.silence_ms = hub_silence_ms(h);
    w.relay = h->label;
    w.messages_per_second = (uint32_t)min_u64(h->o.messages_per_second,
                                              h->o.user_messages_per_second);
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.re = re;
    frame.body_case = PB__RELAY_FRAME__BODY_WELCOME;
    frame.welcome = &w;
    (void)hub_send(h, c, HUB_CONTROL, &frame);
}

/* Tells a new client that the relay has lost the cluster, since the client has
 * missed that broadcast. */
static void send_stale_notice(struct hub *h, struct browser_conn *c)
{
    Pb__Cluster cluster = PB__CLUSTER__INIT;
    cluster.stale = true;
    cluster.age_ms = h->now_ms - h->answered_ms;
    Pb__RelayFrame notice = PB__RELAY_FRAME__INIT;
    notice.body_case = PB__RELAY_FRAME__BODY_CLUSTER;
    notice.cluster = &cluster;
    (void)hub_send(h, c, HUB_CONTROL, &notice);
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

/* A token that names no device is valid for all devices of its user. */
static bool allows_device(const struct token_grant *token, const char *device)
{
    return token->device[0] == '\0' || strcmp(token->device, device) == 0;
}

/* Returns a reason to refuse the connection; CLOSE_NONE: accept it. */
static Pb__CloseCode check_token(const struct hub *h, const char *device,
                                 const struct token_grant *token,
                                 const char **why)
{
    if (!allows_device(token, device)) {
        *why = "the token is for another device";
        return PB__CLOSE_CODE__CLOSE_FORBIDDEN;
    }
    if (slot_names_is_group(token->user)) {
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
    const struct canon_buffer buffer = {(uint8_t *)out, NAME_BYTES_MAX + 1};
    const struct bytes form = canon_name(codec_text(name), buffer, &error);
    ASSERT(form.data != NULL);
    memmove(out, form.data, form.n);
    out[form.n] = '\0';
}

/* A closing page ends its session by a *goodbye*: an HTTP request that reaches
 * the hub as a connection with its own hello. If the session is in a room,
 * hello->user is "NAMESPACE/baton-room:NAME".
 *
 * Returns that room's group, or NULL if the hello names no valid room. */
static const char *room_group_in(const Pb__TabHello *hello)
{
    const char *slash = strchr(hello->user, '/');
    if (slash == NULL) {
        return NULL;
    }
    const char *group = slash + 1;
    return room_of_group(group) != NULL && hub_name_is_canonical(group) ? group
                                                                        : NULL;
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

/* True if the user has too many connections to add one with `token`.
 * Connections whose tokens allow nothing (scopes == 0) must not lock out the
 * user's other devices. So they count only if the new token allows nothing
 * either. */
static bool user_is_full(const struct hub *h, const struct hub_group *group,
                         const struct token_grant *token)
{
    if (group->conns_n < h->o.user_connections_max) {
        return false;
    }
    uint32_t n = 0;
    for (const struct browser_conn *o = group->conns; o != NULL;
         o = o->group_next) {
        if (o->scopes != 0 || token->scopes == 0) {
            n++;
        }
    }
    return n >= h->o.user_connections_max;
}

/* Returns a reference to the token's group. NULL: the connection is refused,
 * and closing. */
static struct hub_group *admit(struct hub *h, struct browser_conn *c,
                               const Pb__TabHello *hello,
                               const struct token_grant *token)
{
    struct hub_group *group =
        hub_group_get(h, token->namespace_name, token->user);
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
    } else if (!group->is_room && user_is_full(h, group, token)) {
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

/* `device` is the canonical name, and `spelling` the client's. */
static void join_device(struct hub *h, struct browser_conn *c,
                        const char *device, const char *spelling)
{
    c->device = device_of(h, c->group, device);
    c->device->conns_n++;
    if (strcmp(device, spelling) != 0 &&
        strlen(spelling) <= SPELLING_BYTES_MAX) {
        c->spelling = strdup(spelling);
    }
}

static void take_cursors(struct browser_conn *c, const Pb__TabHello *hello)
{
    c->stream = hello->stream;
    c->revision = hello->revision;
    c->written_revision = hello->revision;
    if (hello->kept != NULL) {
        c->kept.client_has_cursor = true;
        c->kept.at.stream = hello->kept->stream;
        c->kept.at.revision = hello->kept->revision;
    }
}

static void open_tabs(struct hub *h, struct browser_conn *c,
                      const Pb__TabHello *hello)
{
    for (size_t i = 0; i < hello->n_tabs; i++) {
        (void)hub_tab_open(h, c, hello->tabs[i], NO_ANSWER);
    }
    /* Resignations come first, so that hub_lead_resend() doesn't tell a tab
     * that it leads in a role that it has given up. */
    for (size_t i = 0; i < hello->n_resigns; i++) {
        hub_resign_from_hello(h, c, hello->resigns[i]);
    }
    for (size_t i = 0; i < hello->n_tabs; i++) {
        hub_lead_resend(h, c, hello->tabs[i]->tab);
    }
}

/* Takes a checked hello: the connection joins the token's group as `device`,
 * unless admit() refuses it. */
static void enter_group(struct hub *h, struct browser_conn *c,
                        const Pb__TabFrame *frame,
                        const struct token_grant *token, const char *device)
{
    const Pb__TabHello *hello = frame->hello;
    struct hub_group *group = admit(h, c, hello, token);
    if (group == NULL) {
        return;
    }
    hub_group_join(group, c);
    join_device(h, c, device, hello->device);
    c->features = (uint16_t)(hello->features & FEATURES);
    take_cursors(c, hello);
    set_token(h, c, token);
    set_device_key(h, c, token);
    hub_rtt_hello(h, c);
    hub_order_hello(h, c, hello);
    hub_activity_hello(h, c, hello);

    send_welcome(h, c, NO_ANSWER);
    if (h->stale) {
        send_stale_notice(h, c);
    }
    open_tabs(h, c, hello);
    /* The hello's messages wait in either case: for the check that the sessions
     * are this user's, or until they can be routed. */
    if (!hub_owner_buffer(h, c, frame)) {
        hub_deferred_add_hello(c, hello);
    }
    hub_view_catch_up(h, c);
    hub_ping(h, c);
}

/* Lets a goodbye into the group that has its session: a room, or else the
 * user's own group. The token needs no right in the room, because a goodbye can
 * only end a session of its own device. */
static void enter_for_goodbye(struct hub *h, struct browser_conn *c,
                              const Pb__TabFrame *frame,
                              const struct token_grant *token,
                              const char *device)
{
    const char *group = room_group_in(frame->hello);
    const struct room_member member = {
        group == NULL ? NULL : room_of_group(group), token->user};
    char device_in_room[NAME_BYTES_MAX + 1];
    if (group == NULL || !room_names_device(member, device, device_in_room)) {
        enter_group(h, c, frame, token, device);
        return;
    }
    struct token_grant for_room = *token;
    for_room.scopes = TOKEN_SCOPE_SESSION | TOKEN_SCOPE_LEAD;
    /* A token's `user` names the group to join. */
    (void)stpcpy(for_room.user, group);
    enter_group(h, c, frame, &for_room, device_in_room);
}

void hub_hello(struct hub *h, struct browser_conn *c, const Pb__TabFrame *frame,
               const struct token_grant *token)
{
    const char *why = "";
    char device[NAME_BYTES_MAX + 1] = "";
    Pb__CloseCode code = hub_hello_error(h, frame->hello, &why);
    if (code == PB__CLOSE_CODE__CLOSE_NONE) {
        write_canonical(frame->hello->device, device);
        code = check_token(h, device, token, &why);
    }
    if (code != PB__CLOSE_CODE__CLOSE_NONE) {
        hub_conn_close(h, c, code, why);
    } else if (c->only_leaves) {
        enter_for_goodbye(h, c, frame, token, device);
    } else {
        enter_group(h, c, frame, token, device);
    }
}

/* A new token replaces the connection's expiry, even with an earlier one, and
 * may change its rights in rooms. Another user, device, device key or set of
 * scopes needs a new connection. */
void hub_token(struct hub *h, struct browser_conn *c,
               const struct token_grant *token, uint32_t re)
{
    const struct hub_group *group = c->group;
    if (strcmp(token->namespace_name, group->ns->name) != 0 ||
        strcmp(token->user, group_name(group->cached)) != 0 ||
        !allows_device(token, c->device->name)) {
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_FORBIDDEN,
                       "the new token is for another user or device");
        return;
    }
    if (strcmp(token->device_key, hub_device_key(h, c->id)) != 0) {
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_TOKEN,
                       "a renewal can't change the device's key (cnf.jkt): "
                       "connect again with the new token");
        return;
    }
    if (c->scopes != token->scopes) {
        /* The old token decided what its tabs got, so they must ask again. */
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_TOKEN,
                       "the new token allows something else: connect again "
                       "with it");
        return;
    }
    set_token(h, c, token);
    hub_conn_schedule(h, c);
    if (re != 0) {
        send_welcome(h, c, re);
    }
}
