#include <stdlib.h>
#include <string.h>

#include "health/statuses.h"
#include "node/node_state.h"

#define COMMAND_VERSION_PEER_STATUS 11
#define ASK_MS                      1000u
/* Longer than Prometheus' longest useful interval. */
#define WANTED_MS 300000u
#define FRESH_MS  3000u

static bool can_answer(const struct node *n, const struct catchup *c)
{
    return c->up && node_is_member(n, c->node) &&
           c->self.commands >= COMMAND_VERSION_PEER_STATUS;
}

static Pb__StatusResult *own_status(struct node *n, struct arena *a)
{
    Pb__StatusResult *result = arena_alloc(a, sizeof *result);
    ASSERT(result != NULL);
    status_fill(n, a, result);
    node_checkup(n, true, a, result);
    /* The rules that a node applies need neither batons nor settings. */
    result->n_batons = 0;
    result->checkup->n_settings = 0;
    return result;
}

static void send_status(struct node *n, raft_id to, Pb__PeerStatus *status)
{
    Pb__PeerFrame frame = PB__PEER_FRAME__INIT;
    frame.version = PROTOCOL_VERSION;
    frame.type = PEER_STATUS;
    frame.status = status;
    const size_t len = codec_encode(&frame.base, n->frame, FRAME_SCRATCH_BYTES);
    ASSERT(len > 0);
    turn_charge(n, WORK_BYTE, len);
    /* The next question makes up for a lost frame. */
    (void)transport_peer_send(n->transport, to, (struct bytes){n->frame, len});
}

void peer_status_want(struct node *n)
{
    struct peer_statuses *p = &n->peer_statuses;
    if (n->now_ms >= p->wanted_until_ms) {
        p->wanted_since_ms = n->now_ms;
    }
    p->wanted_until_ms = n->now_ms + WANTED_MS;
}

void peer_status_tick(struct node *n)
{
    struct peer_statuses *p = &n->peer_statuses;
    if (n->now_ms >= p->wanted_until_ms || n->now_ms < p->asked_ms + ASK_MS) {
        return;
    }
    Pb__PeerStatus question = PB__PEER_STATUS__INIT;
    question.asked_ms = n->now_ms;
    p->asked_ms = n->now_ms;
    member_status_want(n);
    for (size_t i = 0; i < countof(n->catchups); i++) {
        if (can_answer(n, &n->catchups[i])) {
            send_status(n, n->catchups[i].node, &question);
        }
    }
}

static void answer(struct node *n, raft_id to, const Pb__PeerStatus *question)
{
    Pb__PeerStatus status = PB__PEER_STATUS__INIT;
    arena_reset(&n->answer);
    status.asked_ms = question->asked_ms;
    status.result.data = arena_alloc(&n->answer, FRAME_CLIENT_BYTES_MAX);
    ASSERT(status.result.data != NULL);
    status.result.len =
        codec_encode(&own_status(n, &n->answer)->base, status.result.data,
                     FRAME_CLIENT_BYTES_MAX);
    /* An empty result would be a question. */
    if (status.result.len > 0) {
        send_status(n, to, &status);
    }
}

void peer_status_heard(struct node *n, raft_id from,
                       const Pb__PeerStatus *status)
{
    const struct catchup *c = node_catchup(n, from);
    if (status == NULL || status->result.len > FRAME_CLIENT_BYTES_MAX) {
        n->counters.undecodable++;
        return;
    }
    if (c == NULL || !node_is_member(n, from)) {
        return;
    }
    if (status->result.len == 0) {
        answer(n, from, status);
        return;
    }
    struct peer_status *p = &n->peer_statuses.all[c - n->catchups];
    uint8_t *result = realloc(p->result, status->result.len);
    if (result != NULL) {
        memcpy(result, status->result.data, status->result.len);
        *p = (struct peer_status){from, status->asked_ms, n->now_ms, result,
                                  status->result.len};
    }
}

/* Returns NULL unless n->catchups[at] has answered lately. */
static Pb__StatusResult *recent_of(const struct node *n, size_t at,
                                   struct arena *a)
{
    const struct peer_status *p = &n->peer_statuses.all[at];
    if (p->node != n->catchups[at].node ||
        n->now_ms > p->answered_ms + FRESH_MS) {
        return NULL;
    }
    Pb__StatusResult *s = (Pb__StatusResult *)codec_decode(
        &pb__status_result__descriptor, (struct bytes){p->result, p->result_n},
        a);
    /* After an election, an answer may still name the former leader. */
    if (s == NULL || s->self == NULL || s->node != p->node ||
        p->answered_ms < node_trend_leader_since_ms(n)) {
        return NULL;
    }
    return s;
}

bool peer_status_collect(struct node *n, struct arena *a,
                         struct cluster_status *out)
{
    bool complete = true;
    ASSERT(out->nodes_n == 0);
    out->nodes[out->nodes_n++] =
        (struct status_node){.status = own_status(n, a),
                             .id = n->options.id,
                             .asked_ms = n->now_ms,
                             .answered_ms = n->now_ms};
    for (size_t i = 0; i < countof(n->catchups); i++) {
        const struct peer_status *p = &n->peer_statuses.all[i];
        if (!can_answer(n, &n->catchups[i]) ||
            out->nodes_n == countof(out->nodes)) {
            continue;
        }
        Pb__StatusResult *s = recent_of(n, i, a);
        complete = complete && s != NULL;
        if (s != NULL) {
            out->nodes[out->nodes_n++] =
                (struct status_node){.status = s,
                                     .id = p->node,
                                     .asked_ms = p->asked_ms,
                                     .answered_ms = p->answered_ms};
        }
    }
    const uint64_t since_ms = max_u64(n->peer_statuses.wanted_since_ms,
                                      node_trend_leader_since_ms(n));
    return complete || n->now_ms > since_ms + FRESH_MS;
}

void peer_status_fini(struct node *n)
{
    for (size_t i = 0; i < countof(n->peer_statuses.all); i++) {
        free(n->peer_statuses.all[i].result);
    }
}
