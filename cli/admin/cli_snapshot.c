/* snapshot - saves and verifies a snapshot's file. batond restores it. */
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "cli/admin/cli_save.h"
#include "cli/cli.h"
#include "cli/cli_signals.h"
#include "host/settings/settings.h"
#include "store/snapshot/snapshot_place.h"

struct snapshot_flags {
    bool stale;
    const struct data_keys *keys; /* as in struct cli_save_file */
};

static int fail_file(const struct cli *c, const char *path, const char *what,
                     int code)
{
    char text[2048];
    (void)snprintf(text, sizeof text, "%.500s %s%s%s", path, what,
                   code != 0 ? ": " : "", code != 0 ? strerror(code) : "");
    (void)cli_fail(c, BATON_INVALID, text);
    return CLI_REFUSED;
}

static void print_json(const char *path, const struct snapshot_summary *s)
{
    char key[DATA_KEY_NAME_BYTES];
    struct json_writer *w = cli_json_begin();
    json_put_text(w, "file", path);
    json_put_id(w, "cluster", s->cluster);
    json_put_text(w, "cluster_name", s->cluster_name);
    json_put_number(w, "node", s->node);
    json_put_id(w, "revision", s->revision);
    json_put_number(w, "saved_ms", s->saved_ms);
    json_put_flag(w, "stale", s->stale);
    json_put_number(w, "rows", s->rows_n);
    json_put_number(w, "events", s->events_n);
    json_put_id(w, "events_from", s->events_from);
    json_put_number(w, "bytes", s->bytes);
    json_put_text(w, "sha256", s->sha256);
    json_put_text(w, "data_key",
                  s->key != DATA_KEY_NONE ? data_key_name(s->key, key) : "");
    cli_json_end();
}

static void print_summary(const struct cli *c, const char *path,
                          const struct snapshot_summary *s)
{
    const time_t saved = (time_t)(s->saved_ms / 1000);
    char when[64] = "?";
    char cluster[sizeof s->cluster_name + 32];
    char key[DATA_KEY_NAME_BYTES];
    struct tm parts;
    if (c->json) {
        print_json(path, s);
        return;
    }
    if (gmtime_r(&saved, &parts) != NULL) {
        (void)strftime(when, sizeof when, "%Y-%m-%d %H:%M:%S UTC", &parts);
    }
    const bool named = s->cluster_name[0] != '\0';
    (void)snprintf(cluster, sizeof cluster, "%s%s%llu%s", s->cluster_name,
                   named ? " (" : "", (unsigned long long)s->cluster,
                   named ? ")" : "");
    (void)printf(
        "%s is sound\n"
        "saved     %s, from node %u of cluster %s\n"
        "revision  %llu, %s\n"
        "content   %llu rows, %llu events from revision %llu on, %llu bytes\n"
        "data key  %s\n"
        "sha256    %s\n",
        strcmp(path, "-") == 0 ? "the snapshot" : path, when, s->node, cluster,
        (unsigned long long)s->revision,
        s->stale ? "STALE: one node's state, which may lack acknowledged writes"
                 : "confirmed by a majority",
        (unsigned long long)s->rows_n, (unsigned long long)s->events_n,
        (unsigned long long)s->events_from, (unsigned long long)s->bytes,
        data_key_name(s->key, key), s->sha256);
}

static int verify(const struct cli *c, const char *path,
                  const struct data_keys *keys)
{
    struct snapshot_summary summary = {0};
    char error[SNAPSHOT_ERROR_BYTES];
    if (!snapshot_place_read(path, keys, NULL, &summary, error)) {
        return fail_file(c, snapshot_place_name(path, STDIN_FILENO), error, 0);
    }
    print_summary(c, path, &summary);
    return CLI_DONE;
}

