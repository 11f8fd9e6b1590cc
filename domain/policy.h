/* policy.h - a namespace's rules: defaults with their reasons, and ranges. The
 * registry, the client's JSON, messages for people, `baton policy fields` and
 * docs/reference/policy.md follow one table.
 *
 * Times are in ms of cluster time. A field of a policy that is 0 takes its
 * default, or turns the rule off (zero_is_off).
 *
 * A weight is the points that the best value adds to an unknown one's; the
 * worst value subtracts as many (see score.c). A visible, plugged-in desktop on
 * ethernet scores about 900, a phone on 3G with 10 % of battery about -100.
 * Visibility counts most: browsers throttle a hidden page after a minute, and
 * Android freezes it. The rtt that the relay measured outranks facts that a
 * page reports about itself. The priority is the application's own choice and
 * outweighs any two of the others. */
#ifndef DOMAIN_POLICY_H
#define DOMAIN_POLICY_H

#include "util/base.h"

#define POLICY_WEIGHT_MAX 1000

#define POLICY_WEIGHT_VISIBLE  300
#define POLICY_WEIGHT_RTT      200
#define POLICY_WEIGHT_KIND     150
#define POLICY_WEIGHT_NETWORK  150
#define POLICY_WEIGHT_CHARGING 100
#define POLICY_WEIGHT_BATTERY  100
#define POLICY_WEIGHT_CORES    20
#define POLICY_WEIGHT_MEMORY   20
#define POLICY_WEIGHT_PRIORITY 500

/* Points by which a challenger must lead. More than a single step of noise (rtt
 * 50, battery 10), less than a change that matters (page hidden 600, unplugged
 * 200, ethernet to 4G 150). */
#define POLICY_MARGIN 100

/* A holder isn't challenged before this. If tabs are shown and hidden twice a
 * second for ten seconds, the baton moves at most twice. */
#define POLICY_MIN_TENURE_MS 10000

/* A session that resigned, declined or ignored an offer isn't chosen for this
 * long, even for a vacant scope. Otherwise a tab that resigns because it is
 * being frozen would get the baton back. */
#define POLICY_COOLDOWN_MS 30000

/* Rotation: after this tenure the baton is offered to the next candidate, in a
 * ring by session id, regardless of scores. Better challengers don't move the
 * baton meanwhile. */
#define POLICY_MAX_TENURE_MS 0

/* Even a throttled page answers an offer within a few ms; the network needs the
 * rest. */
#define POLICY_OFFER_MS 2000

/* Longer than an offer: the holder finishes its work and writes its state. */
#define POLICY_YIELD_MS 3000

/* A relay's browsers reconnect at random times within 20 s, and a new relay may
 * have to start first. */
#define POLICY_SESSION_GRACE_MS 30000

/* Enough to reach another relay at the first attempt. Longer would leave the
 * work undone. */
#define POLICY_HOLDER_GRACE_MS 5000

/* The breaker: after this many moves to better challengers within the window,
 * it stops them for a while. It neither counts nor stops successions, demotions
 * and hand-offs to a named session. */
#define POLICY_BREAKER_MOVES     6
#define POLICY_BREAKER_WINDOW_MS 300000
#define POLICY_BREAKER_OPEN_MS   300000

/* A slow page seems alive to all but the echo through its JavaScript. A session
 * whose rtt reaches demote_rtt for longer than `after` is demoted: it ranks
 * last for at least `for`, and until its rtt falls below the clearing value.
 * Rtts are rounded down to powers of two, so 2,000 means 2,048 ms. */
#define POLICY_DEMOTE_RTT_MS       2000
#define POLICY_DEMOTE_AFTER_MS     1500
#define POLICY_DEMOTE_CLEAR_RTT_MS 500
#define POLICY_DEMOTE_FOR_MS       60000

/* By default the cluster's own limits (SetLimits) are reached first. An
 * election may walk over a device's tabs or a group's devices, so their limits
 * bound the work of one entry. */
#define POLICY_SESSIONS_MAX           2000000
#define POLICY_SESSIONS_PER_LEASE_MAX 1000000
#define POLICY_DEVICES_PER_GROUP_MAX  65536
#define POLICY_TABS_PER_DEVICE_MAX    1024
#define POLICY_STATE_BYTES_MAX        65536

/* How long a new holder can fetch the state handed over, unless the next grant
 * comes first. Not a setting. */
#define STATE_KEEP_MS 60000

/* Shared data of one group: settings and small documents, not a database. The
 * ranges bound the work of an entry that erases a group. */
#define POLICY_KEYS_MAX         256
#define POLICY_VALUE_BYTES_MAX  65536
#define POLICY_SHARED_BYTES_MAX (1u << 20)
#define POLICY_VERSIONS_KEPT    10
/* Apps keep important data there, so by default no time erases a key. */
#define POLICY_SHARED_KEEP_MS 0

/* Without shared_keep_ms, the cluster looks at an idle group after each such
 * time. It erases a group that has no key left. A cluster that had shared data
 * before COMMAND_VERSION_KEEP erases any. Not a setting. */
#define SHARED_IDLE_MS (30ull * 86400000)

/* Kept messages bridge a tunnel or a relay's restart, not a night. */
#define POLICY_MESSAGES_KEPT      256
#define POLICY_MESSAGE_BYTES_KEPT (256u << 10)
#define POLICY_MESSAGE_KEEP_MS    120000

struct policy_field {
    const char *name;
    uint64_t usual; /* the default */
    uint64_t min;
    uint64_t max;
    bool zero_is_off; /* else 0 takes the default */
    /* with the field that limits it; NULL: not a number */
    const char *unit;
    const char *meaning;
};

/* Returns the field with that number in Pb__Policy; NULL: unknown. */
const struct policy_field *policy_field(int64_t number);

#endif
