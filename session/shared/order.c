#include "session/shared/order.h"

#include "domain/order.h"
#include "session/table/hash.h"

/* A user's Forget makes that user's earlier writes to rooms late. */
#define COMMAND_VERSION_MEMBER_FORGET 12

/* --- names ---------------------------------------------------------------- */

/* Clients choose writers and ids. A cryptographic digest keeps them from
 * choosing the name of another group's dedup record. Never 0. */
static uint64_t name_of(uint64_t group, uint64_t number)
{
    uint8_t text[2 * sizeof(uint64_t)];
    uint8_t digest[DIGEST_BYTES];
    uint64_t name = 0;
    for (size_t i = 0; i < sizeof group; i++) {
        text[i] = (uint8_t)(group >> 8 * i);
        text[sizeof group + i] = (uint8_t)(number >> 8 * i);
    }
    digest_bytes((struct bytes){text, sizeof text}, digest);
    for (size_t i = 0; i < sizeof name; i++) {
        name = name << 8 | digest[i];
    }
    return max_u64(name, 1);
}

/* An id counts for one key, or for the group's messages. */
static uint64_t id_number(const struct ordered_write *w)
{
    return w->key.n == 0 ? w->write_id
                         : w->write_id ^ XXH3_64bits(w->key.data, w->key.n);
}

/* --- reading dedup records ------------------------------------------------ */

/* Older commands know only the head. */
static struct short_digest digest_of(const struct apply *a,
                                     struct bytes namespace_name,
                                     struct bytes group)
{
    struct short_digest d = digest_short(namespace_name, group);
    d.rest = a->version < COMMAND_VERSION_TENANTS ? 0 : d.rest;
    return d;
}

static pool_index find(const struct registry *r, enum dedup_kind kind,
                       uint64_t name, uint64_t rest)
{
    return dedup_find(r, &(struct dedup_record){.kind = (uint8_t)kind,
                                                .name = name,
                                                .rest = rest});
}

/* Returns the revision of the group's last Forget; 0: none is known. */
static uint64_t forgotten_at(const struct registry *r,
                             struct short_digest group)
{
    const pool_index s = find(r, DEDUP_FORGET, group.head, group.rest);
    return s == 0 ? 0 : record_at(r, s)->born;
}

/* Most clusters have no such record, and save the digest. */
static uint64_t namespace_forgotten_at(const struct apply *a, struct bytes name)
{
    const struct shared_data *shared = &a->r->shared;
    return shared->namespace_forgotten <= shared->dedups_horizon
               ? 0
               : forgotten_at(a->r, digest_of(a, name, (struct bytes){0}));
}

/* Returns the revision of the last Forget of the write's group or namespace. */
static uint64_t write_forgotten_at(const struct apply *a,
                                   const struct ordered_write *w,
                                   struct short_digest group)
{
    return max_u64(forgotten_at(a->r, group),
                   namespace_forgotten_at(a, w->place->namespace_name));
}

/* The same for the room member who sent the write. That Forget voids no dedup
 * record, because the member's values stay in the room. */
static uint64_t member_forgotten_at(const struct apply *a,
                                    const struct ordered_write *w)
{
    if (w->member.n == 0 || a->version < COMMAND_VERSION_MEMBER_FORGET) {
        return 0;
    }
    return forgotten_at(a->r,
                        digest_of(a, w->place->namespace_name, w->member));
}

/* Returns the dedup record if it is newer than that Forget; else NULL. */
static const struct shared_record *valid_dedup(const struct registry *r,
                                               pool_index s, uint64_t forgotten)
{
    return s != 0 && record_at(r, s)->born > forgotten ? record_at(r, s) : NULL;
}

void order_repeat(struct apply *a, uint64_t revision)
{
    a->out->reply.id = revision;
    a->out->reply.detail = 1;
}

void order_supersede(struct apply *a, uint64_t sequence)
{
    apply_refuse(a, BATON_CONFLICT, REASON_SUPERSEDED,
                 (int64_t)min_u64(sequence, INT64_MAX));
}

static bool refuse_late(struct apply *a)
{
    apply_refuse(a, BATON_CONFLICT, REASON_WRITE_LATE, (int64_t)a->time_ms);
    return false;
}

/* A `since` that lies ahead is from another cluster, and proves nothing. */
static bool waited_at(const struct apply *a, const Pb__WriteOrder *order,
                      uint64_t revision)
{
    return order->since >= revision && order->since < a->index;
}

/* True if the record's sequence is its writer's own number. */
static bool is_numbered(const struct dedup_record *dedup)
{
    return dedup->source == 0 || dedup->sole;
}

static uint64_t sole_source_of(const struct apply *a,
                               const Pb__WriteOrder *order)
{
    return a->version >= COMMAND_VERSION_SOLE_SOURCE && order->source == 0
               ? order->sole_source
               : 0;
}

