/* Handles the frames by which a client takes part in a hand-off: it answers an
 * offer (TabReady), yields to a waiting successor (TabYielded), or resigns
 * (TabResign). A valid frame becomes a call to the cluster, whose answer
 * hub_lead.c passes on. hub_lead.h shows the steps.
 *
 * A *level* says which baton is meant, the device's or the group's. A *state*
 * is the app's data for the successor. `re` is the id of the frame to
 * answer. */
#include <stdlib.h>
#include <string.h>

#include "relay/hub/hub_inner.h"

/* Bounds the memory for the states of a connection's waiting resignations, at
 * about as much as one hello can bring. */
#define KEPT_STATE_BYTES 65536u

/* --- resignations that come before the grant ------------------------------ */

static void forget_resign(struct lead *l)
{
    free((void *)(uintptr_t)l->resign.state.data);
    l->resign = (struct resignation){0};
}

void hub_lead_forget(struct tab *t)
{
    for (int i = 0; i < HUB_LEVELS; i++) {
        forget_resign(&t->lead[i]);
    }
    memset(t->lead, 0, sizeof t->lead);
}

static size_t kept_state_bytes(const struct browser_conn *c)
{
    size_t n = 0;
    for (const struct tab *t = c->tabs; t != NULL; t = t->conn_next) {
        for (int i = 0; i < HUB_LEVELS; i++) {
            n += t->lead[i].resign.state.n;
        }
    }
    return n;
}

/* Keeps a resignation until the grant of its epoch arrives. A tab that has
 * moved here may know that epoch from its previous relay. False: no such grant
 * can come, so nothing is kept. */
static bool resign_when_granted(struct tab *t, const Pb__TabResign *r)
{
    struct lead *l = hub_lead_of(t, r->level);
    /* No grant is to come if the tab has one already, has lost that epoch, or
     * has a new session, which no other relay has served. */
    if (l->epoch != 0 || r->epoch <= l->lost_epoch ||
        (tab_is_attached(&t->state) && !t->resumed)) {
        return false;
    }
    forget_resign(l);
    l->resign.epoch = r->epoch;
    /* Freeing the baton matters more than handing over its state. */
    if (kept_state_bytes(t->conn) + r->state.len <= KEPT_STATE_BYTES) {
        l->resign.state = hub_copy(codec_bytes(r->state));
    }
    return true;
}

/* --- requests of clients -------------------------------------------------- */

/* Finds the tab of a request. NULL: no such tab or level; the client has its
 * answer. */
static struct tab *tab_of_request(struct hub *h, struct browser_conn *c,
                                  uint32_t re, uint32_t number, Pb__Level level)
{
    struct tab *t = hub_tab_of(c, number);
    if (t == NULL) {
        hub_answer(h, c, re, BATON_NOT_FOUND, hub_no_tab);
        return NULL;
    }
    if (hub_lead_of(t, level) == NULL) {
        hub_answer(h, c, re, BATON_INVALID,
                   "the level is 1 (device) or 2 (group)");
        return NULL;
    }
    return t;
}

/* Queues `call`, with the frame as the reply address for the cluster's
 * answer. */
static void call_for_frame(struct hub *h, const struct browser_conn *c,
                           const Pb__TabFrame *frame, struct pending_call *call)
{
    call->conn = c->id;
    call->serial = c->serial;
    call->re = frame->id;
    (void)hub_call(h, call);
}

void hub_ready(struct hub *h, struct browser_conn *c, const Pb__TabFrame *frame)
{
    const Pb__TabReady *ready = frame->ready;
    struct tab *t = tab_of_request(h, c, frame->id, ready->tab, ready->level);
    if (t == NULL) {
        return;
    }
    struct lead *l = hub_lead_of(t, ready->level);
    if (l->offer == 0 || l->offer != ready->offer) {
        hub_answer(h, c, frame->id, BATON_CONFLICT, "that offer is over");
        return;
    }
    l->offer = 0;
    struct pending_call call = hub_lead_call(t, HUB_ANSWER, ready->level);
    call.epoch = ready->offer;
    call.accept = ready->accept;
    call_for_frame(h, c, frame, &call);
}

/* Answers with OK and returns true if the client has given up this baton
 * already. A client repeats its request when the answer was lost. */
static bool answer_if_repeated(struct hub *h, struct browser_conn *c,
                               uint32_t re, const struct lead *l)
{
    if (l->given_up) {
        hub_answer(h, c, re, BATON_OK, "");
    }
    return l->given_up;
}

/* Refuses a yield or resignation. The client has ignored Grants for that scope
 * while it waited for this answer, so the hub sends them again. */
