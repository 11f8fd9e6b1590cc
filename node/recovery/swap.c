#include "node/recovery/swap.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "node/recovery/pending.h"
#include "store/store_identity.h"

#define MOVING_OUT "recovery.out"
#define MOVING_IN  "recovery.in"
#define PATH_BYTES 96

/* The identity leaves first and arrives last, so that it never stands beside
 * the other store's files. */
static const char *const moved[] = {STORE_FILE_IDENTITY, STORE_FILE_DATA,
                                    STORE_FILE_READERS, STORE_FILE_JOURNAL,
                                    STORE_FILE_SEAL};
static const char *const dropped[] = {STORE_FILE_ASIDE, STORE_FILE_LOCK,
                                      STORE_FILE_RESERVE};

static bool exists(int dir_fd, const char *name)
{
    struct stat st;
    return fstatat(dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) == 0;
}

/* A file that is absent was handled before a crash. */
static int unless_absent(int result)
{
    return result == 0 || errno == ENOENT ? 0 : errno;
}

static int sync_folder(int dir_fd, const char *name)
{
    const int fd = openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return unless_absent(-1);
    }
    const int rc = fsync(fd) == 0 ? 0 : errno;
    (void)close(fd);
    return rc;
}

static int next_stage(int dir_fd, const char *from, const char *to)
{
    int rc = sync_folder(dir_fd, from);
    if (rc == 0 &&
        (fsync(dir_fd) != 0 || renameat(dir_fd, from, dir_fd, to) != 0 ||
         fsync(dir_fd) != 0)) {
        rc = errno;
    }
    return rc;
}

static int remove_new(int dir_fd, const char *const *names, size_t n)
{
    char path[PATH_BYTES];
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < n; i++) {
        (void)snprintf(path, sizeof path, SWAP_NEW "/%s", names[i]);
        rc = unless_absent(unlinkat(dir_fd, path, 0));
    }
    return rc;
}

int swap_abandon(int dir_fd)
{
    int rc = remove_new(dir_fd, moved, countof(moved));
    rc = rc != 0 ? rc : remove_new(dir_fd, dropped, countof(dropped));
    rc = rc != 0 ? rc : unless_absent(unlinkat(dir_fd, SWAP_NEW, AT_REMOVEDIR));
    return rc != 0
               ? rc
               : unless_absent(unlinkat(dir_fd, SWAP_UNFINISHED, AT_REMOVEDIR));
}

int swap_begin(int dir_fd)
{
    ASSERT(!swap_is_pending(dir_fd));
    int rc = swap_abandon(dir_fd);
    if (rc == 0 && (mkdirat(dir_fd, SWAP_UNFINISHED, 0700) != 0 ||
                    mkdirat(dir_fd, SWAP_NEW, 0700) != 0)) {
        rc = errno;
    }
    return rc;
}

int swap_commit(int dir_fd)
{
    int rc = remove_new(dir_fd, dropped, countof(dropped));
    rc = rc != 0 ? rc : sync_folder(dir_fd, SWAP_NEW);
    return rc != 0 ? rc : next_stage(dir_fd, SWAP_UNFINISHED, MOVING_OUT);
}

bool swap_is_pending(int dir_fd)
{
    return exists(dir_fd, MOVING_OUT) || exists(dir_fd, MOVING_IN);
}

static int move_out(int dir_fd)
{
    char path[PATH_BYTES];
    int rc = pending_remove(dir_fd);
    for (size_t i = 0; rc == 0 && i < countof(moved); i++) {
        (void)snprintf(path, sizeof path, MOVING_OUT "/%s", moved[i]);
        rc = unless_absent(renameat(dir_fd, moved[i], dir_fd, path));
    }
    return rc != 0 ? rc : next_stage(dir_fd, MOVING_OUT, MOVING_IN);
}

static int move_in(int dir_fd)
{
    char path[PATH_BYTES];
    int rc = 0;
    for (size_t i = countof(moved); rc == 0 && i-- > 0;) {
        (void)snprintf(path, sizeof path, MOVING_IN "/new/%s", moved[i]);
        rc = unless_absent(renameat(dir_fd, path, dir_fd, moved[i]));
    }
    rc = rc != 0 ? rc : sync_folder(dir_fd, ".");
    return rc != 0 ? rc
                   : unless_absent(
                         unlinkat(dir_fd, MOVING_IN "/new", AT_REMOVEDIR));
}

static int put_away(int dir_fd, char out_old[SWAP_OLD_BYTES])
{
    if (unlinkat(dir_fd, MOVING_IN, AT_REMOVEDIR) == 0) {
        return sync_folder(dir_fd, ".");
    }
    uint32_t n = 0;
    do {
        (void)snprintf(out_old, SWAP_OLD_BYTES, "before-recovery.%u", ++n);
    } while (exists(dir_fd, out_old));
    return next_stage(dir_fd, MOVING_IN, out_old);
}

int swap_finish(int dir_fd, char out_old[SWAP_OLD_BYTES])
{
    int rc = exists(dir_fd, MOVING_OUT) ? move_out(dir_fd) : 0;
    out_old[0] = '\0';
    if (rc == 0 && exists(dir_fd, MOVING_IN)) {
        rc = move_in(dir_fd);
        rc = rc != 0 ? rc : put_away(dir_fd, out_old);
    }
    return rc;
}
