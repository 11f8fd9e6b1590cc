#include "domain/older_texts.h"
#include "node/node_state.h"
#include "raft/config.h"

/* A follower asks this often, until nobody has looked for WANTED_MS. */
#define ASK_MS    400u
#define WANTED_MS 10000u
/* The leader's status is shown for this long, plus an election timeout. */
#define FRESH_MS 2000u

/* Encoding only reads the texts of a message. */
static char *shown(const char *text)
{
    return (char *)(uintptr_t)text;
}

static uint32_t lag_of(const struct node *n, raft_index applied)
{
    const raft_index commit = raft_commit(n->raft);
    return (uint32_t)min_u64(commit - min_u64(applied, commit), UINT32_MAX);
}

/* Unlike node_catchup(), takes no place for an unknown node. */
static const struct catchup *peer_of(const struct node *n, raft_id node)
{
    static const struct catchup unknown;
    for (size_t i = 0; i < countof(n->catchups); i++) {
        if (n->catchups[i].node == node) {
            return &n->catchups[i];
        }
    }
    return &unknown;
}

uint64_t member_status_lag(struct node *n)
{
    struct raft_peer_view views[RAFT_PEERS_MAX];
    const uint32_t count = raft_peers(n->raft, views);
    uint64_t lag = lag_of(n, n->applied);
    for (uint32_t i = 0; i < count; i++) {
        /* A new leader may not have heard a peer, whose lag is unknown then. */
        const raft_index applied = peer_of(n, views[i].id)->applied;
        lag = max_u64(lag, applied == 0 ? 0 : lag_of(n, applied));
    }
    return lag;
}

/* --- our own status ------------------------------------------------------- */

static void describe_self(const struct node *n, Pb__MemberState *out)
{
    out->role = shown(status_role(n));
    out->connected = true;
    out->measured = true;
    out->term = raft_term_now(n->raft);
    out->applied = n->applied;
    out->lag = lag_of(n, n->applied);
    out->note = shown(n->quarantined ? n->quarantine_reason
                      : n->stopping  ? "stopping"
                                     : "");
}

static void describe_follower(const struct node *n,
                              const struct raft_peer_view *view,
                              Pb__MemberState *out)
{
    out->role = shown(view->quarantined ? "quarantined"
                      : view->learner   ? "learner"
                                        : "follower");
    out->applied = peer_of(n, view->id)->applied;
    out->measured = out->applied != 0;
    out->term = raft_term_now(n->raft);
    out->lag = lag_of(n, out->applied);
    out->silent_ms =
        n->now_ms - min_u64(max_u64(view->heard_ms, n->started_ms), n->now_ms);
    out->receives_snapshot = view->snapshot;
    out->note = shown(view->snapshot ? SAYS_SNAPSHOT : "");
}

static void describe(const struct node *n, raft_id node, Pb__MemberState *out)
{
    const struct node_member *m = node_member_find(n, node);
    pb__member_state__init(out);
    out->node = node;
    out->voter = config_votes(raft_config_now(n->raft), node);
    out->connected = peer_of(n, node)->up;
    out->endpoint = shown(m == NULL ? "" : m->client);
    out->http = shown(m == NULL ? "" : m->http);
    if (node == n->options.id) {
        describe_self(n, out);
    } else if (node == raft_leader(n->raft)) {
        out->role = shown("leader");
    }
}

static Pb__Outlook *make_own(struct node *n)
{
    struct member_status *o = &n->member_status;
    raft_id ids[STATUS_MEMBERS_MAX];
    struct raft_peer_view views[RAFT_PEERS_MAX];
    uint32_t count = config_members(raft_config_now(n->raft), ids);
    const uint32_t views_n = raft_peers(n->raft, views);
    /* It waits to be added, or it was removed. */
    if (!node_is_member(n, n->options.id) && count < STATUS_MEMBERS_MAX) {
        ids[count++] = n->options.id;
    }
    pb__outlook__init(&o->own);
    o->own.members = o->members;
    o->own.n_members = count;
    for (uint32_t i = 0; i < count; i++) {
        o->members[i] = &o->states[i];
        describe(n, ids[i], &o->states[i]);
        for (uint32_t j = 0; j < views_n; j++) {
            if (views[j].id == ids[i]) {
                describe_follower(n, &views[j], &o->states[i]);
            }
        }
    }
    o->own.alarms = o->alarms;
    o->own.n_alarms = node_alarms_n(n);
    o->own.alarm_kinds = o->alarm_kinds;
    o->own.n_alarm_kinds = o->own.n_alarms;
    for (uint32_t i = 0; i < o->own.n_alarms; i++) {
        o->alarms[i] = shown(node_alarm_text(n, i));
        o->alarm_kinds[i] = node_alarm_kind(n, i);
    }
    return &o->own;
}

