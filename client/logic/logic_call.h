/* logic_call.h - when to send or repeat a request, and its result at the
 * deadline. The window numbers a client's commands, so that a retry is the same
 * request. Owns no memory. */
#ifndef CLIENT_LOGIC_LOGIC_CALL_H
#define CLIENT_LOGIC_LOGIC_CALL_H

#include "domain/status.h"
#include "util/base.h"

/* after this time without an answer, another node is asked too */
#define CALL_ATTEMPT_MS     1000
#define CALL_BACKOFF_MS     20
#define CALL_BACKOFF_MAX_MS 500

enum call_kind {
    CALL_READ, /* changes nothing, so it may be repeated freely */
    /* has a (lease, sequence) or nonce, so it's repeated as the same request */
    CALL_MUTATION,
    /* has no sequence, so it's repeated only if the answer said that nothing
     * was done */
    CALL_ONCE,
};

enum call_verdict {
    CALL_DONE,  /* the answer is final */
    CALL_AGAIN, /* try again when call_ready() returns true */
};

struct call_state {
    enum call_kind kind;
    uint64_t deadline_ms;
    uint64_t not_before_ms;
    uint64_t sent_ms;
    uint64_t attempt_ms; /* CALL_ATTEMPT_MS, or more on a slow link */
    uint32_t attempts;
    uint32_t endpoint; /* of the last attempt */
    bool in_flight;
    bool maybe_done; /* an attempt's result is unknown */
    /* result of the last attempt; OK if there was none */
    enum baton_status last;
};

void call_init(struct call_state *c, enum call_kind kind, uint64_t deadline_ms);
bool call_ready(const struct call_state *c, uint64_t now_ms);
void call_sent(struct call_state *c, uint32_t endpoint, uint64_t now_ms);
/* An answer came. `hinted`: it named a leader that can be asked at once.
 * `retry_ms`: delay that the server asks for; 0: none. */
MUST_USE enum call_verdict call_answered(struct call_state *c,
                                         enum baton_status status, bool hinted,
                                         uint32_t retry_ms, uint64_t now_ms);
/* After CALL_AGAIN for BUSY: lengthens a read's pause by up to a half.
 * Otherwise the reads of a burst would return together, and most
 * would be refused again. Commands keep their order instead. */
void call_add_jitter(struct call_state *c, uint64_t now_ms, uint32_t random);
/* The stream broke with the request pending, or attempt_ms passed. DONE:
 * see call_outcome(). */
MUST_USE enum call_verdict call_broken(struct call_state *c, uint64_t now_ms);
/* True if the current attempt has waited too long for an answer. */
bool call_stuck(const struct call_state *c, uint64_t now_ms);
/* Returns the result of a call without a final answer: UNKNOWN if it may have
 * taken effect, else NO_QUORUM. */
enum baton_status call_outcome(const struct call_state *c);
/* Returns the result of a command whose cluster was replaced: EXPIRED if it was
 * never sent, else UNKNOWN. Even a refusal proves nothing then, because a
 * recovery applies a survivor's whole log, also entries that were replaced on
 * other nodes. */
enum baton_status call_orphaned(const struct call_state *c);
/* For a read that any node may answer: true if the answer shows that the node
 * lacks the data, so another one is better. */
bool call_asks_another(enum baton_status status, uint64_t revision);
/* True if the last answer leaves the result open: it refuses this attempt, but
 * an earlier one may have taken effect. Then call_outcome() has the result. */
bool call_undecided(const struct call_state *c, enum baton_status answer);
/* Returns when this call needs attention next. */
uint64_t call_wake_ms(const struct call_state *c);

#define WINDOW_MAX 8192 /* same as the registry's WINDOW_REPLIES_MAX */

/* Invariant: first <= next <= first + WINDOW_MAX. done[] has a bit for each of
 * first .. next - 1. */
struct client_window {
    /* The oldest sequence without a result. The cluster may forget replies
     * below it. */
    uint64_t first;
    uint64_t next;
    uint64_t done[WINDOW_MAX / 64];
};

void window_init(struct client_window *w);
/* Returns the next sequence, from 1; 0: WINDOW_MAX are pending. */
MUST_USE uint64_t window_take(struct client_window *w);
/* The sequence has its result, or the result isn't needed any more. */
void window_finish(struct client_window *w, uint64_t sequence);

#endif
