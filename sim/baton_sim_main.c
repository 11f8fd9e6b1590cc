/* baton-sim - runs simulated clusters with their clients and faults, from a
 * seed or a scenario file. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "host/version.h"
#include "sim/history/recorded.h"
#include "sim/report/arguments.h"
#include "sim/report/draw.h"
#include "sim/report/report.h"
#include "sim/scenario/scenario_find.h"
#include "sim/scenario/shrink.h"
#include "sim/sweep/sweep.h"
#include "util/text/digits.h"
#include "util/text/distance.h"

enum {
    EXIT_PASS = 0,
    EXIT_UNSAFE = 1,
    EXIT_NOT_LIVE = 2,
    EXIT_VACUOUS = 3,
    EXIT_BAD_USE = 4,
    EXIT_NOT_DETERMINISTIC = 5,
};

#define ERROR_BYTES    1024
#define SHRINK_SECONDS 60

static int bad_use(const struct arguments *a, const char *text)
{
    (void)fprintf(stderr, "baton-sim: %s\nusage: baton-sim %s\n", text,
                  a->usage);
    return EXIT_BAD_USE;
}

/* Reports an error in a file, without the usage text. */
static int bad_file(const char *text)
{
    (void)fprintf(stderr, "baton-sim: %s\n", text);
    return EXIT_BAD_USE;
}

static int exit_code(enum sim_verdict verdict)
{
    return verdict == SIM_UNDECIDED ? EXIT_VACUOUS : (int)verdict;
}

/* Returns the code of the worst seed. */
static int code_of(const struct swarm_result *r)
{
    if (r->worst != SIM_UNSAFE && r->not_deterministic > 0) {
        return EXIT_NOT_DETERMINISTIC;
    }
    if (r->worst != SIM_PASS) {
        return exit_code(r->worst);
    }
    if (r->stopped_by != 0) {
        return 128 + (int)r->stopped_by;
    }
    return r->missing[0] != 0 ? EXIT_VACUOUS : EXIT_PASS;
}

/* --- the verbs ------------------------------------------------------------ */

/* Returns a first seed that earlier swarms are unlikely to have used. */
static uint64_t new_seed(void)
{
    return (uint64_t)time(NULL) % 100000000 * 1000;
}

static int swarm(const struct arguments *a)
{
    struct swarm s = {.to = UINT64_MAX,
                      .seconds = a->seconds,
                      .jobs = (uint32_t)a->jobs,
                      .progress = true,
                      .covered = a->covered};
    static struct swarm_result r;
    if (!a->has_seeds && a->seconds == 0) {
        return bad_use(
            a, "swarm needs --seeds or --seconds, or it would never end");
    }
    if (a->has_seeds) {
        s.from = a->seed_from;
        s.to = a->seed_to;
    } else {
        s.from = new_seed();
        (void)fprintf(stderr, "baton-sim: seeds from %llu on\n",
                      (unsigned long long)s.from);
    }
    swarm_run(&s, &r);
    report_swarm(&r, NULL, a->json);
    return code_of(&r);
}

static void set_log(const struct arguments *a, struct sim_plan *out)
{
    out->requests = a->requests;
    out->log = out->requests || a->log;
}

static int replay(const struct arguments *a)
{
    struct sim_plan plan;
    struct sim_result r;
    uint64_t seed = 0;
    if (a->what == NULL || !decimal_read(a->what, UINT64_MAX, &seed)) {
        return bad_use(a, "replay needs a seed, which is a number");
    }
    swarm_plan(NULL, seed, &plan);
    set_log(a, &plan);
    swarm_one(&plan, &r);
    report_run(&r, NULL, a->json);
    return exit_code(r.failure.verdict);
}

static bool read_scenario(const char *name, struct scenario *out,
                          char error[ERROR_BYTES])
{
    char path[SCENARIO_PATH];
    if (!scenario_find(name, path)) {
        (void)snprintf(error, ERROR_BYTES, "%s", path);
        return false;
    }
    return scenario_read(path, out, error, ERROR_BYTES);
}

