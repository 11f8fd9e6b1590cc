#include <stdlib.h>
#include <string.h>

#include "node/node_state.h"
#include "node/reads/node_result.h"

#define RING_FIRST 64u
#define RING_KEPT  2048u
/* The ticket of an HTTP request while we don't lead. No round confirms it. */
#define NO_ROUND UINT64_MAX

/* --- waiting for a round -------------------------------------------------- */

static struct named_read *named_at(struct node *n, uint64_t i)
{
    return &n->reads.ring[i & (n->reads.size - 1)];
}

static struct read *read_at(struct node *n, uint64_t i)
{
    return &named_at(n, i)->read;
}

/* Returns the place for one more read. */
static struct named_read *ring_add(struct node *n)
{
    struct reads *r = &n->reads;
    if (r->tail - r->head == r->size) {
        ASSERT(r->size < n->options.reads_max);
        for (uint64_t i = r->head; i < r->tail; i++) {
            if ((i & r->size) != 0) {
                named_at(n, i)[r->size] = *named_at(n, i);
            }
        }
        r->size *= 2;
    }
    return named_at(n, r->tail++);
}

/* Returns the memory of a queue that has ended, such as during an election. */
static void ring_shrink(struct node *n)
{
    struct reads *r = &n->reads;
    if (r->head == r->tail && r->size > RING_KEPT) {
        reserve_give_back(r->ring, r->size * sizeof *r->ring);
        r->size = RING_KEPT;
    }
}

static void refuse(struct node *n, const struct read *read,
                   enum baton_status status, uint32_t reason, int64_t detail)
{
    n->counters.reads_failed++;
    if (read_is_answered_by_http(read)) {
        node_http_refuse(n, read->conn, status, reason, detail);
    } else if (status == BATON_NOT_LEADER) {
        answer_not_leader(n, read->conn, read->id);
    } else {
        answer_refuse(n, read->conn, read->id,
                      (struct refusal){status, reason, detail});
    }
}

static void serve(struct node *n, struct named_read *named);

static bool is_costly(const struct read *read)
{
    return (read->kind == READ_SESSIONS && read->session == 0) ||
           read->kind == READ_EXPLAIN || read->kind == READ_POLICIES ||
           read->kind == READ_STATE || read->kind == READ_SHARED ||
           read->kind == READ_REVOCATIONS || read->kind == READ_NAMESPACES ||
           read->kind == READ_USAGE || read->kind == READ_JOBS;
}

/* The read needs no round, or has had it. */
static void proceed(struct node *n, struct named_read *named)
{
    if (!is_costly(&named->read)) {
        serve(n, named);
    } else if (!node_queue_read(n, named)) {
        refuse(n, &named->read, BATON_BUSY, REASON_READS_NODE,
               (int64_t)n->options.reads_max);
    }
}

void node_read_continue(struct node *n, struct named_read *named)
{
    if (n->quarantined) {
        refuse(n, &named->read, BATON_UNAVAILABLE, REASON_NONE, 0);
    } else if (named->read.deadline_ms < n->now_ms) {
        refuse(n, &named->read, BATON_BUSY, REASON_NONE, 0);
    } else {
        serve(n, named);
    }
}

static bool is_full(const struct node *n)
{
    const struct reads *r = &n->reads;
    return r->tail - r->head + r->deferred_n >= n->options.reads_max;
}

/* Gives the read its round. Returns false if it was refused instead. */
static bool join_round(struct node *n, struct read *read)
{
    read->consistency = PB__CONSISTENCY__LINEARIZABLE;
    if (is_full(n)) {
        refuse(n, read, BATON_BUSY, REASON_READS_NODE,
               (int64_t)n->options.reads_max);
        return false;
    }
    struct raft_in in = node_raft_in(n);
    if (raft_read(n->raft, &in, &read->ticket) == BATON_OK) {
        return true;
    }
    if (!read->http) {
        refuse(n, read, BATON_NOT_LEADER, REASON_NONE, 0);
        return false;
    }
    read->ticket = NO_ROUND;
    n->reads.roundless = n->reads.tail + 1;
    return true;
}

