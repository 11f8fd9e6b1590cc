#include "client/loop.h"

#include "client/calls/attempts.h"
#include "client/calls/members.h"
#include "client/client.h"
#include "client/sessions/leases.h"
#include "client/sessions/roles.h"
#include "client/system.h"
#include "client/watches/watches.h"
#include "proto/frame.h"
#include "proto/generation.h"

/* Returns the id of the session that the call opened or attached; 0: none. */
static uint64_t opened(const struct call *c)
{
    void *memory = NULL;
    const Pb__ClientMessage *m = answer_decode(&c->answer, &memory);
    bool any = c->answer.status == BATON_OK && m != NULL &&
               m->result_case == PB__CLIENT_MESSAGE__RESULT_REPLY;
    uint64_t id = any ? m->reply->id : 0;
    free(memory);
    return id;
}

static void push_done(struct baton *b, struct call *c)
{
    struct event_node *n = event_make(BATON_DONE);
    n->event.tag = c->tag;
    n->event.status = c->answer.status;
    event_set_message(n, c->answer.message);
    n->raw_type = RAW_ANSWER;
    n->raw = c->answer.body;
    n->raw_n = c->answer.body_n;
    c->answer.body = NULL;
    event_push(b, n);
}

/* Gives a finished call's answer to the part that asked. */
static void hand_out(struct baton *b, struct call *c)
{
    /* Read the id first: push_done() moves the answer's body away. */
    uint64_t id = c->opens || c->attaches ? opened(c) : 0;
    if (c->purpose == FOR_TAG) {
        push_done(b, c);
    }
    if (c->opens) {
        roles_opened(b, id);
    } else if (id != 0) {
        roles_attached(b, id);
    }
    switch (c->purpose) {
    case FOR_CALLER:
        (void)pthread_cond_broadcast(&b->answered);
        return; /* the caller frees it */
    case FOR_OPEN_LEASE:
        lease_open_answered(b, &c->answer);
        break;
    case FOR_SESSION:
        roles_answered(b, c->tag, &c->answer, watches_lease_seen(b));
        break;
    case FOR_LOCATE:
        locate_answered(b, &c->answer);
        break;
    case FOR_TAG:
    case FOR_NOBODY:
        break;
    }
    call_free(b, c);
}

/* Takes the marks of the lower rows. It follows each step and each event, so no
 * mark is left when a link comes up again or the lock is released. */
static void settle(struct baton *b, uint64_t now_ms)
{
    while (b->links_lost != 0) {
        const uint32_t at = (uint32_t)__builtin_ctz(b->links_lost);
        b->links_lost &= ~(1u << at);
        watches_link_down(b, at, now_ms);
        attempts_link_down(b, at, b->links[at].why);
    }
    struct list_node *n = NULL;
    while ((n = list_first(&b->calls.finished)) != NULL) {
        list_remove(n);
        hand_out(b, LIST_OWNER(n, struct call, in_finished));
    }
    if (b->own.wants_state) {
        b->own.wants_state = false;
        watches_lease_anew(b, now_ms);
    }
}

/* NULL: the message is malformed, or memory is short. */
static const Pb__ClientMessage *decode(struct baton *b, struct bytes body)
{
    /* A frame's empty fields take many times their size when decoded. */
    static const size_t bytes_max = 64 * (size_t)FRAME_CLIENT_BYTES_MAX;
    for (arena_reset(&b->arena);;) {
        const Pb__ClientMessage *m = codec_decode_message(body, &b->arena);
        const size_t bytes = 4 * b->arena.n;
        if (m != NULL || !b->arena.full || bytes > bytes_max) {
            return m;
        }
        uint8_t *memory = malloc(bytes);
        if (memory == NULL) {
            return NULL;
        }
        free(b->arena_memory);
        b->arena_memory = memory;
        arena_init(&b->arena, memory, bytes);
    }
}

static void take_frame(struct baton *b, uint32_t from, struct bytes body,
                       uint64_t now_ms)
{
    const Pb__ClientMessage *m = decode(b, body);
    if (m == NULL) {
        links_drop(b, from, "it sent something that isn't a message", now_ms);
        return;
    }
    if (m->result_case == PB__CLIENT_MESSAGE__RESULT_GOODBYE) {
        /* Nothing follows it, but the node may be slow to close. */
        route_no_leader(&b->route, from);
        links_drop(b, from, m->goodbye->reason, now_ms);
    } else if (m->result_case == PB__CLIENT_MESSAGE__RESULT_MEMBERS) {
        members_take(b, m->members);
    } else if (m->id < STREAM_ID_FIRST) {
        if (attempts_answer(b, from, m, body)) {
            lease_gone(b, m->message);
        }
    } else if (lease_is_renewal(b, m->id)) {
        lease_renew_answered(b, from, m, now_ms);
    } else {
        const char *ended = watches_message(b, from, m, now_ms);
        if (ended != NULL) {
            lease_gone(b, ended);
        }
    }
}

static void drop_all_up(struct baton *b, const char *why, uint64_t now_ms)
{
    for (uint32_t i = 0; i < b->route.endpoints_n; i++) {
        if (b->links[i].up) {
            links_drop(b, i, why, now_ms);
        }
    }
}

