#include "cli/sessions/cli_state_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

/* The time of change that marks a file as empty from the start. */
#define UNTOUCHED_S 1

bool state_files_open(struct state_files *f)
{
    /* A container with a read-only root still has /dev/shm. */
    const char *const places[] = {getenv("TMPDIR"), "/tmp", "/dev/shm"};
    for (size_t i = 0; i < countof(places); i++) {
        if (places[i] == NULL || places[i][0] != '/') {
            continue;
        }
        (void)snprintf(f->folder, sizeof f->folder, "%s/baton-elect-XXXXXX",
                       places[i]);
        if (mkdtemp(f->folder) != NULL) {
            return true;
        }
    }
    return false;
}

void state_files_close(struct state_files *f)
{
    DIR *dir = opendir(f->folder);
    if (dir == NULL) {
        return;
    }
    for (struct dirent *e = readdir(dir); e != NULL; e = readdir(dir)) {
        (void)unlinkat(dirfd(dir), e->d_name, 0);
    }
    (void)closedir(dir);
    (void)rmdir(f->folder);
}

const char *state_files_path(struct state_files *f, const char *name)
{
    (void)snprintf(f->path, sizeof f->path, "%s/%s", f->folder, name);
    return f->path;
}

bool state_files_write(struct state_files *f, const char *name,
                       struct bytes state)
{
    const char *path = state_files_path(f, name);
    (void)unlink(path);
    FILE *file = fopen(path, "wxe");
    if (file == NULL) {
        return false;
    }
    const bool whole =
        state.n == 0 || fwrite(state.data, state.n, 1, file) == 1;
    if (state.n == 0) {
        const struct timespec times[] = {{.tv_nsec = UTIME_OMIT},
                                         {.tv_sec = UNTOUCHED_S}};
        (void)futimens(fileno(file), times);
    }
    if (fclose(file) == 0 && whole) {
        return true;
    }
    /* After a full disk, the file would count as emptied. */
    const int error = errno;
    (void)unlink(path);
    errno = error;
    return false;
}

bool state_files_emptied(struct state_files *f, const char *name)
{
    struct stat s;
    return stat(state_files_path(f, name), &s) == 0 && S_ISREG(s.st_mode) &&
           s.st_size == 0 && s.st_mtime != UNTOUCHED_S;
}

size_t state_files_read(struct state_files *f, const char *name, uint8_t *out,
                        size_t out_max)
{
    /* O_NONBLOCK: a command may have left a FIFO there. */
    const int fd =
        open(state_files_path(f, name), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        return 0;
    }
    const ssize_t n = read(fd, out, out_max);
    (void)close(fd);
    return n > 0 ? (size_t)n : 0;
}
