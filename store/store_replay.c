/* store_replay.c - the journal at a start: what LMDB lacks goes there, and a
 * new journal begins. */
#include "store/store_inner.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define HUGE_PAGE_BYTES ((size_t)2 << 20)
#define ZEROS_BYTES     ((size_t)1 << 20)
/* Room for some records of the least size. */
#define BYTES_MIN   ((uint64_t)16 * STORE_JOURNAL_BLOCK)
#define LOST_RECORD "is damaged in a record that was acknowledged"

static int read_fd(int fd, struct store_buffer *out)
{
    struct stat st;
    if (fstat(fd, &st) != 0) {
        return errno;
    }
    out->bytes = (size_t)st.st_size;
    out->data = malloc(out->bytes + 1);
    if (out->data == NULL) {
        return ENOMEM;
    }
    /* Otherwise, faults take most of the time. */
    const size_t skip = -(uintptr_t)out->data % HUGE_PAGE_BYTES;
    if (out->bytes > skip) {
        (void)madvise(out->data + skip, out->bytes - skip, MADV_HUGEPAGE);
    }
    for (size_t n = 0; n < out->bytes;) {
        ssize_t got = pread(fd, out->data + n, out->bytes - n, (off_t)n);
        if (got <= 0) {
            return got < 0 ? errno : EIO;
        }
        n += (size_t)got;
    }
    return 0;
}

/* Reads the whole file. The caller frees it. */
static int read_file(struct store *s, const char *name,
                     struct store_buffer *out)
{
    int fd = openat(s->dir_fd, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return errno;
    }
    int rc = read_fd(fd, out);
    (void)close(fd);
    return rc;
}

static int apply_record(struct store_txn *t, struct bytes data,
                        struct store_buffer *expanded)
{
    struct bytes batches;
    int rc = store_expand(data, expanded, &batches);
    if (rc == 0 && !store_tape_sound(batches)) {
        rc = STORE_DAMAGED;
    }
    return rc != 0 ? rc : store_apply_batches(t, batches);
}

static int replay(struct store_txn *t, struct bytes file,
                  struct store_mark *mark, const char **out_wrong)
{
    struct bytes data = {NULL, 0};
    struct store_buffer decrypted = {0};
    struct store_buffer expanded = {0};
    enum store_journal_found found;
    int rc = 0;
    if (!store_journal_has(file, mark)) {
        *out_wrong = "is another one than " STORE_FILE_DATA
                     " belongs to, or an older copy";
        return STORE_DAMAGED;
    }
    while (rc == 0 && (found = store_journal_next(file, mark, &data)) !=
                          STORE_JOURNAL_END) {
        /* A record with sound checksums isn't torn, even if it's the last. */
        rc = found == STORE_JOURNAL_DAMAGED
                 ? STORE_DAMAGED
                 : store_cipher_decrypt(&t->s->cipher, mark, &decrypted, &data);
        if (rc == STORE_DAMAGED) {
            *out_wrong = LOST_RECORD;
        } else if (rc == 0) {
            rc = apply_record(t, data, &expanded);
        }
    }
    free(decrypted.data);
    free(expanded.data);
    return rc;
}

/* `last` is the journal's last whole record. Older versions wrote no seal. */
static int check_seal(struct store *s, const struct store_mark *last,
                      const char **out_wrong)
{
    struct store_buffer seal = {0};
    int rc = read_file(s, STORE_FILE_SEAL, &seal);
    if (rc == 0 && store_journal_is_sealed_beyond(
                       (struct bytes){seal.data, seal.bytes}, last)) {
        *out_wrong = LOST_RECORD;
        rc = STORE_DAMAGED;
    }
    free(seal.data);
    return rc == ENOENT ? 0 : rc;
}

int store_replay(struct store *s, MDB_txn *txn, const char **out_wrong)
{
    struct store_txn t = {.s = s, .txn = txn};
    struct store_buffer file = {0};
    struct store_mark mark;
    int rc = store_mark_get(s, txn, &mark);
    if (rc == 0) {
        rc = store_state_get(s, txn, &t.state);
    }
    if (rc == 0) {
        rc = store_last_id(txn, s->db.events, &t.state.events_last);
    }
    if (rc == MDB_NOTFOUND) {
        rc = STORE_DAMAGED;
    }
    if (rc == 0) {
        rc = read_file(s, STORE_FILE_JOURNAL, &file);
        *out_wrong =
            rc == ENOENT ? "is missing although this node stored in it" : NULL;
    }
    if (rc == 0) {
        rc =
            replay(&t, (struct bytes){file.data, file.bytes}, &mark, out_wrong);
    }
    if (rc == 0) {
        rc = check_seal(s, &mark, out_wrong);
    }
    free(file.data);
    return rc == 0 ? store_state_put(&t) : rc;
}

