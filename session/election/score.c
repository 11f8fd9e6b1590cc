/* A score is the sum of weight x part / 100 over all capabilities, with parts
 * from -100 to 100. An unknown capability counts 0, the middle: Firefox and
 * Safari report neither battery nor network, and must neither win nor lose
 * because of that. All numbers are integers, so that every replica gets the
 * same score. */
#include "domain/policy.h"
#include "session/election/election.h"
#include "session/table/features.h"
#include "session/table/find.h"

#define RTT_FLOOR_MS 16
#define BATTERY_STEP 5
#define PART_MAX     100
/* So that a role's priority of 50 outweighs what a visible desktop has over a
 * phone in a pocket. */
#define ROLE_PRIORITY_TIMES 10

/* Returns the largest power of two <= v; 0 for 0. */
static uint32_t power_below(uint32_t v)
{
    uint32_t p = v;
    for (uint32_t shift = 1; shift < 32; shift *= 2) {
        p |= p >> shift;
    }
    return p - (p >> 1);
}

/* Returns the nearest power of two by ratio: 7,900 MB are meant as 8 GB. */
static uint32_t power_nearest(uint32_t v)
{
    uint32_t below = power_below(v);
    ASSERT(below <= v);
    return v - below >= below - below / 2 && below > 1 ? below * 2 : below;
}

static uint32_t log2_of(uint32_t v)
{
    uint32_t n = 0;
    while (v > 1) {
        v >>= 1;
        n++;
    }
    return n;
}

static bool is_known(const struct capabilities *caps, enum capability key)
{
    return (caps->known & (1u << key)) != 0;
}

void score_quantise(struct capabilities *caps)
{
    ASSERT(caps->battery <= 100);
    ASSERT((caps->known & ~((1u << CAP_END) - 1u)) == 0);
    /* Batteries drain by single percents and latency jitters. Only larger steps
     * reach the log. */
    caps->battery = (uint8_t)((caps->battery + BATTERY_STEP / 2) /
                              BATTERY_STEP * BATTERY_STEP);
    if (is_known(caps, CAP_RTT_MS)) {
        /* Rounds down: if the result reaches a threshold, the measured rtt did,
         * too. */
        uint32_t rtt = power_below(caps->rtt_ms);
        caps->rtt_ms = rtt < RTT_FLOOR_MS ? RTT_FLOOR_MS : rtt;
    }
    caps->cores = (uint16_t)power_nearest(caps->cores);
    caps->memory_mb = power_nearest(caps->memory_mb);
}

static int32_t kind_part(uint8_t kind)
{
    switch (kind) {
    case PB__DEVICE_KIND__SERVER:
        return 100;
    case PB__DEVICE_KIND__DESKTOP:
        return 80;
    case PB__DEVICE_KIND__LAPTOP:
        return 40;
    case PB__DEVICE_KIND__TABLET:
        return -40;
    case PB__DEVICE_KIND__PHONE:
        return -100;
    default:
        return 0;
    }
}

static int32_t network_part(uint8_t network)
{
    switch (network) {
    case PB__NETWORK__ETHERNET:
        return 100;
    case PB__NETWORK__WIFI:
        return 60;
    case PB__NETWORK__CELL_4G:
        return 0;
    case PB__NETWORK__CELL_3G:
        return -60;
    case PB__NETWORK__SLOW:
        return -80;
    case PB__NETWORK__OFFLINE:
        return -100;
    default:
        return 0;
    }
}

static int32_t clamp_part(int32_t part)
{
    if (part > PART_MAX) {
        return PART_MAX;
    }
    return part < -PART_MAX ? -PART_MAX : part;
}

/* Returns -100 to 100. The middle is 256 ms, 4 cores and 4 GB; each doubling is
 * one step. */
static int32_t part_of(const struct capabilities *caps, enum capability key)
{
    switch (key) {
    case CAP_BATTERY:
        return 2 * (int32_t)caps->battery - 100;
    case CAP_CHARGING:
        return caps->charging != 0 ? 100 : -100;
    case CAP_KIND:
        return kind_part(caps->kind);
    case CAP_NETWORK:
        return network_part(caps->network);
    case CAP_RTT_MS:
        return clamp_part(25 * (8 - (int32_t)log2_of(caps->rtt_ms)));
    case CAP_VISIBLE:
        return caps->visible != 0 ? 100 : -100;
    case CAP_CORES:
        return clamp_part(25 * ((int32_t)log2_of(caps->cores) - 2));
    case CAP_MEMORY_MB:
        return clamp_part(25 * ((int32_t)log2_of(caps->memory_mb) - 12));
    case CAP_PRIORITY:
        return caps->priority;
    case CAP_IDLE_DEVICE:
    case CAP_IDLE_GROUP:
    case CAP_END:
        break;
    }
    ASSERT(key > 0 && key < CAP_SCORED_END);
    return 0;
}

int32_t score_part(const struct policy *policy, const struct capabilities *caps,
                   enum capability key)
{
    ASSERT(key > 0 && key < CAP_SCORED_END);
    if (!is_known(caps, key)) {
        return 0;
    }
    int32_t weight = policy->weights[key];
    ASSERT(weight >= -POLICY_WEIGHT_MAX && weight <= POLICY_WEIGHT_MAX);
    return weight * clamp_part(part_of(caps, key)) / PART_MAX;
}

int32_t score_of(const struct policy *policy, const struct capabilities *caps)
{
    int32_t score = 0;
    uint32_t left = caps->known & ((1u << CAP_SCORED_END) - 1);
    for (; left != 0; left &= left - 1) {
        score += score_part(policy, caps, (enum capability)__builtin_ctz(left));
    }
    return score;
}

int32_t score_role_bonus(const struct registry *r, pool_index session)
{
    const struct session *s = session_at(r, session);
    if (!slot_contender_names(r, session).is_role) {
        return 0;
    }
    return (ROLE_PRIORITY_TIMES - 1) *
           score_part(&session_namespace(r, session)->policy, &s->caps,
                      CAP_PRIORITY);
}

int32_t score_of_session(const struct registry *r, pool_index session)
{
    const struct session *s = session_at(r, session);
    const struct policy *policy = &session_namespace(r, session)->policy;
    int32_t score = score_of(policy, &s->caps);
    if (s->extra != 0) {
        score += score_role_bonus(r, session);
    }
    for (size_t i = 0, n = policy_features_n(policy); i < n; i++) {
        if (features_have(features_of(r, s), policy->features[i].name)) {
            score += policy->features[i].weight;
        }
    }
    return score;
}
