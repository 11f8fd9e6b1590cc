#include "node/reads/node_shared.h"

#include <string.h>

#include "node/node_state.h"
#include "session/shared/read.h"

static_assert(SHARED_PAGE_ARENA_BYTES < ARENA_ANSWER_BYTES / 2,
              "a page fits, and its JSON");

void node_shared_of(const Pb__GetShared *get, struct read *out)
{
    out->kind = READ_SHARED;
    out->consistency = (uint8_t)get->consistency;
    out->cursor = get->cursor;
    out->limit = get->limit_bytes;
    out->since = get->since;
    out->seen = get->seen;
    out->keys = get->keys;
    out->messages = get->messages;
    out->prefix = get->prefix;
    out->versions = get->versions;
}

static size_t key_offset(const struct read_names *names)
{
    return (size_t)names->n[ASKED_NAMESPACE] + names->n[ASKED_GROUP] +
           ASKED_TAB;
}

bool node_shared_keep(struct read_names *names, const char *key,
                      struct refusal *out)
{
    const size_t key_n = strlen(key);
    if (names->n[ASKED_DEVICE] > 0 || key_n > KEY_BYTES_MAX) {
        *out = (struct refusal){
            BATON_INVALID,
            key_n > KEY_BYTES_MAX ? REASON_KEY : REASON_GROUP_ONLY, 0};
        return false;
    }
    memcpy(names->text + key_offset(names), key, key_n + 1);
    names->key_bytes = (uint16_t)(key_n + 1);
    return true;
}

/* A reader with such a revision may have data that a recovery lost. */
static bool is_before_recovery(const struct node *n, uint64_t revision)
{
    return revision != 0 && revision < n->options.floor;
}

/* True if changes can't bring the reader's keys up to date. */
static bool must_start_over(const struct node *n, const struct read *read)
{
    const bool keys = read->keys || read->versions || !read->messages;
    return (keys && is_before_recovery(n, read->since)) ||
           (read->cursor != 0 && is_before_recovery(n, read->seen));
}

struct refusal node_shared_build(struct node *n, const struct named_read *named,
                                 Pb__Path *group, Pb__SharedResult *out)
{
    const struct read *read = &named->read;
    const bool stale = read->consistency == PB__CONSISTENCY__STALE;
    if (max_u64(read->seen, max_u64(read->since, read->cursor)) > n->applied) {
        /* A confirmed read sees every revision that a client can know. */
        return (struct refusal){stale ? BATON_UNAVAILABLE : BATON_INVALID,
                                REASON_BEHIND, (int64_t)n->applied};
    }
    if (must_start_over(n, read)) {
        return (struct refusal){BATON_INVALID, REASON_BEHIND,
                                (int64_t)n->applied};
    }
    Pb__GetShared get = PB__GET_SHARED__INIT;
    get.group = group;
    get.since = read->since;
    get.keys = read->keys;
    get.messages = read->messages;
    /* the registry only reads it */
    get.key = (char *)(uintptr_t)named->names.text + key_offset(&named->names);
    get.prefix = read->prefix;
    get.versions = read->versions;
    get.consistency = (Pb__Consistency)read->consistency;
    get.cursor = read->cursor;
    get.limit_bytes = read->limit;
    /* As of its arrival: later expiries must not keep a read waiting. */
    const uint64_t cluster_ms = node_cluster_ms(n);
    const uint64_t arrived_ms = max_u64(
        read->leader_ms,
        cluster_ms - min_u64(cluster_ms, n->now_ms - read->received_ms));
    struct refusal result = {BATON_OK, REASON_NONE, 0};
    turn_charge(n, WORK_SEARCH, 1);
    result.status = registry_shared(n->registry, &get, arrived_ms, &n->answer,
                                    out, &result.reason);
    if (result.status == BATON_OK) {
        out->gap |= read->messages && is_before_recovery(n, read->since);
        out->age_ms = stale ? node_lag_ms(n) : 0;
        out->age_unknown = answer_age_unknown(n);
    }
    return result;
}
