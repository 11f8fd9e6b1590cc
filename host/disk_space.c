#include "host/disk_space.h"

#include <poll.h>
#include <signal.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>

#include "host/clock.h"
#include "util/base.h"

#define LOOK_MS     2000
#define STACK_BYTES ((size_t)256 << 10)

static void *look(void *arg)
{
    struct disk_space *d = arg;
    for (;;) {
        struct statvfs disk;
        struct statfs kind;
        if (statvfs(d->path, &disk) == 0 && statfs(d->path, &kind) == 0) {
            (void)pthread_mutex_lock(&d->lock);
            d->last.free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
            d->last.size_bytes = (uint64_t)disk.f_blocks * disk.f_frsize;
            d->last.file_system = (uint32_t)kind.f_type;
            d->answered_ms = host_now_ms();
            (void)pthread_mutex_unlock(&d->lock);
        }
        (void)poll(NULL, 0, LOOK_MS);
    }
    return NULL;
}

bool disk_space_start(struct disk_space *d, const char *path)
{
    sigset_t all;
    sigset_t before;
    pthread_attr_t attributes;
    pthread_t thread;
    *d = (struct disk_space){.path = path, .answered_ms = host_now_ms()};
    (void)pthread_mutex_init(&d->lock, NULL);
    (void)pthread_attr_init(&attributes);
    (void)pthread_attr_setstacksize(&attributes, STACK_BYTES);
    (void)pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    /* Signals are for the loop's thread. */
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    const bool started = pthread_create(&thread, &attributes, look, d) == 0;
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    (void)pthread_attr_destroy(&attributes);
    return started;
}

struct disk_answer disk_space_last(struct disk_space *d)
{
    (void)pthread_mutex_lock(&d->lock);
    struct disk_answer last = d->last;
    last.age_ms = host_now_ms() - d->answered_ms;
    (void)pthread_mutex_unlock(&d->lock);
    return last;
}

void disk_space_metrics(struct disk_space *d, struct exposition *x)
{
    (void)pthread_mutex_lock(&d->lock);
    const struct metric sizes[] = {
        {"disk_free_bytes",
         "Free space on the data's disk, without root's reserve.",
         d->last.free_bytes},
        {"disk_size_bytes", "Size of the data's disk.", d->last.size_bytes},
    };
    const struct metric age = {"disk_answer_age_seconds",
                               "Time since the disk last told its free space.",
                               (host_now_ms() - d->answered_ms) * 1000};
    const bool known = d->last.size_bytes != 0;
    (void)pthread_mutex_unlock(&d->lock);
    if (known) {
        exposition_put_all(x, sizes, countof(sizes));
    }
    exposition_put_us(x, &age);
}
