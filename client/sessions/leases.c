#include <stdio.h>
#include <string.h>

#include "client/calls/attempts.h"
#include "client/client.h"
#include "client/sessions/leases.h"
#include "client/sessions/roles.h"
#include "client/system.h"
#include "client/watches/watches.h"

#define RENEW_RETRY_MS 25
/* After this many unanswered renewals the client asks another node, early
 * enough to keep its right to lead. */
#define RENEW_UNANSWERED_MAX 2
/* This many hints in a row are followed without a delay. */
#define RENEW_HINTS_MAX   3
#define RENEW_WAIT_MAX_MS 400

/* The lease's deadline moved: publish it to the other threads and tell the
 * sessions. */
static void proven(struct baton *b, uint64_t now_ms)
{
    atomic_store_explicit(&b->deadline_ms, b->lease.deadline_ms,
                          memory_order_release);
    bool leads = lease_leads(&b->lease, now_ms);
    if (leads) {
        b->ending_told = false;
    }
    if (leads == b->leads) {
        return;
    }
    b->leads = leads;
    if (leads) {
        /* A live lease doesn't prove its roles: while the right to lead had
         * ended, a hand-off may have completed without this client. */
        watches_lease_anew(b, now_ms);
    } else {
        roles_lapse(b);
    }
}

static void open_lease(struct baton *b, uint64_t now_ms)
{
    if (b->lease.phase != LEASE_OPENING) {
        lease_init(&b->lease, b->options.ttl_ms, b->options.drift_permille);
        window_init(&b->window);
        bool filled = client_fill_random(b->nonce, sizeof b->nonce);
        ASSERT(filled);
    }
    Pb__OpenLease open = PB__OPEN_LEASE__INIT;
    open.nonce = codec_binary((struct bytes){b->nonce, sizeof b->nonce});
    open.ttl_ms = b->options.ttl_ms;
    open.label = b->label;
    Pb__Command command = command_of(&open.base);
    if (call_make_own(b, &command.base, FOR_OPEN_LEASE) != NULL) {
        b->lease_asked = true;
        lease_opening(&b->lease, now_ms);
    }
}

void lease_open_answered(struct baton *b, const struct answer *a)
{
    b->lease_asked = false;
    b->lease_wanted = false;
    b->calls.changed = true;
    void *memory = NULL;
    const Pb__ClientMessage *m = answer_decode(a, &memory);
    if (a->status != BATON_OK || m == NULL ||
        m->result_case != PB__CLIENT_MESSAGE__RESULT_REPLY ||
        m->reply->id == 0) {
        /* Only a refusal ends the lease. After a timeout, calls with a later
         * deadline open it again, with the same nonce. */
        bool refused =
            a->status != BATON_UNKNOWN && a->status != BATON_NO_QUORUM;
        if (refused) {
            lease_ended(&b->lease);
            attempts_no_lease(b, a);
        }
        free(memory);
        return;
    }
    uint64_t now_ms = client_now_ms();
    lease_opened(&b->lease, m->reply->id, now_ms);
    free(memory);
    b->renew_retry_ms = 0;
    b->renew_now = false;
    b->renew_unanswered = 0;
    b->renew_refused = 0;
    b->renew_moved = 0;
    b->renew_forbidden[0] = '\0';
    struct event_node *n = event_make(BATON_LEASE_OPENED);
    n->event.session = b->lease.id;
    event_push(b, n);
    (void)watch_add(b, NULL, true);
    b->leads = false;
    proven(b, now_ms);
}

void lease_gone(struct baton *b, const char *why)
{
    if (b->lease.phase != LEASE_LIVE) {
        return;
    }
    lease_ended(&b->lease);
    atomic_store_explicit(&b->deadline_ms, 0, memory_order_release);
    b->leads = false;
    memset(b->renew_ids, 0, sizeof b->renew_ids);
    (void)watch_remove(b, 0, true);
    roles_drop_all(b);
    struct event_node *n = event_make(BATON_LEASE_ENDED);
    n->event.status =
        why == b->renew_forbidden ? BATON_NOT_ALLOWED : BATON_EXPIRED;
    event_set_message(n, why);
    event_push(b, n);
}

static bool renewals_timed_out(const struct baton *b, uint32_t at,
                               uint64_t now_ms)
{
    const uint64_t n = min_u64(b->renew_unanswered, LEASE_SENT_MAX);
    const struct lease_sent *oldest =
        &b->lease.sent[(b->lease.number + 1 - n) % LEASE_SENT_MAX];
    return n >= RENEW_UNANSWERED_MAX &&
           now_ms >= oldest->sent_ms + links_timeout_ms(b, at, 0);
}