static bool admit_numbered(struct apply *a, const Pb__WriteOrder *order,
                           const struct dedup_record *dedup)
{
    if (order->sequence < dedup->sequence) {
        order_supersede(a, dedup->sequence);
        return false;
    }
    if (order->sequence == dedup->sequence && dedup->applied) {
        order_repeat(a, dedup->result);
        return false;
    }
    return true;
}

/* The writer's last write came from another source. */
static bool admit_beside(struct apply *a, const Pb__WriteOrder *order,
                         const struct shared_record *last)
{
    const bool names_rival =
        a->version >= COMMAND_VERSION_RIVAL && order->rival != 0;
    const bool contends = a->time_ms < order->contend_until_ms &&
                          (!names_rival || order->rival == last->dedup.source);
    if (contends || waited_at(a, order, last->born)) {
        return true;
    }
    if (names_rival) {
        a->out->reply.id = last->dedup.source;
    }
    return refuse_late(a);
}

static bool admit_after(struct apply *a, const Pb__WriteOrder *order,
                        const struct shared_record *last)
{
    if (order->source == 0 && is_numbered(&last->dedup)) {
        const bool shut_out =
            last->dedup.sole && last->dedup.source != sole_source_of(a, order);
        return admit_numbered(a, order, &last->dedup) &&
               (!shut_out || admit_beside(a, order, last));
    }
    if (order->source != last->dedup.source) {
        return admit_beside(a, order, last);
    }
    return order->sequence > last->dedup.sequence || refuse_late(a);
}

/* Returns the dedup record of the write that `w` repeats; NULL: none. An id's
 * first use has a dedup record under the id alone, so a repeat without a
 * fingerprint finds it. Each use for other data has its own dedup record, and
 * *name becomes that one's. */
static const struct shared_record *find_first(const struct registry *r,
                                              const struct ordered_write *w,
                                              uint64_t forgotten,
                                              uint64_t *name)
{
    const struct shared_record *first =
        valid_dedup(r, find(r, DEDUP_ID, *name, w->rest), forgotten);
    if (w->fingerprint == 0 ||
        (first != NULL && (first->dedup.fingerprint == 0 ||
                           first->dedup.fingerprint == w->fingerprint))) {
        return first;
    }
    const uint64_t own_name = name_of(*name, w->fingerprint);
    *name = first != NULL ? own_name : *name;
    return valid_dedup(r, find(r, DEDUP_ID, own_name, w->rest), forgotten);
}

/* Returns false if the write doesn't follow its predecessor. A lost dedup
 * record only makes the sender try again. */
static bool admit_to_pipeline(struct apply *a, struct ordered_write *w,
                              uint64_t head, uint64_t forgotten)
{
    if (a->version < COMMAND_VERSION_PIPELINES || w->order->pipeline == 0) {
        return true;
    }
    w->pipeline_name = name_of(head, w->order->pipeline);
    if (w->order->previous == 0) {
        return true;
    }
    const struct shared_record *last = valid_dedup(
        a->r, find(a->r, DEDUP_PIPELINE, w->pipeline_name, w->rest), forgotten);
    if (last == NULL || last->dedup.sequence != w->order->previous) {
        apply_refuse(a, BATON_CONFLICT, REASON_OUT_OF_ORDER, 0);
        return false;
    }
    return true;
}

/* Returns false if the write repeats a kept version or message. */
static bool admit_unless_kept(struct apply *a, const struct ordered_write *w)
{
    if (w->kept != 0) {
        order_repeat(a, w->kept);
    }
    return w->kept == 0;
}

bool order_admit(struct apply *a, struct ordered_write *w)
{
    if (a->version < COMMAND_VERSION_FINGERPRINT || w->write_id == 0) {
        w->fingerprint = 0;
    }
    const struct registry *r = a->r;
    const bool ordered = w->order != NULL && w->order->writer != 0;
    /* A write without an order may repeat one that had one. */
    if (a->version < COMMAND_VERSION_WRITERS ||
        (!ordered && (w->write_id == 0 || r->shared.dedups.n == 0))) {
        return admit_unless_kept(a, w);
    }
    const struct short_digest group =
        digest_of(a, w->place->namespace_name, w->place->group_name);
    const uint64_t forgotten = write_forgotten_at(a, w, group);
    w->rest = group.rest;
    if (ordered && !admit_to_pipeline(a, w, group.head, forgotten)) {
        return false;
    }
    /* With a fingerprint, a dedup record may tell which use of the id is
     * repeated. */
    if (w->fingerprint == 0 && !admit_unless_kept(a, w)) {
        return false;
    }
    /* Otherwise a user could use up the id or the writer of a removal. */
    const uint64_t head = w->admits ? name_of(group.head, 0) : group.head;
    uint64_t id_name = w->write_id == 0 ? 0 : name_of(head, id_number(w));
    const struct shared_record *first = find_first(r, w, forgotten, &id_name);
    if (first != NULL || w->kept != 0) {
        order_repeat(a, first != NULL ? first->dedup.result : w->kept);
        return false;
    }
    if (!ordered) {
        return true;
    }
    w->id_name = id_name;
    w->writer_name = name_of(head, w->order->writer);
    const struct shared_record *last = valid_dedup(
        r, find(r, DEDUP_WRITER, w->writer_name, group.rest), forgotten);
    if (last != NULL && !admit_after(a, w->order, last)) {
        return false;
    }
    /* Unless the writer's record is newer than each Forget, only `since` can
     * show that the write isn't from before one. */
    const uint64_t erased = max_u64(forgotten, member_forgotten_at(a, w));
    if (last != NULL && last->born > erased) {
        return true;
    }
    return waited_at(a, w->order, max_u64(erased, r->shared.dedups_horizon)) ||
           refuse_late(a);
}

