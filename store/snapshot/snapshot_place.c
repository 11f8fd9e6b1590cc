#include "store/snapshot/snapshot_place.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

/* Returns the descriptor that the path names; -1: none. Opening such a path
 * would fail for a socket, or for another user's pipe. */
static int descriptor_of(const char *path, int standard)
{
    static const char *const names[] = {"/dev/stdin", "/dev/stdout",
                                        "/dev/stderr"};
    static const char *const folders[] = {"/dev/fd/", "/proc/self/fd/"};
    for (size_t i = 0; i < countof(names); i++) {
        if (strcmp(path, names[i]) == 0) {
            return (int)i;
        }
    }
    for (size_t i = 0; i < countof(folders); i++) {
        const size_t n = strlen(folders[i]);
        char *end = NULL;
        if (strncmp(path, folders[i], n) == 0 && path[n] != '\0') {
            const unsigned long fd = strtoul(path + n, &end, 10);
            return *end == '\0' && fd <= INT_MAX ? (int)fd : -1;
        }
    }
    return strcmp(path, "-") == 0 ? standard : -1;
}

bool snapshot_place_is_stream(const char *path)
{
    struct stat st;
    return descriptor_of(path, STDIN_FILENO) >= 0 ||
           (stat(path, &st) == 0 && S_ISFIFO(st.st_mode));
}

const char *snapshot_place_name(const char *path, int standard)
{
    if (strcmp(path, "-") != 0) {
        return path;
    }
    return standard == STDIN_FILENO ? "standard input" : "standard output";
}

int snapshot_place_open(const char *path, int standard)
{
    const int own = descriptor_of(path, standard);
    const int mode = standard == STDIN_FILENO ? O_RDONLY : O_WRONLY;
    return own >= 0 ? fcntl(own, F_DUPFD_CLOEXEC, STDERR_FILENO + 1)
                    : open(path, mode | O_CLOEXEC);
}

int snapshot_place_spool(void)
{
    return memfd_create("baton-snapshot", MFD_CLOEXEC);
}

/* --- reading -------------------------------------------------------------- */

static bool fail(char error[SNAPSHOT_ERROR_BYTES], const char *what, int code)
{
    (void)snprintf(error, SNAPSHOT_ERROR_BYTES, "%s%s%s", what,
                   code != 0 ? ": " : "", code != 0 ? strerror(code) : "");
    return false;
}

/* Hands the descriptor to the caller, or closes it. */
static bool finish(bool sound, int fd, int *out_fd)
{
    if (sound && out_fd != NULL) {
        *out_fd = fd;
    } else if (fd >= 0) {
        (void)close(fd);
    }
    return sound;
}

static bool read_stream(struct snapshot_file pipe, int *out_fd,
                        struct snapshot_summary *out,
                        char error[SNAPSHOT_ERROR_BYTES])
{
    if (isatty(pipe.fd)) {
        return fail(error, "is a terminal: redirect it, or give a file", 0);
    }
    const int spool = out_fd == NULL ? -1 : snapshot_place_spool();
    if (out_fd != NULL && spool < 0) {
        return fail(error, "can't be read", errno);
    }
    return finish(snapshot_walk_stream(pipe, spool, out, error), spool, out_fd);
}

bool snapshot_place_read(const char *path, const struct data_keys *keys,
                         int *out_fd, struct snapshot_summary *out,
                         char error[SNAPSHOT_ERROR_BYTES])
{
    struct stat st;
    const bool is_stream = snapshot_place_is_stream(path);
    const int fd = is_stream ? snapshot_place_open(path, STDIN_FILENO)
                             : open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        return fail(error, "can't be opened", errno);
    }
    const struct snapshot_file file = {fd, keys};
    if (is_stream) {
        return finish(read_stream(file, out_fd, out, error), fd, NULL);
    }
    const bool sound = fstat(fd, &st) == 0 && S_ISREG(st.st_mode)
                           ? snapshot_walk(file, NULL, NULL, out, error)
                           : fail(error, "isn't a regular file or a pipe", 0);
    return finish(sound, fd, out_fd);
}

/* --- writing -------------------------------------------------------------- */

int snapshot_place_send(int spool, int to)
{
    uint8_t block[65536];
    off_t at = 0;
    ssize_t n = 0;
    while ((n = pread(spool, block, sizeof block, at)) > 0) {
        const ssize_t done = write(to, block, (size_t)n);
        if (done < 0 && errno == EAGAIN) {
            (void)poll(&(struct pollfd){.fd = to, .events = POLLOUT}, 1, -1);
        } else if (done < 0 && errno != EINTR) {
            return errno;
        }
        at += done < 0 ? 0 : done;
    }
    /* Only a descriptor that leads to a file can be synced. */
    return n < 0 || (fsync(to) != 0 && errno != EINVAL) ? errno : 0;
}
