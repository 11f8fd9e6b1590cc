/* Compares the registry's items with the ledger after an entry: S22, S24, S25,
 * S27, S28, S29. */
#include <string.h>

#include "sim/shared/ledger.h"

/* --- items that the registry has ------------------------------------------ */

const char *ledger_differs(const struct ledger_item *item,
                           const struct baton_version *told, uint64_t revision,
                           bool over)
{
    if (item->dropped != 0 && item->dropped <= revision) {
        return item->drop_rule;
    }
    if (item->revision > revision ||
        strcmp(told->key, shared_key_name(item->key)) != 0 ||
        told->write_id != item->write_id ||
        told->replaced != ledger_replaced(item, revision)) {
        return "S22";
    }
    if (told->base != item->base || strcmp(told->writer, item->writer) != 0) {
        return "S24";
    }
    if (told->expired && !item->expired) {
        return over && told->deleted && told->value_n == 0 ? NULL : "S25";
    }
    if (told->expired != item->expired || told->ttl_ms > item->ttl_ms ||
        (told->ttl_ms == 0 && item->ttl_ms != 0 && !told->replaced)) {
        return "S25";
    }
    if (told->leader_only != item->leader_only) {
        return "S26";
    }
    const bool same =
        told->deleted == item->deleted && told->value_n == item->value.n &&
        shared_value_of(told->value, told->value_n).hash == item->value.hash;
    return same ? NULL : "S22";
}

static void shown(struct ledger *l, uint32_t group,
                  const struct baton_version *told)
{
    struct ledger_item *item = ledger_find(&l->groups[group], told->revision);
    const char *rule = item == NULL
                           ? "S22"
                           : ledger_differs(item, told, l->revision,
                                            ledger_over(item, l->time_ms));
    if (rule == NULL) {
        item->shown = l->revision;
        return;
    }
    ledger_wrong(l, rule, "the registry has item %llu (key \"%s\") of %s, %s",
                 (unsigned long long)told->revision, told->key,
                 shared_group_name(group),
                 item == NULL         ? "which no command wrote"
                 : item->dropped != 0 ? "which should be gone"
                                      : "but not as it was written");
}

void ledger_shown(struct ledger *l, uint32_t group, const Pb__SharedResult *r)
{
    for (size_t i = 0; i < r->n_keys; i++) {
        const Pb__KeyVersion *v = r->keys[i];
        shown(l, group,
              &(struct baton_version){.key = v->key,
                                      .revision = v->revision,
                                      .value = v->value.data,
                                      .value_n = v->value.len,
                                      .deleted = v->deleted != 0,
                                      .expired = v->expired != 0,
                                      .leader_only = v->leader_only != 0,
                                      .replaced = v->replaced != 0,
                                      .writer = v->writer,
                                      .base = v->base_revision,
                                      .write_id = v->write_id,
                                      .ttl_ms = v->ttl_ms});
    }
    for (size_t i = 0; i < r->n_messages; i++) {
        const Pb__SharedMessage *m = r->messages[i];
        shown(l, group,
              &(struct baton_version){.key = "",
                                      .revision = m->revision,
                                      .value = m->payload.data,
                                      .value_n = m->payload.len,
                                      .writer = "",
                                      .write_id = m->write_id});
    }
}

/* --- items that it has dropped -------------------------------------------- */

/* The items of one group that the registry has. */
struct stock {
    const struct ledger_limits *limits;
    uint64_t versions[SHARED_KEYS_N + 1]; /* the last one counts messages */
    uint64_t deleted_keys;
    uint64_t key_bytes;
    uint64_t message_bytes;
    uint64_t oldest_message; /* UINT64_MAX: none */
    uint64_t largest_lost;   /* of those that it lacks since this entry */
    bool cluster_is_full;    /* it would exceed its limit with one lost item */
    /* Of all groups, the oldest replaced version or deletion that it has. */
    uint64_t oldest_old;
};

static struct stock stock_of(const struct ledger *l,
                             const struct ledger_group *g)
{
    struct stock s = {.limits = &g->limits, .oldest_message = UINT64_MAX};
    for (uint32_t i = g->first; i < g->n; i++) {
        const struct ledger_item *item = &g->items[i];
        if (item->dropped != 0) {
            continue;
        }
        const uint64_t bytes = ledger_bytes(item);
        if (item->shown != l->revision) {
            s.largest_lost = max_u64(s.largest_lost, bytes);
        } else if (item->key == SHARED_MESSAGE) {
            s.versions[item->key]++;
            s.message_bytes += bytes;
            s.oldest_message = min_u64(s.oldest_message, item->revision);
        } else {
            s.versions[item->key]++;
            s.deleted_keys += item->deleted && item->replaced == 0;
            s.key_bytes += bytes;
        }
    }
    return s;
}

/* Returns the rule that the loss of the message breaks; NULL: none. */
static const char *message_lost(struct ledger *l, const struct stock *s,
                                const struct ledger_item *item)
{
    const struct ledger_limits *most = s->limits;
    const bool old = item->written_ms + item->keep_ms <= l->time_ms;
    const bool full =
        s->versions[SHARED_MESSAGE] >= most->messages ||
        s->message_bytes + s->largest_lost > most->message_bytes ||
        (s->cluster_is_full && !l->has_shares);
    l->coverage->shared_messages_aged += old && !full;
    if (item->revision > s->oldest_message || item->revision == l->revision) {
        return "S28";
    }
    return old || full ? NULL : "S25";
}

