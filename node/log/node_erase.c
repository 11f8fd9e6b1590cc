#include "node/log/node_erase.h"

#include "node/node_state.h"

/* A pass takes a small share of the loop's time: it decodes this much, then
 * pauses. Afterwards it rests for a multiple of its duration, so that a steady
 * trickle of forgotten groups doesn't keep it running. */
#define STEP_BYTES  (512u << 10)
#define STEP_MS     20u
#define REST_TIMES  4u
#define REST_MAX_MS 60000u

void node_erase_init(struct node *n, const struct store_boot *found)
{
    n->erasing.checked = erasures_load(&n->erasing.list, found->erasures);
    n->erasing.finished = found->checkpoint.index;
}

raft_index node_erase_finished(const struct node *n)
{
    return n->erasing.finished;
}

const struct erasures *node_erasures(const struct node *n)
{
    return &n->erasing.list;
}

/* --- the list ------------------------------------------------------------- */

static uint32_t proposed_n(const struct node *n)
{
    const struct erasing *e = &n->erasing;
    /* Another leader may have cut the log before our last one. */
    const raft_index last = min_u64(e->proposed_index, raft_last(n->raft));
    return last <= n->applied
               ? 0
               : (uint32_t)min_u64(e->proposed_n, last - n->applied);
}

bool node_erase_is_asked(const Pb__Command *command)
{
    return command->op_case == PB__COMMAND__OP_FORGET ||
           command->op_case == PB__COMMAND__OP_FORGET_NAMESPACE;
}

/* Half of the list is left for followers whose passes are slower. */
bool node_erase_has_space(const struct node *n)
{
    return n->erasing.list.groups_n + proposed_n(n) < ERASURES_MAX / 2;
}

void node_erase_proposed(struct node *n, raft_index index)
{
    n->erasing.proposed_n = proposed_n(n) + 1;
    n->erasing.proposed_index = index;
}

/* A node that is far behind the others drops its oldest history instead, as it
 * would for a snapshot. Clients then read that from another node, and the node
 * copies its timeline again. */
static void make_space(struct node *n)
{
    const raft_index oldest =
        min_u64(erasures_oldest(&n->erasing.list), n->applied);
    node_events_trim(n, oldest + 1);
    history_trim(n->history, oldest + 1);
    node_timeline_drop(n, oldest);
    erasures_remove(&n->erasing.list, oldest);
    n->erasing.finished = max_u64(n->erasing.finished, oldest);
}

void node_erase_group(struct node *n, const Pb__Event *event)
{
    struct erasing *e = &n->erasing;
    if (erasures_is_full(&e->list)) {
        make_space(n);
    }
    /* If it's still full, it is a note from behind this entry, which has the
     * group or has finished it. */
    if (!erasures_is_full(&e->list)) {
        erasures_add(&e->list, event);
    }
    e->unsaved = true;
}

static void put_note(struct node *n)
{
    static_assert(ERASURES_NOTE_BYTES <= FRAME_SCRATCH_BYTES, "it fits");
    store_put_erasures(n->store, erasures_note(&n->erasing.list,
                                               n->erasing.checked, n->frame));
    node_batch_urgent(n);
}

bool node_erase_missed(struct node *n, struct bytes encoded)
{
    struct erasing *e = &n->erasing;
    if (!node_erase_has_space(n) || erasures_is_full(&e->list)) {
        return false;
    }
    erasures_add_encoded(&e->list, encoded);
    e->missed = true;
    e->repeats = e->in_timeline;
    return true;
}

void node_erase_save_missed(struct node *n)
{
    if (n->erasing.missed) {
        n->erasing.missed = false;
        n->erasing.checked = true;
        put_note(n);
    }
}

void node_erase_save(struct node *n)
{
    n->erasing.checked =
        registry_command_version(n->registry) >= COMMAND_VERSION_TENANTS;
    if (n->erasing.unsaved) {
        n->erasing.unsaved = false;
        put_note(n);
    }
}

/* --- a pass --------------------------------------------------------------- */

static bool has_work(const struct node *n)
{
    return n->erasing.list.n > 0 && erasures_oldest(&n->erasing.list) <=
                                        node_checkpoint_last(n)->pos.index;
}

