#include "cli/sessions/cli_state_files.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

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
    return fclose(file) == 0 && whole;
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