/* Returns 0 or errno. The new name is durable once its directory is synced. */
static int put_in_place(const char *aside, const char *path)
{
    char copy[PATH_MAX];
    (void)snprintf(copy, sizeof copy, "%s", path);
    if (rename(aside, path) != 0) {
        return errno;
    }
    const int fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return errno == EACCES ? 0 : errno; /* a directory for drops only */
    }
    const int rc = fsync(fd) == 0 ? 0 : errno;
    (void)close(fd);
    return rc;
}

/* Fills the file, and reads it back. Returns an exit code. */
static int fetch(struct cli *c, struct cli_save_file file, bool stale,
                 struct snapshot_summary *out)
{
    char error[SNAPSHOT_ERROR_BYTES];
    struct cli_save_failure failure;
    if (!cli_save(c, file, stale, &failure)) {
        return cli_signalled() != 0 ? CLI_REFUSED
                                    : cli_fail(c, failure.status, failure.text);
    }
    return snapshot_walk((struct snapshot_file){file.fd, file.keys}, NULL, NULL,
                         out, error)
               ? CLI_DONE
               : fail_file(c, file.name, error, 0);
}

/* An earlier file stays until the new one has been read back. */
static int save_to_file(struct cli *c, const char *path,
                        struct snapshot_flags flags)
{
    struct snapshot_summary summary = {0};
    char aside[PATH_MAX + 32];
    struct stat st;
    if (lstat(path, &st) == 0 && !S_ISREG(st.st_mode)) {
        return fail_file(c, path, "exists, and isn't a regular file or a pipe",
                         0);
    }
    cli_signals();
    int rc = cli_connect(c, NULL);
    if (rc != CLI_DONE) {
        return rc;
    }
    (void)snprintf(aside, sizeof aside, "%s.part-%s", path,
                   "XXXXXX"); /* mode 0600 */
    const int fd = mkostemp(aside, O_CLOEXEC);
    if (fd < 0) {
        return fail_file(c, path, "can't be written", errno);
    }
    rc = fetch(c, (struct cli_save_file){fd, path, flags.keys}, flags.stale,
               &summary);
    (void)close(fd);
    const int code = rc == CLI_DONE ? put_in_place(aside, path) : 0;
    if (code != 0) {
        rc = fail_file(c, path, "can't be written", code);
    }
    if (rc == CLI_DONE) {
        print_summary(c, path, &summary);
    } else {
        (void)unlink(aside);
        c->end_by = cli_signalled();
    }
    return rc;
}

static bool is_same_file(int x, int y)
{
    struct stat a;
    struct stat b;
    return fstat(x, &a) == 0 && fstat(y, &b) == 0 && a.st_dev == b.st_dev &&
           a.st_ino == b.st_ino;
}

/* The snapshot is complete in memory before its first byte leaves. A save may
 * have to begin again at another node, and a slow reader must not hold a
 * node's checkpoint. Signals keep their effect, since nothing needs removal. */
static int save_to_stream(struct cli *c, const char *path, int to,
                          struct snapshot_flags flags)
{
    const char *name = snapshot_place_name(path, STDOUT_FILENO);
    struct snapshot_summary summary = {0};
    if (isatty(to)) {
        return fail_file(c, name, "is a terminal: redirect it, or give a file",
                         0);
    }
    const int spool = snapshot_place_spool();
    if (spool < 0) {
        return fail_file(c, name, "can't be written", errno);
    }
    int rc = cli_connect(c, NULL);
    if (rc == CLI_DONE) {
        rc = fetch(c, (struct cli_save_file){spool, name, flags.keys},
                   flags.stale, &summary);
    }
    const int code = rc == CLI_DONE ? snapshot_place_send(spool, to) : 0;
    (void)close(spool);
    if (rc != CLI_DONE || code != 0) {
        return code != 0 ? fail_file(c, name, "can't be written", code) : rc;
    }
    /* The summary must not follow the snapshot's bytes. */
    if (!is_same_file(to, STDOUT_FILENO) ||
        (!is_same_file(to, STDERR_FILENO) &&
         dup2(STDERR_FILENO, STDOUT_FILENO) >= 0)) {
        print_summary(c, path, &summary);
    }
    return CLI_DONE;
}

