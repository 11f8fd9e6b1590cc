/* doctor.c - `batond doctor`: says whose a data directory is, what is in it,
 * what is wrong, and what to do. It writes nothing. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "domain/generation.h"
#include "node/recovery/pending.h"
#include "node/recovery/recovery.h"
#include "node/recovery/report.h"
#include "node/recovery/swap.h"

/* Scripts rely on these values. */
enum doctor_exit {
    DOCTOR_SOUND = 0,
    DOCTOR_WRONG = 1,
    DOCTOR_NO_DATA = 3,
    DOCTOR_UNCHECKED = 4,
};

#define FREE_BYTES_MIN ((uint64_t)64 << 20)

static const char help[] =
    "usage: batond doctor DIR [--cluster NAME] [--data-key-file FILE]\n"
    "\n"
    "Checks the data directory of a stopped node for corruption. It doesn't\n"
    "change anything. To check a running cluster, use `baton doctor`.\n"
    "\n"
    "Options:\n"
    "  --cluster NAME        Verify that the data belongs to this cluster,\n"
    "                        and show its generation (which increases with\n"
    "                        each recovery).\n"
    "  --data-key-file FILE  Keys for an encrypted data directory.\n"
    "                        Default: $BATON_DATA_KEY_FILE\n"
    "\n"
    "Exit codes:\n"
    "  0  The data is intact.\n"
    "  1  The data is damaged, or the node would fail to start.\n"
    "  2  The arguments are invalid.\n"
    "  3  The directory doesn't contain a node's data.\n"
    "  4  The data couldn't be checked. It is in use, unreadable, encrypted\n"
    "     with a missing key, or from a newer release.\n";

#define REPLACE                                                                \
    "If a majority of the other nodes runs, replace this node (nodes.md)"      \
    ". If not, recover from another node, or restore a snapshot "              \
    "(recovery.md)."

struct doctor {
    const char *dir;
    const char *cluster; /* NULL: not given */
    struct data_keys keys;
    int dir_fd;
    int lock_fd;
    struct store_identity id;
    bool wrong; /* a problem was reported */
    struct store_look look;
    struct replica replica;
    struct config config;
};

static int verdict(enum doctor_exit code, const char *what, const char *action)
{
    report_line("verdict", "%s", what);
    report_line("action", "%s", action);
    return (int)code;
}

static int failed(bool damaged, const char *error)
{
    /* The store's own remedy assumes a running majority. */
    const char *remedy = damaged ? strstr(error, "; ") : NULL;
    report_line(
        "problem", "%.*s",
        (int)(remedy != NULL ? (size_t)(remedy - error) : strlen(error)),
        error);
    return damaged ? verdict(DOCTOR_WRONG, "damaged",
                             "Keep the directory for a report, and check the "
                             "disk. " REPLACE)
                   : verdict(DOCTOR_UNCHECKED, "not checked",
                             "Remove that obstacle, and run this again.");
}

static bool has(const struct doctor *d, const char *name)
{
    return faccessat(d->dir_fd, name, F_OK, 0) == 0;
}

static int no_identity(const struct doctor *d, enum store_found found,
                       const char *name)
{
    if (has(d, SWAP_UNFINISHED)) {
        return verdict(DOCTOR_NO_DATA, "a restore was interrupted",
                       "Run batond restore again.");
    }
    if (found == STORE_FOUND_NOTHING) {
        return verdict(DOCTOR_NO_DATA,
                       "empty: no node has stored anything here",
                       "If this node had data, check the path and the mount "
                       "before you start it. If the data is lost: " REPLACE);
    }
    if (has(d, STORE_FILE_DATA) && has(d, STORE_FILE_JOURNAL)) {
        return failed(true, "the identity file is missing");
    }
    report_line("problem", "it has no identity file, but other files (%s)",
                name);
    return verdict(DOCTOR_NO_DATA, "not a node's directory",
                   "Check the path: a node's settings have it as `data`.");
}

static void check_cluster(struct doctor *d)
{
    struct config *c = &d->config;
    (void)snprintf(c->cluster, sizeof c->cluster, "%s", d->cluster);
    config_name_cluster(c);
    const uint64_t generation = d->id.cluster - config_name_id(c);
    if (generation <= GENERATION_MAX ||
        config_take_older_cluster(c, d->id.cluster)) {
        report_line("cluster", "%s, generation %" PRIu64, c->cluster,
                    generation <= GENERATION_MAX ? generation : 0);
        return;
    }
    d->wrong = true;
    report_line("problem",
                "it belongs to another cluster than \"%s\": give the node its "
                "own directory, or the name that it had",
                c->cluster);
}

