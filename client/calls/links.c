#include "client/calls/links.h"

#include <stdio.h>
#include <string.h>

#include "client/client.h"
#include "client/system.h"

/* Even a healthy node may need this long when it's busy. */
#define PATIENCE_MIN_MS   250
#define ROUND_TRIP_MAX_MS 10000

/* No lease can be kept over a slower link. */
static uint64_t round_trip_max_ms(const struct baton *b)
{
    return min_u64(b->options.ttl_ms / 2, ROUND_TRIP_MAX_MS);
}

/* While another node answers promptly, a silent one needs no more time. */
static bool has_fast_link(const struct baton *b)
{
    for (uint32_t i = 0; i < b->route.endpoints_n; i++) {
        if (b->links[i].up && b->links[i].round_trip_ms < LINKS_DIAL_MS / 2) {
            return true;
        }
    }
    return false;
}

bool links_ready(struct baton *b, uint32_t at, uint64_t now_ms)
{
    ASSERT(at < b->route.endpoints_n);
    struct client_link *l = &b->links[at];
    if (l->link == NULL) {
        struct link_options options = {
            .address = b->route.endpoints[at].address,
            .user = l,
        };
        if (l->timed_out && !has_fast_link(b)) {
            options.round_trip_max_ms = (uint32_t)round_trip_max_ms(b);
        }
        if (l->timed_out) {
            route_dials_slowly(&b->route, at);
            b->calls.changed = true;
        }
        l->link = link_open(b->loop, &options);
        l->up = false;
        l->heard_ms = now_ms;
        l->dialed_ms = now_ms;
        l->received_n = 0;
        l->pinged_ms = 0;
    }
    return l->up;
}

uint32_t links_leader(struct baton *b, uint64_t now_ms)
{
    const uint32_t at = route_leader(&b->route, now_ms);
    const uint32_t leader = b->route.leader;
    if (leader == ROUTE_NONE || at == leader) {
        return at;
    }
    const struct route_endpoint *e = &b->route.endpoints[leader];
    if (e->up && now_ms >= links_heard_ms(b, leader, now_ms) +
                               links_timeout_ms(b, leader, CALL_ATTEMPT_MS)) {
        links_suspect(b, leader, now_ms);
    } else if (!e->up && now_ms >= e->not_before_ms) {
        (void)links_ready(b, leader, now_ms);
    }
    return at;
}

bool links_any_up(const struct baton *b)
{
    for (uint32_t i = 0; i < b->route.endpoints_n; i++) {
        if (b->links[i].up) {
            return true;
        }
    }
    return false;
}

/* `why` may point into the link, so the link is closed last. */
void links_drop(struct baton *b, uint32_t at, const char *why, uint64_t now_ms)
{
    struct client_link *l = &b->links[at];
    ASSERT(l->link != NULL);
    const char *address = b->route.endpoints[at].address;
    bool named = strstr(why, address) != NULL;
    /* A learned address that never worked would hide the real fault. */
    if (l->up || !b->route.endpoints[at].learned) {
        (void)snprintf(b->last_why, sizeof b->last_why, "%s%s%s",
                       named ? "" : address, named ? "" : ": ", why);
    }
    (void)snprintf(l->why, sizeof l->why, "%s", why);
    l->timed_out = !l->up && now_ms >= l->dialed_ms + LINKS_DIAL_MS / 2;
    l->up = false;
    l->outsider = false;
    route_down(&b->route, at, now_ms, client_random(b));
    link_close(l->link);
    l->link = NULL;
    b->links_lost |= 1u << at;
}

void links_heard(struct client_link *l, uint64_t now_ms)
{
    l->received_n = link_received(l->link);
    l->heard_ms = now_ms;
}

uint64_t links_heard_ms(struct baton *b, uint32_t at, uint64_t now_ms)
{
    struct client_link *l = &b->links[at];
    if (l->link != NULL && link_received(l->link) != l->received_n) {
        links_heard(l, now_ms);
    }
    return l->heard_ms;
}

uint64_t links_patience_ms(const struct baton *b, uint32_t parts,
                           uint64_t most_ms)
{
    const uint64_t part_ms = b->lease.ttl_ms / parts;
    return min_u64(max_u64(part_ms, PATIENCE_MIN_MS), most_ms);
}

void links_connected(struct baton *b, uint32_t at, uint64_t now_ms)
{
    struct client_link *l = &b->links[at];
    l->up = true;
    l->round_trip_ms = now_ms - min_u64(now_ms, l->dialed_ms);
    links_heard(l, now_ms);
    route_up(&b->route, at, link_peer(l->link)->node);
}

/* The estimate follows the peaks of a jittery link. But one fast answer is
 * enough to forget an outage. */
void links_measured(struct client_link *l, uint64_t took_ms)
{
    l->round_trip_ms = max_u64(took_ms, l->round_trip_ms * 7 / 8);
    links_answered_within(l, took_ms);
}

void links_answered_within(struct client_link *l, uint64_t took_ms)
{
    l->round_trip_ms = min_u64(l->round_trip_ms, 3 * took_ms);
}

uint64_t links_timeout_ms(const struct baton *b, uint32_t at, uint64_t usual_ms)
{
    const uint64_t trip_ms = b->links[at].round_trip_ms;
    return max_u64(usual_ms, 2 * min_u64(trip_ms, round_trip_max_ms(b)));
}

void links_suspect(struct baton *b, uint32_t at, uint64_t now_ms)
{
    if (b->links[at].link != NULL) {
        links_drop(b, at, "it accepts connections and answers nothing", now_ms);
        b->links[at].timed_out = true;
    }
}

void links_unanswered(struct baton *b, uint32_t at, uint64_t sent_ms,
                      uint64_t now_ms)
{
    if ((b->links_lost & (1u << at)) != 0) {
        return; /* an earlier request has just closed the link */
    }
    const uint64_t heard_ms = links_heard_ms(b, at, now_ms);
    /* A node that passes requests on may itself wait for the leader's answer,
     * so it gets more time. */
    const uint64_t patience_ms = route_passes_on(&b->route, at)
                                     ? 3 * CALL_ATTEMPT_MS
                                     : links_patience_ms(b, 4, CALL_ATTEMPT_MS);
    /* What arrived in the request's own millisecond may have preceded it. */
    if (heard_ms > sent_ms) {
        route_no_leader(&b->route, at);
        return;
    }
    route_silent(&b->route, at, now_ms);
    if (now_ms >= heard_ms + links_timeout_ms(b, at, patience_ms)) {
        links_suspect(b, at, now_ms);
    }
}

bool links_request(struct baton *b, uint32_t at, Pb__ClientRequest *op,
                   uint64_t id)
{
    uint8_t small[1024];
    uint8_t correlation[CORRELATION_N];
    bool filled = client_fill_random(correlation, sizeof correlation);
    ASSERT(filled);
    op->version = PROTOCOL_VERSION;
    op->id = id;
    op->correlation_id =
        codec_binary((struct bytes){correlation, CORRELATION_N});
    const size_t space = codec_size(&op->base) + 1;
    uint8_t *out = space <= sizeof small ? small : client_alloc(space);
    const size_t n = codec_encode(&op->base, out, space);
    ASSERT(n > 0);
    const bool sent =
        b->links[at].up && link_send(b->links[at].link, (struct bytes){out, n});
    free(out != small ? out : NULL);
    return sent;
}