size_t node_read_bytes(const struct named_read *named)
{
    const uint8_t *names_n = named->names.n;
    return offsetof(struct named_read, names.text) + names_n[0] + names_n[1] +
           names_n[2] + ASKED_TAB + named->names.key_bytes;
}

static void wait_for_round(struct node *n, struct named_read *named)
{
    if (join_round(n, &named->read)) {
        memcpy(ring_add(n), named, node_read_bytes(named));
    }
}

void node_read_leader(struct node *n, uint64_t conn,
                      const struct lookup_request *lookup, uint64_t deadline_ms)
{
    struct read read = {.kind = READ_LEADER,
                        .conn = conn,
                        .id = lookup->id,
                        .deadline_ms = deadline_ms,
                        .received_ms = n->now_ms,
                        .viewer = node_access_viewer(n)};
    if (join_round(n, &read)) {
        struct named_read *named = ring_add(n);
        named->read = read;
        node_names_put(&named->names, lookup->names, true);
    }
}

/* `key` is NULL unless it's READ_SHARED. */
static void request(struct node *n, const struct read *want,
                    const Pb__Path *path, const char *key)
{
    struct named_read named;
    struct refusal refusal = {BATON_OK, REASON_NONE, 0};
    named.read = *want;
    if (!want->http) {
        named.read.viewer = node_access_viewer(n);
    }
    if (!node_names_keep(n, &named.names, path, &refusal) ||
        (key != NULL && !node_shared_keep(&named.names, key, &refusal))) {
        refuse(n, want, refusal.status, refusal.reason, refusal.detail);
        return;
    }
    /* R14 also holds without a round: a new leader may have committed entries
     * that it hasn't applied, and the last leader may have answered with
     * them. */
    bool leased = want->consistency == PB__CONSISTENCY__LEASE &&
                  n->options.lease_reads && n->settings_agree &&
                  raft_lease_valid(n->raft, n->now_ms, 0) &&
                  n->applied == raft_commit(n->raft);
    if (want->consistency == PB__CONSISTENCY__STALE || leased) {
        n->counters.reads_stale += !leased;
        proceed(n, &named);
    } else {
        wait_for_round(n, &named);
    }
}

void node_read_request(struct node *n, const struct read *want,
                       const Pb__Path *path)
{
    ASSERT(want->kind != READ_SHARED);
    request(n, want, path, NULL);
}

void node_read_shared(struct node *n, const struct read *want,
                      const Pb__Path *group, const char *key)
{
    ASSERT(want->kind == READ_SHARED);
    request(n, want, group, key);
}

static uint64_t first_unconfirmed(const struct node *n)
{
    return max_u64(n->reads.confirmed, n->reads.head);
}

void node_reads_confirmed(struct node *n, uint64_t ticket, raft_index index)
{
    const uint64_t tail = n->reads.tail;
    uint64_t i = first_unconfirmed(n);
    for (; i < tail; i++) {
        struct read *read = read_at(n, i);
        if (read->ticket > ticket) {
            break;
        }
        read->index = index;
    }
    n->reads.confirmed = i;
}

void node_reads_failed(struct node *n, uint64_t ticket)
{
    for (uint64_t i = first_unconfirmed(n); ticket != 0 && i < n->reads.tail;
         i++) {
        struct read *read = read_at(n, i);
        if (read->done || read->ticket > ticket) {
            continue;
        }
        if (read->http) {
            read->ticket = NO_ROUND;
            n->reads.roundless = max_u64(n->reads.roundless, i + 1);
        } else {
            read->done = true;
            refuse(n, read, BATON_NOT_LEADER, REASON_NONE, 0);
        }
    }
}

/* --- HTTP requests without a round of ours -------------------------------- */

/* Our own cluster time lags, by many seconds after a start. It would show keys
 * that have expired. */
static void note_leader_time(struct node *n, struct read *read,
                             uint64_t time_ms)
{
    if (read->kind != READ_SHARED || read->done || read->leader_ms != 0) {
        return;
    }
    read->leader_ms = time_ms;
    if (time_ms == 0) {
        read->done = true;
        refuse(n, read, BATON_NOT_LEADER, REASON_NONE, 0);
    }
}

