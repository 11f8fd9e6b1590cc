#include "node/node.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "domain/older_texts.h"
#include "node/node_state.h"

#define STOP_TRANSFER_MS 800u
#define FAIL_HANDOVER_MS 300u

/* --- options and logs ------------------------------------------------------
 */

void node_options_default(struct node_options *out)
{
    memset(out, 0, sizeof *out);
    out->commands = COMMAND_VERSION;
    out->election_ms = 1000;
    out->heartbeat_ms = 100;
    out->clock_drift_ppm = 10000;
    out->append_entries_max = 4096;
    out->inflight_max = 256;
    out->registry_limits = (struct registry_limits)REGISTRY_LIMITS_DEFAULT;
    out->checkpoint_entries = 8192;
    out->log_keep_entries = 16384;
    out->events_keep_n = 1000000;
    out->events_keep_ms = 7ull * 24 * 3600 * 1000;
    out->entries_bytes = 64u << 20;
    out->entries_n = 1u << 18;
    out->events_bytes = 64u << 20;
    out->bulk_entries = 1024;
    out->pending_max = 1u << 16;
    out->reads_max = 1u << 16;
    out->watches_max = 1u << 16;
    out->watches_per_connection_max = 1024;
    out->watch_space_bytes = WATCH_SPACE_BYTES;
    out->log_level = 2;
}

void node_log(struct node *n, int level, const char *format, ...)
{
    char line[1024];
    va_list args;
    if (n->options.log == NULL || level > n->options.log_level) {
        return;
    }
    va_start(args, format);
    (void)vsnprintf(line, sizeof line, format, args);
    va_end(args);
    n->options.log(n->options.log_arg, level, line);
}

void node_die(struct node *n, const char *format, ...)
{
    va_list args;
    if (n->fatal[0] != 0) {
        return; /* the first reason is the cause */
    }
    va_start(args, format);
    (void)vsnprintf(n->fatal, sizeof n->fatal, format, args);
    va_end(args);
}

/* Takes this node out of the cluster, because its state is wrong. It still
 * reports its status on the admin socket and by HTTP, but doesn't vote, lead or
 * apply. */
void node_quarantine(struct node *n, const char *reason)
{
    if (n->quarantined) {
        return;
    }
    struct raft_in in = node_raft_in(n);
    n->quarantined = true;
    (void)snprintf(n->quarantine_reason, sizeof n->quarantine_reason, "%s",
                   reason);
    node_alarm(n, PB__ALARM_KIND__ALARM_QUARANTINED, 0,
               "this node " SAYS_QUARANTINED ": %s; start it empty, and "
               "run baton member replace",
               reason);
    raft_step_down(n->raft, &in, "quarantined", &n->out);
    raft_mute(n->raft);
    watches_send_away(n->watches, n->transport,
                      "this node keeps out of the cluster");
}

struct raft_in node_raft_in(struct node *n)
{
    return (struct raft_in){.now_ms = n->now_ms,
                            .batch = store_batch(n->store)};
}

uint64_t node_cluster_ms(const struct node *n)
{
    uint64_t run = n->now_ms - n->clock_base_ms;
    return max_u64(n->clock_base_cluster_ms + run, entries_time_ms(n->entries));
}

void node_clock_observe(struct node *n, uint64_t cluster_ms)
{
    /* Follow stamps backwards, too. Otherwise a follower with a fast clock
     * would run further and further ahead of cluster time, and as leader
     * mistake that for silent clients. node_cluster_ms() never goes below a
     * stamp. */
    n->clock_base_cluster_ms = cluster_ms;
    n->clock_base_ms = n->now_ms;
}

const char *node_fatal(const struct node *n)
{
    return n->fatal[0] == 0 ? NULL : n->fatal;
}

const struct raft *node_raft(const struct node *n)
{
    return n->raft;
}

const struct registry *node_registry(const struct node *n)
{
    return n->registry;
}

raft_index node_applied(const struct node *n)
{
    return n->applied;
}

/* --- a turn --------------------------------------------------------------- */

bool turn_is_leaving(const struct node *n)
{
    return n->stopping || n->quarantined || n->turn.failure[0] != 0;
}

void turn_allow(struct node *n, uint64_t budget)
{
    n->turn.left = budget;
    n->turn.prepaid = 0;
}

