#include "session/handover/released.h"

#include "session/handover/closing.h"
#include "session/handover/record.h"
#include "session/partition/partitions.h"
#include "session/shared/progress.h"

void released_end_term(struct apply *a, struct scope_ref ref,
                       const struct grant *g)
{
    const struct registry *r = a->r;
    const struct scope *scope = scope_at(r, ref);
    const bool is_partition = scope_is_partition(r, ref);
    const bool unseen = closing_never_began(r, ref, a->close);
    struct bytes state = g->state;
    if (state.n != 0) {
        /* A slot's two scopes share a key, which this entry may have set. */
        progress_use_up(a, ref, a->index - 1);
    } else if (!unseen && !scope->idle && !closing_has_detached(r, ref)) {
        progress_use_up(a, ref, scope->epoch);
    } else if (unseen && !is_partition) {
        state = state_record_blob(r, ref);
    }
    if (state.n != 0 &&
        (is_partition || g->to == 0 || contender_is_idle(r, ref, g->to))) {
        const pool_index holder = find_session(r, scope->holder_session);
        progress_leave(a, ref, state);
        if (a->close != NULL && progress_may_leave(r, ref, holder) &&
            !progress_contains(r, ref, holder, state)) {
            a->out->reply.detail = 1;
        }
    }
}

void released_deliver(struct apply *a, struct scope_ref ref, struct bytes state)
{
    if (!state_record_store(a, ref, state) &&
        state_record_of(a->r, ref).reader_epoch != 0) {
        state_record_clear(a->r, ref);
    }
}

void released_end_work(struct apply *a, struct scope_ref ref)
{
    progress_use_up(a, ref, scope_at(a->r, ref)->epoch);
}

void released_leave(struct apply *a, struct scope_ref ref, struct bytes state)
{
    progress_use_up(a, ref, a->index);
    released_deliver(a, ref, state);
}

bool released_is_stale(const struct registry *r, struct scope_ref group,
                       const Pb__CloseSession *c)
{
    return closing_never_began(r, group, c) &&
           state_record_received(r, group).n != 0;
}
