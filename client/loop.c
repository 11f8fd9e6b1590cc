#include <stdio.h>
#include <string.h>

#include "client/calls.h"
#include "client/client.h"
#include "client/leases.h"
#include "client/logic/logic_call.h"
#include "client/logic/logic_route.h"
#include "client/loop.h"
#include "client/system.h"
#include "client/watches.h"
#include "proto/generation.h"

/* Even a healthy node may need this long when it's busy. */
#define PATIENCE_MIN_MS 250

bool loop_link_ready(struct baton *b, uint32_t at, uint64_t now_ms)
{
    ASSERT(at < b->route.endpoints_n);
    struct client_link *l = &b->links[at];
    if (l->link == NULL) {
        struct link_options options = {
            .address = b->route.endpoints[at].address,
            .user = l,
        };
        l->link = link_open(b->loop, &options);
        l->up = false;
        l->heard_ms = now_ms;
        l->received_n = 0;
        l->pinged_ms = 0;
    }
    return l->up;
}

uint32_t loop_leader(struct baton *b, uint64_t now_ms)
{
    const uint32_t at = route_leader(&b->route, now_ms);
    const uint32_t leader = b->route.leader;
    if (leader == ROUTE_NONE || at == leader) {
        return at;
    }
    const struct route_endpoint *e = &b->route.endpoints[leader];
    if (e->up && now_ms >= loop_heard_ms(b, leader, now_ms) + CALL_ATTEMPT_MS) {
        loop_suspect(b, leader, now_ms);
    } else if (!e->up && now_ms >= e->not_before_ms) {
        (void)loop_link_ready(b, leader, now_ms);
    }
    return at;
}

bool loop_any_up(const struct baton *b)
{
    for (uint32_t i = 0; i < b->route.endpoints_n; i++) {
        if (b->links[i].up) {
            return true;
        }
    }
    return false;
}

bool loop_send(struct baton *b, uint32_t at, struct bytes body)
{
    ASSERT(at < b->route.endpoints_n);
    return b->links[at].up && link_send(b->links[at].link, body);
}

/* `why` may point into the link, so the link is closed last. */
static void drop_link(struct baton *b, uint32_t at, const char *why,
                      uint64_t now_ms)
{
    struct client_link *l = &b->links[at];
    ASSERT(l->link != NULL);
    const char *address = b->route.endpoints[at].address;
    bool named = strstr(why, address) != NULL;
    (void)snprintf(b->last_why, sizeof b->last_why, "%s%s%s",
                   named ? "" : address, named ? "" : ": ", why);
    l->up = false;
    route_down(&b->route, at, now_ms, client_random(b));
    watches_link_down(b, at, now_ms);
    char text[192];
    (void)snprintf(text, sizeof text, "%s", why);
    link_close(l->link);
    l->link = NULL;
    calls_link_down(b, at, text);
}

static void heard(struct client_link *l, uint64_t now_ms)
{
    l->received_n = link_received(l->link);
    l->heard_ms = now_ms;
}

uint64_t loop_heard_ms(struct baton *b, uint32_t at, uint64_t now_ms)
{
    struct client_link *l = &b->links[at];
    if (l->link != NULL && link_received(l->link) != l->received_n) {
        heard(l, now_ms);
    }
    return l->heard_ms;
}

uint64_t loop_patience_ms(const struct baton *b, uint32_t parts,
                          uint64_t most_ms)
{
    const uint64_t part_ms = b->lease.ttl_ms / parts;
    return min_u64(max_u64(part_ms, PATIENCE_MIN_MS), most_ms);
}

void loop_suspect(struct baton *b, uint32_t at, uint64_t now_ms)
{
    if (b->links[at].link != NULL) {
        drop_link(b, at, "it accepts connections and answers nothing", now_ms);
    }
}

void loop_unanswered(struct baton *b, uint32_t at, uint64_t sent_ms,
                     uint64_t now_ms)
{
    const uint64_t heard_ms = loop_heard_ms(b, at, now_ms);
    /* A node that passes requests on may itself wait for the leader's answer,
     * so it gets more time. */
    const uint64_t patience_ms = route_passes_on(&b->route, at)
                                     ? 3 * CALL_ATTEMPT_MS
                                     : loop_patience_ms(b, 4, CALL_ATTEMPT_MS);
    if (heard_ms >= sent_ms) {
        route_no_leader(&b->route, at);
        return;
    }
    route_silent(&b->route, at, now_ms);
    if (now_ms >= heard_ms + patience_ms) {
        loop_suspect(b, at, now_ms);
    }
}