static void renew(struct baton *b, uint64_t now_ms)
{
    b->renew_retry_ms = now_ms + RENEW_RETRY_MS;
    /* A client whose application doesn't take its events shouldn't lead. */
    if (events_stalled(b, now_ms)) {
        return;
    }
    uint32_t at = probes_leader(b, now_ms);
    if (at == ROUTE_NONE || !links_ready(b, at, now_ms)) {
        return;
    }
    if (b->renew_unanswered >= RENEW_UNANSWERED_MAX) {
        probes_overdue(b, at);
    }
    if (renewals_timed_out(b, at, now_ms)) {
        b->renew_unanswered = 0;
        links_unanswered(
            b, at, b->lease.sent[b->lease.number % LEASE_SENT_MAX].sent_ms,
            now_ms);
        return;
    }
    Pb__Renew op = PB__RENEW__INIT;
    op.lease = b->lease.id;
    op.number = b->lease.number + 1;
    Pb__ClientRequest request = request_of(&op.base);
    request.timeout_ms = b->lease.ttl_ms;
    request.pass_on = route_passes_on(&b->route, at);
    uint64_t id = b->next_stream_id++;
    /* Measured before the send, so the deadline is never later than the
     * cluster's. */
    if (links_request(b, at, &request, id)) {
        uint64_t number = lease_renew_sent(&b->lease, now_ms);
        ASSERT(number == op.number);
        b->renew_ids[number % LEASE_SENT_MAX] = id;
        b->renew_unanswered++;
        b->renew_retry_ms = 0;
        b->renew_now = false;
    }
}

static void warn(struct baton *b, uint64_t now_ms)
{
    if (!b->leads || b->ending_told ||
        now_ms + b->options.warn_ms < b->lease.deadline_ms ||
        !roles_any_leads(b)) {
        return;
    }
    b->ending_told = true;
    struct event_node *n = event_make(BATON_ENDING);
    n->wall_deadline_ms = b->lease.deadline_ms;
    char why[100];
    const uint64_t usable_ms =
        lease_usable_ms(b->lease.ttl_ms, b->lease.drift_permille);
    if (b->lease.proven_ms + usable_ms > b->lease.deadline_ms) {
        (void)snprintf(
            why, sizeof why,
            "the lease is renewed, but no leader reports its sessions' roles");
    } else {
        (void)snprintf(why, sizeof why,
                       "no renewal of the lease was acknowledged for %llu ms",
                       (unsigned long long)(now_ms - b->lease.proven_ms));
    }
    event_set_message(n,
                      b->renew_forbidden[0] != '\0' ? b->renew_forbidden : why);
    event_push(b, n);
}

void lease_step(struct baton *b, uint64_t now_ms)
{
    if (b->lease_wanted && !b->lease_asked && b->lease.phase != LEASE_LIVE) {
        open_lease(b, now_ms);
    }
    if (b->lease.phase != LEASE_LIVE) {
        return;
    }
    if (b->leads && !lease_leads(&b->lease, now_ms)) {
        proven(b, now_ms);
    }
    /* Further renewals would only keep the roles from other candidates. A relay
     * needs its lease for writes too, and sends its clients elsewhere instead.
     */
    if (!b->shared && lease_is_too_slow(&b->lease, now_ms)) {
        lease_gone(b, "the cluster's answers take more than half of the "
                      "lease's TTL: raise the TTL");
        return;
    }
    warn(b, now_ms);
    events_nudge(b, now_ms);
    if ((b->renew_now || lease_renew_due(&b->lease, now_ms)) &&
        now_ms >= b->renew_retry_ms) {
        renew(b, now_ms);
    }
}

uint64_t lease_next_ms(const struct baton *b)
{
    if (b->lease_wanted && !b->lease_asked && b->lease.phase != LEASE_LIVE) {
        return 0;
    }
    if (b->lease.phase != LEASE_LIVE) {
        return UINT64_MAX;
    }
    uint64_t wake = b->renew_now ? 0 : lease_wake_ms(&b->lease);
    wake = max_u64(wake, b->renew_retry_ms);
    wake = min_u64(wake, events_nudge_ms(b));
    if (b->leads) {
        wake = min_u64(wake, b->lease.deadline_ms);
        if (!b->ending_told && roles_any_leads(b) &&
            b->lease.deadline_ms > b->options.warn_ms) {
            wake = min_u64(wake, b->lease.deadline_ms - b->options.warn_ms);
        }
    }
    return wake;
}

