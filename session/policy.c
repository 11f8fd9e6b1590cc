#include <stddef.h>
#include <string.h>

#include "domain/policy.h"
#include "session/commands.h"
#include "session/election/election.h"

/* Where a number is in the message and here, by the number of its field. */
#define NUMBER(number, field)                                                  \
    [number] = {offsetof(Pb__Policy, field), offsetof(struct policy, field),   \
                sizeof(((struct policy *)NULL)->field)}
#define SHARED(number, field)                                                  \
    [number] = {offsetof(Pb__Policy, field),                                   \
                offsetof(struct policy, shared.field),                         \
                sizeof(((struct shared_policy *)NULL)->field)}
#define SHARED_FIRST 22
#define SHARED_LAST  29

static const struct number {
    uint32_t message_at;
    uint32_t policy_at;
    uint32_t bytes; /* 4 or 8 */
} numbers[] = {
    NUMBER(2, margin),
    NUMBER(3, min_tenure_ms),
    NUMBER(4, cooldown_ms),
    NUMBER(5, max_tenure_ms),
    NUMBER(6, offer_ms),
    NUMBER(7, yield_ms),
    NUMBER(8, session_grace_ms),
    NUMBER(9, holder_grace_ms),
    NUMBER(10, breaker_moves),
    NUMBER(11, breaker_window_ms),
    NUMBER(12, breaker_open_ms),
    NUMBER(13, demote_rtt_ms),
    NUMBER(14, demote_after_ms),
    NUMBER(15, demote_clear_rtt_ms),
    NUMBER(16, demote_for_ms),
    NUMBER(17, sessions_max),
    NUMBER(18, sessions_per_lease_max),
    NUMBER(19, devices_per_group_max),
    NUMBER(20, tabs_per_device_max),
    NUMBER(21, state_bytes_max),
    SHARED(22, keys_max),
    SHARED(23, value_bytes_max),
    SHARED(24, shared_bytes_max),
    SHARED(25, versions_kept),
    SHARED(26, shared_keep_ms),
    SHARED(27, messages_kept),
    SHARED(28, message_bytes_kept),
    SHARED(29, message_keep_ms),
};

static void set_number(struct policy *p, const struct number *n, uint64_t value)
{
    uint8_t *at = (uint8_t *)p + n->policy_at;
    const uint32_t narrow = (uint32_t)value;
    if (n->bytes == sizeof value) {
        memcpy(at, &value, sizeof value);
    } else {
        memcpy(at, &narrow, sizeof narrow);
    }
}

void policy_default(struct policy *out)
{
    *out = (struct policy){
        .weights = {[CAP_BATTERY] = POLICY_WEIGHT_BATTERY,
                    [CAP_CHARGING] = POLICY_WEIGHT_CHARGING,
                    [CAP_KIND] = POLICY_WEIGHT_KIND,
                    [CAP_NETWORK] = POLICY_WEIGHT_NETWORK,
                    [CAP_RTT_MS] = POLICY_WEIGHT_RTT,
                    [CAP_VISIBLE] = POLICY_WEIGHT_VISIBLE,
                    [CAP_CORES] = POLICY_WEIGHT_CORES,
                    [CAP_MEMORY_MB] = POLICY_WEIGHT_MEMORY,
                    [CAP_PRIORITY] = POLICY_WEIGHT_PRIORITY},
    };
    for (int64_t i = 2; i < (int64_t)countof(numbers); i++) {
        set_number(out, &numbers[i], policy_field(i)->usual);
    }
}

bool policy_is_default(const struct policy *policy)
{
    struct policy none;
    static_assert(offsetof(struct policy, reserved) + sizeof none.reserved ==
                      offsetof(struct policy, min_tenure_ms),
                  "padding would be compared, too");
    policy_default(&none);
    return memcmp(policy, &none, sizeof none) == 0;
}

