/* Queues the tabs' backend calls, chooses which call starts next, and turns the
 * backend's response into the tab's answer. hub_upcall.h tells the story.
 * relay/common/resource.h divides the limits among namespaces and users.
 *
 * A *backend call*, or *upcall*, is a tab's message or request that the relay
 * posts to the app's server by HTTP. Only a request expects data in return. */
#include "relay/hub/messages/hub_upcall.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "relay/hub/hub_inner.h"
#include "util/text/utf8.h"

/* The memory of waiting calls, for one user and for all. A user's first waiting
 * call is always accepted, so other users can't lock that user out. */
#define USER_BYTES_MAX (1u << 20)
#define ALL_BYTES_MAX  (64u << 20)
/* A longer Content-Type is left out of the reply, to bound the frame. */
#define CONTENT_TYPE_BYTES_MAX 128
/* Replies may be long. As control frames they would delay pings, or get a slow
 * client closed. This class of the send queue never refuses a frame; instead, a
 * call starts only while the class has space. */
#define REPLY_CLASS HUB_SHARED

/* One user's backend calls. It exists while the user has any. */
struct upcall_user {
    struct hub_group *group; /* a reference */
    /* The user's entry in upcalls.turns, the queue of users who wait for a
     * *turn*: the chance to start one call. A user whose calls are all blocked
     * loses the entry until the next user_update(). */
    struct share_hold turn;
    struct list waiting;
    struct list running;
    uint32_t waiting_n;
    uint32_t running_n;
    uint64_t waiting_bytes;
};

struct upcall {
    /* The call is in a list of its user and in a list of the hub: `running` if
     * `is_running`, else `waiting`. */
    struct list_node in_user;
    struct list_node in_hub;
    struct upcall_user *user;
    /* The call's share of upcalls.capacity if it runs, else of
     * upcalls.waiting_bytes. */
    struct share_hold hold;
    struct packet *delivery;
    struct reply_address reply_to;
    uint64_t deadline_ms; /* the call is refused unless it starts by then */
    /* A hash of the device's and the tab's names, which outlast a connection.
     * So a message that is repeated after a reconnect waits for its first
     * attempt. */
    uint64_t sender;
    /* The tab's session and epochs when the message came. An epoch is 0 if the
     * tab didn't lead at that level. */
    uint64_t session;
    uint64_t epochs[HUB_LEVELS];
    uint32_t tab;
    /* The tab sent the message as the leader at this level, or LEVEL_NONE. The
     * index into `epochs` is one less. */
    Pb__Level claimed_level;
    bool claims_slot; /* instead of a level; see Delivery.term_slot */
    bool is_request;
    bool is_running;
};

/* --- users ---------------------------------------------------------------- */

static struct upcall_user *user_find(const struct hub *h,
                                     const struct hub_group *g)
{
    return g == NULL ? NULL : map_get(&h->messages.upcalls.users, (uintptr_t)g);
}

static struct upcall_user *user_get(struct hub *h, struct hub_group *g)
{
    struct upcall_user *u = user_find(h, g);
    if (u == NULL) {
        u = hub_alloc(sizeof *u);
        u->group = g;
        hub_group_hold(g);
        list_init(&u->waiting);
        list_init(&u->running);
        map_put(&h->messages.upcalls.users, (uintptr_t)g, u);
    }
    return u;
}

static struct share_owner owner_of(const struct upcall_user *u)
{
    return (struct share_owner){u->group->ns->name,
                                group_name(u->group->cached)};
}

/* Call it after each change of a user's calls. It queues the user for a turn if
 * calls wait, and frees a user without calls. */
static void user_update(struct hub *h, struct upcall_user *u)
{
    if (u->waiting_n == 0) {
        resource_release(&u->turn);
    } else {
        resource_hold(&h->messages.upcalls.turns, owner_of(u), 1, &u->turn);
    }
    if (u->waiting_n == 0 && u->running_n == 0) {
        (void)map_take(&h->messages.upcalls.users, (uintptr_t)u->group, u);
        hub_group_drop(h, u->group);
        free(u);
    }
}

/* --- lists and accounting ------------------------------------------------- */

