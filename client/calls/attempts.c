#include "client/calls/attempts.h"

#include <stdio.h>
#include <string.h>

#include "client/api/order.h"
#include "client/client.h"
#include "client/system.h"

/* How often one call asks for the leader during an election. */
#define SCOUT_MS 20

#define MAYBE_DONE                                                             \
    "the request may have taken effect; check the state before you repeat it"

static struct call *calls_find(struct baton *b, uint64_t id)
{
    struct call *c = b->calls.slots[id % CALLS_MAX];
    return c != NULL && c->id == id ? c : NULL;
}

/* Returns the next call that isn't done; after NULL, the oldest one. */
static struct call *next_open(struct baton *b, struct call *after)
{
    struct list *all = &b->calls.all;
    struct list_node *n =
        after == NULL ? list_first(all) : list_after(all, &after->in_all);
    while (n != NULL && LIST_OWNER(n, struct call, in_all)->done) {
        n = list_after(all, n);
    }
    return n == NULL ? NULL : LIST_OWNER(n, struct call, in_all);
}

/* c->answer is final. */
static void finish(struct baton *b, struct call *c)
{
    ASSERT(!c->done);
    c->done = true;
    if (c->sequence != 0 && c->lease == b->lease.id) {
        window_finish(&b->window, c->sequence);
    }
    list_append(&b->calls.finished, &c->in_finished);
}

static bool has_slow_link(const struct baton *b)
{
    for (uint32_t i = 0; i < b->route.endpoints_n; i++) {
        if (b->links[i].up && b->links[i].round_trip_ms >= CALL_ATTEMPT_MS) {
            return true;
        }
    }
    return false;
}

/* Ends a call that is past its deadline or mustn't be repeated. */
static void give_up(struct baton *b, struct call *c)
{
    if (c->without != 0) {
        finish(b, c); /* with the best answer so far */
        return;
    }
    enum baton_status status = call_outcome(&c->state);
    char text[BATON_MESSAGE_BYTES];
    const char *last = b->last_why[0] != '\0' ? b->last_why : "no answer";
    if (status == BATON_UNKNOWN) {
        (void)snprintf(text, sizeof text, "no answer in time: " MAYBE_DONE);
    } else if (c->place == PLACE_NODE) {
        const struct client_link *l = &b->links[c->node];
        const bool unresolved =
            !l->up && strstr(l->why, LINK_UNRESOLVED) != NULL;
        (void)snprintf(text, sizeof text, "%s",
                       unresolved ? LINK_UNRESOLVED : "no answer in time");
    } else if (!links_any_up(b)) {
        (void)snprintf(text, sizeof text,
                       "nobody reachable in time (%s); nothing was done", last);
    } else {
        (void)snprintf(text, sizeof text,
                       "no leader with a majority answered in time; nothing "
                       "was done: baton status shows which nodes run");
    }
    if (has_slow_link(b)) {
        const size_t n = strlen(text);
        (void)snprintf(text + n, sizeof text - n,
                       "; the connection is slow, so try a longer timeout");
    }
    answer_set(&c->answer, status, text);
    finish(b, c);
}

void attempts_no_lease(struct baton *b, const struct answer *why)
{
    for (struct call *c = next_open(b, NULL); c != NULL; c = next_open(b, c)) {
        if (c->wants_lease && c->lease == 0) {
            answer_set(&c->answer, why->status, why->message);
            if (why->status == BATON_NOT_ALLOWED && why->body_n > 0) {
                /* with the reason */
                c->answer.body = client_alloc(why->body_n);
                c->answer.body_n = why->body_n;
                memcpy(c->answer.body, why->body, why->body_n);
            }
            finish(b, c);
        }
    }
}

bool attempts_need_node(struct baton *b, uint32_t at)
{
    for (struct call *c = next_open(b, NULL); c != NULL; c = next_open(b, c)) {
        if (c->place == PLACE_NODE && c->node == at) {
            return true;
        }
    }
    return false;
}