/* --- frames --------------------------------------------------------------- */

/* Returns waiting_n if the node doesn't wait. */
static uint32_t place_of(const struct member_status *o, raft_id node)
{
    uint32_t i = 0;
    while (i < o->waiting_n && o->waiting[i] != node) {
        i++;
    }
    return i;
}

void member_status_send(struct node *n, raft_id to, Pb__PeerFrame *frame)
{
    struct member_status *o = &n->member_status;
    frame->outlook = NULL;
    frame->wants_outlook = n->now_ms < o->wanted_until_ms &&
                           n->now_ms >= o->asked_ms + ASK_MS &&
                           to == raft_leader(n->raft);
    if (frame->wants_outlook) {
        o->asked_ms = n->now_ms;
    }
    /* A heartbeat always has space for it. */
    if (o->waiting_n == 0 || frame->type != RAFT_HEARTBEAT) {
        return;
    }
    const uint32_t i = place_of(o, to);
    if (i < o->waiting_n) {
        o->waiting[i] = o->waiting[--o->waiting_n];
        frame->outlook = make_own(n);
    }
}

void member_status_heard(struct node *n, raft_id from,
                         const Pb__PeerFrame *frame)
{
    struct member_status *o = &n->member_status;
    if (frame->wants_outlook && place_of(o, from) == o->waiting_n) {
        /* Nodes that left may fill the list. The others ask again. */
        o->waiting_n %= countof(o->waiting);
        o->waiting[o->waiting_n++] = from;
    }
    if (frame->outlook != NULL) {
        o->from = from;
        o->received_ms = n->now_ms;
        o->received_n = codec_encode(&frame->outlook->base, o->received,
                                     sizeof o->received);
    }
}

/* --- answers -------------------------------------------------------------- */

/* Returns NULL unless our leader has sent one lately. */
static Pb__Outlook *of_leader(const struct node *n, struct arena *a)
{
    const struct member_status *o = &n->member_status;
    if (o->received_n == 0 || o->from != raft_leader(n->raft) ||
        n->now_ms > o->received_ms + FRESH_MS + n->options.election_ms) {
        return NULL;
    }
    return (Pb__Outlook *)codec_decode(
        &pb__outlook__descriptor, (struct bytes){o->received, o->received_n},
        a);
}

/* Supplies the kinds that an older leader doesn't send, so that the page needs
 * to know no texts. */
static void fill_leader_alarms(struct member_status *o,
                               const Pb__Outlook *status, Pb__Overview *out)
{
    out->leader_alarms = status->alarms;
    out->n_leader_alarms = min_u64(status->n_alarms, ALARMS_MAX);
    out->leader_alarm_kinds = o->leader_alarm_kinds;
    out->n_leader_alarm_kinds = out->n_leader_alarms;
    for (size_t i = 0; i < out->n_leader_alarms; i++) {
        o->leader_alarm_kinds[i] = alarm_kind_in_outlook(status, i);
    }
}

void member_status_want(struct node *n)
{
    n->member_status.wanted_until_ms = n->now_ms + WANTED_MS;
}

void member_status_fill(struct node *n, struct arena *a, Pb__Overview *out)
{
    const Pb__Outlook *status = of_leader(n, a);
    member_status_want(n);
    if (status != NULL) {
        out->seen_by = n->member_status.from;
        fill_leader_alarms(&n->member_status, status, out);
    } else {
        status = make_own(n);
        out->seen_by = n->options.id;
    }
    out->members = status->members;
    out->n_members = status->n_members;
}