/* A start as root leaves files that the service's user can't open. */
static void check_owners(struct doctor *d)
{
    static const char *const names[] = {STORE_FILE_IDENTITY, STORE_FILE_DATA,
                                        STORE_FILE_READERS,  STORE_FILE_JOURNAL,
                                        STORE_FILE_SEAL,     STORE_FILE_LOCK,
                                        STORE_FILE_RESERVE};
    struct stat dir;
    struct stat file;
    if (fstat(d->dir_fd, &dir) != 0 || dir.st_uid == 0) {
        return;
    }
    for (size_t i = 0; i < countof(names); i++) {
        if (fstatat(d->dir_fd, names[i], &file, 0) == 0 &&
            file.st_uid != dir.st_uid) {
            d->wrong = true;
            report_line("problem",
                        "%s belongs to user %u, but the directory to user %u: "
                        "run chown -R %u on the directory",
                        names[i], file.st_uid, dir.st_uid, dir.st_uid);
            return;
        }
    }
}

static void check_disk(struct doctor *d)
{
    struct statvfs fs;
    struct stat data = {0};
    if (fstatvfs(d->dir_fd, &fs) != 0) {
        return;
    }
    const uint64_t free_bytes = (uint64_t)fs.f_bavail * fs.f_frsize;
    (void)fstatat(d->dir_fd, STORE_FILE_DATA, &data, 0);
    report_line("disk", "%" PRIu64 " MiB in the database, %" PRIu64 " MiB free",
                ((uint64_t)data.st_size + (1u << 20) - 1) >> 20,
                free_bytes >> 20);
    if ((fs.f_flag & ST_RDONLY) != 0) {
        d->wrong = true;
        report_line("problem", "the file system is read-only: check the "
                               "kernel's log for errors of the disk");
    } else if (free_bytes < FREE_BYTES_MIN) {
        d->wrong = true;
        report_line("problem", "the disk is nearly full: make room, but delete "
                               "none of the node's files");
    }
}

static int check_store(struct doctor *d)
{
    const struct replica_source source = {.look = &d->look, .file = -1};
    char key[DATA_KEY_NAME_BYTES];
    if (!store_look_open(&d->look, d->dir, &d->id, &d->keys)) {
        return failed(d->look.damaged, d->look.error);
    }
    report_line("format", "%" PRIu64, d->look.format);
    if (d->look.boot.key != DATA_KEY_NONE) {
        report_line("data key", "%s", data_key_name(d->look.boot.key, key));
    }
    if (d->look.boot.last.index <= 1) {
        return verdict(DOCTOR_NO_DATA,
                       "empty: the node waited to found or join a cluster",
                       "Start it and the other first nodes, or add it with "
                       "baton member add. If it had data before, check the "
                       "path and the mount.");
    }
    if (!replica_load(&d->replica, &source, NULL)) {
        return failed(d->replica.damaged, d->replica.error);
    }
    report_log(&d->look, &d->replica);
    report_state(&d->replica);
    if (d->replica.history_damaged) {
        report_line("note", "batond recover works without the damaged events");
        return failed(true, d->replica.error);
    }
    if (d->wrong) {
        return verdict(DOCTOR_WRONG, "the data is sound, but see the problems",
                       "Correct them, and start the node.");
    }
    return verdict(DOCTOR_SOUND, "sound",
                   "Start the node, unless this is a copy or its cluster was "
                   "recovered since. If a majority is lost for good, recover "
                   "the survivor with the highest generation, then last term, "
                   "then last index (recovery.md).");
}

/* Keeps the lock, so that no node starts while we read. */
static bool is_in_use(struct doctor *d)
{
    char pid[32] = "";
    d->lock_fd = openat(d->dir_fd, STORE_FILE_LOCK, O_RDONLY | O_CLOEXEC);
    if (d->lock_fd < 0 || flock(d->lock_fd, LOCK_SH | LOCK_NB) == 0 ||
        errno != EWOULDBLOCK) {
        return false;
    }
    if (read(d->lock_fd, pid, sizeof pid - 1) >= 0) {
        report_line("problem", "process %ld uses it", strtol(pid, NULL, 10));
    }
    return true;
}

