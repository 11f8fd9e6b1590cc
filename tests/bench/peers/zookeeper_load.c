/* zookeeper_load - puts load on a ZooKeeper cluster, like `baton bench` on
 * Baton's. It prints its result as a line of JSON.
 *
 *    zookeeper_load HOST:PORT,... open|keep|leader CLIENTS PIPELINE TOTAL
 *    zookeeper_load HOST:PORT,... fill CLIENTS TOTAL
 *    zookeeper_load HOST:PORT,... succession SCOPES ROUNDS
 *    zookeeper_load HOST:PORT,... gap
 *
 *    open         creates ephemeral nodes, a session's entry each
 *    keep         the same, and keeps them until it's killed
 *    leader       sync and get, which together are linearizable
 *    fill         like keep, with many nodes in each request
 *    succession   elections by the recipe of Curator's LeaderLatch
 *    gap          the longest time without a committed write, until SIGTERM */
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>
#include <zookeeper/zookeeper.h>

#define CLIENTS_MAX 64
#define VALUE_BYTES 256
#define SESSION_MS  30000
/* The shortest that the servers allow. The client pauses for a sixtieth of it
 * when no server has accepted it. */
#define GAP_SESSION_MS 4000
#define NUMBER_MAX     100000000
#define PATH_BYTES     96
#define BATCH          250 /* nodes in a request of `fill` */
/* Between two rounds of successions, as long as etcd needs. */
#define REST_MS 150

struct run {
    bool opens;
    long from;
    long total;
    atomic_long next;
    atomic_long done;
    double *took_us; /* by request */
    pthread_mutex_t lock;
    pthread_cond_t over;
};

/* A request in flight. Its completion starts the next one in its place. */
struct slot {
    struct run *run;
    zhandle_t *handle;
    long at;
    double began_us;
};

static char value[VALUE_BYTES];

static double now_us(void)
{
    struct timespec t;
    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec * 1e6 + (double)t.tv_nsec / 1e3;
}

static void must(int rc, const char *what)
{
    if (rc != ZOK) {
        (void)fprintf(stderr, "zookeeper_load: %s: %s\n", what, zerror(rc));
        exit(1);
    }
}

static void *zeroed(long n, size_t bytes)
{
    void *memory = calloc((size_t)n, bytes);
    must(memory != NULL ? ZOK : ZSYSTEMERROR, "out of memory");
    return memory;
}

/* --- requests in a pipeline ----------------------------------------------- */

static void start(struct slot *s);

static void done(struct slot *s)
{
    struct run *r = s->run;
    r->took_us[s->at] = now_us() - s->began_us;
    if (atomic_fetch_add(&r->done, 1) + 1 == r->total) {
        (void)pthread_mutex_lock(&r->lock);
        (void)pthread_cond_signal(&r->over);
        (void)pthread_mutex_unlock(&r->lock);
    }
    start(s);
}

static void created(int rc, const char *path, const void *slot)
{
    (void)path;
    must(rc, "create");
    done((struct slot *)(uintptr_t)slot);
}

static void got(int rc, const char *data, int data_n, const struct Stat *stat,
                const void *slot)
{
    (void)data;
    (void)data_n;
    (void)stat;
    must(rc, "get");
    done((struct slot *)(uintptr_t)slot);
}

static void synced(int rc, const char *path, const void *slot)
{
    (void)path;
    (void)slot;
    must(rc, "sync");
}

static void start(struct slot *s)
{
    char path[64];
    s->at = atomic_fetch_add(&s->run->next, 1);
    if (s->at >= s->run->total) {
        return;
    }
    s->began_us = now_us();
    if (s->run->opens) {
        (void)snprintf(path, sizeof path, "/s%d-%012ld", (int)getpid(),
                       s->run->from + s->at);
        must(zoo_acreate(s->handle, path, value, VALUE_BYTES,
                         &ZOO_OPEN_ACL_UNSAFE, ZOO_EPHEMERAL, created, s),
             "create");
        return;
    }
    must(zoo_async(s->handle, "/", synced, s), "sync");
    must(zoo_aget(s->handle, "/", 0, got, s), "get");
}

