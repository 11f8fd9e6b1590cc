#include "sim/report/report.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "sim/report/arguments.h"
#include "sim/rules/cover.h"
#include "util/text/json.h"

#define LINE_BYTES 65536
#define LINE_WIDTH 80
/* a path with the words around it */
#define COMMAND_BYTES 4608

const char *report_verdict(enum sim_verdict verdict)
{
    static const char *const names[] = {"pass", "unsafe", "not live", "vacuous",
                                        "undecided"};
    return names[verdict];
}

static void print_counter(const char *name, uint64_t n, uint32_t *column)
{
    if (n > 0) {
        (void)printf("  %-27s %9llu%s", name, (unsigned long long)n,
                     ++*column % 2 == 0 ? "\n" : "");
    }
}

static void print_never(const char *name, uint64_t n, uint32_t *column)
{
    const uint32_t width = (uint32_t)strlen(name) + 1;
    if (n > 0) {
        return;
    }
    if (*column == 0 || *column + width > LINE_WIDTH) {
        (void)printf("%s", *column == 0 ? "never:" : "\n      ");
        *column = 6;
    }
    (void)printf(" %s", name);
    *column += width;
}

/* Prints all counters that aren't 0; with `never`, also lists the others. */
static void print_coverage(const struct sim_coverage *c, bool never)
{
    const uint64_t *counters = (const uint64_t *)c;
    uint32_t column = 0;
    for (size_t i = 0; i < COVER_N; i++) {
        print_counter(cover_names[i], counters[i], &column);
    }
    (void)printf("%s", column % 2 == 0 ? "" : "\n");
    column = 0;
    for (size_t i = 0; never && i < COVER_N; i++) {
        print_never(cover_names[i], counters[i], &column);
    }
    (void)printf("%s", column == 0 ? "" : "\n");
}

static void json_coverage(struct json_writer *w, const struct sim_coverage *c)
{
    const uint64_t *counters = (const uint64_t *)c;
    json_key(w, "coverage");
    json_object_begin(w);
    for (size_t i = 0; i < COVER_N; i++) {
        json_put_number(w, cover_names[i], counters[i]);
    }
    json_object_end(w);
}

static void json_failure(struct json_writer *w, const struct sim_result *r)
{
    json_put_number(w, "seed", r->options.seed);
    json_put_text(w, "verdict", report_verdict(r->failure.verdict));
    json_put_text(w, "invariant", r->failure.invariant);
    json_put_text(w, "text", r->failure.text);
}

/* Writes a scenario line that had no effect. */
static void json_idle(struct json_writer *w, const struct step_idle *idle)
{
    json_object_begin(w);
    json_put_number(w, "line", idle->line);
    json_put_number(w, "at_ms", idle->at_us / 1000);
    json_put_text(w, "why", idle->why);
    json_object_end(w);
}

/* The commands that draw or repeat a run. */
struct commands {
    char drawn[COMMAND_BYTES];
    char again[COMMAND_BYTES];
};

static void commands_of(const char *scenario, uint64_t seed,
                        struct commands *out)
{
    const unsigned long long n = seed;
    const char *self = program_invocation_short_name;
    char what[COMMAND_BYTES - 200];
    if (scenario != NULL) {
        (void)arguments_quoted(scenario, what, sizeof what);
        (void)snprintf(out->drawn, sizeof out->drawn,
                       "%.80s draw %s --seed %llu -o seed-%llu.html", self,
                       what, n, n);
        (void)snprintf(out->again, sizeof out->again,
                       "%.80s run %s --seed %llu", self, what, n);
    } else {
        (void)snprintf(out->drawn, sizeof out->drawn,
                       "%.80s draw %llu -o seed-%llu.html", self, n, n);
        (void)snprintf(out->again, sizeof out->again, "%.80s replay %llu", self,
                       n);
    }
}

static void json_named(struct json_writer *w, const char *name,
                       const char *text)
{
    json_put_text(w, name, text);
}

static void json_commands(struct json_writer *w, const char *scenario,
                          uint64_t seed)
{
    struct commands c;
    commands_of(scenario, seed, &c);
    json_named(w, "drawn", c.drawn);
    json_named(w, "again", c.again);
}

