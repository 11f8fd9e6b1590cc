/* feature.h - chooses the optional parts of a drawn world, and their options.
 *
 * Each feature has a share of each subject's seeds. The choices are spread
 * evenly over consecutive seeds and are independent of each other, so a short
 * range of seeds contains every feature, and a longer range every pair. */
#ifndef SIM_CHAOS_FEATURE_H
#define SIM_CHAOS_FEATURE_H

#include "sim/world/options.h"

/* A feature comes after the features that it needs. */
enum sim_feature {
    FEATURE_HEALING,
    FEATURE_LASTING,
    FEATURE_DISASTER,
    FEATURE_TRIGGERS,
    FEATURE_BUFFERS,
    FEATURE_REFUSALS,
    FEATURE_CHANGES,
    FEATURE_OLDER_COMMANDS,
    FEATURE_LEASE_READS,
    FEATURE_PRIORITIES,
    FEATURE_HTTP,
    FEATURE_CROWD,
    FEATURE_CHOOSY,
    FEATURE_IDLE,
    FEATURE_WEIGHTS,
    FEATURE_SHARED,
    FEATURE_ERASURES,
    FEATURE_NAMESPACES,
    FEATURE_QUOTAS,
    FEATURE_ACCESS,
    FEATURE_RELAYS,
    FEATURE_TIGHT,
    FEATURE_ROOMS,
    FEATURE_ROLES,
    FEATURE_FAILOVER,
    FEATURE_SERVERS,
    FEATURE_LIBRARIES,
    FEATURE_JOBS,
    FEATURE_WORKERS,
    FEATURES_N,
};

#define FEATURE_BIT(feature) (1ull << (feature))

const char *feature_name(enum sim_feature feature);
/* Sets `feature_set` and `calm` from the seed and the subject. */
void feature_choose(struct sim_options *o);
/* Always false in a scenario, which sets its options itself. */
bool feature_is_on(const struct sim_options *o, enum sim_feature feature);
/* Draws the options of the chosen features, and adapts the world's size to
 * them. */
void feature_draw_options(struct sim_options *o);

#endif
