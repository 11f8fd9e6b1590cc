/* store_open.c - opens and closes a store: its directory, files and threads. */
#include "store/store_inner.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

/* --- opening -------------------------------------------------------------- */

static void destroy(struct store *s)
{
    store_cipher_close(&s->cipher);
    free(s->boot_config);
    free(s->boot_erasures);
    free(s->boot_walk.buffer.data);
    free(s->rows_walk.buffer.data);
    free(s->gather.data);
    free(s->lasting.data);
    free(s->compressed.data);
    free(s->encrypted.data);
    if (s->handed != NULL) {
        store_read_free(s->handed);
    }
    struct store_reads *lists[] = {&s->asked, &s->answered, &s->spare};
    for (size_t i = 0; i < countof(lists); i++) {
        struct store_read *read;
        while ((read = store_reads_pop(lists[i])) != NULL) {
            store_read_free(read);
        }
    }
    if (s->env != NULL) {
        mdb_env_close(s->env);
    }
    store_tape_fini(&s->tapes[0]);
    store_tape_fini(&s->tapes[1]);
    if (s->seal != NULL) {
        (void)munmap(s->seal, STORE_JOURNAL_SEAL_BYTES);
    }
    if (s->journal_fd >= 0) {
        (void)close(s->journal_fd);
    }
    if (s->lock_fd >= 0) {
        (void)close(s->lock_fd);
    }
    if (s->dir_fd >= 0) {
        (void)close(s->dir_fd);
    }
    (void)pthread_cond_destroy(&s->work);
    (void)pthread_cond_destroy(&s->moves);
    (void)pthread_cond_destroy(&s->done);
    (void)pthread_mutex_destroy(&s->lock_memory);
    (void)pthread_mutex_destroy(&s->wake_lock);
    free(s->dir);
    free(s);
}

static uint64_t slack_bytes(const struct store_options *options)
{
    const uint64_t percent = options->rows_percent;
    return percent == 0 ? STORE_SLACK_BYTES
                        : min_u64(STORE_SLACK_BYTES,
                                  STORE_SLACK_MIN_BYTES +
                                      STORE_SLACK_BYTES / 100 * percent);
}

uint64_t store_queues_bytes(const struct store_options *options)
{
    return 2 * (options->queue_bytes_max * 2 + slack_bytes(options));
}

static struct store *make(const struct store_options *options)
{
    struct store *s = calloc(1, sizeof(*s));
    if (s == NULL) {
        return NULL;
    }
    s->dir_fd = -1;
    s->lock_fd = -1;
    s->journal_fd = -1;
    s->options = *options;
    s->batch = 1;
    s->lock = &s->lock_memory;
    pthread_condattr_t attr;
    /* Timed waits use the monotonic clock, which can't be set. */
    if (pthread_mutex_init(&s->lock_memory, NULL) != 0 ||
        pthread_mutex_init(&s->wake_lock, NULL) != 0 ||
        pthread_condattr_init(&attr) != 0 ||
        pthread_condattr_setclock(&attr, CLOCK_MONOTONIC) != 0 ||
        pthread_cond_init(&s->work, NULL) != 0 ||
        pthread_cond_init(&s->moves, NULL) != 0 ||
        pthread_cond_init(&s->done, &attr) != 0) {
        free(s);
        return NULL;
    }
    (void)pthread_condattr_destroy(&attr);
    s->dir = strdup(options->dir);
    uint64_t tape = store_queues_bytes(options) / countof(s->tapes);
    if (s->dir == NULL || store_tape_init(&s->tapes[0], tape) != 0 ||
        store_tape_init(&s->tapes[1], tape) != 0) {
        destroy(s);
        return NULL;
    }
    return s;
}

static bool make_dir(struct store *s, char *error, size_t error_bytes)
{
    if (s->options.create && mkdir(s->dir, 0700) != 0 && errno != EEXIST) {
        (void)snprintf(error, error_bytes, "%s: cannot be made (%s)", s->dir,
                       strerror(errno));
        return false;
    }
    return true;
}