void attempts_other_cluster(struct baton *b, const char *why)
{
    b->written_revision = 0;
    char unsure[BATON_MESSAGE_BYTES];
    (void)snprintf(unsure, sizeof unsure, "%s: " MAYBE_DONE, why);
    for (struct call *c = next_open(b, NULL); c != NULL; c = next_open(b, c)) {
        if (c->sequence != 0) {
            const enum baton_status status = call_orphaned(&c->state);
            answer_set(&c->answer, status,
                       status == BATON_UNKNOWN ? unsure : why);
            finish(b, c);
        }
    }
}

/* Returns true if the call can be sent now. Otherwise it waits for an event
 * that sets calls.changed. */
static bool has_lease(struct baton *b, struct call *c)
{
    if (!c->wants_lease || c->sequence != 0) {
        return true;
    }
    if (b->lease.phase != LEASE_LIVE) {
        b->lease_wanted = true;
        return false;
    }
    c->sequence = window_take(&b->window);
    c->lease = c->sequence != 0 ? b->lease.id : 0;
    order_stamp(b, c);
    return c->sequence != 0;
}

static size_t put_varint(uint8_t *out, uint64_t value)
{
    size_t n = 0;
    while (value >= 0x80) {
        out[n++] = (uint8_t)(value | 0x80);
        value >>= 7;
    }
    out[n++] = (uint8_t)value;
    return n;
}

/* Protobuf merges concatenated messages, so the operation's bytes are appended
 * to a new head. */
static size_t write_request(const struct baton *b, const struct call *c,
                            uint64_t now_ms, uint8_t *out, size_t out_bytes)
{
    Pb__ClientRequest head = PB__CLIENT_REQUEST__INIT;
    head.version = PROTOCOL_VERSION;
    head.id = c->id;
    head.correlation_id =
        codec_binary((struct bytes){c->correlation, CORRELATION_N});
    head.timeout_ms = (uint32_t)(c->state.deadline_ms - now_ms);
    head.pass_on = c->pass_on;
    size_t n = codec_encode(&head.base, out, out_bytes);
    ASSERT(n > 0);
    if (c->is_command) {
        Pb__Command command = PB__COMMAND__INIT;
        command.version = COMMAND_VERSION;
        command.lease = c->lease;
        command.sequence = c->sequence;
        /* The window belongs to the current lease: an older one has no
         * value. */
        bool current = c->sequence != 0 && c->lease == b->lease.id;
        command.first_outstanding = current ? b->window.first : 0;
        size_t command_n = codec_size(&command.base);
        out[n++] = 10u << 3 | 2u; /* ClientRequest.command, length-delimited */
        n += put_varint(out + n, command_n + c->op_n);
        size_t written = codec_encode(&command.base, out + n, out_bytes - n);
        ASSERT(written == command_n);
        n += written;
    }
    memcpy(out + n, c->op, c->op_n);
    return n + c->op_n;
}

static bool transmit(struct baton *b, struct call *c, uint32_t at,
                     uint64_t now_ms)
{
    uint8_t small[2048];
    size_t bytes = CALL_HEAD_BYTES + c->op_n;
    uint8_t *out = bytes <= sizeof small ? small : client_alloc(bytes);
    c->pass_on = c->place == PLACE_LEADER && route_passes_on(&b->route, at);
    size_t n = write_request(b, c, now_ms, out, bytes);
    ASSERT(n <= bytes);
    bool sent = link_send(b->links[at].link, (struct bytes){out, n});
    if (out != small) {
        free(out);
    }
    return sent;
}

static uint32_t choose(struct baton *b, const struct call *c, uint64_t now_ms)
{
    switch (c->place) {
    case PLACE_LEADER:
        return probes_leader(b, now_ms);
    case PLACE_ANY:
        return route_any(&b->route, c->without, now_ms);
    case PLACE_NODE:
        break;
    }
    return c->node;
}