/* Returns how long the run took. */
static double run(struct run *r, zhandle_t **handles, long clients,
                  long pipeline)
{
    struct slot *slots = zeroed(clients * pipeline, sizeof *slots);
    r->took_us = zeroed(r->total, sizeof *r->took_us);
    (void)pthread_mutex_init(&r->lock, NULL);
    (void)pthread_cond_init(&r->over, NULL);
    const double began_us = now_us();
    for (long i = 0; i < clients * pipeline; i++) {
        slots[i] = (struct slot){.run = r, .handle = handles[i % clients]};
        start(&slots[i]);
    }
    (void)pthread_mutex_lock(&r->lock);
    while (atomic_load(&r->done) < r->total) {
        (void)pthread_cond_wait(&r->over, &r->lock);
    }
    (void)pthread_mutex_unlock(&r->lock);
    /* The last completion may still use its slot: the process frees it. */
    return now_us() - began_us;
}

static int by_size(const void *a, const void *b)
{
    const double x = *(const double *)a;
    const double y = *(const double *)b;
    return (x > y) - (x < y);
}

static void report(double *took_us, long n, double all_us)
{
    qsort(took_us, (size_t)n, sizeof *took_us, by_size);
    (void)printf("{\"total\":%ld,\"per_second\":%.0f,\"p50_us\":%.1f,"
                 "\"p99_us\":%.1f}\n",
                 n, (double)n / all_us * 1e6, took_us[n / 2],
                 took_us[n - 1 - n / 100]);
}

/* --- sessions ------------------------------------------------------------- */

static sem_t connected;
static zhandle_t *sessions[CLIENTS_MAX];
static long sessions_n;

static void watch(zhandle_t *handle, int type, int state, const char *path,
                  void *context)
{
    (void)handle;
    (void)path;
    (void)context;
    if (type == ZOO_SESSION_EVENT && state == ZOO_CONNECTED_STATE) {
        (void)sem_post(&connected);
    }
}

static void await(sem_t *semaphore, long n, const char *what)
{
    struct timespec until;
    (void)clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += 60;
    for (long i = 0; i < n; i++) {
        must(sem_timedwait(semaphore, &until) == 0 ? ZOK : ZOPERATIONTIMEOUT,
             what);
    }
}

static void dial(const char *endpoints, long clients, int session_ms)
{
    must(clients <= CLIENTS_MAX ? ZOK : ZBADARGUMENTS, "too many clients");
    for (; sessions_n < clients; sessions_n++) {
        sessions[sessions_n] =
            zookeeper_init(endpoints, watch, session_ms, NULL, NULL, 0);
        must(sessions[sessions_n] != NULL ? ZOK : ZBADARGUMENTS, endpoints);
    }
    await(&connected, clients, "connecting");
}

/* Keeps the sessions, so that their end disturbs no later measurement. */
static void stay(void)
{
    (void)puts("kept");
    (void)fflush(stdout);
    for (;;) {
        (void)pause();
    }
}

static void pipelined(bool opens, long pipeline, long total)
{
    /* Static, because the last completions may still use them. */
    static struct run warm;
    static struct run all;
    warm = (struct run){.opens = opens, .total = total / 10};
    all = (struct run){.opens = opens, .from = warm.total, .total = total};
    if (warm.total > 0) {
        (void)run(&warm, sessions, sessions_n, pipeline);
    }
    const double all_us = run(&all, sessions, sessions_n, pipeline);
    report(all.took_us, total, all_us);
}

/* --- fill ----------------------------------------------------------------- */

struct filler {
    pthread_t thread;
    long index; /* of its session */
    long total;
};

static void *fill_some(void *argument)
{
    const struct filler *f = argument;
    char paths[BATCH][PATH_BYTES];
    zoo_op_t creates[BATCH];
    zoo_op_result_t results[BATCH];
    for (long from = f->index * BATCH; from < f->total;
         from += sessions_n * BATCH) {
        int n = 0;
        for (; n < BATCH && from + n < f->total; n++) {
            (void)snprintf(paths[n], PATH_BYTES, "/k%d-%012ld", (int)getpid(),
                           from + n);
            zoo_create_op_init(&creates[n], paths[n], value, VALUE_BYTES,
                               &ZOO_OPEN_ACL_UNSAFE, ZOO_EPHEMERAL, NULL, 0);
        }
        must(zoo_multi(sessions[f->index], n, creates, results), "multi");
    }
    return NULL;
}

