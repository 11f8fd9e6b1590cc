#include "sim/sweep/sweep.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "sim/report/report.h"

/* The timeline of a run, after which the work is measured for MEASURE_MS. */
#define BACKUP_MS      6000u
#define ONSET_MS       15000u
#define ADJUST_MS      30000u
#define COLD_ADJUST_MS 60000u
#define MEASURE_MS     60000u
/* Each run delays the onset by up to this, to meet the timers in any phase. */
#define PHASE_MS 3000u
#define RAMP_MS  60000u
/* A varying latency changes this often. */
#define CHANGE_MS 700u

#define TAKEOVER_MS 15000u

/* Most of the product's timeouts are short, so the steps are finer there. */
#define FINE_STEP_MS   200u
#define FINE_TO_MS     5000u
#define COARSE_STEP_MS 500u
#define QUICK_EVERY    4u

struct sweep_point {
    const struct sim_sweep *sweep;
    uint64_t seed;
    uint32_t latency_ms;
    struct work_done done;
    struct sim_failure failure;
};

bool sweep_is_selected(const struct sim_sweep *s, const char *name)
{
    const size_t n = name == NULL ? 0 : strlen(name);
    return name == NULL || (strncmp(s->name, name, n) == 0 &&
                            (s->name[n] == 0 || s->name[n] == '/'));
}

/* --- one latency ---------------------------------------------------------- */

static void write_fault(FILE *out, const struct sim_sweep *s,
                        uint32_t latency_ms)
{
    if (s->links != NULL) {
        (void)fprintf(out, "clog %s by %uus\n", s->links,
                      latency_ms * SIM_MS / 2);
    } else {
        (void)fprintf(out, "disk %s slow %u\n", s->disks,
                      latency_ms > 0 ? latency_ms : 1);
    }
}

/* Returns what to measure in that scenario. */
static struct work_plan write_scenario(FILE *out, const struct sweep_point *p)
{
    const struct sim_sweep *s = p->sweep;
    const bool cold = s->onset == SWEEP_FROM_START;
    struct sim_random random = {sim_mix(p->seed, p->latency_ms, 0)};
    const uint32_t onset_ms = ONSET_MS + (uint32_t)sim_below(&random, PHASE_MS);
    const uint32_t ramp_ms = s->onset == SWEEP_GRADUAL ? RAMP_MS : 0;
    const uint32_t tasks_ms =
        cold ? COLD_ADJUST_MS : onset_ms + ramp_ms + ADJUST_MS;
    const uint32_t end_ms = tasks_ms + MEASURE_MS;
    (void)fprintf(out,
                  "clients 1 rate 0\n"
                  "set election 1000ms heartbeat 100ms ttl 10s disk 1ms\n"
                  "settle off\nlast %ums\n%s\n"
                  "at 0s load off\nat 0s crash c0\n",
                  end_ms, s->world);
    if (s->backup != NULL) {
        (void)fprintf(out, "at 0s crash %s for %ums\n", s->backup,
                      cold ? onset_ms : BACKUP_MS);
    }
    for (uint32_t ms = 0; ms < ramp_ms; ms += CHANGE_MS) {
        (void)fprintf(out, "at %ums ", onset_ms + ms);
        write_fault(out, s, (uint32_t)((uint64_t)p->latency_ms * ms / ramp_ms));
    }
    (void)fprintf(out, "at %ums ", cold ? 0 : onset_ms + ramp_ms);
    write_fault(out, s, p->latency_ms);
    for (uint32_t ms = onset_ms + CHANGE_MS;
         s->onset == SWEEP_JITTER && ms < end_ms; ms += CHANGE_MS) {
        const uint32_t percent = (uint32_t)sim_between(&random, 50, 150);
        (void)fprintf(out, "at %ums ", ms);
        write_fault(out, s, p->latency_ms * percent / 100);
    }
    return (struct work_plan){.scope = s->scope,
                              .terms_from_us = (uint64_t)onset_ms * SIM_MS,
                              .tasks_from_us = (uint64_t)tasks_ms * SIM_MS};
}

static void measure(struct sweep_point *p, const struct arguments *a)
{
    static struct scenario scenario;
    char error[512];
    char *text = NULL;
    size_t text_n = 0;
    FILE *out = open_memstream(&text, &text_n);
    ASSERT(out != NULL);
    const struct work_plan work = write_scenario(out, p);
    const int closed = fclose(out);
    ASSERT(closed == 0);
    const bool parsed =
        scenario_parse(p->sweep->name, text, &scenario, error, sizeof error);
    free(text);
    if (!parsed) {
        (void)fprintf(stderr, "baton-sim: %s\n", error);
    }
    ASSERT(parsed);

    struct sim_plan plan;
    struct sim_result result;
    swarm_plan(&scenario, p->seed, &plan);
    plan.options.plain_apps = true;
    plan.work = work;
    plan.requests = a->requests;
    plan.log = a->log || a->requests;
    swarm_one(&plan, &result);
    p->done = result.work;
    p->failure = result.failure;
}