static uint64_t number_of(const Pb__Policy *m, const struct number *n)
{
    const uint8_t *at = (const uint8_t *)m + n->message_at;
    uint32_t narrow = 0;
    uint64_t wide = 0;
    if (n->bytes == sizeof wide) {
        memcpy(&wide, at, sizeof wide);
        return wide;
    }
    memcpy(&narrow, at, sizeof narrow);
    return narrow;
}

/* Returns 0, or the number of a field that is out of range. */
static int64_t take_numbers(const Pb__Policy *m, struct policy *p)
{
    for (int64_t i = 2; i < (int64_t)countof(numbers); i++) {
        const struct number *n = &numbers[i];
        const struct policy_field *field = policy_field(i);
        const uint64_t value = number_of(m, n);
        if (value != 0 && (value < field->min || value > field->max)) {
            return i;
        }
        if (value != 0 || field->zero_is_off) {
            set_number(p, n, value);
        }
    }
    return 0;
}

/* Returns 0, or the key of an invalid weight: unknown, repeated or out of
 * range. */
static int64_t take_weights(const Pb__Policy *m, struct policy *p)
{
    uint32_t seen = 0;
    for (size_t i = 0; i < m->n_weights; i++) {
        const Pb__Weight *w = m->weights[i];
        int64_t key = (int64_t)w->key;
        if (key <= 0 || key >= CAP_SCORED_END) {
            return key == 0 ? -1 : key;
        }
        uint32_t bit = 1u << (uint32_t)key;
        if ((seen & bit) != 0 || w->weight > POLICY_WEIGHT_MAX ||
            w->weight < -POLICY_WEIGHT_MAX) {
            return key;
        }
        seen |= bit;
        p->weights[key] = w->weight;
    }
    return 0;
}

static bool take_features(const Pb__Policy *m, struct policy *p)
{
    if (m->n_feature_weights > FEATURE_WEIGHTS_MAX) {
        return false;
    }
    for (size_t i = 0; i < m->n_feature_weights; i++) {
        const Pb__FeatureWeight *w = m->feature_weights[i];
        if (!feature_is_name(w->name) || w->weight > POLICY_WEIGHT_MAX ||
            w->weight < -POLICY_WEIGHT_MAX) {
            return false;
        }
        for (size_t k = 0; k < i; k++) {
            if (feature_same(p->features[k].name, w->name)) {
                return false;
            }
        }
        memcpy(p->features[i].name, w->name, strlen(w->name));
        p->features[i].weight = w->weight;
    }
    return true;
}

size_t policy_features_n(const struct policy *policy)
{
    size_t n = 0;
    while (n < FEATURE_WEIGHTS_MAX && policy->features[n].name[0] != '\0') {
        n++;
    }
    return n;
}

/* Adapts a default to a related field that was set. */
static void fit_defaults(const Pb__Policy *m, struct policy *p)
{
    if (m->holder_grace_ms == 0) {
        p->holder_grace_ms = min_u64(p->holder_grace_ms, p->session_grace_ms);
    }
    if (m->demote_clear_rtt_ms == 0 &&
        p->demote_clear_rtt_ms > p->demote_rtt_ms) {
        p->demote_clear_rtt_ms = p->demote_rtt_ms;
    }
    if (m->min_tenure_ms == 0 && p->max_tenure_ms != 0) {
        p->min_tenure_ms = min_u64(p->min_tenure_ms, p->max_tenure_ms);
    }
}

/* Returns 0, or the number of a field that contradicts another. */
static int64_t contradiction(const struct policy *p)
{
    if (p->max_tenure_ms != 0 && p->max_tenure_ms < p->min_tenure_ms) {
        return 5;
    }
    if (p->holder_grace_ms > p->session_grace_ms) {
        return 9;
    }
    return p->demote_clear_rtt_ms > p->demote_rtt_ms ? 15 : 0;
}