static uint64_t bytes_of(const struct upcall *call)
{
    return sizeof *call + call->delivery->n;
}

static void link_call(struct hub *h, struct upcall *call)
{
    struct upcall_user *u = call->user;
    if (call->is_running) {
        list_append(&u->running, &call->in_user);
        list_append(&h->messages.upcalls.running, &call->in_hub);
        u->running_n++;
        resource_hold(&h->messages.upcalls.capacity, owner_of(u), 1,
                      &call->hold);
        h->counts.upcalls_running++;
    } else {
        list_append(&u->waiting, &call->in_user);
        list_append(&h->messages.upcalls.waiting, &call->in_hub);
        u->waiting_n++;
        u->waiting_bytes += bytes_of(call);
        resource_hold(&h->messages.upcalls.waiting_bytes, owner_of(u),
                      bytes_of(call), &call->hold);
        h->counts.upcalls_waiting++;
    }
}

static void unlink_call(struct hub *h, struct upcall *call)
{
    struct upcall_user *u = call->user;
    list_remove(&call->in_user);
    list_remove(&call->in_hub);
    resource_release(&call->hold);
    if (call->is_running) {
        ASSERT(u->running_n > 0);
        u->running_n--;
        h->counts.upcalls_running--;
    } else {
        ASSERT(u->waiting_n > 0);
        u->waiting_n--;
        u->waiting_bytes -= bytes_of(call);
        h->counts.upcalls_waiting--;
    }
}

/* Returns the call's user, which the caller must pass to user_update(). */
static struct upcall_user *free_call(struct hub *h, struct upcall *call)
{
    struct upcall_user *u = call->user;
    unlink_call(h, call);
    hub_packet_drop(call->delivery);
    free(call);
    return u;
}

/* Returns NULL if the call's connection has ended or is closing. */
static struct browser_conn *conn_of(const struct hub *h,
                                    const struct upcall *call)
{
    struct browser_conn *c = hub_conn_of(h, call->reply_to.conn);
    return c != NULL && c->serial == call->reply_to.serial &&
                   !conn_is_closing(c)
               ? c
               : NULL;
}

/* Refuses a waiting call. Its connection still exists, because
 * hub_upcalls_leave() would have dropped the call otherwise. */
static void refuse(struct hub *h, struct upcall *call, enum baton_status status,
                   const char *message)
{
    const struct reply_address reply_to = call->reply_to;
    user_update(h, free_call(h, call));
    hub_answer(h, hub_conn_of(h, reply_to.conn), reply_to.re, status, message);
}

static const Pb__Delivery *delivery_of(struct hub *h, const struct upcall *call)
{
    return (const Pb__Delivery *)hub_unpack(
        h, &pb__delivery__descriptor,
        (struct bytes){call->delivery->data, call->delivery->n});
}

/* --- waiting -------------------------------------------------------------- */

static bool is_full(const struct hub *h, const struct upcall_user *u)
{
    return u->waiting_n >= UPCALLS_USER_WAITING_MAX ||
           u->waiting_bytes >= USER_BYTES_MAX ||
           (u->waiting_n > 0 &&
            !resource_allows(&h->messages.upcalls.waiting_bytes, owner_of(u),
                             1));
}

/* Returns the epoch under which the tab works as the leader, or 0. An idle or
 * stopped tab may hold the baton, but has no right to work. */
static uint64_t granted_epoch(const struct lead *l)
{
    return l->announced && !l->epoch_is_idle && !l->stopped ? l->epoch : 0;
}