/* Returns when to look at the call again. */
static uint64_t try_send(struct baton *b, struct call *c, uint64_t now_ms)
{
    const struct call *before = calls_find(b, c->behind);
    if ((before != NULL && !before->done) || !has_lease(b, c)) {
        return c->state.deadline_ms;
    }
    /* No reachable node may still keep the revision. */
    if (c->without != 0 && !route_has_other(&b->route, c->without, now_ms)) {
        finish(b, c);
        return UINT64_MAX;
    }
    if (b->locate.phase == LOCATE_ASKS && c->purpose != FOR_LOCATE) {
        return c->state.deadline_ms;
    }
    uint32_t at = choose(b, c, now_ms);
    if (at == ROUTE_NONE) {
        return min_u64(c->state.deadline_ms, route_wake_ms(&b->route, now_ms));
    }
    const bool ready = links_ready(b, at, now_ms) ||
                       (c->place == PLACE_NODE && b->links[at].outsider);
    if (!ready || !transmit(b, c, at, now_ms)) {
        /* LINK_UP, LINK_ROOM or LINK_DOWN wakes the loop. */
        return c->state.deadline_ms;
    }
    call_sent(&c->state, at, now_ms);
    c->state.attempt_ms = links_timeout_ms(b, at, CALL_ATTEMPT_MS);
    if (b->links[at].round_trip_ms >= CALL_ATTEMPT_MS) {
        probes_overdue(b, at); /* another node may offer a faster way */
    }
    return call_wake_ms(&c->state);
}

/* A call's timeout may be shorter than an attempt's, especially on a link that
 * once was slow. Its node must not get all later calls, too. The link stays
 * open, because so short a wait proves no fault. */
static void note_timeout(struct baton *b, const struct call *c, uint64_t now_ms)
{
    const uint32_t at = c->state.endpoint;
    if (!c->state.in_flight || c->place == PLACE_NODE) {
        return;
    }
    probes_overdue(b, at);
    if (c->place == PLACE_ANY) {
        route_no_leader(&b->route, at);
        route_alone(&b->route, at, now_ms);
    }
}

static void step_call(struct baton *b, struct call *c, uint64_t now_ms)
{
    if (now_ms >= c->state.deadline_ms) {
        note_timeout(b, c, now_ms);
        give_up(b, c);
        return;
    }
    if (c->place == PLACE_NODE && c->state.in_flight) {
        b->calls.wake_ms = min_u64(b->calls.wake_ms, c->state.deadline_ms);
        return;
    }
    if (call_stuck(&c->state, now_ms)) {
        uint32_t at = c->state.endpoint;
        /* Only reads and mutations with a sequence get here, and those can
         * always be retried. */
        enum call_verdict verdict = call_broken(&c->state, now_ms);
        ASSERT(verdict == CALL_AGAIN);
        probes_overdue(b, at);
        links_unanswered(b, at, c->state.sent_ms, now_ms);
        if (c->place == PLACE_ANY) {
            /* Its disk may hang, while it answers all other requests. */
            route_alone(&b->route, at, now_ms);
        }
    }
    uint64_t wake = call_ready(&c->state, now_ms) ? try_send(b, c, now_ms)
                                                  : call_wake_ms(&c->state);
    b->calls.wake_ms = min_u64(b->calls.wake_ms, wake);
}

void attempts_step(struct baton *b, uint64_t now_ms)
{
    if (!b->calls.changed && now_ms < b->calls.wake_ms) {
        return;
    }
    b->calls.changed = false;
    b->calls.wake_ms = UINT64_MAX;
    for (struct call *c = next_open(b, NULL); c != NULL; c = next_open(b, c)) {
        step_call(b, c, now_ms);
    }
}

/* Learns the leader from an answer. Returns true if the answer named a node to
 * ask at once. */