static void fill(long total)
{
    struct filler fillers[CLIENTS_MAX];
    for (long i = 0; i < sessions_n; i++) {
        fillers[i] = (struct filler){.index = i, .total = total};
        int rc =
            pthread_create(&fillers[i].thread, NULL, fill_some, &fillers[i]);
        must(rc == 0 ? ZOK : ZSYSTEMERROR, "no thread");
    }
    for (long i = 0; i < sessions_n; i++) {
        (void)pthread_join(fillers[i].thread, NULL);
    }
}

/* --- succession ----------------------------------------------------------- */

/* A contender creates an ephemeral sequential node, and lists the scope's
 * nodes. It leads if its own is the first. Otherwise it watches the one before,
 * and lists them again when that is gone. */
struct latch {
    zhandle_t *handle;
    char scope[PATH_BYTES / 2];
    char node[PATH_BYTES];
    double led_us;
};

static sem_t leading;
static sem_t following;
static sem_t gone;

static void latch_check(struct latch *l);

static void latch_woken(zhandle_t *handle, int type, int state,
                        const char *path, void *latch)
{
    (void)handle;
    (void)state;
    (void)path;
    if (type == ZOO_DELETED_EVENT) {
        latch_check(latch);
    }
}

static void latch_watches(int rc, const char *data, int data_n,
                          const struct Stat *stat, const void *latch)
{
    (void)data;
    (void)data_n;
    (void)stat;
    (void)latch;
    must(rc, "watching the predecessor");
    (void)sem_post(&following);
}

static void latch_listed(int rc, const struct String_vector *names,
                         const void *latch)
{
    struct latch *l = (struct latch *)(uintptr_t)latch;
    const char *own = strrchr(l->node, '/') + 1;
    const char *before = "";
    char path[PATH_BYTES];
    must(rc, "children");
    for (int i = 0; i < names->count; i++) {
        const char *name = names->data[i];
        if (strcmp(name, own) < 0 && strcmp(name, before) > 0) {
            before = name;
        }
    }
    if (before[0] == '\0') {
        l->led_us = now_us();
        (void)sem_post(&leading);
        return;
    }
    (void)snprintf(path, sizeof path, "%s/%s", l->scope, before);
    must(zoo_awget(l->handle, path, latch_woken, l, latch_watches, l), "get");
}

static void latch_check(struct latch *l)
{
    must(zoo_aget_children(l->handle, l->scope, 0, latch_listed, l),
         "children");
}

static void latch_created(int rc, const char *path, const void *latch)
{
    struct latch *l = (struct latch *)(uintptr_t)latch;
    must(rc, "create");
    (void)snprintf(l->node, sizeof l->node, "%s", path);
    latch_check(l);
}

static void latch_deleted(int rc, const void *latch)
{
    (void)latch;
    must(rc, "delete");
    (void)sem_post(&gone);
}

static void latches_start(struct latch *latches, long n)
{
    for (struct latch *l = latches; l < latches + n; l++) {
        char path[PATH_BYTES];
        (void)snprintf(path, sizeof path, "%s/latch-", l->scope);
        must(zoo_acreate(l->handle, path, "tab", 3, &ZOO_OPEN_ACL_UNSAFE,
                         ZOO_EPHEMERAL | ZOO_SEQUENCE, latch_created, l),
             "create");
    }
}

/* Returns a session's contenders. The first session creates the scopes. */
static struct latch *latches_new(long session, long scopes)
{
    struct latch *latches = zeroed(scopes, sizeof *latches);
    for (long i = 0; i < scopes; i++) {
        struct latch *l = &latches[i];
        l->handle = sessions[session];
        (void)snprintf(l->scope, sizeof l->scope, "/election-%d-%ld",
                       (int)getpid(), i);
        if (session == 0) {
            must(zoo_create(l->handle, l->scope, "", 0, &ZOO_OPEN_ACL_UNSAFE, 0,
                            NULL, 0),
                 "create");
        }
    }
    return latches;
}

/* All leaders delete their nodes at once. A sample lasts until one successor
 * knows that it leads. Then the former leaders contend again. The warm-up has
 * many rounds without a rest, so that the JVM compiles these paths. */
