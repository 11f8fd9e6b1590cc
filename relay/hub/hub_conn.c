/* The life of a browser's connection (struct browser_conn in hub_state.h):
 *
 *   hub_conn_make()   gives it an id, and a deadline for its hello
 *   hub_conn_frame()  checks the rate and order of each frame, and passes it
 *                     to hub_hello.c or hub_frame.c
 *   hub_conn_due()    handles its deadlines, and sends its pings
 *   hub_conn_end()    frees it; its tabs stay and wait for a reconnect
 *
 * The same code serves the inner connection of a membership in a room
 * (rooms/hub_member.h). */
#include <stdlib.h>
#include <string.h>

#include "relay/hub/hub_inner.h"
#include "relay/hub/messages/hub_upcall.h"

/* Returns the height of the stack rooms.member_ids: the inner ids created so
 * far, less those in use. */
static uint32_t free_member_ids(const struct hub *h)
{
    return h->ids_n - h->o.connections_max - h->rooms.members_n;
}

/* Inner connections have ids above connections_max, so they use up none of the
 * ids for real connections. Their range grows only on demand, which keeps loops
 * over all ids short. */
static hub_conn take_id(struct hub *h, bool is_member)
{
    if (!is_member) {
        h->conns_n++;
        return h->free_ids[--h->free_n];
    }
    ASSERT(h->rooms.members_n < share_capacity(h->rooms.memberships.limits));
    const uint32_t free_n = free_member_ids(h);
    h->rooms.members_n++;
    return free_n > 0 ? h->rooms.member_ids[free_n - 1] : ++h->ids_n;
}

static void return_id(struct hub *h, const struct browser_conn *c)
{
    h->conns[c->id] = NULL;
    if (c->is_member) {
        h->rooms.member_ids[free_member_ids(h)] = c->id;
        h->rooms.members_n--;
    } else {
        h->free_ids[h->free_n++] = c->id;
        h->conns_n--;
    }
}

struct browser_conn *hub_conn_make(struct hub *h, struct membership *member)
{
    struct browser_conn *c = hub_alloc(sizeof *c);
    c->is_member = member != NULL;
    c->member = member;
    c->transport = member != NULL ? member->outer->transport : 0;
    c->id = take_id(h, c->is_member);
    h->serial++;
    c->serial = h->serial;
    c->heard_ms = h->now_ms;
    c->token_until_ms = UINT64_MAX;
    h->conns[c->id] = c;
    heap_put(&h->timers, (struct heap_item){h->now_ms + h->o.hello_ms,
                                            HUB_TIMER_CONN, &c->timer});
    return c;
}

hub_conn hub_connect(struct hub *h, uint64_t now_ms)
{
    h->now_ms = now_ms;
    return h->free_n == 0 ? 0 : hub_conn_make(h, NULL)->id;
}

void hub_only_leaves(struct hub *h, hub_conn c)
{
    hub_conn_of(h, c)->only_leaves = true;
}

void hub_note_transport(struct hub *h, hub_conn id, Pb__Transport transport)
{
    hub_conn_of(h, id)->transport = (uint8_t)transport;
}

void hub_conn_end(struct hub *h, struct browser_conn *c)
{
    ASSERT(c->is_member || c->rooms == NULL);
    /* Frames may still wait for the check that the client's sessions belong to
     * its user. That check can't finish now. */
    hub_owner_abandon(h, c);
    while (c->tabs != NULL) {
        hub_tab_park(h, c->tabs, hub_conn_end_reason(h, c));
    }
    hub_writes_leave(h, c);
    hub_upcalls_leave(h, c);
    if (c->group != NULL) {
        struct hub_group *group = c->group;
        struct hub_device *device = c->device;
        hub_activity_leave(h, c);
        hub_group_leave(c);
        device->conns_n--;
        hub_device_disconnected(h, device);
        hub_device_trim(h, device);
        hub_group_drop(h, group);
    }
    heap_drop(&h->timers, &c->timer);
    hub_queue_clear(h, c);
    return_id(h, c);
    hub_deferred_fini(c);
    hub_copies_forget(c);
    char *device_key = map_get(&h->device_keys, c->id);
    if (device_key != NULL && map_take(&h->device_keys, c->id, device_key)) {
        free(device_key);
    }
    free(c->activity.text);
    free(c->map);
    free(c->close_reason);
    free(c->spelling);
    free(c);
}

