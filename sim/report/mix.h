/* mix.h - reports what the worlds of a swarm were about: the seeds and CPU time
 * of each subject, and the pairs of features that no world combined. Owns no
 * memory, and starts zeroed. */
#ifndef SIM_REPORT_MIX_H
#define SIM_REPORT_MIX_H

#include "sim/chaos/feature.h"
#include "util/text/json.h"

struct world_mix {
    uint64_t subject_seeds[SIM_SUBJECTS_N];
    uint64_t subject_cpu_us[SIM_SUBJECTS_N];
    uint64_t feature_seeds[FEATURES_N];
    uint64_t met[FEATURES_N]; /* the set of features that occurred with it */
};

void mix_add(struct world_mix *m, const struct sim_options *o, uint64_t cpu_us);
void mix_print(const struct world_mix *m);
/* Adds "subjects", "features" and "unmet_pairs" to an open object. */
void mix_json(const struct world_mix *m, struct json_writer *w);

/* The subject and the features of a single drawn world. */
void mix_print_world(const struct sim_options *o);
void mix_json_world(const struct sim_options *o, struct json_writer *w);

#endif