void turn_takes(struct node *n)
{
    (void)work_spend(&n->turn.left, WORK_FRAME, 1);
    n->turn.prepaid = WORK_FRAME;
}

void turn_charge(struct node *n, enum work_price price, uint64_t count)
{
    const uint64_t work = (uint64_t)price * count;
    const uint64_t paid = min_u64(work, n->turn.prepaid);
    n->turn.prepaid -= paid;
    n->turn.left -= min_u64(n->turn.left, work - paid);
}

uint64_t turn_left(const struct node *n)
{
    return n->turn.left;
}

bool turn_takes_more(const struct node *n)
{
    /* A turn always takes one input, even if answers of the disk used up its
     * budget. */
    return n->turn.left > 0 || !n->turn.has_input;
}

void turn_begin(struct node *n, uint64_t now_ms, uint64_t wall_ms)
{
    ASSERT(now_ms >= n->now_ms);
    n->now_ms = now_ms;
    n->wall_ms = wall_ms;
    turn_allow(n, BUDGET_URGENT);
    n->turn.has_input = false;
    memset(n->turn.clients, 0, sizeof n->turn.clients);
    n->counters.turns++;
    node_outage_tick(n);
}

void turn_clock(struct node *n, uint64_t now_ms)
{
    ASSERT(now_ms >= n->now_ms);
    n->wall_ms += now_ms - n->now_ms;
    n->now_ms = now_ms;
    node_outage_tick(n);
}

static void peer_up(struct node *n, raft_id node, bool up)
{
    struct catchup *c = node_catchup(n, node);
    struct raft_in in = node_raft_in(n);
    if (c != NULL) {
        c->up = up;
        c->greeted = false;
        c->answers = false;
        node_prefer_forget(c);
    }
    node_catchup_reset(n, node);
    node_snapshot_stop(n, node);
    node_log(n, 2, "peer_%s node=%u", up ? "up" : "down", node);
    if (up) {
        raft_peer_up(n->raft, &in, node, &n->out);
        node_act(n);
    } else {
        raft_peer_down(n->raft, node);
        node_passed_on_lost(n, node);
    }
}

void turn_input(struct node *n, const struct transport_input *input)
{
    const bool of_client = input->type == TRANSPORT_CLIENT_OPEN ||
                           input->type == TRANSPORT_CLIENT_FRAME ||
                           input->type == TRANSPORT_CLIENT_CLOSED;
    n->turn.has_input = true;
    turn_takes(n);
    turn_charge(n, WORK_BYTE, input->body.n);
    /* A client's frames of one turn share their system calls. */
    uint64_t *word =
        &n->turn.clients[input->conn / 64 % countof(n->turn.clients)];
    const uint64_t bit = 1ull << input->conn % 64;
    if (of_client && (*word & bit) == 0) {
        *word |= bit;
        turn_charge(n, WORK_SOCKET, 1);
    }
    switch (input->type) {
    case TRANSPORT_PEER_UP:
        if (!node_peer_refused(n, input)) {
            node_peer_acquit(n, input);
            peer_up(n, input->node, true);
        }
        break;
    case TRANSPORT_PEER_DOWN:
        peer_up(n, input->node, false);
        break;
    case TRANSPORT_PEER_HELLO:
        node_peer_hello(n, input);
        break;
    case TRANSPORT_PEER_TWIN:
        node_advise_of_twin(n, input->node, input->body);
        break;
    case TRANSPORT_PEER_FRAME:
        node_peer_frame(n, input->node, input->body);
        break;
    case TRANSPORT_CLIENT_OPEN:
        node_access_opened(n, input->conn, input->body);
        break;
    case TRANSPORT_CLIENT_FRAME:
        node_client_frame(n, input->conn, input->body);
        break;
    case TRANSPORT_CLIENT_CLOSED:
        watches_close_conn(n->watches, input->conn);
        node_save_closed(n, input->conn);
        node_queue_closed(n, input->conn);
        node_access_closed(n, input->conn);
        break;
    case TRANSPORT_ADMIN_FRAME:
        status_admin(n, input->conn, input->body);
        break;
    case TRANSPORT_HTTP:
        node_http(n, input->conn, input->body);
        break;
    case TRANSPORT_CLIENT_ROOM: /* turn_end() continues lagging watches */
    case TRANSPORT_WAKE:
        break;
    }
}

