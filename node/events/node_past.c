#include "node/events/node_past.h"

#include "node/node_state.h"
#include "node/timeline/timeline_page.h"

#define EVENTS_PAGE_DEFAULT 1000u
#define HISTORY_LOOK_BYTES  (2u << 20) /* bytes searched in one turn */

raft_index node_history_from(const struct node *n, enum history_wish wish)
{
    const raft_index known = timeline_known_from(node_timeline_extent(n));
    if (wish == HISTORY_PAGE) {
        return known;
    }
    return wish == HISTORY_STORY && known != 0
               ? min_u64(known, node_events_from(n))
               : node_events_from(n);
}

static void answer_result(struct node *n, const struct history_read *h,
                          Pb__EventsResult *result)
{
    Pb__ClientMessage m;
    const raft_index timeline_from = node_timeline_extent(n)->from;
    answer_init(n, &m, h->id);
    result->from_wall_ms = h->from_wall_ms;
    result->horizon = node_history_from(n, h->wish);
    /* A story goes on into our gap, which another node may have. */
    if (h->wish == HISTORY_STORY && timeline_from != 0) {
        result->horizon = min_u64(result->horizon, timeline_from);
    }
    result->age_ms = node_lag_ms(n);
    result->age_unknown = answer_age_unknown(n);
    if (h->for_why) {
        node_why_page(n, h, BATON_OK, result);
        return;
    }
    m.result_case = PB__CLIENT_MESSAGE__RESULT_EVENTS;
    m.events = result;
    (void)answer_send(n, h->conn, &m);
}

static void answer_events(struct node *n, const struct history_read *h,
                          Pb__EventBatch **batches, size_t count,
                          raft_index next)
{
    Pb__EventsResult result = PB__EVENTS_RESULT__INIT;
    result.batches = batches;
    result.n_batches = count;
    result.next = next;
    answer_result(n, h, &result);
}

/* Includes the oldest kept revision as a number, so that the client can compare
 * nodes. REASON_BEHIND says that we are still copying older ones. */
static void refuse_compacted(struct node *n, const struct history_read *h)
{
    char text[400];
    Pb__ClientMessage m;
    Pb__EventsResult result = PB__EVENTS_RESULT__INIT;
    answer_init(n, &m, h->id);
    result.horizon = node_history_from(n, h->wish);
    (void)status_text(BATON_COMPACTED, REASON_NONE, (int64_t)result.horizon,
                      text, sizeof text);
    m.status = PB__STATUS__COMPACTED;
    if (h->wish == HISTORY_STORY && timeline_copy_goes_on(n)) {
        m.reason = REASON_BEHIND;
    }
    m.message = text;
    m.result_case = PB__CLIENT_MESSAGE__RESULT_EVENTS;
    m.events = &result;
    (void)answer_send(n, h->conn, &m);
}

static void refuse(struct node *n, const struct history_read *h,
                   struct refusal refusal)
{
    if (h->for_why) {
        node_why_page(n, h, refusal.status, NULL);
    } else if (refusal.status == BATON_COMPACTED) {
        refuse_compacted(n, h);
    } else {
        answer_refuse(n, h->conn, h->id, refusal);
    }
}

static void keep_requested(struct node *n, const struct history_read *h,
                           Pb__EventBatch *batch)
{
    (void)erasures_apply(node_erasures(n), batch);
    size_t count = 0;
    for (size_t i = 0; i < batch->n_events; i++) {
        if (watch_matches(h->namespace_name, h->group, 0, batch->events[i])) {
            batch->events[count++] = batch->events[i];
        }
    }
    batch->n_events = count;
}

/* Decodes a batch and keeps the requested events; *out is NULL if there are
 * none. Returns false if the answer is full. */
static bool select_events(struct node *n, struct history_read *h,
                          struct bytes encoded, Pb__EventBatch **out)
{
    size_t mark = n->answer.used;
    turn_charge(n, WORK_BYTE, encoded.n);
    Pb__EventBatch *batch = codec_decode_event_batch(encoded, &n->answer);
    if (batch == NULL) {
        return false;
    }
    if (h->from_wall_ms == 0 && batch->n_events > 0) {
        h->from_wall_ms = batch->events[0]->wall_ms;
    }
    keep_requested(n, h, batch);
    *out = batch->n_events == 0 ? NULL : batch;
    if (batch->n_events == 0) {
        n->answer.used = mark; /* free the memory of unwanted events */
    }
    return true;
}

static void events_from_memory(struct node *n, struct history_read *h)
{
    Pb__EventBatch **batches =
        arena_alloc(&n->answer, (h->limit + 1) * sizeof(void *));
    ASSERT(batches != NULL);
    size_t count = 0;
    size_t bytes_n = 0;
    size_t looked_n = 0;
    raft_index at = h->from;
    uint64_t revision = 0;
    struct bytes encoded;
    while (count < h->limit && bytes_n < n->options.watch_space_bytes &&
           looked_n < HISTORY_LOOK_BYTES &&
           history_get(n->history, at, &revision, &encoded) &&
           revision <= h->to) {
        Pb__EventBatch *batch = NULL;
        if (!select_events(n, h, encoded, &batch)) {
            break;
        }
        if (batch != NULL) {
            batches[count++] = batch;
            bytes_n += encoded.n;
        }
        looked_n += encoded.n;
        at = revision + 1;
    }
    bool more =
        history_get(n->history, at, &revision, &encoded) && revision <= h->to;
    answer_events(n, h, batches, count, more ? at : 0);
}

