/* The order of writes, as WriteOrder in command.proto describes it: S35. */
#include <stdlib.h>
#include <string.h>

#include "sim/shared/ledger.h"

/* --- dedup records, oldest first ------------------------------------------ */

static bool is_same(const struct ledger_dedup *a, const struct ledger_dedup *b)
{
    return a->kind == b->kind && a->group == b->group && a->key == b->key &&
           a->number == b->number && a->reused == b->reused &&
           (!a->reused || a->fingerprint == b->fingerprint);
}

static struct ledger_dedup *find(const struct ledger_dedups *list,
                                 const struct ledger_dedup *like)
{
    for (uint32_t i = list->n; i > 0; i--) {
        if (is_same(&list->all[i - 1], like)) {
            return &list->all[i - 1];
        }
    }
    return NULL;
}

static void take_out(struct ledger_dedups *list, struct ledger_dedup *dedup)
{
    list->n--;
    memmove(dedup, dedup + 1,
            (size_t)(list->all + list->n - dedup) * sizeof *dedup);
}

static void put_last(struct ledger_dedups *list,
                     const struct ledger_dedup *dedup)
{
    struct ledger_dedup *old = find(list, dedup);
    if (old != NULL) {
        take_out(list, old);
    }
    if (list->n == list->capacity) {
        list->capacity = list->capacity == 0 ? 64 : list->capacity * 2;
        list->all = realloc(list->all, list->capacity * sizeof *list->all);
        ASSERT(list->all != NULL);
    }
    list->all[list->n++] = *dedup;
}

static void leave(struct ledger *l, struct ledger_dedup dedup)
{
    dedup.revision = l->revision;
    put_last(&l->dedups, &dedup);
    if (l->dedups.n > l->dedups_max) {
        l->dedups_gone = l->dedups.all[0].revision;
        take_out(&l->dedups, l->dedups.all);
    }
}

static uint64_t forget_dedup(const struct ledger *l, uint32_t group)
{
    const struct ledger_dedup *dedup =
        find(&l->dedups,
             &(struct ledger_dedup){.kind = LEDGER_FORGET, .group = group});
    return dedup == NULL ? 0 : dedup->revision;
}

static uint64_t forgotten_at(const struct ledger *l, uint32_t group)
{
    return max_u64(forget_dedup(l, group),
                   forget_dedup(l, LEDGER_SPACE(shared_group_space(group))));
}

static const struct ledger_dedup *valid(const struct ledger *l,
                                        struct ledger_dedup like)
{
    const struct ledger_dedup *dedup = find(&l->dedups, &like);
    return dedup != NULL && dedup->revision > forgotten_at(l, like.group)
               ? dedup
               : NULL;
}

void ledger_order_forget(struct ledger *l, uint32_t group)
{
    if (l->dedups.n > 0 || l->neighbours.has_dedups ||
        group >= LEDGER_SPACE(0)) {
        leave(l, (struct ledger_dedup){.kind = LEDGER_FORGET, .group = group});
    }
}

void ledger_order_displace(struct ledger *l, uint64_t horizon, bool partly)
{
    struct ledger_dedups *list = &l->dedups;
    l->dedups_gone = max_u64(l->dedups_gone, horizon);
    while (list->n > 0 && list->all[0].revision <= horizon) {
        if (partly && list->all[0].revision == horizon &&
            list->all[0].kind != LEDGER_ID) {
            return;
        }
        take_out(list, list->all);
    }
}

/* --- writes --------------------------------------------------------------- */

static struct ledger_dedup id_dedup(const struct ledger_write *w)
{
    return (struct ledger_dedup){.kind = LEDGER_ID,
                                 .group = w->group,
                                 .key = w->key,
                                 .number = w->write_id,
                                 .fingerprint = w->fingerprint};
}

/* Returns the dedup record of a write with this id whose data may be the
 * same. */
static const struct ledger_dedup *same_write(const struct ledger *l,
                                             const struct ledger_write *w)
{
    struct ledger_dedup like = id_dedup(w);
    const struct ledger_dedup *first = valid(l, like);
    if (first != NULL && (first->fingerprint == 0 || w->fingerprint == 0 ||
                          first->fingerprint == w->fingerprint)) {
        return first;
    }
    like.reused = true;
    return valid(l, like);
}

static uint64_t sole_source(const struct ledger_write *w)
{
    return w->version >= COMMAND_VERSION_SOLE_SOURCE && w->order->source == 0
               ? w->order->sole_source
               : 0;
}

static struct ledger_dedup writer_dedup(const struct ledger_write *w)
{
    return (struct ledger_dedup){.kind = LEDGER_WRITER,
                                 .group = w->group,
                                 .number = w->order->writer,
                                 .source = w->order->source,
                                 .sole_source = sole_source(w),
                                 .sequence = w->order->sequence};
}