static int check_owned(struct doctor *d)
{
    report_line("owner",
                "node %u of cluster %" PRIu64 ", incarnation %016" PRIx64
                ", start %" PRIu64,
                d->id.node, d->id.cluster, d->id.incarnation, d->id.boot);
    if (d->cluster != NULL) {
        check_cluster(d);
    }
    if (is_in_use(d)) {
        return verdict(DOCTOR_UNCHECKED, "in use",
                       "Ask the running node with baton status, or stop it "
                       "and run this again.");
    }
    check_disk(d);
    check_owners(d);
    if (has(d, SWAP_UNFINISHED)) {
        report_line("note",
                    "a recovery was interrupted before it changed "
                    "anything: run it again, or delete " SWAP_UNFINISHED);
    }
    if (!d->id.initialised) {
        return verdict(DOCTOR_NO_DATA, "empty: its first start didn't finish",
                       "Start the node again.");
    }
    report_crash_as("problem   the database has a page that can't be read\n"
                    "verdict   damaged\naction    " REPLACE "\n");
    const int code = check_store(d);
    report_crash_as(NULL);
    return code;
}

static int check(struct doctor *d)
{
    char name[256] = "";
    int code = 0;
    report_line("directory", "%s", d->dir);
    d->dir_fd = open(d->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (d->dir_fd < 0 && (errno == ENOENT || errno == ENOTDIR)) {
        return verdict(DOCTOR_NO_DATA, "there is no such directory",
                       "Check the path and the mount. baton snapshot verify "
                       "checks a snapshot's file.");
    }
    if (d->dir_fd < 0) {
        return failed(false, strerror(errno));
    }
    if (swap_is_pending(d->dir_fd)) {
        return verdict(
            DOCTOR_UNCHECKED,
            "a recovery was interrupted after it had written its data",
            "Start the node: it finishes the recovery, and logs "
            "the generation.");
    }
    if (pending_exists(d->dir_fd)) {
        return verdict(DOCTOR_UNCHECKED, "a restore of all nodes is unfinished",
                       "The node doesn't start: " PENDING_ADVICE ".");
    }
    const enum store_found found =
        store_identity_find(d->dir_fd, &d->id, name, sizeof name, &code);
    switch (found) {
    case STORE_FOUND_IDENTITY:
        return check_owned(d);
    case STORE_FOUND_NOTHING:
    case STORE_FOUND_FOREIGN:
        return no_identity(d, found, name);
    case STORE_FOUND_DAMAGED:
        return failed(true, "the identity file is damaged");
    case STORE_FOUND_ERROR:
        break;
    }
    return failed(code == EIO, strerror(code));
}

/* Returns the value if argv[*at] is that option, and moves on to its last
 * word. */
static const char *value_of(const struct settings_source *source, int *at,
                            const char *name)
{
    const char *arg = source->argv[*at];
    const size_t n = strlen(name);
    ASSERT(arg != NULL);
    if (strncmp(arg, name, n) != 0) {
        return NULL;
    }
    if (arg[n] == '\0' && *at + 1 < source->argc) {
        return source->argv[++*at];
    }
    return arg[n] == '=' ? arg + n + 1 : NULL;
}

static bool read_keys(struct doctor *d, const char *path)
{
    char error[1024];
    if (path == NULL || path[0] == '\0' ||
        data_keys_read(path, &d->keys,
                       (struct file_error){error, sizeof error})) {
        return true;
    }
    (void)failed(false, error);
    return false;
}

int recovery_doctor(const struct settings_source *source)
{
    static struct doctor d;
    const char *key_file = getenv("BATON_DATA_KEY_FILE");
    const char *value = NULL;
    bool usable = true;
    for (int i = 1; i < source->argc; i++) {
        const char *arg = source->argv[i];
        if (strcmp(arg, "--help") == 0 || strcmp(arg, "-h") == 0) {
            (void)fputs(help, stdout);
            return 0;
        }
        if ((value = value_of(source, &i, "--cluster")) != NULL) {
            d.cluster = value;
        } else if ((value = value_of(source, &i, "--data-key-file")) != NULL) {
            key_file = value;
        } else {
            usable = usable && d.dir == NULL && arg[0] != '-' && arg[0] != '\0';
            d.dir = arg;
        }
    }
    if (!usable || d.dir == NULL) {
        (void)fputs(help, stderr);
        return RECOVERY_USAGE;
    }
    const int code = read_keys(&d, key_file) ? check(&d) : DOCTOR_UNCHECKED;
    replica_fini(&d.replica);
    store_look_close(&d.look);
    return code;
}
