#include "node/backup/backup.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/resource.h>
#include <unistd.h>

#include "host/detached.h"
#include "host/system_clock.h"
#include "node/backup/backup_ask.h"
#include "node/backup/backup_folder.h"
#include "store/snapshot/snapshot_fetch.h"
#include "util/text/utf8.h"

/* The pause after a failure doubles, up to this or backup-every. */
#define RETRY_FIRST_MS 1000u
#define RETRY_MAX_MS   600000u
/* Enough for an election, and for the other nodes of a cluster that starts. */
#define PATIENCE_MIN_MS 2000u
#define PATIENCE_MAX_MS 30000u
#define SLEEP_MAX_MS    10000u /* poll() doesn't count a suspend */
#define NICE            10

struct backup_work {
    const struct config *config;
    struct node_backup_report report;
    struct backup_folder folder;
    struct backup_asker asker;
    struct snapshot_writer writer;
    bool scanned; /* the report has the last good file of earlier starts */
};

/* --- the report ----------------------------------------------------------- */

static void publish(struct backup_thread *t,
                    const struct node_backup_report *report)
{
    (void)pthread_mutex_lock(&t->lock);
    t->report = *report;
    (void)pthread_mutex_unlock(&t->lock);
    __atomic_store_n(&t->changed, true, __ATOMIC_RELEASE);
}

void backup_look(struct backup_thread *t, struct node *n)
{
    if (!__atomic_load_n(&t->changed, __ATOMIC_ACQUIRE)) {
        return;
    }
    (void)pthread_mutex_lock(&t->lock);
    __atomic_store_n(&t->changed, false, __ATOMIC_RELAXED);
    const struct node_backup_report report = t->report;
    (void)pthread_mutex_unlock(&t->lock);
    node_backup_reported(n, &report);
}

/* Keeps the first reason of an attempt. Returns false. */
__attribute__((format(printf, 2, 3))) static bool fail(struct backup_work *w,
                                                       const char *format, ...)
{
    char raw[NODE_BACKUP_ERROR_BYTES];
    va_list args;
    if (w->report.error[0] == '\0') {
        va_start(args, format);
        (void)vsnprintf(raw, sizeof raw, format, args);
        va_end(args);
        utf8_show(codec_text(raw), w->report.error, sizeof w->report.error);
    }
    return false;
}

static bool fail_folder(struct backup_work *w, const char *what, int code)
{
    return fail(w, "backup-dir %.200s %s: %s", w->config->backup_dir, what,
                strerror(code));
}

static void take_good(struct backup_work *w, const char *name,
                      const struct snapshot_summary *s)
{
    (void)snprintf(w->report.file, sizeof w->report.file, "%s", name);
    w->report.saved_ms = s->saved_ms;
    w->report.revision = s->revision;
    w->report.bytes = s->bytes;
}

/* --- one file ------------------------------------------------------------- */

static const Pb__ClientMessage *ask(void *arg, Pb__GetSnapshot *op)
{
    struct backup_work *w = arg;
    if (!backup_folder_has_space(&w->folder)) {
        (void)fail(w,
                   "backup-dir %.200s is on the data's disk, which is nearly "
                   "full: make room, or use another disk",
                   w->config->backup_dir);
        return NULL;
    }
    const Pb__ClientMessage *m = backup_ask(&w->asker, op);
    if (m == NULL) {
        (void)fail(w, "%s", w->asker.error);
    }
    return m;
}

static void write_head(struct backup_work *w, const Pb__SnapshotChunk *first,
                       uint64_t saved_ms)
{
    char name[NAME_BYTES_MAX + 1];
    char version[] = BATON_VERSION;
    Pb__SnapshotHead head = PB__SNAPSHOT_HEAD__INIT;
    Pb__SnapshotPart part = PB__SNAPSHOT_PART__INIT;
    (void)snprintf(name, sizeof name, "%.*s", NAME_BYTES_MAX,
                   w->config->cluster);
    head.cluster = w->config->cluster_id;
    head.cluster_name = name;
    head.node = (uint32_t)w->config->id;
    head.revision = first->index;
    head.state_hash = first->hash;
    head.config = first->config;
    head.config_index = first->config_index;
    head.saved_ms = saved_ms;
    head.version = version;
    part.head = &head;
    snapshot_write(&w->writer, &part);
}

static bool fetch(struct backup_work *w)
{
    const struct snapshot_source source = {ask, w};
    const uint64_t saved_ms = system_clock_ms(CLOCK_REALTIME);
    Pb__GetSnapshot op = PB__GET_SNAPSHOT__INIT;
    op.confirm = true;
    const Pb__ClientMessage *m = ask(w, &op);
    if (m != NULL) {
        op.confirm = false;
        op.seen = m->revision;
        m = ask(w, &op);
    }
    if (m == NULL || m->result_case != PB__CLIENT_MESSAGE__RESULT_SNAPSHOT) {
        return false;
    }
    const uint64_t revision = m->snapshot->index;
    write_head(w, m->snapshot, saved_ms);
    return snapshot_fetch_rows(&w->writer, source, m->snapshot) &&
           snapshot_fetch_events(&w->writer, source, revision) &&
           snapshot_write_end(&w->writer) == 0;
}

static struct snapshot_file file_of(const struct backup_work *w, int fd)
{
    return (struct snapshot_file){fd, &w->config->data_keys};
}

static bool fill(struct backup_work *w, int fd)
{
    const uint64_t patience_ms = min_u64(
        max_u64(w->config->backup_every_ms, PATIENCE_MIN_MS), PATIENCE_MAX_MS);
    snapshot_write_begin(&w->writer, file_of(w, fd));
    const bool done =
        backup_asker_open(&w->asker, w->config->admin, patience_ms)
            ? fetch(w)
            : fail(w, "%s", w->asker.error);
    backup_asker_close(&w->asker);
    snapshot_writer_fini(&w->writer);
    if (w->writer.error != 0) {
        return fail_folder(w, "can't be written", w->writer.error);
    }
    return done || fail(w, "the node's answer has an unexpected type");
}

