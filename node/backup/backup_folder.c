#include "node/backup/backup_folder.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#define DIGITS            "0123456789"
#define PLAIN             DIGITS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_-."
#define PLAIN_BYTES_MAX   60u
#define SERIAL_DIGITS_MAX 15u
/* The name's part after the serial number; 9 stands for any digit. */
#define ENDING "-99999999T999999Z.snap"
/* Backups leave a tenth of the data's disk free, but at most these bytes. */
#define SPARE_SHARE     10u
#define SPARE_BYTES_MAX ((uint64_t)1 << 30)

/* A cluster's name may have any characters. */
static void name_files(struct backup_folder *f, const struct config *c)
{
    const size_t n = strlen(c->cluster);
    if (n <= PLAIN_BYTES_MAX && strspn(c->cluster, PLAIN) == n &&
        strchr(".-", c->cluster[0]) == NULL) {
        (void)snprintf(f->prefix, sizeof f->prefix, "%.*s-node%u", (int)n,
                       c->cluster, (uint32_t)c->id);
    } else {
        (void)snprintf(f->prefix, sizeof f->prefix, "%016" PRIx64 "-node%u",
                       config_name_id(c), (uint32_t)c->id);
    }
    (void)snprintf(f->part, sizeof f->part, "%s.part", f->prefix);
}

/* Returns the serial number in the name of one of our files; else 0. */
static uint64_t serial_of(const struct backup_folder *f, const char *name)
{
    const size_t n = strlen(f->prefix);
    if (strncmp(name, f->prefix, n) != 0 || name[n] != '-') {
        return 0;
    }
    const char *serial = name + n + 1;
    const size_t digits_n = strspn(serial, DIGITS);
    const char *rest = serial + digits_n;
    bool ours = digits_n <= SERIAL_DIGITS_MAX && strlen(rest) == strlen(ENDING);
    for (size_t i = 0; ours && rest[i] != '\0'; i++) {
        ours = ENDING[i] == '9' ? strchr(DIGITS, rest[i]) != NULL
                                : rest[i] == ENDING[i];
    }
    return ours ? strtoull(serial, NULL, 10) : 0;
}

static int by_serial(const void *a, const void *b)
{
    const struct backup_file *x = a;
    const struct backup_file *y = b;
    return x->serial < y->serial ? -1 : x->serial > y->serial;
}

static int add_file(struct backup_folder *f, const char *name)
{
    struct stat st;
    const uint64_t serial = serial_of(f, name);
    if (serial == 0 || fstatat(f->fd, name, &st, AT_SYMLINK_NOFOLLOW) != 0 ||
        !S_ISREG(st.st_mode)) {
        return 0;
    }
    struct backup_file *files =
        realloc(f->files, (f->files_n + 1) * sizeof *files);
    if (files == NULL) {
        return ENOMEM;
    }
    f->files = files;
    struct backup_file *file = &files[f->files_n++];
    ASSERT(strlen(name) < sizeof file->name);
    file->serial = serial;
    memcpy(file->name, name, strlen(name) + 1);
    return 0;
}

static int list(struct backup_folder *f, const char *path)
{
    DIR *dir = opendir(path);
    if (dir == NULL) {
        return errno;
    }
    int rc = 0;
    for (bool more = true; more && rc == 0;) {
        errno = 0;
        const struct dirent *entry = readdir(dir);
        more = entry != NULL;
        rc = more ? add_file(f, entry->d_name) : errno;
    }
    (void)closedir(dir);
    if (f->files_n > 0) {
        qsort(f->files, f->files_n, sizeof *f->files, by_serial);
    }
    return rc;
}

int backup_folder_open(struct backup_folder *f, const struct config *c)
{
    struct stat ours;
    struct stat data;
    *f = (struct backup_folder){
        .fd = open(c->backup_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
    if (f->fd < 0 || fstat(f->fd, &ours) != 0) {
        return errno;
    }
    f->beside_data = stat(c->data, &data) == 0 && data.st_dev == ours.st_dev;
    name_files(f, c);
    backup_folder_abandon(f);
    return list(f, c->backup_dir);
}

void backup_folder_close(struct backup_folder *f)
{
    if (f->fd >= 0) {
        (void)close(f->fd);
    }
    free(f->files);
    *f = (struct backup_folder){.fd = -1};
}

bool backup_folder_has_space(const struct backup_folder *f)
{
    struct statvfs disk;
    if (!f->beside_data || fstatvfs(f->fd, &disk) != 0) {
        return true;
    }
    const uint64_t size = (uint64_t)disk.f_blocks * disk.f_frsize;
    return (uint64_t)disk.f_bavail * disk.f_frsize >=
           min_u64(size / SPARE_SHARE, SPARE_BYTES_MAX);
}

int backup_folder_begin(const struct backup_folder *f)
{
    return openat(f->fd, f->part, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
}

void backup_folder_abandon(const struct backup_folder *f)
{
    (void)unlinkat(f->fd, f->part, 0);
}

int backup_folder_commit(const struct backup_folder *f, uint64_t saved_ms,
                         char out_name[NODE_BACKUP_NAME_BYTES])
{
    const time_t seconds = (time_t)(saved_ms / 1000);
    const uint64_t last = f->files_n > 0 ? f->files[f->files_n - 1].serial : 0;
    char when[sizeof "20270131T031245Z"];
    struct tm parts;
    if (gmtime_r(&seconds, &parts) == NULL ||
        strftime(when, sizeof when, "%Y%m%dT%H%M%SZ", &parts) == 0) {
        return EOVERFLOW;
    }
    (void)snprintf(out_name, NODE_BACKUP_NAME_BYTES, "%s-%06" PRIu64 "-%s.snap",
                   f->prefix, last + 1, when);
    /* Some network file systems can't sync a directory, and needn't. */
    return renameat(f->fd, f->part, f->fd, out_name) == 0 &&
                   (fsync(f->fd) == 0 || errno == EINVAL)
               ? 0
               : errno;
}

int backup_folder_trim(const struct backup_folder *f, size_t keep_n)
{
    int rc = 0;
    for (size_t i = 0; i + keep_n < f->files_n; i++) {
        if (unlinkat(f->fd, f->files[i].name, 0) != 0 && errno != ENOENT) {
            rc = errno;
        }
    }
    return rc;
}