static void succession(long scopes, long rounds)
{
    const long warm = 3 * rounds;
    double *took_us = zeroed(rounds * scopes, sizeof *took_us);
    double all_us = 0;
    struct latch *sides[2];
    sides[0] = latches_new(0, scopes);
    sides[1] = latches_new(1, scopes);
    latches_start(sides[0], scopes);
    await(&leading, scopes, "the first leaders");
    for (long round = 0; round < warm + rounds; round++) {
        const struct latch *leaders = sides[round % 2];
        struct latch *successors = sides[1 - round % 2];
        latches_start(successors, scopes);
        await(&following, scopes, "the successors' watches");
        (void)poll(NULL, 0, round < warm ? 0 : REST_MS);
        const double began_us = now_us();
        for (const struct latch *l = leaders; l < leaders + scopes; l++) {
            must(zoo_adelete(l->handle, l->node, -1, latch_deleted, l),
                 "delete");
        }
        await(&leading, scopes, "the successors");
        all_us += round < warm ? 0 : now_us() - began_us;
        await(&gone, scopes, "the deletions");
        for (long i = 0; i < scopes && round >= warm; i++) {
            took_us[(round - warm) * scopes + i] =
                successors[i].led_us - began_us;
        }
    }
    report(took_us, rounds * scopes, all_us);
}

/* --- gap ------------------------------------------------------------------ */

static volatile sig_atomic_t stopping;

static void stop(int number)
{
    (void)number;
    stopping = 1;
}

/* Ends with the first write that it began after SIGTERM. */
static void gap(void)
{
    (void)signal(SIGTERM, stop);
    must(zoo_set(sessions[0], "/", value, VALUE_BYTES, -1), "set");
    (void)puts("ready");
    (void)fflush(stdout);
    double last_us = now_us();
    double longest_us = 0;
    for (bool over = false; !over;) {
        const bool final = stopping != 0;
        const int rc = zoo_set(sessions[0], "/", value, VALUE_BYTES, -1);
        if (rc == ZCONNECTIONLOSS || rc == ZOPERATIONTIMEOUT) {
            continue;
        }
        must(rc, "set");
        const double at_us = now_us();
        if (at_us - last_us > longest_us) {
            longest_us = at_us - last_us;
        }
        last_us = at_us;
        over = final;
    }
    (void)printf("{\"gap_ms\":%.0f}\n", longest_us / 1e3);
}

static long number(const char *text)
{
    char *end = NULL;
    const long n = strtol(text, &end, 10);
    must(*end == '\0' && n >= 1 && n <= NUMBER_MAX ? ZOK : ZBADARGUMENTS, text);
    return n;
}

int main(int argc, char **argv)
{
    const char *work = argc > 2 ? argv[2] : "";
    const bool keeps = strcmp(work, "keep") == 0;
    const bool opens = keeps || strcmp(work, "open") == 0;
    (void)memset(value, 'x', sizeof value);
    (void)sem_init(&connected, 0, 0);
    (void)sem_init(&leading, 0, 0);
    (void)sem_init(&following, 0, 0);
    (void)sem_init(&gone, 0, 0);
    zoo_set_debug_level(0);
    if (argc == 6 && (opens || strcmp(work, "leader") == 0)) {
        dial(argv[1], number(argv[3]), SESSION_MS);
        pipelined(opens, number(argv[4]), number(argv[5]));
    } else if (argc == 5 && strcmp(work, "fill") == 0) {
        dial(argv[1], number(argv[3]), SESSION_MS);
        fill(number(argv[4]));
        stay();
    } else if (argc == 5 && strcmp(work, "succession") == 0) {
        dial(argv[1], 2, SESSION_MS);
        succession(number(argv[3]), number(argv[4]));
    } else if (argc == 3 && strcmp(work, "gap") == 0) {
        dial(argv[1], 1, GAP_SESSION_MS);
        gap();
    } else {
        (void)fprintf(stderr,
                      "usage: zookeeper_load HOST:PORT,... open|keep|leader "
                      "CLIENTS PIPELINE TOTAL | fill CLIENTS TOTAL | "
                      "succession SCOPES ROUNDS | gap\n");
        return 2;
    }
    if (keeps) {
        stay();
    }
    for (long i = 0; i < sessions_n; i++) {
        (void)zookeeper_close(sessions[i]);
    }
    return 0;
}