void hub_upcall_add(struct hub *h, const struct tab *t, const Pb__Delivery *d,
                    uint32_t re)
{
    ASSERT(h->o.upcalls_max > 0);
    struct upcall_user *u = user_get(h, t->conn->group);
    if (is_full(h, u)) {
        h->counts.upcalls_busy++;
        hub_answer(h, t->conn, re, BATON_BUSY,
                   "too many messages of this user wait for the backend: "
                   "nothing was sent");
        return;
    }
    const uint64_t device =
        XXH3_64bits_withSeed(d->device, strlen(d->device), h->o.seed);
    struct upcall *call = hub_alloc(sizeof *call);
    *call = (struct upcall){
        .user = u,
        .delivery = hub_packet(&d->base),
        .reply_to = {.conn = t->conn->id, .serial = t->conn->serial, .re = re},
        .deadline_ms = h->now_ms + h->o.upcall_wait_ms,
        .sender = XXH3_64bits_withSeed(d->tab, strlen(d->tab), device),
        .session = d->session,
        .epochs = {granted_epoch(&t->lead[HUB_DEVICE]),
                   granted_epoch(&t->lead[HUB_GROUP])},
        .tab = t->number,
        .claimed_level = d->level,
        .claims_slot = d->term_slot[0] != '\0',
        .is_request = d->request != 0,
    };
    /* hub_send.c has verified the claimed epoch. It counts even if its Grant
     * came from the tab's previous relay. */
    if (call->claimed_level != PB__LEVEL__LEVEL_NONE) {
        call->epochs[call->claimed_level - 1] = d->epoch;
    }
    link_call(h, call);
    user_update(h, u);
}

void hub_upcalls_wake(struct hub *h, const struct browser_conn *c)
{
    struct upcall_user *u = user_find(h, c->group);
    if (u != NULL) {
        user_update(h, u);
    }
}

void hub_upcalls_leave(struct hub *h, const struct browser_conn *c)
{
    struct upcall_user *u = user_find(h, c->group);
    if (u == NULL) {
        return;
    }
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(&u->waiting); n != NULL; n = next) {
        struct upcall *call = LIST_OWNER(n, struct upcall, in_user);
        next = list_after(&u->waiting, n);
        if (call->reply_to.conn == c->id) {
            (void)free_call(h, call);
        }
    }
    user_update(h, u);
}

uint64_t hub_upcalls_tick(struct hub *h)
{
    struct list *waiting = &h->messages.upcalls.waiting;
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(waiting); n != NULL; n = next) {
        struct upcall *call = LIST_OWNER(n, struct upcall, in_hub);
        /* All calls may wait equally long, so the list is sorted by
         * deadline. */
        if (call->deadline_ms > h->now_ms) {
            return call->deadline_ms;
        }
        next = list_after(waiting, n);
        h->counts.upcalls_busy++;
        refuse(h, call, BATON_BUSY,
               "the backend is too slow with earlier messages: nothing was "
               "sent");
    }
    return UINT64_MAX;
}

/* --- starting ------------------------------------------------------------- */

/* True if an earlier message of the same tab is still running. */
static bool follows_a_message(const struct upcall *call)
{
    struct list *running = &call->user->running;
    for (struct list_node *n = list_first(running); n != NULL;
         n = list_after(running, n)) {
        const struct upcall *other = LIST_OWNER(n, struct upcall, in_user);
        if (!other->is_request && other->sender == call->sender) {
            return true;
        }
    }
    return false;
}

/* True if the namespace uses half of the capacity that it may have. The other
 * half is reserved for its users who have no running call. The test asks
 * whether the namespace could take as much again as it has, and one more. */
static bool is_crowded(const struct hub *h, const struct hub_namespace *ns)
{
    const struct resource *capacity = &h->messages.upcalls.capacity;
    return !resource_allows(capacity, (struct share_owner){ns->name, ""},
                            resource_of_namespace(capacity, ns->name) + 1);
}

/* Call it when a namespace stops being crowded. The users who were limited to
 * one running call get their turns again. */
static void wake_running(struct hub *h)
{
    struct list *running = &h->messages.upcalls.running;
    for (struct list_node *n = list_first(running); n != NULL;
         n = list_after(running, n)) {
        user_update(h, LIST_OWNER(n, struct upcall, in_hub)->user);
    }
}

/* Returns the user's oldest call that may start. NULL means that all must wait
 * until a call ends or a send queue has space. */
static struct upcall *first_to_start(const struct hub *h, struct upcall_user *u)
{
    if (u->running_n >=
        (is_crowded(h, u->group->ns) ? 1 : UPCALLS_USER_RUNNING_MAX)) {
        return NULL;
    }
    for (struct list_node *n = list_first(&u->waiting); n != NULL;
         n = list_after(&u->waiting, n)) {
        struct upcall *call = LIST_OWNER(n, struct upcall, in_user);
        const struct browser_conn *c = conn_of(h, call);
        if (c != NULL && hub_has_space(h, c, REPLY_CLASS) &&
            (call->is_request || !follows_a_message(call))) {
            return call;
        }
    }
    return NULL;
}

