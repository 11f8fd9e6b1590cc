#include "cli/setup/setup_file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

void setup_fail(struct setup *s, const char *format, ...)
{
    if (s->failed) {
        return;
    }
    va_list args;
    va_start(args, format);
    (void)vsnprintf(s->error, sizeof s->error, format, args);
    va_end(args);
    s->failed = true;
}

int setup_end(const struct setup *s, const struct cli *c)
{
    return s->failed ? cli_fail(c, BATON_CONFLICT, s->error) : CLI_DONE;
}

static void fail_by_errno(struct setup *s, const char *path)
{
    setup_fail(s, "%s: %s", path,
               errno == EEXIST ? "it exists already, and stays as it is"
                               : strerror(errno));
}

struct setup_path setup_join(struct setup *s, const char *folder,
                             const char *name)
{
    struct setup_path path;
    const int n = snprintf(path.text, sizeof path.text, "%s/%s", folder, name);
    if (n < 0 || (size_t)n >= sizeof path.text) {
        setup_fail(s, "%.200s...: the path is too long", folder);
    }
    return path;
}

bool setup_exists(const char *path)
{
    struct stat file;
    return lstat(path, &file) == 0;
}

void setup_make_folder(struct setup *s, const char *path)
{
    if (!s->failed && mkdir(path, 0700) != 0) {
        fail_by_errno(s, path);
    }
}

struct setup_path setup_begin_folder(struct setup *s, const char *dir,
                                     const char *name)
{
    const struct setup_path path = setup_join(s, dir, name);
    struct setup_path draft = setup_join(s, dir, ".unfinished.XXXXXX");
    if (setup_exists(path.text)) {
        errno = EEXIST;
        fail_by_errno(s, path.text);
    }
    if (!s->failed && mkdtemp(draft.text) == NULL) {
        fail_by_errno(s, path.text);
    }
    return draft;
}

void setup_rename(struct setup *s, const char *from, const char *to)
{
    char copy[PATH_MAX];
    if (s->failed || rename(from, to) != 0) {
        fail_by_errno(s, to);
        return;
    }
    (void)snprintf(copy, sizeof copy, "%s", to);
    const int fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return;
    }
    /* EINVAL: the file system syncs no directories. */
    if (fsync(fd) != 0 && errno != EINVAL) {
        fail_by_errno(s, to);
    }
    (void)close(fd);
}

struct file_text setup_read(struct setup *s, const char *path)
{
    const struct file_limit limit = {"a file of a cluster's folder", 1u << 20};
    struct file_text text = {0};
    s->failed =
        s->failed || !file_read(path, limit, &text,
                                (struct file_error){s->error, sizeof s->error});
    return text;
}

/* Closes `fd`. On failure, removes the file and keeps errno. */
static bool fill(int fd, const char *path, const char *text)
{
    const bool written = dprintf(fd, "%s", text) >= 0 && fsync(fd) == 0;
    const int error = errno;
    (void)close(fd);
    if (!written) {
        (void)unlink(path);
    }
    errno = error;
    return written;
}

void setup_create(struct setup *s, const char *path, const char *text)
{
    if (s->failed) {
        return;
    }
    const int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0 || !fill(fd, path, text)) {
        fail_by_errno(s, path);
    }
}

void setup_replace(struct setup *s, const char *path, const char *text)
{
    char draft[PATH_MAX + 8];
    struct stat old;
    if (s->failed) {
        return;
    }
    (void)snprintf(draft, sizeof draft, "%s.XXXXXX", path);
    const int fd = mkstemp(draft);
    if (fd < 0 || !fill(fd, draft, text)) {
        fail_by_errno(s, path);
        return;
    }
    const bool alike =
        stat(path, &old) != 0 || (chown(draft, old.st_uid, old.st_gid) == 0 &&
                                  chmod(draft, old.st_mode & 0777) == 0);
    if (!alike) {
        fail_by_errno(s, path);
    }
    setup_rename(s, draft, path);
    if (s->failed) {
        (void)unlink(draft);
    }
}

static bool has_text(const char *path, const char *text)
{
    struct setup s = {0};
    struct file_text own = setup_read(&s, path);
    const bool same = own.text != NULL && strcmp(own.text, text) == 0;
    file_free(&own);
    return same;
}

bool setup_same(const char *first, const char *second)
{
    struct setup s = {0};
    struct file_text text = setup_read(&s, first);
    const bool same = text.text != NULL && has_text(second, text.text);
    file_free(&text);
    return same;
}

bool setup_update(struct setup *s, const char *path, const char *text)
{
    if (s->failed || has_text(path, text)) {
        return false;
    }
    setup_replace(s, path, text);
    return !s->failed;
}

void setup_text_begin(struct setup_text *t)
{
    t->all = (struct file_text){0};
    t->to = open_memstream(&t->all.text, &t->all.n);
    ASSERT(t->to != NULL);
}

void setup_put(struct setup_text *t, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    const int n = vfprintf(t->to, format, args);
    va_end(args);
    ASSERT(n >= 0);
}

const char *setup_text_end(struct setup_text *t)
{
    const int failed = fclose(t->to);
    ASSERT(failed == 0);
    t->all.room = t->all.n;
    return t->all.text;
}
