#include "host/settings/file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "util/text/text.h"

#define INPUT_NAME  "standard input"
#define FIRST_BYTES 65536u

/* Formats a size for messages. */
static void show_bytes(size_t bytes, char out[32])
{
    const size_t mib = 1024 * 1024;
    if (bytes >= mib && bytes % mib == 0) {
        (void)snprintf(out, 32, "%zu MiB", bytes / mib);
    } else if (bytes >= 1024 && bytes % 1024 == 0) {
        (void)snprintf(out, 32, "%zu KiB", bytes / 1024);
    } else {
        (void)snprintf(out, 32, "%zu bytes", bytes);
    }
}

static struct file_text new_text(size_t space)
{
    char *text = malloc(space);
    return (struct file_text){text, 0, text != NULL ? space : 0};
}

/* Doubles the memory, up to `most`. Returns false if memory is short. */
static bool grow(struct file_text *t, size_t most)
{
    struct file_text more = new_text(min_u64(2 * t->room, most));
    if (more.text == NULL) {
        return false;
    }
    memcpy(more.text, t->text, t->n);
    more.n = t->n;
    file_free(t);
    *t = more;
    return true;
}

/* Reads until the end of the file, or `most` bytes. On failure returns false
 * and sets errno. */
static bool fill(int fd, struct file_text *t, size_t most)
{
    ssize_t got = 0;
    do {
        if (t->n == t->room && !grow(t, most)) {
            return false;
        }
        got = read(fd, t->text + t->n, t->room - t->n);
        t->n += got > 0 ? (size_t)got : 0;
    } while ((got > 0 && t->n < most) || (got < 0 && errno == EINTR));
    return got >= 0;
}

/* Avoids stdio, whose buffer would keep a copy of secrets. */
bool file_read_bytes(const char *path, struct file_limit limit,
                     struct file_text *out, struct file_error error)
{
    const char *name = path != NULL ? path : INPUT_NAME;
    char most[32];
    int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : STDIN_FILENO;
    struct file_text t = {0};
    if (fd >= 0) {
        t = new_text(min_u64(FIRST_BYTES, limit.bytes_max + 1));
    }
    const bool good = t.text != NULL && fill(fd, &t, limit.bytes_max + 1);
    if (!good) {
        (void)snprintf(error.text, error.bytes, "%s: can't be %s: %s", name,
                       fd < 0 ? "opened" : "read", strerror(errno));
    }
    if (fd >= 0 && path != NULL) {
        (void)close(fd);
    }
    if (good && t.n <= limit.bytes_max) {
        *out = t;
        return true;
    }
    if (good) {
        show_bytes(limit.bytes_max, most);
        (void)snprintf(error.text, error.bytes,
                       "%s: is too long: %s has at most %s", name, limit.what,
                       most);
    }
    file_free(&t);
    return false;
}

/* Converts `raw` to plain text. */
static bool make_plain(const struct file_text *raw, enum text_form form,
                       struct file_text *out, struct text_wrong *wrong)
{
    struct file_text t = new_text(TEXT_ROOM(raw->n));
    const struct bytes in = {(const uint8_t *)raw->text, raw->n};
    if (t.text == NULL) {
        *wrong = (struct text_wrong){1, 1, "out of memory"};
        return false;
    }
    if (!text_plain(in, form, t.text, &t.n, wrong)) {
        file_free(&t);
        return false;
    }
    *out = t;
    return true;
}

bool file_read(const char *path, struct file_limit limit, struct file_text *out,
               struct file_error error)
{
    struct file_text raw = {0};
    struct text_wrong wrong;
    if (!file_read_bytes(path, limit, &raw, error)) {
        return false;
    }
    const bool good = make_plain(&raw, TEXT_COMMENTED, out, &wrong);
    if (!good) {
        (void)snprintf(error.text, error.bytes, "%s:%zu: column %zu: %s",
                       path != NULL ? path : INPUT_NAME, wrong.line,
                       wrong.column, wrong.reason);
    }
    file_free(&raw);
    return good;
}

static bool is_around(char c)
{
    return c == ' ' || c == '\t' || c == '\n' || c == '\r';
}

static void cut_line_ends(struct file_text *t)
{
    while (t->n > 0 &&
           (t->text[t->n - 1] == '\n' || t->text[t->n - 1] == '\r')) {
        t->n--;
    }
}

static void cut_around(struct file_text *t)
{
    size_t from = 0;
    while (t->n > 0 && is_around(t->text[t->n - 1])) {
        t->n--;
    }
    while (from < t->n && is_around(t->text[from])) {
        from++;
    }
    t->n -= from;
    memmove(t->text, t->text + from, t->n);
}

bool file_read_secret(const char *path, struct file_limit limit,
                      struct file_text *out, struct file_error error)
{
    struct file_text raw = {0};
    struct text_wrong wrong;
    if (!file_read_bytes(path, limit, &raw, error)) {
        return false;
    }
    if (make_plain(&raw, TEXT_STRICT, out, &wrong)) {
        file_free(&raw);
        cut_around(out);
    } else {
        *out = raw;
        cut_line_ends(out);
    }
    out->text[out->n] = '\0';
    return true;
}

bool file_read_secret_0_1(const char *path, struct file_limit limit,
                          struct file_text *out, struct file_error error)
{
    if (!file_read_bytes(path, limit, out, error)) {
        return false;
    }
    cut_line_ends(out);
    return true;
}

struct bytes file_within_quotes(const struct file_text *t)
{
    const struct bytes all = {(const uint8_t *)t->text, t->n};
    const char quote = t->n > 2 ? t->text[0] : 0;
    const bool quoted =
        (quote == '"' || quote == '\'') &&
        memchr(t->text + 1, quote, t->n - 1) == t->text + t->n - 1;
    return quoted ? (struct bytes){all.data + 1, all.n - 2} : all;
}

void file_free(struct file_text *t)
{
    if (t->text != NULL) {
        explicit_bzero(t->text, t->room);
        free(t->text);
    }
    *t = (struct file_text){0};
}

uint64_t file_stamp(const char *path)
{
    struct stat s;
    if (path[0] == 0 || stat(path, &s) != 0) {
        return 0;
    }
    /* The time of the last change also covers the file's permissions. */
    const uint64_t parts[] = {(uint64_t)s.st_ctim.tv_sec,
                              (uint64_t)s.st_ctim.tv_nsec, (uint64_t)s.st_ino,
                              (uint64_t)s.st_size};
    uint64_t sum = 1;
    for (size_t i = 0; i < countof(parts); i++) {
        sum = sum * 1000003 + parts[i];
    }
    return sum;
}
