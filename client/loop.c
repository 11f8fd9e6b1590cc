#include "client/loop.h"

#include "client/calls/attempts.h"
#include "client/calls/members.h"
#include "client/client.h"
#include "client/logic/logic_cluster.h"
#include "client/sessions/leases.h"
#include "client/sessions/roles.h"
#include "client/system.h"
#include "client/watches/watches.h"
#include "proto/frame.h"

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
    uint64_t id = c->opening != NULL || c->attaches ? opened(c) : 0;
    if (c->purpose == FOR_TAG) {
        push_done(b, c);
    }
    if (c->opening != NULL) {
        if (id != 0 && c->lease == b->lease.id) {
            c->opening->id = id;
            roles_await(b, c->opening);
            c->opening = NULL;
        }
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

/* Forgets the old cluster, and keeps only the link `at`. */
static void start_over(struct baton *b, uint32_t at, uint64_t now_ms)
{
    static const char why[] = "another cluster has replaced ours";
    ASSERT(!b->links[at].up);
    for (uint32_t i = 0; i < b->route.endpoints_n; i++) {
        if (b->links[i].up) {
            links_drop(b, i, why, now_ms);
        }
    }
    settle(b, now_ms);
    lease_gone(b, why);
    attempts_other_cluster(b, why);
    settle(b, now_ms);
    b->own.answered_max = 0;
    b->recreations +=
        !generation_follows(link_peer(b->links[at].link)->cluster, b->cluster);
    watches_other_cluster(b);
}

static enum cluster_verdict judge_link(const struct baton *b, uint32_t at)
{
    const struct link_peer *peer = link_peer(b->links[at].link);
    struct cluster_meeting m = {
        .our_cluster = b->cluster,
        .their_cluster = peer->cluster,
        .ours = b->bootstrap,
        .theirs = b->links[at].bootstrap,
    };
    for (uint32_t i = 0; i < b->route.endpoints_n; i++) {
        const struct client_link *other = &b->links[i];
        if (i != at && other->up) {
            m.connected = true;
            m.has_leader |= !other->bootstrap.leaderless;
        }
    }
    return cluster_judge(&m);
}

static void adopt_cluster(struct baton *b, const struct client_link *l)
{
    b->bootstrap = l->bootstrap;
    b->cluster = link_peer(l->link)->cluster;
}

/* Acts on a link's first Hello. Returns true if the client may use the node. */
static bool is_of_our_cluster(struct baton *b, uint32_t at, uint64_t now_ms)
{
    struct client_link *l = &b->links[at];
    l->bootstrap = link_peer(l->link)->bootstrap;
    switch (judge_link(b, at)) {
    case CLUSTER_SAME:
        break;
    case CLUSTER_REPLACED:
        start_over(b, at, now_ms);
        break;
    case CLUSTER_OBSOLETE:
        links_drop(b, at,
                   "it's of the cluster before a recovery: stop it, and "
                   "start it empty with the new `generation`",
                   now_ms);
        return false;
    case CLUSTER_OTHER:
        links_drop(b, at, "it's of another cluster than the others", now_ms);
        return false;
    case CLUSTER_OUTSIDER:
        l->outsider = true;
        b->calls.changed = true;
        return false;
    }
    adopt_cluster(b, l);
    return true;
}

/* If the node turns out to be in another cluster, the next connection decides
 * whether the client follows it. */
static void take_later_hello(struct baton *b, uint32_t at, const Pb__Hello *m,
                             uint64_t now_ms)
{
    struct client_link *l = &b->links[at];
    l->bootstrap = (struct bootstrap){m->bootstrap_id, m->bootstrap_pending,
                                      m->leaderless};
    if (!l->up || l->bootstrap.pending) {
        return;
    }
    if (judge_link(b, at) == CLUSTER_SAME) {
        adopt_cluster(b, l);
    } else {
        links_drop(b, at, "it has joined another cluster", now_ms);
    }
}

static void drop_outsiders(struct baton *b, uint64_t now_ms)
{
    for (uint32_t at = 0; at < b->route.endpoints_n; at++) {
        const struct client_link *l = &b->links[at];
        if (l->outsider && !attempts_need_node(b, at)) {
            links_drop(b, at,
                       l->bootstrap.pending
                           ? "it has no data, and hasn't joined a cluster yet"
                           : "it belongs to another cluster with the same name",
                       now_ms);
        }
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
        if (b->links[from].up) {
            members_take(b, m->members);
        }
    } else if (m->result_case == PB__CLIENT_MESSAGE__RESULT_HELLO) {
        take_later_hello(b, from, m->hello, now_ms);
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
        if (!is_of_our_cluster(b, at, now_ms)) {
            break;
        }
        links_connected(b, at, now_ms);
        probes_reached(b, at);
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
    drop_outsiders(b, now_ms);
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