bool order_is_repeat(const struct apply *a, struct ordered_write w)
{
    if (w.kept != 0 || a->version < COMMAND_VERSION_WRITERS) {
        return w.kept != 0;
    }
    const struct short_digest group =
        digest_of(a, w.place->namespace_name, w.place->group_name);
    const uint64_t forgotten = write_forgotten_at(a, &w, group);
    const uint64_t head = w.admits ? name_of(group.head, 0) : group.head;
    uint64_t id_name = name_of(head, id_number(&w));
    w.rest = group.rest;
    if (w.write_id != 0 && find_first(a->r, &w, forgotten, &id_name) != NULL) {
        return true;
    }
    if (w.order == NULL || w.order->source != 0) {
        return false;
    }
    const struct shared_record *last = valid_dedup(
        a->r, find(a->r, DEDUP_WRITER, name_of(head, w.order->writer), w.rest),
        forgotten);
    return last != NULL && is_numbered(&last->dedup) && last->dedup.applied &&
           last->dedup.sequence == w.order->sequence;
}

/* --- leaving dedup records ------------------------------------------------ */

/* The new dedup record replaces the one with its name, or else the oldest of
 * all. */
static void leave(struct apply *a, const struct dedup_record *dedup)
{
    struct registry *r = a->r;
    pool_index old = dedup_find(r, dedup);
    if (old == 0 && r->shared.dedups.n == dedups_max(r->limits.shared_bytes)) {
        old = r->shared.dedups.first;
        r->shared.dedups_horizon = record_at(r, old)->born;
    }
    if (old != 0) {
        dedup_remove(r, old);
    }
    (void)dedup_add(r, a->index, dedup);
}

void order_note(struct apply *a, const struct ordered_write *w)
{
    const struct reply *reply = &a->out->reply;
    const bool applied = reply->status == BATON_OK;
    if (w->id_name != 0 && applied) {
        leave(a, &(struct dedup_record){.kind = DEDUP_ID,
                                        .name = w->id_name,
                                        .fingerprint = w->fingerprint,
                                        .rest = w->rest,
                                        .result = reply->id,
                                        .applied = true});
    }
    if (w->writer_name != 0) {
        const uint64_t sole = sole_source_of(a, w->order);
        leave(a, &(struct dedup_record){.kind = DEDUP_WRITER,
                                        .name = w->writer_name,
                                        .rest = w->rest,
                                        .source =
                                            sole != 0 ? sole : w->order->source,
                                        .sequence = w->order->sequence,
                                        .result = reply->id,
                                        .applied = applied,
                                        .sole = sole != 0});
    }
}

void order_advance(struct apply *a, const struct ordered_write *w)
{
    struct reply *reply = &a->out->reply;
    if (w->pipeline_name != 0 && order_advances(reply->status, reply->reason)) {
        leave(a, &(struct dedup_record){.kind = DEDUP_PIPELINE,
                                        .name = w->pipeline_name,
                                        .rest = w->rest,
                                        .sequence = w->order->position});
        reply->epoch = order_burst_bytes(w->place->policy.messages_kept,
                                         w->place->policy.message_bytes_kept);
    }
}

static void leave_forget(struct apply *a, struct short_digest d)
{
    leave(a, &(struct dedup_record){
                 .kind = DEDUP_FORGET, .name = d.head, .rest = d.rest});
}

/* A dedup record doesn't tell its group, so this can't remove the group's
 * records. They are older than the new one, and so give way before it does. */
void order_forget(struct apply *a, const struct shared_place *p)
{
    if (a->r->shared.dedups.n > 0) {
        leave_forget(a, digest_of(a, p->namespace_name, p->group_name));
    }
}

void order_forget_namespace(struct apply *a, struct bytes name)
{
    leave_forget(a, digest_of(a, name, (struct bytes){0}));
    a->r->shared.namespace_forgotten = a->index;
}
