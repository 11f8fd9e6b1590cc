/* Keeps the long right of a tab's session (domain/long_right.h) at the length
 * that the tab needs: half of its `failover`, or more while its connection is
 * slow (latency.h).
 *
 * t->right.long_ms is the length that the cluster has, as far as the hub knows.
 * The hub must never rely on more. So an increase counts only after the
 * cluster's answer, and a decrease as soon as it is sent. If an answer is lost,
 * the hub attaches the session again. That makes the cluster refuse a late
 * change, and reveals the actual length. */
#include "domain/long_right.h"
#include "relay/hub/hub_inner.h"

/* Each change costs an entry in the cluster's log, so the length is a multiple
 * of this. With the default holder_grace_ms, the first step doesn't even delay
 * the failover after a relay's crash. */
#define STEP_MS 5000u
/* After an older cluster's refusal, the hub waits this long to try again. */
#define OLD_CLUSTER_MS 10000

static bool is_slow(const struct tab *t)
{
    return t->conn->latency.state == LATENCY_SLOW;
}

static uint32_t needed_ms(const struct hub *h, const struct tab *t)
{
    const uint32_t allowance_ms = latency_allowance_ms(&t->conn->latency);
    const uint64_t right_ms = hub_right_max_ms(h) + allowance_ms;
    if (allowance_ms == 0 || right_ms <= t->right.asked_ms) {
        return t->right.asked_ms;
    }
    return (uint32_t)min_u64((right_ms + STEP_MS - 1) / STEP_MS * STEP_MS,
                             LONG_RIGHT_MAX_MS);
}

void hub_long_right_init(const struct hub *h, struct tab *t,
                         uint32_t failover_ms)
{
    t->right.asked_ms = (uint16_t)(failover_ms / 2);
    t->right.long_ms = (uint16_t)needed_ms(h, t);
}

/* The length may fall only when each right that relies on it has expired. */
static uint32_t target_ms(const struct hub *h, const struct tab *t)
{
    const bool in_use =
        is_slow(t) || h->now_ms <= max_u64(t->right.stretched_until_ms,
                                           t->right.inherited_until_ms);
    return (uint32_t)max_u64(needed_ms(h, t), in_use ? t->right.long_ms : 0);
}

void hub_long_right_review(struct hub *h, struct tab *t)
{
    const bool differs = target_ms(h, t) != t->right.long_ms ||
                         (is_slow(t) && !t->long_right_confirmed);
    t->right.change_due =
        differs && h->now_ms >= h->sessions.fixed_rights_until_ms;
    if (t->right.change_due) {
        hub_session_schedule(h, t);
    }
}

uint32_t hub_long_right_change(const struct hub *h, struct tab *t)
{
    const uint32_t ms = target_ms(h, t);
    t->right.long_ms = (uint16_t)min_u64(t->right.long_ms, ms);
    return ms;
}

void hub_long_right_changed(struct hub *h, const struct pending_call *call,
                            const struct baton_reply *r)
{
    struct tab *t = call->tab;
    t->right.change_due = false;
    if (!tab_is_attached(&t->state) || t->state.session != call->session) {
        return;
    }
    if (r->status == BATON_OK && (r->epoch & SESSION_HAS_LONG_RIGHT) != 0) {
        t->right.long_ms = call->long_right_ms;
        t->long_right_confirmed = true;
    } else if (r->status == BATON_OK) {
        /* An older cluster has ignored the field. */
        h->sessions.fixed_rights_until_ms = h->now_ms + OLD_CLUSTER_MS;
    } else {
        t->attachment.since = 0;
        t->liveness.alive_ms = 0; /* the next echo causes the ATTACH */
    }
}

bool hub_long_right_attached(struct tab *t, const struct baton_reply *r)
{
    t->long_right_confirmed = (r->epoch & SESSION_HAS_LONG_RIGHT) != 0;
    if (t->long_right_confirmed) {
        return true;
    }
    /* If the tab has asked for one, an older relay or cluster has opened the
     * session. The tab then keeps to the ordinary times. */
    const bool has_asked = t->right.asked_ms != 0;
    t->right.long_ms = 0;
    t->right.asked_ms = 0;
    return !has_asked;
}

void hub_long_right_adopt(struct hub *h, struct tab *t, uint32_t long_ms)
{
    t->long_right_confirmed = false;
    t->right.long_ms = (uint16_t)long_ms;
    t->right.inherited_until_ms =
        max_u64(t->right.inherited_until_ms, h->now_ms + long_ms);
}
