/* What commands do to shared data, as command.proto describes it. */
#include <stdio.h>
#include <string.h>

#include "sim/shared/ledger.h"

#define SESSIONS_AT_ONCE 64u /* that a Forget closes in its own entry */

uint32_t ledger_group_of(const Pb__Command *c)
{
    const Pb__Path *path = NULL;
    switch (c == NULL ? PB__COMMAND__OP__NOT_SET : c->op_case) {
    case PB__COMMAND__OP_PUT_KEY:
        path = c->put_key->group;
        break;
    case PB__COMMAND__OP_POST_MESSAGE:
        path = c->post_message->group;
        break;
    case PB__COMMAND__OP_FORGET:
        path = c->forget->group;
        break;
    case PB__COMMAND__OP_EXPIRE_SHARED:
        path = c->expire_shared->group;
        break;
    case PB__COMMAND__OP_SWEEP_GROUP:
        path = c->sweep_group->group;
        break;
    default:
        break;
    }
    return path == NULL ? SHARED_GROUPS_N
                        : shared_group_named(path->namespace_, path->group);
}

static struct ledger_outcome refusal(const char *rule, enum baton_status status,
                                     uint32_t reason, uint64_t detail)
{
    return (struct ledger_outcome){.rule = rule,
                                   .status = status,
                                   .reason = reason,
                                   .detail = (int64_t)detail};
}

static void used(const struct ledger *l, struct ledger_group *g)
{
    g->used_ms = l->time_ms;
    g->keep_ms = g->limits.keep_ms;
}

/* --- writes --------------------------------------------------------------- */

/* S22: returns the revision of the same write, if the group still keeps it;
 * else 0. */
static uint64_t first_time(struct ledger *l, const struct ledger_group *g,
                           const struct ledger_write *again, uint64_t lease)
{
    for (uint32_t i = g->first; again->write_id != 0 && i < g->n; i++) {
        const struct ledger_item *item = &g->items[i];
        if (item->write_id == again->write_id && item->key == again->key &&
            item->dropped == 0) {
            l->coverage->shared_repeats++;
            l->coverage->shared_repeats_other_lease +=
                !item->expired && item->lease != lease;
            return item->expired ? item->base : item->revision;
        }
    }
    return 0;
}

/* The room that a write needs if old versions give way: those of all groups,
 * or only its own group's before namespaces have shares. */
struct need {
    uint64_t keys;
    uint64_t group_bytes;
    uint64_t cluster_bytes;
    uint64_t namespace_bytes;
    uint64_t share;  /* of its namespace, or its quota */
    uint32_t reason; /* for a write beyond that */
};

/* A namespace may hold 32 times the room that is then still free. */
static void need_share(const struct ledger *l, uint32_t group,
                       struct need *need)
{
    uint64_t others = l->neighbours.firm_bytes;
    for (uint32_t i = 0; i < SHARED_GROUPS_N; i++) {
        if (shared_group_space(i) == shared_group_space(group)) {
            need->namespace_bytes += ledger_firm_bytes(l, i);
        } else {
            others += ledger_firm_bytes(l, i);
        }
    }
    const uint64_t room =
        l->cluster_bytes_max - min_u64(others, l->cluster_bytes_max);
    need->cluster_bytes = need->namespace_bytes + others;
    need->share = (room * 32 + 32) / 33;
    need->reason = REASON_SHARED_SHARE;
    if (l->quotas[shared_group_space(group)] != 0) {
        need->share = l->quotas[shared_group_space(group)];
        need->reason = REASON_SHARED_QUOTA;
    }
}

