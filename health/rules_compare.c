/* Rules about differences between nodes: versions, keys, settings and clocks.
 */
#include <stdio.h>
#include <string.h>

#include "health/rules.h"
#include "util/text/span.h"

/* Far more than NTP leaves, and far less than tokens and restores tolerate. */
#define OFFSET_MS_MAX 2000

/* A node without a key has the finding `unencrypted`. */
static void compare_data_keys(const struct examined *e, struct findings *f)
{
    const char *first = "";
    bool differ = false;
    for (uint32_t i = 0; i < e->n; i++) {
        const char *key = e->nodes[i]->status->self->data_key;
        first = first[0] == '\0' ? key : first;
        differ |= key[0] != '\0' && !health_same(key, first);
    }
    for (uint32_t i = 0; differ && i < e->n; i++) {
        const char *key = e->nodes[i]->status->self->data_key;
        findings_add(f, FINDING_DATA_KEYS, e->nodes[i]->id,
                     "The nodes have different data keys, so no single key "
                     "opens all backups. Here it is %s.",
                     key[0] != '\0' ? key : "none");
    }
}

static void compare_versions(const struct examined *e, struct findings *f)
{
    bool differ = false;
    for (uint32_t i = 1; i < e->n; i++) {
        differ |= !health_same(e->nodes[i]->status->self->version,
                               e->nodes[0]->status->self->version);
    }
    for (uint32_t i = 0; differ && i < e->n; i++) {
        findings_add(f, FINDING_VERSIONS, e->nodes[i]->id,
                     "The nodes have different versions. Here it is %s.",
                     e->nodes[i]->status->self->version);
    }
}

static void compare_setting(const struct examined *e, const char *name,
                            struct findings *f)
{
    char values[320] = "";
    uint64_t first = SETTING_UNKNOWN;
    bool differ = false;
    for (uint32_t i = 0; i < e->n; i++) {
        const uint64_t value = rules_setting(e->nodes[i], name);
        const size_t used = strlen(values);
        if (value != SETTING_UNKNOWN) {
            first = first == SETTING_UNKNOWN ? value : first;
            differ |= value != first;
            (void)snprintf(values + used, sizeof values - used,
                           "%s%llu on node %u", used == 0 ? "" : ", ",
                           (unsigned long long)value, e->nodes[i]->id);
        }
    }
    if (differ) {
        findings_add(f, FINDING_SETTINGS_DIFFER, 0, "%s is %s.", name, values);
    }
}

/* Clients notice these. Sizes of buffers may follow each machine, and the nodes
 * raise an alarm for the settings that must be equal. */
static void compare_settings(const struct examined *e, struct findings *f)
{
    static const char *const names[] = {
        "lease-reads",     "events-keep", "events-keep-hours",
        "connections-max", "watches-max", "watches-per-connection-max"};
    for (size_t i = 0; i < countof(names); i++) {
        compare_setting(e, names[i], f);
    }
}

/* Bounds of a clock's offset or rate, against our own clock. */
struct clock_bounds {
    uint32_t node;
    double low;
    double high;
};

/* Returns by how much clock `at` is at least ahead of most others (above 0), or
 * behind them; 0: by no more than `allowed`. */
static double apart_from_most(const struct clock_bounds *all, uint32_t n,
                              uint32_t at, double allowed)
{
    uint32_t apart_n = 0;
    double by = 0;
    for (uint32_t i = 0; i < n; i++) {
        const double ahead = all[at].low - all[i].high;
        const double behind = all[i].low - all[at].high;
        if (ahead > allowed || behind > allowed) {
            apart_n++;
            by = ahead > allowed ? ahead : -behind;
        }
    }
    return 2 * apart_n >= n ? by : 0;
}

static void compare_dates(const struct examined *e, struct findings *f)
{
    struct clock_bounds all[STATUS_NODES_MAX];
    uint32_t n = 0;
    for (uint32_t i = 0; i < e->n; i++) {
        const struct status_node *one = e->nodes[i];
        if (one->status->checkup != NULL) {
            const double wall_ms = (double)one->status->checkup->wall_ms;
            all[n++] = (struct clock_bounds){one->id,
                                             wall_ms - (double)one->answered_ms,
                                             wall_ms - (double)one->asked_ms};
        }
    }
    for (uint32_t i = 0; i < n; i++) {
        const double by = apart_from_most(all, n, i, OFFSET_MS_MAX);
        if (by != 0) {
            findings_add(f, FINDING_CLOCK_OFFSET, all[i].node,
                         "Its clock is %s %s those of the other nodes.",
                         span_text((uint64_t)(by > 0 ? by : -by)).text,
                         by > 0 ? "ahead of" : "behind");
        }
    }
}

void rules_compare(const struct examined *e, struct findings *f)
{
    compare_versions(e, f);
    compare_data_keys(e, f);
    compare_settings(e, f);
    compare_dates(e, f);
}

/* Each reading is rounded to a millisecond. False: the node restarted. */
static bool rate_of(const struct status_node *a, const struct status_node *b,
                    struct clock_bounds *out)
{
    const double passed =
        (double)b->status->self->uptime_ms - (double)a->status->self->uptime_ms;
    *out = (struct clock_bounds){
        a->id, (passed - 1) / (double)(b->answered_ms - a->asked_ms + 1),
        (passed + 1) / (double)(b->asked_ms - a->answered_ms - 1)};
    return b->status->self->uptime_ms > b->answered_ms - a->asked_ms;
}

void health_examine_rates(struct health_looks looks, struct findings *out)
{
    struct clock_bounds all[STATUS_NODES_MAX];
    uint32_t n = 0;
    uint64_t allowed_ppm = 10000; /* the default, for older nodes */
    for (size_t i = 0; i < looks.before->nodes_n; i++) {
        const struct status_node *a = &looks.before->nodes[i];
        const struct status_node *b = cluster_status_find(looks.after, a->id);
        if (a->status == NULL || a->hidden || a->removed || b == NULL) {
            continue;
        }
        const Pb__Checkup *checkup = a->status->checkup;
        allowed_ppm = checkup != NULL ? checkup->clock_drift_ppm : allowed_ppm;
        n += b->asked_ms > a->answered_ms + 1 && rate_of(a, b, &all[n]);
    }
    for (uint32_t i = 0; i < n; i++) {
        const double by = apart_from_most(all, n, i, (double)allowed_ppm / 1e6);
        if (by != 0) {
            findings_add(out, FINDING_CLOCK_RATE, all[i].node,
                         "Its clock runs at least %.1f %% %s than those of the "
                         "other nodes.",
                         100 * (by > 0 ? by : -by),
                         by > 0 ? "faster" : "slower");
        }
    }
}
