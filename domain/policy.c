#include "domain/policy.h"
#include "proto/protocol.h"

#define SECOND 1000u
#define MINUTE (60 * SECOND)
#define HOUR   (60 * MINUTE)
#define DAY    (24 * HOUR)

/* clang-format off */
static const struct policy_field fields[] = {
    [1] = {"weights", .meaning = "How much each capability counts toward a candidate's election score, from -1000 to 1000 points, such as `{\"battery\": 50}`. A weight of 0 ignores the capability."},
    [2] = {"margin", POLICY_MARGIN, 1, 20000, false, "points", "A candidate replaces a working leader only if its score exceeds the leader's score by more than this margin."},
    [3] = {"min_tenure_ms", POLICY_MIN_TENURE_MS, 100, DAY, false, "ms", "Minimum time that a new leader stays in place before a candidate with a higher score can replace it."},
    [4] = {"cooldown_ms", POLICY_COOLDOWN_MS, SECOND, DAY, false, "ms", "Time for which a session can't be elected after it resigns, or after it declines or ignores an offer of leadership."},
    [5] = {"max_tenure_ms", POLICY_MAX_TENURE_MS, SECOND, 30 * DAY, true, "ms, at least min_tenure_ms", "Rotates leadership. After a leader has led for this long, Baton offers leadership to the next candidate in turn, regardless of scores."},
    [6] = {"offer_ms", POLICY_OFFER_MS, 100, MINUTE, false, "ms", "Time limit for the successor to accept leadership during a hand-off (a planned change of leader)."},
    [7] = {"yield_ms", POLICY_YIELD_MS, 100, MINUTE, false, "ms", "Time limit for the leader to stop its work during a hand-off (a planned change of leader), counted from when the successor accepts."},
    [8] = {"session_grace_ms", POLICY_SESSION_GRACE_MS, SECOND, DAY, false, "ms", "Grace period in which a session can resume after its lease is lost, for example by reconnecting through another relay."},
    [9] = {"holder_grace_ms", POLICY_HOLDER_GRACE_MS, 100, DAY, false, "ms, at most session_grace_ms", "Grace period in which a leader can reconnect after its lease is lost, before Baton elects a successor. Lower it for faster failover."},
    [10] = {"breaker_moves", POLICY_BREAKER_MOVES, 1, 1000, true, "moves", "Circuit breaker against flapping. If higher-scoring candidates replace the leader this many times within `breaker_window_ms`, Baton pauses such replacements in that election for `breaker_open_ms`."},
    [11] = {"breaker_window_ms", POLICY_BREAKER_WINDOW_MS, SECOND, DAY, false, "ms", "Time window in which the circuit breaker counts leader changes toward `breaker_moves`."},
    [12] = {"breaker_open_ms", POLICY_BREAKER_OPEN_MS, SECOND, DAY, false, "ms", "Time for which higher-scoring candidates can't replace the leader after the circuit breaker (`breaker_moves`) trips. Failover still works."},
    [13] = {"demote_rtt_ms", POLICY_DEMOTE_RTT_MS, 32, 600000, false, "ms", "Round-trip time at which a session counts as slow. The value is rounded up to a power of two."},
    [14] = {"demote_after_ms", POLICY_DEMOTE_AFTER_MS, 100, HOUR, true, "ms", "Time for which a session must stay slow (see `demote_rtt_ms`) before Baton demotes it and moves its leadership to another candidate."},
    [15] = {"demote_clear_rtt_ms", POLICY_DEMOTE_CLEAR_RTT_MS, 32, 600000, false, "ms, at most demote_rtt_ms", "Round-trip time below which a slow session counts as healthy again."},
    [16] = {"demote_for_ms", POLICY_DEMOTE_FOR_MS, SECOND, DAY, false, "ms", "Minimum time for which a demoted session ranks behind all other candidates."},
    [17] = {"sessions_max", POLICY_SESSIONS_MAX, 1, UINT32_MAX, false, "sessions", "Maximum number of sessions (browser tabs and workers) in the namespace."},
    [18] = {"sessions_per_lease_max", POLICY_SESSIONS_PER_LEASE_MAX, 1, UINT32_MAX, false, "sessions", "Maximum number of sessions that share one lease. For example, the tabs on a relay share that relay's lease."},
    [19] = {"devices_per_group_max", POLICY_DEVICES_PER_GROUP_MAX, 1, 1u << 20, false, "devices", "Maximum number of devices in one group (a user, job or room)."},
    [20] = {"tabs_per_device_max", POLICY_TABS_PER_DEVICE_MAX, 1, 1u << 16, false, "tabs", "Maximum number of tabs on one device. It also limits the number of workers that can wait for a slot in one pool."},
    [21] = {"state_bytes_max", POLICY_STATE_BYTES_MAX, 1, 1u << 16, false, "bytes", "Maximum size of the state that a leader passes to its successor."},
    [22] = {"keys_max", POLICY_KEYS_MAX, 1, 4096, false, "keys", "Maximum number of keys in a group's shared state. Baton also keeps the history of up to this many deleted keys."},
    [23] = {"value_bytes_max", POLICY_VALUE_BYTES_MAX, 1, KEY_VALUE_BYTES_MAX, false, "bytes", "Maximum size of one value in shared state."},
    [24] = {"shared_bytes_max", POLICY_SHARED_BYTES_MAX, 1024, 8u << 20, false, "bytes", "Maximum total size of a group's shared state, including old versions of its keys."},
    [25] = {"versions_kept", POLICY_VERSIONS_KEPT, 1, 100, false, "versions", "Number of versions to keep for each key in shared state, including the current version. Baton drops the oldest version first, and may keep fewer versions when the cluster is full."},
    [26] = {"shared_keep_ms", POLICY_SHARED_KEEP_MS, SECOND, KEY_TTL_MAX_MS, false, "ms", "Data retention period. Baton erases a group's shared data after the group has had no sessions and no writes for this long. By default, keys are kept until you delete them (or for 30 days, in a cluster created before release 0.5.0)."},
    [27] = {"messages_kept", POLICY_MESSAGES_KEPT, 1, 4096, false, "messages", "Maximum number of messages that a group retains for offline devices. At the limit, the oldest message is dropped."},
    [28] = {"message_bytes_kept", POLICY_MESSAGE_BYTES_KEPT, 1024, 8u << 20, false, "bytes", "Maximum total size of the messages that a group retains for offline devices. At the limit, the oldest messages are dropped."},
    [29] = {"message_keep_ms", POLICY_MESSAGE_KEEP_MS, SECOND, 7 * DAY, false, "ms", "How long a message is retained for offline devices. It may be dropped up to 25% later than this."},
    [60] = {"feature_weights", .meaning = "Points that a candidate gets for each custom capability that it reports, such as `{\"print\": 400}`. You can list up to 8 features, each with -1000 to 1000 points."},
};
/* clang-format on */

const struct policy_field *policy_field(int64_t number)
{
    const bool known = number >= 1 && number < (int64_t)countof(fields) &&
                       fields[number].name != NULL;
    return known ? &fields[number] : NULL;
}
