#include "proto/policy.h"

#define SECOND 1000u
#define MINUTE (60 * SECOND)
#define HOUR   (60 * MINUTE)
#define DAY    (24 * HOUR)

static const struct policy_field fields[] = {
    [1] = {"weights", .unit = NULL},
    [2] = {"margin", 1, 20000, false, "points"},
    [3] = {"min_tenure_ms", 100, DAY, false, "ms"},
    [4] = {"cooldown_ms", SECOND, DAY, false, "ms"},
    [5] = {"max_tenure_ms", SECOND, 30 * DAY, true,
           "ms, at least min_tenure_ms"},
    [6] = {"offer_ms", 100, MINUTE, false, "ms"},
    [7] = {"yield_ms", 100, MINUTE, false, "ms"},
    [8] = {"session_grace_ms", SECOND, DAY, false, "ms"},
    [9] = {"holder_grace_ms", 100, DAY, false, "ms, at most session_grace_ms"},
    [10] = {"breaker_moves", 1, 1000, true, "moves"},
    [11] = {"breaker_window_ms", SECOND, DAY, false, "ms"},
    [12] = {"breaker_open_ms", SECOND, DAY, false, "ms"},
    [13] = {"demote_rtt_ms", 32, 600000, false, "ms"},
    [14] = {"demote_after_ms", 100, HOUR, true, "ms"},
    [15] = {"demote_clear_rtt_ms", 32, 600000, false,
            "ms, at most demote_rtt_ms"},
    [16] = {"demote_for_ms", SECOND, DAY, false, "ms"},
    [17] = {"sessions_max", 1, UINT32_MAX, false, "sessions"},
    [18] = {"sessions_per_lease_max", 1, UINT32_MAX, false, "sessions"},
    [19] = {"devices_per_group_max", 1, 1u << 20, false, "devices"},
    [20] = {"tabs_per_device_max", 1, 1u << 16, false, "tabs"},
    [21] = {"state_bytes_max", 1, 1u << 16, false, "bytes"},
    [22] = {"keys_max", 1, 4096, false, "keys"},
    [23] = {"value_bytes_max", 1, KEY_VALUE_BYTES_MAX, false, "bytes"},
    [24] = {"shared_bytes_max", 1024, 8u << 20, false, "bytes"},
    [25] = {"versions_kept", 1, 100, false, "versions"},
    [26] = {"shared_keep_ms", SECOND, KEY_TTL_MAX_MS, false, "ms"},
    [27] = {"messages_kept", 1, 4096, false, "messages"},
    [28] = {"message_bytes_kept", 1024, 8u << 20, false, "bytes"},
    [29] = {"message_keep_ms", SECOND, 7 * DAY, false, "ms"},
    [60] = {"feature_weights", .unit = NULL},
};

const struct policy_field *policy_field(int64_t number)
{
    const bool known = number >= 1 && number < (int64_t)countof(fields) &&
                       fields[number].name != NULL;
    return known ? &fields[number] : NULL;
}
