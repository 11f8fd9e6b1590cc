#include "sim/scenario/shrink.h"

#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "sim/chaos/subject.h"
#include "sim/scenario/scenario_write.h"

#define TEXT_BYTES (SIM_RECORD_MAX * 80u + 4096u)
/* Reserves two lines for the result, so that line numbers don't change
 * later. */
#define FOUND_LINES "#\n#\n"

/* A line of the given scenario, or a recorded action. */
struct shrink_part {
    const char *line;        /* points into its text; NULL: an action */
    uint32_t number;         /* the line's number */
    const struct step *step; /* the parsed line */
    bool idle;               /* without effect in the smallest run so far */
    struct sim_action action;
};

/* A candidate for the smallest scenario. */
struct tale {
    struct sim_options options;
    uint64_t core;
    bool settles;
    bool swarm;
    uint32_t n;
    struct shrink_part at[SCENARIO_STEPS_MAX];
};

struct shrinking {
    const struct shrink *options;
    struct shrunk *out;
    struct sim_failure wanted;
    struct tale *best;
    struct tale *trial;
    struct scenario *scenario;
    char *text;
    uint32_t head_n; /* number of lines before the first part */
    uint64_t until_ms;
    uint64_t said_ms;
};

static uint64_t clock_ms(void)
{
    struct timespec t;
    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

/* --- writing scenarios ---------------------------------------------------- */

__attribute__((format(printf, 2, 3))) static void say(struct shrinking *s,
                                                      const char *format, ...)
{
    size_t used = strlen(s->text);
    va_list args;
    va_start(args, format);
    (void)vsnprintf(s->text + used, TEXT_BYTES - used, format, args);
    va_end(args);
}

/* Writes a time in the largest unit without a fraction. */
static void say_time(struct shrinking *s, const char *before, uint64_t us,
                     const char *after)
{
    const bool whole = us % SIM_S == 0;
    const bool ms = us % SIM_MS == 0;
    const uint64_t n = us / (whole ? SIM_S : ms ? SIM_MS : 1);
    say(s, "%s%llu%s%s", before, (unsigned long long)n,
        whole ? "s"
        : ms  ? "ms"
              : "us",
        after);
}

static void say_set(struct shrinking *s, uint64_t set)
{
    say(s, "settle {");
    for (raft_id id = 1; id <= SIM_NODES_MAX; id++) {
        if ((set >> id & 1) != 0) {
            say(s, " n%u", id);
        }
    }
    say(s, " }\n");
}

static void say_part(struct shrinking *s, const struct shrink_part *part)
{
    char text[80];
    if (part->line != NULL) {
        say(s, "%.*s\n", (int)strcspn(part->line, "\n"), part->line);
        return;
    }
    sim_action_text(&part->action, text, sizeof text);
    say_time(s, "at ", part->action.at_us, " ");
    say(s, "%s\n", text);
}

static void tell(struct shrinking *s, const struct tale *t)
{
    s->text[0] = 0;
    say(s, FOUND_LINES "scenario \"seed-%llu\"\n",
        (unsigned long long)t->options.seed);
    const size_t used = strlen(s->text);
    scenario_write_options(&t->options, s->text + used, TEXT_BYTES - used);
    say_time(s, "last ", t->options.chaos_us, "\n");
    if (!t->settles) {
        say(s, "settle off\n");
    } else if (t->core != 0) {
        say_set(s, t->core);
    }
    if (t->swarm) {
        say(s, "swarm on\n");
    }
    s->head_n = 0;
    for (const char *at = s->text; *at != 0; at++) {
        s->head_n += *at == '\n';
    }
    for (uint32_t i = 0; i < t->n; i++) {
        say_part(s, &t->at[i]);
    }
}

/* --- trials --------------------------------------------------------------- */

/* True if the trial failed in the same way. An expectation's line number may
 * have changed. */
static bool is_wanted(const struct shrinking *s, const struct sim_failure *f)
{
    const struct sim_failure *wanted = &s->wanted;
    const bool assertion = strcmp(f->invariant, "ASSERT") == 0;
    const uint32_t line =
        f->line == 0 ? 0 : s->trial->at[f->line - s->head_n - 1].number;
    return f->verdict == wanted->verdict && line == wanted->line &&
           strcmp(f->invariant, wanted->invariant) == 0 &&
           (!f->excused || wanted->excused) &&
           (!assertion || strcmp(f->text, wanted->text) == 0);
}

static bool time_is_up(const struct shrinking *s)
{
    return clock_ms() >= s->until_ms;
}

static void say_progress(struct shrinking *s)
{
    uint64_t now = clock_ms();
    if (s->options->progress && now >= s->said_ms + 3000) {
        s->said_ms = now;
        (void)fprintf(stderr,
                      "baton-sim: %u steps, %u nodes, %u clients after %u "
                      "runs\n",
                      s->best->n, s->best->options.nodes_n,
                      s->best->options.clients_n, s->out->runs);
    }
}

static void note_idle(struct shrinking *s, const struct sim_result *r)
{
    for (uint32_t i = 0; i < s->best->n; i++) {
        s->best->at[i].idle = false;
    }
    for (uint32_t i = 0; i < r->idle_n; i++) {
        s->best->at[r->idle[i].line - s->head_n - 1].idle = true;
    }
}

/* Runs the trial. If it fails in the same way, it becomes the best one. */
static bool try_it(struct shrinking *s)
{
    struct sim_plan plan;
    struct sim_result r;
    char error[200];
    tell(s, s->trial);
    bool read =
        scenario_parse("told", s->text, s->scenario, error, sizeof error);
    if (!read) {
        return false; /* a name's definition was left out */
    }
    swarm_plan(s->scenario, s->scenario->options.seed, &plan);
    swarm_one(&plan, &r);
    s->out->runs++;
    if (!is_wanted(s, &r.failure)) {
        return false;
    }
    s->out->failure = r;
    memcpy(s->best, s->trial, sizeof *s->best);
    note_idle(s, &r);
    say_progress(s);
    return true;
}

static struct tale *begin(struct shrinking *s)
{
    memcpy(s->trial, s->best, sizeof *s->trial);
    return s->trial;
}

/* --- reduction ------------------------------------------------------------ */

/* A safety failure doesn't need later steps. After each reduction it may also
 * happen earlier. */
static void cut_off(struct shrinking *s)
{
    if (s->wanted.verdict != SIM_UNSAFE || time_is_up(s)) {
        return;
    }
    uint64_t at_us = s->out->failure.failure.at_us;
    struct tale *t = begin(s);
    t->settles = false;
    t->options.chaos_us = at_us + SIM_MS;
    while (t->n > 0 && t->at[t->n - 1].action.at_us > at_us) {
        t->n--;
    }
    (void)try_it(s);
}

/* True if the step ends a fault, or makes calls. */
static bool helps(const struct step *step)
{
    switch (step->verb) {
    case STEP_RESTART:
    case STEP_RESUME:
    case STEP_MEND:
    case STEP_HEAL:
    case STEP_ADD:
    case STEP_PROMOTE:
    case STEP_REMOVE:
    case STEP_TRANSFER:
    case STEP_CALL:
        return true;
    case STEP_DISK:
        return step->act == SIM_DISK_OK;
    default:
        return false;
    }
}

/* An expectation fails trivially if the step that would fulfil it is left out,
 * which explains nothing. So steps that repair something stay while they have
 * an effect. Invariants don't have this problem. */
static bool must_stay(const struct shrinking *s, const struct shrink_part *part)
{
    return s->wanted.line != 0 && part->step != NULL && helps(part->step) &&
           !part->idle && part->action.at_us <= s->out->failure.simulated_us;
}

/* True if the step that defines this name was left out. */
static bool is_nobody(const struct tale *t, const struct target *who)
{
    for (uint32_t i = 0; i < t->n; i++) {
        if (t->at[i].step->name == who->index) {
            return false;
        }
    }
    return who->kind == TARGET_NAME;
}

/* Steps that use a name are left out together with its definition. */
static bool is_about_nobody(const struct tale *t, const struct step *step)
{
    return step != NULL && (is_nobody(t, &step->a) || is_nobody(t, &step->b));
}

static bool without(struct shrinking *s, uint32_t from, uint32_t n)
{
    struct tale *t = begin(s);
    const uint32_t before = t->n;
    t->n = 0;
    for (uint32_t i = 0; i < before; i++) {
        const struct shrink_part *part = &t->at[i];
        const bool meant = i >= from && i < from + n;
        if ((!meant || must_stay(s, part)) && !is_about_nobody(t, part->step)) {
            t->at[t->n++] = *part;
        }
    }
    return t->n < before && try_it(s);
}

/* Starts from the end, because later steps depend on earlier ones. */
static void fewer_parts(struct shrinking *s)
{
    for (uint32_t n = s->best->n; n > 0; n /= 2) {
        cut_off(s);
        uint32_t end = s->best->n;
        while (end > 0 && !time_is_up(s)) {
            uint32_t from = end > n ? end - n : 0;
            (void)without(s, from, end - from);
            end = from;
        }
    }
}

/* Halves a number while the run still fails, then decrements it. */
static void less_of(struct shrinking *s, size_t place, uint32_t least)
{
    for (int slow = 0; slow < 2; slow++) {
        for (;;) {
            struct tale *t = begin(s);
            uint32_t *number = (uint32_t *)((uint8_t *)&t->options + place);
            uint32_t to = slow == 0 ? *number / 2 : *number - 1;
            if (*number <= least || to < least || time_is_up(s)) {
                break;
            }
            *number = to;
            if (!try_it(s)) {
                break;
            }
        }
    }
}

static void simpler_options(struct shrinking *s)
{
    /* Fewer nodes or calls would be another reason for missing an
     * expectation. */
    const bool expected = s->wanted.line != 0;
    less_of(s, offsetof(struct sim_options, clients_n), 1);
    if (!expected) {
        less_of(s, offsetof(struct sim_options, rate), 1);
        less_of(s, offsetof(struct sim_options, shared_rate), 0);
    }
    less_of(s, offsetof(struct sim_options, workers_n), 0);
    less_of(s, offsetof(struct sim_options, partitions_n), 1);
    less_of(s, offsetof(struct sim_options, libraries_n), 0);
    less_of(s, offsetof(struct sim_options, servers_n), 0);
    less_of(s, offsetof(struct sim_options, pages_n), 1);
    less_of(s, offsetof(struct sim_options, relays_n), 1);
    less_of(s, offsetof(struct sim_options, tabs_n), 1);
    less_of(s, offsetof(struct sim_options, spaces_n), 1);
    less_of(s, offsetof(struct sim_options, groups_n), 1);
    less_of(s, offsetof(struct sim_options, devices_n), 1);
    less_of(s, offsetof(struct sim_options, spares_n), 0);
    if (!expected) {
        less_of(s, offsetof(struct sim_options, nodes_n), 1);
    }
    if (begin(s)->options.same_chance) {
        s->trial->options.same_chance = false;
        (void)try_it(s);
    }
    if (begin(s)->options.disaster != SIM_DISASTER_OFF) {
        s->trial->options.disaster = SIM_DISASTER_OFF;
        (void)try_it(s);
    }
    begin(s)->options.changes = false;
    (void)try_it(s);
    if (begin(s)->options.access_us > 0) {
        s->trial->options.access_us = 0;
        (void)try_it(s);
    }
    if (begin(s)->options.buffers_n > 0) {
        s->trial->options.buffers_n = 0;
        (void)try_it(s);
    }
    if (begin(s)->options.refusals_ppm > 0) {
        s->trial->options.refusals_ppm = 0;
        (void)try_it(s);
    }
    begin(s)->options.drift_ppm = 0;
    (void)try_it(s);
    begin(s)->options.read_bytes = 0;
    (void)try_it(s);
    begin(s)->options.lease_reads = false;
    (void)try_it(s);
    if (begin(s)->options.priorities) {
        s->trial->options.priorities = false;
        (void)try_it(s);
    }
    if (begin(s)->swarm) {
        s->trial->swarm = false;
        (void)try_it(s);
    }
}

/* Rounds times to whole seconds, else tenths, else hundredths, for readers. */
static void rounder_times(struct shrinking *s)
{
    static const uint64_t units[] = {SIM_S, SIM_S / 10, SIM_S / 100};
    for (uint32_t i = 0; i < s->best->n; i++) {
        const bool written = s->best->at[i].line != NULL;
        for (size_t u = 0; u < countof(units) && !written && !time_is_up(s);
             u++) {
            struct tale *t = begin(s);
            uint64_t *at = &t->at[i].action.at_us;
            uint64_t to = (*at + units[u] / 2) / units[u] * units[u];
            if (to == *at) {
                break;
            }
            *at = to;
            if (try_it(s)) {
                break;
            }
        }
    }
}

static void shrink_all(struct shrinking *s)
{
    uint32_t before = UINT32_MAX;
    while (s->best->n < before && !time_is_up(s)) {
        before = s->best->n;
        cut_off(s);
        fewer_parts(s);
        simpler_options(s);
    }
    rounder_times(s);
}

/* --- start ---------------------------------------------------------------- */

/* Notes when each step begins, to drop those after the failure. */
static void take_lines(struct shrinking *s, const struct sim_plan *plan)
{
    const struct scenario *told = plan->scenario;
    const char *line = s->options->text;
    uint32_t number = 1;
    struct tale *t = s->trial;
    *t = (struct tale){.options = plan->options,
                       .core = told->core,
                       .settles = told->settles,
                       .swarm = told->swarm};
    for (uint32_t i = 0; i < told->steps_n; i++) {
        const struct step *step = &told->steps[i];
        for (; number < step->line; number++) {
            line += strcspn(line, "\n") + 1;
        }
        t->at[t->n++] = (struct shrink_part){.line = line,
                                             .number = number,
                                             .step = step,
                                             .action = {.at_us = step->at_us}};
    }
}

static void take_record(struct shrinking *s, const struct sim_plan *plan)
{
    const struct sim_record *r = plan->record;
    struct tale *t = s->trial;
    *t = (struct tale){.options = plan->options,
                       .settles = !plan->options.safety_only};
    t->options.chaos_us += subject_boot_us(&t->options);
    for (uint32_t i = 0; i < r->n; i++) {
        if (r->at[i].verb == SIM_HEAL) {
            t->core = (uint64_t)r->at[i].v;
            break; /* the phases of the run follow by themselves */
        }
        t->at[t->n++] = (struct shrink_part){.action = r->at[i]};
    }
    if (t->core == 0) {
        t->core = (2ull << (t->options.nodes_n + t->options.spares_n)) - 2;
    }
}

/* False: the run passes. */
static bool take_run(struct shrinking *s)
{
    struct sim_plan plan;
    swarm_plan(s->options->scenario, s->options->seed, &plan);
    plan.record = swarm_shared(sizeof *plan.record);
    swarm_one(&plan, &s->out->failure);
    tally_alone(plan.scenario, &s->out->failure);
    s->wanted = s->out->failure.failure;
    if (plan.scenario != NULL) {
        take_lines(s, &plan);
    } else {
        take_record(s, &plan);
    }
    s->out->steps_before = s->trial->n;
    return s->wanted.verdict == SIM_UNSAFE || s->wanted.verdict == SIM_NOT_LIVE;
}

/* Writes the scenario with the result at its top. */
static char *final_text(struct shrinking *s)
{
    const struct sim_failure *f = &s->out->failure.failure;
    char *text = malloc(TEXT_BYTES + 1024);
    ASSERT(text != NULL);
    tell(s, s->best);
    (void)snprintf(text, TEXT_BYTES + 1024,
                   "# %s: %s\n"
                   "# Made smaller from seed %llu: %u of %u steps, in %u "
                   "runs.\n%s",
                   f->invariant, f->text, (unsigned long long)s->options->seed,
                   s->best->n, s->out->steps_before, s->out->runs,
                   s->text + strlen(FOUND_LINES));
    return text;
}

enum shrink_result shrink_run(const struct shrink *options, struct shrunk *out)
{
    /* static, because a process shrinks only one seed */
    static struct tale best;
    static struct tale trial;
    static struct scenario told;
    static char text[TEXT_BYTES];
    struct shrinking s = {.options = options,
                          .out = out,
                          .best = &best,
                          .trial = &trial,
                          .scenario = &told,
                          .text = text};
    enum shrink_result result = SHRINK_PASSES;
    *out = (struct shrunk){.runs = 0};
    s.until_ms = clock_ms() + options->seconds * 1000;
    if (take_run(&s)) {
        result = try_it(&s) ? SHRINK_DONE : SHRINK_NOT_TOLD;
    }
    if (result == SHRINK_DONE) {
        shrink_all(&s);
        out->steps_after = s.best->n;
        out->text = final_text(&s);
    }
    return result;
}
