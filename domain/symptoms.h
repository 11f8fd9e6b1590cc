/* symptoms.h - tells from a program's counters what has lately gone wrong.
 *
 *   counters --> a sample every 10 s --> their rise within a window --> Symptom
 *
 * Nodes and relays report these facts, and the rules of health decide how long
 * a symptom must last. The windows and shares are those of the alerts in
 * deploy/monitoring/alerts.yml. Owns no memory. Zeroed memory has no samples.
 *
 * A symptom becomes a finding one minute before the matching alert fires, and
 * those alerts take 4 to 14 minutes. BatonDiskFillsUp is a forecast, so it
 * fires before the finding disk_low appears. */
#ifndef DOMAIN_SYMPTOMS_H
#define DOMAIN_SYMPTOMS_H

#include "baton/v1/client.pb-c.h"
#include "util/base.h"

/* SYMPTOM(STALLS) */
#define SYMPTOM(name) PB__SYMPTOM_KIND__SYMPTOM_##name
#define SYMPTOM_KINDS (SYMPTOM(ALL_ORIGINS_REFUSED) + 1)

#define SYMPTOM_SAMPLE_MS 10000u
/* Enough for the longest window, which is 15 minutes. */
#define SYMPTOM_SAMPLES 91u

/* Totals since the program's start. Only differences count, so they may wrap.
 */
struct symptom_totals {
    uint32_t bad[SYMPTOM_KINDS];
    uint32_t all[SYMPTOM_KINDS]; /* only for kinds that are a share */
};

struct symptoms {
    struct symptom_totals samples[SYMPTOM_SAMPLES]; /* a ring */
    uint64_t samples_n;
    uint64_t due_ms; /* of the next sample */
    /* The number of consecutive samples that have shown each symptom. */
    uint32_t shown_n[SYMPTOM_KINDS];
};

static inline bool symptoms_are_due(const struct symptoms *s, uint64_t now_ms)
{
    return now_ms >= s->due_ms;
}

void symptoms_sample(struct symptoms *s, const struct symptom_totals *totals,
                     uint64_t now_ms);

/* The memory of a message's repeated field. */
struct symptom_list {
    Pb__Symptom all[SYMPTOM_KINDS];
    Pb__Symptom *pointers[SYMPTOM_KINDS];
};
/* Lists the present symptoms, and returns their number. */
size_t symptoms_list(const struct symptoms *s, struct symptom_list *out);

#endif
