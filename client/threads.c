/* The threads of libbaton. The simulator replaces this file. */
#include <signal.h>
#include <stdio.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "client/client.h"
#include "client/loop.h"
#include "client/sessions/leases.h"

/* poll() doesn't count the time that the machine sleeps, but the right to lead
 * does. So a timer on the lease's clock wakes us. */
static void set_alarm(struct baton *b)
{
    const uint64_t at_ms = lease_next_ms(b);
    if (at_ms == b->alarm_ms) {
        return;
    }
    b->alarm_ms = at_ms;
    struct itimerspec at = {0}; /* off */
    if (at_ms != UINT64_MAX) {
        at.it_value.tv_sec = (time_t)(at_ms / 1000);
        at.it_value.tv_nsec = (long)(at_ms % 1000) * 1000000;
    }
    int rc = timerfd_settime(b->alarm_fd, TFD_TIMER_ABSTIME, &at, NULL);
    ASSERT(rc == 0);
}

static void *loop_run(void *baton)
{
    struct baton *b = baton;
    (void)pthread_mutex_lock(&b->lock);
    while (!b->stopping) {
        int wait_ms = loop_work(b);
        set_alarm(b);
        (void)pthread_mutex_unlock(&b->lock);
        link_loop_flush(b->loop);
        link_loop_wait(b->loop, wait_ms);
        (void)pthread_mutex_lock(&b->lock);
        if (loop_take(b)) {
            events_await_fetching(b);
        }
    }
    (void)pthread_mutex_unlock(&b->lock);
    return NULL;
}

static void stop_loop(struct baton *b)
{
    link_loop_set_alarm(b->loop, -1);
    link_loop_close(b->loop);
    if (b->alarm_fd >= 0) {
        (void)close(b->alarm_fd);
    }
}

static bool start_threads(struct baton *b)
{
    const bool tells = b->options.on_lost != NULL;
    if (tells && pthread_create(&b->losses_thread, NULL, losses_run, b) != 0) {
        return false;
    }
    if (pthread_create(&b->thread, NULL, loop_run, b) == 0) {
        return true;
    }
    if (tells) {
        losses_end(b);
        (void)pthread_join(b->losses_thread, NULL);
    }
    return false;
}

/* Starts our threads and the transport's with all signals blocked; signals
 * belong to the program. */
bool loop_start(struct baton *b, const struct link_loop_options *options,
                char *error, size_t error_bytes)
{
    sigset_t all;
    sigset_t before;
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    b->loop = link_loop_open(options, error, error_bytes);
    bool started = b->loop != NULL;
    if (started) {
        b->alarm_fd = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC);
        link_loop_set_alarm(b->loop, b->alarm_fd);
        started = b->alarm_fd >= 0 && start_threads(b);
        if (!started) {
            (void)snprintf(error, error_bytes, "can't start a thread or timer");
            stop_loop(b);
        }
    }
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    return started;
}

void loop_stop(struct baton *b)
{
    (void)pthread_mutex_lock(&b->lock);
    b->stopping = true;
    (void)pthread_mutex_unlock(&b->lock);
    link_loop_wake(b->loop);
    (void)pthread_join(b->thread, NULL);
    if (b->options.on_lost != NULL) {
        losses_end(b);
        (void)pthread_join(b->losses_thread, NULL);
    }
    stop_loop(b);
}
