/* PutKey and PostMessage. Each decides everything before it changes
 * anything. */
#include "domain/room.h"
#include "proto/codec.h"
#include "session/check.h"
#include "session/shared/change.h"
#include "session/shared/members.h"
#include "session/shared/order.h"
#include "session/shared/shared.h"
#include "session/shared/tally.h"
#include "session/table/find.h"
#include "session/usage.h"

/* more than all of a user's admissions need */
#define ADMISSIONS_BYTES_MAX (512u << 10)
/* Removals from rooms may exceed a namespace's limit by this part of it, or by
 * these bytes. Otherwise a member could stay by filling the namespace. */
#define REMOVALS_PART      64u
#define REMOVALS_BYTES_MIN (64u << 10)

static bool refuse_limit(struct apply *a, uint32_t reason, uint64_t limit)
{
    apply_refuse(a, BATON_LIMIT, reason, (int64_t)limit);
    return false;
}

/* The bytes that a write adds and frees: see cost.h. */
struct shared_growth {
    uint64_t added_size;
    uint64_t freed_size;
    uint64_t added;
    uint64_t freed;
    bool removes;       /* a user from a room */
    bool admits;        /* or removes */
    const char *device; /* that writes */
};

static void growth_frees(const struct registry *r, pool_index item,
                         struct shared_growth *g)
{
    g->freed_size += item_size(r, item);
    g->freed += item_cost(r, item);
}

static bool exceeds_namespace(const struct registry *r,
                              const struct shared_place *p,
                              struct shared_growth g)
{
    const uint64_t max = tally_bytes_max(r, p->namespace_name);
    const uint64_t after = tally_of(r, p->namespace_name)->bytes + g.added -
                           g.freed + place_cost(p);
    const uint64_t reserve =
        g.removes ? max_u64(max / REMOVALS_PART, REMOVALS_BYTES_MIN) : 0;
    return after > max && after - max > reserve;
}

/* Returns true, and the user's share (tally.h), if the write exceeds that. The
 * share also covers the user's own group, or that could take the rest. */
static bool exceeds_member(const struct registry *r,
                           const struct shared_place *p, struct shared_growth g,
                           uint64_t *out_max)
{
    if (r->commands < COMMAND_VERSION_MEMBER_SHARES ||
        tally_of(r, p->namespace_name)->rooms_n == 0) {
        return false;
    }
    const bool in_room = room_is_group(p->group_name);
    const struct share_use use = tally_member_use(
        r, p->namespace_name, in_room ? room_user_of(g.device) : p->group_name);
    *out_max = share_max(use);
    return use.own > 0 && (in_room || !g.admits) &&
           use.own + g.added - g.freed + place_cost(p) > *out_max;
}

static bool fits_member(struct apply *a, const struct shared_place *p,
                        struct shared_growth g)
{
    uint64_t max = 0;
    return !exceeds_member(a->r, p, g, &max) ||
           refuse_limit(a, REASON_MEMBER_SHARE, max);
}

static bool fits_namespace(struct apply *a, const struct shared_place *p,
                           struct shared_growth g)
{
    const struct registry *r = a->r;
    const bool has_quota =
        p->namespace_ != 0 &&
        namespace_at(r, p->namespace_)->quota.of[QUOTA_SHARED_BYTES] != 0;
    return !exceeds_namespace(r, p, g) ||
           refuse_limit(a,
                        has_quota ? REASON_SHARED_QUOTA : REASON_SHARED_SHARE,
                        tally_bytes_max(r, p->namespace_name));
}

/* The rule before COMMAND_VERSION_TENANTS: only the group's own old versions
 * count as free. */
static bool fits_by_size(const struct registry *r, const struct shared_place *p,
                         struct shared_growth g)
{
    uint64_t bytes = r->shared.sizes + g.added_size - g.freed_size;
    if (p->group_data == 0) {
        bytes += GROUP_DATA_SIZE;
    } else {
        const struct group_data *group_data = group_data_at(r, p->group_data);
        bytes -= group_data->versions.bytes - group_data->keys_bytes;
    }
    return g.added_size <= g.freed_size || bytes <= shared_bytes_limit(r);
}