static void refuse(struct hub *h, struct tab *t, Pb__Level level,
                   const struct hub_refusal *r)
{
    hub_answer(h, t->conn, r->re, r->status, r->message);
    hub_level_resend(h, t, level);
}

static const char stale[] = "the tab doesn't lead under that epoch any more";

void hub_yielded(struct hub *h, struct browser_conn *c,
                 const Pb__TabFrame *frame)
{
    const Pb__TabYielded *y = frame->yielded;
    struct tab *t = tab_of_request(h, c, frame->id, y->tab, y->level);
    if (t == NULL) {
        return;
    }
    struct lead *l = hub_lead_of(t, y->level);
    if (answer_if_repeated(h, c, frame->id, l)) {
        return;
    }
    if (l->epoch == 0 || l->epoch != y->epoch) {
        const struct hub_refusal over = {frame->id, BATON_STALE_EPOCH, stale};
        refuse(h, t, y->level, &over);
        return;
    }
    if (l->yield_ms == 0) {
        const struct hub_refusal nobody = {
            frame->id, BATON_CONFLICT,
            "nobody waits for the baton: resign to give it up"};
        refuse(h, t, y->level, &nobody);
        return;
    }
    hub_give_up(h, t, y->level);
    struct pending_call call = hub_lead_call(t, HUB_YIELD, y->level);
    call.state = codec_bytes(y->state);
    call_for_frame(h, c, frame, &call);
}

/* Finds the session on TabResign.to_device that gets the tab's baton. False:
 * there is none, and the client has its answer. */
static bool find_successor(struct hub *h, const struct tab *t,
                           const Pb__TabFrame *frame, uint64_t *out)
{
    const char *device = frame->resign->to_device;
    const struct cached_group *group = t->conn_group->cached;
    *out = tab_is_contender(t) ? hub_slot_successor(t, device)
                               : group_holder(group, device).session;
    if (*out != 0) {
        return true;
    }
    if (!tab_is_contender(t)) {
        hub_answer(h, t->conn, frame->id, BATON_NOT_FOUND,
                   "the device named in the request has no leader");
    } else if (group_ready(group) && group_ready(t->device->group->cached)) {
        hub_answer(
            h, t->conn, frame->id, BATON_NOT_FOUND,
            "no tab of the device named in the request contends for this role");
    } else {
        hub_answer(h, t->conn, frame->id, BATON_UNAVAILABLE,
                   "this relay doesn't know the contenders yet: try again");
    }
    return false;
}

void hub_resign(struct hub *h, struct browser_conn *c,
                const Pb__TabFrame *frame)
{
    const Pb__TabResign *r = frame->resign;
    struct tab *t = tab_of_request(h, c, frame->id, r->tab, r->level);
    if (t == NULL) {
        return;
    }
    struct lead *l = hub_lead_of(t, r->level);
    if (answer_if_repeated(h, c, frame->id, l)) {
        return;
    }
    if (r->to_device[0] == '\0' && resign_when_granted(t, r)) {
        hub_answer(h, c, frame->id, BATON_OK, "");
        return;
    }
    if (l->epoch == 0 || l->epoch != r->epoch) {
        const struct hub_refusal over = {frame->id, BATON_STALE_EPOCH, stale};
        refuse(h, t, r->level, &over);
        return;
    }
    uint64_t to = 0; /* the successor's session; 0: the cluster chooses */
    if (r->to_device[0] != '\0' && !find_successor(h, t, frame, &to)) {
        return;
    }
    /* With a named successor, the tab leads on until the cluster asks it to
     * yield. */
    struct pending_call call =
        hub_lead_call(t, to == 0 ? HUB_RESIGN : HUB_HANDOFF, r->level);
    if (to == 0) {
        hub_give_up(h, t, r->level);
        call.state = codec_bytes(r->state);
    } else {
        /* In a HANDOFF, `session` names the successor, and not the holder. */
        call.session = to;
    }
    call_for_frame(h, c, frame, &call);
}

void hub_resign_from_hello(struct hub *h, struct browser_conn *c,
                           const Pb__TabResign *r)
{
    struct tab *t = hub_tab_of(c, r->tab);
    struct lead *l = t == NULL ? NULL : hub_lead_of(t, r->level);
    if (l == NULL || r->epoch == 0 || l->given_up) {
        return;
    }
    if (l->epoch == r->epoch) {
        hub_give_up(h, t, r->level);
        struct pending_call call = hub_lead_call(t, HUB_RESIGN, r->level);
        call.state = codec_bytes(r->state);
        (void)hub_call(h, &call);
    } else {
        (void)resign_when_granted(t, r);
    }
}