void node_reads_indexed(struct node *n, struct index_answer answer)
{
    struct reads *r = &n->reads;
    if (answer.until > r->tail) {
        return;
    }
    for (uint64_t i = first_unconfirmed(n); i < answer.until; i++) {
        read_at(n, i)->index = answer.index;
        note_leader_time(n, read_at(n, i), answer.time_ms);
    }
    r->confirmed = max_u64(r->confirmed, answer.until);
    if (answer.until == r->asked.until) {
        r->asked.leader = 0;
    }
}

/* One question is under way at a time, so that the reads which arrive meanwhile
 * share the next one. A question or its answer may be lost. */
static void ask_for_index(struct node *n)
{
    struct reads *r = &n->reads;
    const raft_id leader = raft_leader(n->raft);
    const bool under_way = r->asked.leader == leader &&
                           n->now_ms < r->asked.at_ms + n->options.heartbeat_ms;
    if (!under_way && node_pass_on_index(n, r->tail)) {
        r->asked = (struct index_question){leader, r->tail, n->now_ms};
    }
}

/* OK if a leader may confirm a read in time, perhaps after an election. */
static enum baton_status why_no_index(struct node *n)
{
    if (n->quarantined || n->stopping) {
        return BATON_UNAVAILABLE;
    }
    if (node_lags(n)) {
        return BATON_NO_QUORUM;
    }
    return raft_contacted(n->raft) && !node_leader_is_too_old(n)
               ? BATON_OK
               : BATON_NOT_LEADER;
}

/* Asks the leader for their index, gives them a round because we lead now, or
 * refuses them. */
static void help_roundless(struct node *n)
{
    const bool leads = raft_role_now(n->raft) == RAFT_LEADER;
    const enum baton_status status = leads ? BATON_OK : why_no_index(n);
    if (!leads && status == BATON_OK) {
        ask_for_index(n);
        return;
    }
    const struct raft_in in = node_raft_in(n);
    for (uint64_t i = first_unconfirmed(n); i < n->reads.roundless; i++) {
        struct read *read = read_at(n, i);
        if (read->ticket != NO_ROUND) {
            continue;
        }
        read->ticket = 0; /* so that it holds up no later read */
        if (!read->done && raft_read(n->raft, &in, &read->ticket) != BATON_OK) {
            read->done = true;
            refuse(n, read, status, REASON_NONE, 0);
        }
    }
    n->reads.roundless = 0;
}

/* A list's cursor counts the slots of one node, and the next page may be asked
 * of another node. So the leader makes all pages. */
static void list_at_leader(struct node *n, struct named_read *named)
{
    char *names = named->names.text;
    Pb__GetSessions get = PB__GET_SESSIONS__INIT;
    get.namespace_ = names;
    get.group = names + named->names.n[ASKED_NAMESPACE] + 1;
    get.cursor = named->read.cursor;
    get.limit = named->read.limit;
    get.contenders = named->read.contenders;
    if (!node_pass_on_list(n, &named->read, &get)) {
        refuse(n, &named->read, BATON_NOT_LEADER, REASON_NONE, 0);
    }
}

/* --- waiting for an expiry ------------------------------------------------ */

struct deferred_read {
    struct list_node in_deferred;
    raft_index applied; /* when it was deferred */
    struct named_read named;
};

/* The leader logs the expiry in a moment, but a slow disk delays its commit.
 * Immediate retries would start rounds as fast as the network carries them. */
static void defer(struct node *n, const struct named_read *named)
{
    struct deferred_read *d = is_full(n) ? NULL : calloc(1, sizeof *d);
    if (d == NULL) {
        refuse(n, &named->read, BATON_BUSY, REASON_READS_NODE,
               (int64_t)n->options.reads_max);
        return;
    }
    d->applied = n->applied;
    memcpy(&d->named, named, node_read_bytes(named));
    list_append(&n->reads.deferred, &d->in_deferred);
    n->reads.deferred_n++;
}

