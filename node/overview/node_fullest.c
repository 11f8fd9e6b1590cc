#include "node/overview/node_fullest.h"

#include <string.h>

#include "domain/older_texts.h"
#include "node/node_state.h"
#include "node/reads/node_usage.h"

/* A pass takes a second for each 4,096 namespaces. */
#define LOOK_MS      250u
#define LOOK_SLOTS_N 2048u
/* Fullness is in millionths, so that small namespaces have an order, too. */
#define FULL        1000000u
#define NEARLY_FULL (FULL / 5 * 4)
/* Writes come in bursts, and each of them shouldn't log an alarm. */
#define ALARM_MS 5000u

static uint64_t fullness_of(const struct usage *u)
{
    uint64_t most = 0;
    for (size_t kind = 0; kind < QUOTA_KINDS; kind++) {
        if (u->limit.of[kind] != 0) {
            most = max_u64(most, u->used.of[kind] * FULL / u->limit.of[kind]);
        }
    }
    return most;
}

static void keep_if_full(struct fullest *f, const struct usage *u)
{
    const uint64_t fullness = fullness_of(u);
    if (f->n == FULLEST_N && fullness <= f->all[FULLEST_N - 1].fullness) {
        return;
    }
    uint32_t at = f->n < FULLEST_N ? f->n++ : FULLEST_N - 1;
    for (; at > 0 && f->all[at - 1].fullness < fullness; at--) {
        f->all[at] = f->all[at - 1];
    }
    f->all[at].fullness = fullness;
    spelling_copy(u->name, f->all[at].name);
}

void node_fullest_tick(struct node *n)
{
    struct survey *s = &n->survey;
    if (n->now_ms < s->look_ms) {
        return;
    }
    s->look_ms = n->now_ms + LOOK_MS;
    const uint32_t end = registry_usage_index_max(n->registry);
    for (uint32_t i = 0; i < LOOK_SLOTS_N && s->after < end; i++) {
        char name[NAME_BYTES_MAX + 1];
        if (registry_usage_name(n->registry, ++s->after, name)) {
            const struct usage u = node_usage_of(n, codec_text(name));
            keep_if_full(&s->finding, &u);
        }
    }
    if (s->after >= end) {
        s->found = s->finding;
        s->finding.n = 0;
        s->after = 0;
    }
    if (s->found.n > 0 && s->found.all[0].fullness > NEARLY_FULL) {
        /* Every identity sees the alarms, so this one names no namespace. */
        node_alarm_until(n, PB__ALARM_KIND__ALARM_QUOTA, 0,
                         n->now_ms + ALARM_MS, SAYS_QUOTA);
    }
}

uint32_t node_fullest(const struct node *n, struct usage out[FULLEST_N])
{
    const struct fullest *f = &n->survey.found;
    uint32_t count = 0;
    for (uint32_t i = 0; i < f->n; i++) {
        out[count] = node_usage_of(n, codec_text(f->all[i].name));
        /* It may have been forgotten since the pass. */
        count +=
            quota_is_set(&out[count].used) || quota_is_set(&out[count].quota);
    }
    return count;
}

bool node_fullest_alarms(const struct node *n)
{
    for (uint32_t i = 0; i < node_alarms_n(n); i++) {
        if (node_alarm_kind(n, i) == PB__ALARM_KIND__ALARM_QUOTA) {
            return true;
        }
    }
    return false;
}
