/* disk_preload.c - makes the disk of a running program hang, fail, or lose
 * power, for tests with real processes.
 *
 *     cc -shared -fPIC -D_GNU_SOURCE -I. tests/fault/disk_preload.c \
 *        -o disk_preload.so
 *     DISK_FAULT=/tmp/x/fault DISK_UNDO=/tmp/x/undo \
 *        LD_PRELOAD=./disk_preload.so batond ...
 *
 * Before each pwrite(), pwritev(), writev(), fdatasync() and fsync() of a
 * regular file, and each statvfs(), the library reads the file named by
 * DISK_FAULT:
 *
 *     absent or empty   no fault
 *     stall             the call waits while another process holds an exclusive
 *                       flock() on this file. So take the lock, write the word,
 *                       and release the lock to let the disk continue.
 *     stall NAME        the same, only for files whose path contains NAME
 *     slow N            the call takes N ms longer
 *     free N            statvfs() says that N MiB are free
 *     error N           the call fails with errno N (5 EIO, 28 ENOSPC)
 *
 * With DISK_ONLY, faults hit only the files whose path begins with its value.
 *
 * The file named by DISK_UNDO keeps the bytes that each write replaced, until a
 * sync makes the write durable. After kill -9, tests/cluster/disk.py uses it to
 * take back writes as a power loss may do. The file is a sequence of `struct
 * undo`, each followed by the replaced bytes. */
#undef _FORTIFY_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#define PATH_BYTES 1024

/* `out_path` must be zeroed. Returns it; it stays empty after an error. */
static const char *path_of(int fd, char out_path[PATH_BYTES])
{
    char link[32];
    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return readlink(link, out_path, PATH_BYTES - 1) > 0 ? out_path : "";
}

/* Waits while the disk stalls. Returns true, with errno set, if the call must
 * fail. */
static int disk_fault(int fd)
{
    const char *path = getenv("DISK_FAULT");
    char word[32] = "";
    if (path == NULL) {
        return 0;
    }
    int control = open(path, O_RDONLY | O_CLOEXEC);
    if (control < 0) {
        return 0;
    }
    ssize_t n = read(control, word, sizeof(word) - 1);
    int failed = 0;
    if (n > 0 && strncmp(word, "stall", 5) == 0) {
        char file[PATH_BYTES] = "";
        if (word[5] != ' ' || strstr(path_of(fd, file), word + 6) != NULL) {
            (void)flock(control, LOCK_SH);
        }
    } else if (n > 0 && strncmp(word, "slow ", 5) == 0) {
        const useconds_t us = (useconds_t)strtoul(word + 5, NULL, 10) * 1000;
        (void)usleep(us); /* tidy: sleeps, because the delay is the fault */
    } else if (n > 0 && strncmp(word, "error ", 6) == 0) {
        failed = (int)strtol(word + 6, NULL, 10);
    }
    (void)close(control);
    if (failed != 0) {
        errno = failed;
    }
    return failed;
}

static int is_hit(int fd)
{
    const char *only = getenv("DISK_ONLY");
    char path[PATH_BYTES] = "";
    return only == NULL || strncmp(path_of(fd, path), only, strlen(only)) == 0;
}

static int fault(int fd)
{
    struct stat st;
    return fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && is_hit(fd)
               ? disk_fault(fd)
               : 0;
}

/* --- undo records for a power loss ---------------------------------------- */

enum undo_kind {
    /* replaced `n` bytes at offset `at`; the old bytes follow */
    UNDO_WRITE = 1,
    UNDO_SYNCED,  /* all writes to the file recorded before `at` are durable */
    UNDO_DURABLE, /* the write recorded at `at` is durable */
};

struct undo {
    uint64_t kind;
    uint64_t inode;
    uint64_t at;
    uint64_t n;
};

/* Maximum number of files with writes that aren't durable. */
#define FILES_MAX 64

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int undo_fd = -1;
static uint64_t undo_bytes;
static struct {
    uint64_t inode;
    /* end of the file's last record; 0: all writes are durable */
    uint64_t last;
} files[FILES_MAX];

static void undo_put(const struct undo *u, const void *bytes)
{
    const struct iovec parts[2] = {{(void *)u, sizeof *u},
                                   {(void *)bytes, bytes == NULL ? 0 : u->n}};
    const long n = syscall(SYS_writev, undo_fd, parts, 2);
    if (n != (long)(parts[0].iov_len + parts[1].iov_len)) {
        abort();
    }
    undo_bytes += (uint64_t)n;
}

static void remember(uint64_t inode, uint64_t last)
{
    for (int i = 0; i < FILES_MAX; i++) {
        if (files[i].inode == inode || files[i].last == 0) {
            files[i].inode = inode;
            files[i].last = last;
            return;
        }
    }
    abort();
}

/* Empties the undo file as soon as no write can be taken back any more. */
static void forget(uint64_t inode, uint64_t before)
{
    int left = 0;
    for (int i = 0; i < FILES_MAX; i++) {
        if (files[i].inode == inode && files[i].last <= before) {
            files[i].last = 0;
        }
        left += files[i].last != 0;
    }
    if (left == 0 && syscall(SYS_ftruncate, undo_fd, 0) == 0) {
        undo_bytes = 0;
    }
}

