/* tls_thread.h - the thread of a process that runs the steps of handshakes, and
 * the gate that keeps fork() and exit() from meeting a call of OpenSSL.
 *
 *    tls_job_start() --> [ two queues for each role ] --in turns--> run, done
 *
 * First steps have queues of their own. Behind all first steps of a crowd, no
 * handshake would end before the last one has begun, and all could be late.
 *
 * The thread starts with the first job, in a child of fork() again. */
#ifndef TRANSPORT_TLS_TLS_THREAD_H
#define TRANSPORT_TLS_TLS_THREAD_H

#include "transport/tls/tls_session.h"
#include "util/list.h"

struct tls_job {
    struct list_node in_queue;
    bool continues; /* it is no first step */
    void (*run)(struct tls_job *job);
    /* One of these follows `run`. Both must be short. */
    void (*done)(struct tls_job *job);
    void (*dropped)(struct tls_job *job);
};

enum tls_job_end {
    TLS_JOB_DONE,    /* `done` has returned */
    TLS_JOB_REMOVED, /* it never runs */
    TLS_JOB_RUNNING, /* it now belongs to `dropped` */
};

/* Call it once before the other functions. */
void tls_thread_prepare(void);
/* False: there is no thread. */
MUST_USE bool tls_job_start(struct tls_job *job, enum tls_role role);
/* Doesn't wait for a running job. */
MUST_USE enum tls_job_end tls_job_cancel(struct tls_job *job);

/* Put a session's calls of OpenSSL between these two. They take OpenSSL's
 * global locks, which a child would inherit without their holder, so fork()
 * waits for them. False: the process exits and OpenSSL has freed its state;
 * call neither OpenSSL nor tls_gate_leave(). A thread may enter twice. */
MUST_USE bool tls_gate_enter(void);
void tls_gate_leave(void);

#endif