static int run(const struct arguments *a)
{
    static struct scenario scenario;
    static struct swarm_result all;
    char error[ERROR_BYTES];
    bool json = a->json;
    if (a->what == NULL) {
        return bad_use(a,
                       "run needs a scenario: a file, or a name that baton-sim "
                       "list has");
    }
    if (!read_scenario(a->what, &scenario, error)) {
        return bad_file(error);
    }
    struct swarm s = {.scenario = &scenario,
                      .from = scenario.options.seed,
                      .to = scenario.seed_to,
                      .jobs = (uint32_t)a->jobs,
                      .progress = true};
    if (a->has_seeds) {
        s.from = a->seed_from;
        s.to = a->seed_to;
    }
    if (s.from != s.to) {
        if (a->log || a->requests) {
            return bad_use(a, "--log needs one seed: --seed N");
        }
        swarm_run(&s, &all);
        report_swarm(&all, a->what, json);
        return code_of(&all);
    }
    struct sim_plan plan;
    struct sim_result r;
    swarm_plan(&scenario, s.from, &plan);
    set_log(a, &plan);
    swarm_one(&plan, &r);
    tally_alone(&scenario, &r);
    report_run(&r, a->what, json);
    return exit_code(r.failure.verdict);
}

static int sweep(const struct arguments *a)
{
    enum sim_verdict worst = SIM_PASS;
    bool found = false;
    if ((a->log || a->requests) && !a->has_at) {
        return bad_use(a, "--log needs one latency: --at MS");
    }
    for (size_t i = 0; i < sweep_table_n; i++) {
        if (sweep_is_selected(&sweep_table[i], a->what)) {
            const enum sim_verdict verdict = sweep_run(&sweep_table[i], a);
            worst =
                worst == SIM_PASS || verdict == SIM_UNSAFE ? verdict : worst;
            found = true;
        }
    }
    if (found) {
        return exit_code(worst);
    }
    (void)fprintf(stderr,
                  "baton-sim: there is no sweep \"%.60s\"; these exist:\n",
                  a->what);
    for (size_t i = 0; i < sweep_table_n; i++) {
        (void)fprintf(stderr, "  %s\n", sweep_table[i].name);
    }
    return EXIT_BAD_USE;
}

/* Creates the first free name, to keep older files. */
static FILE *open_free(uint64_t seed, char name[64])
{
    FILE *file = NULL;
    errno = EEXIST;
    for (int n = 1; file == NULL && errno == EEXIST && n < 1000; n++) {
        (void)snprintf(name, 64, n == 1 ? "seed-%llu.scn" : "seed-%llu-%d.scn",
                       (unsigned long long)seed, n);
        file = fopen(name, "wx");
    }
    return file;
}

static bool write_file(FILE *file, const char *path, const char *text)
{
    bool ok = file != NULL && fputs(text, file) >= 0;
    if (file != NULL && fclose(file) != 0) {
        ok = false;
    }
    if (!ok) {
        (void)fprintf(stderr, "baton-sim: writing %s: %s\n", path,
                      strerror(errno));
    }
    return ok;
}

/* Reads a seed, or a scenario whose text is kept. False: failed; `error` has a
 * sentence. */
static bool what_to_shrink(const struct arguments *a, struct shrink *s,
                           char error[ERROR_BYTES])
{
    static struct scenario scenario;
    char path[SCENARIO_PATH];
    if (decimal_read(a->what, UINT64_MAX, &s->seed)) {
        return true;
    }
    if (!scenario_find(a->what, path)) {
        (void)snprintf(error, ERROR_BYTES, "%s", path);
        return false;
    }
    s->text = scenario_text(path, error, ERROR_BYTES);
    if (s->text == NULL ||
        !scenario_parse(path, s->text, &scenario, error, ERROR_BYTES)) {
        return false;
    }
    s->scenario = &scenario;
    s->seed = a->has_seeds ? a->seed_from : scenario.options.seed;
    return true;
}