/* Retries the reads that were deferred before `index` was applied. */
static void retry_deferred(struct node *n, raft_index index)
{
    struct list_node *next = list_first(&n->reads.deferred);
    while (next != NULL) {
        struct deferred_read *d =
            LIST_OWNER(next, struct deferred_read, in_deferred);
        if (d->applied >= index) {
            return;
        }
        next = list_after(&n->reads.deferred, next);
        list_remove(&d->in_deferred);
        n->reads.deferred_n--;
        wait_for_round(n, &d->named);
        free(d);
    }
}

/* --- serving -------------------------------------------------------------- */

/* R14: the read's round started after it, and everything committed by then is
 * applied. Later rounds don't count: under load, their entries may never be all
 * applied. */
static bool may_serve(struct node *n, uint64_t i)
{
    return i < n->reads.confirmed && n->applied >= read_at(n, i)->index;
}

/* The groups of the reads from `from` on, as far as they are about one
 * namespace; 0: no shortcut. Valid until an entry is applied. */
struct found {
    uint64_t from;
    uint32_t n;
    uint32_t slots[REGISTRY_FIND_MAX];
};

static struct bytes name_of(const struct read_names *names, size_t part)
{
    const uint8_t *at = (const uint8_t *)names->text;
    for (size_t i = 0; i < part; i++) {
        at += names->n[i] + 1;
    }
    return (struct bytes){at, names->n[part]};
}

static void find_ahead(struct node *n, struct found *out)
{
    struct bytes groups[REGISTRY_FIND_MAX];
    const struct bytes namespace_name =
        name_of(&named_at(n, n->reads.head)->names, ASKED_NAMESPACE);
    const uint64_t most =
        min_u64(countof(groups), n->reads.tail - n->reads.head);
    uint32_t count = 0;
    for (; count < most; count++) {
        const struct read_names *names =
            &named_at(n, n->reads.head + count)->names;
        if (memcmp(names->text, namespace_name.data, namespace_name.n + 1) !=
            0) {
            break;
        }
        groups[count] = name_of(names, ASKED_GROUP);
    }
    out->from = n->reads.head;
    out->n = count;
    if (registry_has_legacy(n->registry)) {
        memset(out->slots, 0, sizeof out->slots);
        return;
    }
    registry_find_groups(n->registry, namespace_name, groups, count,
                         out->slots);
}

/* The shortcut of node_lookup.h. Returns false if the read needs serve(). */
static bool serve_lookup(struct node *n, const struct named_read *named,
                         uint32_t group)
{
    const struct read *read = &named->read;
    struct scope_view scope;
    struct refusal elsewhere;
    if (read->kind != READ_LEADER || group == 0 || read->http ||
        node_of_conn(read->conn) != 0 || !named->names.plain ||
        !node_access_still(n, read->viewer) ||
        !node_map_serves(n, name_of(&named->names, ASKED_NAMESPACE),
                         &elsewhere) ||
        !registry_scope_in(n->registry, group,
                           name_of(&named->names, ASKED_DEVICE), &scope)) {
        return false;
    }
    n->counters.reads++;
    answer_holder(n, read->conn, read->id, &scope);
    return true;
}

void node_reads_serve(struct node *n)
{
    retry_deferred(n, n->applied);
    turn_allow(n, BUDGET_URGENT);
    struct found found = {.from = n->reads.head};
    n->reads.more = false;
    for (; n->reads.head < n->reads.tail; n->reads.head++) {
        struct named_read *named = named_at(n, n->reads.head);
        if (named->read.done) {
            continue;
        }
        if (!may_serve(n, n->reads.head)) {
            return;
        }
        if (turn_left(n) == 0) {
            n->reads.more = true;
            return;
        }
        turn_takes(n);
        if (n->reads.head >= found.from + found.n) {
            find_ahead(n, &found);
        }
        if (!serve_lookup(n, named, found.slots[n->reads.head - found.from])) {
            proceed(n, named);
        }
    }
}