static void print_line(struct json_writer *w, const char *line)
{
    if (json_finish(w) > 0) {
        (void)printf("%s\n", line);
    }
}

static void run_json(const struct sim_result *r, const char *scenario)
{
    static char line[LINE_BYTES];
    struct json_writer w;
    json_init(&w, line, sizeof line);
    json_object_begin(&w);
    json_failure(&w, r);
    json_named(&w, "version", BATON_VERSION);
    json_named(&w, "build", sim_build);
    json_commands(&w, scenario, r->options.seed);
    const struct {
        const char *name;
        uint64_t value;
    } numbers[] = {
        {"failed_at_ms", r->failure.at_us / 1000},
        {"nodes", r->options.nodes_n},
        {"clients", r->options.clients_n},
        {"election_ms", r->options.election_ms},
        {"ttl_ms", r->options.ttl_ms},
        {"drift_ppm", r->options.drift_ppm},
        {"simulated_ms", r->simulated_us / 1000},
        {"events", r->events_n},
        {"commits", r->commits},
        {"unavailable_ms", r->unavailable_ms},
        {"unavailable_from_ms", r->unavailable_from_us / 1000},
        {"overlap_ms", r->overlap_ms},
    };
    for (size_t i = 0; i < countof(numbers); i++) {
        json_put_number(&w, numbers[i].name, numbers[i].value);
    }
    char trace[17];
    (void)snprintf(trace, sizeof trace, "%016llx",
                   (unsigned long long)r->trace_hash);
    json_put_text(&w, "trace", trace);
    if (scenario == NULL) {
        mix_json_world(&r->options, &w);
    }
    json_key(&w, "idle");
    json_array_begin(&w);
    for (uint32_t i = 0; i < r->idle_n; i++) {
        json_idle(&w, &r->idle[i]);
    }
    json_array_end(&w);
    json_coverage(&w, &r->coverage);
    json_object_end(&w);
    print_line(&w, line);
}

static void print_again(const char *scenario, uint64_t seed)
{
    struct commands c;
    commands_of(scenario, seed, &c);
    (void)printf("\ndrawn: %s\nagain: %s\n", c.drawn, c.again);
}

static void print_idle(const struct step_idle *idle)
{
    (void)printf("line %u did nothing at %g s: %s\n", idle->line,
                 (double)idle->at_us / 1e6, idle->why);
}

void report_run(const struct sim_result *r, const char *scenario, bool json)
{
    const struct sim_options *o = &r->options;
    if (json) {
        run_json(r, scenario);
        return;
    }
    (void)printf("%s", report_verdict(r->failure.verdict));
    if (r->failure.verdict != SIM_PASS) {
        (void)printf(": %s at %.6f s: %s", r->failure.invariant,
                     (double)r->failure.at_us / 1e6, r->failure.text);
    }
    (void)printf(
        "\n\nseed %llu, baton %s (%s): %u nodes, %u clients; election %llu ms, "
        "TTL %u ms, clocks within %u ppm\n"
        "%.1f s simulated, %llu events, trace %016llx\n"
        "%llu entries committed; calls: %llu ok, %llu refused, %llu unknown\n"
        "longest without an answer %llu ms, from %.3f s on; leaders overlapped "
        "for %llu ms\n\n",
        (unsigned long long)o->seed, BATON_VERSION, sim_build, o->nodes_n,
        o->clients_n, (unsigned long long)o->election_ms, o->ttl_ms,
        o->drift_ppm, (double)r->simulated_us / 1e6,
        (unsigned long long)r->events_n, (unsigned long long)r->trace_hash,
        (unsigned long long)r->commits, (unsigned long long)r->coverage.ops_ok,
        (unsigned long long)r->coverage.ops_refused,
        (unsigned long long)r->coverage.ops_unknown,
        (unsigned long long)r->unavailable_ms,
        (double)r->unavailable_from_us / 1e6,
        (unsigned long long)r->overlap_ms);
    if (scenario == NULL) {
        mix_print_world(o);
    }
    for (uint32_t i = 0; i < r->idle_n; i++) {
        print_idle(&r->idle[i]);
    }
    (void)printf("%s", r->idle_n > 0 ? "\n" : "");
    print_coverage(&r->coverage, false);
    print_again(scenario, o->seed);
}