/* Returns the inode if writes to this file are recorded, else 0. */
static uint64_t tracked(int fd)
{
    const char *path = getenv("DISK_UNDO");
    struct stat st;
    if (path == NULL || fd <= STDERR_FILENO || fstat(fd, &st) != 0 ||
        !S_ISREG(st.st_mode)) {
        return 0;
    }
    if (undo_fd < 0) {
        undo_fd =
            open(path, O_RDWR | O_CREAT | O_TRUNC | O_APPEND | O_CLOEXEC, 0600);
    }
    return undo_fd < 0 ? 0 : st.st_ino;
}

/* Saves the bytes that a write will replace and returns the record's offset.
 * The caller holds the lock. */
static uint64_t before_write(int fd, uint64_t inode, off_t at, size_t n)
{
    const uint64_t place = undo_bytes;
    char *old = calloc(1, n + 1);
    if (old == NULL || syscall(SYS_pread64, fd, old, n, at) < 0) {
        /* The descriptor is write-only, so open the file again to read it. */
        char name[32];
        (void)snprintf(name, sizeof name, "/proc/self/fd/%d", fd);
        const int again = open(name, O_RDONLY | O_CLOEXEC);
        if (old == NULL || again < 0 ||
            syscall(SYS_pread64, again, old, n, at) < 0) {
            abort();
        }
        (void)close(again);
    }
    undo_put(&(struct undo){UNDO_WRITE, inode, (uint64_t)at, n}, old);
    remember(inode, undo_bytes);
    free(old);
    return place;
}

static void after_write(int fd, uint64_t inode, uint64_t place)
{
    if ((fcntl(fd, F_GETFL) & (O_DSYNC | O_SYNC)) != 0) {
        undo_put(&(struct undo){UNDO_DURABLE, inode, place, 0}, NULL);
    }
}

static ssize_t write_at(int fd, const struct iovec *parts, int n, off_t at,
                        int moves)
{
    const uint64_t inode = tracked(fd);
    size_t bytes = 0;
    uint64_t place = 0;
    for (int i = 0; i < n; i++) {
        bytes += parts[i].iov_len;
    }
    if (inode != 0) {
        (void)pthread_mutex_lock(&lock);
        place =
            before_write(fd, inode, moves ? lseek(fd, 0, SEEK_CUR) : at, bytes);
        (void)pthread_mutex_unlock(&lock);
    }
    const ssize_t done = moves ? syscall(SYS_writev, fd, parts, n)
                               : syscall(SYS_pwritev, fd, parts, n, at, 0);
    if (inode != 0) {
        (void)pthread_mutex_lock(&lock);
        after_write(fd, inode, place);
        (void)pthread_mutex_unlock(&lock);
    }
    return done;
}

static int sync_by(long call, int fd)
{
    if (fault(fd) != 0) {
        return -1;
    }
    const uint64_t inode = tracked(fd);
    const uint64_t before = undo_bytes;
    const int failed = (int)syscall(call, fd);
    if (inode != 0 && failed == 0) {
        (void)pthread_mutex_lock(&lock);
        undo_put(&(struct undo){UNDO_SYNCED, inode, before, 0}, NULL);
        forget(inode, before);
        (void)pthread_mutex_unlock(&lock);
    }
    return failed;
}

/* --- replaced calls ------------------------------------------------------- */

int fdatasync(int fd)
{
    return sync_by(SYS_fdatasync, fd);
}

static void fake_free(struct statvfs *out)
{
    const char *path = getenv("DISK_FAULT");
    char word[32] = "";
    const int control = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);
    if (control < 0) {
        return;
    }
    if (read(control, word, sizeof(word) - 1) > 0 &&
        strncmp(word, "free ", 5) == 0) {
        out->f_bavail = (strtoull(word + 5, NULL, 10) << 20) / out->f_frsize;
    }
    (void)close(control);
}

int statvfs(const char *path, struct statvfs *out)
{
    const int fd = open(path, O_PATH | O_CLOEXEC);
    if (fd < 0) {
        return -1;
    }
    const int result =
        is_hit(fd) && disk_fault(fd) != 0 ? -1 : fstatvfs(fd, out);
    if (result == 0) {
        fake_free(out);
    }
    (void)close(fd);
    return result;
}

int fsync(int fd)
{
    return sync_by(SYS_fsync, fd);
}

ssize_t pwrite(int fd, const void *bytes, size_t n, off_t offset)
{
    const struct iovec part = {(void *)bytes, n};
    return fault(fd) != 0 ? -1 : write_at(fd, &part, 1, offset, 0);
}

ssize_t pwritev(int fd, const struct iovec *parts, int n, off_t offset)
{
    return fault(fd) != 0 ? -1 : write_at(fd, parts, n, offset, 0);
}

ssize_t writev(int fd, const struct iovec *parts, int n)
{
    return fault(fd) != 0 ? -1 : write_at(fd, parts, n, 0, 1);
}