uint64_t node_erase_deadline_ms(const struct node *n)
{
    const struct erasing *e = &n->erasing;
    if (e->reading || n->stopping || (e->to == 0 && !has_work(n))) {
        return UINT64_MAX;
    }
    return e->to != 0 || e->list.groups_n >= ERASURES_MAX / 4 ? e->step_ms
                                                              : e->rest_ms;
}

void node_erase_step(struct node *n)
{
    struct erasing *e = &n->erasing;
    if (e->unsaved) {
        node_checkpoint_early(n);
    }
    if (n->now_ms < node_erase_deadline_ms(n)) {
        return;
    }
    if (e->to == 0) {
        e->from = 1;
        e->to = node_checkpoint_last(n)->pos.index;
        e->began_ms = n->now_ms;
    }
    e->from = max_u64(e->from, node_events_from(n));
    e->reading = true;
    if (e->in_timeline) {
        const struct timeline_range rest = {
            .next = e->key, .last_partition = TIMELINE_MARKS - 1, .to = e->to};
        node_timeline_read(n, TAG(TAG_ERASE, 0), &rest, STEP_BYTES);
    } else {
        store_read_events(n->store, TAG(TAG_ERASE, 0), e->from, e->to,
                          STEP_BYTES);
    }
}

/* Returns true if the stored batch had names to erase. */
static bool erase_batch(struct node *n, const struct store_record *record)
{
    struct bytes encoded = record->value;
    arena_reset(&n->answer);
    Pb__EventBatch *batch = codec_decode_event_batch(encoded, &n->answer);
    ASSERT(batch != NULL);
    const bool changed = erasures_apply(&n->erasing.list, batch);
    if (changed) {
        encoded = (struct bytes){n->frame, codec_encode(&batch->base, n->frame,
                                                        FRAME_SCRATCH_BYTES)};
        ASSERT(encoded.n > 0);
        store_replace_event(n->store, record->index, encoded);
        node_batch_changed(n);
    }
    /* After a restart, the log brings back names that the disk has lost. */
    history_shorten(n->history, record->index, encoded);
    return changed;
}

/* The same for a record of the timeline. */
static bool erase_record(struct node *n, const struct store_record *stored)
{
    arena_reset(&n->answer);
    Pb__TimelineRecord *record = timeline_decode(stored->value, &n->answer);
    ASSERT(record != NULL);
    /* The record may have been trimmed since it was read. */
    if (timeline_revision(stored->index) < node_timeline_extent(n)->from ||
        !timeline_erase(&n->erasing.list, stored->index, record)) {
        return false;
    }
    const struct timeline_writer w = node_timeline_writer(n);
    (void)timeline_put(&w, stored->index, record);
    node_batch_changed(n);
    return true;
}

static void end_pass(struct node *n)
{
    struct erasing *e = &n->erasing;
    const uint32_t before_n = e->list.groups_n;
    const uint64_t took_ms = n->now_ms - e->began_ms;
    /* Memory may reach further back than the disk. */
    history_trim(n->history, node_events_from(n));
    erasures_remove(&e->list, e->to);
    put_note(n);
    node_log(n, 2, "history_erased groups=%u revision=%llu ms=%llu",
             before_n - e->list.groups_n, (unsigned long long)e->to,
             (unsigned long long)took_ms);
    n->counters.erasure_passes++;
    e->finished = max_u64(e->finished, e->to);
    e->in_timeline = false;
    e->to = 0;
    e->rest_ms = n->now_ms + min_u64(REST_TIMES * took_ms, REST_MAX_MS);
}

void node_erase_read(struct node *n, const struct store_event *event)
{
    struct erasing *e = &n->erasing;
    bool changed = false;
    ASSERT(e->reading);
    e->reading = false;
    e->step_ms = n->now_ms + STEP_MS;
    for (uint32_t i = 0; i < event->records_n; i++) {
        const struct store_record *record = &event->records[i];
        if (e->in_timeline) {
            changed = erase_record(n, record) || changed;
            e->key = record->index + 1;
        } else {
            changed = erase_batch(n, record) || changed;
            e->from = record->index + 1;
        }
        turn_charge(n, WORK_BYTE, record->value.n);
    }
    /* One more read moves the last changes to the tables. */
    if (!event->end || changed) {
        return;
    }
    if (e->in_timeline ? e->repeats : node_timeline_extent(n)->from != 0) {
        e->in_timeline = true;
        e->repeats = false;
        e->key = 0;
    } else {
        end_pass(n);
    }
}
