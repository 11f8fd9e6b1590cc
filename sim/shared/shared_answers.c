/* Compares the answers to writes with the ledger: S21, S22, S24. */
#include <string.h>

#include "sim/rules/facts.h"
#include "sim/shared/shared_oracle.h"

void shared_oracle_made(struct shared_oracle *o, const struct sharer_write *w)
{
    if (w->write_id != 0) {
        (void)facts_first(&o->bases, w->write_id, w->base);
    }
}

/* NULL: the entry had no command of a client about shared data. */
static const struct ledger_outcome *outcome_at(const struct shared_oracle *o,
                                               uint64_t revision)
{
    uint32_t i = o->outcomes_n;
    while (i > 0 && o->outcomes[i - 1].revision > revision) {
        i--;
    }
    return i > 0 && o->outcomes[i - 1].revision == revision
               ? &o->outcomes[i - 1]
               : NULL;
}

/* True if the status says nothing about the group's data. */
static bool is_undecided(enum baton_status status)
{
    return status == BATON_UNKNOWN || status == BATON_NO_QUORUM ||
           status == BATON_UNAVAILABLE || status == BATON_BUSY ||
           status == BATON_NOT_LEADER || status == BATON_EXPIRED ||
           status == BATON_NOT_FOUND || status == BATON_WINDOW;
}

/* True if the item has what the program gave to libbaton. */
static bool is_written(const struct ledger_item *item,
                       const struct sharer_write *w)
{
    return item != NULL && item->key == w->key && item->deleted == w->erase &&
           item->value.hash == w->value.hash && item->value.n == w->value.n &&
           item->base == w->base && item->ttl_ms == w->ttl_ms &&
           (item->leader_only || !w->leader_only) &&
           strcmp(item->writer, w->writer) == 0;
}

/* True if another message with its id makes the write a repeat: that one is
 * still kept, or its dedup record may lack a fingerprint. */
static bool is_suppressed(const struct ledger *l,
                          const struct ledger_item *item,
                          const struct sharer_write *w,
                          const struct baton_reply *reply)
{
    return w->write_id == SHARER_REUSED_ID && reply->detail == 1 &&
           item != NULL && item->write_id == w->write_id &&
           (ledger_kept(item, reply->revision) ||
            l->first_version < COMMAND_VERSION_FINGERPRINT);
}

/* S17: only a cluster that isn't upgraded refuses shared data. */
static void check_unsupported(struct sim_client *c,
                              const struct sharer_call *call)
{
    c->world->coverage.shared_before_upgrade +=
        c->world->options.commands < COMMAND_VERSION_SHARED;
    if (call->ready) {
        sim_world_fail(c->world, SIM_UNSAFE, "S17",
                       "client %u's write is unsupported, although the log had "
                       "command version %u before",
                       c->number, (unsigned)COMMAND_VERSION_SHARED);
    }
}

bool shared_oracle_wrote(struct sim_client *c, const struct sharer_call *call,
                         const struct baton_reply *reply)
{
    const struct shared_oracle *o = c->world->shared;
    const struct sharer_write *w = &call->write;
    if (reply->status == BATON_UNSUPPORTED) {
        check_unsupported(c, call);
        return true;
    }
    if (is_undecided(reply->status) || token_is_refusal(reply->reason) ||
        reason_is_throttle(reply->reason)) {
        return false;
    }
    const struct ledger_outcome *due = outcome_at(o, reply->revision);
    const bool same = due != NULL && due->write_id == w->write_id &&
                      due->status == reply->status &&
                      due->reason == reply->reason && due->id == reply->id &&
                      due->detail == reply->detail;
    const struct ledger_group *g = &o->ledger.groups[call->group];
    const struct ledger_item *item = ledger_find(g, reply->id);
    /* S22: the answer names an entry with this write, which has its effect. */
    if (!same || (reply->id != 0 && !is_written(item, w) &&
                  !is_suppressed(&o->ledger, item, w, reply))) {
        sim_world_fail(c->world, SIM_UNSAFE, "S22",
                       "client %u's write of \"%s\" was answered %s as of "
                       "revision %llu: id %llu, detail %lld; that isn't what "
                       "happened",
                       c->number, shared_key_name(w->key),
                       status_name(reply->status),
                       (unsigned long long)reply->revision,
                       (unsigned long long)reply->id, (long long)reply->detail);
    }
    if (reply->reason == REASON_WRITE_LATE && w->order.writer == 0) {
        sim_world_fail(c->world, SIM_UNSAFE, "S35",
                       "client %u's write is late, although its call was open",
                       c->number);
    }
    /* S21: it comes after everything that was committed before the call. */
    if (reply->revision <= call->floor) {
        sim_world_fail(c->world, SIM_UNSAFE, "S21",
                       "client %u's write has revision %llu, but %llu had been "
                       "committed before it was asked",
                       c->number, (unsigned long long)reply->revision,
                       (unsigned long long)call->floor);
    }
    return true;
}

/* S24: it's a conflict exactly if the other program hadn't seen the write. */
void shared_oracle_overwritten(struct sim_client *c, uint64_t mine,
                               const struct baton_version *next, bool conflict)
{
    uint64_t seen = mine; /* an expiry is no conflict */
    if (!next->expired &&
        !facts_get(&c->world->shared->bases, next->write_id, &seen)) {
        return; /* without a write id, its program is unknown */
    }
    c->world->coverage.shared_conflicts += conflict;
    if (conflict != (seen < mine)) {
        sim_world_fail(
            c->world, SIM_UNSAFE, "S24",
            "client %u sees %s conflict of its write %llu with "
            "%llu, whose writer had seen revision %llu",
            c->number, conflict ? "a" : "no", (unsigned long long)mine,
            (unsigned long long)next->revision, (unsigned long long)seen);
    }
}