/* Reads from the disk, not from the cache, and leaves the cache to the data. */
static bool verify(struct snapshot_file file, struct snapshot_summary *out,
                   char error[SNAPSHOT_ERROR_BYTES])
{
    (void)posix_fadvise(file.fd, 0, 0, POSIX_FADV_DONTNEED);
    const bool sound = snapshot_walk(file, NULL, NULL, out, error);
    (void)posix_fadvise(file.fd, 0, 0, POSIX_FADV_DONTNEED);
    return sound;
}

/* Returns true if there is a new good file, even if old ones had to stay. */
static bool save(struct backup_work *w)
{
    struct snapshot_summary summary = {0};
    char error[SNAPSHOT_ERROR_BYTES];
    char name[NODE_BACKUP_NAME_BYTES];
    const int fd = backup_folder_begin(&w->folder);
    if (fd < 0) {
        return fail_folder(w, "can't be written", errno);
    }
    const bool sound =
        fill(w, fd) && (verify(file_of(w, fd), &summary, error) ||
                        fail(w, "the new file %s", error));
    (void)close(fd);
    int rc =
        sound ? backup_folder_commit(&w->folder, summary.saved_ms, name) : 0;
    if (!sound || rc != 0) {
        backup_folder_abandon(&w->folder);
        return sound && fail_folder(w, "can't be written", rc);
    }
    take_good(w, name, &summary);
    w->report.saved_n++;
    rc = backup_folder_trim(&w->folder, w->config->backup_keep - 1);
    if (rc != 0) {
        (void)fail_folder(w, "has an old file that can't be deleted", rc);
    }
    return true;
}

/* --- the schedule --------------------------------------------------------- */

/* Finds the last good file of earlier starts. Returns the time until the next
 * one is due. A file from before a recovery, with another key, or from the
 * future, delays none. Nor does a file that is followed by a bad one. */
static uint64_t scan(struct backup_work *w)
{
    const uint64_t key = w->config->data_keys.all[0].id;
    struct snapshot_summary s;
    char error[SNAPSHOT_ERROR_BYTES];
    for (size_t i = w->folder.files_n; i-- > 0;) {
        const char *name = w->folder.files[i].name;
        const int fd = openat(w->folder.fd, name, O_RDONLY | O_CLOEXEC);
        if (fd < 0) {
            (void)fail(w, "%s can't be opened: %s", name, strerror(errno));
            continue;
        }
        const bool sound =
            verify(file_of(w, fd), &s, error) || fail(w, "%s %s", name, error);
        (void)close(fd);
        if (sound) {
            const uint64_t now_ms = system_clock_ms(CLOCK_REALTIME);
            const uint64_t due_ms = s.saved_ms + w->config->backup_every_ms;
            take_good(w, name, &s);
            return s.cluster == w->config->cluster_id && s.key == key &&
                           s.saved_ms <= now_ms && i + 1 == w->folder.files_n
                       ? due_ms - min_u64(due_ms, now_ms)
                       : 0;
        }
    }
    return 0;
}

/* Returns when the next step is due; 0: this one has failed. */
static uint64_t step(struct backup_work *w)
{
    const uint64_t began_ms = system_clock_ms(CLOCK_BOOTTIME);
    uint64_t due_ms = 0;
    const int rc = backup_folder_open(&w->folder, w->config);
    if (rc != 0) {
        (void)fail_folder(w, "can't be opened", rc);
    } else if (!w->scanned) {
        w->scanned = true;
        due_ms = scan(w);
        due_ms += system_clock_ms(CLOCK_BOOTTIME);
    } else if (save(w)) {
        due_ms = began_ms + w->config->backup_every_ms;
    }
    backup_folder_close(&w->folder);
    return due_ms;
}

static void sleep_until(uint64_t due_ms)
{
    for (uint64_t now_ms = system_clock_ms(CLOCK_BOOTTIME); now_ms < due_ms;
         now_ms = system_clock_ms(CLOCK_BOOTTIME)) {
        (void)poll(NULL, 0, (int)min_u64(due_ms - now_ms, SLEEP_MAX_MS));
    }
}

static void *run(void *arg)
{
    struct backup_thread *t = arg;
    struct backup_work w = {.config = t->config};
    uint64_t retry_ms = RETRY_FIRST_MS;
    (void)setpriority(PRIO_PROCESS, (id_t)gettid(), NICE);
    for (;;) {
        w.report.error[0] = '\0';
        uint64_t due_ms = step(&w);
        w.report.failures_n += w.report.error[0] != '\0';
        publish(t, &w.report);
        if (due_ms == 0) {
            due_ms = system_clock_ms(CLOCK_BOOTTIME) +
                     min_u64(retry_ms, w.config->backup_every_ms);
            retry_ms = min_u64(2 * retry_ms, RETRY_MAX_MS);
        } else {
            retry_ms = RETRY_FIRST_MS;
        }
        sleep_until(due_ms);
    }
    return NULL;
}

void backup_start(struct backup_thread *t, const struct config *c)
{
    static const struct node_backup_report no_thread = {
        .failures_n = 1,
        .error = "no thread can be started: raise the limit for tasks or "
                 "address space, and restart the node"};
    if (c->backup_every_ms == 0) {
        return;
    }
    t->config = c;
    (void)pthread_mutex_init(&t->lock, NULL);
    if (!detached_start(run, t)) {
        publish(t, &no_thread);
    }
}