/* A key counts until an entry records its expiry. */
static struct need need_of(const struct ledger *l, const struct ledger_group *g,
                           const struct ledger_item *next)
{
    const uint32_t group = (uint32_t)(g - l->groups);
    const uint64_t new_group = g->counted ? 0 : ledger_group_cost(l, group);
    struct need need = {.keys = 1,
                        .group_bytes = ledger_bytes(next),
                        .cluster_bytes = ledger_cluster_bytes(l) + new_group,
                        .namespace_bytes = ledger_cost(l, next) + new_group,
                        .share = UINT64_MAX};
    for (uint32_t i = g->first; i < g->n; i++) {
        const struct ledger_item *item = &g->items[i];
        if (item->dropped != 0 || item->key == SHARED_MESSAGE) {
            continue;
        }
        need.cluster_bytes -= ledger_bytes(item);
        if (item->replaced != 0 || item->deleted) {
            continue;
        }
        if (item->key == next->key) {
            need.namespace_bytes -= ledger_cost(l, item);
        } else {
            need.keys++;
            need.group_bytes += ledger_bytes(item);
        }
    }
    need.cluster_bytes += need.group_bytes;
    if (l->has_shares) {
        need_share(l, group, &need);
    }
    return need;
}

static struct ledger_outcome room_in_cluster(const struct ledger *l,
                                             const struct need *need)
{
    if (need->cluster_bytes > l->cluster_bytes_max) {
        return refusal("S27", BATON_LIMIT, REASON_SHARED_CLUSTER,
                       l->cluster_bytes_max);
    }
    if (need->namespace_bytes > need->share) {
        return refusal("S27", BATON_LIMIT, need->reason, need->share);
    }
    return (struct ledger_outcome){.status = BATON_OK};
}

/* S27: returns the refusal of a new value, or OK. */
static struct ledger_outcome room_for(const struct ledger *l,
                                      const struct ledger_group *g,
                                      const struct ledger_item *next)
{
    const struct ledger_limits *most = &g->limits;
    const struct need need = need_of(l, g, next);
    const struct ledger_item *now = ledger_newest(g, next->key, l->revision);
    if (next->value.n > most->value_bytes) {
        return refusal("S27", BATON_LIMIT, REASON_VALUE_BYTES,
                       most->value_bytes);
    }
    if ((now == NULL || now->deleted) && need.keys > most->keys) {
        return refusal("S27", BATON_LIMIT, REASON_KEYS_GROUP, most->keys);
    }
    if (next->grew && need.group_bytes > most->group_bytes) {
        return refusal("S27", BATON_LIMIT, REASON_SHARED_GROUP,
                       most->group_bytes);
    }
    const bool costs_more = now == NULL || now->deleted ||
                            ledger_cost(l, next) > ledger_cost(l, now);
    return costs_more ? room_in_cluster(l, &need)
                      : (struct ledger_outcome){.status = BATON_OK};
}

static struct ledger_outcome written(struct ledger *l, struct ledger_group *g,
                                     const struct ledger_item *item,
                                     Pb__EventKind event)
{
    ledger_add(l, g, item);
    used(l, g);
    return (struct ledger_outcome){
        .rule = "S22", .id = l->revision, .event = event};
}

static struct ledger_item version_of(const struct ledger_entry *e)
{
    const Pb__PutKey *c = e->entry->command->put_key;
    struct ledger_item item = {.lease = e->entry->command->lease,
                               .key = shared_key_named(c->key),
                               .value =
                                   shared_value_of(c->value.data, c->value.len),
                               .base = c->base_revision,
                               .write_id = c->write_id,
                               .proposed_us = e->proposed_us,
                               .ttl_ms = c->ttl_ms,
                               .deleted = c->erase != 0,
                               .leader_only = c->leader_only != 0};
    ASSERT(item.key < SHARED_KEYS_N);
    ASSERT(strlen(c->writer) < sizeof item.writer);
    (void)snprintf(item.writer, sizeof item.writer, "%s", c->writer);
    return item;
}