static void stored(struct node *n, const struct store_event *event)
{
    struct raft_in in = node_raft_in(n);
    struct raft_pos last = node_batch_stored(n, event->batch);
    raft_stored(n->raft, &in, event->batch, last, &n->out);
    node_act(n);
    node_release_held(n);
    node_checkpoint_stored(n);
    node_install_stored(n);
}

static void store_read_back(struct node *n, const struct store_event *event)
{
    struct watch_env env;
    switch (TAG_KIND(event->tag)) {
    case TAG_APPLY:
        node_apply_read(n, event);
        break;
    case TAG_PEER_LOG:
        node_catchup_read(n, event);
        break;
    case TAG_PEER_ROWS:
        node_snapshot_rows(n, event);
        break;
    case TAG_INCOMING:
        node_install_where(n, event);
        break;
    case TAG_HISTORY:
        node_history_read(n, event);
        break;
    case TAG_WATCH:
        env = node_watch_env(n);
        watches_read(n->watches, &env, TAG_ID(event->tag), event);
        break;
    case TAG_AGE:
        node_events_aged(n, event);
        break;
    case TAG_ERASE:
        node_erase_read(n, event);
        break;
    case TAG_SAVE:
        node_save_rows(n, event);
        break;
    case TAG_MARK:
        node_timeline_read_mark(n, event);
        break;
    case TAG_TIMELINE:
        timeline_copy_read(n, event);
        break;
    }
}

/* The disk failed for good. Data that isn't stored was never acknowledged, and
 * nothing more will be. Hand leadership to a node whose disk works, so that the
 * others needn't wait for an election timeout. */
static void store_failed(struct node *n, const struct store_event *event)
{
    struct raft_in in = node_raft_in(n);
    if (n->turn.failure[0] != 0) {
        return;
    }
    (void)snprintf(n->turn.failure, sizeof n->turn.failure, "%s", event->error);
    n->turn.failed_ms = n->now_ms;
    node_log(n, 0, "store_failed reason=\"%s\"", n->turn.failure);
    if (raft_role_now(n->raft) == RAFT_LEADER &&
        raft_transfer(n->raft, &in, 0, &n->out) == BATON_OK) {
        node_act(n);
    }
}

static void end_if_failed(struct node *n)
{
    if (n->turn.failure[0] != 0 &&
        (raft_role_now(n->raft) != RAFT_LEADER ||
         n->now_ms >= n->turn.failed_ms + FAIL_HANDOVER_MS)) {
        node_die(n, "%s", n->turn.failure);
    }
}

void turn_store(struct node *n, const struct store_event *event)
{
    switch (event->type) {
    case STORE_STORED:
        stored(n, event);
        break;
    case STORE_READ:
        store_read_back(n, event);
        break;
    case STORE_FAILED:
        store_failed(n, event);
        break;
    }
}

/* An earlier start had a longer election timeout and may have promised its vote
 * for that long. When that has expired, the next start needn't respect it. */
static void end_promise(struct node *n)
{
    if (n->promise_ms > n->options.election_ms &&
        n->now_ms >= n->started_ms + n->promise_ms) {
        n->promise_ms = n->options.election_ms;
        store_put_promise(n->store, n->promise_ms);
        node_batch_changed(n);
    }
}

static void tick(struct node *n)
{
    struct raft_in in = node_raft_in(n);
    raft_tick(n->raft, &in, &n->out);
    node_act(n);
    if (raft_leader(n->raft) != n->peers_leader) {
        node_members_changed(n);
    }
    node_members_seek(n);
    node_place_say(n);
    node_places_tell(n);
    node_founding_tick(n);
    node_fullest_tick(n);
    node_overdue_tick(n);
    node_symptoms_tick(n);
    node_relays_tick(n);
    node_advice_tick(n);
    end_promise(n);
    node_duties(n);
    node_members_tick(n);
    node_prefer_tick(n);
    node_backup_tick(n);
    node_pending_tick(n);
    node_reads_tick(n);
    node_snapshot_tick(n);
    node_timeline_tick(n);
    timeline_copy_tick(n);
    node_lag_tick(n);
    node_trend_tick(n);
    peer_status_tick(n);
}

static void flush_raft(struct node *n)
{
    struct raft_in in = node_raft_in(n);
    raft_flush(n->raft, &in, &n->out);
    node_act(n);
}