static bool open_dir(struct store *s, char *error, size_t error_bytes)
{
    s->dir_fd = open(s->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (s->dir_fd < 0) {
        (void)snprintf(error, error_bytes, "%s: cannot be opened (%s)", s->dir,
                       strerror(errno));
        return false;
    }
    return true;
}

static bool lock_dir(struct store *s, char *error, size_t error_bytes)
{
    uint64_t pid = 0;
    int code = 0;
    s->lock_fd = store_lock(s->dir_fd, &pid, &code);
    if (s->lock_fd >= 0) {
        return true;
    }
    if (code == 0) {
        (void)snprintf(error, error_bytes,
                       "%s: in use by process %" PRIu64
                       "; stop that one first, or use another directory",
                       s->dir, pid);
    } else {
        (void)snprintf(error, error_bytes, "%s: cannot be locked (%s)", s->dir,
                       strerror(code));
    }
    return false;
}

static bool matches(struct store *s, char *error, size_t error_bytes)
{
    const struct store_identity *id = &s->identity;
    if (id->cluster == s->options.cluster && id->node == s->options.node) {
        return true;
    }
    (void)snprintf(error, error_bytes,
                   "%s: belongs to cluster %" PRIu64 " node %" PRIu32
                   ", and not to cluster %" PRIu64 " node %" PRIu32
                   "; give this node its own directory",
                   s->dir, id->cluster, id->node, s->options.cluster,
                   s->options.node);
    return false;
}

/* The identity is written before the database. If we stop in between, the next
 * start knows that this node never promised anything. */
static bool make_identity(struct store *s, char *error, size_t error_bytes)
{
    s->identity = (struct store_identity){
        .cluster = s->options.cluster,
        .node = s->options.node,
    };
    int rc = store_random(&s->identity.incarnation);
    if (rc == 0) {
        rc = store_random(&s->identity.lineage.own);
    }
    if (rc == 0) {
        rc = store_identity_write(s->dir_fd, &s->identity);
    }
    if (rc != 0) {
        (void)snprintf(error, error_bytes,
                       "%s: the identity file cannot be written (%s)", s->dir,
                       strerror(rc));
    }
    return rc == 0;
}

/* Removes an unfinished database, which is then created again. */
static bool clear_database(struct store *s, char *error, size_t error_bytes)
{
    const char *names[] = {STORE_FILE_DATA, STORE_FILE_READERS};
    for (size_t i = 0; i < countof(names); i++) {
        if (unlinkat(s->dir_fd, names[i], 0) != 0 && errno != ENOENT) {
            (void)snprintf(error, error_bytes, "%s: %s cannot be removed (%s)",
                           s->dir, names[i], strerror(errno));
            return false;
        }
    }
    return true;
}

static bool database_there(struct store *s, char *error, size_t error_bytes)
{
    struct stat st;
    if (fstatat(s->dir_fd, STORE_FILE_DATA, &st, 0) == 0 && st.st_size > 0) {
        return true;
    }
    (void)snprintf(
        error, error_bytes,
        "%s: %s is missing or empty although this node has stored data in it: "
        "votes and acknowledged writes may be lost; "
        "move the directory away and let this node join again as a new member",
        s->dir, STORE_FILE_DATA);
    return false;
}

static bool find_identity(struct store *s, char *error, size_t error_bytes)
{
    char name[256] = "";
    int code = 0;
    switch (store_identity_find(s->dir_fd, &s->identity, name, sizeof(name),
                                &code)) {
    case STORE_FOUND_IDENTITY:
        return matches(s, error, error_bytes);
    case STORE_FOUND_NOTHING:
        if (s->options.create) {
            return true;
        }
        (void)snprintf(error, error_bytes,
                       "%s: holds no store; is it the right directory?",
                       s->dir);
        return false;
    case STORE_FOUND_FOREIGN:
        (void)snprintf(error, error_bytes,
                       "%s: has no identity file, but holds other files (%s); "
                       "use an empty directory, or put the file back",
                       s->dir, name);
        return false;
    case STORE_FOUND_DAMAGED:
        (void)snprintf(error, error_bytes,
                       "%s: the identity file is damaged; restore it, or move "
                       "the directory away and let this node join again as a "
                       "new member",
                       s->dir);
        return false;
    case STORE_FOUND_ERROR:
        break;
    }
    (void)snprintf(error, error_bytes, "%s: cannot be read (%s)", s->dir,
                   strerror(code));
    return false;
}

static bool open_files(struct store *s, char *error, size_t error_bytes)
{
    /* Checked before locking, so that a foreign directory stays untouched, and
     * again when no other process can write it. */
    if (!make_dir(s, error, error_bytes) || !open_dir(s, error, error_bytes) ||
        !find_identity(s, error, error_bytes) ||
        !lock_dir(s, error, error_bytes)) {
        return false;
    }
    s->identity = (struct store_identity){0};
    if (!find_identity(s, error, error_bytes)) {
        return false;
    }
    if (s->identity.initialised) {
        return database_there(s, error, error_bytes);
    }
    return make_identity(s, error, error_bytes) &&
           clear_database(s, error, error_bytes);
}

/* Returns why mkdir() would fail for a path that doesn't exist, or 0. */
static int why_not_made(const char *dir)
{
    char *copy = strdup(dir);
    ASSERT(copy != NULL);
    const int rc = access(dirname(copy), W_OK | X_OK) == 0 ? 0 : errno;
    free(copy);
    return rc;
}

static bool may_write(const struct store *s, char *error, size_t error_bytes)
{
    static const char *const names[] = {".",
                                        STORE_FILE_LOCK,
                                        STORE_FILE_DATA,
                                        STORE_FILE_READERS,
                                        STORE_FILE_JOURNAL,
                                        STORE_FILE_SEAL};
    for (size_t i = 0; i < countof(names); i++) {
        if (faccessat(s->dir_fd, names[i], R_OK | W_OK, 0) != 0 &&
            errno != ENOENT) {
            (void)snprintf(error, error_bytes, "%s/%s: cannot be written (%s)",
                           s->dir, i == 0 ? "" : names[i], strerror(errno));
            return false;
        }
    }
    return true;
}

bool store_check(const struct store_options *options, char *error,
                 size_t error_bytes)
{
    struct stat st;
    if (options->create && lstat(options->dir, &st) != 0) {
        const int rc = errno == ENOENT ? why_not_made(options->dir) : errno;
        (void)snprintf(error, error_bytes, "%s: cannot be made (%s)",
                       options->dir, strerror(rc));
        return rc == 0;
    }
    struct store *s = make(options);
    if (s == NULL) {
        (void)snprintf(error, error_bytes, "%s: " STORE_NO_MEMORY,
                       options->dir);
        return false;
    }
    const bool good =
        open_dir(s, error, error_bytes) &&
        find_identity(s, error, error_bytes) &&
        may_write(s, error, error_bytes) &&
        (!s->identity.initialised || (database_there(s, error, error_bytes) &&
                                      store_peek_key(s, error, error_bytes)));
    destroy(s);
    return good;
}

static int start_thread(pthread_t *out, void *(*run)(void *), struct store *s,
                        const char *name)
{
    /* It takes no signals: the program chose other threads for them. */
    sigset_t all;
    sigset_t before;
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    int rc = pthread_create(out, NULL, run, s);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (rc == 0) {
        /* Shown by debuggers and ps. Nothing depends on it. */
        (void)pthread_setname_np(*out, name);
    }
    return rc;
}

static void stop_threads(struct store *s)
{
    (void)pthread_mutex_lock(s->lock);
    s->stop = true;
    (void)pthread_cond_broadcast(&s->work);
    (void)pthread_cond_broadcast(&s->moves);
    (void)pthread_cond_broadcast(&s->done);
    (void)pthread_mutex_unlock(s->lock);
}

static bool start_threads(struct store *s, char *error, size_t error_bytes)
{
    int rc = start_thread(&s->writer, store_writer_main, s, "store");
    if (rc == 0) {
        rc = start_thread(&s->syncer, store_syncer_main, s, "journal");
        if (rc != 0) {
            stop_threads(s);
            (void)pthread_join(s->writer, NULL);
        }
    }
    if (rc != 0) {
        (void)snprintf(error, error_bytes, "%s: no thread for the store (%s)",
                       s->dir, strerror(rc));
    }
    return rc == 0;
}

struct store *store_open(const struct store_options *options,
                         struct store_boot *out_boot, char *error,
                         size_t error_bytes)
{
    ASSERT(options->dir != NULL);
    ASSERT(options->node != 0);
    ASSERT(error_bytes > 0);
    struct store *s = make(options);
    if (s == NULL) {
        (void)snprintf(error, error_bytes, "%s: " STORE_NO_MEMORY,
                       options->dir);
        return NULL;
    }
    struct store_boot boot;
    if (!open_files(s, error, error_bytes) ||
        !store_boot_open(s, &boot, error, error_bytes)) {
        destroy(s);
        return NULL;
    }
    s->options.keys = NULL;
    store_warm(s);
    if (!start_threads(s, error, error_bytes)) {
        destroy(s);
        return NULL;
    }
    *out_boot = boot;
    return s;
}

bool store_draw(struct store *s, const struct lineage_record *seen,
                struct lineage *out)
{
    struct store_identity next = s->identity;
    uint64_t drawn = 0;
    if (store_random(&drawn) != 0) {
        return false;
    }
    next.lineage = lineage_next(&s->identity.lineage, seen, drawn);
    if (store_identity_write(s->dir_fd, &next) != 0) {
        return false;
    }
    s->identity = next;
    *out = next.lineage;
    return true;
}

/* --- closing -------------------------------------------------------------- */

static struct timespec deadline(uint64_t timeout_ms)
{
    struct timespec until;
    (void)clock_gettime(CLOCK_MONOTONIC, &until);
    uint64_t ns = (uint64_t)until.tv_nsec + timeout_ms % 1000 * 1000000;
    until.tv_sec += (time_t)(timeout_ms / 1000 + ns / 1000000000);
    until.tv_nsec = (long)(ns % 1000000000);
    return until;
}

/* Waits until all batches are in the journal, and then until LMDB has them,
 * too; after a failure, until no thread is busy. Call with the lock held. */
static bool wait_closed(struct store *s, uint64_t timeout_ms)
{
    const struct timespec until = deadline(timeout_ms);
    while (!s->closed && !(s->failed && s->busy == 0)) {
        if (s->stored_batch == s->committed && !s->closing) {
            s->closing = true;
            (void)pthread_cond_signal(&s->moves);
        }
        if (pthread_cond_timedwait(&s->done, s->lock, &until) == ETIMEDOUT) {
            break;
        }
    }
    return s->closed || (s->failed && s->busy == 0);
}

bool store_close(struct store *s, uint64_t timeout_ms)
{
    store_walk_end(s, &s->boot_walk);
    store_walk_end(s, &s->rows_walk);
    (void)pthread_mutex_lock(s->lock);
    bool ended = wait_closed(s, timeout_ms);
    bool ok = ended && !s->failed;
    (void)pthread_mutex_unlock(s->lock);
    stop_threads(s);
    if (!ended) {
        /* A thread hangs in the disk and can't be stopped. All memory stays
         * allocated until the process ends. */
        (void)pthread_mutex_lock(&s->wake_lock);
        s->wake_off = true;
        (void)pthread_mutex_unlock(&s->wake_lock);
        (void)pthread_detach(s->syncer);
        (void)pthread_detach(s->writer);
        return false;
    }
    (void)pthread_join(s->syncer, NULL);
    (void)pthread_join(s->writer, NULL);
    destroy(s);
    return ok;
}