void node_history_request(struct node *n, uint64_t conn,
                          const Pb__ClientRequest *request)
{
    const Pb__GetSnapshot *snapshot =
        request->op_case == PB__CLIENT_REQUEST__OP_GET_SNAPSHOT
            ? request->get_snapshot
            : NULL;
    const Pb__GetEvents *get =
        snapshot != NULL ? snapshot->events : request->get_events;
    struct history_read h = {
        .used = true,
        .conn = conn,
        .id = request->id,
        .deadline_ms = node_deadline_of(n, request),
        .viewer = node_access_viewer(n),
        .from = max_u64(get->from, 1),
        .to = get->to == 0 ? UINT64_MAX : get->to,
        .limit = get->limit == 0 ? EVENTS_PAGE_DEFAULT
                                 : (uint32_t)min_u64(get->limit, 10000),
    };
    if (snapshot != NULL && snapshot->timeline) {
        h.wish = HISTORY_PAGE;
        h.page_next = snapshot->timeline_next;
    } else if (get->timeline && get->group[0] != '\0' &&
               timeline_has_group(get->group)) {
        h.wish = HISTORY_STORY;
    }
    struct asked asked;
    asked_of(&asked, NULL);
    asked.parts[ASKED_NAMESPACE] = get->namespace_;
    asked.parts[ASKED_GROUP] = get->group;
    struct refusal refusal = {BATON_OK, REASON_NONE, 0};
    refusal.status =
        registry_ask(n->registry, &asked, &refusal.reason, &refusal.detail);
    if (refusal.status != BATON_OK ||
        !node_map_serves(n, asked.keys[ASKED_NAMESPACE], &refusal)) {
        answer_refuse(n, conn, request->id, refusal);
        return;
    }
    spelling_copy(asked.keys[ASKED_NAMESPACE], h.namespace_name);
    spelling_copy(asked.keys[ASKED_GROUP], h.group);
    if (h.from < node_history_from(n, h.wish)) {
        refuse_compacted(n, &h);
        return;
    }
    /* Our last revision isn't the end of the history. A client that received
     * more from another node would mistake it for that. */
    if (h.from > n->applied + 1 || get->seen > n->applied) {
        answer_refuse(n, conn, request->id,
                      (struct refusal){BATON_UNAVAILABLE, REASON_BEHIND,
                                       (int64_t)n->applied});
        return;
    }
    if (!node_queue_history(n, &h)) {
        answer_refuse(n, conn, request->id,
                      (struct refusal){BATON_BUSY, REASON_READS_NODE,
                                       (int64_t)n->options.reads_max});
    }
}

static struct timeline_range range_of(const struct history_read *h)
{
    struct timeline_range range = {h->page_next, TIMELINE_MARKS, h->from,
                                   h->to};
    if (h->wish == HISTORY_STORY) {
        range.last_partition =
            timeline_partition_of(h->namespace_name, h->group);
        range.next = timeline_key(range.last_partition, 0);
    }
    return range;
}

static void events_from_disk(struct node *n, struct history_read *h)
{
    uint32_t others_n = 0;
    for (uint32_t i = 0; i < HISTORY_READS_MAX; i++) {
        others_n += n->past.all[i].used;
    }
    for (uint32_t i = 0; i < HISTORY_READS_MAX; i++) {
        if (!n->past.all[i].used) {
            h->serial = ++n->past.serial & 0xffffffffu;
            n->past.all[i] = *h;
            const uint32_t bytes_max = (uint32_t)min_u64(
                history_read_bytes(others_n), n->options.watch_space_bytes);
            const uint64_t tag = TAG(TAG_HISTORY, (h->serial << 8) | i);
            if (h->from_timeline) {
                const struct timeline_range range = range_of(h);
                node_timeline_read(n, tag, &range, bytes_max);
            } else {
                store_read_events(n->store, tag, h->from, h->to, bytes_max);
            }
            return;
        }
    }
    refuse(n, h,
           (struct refusal){BATON_BUSY, REASON_READS_NODE, HISTORY_READS_MAX});
}

void node_history_continue(struct node *n, struct history_read *h)
{
    const raft_index known = timeline_known_from(node_timeline_extent(n));
    h->to = min_u64(h->to, n->applied);
    h->from_timeline =
        h->wish != HISTORY_EVENTS && known != 0 && h->from >= known;
    arena_reset(&n->answer);
    if (n->quarantined || h->deadline_ms < n->now_ms) {
        refuse(n, h, (struct refusal){BATON_UNAVAILABLE, REASON_NONE, 0});
    } else if (!h->for_why && !node_access_still(n, h->viewer)) {
        refuse(n, h, (struct refusal){BATON_BUSY, REASON_RULES_CHANGED, 0});
    } else if (h->from < node_history_from(n, h->wish)) {
        refuse(n, h, (struct refusal){.status = BATON_COMPACTED});
    } else if (h->wish == HISTORY_PAGE && !h->from_timeline) {
        answer_events(n, h, NULL, 0, 0); /* we keep no timeline */
    } else if (!h->from_timeline && h->from >= history_from(n->history)) {
        events_from_memory(n, h);
    } else {
        events_from_disk(n, h);
    }
}