/* A tab that gives up its device's baton gives up the group's, too. Its
 * successor may begin before the cluster's event arrives here. */
static bool still_leads(const struct tab *t, enum hub_level level,
                        uint64_t epoch)
{
    return !t->lead[HUB_DEVICE].given_up && !t->lead[level].stopped &&
           hub_leads_under(t, level, epoch);
}

/* Clears the epochs that have ended while the call waited. If the right of the
 * relay's lease has run out, all are cleared, since another tab may lead
 * unnoticed. */
static void check_epochs(const struct hub *h, struct upcall *call)
{
    const struct tab *t = hub_tab_of(conn_of(h, call), call->tab);
    const bool known = t != NULL && tab_is_attached(&t->state) &&
                       t->state.session == call->session &&
                       h->right_until_ms > h->now_ms;
    for (int level = 0; level < HUB_LEVELS; level++) {
        uint64_t *epoch = &call->epochs[level];
        if (!known ||
            (*epoch != 0 && !still_leads(t, (enum hub_level)level, *epoch))) {
            *epoch = 0;
        }
    }
}

/* True if the call was sent in a slot's term, which may be over by now. */
static bool slot_term_has_ended(struct hub *h, const struct upcall *call)
{
    if (!call->claims_slot) {
        return false;
    }
    const Pb__Delivery *d = delivery_of(h, call);
    const struct tab *t = hub_tab_of(conn_of(h, call), call->tab);
    const struct tab *contender =
        t == NULL ? NULL : hub_contender_of(t, d->term_slot);
    return contender == NULL || !tab_is_attached(&contender->state) ||
           h->right_until_ms <= h->now_ms ||
           !still_leads(contender, HUB_DEVICE, d->epoch);
}

bool hub_upcalls_are_due(struct hub *h)
{
    return resource_next(&h->messages.upcalls.turns,
                         &h->messages.upcalls.capacity) != NULL;
}

bool hub_next_upcall(struct hub *h, struct hub_upcall *out)
{
    for (struct share_hold *turn;
         (turn = resource_next(&h->messages.upcalls.turns,
                               &h->messages.upcalls.capacity)) != NULL;) {
        struct upcall_user *u = LIST_OWNER(turn, struct upcall_user, turn);
        resource_release(turn);
        struct upcall *call = first_to_start(h, u);
        if (call == NULL) {
            continue;
        }
        check_epochs(h, call);
        if (slot_term_has_ended(h, call) ||
            (call->claimed_level != PB__LEVEL__LEVEL_NONE &&
             call->epochs[call->claimed_level - 1] == 0)) {
            refuse(h, call, BATON_STALE_EPOCH,
                   "the tab doesn't lead under that epoch any more: nothing "
                   "was sent");
            continue;
        }
        unlink_call(h, call);
        call->is_running = true;
        link_call(h, call);
        *out = (struct hub_upcall){.call = call,
                                   .namespace_name = u->group->ns->name,
                                   .group = group_name(u->group->cached),
                                   .delivery = delivery_of(h, call),
                                   .group_epoch = call->epochs[HUB_GROUP],
                                   .device_epoch = call->epochs[HUB_DEVICE]};
        user_update(h, u);
        return true;
    }
    return false;
}

/* --- results -------------------------------------------------------------- */

/* Returns the status for the page, and writes its text into h->text. UNKNOWN
 * means that the backend may have done the work, UNAVAILABLE that it hasn't. */