static bool is_ordered(const struct ledger_write *w)
{
    return w->version >= COMMAND_VERSION_WRITERS && w->order != NULL &&
           w->order->writer != 0;
}

static bool names_rival(const struct ledger_write *w)
{
    return w->version >= COMMAND_VERSION_RIVAL && w->order->rival != 0;
}

static uint64_t source_of(const struct ledger_dedup *last)
{
    return last->source != 0 ? last->source : last->sole_source;
}

static bool is_other_source(const struct ledger_write *w,
                            const struct ledger_dedup *last)
{
    return last->source != w->order->source ||
           (last->sole_source != 0 && last->sole_source != sole_source(w));
}

static bool is_late(const struct ledger *l, const struct ledger_write *w,
                    const struct ledger_dedup *last)
{
    const Pb__WriteOrder *order = w->order;
    if (last != NULL && !is_other_source(w, last)) {
        return order->source != 0 && order->sequence <= last->sequence;
    }
    if (last != NULL && l->time_ms < order->contend_until_ms &&
        (!names_rival(w) || order->rival == source_of(last))) {
        return false;
    }
    const uint64_t needed =
        last != NULL ? last->revision
                     : max_u64(l->dedups_gone, forgotten_at(l, w->group));
    return order->since < needed || order->since >= l->revision;
}

static struct ledger_outcome repeat_of(struct ledger *l,
                                       const struct ledger_dedup *dedup)
{
    l->coverage->shared_repeats_by_mark++;
    return (struct ledger_outcome){
        .rule = "S35", .id = dedup->result, .detail = 1};
}

struct ledger_outcome ledger_order_admit(struct ledger *l,
                                         const struct ledger_write *w)
{
    struct ledger_outcome refusal = {.rule = "S35", .status = BATON_CONFLICT};
    const struct ledger_dedup *first =
        w->version >= COMMAND_VERSION_WRITERS ? same_write(l, w) : NULL;
    if (w->kept != 0) {
        const bool by_dedup = first != NULL && w->fingerprint != 0;
        return (struct ledger_outcome){.rule = "S22",
                                       .id = by_dedup ? first->result : w->kept,
                                       .detail = 1};
    }
    if (first != NULL) {
        return repeat_of(l, first);
    }
    if (!is_ordered(w)) {
        return (struct ledger_outcome){.rule = NULL};
    }
    const struct ledger_dedup *last = valid(l, writer_dedup(w));
    const bool numbered =
        last != NULL && last->source == 0 && w->order->source == 0;
    if (numbered && w->order->sequence < last->sequence) {
        l->coverage->shared_superseded++;
        refusal.reason = REASON_SUPERSEDED;
        refusal.detail = (int64_t)last->sequence;
        return refusal;
    }
    if (numbered && w->order->sequence == last->sequence && last->applied) {
        return repeat_of(l, last);
    }
    if (is_late(l, w, last)) {
        l->coverage->shared_late++;
        refusal.reason = REASON_WRITE_LATE;
        refusal.detail = (int64_t)l->time_ms;
        if (names_rival(w) && last != NULL && is_other_source(w, last)) {
            refusal.id = source_of(last);
        }
        return refusal;
    }
    return (struct ledger_outcome){.rule = NULL};
}

/* The promise itself, by a memory that has no limit and outlasts a Forget: a
 * write never takes effect after a later one of its writer. */
static void check_not_undone(struct ledger *l, const struct ledger_write *w,
                             struct ledger_dedup dedup)
{
    const Pb__WriteOrder *order = w->order;
    struct ledger_dedup *last = find(&l->applied, &dedup);
    /* Contending writes are under way together, so none is the later one. */
    if (last != NULL && l->time_ms < order->contend_until_ms) {
        take_out(&l->applied, last);
        last = NULL;
    }
    if (!dedup.applied) {
        return;
    }
    if (last != NULL &&
        (last->source == order->source ? order->sequence < last->sequence
                                       : order->since < last->revision)) {
        ledger_wrong(l, "S35",
                     "a write of \"%s\" takes effect after its writer's later "
                     "one at revision %llu",
                     shared_key_name(w->key),
                     (unsigned long long)last->revision);
    }
    dedup.revision = l->revision;
    put_last(&l->applied, &dedup);
}

void ledger_order_note(struct ledger *l, const struct ledger_write *w,
                       const struct ledger_outcome *o)
{
    if (!is_ordered(w)) {
        return;
    }
    struct ledger_dedup id = id_dedup(w);
    struct ledger_dedup writer = writer_dedup(w);
    id.reused = valid(l, id) != NULL;
    id.result = writer.result = o->id;
    writer.applied = o->status == BATON_OK;
    if (w->write_id != 0 && writer.applied) {
        leave(l, id);
    }
    leave(l, writer);
    check_not_undone(l, w, writer);
}
