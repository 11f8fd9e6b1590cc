#include "client/calls/probes.h"

#include "client/client.h"
#include "client/system.h"
#include "util/backoff.h"

/* A probe's id is this plus the time at which it left. So any number of them
 * can be under way on a slow link, and a lost one needs no timeout. */
#define PROBE_ID_FIRST (STREAM_ID_FIRST | STREAM_ID_FIRST >> 1)

/* How long an overdue node may answer nothing. The time doubles with each
 * reconnect, because answers may only be stuck behind a watch's backlog. */
#define UNHEARD_MS     (3 * CALL_ATTEMPT_MS)
#define UNHEARD_MAX_MS 60000u

static void probe(struct baton *b, uint32_t at, uint64_t now_ms)
{
    /* Only the Raft leader answers this question. It needs no permission, and
     * costs no round of messages. */
    Pb__GetAccess op = PB__GET_ACCESS__INIT;
    Pb__ClientRequest request = request_of(&op.base);
    request.pass_on = true;
    (void)links_request(b, at, &request, PROBE_ID_FIRST + now_ms);
    struct probes *p = &b->links[at].probes;
    if (p->overdue && p->overdue_ms == 0) {
        p->overdue_ms = now_ms;
    }
    if (p->overdue && p->unheard_ms == 0) {
        p->unheard_ms = now_ms;
    }
}

void probes_send(struct baton *b, route_set nodes, uint64_t now_ms)
{
    for (uint32_t at = 0; at < b->route.endpoints_n; at++) {
        struct client_link *l = &b->links[at];
        if ((nodes >> at & 1) == 0 ||
            now_ms < l->probes.sent_ms + PROBE_RETRY_MS) {
            continue;
        }
        l->probes.sent_ms = now_ms;
        b->route.wants_others |= nodes == ROUTE_ALL;
        if (l->up) {
            probe(b, at, now_ms);
        } else if (!b->route.endpoints[at].learned &&
                   now_ms >= b->route.endpoints[at].not_before_ms) {
            (void)links_ready(b, at, now_ms);
        }
    }
}

uint64_t probes_next_ms(const struct baton *b, route_set nodes)
{
    uint64_t wake = UINT64_MAX;
    for (uint32_t at = 0; at < b->route.endpoints_n; at++) {
        if ((nodes >> at & 1) != 0) {
            wake = min_u64(wake, b->links[at].probes.sent_ms + PROBE_RETRY_MS);
        }
    }
    return wake;
}

/* An answer is prompt if it would suffice for calls, and to keep the lease. */
static uint64_t prompt_within_ms(const struct baton *b)
{
    return links_patience_ms(b, 3, CALL_ATTEMPT_MS);
}

bool probes_take(struct baton *b, uint32_t from, const Pb__ClientMessage *m)
{
    struct probes *p = &b->links[from].probes;
    if (m->id < PROBE_ID_FIRST) {
        return false;
    }
    probes_reached(b, from);
    /* Release 0.1.0 doesn't know the question, so its nodes are trusted. */
    p->refused =
        m->status != PB__STATUS__OK && m->status != PB__STATUS__UNSUPPORTED;
    const uint64_t left_ms = min_u64(m->id - PROBE_ID_FIRST, p->sent_ms);
    links_answered_within(&b->links[from], client_now_ms() - left_ms);
    if (!p->refused) {
        p->proven_ms = max_u64(p->proven_ms, left_ms);
    }
    if (client_now_ms() < left_ms + prompt_within_ms(b)) {
        p->prompt_ms = m->status == PB__STATUS__OK ? left_ms : 0;
        p->overdue = false;
        p->overdue_ms = 0;
    }
    return true;
}

void probes_overdue(struct baton *b, uint32_t at)
{
    b->links[at].probes.overdue = true;
}

void probes_behind(struct baton *b, uint32_t at)
{
    b->links[at].probes.refused = true;
}

void probes_reached(struct baton *b, uint32_t at)
{
    b->links[at].probes.unheard_ms = 0;
}

/* Closes a link that no longer carries requests. Returns true if it did. */
static bool drop_if_unheard(struct baton *b, uint32_t at, uint64_t now_ms)
{
    const struct backoff patience = {UNHEARD_MS, UNHEARD_MAX_MS};
    struct probes *p = &b->links[at].probes;
    /* The last reconnect has helped if the node answered for a while. */
    const uint32_t futile_n = p->unheard_ms < p->reconnected_ms + 2 * UNHEARD_MS
                                  ? p->reconnects_n
                                  : 0;
    if (p->unheard_ms == 0 ||
        now_ms <
            p->unheard_ms +
                links_timeout_ms(b, at, backoff_ms(patience, futile_n + 1))) {
        return false;
    }
    p->reconnected_ms = now_ms;
    p->reconnects_n = futile_n + 1;
    links_suspect(b, at, now_ms);
    return true;
}

/* Returns a node with a prompt proof from `since_ms` on, or ROUTE_NONE. */
static uint32_t find_prompt(const struct baton *b, uint64_t since_ms)
{
    for (uint32_t at = 0; at < b->route.endpoints_n; at++) {
        const struct probes *p = &b->links[at].probes;
        if (b->links[at].up && !p->overdue && !p->refused &&
            p->prompt_ms >= since_ms) {
            return at;
        }
    }
    return ROUTE_NONE;
}

uint32_t probes_leader(struct baton *b, uint64_t now_ms)
{
    const uint32_t at = links_leader(b, now_ms);
    if (at == ROUTE_NONE || !b->links[at].up || !b->links[at].probes.overdue) {
        return at;
    }
    probes_send(b, 1u << at, now_ms);
    /* Usually only that request was slow, and the probe's answer comes soon. */
    const uint64_t since_ms = b->links[at].probes.overdue_ms;
    if (since_ms == 0 || now_ms < since_ms + PROBE_RETRY_MS) {
        return at;
    }
    const uint32_t other = find_prompt(b, since_ms);
    if (other == ROUTE_NONE && drop_if_unheard(b, at, now_ms)) {
        return ROUTE_NONE;
    }
    probes_send(b, other == ROUTE_NONE ? ROUTE_ALL : 1u << other, now_ms);
    return other == ROUTE_NONE || now_ms < since_ms + CALL_ATTEMPT_MS ? at
                                                                      : other;
}

route_set probes_current(const struct baton *b, uint64_t since_ms)
{
    uint64_t newest_ms = 0;
    route_set current = 0;
    for (uint32_t at = 0; at < b->route.endpoints_n; at++) {
        newest_ms = max_u64(newest_ms, b->links[at].probes.proven_ms);
    }
    for (uint32_t at = 0; at < b->route.endpoints_n; at++) {
        const struct client_link *l = &b->links[at];
        if (l->up && !l->probes.refused && l->probes.proven_ms > since_ms &&
            l->probes.proven_ms + PROBE_OWN_MS >= newest_ms) {
            current |= 1u << at;
        }
    }
    return current;
}
