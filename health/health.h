/* health.h - judges a cluster. These rules serve every report, so all agree.
 *
 *    baton asks all nodes --.                   .-> status, top, health, doctor
 *                            statuses --> rules --> a verdict and findings
 *    a node asks its peers -'                   '-> its page, metrics, alerts
 *
 * Pure; owns nothing. rules.h lists the files of the rules. */
#ifndef HEALTH_HEALTH_H
#define HEALTH_HEALTH_H

#include "health/members.h"

enum health_level {
    HEALTH_GOOD,
    HEALTH_DEGRADED, /* see EFFECT_DEGRADES */
    HEALTH_ALARMED,  /* see EFFECT_ALARMS */
    HEALTH_NO_LEADER,
    HEALTH_NO_ANSWER,
    HEALTH_REFUSED, /* by access control */
};

struct health {
    enum health_level level;
    uint32_t voters_n; /* 0: unknown */
    uint32_t up_n;     /* of the voters */
    uint32_t spare_n;  /* any so many nodes may fail */
    /* A leader, all members fit, and no alarm. A rolling restart waits for
     * this, so relays and all that a restart doesn't change don't count. */
    bool nodes_good;
    char word[48];  /* "DEGRADED" */
    char text[384]; /* the sentences after it */
};

/* Applies all rules. `cs` should have its overview. */
struct health health_examine(const struct cluster_status *cs,
                             struct findings *out);
/* The same without the findings. */
struct health health_judge(const struct cluster_status *cs);
/* Compares the clocks' rates, by two looks with a pause between them. */
struct health_looks {
    const struct cluster_status *before;
    const struct cluster_status *after;
};
void health_examine_rates(struct health_looks looks, struct findings *out);
/* Writes the fields health, voters, voters_up and may_fail. */
void health_json(struct json_writer *w, const struct health *h);

#endif