static int not_shrunk(const struct arguments *a, const struct shrink *s,
                      const struct sim_failure *f, enum shrink_result why)
{
    const unsigned long long seed = s->seed;
    char what[SCENARIO_PATH] = "";
    if (why == SHRINK_PASSES) {
        const bool passes = f->verdict == SIM_PASS;
        (void)printf("seed %llu %s%s%s%s: there's nothing to make smaller%s\n",
                     seed, passes ? "passes" : "is ",
                     passes ? "" : report_verdict(f->verdict),
                     passes ? "" : ": ", passes ? "" : f->text,
                     s->scenario == NULL ? "" : "; --seed N takes another one");
        return exit_code(f->verdict);
    }
    if (s->scenario != NULL) {
        (void)arguments_quoted(a->what, what, sizeof what);
    }
    (void)printf("seed %llu fails (%s: %s), but not in the same way when its "
                 "faults run as single steps\nagain: baton-sim %s%s%s%llu\n",
                 seed, f->invariant, f->text,
                 s->scenario == NULL ? "replay " : "run ", what,
                 s->scenario == NULL ? "" : " --seed ", seed);
    return exit_code(f->verdict);
}

static bool is_same_file(const char *a, const char *b)
{
    struct stat of_a;
    struct stat of_b;
    return stat(a, &of_a) == 0 && stat(b, &of_b) == 0 &&
           of_a.st_dev == of_b.st_dev && of_a.st_ino == of_b.st_ino;
}

static int shrink(const struct arguments *a)
{
    struct shrink s = {.seconds = a->seconds > 0 ? a->seconds : SHRINK_SECONDS,
                       .progress = true};
    struct shrunk r;
    char name[64];
    char word[SCENARIO_PATH];
    char error[ERROR_BYTES];
    if (a->what == NULL) {
        return bad_use(a, "shrink needs a seed or a scenario");
    }
    if (a->out != NULL && is_same_file(a->what, a->out)) {
        return bad_use(a, "-o would overwrite the scenario itself");
    }
    if (!what_to_shrink(a, &s, error)) {
        return bad_file(error);
    }
    const enum shrink_result result = shrink_run(&s, &r);
    if (result != SHRINK_DONE) {
        return not_shrunk(a, &s, &r.failure.failure, result);
    }
    FILE *file = a->out != NULL ? fopen(a->out, "w") : open_free(s.seed, name);
    const char *path = a->out != NULL ? a->out : name;
    const bool ok = write_file(file, path, r.text);
    const bool alone = r.failure.failure.line != 0 && r.steps_after == 1;
    (void)printf("%s: %s\n%u of %u steps are enough, found in %u runs\n%s"
                 "again: baton-sim run %s%s\n",
                 r.failure.failure.invariant, r.failure.failure.text,
                 r.steps_after, r.steps_before, r.runs,
                 alone ? "this line fails although it has no effect: it may "
                         "have failed for another reason before\n"
                       : "",
                 strchr(path, '/') == NULL ? "./" : "",
                 arguments_quoted(path, word, sizeof word));
    free(r.text);
    return ok ? exit_code(r.failure.failure.verdict) : EXIT_BAD_USE;
}

/* Plans a seed's run, or one of a scenario: its first seed or the requested
 * one. False: failed; `error` has a sentence. */
static bool plan_of(const struct arguments *a, struct scenario *scenario,
                    struct sim_plan *out, char error[ERROR_BYTES])
{
    uint64_t seed = 0;
    if (decimal_read(a->what, UINT64_MAX, &seed)) {
        swarm_plan(NULL, seed, out);
        return true;
    }
    if (!read_scenario(a->what, scenario, error)) {
        return false;
    }
    swarm_plan(scenario, a->has_seeds ? a->seed_from : scenario->options.seed,
               out);
    return true;
}