static int write_zeros(int fd, uint64_t from, uint64_t to)
{
    int rc = 0;
    void *zeros = calloc(1, ZEROS_BYTES);
    if (zeros == NULL) {
        return ENOMEM;
    }
    while (rc == 0 && from < to) {
        ssize_t n =
            pwrite(fd, zeros, min_u64(ZEROS_BYTES, to - from), (off_t)from);
        if (n <= 0) {
            rc = n < 0 ? errno : ENOSPC;
        } else {
            from += (uint64_t)n;
        }
    }
    free(zeros);
    if (rc == 0 && fdatasync(fd) != 0) {
        rc = errno;
    }
    /* This left large pages in the cache. A small write into one would count as
     * a large one. */
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    return rc;
}

int store_file_wipe(int fd)
{
    struct stat st;
    return fstat(fd, &st) == 0 ? write_zeros(fd, 0, (uint64_t)st.st_size)
                               : errno;
}

/* A small disk gets a small journal, so that the database has space. */
static uint64_t wanted_bytes(const struct store *s)
{
    uint64_t bytes = s->options.journal_bytes != 0 ? s->options.journal_bytes
                                                   : STORE_JOURNAL_BYTES;
    while (bytes > BYTES_MIN && store_free_bytes(s) / 4 < bytes) {
        bytes /= 2;
    }
    return max_u64(bytes, BYTES_MIN) / STORE_JOURNAL_BLOCK *
           STORE_JOURNAL_BLOCK;
}

/* The seal is mapped, so that a record takes no further system call. The last
 * start's seal stays until this one has a record. */
static int map_seal(struct store *s)
{
    struct stat st = {0};
    const int fd =
        openat(s->dir_fd, STORE_FILE_SEAL, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0) {
        return errno;
    }
    int rc = fstat(fd, &st) == 0 ? 0 : errno;
    if (rc == 0 && st.st_size != STORE_JOURNAL_SEAL_BYTES) {
        /* A write takes the block now, before the disk may be full. */
        rc = ftruncate(fd, 0) == 0
                 ? write_zeros(fd, 0, STORE_JOURNAL_SEAL_BYTES)
                 : errno;
    }
    if (rc == 0) {
        void *seal = mmap(NULL, STORE_JOURNAL_SEAL_BYTES,
                          PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
        rc = seal == MAP_FAILED ? errno : 0;
        s->seal = seal == MAP_FAILED ? NULL : seal;
    }
    (void)close(fd);
    return rc;
}

int store_journal_make(struct store *s)
{
    const uint64_t want = wanted_bytes(s);
    struct stat st;
    if (s->journal_fd < 0) {
        s->journal_fd = openat(s->dir_fd, STORE_FILE_JOURNAL,
                               O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    }
    if (s->journal_fd < 0 || fstat(s->journal_fd, &st) != 0) {
        return errno;
    }
    int rc = s->seal == NULL ? map_seal(s) : 0;
    if (rc != 0) {
        return rc;
    }
    if ((uint64_t)st.st_size < want) {
        rc = write_zeros(s->journal_fd, (uint64_t)st.st_size, want);
    }
    if ((rc != 0 && rc != EFBIG) || fstat(s->journal_fd, &st) != 0) {
        return rc != 0 ? rc : errno;
    }
    /* Where files may not be that long, a shorter one will do. */
    s->journal_bytes =
        (uint64_t)st.st_size / STORE_JOURNAL_BLOCK * STORE_JOURNAL_BLOCK;
    return s->journal_bytes < BYTES_MIN ? rc : 0;
}

int store_journal_begin(struct store *s, uint64_t salt)
{
    uint8_t head[STORE_JOURNAL_HEAD_BYTES];
    s->newest = store_journal_first(salt, head);
    s->moved = s->newest;
    return store_journal_write(s, &s->newest, head, (struct bytes){NULL, 0});
}