static bool take_hint(struct baton *b, uint32_t from,
                      const Pb__ClientMessage *m)
{
    if (m->status != PB__STATUS__NOT_LEADER) {
        return false;
    }
    if (m->leader == 0 && m->leader_endpoint[0] == '\0') {
        route_no_leader(&b->route, from);
        return false;
    }
    route_hint(&b->route, from, m->leader, m->leader_endpoint);
    return b->route.leader != ROUTE_NONE;
}

static void keep_answer(struct call *c, const Pb__ClientMessage *m,
                        struct bytes body)
{
    answer_free(&c->answer);
    answer_set(&c->answer, (enum baton_status)m->status, m->message);
    c->answer.body = client_alloc(body.n);
    memcpy(c->answer.body, body.data, body.n);
    c->answer.body_n = body.n;
}

/* Handles the answer of a node that lacks the data. Returns true if another
 * node is asked. Otherwise the answer of the node that keeps most counts. */
static bool ask_another(struct baton *b, struct call *c, uint32_t from,
                        const Pb__ClientMessage *m, struct bytes body)
{
    const bool keeps = m->status == PB__STATUS__COMPACTED &&
                       m->result_case == PB__CLIENT_MESSAGE__RESULT_EVENTS;
    const uint64_t kept_from = keeps ? m->events->horizon : UINT64_MAX;
    if (c->without == 0 || kept_from < c->kept_from) {
        keep_answer(c, m, body);
        c->kept_from = kept_from;
    }
    c->without |= 1u << from;
    c->state.in_flight = false;
    c->state.not_before_ms = 0;
    b->calls.changed = true;
    return route_has_other(&b->route, c->without, client_now_ms());
}

/* A node may still name a leader that is gone, so a hint proves nothing. */
static bool is_leaderless(enum baton_status status)
{
    return status == BATON_NOT_LEADER || status == BATON_UNAVAILABLE ||
           status == BATON_NO_QUORUM;
}

/* While the cluster elects a leader, calls wait longer and longer. One of them
 * asks often. Once it finds the leader, the others follow at once. */
static void seek_leader(struct baton *b, struct call *c, bool leaderless)
{
    struct calls *list = &b->calls;
    if (leaderless &&
        (list->scout == c->id || calls_find(b, list->scout) == NULL)) {
        list->scout = c->id;
        c->state.not_before_ms =
            min_u64(c->state.not_before_ms, client_now_ms() + SCOUT_MS);
    } else if (!leaderless && list->scout != 0) {
        list->scout = 0;
        for (struct call *other = next_open(b, NULL); other != NULL;
             other = next_open(b, other)) {
            if (other->place == PLACE_LEADER) {
                other->state.not_before_ms = 0;
            }
        }
    }
}

/* The call had no effect. With a new id, it gets no answer that is still on its
 * way for the old sequence. */
static void start_again(struct baton *b, struct call *c)
{
    if (c->lease == b->lease.id) {
        window_finish(&b->window, c->sequence);
    }
    c->id = ++b->calls.round * CALLS_MAX + c->id % CALLS_MAX;
    c->lease = 0;
    c->sequence = 0;
    call_init(&c->state, c->state.kind, c->state.deadline_ms);
}

static void take_final(struct baton *b, struct call *c,
                       const Pb__ClientMessage *m, struct bytes body)
{
    const enum baton_status status = (enum baton_status)m->status;
    /* When a lease ends, the cluster forgets the answers to its calls. Access
     * control refuses a retry without looking for the first answer. */
    const bool forgotten =
        c->state.maybe_done &&
        (m->reason == REASON_NO_LEASE || token_is_refusal(m->reason));
    if (forgotten || call_undecided(&c->state, status) ||
        (status == BATON_NOT_LEADER && c->place != PLACE_NODE)) {
        c->state.maybe_done |= status == BATON_UNKNOWN;
        give_up(b, c);
        return;
    }
    keep_answer(c, m, body);
    finish(b, c);
}