/* Opens the file first, so that no long run is wasted. */
static int draw(const struct arguments *a)
{
    static struct scenario scenario;
    struct sim_plan plan;
    struct sim_result r;
    struct draw_source source = {.name = NULL};
    char path[SCENARIO_PATH];
    char error[ERROR_BYTES];
    if (a->what == NULL) {
        return bad_use(a, "draw needs a seed or a scenario");
    }
    if (a->out == NULL) {
        return bad_use(a, "draw needs -o FILE for the page");
    }
    if (!plan_of(a, &scenario, &plan, error)) {
        return bad_file(error);
    }
    if (plan.scenario != NULL && scenario_find(a->what, path)) {
        source = (struct draw_source){a->what, path};
    }
    FILE *out = fopen(a->out, "w");
    bool written = false;
    if (out != NULL) {
        plan.trace = trace_new();
        swarm_one(&plan, &r);
        tally_alone(plan.scenario, &r);
        written = draw_write(out, plan.trace, &r, &source);
        written = fclose(out) == 0 && written;
        trace_free(plan.trace);
    }
    if (!written) {
        (void)snprintf(error, sizeof error, "%s can't be written: %s", a->out,
                       strerror(errno));
        return bad_file(error);
    }
    report_run(&r, source.name, false);
    return exit_code(r.failure.verdict);
}

static void list_one(void *arg, const char *name, const char *comment)
{
    (void)arg;
    (void)printf("%-26s %s\n", name, comment);
}

static int list(const struct arguments *a)
{
    char folder[SCENARIO_PATH];
    (void)a;
    if (!scenario_folder(folder)) {
        return bad_file("the included scenarios are missing: "
                        "../share/baton/scenarios is where they belong");
    }
    scenario_each(list_one, NULL);
    return EXIT_PASS;
}

/* Checks calls recorded from real clients. */
static int judge(const struct arguments *a)
{
    static struct recorded history;
    struct recorded_verdict v;
    char error[ERROR_BYTES];
    if (a->what == NULL) {
        return bad_use(a, "judge needs a file of recorded calls");
    }
    if (!recorded_read(a->what, &history, error, sizeof error)) {
        return bad_file(error);
    }
    recorded_judge(&history, &v);
    (void)printf("%u calls on %u scopes: ", history.n, history.scopes_n);
    if (v.verdict == LINEAR_BAD) {
        (void)printf("%s isn't linearizable: %s\n", v.scope, v.text);
    } else if (v.verdict == LINEAR_UNKNOWN) {
        (void)printf("%u scopes were too complex to check\n", v.undecided);
    } else {
        (void)printf("all answers fit\n");
    }
    recorded_free(&history);
    return v.verdict == LINEAR_BAD       ? EXIT_UNSAFE
           : v.verdict == LINEAR_UNKNOWN ? EXIT_VACUOUS
                                         : EXIT_PASS;
}

/* --- main ----------------------------------------------------------------- */

static const char run_help[] =
    "A scenario describes a cluster, its clients, and the faults that happen.\n"
    "SCENARIO is a file, or a name from `baton-sim list`.\n"
    "\n"
    "Options:\n"
    "  --seed N      Run only this seed. The same seed always produces the\n"
    "                same run.\n"
    "  --seeds A..B  Run every seed from A to B.\n"
    "  --jobs J      Number of seeds to run in parallel. Default: 1\n"
    "  --log         Print each action and the nodes' logs.\n"
    "  --requests    Like --log, but also print each request.\n"
    "  --json        Print the results as JSON.\n"
    "\n"
    "Example:\n"
    "  baton-sim run chain-3-cloudflare --seed 1 --log\n";

static const char swarm_help[] =
    "Each seed generates a different test. Pass --seeds or --seconds to say\n"
    "when to stop. To investigate a seed that fails, use `baton-sim replay`.\n"
    "\n"
    "Options:\n"
    "  --seeds A..B  Run every seed from A to B.\n"
    "  --seconds N   Stop after N seconds.\n"
    "  --jobs J      Number of seeds to run in parallel. Default: 1\n"
    "  --covered     Fail if any of the situations that the simulator tracks\n"
    "                for coverage never occurred.\n"
    "  --json        Print the results as JSON.\n"
    "\n"
    "Example:\n"
    "  baton-sim swarm --seconds 60 --jobs 2\n";