static enum baton_status status_of_result(struct hub *h,
                                          const struct upcall *call,
                                          const struct upcall_result *r)
{
    const uint32_t class = r->http_status / 100;
    h->text[0] = '\0';
    if (class == 2 && (r->whole || !call->is_request)) {
        return BATON_OK;
    }
    if (class == 2) {
        (void)snprintf(h->text, sizeof h->text,
                       "the backend has done it, but its answer is incomplete, "
                       "or has more than %u bytes (payload-kb)",
                       h->o.message_bytes);
    } else if (r->http_status != 0) {
        (void)snprintf(h->text, sizeof h->text,
                       "the backend %s with HTTP status %u",
                       class == 4 ? "refused it" : "failed", r->http_status);
    } else {
        (void)snprintf(h->text, sizeof h->text, "%s",
                       r->left ? "the backend didn't answer in time, or broke "
                                 "the connection: it may have been done"
                               : "the relay can't reach the backend: nothing "
                                 "was sent");
    }
    /* A 4xx is the backend's refusal. After any other failure, the result is
     * unknown if the POST may have reached the backend (r->left). */
    return class == 4 ? BATON_NOT_ALLOWED
           : r->left  ? BATON_UNKNOWN
                      : BATON_UNAVAILABLE;
}

void hub_upcall_end(struct hub *h, struct upcall *call,
                    const struct upcall_result *result)
{
    ASSERT(call->is_running);
    const enum baton_status status = status_of_result(h, call, result);
    Pb__BackendReply reply = PB__BACKEND_REPLY__INIT;
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.re = call->reply_to.re;
    frame.status = (Pb__Status)status;
    frame.message = h->text;
    frame.retry_ms = status == BATON_UNAVAILABLE ? HUB_RETRY_MS : 0;
    if (result->http_status != 0) {
        frame.body_case = PB__RELAY_FRAME__BODY_REPLY;
        frame.reply = &reply;
        reply.http_status = result->http_status;
    }
    /* Only a 2xx or 4xx passes its body on. The body of a failure may be a
     * stack trace, which no user should see. A plain message expects no data,
     * so it gets a body only as the reason for a refusal. */
    const bool refused = status == BATON_NOT_ALLOWED;
    const bool answered = refused || status == BATON_OK;
    if (result->whole && answered && (refused || call->is_request)) {
        reply.data = codec_binary(result->body);
        if (utf8_is_text(codec_text(result->content_type),
                         CONTENT_TYPE_BYTES_MAX)) {
            reply.content_type = (char *)result->content_type;
        }
    }
    struct browser_conn *c = conn_of(h, call);
    if (c != NULL && frame.re != 0) {
        (void)hub_send(h, c, REPLY_CLASS, &frame);
    }
    h->counts.upcalls++;
    h->counts.upcalls_failed += !answered;
    hub_report_step(h, answered ? "delivered" : "lost", delivery_of(h, call),
                    0);
    const struct hub_namespace *ns = call->user->group->ns;
    const bool crowded = is_crowded(h, ns);
    user_update(h, free_call(h, call));
    if (crowded && !is_crowded(h, ns)) {
        wake_running(h);
    }
}

/* --- setup ---------------------------------------------------------------- */

void hub_upcalls_init(struct hub *h)
{
    resource_init(&h->messages.upcalls.turns, (struct share_limits){0});
    resource_init(&h->messages.upcalls.capacity,
                  share_among_namespaces(h->o.upcalls_max));
    resource_init(&h->messages.upcalls.waiting_bytes,
                  share_among_users(ALL_BYTES_MAX));
    list_init(&h->messages.upcalls.waiting);
    list_init(&h->messages.upcalls.running);
}

void hub_limit_upcalls(struct hub *h, uint32_t upcalls_max)
{
    h->o.upcalls_max = upcalls_max;
    h->messages.upcalls.capacity.limits = share_among_namespaces(upcalls_max);
}

void hub_upcalls_fini(struct hub *h)
{
    struct list *running = &h->messages.upcalls.running;
    struct list_node *next = NULL;
    ASSERT(h->counts.upcalls_waiting == 0); /* no connection is left */
    for (struct list_node *n = list_first(running); n != NULL; n = next) {
        next = list_after(running, n);
        user_update(h, free_call(h, LIST_OWNER(n, struct upcall, in_hub)));
    }
    map_fini(&h->messages.upcalls.users);
    resource_fini(&h->messages.upcalls.turns);
    resource_fini(&h->messages.upcalls.capacity);
    resource_fini(&h->messages.upcalls.waiting_bytes);
}