uint32_t hub_connections(const struct hub *h)
{
    return h->conns_n;
}

/* --- closing -------------------------------------------------------------- */

void hub_close_connection(struct hub *h, hub_conn id, Pb__CloseCode code,
                          const char *reason)
{
    struct browser_conn *c = hub_conn_of(h, id);
    if (c != NULL && code != PB__CLOSE_CODE__CLOSE_NONE) {
        hub_conn_close(h, c, code, reason == NULL ? "" : reason);
    }
}

static void forget_writes(struct hub *h, const struct browser_conn *c)
{
    if (c->writes != NULL) {
        hub_writes_forget(h, c->writes);
    }
}

void hub_revoke_connection(struct hub *h, hub_conn id, const char *reason)
{
    const struct browser_conn *c = hub_conn_of(h, id);
    if (c == NULL) {
        return;
    }
    forget_writes(h, c);
    for (struct membership *m = hub_first_member(c); m != NULL; m = m->next) {
        forget_writes(h, m->inner);
    }
    hub_note_end(h, id, END_REASON(TOKEN_REVOKED));
    hub_close_connection(h, id, PB__CLOSE_CODE__CLOSE_TOKEN, reason);
}

const char *hub_connection_namespace(const struct hub *h, hub_conn id)
{
    const struct browser_conn *c = hub_conn_of(h, id);
    return c == NULL || c->group == NULL ? NULL : c->group->ns->name;
}

Pb__CloseCode hub_closing(const struct hub *h, hub_conn id, const char **reason)
{
    const struct browser_conn *c = hub_conn_of(h, id);
    *reason = c == NULL || c->close_reason == NULL ? "" : c->close_reason;
    return c == NULL ? PB__CLOSE_CODE__CLOSE_NONE : (Pb__CloseCode)c->closing;
}

/* --- tokens --------------------------------------------------------------- */

/* When a signing key is withdrawn, the closes of its connections are spread
 * over this time, since each device then needs a new token and a new
 * connection. */
#define KEY_GONE_MS 5000

void hub_challenge(struct hub *h, hub_conn c, Pb__Challenge *challenge)
{
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.body_case = PB__RELAY_FRAME__BODY_CHALLENGE;
    frame.challenge = challenge;
    (void)hub_send(h, hub_conn_of(h, c), HUB_CONTROL, &frame);
}

static bool has_key(const uint64_t *keys, size_t n, uint64_t key)
{
    for (size_t i = 0; i < n; i++) {
        if (keys[i] == key) {
            return true;
        }
    }
    return false;
}

uint32_t hub_keys(struct hub *h, const uint64_t *keys, size_t n,
                  uint64_t now_ms)
{
    uint32_t gone_n = 0;
    h->now_ms = now_ms;
    for (hub_conn id = 1; id <= h->o.connections_max; id++) {
        struct browser_conn *c = h->conns[id];
        /* With key 0, the connection has no signing key yet, or an earlier call
         * has withdrawn it. */
        if (c == NULL || c->signing_key == 0 ||
            has_key(keys, n, c->signing_key)) {
            continue;
        }
        gone_n++;
        c->signing_key = 0;
        /* The factor is 2^32 divided by the golden ratio. Its multiples spread
         * evenly for any number of devices. fraction / 2^32 is the part of
         * KEY_GONE_MS that this connection gets. */
        const uint64_t fraction = (uint32_t)(c->serial * 2654435769u);
        c->token_until_ms =
            min_u64(c->token_until_ms, now_ms + (fraction * KEY_GONE_MS >> 32));
        hub_conn_schedule(h, c);
    }
    return gone_n;
}