static double hours_a_minute(const struct swarm_result *r)
{
    return r->real_ms == 0
               ? 0.0
               : (double)r->simulated_us / 3.6e9 / ((double)r->real_ms / 6e4);
}

static const char *swarm_verdict(const struct swarm_result *r)
{
    return r->worst != SIM_UNSAFE && r->not_deterministic > 0
               ? "not deterministic"
           : r->worst != SIM_PASS ? report_verdict(r->worst)
           : r->stopped_by != 0   ? "stopped"
           : r->missing[0] != 0   ? report_verdict(SIM_VACUOUS)
                                  : report_verdict(SIM_PASS);
}

/* Returns the first result with the worst verdict; NULL: none failed. */
static const struct sim_result *worst_of(const struct swarm_result *r)
{
    for (uint32_t i = 0; i < r->kinds_n; i++) {
        if (r->kinds[i].first.failure.verdict == r->worst) {
            return &r->kinds[i].first;
        }
    }
    return NULL;
}

static void json_times(struct json_writer *w, const char *name,
                       const struct tally_time *t)
{
    json_key(w, name);
    json_object_begin(w);
    json_put_number(w, "most", t->most_ms);
    json_put_number(w, "seed", t->seed);
    json_put_number(w, "sum", t->sum_ms);
    json_object_end(w);
}

static void json_kinds(struct json_writer *w, const struct swarm_result *r)
{
    json_key(w, "failures");
    json_array_begin(w);
    for (uint32_t i = 0; i < r->kinds_n; i++) {
        json_object_begin(w);
        json_failure(w, &r->kinds[i].first);
        json_put_number(w, "seeds", r->kinds[i].seeds_n);
        json_object_end(w);
    }
    json_array_end(w);
    json_key(w, "idle");
    json_array_begin(w);
    for (uint32_t i = 0; i < r->idle_n; i++) {
        json_idle(w, &r->idle[i].first);
    }
    json_array_end(w);
}

static void swarm_json(const struct swarm_result *r, const char *scenario)
{
    static char line[LINE_BYTES];
    struct json_writer w;
    json_init(&w, line, sizeof line);
    json_object_begin(&w);
    json_put_text(&w, "verdict", swarm_verdict(r));
    json_named(&w, "version", BATON_VERSION);
    json_named(&w, "build", sim_build);
    const struct sim_result *worst = worst_of(r);
    if (worst != NULL) {
        json_commands(&w, scenario, worst->options.seed);
    }
    const struct {
        const char *name;
        uint64_t value;
    } numbers[] = {
        {"seeds", r->seeds},
        {"failed", r->failed},
        {"vacuous", r->vacuous},
        {"not_deterministic", r->not_deterministic},
        {"not_deterministic_seed", r->unsteady.seed},
        {"stopped_by", r->stopped_by},
    };
    for (size_t i = 0; i < countof(numbers); i++) {
        json_put_number(&w, numbers[i].name, numbers[i].value);
    }
    json_key(&w, "sim_hours_per_minute");
    json_hundredths(&w, (uint64_t)(hours_a_minute(r) * 100));
    json_times(&w, "unavailable_ms", &r->unavailable);
    json_times(&w, "overlap_ms", &r->overlap);
    json_kinds(&w, r);
    if (scenario == NULL) {
        mix_json(&r->mix, &w);
    }
    json_coverage(&w, &r->coverage);
    json_object_end(&w);
    print_line(&w, line);
}

/* --- swarms as text ------------------------------------------------------- */