/* All old versions count as free. A write that doesn't grow passes even if the
 * limit was lowered. */
static bool fits_cluster(struct apply *a, const struct shared_place *p,
                         struct shared_growth g)
{
    const struct registry *r = a->r;
    const uint64_t max = shared_bytes_limit(r);
    if (!shared_has_shares(r)) {
        return fits_by_size(r, p, g) ||
               refuse_limit(a, REASON_SHARED_CLUSTER, max);
    }
    if (g.added <= g.freed) {
        return true;
    }
    if (r->shared.kept_bytes + g.added - g.freed + place_cost(p) > max) {
        return refuse_limit(a, REASON_SHARED_CLUSTER, max);
    }
    return fits_namespace(a, p, g) && fits_member(a, p, g);
}

/* --- keys ----------------------------------------------------------------- */

/* Returns the revision that the write got the first time; 0: it is new. */
static uint64_t first_revision(const struct registry *r, pool_index newest,
                               uint64_t write_id)
{
    for (pool_index s = newest; s != 0 && write_id != 0;
         s = item_at(r, s)->older) {
        const struct shared_item *item = item_at(r, s);
        const struct item_facts facts = item_facts(item);
        if (facts.write_id == write_id) {
            return item->expired ? facts.base : item->revision;
        }
    }
    return 0;
}

/* Returns the scope whose epoch the write names. Its group is 0 if it doesn't
 * exist. */
static struct scope_ref fence_of(const struct apply *a,
                                 const struct shared_place *p,
                                 const Pb__PutKey *c)
{
    struct scope_ref ref = {.group = p->group};
    uint32_t reason = REASON_NONE;
    if (c->fence != NULL && a->version >= COMMAND_VERSION_WORK &&
        find_scope(a->r, c->fence, &ref, &reason) != BATON_OK) {
        ref.group = 0;
    }
    return ref;
}

/* Returns the epoch under which the scope is led; 0: it isn't. */
static uint64_t current_epoch(const struct registry *r, struct scope_ref ref)
{
    if (ref.group == 0) {
        return 0;
    }
    const struct scope *scope = scope_at(r, ref);
    return scope->holder_session == 0 ? 0 : scope->epoch;
}

/* `present`: the key's version; NULL if the key is absent. */
static bool may_write(struct apply *a, const struct shared_place *p,
                      const Pb__PutKey *c, const struct shared_item *present)
{
    const struct scope_ref fence = fence_of(a, p, c);
    const uint64_t epoch = current_epoch(a->r, fence);
    const bool by_leader =
        c->epoch != 0 && fence.group == p->group && fence.device == 0;
    const uint64_t revision = present == NULL ? 0 : present->revision;
    if (c->epoch != 0 && c->epoch != epoch) {
        apply_refuse(a, BATON_STALE_EPOCH, REASON_EPOCH_CURRENT,
                     (int64_t)epoch);
        return false;
    }
    if (!by_leader &&
        (c->leader_only || (present != NULL && present->leader_only))) {
        apply_refuse(a, BATON_NOT_ALLOWED, REASON_LEADERS_KEY, 0);
        return false;
    }
    if (c->conditional && c->expected != revision) {
        apply_refuse(a, BATON_CONFLICT, REASON_KEY_REVISION, (int64_t)revision);
        return false;
    }
    return true;
}

/* An expired key takes its space until its expiry is logged. */
static bool has_value(const struct registry *r, pool_index newest)
{
    return newest != 0 && !item_at(r, newest)->deleted;
}

static bool is_admission(struct bytes key)
{
    static const char prefix[] = ROOM_ADMISSION_PREFIX;
    return bytes_same(
        (struct bytes){key.data, min_u64(key.n, sizeof prefix - 1)},
        (struct bytes){(const uint8_t *)prefix, sizeof prefix - 1});
}