/* --- frames and time ------------------------------------------------------ */

bool hub_is_work(const Pb__TabFrame *frame)
{
    switch (frame->op_case) {
    case PB__TAB_FRAME__OP_OPEN:
    case PB__TAB_FRAME__OP_UPDATE:
    case PB__TAB_FRAME__OP_SEND:
    case PB__TAB_FRAME__OP_CLAIM:
    case PB__TAB_FRAME__OP_SUBSCRIBE:
    case PB__TAB_FRAME__OP_PUT:
    case PB__TAB_FRAME__OP_HISTORY:
        return true;
    default:
        return false;
    }
}

/* False: the frame exceeds a rate limit, and the connection is closing. */
static bool charge_frame(struct hub *h, struct browser_conn *c,
                         const Pb__TabFrame *frame)
{
    return hub_charge_device(h, c) &&
           (c->group == NULL || !hub_is_work(frame) || hub_charge_user(h, c));
}

/* The hello must be the first frame, and come only once. A connection has a
 * group exactly if its hello was accepted. hub_owner_buffer() holds a frame
 * back while the hub checks that the client's sessions belong to the token's
 * user. */
static void take_frame(struct hub *h, struct browser_conn *c,
                       const Pb__TabFrame *frame,
                       const struct token_grant *token)
{
    const bool hello = frame->op_case == PB__TAB_FRAME__OP_HELLO;
    const bool renewal = frame->op_case == PB__TAB_FRAME__OP_TOKEN;
    const bool had_hello = c->group != NULL;
    if (hello && had_hello) {
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_PROTOCOL, "a second hello");
    } else if (!hello && !had_hello) {
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_PROTOCOL,
                       "expected a hello first");
    } else if ((hello || renewal) && token == NULL) {
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_TOKEN,
                       "the token wasn't accepted");
    } else if (hello) {
        hub_hello(h, c, frame, token);
    } else if (renewal) {
        hub_token(h, c, token, frame->id);
    } else if (!hub_owner_buffer(h, c, frame)) {
        hub_op(h, c, frame);
    }
}

void hub_conn_frame(struct hub *h, struct browser_conn *c,
                    const Pb__TabFrame *frame, const struct token_grant *token)
{
    if (conn_is_closing(c) || !charge_frame(h, c, frame)) {
        return;
    }
    if (frame->correlation_id.len == sizeof h->correlation.id) {
        h->correlation.known = true;
        memcpy(h->correlation.id, frame->correlation_id.data,
               sizeof h->correlation.id);
    }
    take_frame(h, c, frame, token);
    h->correlation.known = false;
}

void hub_conn_due(struct hub *h, struct browser_conn *c)
{
    /* In the first two cases, the timer was the deadline for the hello. A
     * membership's hello waits until its rights in the room are read. */
    if (c->is_member && c->member->rights == 0) {
        hub_conn_note_end(c, END_REASON(RELAY_LOST));
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_BUSY,
                       "the cluster doesn't say whether the user may join: try "
                       "again later");
        return;
    }
    if (c->group == NULL) {
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_NO_HELLO,
                       "no hello came in time");
        return;
    }
    if (h->now_ms >= c->token_until_ms) {
        hub_conn_note_end(c, c->signing_key == 0 ? END_REASON(TOKEN_REVOKED)
                                                 : END_REASON(TOKEN_EXPIRED));
        hub_conn_close(h, c, PB__CLOSE_CODE__CLOSE_TOKEN,
                       c->signing_key == 0
                           ? "the token's key isn't valid any more"
                           : "the token has expired");
        return;
    }
    hub_check_silence(h, c);
    if (h->now_ms >= c->next_ping_ms && !conn_is_closing(c)) {
        hub_ping(h, c);
    }
    hub_conn_schedule(h, c);
}