/* In another cluster, the ids of this client's lease and sessions, and the
 * revisions of its watches, mean something else. A later generation replaces
 * ours at once, and an earlier one never does, because its epochs are lower.
 * Any other cluster has replaced ours if no link to ours is left; otherwise
 * the endpoints are misconfigured. Returns false if the link was dropped. */
static bool is_of_our_cluster(struct baton *b, uint32_t at, uint64_t cluster,
                              uint64_t now_ms)
{
    static const char why[] = "another cluster has replaced ours";
    if (b->cluster != 0 && b->cluster != cluster) {
        if (generation_follows(b->cluster, cluster)) {
            links_drop(b, at,
                       "it's of the cluster before a recovery: stop it, and "
                       "start it empty with the new `generation`",
                       now_ms);
            return false;
        }
        if (generation_follows(cluster, b->cluster)) {
            drop_all_up(b, why, now_ms);
            settle(b, now_ms);
        }
        if (links_any_up(b)) {
            links_drop(b, at, "it's of another cluster than the others",
                       now_ms);
            return false;
        }
        lease_gone(b, why);
        attempts_other_cluster(b, why);
        settle(b, now_ms);
        b->own.answered_max = 0;
        watches_other_cluster(b);
    }
    b->cluster = cluster;
    return true;
}

static void take_event(struct baton *b, const struct link_event *e,
                       uint64_t now_ms)
{
    struct client_link *l = link_user(e->link);
    uint32_t at = (uint32_t)(l - b->links);
    ASSERT(at < b->route.endpoints_n);
    ASSERT(l->link == e->link);
    switch (e->type) {
    case LINK_UP:
        if (!members_admit(b, at, link_peer(e->link))) {
            links_drop(b, at, "it isn't the member that had this address",
                       now_ms);
            break;
        }
        if (!is_of_our_cluster(b, at, link_peer(e->link)->cluster, now_ms)) {
            break;
        }
        l->up = true;
        links_heard(l, now_ms);
        route_up(&b->route, at, link_peer(e->link)->node);
        locate_greeted(b, link_peer(e->link)->mapped);
        b->calls.changed = true;
        break;
    case LINK_FRAME:
        links_heard(l, now_ms);
        route_heard(&b->route, at);
        take_frame(b, at, e->body, now_ms);
        break;
    case LINK_ROOM:
        b->calls.changed = true;
        break;
    case LINK_DOWN:
        links_drop(b, at, link_why(e->link), now_ms);
        break;
    }
}

/* How long the loop may wait if no message and no call arrives. */
static int next_wait_ms(const struct baton *b, uint64_t now_ms)
{
    uint64_t wake = b->calls.changed ? now_ms : b->calls.wake_ms;
    wake = min_u64(wake, lease_next_ms(b));
    if (b->locate.phase != LOCATE_ASKS) {
        wake = min_u64(wake, watches_next_ms(b, now_ms));
    }
    wake = min_u64(wake, token_next_ms(b));
    if (wake == UINT64_MAX) {
        return -1;
    }
    if (wake <= now_ms) {
        return 0;
    }
    /* The clock runs during suspend, but the wait may not: look at least once a
     * second. (The lease's deadlines have an alarm, in threads.c.) */
    return (int)min_u64(wake - now_ms, 1000);
}

int loop_work(struct baton *b)
{
    uint64_t now_ms = client_now_ms();
    token_step(b, now_ms);
    locate_step(b);
    attempts_step(b, now_ms);
    settle(b, now_ms);
    lease_step(b, now_ms);
    settle(b, now_ms);
    if (b->locate.phase != LOCATE_ASKS) {
        watches_step(b, now_ms);
    }
    settle(b, now_ms);
    members_step(b, now_ms);
    return next_wait_ms(b, now_ms);
}

/* Many events wait, and no lease or call needs the next message. The steps grow
 * with the queue: a program that is busy for a second needs its core more than
 * the next rows. */
static bool is_ahead(struct baton *b)
{
    const uint64_t step_n =
        min_u64(b->events.n / (EVENTS_QUEUED_MAX / EVENTS_STEP), EVENTS_STEP);
    return b->events.n >= EVENTS_AHEAD && b->events.step_n >= step_n &&
           b->lease.id == 0 && list_first(&b->calls.all) == NULL;
}

bool loop_take(struct baton *b)
{
    /* Expire the lease first. After the process was stopped, a late
     * acknowledgement mustn't hide that the right to lead had ended in
     * between. */
    uint64_t now_ms = client_now_ms();
    lease_step(b, now_ms);
    settle(b, now_ms);
    struct link_event e;
    while (!b->stopping && link_loop_next(b->loop, &e)) {
        take_event(b, &e, now_ms);
        settle(b, now_ms);
        /* The end of the right to lead mustn't wait behind a flood of
         * messages. */
        if (b->leads && client_now_ms() >= b->lease.deadline_ms) {
            return false;
        }
        if (is_ahead(b)) {
            return true;
        }
    }
    return false;
}