/* The seed's writer ends with a NUL, as in its command. */
static struct shared_growth growth_of_value(const struct registry *r,
                                            const struct item_seed *seed,
                                            pool_index newest)
{
    struct shared_growth g = {.added_size = ITEM_SIZE + seed->key.n +
                                            seed->writer.n + seed->value.n,
                              .added = seed_cost(seed),
                              .admits = is_admission(seed->key),
                              .device = (const char *)seed->writer.data,
                              .removes = is_admission(seed->key) &&
                                         room_rights_read(seed->value) == 0};
    if (has_value(r, newest)) {
        growth_frees(r, newest, &g);
    }
    return g;
}

/* The keys of a group, or a part of them. */
struct key_use {
    uint64_t n;
    uint64_t bytes;
};

static struct key_use admissions_of(const struct registry *r,
                                    const struct group_data *group_data)
{
    struct key_use use = {0};
    for (pool_index s = group_data->versions.first; s != 0;
         s = record_at(r, s)->next) {
        uint8_t head[sizeof ROOM_ADMISSION_PREFIX - 1];
        const struct shared_item *item = item_at(r, s);
        if (!item_is_current(item) || item->key_n < sizeof head) {
            continue;
        }
        record_get(r, s, head, sizeof head);
        if (is_admission((struct bytes){head, sizeof head})) {
            use.n++;
            use.bytes += item_size(r, s);
        }
    }
    return use;
}

/* Admissions to rooms (domain/room.h) and the other keys have separate limits.
 * Counting them takes a walk, so only a group that seems full does it. */
static bool fits_group(struct apply *a, const struct shared_place *p,
                       struct bytes key, struct shared_growth g)
{
    static const struct group_data none = {.keys_n = 0};
    const struct registry *r = a->r;
    const struct group_data *group_data =
        p->group_data == 0 ? &none : group_data_at(r, p->group_data);
    const bool admits = shared_has_shares(r) && is_admission(key);
    const bool is_new = g.freed_size == 0;
    const uint64_t more = g.added_size - min_u64(g.added_size, g.freed_size);
    const struct key_use max =
        admits
            ? (struct key_use){ROOM_ADMISSIONS_MAX, ADMISSIONS_BYTES_MAX}
            : (struct key_use){p->policy.keys_max, p->policy.shared_bytes_max};
    struct key_use use = {group_data->keys_n, group_data->keys_bytes};
    if (shared_has_shares(r) &&
        (use.n + is_new > max.n || use.bytes + more > max.bytes)) {
        const struct key_use apart = admissions_of(r, group_data);
        use = admits
                  ? apart
                  : (struct key_use){use.n - apart.n, use.bytes - apart.bytes};
    }
    if (is_new && use.n >= max.n) {
        return refuse_limit(a, admits ? REASON_ADMISSIONS : REASON_KEYS_GROUP,
                            max.n);
    }
    return more == 0 || use.bytes + more <= max.bytes ||
           refuse_limit(a, REASON_SHARED_GROUP, max.bytes);
}

static bool value_fits(struct apply *a, const struct shared_place *p,
                       const struct item_seed *seed, pool_index newest)
{
    const struct shared_growth g = growth_of_value(a->r, seed, newest);
    if (seed->value.n > p->policy.value_bytes_max) {
        return refuse_limit(a, REASON_VALUE_BYTES, p->policy.value_bytes_max);
    }
    return fits_group(a, p, seed->key, g) && fits_cluster(a, p, g);
}

static struct item_seed version_of(const struct apply *a, const Pb__PutKey *c,
                                   const struct shared_item *present)
{
    const bool marked =
        c->leader_only || (present != NULL && present->leader_only);
    return (struct item_seed){
        .revision = a->index,
        .facts = {.base = c->base_revision,
                  .write_id = c->write_id,
                  .written_ms = a->time_ms,
                  .wall_ms = wall_date_item(a->r),
                  .expires_ms = c->ttl_ms == 0 ? 0 : a->time_ms + c->ttl_ms},
        .deleted = c->erase != 0,
        .leader_only = marked && !c->erase,
        .key = check_bytes(c->key),
        .writer = check_bytes(c->writer),
        .value = codec_bytes(c->value),
    };
}