static void print_kind(const struct tally_kind *k)
{
    const struct sim_result *f = &k->first;
    (void)printf("seed %llu %s: %s: %s\n", (unsigned long long)f->options.seed,
                 report_verdict(f->failure.verdict), f->failure.invariant,
                 f->failure.text);
    if (k->seeds_n == 1) {
        return;
    }
    (void)printf("  likewise %llu more:", (unsigned long long)k->seeds_n - 1);
    for (uint32_t i = 0; i < k->seeds_n && i < TALLY_SEEDS_MAX; i++) {
        if (k->seeds[i] != f->options.seed) {
            (void)printf(" %llu", (unsigned long long)k->seeds[i]);
        }
    }
    (void)printf("%s\n", k->seeds_n > TALLY_SEEDS_MAX ? " ..." : "");
}

/* Prints the worst first. */
static void print_kinds(const struct swarm_result *r)
{
    static const enum sim_verdict order[] = {SIM_UNSAFE, SIM_NOT_LIVE,
                                             SIM_UNDECIDED, SIM_VACUOUS};
    for (size_t v = 0; v < countof(order); v++) {
        for (uint32_t i = 0; i < r->kinds_n; i++) {
            if (r->kinds[i].first.failure.verdict == order[v]) {
                print_kind(&r->kinds[i]);
            }
        }
    }
    (void)printf("%s", r->kinds_n > 0 ? "\n" : "");
}

static void print_count(uint64_t n, const char *what)
{
    if (n > 0) {
        (void)printf(", %llu %s", (unsigned long long)n, what);
    }
}

static void print_most(const char *what, const struct tally_time *t,
                       uint64_t seeds)
{
    (void)printf("%s %llu ms", what, (unsigned long long)t->most_ms);
    if (t->most_ms > 0) {
        (void)printf(" (seed %llu), %llu ms on the average",
                     (unsigned long long)t->seed,
                     (unsigned long long)(t->sum_ms / max_u64(seeds, 1)));
    }
    (void)printf("\n");
}

static void print_sums(const struct swarm_result *r)
{
    (void)printf("%llu seeds, %llu failed", (unsigned long long)r->seeds,
                 (unsigned long long)r->failed);
    print_count(r->vacuous, "vacuous");
    print_count(r->not_deterministic, "not the same twice");
    (void)printf(
        "\n%.1f simulated hours in %.1f s: %.1f a minute; %llu events\n"
        "calls: %llu ok, %llu refused, %llu unknown\n",
        (double)r->simulated_us / 3.6e9, (double)r->real_ms / 1e3,
        hours_a_minute(r), (unsigned long long)r->events_n,
        (unsigned long long)r->coverage.ops_ok,
        (unsigned long long)r->coverage.ops_refused,
        (unsigned long long)r->coverage.ops_unknown);
    print_most("longest without an answer", &r->unavailable, r->seeds);
    print_most("leaders overlapped for", &r->overlap, r->seeds);
    (void)printf("\n");
}

static void print_idles(const struct swarm_result *r)
{
    for (uint32_t i = 0; i < r->idle_n; i++) {
        const struct tally_idle *t = &r->idle[i];
        (void)printf("in %llu of %llu seeds, such as %llu, ",
                     (unsigned long long)t->seeds_n,
                     (unsigned long long)r->seeds, (unsigned long long)t->seed);
        print_idle(&t->first);
    }
    (void)printf("%s", r->idle_n > 0 ? "\n" : "");
}

void report_swarm(const struct swarm_result *r, const char *scenario, bool json)
{
    if (json) {
        swarm_json(r, scenario);
        return;
    }
    print_kinds(r);
    print_sums(r);
    if (scenario == NULL) {
        mix_print(&r->mix);
    }
    print_idles(r);
    print_coverage(&r->coverage, scenario == NULL);
    if (r->stopped_by != 0) {
        (void)printf("\nstopped by signal %u before all was run\n",
                     r->stopped_by);
    }
    if (r->missing[0] != 0) {
        (void)printf("\n%s\n", r->missing);
    }
    if (r->not_deterministic > 0) {
        (void)printf("\nseed %llu had the trace %016llx, but in another "
                     "process to %016llx\n",
                     (unsigned long long)r->unsteady.seed,
                     (unsigned long long)r->unsteady.hashes[0],
                     (unsigned long long)r->unsteady.hashes[1]);
    }
    if (worst_of(r) != NULL) {
        print_again(scenario, worst_of(r)->options.seed);
    }
}
