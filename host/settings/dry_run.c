#include "host/settings/dry_run.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "proto/codec.h"
#include "util/text/utf8.h"

#define LINE_BYTES 4096

static struct {
    bool on;
    const struct settings *s;
    struct settings_target target;
    bool refused[SETTINGS_MAX]; /* indexed like the table */
    uint32_t faults_n;
} run;

void dry_run_take_flag(struct settings_source *source)
{
    int kept_n = 1;
    for (int i = 1; i < source->argc; i++) {
        if (strcmp(source->argv[i], "--check") == 0) {
            run.on = true;
        } else {
            source->argv[kept_n++] = source->argv[i];
        }
    }
    if (run.on) {
        source->argc = kept_n;
        source->argv[kept_n] = NULL;
    }
}

bool dry_run_is_on(void)
{
    return run.on;
}

void dry_run_set_settings(const struct settings *s,
                          const struct settings_target *target)
{
    if (run.on) {
        run.s = s;
        run.target = *target;
    }
}

/* --- files ---------------------------------------------------------------- */

static bool ends_with(const char *name, const char *end)
{
    const size_t n = strlen(name);
    return n >= strlen(end) && strcmp(name + n - strlen(end), end) == 0;
}

/* Returns "" for a setting that is no path, isn't set, or has only the copy of
 * settings_merge_certificate(). */
static const char *path_of(const struct setting *s)
{
    const char *values = run.target.values;
    if (ends_with(s->name, "-cert-key")) {
        char name[64];
        (void)snprintf(name, sizeof name, "%.*s",
                       (int)(strlen(s->name) - strlen("-key")), s->name);
        const struct setting *cert = settings_find(run.s, name);
        if (cert != NULL && values[cert->offset] != '\0') {
            return "";
        }
    }
    return s->kind == SETTING_PATH ? values + s->offset : "";
}

/* The settings' names tell their kinds, so that a new one needs no list. */
static bool names_secret(const struct setting *s)
{
    return path_of(s)[0] != '\0' &&
           (ends_with(s->name, "-file") || ends_with(s->name, "-key"));
}

static bool names_file(const struct setting *s)
{
    return names_secret(s) ||
           (path_of(s)[0] != '\0' &&
            (ends_with(s->name, "-ca") || ends_with(s->name, "-cert")));
}

/* Returns 0 or errno. */
static int why_unreadable(const char *path)
{
    struct stat file;
    if (faccessat(AT_FDCWD, path, R_OK, AT_EACCESS) != 0 ||
        stat(path, &file) != 0) {
        return errno;
    }
    return S_ISDIR(file.st_mode) ? EISDIR : 0;
}

/* Messages with the system's words say only what is wrong. */
static const char *remedy_for(const char *fault)
{
    static const struct {
        int code;
        const char *remedy;
    } remedies[] = {
        {ENOENT, "; create it, or correct the path"},
        {ENOTDIR, "; correct the path"},
        {EISDIR, "; name a file instead"},
        {EACCES, "; give the server's user access with chown or chmod, also to "
                 "the folders above"},
        {EROFS, "; mount it for writing, or choose another place"},
    };
    for (size_t i = 0; i < countof(remedies); i++) {
        if (strstr(fault, strerror(remedies[i].code)) != NULL) {
            return remedies[i].remedy;
        }
    }
    return "";
}

/* --- faults --------------------------------------------------------------- */

static void print_line(const char *text, const char *end)
{
    char shown[LINE_BYTES];
    utf8_show(codec_text(text), shown, sizeof shown);
    (void)fprintf(stderr, "%s: %s%s\n", run.s->program, shown, end);
}

static bool begins_with(const char *fault, const char *word)
{
    const size_t n = strlen(word);
    return n > 0 && strncmp(fault, word, n) == 0 &&
           (fault[n] == ':' || fault[n] == ' ');
}

/* A reader of several files begins its message with the setting or the path. */
static const struct setting *setting_of(const char *name, const char *fault)
{
    for (size_t i = 0; name == NULL && i < run.s->table_n; i++) {
        const struct setting *s = &run.s->table[i];
        if (path_of(s)[0] != '\0' &&
            (begins_with(fault, s->name) ||
             (!run.refused[i] && begins_with(fault, path_of(s))))) {
            return s;
        }
    }
    return name == NULL ? NULL : settings_find(run.s, name);
}

bool dry_run_goes_on(const char *name, const char *fault)
{
    if (!run.on) {
        return false;
    }
    const struct setting *s = setting_of(name, fault);
    if (s != NULL && run.refused[s - run.s->table]) {
        return true;
    }
    if (s != NULL) {
        run.refused[s - run.s->table] = true;
    }
    run.faults_n++;
    print_line(fault, remedy_for(fault));
    return true;
}

bool dry_run_refused(const char *name)
{
    if (!run.on) {
        return false;
    }
    const struct setting *s = settings_find(run.s, name);
    ASSERT(s != NULL);
    return run.refused[s - run.s->table];
}

/* --- the end -------------------------------------------------------------- */

static void look_at_file(const struct setting *s)
{
    char named[SETTINGS_NAMED_BYTES];
    char text[LINE_BYTES];
    struct stat file;
    const int why = why_unreadable(path_of(s));
    settings_named(run.s, run.target.where, s->name, named);
    /* A step that reads two files names only the first bad one. Without any
     * fault, a start wouldn't read this file. */
    if (why != 0 && run.faults_n > 0) {
        (void)snprintf(text, sizeof text, "%s: %s: can't be read: %s", named,
                       path_of(s), strerror(why));
        const bool goes_on = dry_run_goes_on(s->name, text);
        ASSERT(goes_on);
    }
    if (why == 0 && names_secret(s) && stat(path_of(s), &file) == 0 &&
        S_ISREG(file.st_mode) && (file.st_mode & (S_IROTH | S_IWOTH)) != 0) {
        (void)snprintf(text, sizeof text,
                       "warning: %s: %s is open to all users (mode %03o); run "
                       "chmod o= on it",
                       named, path_of(s), (unsigned)file.st_mode & 0777);
        print_line(text, "");
    }
}

void dry_run_end(void)
{
    ASSERT(run.on);
    for (size_t i = 0; i < run.s->table_n; i++) {
        if (names_file(&run.s->table[i])) {
            look_at_file(&run.s->table[i]);
        }
    }
    if (run.faults_n == 0) {
        (void)printf("%s: settings and files are fine for %s\n", run.s->program,
                     geteuid() == 0
                         ? "root; if another user runs the server, check as "
                           "that one"
                         : "this user");
    } else {
        (void)fprintf(stderr, "%s: %u fault%s would stop the start\n",
                      run.s->program, run.faults_n,
                      run.faults_n == 1 ? "" : "s");
    }
    (void)fflush(NULL);
    /* NNG may be running, and its own shutdown can hang. */
    _exit(run.faults_n == 0 ? 0 : 2);
}
