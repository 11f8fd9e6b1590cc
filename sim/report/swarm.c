#include "sim/report/swarm.h"

#include <errno.h>
#include <malloc.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "sim/chaos/subject.h"

/* One seed in this many runs twice and must give the same result. The second
 * run is in a new program, with other addresses, another heap, and other bytes
 * in uninitialized memory. */
#define TWICE_EVERY 50u
/* limit of processor time for a run in a swarm, so that one that hangs doesn't
 * block it */
#define RUN_SECONDS_MAX 600u
#define SAY_EVERY_MS    5000
#define PERTURB         "165"
#define GAP_BYTES       12345u
/* Beyond so many failures, only the first of each kind is printed. */
#define PRINTED_FAILURES_MAX 20u
/* runs rarely need more than half of this */
#define HEAP_BYTES      (128u << 20)
#define HUGE_PAGE_BYTES ((size_t)2 << 20)

static uint64_t clock_ms(void)
{
    struct timespec t;
    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

void *swarm_shared(size_t bytes)
{
    void *at = mmap(NULL, bytes, PROT_READ | PROT_WRITE,
                    MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    ASSERT(at != MAP_FAILED);
    return at;
}

void swarm_plan(const struct scenario *scenario, uint64_t seed,
                struct sim_plan *out)
{
    *out = (struct sim_plan){.scenario = scenario};
    if (scenario == NULL) {
        subject_draw(seed, &out->options);
    } else {
        out->options = scenario->options;
        out->options.seed = seed;
    }
}

/* --- signals -------------------------------------------------------------- */

static const int ends[] = {SIGINT, SIGTERM, SIGHUP};
static volatile sig_atomic_t told; /* the signal that came; 0: none */

static void on_signal(int signal_n)
{
    told = signal_n;
}

/* Makes signals interrupt waiting, so that temporary files get removed. Ignored
 * signals stay ignored, for nohup. */
static void hear_signals(void)
{
    const struct sigaction action = {.sa_handler = on_signal};
    for (size_t i = 0; i < countof(ends); i++) {
        struct sigaction before;
        int rc = sigaction(ends[i], NULL, &before);
        if (rc == 0 && before.sa_handler != SIG_IGN) {
            rc = sigaction(ends[i], &action, NULL);
        }
        ASSERT(rc == 0);
    }
}

/* Called in a run's process: it ignores Ctrl-C, and ends when its parent ends
 * it or dies. */
static void end_with_parent(pid_t parent)
{
    for (size_t i = 0; i < countof(ends); i++) {
        (void)signal(ends[i], SIG_IGN);
    }
    int rc = prctl(PR_SET_PDEATHSIG, SIGKILL);
    ASSERT(rc == 0);
    if (getppid() != parent) {
        _exit(1); /* the parent has ended already */
    }
}

/* True: a child ended. False: none is left, or a signal came. */
static bool wait_for(pid_t *out_pid, int *out_status)
{
    do {
        *out_pid = told != 0 ? -1 : waitpid(-1, out_status, 0);
    } while (*out_pid < 0 && told == 0 && errno == EINTR);
    return *out_pid > 0;
}

static void end_run(pid_t pid)
{
    (void)kill(pid, SIGKILL);
    while (waitpid(pid, NULL, 0) < 0 && errno == EINTR) {
    }
}

/* --- second run ----------------------------------------------------------- */

/* Memory shared by both programs. */
struct again {
    struct sim_options options;
    bool told;
    struct scenario scenario;
    struct sim_result result;
};

static struct again *map_again(int fd)
{
    void *at = mmap(NULL, sizeof(struct again), PROT_READ | PROT_WRITE,
                    MAP_SHARED, fd, 0);
    ASSERT(at != MAP_FAILED);
    return at;
}

int swarm_again(const char *fd)
{
    struct again *a = map_again((int)strtol(fd, NULL, 10));
    const struct sim_plan plan = {.options = a->options,
                                  .scenario = a->told ? &a->scenario : NULL};
    /* Shifts addresses, in case the system doesn't randomize them. */
    void *gap = malloc(GAP_BYTES);
    (void)swarm_shared(GAP_BYTES);
    sim_run(&plan, &a->result);
    free(gap);
    return 0;
}

/* Replaces the process; doesn't return. */
static void become_again(int fd)
{
    char text[16];
    (void)snprintf(text, sizeof text, "%d", fd);
    (void)setenv("MALLOC_PERTURB_", PERTURB, 1);
    (void)execl("/proc/self/exe", program_invocation_name, SWARM_AGAIN, text,
                NULL);
    _exit(127);
}

/* --- one run -------------------------------------------------------------- */

static void limit_time(void)
{
    struct rlimit limit;
    int rc = getrlimit(RLIMIT_CPU, &limit);
    if (rc == 0 && limit.rlim_cur > RUN_SECONDS_MAX) {
        limit.rlim_cur = RUN_SECONDS_MAX;
        rc = setrlimit(RLIMIT_CPU, &limit);
    }
    ASSERT(rc == 0);
}

/* Each run is a new process. Getting memory in steps of 4,096 bytes would take
 * a tenth of its time, so request the heap at once, in huge pages. Without
 * those, it's only slower. */
static void make_heap(void)
{
    (void)mallopt(M_MMAP_THRESHOLD, 2 * HEAP_BYTES);
    (void)mallopt(M_TRIM_THRESHOLD, 2 * HEAP_BYTES);
    char *heap = malloc(HEAP_BYTES);
    if (heap != NULL) {
        const size_t skip = HUGE_PAGE_BYTES - (uintptr_t)heap % HUGE_PAGE_BYTES;
        (void)madvise(heap + skip, HEAP_BYTES - HUGE_PAGE_BYTES, MADV_HUGEPAGE);
    }
    free(heap);
}

static void prepare(const struct sim_plan *plan, struct sim_result *out)
{
    memset(out, 0, sizeof *out);
    /* The result if the process dies without one. */
    out->options = plan->options;
    out->failure.verdict = SIM_UNSAFE;
    (void)snprintf(out->failure.invariant, sizeof out->failure.invariant,
                   "CRASH");
}

/* `fd` -1: run in this program. Otherwise start another one, which reads the
 * plan from `fd`. */
static pid_t begin(const struct sim_plan *plan, bool one_of_many, int fd,
                   struct sim_result *out)
{
    const pid_t parent = getpid();
    prepare(plan, out);
    (void)fflush(NULL);
    pid_t pid = fork();
    ASSERT(pid >= 0);
    if (pid == 0) {
        end_with_parent(parent);
        if (one_of_many) {
            limit_time();
        }
        if (fd >= 0) {
            become_again(fd);
        }
        make_heap();
        sim_run(plan, out);
        _exit(0);
    }
    return pid;
}

/* The run may have set its result and then crashed during cleanup. */
static void end(struct sim_result *r, int status)
{
    struct sim_failure *f = &r->failure;
    if (WIFSIGNALED(status) && WTERMSIG(status) == SIGXCPU) {
        f->verdict = SIM_UNDECIDED;
        (void)snprintf(f->invariant, sizeof f->invariant, "TIME");
        (void)snprintf(f->text, sizeof f->text,
                       "the run exceeded its processor time: it got "
                       "to %.1f s",
                       (double)r->reached_us / 1e6);
        return;
    }
    if (WIFSIGNALED(status)) {
        (void)snprintf(f->text, sizeof f->text, "the run ended by signal %d",
                       WTERMSIG(status));
    } else if (status != 0 && f->verdict == SIM_PASS) {
        (void)snprintf(f->text, sizeof f->text, "the run ended with code %d",
                       WEXITSTATUS(status));
    } else {
        return;
    }
    f->verdict = SIM_UNSAFE;
    (void)snprintf(f->invariant, sizeof f->invariant, "CRASH");
}

/* Prints progress until the run ends or a signal comes. Without pidfd_open(),
 * on old kernels, prints nothing. */
static void say_how_far(pid_t pid, const struct sim_result *r)
{
    const uint64_t began_ms = clock_ms();
    struct pollfd run = {.fd = (int)syscall(SYS_pidfd_open, pid, 0),
                         .events = POLLIN};
    while (run.fd >= 0 && told == 0 && poll(&run, 1, SAY_EVERY_MS) == 0) {
        (void)fprintf(stderr, "baton-sim: %.1f s simulated after %.0f s\n",
                      (double)r->reached_us / 1e6,
                      (double)(clock_ms() - began_ms) / 1e3);
    }
    if (run.fd >= 0) {
        (void)close(run.fd);
    }
}

void swarm_one(const struct sim_plan *plan, struct sim_result *out)
{
    struct sim_result *r = swarm_shared(sizeof *r);
    int status = 0;
    struct sim_plan thorough = *plan;
    thorough.options.linear = true; /* a single run may take more time */
    hear_signals();
    pid_t pid = begin(&thorough, false, -1, r);
    pid_t ended = 0;
    if (!plan->log) {
        say_how_far(pid, r);
    }
    if (!wait_for(&ended, &status)) {
        end_run(pid);
        exit(128 + told);
    }
    end(r, status);
    *out = *r;
    (void)munmap(r, sizeof *r);
}

/* --- many runs ------------------------------------------------------------ */

struct job {
    pid_t pid; /* 0: free */
    uint64_t seed;
    uint64_t hash; /* result of the first run; 0: this is the first one */
    int fd;        /* for the second run */
    struct again *again;
};

struct going {
    const struct swarm *swarm;
    struct swarm_result *out;
    struct sim_result *results; /* one per job */
    struct job jobs[SWARM_JOBS_MAX];
    uint64_t next;
    bool all; /* the last seed was started */
    uint64_t began_ms;
    uint64_t said_ms;
    uint64_t cpu_us; /* of the runs that have ended */
};

/* Returns the CPU time of the run that ended last. */
static uint64_t take_cpu_us(struct going *g)
{
    struct rusage used;
    const int rc = getrusage(RUSAGE_CHILDREN, &used);
    ASSERT(rc == 0);
    const uint64_t before_us = g->cpu_us;
    g->cpu_us =
        (uint64_t)(used.ru_utime.tv_sec + used.ru_stime.tv_sec) * SIM_S +
        (uint64_t)(used.ru_utime.tv_usec + used.ru_stime.tv_usec);
    return g->cpu_us - before_us;
}

/* Prints the failure immediately, as the summary may be hours away. */
static void say_failure(const struct swarm *s, const struct sim_result *r)
{
    const struct sim_failure *f = &r->failure;
    if (s->progress) {
        (void)fprintf(stderr, "baton-sim: seed %llu %s: %s: %s\n",
                      (unsigned long long)r->options.seed,
                      f->verdict == SIM_VACUOUS ? "says nothing" : "fails",
                      f->invariant, f->text);
    }
}

/* Compares the results of both runs. */
static void compare(struct swarm_result *out, struct job *job)
{
    ASSERT(job->again != NULL);
    const uint64_t hash = job->again->result.trace_hash;
    if (job->hash != hash) {
        out->not_deterministic++;
        if (out->unsteady.seed == 0 || job->seed < out->unsteady.seed) {
            out->unsteady.seed = job->seed;
            out->unsteady.hashes[0] = job->hash;
            out->unsteady.hashes[1] = hash;
        }
    }
    (void)munmap(job->again, sizeof *job->again);
    (void)close(job->fd);
    job->hash = 0;
}

/* True if the seed must run a second time. */
static bool finished(struct going *g, struct job *job, struct sim_result *r)
{
    struct swarm_result *out = g->out;
    const uint64_t cpu_us = take_cpu_us(g);
    job->pid = 0;
    if (job->hash != 0) {
        compare(out, job);
        return false;
    }
    mix_add(&out->mix, &r->options, cpu_us);
    tally_vacuous(g->swarm->scenario, r);
    const uint64_t failed_before = out->failed;
    const bool first_of_kind = tally_take(out, r, g->swarm->scenario);
    /* Different bugs can break the same rule, so each seed may be needed. */
    if (first_of_kind ||
        (out->failed > failed_before && out->failed <= PRINTED_FAILURES_MAX)) {
        say_failure(g->swarm, r);
    }
    job->hash = r->trace_hash;
    return job->seed % TWICE_EVERY == 0 && r->failure.verdict == SIM_PASS;
}

static void begin_job(struct going *g, uint32_t i)
{
    struct sim_plan plan;
    swarm_plan(g->swarm->scenario, g->jobs[i].seed, &plan);
    g->jobs[i].pid = begin(&plan, true, -1, &g->results[i]);
}

static void begin_again(struct going *g, struct job *job)
{
    const struct scenario *scenario = g->swarm->scenario;
    struct sim_plan plan;
    swarm_plan(scenario, job->seed, &plan);
    job->fd = memfd_create("baton-sim", 0);
    ASSERT(job->fd >= 0);
    const int rc = ftruncate(job->fd, sizeof *job->again);
    ASSERT(rc == 0);
    job->again = map_again(job->fd);
    job->again->options = plan.options;
    job->again->told = scenario != NULL;
    if (scenario != NULL) {
        job->again->scenario = *scenario;
    }
    job->pid = begin(&plan, true, job->fd, &job->again->result);
}

static void start_one(struct going *g, uint32_t i)
{
    const struct swarm *s = g->swarm;
    bool over = s->seconds > 0 && clock_ms() - g->began_ms >= s->seconds * 1000;
    if (!g->all && !over) {
        g->jobs[i] = (struct job){.seed = g->next};
        g->all = g->next++ == s->to;
        begin_job(g, i);
    }
}

/* Prints every five seconds at first, then once a minute, since some swarms run
 * all night. */
static void say_progress(struct going *g)
{
    uint64_t now = clock_ms();
    uint64_t pause_ms = now < g->began_ms + 60000 ? 5000 : 60000;
    if (!g->swarm->progress || now < g->said_ms + pause_ms) {
        return;
    }
    g->said_ms = now;
    (void)fprintf(stderr,
                  "baton-sim: %llu seeds, %llu failed, %.1f simulated hours in "
                  "%.0f s\n",
                  (unsigned long long)g->out->seeds,
                  (unsigned long long)g->out->failed,
                  (double)g->out->simulated_us / 3.6e9,
                  (double)(now - g->began_ms) / 1e3);
}

/* Ends the remaining runs after a signal. */
static void end_jobs(struct going *g)
{
    for (uint32_t i = 0; i < g->swarm->jobs; i++) {
        if (g->jobs[i].pid != 0) {
            end_run(g->jobs[i].pid);
            g->jobs[i].pid = 0;
        }
    }
}

static void look_for_missing(const struct swarm *s, struct swarm_result *out)
{
    if (s->scenario != NULL) {
        tally_reached(out, s->scenario);
    } else if (s->covered) {
        tally_covered(out);
    }
}

void swarm_run(const struct swarm *s, struct swarm_result *out)
{
    struct going g = {.swarm = s, .out = out, .next = s->from};
    ASSERT(s->jobs >= 1 && s->jobs <= SWARM_JOBS_MAX);
    memset(out, 0, sizeof *out);
    g.began_ms = clock_ms();
    (void)take_cpu_us(&g); /* a shell may have left its children's time */
    g.said_ms = g.began_ms;
    g.results = swarm_shared(s->jobs * sizeof *g.results);
    hear_signals();
    for (uint32_t i = 0; i < s->jobs; i++) {
        start_one(&g, i);
    }
    int status = 0;
    pid_t pid = 0;
    while (wait_for(&pid, &status)) {
        for (uint32_t i = 0; i < s->jobs; i++) {
            if (g.jobs[i].pid != pid) {
                continue;
            }
            end(&g.results[i], status);
            if (finished(&g, &g.jobs[i], &g.results[i])) {
                begin_again(&g, &g.jobs[i]);
            } else {
                start_one(&g, i);
            }
        }
        say_progress(&g);
    }
    end_jobs(&g);
    out->real_ms = clock_ms() - g.began_ms;
    out->stopped_by = (uint32_t)told;
    if (told == 0) {
        look_for_missing(s, out);
    }
    if (out->worst == SIM_PASS && out->vacuous == out->seeds) {
        out->worst = SIM_VACUOUS; /* no run tested anything */
    }
    (void)munmap(g.results, s->jobs * sizeof *g.results);
}