static uint32_t work_percent(const struct sweep_point *p)
{
    return p->done.tasks_n * (WORK_TASK_US / SIM_MS) * 100 / MEASURE_MS;
}

static void judge(struct sweep_point *p)
{
    const struct sim_sweep *s = p->sweep;
    struct sim_failure *f = &p->failure;
    if (f->verdict != SIM_PASS) {
        return;
    }
    if (p->latency_ms <= s->works_to_ms &&
        work_percent(p) + s->lost_percent < 100) {
        (void)snprintf(f->text, sizeof f->text, "expected %u%% of the work",
                       100 - s->lost_percent);
    } else if (s->takeover_from_ms != 0 &&
               p->latency_ms >= s->takeover_from_ms &&
               p->done.takeover_us > TAKEOVER_MS * SIM_MS) {
        (void)snprintf(f->text, sizeof f->text,
                       "expected a takeover within %u s", TAKEOVER_MS / 1000);
    } else if (p->done.moves_n > 1) {
        (void)snprintf(f->text, sizeof f->text, "the role moved %u times",
                       p->done.moves_n);
    } else {
        return;
    }
    f->verdict = SIM_NOT_LIVE;
    (void)snprintf(f->invariant, sizeof f->invariant, "SWEEP");
}

/* --- output --------------------------------------------------------------- */

static void print_json(const struct sweep_point *p)
{
    const uint64_t takeover_us = p->done.takeover_us;
    json_t *row = json_pack(
        "{s:s, s:i, s:i, s:i, s:o, s:s, s:s, s:s}", "sweep", p->sweep->name,
        "latency_ms", (int)p->latency_ms, "work_percent", (int)work_percent(p),
        "terms", (int)p->done.terms_n, "takeover_ms",
        takeover_us == UINT64_MAX
            ? json_null()
            : json_integer((json_int_t)(takeover_us / SIM_MS)),
        "verdict", report_verdict(p->failure.verdict), "invariant",
        p->failure.invariant, "text", p->failure.text);
    ASSERT(row != NULL);
    (void)json_dumpf(row, stdout, JSON_COMPACT);
    (void)printf("\n");
    json_decref(row);
}

static void print_row(const struct sweep_point *p)
{
    const struct sim_failure *f = &p->failure;
    char takeover[24] = "-";
    if (p->done.takeover_us != UINT64_MAX) {
        (void)snprintf(takeover, sizeof takeover, "%.1f s",
                       (double)p->done.takeover_us / SIM_S);
    }
    (void)printf("%7u ms  %3u%%  %5u  %8s", p->latency_ms, work_percent(p),
                 p->done.terms_n, takeover);
    if (f->verdict != SIM_PASS) {
        (void)printf("  %s: %s: %s", report_verdict(f->verdict), f->invariant,
                     f->text);
    }
    (void)printf("\n");
}

/* --- all latencies -------------------------------------------------------- */

/* A quick sweep runs only every few of the latencies at which work is expected.
 * Its neighbours in the table, which are about the same hop, run the others. */
static bool is_quick_point(const struct sim_sweep *s, uint32_t ms,
                           uint32_t number)
{
    return ms <= s->works_to_ms &&
           (number + (size_t)(s - sweep_table)) % QUICK_EVERY == 0;
}

enum sim_verdict sweep_run(const struct sim_sweep *s, const struct arguments *a)
{
    const uint64_t seed = a->has_seeds ? a->seed_from : 1;
    /* Other seeds try the latencies between those of seed 1. */
    const uint32_t shift_ms = (uint32_t)((seed - 1) * 77 % FINE_STEP_MS);
    const uint32_t last_ms = a->has_at ? (uint32_t)a->at_ms : SWEEP_MAX_MS;
    struct sweep_point worst = {0};
    uint32_t number = 0;
    if (!a->json) {
        (void)printf("%s\n%10s  work  terms  takeover\n", s->name,
                     s->links != NULL ? "round trip" : "disk write");
    }
    for (uint32_t ms = a->has_at ? last_ms : shift_ms; ms <= last_ms;
         ms += ms < FINE_TO_MS ? FINE_STEP_MS : COARSE_STEP_MS) {
        if (a->quick && !a->has_at && !is_quick_point(s, ms, number++)) {
            continue;
        }
        struct sweep_point p = {.sweep = s, .seed = seed, .latency_ms = ms};
        measure(&p, a);
        judge(&p);
        (a->json ? print_json : print_row)(&p);
        if (worst.failure.verdict == SIM_PASS ||
            p.failure.verdict == SIM_UNSAFE) {
            worst = p;
        }
    }
    if (!a->json && worst.failure.verdict != SIM_PASS) {
        (void)printf("again: baton-sim sweep %s --seed %llu --at %u --log\n",
                     s->name, (unsigned long long)seed, worst.latency_ms);
    }
    return worst.failure.verdict;
}