static int save(struct cli *c, const char *path, struct snapshot_flags flags)
{
    if (!snapshot_place_is_stream(path)) {
        return save_to_file(c, path, flags);
    }
    const int to = snapshot_place_open(path, STDOUT_FILENO);
    if (to < 0) {
        return fail_file(c, snapshot_place_name(path, STDOUT_FILENO),
                         "can't be written", errno);
    }
    const int rc = save_to_stream(c, path, to, flags);
    (void)close(to);
    return rc;
}

void cli_exec_batond(char *const *argv)
{
    char self[PATH_MAX] = "";
    char beside[PATH_MAX + sizeof "/batond"];
    if (readlink("/proc/self/exe", self, sizeof self - 1) > 0) {
        (void)snprintf(beside, sizeof beside, "%s/batond", dirname(self));
        (void)execv(beside, argv);
    }
    (void)execvp("batond", argv);
}

/* Only batond has the store. */
static int restore(const struct cli *c)
{
    static char program[] = "batond";
    char **argv = calloc((size_t)c->argc + 2, sizeof *argv);
    ASSERT(argv != NULL);
    argv[0] = program;
    memcpy(argv + 1, c->argv, (size_t)c->argc * sizeof *argv);
    cli_exec_batond(argv);
    const int code = errno;
    free(argv);
    return fail_file(c, program, "restores snapshots, but can't be started",
                     code);
}

/* Reads the file that the flag names, or else the nodes' variable. Leaves
 * flags->keys as it is if neither does. Returns an exit code. */
static int read_keys(const struct cli *c, const char *flag,
                     struct snapshot_flags *flags)
{
    static struct data_keys keys;
    char plain[VALUE_BYTES_MAX + 1];
    char error[1024];
    const char *path = flag != NULL ? flag : getenv("BATON_DATA_KEY_FILE");
    if (path != NULL &&
        settings_plain(SETTING_PATH, path, environ, plain) == NULL) {
        path = plain;
    }
    if (path == NULL || path[0] == '\0') {
        return flag == NULL ? CLI_DONE
                            : cli_usage(c, "--data-key-file needs a file");
    }
    if (!data_keys_read(path, &keys,
                        (struct file_error){error, sizeof error})) {
        return fail_file(c, "--data-key-file:", error, 0);
    }
    flags->keys = &keys;
    return CLI_DONE;
}

int cli_snapshot(struct cli *c)
{
    static const struct data_keys no_keys;
    struct snapshot_flags flags = {.keys = NULL};
    const char *key_file = NULL;
    bool unencrypted = false;
    const struct option_row options[] = {
        {"--stale", OPTION_FLAG, &flags.stale},
        {"--data-key-file", OPTION_TEXT, &key_file},
        {"--unencrypted", OPTION_FLAG, &unencrypted},
        {NULL, OPTION_FLAG, NULL}};
    const char *args[CLI_POSITIONAL_MAX];
    int n = 0;
    if (c->argc > 0 && strcmp(c->argv[0], "restore") == 0) {
        return c->json ? cli_usage(c, "restore has no --json") : restore(c);
    }
    int rc = cli_parse(c, options, 2, args, &n);
    if (rc == CLI_DONE && !unencrypted) {
        rc = read_keys(c, key_file, &flags);
    } else if (rc == CLI_DONE && key_file != NULL) {
        rc = cli_usage(c, "expected either --data-key-file or --unencrypted");
    } else {
        flags.keys = &no_keys;
    }
    if (rc != CLI_DONE) {
        return rc;
    }
    if (n == 2 && args[1][0] != '\0') {
        if (strcmp(args[0], "save") == 0) {
            return save(c, args[1], flags);
        }
        if (strcmp(args[0], "verify") == 0 && !flags.stale && !unencrypted) {
            return verify(c, args[1], flags.keys);
        }
    }
    return cli_usage(c, "expected save, verify or restore, and a file's name");
}