static void put(struct apply *a, struct shared_place *p, const Pb__PutKey *c,
                pool_index newest)
{
    struct registry *r = a->r;
    const struct shared_item *present = newest == 0 ? NULL : item_at(r, newest);
    if (present != NULL &&
        (present->deleted || item_is_over(present, a->time_ms))) {
        present = NULL;
    }
    if (!may_write(a, p, c, present) || (c->erase && present == NULL)) {
        return;
    }
    /* A deletion always fits: at worst it gives way itself. */
    const struct item_seed seed = version_of(a, c, present);
    if (!c->erase && !value_fits(a, p, &seed, newest)) {
        return;
    }
    const uint64_t before_bytes = r->shared.bytes;
    group_data_need(a, p);
    change_trim(r, p, item_add(r, p->group_data, &seed));
    change_make_space(r, before_bytes);
    change_used(a, p);
    a->out->reply.id = a->index;
    change_emit(a, p, c->erase ? EVENT_KEY_DELETED : EVENT_KEY_SET, seed.key)
        ->epoch = c->epoch;
}

static struct ordered_write order_of_put(const struct registry *r,
                                         const struct shared_place *p,
                                         const Pb__PutKey *c, pool_index newest)
{
    const struct bytes key = check_bytes(c->key);
    return (struct ordered_write){
        .place = p,
        .order = c->order,
        .key = key,
        .member = room_member_in(c->group->group, c->writer),
        .admits = shared_has_shares(r) && is_admission(key),
        .write_id = c->write_id,
        .fingerprint = c->fingerprint,
        .kept = first_revision(r, newest, c->write_id)};
}

void shared_put(struct apply *a, const Pb__Command *command)
{
    const Pb__PutKey *c = command->put_key;
    struct shared_place p;
    place_of_path(a->r, c->group, &p);
    const pool_index newest =
        item_find_key(a->r, p.group_data, check_bytes(c->key));
    struct ordered_write w = order_of_put(a->r, &p, c, newest);
    if (order_admit(a, &w)) {
        put(a, &p, c, newest);
        order_note(a, &w);
    }
    order_advance(a, &w);
}

/* --- messages ------------------------------------------------------------- */

/* Returns how many of the oldest messages give way to the new one, and adds
 * them to `g`. */
static uint32_t messages_displaced(const struct registry *r,
                                   const struct shared_place *p,
                                   struct shared_growth *g)
{
    if (p->group_data == 0) {
        return 0;
    }
    const struct record_list *list = &group_data_at(r, p->group_data)->messages;
    uint32_t n = 0;
    pool_index s = list->first;
    while (list->n - n >= p->policy.messages_kept ||
           list->bytes - g->freed_size + g->added_size >
               p->policy.message_bytes_kept) {
        growth_frees(r, s, g);
        n++;
        s = record_at(r, s)->next;
    }
    return n;
}

static struct shared_growth growth_of_message(const Pb__Command *command)
{
    uint8_t names[MESSAGE_WRITER_BYTES_MAX];
    const size_t n = members_of_message(command, names).n +
                     command->post_message->payload.len;
    return (struct shared_growth){.added_size = ITEM_SIZE + n,
                                  .added = cost_of(ITEM_COST, n),
                                  .device = command->post_message->sender};
}