enum baton_status policy_from_message(const Pb__Policy *message,
                                      struct policy *out, uint32_t *out_reason,
                                      int64_t *out_detail)
{
    struct policy p;
    policy_default(&p);
    int64_t bad = message == NULL ? 0 : take_weights(message, &p);
    if (bad != 0) {
        *out_reason = REASON_POLICY_WEIGHT;
        *out_detail = bad;
        return BATON_INVALID;
    }
    if (message != NULL && !take_features(message, &p)) {
        *out_reason = REASON_POLICY_FEATURES;
        return BATON_INVALID;
    }
    bad = message == NULL ? 0 : take_numbers(message, &p);
    if (message != NULL && bad == 0) {
        fit_defaults(message, &p);
        bad = contradiction(&p);
    }
    if (bad != 0) {
        *out_reason = REASON_POLICY_FIELD;
        *out_detail = bad;
        return BATON_INVALID;
    }
    *out = p;
    return BATON_OK;
}

static void put_weights(const struct policy *policy, struct arena *arena,
                        Pb__Policy *out)
{
    size_t n = CAP_SCORED_END - 1;
    Pb__Weight *items = arena_alloc(arena, n * sizeof *items);
    Pb__Weight **list = arena_alloc(arena, n * sizeof(void *));
    if (items == NULL || list == NULL) {
        return;
    }
    for (size_t i = 0; i < n; i++) {
        pb__weight__init(&items[i]);
        items[i].key = (Pb__CapabilityKey)(i + 1);
        items[i].weight = policy->weights[i + 1];
        list[i] = &items[i];
    }
    out->weights = list;
    out->n_weights = n;
}

static void put_features(const struct policy *policy, struct arena *arena,
                         Pb__Policy *out)
{
    const size_t n = policy_features_n(policy);
    if (n == 0) {
        return;
    }
    Pb__FeatureWeight *items = arena_alloc(arena, n * sizeof *items);
    Pb__FeatureWeight **list = arena_alloc(arena, n * sizeof(void *));
    struct feature_weight *copy = arena_alloc(arena, sizeof policy->features);
    if (items == NULL || list == NULL || copy == NULL) {
        return;
    }
    memcpy(copy, policy->features, sizeof policy->features);
    for (size_t i = 0; i < n; i++) {
        pb__feature_weight__init(&items[i]);
        items[i].name = copy[i].name;
        items[i].weight = copy[i].weight;
        list[i] = &items[i];
    }
    out->feature_weights = list;
    out->n_feature_weights = n;
}

void policy_to_message(const struct policy *policy, struct arena *arena,
                       Pb__Policy *out)
{
    pb__policy__init(out);
    put_weights(policy, arena, out);
    put_features(policy, arena, out);
    for (size_t i = 2; i < countof(numbers); i++) {
        const struct number *n = &numbers[i];
        memcpy((uint8_t *)out + n->message_at,
               (const uint8_t *)policy + n->policy_at, n->bytes);
    }
}

Pb__Policy policy_of_version(const Pb__Policy *message, uint32_t version)
{
    Pb__Policy known = *message;
    if (version < COMMAND_VERSION_IDLE) {
        known.n_feature_weights = 0;
    }
    if (version < COMMAND_VERSION_SHARED) {
        for (size_t i = SHARED_FIRST; i <= SHARED_LAST; i++) {
            memset((uint8_t *)&known + numbers[i].message_at, 0,
                   numbers[i].bytes);
        }
    }
    return known;
}

bool policy_trim_shared(Pb__Policy *message)
{
    struct policy none;
    bool left = false;
    policy_default(&none);
    for (size_t i = SHARED_FIRST; i <= SHARED_LAST; i++) {
        const struct number *n = &numbers[i];
        uint8_t *at = (uint8_t *)message + n->message_at;
        if (memcmp(at, (const uint8_t *)&none + n->policy_at, n->bytes) == 0) {
            memset(at, 0, n->bytes);
        }
        left = left || number_of(message, n) != 0;
    }
    return left;
}