static const char sweep_help[] =
    "Slows down a network link or a disk, with latencies from 0 to 10\n"
    "seconds. NAME selects one sweep or a group of sweeps. Without NAME, all\n"
    "sweeps run.\n"
    "\n"
    "Options:\n"
    "  --seed N    Shift the latencies that are tested.\n"
    "  --at MS     Test only this latency, in milliseconds.\n"
    "  --quick     Test only every fourth latency.\n"
    "  --log       Print each action and the nodes' logs.\n"
    "  --requests  Like --log, but also print each request.\n"
    "  --json      Print the results as JSON.\n"
    "\n"
    "Example:\n"
    "  baton-sim sweep browser/role\n";

static const char replay_help[] =
    "Use this to investigate a failure that `baton-sim swarm` reported.\n"
    "\n"
    "Options:\n"
    "  --log       Print each action and the nodes' logs.\n"
    "  --requests  Like --log, but also print each request.\n"
    "  --json      Print the results as JSON.\n"
    "\n"
    "Example:\n"
    "  baton-sim replay 1 --log\n";

static const char shrink_help[] =
    "Removes steps, clients, nodes and time for as long as the run still\n"
    "fails in the same way, and writes the result as a scenario file. Pass a\n"
    "seed from `baton-sim swarm`, or a scenario.\n"
    "\n"
    "Options:\n"
    "  --seed N     Seed with which the scenario fails.\n"
    "  -o FILE      File to write.\n"
    "  --seconds N  Time limit for the search. Default: 60\n"
    "\n"
    "Example:\n"
    "  baton-sim shrink ./our-outage.scn --seed 2\n";

static const char draw_help[] =
    "Pass a seed from `baton-sim swarm`, or a scenario.\n"
    "\n"
    "Options:\n"
    "  -o FILE   File to write.\n"
    "  --seed N  Seed with which to run the scenario.\n"
    "\n"
    "Example:\n"
    "  baton-sim draw chain-3-cloudflare -o run.html\n";

static const char list_help[] =
    "Prints the name and a description of each scenario. Pass a name to\n"
    "`baton-sim run`.\n";

static const char judge_help[] =
    "FILE contains calls that were recorded from the clients of a real\n"
    "cluster. The history is linearizable if a single server, handling one\n"
    "call at a time, could have given the same answers.\n";

/* What `baton-sim help` prints after the list of verbs. */
static const char overview[] =
    "The simulator runs Baton's server code with a simulated network, disks\n"
    "and clocks, and checks every invariant in every run. A seed determines\n"
    "all random choices, so you can replay any failure exactly. Run\n"
    "`baton-sim help VERB` for a command's options.\n"
    "\n"
    "Exit codes, from most to least severe:\n"
    "  1  A safety rule was violated.\n"
    "  5  The same seed produced two different runs.\n"
    "  2  A liveness rule or one of the scenario's expectations was violated.\n"
    "  3  Too little happened to prove anything, or a history was too long to\n"
    "     check.\n"
    "  4  The arguments are invalid.\n"
    "  0  All checks passed.\n"
    "\n"
    "If you run several seeds, the most severe result determines the exit\n"
    "code.\n";

struct sim_command {
    const char *name;
    const char *options; /* for arguments_read() */
    int (*run)(const struct arguments *a);
    const char *usage;
    const char *about; /* one line, without a period */
    const char *help;
};

