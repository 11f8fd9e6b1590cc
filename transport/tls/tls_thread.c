#include "transport/tls/tls_thread.h"

#include <openssl/crypto.h>
#include <pthread.h>

#include "host/detached.h"

#define QUEUES (2 * TLS_ROLES)

static struct tls_jobs {
    pthread_mutex_t lock;
    pthread_cond_t queued;
    struct list queues[QUEUES];
    uint32_t waiting_n;
    uint32_t queue;          /* of the last job */
    struct tls_job *running; /* NULL: none, or it was cancelled */
    bool started;
} jobs = {.lock = PTHREAD_MUTEX_INITIALIZER,
          .queued = PTHREAD_COND_INITIALIZER};

static struct tls_gate {
    pthread_rwlock_t lock;
    bool closed;
} gate = {.lock = PTHREAD_RWLOCK_INITIALIZER};

/* --- fork() and exit() ---------------------------------------------------- */

/* A child has neither the thread nor the loops that wait for its jobs. */
static void in_child(void)
{
    jobs = (struct tls_jobs){.lock = PTHREAD_MUTEX_INITIALIZER,
                             .queued = PTHREAD_COND_INITIALIZER};
    gate = (struct tls_gate){.lock = PTHREAD_RWLOCK_INITIALIZER};
}

static void hold_gate(void)
{
    const int failed = pthread_rwlock_wrlock(&gate.lock);
    ASSERT(failed == 0);
}

static void close_gate(void)
{
    hold_gate();
    gate.closed = true;
    tls_gate_leave();
}

bool tls_gate_enter(void)
{
    const int failed = pthread_rwlock_rdlock(&gate.lock);
    ASSERT(failed == 0);
    if (gate.closed) {
        tls_gate_leave();
        return false;
    }
    return true;
}

void tls_gate_leave(void)
{
    const int failed = pthread_rwlock_unlock(&gate.lock);
    ASSERT(failed == 0);
}

void tls_thread_prepare(void)
{
    const int failed = pthread_atfork(hold_gate, tls_gate_leave, in_child);
    ASSERT(failed == 0);
    /* A program may call baton_close() in a handler of atexit(), and that needs
     * TLS. But if the program has used OpenSSL first, OpenSSL does free its
     * state at the exit, while our threads still run. */
    (void)OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL);
    (void)OPENSSL_atexit(close_gate);
}

/* --- the thread ----------------------------------------------------------- */

static void lock(void)
{
    const int failed = pthread_mutex_lock(&jobs.lock);
    ASSERT(failed == 0);
}

static void unlock(void)
{
    const int failed = pthread_mutex_unlock(&jobs.lock);
    ASSERT(failed == 0);
}

static struct tls_job *await_job(void)
{
    while (jobs.waiting_n == 0) {
        (void)pthread_cond_wait(&jobs.queued, &jobs.lock);
    }
    struct list_node *first = NULL;
    while (first == NULL) {
        jobs.queue = (jobs.queue + 1) % QUEUES;
        first = list_first(&jobs.queues[jobs.queue]);
    }
    list_remove(first);
    jobs.waiting_n--;
    return LIST_OWNER(first, struct tls_job, in_queue);
}

static void *run_jobs(void *unused)
{
    (void)unused;
    lock();
    for (;;) {
        struct tls_job *job = await_job();
        jobs.running = job;
        unlock();
        job->run(job);
        lock();
        (jobs.running == job ? job->done : job->dropped)(job);
        jobs.running = NULL;
    }
    return NULL;
}

static bool start_thread(void)
{
    for (size_t i = 0; i < QUEUES; i++) {
        list_init(&jobs.queues[i]);
    }
    return detached_start(run_jobs, NULL);
}

bool tls_job_start(struct tls_job *job, enum tls_role role)
{
    ASSERT(role < TLS_ROLES);
    lock();
    jobs.started = jobs.started || start_thread();
    const bool started = jobs.started;
    if (started) {
        list_append(&jobs.queues[2 * role + job->continues], &job->in_queue);
        jobs.waiting_n++;
    }
    unlock();
    (void)pthread_cond_signal(&jobs.queued);
    return started;
}

enum tls_job_end tls_job_cancel(struct tls_job *job)
{
    enum tls_job_end end = TLS_JOB_DONE;
    lock();
    if (jobs.running == job) {
        jobs.running = NULL;
        end = TLS_JOB_RUNNING;
    } else if (list_is_in(&job->in_queue)) {
        list_remove(&job->in_queue);
        jobs.waiting_n--;
        end = TLS_JOB_REMOVED;
    }
    unlock();
    return end;
}

uint32_t tls_session_steps_n(void)
{
    lock();
    const uint32_t n = jobs.waiting_n;
    unlock();
    return n;
}
