#include "sim/report/mix.h"

#include <stdio.h>

#include "sim/chaos/subject.h"

void mix_add(struct world_mix *m, const struct sim_options *o, uint64_t cpu_us)
{
    m->subject_seeds[o->subject]++;
    m->subject_cpu_us[o->subject] += cpu_us;
    for (enum sim_feature f = 0; f < FEATURES_N; f++) {
        if (feature_is_on(o, f)) {
            m->feature_seeds[f]++;
            m->met[f] |= o->feature_set;
        }
    }
}

/* Returns only the features before `f`, so that each pair appears once. */
static uint64_t unmet_by(const struct world_mix *m, enum sim_feature f)
{
    return ~m->met[f] & (FEATURE_BIT(f) - 1);
}

static void print_set(uint64_t set)
{
    for (enum sim_feature f = 0; f < FEATURES_N; f++) {
        if ((set & FEATURE_BIT(f)) != 0) {
            (void)printf(" %s", feature_name(f));
        }
    }
    (void)printf("\n");
}

void mix_print(const struct world_mix *m)
{
    uint64_t total_us = 1;
    for (enum sim_subject s = 0; s < SIM_SUBJECTS_N; s++) {
        total_us += m->subject_cpu_us[s];
    }
    (void)printf("subject     seeds     CPU s  share\n");
    for (enum sim_subject s = 0; s < SIM_SUBJECTS_N; s++) {
        const double us = (double)m->subject_cpu_us[s];
        (void)printf("%-8s %8llu %9.1f %5.0f%%\n", subject_name(s),
                     (unsigned long long)m->subject_seeds[s], us / 1e6,
                     100 * us / (double)total_us);
    }
    bool all_met = true;
    for (enum sim_feature f = 0; f < FEATURES_N; f++) {
        if (unmet_by(m, f) != 0) {
            (void)printf(
                "%s  %s:", all_met ? "\nfeatures that never met:\n" : "",
                feature_name(f));
            print_set(unmet_by(m, f));
            all_met = false;
        }
    }
    (void)printf("%s\n", all_met ? "\nevery pair of features met\n" : "");
}

void mix_json(const struct world_mix *m, struct json_writer *w)
{
    json_key(w, "subjects");
    json_object_begin(w);
    for (enum sim_subject s = 0; s < SIM_SUBJECTS_N; s++) {
        json_key(w, subject_name(s));
        json_object_begin(w);
        json_put_number(w, "seeds", m->subject_seeds[s]);
        json_put_number(w, "cpu_ms", m->subject_cpu_us[s] / 1000);
        json_object_end(w);
    }
    json_object_end(w);
    json_key(w, "features");
    json_object_begin(w);
    for (enum sim_feature f = 0; f < FEATURES_N; f++) {
        json_put_number(w, feature_name(f), m->feature_seeds[f]);
    }
    json_object_end(w);
    json_key(w, "unmet_pairs");
    json_array_begin(w);
    for (enum sim_feature f = 0; f < FEATURES_N; f++) {
        for (enum sim_feature other = 0; other < f; other++) {
            if ((unmet_by(m, f) & FEATURE_BIT(other)) != 0) {
                json_array_begin(w);
                json_cstring(w, feature_name(f));
                json_cstring(w, feature_name(other));
                json_array_end(w);
            }
        }
    }
    json_array_end(w);
}

void mix_print_world(const struct sim_options *o)
{
    (void)printf("subject: %s%s; features:%s", subject_name(o->subject),
                 o->calm ? ", without faults" : "",
                 o->feature_set == 0 ? " none" : "");
    print_set(o->feature_set);
    (void)printf("\n");
}

void mix_json_world(const struct sim_options *o, struct json_writer *w)
{
    json_put_text(w, "subject", subject_name(o->subject));
    json_key(w, "features");
    json_array_begin(w);
    for (enum sim_feature f = 0; f < FEATURES_N; f++) {
        if (feature_is_on(o, f)) {
            json_cstring(w, feature_name(f));
        }
    }
    json_array_end(w);
}