static enum call_verdict judge_answer(struct baton *b, struct call *c,
                                      const Pb__ClientMessage *m, bool hinted)
{
    if (c->place == PLACE_NODE) {
        return CALL_DONE;
    }
    const uint64_t now_ms = client_now_ms();
    const enum baton_status status = (enum baton_status)m->status;
    const enum call_verdict verdict =
        call_answered(&c->state, status, hinted, m->retry_ms, now_ms);
    if (verdict == CALL_AGAIN && status == BATON_BUSY) {
        call_add_jitter(&c->state, now_ms, client_random(b));
    }
    return verdict;
}

bool attempts_answer(struct baton *b, uint32_t from, const Pb__ClientMessage *m,
                     struct bytes body)
{
    probes_reached(b, from);
    struct call *c = calls_find(b, m->id);
    if (c == NULL || c->done) {
        return false; /* the call has ended meanwhile */
    }
    enum baton_status status = (enum baton_status)m->status;
    /* After a retry, it is unknown which attempt this answers (Karn). */
    if (c->state.attempts == 1) {
        links_answered_within(&b->links[from],
                              client_now_ms() - c->state.sent_ms);
    }
    bool hinted = !b->links[from].outsider && take_hint(b, from, m);
    if (status == BATON_UNAVAILABLE) {
        route_no_leader(&b->route, from);
    }
    if (status == BATON_UNAVAILABLE && c->place == PLACE_ANY) {
        route_alone(&b->route, from, client_now_ms());
    }
    if (c->place != PLACE_NODE &&
        token_asks_again(b, m, c->state.sent_ms, c->place == PLACE_LEADER)) {
        c->place = PLACE_LEADER;
        c->state.in_flight = false;
        b->calls.changed = true;
        return false;
    }
    if (c->place == PLACE_ANY && call_asks_another(status, m->revision) &&
        m->result_case != PB__CLIENT_MESSAGE__RESULT_STATUS_RESULT) {
        if (!ask_another(b, c, from, m, body)) {
            finish(b, c);
        }
        return false;
    }
    /* After an attempt with an unknown result, only the log can end the call.
     */
    if (b->shared && reason_is_throttle(m->reason) && !c->state.maybe_done) {
        keep_answer(c, m, body);
        c->answer.status = BATON_LIMIT;
        finish(b, c);
        b->calls.changed = true;
        return false;
    }
    bool wants_leader = c->place == PLACE_LEADER;
    if (status == BATON_OK && wants_leader && m->leader != 0) {
        route_passed_on(&b->route, from, m->leader, m->leader_endpoint);
    } else if (status == BATON_OK && wants_leader) {
        route_is_leader(&b->route, from);
    }
    const enum call_verdict verdict = judge_answer(b, c, m, hinted);
    b->calls.changed = true;
    if (wants_leader && status != BATON_BUSY) {
        seek_leader(b, c, is_leaderless(status));
    }
    if (verdict == CALL_AGAIN) {
        return false;
    }
    if (order_is_late(b, c, m)) {
        start_again(b, c);
        return false;
    }
    take_final(b, c, m, body);
    return c->wants_lease && c->lease == b->lease.id &&
           (m->reason == REASON_LEASE_ENDED || m->reason == REASON_NO_LEASE);
}

void attempts_link_down(struct baton *b, uint32_t at, const char *why)
{
    uint64_t now_ms = client_now_ms();
    b->calls.changed = true;
    for (struct call *c = next_open(b, NULL); c != NULL; c = next_open(b, c)) {
        /* A slow lookup says nothing about the node. */
        if (c->place == PLACE_NODE && c->node == at &&
            strstr(why, LINK_UNRESOLVED) == NULL) {
            answer_set(&c->answer, BATON_UNAVAILABLE, why);
            finish(b, c);
            continue;
        }
        if (c->state.in_flight && c->state.endpoint == at &&
            call_broken(&c->state, now_ms) == CALL_DONE) {
            give_up(b, c);
        }
    }
}