/* The same for a version. */
static const char *version_lost(struct ledger *l, const struct stock *s,
                                const struct ledger_item *item)
{
    const struct ledger_limits *most = s->limits;
    const bool in_turn = !l->has_shares || item->revision < s->oldest_old;
    const bool full = s->key_bytes + s->largest_lost > most->group_bytes ||
                      (s->cluster_is_full && in_turn);
    if (item->replaced == 0 && !item->deleted) {
        return "S22";
    }
    l->coverage->shared_versions_gave_way += full;
    /* A deleted key goes with all of its versions. */
    const uint64_t left_n = s->versions[item->key];
    const bool surplus =
        left_n == 0 ? s->deleted_keys >= most->keys : left_n >= most->versions;
    return full || surplus || ledger_over(item, l->time_ms) ? NULL : "S24";
}

/* Notes what the losses of this entry mean for the cluster. */
static void stock_of_cluster(const struct ledger *l, uint32_t groups,
                             struct stock *out)
{
    uint64_t lost = 0;
    uint64_t largest = 0;
    out->oldest_old = UINT64_MAX;
    for (uint32_t group = 0; group < SHARED_GROUPS_N; group++) {
        const struct ledger_group *g = &l->groups[group];
        for (uint32_t i = g->first; i < g->n; i++) {
            const struct ledger_item *item = &g->items[i];
            if (item->dropped != 0) {
                continue;
            }
            if ((groups >> group & 1) != 0 && item->shown != l->revision) {
                lost += ledger_cost(l, item);
                largest = max_u64(largest, ledger_cost(l, item));
            } else if (item->replaced != 0 || item->deleted) {
                out->oldest_old = min_u64(out->oldest_old, item->revision);
            }
        }
    }
    out->cluster_is_full =
        l->neighbours.crowd ||
        ledger_cluster_bytes(l) - lost + largest > l->cluster_bytes_max;
}

static void check_losses(struct ledger *l, uint32_t group, uint32_t groups)
{
    const struct ledger_group *g = &l->groups[group];
    struct stock s = stock_of(l, g);
    if (s.largest_lost == 0) {
        return;
    }
    stock_of_cluster(l, groups, &s);
    l->coverage->shared_gave_way_to_others += group != l->written_group;
    for (uint32_t i = g->first; i < g->n; i++) {
        const struct ledger_item *item = &g->items[i];
        if (item->dropped != 0 || item->shown == l->revision) {
            continue;
        }
        const char *rule = item->key == SHARED_MESSAGE
                               ? message_lost(l, &s, item)
                               : version_lost(l, &s, item);
        if (rule != NULL) {
            ledger_wrong(l, rule,
                         "the registry lacks item %llu (key \"%s\") of %s, "
                         "although no limit demands that",
                         (unsigned long long)item->revision,
                         shared_key_name(item->key), shared_group_name(group));
        }
    }
}

void ledger_compared(struct ledger *l, uint32_t groups)
{
    for (uint32_t group = 0; group < SHARED_GROUPS_N; group++) {
        if ((groups >> group & 1) != 0) {
            check_losses(l, group, groups);
        }
    }
    /* Only now, since the checks above need the bytes from before. */
    for (uint32_t group = 0; group < SHARED_GROUPS_N; group++) {
        struct ledger_group *g = &l->groups[group];
        for (uint32_t i = g->first; (groups >> group & 1) != 0 && i < g->n;
             i++) {
            if (g->items[i].dropped == 0 && g->items[i].shown != l->revision) {
                ledger_drop(l, g, &g->items[i], "S27");
            }
        }
    }
}

static void check_limit(struct ledger *l, const char *what, uint64_t has,
                        uint64_t most)
{
    if (has > most) {
        ledger_wrong(l, "S27", "a write leaves %llu %s, but the limit is %llu",
                     (unsigned long long)has, what, (unsigned long long)most);
    }
}

/* After a limit was lowered, a write that needs no more room may leave more
 * bytes. */
void ledger_check_limits(struct ledger *l, uint32_t group)
{
    const struct ledger_group *g = &l->groups[group];
    const struct ledger_limits *most = &g->limits;
    const struct stock s = stock_of(l, g);
    ASSERT(g->n > 0);
    const struct ledger_item *item = &g->items[g->n - 1];
    const uint64_t like_n = s.versions[item->key];
    if (item->key == SHARED_MESSAGE) {
        check_limit(l, "messages", like_n, most->messages);
        check_limit(l, "bytes of messages", s.message_bytes,
                    most->message_bytes);
    } else {
        check_limit(l, "versions of its key", like_n, most->versions);
        check_limit(l, "deleted keys", s.deleted_keys, most->keys);
        check_limit(l, "bytes of keys", item->grew ? s.key_bytes : 0,
                    most->group_bytes);
    }
    if (ledger_cluster_bytes(l) > l->cluster_bytes_before &&
        !l->neighbours.made_space) {
        check_limit(l, "bytes in the cluster", ledger_cluster_bytes(l),
                    l->cluster_bytes_max);
    }
}