bool lease_is_renewal(const struct baton *b, uint64_t id)
{
    for (uint32_t i = 0; i < LEASE_SENT_MAX; i++) {
        if (b->renew_ids[i] == id) {
            return true;
        }
    }
    return false;
}

/* Returns how long to wait before the next try. The wait grows, for two nodes
 * that name each other as leader, or that both name an unreachable one. */
static uint64_t refused_ms(struct baton *b, const Pb__ClientMessage *m,
                           bool hint)
{
    uint32_t n = ++b->renew_refused;
    if (hint && n <= RENEW_HINTS_MAX) {
        return 0;
    }
    uint64_t most = min_u64(RENEW_WAIT_MAX_MS, b->lease.ttl_ms / 8);
    uint64_t wait = (uint64_t)RENEW_RETRY_MS << (n < 8 ? n / 2 : 4);
    return max_u64(m->retry_ms, min_u64(wait, most));
}

/* Moves the renewals and the lease's watch to the node that has acknowledged a
 * renewal. Answers that were already on their way can't move them again: two
 * slow nodes would take turns forever, and the watch would never be in time. */
static void follow(struct baton *b, uint32_t from, const Pb__ClientMessage *m,
                   uint64_t now_ms)
{
    if (from != b->renew_node) {
        if (m->renew->number <= b->renew_moved) {
            return;
        }
        b->renew_node = from;
        b->renew_moved = b->lease.number;
    }
    if (m->leader != 0) {
        route_passed_on(&b->route, from, m->leader, m->leader_endpoint);
    } else {
        route_is_leader(&b->route, from);
    }
    watches_lease_at(b, from, m->revision, now_ms);
}

void lease_renew_answered(struct baton *b, uint32_t from,
                          const Pb__ClientMessage *m, uint64_t now_ms)
{
    b->renew_unanswered = 0;
    if (m->status == PB__STATUS__OK &&
        m->result_case == PB__CLIENT_MESSAGE__RESULT_RENEW) {
        b->renew_refused = 0;
        b->renew_forbidden[0] = '\0';
        const struct client_ack ack = {
            .number = m->renew->number,
            .ttl_ms = m->renew->ttl_ms,
            .next_ms = m->renew->next_ms,
            .deaf =
                m->renew->behind || !watches_hear(b, from, m->renew->number)};
        uint64_t before_ms = b->lease.proven_ms;
        if (lease_renew_acked(&b->lease, &ack, now_ms, client_random(b))) {
            proven(b, now_ms);
        }
        /* A renewal overtaken by a newer one may come from a former leader. */
        if (b->lease.proven_ms > before_ms) {
            links_measured(&b->links[from], now_ms - b->lease.proven_ms);
            follow(b, from, m, now_ms);
        }
        if (!ack.deaf) {
            watches_lease_heard(b, m->revision);
        }
        return;
    }
    switch ((enum baton_status)m->status) {
    case BATON_EXPIRED:
    case BATON_NOT_FOUND:
        lease_gone(b, m->message[0] != '\0'
                          ? m->message
                          : "the cluster doesn't know the lease any more");
        return;
    case BATON_NOT_ALLOWED:
        /* Until the lease is over anyway, a new token or role can save it. */
        (void)snprintf(b->renew_forbidden, sizeof b->renew_forbidden, "%s",
                       m->message);
        if (now_ms >= b->lease.proven_ms + b->lease.ttl_ms) {
            lease_gone(b, b->renew_forbidden);
            return;
        }
        break;
    case BATON_NOT_LEADER:
        if (m->leader != 0 || m->leader_endpoint[0] != '\0') {
            route_hint(&b->route, from, m->leader, m->leader_endpoint);
            b->lease.next_ms = now_ms;
            b->renew_retry_ms = now_ms + refused_ms(b, m, true);
            return;
        }
        route_no_leader(&b->route, from);
        break;
    default:
        if (m->status == PB__STATUS__UNAVAILABLE) {
            route_no_leader(&b->route, from);
        }
        break;
    }
    b->lease.next_ms = now_ms;
    b->renew_retry_ms = now_ms + refused_ms(b, m, false);
}
