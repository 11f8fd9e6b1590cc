#include "session/handover/record.h"

#include <string.h>

#include "domain/share.h"
#include "session/election/settle.h"
#include "session/shared/progress.h"

struct state_record state_record_of(const struct registry *r,
                                    struct scope_ref ref)
{
    const struct scope_extra *e = scope_extra(r, scope_at(r, ref));
    return e == NULL ? (struct state_record){0} : e->state;
}

struct bytes state_record_blob(const struct registry *r, struct scope_ref ref)
{
    const pool_index s = state_record_of(r, ref).blob;
    if (s == 0) {
        return (struct bytes){NULL, 0};
    }
    const struct state_blob *blob = pool_at(&r->states, s);
    return (struct bytes){blob->data, blob->n};
}

struct received_state state_record_received(const struct registry *r,
                                            struct scope_ref ref)
{
    const uint32_t n = scope_state_bytes(r, scope_at(r, ref));
    return n != 0 ? (struct received_state){n, state_record_blob(r, ref).data}
                  : (struct received_state){progress_bytes(r, ref), NULL};
}

struct reply state_record_refusal(const struct apply *a, struct scope_ref ref)
{
    const struct registry *r = a->r;
    const struct share_use use = {group_namespace(r, ref.group)->states_n,
                                  r->states.live,
                                  capacity_max(r, CAPACITY_STATES)};
    if (state_record_of(r, ref).blob != 0) {
        return (struct reply){.status = BATON_OK};
    }
    if (use.all >= use.limit) {
        return (struct reply){BATON_LIMIT, REASON_STATES_CLUSTER,
                              .detail = (int64_t)use.limit};
    }
    if (a->version >= COMMAND_VERSION_TENANTS && use.own >= share_max(use)) {
        return (struct reply){BATON_LIMIT, REASON_STATES_SHARE,
                              .detail = (int64_t)share_max(use)};
    }
    return (struct reply){.status = BATON_OK};
}

static struct scope_extra *change(struct registry *r, struct scope_ref ref)
{
    dirty_scope(r, ref);
    return scope_extra_need(r, scope_at(r, ref));
}

bool state_record_store(struct apply *a, struct scope_ref ref,
                        struct bytes state)
{
    struct registry *r = a->r;
    if (state.n == 0 || state.n > STATE_BYTES_MAX ||
        state.n > policy_of(r, ref.group)->state_bytes_max ||
        state_record_refusal(a, ref).status != BATON_OK) {
        return false;
    }
    struct scope_extra *e = change(r, ref);
    if (e->state.blob == 0) {
        state_take(r, e, group_at(r, ref.group)->namespace_);
    }
    struct state_blob *blob = pool_at(&r->states, e->state.blob);
    memcpy(blob->data, state.data, state.n);
    blob->n = (uint32_t)state.n;
    r->unwritten_state_bytes += state.n;
    return true;
}

void state_record_pass(struct registry *r, struct scope_ref ref)
{
    if (state_record_of(r, ref).reader_epoch != 0) {
        change(r, ref)->state.reader_epoch = 0;
    }
}

void state_record_key_used(struct registry *r, struct scope_ref ref)
{
    if (!state_record_exists(state_record_of(r, ref))) {
        struct state_record *record = &change(r, ref)->state;
        /* The key doesn't say which term left it. */
        record->writer_epoch = scope_at(r, ref)->epoch;
        record->reader_epoch = scope_at(r, ref)->epoch;
    }
}

void state_record_offer(struct apply *a, struct scope_ref ref)
{
    const struct scope *scope = scope_at(a->r, ref);
    ASSERT(scope->phase == PHASE_IDLE);
    if (!state_record_exists(state_record_of(a->r, ref))) {
        return;
    }
    struct scope_extra *e = change(a->r, ref);
    e->state.reader_epoch =
        scope->holder == 0 || scope->idle ? 0 : scope->epoch;
    e->deadline_ms = e->state.blob == 0 ? 0 : a->time_ms + STATE_KEEP_MS;
}

void state_record_evict(struct registry *r, struct scope_ref ref)
{
    struct scope *scope = scope_at(r, ref);
    struct scope_extra *e = change(r, ref);
    if (e->state.blob != 0) {
        state_give(r, e->state.blob);
        e->state.blob = 0;
    }
    if (!state_record_exists(e->state)) {
        e->state = (struct state_record){0};
    }
    /* During a hand-off, the deadline belongs to the hand-off. */
    if (scope->phase == PHASE_IDLE) {
        e->deadline_ms = 0;
    }
    scope_extra_trim(r, scope);
}

void state_record_clear(struct registry *r, struct scope_ref ref)
{
    if (state_record_exists(state_record_of(r, ref))) {
        change(r, ref)->state.writer_epoch = 0;
        state_record_evict(r, ref);
    }
}