static void take_frame(struct baton *b, uint32_t from, struct bytes body,
                       uint64_t now_ms)
{
    arena_reset(&b->arena);
    const Pb__ClientMessage *m = codec_decode_message(body, &b->arena);
    if (m == NULL) {
        drop_link(b, from, "it sent something that isn't a message", now_ms);
        return;
    }
    if (m->result_case == PB__CLIENT_MESSAGE__RESULT_GOODBYE) {
        /* Nothing follows it, but the node may be slow to close. */
        route_no_leader(&b->route, from);
        drop_link(b, from, m->goodbye->reason, now_ms);
    } else if (m->id < STREAM_ID_FIRST) {
        calls_answer(b, from, m, body);
    } else if (lease_is_renewal(b, m->id)) {
        lease_renew_answered(b, from, m, now_ms);
    } else {
        (void)watches_message(b, from, m, now_ms);
    }
}

static void drop_all_up(struct baton *b, const char *why, uint64_t now_ms)
{
    for (uint32_t i = 0; i < b->route.endpoints_n; i++) {
        if (b->links[i].up) {
            drop_link(b, i, why, now_ms);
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
            drop_link(b, at, "it's of the cluster before a recovery: stop it",
                      now_ms);
            return false;
        }
        if (generation_follows(cluster, b->cluster)) {
            drop_all_up(b, why, now_ms);
        }
        if (loop_any_up(b)) {
            drop_link(b, at, "it's of another cluster than the others", now_ms);
            return false;
        }
        lease_gone(b, why);
        calls_other_cluster(b, why);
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
        if (!is_of_our_cluster(b, at, link_peer(e->link)->cluster, now_ms)) {
            break;
        }
        l->up = true;
        heard(l, now_ms);
        route_up(&b->route, at, link_peer(e->link)->node);
        b->calls.changed = true;
        break;
    case LINK_FRAME:
        heard(l, now_ms);
        route_heard(&b->route, at);
        take_frame(b, at, e->body, now_ms);
        break;
    case LINK_ROOM:
        b->calls.changed = true;
        break;
    case LINK_DOWN:
        drop_link(b, at, link_why(e->link), now_ms);
        break;
    }
}

/* How long the loop may wait if no message and no call arrives. */
static int next_wait_ms(const struct baton *b, uint64_t now_ms)
{
    uint64_t wake = b->calls.changed ? now_ms : b->calls.wake_ms;
    wake = min_u64(wake, lease_next_ms(b));
    wake = min_u64(wake, watches_next_ms(b));
    wake = min_u64(wake, token_next_ms(b));
    if (wake == UINT64_MAX) {
        return -1;
    }
    if (wake <= now_ms) {
        return 0;
    }
    /* The clock runs during suspend, but the wait may not: look at least once a
     * second. (The lease's deadlines have an alarm, in system.c.) */
    return (int)min_u64(wake - now_ms, 1000);
}

int loop_work(struct baton *b)
{
    uint64_t now_ms = client_now_ms();
    token_step(b, now_ms);
    calls_step(b, now_ms);
    lease_step(b, now_ms);
    calls_sweep(b);
    watches_step(b, now_ms);
    return next_wait_ms(b, now_ms);
}

/* Many events wait, and no lease or call needs the next message. The steps grow
 * with the queue: a program that is busy for a second needs its core more than
 * the next rows. */
static bool is_ahead(const struct baton *b)
{
    const uint64_t step_n =
        min_u64(b->events.n / (EVENTS_HELD_MAX / EVENTS_STEP), EVENTS_STEP);
    return b->events.n >= EVENTS_AHEAD && b->events.step_n >= step_n &&
           b->lease.id == 0 && b->calls.first == NULL;
}

bool loop_take(struct baton *b)
{
    /* Expire the lease first. After the process was stopped, a late
     * acknowledgement mustn't hide that the right to lead had ended in
     * between. */
    uint64_t now_ms = client_now_ms();
    lease_step(b, now_ms);
    struct link_event e;
    while (!b->stopping && link_loop_next(b->loop, &e)) {
        take_event(b, &e, now_ms);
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