static struct ledger_outcome put_key(struct ledger *l, struct ledger_group *g,
                                     const struct ledger_entry *e)
{
    const Pb__PutKey *c = e->entry->command->put_key;
    struct ledger_item next = version_of(e);
    const struct ledger_item *now = ledger_newest(g, next.key, l->revision);
    const bool present =
        now != NULL && !now->deleted && !ledger_over(now, l->time_ms);
    const uint64_t revision = present ? now->revision : 0;
    if (c->epoch != 0 && c->epoch != e->epoch) {
        return refusal("S26", BATON_STALE_EPOCH, REASON_EPOCH_CURRENT,
                       e->epoch);
    }
    if (present && now->leader_only && c->epoch == 0) {
        return refusal("S26", BATON_NOT_ALLOWED, REASON_LEADERS_KEY, 0);
    }
    if (c->conditional && c->expected != revision) {
        return refusal("S21", BATON_CONFLICT, REASON_KEY_REVISION, revision);
    }
    if (next.deleted) {
        return present ? written(l, g, &next, PB__EVENT_KIND__KEY_DELETED)
                       : (struct ledger_outcome){.rule = "S21"};
    }
    next.grew =
        now == NULL || now->deleted || ledger_bytes(&next) > ledger_bytes(now);
    const struct ledger_outcome room = room_for(l, g, &next);
    next.leader_only = next.leader_only || (present && now->leader_only);
    return room.status == BATON_OK
               ? written(l, g, &next, PB__EVENT_KIND__KEY_SET)
               : room;
}

static struct ledger_outcome post_message(struct ledger *l,
                                          struct ledger_group *g,
                                          const struct ledger_entry *e)
{
    const Pb__PostMessage *c = e->entry->command->post_message;
    const struct ledger_limits *most = &g->limits;
    const struct ledger_item next = {
        .lease = e->entry->command->lease,
        .key = SHARED_MESSAGE,
        .keep_ms = most->message_ms,
        .grew = true,
        .value = shared_value_of(c->payload.data, c->payload.len),
        .write_id = c->write_id,
        .proposed_us = e->proposed_us};
    if (ledger_bytes(&next) > most->message_bytes) {
        return refusal("S27", BATON_LIMIT, REASON_MESSAGE_BYTES,
                       most->message_bytes - LEDGER_ITEM_BYTES);
    }
    /* Older messages may give way instead. */
    const struct need need = need_of(l, g, &next);
    if (e->reason == REASON_SHARED_CLUSTER &&
        need.cluster_bytes > l->cluster_bytes_max) {
        return room_in_cluster(l, &need);
    }
    if (e->reason == need.reason && need.namespace_bytes > need.share) {
        return refusal("S27", BATON_LIMIT, need.reason, need.share);
    }
    return written(l, g, &next, PB__EVENT_KIND__MESSAGE_KEPT);
}

static struct ledger_outcome write_in_order(struct ledger *l,
                                            struct ledger_group *g,
                                            const struct ledger_entry *e)
{
    const Pb__Command *c = e->entry->command;
    const bool is_put = c->op_case == PB__COMMAND__OP_PUT_KEY;
    struct ledger_write w = {
        .version = c->version,
        .group = ledger_group_of(c),
        .key = is_put ? shared_key_named(c->put_key->key) : SHARED_MESSAGE,
        .write_id = is_put ? c->put_key->write_id : c->post_message->write_id,
        .order = is_put ? c->put_key->order : c->post_message->order};
    if (l->erasing[shared_group_space(w.group)] != 0 &&
        !(is_put && c->put_key->erase)) {
        l->coverage->namespaces_refused_writes++;
        return (struct ledger_outcome){.rule = "S29",
                                       .write_id = w.write_id,
                                       .status = BATON_LIMIT,
                                       .reason = REASON_FORGETTING};
    }
    if (c->version >= COMMAND_VERSION_FINGERPRINT) {
        w.fingerprint =
            is_put ? c->put_key->fingerprint : c->post_message->fingerprint;
    }
    w.kept = first_time(l, g, &w, c->lease);
    struct ledger_outcome o = ledger_order_admit(l, &w);
    if (o.rule == NULL) {
        o = is_put ? put_key(l, g, e) : post_message(l, g, e);
        ledger_order_note(l, &w, &o);
    }
    o.write_id = w.write_id;
    return o;
}

/* --- expiry and Forget ---------------------------------------------------- */

static bool has_event(const struct ledger_entry *e, Pb__EventKind kind)
{
    for (size_t i = 0; i < e->entry->events_n; i++) {
        if (e->entry->events[i]->kind == kind) {
            return true;
        }
    }
    return false;
}

static void drop_all(struct ledger *l, struct ledger_group *g, const char *rule)
{
    while (g->first < g->n) {
        ledger_drop(l, g, &g->items[g->first], rule);
    }
}

