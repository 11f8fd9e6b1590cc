#include "domain/policy.h"
#include "proto/protocol.h"

#define SECOND 1000u
#define MINUTE (60 * SECOND)
#define HOUR   (60 * MINUTE)
#define DAY    (24 * HOUR)

/* clang-format off */
static const struct policy_field fields[] = {
    [1] = {"weights", .meaning = "Points for each capability, from -1000 to 1000, such as {\"battery\": 50}. 0 ignores the capability."},
    [2] = {"margin", POLICY_MARGIN, 1, 20000, false, "points", "A challenger gets an offer only if its score exceeds the holder's by more than this."},
    [3] = {"min_tenure_ms", POLICY_MIN_TENURE_MS, 100, DAY, false, "ms", "A new holder is safe from challengers for this long."},
    [4] = {"cooldown_ms", POLICY_COOLDOWN_MS, SECOND, DAY, false, "ms", "A session that resigned, or didn't accept an offer, isn't chosen for this long."},
    [5] = {"max_tenure_ms", POLICY_MAX_TENURE_MS, SECOND, 30 * DAY, true, "ms, at least min_tenure_ms", "After this time, the next session in turn gets an offer, whatever the scores."},
    [6] = {"offer_ms", POLICY_OFFER_MS, 100, MINUTE, false, "ms", "Time for a successor to accept an offer."},
    [7] = {"yield_ms", POLICY_YIELD_MS, 100, MINUTE, false, "ms", "Time for the holder to yield after the successor has accepted."},
    [8] = {"session_grace_ms", POLICY_SESSION_GRACE_MS, SECOND, DAY, false, "ms", "A session whose lease has ended can be attached to another lease for this long."},
    [9] = {"holder_grace_ms", POLICY_HOLDER_GRACE_MS, 100, DAY, false, "ms, at most session_grace_ms", "A holder whose lease has ended keeps its baton for this long."},
    [10] = {"breaker_moves", POLICY_BREAKER_MOVES, 1, 1000, true, "moves", "After this many moves to challengers within breaker_window_ms, a scope ignores challengers."},
    [11] = {"breaker_window_ms", POLICY_BREAKER_WINDOW_MS, SECOND, DAY, false, "ms", "Time within which breaker_moves count."},
    [12] = {"breaker_open_ms", POLICY_BREAKER_OPEN_MS, SECOND, DAY, false, "ms", "Time for which the scope then ignores challengers."},
    [13] = {"demote_rtt_ms", POLICY_DEMOTE_RTT_MS, 32, 600000, false, "ms", "A session is slow when its round trip reaches this time, rounded up to a power of two."},
    [14] = {"demote_after_ms", POLICY_DEMOTE_AFTER_MS, 100, HOUR, true, "ms", "A session that stays slow for this long is demoted, and its batons pass on."},
    [15] = {"demote_clear_rtt_ms", POLICY_DEMOTE_CLEAR_RTT_MS, 32, 600000, false, "ms, at most demote_rtt_ms", "A session is no longer slow when its round trip falls below this time."},
    [16] = {"demote_for_ms", POLICY_DEMOTE_FOR_MS, SECOND, DAY, false, "ms", "A demoted session ranks behind the others for at least this long."},
    [17] = {"sessions_max", POLICY_SESSIONS_MAX, 1, UINT32_MAX, false, "sessions", "Sessions of the namespace."},
    [18] = {"sessions_per_lease_max", POLICY_SESSIONS_PER_LEASE_MAX, 1, UINT32_MAX, false, "sessions", "Sessions of one lease, such as that of a relay."},
    [19] = {"devices_per_group_max", POLICY_DEVICES_PER_GROUP_MAX, 1, 1u << 20, false, "devices", "Devices of one group."},
    [20] = {"tabs_per_device_max", POLICY_TABS_PER_DEVICE_MAX, 1, 1u << 16, false, "tabs", "Tabs of one device, and waiting workers of one pool."},
    [21] = {"state_bytes_max", POLICY_STATE_BYTES_MAX, 1, 1u << 16, false, "bytes", "State that a holder leaves for its successor."},
    [22] = {"keys_max", POLICY_KEYS_MAX, 1, 4096, false, "keys", "Keys in a group's shared state. The group remembers as many deleted keys."},
    [23] = {"value_bytes_max", POLICY_VALUE_BYTES_MAX, 1, KEY_VALUE_BYTES_MAX, false, "bytes", "Longest value of a key."},
    [24] = {"shared_bytes_max", POLICY_SHARED_BYTES_MAX, 1024, 8u << 20, false, "bytes", "All versions of a group's keys together."},
    [25] = {"versions_kept", POLICY_VERSIONS_KEPT, 1, 100, false, "versions", "Versions of one key, including the current one. The oldest gives way, also in a full cluster."},
    [26] = {"shared_keep_ms", POLICY_SHARED_KEEP_MS, SECOND, KEY_TTL_MAX_MS, false, "ms", "A group's shared data is erased this long after its last session and its last write. By default, keys stay until they are deleted; in a cluster founded before 0.5.0, for 30 days."},
    [27] = {"messages_kept", POLICY_MESSAGES_KEPT, 1, 4096, false, "messages", "Kept messages of a group. The oldest gives way."},
    [28] = {"message_bytes_kept", POLICY_MESSAGE_BYTES_KEPT, 1024, 8u << 20, false, "bytes", "The same in bytes."},
    [29] = {"message_keep_ms", POLICY_MESSAGE_KEEP_MS, SECOND, 7 * DAY, false, "ms", "A kept message is dropped after this time, or up to a quarter of it later."},
    [60] = {"feature_weights", .meaning = "Points for up to 8 features of your own, from -1000 to 1000, such as {\"print\": 400}."},
};
/* clang-format on */

const struct policy_field *policy_field(int64_t number)
{
    const bool known = number >= 1 && number < (int64_t)countof(fields) &&
                       fields[number].name != NULL;
    return known ? &fields[number] : NULL;
}