/* Adds what a record has for the story. Returns false if the answer is full. */
static bool add_to_story(struct node *n, struct history_read *h,
                         const struct store_record *stored,
                         Pb__EventsResult *result)
{
    const size_t mark = n->answer.used;
    turn_charge(n, WORK_BYTE, stored->value.n);
    Pb__EventBatch *batch = arena_alloc(&n->answer, sizeof *batch);
    const Pb__TimelineRecord *record =
        timeline_decode(stored->value, &n->answer);
    if (batch == NULL || record == NULL || result->n_batches == h->limit) {
        return false;
    }
    h->from_wall_ms = h->from_wall_ms != 0 ? h->from_wall_ms : record->wall_ms;
    *batch = timeline_batch(stored->index, record);
    keep_requested(n, h, batch);
    if (record->outage != NULL) {
        result->outages[result->n_outages++] = record->outage;
    } else if (batch->n_events > 0) {
        result->batches[result->n_batches++] = batch;
    } else {
        n->answer.used = mark;
    }
    return true;
}

static void answer_story(struct node *n, struct history_read *h,
                         const struct store_event *event)
{
    Pb__EventsResult result = PB__EVENTS_RESULT__INIT;
    result.batches = arena_alloc(&n->answer, event->records_n * sizeof(void *));
    result.outages = arena_alloc(&n->answer, event->records_n * sizeof(void *));
    ASSERT(result.batches != NULL && result.outages != NULL);
    uint32_t taken_n = 0;
    while (taken_n < event->records_n &&
           add_to_story(n, h, &event->records[taken_n], &result)) {
        taken_n++;
    }
    if (taken_n < event->records_n || !event->end) {
        ASSERT(taken_n > 0);
        result.next = timeline_revision(event->records[taken_n - 1].index) + 1;
    }
    answer_result(n, h, &result);
}

static void answer_timeline(struct node *n, struct history_read *h,
                            const struct store_event *event)
{
    const struct timeline_extent *extent = node_timeline_extent(n);
    const raft_index known = timeline_known_from(extent);
    /* A trim or a snapshot may have come since the disk was asked. */
    if (known == 0 || h->from < known) {
        refuse(n, h, (struct refusal){.status = BATON_COMPACTED});
        return;
    }
    h->from_wall_ms = h->from == known ? timeline_known_ms(extent) : 0;
    if (h->wish == HISTORY_STORY) {
        answer_story(n, h, event);
        return;
    }
    Pb__EventsResult result = PB__EVENTS_RESULT__INIT;
    result.timeline = timeline_page_make(event, node_erasures(n), &n->answer);
    turn_charge(n, WORK_BYTE, result.timeline->records_bytes);
    answer_result(n, h, &result);
}

void node_history_read(struct node *n, const struct store_event *event)
{
    uint64_t i = TAG_ID(event->tag) & 0xffu;
    /* The answer may be for the slot's previous owner, which gave up. */
    if (i >= HISTORY_READS_MAX || !n->past.all[i].used ||
        n->past.all[i].serial != TAG_ID(event->tag) >> 8) {
        return;
    }
    struct history_read h = n->past.all[i];
    n->past.all[i].used = false;
    if (event->gone) {
        refuse(n, &h, (struct refusal){.status = BATON_COMPACTED});
        return;
    }
    arena_reset(&n->answer);
    if (h.from_timeline) {
        answer_timeline(n, &h, event);
        return;
    }
    Pb__EventBatch **batches =
        arena_alloc(&n->answer, (event->records_n + 1) * sizeof(void *));
    ASSERT(batches != NULL);
    size_t len = 0;
    raft_index next = h.from;
    for (uint32_t r = 0; r < event->records_n && len < h.limit; r++) {
        Pb__EventBatch *batch = NULL;
        if (!select_events(n, &h, event->records[r].value, &batch)) {
            break;
        }
        if (batch != NULL) {
            batches[len++] = batch;
        }
        next = event->records[r].index + 1;
    }
    if (event->end && (event->records_n == 0 ||
                       event->records[event->records_n - 1].index < next)) {
        next = h.to + 1; /* everything was searched */
    }
    answer_events(n, &h, batches, len, next <= h.to ? next : 0);
}

void node_history_tick(struct node *n)
{
    for (uint32_t i = 0; i < HISTORY_READS_MAX; i++) {
        struct history_read *h = &n->past.all[i];
        if (h->used && h->deadline_ms <= n->now_ms) {
            h->used = false;
            refuse(n, h, (struct refusal){BATON_UNAVAILABLE, REASON_NONE, 0});
        }
    }
}
