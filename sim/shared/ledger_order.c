/* The order of writes, as WriteOrder in command.proto describes it: S35. */
#include <stdlib.h>
#include <string.h>

#include "sim/shared/ledger.h"

/* --- marks, oldest first -------------------------------------------------- */

static bool is_same(const struct ledger_mark *a, const struct ledger_mark *b)
{
    return a->kind == b->kind && a->group == b->group && a->key == b->key &&
           a->number == b->number && a->reused == b->reused &&
           (!a->reused || a->fingerprint == b->fingerprint);
}

static struct ledger_mark *find(const struct ledger_marks *list,
                                const struct ledger_mark *like)
{
    for (uint32_t i = list->n; i > 0; i--) {
        if (is_same(&list->all[i - 1], like)) {
            return &list->all[i - 1];
        }
    }
    return NULL;
}

static void take_out(struct ledger_marks *list, struct ledger_mark *mark)
{
    list->n--;
    memmove(mark, mark + 1,
            (size_t)(list->all + list->n - mark) * sizeof *mark);
}

static void put_last(struct ledger_marks *list, const struct ledger_mark *mark)
{
    struct ledger_mark *old = find(list, mark);
    if (old != NULL) {
        take_out(list, old);
    }
    if (list->n == list->capacity) {
        list->capacity = list->capacity == 0 ? 64 : list->capacity * 2;
        list->all = realloc(list->all, list->capacity * sizeof *list->all);
        ASSERT(list->all != NULL);
    }
    list->all[list->n++] = *mark;
}

static void leave(struct ledger *l, struct ledger_mark mark)
{
    mark.revision = l->revision;
    put_last(&l->marks, &mark);
    if (l->marks.n > l->marks_max) {
        l->marks_gone = l->marks.all[0].revision;
        take_out(&l->marks, l->marks.all);
    }
}

static uint64_t forget_mark(const struct ledger *l, uint32_t group)
{
    const struct ledger_mark *mark =
        find(&l->marks,
             &(struct ledger_mark){.kind = LEDGER_FORGET, .group = group});
    return mark == NULL ? 0 : mark->revision;
}

static uint64_t forgotten_at(const struct ledger *l, uint32_t group)
{
    return max_u64(forget_mark(l, group),
                   forget_mark(l, LEDGER_SPACE(shared_group_space(group))));
}

static const struct ledger_mark *valid(const struct ledger *l,
                                       struct ledger_mark like)
{
    const struct ledger_mark *mark = find(&l->marks, &like);
    return mark != NULL && mark->revision > forgotten_at(l, like.group) ? mark
                                                                        : NULL;
}

void ledger_order_forget(struct ledger *l, uint32_t group)
{
    if (l->marks.n > 0 || group >= LEDGER_SPACE(0)) {
        leave(l, (struct ledger_mark){.kind = LEDGER_FORGET, .group = group});
    }
}

/* --- writes --------------------------------------------------------------- */

static struct ledger_mark id_mark(const struct ledger_write *w)
{
    return (struct ledger_mark){.kind = LEDGER_ID,
                                .group = w->group,
                                .key = w->key,
                                .number = w->write_id,
                                .fingerprint = w->fingerprint};
}

/* Returns the mark of a write with this id whose data may be the same. */
static const struct ledger_mark *same_write(const struct ledger *l,
                                            const struct ledger_write *w)
{
    struct ledger_mark like = id_mark(w);
    const struct ledger_mark *first = valid(l, like);
    if (first != NULL && (first->fingerprint == 0 || w->fingerprint == 0 ||
                          first->fingerprint == w->fingerprint)) {
        return first;
    }
    like.reused = true;
    return valid(l, like);
}

static struct ledger_mark writer_mark(const struct ledger_write *w)
{
    return (struct ledger_mark){.kind = LEDGER_WRITER,
                                .group = w->group,
                                .number = w->order->writer,
                                .source = w->order->source,
                                .sequence = w->order->sequence};
}

static bool is_ordered(const struct ledger_write *w)
{
    return w->version >= COMMAND_VERSION_WRITERS && w->order != NULL &&
           w->order->writer != 0;
}

static bool is_late(const struct ledger *l, const struct ledger_write *w,
                    const struct ledger_mark *last)
{
    const Pb__WriteOrder *order = w->order;
    if (last != NULL && last->source == order->source) {
        return order->source != 0 && order->sequence <= last->sequence;
    }
    if (last != NULL && l->time_ms < order->contend_until_ms) {
        return false;
    }
    const uint64_t needed =
        last != NULL ? last->revision
                     : max_u64(l->marks_gone, forgotten_at(l, w->group));
    return order->since < needed || order->since >= l->revision;
}

static struct ledger_outcome repeat_of(struct ledger *l,
                                       const struct ledger_mark *mark)
{
    l->coverage->shared_repeats_by_mark++;
    return (struct ledger_outcome){
        .rule = "S35", .id = mark->result, .detail = 1};
}

struct ledger_outcome ledger_order_admit(struct ledger *l,
                                         const struct ledger_write *w)
{
    struct ledger_outcome refusal = {.rule = "S35", .status = BATON_CONFLICT};
    const struct ledger_mark *first =
        w->version >= COMMAND_VERSION_WRITERS ? same_write(l, w) : NULL;
    if (w->kept != 0) {
        const bool by_mark = first != NULL && w->fingerprint != 0;
        return (struct ledger_outcome){.rule = "S22",
                                       .id = by_mark ? first->result : w->kept,
                                       .detail = 1};
    }
    if (first != NULL) {
        return repeat_of(l, first);
    }
    if (!is_ordered(w)) {
        return (struct ledger_outcome){.rule = NULL};
    }
    const struct ledger_mark *last = valid(l, writer_mark(w));
    if (is_late(l, w, last)) {
        l->coverage->shared_late++;
        refusal.reason = REASON_WRITE_LATE;
        refusal.detail = (int64_t)l->time_ms;
        return refusal;
    }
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
    return (struct ledger_outcome){.rule = NULL};
}

/* The promise itself, by a memory that has no limit and outlasts a Forget: a
 * write never takes effect after a later one of its writer. */
static void check_not_undone(struct ledger *l, const struct ledger_write *w,
                             struct ledger_mark mark)
{
    const Pb__WriteOrder *order = w->order;
    struct ledger_mark *last = find(&l->applied, &mark);
    /* Contending writes are under way together, so none is the later one. */
    if (last != NULL && l->time_ms < order->contend_until_ms) {
        take_out(&l->applied, last);
        last = NULL;
    }
    if (!mark.applied) {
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
    mark.revision = l->revision;
    put_last(&l->applied, &mark);
}

void ledger_order_note(struct ledger *l, const struct ledger_write *w,
                       const struct ledger_outcome *o)
{
    if (!is_ordered(w)) {
        return;
    }
    struct ledger_mark id = id_mark(w);
    struct ledger_mark writer = writer_mark(w);
    id.reused = valid(l, id) != NULL;
    id.result = writer.result = o->id;
    writer.applied = o->status == BATON_OK;
    if (w->write_id != 0 && writer.applied) {
        leave(l, id);
    }
    leave(l, writer);
    check_not_undone(l, w, writer);
}