/* S25: the expiry is a version, so that readers learn of it. */
static struct ledger_outcome expire_key(struct ledger *l,
                                        struct ledger_group *g, uint32_t key)
{
    ASSERT(key < SHARED_KEYS_N);
    const struct ledger_item *now = ledger_newest(g, key, l->revision);
    if (now == NULL || !ledger_over(now, l->time_ms)) {
        return (struct ledger_outcome){.event = 0};
    }
    struct ledger_item end = {.key = key,
                              .base = now->revision,
                              .write_id = now->write_id,
                              .deleted = true,
                              .expired = true};
    memcpy(end.writer, now->writer, sizeof end.writer);
    ledger_add(l, g, &end);
    l->coverage->shared_keys_expired++;
    return (struct ledger_outcome){.event = PB__EVENT_KIND__KEY_DELETED};
}

/* Old messages go without an event: ledger_compared() checks their age. */
static struct ledger_outcome expire(struct ledger *l, struct ledger_group *g,
                                    const struct ledger_entry *e)
{
    const char *key = e->entry->command->expire_shared->key;
    if (key[0] != 0) {
        return expire_key(l, g, shared_key_named(key));
    }
    if (!has_event(e, PB__EVENT_KIND__KEY_DELETED)) {
        return (struct ledger_outcome){.event = 0};
    }
    if (g->sessions_n > 0 || l->time_ms < g->used_ms + g->limits.keep_ms) {
        ledger_wrong(l, "S25",
                     "a group with %u sessions loses its data %llu ms after "
                     "its last use, but the policy keeps it for %llu",
                     g->sessions_n,
                     (unsigned long long)(l->time_ms - g->used_ms),
                     (unsigned long long)g->limits.keep_ms);
    }
    if (ledger_stays(l, g)) {
        ledger_wrong(l, "S25", "an idle group loses keys that no policy ends");
    }
    drop_all(l, g, "S25");
    l->coverage->shared_groups_expired++;
    return (struct ledger_outcome){.event = PB__EVENT_KIND__KEY_DELETED};
}

/* S29: at the end of a Forget, the group has none of its sessions and data. */
static void forgotten(struct ledger *l, struct ledger_group *g)
{
    if (g->forgetting == 0 || g->doomed_n > 0) {
        ledger_wrong(l, "S29", "a group is reported as forgotten, but %s",
                     g->forgetting == 0 ? "no command asked for that"
                                        : "it still has old sessions");
    }
    l->coverage->shared_forgotten++;
    l->coverage->shared_forgotten_in_parts += g->forgetting != l->revision;
    g->forgetting = 0;
    drop_all(l, g, "S29");
}

static struct ledger_outcome forget(struct ledger *l, struct ledger_group *g)
{
    const bool at_once = g->sessions_n <= SESSIONS_AT_ONCE;
    g->forgetting = l->revision;
    g->doomed_n = g->sessions_n;
    return (struct ledger_outcome){
        .rule = "S29",
        .detail = at_once ? 0 : 1,
        .event = at_once ? PB__EVENT_KIND__GROUP_FORGOTTEN : 0};
}

/* --- entries -------------------------------------------------------------- */

static struct ledger_outcome on_group(struct ledger *l, struct ledger_group *g,
                                      const struct ledger_entry *e)
{
    const Pb__Command *c = e->entry->command;
    struct ledger_outcome o = {.event = 0};
    if (c->version < COMMAND_VERSION_SHARED) {
        return refusal("S17", BATON_UNSUPPORTED, REASON_UPGRADE,
                       COMMAND_VERSION_SHARED);
    }
    switch (c->op_case) {
    case PB__COMMAND__OP_PUT_KEY:
    case PB__COMMAND__OP_POST_MESSAGE:
        o = write_in_order(l, g, e);
        break;
    case PB__COMMAND__OP_FORGET:
        o = forget(l, g);
        break;
    case PB__COMMAND__OP_EXPIRE_SHARED:
        o = expire(l, g, e);
        break;
    default: /* SweepGroup: the Raft leader decides which part is the last */
        o.event = has_event(e, PB__EVENT_KIND__GROUP_FORGOTTEN)
                      ? PB__EVENT_KIND__GROUP_FORGOTTEN
                      : 0;
        break;
    }
    return o;
}

