#include "domain/symptoms.h"

#define MINUTE_MS 60000u

/* A symptom is present if its window has `least` bad cases, and they are more
 * than `percent` of all cases. */
static const struct {
    uint32_t window_ms;
    uint32_t least;
    uint32_t percent;
} signs[SYMPTOM_KINDS] = {
    [SYMPTOM(COMMANDS_SLOW)] = {5 * MINUTE_MS, 1, 1},
    [SYMPTOM(COMMANDS_TIME_OUT)] = {2 * MINUTE_MS, 1, 0},
    [SYMPTOM(WRITES_SLOW)] = {5 * MINUTE_MS, 1, 1},
    [SYMPTOM(STALLS)] = {15 * MINUTE_MS, 3, 0},
    [SYMPTOM(ERASURE_PENDING)] = {SYMPTOM_SAMPLE_MS, 1, 0},
    [SYMPTOM(TLS_REFUSED)] = {5 * MINUTE_MS, 1, 0},
    [SYMPTOM(STRANGER_REFUSED)] = {5 * MINUTE_MS, 1, 0},
    [SYMPTOM(ACCESS_REFUSED)] = {5 * MINUTE_MS, 1, 0},
    [SYMPTOM(CALLS_FAIL)] = {5 * MINUTE_MS, 1, 5},
    [SYMPTOM(MESSAGES_LOST)] = {5 * MINUTE_MS, 1, 0},
    [SYMPTOM(WEBHOOK_DROPS)] = {10 * MINUTE_MS, 1, 0},
    [SYMPTOM(ALL_TOKENS_REFUSED)] = {MINUTE_MS, 10, 90},
    [SYMPTOM(TOKENS_REFUSED)] = {5 * MINUTE_MS, 1, 25},
    [SYMPTOM(TOKEN_WITHOUT_KEY)] = {10 * MINUTE_MS, 1, 0},
    [SYMPTOM(PAGES_SLOW)] = {5 * MINUTE_MS, 1, 1},
    [SYMPTOM(ALL_ORIGINS_REFUSED)] = {MINUTE_MS, 10, 90},
};

/* Returns the rise of a kind's totals within its window. */
static Pb__Symptom rise_of(const struct symptoms *s, Pb__SymptomKind kind)
{
    ASSERT(s->samples_n > 0);
    const uint64_t last = s->samples_n - 1;
    const uint64_t steps =
        min_u64(signs[kind].window_ms / SYMPTOM_SAMPLE_MS, last);
    ASSERT(steps < SYMPTOM_SAMPLES);
    const struct symptom_totals *to = &s->samples[last % SYMPTOM_SAMPLES];
    const struct symptom_totals *from =
        &s->samples[(last - steps) % SYMPTOM_SAMPLES];
    Pb__Symptom rise = PB__SYMPTOM__INIT;
    rise.kind = kind;
    rise.bad = to->bad[kind] - from->bad[kind];
    rise.all = to->all[kind] - from->all[kind];
    rise.window_ms = steps * SYMPTOM_SAMPLE_MS;
    return rise;
}

void symptoms_sample(struct symptoms *s, const struct symptom_totals *totals,
                     uint64_t now_ms)
{
    s->samples[s->samples_n++ % SYMPTOM_SAMPLES] = *totals;
    s->due_ms = now_ms + SYMPTOM_SAMPLE_MS;
    for (uint32_t kind = SYMPTOM(NONE) + 1; kind < SYMPTOM_KINDS; kind++) {
        const Pb__Symptom rise = rise_of(s, (Pb__SymptomKind)kind);
        const bool shows =
            rise.bad >= signs[kind].least &&
            (uint64_t)rise.bad * 100 > (uint64_t)rise.all * signs[kind].percent;
        s->shown_n[kind] = shows ? s->shown_n[kind] + 1 : 0;
    }
}

size_t symptoms_list(const struct symptoms *s, struct symptom_list *out)
{
    size_t n = 0;
    for (uint32_t kind = SYMPTOM(NONE) + 1; kind < SYMPTOM_KINDS; kind++) {
        if (s->shown_n[kind] > 0) {
            out->all[n] = rise_of(s, (Pb__SymptomKind)kind);
            out->all[n].since_ms =
                (uint64_t)(s->shown_n[kind] - 1) * SYMPTOM_SAMPLE_MS;
            out->pointers[n] = &out->all[n];
            n++;
        }
    }
    return n;
}