void turn_end(struct node *n)
{
    node_queue_serve(n, QUEUE_COMMANDS);
    tick(n);
    /* A leader sends appends before its own batch is on disk (Raft thesis
     * 10.2.1). */
    flush_raft(n);
    transport_flush(n->transport);
    node_commit_batch(n);
    /* Confirmed reads needn't wait until newer entries are applied. */
    if (n->applied < raft_commit(n->raft) && node_reads_wait(n)) {
        node_reads_serve(n);
        transport_flush(n->transport);
    }
    node_apply(n);
    node_checkpoint_step(n);
    node_erase_step(n);
    node_passed_on_serve(n);
    node_reads_serve(n);
    node_queue_serve(n, QUEUE_READS);
    struct watch_env env = node_watch_env(n);
    n->turn.watches_more = watches_pump(n->watches, &env);
    if (n->quarantined) {
        struct raft_in in = node_raft_in(n);
        raft_step_down(n->raft, &in, "quarantined", &n->out);
    }
    node_act(n);
    node_commit_batch(n);
    transport_flush(n->transport);
    end_if_failed(n);
    n->last_turn_ms = n->now_ms;
}

uint64_t turn_deadline_ms(const struct node *n)
{
    if (n->turn.watches_more || node_reads_more(n) || node_duties_more(n) ||
        (n->applied < raft_commit(n->raft) && node_may_apply(n))) {
        return n->now_ms;
    }
    uint64_t at = min_u64(raft_deadline_ms(n->raft),
                          max_u64(node_erase_deadline_ms(n), n->now_ms));
    at = min_u64(at, node_queue_deadline_ms(n));
    if (node_was_leading(n)) {
        at = min_u64(at, n->now_ms + 50);
    }
    if (node_batch_is_open(n)) {
        at = min_u64(at, n->now_ms + 200);
    }
    if (node_pending_n(n) > 0 || node_reads_wait(n) || n->stopping ||
        n->turn.failure[0] != 0) {
        at = min_u64(at, n->now_ms + 20);
    }
    return at;
}

bool turn_has_space(const struct node *n)
{
    return store_room(n->store) > (4u << 20) &&
           entries_fits(n->entries, 1, 1u << 20, n->applied) &&
           node_held_n(n) < HELD_MAX / 2;
}

/* --- stopping ------------------------------------------------------------- */

void node_stop(struct node *n)
{
    if (n->stopping) {
        return;
    }
    struct raft_in in = node_raft_in(n);
    node_outage_stop(n);
    n->stopping = true;
    n->turn.stop_ms = n->now_ms;
    node_log(n, 2, "stopping leader=%d", raft_role_now(n->raft) == RAFT_LEADER);
    if (raft_role_now(n->raft) == RAFT_LEADER) {
        enum baton_status status = raft_transfer(n->raft, &in, 0, &n->out);
        /* BUSY: a transfer is already running. */
        n->turn.transfer_sent = status == BATON_OK || status == BATON_BUSY;
        node_act(n);
    }
}

bool node_stopped(const struct node *n)
{
    if (!n->stopping) {
        return false;
    }
    bool waits = n->turn.transfer_sent &&
                 raft_role_now(n->raft) == RAFT_LEADER &&
                 n->now_ms < n->turn.stop_ms + STOP_TRANSFER_MS;
    bool writes = node_batch_is_open(n) || node_is_writing(n);
    return !waits &&
           (!writes || n->now_ms >= n->turn.stop_ms + STOP_TRANSFER_MS + 200);
}

void node_check(const struct node *n)
{
    raft_check(n->raft);
    registry_check(n->registry);
    deadlines_check(n->deadlines);
    ASSERT(n->applied <= raft_commit(n->raft)); /* R8 */
    ASSERT(registry_applied(n->registry) == n->applied);
    ASSERT(entries_last(n->entries) == raft_last(n->raft));
}

bool node_log_level(const struct node *n, uint32_t *out_level)
{
    if (n->log_level_set) {
        *out_level = (uint32_t)n->options.log_level;
    }
    return n->log_level_set;
}

bool node_expects_soon(const struct node *n)
{
    return node_pending_n(n) > 0 || node_held_n(n) > 0 || node_is_writing(n);
}