static uint64_t shared_room_of(const Pb__Room *room)
{
    for (size_t i = 0; i < room->n_limits; i++) {
        if (room->limits[i]->kind == PB__ROOM_KIND__ROOM_SHARED_BYTES) {
            return room->limits[i]->max;
        }
    }
    return UINT64_MAX;
}

static void on_settings(struct ledger *l, const struct ledger_entry *e)
{
    const Pb__Command *c = e->entry->command;
    if (c->op_case == PB__COMMAND__OP_SET_POLICY &&
        has_event(e, PB__EVENT_KIND__POLICY_SET)) {
        ledger_set_policy(l, sim_space_named(c->set_policy->namespace_),
                          c->set_policy->policy);
    } else if (c->op_case == PB__COMMAND__OP_SET_QUOTA &&
               (c->set_quota->fields & 2) != 0 &&
               l->erasing[sim_space_named(c->set_quota->namespace_)] == 0) {
        l->quotas[sim_space_named(c->set_quota->namespace_)] =
            c->set_quota->quota->shared_bytes;
    } else if (c->op_case == PB__COMMAND__OP_SET_LIMITS &&
               c->version >= COMMAND_VERSION_SHARED &&
               c->set_limits->shared_bytes_max != 0) {
        l->cluster_bytes_set = c->set_limits->shared_bytes_max;
    } else if (c->op_case == PB__COMMAND__OP_SET_ROOM &&
               c->proposer_term == e->entry->term) {
        l->cluster_bytes_room = shared_room_of(c->set_room);
    }
    l->cluster_bytes_max = min_u64(l->cluster_bytes_set, l->cluster_bytes_room);
}

static void on_session(struct ledger *l, const Pb__Event *e)
{
    const uint32_t group = shared_group_named(e->namespace_, e->group);
    if (group == SHARED_GROUPS_N) {
        return;
    }
    struct ledger_group *g = &l->groups[group];
    if (e->kind == PB__EVENT_KIND__SESSION_OPENED) {
        g->sessions_n++;
    } else if (e->kind == PB__EVENT_KIND__SESSION_CLOSED) {
        const bool doomed = e->session < g->forgetting;
        if (e->cause == PB__CAUSE__CAUSE_FORGOTTEN && !doomed &&
            l->erasing[shared_group_space(group)] == 0) {
            ledger_wrong(l, "S29",
                         "session %llu is forgotten, but no Forget came after "
                         "it opened",
                         (unsigned long long)e->session);
        }
        g->sessions_n--;
        g->doomed_n -= doomed;
        used(l, g);
    }
}

struct ledger_outcome ledger_take(struct ledger *l,
                                  const struct ledger_entry *e)
{
    const uint32_t group = ledger_group_of(e->entry->command);
    struct ledger_outcome o = {.event = 0};
    ASSERT(e->entry->revision == l->revision + 1);
    l->revision = e->entry->revision;
    l->time_ms = e->entry->time_ms;
    l->has_shares |= e->entry->command != NULL &&
                     e->entry->command->version >= COMMAND_VERSION_TENANTS;
    if (l->first_version < COMMAND_VERSION_SHARED &&
        e->entry->command != NULL) {
        l->first_version = e->entry->command->version;
    }
    l->written_group = group;
    l->cluster_bytes_before = ledger_cluster_bytes(l);
    if (e->counts && group < SHARED_GROUPS_N) {
        o = on_group(l, &l->groups[group], e);
    } else if (e->counts) {
        on_settings(l, e);
    }
    for (size_t i = 0; i < e->entry->events_n; i++) {
        on_session(l, e->entry->events[i]);
    }
    if (o.event == PB__EVENT_KIND__GROUP_FORGOTTEN) {
        forgotten(l, &l->groups[group]);
        ledger_order_forget(l, group);
    }
    const Pb__Command *c = e->entry->command;
    if (e->counts && (c->op_case == PB__COMMAND__OP_FORGET_NAMESPACE ||
                      c->op_case == PB__COMMAND__OP_SWEEP_NAMESPACE)) {
        o = ledger_erase(l, e->entry);
    }
    o.revision = l->revision;
    return o;
}