void node_reads_tick(struct node *n)
{
    if (n->reads.roundless > first_unconfirmed(n)) {
        help_roundless(n);
    }
    if (n->now_ms < n->reads.scan_ms) {
        return;
    }
    n->reads.scan_ms = n->now_ms + 20;
    /* In the ring, they notice their deadline or a lost leadership. */
    retry_deferred(n, UINT64_MAX);
    for (uint64_t i = n->reads.head; i < n->reads.tail; i++) {
        struct read *read = read_at(n, i);
        if (!read->done && read->deadline_ms <= n->now_ms) {
            read->done = true;
            refuse(n, read, may_serve(n, i) ? BATON_BUSY : BATON_NO_QUORUM,
                   REASON_NONE, 0);
        }
    }
    ring_shrink(n);
    node_history_tick(n);
    node_why_tick(n);
}

/* --- answers -------------------------------------------------------------- */

/* Serves a heartbeat after a round confirmed that we lead. It counts from its
 * arrival (S5). If our term has ended, we refuse: we may have proposed the
 * lease's expiry during the round, and the next leader may commit that. */
static void serve_renew(struct node *n, const struct read *read)
{
    struct lease_view lease;
    if (!node_was_leading(n) || raft_term_now(n->raft) != read->term) {
        refuse(n, read, BATON_NOT_LEADER, REASON_NONE, 0);
    } else if (registry_lease(n->registry, read->lease, &lease) != BATON_OK ||
               lease.ended) {
        refuse(n, read, BATON_EXPIRED, REASON_LEASE_ENDED,
               (int64_t)read->lease);
    } else if (!deadlines_heard(n->deadlines, lease.index, read->received_ms)) {
        refuse(n, read, BATON_BUSY, REASON_NONE, 0);
    } else {
        node_renewed(
            n, read->conn, read->id,
            &(struct renewal){read->lease, read->cursor, lease.ttl_ms});
    }
}

static void serve(struct node *n, struct named_read *named)
{
    const struct read *read = &named->read;
    n->counters.reads++;
    if (!read->http && !node_access_still(n, read->viewer)) {
        refuse(n, read, BATON_BUSY, REASON_RULES_CHANGED, 0);
        return;
    }
    if (read->http && n->quarantined) {
        refuse(n, read, BATON_UNAVAILABLE, REASON_NONE, 0);
        return;
    }
    if (read->kind == READ_RENEW) {
        serve_renew(n, read);
        return;
    }
    if (read->kind == READ_UPDATED) {
        const struct reply reply = {.id = read->session,
                                    .revision = n->applied,
                                    .detail = (int64_t)read->epoch};
        answer_reply(n, read->conn, read->id, &reply);
        return;
    }
    if (read->http && read->kind == READ_SESSIONS &&
        read->consistency != PB__CONSISTENCY__STALE &&
        raft_role_now(n->raft) != RAFT_LEADER) {
        list_at_leader(n, named);
        return;
    }
    const struct refusal refusal = node_result_send(n, named);
    if (refusal.reason == REASON_EXPIRING) {
        defer(n, named);
    } else if (refusal.status != BATON_OK) {
        refuse(n, read, refusal.status, refusal.reason, refusal.detail);
    }
}

/* --- the ring ------------------------------------------------------------- */

bool node_reads_init(struct node *n)
{
    list_init(&n->reads.deferred);
    n->reads.ring =
        reserve_take((size_t)n->options.reads_max * sizeof *n->reads.ring);
    n->reads.size = min_u64(RING_FIRST, n->options.reads_max);
    return n->reads.ring != NULL;
}

void node_reads_fini(struct node *n)
{
    struct list_node *next = list_first(&n->reads.deferred);
    while (next != NULL) {
        struct deferred_read *d =
            LIST_OWNER(next, struct deferred_read, in_deferred);
        next = list_after(&n->reads.deferred, next);
        free(d);
    }
    reserve_release(n->reads.ring,
                    (size_t)n->options.reads_max * sizeof *n->reads.ring);
}

bool node_reads_wait(const struct node *n)
{
    return n->reads.head < n->reads.tail || n->reads.deferred_n > 0;
}

bool node_reads_more(const struct node *n)
{
    return n->reads.more;
}