static const struct sim_command verbs[] = {
    {"run", "WHAT --seed --seeds --jobs --json --log --requests ", run,
     "run SCENARIO [--seed N | --seeds A..B] [--jobs J] [--log] [--json]",
     "Run a scenario, such as a network partition", run_help},
    {"swarm", "--seeds --seconds --jobs --json --covered ", swarm,
     "swarm [--seeds A..B] [--seconds N] [--jobs J] [--covered] [--json]",
     "Search for bugs with random clusters, workloads and faults", swarm_help},
    {"sweep", "WHAT --seed --at --quick --json --log --requests ", sweep,
     "sweep [NAME] [--seed N] [--at MS | --quick] [--log] [--json]",
     "Measure how much work leaders complete as latency grows", sweep_help},
    {"replay", "WHAT --json --log --requests ", replay,
     "replay SEED [--log] [--json]", "Repeat one seed of a swarm exactly",
     replay_help},
    {"shrink", "WHAT -o --seconds --seed ", shrink,
     "shrink SEED|SCENARIO [--seed N] [-o FILE] [--seconds N]",
     "Reduce a failing run to a minimal scenario", shrink_help},
    {"draw", "WHAT -o --seed ", draw, "draw SEED|SCENARIO -o FILE [--seed N]",
     "Draw the timeline of a run as an HTML page", draw_help},
    {"list", "", list, "list", "List the included scenarios", list_help},
    {"judge", "WHAT ", judge, "judge FILE",
     "Check a recorded history of real calls for linearizability", judge_help},
};

static void print_usage(FILE *out)
{
    (void)fprintf(out, "baton-sim - test Baton under simulated network, disk "
                       "and crash faults\n\n");
    for (size_t i = 0; i < countof(verbs); i++) {
        (void)fprintf(out, "%s baton-sim %s\n", i == 0 ? "usage:" : "      ",
                      verbs[i].usage);
    }
    (void)fprintf(out, "\nCommands:\n");
    for (size_t i = 0; i < countof(verbs); i++) {
        (void)fprintf(out, "  %-7s %s\n", verbs[i].name, verbs[i].about);
    }
    (void)fprintf(out, "\n%s", overview);
}

static bool asks_for_help(const char *word)
{
    return strcmp(word, "help") == 0 || strcmp(word, "--help") == 0 ||
           strcmp(word, "-h") == 0;
}

static int help(const struct sim_command *v)
{
    (void)printf("usage: baton-sim %s\n\n%s.\n\n%s", v->usage, v->about,
                 v->help);
    return EXIT_PASS;
}

static const struct sim_command *verb_of(const char *name)
{
    for (size_t i = 0; i < countof(verbs); i++) {
        if (strcmp(name, verbs[i].name) == 0) {
            return &verbs[i];
        }
    }
    return NULL;
}

static int no_verb(const char *name)
{
    const struct sim_command *nearest = NULL;
    uint32_t best = 3;
    for (size_t i = 0; i < countof(verbs) && strlen(name) < 64; i++) {
        const uint32_t d = distance_of(verbs[i].name, name);
        if (d < best) {
            best = d;
            nearest = &verbs[i];
        }
    }
    (void)fprintf(stderr,
                  "baton-sim: there is no verb \"%.60s\"%s%s%s; \"baton-sim "
                  "help\" names them\n",
                  name, nearest == NULL ? "" : ": did you mean \"",
                  nearest == NULL ? "" : nearest->name,
                  nearest == NULL ? "" : "\"?");
    return EXIT_BAD_USE;
}

int main(int argc, char **argv)
{
    struct arguments a;
    if (argc < 2) {
        print_usage(stderr);
        return EXIT_BAD_USE;
    }
    if (argc == 3 && strcmp(argv[1], SWARM_AGAIN) == 0) {
        return swarm_again(argv[2]);
    }
    const bool help_of = argc > 2 && asks_for_help(argv[1]);
    const struct sim_command *v = verb_of(argv[help_of ? 2 : 1]);
    if (v != NULL && (help_of || (argc > 2 && asks_for_help(argv[2])))) {
        return help(v);
    }
    if (asks_for_help(argv[1])) {
        print_usage(stdout);
        return EXIT_PASS;
    }
    if (strcmp(argv[1], "--version") == 0) {
        (void)printf("baton-sim %s (%s) build %s\n", BATON_VERSION, sim_build,
                     version_build());
        return EXIT_PASS;
    }
    if (v == NULL) {
        return no_verb(argv[1]);
    }
    const bool good = arguments_read(argc, argv, v->options, &a);
    a.usage = v->usage;
    return good ? v->run(&a) : bad_use(&a, a.error);
}