static void post(struct apply *a, struct shared_place *p,
                 const Pb__Command *command)
{
    const Pb__PostMessage *c = command->post_message;
    struct registry *r = a->r;
    uint8_t names[MESSAGE_WRITER_BYTES_MAX];
    struct shared_growth g = growth_of_message(command);
    if (g.added_size > p->policy.message_bytes_kept) {
        (void)refuse_limit(a, REASON_MESSAGE_BYTES,
                           p->policy.message_bytes_kept - ITEM_SIZE);
        return;
    }
    const uint32_t displaced_n = messages_displaced(r, p, &g);
    if (!fits_cluster(a, p, g)) {
        return;
    }
    const uint64_t before_bytes = r->shared.bytes;
    group_data_need(a, p);
    for (uint32_t i = 0; i < displaced_n; i++) {
        change_drop_oldest_message(r, p->group_data);
    }
    const struct item_seed seed = {
        .revision = a->index,
        .facts = {.write_id = c->write_id,
                  .written_ms = a->time_ms,
                  .wall_ms = wall_date_item(a->r),
                  .expires_ms = a->time_ms + p->policy.message_keep_ms},
        .writer = members_of_message(command, names),
        .value = codec_bytes(c->payload),
    };
    (void)item_add(r, p->group_data, &seed);
    change_trim(r, p, 0);
    change_make_space(r, before_bytes);
    change_used(a, p);
    a->out->reply.id = a->index;
    (void)change_emit(a, p, EVENT_MESSAGE_KEPT, check_bytes(NULL));
}

static struct ordered_write order_of_post(const struct registry *r,
                                          const struct shared_place *p,
                                          const Pb__PostMessage *c)
{
    const pool_index first = item_find_message(r, p->group_data, c->write_id);
    return (struct ordered_write){
        .place = p,
        .order = c->order,
        .member = room_member_in(c->group->group, c->sender),
        .write_id = c->write_id,
        .fingerprint = c->fingerprint,
        .kept = first == 0 ? 0 : item_at(r, first)->revision};
}

void shared_post(struct apply *a, const Pb__Command *command)
{
    const Pb__PostMessage *c = command->post_message;
    struct shared_place p;
    place_of_path(a->r, c->group, &p);
    struct ordered_write w = order_of_post(a->r, &p, c);
    if (order_admit(a, &w)) {
        post(a, &p, command);
        order_note(a, &w);
    }
    order_advance(a, &w);
}

/* --- forecasts ------------------------------------------------------------ */

bool shared_is_repeat(const struct apply *a, const Pb__Command *command)
{
    struct shared_place p;
    if (command->op_case == PB__COMMAND__OP_POST_MESSAGE) {
        place_of_path(a->r, command->post_message->group, &p);
        return order_is_repeat(a,
                               order_of_post(a->r, &p, command->post_message));
    }
    const Pb__PutKey *c = command->put_key;
    place_of_path(a->r, c->group, &p);
    const pool_index newest =
        item_find_key(a->r, p.group_data, check_bytes(c->key));
    return order_is_repeat(a, order_of_put(a->r, &p, c, newest));
}

bool registry_write_exceeds(const struct registry *r,
                            const Pb__Command *command)
{
    struct shared_growth g = {.added = 0};
    struct shared_place p;
    if (command->op_case == PB__COMMAND__OP_PUT_KEY &&
        !command->put_key->erase) {
        const Pb__PutKey *c = command->put_key;
        const struct item_seed seed = {.facts = {.expires_ms = c->ttl_ms},
                                       .key = check_bytes(c->key),
                                       .writer = check_bytes(c->writer),
                                       .value = codec_bytes(c->value)};
        place_of_path(r, c->group, &p);
        g = growth_of_value(r, &seed, item_find_key(r, p.group_data, seed.key));
    } else if (command->op_case == PB__COMMAND__OP_POST_MESSAGE) {
        place_of_path(r, command->post_message->group, &p);
        g = growth_of_message(command);
        if (g.added_size <= p.policy.message_bytes_kept) {
            (void)messages_displaced(r, &p, &g);
        }
    }
    uint64_t max = 0;
    return g.added > g.freed &&
           (exceeds_namespace(r, &p, g) || exceeds_member(r, &p, g, &max));
}
